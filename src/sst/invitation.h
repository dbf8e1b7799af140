/*
 * sst/invitation.h - how a new node comes in with a token that mgrepl.invite() has
 * given: a server that is told mgrepl.join(token), or mgreplctl.
 *
 * The token has a secret, which is not sent, and addresses of servers.  Who has it proves
 * that it does, in a way that is good for one key.
 *
 * Format 2 ("mgrepl2:") follows SCRAM (RFC 5802).  S is the token's secret, K the joiner's public
 * key, and each label includes its terminating zero byte:
 *
 *	id			= HMAC(S, "invitation")			identifies the row in mgrepl_admission.nodes
 *	ClientKey	= HMAC(S, "client key")
 *	StoredKey	= SHA256(ClientKey)
 *	ServerKey	= HMAC(S, "server key")
 *	proof		= ClientKey XOR HMAC(StoredKey, "proof" || K)
 *	seal		= HMAC(HMAC(ServerKey, "seal" || K), "answer" || answer)
 *
 * The joiner sends id, K and proof, and the member returns answer and seal.  The verifier,
 * StoredKey and ServerKey, is not sufficient to compute a proof.  It is sufficient to compute a
 * seal, and to recover ClientKey from a proof, so it is stored encrypted (pg/admin/invitation.c).
 *
 * Format 3 ("mgrepl3:") has the same protocol and stored verifier.  It tells mgreplctl join to require
 * TLS with channel binding (cli/tls.h).  S is followed by the first 4 bytes of SHA256(S), which
 * detect typing errors.  mgrepl.invite() derives it from a token of format 2.
 */
#ifndef MG_SNAPSHOT_INVITATION_H
#define MG_SNAPSHOT_INVITATION_H

#include "core/wire.h"
#include "host/net/box.h"
#include "host/net/credentials.h"
#include "sst/donor.h"

/* In the data directory: the password for state transfers, if "mgreplctl init" made the cluster. */
#define MG_TRANSFER_PASSFILE	"mgrepl.pgpass"

#define MG_TOKEN_PREFIX			"mgrepl"	/* followed by the format number and a colon */
#define MG_TOKEN_FORMAT			2	/* of new verifiers */
#define MG_TOKEN_FORMAT_TLS		3
#define MG_ADDRESSES_BYTES_MAX	(MG_MEMBERS_MAX * (MG_ADDRESS_BYTES_MAX + 1))
#define MG_TOKEN_BYTES_MAX		(MG_ADDRESSES_BYTES_MAX + 128)

typedef struct mg_token
{
	int			format;
	uint8_t		secret[MG_KEY_BYTES];
	char		addresses[MG_ADDRESSES_BYTES_MAX];	/* of servers: host:port,host:port */
	char		database[MG_NAME_BYTES_MAX];	/* the replicated one, which may be all that they let the new node into; or "" */
} mg_token;

typedef struct mg_admission
{
	char		name[MG_NAME_BYTES_MAX];	/* of the new node, as it was invited */
	bool		arbitrator;
	char		cluster_name[MG_NAME_BYTES_MAX];
	char		database[MG_NAME_BYTES_MAX];	/* as the token has it */
	char		addresses[MG_ADDRESSES_BYTES_MAX];	/* of the members: host:port,host:port */
	char		peers[8192 + MG_KNOWN_PEERS_MAX * 200];	/* lines for a list of keys: host/net/credentials.h */
} mg_admission;

typedef struct mg_verifier
{
	uint8_t		stored_key[MG_BOX_HASH_BYTES];
	uint8_t		server_key[MG_BOX_HASH_BYTES];
} mg_verifier;

#define MG_KEY_IS_TAKEN			"23505"		/* SQLSTATE: another node has this key */

/* Is the text meant as a token, even a damaged one?  Messages must not quote such text. */
extern bool mg_token_is_meant(const char *text);

/* Modifies the text.  Surrounding white space and quotes are ignored.  False if it is invalid. */
extern bool mg_token_parse(char *text, mg_token *to);

/* The reverse of mg_token_parse().  Gives "" if that is too long.  The caller wipes the text. */
extern void mg_token_format(const mg_token *token, char to[MG_TOKEN_BYTES_MAX]);

/*
 * The temporary role with which the holder of a token connects to the members, if mgreplctl has
 * created the token.  Its name ends with the first 8 bytes of the id, and its password is
 * HMAC(S, "password").
 */
#define MG_LOGIN_PREFIX "mgrepl_join_"

typedef struct mg_login
{
	char		role[MG_NAME_BYTES_MAX];
	char		password[MG_KEY_TEXT_BYTES];
} mg_login;

extern void mg_token_login(const mg_token *token, mg_login *login);

/*
 * Has the cluster let in who has the secret half of this key, by a session at one of its
 * members.  False: `trouble` says why, and the token is as good as before.
 */
extern bool mg_invitation_accept(PGconn *conn, const mg_token *token, const uint8_t key[MG_KEY_BYTES], mg_admission *out,
								 mg_trouble *trouble);

/* The member's side of format 2. */
extern void mg_invitation_derive(const uint8_t secret[MG_KEY_BYTES], uint8_t id[MG_BOX_HASH_BYTES],
								 mg_verifier *verifier);
extern bool mg_invitation_check_proof(const mg_verifier *verifier, const uint8_t key[MG_KEY_BYTES],
									  const uint8_t proof[MG_BOX_HASH_BYTES]) MG_MUST_USE;
extern void mg_invitation_seal(const mg_verifier *verifier, const uint8_t key[MG_KEY_BYTES],
							   const void *answer, size_t len, uint8_t seal[MG_BOX_HASH_BYTES]);

#endif							/* MG_SNAPSHOT_INVITATION_H */
