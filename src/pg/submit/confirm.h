/*
 * pg/submit/confirm.h - writesets that the other members must apply before COMMIT returns.
 *
 * A confirmed writeset is first tried by the other members (core/group/trial.c).  After it is
 * ordered, its origin holds the commit until a majority has it on disk (core/group/hold.c).
 *
 * The writeset carries an optional message, MG_MESSAGE_CONFIRM.  Its body is a u64, the seqno up
 * to which the transaction can have seen commits, and a u32, the time limit in milliseconds.  DDL,
 * TRUNCATE and REFRESH of a transparent session add a u32, the reader limit: the milliseconds for
 * which an applier waits for readers (pg/conflict/readers.h).  If its statements had a
 * statement_timeout, another u32 follows, the work limit; the reader limit can then be 0.
 *
 * An expensive writeset that needs no confirmation is pre-applied in the same way, but no member
 * can refuse it.  Its message is MG_MESSAGE_DRAFT, with only the first field.
 */
#ifndef MGREPL_SUBMIT_CONFIRM_H
#define MGREPL_SUBMIT_CONFIRM_H

#include "postgres.h"

#include "core/writeset.h"
#include "pg/node/shmem.h"

/* ---- in the session ---- */

typedef struct MgDraftTerms
{
	uint32		cost_ms;		/* see pg/writeset/cost.h; 0: it is not pre-applied */
	uint32		trial_ms;		/* the time limit, with the reader limit; 0: it is not confirmed */
} MgDraftTerms;

/* Call this before the writeset is closed.  Adds the message, if one is needed. */
extern MgDraftTerms mgrepl_confirm_capture(bool is_plain, bool is_streamed);

/*
 * Call this while a cancel request is pending in the wait for a verdict.  If the draft is long or
 * can be waiting for readers, withdraws it and returns true for a moment, so that the client gets a
 * definite outcome.
 */
extern bool mgrepl_confirm_withdraws(MgSlot *slot);

/* Raises the error for a writeset that was not sent.  "node" is the cause, or "". */
extern void mgrepl_confirm_raise_unsent(mg_unsent kind, const char *node, const char *reason);

/* Has the current transaction's trial run out of time?  An automatic retry would wait again. */
extern bool mgrepl_confirm_timed_out(void);

/* ---- in an applier ---- */

typedef struct MgDraftInfo
{
	uint64		base;			/* what must be committed on this node before it is applied */
	bool		knows_base;		/* false without the origin's message: it can need more */
	bool		is_confirmed;
} MgDraftInfo;

extern MgDraftInfo mgrepl_confirm_draft_info(const mg_writeset *ws);

/* How long this node may work on the writeset in its trial, in milliseconds; 0: no limit. */
extern uint32 mgrepl_confirm_work_limit(const mg_writeset *ws);

/* How long this node may work on the writeset once it has a seqno, in milliseconds; 0: no limit. */
extern int64 mgrepl_confirm_apply_limit(const mg_writeset *ws);

/* The reader limit in milliseconds; 0: readers are aborted. */
extern uint32 mgrepl_confirm_reader_limit(const mg_writeset *ws);

/* The transaction applies a confirmed writeset.  A draft has the seqno MG_AHEAD_SEQNO. */
extern void mgrepl_confirm_note(uint64 seqno);

/* It has its turn to commit these seqnos.  See mgrepl_order_is_in_doubt(). */
extern void mgrepl_confirm_enter(uint64 first, uint64 last);

/* After the commit of seqno and its turn: flushes WAL for an origin that holds its commit. */
extern void mgrepl_confirm_applied(uint64 seqno);

#endif							/* MGREPL_SUBMIT_CONFIRM_H */
