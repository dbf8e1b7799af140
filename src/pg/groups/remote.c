/*
 * pg/groups/remote.c - see remote.h.
 *
 * Members are tried one by one, because libpq has no timeout for a connection that can be
 * interrupted.  All sessions start with the first member, where they share row locks and caches.
 *
 * TCP keepalives do not detect a frozen server, whose kernel still answers.  So a member that stays
 * silent must show that it reacts to a new connection.  A dead host passes that test if its route
 * or name is gone, and keepalives pause while data is unacknowledged.  Hence tcp_user_timeout.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/resowner.h"
#include "utils/rls.h"

#include "host/os/user_files.h"
#include "pg/groups/history.h"
#include "pg/groups/remote.h"
#include "pg/groups/settings.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"

#define CONNECT_MS		3000	/* if there is another member to try */
#define ANSWER_MS		8000
#define SILENCE_MS		4000
#define INTERRUPTED_MS	2000
#define PAUSE_MS		100
#define OPTIONS_MAX		80
#define HOST_MAX		256

/* The first five are those that postgres_fdw would set.  A session overrides some. */
#define SETTINGS \
	"-c search_path=pg_catalog -c timezone=GMT -c datestyle=ISO -c intervalstyle=postgres " \
	"-c extra_float_digits=3 -c standard_conforming_strings=on -c client_min_messages=warning " \
	"-c lock_timeout=0 -c client_connection_check_interval=1s " \
	"-c tcp_keepalives_idle=10 -c tcp_keepalives_interval=2 " \
	"-c default_transaction_isolation=read\\ committed " \
	"-c mgrepl.mode=transparent -c mgrepl.durability=majority -c mgrepl.dirty_reads=off"

static List *remotes = NIL;

static int64
now_ms(void)
{
	return mgrepl_now_us() / 1000;
}

char *
mgrepl_remote_own_name(void)
{
	static NameData name;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].self)
			namestrcpy(&name, mgrepl_shared->members[i].name);
	LWLockRelease(mgrepl_shared->status_lock);
	return NameStr(name);
}

MgRemote *
mgrepl_remote(Oid server, int use)
{
	MemoryContext caller;
	MgRemote   *remote;
	ListCell   *cell;

	foreach(cell, remotes)
	{
		remote = lfirst(cell);
		if (remote->server == server && remote->use == use)
			return remote;
	}
	mgrepl_require_database();
	(void) mgrepl_group_settings_options();
	ReserveExternalFD();
	caller = MemoryContextSwitchTo(TopMemoryContext);
	remote = palloc(sizeof(MgRemote));
	*remote = (MgRemote) {.server = server, .use = use, .n_members = 1};
	remote->memory = AllocSetContextCreate(TopMemoryContext, "mgrepl group", ALLOCSET_SMALL_SIZES);
	remotes = lappend(remotes, remote);
	MemoryContextSwitchTo(caller);
	return remote;
}

static bool
is_list(const char *keyword)
{
	return strcmp(keyword, "host") == 0 || strcmp(keyword, "hostaddr") == 0 ||
		strcmp(keyword, "port") == 0;
}

void
mgrepl_remote_configure(MgRemote *remote)
{
	ForeignServer *server = GetForeignServer(remote->server);
	List	   *options = list_concat(server->options,
									  GetUserMapping(InvalidOid, remote->server)->options);
	MemoryContext caller;
	ListCell   *cell;

	mgrepl_history_check(server);
	namestrcpy(&remote->group, server->servername);
	if (equal(options, remote->options))
		return;
	mgrepl_remote_close(remote, "The group was altered.");
	remote->options = NIL;
	MemoryContextReset(remote->memory);
	caller = MemoryContextSwitchTo(remote->memory);
	remote->options = copyObject(options);
	MemoryContextSwitchTo(caller);
	remote->member = Max(remote->use, 0);
	remote->n_members = 1;
	foreach(cell, options)
	{
		DefElem    *option = lfirst(cell);
		int			n = 1;

		for (const char *c = defGetString(option); *c != '\0'; c++)
			n += *c == ',';
		if (is_list(option->defname))
			remote->n_members = Max(remote->n_members, n);
	}
}

static bool
is_libpq_option(const char *keyword)
{
	static PQconninfoOption *known = NULL;

	if (known == NULL)
		known = PQconninfoParse("", NULL);
	for (const PQconninfoOption *option = known; option && option->keyword; option++)
		if (strcmp(option->keyword, keyword) == 0)
			return true;
	return known == NULL;
}

