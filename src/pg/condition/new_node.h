/*
 * pg/condition/new_node.h - closes a server to clients while it waits for its first copy.
 *
 * A server *waits* if its data belongs to no cluster, and mgreplctl has prepared it
 * (sst/join_request.h), mgrepl.join() is running, or the provider is joining.  Its databases are
 * about to be replaced, so an application must neither read nor change them:
 *
 * - Only administrators can log in.  All failed logins have SQLSTATE 57P03, for which libpq tries
 *   the next host.
 * - The node has the condition "joining", which refuses statements in the main database.
 * - In every database, a transaction that has written cannot commit unless mgrepl.replicate is off.
 *
 * Once the server has the cluster's data, the conditions of a member apply until it is SYNCED.
 * Until then, a login that pg_hba.conf refuses still has SQLSTATE 57P03.
 */
#ifndef MGREPL_CONDITION_NEW_NODE_H
#define MGREPL_CONDITION_NEW_NODE_H

#include "postgres.h"

#include "fmgr.h"

#include "sst/join_request.h"

/* These two take no lock, and raise no error.  The second spares the caller of mgrepl.join(). */
extern bool mgrepl_new_node_waits(void);
extern bool mgrepl_new_node_refuses_session(void);

/* Runs the implementation of mgrepl.join().  A server without a cluster's data waits meanwhile. */
extern Datum mgrepl_new_node_join(PGFunction join, FunctionCallInfo fcinfo);

/* For the hooks: after a successful authentication, for each logged message, and before a commit */
extern void mgrepl_new_node_start_session(const char *user);
extern void mgrepl_new_node_on_message(ErrorData *edata);
extern void mgrepl_new_node_check_commit(void);

/* Has mgreplctl prepared this server, and does the server still lack the cluster's data? */
extern bool mgrepl_new_node_is_prepared(void);

/* The options of such a server, or NULL for any other.  ERROR if they cannot be read. */
extern const mg_join_request *mgrepl_new_node_request(void);

/* Provider: removes those options if the data belongs to a cluster by now. */
extern void mgrepl_new_node_forget_request(void);

#endif							/* MGREPL_CONDITION_NEW_NODE_H */
