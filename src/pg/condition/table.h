/*
 * pg/condition/table.h - the conditions under which a node withholds a service, or warns.
 *
 * A row either has a test, which is evaluated whenever the answer is needed, or is raised and
 * cleared by a guard (store.h).  The codes are a public interface, and are sent to other members.
 * The enum's values are neither: their order is the priority in which conditions are named.
 */
#ifndef MGREPL_CONDITION_TABLE_H
#define MGREPL_CONDITION_TABLE_H

#include "postgres.h"

#include "pg/node/shmem.h"

/* What a condition can forbid.  These values are sent to other members. */
#define MG_SERVE_READS			0x001	/* of replicated tables, without mgrepl.dirty_reads */
#define MG_SERVE_CURRENT_READS	0x002	/* those that wait until the node is current */
#define MG_SERVE_WRITES			0x004	/* the first write of a transaction */
#define MG_SERVE_FURTHER_WRITES	0x008	/* its other writes, and its commit */
#define MG_SERVE_HOST_LISTS		0x010	/* target_session_attrs = read-write */
#define MG_SERVE_HEALTH			0x020	/* /health */
#define MG_SERVE_HEALTH_READ	0x040	/* /health/read */
#define MG_SERVE_DONATING		0x080
#define MG_SERVE_DATA_VOTES		0x100	/* its data counts as evidence against another node's */
#define MG_SERVE_WORK			0x200	/* work that any member could do; see gate.h */
#define MG_SERVE_COUNT			10

#define MG_SERVE_STATEMENTS \
	(MG_SERVE_READS | MG_SERVE_CURRENT_READS | MG_SERVE_WRITES | MG_SERVE_FURTHER_WRITES)
#define MG_SERVE_BALANCERS		(MG_SERVE_HEALTH | MG_SERVE_HEALTH_READ)
#define MG_SERVE_ROUTING		(MG_SERVE_HOST_LISTS | MG_SERVE_BALANCERS)
#define MG_SERVE_EVERYTHING		((1 << MG_SERVE_COUNT) - 1)

typedef enum MgCondition
{
	/* The server takes no new sessions. */
	MG_COND_STOPPING = 0,
	MG_COND_POSTMASTER_SILENT,
	MG_COND_LOGINS_FAIL,
	MG_COND_DRAINED,
	MG_COND_CONNECTIONS_FULL,

	/* The cluster is being replaced. */
	MG_COND_CLOSED,

	/* Storage */
	MG_COND_VOLUME_UNAVAILABLE,
	MG_COND_DAMAGED,

	/* Memory */
	MG_COND_OUT_OF_MEMORY,

	/* A check at the start has failed. */
	MG_COND_MAIN_DATABASE,
	MG_COND_SYSTEM_CALLS,
	MG_COND_LATER_FORMAT,
	MG_COND_KEYS_UNREADABLE,
	MG_COND_LOG_UNUSABLE,
	MG_COND_CANNOT_LISTEN,
	MG_COND_SELF_TEST,
	MG_COND_REINDEXING,

	/* Why a node that has started is outside the cluster */
	MG_COND_STEPPED_ASIDE,
	MG_COND_DUPLICATE,
	MG_COND_KEEPS_TRANSACTIONS,
	MG_COND_OTHER_BRANCH,
	MG_COND_SETTING_CHANGED,
	MG_COND_LISTENS_ON_LOOPBACK,
	MG_COND_TRANSFER_FAILED,
	MG_COND_KEY_UNLISTED,
	MG_COND_IDENTITY_LOST,
	MG_COND_VOTER_LOST,

	/* The node's state */
	MG_COND_STARTING,
	MG_COND_STANDALONE,
	MG_COND_NOT_JOINED,
	MG_COND_INCONSISTENT,
	MG_COND_NO_MAJORITY,
	MG_COND_JOINING,
	MG_COND_PROVIDER_STALLED,

	/* A member withholds some services. */
	MG_COND_UNFIT,
	MG_COND_RESUMING,
	MG_COND_DONATING,
	MG_COND_READ_ONLY,
	MG_COND_XID_LIMIT,
	MG_COND_APPLY_STALLED,
	MG_COND_COMMITS_BLOCKED,
	MG_COND_LONG_APPLY,
	MG_COND_OUT_OF_PROCESSES,

	/* What a node observes about other nodes */
	MG_COND_SILENT,
	MG_COND_ABSENT,

	/* Warnings */
	MG_COND_DISK_FULL,
	MG_COND_XID_AGE,
	MG_COND_MISSING_FILES,
	MG_COND_RESTART_UNSAFE,
	MG_COND_KEY_UNSAVED,
	MG_COND_BACKUP_NEEDED,
	MG_COND_ARCHIVE_STALLED,
	MG_COND_MAINTENANCE_FAILED,
	MG_COND_GROUP_WENT_BACK,
	MG_COND_CHECKPOINT_OLD,
	MG_COND_VOTE_WAITS,
	MG_COND_COPIES_DIFFER,
	MG_COND_TWO_BRANCHES,
	MG_COND_LAGGING,
	MG_COND_NO_SPARE_VOTE,
	MG_COND_SINGLE_COPY,

	MG_COND_COUNT
} MgCondition;

#define MG_COND_NONE	MG_COND_COUNT

typedef uint64 MgConditionSet;

#define MG_COND_BIT(condition)	(UINT64CONST(1) << (condition))

StaticAssertDecl(MG_COND_COUNT < 64, "MgConditionSet is too small");

typedef enum MgConditionScope
{
	MG_SCOPE_OF_NODE = 0,
	MG_SCOPE_OF_DATABASE,		/* statements and host lists are refused only in that database */
	MG_SCOPE_OF_CLUSTER			/* each member finds it by itself, so it is not reported */
} MgConditionScope;

typedef struct MgConditionRow
{
	const char *code;
	MgConditionScope scope;
	uint32		forbids;		/* MG_SERVE_*; 0 for a warning */
	int			sqlstate;		/* 0: that of the next condition that applies, or else 57P03 */

	/* Tests take no LWLock, leave no memory allocated and need no transaction. */
	bool		(*test) (void); /* of this node */
	bool		(*test_member) (const MgMemberInfo *member);	/* by the membership protocol */
	bool		(*spares_process) (void);	/* are this process's statements exempt? */
	const char *(*describe) (void); /* the detail after "test"; may take status_lock */

	bool		yields;			/* routes no clients away unless another member takes them */
	bool		keeps_sessions; /* existing sessions still work */
	bool		blocks_start;	/* see mgrepl_condition_block_start() */
	bool		is_cause;		/* explains why the node is outside; blocks_start implies it */
	bool		is_symptom;		/* is not listed beside a cause, whose remedy is the right one */
	bool		is_intended;	/* the configuration asks for it, so it is no fault */
	bool		is_private;		/* the detail can contain row values */

	const char *finding;		/* for a node, a clause that begins with "it " or "its " */
	const char *health_text;	/* follows the state in the reply of /health, or NULL */
	const char *consequence;
	const char *clears;			/* completes "It clears ..." */
	const char *remedy;
	const char *command;		/* SQL or mgreplctl, to run on that node as it is, or NULL */
} MgConditionRow;

extern const MgConditionRow mgrepl_condition_table[MG_COND_COUNT];

/* Returns MG_COND_NONE for a code that this release does not know. */
extern MgCondition mgrepl_condition_by_code(const char *code);

/* The services that any of these conditions forbids */
extern uint32 mgrepl_conditions_forbid(MgConditionSet conditions);

#endif							/* MGREPL_CONDITION_TABLE_H */
