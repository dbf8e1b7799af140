/*
 * cli/maintenance/upgrade.c - upgrades a node to a later major version of PostgreSQL, in place.
 *
 * Only PostgreSQL's own files are replaced.  The configuration, the keys and the writeset log stay
 * where they are.  A file records the phase, and each phase can be repeated.  pg_upgrade renames
 * the old pg_control and the new one arrives last, so no server starts on incomplete data.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/identity.h"
#include "cli/maintenance/drain.h"
#include "cli/setup.h"
#include "cli/supervisor.h"
#include "host/os/statefile.h"

#define WORK_DIR	"pgsql_tmp.mgrepl_upgrade"	/* base backups omit this prefix */
#define NEW_DIR		WORK_DIR "/new"
#define STATE		WORK_DIR "/state"
#define HBA_FILE	"private.hba"
#define PORT		"1"			/* only names a socket, and differs from the node's port */
#define OLD_OPTIONS	"-c config_file=" CONF_AUTO_FILE
#define exists(path)	(access(path, F_OK) == 0)
#define work_path(name)	psprintf(WORK_DIR "/%s", name)
#define TABLESPACES(of)	psprintf("pg_tblspc/*/PG_%d_*", (of).major)
#define ARGS(...)	((const char *const[]) {__VA_ARGS__, NULL})
#define FLUSH		ARGS("sync", "-f", ".", "../pg_wal/")

typedef enum phase
{
	CHECKING = 0,				/* the node is unchanged */
	LINKING,					/* the last phase that can be undone */
	RESTORING,
	SWITCHING,
	STARTING
} phase;

typedef struct installation
{
	int			major;
	char		bindir[CLI_PATH_MAX];
} installation;

static struct
{
	phase		phase;
	installation from;
	installation to;
	char		user[CLI_NAME_BYTES];
	char		log[CLI_PATH_MAX];
	char		options[CLI_TEXT_MAX];	/* postmaster.opts without the program */
}			state;

static cli_server server = {.timeout_s = 3600};
static cli_server new_server = {.pgdata = NEW_DIR};
static char sockets[] = "/tmp/mgreplctl.XXXXXX";	/* the path of a socket must be short */
static PGconn *peer;
static const char *pgdata;
static const char *new_bindir;
static bool check_only;
static bool undo_only;
static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;

static const char checks_sql[] =
"SELECT 'upgrade requires the superuser that initdb has created',"
"  format('Specify --username=%s.', rolname)"
" FROM pg_roles WHERE oid = 10 AND rolname <> session_user"
" UNION ALL SELECT 'this node is ' || node_state, 'Wait until it is SYNCED.'"
" FROM mgrepl.stat_node WHERE node_state <> 'SYNCED'"
" UNION ALL SELECT 'the members run different releases of mgrepl', 'Finish that upgrade first.'"
" FROM mgrepl.versions WHERE name = 'mgrepl' HAVING count(DISTINCT version) > 1"
" UNION ALL SELECT format('replication slot \"%s\" would be lost', slot_name),"
"  'Drop it here. To keep a logical slot, first run mgreplctl slot move for another node.'"
" FROM mgrepl.slots JOIN pg_replication_slots USING (slot_name)"
" WHERE NOT temporary AND kind NOT IN ('cluster', 'spare')";

/* The owner of a database chooses its settings, so none of them may decide what runs. */
#define SESSION_SQL \
	"SET ROLE NONE; SET search_path = pg_catalog; SET client_min_messages = error;" \
	" SET client_encoding = SQL_ASCII"

/* PostgreSQL ignores an event trigger whose event it does not know. */
static const char capture_sql[] =
"SELECT format($$UPDATE pg_event_trigger SET evtevent = '-' || evtevent;"
" CREATE FUNCTION pg_temp.capture(bool) RETURNS void LANGUAGE C"
"  AS 'mgrepl', 'mgrepl_capture_restore'; SELECT pg_temp.capture(%L);$$,"
" EXISTS (SELECT FROM pg_replication_origin WHERE roname ~ ('^mgrepl_db_[0-9]+_' || $1 || '$')))";

/* The record of local changes contains OIDs that pg_upgrade does not keep. */
static const char record_sql[] =
"SELECT concat('REFRESH MATERIALIZED VIEW mgrepl.local_record WITH NO DATA;', string_agg(s, ''))"
" FROM mgrepl.dump_local() s";

