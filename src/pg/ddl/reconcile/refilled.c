/*
 * pg/ddl/reconcile/refilled.c - see refilled.h.
 *
 * The note is a new, equal version of the row that pg_attribute has for the table's system column cmax.
 * PostgreSQL updates that row only for a GRANT on this very column.  So its xmin is the applier's
 * transaction: the note is rolled back or prepared with that, and reaches the node's standbys.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_attribute.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/ddl/reconcile/refilled.h"
#include "pg/node/final_error.h"
#include "pg/util/catalog_write.h"

#define NOTED_AT	Int16GetDatum(MaxCommandIdAttributeNumber)

void
mgrepl_refilled_note(Oid relid)
{
	Relation	catalog = table_open(AttributeRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy2(ATTNUM, ObjectIdGetDatum(relid), NOTED_AT);

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for a system column of relation %u", relid);
	mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
	heap_freetuple(tuple);
	table_close(catalog, RowExclusiveLock);
}

void
mgrepl_refilled_check(Oid relid, Snapshot snapshot)
{
	HeapTuple	tuple = SearchSysCache2(ATTNUM, ObjectIdGetDatum(relid), NOTED_AT);
	TransactionId by;

	if (!HeapTupleIsValid(tuple))
		return;
	by = (tuple->t_data->t_infomask & HEAP_UPDATED) != 0 ? HeapTupleHeaderGetXmin(tuple->t_data) : InvalidTransactionId;
	ReleaseSysCache(tuple);

	/* The cache does not hear that a row is frozen, so a very old id can seem to lie in the future. */
	if (TransactionIdIsNormal(by) && XidInMVCCSnapshot(by, snapshot) && !TransactionIdIsCurrentTransactionId(by) &&
		TransactionIdPrecedes(by, ReadNextTransactionId()))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent transaction on another node"),
				 errdetail("That transaction replaced all rows of table \"%s\" after this transaction took its snapshot.", get_rel_name(relid)),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}
