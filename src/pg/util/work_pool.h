/*
 * pg/util/work_pool.h - starts, limits and stops all background workers that run on demand.
 *
 * A module defines a static MgWorkKind; the pool has no list of them.  Any process can request a
 * worker, which outlives it.  The requester's latch is set when the worker starts and exits.
 * Nothing is queued, and a fork can fail, so repeat the request for as long as the work is undone.
 * The pool records the requests that no process has followed, for bgworkers/process_shortage.h.
 * For results and errors, use a visit (visit.h).
 */
#ifndef MGREPL_WORK_POOL_H
#define MGREPL_WORK_POOL_H

#include "postgres.h"

#include "postmaster/bgworker.h"

#define MG_WORK_PLACES		116	/* the limits of all kinds must not add up to more */

typedef struct MgWorkKind
{
	const char *type;			/* for pg_stat_activity; begins with "mgrepl " */
	const char *function;		/* an exported void (*) (const MgWork *) */
	int			limit;			/* on this node, with one worker for each key; 0: neither rule */
	const char *what;			/* logged after "could not start"; NULL: the caller reports it */
	int64		quiet_until_us; /* private to the pool */
} MgWorkKind;

typedef struct MgWork
{
	MgWorkKind *kind;			/* valid in all processes, because the library is preloaded */
	uint64		key;
	Oid			database;		/* InvalidOid: the function connects by itself, if at all */
	uint32		args[4];
} MgWork;

typedef enum MgWorkResult
{
	MG_WORK_REFUSED,			/* the kind's limit or max_worker_processes is reached */
	MG_WORK_STARTED,
	MG_WORK_EXISTS				/* that worker is starting, or has now been woken */
} MgWorkResult;

/* A request whose result was MG_WORK_STARTED */
typedef struct MgWorkRequest
{
	BackgroundWorkerHandle *handle; /* palloc'd */
	uint64		arrivals;		/* private to the pool */
} MgWorkRequest;

/* The hints after MG_WORK_REFUSED for a kind without a limit, and after a failed start */
#define MG_WORK_NO_SLOT_HINT	"Increase max_worker_processes."
#define MG_WORK_NO_PROCESS_HINT \
	"The server log has the cause. End the connections that hang before their login, or raise " \
	"the server's limit on processes (TasksMax= or ulimit -u), or free memory."

extern Size mgrepl_work_shmem_size(void);
extern void mgrepl_work_shmem_init(void);

/* Never waits.  Unless "request" is NULL, it is filled if the result is MG_WORK_STARTED. */
extern MgWorkResult mgrepl_work_start(MgWork work, MgWorkRequest *request);

/* The same for a worker that is not needed yet.  No other worker has to make room for it. */
extern void mgrepl_work_start_if_room(MgWork work);

/*
 * Has the postmaster given up on the request, because it could not fork or had no child slot?  The
 * answer is false once any other worker of the pool has started, so ask when the latch is set.
 */
extern bool mgrepl_work_start_has_failed(const MgWorkRequest *request);

/*
 * For a permanent worker that only wants to learn of such a failure.  The first function replaces
 * the request, which must initially be zero.  The second returns true once after a failure.  The
 * handle is NULL as soon as the outcome is known.
 */
extern MgWorkResult mgrepl_work_start_watched(MgWork work, MgWorkRequest *request);
extern bool mgrepl_work_take_failure(MgWorkRequest *request);

/* The time of the first request after the latest start of any worker, or 0 if there is none */
extern int64 mgrepl_work_unanswered_since_us(void);

/* Has a request met max_worker_processes within the last minute? */
extern bool mgrepl_work_lacks_slots(void);

/* These three need a kind with a limit.  A worker that is still starting has no process. */
extern void mgrepl_work_stop(const MgWorkKind *kind, uint64 key);
extern bool mgrepl_work_is_running(const MgWorkKind *kind);
extern bool mgrepl_work_has_process(const MgWorkKind *kind, uint64 key);

/* Is this one of mgrepl's workers, permanent or not? */
extern bool mgrepl_is_own_worker(int pid);

/* The same, except for the workers of node groups, which lock users' tables as a client does. */
#define MG_GROUPS_WORKER_TYPE	"mgrepl groups"
extern bool mgrepl_is_system_worker(int pid);

/* For mgrepl_work_main().  Returns false if the request was withdrawn or is being served. */
extern bool mgrepl_work_join(MgWork *work);

/* Lets a successor start.  This also happens at exit, after the function's own exit callbacks. */
extern void mgrepl_work_leave(void);

/* After a refused request, returns true to the first worker of that kind that asks. */
extern bool mgrepl_work_must_make_room(void);

/* Passes on another library's request.  The pool neither counts nor stops that worker. */
extern bool mgrepl_work_start_foreign(BackgroundWorker *worker, BackgroundWorkerHandle **handle);

#endif							/* MGREPL_WORK_POOL_H */
