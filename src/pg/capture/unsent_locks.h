/*
 * pg/capture/unsent_locks.h - notices when a transaction's locks differ from its appliers'.
 *
 * A prepared transaction must hold the same locks on all nodes (decision 0014).  A row lock cannot
 * be released, so a session can prepare its own transaction only if nothing was noticed here.  A
 * false alarm costs a second copy of the changes, and a rollback to a savepoint does not clear it.
 *
 * Row locks that PostgreSQL takes for a change which it then skips are listed, so that PREPARE
 * TRANSACTION can send them.  Each costs 24 bytes until the transaction ends.
 */
#ifndef MGREPL_CAPTURE_UNSENT_LOCKS_H
#define MGREPL_CAPTURE_UNSENT_LOCKS_H

#include "postgres.h"

#include "commands/trigger.h"
#include "nodes/lockoptions.h"

/* Beyond this number, only the tables of further row locks are listed. */
#define MG_UNSENT_ROWS_MAX	1000000

typedef struct MgUnsentRow
{
	Oid			relid;
	Oid			file;			/* in which the address is valid */
	ItemPointerData tid;
	LockTupleMode mode;
	SubTransactionId by;
} MgUnsentRow;

typedef struct MgUnsentRows
{
	MgUnsentRow *rows;			/* in the order of locking */
	uint32		n;
	List	   *tables;			/* OIDs of the tables that have further locked rows */
} MgUnsentRows;

/* The transaction has done something for which appliers may take other locks. */
extern void mgrepl_unsent_note(void);

/* The heap has locked this row, other than for a foreign key. */
extern void mgrepl_unsent_row_locked(Relation rel, ItemPointer tid, LockTupleMode mode);

/* Appliers will lock this row in this mode, because of a change or an explicit lock. */
extern void mgrepl_unsent_row_sent(Relation rel, ItemPointer tid, LockTupleMode mode);

/* Returns the locks that are not sent so far, and forgets them.  The caller must send them. */
extern MgUnsentRows mgrepl_unsent_take_rows(void);

/* This subtransaction is rolled back, with those inside it.  Neither allocates nor fails. */
extern void mgrepl_unsent_roll_back(SubTransactionId from);

/* Call these for each table of the writeset, captured UPDATE or DELETE, and utility statement. */
extern void mgrepl_unsent_check_table(Relation rel);
extern void mgrepl_unsent_check_change(Relation rel, TupleTableSlot *old, TupleTableSlot *new,
									   bool of_own_version);
extern void mgrepl_unsent_check_statement(Node *stmt);

extern bool mgrepl_unsent_any(void);

/* At the end of the transaction.  Neither allocates nor fails. */
extern void mgrepl_unsent_forget(void);

#endif							/* MGREPL_CAPTURE_UNSENT_LOCKS_H */
