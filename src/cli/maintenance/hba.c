/*
 * cli/maintenance/hba.c - edits the cluster setting mgrepl.hba_rules as a list of records.
 *
 * The servers validate and compare the rules, and write their files; see pg/config/hba.h.
 * PostgreSQL uses the first record that matches.  So "add" puts a rule before those that would hide
 * it.  The order of a file is its author's, so "set" refuses a hidden rule instead.
 */
#include "cli/maintenance/hba.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/maintenance/config.h"
#include "cli/maintenance/hba_rules.h"
#include "cli/maintenance/member.h"
#include "sst/settings.h"

#define SETTING "mgrepl.hba_rules"
#define RETRIES	20
#define INVALID	"invalid access rule "	/* the server's message, before the rule's number */

typedef struct edit
{
	PGconn	   *conn;
	const char *action;
	hba_rules	given;
	hba_rules	rules;			/* the stored ones, and then the new list */
	PGresult   *stored;			/* owns the texts of the stored rules */
	PGresult   *overlaps;		/* of `rules`; NULL if unknown */
	PGresult   *failure;		/* not reported yet, because the edit may be retried */
} edit;

/* A row of overlaps_sql.  pg/config/hba_record.h defines the effects. */
typedef struct overlap
{
	int			earlier;
	int			later;
	bool		hides;
	bool		weakens;
} overlap;

static const char stored_sql[] =
"SELECT concat(max(substring(c FROM '^" MG_ENTRY_PREFIX SETTING "=[0-9]+ (.*)')))"
" FROM pg_roles, unnest(rolconfig) c WHERE rolname = '" MG_ENTRY_ROLE "'";

static const char overlaps_sql[] =
"SELECT earlier, later, effect FROM mgrepl.hba_overlaps($1) ORDER BY later, earlier";

static const char unable_sql[] =
"SELECT 'only a superuser can change the rules', 'Use --username.'"
" WHERE current_setting('is_superuser') = 'off'";

/* Writing the catalog row before reading it makes concurrent edits conflict, so none is lost. */
static const char begin_sql[] =
"BEGIN; ALTER ROLE " MG_ENTRY_ROLE " SET mgrepl_hba.editing = on";

static const char commit_sql[] =
"ALTER ROLE " MG_ENTRY_ROLE " RESET mgrepl_hba.editing; COMMIT";

static bool
is_action(const edit *e, const char *action)
{
	return strcmp(e->action, action) == 0;
}

/* ---- statements ---- */

/* Moves a result to e->failure, or else to *rows if that is wanted. */
static bool
take_result(edit *e, PGresult *result, PGresult **rows)
{
	if (PQresultStatus(result) != PGRES_COMMAND_OK && PQresultStatus(result) != PGRES_TUPLES_OK)
	{
		e->failure = result != NULL ? result : PQmakeEmptyPGresult(e->conn, PGRES_FATAL_ERROR);
		return false;
	}
	PQclear(rows != NULL ? *rows : result);
	if (rows != NULL)
		*rows = result;
	return true;
}

/* Runs a query with the list as its parameter. */
static bool
send_rules(edit *e, const char *sql, PGresult **rows)
{
	char	   *value = hba_rules_format(&e->rules);
	const char *values[] = {value};
	bool		good = value != NULL &&
		take_result(e, cli_exec_params(e->conn, sql, 1, values), rows);

	free(value);
	return good;
}

static bool
read_stored(edit *e)
{
	const char *value;

	e->rules.n = 0;
	if (!take_result(e, cli_exec(e->conn, stored_sql), &e->stored))
		return false;
	value = PQgetvalue(e->stored, 0, 0);
	if (mg_value_is_sealed(value) &&
		!take_result(e, cli_exec_params(e->conn, "SELECT mgrepl.unsealed_setting($1)", 1, &value),
					 &e->stored))
		return false;
	if (!PQgetisnull(e->stored, 0, 0))
		return hba_rules_parse_setting(&e->rules, PQgetvalue(e->stored, 0, 0));
	if (strcmp(PQparameterStatus(e->conn, "is_superuser"), "on") != 0)
	{
		cli_error("only a superuser can read the rules");
		cli_hint("Use --username.");
		return false;
	}
	cli_error("cannot decrypt the rules, because role \"" MG_SEAL_ROLE "\" was changed or dropped");
	cli_hint("Each node still has them in its pg_hba.conf. Store them again with hba set.");
	return false;
}

