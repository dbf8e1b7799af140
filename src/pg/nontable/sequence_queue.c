/*
 * pg/nontable/sequence_queue.c - see sequence_queue.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_SEQUENCE_REQUEST, text schema, text name, u64 token,
 * u64 count.
 *
 * An applier queues a request without waiting for its turn.  The writeset shares the sequence's
 * key, so it is applied after the DDL that has given the sequence its name.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/shmem.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/nontable/sequence_queue.h"
#include "pg/submit/message.h"
#include "pg/util/clock.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

typedef struct Request
{
	Oid			database;
	Oid			relid;
	Oid			file;			/* its relfilenode, which RESTART changes */
	uint64		token;
	uint64		count;
	uint64		seqno;
	int64		expires_us;
} Request;

typedef struct Queue
{
	slock_t		mutex;
	int			n;				/* [lock] */
	Request		requests[MG_SEQUENCE_REQUESTS_MAX]; /* in order of arrival [lock] */
} Queue;

static Queue *queue = NULL;

/* The request that this sequencer is sending */
static struct
{
	Request		request;
	void		(*on_queued) (void);
}			sending;

Size
mgrepl_sequence_queue_shmem_size(void)
{
	return MAXALIGN(sizeof(Queue));
}

void
mgrepl_sequence_queue_shmem_init(void)
{
	bool		found;

	queue = ShmemInitStruct("mgrepl sequence requests", sizeof(Queue), &found);
	if (found)
		return;
	SpinLockInit(&queue->mutex);
	queue->n = 0;
}

/* Takes the spinlock, and drops the requests that have expired. */
static void
lock_queue(void)
{
	int64		now_us = mgrepl_now_us();
	int			kept = 0;

	SpinLockAcquire(&queue->mutex);
	for (int i = 0; i < queue->n; i++)
		if (queue->requests[i].expires_us > now_us)
			queue->requests[kept++] = queue->requests[i];
	queue->n = kept;
}

static void
append(Request request, uint64 seqno)
{
	request.database = MyDatabaseId;
	request.seqno = seqno;
	request.expires_us = mgrepl_now_us() + MG_SEQUENCE_REQUEST_US;
	lock_queue();
	if (queue->n < MG_SEQUENCE_REQUESTS_MAX)
		queue->requests[queue->n++] = request;
	SpinLockRelease(&queue->mutex);
}

static void
append_own(uint64 seqno)
{
	append(sending.request, seqno);
	sending.on_queued();
}

void
mgrepl_sequence_queue_join(Relation rel, uint64 token, uint64 count, void (*on_queued) (void))
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	const char *schema = get_namespace_name(RelationGetNamespace(rel));
	const char *name = RelationGetRelationName(rel);
	MgMessage	message = {.type = MG_EVENT_MESSAGE,.at_turn = append_own};

	if (schema == NULL)
		return;					/* it was dropped */
	sending.on_queued = on_queued;
	sending.request = (Request) {
		.relid = RelationGetRelid(rel),.file = rel->rd_rel->relfilenode,
		.token = token,.count = count
	};
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_SEQUENCE_REQUEST);
	mg_buf_put_text(&body, schema);
	mg_buf_put_text(&body, name);
	mg_buf_put_u64(&body, token);
	mg_buf_put_u64(&body, count);
	message.body = body.data;
	message.len = (uint32) body.len;
	message.keys[0] = mg_key_make(mgrepl_key_hash_table(schema, name), MG_KEY_KEY_SHARE);
	message.n_keys = 1;
	(void) mgrepl_commit_message(&message);
}

void
mgrepl_sequence_queue_apply(mg_reader *message, uint64 seqno)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	Request		request = {0};

	mg_read_text(message, schema, sizeof(schema));
	mg_read_text(message, name, sizeof(name));
	request.token = mg_read_u64(message);
	request.count = mg_read_u64(message);
	if (message->bad || request.count == 0)
		mgrepl_value_damaged("a request for sequence values");
	request.count = Min(request.count, MG_BLOCK_MAX);
	AcceptInvalidationMessages();
	request.relid = get_relname_relid(name, get_namespace_oid(schema, true));
	request.file = GetSysCacheOid1(RELOID, Anum_pg_class_relfilenode,
								   ObjectIdGetDatum(request.relid));
	if (OidIsValid(request.file))
		append(request, seqno);
}

uint64
mgrepl_sequence_queue_add_holders(Oid relid, MgAllocation *allocation)
{
	uint64		count = 0;

	lock_queue();
	for (const Request *request = queue->requests; request < queue->requests + queue->n; request++)
		if (request->database == MyDatabaseId && request->relid == relid)
		{
			mgrepl_allocation_add_holder(allocation, request->token);
			count = Max(count, request->count);
		}
	SpinLockRelease(&queue->mutex);
	return count;
}

void
mgrepl_sequence_queue_remove(const MgAllocation *allocation, uint64 seqno)
{
	lock_queue();
	for (Request *request = queue->requests; request < queue->requests + queue->n; request++)
		if (request->seqno < seqno && mgrepl_allocation_part(allocation, request->token).left > 0)
			request->expires_us = 0;
	SpinLockRelease(&queue->mutex);
}

void
mgrepl_sequence_queue_discard(Oid relid, Oid current_file)
{
	lock_queue();
	for (Request *request = queue->requests; request < queue->requests + queue->n; request++)
		if (request->database == MyDatabaseId && request->relid == relid &&
			request->file != current_file)
			request->expires_us = 0;
	SpinLockRelease(&queue->mutex);
}
