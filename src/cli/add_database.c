/*
 * cli/add_database.c - makes an existing database a replicated one, with one node's contents.
 *
 * Only ordinary replicated statements are used:
 *
 *	 1. A replicated database is created under a temporary name.
 *	 2. The old database is renamed on all nodes, which keeps its clients out.
 *	 3. pg_dump and pg_restore copy it on the chosen node.
 *	 4. The new database gets the old one's properties, and then its name.
 *
 * The old database is never modified or dropped.  After a failure it gets its name back.  After a
 * kill, the next run finds it under its other name and starts the copy again.  Each run has its own
 * temporary name, so it cannot publish the incomplete copy of a concurrent run.
 */
#include "cli/command.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "sst/donor.h"
#include "sst/session.h"

#define APPLICATION	"mgreplctl add-database"

/* The settings of a role or database must not keep a statement on one node. */
#define LOAD_OPTIONS "-c mgrepl.replicate=on -c mgrepl.osu_method=TOI"
#define SESSION_SQL \
	"SELECT pg_catalog.set_config(n, v, false) FROM (VALUES ('search_path', 'pg_catalog')," \
	" ('mgrepl.replicate', 'on'), ('mgrepl.osu_method', 'TOI'), ('mgrepl.sync_wait', 'on')," \
	" ('client_min_messages', 'warning')) s (n, v)"

typedef struct plan
{
	cli_target	target;
	const char *bindir;
	const char *name;
	PGconn	   *conn;			/* to the main database */
	char		options[CLI_PATH_MAX];	/* for the sessions of pg_dump and pg_restore */
	char		node[MG_NAME_BYTES_MAX];
	char		old[MG_NAME_BYTES_MAX];
	char		temporary[MG_NAME_BYTES_MAX];
} plan;

/*
 * The queries below can use "n", the three names, and "s", the row of the old database under
 * either name.  A client can take the free name during the copy; "s" is never its database.
 * The server always replicates a database with the prefix of the temporary name
 * (pg/ddl/plan/replicated_database.c), and mgrepl.facts() recognizes both derived names.
 */
#define WITH_NAMES \
	"WITH n AS (SELECT $1::text AS name, $2::text AS old, $3::text AS temporary)," \
	" s AS (SELECT d.*, to_jsonb(d) AS j FROM pg_database d, n WHERE d.datname IN (n.name, n.old)" \
	"       ORDER BY d.datname IN (SELECT name FROM mgrepl.databases WHERE replicated)," \
	"                d.datname = n.old LIMIT 1) "

static const char old_name_sql[] =
"SELECT CASE WHEN octet_length($1) <= 50 THEN $1 ELSE left($1, 10) || '_' || left(md5($1), 8) END"
" || '_unreplicated'";

static const char temporary_name_sql[] =
"SELECT 'mgrepl_adding_' || left(md5($1), 16) || '_' || left(gen_random_uuid()::text, 8)";

#define IS_LEFTOVER(column) "starts_with(" column ", left(n.temporary, -8))"

static const char is_done_sql[] = WITH_NAMES
"SELECT EXISTS (SELECT FROM pg_database WHERE datname = n.old) FROM n, mgrepl.databases d"
" WHERE d.name = n.name AND d.replicated"
" AND NOT EXISTS (SELECT FROM pg_database WHERE " IS_LEFTOVER("datname") ")";

static const char server_checks_sql[] =
"SELECT 'add-database requires a superuser', 'Specify one with --username.'"
" WHERE current_setting('is_superuser') = 'off'";

