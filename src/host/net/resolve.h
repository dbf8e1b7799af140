/*
 * host/net/resolve.h - host names to addresses, without ever waiting for a name
 * server.
 *
 * Looking a name up can take as long as a name server likes (with the usual
 * settings up to 30 s when it is gone), and nothing can break it off.  So each
 * lookup runs in a thread of its own, and the owner asks and goes on.  What was
 * found last is kept: a name that cannot be looked up any more is still known.
 *
 * Owner: one thread, no locks; it calls everything here.  Askers are numbers
 * 0 .. MG_RESOLVE_ASKERS_MAX - 1 that the owner chooses; each has one name at a
 * time.
 *
 * Limits: MG_RESOLVE_LOOKUPS_MAX lookups at a time, one for each different name,
 * and at most MG_RESOLVE_STRANGERS_MAX of them for names that were never found
 * before: such a name may come from anybody, and however slow it is, the names of
 * members are looked up beside it.  A name that has no thread yet waits with its
 * asker, the one that asked first comes first.  MG_RESOLVE_KEPT_MAX names are
 * kept; one without an asker that never led to a link makes room first.
 */
#ifndef MG_HOST_RESOLVE_H
#define MG_HOST_RESOLVE_H

#include "core/base.h"

#define MG_RESOLVE_ASKERS_MAX		33	/* a transport's peers and its listener */
#define MG_RESOLVE_LOOKUPS_MAX		8
#define MG_RESOLVE_STRANGERS_MAX	4
#define MG_RESOLVE_KEPT_MAX			64
#define MG_RESOLVE_ADDRESSES_MAX	8	/* of one name; more are left out */
#define MG_RESOLVE_TEXT_BYTES		80	/* a numeric address with its scope, and the 0 */

typedef struct mg_host_address
{
	char		text[MG_RESOLVE_TEXT_BYTES];	/* "10.0.0.1", "2001:db8::1", "fe80::1%eth0" */
	bool		ipv6;
} mg_host_address;

typedef struct mg_host_addresses
{
	int			n;
	mg_host_address list[MG_RESOLVE_ADDRESSES_MAX]; /* in the order in which they are to be tried */
} mg_host_addresses;

typedef struct mg_resolver mg_resolver;

/*
 * What looks a name up; called in a thread with all signals blocked, several at
 * a time.  False: `reason` says why; else `found` has at least one address.
 */
typedef bool (*mg_resolve_fn) (const char *host, mg_host_addresses *found, char reason[MG_REASON_BYTES_MAX]);

/* The system's way (getaddrinfo): IPv4 first, of both what this machine can use. */
extern bool mg_resolve_by_system(const char *host, mg_host_addresses *found, char reason[MG_REASON_BYTES_MAX]);

/* Is it an address itself?  Then *to is it, and nobody needs to be asked. */
extern bool mg_resolve_is_numeric(const char *host, mg_host_address *to);

/* `look_up` NULL: mg_resolve_by_system.  NULL: no descriptor could be had, errno says why. */
extern mg_resolver *mg_resolver_open(mg_resolve_fn look_up);

/* Does not wait for lookups under way: their threads end by themselves, without effect. */
extern void mg_resolver_close(mg_resolver *r);

/* Readable when mg_resolver_next may give something. */
extern int	mg_resolver_fd(const mg_resolver *r);

/* What is known of a name from earlier.  False: nothing. */
extern bool mg_resolver_known(const mg_resolver *r, const char *host, mg_host_addresses *to);

/* Has `host` looked up for `asker`, in place of what that one has asked before. */
extern void mg_resolver_ask(mg_resolver *r, int asker, const char *host);

/* The asker wants to know nothing any more. */
extern void mg_resolver_forget(mg_resolver *r, int asker);

/*
 * The next answer: *asker has got `found`, or, if found->n is 0, `reason` says why
 * not.  Call it until it returns false.
 */
extern bool mg_resolver_next(mg_resolver *r, int *asker, mg_host_addresses *found, char reason[MG_REASON_BYTES_MAX]);

/* A link to this address of `host` was made: it is the first to be tried from now on. */
extern void mg_resolver_worked(mg_resolver *r, const char *host, const char *text);

#endif							/* MG_HOST_RESOLVE_H */
