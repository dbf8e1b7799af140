/*
 * pg/ddl/plan/name_keys.c - see name_keys.h.
 *
 * Mentions are found in the text, because strings name objects too, and PostgreSQL records no
 * dependency for some uses.  A column that has the name of a table therefore counts as a mention.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "common/keywords.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/lock/held_locks.h"
#include "pg/node/shmem.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/key_hash.h"

/* Each key needs a local lock and a place among MGREPL_RESERVED_MAX. */
#define TRANSACTION_KEYS	300

void
mgrepl_ddl_choose_granularity(DdlPlan *plan)
{
	plan->queues = mgrepl_held_locks_apply();
	plan->by_name = plan->queues && mgrepl_xact()->takes_schemas_in == InvalidSubTransactionId;
}

void
mgrepl_ddl_review_granularity(const DdlPlan *plan)
{
	if (mgrepl_xact()->takes_schemas_in != InvalidSubTransactionId)
		return;
	if (plan->wide || plan->everything || mgrepl_reservation_size() > TRANSACTION_KEYS)
		mgrepl_xact()->takes_schemas_in = GetCurrentSubTransactionId();
}

void
mgrepl_ddl_roll_back_granularity(SubTransactionId from)
{
	if (mgrepl_xact()->takes_schemas_in >= from)
		mgrepl_xact()->takes_schemas_in = InvalidSubTransactionId;
}

/* ---- keys ---- */

static void
add_name_in(DdlPlan *plan, Oid namespace, const char *name, mg_key_strength strength)
{
	const char *schema = get_namespace_name(namespace);

	if (schema != NULL && name != NULL && !IsToastNamespace(namespace) &&
		!isAnyTempNamespace(namespace))
		mgrepl_ddl_add_name(plan, schema, name, strength);
}

/* The table of an index or of an owned sequence; otherwise the relation itself */
static Oid
whole_of(Oid relid)
{
	char		kind = get_rel_relkind(relid);
	Oid			table;
	int32		column;

	if (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX)
		return IndexGetRelation(relid, true);
	if (kind == RELKIND_SEQUENCE && (sequenceIsOwned(relid, DEPENDENCY_AUTO, &table, &column) ||
									 sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &table, &column)))
		return table;
	return relid;
}

void
mgrepl_ddl_take_name_of(DdlPlan *plan, Oid relid)
{
	mgrepl_ddl_add_relation_name(plan, relid, whole_of(relid));
}

static bool
scan_for_function(Oid namespace, const char *name)
{
	Relation	catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;
	bool		found = false;

	ScanKeyInit(&key, Anum_pg_proc_proname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	scan = systable_beginscan(catalog, ProcedureNameArgsNspIndexId, true, NULL, 1, &key);
	while (!found && HeapTupleIsValid(row = systable_getnext(scan)))
		found = ((Form_pg_proc) GETSTRUCT(row))->pronamespace == namespace;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/*
 * PostgreSQL 15 searches its cached lists linearly, and would keep one for each name in a
 * migration.  So the cache serves only keywords, which are few and recur in every statement.
 */
static bool
has_function(Oid namespace, const char *name)
{
	CatCList   *all;
	bool		found = false;

	if (ScanKeywordLookup(name, &ScanKeywords) < 0)
		return scan_for_function(namespace, name);
	all = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));
	for (int i = 0; i < all->n_members && !found; i++)
		found = ((Form_pg_proc) GETSTRUCT(&all->members[i]->tuple))->pronamespace == namespace;
	ReleaseSysCacheList(all);
	return found;
}

static bool
has_type(Oid namespace, const char *name)
{
	return SearchSysCacheExists2(TYPENAMENSP, CStringGetDatum(name), ObjectIdGetDatum(namespace));
}

char *
mgrepl_ddl_name_of_object(const ObjectAddress *object)
{
	HeapTuple	row;

	if (object->classId == NamespaceRelationId)
		return get_namespace_name(object->objectId);
	if (object->classId == ProcedureRelationId)
		return get_func_name(object->objectId);
	if (object->classId != TypeRelationId)
		return NULL;
	row = SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(object->objectId));
	return HeapTupleIsValid(row) ? NameStr(((Form_pg_type) GETSTRUCT(row))->typname) : NULL;
}

bool
mgrepl_ddl_take_object(DdlPlan *plan, const ObjectAddress *object)
{
	const char *name = mgrepl_ddl_name_of_object(object);
	Oid			namespace = mgrepl_ddl_schema_of(object);

	if (object->classId == RelationRelationId)
		mgrepl_ddl_take_name_of(plan, whole_of(object->objectId));
	else if (name == NULL)
		return false;
	else if (object->classId == NamespaceRelationId)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(name, ""), MG_KEY_UPDATE);
	else
		add_name_in(plan, namespace, name, MG_KEY_UPDATE);

	/* Mentions of built-in objects have no keys. */
	return !IsCatalogNamespace(namespace) && plan->n_keys <= DDL_KEYS_MAX;
}

