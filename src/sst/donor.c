/*
 * sst/donor.c - see donor.h.
 */
#include "sst/donor.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "host/os/program.h"
#include "sst/session.h"

#define QUERY_MS		20000
#define PING_EVERY_US	2000000
#define PING_MS			15000
#define LOOK_MS			200
#define OPTIONS_MAX		64		/* of libpq; it has 40 */
#define ROOM_RESERVE	(UINT64_C(64) << 20)	/* for what is written meanwhile */

bool
mg_trouble_is(mg_trouble *trouble, const char *hint, const char *format,...)
{
	va_list		args;

	va_start(args, format);
	(void) vsnprintf(trouble->error, sizeof(trouble->error), format, args);
	va_end(args);
	(void) snprintf(trouble->hint, sizeof(trouble->hint), "%s", hint);
	trouble->state[0] = '\0';
	return false;
}

/* ---- the session ---- */

const char *
mg_donor_said(PGconn *conn)
{
	static char line[400];
	const char *message = PQerrorMessage(conn);
	const char *severity = strstr(message, "FATAL:  ");

	/* "connection to server at ... failed: FATAL:  ...": one severity is enough, the caller's */
	if (severity != NULL)
		(void) snprintf(line, sizeof(line), "%.*s%s", (int) (severity - message), message, severity + strlen("FATAL:  "));
	else
		(void) snprintf(line, sizeof(line), "%s", message);
	line[strcspn(line, "\r\n")] = '\0';
	return line[0] != '\0' ? line : "no reason given";
}

static bool
is_gone(PGconn *conn, mg_trouble *trouble)
{
	return mg_trouble_is(trouble, "See the donor's server log.", "the connection to the donor has ended: %s", mg_donor_said(conn));
}

/* The result of what was sent last, NULL if there is none in time; the caller looks at its status. */
static PGresult *
collect(PGconn *conn, int ms)
{
	int64_t		until = mg_clock_monotonic_us() + (int64_t) ms * 1000;
	PGresult   *last = NULL;
	PGresult   *result;

	for (;;)
	{
		while (PQisBusy(conn) || PQflush(conn) > 0)
		{
			if (mg_clock_monotonic_us() < until && mg_wait(PQsocket(conn), POLLIN, LOOK_MS) && PQconsumeInput(conn))
				continue;
			PQclear(last);
			return NULL;
		}
		if ((result = PQgetResult(conn)) == NULL)
			return last;
		PQclear(last);
		last = result;
	}
}

static PGresult *
query(PGconn *conn, const char *sql, const char *parameter, int rows_min, const char *hint,
	  mg_trouble *trouble)
{
	PGresult   *result = NULL;
	const char *primary;
	const char *its_hint;

	if (parameter != NULL ? PQsendQueryParams(conn, sql, 1, NULL, &parameter, NULL, NULL, 0) : PQsendQuery(conn, sql))
		result = collect(conn, QUERY_MS);
	if (result != NULL && ((PQresultStatus(result) == PGRES_TUPLES_OK && PQntuples(result) >= rows_min) ||
						   PQresultStatus(result) == PGRES_COMMAND_OK))
		return result;
	if (PQstatus(conn) != CONNECTION_OK)
		(void) is_gone(conn, trouble);
	else if (result == NULL)
		(void) mg_trouble_is(trouble, "See the donor's server log.", "the donor's server does not respond");
	else
	{
		primary = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
		its_hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
		(void) mg_trouble_is(trouble, its_hint != NULL ? its_hint : hint, "%s", primary != NULL ? primary : "the donor did not respond");
		if (PQresultErrorField(result, PG_DIAG_SQLSTATE) != NULL)
			(void) snprintf(trouble->state, sizeof(trouble->state), "%s", PQresultErrorField(result, PG_DIAG_SQLSTATE));
	}
	PQclear(result);
	return NULL;
}

PGresult *
mg_donor_query(PGconn *conn, const char *sql, const char *parameter, const char *hint, mg_trouble *trouble)
{
	return query(conn, sql, parameter, 1, hint, trouble);
}

PGresult *
mg_donor_rows(PGconn *conn, const char *sql, mg_trouble *trouble)
{
	return query(conn, sql, NULL, 0, "See the donor's server log.", trouble);
}

static bool
execute(PGconn *conn, const char *sql, mg_trouble *trouble)
{
	PGresult   *result = mg_donor_query(conn, sql, NULL, "See the donor's server log.", trouble);
	bool		good = result != NULL;

	PQclear(result);
	return good;
}

