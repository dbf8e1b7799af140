/*
 * cli/keygen.c - makes the secret key of a node, and says what the others need; with a
 * token it tells them itself, and says whom the node needs to know.
 */
#include "cli/invite.h"
#include "cli/setup.h"

#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "host/net/curve.h"

#define EXPIRES_MAX_MINUTES	(366 * 24 * 60)
#define MINUTE_US			INT64_C(60000000)

/* The line of mgrepl.peers_file, and nothing else: it can go there with >>. */
static int
print_line(const uint8_t key[MG_KEY_BYTES], const char *name, bool arbitrator, long expires_minutes)
{
	char		text[MG_KEY_TEXT_BYTES];
	char		until[MG_UNTIL_BYTES] = "";

	if (expires_minutes > 0 && !mg_until_format(mg_clock_wall_us() + expires_minutes * MINUTE_US, until))
	{
		cli_error("could not read the system clock");
		return CLI_FAILED;
	}
	mg_key_format(key, text);
	printf("%s %s%s%s %s\n", text, until, until[0] != '\0' ? " " : "", arbitrator ? "arbitrator" : "node", name);
	return fflush(stdout) == 0 ? CLI_DONE : CLI_FAILED;
}

/* The lines of all that the new one has to know, for its mgrepl.peers_file or peers_file. */
static int
print_peers(const cli_target *target, const char *token_file, const char *path)
{
	static mg_admission admission;
	mg_token	token;
	int			code = cli_token_read(token_file, &token) ? cli_be_admitted(target, &token, path, &admission, NULL) : CLI_USAGE;

	if (code != CLI_DONE)
		return code;
	fputs(admission.peers, stdout);
	return fflush(stdout) == 0 ? CLI_DONE : CLI_FAILED;
}

int
cli_keygen(int argc, char **argv)
{
	static const struct option options[] = {
		CLI_COMMON_LONG,
		{"name", required_argument, NULL, 'n'},
		{"arbitrator", no_argument, NULL, 'a'},
		{"expires", required_argument, NULL, 'e'},
		{"token", required_argument, NULL, 't'},
		{NULL, 0, NULL, 0}
	};
	cli_target	target = {.database = "postgres",.application = "mgreplctl keygen"};
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	char		name[MG_NAME_BYTES_MAX] = "";
	const char *token = NULL;
	bool		arbitrator = false;
	long		expires_minutes = 0;
	int			option;
	int			code;

	if (gethostname(name, sizeof(name) - 1) != 0)
		name[0] = '\0';
	while ((option = getopt_long(argc, argv, CLI_COMMON_SHORT "n:ae:", options, NULL)) != -1)
	{
		if (option == 'a')
			arbitrator = true;
		else if (option == 'e')
		{
			expires_minutes = cli_minutes(optarg, EXPIRES_MAX_MINUTES);
			if (expires_minutes == 0)
				return CLI_USAGE;
		}
		else if (option == 't')
			token = optarg;
		else if (option != 'n')
		{
			if (!cli_common_option(&target, option, optarg))
				return cli_usage("keygen");
		}
		else if (!cli_setup_check_name("name", optarg))
			return CLI_USAGE;
		else
			strcpy(name, optarg);
	}
	if (optind != argc - 1)
	{
		cli_error("keygen needs one file for the secret key");
		return cli_usage("keygen");
	}
	if (token != NULL)
		return print_peers(&target, token, argv[optind]);
	code = cli_secret_of(argv[optind], secret, key);
	return code == CLI_DONE ? print_line(key, name, arbitrator, expires_minutes) : code;
}
