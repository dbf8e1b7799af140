/*
 * cli/maintenance/add_group.c - makes another cluster a node group of a database.
 *
 * The command prepares the group (group_role.h), and then calls mgrepl.add_group(), which is
 * atomic.  So a repetition either finds the group added, or may replace a password that nobody has.
 *
 * That needs a superuser in both clusters, and "mgreplctl init" admits none over the network.  For
 * such clusters, the two halves run on their own machines, and a pipe connects them.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/command.h"
#include "cli/invite.h"
#include "cli/maintenance/group_role.h"
#include "cli/maintenance/member.h"
#include "sst/login.h"

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"
#define ADMISSION_MS	5000	/* for the members to reload their access rules */

static struct
{
	const char *group;
	const char *database;
	const char *networks;
	bool		prepares;
	bool		is_prepared;
}			given;

static const char unable_sql[] =
"SELECT format('role \"%s\" is not a superuser of the %s', current_user, $1::text),"
" 'Connect as a superuser.' WHERE current_setting('is_superuser') = 'off'";

static const char inactive_sql[] =
"SELECT format('the node of the %s is %s', $1::text, value), 'Run mgreplctl status on it.'"
" FROM mgrepl.status WHERE name = 'node_state' AND value NOT IN ('SYNCED', 'DONOR')";

/* The password is a parameter.  The lock keeps a concurrent command from replacing it. */
static const char query_session_sql[] =
"VALUES ('SET log_parameter_max_length = 0'), ('SET log_parameter_max_length_on_error = 0'),"
" ('SET client_min_messages = warning'), ('SET mgrepl.mode = transparent'),"
" ('SELECT pg_advisory_lock(hashtextextended(''mgreplctl add-group'', 0))'),"
" ('CREATE EXTENSION IF NOT EXISTS mgrepl')";

/* A query node that joins later must be in the networks that admit its state transfer. */
static const char query_cluster_sql[] =
"SELECT datname, " CLI_LOCALE_SQL ", split_part(mgrepl.history(), '/', 1),"
" format('node group %s of database %s in cluster %s', $1::text, datname,"
"  split_part(mgrepl.gtid(), ':', 1)),"
" (SELECT coalesce(string_agg(DISTINCT CASE WHEN netmask IS NULL THEN address"
"  ELSE address || '/' || (SELECT min(n) FROM generate_series(0, 128) n"
"   WHERE host(netmask(set_masklen(netmask::inet, least(n, masklen(netmask::inet))))) = netmask)"
"  END, ', '), 'samenet') FROM pg_hba_file_rules"
"  WHERE user_name = '{+" MG_TRANSFER_ROLE "}' AND auth_method <> 'reject')"
" FROM pg_database d WHERE datname = current_database()";
enum
{
	QUERY_DATABASE, QUERY_LOCALE, QUERY_CLUSTER, QUERY_PURPOSE, QUERY_NETWORKS
};

/* The version of a group's foreign server names its cluster; see pg/groups/history.h. */
static const char existing_sql[] =
"SELECT g.dbname, o.option_value, strpos(s.srvversion, $2) > 0 FROM mgrepl.groups g"
" JOIN pg_foreign_server s ON s.srvname = g.name JOIN pg_user_mappings m ON m.srvid = s.oid,"
" pg_options_to_table(m.umoptions) o WHERE g.name = $1 AND o.option_name = 'user'";

/* Returns an exit code.  `which` names the cluster in messages. */
static int
connect_superuser(const cli_target *target, const char *which, PGconn **conn)
{
	int			code = cli_member_connect(target, NULL, conn);

	if (code == CLI_DONE && !cli_no_problem(cli_query(*conn, unable_sql, 1, &which)))
		return CLI_REFUSED;
	return code;
}

static int
connect_to_group(const cli_target *target, PGconn **conn)
{
	const char *which = "group";
	int			code = connect_superuser(target, which, conn);

	if (code == CLI_DONE && !cli_no_problem(cli_query(*conn, inactive_sql, 1, &which)))
		return CLI_NO_PRIMARY;
	return code;
}

static bool
cannot_connect(const PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return state != NULL && strcmp(state, "08001") == 0;
}

/* Runs a statement in which the query node logs in to the group. */
static bool
use_group(PGconn *query, const char *sql, int n, const char *const *values)
{
	int64_t		end = CLI_NOW_MS() + ADMISSION_MS;
	PGresult   *result;
	bool		is_unreachable;

	for (;;)
	{
		result = cli_exec_params(query, sql, n, values);
		is_unreachable = cannot_connect(result);
		if (!is_unreachable || PQtransactionStatus(query) != PQTRANS_IDLE || CLI_NOW_MS() > end ||
			!cli_pause(5 * CLI_POLL_MS))
			break;
		PQclear(result);
	}
	result = cli_check_result(query, result);
	if (is_unreachable)
		cli_hint("The query nodes must reach each member at its mgrepl.sql_address. If the group "
				 "has no access rule for them, repeat the command with --network.");
	PQclear(result);
	return result != NULL;
}

