/*
 * pg/node/drain.c - see drain.h.
 *
 * Each process notes when it saw the setting change.  A new backend inherits the postmaster's
 * note, so no shared memory is needed.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/pmsignal.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/pidfile.h"
#include "utils/timestamp.h"

#include "host/os/clock.h"
#include "pg/node/drain.h"
#include "pg/util/compat.h"

#define PROBE_MS		1000
#define PROBES_MISSED	2

enum
{
	DRAIN_OFF, DRAIN_ON, DRAIN_CLOSE
};

static int	drain = DRAIN_OFF;
static int	grace_ms = 5000;
static int64 drained_us = 0;	/* 0: the server started drained */
static TimestampTz closing_since = 0;
static bool is_closable = false;	/* a session that began before the grace period ended */
static int	missed_probes = 0;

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

/* libpq tries the next host only for this SQLSTATE, and only before AuthenticationOk. */
void
mgrepl_drain_start_session(const char *user)
{
	Oid			role;

	if (drain == DRAIN_OFF || (drain == DRAIN_ON && drained_us != 0 &&
							   (mg_clock_monotonic_us() - drained_us) / 1000 < grace_ms))
	{
		is_closable = MyBackendType == B_BACKEND;
		return;
	}
	role = get_role_oid(user, true);
	if (!is_member_of_role(role, ROLE_PG_MONITOR) && !has_rolreplication(role) &&
		!(OidIsValid(role) && is_member_of_role(role, get_role_oid("mgrepl_admin", true))))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this node is drained and does not accept new sessions"),
				 errhint("Connect to another node.")));
}

/* A procedure or query string that has begun may have committed, so it runs to its end. */
void
mgrepl_drain_before_statement(void)
{
	static TimestampTz begun = 0;

	if (drain != DRAIN_CLOSE || begun == GetCurrentStatementStartTimestamp())
		return;
	begun = GetCurrentStatementStartTimestamp();
	if (is_closable && strncmp(application_name, "mgrepl", 6) != 0 &&
		GetCurrentTransactionStartTimestamp() >= closing_since && begun >= closing_since)
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because this node is drained"),
				 errhint("Connect to another node and repeat the command.")));
}

/* The postmaster clears this request, which changes nothing, in the loop that accepts clients. */
long
mgrepl_watch_postmaster(void)
{
	static int64 due_ms = 0;
	int64		now_ms = mg_clock_monotonic_us() / 1000;

	if (now_ms >= due_ms)
	{
		bool		missed = CheckPostmasterSignal(PMSIGNAL_ADVANCE_STATE_MACHINE);

		missed_probes = missed ? missed_probes + 1 : 0;
		SendPostmasterSignal(PMSIGNAL_ADVANCE_STATE_MACHINE);
		due_ms = now_ms + PROBE_MS;
	}
	return (long) (due_ms - now_ms);
}

/* A smart shutdown signals no worker, but the postmaster notes it for pg_ctl. */
static bool
is_stopping(void)
{
	FILE	   *file = fopen("postmaster.pid", "r");
	char		line[MAXPGPATH + 2];
	int			n = 0;

	if (file == NULL)
		return false;
	while (n < LOCK_FILE_LINE_PM_STATUS && fgets(line, sizeof(line), file) != NULL)
		n++;
	fclose(file);
	return n == LOCK_FILE_LINE_PM_STATUS &&
		strncmp(line, PM_STATUS_STOPPING, strlen(PM_STATUS_STOPPING)) == 0;
}

const char *
mgrepl_why_closed(void)
{
	if (is_stopping())
		return "the server is shutting down";
	if (missed_probes >= PROBES_MISSED)
		return "the postmaster does not respond";
	if (mgrepl_is_drained())
		return "drained";
	return MgHasFreeConnection() ? NULL : "all connection slots are in use";
}
