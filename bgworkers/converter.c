/*
 * bgworkers/converter.c - see converter.h.
 *
 * The conversion is an ordinary replicated SET LOGGED of the relation's owner, which sends this
 * node's rows.  Sequences come first, each from the node where it has advanced furthest.  A table
 * is converted together with the unlogged tables that it references.
 *
 * The answers are evidence only if no node is missing: a member that is down, or has left without
 * being forgotten, may have rows.  A node that nobody remembers can still return with some.  The
 * writeset therefore names each table first (pg/ddl/reconcile/unlogged.h).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "commands/comment.h"
#include "executor/spi.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"

#include "bgworkers/converter.h"
#include "pg/admin/health.h"
#include "pg/catalog/unlogged.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/ddl/unlogged_evidence.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/sst/owner_settings.h"
#include "pg/util/clock.h"
#include "pg/util/session.h"
#include "pg/util/visit.h"

/* The pause after a pass doubles, because a conversion that fails has rewritten its table. */
#define PAUSE_MIN_US	INT64CONST(1000000)
#define PAUSE_MAX_US	(600 * PAUSE_MIN_US)

#define EXIT_MS			1000L
#define LOCK_TIMEOUT	"5s"

/* The notifier's state */
typedef struct Passes
{
	MgVisit    *running;		/* NULL between two passes */
	int64		pause_us;		/* after the last pass */
	int64		next_us;		/* when the next pass is due */
	bool		had_all_nodes;	/* no node was missing at the previous call */
} Passes;

static Passes passes;

/* Is every data node that this one knows a member of the view, and caught up? */
static bool
has_all_nodes(void)
{
	int			n;
	MgMemberHealth *nodes = mgrepl_health_members(&n);
	const MgVoters *voters = &mgrepl_shared->voters;
	bool		has_all = true;

	for (int i = 0; i < n; i++)
		if (nodes[i].member.role == MG_ROLE_DATA)
			has_all &= nodes[i].absent_since == 0 && nodes[i].member.synced;
	pfree(nodes);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < voters->n_absent; i++)
		has_all &= voters->absent[i].role != MG_ROLE_DATA;
	LWLockRelease(mgrepl_shared->status_lock);
	return has_all;
}

/* ---- one relation ---- */

/* The relation is not locked until a statement alters it, so it may have been dropped. */
static char *
name_of(Oid relid)
{
	const char *schema = get_namespace_name(get_rel_namespace(relid));
	const char *name = get_rel_name(relid);

	if (schema == NULL || name == NULL)
		elog(ERROR, "cache lookup failed for relation %u", relid);
	return quote_qualified_identifier(schema, name);
}

/* The statement for execute_statement(), which gets only the relation as its argument */
static const char *statement;

static void
execute_statement(Oid relid)
{
	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(statement, false, 0) < 0)
		elog(ERROR, "could not alter relation %u", relid);
	SPI_finish();
}

static void
execute_as_owner(Oid relid, const char *sql)
{
	statement = sql;
	mgrepl_with_owner_settings(execute_statement, relid);
}

/* Drops the foreign keys that close a cycle.  Returns the statements that restore them. */
static char *
drop_cyclic_keys(Oid table)
{
	StringInfoData restore;
	ListCell   *cell;

	initStringInfo(&restore);
	foreach(cell, mgrepl_unlogged_references(table))
	{
		Oid			key = lfirst_oid(cell);
		const char *name = quote_identifier(get_constraint_name(key));
		const char *comment = GetComment(key, ConstraintRelationId, 0);

		appendStringInfo(&restore, "%s;", pg_get_constraintdef_command(key));
		if (comment != NULL)
			appendStringInfo(&restore, "COMMENT ON CONSTRAINT %s ON %s IS %s;", name,
							 name_of(table), quote_literal_cstr(comment));
		execute_as_owner(table,
						 psprintf("ALTER TABLE %s DROP CONSTRAINT %s", name_of(table), name));
	}
	return restore.data;
}

/* Returns the statements that must follow when all tables of the group are logged, or "". */
static char *
convert(Oid relid)
{
	char	   *restore = pstrdup("");

	switch (get_rel_relkind(relid))
	{
		case RELKIND_SEQUENCE:
			execute_as_owner(relid, psprintf("ALTER SEQUENCE %s SET LOGGED", name_of(relid)));
			break;
		case RELKIND_PARTITIONED_TABLE:
			/* The statement changes nothing, but takes the table's keys. */
			execute_as_owner(relid, psprintf("ALTER TABLE ONLY %s SET LOGGED", name_of(relid)));
			mgrepl_ddl_capture_conversion(relid);
			mgrepl_unlogged_convert_parent(relid);
			break;
		default:
			restore = drop_cyclic_keys(relid);
			mgrepl_ddl_capture_conversion(relid);
			execute_as_owner(relid, psprintf("ALTER TABLE %s SET LOGGED", name_of(relid)));
			break;
	}
	return restore;
}

static void
convert_group(const List *group)
{
	List	   *restores = NIL;
	ListCell   *relation;
	ListCell   *restore;

	foreach(relation, group)
		restores = lappend(restores, convert(lfirst_oid(relation)));
	forboth(relation, group, restore, restores)
		if (*(const char *) lfirst(restore) != '\0')
			execute_as_owner(lfirst_oid(relation), lfirst(restore));
}

