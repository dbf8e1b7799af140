/*
 * cli/maintenance/uninstall.c - removes mgrepl's objects from a server without the library.
 *
 * Every step can be repeated.  The replication origins go last, because they tell which of the
 * databases that accept no connections have capture triggers.
 */
#include "cli/command.h"
#include "sst/inherited_file.h"
#include "sst/settings.h"

#define APPLICATION	"mgreplctl uninstall"

/* A server that has not left its cluster is guarded (pg/hooks/not_preloaded.h). */
static const char session_sql[] =
"SELECT pg_catalog.set_config('search_path', 'pg_catalog', false),"
" pg_catalog.set_config('default_transaction_read_only', 'off', false),"
" pg_catalog.set_config('mgrepl.dirty_reads', 'on', false),"
" pg_catalog.set_config('client_min_messages', 'warning', false)";

/* pg_settings omits a setting that no loaded library defines. */
static const char checks_sql[] =
"SELECT problem, hint FROM (VALUES"
" (current_setting('is_superuser') = 'off', 'uninstall requires a superuser',"
"  'Specify one with --username.'),"
" (EXISTS (SELECT FROM pg_settings WHERE name = 'mgrepl.database'),"
"  'this server has loaded mgrepl',"
"  'Run mgreplctl leave, remove mgrepl from shared_preload_libraries, and restart the server.')"
") v (applies, problem, hint) WHERE applies"
" UNION ALL"
" SELECT format('replicated database \"%s\" does not accept connections', datname),"
"  'Use ALTER DATABASE ... ALLOW_CONNECTIONS true until mgrepl is removed.'"
" FROM pg_database d, pg_replication_origin"
" WHERE NOT datallowconn AND roname ~ ('^mgrepl_db_[0-9]+_' || d.oid || '$')";

static const char groups_sql[] =
"SELECT format('database \"%s\" has node groups', current_database()),"
" 'While mgrepl is running, call mgrepl.unshard_table() and mgrepl.drop_group().'"
" FROM pg_foreign_data_wrapper"
" WHERE fdwname = 'mgrepl_groups' AND oid IN (SELECT srvfdw FROM pg_foreign_server)";

static const char databases_sql[] =
"SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit >= -1 AND dattablespace <> 0";

/*
 * Outside the main database, a capture trigger names a built-in function, and its dependency on
 * the table forbids DROP TRIGGER (pg/capture/install.c).  Each table gets its own transaction, to
 * stay within max_locks_per_transaction.
 */
static const char triggers_sql[] =
"SELECT unnest(ARRAY['BEGIN',"
" format('DELETE FROM pg_depend WHERE classid = %s AND objid = %s', tableoid, oid),"
" format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass), 'COMMIT'])"
" FROM pg_trigger WHERE tgisinternal AND starts_with(tgname, '00_mgrepl_capture')"
" AND tgfoid = 'suppress_redundant_updates_trigger'::regproc";

static const char extension_sql[] =
"SELECT unnest(ARRAY['BEGIN', 'DROP FOREIGN DATA WRAPPER IF EXISTS mgrepl_groups',"
" 'DROP SCHEMA IF EXISTS mgrepl_groups CASCADE', 'DROP EXTENSION mgrepl',"
" 'DROP SCHEMA IF EXISTS mgrepl_admission, mgrepl_subscriptions, mgrepl_tokens CASCADE', 'COMMIT'])"
" FROM pg_extension WHERE extname = 'mgrepl'";

#define LOGINS " FROM pg_roles r WHERE rolname ~ '^mgrepl_(transfer|join_[0-9a-f]{16})$'"
#define UNLESS_NEEDED " AND NOT EXISTS (SELECT FROM pg_shdepend" \
	" WHERE refclassid = 'pg_authid'::regclass AND refobjid = r.oid"

/* Only revokes privileges: a role that a user has given objects or policies stays, disabled. */
static const char revoke_sql[] =
"SELECT format('DROP OWNED BY %I', rolname)" LOGINS UNLESS_NEEDED " AND deptype IN ('o', 'r'))";

static const char logins_sql[] =
"SELECT format('ALTER ROLE %I NOLOGIN NOREPLICATION PASSWORD NULL', rolname)" LOGINS
" UNION ALL SELECT 'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usesysid = '"
" || oid" LOGINS " UNION ALL SELECT format('DROP ROLE %I', rolname)" LOGINS UNLESS_NEEDED ")";

/* Removes that guard's entries from postgresql.auto.conf, as pg/config/preload.c would. */
static const char preload_sql[] =
"WITH auto AS (SELECT name, setting FROM pg_file_settings"
"  WHERE sourcefile ~ '/postgresql[.]auto[.]conf$')"
" SELECT 'ALTER SYSTEM SET session_preload_libraries TO ' || coalesce(("
"  SELECT string_agg(quote_literal(library), ', ')"
"  FROM regexp_matches(setting, '\"[^\"]*\"|[^,[:space:]]+', 'g') m, btrim(m[1], '\"') library"
"  WHERE library !~ '(^|/)mgrepl([.]so)?$'"
"  AND setting NOT IN (SELECT setting FROM auto WHERE name = 'mgrepl_guard.derived')), 'DEFAULT')"
" FROM auto WHERE name = 'session_preload_libraries' AND setting ~ 'mgrepl'"
" UNION ALL SELECT 'ALTER SYSTEM RESET ' || name FROM auto WHERE name = 'mgrepl_guard.derived'";