bool
mg_donor_set_session(PGconn *conn, int backend_pid, mg_trouble *trouble)
{
	return execute(conn, mg_session_sql(backend_pid), trouble);
}

bool
mg_donor_as_user(PGconn *conn, mg_trouble *trouble)
{
	return execute(conn, "SET role = none", trouble);
}

bool
mg_donor_await_connection(PGconn *conn, int ms)
{
	int64_t		until = mg_clock_monotonic_us() + (int64_t) ms * 1000;
	PostgresPollingStatusType status = PGRES_POLLING_WRITING;

	while (PQstatus(conn) != CONNECTION_BAD && status != PGRES_POLLING_OK &&
		   status != PGRES_POLLING_FAILED)
	{
		struct pollfd fd = {PQsocket(conn), status == PGRES_POLLING_READING ? POLLIN : POLLOUT, 0};

		if (mg_clock_monotonic_us() >= until || !mg_wait(fd.fd, fd.events, LOOK_MS))
			return false;
		if (poll(&fd, 1, 0) > 0)
			status = PQconnectPoll(conn);
	}
	return true;
}

PGconn *
mg_donor_connect_to(PGconn *conn, const char *database)
{
	const char *keywords[OPTIONS_MAX + 6];
	const char *values[OPTIONS_MAX + 6];
	PQconninfoOption *options = PQconninfo(conn);
	const char *const own[][2] = {{"host", PQhost(conn)}, {"hostaddr", PQhostaddr(conn)},
	{"port", PQport(conn)}, {"password", PQpass(conn)}, {"dbname", database}};
	PGconn	   *other;
	mg_trouble	ignored;
	int			n = 0;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL && n < OPTIONS_MAX; o++)
	{
		keywords[n] = o->keyword;
		values[n++] = o->val;
	}

	/* The last value of a keyword wins. */
	for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++)
	{
		keywords[n] = own[i][0];
		values[n++] = own[i][1];
	}
	keywords[n] = values[n] = NULL;
	other = PQconnectStartParams(keywords, values, 0);
	PQconninfoFree(options);
	if (mg_donor_await_connection(other, QUERY_MS) && PQstatus(other) == CONNECTION_OK &&
		mg_donor_set_session(other, PQbackendPID(other), &ignored))
		return other;
	PQfinish(other);
	return NULL;
}

/* ---- the choice ---- */

/* Names are apart by commas or spaces, and may have spaces in them. */
static int
rank_of(const char *name, const char *wanted)
{
	static const char between[] = ", \t";
	size_t		len = strlen(name);
	int			rank = 0;

	for (const char *at = wanted + strspn(wanted, between); *at != '\0'; at += strspn(at, between), rank++)
	{
		if (strncmp(at, name, len) == 0 && strchr(between, at[len]) != NULL)
			return rank;
		at += strcspn(at, between);
	}
	return INT_MAX;
}

bool
mg_choice_look(PGconn *conn, int own_major, const char *name, const char *wanted, bool is_far, mg_choice *choice, mg_trouble *trouble)
{
	PGresult   *r = mg_donor_query(conn,
								   "SELECT (SELECT value FROM mgrepl.status WHERE name = 'node_state'),"
								   " (SELECT is_leader FROM mgrepl.members WHERE is_self),"
								   " (SELECT count(*) FROM pg_catalog.pg_stat_activity WHERE state = 'active' AND backend_type = 'client backend')",
								   NULL, "Check that the donor has the same mgrepl.database, and that the extension mgrepl is installed in it.", trouble);
	const char *state;
	bool		good;

	if (r == NULL)
		return false;
	state = PQgetvalue(r, 0, 0);
	(void) snprintf(choice->name, sizeof(choice->name), "%s", name);
	choice->rank = rank_of(name, wanted != NULL ? wanted : "");
	choice->versions_behind = (unsigned) (own_major - PQserverVersion(conn) / 10000);
	choice->is_far = is_far;
	choice->is_busy = strcmp(state, "DONOR") == 0;
	choice->leads = PQgetvalue(r, 0, 1)[0] == 't';
	choice->load = atoll(PQgetvalue(r, 0, 2));
	good = choice->is_busy || strcmp(state, "SYNCED") == 0 ||
		mg_trouble_is(trouble, "Wait until it is SYNCED.", "it is in state %s", state);
	PQclear(r);
	return good;
}

