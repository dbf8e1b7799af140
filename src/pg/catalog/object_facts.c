/*
 * pg/catalog/object_facts.c - see object_facts.h.
 *
 * The facts follow mgrepl.definitions().  That function cannot serve here, because it describes
 * the whole database and its SQL objects may belong to an older release.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/pg_aggregate.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_description.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_partitioned_table.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication_namespace.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_range.h"
#include "catalog/pg_seclabel.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_shdescription.h"
#include "catalog/pg_shseclabel.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_tablespace.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_config_map.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/object_facts.h"
#include "pg/catalog/row_hash.h"

/* Rows of other catalogs that belong to an object.  They are hashed in the order of the index. */
typedef struct Part
{
	Oid			class;
	Oid			catalog;
	Oid			index;
	AttrNumber	key;
} Part;

static const Part parts[] = {
	{RelationRelationId, IndexRelationId, IndexRelidIndexId, Anum_pg_index_indexrelid},
	{RelationRelationId, SequenceRelationId, SequenceRelidIndexId, Anum_pg_sequence_seqrelid},
	{RelationRelationId, InheritsRelationId, InheritsRelidSeqnoIndexId, Anum_pg_inherits_inhrelid},
	{RelationRelationId, PartitionedRelationId, PartitionedRelidIndexId,
	Anum_pg_partitioned_table_partrelid},
	{RelationRelationId, ForeignTableRelationId, ForeignTableRelidIndexId,
	Anum_pg_foreign_table_ftrelid},
	{TypeRelationId, EnumRelationId, EnumTypIdSortOrderIndexId, Anum_pg_enum_enumtypid},
	{TypeRelationId, RangeRelationId, RangeTypidIndexId, Anum_pg_range_rngtypid},
	{ProcedureRelationId, AggregateRelationId, AggregateFnoidIndexId, Anum_pg_aggregate_aggfnoid},
	{TSConfigRelationId, TSConfigMapRelationId, TSConfigMapIndexId, Anum_pg_ts_config_map_mapcfg},
};

/* Returns copies of the rows whose OID column "key" has the given value. */
static List *
find_rows(Relation catalog, Oid index, AttrNumber key, Oid value)
{
	List	   *rows = NIL;
	ScanKeyData condition;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&condition, key, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	scan = systable_beginscan(catalog, index, true, NULL, 1, &condition);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
		rows = lappend(rows, heap_copytuple(row));
	systable_endscan(scan);
	return rows;
}

static Oid
catalog_of(const ObjectAddress *object)
{
	if (object->objectSubId != 0)
		return AttributeRelationId;
	return object->classId == LargeObjectRelationId ? LargeObjectMetadataRelationId :
		object->classId;
}

/* Returns InvalidOid if the objects of the catalog are not described. */
static Oid
oid_index_of(Oid class)
{
	switch (class)
	{
		case TableSpaceRelationId:
		case SubscriptionRelationId:
			return InvalidOid;	/* node-local */
		case LargeObjectRelationId:
			return LargeObjectMetadataOidIndexId;
		case PublicationRelRelationId:
			return PublicationRelObjectIndexId;
		case PublicationNamespaceRelationId:
			return PublicationNamespaceObjectIndexId;
		default:
			/* Memberships are objects from PostgreSQL 16 on, but count as facts of the member. */
			return class != AuthMemRelationId && is_objectclass_supported(class) ?
				get_object_oid_index(class) : InvalidOid;
	}
}

bool
mgrepl_object_class_has_facts(Oid class)
{
	return OidIsValid(oid_index_of(class));
}

HeapTuple
mgrepl_object_row(const ObjectAddress *object)
{
	Relation	catalog;
	List	   *rows;

	if (object->objectSubId != 0)
		return SearchSysCacheCopyAttNum(object->objectId, (int16) object->objectSubId);
	catalog = table_open(catalog_of(object), AccessShareLock);
	rows = find_rows(catalog, oid_index_of(object->classId), 1, object->objectId);
	table_close(catalog, AccessShareLock);
	return rows != NIL ? linitial(rows) : NULL;
}

