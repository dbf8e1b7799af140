/*
 * pg/ddl/plan/objects.c - the keys of the objects that a statement is about, with all that belongs
 * to them.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_proc.h"
#include "commands/defrem.h"
#include "commands/trigger.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "parser/scansup.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/index_state.h"
#include "pg/catalog/unlogged.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/key_hash.h"

/* ---- plans ---- */

void
mgrepl_ddl_refuse(DdlPlan *plan, const char *why, const char *hint)
{
	plan->what = DDL_REFUSED;
	plan->why = why;
	plan->hint = hint;
}

static bool
touches_foreign_key(Oid relid, const AlterTableCmd *cmd, Oid constraint)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Form_pg_constraint form;
	AttrNumber	column = get_attnum(relid, cmd->name);
	AttrNumber	from[INDEX_MAX_KEYS];
	AttrNumber	to[INDEX_MAX_KEYS];
	int			n;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_constraint) GETSTRUCT(tuple);
	if (cmd->subtype == AT_DropConstraint || cmd->subtype == AT_ValidateConstraint)
		return form->conrelid == relid ? strcmp(NameStr(form->conname), cmd->name) == 0 :
			form->conindid == get_relname_relid(cmd->name, get_rel_namespace(relid));
	DeconstructFkConstraintRow(tuple, &n, from, to, NULL, NULL, NULL, NULL, NULL);
	for (int i = 0; i < n; i++)
		if ((form->conrelid == relid ? from[i] : to[i]) == column)
			return true;
	return false;
}

List *
mgrepl_ddl_partners_touched(Oid relid, const AlterTableCmd *cmd)
{
	List	   *partners = NIL;
	ListCell   *lc;

	if (!OidIsValid(relid) || (cmd->subtype != AT_DropConstraint && cmd->subtype != AT_ValidateConstraint &&
							   cmd->subtype != AT_DropColumn && cmd->subtype != AT_AlterColumnType))
		return NIL;
	foreach(lc, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	rel = try_relation_open(lfirst_oid(lc), AccessShareLock);
		TriggerDesc *all = rel != NULL ? CopyTriggerDesc(rel->trigdesc) : NULL;

		for (int i = 0; all != NULL && i < all->numtriggers; i++)
			if (RI_FKey_trigger_type(all->triggers[i].tgfoid) != RI_TRIGGER_NONE &&
				touches_foreign_key(lfirst_oid(lc), cmd, all->triggers[i].tgconstraint))
				partners = list_append_unique_oid(partners, all->triggers[i].tgconstrrelid);
		if (rel != NULL)
			relation_close(rel, AccessShareLock);
	}
	return partners;
}

static void
note_temporary(DdlPlan *plan, Oid class, Oid oid)
{
	ObjectAddress *object = palloc(sizeof(ObjectAddress));

	ObjectAddressSet(*object, class, oid);
	plan->temporary = lappend(plan->temporary, object);
}

bool
mgrepl_ddl_hold_temporary(const DdlPlan *plan)
{
	ListCell   *lc;

	foreach(lc, plan->temporary)
	{
		const ObjectAddress *object = lfirst(lc);

		if (object->classId == RelationRelationId)
			LockRelationOid(object->objectId, AccessShareLock);
		else
			LockDatabaseObject(object->classId, object->objectId, 0, AccessShareLock);
		if (!SearchSysCacheExists1(object->classId == RelationRelationId ? RELOID : TYPEOID, ObjectIdGetDatum(object->objectId)))
			return false;
	}
	return true;
}