/* Returns the exit code.  Without a failed statement, a refusal has been reported already. */
static int
report_failure(edit *e)
{
	const char *message = PQresultErrorField(e->failure, PG_DIAG_MESSAGE_PRIMARY);
	char	   *reason = NULL;
	long		number = 0;

	if (e->failure == NULL)
		return CLI_REFUSED;
	if (message != NULL && strncmp(message, INVALID, strlen(INVALID)) == 0)
		number = strtol(message + strlen(INVALID), &reason, 10);
	if (number > 0 && number <= e->rules.n && e->rules.list[number - 1].file != NULL)
	{
		hba_rule_error(&e->rules.list[number - 1], "invalid rule%s", reason);
		PQclear(e->failure);
	}
	else
		(void) cli_check_result(e->conn, e->failure);
	e->failure = NULL;
	return CLI_FAILED;
}

/* ---- the order of the rules ---- */

static bool
compare(edit *e)
{
	return send_rules(e, overlaps_sql, &e->overlaps);
}

static overlap
overlap_at(const edit *e, int row)
{
	return (overlap) {
		.earlier = (int) strtol(PQgetvalue(e->overlaps, row, 0), NULL, 10),
		.later = (int) strtol(PQgetvalue(e->overlaps, row, 1), NULL, 10),
		.hides = strcmp(PQgetvalue(e->overlaps, row, 2), "hides") == 0,
		.weakens = strcmp(PQgetvalue(e->overlaps, row, 2), "weakens") == 0
	};
}

/* Moves a rule up, unless it would then hide a rule that it has passed. */
static bool
move_up(edit *e, int from, int to)
{
	const hba_rule *list = e->rules.list;

	hba_rules_move(&e->rules, from, to);
	if (!compare(e))
		return false;
	for (int row = 0; row < PQntuples(e->overlaps); row++)
	{
		overlap		o = overlap_at(e, row);

		if (o.earlier != to || o.later > from || !(o.hides || o.weakens))
			continue;
		cli_error("rule \"%s\" conflicts with \"%s\"", list[to].text, list[o.later].text);
		cli_hint("One would hide the other. Remove the existing rule first, or replace all rules "
				 "with mgreplctl hba set FILE.");
		return false;
	}
	return true;
}

static bool
add_rule(edit *e, const hba_rule *rule)
{
	int			at = hba_rules_find(&e->rules, rule->text);

	if (at < 0)
		at = e->rules.n;
	if ((at == e->rules.n && !hba_rules_append(&e->rules, *rule)) || !compare(e))
		return false;
	for (int row = 0; row < PQntuples(e->overlaps); row++)
	{
		overlap		o = overlap_at(e, row);

		if (o.later == at && (o.hides || o.weakens))
			return move_up(e, at, o.earlier);
	}
	return true;
}

static bool
remove_rule(edit *e, const hba_rule *rule)
{
	int			at = hba_rules_find(&e->rules, rule->text);

	if (at < 0)
	{
		cli_error("the cluster has no rule \"%s\"", rule->text);
		cli_hint("mgreplctl hba lists the rules.");
		return false;
	}
	for (; at >= 0; at = hba_rules_find(&e->rules, rule->text))
	{
		hba_rules_move(&e->rules, at, e->rules.n - 1);
		e->rules.n--;
	}
	return true;
}

static bool
replace_rules(edit *e)
{
	const hba_rule *list = e->rules.list;

	e->rules = e->given;
	if (!compare(e))
		return false;
	for (int row = 0; row < PQntuples(e->overlaps); row++)
	{
		overlap		o = overlap_at(e, row);

		if (!o.hides)
			continue;
		hba_rule_error(&list[o.later], "rule \"%s\" is hidden by line %d", list[o.later].text,
					   list[o.earlier].line);
		cli_hint("PostgreSQL uses the first record that matches. Move the rule up, or remove it.");
		return false;
	}
	return true;
}

/* The exceptions in a file are intended, but the user of "add" may not know the earlier rules. */
static void
warn_of_overlaps(const edit *e)
{
	for (int row = 0; row < PQntuples(e->overlaps); row++)
	{
		overlap		o = overlap_at(e, row);
		const hba_rule *rule = &e->rules.list[o.later];

		if (is_action(e, "add") ? hba_rules_find(&e->given, rule->text) >= 0 : o.weakens)
			hba_rule_error(rule, "warning: \"%s\" does not apply to clients that match \"%s\"",
						   rule->text, e->rules.list[o.earlier].text);
	}
}

/* ---- the change ---- */

static bool
check_given(const edit *e)
{
	if (e->given.n == 0 && !is_action(e, "reset"))
	{
		cli_error("no rule was specified");
		cli_hint("To remove all rules, use mgreplctl hba reset.");
		return false;
	}
	for (const hba_rule *rule = e->given.list; rule < e->given.list + e->given.n; rule++)
	{
		char	   *literal = PQescapeLiteral(e->conn, rule->text, strlen(rule->text));

		if (literal == NULL)
		{
			hba_rule_error(rule, "the rule is not valid in encoding %s",
						   PQparameterStatus(e->conn, "client_encoding"));
			return false;
		}
		PQfreemem(literal);
		if (strchr(rule->text, ';') != NULL)
		{
			hba_rule_error(rule, "a rule cannot contain a semicolon");
			cli_hint("Put each rule on its own line.");
			return false;
		}
	}
	return true;
}

