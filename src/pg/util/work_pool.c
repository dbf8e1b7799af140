/*
 * pg/util/work_pool.c - see work_pool.h.
 *
 * A request reserves a place in shared memory, which the worker occupies until it exits.  If no
 * process appears in time, the next request starts another, and the later of the two exits.
 *
 * PostgreSQL reports a worker that it could not start like one that has exited.  The two are told
 * apart by a count that each worker increments first of all.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/memutils.h"

#include "pg/util/clock.h"
#include "pg/util/work_pool.h"

#define TYPE_PREFIX		"mgrepl "
#define START_AGAIN_US	INT64CONST(1000000)
#define LOG_AGAIN_US	INT64CONST(60000000)
#define LACKS_SLOTS_US	INT64CONST(60000000)

StaticAssertDecl(sizeof(MgWork) <= BGW_EXTRALEN, "a request fits into a worker's entry");

typedef struct Place
{
	const MgWorkKind *kind;		/* NULL: free */
	uint64		key;
	int64		requested_us;
	int			pid;			/* 0: the process has not appeared */
	Latch	   *latch;
	bool		is_wanted;		/* by a refused request */
} Place;

typedef struct Pool
{
	slock_t		mutex;
	Place		places[MG_WORK_PLACES]; /* [lock: mutex] */
	uint64		arrivals;		/* processes that have appeared [lock: mutex] */
	int64		unanswered_us;	/* the first request after the last of them, or 0 [lock: mutex] */
	int64		no_slot_until_us;	/* [lock: mutex] */
} Pool;

static Pool *pool = NULL;
static Place *my_place = NULL;

Size
mgrepl_work_shmem_size(void)
{
	return MAXALIGN(sizeof(Pool));
}

void
mgrepl_work_shmem_init(void)
{
	bool		found;

	pool = ShmemInitStruct("mgrepl work pool", sizeof(Pool), &found);
	if (found)
		return;
	memset(pool, 0, sizeof(Pool));
	SpinLockInit(&pool->mutex);
}

static bool
is_in_use(const Place *place, int64 now_us)
{
	return place->pid != 0 ||
		(place->kind != NULL && now_us - place->requested_us < START_AGAIN_US);
}

/* The caller holds the mutex. */
static Place *
find(const MgWorkKind *kind, uint64 key)
{
	for (Place *p = pool->places; p < pool->places + MG_WORK_PLACES; p++)
		if (p->kind == kind && p->key == key)
			return p;
	return NULL;
}

/* The caller holds the mutex.  A late process loses its place only if the limit is reached. */
static Place *
find_room(const MgWorkKind *kind, int64 now_us)
{
	Place	   *late = NULL;
	int			n = 0;

	for (Place *p = pool->places; p < pool->places + MG_WORK_PLACES; p++)
	{
		n += p->kind == kind;
		if (p->kind == kind && !is_in_use(p, now_us))
			late = p;
	}
	return n < kind->limit ? find(NULL, 0) : late;
}

static MgWorkResult
reserve(const MgWork *work)
{
	int64		now_us = mgrepl_now_us();
	MgWorkResult result = MG_WORK_REFUSED;
	Latch	   *latch = NULL;
	Place	   *place;

	SpinLockAcquire(&pool->mutex);
	place = find(work->kind, work->key);
	if (place == NULL)
		place = find_room(work->kind, now_us);
	if (place != NULL)
	{
		result = is_in_use(place, now_us) ? MG_WORK_EXISTS : MG_WORK_STARTED;
		latch = place->latch;
	}
	if (result == MG_WORK_STARTED)
		*place = (Place) {.kind = work->kind,.key = work->key,.requested_us = now_us};
	SpinLockRelease(&pool->mutex);
	if (latch != NULL)
		SetLatch(latch);
	return result;
}

