/*
 * pg/util/work_pool.h - starts, limits and stops all background workers that run on demand.
 *
 * A module defines a static MgWorkKind; the pool has no list of them.  Any process can request a
 * worker, which outlives it.  The requester's latch is set when the worker starts and exits.
 * Nothing is queued, and a fork can fail, so repeat the request for as long as the work is undone.
 * For results and errors, use a visit (visit.h).
 */
#ifndef MGREPL_WORK_POOL_H
#define MGREPL_WORK_POOL_H

#include "postgres.h"

#include "postmaster/bgworker.h"

#define MG_WORK_PLACES		112	/* the limits of all kinds must not add up to more */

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

extern Size mgrepl_work_shmem_size(void);
extern void mgrepl_work_shmem_init(void);

/* Never waits.  Unless "handle" is NULL, it receives a palloc'd handle with MG_WORK_STARTED. */
extern MgWorkResult mgrepl_work_start(MgWork work, BackgroundWorkerHandle **handle);

/* These two need a kind with a limit. */
extern void mgrepl_work_stop(const MgWorkKind *kind, uint64 key);
extern bool mgrepl_work_is_running(const MgWorkKind *kind);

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

#endif							/* MGREPL_WORK_POOL_H */
