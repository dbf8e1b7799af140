/*
 * pg/submit/direct.c - see direct.h.  The provider's side is bgworkers/provider/direct.c.
 */
#include "postgres.h"

#include "common/pg_prng.h"
#include "miscadmin.h"
#include "storage/shmem.h"

#include "core/wire.h"
#include "pg/submit/direct.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"

#define POLL_MS	1

MgDirectBoxes *mgrepl_direct = NULL;

Size
mgrepl_direct_shmem_size(void)
{
	return offsetof(MgDirectBoxes, boxes) + mul_size(MG_BOX_COUNT, sizeof(MgDirectBox));
}

void
mgrepl_direct_shmem_init(void)
{
	bool		found;

	mgrepl_direct = ShmemInitStruct("mgrepl mailboxes", mgrepl_direct_shmem_size(), &found);
	if (found)
		return;
	pg_atomic_init_u32(&mgrepl_direct->changed, 0);
	for (int i = 0; i < MG_BOX_COUNT; i++)
	{
		mgrepl_direct->boxes[i].procno = -1;
		pg_atomic_init_u32(&mgrepl_direct->boxes[i].out.is_full, 0);
		pg_atomic_init_u32(&mgrepl_direct->boxes[i].in.is_full, 0);
	}
}

bool
mgrepl_direct_is_for_worker(uint32 kind)
{
	return kind == MG_REQUEST_SESSIONS || kind == MG_REQUEST_CANCEL ||
		kind == MG_REQUEST_TERMINATE || kind == MG_REQUEST_STATISTICS ||
		kind == MG_REQUEST_LOCK_WAITS || kind == MG_REQUEST_STATEMENTS;
}

bool
mgrepl_direct_put(MgDirectTray *tray, const MgDirectMessage *message)
{
	if (pg_atomic_read_u32(&tray->is_full) != 0)
		return false;
	pg_memory_barrier();
	tray->message = *message;
	(void) pg_atomic_exchange_u32(&tray->is_full, 1);
	return true;
}

bool
mgrepl_direct_take(MgDirectTray *tray, MgDirectMessage *message)
{
	if (pg_atomic_read_u32(&tray->is_full) == 0)
		return false;
	pg_read_barrier();
	*message = tray->message;
	(void) pg_atomic_exchange_u32(&tray->is_full, 0);
	return true;
}

static void
wake_provider(void)
{
	(void) pg_atomic_exchange_u32(&mgrepl_direct->changed, 1);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

static MgDirectBox *
use_box(int box)
{
	mgrepl_direct->boxes[box].procno = MyProc != NULL ? MgMyProcno() : -1;
	pg_memory_barrier();
	return &mgrepl_direct->boxes[box];
}

/* Returns false if the deadline has passed. */
static bool
await_provider(int box, int64 deadline_us)
{
	if (mgrepl_deadline_passed(deadline_us))
		return false;
	mgrepl_wait_latch(MyProc != NULL ? deadline_us : mgrepl_deadline(POLL_MS),
					  box == MG_BOX_WORKER ? MG_WAIT_MAIN : MG_WAIT_ANSWER, 0);
	return true;
}

static bool
send_message(int box, const MgDirectMessage *message, int64 deadline_us)
{
	while (!mgrepl_direct_put(&use_box(box)->out, message))
	{
		wake_provider();		/* the previous user of the box may have exited before that */
		if (!await_provider(box, deadline_us))
			return false;
	}
	wake_provider();
	return true;
}

bool
mgrepl_direct_receive(int box, MgDirectMessage *message, int64 deadline_us)
{
	while (!mgrepl_direct_take(&use_box(box)->in, message))
		if (!await_provider(box, deadline_us))
			return false;
	wake_provider();
	return true;
}

int
mgrepl_direct_members(MgDirectCall calls[MG_MEMBERS_MAX])
{
	int			n = 0;

	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *member = &mgrepl_shared->members[i];

		if (member->self || member->role != MG_ROLE_DATA)
			continue;
		calls[n] = (MgDirectCall) {.member = member->id};
		strlcpy(calls[n++].name, member->name, MG_NAME_BYTES_MAX);
	}
	return n;
}

/* If a part is lost, the call stays incomplete. */
static void
add_reply(MgDirectCall *call, const MgDirectMessage *reply)
{
	if (reply->member != call->member || call->result > MG_REPLY_PART)
		return;
	if (reply->kind == MG_REPLY_ACCEPTED)
		call->deadline_us = mgrepl_deadline(MG_DIRECT_ACCEPTED_MS);
	else if (reply->offset == (uint32) call->reply.len)
	{
		appendBinaryStringInfo(&call->reply, reply->body, (int) reply->len);
		call->result = (MgDirectKind) reply->kind;
		call->expires_us = reply->expires_us;
	}
}

/* Returns the earliest deadline of the incomplete calls, or 0 if all are complete. */
static int64
next_deadline(const MgDirectCall *calls, int n)
{
	int64		next_us = 0;

	for (int i = 0; i < n; i++)
		if (calls[i].result <= MG_REPLY_PART && (next_us == 0 || calls[i].deadline_us < next_us))
			next_us = calls[i].deadline_us;
	return next_us;
}

void
mgrepl_direct_call_within(int box, MgDirectCall *calls, int n, MgDirectKind kind,
						  const char *body, int len, int timeout_ms)
{
	int64		deadline_us = mgrepl_deadline(timeout_ms);
	uint64		number = pg_prng_uint64(&pg_global_prng_state);
	MgDirectMessage message = {.kind = kind,.box = box,.call = number,.len = len};

	MG_ASSERT(len <= MG_DIRECT_BODY_BYTES);
	memcpy(message.body, body, len);
	for (int i = 0; i < n; i++)
	{
		calls[i].result = MG_REPLY_NONE;
		calls[i].deadline_us = deadline_us;
		initStringInfo(&calls[i].reply);
		message.member = calls[i].member;
		message.expires_us = calls[i].expires_us;
		if (mgrepl_shared->provider_procno < 0 || !send_message(box, &message, deadline_us))
			calls[i].result = MG_REPLY_UNREACHABLE;
	}
	while ((deadline_us = next_deadline(calls, n)) != 0 &&
		   mgrepl_direct_receive(box, &message, deadline_us))
	{
		if (message.call != number)
			continue;
		for (int i = 0; i < n; i++)
			add_reply(&calls[i], &message);
		if (kind == MG_REQUEST_FIND_KEY && message.kind == MG_REPLY_DONE)
			break;
	}
}

void
mgrepl_direct_call(int box, MgDirectCall *calls, int n, MgDirectKind kind,
				   const char *body, int len)
{
	mgrepl_direct_call_within(box, calls, n, kind, body, len, MG_DIRECT_TIMEOUT_MS);
}

void
mgrepl_direct_reply(int box, const MgDirectMessage *request, MgDirectKind kind,
					const StringInfoData *body)
{
	MgDirectMessage part = {.member = request->member,.box = request->box,.call = request->call};

	do
	{
		part.offset += part.len;
		part.len = Min(body->len - part.offset, MG_DIRECT_BODY_BYTES);
		part.kind = part.offset + part.len < (uint32) body->len ? MG_REPLY_PART : kind;
		memcpy(part.body, body->data + part.offset, part.len);
	} while (send_message(box, &part, request->expires_us) && part.kind == MG_REPLY_PART);
}
