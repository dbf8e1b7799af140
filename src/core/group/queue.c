/*
 * core/group/queue.c - entries between their ordering and their delivery, and the
 * end of the log.
 *
 * How: entries sit in a ring by seqno; messages wait for a place in origin.c.
 * What is ordered and complete is appended to the log at once; a tail that a
 * new leader does not have is cut off again, and this node's own messages in
 * it go back among those that wait: they get another place or none, never two.
 */
#include "core/group/group.h"

static mg_seqno
queue_back(const mg_seqno_queue *q)
{
	MG_ASSERT(!mg_queue_empty(q));
	return q->ring[(q->tail - 1) & (MG_FAILED_CAP - 1)];
}

void
mg_queue_push(mg_seqno_queue *q, mg_seqno s)
{
	MG_ASSERT(q->tail - q->head < MG_FAILED_CAP);
	MG_ASSERT(mg_queue_empty(q) || queue_back(q) < s);	/* mg_queue_above looks by bisection */
	q->ring[q->tail++ & (MG_FAILED_CAP - 1)] = s;
}

bool
mg_queue_empty(const mg_seqno_queue *q)
{
	return q->head == q->tail;
}

mg_seqno
mg_queue_front(const mg_seqno_queue *q)
{
	MG_ASSERT(!mg_queue_empty(q));
	return q->ring[q->head & (MG_FAILED_CAP - 1)];
}

/* Where in the ring those above `s` begin; q->tail if there are none. */
uint32_t
mg_queue_above(const mg_seqno_queue *q, mg_seqno s)
{
	uint32_t	from = 0,
				to = q->tail - q->head;

	while (from < to)
	{
		uint32_t	middle = from + (to - from) / 2;

		if (q->ring[(q->head + middle) & (MG_FAILED_CAP - 1)] <= s)
			from = middle + 1;
		else
			to = middle;
	}
	return q->head + from;
}

/* -------------------------------------------------------------------- origins */

/* The message has a place in the order now: everything up to it is past. */
static void
origin_advance(mg_node *node, mg_origin *o, uint64_t msgno)
{
	uint64_t	from = o->next_msgno;

	MG_ASSERT(o->ring != NULL && msgno != 0);
	if (from > msgno)
		return;
	if (from == 0 || msgno - from >= MG_PENDING_MAX)
		from = msgno < MG_PENDING_MAX ? 1 : msgno - MG_PENDING_MAX + 1;	/* nothing older can be there */
	for (; from <= msgno; from++)
		if (o->ring[from & MG_PENDING_MASK].msgno == from)
			mg_pending_free(node, &o->ring[from & MG_PENDING_MASK]);
	o->next_msgno = msgno + 1;
}

/*
 * An old copy of a disk, which has not heard yet that it is none of the members, meets what
 * the original has said since, in a life of the same number.
 */
static void
own_number_is_taken(mg_node *node, uint64_t msgno)
{
	if (msgno < node->next_msgno)
		return;
	if (node->own_undelivered == node->next_msgno)
		node->own_undelivered = msgno + 1;
	node->next_msgno = msgno + 1;
}

/* A new life: its messages are numbered apart from those of earlier ones. */
void
mg_own_stream_begin(mg_node *node)
{
	mg_origin  *own = mg_origin_get(node, node->self);

	MG_ASSERT(own != NULL);
	MG_ASSERT(node->self != 0 && node->life != 0);
	node->next_msgno = ((uint64_t) node->life << MG_LIFE_SHIFT) + 1;
	node->own_undelivered = node->next_msgno;
	node->n_reservations = 0;
	node->n_large = 0;
	mg_origin_expect(node, own, node->next_msgno);
}

/* Own messages without a place: sends them (again). */
void
mg_resend_own(mg_node *node, bool all)
{
	mg_origin  *own = node->self != 0 ? mg_origin_find(node, node->self) : NULL;

	if (own == NULL || own->next_msgno == 0 || !mg_active(node) || node->leading)
		return;
	for (uint64_t n = own->next_msgno; n < node->next_msgno; n++)
	{
		mg_pending *p = &own->ring[n & MG_PENDING_MASK];

		if (p->msgno != n || mg_is_large(node, p->len) || (!all && node->now_us - p->sent_us < node->config.resend_us))
			continue;
		if (!all)
		{
			mg_line_resend(node, p);
			continue;
		}
		if (node->out_all.len + p->len > 8 * MG_FETCH_BYTES && node->out_all.len > 0)
			break;				/* the rest a little later */
		p->sent_us = node->now_us;
		p->is_forwarded = false;
		mg_put_payload(node, p);
	}
}

