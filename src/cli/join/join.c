/*
 * cli/join/join.c - lets a server on this machine join a cluster.
 *
 * A new node is an empty server that calls mgrepl.join().  If it fails before it has the cluster's
 * data, it is removed again (cli/place.h).  Afterwards the directory holds a node, and a repeated
 * command only starts it.
 *
 * A former member is first closed, which survives a restart, so it never serves its old data again.
 * It then calls mgrepl.rebuild(), which keeps its configuration, its system identifier and its old
 * data.  The file that closes the node leaves with that data.
 *
 * A repeated command needs no record of its own.  The cluster knows which key has used the token,
 * and a node with that key has the cluster's data unless it is still closed or unfinished.
 */
#include <glob.h>
#include <unistd.h>

#include "cli/invite.h"
#include "cli/join/member.h"
#include "cli/join/new_server.h"
#include "cli/join/session.h"
#include "cli/tls.h"
#include "cli/transfer.h"
#include "host/log/home.h"
#include "host/net/curve.h"
#include "sst/data_files.h"

/* The server adds its own arguments of pg_basebackup, including one for each tablespace. */
#define ARGUMENTS_MAX	40

/* ---- options ---- */

static bool
is_conninfo(const char *donor_option)
{
	return strchr(donor_option, '=') != NULL || strstr(donor_option, "://") != NULL;
}

static bool
check_options(const join_plan *p)
{
	const char *members = p->invited ? "token" : p->cluster != NULL ? "cluster" : NULL;
	bool		has_server = p->target.host != NULL || p->target.port != NULL;

	if (!cli_setup_check_address(&p->node))
		return false;
	if (p->token_file != NULL && p->token.format != 0)
		cli_error("--token cannot be used when the token is an argument");
	else if (p->node.pgdata == NULL ? !p->invited : p->node.pgdata[0] == '\0')
		cli_error("join needs --pgdata=DIR, a new or empty directory, or a token");
	else if (p->replace && !p->invited)
		cli_error("--replace requires a token");
	else if (p->node.listen_address[0] == '\0' && !p->invited)
		cli_error("join needs --listen-address=HOST:PORT, the address on which the new node "
				  "listens for other nodes");
	else if (p->invited && (p->cluster != NULL || p->node.named))
		cli_error("--token cannot be used with --%s: the token specifies the members and the node "
				  "name", p->node.named ? "node-name" : "cluster");
	else if (members == NULL && p->donor == NULL)
		cli_error("join needs --token=FILE, --cluster=HOST:PORT,... or --donor=CONNINFO");
	else if (members == NULL && !p->has_one_donor)
		cli_error("--donor=%s names a member, which requires --cluster=HOST:PORT,...", p->donor);
	else if (members != NULL && p->has_one_donor)
		cli_error("--%s cannot be used when --donor is a connection string", members);
	else if (p->has_one_donor && (p->target.conninfo != NULL || has_server))
		cli_error("--dbname, --host and --port cannot be used when --donor is a connection string");
	else if (members != NULL && has_server)
		cli_error("--host and --port cannot be used with --%s: the cluster supplies the addresses "
				  "of its members", members);
	else
		return true;
	return false;
}

static bool
check_cluster(join_plan *p)
{
	const char *at;
	size_t		len;
	const char *trouble;
	char		advice[1024];

	if (p->cluster == NULL)
		return true;
	if (mg_address_options(p->cluster, true, advice, sizeof(advice)))
	{
		cli_error("warning: options in --cluster have no effect");
		cli_hint("%s Specify settings with --set=NAME=VALUE.", advice);
	}
	trouble = mg_address_list(p->cluster, p->addresses, sizeof(p->addresses), &at, &len);
	if (trouble == NULL)
		return true;
	cli_error("--cluster: \"%.*s\" is not valid: %s", (int) len, at, trouble);
	cli_hint("For example, specify --cluster=10.0.0.1:5701,10.0.0.2:5701.");
	return false;
}