static const char database_checks_sql[] = WITH_NAMES
"SELECT format(problem, n.name, n.old), hint FROM n LEFT JOIN s ON true, LATERAL (VALUES"
" (mgrepl.gtid() IS NULL, 'this server does not belong to a cluster',"
"  'mgrepl.bootstrap() replicates the databases that mgrepl.databases names.'),"
" (s.oid IS NULL, 'database \"%s\" does not exist', 'Use CREATE DATABASE for a new database.'),"
" (EXISTS (SELECT FROM mgrepl.databases d WHERE d.name IN (n.name, s.datname) AND d.replicated),"
"  'a replicated database is already named \"%s\" or \"%s\"',"
"  'If it was created during an earlier attempt, drop or rename it: the old contents are still"
" under the second name. Otherwise drop the database whose name begins with mgrepl_adding.'),"
" (NOT mgrepl.database_is_listed(n.name), 'mgrepl.databases does not name database \"%s\"',"
"  'Set it to * or add the name on all nodes, and reload their configuration.'),"
" (s.datname = n.name AND EXISTS (SELECT FROM pg_database WHERE datname = n.old),"
"  'the old contents cannot be kept, because database \"%2$s\" exists', 'Rename or drop it.'),"
" (NOT s.datallowconn, 'database \"%s\" does not accept connections',"
"  'Use ALTER DATABASE ... ALLOW_CONNECTIONS true. template0 needs no replication.'),"
" (EXISTS (SELECT FROM pg_subscription WHERE subdbid = s.oid) OR"
"  EXISTS (SELECT FROM pg_replication_slots WHERE datoid = s.oid),"
"  'database \"%s\" has subscriptions or logical replication slots',"
"  'They cannot move to the new database. Drop them first.')"
") v (applies, problem, hint) WHERE applies";

/* A session on another node survives the renaming, and would go on writing to the old database. */
static const char unused_sql[] = WITH_NAMES
"SELECT format('database \"%s\" is in use on %s', n.name, string_agg(DISTINCT f.node, ', ')),"
" 'End its sessions and prepared transactions on all nodes, then repeat this command.'"
" FROM n, mgrepl.fact_rows() f"
" WHERE f.kind = 'own' AND f.name IN ('in use: ' || n.name, 'in use: ' || n.old) GROUP BY n.name";

static const char drop_leftovers_sql[] = WITH_NAMES
"SELECT unnest(ARRAY[format('ALTER DATABASE %I IS_TEMPLATE false', datname),"
"                    format('DROP DATABASE %I WITH (FORCE)', datname)])"
" FROM pg_database, n WHERE " IS_LEFTOVER("datname");

/* The connection limit admits only superusers until the copy is complete. */
static const char create_sql[] = WITH_NAMES
"SELECT concat("
" format('CREATE DATABASE %I TEMPLATE template0 CONNECTION LIMIT 0 OWNER %I ENCODING %L"
" LC_COLLATE %L LC_CTYPE %L', n.temporary, pg_get_userbyid(s.datdba),"
"  pg_encoding_to_char(s.encoding), s.datcollate, s.datctype),"
" ' LOCALE_PROVIDER ', CASE s.datlocprovider WHEN 'c' THEN 'libc' WHEN 'i' THEN 'icu'"
"  ELSE 'builtin' END,"
" CASE s.datlocprovider WHEN 'i' THEN ' ICU_LOCALE ' WHEN 'b' THEN ' BUILTIN_LOCALE ' END ||"
"  quote_literal(coalesce(s.j ->> 'datlocale', s.j ->> 'daticulocale')),"
" ' ICU_RULES ' || quote_literal(s.j ->> 'daticurules'),"
" (SELECT format(' TABLESPACE %I', spcname) FROM pg_tablespace"
"  WHERE oid = s.dattablespace AND spcname <> 'pg_default')) FROM n, s";

static const char put_aside_sql[] = WITH_NAMES
"SELECT format('ALTER DATABASE %I RENAME TO %I', n.name, n.old) FROM n, s WHERE s.datname = n.name";

static const char put_back_sql[] = WITH_NAMES
"SELECT format('ALTER DATABASE %I RENAME TO %I', n.old, n.name) FROM n, s WHERE s.datname = n.old";

