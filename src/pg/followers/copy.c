/*
 * pg/followers/copy.c - see copy.h.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "replication/logical.h"
#include "storage/fd.h"

#include "core/buf.h"
#include "pg/followers/copy.h"
#include "pg/followers/registry.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

#define LABEL_PATH		"pg_replslot/%s/mgrepl_copy"
#define LABEL_FORMAT	1

typedef struct LabelFile
{
	uint32		format;
	uint32		crc;
	MgCopyLabel label;
} LabelFile;

bool
mgrepl_is_cluster_slot_name(const char *name)
{
	return strncmp(name, MG_CLUSTER_SLOT_PREFIX, strlen(MG_CLUSTER_SLOT_PREFIX)) == 0;
}

bool
mgrepl_is_sync_slot_name(const char *name)
{
	int			len = 0;

	(void) sscanf(name, "pg_%*[0-9]_sync_%*[0-9]_%*[0-9]%n", &len);
	return len > 0 && name[len] == '\0';
}

static bool
may_be_copy(const ReplicationSlot *slot)
{
	return slot->in_use && SlotIsLogical(slot) &&
		(mgrepl_is_cluster_slot_name(NameStr(slot->data.name)) ||
		 mgrepl_is_sync_slot_name(NameStr(slot->data.name)));
}

/*
 * The transaction ID comes first.  A slot that appears after this check then waits for the
 * transaction, and starts after its commit.
 */
bool
mgrepl_copy_allows_merging(void)
{
	bool		found = false;

	if (wal_level < MG_DECODING_WAL_LEVEL)
		return true;
	(void) GetTopTransactionId();
	if (!XLogLogicalInfoActive())
		return true;
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots && !found; i++)
	{
		const ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		found = slot->in_use && slot->data.database == MyDatabaseId;
	}
	LWLockRelease(ReplicationSlotControlLock);
	return !found;
}

/* ---- labels ---- */

/* A damaged label makes the copy a lost one. */
static bool
read_label(MgCopy *copy)
{
	char	   *path = psprintf(LABEL_PATH, copy->name);
	int			fd = OpenTransientFile(path, O_RDONLY | PG_BINARY);
	LabelFile	file = {0};

	if (fd < 0 && errno == ENOENT)
		return false;
	if (fd < 0 || read(fd, &file, sizeof(file)) < 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	CloseTransientFile(fd);
	if (file.format == LABEL_FORMAT && file.crc == mg_crc32c(0, &file.label, sizeof(file.label)))
		copy->label = file.label;
	else
		copy->is_lost = true;
	return true;
}

void
mgrepl_copy_write_label(const MgCopyLabel *label)
{
	LabelFile	file = {LABEL_FORMAT, mg_crc32c(0, label, sizeof(*label)), *label};
	char	   *path = psprintf(LABEL_PATH, NameStr(MyReplicationSlot->data.name));
	char	   *draft = psprintf("%s.tmp", path);
	int			fd = OpenTransientFile(draft, O_WRONLY | O_CREAT | O_TRUNC | PG_BINARY);

	if (fd >= 0)
		errno = ENOSPC;			/* a short write sets none */
	if (fd < 0 || write(fd, &file, sizeof(file)) != sizeof(file) || CloseTransientFile(fd) != 0)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", draft)));
	(void) durable_rename(draft, path, ERROR);
	pfree(draft);
	pfree(path);
}

List *
mgrepl_copy_list(void)
{
	List	   *copies = NIL;
	ListCell   *lc;

	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		MgCopy	   *copy;

		if (!may_be_copy(slot))
			continue;
		copy = palloc0(sizeof(MgCopy));
		strlcpy(copy->name, NameStr(slot->data.name), sizeof(copy->name));
		copy->database = slot->data.database;
		SpinLockAcquire(&slot->mutex);
		copy->is_active = MgSlotIsActive(slot);
		copy->is_lost = MgSlotIsInvalidated(slot);
		SpinLockRelease(&slot->mutex);
		copies = lappend(copies, copy);
	}
	LWLockRelease(ReplicationSlotControlLock);
	foreach(lc, copies)
		if (!read_label(lfirst(lc)))
			copies = foreach_delete_current(copies, lc);
	return copies;
}

MgCopy *
mgrepl_copy_find(const char *name)
{
	ListCell   *lc;

	foreach(lc, mgrepl_copy_list())
		if (strcmp(((MgCopy *) lfirst(lc))->name, name) == 0)
			return lfirst(lc);
	return NULL;
}

/* ---- seqnos and local LSNs ---- */

uint64
mgrepl_copy_record_seqno(XLogReaderState *reader)
{
	uint8		kind = XLogRecGetInfo(reader) & XLOG_XACT_OPMASK;
	xl_xact_parsed_commit commit;

	if (XLogRecGetRmid(reader) != RM_XACT_ID ||
		(kind != XLOG_XACT_COMMIT && kind != XLOG_XACT_COMMIT_PREPARED) ||
		XLogRecGetOrigin(reader) != pg_atomic_read_u32(&mgrepl_shared->origin_id))
		return 0;
	ParseCommitRecord(XLogRecGetInfo(reader), (xl_xact_commit *) XLogRecGetData(reader), &commit);
	return commit.origin_lsn;
}

uint64
mgrepl_copy_read_record(XLogReaderState *reader)
{
	char	   *error = NULL;

	CHECK_FOR_INTERRUPTS();
	if (XLogReadRecord(reader, &error) == NULL)
		elog(ERROR, "could not read WAL for a cluster slot: %s", error ? error : "no record");
	return mgrepl_copy_record_seqno(reader);
}

XLogRecPtr
mgrepl_copy_flush_wal(uint64 *seqno)
{
	XLogRecPtr	end;

	*seqno = mgrepl_position_now();
	end = mgrepl_position_wal_end();
	XLogFlush(end);
	return end;
}

/*
 * The commits before the consistent point count, too.  The position moves a moment after its commit
 * record, and COMMIT PREPARED writes two records with one seqno.
 */
uint64
mgrepl_copy_consistent_seqno(void)
{
	XLogReaderState *reader = XLogReaderAllocate(wal_segment_size, NULL, MG_LOCAL_WAL_READER, NULL);
	uint64		position;
	XLogRecPtr	end = mgrepl_copy_flush_wal(&position);
	uint64		last = 0;
	uint64		next = 0;

	if (reader == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	XLogBeginRead(reader, MyReplicationSlot->data.restart_lsn);
	while (next == 0 && reader->EndRecPtr < end)
	{
		uint64		seqno = mgrepl_copy_read_record(reader);

		if (reader->ReadRecPtr < MyReplicationSlot->data.confirmed_flush)
			last = Max(last, seqno);
		else
			next = seqno;
	}
	XLogReaderFree(reader);
	if (next != 0)
		position = next - 1;
	return Max(last, position);
}

/* The label comes first, so that it never promises more than the slot has. */
void
mgrepl_copy_advance(MgCopyLabel *label, uint64 confirmed, XLogRecPtr lsn)
{
	if (confirmed > label->confirmed)
	{
		label->confirmed = confirmed;
		label->bound = Max(label->bound, confirmed);
		mgrepl_copy_write_label(label);
	}
	LogicalConfirmReceivedLocation(Max(lsn, MyReplicationSlot->data.confirmed_flush));
	ReplicationSlotMarkDirty();
}
