/*
 * pg/admin/lock_view.c - the rows of the view mgrepl.locks, and the waits for these locks.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "pg/conflict/lock_wait.h"
#include "pg/conflict/table_hash.h"
#include "pg/lock/lock_request.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/recode.h"
#include "pg/writeset/key_hash.h"

enum
{
	COLUMN_NODE, COLUMN_PID, COLUMN_LOCKTYPE, COLUMN_RELATION, COLUMN_KEY, COLUMN_KEY2,
	COLUMN_MODE, COLUMN_GRANTED, COLUMN_DATABASE, COLUMN_COUNT
};

static const char *
mode_name(const mg_lock_op *lock)
{
	if (lock->kind != MG_LOCK_ROW && lock->kind != MG_LOCK_BATCH)
		return GetLockmodeName(DEFAULT_LOCKMETHOD, lock->mode);
	if (lock->mode <= MG_LOCK_ROW_EXCLUSIVE)
		return "For Key Share";
	if (lock->mode == MG_LOCK_SHARE)
		return "For Share";
	return lock->mode == MG_LOCK_SHARE_ROW_EXCLUSIVE ? "For No Key Update" : "For Update";
}

static uint32
database_of(const mg_lock_op *lock)
{
	return (uint32) (lock->value >> 32);
}

static void
put_lock(const ReturnSetInfo *result, const mg_lock_op *lock, Oid relid)
{
	Datum		values[COLUMN_COUNT] = {0};
	bool		nulls[COLUMN_COUNT] = {0};
	const char *node = mgrepl_lock_node_name((uint32) lock->value);
	uint32		number = database_of(lock);
	const char *database = mgrepl_recode_database_name(mgrepl_database_by_number(number));
	uint64		key = mg_lock_is_fenced(lock->kind) ? mgrepl_key_hash_in(number, lock->key) :
		lock->key;
	bool		is_pair = lock->kind == MG_LOCK_ADVISORY_PAIR;

	nulls[COLUMN_NODE] = node == NULL;
	values[COLUMN_NODE] = node != NULL ? CStringGetTextDatum(node) : 0;
	values[COLUMN_PID] = Int32GetDatum((int32) lock->pid);
	values[COLUMN_LOCKTYPE] = CStringGetTextDatum(lock->table == MG_LOCK_DEFINITIONS ? "object" :
												  lock->kind == MG_LOCK_ROW ? "tuple" :
												  lock->kind == MG_LOCK_TABLE ? "relation" :
												  lock->kind == MG_LOCK_BATCH ? "batch" :
												  "advisory");
	nulls[COLUMN_RELATION] = !OidIsValid(relid);
	values[COLUMN_RELATION] = ObjectIdGetDatum(relid);
	nulls[COLUMN_KEY] = lock->kind == MG_LOCK_TABLE || lock->kind == MG_LOCK_BATCH;
	values[COLUMN_KEY] = Int64GetDatum(is_pair ? (int32) (key >> 32) : (int64) key);
	nulls[COLUMN_KEY2] = !is_pair;
	values[COLUMN_KEY2] = Int32GetDatum((int32) key);
	values[COLUMN_MODE] = CStringGetTextDatum(mode_name(lock));
	values[COLUMN_GRANTED] = BoolGetDatum((lock->flags & MG_LOCK_GRANTED) != 0);
	nulls[COLUMN_DATABASE] = database == NULL;
	values[COLUMN_DATABASE] = database != NULL ? CStringGetTextDatum(database) : 0;
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

static bool
has_lock_service(void)
{
	return !RecoveryInProgress() && mgrepl_in_database() && mgrepl_clustered();
}

PG_FUNCTION_INFO_V1(mgrepl_lock_rows);

Datum
mgrepl_lock_rows(PG_FUNCTION_ARGS)
{
	HTAB	   *tables = NULL;
	const mg_lock_op *locks;
	uint32		n;
	uint64		omitted;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	if (!has_lock_service())
		return (Datum) 0;
	locks = mgrepl_lock_list(MG_LIST_LOCKS, &n, &omitted);
	for (const mg_lock_op *lock = locks; lock < locks + n; lock++)
	{
		bool		has_table = !mg_lock_is_fenced(lock->kind) &&
			database_of(lock) == mgrepl_database_number();

		if (has_table && tables == NULL)
			tables = mgrepl_table_hashes();
		put_lock((ReturnSetInfo *) fcinfo->resultinfo, lock,
				 has_table ? mgrepl_table_hashes_find(tables, lock->table) : InvalidOid);
	}
	if (omitted > 0)
		ereport(NOTICE,
				(errmsg("%llu further locks are not shown", (unsigned long long) omitted)));
	return (Datum) 0;
}

static void
put_wait(const ReturnSetInfo *result, const mg_lock_op *wait)
{
	const char *node = mgrepl_lock_node_name((uint32) wait->value);
	const char *blocker_node = mgrepl_lock_node_name((uint32) wait->key);
	Datum		values[4];
	bool		nulls[4] = {0};

	if (node == NULL || blocker_node == NULL)
		return;
	values[0] = CStringGetTextDatum(node);
	values[1] = Int32GetDatum((int32) wait->pid);
	values[2] = CStringGetTextDatum(blocker_node);
	values[3] = Int32GetDatum((int32) (wait->key >> 32));
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

PG_FUNCTION_INFO_V1(mgrepl_lock_blockers);

/* lock_blockers() returns setof (node, pid, blocker_node, blocker_pid) */
Datum
mgrepl_lock_blockers(PG_FUNCTION_ARGS)
{
	const mg_lock_op *waits;
	uint32		n;
	uint64		omitted;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	if (!has_lock_service())
		return (Datum) 0;
	waits = mgrepl_lock_list(MG_LIST_WAITS, &n, &omitted);
	for (const mg_lock_op *wait = waits; wait < waits + n; wait++)
		put_wait((ReturnSetInfo *) fcinfo->resultinfo, wait);
	return (Datum) 0;
}