/* Grantors other than the owner come after the entries that entitle them. */
static const char privileges_sql[] = WITH_NAMES
"SELECT statement FROM ("
" SELECT 0, 0, format('REVOKE ALL ON DATABASE %I FROM PUBLIC, %I', n.temporary,"
"  pg_get_userbyid(s.datdba)) FROM n, s WHERE s.datacl IS NOT NULL"
" UNION ALL"
" SELECT a.ordinality + CASE a.grantor WHEN s.datdba THEN 0 ELSE 1e9 END, g.ordinality, g.g"
" FROM n, s, aclexplode(s.datacl) WITH ORDINALITY a, unnest(ARRAY["
"  format('SET ROLE %I', pg_get_userbyid(a.grantor)),"
"  format('GRANT %s ON DATABASE %I TO %s%s', a.privilege_type, n.temporary,"
"   CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END,"
"   CASE WHEN a.is_grantable THEN ' WITH GRANT OPTION' END),"
"  'RESET ROLE']) WITH ORDINALITY g"
") v (entry, step, statement) ORDER BY entry, step";

/* As in pg_dump, each element of certain lists needs its own quotes. */
static const char settings_sql[] = WITH_NAMES
"SELECT format('ALTER %sDATABASE %I SET %I TO %s',"
" 'ROLE ' || nullif(r.setrole, 0)::regrole::text || ' IN ', n.temporary, v.name,"
" coalesce((SELECT string_agg(quote_literal(coalesce(replace(e[1], '\"\"', '\"'), e[2])), ', ')"
"  FROM regexp_matches(v.value, '\"((?:[^\"]|\"\")*)\"|([^\",[:space:]]+)', 'g') e"
"  WHERE lower(v.name) IN ('search_path', 'temp_tablespaces', 'local_preload_libraries',"
"   'session_preload_libraries')), quote_literal(v.value)))"
" FROM n, s, pg_db_role_setting r, unnest(r.setconfig) WITH ORDINALITY c,"
" LATERAL (SELECT split_part(c.c, '=', 1), substr(c.c, strpos(c.c, '=') + 1)) v (name, value)"
" WHERE r.setdatabase = s.oid AND v.name <> 'mgrepl.served_by' ORDER BY r.setrole, c.ordinality";

static const char labels_sql[] = WITH_NAMES
"SELECT format('COMMENT ON DATABASE %I IS %L', n.temporary, c.description)"
" FROM n, s, pg_shdescription c WHERE c.objoid = s.oid AND c.classoid = 'pg_database'::regclass"
" UNION ALL"
" SELECT format('SECURITY LABEL FOR %I ON DATABASE %I IS %L', l.provider, n.temporary, l.label)"
" FROM n, s, pg_shseclabel l WHERE l.objoid = s.oid AND l.classoid = 'pg_database'::regclass";

static const char publish_sql[] = WITH_NAMES
"SELECT unnest(ARRAY["
" format('ALTER DATABASE %I CONNECTION LIMIT %s IS_TEMPLATE %s', n.temporary, s.datconnlimit,"
"  s.datistemplate::text),"
" format('ALTER DATABASE %I RENAME TO %I', n.temporary, n.name)]) FROM n, s";

static PGresult *
query(const plan *p, const char *sql)
{
	return cli_query(p->conn, sql, 3, (const char *const[]) {p->name, p->old, p->temporary});
}

static bool
run(const plan *p, const char *sql)
{
	return cli_execute_rows(p->conn, query(p, sql));
}

/* ---- the copy ---- */

static uint64_t
database_bytes(const plan *p, const char *name)
{
	char		bytes[CLI_SIZE_BYTES] = "0";

	if (PQstatus(p->conn) == CONNECTION_OK)
		(void) cli_value(p->conn, "SELECT pg_database_size($1::name)", name, bytes, sizeof(bytes));
	return strtoull(bytes, NULL, 10);
}

static uint64_t
loaded_bytes(const void *p)
{
	return database_bytes(p, ((const plan *) p)->temporary);
}

