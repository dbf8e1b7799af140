/*
 * cli/restore/restore.c - point-in-time recovery into a new server, isolated from the cluster.
 *
 * The backup is copied, so it can be used again.  It contains the configuration of a live node.
 * Each setting through which the copy could change that node's archive, files, replication slots or
 * cluster is overridden before the first start.
 *
 * A failed attempt leaves only its server log, which the next attempt replaces.
 */
#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/restore/archive.h"
#include "cli/restore/gaps.h"
#include "cli/setup.h"
#include "host/os/clock.h"
#include "sst/donor.h"

#define POLL_MS 50

typedef struct plan
{
	cli_setup	node;
	cli_target	target;
	const char *backup;
	const char *archive;
	const char *command;
	const char *mark;
	const char *time;
	const char *source;			/* connection string of the node that was backed up */
	bool		accepts_earlier_end;
	bool		existed;		/* the data directory */
	int			n_spaces;
	struct
	{
		char		link[64];	/* relative to the data directory */
		const char *place;
		bool		existed;
	}			spaces[MG_TABLESPACES_MAX];
} plan;

/* --set can override these. */
static const char *const isolation[][2] = {
	{"archive_mode", "off"},
	{"archive_command", ""},
	{"archive_library", ""},
	{"archive_cleanup_command", ""},
	{"recovery_end_command", ""},
	{"recovery_target_action", "promote"},
	{"recovery_target_timeline", "current"},
	{"hot_standby", "off"},
	{"synchronous_standby_names", ""},
	{"max_logical_replication_workers", "0"},
	{"cron.launch_active_jobs", "off"},
	{"external_pid_file", ""},
	{"logging_collector", "off"},
	{"log_destination", "stderr"},
	{"log_directory", "log"},
	{"listen_addresses", "localhost"},
	{"port", "5499"},
	{"mgrepl.cluster_address", ""},
	{"mgrepl.gcache_dir", "pgsql_tmp.mgrepl"},
	{"mgrepl.key_file", ""},
	{"mgrepl.peers_file", ""},
	{"mgrepl.notify_command", ""},
	{"mgrepl.http_port", "0"},
	{"mgrepl.node_address", ""},
	{"mgrepl.sql_address", ""},
};

static const char *const targets[] = {
	"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time",
	"recovery_target_xid"
};

/* ---- options ---- */

static bool
check_options(const plan *p)
{
	if (p->backup == NULL || p->node.pgdata == NULL || p->node.pgdata[0] == '\0')
		cli_error("restore needs --backup=DIR and --pgdata=DIR, a new or empty directory");
	else if ((p->archive == NULL) == (p->command == NULL))
		cli_error("restore needs either --archive=DIR or --restore-command=COMMAND");
	else if (p->mark != NULL && p->time != NULL)
		cli_error("--mark cannot be used with --time");
	else if ((p->mark != NULL && p->mark[0] == '\0') || (p->time != NULL && p->time[0] == '\0'))
		cli_error("--%s is empty", p->mark != NULL ? "mark" : "time");
	else if (p->source != NULL && p->source[0] == '\0')
		cli_error("--source is empty");
	else
		return true;
	return false;
}

/* ---- checks ---- */

static const char *
in_backup(const plan *p, const char *name, char to[CLI_PATH_MAX])
{
	snprintf(to, CLI_PATH_MAX, "%s/%s", p->backup, name);
	return to;
}

static bool
check_backup(const plan *p)
{
	char		path[CLI_PATH_MAX];
	struct stat st;

	if (access(in_backup(p, "backup_label", path), R_OK) != 0)
	{
		cli_error("could not read file \"%s\": %s", path, strerror(errno));
		cli_hint("--backup must be a base backup in plain format, as mgreplctl backup creates it.");
		return false;
	}
	if (stat(in_backup(p, "tablespace_map", path), &st) == 0 && st.st_size > 0)
	{
		cli_error("\"%s\" would make the server use the tablespaces of the live node", path);
		cli_hint("Replace the file by links in pg_tblspc to the backup's tablespaces.");
		return false;
	}
	return true;
}

