/*
 * pg/commit/verify_shared.c - see verify_shared.h.
 */
#include "postgres.h"

#include "storage/shmem.h"
#include "utils/snapmgr.h"

#include "pg/commit/verify_shared.h"
#include "pg/node/shmem.h"

#define TYPE_AT		1
#define ROUND_AT	14

MgVerifyShared *mgrepl_verify_shared = NULL;

static MgVerifyMessage noted;	/* len 0: none */

Size
mgrepl_verify_shmem_size(void)
{
	return MAXALIGN(sizeof(MgVerifyShared));
}

void
mgrepl_verify_shmem_init(void)
{
	bool		found;
	MgVerifyShared *v = ShmemInitStruct("mgrepl verify", mgrepl_verify_shmem_size(), &found);

	mgrepl_verify_shared = v;
	if (found)
		return;
	memset(v, 0, sizeof(*v));
	SpinLockInit(&v->mutex);
	v->procno = -1;
	pg_atomic_init_u64(&v->armed, 0);
	pg_atomic_init_u64(&v->taken, 0);
	pg_atomic_init_u32(&v->read_errors, 0);
	pg_atomic_init_u64(&v->requested, 0);
	pg_atomic_init_u64(&v->served, 0);
	pg_atomic_init_u64(&v->leave_in_view, 0);
}

/* A message that does not fit is ignored: verification must never make a writeset fail. */
void
mgrepl_verify_note(const uint8 *body, size_t len)
{
	noted.len = len >= ROUND_AT + sizeof(uint64) && len <= sizeof(noted.body) ? len : 0;
	memcpy(noted.body, body, noted.len);
}

void
mgrepl_verify_forget(void)
{
	noted.len = 0;
}

static void
pass_snapshot(uint64 round)
{
	MgVerifyShared *v = mgrepl_verify_shared;
	uint64		expected = round;
	Snapshot	snapshot;

	/* Only once: an applier can repeat its turn while the verifier reads the copy. */
	if (round == 0 || !pg_atomic_compare_exchange_u64(&v->armed, &expected, 0))
		return;
	snapshot = GetLatestSnapshot();
	if (EstimateSnapshotSpace(snapshot) > sizeof(v->snapshot))
		return;
	SerializeSnapshot(snapshot, (char *) v->snapshot);
	pg_write_barrier();
	pg_atomic_write_u64(&v->taken, round);
}

void
mgrepl_verify_at_turn(uint64 seqno)
{
	MgVerifyShared *v = mgrepl_verify_shared;

	if (noted.len == 0)
		return;
	if (noted.body[TYPE_AT] == MG_VERIFY_TAKE)
		pass_snapshot(mg_load_u64(noted.body + ROUND_AT));
	noted.seqno = seqno;
	SpinLockAcquire(&v->mutex);
	if (seqno != v->last_seqno && v->tail - v->head < MG_VERIFY_INBOX_MAX)
		v->inbox[v->tail++ % MG_VERIFY_INBOX_MAX] = noted;
	v->last_seqno = seqno;
	SpinLockRelease(&v->mutex);
	noted.len = 0;
	(void) mgrepl_verify_wake();
}

bool
mgrepl_verify_receive(MgVerifyMessage *message)
{
	MgVerifyShared *v = mgrepl_verify_shared;
	bool		any;

	SpinLockAcquire(&v->mutex);
	any = v->head != v->tail;
	if (any)
		*message = v->inbox[v->head++ % MG_VERIFY_INBOX_MAX];
	SpinLockRelease(&v->mutex);
	return any;
}

bool
mgrepl_verify_wake(void)
{
	int			procno = *(volatile int *) &mgrepl_verify_shared->procno;

	mgrepl_wake(procno);
	return procno >= 0;
}