static List *
add_fact(List *facts, int aspect, const char *role, uint64 hash)
{
	MgFact	   *fact = palloc(sizeof(MgFact));

	*fact = (MgFact) {aspect, role, hash};
	return lappend(facts, fact);
}

/* ---- definitions ---- */

static uint64
hash_parts(uint64 hash, const Part *part, Oid object, bool is_new)
{
	Relation	catalog = table_open(part->catalog, AccessShareLock);
	ListCell   *lc;

	foreach(lc, find_rows(catalog, part->index, part->key, object))
		hash = mgrepl_hash_catalog_row(hash, catalog, lfirst(lc), is_new);
	table_close(catalog, AccessShareLock);
	return hash;
}

/* Hashes the column with this number, or all columns for 0, with defaults and positions. */
static uint64
hash_columns(uint64 hash, Oid relid, int attnum)
{
	Relation	attributes = table_open(AttributeRelationId, AccessShareLock);
	Relation	defaults = table_open(AttrDefaultRelationId, AccessShareLock);
	List	   *rows = find_rows(attributes, AttributeRelidNumIndexId, Anum_pg_attribute_attrelid,
								 relid);
	uint64		position = 0;
	ListCell   *lc;

	foreach(lc, rows)
	{
		Form_pg_attribute column = (Form_pg_attribute) GETSTRUCT((HeapTuple) lfirst(lc));

		if (column->attnum < 0 || column->attisdropped)
			continue;
		position++;
		if (attnum == 0 || column->attnum == attnum)
			hash = mgrepl_hash_catalog_row(hash_combine64(hash, position), attributes, lfirst(lc),
										   true);
	}
	foreach(lc, find_rows(defaults, AttrDefaultIndexId, Anum_pg_attrdef_adrelid, relid))
		if (attnum == 0 || ((Form_pg_attrdef) GETSTRUCT((HeapTuple) lfirst(lc)))->adnum == attnum)
			hash = mgrepl_hash_catalog_row(hash, defaults, lfirst(lc), true);
	table_close(defaults, AccessShareLock);
	table_close(attributes, AccessShareLock);
	return hash;
}

static uint64
hash_owning_column(uint64 hash, Oid sequence)
{
	ObjectAddress column = {.classId = RelationRelationId};

	if (sequenceIsOwned(sequence, DEPENDENCY_AUTO, &column.objectId, &column.objectSubId) ||
		sequenceIsOwned(sequence, DEPENDENCY_INTERNAL, &column.objectId, &column.objectSubId))
		return mgrepl_mix_text(hash, getObjectIdentity(&column, true));
	return hash;
}

static uint64
hash_definition(const ObjectAddress *object, Relation catalog, HeapTuple row, bool is_new)
{
	uint64		hash;
	char		kind;

	if (object->objectSubId != 0)
		return hash_columns(0, object->objectId, object->objectSubId);
	hash = mgrepl_hash_catalog_row(0, catalog, row, is_new);
	for (size_t i = 0; i < lengthof(parts); i++)
		if (parts[i].class == object->classId)
			hash = hash_parts(hash, &parts[i], object->objectId, is_new);
	if (object->classId != RelationRelationId)
		return hash;
	kind = ((Form_pg_class) GETSTRUCT(row))->relkind;
	if (kind == RELKIND_SEQUENCE)
		return hash_owning_column(hash, object->objectId);

	/* The columns of an index keep the names that they had when it was created or restored. */
	if (is_new && kind != RELKIND_INDEX && kind != RELKIND_PARTITIONED_INDEX)
		return hash_columns(hash, object->objectId, 0);
	return hash;
}

/* ---- privileges ---- */

