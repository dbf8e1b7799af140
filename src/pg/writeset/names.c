/*
 * pg/writeset/names.c - see names.h.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/varlena.h"

#include "core/writeset.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/tree_keys.h"

/* A list of all tables must not fill the lock table: from then on any statement is in the way. */
#define LOCKED_TABLES_MAX	200

/* In the tag of a lock, of no database: roles are renamed from all of them. */
#define ALL_NAMES_SUBID		2

/* Of the transaction that held some last. */
static struct
{
	LocalTransactionId lxid;
	uint64		since;			/* all that was committed then is seen in them */
	bool		any;			/* not only of roles */
	bool		roles;
	int			tables;
}			held;

static void
hold(uint64 key)
{
	if (!mgrepl_names_held())
	{
		held.since = mgrepl_order_committed();
		held.any = held.roles = false;
		held.tables = 0;
		held.lxid = MgProcLxid(MyProc);
		AcceptInvalidationMessages();
	}
	mgrepl_capture_key(mg_key_make(key, MG_KEY_KEY_SHARE));
}

void
mgrepl_names_hold(void)
{
	hold(mgrepl_key_hash_definitions());
	held.any = true;
}

void
mgrepl_names_hold_role(void)
{
	hold(mgrepl_key_hash_roles());
	held.roles = true;
}

void
mgrepl_names_hold_database(Oid database)
{
	const char *name;

	LockSharedObject(DatabaseRelationId, database, 0, AccessShareLock);
	name = get_database_name(database);
	if (name != NULL)
		hold(mgrepl_key_hash_other_database(name));
}

void
mgrepl_names_hold_object(Oid namespace, const char *name)
{
	const char *schema = get_namespace_name(namespace);

	if (schema == NULL)
		return;
	hold(mgrepl_key_hash_object(schema, ""));
	if (name != NULL)
		hold(mgrepl_key_hash_object(schema, name));
}

void
mgrepl_names_hold_path(void)
{
	List	   *schemas;
	ListCell   *cell;

	mgrepl_names_hold();
	if (!SplitIdentifierString(pstrdup(namespace_search_path), ',', &schemas))
		elog(ERROR, "invalid list syntax");
	foreach(cell, schemas)
		hold(mgrepl_key_hash_object(lfirst(cell), ""));
}

void
mgrepl_names_hold_table(Oid relid)
{
	char	   *schema;
	char	   *name;
	ListCell   *cell;

	MG_ASSERT(mgrepl_names_held());
	if (held.tables++ < LOCKED_TABLES_MAX)
		LockRelationOid(relid, AccessShareLock);
	schema = get_namespace_name(get_rel_namespace(relid));
	name = get_rel_name(relid);
	if (schema != NULL && name != NULL)
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_table(schema, name), MG_KEY_KEY_SHARE));
	foreach(cell, mgrepl_tree_ancestors(relid))
		mgrepl_capture_key(mgrepl_tree_key(lfirst_oid(cell), MG_KEY_KEY_SHARE));
}

bool
mgrepl_names_held(void)
{
	return held.lxid == MgProcLxid(MyProc);
}

void
mgrepl_names_check(void)
{
	if (mgrepl_names_held() &&
		((held.tables > LOCKED_TABLES_MAX && held.since < pg_atomic_read_u64(&mgrepl_shared->statement_at)) ||
		 (held.any && held.since < pg_atomic_read_u64(&mgrepl_shared->definitions_at)) ||
		 (held.roles && held.since < pg_atomic_read_u64(&mgrepl_shared->roles_at))))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("This transaction has written names of objects that the DDL might have changed."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}

static void
raise_to(pg_atomic_uint64 *at, uint64 seqno)
{
	uint64		now = pg_atomic_read_u64(at);

	while (now < seqno && !pg_atomic_compare_exchange_u64(at, &now, seqno))
		;
}

static bool
has_key(const mg_writeset *ws, uint64 hash, mg_key_strength strength)
{
	mg_key		key = mg_key_make(hash, strength);

	return ws != NULL ? mg_writeset_has_key(ws, key) : mgrepl_capture_has_key(key);
}

void
mgrepl_names_change_by(uint64 seqno, const mg_writeset *ws)
{
	if (ws != NULL && (ws->header.flags & MG_WS_STATEMENT) == 0)
		return;
	raise_to(&mgrepl_shared->statement_at, seqno);
	if (has_key(ws, mgrepl_key_hash_definitions(), MG_KEY_UPDATE) ||
		has_key(ws, mgrepl_key_hash_renaming(), MG_KEY_KEY_SHARE))
		raise_to(&mgrepl_shared->definitions_at, seqno);
	if (has_key(ws, mgrepl_key_hash_roles(), MG_KEY_UPDATE))
		raise_to(&mgrepl_shared->roles_at, seqno);
}

/* ---- while a dump is taken ---- */

/* PostgreSQL says what is wrong with a name, in its own order: so none with a schema is looked up here. */
static bool
is_temporary(const RangeVar *relation)
{
	Oid			relid;

	if (relation == NULL || relation->schemaname != NULL)
		return relation != NULL && strcmp(relation->schemaname, "pg_temp") == 0;
	relid = RelnameGetRelid(relation->relname);
	return OidIsValid(relid) && get_rel_persistence(relid) == RELPERSISTENCE_TEMP;
}

/* The attributes of a composite type are found by their places, as others are by their names. */
static bool
changes_names(const Node *stmt)
{
	const RenameStmt *rename = (const RenameStmt *) stmt;

	switch (nodeTag(stmt))
	{
		case T_RenameStmt:
			return rename->renameType == OBJECT_ROLE || (mgrepl_in_database() && !is_temporary(rename->relation));
		case T_AlterObjectSchemaStmt:
			return mgrepl_in_database();
		case T_AlterEnumStmt:
			return ((const AlterEnumStmt *) stmt)->oldVal != NULL && mgrepl_in_database();
		case T_AlterTableStmt:
			return ((const AlterTableStmt *) stmt)->objtype == OBJECT_TYPE && mgrepl_in_database();
		default:
			return false;
	}
}

void
mgrepl_names_keep_all(void)
{
	LockSharedObject(DatabaseRelationId, InvalidOid, ALL_NAMES_SUBID, ShareLock);
}

void
mgrepl_names_wait_to_change(const Node *stmt)
{
	LOCKTAG		tag;

	if (!changes_names(stmt))
		return;
	SET_LOCKTAG_OBJECT(tag, InvalidOid, DatabaseRelationId, InvalidOid, ALL_NAMES_SUBID);
	WaitForLockers(tag, RowExclusiveLock, false);
}

void
mgrepl_names_lock_to_change(const Node *stmt)
{
	if (changes_names(stmt))
		LockSharedObject(DatabaseRelationId, InvalidOid, ALL_NAMES_SUBID, RowExclusiveLock);
}
