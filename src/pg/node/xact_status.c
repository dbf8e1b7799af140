/*
 * pg/node/xact_status.c - see xact_status.h.
 *
 * The commit log describes local transactions, not what the cluster did with their writesets.
 * Only shared memory relates the two, so nothing is reported for an XID that is older than it.
 *
 * A lookup asks PostgreSQL first, then the slots, then the list.  An abandoned transaction is
 * in its slot before it is rolled back, and in the list before it leaves the slot.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "fmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"
#include "utils/xid8.h"

#include "host/os/statefile.h"
#include "pg/node/counters.h"
#include "pg/node/format.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/node/xact_status.h"
#include "pg/node/xids.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* The WAL writer is a megabyte behind at most, and each number that was used takes more than 32 bytes of it. */
#define LOST_NUMBERS_MAX	32768

/* A start skips at most this many XIDs to get past those of replaced data. */
#define SKIPPED_NUMBERS_MAX	(1024 * 1024)

/* Allows for the XIDs that sessions take between the end of a state transfer and the restart. */
#define REPLACED_MARGIN		8192

/* In the data directory; a state transfer leaves it in place.  Holds one 64-bit XID. */
#define REPLACED_FILE		"mgrepl.replaced_xids"

/*
 * A client hears of a commit before its record is flushed, so a crash, or the promotion of
 * a standby, can take back that its number was ever given.  If it were given once more, a
 * client that asks for the one transaction would hear what became of the other, and a
 * program that keeps numbers to see what is new would pass over rows.
 *
 * This stops short of PostgreSQL's wraparound limit, which no lost XID can have passed either.
 */
static void
skip_lost_numbers(uint64 count)
{
	TransactionId numbers[PGPROC_MAX_CACHED_SUBXIDS];
	xl_xact_assignment record = {.nsubxacts = lengthof(numbers)};

	/* The two transactions take an XID each, and the count is rounded up to full records. */
	int64		available = mgrepl_xid_supply().left - 2 - (int64) lengthof(numbers);

	if (available <= 0)
		return;

	StartTransactionCommand();
	MG_RUN_WITH_SETTINGS(0);
	{
		/* Near the limit, PostgreSQL would log a warning for each XID. */
		MG_RUN_ASSIGN(MgLogLevel, Max(MgLogLevel, ERROR));
		record.xtop = GetTopTransactionId();
		for (uint64 n = 0; n < Min(count, (uint64) available); n += lengthof(numbers))
		{
			for (int i = 0; i < lengthof(numbers); i++)
				numbers[i] = XidFromFullTransactionId(GetNewTransactionId(true));

			/* As for savepoints: a hot standby has no room for more XIDs that it has not heard of. */
			XLogBeginInsert();
			XLogRegisterData((char *) &record, MinSizeOfXactAssignment);
			XLogRegisterData((char *) numbers, sizeof(numbers));
			(void) XLogInsert(RM_XACT_ID, XLOG_XACT_ASSIGNMENT);
		}
	}
	MG_END_RUN();
	AbortCurrentTransaction();

	/* Numbers above the last one that has ended count as running. */
	StartTransactionCommand();
	(void) GetTopTransactionId();
	CommitTransactionCommand();
}

static uint64
next_xid(void)
{
	return U64FromFullTransactionId(ReadNextFullTransactionId());
}

/* Clients may know XIDs below the result from data that a state transfer has replaced. */
static uint64
read_replaced_below(void)
{
	uint64		below = 0;
	size_t		len = 0;
	mg_status	status = mg_statefile_read(REPLACED_FILE, &below, sizeof(below), &len);

	if (status == MG_E_NOT_FOUND)
		return 0;
	if (status == MG_OK && len == sizeof(below))
		return below;
	ereport(LOG,
			(errmsg("mgrepl: could not read file \"%s\"", REPLACED_FILE),
			 errdetail("pg_xact_status() returns null for all completed transactions."),
			 errhint("Remove the file and restart the server.")));
	return PG_UINT64_MAX;
}

bool
mgrepl_xact_status_before_replacement(char *why, size_t cap)
{
	uint64		earlier = read_replaced_below();
	uint64		below = next_xid() + REPLACED_MARGIN;

	if (earlier >= below || mg_statefile_write(REPLACED_FILE, &below, sizeof(below)) == MG_OK)
		return true;
	snprintf(why, cap, "could not write file \"%s\": %m", REPLACED_FILE);
	return false;
}

void
mgrepl_xact_status_begin(void)
{
	MgGivenUpList *list = &mgrepl_shared->given_up;
	uint64		replaced_below = read_replaced_below();
	uint64		next = next_xid();
	uint64		gap = replaced_below > next ? replaced_below - next : 0;

	skip_lost_numbers(Max(LOST_NUMBERS_MAX, Min(gap, SKIPPED_NUMBERS_MAX)));

	/* XIDs that could not be skipped may be assigned twice, so they get no status. */
	next = Max(next_xid(), next + LOST_NUMBERS_MAX);
	SpinLockAcquire(&list->mutex);
	list->first_xid = Max(next, replaced_below);
	SpinLockRelease(&list->mutex);
}

void
mgrepl_xact_status_forget_seqnos(void)
{
	MgGivenUpList *list = &mgrepl_shared->given_up;

	SpinLockAcquire(&list->mutex);
	for (int i = 0; i < lengthof(list->entries); i++)
		list->entries[i].seqno = 0;
	SpinLockRelease(&list->mutex);
}

