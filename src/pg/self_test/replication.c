/*
 * pg/self_test/replication.c - probes for decoding, subscriptions and the change of timeline.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xlog.h"
#include "access/xlogutils.h"
#include "catalog/pg_ts_template.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "pg/followers/local_slots.h"
#include "pg/patch/apply_worker.h"
#include "pg/patch/decoding.h"
#include "pg/self_test/probe.h"
#include "pg/sst/timeline.h"
#include "pg/util/compat.h"
#include "pg/util/session.h"

/* The slot is temporary, and nothing is decoded.  Each real use also verifies the context. */
void
mgrepl_probe_decoding(void)
{
	const char *name = psprintf("mgrepl_self_test_%d", MyProcPid);
	LogicalDecodingContext *created;

	if (wal_level < MG_DECODING_WAL_LEVEL)
		mgrepl_probe_skip("wal_level is not \"logical\"");
	if (list_length(mgrepl_local_slots_all()) >= max_replication_slots)
		mgrepl_probe_postpone("no replication slot is free");
	if (GetConfigOption("output_plugin_libraries", true, false) != NULL)
		mgrepl_session_override("output_plugin_libraries", "pgoutput");
	MgCreateLogicalSlot(name, RS_TEMPORARY);
	created = MgCreateFirstDecodingContext("pgoutput",
										   XL_ROUTINE(.page_read = read_local_xlog_page,
													  .segment_open = wal_segment_open,
													  .segment_close = wal_segment_close));
	MG_PROBE_EXPECT(mgrepl_decoding_take_context() == created,
					"another decoding context was found");
	FreeDecodingContext(created);
	ReplicationSlotRelease();
	ReplicationSlotDrop(name, true);
}

/* The statement checks its connection string before it changes anything. */
void
mgrepl_probe_subscription(void)
{
	static WalReceiverFunctionsType functions;

	load_file("libpqwalreceiver", false);
	functions = *WalReceiverFunctions;
	functions.walrcv_check_conninfo = (walrcv_check_conninfo_fn) mgrepl_probe_trap;
	mgrepl_apply_worker_wrap(&functions);
	MG_PROBE_EXPECT(mgrepl_probe_is_trapped(psprintf("CREATE SUBSCRIPTION mgrepl_self_test_%d"
													 " CONNECTION 'invalid' PUBLICATION p"
													 " WITH (connect = false)", MyProcPid)),
					"a subscription did not use the replaced functions");
}

void
mgrepl_probe_relation_references(void)
{
	(void) table_open(TSTemplateRelationId, AccessShareLock);
	(void) table_open(TSTemplateRelationId, AccessShareLock);
	mgrepl_apply_worker_close_relation(TSTemplateRelationId);
	MG_PROBE_EXPECT(table_open(TSTemplateRelationId, AccessShareLock)->rd_refcnt == 1,
					"the references to a relation were not dropped");
}

/* Only the start of a server can exercise this patch, so the probe checks that start. */
void
mgrepl_probe_recovery(void)
{
	if (!mgrepl_timeline_was_requested())
		mgrepl_probe_skip("this start of the server has not changed the timeline");
	MG_PROBE_EXPECT(!mgrepl_timeline_was_missed(),
					"the recovery of this copy did not complete its change of timeline");
}
