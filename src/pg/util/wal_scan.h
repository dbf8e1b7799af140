/*
 * pg/util/wal_scan.h - answers questions about recent changes from the files in pg_wal.
 *
 * These functions read until the valid WAL of the timeline ends, and never wait for more.  If WAL
 * that they need is gone, they give the cautious answer.
 */
#ifndef MGREPL_UTIL_WAL_SCAN_H
#define MGREPL_UTIL_WAL_SCAN_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* May a record at or after "start" change this tablespace?  Also works before recovery. */
extern bool mgrepl_wal_changes_tablespace(TimeLineID timeline, XLogRecPtr start, Oid tablespace);

/*
 * Have the committed transactions from "first" to before "next" changed only planner statistics?
 * "commits" is their number.  They must all be later than a shutdown or a crash recovery, and their
 * WAL must be flushed.
 */
extern bool mgrepl_wal_shows_only_analyze(TransactionId first, TransactionId next, uint64 commits);

#endif							/* MGREPL_UTIL_WAL_SCAN_H */