/* With mgrepl_guarded, the transactions of pg_upgrade would count as unreplicated writes. */
static const char origins_sql[] =
"SELECT string_agg(format("
" 'SELECT pg_replication_origin_create(%1$L) WHERE pg_replication_origin_oid(%1$L) IS NULL;"
"  SELECT pg_replication_origin_advance(%1$L, %2$L);', roname, remote_lsn), '')"
" FROM pg_replication_origin LEFT JOIN pg_replication_origin_status ON local_id = roident"
" WHERE roname <> 'mgrepl_guarded' AND roname !~ '^pg_'";

static const char losses_sql[] =
"SELECT format('index %s in database \"%s\" is invalid, and pg_upgrade would omit it',"
"  oid::regclass, current_database()), 'Wait until it is built, or rebuild or drop it.'"
" FROM pg_index JOIN pg_class ON oid = indexrelid WHERE NOT indisvalid AND relkind = 'i'"
" UNION ALL SELECT format('this node has subscription \"%s\"', subname),"
"  'Continue it on another node, and remove it here until the upgrade has ended.'"
" FROM pg_subscription WHERE subslotname IS NOT NULL"
" UNION ALL SELECT format('database \"%s\" has an OID that pg_upgrade needs', datname),"
"  'Save what you need from it, and drop it with mgrepl.replicate = off.'"
" FROM pg_database WHERE oid < 16384 AND datname ~ '^dropped_[0-9]+_'";

static const char settings_sql[] =
"SELECT name, coalesce((SELECT f.setting FROM pg_file_settings f WHERE pending_restart"
" AND lower(f.name) = s.name ORDER BY seqno DESC LIMIT 1), reset_val)"
" FROM pg_settings s WHERE name IN ('shared_preload_libraries', 'wal_level',"
" 'dynamic_library_path', 'max_connections', 'max_locks_per_transaction', 'max_replication_slots',"
" 'max_active_replication_origins', 'max_prepared_transactions', 'fsync')";

static const char initdb_sql[] =
"SELECT pg_encoding_to_char(encoding), bytes_per_wal_segment >> 20,"
" current_setting('data_checksums') = 'on', current_setting('data_directory_mode') = '0750',"
" current_setting('config_file') FROM pg_database, pg_control_init() WHERE datname = 'template0'";

static const char peer_sql[] =
"SELECT current_setting('mgrepl.sst_conninfo'), btrim(a[1], '[]'), a[2]"
" FROM mgrepl.members m, mgrepl.versions v, regexp_match(sql_address, '(.*):(.*)') a"
" WHERE NOT is_self AND v.node = m.name AND v.name = 'PostgreSQL' AND version ~ $1";

static const char self_test_function_sql[] =
"CREATE FUNCTION pg_temp.self_test(OUT patch text, OUT result text, OUT detail text)"
" RETURNS SETOF record LANGUAGE C AS 'mgrepl', 'mgrepl_self_test'";

static const char self_test_sql[] =
"SELECT format('mgrepl does not support the new build of PostgreSQL: patch \"%s\": %s', patch,"
"  detail), 'Use another build, or a later release of mgrepl.'"
" FROM pg_temp.self_test() WHERE result = 'failed'";

#define REPLICATED "datname IN (SELECT name FROM mgrepl.databases WHERE replicated)"
#define NOT_NULL_KEY "concat_ws(' ', conrelid::regclass, contypid::regtype," \
	" (SELECT attname FROM pg_attribute WHERE attrelid = conrelid AND attnum = conkey[1]))"

static const char names_sql[] =
"SELECT format('UPDATE pg_constraint SET conname = %L WHERE oid = %s', name, oid)"
" FROM pg_constraint JOIN json_each_text($1) ON key = " NOT_NULL_KEY ","
" LATERAL (VALUES (1, 'mgrepl_' || oid), (2, value)) v (step, name)"
" WHERE contype = 'n' AND conname <> value ORDER BY step";

/* ---- files and programs ---- */

static bool
succeeded(bool good, const char *action, const char *path)
{
	if (!good)
		cli_error("could not %s \"%s\": %s", action, path, strerror(errno));
	return good;
}

static bool
write_file(const char *path, const char *text)
{
	struct stat st = {.st_mode = 0600};

	(void) stat(path, &st);
	errno = EFBIG;
	return succeeded(strlen(text) < CLI_FILE_MAX &&
					 cli_write_file(path, text, strlen(text), st.st_mode), "write", path);
}

static bool
move(const char *from, const char *to)
{
	return !exists(from) || succeeded(rename(from, to) == 0, "rename", from);
}

static bool
remove_tree(const char *path)
{
	return cli_directory_clear(path, false);
}

