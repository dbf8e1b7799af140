/*
 * cli/certificate.c - see certificate.h.
 *
 * The files have PostgreSQL's default names.  So postgresql.auto.conf normally needs only
 * "ssl = on", and does not override a certificate that is configured later or on another node.
 */
#include "cli/certificate.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/inherit.h"

#define CERT_FILE	"server.crt"
#define KEY_FILE	"server.key"
#define TEMP_PREFIX	"pgsql_tmp.mgrepl_"
#define FILE_MARK	"Created by mgreplctl for this node.\n"	/* PEM permits text before the data */

/* ---- files ---- */

static bool
is_readable(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];

	return name[0] != '\0' &&
		access(name[0] == '/' ? name : cli_server_path(server, name, path), R_OK) == 0;
}

static bool
is_generated(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];
	char		line[sizeof(FILE_MARK)];
	FILE	   *file = fopen(cli_server_path(server, name, path), "re");
	bool		marked = file != NULL && fgets(line, sizeof(line), file) != NULL &&
		strcmp(line, FILE_MARK) == 0;

	if (file != NULL)
		fclose(file);
	return marked;
}

static bool
check_replaceable(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];
	struct stat st;

	if (lstat(cli_server_path(server, name, path), &st) != 0 || is_generated(server, name))
		return true;
	cli_error("cannot create a TLS certificate, because \"%s\" exists", path);
	cli_hint("Provide both " CERT_FILE " and " KEY_FILE ", or remove that file.");
	return false;
}

static bool
install_file(const cli_server *server, const char *from, const char *name)
{
	char		path[CLI_PATH_MAX];
	char		text[CLI_TEXT_MAX];
	char	   *pem = cli_read_file(from);

	if (pem == NULL)
		return false;
	snprintf(text, sizeof(text), FILE_MARK "%s", pem);
	free(pem);
	if (cli_write_file(cli_server_path(server, name, path), text, strlen(text), 0600))
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* Renames a file to the name that keeps its previous version.  The file need not exist. */
static bool
set_aside(const cli_server *server, const char *name, const char *previous)
{
	char		path[CLI_PATH_MAX];

	(void) unlink(previous);
	if (rename(cli_server_path(server, name, path), previous) == 0 || errno == ENOENT)
		return true;
	cli_error("could not rename file \"%s\": %s", path, strerror(errno));
	return false;
}

/* Undoes set_aside().  If the file had no previous version, the new one is removed. */
static void
put_back(const cli_server *server, const char *name, const char *previous)
{
	char		path[CLI_PATH_MAX];

	if (rename(previous, cli_server_path(server, name, path)) == 0)
		return;
	if (errno == ENOENT)
		(void) unlink(path);
	else
		cli_error("could not rename file \"%s\" to \"%s\": %s", previous, path, strerror(errno));
}

/*
 * Installs a key and its certificate.  After a failure, it puts both previous files back, because
 * the server does not start with a key that does not match the certificate.
 */
static bool
install_pair(const cli_server *server, const char *key, const char *cert)
{
	char		previous_key[CLI_PATH_MAX];
	char		previous_cert[CLI_PATH_MAX];

	cli_server_path(server, TEMP_PREFIX "previous.key", previous_key);
	cli_server_path(server, TEMP_PREFIX "previous.crt", previous_cert);
	if (!set_aside(server, KEY_FILE, previous_key))
		return false;
	if (set_aside(server, CERT_FILE, previous_cert))
	{
		if (install_file(server, key, KEY_FILE) && install_file(server, cert, CERT_FILE))
		{
			(void) unlink(previous_key);
			(void) unlink(previous_cert);
			return true;
		}
		put_back(server, CERT_FILE, previous_cert);
	}
	put_back(server, KEY_FILE, previous_key);
	return false;
}

/* Channel binding needs a signature algorithm with a named hash, which excludes Ed25519. */
static bool
generate(const cli_server *server)
{
	char		key[CLI_PATH_MAX];
	char		cert[CLI_PATH_MAX];
	mg_program	program = {.path = "openssl"};
	bool		good;

	if (!check_replaceable(server, KEY_FILE) || !check_replaceable(server, CERT_FILE))
		return false;
	cli_say("creating a self-signed TLS certificate");
	cli_program_add(&program, (const char *const[]) {"req", "-x509", "-sha256", "-nodes",
					"-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-days", "36500",
					"-keyout", cli_server_path(server, TEMP_PREFIX KEY_FILE, key),
					"-out", cli_server_path(server, TEMP_PREFIX CERT_FILE, cert),
					"-subj", "/CN=mgrepl", NULL});
	good = mg_program_run(&program) == 0;
	if (!good)
	{
		cli_error("could not create a TLS certificate: %s", mg_program_last_line(&program));
		cli_hint("Install the openssl program, or set ssl_cert_file and ssl_key_file.");
	}
	good = good && install_pair(server, key, cert);
	(void) unlink(key);
	(void) unlink(cert);
	return good;
}

/* ---- settings ---- */

/* PostgreSQL accepts any unambiguous prefix of a Boolean value. */
static bool
is_off(const char *value)
{
	return strspn(value, "fFnN0") > 0 || strncasecmp(value, "of", 2) == 0;
}

bool
cli_certificate_is_declined(const cli_setup *node)
{
	const char *given = conf_get(&node->settings, "ssl");

	return given != NULL && is_off(given);
}

/* The value at the next start: from --set, else from the server, or without one from its files. */
static bool
read_setting(const cli_setup *node, PGconn *conn, const char *name, char to[CLI_PATH_MAX])
{
	const char *value = conf_get(&node->settings, name);

	if (value == NULL && conn != NULL)
		return cli_value(conn, "SELECT pg_catalog.current_setting($1)", name, to, CLI_PATH_MAX);
	if (value == NULL)
		return cli_inherit_lookup(&node->server, name, to);
	snprintf(to, CLI_PATH_MAX, "%s", value);
	return true;
}

/*
 * "ssl = on" reaches every copy of the data, even one that lacks postgresql.conf.  So the default
 * files are created whenever it is added, although a configured certificate takes precedence.
 */
static bool
enable_tls(cli_setup *node, PGconn *conn)
{
	const cli_server *server = &node->server;
	char		ssl[CLI_PATH_MAX];
	char		cert[CLI_PATH_MAX];
	char		key[CLI_PATH_MAX];

	if (!read_setting(node, conn, "ssl", ssl) || !read_setting(node, conn, "ssl_cert_file", cert) ||
		!read_setting(node, conn, "ssl_key_file", key))
		return false;
	if (!is_off(ssl) && (strcmp(cert, CERT_FILE) != 0 || strcmp(key, KEY_FILE) != 0) &&
		is_readable(server, cert) && is_readable(server, key))
		return true;
	if (!(is_readable(server, CERT_FILE) && is_readable(server, KEY_FILE)) && !generate(server))
		return false;
	if (!is_readable(server, cert) || !is_readable(server, key))
	{
		if (!cli_setup_default(node, "ssl_cert_file", CERT_FILE) ||
			!cli_setup_default(node, "ssl_key_file", KEY_FILE))
			return false;
	}
	return !is_off(ssl) || cli_setup_default(node, "ssl", "on");
}

bool
cli_certificate_for_server(cli_setup *node, PGconn *conn)
{
	return enable_tls(node, conn);
}

bool
cli_certificate_for_copy(cli_setup *node)
{
	const cli_server *server = &node->server;

	return (!is_generated(server, CERT_FILE) || generate(server)) && enable_tls(node, NULL) &&
		conf_write(server->pgdata, &node->settings);
}