void
mgrepl_xact_status_note(const MgSlot *slot, const mg_trx_edge *edge)
{
	MgGivenUpList *list = &mgrepl_shared->given_up;
	bool		passed = edge->orphan == MG_ORPHAN_RAISE || edge->orphan == MG_ORPHAN_SETTLE;
	MgGivenUp  *entry;

	if (slot->xid == 0 || (!passed && edge->event != MG_TRX_LOSE))
		return;
	SpinLockAcquire(&list->mutex);
	entry = &list->entries[list->n++ % lengthof(list->entries)];
	list->unknown_below = Max(list->unknown_below, entry->xid + 1);
	entry->xid = slot->xid;
	entry->seqno = passed && (slot->ws_flags & MG_WS_PREPARE) == 0 ? slot->seqno : 0;	/* one that is prepared has no end yet */
	SpinLockRelease(&list->mutex);
}

static bool
is_on_its_way(uint64 xid)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
		if (mgrepl_slot_state(mgrepl_slot(i)) == MG_TRX_ABANDONED && mgrepl_slot(i)->xid == xid)
			return true;
	return false;
}

/* What PostgreSQL calls aborted; NULL: not known. */
static const char *
status_of(uint64 xid)
{
	MgGivenUpList *list = &mgrepl_shared->given_up;
	bool		known;
	bool		given_up = false;
	uint64		seqno = 0;

	if (is_on_its_way(xid))
		return "in progress";
	SpinLockAcquire(&list->mutex);
	known = xid >= list->unknown_below;
	for (int i = 0; i < lengthof(list->entries) && !given_up; i++)
		if (list->entries[i].xid == xid)
		{
			given_up = true;
			seqno = list->entries[i].seqno;
		}
	SpinLockRelease(&list->mutex);
	if (given_up && seqno == 0)
		return NULL;
	if (!given_up)
		return known ? "aborted" : NULL;
	if (mgrepl_order_committed() < seqno || mgrepl_order_is_in_doubt(seqno))
		return "in progress";
	if (mgrepl_order_is_aside(seqno))
		return "aborted";

	/* Its place in the ring may have passed on: then only the last one that was set aside is known. */
	if (mgrepl_order_published() - seqno >= MG_MONITOR_ENTRIES &&
		pg_atomic_read_u64(&mgrepl_shared->counters[MG_COUNTER_SET_ASIDE_LAST]) >= seqno)
		return NULL;
	return "committed";
}

/*
 * Returns true if the commit log is no evidence for this XID.  The cluster may have committed an
 * XID that is logged as aborted, and a crash or a state transfer can give it to another
 * transaction.  A standby never has a provider, so it knows nothing.
 */
static bool
predates_memory(uint64 xid)
{
	MgGivenUpList *list = &mgrepl_shared->given_up;
	uint64		first;

	if (pg_atomic_read_u32(&mgrepl_shared->initialized) == 0)
		return OidIsValid(mgrepl_position_database()) ||
			mgrepl_position_data_format() == MG_DATA_FORMAT_1_0;
	SpinLockAcquire(&list->mutex);
	first = list->first_xid;
	SpinLockRelease(&list->mutex);
	return xid < first;
}

static Datum
shared_xact_status(PG_FUNCTION_ARGS)
{
	FullTransactionId full = PG_GETARG_FULLTRANSACTIONID(0);
	uint64		xid = U64FromFullTransactionId(full);
	bool		is_old;
	Datum		logged;
	const char *status;

	if (mgrepl_shared == NULL || xid < FirstNormalTransactionId)
		return pg_xact_status(fcinfo);
	is_old = predates_memory(xid);
	if (is_old && xid >= next_xid())
		PG_RETURN_NULL();		/* PostgreSQL would say that it is in the future */
	logged = pg_xact_status(fcinfo);
	if (fcinfo->isnull)
		return logged;
	status = TextDatumGetCString(logged);
	if (strcmp(status, "in progress") == 0)
		return logged;

	/* An inconsistent node may have committed what the cluster has skipped. */
	if (is_old || pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		PG_RETURN_NULL();
	if (strcmp(status, "aborted") == 0)
		status = status_of(xid);
	if (status == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(status));
}

/* ---- and where in WAL it is ---- */

/* The WAL writer has not come to it yet, perhaps.  The caller waits for a standby to be there, or archives what is before. */
void
mgrepl_xact_status_flush_commits(void)
{
	if (mgrepl_shared != NULL && !RecoveryInProgress() && pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		XLogFlush(mgrepl_position_wal_end());
}

#define WITH_ALL_COMMITS(function) \
static Datum \
shared_##function(PG_FUNCTION_ARGS) \
{ \
	mgrepl_xact_status_flush_commits(); \
	return function(fcinfo); \
}

WITH_ALL_COMMITS(pg_current_wal_lsn)
WITH_ALL_COMMITS(pg_current_wal_flush_lsn)

/* Logical decoding ends where WAL is flushed.  pg/submit/retry.c replaces the consuming variants. */
WITH_ALL_COMMITS(pg_logical_slot_peek_changes)
WITH_ALL_COMMITS(pg_logical_slot_peek_binary_changes)

void
mgrepl_xact_status_install(void)
{
	static const MgReplacement replacements[] = {
		{F_PG_CURRENT_WAL_LSN, shared_pg_current_wal_lsn},
		{F_PG_CURRENT_WAL_FLUSH_LSN, shared_pg_current_wal_flush_lsn},
		{F_PG_LOGICAL_SLOT_PEEK_CHANGES, shared_pg_logical_slot_peek_changes},
		{F_PG_LOGICAL_SLOT_PEEK_BINARY_CHANGES, shared_pg_logical_slot_peek_binary_changes},
		{F_PG_XACT_STATUS, shared_xact_status},
		{F_TXID_STATUS, shared_xact_status},
	};

	mgrepl_builtins_replace(replacements, lengthof(replacements));
}
