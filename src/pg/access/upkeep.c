/*
 * pg/access/upkeep.c - see upkeep.h.
 *
 * A node reports its certificate by a replicated record (pg/config/entries.h), which also counts
 * while that node is down.  A cluster that has required TLS from its start has no such records.
 *
 * DDL can wait for other nodes, so it runs in a visitor, which the notifier does not wait for.
 */
#include "postgres.h"

#include <signal.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "common/hashfn.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/access/certificate.h"
#include "pg/access/records.h"
#include "pg/access/upkeep.h"
#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"
#include "sst/login.h"
#include "sst/settings.h"

#define WATCH_MS		1000L
#define REPEAT_MS		60000	/* after a failure, and for changes that the notifier cannot see */
#define RECORD_PREFIX	"mgrepl_tls."

/* The visitor's argument */
typedef struct Tasks
{
	bool		drops_logins;
	bool		reports_certificate;
} Tasks;

/* The notifier's state */
static struct
{
	int64		watch_due_us;
	int64		files_due_us;	/* 0: the files are in order until the next reload */
	TimestampTz reload_time;	/* of the last check of the files */
	bool		wanted_certificate; /* at that check */
	char		error[256];		/* the message that was logged last */
	MgVisit    *visit;
	int64		visit_due_us;
	uint64		situation;		/* a hash of the members and records that the last visit saw */
}			state;

static const char used_logins_sql[] =
"SELECT format('DROP ROLE IF EXISTS %I', r.rolname) FROM pg_roles r"
" WHERE r.rolname ~ '^" MG_LOGIN_PREFIX "[0-9a-f]{16}$' AND NOT EXISTS"
" (SELECT FROM mgrepl_admission.nodes n"
"  WHERE r.rolname = '" MG_LOGIN_PREFIX "' || left(encode(n.invitation, 'hex'), 16)"
"  AND n.until > now() AND n.name NOT IN (SELECT name FROM mgrepl.members WHERE synced))";

static const char data_nodes_sql[] =
"SELECT name FROM mgrepl.members WHERE role = 'data'"
" UNION SELECT name FROM mgrepl.voters WHERE role = 'data'";

/* ---- the visitor ---- */

/* Returns the first column of the result, in the memory of the SPI connection. */
static List *
run(const char *sql)
{
	List	   *values = NIL;

	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not execute \"%s\"", sql);
	for (uint64 i = 0; SPI_tuptable != NULL && i < SPI_processed; i++)
		values = lappend(values, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 1));
	return values;
}

static void
drop_logins(void)
{
	ListCell   *cell;

	if (run("SELECT 1 WHERE to_regclass('mgrepl_admission.nodes') IS NOT NULL") == NIL)
		return;
	foreach(cell, run(used_logins_sql))
		(void) run(lfirst(cell));
}

/* A node's name can have characters that the name of a setting cannot. */
static char *
record_name(const char *node)
{
	return psprintf("node_" UINT64_FORMAT,
					hash_bytes_extended((const unsigned char *) node, (int) strlen(node), 0));
}

static bool
has_reported(const List *records, const char *node)
{
	return mgrepl_config_find(records, record_name(node)) != NULL;
}

static void
report_certificate(void)
{
	if (!has_reported(mgrepl_config_entries_under(RECORD_PREFIX), mgrepl_node_name))
		(void) run(psprintf("ALTER ROLE " MG_ENTRY_ROLE " SET " RECORD_PREFIX "%s TO on",
							record_name(mgrepl_node_name)));
}

static void
require_tls_if_all_can(void)
{
	const List *records = mgrepl_config_entries_under(RECORD_PREFIX);
	const List *nodes = run(data_nodes_sql);
	ListCell   *cell;

	foreach(cell, nodes)
		if (!has_reported(records, lfirst(cell)))
			return;
	if (nodes == NIL || mg_transfer_requires_tls("."))
		return;
	mgrepl_records_require_tls();
	ereport(LOG, (errmsg("mgrepl: all nodes have a certificate, so state transfers require TLS")));
}

static void
in_transaction(void (*step) (void))
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_set_local("search_path", "pg_catalog, pg_temp");
	(void) SPI_connect();
	step();
	(void) SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

void
mgrepl_upkeep_visit(void)
{
	const Tasks *tasks = mgrepl_visit_argument();

	if (tasks->reports_certificate)
	{
		in_transaction(report_certificate);
		in_transaction(require_tls_if_all_can);
	}
	if (tasks->drops_logins)
		in_transaction(drop_logins);
}

/* ---- the notifier ---- */

static bool
wants_certificate(void)
{
	return mg_transfer_requires_tls(".") ||
		(mgrepl_upgrade_is_complete() && !mg_transfer_permits_plaintext(mgrepl_sst_conninfo));
}