static int
add(PGconn *query, const char *name, const char *conninfo)
{
	if (!use_group(query, "SELECT mgrepl.add_group($1, $2)", 2, (const char *[]) {name, conninfo}))
		return CLI_FAILED;
	cli_say("group \"%s\" is added to database \"%s\"", name, PQdb(query));
	return CLI_DONE;
}

/* For a group that was added before, only the access rules can be missing. */
static int
repeat(PGconn *query, PGconn *group, const char *name, cli_group_plan *plan,
	   const PGresult *existing)
{
	int			code;

	if (*PQgetvalue(existing, 0, 2) != 't')
	{
		cli_error("group \"%s\" already exists, and is another cluster", name);
		cli_hint("Choose another name. For a restored group, use mgrepl.attach_group().");
		return CLI_REFUSED;
	}
	plan->database = PQgetvalue(existing, 0, 0);
	code = cli_group_admit(group, plan, PQgetvalue(existing, 0, 1));
	if (code != CLI_DONE)
		return code;
	if (!use_group(query, "SELECT mgrepl.group_query_apart($1, 'SELECT 1')", 1, &name))
		return CLI_FAILED;
	cli_say("group \"%s\" was already added to database \"%s\"", name, PQdb(query));
	return CLI_DONE;
}

static int
prepare_and_add(PGconn *query, PGconn *group, const char *name, const PGresult *own)
{
	cli_group_plan plan = {
		.database = given.database != NULL ? given.database : PQgetvalue(own, 0, QUERY_DATABASE),
		.locale = PQgetvalue(own, 0, QUERY_LOCALE),
		.networks = given.networks != NULL ? given.networks : PQgetvalue(own, 0, QUERY_NETWORKS),
		.purpose = PQgetvalue(own, 0, QUERY_PURPOSE)
	};
	char		cluster[CLI_NAME_BYTES];
	char		conninfo[CLI_TEXT_MAX];
	PGresult   *existing;
	int			code;

	if (!cli_value(group, "SELECT split_part(mgrepl.history(), '/', 1)", NULL, cluster,
				   sizeof(cluster)))
		return CLI_FAILED;
	if (strcmp(cluster, PQgetvalue(own, 0, QUERY_CLUSTER)) == 0)
	{
		cli_error("--group leads to the query cluster itself");
		cli_hint("Create each group with its own mgreplctl init.");
		return CLI_REFUSED;
	}
	existing = cli_query(query, existing_sql, 2, (const char *[]) {name, cluster});
	if (existing == NULL)
		code = CLI_FAILED;
	else if (PQntuples(existing) > 0)
		code = repeat(query, group, name, &plan, existing);
	else if ((code = cli_group_prepare(group, &plan, conninfo)) == CLI_DONE)
		code = add(query, name, conninfo);
	PQclear(existing);
	return code;
}

/* The form with --group */
static int
add_by_login(PGconn *query, const cli_target *target, const char *name)
{
	cli_target	member = {.conninfo = given.group,.database = "postgres",
	.application = target->application,.scope = CLI_MAIN_ONLY};
	PGresult   *own = cli_query(query, query_cluster_sql, 1, &name);
	PGconn	   *group = NULL;
	int			code;

	/* The variable names the query database, which the group may not have yet. */
	unsetenv("PGDATABASE");
	code = own != NULL ? connect_to_group(&member, &group) : CLI_FAILED;
	if (code == CLI_NO_SERVER)
		cli_hint("If the group admits no superuser from this machine, use --prepare and "
				 "--prepared; see mgreplctl add-group --help.");
	if (code == CLI_DONE)
		code = prepare_and_add(query, group, name, own);
	PQclear(own);
	PQfinish(group);
	return code;
}

/* Reads the output of --prepare, which can take long, before any lock is held. */
static bool
read_conninfo(char conninfo[CLI_TEXT_MAX])
{
	PQconninfoOption *options = NULL;

	/* A parser's message could repeat the password. */
	if (fgets(conninfo, CLI_TEXT_MAX, stdin) != NULL && strstr(conninfo, "password=") != NULL)
		options = PQconninfoParse(conninfo, NULL);
	PQconninfoFree(options);
	if (options != NULL)
		return true;
	cli_error("standard input does not have the output of mgreplctl add-group --prepare");
	return false;
}

