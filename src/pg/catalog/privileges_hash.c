/*
 * pg/catalog/privileges_hash.c - see privileges_hash.h.
 *
 * The hashes of the objects are summed, so the order of the catalog rows does not matter.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_language.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/catalog/object_facts.h"
#include "pg/catalog/object_name.h"
#include "pg/catalog/privileges_hash.h"
#include "pg/catalog/row_hash.h"
#include "pg/util/clock.h"
#include "pg/util/run_as.h"

typedef void (*AddRow) (Relation catalog, HeapTuple row, MgPrivilegesHash *result);

static Oid
oid_in(Relation catalog, HeapTuple row, AttrNumber column)
{
	bool		isnull;

	return DatumGetObjectId(heap_getattr(row, column, RelationGetDescr(catalog), &isnull));
}

/* "name" is a hash that identifies the object on all nodes. */
static void
add_privileges(const ObjectAddress *object, HeapTuple row, uint64 name, MgPrivilegesHash *result)
{
	uint64		hash = mgrepl_object_privileges_hash(object, row);

	if (hash == 0)
		return;
	hash = mgrepl_mix_bytes(name, &hash, sizeof(hash));
	if (OidIsValid(getExtensionOfObject(object->classId, object->objectId)))
		result->of_extensions += hash;
	else
		result->privileges += hash;
}

/* The first column of the catalog must be the OID of the object. */
static void
add_object(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	ObjectAddress object = {RelationGetRelid(catalog), oid_in(catalog, row, 1), 0};
	const MgObjectName *name = mgrepl_object_name(&object, row);
	Oid			owner = oid_in(catalog, row, get_object_attnum_owner(object.classId));

	if (name == NULL)
		return;
	result->objects += mgrepl_mix_text(mgrepl_object_name_hash(name),
									   GetUserNameFromId(owner, true));
	add_privileges(&object, row, mgrepl_object_name_hash(name), result);
}

static void
add_relation(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	Form_pg_class relation = (Form_pg_class) GETSTRUCT(row);

	if (relation->oid >= FirstNormalObjectId && relation->relpersistence != RELPERSISTENCE_TEMP &&
		relation->relkind != RELKIND_INDEX && relation->relkind != RELKIND_PARTITIONED_INDEX &&
		relation->relkind != RELKIND_TOASTVALUE && relation->relkind != RELKIND_COMPOSITE_TYPE)
		add_object(catalog, row, result);
}

static void
add_column(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT(row);
	ObjectAddress object = {RelationRelationId, column->attrelid, column->attnum};
	const MgObjectName *name;

	if (!column->attisdropped && !heap_attisnull(row, Anum_pg_attribute_attacl, NULL) &&
		(name = mgrepl_object_name(&object, row)) != NULL)
		add_privileges(&object, row, mgrepl_object_name_hash(name), result);
}

static void
add_function(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	if (((Form_pg_proc) GETSTRUCT(row))->oid >= FirstNormalObjectId)
		add_object(catalog, row, result);
}

/* A dump does not keep the privileges of a multirange. */
static void
add_type(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	Form_pg_type type = (Form_pg_type) GETSTRUCT(row);

	if (type->oid >= FirstNormalObjectId && type->typtype != TYPTYPE_MULTIRANGE)
		add_object(catalog, row, result);
}

/* The row itself is a privilege, even with an empty list, so it does not count as an object. */
static void
add_defaults(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	ObjectAddress object = {DefaultAclRelationId, oid_in(catalog, row, 1), 0};
	const MgObjectName *name = mgrepl_object_name(&object, row);
	uint64		hash = mgrepl_object_privileges_hash(&object, row);

	if (name != NULL)
		result->privileges += mgrepl_mix_bytes(mgrepl_object_name_hash(name), &hash, sizeof(hash));
}

