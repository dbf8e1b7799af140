/*
 * cli/inspect/log.c - what the writeset log of a node holds, for people.
 *
 * Reads the segment files as they are, also of a server that is running or will not
 * start: nothing is locked and nothing changed.  What the server is just writing, or
 * throws away meanwhile, does not verify and ends the list.
 *
 * The log has only the numbers of databases.  Their names come from a server, if one is reachable.
 */
#include "cli/command.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cli/server.h"
#include "core/buf.h"
#include "core/wire.h"
#include "core/writeset.h"
#include "host/log/segment.h"

#define DEFAULT_DIR		"pgsql_tmp.mgrepl"	/* mgrepl.gcache_dir, below the data directory */
#define LOG_ID_AT		24					/* in a segment's header, see host/log/segment.h */
#define TABLES_MAX		1024				/* of one writeset; further ones are not named */

typedef struct segment
{
	uint64_t	number;
	uint64_t	log_id;
	mg_seqno	first;
	uint32_t	at;
} segment;

typedef struct listing
{
	mg_seqno	from;
	mg_seqno	to;
	const char *table;			/* NULL: all */
	const char *database;		/* of that table; NULL: any */
	PGresult   *databases;		/* number, name and quoted name; NULL: not known */
	mg_view		view;			/* names the members */
	uint64_t	shown;
	mg_seqno	last;			/* seen */
} listing;

/* What a writeset does to a table. */
typedef struct touched
{
	uint32_t	number;
	char		name[2 * MG_NAME_BYTES_MAX + 2];
	uint64_t	rows[MG_EVENT_TYPE_COUNT];
} touched;

/* ---- databases ---- */

static const char databases_sql[] =
"SET LOCAL search_path = pg_catalog, pg_temp;"
" SELECT coalesce(split_part(roname, '_', 3), '0'), datname, quote_ident(datname) FROM pg_database d"
" LEFT JOIN pg_replication_origin ON starts_with(roname, 'mgrepl_db_') AND split_part(roname, '_', 4) = d.oid::text"
" WHERE roname IS NOT NULL OR datname = current_setting('mgrepl.database', true)";

/* Asks the directory's own server, unless the options specify another one. */
static PGresult *
list_databases(cli_target *target, const char *directory)
{
	cli_server	server = {0};
	PGconn	   *conn = NULL;
	PGresult   *rows;

	snprintf(server.pgdata, sizeof(server.pgdata), "%s", directory);
	target->quiet = target->host == NULL && target->port == NULL && target->user == NULL && target->conninfo == NULL;
	if (target->host == NULL && target->port == NULL && cli_server_is_ready(&server))
		conn = cli_server_connect(&server, target);
	else if (!target->quiet)
		conn = cli_connect(target);
	rows = cli_exec(conn, databases_sql);
	PQfinish(conn);
	return rows;
}

/* The name, or "database NUMBER" for one that is unknown or dropped.  Valid until the next call. */
static const char *
database_name(const listing *l, uint32_t number, bool quoted)
{
	static char text[32];

	for (int i = 0; i < PQntuples(l->databases); i++)
		if (strtoul(PQgetvalue(l->databases, i, 0), NULL, 10) == number)
			return PQgetvalue(l->databases, i, quoted ? 2 : 1);
	snprintf(text, sizeof(text), "database %" PRIu32, number);
	return text;
}

/* ---- one writeset ---- */

/* " in DATABASE" for the current writeset.  Empty for the main database, unless others are known. */
static char in_database[3 * CLI_NAME_BYTES];

static const char *
member_name(const mg_view *view, mg_member_id id, char text[MG_NAME_BYTES_MAX])
{
	int			at = mg_view_find(view, id);

	if (at >= 0)
		return view->members[at].name;
	snprintf(text, MG_NAME_BYTES_MAX, "member %" PRIu32, id);
	return text;
}

static void
print_head(const listing *l, mg_seqno seqno, const mg_entry_header *entry, const mg_writeset *ws)
{
	char		name[MG_NAME_BYTES_MAX];
	char		when[32] = "";
	time_t		seconds = (time_t) (ws->header.time_us / 1000000);
	struct tm	at;

	if (ws->header.time_us != 0 && localtime_r(&seconds, &at) != NULL)
		strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &at);
	printf("%" PRIu64 "  %s  %s, %" PRIu64 " bytes%s\n", seqno, when, member_name(&l->view, entry->origin, name), ws->header.total_len,
		   (ws->header.flags & MG_WS_RESERVE) != 0 ? ", reserves" :
		   (ws->header.flags & MG_WS_RELEASE) != 0 && ws->header.n_events == 0 ? ", ends a reservation" : "");
}

