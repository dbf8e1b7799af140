/*
 * pg/groups/link.c - see link.h.
 *
 * Whenever the state of a group's transaction is uncertain, its connection is closed.  Only the
 * first message may reconnect, so a transaction that has lost a part can never commit the rest.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "pg/groups/budget.h"
#include "pg/groups/link.h"
#include "pg/shortcut/unlocked.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define FAILOVER_MS		5000
#define CLEANUP_MS		10000

/* A group that a transaction has not used delays its end by at most this time. */
#define UNUSED_MS		250

List	   *mgrepl_links = NIL;
MgLinkTagger mgrepl_link_tagger;

static void
discard_pending(MgLink *link)
{
	link->receiver = NULL;
	resetStringInfo(&link->deferred);
	mgrepl_remote_cancel(link->remote);
}

/* Savepoints are named by their level, so a command that failed could confuse two of them. */
static void
end_savepoint(MgLink *link, bool keep)
{
	int			level = link->depth;
	char		sql[64];

	if (keep)
		snprintf(sql, sizeof(sql), "RELEASE s%d", level);
	else
	{
		discard_pending(link);
		link->settings.is_unknown = true;
		snprintf(sql, sizeof(sql), "ROLLBACK TO s%d;RELEASE s%d", level, level);
	}
	link->depth--;
	if (link->wrote_at == level)
		link->wrote_at = keep ? link->depth : 0;
	mgrepl_remote_send(link->remote, sql);
	if (mgrepl_remote_wait(link->remote, CLEANUP_MS) != NULL &&
		PQresultStatus(link->remote->result) != PGRES_COMMAND_OK)
		mgrepl_remote_close(link->remote, PQresultErrorMessage(link->remote->result));
}

/* A savepoint is released only when the local one can no longer be rolled back. */
static void
at_subtransaction(SubXactEvent event, SubTransactionId id, SubTransactionId parent, void *arg)
{
	ListCell   *cell;

	foreach(cell, mgrepl_links)
	{
		MgLink	   *link = lfirst(cell);

		if (link->depth < GetCurrentTransactionNestLevel() || event == SUBXACT_EVENT_START_SUB)
			continue;
		if (event == SUBXACT_EVENT_PRE_COMMIT_SUB)
		{
			mgrepl_link_receive(link);
			continue;
		}
		HOLD_INTERRUPTS();
		end_savepoint(link, event == SUBXACT_EVENT_COMMIT_SUB);
		RESUME_INTERRUPTS();
	}
}

MgLink *
mgrepl_link(Oid server)
{
	MgRemote   *remote = mgrepl_remote(server, MG_REMOTE_SESSION);
	MemoryContext caller;
	MgLink	   *link;
	ListCell   *cell;

	foreach(cell, mgrepl_links)
		if (((MgLink *) lfirst(cell))->remote == remote)
			return lfirst(cell);
	if (mgrepl_links == NIL)
		RegisterSubXactCallback(at_subtransaction, NULL);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	link = palloc0(sizeof(MgLink));
	link->remote = remote;
	initStringInfo(&link->deferred);
	initStringInfo(&link->message);
	mgrepl_links = lappend(mgrepl_links, link);
	MemoryContextSwitchTo(caller);
	return link;
}

void
mgrepl_link_connect(MgLink *link, bool is_optional)
{
	MgRemote   *remote = link->remote;
	ListCell   *cell;

	if (link->depth > 0)
		return;

	/* The worker that repeats ANALYZE is always optimistic. */
	if (!mgrepl_is_transparent() && !(MyBackendType == B_BG_WORKER && XactReadOnly))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("node groups cannot be used in optimistic mode"),
				 errhint("Set mgrepl.mode to \"transparent\".")));
	if (IsParallelWorker() || mgrepl_is_applier)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("node groups cannot be used by a parallel worker or an applier")));
	foreach(cell, mgrepl_links)
		if (IsolationIsSerializable() && ((MgLink *) lfirst(cell))->depth > 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a SERIALIZABLE transaction cannot use more than one node group"),
					 errhint("Restrict it to one shard key, or use REPEATABLE READ.")));
	mgrepl_unlocked_stop();
	mgrepl_remote_configure(remote);
	if ((is_optional && !mgrepl_remote_connect_if_up(remote) && !remote->is_full) ||
		!mgrepl_budget_connect(remote, FAILOVER_MS))
		mgrepl_remote_raise_unconnected(remote);
}

void
mgrepl_link_abandon(MgLink *link)
{
	if (link->depth == 0)
		return;
	link->receiver = NULL;
	link->depth = 0;
	link->n_abandoned++;
	resetStringInfo(&link->deferred);
	mgrepl_group_settings_reset(&link->settings);
	mgrepl_remote_close(link->remote, "The member has not taken a snapshot.");
}

/* Connects, and returns the commands that start the transaction. */
static char *
prepare_start(MgLink *link)
{
	mgrepl_link_connect(link, false);
	return psprintf("START TRANSACTION%s;",
					IsolationIsSerializable() ? " ISOLATION LEVEL SERIALIZABLE" :
					IsolationUsesXactSnapshot() ? " ISOLATION LEVEL REPEATABLE READ" : "");
}