/* -------------------------------------------------------------------- epochs */

/* The epoch of an entry of the own log, 0 if that is not known. */
uint64_t
mg_epoch_of(const mg_node *node, mg_seqno seqno)
{
	for (uint32_t i = seqno <= node->appended ? node->n_epochs : 0; i-- > 0;)
		if (node->epochs[i].first <= seqno)
			return node->epochs[i].epoch;
	return 0;
}

static void
epoch_note(mg_node *node, uint64_t epoch, mg_seqno seqno)
{
	if (node->n_epochs > 0 && node->epochs[node->n_epochs - 1].epoch == epoch)
		return;
	if (node->n_epochs == MG_EPOCHS_MAX)
	{
		memmove(&node->epochs[0], &node->epochs[1], (MG_EPOCHS_MAX - 1) * sizeof(mg_epoch_start));
		node->n_epochs--;
	}
	node->epochs[node->n_epochs].epoch = epoch;
	node->epochs[node->n_epochs].first = seqno;
	node->n_epochs++;
}

/* ------------------------------------------------------------------- entries */

/* An entry joins the log: verdicts that this node cannot reach itself. */
static void
look_ahead(mg_node *node, const mg_entry_header *h, mg_seqno seqno)
{
	if (node->mark_at != 0 && node->mark_by == 0 && h->cert_upto >= node->mark_at)
		node->mark_by = seqno;
	if (h->cert_upto < node->stamped_upto)
		return;
	for (int i = 0; i < h->n_failed; i++)
	{
		mg_seqno	s = h->failed[i];

		if (s > node->stamped_upto && s > node->delivered && s <= node->known_upto && s > node->base)
			mg_queue_push(&node->stamped_failed, s);
	}
	node->stamped_upto = h->cert_upto;
}

/* A view joins the own log: it counts for elections from here on, and its new member speaks and votes. */
static void
take_view(mg_node *node, const mg_entry *e)
{
	mg_view		view;
	mg_reader	r;
	int			m;

	mg_reader_init(&r, e->payload, e->len);
	if (mg_view_decode(&r, &view) != MG_OK)
		return;					/* said when it is delivered */
	view.id = e->seqno;
	if (view.joined != 0 && view.joined == node->self && view.members_id == view.id)
		node->member_since = view.id;	/* so says the own log, when it is read again */
	if (view.members_id > view.id || !mg_uuid_equal(&view.uuid, &node->uuid))
		return;
	mg_history_note_view(node, &view);
	if (view.id <= node->latest.id)
		return;					/* on the way to one that is known already */

	/* A bootstrap view whose entry was lost has no seqno, but supersedes the views before it. */
	if (node->state == MG_STATE_OPEN && node->latest.members_id == 0 &&
		mg_view_find(&node->latest, node->self) >= 0 && mg_view_find_voter(&view, node->self) < 0)
		return;
	if (view.members_id == view.id)
	{
		/* Its leader knew the change before it as agreed, and all up to that. */
		node->old = node->latest;
		if (node->old.members_id > node->heard_delivered)
			node->heard_delivered = node->old.members_id;
	}
	node->latest = view;
	if (node->state == MG_STATE_OPEN)
		return;					/* recovering */

	m = mg_view_find_incarnation(&view, node->config.incarnation);
	if (node->self == 0 && m >= 0)
	{
		node->self = view.members[m].id;
		node->member_since = view.id;
		mg_life_begins(node, view.members[m].life);
		node->promised = node->epoch;
		node->voted = 0;
		node->life_promised = node->promised;
		node->recovered = UINT64_MAX;
		node->sync_at = view.id;
		mg_node_shift(node, MG_STATE_JOINED, "the view that admits this node is in its log");
		mg_own_stream_begin(node);
	}
	if (node->self != 0)
		mg_state_save(node);
	mg_peers_follow(node, &view, false);
	if (view.joined != 0 && (m = mg_peer_of_member(node, view.joined)) >= 0 && view.members_id == view.id)
		node->peers[m].joined_at = e->seqno;
}

