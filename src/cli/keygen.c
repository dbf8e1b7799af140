/*
 * cli/keygen.c - makes the secret key of a node, and says what the others need; with a
 * token it tells them itself, and says whom the node needs to know.
 */
#include "cli/invite.h"
#include "cli/setup.h"

#include <errno.h>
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
	int			code = cli_token_read(token_file, &token) ? cli_be_admitted(target, &token, path, &admission) : CLI_USAGE;

	if (code != CLI_DONE)
		return code;
	fputs(admission.peers, stdout);
	return fflush(stdout) == 0 ? CLI_DONE : CLI_FAILED;
}

static const char *name;
static const char *token;
static bool arbitrator;
static int	expires_minutes;

static int
run_keygen(cli_target *target, const char *const *args)
{
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	static char host[MG_NAME_BYTES_MAX];
	int			code;

	if (name == NULL)
		name = gethostname(host, sizeof(host) - 1) == 0 ? host : "";
	if (token != NULL)
		return print_peers(target, token, args[0]);
	code = cli_secret_of(args[0], secret, key);
	return code == CLI_DONE ? print_line(key, name, arbitrator, expires_minutes) : code;
}

const cli_command cli_keygen_command = {
	"keygen", "generates the secret key of a node and prints its public key",
	"[--name=NAME] [--arbitrator] [--expires=MINUTES] FILE\n"
	"--token=TOKENFILE [CONNECTION] FILE",
	"Writes the secret key to FILE, readable only by its owner, and prints the line to add to "
	"mgrepl.peers_file on every node. If FILE exists, its key is kept and the line is printed "
	"again. Keep FILE outside the data directory, so that copies of the data do not contain the "
	"key.",
	.options = CLI_OPTIONS(
		{"name=NAME", 'n', "mgrepl.node_name of the node (default: host name)",
			.text = &name,.take = cli_setup_check_name},
		{"arbitrator", 'a', "generate an arbitrator's key, which permits only voting",
			.flag = &arbitrator},
		{"expires=MINUTES", 'e', "lifetime of the line (default: unlimited)",
			.number = &expires_minutes,.min = 1,.max = EXPIRES_MAX_MINUTES},
		{"token=TOKENFILE", 0, "token from mgreplctl invite (\"-\": standard input). Registers "
			"the key with the cluster and prints the complete peers file for this node or "
			"arbitrator",.text = &token},
		{.include = cli_connection_options}),
	.argument = "one file for the secret key",.keeps_root = true,.run = run_keygen
};
