/*
 * pg/followers/registry.c - see registry.h.
 *
 * An entry is "mgrepl_slot.s<hash of the name>=<id> <history> <database> <name> <plugin>", with
 * hexadecimal numbers.  The name itself could be too long for that of a setting.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_db_role_setting.h"
#include "common/pg_prng.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/followers/registry.h"
#include "pg/lock/held_locks.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/submit/read_index.h"
#include "pg/util/session.h"
#include "pg/util/visit.h"
#include "pg/writeset/key_hash.h"
#include "sst/settings.h"

#define KEY_PREFIX		"mgrepl_slot."
#define CHANGE_TRIES	5

typedef struct Change
{
	MgSlotEntry entry;
	bool		removes;
} Change;

uint64
mgrepl_registry_hash(const char *name)
{
	return mgrepl_hash_text(name, mgrepl_hash_text("cluster slot", 0));
}

void
mgrepl_registry_catch_up(void)
{
	if (!mgrepl_node_takes_work() ||
		mgrepl_read_index_wait(false, MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("cannot use this replication slot on a node that is not synced"),
				 errhint("Use another node."),
				 mgrepl_errfinal()));
	AcceptInvalidationMessages();
}

/* ---- reading ---- */

static bool
parse_entry(const char *value, MgSlotEntry *entry)
{
	char	   *rest;

	entry->id = strtoull(value, &rest, 16);
	entry->history = strtoull(rest, &rest, 16);
	entry->database = (uint32) strtoul(rest, &rest, 16);
	return entry->id != 0 && sscanf(rest, " %63s %63[^\n]", entry->name, entry->plugin) == 2;
}

static List *
read_entries(bool has_database)
{
	List	   *entries = NIL;
	ListCell   *lc;

	foreach(lc, mgrepl_config_entries_under(KEY_PREFIX))
	{
		MgSlotEntry *entry = palloc0(sizeof(MgSlotEntry));

		if (parse_entry(((ConfigVariable *) lfirst(lc))->value, entry) &&
			OidIsValid(mgrepl_registry_database(entry)) == has_database)
			entries = lappend(entries, entry);
	}
	return entries;
}

List *
mgrepl_registry_list(void)
{
	return read_entries(true);
}

MgSlotEntry *
mgrepl_registry_find(const char *name)
{
	ListCell   *lc;

	foreach(lc, mgrepl_registry_list())
		if (strcmp(((MgSlotEntry *) lfirst(lc))->name, name) == 0)
			return lfirst(lc);
	return NULL;
}

bool
mgrepl_registry_has_cluster_slot(void)
{
	ListCell   *lc;

	foreach(lc, mgrepl_registry_list())
		if (mgrepl_registry_database(lfirst(lc)) == MyDatabaseId &&
			!mgrepl_registry_is_spare(lfirst(lc)) && !mgrepl_registry_is_obsolete(lfirst(lc)))
			return true;
	return false;
}

bool
mgrepl_registry_is_spare(const MgSlotEntry *entry)
{
	return strncmp(entry->name, MG_SPARE_SLOT_PREFIX, strlen(MG_SPARE_SLOT_PREFIX)) == 0;
}

Oid
mgrepl_registry_database(const MgSlotEntry *entry)
{
	return mgrepl_database_by_number(entry->database);
}

static uint64
current_history(void)
{
	char		uuid[MG_UUID_TEXT_BYTES];
	uint64		branch;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	mg_uuid_format(&mgrepl_shared->uuid, uuid);
	branch = mgrepl_shared->branch.id;
	LWLockRelease(mgrepl_shared->status_lock);
	return mgrepl_hash_text(uuid, branch);
}

bool
mgrepl_registry_is_obsolete(const MgSlotEntry *entry)
{
	return entry->history != current_history();
}

/* ---- changing ---- */

MgSlotEntry
mgrepl_registry_make(const char *name, const char *plugin)
{
	MgSlotEntry entry = {
		.id = pg_prng_uint64(&pg_global_prng_state) | 1,
		.history = current_history(),
		.database = mgrepl_database_number()
	};

	strlcpy(entry.name, name, sizeof(entry.name));
	strlcpy(entry.plugin, plugin, sizeof(entry.plugin));
	return entry;
}

static void
write_entry(const MgSlotEntry *entry, bool removes)
{
	char	   *value = psprintf("%llx %llx %x %s %s", (unsigned long long) entry->id,
								 (unsigned long long) entry->history, entry->database, entry->name,
								 entry->plugin);
	char	   *sql = psprintf("ALTER ROLE " MG_ENTRY_ROLE " SET " KEY_PREFIX "s%llx TO %s",
							   (unsigned long long) mgrepl_registry_hash(entry->name),
							   removes ? "DEFAULT" : quote_literal_cstr(value));

	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, false, 0) != SPI_OK_UTILITY)
		elog(ERROR, "could not record cluster slot \"%s\"", entry->name);
	SPI_finish();
	mgrepl_config_note_change();
}

static void
require_room(const MgSlotEntry *present)
{
	if (present != NULL && !mgrepl_registry_is_obsolete(present))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("replication slot \"%s\" already exists", present->name)));
	if (present == NULL && list_length(mgrepl_registry_list()) >= MG_CLUSTER_SLOTS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("cannot have more than %d cluster slots", MG_CLUSTER_SLOTS_MAX)));
}

void
mgrepl_registry_change(void)
{
	const Change *change = mgrepl_visit_argument();
	const MgSlotEntry *present;
	ListCell   *lc;

	mgrepl_session_override("mgrepl.replicate", "on");
	mgrepl_session_override("mgrepl.osu_method", "TOI");
	mgrepl_session_override("lock_timeout", "1min");
	StartTransactionCommand();

	/* All entries share one catalog row. */
	LockSharedObject(DbRoleSettingRelationId, InvalidOid, 0, ExclusiveLock);
	(void) mgrepl_hold_session_lock(MG_LOCK_ADVISORY, mgrepl_registry_hash(""),
									(mg_lock_mode) ExclusiveLock, true);
	mgrepl_registry_catch_up();
	PushActiveSnapshot(GetTransactionSnapshot());
	present = mgrepl_registry_find(change->entry.name);
	if (!change->removes)
		require_room(present);
	foreach(lc, read_entries(false))
		write_entry(lfirst(lc), true);
	if (!change->removes || (present != NULL && present->id == change->entry.id))
		write_entry(&change->entry, change->removes);
	PopActiveSnapshot();
	CommitTransactionCommand();
	mgrepl_drop_session_locks();
}

static void
run_change(const MgSlotEntry *entry, bool removes)
{
	Change		change = {*entry, removes};
	Oid			database = mgrepl_replicated_database();
	const ErrorData *error;
	int			tries = 0;

	/* Others update the role's settings, too.  On one node, that conflict is an internal error. */
	do
		error = mgrepl_visit_end(mgrepl_visit_begin(database, "mgrepl_registry_change", &change,
													sizeof(change)), MG_VISIT_NO_TIMEOUT);
	while (error != NULL && ++tries < CHANGE_TRIES &&
		   (error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE ||
			error->sqlerrcode == ERRCODE_INTERNAL_ERROR));
	if (error != NULL)
		mgrepl_visit_raise(database, error);
}

void
mgrepl_registry_store(const MgSlotEntry *entry)
{
	run_change(entry, false);
}

void
mgrepl_registry_remove(const MgSlotEntry *entry)
{
	run_change(entry, true);
}
