/*
 * pg/admin/invitation.c - the cryptography behind mgrepl.invite() and mgrepl.accept_invitation().
 *
 * sst/invitation.h describes the protocol.  The verifier must be available on every member,
 * so it is stored in the replicated table mgrepl_admission.nodes.  That table must be readable
 * by PUBLIC, or pg_dump would fail for ordinary roles.  The verifier is therefore encrypted with
 * the public key of each data node, which also protects it in dumps and on logical subscribers.
 *
 * The stored value is one byte, the token format, followed by one encrypted copy per node.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "fmgr.h"
#include "funcapi.h"
#include "libpq/crypt.h"
#include "utils/builtins.h"

#include "pg/admin/admission.h"
#include "pg/admin/own_key.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "sst/invitation.h"

PG_FUNCTION_INFO_V1(mgrepl_invitation_create);
PG_FUNCTION_INFO_V1(mgrepl_invitation_password);
PG_FUNCTION_INFO_V1(mgrepl_invitation_seal);

#define COPY_BYTES	(sizeof(mg_verifier) + MG_BOX_WRAP_BYTES)

static bytea *
make_bytea(const void *data, size_t len)
{
	bytea	   *result = palloc(VARHDRSZ + len);

	SET_VARSIZE(result, VARHDRSZ + len);
	memcpy(VARDATA(result), data, len);
	return result;
}

/* Read this node's key pair and the public keys of all nodes.  The caller must wipe "own". */
static void
read_keys(mg_key_pair *own, mg_credentials *credentials)
{
	char		reason[MG_REASON_BYTES_MAX] = "could not initialize libsodium";
	bool		ok;

	mgrepl_require_loaded();
	ok = mg_credentials_read(credentials, mgrepl_own_key_path(), mgrepl_own_key_peers(),
							 MGREPL_ADMISSION_FILE, reason) == MG_OK &&
		mg_box_key_pair(own, credentials->secret);
	explicit_bzero(credentials->secret, sizeof(credentials->secret));
	if (!ok)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIG_FILE_ERROR),
				 errmsg("could not load the node keys: %s", reason)));
}

static bytea *
encrypt_verifier(const mg_verifier *verifier)
{
	mg_credentials credentials = {.n = 0};
	mg_key_pair own;
	uint8		stored[1 + (MG_KNOWN_PEERS_MAX + 1) * COPY_BYTES] = {MG_TOKEN_FORMAT};
	size_t		len = 1;

	read_keys(&own, &credentials);
	explicit_bzero(own.secret, sizeof(own.secret));

	/* The first node of a cluster is not yet on any list. */
	if (!mg_box_wrap(own.key, verifier, sizeof(*verifier), stored + len))
		elog(ERROR, "could not encrypt the verifier of an invitation");
	len += COPY_BYTES;

	for (int i = 0; i < credentials.n; i++)
	{
		const mg_known_peer *peer = &credentials.known[i];
		uint8		key[MG_KEY_BYTES];

		/* Encryption fails only for a key that no node can have. */
		if (peer->role == MG_ROLE_DATA && mg_key_parse(peer->key, key) &&
			memcmp(key, own.key, sizeof(key)) != 0 &&
			mg_box_wrap(key, verifier, sizeof(*verifier), stored + len))
			len += COPY_BYTES;
	}
	return make_bytea(stored, len);
}

static void
decrypt_verifier(const bytea *value, mg_verifier *verifier)
{
	const uint8 *stored = (const uint8 *) VARDATA_ANY(value);
	size_t		len = VARSIZE_ANY_EXHDR(value);
	mg_credentials credentials = {.n = 0};
	mg_key_pair own;
	bool		found = false;

	if (len % COPY_BYTES != 1 || stored[0] != MG_TOKEN_FORMAT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("invitation has an unsupported format"),
				 errhint("Create a new token with mgrepl.invite() on this member.")));

	read_keys(&own, &credentials);
	for (size_t offset = 1; offset < len && !found; offset += COPY_BYTES)
		found = mg_box_unwrap(&own, stored + offset, verifier, sizeof(*verifier));
	explicit_bzero(&own, sizeof(own));
	if (!found)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this member cannot verify a token that is older than its node key"),
				 errhint("Use the member that created the token, or create a new token.")));
}

Datum
mgrepl_invitation_create(PG_FUNCTION_ARGS)
{
	TupleDesc	desc;
	uint8		secret[MG_KEY_BYTES];
	char		secret_text[MG_KEY_TEXT_BYTES];
	uint8		id[MG_BOX_HASH_BYTES];
	mg_verifier verifier;
	Datum		values[3];
	bool		nulls[3] = {0};

	if (get_call_result_type(fcinfo, NULL, &desc) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	if (!pg_strong_random(secret, sizeof(secret)))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("could not generate a random secret")));
	mg_invitation_derive(secret, id, &verifier);
	mg_key_format(secret, secret_text);

	values[0] = CStringGetTextDatum(psprintf(MG_TOKEN_PREFIX "%d:%s", MG_TOKEN_FORMAT,
											 secret_text));
	values[1] = PointerGetDatum(make_bytea(id, sizeof(id)));
	values[2] = PointerGetDatum(encrypt_verifier(&verifier));
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(desc), values, nulls)));
}

/* Returns the SCRAM verifier of the token's login. */
Datum
mgrepl_invitation_password(PG_FUNCTION_ARGS)
{
	mg_token   *token = palloc(sizeof(mg_token));
	mg_login	login;

	if (!mg_token_parse(text_to_cstring(PG_GETARG_TEXT_PP(0)), token))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid invitation token")));
	mg_token_login(token, &login);
	PG_RETURN_TEXT_P(cstring_to_text(encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, login.role,
													  login.password)));
}

Datum
mgrepl_invitation_seal(PG_FUNCTION_ARGS)
{
	bytea	   *stored = PG_GETARG_BYTEA_PP(0);
	bytea	   *key = PG_GETARG_BYTEA_PP(1);
	bytea	   *proof = PG_GETARG_BYTEA_PP(2);
	bytea	   *answer = PG_GETARG_BYTEA_PP(3);
	const uint8 *key_bytes = (const uint8 *) VARDATA_ANY(key);
	mg_verifier verifier;
	uint8		seal[MG_BOX_HASH_BYTES];
	bool		valid;

	if (VARSIZE_ANY_EXHDR(key) != MG_KEY_BYTES || VARSIZE_ANY_EXHDR(proof) != MG_BOX_HASH_BYTES)
		PG_RETURN_NULL();
	decrypt_verifier(stored, &verifier);
	valid = mg_invitation_check_proof(&verifier, key_bytes, (const uint8 *) VARDATA_ANY(proof));
	mg_invitation_seal(&verifier, key_bytes, VARDATA_ANY(answer), VARSIZE_ANY_EXHDR(answer), seal);
	explicit_bzero(&verifier, sizeof(verifier));
	if (!valid)
		PG_RETURN_NULL();
	PG_RETURN_BYTEA_P(make_bytea(seal, sizeof(seal)));
}