/* Large objects are data: they have equal OIDs on all nodes, and there can be millions. */
static void
add_large_object(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	ObjectAddress object = {LargeObjectRelationId, oid_in(catalog, row, 1), 0};

	if (!heap_attisnull(row, Anum_pg_largeobject_metadata_lomacl, NULL))
		add_privileges(&object, row, object.objectId, result);
}

/* The database can have another name on each node. */
static void
add_database(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	Form_pg_database database = (Form_pg_database) GETSTRUCT(row);

	if (database->oid != MyDatabaseId)
		return;
	result->objects += mgrepl_mix_text(1, GetUserNameFromId(database->datdba, true));
	add_privileges(&(ObjectAddress) {DatabaseRelationId, MyDatabaseId, 0}, row, 0, result);
}

static void
add_role(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	result->objects += mgrepl_mix_text(0, NameStr(((Form_pg_authid) GETSTRUCT(row))->rolname));
}

/* Before PostgreSQL 16 the grantor has no effect, and a dump does not always keep it. */
static void
add_membership(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	HeapTuple	copy = heap_copytuple(row);
	uint64		hash;

	((Form_pg_auth_members) GETSTRUCT(copy))->grantor = InvalidOid;
	hash = mgrepl_hash_catalog_row(0, catalog, copy, false);
	result->privileges += mgrepl_mix_bytes(0, &hash, sizeof(hash));
}

/* PostgreSQL removes the row when the list returns to the defaults. */
static void
add_parameter(Relation catalog, HeapTuple row, MgPrivilegesHash *result)
{
	TupleDesc	desc = RelationGetDescr(catalog);
	bool		isnull;
	Datum		name = heap_getattr(row, Anum_pg_parameter_acl_parname, desc, &isnull);
	Datum		acl = heap_getattr(row, Anum_pg_parameter_acl_paracl, desc, &isnull);

	if (!isnull)
		result->privileges += mgrepl_mix_text(mgrepl_acl_hash(DatumGetAclPCopy(acl)),
											  TextDatumGetCString(name));
}

static const struct
{
	Oid			catalog;
	bool		is_of_server;
	AddRow		add;
}			sources[] = {
	{RelationRelationId, false, add_relation},
	{AttributeRelationId, false, add_column},
	{ProcedureRelationId, false, add_function},
	{TypeRelationId, false, add_type},
	{NamespaceRelationId, false, add_object},
	{LanguageRelationId, false, add_object},
	{ForeignDataWrapperRelationId, false, add_object},
	{ForeignServerRelationId, false, add_object},
	{DefaultAclRelationId, false, add_defaults},
	{LargeObjectMetadataRelationId, false, add_large_object},
	{DatabaseRelationId, false, add_database},
	{AuthIdRelationId, false, add_role},
	{AuthMemRelationId, true, add_membership},
	{ParameterAclRelationId, true, add_parameter},
};

static void
add_catalog(Oid catalog_id, AddRow add, Snapshot snapshot, int64 deadline_us,
			MgPrivilegesHash *result)
{
	Relation	catalog = table_open(catalog_id, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL);
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl privileges",
												  ALLOCSET_DEFAULT_SIZES);
	HeapTuple	row;

	while (mgrepl_now_us() < deadline_us && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		MemoryContext caller = MemoryContextSwitchTo(scratch);

		CHECK_FOR_INTERRUPTS();
		add(catalog, row, result);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(scratch);
	}
	MemoryContextDelete(scratch);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

bool
mgrepl_privileges_hash(Snapshot snapshot, bool with_server, int64 deadline_us,
					   MgPrivilegesHash *result)
{
	*result = (MgPrivilegesHash) {0};
	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_run_set("search_path", "pg_catalog");
		mgrepl_run_set("quote_all_identifiers", "off");
		for (size_t i = 0; i < lengthof(sources); i++)
			if (with_server || !sources[i].is_of_server)
				add_catalog(sources[i].catalog, sources[i].add, snapshot, deadline_us, result);
	}
	MG_END_RUN();
	return mgrepl_now_us() < deadline_us;
}