/*
 * Hands the entry's record to the log, or as much of it as this round allows.
 * False: there is more.  Views are always whole: who counts may depend on them.
 */
static bool
append_record(mg_node *node, const mg_entry *e)
{
	uint32_t	header = mg_entry_header_bytes(&e->h);
	uint64_t	total = header + e->len;
	uint64_t	at = node->append_at;
	uint64_t	n = total - at;
	uint64_t	left = e->h.type == MG_ENTRY_WRITESET ? node->work.log_bytes : UINT64_MAX;
	mg_buf	   *to = &node->fx->bytes;
	mg_effect  *fx;
	size_t		mark = to->len;
	uint32_t	body;

	MG_ASSERT(at < total && (at == 0 || at >= header));
	if (left == 0)
		return false;
	body = at == 0 && node->n_bodies > 0 ? mg_body_use(node, e->payload) : 0;
	if (body != 0)
		n = header;				/* the log has the rest */
	else if (n > left && total > node->config.chunk_bytes)
		n = at == 0 && left < header ? header : left;
	if (at == 0)
		mg_entry_encode(to, &e->h);
	mg_buf_put(to, e->payload + (at == 0 ? 0 : at - header), at == 0 ? n - header : n);
	fx = mg_fx_add(node, MG_FX_APPEND);
	fx->seqno = e->seqno;
	fx->at = mark;
	fx->len = n;
	fx->offset = at;
	fx->total = total;
	fx->body = body;
	if (e->h.type == MG_ENTRY_WRITESET)
		node->work.log_bytes -= n < left ? n : left;
	node->append_at = at + n < total && body == 0 ? at + n : 0;
	fx->ok = node->append_at == 0 && mg_batch_note_appended(node, e->seqno);
	return node->append_at == 0;
}

/* Entries that are complete go to the log, in order, as far as this round allows. */
void
mg_append_ready(mg_node *node)
{
	while (node->appended < node->ordered)
	{
		mg_entry   *e = mg_entry_at(node, node->appended + 1);

		if (!e->have)
			return;
		if (e->seqno <= node->position && e->seqno > node->recovered && e->h.epoch > node->life_promised)
		{
			/*
			 * The data holds this seqno from a time before that epoch: another
			 * entry, whose log record was lost with the power.
			 */
			mg_kept_note(node, e->seqno - 1);
			mg_inconsistent(node, "this node holds transactions that the cluster has lost");
			return;
		}
		if (e->h.type == MG_ENTRY_VIEW)
			take_view(node, e);
		if (node->state != MG_STATE_OPEN && !append_record(node, e))	/* OPEN: it comes from the log */
		{
			node->more_to_deliver = true;
			return;
		}
		node->appended++;
		mg_flow_note(node, e);	/* its length is known by now */
		epoch_note(node, e->h.epoch, e->seqno);
		if (node->doubt != 0 && node->appended >= node->position && node->state != MG_STATE_OPEN)
		{
			node->doubt = 0;
			mg_state_save(node);
		}
		look_ahead(node, &e->h, e->seqno);

		if ((e->h.flags & MG_ENTRY_MEMORY) != 0)
			mg_ack_wanted(node, e->seqno);
		if (node->appended == node->lead_start && !node->leading && node->self != 0)
		{
			/*
			 * In step with the new leader: it goes on from here with this node's
			 * messages.  A learner acknowledges nothing: the leader, which may
			 * have taken it in meanwhile, would think that it knows of that and
			 * give it its weight.
			 */
			mg_put_ack(node);
			mg_resend_own(node, true);
		}
	}
}

/*
 * Puts the next entry into the queue.  Takes over `payload` (may be NULL: it is
 * looked for among the waiting messages, or comes later).
 */
