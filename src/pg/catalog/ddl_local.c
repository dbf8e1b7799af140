/*
 * pg/catalog/ddl_local.c - what other nodes do not know: temporary objects.
 *
 * - A permanent object that leans on a temporary one could not be made on
 *	 another node.  After a statement the dependencies of what is in the session's
 *	 temporary schema are followed; the statement is rolled back if they lead to a
 *	 permanent object.  So it is if what it has made or altered depends on a temporary
 *	 object of another session, or on a TOAST table, which each node names by a number.
 * - A function that takes or returns a temporary type ends with the session, in
 *	 whichever schema it is.  Where mgrepl.local_functions allows it, it is made on
 *	 this node only, and counts as temporary.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_am.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_event_trigger.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_transform.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "parser/parse_type.h"
#include "storage/proc.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/ready.h"

typedef struct Search
{
	List	   *todo;			/* of ObjectAddress */
	List	   *seen;
	Relation	depend;
} Search;

static bool
is_seen(List *seen, const ObjectAddress *object)
{
	ListCell   *lc;

	foreach(lc, seen)
	{
		ObjectAddress *other = lfirst(lc);

		if (other->classId == object->classId && other->objectId == object->objectId)
			return true;
	}
	return false;
}

static void
note(Search *search, Oid class, Oid object)
{
	ObjectAddress *address = palloc(sizeof(ObjectAddress));
	Oid			type;

	ObjectAddressSet(*address, class, object);
	if (is_seen(search->seen, address))
		return;
	search->todo = lappend(search->todo, address);
	search->seen = lappend(search->seen, address);

	/* A composite type's relation depends on the type, and so do columns of it. */
	if (class == RelationRelationId && OidIsValid(type = get_rel_type_id(object)))
		note(search, TypeRelationId, type);
}

/* The object of `whole_class` that this is a part of: the relation of a default, a trigger, a rule, a policy or a constraint, for example. */
static Oid
whole_of_part(Relation depend, Oid class, Oid object, Oid whole_class)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			whole = InvalidOid;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(class));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (!OidIsValid(whole) && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);

		if (form->refclassid == whole_class &&
			(form->deptype == DEPENDENCY_AUTO || form->deptype == DEPENDENCY_INTERNAL))
			whole = form->refobjid;
	}
	systable_endscan(scan);
	return whole;
}

Oid
mgrepl_ddl_relation_of(const ObjectAddress *object)
{
	Relation	depend;
	Oid			relid;

	if (object->classId == RelationRelationId)
		return object->objectId;
	depend = table_open(DependRelationId, AccessShareLock);
	relid = whole_of_part(depend, object->classId, object->objectId, RelationRelationId);
	table_close(depend, AccessShareLock);
	return relid;
}

