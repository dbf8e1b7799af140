/*
 * pg/admin/verify_report.c - see verify_report.h.  Also has mgrepl.verify().
 */
#include "postgres.h"

#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "core/wire.h"
#include "pg/admin/health.h"
#include "pg/admin/verify_piece.h"
#include "pg/admin/verify_report.h"
#include "pg/commit/verify_file.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/recode.h"
#include "pg/util/waits.h"
#include "pg/writeset/ready.h"

#define POLL_MS				20L
#define VERIFIER_WAIT_MS	10000	/* for a verifier that is starting */

PG_FUNCTION_INFO_V1(mgrepl_verify);
PG_FUNCTION_INFO_V1(mgrepl_verify_finding_rows);
PG_FUNCTION_INFO_V1(mgrepl_verify_total_rows);

static const char *const result_names[MG_VERIFY_RESULT_COUNT] = {
	"equal", "not compared", "definition differs", "rows may differ", "rows differ", "damaged"
};

static void
log_change(const MgVerifyFinding *before, const MgVerifyFinding *now)
{
	const char *subject = now->result == MG_VERIFY_DAMAGED && now->name.table[0] == '\0' ?
		"the data files" : mgrepl_verify_describe(&now->name);

	if (now->result == MG_VERIFY_EQUAL && before->result > MG_VERIFY_NOT_COMPARED)
		ereport(LOG, (errmsg("mgrepl: verification of %s: no longer differs", subject)));
	else if (now->result > MG_VERIFY_NOT_COMPARED &&
			 (now->result != before->result || strcmp(now->nodes, before->nodes) != 0))
		ereport(WARNING,
				(errmsg("mgrepl: verification of %s at seqno %llu: %s on %s", subject,
						(unsigned long long) now->seqno, result_names[now->result], now->nodes),
				 now->result == MG_VERIFY_DAMAGED ?
				 errhint("See the row \"damage\" in mgrepl.status on these nodes.") :
				 errhint("Run mgreplctl check for details.")));
}

/* Without its list of tables, a pass cannot tell which tables of a database are gone. */
static void
keep_findings_of(uint32 database, uint64 pass)
{
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX; i++)
		if (mgrepl_verify_shared->findings[i].name.database == database)
			mgrepl_verify_shared->findings[i].pass = pass;
}

void
mgrepl_verify_report_table(const MgVerifyFinding *finding)
{
	MgVerifyFinding *findings = mgrepl_verify_shared->findings;
	MgVerifyFinding *entry = &findings[0];
	MgVerifyFinding before = {.result = MG_VERIFY_EQUAL};
	bool		stored;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX && before.result == MG_VERIFY_EQUAL; i++)
	{
		if (findings[i].result != MG_VERIFY_EQUAL &&
			findings[i].name.database == finding->name.database &&
			strcmp(findings[i].name.table, finding->name.table) == 0 &&
			strcmp(findings[i].name.schema, finding->name.schema) == 0)
		{
			entry = &findings[i];
			before = *entry;
		}
		else if (findings[i].result < entry->result)
			entry = &findings[i];
	}

	/* A known difference stays until the table has been compared again. */
	if (finding->result == MG_VERIFY_NOT_COMPARED && finding->name.table[0] == '\0')
		keep_findings_of(finding->name.database, finding->pass);
	if (finding->result == MG_VERIFY_NOT_COMPARED && before.result > MG_VERIFY_NOT_COMPARED)
	{
		entry->pass = finding->pass;
		stored = false;
	}
	else
		stored = before.result != MG_VERIFY_EQUAL || finding->result > entry->result;
	if (stored)
		*entry = *finding;
	LWLockRelease(mgrepl_shared->status_lock);
	if (!stored)
		return;
	if (Max(before.result, finding->result) > MG_VERIFY_NOT_COMPARED)
		mgrepl_verify_file_save();
	log_change(&before, finding);
}

void
mgrepl_verify_report_running(bool running)
{
	TimestampTz since = running ? GetCurrentTimestamp() : 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	mgrepl_verify_shared->totals.running_since = since;
	LWLockRelease(mgrepl_shared->status_lock);
}

void
mgrepl_verify_report_pass(uint64 pass, uint32 nodes, uint32 tables, uint64 rows)
{
	MgVerifyShared *v = mgrepl_verify_shared;
	MgVerifyTotals totals = {
		.finished_at = GetCurrentTimestamp(),.nodes = nodes,.tables = tables,.rows = rows
	};

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	totals.passes = v->totals.passes + 1;
	v->totals = totals;
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX; i++)
		if (v->findings[i].pass != pass && nodes >= 2)
			v->findings[i].result = MG_VERIFY_EQUAL;
	LWLockRelease(mgrepl_shared->status_lock);
	mgrepl_verify_file_save();
}

/* Absent nodes count. */
static bool
has_other_data_node(void)
{
	int			n;
	MgMemberHealth *rows = mgrepl_health_members(&n);
	bool		found = false;

	for (int i = 0; i < n; i++)
		found |= !rows[i].member.self && rows[i].member.role == MG_ROLE_DATA;
	pfree(rows);
	return found;
}

void
mgrepl_verify_report_tend(void)
{
	static bool is_decided = false;

	if (is_decided || !mgrepl_node_takes_work())
		return;
	is_decided = true;
	if (has_other_data_node())
		return;
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	memset(mgrepl_verify_shared->findings, 0, sizeof(mgrepl_verify_shared->findings));
	LWLockRelease(mgrepl_shared->status_lock);
	mgrepl_verify_file_save();
}

