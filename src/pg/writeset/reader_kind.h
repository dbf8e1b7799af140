/*
 * pg/writeset/reader_kind.h - tells which processes wait for current data before their queries.
 */
#ifndef MGREPL_WRITESET_READER_KIND_H
#define MGREPL_WRITESET_READER_KIND_H

#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "replication/logicalworker.h"
#include "replication/slot.h"
#include "replication/walsender.h"
#include "utils/snapmgr.h"

/*
 * Returns true if this process runs users' queries, and a wait may replace its snapshot.
 *
 * A snapshot that continues a slot's stream must stay.  A worker that installs one chooses the
 * isolation level itself.  A subscription's worker waits between its transactions instead
 * (pg/followers/subscriber.c), and a parallel worker has the snapshot of its leader.
 */
static inline bool
mgrepl_reads_for_user(void)
{
	if (MyBackendType == B_BACKEND)
		return true;
	if (HistoricSnapshotActive() || MyReplicationSlot != NULL)
		return false;
	if (am_db_walsender)
		return !IsolationUsesXactSnapshot();
	return MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") != 0 &&
		!IsParallelWorker() && !IsLogicalWorker() &&
		(!IsolationUsesXactSnapshot() || XactIsoLevel == DefaultXactIsoLevel);
}

#endif							/* MGREPL_WRITESET_READER_KIND_H */
