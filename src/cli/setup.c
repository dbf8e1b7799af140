/*
 * cli/setup.c - see setup.h.
 */
#include "cli/setup.h"

#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/address.h"
#include "core/text.h"
#include "host/net/endpoint.h"

cli_setup	cli_setup_given = {.server.timeout_s = 300};
static const char *node_name;

void
cli_setup_init(cli_setup *setup)
{
	*setup = cli_setup_given;
	setup->named = node_name != NULL;
	if (setup->named)
		snprintf(setup->name, sizeof(setup->name), "%s", node_name);
	else if (gethostname(setup->name, sizeof(setup->name) - 1) != 0 || setup->name[0] == '\0')
		snprintf(setup->name, sizeof(setup->name), "node");
}

/* ---- options ---- */

bool
cli_setup_take_address(const char *option, const char *value)
{
	bool		listens = strcmp(option, "listen-address") == 0;
	bool		is_sql = strcmp(option, "sql-address") == 0;
	char	   *to = listens ? cli_setup_given.listen_address :
		is_sql ? cli_setup_given.sql_address : cli_setup_given.node_address;
	const char *trouble = mg_address_read(value, listens ? MG_ADDRESS_LISTEN : MG_ADDRESS_CONNECT,
										  is_sql ? NULL : MG_DEFAULT_PORT, to);

	if (trouble == NULL)
		return true;
	cli_error("--%s: address \"%s\" is not valid: %s", option, value, trouble);
	cli_hint("An address is host:port, for example 10.0.0.4:5701.");
	return false;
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
cli_setup_take_setting(const char *option, const char *value)
{
	char		name[CLI_NAME_BYTES];

	snprintf(name, sizeof(name), "mgrepl.%s", option);
	return conf_set(&cli_setup_given.settings, strcmp(option, "server-port") == 0 ? "port" : name,
					value);
}

static bool
take_pair(const char *option, const char *value)
{
	if (conf_set_pair(&cli_setup_given.settings, value))
		return true;
	cli_error("--%s: \"%s\" is not NAME=VALUE", option, value);
	return false;
}

static bool
take_mapping(const char *option, const char *value)
{
	if (value[0] != '/' || strstr(value, "=/") == NULL)
		cli_error("--%s: \"%s\" is not OLDDIR=NEWDIR with absolute paths", option, value);
	else if (cli_setup_given.n_mappings == MG_TABLESPACES_MAX)
		cli_error("too many tablespaces");
	else
	{
		cli_setup_given.mappings[cli_setup_given.n_mappings++] = value;
		return true;
	}
	return false;
}

const cli_option cli_mapping_options[] = {
	{"tablespace-mapping=OLD=NEW", 'T', "where to copy a tablespace",.take = take_mapping}, {0}
};
const cli_option cli_name_options[] = {
	{"node-name=NAME", 0, "name of the node (default: host name, or for restore the former name)",
		.text = &node_name,.take = cli_setup_check_name},
	{"node-address=H:P", 0, "address for other nodes (default: listen-address)",
		.take = cli_setup_take_address}, {0}
};
const cli_option cli_member_options[] = {
	{.include = cli_name_options},
	{"sql-address=H:P", 0, "address of its PostgreSQL server (default: automatic)",
		.take = cli_setup_take_address},
	{"segment=N", 0, "network segment of the node",
		.number = &cli_setup_given.segment,.max = 255,.take = cli_setup_take_setting},
	{"weight=N", 0, "quorum weight of the node",.max = 255,.take = cli_setup_take_setting}, {0}
};
const cli_option cli_server_options[] = {
	{"server-port=PORT", 0, "port of the new server",
		.min = 1,.max = 65535,.take = cli_setup_take_setting},
	{"set=NAME=VALUE", 0, "any other setting of the new server",.take = take_pair},
	{"bindir=DIR", 0, CLI_BINDIR_HELP,.text = &cli_setup_given.server.bindir},
	{"log=FILE", 0, "server log file (default: DIR/server.log)",
		.text = &cli_setup_given.server.log},
	{"timeout=SECONDS", 0, "maximum wait for the start and for SYNCED (default: 300 without "
		"progress)",.flag = &cli_setup_given.server.timeout_is_firm,
		.number = &cli_setup_given.server.timeout_s,.min = 1,.max = 86400}, {0}
};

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

/* Binds a socket as the provider will, and closes it.  Returns NULL, or why that has failed. */
static const char *
try_bind(mg_host_port *at)
{
	struct addrinfo hints = {.ai_flags = AI_NUMERICHOST,.ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	char		port[16];
	const char *reason = NULL;
	int			fd;

	snprintf(port, sizeof(port), "%d", at->port);
	if (!mg_endpoint_resolve(at) ||
		getaddrinfo(strcmp(at->host, "*") == 0 ? "0.0.0.0" : at->host, port, &hints, &found) != 0)
		return "the host name is unknown";
	fd = socket(found->ai_family, SOCK_STREAM, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int) {1}, sizeof(int)) != 0 ||
		bind(fd, found->ai_addr, found->ai_addrlen) != 0)
		reason = strerror(errno);
	if (fd >= 0)
		close(fd);
	freeaddrinfo(found);
	return reason;
}

static bool
is_in_other_network(const cli_server *server)
{
	char		path[64];
	struct stat theirs;
	struct stat own;

	snprintf(path, sizeof(path), "/proc/%d/ns/net", (int) cli_server_pid(server));
	return stat(path, &theirs) == 0 && stat("/proc/self/ns/net", &own) == 0 &&
		theirs.st_ino != own.st_ino;
}

bool
cli_setup_try_address(const cli_setup *setup, bool may_be_in_use)
{
	const char *reason = "it is not valid";
	mg_host_port at;

	if (is_in_other_network(&setup->server))
		return true;
	if (mg_endpoint_parse(setup->listen_address, MG_ADDRESS_LISTEN, &at))
	{
		at.port = may_be_in_use ? 0 : at.port;
		reason = try_bind(&at);
	}
	if (reason == NULL)
		return true;
	cli_error("cannot listen on %s: %s", setup->listen_address, reason);
	cli_hint("--listen-address needs an address of this machine, and a free port. If other nodes "
			 "connect through NAT, specify their address for this node with --node-address.");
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
	cli_error("could not set %s: there are too many settings", name);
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
