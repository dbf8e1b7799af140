/*
 * cli/restore/evidence.h - shows that a backup and an archive give the data that was asked for.
 *
 * Before recovery, all WAL up to the target is read and checked.  Without a target, the archive
 * must also have nothing later, unless --earlier-end accepts that.  Functions that return false
 * have reported what they could not show, and the option that accepts it.
 */
#ifndef MG_CLI_RESTORE_EVIDENCE_H
#define MG_CLI_RESTORE_EVIDENCE_H

#include "cli/restore/plan.h"

/*
 * Checks the archive, and raises p->archive_end.  A further call reads only the WAL that was added.
 *
 * pgBackRest and other commands work only when the data directory has the backup.  If the command
 * may be one of those, this call succeeds, and cli_evidence_check_deferred() does its work.
 */
extern bool cli_evidence_check(cli_restore *p);

/* Call it when the data directory has the backup's files. */
extern bool cli_evidence_check_deferred(cli_restore *p);

/* Has the recovery of this server replayed all the WAL that was checked? */
extern bool cli_evidence_check_reached(const cli_restore *p, PGconn *conn);

#endif							/* MG_CLI_RESTORE_EVIDENCE_H */
