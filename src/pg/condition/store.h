/*
 * pg/condition/store.h - the conditions that guards have raised on this node, and those that
 * other members have reported.
 *
 * Every guard follows three rules:
 *
 *	1. It tests again before it acts, and clears its condition when the cause is gone.
 *	2. It closes no more than is affected.
 *	3. If it would close every node where one server would continue, it only warns, unless that
 *	   risks wrong or lost data.  See MgConditionRow.yields.
 *
 * Conditions are in shared memory only.  A guard whose evidence cannot be found again after a
 * restart saves that evidence itself.
 *
 * Any process can call these functions.  They take only a spinlock, and raise no error.
 */
#ifndef MGREPL_CONDITION_STORE_H
#define MGREPL_CONDITION_STORE_H

#include "pg/condition/table.h"
#include "pg/node/backup_chain.h"

/* Beyond this number of findings in databases, a condition applies to all databases. */
#define MG_DATABASE_FINDINGS_MAX	64
#define MG_FINDINGS_MAX				(MG_COND_COUNT + MG_DATABASE_FINDINGS_MAX)

/* Findings in a member's report.  Its conditions and databases are always complete. */
#define MG_REPORT_FINDINGS_MAX		8

/* What a guard has found.  All fields are optional. */
typedef struct MgEvidence
{
	const char *detail;
	const char *remedy;			/* replaces that of the row */
	const char *command;		/* likewise */
	Oid			database;		/* only for MG_SCOPE_OF_DATABASE; InvalidOid means all */
	const char *database_name;
} MgEvidence;

/* A condition with its evidence.  The texts are ASCII, because readers can have any encoding. */
typedef struct MgFinding
{
	MgCondition condition;
	Oid			database;
	char		database_name[NAMEDATALEN];
	char		detail[3 * MG_REASON_BYTES_MAX];
	char		remedy[2 * MG_REASON_BYTES_MAX];	/* empty: that of the row */
	char		command[MG_REASON_BYTES_MAX];	/* likewise */
} MgFinding;

/* A database in which a condition of MG_SCOPE_OF_DATABASE is raised */
typedef struct MgAffectedDatabase
{
	MgCondition condition;
	bool		is_all;			/* it is raised for all databases */
	uint32		number;			/* otherwise; see pg/node/database_map.h */
} MgAffectedDatabase;

typedef struct MgConditionReport
{
	MgConditionSet conditions;
	uint32		forbids;		/* by the conditions that this release does not know */
	MgBackupChain chain;
	int			n_databases;
	MgAffectedDatabase databases[MG_FINDINGS_MAX];
	int			n_findings;
	MgFinding	findings[MG_REPORT_FINDINGS_MAX];
} MgConditionReport;

extern Size mgrepl_conditions_shmem_size(void);
extern void mgrepl_conditions_shmem_init(void);

/* Fills a finding, and truncates texts that are too long. */
extern void mgrepl_finding_make(MgFinding *finding, MgCondition condition, MgEvidence evidence);

/* ---- for guards ---- */

/* Raises a condition whose row has no test, or replaces its evidence.  True if it is new. */
extern bool mgrepl_condition_raise(MgCondition condition, MgEvidence evidence);

/* Clears it in all databases, or in one.  True if it was raised. */
extern bool mgrepl_condition_clear(MgCondition condition);
extern bool mgrepl_condition_clear_in(MgCondition condition, Oid database);

/* Raises or clears it. */
extern void mgrepl_condition_set(MgCondition condition, bool holds, MgEvidence evidence);

/*
 * Raises a condition with blocks_start, and makes its detail the node_state_reason.  The checks of
 * the start run one after another, so this clears the other such conditions.  Takes status_lock.
 */
extern void mgrepl_condition_block_start(MgCondition condition, MgEvidence evidence);
extern void mgrepl_condition_unblock_start(void);

/* ---- for readers ---- */

extern MgConditionSet mgrepl_conditions_raised(void);

/* Is it raised in any database?  This takes no lock, so any code can ask. */
static inline bool
mgrepl_condition_is_raised(MgCondition condition)
{
	return (mgrepl_conditions_raised() & MG_COND_BIT(condition)) != 0;
}

/* Is it raised for this database, or for all?  Copies the finding unless that is NULL. */
extern bool mgrepl_condition_find(MgCondition condition, Oid database, MgFinding *finding);

/* Copies the findings of a condition, at most "max", and returns their number. */
extern int	mgrepl_condition_findings(MgCondition condition, MgFinding *findings, int max);

/* The same for only the databases of the findings.  InvalidOid means all. */
extern int	mgrepl_condition_databases(MgCondition condition, Oid databases[MG_FINDINGS_MAX]);

/* ---- other members ---- */

/* Provider: stores a report.  It outlasts the membership, until newer reports need its place. */
extern void mgrepl_condition_report_put(uint32 member, const MgConditionReport *report);

/* A member that has not reported has an empty report. */
extern void mgrepl_condition_report_get(uint32 member, MgConditionReport *report);
extern MgConditionSet mgrepl_conditions_reported(uint32 member, uint32 *forbids);

/*
 * Gets the conditions of MG_SCOPE_OF_DATABASE that a member has reported for the database with this
 * number.  Returns false if its report lists no databases.
 */
extern bool mgrepl_conditions_reported_in(uint32 member, uint32 database, MgConditionSet *found);

/* The conditions that some other member has reported.  The provider sets them. */
extern void mgrepl_conditions_set_elsewhere(MgConditionSet conditions);
extern MgConditionSet mgrepl_conditions_elsewhere(void);

/* The services that some other member offers.  The provider sets them. */
extern void mgrepl_services_set_elsewhere(uint32 services);
extern uint32 mgrepl_services_elsewhere(void);

#endif							/* MGREPL_CONDITION_STORE_H */
