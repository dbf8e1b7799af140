/*
 * cli/maintenance/group_role.c - see group_role.h.
 *
 * The password reaches the group only as a SCRAM verifier.  The certificates of "mgreplctl init"
 * are self-signed, so channel binding authenticates the members, as in a state transfer.
 */
#include "cli/maintenance/group_role.h"

#include <stdlib.h>
#include <string.h>

#include "cli/maintenance/hba.h"
#include "cli/maintenance/member.h"
#include "sst/donor.h"
#include "sst/invitation.h"
#include "sst/tls.h"

static const char role_sql[] =
"SELECT 'shards_' || CASE WHEN $1::text COLLATE \"C\" ~ '^[a-z0-9_]{1,56}$' THEN $1"
" ELSE left(encode(sha256(convert_to($1, 'UTF8')), 'hex'), 16) END";

/* The parameters are the database, its locale, the role and its comment. */
static const char problems_sql[] =
"SELECT format('database \"%s\" of the group has another encoding or locale', datname),"
" format('It has %s, but needs %s. Drop it, or choose another with --group-database.', l, $2::text)"
" FROM pg_database d, LATERAL (SELECT " CLI_LOCALE_SQL ") x (l) WHERE datname = $1 AND l <> $2"
" UNION ALL SELECT format('database \"%s\" of the group is not replicated', name),"
" 'Run mgreplctl add-database there, or choose another with --group-database.'"
" FROM mgrepl.databases WHERE name = $1 AND NOT replicated"
" UNION ALL SELECT format('role \"%s\" of the group is already in use', rolname),"
" format('Its comment is %L. Choose another database with --group-database, or drop the role and"
" its objects if no query cluster needs them.', c)"
" FROM pg_roles r, shobj_description(r.oid, 'pg_authid') c WHERE rolname = $3"
" AND (c IS DISTINCT FROM $4 OR EXISTS (SELECT FROM pg_shdepend"
"  WHERE refobjid = r.oid AND deptype = 'o' AND classid = 'pg_class'::regclass))";

static const char create_database_sql[] =
"SELECT format('CREATE DATABASE %I %s', $1::text, 'TEMPLATE template0 ' || $2)"
" WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = $1)";

static const char unreplicated_sql[] =
"SELECT format('the group does not replicate the new database \"%s\"', name),"
" 'Drop it, and add its name to mgrepl.databases on the members.'"
" FROM mgrepl.databases WHERE name = $1 AND NOT replicated";

/* The role never exists without its comment.  The parameters are these two and the verifier. */
static const char create_role_sql[] =
"VALUES ('BEGIN'), ('SET LOCAL client_min_messages = warning'),"
" ('CREATE EXTENSION IF NOT EXISTS mgrepl'), ('COMMIT'), ('BEGIN'),"
" (format('%s ROLE %I LOGIN PASSWORD %L',"
"  CASE WHEN to_regrole($1) IS NULL THEN 'CREATE' ELSE 'ALTER' END, $1::text, $3::text)),"
" (format('COMMENT ON ROLE %I IS %L', $1, $2::text)), ('COMMIT'),"
" (format('GRANT CONNECT, CREATE, TEMPORARY ON DATABASE %I TO %I', current_database(), $1)),"
" (format('GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO %I', $1))"
" UNION ALL SELECT format('GRANT USAGE, CREATE ON SCHEMA public TO %I', $1)"
" WHERE to_regnamespace('public') IS NOT NULL";

/* Even in quotes, some characters have a meaning in pg_hba.conf or mgrepl.hba_rules. */
static const char unfit_name_sql[] =
"SELECT format('an access rule cannot name database \"%s\"', $1::text),"
" 'Choose a name of letters, digits, spaces and the characters _.- with --group-database.'"
" WHERE $1 !~ '^[[:alnum:]_ .-]+$'";

/* The parameters are the database, role and networks. */
static const char rules_sql[] =
"SELECT string_agg(format('%s \"%s\" \"%s\" %s scram-sha-256',"
" CASE WHEN current_setting('ssl')::boolean THEN 'hostssl' ELSE 'host' END,"
" $1::text, $2::text, n), chr(10))"
" FROM regexp_split_to_table($3, '[,[:space:]]+') n WHERE n <> ''";

