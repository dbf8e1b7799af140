/*
 * pg/submit/reserved.h - what statements on other nodes have reserved, and waiting for
 * its end in place of failing.
 *
 * A reservation hinders until its transaction is committed here, or has ended
 * without one.  Each wait ends with a cancel, lock_timeout (55P03) or
 * mgrepl.ddl_wait_timeout (40001), if the node leaves the primary component, or
 * with 40001 if this transaction has to make way, or seems to be part of a deadlock.
 */
#ifndef MGREPL_RESERVED_H
#define MGREPL_RESERVED_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "core/writeset.h"

/* Waits as long as another node reserves one of these keys, which ascend.  One load if there is nothing reserved. */
extern void mgrepl_reserved_wait_keys(const mg_key *keys, uint32 n);

/*
 * The same for places in the queues of locks (pg/submit/reservation.c).  Where there may be a deadlock it
 * returns false after deadlock_timeout, and the transaction goes ahead of the queue, as in PostgreSQL.
 */
extern bool mgrepl_reserved_wait_places(const mg_key *places, uint32 n);

/*
 * Set by the lock client.  A transparent session first waits there for the holder of a reserved key,
 * so that the wait graph sees it.  The default limit and the deadlock rules apply only afterwards.
 */
extern void (*mgrepl_reserved_await_holder) (mg_key key);

/* This transaction has reserved nothing but such places.  No deadlock leads through these. */
extern bool mgrepl_reserved_only_places;

/* Has another node reserved one of them?  As this node knows. */
extern bool mgrepl_reserved_by_others(const mg_key *keys, uint32 n);

/* This transaction has lost against the reservation at that seqno: waits for its end. */
extern void mgrepl_reserved_wait_end(uint64 seqno);

/* This transaction has lost against the writeset at that seqno: waits until it is committed here. */
extern void mgrepl_reserved_wait_winner(uint64 seqno);

/*
 * Stands for PostgreSQL's ROW SHARE lock, which EXCLUSIVE keeps out.  The table's own key would
 * not do: LOCK TABLE IN SHARE MODE and CREATE INDEX take that in its strongest form, too.
 */
extern mg_key mgrepl_reserved_key_of_row_locks(Oid relid, mg_key_strength strength);

/* Does a reservation keep out the users of this lock mode?  The second function waits for it. */
extern bool mgrepl_reserved_blocks_table(Oid relid, LOCKMODE mode);
extern void mgrepl_reserved_wait_table(Oid relid, LOCKMODE mode);

/* Has another node reserved the table or one of its ancestors against writers? */
extern bool mgrepl_reserved_against_writers(Oid relid);

#endif							/* MGREPL_RESERVED_H */
