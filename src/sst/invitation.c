/*
 * sst/invitation.c - see invitation.h.
 */
#include "sst/invitation.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "core/address.h"
#include "core/text.h"
#include "host/os/redact.h"

#define TOKEN_PADDING	" \t\r\n\"'`"
#define SECRET_DIGITS	((int) MG_KEY_BYTES * 2)
#define CHECK_DIGITS	8

/* ---- the token ---- */

/* Number of bytes that copying and pasting has added before the token. */
static size_t
leading_padding(const char *text)
{
	size_t		indent = mg_text_indent(text);

	return indent + strspn(text + indent, TOKEN_PADDING);
}

/* The format number in the prefix, or 0 if the text does not begin with a prefix. */
static int
token_format(const char *text)
{
	size_t		len = strlen(MG_TOKEN_PREFIX);

	if (strncasecmp(text, MG_TOKEN_PREFIX, len) != 0 || text[len] < '1' || text[len] > '9' ||
		text[len + 1] != ':')
		return 0;
	return text[len] - '0';
}

bool
mg_token_is_meant(const char *text)
{
	return token_format(text + leading_padding(text)) != 0 || mg_redact_needed(text);
}

/* The digits that follow the secret in format 3. */
static const char *
check_digits(const uint8_t secret[MG_KEY_BYTES], char to[MG_KEY_TEXT_BYTES])
{
	uint8_t		hash[MG_BOX_HASH_BYTES];

	mg_box_hash(secret, MG_KEY_BYTES, hash);
	mg_key_format(hash, to);
	to[CHECK_DIGITS] = '\0';
	return to;
}

/* Read the secret, and in format 3 verify the check digits after it. */
static bool
parse_secret(const char *text, mg_token *to)
{
	char		digits[MG_KEY_TEXT_BYTES];

	if (to->format != MG_TOKEN_FORMAT_TLS)
		return mg_key_parse(text, to->secret);
	(void) snprintf(digits, sizeof(digits), "%.*s", SECRET_DIGITS, text);
	return mg_key_parse(digits, to->secret) &&
		strcasecmp(text + SECRET_DIGITS, check_digits(to->secret, digits)) == 0;
}

bool
mg_token_parse(char *text, mg_token *to)
{
	char	   *at;
	char	   *database;
	const char *wrong;
	size_t		len;

	text += leading_padding(text);
	for (len = strlen(text); len > 0 && strchr(TOKEN_PADDING, text[len - 1]) != NULL; len--)
		text[len - 1] = '\0';
	at = strchr(text, '@');
	to->format = token_format(text);
	if (at == NULL || to->format < MG_TOKEN_FORMAT || to->format > MG_TOKEN_FORMAT_TLS)
		return false;
	*at++ = '\0';
	database = at;
	(void) strsep(&database, "/");
	return snprintf(to->database, sizeof(to->database), "%s", database != NULL ? database : "") < (int) sizeof(to->database) &&
		parse_secret(strchr(text, ':') + 1, to) &&
		mg_address_list(at, to->addresses, sizeof(to->addresses), &wrong, &len) == NULL &&
		strcmp(at, to->addresses) == 0;	/* else it was truncated, and a port was added */
}

void
mg_token_format(const mg_token *token, char to[MG_TOKEN_BYTES_MAX])
{
	char		secret[MG_KEY_TEXT_BYTES];
	char		digits[MG_KEY_TEXT_BYTES];

	mg_key_format(token->secret, secret);
	if (snprintf(to, MG_TOKEN_BYTES_MAX, MG_TOKEN_PREFIX "%d:%s%s@%s%s%s", token->format, secret,
				 token->format == MG_TOKEN_FORMAT_TLS ? check_digits(token->secret, digits) : "",
				 token->addresses, token->database[0] != '\0' ? "/" : "",
				 token->database) >= MG_TOKEN_BYTES_MAX)
		to[0] = '\0';
	explicit_bzero(secret, sizeof(secret));
}

