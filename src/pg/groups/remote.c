/*
 * pg/groups/remote.c - see remote.h.
 *
 * This file waits for a member.  connect.c chooses one.
 *
 * TCP keepalives do not detect a frozen server, whose kernel still answers.  So a member that stays
 * silent must show that it reacts to a new connection.  A dead host passes that test if its route
 * or name is gone, and keepalives pause while data is unacknowledged.  Hence tcp_user_timeout.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/rls.h"

#include "pg/groups/remote.h"
#include "pg/node/final_error.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"

#define SILENCE_MS		4000
#define INTERRUPTED_MS	2000
#define SUSPECT_MS		1000
#define CLEANUP_MS		100
#define WAIT_SETS_MAX	32		/* each takes a file descriptor */

static int	n_wait_sets = 0;
static int	group_timeout_ms = 0;
static int64 limit_ms = PG_INT64_MAX;

static int64
now_ms(void)
{
	return mgrepl_now_us() / 1000;
}

void
mgrepl_remote_define(void)
{
	DefineCustomIntVariable("mgrepl.group_timeout", "Limits each wait for a node group.",
							"0 selects the ordinary timeouts.", &group_timeout_ms, 0, 0, INT_MAX,
							PGC_SUSET,
							GUC_UNIT_MS | GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE |
							GUC_DISALLOW_IN_FILE, NULL, NULL, NULL);
}

void
mgrepl_remote_limit_waits(int timeout_ms)
{
	limit_ms = timeout_ms > 0 ? now_ms() + timeout_ms : PG_INT64_MAX;
}

int64
mgrepl_remote_deadline(int timeout_ms)
{
	int64		now = now_ms();

	/* A rollback after the limit must not cost the connections to healthy groups. */
	int64		deadline_ms = InterruptHoldoffCount > 0 ?
		Max(limit_ms, now + CLEANUP_MS) : limit_ms;

	if (group_timeout_ms > 0)
		deadline_ms = Min(deadline_ms, now + group_timeout_ms);
	return timeout_ms > 0 ? Min(deadline_ms, now + timeout_ms) : deadline_ms;
}

