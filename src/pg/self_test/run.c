/*
 * pg/self_test/run.c - the visitor that runs the probes.
 *
 * On a server that has changed, a probe can crash.  The server is then restarted, and the check at
 * start would run the probe again for ever.  So a file counts the steps that have begun and not
 * ended, and the second crash is reported as a failure.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "executor/executor.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "pgstat.h"
#include "replication/slot.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "pg/node/self_test.h"
#include "pg/self_test/probe.h"
#include "pg/util/session.h"

#define UNFINISHED_FILE	PG_STAT_TMP_DIR "/mgrepl_probes"
#define CRASHES_MAX		2		/* another process may have caused the first */

#define PROBE_FUNCTION(constant, name)	mgrepl_probe_##name,

static void (*const probes[MG_N_PATCHES]) (void) = {MG_PATCHES(PROBE_FUNCTION)};

/* The steps are the probes, and then the exit of the process. */
#define STEP_EXIT		MG_N_PATCHES
#define STEP_NONE		(-1)

static struct
{
	int			fd;				/* of UNFINISHED_FILE */
	int			step;
	struct
	{
		uint64		server;
		uint8		unfinished[STEP_EXIT + 1];
	}			file;
}			crashes = {.fd = -1, .step = STEP_NONE};

/* ---- crashes ---- */

static void
begin_step(int step)
{
	if (crashes.step != STEP_NONE)
		crashes.file.unfinished[crashes.step] = 0;
	if (step != STEP_NONE)
		crashes.file.unfinished[step]++;
	crashes.step = step;
	errno = ENOSPC;				/* for a short write */
	if (pwrite(crashes.fd, &crashes.file, sizeof(crashes.file), 0) != sizeof(crashes.file))
		ereport(step == STEP_NONE ? LOG : ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", UNFINISHED_FILE)));
}

static void
end_last_step(int code, Datum arg)
{
	begin_step(STEP_NONE);
}

static void
read_crashes(uint64 server)
{
	(void) MakePGDirectory(PG_STAT_TMP_DIR);
	crashes.fd = BasicOpenFile(UNFINISHED_FILE, O_RDWR | O_CREAT | O_CLOEXEC);
	if (crashes.fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", UNFINISHED_FILE)));
	if (pread(crashes.fd, &crashes.file, sizeof(crashes.file), 0) != sizeof(crashes.file) ||
		crashes.file.server != server)
		memset(&crashes.file, 0, sizeof(crashes.file));
	crashes.file.server = server;
	on_shmem_exit(end_last_step, (Datum) 0);
}

static bool
crashes_in(int step)
{
	return crashes.file.unfinished[step] >= CRASHES_MAX;
}

/* ---- probes ---- */

/* As a part of another statement, DDL fires none of the database's event triggers. */
static void
run_utility(PlannedStmt *pstmt, const char *text, bool read_only_tree,
			ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *env,
			DestReceiver *dest, QueryCompletion *qc)
{
	standard_ProcessUtility(pstmt, text, read_only_tree, PROCESS_UTILITY_SUBCOMMAND, params, env,
							dest, qc);
}

/* The node may not serve yet, and no library should refuse, replicate or audit the statements. */
static void
reset_process(const PQcommMethods *output)
{
	post_parse_analyze_hook = NULL;
	planner_hook = NULL;
	ExecutorStart_hook = NULL;
	ExecutorRun_hook = NULL;
	ExecutorFinish_hook = NULL;
	ExecutorEnd_hook = NULL;
	ExecutorCheckPerms_hook = NULL;
	ProcessUtility_hook = run_utility;
	object_access_hook = NULL;
	PqCommMethods = output;
	whereToSendOutput = DestNone;
	debug_query_string = NULL;
}

static void
describe_error(MgProbeReport *report)
{
	ErrorData  *error;

	MemoryContextSwitchTo(TopMemoryContext);
	error = CopyErrorData();
	FlushErrorState();
	if (mgrepl_probe_is_transient(error))
		ReThrowError(error);
	report->result = error->sqlerrcode == MG_ERRCODE_SKIPPED ? MG_PROBE_SKIPPED :
		error->sqlerrcode == MG_ERRCODE_POSTPONED ? MG_PROBE_POSTPONED : MG_PROBE_FAILED;
	strlcpy(report->detail, error->message, sizeof(report->detail));
	for (char *c = report->detail; *c != '\0'; c++)
		if (IS_HIGHBIT_SET(*c))
			*c = '?';
}

static void
run_probe(MgPatch patch, MgProbeReport *report)
{
	const PQcommMethods *output = PqCommMethods;
	emit_log_hook_type log_hook = emit_log_hook;

	reset_process(output);
	begin_step(patch);
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PG_TRY();
	{
		probes[patch] ();
	}
	PG_CATCH();
	{
		reset_process(output);
		emit_log_hook = log_hook;
		describe_error(report);
	}
	PG_END_TRY();
	reset_process(output);
	emit_log_hook = log_hook;
	AbortOutOfAnyTransaction();
	MemoryContextSwitchTo(TopMemoryContext);
	if (MyReplicationSlot != NULL)
		ReplicationSlotRelease();
}

void
mgrepl_self_test_here(void)
{
	static MgProbeReport reports[MG_N_PATCHES];

	read_crashes(*(const uint64 *) mgrepl_visit_argument());
	MessageContext = AllocSetContextCreate(TopMemoryContext, "mgrepl self-test",
										   ALLOCSET_DEFAULT_SIZES);
	mgrepl_session_override("mgrepl.replicate", "off");
	mgrepl_session_override("session_replication_role", "origin");
	mgrepl_session_override("lock_timeout", CppAsString2(MG_PROBE_WAIT_MS));
	for (MgPatch patch = 0; patch < MG_N_PATCHES; patch++)
	{
		if (crashes_in(patch) || crashes_in(STEP_EXIT))
			reports[patch] = (MgProbeReport) {
				MG_PROBE_FAILED, "the probe crashes the server (" UNFINISHED_FILE " records that)"
			};
		else
			run_probe(patch, &reports[patch]);
	}
	begin_step(crashes_in(STEP_EXIT) ? STEP_NONE : STEP_EXIT);
	mgrepl_visit_send(mgrepl_visit_caller(), reports, sizeof(reports));
}
