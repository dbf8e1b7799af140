/*
 * pg/writeset/ddl_inside.c - which kind of statement this process is inside of, and what that
 * means for the rows that it writes.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/node/final_error.h"
#include "pg/writeset/ddl_inside.h"

DdlInside	mgrepl_ddl_inside;
DdlFilled  *mgrepl_ddl_filled = NULL;
List	  **mgrepl_ddl_made = NULL;
bool		mgrepl_ddl_later_step = false;

/* Tables that were there before the script, and in which it has changed rows. */
static List *written = NIL;

void
mgrepl_ddl_computes_index(bool begins)
{
	mgrepl_ddl_inside.index = begins;
}

void
mgrepl_ddl_refuse_rows(void)
{
	if (unlikely(mgrepl_ddl_inside.index))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("functions of indexes cannot write in a replicated database"),
				 errhint("Make the change in a trigger instead."),
				 mgrepl_errfinal()));
}

/* A new table mostly has no capture yet.  ATTACH PARTITION gives it one, for rows that other nodes do not have yet. */
static bool
is_filled(Oid relid)
{
	for (const DdlFilled *table = mgrepl_ddl_filled; table != NULL; table = table->outer)
		if (table->relid == relid)
			return true;
	return false;
}

void
mgrepl_ddl_refuse_rows_of_altered(Oid relid)
{
	if (unlikely(list_member_oid(mgrepl_ddl_inside.altered, relid) || is_filled(relid)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function cannot write to table \"%s\" while it is altered or filled in a replicated database", get_rel_name(relid)),
				 errdetail("Other nodes would apply the change after the statement instead of during it."),
				 errhint("Change the rows before or after the statement."),
				 mgrepl_errfinal()));
}

void
mgrepl_ddl_refuse_name_of_filled(Oid relid)
{
	for (const DdlFilled *table = mgrepl_ddl_filled; table != NULL; table = table->outer)
		if (table->is_told && !TransactionIdIsCurrentTransactionId(table->told_by) &&
			relid == (OidIsValid(table->relid) ? table->relid : get_relname_relid(table->name->relname, get_namespace_oid(table->name->schemaname, true))))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a function cannot store a value that names table \"%s\" while that table is being created and filled", get_rel_name(relid)),
					 errdetail("Other nodes would receive the value before the table exists."),
					 errhint("Store it after the statement, or in a column of type text."),
					 mgrepl_errfinal()));
}

void
mgrepl_ddl_refuse_rows_of_applier(Relation rel)
{
	if (!creating_extension && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function cannot write to table \"%s\" while a transaction of another node is applied", RelationGetRelationName(rel)),
				 errdetail("The rows would exist only on this node."),
				 errhint("Make the change in a trigger instead."),
				 mgrepl_errfinal()));
}

void
mgrepl_ddl_script_begins(void)
{
	written = NIL;				/* what there was has ended with its transaction */
}

void
mgrepl_ddl_script_writes(Oid relid)
{
	MemoryContext caller;

	if (written != NIL && llast_oid(written) == relid)
		return;
	caller = MemoryContextSwitchTo(TopTransactionContext);
	written = list_append_unique_oid(written, relid);
	MemoryContextSwitchTo(caller);
}

List *
mgrepl_ddl_script_has_written(void)
{
	return list_copy(written);
}

void
mgrepl_ddl_next_transaction(void)
{
	while (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
	StartTransactionCommand();
}
