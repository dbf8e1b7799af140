/*
 * pg/catalog/compare_objects.c - see compare_objects.h.
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_publication_rel.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/tuplestore.h"

#include "pg/catalog/compare_objects.h"
#include "pg/catalog/local_objects.h"
#include "pg/catalog/object_facts.h"
#include "pg/catalog/row_hash.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_object_hash);
PG_FUNCTION_INFO_V1(mgrepl_local_indexes);

/* These are the catalogs whose objects can have an expression or storage parameters. */
static bool
is_covered(const ObjectAddress *object)
{
	switch (object->classId)
	{
		case RelationRelationId:
			return object->objectSubId >= 0 && object->objectSubId <= PG_INT16_MAX;
		case ConstraintRelationId:
		case PolicyRelationId:
		case ProcedureRelationId:
		case PublicationRelRelationId:
		case RewriteRelationId:
		case StatisticExtRelationId:
		case TriggerRelationId:
		case TypeRelationId:
			return object->objectSubId == 0;
		default:
			return false;
	}
}

Datum
mgrepl_object_hash(PG_FUNCTION_ARGS)
{
	ObjectAddress object;
	HeapTuple	row;
	uint64		sum = 0;
	ListCell   *lc;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1) || PG_ARGISNULL(2))
		PG_RETURN_NULL();
	ObjectAddressSubSet(object, PG_GETARG_OID(0), PG_GETARG_OID(1), PG_GETARG_INT32(2));
	row = is_covered(&object) ? mgrepl_object_row(&object) : NULL;
	if (row == NULL)
		PG_RETURN_NULL();

	/* The order of the facts depends on the OIDs of roles, so it must not count. */
	foreach(lc, mgrepl_object_facts(&object, row, MG_ASPECT_DEFINITION | MG_ASPECT_PRIVILEGES,
									true))
	{
		const MgFact *fact = lfirst(lc);

		sum += mgrepl_mix_bytes(mgrepl_mix_text(fact->aspect, fact->role), &fact->hash,
								sizeof(fact->hash));
	}
	PG_RETURN_TEXT_P(cstring_to_text(psprintf(UINT64_FORMAT, sum)));
}

/* An index is in the schema of its table.  Does nothing if the relation is gone. */
static void
put_index(const ReturnSetInfo *result, Oid relation, const char *name)
{
	const char *schema = get_namespace_name(get_rel_namespace(relation));
	Datum		value;
	bool		is_null = false;

	if (schema == NULL || name == NULL)
		return;
	value = CStringGetTextDatum(quote_qualified_identifier(schema, name));
	tuplestore_putvalues(result->setResult, result->setDesc, &value, &is_null);
}

Datum
mgrepl_local_indexes(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *lc;

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	foreach(lc, mgrepl_local_entries(NULL))
	{
		const MgLocalEntry *entry = lfirst(lc);
		Oid			index;
		ListCell   *part;

		if (!mgrepl_local_entry_is_index(entry))
			continue;
		if (entry->change == MG_LOCAL_DROPPED)
			put_index(result, entry->relid, entry->name);
		index = mgrepl_local_entry_object(entry).objectId;
		if (entry->change != MG_LOCAL_CREATED || !OidIsValid(index))
			continue;

		/* The indexes of partitions have no entries of their own. */
		foreach(part, find_all_inheritors(index, NoLock, NULL))
			put_index(result, lfirst_oid(part), get_rel_name(lfirst_oid(part)));
	}
	return (Datum) 0;
}
