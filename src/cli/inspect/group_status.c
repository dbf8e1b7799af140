/*
 * cli/inspect/group_status.c - see group_status.h.
 *
 * Unusable members are rows of mgrepl.advice, which "doctor" reports with the others.
 */
#include "cli/inspect/group_status.h"

#include <stdlib.h>

#include "cli/inspect/check_groups.h"

#define GROUP_OF(name) "format('group %s of database %s', " name ", database)"

/* A view, its key in the JSON, and the queries for "status" and "doctor" */
typedef struct source
{
	const char *view;
	const char *key;
	const char *status_sql;
	const char *doctor_sql;		/* or NULL; subject, finding, why, remedy, and is it a fault? */
} source;

static const char groups_sql[] =
"SELECT database, name AS group, shards, pg_size_pretty(bytes) AS size,"
" pg_size_pretty(largest_shard_bytes) AS \"largest shard\", in_doubt AS \"in doubt\","
" age_seconds || ' s ago' AS checked,"
" CASE WHEN reachable THEN 'ok' ELSE 'UNREACHABLE' END AS condition"
" FROM mgrepl.stat_groups ORDER BY 1, 2";

static const char group_findings_sql[] =
"SELECT " GROUP_OF("name") ", finding, why, remedy, true FROM mgrepl.stat_groups, LATERAL (VALUES"
" (NOT reachable, error, 'statements that need its shards fail',"
"  'Run mgreplctl doctor on its members, or correct the connection with mgrepl.alter_group().'),"
" (in_doubt > 0, 'transactions in doubt: ' || in_doubt, 'their rows stay locked',"
"  'See mgrepl.in_doubt and the server log. They are resolved automatically while the group and"
" the query cluster have a majority.'),"
" (age_seconds > 60, 'it was last checked ' || age_seconds || ' s ago',"
"  'the same worker resolves transactions in doubt', 'See the server log of this node.'))"
" r (is_so, finding, why, remedy) WHERE is_so ORDER BY 1, 2";

static const char members_sql[] =
"SELECT database, group_name AS group, coalesce(member, '?') AS member,"
" CASE WHEN host ~ ':' THEN '[' || host || ']' ELSE host END || concat(':' || port) AS address,"
" connections || ' of ' || max_connections AS connections, age_seconds || ' s ago' AS checked,"
" CASE WHEN usable THEN 'ok' ELSE upper(state) END AS condition"
" FROM mgrepl.stat_group_members ORDER BY 1, 2, 3, 4";

static const char conditions_sql[] =
"SELECT database, group_name AS group, coalesce(node, '(all)') AS member,"
" format('%s (%s)', finding, condition) AS \"reported by the group\""
" FROM mgrepl.stat_group_conditions WHERE is_fault ORDER BY 1, 2, 3, 4";

static const char condition_findings_sql[] =
"SELECT concat(node || ' in ', " GROUP_OF("group_name") "), concat(finding, ': ' || detail),"
" format('%s (condition %s)', why, condition), 'In the group: ' || remedy, is_fault"
" FROM mgrepl.stat_group_conditions ORDER BY database, group_name, node, condition";

static const source sources[] = {
	{"mgrepl.stat_groups", "groups", groups_sql, group_findings_sql},
	{"mgrepl.stat_group_members", "group_members", members_sql, NULL},
	{"mgrepl.stat_group_conditions", "group_conditions", conditions_sql, condition_findings_sql},
};

#define N_SOURCES ((int) (sizeof(sources) / sizeof(sources[0])))

/* Each database has its own view of global checkpoints. */
static const char last_checkpoint_sql[] =
"SELECT jsonb_build_object('database', current_database(), 'name', name, 'taken', taken,"
" 'age_seconds', extract(epoch FROM clock_timestamp() - taken)::bigint) FROM (SELECT) one"
" LEFT JOIN (SELECT * FROM mgrepl.global_checkpoints ORDER BY taken DESC LIMIT 1) c ON true";

#define CHECKPOINTS "('[' || $1 || ']')::jsonb"

static const char checkpoints_sql[] =
"SELECT database, coalesce(name, 'NONE') AS \"last global checkpoint\","
" age_seconds || ' s ago' AS taken"
" FROM jsonb_to_recordset(" CHECKPOINTS ") c (database text, name text, age_seconds bigint)";

/* The rows of conditions have been reported already. */
static const char advice_sql[] =
"SELECT format('%s in group %s of database %s', node, $1::text, $2::text), finding, why,"
" 'In the group: ' || remedy, true FROM (SELECT node, finding, why, remedy FROM mgrepl.advice"
" EXCEPT SELECT node, finding, why, remedy FROM mgrepl.conditions) a ORDER BY 1, 2";

static bool
may_read(PGconn *conn, const char *view)
{
	PGresult   *row = cli_exec_params(conn, "SELECT WHERE has_table_privilege(to_regclass($1),"
									  " 'SELECT')", 1, &view);
	bool		found = PQntuples(row) == 1;

	PQclear(row);
	return found;
}

