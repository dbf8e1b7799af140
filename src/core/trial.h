/*
 * core/trial.h - votes and results of a trial, which backends and appliers need as well.
 */
#ifndef MG_CORE_TRIAL_H
#define MG_CORE_TRIAL_H

#include "core/base.h"

/* A draft that takes this long is worth another attempt, and leaves room for shorter ones. */
#define MG_LONG_WORK_MS		200

/* A member's answer to a draft.  Those before YES only report its progress. */
typedef enum mg_trial_vote
{
	MG_TRIAL_BUSY = 0,			/* waiting for a lock, an earlier writeset or a process */
	MG_TRIAL_RUNNING,
	MG_TRIAL_STALLED,			/* it cannot begin, and is making no progress */
	MG_TRIAL_YES,
	MG_TRIAL_NO,
	MG_TRIAL_ABSTAIN,			/* it cannot try the writeset, for a reason of its own */
	MG_TRIAL_UNABLE				/* its machine lacks something, so it would wait at the writeset */
} mg_trial_vote;

/* Why a submission was not sent. */
typedef enum mg_unsent
{
	MG_UNSENT_NOT_READY = 0,	/* this node cannot send it now */
	MG_UNSENT_BY_VOTE,			/* a member voted NO */
	MG_UNSENT_TOO_SLOW,			/* a member was still applying it at the time limit */
	MG_UNSENT_NO_ANSWER,		/* a member was busy at the time limit, or too few had voted */
	MG_UNSENT_YIELDED			/* another writeset needed its locks */
} mg_unsent;

/* Decides between two trials that each wait for a lock of the other's session. */
typedef struct mg_trial_rank
{
	bool		reserved;		/* the transaction holds a reservation */
	mg_seqno	last_seen;
	mg_member_id origin;
} mg_trial_rank;

/* Must trial "b" yield to "a"?  All nodes give the same answer. */
extern bool mg_trial_outranks(const mg_trial_rank *a, const mg_trial_rank *b);

#endif							/* MG_CORE_TRIAL_H */