/* The progress is the size of the file `output`, or else that of the new database. */
static bool
run_program(const plan *p, const char *name, const char *database, mg_program *program,
			const char *output)
{
	char		path[CLI_PATH_MAX];
	char	   *server = mg_donor_conninfo(p->conn, APPLICATION);
	char	   *rest = mg_conninfo((const char *const[]) {"dbname", database,
								   "options", p->options, NULL});
	int			code;

	cli_find_program(p->bindir, name, path);
	program->path = path;
	mg_program_add(program, "--no-password");
	mg_program_add(program, "--dbname=%s %s", server, rest);
	if (PQconnectionUsedPassword(p->conn))
		mg_program_env(program, "PGPASSWORD=%s", PQpass(p->conn));
	free(server);
	free(rest);
	code = output != NULL ? cli_progress_run(program, "dump", cli_path_bytes, output, 0) :
		cli_progress_run(program, "load", loaded_bytes, p, database_bytes(p, p->old));
	program->path = NULL;
	(void) mg_program_last_line(program);
	if (code != 0 && !cli_interrupted)
		cli_error("%s failed:\n%s", name, program->said);
	if (code == MG_PROGRAM_NOT_STARTED)
		cli_hint("Install the PostgreSQL programs, or specify their directory with --bindir.");
	return code == 0;
}

/*
 * The snapshot ties pg_dump to the chosen node, in case the address is a load balancer's.  Only in
 * transparent mode does its identifier name the node.
 */
static bool
dump(const plan *p, const char *file)
{
	PGconn	   *conn = cli_connect_database(p->conn, p->old, APPLICATION);
	mg_program	program = {0};
	char		node[MG_NAME_BYTES_MAX];
	char		snapshot[CLI_PATH_MAX];
	bool		good = conn != NULL && cli_execute(conn, SESSION_SQL) &&
		cli_execute(conn, "BEGIN ISOLATION LEVEL REPEATABLE READ") &&
		cli_execute(conn, "SET LOCAL mgrepl.mode = transparent") &&
		cli_value(conn, "SELECT current_setting('mgrepl.node_name')", NULL, node, sizeof(node)) &&
		cli_value(conn, "SELECT pg_export_snapshot()", NULL, snapshot, sizeof(snapshot));

	if (good && strcmp(node, p->node) != 0)
	{
		cli_error("the address leads to node \"%s\" as well as to node \"%s\"", node, p->node);
		cli_hint("Connect directly to the node whose contents you want to keep.");
		good = false;
	}
	if (good)
	{
		cli_program_add(&program, (const char *const[]) {"--format=custom", "--no-sync", NULL});
		mg_program_add(&program, "--snapshot=%s", snapshot);
		mg_program_add(&program, "--file=%s", file);
		good = run_program(p, "pg_dump", p->old, &program, file);
	}
	PQfinish(conn);
	return good;
}

static bool
restore(const plan *p, const char *file)
{
	mg_program	program = {0};

	cli_program_add(&program, (const char *const[]) {"--exit-on-error", file, NULL});
	return run_program(p, "pg_restore", p->temporary, &program, NULL);
}

/* The file has no name, so that no dump is left behind if this program is killed. */
static bool
copy_contents(const plan *p)
{
	const char *directory = getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp";
	char		path[CLI_PATH_MAX];
	int			fd;
	bool		good;

	snprintf(path, sizeof(path), "%s/mgreplctl.XXXXXX", directory);
	fd = mkstemp(path);
	if (fd < 0)
	{
		cli_error("could not create a file in \"%s\": %s", directory, strerror(errno));
		return false;
	}
	(void) unlink(path);
	snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int) getpid(), fd);
	cli_say("copying database \"%s\" of node \"%s\"", p->name, p->node);
	good = dump(p, path) && restore(p, path);
	(void) close(fd);
	return good;
}

/* ---- the command ---- */

