/*
 * host/net/credentials.h - who this node is to the others, and whom it knows.
 *
 * A node proves itself with a key of its own (Curve25519, as CURVE of ZeroMQ uses
 * it).  Its secret half lies in a file that only its server reads:
 *
 *	secret 64 HEX DIGITS
 *
 * The public halves of all are in one file, the same on every node:
 *
 *	64 HEX DIGITS node NAME
 *	64 HEX DIGITS arbitrator NAME
 *
 * NAME goes to the end of the line.  Lines that begin with # and empty ones say
 * nothing.  Two keys may stand for one name, as long as one takes the other's place.
 * A key that is valid for a time only has its end behind it, in UTC:
 *
 *	64 HEX DIGITS until=2026-12-31T23:59:59Z node NAME
 *
 * The nodes of a cluster also share a list, which they keep themselves (pg/admin/admission.h).
 * Each writes it to a file, in the same form.  Who is named there is known by that
 * line alone, or by consecutive lines, whatever the operator's file says; and of this one no key counts:
 *
 *	expelled NAME
 */
#ifndef MG_HOST_CREDENTIALS_H
#define MG_HOST_CREDENTIALS_H

#include "core/base.h"
#include "core/wire.h"

/* The default files in a data directory.  Base backups omit names with this prefix. */
#define MG_OWN_KEY_FILE			"pgsql_tmp.mgrepl_key"
#define MG_OWN_PEERS_FILE		"pgsql_tmp.mgrepl_peers"

#define MG_KEY_BYTES			32
#define MG_KEY_TEXT_BYTES		(2 * MG_KEY_BYTES + 1)	/* with the 0 */
#define MG_KNOWN_PEERS_MAX		64
#define MG_UNTIL_BYTES			32	/* "until=...", with the 0 */

typedef struct mg_known_peer
{
	char		key[MG_KEY_TEXT_BYTES]; /* the public half, in small letters */
	char		name[MG_NAME_BYTES_MAX];
	mg_role		role;
	bool		is_second;		/* a node's second key in the shared list */
	int64_t		until_us;		/* of the wall clock; 0: for ever */
} mg_known_peer;

typedef struct mg_credentials
{
	uint8_t		secret[MG_KEY_BYTES];
	int			n;
	mg_known_peer known[MG_KNOWN_PEERS_MAX];
} mg_credentials;

/*
 * Reads one of the two files, the rest stays as it is.  The secret one is refused
 * if others than its owner can read it (root may give it to the server's group).
 * On failure nothing is changed, and `reason` names file and line.  Keys whose time
 * is over are in the list: the transport takes them out, and says so.
 */
extern mg_status mg_credentials_read_secret(mg_credentials *to, const char *path, char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;
extern mg_status mg_credentials_read_known(mg_credentials *to, const char *path, char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;

/* Both lists, each of which may be missing: `known` is "", or the shared one was never written.  On failure `to` may be changed. */
extern mg_status mg_credentials_read_lists(mg_credentials *to, const char *known, const char *shared, char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;

/*
 * The secret, and both lists; `shared` is NULL for a process that gets none, and needs an operator's.
 * MG_E_NOT_FOUND: no path is set, so no keys are in use; MG_E_STATE also if one that is needed is missing.
 */
extern mg_status mg_credentials_read(mg_credentials *to, const char *secret, const char *known, const char *shared,
									 char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;

/* Makes a secret and its file, which must not exist.  errno on MG_E_IO. */
extern mg_status mg_credentials_make_secret(uint8_t secret[MG_KEY_BYTES], const char *path) MG_MUST_USE;

/* The same for an existing secret. */
extern mg_status mg_credentials_write_secret(const uint8_t secret[MG_KEY_BYTES], const char *path) MG_MUST_USE;

/* NULL: that key is not known. */
extern const mg_known_peer *mg_credentials_find(const mg_credentials *in, const char *key);

/* Takes one key whose time is over out of the list, into *gone.  False: there is none. */
extern bool mg_credentials_expire(mg_credentials *in, int64_t wall_us, mg_known_peer *gone);

/* "until=...", as the list has it.  False: it is no time that people write. */
extern bool mg_until_format(int64_t until_us, char text[MG_UNTIL_BYTES]);

extern void mg_key_format(const uint8_t key[MG_KEY_BYTES], char text[MG_KEY_TEXT_BYTES]);
extern bool mg_key_parse(const char *text, uint8_t key[MG_KEY_BYTES]);	/* 64 hex digits, and nothing behind them */

#endif							/* MG_HOST_CREDENTIALS_H */