/* Adds to the last fact if it has the same role, so the caller must group the calls by role. */
static List *
add_privilege(List *facts, Oid role, uint64 hash)
{
	const char *name = role == ACL_ID_PUBLIC ? "" : GetUserNameFromId(role, true);

	if (name == NULL)
		return facts;
	if (facts == NIL || strcmp(((MgFact *) llast(facts))->role, name) != 0)
		return add_fact(facts, MG_ASPECT_PRIVILEGES, name, hash);
	((MgFact *) llast(facts))->hash += hash;
	return facts;
}

static List *
memberships_of(Oid member)
{
	Relation	catalog = table_open(AuthMemRelationId, AccessShareLock);
	List	   *facts = NIL;
	ListCell   *lc;

	foreach(lc, find_rows(catalog, AuthMemMemRoleIndexId, Anum_pg_auth_members_member, member))
		facts = add_privilege(facts,
							  ((Form_pg_auth_members) GETSTRUCT((HeapTuple) lfirst(lc)))->roleid,
							  mgrepl_hash_catalog_row(0, catalog, lfirst(lc), false));
	table_close(catalog, AccessShareLock);
	return facts;
}

/* Returns what a null means, or NULL if that is no privileges. */
static Acl *
default_acl_of(const ObjectAddress *object, Relation catalog, HeapTuple row)
{
	Oid			class = RelationGetRelid(catalog);
	ObjectType	type = OBJECT_LARGEOBJECT;
	AttrNumber	column;
	Datum		owner;
	bool		isnull;

	if (class == AttributeRelationId || class == DefaultAclRelationId)
		return NULL;
	if (class == RelationRelationId)
		type = ((Form_pg_class) GETSTRUCT(row))->relkind == RELKIND_SEQUENCE ?
			OBJECT_SEQUENCE : OBJECT_TABLE;
	else if (object->classId != LargeObjectRelationId)
		type = get_object_type(class, object->objectId);
	column = object->classId == LargeObjectRelationId ? Anum_pg_largeobject_metadata_lomowner :
		get_object_attnum_owner(class);
	owner = heap_getattr(row, column, RelationGetDescr(catalog), &isnull);
	return acldefault(type, DatumGetObjectId(owner));
}

/* Returns NULL if there are no privileges. */
static Acl *
acl_of(const ObjectAddress *object, Relation catalog, HeapTuple row)
{
	Oid			class = RelationGetRelid(catalog);
	AttrNumber	column = InvalidAttrNumber;
	bool		isnull;
	Datum		value;

	if (class == AttributeRelationId)
		column = Anum_pg_attribute_attacl;
	else if (class == DefaultAclRelationId)
		column = Anum_pg_default_acl_defaclacl;
	else if (object->classId == LargeObjectRelationId)
		column = Anum_pg_largeobject_metadata_lomacl;
	else if (is_objectclass_supported(class))
		column = get_object_attnum_acl(class);
	if (column == InvalidAttrNumber)
		return NULL;
	value = heap_getattr(row, column, RelationGetDescr(catalog), &isnull);

	/* A dump turns an explicit list of the default privileges into a null. */
	return isnull ? default_acl_of(object, catalog, row) : DatumGetAclPCopy(value);
}

Acl *
mgrepl_object_acl(const ObjectAddress *object, HeapTuple row)
{
	Relation	catalog = table_open(catalog_of(object), AccessShareLock);
	Acl		   *acl = acl_of(object, catalog, row);

	table_close(catalog, AccessShareLock);
	return acl;
}

static int
compare_grantees(const void *a, const void *b)
{
	Oid			first = ((const AclItem *) a)->ai_grantee;
	Oid			second = ((const AclItem *) b)->ai_grantee;

	return (first > second) - (first < second);
}

static List *
privileges_in(Acl *acl)
{
	List	   *facts = NIL;

	if (acl == NULL || ARR_NDIM(acl) == 0)
		return NIL;
	qsort(ACL_DAT(acl), ACL_NUM(acl), sizeof(AclItem), compare_grantees);
	for (int i = 0; i < ACL_NUM(acl); i++)
	{
		const AclItem *item = &ACL_DAT(acl)[i];
		uint64		hash = mgrepl_mix_text(0, GetUserNameFromId(item->ai_grantor, true));

		facts = add_privilege(facts, item->ai_grantee,
							  mgrepl_mix_bytes(hash, &item->ai_privs, sizeof(item->ai_privs)));
	}
	return facts;
}