int
mg_choice_compare(const void *a, const void *b)
{
	const mg_choice *x = a;
	const mg_choice *y = b;

	/* Even before the user's choice: two dumps of an earlier version can name constraints differently. */
	if (x->versions_behind != y->versions_behind)
		return x->versions_behind < y->versions_behind ? -1 : 1;
	if (x->rank != y->rank)
		return x->rank < y->rank ? -1 : 1;
	if (x->is_far != y->is_far)
		return x->is_far ? 1 : -1;
	if (x->is_busy != y->is_busy)
		return x->is_busy ? 1 : -1;
	if (x->leads != y->leads)
		return x->leads ? 1 : -1;	/* all nodes feel it if that one is slower */
	if (x->load != y->load)
		return x->load < y->load ? -1 : 1;
	return strcmp(x->name, y->name);
}

/* ---- what it gives ---- */

enum
{
	COL_GTID, COL_VERSION, COL_CATALOG, COL_BLOCK, COL_WAL_SEGMENT, COL_COLLATE, COL_CTYPE,
	COL_PROVIDER, COL_BYTES, COL_EXTENSION, COL_ORIGINS, COL_PREPARED, COL_ENCODING, COL_TS_OID, COL_TS_LOCATION, COL_TS_BYTES
};

/* This follows the definition of "d", which is one row as from mgrepl.donate(). */
static const char donation_sql[] =
	" SELECT d.gtid, d.server_version_num, d.catalog_version, d.block_size, d.wal_segment_size,"
	" d.\"collate\", d.ctype, d.locale_provider, d.data_bytes, d.extension_version,"
	" (SELECT count(*) FROM pg_catalog.pg_replication_origin WHERE roname !~ '^mgrepl_(branch|db|format)_'),"
	" pg_catalog.current_setting('max_prepared_transactions'),"
	" (SELECT pg_catalog.pg_encoding_to_char(encoding) FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database()),"
	" t.oid, t.location, t.bytes"
	" FROM d LEFT JOIN LATERAL pg_catalog.jsonb_to_recordset(d.tablespaces)"
	" AS t(oid pg_catalog.oid, location text, bytes bigint) ON t.location LIKE '/%'";

static void
take_text(PGresult *r, int column, char *to, size_t cap)
{
	(void) snprintf(to, cap, "%s", PQgetvalue(r, 0, column));
}

static bool
fetch_donation(PGconn *conn, const char *function, const char *argument, const char *hint,
			   mg_donation *d, mg_trouble *trouble)
{
	char		sql[sizeof(donation_sql) + 128];
	PGresult   *r;
	bool		good = true;

	(void) snprintf(sql, sizeof(sql), "WITH d AS MATERIALIZED (SELECT * FROM mgrepl.%s($1))%s",
					function, donation_sql);
	r = mg_donor_query(conn, sql, argument, hint, trouble);
	if (r == NULL)
		return false;
	memset(d, 0, sizeof(*d));
	take_text(r, COL_GTID, d->gtid, sizeof(d->gtid));
	take_text(r, COL_EXTENSION, d->extension_version, sizeof(d->extension_version));
	take_text(r, COL_ENCODING, d->encoding, sizeof(d->encoding));
	take_text(r, COL_COLLATE, d->collate, sizeof(d->collate));
	take_text(r, COL_CTYPE, d->ctype, sizeof(d->ctype));
	take_text(r, COL_PROVIDER, d->provider, sizeof(d->provider));
	d->major = atoi(PQgetvalue(r, 0, COL_VERSION)) / 10000;
	d->catalog_version = atoi(PQgetvalue(r, 0, COL_CATALOG));
	d->block_size = atoi(PQgetvalue(r, 0, COL_BLOCK));
	d->wal_segment_size = atoi(PQgetvalue(r, 0, COL_WAL_SEGMENT));
	d->origins = atoi(PQgetvalue(r, 0, COL_ORIGINS));
	d->prepared_max = atoi(PQgetvalue(r, 0, COL_PREPARED));
	d->bytes = d->all_bytes = strtoull(PQgetvalue(r, 0, COL_BYTES), NULL, 10);
	for (int i = 0; i < PQntuples(r) && good; i++)
	{
		mg_tablespace *t = &d->tablespaces[d->n_tablespaces];

		if (PQgetisnull(r, i, COL_TS_OID))
			continue;
		if (d->n_tablespaces == MG_TABLESPACES_MAX || PQgetlength(r, i, COL_TS_LOCATION) >= (int) sizeof(t->location))
		{
			good = mg_trouble_is(trouble, "", "it has more than %d tablespaces, or a tablespace path longer than %zu bytes",
								 MG_TABLESPACES_MAX, sizeof(t->location) - 1);
			break;
		}
		(void) snprintf(t->oid, sizeof(t->oid), "%s", PQgetvalue(r, i, COL_TS_OID));
		(void) snprintf(t->location, sizeof(t->location), "%s", PQgetvalue(r, i, COL_TS_LOCATION));
		t->bytes = strtoull(PQgetvalue(r, i, COL_TS_BYTES), NULL, 10);
		d->all_bytes += t->bytes;
		d->n_tablespaces++;
	}
	PQclear(r);
	return good;
}