/* Text of a u16 length; empty if there is none. */
static void
take_text(mg_reader *r, char *to, size_t cap)
{
	uint16_t	len = mg_read_u16(r);
	const uint8_t *bytes = mg_read_bytes(r, len);
	size_t		n = bytes == NULL ? 0 : len < cap ? len : cap - 1;

	if (n > 0)
		memcpy(to, bytes, n);
	to[n] = '\0';
}

static touched *
find_table(touched *tables, int n, uint32_t number)
{
	for (int i = n - 1; i >= 0; i--)
		if (tables[i].number == number)
			return &tables[i];
	return NULL;
}

static void
print_rows(touched *t)
{
	static const char *const names[MG_EVENT_TYPE_COUNT] = {
		[MG_EVENT_INSERT] = "INSERT", [MG_EVENT_UPDATE] = "UPDATE", [MG_EVENT_DELETE] = "DELETE",
		[MG_EVENT_TRUNCATE] = "new contents", [MG_EVENT_LOCK] = "locked", [MG_EVENT_LOCK_TABLE] = "LOCK TABLE"
	};

	for (int type = 0; type < MG_EVENT_TYPE_COUNT; type++)
	{
		if (t->rows[type] == 0)
			continue;
		if (type == MG_EVENT_TRUNCATE || type == MG_EVENT_LOCK_TABLE)
			printf("    %s%s: %s\n", t->name, in_database, names[type]);
		else
			printf("    %s%s: %s %" PRIu64 "\n", t->name, in_database, names[type], t->rows[type]);
		t->rows[type] = 0;
	}
}

static void
print_statement(mg_reader *r)
{
	char		user[MG_NAME_BYTES_MAX];
	uint8_t		version;
	uint16_t	n;
	uint32_t	len;
	const uint8_t *sql;

	version = mg_read_u8(r);
	take_text(r, user, sizeof(user));	/* of the session; format 1 has the current user only */
	if (version > 1)
	{
		take_text(r, user, sizeof(user));
		(void) mg_read_u64(r);
		(void) mg_read_u64(r);
	}
	n = mg_read_u16(r);
	for (int i = 0; i < 2 * n; i++)
		(void) mg_read_bytes(r, mg_read_u16(r));
	len = mg_read_u32(r);
	sql = mg_read_bytes(r, len);
	if (sql == NULL)
		return;
	printf("    %s%s: ", user, in_database);
	for (uint32_t i = 0; i < len; i++)
	{
		putchar(sql[i]);
		if (sql[i] == '\n')
			printf("    ");
	}
	putchar('\n');
}

static void
print_logical_message(mg_reader *r)
{
	uint32_t	len = mg_read_u32(r);
	const uint8_t *prefix = mg_read_bytes(r, len);

	if (prefix != NULL)
		printf("    logical message '%.*s'\n", (int) len, (const char *) prefix);
}

static void
print_sequence(mg_reader *r)
{
	char		schema[256];
	char		name[256];

	(void) mg_read_u8(r);
	take_text(r, schema, sizeof(schema));
	take_text(r, name, sizeof(name));
	printf("    %s.%s%s: %" PRId64 "\n", schema, name, in_database, (int64_t) mg_read_u64(r));
}

