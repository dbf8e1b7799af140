/*
 * pg/nontable/maintenance_queue.c - see maintenance_queue.h.
 *
 * A task for an index has the index's OID.  REINDEX CONCURRENTLY gives an index a new OID, so a
 * client that rebuilds it meanwhile makes the task obsolete.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "storage/ipc.h"
#include "storage/shmem.h"

#include "pg/condition/store.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/nontable/maintenance_queue.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"

#define CLEAN_UPS_MAX	64		/* entries beyond MG_TASKS_MAX, only for MG_TASK_CLEAN_UP */
#define RECORDS_MAX		16384
#define UPCOMING_MAX	256		/* tasks that a worker takes from one scan of the queue */
#define SETTINGS_SLOTS	32		/* distinct texts among the queued tasks */

#define SECOND_US		INT64CONST(1000000)
#define HOUR_US			(3600 * SECOND_US)
#define DOUBLINGS_MAX	12		/* of the pause after a failure, which starts at a second */
#define PAUSE_FACTOR	10		/* the pause is also this many times as long as the attempt */

typedef struct Record
{
	MgTaskKey	key;
	uint64		covers;
	int64		done_us;
} Record;

typedef struct Shared
{
	pg_atomic_uint32 n_clients; /* sessions after mgrepl_tasks_client_begins() [atomic] */

	/* The other fields: [lock: status_lock] */
	int			n_reported;		/* tasks with is_reported */
	int			worker_pid;
	bool		must_yield;
	char		settings[SETTINGS_SLOTS][MG_TASK_SETTINGS_BYTES];
	Record		records[RECORDS_MAX];	/* by the hash of their key */
} Shared;

static HTAB *queue;				/* of MgTask [lock: status_lock] */
static Shared *shared;
static int	client_depth = 0;	/* this session's part of n_clients */

/* The tasks that this worker's last scan has found, and that it has not taken yet */
static struct
{
	int			n;
	MgTaskKey	keys[UPCOMING_MAX];
}			upcoming;

Size
mgrepl_tasks_shmem_size(void)
{
	return add_size(hash_estimate_size(MG_TASKS_MAX + CLEAN_UPS_MAX, sizeof(MgTask)),
					MAXALIGN(sizeof(Shared)));
}