void
mg_entry_add(mg_node *node, const mg_entry_header *h, uint8_t *payload, uint64_t len)
{
	mg_seqno	seqno = node->ordered + 1;
	mg_entry   *e = mg_entry_at(node, seqno);

	MG_ASSERT(e->seqno == 0);
	MG_ASSERT(h->cert_upto < seqno);
	MG_ASSERT(payload != NULL || h->type == MG_ENTRY_WRITESET);	/* all others travel with their content */
	e->seqno = seqno;
	e->h = *h;
	e->payload = payload;
	e->len = len;
	e->have = payload != NULL;
	e->slot = -1;
	e->since_us = node->now_us;
	node->flow[seqno & MG_ENTRY_MASK].partners = 0;
	node->ordered = seqno;
	node->tail_cert_upto = h->cert_upto;
	node->tail_floor = h->floor;
	if (h->type == MG_ENTRY_OUTCOME)
		node->ordered_outcome = seqno;

	if (h->type == MG_ENTRY_WRITESET)
	{
		mg_origin  *o = mg_origin_get(node, h->origin);

		if (o != NULL)
		{
			mg_pending *p = &o->ring[h->msgno & MG_PENDING_MASK];

			if (p->msgno == h->msgno)
			{
				if (h->origin == node->self)
					e->slot = p->slot;
				if (!e->have && p->bytes != NULL)
				{
					e->payload = p->bytes;
					e->len = p->len;
					e->got = p->got;
					e->crc = p->crc;
					e->checked = p->checked;
					e->opened = p->opened;
					e->draft = p->draft;
					e->run = p->run;
					p->draft = 0;
					p->run = NULL;
					e->have = p->got == p->len;
					p->bytes = NULL;
					p->len = p->got = 0;
				}
			}
			if (h->origin != node->self || h->msgno >> MG_LIFE_SHIFT == node->life)
				origin_advance(node, o, h->msgno);
			if (h->origin == node->self && h->msgno >> MG_LIFE_SHIFT == node->life)
				own_number_is_taken(node, h->msgno);
			if (!e->have || h->origin == node->self)
				p->missed_at = seqno;
		}
	}
	mg_flow_note(node, e);
}

void
mg_entry_drop(mg_node *node, mg_seqno seqno)
{
	mg_entry   *e = mg_entry_at(node, seqno);

	MG_ASSERT(e->seqno == seqno);
	mg_payload_free(node, e->payload, e->len);
	mg_cert_forget(e->run);
	if (seqno > node->delivered)
		mg_named_drop(node, e->h.origin, e->draft);
	memset(e, 0, sizeof(*e));
	e->slot = -1;
}

/* Takes the orders above `to` back; this node's own messages wait again. */
void
mg_unorder(mg_node *node, mg_seqno to)
{
	mg_origin  *own = node->self != 0 ? mg_origin_find(node, node->self) : NULL;

	MG_ASSERT(to >= node->delivered);	/* what has come out stays */
	while (node->ordered > to)
	{
		mg_entry   *e = mg_entry_at(node, node->ordered);

		if (own != NULL && e->have && e->h.type == MG_ENTRY_WRITESET && e->h.origin == node->self &&
			e->h.msgno >> MG_LIFE_SHIFT == node->life && e->h.msgno >= node->own_undelivered)
		{
			mg_pending *p = &own->ring[e->h.msgno & MG_PENDING_MASK];

			mg_pending_free(node, p);
			p->msgno = e->h.msgno;
			p->bytes = e->payload;
			p->len = p->got = e->len;
			p->checked = e->checked;
			p->opened = e->opened;
			p->run = e->run;
			e->run = NULL;
			p->flags = e->h.flags;
			if (node->own_leased[p->msgno & MG_PENDING_MASK])
				p->flags |= MG_SUBMIT_LEASED;	/* the leader that cleared it may have been paused */
			p->slot = e->slot;
			e->payload = NULL;
			e->len = 0;
			if (own->next_msgno > p->msgno)
				own->next_msgno = p->msgno;
		}
		mg_entry_drop(node, node->ordered);
		node->ordered--;
	}
	if (node->ordered <= node->appended)
		node->append_at = 0;
	if (node->ordered > node->delivered)
	{
		node->tail_cert_upto = mg_entry_at(node, node->ordered)->h.cert_upto;
		node->tail_floor = mg_entry_at(node, node->ordered)->h.floor;
	}
	else
	{
		node->tail_cert_upto = node->delivered_cert_upto;
		node->tail_floor = node->delivered_floor;
	}
}

