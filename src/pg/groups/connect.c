/*
 * pg/groups/connect.c - chooses a member of a node group and connects to it; see remote.h.
 *
 * Members are tried one by one, because libpq has no timeout for a connection that can be
 * interrupted.  The shared table (pg/node/group_members.h) gives their order.  All sessions prefer
 * the first usable member, where they share row locks and caches.
 *
 * A group is down if no member has been usable for DOWN_US, which is longer than a session would
 * wait for a failover.  Its members then get one attempt each, and silent ones none.  A refusal
 * takes no time, and this way the first session after an outage does not depend on the prober.
 */
#include "postgres.h"

#include "foreign/foreign.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "pg/groups/history.h"
#include "pg/groups/remote.h"
#include "pg/groups/settings.h"
#include "pg/node/error.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"

#define PAUSE_MS		200
#define DOUBTFUL_MS		500
#define DOWN_US			(10 * USECS_PER_SEC)

/* Members are tried in this order. */
typedef enum Rank
{
	RANK_GOOD,
	RANK_SUSPECT,
	RANK_REFUSING,
	RANK_SILENT,
	RANK_EXCLUDED
} Rank;

List	   *mgrepl_remotes = NIL;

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

	foreach(cell, mgrepl_remotes)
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
	remote->session_settings = use == MG_REMOTE_SESSION ? settings : NULL;
	mgrepl_remotes = lappend(mgrepl_remotes, remote);
	MemoryContextSwitchTo(caller);
	return remote;
}

void
mgrepl_remote_configure(MgRemote *remote)
{
	ForeignServer *server = GetForeignServer(remote->server);
	MgGroupDefinition *old = remote->definition;

	mgrepl_history_check(server);
	if (!mgrepl_history_expect(server, &remote->attachment))
		mgrepl_remote_close(remote, "The group's history has changed.");
	namestrcpy(&remote->group, server->servername);
	remote->definition = mgrepl_definition_read(server, old);
	if (remote->definition == old)
		return;

	/* Newly learned members only change what the number of a member means. */
	if (old == NULL || old->fingerprint != remote->definition->fingerprint || remote->use >= 0)
		mgrepl_remote_close(remote, "The group was altered.");
	mgrepl_definition_free(old);
	remote->n_members = remote->definition->n_addresses;
	remote->next = 0;
}

/* Copies the group's entry in the shared table.  Without a current one, it has no members. */
static void
read_health(const MgRemote *remote, MgGroupHealth *health)
{
	if (mgrepl_group_members_read(remote->server, remote->definition->fingerprint, health) &&
		mgrepl_group_health_is_current(health))
		return;
	health->n_members = 0;
	health->down_since_us = 0;
}

static bool
is_down(const MgGroupHealth *health)
{
	return health->down_since_us != 0 && mgrepl_now_us() >= health->down_since_us + DOWN_US;
}

static Rank
rank_of(MgGroupHealth *health, const MgGroupAddress *address)
{
	const MgGroupMember *member = mgrepl_group_member_at(health, mgrepl_address_host(address),
														 address->port);

	if (member == NULL)
		return RANK_GOOD;
	if (member->served_us > member->checked_us)
		return member->suspected_us > member->served_us ? RANK_SUSPECT : RANK_GOOD;
	switch (member->state)
	{
		case MG_GROUP_MEMBER_UNKNOWN:
		case MG_GROUP_MEMBER_USABLE:
			return member->suspected_us > member->checked_us ? RANK_SUSPECT : RANK_GOOD;
		case MG_GROUP_MEMBER_FULL:
		case MG_GROUP_MEMBER_NOT_READY:
		case MG_GROUP_MEMBER_LOGIN_FAILS:
		case MG_GROUP_MEMBER_UNREACHABLE:
			return RANK_REFUSING;
		case MG_GROUP_MEMBER_SILENT:
			return RANK_SILENT;
		case MG_GROUP_MEMBER_FOREIGN:
		case MG_GROUP_MEMBER_ABSENT:
		case MG_GROUP_MEMBER_UNLISTED:
			break;
	}
	return RANK_EXCLUDED;
}

/* Would a new transaction fail at this member, even on an existing connection? */
static bool
is_not_ready(MgGroupHealth *health, const MgGroupAddress *address)
{
	const MgGroupMember *member = mgrepl_group_member_at(health, mgrepl_address_host(address),
														 address->port);

	return rank_of(health, address) == RANK_REFUSING && member->state == MG_GROUP_MEMBER_NOT_READY;
}

/* Is the member of an idle connection silent or not ready, and is there a better choice? */
static bool
must_leave_member(MgRemote *remote)
{
	uint32		version = mgrepl_group_members_version();
	MgGroupHealth health;
	bool		is_silent;

	if (version == remote->table_version)
		return false;
	read_health(remote, &health);
	is_silent = rank_of(&health, &remote->member) == RANK_SILENT;
	if (!is_silent && (remote->use >= 0 || !is_not_ready(&health, &remote->member)))
	{
		remote->table_version = version;
		return false;
	}
	for (int i = 0; i < remote->n_members; i++)
		if (rank_of(&health, &remote->definition->addresses[i]) == RANK_GOOD)
			return true;
	return is_silent && is_down(&health);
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
		mgrepl_remote_close(remote, refusal);
	return refusal == NULL;
}