/* If **args is this option of pg_basebackup, returns its value, and steps over a separate one. */
static const char *
value_of(const char *const **args, const char *option)
{
	const char *rest = **args + strlen(option);

	if (strncmp(**args, option, strlen(option)) != 0)
		return NULL;
	if (rest[0] == '\0' && (*args)[1] != NULL)
		return *++*args;
	return option[1] != '-' ? rest : rest[0] == '=' ? rest + 1 : NULL;
}

/* The server must know the directories that the copy fills, so it passes these options itself. */
static bool
sort_arguments(join_plan *p, const char *const *args)
{
	const char *value;
	int			n = 0;

	for (; *args != NULL; args++)
	{
		if ((value = value_of(&args, "--waldir")) != NULL)
			p->wal_directory = value;
		else if ((value = value_of(&args, "-T")) != NULL ||
				 (value = value_of(&args, "--tablespace-mapping")) != NULL)
		{
			if (!cli_mapping_options[0].take("tablespace-mapping", value))
				return false;
		}
		else
		{
			p->skips_sync |= strcmp(*args, "--no-sync") == 0 || strcmp(*args, "-N") == 0;
			simple_string_list_append(&p->arguments, *args);
			n++;
		}
	}
	if (n > ARGUMENTS_MAX)
		cli_error("too many arguments for pg_basebackup");
	else if (p->wal_directory != NULL && !is_absolute_path(p->wal_directory))
		cli_error("--waldir needs an absolute path");
	else
		return true;
	return false;
}

/* ---- what all nodes have in common ---- */

static int
ask_member(join_plan *p, const char *address)
{
	int			code = join_member_connect(p, address) ? join_member_describe(p, p->member) :
		CLI_NO_SERVER;

	if (code != CLI_DONE)
	{
		PQfinish(p->member);
		p->member = NULL;
	}
	return code;
}

static bool
open_main_database(join_plan *p)
{
	return join_session_open(p, join_fact_of(p, JOIN_DATABASE));
}

static void
report_old_data(const join_plan *p)
{
	char		path[CLI_PATH_MAX];
	char		mode[16] = "off";
	glob_t		kept = {0};

	(void) glob(cli_server_path(&p->node.server, MG_KEPT_DIR ".*", path), 0, NULL, &kept);
	for (size_t i = 0; i < kept.gl_pathc; i++)
		cli_say("old data is kept in \"%s\" until you remove it", kept.gl_pathv[i]);
	if (kept.gl_pathc > 0)
		(void) cli_value(p->own, "SHOW archive_mode", NULL, mode, sizeof(mode));
	if (strcmp(mode, "off") != 0)
		cli_say("this node archives its WAL, so take a new backup of it now");
	globfree(&kept);
}

/* Only a command that can be repeated leaves its lines in the access rules. */
static void
revoke_after_failure(const join_plan *p)
{
	bool		was_interrupted = cli_interrupted;

	join_session_revoke(p);
	cli_interrupted = was_interrupted;
}

/* The server has the cluster's data, and is stopped, restarting or running. */
static int
finish(join_plan *p)
{
	const cli_server *server = &p->node.server;

	if (!((cli_server_is_running(server) || cli_server_start(server)) && open_main_database(p) &&
		  join_session_await_membership(p)))
	{
		cli_hint("The data was copied completely. Correct the cause, and %s.",
				 p->invited ? "repeat this command" : "start the server");
		if (!p->invited)
			revoke_after_failure(p);
		return CLI_FAILED;
	}
	report_old_data(p);
	join_session_revoke(p);
	return CLI_DONE;
}

/* ---- a new node ---- */

/* PostgreSQL hides settings from other roles, so the node would lack its libraries, for example. */
static bool
check_rights(const join_plan *p)
{
	char		may[8];

	if (!cli_value(p->member, "SELECT pg_has_role('pg_read_all_settings', 'USAGE')", NULL, may,
				   sizeof(may)))
		return false;
	if (strcmp(may, "t") == 0)
		return true;
	cli_error("role \"%s\" may not read the donor's settings, which the new node needs",
			  PQuser(p->member));
	cli_hint("Run GRANT pg_read_all_settings TO \"%s\" on any member. Nothing was changed.",
			 PQuser(p->member));
	return false;
}