/* Releases the reservation of a refused request, and may ask the workers of its kind for room. */
static MgWorkResult
refuse(const MgWork *work, bool needs_room)
{
	for (Place *p = pool->places; p < pool->places + MG_WORK_PLACES; p++)
	{
		Latch	   *latch = NULL;

		SpinLockAcquire(&pool->mutex);
		if (p->kind == work->kind && p->key == work->key && p->pid == 0)
			*p = (Place) {0};
		else if (needs_room && p->kind == work->kind && !p->is_wanted)
		{
			p->is_wanted = true;
			latch = p->latch;
		}
		SpinLockRelease(&pool->mutex);
		if (latch != NULL)
			SetLatch(latch);
	}
	return MG_WORK_REFUSED;
}

/* Returns false if max_worker_processes is reached. */
static bool
register_worker(BackgroundWorker *worker, MgWorkRequest *request)
{
	int64		now_us = mgrepl_now_us();

	SpinLockAcquire(&pool->mutex);
	if (pool->unanswered_us == 0)
		pool->unanswered_us = now_us;
	if (request != NULL)
		request->arrivals = pool->arrivals;
	SpinLockRelease(&pool->mutex);
	if (RegisterDynamicBackgroundWorker(worker, request != NULL ? &request->handle : NULL))
		return true;
	SpinLockAcquire(&pool->mutex);
	pool->no_slot_until_us = now_us + LACKS_SLOTS_US;
	SpinLockRelease(&pool->mutex);
	return false;
}

static MgWorkResult
start(MgWork work, MgWorkRequest *request, bool needs_room)
{
	MgWorkKind *kind = work.kind;
	MgWorkResult result;
	BackgroundWorker worker = {
		.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
		.bgw_start_time = BgWorkerStart_RecoveryFinished,
		.bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_library_name = "mgrepl",
		.bgw_function_name = "mgrepl_work_main",
		.bgw_notify_pid = MyProcPid
	};

	if (pool == NULL)
		elog(ERROR, "mgrepl must be loaded via shared_preload_libraries");
	result = kind->limit > 0 ? reserve(&work) : MG_WORK_STARTED;
	if (result != MG_WORK_STARTED)
		return result == MG_WORK_REFUSED ? refuse(&work, needs_room) : result;
	strlcpy(worker.bgw_name, kind->type, sizeof(worker.bgw_name));
	strlcpy(worker.bgw_type, kind->type, sizeof(worker.bgw_type));
	memcpy(worker.bgw_extra, &work, sizeof(work));
	if (register_worker(&worker, request))
		return MG_WORK_STARTED;
	if (kind->what != NULL && mgrepl_now_us() >= kind->quiet_until_us)
	{
		kind->quiet_until_us = mgrepl_now_us() + LOG_AGAIN_US;
		ereport(LOG,
				(errmsg("mgrepl: could not start %s", kind->what),
				 errhint(MG_WORK_NO_SLOT_HINT)));
	}
	return refuse(&work, needs_room);
}

MgWorkResult
mgrepl_work_start(MgWork work, MgWorkRequest *request)
{
	return start(work, request, true);
}

void
mgrepl_work_start_if_room(MgWork work)
{
	(void) start(work, NULL, false);
}

bool
mgrepl_work_start_has_failed(const MgWorkRequest *request)
{
	pid_t		pid;
	bool		has_failed;

	if (GetBackgroundWorkerPid(request->handle, &pid) != BGWH_STOPPED)
		return false;
	SpinLockAcquire(&pool->mutex);
	has_failed = pool->arrivals == request->arrivals;
	SpinLockRelease(&pool->mutex);
	return has_failed;
}

static void
forget(MgWorkRequest *request)
{
	if (request->handle != NULL)
		pfree(request->handle);
	request->handle = NULL;
}

MgWorkResult
mgrepl_work_start_watched(MgWork work, MgWorkRequest *request)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	MgWorkResult result;

	forget(request);
	result = mgrepl_work_start(work, request);
	MemoryContextSwitchTo(caller);
	return result;
}

