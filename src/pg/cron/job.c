/*
 * pg/cron/job.c - see job.h.
 *
 * pg_cron's scheduler runs on every node, and starts one process for each run: a client backend or
 * a background worker.  That process receives only the command, so the job is found in cron.job by
 * its command, role and database.  If that table is in another database, a visitor reads it.
 *
 * The decision is made at the first statement that is not SET or transaction control.  A command
 * can therefore begin with SET mgrepl.mode.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "libpq/libpq-be.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/cron/claim.h"
#include "pg/cron/job.h"
#include "pg/cron/schedule.h"
#include "pg/node/database_map.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"
#include "pg/util/visit.h"
#include "pg/writeset/ready.h"

/* The name of the extension, of its connections and of its workers' type. */
#define PG_CRON		"pg_cron"

#define VISIT_MS	30000L
#define EXIT_MS		500L

/* What a job's process knows about itself */
typedef struct Process
{
	Oid			database;
	Oid			role;
	pg_time_t	started;
	char		command[FLEXIBLE_ARRAY_MEMBER];
} Process;

typedef struct Job
{
	int64		id;
	pg_time_t	scheduled;
	char		schedule[FLEXIBLE_ARRAY_MEMBER];
} Job;

/* True if this process runs no job, or may run its job. */
static bool cleared = false;

static bool
is_job_process(void)
{
	if (MyBgworkerEntry != NULL)
		return strcmp(MyBgworkerEntry->bgw_type, PG_CRON) == 0;
	return MyProcPort != NULL && MyProcPort->application_name != NULL &&
		strcmp(MyProcPort->application_name, PG_CRON) == 0;
}

static bool
only_prepares(const Node *stmt)
{
	return stmt != NULL && (IsA(stmt, VariableSetStmt) || IsA(stmt, TransactionStmt));
}

static bool
maintains_node(const Node *stmt)
{
	return stmt != NULL && (IsA(stmt, VacuumStmt) || IsA(stmt, ReindexStmt) ||
							IsA(stmt, ClusterStmt) || IsA(stmt, CheckPointStmt));
}

static bool
only_maintains_node(const char *command)
{
	ListCell   *lc;

	foreach(lc, raw_parser(command, RAW_PARSE_DEFAULT))
	{
		const Node *stmt = lfirst_node(RawStmt, lc)->stmt;

		if (!only_prepares(stmt) && !maintains_node(stmt))
			return false;
	}
	return true;
}

bool
mgrepl_cron_job_is_on_each_node(void)
{
	return is_job_process() && debug_query_string != NULL &&
		only_maintains_node(debug_query_string);
}

/* Returns InvalidOid if this database does not have pg_cron. */
static Oid
job_table(void)
{
	Oid			extension = get_extension_oid(PG_CRON, true);
	Oid			relid = get_relname_relid("job", get_namespace_oid("cron", true));

	if (!OidIsValid(extension) || getExtensionOfObject(RelationRelationId, relid) != extension)
		return InvalidOid;
	return relid;
}

static char *
column_text(TupleTableSlot *row, const char *name)
{
	TupleDesc	columns = row->tts_tupleDescriptor;
	char	   *text = SPI_getvalue(ExecFetchSlotHeapTuple(row, false, NULL), columns,
									SPI_fnumber(columns, name));

	return text != NULL ? text : "";
}

/*
 * Returns the active jobs that the process could have been started for.  pg_cron converts the
 * command to the encoding of the job's database only if it uses a connection.
 */
static List *
matching_jobs(Oid relid, const Process *process)
{
	const char *converted = mgrepl_recode(process->command, process->database);
	const char *role = GetUserNameFromId(process->role, false);
	const char *database = get_database_name(process->database);
	Relation	table = table_open(relid, AccessShareLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TableScanDesc scan = MgBeginScan(table, snapshot, 0, NULL);
	TupleTableSlot *row = table_slot_create(table, NULL);
	List	   *jobs = NIL;

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		const char *command = column_text(row, "command");
		const char *schedule = column_text(row, "schedule");
		Job		   *job;

		if ((strcmp(command, process->command) != 0 && strcmp(command, converted) != 0) ||
			strcmp(column_text(row, "username"), role) != 0 ||
			strcmp(column_text(row, "database"), database) != 0 ||
			strcmp(column_text(row, "active"), "f") == 0)
			continue;
		job = palloc(sizeof(Job) + strlen(schedule) + 1);
		job->id = strtoi64(column_text(row, "jobid"), NULL, 10);
		memcpy(job->schedule, schedule, strlen(schedule) + 1);
		job->scheduled = mgrepl_cron_scheduled_time(job->schedule, process->started);
		jobs = lappend(jobs, job);
	}
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(table, AccessShareLock);
	return jobs;
}