static void
print_other(const mg_event *event, mg_reader *r)
{
	char		first[256];
	char		second[256];
	uint8_t		kind;

	switch (event->type)
	{
		case MG_EVENT_STATEMENT:
			print_statement(r);
			break;
		case MG_EVENT_SEQUENCE:
			print_sequence(r);
			break;
		case MG_EVENT_NOTIFY:
			take_text(r, first, sizeof(first));
			take_text(r, second, sizeof(second));
			printf("    NOTIFY %s, '%s'\n", first, second);
			break;
		case MG_EVENT_MESSAGE:
			kind = mg_read_u8(r);	/* others are between nodes */
			if (kind == 1)
			{
				take_text(r, first, sizeof(first));
				printf("    mark '%s'\n", first);
			}
			else if (kind == 8)
				print_sequence(r);
			else if (kind == 129)
				print_logical_message(r);
			break;
		case MG_EVENT_LARGE_OBJECT:
			printf("    large object %" PRIu32 "%s\n", mg_read_u32(r), in_database);
			break;
		case MG_EVENT_PREPARED:
			kind = mg_read_u8(r);
			take_text(r, first, sizeof(first));
			printf("    %s '%s'\n", kind == 1 ? "PREPARE TRANSACTION" : kind == 2 ? "COMMIT PREPARED" : "ROLLBACK PREPARED", first);
			break;
		default:
			break;
	}
}

static bool
is_about_rows(mg_event_type type)
{
	return type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE || type == MG_EVENT_DELETE || type == MG_EVENT_TRUNCATE ||
		type == MG_EVENT_LOCK || type == MG_EVENT_LOCK_TABLE;
}

static void
learn_table(touched *t, mg_reader *r, const mg_writeset *ws)
{
	char		schema[MG_NAME_BYTES_MAX];
	char		table[MG_NAME_BYTES_MAX];

	memset(t, 0, sizeof(*t));
	t->number = mg_read_u32(r);
	if (mg_writeset_event_format(ws) != MG_EVENT_FORMAT_1_0)
		(void) mg_read_u8(r);
	take_text(r, schema, sizeof(schema));
	take_text(r, table, sizeof(table));
	snprintf(t->name, sizeof(t->name), "%s.%s", schema, table);
}

static bool
names_table(const mg_writeset *ws, const char *name)
{
	mg_event	event;

	for (uint64_t at = 0; mg_writeset_next_event(ws, &at, &event);)
	{
		mg_reader	r;
		touched		t;

		if (event.type != MG_EVENT_RELATION)
			continue;
		mg_reader_init(&r, event.body, event.len);
		learn_table(&t, &r, ws);
		if (strcmp(t.name, name) == 0 || strcmp(strchr(t.name, '.') + 1, name) == 0)
			return true;
	}
	return false;
}

/* In release 1.0 a row event was a logical replication message: a letter, then a big-endian OID. */
static uint32_t
table_number(mg_reader *r, const mg_writeset *ws)
{
	if (mg_writeset_event_format(ws) != MG_EVENT_FORMAT_1_0)
		return mg_read_u32(r);
	(void) mg_read_u8(r);
	return __builtin_bswap32(mg_read_u32(r));
}

static void
print_writeset(listing *l, mg_seqno seqno, const mg_entry_header *entry, const mg_writeset *ws)
{
	static touched tables[TABLES_MAX];
	int			n = 0;
	mg_event	event;

	if (l->table != NULL && !names_table(ws, l->table))
		return;
	if (l->database != NULL && strcmp(l->database, database_name(l, ws->header.database, l->database[0] == '"')) != 0)
		return;
	in_database[0] = '\0';
	if (ws->header.database != 0 || PQntuples(l->databases) > 1)
		(void) cli_append(in_database, sizeof(in_database), " in %s", database_name(l, ws->header.database, true));
	print_head(l, seqno, entry, ws);
	l->shown++;
	for (uint64_t at = 0; mg_writeset_next_event(ws, &at, &event);)
	{
		mg_reader	r;

		mg_reader_init(&r, event.body, event.len);
		if (event.type == MG_EVENT_RELATION && n < TABLES_MAX)
			learn_table(&tables[n++], &r, ws);
		else if (is_about_rows(event.type))
		{
			touched    *t = find_table(tables, n, table_number(&r, ws));

			if (t != NULL)
				t->rows[event.type]++;
		}
		else if (event.type != MG_EVENT_RELATION)
		{
			/* In the order in which it happened, as far as that is told. */
			for (int i = 0; event.type == MG_EVENT_STATEMENT && i < n; i++)
				print_rows(&tables[i]);
			print_other(&event, &r);
		}
	}
	for (int i = 0; i < n; i++)
		print_rows(&tables[i]);
}