static void
restore_certificate(void *arg)
{
	if (state.wanted_certificate && mgrepl_certificate_obstacle(MG_CERTIFICATE_UPKEEP) == NULL &&
		mgrepl_certificate_provide(MG_CERTIFICATE_UPKEEP))
		(void) kill(PostmasterPid, SIGHUP);
}

static void
restore_records(void *arg)
{
	if (mgrepl_records_restore())
		(void) kill(PostmasterPid, SIGHUP);
}

/* Logs an error unless it is the same as the previous one. */
static bool
attempt(void (*step) (void *), void *arg)
{
	const ErrorData *error = mgrepl_try(step, arg);

	if (error == NULL)
		return true;
	if (strncmp(state.error, error->message, sizeof(state.error) - 1) != 0)
		ereport(LOG,
				(errmsg("mgrepl: could not prepare this node for state transfers: %s",
						error->message),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
	strlcpy(state.error, error->message, sizeof(state.error));
	return false;
}

static void
watch_files(void)
{
	bool		wants = wants_certificate();
	bool		is_good;

	if (state.reload_time == PgReloadTime && state.wanted_certificate == wants &&
		(state.files_due_us == 0 || !mgrepl_deadline_passed(state.files_due_us)))
		return;
	state.reload_time = PgReloadTime;
	state.wanted_certificate = wants;
	is_good = attempt(restore_certificate, NULL);
	is_good &= attempt(restore_records, NULL);
	state.files_due_us = is_good ? 0 : mgrepl_deadline(REPEAT_MS);
}

static bool
has_logins(void)
{
	Relation	catalog = table_open(AuthIdRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	bool		found;

	/* Hexadecimal digits follow the prefix. */
	ScanKeyInit(&keys[0], Anum_pg_authid_rolname, BTGreaterStrategyNumber, F_NAMEGT,
				CStringGetDatum(MG_LOGIN_PREFIX));
	ScanKeyInit(&keys[1], Anum_pg_authid_rolname, BTLessStrategyNumber, F_NAMELT,
				CStringGetDatum(MG_LOGIN_PREFIX "g"));
	scan = systable_beginscan(catalog, AuthIdRolnameIndexId, true, NULL, 2, keys);
	found = systable_getnext(scan) != NULL;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* Returns a hash of the members. */
static uint64
read_members(bool *is_leader)
{
	uint64		hash = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *member = &mgrepl_shared->members[i];

		hash = hash_combine64(hash, (uint64) member->id << 2 | member->leader << 1 |
							  member->synced);
		*is_leader |= member->self && member->leader;
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return hash;
}

/* A node that requires TLS already must still report if another node waits for that. */
static bool
must_report(const List *records)
{
	if (!state.wanted_certificate || !mgrepl_upgrade_is_complete() ||
		strcmp(GetConfigOption("ssl", false, false), "on") != 0)
		return false;
	return !mg_transfer_requires_tls(".") ||
		(records != NIL && !has_reported(records, mgrepl_node_name));
}

static void
start_due_visit(void *arg)
{
	const List *records = mgrepl_config_entries_under(RECORD_PREFIX);
	bool		is_leader = false;
	uint64		members = read_members(&is_leader);
	Tasks		tasks = {is_leader && has_logins(), must_report(records)};
	uint64		situation = hash_combine64(members, (uint64) list_length(records) << 1 |
										   tasks.reports_certificate);

	if (!(tasks.drops_logins || tasks.reports_certificate) ||
		(situation == state.situation && !mgrepl_deadline_passed(state.visit_due_us)))
		return;
	state.situation = situation;
	state.visit_due_us = mgrepl_deadline(REPEAT_MS);
	state.visit = mgrepl_visit_begin(MyDatabaseId, "mgrepl_upkeep_visit", &tasks, sizeof(tasks));
	mgrepl_visit_keep(state.visit);
}

/* The visitor logs its own errors. */
static void
watch_catalogs(void)
{
	if (state.visit != NULL)
	{
		const ErrorData *error;

		if (!mgrepl_visit_has_exited(state.visit))
			return;
		error = mgrepl_visit_end(state.visit, 0);
		state.visit = NULL;
		if (error != NULL &&
			ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_TRANSACTION_ROLLBACK)
			state.visit_due_us = 0;
	}
	(void) attempt(start_due_visit, NULL);
}

long
mgrepl_upkeep_watch(long pause_ms)
{
	MemoryContext caller = CurrentMemoryContext;

	if (pg_atomic_read_u32(&mgrepl_shared->encrypted) == 0 ||
		mgrepl_node_state_for_clients() != MG_NODE_SYNCED)
		return pause_ms;
	if (mgrepl_deadline_passed(state.watch_due_us))
	{
		state.watch_due_us = mgrepl_deadline(WATCH_MS);
		StartTransactionCommand();
		watch_files();
		watch_catalogs();
		CommitTransactionCommand();
		MemoryContextSwitchTo(caller);
	}
	return Min(pause_ms, WATCH_MS);
}