void
mg_token_login(const mg_token *token, mg_login *login)
{
	uint8_t		hash[MG_BOX_HASH_BYTES];
	char		id[MG_KEY_TEXT_BYTES];

	mg_box_hmac(token->secret, "invitation", "", 0, hash);
	mg_key_format(hash, id);
	snprintf(login->role, sizeof(login->role), MG_LOGIN_PREFIX "%.16s", id);
	mg_box_hmac(token->secret, "password", "", 0, hash);
	mg_key_format(hash, login->password);
	explicit_bzero(hash, sizeof(hash));
}

/* ---- proof and seal ---- */

_Static_assert(MG_KEY_BYTES == MG_BOX_HASH_BYTES, "secrets, keys and hashes have the same size");

static void
xor_into(uint8_t to[MG_BOX_HASH_BYTES], const uint8_t mask[MG_BOX_HASH_BYTES])
{
	for (int i = 0; i < MG_BOX_HASH_BYTES; i++)
		to[i] ^= mask[i];
}

static void
derive_client_key(const uint8_t secret[MG_KEY_BYTES], uint8_t client_key[MG_BOX_HASH_BYTES])
{
	mg_box_hmac(secret, "client key", "", 0, client_key);
}

/* Turn ClientKey into the proof, or the proof into ClientKey. */
static void
apply_signature(const mg_verifier *verifier, const uint8_t key[MG_KEY_BYTES],
				uint8_t value[MG_BOX_HASH_BYTES])
{
	uint8_t		signature[MG_BOX_HASH_BYTES];

	mg_box_hmac(verifier->stored_key, "proof", key, MG_KEY_BYTES, signature);
	xor_into(value, signature);
	explicit_bzero(signature, sizeof(signature));
}

void
mg_invitation_derive(const uint8_t secret[MG_KEY_BYTES], uint8_t id[MG_BOX_HASH_BYTES],
					 mg_verifier *verifier)
{
	uint8_t		client_key[MG_BOX_HASH_BYTES];

	mg_box_hmac(secret, "invitation", "", 0, id);
	mg_box_hmac(secret, "server key", "", 0, verifier->server_key);
	derive_client_key(secret, client_key);
	mg_box_hash(client_key, sizeof(client_key), verifier->stored_key);
	explicit_bzero(client_key, sizeof(client_key));
}

bool
mg_invitation_check_proof(const mg_verifier *verifier, const uint8_t key[MG_KEY_BYTES],
						  const uint8_t proof[MG_BOX_HASH_BYTES])
{
	uint8_t		client_key[MG_BOX_HASH_BYTES];
	uint8_t		stored_key[MG_BOX_HASH_BYTES];

	memcpy(client_key, proof, sizeof(client_key));
	apply_signature(verifier, key, client_key);
	mg_box_hash(client_key, sizeof(client_key), stored_key);
	explicit_bzero(client_key, sizeof(client_key));
	return mg_box_hashes_equal(stored_key, verifier->stored_key);
}

void
mg_invitation_seal(const mg_verifier *verifier, const uint8_t key[MG_KEY_BYTES],
				   const void *answer, size_t len, uint8_t seal[MG_BOX_HASH_BYTES])
{
	uint8_t		seal_key[MG_BOX_HASH_BYTES];

	mg_box_hmac(verifier->server_key, "seal", key, MG_KEY_BYTES, seal_key);
	mg_box_hmac(seal_key, "answer", answer, len, seal);
	explicit_bzero(seal_key, sizeof(seal_key));
}

static void
make_proof(const mg_token *token, const uint8_t key[MG_KEY_BYTES], uint8_t id[MG_BOX_HASH_BYTES],
		   uint8_t proof[MG_BOX_HASH_BYTES])
{
	mg_verifier verifier;

	mg_invitation_derive(token->secret, id, &verifier);
	derive_client_key(token->secret, proof);
	apply_signature(&verifier, key, proof);
	explicit_bzero(&verifier, sizeof(verifier));
}

