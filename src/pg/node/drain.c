/*
 * pg/node/drain.c - see drain.h.
 *
 * Each process notes when it saw the setting change.  A new backend inherits the postmaster's
 * note, so no shared memory is needed.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/pidfile.h"
#include "utils/timestamp.h"

#include "host/os/clock.h"
#include "host/os/program.h"
#include "pg/node/drain.h"
#include "pg/node/turn.h"
#include "pg/util/compat.h"
#include "pg/util/own_server.h"

/* The lock of a session is on this part of a database, with its process ID as the OID. */
#define SESSION_SUBID	0x6472

PG_FUNCTION_INFO_V1(mgrepl_close_idle_session);
PG_FUNCTION_INFO_V1(mgrepl_restart_server);

enum
{
	DRAIN_OFF, DRAIN_ON, DRAIN_CLOSE
};

static int	drain = DRAIN_OFF;
static int	grace_ms = 5000;
static int64 drained_us = 0;	/* 0: the server started drained */
static TimestampTz closing_since = 0;
static bool is_closable = false;	/* a session that began before the grace period ended */

static void
assign_drain(int value, void *extra)
{
	if (drain == DRAIN_OFF && !process_shared_preload_libraries_in_progress)
		drained_us = mg_clock_monotonic_us();
	if (drain != DRAIN_CLOSE)
		closing_since = GetCurrentTimestamp();
}

void
mgrepl_drain_define(void)
{
	static const struct config_enum_entry values[] = {
		{"off", DRAIN_OFF, false}, {"on", DRAIN_ON, false}, {"close", DRAIN_CLOSE, false},
		{"false", DRAIN_OFF, true}, {"no", DRAIN_OFF, true}, {"0", DRAIN_OFF, true},
		{"true", DRAIN_ON, true}, {"yes", DRAIN_ON, true}, {"1", DRAIN_ON, true}, {0}
	};

	DefineCustomEnumVariable("mgrepl.drain", "Sends new sessions and the leadership elsewhere.",
							 "With \"close\", sessions also end before their next transaction.",
							 &drain, DRAIN_OFF, values, PGC_SIGHUP, 0, NULL, assign_drain, NULL);
	DefineCustomIntVariable("mgrepl.drain_grace",
							"Time for which a drained node still accepts new sessions.",
							"Load balancers must notice within this time that /health fails.",
							&grace_ms, grace_ms, 0, 3600 * 1000, PGC_SIGHUP, GUC_UNIT_MS,
							NULL, NULL, NULL);
}

bool
mgrepl_is_drained(void)
{
	return drain != DRAIN_OFF;
}

bool
mgrepl_role_is_administrator(const char *user)
{
	Oid			role = get_role_oid(user, true);

	return OidIsValid(role) &&
		(is_member_of_role(role, ROLE_PG_MONITOR) || has_rolreplication(role) ||
		 is_member_of_role(role, get_role_oid("mgrepl_admin", true)));
}

/* libpq tries the next host only for this SQLSTATE, and only before AuthenticationOk. */
void
mgrepl_drain_start_session(const char *user)
{
	if (drain == DRAIN_OFF || (drain == DRAIN_ON && drained_us != 0 &&
							   (mg_clock_monotonic_us() - drained_us) / 1000 < grace_ms))
	{
		is_closable = MyBackendType == B_BACKEND;
		return;
	}
	if (!mgrepl_role_is_administrator(user))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this node is drained and does not accept new sessions"),
				 errhint("Connect to another node.")));
}

/*
 * Another session holds this lock while it finds that this one is idle and terminates it.  A
 * statement that passes the lock is thus either seen, or gets the signal before it can commit.
 */
static void
wait_for_closer(void)
{
	LockSharedObject(DatabaseRelationId, MyProcPid, SESSION_SUBID, AccessShareLock);
	UnlockSharedObject(DatabaseRelationId, MyProcPid, SESSION_SUBID, AccessShareLock);
	CHECK_FOR_INTERRUPTS();
}

/* A procedure or query string that has begun may have committed, so it runs to its end. */
void
mgrepl_drain_before_statement(void)
{
	static TimestampTz begun = 0;

	if (drain == DRAIN_OFF || begun == GetCurrentStatementStartTimestamp())
		return;
	begun = GetCurrentStatementStartTimestamp();
	if (MyBackendType == B_BACKEND && IsTransactionState())
		wait_for_closer();
	if (drain == DRAIN_CLOSE && is_closable && strncmp(application_name, "mgrepl", 6) != 0 &&
		GetCurrentTransactionStartTimestamp() >= closing_since && begun >= closing_since)
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because this node is drained"),
				 errhint("Connect to another node and repeat the command.")));
}

static bool
is_idle(int pid)
{
	pgstat_clear_backend_activity_snapshot();
	for (int i = 1; i <= pgstat_fetch_stat_numbackends(); i++)
	{
		const LocalPgBackendStatus *local = MgLocalBackendStatus(i);

		if (local != NULL && local->backendStatus.st_procpid == pid)
			return local->backendStatus.st_state == STATE_IDLE;
	}
	return false;
}

/* pg_terminate_backend() checks the caller's privileges. */
Datum
mgrepl_close_idle_session(PG_FUNCTION_ARGS)
{
	int			pid = PG_GETARG_INT32(0);
	bool		is_closed;

	if (!mgrepl_is_drained())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot close a session of a node that is not drained"),
				 errhint("Use mgreplctl drain.")));
	LockSharedObject(DatabaseRelationId, pid, SESSION_SUBID, AccessExclusiveLock);
	is_closed = is_idle(pid) &&
		DatumGetBool(DirectFunctionCall2(pg_terminate_backend, Int32GetDatum(pid),
										 Int64GetDatum(0)));
	UnlockSharedObject(DatabaseRelationId, pid, SESSION_SUBID, AccessExclusiveLock);
	PG_RETURN_BOOL(is_closed);
}

/*
 * pg/sst/restart.c handles the signal.  A server without the preloaded library would only stop, but
 * such a server is never drained.
 */
Datum
mgrepl_restart_server(PG_FUNCTION_ARGS)
{
	if (!mgrepl_is_drained())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot restart a node that is not drained"),
				 errhint("Use mgreplctl restart.")));
	mgrepl_turn_require(MG_TURN_RESTART, NULL, "restart this node");
	if (sigqueue(PostmasterPid, SIGINT, (union sigval) {.sival_int = MG_RESTART_SIGNAL_VALUE}) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_SYSTEM_ERROR),
				 errmsg("could not send a signal to the postmaster: %m")));
	PG_RETURN_VOID();
}

/* A smart shutdown signals no worker, but the postmaster notes it for pg_ctl. */
bool
mgrepl_server_is_stopping(void)
{
	char	   *status = mgrepl_own_server_line(LOCK_FILE_LINE_PM_STATUS);
	bool		is_stopping = strcmp(status, PM_STATUS_STOPPING) == 0;

	pfree(status);
	return is_stopping;
}
