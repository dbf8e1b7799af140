/*
 * cli/inspect/doctor.c - finds what is set up so that it will hurt one day.
 *
 * The nodes report most of it themselves, in mgrepl.conditions and mgrepl.advice.  This
 * program also tests whether their addresses are reachable, and has each node make the checks of a
 * state transfer.  It compares type OIDs itself.  The commands that follow from the conditions come
 * last, as one plan (plan.h).
 */
#include "cli/command.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/inspect/group_status.h"
#include "cli/inspect/plan.h"
#include "cli/maintenance/member.h"
#include "cli/supervisor.h"
#include "core/address.h"

#define REACH_MS	2000

static int	n_findings = 0;

static void
tell(const char *node, const char *finding, const char *why, const char *remedy)
{
	printf("%s: %s\n  why: %s\n  do:  %s\n", node, finding, why, remedy);
	n_findings++;
}

static bool
is_local(const char *host)
{
	return host[0] == '/' || host[0] == '\0' || strncmp(host, "127.", 4) == 0 || strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0;
}

/* Does anything take connections there?  NULL: yes; else why not. */
static const char *
try_port(const char *host, const char *port)
{
	struct addrinfo hints = {.ai_family = AF_UNSPEC,.ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	int			error = getaddrinfo(host, port, &hints, &found);

	if (error != 0)
		return gai_strerror(error);
	error = ETIMEDOUT;
	for (struct addrinfo *a = found; a != NULL && error != 0; a = a->ai_next)
	{
		struct pollfd p = {.fd = socket(a->ai_family, a->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),.events = POLLOUT};
		socklen_t	len = sizeof(error);

		if (p.fd < 0)
		{
			error = errno;
			continue;
		}
		if (connect(p.fd, a->ai_addr, a->ai_addrlen) == 0)
			error = 0;
		else if (errno != EINPROGRESS)
			error = errno;
		else if (poll(&p, 1, REACH_MS) != 1)
			error = ETIMEDOUT;
		else if (getsockopt(p.fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
			error = errno;
		close(p.fd);
	}
	freeaddrinfo(found);
	return error == 0 ? NULL : strerror(error);
}

static const char *
try_server(const char *host, const char *port)
{
	return cli_server_answers(host, port) ? NULL : "no answer";
}

/* What is local to the nodes says nothing about a tool that is elsewhere. */
static void
try_address(const char *node, char *address, bool here, const char *(*attempt) (const char *host, const char *port),
			const char *what, const char *why, const char *remedy)
{
	char		whole[256];
	char		finding[512];
	const char *host;
	const char *port;
	const char *trouble;

	snprintf(whole, sizeof(whole), "%s", address);
	if (!mg_address_split(address, &host, &port) || (is_local(host) && !here))
		return;
	trouble = attempt(host, port);
	if (trouble == NULL)
		return;
	snprintf(finding, sizeof(finding), "%s is not reachable at %s: %s", what, whole, trouble);
	tell(node, finding, why, remedy);
}

static bool
try_members(PGconn *conn)
{
	PGresult   *members = cli_query(conn, "SELECT name, address, sql_address FROM mgrepl.members ORDER BY id", 0, NULL);
	bool		here = is_local(PQhost(conn));

	for (int i = 0; members != NULL && i < PQntuples(members); i++)
	{
		const char *node = PQgetvalue(members, i, 0);

		try_address(node, PQgetvalue(members, i, 1), here, try_port, "the node", "a node on this machine could not join through it",
					"Start that node if it is down, open the port in the firewall, or set mgrepl.node_address to an address that all nodes can reach.");
		try_address(node, PQgetvalue(members, i, 2), here, try_server, "its PostgreSQL", "a node on this machine could not use it as a donor",
					"Start that server if it is down, or check its listen_addresses, firewall and mgrepl.sql_address.");
	}
	PQclear(members);
	return members != NULL;
}

/* The columns are: node, finding, why, remedy, and whether it is a fault. */
static const char conditions_sql[] =
"SELECT coalesce(node, 'cluster'),"
" pg_catalog.concat(finding, ' in database ' || pg_catalog.quote_ident(database), ': ' || detail),"
" why || ' (condition ' || condition || ')', remedy, is_fault FROM mgrepl.conditions";

static bool
tell_conditions(PGconn *conn)
{
	PGresult   *rows = cli_query(conn, conditions_sql, 0, NULL);

	for (int i = 0; i < PQntuples(rows); i++)
	{
		const char *node = PQgetvalue(rows, i, 0);

		if (*PQgetvalue(rows, i, 4) != 't')
			cli_say("note on %s: %s", node, PQgetvalue(rows, i, 1));
		else
			tell(node, PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2), PQgetvalue(rows, i, 3));
	}
	PQclear(rows);
	return rows != NULL;
}

static bool
test(PGconn *conn, const char *sql, bool *result)
{
	char		value[2] = "";
	bool		good = cli_value(conn, sql, NULL, value, sizeof(value));

	*result = value[0] == 't';
	return good;
}

/* The results become conditions.  No login to the other members is needed.  Silent ones are reported later. */
static void
check_next_starts(PGconn *conn)
{
	PGresult   *rows = cli_exec(conn, "SELECT node FROM mgrepl.check_members() WHERE NOT checked"
							  " AND (SELECT is_primary OR node_name = node FROM mgrepl.stat_node)"
							  " AND node NOT IN (SELECT node FROM mgrepl.conditions WHERE condition = 'silent')");

	if (PQresultStatus(rows) != PGRES_TUPLES_OK)
		cli_say("the next start was not checked; run SELECT * FROM mgrepl.check_start() on each node");
	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("the next start of %s was not checked; run mgreplctl doctor on that node", PQgetvalue(rows, i, 0));
	PQclear(rows);
}

/*
 * Reports the conditions of all nodes.  Sets "out" if this node cannot ask the others for advice.
 * A server that belongs to no cluster gives its own.
 */
static bool
tell_nodes(PGconn *conn, bool *out)
{
	check_next_starts(conn);
	return tell_conditions(conn) &&
		test(conn, "SELECT EXISTS (SELECT FROM mgrepl.conditions WHERE is_self AND coalesce(database = current_database(), true) AND 'writes' = ANY (forbids))"
			 " OR NOT is_primary AND NOT EXISTS (SELECT FROM mgrepl.conditions WHERE condition = 'standalone') FROM mgrepl.stat_node", out);
}

/* Notes each backup chain that reaches the present.  The others are conditions. */
static void
note_chains(PGconn *conn)
{
	PGresult   *rows = cli_exec(conn, "SELECT node, pg_catalog.date_trunc('second', last_backup) FROM mgrepl.backup_chains"
								" WHERE state = 'continuous' ORDER BY node");

	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("note on %s: its WAL archive is continuous since its base backup of %s",
				PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
	PQclear(rows);
}

/* Prints the node's own branch if it is a forced one.  Conditions report other branches. */
static bool
tell_branch(PGconn *conn)
{
	PGresult   *r = cli_query(conn,
							  "SELECT max(value) FILTER (WHERE name = 'node_name'), max(value) FILTER (WHERE name = 'branch'),"
							  " max(value) FILTER (WHERE name = 'branch_parent'), max(value) FILTER (WHERE name = 'branch_seqno')"
							  " FROM mgrepl.status", 0, NULL);

	if (r == NULL)
		return false;
	if (!PQgetisnull(r, 0, 2))
		cli_say("%s is on branch %s, which a forced bootstrap started from branch %s at seqno %s",
				PQgetvalue(r, 0, 0), PQgetvalue(r, 0, 1), PQgetvalue(r, 0, 2), PQgetvalue(r, 0, 3));
	PQclear(r);
	return true;
}

/* A node that is no member is not in mgrepl.members, and the members answer it at this address. */
static bool
try_node_address(PGconn *conn)
{
	PGresult   *own = cli_query(conn, "SELECT node_name, a FROM mgrepl.stat_node, pg_catalog.current_setting('mgrepl.node_address') a"
								" WHERE a <> '' AND a NOT IN (SELECT address FROM mgrepl.members)", 0, NULL);

	if (own != NULL && PQntuples(own) == 1)
		try_address(PQgetvalue(own, 0, 0), PQgetvalue(own, 0, 1), is_local(PQhost(conn)), try_port, "its mgrepl.node_address",
					"the members connect to it at that address", "Correct mgrepl.node_address and restart the server, or open that port in the firewall.");
	PQclear(own);
	return own != NULL;
}

/* Through which a node that has not joined yet would do so. */
static bool
try_cluster_address(PGconn *conn)
{
	PGresult   *addresses = cli_query(conn,
									  "SELECT a, (SELECT value FROM mgrepl.status WHERE name = 'node_name')"
									  " FROM pg_catalog.unnest(pg_catalog.string_to_array(pg_catalog.regexp_replace(pg_catalog.current_setting('mgrepl.cluster_address'), '^gcomm://|[?].*$', '', 'g'), ',')) a"
									  " WHERE a NOT IN (SELECT address FROM mgrepl.members) AND a <> pg_catalog.current_setting('mgrepl.listen_address')", 0, NULL);

	for (int i = 0; addresses != NULL && i < PQntuples(addresses); i++)
		try_address(PQgetvalue(addresses, i, 1), PQgetvalue(addresses, i, 0), is_local(PQhost(conn)), try_port, "a node of mgrepl.cluster_address",
					"it cannot join through that node, or use it to find members whose addresses have changed", "Correct mgrepl.cluster_address, start that node, or open its port in the firewall.");
	PQclear(addresses);
	return addresses != NULL;
}

/* What the nodes report about their configuration.  The rows of conditions were already shown. */
static bool
take_advice(PGconn *conn)
{
	PGresult   *advice = cli_query(conn, "SELECT node, finding, why, remedy FROM mgrepl.advice"
								   " EXCEPT SELECT node, finding, why, remedy FROM mgrepl.conditions ORDER BY node, finding", 0, NULL);

	for (int i = 0; i < PQntuples(advice); i++)
		tell(PQgetvalue(advice, i, 0), PQgetvalue(advice, i, 1), PQgetvalue(advice, i, 2), PQgetvalue(advice, i, 3));
	PQclear(advice);
	return advice != NULL;
}

/* Has one node connect to its possible donors.  Reports why that could not be tested, too. */
static void
try_donors_of(const char *node, PGconn *conn)
{
	PGresult   *rows = cli_exec(conn, "SELECT donor, error, hint FROM mgrepl.check_donors() WHERE error IS NOT NULL ORDER BY donor");
	char		finding[CLI_TEXT_MAX];

	if (PQresultStatus(rows) != PGRES_TUPLES_OK)
		cli_say("the state transfer credentials of %s were not tested; run mgreplctl doctor on that node", node);
	for (int i = 0; i < PQntuples(rows); i++)
	{
		snprintf(finding, sizeof(finding), "a state transfer from %s would fail: %s", PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
		tell(node, finding, "after a long absence or a divergence, the node needs a copy of another member's data", PQgetvalue(rows, i, 2));
	}
	PQclear(rows);
}

static void
try_patches_of(const char *node, PGconn *conn)
{
	PGresult   *rows = cli_exec(conn, "SELECT patch, detail FROM mgrepl.self_test() WHERE result = 'failed'");
	char		finding[CLI_TEXT_MAX];

	if (PQresultStatus(rows) != PGRES_TUPLES_OK)
		cli_say("the self-test of %s was not run; run SELECT * FROM mgrepl.self_test() on that node", node);
	for (int i = 0; i < PQntuples(rows); i++)
	{
		snprintf(finding, sizeof(finding), "patch \"%s\" fails the self-test: %s", PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1));
		tell(node, finding, "a guarantee of mgrepl can depend on it, and the node is tested again at its next start",
			 "Return to the previous build of PostgreSQL and of its preloaded libraries, and report this result to the mgrepl project.");
	}
	PQclear(rows);
}

/* Returns NULL if the address is of no use from this machine. */
static PGconn *
connect_to_member(PGconn *conn, char *address)
{
	const char *host;
	const char *port;

	if (!mg_address_split(address, &host, &port) || (is_local(host) && !is_local(PQhost(conn))))
		return NULL;
	return cli_connect_alike(conn, host, port);
}

/* Objects that should have the same OIDs on all nodes */
typedef struct oid_kind
{
	const char *name;
	const char *query;			/* returns nspname, name and oids */
	const char *harm;
} oid_kind;

/* An array is compared with its element type, and a row type with its table. */
static const oid_kind oid_kinds[] = {
	{"type",
		"SELECT nspname::text, typname::text AS name, ARRAY[t.oid, typarray] AS oids"
		" FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace LEFT JOIN pg_class c ON c.oid = typrelid"
		" WHERE t.oid >= 16384 AND typarray <> 0 AND coalesce(relkind = 'c', true) AND nspname !~ '^(pg_temp_|mgrepl$)'",
	"a driver that caches type OIDs returns wrong values, without an error, when it uses several nodes"},
	{"table",
		"SELECT nspname::text, relname::text AS name, ARRAY[c.oid, reltype] AS oids"
		" FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace"
		" WHERE c.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND nspname !~ '^(pg_temp_|mgrepl$)'",
	"a stored OID can name another table on another node, and an advisory lock on it excludes nobody there"},
};

static PGconn *
connect_to_database(PGconn *server, const char *database)
{
	return cli_connect_alike_to(server, PQhost(server), PQport(server), database);
}

/* Runs a query of one row.  Any failure, also of the connection, gives no rows. */
static PGresult *
ask_database(PGconn *conn, const char *sql, const char *parameter)
{
	PGresult   *result;

	/* The owner of a database chooses its search_path. */
	PQclear(cli_exec(conn, "BEGIN; SET LOCAL search_path = pg_catalog"));
	result = cli_exec_params(conn, sql, parameter != NULL, &parameter);
	cli_rollback(conn);
	return result;
}

/* Both connections are to the database in this row. */
static void
compare_oids_in(const oid_kind *kind, const PGresult *databases, int row, PGconn *conn, const char *node, PGconn *other)
{
	const char *database = PQgetvalue(databases, row, 0);
	const char *self = PQgetvalue(databases, row, 1);
	const char *address = PQgetvalue(databases, row, 2);
	PGresult   *own;
	PGresult   *found;
	char		sql[1024];
	char		finding[CLI_TEXT_MAX];
	char		remedy[CLI_TEXT_MAX];

	snprintf(sql, sizeof(sql), "SELECT coalesce(json_agg(t), '[]') FROM (%s) t", kind->query);
	own = ask_database(conn, sql, NULL);
	snprintf(sql, sizeof(sql),
			 "SELECT count(*), array_to_string((array_agg(format('%%I.%%I', nspname, name)"
			 " ORDER BY nspname, name))[:5], ', ') || CASE WHEN count(*) > 5 THEN ', ...' ELSE '' END"
			 " FROM (%s) t JOIN json_to_recordset($1) o (nspname text, name text, oids oid[])"
			 " USING (nspname, name) WHERE t.oids <> o.oids", kind->query);
	found = PQntuples(own) == 1 ? ask_database(other, sql, PQgetvalue(own, 0, 0)) : NULL;
	if (PQntuples(found) != 1)
		cli_say("the %s OIDs of %s in database \"%s\" were not compared; check that this role can connect to it on all nodes",
				kind->name, node, database);
	else if (!PQgetisnull(found, 0, 1))
	{
		snprintf(finding, sizeof(finding), "%s OIDs in database \"%s\" differ from those on %s: %s (%s in all)",
				 kind->name, database, self, PQgetvalue(found, 0, 1), PQgetvalue(found, 0, 0));
		snprintf(remedy, sizeof(remedy),
				 "Repair one node at a time: set mgrepl.sst_donor to %s there, reload, "
				 "run SELECT mgrepl.rebuild('gcomm://%s'), and wait until it is SYNCED. "
				 "Then reset mgrepl.sst_donor and restart the applications.", self, address);
		tell(node, finding, kind->harm, remedy);
	}
	PQclear(found);
	PQclear(own);
}

static void
compare_oids(PGconn *conn, const char *node, PGconn *other)
{
	PGresult   *databases = PQstatus(other) != CONNECTION_OK ? NULL :
		cli_exec(conn, "SELECT datname, m.name, m.address FROM mgrepl.members m, mgrepl.databases d"
			   " JOIN pg_catalog.pg_database ON datname = d.name WHERE is_self AND replicated AND datallowconn ORDER BY 1");

	if (PQresultStatus(databases) != PGRES_TUPLES_OK)
		cli_say("the type OIDs of %s were not compared; run mgreplctl doctor with a role that can connect to all nodes", node);
	for (int i = 0; i < PQntuples(databases); i++)
	{
		PGconn	   *here = connect_to_database(conn, PQgetvalue(databases, i, 0));
		PGconn	   *there = connect_to_database(other, PQgetvalue(databases, i, 0));

		for (size_t k = 0; k < sizeof(oid_kinds) / sizeof(oid_kinds[0]); k++)
			compare_oids_in(&oid_kinds[k], databases, i, here, node, there);
		PQfinish(here);
		PQfinish(there);
	}
	PQclear(databases);
}

/* The row of the first member before `row` whose identity has the same value in this column, or -1. */
static int
first_alike(PGresult *const *identities, int row, int column)
{
	for (int i = 0; i < row; i++)
		if (PQntuples(identities[i]) == 1 &&
			strcmp(PQgetvalue(identities[i], 0, column), PQgetvalue(identities[row], 0, column)) == 0)
			return i;
	return -1;
}

/* Sets identities[row].  Of the nodes that share an identity, the first can keep it. */
static void
compare_identity(const PGresult *members, PGresult **identities, int row, PGconn *session)
{
	const char *node = PQgetvalue(members, row, 0);
	char		finding[CLI_TEXT_MAX];
	int			other;

	identities[row] = cli_exec(session, "SELECT system_identifier, timeline_id"
							 " FROM pg_catalog.pg_control_system(), pg_catalog.pg_control_checkpoint()");
	if (PQntuples(identities[row]) != 1)
		cli_say("the system identifier of %s was not compared; run mgreplctl doctor with a role that can connect to all nodes", node);
	else if ((other = first_alike(identities, row, 0)) >= 0)
	{
		snprintf(finding, sizeof(finding), "it has the same system identifier as %s", PQgetvalue(members, other, 0));
		tell(node, finding, "a standby, WAL archive or incremental backup of one node accepts the other's data, and is then corrupt",
			 "On one of the two, stop the server, run mgreplctl new-identity and start it. That node then needs a new full backup and new standbys.");
	}
	else if ((other = first_alike(identities, row, 1)) >= 0)
		cli_say("note on %s: its WAL files have the same names as those of %s; use pg_receivewal only with --slot, or run mgreplctl new-identity",
				node, PQgetvalue(members, other, 0));
}

/* Only a superuser can read the rules.  No finding, because applications may run on the node. */
static void
note_closed_hba(const char *node, PGconn *session)
{
	PGresult   *closed = cli_exec(session, "SELECT FROM pg_catalog.pg_hba_file_rules WHERE type <> 'local' AND auth_method <> 'reject'"
								" AND address !~ '^(127[.]|::1$|localhost$|samehost$)' HAVING bool_and(user_name = '{+mgrepl_transfer}')");

	if (PQntuples(closed) == 1)
		cli_say("note on %s: its pg_hba.conf admits no clients from other machines, not even mgreplctl check; see mgreplctl hba --help", node);
	PQclear(closed);
}

/* Each node has its own mgrepl.sst_conninfo, password file and catalogs. */
static bool
visit_members(PGconn *conn)
{
	PGresult   *members = cli_query(conn, "SELECT name, sql_address, is_self FROM mgrepl.members WHERE role = 'data' ORDER BY id", 0, NULL);
	PGresult   *identities[MG_MEMBERS_MAX] = {0};

	for (int i = 0; i < PQntuples(members) && i < MG_MEMBERS_MAX; i++)
	{
		bool		self = PQgetvalue(members, i, 2)[0] == 't';
		PGconn	   *session = self ? conn : connect_to_member(conn, PQgetvalue(members, i, 1));

		if (PQstatus(session) != CONNECTION_OK && PQconnectionNeedsPassword(session))
		{
			cli_error("warning: could not log in to node \"%s\" without a password", PQgetvalue(members, i, 0));
			(void) cli_member_hint_password(session);
		}
		try_donors_of(PQgetvalue(members, i, 0), session);
		try_patches_of(PQgetvalue(members, i, 0), session);
		note_closed_hba(PQgetvalue(members, i, 0), session);
		compare_identity(members, identities, i, session);
		if (self)
			continue;
		compare_oids(conn, PQgetvalue(members, i, 0), session);
		PQfinish(session);
	}
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		PQclear(identities[i]);
	PQclear(members);
	return members != NULL;
}

/* The parent of this session's backend, or 0 if that is not a process of this machine. */
static pid_t
find_postmaster(PGconn *conn)
{
	char		path[64];
	char		name[16];
	int			parent = 0;
	FILE	   *file;

	snprintf(path, sizeof(path), "/proc/%d/stat", PQbackendPID(conn));
	file = fopen(path, "re");
	if (file == NULL)
		return 0;
	if (fscanf(file, "%*d (%15[^)]) %*c %d", name, &parent) != 2 ||
		(strcmp(name, "postgres") != 0 && strcmp(name, "postmaster") != 0))
		parent = 0;
	fclose(file);
	return parent;
}

/* This comes last, because root becomes the server's user. */
static void
check_unit(PGconn *conn)
{
	static cli_server server;
	pid_t		postmaster = cli_has_systemd() ? find_postmaster(conn) : 0;
	PGresult   *row = postmaster == 0 ? NULL :
		cli_exec(conn, "SELECT node_name, setting FROM mgrepl.stat_node, pg_catalog.pg_settings WHERE name = 'data_directory'"
			   " AND pg_catalog.inet_client_addr() IS NOT DISTINCT FROM pg_catalog.inet_server_addr()");
	char		finding[CLI_TEXT_MAX];
	char		remedy[CLI_TEXT_MAX];

	if (PQntuples(row) == 1 && cli_server_locate(&server, PQgetvalue(row, 0, 1)) && server.unit.name[0] != '\0')
	{
		bool		is_inside = cli_unit_contains(server.unit.name, postmaster);

		snprintf(finding, sizeof(finding), is_inside ? "its systemd unit %s is deactivating" :
				 "it runs outside its systemd unit %s", server.unit.name);
		if (cli_supervisor_has_lost(&server, postmaster))
			tell(PQgetvalue(row, 0, 0), finding, is_inside ? "systemd will kill the server when TimeoutStopSec has passed" :
				 "systemctl and package upgrades do not stop it, and a reboot does not shut it down in order",
				 cli_supervisor_remedy(&server, remedy));
		else
			cli_supervisor_warn(&server, postmaster);
		cli_say("only the systemd unit of %s was checked; run mgreplctl doctor on each machine", PQgetvalue(row, 0, 0));
	}
	PQclear(row);
}

static int
run_doctor(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	char		n_nodes[16] = "";
	bool		good;
	bool		out;
	cli_plan   *plan = NULL;

	if (conn == NULL)
	{
		cli_hint("mgreplctl doctor on another node also reports the conditions of this one.");
		return CLI_NO_SERVER;
	}
	if (!cli_check_extension(conn))
	{
		PQfinish(conn);
		return CLI_REFUSED;
	}
	good = tell_nodes(conn, &out) && tell_branch(conn) && (out || (take_advice(conn) && visit_members(conn))) &&
		cli_groups_examine(conn, tell) &&
		try_members(conn) && try_node_address(conn) && try_cluster_address(conn) &&
		cli_value(conn, "SELECT greatest(count(*), 1) FROM mgrepl.members", NULL, n_nodes, sizeof(n_nodes));

	/* The plan does not depend on the findings, so it is also made if one of those has failed. */
	if (PQstatus(conn) == CONNECTION_OK && (plan = cli_plan_make(conn)) == NULL)
		good = false;
	if (good)
	{
		note_chains(conn);
		check_unit(conn);
	}
	if (plan != NULL)
		cli_plan_print(plan);
	PQfinish(conn);
	if (!good)
		return CLI_FAILED;
	if (n_findings == 0)
		cli_say("no problems found on %s node%s", n_nodes, strcmp(n_nodes, "1") == 0 ? "" : "s");
	return n_findings == 0 ? CLI_DONE : CLI_ADVICE;
}

const cli_command cli_doctor_command = {
	"doctor", "finds configuration problems and suggests remedies",
	"[CONNECTION]",
	"Queries all members through the node that it is connected to, and tests whether their "
	"addresses are reachable from here. It also works on a node that has not joined yet. "
	"It ends with a plan: the commands whose checks pass now, in order, each with its node. "
	"Requires membership in pg_monitor or mgrepl_admin.",
	.options = cli_connection_options,
	.run = run_doctor
};
