/*
 * bgworkers/provider/direct.c - see direct.h.
 *
 * A message is u8 kind, u32 box, u64 call, u32 offset, u64 expires_us, and the body.  It waits in
 * a queue until its mailbox has room.  A message that expires there, or finds the queues full, is
 * dropped, and its caller times out.
 */
#include "postgres.h"

#include "lib/ilist.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "bgworkers/provider/conditions.h"
#include "bgworkers/provider/direct.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/volumes.h"
#include "core/line/direct.h"
#include "pg/admin/cancel.h"
#include "pg/lock/deferrable.h"
#include "pg/lock/open_writers.h"
#include "pg/node/order.h"
#include "pg/start/check.h"
#include "pg/submit/direct.h"
#include "pg/submit/wait.h"
#include "pg/util/work_pool.h"

#define QUEUED_MAX	4096		/* for all mailboxes together */
#define RESTART_MS	1000

typedef struct Queued
{
	dlist_node	link;
	int64		expires_us;
	MgDirectMessage message;
} Queued;

static dlist_head *queues = NULL;	/* one for each mailbox */
static int	n_queued = 0;
static int64 worker_needed_until_us = 0;
static int64 worker_not_before_us = 0;
static MgDeferrableNode last_working;	/* the generation that has last accepted writes */
static uint64 working_from = 0; /* the committed seqno when it last began to accept them */

/* A mailbox can have only one reader. */
static MgWorkKind worker = {
	.type = "mgrepl sessions",.function = "mgrepl_sessions_main",.limit = 1,
	.what = "a background worker to list or signal sessions"
};

static void
deliver(uint32 box)
{
	while (n_queued > 0 && !dlist_is_empty(&queues[box]))
	{
		Queued	   *first = dlist_head_element(Queued, link, &queues[box]);

		if (mgrepl_me.now < first->expires_us)
		{
			if (!mgrepl_direct_put(&mgrepl_direct->boxes[box].in, &first->message))
				return;
			mgrepl_wake(mgrepl_direct->boxes[box].procno);
		}
		(void) dlist_pop_head_node(&queues[box]);
		pfree(first);
		n_queued--;
	}
}

static void
enqueue(uint32 box, const MgDirectMessage *message)
{
	Queued	   *entry;

	/* The next round then removes the expired messages of all mailboxes. */
	pg_atomic_write_u32(&mgrepl_direct->changed, 1);
	if (box >= (uint32) MG_BOX_COUNT || n_queued == QUEUED_MAX)
		return;
	if (queues == NULL)
		queues = MemoryContextAllocZero(TopMemoryContext, MG_BOX_COUNT * sizeof(dlist_head));
	entry = MemoryContextAlloc(TopMemoryContext, sizeof(Queued));
	entry->expires_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
	entry->message = *message;
	dlist_push_tail(&queues[box], &entry->link);
	n_queued++;
	deliver(box);
}

static MgDeferrableNode
describe_node(void)
{
	return (MgDeferrableNode) {
		.member = mg_node_self(mgrepl_me.node),
		.life = mg_node_life(mgrepl_me.node),
		.view_id = mg_node_view(mgrepl_me.node)->id
	};
}

void
mgrepl_provider_note_working(void)
{
	if (!mgrepl_node_takes_work())
	{
		working_from = mgrepl_order_committed();
		mgrepl_open_writers_distrust(working_from);
	}
	last_working = describe_node();
}

static bool
has_generation_worked(void)
{
	MgDeferrableNode node = describe_node();

	return node.member == last_working.member && node.life == last_working.life;
}

bool
mgrepl_provider_predates_working(uint64 last_seen)
{
	return !has_generation_worked() || last_seen < working_from;
}

/* A generation that is still catching up has submitted nothing, so it need not delay readers. */
static void
serve_safe_snapshot(MgDirectMessage *request)
{
	MgDeferrableNode node = describe_node();

	node.knows_writers = !has_generation_worked() ||
		(mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) && mgrepl_node_takes_work());
	mgrepl_deferrable_serve(request, &node);
}

