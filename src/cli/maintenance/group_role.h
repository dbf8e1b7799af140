/*
 * cli/maintenance/group_role.h - prepares a cluster to serve as a node group.
 *
 * Each database of the group has its own unprivileged role, with which the query nodes log in.  The
 * role's comment says whom it serves, so that a repeated command replaces no password in use.
 *
 * The session is a superuser's in the group's main database, from member.h.  The functions return
 * an exit code, and have reported a failure.  All steps can be repeated.
 */
#ifndef MG_CLI_GROUP_ROLE_H
#define MG_CLI_GROUP_ROLE_H

#include "cli/cli.h"

/* The options of CREATE DATABASE that give the encoding and locale of the row "d" of pg_database */
#define CLI_LOCALE_SQL \
	"format('ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER %s'," \
	" pg_encoding_to_char(d.encoding), d.datcollate, d.datctype, CASE d.datlocprovider" \
	" WHEN 'i' THEN 'icu ICU_LOCALE ' WHEN 'b' THEN 'builtin BUILTIN_LOCALE ' ELSE 'libc' END)" \
	" || concat(quote_literal(coalesce(to_jsonb(d)->>'daticulocale', to_jsonb(d)->>'datlocale'))," \
	" ' ICU_RULES ' || quote_literal(to_jsonb(d)->>'daticurules'))"

typedef struct cli_group_plan
{
	const char *database;
	const char *locale;			/* a value of CLI_LOCALE_SQL, or NULL for the cluster's default */
	const char *networks;		/* of the query nodes, as cli_check_networks() accepts */
	const char *purpose;		/* the role's comment */
} cli_group_plan;

/*
 * Creates what is missing of the database, its extension, the role and its access rules, and gives
 * the role a new password.  Sets `conninfo` for mgrepl.add_group(); it contains that password.
 */
extern int	cli_group_prepare(PGconn *conn, const cli_group_plan *plan,
							  char conninfo[CLI_TEXT_MAX]);

/* Adds only the access rules, for a role that exists. */
extern int	cli_group_admit(PGconn *conn, const cli_group_plan *plan, const char *role);

#endif							/* MG_CLI_GROUP_ROLE_H */
