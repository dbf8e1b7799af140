/*
 * cli/invite.c - who is let into the cluster: invites a node, expels one, and comes in as
 * the node that was invited.  See invite.h; src/sql/admission.sql says why what is sent
 * is worth nothing to others.
 */
#include "cli/invite.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/root.h"
#include "core/address.h"
#include "core/text.h"
#include "host/net/curve.h"
#include "sst/login.h"

#define EXPIRES_MAX_MINUTES	(30 * 24 * 60)
#define TOKEN_LINES_MAX		16

int
cli_secret_of(const char *path, uint8_t secret[MG_KEY_BYTES], uint8_t key[MG_KEY_BYTES])
{
	mg_credentials credentials = {.n = 0};
	char		reason[MG_REASON_BYTES_MAX];

	if (mg_credentials_make_secret(credentials.secret, path) != MG_OK)
	{
		if (errno != EEXIST)
		{
			cli_error("could not write file \"%s\": %s", path, strerror(errno));
			return CLI_FAILED;
		}

		/* A key that is there is kept. */
		if (mg_credentials_read_secret(&credentials, path, reason) != MG_OK)
		{
			cli_error("%s", reason);
			return CLI_REFUSED;
		}
	}
	memcpy(secret, credentials.secret, MG_KEY_BYTES);
	if (mg_curve_public_key(secret, key))
		return CLI_DONE;
	cli_error("the installed libzmq does not support CURVE");
	cli_hint("Install a libzmq that was built with libsodium, such as Debian's.");
	return CLI_FAILED;
}

bool
cli_token_read(const char *path, mg_token *to)
{
	char		text[MG_TOKEN_BYTES_MAX] = "";
	FILE	   *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
	const char *trouble = NULL;
	int			n_lines = TOKEN_LINES_MAX;
	bool		good;

	if (file == NULL)
	{
		cli_error("could not read the token from \"%s\": %s", path, strerror(errno));
		return false;
	}

	/* A terminal does not echo the token.  In a file, psql prints a header before it. */
	if (file == stdin && isatty(STDIN_FILENO))
	{
		char	   *typed = simple_prompt("Token: ", false);

		strlcpy(text, typed, sizeof(text));
		explicit_bzero(typed, strlen(typed));
		free(typed);
		n_lines = 0;
	}
	for (int i = 0; i < n_lines && trouble == NULL && !mg_token_is_meant(text) && fgets(text, sizeof(text), file) != NULL; i++)
		trouble = mg_text_line_trouble(text);
	if (file != stdin)
		fclose(file);
	good = mg_token_parse(text, to);
	explicit_bzero(text, sizeof(text));
	if (!good)
	{
		cli_error("\"%s\" does not contain a valid token%s%s", path, trouble != NULL ? ": " : "", trouble != NULL ? trouble : "");
		cli_hint("Create a token with mgreplctl invite NAME on any member.");
	}
	return good;
}

/* A token has no login if its cluster has no transfer role. */
static PGconn *
connect_as_invited(const cli_target *target, cli_arrival *arrival)
{
	cli_target	invited = *target;
	char		failure[sizeof(cli_connect_failure)];
	PGconn	   *conn;

	if (arrival == NULL || target->user != NULL)
		return cli_connect(target);
	invited.user = arrival->login.role;
	invited.password = arrival->login.password;
	invited.quiet = true;
	conn = cli_connect(&invited);
	arrival->used_login = conn != NULL;
	if (conn != NULL)
		return conn;
	memcpy(failure, cli_connect_failure, sizeof(failure));
	invited = *target;
	invited.quiet = true;
	if ((conn = cli_connect(&invited)) != NULL)
		return conn;

	/* A server that refuses a role names it, in any language, but conceals whether it exists. */
	if (strstr(failure, arrival->login.role) != NULL)
	{
		cli_error("could not log in with the token: it is mistyped, used, replaced or expired, or not valid from this machine\n"
				  "DETAIL:  With the token: %s\nAs the default user: %s", failure, cli_connect_failure);
		cli_hint("Copy the token again, or create a new one with mgreplctl invite. Check that the member admits this "
				 "machine's network. If the cluster has no role " MG_TRANSFER_ROLE ", specify a replication role with --username.");
	}
	else
		cli_error("could not log in with the token: %s", failure);
	return NULL;
}

