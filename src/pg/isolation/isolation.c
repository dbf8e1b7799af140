/*
 * pg/isolation/isolation.c - see isolation.h.
 */
#include "postgres.h"

#include "storage/fd.h"

#include "pg/isolation/isolation.h"
#include "pg/isolation/marker.h"
#include "pg/isolation/settings.h"
#include "pg/isolation/tablespaces.h"
#include "pg/node/unguarded.h"
#include "pg/patch/process.h"
#include "pg/patch/recovery.h"
#include "pg/util/work_pool.h"
#include "sst/isolated_file.h"

/* The library name of the workers of subscriptions and of parallel queries */
#define SERVER_LIBRARY	"postgres"

void
mgrepl_isolation_install(void)
{
	if (mgrepl_isolation_kind() == MG_ISOLATION_NONE)
		return;
	if (mgrepl_unguarded_is_backup())
		mgrepl_isolation_reset_settings();
	mgrepl_recovery_place_tablespaces(mgrepl_isolation_place_tablespace);
	ereport(LOG, (errmsg("mgrepl: this server was restored from a backup, and is isolated")));
}

static bool
may_run(const BackgroundWorker *worker)
{
	const char *library = mgrepl_isolation_library_name(worker->bgw_library_name);

	/* A staging copy has only subscriptions of its own, because the inherited ones are disabled. */
	if (strcmp(library, SERVER_LIBRARY) == 0)
		return mgrepl_isolation_kind() == MG_ISOLATION_STAGING;
	if (mgrepl_isolation_allows(library))
		return true;
	ereport(LOG,
			(errmsg("mgrepl: background worker \"%s\" does not run in an isolated server",
					worker->bgw_name),
			 errhint(MG_ISOLATION_HINT, library)));
	return false;
}

static bool
may_start(const BackgroundWorker *worker)
{
	return strcmp(worker->bgw_type, MG_DECOY_WORKER) != 0 &&
		(mgrepl_isolation_kind() == MG_ISOLATION_NONE || may_run(worker));
}

/* An isolated server cannot wait for the self-test, because the workers would be running. */
void
mgrepl_isolation_select_workers(void)
{
	if (!mgrepl_process_select_workers(may_start) && mgrepl_isolation_kind() != MG_ISOLATION_NONE)
		elog(FATAL, "mgrepl: unexpected list of background workers");
}

bool
mgrepl_isolation_register_worker(BackgroundWorker *worker, BackgroundWorkerHandle **handle)
{
	return (mgrepl_isolation_kind() == MG_ISOLATION_NONE ||
			strcmp(worker->bgw_library_name, SERVER_LIBRARY) == 0 || may_run(worker)) &&
		mgrepl_work_start_foreign(worker, handle);
}

void
mgrepl_isolation_note_member(void)
{
	MgIsolation kind = mgrepl_isolation_kind();

	if (kind == MG_ISOLATION_NONE || kind == MG_ISOLATION_STAGING)
		return;
	(void) durable_unlink(MG_ISOLATED_FILE, ERROR);
	ereport(LOG,
			(errmsg("mgrepl: this server is a member now, and is no longer isolated"),
			 errhint("Restart it to run subscriptions and the workers of other extensions.")));
}
