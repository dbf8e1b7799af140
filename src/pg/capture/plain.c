/*
 * pg/capture/plain.c - see plain.h.
 *
 * Defaults, constraints, triggers and index expressions do not matter here: the origin evaluates
 * them and sends the values.  An applier decodes values, compares them in indexes and follows
 * foreign keys, so a table is judged by its types, operator classes, operators and casts.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_am.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "pg/capture/common_extensions.h"
#include "pg/capture/evaluate.h"
#include "pg/capture/foreign_key.h"
#include "pg/capture/plain.h"
#include "pg/catalog/local_objects.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

/* Not listed: reg*, aclitem and others that name objects, xml, and row types. */
static const Oid plain_types[] = {
	BOOLOID, INT2OID, INT4OID, INT8OID, FLOAT4OID, FLOAT8OID, NUMERICOID, MONEYOID, OIDOID,
	CHAROID, NAMEOID, TEXTOID, VARCHAROID, BPCHAROID, BYTEAOID, BITOID, VARBITOID, UUIDOID,
	DATEOID, TIMEOID, TIMETZOID, TIMESTAMPOID, TIMESTAMPTZOID, INTERVALOID,
	JSONOID, JSONBOID, JSONPATHOID, TSVECTOROID, TSQUERYOID,
	INETOID, CIDROID, MACADDROID, MACADDR8OID, PG_LSNOID, TIDOID, XIDOID, XID8OID,
	POINTOID, LINEOID, LSEGOID, BOXOID, PATHOID, POLYGONOID, CIRCLEOID,
	INT4RANGEOID, INT8RANGEOID, NUMRANGEOID, DATERANGEOID, TSRANGEOID, TSTZRANGEOID,
	INT4MULTIRANGEOID, INT8MULTIRANGEOID, NUMMULTIRANGEOID, DATEMULTIRANGEOID, TSMULTIRANGEOID,
	TSTZMULTIRANGEOID
};

/*
 * An object that is not built in is acceptable only as part of a trusted or common extension.  The
 * owner of an extension can add objects to it, so for a common one only those count that nobody
 * but a superuser can create.
 */
static void
require_extension(MgRelInfo *info, Oid catalog, Oid object)
{
	Oid			extension = getExtensionOfObject(catalog, object);
	char	   *name = OidIsValid(extension) ? get_extension_name(extension) : NULL;

	if ((catalog == TypeRelationId && get_typtype(object) != TYPTYPE_BASE) ||
		(catalog == ProcedureRelationId && mgrepl_differ_is_of_user(object)))
		info->needs_trust = true;
	if (name == NULL)
		info->plain = false;
	else
		info->extensions = lappend(info->extensions, name);
}

static void
check_object(MgRelInfo *info, Oid catalog, Oid object)
{
	if (object >= FirstNormalObjectId)
		require_extension(info, catalog, object);
}

bool
mgrepl_plain_is_built_in(Oid type)
{
	for (size_t i = 0; i < lengthof(plain_types); i++)
		if (type == plain_types[i])
			return true;
	return false;
}

static void
check_type(MgRelInfo *info, Oid type)
{
	Oid			element;

	type = getBaseType(type);
	while (OidIsValid(element = get_element_type(type)))
		type = getBaseType(element);
	if (mgrepl_plain_is_built_in(type) || type_is_enum(type))
		return;
	if (type >= FirstNormalObjectId)
		require_extension(info, TypeRelationId, type);
	else
		info->plain = false;
}

static void
check_index(MgRelInfo *info, Oid index)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	const oidvector *classes;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
	{
		info->plain = false;
		return;
	}
	classes = (const oidvector *)
		DatumGetPointer(SysCacheGetAttr(INDEXRELID, tuple, Anum_pg_index_indclass, &isnull));
	for (int i = 0; i < classes->dim1; i++)
		check_object(info, OperatorClassRelationId, classes->values[i]);
	ReleaseSysCache(tuple);
}

static void
check_foreign_key(MgRelInfo *info, Relation rel, const ForeignKeyCacheInfo *key)
{
	Oid			referenced_index = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conindid,
												   ObjectIdGetDatum(key->conoid));

	check_index(info, referenced_index);
	for (int i = 0; i < key->nkeys; i++)
	{
		MgKeyCast	cast = mgrepl_foreign_key_cast(rel, key, i);

		check_object(info, OperatorRelationId, key->conpfeqop[i]);
		check_object(info, ProcedureRelationId, cast.function);
		check_object(info, ProcedureRelationId, cast.output);
	}
}

void
mgrepl_plain_describe(MgRelInfo *info, Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	ListCell   *cell;

	info->needs_trust = false;
	info->plain = rel->rd_rel->relam == HEAP_TABLE_AM_OID &&
		!mgrepl_local_is_incompatible(RelationGetRelid(rel));
	for (int i = 0; i < desc->natts; i++)
		if (!TupleDescAttr(desc, i)->attisdropped)
			check_type(info, TupleDescAttr(desc, i)->atttypid);
	foreach(cell, RelationGetIndexList(rel))
		check_index(info, lfirst_oid(cell));
	for (int i = 0; i < info->n_evaluated; i++)
	{
		info->plain &= !info->evaluated[i].is_own;
		for (int k = 0; k < info->evaluated[i].n_expressions; k++)
			check_type(info, info->evaluated[i].types[k]);
	}
	info->has_references = RelationGetFKeyList(rel) != NIL;

	/* A catalog lookup can invalidate the relcache's list. */
	foreach(cell, (List *) copyObjectImpl(RelationGetFKeyList(rel)))
		check_foreign_key(info, rel, lfirst(cell));
}

static bool
is_trusted(const char *extension)
{
	char	   *setting = pstrdup(mgrepl_trusted_extensions);
	List	   *names;
	ListCell   *cell;
	bool		found = false;

	if (SplitIdentifierString(setting, ',', &names))
		foreach(cell, names)
			found |= strcmp(lfirst(cell), extension) == 0;
	list_free(names);
	pfree(setting);
	return found;
}

bool
mgrepl_plain_writeset(void)
{
	if (mgrepl_open.at.n_not_plain > 0)
		return false;

	/* Local rows can appear while the transaction holds its lock on the table. */
	AcceptInvalidationMessages();
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
	{
		const MgRelInfo *info = &mgrepl_open.tables[i].info;
		const MgRelInfo *current = mgrepl_open.tables[i].current;
		ListCell   *cell;

		if (!info->plain || !current->plain ||
			(!current->valid && mgrepl_local_is_incompatible(info->relid)))
			return false;
		foreach(cell, info->extensions)
			if (!is_trusted(lfirst(cell)) &&
				(info->needs_trust || !mgrepl_common_extension_is_same(lfirst(cell))))
				return false;
	}
	return true;
}