/*
 * With entries that are cut off goes what they have said of verdicts: it was of
 * such as are cut off too, or that were delivered from memory alone and may be
 * others now.  The leader names them anew.  From the first that nobody has named
 * this node reaches the verdicts itself, if its index goes back to the floor of
 * that one; floors only rise.
 */
static void
forget_stamps(mg_node *node)
{
	mg_seqno	first;
	mg_seqno	floor;

	if (node->stamped_upto > node->tail_cert_upto)
		node->stamped_upto = node->tail_cert_upto;
	while (!mg_queue_empty(&node->stamped_failed) && queue_back(&node->stamped_failed) > node->stamped_upto)
		node->stamped_failed.tail--;
	first = (node->stamped_upto > node->delivered ? node->stamped_upto : node->delivered) + 1;
	floor = first <= node->ordered ? mg_entry_at(node, first)->h.floor : node->tail_floor;
	if (node->known_upto >= first && floor >= node->base)
		node->known_upto = first - 1;
}

/* Cuts the log behind `to`: the leader has something else there, or nothing. */
void
mg_truncate(mg_node *node, mg_seqno to)
{
	MG_ASSERT(to >= node->delivered && node->judging.seqno <= to);
	mg_unorder(node, to);
	if (node->heard_delivered > to)
		node->heard_delivered = to;	/* of durability memory: what comes in its place is agreed anew */
	if (to >= node->appended)
		return;
	mg_fx_log(node, "gcache: removing entries %llu to %llu, which were never confirmed by a quorum and differ from the leader's",
			  (unsigned long long) to + 1, (unsigned long long) node->appended);
	node->appended = to;
	forget_stamps(node);
	MG_ASSERT(mg_queue_empty(&node->stamped_failed) || queue_back(&node->stamped_failed) <= node->stamped_upto);
	if (node->flushed > to)
		node->flushed = to;
	if (node->mark_by > to)
		node->mark_by = 0;
	while (node->n_epochs > 0 && node->epochs[node->n_epochs - 1].first > to)
		node->n_epochs--;
	if (node->latest.members_id > to)
	{
		node->latest = node->old;
		mg_state_save(node);
	}
	if (node->latest.id > to)
		node->latest.id = node->latest.members_id;	/* the same members; which of their views is last, the leader tells */
	mg_effect  *fx = mg_fx_add(node, MG_FX_TRUNCATE);

	fx->seqno = to;
	fx->epoch = node->leader != 0 ? node->epoch : 0;
	fx->generation = ++node->generation;
}

/* Forgets everything that is queued and starts again above `base`. */
void
mg_rebase(mg_node *node, mg_seqno base)
{
	for (mg_seqno s = node->delivered + 1; s <= node->ordered; s++)
		mg_entry_drop(node, s);
	for (int i = 0; i <= MG_MEMBERS_MAX; i++)
		mg_origin_clear(node, &node->origins[i]);
	mg_drafts_look_anew(node);
	mg_cert_free(node->cert);
	node->cert = mg_cert_new(base);
	node->judging.seqno = 0;
	node->delivered = node->appended = node->ordered = node->flushed = base;
	node->append_at = 0;
	node->n_large = 0;
	node->n_epochs = 0;
	node->stamped_upto = 0;
	node->known_upto = 0;
	node->heard_delivered = 0;
	node->log_first = base + 1;
	node->base = base;
	node->last_floor = 0;
	node->safe_floor = base;
	node->mark_at = node->mark_by = 0;
	node->tail_cert_upto = node->delivered_cert_upto = 0;
	node->tail_floor = node->delivered_floor = base;
	node->stamped_failed.head = node->stamped_failed.tail = 0;
	node->own_failed.head = node->own_failed.tail = 0;
	node->n_reservations = 0;
	node->n_outcomes = 0;
	node->last_outcome = node->unsettled = node->deciding = node->ordered_outcome = 0;
}