/* SET LOGGED would give all nodes this node's position in such a sequence. */
static bool
owns_pending_sequence(Oid relid)
{
	ListCell   *cell;

	foreach(cell, getOwnedSequences(relid))
		if (mgrepl_unlogged_is_pending(lfirst_oid(cell)))
			return true;
	return false;
}

/* Closes the relation if another node has more. */
static MgOthersHave
gather_evidence(Oid relid)
{
	MgOthersHave others;

	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		return MG_OTHERS_HAVE_NOTHING;
	others = mgrepl_unlogged_ask_others(relid);
	if (others == MG_OTHERS_HAVE_MORE)
		mgrepl_unlogged_close(relid);
	if (others == MG_OTHERS_HAVE_NOTHING && owns_pending_sequence(relid))
		return MG_OTHERS_UNKNOWN;
	return others;
}

/* Returns false if the relation needs another pass. */
static bool
examine(Oid relid)
{
	List	   *group = mgrepl_unlogged_with_referenced(relid);
	bool		may_convert = has_all_nodes();
	ListCell   *cell;

	foreach(cell, group)
		may_convert &= gather_evidence(lfirst_oid(cell)) == MG_OTHERS_HAVE_NOTHING;
	if (group == NIL)
		return true;
	if (!may_convert || !has_all_nodes())
		return false;
	convert_group(group);
	ereport(LOG, (errmsg("mgrepl: making unlogged relation %s logged", name_of(relid))));
	return true;
}

/* An error concerns only this relation. */
static bool
examine_in_transaction(Oid relid)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool is_done = false;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PG_TRY();
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		is_done = examine(relid);
		PopActiveSnapshot();
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		ereport(LOG,
				(errmsg("mgrepl: could not make unlogged relation %u logged: %s", relid,
						error->message),
				 errdetail("This is tried again later."),
				 error->hint != NULL ? errhint("%s", error->hint) : 0));
		is_done = false;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return is_done;
}

/* ---- a pass; each visitor sends an empty message if it has left nothing to do ---- */

void
mgrepl_convert_this_database(void)
{
	List	   *pending;
	bool		is_done = true;
	ListCell   *cell;

	mgrepl_session_override("mgrepl.replicate", "on");
	mgrepl_session_override("mgrepl.osu_method", "TOI");
	mgrepl_session_override("mgrepl.confirm", "auto");
	mgrepl_session_override("lock_timeout", LOCK_TIMEOUT);
	StartTransactionCommand();
	pending = mgrepl_unlogged_list_pending();
	MemoryContextSwitchTo(TopMemoryContext);
	pending = list_copy(pending);
	CommitTransactionCommand();
	foreach(cell, pending)
		is_done &= examine_in_transaction(lfirst_oid(cell));
	if (is_done)
		mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
}

static bool
end_visit(MgVisit *visit, long timeout_ms)
{
	bool		is_done = mgrepl_visit_receive(visit, NULL, timeout_ms) != NULL;

	return mgrepl_visit_end(visit, EXIT_MS) == NULL && is_done;
}

void
mgrepl_convert_all_databases(void)
{
	List	   *databases;
	bool		is_done = true;
	ListCell   *cell;

	StartTransactionCommand();
	databases = list_make1_oid(mgrepl_replicated_database());
	foreach(cell, mgrepl_database_list())
		databases = lappend_oid(databases, ((const MgDatabase *) lfirst(cell))->oid);
	InvalidateCatalogSnapshot();	/* it would hold back VACUUM during the visits */
	foreach(cell, databases)
		is_done &= end_visit(mgrepl_visit_begin(lfirst_oid(cell), "mgrepl_convert_this_database",
												"", 0), MG_VISIT_NO_TIMEOUT);
	AbortCurrentTransaction();
	if (!is_done)
		return;
	mgrepl_unlogged_forget_closed();
	mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
}

/* ---- the notifier ---- */

static bool
end_pass(void)
{
	MgVisit    *visit = passes.running;

	passes.running = NULL;
	passes.pause_us = Min(Max(2 * passes.pause_us, PAUSE_MIN_US), PAUSE_MAX_US);
	passes.next_us = mgrepl_now_us() + passes.pause_us;
	mgrepl_visit_resume(visit);
	return end_visit(visit, EXIT_MS);
}

static void
begin_pass(void)
{
	MgVisit    *visit = mgrepl_visit_begin(mgrepl_replicated_database(),
										   "mgrepl_convert_all_databases", "", 0);

	mgrepl_visit_keep(visit);
	passes.running = visit;
}

bool
mgrepl_converter_step(void)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		has_all = has_all_nodes();
	bool		is_done = false;

	if (has_all && !passes.had_all_nodes)
		passes.pause_us = passes.next_us = 0;
	passes.had_all_nodes = has_all;

	StartTransactionCommand();
	if (passes.running != NULL && mgrepl_visit_has_exited(passes.running))
		is_done = end_pass();
	if (passes.running == NULL && !is_done && mgrepl_now_us() >= passes.next_us)
		begin_pass();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return is_done;
}
