/*
 * cli/restore/restore.c - the options of mgreplctl restore.
 */
#include "cli/restore/copy.h"
#include "cli/restore/in_place.h"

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

static int
run_restore(cli_target *target, const char *const *args)
{
	if (!cli_root_leave())
		return CLI_USAGE;
	cli_setup_init(&p.node);
	p.target = *target;
	p.node.server.archive = p.archive;
	if (!check_options(&p))
		return cli_usage();
	if (!cli_server_locate(&p.node.server, p.node.pgdata))
		return CLI_USAGE;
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
	"--in-place [--backup=DIR --archive=DIR] [--mark=NAME | --time=TIME] [OPTIONS]",
	"The first form recovers a copy of the backup, and prints its position. The new server runs on "
	"port 5499. It neither writes to the archive nor contacts the cluster. The second form closes "
	"the cluster's members, restores this node, and prints the command for each other node. All "
	"nodes keep their old data.",
	.options = CLI_OPTIONS(
		{"backup=DIR", 0, "a base backup in plain format; it is not modified (omit it in place if "
			"pgBackRest has restored the files)",.text = &p.backup},
		{"pgdata=DIR", 'D', "the new data directory: absent or empty (in place: the node's; by "
			"default PGDATA, else that of the only Debian cluster)",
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
		{"in-place", 0, "restore the cluster, beginning with this node",.flag = &p.in_place},
		{"invite=NAME,...", 0, "in place: the nodes to invite (default: the other members)",
			.text = &p.invite},
		{"staging", 0, "make the copy a separate cluster that accepts writes",.flag = &p.staging},
		{"listen-address=H:P", 0, "mgrepl.listen_address (default: 127.0.0.1:5799, and in place "
			"the node's)",.take = cli_setup_take_address},
		{.include = cli_name_options},
		{.include = cli_mapping_options},
		{.include = cli_server_options},
		{.include = cli_local_options}),
	.run = run_restore
};
