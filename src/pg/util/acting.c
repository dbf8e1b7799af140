/*
 * pg/util/acting.c - see acting.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "pg/util/acting.h"
#include "pg/util/compat.h"
#include "pg/util/pathless.h"

char *
mgrepl_acting_path(void)
{
	int			room = fetch_search_path_array(NULL, 0);
	Oid		   *schemas = palloc(room * sizeof(Oid));
	int			n = fetch_search_path_array(schemas, room);
	StringInfoData path;

	initStringInfo(&path);
	for (int i = 0; i < Min(n, room); i++)
	{
		char	   *name = get_namespace_name(schemas[i]);

		/* It is looked at first anyway.  Named, it would be where new objects go. */
		if (name != NULL && (i > 0 || schemas[i] != PG_CATALOG_NAMESPACE))
			appendStringInfo(&path, "%s%s", path.len > 0 ? ", " : "", quote_identifier(name));
	}
	pfree(schemas);
	return path.data;
}

/* The database's owner sets the path of all sessions anyway. */
static bool
is_trusted(Oid role, Oid owner)
{
	return role != ACL_ID_PUBLIC && (role == ROLE_PG_DATABASE_OWNER || has_privs_of_role(role, owner) || MgOwnsDatabase(MyDatabaseId, role));
}

bool
mgrepl_acting_schema_is_open(Oid schema, Oid owner)
{
	HeapTuple	tuple = SearchSysCacheCopy1(NAMESPACEOID, ObjectIdGetDatum(schema));
	bool		isnull;
	Datum		stored;
	Acl		   *rights;

	if (!HeapTupleIsValid(tuple) || !is_trusted(((Form_pg_namespace) GETSTRUCT(tuple))->nspowner, owner))
		return true;
	stored = SysCacheGetAttr(NAMESPACEOID, tuple, Anum_pg_namespace_nspacl, &isnull);
	rights = isnull ? NULL : DatumGetAclP(stored);
	for (int i = 0; rights != NULL && i < ACL_NUM(rights); i++)
		if ((ACLITEM_GET_PRIVS(ACL_DAT(rights)[i]) & ACL_CREATE) != 0 && !is_trusted(ACL_DAT(rights)[i].ai_grantee, owner))
			return true;
	return false;
}

static void
refuse_open(const char *schema, Relation table)
{
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("table \"%s\" cannot be written by this role with schema \"%s\" in search_path", RelationGetRelationName(table), schema),
			 errdetail("Other nodes run the table's comparison functions as its owner with this search_path, and less privileged roles can create functions in that schema."),
			 errhint("Remove the schema from search_path, or revoke CREATE on it from those roles. For functions of an operator class or a range type, you can instead attach SET search_path to each function.")));
}

bool
mgrepl_acting_path_has_gap(Relation table, const List *functions)
{
	List	   *named;
	ListCell   *lc;

	if (has_privs_of_role(GetUserId(), table->rd_rel->relowner) || !SplitIdentifierString(pstrdup(namespace_search_path), ',', &named))
		return false;
	foreach(lc, named)
	{
		const char *name = lfirst(lc);

		/* "$user" is in the default path, and mostly no schema.  An empty path is written as an empty name. */
		if (name[0] != '\0' && strcmp(name, "$user") != 0 && !IsReservedName(name) && !OidIsValid(get_namespace_oid(name, true)))
			return !mgrepl_pathless(functions);
	}
	return false;
}

char *
mgrepl_acting_path_for_owner(Relation table, const List *functions)
{
	Oid			owner = table->rd_rel->relowner;
	char	   *path = mgrepl_acting_path();
	bool		is_owner = has_privs_of_role(GetUserId(), owner);
	List	   *used;
	List	   *named;
	ListCell   *lc;
	StringInfoData all;

	if (!SplitIdentifierString(pstrdup(path), ',', &used) || !SplitIdentifierString(pstrdup(namespace_search_path), ',', &named))
		elog(ERROR, "invalid list syntax");
	initStringInfo(&all);
	foreach(lc, list_concat_copy(used, named))
	{
		const char *name = strcmp(lfirst(lc), "$user") == 0 ? GetUserNameFromId(owner, false) : lfirst(lc);
		Oid			schema = get_namespace_oid(name, true);
		bool		is_used = foreach_current_index(lc) < list_length(used);

		/* Where `used` has no pg_catalog, that comes first.  Named here it would come behind the others. */
		if (OidIsValid(schema) ? isAnyTempNamespace(schema) || (schema == PG_CATALOG_NAMESPACE && !is_used) : IsReservedName(name))
			continue;

		/* A missing schema may be there before the commit.  It counts as open, since any role may be the one to make it. */
		if (is_owner || !mgrepl_acting_schema_is_open(schema, owner))
			appendStringInfo(&all, "%s%s", all.len > 0 ? ", " : "", quote_identifier(name));
		else if (is_used && OidIsValid(schema) && !mgrepl_pathless(functions))
			refuse_open(name, table);
	}
	return all.data;
}

/* PostgreSQL makes the list anew when it hears of a role. */
static void
forget_path(Datum arg, MgCacheId cache, uint32 hash)
{
	CallSyscacheCallbacks(AUTHOID, hash);
}

void
mgrepl_acting_install(void)
{
	CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, forget_path, (Datum) 0);
	CacheRegisterSyscacheCallback(DATABASEOID, forget_path, (Datum) 0);
}