static int
find_member(join_plan *p)
{
	SimpleStringList addresses = {0};
	int			code = CLI_NO_SERVER;

	if (p->cluster == NULL)
		return ask_member(p, NULL);
	if (join_server_find_members(p, &addresses))
		for (const SimpleStringListCell *cell = addresses.head;
			 cell != NULL && code != CLI_DONE && !cli_interrupted; cell = cell->next)
			code = ask_member(p, cell->val);
	simple_string_list_destroy(&addresses);
	return code;
}

/*
 * mgrepl.join() has failed.  The cluster counts as unreachable if it has not admitted the node, or
 * if no donor has answered.  For any other failure, repeating the command will not help.
 */
static int
classify_refusal(const join_plan *p)
{
	PGresult   *row = cli_exec(p->own, "SELECT coalesce("
							   "(SELECT peer IS NULL OR peer = '' FROM mgrepl.transfer_progress"
							   " WHERE role = 'joiner'), (SELECT value ^@ 'join refused'"
							   " FROM mgrepl.status WHERE name = 'node_state_reason'), false)");
	int			code = PQntuples(row) != 1 ? CLI_FAILED :
		PQgetvalue(row, 0, 0)[0] == 't' ? CLI_NO_SERVER : CLI_REFUSED;

	PQclear(row);
	return code;
}

/* A server that an earlier run has left may still be copying.  Otherwise it is created again. */
static int
begin_copy(join_plan *p)
{
	const cli_server *server = &p->node.server;
	int			code;

	if (p->place.is_open && p->cluster != NULL && !cli_place_clear(&p->place))
		return CLI_FAILED;
	if (p->cluster != NULL && !cli_setup_try_address(&p->node, false))
		return CLI_REFUSED;
	if ((code = find_member(p)) != CLI_DONE)
		return code;
	if (!join_member_choose_address(p))
		return CLI_USAGE;
	if (!check_rights(p))
		return CLI_REFUSED;
	if (p->place.is_open && cli_server_is_running(server) && open_main_database(p) &&
		join_session_is_transferring(p))
		return CLI_DONE;
	if (!cli_place_clear(&p->place))
		return CLI_FAILED;
	if (!cli_setup_try_address(&p->node, false) || !join_server_create(p))
		return CLI_REFUSED;
	PQfinish(p->member);
	p->member = NULL;
	return join_session_call(p, "join") ? CLI_DONE : classify_refusal(p);
}

/* Waits until the server has stopped or restarted. */
static int
await_copy(join_plan *p)
{
	const cli_server *server = &p->node.server;

	if (!cli_await_transfer(p->own, p->node.name, 0))
	{
		if (!cli_interrupted)
			cli_server_show_errors(server);
		return CLI_FAILED;
	}
	if (!cli_server_wait_restart(server) && cli_interrupted)
		return CLI_FAILED;
	if (!cli_place_is_unfinished(server))
		return CLI_DONE;
	cli_error("the server has stopped or restarted without the cluster's data");
	cli_server_show_errors(server);
	return CLI_FAILED;
}

static bool
has_data(const join_plan *p)
{
	return p->place.is_open && cli_server_exists(&p->node.server) &&
		!cli_place_is_unfinished(&p->node.server);
}

/* This also runs after an interruption.  A refusal counts only if it has changed nothing. */
static int
undo(join_plan *p, int code)
{
	bool		was_interrupted = cli_interrupted;

	PQfinish(p->own);
	p->own = NULL;
	cli_interrupted = 0;
	if (!has_data(p) && cli_place_clear(&p->place))
		cli_place_restore(&p->place);
	else
		code = CLI_FAILED;
	if (has_data(p))
	{
		cli_place_report(&p->place);
		cli_hint("The data was copied completely. %s to let the node join.",
				 p->invited && p->start ? "Repeat this command" : "Start its server");
		if (!(p->invited && p->start))
			revoke_after_failure(p);
	}
	cli_interrupted = was_interrupted;
	return was_interrupted ? CLI_FAILED : code;
}

