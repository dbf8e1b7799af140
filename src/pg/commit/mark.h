/*
 * pg/commit/mark.h - a named point that is at the same seqno in every node's WAL.
 *
 * mgrepl.mark('name') takes a place in the order, as a transaction does.  In the
 * turn of that place each node writes, before anything of a later seqno:
 *	 - a record that sets its position to the seqno before it, exactly;
 *	 - PostgreSQL's own restore point with that name.
 * So recovery of any node's base backup from any archive with
 * recovery_target_name stops at the same data and the same mgrepl.gtid().
 *
 * A node that crashes between the two, or right behind them, stands at the seqno
 * before the mark and writes it once more: a name may be there twice, with
 * nothing in between.
 *
 * In an applier a mark is a local transaction of its own: what its group has applied
 * before must be committed first (bgworkers/applier.c).
 */
#ifndef MGREPL_MARK_H
#define MGREPL_MARK_H

#include "postgres.h"

#include "core/buf.h"
#include "core/writeset.h"

/* The names of global checkpoints begin so.  They are frequent, so they are not logged. */
#define MG_CHECKPOINT_PREFIX	"mgrepl_gcp_"

/* Sets a mark, without mgrepl_before_mark.  Returns the seqno at which a recovery to it ends. */
extern mg_seqno mgrepl_mark_set(const char *name);

/* Declares that this seqno only serves a global checkpoint, so that it calls for no further one. */
extern void mgrepl_mark_note_checkpoint(mg_seqno seqno);

/* If set, mgrepl.mark() calls this before it sets the mark.  An error prevents the mark. */
extern void (*mgrepl_before_mark) (const char *name);

/* Is the writeset a mark, another message, a sequence's new position, or about a prepared transaction?  Then it is nothing else. */
extern bool mgrepl_mark_is(const mg_writeset *ws);

/* Applier: the transaction that is open now begins with this mark.  ERROR if it cannot be decoded. */
extern void mgrepl_mark_note(mg_reader *r);

/* With the turn of `seqno`, before the commit record: writes the mark that was noted, if one was. */
extern void mgrepl_mark_at_turn(mg_seqno seqno);

/* The transaction ends.  Neither allocates nor fails. */
extern void mgrepl_mark_forget(void);

#endif							/* MGREPL_MARK_H */
