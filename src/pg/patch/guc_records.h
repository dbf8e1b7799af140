/*
 * pg/patch/guc_records.h - modifies the records of configuration parameters.
 *
 * internals.c verifies the types and the layout of PostgreSQL's records at start-up.
 *
 * Probe: guc_records.
 * Tests: test/t/setup/077_start_and_standby.pl (overridden values),
 * test/t/transactions/051_ends_of_commit.pl (log_min_messages), test/t/monitoring/092_balancers.pl
 * (in_hot_standby).
 */
#ifndef MGREPL_PATCH_GUC_RECORDS_H
#define MGREPL_PATCH_GUC_RECORDS_H

#include "postgres.h"

/*
 * From _PG_init.  Runs the server with "value" for an integer parameter.  Reloading unchanged
 * configuration files does not report a pending restart.
 */
extern void mgrepl_guc_override(const char *name, int value);

/* From _PG_init.  Makes every error reach emit_log_hook, regardless of log_min_messages. */
extern void mgrepl_log_level_install(void);

/* For that hook: returns true if log_min_messages admits a message of this level to the log. */
extern bool mgrepl_log_level_includes(int elevel);

/* Makes in_hot_standby and transaction_read_only show "on" while when() is true. */
extern void mgrepl_guc_report_standby(bool (*when) (void));

#endif							/* MGREPL_PATCH_GUC_RECORDS_H */
