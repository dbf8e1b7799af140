/*
 * pg/ddl/call.h - running a statement here, as PostgreSQL does, with what it means for the
 * other nodes: what of it travels is captured around it.  pg/ddl/origin.c decides whether and when.
 */
#ifndef MGREPL_DDL_CALL_H
#define MGREPL_DDL_CALL_H

#include "postgres.h"

#include "tcop/utility.h"
#include "utils/timestamp.h"

#include "pg/ddl/plan/plan.h"

/* What ProcessUtility was called with, and more. */
typedef struct DdlCall
{
	PlannedStmt *pstmt;
	const char *query_string;
	bool		read_only_tree;
	ProcessUtilityContext context;
	ParamListInfo params;
	QueryEnvironment *query_env;
	DestReceiver *dest;
	QueryCompletion *qc;
	bool		series;			/* more statements may follow in this transaction */
	bool		step;			/* of a statement that takes several transactions */
	bool		strings;		/* standard_conforming_strings when it was parsed */
	List	   *granted;		/* relations (OIDs) that GRANT or REVOKE has named when it was said */
	List	   *late_locks;		/* MgTableLock: unforeseen ones that earlier tries requested */
	uint32		locks_mark;		/* mgrepl_held_locks_mark() at its start */
	int			lock_wait_ms;	/* how long it waits for a lock while it has reserved keys */
} DdlCall;

extern ProcessUtility_hook_type mgrepl_ddl_next_hook;	/* NULL: PostgreSQL itself */

/* The same for a statement that would travel if a session said it. */
extern void mgrepl_ddl_refuse_statement_of_applier(const DdlCall *call);

/* Nothing travels. */
extern void mgrepl_ddl_call(const DdlCall *call);
extern void mgrepl_ddl_call_with_triggers(const DdlCall *call);	/* and the tables that it makes are captured from now on */

/* As planned; its rows are captured, if it writes any. */
extern void mgrepl_ddl_call_planned(const DdlCall *call, const DdlPlan *plan);

/* The same for a local plan.  ERROR if an event trigger turns the statement to what all nodes have. */
extern void mgrepl_ddl_call_local(const DdlCall *call, const DdlPlan *plan);

/* And so is the statement, with its keys, or what other nodes do in its place. */
extern void mgrepl_ddl_call_and_capture(const DdlCall *call, const DdlPlan *plan, const char *sql);

/* A statement of an extension's script: the whole travels, and what event triggers do at its parts. */
extern void mgrepl_ddl_call_in_script(const DdlCall *call);

static inline int64
mgrepl_ddl_elapsed_ms(TimestampTz since)
{
	return (GetCurrentTimestamp() - since) / 1000;
}

/* True while VACUUM FULL, CLUSTER or REINDEX runs in a session whose DDL is replicated */
extern bool mgrepl_ddl_maintains_here;

#endif							/* MGREPL_DDL_CALL_H */
