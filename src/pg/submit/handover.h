/*
 * pg/submit/handover.h - what a session hands over to the provider, and its wait for what
 * the cluster makes of it.
 *
 * Between the hand-over and the end of the transaction errors have to be watched:
 * then any error tells the client what has become of what is on its way.
 */
#ifndef MGREPL_HANDOVER_H
#define MGREPL_HANDOVER_H

#include "postgres.h"

#include "core/trx.h"
#include "core/writeset.h"
#include "pg/node/shmem.h"

struct MgConflictSubject;

/* What the cluster does with it, for a client that does not wait for that. */
typedef struct MgFate
{
	const char *done;
	const char *open;
	void		(*explain) (uint64 key, struct MgConflictSubject *subject); /* of a failure; may be NULL */
} MgFate;

/* What becomes of a session whose writeset certification has decided against. */
typedef enum MgOnLoss
{
	MG_LOSS_RAISES,				/* 40001 */
	MG_LOSS_RETURNS,
	MG_RESERVED_RETURNS,		/* ... if another member's reservation was in the way: it may be submitted again when that has ended */
	MG_OVERTAKEN_RETURNS		/* the same, or if the winner may need none of this transaction's locks */
} MgOnLoss;

typedef enum MgUntil
{
	MG_UNTIL_VERDICT,
	MG_UNTIL_TURN,					/* of a passed one, which enters it */
	MG_UNTIL_TURN_OR_WAY			/* or until it has to make way, and can do so in silence: MG_MAKES_WAY */
} MgUntil;

#define MG_MAKES_WAY	UINT64_MAX

/* Waits until the provider is done with an earlier submission, and with a request to release keys. */
extern void mgrepl_handover_wait_for_slot(MgSlot *slot);

/*
 * A writeset of keys alone, made in the slot itself; at most as many as that has room for.  It claims to
 * have seen what is committed, or up to `seen` if that is less.
 */
extern void mgrepl_handover_keys(MgSlot *slot, mg_key *keys, uint32 n, uint16 flags, uint64 trx_id, uint64 seen);

/* `decides`: the transaction's fate is the cluster's from here on; NULL: it is a reservation or a message. */
extern void mgrepl_handover_submit(MgSlot *slot, const MgFate *decides);

/*
 * Returns the seqno; raises for every other outcome, but 0 if certification
 * has decided against it and the caller wants to know that (slot->against says
 * what was in the way).  With MG_OVERTAKEN_RETURNS, it also returns 0 if the trial was
 * withdrawn for a reservation; slot->verdict is then MG_VERDICT_NONE.
 */
extern uint64 mgrepl_handover_wait(MgSlot *slot, MgUntil until, MgOnLoss on_loss);

/* Has the leader refused a writeset with MG_SUBMIT_LEASED?  The function above then returns 0. */
extern bool mgrepl_handover_doubts_lease(const MgSlot *slot);

/*
 * The session does not go on with what it has handed over.  Its locks go after
 * this.  NULL if that is not possible (any longer): the state says what is.
 */
extern const mg_trx_edge *mgrepl_handover_give_up(MgSlot *slot);

/*
 * Calls a function that ends the local transaction of a writeset that has passed.  Any error in it
 * becomes 08007, even after the slot has been released.
 */
extern void mgrepl_handover_finish_passed(void (*finish) (void));

/* For the emit_log hook.  Keeps a lack of memory from replacing the report of 08007. */
extern void mgrepl_handover_on_message(ErrorData *edata);

/* It has passed, and this session has given it up: its client is told nothing before that is visible here. */
extern void mgrepl_handover_wait_for_applier(uint64 seqno);

/*
 * In an applier, before a statement.  A session of this node whose transaction with
 * statements has lost, or that has given it up, may still be rolling it back, and so may an
 * applier that has tried the same statement before its place (pg/node/ahead.h).  PostgreSQL
 * passes over names that a running transaction has taken when it makes one up, for a
 * sequence or an index: so it is waited for, or this node would have other names.
 */
extern void mgrepl_handover_wait_for_rollbacks(void);

/* ERROR: most members could not apply it, so no member does. */
extern void mgrepl_handover_was_set_aside(MgSlot *slot);

extern void mgrepl_handover_watch(void);
extern void mgrepl_handover_unwatch(void);
extern void mgrepl_handover_wake_provider(void);

#endif							/* MGREPL_HANDOVER_H */
