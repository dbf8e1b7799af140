/*
 * pg/lock/held_stack.h - the record of the transaction's locks.  Private to held_locks.c and to the
 * two files that lock the rows of a large transaction, batch_locks.c and escalate.c.
 *
 * A mark is the number of locks that were held at some moment.  It includes the rows of a batch
 * (batch_rows.h), but no batch lock: that blocks nobody, so it lasts until the transaction ends.
 */
#ifndef MGREPL_HELD_STACK_H
#define MGREPL_HELD_STACK_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/lock/scope.h"
#include "pg/lock/lock_request.h"

#define MG_KIND_ESCALATION	0xff	/* an escalation must not count as a table lock */

typedef struct MgLockName
{
	uint64		key;
	uint32		kind;
	uint32		mode;			/* of a session lock; of an escalation: its strength */
} MgLockName;

/* An entry of a table lasts until the end of the transaction. */
typedef struct MgHeldKey
{
	MgLockName	name;
	uint16		modes;			/* one bit for each mg_lock_mode; can be 0 */
	bool		unguarded;		/* of a table: its further rows are not locked */
	uint8		batch_mode;		/* of a table: the strongest mode of its batch locks, or 0 */
	uint32		generation;		/* of a table: mgrepl_batch_generation() for that mode */
	uint32		count;			/* of a table: its rows that have been requested one by one */
	uint32		retry_at;		/* of a table: no batch lock is requested below this count */
	uint32		position;		/* of its last lock on the stack, once that is granted */
} MgHeldKey;

/* The locks of the next request */
typedef struct MgLockList
{
	int			n;
	mg_lock_op	locks[MG_LOCK_REQUEST_MAX];
	MgHeldKey  *keys[MG_LOCK_REQUEST_MAX];
	MgHeldKey  *tables[MG_LOCK_REQUEST_MAX];
	MgHeldKey  *table;			/* of the next lock */
} MgLockList;

/* Rows of one table, and how to lock them */
typedef struct MgWantedRows
{
	const mg_row_key *rows;
	int			n;
	mg_lock_mode mode;			/* for all of them; 0: that of each key's strength */
	bool		writes;			/* the rows are about to be changed */
	uint8		flags;			/* 0, MG_LOCK_NOWAIT or MG_LOCK_IF_FREE */
} MgWantedRows;

/* Returns the mode and flags for row i. */
extern mg_lock_op mgrepl_wanted_lock(const MgWantedRows *wanted, int i);

/* ---- keys ---- */

static inline MgLockName
mgrepl_row_lock_name(const mg_row_key *row)
{
	return (MgLockName) {mg_key_get_hash(row->key), MG_LOCK_ROW, 0};
}

extern MgHeldKey *mgrepl_held_find(MgLockName name);
extern MgHeldKey *mgrepl_held_enter(MgLockName name);

/* As the first function, and faster for repeated calls. */
extern MgHeldKey *mgrepl_held_find_table(uint64 table);

/* Removes the entry of a row unless it is held. */
extern void mgrepl_held_forget_row(const mg_row_key *row);

/* The key can be NULL. */
static inline bool
mgrepl_held_at_least(const MgHeldKey *key, mg_lock_mode mode)
{
	return key != NULL && key->modes >> mode != 0;
}

/* ---- requests ---- */

extern void mgrepl_lock_list_add(MgLockList *list, MgHeldKey *key, mg_lock_mode mode, bool wait);

/* Returns the number of rows in a list of rows, which may begin with their table. */
static inline uint32
mgrepl_lock_list_rows(const MgLockList *list)
{
	return list->n > 0 && list->locks[0].kind != MG_LOCK_ROW ? list->n - 1 : list->n;
}

/* Is the row held by a lock of its own, or in the list?  The second function adds it if not. */
extern bool mgrepl_lock_list_has_row(const MgLockList *list, const mg_row_key *row,
									 mg_lock_mode mode);
extern void mgrepl_lock_list_add_row(MgLockList *list, const mg_row_key *row,
									 const mg_lock_op *lock);

/* Requests the list's locks, records them if they are granted, and empties the list. */
extern MgLockResult mgrepl_lock_list_request(MgLockList *list);

/* As above, for rows and their table.  Returns false if one is busy. */
extern bool mgrepl_lock_list_request_rows(MgLockList *list);

/* Requests only the first free one of the list's rows; see mgrepl_lock_choose(). */
extern MgLockResult mgrepl_lock_list_choose(MgLockList *list, uint64 seen, int *position);

/* Raises the error that a result calls for.  Returns false if the lock is busy. */
extern bool mgrepl_lock_check_result(MgLockResult result, mg_lock_kind kind);

/* ---- the stack ---- */

/* Only held_stack.c writes this, except where noted. */
typedef struct MgHeldTotals
{
	uint32		n_locks;		/* locks on the stack, which lacks the rows of a batch */
	uint32		n_explicit;		/* rows and strong table locks on it */
	uint32		n_fenced;		/* advisory locks on it */
	uint32		n_escalations;	/* escalations on it */
	uint32		n_rows_asked;	/* rows ever added to a list, including released ones */
	uint32		n_round_trips;	/* lists that had to wait for the leader's answer */
	bool		has_batch_lock; /* one has been requested; set by batch_locks.c */

	/* held_locks.c writes these too. */
	uint32		restarts;		/* MgLockShared.restarts before the first row or strong lock */
	SubTransactionId explicit_by;	/* of the user's first explicit lock */
} MgHeldTotals;

extern MgHeldTotals mgrepl_held;

/* Does the transaction hold a row or a strong table lock? */
extern bool mgrepl_held_stack_guards(void);

/* Call before a lock is recorded, with MgLockShared.restarts from before it was taken. */
extern void mgrepl_held_stack_note_restarts(uint32 restarts);

extern uint32 mgrepl_held_stack_mark(void);

/* Finds a lock on the row between two marks, and sets *mark to the mark before it. */
extern bool mgrepl_held_stack_find_row(mg_key row, uint32 from, uint32 end, uint32 *mark);

/* These return marks: the lowest from "mark" on that only rows follow, and that of a rollback. */
extern uint32 mgrepl_held_stack_rows_from(uint32 mark);
extern uint32 mgrepl_held_stack_since(SubTransactionId from);

/* See mgrepl_held_table_follows().  The second returns the mark of the locks that can end. */
extern void mgrepl_held_stack_follow(Oid relid);
extern uint32 mgrepl_held_stack_unfollowed(Oid relid);

extern List *mgrepl_held_stack_advisory_locks(void);

/*
 * These release the locks from a mark on, and all of the transaction.  "commit" is as in
 * mgrepl_lock_release_from().  Neither waits nor fails.
 */
extern void mgrepl_held_stack_pop(uint32 mark, uint64 commit);
extern void mgrepl_held_stack_end(uint64 commit);

#endif							/* MGREPL_HELD_STACK_H */
