/*
 * pg/node/self_test.c - see self_test.h.
 *
 * A file describes the last server that has passed.  It is only a cache: if it is missing or
 * different, the test runs again.  Base backups and state transfers omit its directory.
 */
#include "postgres.h"

#include <dlfcn.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/tuplestore.h"

#include "pg/node/error.h"
#include "pg/node/self_test.h"
#include "pg/node/shmem.h"
#include "pg/util/visit.h"

#define PASSED_FILE		PG_STAT_TMP_DIR "/mgrepl_self_test"
#define TIMEOUT_MS		120000L
#define EXIT_MS			10000L

/* CREATE DATABASE can end a visitor, and a worker slot may be in use for a moment. */
#define ATTEMPTS		5

PG_FUNCTION_INFO_V1(mgrepl_self_test);

static StringInfoData server;

static void
describe_file(const char *path)
{
	struct stat st = {0};

	(void) stat(path, &st);
	appendStringInfo(&server, "%s: inode %llu, %lld bytes, changed at %lld.%09ld\n", path,
					 (unsigned long long) st.st_ino, (long long) st.st_size,
					 (long long) st.st_ctim.tv_sec, st.st_ctim.tv_nsec);
}

/* This cannot wait until the test: a package update replaces the files of a running server. */
void
mgrepl_self_test_note_server(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	Dl_info		library;

	initStringInfo(&server);
	MemoryContextSwitchTo(caller);
	describe_file(my_exec_path);
	if (dladdr(&server, &library) != 0)
		describe_file(library.dli_fname);
	describe_file(psprintf("%s/postgres_fdw" DLSUFFIX, pkglib_path));
	appendStringInfo(&server, "libraries: %s\nWAL level: %d\npatches: %d\n",
					 shared_preload_libraries_string, wal_level, mgrepl_disabled_patch);
}

static bool
has_passed_before(void)
{
	char	   *text = palloc(server.len + 1);
	FILE	   *file = AllocateFile(PASSED_FILE, PG_BINARY_R);
	size_t		len;

	if (file == NULL)
		return false;
	len = fread(text, 1, server.len + 1, file);
	(void) FreeFile(file);
	return len == (size_t) server.len && memcmp(text, server.data, len) == 0;
}

/* A failure to write only costs another test. */
static void
note_passed(void)
{
	FILE	   *file = AllocateFile(PASSED_FILE, PG_BINARY_W);

	if (file == NULL)
		return;
	(void) fputs(server.data, file);
	(void) FreeFile(file);
}

/* Returns NULL, or why the probes could not run. */
static const ErrorData *
try_probes(MgProbeReport reports[MG_N_PATCHES])
{
	uint64		identity = hash_bytes_extended((const uint8 *) server.data, server.len, 0);
	MgVisit    *visit = mgrepl_visit_begin(MyDatabaseId, "mgrepl_self_test_here", &identity,
										   sizeof(identity));
	const void *message = mgrepl_visit_receive(visit, NULL, TIMEOUT_MS);

	if (message != NULL)
		memcpy(reports, message, MG_N_PATCHES * sizeof(MgProbeReport));
	return mgrepl_visit_end(visit, EXIT_MS);
}

/* Returns the names of the patches that have failed, or NULL.  *first is then the first of them. */
static char *
run_probes(MgProbeReport reports[MG_N_PATCHES], MgPatch *first)
{
	const ErrorData *error;
	char	   *failed = NULL;
	int			attempt = 0;

	for (MgPatch patch = 0; patch < MG_N_PATCHES; patch++)
		reports[patch] = (MgProbeReport) {MG_PROBE_FAILED, "the probe has not reported"};

	/* One test runs at a time, so callers cannot use up the workers.  No database has OID 0. */
	LockSharedObject(DatabaseRelationId, InvalidOid, 0, ExclusiveLock);
	while ((error = try_probes(reports)) != NULL)
		if (++attempt == ATTEMPTS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not run the self-test: %s", error->message),
					 errhint("%s", error->hint)));
	UnlockSharedObject(DatabaseRelationId, InvalidOid, 0, ExclusiveLock);

	for (MgPatch patch = 0; patch < MG_N_PATCHES; patch++)
	{
		const char *name = mgrepl_patch_names[patch];

		if (reports[patch].result != MG_PROBE_FAILED)
			continue;
		if (failed == NULL)
			*first = patch;
		failed = failed == NULL ? psprintf("\"%s\"", name) : psprintf("%s, \"%s\"", failed, name);
	}
	if (failed != NULL)
		(void) unlink(PASSED_FILE);
	return failed;
}

bool
mgrepl_self_test_passes(bool force, mg_trouble *trouble)
{
	MgProbeReport reports[MG_N_PATCHES];
	MgPatch		first = 0;
	const char *failed;

	if (!force && has_passed_before())
		return true;
	failed = run_probes(reports, &first);
	if (failed != NULL)
		return mg_trouble_is(trouble,
							 "Use the previous build, and report mgrepl.self_test().",
							 "mgrepl does not support this build of PostgreSQL: patch %s: %s",
							 failed, reports[first].detail);
	for (MgPatch patch = 0; patch < MG_N_PATCHES; patch++)
		if (reports[patch].result == MG_PROBE_POSTPONED)
			return true;
	note_passed();
	return true;
}

/* self_test(OUT patch text, OUT result text, OUT detail text) returns setof record */
Datum
mgrepl_self_test(PG_FUNCTION_ARGS)
{
	static const char *const results[] = {
		[MG_PROBE_PASSED] = "passed", [MG_PROBE_SKIPPED] = "skipped",
		[MG_PROBE_POSTPONED] = "skipped", [MG_PROBE_FAILED] = "failed"
	};
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MgProbeReport reports[MG_N_PATCHES];
	MgPatch		first;

	mgrepl_require_loaded();
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg("cannot run the self-test during recovery"),
				 errhint("It runs by itself when the server is promoted.")));
	InitMaterializedSRF(fcinfo, 0);
	(void) run_probes(reports, &first);
	for (MgPatch patch = 0; patch < MG_N_PATCHES; patch++)
	{
		Datum		values[] = {
			CStringGetTextDatum(mgrepl_patch_names[patch]),
			CStringGetTextDatum(results[reports[patch].result]),
			CStringGetTextDatum(reports[patch].detail)
		};
		bool		nulls[] = {false, false, reports[patch].result == MG_PROBE_PASSED};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}
