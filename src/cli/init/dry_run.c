/*
 * cli/init/dry_run.c - see dry_run.h.
 *
 * The changes appear in the order in which init.c and bootstrap.c make them.
 */
#include "cli/init/dry_run.h"

#include <string.h>

#include "cli/init/data.h"
#include "sst/login.h"

static void
print_settings(const conf *settings)
{
	for (int i = 0; i < settings->n; i++)
		if (settings->list[i].value != NULL)
			cli_say("  set %s = '%s'", settings->list[i].name, settings->list[i].value);
}

static bool
print_invitation(const char *name, void *arg)
{
	cli_say("  invite node \"%s\"", name);
	return true;
}

static void
print_bootstrap(const init_plan *p)
{
	cli_say("  record whether clients may prepare transactions, in mgrepl.prepared_transactions");
	cli_say("  create a cluster with node \"%s\"", p->node.name);
	(void) init_plan_each_invited(p, print_invitation, NULL);
}

static bool
print_preparation(const init_plan *p, PGconn *conn)
{
	char		n_databases[2];

	if (!cli_value(conn, "SELECT count(*) FROM pg_database WHERE datname = $1", p->database,
				   n_databases, sizeof(n_databases)))
		return false;
	if (n_databases[0] == '0')
		cli_say("  create database \"%s\"", p->database);
	cli_say("  create the node's key");
	return true;
}

/* The checks have already warned of a database that does not admit this session. */
static bool
print_database(const init_plan *p, const char *name)
{
	PGconn	   *conn = init_connect(p, name, true);
	bool		good;

	cli_say("  add a capture trigger to each table of database \"%s\"", name);
	good = conn == NULL || init_print_unlogged(conn);
	PQfinish(conn);
	return good;
}

static bool
print_transfers(const init_plan *p, PGconn *conn)
{
	char		hba_file[CLI_TEXT_MAX];

	if (!init_show(conn, "hba_file", hba_file))
		return false;
	if (p->enables_tls)
		cli_say("  enable TLS, with a self-signed certificate if the server has none");
	cli_say("  create role " MG_TRANSFER_ROLE ", and admit it from %s in \"%s\"", p->networks,
			hba_file);
	return true;
}

static bool
print_databases(const init_plan *p, PGconn *conn)
{
	PGresult   *databases = init_plan_databases(p, conn);
	bool		good = databases != NULL;

	cli_say("  create extension mgrepl in database \"%s\"", p->database);
	for (int i = 0; good && i < PQntuples(databases); i++)
		good = print_database(p, PQgetvalue(databases, i, 0));
	PQclear(databases);
	return good;
}

bool
init_print_changes(const init_plan *p, PGconn *conn)
{
	cli_say("init would make these changes:");
	if (!print_preparation(p, conn))
		return false;
	print_settings(&p->node.settings);
	cli_say("  restart the server, which ends all sessions%s",
			p->skips_checksums ? "" : ", and enable data checksums meanwhile");
	if (!print_databases(p, conn) || !print_transfers(p, conn))
		return false;
	print_bootstrap(p);
	return true;
}

void
init_print_creation(const init_plan *p)
{
	cli_say("init would make these changes:");
	cli_say("  create a server in \"%s\", and configure it for mgrepl and for state transfers",
			p->node.server.pgdata);
	print_settings(&p->node.settings);
	print_bootstrap(p);
}