static void
print_entry(listing *l, mg_seqno seqno, const uint8_t *body, size_t len)
{
	char		name[MG_NAME_BYTES_MAX];
	mg_reader	r;
	mg_entry_header entry;
	mg_writeset ws;
	mg_view		view;
	mg_outcome	outcome;
	bool		wanted = seqno >= l->from && seqno <= l->to;

	mg_reader_init(&r, body, len);
	if (mg_entry_decode(&r, &entry) != MG_OK)
		return;
	if (entry.type == MG_ENTRY_VIEW && mg_view_decode(&r, &view) == MG_OK)
	{
		if (wanted && l->table == NULL)
		{
			printf("%" PRIu64 "  members:", seqno);
			for (uint32_t i = 0; i < view.n; i++)
				printf("%s %s%s", i > 0 ? "," : "", view.members[i].name, view.members[i].id == view.leader ? " (leader)" : "");
			putchar('\n');
			l->shown++;
		}
		l->view = view;
	}
	else if (entry.type == MG_ENTRY_OUTCOME && wanted && l->table == NULL && mg_outcome_decode(&r, &outcome) == MG_OK)
	{
		printf("%" PRIu64 "  seqno %" PRIu64 " %s (%s); out:", seqno, outcome.seqno, outcome.aside ? "is set aside" : "has to be applied",
			   mg_failure_name((mg_failure) outcome.why));
		for (uint32_t i = 0; i < outcome.n_lost; i++)
			printf(" %s", member_name(&l->view, outcome.lost[i], name));
		puts(outcome.n_lost == 0 ? " nobody" : "");
		l->shown++;
	}
	else if (entry.type == MG_ENTRY_WRITESET && wanted && mg_writeset_open(r.p, mg_reader_left(&r), &ws) == MG_OK)
		print_writeset(l, seqno, &entry, &ws);
}

/* ---- the files ---- */

static bool
read_at(int fd, uint64_t at, void *to, size_t len)
{
	for (size_t got = 0; got < len;)
	{
		ssize_t		n = pread(fd, (char *) to + got, len - got, (off_t) (at + got));

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return false;
		got += (size_t) n;
	}
	return true;
}

static int
by_number(const void *a, const void *b)
{
	const segment *x = a;
	const segment *y = b;

	return x->number < y->number ? -1 : x->number > y->number;
}

/* Those of the present log, ascending; -1: it has said why there are none. */
static int
find_segments(const char *dir, segment **out)
{
	DIR		   *d = opendir(dir);
	struct dirent *file;
	segment    *found = NULL;
	int			n = 0;
	int			kept = 0;

	if (d == NULL)
	{
		cli_error("could not open \"%s\": %s", dir, strerror(errno));
		return -1;
	}
	while ((file = readdir(d)) != NULL)
	{
		char		path[CLI_PATH_MAX];
		uint8_t		header[MG_SEGMENT_HEADER_BYTES];
		char	   *end;
		uint64_t	number = strtoull(file->d_name, &end, 16);
		int			fd;

		if (end != file->d_name + 16 || strcmp(end, ".seg") != 0)
			continue;
		mg_segment_path(path, sizeof(path), dir, number);
		fd = open(path, O_RDONLY | O_CLOEXEC);
		if (fd >= 0 && read_at(fd, 0, header, sizeof(header)) && mg_load_u32(header) == MG_SEGMENT_MAGIC && mg_load_u64(header + 16) != 0)
		{
			found = realloc(found, (size_t) (n + 1) * sizeof(*found));
			if (found == NULL)
				abort();
			found[n++] = (segment) {number, mg_load_u64(header + LOG_ID_AT), mg_load_u64(header + 16), mg_segment_begins_at(header)};
		}
		if (fd >= 0)
			close(fd);
	}
	closedir(d);
	if (n > 0)
		qsort(found, (size_t) n, sizeof(*found), by_number);
	for (int i = 0; i < n; i++)
		if (found[i].log_id == found[n - 1].log_id)
			found[kept++] = found[i];
	*out = found;
	return kept;
}

