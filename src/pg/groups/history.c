/*
 * pg/groups/history.c - see history.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "foreign/foreign.h"
#include "utils/builtins.h"

#include "pg/groups/history.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/writeset/ready.h"

PG_FUNCTION_INFO_V1(mgrepl_history);

static char *
own_history(void)
{
	char		cluster[2 * sizeof(mg_uuid) + 1] = "";
	uint64		branch;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	(void) hex_encode((const char *) &mgrepl_shared->uuid, sizeof(mg_uuid), cluster);
	branch = mgrepl_shared->branch.id;
	LWLockRelease(mgrepl_shared->status_lock);
	return psprintf("%s/%u/%016llx", cluster, mgrepl_database_number(),
					(unsigned long long) branch);
}

/* history() returns text */
Datum
mgrepl_history(PG_FUNCTION_ARGS)
{
	mgrepl_require_database();
	PG_RETURN_TEXT_P(cstring_to_text(own_history()));
}

void
mgrepl_history_check(const ForeignServer *group)
{
	/* A restored server is still on the old branch, but is not ready before its bootstrap. */
	if (mgrepl_shared != NULL && !RecoveryInProgress() && mgrepl_clustered())
	{
		const char *own;

		mgrepl_commit_require_ready();
		own = own_history();
		if (group->serverversion == NULL || strncmp(group->serverversion, own, strlen(own)) == 0)
			return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("group \"%s\" is not attached to this database", group->servername),
			 errdetail("The database is a copy, or a bootstrap of its cluster was forced."),
			 errhint("Restore the group too, then call mgrepl.attach_group() on a member.")));
}