static int
create_node(join_plan *p)
{
	int			code = begin_copy(p);

	if (code == CLI_DONE)
		code = await_copy(p);
	if (code != CLI_DONE)
		return undo(p, code);
	cli_place_report(&p->place);
	if (p->start)
		return finish(p);
	join_session_revoke(p);
	cli_say("node \"%s\" is ready in \"%s\": start it soon, and it joins automatically",
			p->node.name, p->node.server.pgdata);
	return CLI_DONE;
}

/* ---- a directory that holds a node ---- */

static int
refuse_node(const cli_server *server)
{
	cli_error("directory \"%s\" is not empty: it holds a node", server->pgdata);
	cli_hint("To replace that node's data, as after a restore of its cluster, use a token and "
			 "--replace. Otherwise specify a new directory. Nothing was changed.");
	return CLI_REFUSED;
}

/* Is the key that has used the token the public half of this node's? */
static bool
has_used_token(const join_plan *p)
{
	const cli_server *server = &p->node.server;
	mg_credentials credentials = {.n = 0};
	char		setting[CLI_PATH_MAX];
	char		path[CLI_PATH_MAX];
	char		reason[MG_REASON_BYTES_MAX];
	uint8_t		key[MG_KEY_BYTES];
	char		text[MG_KEY_TEXT_BYTES] = "none";
	const char *file = join_own_setting(server, "mgrepl.key_file", MG_OWN_KEY_FILE, setting);

	if (file[0] != '/')
		file = cli_server_path(server, file, path);
	if (mg_credentials_read_secret(&credentials, file, reason) == MG_OK &&
		mg_curve_public_key(credentials.secret, key))
		mg_key_format(key, text);
	explicit_bzero(credentials.secret, sizeof(credentials.secret));
	return strcmp(text, join_fact_of(p, JOIN_INVITED_KEY)) == 0;
}

static bool
check_setting(const join_plan *p, const char *name, const char *fallback, join_fact fact,
			  const char *hint)
{
	char		buffer[CLI_PATH_MAX];
	const char *own = join_own_setting(&p->node.server, name, fallback, buffer);

	if (strcmp(own, join_fact_of(p, fact)) == 0)
		return true;
	if (cli_interrupted)
		return false;
	cli_error("the token requires %s = '%s', but this node has '%s'", name, join_fact_of(p, fact),
			  own);
	cli_hint("%s Nothing was changed.", hint);
	return false;
}

/* mgrepl.rebuild() tests the same, but only after the node has been closed. */
static bool
check_token_fits(const join_plan *p, bool is_used_here)
{
	static const char hint[] = "Check that the token comes from the right cluster.";
	char		host[MG_NAME_BYTES_MAX] = "";

	(void) gethostname(host, sizeof(host) - 1);
	if (!check_setting(p, "mgrepl.node_name", host, JOIN_INVITED_NAME,
					   "Use this node's token, or create one with mgreplctl invite on a member.") ||
		!check_setting(p, "mgrepl.cluster_name", "mgrepl", JOIN_CLUSTER_NAME, hint) ||
		!check_setting(p, "mgrepl.database", "postgres", JOIN_DATABASE, hint))
		return false;
	if (is_used_here || strcmp(join_fact_of(p, JOIN_INVITED_IS_MEMBER), "f") == 0)
		return true;
	cli_error("node \"%s\" is a member of the token's cluster already", p->node.name);
	cli_hint("To replace the data of a member, use mgreplctl rebuild. Nothing was changed.");
	return false;
}

static bool
is_closed(const join_plan *p)
{
	return cli_server_has_file(&p->node.server, MG_CLOSED_FILE);
}

static bool
close_node(const join_plan *p)
{
	char		path[CLI_PATH_MAX];

	cli_say("closing node \"%s\" to clients", p->node.name);
	if (p->own == NULL)
	{
		if (cli_write_file(cli_server_path(&p->node.server, MG_CLOSED_FILE, path), "", 0, 0600))
			return true;
		cli_error("could not write file \"%s\": %m", path);
		return false;
	}
	if (cli_execute(p->own, "SELECT mgrepl.close_for_restore("
					"split_part(mgrepl.gtid(), ':', 1)::uuid)"))
		return true;
	cli_hint("The node may still serve its old data. If the error persists, stop its server and "
			 "repeat this command.");
	return false;
}

