/*
 * pg/submit/login.c - see login.h.
 *
 * Each backend has an entry in shared memory, so that the notifier can decide for a session that
 * runs no statement: an idle one, a listener or a WAL sender.  A login under a read lease usually
 * needs no entry, because the node is known to be current.
 */
#include "postgres.h"

#include <signal.h>

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "host/os/clock.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_fields.h"
#include "pg/patch/error_texts.h"
#include "pg/submit/login.h"
#include "pg/submit/read_index.h"
#include "pg/util/compat.h"
#include "pg/writeset/ready.h"
#include "sst/invitation.h"

/* The notifier checks less often the longer a login is pending, but at least at this interval. */
#define POLL_MAX_MS		100

/*
 * A refused session is terminated only after this time, because SIGTERM gives the client no reason.
 * Meanwhile, a session that is starting or was waiting for the node reports the refusal itself.
 */
#define GRACE_MS		1000

typedef enum LoginState
{
	LOGIN_NONE = 0,				/* the entry needs no attention */
	LOGIN_PENDING,
	LOGIN_ADMITTED,

	/* The login is refused. */
	LOGIN_NO_ROLE,
	LOGIN_NOLOGIN,
	LOGIN_OTHER_PASSWORD,
	LOGIN_EXPIRED,
	LOGIN_NO_REPLICATION,
	LOGIN_NO_CONNECT
} LoginState;

typedef struct Login
{
	LoginState	state;
	int			pid;
	int64		began_us;		/* by mg_clock_monotonic_us(); with "pid", identifies the login */
	uint64		ticket;			/* for a read index; 0: the lease has supplied one */
	uint64		index;			/* the lowest read index so far, or MG_NO_INDEX */
	int64		decided_us;		/* valid unless the login is pending */
	bool		is_signaled;

	/* What was accepted */
	TimestampTz time;
	NameData	role_name;
	Oid			role;			/* invalid if the role did not exist here yet */
	NameData	database;		/* empty for physical replication */
	bool		is_replication;
	bool		used_password;	/* the one in pg_authid */
	uint64		password_hash;
} Login;

typedef struct LoginEntry
{
	slock_t		mutex;
	Login		login;			/* [lock: mutex; "state" is also read alone] */
} LoginEntry;

/* One for each backend, by its process number */
static LoginEntry *entries = NULL;

/* Must this session still obtain the decision about its login? */
static bool awaits_decision = false;

Size
mgrepl_login_shmem_size(void)
{
	return mul_size(MaxBackends, sizeof(LoginEntry));
}

void
mgrepl_login_shmem_init(void)
{
	bool		found;

	entries = ShmemInitStruct("mgrepl logins", mgrepl_login_shmem_size(), &found);
	if (found)
		return;
	memset(entries, 0, mgrepl_login_shmem_size());
	for (int i = 0; i < MaxBackends; i++)
		SpinLockInit(&entries[i].mutex);
}

/* ---- the checks ---- */

static bool
is_refused(LoginState state)
{
	return state > LOGIN_ADMITTED;
}

static const char *
refusal_detail(const Login *login)
{
	const char *role = NameStr(login->role_name);

	switch (login->state)
	{
		case LOGIN_NO_ROLE:
			return psprintf("Role \"%s\" was dropped or renamed.", role);
		case LOGIN_NOLOGIN:
			return psprintf("Role \"%s\" is not permitted to log in.", role);
		case LOGIN_OTHER_PASSWORD:
			return psprintf("The password of role \"%s\" was changed.", role);
		case LOGIN_EXPIRED:
			return psprintf("The password of role \"%s\" has expired.", role);
		case LOGIN_NO_REPLICATION:
			return psprintf("Role \"%s\" does not have the REPLICATION attribute.", role);
		case LOGIN_NO_CONNECT:
			return psprintf("Role \"%s\" does not have the CONNECT privilege on database \"%s\".",
							role, NameStr(login->database));
		case LOGIN_NONE:
		case LOGIN_PENDING:
		case LOGIN_ADMITTED:
			break;
	}
	elog(ERROR, "unexpected state %d of a refused login", (int) login->state);
}

/* Returns 0 for a role without a password. */
static uint64
hash_password(HeapTuple role)
{
	bool		is_null;
	Datum		datum = SysCacheGetAttr(AUTHNAME, role, Anum_pg_authid_rolpassword, &is_null);
	const char *verifier;

	if (is_null)
		return 0;
	verifier = TextDatumGetCString(datum);
	return hash_bytes_extended((const unsigned char *) verifier, (int) strlen(verifier), 0);
}

static bool
had_expired(HeapTuple role, TimestampTz time)
{
	bool		is_null;
	Datum		until = SysCacheGetAttr(AUTHNAME, role, Anum_pg_authid_rolvaliduntil, &is_null);

	return !is_null && DatumGetTimestampTz(until) < time;
}