static const char members_sql[] =
"SELECT string_agg(btrim(a[1], '[]'), ',' ORDER BY id), string_agg(a[2], ',' ORDER BY id),"
" current_setting('ssl')::boolean, string_agg(name, ', ') FILTER (WHERE a IS NULL)"
" FROM mgrepl.members, regexp_match(sql_address, '^([^/].*):([0-9]+)$') a WHERE role = 'data'";

int
cli_group_admit(PGconn *conn, const cli_group_plan *plan, const char *role)
{
	const char *values[] = {plan->database, role, plan->networks};
	PGresult   *rules;
	int			code;

	if (!cli_no_problem(cli_query(conn, unfit_name_sql, 1, values)))
		return CLI_REFUSED;
	rules = cli_query(conn, rules_sql, 3, values);
	code = rules != NULL ? cli_hba_add(conn, PQgetvalue(rules, 0, 0)) : CLI_FAILED;
	PQclear(rules);
	if (code == CLI_DONE)
		cli_say("the group admits role \"%s\" from %s", role, plan->networks);
	return code == CLI_REFUSED ? CLI_FAILED : code;
}

static bool
make_conninfo(PGconn *conn, const cli_group_plan *plan, const mg_login *login,
			  char to[CLI_TEXT_MAX])
{
	PGresult   *row = cli_query(conn, members_sql, 0, NULL);
	char	   *text;
	bool		good;

	if (row == NULL)
		return false;
	if (!PQgetisnull(row, 0, 3))
	{
		cli_error("members of the group advertise no TCP address: %s", PQgetvalue(row, 0, 3));
		cli_hint("Set their listen_addresses or mgrepl.sql_address.");
		PQclear(row);
		return false;
	}
	text = mg_conninfo((const char *const[]) {"host", PQgetvalue(row, 0, 0),
					   "port", PQgetvalue(row, 0, 1), "dbname", plan->database,
					   "user", login->role, "password", login->password, NULL});
	to[0] = '\0';
	good = text != NULL &&
		cli_append(to, CLI_TEXT_MAX, "%s%s", text,
				   *PQgetvalue(row, 0, 2) == 't' ? " " MG_TLS_BOUND_OPTIONS : "");
	if (!good)
		cli_error("could not build the group's connection string");
	free(text);
	PQclear(row);
	return good;
}

static bool
create_database(PGconn *conn, const cli_group_plan *plan)
{
	const char *values[] = {plan->database, plan->locale};
	PGresult   *statement = cli_query(conn, create_database_sql, 2, values);

	if (PQntuples(statement) > 0)
		cli_say("creating database \"%s\" in the group", plan->database);
	return cli_execute_rows(conn, statement) &&
		cli_no_problem(cli_query(conn, unreplicated_sql, 1, values));
}

static bool
create_role(PGconn *main_conn, const cli_group_plan *plan, const mg_login *login)
{
	PGconn	   *conn = cli_connect_database(main_conn, plan->database, "mgreplctl");
	char	   *verifier = PQencryptPasswordConn(main_conn, login->password, login->role,
												 "scram-sha-256");
	const char *values[] = {login->role, plan->purpose, verifier};
	bool		good = conn != NULL && verifier != NULL &&
		cli_execute_rows(conn, cli_query(conn, create_role_sql, 3, values));

	if (verifier == NULL)
		cli_error("could not encrypt a password: %s", PQerrorMessage(main_conn));
	PQfreemem(verifier);
	PQfinish(conn);
	return good;
}

int
cli_group_prepare(PGconn *conn, const cli_group_plan *plan, char conninfo[CLI_TEXT_MAX])
{
	mg_login	login = {0};
	char		role[CLI_NAME_BYTES];
	uint8_t		bytes[MG_KEY_BYTES];
	const char *values[] = {plan->database, plan->locale, role, plan->purpose};

	if (mg_random_bytes(bytes, sizeof(bytes)) != MG_OK)
	{
		cli_error("could not generate a password: %m");
		return CLI_FAILED;
	}
	mg_key_format(bytes, login.password);
	if (!cli_value(conn, role_sql, plan->database, role, sizeof(role)))
		return CLI_FAILED;
	snprintf(login.role, sizeof(login.role), "%s", role);
	if (!cli_no_problem(cli_query(conn, unfit_name_sql, 1, values)) ||
		!cli_no_problem(cli_query(conn, problems_sql, 4, values)) ||
		!make_conninfo(conn, plan, &login, conninfo))
		return CLI_REFUSED;
	if (!create_database(conn, plan) || !create_role(conn, plan, &login))
		return CLI_FAILED;
	return cli_group_admit(conn, plan, role);
}