static bool
start_closed_node(join_plan *p)
{
	if (cli_server_start(&p->node.server))
		return open_main_database(p);
	if (!cli_interrupted)
		cli_hint("If the data is damaged, move the contents of \"%s\" elsewhere, and repeat this "
				 "command, which then creates a new node.", p->node.server.pgdata);
	return false;
}

/* The transfer that an interrupted run has begun may still be going on. */
static bool
replace_data(join_plan *p, bool is_used_here)
{
	if (p->own == NULL && !start_closed_node(p))
		return false;
	if (!is_closed(p))
		return true;			/* the start has installed a complete copy */
	cli_say("replacing the data of node \"%s\"", p->node.name);
	if (!((is_used_here && join_session_is_transferring(p)) || join_session_call(p, "rebuild")) ||
		!cli_await_transfer(p->own, p->node.name, p->node.server.timeout_s) ||
		!open_main_database(p))
		return false;
	if (is_closed(p))
		cli_error("the server of node \"%s\" has restarted without the new data", p->node.name);
	return !is_closed(p);
}

/*
 * A token's login ends when its node is SYNCED.  Such a node has the invitation in its own data, so
 * it is asked first.  Reports no error.
 */
static bool
ask_own_server(join_plan *p)
{
	const cli_server *server = &p->node.server;
	char		buffer[CLI_PATH_MAX];
	const char *database;
	cli_refusal ignored;
	bool		found;

	if (is_closed(p) || !cli_server_is_running(server) || !cli_server_is_ready(server))
		return false;
	database = join_own_setting(server, "mgrepl.database", "postgres", buffer);
	cli_capture_errors(&ignored);
	found = join_session_open(p, database) && join_member_describe(p, p->own) == CLI_DONE;
	cli_capture_errors(NULL);
	return found;
}

/*
 * Only a restart installs new data, so the test for it is made while the server is stopped or has a
 * session open.
 */
static int
join_existing_node(join_plan *p)
{
	const cli_server *server = &p->node.server;
	int			code = ask_own_server(p) ? CLI_DONE : ask_member(p, NULL);
	bool		is_used_here;

	if (code != CLI_DONE)
		return code;
	is_used_here = has_used_token(p);
	if (!is_used_here && !p->replace)
		return refuse_node(server);
	if (!check_token_fits(p, is_used_here))
		return CLI_REFUSED;
	if (cli_server_is_running(server) && !open_main_database(p))
		return CLI_NO_SERVER;
	if (is_used_here && !is_closed(p))
		return finish(p);
	if (!p->replace)
		return refuse_node(server);
	if (cli_interrupted || !close_node(p))
		return CLI_FAILED;
	if (replace_data(p, is_used_here))
		return finish(p);
	cli_hint("%sRepeat this command to continue.",
			 is_closed(p) ? "The node stays closed to clients. " : "");
	return CLI_FAILED;
}

/* ---- the command ---- */

/* The same command is used on old and new machines, so the options of a new node are no error. */
static int
join_node_in_directory(join_plan *p)
{
	const cli_setup *node = &p->node;

	if (!p->invited || !(p->start || p->replace))
		return refuse_node(&node->server);
	if (p->replace && (node->settings.n > 0 || node->n_mappings > 0 || p->donor != NULL ||
					   node->listen_address[0] != '\0' || node->node_address[0] != '\0' ||
					   node->sql_address[0] != '\0' || p->arguments.head != NULL ||
					   p->wal_directory != NULL))
		cli_error("warning: the node keeps its configuration, and ignores options for a new node");
	return join_existing_node(p);
}