/* As in PostgreSQL, VALID UNTIL concerns only the password. */
static LoginState
check_role_row(const Login *login, HeapTuple row)
{
	Form_pg_authid role = (Form_pg_authid) GETSTRUCT(row);

	if (OidIsValid(login->role) && role->oid != login->role)
		return LOGIN_NO_ROLE;
	if (!role->rolcanlogin)
		return LOGIN_NOLOGIN;
	if (login->used_password && hash_password(row) != login->password_hash)
		return LOGIN_OTHER_PASSWORD;
	if (login->used_password && had_expired(row, login->time))
		return LOGIN_EXPIRED;
	if (login->is_replication && !role->rolreplication && !role->rolsuper)
		return LOGIN_NO_REPLICATION;
	return LOGIN_ADMITTED;
}

/* The node must be current for this login.  Also works before the process has a database. */
static LoginState
check_login_role(const Login *login)
{
	HeapTuple	row;
	LoginState	result;

	AcceptInvalidationMessages();
	row = SearchSysCache1(AUTHNAME, NameGetDatum(&login->role_name));
	if (!HeapTupleIsValid(row))
		return LOGIN_NO_ROLE;
	result = check_role_row(login, row);
	ReleaseSysCache(row);
	return result;
}

/* A database that has this session cannot be dropped or renamed, so a missing one is no concern. */
static LoginState
check_role_and_database(const Login *login)
{
	LoginState	result = check_login_role(login);
	Oid			role;
	Oid			database;

	if (result != LOGIN_ADMITTED)
		return result;
	role = get_role_oid(NameStr(login->role_name), true);
	database = get_database_oid(NameStr(login->database), true);
	if (SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database)) &&
		MgDatabaseAclCheck(database, role, ACL_CONNECT) != ACLCHECK_OK)
		return LOGIN_NO_CONNECT;
	return LOGIN_ADMITTED;
}

/* ---- the entries ---- */

/* Returns true if it is known that no other node can have changed this server's roles. */
static bool
is_standalone(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_NO && !mgrepl_clustered();
}

static Login
read_entry(LoginEntry *entry)
{
	Login		login;

	SpinLockAcquire(&entry->mutex);
	login = entry->login;
	SpinLockRelease(&entry->mutex);
	return login;
}

/* Stores the progress of "login", unless the entry has a new owner or is already decided. */
static void
update_entry(LoginEntry *entry, const Login *login)
{
	Login	   *stored = &entry->login;
	int64		now_us = mg_clock_monotonic_us();

	SpinLockAcquire(&entry->mutex);
	if (stored->pid == login->pid && stored->began_us == login->began_us)
	{
		if (stored->state == LOGIN_PENDING)
		{
			stored->state = login->state;
			stored->decided_us = now_us;
		}
		stored->index = Min(stored->index, login->index);
		stored->is_signaled |= login->is_signaled;
	}
	SpinLockRelease(&entry->mutex);
}

/*
 * Returns true if the node is current for this login.  Every read index that is obtained after the
 * login is valid for it, so the lowest one is kept.
 */
static bool
has_caught_up(Login *login)
{
	uint64		answer = mgrepl_read_index_of_ticket(login->ticket);

	login->index = Min(login->index, answer);
	return mgrepl_order_committed() >= login->index;
}

/* ---- in a session ---- */

static void
clear_own_entry(int code, Datum arg)
{
	LoginEntry *entry = &entries[MgMyProcno()];

	awaits_decision = false;
	SpinLockAcquire(&entry->mutex);
	entry->login = (Login) {.state = LOGIN_NONE};
	SpinLockRelease(&entry->mutex);
}

static Login
describe_login(const Port *port)
{
	UserAuth	method = port->hba->auth_method;
	HeapTuple	row = SearchSysCache1(AUTHNAME, CStringGetDatum(port->user_name));
	Login		login = {
		.state = LOGIN_PENDING,
		.pid = MyProcPid,
		.began_us = mg_clock_monotonic_us(),
		.time = MyStartTimestamp,
		.is_replication = am_walsender,
		.used_password = method == uaPassword || method == uaMD5 || method == uaSCRAM
	};

	namestrcpy(&login.role_name, port->user_name);
	namestrcpy(&login.database, port->database_name);
	if (HeapTupleIsValid(row))
	{
		login.role = ((Form_pg_authid) GETSTRUCT(row))->oid;
		login.password_hash = login.used_password ? hash_password(row) : 0;
		ReleaseSysCache(row);
	}
	return login;
}

bool
mgrepl_login_drops_message(ErrorData *edata)
{
	if (!mgrepl_error_is_login_warning(edata) || MyProcPort == NULL ||
		strncmp(MyProcPort->user_name, MG_LOGIN_PREFIX, strlen(MG_LOGIN_PREFIX)) != 0)
		return false;
	mgrepl_error_withhold(edata);
	return true;
}

