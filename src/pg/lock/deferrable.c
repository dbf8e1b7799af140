/*
 * pg/lock/deferrable.c - see deferrable.h.
 *
 * A request is u64 view, u64 low and u64 high, followed by u32 member, u32 life and u64 cursor for
 * each member that is asked.  A reply is u8 MgSafety and u64 cursor.  A member keeps nothing for a
 * reader, so either side can fail at any time.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lwlock.h"

#include "core/wire.h"
#include "pg/lock/deferrable.h"
#include "pg/lock/open_writers.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/snapshots.h"
#include "pg/submit/sync_wait.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define POLL_MAX_MS		100		/* the pause between polls doubles up to this */
#define RETRY_MS		5		/* before a new snapshot */
#define REPLY_BYTES		(sizeof(uint8) + sizeof(uint64))

typedef struct Member
{
	uint32		id;
	uint32		life;
	uint64		cursor;
	char		name[MG_NAME_BYTES_MAX];
} Member;

/* The question whether one snapshot is safe */
typedef struct Inquiry
{
	uint64		low;			/* the snapshot contains all up to this seqno ... */
	uint64		high;			/* ... and nothing after this one */
	uint64		view_id;
	int			n_members;
	Member		members[MG_MEMBERS_MAX];	/* those that have not declared it safe */
} Inquiry;

/* ---- the reader ---- */

/* The last test excludes a transaction that became READ ONLY after it took its snapshot. */
bool
mgrepl_deferrable_is_requested(void)
{
	return XactDeferrable && XactReadOnly && IsolationIsSerializable() &&
		mgrepl_snapshot_local_safety() == MG_SAFETY_SAFE;
}

static bool
may_ask(void)
{
	return !mgrepl_dirty_reads && mgrepl_sync_wait_is_possible();
}

static void
list_members(Inquiry *inquiry)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	inquiry->view_id = mgrepl_shared->view_id;
	inquiry->n_members = 0;
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *info = &mgrepl_shared->members[i];
		Member	   *member = &inquiry->members[inquiry->n_members];

		if (info->role != MG_ROLE_DATA)
			continue;
		*member = (Member) {.id = info->id,.life = info->life};
		strlcpy(member->name, info->name, sizeof(member->name));
		inquiry->n_members++;
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

static bool
has_view_changed(const Inquiry *inquiry)
{
	bool		has_changed;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	has_changed = mgrepl_shared->view_id != inquiry->view_id;
	LWLockRelease(mgrepl_shared->status_lock);
	return has_changed;
}

static void
call_members(const Inquiry *inquiry, MgDirectCall *calls)
{
	static mg_buf request;

	mg_buf_reset(&request);
	mg_buf_put_u64(&request, inquiry->view_id);
	mg_buf_put_u64(&request, inquiry->low);
	mg_buf_put_u64(&request, inquiry->high);
	for (int i = 0; i < inquiry->n_members; i++)
	{
		const Member *member = &inquiry->members[i];

		mg_buf_put_u32(&request, member->id);
		mg_buf_put_u32(&request, member->life);
		mg_buf_put_u64(&request, member->cursor);
		calls[i] = (MgDirectCall) {.member = member->id};
	}
	mgrepl_direct_call(MG_BOX_BACKEND(MgMyProcno()), calls, inquiry->n_members,
					   MG_REQUEST_SAFE_SNAPSHOT, (const char *) request.data, (int) request.len);
}

/* Asks the remaining members once, and removes those that declare the snapshot safe. */
static MgSafety
poll_members(Inquiry *inquiry)
{
	MgDirectCall calls[MG_MEMBERS_MAX];
	bool		is_unsafe = false;
	int			n_left = 0;

	call_members(inquiry, calls);
	for (int i = 0; i < inquiry->n_members; i++)
	{
		const uint8 *reply = (const uint8 *) calls[i].reply.data;
		int			safety = MG_SAFETY_UNKNOWN;

		if (calls[i].result == MG_REPLY_DONE && calls[i].reply.len == REPLY_BYTES)
		{
			safety = reply[0];
			inquiry->members[i].cursor = mg_load_u64(reply + 1);
		}
		pfree(calls[i].reply.data);
		is_unsafe = is_unsafe || safety == MG_SAFETY_UNSAFE;
		if (safety != MG_SAFETY_SAFE)
			inquiry->members[n_left++] = inquiry->members[i];
	}
	inquiry->n_members = n_left;
	return is_unsafe ? MG_SAFETY_UNSAFE : n_left == 0 ? MG_SAFETY_SAFE : MG_SAFETY_UNKNOWN;
}

