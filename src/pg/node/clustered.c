/*
 * pg/node/clustered.c - does this data belong to a cluster?  Until the provider has read
 * the position, a session waits for the answer.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"

#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/format.h"
#include "pg/node/shmem.h"
#include "pg/util/waits.h"

#define CLUSTERED_WAIT_MS 10000

bool
mgrepl_clustered_wait(void)
{
	/* A hot standby of a node is no member and has no provider: PostgreSQL itself keeps it from writing. */
	if (RecoveryInProgress())
		return false;
	mgrepl_require_right_setting();
	for (int ms = 0; ms < CLUSTERED_WAIT_MS; ms += 10)
	{
		uint32		known = pg_atomic_read_u32(&mgrepl_shared->clustered);

		if (known != MG_CLUSTERED_UNKNOWN)
			return known == MG_CLUSTERED_YES;
		if (mgrepl_format_halted() != NULL)
			break;
		mgrepl_sleep(10, MG_WAIT_PROVIDER);
	}
	ereport(ERROR,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("the mgrepl provider has not started"),
			 errdetail("It is not yet known whether this node belongs to a cluster."),
			 errhint("See mgrepl.status or the server log for the cause. The database named by mgrepl.database must exist."),
			 mgrepl_errfinal()));
	return true;
}