/* Those of a temporary table can be named in any schema, and end with the table. */
static Oid
schema_of_statistics(Oid statistics)
{
	HeapTuple	tuple = SearchSysCache1(STATEXTOID, ObjectIdGetDatum(statistics));
	Oid			of_table;
	Oid			own;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	of_table = get_rel_namespace(((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxrelid);
	own = ((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxnamespace;
	ReleaseSysCache(tuple);
	return isAnyTempNamespace(own) ? own : of_table;
}

/* PostgreSQL's get_object_namespace() is an error if the object has been dropped a moment ago. */
Oid
mgrepl_ddl_schema_of(const ObjectAddress *object)
{
	AttrNumber	column = InvalidAttrNumber;
	int			cache = -1;
	HeapTuple	tuple;
	bool		isnull;
	Oid			schema;

	if (object->classId == StatisticExtRelationId)
		return schema_of_statistics(object->objectId);
	if (is_objectclass_supported(object->classId))
	{
		column = get_object_attnum_namespace(object->classId);
		cache = get_object_catcache_oid(object->classId);
	}
	if (column == InvalidAttrNumber || cache < 0)
		return InvalidOid;
	tuple = SearchSysCache1(cache, ObjectIdGetDatum(object->objectId));
	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	schema = DatumGetObjectId(SysCacheGetAttr(cache, tuple, column, &isnull));
	ReleaseSysCache(tuple);
	return isnull ? InvalidOid : schema;
}

bool
mgrepl_ddl_is_numbered_toast(Oid relid)
{
	return relid >= FirstNormalObjectId && IsToastNamespace(get_rel_namespace(relid));
}

void
mgrepl_ddl_require_permanent(const ObjectAddress *object)
{
	if (object->classId == RelationRelationId && mgrepl_ddl_is_numbered_toast(object->objectId))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a statement that names a TOAST table cannot be replicated"),
				 errdetail("The name of %s differs between nodes.", getObjectDescription(object, false)),
				 errhint("Look up the TOAST table in pg_class.reltoastrelid.")));
	if (object->objectId >= FirstNormalObjectId &&
		isAnyTempNamespace(object->classId == NamespaceRelationId ? object->objectId : mgrepl_ddl_schema_of(object)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a statement that names a temporary object cannot be replicated"),
				 errdetail("Other nodes do not have %s.", getObjectDescription(object, false)),
				 errhint("Use a permanent object instead of the temporary one.")));
}

/* A member of an operator family is as permanent as its family. */
static Oid
schema_of_family(const ObjectAddress *member)
{
	Relation	catalog = table_open(member->classId, AccessShareLock);
	bool		is_operator = member->classId == AccessMethodOperatorRelationId;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	ObjectAddress family = {OperatorFamilyRelationId, InvalidOid, 0};

	ScanKeyInit(&key, is_operator ? Anum_pg_amop_oid : Anum_pg_amproc_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(member->objectId));
	scan = systable_beginscan(catalog, is_operator ? AccessMethodOperatorOidIndexId : AccessMethodProcedureOidIndexId, true, NULL, 1, &key);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		family.objectId = is_operator ? ((Form_pg_amop) GETSTRUCT(tuple))->amopfamily : ((Form_pg_amproc) GETSTRUCT(tuple))->amprocfamily;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return mgrepl_ddl_schema_of(&family);
}

/* The cast of a range to its multirange is a part of the type.  Other casts have no schema. */
static Oid
schema_of_cast(Relation depend, Oid cast)
{
	ObjectAddress type = {TypeRelationId, whole_of_part(depend, CastRelationId, cast, TypeRelationId), 0};

	return mgrepl_ddl_schema_of(&type);
}

/* Its own schema, or that of what it is a part of.  InvalidOid: of no schema, or not known. */
static Oid
schema_of(Relation depend, const ObjectAddress *object)
{
	Oid			namespace = mgrepl_ddl_schema_of(object);
	Oid			relid;

	if (OidIsValid(namespace))
		return namespace;
	if (object->classId == AccessMethodOperatorRelationId || object->classId == AccessMethodProcedureRelationId)
		return schema_of_family(object);
	if (object->classId == DefaultAclRelationId)
		return whole_of_part(depend, object->classId, object->objectId, NamespaceRelationId);
	if (object->classId == CastRelationId)
		return schema_of_cast(depend, object->objectId);
	relid = whole_of_part(depend, object->classId, object->objectId, RelationRelationId);
	return OidIsValid(relid) ? get_rel_namespace(relid) : InvalidOid;
}

Oid
mgrepl_ddl_home_of(const ObjectAddress *object)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	Oid			schema = schema_of(depend, object);

	table_close(depend, AccessShareLock);
	return schema;
}

void
mgrepl_ddl_follow_dependents(List *start, bool (*visit) (const ObjectAddress *object, Oid schema, void *arg), void *arg)
{
	Search		search = {0};
	ListCell   *lc;

	search.depend = table_open(DependRelationId, AccessShareLock);
	foreach(lc, start)
	{
		ObjectAddress *address = lfirst(lc);

		note(&search, address->classId, address->objectId);
	}
	while (search.todo != NIL)
	{
		ObjectAddress *object = linitial(search.todo);
		ScanKeyData keys[2];
		SysScanDesc scan;
		HeapTuple	tuple;

		CHECK_FOR_INTERRUPTS();
		search.todo = list_delete_first(search.todo);
		ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->classId));
		ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->objectId));
		scan = systable_beginscan(search.depend, DependReferenceIndexId, true, NULL, 2, keys);
		while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		{
			Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);
			ObjectAddress dependent;

			ObjectAddressSet(dependent, form->classid, form->objid);
			if (visit(&dependent, schema_of(search.depend, &dependent), arg))
				note(&search, form->classid, form->objid);
		}
		systable_endscan(scan);
	}
	table_close(search.depend, AccessShareLock);
}

