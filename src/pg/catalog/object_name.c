/*
 * pg/catalog/object_name.c - see object_name.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/catalog.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/object_name.h"
#include "pg/catalog/row_hash.h"
#include "pg/node/error.h"
#include "pg/util/extension.h"

bool
mgrepl_relation_is_index(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX;
}

static bool
is_in_private_schema(const ObjectAddress *object)
{
	Oid			schema = object->classId == NamespaceRelationId ? object->objectId :
		mgrepl_ddl_home_of(object);
	const char *name = OidIsValid(schema) ? get_namespace_name(schema) : NULL;

	return name != NULL && (IsReservedName(name) || strcmp(name, OWN_EXTENSION) == 0 ||
							strcmp(name, "information_schema") == 0);
}

static bool
is_compared(const ObjectAddress *object, HeapTuple row)
{
	Form_pg_type type = (Form_pg_type) GETSTRUCT(row);
	Form_pg_trigger trigger = (Form_pg_trigger) GETSTRUCT(row);
	Form_pg_constraint constraint = (Form_pg_constraint) GETSTRUCT(row);

	switch (object->classId)
	{
		case RelationRelationId:
			return object->objectSubId == 0 || !mgrepl_relation_is_index(object->objectId);
		case TypeRelationId:
			return !IsTrueArrayType(type) &&
				(!OidIsValid(type->typrelid) ||
				 get_rel_relkind(type->typrelid) == RELKIND_COMPOSITE_TYPE);
		case TriggerRelationId:
			return !trigger->tgisinternal &&
				strncmp(NameStr(trigger->tgname), MGREPL_CAPTURE_TRIGGER,
						strlen(MGREPL_CAPTURE_TRIGGER)) != 0;
		case ConstraintRelationId:
			return !OidIsValid(constraint->conparentid) ||
				(constraint->contype != CONSTRAINT_FOREIGN &&
				 constraint->contype != CONSTRAINT_TRIGGER);
		case ProcedureRelationId:
			return !mgrepl_ddl_is_temporary_function(object->objectId);
		case DatabaseRelationId:
			return object->objectId == mgrepl_replicated_database();
		default:
			return true;
	}
}

MgObjectName *
mgrepl_object_name(const ObjectAddress *object, HeapTuple row)
{
	MgObjectName *name = palloc0(sizeof(MgObjectName));

	if (!is_compared(object, row) || is_in_private_schema(object))
		return NULL;
	name->type = getObjectTypeDescription(object, true);

	/* The name of the replicated database can differ between nodes. */
	if (object->classId == DatabaseRelationId)
		return name;
	if (name->type == NULL ||
		getObjectIdentityParts(object, &name->name, &name->args, true) == NULL ||
		list_member_ptr(name->name, NULL) || list_member_ptr(name->args, NULL))
		return NULL;
	return name;
}

uint64
mgrepl_object_name_hash(const MgObjectName *name)
{
	uint64		hash = mgrepl_mix_text(0, name->type);
	ListCell   *lc;

	foreach(lc, name->name)
		hash = mgrepl_mix_text(hash, lfirst(lc));
	hash = mgrepl_mix_text(hash, NULL);
	foreach(lc, name->args)
		hash = mgrepl_mix_text(hash, lfirst(lc));
	return hash;
}
