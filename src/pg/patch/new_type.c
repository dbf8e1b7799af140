/*
 * pg/patch/new_type.c - see new_type.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/binary_upgrade.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "parser/parse_type.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/fmgrtab.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/typcache.h"

#include "pg/patch/builtins.h"
#include "pg/patch/new_type.h"
#include "pg/patch/patches.h"
#include "pg/util/compat.h"

#define FUNCTION_PREFIX "binary_upgrade_"
#define TABLESPACES_DIR "pg_tblspc"

/* With the flag set, PostgreSQL also demands the OID and the file number of a new relation. */
static Oid *const variables[] = {
	[MG_NEW_ARRAY] = &binary_upgrade_next_array_pg_type_oid,
	[MG_NEW_MULTIRANGE] = &binary_upgrade_next_mrng_pg_type_oid,
	[MG_NEW_MULTIRANGE_ARRAY] = &binary_upgrade_next_mrng_array_pg_type_oid,
	[MG_NEW_TYPE] = &binary_upgrade_next_pg_type_oid,
	&binary_upgrade_next_heap_pg_class_oid,
	&MgNextHeapFileNumber,
};

/* The TypeCacheEntry of each range and multirange that this transaction has created */
static List *new_ranges = NIL;

/* Has this transaction been given the OID of a relation? */
static bool has_given_relation = false;

/* ---- statements ---- */

/* A superuser's function can return an unknown type, which is then created as a shell. */
static RangeVar *
implicit_shell(const TypeName *result)
{
	if (result == NULL || result->pct_type || result->typmods != NIL || !superuser() ||
		OidIsValid(LookupTypeNameOid(NULL, result, true)))
		return NULL;
	return makeRangeVarFromNameList(result->names);
}

/* PostgreSQL reports an improper name itself. */
static RangeVar *
from_list(List *names)
{
	return list_length(names) <= 3 ? makeRangeVarFromNameList(names) : NULL;
}

static RangeVar *
written_name(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CompositeTypeStmt:
			return ((CompositeTypeStmt *) stmt)->typevar;
		case T_CreateDomainStmt:
			return from_list(((CreateDomainStmt *) stmt)->domainname);
		case T_CreateEnumStmt:
			return from_list(((CreateEnumStmt *) stmt)->typeName);
		case T_CreateForeignTableStmt:
		case T_CreateStmt:
			return ((CreateStmt *) stmt)->relation;
		case T_CreateFunctionStmt:
			return implicit_shell(((CreateFunctionStmt *) stmt)->returnType);
		case T_CreateRangeStmt:
			return from_list(((CreateRangeStmt *) stmt)->typeName);
		case T_CreateSeqStmt:
			return ((CreateSeqStmt *) stmt)->sequence;
		case T_CreateTableAsStmt:
			return ((CreateTableAsStmt *) stmt)->into->rel;
		case T_DefineStmt:
			return ((DefineStmt *) stmt)->kind == OBJECT_TYPE ?
				from_list(((DefineStmt *) stmt)->defnames) : NULL;
		case T_ViewStmt:
			return ((ViewStmt *) stmt)->view;
		default:
			return NULL;
	}
}

RangeVar *
mgrepl_new_type_name(Node *stmt)
{
	RangeVar   *name = written_name(stmt);

	if (name == NULL || name->relpersistence == RELPERSISTENCE_TEMP ||
		(name->schemaname != NULL && strcmp(name->schemaname, "pg_temp") == 0))
		return NULL;
	return name;
}

/* ---- the local OID counter ---- */

/*
 * The statement has not chosen its tablespace yet, so all of them are checked.  Not inlined,
 * because the caller's PG_TRY would cause a false -Wclobbered warning at -O1.
 */
static pg_noinline bool
file_exists_anywhere(Oid number)
{
	DIR		   *dir = AllocateDir(TABLESPACES_DIR);
	const struct dirent *entry;
	bool		found = access(psprintf("base/%u/%u", MyDatabaseId, number), F_OK) == 0;

	while (!found && (entry = ReadDir(dir, TABLESPACES_DIR)) != NULL)
		found = entry->d_name[0] != '.' &&
			access(psprintf(TABLESPACES_DIR "/%s/" TABLESPACE_VERSION_DIRECTORY "/%u/%u",
							entry->d_name, MyDatabaseId, number), F_OK) == 0;
	FreeDir(dir);
	return found;
}

static Oid
free_relation_oid(void)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	Oid			oid;

	do
		oid = GetNewOidWithIndex(catalog, ClassOidIndexId, Anum_pg_class_oid);
	while (file_exists_anywhere(oid));
	table_close(catalog, AccessShareLock);
	return oid;
}