static bool
add_tablespace(plan *p, const char *oid)
{
	char		path[CLI_PATH_MAX];
	char		old[CLI_PATH_MAX];
	char	   *link = p->spaces[p->n_spaces].link;
	ssize_t		len;

	snprintf(link, sizeof(p->spaces[0].link), "pg_tblspc/%.32s", oid);
	len = readlink(in_backup(p, link, path), old, sizeof(old) - 1);
	if (len < 0)
		return true;			/* a directory, which is copied with the rest */
	old[len] = '\0';
	for (int i = 0; i < p->node.n_mappings; i++)
		if (strncmp(p->node.mappings[i], old, (size_t) len) == 0 && p->node.mappings[i][len] == '=')
		{
			int			n = p->n_spaces++;

			p->spaces[n].place = p->node.mappings[i] + len + 1;
			return cli_directory_is_free(p->spaces[n].place, &p->spaces[n].existed);
		}
	cli_error("the backup has a tablespace in \"%s\", which recovery would modify", old);
	cli_hint("Specify a directory for a copy with --tablespace-mapping=%s=NEWDIR.", old);
	return false;
}

static bool
find_tablespaces(plan *p)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(in_backup(p, "pg_tblspc", path));
	const struct dirent *entry;
	bool		good = true;

	if (dir == NULL)
	{
		cli_error("could not open directory \"%s\": %s", path, strerror(errno));
		return false;
	}
	while (good && (entry = readdir(dir)) != NULL)
	{
		if (p->n_spaces == MG_TABLESPACES_MAX)
			cli_error("too many tablespaces");
		good = p->n_spaces < MG_TABLESPACES_MAX && add_tablespace(p, entry->d_name);
	}
	closedir(dir);
	return good;
}

/* The server expands "%" in the command and passes it to a shell, in the data directory. */
static bool
set_restore_command(plan *p)
{
	char		command[CLI_TEXT_MAX] = "cp '";
	char	   *archive;

	if (p->command != NULL)
		return cli_setup_default(&p->node, "restore_command", p->command);
	archive = realpath(p->archive, NULL);
	if (archive == NULL || access(archive, R_OK | X_OK) != 0)
	{
		cli_error("could not open archive \"%s\": %s", p->archive, strerror(errno));
		free(archive);
		return false;
	}
	for (const char *c = archive; *c != '\0'; c++)
		if (*c == '\'' || *c == '%')
			(void) cli_append(command, sizeof(command), "%s", *c == '%' ? "%%" : "'\\''");
		else
			(void) cli_append(command, sizeof(command), "%c", *c);
	free(archive);
	return cli_append(command, sizeof(command), "'/%%f %%p") &&
		cli_setup_default(&p->node, "restore_command", command);
}

/* The server rejects any recovery target, even an empty one, after one has been set. */
static bool
set_target(plan *p)
{
	conf	   *settings = &p->node.settings;
	conf		ordered = {.n = 0};
	bool		good = (p->mark == NULL || conf_set(settings, "recovery_target_name", p->mark)) &&
		(p->time == NULL || conf_set(settings, "recovery_target_time", p->time));

	for (size_t i = 0; good && i < sizeof(targets) / sizeof(targets[0]); i++)
		if (conf_get(settings, targets[i]) == NULL)
			good = conf_set(&ordered, targets[i], "");
	for (int i = 0; good && i < settings->n; i++)
		good = conf_set(&ordered, settings->list[i].name, settings->list[i].value);
	conf_free(settings);
	*settings = ordered;
	if (!good)
		cli_error("the recovery target has several lines, or there are too many settings");
	return good;
}

static bool
collect_settings(plan *p)
{
	cli_setup  *node = &p->node;

	for (size_t i = 0; i < sizeof(isolation) / sizeof(isolation[0]); i++)
		if (!cli_setup_default(node, isolation[i][0], isolation[i][1]))
			return false;
	return cli_setup_default(node, "mgrepl.listen_address", node->listen_address) &&
		set_restore_command(p) && set_target(p);
}