bool
mgrepl_ddl_is_temporary_type(Oid type)
{
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
	Oid			namespace;

	if (!HeapTupleIsValid(tuple))
		return false;
	namespace = ((Form_pg_type) GETSTRUCT(tuple))->typnamespace;
	ReleaseSysCache(tuple);
	return isAnyTempNamespace(namespace);
}

static bool
has_temporary_type(HeapTuple function)
{
	Oid		   *types;
	char	  **names;
	char	   *modes;
	int			n = get_func_arg_info(function, &types, &names, &modes);

	for (int i = 0; i < n; i++)
		if (mgrepl_ddl_is_temporary_type(types[i]))
			return true;
	return mgrepl_ddl_is_temporary_type(((Form_pg_proc) GETSTRUCT(function))->prorettype);
}

bool
mgrepl_ddl_is_temporary_function(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	bool		has;

	if (!HeapTupleIsValid(tuple))
		return false;
	has = has_temporary_type(tuple);
	ReleaseSysCache(tuple);
	return has;
}

/* A function that has it ends with the session: from then on such functions are looked for. */
bool
mgrepl_ddl_is_temporary_type_name(const TypeName *name)
{
	Oid			type = name != NULL ? LookupTypeNameOid(NULL, name, true) : InvalidOid;

	if (!OidIsValid(type) || !mgrepl_ddl_is_temporary_type(type))
		return false;
	pg_atomic_write_u32(&mgrepl_shared->temporary_functions, 1);
	return true;
}

bool
mgrepl_ddl_makes_temporary_function(const CreateFunctionStmt *stmt)
{
	bool		makes = mgrepl_ddl_is_temporary_type_name(stmt->returnType);
	ListCell   *lc;

	foreach(lc, stmt->parameters)
		makes |= mgrepl_ddl_is_temporary_type_name(lfirst_node(FunctionParameter, lc)->argType);
	return makes;
}

