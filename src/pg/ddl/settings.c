/*
 * pg/ddl/settings.c - settings that definitions hold: those of roles, of the
 * database and of functions.
 *
 * Whether PostgreSQL takes a setting depends on the session: on the libraries that
 * it has loaded, on its user, on the locales and time zones of its machine.  The
 * origin has decided, so what it has stored travels behind the statement, and other
 * nodes store the same without a look at it.
 *
 * It travels as a statement of the same kind about the setting "mgrepl.stored": a
 * list of texts, each as the catalogs have it, name=value.  Nobody else can say this
 * name, because PostgreSQL reserves names that begin with "mgrepl." for those that
 * there are.  It lets RESET say it, which the origin refuses for a function.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_text.h"
#include "pg/config/entries.h"
#include "pg/ddl/prepare.h"
#include "pg/ddl/settings.h"
#include "pg/util/catalog_write.h"

#define STORED "mgrepl.stored"

static bool
is_stored(const VariableSetStmt *set)
{
	return set->name != NULL && strcmp(set->name, STORED) == 0;
}

/* ---- whose settings ---- */

static SysScanDesc
find_row(Relation catalog, Oid database, Oid role)
{
	ScanKeyData keys[2];

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(database));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	return systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, 2, keys);
}

/* The pair of OIDs that a row is about. */
static void
owner_of(Node *stmt, Oid *database, Oid *role)
{
	AlterRoleSetStmt *of_role = (AlterRoleSetStmt *) stmt;

	*database = *role = InvalidOid;
	if (IsA(stmt, AlterDatabaseSetStmt))
		*database = get_database_oid(((AlterDatabaseSetStmt *) stmt)->dbname, false);
	else
	{
		if (of_role->role != NULL)
			*role = get_rolespec_oid(of_role->role, false);
		if (of_role->database != NULL)
			*database = get_database_oid(of_role->database, false);
	}
}

/* By its whole signature: PostgreSQL's own search could find several procedures. */
static HeapTuple
find_function(List *names, List *types)
{
	Oid		   *oids = palloc(Max(list_length(types), 1) * sizeof(Oid));
	char	   *schema;
	char	   *name;
	ListCell   *lc;

	DeconstructQualifiedName(names, &schema, &name);
	foreach(lc, types)
		oids[foreach_current_index(lc)] = LookupTypeNameOid(NULL, lfirst_node(TypeName, lc), false);	/* it may be a shell */
	return SearchSysCacheCopy3(PROCNAMEARGSNSP, CStringGetDatum(name), PointerGetDatum(buildoidvector(oids, list_length(types))),
							   ObjectIdGetDatum(schema != NULL ? get_namespace_oid(schema, false) : QualifiedNameGetCreationNamespace(names, &name)));
}

/* ---- the origin ---- */

static bool
has_settings(List *options)
{
	ListCell   *lc;

	foreach(lc, options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "set") == 0)
			return true;
	return false;
}

static HeapTuple
made_function(CreateFunctionStmt *stmt)
{
	List	   *types = NIL;
	ListCell   *lc;

	foreach(lc, stmt->parameters)
	{
		FunctionParameter *parameter = lfirst_node(FunctionParameter, lc);

		if (parameter->mode != FUNC_PARAM_OUT && parameter->mode != FUNC_PARAM_TABLE)
			types = lappend(types, parameter->argType);
	}
	return find_function(stmt->funcname, types);
}

static HeapTuple
altered_function(AlterFunctionStmt *stmt)
{
	return SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(LookupFuncWithArgs(stmt->objtype, stmt->func, false)));
}

/* Other nodes would take the statement for the one that travels behind it, and pass over its other actions. */
static void
refuse_reserved_name(const AlterFunctionStmt *stmt)
{
	DefElem    *first = linitial_node(DefElem, stmt->actions);

	if (strcmp(first->defname, "set") == 0 && is_stored(castNode(VariableSetStmt, first->arg)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a statement that names the setting \"%s\" cannot be replicated", STORED),
				 errhint("Omit this setting. It is never set on a function.")));
}

/* "ALTER ... SET" and the list; or RESET, if there is none. */
static char *
say(const char *alter, Datum settings, bool isnull)
{
	StringInfoData sql;
	Datum	   *items;
	int			n;

	initStringInfo(&sql);
	if (isnull)
	{
		appendStringInfo(&sql, "%s RESET " STORED, alter);
		return sql.data;
	}
	deconstruct_array(DatumGetArrayTypeP(settings), TEXTOID, -1, false, TYPALIGN_INT, &items, NULL, &n);
	appendStringInfo(&sql, "%s SET " STORED, alter);
	for (int i = 0; i < n; i++)
		appendStringInfo(&sql, "%s %s", i == 0 ? " TO" : ",", quote_literal_cstr(TextDatumGetCString(items[i])));
	return sql.data;
}

static char *
say_of_function(HeapTuple tuple)
{
	bool		isnull;
	Datum		settings;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "mgrepl: could not find the function named by the statement");
	settings = SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_proconfig, &isnull);
	return say(psprintf("ALTER ROUTINE %s", format_procedure_qualified(((Form_pg_proc) GETSTRUCT(tuple))->oid)), settings, isnull);
}

static char *
say_of_owner(Node *stmt)
{
	Relation	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	StringInfoData alter;
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			database;
	Oid			role;
	bool		isnull = true;
	Datum		settings = (Datum) 0;
	char	   *sql;

	owner_of(stmt, &database, &role);
	initStringInfo(&alter);
	if (IsA(stmt, AlterDatabaseSetStmt))
		appendStringInfo(&alter, "ALTER DATABASE %s", quote_identifier(get_database_name(database)));
	else
	{
		appendStringInfo(&alter, "ALTER ROLE %s", OidIsValid(role) ? quote_identifier(GetUserNameFromId(role, false)) : "ALL");
		if (OidIsValid(database))
			appendStringInfo(&alter, " IN DATABASE %s", quote_identifier(get_database_name(database)));
	}
	scan = find_row(catalog, database, role);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		settings = heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &isnull);
	sql = say(alter.data, settings, isnull);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return sql;
}