bool
mgrepl_verify_rows_differ_on(const char *member, MgVerifyName *table)
{
	const MgVerifyFinding *findings = mgrepl_verify_shared->findings;
	char		wanted[MG_NAME_BYTES_MAX + 4];
	char		listed[MG_VERIFY_NODES_BYTES + 4];
	bool		found = false;

	snprintf(wanted, sizeof(wanted), ", %s, ", member);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX && !found; i++)
	{
		snprintf(listed, sizeof(listed), ", %s, ", findings[i].nodes);
		found = findings[i].result == MG_VERIFY_ROWS_DIFFER && strstr(listed, wanted) != NULL;
		if (found)
			*table = findings[i].name;
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return found;
}

void
mgrepl_verify_totals(MgVerifyTotals *totals, uint32 counts[MG_VERIFY_RESULT_COUNT])
{
	memset(counts, 0, MG_VERIFY_RESULT_COUNT * sizeof(uint32));
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	*totals = mgrepl_verify_shared->totals;
	for (int i = 0; i < MG_VERIFY_FINDINGS_MAX; i++)
		counts[mgrepl_verify_shared->findings[i].result]++;
	LWLockRelease(mgrepl_shared->status_lock);
}

/* ---- SQL ---- */

static void
require_cluster(void)
{
	int			data_members = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		data_members += mgrepl_shared->members[i].role == MG_ROLE_DATA;
	LWLockRelease(mgrepl_shared->status_lock);
	if (data_members < 2)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not in a cluster with another data node"),
				 errhint("Verification compares the tables of two or more members.")));
}

/* verify(wait boolean) returns void */
Datum
mgrepl_verify(PG_FUNCTION_ARGS)
{
	MgVerifyShared *v = mgrepl_verify_shared;
	uint64		request;
	long		absent_ms = 0;

	mgrepl_require_database();
	mgrepl_commit_require_ready();
	require_cluster();
	request = pg_atomic_add_fetch_u64(&v->requested, 1);
	(void) mgrepl_verify_wake();
	while (PG_GETARG_BOOL(0))
	{
		/* Read first: the pass that makes this node leave has been served before it does. */
		bool		takes_work = mgrepl_node_takes_work();

		pg_read_barrier();
		if (pg_atomic_read_u64(&v->served) >= request)
			break;
		if (!takes_work)
			mgrepl_commit_require_ready();
		require_cluster();
		absent_ms = *(volatile int *) &v->procno < 0 ? absent_ms + POLL_MS : 0;
		if (absent_ms > VERIFIER_WAIT_MS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the mgrepl verifier is not running"),
					 errhint("Check the server log, and increase max_worker_processes.")));
		mgrepl_sleep(POLL_MS, MG_WAIT_ANSWER);
	}
	PG_RETURN_VOID();
}

/* The findings of a dropped database are hidden until the next pass removes them. */
static void
put_finding(ReturnSetInfo *set, const MgVerifyFinding *f)
{
	Oid			oid = mgrepl_database_by_number(f->name.database);
	const char *database = mgrepl_recode_database_name(oid);
	const char *table = quote_qualified_identifier(f->name.schema, f->name.table);
	Datum		values[] = {
		CStringGetTextDatum(mgrepl_recode(table, oid)),
		CStringGetTextDatum(result_names[f->result]), CStringGetTextDatum(f->nodes),
		Int64GetDatum(f->seqno), TimestampTzGetDatum(f->found_at),
		CStringGetTextDatum(database != NULL ? database : "")
	};
	bool		nulls[lengthof(values)] = {
		f->name.table[0] == '\0', false, f->nodes[0] == '\0', f->seqno == 0
	};

	if (database != NULL)
		tuplestore_putvalues(set->setResult, set->setDesc, values, nulls);
}

Datum
mgrepl_verify_finding_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *set = (ReturnSetInfo *) fcinfo->resultinfo;
	MgVerifyFinding *findings = palloc(sizeof(mgrepl_verify_shared->findings));

	mgrepl_require_database();
	InitMaterializedSRF(fcinfo, 0);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	memcpy(findings, mgrepl_verify_shared->findings, sizeof(mgrepl_verify_shared->findings));
	LWLockRelease(mgrepl_shared->status_lock);
	for (const MgVerifyFinding *f = findings; f < findings + MG_VERIFY_FINDINGS_MAX; f++)
		if (f->result != MG_VERIFY_EQUAL)
			put_finding(set, f);
	return (Datum) 0;
}

static void
put_totals(ReturnSetInfo *set, const MgVerifyTotals *totals)
{
	bool		none = totals->passes == 0;
	bool		nulls[] = {false, totals->running_since == 0, none, none, none, none};
	Datum		values[] = {
		Int64GetDatum(totals->passes), TimestampTzGetDatum(totals->running_since),
		TimestampTzGetDatum(totals->finished_at), Int32GetDatum(totals->nodes),
		Int32GetDatum(totals->tables), Int64GetDatum(totals->rows)
	};

	tuplestore_putvalues(set->setResult, set->setDesc, values, nulls);
}

Datum
mgrepl_verify_total_rows(PG_FUNCTION_ARGS)
{
	MgVerifyTotals totals;
	uint32		counts[MG_VERIFY_RESULT_COUNT];

	mgrepl_require_database();
	InitMaterializedSRF(fcinfo, 0);
	mgrepl_verify_totals(&totals, counts);
	put_totals((ReturnSetInfo *) fcinfo->resultinfo, &totals);
	return (Datum) 0;
}