static bool
each_file(const char *pattern, bool (*visit) (const char *path))
{
	glob_t		found = {0};
	bool		good = true;

	(void) glob(pattern, GLOB_BRACE, NULL, &found);
	for (size_t i = 0; good && i < found.gl_pathc; i++)
		good = visit(found.gl_pathv[i]);
	globfree(&found);
	return good;
}

static bool
enter(phase next)
{
	state.phase = next;
	snprintf(state.log, sizeof(state.log), "%s", server.log != NULL ? server.log : "");
	return succeeded(mg_statefile_write(STATE, &state, sizeof(state)) == MG_OK, "write", STATE);
}

static bool
clean_up(void)
{
	state.phase = CHECKING;
	return remove_tree(STATE) && remove_tree(WORK_DIR);
}

/* Runs a program in WORK_DIR: one of this version, or with NULL one of the system. */
static bool
run(const installation *version, const char *const *args)
{
	mg_program	program = {.path = "env"};

	cli_program_add(&program, ARGS("-C", WORK_DIR,
		version != NULL ? psprintf("%s/%s", version->bindir, args[0]) : args[0]));
	cli_program_add(&program, args + 1);
	mg_program_env(&program, "PGCTLTIMEOUT=%d", server.timeout_s);
	if (cli_progress_run(&program, args[0], NULL, NULL, 0) == 0)
		return true;
	(void) mg_program_last_line(&program);
	cli_error("%s %s:\n%s", args[0], cli_interrupted ? "was interrupted" : "failed", program.said);
	return false;
}

static bool
run_script(PGconn *conn, const char *sql)
{
	PGresult   *result = cli_exec(conn, sql);
	bool		good = PQresultStatus(result) != PGRES_FATAL_ERROR;

	if (!good)
		cli_error("database \"%s\": %s", PQdb(conn), PQerrorMessage(conn));
	PQclear(result);
	return good;
}

static bool
each_database(PGconn *conn, const char *condition, bool (*visit) (PGconn *conn, const char *oid))
{
	PGresult   *list = conn == NULL || !run_script(conn, SESSION_SQL) ? NULL :
		cli_query(conn, psprintf("SELECT datname, oid FROM pg_database"
								 " WHERE datallowconn AND %s", condition), 0, NULL);
	bool		good = list != NULL;

	for (int i = 0; good && i < PQntuples(list); i++)
	{
		PGconn	   *other = cli_connect_database(conn, PQgetvalue(list, i, 0), "mgreplctl");

		good = other != NULL && !cli_interrupted &&
			run_script(other, SESSION_SQL "; SET mgrepl.replicate = off") &&
			visit(other, PQgetvalue(list, i, 1));
		PQfinish(other);
	}
	PQclear(list);
	return good;
}

/* ---- private servers, which accept no clients and do not join the cluster ---- */

/* These pass through a shell, so they name only files relative to WORK_DIR. */
static const char *
private_options(const installation *version, const char *more)
{
	return psprintf("-c hba_file=" HBA_FILE " -c max_worker_processes=0 -c autovacuum=off"
					" -c max_logical_replication_workers=0 %s %s",
					version->major >= 17 ? "-c event_triggers=off" : "", more);
}

static PGconn *
start_private(const cli_server *which, const installation *version, const char *more)
{
	cli_target	target = {.conninfo = "template1",.user = state.user};
	const char *options = psprintf("-h '' -k %s -p " PORT " %s", sockets, more);

	if (run(version, ARGS("pg_ctl", "start", "-D", which == &server ? ".." : "new",
						  "-l", "log", "-o", private_options(version, options))))
		return cli_server_connect(which, &target);
	cli_server_show_errors(&(cli_server) {.log = WORK_DIR "/log"});
	return NULL;
}

static bool
stop_servers(void)
{
	char	   *options = cli_read_file("postmaster.opts");
	bool		good = options != NULL && (!cli_server_is_running(&new_server) ||
		run(&state.to, ARGS("pg_ctl", "stop", "-D", "new"))) &&
		(strstr(options, "hba_file=" HBA_FILE) == NULL || !cli_server_is_running(&server) ||
		 run(&state.from, ARGS("pg_ctl", "stop", "-D", "..")));

	free(options);
	return good;
}

/* ---- conversion ---- */

