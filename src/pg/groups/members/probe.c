/*
 * pg/groups/members/probe.c - see probe.h.
 *
 * The queries use only what any role may read in a group of release 1.6.
 */
#include "postgres.h"

#include <poll.h>

#include "mb/pg_wchar.h"
#include "storage/fd.h"

#include "pg/groups/members/login.h"
#include "pg/groups/members/probe.h"
#include "pg/util/clock.h"

#define STEP_MAX_US		300000	/* a little more than the prober's longest sleep */

#define QUERIES \
	"SELECT mgrepl.history(), (SELECT count(datid) - 1 FROM pg_stat_activity" \
	" WHERE usesysid IS NOT NULL), current_setting('max_connections')," \
	" current_setting('superuser_reserved_connections')::int +" \
	" coalesce(current_setting('reserved_connections', true)::int, 0);" \
	"SELECT translate(name, ',', '?'), sql_address, is_self FROM mgrepl.members" \
	" WHERE role = 'data' ORDER BY id"

/* Copies the first line of a text.  Errors at login can have any encoding. */
static void
copy_line(char *to, int size, const char *text)
{
	int			length = (int) strcspn(text, "\n");
	bool		is_utf8 = GetDatabaseEncoding() == PG_UTF8 &&
		pg_verify_mbstr(PG_UTF8, text, length, true);

	length = is_utf8 ? pg_mbcliplen(text, length, size - 1) : Min(length, size - 1);
	strlcpy(to, text, length + 1);
	for (int i = 0; !is_utf8 && i < length; i++)
		if (IS_HIGHBIT_SET(to[i]))
			to[i] = '?';
}

void
mgrepl_member_probe_conclude(MgProbe *probe, MgGroupMemberState state, const char *error)
{
	MgGroupMember *member = &probe->member;

	member->state = state;
	member->checked_us = mgrepl_now_us();
	member->connections = -1;
	copy_line(member->error, sizeof(member->error), error);
}

void
mgrepl_member_probe_stop(MgProbe *probe)
{
	if (probe->conn != NULL)
		ReleaseExternalFD();
	PQclear(probe->facts);
	PQfinish(probe->conn);
	probe->facts = NULL;
	probe->conn = NULL;
}

static void
fail(MgProbe *probe, MgGroupMemberState state, const char *error)
{
	bool		has_answered = state != MG_GROUP_MEMBER_UNREACHABLE &&
		state != MG_GROUP_MEMBER_SILENT;

	mgrepl_member_probe_conclude(probe, state, error);
	probe->member.refusals = has_answered ? probe->member.refusals + 1 : 0;
	mgrepl_member_probe_stop(probe);
}

/* libpq has no field for the SQLSTATE of a failed login, but its verbose message includes it. */
static void
fail_login(MgProbe *probe, bool was_connected)
{
	const char *error = PQerrorMessage(probe->conn);
	const char *standby = PQparameterStatus(probe->conn, "in_hot_standby");
	const char *cause = strstr(error, " failed: ");
	MgGroupMemberState state;

	if (strstr(error, " 53300: ") != NULL)
		state = MG_GROUP_MEMBER_FULL;
	else if (strstr(error, " 57P03: ") != NULL || standby != NULL)
		state = MG_GROUP_MEMBER_NOT_READY;
	else
		state = was_connected ? MG_GROUP_MEMBER_LOGIN_FAILS : MG_GROUP_MEMBER_UNREACHABLE;
	fail(probe, state, cause != NULL ? cause + strlen(" failed: ") : error);
}

void
mgrepl_member_probe_start(MgProbe *probe, const MgGroupDefinition *definition)
{
	probe->started_us = mgrepl_now_us();
	probe->advanced_us = probe->started_us;
	probe->waited_us = 0;
	if (!AcquireExternalFD())
		return;
	probe->login = PGRES_POLLING_WRITING;
	probe->conn = mgrepl_login_start(definition, &probe->address, MG_LOGIN_PROBE, NULL);
	if (probe->conn == NULL)
	{
		ReleaseExternalFD();
		return;
	}
	(void) PQsetErrorVerbosity(probe->conn, PQERRORS_VERBOSE);
	if (PQstatus(probe->conn) == CONNECTION_BAD)
		fail_login(probe, false);
}

static bool
socket_is_ready(const MgProbe *probe)
{
	struct pollfd socket = {.fd = PQsocket(probe->conn)};

	socket.events = probe->login == PGRES_POLLING_WRITING ? POLLOUT : POLLIN;
	return poll(&socket, 1, 0) > 0;
}

static bool
reports_on(const PGconn *conn, const char *parameter)
{
	const char *value = PQparameterStatus(conn, parameter);

	return value != NULL && strcmp(value, "on") == 0;
}

static void
continue_login(MgProbe *probe)
{
	bool		was_connected = PQstatus(probe->conn) != CONNECTION_STARTED;

	probe->login = PQconnectPoll(probe->conn);
	if (probe->login == PGRES_POLLING_FAILED)
		fail_login(probe, was_connected);
	else if (probe->login != PGRES_POLLING_OK)
		return;
	else if (reports_on(probe->conn, "in_hot_standby") ||
			 reports_on(probe->conn, "default_transaction_read_only"))
	{
		/* The member has logged nothing, so this does not count as a refusal. */
		mgrepl_member_probe_conclude(probe, MG_GROUP_MEMBER_NOT_READY, "it does not accept writes");
		probe->member.refusals = 0;
		mgrepl_member_probe_stop(probe);
	}
	else if (!PQsendQuery(probe->conn, QUERIES))
		fail(probe, MG_GROUP_MEMBER_UNREACHABLE, PQerrorMessage(probe->conn));
}