uint64
mgrepl_acl_hash(Acl *acl)
{
	uint64		sum = 0;
	ListCell   *lc;

	foreach(lc, privileges_in(acl))
	{
		const MgFact *fact = lfirst(lc);

		sum += mgrepl_mix_bytes(mgrepl_mix_text(0, fact->role), &fact->hash, sizeof(fact->hash));
	}
	return sum;
}

uint64
mgrepl_object_privileges_hash(const ObjectAddress *object, HeapTuple row)
{
	Relation	catalog = table_open(catalog_of(object), AccessShareLock);
	uint64		hash = mgrepl_acl_hash(acl_of(object, catalog, row)) -
		mgrepl_acl_hash(default_acl_of(object, catalog, row));

	table_close(catalog, AccessShareLock);
	return hash;
}

/* ---- comments and security labels ---- */

/* The four catalogs begin with the object's OID and class, and end with their text columns. */
static uint64
hash_remarks(Oid catalog_id, Oid index, const ObjectAddress *object, bool with_columns)
{
	Relation	catalog = table_open(catalog_id, AccessShareLock);
	TupleDesc	desc = RelationGetDescr(catalog);
	bool		has_subid = TupleDescAttr(desc, 2)->atttypid == INT4OID;
	uint64		sum = 0;
	ListCell   *lc;

	foreach(lc, find_rows(catalog, index, 1, object->objectId))
	{
		HeapTuple	row = lfirst(lc);
		bool		isnull;
		Oid			class = DatumGetObjectId(heap_getattr(row, 2, desc, &isnull));
		int			subid = has_subid ? DatumGetInt32(heap_getattr(row, 3, desc, &isnull)) : 0;
		uint64		hash = 0;

		if (class != object->classId || (subid != object->objectSubId && !with_columns))
			continue;
		if (subid != 0)
			hash = mgrepl_mix_text(hash, get_attname(object->objectId, (int16) subid, true));
		for (int i = has_subid ? 4 : 3; i <= desc->natts; i++)
			hash = mgrepl_mix_text(hash, TextDatumGetCString(heap_getattr(row, i, desc, &isnull)));
		sum += hash;
	}
	table_close(catalog, AccessShareLock);
	return sum;
}

static uint64
hash_comment(const ObjectAddress *object, bool is_new)
{
	bool		with_columns = is_new && object->objectSubId == 0;

	if (IsSharedRelation(object->classId))
		return hash_remarks(SharedDescriptionRelationId, SharedDescriptionObjIndexId, object,
							false) +
			hash_remarks(SharedSecLabelRelationId, SharedSecLabelObjectIndexId, object, false);
	return hash_remarks(DescriptionRelationId, DescriptionObjIndexId, object, with_columns) +
		hash_remarks(SecLabelRelationId, SecLabelObjectIndexId, object, with_columns);
}

List *
mgrepl_object_facts(const ObjectAddress *object, HeapTuple row, int aspects, bool is_new)
{
	Relation	catalog = table_open(catalog_of(object), AccessShareLock);
	List	   *facts = NIL;

	if (aspects & MG_ASPECT_DEFINITION)
		facts = add_fact(facts, MG_ASPECT_DEFINITION, "",
						 hash_definition(object, catalog, row, is_new));
	if (aspects & MG_ASPECT_PRIVILEGES)
		facts = list_concat(facts, object->classId == AuthIdRelationId ?
							memberships_of(object->objectId) :
							privileges_in(acl_of(object, catalog, row)));
	if (aspects & MG_ASPECT_COMMENT)
		facts = add_fact(facts, MG_ASPECT_COMMENT, "", hash_comment(object, is_new));
	table_close(catalog, AccessShareLock);
	return facts;
}
