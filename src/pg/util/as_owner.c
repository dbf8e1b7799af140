/*
 * pg/util/as_owner.c - see as_owner.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "parser/analyze.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/util/acting.h"
#include "pg/util/as_owner.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

#define CATALOG_PATH	"pg_catalog, pg_temp"

#define PATH_SCHEMAS_SQL \
	"WITH own AS (SELECT p.pronamespace FROM pg_index i" \
	"  JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = i.indexrelid" \
	"  JOIN pg_proc p ON d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid" \
	"  WHERE i.indrelid = $1)" \
	" SELECT oid, nspname FROM pg_namespace" \
	" WHERE EXISTS (TABLE own) AND nspname <> 'pg_catalog' AND (nspname = 'public' OR oid IN (" \
	"  TABLE own UNION ALL SELECT extnamespace FROM pg_extension WHERE extname <> 'mgrepl'))" \
	" ORDER BY oid IN (TABLE own) DESC, nspname <> 'public', nspname"

typedef struct Statement
{
	Oid			relation;
	const char *sql;
	Query	   *query;
	ParamListInfo parameters;
	DestReceiver *dest;
} Statement;

/* ---- the owner's environment ---- */

static Oid
lock_and_get_owner(Oid relation)
{
	Relation	table = relation_open(relation, AccessShareLock);
	Oid			owner = table->rd_rel->relowner;

	relation_close(table, NoLock);
	return owner;
}

void
mgrepl_query_catalogs(SPIPlanPtr *kept, const char *sql, Oid relation)
{
	Oid			type = OIDOID;
	Datum		value = ObjectIdGetDatum(relation);

	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	if (*kept == NULL)
	{
		SPIPlanPtr	plan = SPI_prepare_cursor(sql, 1, &type, CURSOR_OPT_GENERIC_PLAN);

		if (plan == NULL || SPI_keepplan(plan) != 0)
			elog(ERROR, "could not prepare a query of the catalogs");
		*kept = plan;
	}
	if (SPI_execute_plan(*kept, &value, NULL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the definition of a table");
}

static void
append_index_schemas(StringInfo path, Oid relation, Oid owner)
{
	static SPIPlanPtr plan = NULL;

	mgrepl_query_catalogs(&plan, PATH_SCHEMAS_SQL, relation);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];
		Oid			schema = atooid(SPI_getvalue(row, SPI_tuptable->tupdesc, 1));

		if (!mgrepl_acting_schema_is_open(schema, owner))
			appendStringInfo(path, ", %s",
							 quote_identifier(SPI_getvalue(row, SPI_tuptable->tupdesc, 2)));
	}
	SPI_finish();
}

char *
mgrepl_owner_path(Oid relation)
{
	Oid			owner = lock_and_get_owner(relation);
	StringInfo	path = makeStringInfo();

	appendStringInfoString(path, "pg_catalog");
	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_run_set("search_path", CATALOG_PATH);
		append_index_schemas(path, relation, owner);
	}
	MG_END_RUN();
	appendStringInfoString(path, ", pg_temp");
	return path->data;
}

/* PostgreSQL forbids only some kinds of them in a security-restricted operation. */
static int
count_temporary_objects(void)
{
	Oid			schema;
	Oid			toast_schema;
	Relation	depend;
	ScanKeyData keys[2];
	SysScanDesc scan;
	int			n = 0;

	GetTempNamespaceState(&schema, &toast_schema);
	if (!OidIsValid(schema))
		return 0;
	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(NamespaceRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(schema));
	depend = table_open(DependRelationId, AccessShareLock);
	scan = systable_beginscan(depend, DependReferenceIndexId, true, SnapshotSelf, 2, keys);
	while (HeapTupleIsValid(systable_getnext(scan)))
		n++;
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	return n;
}