void
mgrepl_ddl_on_relid(DdlPlan *plan, Oid relid)
{
	char		kind = get_rel_relkind(relid);
	Oid			owner;
	int32		column;

	if (get_rel_persistence(relid) == RELPERSISTENCE_TEMP || mgrepl_ddl_is_numbered_toast(relid))
	{
		note_temporary(plan, RelationRelationId, get_rel_relkind(relid) == RELKIND_INDEX ? IndexGetRelation(relid, false) : relid);
		plan->n_here++;
		return;
	}
	if (mgrepl_ddl_is_left_over(relid))
	{
		plan->n_here++;
		return;
	}
	plan->n_everywhere++;
	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
	{
		relid = IndexGetRelation(relid, true);
		kind = OidIsValid(relid) ? get_rel_relkind(relid) : '\0';
	}
	if (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE)
		mgrepl_ddl_add_tree_keys(plan, relid);
	else if (kind == RELKIND_MATVIEW || kind == RELKIND_SEQUENCE)
		mgrepl_ddl_add_relation_keys(plan, relid);
	else
		plan->wide = true;

	/* TRUNCATE ... RESTART IDENTITY has only the key of the sequence's table.  That table's writers pass. */
	if (kind == RELKIND_SEQUENCE && (sequenceIsOwned(relid, DEPENDENCY_AUTO, &owner, &column) || sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &owner, &column)) &&
		mgrepl_ddl_table_key(owner) != 0)
		mgrepl_ddl_add_key(plan, mg_key_get_hash(mgrepl_ddl_table_key(owner)), MG_KEY_SHARE);
}

/*
 * Temporary schemas bear numbers that each node gives: with IF EXISTS a statement
 * would find nothing here, and somebody else's objects on another node.
 */
static bool
is_numbered_schema(const char *name)
{
	int			number;

	return name != NULL &&
		(sscanf(name, "pg_temp_%d", &number) == 1 || sscanf(name, "pg_toast_temp_%d", &number) == 1) &&
		!isTempOrTempToastNamespace(get_namespace_oid(name, true));
}

/* In any form in which the grammar names an object. */
static bool
names_numbered_schema(Node *object)
{
	ListCell   *lc;

	if (object == NULL)
		return false;
	if (IsA(object, String))
		return is_numbered_schema(strVal(object));
	if (IsA(object, TypeName))
		return names_numbered_schema((Node *) ((TypeName *) object)->names);
	if (IsA(object, ObjectWithArgs))
		return names_numbered_schema((Node *) ((ObjectWithArgs *) object)->objname) ||
			names_numbered_schema((Node *) ((ObjectWithArgs *) object)->objargs);
	if (IsA(object, List))
		foreach(lc, (List *) object)
			if (names_numbered_schema(lfirst(lc)))
				return true;
	return false;
}

static void
refuse_numbered_schema(DdlPlan *plan)
{
	mgrepl_ddl_refuse(plan, "names a temporary schema by its number, which belongs to a different session on each node",
					  "Run the statement in the session that owns the schema, and refer to the schema as pg_temp.");
}

static void
keep_schema(DdlPlan *plan, Oid namespace)
{
	char	   *schema = IsCatalogNamespace(namespace) || isAnyTempNamespace(namespace) ? NULL : get_namespace_name(namespace);

	if (schema != NULL)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_table(schema, ""), MG_KEY_KEY_SHARE);
}

/*
 * A name without a schema means the first one in search_path that has such a relation.  Who makes one
 * in an earlier schema would change what it means, here or on another node.  `until` is not among them.
 */
static void
keep_path(DdlPlan *plan, Oid until)
{
	int			n = fetch_search_path_array(NULL, 0);
	Oid		   *path = palloc(n * sizeof(Oid));

	n = Min(n, fetch_search_path_array(path, n));
	for (int i = 0; i < n && path[i] != until; i++)
		keep_schema(plan, path[i]);
	pfree(path);
}

static bool
is_letter(char c)
{
	return isalnum((unsigned char) c) || c == '_' || c == '$' || IS_HIGHBIT_SET(c);
}

/* The name that ends before this point, or NULL. */
static char *
name_before(const char *text, const char *point)
{
	const char *end = point;
	const char *start;

	while (end > text && scanner_isspace(end[-1]))
		end--;
	if (end > text && end[-1] == '"')
	{
		for (start = --end; start > text && start[-1] != '"' && end - start < NAMEDATALEN; start--)
			;
		return pnstrdup(start, end - start);
	}
	for (start = end; start > text && is_letter(start[-1]) && end - start < NAMEDATALEN; start--)
		;
	return start < end && !isdigit((unsigned char) *start) ? downcase_identifier(start, (int) (end - start), false, false) : NULL;
}

