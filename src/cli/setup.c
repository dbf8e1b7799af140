/*
 * cli/setup.c - see setup.h.
 */
#include "cli/setup.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "core/address.h"
#include "core/text.h"

#define TIMEOUT_S 300

void
cli_setup_init(cli_setup *setup)
{
	setup->server.timeout_s = TIMEOUT_S;
	if (gethostname(setup->name, sizeof(setup->name) - 1) != 0 || setup->name[0] == '\0')
		snprintf(setup->name, sizeof(setup->name), "node");
}

/* ---- options ---- */

static bool
read_address(const char *option, const char *value, mg_address_use use, const char *default_port,
			 char to[MG_ADDRESS_BYTES_MAX])
{
	const char *trouble = mg_address_read(value, use, default_port, to);

	if (trouble == NULL)
		return true;
	cli_error("--%s: address \"%s\" is not valid: %s", option, value, trouble);
	cli_hint("An address is host:port, for example 10.0.0.4:5701.");
	return false;
}

static bool
read_number(const char *option, const char *value, int lowest, int highest, int *to)
{
	char	   *end;
	long		n;

	errno = 0;
	n = strtol(value, &end, 10);
	if (errno != 0 || end == value || *end != '\0' || n < lowest || n > highest)
	{
		cli_error("--%s: \"%s\" is not a number from %d to %d", option, value, lowest, highest);
		return false;
	}
	*to = (int) n;
	return true;
}

bool
cli_setup_check_name(const char *option, const char *name)
{
	if (name[0] == '\0' || strlen(name) >= MG_NAME_BYTES_MAX || strpbrk(name, "\r\n") != NULL)
		cli_error("--%s must be a single line of 1 to %d bytes", option, MG_NAME_BYTES_MAX - 1);
	else if (!mg_text_is_utf8(name))
		cli_error("--%s is not valid UTF-8", option);
	else
		return true;
	return false;
}

bool
cli_setup_option(cli_setup *setup, cli_target *target, int option, const char *value)
{
	int			number;

	switch (option)
	{
		case 'D':
			setup->pgdata = value;
			return true;
		case SETUP_LISTEN:
			return read_address("listen-address", value, MG_ADDRESS_LISTEN, MG_DEFAULT_PORT,
								setup->listen_address);
		case SETUP_NODE_ADDRESS:
			return read_address("node-address", value, MG_ADDRESS_CONNECT, MG_DEFAULT_PORT,
								setup->node_address);
		case SETUP_SQL_ADDRESS:
			return read_address("sql-address", value, MG_ADDRESS_CONNECT, NULL, setup->sql_address);
		case SETUP_NODE_NAME:
			snprintf(setup->name, sizeof(setup->name), "%s", value);
			setup->named = true;
			return cli_setup_check_name("node-name", value);
		case SETUP_SERVER_PORT:
			return read_number("server-port", value, 1, 65535, &number) &&
				conf_set(&setup->settings, "port", value);
		case SETUP_SEGMENT:
			return read_number("segment", value, 0, 255, &setup->segment) &&
				conf_set(&setup->settings, "mgrepl.segment", value);
		case SETUP_WEIGHT:
			return read_number("weight", value, 0, 255, &number) &&
				conf_set(&setup->settings, "mgrepl.weight", value);
		case SETUP_SET:
			if (conf_set_pair(&setup->settings, value))
				return true;
			cli_error("--set: \"%s\" is not NAME=VALUE", value);
			return false;
		case SETUP_BINDIR:
			setup->server.bindir = value;
			return true;
		case SETUP_LOG:
			setup->server.log = value;
			return true;
		case SETUP_TIMEOUT:
			return read_number("timeout", value, 1, 86400, &setup->server.timeout_s);
		default:
			return cli_common_option(target, option, value);
	}
}

const char *
cli_setup_address(const cli_setup *setup)
{
	return setup->node_address[0] != '\0' ? setup->node_address : setup->listen_address;
}

bool
cli_setup_check_address(const cli_setup *setup)
{
	bool		is_set = setup->node_address[0] != '\0';

	if (!mg_address_is_wildcard(cli_setup_address(setup)))
		return true;
	cli_error("--%s-address=%s is not an address that other members can connect to%s",
			  is_set ? "node" : "listen", cli_setup_address(setup),
			  is_set ? "" : "; also specify --node-address");
	return false;
}

bool
cli_setup_check_user(const char *command)
{
	if (geteuid() != 0)
		return true;
	cli_error("%s cannot run as root: the server cannot use files owned by root", command);
	cli_hint("Run it as the user that will run the server: runuser -u postgres -- mgreplctl %s ...",
			 command);
	return false;
}

/* ---- settings ---- */

const char *
cli_setup_host(const cli_setup *setup, char to[MG_ADDRESS_BYTES_MAX])
{
	const char *host = "";
	const char *port;

	memcpy(to, setup->listen_address, MG_ADDRESS_BYTES_MAX);
	(void) mg_address_split(to, &host, &port);
	return host;
}

static bool
set(cli_setup *setup, const char *name, const char *value)
{
	if (conf_set(&setup->settings, name, value))
		return true;
	cli_error("could not set %s: there are too many settings, or the value has several lines",
			  name);
	return false;
}

bool
cli_setup_default(cli_setup *setup, const char *name, const char *value)
{
	return conf_get(&setup->settings, name) != NULL || set(setup, name, value);
}

bool
cli_setup_identity(cli_setup *setup)
{
	return set(setup, "mgrepl.node_name", setup->name) &&
		set(setup, "mgrepl.listen_address", setup->listen_address) &&
		set(setup, "mgrepl.node_address", setup->node_address) &&
		set(setup, "mgrepl.sql_address", setup->sql_address);
}

static bool
is_wildcard(const char *host)
{
	return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

static bool
is_localhost(const char *host)
{
	return strcasecmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 ||
		strcmp(host, "::1") == 0;
}

bool
cli_setup_is_generic_host(const char *host)
{
	return is_wildcard(host) || is_localhost(host);
}

bool
cli_setup_listen(cli_setup *setup, const char *list, bool inherited)
{
	char		buffer[MG_ADDRESS_BYTES_MAX];
	const char *own = cli_setup_host(setup, buffer);
	char		entries[CLI_TEXT_MAX];
	char		result[CLI_TEXT_MAX + MG_ADDRESS_BYTES_MAX] = "";
	char	   *rest = NULL;
	bool		covered = inherited && list[0] == '\0';	/* the cluster does not use TCP */

	snprintf(entries, sizeof(entries), "%s", list);
	for (char *host = strtok_r(entries, ", \t\"", &rest); host != NULL;
		 host = strtok_r(NULL, ", \t\"", &rest))
	{
		if (inherited && !cli_setup_is_generic_host(host))
			continue;
		covered = covered || is_wildcard(host) || strcmp(host, own) == 0 ||
			(strcasecmp(host, "localhost") == 0 && is_localhost(own));
		(void) cli_append(result, sizeof(result), "%s%s", result[0] != '\0' ? "," : "", host);
	}
	if (!covered && is_wildcard(own))
		result[0] = '\0';
	if (!covered)
		(void) cli_append(result, sizeof(result), "%s%s", result[0] != '\0' ? "," : "", own);
	return cli_setup_default(setup, "listen_addresses", result);
}