PGconn *
cli_token_connect(const cli_target *target, const mg_token *token, cli_arrival *arrival)
{
	cli_target	one = *target;
	PGconn	   *conn = NULL;
	char		addresses[sizeof(token->addresses)];
	char	   *rest = memcpy(addresses, token->addresses, sizeof(addresses));
	char	   *address;

	if (token->database[0] != '\0')
		one.database = token->database;
	if (arrival != NULL)
		mg_token_login(token, &arrival->login);
	if (target->host != NULL)
		return connect_as_invited(&one, arrival);
	while (conn == NULL && !cli_interrupted && (address = strsep(&rest, ",")) != NULL)
		if (mg_address_split(address, &one.host, &one.port))
			conn = connect_as_invited(&one, arrival);
	return conn;
}

int
cli_be_admitted(const cli_target *target, mg_token *token, const char *key_file, mg_admission *out)
{
	mg_trouble	trouble;
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	PGconn	   *conn;
	int			code;

	code = cli_secret_of(key_file, secret, key);
	explicit_bzero(secret, sizeof(secret));
	if (code == CLI_DONE && (conn = cli_token_connect(target, token, NULL)) == NULL)
		code = CLI_NO_SERVER;
	else if (code == CLI_DONE)
	{
		if (!mg_invitation_accept(conn, token, key, out, &trouble))
		{
			cli_error("%s", trouble.error);
			cli_hint("%s", trouble.hint);
			code = CLI_REFUSED;
		}
		PQfinish(conn);
	}
	explicit_bzero(token, sizeof(*token));
	return code;
}

bool
cli_check_networks(const char *networks)
{
	if (mg_networks_are_valid(networks))
		return true;
	cli_error("--network: \"%s\" is not a list of networks", networks);
	cli_hint(MG_NETWORKS_HINT);
	return false;
}

/* Until ALTER EXTENSION mgrepl UPDATE, mgrepl.invite() creates no login.  A superuser can. */
static bool
add_missing_login(PGconn *conn, const char *token)
{
	char	   *copy = pg_strdup(token);
	mg_token	parsed;
	mg_login	login;
	char	   *verifier = NULL;
	bool		good;

	if (mg_token_parse(copy, &parsed))
	{
		mg_token_login(&parsed, &login);
		verifier = PQencryptPasswordConn(conn, login.password, login.role, "scram-sha-256");
	}
	if (verifier == NULL)
		cli_error("could not derive the login of the token");
	good = verifier != NULL && cli_execute(conn, "SET search_path = pg_catalog") &&
		cli_execute_rows(conn, cli_query(conn,
			"SELECT format('CREATE ROLE %I LOGIN REPLICATION PASSWORD %L VALID UNTIL %L IN ROLE "
			MG_TRANSFER_ROLE "', $1::text, $2::text, to_json(n.until) #>> '{}')"
			" FROM mgrepl_admission.nodes n"
			" WHERE $1 = '" MG_LOGIN_PREFIX "' || left(encode(n.invitation, 'hex'), 16)"
			" AND to_regrole($1) IS NULL AND to_regrole('" MG_TRANSFER_ROLE "') IS NOT NULL"
			" AND current_setting('is_superuser') = 'on'",
			2, (const char *const[]) {login.role, verifier}));
	PQfreemem(verifier);
	free(copy);
	return good;
}

bool
cli_invite_node(PGconn *conn, const char *name, const char *minutes, bool arbitrator, char token[MG_TOKEN_BYTES_MAX])
{
	PGresult   *result = cli_query(conn, "SELECT mgrepl.invite($1, pg_catalog.make_interval(mins => $2::integer), $3::boolean)", 3,
								   (const char *const[]) {name, minutes, arbitrator ? "true" : "false"});

	if (result == NULL)
		return false;
	snprintf(token, MG_TOKEN_BYTES_MAX, "%s", PQgetvalue(result, 0, 0));
	PQclear(result);
	return arbitrator || add_missing_login(conn, token);
}

/* ---- the command for an invited node ---- */

/* Does the bare name lead to the program at `own`, a resolved path? */
static bool
is_found_by_name(const char *own)
{
	const char *dirs = getenv("PATH");
	char		path[PATH_MAX];
	char		real[PATH_MAX];

	while (dirs != NULL && *dirs != '\0')
	{
		int			len = (int) strcspn(dirs, ":");

		snprintf(path, sizeof(path), "%.*s/mgreplctl", len, dirs);
		if (access(path, X_OK) == 0)
			return realpath(path, real) != NULL && strcmp(real, own) == 0;
		dirs += len + (dirs[len] == ':');
	}
	return false;
}