/* By its text, since strings name objects, too: nextval('s.numbers').  A schema too many costs little. */
void
mgrepl_ddl_on_schemas_used(DdlPlan *plan, const char *text)
{
	List	   *named = NIL;
	ListCell   *lc;

	keep_path(plan, InvalidOid);
	for (const char *point = strchr(text, '.'); point != NULL; point = strchr(point + 1, '.'))
	{
		char	   *name = name_before(text, point);

		if (name != NULL && strlen(name) < NAMEDATALEN)
			named = list_append_unique_oid(named, get_namespace_oid(name, true));
	}
	foreach(lc, named)
		keep_schema(plan, lfirst_oid(lc));
}

/* One that is not there may be made by another node at this moment: it has no key of its own yet. */
void
mgrepl_ddl_on_relation(DdlPlan *plan, RangeVar *rv)
{
	Oid			relid;

	if (is_numbered_schema(rv->schemaname))
	{
		refuse_numbered_schema(plan);
		return;
	}
	relid = RangeVarGetRelid(rv, NoLock, true);
	if (OidIsValid(relid))
	{
		mgrepl_ddl_on_relid(plan, relid);
		if (rv->schemaname == NULL && get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
			keep_path(plan, get_rel_namespace(relid));
	}
	else
	{
		plan->n_everywhere++;
		plan->wide = plan->misses_relation = true;
	}
}

/* The statement makes a relation of this name. */
void
mgrepl_ddl_on_new_relation(DdlPlan *plan, RangeVar *rv)
{
	Oid			namespace = RangeVarGetCreationNamespace(rv);
	char	   *schema;

	if (rv->relpersistence == RELPERSISTENCE_TEMP || isAnyTempNamespace(namespace))
	{
		plan->n_here++;
		return;
	}
	plan->n_everywhere++;
	schema = get_namespace_name(namespace);
	if (schema == NULL)
		plan->wide = true;
	else
		mgrepl_ddl_add_new_table_keys(plan, schema, rv->relname);
}

/* The statement makes a type, function or the like of this name. */
void
mgrepl_ddl_on_new_name(DdlPlan *plan, List *names)
{
	char	   *name;

	plan->wide = true;
	if (isAnyTempNamespace(QualifiedNameGetCreationNamespace(names, &name)))
		plan->n_here++;
	else
		plan->n_everywhere++;
}

/* column%TYPE of a temporary table: the function gets the type, but other nodes would look for the table. */
static void
on_column_type(DdlPlan *plan, TypeName *type)
{
	RangeVar   *rv;
	Oid			relid;

	if (type == NULL || !type->pct_type || list_length(type->names) < 2)
		return;
	rv = makeRangeVarFromNameList(list_truncate(list_copy(type->names), list_length(type->names) - 1));
	relid = RangeVarGetRelid(rv, NoLock, true);
	if (OidIsValid(relid) && get_rel_persistence(relid) == RELPERSISTENCE_TEMP)
		mgrepl_ddl_refuse(plan, "takes a type from a temporary table, which other nodes do not have", "Specify the type explicitly.");
	else if (mgrepl_ddl_is_numbered_toast(relid))
		mgrepl_ddl_refuse(plan, "takes a type from a TOAST table, whose name differs between nodes", "Specify the type explicitly.");
}

static void
on_argument_types(DdlPlan *plan, Node *object)
{
	ListCell   *lc;

	if (object != NULL && IsA(object, ObjectWithArgs))
		foreach(lc, ((ObjectWithArgs *) object)->objargs)
			on_column_type(plan, lfirst(lc));
}

/* IF EXISTS finds nothing with such an argument.  On other nodes the type's name can mean a permanent type. */
static bool
takes_temporary_type(Node *object)
{
	ListCell   *lc;

	foreach(lc, IsA(object, ObjectWithArgs) ? ((ObjectWithArgs *) object)->objargs : NIL)
		if (mgrepl_ddl_is_temporary_type_name(lfirst(lc)))
			return true;
	return false;
}

/* It would be in a schema that all nodes have, and that all sessions here see, on this node alone (decision 0024). */
static void
on_function_of_temporary_type(DdlPlan *plan)
{
	plan->n_here++;
	plan->n_everywhere = 0;
	if (!mgrepl_local_functions)
		mgrepl_ddl_refuse(plan, "takes or returns a temporary type, which other nodes do not have",
						  "Create the function in pg_temp, or use a permanent type. Use SET mgrepl.local_functions = on to create it on this node only.");
}

void
mgrepl_ddl_plan_create_function(DdlPlan *plan, Node *parsetree)
{
	CreateFunctionStmt *stmt = castNode(CreateFunctionStmt, parsetree);
	ListCell   *lc;

	mgrepl_ddl_on_new_name(plan, stmt->funcname);
	if (plan->n_here > 0)
		return;
	on_column_type(plan, stmt->returnType);
	foreach(lc, stmt->parameters)
		on_column_type(plan, lfirst_node(FunctionParameter, lc)->argType);
	if (mgrepl_ddl_makes_temporary_function(stmt))
		on_function_of_temporary_type(plan);
}

/* Only relations and types are found there without the schema. */
static bool
names_temporary_schema(List *names)
{
	char	   *schema;
	char	   *name;

	DeconstructQualifiedName(names, &schema, &name);
	return schema != NULL && isAnyTempNamespace(LookupNamespaceNoError(schema));
}

/* A collation or a text search configuration: the copy does not depend on its original. */
static bool
copies_temporary(DefElem *option)
{
	return option->arg != NULL && (strcmp(option->defname, "from") == 0 || strcmp(option->defname, "copy") == 0) &&
		names_temporary_schema(defGetQualifiedName(option));
}

/* CREATE AGGREGATE, OPERATOR, TYPE and the like. */
void
mgrepl_ddl_plan_define(DdlPlan *plan, Node *parsetree)
{
	DefineStmt *stmt = castNode(DefineStmt, parsetree);
	List	   *arguments = stmt->kind == OBJECT_AGGREGATE && !stmt->oldstyle ? linitial_node(List, stmt->args) : NIL;
	bool		takes = false;
	bool		uses = false;
	ListCell   *lc;

	mgrepl_ddl_on_new_name(plan, stmt->defnames);
	if (plan->n_here > 0)
		return;
	foreach(lc, arguments)
	{
		TypeName   *type = lfirst_node(FunctionParameter, lc)->argType;

		on_column_type(plan, type);
		takes |= mgrepl_ddl_is_temporary_type_name(type);
	}
	foreach(lc, stmt->definition)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (copies_temporary(option))
			mgrepl_ddl_refuse(plan, "copies a temporary object, which other nodes do not have", "Copy a permanent object, or create the new object in pg_temp.");
		if (option->arg == NULL || !IsA(option->arg, TypeName))
			continue;
		on_column_type(plan, (TypeName *) option->arg);
		uses |= mgrepl_ddl_is_temporary_type_name((TypeName *) option->arg);
	}
	if (takes)
		on_function_of_temporary_type(plan);
	else if (uses)
		mgrepl_ddl_refuse(plan, "uses a temporary type, which other nodes do not have", "Use a permanent type, or create the object in pg_temp.");
}

