/*
 * pg/node/error_policy.h - what a node does when it fails at the work of another node.
 *
 * One table maps the phase of the work, the class of the error and the circumstances of the node
 * to an action.  The callers only execute that action.  The table keeps these invariants:
 *
 * - Only a permanent error, in the writeset's turn, can make a node leave or start a vote.
 * - A node whose data is in doubt starts no vote.  In a trial, it refuses only for a reader,
 *	 another result, other time zone rules, or a permanent error while it lacks a volume.  After
 *	 other errors it abstains or objects.  An objection still prevails if the others are no
 *	 majority, as with two data nodes.
 *
 * These functions depend only on their arguments.  They allocate no memory and raise no error.
 * See docs/decisions/0111-work-for-other-nodes.md.
 */
#ifndef MGREPL_NODE_ERROR_POLICY_H
#define MGREPL_NODE_ERROR_POLICY_H

#include "postgres.h"

typedef enum MgApplyPhase
{
	MG_PHASE_STATEMENT = 0,		/* inside a writeset, where a remedy can still help */
	MG_PHASE_BEFORE_TURN,		/* an ordered writeset that follows uncommitted ones */
	MG_PHASE_TURN,				/* an ordered writeset, alone and in its turn */
	MG_PHASE_DRAFT,				/* a pre-applied writeset without a trial */
	MG_PHASE_TRIAL,
	MG_PHASE_STEP,				/* a remote step of a CONCURRENTLY command */
	MG_PHASE_COUNT
} MgApplyPhase;

typedef enum MgErrorClass
{
	MG_ERROR_CONFLICT = 0,		/* a deadlock, a serialization failure or an unavailable lock */
	MG_ERROR_CANCELED,
	MG_ERROR_DISK_FULL,
	MG_ERROR_RESOURCE,			/* another shortage, a failed system call, or a shutdown */
	MG_ERROR_IN_USE,			/* an object is in use, or the transaction is read-only */
	MG_ERROR_MACHINE,			/* the machine lacks a symbol, locale, time zone or build option */
	MG_ERROR_READ_FAILED,		/* an I/O error in a data file */
	MG_ERROR_DAMAGE,			/* other evidence of damaged data files */
	MG_ERROR_PERMANENT,			/* any other error, and each one from RAISE */

	/* An error does not show these classes.  They occur only in trials. */
	MG_ERROR_TIMEOUT,			/* the origin's statement_timeout has expired */
	MG_ERROR_READER,			/* a reader on this node has outlasted the wait for it */
	MG_ERROR_EXIT,				/* the applying process has ended repeatedly */
	MG_ERROR_DIFFERENCE,		/* the result is not the origin's (pg/writeset/in_trial.h) */
	MG_ERROR_CLASS_COUNT
} MgErrorClass;

/* Circumstances of the node; pg/writeset/circumstances.h finds them. */
#define MG_IF_NO_VOLUME		0x01	/* the volume of a tablespace is missing */
#define MG_IF_UNFIT			0x02	/* it cannot handle this database or writeset, or has no XIDs */
#define MG_IF_DESYNCED		0x04	/* by the operator */
#define MG_IF_FULL_MINORITY	0x08	/* its disk is full, and a majority has room */
#define MG_IF_DOUBTED		0x10	/* its data is no evidence against a writeset */
#define MG_IF_DAMAGED		0x20	/* it has the condition "damaged"; implies MG_IF_DOUBTED */
#define MG_IF_IO_IS_RECENT	0x40	/* that damage is only I/O errors, which can still pass */
#define MG_IF_HAS_DONOR		0x80	/* another member could rebuild it */
#define MG_IF_OTHER_RULES	0x100	/* a time zone of this writeset has other rules on the origin */
#define MG_IF_ALL			0x1FF

typedef enum MgErrorAction
{
	MG_ACTION_RETRY = 0,		/* roll back, and try again */

	/* MG_PHASE_STATEMENT */
	MG_ACTION_WORK_AROUND,		/* a remedy may handle the error */

	/* Ordered writesets */
	MG_ACTION_AWAIT_TURN,		/* try again when all earlier writesets are committed */
	MG_ACTION_WAIT,				/* report the cause, and retry without limit */
	MG_ACTION_VOTE,				/* start an inconsistency vote */
	MG_ACTION_LEAVE,			/* become INCONSISTENT, without a vote */

	/* Work that the origin waits for */
	MG_ACTION_ABSTAIN,			/* let the origin continue without this node */
	MG_ACTION_OBJECT,			/* fail its statement unless a majority has succeeded */
	MG_ACTION_REFUSE			/* fail its statement */
} MgErrorAction;

typedef struct MgErrorRule
{
	MgApplyPhase phase;
	uint32		classes;		/* a bit for each MgErrorClass */
	uint32		circumstances;	/* MG_IF_*, all of which must hold */
	MgErrorAction action;
} MgErrorRule;

extern const MgErrorRule mgrepl_error_rules[];
extern const int mgrepl_n_error_rules;

/* The error must have been raised with messages in English, as in all of mgrepl's workers. */
extern MgErrorClass mgrepl_error_class(const ErrorData *error);

static inline bool
mgrepl_error_class_is_damage(MgErrorClass error_class)
{
	return error_class == MG_ERROR_READ_FAILED || error_class == MG_ERROR_DAMAGE;
}

/* Returns the first rule that matches.  There always is one. */
extern const MgErrorRule *mgrepl_error_rule(MgApplyPhase phase, MgErrorClass error_class,
											uint32 circumstances);

static inline MgErrorAction
mgrepl_error_action(MgApplyPhase phase, MgErrorClass error_class, uint32 circumstances)
{
	return mgrepl_error_rule(phase, error_class, circumstances)->action;
}

#endif							/* MGREPL_NODE_ERROR_POLICY_H */
