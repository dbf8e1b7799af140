/*
 * pg/sst/own_fit.h - checks that this server passes the self-test (pg/node/self_test.h) and fits
 * its own data (sst/fit.h), and rebuilds indexes whose collations have changed
 * (pg/sst/collations.h).
 *
 * A background worker, the *checker*, does the work, and visits each replicated database.  The
 * provider starts the node only after the result YES, which holds until the server stops.
 *
 *	 CHECKING -> YES, REINDEXING, NO
 *	 REINDEXING -> YES, NO
 *	 NO -> YES, REINDEXING			(a later attempt has got further)
 */
#ifndef MGREPL_SST_OWN_FIT_H
#define MGREPL_SST_OWN_FIT_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"

#include "pg/util/work_pool.h"
#include "sst/fit.h"

typedef enum MgFitState
{
	MG_FIT_STATE_CHECKING = 0,
	MG_FIT_STATE_REINDEXING,
	MG_FIT_STATE_NO,
	MG_FIT_STATE_YES
} MgFitState;

typedef struct MgFit
{
	MgFitState	state;
	char		reason[MG_REASON_BYTES_MAX];	/* ASCII; for REINDEXING and NO */
	char		remedy[MG_REASON_BYTES_MAX];	/* ASCII; for NO */
} MgFit;

extern Size mgrepl_fit_shmem_size(void);
extern void mgrepl_fit_shmem_init(void);

/* Describes this server.  Needs no database. */
extern mg_here mgrepl_fit_here(void);

/*
 * For the provider.  Returns the present result without waiting, and starts the checker if an
 * attempt is due.  The caller's latch is set when the checker exits.
 */
extern MgFit mgrepl_fit_poll(void);
extern void mgrepl_fit_stop(void);

/*
 * For a provider that could not connect to the main database, with its row of pg_database.  If the
 * database's locale is the cause, logs that and sets node_state_reason.
 */
extern void mgrepl_fit_explain_refused_connection(HeapTuple database, TupleDesc desc);

/*
 * For an applier, outside a transaction.  Is this an error about a file, while the server no longer
 * meets a need of the database's committed objects?  The writeset is then not at fault.
 */
extern bool mgrepl_fit_explains(const ErrorData *error);

/* The checker and its visitors */
extern PGDLLEXPORT void mgrepl_fit_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_fit_inspect_here(void);
extern PGDLLEXPORT void mgrepl_fit_refresh_here(void);

#endif							/* MGREPL_SST_OWN_FIT_H */
