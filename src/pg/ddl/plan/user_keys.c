/*
 * pg/ddl/plan/user_keys.c - see user_keys.h.
 *
 * The search alternates between pg_depend and the bodies of all user functions, until neither
 * yields a new user.  Bodies are searched for words, so a column of the same name counts too.
 *
 * An unqualified name in a body can mean the changed object, even if the function is in another
 * schema.  Taking all such functions would make tenants with equal schemas conflict.  The name has
 * that meaning only while the object's schema is in the search path, so the change excludes the
 * DDL that can have it there instead.  That is useless for "public", which is in almost any path.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/operator_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/user_keys.h"
#include "pg/util/extension.h"
#include "pg/writeset/key_hash.h"

/* Each name costs a pass over all bodies.  A statement that needs more stays wide. */
#define SEARCHES_MAX	200

typedef enum Sought
{
	SOUGHT_OBJECT,				/* a function, type or view */
	SOUGHT_SCHEMA,				/* a schema that changes; its own functions are covered */
	SOUGHT_PATH					/* a schema whose lookups are taken */
} Sought;

/* A name to search for in function bodies */
typedef struct Search
{
	Sought		kind;
	Oid			schema;
	const char *schema_name;
	const char *name;			/* for a schema, its name again */
	Oid			role;			/* for SOUGHT_PATH, the role that finds the schema as "$user" */
} Search;

typedef struct Users
{
	DdlPlan    *plan;
	DdlChange	change;			/* what happens to the users that are found now */
	Oid			schema;			/* the schema that changes, or InvalidOid */
	List	   *seen;			/* of ObjectAddress */
	List	   *pending;		/* those of them whose dependents have yet to be visited */
	List	   *searches;		/* of Search, both finished and pending */
	bool		are_taken;
} Users;

void
mgrepl_ddl_take_written_name(DdlPlan *plan, const char *schema, const char *name)
{
	if (schema != NULL && name != NULL)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(schema, name), MG_KEY_UPDATE);
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_renaming(), MG_KEY_KEY_SHARE);
}

void
mgrepl_ddl_take_contents(DdlPlan *plan, const char *schema)
{
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_table(schema, ""), MG_KEY_UPDATE);
}

/* ---- the work lists ---- */

/* Queues an object for a visit of its dependents.  Returns false if it was queued before. */
static bool
follow(Users *all, Oid class, Oid oid)
{
	ObjectAddress *object;
	ListCell   *cell;

	foreach(cell, all->seen)
	{
		object = lfirst(cell);
		if (object->classId == class && object->objectId == oid)
			return false;
	}
	object = palloc(sizeof(ObjectAddress));
	ObjectAddressSet(*object, class, oid);
	all->seen = lappend(all->seen, object);
	all->pending = lappend(all->pending, object);
	return true;
}

static bool
has_search(const Users *all, Sought kind, Oid schema, const char *name)
{
	ListCell   *cell;

	foreach(cell, all->searches)
	{
		const Search *search = lfirst(cell);

		if (search->kind == kind && search->schema == schema && strcmp(search->name, name) == 0)
			return true;
	}
	return false;
}

/* Queues a search.  "name" is NULL for a schema. */
static void
search_for(Users *all, Sought kind, Oid schema, const char *name)
{
	const char *schema_name = get_namespace_name(schema);
	Search	   *search;

	if (kind != SOUGHT_OBJECT)
		name = schema_name;

	/* Quotes and backslashes can be escaped in a body. */
	if (schema_name == NULL || name == NULL || strpbrk(schema_name, "\"'\\") != NULL ||
		strpbrk(name, "\"'\\") != NULL || list_length(all->searches) >= SEARCHES_MAX)
		all->are_taken = false;
	if (!all->are_taken || isAnyTempNamespace(schema) || has_search(all, kind, schema, name))
		return;
	search = palloc(sizeof(Search));
	*search = (Search) {kind, schema, schema_name, name, get_role_oid(schema_name, true)};
	all->searches = lappend(all->searches, search);
}

static bool
take_lookups(Users *all, Oid schema)
{
	const char *name = get_namespace_name(schema);

	if (name == NULL || strcmp(name, "public") == 0 || IsReservedName(name))
		return false;
	mgrepl_ddl_take_contents(all->plan, name);
	search_for(all, SOUGHT_PATH, schema, NULL);
	return true;
}

/* ---- dependents ---- */

