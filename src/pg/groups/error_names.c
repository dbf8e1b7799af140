/*
 * pg/groups/error_names.c - see error_names.h.
 */
#include "pg/groups/error_names.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_constraint.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/groups/remote.h"
#include "pg/patch/error_fields.h"

static Oid
parent_or_self(Oid relid)
{
	return get_rel_relispartition(relid) ? get_partition_parent(relid, true) : relid;
}

/* The name of the constraint or unique index from which that of a table was derived. */
static char *
original_name(Oid table, char *name)
{
	Oid			constraint = get_relation_constraint_oid(table, name, true);
	Oid			index = get_relname_relid(name, get_rel_namespace(table));
	char	   *original = NULL;

	while (OidIsValid(constraint))
	{
		original = get_constraint_name(constraint);
		constraint = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conparentid,
									 ObjectIdGetDatum(constraint));
	}
	if (original == NULL)
		original = get_rel_name(parent_or_self(index));
	return original != NULL ? original : name;
}

void
mgrepl_error_names_on_message(ErrorData *error)
{
	char	   *message = error->message;
	char	   *constraint = NULL;
	Oid			table;

	/* The transaction has not been aborted yet, and a violation is raised without a page lock. */
	if (error->elevel != ERROR || error->schema_name == NULL || error->table_name == NULL ||
		ERRCODE_TO_CATEGORY(error->sqlerrcode) != ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION ||
		strncmp(application_name, MG_REMOTE_PREFIX, strlen(MG_REMOTE_PREFIX)) != 0 ||
		!IsTransactionState())
		return;
	table = get_relname_relid(error->table_name, get_namespace_oid(error->schema_name, true));
	if (!OidIsValid(table))
		return;
	if (error->constraint_name != NULL)
	{
		const char *found = strstr(message, error->constraint_name);

		constraint = original_name(table, error->constraint_name);
		if (found != NULL)
			message = psprintf("%.*s%s%s", (int) (found - message), message, constraint,
							   found + strlen(error->constraint_name));
	}
	mgrepl_error_rename(error, message,
						get_namespace_name(get_rel_namespace(parent_or_self(table))), constraint);
}
