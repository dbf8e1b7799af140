/*
 * core/address.h - the texts that say where a node is: "host:port", and
 * "gcomm://host:port,host:port" for where members are.
 *
 * Decides: which of them are well-formed, for settings, for the transport and in
 * frames alike.  What is wrong is said in words that complete "Address "…" is not
 * valid: ….".
 */
#ifndef MG_CORE_ADDRESS_H
#define MG_CORE_ADDRESS_H

#include "core/base.h"

#define MG_GCOMM_SCHEME "gcomm://"
#define MG_DEFAULT_PORT "5701"
#define MG_ADDRESS_LIST_BYTES (MG_MEMBERS_MAX * (MG_ADDRESS_BYTES_MAX + 1))

typedef enum mg_address_use
{
	MG_ADDRESS_CONNECT = 0,
	MG_ADDRESS_LISTEN,			/* "*" is all addresses of this machine */
	MG_ADDRESS_LISTEN_ANYWHERE	/* and port 0 one that is free */
} mg_address_use;

/*
 * Is [text, text+len) a "host:port"?  A host is a name, an IPv4 address or an
 * IPv6 address in brackets.  Gives NULL, or what is wrong.
 */
extern const char *mg_address_trouble(const char *text, size_t len, mg_address_use use);

static inline bool
mg_address_is_valid(const char *address)
{
	return mg_address_trouble(address, strlen(address), MG_ADDRESS_CONNECT) == NULL;
}

/*
 * Convert an address as people type it to "host:port".  Surrounding white space is ignored, and a
 * missing port is `default_port` unless that is NULL.  Returns NULL, or what is wrong.
 */
extern const char *mg_address_read(const char *text, mg_address_use use, const char *default_port,
								   char to[MG_ADDRESS_BYTES_MAX]);

/*
 * Convert a list as people type it to "a:1,b:2", which is empty if the list has no address.
 * Commas, semicolons and white space separate the addresses.  The scheme is optional, and a missing
 * port is MG_DEFAULT_PORT.  Options after "?" are left out: see mg_address_options().
 *
 * Returns NULL, or what is wrong with the address at [*at, *at + *len).
 */
extern const char *mg_address_read_list(const char *text, char *to, size_t cap, const char **at,
										size_t *len);

/* The same, but a list without an address is wrong. */
extern const char *mg_address_list(const char *text, char *to, size_t cap, const char **at, size_t *len);

/*
 * Does the list have Galera's "?option=value&..."?  Such options have no effect.  If so, `advice`
 * receives one sentence per option, which names the matching setting of a server or an arbitrator.
 */
extern bool mg_address_options(const char *text, bool server, char *advice, size_t cap);

/* Does this "host:port" stand for all local addresses? */
extern bool mg_address_is_wildcard(const char *address);

/* Cuts host:port or [host]:port in two; false: it is neither. */
extern bool mg_address_split(char *address, const char **host, const char **port);

/* Does this "host:port" mean the machine itself, whoever asks? */
extern bool mg_address_is_loopback(const char *address);

#endif							/* MG_CORE_ADDRESS_H */