static bool
make_list(edit *e)
{
	bool		good;

	if (is_action(e, "set") || is_action(e, "reset"))
		return replace_rules(e);
	good = read_stored(e);
	for (const hba_rule *rule = e->given.list; good && rule < e->given.list + e->given.n; rule++)
		good = is_action(e, "add") ? add_rule(e, rule) : remove_rule(e, rule);
	return good;
}

static bool
try_change(edit *e)
{
	return take_result(e, cli_exec(e->conn, begin_sql), NULL) && make_list(e) &&
		send_rules(e, "SELECT mgrepl.set('" SETTING "', $1)", NULL) &&
		take_result(e, cli_exec(e->conn, commit_sql), NULL);
}

/* On one server, PostgreSQL reports a conflict in a catalog as XX000 or 23505. */
static bool
is_conflict(const PGresult *result)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return state != NULL && strstr("40001 40P01 XX000 23505", state) != NULL;
}

static int
change(edit *e)
{
	if (!cli_no_problem(cli_query(e->conn, unable_sql, 0, NULL)) || !check_given(e) ||
		!cli_check_extension(e->conn))
		return CLI_REFUSED;
	for (int i = 0; !try_change(e); i++)
	{
		if (PQstatus(e->conn) == CONNECTION_OK && PQtransactionStatus(e->conn) != PQTRANS_IDLE)
			(void) cli_execute(e->conn, "ROLLBACK");
		if (i == RETRIES || !is_conflict(e->failure) || !cli_pause(CLI_POLL_MS))
			return report_failure(e);
		PQclear(e->failure);
		e->failure = NULL;
	}
	warn_of_overlaps(e);
	return CLI_DONE;
}

/* After a line like the container image's default, a rule for one subnet excludes no other. */
static void
warn_of_open_node(PGconn *conn, int n_rules)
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
show(edit *e, bool changed)
{
	if (!read_stored(e))
		return report_failure(e);
	if (e->rules.n == 0)
		cli_say("the cluster has no access rules");
	else if (changed)
		warn_of_open_node(e->conn, e->rules.n);
	for (int i = 0; i < e->rules.n && !(cli_quiet && changed); i++)
		printf("%s\n", e->rules.list[i].text);
	return cli_quiet && !changed ? CLI_DONE : cli_config_show(e->conn, SETTING, changed, false);
}

/* Without records, nothing is changed.  `file` is their source, or NULL. */
static int
perform(const cli_target *target, const char *action, char *records, const char *file)
{
	edit		e = {.action = action};
	int			code;

	if (records != NULL && !hba_rules_parse(&e.given, records, file))
		return CLI_REFUSED;
	code = cli_member_connect(target, NULL, &e.conn);
	if (code == CLI_DONE && records != NULL)
		code = change(&e);
	if (code == CLI_DONE)
		code = show(&e, records != NULL);
	PQclear(e.stored);
	PQclear(e.overlaps);
	PQfinish(e.conn);
	return code;
}

int
cli_hba_add(PGconn *conn, char *records)
{
	edit		e = {.conn = conn,.action = "add"};
	bool		was_quiet = cli_quiet;
	int			code = hba_rules_parse(&e.given, records, NULL) ? change(&e) : CLI_REFUSED;

	cli_quiet = true;
	if (code == CLI_DONE)
		code = cli_config_show(conn, SETTING, true, false);
	cli_quiet = was_quiet;
	PQclear(e.stored);
	PQclear(e.overlaps);
	return code;
}

static int
set_from_file(const cli_target *target, const char *path)
{
	char	   *text = NULL;
	int			code = CLI_REFUSED;

	if (access(path, R_OK) != 0)
		cli_error("could not open file \"%s\": %m", path);
	else if ((text = cli_read_file(path)) != NULL)
		code = perform(target, "set", text, path);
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
		return perform(target, action, NULL, NULL);
	if (n == 1 && strcmp(action, "set") == 0)
		return set_from_file(target, args[0]);
	if (n == 0 ? strcmp(action, "reset") == 0 :
		strcmp(action, "add") == 0 || strcmp(action, "remove") == 0)
		return perform(target, action, rule, NULL);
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
	"file. Their own lines are not changed, and take precedence. The first matching record "
	"counts, so add puts a rule before those that would hide it.",
	.options = cli_connection_options,
	.any_arguments = true,.run = run_hba
};