static void
send_message(MgDirectMessage *message)
{
	static mg_buf bytes;
	mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);

	if (message->kind < MG_REQUEST_CLOCK)
		message->expires_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
	else if (message->kind == MG_REQUEST_SAFE_SNAPSHOT &&
			 message->member == mg_node_self(mgrepl_me.node))
	{
		serve_safe_snapshot(message);
		enqueue(message->box, message);
		return;
	}
	else if (!mg_node_direct_reaches(mgrepl_me.node, message->member))
	{
		message->kind = MG_REPLY_UNREACHABLE;
		message->len = 0;
		enqueue(message->box, message);
		return;
	}
	mg_buf_reset(&bytes);
	mg_buf_put_u8(&bytes, (uint8) message->kind);
	mg_buf_put_u32(&bytes, message->box);
	mg_buf_put_u64(&bytes, message->call);
	mg_buf_put_u32(&bytes, message->offset);
	mg_buf_put_u64(&bytes, (uint64) message->expires_us);
	mg_buf_put(&bytes, message->body, message->len);
	in.seqno = message->member;
	in.bytes = bytes.data;
	in.len = bytes.len;
	mgrepl_provider_step(&in);
}

void
mgrepl_provider_serve_mailboxes(void)
{
	MgDirectMessage message;

	if (mgrepl_me.now < worker_needed_until_us && mgrepl_deadline_passed(worker_not_before_us) &&
		pg_atomic_read_u32(&mgrepl_direct->boxes[MG_BOX_WORKER].in.is_full) != 0 &&
		mgrepl_work_start((MgWork) {.kind = &worker,.database = MyDatabaseId}, NULL) !=
		MG_WORK_EXISTS)
		worker_not_before_us = mgrepl_deadline(RESTART_MS);
	if (pg_atomic_read_u32(&mgrepl_direct->changed) == 0)
		return;
	(void) pg_atomic_exchange_u32(&mgrepl_direct->changed, 0);
	for (int box = 0; box < MG_BOX_COUNT; box++)
	{
		if (mgrepl_direct_take(&mgrepl_direct->boxes[box].out, &message))
		{
			mgrepl_wake(mgrepl_direct->boxes[box].procno);
			send_message(&message);
		}
		deliver(box);
	}
}

static void
take_request(MgDirectMessage *request)
{
	if (request->expires_us == 0)
		request->expires_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
	if (request->kind == MG_REQUEST_CHECK_START)
	{
		if (mgrepl_start_check_serve(request))
			mgrepl_provider_report_conditions_now();	/* the result precedes the reply */
		send_message(request);
	}
	else if (request->kind == MG_REQUEST_SAFE_SNAPSHOT)
	{
		serve_safe_snapshot(request);
		send_message(request);
	}
	else if (mgrepl_direct_is_for_worker(request->kind))
	{
		worker_needed_until_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
		enqueue(MG_BOX_WORKER, request);
	}
	else
	{
		request->kind = request->kind == MG_REQUEST_CLOCK || mgrepl_cancel_serve(request) ?
			MG_REPLY_DONE : MG_REPLY_FAILED;
		request->len = 0;
		send_message(request);
	}
	mgrepl_me.replica.again = true;
}

void
mgrepl_provider_take_direct(uint32 member, const char *bytes, size_t len)
{
	MgDirectMessage message = {.member = member};
	mg_reader	r;

	mg_reader_init(&r, bytes, len);
	message.kind = mg_read_u8(&r);
	if (message.kind == MG_REPORT_SPACE)
	{
		mgrepl_volumes_take_report(member, &r);
		return;
	}
	if (message.kind == MG_REPORT_CONDITIONS)
	{
		mgrepl_provider_take_conditions(member, &r);
		return;
	}
	message.box = mg_read_u32(&r);
	message.call = mg_read_u64(&r);
	message.offset = mg_read_u32(&r);
	message.expires_us = (int64) mg_read_u64(&r);
	message.len = (uint32) Min(mg_reader_left(&r), sizeof(message.body));
	mg_read_copy(&r, message.body, message.len);
	if (!mg_reader_done(&r) ||
		(message.kind > MG_REQUEST_TERMINATE && message.kind != MG_REQUEST_CHECK_START &&
		 message.kind != MG_REQUEST_SAFE_SNAPSHOT && !mgrepl_direct_is_for_worker(message.kind)))
		return;
	if (message.kind >= MG_REQUEST_CLOCK)
		take_request(&message);
	else if (message.box != MG_BOX_WORKER)
		enqueue(message.box, &message);
}
