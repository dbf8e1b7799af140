/*
 * pg/admin/verify_files.h - the file check: reads every page of every relation from the file
 * system, and tests its header and, if the server has them, its checksum.
 *
 * The check covers what a physical copy of this node contains, including indexes, catalogs and
 * pages that are cached in shared buffers.  It uses no catalog, so it cannot notice a missing
 * file, a truncated file or a page of zeros.  It ends at the first invalid page, which it records
 * as a finding.  pg/node/damage.h carries the requests and the result.
 */
#ifndef MGREPL_ADMIN_VERIFY_FILES_H
#define MGREPL_ADMIN_VERIFY_FILES_H

#include "postgres.h"

/* The time at which the next step is due, by mgrepl_now_us().  PG_INT64_MAX if there is no work. */
extern int64 mgrepl_verify_files_due_us(void);

/*
 * Verifier: continues the pending check for about 10 ms.  Confirming an invalid page takes a
 * checkpoint, which can raise an error; a later step then examines that page again.
 */
extern void mgrepl_verify_files_step(void *arg);

#endif							/* MGREPL_ADMIN_VERIFY_FILES_H */