/*
 * PostgreSQL finds the default class of a type, and the members of a family, in whichever schema
 * they are.  A temporary one would decide for all sessions of this node, and for its appliers, how
 * values are indexed and how keys are hashed.
 */
void
mgrepl_ddl_plan_operator_class(DdlPlan *plan, Node *parsetree)
{
	CreateOpClassStmt *stmt = castNode(CreateOpClassStmt, parsetree);
	Oid			method = get_index_am_oid(stmt->amname, true);
	Oid			type;
	ObjectAddress family;

	mgrepl_ddl_on_new_name(plan, stmt->opclassname);
	if (plan->n_here == 0 || !OidIsValid(method))
		return;
	type = LookupTypeNameOid(NULL, stmt->datatype, true);
	if (stmt->isDefault && OidIsValid(type) && !mgrepl_ddl_is_temporary_type(type))
		mgrepl_ddl_refuse(plan, "would make a temporary operator class the default for all sessions, on this node only",
						  "Omit DEFAULT, or create the operator class in a permanent schema.");
	ObjectAddressSet(family, OperatorFamilyRelationId, stmt->opfamilyname != NIL ? get_opfamily_oid(method, stmt->opfamilyname, true) : InvalidOid);
	if (OidIsValid(family.objectId) && !isAnyTempNamespace(mgrepl_ddl_schema_of(&family)))
		mgrepl_ddl_refuse(plan, "would add the members of a temporary operator class to a permanent operator family, on this node only",
						  "Use an operator family in pg_temp, or create the operator class in a permanent schema.");
}

