/*
 * cli/restore/password.c - see password.h.
 *
 * The password reaches the server only as a SCRAM verifier, so it cannot appear in its log.
 */
#include "cli/restore/password.h"

#include "host/os/clock.h"

bool
cli_password_read(const char *directory, mg_login *to)
{
	char	   *path = psprintf("%s/" MG_TRANSFER_PASSFILE, directory);
	char	   *contents = cli_read_file(path);
	const char *entry = contents != NULL ? strstr(contents, MG_TRANSFER_ENTRY) : NULL;

	*to = (mg_login) {.role = MG_TRANSFER_ROLE};
	if (entry != NULL)
	{
		const char *password = entry + strlen(MG_TRANSFER_ENTRY);
		size_t		len = strcspn(password, "\r\n");

		if (len < sizeof(to->password))
			memcpy(to->password, password, len);
	}
	free(contents);
	free(path);
	return to->password[0] != '\0';
}

static bool
alter_role(PGconn *conn, const mg_login *login)
{
	char	   *verifier = PQencryptPasswordConn(conn, login->password, login->role,
												 "scram-sha-256");
	char		sql[CLI_TEXT_MAX];
	bool		good;

	if (verifier == NULL)
		cli_error("could not encrypt a password: %s", PQerrorMessage(conn));
	good = verifier != NULL &&
		cli_value(conn, "SELECT format('%s ROLE " MG_TRANSFER_ROLE
				  " LOGIN REPLICATION PASSWORD %L',"
				  " CASE WHEN to_regrole('" MG_TRANSFER_ROLE "') IS NULL THEN 'CREATE'"
				  " ELSE 'ALTER' END, $1::text)", verifier, sql, sizeof(sql)) &&
		cli_execute(conn, sql);
	PQfreemem(verifier);
	return good;
}

static bool
write_file(const cli_server *server, const mg_login *login)
{
	char	   *entry = psprintf(MG_TRANSFER_ENTRY "%s\n", login->password);
	char		path[CLI_PATH_MAX];
	bool		good = cli_write_file(cli_server_path(server, MG_TRANSFER_PASSFILE, path), entry,
									  strlen(entry), 0600);

	if (!good)
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
	free(entry);
	return good;
}

bool
cli_password_set(const cli_server *server, PGconn *conn, const mg_login *known)
{
	uint8_t		bytes[MG_KEY_BYTES];
	mg_login	login = {.role = MG_TRANSFER_ROLE};

	if (known != NULL)
		login = *known;
	else if (mg_random_bytes(bytes, sizeof(bytes)) == MG_OK)
		mg_key_format(bytes, login.password);
	else
	{
		cli_error("could not generate a password: %s", strerror(errno));
		return false;
	}
	return alter_role(conn, &login) && write_file(server, &login);
}