void
mgrepl_tasks_shmem_init(void)
{
	HASHCTL		info = {.keysize = sizeof(MgTaskKey),.entrysize = sizeof(MgTask)};
	bool		found;

	queue = MgShmemInitHash("mgrepl maintenance queue", MG_TASKS_MAX + CLEAN_UPS_MAX, &info,
							HASH_ELEM | HASH_BLOBS | HASH_FIXED_SIZE);
	shared = ShmemInitStruct("mgrepl maintenance", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	pg_atomic_init_u32(&shared->n_clients, 0);
}

static void
lock_queue(LWLockMode mode)
{
	LWLockAcquire(mgrepl_shared->status_lock, mode);
}

static void
unlock_queue(void)
{
	LWLockRelease(mgrepl_shared->status_lock);
}

/* ---- adding tasks ---- */

/* Returns the position of this text, from 1, or 0 if other texts occupy all slots. */
static int
store_settings(const char *text)
{
	bool		is_used[SETTINGS_SLOTS + 1] = {false};
	const MgTask *entry;
	HASH_SEQ_STATUS scan;

	for (int i = 0; i < SETTINGS_SLOTS; i++)
		if (strcmp(shared->settings[i], text) == 0)
			return i + 1;
	hash_seq_init(&scan, queue);
	while ((entry = hash_seq_search(&scan)) != NULL)
		is_used[entry->settings] = true;
	for (int i = 0; i < SETTINGS_SLOTS; i++)
		if (!is_used[i + 1])
		{
			strlcpy(shared->settings[i], text, MG_TASK_SETTINGS_BYTES);
			return i + 1;
		}
	return 0;
}

/* Returns the existing or a new entry, or NULL if the queue is full. */
static MgTask *
enter(MgTaskKey key)
{
	bool		has_room = key.kind == MG_TASK_CLEAN_UP ||
		hash_get_num_entries(queue) < MG_TASKS_MAX;
	bool		found;
	MgTask	   *entry = hash_search(queue, &key, has_room ? HASH_ENTER_NULL : HASH_FIND, &found);

	if (entry != NULL && !found)
		*entry = (MgTask) {.key = key,.requested_us = mgrepl_now_us()};
	return entry;
}

bool
mgrepl_task_add(MgTaskKey key, MgTaskRequest request, const char *settings)
{
	MgTask	   *entry = NULL;
	int			position = 0;

	/* Only the worker adds such a task, which must precede those that it has already found. */
	if (key.kind == MG_TASK_CLEAN_UP)
		upcoming.n = 0;
	lock_queue(LW_EXCLUSIVE);
	if (settings[0] == '\0' || (position = store_settings(settings)) != 0)
		entry = enter(key);
	if (entry != NULL)
	{
		request.seqno = Max(request.seqno, entry->request.seqno);
		request.began = Max(request.began, entry->request.began);
		entry->request = request;
		entry->requests++;
		entry->settings = position;
		entry->not_before_us = 0;
	}
	unlock_queue();
	return entry != NULL;
}

/* ---- taking tasks ---- */

int
mgrepl_tasks_count(void)
{
	int			count;

	lock_queue(LW_SHARED);
	count = (int) hash_get_num_entries(queue);
	unlock_queue();
	return count;
}

static bool
is_due(const MgTask *task, MgTaskLane lane, uint64 committed, int64 now_us)
{
	bool		defers = (task->key.kind == MG_TASK_VACUUM || task->key.kind == MG_TASK_REINDEX) &&
		pg_atomic_read_u32(&shared->n_clients) > 0 && now_us < task->requested_us + HOUR_US;

	return (task->key.kind == MG_TASK_ANALYZE) == (lane == MG_LANE_ANALYZE) && !defers &&
		task->request.seqno <= committed && task->not_before_us <= now_us;
}

/*
 * Tasks with a lower rank run first.  Databases follow "database" in cyclic order.  Within one,
 * invalid indexes are dropped first.
 */
static uint64
rank_of(const MgTaskKey *key, uint32 database)
{
	return 2 * (uint64) (key->database - database) + (key->kind != MG_TASK_CLEAN_UP);
}

/* Stores the keys of up to "max" due tasks that have the lowest rank, and returns their number. */
static int
find_due(MgTaskLane lane, uint32 database, MgTaskKey *keys, int max)
{
	uint64		committed = mgrepl_order_committed();
	int64		now_us = mgrepl_now_us();
	uint64		lowest = PG_UINT64_MAX;
	int			n = 0;
	const MgTask *entry;
	HASH_SEQ_STATUS scan;

	lock_queue(LW_SHARED);
	hash_seq_init(&scan, queue);
	while ((entry = hash_seq_search(&scan)) != NULL)
	{
		uint64		rank = rank_of(&entry->key, database);

		if (rank > lowest || !is_due(entry, lane, committed, now_us))
			continue;
		if (rank < lowest)
			n = 0;
		lowest = rank;
		if (n < max)
			keys[n++] = entry->key;
	}
	unlock_queue();
	return n;
}

bool
mgrepl_tasks_next_database(MgTaskLane lane, uint32 *database)
{
	MgTaskKey	key = {0};
	bool		found = find_due(lane, *database + 1, &key, 1) > 0;

	if (found)
		*database = key.database;
	return found;
}

static int64
pause_us(int failures)
{
	return SECOND_US << Min(failures, DOUBLINGS_MAX);
}

/* Returns false if the task was removed or has ceased to be due since the scan. */
static bool
take_if_due(MgTaskLane lane, MgTaskKey key, MgTask *task, char settings[MG_TASK_SETTINGS_BYTES])
{
	MgTask	   *entry;
	bool		is_taken;

	lock_queue(LW_EXCLUSIVE);
	entry = hash_search(queue, &key, HASH_FIND, NULL);
	is_taken = entry != NULL && is_due(entry, lane, mgrepl_order_committed(), mgrepl_now_us());
	if (is_taken)
	{
		*task = *entry;
		strlcpy(settings, entry->settings != 0 ? shared->settings[entry->settings - 1] : "",
				MG_TASK_SETTINGS_BYTES);

		/* This counts as a failure until the worker reports otherwise. */
		entry->not_before_us = mgrepl_now_us() + pause_us(entry->failures++);
	}
	unlock_queue();
	return is_taken;
}

bool
mgrepl_task_take(MgTaskLane lane, uint32 database, MgTask *task,
				 char settings[MG_TASK_SETTINGS_BYTES])
{
	for (;;)
	{
		if (upcoming.n == 0)
			upcoming.n = find_due(lane, database, upcoming.keys, UPCOMING_MAX);
		if (upcoming.n == 0 || upcoming.keys[0].database != database)
			break;
		if (take_if_due(lane, upcoming.keys[--upcoming.n], task, settings))
			return true;
	}
	upcoming.n = 0;
	return false;
}

/* ---- outcomes ---- */

static void
withdraw_report(MgTask *entry)
{
	if (entry->is_reported && --shared->n_reported == 0)
		(void) mgrepl_condition_clear(MG_COND_MAINTENANCE_FAILED);
	entry->is_reported = false;
}

void
mgrepl_task_remove(const MgTask *task)
{
	MgTask	   *entry;

	lock_queue(LW_EXCLUSIVE);
	entry = hash_search(queue, &task->key, HASH_FIND, NULL);
	if (entry != NULL)
	{
		withdraw_report(entry);
		entry->failures = 0;
		if (entry->requests == task->requests)
			(void) hash_search(queue, &task->key, HASH_REMOVE, NULL);
	}
	unlock_queue();
}

void
mgrepl_task_postpone(const MgTask *task)
{
	MgTask	   *entry;

	lock_queue(LW_EXCLUSIVE);
	entry = hash_search(queue, &task->key, HASH_FIND, NULL);
	if (entry != NULL)
	{
		entry->failures = task->failures;
		entry->not_before_us = mgrepl_now_us() + SECOND_US;
	}
	unlock_queue();
}

void
mgrepl_task_fail(const MgTask *task, int64 duration_us, const char *problem)
{
	int64		wait_us = task->key.kind == MG_TASK_CLEAN_UP ? pause_us(task->failures) :
		Max(pause_us(task->failures), PAUSE_FACTOR * duration_us);
	MgTask	   *entry;

	lock_queue(LW_EXCLUSIVE);
	entry = hash_search(queue, &task->key, HASH_FIND, NULL);
	if (entry != NULL && entry->requests == task->requests)
		entry->not_before_us = mgrepl_now_us() + wait_us;
	if (entry != NULL && problem != NULL)
	{
		shared->n_reported += entry->is_reported ? 0 : 1;
		entry->is_reported = true;
		(void) mgrepl_condition_raise(MG_COND_MAINTENANCE_FAILED, (MgEvidence) {.detail = problem});
	}
	unlock_queue();
}

/* ---- work that need not be done again ---- */

static Record *
record_for(const MgTaskKey *key)
{
	return &shared->records[hash_bytes((const unsigned char *) key, sizeof(*key)) % RECORDS_MAX];
}

void
mgrepl_task_note_done(MgTaskKey key, uint64 covers)
{
	lock_queue(LW_EXCLUSIVE);
	*record_for(&key) = (Record) {.key = key,.covers = covers,.done_us = mgrepl_now_us()};
	unlock_queue();
}

uint64
mgrepl_task_recently_covered(MgTaskKey key)
{
	Record		record;

	lock_queue(LW_SHARED);
	record = *record_for(&key);
	unlock_queue();
	if (memcmp(&record.key, &key, sizeof(key)) != 0 || mgrepl_now_us() > record.done_us + HOUR_US)
		return 0;
	return record.covers;
}

void
mgrepl_task_wake(MgTaskKey key)
{
	MgTask	   *entry;

	lock_queue(LW_EXCLUSIVE);
	entry = hash_search(queue, &key, HASH_FIND, NULL);
	if (entry != NULL)
		entry->not_before_us = 0;
	unlock_queue();
}

static void
end_client_at_exit(int code, Datum arg)
{
	while (client_depth > 0)
		mgrepl_tasks_client_ends();
}

void
mgrepl_tasks_client_begins(void)
{
	static bool is_registered = false;

	if (!is_registered)
		before_shmem_exit(end_client_at_exit, 0);
	is_registered = true;
	pg_atomic_fetch_add_u32(&shared->n_clients, 1);
	client_depth++;
}

void
mgrepl_tasks_client_ends(void)
{
	pg_atomic_fetch_sub_u32(&shared->n_clients, 1);
	client_depth--;
}

/* ---- the worker of MG_LANE_STORAGE ---- */

void
mgrepl_tasks_set_worker(int pid)
{
	lock_queue(LW_EXCLUSIVE);
	shared->worker_pid = pid;
	shared->must_yield = false;
	unlock_queue();
}

int
mgrepl_tasks_get_worker(void)
{
	int			pid;

	lock_queue(LW_SHARED);
	pid = shared->worker_pid;
	unlock_queue();
	return pid;
}

void
mgrepl_tasks_ask_to_yield(void)
{
	lock_queue(LW_EXCLUSIVE);
	shared->must_yield = true;
	unlock_queue();
}

bool
mgrepl_tasks_must_yield(void)
{
	bool		must_yield;

	lock_queue(LW_SHARED);
	must_yield = shared->must_yield;
	unlock_queue();
	return must_yield;
}