bool
mgrepl_work_take_failure(MgWorkRequest *request)
{
	pid_t		pid;
	bool		has_failed;

	if (request->handle == NULL ||
		GetBackgroundWorkerPid(request->handle, &pid) == BGWH_NOT_YET_STARTED)
		return false;
	has_failed = mgrepl_work_start_has_failed(request);
	forget(request);
	return has_failed;
}

int64
mgrepl_work_unanswered_since_us(void)
{
	int64		since_us;

	SpinLockAcquire(&pool->mutex);
	since_us = pool->unanswered_us;
	SpinLockRelease(&pool->mutex);
	return since_us;
}

bool
mgrepl_work_lacks_slots(void)
{
	int64		until_us;

	SpinLockAcquire(&pool->mutex);
	until_us = pool->no_slot_until_us;
	SpinLockRelease(&pool->mutex);
	return mgrepl_now_us() < until_us;
}

void
mgrepl_work_stop(const MgWorkKind *kind, uint64 key)
{
	Place	   *place;
	int			pid;

	SpinLockAcquire(&pool->mutex);
	place = find(kind, key);
	pid = place != NULL ? place->pid : 0;
	if (place != NULL && pid == 0)
		*place = (Place) {0};
	SpinLockRelease(&pool->mutex);
	if (pid != 0)
		(void) kill(pid, SIGTERM);
}

bool
mgrepl_work_is_running(const MgWorkKind *kind)
{
	int64		now_us = mgrepl_now_us();
	bool		is_running = false;

	SpinLockAcquire(&pool->mutex);
	for (const Place *p = pool->places; p < pool->places + MG_WORK_PLACES; p++)
		is_running |= p->kind == kind && is_in_use(p, now_us);
	SpinLockRelease(&pool->mutex);
	return is_running;
}

bool
mgrepl_work_has_process(const MgWorkKind *kind, uint64 key)
{
	const Place *place;
	bool		has_process;

	SpinLockAcquire(&pool->mutex);
	place = find(kind, key);
	has_process = place != NULL && place->pid != 0;
	SpinLockRelease(&pool->mutex);
	return has_process;
}

bool
mgrepl_is_own_worker(int pid)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strncmp(type, TYPE_PREFIX, strlen(TYPE_PREFIX)) == 0;
}

bool
mgrepl_is_system_worker(int pid)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strncmp(type, TYPE_PREFIX, strlen(TYPE_PREFIX)) == 0 &&
		strncmp(type, MG_GROUPS_WORKER_TYPE, strlen(MG_GROUPS_WORKER_TYPE)) != 0;
}

void
mgrepl_work_leave(void)
{
	SpinLockAcquire(&pool->mutex);
	if (my_place != NULL)
		*my_place = (Place) {0};
	SpinLockRelease(&pool->mutex);
	my_place = NULL;
}

static void
leave_at_exit(int code, Datum arg)
{
	mgrepl_work_leave();
}

bool
mgrepl_work_join(MgWork *work)
{
	Place	   *place;

	memcpy(work, MyBgworkerEntry->bgw_extra, sizeof(*work));
	before_shmem_exit(leave_at_exit, 0);
	SpinLockAcquire(&pool->mutex);
	pool->arrivals++;
	pool->unanswered_us = 0;
	place = find(work->kind, work->key);
	if (place != NULL && place->pid == 0)
	{
		my_place = place;
		place->pid = MyProcPid;
		place->latch = MyLatch;
	}
	SpinLockRelease(&pool->mutex);
	return my_place != NULL || work->kind->limit == 0;
}

bool
mgrepl_work_must_make_room(void)
{
	bool		is_wanted;

	SpinLockAcquire(&pool->mutex);
	is_wanted = my_place != NULL && my_place->is_wanted;
	for (Place *p = pool->places; is_wanted && p < pool->places + MG_WORK_PLACES; p++)
		if (p->kind == my_place->kind)
			p->is_wanted = false;
	SpinLockRelease(&pool->mutex);
	return is_wanted;
}

bool
mgrepl_work_start_foreign(BackgroundWorker *worker, BackgroundWorkerHandle **handle)
{
	return RegisterDynamicBackgroundWorker(worker, handle);
}