static PGconn *
start_connection(const MgRemote *remote)
{
	const char *keywords[OPTIONS_MAX] = {"keepalives_idle", "keepalives_interval",
		"tcp_user_timeout"};
	const char *values[OPTIONS_MAX] = {"10", "2", "20000"};
	char		items[OPTIONS_MAX][HOST_MAX];
	char		settings[4096] = SETTINGS;
	char		name[2 * NAMEDATALEN] = "mgrepl_groups";	/* a drain spares this prefix */
	int			n = 3;
	ListCell   *cell;

	foreach(cell, remote->options)
	{
		DefElem    *option = lfirst(cell);
		const char *value = strVal(option->arg);

		if (!is_libpq_option(option->defname) || n >= OPTIONS_MAX - 5)
			continue;
		if (strcmp(option->defname, "options") == 0)
			snprintf(settings, sizeof(settings), "%.1024s %s", value, SETTINGS);
		if (is_list(option->defname))
		{
			for (int i = 0; i < remote->member && strchr(value, ',') != NULL; i++)
				value = strchr(value, ',') + 1;
			snprintf(items[n], HOST_MAX, "%.*s", (int) strcspn(value, ","), value);
			value = items[n];
		}
		keywords[n] = option->defname;
		values[n++] = value;
	}
	if (remote->use == MG_REMOTE_SESSION)
	{
		char		cluster[9] = "";

		/* Several query clusters can share a group, and have nodes of the same name. */
		LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
		(void) hex_encode((const char *) &mgrepl_shared->uuid, 4, cluster);
		LWLockRelease(mgrepl_shared->status_lock);
		snprintf(name, sizeof(name), MG_REMOTE_PREFIX "%s %d %s", cluster, MyProcPid,
				 mgrepl_remote_own_name());
		strlcat(settings, mgrepl_group_settings_options(), sizeof(settings));
	}
	keywords[n] = "application_name";
	values[n++] = name;
	keywords[n] = "options";
	values[n++] = settings;
	keywords[n] = "client_encoding";
	values[n++] = GetDatabaseEncodingName();
	keywords[n] = "target_session_attrs";
	values[n] = "read-write";
	mg_user_files_choose();
	return PQconnectStartParams(keywords, values, false);
}

/*
 * WaitLatchOrSocket(), but it returns 0 if it lacks memory.  After COMMIT was sent, that error
 * would tell the client of a rollback, or would cause a PANIC.
 */
