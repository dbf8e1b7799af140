/*
 * pg/groups/schema/concurrent.c - see concurrent.h.
 *
 * The groups first build the index of each shard concurrently.  Then the statement runs without
 * CONCURRENTLY, and the groups attach those indexes instead of building new ones.  So the index
 * appears atomically, and a failure leaves no invalid index in the query cluster.
 */
#include "pg/groups/schema/concurrent.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "common/keywords.h"
#include "miscadmin.h"
#include "parser/scanner.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/ddl/concurrent/steps.h"
#include "pg/groups/map.h"
#include "pg/groups/schema/call.h"
#include "pg/node/final_error.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"

#define KEYWORD "concurrently"

/* Only other keywords and comments can precede the word. */
static char *
text_without_keyword(const PlannedStmt *statement, const char *text)
{
	const char *start = text + Max(statement->stmt_location, 0);
	char	   *sql = statement->stmt_len > 0 ? pnstrdup(start, statement->stmt_len) :
		pstrdup(start);
	core_yy_extra_type extra;
	core_yyscan_t scanner = scanner_init(sql, &extra, &ScanKeywords, ScanKeywordTokens);
	core_YYSTYPE value;
	YYLTYPE		location;

	do
	{
		if (core_yylex(&value, &location, scanner) == 0)
			elog(ERROR, "could not find CONCURRENTLY in the statement");
	} while (pg_strncasecmp(sql + location, KEYWORD, strlen(KEYWORD)) != 0);
	scanner_finish(scanner);
	memset(sql + location, ' ', strlen(KEYWORD));
	return sql;
}

/* Creates the index only here, describes it, and rolls back.  Returns "" if it already exists. */
static char *
describe_index(Oid table, const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	char	   *before = CALL("group_ddl_parts('%u')", table);
	char	   *index;

	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(caller);
	mgrepl_set_local("mgrepl.forward_ddl", "off");
	PG_TRY();
	{
		(void) mgrepl_schema_run(sql);
		index = CALL("group_ddl_new_index('%u', %s)", table, QUOTE(before));
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = mgrepl_catch_error();
		RollbackAndReleaseCurrentSubTransaction();
		CurrentResourceOwner = owner;
		mgrepl_rethrow(error);
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	return index;
}

/* Returns false if there is nothing to build.  The current memory must outlast a commit. */
static bool
build_in_shards(Oid table, const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	char	   *index;

	CALL("group_ddl_wait_for('%u', 'EXCLUSIVE')", table);
	CALL("group_ddl_drop_unused_objects()");
	index = describe_index(table, sql);
	if (index[0] == '\0')
		return false;
	CALL("group_ddl_send_objects((%s::jsonb->>'uses')::oid[])", QUOTE(index));

	/* The builds need these objects, and the table's writers need its lock. */
	PopActiveSnapshot();
	CommitTransactionCommand();
	StartTransactionCommand();
	MemoryContextSwitchTo(caller);
	CALL("group_ddl_build_index('%u', %s)", table, QUOTE(index));
	return true;
}

void
mgrepl_concurrent_run(Oid table, const PlannedStmt *statement, const char *text, bool is_top_level)
{
	MemoryContext caller = MemoryContextSwitchTo(PortalContext);
	bool		creates = IsA(statement->utilityStmt, IndexStmt);
	Oid			owner = GetSysCacheOid1(RELOID, Anum_pg_class_relowner, ObjectIdGetDatum(table));
	char	   *sql;

	mgrepl_ddl_refuse_concurrency_in_block(statement->utilityStmt, is_top_level);
	mgrepl_extension_reject_outdated();
	if (!has_privs_of_role(GetUserId(), owner))
		aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, get_rel_name(table));
	mgrepl_retry_outlives();
	sql = text_without_keyword(statement, text);
	if (!creates || mgrepl_map_kind(table) != MG_MAP_SHARDED || build_in_shards(table, sql))
	{
		CALL("group_ddl_wait_for('%u', '%s')", table, creates ? "EXCLUSIVE" : "ACCESS EXCLUSIVE");
		(void) mgrepl_schema_run(sql);
	}
	MemoryContextSwitchTo(caller);
}