static void
on_members(DdlPlan *plan, List *items)
{
	ListCell   *lc;

	foreach(lc, items)
		on_argument_types(plan, (Node *) lfirst_node(CreateOpClassItem, lc)->name);
}

void
mgrepl_ddl_look_for_passing_names(DdlPlan *plan, Node *parsetree)
{
	ListCell   *lc;

	/*
	 * The query of CREATE TABLE AS does not travel.  The parser can drop a collation in any statement.  A command
	 * of ALTER TABLE can undo an earlier one, and statistics that exist have their expressions read all the same.
	 */
	if (plan->contents != DDL_CONTENTS_TABLE &&
		(mgrepl_ddl_names_temporary(plan->text, !IsA(parsetree, AlterTableStmt) && !IsA(parsetree, CreateStatsStmt)) ||
		 mgrepl_ddl_casts_to_temporary(plan->text)))
		mgrepl_ddl_refuse(plan, "names a temporary object, which other nodes do not have", "Use a permanent object.");
	switch (nodeTag(parsetree))
	{
		case T_CreateRangeStmt:
			foreach(lc, ((CreateRangeStmt *) parsetree)->params)
			{
				Node	   *value = lfirst_node(DefElem, lc)->arg;

				if (value != NULL && IsA(value, TypeName))
					on_column_type(plan, (TypeName *) value);
			}
			break;
		case T_CreateCastStmt:
			on_argument_types(plan, (Node *) ((CreateCastStmt *) parsetree)->func);
			break;
		case T_CreateOpClassStmt:
			on_members(plan, ((CreateOpClassStmt *) parsetree)->items);
			break;
		case T_AlterOpFamilyStmt:
			on_members(plan, ((AlterOpFamilyStmt *) parsetree)->items);
			break;
		case T_AlterTSConfigurationStmt:
			foreach(lc, ((AlterTSConfigurationStmt *) parsetree)->dicts)
				if (names_temporary_schema(lfirst(lc)))
					mgrepl_ddl_refuse(plan, "names a temporary dictionary, which other nodes do not have", "Use a permanent object.");
			break;
		default:
			break;
	}
}

/* LIKE makes permanent copies of temporary statistics.  An applier drops those of its node first. */
void
mgrepl_ddl_on_copied(DdlPlan *plan, Oid relid, const TableLikeClause *like)
{
	if (OidIsValid(relid) && (like->options & CREATE_TABLE_LIKE_STATISTICS) != 0 && mgrepl_ddl_temporary_statistics(relid) != NIL)
		mgrepl_ddl_refuse(plan, "would copy temporary statistics, which other nodes do not have", "Drop the temporary statistics, or specify EXCLUDING STATISTICS.");
}

