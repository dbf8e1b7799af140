/*
 * pg/followers/incoming.c - see incoming.h.
 *
 * Changes to mgrepl's own tables are dropped.  TRUNCATE is run as a statement, because the worker
 * would empty the tables without calling any hook, and so on this node only.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_subscription_rel.h"
#include "executor/spi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "replication/logicalrelation.h"
#include "replication/worker_internal.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/rls.h"
#include "utils/snapmgr.h"

#include "pg/followers/incoming.h"
#include "pg/followers/sub_rows.h"
#include "pg/util/run_as.h"

/* 'w', two positions and a time */
#define DATA_HEADER_BYTES	25

static const char *const ignored_schemas[] = {
	"mgrepl", "mgrepl_admission", "mgrepl_groups", "mgrepl_tokens", PROGRESS_SCHEMA
};

static List *ignored_tables = NIL;	/* the publisher's OIDs */
static XLogRecPtr final_lsn;	/* of the transaction that is arriving */
static bool is_skipped;			/* by ALTER SUBSCRIPTION ... SKIP */

char *
mgrepl_incoming_ignored_schemas(void)
{
	StringInfoData list;

	initStringInfo(&list);
	for (size_t i = 0; i < lengthof(ignored_schemas); i++)
		appendStringInfo(&list, "%s'%s'", i > 0 ? ", " : "", ignored_schemas[i]);
	return list.data;
}

static void
note_table(StringInfo in)
{
	Oid			table = pq_getmsgint(in, 4);
	const char *schema = pq_getmsgrawstring(in);
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	ignored_tables = list_delete_oid(ignored_tables, table);
	for (size_t i = 0; i < lengthof(ignored_schemas); i++)
		if (strcmp(schema, ignored_schemas[i]) == 0)
			ignored_tables = lappend_oid(ignored_tables, table);
	MemoryContextSwitchTo(caller);
}

/* A table belongs to its synchronization worker until the position at which that has stopped. */
static bool
is_for_this_worker(const LogicalRepRelMapEntry *table)
{
	if (am_tablesync_worker())
		return table->localreloid == MyLogicalRepWorker->relid;
	if (table->state == SUBREL_STATE_SYNCDONE)
		return final_lsn >= table->statelsn;
	return table->state == SUBREL_STATE_READY;
}

/* The owner's triggers must not get the rights of the subscription's owner. */
static void
truncate_as(Oid owner, const List *owners, const List *names, bool restart)
{
	StringInfoData sql;

	initStringInfo(&sql);
	for (int i = 0; i < list_length(names); i++)
		if (list_nth_oid(owners, i) == owner)
			appendStringInfo(&sql, "%s %s", sql.len == 0 ? "TRUNCATE" : ",",
							 (char *) list_nth(names, i));
	if (restart)
		appendStringInfoString(&sql, " RESTART IDENTITY");
	MG_RUN_AS(owner, MG_RUN_RESTRICTED);
	{
		if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql.data, false, 0) < 0)
			elog(ERROR, "could not truncate the tables of a subscription");
		SPI_finish();
	}
	MG_END_RUN();
}

static void
truncate_tables(StringInfo in)
{
	MemoryContext caller = CurrentMemoryContext;
	bool		cascade;
	bool		restart;
	List	   *remote = logicalrep_read_truncate(in, &cascade, &restart);
	List	   *owners = NIL;
	List	   *names = NIL;
	ListCell   *cell;

	SetCurrentStatementStartTimestamp();
	if (!IsTransactionState())
		StartTransactionCommand();
	MemoryContextSwitchTo(caller);
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, list_difference_oid(remote, ignored_tables))
	{
		LogicalRepRelMapEntry *table = logicalrep_rel_open(lfirst_oid(cell), AccessShareLock);
		Form_pg_class form = table->localrel->rd_rel;

		if (is_for_this_worker(table))
		{
			if (pg_class_aclcheck(table->localreloid, GetUserId(), ACL_TRUNCATE) != ACLCHECK_OK ||
				check_enable_rls(table->localreloid, InvalidOid, false) == RLS_ENABLED)
				aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_TABLE, NameStr(form->relname));
			owners = lappend_oid(owners, form->relowner);
			names = lappend(names,
							psprintf("%s%s", form->relkind == RELKIND_RELATION ? "ONLY " : "",
									 quote_qualified_identifier(table->remoterel.nspname,
																table->remoterel.relname)));
		}
		logicalrep_rel_close(table, AccessShareLock);
	}
	foreach(cell, list_concat_unique_oid(NIL, owners))
		truncate_as(lfirst_oid(cell), owners, names, restart);
	PopActiveSnapshot();
	CommandCounterIncrement();
}

bool
mgrepl_incoming_consume(char *message, int len)
{
	StringInfoData in = {.len = len, .cursor = DATA_HEADER_BYTES};

	if (len <= DATA_HEADER_BYTES || message[0] != 'w')
		return false;
	in.data = message;
	switch (pq_getmsgbyte(&in))
	{
		case LOGICAL_REP_MSG_BEGIN:
			final_lsn = pq_getmsgint64(&in);
			is_skipped = final_lsn == MySubscription->skiplsn;
			return false;
		case LOGICAL_REP_MSG_RELATION:
			note_table(&in);
			return false;
		case LOGICAL_REP_MSG_INSERT:
		case LOGICAL_REP_MSG_UPDATE:
		case LOGICAL_REP_MSG_DELETE:
			return list_member_oid(ignored_tables, pq_getmsgint(&in, 4));
		case LOGICAL_REP_MSG_TRUNCATE:
			if (!is_skipped)
				truncate_tables(&in);
			return true;
		default:
			return false;
	}
}