/* The name by which a machine with the same installation finds this program. */
static const char *
program_name(char own[PATH_MAX])
{
	return realpath("/proc/self/exe", own) == NULL || is_found_by_name(own) ? "mgreplctl" : own;
}

static void
print_shell_word(const char *word)
{
	if (strpbrk(word, " \t\n!\"#$&'()*;<>?[\\]^`{|}~") == NULL)
	{
		fputs(word, stdout);
		return;
	}
	putchar('\'');
	for (; *word != '\0'; word++)
		if (*word == '\'')
			fputs("'\\''", stdout);
		else
			putchar(*word);
	putchar('\'');
}

void
cli_print_command(const char *const *args)
{
	char		path[PATH_MAX];

	fputs(cli_quiet ? "" : "  ", stdout);
	fputs(cli_was_root() && getenv("SUDO_UID") != NULL ? "sudo " : "", stdout);
	print_shell_word(program_name(path));
	for (; *args != NULL; args++)
	{
		putchar(' ');
		print_shell_word(*args);
	}
	putchar('\n');
}

bool
cli_print_join_command(PGconn *conn, const char *name, const char *option)
{
	char		token[MG_TOKEN_BYTES_MAX];

	if (!cli_invite_node(conn, name, CLI_INVITE_MINUTES, false, token))
		return false;
	cli_say("\nTo add node \"%s\", run this on its machine within %s minutes:", name,
			CLI_INVITE_MINUTES);
	cli_print_command((const char *const[]) {"join", "--token=-", "--start", option, NULL});
	cli_say("It asks for this token:");
	printf("%s%s\n", cli_quiet ? "" : "  ", token);
	return fflush(stdout) == 0;
}

/* ---- commands ---- */

static const char *minutes = CLI_INVITE_MINUTES;
static bool arbitrator;

static int
run_invite(cli_target *target, const char *const *args)
{
	char		token[MG_TOKEN_BYTES_MAX];
	PGconn	   *conn;
	bool		good;
	int			n;

	if (!cli_read_number("expires", minutes, 1, EXPIRES_MAX_MINUTES, &n))
		return cli_usage();
	if (!mg_text_is_utf8(args[0]))
	{
		cli_error("the name of the new node is not valid UTF-8");
		return CLI_USAGE;
	}
	if ((conn = cli_connect(target)) == NULL)
		return CLI_NO_SERVER;
	good = cli_invite_node(conn, args[0], minutes, arbitrator, token) && puts(token) >= 0 && fflush(stdout) == 0;
	PQfinish(conn);
	return good ? CLI_DONE : CLI_FAILED;
}

const cli_command cli_invite_command = {
	"invite", "creates a token that admits one new node to the cluster",
	"[--arbitrator] [--expires=MINUTES] [CONNECTION] NAME",
	"Run it once, on any member. It prints a token that admits a new node named NAME. Use SELECT "
	"mgrepl.join('TOKEN') on an existing server, or pass it to mgreplctl join to create one. "
	"Anyone who has the token is admitted, so keep it secret until it has been used. Requires "
	"membership in mgrepl_admin.",
	.options = CLI_OPTIONS(
		{"arbitrator", 'a', "invite an arbitrator, which uses mgreplctl keygen --token",
			.flag = &arbitrator},
		{"expires=MINUTES", 'e', "lifetime of the token (default: 60)",.text = &minutes},
		{.include = cli_connection_options}),
	.argument = "the name of the new node",.run = run_invite
};

static int
run_expel(cli_target *target, const char *const *args)
{
	const char *name = args[0];
	PGconn	   *conn;
	PGresult   *result;
	bool		good;

	if ((conn = cli_connect(target)) == NULL)
		return CLI_NO_SERVER;
	result = cli_query(conn, "SELECT mgrepl.expel($1)", 1, &name);
	good = result != NULL;
	if (good)
		cli_say("node \"%s\" was expelled from the cluster", name);
	PQclear(result);
	PQfinish(conn);
	return good ? CLI_DONE : CLI_FAILED;
}

const cli_command cli_expel_command = {
	"expel", "revokes the keys of a node on all members",
	"[CONNECTION] NAME",
	"Run it once, on any other member. All members reject the node's keys, regardless of their "
	"mgrepl.peers_file, and evict it within seconds. mgreplctl invite admits a node of that name "
	"again, with a new key. The node loses its votes, so to replace a machine, only invite its name "
	"again. Requires membership in mgrepl_admin.",
	.options = cli_connection_options,
	.argument = "the name of a node",.run = run_expel
};
