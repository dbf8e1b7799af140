/*
 * sst/login.c - see login.h.
 *
 * The defaults follow from the two files instead of being stored as a setting, so that neither
 * ALTER SYSTEM RESET nor a new configuration file turns encryption off.
 */
#include "sst/login.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "sst/tls.h"

#define NETWORK_BYTES_MAX	64
#define RECORD_BYTES_MAX	1024

/* What a value of mgrepl.sst_conninfo specifies */
typedef struct choices
{
	bool		has_login;		/* a role or a source of its password */
	bool		has_other_login;	/* and that is not the transfer role's */
	bool		has_sslmode;
	bool		permits_plaintext;	/* by that sslmode */
	bool		has_binding;	/* any value of channel_binding */
	bool		has_root;		/* any value of sslrootcert */
} choices;

/* ---- networks ---- */

static bool
is_network(char *network)
{
	char	   *slash = strchr(network, '/');
	bool		ipv6 = strchr(network, ':') != NULL;
	struct in6_addr address;
	char	   *end;
	long		bits;

	if (slash == NULL)
		return strcmp(network, "samenet") == 0 || strcmp(network, "all") == 0;
	bits = strtol(slash + 1, &end, 10);
	*slash = '\0';
	return inet_pton(ipv6 ? AF_INET6 : AF_INET, network, &address) == 1 && end > slash + 1 &&
		*end == '\0' && bits >= 0 && bits <= (ipv6 ? 128 : 32);
}

bool
mg_networks_are_valid(const char *networks)
{
	bool		has_any = false;

	while (*(networks += strspn(networks, MG_NETWORK_SEPARATORS)) != '\0')
	{
		int			len = (int) strcspn(networks, MG_NETWORK_SEPARATORS);
		char		one[NETWORK_BYTES_MAX];

		if (snprintf(one, sizeof(one), "%.*s", len, networks) != len ||
			len >= (int) sizeof(one) || strpbrk(one, "\r\n\v\f+") != NULL || !is_network(one))
			return false;
		has_any = true;
		networks += len;
	}
	return has_any;
}

/* ---- the files ---- */

static const char *
path_of(const char *directory, const char *name, char to[MG_PATH_BYTES_MAX])
{
	(void) snprintf(to, MG_PATH_BYTES_MAX, "%s/%s", directory, name);
	return to;
}

/* A file that cannot be read counts as a demand for TLS, so that a fault never turns it off. */
bool
mg_transfer_requires_tls(const char *directory)
{
	char		path[MG_PATH_BYTES_MAX];
	char		line[RECORD_BYTES_MAX];
	FILE	   *file = fopen(path_of(directory, MG_TRANSFER_RECORDS_FILE, path), "re");
	bool		found = false;

	if (file == NULL)
		return errno != ENOENT;
	while (!found && fgets(line, sizeof(line), file) != NULL)
		found = strncmp(line, MG_TRANSFER_TLS_RECORD, strlen(MG_TRANSFER_TLS_RECORD)) == 0;
	found = found || ferror(file) != 0;
	(void) fclose(file);
	return found;
}

/* ---- options ---- */

static bool
has_option(const PQconninfoOption *options, const char *keyword)
{
	return mg_option_value(options, keyword)[0] != '\0';
}

/* An invalid string specifies everything, so that libpq reports it unchanged. */
static choices
read_choices(const char *given)
{
	PQconninfoOption *options = PQconninfoParse(given, NULL);
	const char *sslmode = mg_option_value(options, "sslmode");
	const char *variable = getenv("PGSSLMODE");
	bool		is_opaque = options == NULL || has_option(options, "service");
	choices		c = {
		.has_login = is_opaque || has_option(options, "user") ||
		has_option(options, "password") || has_option(options, "passfile"),
		.has_binding = has_option(options, "channel_binding"),
		.has_root = has_option(options, "sslrootcert")
	};

	c.has_other_login = c.has_login &&
		strcmp(mg_option_value(options, "user"), MG_TRANSFER_ROLE) != 0;

	/* The environment belongs to an operator's login.  It cannot weaken the default one. */
	if (sslmode[0] == '\0' && c.has_login && variable != NULL)
		sslmode = variable;
	c.has_sslmode = is_opaque || sslmode[0] != '\0';
	c.permits_plaintext = sslmode[0] != '\0' && !mg_tls_mode_is_strict(sslmode) &&
		!mg_tls_is_required(given);
	PQconninfoFree(options);
	return c;
}

bool
mg_transfer_has_other_login(const char *given)
{
	return read_choices(given).has_other_login;
}

bool
mg_transfer_has_sslmode(const char *given)
{
	return read_choices(given).has_sslmode;
}

bool
mg_transfer_permits_plaintext(const char *given)
{
	return read_choices(given).permits_plaintext;
}

char *
mg_transfer_options(const char *directory, const char *given)
{
	choices		c = read_choices(given);
	char		path[MG_PATH_BYTES_MAX];
	char		defaults[sizeof(" " MG_TRANSFER_LOGIN " " MG_TLS_BOUND_OPTIONS)];
	bool		uses_role = !c.has_login &&
		access(path_of(directory, MG_TRANSFER_PASSFILE, path), F_OK) == 0;
	bool		uses_tls = !c.permits_plaintext && mg_transfer_requires_tls(directory);
	const char *variable = getenv("PGSSLMODE");

	/* Only the transfer role's channel binding can replace the environment's verification. */
	c.has_sslmode |= !uses_role && variable != NULL && mg_tls_mode_is_strict(variable);

	/* Another role may log in without SCRAM, which rules out channel binding. */
	(void) snprintf(defaults, sizeof(defaults), "%s%s%s%s", uses_role ? " " MG_TRANSFER_LOGIN : "",
					uses_tls && !c.has_sslmode ? " sslmode=require" : "",
					uses_tls && uses_role && !c.has_binding ? " channel_binding=require" : "",
					uses_tls && !c.has_sslmode && !c.has_root ?
					" sslrootcert=" MG_TLS_NO_ROOT : "");
	return mg_options_join(defaults + (defaults[0] == ' '), given);
}
