/*
 * pg/followers/subscription.c - see subscription.h.
 *
 * The publisher is checked when PostgreSQL asks it for its tables.  That is after the permission
 * checks and before the slot is created, so a refusal leaves nothing behind.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "commands/defrem.h"
#include "executor/tuptable.h"
#include "replication/walreceiver.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "pg/conflict/make_way.h"
#include "pg/followers/incoming.h"
#include "pg/followers/publisher.h"
#include "pg/followers/sub_rows.h"
#include "pg/followers/subscriber.h"
#include "pg/followers/subscription.h"
#include "pg/patch/apply_worker.h"
#include "pg/util/compat.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define FORGET_HINT \
	"If no node has that subscription any more, delete its rows from " PROGRESS "."

typedef struct Statement
{
	MgSubRow	row;			/* "text" identifies the publisher, if it was asked for tables */
	List	   *old_tables;		/* OIDs */
	bool		is_create;
	bool		creates_slot;
	bool		copies;
	bool		sets_slot;
	bool		sets_publications;
} Statement;

static Statement *current;
static WalReceiverFunctionsType *libpq;

static DefElem *
named_option(const List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return lfirst(cell);
	return NULL;
}

static bool
is_on(const List *options, const char *name, bool by_default)
{
	DefElem    *option = named_option(options, name);

	return option != NULL ? defGetBoolean(option) : by_default;
}

/* A position means nothing at another publisher, and a slot must have only one position. */
static void
check_publisher(const Statement *stmt)
{
	const MgSubRow *row = &stmt->row;
	char	   *other;

	if (stmt->old_tables == NIL &&
		mgrepl_sub_rows_query(row, "SELECT 1 FROM " PROGRESS " WHERE" PROGRESS_ROW
							  "AND (publisher <> $6 OR slot <>" LOCAL_SLOT ")") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("subscription \"%s\" has another publisher or slot in this cluster",
						row->name),
				 errhint("For an unrelated subscription, choose another name. " FORGET_HINT
						 " If only the publisher's system identifier has changed, keep the rows "
						 "and set their column \"publisher\" to NULL.")));
	if (stmt->creates_slot)
		return;
	other = mgrepl_sub_rows_query(row, "SELECT subscription FROM " PROGRESS
								  " WHERE subscription <> $1 AND publisher = $6"
								  " AND slot =" LOCAL_SLOT);
	if (other != NULL && stmt->old_tables == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("the slot belongs to subscription \"%s\" in this cluster", other),
				 errhint("Use that name to continue it. " FORGET_HINT)));
	if (!stmt->sets_publications)
		mgrepl_sub_rows_check_options(row);
}

/* This is no error, because dead rows and row filters can make the copy much smaller. */
static void
warn_of_large_tables(WalReceiverConn *conn, const char *tables)
{
	char	   *large =
		mgrepl_publisher_ask(conn,
							 psprintf("SELECT string_agg(c.oid::regclass::text, ', ')"
									  " FROM (%s) t JOIN pg_namespace n ON n.nspname = t.s"
									  " JOIN pg_class c ON c.relnamespace = n.oid AND relname = t.r"
									  " WHERE pg_table_size(c.oid) > " UINT64_FORMAT,
									  tables, mgrepl_writeset_bytes_max()));

	if (large != NULL)
		ereport(WARNING,
				(errmsg("published tables are larger than mgrepl.max_ws_size: %s", large),
				 errdetail("The initial copy of a table is one transaction, and fails above that."),
				 errhint("Load such tables in batches, and subscribe with copy_data = false.")));
}

static WalRcvExecResult *
execute_remotely(WalReceiverConn *conn, const char *sql, const int columns, const Oid *types)
{
	if (columns >= 2 && strstr(sql, "_publication_tables") != NULL)
	{
		MgSubRow *row = &current->row;

		mgrepl_commit_require_ready();
		CommandCounterIncrement();
		row->subscription = get_subscription_oid(row->name, false);
		row->text =
			mgrepl_publisher_identify(conn, GetSubscription(row->subscription, false)->slotname);
		if (mgrepl_sub_rows_exists())
			check_publisher(current);
		sql = psprintf("SELECT * FROM (%s) t (s, r) WHERE s NOT IN (%s)", sql,
					   mgrepl_incoming_ignored_schemas());
		if (current->copies)
			warn_of_large_tables(conn, sql);
	}
	return (libpq->walrcv_exec) (conn, sql, columns, types);
}