/*
 * Call after collect_settings().  PostgreSQL fails by itself if it misses a target.  The files
 * behind a restore_command cannot be listed.
 */
static bool
check_archive(const plan *p)
{
	const conf *settings = &p->node.settings;

	if (p->archive == NULL || p->accepts_earlier_end ||
		strcmp(conf_get(settings, "recovery_target_timeline"), "current") != 0)
		return true;
	for (size_t i = 0; i < sizeof(targets) / sizeof(targets[0]); i++)
		if (conf_get(settings, targets[i])[0] != '\0')
			return true;
	return cli_gaps_check(p->backup, p->archive);
}

/* ---- the copy ---- */

static bool
copy_directory(const char *from, const char *to)
{
	mg_program	program = {.path = "cp"};

	cli_program_add(&program, (const char *const[]) {"-R", "-P", "--reflink=auto", "--", NULL});
	mg_program_add(&program, "%s/.", from);
	mg_program_add(&program, "%s", to);
	if (cli_progress_run(&program, "copy", cli_path_bytes, to, cli_path_bytes(from)) == 0 &&
		chmod(to, 0700) == 0)
		return true;
	cli_error("could not copy \"%s\" to \"%s\": %s", from, to,
			  program.said[0] != '\0' ? mg_program_last_line(&program) : strerror(errno));
	return false;
}

/* Replace a symbolic link by a copy of its target, in `place` or, if that is NULL, in its stead. */
static bool
copy_link(const plan *p, const char *name, const char *place)
{
	char		from[CLI_PATH_MAX];
	char		link[CLI_PATH_MAX];
	struct stat st;

	if (lstat(cli_server_path(&p->node.server, name, link), &st) != 0 || !S_ISLNK(st.st_mode))
		return true;
	if (unlink(link) == 0 && (place == NULL || symlink(place, link) == 0))
		return copy_directory(in_backup(p, name, from), place != NULL ? place : link);
	cli_error("could not replace link \"%s\": %s", link, strerror(errno));
	return false;
}

