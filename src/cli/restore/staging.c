/*
 * cli/restore/staging.c - see staging.h.
 *
 * The catalogs are changed before the bootstrap, because a member applies the cluster's settings.
 * The library keeps this server isolated, but not a node that joins it later.  So the catalogs also
 * lose the addresses of publishers and of foreign PostgreSQL servers.
 */
#include "cli/restore/staging.h"

#include "cli/identity.h"
#include "cli/invite.h"
#include "cli/restore/isolation.h"
#include "cli/restore/password.h"
#include "cli/restore/recovery.h"
#include "cli/restore/sharding.h"
#include "cli/restore/target.h"
#include "core/address.h"
#include "host/net/credentials.h"
#include "sst/settings.h"

#define STAGING_NAME	"staging"
#define NOWHERE			"/nonexistent"	/* as a host, this is a directory without a socket */

/* The foreign-data wrappers whose servers have the options of libpq */
#define LIBPQ_WRAPPERS	"('postgres_fdw', 'dblink_fdw')"

/* From PostgreSQL 16 on, a subscription needs a password unless a superuser owns it. */
static const char disconnect_sql[] =
"SELECT format('ALTER SUBSCRIPTION %I CONNECTION ''host=" NOWHERE " password=none''', subname)"
" FROM pg_subscription"
" WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
" UNION ALL SELECT format('ALTER SERVER %I OPTIONS (%s ADD host ''" NOWHERE "'')', srvname,"
"  (SELECT string_agg(format('DROP %I,', option_name), '') FROM pg_options_to_table(srvoptions)"
"   WHERE option_name IN ('host', 'hostaddr', 'port', 'service')))"
" FROM pg_foreign_server s JOIN pg_foreign_data_wrapper w ON w.oid = s.srvfdw"
" WHERE fdwname IN " LIBPQ_WRAPPERS;

/* These statements change only this server, which is not a member yet. */
static bool
begin_local_changes(PGconn *conn)
{
	return cli_execute(conn, "SELECT pg_catalog.set_config(n, v, false) FROM (VALUES"
					   " ('search_path', 'pg_catalog'), ('session_replication_role', 'replica'),"
					   " ('mgrepl.replicate', 'off'), ('mgrepl.dirty_reads', 'on'),"
					   " ('mgrepl.forward_ddl', 'off')) s (n, v)");
}

static bool
disconnect_database(PGconn *first, const char *database)
{
	PGconn	   *conn = cli_connect_database(first, database, "mgreplctl restore");
	bool		good = conn != NULL && begin_local_changes(conn) &&
		cli_execute_rows(conn, cli_query(conn, disconnect_sql, 0, NULL));

	PQfinish(conn);
	return good;
}

static bool
allow_connections(PGconn *conn, const char *database, bool allows)
{
	const char *sql = "SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS %s', $1::text, $2::text)";
	const char *values[] = {database, allows ? "true" : "false"};

	return cli_execute_rows(conn, cli_query(conn, sql, 2, values));
}

/*
 * Opens a database with ALLOW_CONNECTIONS false for the time of the changes.  A failure to open it
 * only causes a warning, because the server may be completing a DROP DATABASE.
 */
static bool
disconnect_closed_database(PGconn *conn, const char *database)
{
	if (allow_connections(conn, database, true))
		return disconnect_database(conn, database) && allow_connections(conn, database, false);
	cli_error("warning: the subscriptions and foreign servers of database \"%s\" are unchanged",
			  database);
	return !cli_interrupted;
}

/*
 * Disconnects the subscriptions and foreign servers of all databases.  Skips template0, invalid
 * databases, and closed ones whose files do not exist yet, which have no tablespace.
 */
static bool
disconnect_databases(PGconn *conn)
{
	PGresult   *rows = cli_query(conn, "SELECT datname, datallowconn FROM pg_database"
								 " WHERE datconnlimit <> -2 AND (datallowconn OR"
								 " datname <> 'template0' AND dattablespace <> 0)", 0, NULL);
	bool		good = rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
	{
		const char *name = PQgetvalue(rows, i, 0);

		good = PQgetvalue(rows, i, 1)[0] == 't' ? disconnect_database(conn, name) :
			disconnect_closed_database(conn, name);
	}
	PQclear(rows);
	return good;
}

