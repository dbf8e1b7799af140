/*
 * pg/capture/foreign_key.c - see foreign_key.h.
 */
#include "postgres.h"

#include "catalog/pg_proc.h"
#include "utils/lsyscache.h"

#include "pg/capture/foreign_key.h"

static MgKeyCast
find_cast(Oid column_type, Oid equal)
{
	Oid			type = getBaseType(column_type);
	MgKeyCast	cast = {.path = COERCION_PATH_RELABELTYPE};
	Oid			left;
	Oid			right;
	bool		is_varlena;

	op_input_types(equal, &left, &right);
	if (!IsBinaryCoercible(type, right))
		cast.path = find_coercion_pathway(right, type, COERCION_IMPLICIT, &cast.function);
	if (cast.path == COERCION_PATH_COERCEVIAIO)
	{
		getTypeOutputInfo(type, &cast.output, &is_varlena);
		getTypeInputInfo(right, &cast.function, &cast.ioparam);
	}
	return cast;
}

MgKeyCast
mgrepl_foreign_key_cast(Relation rel, const ForeignKeyCacheInfo *key, int k)
{
	Form_pg_attribute column = TupleDescAttr(RelationGetDescr(rel), key->conkey[k] - 1);

	return find_cast(column->atttypid, key->conpfeqop[k]);
}

static bool
is_mutable(Oid function)
{
	return OidIsValid(function) && func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

bool
mgrepl_foreign_key_uses_settings(Oid column_type, Oid equal)
{
	MgKeyCast	cast = find_cast(column_type, equal);

	return is_mutable(get_opcode(equal)) || is_mutable(cast.function) || is_mutable(cast.output);
}