/* ---- default privileges ---- */

bool
mgrepl_ddl_may_create(Node *parsetree)
{
	ListCell   *cell;

	switch (nodeTag(parsetree))
	{
		case T_AlterTableStmt:
			/* These can create a sequence. */
			foreach(cell, ((AlterTableStmt *) parsetree)->cmds)
				if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddColumn ||
					lfirst_node(AlterTableCmd, cell)->subtype == AT_AddIdentity)
					return true;
			return false;
		case T_IndexStmt:
		case T_ReindexStmt:
		case T_RefreshMatViewStmt:
		case T_TruncateStmt:
		case T_CreateTrigStmt:
		case T_CommentStmt:
		case T_GrantStmt:
		case T_AlterDefaultPrivilegesStmt:
		case T_RenameStmt:
		case T_DropStmt:
			return false;
		default:
			return true;
	}
}

void
mgrepl_ddl_add_schema_defaults(DdlPlan *plan, const char *schema, mg_key_strength strength)
{
	uint64		hash = mgrepl_hash_text("defaults", mgrepl_key_hash_object(schema, ""));
	uint64		whole = mgrepl_key_hash_table(schema, "");

	/* The schema's key covers it, so a migration of many schemas needs no further locks. */
	if (mgrepl_ddl_has_key(plan, mg_key_make(whole, MG_KEY_UPDATE)))
		return;
	if (strength == MG_KEY_UPDATE)
		mgrepl_ddl_add_key(plan, whole, MG_KEY_KEY_SHARE);
	mgrepl_ddl_add_key(plan, hash, strength);
}

/* ---- mentions ---- */

static void
share_schema(DdlPlan *plan, const char *name)
{
	if (name != NULL && !IsReservedName(name) && OidIsValid(get_namespace_oid(name, true)))
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_table(name, ""), MG_KEY_KEY_SHARE);
}

/* A function that the statement runs as the user or as a table's owner can search "$user". */
static void
share_schemas_of_roles(DdlPlan *plan)
{
	List	   *roles = list_make1_oid(GetUserId());
	ListCell   *cell;

	foreach(cell, plan->stopped)
		roles = list_append_unique_oid(roles, GetSysCacheOid1(RELOID, Anum_pg_class_relowner,
															  ObjectIdGetDatum(lfirst_oid(cell))));
	foreach(cell, roles)
		share_schema(plan, GetUserNameFromId(lfirst_oid(cell), true));
	list_free(roles);
}

/* A schema of search_path that is absent or unusable now could hide objects from an applier. */
static void
share_path(DdlPlan *plan, const Oid *path, int n, bool creates)
{
	List	   *names;
	ListCell   *cell;

	if (!SplitIdentifierString(pstrdup(namespace_search_path), ',', &names))
		elog(ERROR, "invalid list syntax");
	foreach(cell, names)
	{
		const char *name = strcmp(lfirst(cell), "$user") == 0 ?
			GetUserNameFromId(GetUserId(), false) : lfirst(cell);
		Oid			schema = get_namespace_oid(name, true);
		bool		is_used = false;

		for (int i = 0; i < n; i++)
			is_used |= path[i] == schema;
		if (!is_used)
		{
			mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(name, ""), MG_KEY_KEY_SHARE);
			share_schema(plan, name);	/* a table's owner may be able to use it */
		}
		else if (creates)
			mgrepl_ddl_add_schema_defaults(plan, name, MG_KEY_KEY_SHARE);
	}
}

/* A new object in an earlier schema would hide the one found, and a new function in any schema. */
static void
share_in_path(DdlPlan *plan, const Oid *path, int n, const char *name)
{
	int			searched = 0;

	for (int i = 0; i < n; i++)
	{
		Oid			relid = get_relname_relid(name, path[i]);

		if (OidIsValid(relid) || has_type(path[i], name))
			searched = Max(searched, i + 1);
		if (IsCatalogNamespace(path[i]))
			continue;
		if (has_function(path[i], name))
			searched = n;
		if (!OidIsValid(relid))
			continue;
		add_name_in(plan, path[i], get_rel_name(whole_of(relid)), MG_KEY_KEY_SHARE);
		if (!isAnyTempNamespace(path[i]))
			mgrepl_ddl_share_ancestors(plan, whole_of(relid));
	}
	for (int i = 0; i < searched; i++)
		if (!IsCatalogNamespace(path[i]))
			add_name_in(plan, path[i], name, MG_KEY_KEY_SHARE);
}