static void
undo(const plan *p)
{
	if (cli_interrupted)
		cli_error("interrupted");
	cli_interrupted = 0;
	if (PQstatus(p->conn) == CONNECTION_OK && cli_execute(p->conn, "RESET ROLE") &&
		run(p, put_back_sql) && run(p, drop_leftovers_sql))
		cli_hint("The old database has its name and contents. Repeat the command when the cause "
				 "is corrected.");
	else
		cli_hint("No data is lost, but the old database may now be named \"%s\". Repeat the "
				 "command.", p->old);
}

static void
tell_old_contents(const plan *p)
{
	cli_say("each node keeps its previous contents in database \"%s\"; drop that when it is no "
			"longer needed", p->old);
}

static bool
is_done(const plan *p)
{
	PGresult   *rows = query(p, is_done_sql);
	bool		done = rows != NULL && PQntuples(rows) > 0;

	if (done)
		cli_say("database \"%s\" is already replicated", p->name);
	if (done && PQgetvalue(rows, 0, 0)[0] == 't')
		tell_old_contents(p);
	PQclear(rows);
	return done;
}

static bool
prepare_session(plan *p)
{
	PGresult   *result = cli_exec(p->conn, mg_session_sql(MG_SESSION_ANY_BACKEND));

	snprintf(p->options, sizeof(p->options), "%s " LOAD_OPTIONS,
			 PQntuples(result) == 1 ? PQgetvalue(result, 0, 0) : "");
	PQclear(result);
	return cli_execute(p->conn, SESSION_SQL);
}

static int
add(plan *p)
{
	if (!cli_execute(p->conn, "SET search_path = pg_catalog") ||
		!cli_no_problem(cli_query(p->conn, server_checks_sql, 0, NULL)) ||
		!cli_check_extension(p->conn) || !prepare_session(p) ||
		!cli_value(p->conn, "SHOW mgrepl.node_name", NULL, p->node, sizeof(p->node)) ||
		!cli_value(p->conn, old_name_sql, p->name, p->old, sizeof(p->old)) ||
		!cli_value(p->conn, temporary_name_sql, p->name, p->temporary, sizeof(p->temporary)))
		return CLI_REFUSED;
	if (is_done(p))
		return CLI_DONE;
	if (!cli_no_problem(query(p, database_checks_sql)) || !cli_no_problem(query(p, unused_sql)))
		return CLI_REFUSED;
	if (!run(p, drop_leftovers_sql) || !run(p, create_sql) ||
		!run(p, put_aside_sql) || !cli_no_problem(query(p, unused_sql)) || !copy_contents(p) ||
		!run(p, privileges_sql) || !run(p, settings_sql) || !run(p, labels_sql) ||
		!run(p, publish_sql))
	{
		undo(p);
		return CLI_FAILED;
	}
	cli_say("database \"%s\" is replicated, with the contents of node \"%s\"", p->name, p->node);
	tell_old_contents(p);
	return CLI_DONE;
}

static const char *bindir_option;

static int
run_add_database(cli_target *target, const char *const *args)
{
	plan		p = {.target = *target,.bindir = bindir_option,.name = args[0]};
	int			code;

	if (p.name[0] == '\0' || strlen(p.name) >= sizeof(p.old))
	{
		cli_error("add-database needs the name of one database");
		return cli_usage();
	}
	cli_catch_signals();
	p.conn = cli_connect(&p.target);
	if (p.conn == NULL)
		return CLI_NO_SERVER;
	code = add(&p);
	PQfinish(p.conn);
	return code;
}

const cli_command cli_add_database_command = {
	"add-database", "replicates an existing database, with one node's contents",
	"[CONNECTION] NAME",
	"Connect as a superuser to the node whose contents all nodes should get. mgrepl.databases "
	"must match NAME. The database must have no sessions, and is unavailable until the command "
	"ends. Each node keeps its previous contents in the database NAME_unreplicated. If the "
	"command is interrupted, repeat it.",
	.options = CLI_OPTIONS(
		{"bindir=DIR", 0, "directory of pg_dump and pg_restore",.text = &bindir_option},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.argument = "the name of one database",.run = run_add_database
};