void
mgrepl_new_type_skip_oids(Oid last)
{
	LWLockAcquire(OidGenLock, LW_EXCLUSIVE);
	if (MgTransamVariables->nextOid <= last)
	{
		MgTransamVariables->nextOid = last + 1;
		MgTransamVariables->oidCount = 0;	/* the next allocation writes a WAL record */
	}
	LWLockRelease(OidGenLock);
}

/* ---- the type cache ---- */

/*
 * PostgreSQL never invalidates what it has cached about a range.  But a writeset that was rolled
 * back here can be applied again, by any process, and the same range then has other functions.
 * Without its key the entry is not found again, and callers that kept a pointer compare the key.
 */
static void
retire(TypeCacheEntry *entry)
{
	entry->type_id = InvalidOid;
}

static void
watch_range(Oid type)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	ListCell   *lc;

	foreach(lc, new_ranges)
		if (((TypeCacheEntry *) lfirst(lc))->type_id == type)
			retire(lfirst(lc));	/* from an attempt in an earlier subtransaction */
	new_ranges = lappend(new_ranges, lookup_type_cache(type, 0));
	MemoryContextSwitchTo(caller);
}

/* The range is found through its array, because it keeps the OID of a shell type. */
static void
watch_ranges(const Oid oids[MG_NEW_TYPES])
{
	Oid			range;

	CommandCounterIncrement();
	range = get_element_type(oids[MG_NEW_ARRAY]);
	if (!OidIsValid(range))
		return;					/* an event trigger has dropped it */
	watch_range(range);
	watch_range(get_range_multirange(range));
}

void
mgrepl_new_type_end_transaction(bool committed)
{
	ListCell   *lc;

	foreach(lc, committed ? NIL : new_ranges)
		retire(lfirst(lc));
	new_ranges = NIL;

	/*
	 * PostgreSQL drops the statistics of aborted relations after it has released their locks.  By
	 * then another process may have applied the writeset again, and would lose its entries.  So
	 * they are dropped now.  The second argument leaves the count of rollbacks to the later call.
	 */
	if (has_given_relation && !committed)
		AtEOXact_PgStat(false, true);
	has_given_relation = false;
}

/* ---- the flag ---- */

static void
exchange_variables(Oid *values)
{
	for (size_t i = 0; i < lengthof(variables); i++)
	{
		Oid			previous = *variables[i];

		*variables[i] = values[i];
		values[i] = previous;
	}
}

void
mgrepl_new_type_create(Node *stmt, const MgNewOids *oids, void (*run) (void *), void *arg)
{
	Oid			values[lengthof(variables)];

	memcpy(values, oids->types, sizeof(oids->types));

	/* The file number is always a new one, because an aborted relation's file remains a while. */
	values[MG_NEW_TYPES] = values[MG_NEW_TYPES + 1] = free_relation_oid();
	if (OidIsValid(oids->relation))
	{
		values[MG_NEW_TYPES] = oids->relation;
		has_given_relation = true;
	}
	exchange_variables(values);
	IsBinaryUpgrade = !mgrepl_patch_is_disabled(MG_PATCH_NEW_TYPE);
	PG_TRY();
	{
		run(arg);
	}
	PG_FINALLY();
	{
		IsBinaryUpgrade = false;
		exchange_variables(values); /* a suspended statement still needs its own */
	}
	PG_END_TRY();
	if (IsA(stmt, CreateRangeStmt))
		watch_ranges(oids->types);
}

void
mgrepl_new_type_created(Oid catalog)
{
	if (catalog == TypeRelationId || catalog == RelationRelationId)
		IsBinaryUpgrade = false;
}

bool
mgrepl_new_type_suspend(void)
{
	bool		suspended = IsBinaryUpgrade;

	IsBinaryUpgrade = false;
	return suspended;
}

void
mgrepl_new_type_resume(bool suspended)
{
	IsBinaryUpgrade = suspended;
}

static Datum
refuse_upgrade_function(PG_FUNCTION_ARGS)
{
	ereport(ERROR,
			(errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
			 errmsg("function can only be called when server is in binary upgrade mode")));
	PG_RETURN_VOID();
}

/*
 * The flag is all that guards pg_upgrade's SQL functions, and a user's function can run while it
 * is set.  A server that pg_upgrade has started does not get here.
 */
void
mgrepl_new_type_install(void)
{
	for (int i = 0; i < fmgr_nbuiltins; i++)
	{
		MgReplacement replacement = {fmgr_builtins[i].foid, refuse_upgrade_function};

		if (strncmp(fmgr_builtins[i].funcName, FUNCTION_PREFIX, strlen(FUNCTION_PREFIX)) == 0)
			mgrepl_builtins_replace(&replacement, 1);
	}
}
