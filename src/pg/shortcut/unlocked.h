/*
 * pg/shortcut/unlocked.h - the first attempt at a single statement, which requests no row locks.
 *
 * The attempt only notes the keys that it would lock, and the leader checks them when it orders the
 * writeset (core/lock/locks.h).  An attempt at one row by its unique key can also be "stale": it
 * has not waited for current data.  Only a commit validates either shortcut.  After any other end,
 * pg/submit/retry.c runs the statement again without them.  See docs/decisions/0056.
 *
 * "Gives up" below means the error of mgrepl_statement_shift(), which leads to that second attempt.
 */
#ifndef MGREPL_SHORTCUT_UNLOCKED_H
#define MGREPL_SHORTCUT_UNLOCKED_H

#include "postgres.h"

#include "core/lock/scope.h"

#define MG_UNLOCKED_KEYS_MAX	64

/* Before a statement is analyzed: begins a stale attempt and returns true if its text is known. */
extern bool mgrepl_unlocked_begin_stale(void);

/* Has an attempt at this key or table OID failed lately, so that the next one probably would? */
extern bool mgrepl_unlocked_is_hot(uint64 name);

/* Begins an attempt that writes to this table.  "by_key": it reads only the row that it changes. */
extern void mgrepl_unlocked_begin(Oid relid, bool by_key);

/* Returns true if the keys need no locks.  May give up. */
extern bool mgrepl_unlocked_note_keys(const mg_row_key *keys, int n);

/* Ends the shortcuts, and gives up if one has been taken. */
extern void mgrepl_unlocked_stop(void);

/* When the statement has run: adds the keys to the writeset, or gives up. */
extern void mgrepl_unlocked_finish(void);

/* When the writeset has its last_seen.  Returns MG_ENTRY_UNLOCKED or 0, or gives up. */
extern uint8 mgrepl_unlocked_entry_flag(uint64 len, bool is_draft);

/* After a failed attempt with a shortcut, before its rollback */
extern void mgrepl_unlocked_note_loss(void);

#endif							/* MGREPL_SHORTCUT_UNLOCKED_H */
