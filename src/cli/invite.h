/*
 * cli/invite.h - comes in with a token, as a new node or for one (sst/invitation.h).
 */
#ifndef MG_CLI_INVITE_H
#define MG_CLI_INVITE_H

#include "cli/cli.h"
#include "sst/invitation.h"

#define CLI_INVITE_MINUTES "60"

/* Reads the token in a file, or with "-" on standard input.  False: it has said why. */
extern bool cli_token_read(const char *path, mg_token *to);

/* How a new node has reached the cluster. */
typedef struct cli_arrival
{
	mg_login	login;			/* of the token */
	bool		used_login;
} cli_arrival;

/*
 * Connects to the first member in the token that answers, or to the host in `target`.  With
 * `arrival` and without a user in `target`, the token's login is tried first.  NULL: reported.
 */
extern PGconn *cli_token_connect(const cli_target *target, const mg_token *token,
								 cli_arrival *arrival);

/*
 * Makes a secret key in `key_file`, or takes the one that is there, and has the cluster
 * let in who has it.  The token's own secret is not sent, and `token` is wiped.  The
 * connection is that of cli_token_connect().  An exit code; if it is not CLI_DONE it has
 * said why, and the invitation is as good as before.
 */
extern int	cli_be_admitted(const cli_target *target, mg_token *token, const char *key_file, mg_admission *out);

/* Checks the value of --network, such as "10.0.0.0/24, samenet".  False: it has said why. */
extern bool cli_check_networks(const char *networks);

/* Creates an invitation, with a login if the cluster supports that.  False: it has said why. */
extern bool cli_invite_node(PGconn *conn, const char *name, const char *minutes, bool arbitrator,
							char token[MG_TOKEN_BYTES_MAX]);

/* Prints a line for a shell that runs mgreplctl with these arguments, which end with NULL. */
extern void cli_print_command(const char *const *args);

/*
 * Invites a node, and prints the join command for its machine, with `option` unless that is NULL.
 * The token follows on its own line, because other users can see command lines.  False: the error has been reported.
 */
extern bool cli_print_join_command(PGconn *conn, const char *name, const char *option);

/* The secret key in that file, which is made if it is not there, and its public half; an exit code. */
extern int	cli_secret_of(const char *path, uint8_t secret[MG_KEY_BYTES], uint8_t key[MG_KEY_BYTES]);

#endif							/* MG_CLI_INVITE_H */
