/*
 * pg/followers/home.c - see home.h.
 *
 * A home is stored like a cluster setting, as a setting of the role MG_ENTRY_ROLE.  So all
 * databases can read it, it is part of every state transfer, and no publication contains it.  The
 * name ends with the database's number, and the value is "claim/slot,.../node".
 *
 * A listed slot that the home lacks was either dropped, or lost with the node's data.  The home
 * therefore keeps a receipt for each one, an empty file in pg_replslot.  A drop leaves it, whereas
 * state transfers and base backups omit it like the slot.  A lost slot stays listed, and its name
 * is refused.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "common/pg_prng.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/followers/home.h"
#include "pg/followers/registry.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/submit/read_index.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/visit.h"
#include "sst/settings.h"

#define KEY_PREFIX		"mgrepl_home.database_"
#define RECEIPT_PATH	"pg_replslot/%s.mgrepl"
#define LOCK_SUBID		0x686d
#define UPDATE_MS		60000L
#define UPDATE_TRIES	5
#define WATCH_MS		1000L

typedef struct Request
{
	Oid			database;
	uint64		claim;			/* to take the home with, or 0 */
	NameData	slot;			/* to add, or empty */
} Request;

/* ---- receipts ---- */

static bool
has_receipt(const char *slot)
{
	return access(psprintf(RECEIPT_PATH, slot), F_OK) == 0;
}

static void
write_receipt(const char *slot)
{
	const char *path = psprintf(RECEIPT_PATH, slot);
	FILE	   *file = AllocateFile(path, PG_BINARY_W);

	if (file == NULL || FreeFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
	fsync_fname("pg_replslot", true);
}

/* ---- reading ---- */

MgHome
mgrepl_home_read(Oid database)
{
	const char *number = psprintf("%u", mgrepl_database_number_of(database));
	const char *value = mgrepl_config_value(mgrepl_config_entries_under(KEY_PREFIX), number);
	char	   *rest = pstrdup(value != NULL ? value : "");
	MgHome		home = {.claim = strtou64(strsep(&rest, "/"), NULL, 10)};
	ListCell   *cell;

	home.slots = strsep(&rest, "/");
	home.node = rest;
	if (home.node == NULL)
		return (MgHome) {.slots = "",.node = ""};
	if (home.node[0] == '\0')
		return home;

	/* The labels identify a home that has been renamed. */
	home.is_here = strcmp(home.node, mgrepl_node_name) == 0;
	foreach(cell, mgrepl_local_slots(database, MG_SLOT_ORDINARY))
		home.is_here = home.is_here || mgrepl_local_slot_label(lfirst(cell)).claim == home.claim;
	home.is_elsewhere = !home.is_here;
	return home;
}

/* A node that lags or is cut off may not know that the home has changed. */
MgHome
mgrepl_home_current(void)
{
	if (!mgrepl_node_takes_work() ||
		mgrepl_read_index_wait(false, MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("cannot use logical replication slots while this node is not current"),
				 errhint("Wait until the node is SYNCED, or connect to another one."),
				 mgrepl_errfinal()));
	AcceptInvalidationMessages();
	return mgrepl_home_read(MyDatabaseId);
}

List *
mgrepl_home_slots(const MgHome *home)
{
	char	   *rest = pstrdup(home->slots);
	List	   *slots = NIL;

	while (rest != NULL && rest[0] != '\0')
		slots = lappend(slots, strsep(&rest, ","));
	return slots;
}

static bool
lists(const MgHome *home, const char *slot)
{
	ListCell   *cell;

	foreach(cell, mgrepl_home_slots(home))
		if (strcmp(lfirst(cell), slot) == 0)
			return true;
	return false;
}

uint64
mgrepl_home_spare_of(Oid database, const char *slot)
{
	const MgSlotEntry *entry = mgrepl_registry_find(psprintf(MG_SPARE_SLOT_PREFIX "%s", slot));

	return entry != NULL && mgrepl_registry_database(entry) == database ? entry->id : 0;
}

bool
mgrepl_home_is_stale(const MgHome *home, const ReplicationSlot *slot)
{
	uint64		claim = mgrepl_local_slot_label(slot).claim;

	return claim != 0 && home->claim != 0 && claim != home->claim;
}

void
mgrepl_home_refuse(const MgHome *home, int sqlerrcode)
{
	ereport(ERROR,
			(errcode(sqlerrcode),
			 errmsg("the logical replication slots of this database are on node \"%s\"",
					home->node),
			 errdetail("A consumer that changed nodes would miss transactions."),
			 errhint("Connect to that node.  If it is lost, run \"mgreplctl slot move\".")));
}

/* The local slots that belong in the record.  Those still being created have to ask for it. */
static List *
valid_slots(Oid database, const MgHome *home, const char *added)
{
	List	   *slots = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_local_slots(database, MG_SLOT_ORDINARY))
	{
		ReplicationSlot *slot = lfirst(cell);

		if (!mgrepl_home_is_stale(home, slot) &&
			(slot->data.persistency == RS_PERSISTENT || mgrepl_local_slot_label(slot).claim != 0 ||
			 strcmp(NameStr(slot->data.name), added) == 0))
			slots = lappend(slots, slot);
	}
	return slots;
}

