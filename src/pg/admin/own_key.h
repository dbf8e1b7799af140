/*
 * pg/admin/own_key.h - the secret key of this node: where it is, when the node makes it itself, and
 * how it comes into a cluster with a token.
 *
 * mgrepl.key_file names the file, or says 'none'.  Empty, a key is made where it is needed:
 * when a server that other machines reach could begin a cluster, and when one is invited.
 * An invited node also makes the file that the setting names, if that is missing.
 * Without the setting the key lies in the data directory under a name that base backups leave out; a copy of the
 * files that has it all the same gets another one when it is invited.
 *
 * An invitation brings the keys of the others.  They lie beside it: the cluster's own list
 * (pg/admin/admission.h) comes with the data, of which the copy may be older than that list.
 *
 * A server on loopback needs no key.  A cluster that has begun without keys goes on so, unless its
 * only node invites another one.
 */
#ifndef MGREPL_OWN_KEY_H
#define MGREPL_OWN_KEY_H

#include "postgres.h"

#include "host/net/box.h"

#define MGREPL_NO_KEYS			"none"	/* as mgrepl.key_file */

/* "": no keys are in use. */
extern const char *mgrepl_own_key_path(void);

/* False if the file has no usable key.  The caller wipes `pair`. */
extern bool mgrepl_own_key_read(const char *path, mg_key_pair *pair);

/* The list beside that of the cluster: mgrepl.peers_file, or what an invitation has brought; "": there is none. */
extern const char *mgrepl_own_key_peers(void);

/* Provider, before it opens the network, in no transaction: makes the key, if that is due.  False: errno says why it cannot. */
extern bool mgrepl_own_key_provide(void);

/*
 * Provider: writes the key in use to the data directory, if it belongs there and is missing.  A key
 * whose place the operator has chosen is never written.  False, with errno, if writing fails.
 */
extern bool mgrepl_own_key_preserve(const uint8_t secret[MG_KEY_BYTES]);

/* Is that what mgrepl.invite() gives? */
extern bool mgrepl_own_key_is_token(const char *text);

/*
 * Has the cluster let this node in that has made the token.  When it returns the provider
 * knows the others' keys; the result are the members' addresses.  ERROR if it cannot be.
 *
 * A member is refused, unless "leave" is given.  That function is called once the token has been
 * accepted, before the keys of the former members are replaced.
 */
extern char *mgrepl_own_key_come_in(char *token, void (*leave) (void));

/* ERROR for a node that would call others in vain, since it has a key and knows nobody else's. */
extern void mgrepl_own_key_require_others(void);

#endif							/* MGREPL_OWN_KEY_H */