static bool
create_new(PGconn *conn)
{
	static conf old_settings;
	static conf new_settings;
	PGresult   *facts = cli_query(conn, initdb_sql, 0, NULL);
	PGresult   *rows = cli_query(conn, settings_sql, 0, NULL);
	bool		good = PQntuples(facts) == 1 && rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
		good = conf_set(&new_settings, PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));

	/* pg_upgrade sets the locale, and flushes the files.  A repeated -N stands for no option. */
	good = good && remove_tree(NEW_DIR) &&
		run(&state.to, ARGS("initdb", "-D", "new", "-N", "--locale=C",
			"-U", state.user, "-E", PQgetvalue(facts, 0, 0),
			"--wal-segsize", PQgetvalue(facts, 0, 1),
			*PQgetvalue(facts, 0, 2) == 't' ? "-k" :
			state.to.major >= 18 ? "--no-data-checksums" : "-N",
			*PQgetvalue(facts, 0, 3) == 't' ? "-g" : "-N")) &&
		conf_write(NEW_DIR, &new_settings) &&
		conf_set(&old_settings, "include", PQgetvalue(facts, 0, 4)) &&
		conf_write(WORK_DIR, &old_settings) &&
		write_file(work_path(HBA_FILE), "local all all trust\n");
	PQclear(facts);
	PQclear(rows);
	return good;
}

static bool
run_pg_upgrade(const char *old_port, const char *option)
{
	(void) remove_tree(WORK_DIR "_output");
	if (run(&state.to, ARGS("pg_upgrade", "--link", "-U", state.user, "-s", sockets,
			"-b", state.from.bindir, "-d", server.pgdata, "-p", old_port,
			"-o", private_options(&state.from, OLD_OPTIONS),
			"-B", state.to.bindir, "-D", "new", "-P", PORT,
			"-O", private_options(&state.to, ""), option)))
		return true;
	if (rename(NEW_DIR "/pg_upgrade_output.d", WORK_DIR "_output") == 0)
		cli_hint("The output of pg_upgrade is now in \"%s/" WORK_DIR "_output\".", server.pgdata);
	return false;
}

/* The first session in an unreplicated database also creates its files. */
static bool
check_database(PGconn *conn, const char *oid)
{
	return cli_no_problem(cli_query(conn, losses_sql, 0, NULL));
}

/* To compute this setting, the new server loads the libraries without starting. */
static bool
check_libraries(void)
{
	if (run(&state.to, ARGS("postgres", "-C", "shared_memory_size", "-D", "new",
							"--max_worker_processes=32")))
		return true;
	cli_hint("Install mgrepl and the other preloaded libraries for PostgreSQL %d.", state.to.major);
	return false;
}

/* Without its database, the provider opens no port and no file. */
static bool
run_self_test(void)
{
	PGconn	   *conn = start_private(&new_server, &state.to, "-F -c max_worker_processes=32"
									 " -c mgrepl.database=mgrepl_none");
	bool		good = conn != NULL && run_script(conn, self_test_function_sql) &&
		cli_no_problem(cli_query(conn, self_test_sql, 0, NULL));

	PQfinish(conn);
	return stop_servers() && good;
}

/* pg_upgrade --check does not find out whether the new version accepts the schema. */
static bool
rehearse(PGconn *conn)
{
	PGconn	   *trial = NULL;
	bool		good =
		run(&state.to, ARGS("postgres", "-C", "port", "-D", server.pgdata,
							("--config-file=" CONF_AUTO_FILE))) &&
		each_database(conn, "true", check_database) && run_pg_upgrade(PQport(conn), "--check") &&
		run(&state.to, ARGS("pg_dumpall", "--binary-upgrade", "--schema-only",
			"--quote-all-identifiers", "--no-tablespaces", "--no-sync", "-w", "-f", "schema.sql",
			"-h", PQhost(conn), "-p", PQport(conn), "-U", state.user)) &&
		(trial = start_private(&new_server, &state.to, "-b -F")) != NULL;

	PQfinish(trial);
	if (!good || run(&state.to, ARGS("psql", "-Xq", "-v", "ON_ERROR_STOP=1",
			"--echo-errors", "-f", "schema.sql", "-o", "/dev/null", "-h", sockets, "-p", PORT,
			"-U", state.user, "-d", ("dbname=template1 options='--role=none"
			" --default_transaction_read_only=off'"))))
		return good && stop_servers();
	cli_hint("PostgreSQL %d cannot restore this schema. Install its latest minor release and the "
			 "same extensions, or change the object.", state.to.major);
	return false;
}

static bool
save_database(PGconn *conn, const char *oid)
{
	char		capture[CLI_TEXT_MAX];
	char		has_record[2];
	PGresult   *record = NULL;
	bool		good = check_database(conn, oid) &&
		cli_value(conn, capture_sql, oid, capture, sizeof(capture)) &&
		cli_value(conn, "SELECT count(*) > 0 FROM pg_extension WHERE extname = 'mgrepl'", NULL,
				  has_record, sizeof(has_record)) &&
		(record = cli_query(conn, *has_record == 't' ? record_sql : "SELECT ''", 0, NULL)) &&
		write_file(work_path(oid), psprintf("%s %s UPDATE pg_event_trigger SET evtevent ="
											" substr(evtevent, 2)", capture,
											PQgetvalue(record, 0, 0)));

	PQclear(record);
	return good;
}

