/*
 * sst/login.h - how a node logs in to its donors.
 *
 * Members use the role MG_TRANSFER_ROLE.  Its password and its records for pg_hba.conf are two
 * files in the data directory, which base backups contain and state transfers leave alone.  If the
 * records reject connections without TLS, the cluster requires TLS of all transfers, with any role.
 *
 * `directory` is a data directory, and `given` a value of mgrepl.sst_conninfo.
 */
#ifndef MG_SST_LOGIN_H
#define MG_SST_LOGIN_H

#include "sst/invitation.h"

#define MG_TRANSFER_ROLE		"mgrepl_transfer"
#define MG_TRANSFER_LOGIN		"user=" MG_TRANSFER_ROLE " passfile=" MG_TRANSFER_PASSFILE
#define MG_TRANSFER_ENTRY		"*:*:*:" MG_TRANSFER_ROLE ":"	/* precedes the password */

#define MG_TRANSFER_RECORDS_FILE "mgrepl.hba"
#define MG_TRANSFER_RECORD_MARK	" # state transfers of mgrepl"

/* Without this record, a later one for all users would admit the role without TLS. */
#define MG_TRANSFER_TLS_RECORD	"hostnossl all,replication +" MG_TRANSFER_ROLE " all reject"

#define MG_NETWORK_SEPARATORS	", \t"
#define MG_NETWORKS_HINT \
	"A network has a prefix length, as in 10.0.0.0/24, or is \"samenet\" or \"all\"."

/* Is this a list of at least one network, such as "10.0.0.0/24, samenet"? */
extern bool mg_networks_are_valid(const char *networks);

/* Does the node's cluster require TLS of transfers? */
extern bool mg_transfer_requires_tls(const char *directory);

/* Has the operator chosen another login than MG_TRANSFER_ROLE? */
extern bool mg_transfer_has_other_login(const char *given);

/* Has the operator chosen an sslmode, and is it one that permits a connection without TLS? */
extern bool mg_transfer_has_sslmode(const char *given);
extern bool mg_transfer_permits_plaintext(const char *given);

/*
 * Returns the options for connections to donors, allocated with malloc().  They are `given`, plus
 * the transfer role unless it has a login, plus the cluster's demand for TLS unless it has an
 * sslmode.  The password file is relative to the data directory.
 */
extern char *mg_transfer_options(const char *directory, const char *given);

#endif							/* MG_SST_LOGIN_H */
