/*
 * cli/maintenance/hba.c - edits the cluster setting mgrepl.hba_rules as a list of records.
 *
 * The servers validate the rules and write their files; see pg/config/hba.h.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/maintenance/config.h"
#include "cli/maintenance/member.h"
#include "sst/settings.h"

#define SETTING "mgrepl.hba_rules"
#define RETRIES	20

/* The records of a text, numbered, without comments and with single spaces outside quotes */
#define RECORDS(text, separator) \
	"SELECT n, string_agg(w[1], ' ' ORDER BY i) AS rule" \
	" FROM regexp_split_to_table(" text ", " separator ") WITH ORDINALITY l (line, n)," \
	" regexp_matches(line, '#.*|(?:\"[^\"]*\"|\"[^\"]*$|[^\"#[:space:]])+', 'g')" \
	" WITH ORDINALITY m (w, i) WHERE w[1] !~ '^#' GROUP BY n"
#define STORED \
	"(SELECT max(substring(c FROM '^" MG_ENTRY_PREFIX SETTING "=[0-9]+ (.*)'))" \
	" FROM pg_roles, unnest(rolconfig) c WHERE rolname = '" MG_ENTRY_ROLE "')"
#define WITH_RULES \
	"WITH stored AS (" RECORDS(STORED, "';'") "), given AS (" \
	RECORDS("regexp_replace($1, E'\\\\\\\\\\r?\\n', '', 'g')", "E'[\\r\\n]'") ")"

/* In both, $1 has the given records and $2 is the action. */
static const char problems_sql[] = WITH_RULES
" SELECT 'only a superuser can change the rules', 'Use --username.'"
" WHERE current_setting('is_superuser') = 'off'"
" UNION ALL SELECT 'a rule cannot contain a semicolon', 'Put each rule on its own line.'"
" FROM given WHERE rule ~ ';'"
" UNION ALL SELECT 'no rule was specified', 'To remove all rules, use mgreplctl hba reset.'"
" WHERE $2 <> 'reset' AND NOT EXISTS (TABLE given)"
" UNION ALL SELECT format('the cluster has no rule \"%s\"', rule), 'mgreplctl hba lists the rules.'"
" FROM given WHERE $2 = 'remove' AND rule NOT IN (SELECT rule FROM stored)";

static const char change_sql[] = WITH_RULES
" SELECT mgrepl.set('" SETTING "', concat(string_agg(rule, '; ' ORDER BY part, n))) FROM ("
" SELECT 1 AS part, * FROM stored"
"  WHERE $2 = 'add' OR $2 = 'remove' AND rule NOT IN (SELECT rule FROM given)"
" UNION ALL SELECT 2, * FROM given"
"  WHERE $2 = 'set' OR $2 = 'add' AND rule NOT IN (SELECT rule FROM stored)) r";

/* Writing the catalog row before reading it makes concurrent edits conflict, so none is lost. */
static const char begin_sql[] =
"BEGIN; ALTER ROLE " MG_ENTRY_ROLE " SET mgrepl_hba.editing = on";

static const char commit_sql[] =
"ALTER ROLE " MG_ENTRY_ROLE " RESET mgrepl_hba.editing; COMMIT";

/* Returns the result of the first step that fails, or of the commit. */
static PGresult *
try_change(PGconn *conn, const char *const *values)
{
	PGresult   *result = PQexec(conn, begin_sql);

	if (PQresultStatus(result) != PGRES_COMMAND_OK)
		return result;
	PQclear(result);
	result = PQexecParams(conn, change_sql, 2, NULL, values, NULL, NULL, 0);
	if (PQresultStatus(result) != PGRES_TUPLES_OK)
		return result;
	PQclear(result);
	return PQexec(conn, commit_sql);
}

/* On one server, PostgreSQL reports a conflict in a catalog as XX000 or 23505. */
static bool
is_conflict(const PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return state != NULL && strstr("40001 40P01 XX000 23505", state) != NULL;
}

static int
change(PGconn *conn, const char *action, const char *records)
{
	const char *values[] = {records, action};
	PGresult   *result;

	if (!cli_no_problem(cli_query(conn, problems_sql, 2, values)))
		return CLI_REFUSED;
	result = try_change(conn, values);
	for (int i = 0; i < RETRIES && is_conflict(result) && cli_pause(CLI_POLL_MS); i++)
	{
		PQclear(result);
		if (PQtransactionStatus(conn) != PQTRANS_IDLE)
			(void) cli_execute(conn, "ROLLBACK");
		result = try_change(conn, values);
	}
	if (cli_check_result(conn, result) == NULL)
		return CLI_FAILED;
	PQclear(result);
	return CLI_DONE;
}

