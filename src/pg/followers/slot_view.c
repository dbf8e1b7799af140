/*
 * pg/followers/slot_view.c - the view mgrepl.slots.
 *
 * It lists this node's slots, and those that only the cluster's records know.
 */
#include "postgres.h"

#include "funcapi.h"
#include "utils/builtins.h"

#include "pg/followers/copy.h"
#include "pg/followers/progress.h"
#include "pg/followers/registry.h"
#include "pg/followers/spare.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"

enum
{
	COLUMN_NAME = 0, COLUMN_DATABASE, COLUMN_KIND, COLUMN_STATE, COLUMN_HOME, COLUMN_MOVABLE,
	COLUMN_LAG, COLUMN_RETAINED, COLUMN_COUNT
};

PG_FUNCTION_INFO_V1(mgrepl_slot_rows);

static bool
is_movable(Oid database, const MgHome *home, const char *name)
{
	ListCell   *cell;

	foreach(cell, mgrepl_home_slots(home))
		if (strcmp(lfirst(cell), name) == 0)
			return mgrepl_spare_obstacle(database, name) == NULL;
	return false;
}

static const char *
state_of(const MgHome *home, const ReplicationSlot *slot)
{
	const MgSlotEntry *entry;
	const MgCopy *copy;

	if (slot == NULL)
		return home->is_elsewhere ? "remote" : "missing";
	entry = mgrepl_registry_find(NameStr(slot->data.name));
	copy = mgrepl_copy_find(NameStr(slot->data.name));
	if (mgrepl_home_is_stale(home, slot) || (entry != NULL && mgrepl_registry_is_obsolete(entry)))
		return "stale";
	if (mgrepl_local_slot_is_lost(slot))
		return "lost";

	/* A copy has no label while it is being created. */
	if (entry != NULL && (copy == NULL || copy->label.bound > mgrepl_progress_confirmed(entry->id)))
		return "incomplete";
	return MgSlotIsActive(slot) ? "active" : "idle";
}

/* "slot" is NULL if this node does not have it. */
static void
put_row(const ReturnSetInfo *result, const char *name, Oid database, MgSlotKind kind,
		const ReplicationSlot *slot)
{
	MgHome		home = {.slots = "",.node = ""};
	Datum		values[COLUMN_COUNT] = {0};
	bool		nulls[COLUMN_COUNT] = {0};

	if (kind == MG_SLOT_ORDINARY && mgrepl_database_is_replicated(database))
		home = mgrepl_home_read(database);
	values[COLUMN_NAME] = CStringGetTextDatum(name);
	values[COLUMN_DATABASE] = ObjectIdGetDatum(database);
	values[COLUMN_KIND] = CStringGetTextDatum(mgrepl_local_slot_kind_name(kind));
	values[COLUMN_STATE] = CStringGetTextDatum(state_of(&home, slot));
	values[COLUMN_HOME] = CStringGetTextDatum(home.node);
	values[COLUMN_MOVABLE] = BoolGetDatum(is_movable(database, &home, name));
	nulls[COLUMN_HOME] = nulls[COLUMN_MOVABLE] = home.node[0] == '\0';
	nulls[COLUMN_LAG] = nulls[COLUMN_RETAINED] = slot == NULL;
	if (slot != NULL)
	{
		values[COLUMN_LAG] = UInt64GetDatum(mgrepl_local_slot_lag_bytes(slot));
		values[COLUMN_RETAINED] = UInt64GetDatum(mgrepl_local_slot_retained_bytes(slot));
	}
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

static void
put_absent_ordinary(const ReturnSetInfo *result, Oid database)
{
	const List *local = mgrepl_local_slots(database, MG_SLOT_ORDINARY);
	MgHome		home = mgrepl_home_read(database);
	ListCell   *cell;

	foreach(cell, mgrepl_home_slots(&home))
		if (mgrepl_local_slot_named(local, lfirst(cell)) == NULL)
			put_row(result, lfirst(cell), database, MG_SLOT_ORDINARY, NULL);
}

Datum
mgrepl_slot_rows(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	const List *local;
	ListCell   *cell;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	local = mgrepl_local_slots_all();
	foreach(cell, local)
	{
		const ReplicationSlot *slot = lfirst(cell);

		put_row(result, NameStr(slot->data.name), slot->data.database,
				mgrepl_local_slot_kind(slot), slot);
	}
	foreach(cell, mgrepl_home_databases())
		put_absent_ordinary(result, lfirst_oid(cell));
	foreach(cell, mgrepl_registry_list())
	{
		const MgSlotEntry *entry = lfirst(cell);

		if (mgrepl_local_slot_named(local, entry->name) == NULL)
			put_row(result, entry->name, mgrepl_registry_database(entry),
					mgrepl_local_slot_cluster_kind(entry->name), NULL);
	}
	return (Datum) 0;
}