/* The position is final only after the stop.  With -b, the library applies nothing more. */
static bool
link_data(void)
{
	PGconn	   *conn = start_private(&server, &state.from, "-b " OLD_OPTIONS);
	PGresult   *origins = NULL;
	bool		good = each_database(conn, "true", save_database) &&
		(origins = cli_query(conn, origins_sql, 0, NULL)) != NULL &&
		write_file(work_path("origins"), PQgetvalue(origins, 0, 0)) &&
		(state.from.major < 17 ||	/* later ones would keep the copies, but not their labels */
		 cli_execute(conn, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
					 " WHERE slot_type = 'logical' AND slot_name ~ '^cluster_'"));

	PQclear(origins);
	PQfinish(conn);
	return good && stop_servers() && run_pg_upgrade(PORT, "--jobs=2");
}

static bool
run_file(PGconn *conn, const char *name)
{
	char	   *sql = cli_read_file(work_path(name));
	bool		good = sql != NULL && sql[0] != '\0' && run_script(conn, sql);

	if (!good)
		cli_error("could not execute file \"%s\"", work_path(name));
	free(sql);
	return good;
}

/* No library is preloaded, because a job of another extension would write to this node only. */
static bool
restore(void)
{
	PGconn	   *conn = start_private(&new_server, &state.to, "-c shared_preload_libraries=");
	bool		good = each_database(conn, "true", run_file) && run_file(conn, "origins");

	PQfinish(conn);
	return good && stop_servers() && cli_identity_request(&new_server);	/* leaves timeline 1 */
}

/*
 * From 17 on, pg_upgrade names NOT NULL constraints after their present owners, which may have been
 * renamed since an earlier node was upgraded.  Two updates are needed if names change places.
 */
static bool
adopt_names(PGconn *conn, const char *oid)
{
	PGconn	   *other = cli_connect_database(peer, PQdb(conn), "mgreplctl");
	PGresult   *names = other == NULL || !run_script(other, SESSION_SQL) ? NULL :
		cli_query(other, "SELECT coalesce(json_object_agg(" NOT_NULL_KEY ", conname), '{}')"
				  " FROM pg_constraint WHERE contype = 'n'", 0, NULL);
	bool		good = names != NULL && (state.phase == CHECKING ||
		cli_execute_rows(conn, cli_query(conn, names_sql, 1, ARGS(PQgetvalue(names, 0, 0)))));

	PQclear(names);
	PQfinish(other);
	return good;
}

/* Logs in to a member of the new version, if there is one, as for a state transfer. */
static bool
follow_peer(PGconn *conn)
{
	PGresult   *row = cli_query(conn, peer_sql, 1, ARGS(psprintf("^%d", state.to.major)));
	bool		good = row != NULL;

	peer = NULL;
	if (PQntuples(row) > 0)
		good = (peer = cli_connect(&(cli_target) {PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1),
								   PQgetvalue(row, 0, 2),.database = PQdb(conn)})) != NULL &&
			each_database(conn, REPLICATED, adopt_names);
	PQfinish(peer);
	PQclear(row);
	return good;
}

/* ---- Debian's configuration, whose directory determines the version ---- */

static const char *
debian_directory(const installation *version, const char *name)
{
	const char *root = getenv("PG_CLUSTER_CONF_ROOT");

	return psprintf("%s/%d/%s", root != NULL ? root : "/etc/postgresql", version->major, name);
}

static bool
check_debian(void)
{
	const char *next = debian_directory(&state.to, server.debian.name);
	const char *parent = debian_directory(&state.to, "");
	const char *bindir = psprintf("/usr/lib/postgresql/%d/bin", state.to.major);
	char		real[PATH_MAX];

	if (!exists(parent))
		parent = debian_directory(&state.from, "..");
	if (realpath(bindir, real) == NULL || strcmp(real, state.to.bindir) != 0)
		cli_error("a Debian cluster requires --new-bindir=%s", bindir);
	else if (exists(next))
	{
		cli_error("\"%s\" exists already", next);
		cli_hint("If that cluster is unused, run pg_dropcluster --stop %d %s.", state.to.major,
				 server.debian.name);
	}
	else
		return succeeded(access(parent, W_OK) == 0, "write to", parent);
	return false;
}

