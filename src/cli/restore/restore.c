/*
 * cli/restore/restore.c - the options of mgreplctl restore.
 */
#include <string.h>

#include "cli/restore/archive.h"
#include "cli/restore/chain.h"
#include "cli/restore/copy.h"
#include "cli/restore/in_place.h"
#include "cli/restore/installation.h"

#define LIST_COUNT_DEFAULT	1000

static bool
is_empty(const char *value)
{
	return value != NULL && value[0] == '\0';
}

/* In place, the data directory has a default, and may have been filled by another tool. */
static bool
check_options(const cli_restore *p)
{
	if (p->in_place && p->staging)
		cli_error("--in-place cannot be used with --staging");
	else if (p->in_place && (is_empty(p->backup) || is_empty(p->node.pgdata)))
		cli_error("--%s is empty", is_empty(p->backup) ? "backup" : "pgdata");
	else if (!p->in_place &&
			 (p->backup == NULL || p->node.pgdata == NULL || is_empty(p->node.pgdata)))
		cli_error("restore needs --backup=DIR and --pgdata=DIR, a new or empty directory");
	else if (p->archive != NULL ? p->command != NULL : p->command == NULL && p->backup != NULL)
		cli_error("restore needs either --archive=DIR or --restore-command=COMMAND");
	else if (p->mark != NULL && p->time != NULL)
		cli_error("--mark cannot be used with --time");
	else if (is_empty(p->mark) || is_empty(p->time))
		cli_error("--%s is empty", p->mark != NULL ? "mark" : "time");
	else if (is_empty(p->source))
		cli_error("--source is empty");
	else if (p->invite != NULL && !p->in_place)
		cli_error("--invite requires --in-place");
	else if (p->node.named && !p->in_place && !p->staging)
		cli_error("--node-name requires --in-place or --staging");
	else
		return true;
	return false;
}

static cli_restore p;
static cli_installation installation = {.until_us = INT64_MAX};
static bool plans_installation;
static bool lists_checkpoints;
static int	list_count;
static const char *fetched_name;
static const char *fetched_to;

/* Takes a value of --cluster or --dropped-group. */
static bool
take_repeated(const char *name, const char *value)
{
	bool		is_cluster = strcmp(name, "cluster") == 0;
	int		   *n = is_cluster ? &installation.n_clusters : &installation.n_dropped;

	if (*n == CLI_CLUSTERS_MAX)
	{
		cli_error("--%s is specified more than %d times", name, CLI_CLUSTERS_MAX);
		return false;
	}
	(is_cluster ? installation.clusters : installation.dropped)[(*n)++] = value;
	return true;
}

/* Checks the options of the two forms that only read archives, and sets the time limit. */
static bool
check_search_options(void)
{
	const char *form = plans_installation ? "--installation" : "--checkpoints";

	if (p.in_place || p.staging || p.node.pgdata != NULL || p.source != NULL || p.invite != NULL ||
		p.accepts_earlier_end)
		cli_error("%s restores nothing itself, and takes no options for a server", form);
	else if (p.command != NULL)
		cli_error("%s needs archives that are directories", form);
	else if (plans_installation && (installation.n_clusters == 0 || lists_checkpoints ||
									p.backup != NULL || p.archive != NULL))
		cli_error("--installation needs --cluster for the query cluster and for each group");
	else if (lists_checkpoints && (p.backup == NULL || p.archive == NULL || p.mark != NULL))
		cli_error("--checkpoints needs --backup=DIR and --archive=DIR, and takes no mark");
	else
		return p.time == NULL ||
			cli_time_evaluate(p.node.server.bindir, NULL, p.time, &installation.until_us);
	return false;
}

static int
search_archives(void)
{
	static cli_chain chain;

	if (!check_search_options())
		return cli_usage();
	installation.mark = p.mark;
	if (plans_installation)
		return cli_installation_plan(&installation);
	return cli_chain_open(&chain, p.backup, p.archive, installation.until_us) &&
		cli_chain_list(&chain, list_count > 0 ? list_count : LIST_COUNT_DEFAULT) ?
		CLI_DONE : CLI_REFUSED;
}

static bool
check_form(void)
{
	if (!plans_installation && (installation.n_clusters > 0 || installation.n_dropped > 0 ||
								installation.database != NULL))
		cli_error("--cluster, --dropped-group and --database require --installation");
	else if (!lists_checkpoints && list_count > 0)
		cli_error("--count requires --checkpoints");
	else
		return true;
	return false;
}

/* The server runs this form as its restore_command; see cli_wal_fetch_command(). */
static int
fetch(void)
{
	p.wal = (cli_wal_source) {.archive = p.archive,.command = p.command,.pgdata = ".",
	.backup = ".",.identifier = cli_archive_identifier(".")};
	return cli_wal_fetch(&p.wal, fetched_name, fetched_to);
}

