/*
 * core/lock/batches.c - see batches.h.
 *
 * A verification needs no reliable messages, because it may always fail: the session then requests
 * its rows from the leader, whose answer is exact too.
 */
#include "core/lock/batches.h"

#include "core/group/group.h"
#include "core/keytable.h"

_Static_assert(MG_LOCK_ACCESS_EXCLUSIVE - 1 <= 7, "an mg_batch_row has three bits for the mode");

/* The open notices with the same kind, key, mode and member */
typedef struct open_notice
{
	mg_key_entry entry;			/* keyed by name_of() */
	uint8_t		kind;
	uint8_t		mode;
	mg_member_id member;
	uint32_t	count;
} open_notice;

typedef struct verification
{
	uint64_t	tag;			/* of the VERIFY; 0: none is open */
	uint32_t	n_free;			/* rows before the first conflict that is known so far */
	mg_seqno	after;			/* the highest seqno in the answers */
	int64_t		deadline_us;
	uint32_t	n_rivals;		/* members that have not answered */
	mg_member_id rivals[MG_MEMBERS_MAX];
} verification;

typedef struct mg_slot_batch
{
	struct mg_slot_batch *next;
	mg_lock_op	lock;			/* its first batch lock, which names the slot and the session */
	mg_row_set	rows;
	uint32_t	reported_end;	/* no row from this position on has been reported */
	verification verifying;
} mg_slot_batch;

static mg_slot_batch *
find_batch(const mg_node *node, uint32_t slot)
{
	mg_slot_batch *batch = node->locks.batches.first;

	while (batch != NULL && batch->lock.slot != slot)
		batch = batch->next;
	return batch;
}

/* ---- the rows ---- */

void
mg_batches_take_lock(mg_node *node, const mg_lock_op *op)
{
	mg_batches *batches = &node->locks.batches;
	mg_slot_batch *batch;

	if (op->kind != MG_LOCK_BATCH || find_batch(node, op->slot) != NULL)
		return;
	batch = mg_alloc(sizeof(mg_slot_batch));
	batch->lock = *op;
	batch->next = batches->first;
	batches->first = batch;
}

/* Rows without a batch are dropped.  They belong to a transaction that has lost its locks. */
void
mg_batches_take_rows(mg_node *node, const mg_lock_op *op, mg_reader *r)
{
	mg_row_store *store = &node->locks.batches.store;
	mg_slot_batch *batch = find_batch(node, op->slot);
	const uint8_t *rows = op->pid > 0 ? mg_read_bytes(r, op->pid * sizeof(mg_batch_row)) : NULL;
	uint32_t	first = (uint32_t) op->key;

	MG_ASSERT(!r->bad && op->key + op->pid <= MG_BATCH_ROWS_MAX);
	if (batch == NULL)
		return;
	mg_row_set_cut(&batch->rows, store, first);
	if (first < batch->reported_end)
	{
		batch->reported_end = first;
		mg_lock_channel_put(&node->locks.channel, &(mg_lock_op) {
			.type = MG_LOCK_CUT,.slot = op->slot,.tag = first
		});
	}
	for (uint32_t i = 0; rows != NULL && i < op->pid; i++)
		mg_row_set_add(&batch->rows, store, first + i, mg_load_u64(rows + i * sizeof(mg_batch_row)),
					   op->value);
}

static void
end_batch(mg_batches *batches, mg_slot_batch *batch)
{
	mg_slot_batch **link = &batches->first;

	while (*link != batch)
		link = &(*link)->next;
	*link = batch->next;
	mg_row_set_end(&batch->rows, &batches->store);
	mg_free(batch);
}

void
mg_batches_take_release(mg_node *node, const mg_lock_op *op)
{
	mg_slot_batch *batch = find_batch(node, op->slot);

	if (batch == NULL)
		return;
	batch->verifying.tag = 0;
	if (!mg_lock_op_ends(op, &batch->lock))
		return;
	node->locks.batches.released = mg_max_seqno(node->locks.batches.released, op->value);
	end_batch(&node->locks.batches, batch);
}

/* ---- notices ---- */

static uint64_t
name_of(uint64_t key)
{
	return mg_batch_row_name(mg_batch_row_make(key, MG_LOCK_ACCESS_SHARE));
}

static open_notice *
first_notice(const mg_node *node, uint64_t name)
{
	return (open_notice *) mg_key_map_find(&node->locks.batches.notices, name);
}

static open_notice *
next_notice(const open_notice *notice)
{
	return (open_notice *) mg_key_map_next(&notice->entry);
}