/* Returns false if the wait is over. */
static bool
pause_for(int ms, int64 deadline_us)
{
	int64		until_us = mgrepl_deadline(ms);

	(void) mgrepl_wait(MG_REACHED_COUNT, 0, Min(until_us, deadline_us), MG_WAIT_ANSWER,
					   MG_WAIT_YIELDS);
	return !mgrepl_deadline_passed(deadline_us) && may_ask();
}

/* Waits for the result of the current snapshot.  It is unknown if the wait ends before that. */
static MgSafety
examine_snapshot(Inquiry *inquiry, MgFindSeen find_seen, int64 deadline_us)
{
	inquiry->high = mgrepl_order_visible();
	list_members(inquiry);

	/* A node that has left the view could have committed a risky writer after the snapshot. */
	if (!find_seen(&inquiry->low) || inquiry->low < inquiry->view_id || inquiry->n_members == 0)
		return MG_SAFETY_UNSAFE;

	for (int pause_ms = 1;; pause_ms = Min(2 * pause_ms, POLL_MAX_MS))
	{
		MgSafety	safety = poll_members(inquiry);

		/* Only PostgreSQL knows the writers whose changes are not replicated. */
		if (safety == MG_SAFETY_SAFE)
			safety = mgrepl_snapshot_local_safety();
		if (safety != MG_SAFETY_UNKNOWN)
			return safety;
		if (has_view_changed(inquiry))
			return MG_SAFETY_UNSAFE;
		if (!pause_for(pause_ms, deadline_us))
			return MG_SAFETY_UNKNOWN;
	}
}

/*
 * Takes a new snapshot without PostgreSQL's own wait.  That wait has no limit, and could deadlock
 * with a local writer, because the statement may hold table locks by now.
 */
static void
renew_snapshot(void)
{
	XactDeferrable = false;
	PG_TRY();
	{
		mgrepl_sync_wait_renew_snapshots();
	}
	PG_FINALLY();
	{
		XactDeferrable = true;
	}
	PG_END_TRY();
}

/* A client such as pg_dump never commits, so certification could not tell it of an anomaly. */
static void
raise_not_safe(const Inquiry *inquiry, bool has_timed_out)
{
	if (!has_timed_out)
		mgrepl_raise_behind();
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("could not obtain a snapshot that is safe on all nodes"),
			 inquiry->n_members > 0 ?
			 errdetail("Node \"%s\" has not declared it safe.", inquiry->members[0].name) :
			 errdetail("A serializable transaction on this node could make it unsafe."),
			 errhint("To wait longer, increase mgrepl.deferrable_timeout.")));
}

bool
mgrepl_deferrable_wait(MgFindSeen find_seen, uint64 *seen)
{
	int64		deadline_us = mgrepl_deadline(mgrepl_deferrable_timeout_ms);
	Inquiry		inquiry;
	MgSafety	safety;

	if (!may_ask())
		return false;
	while ((safety = examine_snapshot(&inquiry, find_seen, deadline_us)) != MG_SAFETY_SAFE)
	{
		if (safety != MG_SAFETY_UNSAFE || !pause_for(RETRY_MS, deadline_us))
			raise_not_safe(&inquiry, mgrepl_deadline_passed(deadline_us));
		renew_snapshot();
	}
	*seen = inquiry.low;
	return true;
}

/* ---- the provider ---- */

void
mgrepl_deferrable_serve(MgDirectMessage *message, const MgDeferrableNode *node)
{
	MgSafety	safety = MG_SAFETY_UNKNOWN;
	Member		asked = {0};
	mg_reader	r;
	uint64		view_id;
	uint64		low;
	uint64		high;

	mg_reader_init(&r, message->body, message->len);
	view_id = mg_read_u64(&r);
	low = mg_read_u64(&r);
	high = mg_read_u64(&r);
	do
	{
		asked.id = mg_read_u32(&r);
		asked.life = mg_read_u32(&r);
		asked.cursor = mg_read_u64(&r);
	} while (!r.bad && asked.id != node->member);

	/* The reader's own provider confirms the view, because the one in shared memory can lag. */
	if (message->member == node->member && view_id != node->view_id)
		safety = MG_SAFETY_UNSAFE;
	else if (!r.bad && asked.life == node->life && node->knows_writers)
		safety = mgrepl_open_writers_check(low, high, &asked.cursor);

	message->kind = MG_REPLY_DONE;
	message->len = REPLY_BYTES;
	message->body[0] = (char) safety;
	mg_store_u64((uint8 *) message->body + 1, asked.cursor);
}