static int
wait_for_socket(PGconn *conn, int events, long timeout_ms)
{
	ResourceOwner owner = CurrentResourceOwner;
	MemoryContext caller = CurrentMemoryContext;
	uint32		held = InterruptHoldoffCount;
	volatile int ready = 0;

	/* From version 17 on, the wait is a resource, which an ending transaction cannot own. */
	CurrentResourceOwner = NULL;
	PG_TRY();
	{
		ready = WaitLatchOrSocket(MyLatch, events, PQsocket(conn), timeout_ms, MgWaitEvent(ANSWER));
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
await_socket(PGconn *conn, int events, int64 until_ms, int64 *deadline_ms)
{
	/* A second exit would skip the rest of the rollback that the first has begun. */
	int			death = proc_exit_inprogress ? WL_POSTMASTER_DEATH : WL_EXIT_ON_PM_DEATH;

	for (;;)
	{
		int64		left_ms;
		int			ready;

		CHECK_FOR_INTERRUPTS();
		if (QueryCancelPending || ProcDiePending)
			*deadline_ms = Min(*deadline_ms, now_ms() + INTERRUPTED_MS);
		left_ms = Min(until_ms, *deadline_ms) - now_ms();
		ready = wait_for_socket(conn, events | WL_LATCH_SET | WL_TIMEOUT | death, Max(left_ms, 0));
		if (ready & events)
			return true;
		ResetLatch(MyLatch);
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

/* Returns false if the member has neither accepted nor refused remote->attempt in time. */
static bool
attempt(MgRemote *remote, int64 deadline_ms)
{
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;

	end_attempt(remote);
	remote->attempt = start_connection(remote);
	while (status != PGRES_POLLING_OK && PQstatus(remote->attempt) != CONNECTION_BAD)
	{
		int			event = status == PGRES_POLLING_READING ?
			WL_SOCKET_READABLE : WL_SOCKET_WRITEABLE;

		if (!await_socket(remote->attempt, event, deadline_ms, &deadline_ms))
			return false;
		status = PQconnectPoll(remote->attempt);
	}
	return true;
}

static bool
member_reacts(MgRemote *remote, int64 deadline_ms)
{
	bool		reacts = attempt(remote, Min(deadline_ms, now_ms() + ANSWER_MS));

	end_attempt(remote);
	return reacts;
}

void
mgrepl_remote_close(MgRemote *remote, const char *why)
{
	int			len = pg_mbcliplen(why, (int) strcspn(why, "\n"), sizeof(remote->failure) - 1);

	strlcpy(remote->failure, why, len + 1);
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
	if (remote->use < 0)
		remote->member = (remote->member + 1) % remote->n_members;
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

static void
relay_warning(void *arg, const PGresult *notice)
{
	const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);

	HOLD_INTERRUPTS();
	if (severity != NULL && strcmp(severity, "WARNING") == 0 &&
		!mgrepl_remote_failed_with(notice, "57P01") && !mgrepl_remote_failed_with(notice, "57P02"))
		ereport(WARNING,
				(errmsg("node group \"%s\": %s", NameStr(((MgRemote *) arg)->group),
						PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY))));
	RESUME_INTERRUPTS();
}

bool
mgrepl_remote_connect(MgRemote *remote, int patience_ms)
{
	int			n = remote->use < 0 ? remote->n_members : 1;
	int64		until_ms = now_ms() + (n > 1 ? patience_ms : 0);

	if (PQtransactionStatus(remote->conn) == PQTRANS_IDLE && mgrepl_remote_is_alive(remote))
		return true;
	mgrepl_remote_close(remote, "");
	for (int i = 0; i < n || (now_ms() < until_ms && !InterruptPending); i++)
	{
		if (i >= n)
			mgrepl_sleep(PAUSE_MS, MG_WAIT_ANSWER);
		if (!attempt(remote, now_ms() + (remote->n_members > 1 ? CONNECT_MS : ANSWER_MS)))
			leave_member(remote, "The member does not answer.");
		else if (PQsetnonblocking(remote->attempt, true) != 0)
			leave_member(remote, PQerrorMessage(remote->attempt));
		else
		{
			remote->conn = remote->attempt;
			remote->attempt = NULL;
			(void) PQsetNoticeReceiver(remote->conn, relay_warning, remote);
			return true;
		}
	}
	return false;
}

/*
 * Makes an error final if it occurs in a user's transaction.  mgrepl's own functions have separate
 * connections, and catch such errors in order to go on with the other groups.
 */
static int
errfinal_in_session(const MgRemote *remote)
{
	return remote->use == MG_REMOTE_SESSION ? mgrepl_errfinal() : 0;
}

void
mgrepl_remote_require(MgRemote *remote, int patience_ms)
{
	if (!mgrepl_remote_connect(remote, patience_ms))
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to node group \"%s\"", NameStr(remote->group)),
				 errdetail_internal("%s", remote->failure),
				 errfinal_in_session(remote)));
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
	int64		deadline_ms = timeout_ms > 0 ? now_ms() + timeout_ms : PG_INT64_MAX;
	bool		reacts = true;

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
		else if (await_socket(conn, events, now_ms() + (reacts ? SILENCE_MS : 0), &deadline_ms))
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
	if (!member_reacts(remote, now_ms() + CONNECT_MS))
	{
		leave_member(remote, "The member does not answer.");
		return;
	}
	cancel = PQgetCancel(remote->conn);
	(void) PQcancel(cancel, error, sizeof(error));
	PQfreeCancel(cancel);
	(void) mgrepl_remote_wait(remote, ANSWER_MS);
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
				 errfinal_in_session(remote)));
	if (PQresultStatus(remote->result) == PGRES_FATAL_ERROR)
	{
		bool		with_detail = may_see_detail(remote->result);

		/* The conflicts of mgrepl have a hint, and those of REPEATABLE READ on one server none. */
		bool		is_conflict = mgrepl_remote_failed_with(remote->result, "40001") &&
			PQresultErrorField(remote->result, PG_DIAG_MESSAGE_HINT) != NULL;

		ereport(ERROR,
				(copy_error_fields(remote->result, with_detail),
				 errcontext("node group \"%s\"", NameStr(remote->group)),
				 is_conflict ? errfinal_in_session(remote) : 0));
	}
}
