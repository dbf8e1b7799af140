/*
 * pg/storage/history.h - what has happened to this node's data since a verification last found it
 * equal on all nodes.  Two nodes with a history can have the same fault, so they do not outvote
 * a third.
 *
 * The history is durable, and a state transfer replaces it with the donor's.  Any process can call
 * these functions.  They access files, and raise no error.
 */
#ifndef MGREPL_STORAGE_HISTORY_H
#define MGREPL_STORAGE_HISTORY_H

#include "postgres.h"

typedef enum MgHistory
{
	MG_HISTORY_SHARED = 0,		/* it was copied, lacked a volume, or had a local GRANT */
	MG_HISTORY_SUSPECT,			/* it was damaged or on a wrong volume, and may have lost rows */
	MG_HISTORY_REFUTED,			/* it is known to be wrong; a copy does not inherit this */
	MG_HISTORY_DEVIATED,		/* replicated DDL had another result here than on its origin */
	MG_HISTORY_JUST_DEVIATED,	/* the same, since the last pass began */
	MG_HISTORY_COUNT
} MgHistory;

extern void mgrepl_history_note(MgHistory event);
extern bool mgrepl_history_has(MgHistory event);
extern bool mgrepl_history_is_empty(void);

/*
 * A verification pass calls the first function when it begins, and the second if it has found no
 * difference.  An MG_HISTORY_JUST_DEVIATED that was noted in between remains for the next pass.
 */
extern void mgrepl_history_begin_pass(void);
extern void mgrepl_history_clear(void);

/* May this node's failure to apply a writeset count against that writeset? */
extern bool mgrepl_data_may_vote(void);

/* May its data also count towards replacing another node's? */
extern bool mgrepl_data_is_independent(void);

#endif							/* MGREPL_STORAGE_HISTORY_H */
