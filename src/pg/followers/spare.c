/*
 * pg/followers/spare.c - see spare.h.
 *
 * The home samples pairs of a seqno and a later LSN.  A consumer that has confirmed the LSN has all
 * transactions up to the seqno.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "pg/followers/copy.h"
#include "pg/followers/progress.h"
#include "pg/followers/registry.h"
#include "pg/followers/spare.h"
#include "pg/node/error.h"
#include "pg/submit/retry_effects.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"

#define SAMPLE_MS	1000L
#define SAMPLES_MAX	256

typedef struct Sample
{
	uint64		seqno;
	XLogRecPtr	lsn;
} Sample;

static Sample samples[SAMPLES_MAX];
static int	n_samples = 0;

PG_FUNCTION_INFO_V1(mgrepl_move_slots);

/* ---- on the home ---- */

/* Older samples are thinned out, so a consumer that lags further gets more repeats. */
static void
take_sample(void)
{
	Sample		now;

	now.lsn = mgrepl_copy_flush_wal(&now.seqno);
	if (n_samples > 0 && samples[n_samples - 1].seqno == now.seqno)
		return;
	if (n_samples == SAMPLES_MAX)
		for (n_samples = 0; n_samples < SAMPLES_MAX / 2; n_samples++)
			samples[n_samples] = samples[n_samples + n_samples];
	samples[n_samples++] = now;
}

static void
follow(const ReplicationSlot *slot, uint64 spare)
{
	MgSlotLabel label = mgrepl_local_slot_label(slot);
	MgHome		home = mgrepl_home_read(slot->data.database);
	uint64		seqno = 0;

	take_sample();
	for (int i = 0; i < n_samples && samples[i].lsn <= slot->data.confirmed_flush; i++)
		seqno = samples[i].seqno;
	if (home.is_here && label.claim == home.claim)
		mgrepl_progress_confirm(spare, seqno);
}

static void
follow_all(void *arg)
{
	ListCell   *cell;

	foreach(cell, mgrepl_local_slots(InvalidOid, MG_SLOT_ORDINARY))
	{
		const ReplicationSlot *slot = lfirst(cell);
		uint64		spare = mgrepl_home_spare_of(slot->data.database, NameStr(slot->data.name));

		if (spare != 0)
			follow(slot, spare);
	}
}

void
mgrepl_spare_watch(void)
{
	static int64 due_us = 0;
	MemoryContext caller = CurrentMemoryContext;
	const ErrorData *error;

	if (!mgrepl_deadline_passed(due_us) || !mgrepl_node_takes_work() ||
		mgrepl_local_slots(InvalidOid, MG_SLOT_SPARE) == NIL)
		return;
	due_us = mgrepl_deadline(SAMPLE_MS);
	StartTransactionCommand();
	error = mgrepl_try(follow_all, NULL);
	if (error != NULL)
		ereport(LOG, (errmsg("mgrepl: could not advance a spare slot: %s", error->message)));
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

/* ---- on the new home ---- */

const char *
mgrepl_spare_obstacle(Oid database, const char *slot)
{
	const char *name = psprintf(MG_SPARE_SLOT_PREFIX "%s", slot);
	const MgSlotEntry *entry = mgrepl_registry_find(name);
	const MgCopy *copy = entry != NULL ? mgrepl_copy_find(name) : NULL;

	if (entry == NULL || mgrepl_registry_database(entry) != database)
		return "it has no spare";
	if (mgrepl_registry_is_obsolete(entry))
		return "its spare is from before a forced bootstrap";
	if (copy == NULL || copy->is_lost || copy->label.id != entry->id)
		return "this node has no copy of its spare";
	if (copy->label.bound > mgrepl_progress_confirmed(entry->id))
		return "its consumer has not reached the start of this node's spare";
	return NULL;
}

/* The slot is temporary until it has its label, and stale until the claim is recorded. */
static void
copy_spare(const char *slot, uint64 claim)
{
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute(psprintf("SELECT pg_catalog.pg_copy_logical_replication_slot(%s, %s, true)",
							 quote_literal_cstr(psprintf(MG_SPARE_SLOT_PREFIX "%s", slot)),
							 quote_literal_cstr(slot)), false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not copy the spare of replication slot \"%s\"", slot);
	SPI_finish();
	MgReplicationSlotAcquire(slot);
	PG_TRY();
	{
		MgSlotLabel label = {claim, MyReplicationSlot->data.confirmed_flush};

		mgrepl_local_slot_set_label(MyReplicationSlot, label);
		ReplicationSlotPersist();
	}
	PG_FINALLY();
	{
		ReplicationSlotRelease();
	}
	PG_END_TRY();
}

/* Returns the slots to copy. */
static List *
plan_move(const MgHome *home, const List *local, bool force)
{
	List	   *slots = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_home_slots(home))
	{
		char	   *slot = lfirst(cell);
		const ReplicationSlot *present = mgrepl_local_slot_named(local, slot);
		const char *obstacle = mgrepl_spare_obstacle(MyDatabaseId, slot);

		if (home->is_here && present != NULL && !mgrepl_home_is_stale(home, present))
			continue;
		if (present != NULL && !mgrepl_home_is_stale(home, present))
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("this node has another replication slot \"%s\"", slot),
					 errhint("Drop it first.")));
		if (obstacle == NULL)
			slots = lappend(slots, slot);
		else
			ereport(force ? WARNING : ERROR,
					(errcode(force ? ERRCODE_WARNING : ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot move replication slot \"%s\": %s", slot, obstacle),
					 force ? errhint("Its consumer needs a new slot and a new copy of the data.") :
					 errhint("If its node still runs, create the spare slot \"%s%s\" if it is "
							 "missing, let the consumer catch up, and try again. Otherwise, "
							 "\"mgreplctl slot move --force\" abandons such slots.",
							 MG_SPARE_SLOT_PREFIX, slot)));
	}
	return slots;
}

Datum
mgrepl_move_slots(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	const List *local;
	MgHome		home;
	uint64		claim;
	ListCell   *cell;

	mgrepl_require_database();
	CheckSlotPermissions();
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	mgrepl_retry_outlives();
	home = mgrepl_home_current();
	if (home.node[0] == '\0')
		return (Datum) 0;
	local = mgrepl_local_slots(MyDatabaseId, MG_SLOT_ORDINARY);
	claim = home.is_here ? home.claim : mgrepl_home_new_claim();
	foreach(cell, plan_move(&home, local, PG_GETARG_BOOL(0)))
	{
		const char *slot = lfirst(cell);
		Datum		name = CStringGetTextDatum(slot);
		bool		is_null = false;

		if (mgrepl_local_slot_named(local, slot) != NULL)
			ReplicationSlotDrop(slot, true);
		copy_spare(slot, claim);
		tuplestore_putvalues(result->setResult, result->setDesc, &name, &is_null);
	}
	mgrepl_home_take(claim);
	return (Datum) 0;
}