void
mgrepl_login_start_session(const Port *port)
{
	LoginEntry *entry = &entries[MgMyProcno()];
	Login		login;

	if (RecoveryInProgress() || is_standalone())
		return;
	login = describe_login(port);
	login.index = mgrepl_read_index_of_lease();

	/* PostgreSQL has yet to check CONNECT, and will do so with current catalogs. */
	if (mgrepl_order_committed() >= login.index && check_login_role(&login) == LOGIN_ADMITTED)
		return;
	if (login.index == MG_NO_INDEX)
		login.ticket = mgrepl_read_index_request();

	before_shmem_exit(clear_own_entry, (Datum) 0);
	SpinLockAcquire(&entry->mutex);
	entry->login = login;
	SpinLockRelease(&entry->mutex);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);

	awaits_decision = login.role != BOOTSTRAP_SUPERUSERID || login.used_password;
	mgrepl_ready_before_write(mgrepl_login_require);
}

/* Obtains the decision if it can.  With "is_current", the caller knows that the node is current. */
static void
decide_own(bool is_current)
{
	LoginEntry *entry = &entries[MgMyProcno()];
	Login		login = read_entry(entry);

	if (login.state == LOGIN_PENDING)
	{
		if ((is_current || has_caught_up(&login)) && IsTransactionState())
			login.state = check_role_and_database(&login);
		update_entry(entry, &login);
		login = read_entry(entry);
	}
	if (is_refused(login.state))
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
				 errmsg("terminating connection because its login is not valid in the cluster"),
				 errdetail_internal("%s", refusal_detail(&login)),
				 errhint("This node accepted the login before it had applied that change.")));
	awaits_decision = login.state == LOGIN_PENDING;
}

bool
mgrepl_login_check(void)
{
	if (unlikely(awaits_decision))
		decide_own(false);
	return !awaits_decision;
}

void
mgrepl_login_check_current(void)
{
	if (unlikely(awaits_decision))
		decide_own(true);
}

/* "action" is a verb for the error message. */
static void
require_decision(const char *action)
{
	uint64		index;

	if (mgrepl_login_check())
		return;
	index = read_entry(&entries[MgMyProcno()]).index;
	decide_own(mgrepl_read_index_wait_for(index, false, MG_READ_UNTIL_STALLED) == MG_READ_CURRENT);
	if (awaits_decision)
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this session cannot %s until its node has caught up with the cluster",
						action),
				 errdetail("The login must be checked against the cluster's current roles."),
				 errhint("Use another node. mgrepl.status shows what this node is waiting for."),
				 mgrepl_errfinal()));
}

void
mgrepl_login_require(void)
{
	require_decision("write");
}

bool
mgrepl_login_bars_reads(void)
{
	return unlikely(awaits_decision) && !superuser_arg(GetAuthenticatedUserId());
}

void
mgrepl_login_require_reader(void)
{
	if (mgrepl_login_bars_reads())
		require_decision("read");
}

/* ---- in the notifier ---- */

static void
decide_other(Login *login)
{
	MemoryContext caller = CurrentMemoryContext;

	if (is_standalone())
		login->state = LOGIN_ADMITTED;
	else if (has_caught_up(login))
	{
		StartTransactionCommand();
		login->state = check_role_and_database(login);
		CommitTransactionCommand();
		MemoryContextSwitchTo(caller);
	}
}

static void
terminate(Login *login)
{
	ereport(LOG,
			(errmsg("terminating process %d because its login is not valid in the cluster",
					login->pid),
			 errdetail_internal("%s", refusal_detail(login))));
	(void) kill(login->pid, SIGTERM);
	login->is_signaled = true;
}

/* Returns the age of the login's state in milliseconds, or -1 if it needs no more attention. */
static long
watch_entry(LoginEntry *entry)
{
	Login		login = read_entry(entry);
	int64		since_us;
	long		age_ms;

	if (login.state == LOGIN_PENDING)
	{
		decide_other(&login);
		update_entry(entry, &login);
		login = read_entry(entry);
	}
	if (login.state == LOGIN_NONE || login.state == LOGIN_ADMITTED || login.is_signaled)
		return -1;
	since_us = login.state == LOGIN_PENDING ? login.began_us : login.decided_us;
	age_ms = (long) ((mg_clock_monotonic_us() - since_us) / 1000);
	if (login.state == LOGIN_PENDING || age_ms < GRACE_MS)
		return age_ms;
	terminate(&login);
	update_entry(entry, &login);
	return -1;
}

long
mgrepl_login_watch(long pause_ms)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		LoginState	state = *(volatile LoginState *) &entries[i].login.state;
		long		age_ms;

		if (state == LOGIN_NONE || state == LOGIN_ADMITTED)
			continue;
		age_ms = watch_entry(&entries[i]);
		if (age_ms >= 0)
			pause_ms = Min(pause_ms, Min(1 + age_ms / 2, POLL_MAX_MS));
	}
	return pause_ms;
}
