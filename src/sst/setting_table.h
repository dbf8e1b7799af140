/*
 * sst/setting_table.h - says for each setting whether it belongs to the cluster, a node or a
 * machine, and whether it is secret.
 *
 * This is the only such list.  Joins, restores, mgrepl.set() and mgrepl.drift all consult it, and
 * SQL reads it through mgrepl.setting_scope().  Any process may call these functions.
 */
#ifndef MG_SST_SETTING_TABLE_H
#define MG_SST_SETTING_TABLE_H

#include <stdbool.h>

typedef enum mg_setting_scope
{
	/* The identity or temporary state of one node.  It is removed from a copy of that node. */
	MG_SCOPE_NODE = 0,

	/* A path, an address or a feature of the operating system.  It is not inherited. */
	MG_SCOPE_MACHINE,

	/* All nodes should have one value, so a joiner and a restored server inherit it. */
	MG_SCOPE_CLUSTER
} mg_setting_scope;

/* Messages and views omit the value, and the cluster's entry is encrypted. */
#define MG_SETTING_SECRET		0x001

/* mgrepl.set() accepts the setting, unless PostgreSQL hides it from ordinary roles. */
#define MG_SETTING_SETTABLE		0x002

/* mgrepl.drift reports a difference between members. */
#define MG_SETTING_COMPARED		0x004

/* Every copy of a member's data takes the setting, also one that was made by hand. */
#define MG_SETTING_ESSENTIAL	0x008

/* The setting changes no result, so a server does without a value that it cannot take. */
#define MG_SETTING_OPTIONAL		0x010

/* A restore takes the setting, although its scope is not the cluster. */
#define MG_SETTING_RESTORED		0x020

/* The same, but only if the restored server continues the node that was backed up. */
#define MG_SETTING_RESUMED		0x040

/* The value lists hosts.  A joiner takes it with its own host in place of the donor's. */
#define MG_SETTING_HOSTS		0x080

/* A join reports that it does not take the donor's value. */
#define MG_SETTING_MENTIONED	0x100

/* The invitation token carries the value, so a joiner does not take it from its donor. */
#define MG_SETTING_IN_TOKEN		0x200

/* The value names a file for verifying clients.  A joiner that gets the file takes the setting. */
#define MG_SETTING_WITH_FILE	0x400

typedef struct mg_setting_row
{
	const char *pattern;		/* a name or a pattern of fnmatch(3); NULL ends the table */
	mg_setting_scope scope;
	unsigned	flags;			/* MG_SETTING_* */
	const char *initial;		/* the value that an installation begins with; "*": any; or NULL */
} mg_setting_row;

extern const mg_setting_row mg_setting_table[];

/* Returns the first row that matches the name, in any letter case.  Every name has one. */
extern const mg_setting_row *mg_setting_row_of(const char *name);

/* Does the setting have one of these flags? */
extern bool mg_setting_has(const char *name, unsigned flags);

/* Is this what initdb or the installation steps write, as opposed to an administrator's choice? */
extern bool mg_setting_is_initial(const char *name, const char *value);

#endif							/* MG_SST_SETTING_TABLE_H */
