/*
 * pg/groups/guard.c - see guard.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/groups/guard.h"
#include "pg/groups/map.h"
#include "pg/node/final_error.h"

/* The schema of the relation that the snapshot sees under these keys, or InvalidOid. */
static Oid
schema_in_snapshot(Snapshot snapshot, Oid index, int nkeys, ScanKey keys)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(classes, index, true, snapshot, nkeys, keys);
	HeapTuple	row = systable_getnext(scan);
	Oid			schema = row != NULL ? ((Form_pg_class) GETSTRUCT(row))->relnamespace : InvalidOid;

	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	return schema;
}

/* Conversions and moves copy the rows to a new relation, which older snapshots find empty. */
static bool
is_newer_copy(Form_pg_class class, Snapshot snapshot)
{
	ScanKeyData keys[2];
	Oid			schema;

	ScanKeyInit(&keys[0], Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(class->oid));
	schema = schema_in_snapshot(snapshot, ClassOidIndexId, 1, keys);

	/* A sharded table changes its schema only when its conversion ends. */
	if (schema == class->relnamespace || (OidIsValid(schema) && class->relkind == RELKIND_RELATION))
		return false;

	/* At READ COMMITTED, a group takes its own, later snapshot. */
	if (class->relkind != RELKIND_RELATION)
		return IsolationUsesXactSnapshot() && mgrepl_map_kind(class->oid) != MG_MAP_NONE;
	ScanKeyInit(&keys[0], Anum_pg_class_relname, BTEqualStrategyNumber, F_NAMEEQ,
				NameGetDatum(&class->relname));
	ScanKeyInit(&keys[1], Anum_pg_class_relnamespace, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(class->relnamespace));
	return OidIsValid(schema_in_snapshot(snapshot, ClassNameNspIndexId, 2, keys));
}

static void
check_snapshot(Oid relid, Snapshot snapshot)
{
	HeapTuple	row = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	TransactionId xmin;

	if (!HeapTupleIsValid(row))
		return;
	xmin = HeapTupleHeaderGetXmin(row->t_data);
	if (!TransactionIdPrecedes(xmin, snapshot->xmin) &&
		!TransactionIdIsCurrentTransactionId(xmin) &&
		is_newer_copy((Form_pg_class) GETSTRUCT(row), snapshot))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access to table \"%s\"", get_rel_name(relid)),
				 errdetail("The table was replaced or moved after the snapshot was taken."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	ReleaseSysCache(row);
}

void
mgrepl_guard_relation(Oid relid, Snapshot snapshot)
{
	if (snapshot != NULL && IsMVCCSnapshot(snapshot))
		check_snapshot(relid, snapshot);
}

void
mgrepl_guard_query(const QueryDesc *query)
{
	ListCell   *cell;

	if (!mgrepl_map_has_groups())
		return;
	foreach(cell, query->plannedstmt->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			mgrepl_guard_relation(lfirst_node(RangeTblEntry, cell)->relid, query->snapshot);
}

void
mgrepl_guard_utility(Node *stmt)
{
	const CopyStmt *copy = (CopyStmt *) stmt;

	if (IsA(stmt, CopyStmt) && !copy->is_from && copy->relation != NULL && mgrepl_map_has_groups())
		check_snapshot(RangeVarGetRelid(copy->relation, AccessShareLock, true),
					   GetActiveSnapshot());
}

void
mgrepl_guard_schema(Oid schema, ObjectAccessNamespaceSearch *search)
{
	static const char prefix[] = "mgrepl_s";
	char	   *name;

	/* Other roles have no privileges on shards, which lack their parent's policies. */
	if (!mgrepl_map_has_groups() || has_bypassrls_privilege(GetUserId()) ||
		!(has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_DATA) ||
		  has_privs_of_role(GetUserId(), ROLE_PG_WRITE_ALL_DATA)))
		return;
	name = get_namespace_name(schema);
	if (!mgrepl_map_is_staging(schema) &&
		(name == NULL || strncmp(name, prefix, strlen(prefix)) != 0 ||
		 strspn(name + strlen(prefix), "0123456789") == 0))
		return;
	if (search->ereport_on_violation)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_SCHEMA, name);
	search->result = false;
}
