/*
 * bgworkers/provider/formats.c - the provider's part in halting at an unknown format.
 *
 * Whoever finds such a format calls mgrepl_format_halt().  The provider then exits, which the
 * other members see as a crash, and its successor stays in mgrepl_provider_check_formats()
 * without opening the log or the network.
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/ipc.h"

#include "bgworkers/provider/provider_int.h"
#include "pg/node/format.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"

static void
check_state_file(void)
{
	char		path[MAXPGPATH];

	mgrepl_provider_file_path(path, sizeof(path), "node.state");
	if (mg_replica_state_format_is_unknown(path))
		mgrepl_format_halt(psprintf("file \"%s\" has an unknown format", path));
}

static void
check_data(void)
{
	int			format;

	StartTransactionCommand();
	format = mgrepl_position_data_format();
	if (format > MG_DATA_FORMAT_UPGRADED)
		mgrepl_format_halt(psprintf("the database has format %d", format));
	if (format == MG_DATA_FORMAT_1_0)
		ereport(LOG,
				(errmsg("mgrepl: upgrading the data of release 1.0"),
				 errdetail("The cluster forms only when its members have been upgraded: %s.",
						   MGREPL_PROTOCOL_NOTICE)));
	CommitTransactionCommand();
}

void
mgrepl_provider_check_formats(void)
{
	const char *reason;

	check_state_file();
	check_data();
	reason = mgrepl_format_halted();
	if (reason == NULL)
		return;
	mgrepl_provider_show_state(MG_NODE_NON_PRIMARY, reason);
	for (;;)
		mgrepl_provider_wait(MG_COND_LATER_FORMAT,
							 "this node is halted, because mgrepl " MGREPL_VERSION
							 " cannot read what a later release wrote: ", reason,
							 "Install the later release and restart the server. "
							 "Do not remove any files: no data was changed or lost.");
}

void
mgrepl_provider_exit_if_halted(void)
{
	mg_seqno	seqno = mgrepl_me.node != NULL ? mg_node_unknown_format(mgrepl_me.node) : 0;

	if (seqno != 0)
		mgrepl_format_halt(psprintf("the log entry at seqno %llu has an unknown format",
									(unsigned long long) seqno));
	if (mgrepl_format_halted() == NULL)
		return;
	mgrepl_order_wake_appliers();
	proc_exit(1);
}