List *
mgrepl_ddl_temporary_functions(void)
{
	Relation	catalog;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *found = NIL;

	if (pg_atomic_read_u32(&mgrepl_shared->temporary_functions) == 0)
		return NIL;
	catalog = table_open(ProcedureRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE, ObjectIdGetDatum(FirstNormalObjectId));
	scan = systable_beginscan(catalog, ProcedureOidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (has_temporary_type(tuple))
		{
			ObjectAddress *function = palloc(sizeof(ObjectAddress));

			ObjectAddressSet(*function, ProcedureRelationId, ((Form_pg_proc) GETSTRUCT(tuple))->oid);
			found = lappend(found, function);
		}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* Either the table is temporary, or the name.  The table may be gone just now, with its statistics. */
static bool
is_half_temporary(Form_pg_statistic_ext form)
{
	Oid			schema = get_rel_namespace(form->stxrelid);

	return OidIsValid(schema) && isAnyTempNamespace(schema) != isAnyTempNamespace(form->stxnamespace);
}

List *
mgrepl_ddl_temporary_statistics(Oid relid)
{
	Relation	catalog = table_open(StatisticExtRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	List	   *found = NIL;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_statistic_ext form = (Form_pg_statistic_ext) GETSTRUCT(tuple);

		if ((!OidIsValid(relid) || form->stxrelid == relid) && is_half_temporary(form))
		{
			ObjectAddress *statistics = palloc(sizeof(ObjectAddress));

			ObjectAddressSet(*statistics, StatisticExtRelationId, form->oid);
			found = lappend(found, statistics);
		}
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

bool
mgrepl_ddl_drop_temporary(List *objects)
{
	ListCell   *lc;

	foreach(lc, objects)
	{
		const ObjectAddress *object = lfirst(lc);

		/* The list was read without locks.  The object's session may have dropped it since. */
		AcquireDeletionLock(object, 0);
		if (!SearchSysCacheExists1(get_object_catcache_oid(object->classId), ObjectIdGetDatum(object->objectId)))
			continue;
		ereport(LOG,
				(errmsg("mgrepl: dropping %s, which lasts only for its session and might block a replicated statement",
						getObjectDescription(object, true))));
		performDeletion(object, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
		CommandCounterIncrement();
	}
	return objects != NIL;
}

void
mgrepl_ddl_free_statistics_name(const char *name)
{
	List	   *objects = mgrepl_ddl_temporary_statistics(InvalidOid);
	ListCell   *lc;

	foreach(lc, objects)
	{
		HeapTuple	tuple = SearchSysCacheCopy1(STATEXTOID, ObjectIdGetDatum(((ObjectAddress *) lfirst(lc))->objectId));

		if (!HeapTupleIsValid(tuple) || strcmp(NameStr(((Form_pg_statistic_ext) GETSTRUCT(tuple))->stxname), name) != 0)
			objects = foreach_delete_current(objects, lc);
	}
	(void) mgrepl_ddl_drop_temporary(objects);
}

bool
mgrepl_ddl_is_name_of_temporary_statistics(List *names)
{
	char	   *name;
	Oid			schema = QualifiedNameGetCreationNamespace(names, &name);
	Oid			table = GetSysCacheOid2(STATEXTNAMENSP, Anum_pg_statistic_ext_stxrelid, CStringGetDatum(name), ObjectIdGetDatum(schema));

	return OidIsValid(table) && isAnyTempNamespace(get_rel_namespace(table));
}

/* Of the database as a whole: permanent, although in no schema. */
static bool
has_never_schema(Oid class)
{
	return class == EventTriggerRelationId || class == CastRelationId || class == TransformRelationId ||
		class == LanguageRelationId || class == ForeignDataWrapperRelationId || class == AccessMethodRelationId;
}

static bool
is_on_all_nodes(const ObjectAddress *object, Oid schema)
{
	if (!OidIsValid(schema))
		return has_never_schema(object->classId);
	return !isAnyTempNamespace(schema) && !IsToastNamespace(schema) &&
		!(object->classId == ProcedureRelationId && mgrepl_ddl_is_temporary_function(object->objectId));
}

static bool
refuse_permanent(const ObjectAddress *object, Oid schema, void *command)
{
	if (!is_on_all_nodes(object, schema))
		return true;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s cannot be replicated", (const char *) command),
			 errdetail("%s depends on a temporary object, which other nodes do not have.",
					   getObjectDescription(object, true)),
			 errhint("Use a permanent object instead of the temporary one.")));
	return false;
}

/* PostgreSQL writes a new operator into its commutator and its negator, where these have none yet. */
static void
require_no_permanent_partner(const char *command, Oid operator)
{
	ObjectAddress partners[] = {{OperatorRelationId, get_commutator(operator), 0}, {OperatorRelationId, get_negator(operator), 0}};

	for (int i = 0; i < lengthof(partners); i++)
		if (OidIsValid(partners[i].objectId) && !isAnyTempNamespace(mgrepl_ddl_schema_of(&partners[i])) &&
			(get_commutator(partners[i].objectId) == operator || get_negator(partners[i].objectId) == operator))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", command),
					 errdetail("The temporary operator would be the commutator or negator of %s, on this node only.", getObjectDescription(&partners[i], true)),
					 errhint("Create both operators in pg_temp, or neither.")));
}

void
mgrepl_ddl_require_nothing_beside(const char *command, const List *made)
{
	ListCell   *lc;

	if (made != NIL)
		CommandCounterIncrement();
	foreach(lc, made)
	{
		const ObjectAddress *object = lfirst(lc);
		Oid			schema = mgrepl_ddl_schema_of(object);

		if (OidIsValid(schema) && !isAnyTempNamespace(schema) &&
			!(object->classId == ProcedureRelationId && mgrepl_ddl_is_temporary_function(object->objectId)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", command),
					 errdetail("In addition to a temporary object, the statement creates %s, which other nodes would not have.", getObjectDescription(object, true)),
					 errhint("Create both operators in pg_temp, or neither.")));
		if (object->classId == OperatorRelationId)
			require_no_permanent_partner(command, object->objectId);
	}
}

/* PostgreSQL refuses it for the table that a foreign key names, and does not look at the partitions. */
void
mgrepl_ddl_require_common_references(const char *command, const List *made)
{
	ListCell   *lc;

	if (made != NIL)
		CommandCounterIncrement();
	foreach(lc, made)
	{
		const ObjectAddress *object = lfirst(lc);
		HeapTuple	tuple = object->classId == ConstraintRelationId ? SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(object->objectId)) : NULL;
		Form_pg_constraint form = HeapTupleIsValid(tuple) ? (Form_pg_constraint) GETSTRUCT(tuple) : NULL;

		if (form != NULL && form->contype == CONSTRAINT_FOREIGN && get_rel_persistence(form->conrelid) == RELPERSISTENCE_PERMANENT &&
			get_rel_persistence(form->confrelid) == RELPERSISTENCE_UNLOGGED && get_rel_relkind(form->confrelid) == RELKIND_RELATION)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", command),
					 errdetail("Table \"%s\" would reference unlogged table \"%s\", whose rows exist on one node only.",
							   get_rel_name(form->conrelid), get_rel_name(form->confrelid)),
					 errhint("Use a logged table.")));
	}
}