/* The form with --prepared.  A repeated --prepare has replaced the password of a group in use. */
static int
add_prepared(PGconn *query, const char *name, const char *conninfo)
{
	static const char other_sql[] =
		"SELECT format('group \"%s\" already exists, and is another cluster', srvname),"
		" 'Choose another name.' FROM pg_foreign_server, mgrepl.group_query_apart($1,"
		" 'SELECT split_part(mgrepl.history(), ''/'', 1)') r"
		" WHERE srvname = $1 AND strpos(srvversion, r[1]) = 0";
	char		exists[2];

	if (!cli_value(query, "SELECT $1 IN (SELECT name FROM mgrepl.groups)", name, exists,
				   sizeof(exists)))
		return CLI_FAILED;
	if (exists[0] != 't')
		return add(query, name, conninfo);
	if (!cli_execute(query, "BEGIN") ||
		!use_group(query, "SELECT mgrepl.alter_group($1, $2)", 2,
				   (const char *[]) {name, conninfo}))
		return CLI_FAILED;
	if (!cli_no_problem(cli_query(query, other_sql, 1, &name)))
		return CLI_REFUSED;
	if (!cli_execute(query, "COMMIT"))
		return CLI_FAILED;
	cli_say("group \"%s\" was already added to database \"%s\"", name, PQdb(query));
	return CLI_DONE;
}

/* The form with --prepare.  Standard output has only the connection string. */
static int
prepare_only(cli_target *target, const char *name)
{
	char		purpose[2 * CLI_NAME_BYTES];
	char		conninfo[CLI_TEXT_MAX];
	cli_group_plan plan = {.database = given.database,.purpose = purpose,
	.networks = given.networks != NULL ? given.networks : "samenet"};
	PGconn	   *conn;
	int			code;

	cli_quiet = true;
	target->scope = CLI_MAIN_ONLY;
	snprintf(purpose, sizeof(purpose), "node group %s", name);
	code = connect_to_group(target, &conn);
	if (code == CLI_DONE && plan.database == NULL)
		plan.database = cli_named_database[0] != '\0' ? cli_named_database : PQdb(conn);
	if (code == CLI_DONE)
		code = cli_group_prepare(conn, &plan, conninfo);
	if (code == CLI_DONE)
		puts(conninfo);
	PQfinish(conn);
	return code;
}

static bool
check_usage(const char *name)
{
	if (name[0] == '\0' || strlen(name) >= CLI_NAME_BYTES || name[strspn(name, NAME_CHARACTERS)])
		cli_error("the name of a group has up to 63 letters, digits, underscores and hyphens");
	else if ((given.group != NULL) + given.prepares + given.is_prepared != 1)
		cli_error("add-group needs one of --group, --prepare and --prepared");
	else if (given.is_prepared && (given.database != NULL || given.networks != NULL))
		cli_error("--group-database and --network belong to the command with --prepare");
	else if (given.group != NULL && strchr(given.group, '=') == NULL &&
			 strstr(given.group, "://") == NULL)
		cli_error("--group needs a connection string, such as 'host=a1 user=postgres'");
	else if (given.database != NULL &&
			 (given.database[0] == '\0' || strlen(given.database) >= CLI_NAME_BYTES))
		cli_error("--group-database needs a name of 1 to %d bytes", CLI_NAME_BYTES - 1);
	else
		return given.networks == NULL || cli_check_networks(given.networks);
	return false;
}

static int
run_add_group(cli_target *target, const char *const *args)
{
	const char *name = args[0];
	char		conninfo[CLI_TEXT_MAX] = "";
	PGconn	   *query;
	int			code;

	if (!check_usage(name))
		return cli_usage();
	if (given.is_prepared && !read_conninfo(conninfo))
		return CLI_REFUSED;
	cli_catch_signals();
	if (given.prepares)
		return prepare_only(target, name);
	code = connect_superuser(target, "query cluster", &query);
	if (code == CLI_DONE && !cli_execute_rows(query, cli_query(query, query_session_sql, 0, NULL)))
		code = CLI_FAILED;
	if (code == CLI_DONE)
		code = given.is_prepared ? add_prepared(query, name, conninfo) :
			add_by_login(query, target, name);
	PQfinish(query);
	return code;
}

const cli_command cli_add_group_command = {
	"add-group", "makes another cluster a node group, which stores shards",
	"[CONNECTION] --group=CONNINFO [OPTIONS] NAME\n"
	"[CONNECTION] --prepare [OPTIONS] NAME\n"
	"[CONNECTION] --prepared NAME",
	"Connect as a superuser to a query node, in the database whose tables are to be sharded. The "
	"command creates the group's database, extension, role and access rule, and adds the group. "
	"If the group admits no superuser over the network, run the second form on one of its "
	"members, and pipe the output into the third form on a query node. If the command is "
	"interrupted, repeat it.",
	.options = CLI_OPTIONS(
		{"group=CONNINFO", 0, "connection string of a superuser on any member of the group",
			.text = &given.group},
		{"group-database=NAME", 0, "database in the group (default: the name of the connection's)",
			.text = &given.database},
		{"network=CIDR,...", 0, "networks of the query nodes (default: those of their mgreplctl "
			"init; with --prepare, samenet)",.text = &given.networks},
		{"prepare", 0, "only prepare the connection's cluster as a group, and print its "
			"connection string with the password",.flag = &given.prepares},
		{"prepared", 0, "read that connection string from standard input",
			.flag = &given.is_prepared},
		{.include = cli_connection_options}),
	.scope = CLI_AS_NAMED,.argument = "the name of one group",.run = run_add_group
};
