/*
 * pg/groups/members/definition.h - the options of a node group, and the addresses of its members.
 *
 * The configured addresses are those of the connection string.  Learned ones are recorded in the
 * option "members" of the foreign server, as "host:port/name,...".  So they are replicated like the
 * rest of the definition, release 1.6 ignores them, and alter_group() discards them.
 */
#ifndef MGREPL_GROUPS_MEMBERS_DEFINITION_H
#define MGREPL_GROUPS_MEMBERS_DEFINITION_H

#include "postgres.h"

#include "foreign/foreign.h"

#include "pg/node/group_members.h"

typedef struct MgGroupAddress
{
	char		host[MG_GROUP_HOST_MAX];
	char		hostaddr[MG_GROUP_HOST_MAX];
	char		port[MG_GROUP_PORT_MAX];
	char		name[NAMEDATALEN];	/* of a learned member */
	bool		is_configured;
} MgGroupAddress;

typedef struct MgGroupDefinition
{
	MemoryContext memory;		/* holds all of this */
	Oid			server;
	List	   *options;		/* of the server and its user mapping */
	char	   *version;		/* of the server: the recorded histories (history.h), or "" */
	uint64		fingerprint;	/* of the options and the version, without learned members */
	int			n_addresses;	/* at least one */
	MgGroupAddress addresses[FLEXIBLE_ARRAY_MEMBER];	/* the configured ones first */
} MgGroupDefinition;

/*
 * Returns "known" if it is still valid, or else a new definition, which lasts until it is freed.
 * Reads catalogs.  "known" can be NULL.
 */
extern MgGroupDefinition *mgrepl_definition_read(const ForeignServer *server,
												 MgGroupDefinition *known);
extern void mgrepl_definition_free(MgGroupDefinition *definition);

/* Does the group have this history, which a member has returned from mgrepl.history()? */
extern bool mgrepl_definition_has_history(const MgGroupDefinition *definition,
										  const char *history);

/* Is this an option that has one item for each member? */
extern bool mgrepl_definition_is_list(const char *keyword);

/* Parses "host:port" or "[host]:port".  Returns false for anything but a TCP address. */
extern bool mgrepl_address_parse(const char *text, const char *name, MgGroupAddress *address);

/* The host by which the shared table knows this address */
extern const char *mgrepl_address_host(const MgGroupAddress *address);
extern bool mgrepl_address_equal(const MgGroupAddress *a, const MgGroupAddress *b);

#endif							/* MGREPL_GROUPS_MEMBERS_DEFINITION_H */
