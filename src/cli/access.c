/*
 * cli/access.c - see access.h.
 *
 * Passwords reach the server only as SCRAM verifiers, so they cannot appear in its log.
 */
#include "cli/access.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "sst/invitation.h"
#include "sst/settings.h"

#define HBA_LINES_FILE	"mgrepl.hba"
#define HBA_MARK		" # state transfers of mgrepl\n"
#define RULE_MARK		MG_HBA_RULE_MARK "\n"
#define PASSFILE_PREFIX	"*:*:*:" ACCESS_ROLE ":"
#define HBA_BLANKS		" \t\r\""
#define NETWORK_SEPARATORS ", \t"

/* The condition that a role `r` belongs to the row `n` of mgrepl_admission.nodes. */
#define ROLE_OF_ROW \
	"r.rolname = '" MG_LOGIN_PREFIX "' || left(encode(n.invitation, 'hex'), 16)"

/* ---- pg_hba.conf ---- */

static bool
is_network(char *network)
{
	char	   *slash = strchr(network, '/');
	bool		ipv6 = strchr(network, ':') != NULL;
	struct in6_addr address;
	char	   *end;
	long		bits;
	bool		valid;

	if (slash == NULL)
		return strcmp(network, "samenet") == 0 || strcmp(network, "all") == 0;
	bits = strtol(slash + 1, &end, 10);
	*slash = '\0';
	valid = inet_pton(ipv6 ? AF_INET6 : AF_INET, network, &address) == 1;
	*slash = '/';
	return valid && end > slash + 1 && *end == '\0' && bits >= 0 && bits <= (ipv6 ? 128 : 32);
}

static bool
hba_lines(const char *networks, bool tls, char to[CLI_TEXT_MAX])
{
	char		list[CLI_TEXT_MAX];
	char	   *rest = NULL;

	to[0] = '\0';
	snprintf(list, sizeof(list), "%s", networks);
	for (char *network = strtok_r(list, NETWORK_SEPARATORS, &rest); network != NULL;
		 network = strtok_r(NULL, NETWORK_SEPARATORS, &rest))
		if (!is_network(network) ||
			!cli_append(to, CLI_TEXT_MAX,
						"%s all,replication +" ACCESS_ROLE " %s scram-sha-256" HBA_MARK,
						tls ? "hostssl" : "host", network))
			return false;
	if (to[0] == '\0')
		return false;

	/* Otherwise a later record for all users would admit the role without TLS. */
	return !tls || cli_append(to, CLI_TEXT_MAX,
							  "hostnossl all,replication +" ACCESS_ROLE " all reject" HBA_MARK);
}

bool
cli_access_check_networks(const char *networks)
{
	char		lines[CLI_TEXT_MAX];

	if (hba_lines(networks, true, lines))
		return true;
	cli_error("--network: \"%s\" is not a list of networks", networks);
	cli_hint("A network has a prefix length, as in 10.0.0.0/24, or is \"samenet\" or \"all\".");
	return false;
}

