/*
 * cli/main.c - mgreplctl: what one does with an mgrepl cluster outside of SQL.
 * Each command is a record beside its code; see command.h.
 */
#include "cli/command.h"

#include <stdlib.h>
#include <string.h>

#include "cli/container.h"
#include "cli/server.h"
#include "cli/waits.h"
#include "host/os/build_id.h"
#include "host/os/redact.h"
#include "host/os/user_files.h"

/* In the order of --help. */
#define COMMANDS(X) \
	X(playground) X(status) X(init) X(join) X(add_database) X(add_group) \
	X(invite) X(expel) X(bootstrap) X(leave) X(uninstall) \
	X(drain) X(undrain) X(restart) X(rebuild) X(upgrade) X(checksums) \
	X(rotate_key) X(rotate_password) X(readmit) \
	X(config) X(hba) X(slot) X(desync) X(maintain) X(backup) X(restore) \
	X(new_identity) X(keygen) X(check) X(doctor) X(log) \
	X(locks) X(progress)

#define DECLARE(name) extern const cli_command cli_##name##_command;
#define ADDRESS(name) &cli_##name##_command,
COMMANDS(DECLARE)
static const cli_command *const commands[] = {COMMANDS(ADDRESS)};

#define N_COMMANDS ((int) (sizeof(commands) / sizeof(commands[0])))

static void
help(void)
{
	printf("mgreplctl manages the nodes of an mgrepl cluster.\n\nUsage: mgreplctl COMMAND [OPTIONS]\n\n");
	for (int i = 0; i < N_COMMANDS; i++)
		printf("  %-15s %s\n", commands[i]->name, commands[i]->summary);
	printf("\nTry \"mgreplctl COMMAND --help\" for more information.\n%s", cli_exit_help);
}

/* A hexadecimal password in a URI looks like a token without its prefix. */
static bool
has_connection_uri(const char *argument)
{
	return strstr(argument, "postgresql://") != NULL || strstr(argument, "postgres://") != NULL;
}

int
main(int argc, char **argv)
{
	pg_logging_init("mgreplctl");

	/* getopt_long() and child programs would repeat a token in their messages. */
	for (int i = 1; i < argc; i++)
		if (mg_redact_needed(argv[i]) && !has_connection_uri(argv[i]) &&
			!(i == 2 && strcmp(argv[1], "join") == 0 && argv[i][0] != '-'))
		{
			cli_error("command-line argument %d contains an invitation token", i);
			cli_hint("Other users can see command lines. Use --token=FILE, --token=- for standard input, "
					 "or mgreplctl join TOKEN with the token before any option.");
			return CLI_USAGE;
		}
	if (argc < 2)
	{
		help();
		return CLI_USAGE;
	}
	if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-?") == 0)
	{
		help();
		return CLI_DONE;
	}
	if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-V") == 0)
	{
		printf("mgreplctl %s, commit %s\n", MGREPL_VERSION, mg_build_commit);
		return CLI_DONE;
	}
	mg_user_files_choose();
	cli_container_set_login();
	cli_explain_wait = cli_waits_explain;
	for (int i = 0; i < N_COMMANDS; i++)
		if (strcmp(argv[1], commands[i]->name) == 0)
		{
			int			code = cli_command_run(commands[i], argc - 1, argv + 1);

			cli_server_warn_of_unit();
			return code;
		}
	cli_error("unrecognized command \"%s\"", argv[1]);
	cli_hint("Try \"mgreplctl --help\" for a list of commands.");
	return CLI_USAGE;
}
