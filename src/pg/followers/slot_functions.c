/*
 * pg/followers/slot_functions.c - see slot_functions.h.
 *
 * A rollback does not undo these functions, so a statement that has called one is not retried.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/pg_lsn.h"

#include "pg/followers/cluster_slot.h"
#include "pg/followers/home.h"
#include "pg/followers/home_gate.h"
#include "pg/followers/local_slots.h"
#include "pg/followers/registry.h"
#include "pg/followers/slot_functions.h"
#include "pg/node/xact_status.h"
#include "pg/patch/builtins.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/guc.h"
#include "pg/writeset/consumers.h"

static void
refuse_cluster_slot(FunctionCallInfo fcinfo)
{
	if (!PG_ARGISNULL(0))
		mgrepl_cluster_slot_refuse_sql(NameStr(*PG_GETARG_NAME(0)));
}

/* The copy would be an ordinary slot that looks like a cluster slot. */
static void
refuse_cluster_name(const char *name)
{
	if (mgrepl_cluster_slot_is_wanted(name))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot create cluster slot \"%s\" by copying", name),
				 errhint("Use pg_create_logical_replication_slot(), or another name.")));
}

/* A consumer may seek to its stored position, which belongs to the WAL of the former home. */
static Datum
advance_slot(PG_FUNCTION_ARGS)
{
	const char *name = NameStr(*PG_GETARG_NAME(0));
	const ReplicationSlot *slot = mgrepl_local_slot_named(mgrepl_local_slots_all(), name);
	XLogRecPtr	moved_at = slot != NULL ? mgrepl_local_slot_label(slot).moved_at : 0;

	if (mgrepl_slot_home && moved_at != 0 && slot->data.confirmed_flush == moved_at &&
		PG_GETARG_LSN(1) > moved_at)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot advance replication slot \"%s\" directly after a move", name),
				 errdetail("The position may belong to the WAL of another node."),
				 errhint("Clear the consumer's stored position.  If the position is from this "
						 "node, set mgrepl.slot_home to off for this call.")));
	return pg_replication_slot_advance(fcinfo);
}

#define OUTLIVING(function) \
static Datum \
outliving_##function(PG_FUNCTION_ARGS) \
{ \
	mgrepl_retry_outlives(); \
	return function(fcinfo); \
}

/* Logical decoding stops at the flush position, so these must also flush recent commits. */
#define CONSUMING(function) \
static Datum \
outliving_##function(PG_FUNCTION_ARGS) \
{ \
	mgrepl_retry_outlives(); \
	refuse_cluster_slot(fcinfo); \
	mgrepl_xact_status_flush_commits(); \
	return function(fcinfo); \
}

/* Argument "name" is the name of a new logical slot. */
#define CREATING(function, name) \
static Datum \
outliving_##function(PG_FUNCTION_ARGS) \
{ \
	Datum		result; \
\
	mgrepl_retry_outlives(); \
	if ((name) > 0) \
		refuse_cluster_name(NameStr(*PG_GETARG_NAME(name))); \
	result = function(fcinfo); \
	mgrepl_home_gate_created(NameStr(*PG_GETARG_NAME(name))); \
	return result; \
}

CONSUMING(pg_logical_slot_get_changes)
CONSUMING(pg_logical_slot_get_binary_changes)
CONSUMING(advance_slot)
OUTLIVING(pg_create_physical_replication_slot)
CREATING(mgrepl_cluster_slot_sql_create, 0)
OUTLIVING(pg_copy_physical_replication_slot_a)
OUTLIVING(pg_copy_physical_replication_slot_b)
CREATING(pg_copy_logical_replication_slot_a, 1)
CREATING(pg_copy_logical_replication_slot_b, 1)
CREATING(pg_copy_logical_replication_slot_c, 1)
OUTLIVING(mgrepl_cluster_slot_sql_drop)

/* The consumer of a cluster slot counts even here, because it can continue on another node. */
static bool
has_remote_consumers(void)
{
	return mgrepl_registry_has_cluster_slot() ||
		(mgrepl_slot_home && mgrepl_home_read(MyDatabaseId).is_elsewhere);
}

void
mgrepl_slot_functions_install(void)
{
	static const MgReplacement replacements[] = {
		{F_PG_LOGICAL_SLOT_GET_CHANGES, outliving_pg_logical_slot_get_changes},
		{F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES, outliving_pg_logical_slot_get_binary_changes},
		{F_PG_REPLICATION_SLOT_ADVANCE, outliving_advance_slot},
		{F_PG_CREATE_PHYSICAL_REPLICATION_SLOT, outliving_pg_create_physical_replication_slot},
		{F_PG_CREATE_LOGICAL_REPLICATION_SLOT, outliving_mgrepl_cluster_slot_sql_create},
		{F_PG_COPY_PHYSICAL_REPLICATION_SLOT_NAME_NAME_BOOL,
		outliving_pg_copy_physical_replication_slot_a},
		{F_PG_COPY_PHYSICAL_REPLICATION_SLOT_NAME_NAME,
		outliving_pg_copy_physical_replication_slot_b},
		{F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL_NAME,
		outliving_pg_copy_logical_replication_slot_a},
		{F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL,
		outliving_pg_copy_logical_replication_slot_b},
		{F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME,
		outliving_pg_copy_logical_replication_slot_c},
		{F_PG_DROP_REPLICATION_SLOT, outliving_mgrepl_cluster_slot_sql_drop},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
	mgrepl_consumers_install(has_remote_consumers);
}
