/*
 * cli/init/plan.c - see plan.h.
 */
#include "cli/init/plan.h"

#include <stdlib.h>
#include <string.h>

#include "cli/checksums.h"
#include "core/address.h"
#include "core/text.h"
#include "sst/login.h"

/* ---- sessions ---- */

PGconn *
init_connect(const init_plan *p, const char *database, bool quiet)
{
	cli_target	target = p->target;
	char	   *conninfo = mg_conninfo((const char *const[]) {"dbname", database, NULL});
	PGconn	   *conn;

	target.conninfo = conninfo;
	target.quiet = quiet;
	conn = cli_server_connect(&p->node.server, &target);
	free(conninfo);
	if (conn == NULL || cli_execute(conn, "SET search_path = pg_catalog"))
		return conn;
	snprintf(cli_connect_failure, sizeof(cli_connect_failure), "could not set search_path");
	PQfinish(conn);
	return NULL;
}

bool
init_show(PGconn *conn, const char *name, char to[CLI_TEXT_MAX])
{
	return cli_value(conn, "SELECT coalesce(current_setting($1, true), '')", name, to,
					 CLI_TEXT_MAX);
}

/* ---- options ---- */

/* Cut the next name off a list; NULL at its end. */
static char *
next_name(char **list)
{
	char	   *name;

	while ((name = strsep(list, ",")) != NULL)
	{
		name += mg_text_indent(name);
		name[mg_text_trimmed_length(name)] = '\0';
		if (name[0] != '\0')
			break;
	}
	return name;
}

bool
init_plan_each_invited(const init_plan *p, bool (*visit) (const char *name, void *arg), void *arg)
{
	char		copy[CLI_TEXT_MAX];
	char	   *list = copy;

	snprintf(copy, sizeof(copy), "%s", p->invite);
	for (const char *name; (name = next_name(&list)) != NULL;)
		if (!visit(name, arg))
			return false;
	return true;
}

bool
init_plan_add_http_settings(init_plan *p)
{
	char		port[16];
	char		host[MG_ADDRESS_BYTES_MAX];

	if (p->http_port == 0)
		return true;

	/* Every node that joins would inherit a wildcard, whatever its own address. */
	if (mg_address_is_wildcard(p->node.listen_address) &&
		conf_get(&p->node.settings, "mgrepl.http_address") == NULL)
	{
		cli_error("--http-port needs an address, because --listen-address is a wildcard");
		cli_hint("The endpoint has no authentication. Specify a private address with "
				 "--set=mgrepl.http_address=HOST.");
		return false;
	}
	snprintf(port, sizeof(port), "%d", p->http_port);
	return cli_setup_default(&p->node, "mgrepl.http_port", port) &&
		cli_setup_default(&p->node, "mgrepl.http_address", cli_setup_host(&p->node, host));
}

/* A repetition may invite other nodes.  Settings that do not fit are left out. */
void
init_plan_note_options(init_plan *p)
{
	const cli_setup *node = &p->node;

	(void) cli_append(p->options, sizeof(p->options), "%s\n%s\n%s\n%s\n%s\n%s\n%s\n", node->name,
					  node->listen_address, node->node_address, node->sql_address,
					  p->cluster_name != NULL ? p->cluster_name : "", p->database, p->networks);
	for (int i = 0; i < node->settings.n; i++)
		(void) cli_append(p->options, sizeof(p->options), "%s=%s\n", node->settings.list[i].name,
						  node->settings.list[i].value);
}

/* ---- databases ---- */

/* By default, the configured database, else the only one that users have created. */
static bool
choose_database(init_plan *p, PGconn *conn)
{
	if (p->database[0] != '\0')
		return true;
	if (cli_value(conn,
				  "SELECT CASE WHEN count(DISTINCT chosen) = 1 THEN min(chosen)"
				  " WHEN $1 = '*' THEN 'postgres' END FROM (SELECT) one"
				  " LEFT JOIN pg_settings s"
				  " ON s.name = 'mgrepl.database' AND s.source <> 'default'"
				  " LEFT JOIN pg_database d ON NOT d.datistemplate AND d.datname <> 'postgres',"
				  " coalesce(s.setting, d.datname, 'postgres') chosen",
				  p->databases, p->database, sizeof(p->database)))
		return true;
	cli_error("the server has several databases, and not all of them are to be replicated");
	cli_hint("Choose the main database with --database=NAME.");
	return false;
}

/* By default, the configured ones, else all. */
static bool
choose_further_databases(init_plan *p, PGconn *conn)
{
	const char *given = conf_get(&p->node.settings, "mgrepl.databases");

	if (given == NULL)
		return cli_value(conn, "SELECT coalesce(current_setting('mgrepl.databases', true), '*')",
						 NULL, p->databases, sizeof(p->databases));
	strlcpy(p->databases, given, sizeof(p->databases));
	return true;
}

