/*
 * cli/restore/members.h - closes the other members of a cluster that is restored in place.
 *
 * A closed member refuses clients until it has the restored data, so that no commit is acknowledged
 * and then lost.  The login is that of state transfers, unless --username is specified.
 * Functions that return false have reported why.
 */
#ifndef MG_CLI_RESTORE_MEMBERS_H
#define MG_CLI_RESTORE_MEMBERS_H

#include "cli/restore/plan.h"
#include "core/wire.h"

typedef struct cli_old_member
{
	char		name[MG_NAME_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	bool		is_arbitrator;
	bool		is_foreign;		/* its server now belongs to another cluster */
	bool		was_open;		/* this command has closed it */
	bool		was_closed;		/* an earlier command has */
} cli_old_member;

typedef struct cli_old_members
{
	char		cluster[MG_UUID_TEXT_BYTES];	/* "": the backup does not record it */
	const cli_saved *config;	/* with the login of state transfers */
	const char *local_name;		/* NULL: this machine has no member */
	bool		has_branch;
	uint64_t	branch;			/* the highest one that a member has reported */
	int			n;
	cli_old_member list[2 * MG_MEMBERS_MAX];
} cli_old_members;

/*
 * Lists the members that the data directory or the backup records.  The caller sets `config` and
 * `local_name`.  Fails if the local node belongs to another cluster than the backup.
 */
extern bool cli_members_find(const cli_restore *p, cli_old_members *members);

/* Asks a node for its branch, which the restored cluster is to outrank. */
extern bool cli_members_note_branch(PGconn *conn, cli_old_members *members);

/*
 * Closes each member that responds, and adds the members that it knows.  Fails if one responds but
 * cannot be closed.  No member is closed until all of them have accepted the login.
 */
extern bool cli_members_close(const cli_restore *p, cli_old_members *members);

/*
 * Reopens the members that cli_members_close() has closed, and names those that were closed before.
 * They stay closed, because the earlier restore may have formed a new cluster.  A failure is only
 * reported.
 */
extern void cli_members_reopen(const cli_restore *p, const cli_old_members *members);

#endif							/* MG_CLI_RESTORE_MEMBERS_H */