static bool
is_reached_at(const MgProbe *probe, const MgGroupAddress *advertised)
{
	return strcmp(advertised->port, PQport(probe->conn)) == 0 &&
		(strcmp(advertised->host, PQhost(probe->conn)) == 0 ||
		 strcmp(advertised->host, PQhostaddr(probe->conn)) == 0);
}

static void
read_listing(MgProbe *probe, const PGresult *rows, MgGroupListing *listing)
{
	listing->is_direct = false;
	listing->n_members = 0;
	for (int i = 0; i < PQntuples(rows) && listing->n_members < MG_GROUP_MEMBERS_MAX; i++)
	{
		MgGroupAddress *address = &listing->members[listing->n_members];
		bool		is_self = strcmp(PQgetvalue(rows, i, 2), "t") == 0;
		char		name[NAMEDATALEN];

		copy_line(name, sizeof(name), PQgetvalue(rows, i, 0));
		if (is_self)
			strlcpy(probe->member.name, name, sizeof(probe->member.name));
		if (!mgrepl_address_parse(PQgetvalue(rows, i, 1), name, address))
			continue;
		listing->is_direct |= is_self && is_reached_at(probe, address);
		listing->n_members++;
	}
}

/* Ends the probe with its last result.  A role that may not read the members can still work. */
static bool
finish(MgProbe *probe, const MgGroupDefinition *definition, const PGresult *last,
	   MgGroupListing *listing)
{
	const char *code = PQresultErrorField(last, PG_DIAG_SQLSTATE);
	bool		has_rows = PQresultStatus(last) == PGRES_TUPLES_OK;
	bool		is_verified = probe->facts != NULL &&
		mgrepl_definition_has_history(definition, PQgetvalue(probe->facts, 0, 0));
	bool		has_listing = is_verified && has_rows;
	MgGroupListing ignored;

	if (!has_rows && (code == NULL || strncmp(code, "42", 2) != 0))
		fail(probe, MG_GROUP_MEMBER_NOT_READY, PQresultErrorMessage(last));
	else if (!is_verified && !probe->address.is_configured)
		fail(probe, MG_GROUP_MEMBER_FOREIGN, "it does not have the history of the group");
	else
	{
		mgrepl_member_probe_conclude(probe, MG_GROUP_MEMBER_USABLE, "");
		probe->member.refusals = has_rows ? 0 : probe->member.refusals + 1;
		if (probe->facts != NULL)
		{
			probe->member.connections = atoi(PQgetvalue(probe->facts, 0, 1));
			probe->member.max_connections = atoi(PQgetvalue(probe->facts, 0, 2));
			probe->member.reserved_connections = atoi(PQgetvalue(probe->facts, 0, 3));
		}
		if (has_rows)
			read_listing(probe, last, has_listing ? listing : &ignored);
		mgrepl_member_probe_stop(probe);
	}
	return has_listing;
}

static bool
continue_queries(MgProbe *probe, const MgGroupDefinition *definition, MgGroupListing *listing)
{
	if (!PQconsumeInput(probe->conn))
		fail(probe, MG_GROUP_MEMBER_UNREACHABLE, PQerrorMessage(probe->conn));
	while (probe->conn != NULL && !PQisBusy(probe->conn))
	{
		PGresult   *result = PQgetResult(probe->conn);
		bool		has_listing;

		if (probe->facts == NULL && PQntuples(result) == 1 && PQnfields(result) == 4)
		{
			probe->facts = result;
			continue;
		}
		has_listing = finish(probe, definition, result, listing);
		PQclear(result);
		return has_listing;
	}
	return false;
}

/*
 * Returns the milliseconds that the member has had to answer.  A login takes several steps, and
 * the lookup of another host name can block the prober for seconds between them.  Counting that
 * time would make healthy members silent, and their group down.
 */
static int64
count_wait(MgProbe *probe)
{
	int64		now_us = mgrepl_now_us();

	probe->waited_us += Min(now_us - probe->advanced_us, STEP_MAX_US);
	probe->advanced_us = now_us;
	return probe->waited_us / 1000;
}

bool
mgrepl_member_probe_advance(MgProbe *probe, const MgGroupDefinition *definition,
							MgGroupListing *listing)
{
	int64		waited_ms = count_wait(probe);

	while (probe->conn != NULL && socket_is_ready(probe))
	{
		if (probe->login != PGRES_POLLING_OK)
			continue_login(probe);
		else if (continue_queries(probe, definition, listing))
			return true;
	}
	if (probe->conn == NULL || waited_ms < MG_CONNECT_MS)
		return false;
	if (probe->login == PGRES_POLLING_OK)
	{
		if (waited_ms >= MG_ANSWER_MS)
			fail(probe, MG_GROUP_MEMBER_NOT_READY, "it accepts a login, but answers no query");
	}
	else if (waited_ms >= MG_ANSWER_MS)
		fail(probe, MG_GROUP_MEMBER_SILENT, "it does not answer");
	else if (probe->member.state != MG_GROUP_MEMBER_SILENT)
		mgrepl_member_probe_conclude(probe, MG_GROUP_MEMBER_SILENT, "it does not answer");
	return false;
}