/* No applier runs such a function, and no other function can call it. */
static bool
is_trigger_type(Oid type)
{
	return type == TRIGGEROID || type == EVENT_TRIGGEROID;
}

static bool
is_trigger_function(const ObjectAddress *object)
{
	return object->classId == ProcedureRelationId &&
		is_trigger_type(get_func_rettype(object->objectId));
}

static void
take_name_in_rows(Users *all, const ObjectAddress *object)
{
	if (all->change >= CHANGE_NAME)
		mgrepl_ddl_take_written_name(all->plan, get_namespace_name(mgrepl_ddl_schema_of(object)),
									 mgrepl_ddl_name_of_object(object));
}

static void
take_function_or_type(Users *all, const ObjectAddress *object)
{
	take_name_in_rows(all, object);
	all->are_taken &= mgrepl_ddl_take_object(all->plan, object);
	if (all->change >= CHANGE_MEANING && !is_trigger_function(object))
		search_for(all, SOUGHT_OBJECT, mgrepl_ddl_schema_of(object),
				   mgrepl_ddl_name_of_object(object));
}

/* "user" is the relation, or a part of it. */
static void
take_relation(Users *all, const ObjectAddress *user, Oid relid)
{
	ObjectAddress relation = {RelationRelationId, relid, 0};
	char		kind = get_rel_relkind(relid);
	bool		cascades = all->change == CHANGE_CASCADES && user->classId != TriggerRelationId;

	all->are_taken &= mgrepl_ddl_take_object(all->plan, &relation);
	if (all->change < CHANGE_MEANING)
		return;

	/* A view changes with its rule.  CASCADE can drop the owner of any part, such as a column. */
	if (cascades || user->classId == RewriteRelationId)
		(void) follow(all, RelationRelationId, relid);
	if (kind == RELKIND_VIEW || kind == RELKIND_COMPOSITE_TYPE)
		search_for(all, SOUGHT_OBJECT, get_rel_namespace(relid), get_rel_name(relid));

	/* Rows can name these.  Tables get their keys from mgrepl_ddl_reached() and their locks. */
	if (cascades && get_rel_persistence(relid) != RELPERSISTENCE_TEMP &&
		(kind == RELKIND_VIEW || kind == RELKIND_MATVIEW || kind == RELKIND_COMPOSITE_TYPE ||
		 kind == RELKIND_FOREIGN_TABLE))
		mgrepl_ddl_add_relation_keys(all->plan, relid);
}

static void
take_domain_of(Users *all, Oid constraint)
{
	ObjectAddress domain = {TypeRelationId, InvalidOid, 0};

	domain.objectId = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_contypid,
									  ObjectIdGetDatum(constraint));
	if (!OidIsValid(domain.objectId))
		all->are_taken = false;
	else if (mgrepl_ddl_schema_of(&domain) != all->schema &&
			 follow(all, TypeRelationId, domain.objectId))
		take_function_or_type(all, &domain);
}

/* Internal triggers, default privileges and the cast of a range go with an object that is taken. */
static bool
is_subordinate(const ObjectAddress *user, Oid schema)
{
	return user->classId == TriggerRelationId || user->classId == DefaultAclRelationId ||
		(user->classId == CastRelationId && OidIsValid(schema));
}

/* Rows name an operator together with its argument types, so a change of names stays wide. */
static bool
take_operator_user(Users *all, const ObjectAddress *user)
{
	if (all->change > CHANGE_MEANING || !mgrepl_ddl_is_operator_catalog(user->classId))
		return false;
	mgrepl_ddl_take_operators(all->plan);
	return true;
}

static void
take_user(Users *all, const ObjectAddress *user, Oid schema)
{
	Oid			relid = mgrepl_ddl_relation_of(user);
	bool		is_type = user->classId == TypeRelationId;
	Oid			element = is_type ? get_element_type(user->objectId) : InvalidOid;

	if (!OidIsValid(relid) && user->classId == ConstraintRelationId)
		take_domain_of(all, user->objectId);
	else if (!OidIsValid(relid) && !is_type && user->classId != ProcedureRelationId)
		all->are_taken &= is_subordinate(user, schema) || take_operator_user(all, user);
	else if (IsToastNamespace(schema) || (OidIsValid(schema) && schema == all->schema))
		return;
	else if (OidIsValid(relid))
		take_relation(all, user, relid);
	else if (!OidIsValid(element))
		take_function_or_type(all, user);
	else if (get_typtype(element) != TYPTYPE_COMPOSITE ||
			 get_rel_relkind(get_typ_typrelid(element)) == RELKIND_COMPOSITE_TYPE)
		take_name_in_rows(all, user);	/* an array has the name key of its element */
}

