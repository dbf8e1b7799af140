/*
 * cli/restore/in_place.c - see in_place.h.
 *
 * The server is started twice.  It first recovers in isolation, so that a failed attempt leaves no
 * trace in the archive or the cluster.  It then starts with the node's configuration, and becomes
 * the only member of a new branch, which outranks that of the old cluster.
 */
#include "cli/restore/in_place.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/identity.h"
#include "cli/invite.h"
#include "cli/restore/archive.h"
#include "cli/restore/evidence.h"
#include "cli/restore/files.h"
#include "cli/restore/local_node.h"
#include "cli/restore/members.h"
#include "cli/restore/password.h"
#include "cli/restore/recovery.h"
#include "cli/restore/sharding.h"
#include "cli/restore/target.h"
#include "cli/supervisor.h"
#include "core/address.h"
#include "core/text.h"
#include "host/log/home.h"
#include "host/os/statefile.h"

typedef struct attempt
{
	cli_restore *plan;
	cli_server *server;
	cli_local_node local;
	cli_old_members members;
	PGconn	   *own;			/* a session on the local node before it is stopped, or NULL */
	PGconn	   *source;			/* on the node that was backed up, or NULL; may equal `own` */
	bool		was_running;
	bool		was_open;		/* this command has closed the local node */
	bool		was_closed;		/* an earlier command has */
	bool		has_new_data;	/* the backup has replaced all old entries */
	bool		has_password;
	mg_login	login;			/* of state transfers, as the other nodes are likely to have it */
} attempt;

/* ---- before any change ---- */

/* Calls `visit` for each name of --invite, until one call returns false. */
static bool
visit_invited(attempt *a, PGconn *conn, bool (*visit) (attempt *, PGconn *, const char *))
{
	char		copy[CLI_TEXT_MAX];
	char	   *list = copy;

	snprintf(copy, sizeof(copy), "%s", a->plan->invite);
	for (char *name; (name = strsep(&list, ",")) != NULL;)
	{
		name += mg_text_indent(name);
		name[mg_text_trimmed_length(name)] = '\0';
		if (name[0] != '\0' && !visit(a, conn, name))
			return false;
	}
	return true;
}

static bool
check_invited(attempt *a, PGconn *conn, const char *name)
{
	if (strcmp(name, a->plan->node.name) != 0)
		return cli_setup_check_name("invite", name);
	cli_error("--invite: \"%s\" is the name of this node", name);
	return false;
}

