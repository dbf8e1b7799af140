/*
 * pg/sst/dump_operators.c - see dump_operators.h.
 *
 * How: a loan is a second row of pg_operator, with the operator's own OID and the schema pg_catalog.  Only
 * the index of names knows that row.  The parser takes the OID from it and goes on with the real row, so
 * expressions and dependencies are those of the donor.  The row is deleted by the transaction that has
 * made it: no other session ever sees it.
 *
 * Rejected: a search_path with the operators' schemas.  Every role that may create something there could
 * offer a function or an operator that fits better than the donor's, and a superuser would run it.  Functions
 * that a statement calls would look their names up there, too.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/sst/dump_operators.h"
#include "pg/util/catalog_write.h"

#define LISTED_TABLE "donor_operators"

static const char listed_sql[] =
	"SELECT schema, name, left_schema, left_type, right_schema, right_type FROM pg_temp." LISTED_TABLE
	" WHERE whole_schema = $1 AND whole = $2";

/* The table, view, domain or function to which the expressions of the statement belong; NULL if it has none. */
static RangeVar *
whole_of(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_AlterDomainStmt:
			return makeRangeVarFromNameList(((AlterDomainStmt *) statement)->typeName);
		case T_AlterTableStmt:
			return ((AlterTableStmt *) statement)->relation;
		case T_CreateDomainStmt:
			return makeRangeVarFromNameList(((CreateDomainStmt *) statement)->domainname);
		case T_CreateForeignTableStmt:
		case T_CreateStmt:
			return ((CreateStmt *) statement)->relation;
		case T_CreateFunctionStmt:
			return makeRangeVarFromNameList(((CreateFunctionStmt *) statement)->funcname);
		case T_CreatePolicyStmt:
			return ((CreatePolicyStmt *) statement)->table;
		case T_CreateStatsStmt:
			{
				Node	   *from = linitial(((CreateStatsStmt *) statement)->relations);

				return IsA(from, RangeVar) ? (RangeVar *) from : NULL;
			}
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) statement)->into->rel;
		case T_CreateTrigStmt:
			return ((CreateTrigStmt *) statement)->relation;
		case T_IndexStmt:
			return ((IndexStmt *) statement)->relation;
		case T_RuleStmt:
			return ((RuleStmt *) statement)->relation;
		case T_ViewStmt:
			return ((ViewStmt *) statement)->view;
		default:
			return NULL;
	}
}

/* Of a row of listed_sql: the schema in that column, and the name in the next one. */
static List *
listed_name(HeapTuple row, int column)
{
	return list_make2(makeString(SPI_getvalue(row, SPI_tuptable->tupdesc, column)),
					  makeString(SPI_getvalue(row, SPI_tuptable->tupdesc, column + 1)));
}

static Oid
listed_type(HeapTuple row, int column)
{
	return LookupTypeNameOid(NULL, makeTypeNameFromNameList(listed_name(row, column)), true);
}

/* An operator that the dump makes later is left out: the statement does not need it. */
static List *
listed_operators(const RangeVar *whole)
{
	MemoryContext caller = CurrentMemoryContext;
	Oid			types[] = {TEXTOID, TEXTOID};
	Datum		values[] = {CStringGetTextDatum(whole->schemaname), CStringGetTextDatum(whole->relname)};
	List	   *operators = NIL;

	SPI_connect();
	if (SPI_execute_with_args(listed_sql, lengthof(types), types, values, NULL, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the donor's operators");
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];
		Oid			operator = OpernameGetOprid(listed_name(row, 1), listed_type(row, 3), listed_type(row, 5));

		if (OidIsValid(operator))
			operators = lappend_oid(operators, operator);
	}
	SPI_finish();
	return operators;
}

/* Returns the row; NULL if pg_catalog has such an operator.  If that is another one, the comparison with the donor tells. */
static HeapTuple
lend(Oid operator)
{
	HeapTuple	loan = SearchSysCacheCopy1(OPEROID, ObjectIdGetDatum(operator));
	Form_pg_operator form;
	Datum		key[4];
	bool		nulls[4] = {false, false, false, false};
	Relation	catalog;
	Relation	names;

	if (!HeapTupleIsValid(loan))
		elog(ERROR, "mgrepl: cache lookup failed for operator %u", operator);
	form = (Form_pg_operator) GETSTRUCT(loan);
	form->oprnamespace = PG_CATALOG_NAMESPACE;
	key[0] = NameGetDatum(&form->oprname);
	key[1] = ObjectIdGetDatum(form->oprleft);
	key[2] = ObjectIdGetDatum(form->oprright);
	key[3] = ObjectIdGetDatum(form->oprnamespace);
	if (SearchSysCacheExists4(OPERNAMENSP, key[0], key[1], key[2], key[3]))
		return NULL;

	/* The lock stays: a REINDEX must not meet the row while it lives. */
	catalog = table_open(OperatorRelationId, RowExclusiveLock);
	names = index_open(OperatorNameNspIndexId, RowExclusiveLock);
	simple_heap_insert(catalog, loan);
	(void) index_insert(names, key, nulls, &loan->t_self, catalog, UNIQUE_CHECK_YES, false, BuildIndexInfo(names));
	index_close(names, NoLock);
	table_close(catalog, NoLock);
	CommandCounterIncrement();
	return loan;
}

List *
mgrepl_dump_lend_operators(Node *statement)
{
	RangeVar   *whole = whole_of(statement);
	List	   *loans = NIL;
	ListCell   *lc;

	/* Outside of a block a statement can commit in its middle. */
	if (whole == NULL || whole->schemaname == NULL || !IsTransactionBlock() || !superuser() ||
		!OidIsValid(RangeVarGetRelid(makeRangeVar("pg_temp", LISTED_TABLE, -1), NoLock, true)))
		return NIL;
	foreach(lc, listed_operators(whole))
	{
		HeapTuple	loan = lend(lfirst_oid(lc));

		if (loan != NULL)
			loans = lappend(loans, loan);
	}
	return loans;
}

void
mgrepl_dump_end_loans(List *loans)
{
	Relation	catalog;
	ListCell   *lc;

	if (loans == NIL)
		return;
	catalog = table_open(OperatorRelationId, RowExclusiveLock);
	foreach(lc, loans)
		mgrepl_catalog_delete(catalog, &((HeapTuple) lfirst(lc))->t_self);
	table_close(catalog, NoLock);
	CommandCounterIncrement();
}