void
mgrepl_link_require_open(MgLink *link)
{
	mgrepl_link_receive(link);
	if (link->remote->conn == NULL)
		mgrepl_remote_check(link->remote);
	if (PQtransactionStatus(link->remote->conn) != PQTRANS_INTRANS)
		ereport(ERROR,
				(errcode(ERRCODE_IN_FAILED_SQL_TRANSACTION),
				 errmsg("the transaction has failed in node group \"%s\"",
						NameStr(link->remote->group)),
				 errhint("Roll back the whole transaction.")));
}

void
mgrepl_link_defer(MgLink *link, const char *sql)
{
	appendStringInfo(&link->deferred, "%s;", sql);
}

void
mgrepl_link_send(MgLink *link, const char *tag, const char *sql, bool writes, PGresult **receiver)
{
	const char *start = "";

	if (link->depth == 0)
		start = prepare_start(link);
	else
		mgrepl_link_require_open(link);
	resetStringInfo(&link->message);
	appendStringInfo(&link->message, "%s%s", tag ? tag : "", start);
	mgrepl_group_settings_update(&link->settings, &link->message);
	appendStringInfoString(&link->message, link->deferred.data);
	link->tag_len = tag != NULL ? (int) strlen(tag) : 0;
	link->statement_at = link->message.len;
	appendStringInfoString(&link->message, sql);
	resetStringInfo(&link->deferred);

	link->is_first = link->depth == 0;
	link->is_unused = false;
	link->depth = Max(link->depth, 1);
	if (writes && link->wrote_at == 0)
		link->wrote_at = link->depth;
	PQclear(*receiver);
	*receiver = NULL;
	link->receiver = receiver;
	mgrepl_remote_send(link->remote, link->message.data);
}

/* Sends the statement of the last message again, if the member has skipped it. */
static bool
resend_if_skipped(MgLink *link)
{
	static const char declare[] = "DECLARE ";
	const char *sql = link->message.data + link->statement_at;
	char	   *old_tag;
	char	   *tag;

	if (link->tag_len == 0 || link->remote->result == NULL ||
		PQresultStatus(link->remote->result) == PGRES_FATAL_ERROR)
		return false;
	old_tag = pnstrdup(link->message.data, link->tag_len);
	tag = mgrepl_link_tagger.second(link, old_tag);
	pfree(old_tag);
	if (tag == NULL)
		return false;

	/* A skipped DECLARE has left an empty cursor. */
	if (strncmp(sql, declare, strlen(declare)) == 0)
		tag = psprintf("%sCLOSE %.*s;", tag, (int) strcspn(sql + strlen(declare), " "),
					   sql + strlen(declare));
	link->tag_len = 0;
	link->is_first = false;
	mgrepl_remote_send(link->remote, psprintf("%s%s", tag, sql));
	return true;
}

void
mgrepl_link_receive(MgLink *link)
{
	MgRemote   *remote = link->remote;
	PGresult  **receiver = link->receiver;
	int			repeats = link->is_first ? remote->n_members : 0;

	if (receiver == NULL)
		return;

	/* A statement that has crashed one member would crash the others too. */
	while (mgrepl_remote_wait(remote, 0) == NULL && !remote->may_have_crashed && repeats-- > 0 &&
		   mgrepl_budget_connect(remote, FAILOVER_MS))
		mgrepl_remote_send(remote, link->message.data);
	if (resend_if_skipped(link))
		(void) mgrepl_remote_wait(remote, 0);
	link->receiver = NULL;
	mgrepl_remote_check(remote);
	PQclear(*receiver);
	*receiver = remote->result;
	remote->result = NULL;
}

/*
 * A savepoint has its own message: a syntax error in the statement would prevent it.  If the wait
 * is interrupted, the group keeps an empty savepoint, which the next one of that name hides.
 */
void
mgrepl_link_enter(MgLink *link, int level)
{
	static PGresult *ignored = NULL;

	while (Max(link->depth, 1) < level)
	{
		char		sql[32];

		snprintf(sql, sizeof(sql), "SAVEPOINT s%d", Max(link->depth, 1) + 1);
		mgrepl_link_send(link, NULL, sql, false, &ignored);
		mgrepl_link_receive(link);
		link->depth++;
	}
}

void
mgrepl_links_end(bool commit)
{
	ListCell   *cell;

	foreach(cell, mgrepl_links)
	{
		MgLink	   *link = lfirst(cell);

		discard_pending(link);
		if (link->depth > 0 && PQtransactionStatus(link->remote->conn) != PQTRANS_IDLE)
			mgrepl_remote_send(link->remote, commit ? "COMMIT" : "ROLLBACK");
	}
	foreach(cell, mgrepl_links)
	{
		MgLink	   *link = lfirst(cell);

		if (link->depth > 0)
			(void) mgrepl_remote_wait(link->remote, link->is_unused ? UNUSED_MS : CLEANUP_MS);
		link->depth = link->wrote_at = 0;
		mgrepl_group_settings_reset(&link->settings);
	}
}