/* The value that MgHome.slots should have */
static char *
list_slots(Oid database, const MgHome *home, const List *valid)
{
	StringInfo	list = makeStringInfo();
	ListCell   *cell;

	foreach(cell, valid)
		appendStringInfo(list, "%s,", NameStr(((const ReplicationSlot *) lfirst(cell))->data.name));
	foreach(cell, mgrepl_home_slots(home))
		if (mgrepl_local_slot_named(valid, lfirst(cell)) == NULL &&
			(mgrepl_home_spare_of(database, lfirst(cell)) != 0 || !has_receipt(lfirst(cell))))
			appendStringInfo(list, "%s,", (const char *) lfirst(cell));
	return list->data;
}

static bool
is_outdated(Oid database)
{
	MgHome		home = mgrepl_home_read(database);
	const List *slots = valid_slots(database, &home, "");
	ListCell   *cell;

	if (home.is_elsewhere)
		return false;
	foreach(cell, slots)
	{
		const ReplicationSlot *slot = lfirst(cell);

		if (mgrepl_local_slot_label(slot).claim == 0 || !has_receipt(NameStr(slot->data.name)))
			return true;
	}
	return strcmp(list_slots(database, &home, slots), home.slots) != 0 ||
		(home.is_here && strcmp(home.node, mgrepl_node_name) != 0);
}

static Oid
database_of(const ConfigVariable *record)
{
	return mgrepl_database_by_number((uint32) strtoul(record->name, NULL, 10));
}

List *
mgrepl_home_databases(void)
{
	List	   *databases = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_config_entries_under(KEY_PREFIX))
		if (OidIsValid(database_of(lfirst(cell))))
			databases = lappend_oid(databases, database_of(lfirst(cell)));
	return databases;
}

/* Returns InvalidOid if there is none. */
static Oid
find_outdated(void)
{
	List	   *databases = mgrepl_home_databases();
	ListCell   *cell;

	foreach(cell, mgrepl_local_slots(InvalidOid, MG_SLOT_ORDINARY))
		databases = list_append_unique_oid(databases,
										   ((ReplicationSlot *) lfirst(cell))->data.database);
	foreach(cell, databases)
		if (mgrepl_database_is_replicated(lfirst_oid(cell)) && is_outdated(lfirst_oid(cell)))
			return lfirst_oid(cell);
	return InvalidOid;
}

/* ---- writing, in the visitor ---- */

uint64
mgrepl_home_new_claim(void)
{
	return pg_prng_uint64_range(&pg_global_prng_state, 1, PG_UINT64_MAX);
}

static void
alter_role(const char *action)
{
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute(psprintf("ALTER ROLE " MG_ENTRY_ROLE " %s", action), false, 0) < 0)
		elog(ERROR, "could not record the home of replication slots");
	SPI_finish();
}

/* Returns the slots that need the label "claim" once the transaction has committed. */
static List *
write_record(const Request *request, uint64 *claim)
{
	MgHome		home;
	List	   *slots;
	const char *list;
	ListCell   *cell;

	/* This changes nothing, but locks the role's settings in the cluster before they are read. */
	alter_role("RESET " KEY_PREFIX);
	home = mgrepl_home_read(request->database);
	if (request->claim != 0)
		home = (MgHome) {.claim = request->claim,.slots = "",.is_here = true};
	if (home.is_elsewhere)
		return NIL;
	slots = valid_slots(request->database, &home, NameStr(request->slot));
	foreach(cell, slots)
		write_receipt(NameStr(((const ReplicationSlot *) lfirst(cell))->data.name));
	list = list_slots(request->database, &home, slots);
	*claim = home.is_here && list[0] != '\0' ? home.claim : mgrepl_home_new_claim();
	alter_role(psprintf("SET " KEY_PREFIX "%u TO %s", mgrepl_database_number_of(request->database),
						quote_literal_cstr(psprintf(UINT64_FORMAT "/%s/%s", *claim, list,
													list[0] != '\0' ? mgrepl_node_name : ""))));
	foreach(cell, mgrepl_config_entries_under(KEY_PREFIX))
	{
		const ConfigVariable *record = lfirst(cell);

		if (!OidIsValid(database_of(record)))
			alter_role(psprintf("RESET %s",
								quote_identifier(psprintf(KEY_PREFIX "%s", record->name))));
	}
	return slots;
}

