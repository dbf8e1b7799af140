/*
 * pg/util/wal_scan.c - see wal_scan.h.
 *
 * A checkpoint recycles a segment by renaming it, and its content lasts until it is used again.
 * So a segment is identified by the address in its first page, not by its name.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/heapam_xlog.h"
#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogreader.h"
#include "catalog/pg_control.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "pg/util/compat.h"
#include "pg/util/wal_scan.h"

#define LOOK_BACK_BYTES		(UINT64CONST(1024) * 1024 * 1024)

/* The catalog headers have no names for these TOAST tables. */
#define STATISTIC_TOAST		2840
#define STATISTIC_EXT_TOAST	3430

typedef struct WalScan
{
	TimeLineID	timeline;
	XLogSegNo	segment;		/* of fd */
	int			fd;				/* or -1 */
	XLogReaderState *reader;
} WalScan;

/* ---- reading ---- */

static void
close_segment(WalScan *scan)
{
	if (scan->fd >= 0)
		(void) CloseTransientFile(scan->fd);
	scan->fd = -1;
}

/* Opens the file if it holds scan->segment. */
static bool
try_file(WalScan *scan, const char *name)
{
	char		path[MAXPGPATH];
	XLogPageHeaderData header;

	join_path_components(path, XLOGDIR, name);
	scan->fd = OpenTransientFile(path, O_RDONLY | PG_BINARY);
	if (scan->fd >= 0 && (pread(scan->fd, &header, sizeof(header), 0) != sizeof(header) ||
						  header.xlp_pageaddr != scan->segment * wal_segment_size))
		close_segment(scan);
	return scan->fd >= 0;
}

static bool
open_segment(WalScan *scan, XLogSegNo segment)
{
	char		name[MAXFNAMELEN];
	DIR		   *dir;
	const struct dirent *entry;

	if (scan->fd >= 0 && scan->segment == segment)
		return true;
	close_segment(scan);
	scan->segment = segment;
	XLogFileName(name, scan->timeline, segment, wal_segment_size);
	if (try_file(scan, name))
		return true;
	dir = AllocateDir(XLOGDIR);
	while (scan->fd < 0 && (entry = ReadDirExtended(dir, XLOGDIR, LOG)) != NULL)
		if (IsXLogFileName(entry->d_name) && strcmp(entry->d_name, name) > 0)
			(void) try_file(scan, entry->d_name);
	FreeDir(dir);
	return scan->fd >= 0;
}

static int
read_page(XLogReaderState *reader, XLogRecPtr page, int needed, XLogRecPtr record, char *to)
{
	WalScan    *scan = reader->private_data;

	if (!open_segment(scan, page / wal_segment_size) ||
		pread(scan->fd, to, XLOG_BLCKSZ, (off_t) (page % wal_segment_size)) != XLOG_BLCKSZ)
		return -1;
	return XLOG_BLCKSZ;
}

/* Finds the first record at or after "start".  Call end_scan() in any case. */
static bool
begin_scan(WalScan *scan, XLogRecPtr start)
{
	scan->reader = XLogReaderAllocate(wal_segment_size, NULL, XL_ROUTINE(.page_read = read_page),
									  scan);
	return scan->reader != NULL && start != InvalidXLogRecPtr &&
		MgFindNextRecord(scan->reader, start) != InvalidXLogRecPtr;
}

static bool
next_record(WalScan *scan)
{
	char	   *error;

	CHECK_FOR_INTERRUPTS();
	return XLogReadRecord(scan->reader, &error) != NULL;
}

static void
end_scan(WalScan *scan)
{
	close_segment(scan);
	if (scan->reader != NULL)
		XLogReaderFree(scan->reader);
}

/* ---- tablespaces ---- */

/*
 * Records about whole files and directories have several layouts.  All consist of 32-bit fields
 * that include the tablespace, and a chance match with another field errs on the safe side.
 */
static bool
changes_tablespace(XLogReaderState *record, Oid tablespace)
{
	RmgrId		manager = XLogRecGetRmid(record);

	for (int i = 0; i <= XLogRecMaxBlockId(record); i++)
		if (XLogRecHasBlockRef(record, i) &&
			MgBlockTablespace(XLogRecGetBlock(record, i)) == tablespace)
			return true;
	if (manager != RM_SMGR_ID && manager != RM_DBASE_ID && manager != RM_TBLSPC_ID)
		return false;
	for (size_t at = 0; at + sizeof(Oid) <= XLogRecGetDataLen(record); at += sizeof(Oid))
		if (memcmp(XLogRecGetData(record) + at, &tablespace, sizeof(Oid)) == 0)
			return true;
	return false;
}