/* Returns a JSON object in a row, or no row if that database cannot tell. */
static PGresult *
read_checkpoint(PGconn *conn, const char *database)
{
	PGconn	   *own = cli_connect_alike_to(conn, PQhost(conn), PQport(conn), database);
	PGresult   *row = cli_exec(own, last_checkpoint_sql);

	PQfinish(own);
	return row;
}

/* Runs a query whose parameter is a JSON array of each database's last global checkpoint. */
static PGresult *
query_checkpoints(PGconn *conn, const char *sql)
{
	PGresult   *databases = NULL;
	PGresult   *result;
	StringInfoData array;

	initStringInfo(&array);
	if (may_read(conn, "mgrepl.stat_groups"))
		databases = cli_exec(conn, "SELECT DISTINCT database FROM mgrepl.stat_groups ORDER BY 1");
	for (int i = 0; i < PQntuples(databases); i++)
	{
		PGresult   *row = read_checkpoint(conn, PQgetvalue(databases, i, 0));

		if (PQntuples(row) == 1)
			appendStringInfo(&array, "%s%s", array.len > 0 ? "," : "", PQgetvalue(row, 0, 0));
		PQclear(row);
	}
	result = cli_query(conn, sql, 1, (const char *[]) {array.data});
	PQclear(databases);
	free(array.data);
	return result;
}

/* Takes the result of a query, which may be NULL, and frees it. */
static bool
print_rows(PGresult *rows, void (*print) (PGresult *rows))
{
	bool		good = rows != NULL;

	if (PQntuples(rows) > 0)
	{
		putchar('\n');
		print(rows);
	}
	PQclear(rows);
	return good;
}

bool
cli_groups_print(PGconn *conn, void (*print) (PGresult *rows))
{
	for (const source *s = sources; s < sources + N_SOURCES; s++)
		if (may_read(conn, s->view) && !print_rows(cli_query(conn, s->status_sql, 0, NULL), print))
			return false;
	return print_rows(query_checkpoints(conn, checkpoints_sql), print);
}

PGresult *
cli_groups_json(PGconn *conn)
{
	char		sql[CLI_TEXT_MAX] = "SELECT jsonb_build_object(";

	for (const source *s = sources; s < sources + N_SOURCES; s++)
		(void) cli_append(sql, sizeof(sql),
						  "'%s', (SELECT coalesce(jsonb_agg(to_jsonb(v)), '[]') FROM %s v), ",
						  s->key, may_read(conn, s->view) ? s->view : "(SELECT WHERE false)");
	(void) cli_append(sql, sizeof(sql), "'global_checkpoints', " CHECKPOINTS ")");
	return query_checkpoints(conn, sql);
}

/* Takes the result of a doctor_sql, which may be NULL, and frees it. */
static bool
tell_rows(PGresult *rows, cli_finding_receiver tell)
{
	bool		good = rows != NULL;

	for (int i = 0; i < PQntuples(rows); i++)
	{
		if (*PQgetvalue(rows, i, 4) != 't')
			cli_say("note on %s: %s", PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
		else
			tell(PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2),
				 PQgetvalue(rows, i, 3));
	}
	PQclear(rows);
	return good;
}

/* Advice needs a superuser here, and a group's role that is a member of pg_monitor. */
static void
take_advice(PGconn *conn, const char *database, const char *group, cli_finding_receiver tell)
{
	PGconn	   *query = cli_connect_alike_to(conn, PQhost(conn), PQport(conn), database);
	PGconn	   *member = NULL;
	cli_refusal ignored;
	bool		good;

	cli_capture_errors(&ignored);
	if (PQstatus(query) == CONNECTION_OK)
		member = cli_groups_connect(query, group);
	good = member != NULL &&
		tell_rows(cli_query(member, advice_sql, 2, (const char *[]) {group, database}), tell);
	cli_capture_errors(NULL);
	if (!good)
		cli_say("only the conditions of group %s of database %s were read; for its advice, run "
				"mgreplctl doctor on a member", group, database);
	PQfinish(member);
	PQfinish(query);
}

bool
cli_groups_examine(PGconn *conn, cli_finding_receiver tell)
{
	PGresult   *groups;

	if (!may_read(conn, sources[0].view))
		return true;
	for (const source *s = sources; s < sources + N_SOURCES; s++)
		if (s->doctor_sql != NULL && may_read(conn, s->view) &&
			!tell_rows(cli_query(conn, s->doctor_sql, 0, NULL), tell))
			return false;
	groups = cli_query(conn, "SELECT database, name FROM mgrepl.stat_groups WHERE reachable"
					   " ORDER BY 1, 2", 0, NULL);
	if (groups == NULL)
		return false;
	for (int i = 0; i < PQntuples(groups); i++)
		take_advice(conn, PQgetvalue(groups, i, 0), PQgetvalue(groups, i, 1), tell);
	PQclear(groups);
	return true;
}