static bool
write_file(const char *path, const char *text, mode_t mode)
{
	if (cli_write_file(path, text, strlen(text), mode))
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* Remove the lines that an earlier run has added. */
static void
remove_marked_lines(char *text, const char *ending)
{
	char	   *mark;

	while ((mark = strstr(text, ending)) != NULL)
	{
		const char *next = mark + strlen(ending);

		while (mark > text && mark[-1] != '\n')
			mark--;
		memmove(mark, next, strlen(next) + 1);
	}
}

/* Is there a "hostssl" record, or a "hostnossl" record that rejects?  Overwrites the text. */
static bool
requires_tls(char *text)
{
	for (char *at = text; (at = strstr(at, "\\\n")) != NULL;)
		at[0] = at[1] = ' ';
	for (char *line; (line = strsep(&text, "\n")) != NULL;)
	{
		char	   *rest = NULL;
		const char *word;

		line[strcspn(line, "#")] = '\0';
		word = strtok_r(line, HBA_BLANKS, &rest);
		if (word != NULL && strcmp(word, "hostssl") == 0)
			return true;
		if (word != NULL && strcmp(word, "hostnossl") == 0)
			while ((word = strtok_r(NULL, HBA_BLANKS, &rest)) != NULL)
				if (strcmp(word, "reject") == 0)
					return true;
	}
	return false;
}

/*
 * Returns the new file, or NULL if memory is short.  Our lines come first, where no other record
 * can hide them.  So they must require TLS themselves if the file does.
 */
static char *
merge_lines(const char *lines, const char *old)
{
	char	   *copy = strdup(old);
	char	   *text = malloc(2 * strlen(lines) + strlen(old) + 1);
	char	   *to = text;
	bool		tls;

	if (copy == NULL || text == NULL)
	{
		free(copy);
		free(text);
		return NULL;
	}
	tls = strstr(lines, "host ") != NULL && requires_tls(copy);
	free(copy);
	if (tls)
		cli_say("pg_hba.conf has rules for TLS, so state transfers from this node require TLS");
	for (const char *at = lines; *at != '\0';)
	{
		if (tls && (at == lines || at[-1] == '\n') && strncmp(at, "host ", strlen("host ")) == 0)
		{
			to = stpcpy(to, "hostssl");
			at += strlen("host");
		}
		*to++ = *at++;
	}
	memcpy(to, old, strlen(old) + 1);
	return text;
}

/* The same for a value of mgrepl.hba_rules, whose records come last. */
static char *
merge_rules(const char *rules, const char *old)
{
	char	   *text = malloc(strlen(old) + 2 + strlen(rules) * sizeof(RULE_MARK));
	char	   *to;

	if (text == NULL)
		return NULL;
	to = stpcpy(text, old);
	if (to > text && to[-1] != '\n')
		to = stpcpy(to, "\n");
	while (*(rules += strspn(rules, "; \t\n")) != '\0')
	{
		size_t		len = strcspn(rules, ";\n");

		memcpy(to, rules, len);
		to = stpcpy(to + len, RULE_MARK);
		rules += len;
	}
	return text;
}

/* Removes the file's lines with that ending, and lets `merge` add the new ones. */
static bool
replace_lines(const char *path, const char *ending, const char *lines,
			  char *(*merge) (const char *lines, const char *old))
{
	char	   *real = realpath(path, NULL);
	char	   *old = NULL;
	char	   *text = NULL;
	struct stat st;
	bool		good = false;

	if (real == NULL || stat(real, &st) != 0)
		cli_error("could not open file \"%s\": %s", path, strerror(errno));
	else
		old = cli_read_file(real);
	if (old != NULL)
	{
		remove_marked_lines(old, ending);
		text = merge(lines, old);
		if (text == NULL)
			cli_error("out of memory");
		else
		{
			good = write_file(real, text, st.st_mode & 0777);
			free(text);
		}
	}
	free(old);
	free(real);
	return good;
}

bool
cli_access_install(const cli_server *server, const char *hba_file)
{
	char		path[CLI_PATH_MAX];
	char	   *lines = cli_read_file(cli_server_path(server, HBA_LINES_FILE, path));
	bool		good = lines != NULL &&
		(lines[0] == '\0' || replace_lines(hba_file, HBA_MARK, lines, merge_lines));

	/* pg_basebackup can give the group access, and libpq ignores such a password file. */
	(void) chmod(cli_server_path(server, MG_TRANSFER_PASSFILE, path), 0600);
	free(lines);
	return good;
}

void
cli_access_install_rules(const char *hba_file, const char *rules)
{
	if (rules[0] != '\0' && access(hba_file, W_OK) == 0)
		(void) replace_lines(hba_file, RULE_MARK, rules, merge_rules);
}

/* ---- roles ---- */

/* Execute the statements that a query returns. */
static bool
execute_rows(PGconn *conn, const char *sql, int n, const char *const *values)
{
	PGresult   *rows = cli_query(conn, sql, n, values);
	bool		good = rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
		good = cli_execute(conn, PQgetvalue(rows, i, 0));
	PQclear(rows);
	return good;
}

/* The same, with the role as $1 and the verifier of its password as $2. */
static bool
execute_for_login(PGconn *conn, const char *sql, const mg_login *login)
{
	char	   *verifier = PQencryptPasswordConn(conn, login->password, login->role,
												 "scram-sha-256");
	bool		good = verifier != NULL &&
		execute_rows(conn, sql, 2, (const char *const[]) {login->role, verifier});

	if (verifier == NULL)
		cli_error("could not encrypt a password: %s", PQerrorMessage(conn));
	PQfreemem(verifier);
	return good;
}

bool
cli_access_read_password(const char *directory, mg_login *to)
{
	static const char prefix[] = PASSFILE_PREFIX;
	char		path[CLI_PATH_MAX];
	char	   *text;
	const char *entry;

	*to = (mg_login) {.role = ACCESS_ROLE};
	snprintf(path, sizeof(path), "%s/" MG_TRANSFER_PASSFILE, directory);
	text = cli_read_file(path);
	entry = text != NULL ? strstr(text, prefix) : NULL;
	if (entry != NULL)
	{
		size_t		len = strcspn(entry + strlen(prefix), "\r\n");

		if (len < sizeof(to->password))
			memcpy(to->password, entry + strlen(prefix), len);
	}
	free(text);
	return to->password[0] != '\0';
}

bool
cli_access_set_password(const cli_server *server, PGconn *conn, const mg_login *known)
{
	uint8_t		bytes[MG_KEY_BYTES];
	mg_login	login = {.role = ACCESS_ROLE};
	char		entry[sizeof(login) + 16];
	char		path[CLI_PATH_MAX];

	if (known != NULL)
		login = *known;
	else if (mg_random_bytes(bytes, sizeof(bytes)) == MG_OK)
		mg_key_format(bytes, login.password);
	else
	{
		cli_error("could not generate a password: %s", strerror(errno));
		return false;
	}
	snprintf(entry, sizeof(entry), PASSFILE_PREFIX "%s\n", login.password);
	return execute_for_login(conn,
							 "SELECT format('%s ROLE %I LOGIN REPLICATION PASSWORD %L',"
							 " CASE WHEN to_regrole($1) IS NULL THEN 'CREATE' ELSE 'ALTER' END,"
							 " $1::text, $2::text)", &login) &&
		write_file(cli_server_path(server, MG_TRANSFER_PASSFILE, path), entry, 0600);
}

bool
cli_access_create(const cli_server *server, PGconn *conn, const char *networks, bool tls)
{
	char		lines[CLI_TEXT_MAX];
	char		path[CLI_PATH_MAX];

	return hba_lines(networks, tls, lines) && cli_access_set_password(server, conn, NULL) &&
		execute_rows(conn,
					 "SELECT format('GRANT CONNECT ON DATABASE %I TO " ACCESS_ROLE "',"
					 " current_database()) UNION ALL"
					 " SELECT 'GRANT pg_read_all_settings TO " ACCESS_ROLE "'"
					 " WHERE NOT pg_has_role('" ACCESS_ROLE "', 'pg_read_all_settings', 'USAGE')",
					 0, NULL) &&
		write_file(cli_server_path(server, HBA_LINES_FILE, path), lines, 0600);
}

typedef enum authority
{
	AUTHORITY_UNKNOWN = 0,		/* the query has failed */
	AUTHORITY_NO_ROLE,
	AUTHORITY_NO_SUPERUSER,
	AUTHORITY_FULL
} authority;

static authority
check_authority(PGconn *conn)
{
	char		answer[8];

	if (!cli_execute(conn, "SET search_path = pg_catalog") ||
		!cli_value(conn, "SELECT CASE WHEN to_regrole('" ACCESS_ROLE "') IS NULL THEN ''"
				   " ELSE current_setting('is_superuser') END", NULL, answer, sizeof(answer)))
		return AUTHORITY_UNKNOWN;
	if (answer[0] == '\0')
		return AUTHORITY_NO_ROLE;
	return strcmp(answer, "on") == 0 ? AUTHORITY_FULL : AUTHORITY_NO_SUPERUSER;
}

static void
drop_old_roles(PGconn *conn)
{
	if (!execute_rows(conn,
					  "SELECT format('DROP ROLE IF EXISTS %I', r.rolname) FROM pg_roles r"
					  " WHERE r.rolname ~ '^" MG_LOGIN_PREFIX "[0-9a-f]{16}$' AND NOT EXISTS"
					  " (SELECT FROM mgrepl_admission.nodes n WHERE " ROLE_OF_ROW
					  " AND n.until > now() AND n.name NOT IN (SELECT name FROM mgrepl.members))",
					  0, NULL))
		cli_hint("Until it expires, an earlier token still permits copying the data. Drop its "
				 "role, whose name begins with " MG_LOGIN_PREFIX ".");
}

void
cli_access_clean(PGconn *conn)
{
	if (check_authority(conn) == AUTHORITY_FULL)
		drop_old_roles(conn);
}

/* The new node may need a dump. */
static void
allow_dump(PGconn *conn)
{
	if (!cli_execute_rows(conn, cli_query(conn,
		"SELECT format(statement, rolname, name) FROM pg_roles r, LATERAL (VALUES"
		" ('ALTER ROLE %I BYPASSRLS', ''::name, rolbypassrls),"
		" ('GRANT pg_read_all_data TO %I', '', pg_has_role(r.oid, 'pg_read_all_data', 'USAGE'))"
		" UNION ALL SELECT 'GRANT ' || p || ' ON DATABASE %2$I TO %1$I', datname,"
		"  has_database_privilege(r.oid, d.oid, p)"
		" FROM unnest('{CONNECT,TEMP}'::text[]) p, pg_database d JOIN pg_replication_origin"
		"  ON roname ~ format('^mgrepl_db_[0-9]+_%s$', d.oid)) s (statement, name, is_done)"
		" WHERE rolname = '" ACCESS_ROLE "' AND NOT is_done",
		0, NULL)))
		cli_hint("The token can only be used with a major version that a member runs.");
}

bool
cli_access_invite(PGconn *conn, const char *token)
{
	authority	a = check_authority(conn);
	char		text[MG_TOKEN_BYTES_MAX];
	mg_token	parsed;
	mg_login	login;

	if (a == AUTHORITY_NO_SUPERUSER)
		cli_hint("Only a superuser's token includes a login. With this one, also specify "
				 "--username on the new node.");
	if (a != AUTHORITY_FULL)
		return a != AUTHORITY_UNKNOWN;
	snprintf(text, sizeof(text), "%s", token);
	if (!mg_token_parse(text, &parsed))
	{
		cli_error("the server returned a token that this version cannot read");
		return false;
	}
	mg_token_login(&parsed, &login);
	allow_dump(conn);
	drop_old_roles(conn);
	return execute_for_login(conn,
							 "SELECT format('CREATE ROLE %I LOGIN REPLICATION PASSWORD %L"
							 " VALID UNTIL %L IN ROLE " ACCESS_ROLE "', r.rolname, $2::text,"
							 " to_json(n.until) #>> '{}')"
							 " FROM (SELECT $1::text) r (rolname), mgrepl_admission.nodes n"
							 " WHERE to_regrole($1) IS NULL AND " ROLE_OF_ROW, &login);
}
