/*
 * cli/maintenance/config.c - shows and changes the cluster's settings.
 */
#include "cli/maintenance/config.h"

#include <poll.h>
#include <string.h>

#include "cli/command.h"
#include "cli/conf.h"
#include "cli/waits.h"
#include "host/os/clock.h"

#define LOOK_MS		100
#define WAIT_US		INT64_C(30000000)

/* One row for each setting and state.  The last column is a warning. */
static const char states_sql[] =
"SELECT name || coalesce(' = ' || value, ' is reset'), state,"
" pg_catalog.string_agg(node, ', ' ORDER BY node)"
" || coalesce(': ' || CASE WHEN state <> 'applied' THEN detail END, ''),"
" CASE state WHEN 'applied' THEN detail END"
" FROM mgrepl.settings WHERE pg_catalog.lower($1::text COLLATE \"C\") IN ('', name)"
" GROUP BY name, value, state, detail ORDER BY name, state, 3";

static bool
has_state(const PGresult *rows, const char *state)
{
	for (int i = 0; i < PQntuples(rows); i++)
		if (strcmp(PQgetvalue(rows, i, 1), state) == 0)
			return true;
	return false;
}

int
cli_config_show(PGconn *conn, const char *name, bool changed, bool with_values)
{
	int64_t		end = mg_clock_monotonic_us() + (changed ? WAIT_US : 0);
	int64_t		mention_us = 0;
	PGresult   *rows;
	bool		is_sound;

	while ((rows = cli_query(conn, states_sql, 1, &name)) != NULL && has_state(rows, "pending") &&
		   mg_clock_monotonic_us() < end)
	{
		PQclear(rows);
		cli_waits_mention(&mention_us, "all nodes to apply the setting");
		(void) poll(NULL, 0, LOOK_MS);
	}
	if (rows == NULL && changed)
		cli_hint("The change itself is committed.");
	if (rows == NULL)
		return CLI_FAILED;
	is_sound = !has_state(rows, "rejected") && !has_state(rows, "overridden");
	if (PQntuples(rows) == 0 && name[0] == '\0')
		cli_say("the cluster has no settings");
	else if (PQntuples(rows) == 0 && with_values)
		cli_say("%s is %s", name, changed ? "reset" : "not a cluster setting");
	for (int i = 0; i < PQntuples(rows) && !(cli_quiet && changed && is_sound); i++)
	{
		if (with_values &&
			(i == 0 || strcmp(PQgetvalue(rows, i, 0), PQgetvalue(rows, i - 1, 0)) != 0))
			printf("%s\n", PQgetvalue(rows, i, 0));
		printf("  %s on %s\n", PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2));
	}
	for (int i = 0; i < PQntuples(rows); i++)
		if (!PQgetisnull(rows, i, 3))
			cli_error("warning: on %s, %s", PQgetvalue(rows, i, 2), PQgetvalue(rows, i, 3));
	PQclear(rows);
	return is_sound ? CLI_DONE : CLI_DIFFERENT;
}

/* The arguments are a name and a value, or only a name for a reset. */
static int
change(PGconn *conn, int n, const char *const *arguments)
{
	char		may_see[8];
	PGresult   *result;

	if (!cli_value(conn, "SELECT pg_catalog.has_table_privilege('mgrepl.settings', 'SELECT')", NULL,
				   may_see, sizeof(may_see)) ||
		(may_see[0] == 't' && !cli_execute(conn, "SET client_min_messages = warning")))
		return CLI_FAILED;
	result = cli_query(conn, n == 2 ? "SELECT mgrepl.set($1, $2)" : "SELECT mgrepl.reset($1)", n,
					   arguments);
	if (result == NULL)
		return CLI_FAILED;
	PQclear(result);
	return may_see[0] == 't' ? cli_config_show(conn, arguments[0], true, true) : CLI_DONE;
}

/* The shell splits "a, b" into words.  Returns false unless a comma is at each of their borders. */
static bool
join_list(const char *const *words, char to[CLI_TEXT_MAX])
{
	for (int i = 0; words[i] != NULL; i++)
		if (words[i][0] == '\0' || (i > 0 && to[strlen(to) - 1] != ',' && words[i][0] != ',') ||
			!cli_append(to, CLI_TEXT_MAX, "%s%s", i > 0 ? " " : "", words[i]))
			return false;
	return true;
}

static int
run_config(cli_target *target, const char *const *args)
{
	const char *action = args[0] != NULL ? *args++ : "show";
	char		list[CLI_TEXT_MAX] = "";
	const char *name_and_value[] = {args[0], list};
	int			n = 0;
	PGconn	   *conn;
	int			code;

	while (args[n] != NULL)
		n++;
	if (n > 2 && join_list(args + 1, list))
	{
		args = name_and_value;
		n = 2;
	}
	if (!(strcmp(action, "show") == 0 && n <= 1) && !(strcmp(action, "set") == 0 && n == 2) &&
		!(strcmp(action, "reset") == 0 && n == 1))
	{
		cli_error("config needs \"show [NAME]\", \"set NAME VALUE\" or \"reset NAME\"");
		return cli_usage();
	}
	if (n == 2)
	{
		char	   *value = pg_strdup(args[1]);

		if (!conf_unquote(value))
		{
			cli_error("the value begins with a quote, but is not one quoted string");
			cli_hint("Omit the quotes, or put one pair around the whole value and double each "
					 "quote inside, as in postgresql.conf.");
			return CLI_USAGE;
		}
		name_and_value[1] = value;
		args = name_and_value;
	}
	conn = cli_connect(target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	code = strcmp(action, "show") == 0 ? cli_config_show(conn, n ? args[0] : "", false, true) :
		change(conn, n, args);
	PQfinish(conn);
	return code;
}

const cli_command cli_config_command = {
	"config", "shows or changes the settings of all members",
	"[CONNECTION] [show [NAME]]\n"
	"[CONNECTION] set NAME VALUE\n"
	"[CONNECTION] reset NAME",
	"Changes postgresql.auto.conf on all members, including those that are down or join later. "
	"Prints where the setting is applied, waits for a restart, is overridden or was rejected. "
	"Separate the elements of a list with commas. Single quotes around a value are removed as in "
	"postgresql.conf.",
	.options = cli_connection_options,
	.any_arguments = true,.run = run_config
};