static bool
copy_backup(plan *p)
{
	const cli_server *server = &p->node.server;
	char		path[CLI_PATH_MAX];
	bool		good = copy_directory(p->backup, server->pgdata) && copy_link(p, "pg_wal", NULL);

	/* A path such as PGDATA/../space resolves only now, and may lead to another server's files. */
	for (int i = 0; good && i < p->n_spaces; i++)
		good = p->spaces[i].existed ||
			cli_directory_is_free(p->spaces[i].place, &p->spaces[i].existed);
	if (!good)
		p->n_spaces = 0;		/* remove_copy() must leave them alone */
	for (int i = 0; good && i < p->n_spaces; i++)
		good = copy_link(p, p->spaces[i].link, p->spaces[i].place);
	if (!good || !conf_make_own(server->pgdata, &p->node.settings, "pgsql_tmp.mgrepl",
								cli_server_is_debian(server)))
		return false;
	if (cli_write_file(cli_server_path(server, "recovery.signal", path), "", 0, 0600))
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* ---- failed attempts ---- */

static bool
is_log(const cli_server *server, const char *path)
{
	char		buffer[CLI_PATH_MAX];
	const char *name = server->log != NULL ? server->log :
		cli_server_path(server, CLI_SERVER_LOG, buffer);
	struct stat file;
	struct stat log;

	return lstat(path, &file) == 0 && S_ISREG(file.st_mode) && stat(name, &log) == 0 &&
		file.st_dev == log.st_dev && file.st_ino == log.st_ino;
}

static bool
next_entry(DIR *dir, const char *directory, char path[CLI_PATH_MAX])
{
	const struct dirent *entry;

	while ((entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			return snprintf(path, CLI_PATH_MAX, "%s/%s", directory, entry->d_name) < CLI_PATH_MAX;
	return false;
}

static bool
check_data_directory(plan *p)
{
	const cli_server *server = &p->node.server;
	char		path[CLI_PATH_MAX];
	char		log[CLI_PATH_MAX];
	DIR		   *dir = opendir(server->pgdata);
	bool		only_logs = false;

	p->existed = dir != NULL;
	(void) cli_server_path(server, CLI_SERVER_LOG, log);
	while (dir != NULL && next_entry(dir, server->pgdata, path))
	{
		only_logs = strcmp(path, log) == 0 || is_log(server, path);
		if (!only_logs)
			break;
	}
	if (dir != NULL)
		closedir(dir);
	return only_logs || cli_directory_is_free(server->pgdata, &p->existed);
}

static void
remove_all_but_log(const cli_server *server, const char *directory, bool existed)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(directory);

	if (dir == NULL)
		return;
	while (next_entry(dir, directory, path))
		if (!is_log(server, path))
			(void) cli_directory_clear(path, false);
	closedir(dir);
	if (!existed)
		(void) rmdir(directory);
}

static void
remove_copy(const plan *p)
{
	const cli_server *server = &p->node.server;

	cli_say("removing the copy");
	for (int i = 0; i < p->n_spaces; i++)
		remove_all_but_log(server, p->spaces[i].place, p->spaces[i].existed);
	remove_all_but_log(server, server->pgdata, p->existed);
}

/* The hints are conditional because the server's messages may be in any language. */
static void
explain_missed_target(const plan *p)
{
	if (p->mark == NULL && p->time == NULL)
		return;
	cli_hint("If recovery missed its target, check that the %s, and that the archive belongs to "
			 "the node that was backed up.",
			 p->mark != NULL ? "mark was set after the backup" :
			 "time is between the end of the backup and now");
	if (p->source == NULL)
		cli_hint("A recent target may not be archived yet. Repeat this command with "
				 "--source='host=HOST port=PORT' for that node. Or run psql %s"
				 "-c 'SELECT pg_walfile_name(pg_switch_wal())' there, wait until that file is "
				 "archived, and repeat this command.",
				 p->time != NULL ? "-c 'SELECT pg_current_xact_id()' " : "");
}

/* ---- recovery ---- */

/* This wait has no deadline, because recovery takes as long as the archive is. */
static bool
recover(const cli_server *server)
{
	if (!cli_server_start(server))
		return false;
	(void) cli_server_wait_ready(server, false);
	if (cli_interrupted)
	{
		cli_error("interrupted; the server continues its recovery");
		return false;
	}
	if (cli_server_is_running(server))
		return true;
	cli_error("recovery failed");
	cli_server_show_errors(server);
	return false;
}

/* The provider reads the position shortly after the server has become ready. */
static bool
wait_for_position(const cli_server *server, PGconn *conn, char *gtid, size_t cap)
{
	int64_t		end = mg_clock_monotonic_us() + (int64_t) server->timeout_s * 1000000;

	while (cli_value(conn, "SELECT coalesce(mgrepl.gtid(), '')", NULL, gtid, cap))
	{
		if (gtid[0] != '\0')
			return true;
		if (cli_interrupted || mg_clock_monotonic_us() > end)
			break;
		(void) poll(NULL, 0, POLL_MS);
	}
	return false;
}

static bool
report(const plan *p)
{
	PGconn	   *conn = cli_server_connect(&p->node.server, &p->target);
	char		gtid[128];
	char		reached[64];
	bool		good = conn != NULL && wait_for_position(&p->node.server, conn, gtid, sizeof(gtid));

	if (good)
	{
		printf("GTID: %s\n", gtid);
		if (cli_value(conn, "SELECT pg_catalog.pg_last_xact_replay_timestamp()", NULL, reached,
					  sizeof(reached)))
			cli_say("The last recovered commit is from %s.", reached);
		cli_say("The server is running on port %s, outside the cluster. To read its tables, set "
				"mgrepl.dirty_reads = on.", PQport(conn));
	}
	else
	{
		cli_error("recovery has ended, but the server did not report its position");
		cli_hint("The server is running. Check that it loads mgrepl, with the right "
				 "mgrepl.database.");
	}
	PQfinish(conn);
	return good;
}

static plan p;

static int
run_restore(cli_target *target, const char *const *args)
{
	cli_server *server = &p.node.server;

	if (!cli_root_leave())
		return CLI_USAGE;
	cli_setup_init(&p.node);
	p.target = *target;
	server->archive = p.archive;
	if (p.node.listen_address[0] == '\0')
		snprintf(p.node.listen_address, sizeof(p.node.listen_address), "127.0.0.1:5799");
	if (!check_options(&p))
		return cli_usage();
	if (!cli_server_locate(server, p.node.pgdata))
		return CLI_USAGE;
	if (!check_data_directory(&p) || !check_backup(&p) || !find_tablespaces(&p) ||
		!collect_settings(&p))
		return CLI_REFUSED;
	if (p.source != NULL)
	{
		int			code = cli_archive_current_wal(p.source, p.backup, server->timeout_s);

		if (code != CLI_DONE)
			return code;

		/* Another command may have filled the directories during the wait. */
		p.n_spaces = 0;
		if (!check_data_directory(&p) || !find_tablespaces(&p))
			return CLI_REFUSED;
	}
	if (!check_archive(&p))
		return CLI_REFUSED;
	cli_catch_signals();
	cli_say("copying \"%s\" into \"%s\"", p.backup, server->pgdata);
	if (copy_backup(&p))
	{
		if (recover(server))
			return report(&p) ? CLI_DONE : CLI_FAILED;

		/* After an interruption, a server may be starting that has no postmaster.pid yet. */
		if (cli_interrupted || cli_server_is_running(server))
		{
			cli_hint("To start over, stop the server and empty \"%s\"%s.", server->pgdata,
					 p.n_spaces > 0 ? " and its tablespaces" : "");
			return CLI_FAILED;
		}
		if (strcmp(conf_get(&p.node.settings, "recovery_target_action"), "promote") != 0)
		{
			cli_hint("The copy is kept, because recovery_target_action may have stopped the "
					 "server at its target. Check its log.");
			return CLI_FAILED;
		}
		explain_missed_target(&p);
	}
	remove_copy(&p);
	return CLI_FAILED;
}

const cli_command cli_restore_command = {
	"restore", "recovers a backup to a point in time, outside the cluster",
	"--backup=DIR --pgdata=DIR\n"
	"           {--archive=DIR | --restore-command=COMMAND} [--mark=NAME | --time=TIME]\n"
	"           [OPTIONS]",
	"Copies the backup, recovers the copy, and prints its position. The new server runs on port "
	"5499. It neither writes to the archive nor contacts the cluster.",
	.options = CLI_OPTIONS(
		{"backup=DIR", 0, "a base backup in plain format; it is not modified",.text = &p.backup},
		{"pgdata=DIR", 'D', "the new data directory: absent or empty",
			.text = &cli_setup_given.pgdata},
		{"archive=DIR", 0, "WAL archive of the node that was backed up",.text = &p.archive},
		{"restore-command=CMD", 0, "restore_command for any other kind of archive",
			.text = &p.command},
		{"mark=NAME", 0, "stop at this mgrepl.mark() (default: end of the archive)",
			.text = &p.mark},
		{"time=TIME", 0, "stop at this time",.text = &p.time},
		{"earlier-end", 0, "recover as far as possible, although the archive continues after a gap",
			.flag = &p.accepts_earlier_end},
		{"source=CONNINFO", 0, "first make the node that was backed up archive its WAL; needed "
			"for a recent mark or time",.text = &p.source},
		{"listen-address=H:P", 0, "mgrepl.listen_address (default: 127.0.0.1:5799)",
			.take = cli_setup_take_address},
		{.include = cli_mapping_options},
		{.include = cli_server_options},
		{.include = cli_local_options}),
	.run = run_restore
};
