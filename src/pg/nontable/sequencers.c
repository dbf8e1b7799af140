/*
 * pg/nontable/sequencers.c - see sequencers.h.
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequencers.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/start_worker.h"

#define START_AGAIN_US	INT64CONST(1000000) /* for a process that has not appeared */

/* A place for the sequencer of another database */
typedef struct MgSequencer
{
	uint32		database;		/* 0: free */
	bool		runs;
	int			procno;
	int64		called_us;		/* when its process was requested */
} MgSequencer;

typedef struct Sequencers
{
	slock_t		mutex;
	bool		is_crowded;		/* a database has found no place */
	MgSequencer others[MG_SEQUENCERS_MAX];
} Sequencers;

static Sequencers *shared = NULL;

Size
mgrepl_sequencers_shmem_size(void)
{
	return MAXALIGN(sizeof(Sequencers));
}

void
mgrepl_sequencers_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl sequencers", sizeof(Sequencers), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Sequencers));
	SpinLockInit(&shared->mutex);
}

static bool
is_free(const MgSequencer *sequencer, int64 now_us)
{
	return sequencer->database == 0 ||
		(!sequencer->runs && now_us - sequencer->called_us > START_AGAIN_US);
}

/* With the mutex.  The place of this database, or else a free one; -1: none. */
static int
find_place(uint32 database, int64 now_us)
{
	int			place = -1;

	for (int i = 0; i < MG_SEQUENCERS_MAX; i++)
	{
		if (shared->others[i].database == database)
			return i;
		if (is_free(&shared->others[i], now_us))
			place = i;
	}
	return place;
}

static void
ask_for_room(void)
{
	MgSequencer others[MG_SEQUENCERS_MAX];

	SpinLockAcquire(&shared->mutex);
	shared->is_crowded = true;
	memcpy(others, shared->others, sizeof(others));
	SpinLockRelease(&shared->mutex);
	for (int i = 0; i < MG_SEQUENCERS_MAX; i++)
		if (others[i].runs)
			mgrepl_wake(others[i].procno);
}

void
mgrepl_sequencers_call(void)
{
	uint32		database = mgrepl_database_number();
	int64		now_us = mgrepl_now_us();
	int			procno = -1;
	bool		starts = false;
	int			place;

	SpinLockAcquire(&shared->mutex);
	place = find_place(database, now_us);
	if (place >= 0)
	{
		MgSequencer *sequencer = &shared->others[place];

		starts = is_free(sequencer, now_us);
		if (starts)
			*sequencer = (MgSequencer) {.database = database,.called_us = now_us};
		else if (sequencer->runs)
			procno = sequencer->procno;
	}
	SpinLockRelease(&shared->mutex);
	mgrepl_wake(procno);
	if (place < 0 ||
		(starts && !mgrepl_start_worker("mgrepl sequencer", "mgrepl_sequencer_other_main",
										Int32GetDatum(place), NULL)))
		ask_for_room();
}

uint32
mgrepl_sequencers_join(int place)
{
	MgSequencer *sequencer = &shared->others[place];
	uint32		database;

	SpinLockAcquire(&shared->mutex);
	database = sequencer->runs ? 0 : sequencer->database;
	if (database != 0)
	{
		sequencer->runs = true;
		sequencer->procno = MgMyProcno();
	}
	SpinLockRelease(&shared->mutex);
	return database;
}

void
mgrepl_sequencers_leave(int place)
{
	SpinLockAcquire(&shared->mutex);
	shared->others[place] = (MgSequencer) {0};
	SpinLockRelease(&shared->mutex);
}

bool
mgrepl_sequencers_must_make_room(void)
{
	bool		is_crowded;

	SpinLockAcquire(&shared->mutex);
	is_crowded = shared->is_crowded;
	shared->is_crowded = false;
	SpinLockRelease(&shared->mutex);
	return is_crowded;
}
