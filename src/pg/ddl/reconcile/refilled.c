/*
 * pg/ddl/reconcile/refilled.c - see refilled.h.
 *
 * The note is a new, equal version of the row that pg_attribute has for the table's system column cmax.
 * PostgreSQL updates that row only for a GRANT on this very column.  So its xmin is the applier's
 * transaction: the note is rolled back or prepared with that, and reaches the node's standbys.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_attribute.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/ddl/reconcile/refilled.h"
#include "pg/node/final_error.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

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

static bool
freezes(const CopyStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "freeze") == 0)
			return stmt->is_from && defGetBoolean(lfirst_node(DefElem, cell));
	return false;
}

/* COPY refuses to freeze rows in a file of an earlier transaction.  Scripts run on every node. */
void
mgrepl_refilled_capture_frozen(const CopyStmt *stmt)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	Relation	rel;

	if (!freezes(stmt) || creating_extension || !mgrepl_ddl_is_replicated_here())
		return;
	rel = relation_openrv(stmt->relation, RowExclusiveLock);
	if (rel->rd_rel->relkind == RELKIND_RELATION && RelationIsPermanent(rel) && MgFileIsNew(rel))
	{
		mg_buf_reset(&body);
		mg_buf_put_u8(&body, MG_MESSAGE_FROZEN);
		mg_buf_put_text(&body, get_namespace_name(RelationGetNamespace(rel)));
		mg_buf_put_text(&body, RelationGetRelationName(rel));
		mgrepl_capture_message(&body);
	}
	relation_close(rel, NoLock);
}

/* The applier lacks the lock only if the origin has emptied the table without replicating that. */
void
mgrepl_refilled_apply_frozen(mg_reader *message)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	Oid			relid;

	mg_read_text(message, schema, sizeof(schema));
	mg_read_text(message, name, sizeof(name));
	if (!mg_reader_done(message))
		mgrepl_value_damaged("the name of a table with frozen rows");
	relid = get_relname_relid(name, get_namespace_oid(schema, true));
	if (!OidIsValid(relid) || !CheckRelationOidLockedByMe(relid, AccessExclusiveLock, false))
		return;
	mgrepl_refilled_note(relid);
	CommandCounterIncrement();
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
