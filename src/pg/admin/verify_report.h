/*
 * pg/admin/verify_report.h - the results of background verification: views, metrics and log.
 *
 * The results are in shared memory (pg/commit/verify_shared.h), and the findings also in a file
 * (pg/commit/verify_file.h).  Only the verifier changes them.  These functions take status_lock.
 */
#ifndef MGREPL_ADMIN_VERIFY_REPORT_H
#define MGREPL_ADMIN_VERIFY_REPORT_H

#include "postgres.h"

#include "pg/commit/verify_shared.h"

/* Replaces the earlier finding for the table.  Logs a difference when it appears or goes. */
extern void mgrepl_verify_report_table(const MgVerifyFinding *finding);

/* A pass has begun, or has ended without completing. */
extern void mgrepl_verify_report_running(bool running);

/* A pass is complete.  Removes the findings of earlier passes, whose tables are gone. */
extern void mgrepl_verify_report_pass(uint64 pass, uint32 nodes, uint32 tables, uint64 rows);

/*
 * Call regularly.  Removes the findings from before the start if the cluster turns out to have no
 * other data node, because no pass could ever remove them.
 */
extern void mgrepl_verify_report_tend(void);

/* Is this member named in a finding "rows differ"?  If so, sets *table. */
extern bool mgrepl_verify_rows_differ_on(const char *member, MgVerifyName *table);

/* Copies the totals, and counts the findings by result. */
extern void mgrepl_verify_totals(MgVerifyTotals *totals, uint32 counts[MG_VERIFY_RESULT_COUNT]);

#endif							/* MGREPL_ADMIN_VERIFY_REPORT_H */