/* Any object that the grammar can name. */
void
mgrepl_ddl_on_object(DdlPlan *plan, ObjectType type, Node *object)
{
	Relation	rel = NULL;
	ObjectAddress address;
	bool		here = false;

	plan->wide = true;
	if (names_numbered_schema(object))
	{
		refuse_numbered_schema(plan);
		return;
	}

	/*
	 * ALTER TYPE and ALTER DOMAIN bring the bare name where COMMENT and DROP
	 * bring a TypeName; a constraint's name comes apart from its domain's.
	 */
	if ((type == OBJECT_TYPE || type == OBJECT_DOMAIN || type == OBJECT_DOMCONSTRAINT) && IsA(object, List) &&
		IsA(linitial((List *) object), String))
	{
		object = (Node *) makeTypeNameFromNameList((List *) object);
		type = OBJECT_TYPE;
	}
	address = get_object_address(type, object, &rel, AccessShareLock, true);
	if (OidIsValid(address.objectId))
	{
		Oid			namespace = rel != NULL ? RelationGetNamespace(rel) :
			address.classId == NamespaceRelationId ? address.objectId : mgrepl_ddl_schema_of(&address);

		here = (OidIsValid(namespace) && isAnyTempNamespace(namespace)) || (rel != NULL && mgrepl_ddl_is_numbered_toast(RelationGetRelid(rel))) ||
			(address.classId == ProcedureRelationId && mgrepl_ddl_is_temporary_function(address.objectId));

		/* Only relations and types are found in a temporary schema without its name. */
		if (here && (rel != NULL || address.classId == TypeRelationId))
			note_temporary(plan, rel != NULL ? RelationRelationId : TypeRelationId, rel != NULL ? RelationGetRelid(rel) : address.objectId);
		if (IsSharedRelation(address.classId))
			UnlockSharedObject(address.classId, address.objectId, 0, AccessShareLock);
		else if (address.classId != RelationRelationId)
			UnlockDatabaseObject(address.classId, address.objectId, 0, AccessShareLock);
	}
	else
		here = takes_temporary_type(object);
	if (rel != NULL)
		relation_close(rel, AccessShareLock);
	if (here)
		plan->n_here++;
	else
	{
		plan->n_everywhere++;
		on_argument_types(plan, object);
	}
}

void
mgrepl_ddl_on_type(DdlPlan *plan, List *names)
{
	mgrepl_ddl_on_object(plan, OBJECT_TYPE, (Node *) makeTypeNameFromNameList(names));
}

void
mgrepl_ddl_on_schemas(DdlPlan *plan, List *names)
{
	ListCell   *lc;

	plan->wide = true;
	foreach(lc, names)
	{
		Oid			schema = LookupNamespaceNoError(strVal(lfirst(lc)));

		if (OidIsValid(schema) && isAnyTempNamespace(schema))
			plan->n_here++;
		else
			plan->n_everywhere++;
	}
}

static bool
has_persistence(RangeVar *rv, char persistence)
{
	Oid			relid = RangeVarGetRelid(rv, NoLock, true);

	return OidIsValid(relid) && get_rel_persistence(relid) == persistence;
}

/* Another table that has to be everywhere as well: if it is temporary, PostgreSQL says what is wrong with that. */
void
mgrepl_ddl_on_partner(DdlPlan *plan, RangeVar *rv)
{
	int			n_here = plan->n_here;

	mgrepl_ddl_on_relation(plan, rv);
	plan->n_here = n_here;
}

/* The tables that these constraints reference get triggers. */
void
mgrepl_ddl_on_foreign_keys(DdlPlan *plan, List *constraints)
{
	bool		lets_lock_rows = plan->lets_lock_rows;
	ListCell   *lc;

	foreach(lc, constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, lc);

		if (constraint->contype != CONSTR_FOREIGN || constraint->pktable == NULL)
			continue;
		if (plan->unlogged && has_persistence(constraint->pktable, RELPERSISTENCE_PERMANENT))
		{
			mgrepl_ddl_refuse(plan, "would make an unlogged table, whose rows exist on one node only, reference a replicated table",
							  "Use a logged table.");
			return;
		}

		/* PostgreSQL's own error would puzzle a user who has specified UNLOGGED. */
		if (!plan->unlogged && (mgrepl_is_transparent() || mgrepl_unlogged_is_ruled_out()) &&
			has_persistence(constraint->pktable, RELPERSISTENCE_UNLOGGED))
		{
			mgrepl_ddl_refuse(plan, "would make a replicated table reference an unlogged table",
							  "New tables are always logged. "
							  "Run ALTER TABLE ... SET LOGGED on the referenced table first.");
			return;
		}
		plan->lets_lock_rows = true;
		mgrepl_ddl_on_partner(plan, constraint->pktable);
		plan->lets_lock_rows = lets_lock_rows;
	}
}
