/*
 * bgworkers/provider/damage.c - see damage.h.
 *
 * The finding is a file in a directory that a state transfer replaces.  It therefore stays with
 * the damaged files: in a kept copy and in a backup, but not in a rebuilt node.
 *
 * Reports bypass the order, because a damaged node may be unable to commit.  They can be lost, so
 * each node repeats its report.  Members of release 1.4 ignore them.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "bgworkers/provider/damage.h"
#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/damage.h"
#include "pg/node/donor.h"
#include "pg/submit/direct.h"

#define FINDING_FILE		"pg_logical/mgrepl_damage"
#define REPEAT_DAMAGED_US	(USECS_PER_SEC / 2)
#define REPEAT_INTACT_US	(10 * USECS_PER_SEC)

static struct
{
	bool		is_loaded;
	bool		is_damaged;		/* as last logged and reported */
	bool		is_saved;		/* the file of a damaged node is written */
	int64		report_at_us;
}			known;

/* A file that exists but cannot be read still counts as a finding. */
static void
load_finding(void)
{
	char		reason[MG_REASON_BYTES_MAX];
	size_t		len;
	mg_status	status = mg_statefile_read(FINDING_FILE, reason, sizeof(reason) - 1, &len);

	known.is_loaded = true;
	if (status == MG_E_NOT_FOUND)
		return;
	reason[status == MG_OK ? len : 0] = '\0';
	mgrepl_damage_record(status == MG_OK ? reason : "could not read file \"" FINDING_FILE "\"");
}

/* The disk is suspect, so a failure is not fatal: the finding stays in memory, and is retried. */
static bool
save_finding(void)
{
	char		reason[MG_REASON_BYTES_MAX];

	return mgrepl_damage_reason(reason) &&
		mg_statefile_write(FINDING_FILE, reason, strlen(reason)) == MG_OK;
}

static void
on_damaged(void)
{
	char		reason[MG_REASON_BYTES_MAX];

	(void) mgrepl_damage_reason(reason);
	ereport(WARNING,
			(errmsg("mgrepl: this node's data files are damaged: %s", reason),
			 errdetail("The node fails its health check and is not a donor."),
			 errhint("Check the disk. Unless the node rebuilds itself, call mgrepl.leave() and "
					 "mgrepl.rebuild(), or repair the relation and call mgrepl.clear_damage().")));
	known.is_saved = save_finding();
	if (!known.is_saved)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\", will retry: %m", FINDING_FILE)));
}

static void
on_cleared(void)
{
	ereport(LOG, (errmsg("mgrepl: this node no longer counts as damaged")));
	if (access(FINDING_FILE, F_OK) == 0)
		(void) durable_unlink(FINDING_FILE, LOG);
}

static void
send_report(void)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);
	const uint8 report[] = {MG_REPORT_DAMAGE, known.is_damaged};

	for (uint32 i = 0; i < view->n; i++)
	{
		mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);

		in.seqno = view->members[i].id;
		in.bytes = report;
		in.len = sizeof(report);
		mgrepl_provider_step(&in);
	}
}

void
mgrepl_provider_watch_damage(void)
{
	if (!known.is_loaded)
		load_finding();
	if (known.is_damaged != mgrepl_is_damaged())
	{
		known.is_damaged = !known.is_damaged;
		known.report_at_us = 0;
		if (known.is_damaged)
			on_damaged();
		else
			on_cleared();
	}
	if (mgrepl_me.now < known.report_at_us)
		return;
	known.report_at_us = mgrepl_me.now + (known.is_damaged ? REPEAT_DAMAGED_US : REPEAT_INTACT_US);
	send_report();
	if (!known.is_damaged)
		return;
	mgrepl_donor_end_all();
	known.is_saved = known.is_saved || save_finding();
}

void
mgrepl_provider_take_damage_report(uint32_t member, mg_reader *r)
{
	bool		is_damaged = mg_read_u8(r) != 0;

	if (mg_reader_done(r))
		mgrepl_damage_set_member(member, is_damaged);
}