/* Major versions have two digits, so the length does not change. */
static bool
replace(char *text, const char *from, const char *to)
{
	char	   *first = strstr(text, from);

	for (char *at = first; at != NULL; at = strstr(at + 1, from))
		memcpy(at, to, strlen(from));	/* NOLINT(bugprone-not-null-terminated-result) */
	return first != NULL;
}

static bool
rewrite_debian_file(const char *path)
{
	const char *name = server.debian.name;
	const char *below = psprintf("%s/", name);
	char	   *text = cli_read_file(path);
	bool		good = text != NULL;

	if (good &&
		replace(text, debian_directory(&state.from, below), debian_directory(&state.to, below)) +
		replace(text, psprintf("\ncluster_name = '%d/%s'", state.from.major, name),
				psprintf("\ncluster_name = '%d/%s'", state.to.major, name)) +
		replace(text, psprintf("/%d-%s.pid", state.from.major, name),
				psprintf("/%d-%s.pid", state.to.major, name)) > 0)
		good = write_file(path, text);
	free(text);
	return good;
}

static bool
switch_debian(void)
{
	const char *from = debian_directory(&state.from, server.debian.name);
	const char *to = debian_directory(&state.to, server.debian.name);

	(void) mkdir(debian_directory(&state.to, ""), 0755);
	snprintf(server.debian.version, sizeof(server.debian.version), "%d", state.to.major);
	cli_say("moving the configuration to \"%s\"; the data stays in \"%s\"", to, server.pgdata);
	return each_file(psprintf("%s/{,*/}*.conf", from), rewrite_debian_file) &&
		rewrite_debian_file(CONF_AUTO_FILE) && move(from, to) &&
		run(NULL, ARGS("sync", "-f", to));
}

/* ---- phases ---- */

static bool
read_new_version(installation *version)
{
	char		real[PATH_MAX];
	mg_program	program = {.path = psprintf("%s/postgres", new_bindir)};

	mg_program_add(&program, "-V");
	if (mg_program_run(&program) == 0 && strstr(program.said, "(PostgreSQL)") != NULL &&
		realpath(new_bindir, real) != NULL && cli_append(version->bindir, CLI_PATH_MAX, "%s", real))
		version->major = (int) strtol(strchr(program.said, ')') + 1, NULL, 10);
	else
		cli_error("--new-bindir: \"%s\" does not contain a PostgreSQL server", new_bindir);
	return version->major != 0;
}

static bool
check(PGconn *conn)
{
	char	   *command = cli_read_file("postmaster.opts");
	const char *options = command != NULL ? strstr(command, " \"") : NULL;

	snprintf(state.options, sizeof(state.options), "%s", options != NULL ? options : "");
	state.options[strcspn(state.options, "\n")] = '\0';
	free(command);
	snprintf(state.user, sizeof(state.user), "%s", PQuser(conn));
	cli_say("checking the upgrade from PostgreSQL %d to %d", state.from.major, state.to.major);
	return cli_execute(conn, "SET search_path = pg_catalog") &&
		cli_no_problem(cli_query(conn, checks_sql, 0, NULL)) && cli_check_drain(conn) &&
		cli_value(conn, "SELECT setting FROM pg_config WHERE name = 'BINDIR'", NULL,
				  state.from.bindir, CLI_PATH_MAX) &&
		(!cli_server_is_debian(&server) || check_debian()) &&
		cli_supervisor_check_stop(&server, cli_server_pid(&server)) &&
		succeeded(mkdir(WORK_DIR, 0700) == 0, "create", WORK_DIR) && enter(CHECKING) &&
		follow_peer(conn) && create_new(conn) && check_libraries() && run_self_test() &&
		rehearse(conn);
}

static bool
refuse_unarchived(const char *path)
{
	cli_error("the server has WAL that is not archived yet: \"%s\"", path);
	return false;
}

/* Each ordinary start removes this file of the library (pg/node/unguarded.c). */
static int64_t
stopped_at_ns(void)
{
	struct stat st = {0};

	(void) stat("mgrepl.stopped", &st);
	return st.st_mtim.tv_sec * INT64_C(1000000000) + st.st_mtim.tv_nsec;
}

static bool
stop_and_link(PGconn *conn)
{
	int64_t		stopped_ns;

	/* The turn may have come long after the check.  The stop finds the server's log. */
	server.bindir = state.from.bindir;
	if (!enter(LINKING) || !cli_drain_node(conn, drain_timeout_s) ||
		!cli_take_turn(conn, "restart", server.timeout_s) ||
		!cli_no_problem(cli_query(conn, checks_sql, 0, NULL)) ||
		!cli_server_stop(&server) || !enter(LINKING))
		return false;
	stopped_ns = stopped_at_ns();
	cli_say("running pg_upgrade");
	if (!link_data() || !each_file("pg_wal/archive_status/*.ready", refuse_unarchived))
		return false;
	if (stopped_ns == stopped_at_ns() && !cli_server_is_running(&server))
		return enter(RESTORING);
	cli_error("another program has started the server during the upgrade");
	return false;
}

