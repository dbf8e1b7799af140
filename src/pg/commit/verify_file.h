/*
 * pg/commit/verify_file.h - keeps the findings of background verification across restarts.
 *
 * A finding prevents an automatic rebuild from a member whose rows differ, so a restart must not
 * remove it.  Physical copies include the file.  Tables that were merely not compared are left out.
 */
#ifndef MGREPL_COMMIT_VERIFY_FILE_H
#define MGREPL_COMMIT_VERIFY_FILE_H

#include "postgres.h"

/*
 * Postmaster: fills the new shared memory from the file.  These findings have pass 0.  An
 * unreadable file causes a warning and a request for a pass.
 */
extern void mgrepl_verify_file_load(void);

/* Verifier: durably replaces the file with the findings in shared memory.  A failure is logged. */
extern void mgrepl_verify_file_save(void);

#endif							/* MGREPL_COMMIT_VERIFY_FILE_H */