char *
mgrepl_ddl_stored_settings(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_AlterRoleSetStmt:
		case T_AlterDatabaseSetStmt:
			CommandCounterIncrement();
			return say_of_owner(stmt);
		case T_CreateFunctionStmt:
			if (!has_settings(((CreateFunctionStmt *) stmt)->options))
				return NULL;
			CommandCounterIncrement();
			return say_of_function(made_function((CreateFunctionStmt *) stmt));
		case T_AlterFunctionStmt:
			if (!has_settings(((AlterFunctionStmt *) stmt)->actions))
				return NULL;
			refuse_reserved_name((AlterFunctionStmt *) stmt);
			CommandCounterIncrement();
			return say_of_function(altered_function((AlterFunctionStmt *) stmt));
		default:
			return NULL;
	}
}

/* ---- an applier ---- */

/* NULL: none. */
static ArrayType *
settings_in(const VariableSetStmt *set)
{
	Datum	   *items = palloc(Max(list_length(set->args), 1) * sizeof(Datum));
	ListCell   *lc;

	foreach(lc, set->args)
		items[foreach_current_index(lc)] = CStringGetTextDatum(strVal(&lfirst_node(A_Const, lc)->val));
	return set->args != NIL ? construct_array(items, list_length(set->args), TEXTOID, -1, false, TYPALIGN_INT) : NULL;
}

static void
store_for_owner(Node *stmt, const VariableSetStmt *set)
{
	Relation	catalog = table_open(DbRoleSettingRelationId, RowExclusiveLock);
	ArrayType  *settings = settings_in(set);
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			database;
	Oid			role;

	owner_of(stmt, &database, &role);
	scan = find_row(catalog, database, role);
	tuple = systable_getnext(scan);
	if (HeapTupleIsValid(tuple))
		mgrepl_catalog_delete(catalog, &tuple->t_self);
	systable_endscan(scan);
	if (settings != NULL)
	{
		Datum		values[Natts_pg_db_role_setting] = {ObjectIdGetDatum(database), ObjectIdGetDatum(role), PointerGetDatum(settings)};
		bool		nulls[Natts_pg_db_role_setting] = {false};

		mgrepl_catalog_insert(catalog, heap_form_tuple(RelationGetDescr(catalog), values, nulls));
	}
	table_close(catalog, NoLock);
}

static void
store_for_function(const ObjectWithArgs *function, const VariableSetStmt *set)
{
	Relation	catalog = table_open(ProcedureRelationId, RowExclusiveLock);
	HeapTuple	tuple;
	ListCell   *lc;
	ArrayType  *settings = settings_in(set);
	Datum		values[Natts_pg_proc] = {0};
	bool		nulls[Natts_pg_proc] = {false};
	bool		replaces[Natts_pg_proc] = {false};

	foreach(lc, function->objargs)
		mgrepl_ddl_find_type(lfirst_node(TypeName, lc));
	tuple = find_function(function->objname, function->objargs);
	if (!HeapTupleIsValid(tuple))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_FUNCTION),
				 errmsg("could not apply replicated settings because function %s does not exist", NameListToString(function->objname))));
	values[Anum_pg_proc_proconfig - 1] = PointerGetDatum(settings);
	nulls[Anum_pg_proc_proconfig - 1] = settings == NULL;
	replaces[Anum_pg_proc_proconfig - 1] = true;
	tuple = heap_modify_tuple(tuple, RelationGetDescr(catalog), values, nulls, replaces);
	mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
	table_close(catalog, NoLock);
}

/* What was said at the origin; what came of it is behind it. */
static List *
without_settings(List *options)
{
	ListCell   *lc;

	foreach(lc, options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "set") == 0)
			options = foreach_delete_current(options, lc);
	return options;
}

bool
mgrepl_ddl_before_role_set(Node *parsetree, DdlApplying *applying)
{
	AlterRoleSetStmt *stmt = castNode(AlterRoleSetStmt, parsetree);

	mgrepl_config_note_change();
	if (is_stored(stmt->setstmt))
		store_for_owner(parsetree, stmt->setstmt);
	return false;
}

bool
mgrepl_ddl_before_database_set(Node *parsetree, DdlApplying *applying)
{
	AlterDatabaseSetStmt *stmt = castNode(AlterDatabaseSetStmt, parsetree);

	if (is_stored(stmt->setstmt))
		store_for_owner(parsetree, stmt->setstmt);
	return false;
}

bool
mgrepl_ddl_before_create_function(Node *parsetree, DdlApplying *applying)
{
	CreateFunctionStmt *stmt = castNode(CreateFunctionStmt, parsetree);

	stmt->options = without_settings(stmt->options);
	return true;
}

bool
mgrepl_ddl_before_alter_function(Node *parsetree, DdlApplying *applying)
{
	AlterFunctionStmt *stmt = castNode(AlterFunctionStmt, parsetree);

	if (strcmp(linitial_node(DefElem, stmt->actions)->defname, "set") == 0)
	{
		VariableSetStmt *set = castNode(VariableSetStmt,
										linitial_node(DefElem, stmt->actions)->arg);

		if (is_stored(set))
		{
			store_for_function(stmt->func, set);
			return false;
		}
	}
	stmt->actions = without_settings(stmt->actions);
	return stmt->actions != NIL;
}
