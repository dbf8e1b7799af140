/*
 * pg/ddl/reconcile/versions.c - see versions.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "parser/parser.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_text.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/versions.h"
#include "pg/util/compat.h"
#include "pg/writeset/in_trial.h"

/* The first major version with the new behavior */
#define CHANGED_IN	19

static struct
{
	bool		strings_differ; /* the running statement has another standard_conforming_strings */
	const char *form;			/* what differs in the last statement, with advice; or NULL */
}			applying;

/* ---- backslashes in the bodies of functions and in scripts ---- */

void
mgrepl_versions_note_other_strings(bool differ)
{
	applying.strings_differ = differ && mgrepl_in_trial();
}

void
mgrepl_versions_note_access(ObjectAccessType access, Oid object)
{
	if (applying.strings_differ &&
		(creating_extension || (access == OAT_FUNCTION_EXECUTE && object >= FirstNormalObjectId)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("PostgreSQL %d cannot run a function or script with "
						"standard_conforming_strings off", MG_PG_MAJOR)));
}

/* ---- CREATE SCHEMA, which now adds foreign keys after all its tables ---- */

/* "elements" are the columns and constraints of a table, or the constraints of a column. */
static bool
refers_to(const List *elements, const char *table)
{
	ListCell   *lc;

	foreach(lc, elements)
	{
		const Node *element = lfirst(lc);
		const RangeVar *referenced = IsA(element, Constraint) ?
			((const Constraint *) element)->pktable : NULL;

		if (IsA(element, ColumnDef) && refers_to(((const ColumnDef *) element)->constraints, table))
			return true;
		if (referenced != NULL && referenced->schemaname == NULL &&
			strcmp(referenced->relname, table) == 0)
			return true;
	}
	return false;
}

static bool
refers_to_later_table(const CreateSchemaStmt *stmt)
{
	List	   *earlier = NIL;	/* the columns and constraints of the tables so far */
	ListCell   *lc;

	foreach(lc, stmt->schemaElts)
	{
		const CreateStmt *table = lfirst(lc);

		if (!IsA(table, CreateStmt))
			continue;
		if (refers_to(earlier, table->relation->relname))
			return true;
		earlier = list_concat(earlier, table->tableElts);
	}
	return false;
}

static bool
has_forward_reference(const char *sql)
{
	ListCell   *lc;

	if (strcasestr(sql, "schema") == NULL || strcasestr(sql, "references") == NULL)
		return false;
	foreach(lc, mgrepl_ddl_parse_silently(sql, MgStandardStrings))
	{
		const Node *stmt = lfirst_node(RawStmt, lc)->stmt;

		if (IsA(stmt, CreateSchemaStmt) && refers_to_later_table((const CreateSchemaStmt *) stmt))
			return true;
	}
	return false;
}

/* ---- GiST on inet and cidr, whose default operator class is no longer that of btree_gist ---- */

static bool
is_unnamed_inet_class(Oid opclass, const char *sql)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CLAOID, ObjectIdGetDatum(opclass));
	Form_pg_opclass form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for operator class %u", opclass);
	form = (Form_pg_opclass) GETSTRUCT(tuple);
	return form->opcmethod == GIST_AM_OID &&
		(form->opcintype == INETOID || form->opcintype == CIDROID) &&
		strcasestr(sql, NameStr(form->opcname)) == NULL;
}

static bool
chooses_inet_class(const char *sql)
{
	ListCell   *lc;

	if ((strcasestr(sql, "gist") == NULL && strcasestr(sql, "overlaps") == NULL) ||
		!OidIsValid(get_extension_oid("btree_gist", true)))
		return false;
	foreach(lc, mgrepl_changes())
	{
		const MgChange *change = lfirst(lc);
		Oid			index = change->object.objectId;

		if (!change->is_new || change->object.classId != RelationRelationId)
			continue;
		for (AttrNumber column = 1; OidIsValid(get_atttype(index, column)); column++)
		{
			/* This is invalid for a table, and for an INCLUDE column. */
			Oid			opclass = get_index_column_opclass(index, column);

			if (OidIsValid(opclass) && is_unnamed_inet_class(opclass, sql))
				return true;
		}
	}
	return false;
}

/* ---- the comparison ---- */

void
mgrepl_versions_examine(const char *sql)
{
	applying.form = NULL;
	if (!mgrepl_in_trial())
		return;
	if (has_forward_reference(sql))
		applying.form = "a foreign key to a later table of CREATE SCHEMA; add the key separately";
	else if (chooses_inet_class(sql))
		applying.form = "a GiST index on inet or cidr; name its operator class";
}

void
mgrepl_versions_check(int origin_major)
{
	const char *form = applying.form;

	applying.form = NULL;
	if (form != NULL && mgrepl_in_trial() &&
		(origin_major < CHANGED_IN) != (MG_PG_MAJOR < CHANGED_IN))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("PostgreSQL %d and %d differ in %s", origin_major, MG_PG_MAJOR, form)));
}