/* pg/admin/adopt.c makes the same choice. */
PGresult *
init_plan_databases(const init_plan *p, PGconn *conn)
{
	const char *values[] = {p->database, p->databases};

	return cli_query(conn,
		"WITH listed AS (SELECT coalesce(replace(m[1], '\"\"', '\"'), m[2]) AS name"
		" FROM regexp_matches($2, '\"((?:[^\"]|\"\")*)\"|([^,[:space:]]+)', 'g') m),"
		" main AS (SELECT coalesce(min(datname), 'template1') AS name FROM pg_database"
		" WHERE datname = $1)"
		" SELECT datname, datname = main.name FROM pg_database, main WHERE datname = main.name"
		" OR (datname <> 'template0' AND datconnlimit >= -1 AND EXISTS (SELECT FROM listed"
		"  WHERE listed.name IN ('*', datname) OR datname = 'template1')) ORDER BY 1", 2, values);
}

/* ---- settings ---- */

bool
init_plan_add_own_settings(init_plan *p)
{
	cli_setup  *node = &p->node;
	char		address[CLI_TEXT_MAX];

	snprintf(address, sizeof(address), MG_GCOMM_SCHEME "%s", cli_setup_address(node));
	return cli_setup_default(node, "mgrepl.cluster_address", address) &&
		cli_setup_identity(node) &&
		(p->cluster_name == NULL ||
		 conf_set(&node->settings, "mgrepl.cluster_name", p->cluster_name));
}

/* pgaudit must be loaded after mgrepl, so mgrepl is added in front, or moved there if necessary. */
static bool
preload_library(cli_setup *node, PGconn *conn)
{
	const char *given = conf_get(&node->settings, "shared_preload_libraries");
	char		list[CLI_TEXT_MAX];

	return cli_value(conn, "SELECT CASE WHEN l ~ '\\mpgaudit\\M.*\\mmgrepl\\M'"
					 " THEN regexp_replace(l, '^(.*), *([^,]*\\mmgrepl\\M[^,]*)', '\\2, \\1')"
					 " WHEN l ~ '\\mmgrepl\\M' THEN l"
					 " ELSE concat_ws(', ', 'mgrepl', nullif(trim(l), '')) END"
					 " FROM coalesce(nullif($1, ','),"
					 " current_setting('shared_preload_libraries')) l",
					 given != NULL ? given : ",", list, sizeof(list)) &&
		conf_set(&node->settings, "shared_preload_libraries", list);
}

static bool
add_server_settings(init_plan *p, PGconn *conn)
{
	cli_setup  *node = &p->node;
	char		value[CLI_TEXT_MAX];

	return preload_library(node, conn) &&
		conf_set(&node->settings, "mgrepl.database", p->database) &&
		init_show(conn, "listen_addresses", value) && cli_setup_listen(node, value, false) &&
		init_show(conn, "wal_level", value) &&
		(strcmp(value, "minimal") != 0 || cli_setup_default(node, "wal_level", "replica")) &&
		init_show(conn, "max_wal_senders", value) &&
		(strtol(value, NULL, 10) >= 2 || cli_setup_default(node, "max_wal_senders", "10"));
}

/*
 * Predicts the choice of mgrepl.bootstrap(), which also turns ssl on.  Before that, the server may
 * lack a certificate, and would not start with "--set=ssl=on".
 */
static bool
predict_tls(init_plan *p, PGconn *conn)
{
	const char *ssl = conf_get(&p->node.settings, "ssl");
	const char *conninfo = conf_get(&p->node.settings, "mgrepl.sst_conninfo");
	char		enables[2];

	if (!cli_value(conn, "SELECT $1::boolean AND current_setting('ssl_library') <> ''"
				   " AND current_setting('ssl') = 'off'", ssl != NULL ? ssl : "on", enables,
				   sizeof(enables)))
		return false;
	p->enables_tls = enables[0] == 't' &&
		(conninfo == NULL || !mg_transfer_permits_plaintext(conninfo));
	return ssl == NULL || !p->enables_tls || conf_set(&p->node.settings, "ssl", NULL);
}

bool
init_plan_complete(init_plan *p, PGconn *conn)
{
	if (!choose_further_databases(p, conn) || !choose_database(p, conn) ||
		!init_plan_add_own_settings(p) || !add_server_settings(p, conn) || !predict_tls(p, conn))
		return false;
	p->skips_checksums = p->skips_checksums || !cli_checksums_suit_init(conn);
	return true;
}