/* Returns a set that waits for input from the connection, the latch and the postmaster's death. */
static WaitEventSet *
make_wait_set(PGconn *conn)
{
	WaitEventSet *set = MgCreateWaitEventSet(3);

	PG_TRY();
	{
		AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
		AddWaitEventToSet(set, WL_POSTMASTER_DEATH, PGINVALID_SOCKET, NULL, NULL);
		AddWaitEventToSet(set, WL_SOCKET_READABLE, PQsocket(conn), NULL, NULL);
	}
	PG_CATCH();
	{
		FreeWaitEventSet(set);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return set;
}

/*
 * WaitLatchOrSocket(), which makes and frees a wait set with five system calls each time.  The
 * usual wait for an answer keeps its set instead, until the connection is closed.
 */
static int
wait_once(MgRemote *remote, PGconn *conn, int events, long timeout_ms)
{
	bool		is_usual = conn == remote->conn &&
		events == (WL_SOCKET_READABLE | WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH);
	WaitEvent	event;

	if (is_usual && remote->answers == NULL && n_wait_sets < WAIT_SETS_MAX)
	{
		remote->answers = make_wait_set(conn);
		n_wait_sets++;
	}
	if (!is_usual || remote->answers == NULL)
		return WaitLatchOrSocket(MyLatch, events, PQsocket(conn), timeout_ms, MgWaitEvent(ANSWER));
	if (WaitEventSetWait(remote->answers, timeout_ms, &event, 1, MgWaitEvent(ANSWER)) == 0)
		return WL_TIMEOUT;
	return (int) event.events;
}

/*
 * The same, but it returns 0 if it lacks memory.  After COMMIT was sent, that error
 * would tell the client of a rollback, or would cause a PANIC.
 */
static int
wait_for_socket(MgRemote *remote, PGconn *conn, int events, long timeout_ms)
{
	ResourceOwner owner = CurrentResourceOwner;
	MemoryContext caller = CurrentMemoryContext;
	uint32		held = InterruptHoldoffCount;
	volatile int ready = 0;

	/* From version 17 on, the wait is a resource, which an ending transaction cannot own. */
	CurrentResourceOwner = NULL;
	PG_TRY();
	{
		ready = wait_once(remote, conn, events, timeout_ms);
	}
	PG_CATCH();
	{
		CurrentResourceOwner = owner;
		MemoryContextSwitchTo(caller);
		if (geterrcode() != ERRCODE_OUT_OF_MEMORY)
			PG_RE_THROW();
		FlushErrorState();
		InterruptHoldoffCount = held;
	}
	PG_END_TRY();
	CurrentResourceOwner = owner;
	return ready;
}

/* Returns false at the earlier of the two times.  A held interrupt brings *deadline_ms forward. */
static bool
await_socket(MgRemote *remote, PGconn *conn, int events, int64 until_ms, int64 *deadline_ms)
{
	events |= WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH;
	for (;;)
	{
		int64		left_ms;
		int			ready;

		CHECK_FOR_INTERRUPTS();
		if (QueryCancelPending || ProcDiePending)
			*deadline_ms = Min(*deadline_ms, now_ms() + INTERRUPTED_MS);
		left_ms = Min(until_ms, *deadline_ms) - now_ms();
		ready = wait_for_socket(remote, conn, events, Max(left_ms, 0));
		if ((ready & WL_SOCKET_MASK) != 0)
			return true;
		ResetLatch(MyLatch);
		if ((ready & WL_POSTMASTER_DEATH) != 0)
			mgrepl_wait_note_postmaster_death();
		if (ready == 0 || (ready & WL_POSTMASTER_DEATH) != 0)
			*deadline_ms = now_ms();
		if (left_ms <= 0)
			return false;
	}
}

static void
end_attempt(MgRemote *remote)
{
	PQfinish(remote->attempt);
	remote->attempt = NULL;
}

void
mgrepl_remote_note(const MgRemote *remote, bool served)
{
	mgrepl_group_members_note(remote->server, remote->definition->fingerprint,
							  mgrepl_address_host(&remote->member), remote->member.port, served);
}

bool
mgrepl_remote_attempt(MgRemote *remote, int64 deadline_ms)
{
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;
	MgLoginKind kind = remote->use == MG_REMOTE_SESSION ? MG_LOGIN_SESSION : MG_LOGIN_APART;
	int64		suspect_ms = now_ms() + SUSPECT_MS;

	end_attempt(remote);
	remote->attempt = mgrepl_login_start(remote->definition, &remote->member, kind,
										 remote->session_settings);
	while (status != PGRES_POLLING_OK && PQstatus(remote->attempt) != CONNECTION_BAD)
	{
		int			event = status == PGRES_POLLING_READING ?
			WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE;

		if (await_socket(remote, remote->attempt, event, suspect_ms, &deadline_ms))
			status = PQconnectPoll(remote->attempt);
		else if (now_ms() >= deadline_ms)
			return false;
		else
		{
			/* A statement_timeout may end this wait before its deadline. */
			mgrepl_remote_note(remote, false);
			suspect_ms = deadline_ms;
		}
	}
	return true;
}

static bool
member_reacts(MgRemote *remote, int64 deadline_ms)
{
	bool		reacts = mgrepl_remote_attempt(remote, Min(deadline_ms, now_ms() + MG_ANSWER_MS));

	end_attempt(remote);
	return reacts;
}

void
mgrepl_remote_close(MgRemote *remote, const char *why)
{
	int			len = pg_mbcliplen(why, (int) strcspn(why, "\n"), sizeof(remote->failure) - 1);

	strlcpy(remote->failure, why, len + 1);
	if (remote->answers != NULL)
	{
		FreeWaitEventSet(remote->answers);
		remote->answers = NULL;
		n_wait_sets--;
	}
	PQclear(remote->result);
	PQfinish(remote->conn);
	end_attempt(remote);
	remote->result = NULL;
	remote->conn = NULL;
}

static void
leave_member(MgRemote *remote, const char *why)
{
	mgrepl_remote_close(remote, why);
	mgrepl_remote_note(remote, false);
	remote->next = (remote->next + 1) % remote->n_members;
}

bool
mgrepl_remote_is_alive(MgRemote *remote)
{
	/* A server's last message precedes the end of the stream. */
	for (int i = 0; i < 2 && remote->conn != NULL; i++)
		if (!PQconsumeInput(remote->conn))
			leave_member(remote, PQerrorMessage(remote->conn));
	return remote->conn != NULL;
}

/*
 * Makes an error final if it occurs in a user's transaction.  mgrepl's own functions have separate
 * connections, and catch such errors in order to go on with the other groups.
 */
int
mgrepl_remote_errfinal(const MgRemote *remote)
{
	return remote->use == MG_REMOTE_SESSION ? mgrepl_errfinal() : 0;
}

void
mgrepl_remote_send(MgRemote *remote, const char *sql)
{
	PQclear(remote->result);
	remote->result = NULL;
	remote->may_have_crashed = false;
	if (remote->conn != NULL && !PQsendQuery(remote->conn, sql))
		leave_member(remote, PQerrorMessage(remote->conn));
}

bool
mgrepl_remote_failed_with(const PGresult *result, const char *sqlstate)
{
	const char *found = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return found != NULL && strcmp(found, sqlstate) == 0;
}

static bool
ends_connection(const PGresult *result)
{
	const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
	ExecStatusType status = PQresultStatus(result);

	if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_EMPTY_QUERY)
		return false;
	return severity == NULL || strcmp(severity, "ERROR") != 0 ||
		mgrepl_remote_failed_with(result, "57P03");
}

