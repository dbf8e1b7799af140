/*
 * bgworkers/provider/damage.c - see damage.h.
 *
 * The finding is a file in a directory that a state transfer replaces.  It therefore stays with
 * the damaged files: in a kept copy and in a backup, but not in a rebuilt node.
 */
#include "postgres.h"

#include <unistd.h>

#include "storage/fd.h"

#include "bgworkers/provider/damage.h"
#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/damage.h"
#include "pg/node/donor.h"

#define FINDING_FILE		"pg_logical/mgrepl_damage"
#define REPEAT_US			(USECS_PER_SEC / 2)

static struct
{
	bool		is_loaded;
	bool		is_damaged;		/* as last logged */
	bool		is_saved;		/* the file of a damaged node is written */
	int64		repeat_at_us;
}			known;

/*
 * A file that exists but cannot be read still counts as a finding.  The page may have been
 * overwritten while the server was stopped, so even an I/O error now needs a comparison.
 */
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
	mgrepl_damage_record(status == MG_OK ? reason : "could not read file \"" FINDING_FILE "\"",
						 MG_DAMAGE_PAGE);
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
			 errhint("%s", mgrepl_condition_table[MG_COND_DAMAGED].remedy)));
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

void
mgrepl_provider_watch_damage(void)
{
	if (!known.is_loaded)
		load_finding();
	if (known.is_damaged != mgrepl_is_damaged())
	{
		known.is_damaged = !known.is_damaged;
		known.repeat_at_us = 0;
		if (known.is_damaged)
			on_damaged();
		else
			on_cleared();
	}
	if (!known.is_damaged || mgrepl_me.now < known.repeat_at_us)
		return;
	known.repeat_at_us = mgrepl_me.now + REPEAT_US;
	mgrepl_donor_end_all();
	known.is_saved = known.is_saved || save_finding();
}
