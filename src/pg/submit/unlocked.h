/*
 * pg/submit/unlocked.h - the first attempt at a single statement, which requests no row locks.
 *
 * The attempt only notes the keys that it would lock, and the leader checks them when it orders the
 * writeset (core/lock/locks.h).  An attempt at one row by its unique key can also be "stale": it
 * has not waited for current data.  Only a commit validates either shortcut.  After any other end,
 * pg/submit/retry.c runs the statement again without them.  See docs/decisions/0056.
 *
 * "Gives up" below means ERROR 40001, which leads to that second attempt.
 */
#ifndef MGREPL_SUBMIT_UNLOCKED_H
#define MGREPL_SUBMIT_UNLOCKED_H

#include "postgres.h"

#include "core/lock/scope.h"

#define MG_UNLOCKED_KEYS_MAX	64

/* Before the client's statement is analyzed or bound.  Returns true if it need not wait. */
extern bool mgrepl_unlocked_skips_wait(void);

/*
 * Before a statement that can run again writes to this table.  "by_key": it reads only the row that
 * it changes.  Unless that row is found, the attempt is not validated.  May give up.
 */
extern void mgrepl_unlocked_begin(Oid relid, bool by_key);

/* Returns true if the keys need no locks.  May give up. */
extern bool mgrepl_unlocked_note_keys(const mg_row_key *keys, int n);

/* Ends the shortcuts, and gives up if one has been taken. */
extern void mgrepl_unlocked_stop(void);
extern bool mgrepl_unlocked_took_shortcut(void);

/* The second attempt gets the sequence values of the first.  Noting one may give up. */
extern void mgrepl_unlocked_note_value(Oid sequence, int64 value);
extern bool mgrepl_unlocked_reuse_value(Oid sequence, int64 *value);

/* When the statement has run: adds the keys to the writeset, or gives up. */
extern void mgrepl_unlocked_finish(void);

/* When the writeset has its last_seen.  Returns MG_ENTRY_UNLOCKED or 0, or gives up. */
extern uint8 mgrepl_unlocked_entry_flag(uint64 len, bool is_draft);

extern void mgrepl_unlocked_give_up(void);

/* After a failed attempt with a shortcut: before its rollback, and in the next transaction. */
extern void mgrepl_unlocked_note_loss(void);
extern void mgrepl_unlocked_begin_again(void);

#endif							/* MGREPL_SUBMIT_UNLOCKED_H */