bool
mg_donor_ask(PGconn *conn, const char *joiner, const char *hint, mg_donation *d, mg_trouble *trouble)
{
	return fetch_donation(conn, "donate", joiner, hint, d, trouble);
}

bool
mg_donor_describe(PGconn *conn, bool must_serve, mg_donation *d, mg_trouble *trouble)
{
	return fetch_donation(conn, "describe_donation", must_serve ? "true" : "false",
						  "See the donor's server log.", d, trouble);
}

/* ---- room ---- */

bool
mg_room_add(mg_room *room, const char *path, uint64_t bytes, mg_trouble *trouble)
{
	char		at[MG_PATH_BYTES_MAX];
	char	   *slash;
	struct stat st;
	int			i = 0;

	/* The nearest directory above that is there. */
	(void) snprintf(at, sizeof(at), "%s", path);
	while (stat(at, &st) != 0 && errno == ENOENT && (slash = strrchr(at, '/')) != NULL && at[1] != '\0')
		slash[slash == at] = '\0';
	if (stat(at, &st) != 0)
		return mg_trouble_is(trouble, "", "could not use \"%s\": %s", path, strerror(errno));
	if (access(at, W_OK | X_OK) != 0)
		return mg_trouble_is(trouble, "The user that runs the server must have write permission on that directory.", "\"%s\" is not writable: %s", at, strerror(errno));
	while (i < room->n && room->needs[i].device != st.st_dev)
		i++;
	if (i == room->n)
	{
		MG_ASSERT(i < MG_TABLESPACES_MAX + 2);
		room->n++;
		room->needs[i].device = st.st_dev;
		room->needs[i].bytes = ROOM_RESERVE;
		memcpy(room->needs[i].path, at, sizeof(at));
	}
	room->needs[i].bytes += bytes;
	return true;
}

bool
mg_room_is_there(const mg_room *room, mg_trouble *trouble)
{
	struct statvfs fs;

	for (int i = 0; i < room->n; i++)
	{
		if (statvfs(room->needs[i].path, &fs) != 0)
			return mg_trouble_is(trouble, "", "could not determine the free space in \"%s\": %s", room->needs[i].path, strerror(errno));
		if ((uint64_t) fs.f_bavail * fs.f_frsize < room->needs[i].bytes)
			return mg_trouble_is(trouble, "Free some space, or use a larger disk. The existing data is kept until the node has caught up with the cluster.",
								 "the copy needs %llu MB in \"%s\", where %llu MB are free", (unsigned long long) (room->needs[i].bytes >> 20),
								 room->needs[i].path, (unsigned long long) ((uint64_t) fs.f_bavail * fs.f_frsize) >> 20);
	}
	return true;
}

/* ---- while it is copied, and then ---- */

bool
mg_donor_is_alive(PGconn *conn, mg_trouble *trouble)
{
	static int64_t asked = 0;	/* when it was asked last, of whichever donor */
	int64_t		now = mg_clock_monotonic_us();
	PGresult   *r;

	if (PQtransactionStatus(conn) != PQTRANS_ACTIVE)
	{
		if (!PQconsumeInput(conn) || PQstatus(conn) != CONNECTION_OK)
			return is_gone(conn, trouble);
		if (now - asked < PING_EVERY_US)
			return true;
		asked = now;
		return PQsendQuery(conn, "SELECT 1") || is_gone(conn, trouble);
	}
	(void) PQflush(conn);
	if (!PQconsumeInput(conn))
		return is_gone(conn, trouble);
	while (!PQisBusy(conn))
	{
		ExecStatusType status;

		if ((r = PQgetResult(conn)) == NULL)
			return true;
		status = PQresultStatus(r);
		PQclear(r);
		if (status != PGRES_TUPLES_OK)
			return mg_trouble_is(trouble, "", "the donor has ended the transfer: %s", mg_donor_said(conn));
	}
	if (now - asked > PING_MS * INT64_C(1000))
		return mg_trouble_is(trouble, "", "the donor has not answered for %d s", PING_MS / 1000);
	return true;
}