/* A function that sets search_path can find its names in any schema that it mentions. */
static void
share_own_path(DdlPlan *plan, const List *words)
{
	bool		sets_path = false;
	List	   *schemas = NIL;
	ListCell   *cell;
	ListCell   *schema;

	foreach(cell, words)
		sets_path |= strcmp(((MgWord *) lfirst(cell))->name, "search_path") == 0;
	foreach(cell, sets_path ? words : NIL)
		schemas = list_append_unique_oid(schemas,
										 get_namespace_oid(((MgWord *) lfirst(cell))->name, true));
	foreach(schema, list_delete_oid(schemas, InvalidOid))
	{
		share_schema(plan, get_namespace_name(lfirst_oid(schema)));
		foreach(cell, words)
			share_in_path(plan, &lfirst_oid(schema), 1, ((MgWord *) lfirst(cell))->name);
	}
}

void
mgrepl_ddl_share_mentioned(DdlPlan *plan, Node *parsetree)
{
	int			n = fetch_search_path_array(NULL, 0);
	Oid		   *path = palloc(n * sizeof(Oid));
	bool		creates = mgrepl_ddl_may_create(parsetree);
	List	   *words = NIL;
	ListCell   *cell;

	n = Min(n, fetch_search_path_array(path, n));
	share_path(plan, path, n, creates);
	share_schemas_of_roles(plan);
	plan->wide |= !mgrepl_ddl_words_of(plan->text, !IsA(parsetree, CommentStmt), &words);
	foreach(cell, words)
	{
		const MgWord *word = lfirst(cell);
		Oid			schema = word->qualifier != NULL ?
			get_namespace_oid(word->qualifier, true) : InvalidOid;

		if (OidIsValid(schema) && creates)
			mgrepl_ddl_add_schema_defaults(plan, word->qualifier, MG_KEY_KEY_SHARE);
		if (OidIsValid(schema))
			share_in_path(plan, &schema, 1, word->name);
		else
			share_in_path(plan, path, n, word->name);
	}
	if (IsA(parsetree, CreateFunctionStmt) || IsA(parsetree, AlterFunctionStmt))
		share_own_path(plan, words);
	list_free_deep(words);
	pfree(path);
}

/* ---- statements that need not be wide ---- */

typedef struct Dependents
{
	DdlPlan    *plan;
	Oid			relid;
	bool		cascades;
	bool		are_named;		/* each is a part of a relation whose name is taken */
	List	   *relations;		/* the first one, and the views that CASCADE drops with it */
} Dependents;

static bool
is_shared_view(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_VIEW || kind == RELKIND_MATVIEW) &&
		!isAnyTempNamespace(get_rel_namespace(relid));
}

static bool
take_dependent(const ObjectAddress *object, Oid schema, void *arg)
{
	Dependents *all = arg;
	Oid			relid = whole_of(mgrepl_ddl_relation_of(object));
	bool		is_other = relid != all->relid;

	/* Array types and internal triggers belong to objects that are visited, too. */
	if ((object->classId == TypeRelationId && OidIsValid(get_element_type(object->objectId))) ||
		(object->classId == TriggerRelationId && !OidIsValid(relid)))
		return all->are_named;
	if (object->classId == RewriteRelationId && is_other && all->cascades)
	{
		all->are_named &= is_shared_view(relid);
		all->relations = list_append_unique_oid(all->relations, relid);
	}
	if (!OidIsValid(relid) ||
		(object->classId == RelationRelationId && object->objectId == relid && is_other &&
		 !get_rel_relispartition(relid) && get_rel_relkind(relid) != RELKIND_TOASTVALUE))
		all->are_named = false;
	else
		mgrepl_ddl_take_name_of(all->plan, relid);
	return all->are_named;
}

static bool
take_relation(DdlPlan *plan, const RangeVar *name)
{
	Oid			relid = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

	if (!OidIsValid(relid) || IsCatalogRelationOid(relid))
		return false;
	mgrepl_ddl_take_name_of(plan, whole_of(relid));
	return true;
}

/* Rows with regclass values rely on the relation's own key (pg/writeset/names.h). */
static bool
take_with_dependents(DdlPlan *plan, const RangeVar *name, bool cascades)
{
	Dependents	all = {plan, InvalidOid, cascades, true, NIL};
	ObjectAddress start;

	if (!take_relation(plan, name))
		return false;
	all.relations = list_make1_oid(RangeVarGetRelid(name, NoLock, true));
	for (int i = 0; i < list_length(all.relations) && all.are_named; i++)
	{
		if (plan->n_keys > DDL_KEYS_MAX)
			return false;
		ObjectAddressSet(start, RelationRelationId, list_nth_oid(all.relations, i));
		all.relid = whole_of(start.objectId);
		mgrepl_ddl_add_relation_keys(plan, all.relid);
		mgrepl_ddl_follow_dependents(list_make1(&start), take_dependent, &all);
	}
	return all.are_named;
}

