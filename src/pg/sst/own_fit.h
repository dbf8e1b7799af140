/*
 * pg/sst/own_fit.h - checks that this server passes the self-test (pg/node/self_test.h) and fits
 * its own data (sst/fit.h), and rebuilds indexes whose collations have changed
 * (pg/sst/collations.h).
 *
 * A background worker, the *checker*, visits each replicated database.  Its results are conditions:
 *
 *	 self_test, reindexing	 the node does not start yet
 *	 unfit					 a database is closed: it cannot be opened, or its indexes are stale
 *	 missing_files			 a warning; statements that need the files fail, as on one server
 *
 * Only the first check closes databases.  Later checks visit those that have a condition.
 */
#ifndef MGREPL_SST_OWN_FIT_H
#define MGREPL_SST_OWN_FIT_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"
#include "nodes/pg_list.h"

#include "core/writeset.h"
#include "pg/util/work_pool.h"
#include "sst/fit.h"

extern Size mgrepl_fit_shmem_size(void);
extern void mgrepl_fit_shmem_init(void);

/* Describes this server.  Needs no database. */
extern mg_here mgrepl_fit_here(void);

/*
 * For the provider.  Starts the checker if an attempt is due, and does not wait.  Returns true
 * once the node may start.  The caller's latch is set when the checker exits.
 */
extern bool mgrepl_fit_poll(void);
extern void mgrepl_fit_stop(void);

/*
 * For a provider that could not connect to the main database, with its row of pg_database.  If the
 * database's locale is the cause, logs that and raises a condition.
 */
extern void mgrepl_fit_explain_refused_connection(HeapTuple database, TupleDesc desc);

/*
 * Checks all replicated databases of a running node, and updates the warnings.  Returns an
 * MgFinding for each open database that a restart would close.  Needs a transaction.
 *
 * The postmaster keeps locales loaded whose files are gone.  With "is_thorough", a new server
 * process tests them, which requires a configuration with which the server starts.
 */
extern List *mgrepl_fit_forecast(bool is_thorough);

/*
 * Makes the checks of a start for the databases (OIDs) of a future cluster.  Raises an error if a
 * node would close one, or would have to rebuild its indexes.  Missing files are a warning.  If all
 * pass, records this machine's collation versions, as a start does.  Needs a transaction.
 */
extern void mgrepl_fit_require_for_cluster(const List *databases);

/* ---- for appliers ---- */

/* Raises a transient error if this database is closed, and the writeset could use its indexes. */
extern void mgrepl_fit_require_open(const mg_writeset *ws);

/*
 * Outside a transaction.  Is the database closed, or is this an error about a file while the server
 * does not meet a need of the database's committed objects?  The writeset is then not at fault.
 */
extern bool mgrepl_fit_explains(const ErrorData *error);

/* The checker and its visitors */
extern PGDLLEXPORT void mgrepl_fit_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_fit_inspect_here(void);
extern PGDLLEXPORT void mgrepl_fit_refuse_stale_here(void);
extern PGDLLEXPORT void mgrepl_fit_refresh_here(void);

#endif							/* MGREPL_SST_OWN_FIT_H */