static bool
take_over(const char *path)
{
	const char *own = path + strlen(NEW_DIR "/");

	return remove_tree(own) && move(path, own);
}

/* pg_wal can be on another file system, and pg_stat also has the members' keys. */
static bool
switch_files(void)
{
	return !exists(NEW_DIR "/global") ||
		(each_file(NEW_DIR "/{base,PG_VERSION,pg_{commit_ts,logical,multixact,"
				   "notify,replslot,serial,snapshots,stat/*,subtrans,tblspc,twophase,xact}}",
				   take_over) && each_file(TABLESPACES(state.from), remove_tree) &&
		 each_file("pg_wal/{,archive_status/,summaries/}[0-9A-F]*", remove_tree) &&
		 run(NULL, ARGS("cp", "-RT", "new/pg_wal", "../pg_wal/")) &&
		 (!cli_server_is_debian(&server) || switch_debian()) && run(NULL, FLUSH) &&
		 take_over(NEW_DIR "/global"));
}

/* The private starts have overwritten postmaster.opts, so the server's own options are restored. */
static bool
start(const installation *version)
{
	const char *command = psprintf("%s/postgres%s\n", version->bindir, state.options);

	server.bindir = version->bindir;
	server.was_stopped = true;
	if (version == &state.to)
		cli_supervisor_after_upgrade(&server);
	return cli_server_is_running(&server) ||
		(write_file("postmaster.opts", command) && cli_server_start(&server));
}

/* Missing statistics are no reason to keep the node out of service. */
static bool
analyze(PGconn *conn, const char *oid)
{
	(void) cli_execute_rows(conn, cli_query(conn, "SELECT 'ANALYZE ' || c.oid::regclass"
		" FROM pg_class c WHERE relkind IN ('r', 'm', 'p') AND relpersistence <> 't'"
		" AND c.oid >= 16384 AND (NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = c.oid)"
		" OR c.oid IN (SELECT stxrelid FROM pg_statistic_ext))", 0, NULL));
	return true;
}

/* Otherwise the upgrades of the other nodes could remove a slot's last complete copy. */
static bool
wait_for_slots(PGconn *conn)
{
	char		slot[CLI_NAME_BYTES] = "";

	for (int s = 0; s < server.timeout_s && !cli_interrupted &&
		 cli_value(conn, "SELECT coalesce(min(slot_name), '') FROM mgrepl.slots WHERE kind IN"
				   " ('cluster', 'spare') AND state IN ('missing', 'incomplete')",
				   NULL, slot, sizeof(slot)); s++)
	{
		if (slot[0] == '\0')
			return true;
		if (s % 60 == 0)
			cli_say("waiting for the consumer of slot \"%s\" to catch up", slot);
		(void) mg_wait(-1, 0, 1000);
	}
	cli_error("this node has no complete copy of slot \"%s\"", slot);
	return false;
}

static int
finish(const cli_target *target)
{
	PGconn	   *conn = NULL;
	char		name[MG_NAME_BYTES_MAX];
	bool		good = (state.phase > RESTORING || (restore() && enter(SWITCHING))) &&
		(state.phase > SWITCHING || (switch_files() && run(NULL, FLUSH) && enter(STARTING))) &&
		start(&state.to) && (conn = cli_node_connect(&server, target)) != NULL &&
		cli_value(conn, "SHOW mgrepl.node_name", NULL, name, sizeof(name)) &&
		cli_resume_turn(conn) && cli_server_wait_synced(&server, conn, name) && follow_peer(conn) &&
		each_database(conn, "true", analyze) && wait_for_slots(conn) &&
		cli_undrain_node(conn) && clean_up();

	PQfinish(conn);
	cli_interrupted = 0;
	if (good)
		cli_say("node \"%s\" runs PostgreSQL %d; it needs a new full backup and new standbys",
				name, state.to.major);
	else if (stop_servers())
		cli_hint("The upgrade is not complete. Correct the cause, and run this command again.");
	return good ? CLI_DONE : CLI_FAILED;
}

static bool
undo(const cli_target *target)
{
	cli_interrupted = 0;
	if (state.phase == CHECKING)
		return stop_servers() && clean_up();
	cli_say("returning to PostgreSQL %d", state.from.major);
	return stop_servers() && each_file(TABLESPACES(state.to), remove_tree) &&
		(exists("global/pg_control") || move("global/pg_control.old", "global/pg_control")) &&
		run(NULL, FLUSH) && start(&state.from) && cli_resume_node(&server, target) && clean_up();
}