/* Sends nothing if there is no job table.  Otherwise it sends an empty message, and each Job. */
void
mgrepl_cron_find_jobs(void)
{
	Oid			relid;
	ListCell   *lc;

	StartTransactionCommand();
	relid = job_table();
	if (OidIsValid(relid))
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
		foreach(lc, matching_jobs(relid, mgrepl_visit_argument()))
		{
			const Job  *job = lfirst(lc);

			mgrepl_visit_send(mgrepl_visit_caller(), job, sizeof(Job) + strlen(job->schedule) + 1);
		}
	}
	AbortCurrentTransaction();
}

static bool
visit_for_jobs(Oid database, const Process *process, Size size, List **jobs)
{
	MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_cron_find_jobs", process, size);
	bool		has_table = mgrepl_visit_receive(visit, NULL, VISIT_MS) != NULL;
	const ErrorData *error;
	const Job  *job;
	Size		len;

	while (has_table && (job = mgrepl_visit_receive(visit, &len, VISIT_MS)) != NULL)
		*jobs = lappend(*jobs, memcpy(palloc(len), job, len));
	error = mgrepl_visit_end(visit, EXIT_MS);
	if (error != NULL)
		mgrepl_visit_raise(database, error);
	return has_table;
}

/* Returns false if there is no replicated job table, so that each node has its own jobs. */
static bool
find_jobs(const char *command, List **jobs)
{
	const char *name = GetConfigOption("cron.database_name", true, false);
	Oid			database = name != NULL ? get_database_oid(name, true) : MyDatabaseId;
	Size		size = sizeof(Process) + strlen(command) + 1;
	Process    *process = palloc0(size);
	Oid			relid;

	process->database = MyDatabaseId;
	process->role = GetAuthenticatedUserId();
	process->started = timestamptz_to_time_t(GetCurrentTimestamp());
	memcpy(process->command, command, strlen(command) + 1);
	if (database != MyDatabaseId)
		return mgrepl_database_is_replicated(database) &&
			visit_for_jobs(database, process, size, jobs);
	relid = job_table();
	if (OidIsValid(relid))
		*jobs = matching_jobs(relid, process);
	return OidIsValid(relid);
}

static int
most_recent_first(const ListCell *a, const ListCell *b)
{
	const Job  *x = lfirst(a);
	const Job  *y = lfirst(b);

	if (x->scheduled != y->scheduled)
		return x->scheduled > y->scheduled ? -1 : 1;
	return (x->id > y->id) - (x->id < y->id);
}

/* Jobs with the same command and schedule are interchangeable, so any of them will do. */
static MgClaimResult
claim_one(List *jobs)
{
	MgClaimResult result = MG_CLAIM_TAKEN;
	const Job  *due;
	ListCell   *lc;

	list_sort(jobs, most_recent_first);
	due = linitial(jobs);

	/* @reboot concerns one server. */
	if (due->scheduled == 0)
		return MG_CLAIM_GRANTED;
	foreach(lc, jobs)
	{
		const Job  *job = lfirst(lc);

		if (result != MG_CLAIM_GRANTED && strcmp(job->schedule, due->schedule) == 0)
			result = mgrepl_cron_claim(job->id, job->scheduled);
	}
	return result;
}

/*
 * pg_cron would record an error as a failed run.  It records a command tag as a successful one,
 * with the tag as the message.  libpq keeps 63 bytes of it.
 */
static void
skip_run(const char *tag)
{
	pq_puttextmessage('C', tag);
	ReadyForQuery(DestRemote);
	proc_exit(0);
}

static void
claim_or_skip(const char *command)
{
	List	   *jobs = NIL;
	MgClaimResult result;

	if (!find_jobs(command, &jobs))
		return;

	/* A job that unschedules itself may have run on another node already. */
	if (jobs == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no active job in cron.job has this command"),
				 errdetail("The job was changed or unscheduled after pg_cron had started it."),
				 errhint("If the command comes from another server's pg_cron, begin it with "
						 "SET mgrepl.mode = optimistic.")));
	result = claim_one(jobs);
	if (result == MG_CLAIM_TAKEN)
		skip_run("SKIPPED: another node has this run");
	if (result == MG_CLAIM_BUSY)
		skip_run("SKIPPED: the previous run has not ended");
}

void
mgrepl_cron_before_statement(const ParseState *pstate, const Query *query)
{
	if (likely(cleared))
		return;
	if (is_job_process())
	{
		/* The queries of a login trigger, for example, are not part of the command. */
		if (debug_query_string == NULL || pstate->p_sourcetext != debug_query_string ||
			only_prepares(query->utilityStmt))
			return;
		if (mgrepl_is_transparent() && mgrepl_ddl_is_replicated_here() &&
			!(maintains_node(query->utilityStmt) && only_maintains_node(debug_query_string)))
			claim_or_skip(debug_query_string);
	}
	cleared = true;
}
