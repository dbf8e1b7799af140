/*
 * pg/followers/local_slots.c - see local_slots.h.
 */
#include "postgres.h"

#include <fnmatch.h>

#include "storage/fd.h"

#include "pg/followers/local_slots.h"

#define LABEL_PATH	"pg_replslot/%s/mgrepl_label"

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
	if (fnmatch(MG_SPARE_PREFIX "*", name, 0) == 0)
		return MG_SLOT_SPARE;
	return fnmatch("cluster_*", name, 0) == 0 ? MG_SLOT_CLUSTER : MG_SLOT_ORDINARY;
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