static void
run_watching(Statement *stmt, const DdlCall *call, void (*run) (const DdlCall *))
{
	Statement  *outer = current;	/* an event trigger can run another statement */
	static WalReceiverFunctionsType wrapped;

	if (outer == NULL)
	{
		load_file("libpqwalreceiver", false);
		libpq = WalReceiverFunctions;
		wrapped = *libpq;
		wrapped.walrcv_exec = execute_remotely;
		mgrepl_apply_worker_wrap(&wrapped);
	}
	current = stmt;
	PG_TRY();
	{
		run(call);
	}
	PG_FINALLY();
	{
		current = outer;
		if (outer == NULL)
			mgrepl_apply_worker_wrap(libpq);
	}
	PG_END_TRY();
	CommandCounterIncrement();
}

static bool
has_rows(Oid relid)
{
	List	   *parts = get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, AccessShareLock, NULL) : list_make1_oid(relid);
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	bool		found = false;
	ListCell   *cell;

	foreach(cell, parts)
		if (!found && get_rel_relkind(lfirst_oid(cell)) == RELKIND_RELATION)
		{
			Relation	table = table_open(lfirst_oid(cell), AccessShareLock);
			TupleTableSlot *slot = table_slot_create(table, NULL);
			TableScanDesc scan = MgBeginScan(table, latest, 0, NULL);

			found = table_scan_getnextslot(scan, ForwardScanDirection, slot);
			ExecDropSingleTupleTableSlot(slot);
			table_endscan(scan);
			table_close(table, NoLock);
		}
	UnregisterSnapshot(latest);
	return found;
}

/* A table that the cluster already follows is copied only if empty: it may have been recreated. */
static void
plan_copy(MgSubRow *main_row, Oid table)
{
	MgSubRow	row = *main_row;

	row.table = table;
	mgrepl_sub_rows_claim(main_row);
	if (mgrepl_sub_rows_query(&row, "SELECT 1 FROM " PROGRESS
							  " WHERE" PROGRESS_ROW "AND copier IS NULL") != NULL &&
		has_rows(table))
	{
		ereport(NOTICE,
				(errmsg("table \"%s\" is not copied, because subscription \"%s\" already includes "
						"it in this cluster", get_rel_name(table), row.name)));
		MgSetSubscribedState(row.subscription, table, SUBREL_STATE_READY);
	}
	else
		(void) mgrepl_sub_rows_query(&row, "UPDATE " PROGRESS " SET copier = $7, lsn = '0/0'"
									 " WHERE" PROGRESS_ROW "AND coalesce(copier, $7) = $7");
}

/* Returns true if the set of tables has changed. */
static bool
record_tables(Statement *stmt)
{
	MgSubRow *row = &stmt->row;
	bool		changed;
	ListCell   *cell;

	if (stmt->creates_slot && mgrepl_sub_rows_exists())
		(void) mgrepl_sub_rows_query(row, "DELETE FROM " PROGRESS " WHERE subscription = $1");
	changed = mgrepl_sub_rows_register(row);
	(void) mgrepl_sub_rows_query(row, "UPDATE " PROGRESS " SET publisher = $6"
								 " WHERE" PROGRESS_ROW "AND publisher IS DISTINCT FROM $6");
	if (!stmt->is_create)
		(void) mgrepl_sub_rows_query(row, "DELETE FROM " PROGRESS " WHERE subscription = $1"
									 " AND relation <> ''"
									 " AND relation NOT IN (SELECT relation FROM" LOCAL_TABLES ")");
	foreach(cell, MgSubscribedTables(row->subscription))
	{
		const SubscriptionRelState *table = lfirst(cell);

		if (table->state == SUBREL_STATE_INIT && !list_member_oid(stmt->old_tables, table->relid))
			plan_copy(row, table->relid);
	}
	mgrepl_sub_rows_check_tables(row);
	return changed;
}

