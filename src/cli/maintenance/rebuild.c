/*
 * cli/maintenance/rebuild.c - replaces the data of a node by a state transfer.
 *
 * A member is drained in its turn, and keeps its vote.  Any other node may have the only copy of
 * some transactions, so it is rebuilt only with --force.  See rebuild.h for a cluster in which all
 * nodes need that.
 */
#include "cli/maintenance/rebuild.h"

#include "cli/command.h"
#include "cli/maintenance/drain.h"
#include "cli/transfer.h"
#include "core/base.h"

static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;
static cli_server server = {.timeout_s = 3600};
static bool force;
static const char *cluster = "";

static const char unable_sql[] =
"SELECT 'rebuild requires a superuser', 'Use --username.'"
" WHERE current_setting('is_superuser') = 'off'"
" UNION ALL SELECT format('mgrepl.sst_method of node \"%s\" cannot replace data', " CLI_SELF "),"
" 'Set it to basebackup.' WHERE current_setting('mgrepl.sst_method') IN ('dump', 'none')";

static const char inactive_sql[] =
"SELECT format('node \"%s\" is not an active member: %s', " CLI_SELF ", value),"
" 'It may have transactions that the cluster lacks. To discard them, use --force.'"
" FROM mgrepl.status WHERE name = 'node_state_reason'";

static const char no_donor_sql[] =
"SELECT format('node \"%s\" has no donor: %s', " CLI_SELF ","
"  coalesce(min(error), 'no other data member responds')),"
" coalesce(min(hint), 'Start another node.')"
" FROM mgrepl.check_donors() HAVING count(*) = count(error)";

/* Another node can fail during the drain, so the turn is confirmed after it. */
static int
drain_in_turn(PGconn *conn)
{
	if (!cli_no_problem(cli_query(conn, no_donor_sql, 0, NULL)) ||
		!cli_take_turn(conn, "rebuild", server.timeout_s))
		return CLI_REFUSED;
	return cli_drain_node(conn, drain_timeout_s) &&
		cli_take_turn(conn, "rebuild", server.timeout_s) ? CLI_DONE : CLI_FAILED;
}

static void
ignore_notice(void *arg, const char *message)
{
}

/* Replaces *conn by a session on the rebuilt node. */
static int
rebuild(PGconn **conn)
{
	char		nothing[1];
	bool		is_active;
	int			code;

	/* The server's notices advise the steps that follow here. */
	(void) PQsetNoticeProcessor(*conn, ignore_notice, NULL);
	if (!cli_no_problem(cli_query(*conn, unable_sql, 0, NULL)) ||
		!cli_member_is_active(*conn, &is_active) ||
		(!is_active && !force && !cli_no_problem(cli_query(*conn, inactive_sql, 0, NULL))))
		return CLI_REFUSED;
	code = is_active ? drain_in_turn(*conn) : CLI_DONE;
	if (code != CLI_DONE)
		return code;
	cli_say("rebuilding node \"%s\"", cli_member_name(*conn));
	if (cli_value(*conn, "SELECT mgrepl.rebuild('gcomm://' || nullif($1, ''))",
				  is_active ? "" : cluster, nothing, sizeof(nothing)) &&
		cli_await_transfer(*conn, cli_member_name(*conn), server.timeout_s) &&
		cli_member_reconnect(conn, server.timeout_s) &&
		cli_resume_turn(*conn) && cli_server_wait_synced(&server, *conn, cli_member_name(*conn)) &&
		cli_undrain_node(*conn))
		return CLI_DONE;
	if (cli_interrupted)
		cli_error("interrupted; a state transfer that has begun goes on in the server");
	cli_hint("See mgreplctl status on node \"%s\". If it becomes SYNCED, run mgreplctl undrain. "
			 "Otherwise repeat this command with --force and --cluster.", cli_member_name(*conn));
	return CLI_FAILED;
}

/* ---- all nodes are INCONSISTENT ---- */

typedef struct other_nodes
{
	int			n;
	PGconn	   *sessions[MG_MEMBERS_MAX];
} other_nodes;

static const char others_sql[] =
"SELECT name, btrim(a[1], '[]'), a[2] FROM mgrepl.last_view_rows(),"
" regexp_match(sql_address, '(.*):(.*)') a WHERE name <> " CLI_SELF;

static const char uuid_sql[] =
"SELECT concat(value) FROM mgrepl.status WHERE name = 'cluster_uuid'";

static const char consistent_sql[] =
"SELECT format('node \"%s\" is %s, not INCONSISTENT', " CLI_SELF ", value),"
" 'Its data may be the only intact copy. See mgreplctl doctor.'"
" FROM mgrepl.status WHERE name = 'node_state' AND value <> 'INCONSISTENT'"
" UNION ALL SELECT format('node \"%s\" belongs to another cluster', " CLI_SELF "),"
" 'Check its mgrepl.sql_address.' FROM mgrepl.status WHERE name = 'cluster_uuid' AND value <> $1";