static bool
take_statistics_name(DdlPlan *plan, List *names)
{
	char	   *name;
	Oid			namespace = QualifiedNameGetCreationNamespace(names, &name);

	add_name_in(plan, namespace, name, MG_KEY_UPDATE);
	return !IsCatalogNamespace(namespace);
}

/* The relation in the name of an object of this type, or NULL */
static RangeVar *
relation_in(ObjectType type, Node *object)
{
	List	   *names = (List *) object;

	if (type == OBJECT_TABLE || type == OBJECT_INDEX || type == OBJECT_SEQUENCE ||
		type == OBJECT_VIEW || type == OBJECT_MATVIEW)
		return makeRangeVarFromNameList(names);
	if ((type == OBJECT_COLUMN || type == OBJECT_TABCONSTRAINT || type == OBJECT_TRIGGER ||
		 type == OBJECT_POLICY) && list_length(names) > 1)
		return makeRangeVarFromNameList(list_delete_last(list_copy(names)));
	return NULL;
}

static bool
take_dropped(DdlPlan *plan, const DropStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->objects)
		if (!take_with_dependents(plan, relation_in(stmt->removeType, lfirst(cell)),
								  stmt->behavior == DROP_CASCADE))
			return false;
	return true;
}

static bool
take_altered(DdlPlan *plan, const AlterTableStmt *stmt)
{
	bool		cascades = false;
	ListCell   *cell;

	foreach(cell, stmt->cmds)
	{
		if (lfirst_node(AlterTableCmd, cell)->subtype == AT_AddOf)
			return false;
		cascades |= lfirst_node(AlterTableCmd, cell)->behavior == DROP_CASCADE;
	}
	if (get_rel_relkind(RangeVarGetRelid(stmt->relation, NoLock, true)) == RELKIND_VIEW)
		return take_with_dependents(plan, stmt->relation, false);
	return stmt->objtype == OBJECT_TABLE && cascades &&
		take_with_dependents(plan, stmt->relation, true);
}

static bool
take_granted(DdlPlan *plan, const GrantStmt *stmt)
{
	ListCell   *cell;

	if (stmt->targtype != ACL_TARGET_OBJECT ||
		(stmt->objtype != OBJECT_TABLE && stmt->objtype != OBJECT_SEQUENCE))
		return false;
	foreach(cell, stmt->objects)
		if (!take_relation(plan, lfirst_node(RangeVar, cell)))
			return false;
	return true;
}

/* Its indexes and sequences move too, so it takes the whole new schema. */
static bool
take_moved(DdlPlan *plan, const AlterObjectSchemaStmt *stmt)
{
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_table(stmt->newschema, ""), MG_KEY_UPDATE);
	return !IsReservedName(stmt->newschema) && take_with_dependents(plan, stmt->relation, false);
}

bool
mgrepl_ddl_take_by_name(DdlPlan *plan, Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateStmt:
		case T_CreateSeqStmt:
		case T_CompositeTypeStmt:
		case T_ViewStmt:
			return true;		/* the plan function has taken the new name */
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) stmt)->objtype == OBJECT_MATVIEW;
		case T_CreatePolicyStmt:
		case T_AlterPolicyStmt:
			return take_relation(plan, mgrepl_ddl_relation_field(plan->type, stmt));
		case T_CommentStmt:
			return take_relation(plan, relation_in(((CommentStmt *) stmt)->objtype,
												   ((CommentStmt *) stmt)->object));
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType != OBJECT_ATTRIBUTE &&
				take_with_dependents(plan, ((RenameStmt *) stmt)->relation, false);
		case T_AlterTableStmt:
			return take_altered(plan, (AlterTableStmt *) stmt);
		case T_DropStmt:
			return take_dropped(plan, (DropStmt *) stmt);
		case T_GrantStmt:
			return take_granted(plan, (GrantStmt *) stmt);
		case T_AlterObjectSchemaStmt:
			return take_moved(plan, (AlterObjectSchemaStmt *) stmt);
		case T_CreateStatsStmt:
			return ((CreateStatsStmt *) stmt)->defnames != NIL &&
				take_statistics_name(plan, ((CreateStatsStmt *) stmt)->defnames);
		default:
			return false;
	}
}

void
mgrepl_ddl_take_index_name(DdlPlan *plan, const IndexStmt *stmt)
{
	add_name_in(plan, get_rel_namespace(RangeVarGetRelid(stmt->relation, NoLock, true)),
				stmt->idxname, MG_KEY_UPDATE);
}
