/*
 * pg/self_test/probe.h - the probes, and what they share.
 *
 * A probe is called in a new transaction without a snapshot, and without the hooks of any library.
 * It fails by raising an error.  Whatever transaction it leaves open is rolled back.
 */
#ifndef MGREPL_SELF_TEST_PROBE_H
#define MGREPL_SELF_TEST_PROBE_H

#include "postgres.h"

#include "nodes/plannodes.h"

#include "pg/patch/patches.h"
#include "pg/util/visit.h"

#define MG_PROBE_DECLARATION(constant, name)	extern void mgrepl_probe_##name(void);

MG_PATCHES(MG_PROBE_DECLARATION)

/* The SQLSTATEs with which a probe is skipped, and with which mgrepl_probe_trap() reports */
#define MG_ERRCODE_SKIPPED		MAKE_SQLSTATE('M', 'G', 'P', '0', '1')
#define MG_ERRCODE_POSTPONED	MAKE_SQLSTATE('M', 'G', 'P', '0', '2')
#define MG_ERRCODE_TRAPPED		MAKE_SQLSTATE('M', 'G', 'P', '0', '3')

/* The limit for each wait of a probe */
#define MG_PROBE_WAIT_MS	20000

/* Fails unless the condition holds.  The message says what has gone wrong. */
#define MG_PROBE_EXPECT(condition, ...) \
	do { \
		if (!(condition)) \
			ereport(ERROR, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg(__VA_ARGS__))); \
	} while (0)

/* Both end the probe without a result.  After the second, the next start tries again. */
extern void mgrepl_probe_skip(const char *reason);
extern void mgrepl_probe_postpone(const char *reason);

/* Reports a missing answer.  That is no evidence, so the whole test is repeated. */
extern void mgrepl_probe_give_up(const char *what);

/* Can replace any function, to show that it is reached.  Raises MG_ERRCODE_TRAPPED. */
extern void mgrepl_probe_trap(void);

/* Runs statements.  Returns the first value of the last one, which must be a bigint, or 0. */
extern int64 mgrepl_probe_sql(const char *sql);

/* Runs statements in a subtransaction, which is rolled back.  Returns their error, or NULL. */
extern ErrorData *mgrepl_probe_error(const char *sql);

/* Do these statements reach mgrepl_probe_trap()? */
extern bool mgrepl_probe_is_trapped(const char *sql);

/* Is this error due to the circumstances, such as a full disk, and not to a patch? */
extern bool mgrepl_probe_is_transient(const ErrorData *error);

/* Both take one statement.  The second needs an active snapshot. */
extern Node *mgrepl_probe_parse(const char *sql);
extern PlannedStmt *mgrepl_probe_plan(const char *sql);

/* Creates the temporary table t (a int PRIMARY KEY DEFAULT 100, b int) with rows 1 to 3. */
extern Oid	mgrepl_probe_table(void);

/* Waits for the next message of a second process.  If that has failed, raises its error. */
extern const void *mgrepl_probe_receive(MgVisit *visit);

/* From _PG_init: registers the worker that the probe worker_list expects not to run. */
extern void mgrepl_probe_register_decoy(void);
extern PGDLLEXPORT void mgrepl_probe_decoy_main(Datum arg);

/* The visitors */
extern PGDLLEXPORT void mgrepl_self_test_here(void);
extern PGDLLEXPORT void mgrepl_probe_lock_waiter(void);
extern PGDLLEXPORT void mgrepl_probe_snapshot_importer(void);
extern PGDLLEXPORT void mgrepl_probe_serializable_writer(void);

#endif							/* MGREPL_SELF_TEST_PROBE_H */