/* A rule that is "applied" has no effect after a line like the container image's default. */
static void
warn_of_hidden_rules(PGconn *conn, int n_rules)
{
	const char *sql = "SELECT concat(min(line_number)) FROM (SELECT * FROM pg_hba_file_rules"
		" ORDER BY line_number DESC OFFSET $1) own WHERE type = 'host' AND database @> '{all}'"
		" AND user_name @> '{all}' AND (address = 'all' OR netmask = '0.0.0.0')";
	char		count[16];
	char		line[16];

	snprintf(count, sizeof(count), "%d", n_rules);
	if (!cli_value(conn, sql, count, line, sizeof(line)) || line[0] == '\0')
		return;
	cli_error("warning: line %s of pg_hba.conf on node \"%s\" matches all remote clients before "
			  "these rules", line, cli_member_name(conn));
	cli_hint("On each node, restrict that line to the role that state transfers use.");
}

static int
show(PGconn *conn, bool changed)
{
	PGresult   *rules = cli_query(conn, RECORDS(STORED, "';'") " ORDER BY n", 0, NULL);

	if (rules == NULL)
		return CLI_FAILED;
	if (PQntuples(rules) == 0)
		cli_say("the cluster has no access rules");
	else if (changed)
		warn_of_hidden_rules(conn, PQntuples(rules));
	for (int i = 0; i < PQntuples(rules) && !(cli_quiet && changed); i++)
		printf("%s\n", PQgetvalue(rules, i, 1));
	PQclear(rules);
	return cli_quiet && !changed ? CLI_DONE : cli_config_show(conn, SETTING, changed, false);
}

/* Without records, nothing is changed. */
static int
perform(const cli_target *target, const char *action, const char *records)
{
	PGconn	   *conn;
	int			code = cli_member_connect(target, NULL, &conn);

	if (code == CLI_DONE && records != NULL)
		code = change(conn, action, records);
	if (code == CLI_DONE)
		code = show(conn, records != NULL);
	PQfinish(conn);
	return code;
}

static int
set_from_file(const cli_target *target, const char *path)
{
	static const char bom[] = "\xef\xbb\xbf";
	char	   *text = NULL;
	int			code = CLI_REFUSED;

	if (access(path, R_OK) != 0)
		cli_error("could not open file \"%s\": %m", path);
	else if ((text = cli_read_file(path)) != NULL)
		code = perform(target, "set", text + (strstr(text, bom) == text ? strlen(bom) : 0));
	free(text);
	return code;
}

static int
run_hba(cli_target *target, const char *const *args)
{
	const char *action = args[0] != NULL ? *args++ : "show";
	char		rule[CLI_TEXT_MAX] = "";
	int			n = 0;

	for (; args[n] != NULL; n++)
		if (!cli_append(rule, sizeof(rule), " %s", args[n]))
		{
			cli_error("a rule can have at most %d bytes", CLI_TEXT_MAX - 2);
			return CLI_USAGE;
		}
	if (n == 0 && strcmp(action, "show") == 0)
		return perform(target, action, NULL);
	if (n == 1 && strcmp(action, "set") == 0)
		return set_from_file(target, args[0]);
	if (n == 0 ? strcmp(action, "reset") == 0 :
		strcmp(action, "add") == 0 || strcmp(action, "remove") == 0)
		return perform(target, action, rule);
	cli_error("hba needs \"show\", \"add RULE\", \"remove RULE\", \"set FILE\" or \"reset\"");
	return cli_usage();
}

const cli_command cli_hba_command = {
	"hba", "shows or changes the pg_hba.conf rules of all members",
	"[CONNECTION] [show]\n"
	"[CONNECTION] {add | remove} RULE\n"
	"[CONNECTION] {set FILE | reset}",
	"A RULE is a record of pg_hba.conf, such as: host all all 10.0.0.0/24 scram-sha-256. All "
	"members, including those that are down or join later, keep the rules at the end of that "
	"file. Their own lines are not changed, and take precedence.",
	.options = cli_connection_options,
	.any_arguments = true,.run = run_hba
};