/*
 * Removes the lines that pg/access/records.c has marked.  The server writes the file, which may be
 * on another machine.  It does so in place, after it has saved a copy.
 */
static const char hba_sql[] =
"DO $$DECLARE path text := current_setting('hba_file'); was bytea := pg_read_binary_file(path);"
" rest bytea := decode(regexp_replace(encode(was, 'escape'),"
"  E'^host.* # state transfers of mgrepl\\r?$\\n?', '', 'gn'), 'escape'); lo oid;"
" BEGIN IF rest <> was THEN"
" lo := lo_from_bytea(0, was); PERFORM lo_export(lo, 'mgrepl.hba.saved'), lo_unlink(lo);"
" lo := lo_from_bytea(0, rest); PERFORM lo_export(lo, path), lo_unlink(lo);"
" END IF; PERFORM pg_reload_conf(); END$$";

/* The server does not start without MG_INHERITED_FILE, which has PostgreSQL's settings too. */
static const char remains_sql[] =
"SELECT string_agg(E'\\n  ' || item, '' ORDER BY item COLLATE \"C\") FROM ("
"SELECT CASE WHEN f ^@ '/' THEN f ELSE current_setting('data_directory') || '/' || f END FROM ("
" SELECT f FROM pg_ls_dir('.') f WHERE f ~ '^(pgsql_tmp[.])?mgrepl'"
"  AND f <> '" MG_INHERITED_FILE "'"
" UNION SELECT 'pg_stat/' || f FROM pg_ls_dir('pg_stat') f WHERE f ^@ 'mgrepl'"
" UNION SELECT nullif(current_setting('mgrepl.' || s, true), '') || ending"
"  FROM unnest('{key_file,peers_file,gcache_dir}'::text[]) s, unnest(ARRAY['', '.next']) ending"
") files WHERE (pg_stat_file(f, true)).size IS NOT NULL"
" UNION SELECT 'the mgrepl.* settings in ' || sourcefile FROM pg_file_settings"
"  WHERE name ILIKE 'mgrepl.%'"
" UNION SELECT 'the pg_hba.conf record in line ' || line_number FROM pg_hba_file_rules"
"  WHERE user_name && '{mgrepl_transfer,+mgrepl_transfer}'"
" UNION SELECT format('the disabled role %I, on which objects depend', rolname)" LOGINS
") remains (item)";

static bool
check_database(PGconn *first, const char *database)
{
	PGconn	   *conn = cli_connect_database(first, database, APPLICATION);
	bool		good = conn != NULL && cli_execute(conn, session_sql) &&
		cli_no_problem(cli_query(conn, groups_sql, 0, NULL));

	PQfinish(conn);
	return good;
}

static bool
clean_database(PGconn *first, const char *database)
{
	PGconn	   *conn = cli_connect_database(first, database, APPLICATION);
	bool		good = conn != NULL && cli_execute(conn, session_sql) &&
		cli_execute_rows(conn, cli_query(conn, triggers_sql, 0, NULL)) &&
		cli_execute_rows(conn, cli_query(conn, extension_sql, 0, NULL)) &&
		cli_execute_rows(conn, cli_query(conn, revoke_sql, 0, NULL));

	if (!good)
		cli_error("could not remove mgrepl from database \"%s\"", database);
	PQfinish(conn);
	return good;
}

static int
uninstall(PGconn *conn)
{
	PGresult   *databases;
	char		remains[CLI_TEXT_MAX];
	bool		good;

	if (!cli_execute(conn, session_sql) || !cli_no_problem(cli_query(conn, checks_sql, 0, NULL)))
		return CLI_REFUSED;
	databases = cli_query(conn, databases_sql, 0, NULL);
	good = databases != NULL;
	for (int i = 0; good && i < PQntuples(databases); i++)
		good = check_database(conn, PQgetvalue(databases, i, 0));
	for (int i = 0; good && i < PQntuples(databases); i++)
		good = clean_database(conn, PQgetvalue(databases, i, 0));
	PQclear(databases);
	if (!good ||
		!cli_execute(conn, "SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin"
					 " WHERE starts_with(roname, 'mgrepl_')") ||
		!cli_execute(conn, "DROP ROLE IF EXISTS mgrepl_admin, " MG_SEAL_ROLE) ||
		!cli_execute_rows(conn, cli_query(conn, logins_sql, 0, NULL)) ||
		!cli_execute_rows(conn, cli_query(conn, preload_sql, 0, NULL)) ||
		!cli_execute(conn, hba_sql))
		return CLI_FAILED;
	cli_say("mgrepl is removed from all databases, with its logins and pg_hba.conf lines");
	if (cli_value(conn, remains_sql, NULL, remains, sizeof(remains)))
		cli_say("these remain, and can be removed:%s", remains);
	return CLI_DONE;
}

static int
run_uninstall(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	int			code;

	if (conn == NULL)
		return CLI_NO_SERVER;
	code = uninstall(conn);
	PQfinish(conn);
	return code;
}

const cli_command cli_uninstall_command = {
	"uninstall", "removes mgrepl's objects from a former node",
	"[CONNECTION]",
	"Run it as a superuser, after the server has been restarted without mgrepl in "
	"shared_preload_libraries. It removes the extension, the capture triggers of all databases, "
	"the node's position, and mgrepl's roles and pg_hba.conf lines. It lists the files that "
	"remain. The server can rejoin only by state transfer.",
	.options = cli_connection_options,
	.scope = CLI_AS_NAMED,.run = run_uninstall
};