/* Another server may have taken over a learned address. */
static bool
verify_member(MgRemote *remote, int64 deadline_ms)
{
	PGresult   *result;

	if (remote->attachment.number != 0)
		return mgrepl_remote_admit(remote);
	if (remote->member.is_configured)
		return true;
	mgrepl_remote_send(remote, "SELECT mgrepl.history()");
	result = mgrepl_remote_wait(remote, (int) Max(deadline_ms - now_ms(), 1));
	if (PQntuples(result) == 1 &&
		mgrepl_definition_has_history(remote->definition, PQgetvalue(result, 0, 0)))
		return true;
	if (result != NULL)
		mgrepl_remote_close(remote, "A learned member does not have the history of the group.");
	return false;
}

static bool
try_member(MgRemote *remote, int number, int64 limit_ms)
{
	int64		deadline_ms = now_ms() + (remote->n_members > 1 ? MG_CONNECT_MS : MG_ANSWER_MS);

	/* If this attempt is canceled, the next one begins at another member. */
	remote->next = (number + 1) % remote->n_members;
	remote->member = remote->definition->addresses[number];
	remote->is_verified = false;
	remote->table_version = 0;
	if (!mgrepl_remote_attempt(remote, Min(deadline_ms, limit_ms)))
		mgrepl_remote_close(remote, "The member does not answer.");
	else if (PQsetnonblocking(remote->attempt, true) != 0)
	{
		remote->is_full |= strstr(PQerrorMessage(remote->attempt), " 53300: ") != NULL;
		mgrepl_remote_close(remote, PQerrorMessage(remote->attempt));
	}
	else
	{
		remote->conn = remote->attempt;
		remote->attempt = NULL;
		(void) PQsetErrorVerbosity(remote->conn, PQERRORS_DEFAULT);
		(void) PQsetNoticeReceiver(remote->conn, relay_warning, remote);
		remote->is_verified = verify_member(remote, Min(now_ms() + MG_CONNECT_MS, limit_ms));
	}
	if (remote->is_verified)
		remote->next = number;
	mgrepl_remote_note(remote, remote->is_verified);
	return remote->is_verified;
}

/* Tries once each member that has at most the rank "worst". */
static bool
try_members(MgRemote *remote, MgGroupHealth *health, Rank worst, int64 limit_ms)
{
	int			first = health->n_members > 0 ? 0 : remote->next;

	for (Rank rank = RANK_GOOD; rank <= worst; rank++)
		for (int i = 0; i < remote->n_members && now_ms() < limit_ms; i++)
		{
			int			number = (first + i) % remote->n_members;

			if ((remote->use < 0 || remote->use == number) &&
				rank_of(health, &remote->definition->addresses[number]) == rank &&
				try_member(remote, number, limit_ms))
				return true;
		}
	return false;
}

static bool
can_keep_connection(MgRemote *remote)
{
	return PQtransactionStatus(remote->conn) == PQTRANS_IDLE && remote->is_verified &&
		mgrepl_remote_is_alive(remote) && !must_leave_member(remote);
}

bool
mgrepl_remote_connect_if_up(MgRemote *remote)
{
	MgGroupHealth health;
	Rank		rank;

	read_health(remote, &health);
	rank = can_keep_connection(remote) ? rank_of(&health, &remote->member) : RANK_SILENT;
	if (rank != RANK_SUSPECT && rank != RANK_SILENT)
		return true;
	mgrepl_remote_close(remote, "No member answers in time.");
	remote->is_full = false;
	return try_members(remote, &health, RANK_GOOD, mgrepl_remote_deadline(0)) ||
		try_members(remote, &health, RANK_REFUSING, mgrepl_remote_deadline(DOUBTFUL_MS));
}

bool
mgrepl_remote_connect(MgRemote *remote, int patience_ms)
{
	int64		limit_ms;
	int64		until_ms;
	MgGroupHealth health;
	Rank		worst;

	if (can_keep_connection(remote))
		return true;
	limit_ms = mgrepl_remote_deadline(0);
	until_ms = remote->use < 0 && remote->n_members > 1 ? Min(now_ms() + patience_ms, limit_ms) : 0;
	mgrepl_remote_close(remote, "No member answers in time.");
	remote->is_full = false;
	read_health(remote, &health);

	/* A job that visits every member leaves it to the prober to find out that one is back. */
	worst = remote->use >= 0 ? RANK_SUSPECT : is_down(&health) ? RANK_REFUSING : RANK_SILENT;
	while (!try_members(remote, &health, worst, limit_ms))
	{
		if (is_down(&health) || now_ms() >= until_ms || InterruptPending)
			return false;

		/* Sessions wait for a slot in budget.c, except in the second phase of a commit. */
		if (remote->is_full && InterruptHoldoffCount == 0)
			return false;
		(void) mgrepl_wait(MG_REACHED_COUNT, 0, mgrepl_deadline(PAUSE_MS), MG_WAIT_ANSWER,
						   InterruptHoldoffCount > 0 ? MG_WAIT_COMMITTED : 0);
		read_health(remote, &health);
		worst = RANK_REFUSING;
	}
	return true;
}

void
mgrepl_remote_raise_unconnected(MgRemote *remote)
{
	ereport(ERROR,
			(errcode(ERRCODE_SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION),
			 errmsg("could not connect to node group \"%s\"", NameStr(remote->group)),
			 errdetail_internal("%s", remote->failure),
			 mgrepl_remote_errfinal(remote)));
}

void
mgrepl_remote_require(MgRemote *remote, int patience_ms)
{
	if (!mgrepl_remote_connect(remote, patience_ms))
		mgrepl_remote_raise_unconnected(remote);
}
