/*
 * pg/commit/xact_end.h - releases the state that modules keep for one transaction.
 */
#ifndef MGREPL_COMMIT_XACT_END_H
#define MGREPL_COMMIT_XACT_END_H

#include "postgres.h"

/* How a top-level transaction ends.  The values are bits. */
typedef enum MgXactEnd
{
	MG_XACT_COMMIT = 1,			/* also a transaction that is prepared in its turn */
	MG_XACT_ABORT = 2,
	MG_XACT_PREPARE = 4			/* prepared by a session, with nothing to replicate */
} MgXactEnd;

/* Called from the transaction callback.  Neither allocates nor fails. */
extern void mgrepl_xact_end(MgXactEnd how);

#endif							/* MGREPL_COMMIT_XACT_END_H */
