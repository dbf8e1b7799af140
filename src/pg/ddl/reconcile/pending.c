/*
 * pg/ddl/reconcile/pending.c - see pending.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_ADOPT, u8 Adopted, text schema, text table, text name of the
 * index, text definition.  It follows an ALTER TABLE that changes nothing, but has reserved and
 * locked the table on all nodes (mgrepl.finish_schema_upgrade() in src/sql/local.sql).
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "pg/catalog/local_objects.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

PG_FUNCTION_INFO_V1(mgrepl_adopt_local);

typedef enum Adopted
{
	ADOPTED_PARAMETERS = 0,
	ADOPTED_COLUMN,
	ADOPTED_INDEX
} Adopted;

typedef struct Change
{
	Adopted		what;
	Oid			relid;
	const char *index;
	const char *definition;		/* mgrepl_local_entry_definition() */
} Change;

static Oid	used_table = InvalidOid;
static volatile sig_atomic_t repeating = false;

/* ---- replicated DDL on a table with pending columns ---- */

static bool
ignores_columns(Node *parsetree)
{
	ListCell   *lc;

	/* If the index has a pending column, the origin has it too. */
	if (IsA(parsetree, IndexStmt))
		return mgrepl_is_applier || ((IndexStmt *) parsetree)->concurrent;
	if (!IsA(parsetree, AlterTableStmt))
		return IsA(parsetree, DropStmt) || IsA(parsetree, RefreshMatViewStmt) ||
			IsA(parsetree, ClusterStmt) || GetCommandLogLevel(parsetree) != LOGSTMT_DDL;
	foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, lc)->subtype;

		if (type != AT_ChangeOwner && type != AT_SetRelOptions && type != AT_ResetRelOptions)
			return false;
	}
	return true;
}

List *
mgrepl_pending_tables(Node *parsetree)
{
	List	   *tables = NIL;
	ListCell   *lc;

	used_table = InvalidOid;
	if (repeating || ignores_columns(parsetree))
		return NIL;
	foreach(lc, mgrepl_local_entries(NULL))
		if (mgrepl_local_entry_is_pending(lfirst(lc)))
			tables = list_append_unique_oid(tables, ((MgLocalEntry *) lfirst(lc))->relid);
	return tables;
}

bool
mgrepl_pending_is_used(const List *tables)
{
	const ListCell *lc;

	foreach(lc, tables)
		if (CheckRelationOidLockedByMe(lfirst_oid(lc), AccessShareLock, true))
		{
			used_table = lfirst_oid(lc);
			return true;
		}
	return false;
}

void
mgrepl_pending_refuse(void)
{
	const char *name = get_rel_name(used_table);

	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot replicate DDL that uses table \"%s\" during its rolling upgrade",
					name != NULL ? name : "?"),
			 errdetail("The table has a column that has not been added on all nodes yet."),
			 errhint("Add the column on the nodes that mgrepl.drift shows, or drop it again, "
					 "with mgrepl.osu_method = 'RSU'.")));
}

/* The record's indexes are dropped first, and it cannot be read without them. */
void
mgrepl_pending_check_drop(Oid relid)
{
	Oid			indexed = IndexGetRelation(relid, true);
	ListCell   *lc;

	if (!OidIsValid(indexed) || indexed != mgrepl_local_record())
		return;
	foreach(lc, mgrepl_local_entries(NULL))
		if (mgrepl_local_entry_is_pending(lfirst(lc)))
		{
			used_table = ((MgLocalEntry *) lfirst(lc))->relid;
			mgrepl_pending_refuse();
		}
}