bool
mg_batches_take_notice(mg_node *node, const mg_lock_op *op)
{
	mg_key_map *notices = &node->locks.batches.notices;
	open_notice *notice = first_notice(node, name_of(op->key));

	while (notice != NULL &&
		   (notice->kind != op->kind || notice->mode != op->mode || notice->member != op->pid))
		notice = next_notice(notice);
	if (op->mode == 0 || (notice == NULL && op->type == MG_LOCK_NOTICE_END))
		return false;
	if (notice == NULL)
	{
		notice = (open_notice *) mg_key_map_add(notices, name_of(op->key), sizeof(open_notice));
		notice->kind = op->kind;
		notice->mode = op->mode;
		notice->member = op->pid;
	}
	if (op->type == MG_LOCK_NOTICE)
		notice->count++;
	else if (--notice->count == 0)
		mg_key_map_remove(notices, &notice->entry);
	return true;
}

void
mg_batches_forget_notices(mg_node *node)
{
	mg_key_map_clear(&node->locks.batches.notices);
}

/* A batch reports only its earliest conflicting lock on the row, because that one ends last. */
void
mg_batches_report(mg_node *node, const mg_lock_op *op)
{
	if (op->kind != MG_LOCK_ROW)
		return;
	for (mg_slot_batch *batch = node->locks.batches.first; batch != NULL; batch = batch->next)
	{
		mg_lock_op	report = {.type = MG_LOCK_REPORT,.key = op->key,.table = op->table};
		uint32_t	position;
		mg_batch_row row;

		if (!mg_row_set_find(&batch->rows, mg_batch_row_make(op->key, op->mode), &position))
			continue;
		MG_ASSERT(mg_row_set_get(&batch->rows, position, &row));
		report.mode = mg_batch_row_mode(row);
		report.slot = batch->lock.slot;
		report.pid = batch->lock.pid;
		report.value = batch->lock.value;
		report.tag = position;
		mg_lock_channel_put(&node->locks.channel, &report);
		if (batch->reported_end <= position)
			batch->reported_end = position + 1;
	}
}

/* ---- verification ---- */

static void
answer_session(mg_node *node, uint32_t slot, verification *v, bool is_decided)
{
	MG_ASSERT(!is_decided || v->n_rivals == 0);
	mg_lock_op_encode(&node->locks.to_owner, &(mg_lock_op) {
		.type = MG_LOCK_GRANT,.slot = slot,.tag = v->tag,.pid = is_decided ? v->n_free : 0,
		.key = !is_decided,.value = v->after
	});
	v->tag = 0;
}

static bool
has_conflicting_notice(const mg_node *node, mg_batch_row row)
{
	for (const open_notice *notice = first_notice(node, mg_batch_row_name(row)); notice != NULL;
		 notice = next_notice(notice))
		if (notice->kind == MG_LOCK_ROW &&
			mg_lock_modes_conflict(notice->mode, mg_batch_row_mode(row)))
			return true;
	return false;
}

/* Returns the position of a member among those that have not answered, or their number. */
static uint32_t
find_rival(const verification *v, mg_member_id member)
{
	uint32_t	at = 0;

	while (at < v->n_rivals && v->rivals[at] != member)
		at++;
	return at;
}

static bool
is_reachable(const mg_node *node, mg_member_id member)
{
	int			i = mg_peer_of_member(node, member);

	return i >= 0 && node->peers[i].spoke && node->peers[i].role == MG_ROLE_DATA &&
		mg_member_is_heard(node, member);
}

/*
 * Lists the members whose batches in the table can conflict with the free rows.  Returns false if
 * one of them cannot be asked.
 */
static bool
list_rivals(const mg_node *node, verification *v, uint64_t table, const mg_batch_row *rows)
{
	uint16_t	excluded = 0;

	for (uint32_t i = 0; i < v->n_free; i++)
		excluded |= mg_lock_conflicts(mg_batch_row_mode(rows[i]));
	for (const open_notice *notice = first_notice(node, name_of(table)); notice != NULL;
		 notice = next_notice(notice))
	{
		if (notice->kind != MG_LOCK_BATCH || !mg_lock_is_excluded(notice->mode, excluded) ||
			find_rival(v, notice->member) < v->n_rivals)
			continue;
		if (v->n_rivals == MG_MEMBERS_MAX || !is_reachable(node, notice->member))
			return false;
		v->rivals[v->n_rivals++] = notice->member;
	}
	return true;
}

/* Identifies a verification in the messages between members. */
typedef struct question_id
{
	uint64_t	incarnation;
	uint32_t	slot;
	uint64_t	tag;
} question_id;

static size_t
begin_message(mg_node *node, int i, bool is_answer, const question_id *id)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_LOCKS);
	mg_buf	   *out = &node->peers[i].out;

	mg_buf_put_u64(out, 0);
	mg_buf_put_u8(out, is_answer);
	mg_buf_put_u64(out, id->incarnation);
	mg_buf_put_u32(out, id->slot);
	mg_buf_put_u64(out, id->tag);
	return mark;
}