void
mgrepl_as_owner(Oid relation, void (*step) (void *arg), void *arg)
{
	const char *path = mgrepl_owner_path(relation);
	int			n_temporary = count_temporary_objects();

	MG_RUN_AS(lock_and_get_owner(relation),
			  MG_RUN_RESTRICTED | MG_RUN_DEFINER | MG_RUN_NO_FORCED_RLS);
	{
		mgrepl_run_set("search_path", path);
		mgrepl_run_set("row_security", "off");
		step(arg);
	}
	MG_END_RUN();

	if (count_temporary_objects() > n_temporary)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot create temporary objects within security-restricted operation"),
				 errdetail("A function of table \"%s\" has created one.", get_rel_name(relation))));
}

/* ---- statements ---- */

/* Parse analysis calls no user's code, except to read literals. */
static void
analyze_statement(Statement *statement)
{
	int			n_types = statement->parameters->numParams;
	Oid		   *types = palloc(n_types * sizeof(Oid));
	List	   *parsed = pg_parse_query(statement->sql);

	if (list_length(parsed) != 1)
		elog(ERROR, "expected exactly one statement");
	for (int i = 0; i < n_types; i++)
		types[i] = TEXTOID;
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		mgrepl_run_set("search_path", CATALOG_PATH);
		statement->query = parse_analyze_fixedparams(linitial_node(RawStmt, parsed),
													 statement->sql, types, n_types, NULL);
	}
	MG_END_RUN();
	if (statement->query->commandType == CMD_UTILITY)
		elog(ERROR, "cannot execute a utility statement as the owner of a table");
}

/* An owner can have revoked its own privileges.  Those on other relations are still checked. */
static void
waive_privileges(PlannedStmt *plan, Oid relation)
{
	bool		found = false;
	ListCell   *cell;

	foreach(cell, MgAllPermissions(plan))
	{
		MgPermissionEntry *entry = lfirst(cell);

		if (entry->relid == relation)
		{
			/* This field would also choose the user mapping of a foreign table. */
			if (get_rel_relkind(relation) != RELKIND_FOREIGN_TABLE)
				entry->checkAsUser = BOOTSTRAP_SUPERUSERID;
			found = true;
		}
	}

	/* The lock on the relation does not prevent the renaming of its schema. */
	if (!found)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation \"%s\" was concurrently renamed", get_rel_name(relation))));
}

static void
execute_statement(void *arg)
{
	const Statement *statement = arg;
	List	   *queries = pg_rewrite_query(statement->query);
	MgRunArguments all_rows = {.direction = ForwardScanDirection};
	PlannedStmt *plan;
	QueryDesc  *query;

	if (list_length(queries) != 1 || !linitial_node(Query, queries)->canSetTag)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write to table \"%s\" because it has rules",
						get_rel_name(statement->relation))));
	plan = MgPlanQuery(linitial(queries), statement->sql, CURSOR_OPT_PARALLEL_OK,
					   statement->parameters);
	waive_privileges(plan, statement->relation);
	query = CreateQueryDesc(plan, statement->sql, GetActiveSnapshot(), InvalidSnapshot,
							statement->dest, statement->parameters, NULL, 0);
	ExecutorStart(query, 0);
	ExecutorRun(MG_RUN_SAVED(query, &all_rows));
	ExecutorFinish(query);
	ExecutorEnd(query);
	FreeQueryDesc(query);
}

void
mgrepl_owner_execute(Oid relation, const char *sql, int n_parameters,
					 const char *const *parameters, DestReceiver *dest)
{
	Statement	statement = {.relation = relation,.sql = sql,.dest = dest};

	statement.parameters = makeParamList(n_parameters);
	for (int i = 0; i < n_parameters; i++)
	{
		ParamExternData *parameter = &statement.parameters->params[i];

		parameter->ptype = TEXTOID;
		parameter->pflags = PARAM_FLAG_CONST;
		parameter->isnull = parameters[i] == NULL;
		parameter->value = parameter->isnull ? (Datum) 0 : CStringGetTextDatum(parameters[i]);
	}
	analyze_statement(&statement);
	if (statement.query->commandType == CMD_SELECT)
	{
		mgrepl_as_owner(relation, execute_statement, &statement);
		return;
	}
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_as_owner(relation, execute_statement, &statement);
	PopActiveSnapshot();
	CommandCounterIncrement();
}