/* Does the answer come, unchanged, from a server that knows the invitation? */
static bool
is_sealed(const mg_token *token, const uint8_t key[MG_KEY_BYTES], const uint8_t *answer, size_t len,
		  const uint8_t seal[MG_BOX_HASH_BYTES])
{
	mg_verifier verifier;
	uint8_t		id[MG_BOX_HASH_BYTES];
	uint8_t		expected[MG_BOX_HASH_BYTES];

	mg_invitation_derive(token->secret, id, &verifier);
	mg_invitation_seal(&verifier, key, answer, len, expected);
	explicit_bzero(&verifier, sizeof(verifier));
	return mg_box_hashes_equal(seal, expected);
}

/* ---- the answer ---- */

/* The first line of `*text`, which is cut there. */
static bool
next_line(char **text, char *to, size_t cap)
{
	char	   *line = strsep(text, "\n");

	return *text != NULL && snprintf(to, cap, "%s", line) < (int) cap;
}

static bool
read_answer(char *text, mg_admission *out)
{
	char		kind[16];

	if (!next_line(&text, out->name, sizeof(out->name)) ||
		!next_line(&text, kind, sizeof(kind)) ||
		!next_line(&text, out->cluster_name, sizeof(out->cluster_name)) ||
		!next_line(&text, out->addresses, sizeof(out->addresses)))
		return false;
	out->arbitrator = strcmp(kind, "arbitrator") == 0;
	return snprintf(out->peers, sizeof(out->peers), "%s\n", text) < (int) sizeof(out->peers);
}

static bool
take_answer(const PGresult *result, const mg_token *token, const uint8_t key[MG_KEY_BYTES],
			mg_admission *out)
{
	size_t		len = 0;
	size_t		seal_len = 0;
	uint8_t    *bytes = PQunescapeBytea((const unsigned char *) PQgetvalue(result, 0, 0), &len);
	uint8_t    *seal = PQunescapeBytea((const unsigned char *) PQgetvalue(result, 0, 1), &seal_len);
	char	   *text = bytes != NULL ? strndup((const char *) bytes, len) : NULL;
	bool		good = text != NULL && seal != NULL && seal_len == MG_BOX_HASH_BYTES &&
		is_sealed(token, key, bytes, len, seal) && read_answer(text, out);

	free(text);
	PQfreemem(bytes);
	PQfreemem(seal);
	return good;
}

bool
mg_invitation_accept(PGconn *conn, const mg_token *token, const uint8_t key[MG_KEY_BYTES], mg_admission *out, mg_trouble *trouble)
{
	uint8_t		id[MG_BOX_HASH_BYTES];
	uint8_t		proof[MG_BOX_HASH_BYTES];
	char		texts[3][MG_KEY_TEXT_BYTES];
	char		sql[4 * MG_KEY_TEXT_BYTES + 200];
	PGresult   *result;
	bool		good;

	strcpy(out->database, token->database);
	make_proof(token, key, id, proof);
	mg_key_format(id, texts[0]);
	mg_key_format(key, texts[1]);
	mg_key_format(proof, texts[2]);
	(void) snprintf(sql, sizeof(sql), "SELECT a.answer, a.seal FROM mgrepl.accept_invitation("
					"pg_catalog.decode('%s', 'hex'), pg_catalog.decode('%s', 'hex'), pg_catalog.decode('%s', 'hex')) a", texts[0], texts[1], texts[2]);
	result = mg_donor_query(conn, sql, NULL, "Check that this is the main database of a member.", trouble);
	if (result == NULL)
		return false;
	good = PQntuples(result) == 1 && take_answer(result, token, key, out);
	PQclear(result);
	return good || mg_trouble_is(trouble, "The connection may have been intercepted. Use sslmode=verify-full to verify the server.",
								 "the response of %s does not come from the cluster that created the token", PQhost(conn));
}
