/*
 * pg/lock/locks.h - what a transaction has locked and not changed: rows by SELECT ...
 * FOR UPDATE and its kin, tables by LOCK TABLE.
 *
 * On one server such a lock keeps others out until the end of the transaction,
 * and programs build their rules on it.  So the locks of a transaction that
 * writes travel with its rows: as certification keys of the same strength, and
 * as events, by which other nodes take the same locks when they apply it.  Those
 * of a transaction that writes nothing stay on its node (unless pg/lock/cluster_locks.h).
 *
 * Until the COMMIT a row costs 24 bytes, under KEY SHARE also a copy of its key.  Of more rows than
 * MG_LOCKED_ROWS_MAX (in transparent mode, than fit into mgrepl.lock_memory if that is more),
 * and in optimistic mode in a table without a key, the table is
 * locked as a whole.  The weakest mode of LOCK TABLE that counts is SHARE UPDATE
 * EXCLUSIVE: those below are what any statement takes.
 */
#ifndef MGREPL_LOCKS_H
#define MGREPL_LOCKS_H

#include "postgres.h"

#include "access/transam.h"
#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#include "core/writeset.h"

#define MG_LOCKED_ROWS_MAX	1000000

/* After ExecutorStart: notes the rows that the query will lock. */
extern void mgrepl_locks_watch(QueryDesc *query);

/* Notes a row that a statement has locked explicitly, but without a LockRows node. */
extern void mgrepl_locks_note_row(Relation rel, const ItemPointerData *tid, LockTupleMode mode);

/* Notes a row that the check of a foreign key has locked, if other nodes might not find it. */
extern void mgrepl_locks_note_referenced(Relation rel, const ItemPointerData *tid);

/* After LOCK TABLE, from the one ProcessUtility hook. */
extern void mgrepl_locks_note_tables(const LockStmt *stmt);

/* What a lock of rows is as a key, and whether other nodes have such rows. */
static inline mg_key_strength
mgrepl_locks_strength(RowMarkType type)
{
	switch (type)
	{
		case ROW_MARK_EXCLUSIVE:
			return MG_KEY_UPDATE;
		case ROW_MARK_NOKEYEXCLUSIVE:
			return MG_KEY_NO_KEY_UPDATE;
		case ROW_MARK_SHARE:
			return MG_KEY_SHARE;
		case ROW_MARK_KEYSHARE:
		case ROW_MARK_REFERENCE:
		case ROW_MARK_COPY:
			break;
	}
	return MG_KEY_KEY_SHARE;
}

static inline mg_key_strength
mgrepl_locks_strength_of_mode(LockTupleMode mode)
{
	switch (mode)
	{
		case LockTupleKeyShare:
			return MG_KEY_KEY_SHARE;
		case LockTupleShare:
			return MG_KEY_SHARE;
		case LockTupleNoKeyExclusive:
			return MG_KEY_NO_KEY_UPDATE;
		case LockTupleExclusive:
			break;
	}
	return MG_KEY_UPDATE;
}

static inline bool
mgrepl_locks_may_travel(Relation rel)
{
	return rel->rd_rel->relkind == RELKIND_RELATION && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT &&
		RelationGetRelid(rel) >= FirstNormalObjectId;
}

/* This subtransaction is rolled back, with those inside of it.  Neither fails nor allocates. */
extern void mgrepl_locks_roll_back(SubTransactionId from);

/*
 * At COMMIT, before the writeset is closed: the locks go into it.  A transaction that is to be
 * prepared may wait for a table, or for a row without a key that it has locked FOR KEY SHARE.
 */
extern void mgrepl_locks_capture(bool is_prepared);

/* After that: the modes above ROW EXCLUSIVE in which appliers will lock this table. */
extern LOCKMASK mgrepl_locks_sent_modes(Oid relid);

/* End of the transaction, either way.  Neither fails nor allocates. */
extern void mgrepl_locks_forget(void);

#endif							/* MGREPL_LOCKS_H */
