/*
 * pg/patch/recovery.h - runs code in the startup process, which has no hook except for its log.
 *
 * This assumes that the process logs a message before it looks for recovery.signal, and that
 * PerformWalRecovery() always logs.  The next message of StartupXLOG() then comes after it has
 * selected the new timeline, and before it writes the history file.
 *
 * Probes: recovery, which checks the result of each use, and tablespace_redo.
 */
#ifndef MGREPL_PATCH_RECOVERY_H
#define MGREPL_PATCH_RECOVERY_H

#include "postgres.h"

#include "access/xlogdefs.h"

/* From _PG_init: makes each startup process call this function before it recovers. */
extern void mgrepl_recovery_watch(void (*callback) (void));

/* From that callback: an archive recovery will end in the first unused timeline after this one. */
extern void mgrepl_recovery_skip_timelines(TimeLineID last);

/*
 * From _PG_init: replay creates each tablespace in the existing directory that place() returns.
 * This replaces the redo function in RmgrTable, and the record's data during its call.
 * It raises an error if another library has replaced that function.
 */
extern void mgrepl_recovery_place_tablespaces(char *(*place) (Oid tablespace, const char *path));

/* From the emit_log hook, for every message, including those that are kept out of the log. */
extern void mgrepl_recovery_on_message(const ErrorData *edata);

#endif							/* MGREPL_PATCH_RECOVERY_H */