static void
define(Statement *stmt, const List *options, const DdlCall *call, void (*run) (const DdlCall *))
{
	MgSubRow *row = &stmt->row;
	bool		changed = false;
	ListCell   *cell;

	/* A dump creates its subscriptions without connecting.  These are refused at ENABLE. */
	if (is_on(options, "two_phase", false) && is_on(options, "connect", true))
		mgrepl_subscriber_refuse_two_phase();
	stmt->copies = is_on(options, "copy_data", true);
	row->subscription = get_subscription_oid(row->name, true);
	foreach(cell, MgSubscribedTables(row->subscription))
		stmt->old_tables = lappend_oid(stmt->old_tables,
									   ((SubscriptionRelState *) lfirst(cell))->relid);
	run_watching(stmt, call, run);
	if (!stmt->is_create && is_on(options, "enabled", false) &&
		GetSubscription(get_subscription_oid(row->name, false), false)->twophasestate !=
		LOGICALREP_TWOPHASE_STATE_DISABLED)
		mgrepl_subscriber_refuse_two_phase();
	if (row->text != NULL)
		changed = record_tables(stmt);
	if (stmt->sets_slot && mgrepl_sub_rows_exists())
		changed |= mgrepl_sub_rows_query(row, "UPDATE " PROGRESS " SET slot =" LOCAL_SLOT
										 "WHERE" PROGRESS_ROW "AND slot IS DISTINCT FROM" LOCAL_SLOT
										 "RETURNING 1") != NULL;
	if (stmt->sets_publications && mgrepl_sub_rows_exists())
		changed |= mgrepl_sub_rows_query(row, "UPDATE " PROGRESS
										 " SET publications =" LOCAL_PUBLICATIONS
										 "WHERE" PROGRESS_ROW "AND publications <>"
										 LOCAL_PUBLICATIONS "RETURNING 1") != NULL;
	if (changed)
		mgrepl_sub_rows_claim(row);
}

/* The rows last as long as the slot, so that another node can continue. */
static void
drop(const char *name, const DdlCall *call, void (*run) (const DdlCall *))
{
	Subscription *local = GetSubscription(get_subscription_oid(name, true), true);
	MgSubRow	row = {.name = name, .text = local != NULL ? local->slotname : NULL};
	bool		forgets = row.text != NULL && mgrepl_sub_rows_exists() &&
		mgrepl_sub_rows_query(&row, "SELECT 1 FROM " PROGRESS
							  " WHERE" PROGRESS_ROW "AND slot = $6") != NULL;

	run(call);
	if (forgets)
		(void) mgrepl_sub_rows_query(&row, "DELETE FROM " PROGRESS " WHERE subscription = $1");
}

static void
check_rename(const RenameStmt *stmt)
{
	MgSubRow	from = {.name = strVal(stmt->object)};
	MgSubRow	to = {.name = stmt->newname};

	if (mgrepl_sub_rows_read(&from) || mgrepl_sub_rows_read(&to))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot rename a subscription in a replicated database"),
				 errdetail("The name identifies the subscription's position on all nodes."),
				 errhint("Keep the name, or drop the subscription and create a new one.")));
}

/* The nodes without the subscription would allow a DROP SERVER that this node could not apply. */
static void
refuse_foreign_server(const char *server)
{
	if (server != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a subscription in a replicated database cannot use a foreign server"),
				 errdetail("The subscription exists on one node, but the server on all nodes."),
				 errhint("Use CONNECTION instead of SERVER.")));
}

bool
mgrepl_subscription_run(const DdlCall *call, void (*run) (const DdlCall *))
{
	Node	   *tree = call->pstmt->utilityStmt;
	Statement	stmt = {0};

	if (IsA(tree, CreateSubscriptionStmt))
	{
		const CreateSubscriptionStmt *create = (CreateSubscriptionStmt *) tree;

		refuse_foreign_server(MgSubscriptionServer(create));
		stmt.row.name = create->subname;
		stmt.is_create = true;
		stmt.creates_slot = is_on(create->options, "create_slot", true);
		define(&stmt, create->options, call, run);
	}
	else if (IsA(tree, AlterSubscriptionStmt))
	{
		const AlterSubscriptionStmt *alter = (AlterSubscriptionStmt *) tree;
		DefElem    *slot = named_option(alter->options, "slot_name");

		refuse_foreign_server(MgSubscriptionServer(alter));
		stmt.row.name = alter->subname;
		stmt.sets_slot = slot != NULL && strcmp(defGetString(slot), "none") != 0;
		stmt.sets_publications = alter->publication != NIL;
		define(&stmt, alter->options, call, run);
	}
	else if (IsA(tree, DropSubscriptionStmt))
		drop(((DropSubscriptionStmt *) tree)->subname, call, run);
	else
	{
		if (IsA(tree, RenameStmt) && ((RenameStmt *) tree)->renameType == OBJECT_SUBSCRIPTION)
			check_rename((RenameStmt *) tree);
		return false;
	}
	mgrepl_make_way_note_local();
	return true;
}