static bool
is_crash(const PGresult *error)
{
	const char *severity = PQresultErrorField(error, PG_DIAG_SEVERITY_NONLOCALIZED);

	return severity == NULL || strcmp(severity, "PANIC") == 0;
}

PGresult *
mgrepl_remote_wait(MgRemote *remote, int timeout_ms)
{
	int64		deadline_ms = mgrepl_remote_deadline(timeout_ms);
	bool		reacts = true;

	remote->idle_since_us = 0;
	while (remote->conn != NULL)
	{
		PGconn	   *conn = remote->conn;
		int			events = WL_SOCKET_READABLE | (PQflush(conn) > 0 ? WL_SOCKET_WRITEABLE : 0);

		if (!PQisBusy(conn))
		{
			PGresult   *next = PQgetResult(conn);

			if (next == NULL)
				break;
			PQclear(remote->result);
			remote->result = next;
			if (ends_connection(next))
			{
				remote->may_have_crashed = is_crash(next);
				leave_member(remote, PQresultErrorMessage(next));
			}
		}
		else if (await_socket(remote, conn, events, now_ms() + (reacts ? SILENCE_MS : 0),
							  &deadline_ms))
		{
			reacts = true;
			remote->may_have_crashed = !PQconsumeInput(conn);
			if (remote->may_have_crashed)
				leave_member(remote, PQerrorMessage(conn));
		}
		else if (!reacts || now_ms() >= deadline_ms)
			leave_member(remote, "The member did not answer in time.");
		else
			reacts = member_reacts(remote, deadline_ms);
	}
	return remote->result;
}

void
mgrepl_remote_cancel(MgRemote *remote)
{
	char		error[256];
	PGcancel   *cancel;

	if (PQtransactionStatus(remote->conn) != PQTRANS_ACTIVE)
		return;

	/* PQcancel() would wait for a frozen server without a limit. */
	if (!member_reacts(remote, mgrepl_remote_deadline(MG_CONNECT_MS)))
	{
		leave_member(remote, "The member does not answer.");
		return;
	}
	cancel = PQgetCancel(remote->conn);
	(void) PQcancel(cancel, error, sizeof(error));
	PQfreeCancel(cancel);
	(void) mgrepl_remote_wait(remote, MG_ANSWER_MS);
}

/* The detail of a constraint violation shows what the group's role may read. */
static bool
may_see_detail(const PGresult *result)
{
	const char *schema = PQresultErrorField(result, PG_DIAG_SCHEMA_NAME);
	const char *table = PQresultErrorField(result, PG_DIAG_TABLE_NAME);
	Oid			relid;

	if (schema == NULL || table == NULL || superuser())
		return true;
	relid = get_relname_relid(table, get_namespace_oid(schema, true));
	if (get_rel_relispartition(relid))
		relid = get_partition_parent(relid, true);
	return OidIsValid(relid) && pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) == ACLCHECK_OK &&
		check_enable_rls(relid, InvalidOid, true) != RLS_ENABLED;
}

static int
copy_error_fields(const PGresult *result, bool with_detail)
{
	static const char names[] = {PG_DIAG_SCHEMA_NAME, PG_DIAG_TABLE_NAME, PG_DIAG_COLUMN_NAME,
		PG_DIAG_DATATYPE_NAME, PG_DIAG_CONSTRAINT_NAME};
	const char *code = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
	const char *hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);

	if (code != NULL && strlen(code) == 5)
		errcode(MAKE_SQLSTATE(code[0], code[1], code[2], code[3], code[4]));
	if (detail != NULL && with_detail)
		errdetail_internal("%s", detail);
	if (hint != NULL)
		errhint("%s", hint);
	for (size_t i = 0; i < lengthof(names); i++)
		if (PQresultErrorField(result, names[i]) != NULL)
			err_generic_string(names[i], PQresultErrorField(result, names[i]));
	return errmsg_internal("%s", PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY));
}

void
mgrepl_remote_check(MgRemote *remote)
{
	if (remote->result == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg("lost the connection to node group \"%s\"", NameStr(remote->group)),
				 errdetail_internal("%s", remote->failure),
				 mgrepl_remote_errfinal(remote)));
	if (PQresultStatus(remote->result) == PGRES_FATAL_ERROR)
	{
		bool		with_detail = may_see_detail(remote->result);

		/* The conflicts of mgrepl have a hint, and those of REPEATABLE READ on one server none. */
		bool		is_conflict = mgrepl_remote_failed_with(remote->result, "40001") &&
			PQresultErrorField(remote->result, PG_DIAG_MESSAGE_HINT) != NULL;

		ereport(ERROR,
				(copy_error_fields(remote->result, with_detail),
				 errcontext("node group \"%s\"", NameStr(remote->group)),
				 is_conflict ? mgrepl_remote_errfinal(remote) : 0));
	}
}
