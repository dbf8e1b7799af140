/*
 * pg/patch/operator_loan.c - see operator_loan.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/patch/operator_loan.h"
#include "pg/patch/patches.h"
#include "pg/util/catalog_write.h"

List *
mgrepl_operator_lend(List *loans, Oid operator)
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
	if (SearchSysCacheExists4(OPERNAMENSP, key[0], key[1], key[2], key[3]) ||
		mgrepl_patch_is_disabled(MG_PATCH_OPERATOR_LOAN))
		return loans;

	/* The locks stay, because a REINDEX must not meet the row while it lives. */
	catalog = table_open(OperatorRelationId, RowExclusiveLock);
	names = index_open(OperatorNameNspIndexId, RowExclusiveLock);
	simple_heap_insert(catalog, loan);
	(void) index_insert(names, key, nulls, &loan->t_self, catalog, UNIQUE_CHECK_YES, false,
						BuildIndexInfo(names));
	index_close(names, NoLock);
	table_close(catalog, NoLock);
	CommandCounterIncrement();
	return lappend(loans, loan);
}

void
mgrepl_operator_end_loans(List *loans)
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