/* The lock ends with this process.  A second command would undo the work of the first. */
static bool
lock_directory(const cli_server *server)
{
	int			fd;

	(void) mkdir(server->pgdata, 0700);
	fd = open(server->pgdata, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		cli_error("could not open directory \"%s\": %s", server->pgdata, strerror(errno));
	else if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
		cli_error("another restore is running in \"%s\"", server->pgdata);
	else
		return true;
	return false;
}

/* A unit may be about to restart a server that has failed. */
static bool
stop_server(cli_server *server)
{
	mg_program	program = {0};

	if (cli_server_is_running(server))
		return cli_server_stop(server);
	if (cli_supervisor_uses_unit(server))
		(void) cli_systemctl(CLI_UNIT_STOP, server->unit.name, &program);
	return true;
}

/* After a reboot during the copy, the old node may be serving again, and it must not be stopped. */
static bool
undo_earlier_attempt(cli_server *server)
{
	if (!cli_old_data_is_pending(server))
		return true;
	cli_say("undoing a restore that did not finish");
	if (cli_old_data_is_in_place(server))
		return cli_old_data_put_back(server, true);
	if (!stop_server(server) || !cli_old_data_put_back(server, true))
		return false;
	cli_say("the old data is in place again, and its server is stopped");
	return true;
}

/* A local node that does not answer is only stopped.  It is the source if it was backed up. */
static int
connect_to_source(attempt *a)
{
	const cli_restore *p = a->plan;
	cli_target	target = p->target;
	PGresult   *problems;

	target.quiet = true;
	if (a->was_running && a->local.scope == CLI_REPLACE_DATA)
		a->own = cli_server_connect(a->server, &target);
	if (p->source != NULL)
		return cli_archive_connect(p->source, p->backup, &a->source);
	if (a->own == NULL && a->was_running && a->local.scope == CLI_REPLACE_DATA)
	{
		cli_error("could not connect to the local node: %s", cli_connect_failure);
		cli_hint("Specify a superuser with --username, or stop the server first.");
		return CLI_NO_SERVER;
	}
	if (a->own != NULL && a->local.is_backed_up)
	{
		problems = cli_archive_problems(a->own, p->backup);
		a->source = problems != NULL && PQntuples(problems) == 0 ? a->own : NULL;
		PQclear(problems);
	}
	return CLI_DONE;
}

/* Without a session on the local node, only its files show that its archiving is behind. */
static bool
check_local_archiving(const attempt *a)
{
	if (a->source != NULL || a->plan->has_target || a->plan->accepts_earlier_end ||
		a->local.scope != CLI_REPLACE_DATA || !a->local.is_backed_up ||
		!cli_identity_has_unarchived_wal(a->server))
		return true;
	cli_error("the local node has WAL that is not archived");
	cli_hint("Start its server, and repair its archiving. To accept the loss of the commits that "
			 "are not archived, add --earlier-end.");
	return false;
}

/* The check of the archive looks for a target, so only the archive's end depends on this step. */
static bool
archive_current_wal(attempt *a)
{
	cli_restore *p = a->plan;

	if (a->source == NULL || cli_archive_current_wal(p, a->source))
		return true;
	if (cli_interrupted)
		return false;
	if (!p->has_target && !p->accepts_earlier_end)
	{
		cli_hint("To accept the loss of the commits that are not archived, add --earlier-end.");
		return false;
	}
	cli_say("continuing with the WAL that is archived");
	if (a->source != a->own)
		PQfinish(a->source);
	a->source = NULL;
	return true;
}

static int
check_plan(attempt *a)
{
	cli_restore *p = a->plan;
	int			code;

	if (!cli_local_node_examine(p, &a->local) || !cli_target_plan(p, a->local.config) ||
		!cli_recovery_plan(p) || (p->invite != NULL && !visit_invited(a, NULL, check_invited)) ||
		(a->was_running && !cli_supervisor_check_stop(a->server, cli_server_pid(a->server))))
		return CLI_REFUSED;
	if (strcmp(conf_get(&p->recovery, "recovery_target_action"), "promote") != 0)
	{
		cli_error("--in-place requires recovery_target_action = promote");
		return CLI_REFUSED;
	}
	a->members.config = a->local.config;
	if (a->local.scope == CLI_REPLACE_DATA)
		a->members.local_name = cli_saved_get(&a->local.own, "mgrepl.node_name", p->node.name);
	if (!cli_members_find(p, &a->members))
		return CLI_REFUSED;
	a->has_password = cli_password_read(a->server->pgdata, &a->login) ||
		cli_password_read(p->backup, &a->login);
	code = connect_to_source(a);
	if (code != CLI_DONE)
		return code;
	if (!check_local_archiving(a))
		return CLI_REFUSED;
	if (!archive_current_wal(a))
		return CLI_FAILED;
	return cli_evidence_check(p) ? CLI_DONE : CLI_REFUSED;
}

/* ---- the old cluster ---- */

/* Without the function, as in release 1.6, the node's clients continue until it is stopped. */
static bool
close_local_node(attempt *a)
{
	char		value[CLI_NAME_BYTES] = "t";
	bool		good;

	if (a->own == NULL || a->members.cluster[0] == '\0' ||
		!cli_value(a->own, "SELECT 't' WHERE pg_catalog.to_regproc('mgrepl.close_for_restore')"
				   " IS NOT NULL AND mgrepl.gtid() IS NOT NULL", NULL, value, sizeof(value)))
		return !cli_interrupted;
	if (!cli_members_note_branch(a->own, &a->members))
		return false;
	good = cli_value(a->own, "SELECT mgrepl.close_for_restore($1)", a->members.cluster, value,
					 sizeof(value));
	a->was_open = value[0] == 't';
	a->was_closed = !a->was_open;
	if (!good)
		cli_hint("Stop the local server, and repeat this command.");
	return good;
}

/*
 * Without a target, the archive must get the commits up to the closing.  An unused server is
 * stopped first, because a new machine may have the address of a member.
 */
static int
shut_down_cluster(attempt *a)
{
	if (a->local.scope == CLI_REPLACE_ALL && !stop_server(a->server))
		return CLI_FAILED;
	if (!cli_members_close(a->plan, &a->members))
		return CLI_REFUSED;
	return close_local_node(a) &&
		(a->plan->has_target || (archive_current_wal(a) && cli_evidence_check(a->plan))) &&
		!cli_interrupted && stop_server(a->server) ? CLI_DONE : CLI_FAILED;
}

static void
reopen_local_node(const attempt *a)
{
	PGconn	   *conn = cli_server_wait_ready(a->server, true) ?
		cli_server_connect(a->server, &a->plan->target) : NULL;

	if (conn == NULL || !cli_execute(conn, "SELECT mgrepl.reopen()"))
		cli_hint("This node is closed. When its server runs, run SELECT mgrepl.reopen() there.");
	PQfinish(conn);
}

/* Returns the machine and the cluster to their state before the command. */
static void
undo(attempt *a)
{
	cli_server *server = a->server;
	bool		has_old_data = true;

	cli_interrupted = 0;
	if (cli_old_data_is_pending(server))
	{
		has_old_data = stop_server(server);
		if (a->has_new_data)
			cli_files_find_new_places(a->plan);
		has_old_data = has_old_data && cli_old_data_put_back(server, false);
		if (has_old_data)
		{
			cli_files_clear_places(a->plan);
			cli_local_node_revert(a->plan, &a->local);
		}
	}

	/* A shutdown continues after an interruption. */
	if (has_old_data && a->was_running && !cli_server_is_ready(server) && stop_server(server))
	{
		server->was_stopped = true;
		(void) cli_server_start(server);
	}
	if (has_old_data && a->was_open)
		reopen_local_node(a);
	if (a->was_closed)
		cli_hint("This node stays closed from an earlier restore. To abandon that, run SELECT "
				 "mgrepl.reopen() here.");
	cli_members_reopen(a->plan, &a->members);
	if (!has_old_data)
		cli_hint("This node's old data is not in place. Repeat this command.");
	else if (a->local.scope == CLI_REPLACE_SETTINGS)
		cli_hint("If recovery has begun, restore the files again before you repeat this command.");
	else
		cli_hint("The data was not replaced.");
}

/* ---- recovery ---- */

static bool
install_backup(attempt *a)
{
	cli_restore *p = a->plan;
	cli_server *server = a->server;
	char		incoming[CLI_PATH_MAX];
	char		path[CLI_PATH_MAX];

	if (!cli_old_data_begin(server, incoming) ||
		(a->local.scope != CLI_REPLACE_SETTINGS && !cli_files_copy(p, incoming)) ||
		!cli_local_node_prepare(p, &a->local, incoming) ||
		!cli_old_data_replace(server, a->local.scope))
		return false;
	a->has_new_data = a->local.scope != CLI_REPLACE_SETTINGS;
	if (a->local.scope == CLI_REPLACE_ALL)
		(void) chmod(server->pgdata, 0700);

	/* An existing node is started with the arguments that it had last. */
	server->was_stopped = a->local.scope == CLI_REPLACE_DATA &&
		access(cli_server_path(server, "postmaster.opts", path), F_OK) == 0;
	return cli_local_node_configure(p, &a->local) && cli_recovery_request(p) && !cli_interrupted &&
		cli_old_data_activate(server);
}

static bool
recover(attempt *a)
{
	PGconn	   *conn;
	bool		good;

	if (!cli_evidence_check_deferred(a->plan) || !cli_recovery_run(a->plan))
		return false;
	conn = cli_recovery_connect(a->plan);
	good = conn != NULL && cli_recovery_report(a->plan, conn) &&
		cli_evidence_check_reached(a->plan, conn) && cli_recovery_keep_history(a->plan, conn);
	PQfinish(conn);
	return good && cli_server_stop(a->server) && !cli_interrupted;
}

/* ---- the new cluster ---- */

/* A cluster without keys has no tokens. */
static bool
print_join_command(attempt *a, PGconn *conn, const char *name)
{
	char		has_keys[8];

	if (!cli_value(conn, "SELECT EXISTS (SELECT FROM mgrepl.known_keys())", NULL, has_keys,
				   sizeof(has_keys)))
		return false;
	if (has_keys[0] == 't')
		return cli_print_join_command(conn, name, "--replace");
	cli_say("\nTo add node \"%s\", run this on it:", name);
	printf("%sSELECT mgrepl.rebuild('" MG_GCOMM_SCHEME "%s');\n", cli_quiet ? "" : "  ",
		   cli_setup_address(&a->plan->node));
	return true;
}

static bool
print_join_commands(attempt *a, PGconn *conn)
{
	const cli_old_members *members = &a->members;

	if (a->plan->invite != NULL)
		return visit_invited(a, conn, print_join_command);
	for (const cli_old_member *m = members->list; m < members->list + members->n; m++)
	{
		if (m->is_arbitrator)
			cli_say("\nStop arbitrator \"%s\", and empty its data_dir. Start it when the other "
					"nodes have joined.", m->name);
		else if (!m->is_foreign && strcmp(m->name, a->plan->node.name) != 0 &&
				 !print_join_command(a, conn, m->name))
			return false;
	}
	return true;
}

static const char remarks_sql[] =
"SELECT remark FROM (VALUES"
" (current_setting('archive_mode') <> 'off',"
"  'Take a new backup now: earlier ones cannot be recovered past this restore.'),"
" (current_setting('archive_mode') <> 'off' AND NOT $1::boolean,"
"  'The node has a new system identifier. With pgBackRest, first run stanza-upgrade.'),"
" (current_setting('synchronous_standby_names') <> '',"
"  'Commits wait for synchronous_standby_names. Re-create the standbys.'),"
" (EXISTS (SELECT FROM pg_subscription),"
"  'The subscriptions are disabled, because their publishers do not send changes twice.')"
") r (applies, remark) WHERE applies";

static void
print_remarks(const attempt *a, PGconn *conn)
{
	const char *is_backed_up = a->local.is_backed_up ? "true" : "false";
	PGresult   *rows = cli_query(conn, remarks_sql, 1, &is_backed_up);

	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("%s", PQgetvalue(rows, i, 0));
	PQclear(rows);
}

/* Without this file, the bootstrap would take the restored data for a copy. */
static bool
mark_as_replacement(const attempt *a)
{
	char		path[CLI_PATH_MAX];

	if (mg_statefile_write(cli_server_path(a->server, MG_REPLACES_FILE, path), &a->members.branch,
						   a->members.has_branch ? sizeof(a->members.branch) : 0) == MG_OK)
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* The restored role has the password of the recovery target's time, which no file may have. */
static bool
form_cluster(attempt *a)
{
	char		buffer[CLI_PATH_MAX];
	const char *address = cli_local_node_address(a->plan, &a->local, buffer);
	PGconn	   *conn = cli_server_start(a->server) && cli_server_wait_ready(a->server, true) ?
		cli_recovery_connect(a->plan) : NULL;
	bool		is_formed = conn != NULL && mark_as_replacement(a) &&
		cli_recovery_bootstrap(a->plan, conn, address);
	bool		good = is_formed &&
		(!a->has_password || cli_password_set(a->server, conn, &a->login));

	if (good)
		print_remarks(a, conn);
	good = good && print_join_commands(a, conn);
	if (good)
		cli_sharding_explain_restore(a->plan, conn);
	PQfinish(conn);
	if (good)
		return true;
	cli_error("the data is restored, but the new cluster is not complete");
	if (is_formed)
		cli_hint("This node accepts writes, and the other members stay closed. For each of them, "
				 "run mgreplctl invite NAME here, and mgreplctl join TOKEN --replace there.");
	else
		cli_hint("The other members stay closed. Correct the cause, and repeat this command%s%s.",
				 a->plan->has_target ? "" : " with --earlier-end",
				 a->local.scope == CLI_REPLACE_SETTINGS ? " after restoring the files again" : "");
	return false;
}

static void
disconnect(attempt *a)
{
	if (a->source != a->own)
		PQfinish(a->source);
	PQfinish(a->own);
	a->own = a->source = NULL;
}

int
cli_restore_in_place(cli_restore *p)
{
	static attempt a;
	char		kept[CLI_PATH_MAX];
	int			code;

	a.plan = p;
	a.server = &p->node.server;
	if (!lock_directory(a.server))
		return CLI_REFUSED;
	cli_catch_signals();
	if (!undo_earlier_attempt(a.server))
		return CLI_FAILED;
	a.was_running = cli_server_is_running(a.server);
	code = check_plan(&a);
	if (code != CLI_DONE)
		return code;
	code = shut_down_cluster(&a);
	disconnect(&a);
	if (code == CLI_DONE &&
		!(install_backup(&a) && recover(&a) && cli_local_node_release(p, &a.local) &&
		  cli_old_data_keep(a.server, kept)))
		code = CLI_FAILED;
	if (code != CLI_DONE)
	{
		if (cli_interrupted)
			cli_error("interrupted");
		undo(&a);
		return code;
	}
	if (kept[0] != '\0')
		cli_say("old data is kept in \"%s\"", kept);
	for (const cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
		if (place->old[0] != '\0')
			cli_say("old files of %s are kept in \"%s\", and the new ones are in \"%s\"",
					place->link, place->old, place->path);
	return form_cluster(&a) ? CLI_DONE : CLI_FAILED;
}
