/*
 * pg/nontable/sequencers.c - see sequencers.h.
 */
#include "postgres.h"

#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequencers.h"
#include "pg/util/compat.h"
#include "pg/util/start_worker.h"

#define START_AGAIN_US	INT64CONST(1000000) /* for a process that has not appeared */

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
		if (mgrepl_sequences->others[i].database == database)
			return i;
		if (is_free(&mgrepl_sequences->others[i], now_us))
			place = i;
	}
	return place;
}

static void
ask_for_room(void)
{
	MgSequencer others[MG_SEQUENCERS_MAX];

	SpinLockAcquire(&mgrepl_sequences->mutex);
	mgrepl_sequences->is_crowded = true;
	memcpy(others, mgrepl_sequences->others, sizeof(others));
	SpinLockRelease(&mgrepl_sequences->mutex);
	for (int i = 0; i < MG_SEQUENCERS_MAX; i++)
		if (others[i].runs)
			mgrepl_wake(others[i].procno);
}

void
mgrepl_sequencers_call(void)
{
	uint32		database = mgrepl_database_number();
	int64		now_us = mgrepl_sequence_now();
	int			procno = -1;
	bool		starts = false;
	int			place;

	SpinLockAcquire(&mgrepl_sequences->mutex);
	place = find_place(database, now_us);
	if (place >= 0)
	{
		MgSequencer *sequencer = &mgrepl_sequences->others[place];

		starts = is_free(sequencer, now_us);
		if (starts)
			*sequencer = (MgSequencer) {.database = database,.called_us = now_us};
		else if (sequencer->runs)
			procno = sequencer->procno;
	}
	SpinLockRelease(&mgrepl_sequences->mutex);
	mgrepl_wake(procno);
	if (place < 0 || (starts && !mgrepl_start_worker("mgrepl sequencer", "mgrepl_sequencer_other_main",
													 Int32GetDatum(place), NULL)))
		ask_for_room();
}

uint32
mgrepl_sequencers_join(int place)
{
	MgSequencer *sequencer = &mgrepl_sequences->others[place];
	uint32		database;

	SpinLockAcquire(&mgrepl_sequences->mutex);
	database = sequencer->runs ? 0 : sequencer->database;
	if (database != 0)
	{
		sequencer->runs = true;
		sequencer->procno = MgMyProcno();
	}
	SpinLockRelease(&mgrepl_sequences->mutex);
	return database;
}

/* Waiting sessions then call again. */
void
mgrepl_sequencers_leave(int place)
{
	SpinLockAcquire(&mgrepl_sequences->mutex);
	mgrepl_sequences->others[place] = (MgSequencer) {0};
	SpinLockRelease(&mgrepl_sequences->mutex);
	ConditionVariableBroadcast(&mgrepl_sequences->answered);
}

bool
mgrepl_sequencers_must_make_room(void)
{
	bool		is_crowded;

	SpinLockAcquire(&mgrepl_sequences->mutex);
	is_crowded = mgrepl_sequences->is_crowded;
	mgrepl_sequences->is_crowded = false;
	SpinLockRelease(&mgrepl_sequences->mutex);
	return is_crowded;
}
