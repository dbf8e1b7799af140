/*
 * pg/config/seal.c - see seal.h.
 *
 * Nobody knows the role's password, and the role cannot log in.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/syscache.h"

#include "host/net/box.h"
#include "pg/config/seal.h"
#include "sst/settings.h"

PG_FUNCTION_INFO_V1(mgrepl_unsealed_setting);

static char *
to_hex(const uint8 *bytes, size_t len)
{
	char	   *hex = palloc0(2 * len + 1);

	(void) hex_encode((const char *) bytes, len, hex);
	return hex;
}

/* Returns false if the role is missing or has no password. */
static bool
read_key(mg_key_pair *pair)
{
	HeapTuple	role = SearchSysCache1(AUTHNAME, CStringGetDatum(MG_SEAL_ROLE));
	uint8		secret[MG_BOX_HASH_BYTES];
	const char *verifier = NULL;
	bool		isnull;
	Datum		password;

	if (!HeapTupleIsValid(role))
		return false;
	password = SysCacheGetAttr(AUTHNAME, role, Anum_pg_authid_rolpassword, &isnull);
	if (!isnull)
		verifier = TextDatumGetCString(password);
	ReleaseSysCache(role);
	if (verifier == NULL)
		return false;
	mg_box_hash(verifier, strlen(verifier), secret);
	if (!mg_box_key_pair(pair, secret))
		elog(ERROR, "could not derive the key of secret settings");
	return true;
}

const char *
mgrepl_seal_key_statement(void)
{
	mg_key_pair pair;
	uint8		password[MG_KEY_BYTES];

	if (read_key(&pair))
		return NULL;
	if (!pg_strong_random(password, sizeof(password)))
		elog(ERROR, "could not generate the key of secret settings");
	return psprintf("%s ROLE " MG_SEAL_ROLE " NOLOGIN PASSWORD '%s'",
					OidIsValid(get_role_oid(MG_SEAL_ROLE, true)) ? "ALTER" : "CREATE",
					to_hex(password, sizeof(password)));
}

const char *
mgrepl_seal(const char *value)
{
	size_t		len = strlen(value);
	uint8	   *wrapped = palloc(len + MG_BOX_WRAP_BYTES);
	mg_key_pair pair;

	if (!read_key(&pair) || !mg_box_wrap(pair.key, value, len, wrapped))
		elog(ERROR, "could not encrypt a secret setting");
	return psprintf(MG_SEAL_PREFIX "%s", to_hex(wrapped, len + MG_BOX_WRAP_BYTES));
}

const char *
mgrepl_unseal(const char *sealed)
{
	const char *hex = sealed + strlen(MG_SEAL_PREFIX);
	size_t		digits = strspn(hex, "0123456789abcdef");
	uint8	   *wrapped = palloc(digits / 2 + 1);
	char	   *value = palloc0(digits / 2 + 1);
	mg_key_pair pair;

	if (hex[digits] != '\0' || digits % 2 != 0 || digits / 2 < MG_BOX_WRAP_BYTES ||
		!read_key(&pair))
		return NULL;
	(void) hex_decode(hex, digits, (char *) wrapped);
	return mg_box_unwrap(&pair, wrapped, value, digits / 2 - MG_BOX_WRAP_BYTES) ? value : NULL;
}

Datum
mgrepl_unsealed_setting(PG_FUNCTION_ARGS)
{
	const char *value = text_to_cstring(PG_GETARG_TEXT_PP(0));

	if (mg_value_is_sealed(value))
		value = superuser() ? mgrepl_unseal(value) : NULL;
	if (value == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(value));
}