bool
mgrepl_wal_changes_tablespace(TimeLineID timeline, XLogRecPtr start, Oid tablespace)
{
	WalScan		scan = {.timeline = timeline,.fd = -1};
	bool		changes = false;

	/* If there is no record, the WAL either ends here or is gone. */
	if (!begin_scan(&scan, start))
		changes = scan.reader == NULL || !open_segment(&scan, (start - 1) / wal_segment_size);
	else
		while (!changes && next_record(&scan))
			changes = changes_tablespace(scan.reader, tablespace);
	end_scan(&scan);
	return changes;
}

/* ---- transactions ---- */

/* A catalog that has been rewritten has another file, and then counts as any other table. */
static bool
is_about_statistics(XLogReaderState *record)
{
	Oid			file = XLogRecHasBlockRef(record, 0) ? MgBlockFile(XLogRecGetBlock(record, 0)) : 0;

	return file == StatisticRelationId || file == STATISTIC_TOAST ||
		file == StatisticExtDataRelationId || file == STATISTIC_EXT_TOAST;
}

/* All DDL changes rows of a catalog.  VACUUM and ANALYZE update their counts in place. */
static bool
changes_data(XLogReaderState *record)
{
	uint8		operation = XLogRecGetInfo(record) & XLOG_HEAP_OPMASK;

	switch (XLogRecGetRmid(record))
	{
		case RM_HEAP_ID:
			return operation != XLOG_HEAP_INPLACE && !is_about_statistics(record);
		case RM_HEAP2_ID:
			return operation == XLOG_HEAP2_MULTI_INSERT && !is_about_statistics(record);
		case RM_XLOG_ID:
		case RM_XACT_ID:
		case RM_CLOG_ID:
		case RM_STANDBY_ID:
		case RM_REPLORIGIN_ID:
		case RM_SMGR_ID:		/* VACUUM truncates empty pages */
		case RM_BTREE_ID:
		case RM_GIN_ID:			/* ANALYZE empties the pending list */
			return false;
		default:
			return true;
	}
}

static bool
is_commit(XLogReaderState *record)
{
	return XLogRecGetRmid(record) == RM_XACT_ID &&
		(XLogRecGetInfo(record) & XLOG_XACT_OPMASK) == XLOG_XACT_COMMIT;
}

/* Does this record prove that all records of the transaction come later? */
static bool
precedes_transaction(XLogReaderState *record, TransactionId xid)
{
	CheckPoint	checkpoint;

	if (XLogRecGetRmid(record) != RM_XLOG_ID ||
		(XLogRecGetInfo(record) & ~XLR_INFO_MASK) != XLOG_CHECKPOINT_SHUTDOWN)
		return false;
	memcpy(&checkpoint, XLogRecGetData(record), sizeof(checkpoint));
	return TransactionIdPrecedesOrEquals(XidFromFullTransactionId(checkpoint.nextXid), xid);
}

/* Reads from "start", and returns how many of the transactions have changed only statistics. */
static uint64
count_harmless(WalScan *scan, XLogRecPtr start, TransactionId first, TransactionId next)
{
	bool		goes_on = begin_scan(scan, start);
	bool		is_complete = false;
	uint64		commits = 0;

	while (goes_on && next_record(scan))
	{
		TransactionId xid = XLogRecGetXid(scan->reader);

		is_complete |= precedes_transaction(scan->reader, first);
		if (TransactionIdPrecedes(xid, first) || !TransactionIdPrecedes(xid, next))
			continue;
		goes_on = is_complete && !(changes_data(scan->reader) && TransactionIdDidCommit(xid));
		commits += is_commit(scan->reader);
	}
	end_scan(scan);
	return goes_on ? commits : 0;
}

bool
mgrepl_wal_shows_only_analyze(TransactionId first, TransactionId next, uint64 commits)
{
	WalScan		scan = {.fd = -1};
	XLogSegNo	last = (GetFlushRecPtr(&scan.timeline) - 1) / wal_segment_size;
	XLogSegNo	oldest = last;

	while (oldest > 1 && (last - oldest) * wal_segment_size < LOOK_BACK_BYTES &&
		   open_segment(&scan, oldest - 1))
		oldest--;
	return count_harmless(&scan, oldest * wal_segment_size, first, next) == commits;
}