/* The donor checks its files during the copy, and limits the time for which it reports that. */
static bool
files_are_intact(PGconn *conn, mg_trouble *trouble)
{
	for (;;)
	{
		PGresult   *r = mg_donor_query(conn, "SELECT max(value) FILTER (WHERE name = 'file_check'),"
									   " max(value) FILTER (WHERE name = 'damage') FROM mgrepl.status", NULL, "", trouble);
		bool		good = r != NULL && (PQgetisnull(r, 0, 1) ||
										 mg_trouble_is(trouble, "Choose another donor.", "its data files are damaged: %s", PQgetvalue(r, 0, 1)));
		bool		is_running = good && !PQgetisnull(r, 0, 0);

		PQclear(r);
		if (!is_running)
			return good;
		if (!mg_wait(PQsocket(conn), POLLIN, LOOK_MS))
			return mg_trouble_is(trouble, "", "the wait for the donor's file check was interrupted");
	}
}

bool
mg_donor_is_good(PGconn *conn, mg_trouble *trouble)
{
	PGresult   *r;
	bool		good;

	PQclear(collect(conn, PING_MS));	/* mg_donor_is_alive may have asked something */
	if (!files_are_intact(conn, trouble))
		return false;
	r = mg_donor_query(conn, "SELECT value FROM mgrepl.status WHERE name = 'node_state'", NULL, "", trouble);
	if (r == NULL)
		return false;
	good = strcmp(PQgetvalue(r, 0, 0), "DONOR") == 0 || strcmp(PQgetvalue(r, 0, 0), "SYNCED") == 0 ||
		mg_trouble_is(trouble, "Wait until it is SYNCED, or choose another donor.",
					  "the donor was in state %s when the copy finished", PQgetvalue(r, 0, 0));
	PQclear(r);
	return good;
}

/* ---- for programs ---- */

char *
mg_conninfo(const char *const *pairs)
{
	char	   *text = NULL;
	size_t		len;
	FILE	   *to = open_memstream(&text, &len);
	bool		is_whole = true;

	if (to == NULL)
		mg_out_of_memory(0);
	for (const char *before = ""; pairs[0] != NULL; before = " ", pairs += 2)
	{
		is_whole &= fprintf(to, "%s%s='", before, pairs[0]) >= 0;
		for (const char *c = pairs[1]; *c != '\0'; c++)
			is_whole &= fprintf(to, *c == '\'' || *c == '\\' ? "\\%c" : "%c", *c) >= 0;
		is_whole &= fputc('\'', to) != EOF;
	}
	if (fclose(to) != 0 || !is_whole || text == NULL)
	{
		free(text);
		mg_out_of_memory(0);
	}
	return text;
}

/* Is it of this connection only, or told otherwise? */
static bool
leaves_out(const PQconninfoOption *o)
{
	static const char *const names[] = {"dbname", "host", "hostaddr", "port", "replication", "application_name",
		"fallback_application_name", "client_encoding", "target_session_attrs", "load_balance_hosts"};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (strcmp(o->keyword, names[i]) == 0)
			return true;
	return o->val == NULL || o->val[0] == '\0' || strchr(o->dispchar, '*') != NULL ||	/* of passwords */
		(o->compiled != NULL && strcmp(o->val, o->compiled) == 0);
}

char *
mg_donor_conninfo(PGconn *conn, const char *application)
{
	/* Of several hosts, the one that has answered. */
	const char *pairs[2 * OPTIONS_MAX + 2] = {"host", PQhost(conn), "port", PQport(conn), "application_name", application};
	int			n = 6;
	PQconninfoOption *options = PQconninfo(conn);
	char	   *text;

	if (options == NULL)
		mg_out_of_memory(0);	/* the result would lack options such as sslmode */
	for (PQconninfoOption *o = options; o->keyword != NULL && n < 2 * OPTIONS_MAX; o++)
	{
		bool		address = strcmp(o->keyword, "hostaddr") == 0 && o->val != NULL && o->val[0] != '\0';

		if (address || !leaves_out(o))
		{
			pairs[n++] = o->keyword;
			pairs[n++] = address ? PQhostaddr(conn) : o->val;
		}
	}
	pairs[n] = NULL;
	text = mg_conninfo(pairs);
	PQconninfoFree(options);
	return text;
}