static bool
drop_pending_columns(Oid relid)
{
	bool		dropped = false;
	ListCell   *lc;

	LockRelationOid(relid, AccessExclusiveLock);
	foreach(lc, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *entry = lfirst(lc);
		MgChange   *recorded;

		if (!mgrepl_local_entry_is_pending(entry))
			continue;
		ereport(LOG,
				(errmsg("mgrepl: dropping node-local column %s because it conflicts with a "
						"replicated statement", getObjectIdentity(&entry->object, false)),
				 errhint("Run its rolling upgrade on this node again.")));
		performDeletion(&entry->object, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
		CommandCounterIncrement();
		dropped = true;

		/* The origin never had the column, so this is no difference from its result. */
		if ((recorded = mgrepl_change_of(&entry->object)) != NULL)
			recorded->dropped = NULL;
	}
	return dropped;
}

bool
mgrepl_pending_drop(MgFailure *failure)
{
	Oid			relid = used_table;
	bool		dropped;

	if (!OidIsValid(relid) || mgrepl_ddl_may_pass(failure->error))
		return false;
	if (mgrepl_in_trial())
	{
		mgrepl_trial_differs = true;
		mgrepl_pending_refuse();
	}
	used_table = InvalidOid;
	PushActiveSnapshot(GetTransactionSnapshot());
	dropped = drop_pending_columns(relid);
	PopActiveSnapshot();
	return dropped;
}

/* ---- adoption ---- */

/* Columns are adopted in their order, so only the first pending one can match. */
static MgLocalEntry *
find_entry(const Change *change)
{
	MgLocalEntry *found = NULL;
	const char *definition;
	ListCell   *lc;

	foreach(lc, mgrepl_local_entries_of_table(change->relid))
	{
		MgLocalEntry *entry = lfirst(lc);
		bool		fits;

		if (mgrepl_local_entry_is_index(entry))
			fits = change->what == ADOPTED_INDEX && strcmp(entry->name, change->index) == 0;
		else if (mgrepl_local_entry_is_pending(entry))
			fits = change->what == ADOPTED_COLUMN &&
				(found == NULL || entry->object.objectSubId < found->object.objectSubId);
		else
			fits = change->what == ADOPTED_PARAMETERS && entry->rolling;
		if (fits)
			found = entry;
	}
	definition = found != NULL ? mgrepl_local_entry_definition(found) : NULL;
	return definition != NULL && strcmp(definition, change->definition) == 0 ? found : NULL;
}

static bool
remove_entry(const Change *change)
{
	const MgLocalEntry *entry = find_entry(change);

	if (entry != NULL && change->what == ADOPTED_INDEX)
		mgrepl_local_forget_index(change->relid, change->index);
	else if (entry != NULL)
		mgrepl_local_remove(entry);
	CommandCounterIncrement();
	return entry != NULL;
}

/* adopt_local(relation, type, name, definition): false if the entry has changed meanwhile */
Datum
mgrepl_adopt_local(PG_FUNCTION_ARGS)
{
	static mg_buf body;
	const char *type = text_to_cstring(PG_GETARG_TEXT_PP(1));
	Change		change = {.relid = PG_GETARG_OID(0),.index = ""};

	change.definition = text_to_cstring(PG_GETARG_TEXT_PP(3));
	if (strcmp(type, "index") == 0)
	{
		change.what = ADOPTED_INDEX;
		change.index = text_to_cstring(PG_GETARG_TEXT_PP(2));
	}
	else if (strcmp(type, "table column") == 0)
		change.what = ADOPTED_COLUMN;
	if (!superuser() || !mgrepl_ddl_is_replicated_here() || !mgrepl_reservation_for_statement())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only a superuser can finish a rolling upgrade"),
				 errhint("The session must have mgrepl.replicate = on.")));
	if (strlen(change.definition) >= UINT16_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("definition is too long for a rolling upgrade")));
	if (!remove_entry(&change))
		PG_RETURN_BOOL(false);
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_ADOPT);
	mg_buf_put_u8(&body, change.what);
	mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(change.relid)));
	mg_buf_put_text(&body, get_rel_name(change.relid));
	mg_buf_put_text(&body, change.index);
	mg_buf_put_text(&body, change.definition);
	mgrepl_capture_message(&body);
	PG_RETURN_BOOL(true);
}

static void
run_statement(void *sql)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);

	pstmt->commandType = CMD_UTILITY;
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_local_definition_settings();
		pstmt->utilityStmt = linitial_node(RawStmt, pg_parse_query(sql))->stmt;
		ProcessUtility(pstmt, sql, false, PROCESS_UTILITY_SUBCOMMAND, NULL, NULL,
					   None_Receiver, NULL);
		CommandCounterIncrement();
	}
	MG_END_RUN();
}

/* Later rows need the column.  They can do without an index or a storage parameter. */
static void
make_missed_change(const Change *change, const char *schema, const char *table)
{
	const char *name = quote_qualified_identifier(schema, table);
	Oid			index = get_relname_relid(change->index, get_rel_namespace(change->relid));
	const char *sql = NULL;
	ErrorData  *error;

	if (change->what == ADOPTED_PARAMETERS)
	{
		ereport(LOG,
				(errmsg("mgrepl: this node has missed a rolling upgrade of table %s", name),
				 errhint("Set the table's storage parameters again.")));
		return;
	}
	if (change->what == ADOPTED_COLUMN)
	{
		(void) drop_pending_columns(change->relid);
		sql = psprintf("ALTER TABLE %s ADD COLUMN %s", name, change->definition);
	}
	else if (strcmp(change->definition, "dropped") != 0)
		sql = change->definition;
	else if (IndexGetRelation(index, true) == change->relid)
		sql = psprintf("DROP INDEX %s", quote_qualified_identifier(schema, change->index));
	if (sql == NULL)
		return;
	repeating = true;
	error = mgrepl_try(run_statement, unconstify(char *, sql));
	repeating = false;
	if (error != NULL && (change->what == ADOPTED_COLUMN || mgrepl_ddl_may_pass(error)))
		mgrepl_rethrow(error);
	if (error != NULL)
		ereport(LOG,
				(errmsg("mgrepl: could not repeat a missed rolling upgrade of table %s: %s", name,
						error->message)));
	else
		ereport(LOG, (errmsg("mgrepl: repeated a missed rolling upgrade of table %s", name)));
}

bool
mgrepl_pending_is_repeating(void)
{
	return repeating;
}

void
mgrepl_pending_adopt(mg_reader *r)
{
	char		schema[NAMEDATALEN];
	char		table[NAMEDATALEN];
	char		index[NAMEDATALEN];
	char	   *definition = palloc(UINT16_MAX + 1);
	Change		change = {.index = index,.definition = definition};

	change.what = (Adopted) mg_read_u8(r);
	mg_read_text(r, schema, sizeof(schema));
	mg_read_text(r, table, sizeof(table));
	mg_read_text(r, index, sizeof(index));
	mg_read_text(r, definition, UINT16_MAX + 1);
	change.relid = mg_reader_done(r) ?
		get_relname_relid(table, get_namespace_oid(schema, true)) : InvalidOid;
	if (!OidIsValid(change.relid) || change.what > ADOPTED_INDEX)
		mgrepl_value_damaged("the end of a rolling upgrade");
	PushActiveSnapshot(GetLatestSnapshot());
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		if (!remove_entry(&change))
			make_missed_change(&change, schema, table);
	}
	MG_END_RUN();
	PopActiveSnapshot();
}
