/*
 * pg/groups/connect.c - chooses a member of a node group and connects to it; see remote.h.
 *
 * Members are tried one by one, because libpq has no timeout for a connection that can be
 * interrupted.  All sessions start with the first member, where they share row locks and caches.
 */
#include "postgres.h"

#include "commands/defrem.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/groups/history.h"
#include "pg/groups/remote.h"
#include "pg/groups/settings.h"
#include "pg/node/error.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"

#define PAUSE_MS		100

static List *remotes = NIL;

static int64
now_ms(void)
{
	return mgrepl_now_us() / 1000;
}

MgRemote *
mgrepl_remote(Oid server, int use)
{
	MemoryContext caller;
	MgRemote   *remote;
	ListCell   *cell;
	const char *settings;

	foreach(cell, remotes)
	{
		remote = lfirst(cell);
		if (remote->server == server && remote->use == use)
			return remote;
	}
	mgrepl_require_database();
	settings = mgrepl_group_settings_options();
	ReserveExternalFD();
	caller = MemoryContextSwitchTo(TopMemoryContext);
	remote = palloc(sizeof(MgRemote));
	*remote = (MgRemote) {.server = server, .use = use, .n_members = 1};
	remote->memory = AllocSetContextCreate(TopMemoryContext, "mgrepl group", ALLOCSET_SMALL_SIZES);
	remote->session_settings = use == MG_REMOTE_SESSION ? settings : NULL;
	remotes = lappend(remotes, remote);
	MemoryContextSwitchTo(caller);
	return remote;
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
	if (!mgrepl_history_expect(server, &remote->attachment))
		mgrepl_remote_close(remote, "The group's history has changed.");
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
		if (mgrepl_login_is_list(option->defname))
			remote->n_members = Max(remote->n_members, n);
	}
}

static void
leave_member(MgRemote *remote, const char *why)
{
	mgrepl_remote_close(remote, why);
	if (remote->use < 0)
		remote->member = (remote->member + 1) % remote->n_members;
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
mgrepl_remote_admit(MgRemote *remote)
{
	const char *question = mgrepl_history_question(&remote->attachment);
	const char *refusal;

	if (question == NULL)
		return true;
	mgrepl_remote_send(remote, question);
	if (mgrepl_remote_wait(remote, MG_ANSWER_MS) == NULL)
		return false;
	refusal = mgrepl_history_refusal(&remote->attachment, remote->result);
	if (refusal != NULL)
		leave_member(remote, refusal);
	return refusal == NULL;
}

bool
mgrepl_remote_connect(MgRemote *remote, int patience_ms)
{
	int			n = remote->use < 0 ? remote->n_members : 1;
	int			wait_ms = remote->n_members > 1 ? MG_CONNECT_MS : MG_ANSWER_MS;
	int64		until_ms = now_ms() + (n > 1 ? patience_ms : 0);
	int64		limit_ms = mgrepl_remote_deadline(0);

	if (PQtransactionStatus(remote->conn) == PQTRANS_IDLE && mgrepl_remote_is_alive(remote))
		return true;
	mgrepl_remote_close(remote, "");
	for (int i = 0; i < n || (now_ms() < until_ms && !InterruptPending); i++)
	{
		if (now_ms() >= limit_ms)
		{
			mgrepl_remote_close(remote, "The group did not answer in time.");
			break;
		}
		if (i >= n)
			mgrepl_sleep(PAUSE_MS, MG_WAIT_ANSWER);
		if (!mgrepl_remote_attempt(remote, Min(limit_ms, now_ms() + wait_ms)))
			leave_member(remote, "The member does not answer.");
		else if (PQsetnonblocking(remote->attempt, true) != 0)
			leave_member(remote, PQerrorMessage(remote->attempt));
		else
		{
			remote->conn = remote->attempt;
			remote->attempt = NULL;
			(void) PQsetNoticeReceiver(remote->conn, relay_warning, remote);
			if (mgrepl_remote_admit(remote))
				return true;
		}
	}
	return false;
}

void
mgrepl_remote_require(MgRemote *remote, int patience_ms)
{
	if (!mgrepl_remote_connect(remote, patience_ms))
		ereport(ERROR,
				(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
				 errmsg("could not connect to node group \"%s\"", NameStr(remote->group)),
				 errdetail_internal("%s", remote->failure),
				 mgrepl_remote_errfinal(remote)));
}