static const char no_copy_sql[] =
"SELECT format('node \"%s\" could not copy node \"%s\": %s', " CLI_SELF ", name, error), hint"
" FROM mgrepl.last_view_rows(), mgrepl.check_donor(sql_address) WHERE name = $1";

static bool
check_other(PGconn *session, const char *source, const char *uuid)
{
	return cli_no_problem(cli_query(session, unable_sql, 0, NULL)) &&
		cli_no_problem(cli_query(session, consistent_sql, 1, &uuid)) &&
		cli_no_problem(cli_query(session, no_copy_sql, 1, &source));
}

/* Logs in to the other nodes and checks them.  The caller closes the sessions in any case. */
static bool
open_others(PGconn *conn, other_nodes *others)
{
	char		uuid[64];
	PGresult   *rows;
	bool		good;

	if (!cli_no_problem(cli_query(conn, unable_sql, 0, NULL)) ||
		!cli_value(conn, uuid_sql, NULL, uuid, sizeof(uuid)) ||
		!cli_no_problem(cli_query(conn, consistent_sql, 1, (const char *[]) {uuid})) ||
		(rows = cli_query(conn, others_sql, 0, NULL)) == NULL)
		return false;
	good = PQntuples(rows) > 0;
	if (!good)
		cli_error("node \"%s\" knows no other data node", cli_member_name(conn));
	for (int i = 0; good && i < PQntuples(rows) && i < MG_MEMBERS_MAX; i++)
	{
		PGconn	   *session = cli_member_open(conn, PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2),
											  PQgetvalue(rows, i, 0));

		others->sessions[others->n++] = session;
		good = session != NULL && check_other(session, cli_member_name(conn), uuid);
	}
	PQclear(rows);
	return good;
}

static void
close_others(other_nodes *others)
{
	for (int i = 0; i < others->n; i++)
		PQfinish(others->sessions[i]);
}

bool
cli_check_rebuild_others(PGconn *conn)
{
	other_nodes others = {0};
	bool		good = open_others(conn, &others);

	close_others(&others);
	return good;
}

/* A session can have been idle for the whole of an earlier copy, so each is renewed. */
static bool
bootstrap_and_rebuild(PGconn *conn, other_nodes *others)
{
	static char address[MG_ADDRESS_BYTES_MAX];

	if (!cli_execute(conn, "SELECT mgrepl.bootstrap(force => true)") ||
		!cli_server_wait_synced(&server, conn, cli_member_name(conn)) ||
		!cli_value(conn, "SELECT address FROM mgrepl.members WHERE is_self", NULL, address,
				   sizeof(address)))
		return false;
	force = true;
	cluster = address;
	for (int i = 0; i < others->n; i++)
		if (!cli_member_reconnect(&others->sessions[i], server.timeout_s) ||
			rebuild(&others->sessions[i]) != CLI_DONE)
		{
			cli_hint("mgreplctl doctor on each remaining node prints its step.");
			return false;
		}
	return true;
}

int
cli_rebuild_others(const cli_target *target)
{
	other_nodes others = {0};
	PGconn	   *conn;
	int			code = cli_member_connect(target, NULL, &conn);

	if (code == CLI_DONE && !open_others(conn, &others))
		code = CLI_REFUSED;
	if (code == CLI_DONE && !bootstrap_and_rebuild(conn, &others))
		code = CLI_FAILED;
	close_others(&others);
	PQfinish(conn);
	return code;
}

/* ---- the command ---- */

static int
run_rebuild(cli_target *target, const char *const *args)
{
	PGconn	   *conn;
	int			code = cli_member_connect(target, args[0], &conn);

	cli_catch_signals();
	if (code == CLI_DONE)
		code = rebuild(&conn);
	PQfinish(conn);
	return code;
}

const cli_command cli_rebuild_command = {
	"rebuild", "replaces all data of a node by a copy from another", "[OPTIONS] [CONNECTION] NODE",
	"Takes the maintenance lock, drains the node, replaces all its databases by a state transfer, "
	"waits until it is SYNCED, and undrains it.",
	.options = CLI_OPTIONS(
		{"force", 0, "also rebuild a node that is outside the cluster, and discard transactions "
			"that only it has",.flag = &force},
		{"cluster=HOST:PORT,...", 0, "replication addresses of members, for a node that is outside "
			"the cluster (default: those that it knows)",.text = &cluster},
		{"drain-timeout=S", 0, CLI_DRAIN_TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
		{"timeout=S", 0, "limit of each other wait without progress (default: 3600)",
			.number = &server.timeout_s,.min = 1,.max = 86400},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.argument = "the name of a node",.run = run_rebuild
};
