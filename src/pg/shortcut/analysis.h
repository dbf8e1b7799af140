/*
 * pg/shortcut/analysis.h - finds out what a plan and its tables can do, and which shortcuts that
 * permits.
 *
 * The analysis collects traits from plan nodes, expressions and the tables that are written.  Each
 * shortcut forbids some traits.  A node that the analysis does not know has all of them.
 *
 * Backends call these functions, with the plan's tables locked.  No expression is evaluated.
 */
#ifndef MGREPL_SHORTCUT_ANALYSIS_H
#define MGREPL_SHORTCUT_ANALYSIS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/relcache.h"

#include "pg/writeset/region.h"

typedef enum MgTrait
{
	/* It calls a function that is not built in.  Even an immutable one can query and catch. */
	MG_TRAIT_USER_CODE = 0x01,

	/* An expression may read catalogs or tables. */
	MG_TRAIT_HIDDEN_READS = 0x02,

	/* It has effects, or sees the rows that the statement has changed so far. */
	MG_TRAIT_VOLATILE = 0x04,

	/* It calls nextval(). */
	MG_TRAIT_NEXTVAL = 0x08,

	/* It locks or changes rows other than by its top ModifyTable node. */
	MG_TRAIT_LOCKS_ROWS = 0x10,

	/* It depends on rows that no region describes. */
	MG_TRAIT_NO_REGION = 0x20,

	/* A second attempt would be noticed, or an error could come too late for one. */
	MG_TRAIT_UNREPEATABLE = 0x40,

	/* A user's trigger sees the rows, singly or in a transition table. */
	MG_TRAIT_ROW_TRIGGER = 0x80,

	/* A later row of its output could raise an error, although the earlier ones have not. */
	MG_TRAIT_MAY_FAIL = 0x100,

	MG_TRAITS_UNKNOWN = 0x1FF
} MgTrait;

/* The value of each shortcut is the set of traits that rule it out. */
typedef enum MgShortcut
{
	/* Read all rows first, and use them in another order (pg/lock/row_order.h). */
	MG_SHORTCUT_SORT = MG_TRAIT_VOLATILE | MG_TRAIT_LOCKS_ROWS | MG_TRAIT_NEXTVAL,

	/* The same for a table without a key, whose rows must get sequence values in stored order. */
	MG_SHORTCUT_SORT_KEYLESS = MG_TRAIT_VOLATILE | MG_TRAIT_NEXTVAL | MG_TRAIT_ROW_TRIGGER,

	/* Read some rows early, and lock them together (pg/lock/lock_ahead.h). */
	MG_SHORTCUT_BATCH = MG_TRAIT_VOLATILE | MG_TRAIT_LOCKS_ROWS,

	/* Read rows that the statement may never reach (pg/lock/first_free.h). */
	MG_SHORTCUT_CANDIDATES = MG_TRAIT_USER_CODE | MG_TRAIT_VOLATILE | MG_TRAIT_NEXTVAL |
		MG_TRAIT_LOCKS_ROWS | MG_TRAIT_MAY_FAIL,

	/* Wait only for the writers of the plan's regions (backlog.h). */
	MG_SHORTCUT_FILTER = MG_TRAIT_USER_CODE | MG_TRAIT_HIDDEN_READS | MG_TRAIT_VOLATILE |
		MG_TRAIT_NEXTVAL | MG_TRAIT_NO_REGION,

	/* Check a foreign key without row locks, inside an unlocked attempt (unlocked.h). */
	MG_SHORTCUT_UNLOCKED_CHECK = MG_TRAIT_USER_CODE | MG_TRAIT_VOLATILE | MG_TRAIT_UNREPEATABLE,

	/* Write without row locks. */
	MG_SHORTCUT_UNLOCKED = MG_SHORTCUT_UNLOCKED_CHECK | MG_TRAIT_LOCKS_ROWS,

	/* Write one row by its key without a lock, and without the wait for current data. */
	MG_SHORTCUT_STALE = MG_SHORTCUT_UNLOCKED | MG_TRAIT_HIDDEN_READS | MG_TRAIT_NEXTVAL
} MgShortcut;

#define MG_REGIONS_MAX	32

typedef struct MgRegions
{
	int			n;
	MgRegion	of[MG_REGIONS_MAX];
} MgRegions;

/*
 * Returns the traits of a query, or at least one that rules the shortcut out.  If "regions" is not
 * NULL, it receives the rows that the query depends on.  They depend on no row themselves, so they
 * remain valid after a wait.  The executor need not have started.
 */
extern uint32 mgrepl_query_traits(const QueryDesc *query, MgShortcut shortcut, MgRegions *regions);

/* Does this node of a started query permit the shortcut, with its inputs and subqueries? */
extern bool mgrepl_plan_permits(const PlanState *node, MgShortcut shortcut);

/* The same for only the node's filter */
extern bool mgrepl_filter_permits(const PlanState *node, MgShortcut shortcut);

/* The same for a partition to which a row has been routed */
extern bool mgrepl_partition_permits(Relation rel, MgShortcut shortcut);

#endif							/* MGREPL_SHORTCUT_ANALYSIS_H */
