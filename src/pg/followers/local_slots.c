/*
 * pg/followers/local_slots.c - see local_slots.h.
 */
#include "postgres.h"

#include <fnmatch.h>

#include "access/xlogrecovery.h"
#include "storage/fd.h"

#include "pg/followers/copy.h"
#include "pg/followers/local_slots.h"
#include "pg/followers/registry.h"
#include "pg/util/compat.h"

#define LABEL_PATH	"pg_replslot/%s/mgrepl_home"

MgSlotKind
mgrepl_local_slot_kind(const ReplicationSlot *slot)
{
	const char *name = NameStr(slot->data.name);

	if (SlotIsPhysical(slot))
		return MG_SLOT_PHYSICAL;
	if (fnmatch("*_[0-9]*_sync_[0-9]*", name, 0) == 0 &&
		(strncmp(name, "pg_", 3) == 0 || slot->data.persistency == RS_TEMPORARY))
		return MG_SLOT_TABLE_COPY;	/* subscribers before version 14 use temporary ones */
	if (slot->data.persistency == RS_TEMPORARY)
		return MG_SLOT_TEMPORARY;
	if (!mgrepl_is_cluster_slot_name(name))
		return MG_SLOT_ORDINARY;

	/* An older slot can have such a name too.  A new cluster slot is active until it is a copy. */
	if (mgrepl_copy_find(name) == NULL &&
		(!MgSlotIsActive(slot) || mgrepl_local_slot_label(slot).claim != 0))
		return MG_SLOT_ORDINARY;
	return mgrepl_local_slot_cluster_kind(name);
}

MgSlotKind
mgrepl_local_slot_cluster_kind(const char *name)
{
	return fnmatch(MG_SPARE_SLOT_PREFIX "*", name, 0) == 0 ? MG_SLOT_SPARE : MG_SLOT_CLUSTER;
}

const char *
mgrepl_local_slot_kind_name(MgSlotKind kind)
{
	static const char *const names[] = {
		"physical", "temporary", "table copy", "cluster", "spare", "ordinary"
	};

	return names[kind];
}

bool
mgrepl_local_slot_is_lost(const ReplicationSlot *slot)
{
	return XLogRecPtrIsInvalid(slot->data.restart_lsn) &&
		!XLogRecPtrIsInvalid(slot->data.confirmed_flush);
}

static uint64
bytes_since(XLogRecPtr lsn)
{
	XLogRecPtr	end = RecoveryInProgress() ? GetXLogReplayRecPtr(NULL) : GetXLogWriteRecPtr();

	return XLogRecPtrIsInvalid(lsn) || lsn > end ? 0 : end - lsn;
}

uint64
mgrepl_local_slot_lag_bytes(const ReplicationSlot *slot)
{
	return bytes_since(SlotIsLogical(slot) ? slot->data.confirmed_flush : slot->data.restart_lsn);
}

uint64
mgrepl_local_slot_retained_bytes(const ReplicationSlot *slot)
{
	return bytes_since(slot->data.restart_lsn);
}

static int
compare_names(const ListCell *a, const ListCell *b)
{
	return strcmp(NameStr(((const ReplicationSlot *) lfirst(a))->data.name),
				  NameStr(((const ReplicationSlot *) lfirst(b))->data.name));
}

List *
mgrepl_local_slots_all(void)
{
	List	   *slots = NIL;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		ReplicationSlot *copy;

		if (!slot->in_use)
			continue;
		copy = palloc(sizeof(ReplicationSlot));
		SpinLockAcquire(&slot->mutex);
		*copy = *slot;
		SpinLockRelease(&slot->mutex);
		slots = lappend(slots, copy);
	}
	LWLockRelease(ReplicationSlotControlLock);
	list_sort(slots, compare_names);
	return slots;
}

List *
mgrepl_local_slots(Oid database, MgSlotKind kind)
{
	List	   *slots = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_local_slots_all())
	{
		ReplicationSlot *slot = lfirst(cell);

		if ((!OidIsValid(database) || slot->data.database == database) &&
			mgrepl_local_slot_kind(slot) == kind)
			slots = lappend(slots, slot);
	}
	return slots;
}

const ReplicationSlot *
mgrepl_local_slot_named(const List *slots, const char *name)
{
	ListCell   *cell;

	foreach(cell, slots)
		if (strcmp(NameStr(((const ReplicationSlot *) lfirst(cell))->data.name), name) == 0)
			return lfirst(cell);
	return NULL;
}

MgSlotLabel
mgrepl_local_slot_label(const ReplicationSlot *slot)
{
	const char *path = psprintf(LABEL_PATH, NameStr(slot->data.name));
	FILE	   *file = AllocateFile(path, PG_BINARY_R);
	MgSlotLabel label = {0};

	if (file == NULL && errno == ENOENT)
		return label;
	if (file == NULL)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", path)));
	if (fread(&label, sizeof(label), 1, file) != 1)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED), errmsg("could not read file \"%s\"", path)));
	FreeFile(file);
	return label;
}

void
mgrepl_local_slot_set_label(const ReplicationSlot *slot, MgSlotLabel label)
{
	const char *path = psprintf(LABEL_PATH, NameStr(slot->data.name));
	const char *draft = psprintf("%s.tmp", path);
	FILE	   *file = AllocateFile(draft, PG_BINARY_W);

	if (file == NULL || fwrite(&label, sizeof(label), 1, file) != 1 || FreeFile(file) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", draft)));
	(void) durable_rename(draft, path, ERROR);
}
