/*
 * pg/patch/patches.h - the list of patches that the self-test verifies.
 *
 * Each has a probe in pg/self_test and a row in docs/internals/server-integration.md.
 */
#ifndef MGREPL_PATCH_PATCHES_H
#define MGREPL_PATCH_PATCHES_H

#include "postgres.h"

#define MG_PATCHES(X) \
	X(ACTIVE_SNAPSHOT, active_snapshot) \
	X(ARBITERS, arbiters) \
	X(BUILTINS, builtins) \
	X(CACHES, caches) \
	X(CANCEL_PACKET, cancel_packet) \
	X(CANCEL_SIGNAL, cancel_signal) \
	X(CLIENT_OUTPUT, client_output) \
	X(COMMIT_RESTART, commit_restart) \
	X(COPY_FROM, copy_from) \
	X(DECODING, decoding) \
	X(ERROR_FIELDS, error_fields) \
	X(ERROR_TEXTS, error_texts) \
	X(FDW_PLANS, fdw_plans) \
	X(FOREIGN_KEYS, foreign_keys) \
	X(GUC_RECORDS, guc_records) \
	X(HEAP_CALLBACKS, heap_callbacks) \
	X(HELD_INTERRUPTS, held_interrupts) \
	X(IDLE_ROLLBACK, idle_rollback) \
	X(LIBRARY_CALLS, library_calls) \
	X(LOCK_TABLE, lock_table) \
	X(NEW_TYPE, new_type) \
	X(OPERATOR_LOAN, operator_loan) \
	X(PARSER_STATE, parser_state) \
	X(PLAN_NODES, plan_nodes) \
	X(PORTAL, portal) \
	X(POSTGRES_FDW, postgres_fdw) \
	X(RECOVERY, recovery) \
	X(RELATION_LOCKS, relation_locks) \
	X(RELATION_REFERENCES, relation_references) \
	X(ROLE_ORDER, role_order) \
	X(SESSION_STATE, session_state) \
	X(SNAPSHOT_CONFLICTS, snapshot_conflicts) \
	X(SNAPSHOT_COUNTS, snapshot_counts) \
	X(SNAPSHOT_NAMES, snapshot_names) \
	X(STATEMENT_START, statement_start) \
	X(SUBSCRIPTION, subscription) \
	X(TABLE_COUNTS, table_counts) \
	X(TABLESPACE_REDO, tablespace_redo) \
	X(WAL_WRITER, wal_writer) \
	X(WIDE_SNAPSHOT, wide_snapshot) \
	X(WORKER_LIST, worker_list)

#define MG_PATCH_CONSTANT(constant, name)	MG_PATCH_##constant,

typedef enum MgPatch
{
	MG_PATCHES(MG_PATCH_CONSTANT)
	MG_N_PATCHES
} MgPatch;

extern const char *const mgrepl_patch_names[MG_N_PATCHES];

/* The patch that a test has disabled, or MG_N_PATCHES */
extern MgPatch mgrepl_disabled_patch;

/*
 * From _PG_init, before any patch is applied.  The environment variable MGREPL_TEST_WITHOUT_PATCH
 * can name a patch, which then has no effect, as on a server that has changed.  The probes do not
 * read this setting.  They notice the missing effect, and keep the node out of service.
 */
extern void mgrepl_patches_init(void);

static inline bool
mgrepl_patch_is_disabled(MgPatch patch)
{
	return unlikely(mgrepl_disabled_patch == patch);
}

#endif							/* MGREPL_PATCH_PATCHES_H */
