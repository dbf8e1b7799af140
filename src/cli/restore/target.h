/*
 * cli/restore/target.h - where a recovery reads its WAL, and where it stops.
 */
#ifndef MG_CLI_RESTORE_TARGET_H
#define MG_CLI_RESTORE_TARGET_H

#include "cli/restore/plan.h"

/* Is it restore_command, or a setting of the recovery target? */
extern bool cli_recovery_is_setting(const char *name);

/*
 * Moves those settings from the options and p->node.settings into p->recovery.  Sets p->wal,
 * p->has_target, p->time and p->time_us.  `config` has the time zone of a time that names none.
 * False: the error has been reported.
 */
extern bool cli_target_plan(cli_restore *p, const cli_saved *config);

#endif							/* MG_CLI_RESTORE_TARGET_H */