void
mgrepl_ddl_note_defined(Oid class, Oid object, int subid)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	ObjectAddress *address = palloc(sizeof(ObjectAddress));

	ObjectAddressSubSet(*address, class, object, subid);
	mgrepl_xact()->defined = lappend(mgrepl_xact()->defined, address);
	MemoryContextSwitchTo(caller);
}

/* The error names the schema: an applier ends the session that has it. */
static void
require_common_ground(const char *command, Relation depend, const ObjectAddress *object)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->classId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(object->objectId));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);
		ObjectAddress ground = {form->refclassid, form->refobjid, 0};
		Oid			schema = ground.objectId >= FirstNormalObjectId ? mgrepl_ddl_schema_of(&ground) : InvalidOid;

		if (OidIsValid(schema) && (isAnyTempNamespace(schema) || IsToastNamespace(schema)) && is_on_all_nodes(object, schema_of(depend, object)))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", command),
					 errdetail("%s depends on %s, which other nodes do not have.", getObjectDescription(object, true), getObjectDescription(&ground, true)),
					 errhint("A permanent object cannot depend on temporary objects or TOAST tables. Create the object in pg_temp."),
					 err_generic_string(PG_DIAG_SCHEMA_NAME, get_namespace_name(schema))));
	}
	systable_endscan(scan);
}

/* Of a relation, or of a type that is none; else NULL.  A function's statement may come while PostgreSQL writes a table anew: that copy has none. */
static const char *
given_name(const ObjectAddress *object)
{
	HeapTuple	tuple;

	if (object->classId == RelationRelationId && HeapTupleIsValid(tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(object->objectId))))
		return OidIsValid(((Form_pg_class) GETSTRUCT(tuple))->relrewrite) ? NULL : NameStr(((Form_pg_class) GETSTRUCT(tuple))->relname);
	if (object->classId == TypeRelationId && HeapTupleIsValid(tuple = SearchSysCacheCopy1(TYPEOID, ObjectIdGetDatum(object->objectId))))
		return OidIsValid(((Form_pg_type) GETSTRUCT(tuple))->typrelid) ? NULL : NameStr(((Form_pg_type) GETSTRUCT(tuple))->typname);
	return NULL;
}

