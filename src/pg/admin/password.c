/*
 * pg/admin/password.c - see password.h.  The password is never an SQL value, so it is never logged.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "libpq/crypt.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"

#include "pg/admin/own_key.h"
#include "pg/admin/password.h"
#include "pg/util/compat.h"
#include "sst/login.h"

PG_FUNCTION_INFO_V1(mgrepl_password_create);

#define COPY_BYTES		(MG_KEY_BYTES + MG_BOX_WRAP_BYTES)
#define COPY_DIGITS		((size_t) 2 * COPY_BYTES)

/* Takes concatenated public keys.  Returns a SCRAM verifier, a space, and the copies in hex. */
Datum
mgrepl_password_create(PG_FUNCTION_ARGS)
{
	bytea	   *keys = PG_GETARG_BYTEA_PP(0);
	uint8		secret[MG_KEY_BYTES];
	char		password[MG_KEY_TEXT_BYTES];
	char	   *result;

	if (!pg_strong_random(secret, sizeof(secret)))
		elog(ERROR, "could not generate a password");
	mg_key_format(secret, password);
	result = psprintf("%s ", encrypt_password(PASSWORD_TYPE_SCRAM_SHA_256, "", password));
	for (size_t at = 0; at + MG_KEY_BYTES <= VARSIZE_ANY_EXHDR(keys); at += MG_KEY_BYTES)
	{
		uint8		copy[COPY_BYTES];
		char		hex[COPY_DIGITS + 1] = "";

		/* Encryption fails only for a key that no node can have. */
		if (mg_box_wrap((const uint8 *) VARDATA_ANY(keys) + at, secret, sizeof(secret), copy))
			(void) hex_encode((const char *) copy, sizeof(copy), hex);
		result = psprintf("%s%s", result, hex);
	}
	PG_RETURN_TEXT_P(cstring_to_text(result));
}

static bool
is_copy(const char *hex)
{
	return strspn(hex, "0123456789abcdef") >= COPY_DIGITS;
}

void
mgrepl_password_put_lines(StringInfo lines, const char *salt, const char *copies)
{
	const char *detail;
	const char *verifier = get_role_password(MG_TRANSFER_ROLE, &detail);

	if (verifier != NULL && strstr(verifier, salt) != NULL)
		for (; is_copy(copies); copies += COPY_DIGITS)
			appendStringInfo(lines, MGREPL_PASSWORD_LINE "%.*s\n", (int) COPY_DIGITS, copies);
}

/* The first line tells mgrepl.secret_facts() which password this is. */
static bool
write_password(const char *id, const uint8 secret[MG_KEY_BYTES])
{
	char		password[MG_KEY_TEXT_BYTES];
	char		path[MAXPGPATH];
	int			fd;
	bool		good;

	mg_key_format(secret, password);
	snprintf(path, sizeof(path), "pgsql_tmp." MG_TRANSFER_PASSFILE ".%d", MyProcPid);
	fd = BasicOpenFilePerm(path, O_WRONLY | O_CREAT | O_TRUNC, S_IRUSR | S_IWUSR);
	good = fd >= 0 && dprintf(fd, "# id %.16s\n" MG_TRANSFER_ENTRY "%s\n", id, password) > 0;
	if (fd >= 0 && close(fd) == 0 && good && durable_rename(path, MG_TRANSFER_PASSFILE, LOG) == 0)
		return true;
	ereport(LOG, (errmsg("mgrepl: could not write file \"%s\": %m", MG_TRANSFER_PASSFILE)));
	(void) unlink(path);
	return false;
}

bool
mgrepl_password_install(const char *list)
{
	static const char mark[] = "\n" MGREPL_PASSWORD_LINE;
	const char *first = strstr(list, mark);
	uint8		secret[MG_KEY_BYTES];
	uint8		copy[COPY_BYTES];
	mg_key_pair own;
	bool		found = false;

	if (first == NULL || !mgrepl_own_key_read(mgrepl_own_key_path(), &own))
		return true;
	for (const char *at = first; at != NULL && !found; at = strstr(at + 1, mark))
		found = is_copy(at + strlen(mark)) &&
			hex_decode(at + strlen(mark), COPY_DIGITS, (char *) copy) == sizeof(copy) &&
			mg_box_unwrap(&own, copy, secret, sizeof(secret));
	explicit_bzero(&own, sizeof(own));
	return !found || write_password(first + strlen(mark), secret);
}
