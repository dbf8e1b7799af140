/*
 * pg/commit/prepared_room.h - admits a session's PREPARE TRANSACTION if all nodes have room for it.
 *
 * An applier cannot wait for room, so sessions may use only max_prepared_transactions minus
 * max_connections.  The rest is for those that are admitted at the same moment.
 *
 * A client's statement fails at that limit, as in PostgreSQL.  The commit of a query cluster
 * waits instead, because its prepared transactions end soon, and its client has asked for none.
 */
#ifndef MGREPL_COMMIT_PREPARED_ROOM_H
#define MGREPL_COMMIT_PREPARED_ROOM_H

#include "postgres.h"

/*
 * If "gid" belongs to a query cluster, waits up to 30 seconds for room, and then raises SQLSTATE
 * 53200.  Accepts interrupts, and yields to an applier that needs the transaction's locks.
 */
extern void mgrepl_prepared_room_await(const char *gid);

/* Call before each submission, with the number of prepared transactions.  Raises 53200. */
extern void mgrepl_prepared_room_require(int n_prepared);

/* At the end of each transaction */
extern void mgrepl_prepared_room_release(void);

#endif							/* MGREPL_COMMIT_PREPARED_ROOM_H */
