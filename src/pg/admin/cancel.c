/*
 * pg/admin/cancel.c - see cancel.h.
 *
 * A client waits until the server closes the connection of its cancel request, and only then sends
 * its next statement.  So the forwarding process stays until the request is executed or has
 * expired.  That process has no PGPROC, and a signal makes it exit without any cleanup.
 *
 * The body of a request is the client's process ID and secret key, as the client has sent them.
 */
#include "postgres.h"

#include <signal.h>

#include "libpq/pqsignal.h"
#include "port/pg_bswap.h"
#include "storage/procarray.h"
#include "storage/shmem.h"

#include "pg/admin/cancel.h"
#include "pg/patch/cancel_packet.h"
#include "pg/patch/error_texts.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"

#define KEY_BYTES_MAX	(sizeof(uint32) + MG_CANCEL_SECRET_BYTES_MAX)
#define RETRY_MS		10
#define CLAIM_MS		((int64) 3 * MG_DIRECT_TIMEOUT_MS)	/* longer than two calls */

/* A mailbox rests after each use, which limits the traffic that unauthenticated clients cause. */
#define REST_MS			100

typedef struct CancelKey
{
	uint32		len;
	char		bytes[KEY_BYTES_MAX];	/* the body of a matching request */
} CancelKey;

typedef struct CancelShared
{
	pg_atomic_uint64 busy_until_us[MG_DIRECT_CANCEL_BOXES]; /* [atomic] */
	pg_atomic_uint32 probes_seen;	/* [atomic] */
	CancelKey	keys[FLEXIBLE_ARRAY_MEMBER];	/* [owner: the backend with that procno] */
} CancelShared;

static CancelShared *shared = NULL;

Size
mgrepl_cancel_shmem_size(void)
{
	return offsetof(CancelShared, keys) + mul_size(MaxBackends, sizeof(CancelKey));
}

void
mgrepl_cancel_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl cancel keys", mgrepl_cancel_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, mgrepl_cancel_shmem_size());
	pg_atomic_init_u32(&shared->probes_seen, 0);
	for (int i = 0; i < MG_DIRECT_CANCEL_BOXES; i++)
		pg_atomic_init_u64(&shared->busy_until_us[i], 0);
}

/* ---- on the session's node ---- */

void
mgrepl_cancel_start_session(void)
{
	CancelKey  *key = &shared->keys[MgMyProcno()];
	uint32		pid = pg_hton32(MyProcPid);

	key->len = sizeof(pid) + MgCopyCancelSecret(key->bytes + sizeof(pid));
	pg_write_barrier();			/* the previous session's secret must not match this process */
	memcpy(key->bytes, &pid, sizeof(pid));
}

/* Takes constant time.  Older minor releases of PostgreSQL lack timingsafe_bcmp(). */
static bool
is_same_secret(const void *a, const void *b, size_t len)
{
	volatile uint8 difference = 0;

	for (size_t i = 0; i < len; i++)
		difference |= ((const uint8 *) a)[i] ^ ((const uint8 *) b)[i];
	return difference == 0;
}

bool
mgrepl_cancel_serve(const MgDirectMessage *request)
{
	const PGPROC *proc;
	const CancelKey *key;
	int			pid;

	if (request->len <= sizeof(pid))
		return false;
	memcpy(&pid, request->body, sizeof(pid));
	pid = (int) pg_ntoh32(pid);
	proc = BackendPidGetProc(pid);
	if (proc == NULL)
		return false;
	key = &shared->keys[proc - ProcGlobal->allProcs];
	if (key->len != request->len || !is_same_secret(key->bytes, request->body, request->len) ||
		mgrepl_deadline_passed(request->expires_us))
		return false;

	/* As in PostgreSQL, the signal goes to the whole process group. */
	return request->kind == MG_REQUEST_FIND_KEY || kill(-pid, SIGINT) == 0;
}

/* ---- on the node that has received the request ---- */

/* Returns -1 if the lock is busy: without a PGPROC, a process cannot queue for it. */
static int
try_list_members(MgDirectCall calls[MG_MEMBERS_MAX])
{
	sigset_t	before;
	int			n = -1;

	(void) sigprocmask(SIG_BLOCK, &BlockSig, &before);
	if (LWLockConditionalAcquire(mgrepl_shared->status_lock, LW_SHARED))
	{
		n = mgrepl_direct_members(calls);
		LWLockRelease(mgrepl_shared->status_lock);
	}
	(void) sigprocmask(SIG_SETMASK, &before, NULL);
	return n;
}

/* Returns -1 if all are busy.  A claim expires, because the process may exit at any point. */
static int
try_claim_box(void)
{
	for (int i = 0; i < MG_DIRECT_CANCEL_BOXES; i++)
	{
		uint64		until_us = pg_atomic_read_u64(&shared->busy_until_us[i]);

		if (mgrepl_deadline_passed((int64) until_us) &&
			pg_atomic_compare_exchange_u64(&shared->busy_until_us[i], &until_us,
										   mgrepl_deadline(CLAIM_MS)))
			return i;
	}
	return -1;
}

static bool
find_and_cancel(int box, MgDirectCall *calls, int n, const char *key, int len)
{
	mgrepl_direct_call(box, calls, n, MG_REQUEST_FIND_KEY, key, len);
	for (int i = 0; i < n; i++)
		if (calls[i].result == MG_REPLY_DONE)
		{
			mgrepl_direct_call(box, &calls[i], 1, MG_REQUEST_CANCEL_KEY, key, len);
			return calls[i].result == MG_REPLY_DONE;
		}
	return false;
}

static bool
forward(const char *key, int len)
{
	int64		deadline_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = try_list_members(calls);

	while (n != 0 && !mgrepl_deadline_passed(deadline_us))
	{
		int			i = n > 0 ? try_claim_box() : -1;

		if (i >= 0)
		{
			bool		is_done = find_and_cancel(MG_BOX_CANCEL(i), calls, n, key, len);

			pg_atomic_write_u64(&shared->busy_until_us[i], mgrepl_deadline(REST_MS));
			return is_done;
		}
		mgrepl_wait_latch(mgrepl_deadline(RETRY_MS), MG_WAIT_ANSWER, 0);
		if (n < 0)
			n = try_list_members(calls);
	}
	return false;
}

bool
mgrepl_cancel_forward(const ErrorData *message)
{
	size_t		len;
	const char *key;
	uint32		probe = pg_hton32(MG_CANCEL_PROBE_PID);

	if (MyProc != NULL || !mgrepl_error_is_unmatched_cancel(message))
		return false;
	key = mgrepl_cancel_packet_key(&len);
	if (key != NULL && len == 2 * sizeof(probe) && memcmp(key, &probe, sizeof(probe)) == 0)
	{
		(void) pg_atomic_fetch_add_u32(&shared->probes_seen, 1);
		return true;
	}
	return key != NULL && len <= KEY_BYTES_MAX && forward(key, (int) len);
}

uint32
mgrepl_cancel_probes_seen(void)
{
	return pg_atomic_read_u32(&shared->probes_seen);
}