static int
begin(const cli_target *target)
{
	PGconn	   *conn = cli_node_connect(&server, target);
	int			code = CLI_DONE;

	if (conn == NULL)
		return CLI_NO_SERVER;
	state.from.major = PQserverVersion(conn) / 10000;
	if (state.from.major == state.to.major)
		cli_say("node \"%s\" runs PostgreSQL %d already", cli_member_name(conn), state.to.major);
	else if (!check(conn) ||
			 (!check_only &&
			  (!create_new(conn) || !cli_take_turn(conn, "restart", server.timeout_s))))
		code = CLI_REFUSED;
	else if (check_only)
		cli_say("node \"%s\" can be upgraded", cli_member_name(conn));
	else
		code = stop_and_link(conn) ? finish(target) : CLI_FAILED;
	PQfinish(conn);
	return state.phase > LINKING || undo(target) ? code : CLI_FAILED;
}

/* The lock lasts until this process ends.  From here on, paths are relative to the data. */
static bool
load_state(void)
{
	int			fd = open(server.pgdata, O_RDONLY | O_CLOEXEC);
	size_t		len = 0;

	if (fd < 0 || fchdir(fd) != 0)
		return succeeded(false, "open", server.pgdata);
	if (flock(fd, LOCK_EX | LOCK_NB) != 0)
		cli_error("another upgrade of \"%s\" is running", server.pgdata);
	else if (exists(STATE) && (mg_statefile_read(STATE, &state, sizeof(state), &len) != MG_OK ||
							   len != sizeof(state)))
		cli_error("file \"%s\" is damaged, or belongs to another release of mgreplctl", STATE);
	else
		return true;
	return false;
}

static int
run_upgrade(cli_target *target, const char *const *args)
{
	installation to = {0};
	int			code = CLI_FAILED;

	if (undo_only ? check_only : new_bindir == NULL)
	{
		cli_error("upgrade needs either --new-bindir=DIR with an optional --check, or --undo");
		return cli_usage();
	}
	if (!cli_server_locate(&server, pgdata) ||
		(!undo_only && !read_new_version(&to)))
		return CLI_USAGE;
	if (!load_state())
		return CLI_REFUSED;
	if ((check_only && state.phase > CHECKING) ||
		(state.phase > LINKING && to.major != state.to.major))
	{
		cli_error("the upgrade to PostgreSQL %d is not complete%s", state.to.major,
				  state.phase > LINKING ? ", and can no longer be undone" : "");
		cli_hint("Resume it with --new-bindir=%s.", state.to.bindir);
		return CLI_REFUSED;
	}
	if (undo_only && !exists(WORK_DIR))
	{
		cli_error("there is no interrupted upgrade to undo");
		return CLI_REFUSED;
	}
	if (state.log[0] != '\0')
		server.log = psprintf("%s", state.log);
	cli_catch_signals();
	if (succeeded(mkdtemp(sockets) != NULL, "create", sockets) &&
		(state.phase > LINKING ? stop_servers() : undo(target)))
	{
		state.to = to;
		code = undo_only ? CLI_DONE : state.phase > LINKING ? finish(target) : begin(target);
	}
	(void) rmdir(sockets);
	return code;
}

const cli_command cli_upgrade_command = {
	"upgrade", "upgrades this node to a later major version of PostgreSQL",
	"--new-bindir=DIR [--check] [OPTION]...\n--undo [OPTION]...",
	"Drains the node, converts its data directory in place by pg_upgrade, and admits clients when "
	"the node has caught up. Nodes take turns. To resume after an interruption, run it again.",
	.options = CLI_OPTIONS(
		{"new-bindir=DIR", 0, "directory of the new version's programs",.text = &new_bindir},
		{"check", 0, "only look for problems, while the node serves",.flag = &check_only},
		{"undo", 0, "return to the old version after an interruption",.flag = &undo_only},
		{"pgdata=DIR", 'D', "data directory (default: PGDATA, else that of the only Debian "
			"cluster)",.text = &pgdata},
		{"drain-timeout=S", 0, "seconds until remaining sessions are closed (default: 30)",
			.number = &drain_timeout_s,.max = 86400},
		{"timeout=S", 0, "seconds to wait for the maintenance lock or a step (default: 3600)",
			.number = &server.timeout_s,.min = 1,.max = 86400},
		{.include = cli_local_options}),
	.run = run_upgrade
};