/* A cluster setting would replace the line of the same name in postgresql.auto.conf. */
static bool
remove_cluster_settings(PGconn *conn, const conf *settings)
{
	const char *sql = "SELECT format('ALTER ROLE %I RESET %I', rolname, name)"
		" FROM pg_roles, unnest(rolconfig) entry, split_part(entry, '=', 1) name"
		" WHERE rolname = '" MG_ENTRY_ROLE "' AND name = '" MG_ENTRY_PREFIX "' || lower($1)";

	for (int i = 0; i < settings->n; i++)
	{
		const char *name = settings->list[i].name;

		if (settings->list[i].value != NULL &&
			!cli_execute_rows(conn, cli_query(conn, sql, 1, &name)))
			return false;
	}
	return true;
}

/* The copy forgets the archive's address.  Subscriptions that are created later can run. */
static bool
write_identity(cli_restore *p)
{
	cli_setup  *node = &p->node;
	char		path[CLI_PATH_MAX];
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	bool		good = cli_secret_of(cli_server_path(&node->server, MG_OWN_KEY_FILE, path), secret,
									 key) == CLI_DONE;

	explicit_bzero(secret, sizeof(secret));
	if (!node->named)
		snprintf(node->name, sizeof(node->name), STAGING_NAME);
	for (const conf_setting *s = p->recovery.list; s < p->recovery.list + p->recovery.n; s++)
		if (cli_recovery_is_setting(s->name))
			good = good && conf_set(&node->settings, s->name, NULL);
	return good && conf_set(&node->settings, "mgrepl.node_name", node->name) &&
		cli_setup_default(node, "mgrepl.cluster_name", STAGING_NAME) &&
		conf_write(node->server.pgdata, &node->settings) &&
		cli_identity_request(&node->server) && cli_isolation_keep_for_staging(&node->server);
}

/* The original's nodes lose their keys here, and the copy loses their transfer password. */
static bool
replace_credentials(const cli_restore *p, PGconn *conn)
{
	mg_login	old;
	bool		has_password = cli_password_read(p->node.server.pgdata, &old);
	const char *sql = "SELECT DISTINCT format('SELECT mgrepl.expel(%L)', name)"
		" FROM mgrepl.known_keys() WHERE NOT own AND name <> current_setting('mgrepl.node_name')";

	return cli_execute_rows(conn, cli_query(conn, sql, 0, NULL)) &&
		(!has_password || cli_password_set(&p->node.server, conn, NULL));
}

static bool
form_cluster(const cli_restore *p)
{
	char		address[MG_ADDRESS_BYTES_MAX + sizeof(MG_GCOMM_SCHEME)];
	PGconn	   *conn = cli_recovery_connect(p);
	bool		good;

	snprintf(address, sizeof(address), MG_GCOMM_SCHEME "%s", cli_setup_address(&p->node));

	/* The notice about the branch's rank does not apply to a cluster with its own name. */
	good = conn != NULL && cli_execute(conn, "SET client_min_messages = warning") &&
		cli_recovery_bootstrap(p, conn, address) && replace_credentials(p, conn);
	if (good)
		cli_say("The server is running on port %s, as a separate cluster that accepts writes. It "
				"stays isolated: it does not archive, runs no pg_cron job or other extension's "
				"worker, and uses no foreign server. Its subscriptions are disabled.",
				PQport(conn));
	if (good)
		cli_sharding_explain_restore(p, conn);
	PQfinish(conn);
	return good;
}

bool
cli_staging_convert(cli_restore *p, PGconn *conn)
{
	cli_server *server = &p->node.server;

	return begin_local_changes(conn) && disconnect_databases(conn) &&
		remove_cluster_settings(conn, &p->recovery) &&
		remove_cluster_settings(conn, &p->node.settings) && cli_server_stop(server) &&
		write_identity(p) && cli_server_start(server) && cli_server_wait_ready(server, true) &&
		form_cluster(p);
}