static void
ask_rivals(mg_node *node, const mg_slot_batch *batch, const mg_batch_row *rows)
{
	const verification *v = &batch->verifying;
	question_id id = {node->config.incarnation, batch->lock.slot, v->tag};

	MG_ASSERT(v->n_rivals > 0 && v->n_free > 0);
	for (uint32_t at = 0; at < v->n_rivals; at++)
	{
		int			i = mg_peer_of_member(node, v->rivals[at]);
		size_t		mark = begin_message(node, i, false, &id);

		for (uint32_t k = 0; k < v->n_free; k++)
			mg_buf_put_u64(&node->peers[i].out, rows[k]);
		mg_msg_end(&node->peers[i].out, mark);
	}
}

void
mg_batches_verify(mg_node *node, const mg_lock_op *op)
{
	mg_slot_batch *batch = find_batch(node, op->slot);
	verification v = {.tag = op->tag,.deadline_us = node->now_us + node->config.suspect_us};
	mg_batch_row rows[MG_VERIFY_ROWS_MAX] = {0};
	bool		is_decidable = batch != NULL;

	MG_ASSERT(op->value <= MG_VERIFY_ROWS_MAX);
	for (; is_decidable && v.n_free < op->value; v.n_free++)
	{
		is_decidable = mg_row_set_get(&batch->rows, (uint32_t) op->key + v.n_free, &rows[v.n_free]);
		if (!is_decidable || has_conflicting_notice(node, rows[v.n_free]))
			break;
	}
	is_decidable = is_decidable && list_rivals(node, &v, op->table, rows);
	if (!is_decidable || v.n_rivals == 0)
		answer_session(node, op->slot, &v, is_decidable);
	if (batch != NULL)
		batch->verifying = v;
	if (batch != NULL && v.tag != 0)
		ask_rivals(node, batch, rows);
}

static bool
is_held(const mg_node *node, mg_batch_row row)
{
	uint32_t	position;

	for (const mg_slot_batch *batch = node->locks.batches.first; batch != NULL; batch = batch->next)
		if (mg_row_set_find(&batch->rows, row, &position))
			return true;
	return false;
}

static void
answer_rival(mg_node *node, int i, const question_id *id, mg_reader *r)
{
	size_t		n = mg_reader_left(r) / sizeof(mg_batch_row);
	uint32_t	n_free = 0;
	size_t		mark;

	if (n > MG_VERIFY_ROWS_MAX)
		return;
	while (n_free < n && !is_held(node, mg_read_u64(r)))
		n_free++;
	mark = begin_message(node, i, true, id);
	mg_buf_put_u32(&node->peers[i].out, n_free);
	mg_buf_put_u64(&node->peers[i].out, node->locks.batches.released);
	mg_msg_end(&node->peers[i].out, mark);
}

static void
take_answer(mg_node *node, int i, const question_id *id, mg_reader *r)
{
	mg_slot_batch *batch = find_batch(node, id->slot);
	uint32_t	n_free = mg_read_u32(r);
	mg_seqno	after = mg_read_u64(r);
	verification *v = batch != NULL ? &batch->verifying : NULL;
	uint32_t	at;

	if (r->bad || v == NULL || v->tag == 0 || v->tag != id->tag ||
		id->incarnation != node->config.incarnation ||
		(at = find_rival(v, node->peers[i].member)) == v->n_rivals)
		return;
	v->rivals[at] = v->rivals[--v->n_rivals];
	v->n_free = n_free < v->n_free ? n_free : v->n_free;
	v->after = mg_max_seqno(v->after, after);
	if (v->n_rivals == 0)
		answer_session(node, id->slot, v, true);
}

bool
mg_batches_receive(mg_node *node, int i, mg_reader *r)
{
	mg_reader	body = *r;
	question_id id;
	bool		is_answer;

	if (mg_read_u64(&body) != 0 || body.bad)
		return false;
	is_answer = mg_read_u8(&body) != 0;
	id.incarnation = mg_read_u64(&body);
	id.slot = mg_read_u32(&body);
	id.tag = mg_read_u64(&body);
	if (!body.bad && is_answer)
		take_answer(node, i, &id, &body);
	else if (!body.bad)
		answer_rival(node, i, &id, &body);
	return true;
}

/* ---- a round ---- */

static bool
expects_answers(const mg_node *node, const verification *v)
{
	for (uint32_t at = 0; at < v->n_rivals; at++)
		if (!is_reachable(node, v->rivals[at]))
			return false;
	return node->now_us < v->deadline_us;
}

void
mg_batches_round(mg_node *node)
{
	for (mg_slot_batch *batch = node->locks.batches.first; batch != NULL; batch = batch->next)
		if (batch->verifying.tag != 0 && !expects_answers(node, &batch->verifying))
			answer_session(node, batch->lock.slot, &batch->verifying, false);
	(void) mg_row_store_sweep(&node->locks.batches.store);
}

void
mg_batches_free(mg_node *node)
{
	mg_batches *batches = &node->locks.batches;

	while (batches->first != NULL)
		end_batch(batches, batches->first);
	while (mg_row_store_sweep(&batches->store))
		continue;
	MG_ASSERT(batches->store.memory_bytes == 0 && batches->store.file_bytes == 0);
	mg_batches_forget_notices(node);
}
