/*
 * cli/setup.h - the options that describe a new node, shared by init, join and restore.
 *
 * Functions that return false have reported why.
 */
#ifndef MG_CLI_SETUP_H
#define MG_CLI_SETUP_H

#include "cli/command.h"
#include "cli/conf.h"
#include "cli/server.h"
#include "core/base.h"
#include "sst/donor.h"

typedef struct cli_setup
{
	const char *pgdata;			/* as specified, or NULL */
	cli_server	server;
	char		name[MG_NAME_BYTES_MAX];	/* by default the host name */
	bool		named;
	char		listen_address[MG_ADDRESS_BYTES_MAX];	/* "": not specified */
	char		node_address[MG_ADDRESS_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	int			segment;
	conf		settings;
	int			n_mappings;
	const char *mappings[MG_TABLESPACES_MAX];	/* OLDDIR=NEWDIR */
} cli_setup;

/* These options fill in cli_setup_given.  cli_setup_init() copies it and adds the defaults. */
extern cli_setup cli_setup_given;
extern const cli_option cli_server_options[];
extern const cli_option cli_name_options[];
extern const cli_option cli_member_options[];	/* includes cli_name_options */
extern const cli_option cli_mapping_options[];
extern bool cli_setup_take_address(const char *option, const char *value);
extern bool cli_setup_take_setting(const char *option, const char *value);	/* mgrepl.OPTION */
extern void cli_setup_init(cli_setup *setup);

/* Check the value of an option that is the name of a node or a cluster. */
extern bool cli_setup_check_name(const char *option, const char *name);

/* Can other members connect to the address that this node will advertise? */
extern bool cli_setup_check_address(const cli_setup *setup);

/*
 * Could the server bind the listen address?  With `may_be_in_use`, the port is not tested.  A
 * server in another network namespace passes without a test.
 */
extern bool cli_setup_try_address(const cli_setup *setup, bool may_be_in_use);

/* The address that this node advertises. */
extern const char *cli_setup_address(const cli_setup *setup);

/* The host of the listen address, without brackets. */
extern const char *cli_setup_host(const cli_setup *setup, char to[MG_ADDRESS_BYTES_MAX]);

/* Add a setting unless --set has specified it. */
extern bool cli_setup_default(cli_setup *setup, const char *name, const char *value);

/* Add the node's name and addresses to the settings. */
extern bool cli_setup_identity(cli_setup *setup);

/*
 * Set listen_addresses to `list` and this node's host.  If the list is `inherited` from another
 * server, only the entries that mean the same on every machine are kept.
 */
extern bool cli_setup_listen(cli_setup *setup, const char *list, bool inherited);

/* Does this host mean the same on every machine, as "*" and "localhost" do? */
extern bool cli_setup_is_generic_host(const char *host);

#endif							/* MG_CLI_SETUP_H */
