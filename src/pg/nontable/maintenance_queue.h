/*
 * pg/nontable/maintenance_queue.h - the maintenance commands that this node still has to repeat.
 *
 * The queue is in shared memory, and a restart empties it.  It holds each task once, so equal
 * requests merge.  A task stays in the queue while a worker runs it, and after a failure.  The
 * condition maintenance_failed is raised for as long as the queue has a failed task.
 *
 * The caller of these functions must not hold status_lock.
 */
#ifndef MGREPL_NONTABLE_MAINTENANCE_QUEUE_H
#define MGREPL_NONTABLE_MAINTENANCE_QUEUE_H

#include "postgres.h"

#define MG_TASKS_MAX			32768
#define MG_TASK_SETTINGS_BYTES	1024

/* These values are sent to other members, except the last. */
typedef enum MgTaskKind
{
	MG_TASK_ANALYZE = 0,
	MG_TASK_VACUUM,
	MG_TASK_REINDEX,			/* concurrently: one index, or the index of a TOAST table */
	MG_TASK_CLEAN_UP			/* drops what an unfinished MG_TASK_REINDEX has left on a table */
} MgTaskKind;

/* Each lane has one worker, so that new statistics do not wait for a long VACUUM. */
typedef enum MgTaskLane
{
	MG_LANE_ANALYZE = 0,
	MG_LANE_STORAGE,			/* all other kinds */
	MG_LANE_COUNT
} MgTaskLane;

typedef struct MgTaskKey
{
	uint32		database;		/* its number (pg/node/database_map.h) */
	Oid			relid;
	uint16		kind;			/* MgTaskKind */
	uint16		options;		/* of VACUUM; see maintenance.h */
} MgTaskKey;

/* What the origin has requested */
typedef struct MgTaskRequest
{
	uint64		seqno;			/* the task is due when this is committed */
	uint64		began;			/* the origin's committed seqno when its command began */
	uint32		pages;			/* REINDEX: the size of the origin's new index */
	uint16		target;			/* ANALYZE: default_statistics_target of the session */
} MgTaskRequest;

typedef struct MgTask
{
	MgTaskKey	key;
	MgTaskRequest request;
	int			failures;		/* attempts that were interrupted or have failed */

	/* The other fields are private to the queue. */
	uint32		requests;		/* number of requests; reveals one made during an attempt */
	int			settings;		/* position in the table of settings, from 1; 0: none */
	bool		is_reported;	/* it keeps the condition raised */
	int64		requested_us;
	int64		not_before_us;
} MgTask;

extern Size mgrepl_tasks_shmem_size(void);
extern void mgrepl_tasks_shmem_init(void);

/* Returns false if the queue is full.  The worker gets "settings" back; they can be empty. */
extern bool mgrepl_task_add(MgTaskKey key, MgTaskRequest request, const char *settings);

/* Counts the tasks that are waiting, are running or have failed. */
extern int	mgrepl_tasks_count(void);

/* ---- for the workers ---- */

/* Finds a database with a task that is due: the first after *database, in cyclic order. */
extern bool mgrepl_tasks_next_database(MgTaskLane lane, uint32 *database);

/*
 * Copies a task of this database that is due, or returns false.  The worker must then call one of
 * the next three functions.  If it exits instead, the task becomes due again after a pause.
 */
extern bool mgrepl_task_take(MgTaskLane lane, uint32 database, MgTask *task,
							 char settings[MG_TASK_SETTINGS_BYTES]);
extern void mgrepl_task_remove(const MgTask *task);

/* The task could not begin, because its table is locked. */
extern void mgrepl_task_postpone(const MgTask *task);

/*
 * The attempt has ended early, after running for this long.  The pause before the next one grows
 * with both the failures and that time.  Unless "problem" is NULL, it raises the condition.
 */
extern void mgrepl_task_fail(const MgTask *task, int64 duration_us, const char *problem);

/* ---- work that need not be done again ---- */

/*
 * Records that this node has done the work, which serves the commands that began before the seqno
 * "covers".  For REINDEX, the key has the new index.  Records expire, and can displace each other.
 */
extern void mgrepl_task_note_done(MgTaskKey key, uint64 covers);

/* Returns the "covers" of a record from the last hour, or 0. */
extern uint64 mgrepl_task_recently_covered(MgTaskKey key);

/* Ends the pause of a queued task, because a client has just done its work. */
extern void mgrepl_task_wake(MgTaskKey key);

/*
 * Call around a client's own VACUUM or REINDEX CONCURRENTLY, also after an error.  Meanwhile no
 * such task begins, for up to an hour, because the client may be doing the same work.
 */
extern void mgrepl_tasks_client_begins(void);
extern void mgrepl_tasks_client_ends(void);

/* ---- the worker of MG_LANE_STORAGE ---- */

/* Set and return the process ID of the last worker of this lane.  That process may have exited. */
extern void mgrepl_tasks_set_worker(int pid);
extern int	mgrepl_tasks_get_worker(void);

/* Tells that worker that its next query cancel is on behalf of a process that it blocks. */
extern void mgrepl_tasks_ask_to_yield(void);
extern bool mgrepl_tasks_must_yield(void);

#endif							/* MGREPL_NONTABLE_MAINTENANCE_QUEUE_H */