/* CASCADE drops the whole extension if it reaches a member. */
static void
check_extension(Users *all, const ObjectAddress *object)
{
	if (all->change == CHANGE_CASCADES &&
		OidIsValid(getExtensionOfObject(object->classId, object->objectId)))
		all->are_taken = false;
}

static bool
visit_user(const ObjectAddress *user, Oid schema, void *arg)
{
	Users	   *all = arg;

	if (all->are_taken)
	{
		check_extension(all, user);
		take_user(all, user, schema);
	}
	return all->are_taken;
}

static void
take_dependents(Users *all)
{
	while (all->are_taken && all->pending != NIL)
	{
		List	   *start = all->pending;
		ListCell   *cell;

		all->pending = NIL;
		foreach(cell, start)
			check_extension(all, lfirst(cell));
		mgrepl_ddl_follow_dependents(start, visit_user, all);
	}
}

/* ---- function bodies ---- */

typedef struct Function
{
	Form_pg_proc form;
	char	   *body;
	char	   *settings;		/* its SET clauses */
} Function;

static bool
is_in_word(char c)
{
	return isalnum((unsigned char) c) || c == '_';
}

static bool
contains_word(const char *text, const char *word)
{
	for (const char *at = text; (at = strcasestr(at, word)) != NULL; at++)
		if ((at == text || !is_in_word(at[-1])) && !is_in_word(at[strlen(word)]))
			return true;
	return false;
}

static bool
mentions(const Function *function, const char *word)
{
	return contains_word(function->body, word) || contains_word(function->settings, word);
}

/* Can the function look up names in the schema, whatever the path and role of its caller are? */
static bool
chooses_schema(const Function *function, const Search *search)
{
	return mentions(function, search->schema_name) ||
		(function->form->prosecdef && function->form->proowner == search->role);
}

/* Returns true if the function must be taken.  May take the lookups in a schema instead. */
static bool
is_user(Users *all, const Function *function, const Search *search)
{
	bool		is_inside = function->form->pronamespace == search->schema;

	switch (search->kind)
	{
		case SOUGHT_OBJECT:
			return contains_word(function->body, search->name) &&
				(is_inside || mentions(function, search->schema_name) ||
				 !take_lookups(all, search->schema));
		case SOUGHT_SCHEMA:
			return !is_inside && mentions(function, search->name);
		case SOUGHT_PATH:
			return chooses_schema(function, search);
	}
	pg_unreachable();
}

static void
take_function(Users *all, const Function *function, const Search *search)
{
	ObjectAddress address = {ProcedureRelationId, function->form->oid, 0};

	if (!follow(all, ProcedureRelationId, address.objectId))
		return;

	/* The schema's key and this very search cover the callers of its own functions. */
	if (search->kind != SOUGHT_PATH || function->form->pronamespace != search->schema)
		take_function_or_type(all, &address);
}

static char *
column_text(Relation catalog, HeapTuple row, AttrNumber column, Oid output)
{
	bool		isnull;
	Datum		value = heap_getattr(row, column, RelationGetDescr(catalog), &isnull);

	return isnull ? pstrdup("") : OidOutputFunctionCall(output, value);
}