static int
join_in_directory(join_plan *p)
{
	cli_server *server = &p->node.server;

	p->place.server = server;
	if (!cli_place_lock(&p->place))
		return CLI_REFUSED;
	if (cli_server_has_file(server, "standby.signal"))
	{
		cli_error("directory \"%s\" is not empty: it holds a standby", server->pgdata);
		cli_hint("A standby of a member becomes a node without a new copy: promote it, and run "
				 "SELECT mgrepl.join('TOKEN') on it. See \"From streaming replication\" in the "
				 "manual. Nothing was changed.");
		return CLI_REFUSED;
	}
	if (cli_server_exists(server) && cli_server_has_file(server, MG_LAST_VIEW_FILE))
		return join_node_in_directory(p);
	if (cli_place_is_unfinished(server))
		cli_place_adopt(&p->place);
	else if (!cli_place_check_directory(&p->place, p->invited))
		return CLI_REFUSED;
	p->major = cli_place_major(server->bindir);
	return p->major > 0 ? create_node(p) : CLI_REFUSED;
}

static join_plan p = {.cluster_name = "mgrepl"};

/* Other users can see the command line, so the token is erased from it at once. */
static bool
take_token(char *argument)
{
	size_t		len = strlen(argument);
	bool		good = mg_token_parse(argument, &p.token);

	memset(argument, 'x', len);
	if (!good)
	{
		cli_error("invalid invitation token");
		cli_hint("The token is incomplete, was mistyped or altered, or was created by a later "
				 "version of mgrepl.");
	}
	p.invited = p.start = true;
	return good;
}

static int
run_join(cli_target *target, const char *const *args)
{
	int			code;

	if (!sort_arguments(&p, args))
		return cli_usage();
	cli_setup_init(&p.node);
	p.target = *target;
	p.has_one_donor = p.donor != NULL && is_conninfo(p.donor);
	if (!check_options(&p) || !check_cluster(&p))
		return cli_usage();
	if (!cli_server_locate(&p.node.server, p.node.pgdata) ||
		(p.token_file != NULL && !cli_token_read(p.token_file, &p.token)))
		return CLI_USAGE;
	if (p.token.format == MG_TOKEN_FORMAT_TLS)
		cli_tls_require_binding(&p.target);
	cli_catch_signals();
	code = join_in_directory(&p);
	if (code != CLI_DONE && cli_interrupted)
		cli_error("the join was interrupted");
	PQfinish(p.own);
	PQfinish(p.member);
	PQclear(p.facts);
	conf_free(&p.node.settings);
	return code;
}

const cli_command cli_join_command = {
	"join", "creates a new node from a member's data",
	"TOKEN [OPTIONS] [-- OPTIONS OF pg_basebackup]\n"
	"--token=FILE [OPTIONS]\n"
	"--cluster=HOST:PORT,... --pgdata=DIR --listen-address=H:P [OPTIONS]",
	"TOKEN comes from mgreplctl init or invite, and specifies the members and the node name. The "
	"first form implies --start.",
	.options = CLI_OPTIONS(
		{"pgdata=DIR", 'D', "the new data directory: absent or empty (default: PGDATA, else that "
			"of the only Debian cluster, if it is unused)",.text = &cli_setup_given.pgdata},
		{"listen-address=H:P", 0, "address for replication traffic (default: the one from which "
			"this machine reaches the cluster)",.take = cli_setup_take_address},
		{"token=FILE", 0, "read the token from FILE (\"-\": standard input)",
			.text = &p.token_file,.flag = &p.invited},
		{"start", 0, "keep the server running and wait until it is SYNCED",.flag = &p.start},
		{"replace", 0, "if the directory holds a node, as after a restore, replace its data and "
			"keep the old data",.flag = &p.replace},
		{"cluster=H:P,...", 0, "addresses of members (gcomm://... is allowed); one of them names "
			"the donors",.text = &p.cluster},
		{"cluster-name=NAME", 0, "name of the cluster (default: mgrepl)",.text = &p.cluster_name},
		{"donor=NAME,...", 0, "members to try first, in this order; without --cluster, the "
			"connection string of a single donor",.text = &p.donor},
		{.include = cli_mapping_options},
		{.include = cli_member_options},
		{.include = cli_server_options},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.passes_to = "pg_basebackup",.take_token = take_token,.run = run_join
};