/* PostgreSQL writes a table anew into a relation pg_temp_<OID> of the same schema, and each node has its own OIDs. */
static void
require_common_name(const char *command, const ObjectAddress *object)
{
	const char *name = given_name(object);
	int			end = 0;

	if (name != NULL && sscanf(name, "pg_temp_%*[0-9]%n", &end) == 0 && end > 0 && name[end] == '\0' &&
		is_on_all_nodes(object, mgrepl_ddl_schema_of(object)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated", command),
				 errdetail("Another node might need the name \"%s\" when it rewrites a table.", name),
				 errhint("Choose another name.")));
}

/* From the statement's side: there are too many TOAST tables and objects of other sessions to begin with them. */
static void
require_common_grounds(const char *command)
{
	List	   *objects = mgrepl_xact()->defined;
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	ListCell   *lc;

	foreach(lc, objects)
	{
		ObjectAddress object = *(ObjectAddress *) lfirst(lc);

		/* PostgreSQL tells of a default by its column. */
		if (object.classId == AttrDefaultRelationId)
			object.objectId = GetAttrDefaultOid(object.objectId, object.objectSubId);
		object.objectSubId = 0;
		require_common_ground(command, depend, &object);
		if (!mgrepl_is_applier)
			require_common_name(command, &object);
	}
	table_close(depend, AccessShareLock);

	/* Not before: this can be the statement of an event trigger that catches the error. */
	mgrepl_xact()->defined = NIL;
	list_free_deep(objects);
}

/*
 * Does PostgreSQL report each object to which the statement adds a dependency?  Then
 * require_common_grounds() suffices, whose cost does not grow with the session's temporary objects.
 */
static bool
reports_all_dependents(const Node *stmt)
{
	return IsA(stmt, AlterTableStmt) || IsA(stmt, CreateStmt) || IsA(stmt, IndexStmt) ||
		IsA(stmt, CommentStmt) || IsA(stmt, GrantStmt) || IsA(stmt, RenameStmt) ||
		IsA(stmt, DropStmt) || IsA(stmt, TruncateStmt);
}

void
mgrepl_ddl_require_no_temporary(Node *stmt)
{
	const char *command = CreateCommandName(stmt);
	ObjectAddress temporary;
	Oid			temp;
	Oid			temp_toast;
	List	   *start;

	CommandCounterIncrement();
	GetTempNamespaceState(&temp, &temp_toast);
	start = mgrepl_ddl_temporary_functions();
	ObjectAddressSet(temporary, NamespaceRelationId, temp);
	if (OidIsValid(temp) && !reports_all_dependents(stmt))
		start = lappend(start, &temporary);
	if (start != NIL)
		mgrepl_ddl_follow_dependents(start, refuse_permanent, (void *) command);
	require_common_grounds(command);
}

static bool
refuse_brought(const ObjectAddress *object, Oid schema, void *arg)
{
	if (is_on_all_nodes(object, schema))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s depends on a temporary object", getObjectDescription(object, true)),
				 errdetail("It would be dropped on this node only, when the session that owns the temporary object ends."),
				 errhint("Remove the dependency or drop the object, then call the function again.")));
	return true;
}

void
mgrepl_ddl_require_none_on_temporary(void)
{
	Relation	catalog = table_open(NamespaceRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List	   *start = NIL;
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (isAnyTempNamespace(((Form_pg_namespace) GETSTRUCT(tuple))->oid))
		{
			ObjectAddress *schema = palloc(sizeof(ObjectAddress));

			ObjectAddressSet(*schema, NamespaceRelationId, ((Form_pg_namespace) GETSTRUCT(tuple))->oid);
			start = lappend(start, schema);
		}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	mgrepl_ddl_follow_dependents(start, refuse_brought, NULL);
}