/* Runs the searches from "first" to before "end" in one pass over pg_proc. */
static void
search_bodies(Users *all, int first, int end)
{
	Oid			own_schema = get_namespace_oid(OWN_EXTENSION, true);
	Relation	catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE,
				ObjectIdGetDatum(FirstNormalObjectId));
	scan = systable_beginscan(catalog, ProcedureOidIndexId, true, NULL, 1, &key);
	while (all->are_taken && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Function	function = {.form = (Form_pg_proc) GETSTRUCT(row)};

		CHECK_FOR_INTERRUPTS();
		if (function.form->pronamespace == own_schema || is_trigger_type(function.form->prorettype))
			continue;
		function.body = column_text(catalog, row, Anum_pg_proc_prosrc, F_TEXTOUT);
		function.settings = column_text(catalog, row, Anum_pg_proc_proconfig, F_ARRAY_OUT);
		for (int i = first; i < end; i++)
			if (is_user(all, &function, list_nth(all->searches, i)))
				take_function(all, &function, list_nth(all->searches, i));
		pfree(function.body);
		pfree(function.settings);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* Works off both lists, and returns whether all users have keys. */
static bool
take_users(Users *all)
{
	/* A large migration must not read all function bodies for each of its statements. */
	if (all->searches != NIL && !all->plan->by_name)
		return false;
	take_dependents(all);

	/* A function that only mentions the object is neither renamed nor dropped with it. */
	all->change = Min(all->change, CHANGE_MEANING);
	for (int done = 0; all->are_taken && done < list_length(all->searches);)
	{
		int			end = list_length(all->searches);

		search_bodies(all, done, end);
		take_dependents(all);
		done = end;
	}
	return all->are_taken;
}

/* ---- entry points ---- */

static void
take_changed(Users *all, const ObjectAddress *object)
{
	take_function_or_type(all, object);
	if (all->change != CHANGE_ROW &&
		!(all->change == CHANGE_MEANING && is_trigger_function(object)))
		(void) follow(all, object->classId, object->objectId);
}

bool
mgrepl_ddl_take_with_users(DdlPlan *plan, const List *objects, DdlChange change)
{
	Users		all = {.plan = plan, .change = change, .are_taken = true};
	ListCell   *cell;

	foreach(cell, objects)
		if (all.are_taken)
			take_changed(&all, lfirst(cell));
	return take_users(&all);
}

bool
mgrepl_ddl_take_schema_users(DdlPlan *plan, Oid schema, DdlChange change)
{
	Users		all = {.plan = plan, .change = change, .schema = schema, .are_taken = true};

	if (change == CHANGE_ROW)
		return true;
	search_for(&all, SOUGHT_SCHEMA, schema, NULL);
	(void) follow(&all, NamespaceRelationId, schema);
	return take_users(&all);
}

bool
mgrepl_ddl_take_lookups(DdlPlan *plan, Oid schema)
{
	Users		all = {.plan = plan, .change = CHANGE_MEANING, .are_taken = true};

	return take_lookups(&all, schema) && take_users(&all);
}

/*
 * Appends the objects of this name in all schemas.  The cache is not used, because PostgreSQL 15
 * would keep a list for each name in a migration, and searches these lists linearly.
 */
static List *
with_named(List *objects, Oid class, Oid index, const char *name)
{
	Relation	catalog = table_open(class, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, get_object_attnum_name(class), BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(name));
	scan = systable_beginscan(catalog, index, true, NULL, 1, &key);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		ObjectAddress *object = palloc(sizeof(ObjectAddress));
		bool		isnull;

		ObjectAddressSet(*object, class,
						 DatumGetObjectId(heap_getattr(row, get_object_attnum_oid(class),
													   RelationGetDescr(catalog), &isnull)));
		objects = lappend(objects, object);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return objects;
}

/* The objects of mgrepl and of the information schema have common names, and are in no path. */
static bool
may_be_hidden(const ObjectAddress *object, Oid schema)
{
	return !is_trigger_function(object) && !isAnyTempNamespace(schema) &&
		schema != get_namespace_oid(OWN_EXTENSION, true) &&
		schema != get_namespace_oid("information_schema", true);
}

/*
 * A call can mean a function or a cast, so both kinds of namesakes count.  A large migration does
 * not search for those in other schemas, because it takes its whole schema instead of the name.
 */
bool
mgrepl_ddl_take_namesakes(DdlPlan *plan, Oid schema, const char *name)
{
	Users		all = {.plan = plan, .change = CHANGE_MEANING, .are_taken = true};
	const char *schema_name = get_namespace_name(schema);
	List	   *namesakes = with_named(NIL, ProcedureRelationId, ProcedureNameArgsNspIndexId, name);
	ListCell   *cell;

	if (schema_name == NULL || IsReservedName(schema_name))
		return false;
	mgrepl_ddl_add_name(plan, schema_name, name, MG_KEY_UPDATE);
	foreach(cell, with_named(namesakes, TypeRelationId, TypeNameNspIndexId, name))
	{
		const ObjectAddress *namesake = lfirst(cell);
		Oid			home = mgrepl_ddl_schema_of(namesake);

		if (!all.are_taken)
			break;

		/* Mentions of built-in objects have no keys. */
		if (IsCatalogNamespace(home))
			all.are_taken &= take_lookups(&all, schema);
		else if (home == schema && namesake->classId == ProcedureRelationId)
			take_changed(&all, namesake);
		else if (home != schema && plan->by_name && may_be_hidden(namesake, home))
			search_for(&all, SOUGHT_OBJECT, schema, name);
	}
	return take_users(&all);
}