static int
run_restore(cli_target *target, const char *const *args)
{
	if (!cli_root_leave())
		return CLI_USAGE;
	if (fetched_name != NULL && fetched_to != NULL && (p.archive != NULL || p.command != NULL))
		return fetch();
	cli_setup_init(&p.node);
	if (!check_form())
		return cli_usage();
	if (plans_installation || lists_checkpoints)
		return search_archives();
	p.target = *target;
	p.node.server.archive = p.archive;
	if (!check_options(&p))
		return cli_usage();
	if (!cli_server_locate(&p.node.server, p.node.pgdata))
		return CLI_USAGE;
	if (p.backup != NULL)
		cli_sharding_warn_of_restore(p.backup, p.mark);
	if (p.in_place)
		return cli_restore_in_place(&p);
	if (p.node.listen_address[0] == '\0')
		snprintf(p.node.listen_address, sizeof(p.node.listen_address), "127.0.0.1:5799");
	return cli_restore_copy(&p);
}

const cli_command cli_restore_command = {
	"restore", "restores the cluster, or a copy of it, to a point in time",
	"--backup=DIR --pgdata=DIR [--staging]\n"
	"           {--archive=DIR | --restore-command=COMMAND} [--mark=NAME | --time=TIME]\n"
	"           [OPTIONS]\n"
	"--in-place [--backup=DIR --archive=DIR] [--mark=NAME | --time=TIME] [OPTIONS]\n"
	"--installation --cluster={BACKUP,ARCHIVE | LIST}... [--time=TIME] [--mark=NAME]\n"
	"--checkpoints --backup=DIR --archive=DIR [--time=TIME] [--count=N]",
	"The first form recovers a copy of the backup, and prints its position. The new server runs on "
	"port 5499. It neither writes to the archive nor contacts the cluster. The second form closes "
	"the cluster's members, restores this node, and prints the command for each other node. All "
	"nodes keep their old data. The third form proposes the last global checkpoint that a query "
	"cluster and all its node groups have, and reports what a restore to it drops. With that "
	"checkpoint as --mark, it prints the command for each cluster. The fourth form prints the "
	"LIST that stands for a backup and an archive on another machine.",
	.options = CLI_OPTIONS(
		{"backup=DIR", 0, "a base backup in plain format; it is not modified (omit it in place if "
			"pgBackRest has restored the files)",.text = &p.backup},
		{"pgdata=DIR", 'D', "the new data directory: absent or empty (in place: the node's; by "
			"default PGDATA, else that of the only Debian cluster)",
			.text = &cli_setup_given.pgdata},
		{"archive=DIR", 0, "WAL archive of the node that was backed up, with plain, compressed or "
			"partial files",.text = &p.archive},
		{"restore-command=CMD", 0, "restore_command for any other kind of archive",
			.text = &p.command},
		{"mark=NAME", 0, "stop at this mgrepl.mark() (default: end of the archive)",
			.text = &p.mark},
		{"time=TIME", 0, "stop at this time",.text = &p.time},
		{"earlier-end", 0, "recover as far as possible, although the archive may have later "
			"commits",.flag = &p.accepts_earlier_end},
		{"source=CONNINFO", 0, "first make the node that was backed up archive its WAL; needed "
			"for a recent mark or time",.text = &p.source},
		{"in-place", 0, "restore the cluster, beginning with this node",.flag = &p.in_place},
		{"invite=NAME,...", 0, "in place: the nodes to invite (default: the other members)",
			.text = &p.invite},
		{"staging", 0, "make the copy a separate cluster that accepts writes",.flag = &p.staging},
		{"installation", 0, "plan the restore of a query cluster and its node groups",
			.flag = &plans_installation},
		{"cluster=SOURCE", 0, "one of these clusters: BACKUP,ARCHIVE, or a file with its list",
			.take = take_repeated},
		{"dropped-group=NAME", 0, "a group that was dropped after the query cluster's backup",
			.take = take_repeated},
		{"database=NAME", 0, "the database whose checkpoint is used, if several have groups",
			.text = &installation.database},
		{"checkpoints", 0, "list the last global checkpoints that the backup can reach",
			.flag = &lists_checkpoints},
		{"count=N", 0, "how many to list (default: 1000)",
			.number = &list_count,.min = 1,.max = CLI_CHECKPOINTS_MAX / 2},
		{"fetch=FILE", 0, NULL,.text = &fetched_name},
		{"fetch-to=PATH", 0, NULL,.text = &fetched_to},
		{"listen-address=H:P", 0, "mgrepl.listen_address (default: 127.0.0.1:5799, and in place "
			"the node's)",.take = cli_setup_take_address},
		{.include = cli_name_options},
		{.include = cli_mapping_options},
		{.include = cli_server_options},
		{.include = cli_local_options}),
	.run = run_restore
};
