/*
 * pg/groups/members/reserve.c - see reserve.h.
 *
 * The name of a connection proves nothing, but a client that imitates it only restricts itself.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/guc.h"

#include "pg/groups/members/login.h"
#include "pg/groups/members/reserve.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* mgrepl.group_budget_advice() repeats these. */
#define RESERVE			(MaxConnections / 20)
#define FREE_MIN		2

#define LOG_PERIOD_US	(60 * INT64CONST(1000000))

/* A session's name is the prefix, eight digits of its cluster's UUID, a space and more. */
static bool
is_link(const char *name)
{
	size_t		len = strlen(MG_REMOTE_PREFIX);

	return name != NULL && strncmp(name, MG_REMOTE_PREFIX, len) == 0 &&
		strspn(name + len, "0123456789abcdef") == 8 && name[len + 8] == ' ';
}

static void
uncount_link(int code, Datum arg)
{
	(void) pg_atomic_fetch_sub_u32(&mgrepl_shared->links, 1);
}

/*
 * The first limit keeps slots for workers that have yet to connect, as after a restart of this
 * member.  The second one holds if workers and other clients have more than their share.
 */
static bool
admit_link(void)
{
	int			links;

	on_shmem_exit(uncount_link, (Datum) 0);
	links = (int) pg_atomic_add_fetch_u32(&mgrepl_shared->links, 1);
	return links <= MaxConnections - MgReservedConnections - RESERVE &&
		MgHasFreeConnections(FREE_MIN);
}

/* A refusal is routine, because the session goes on to the next member.  One a minute is logged. */
static void
refuse_link(void)
{
	pg_atomic_uint64 *log_us = &mgrepl_shared->link_refusal_log_us;

	MG_RUN_WITH_SETTINGS(0);
	{
		if (mgrepl_now_us() < (int64) pg_atomic_read_u64(log_us))
			MG_RUN_ASSIGN(MgLogLevel, PANIC);
		else
			pg_atomic_write_u64(log_us, mgrepl_now_us() + LOG_PERIOD_US);
		ereport(FATAL,
				(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
				 errmsg("remaining connection slots are not for the sessions of query nodes")));
	}
	MG_END_RUN();
}

void
mgrepl_link_reserve_start_session(const Port *port)
{
	if (is_link(port->application_name) && !admit_link())
		refuse_link();
}