/* Its records, up to the first that is none. */
static void
read_segment(listing *l, const char *dir, const segment *s)
{
	char		path[CLI_PATH_MAX];
	uint8_t		header[MG_RECORD_HEADER_BYTES];
	uint64_t	at = s->at;
	int			fd;

	mg_segment_path(path, sizeof(path), dir, s->number);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	for (mg_seqno seqno = s->first; fd >= 0 && seqno <= l->to && !cli_interrupted; seqno++)
	{
		uint64_t	len;
		uint8_t    *body;
		bool		whole;

		if (!read_at(fd, at, header, sizeof(header)) || mg_load_u32(header) != MG_RECORD_MAGIC || mg_load_u64(header + 16) != seqno ||
			(len = mg_record_len(header)) > MG_RECORD_BODY_BYTES_MAX)
			break;
		body = malloc(len + 1);
		if (body == NULL)
			cli_error("seqno %" PRIu64 " has %" PRIu64 " bytes, which exceeds the available memory", seqno, len);
		whole = body != NULL && read_at(fd, at + sizeof(header), body, len) &&
			mg_crc32c(mg_record_crc_begin(header, s->number), body, len) == mg_load_u32(header + 8);
		if (whole)
			print_entry(l, seqno, body, len);
		free(body);
		if (!whole)
			break;
		l->last = seqno;
		at += mg_record_bytes(len);
	}
	if (fd >= 0)
		close(fd);
}

static listing l = {.to = UINT64_MAX};

static bool
take_seqno(const char *name, const char *text)
{
	mg_seqno   *to = strcmp(name, "from") == 0 ? &l.from : &l.to;
	char	   *end;

	errno = 0;
	*to = strtoull(text, &end, 10);
	if (errno == 0 && end != text && *end == '\0' && text[0] != '-')
		return true;
	cli_error("--%s: \"%s\" is not a seqno", name, text);
	return false;
}

static int
run_log(cli_target *target, const char *const *args)
{
	static char table[CLI_TEXT_MAX];
	char		dir[CLI_PATH_MAX] = "";
	segment    *segments = NULL;
	int			n;

	if (l.table != NULL && cli_append(table, sizeof(table), "%s", l.table))
		l.table = table;
	l.database = cli_cut_database(table);
	if (!cli_append(dir, sizeof(dir), "%s/" DEFAULT_DIR, args[0]) || access(dir, F_OK) != 0)
		snprintf(dir, sizeof(dir), "%s", args[0]);
	l.databases = list_databases(target, args[0]);
	if (l.databases == NULL && !target->quiet)
		return CLI_NO_SERVER;
	if (l.databases == NULL && l.database != NULL && strncmp(l.database, "database ", strlen("database ")) != 0)
	{
		cli_error("could not look up database \"%s\", because no server is reachable", l.database);
		cli_hint("Specify any member with --host and --port, or omit the database.");
		return CLI_NO_SERVER;
	}
	if (l.table != NULL && l.database == NULL && target->conninfo != NULL && cli_named_database[0] != '\0')
		l.database = cli_named_database;
	cli_catch_signals();
	n = find_segments(dir, &segments);
	if (n == 0)
	{
		cli_error("no writeset log found in \"%s\"", dir);
		cli_hint("Specify the server's data directory or mgrepl.gcache_dir.");
	}
	for (int i = 0; i < n && !cli_interrupted; i++)
		if (i + 1 >= n || segments[i + 1].first > l.from)
			read_segment(&l, dir, &segments[i]);
	free(segments);
	PQclear(l.databases);
	if (n <= 0)
		return CLI_FAILED;
	if (l.shown == 0)
		cli_error("no matching writesets found; the log ends with seqno %" PRIu64, l.last);
	return l.shown > 0 ? CLI_DONE : CLI_FAILED;
}

const cli_command cli_log_command = {
	"log", "shows the contents of a node's writeset log",
	"[--from=SEQNO] [--to=SEQNO] [--table=NAME] [CONNECTION] DIR",
	"Reads the log files, whether or not the server is running. Prints the seqno, time, node, "
	"statements and row counts of each writeset. DIR is the server's data directory or "
	"mgrepl.gcache_dir. Run it as the user that runs the server. The names of databases come "
	"from the server of DIR or of CONNECTION; without one, their numbers are shown.",
	.options = CLI_OPTIONS(
		{"from=SEQNO", 0, "first writeset to show",.take = take_seqno},
		{"to=SEQNO", 0, "last writeset to show",.take = take_seqno},
		{"table=NAME", 'T', "show only writesets that change rows of this table",.text = &l.table},
		{.include = cli_connection_options}),
	.scope = CLI_AS_NAMED,.argument = "one directory",.run = run_log
};