void
mgrepl_home_update(void)
{
	const Request *request = mgrepl_visit_argument();
	uint64		claim = 0;
	const List *slots;
	MgHome		before;
	MgHome		after;
	ListCell   *cell;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	LockSharedObjectForSession(DatabaseRelationId, InvalidOid, LOCK_SUBID, ExclusiveLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(TopMemoryContext);
	before = mgrepl_home_read(request->database);
	slots = write_record(request, &claim);
	PopActiveSnapshot();
	CommitTransactionCommand();

	/* A label without its record would make the slot stale, so the record comes first. */
	StartTransactionCommand();	/* its abort would release the lock */
	foreach(cell, slots)
	{
		const ReplicationSlot *slot = lfirst(cell);
		MgSlotLabel label = mgrepl_local_slot_label(slot);

		if (label.claim != claim && SearchNamedReplicationSlot(NameStr(slot->data.name), true))
			mgrepl_local_slot_set_label(slot, (MgSlotLabel) {claim, label.moved_at});
	}
	after = mgrepl_home_read(request->database);
	foreach(cell, mgrepl_home_slots(&before))
		if (!lists(&after, lfirst(cell)))
			(void) unlink(psprintf(RECEIPT_PATH, (const char *) lfirst(cell)));
	UnlockSharedObjectForSession(DatabaseRelationId, InvalidOid, LOCK_SUBID, ExclusiveLock);
	CommitTransactionCommand();
}

/* ---- requests ---- */

static MgVisit *
begin_update(const Request *request)
{
	return mgrepl_visit_begin(mgrepl_replicated_database(), "mgrepl_home_update", request,
							  sizeof(Request));
}

static void
update(const Request *request)
{
	const ErrorData *error;
	int			tries = 0;

	do
		error = mgrepl_visit_end(begin_update(request), UPDATE_MS);
	while (error != NULL && error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE &&
		   ++tries < UPDATE_TRIES);
	if (error != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not record the home of replication slots: %s", error->message),
				 errhint("%s", error->hint)));
	AcceptInvalidationMessages();
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

void
mgrepl_home_add(const char *slot)
{
	Request		request = {.database = MyDatabaseId};
	bool		is_known = has_receipt(slot);
	MgHome		home;

	/* A receipt is removed after its name, so the record is read second. */
	AcceptInvalidationMessages();
	home = mgrepl_home_read(MyDatabaseId);
	if (!is_known && home.is_here && lists(&home, slot))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("replication slot \"%s\" was lost when this node's data was replaced",
						slot),
				 errdetail("A consumer that continued with a new slot would miss transactions."),
				 errhint("Run \"mgreplctl slot move --force\" on this node, and give the consumer "
						 "a new copy of the data.")));
	namestrcpy(&request.slot, slot);
	update(&request);
	home = mgrepl_home_read(MyDatabaseId);
	if (!home.is_here)
		mgrepl_home_refuse(&home, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
}

void
mgrepl_home_take(uint64 claim)
{
	update(&(Request) {.database = MyDatabaseId,.claim = claim});
}

/* The visitor logs its own errors.  It is not awaited, because it may wait for a DDL statement. */
static void
start_due_update(void *arg)
{
	MgVisit   **visit = arg;
	Request		request = {.database = find_outdated()};

	if (!OidIsValid(request.database))
		return;
	*visit = begin_update(&request);
	mgrepl_visit_keep(*visit);
}

long
mgrepl_home_watch(long pause_ms)
{
	static MgVisit *visit = NULL;
	static int64 due_us = 0;
	MemoryContext caller = CurrentMemoryContext;
	const ErrorData *error;

	if (wal_level < MG_DECODING_WAL_LEVEL || !mgrepl_slot_home ||
		mgrepl_node_state_for_clients() != MG_NODE_SYNCED)
		return pause_ms;
	if (!mgrepl_deadline_passed(due_us) || (visit != NULL && !mgrepl_visit_has_exited(visit)))
		return Min(pause_ms, WATCH_MS);
	due_us = mgrepl_deadline(WATCH_MS);
	StartTransactionCommand();
	if (visit != NULL)
		(void) mgrepl_visit_end(visit, 0);
	visit = NULL;
	error = mgrepl_try(start_due_update, (void *) &visit);
	if (error != NULL)
		ereport(LOG,
				(errmsg("mgrepl: could not record the home of replication slots: %s",
						error->message)));
	if (visit != NULL || mgrepl_local_slots(InvalidOid, MG_SLOT_ORDINARY) != NIL)
		pause_ms = Min(pause_ms, WATCH_MS);
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return pause_ms;
}
