/*
 * The rules of the protocol, each looked at in the moment when it is used.
 *
 * check.c sees the consequence of a bug: another entry, a lost update.  Some bugs
 * have one only after several rare accidents.  So this file reads what each node
 * says (the frames that leave it), what it saves, appends and delivers, and
 * compares that with the world: every disk, every log, every client's transaction.
 * A rule that is broken shows in the first seeds.  Nothing here asks the core what it thinks, with one exception: what it takes for
 * agreed.  The rules are those of docs/internals/protocol.md and docs/internals/invariants.md, written
 * down a second time.
 *
 * Disks that were damaged or replaced are left out until the node knows: nothing
 * was promised for those.
 */
#include "sim/sim.h"

#include <stdlib.h>

#include "sim/rules.h"

void
rules_begin(world *w)
{
	w->rules = mg_alloc(sizeof(struct sim_rules));
	branch_begin(w);
}

void
rules_end(world *w)
{
	branch_end(w);
	mg_free(w->rules);
}

static mg_seqno
record_cert_upto(const sim_record *r)
{
	return mg_load_u64(r->bytes + 40);
}

/* A log that its node has begun anew stands where the data do, until something follows. */
mg_seqno
rules_log_end(const world *w, const sim_host *h)
{
	const host_rules *x = of(w, h);

	return x->began_anew && (h->log.last < h->log.first || h->log.last <= x->kept) ? h->delivered : h->log.last;
}

/* Is it told to begin anew behind `seqno`?  Then the node is no member, and nobody counts on what goes. */
bool
rules_begins_behind(const world *w, const sim_host *h, mg_seqno seqno)
{
	return of(w, h)->began_anew && of(w, h)->kept == seqno;
}

/* ------------------------------------------------------------------- processes */

/* The log goes back as far as `upto` again: what it names. */
static void
read_log_again(const world *w, sim_host *h, host_rules *x, mg_seqno upto)
{
	mg_reader	r;
	bool		found = false;
	mg_seqno	last = upto < w->n_history ? upto : w->n_history;

	x->stamped = 0;
	for (mg_seqno s = h->log.first > 0 ? h->log.first : 1; s <= upto && log_has(&h->log, s); s++)
		if (record_cert_upto(log_at(&h->log, s)) > x->stamped)
			x->stamped = record_cert_upto(log_at(&h->log, s));
	for (mg_seqno s = upto; log_has(&h->log, s) && !found; s--)
		if (log_at(&h->log, s)->bytes[2] == MG_ENTRY_VIEW)
		{
			mg_entry_header eh;

			mg_reader_init(&r, log_at(&h->log, s)->bytes, log_at(&h->log, s)->len);
			found = mg_entry_decode(&r, &eh) == MG_OK && mg_view_decode(&r, &x->view) == MG_OK;
		}

	/* Recycled: what is not in the log any more was delivered. */
	if (last > 0 && w->history[last].e.view == NULL)
		last = w->history[last].view_before;
	if (!found && last > 0 && last < h->log.first)
		x->view = *w->history[last].e.view;
}

/* Before the core of a new process gets its first input. */
void
rules_start(world *w, sim_host *h)
{
	host_rules *x = of(w, h);

	x->base = h->log.first > 0 ? h->log.first - 1 : 0;
	read_log_again(w, h, x, h->log.last);
	x->position = h->delivered;
	/* The only member with data has begun its log anew behind them: no entry that they hold can come again. */
	x->doubt = h->have_saved && rules_log_end(w, h) < h->delivered ? (x->saved_doubt != 0 ? x->saved_doubt : x->saved_promised) : 0;
	x->fed_us = 0;
	x->stood_still = x->led_epoch = 0;
	x->judging = x->agreed = 0;
	x->worked = x->joined = false;
	x->admitted_by = 0;
	x->asked[1] = (claim) {0};	/* a paused voter may still answer the earlier process's pre-vote */
	x->n_heard = 0;
}

static bool
others_count(const mg_view *view, mg_member_id self)
{
	for (uint32_t m = 0; m < mg_view_size(view); m++)
		if (view->members[m].id != self && view->members[m].weight > 0)
			return true;
	return false;
}

/* Before each input. */
void
rules_feed(world *w, sim_host *h)
{
	host_rules *x = of(w, h);
	int64_t		now = host_time(w, h);	/* a node has only its own clock, which may drift */

	if (x->fed_us != 0 && now - x->fed_us >= w->suspect_us && !w->clocks_lie && host_leads(h) && host_works(h) &&
		others_count(mg_node_view(h->node), mg_node_self(h->node)))
		x->stood_still = mg_node_epoch(h->node);
	x->fed_us = now;
}

/* A frame is handed to the core. */
void
rules_heard(world *w, sim_host *h, sim_frame *frame)
{
	host_rules *x = of(w, h);
	mg_member_id member;
	uint32_t	k = 0;

	thin_heard(w, frame);
	if (frame->len < MG_FRAME_HEADER_BYTES || w->damaging > 0)
		return;
	member = mg_load_u32(frame->bytes + 48);
	while (k < x->n_heard && k < HEARD_MAX && x->heard[k].member != member)
		k++;
	if (k == x->n_heard || k == HEARD_MAX)
		k = x->n_heard++ % HEARD_MAX;
	x->heard[k].member = member;
	x->heard[k].life = mg_load_u32(frame->bytes + 40);
}

static bool
has_heard(const host_rules *x, mg_member_id member, uint32_t life)
{
	for (uint32_t k = 0; k < x->n_heard && k < HEARD_MAX; k++)
		if (x->heard[k].member == member)
			return x->heard[k].life == life;
	return false;
}

/* The effects of a round are about to be carried out. */
void
rules_round(world *w, sim_host *h)
{
	host_rules *x = of(w, h);

	x->round_seqno = h->role == MG_ROLE_DATA ? h->log.last : x->stands_seqno;
	x->round_epoch = h->role == MG_ROLE_DATA ? epoch_at(h, h->log.last) : x->stands_epoch;
}

/* --------------------------------------------------------------- acknowledgements */

static bool
in_flight(const sim_host *h, const sim_client *c)
{
	/* The core will refuse it.  If it were ordered below the floor, client_verdict() would fail. */
	if (c->queued && mg_node_differs(h->node))
		return false;
	return (mg_trx_is_undecided(c->slot) || c->slot == MG_TRX_ABANDONED) && !c->delivered && client_is_held(h, c);
}

/*
 * Follower and leader of one epoch have the same log, as far as both go.  The
 * leader's may be shorter than what it has ordered: a large entry gets into each
 * log at that node's pace.
 */
static void
check_log_matches(world *w, sim_host *h, uint64_t epoch, mg_seqno held)
{
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *l = &w->hosts[i];

		if (l == h || !host_leads(l) || mg_node_epoch(l->node) != epoch || is_excused(l))
			continue;
		if (held > mg_node_ordered(l->node))
			sim_fail(w, "%s holds seqno %llu in epoch %llu, its leader %s has ordered up to seqno %llu", h->name,
					 (unsigned long long) held, (unsigned long long) epoch, l->name,
					 (unsigned long long) mg_node_ordered(l->node));
		if (log_has(&h->log, held) && log_has(&l->log, held) && log_at(&h->log, held)->hash != log_at(&l->log, held)->hash)
			sim_fail(w, "%s has another entry at seqno %llu than %s, its leader in epoch %llu", h->name,
					 (unsigned long long) held, l->name, (unsigned long long) epoch);
	}
}

static void
on_arbitrator_ack(world *w, sim_host *h, const mg_frame_header *fh, mg_seqno flushed)
{
	host_rules *x = of(w, h);

	if (flushed != 0 && is_before(x->stands_epoch, x->stands_seqno, fh->epoch, flushed))
	{
		x->stands_epoch = fh->epoch;
		x->stands_seqno = flushed;
	}
	(void) w;
}

static void
on_ack(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r)
{
	host_rules *x = of(w, h);
	mg_seqno	held = mg_read_u64(r);
	mg_seqno	flushed = mg_read_u64(r);
	mg_seqno	delivered = mg_read_u64(r);
	mg_seqno	committed = mg_read_u64(r);
	mg_seqno	seen = mg_read_u64(r);
	mg_seqno	stored;

	(void) mg_read_bytes(r, 8 + 1 + 8 + 4 + 8 + 1 + 8);
	stored = mg_read_u64(r);
	if (r->bad)
		sim_fail(w, "%s sends an acknowledgement that cannot be read", h->name);
	if (h->role == MG_ROLE_ARBITRATOR)
		on_arbitrator_ack(w, h, fh, flushed);	/* the leader counts it, also from a damaged disk */
	if (is_excused(h))
		return;
	if (fh->epoch < x->promised)
		sim_fail(w, "%s acknowledges in epoch %llu, it has promised epoch %llu", h->name, (unsigned long long) fh->epoch,
				 (unsigned long long) x->promised);
	if (x->saved_promised < fh->epoch)
		sim_fail(w, "%s acknowledges in epoch %llu, and has saved epoch %llu only", h->name, (unsigned long long) fh->epoch,
				 (unsigned long long) x->saved_promised);
	if (h->role == MG_ROLE_ARBITRATOR)
		return;
	if (flushed > h->log.flushed || held > h->log.last || delivered > h->delivered || committed > h->store.committed)
		sim_fail(w, "%s says: held %llu, flushed %llu, delivered %llu, committed %llu; that is %llu, %llu, %llu, %llu",
				 h->name, (unsigned long long) held, (unsigned long long) flushed, (unsigned long long) delivered,
				 (unsigned long long) committed, (unsigned long long) h->log.last, (unsigned long long) h->log.flushed,
				 (unsigned long long) h->delivered, (unsigned long long) h->store.committed);
	if (stored > h->store.durable)
		sim_fail(w, "%s says that no crash takes back seqno %llu, its store has flushed seqno %llu", h->name,
				 (unsigned long long) stored, (unsigned long long) h->store.durable);
	renew_follow(h);
	for (int i = 0; i < w->n_clients; i++)
		if (in_flight(h, &h->clients[i]) && h->clients[i].last_seen < seen)
			sim_fail(w, "%s says that nothing below seqno %llu is referred to, trx %llu is on its way with last_seen %llu",
					 h->name, (unsigned long long) seen, (unsigned long long) h->clients[i].trx,
					 (unsigned long long) h->clients[i].last_seen);
	for (uint32_t i = 0; i < w->n_reserved; i++)
		if (w->reserved[i].origin == fh->member && w->reserved[i].life == fh->life && w->reserved[i].seqno <= seen)
			sim_fail(w, "%s says that nothing below seqno %llu is referred to, it has a reservation at seqno %llu", h->name,
					 (unsigned long long) seen, (unsigned long long) w->reserved[i].seqno);
	check_log_matches(w, h, fh->epoch, held);
}

/* ------------------------------------------------------------------------ orders */

/* A member of the leader's last view: what it has on its way must stay above the floor. */
static void
check_floor(world *w, sim_host *h, mg_seqno floor)
{
	const mg_view *view = &of(w, h)->view;

	for (int i = 0; i < w->n; i++)
	{
		sim_host   *o = &w->hosts[i];

		if (!o->running || o->role != MG_ROLE_DATA || mg_view_find(view, mg_node_self(o->node)) < 0)
			continue;
		renew_follow(o);
		for (int c = 0; c < w->n_clients; c++)
			if (in_flight(o, &o->clients[c]) && o->clients[c].last_seen < floor)
				sim_fail(w, "%s stamps floor %llu, trx %llu of %s is on its way with last_seen %llu", h->name,
						 (unsigned long long) floor, (unsigned long long) o->clients[c].trx, o->name,
						 (unsigned long long) o->clients[c].last_seen);
	}
}

static void
check_order(world *w, sim_host *h, const mg_frame_header *fh, mg_seqno floor)
{
	if (!is_excused(h) && !h->wait_bootstrap && of(w, h)->saved_promised != fh->epoch)
		sim_fail(w, "%s orders in epoch %llu, it has saved epoch %llu", h->name, (unsigned long long) fh->epoch,
				 (unsigned long long) of(w, h)->saved_promised);
	check_floor(w, h, floor);
}

static void
on_order(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r)
{
	uint32_t	n;
	mg_seqno	floor = 0;

	(void) mg_read_u64(r);
	n = mg_read_u32(r);
	for (uint32_t k = 0; k < n; k++)
	{
		mg_entry_header e;
		uint32_t	len;

		if (mg_entry_decode(r, &e) != MG_OK)
			sim_fail(w, "%s sends an order that cannot be read", h->name);
		len = mg_read_u32(r);
		(void) mg_read_bytes(r, len);
		if (e.floor > floor)
			floor = e.floor;
	}
	check_order(w, h, fh, floor);
}

static void
on_forward(world *w, sim_host *h, const mg_frame_header *fh, mg_reader *r)
{
	mg_entry_header e;

	(void) mg_read_u64(r);
	w->sum.batched_entries += mg_read_u16(r) != 0;
	if (mg_entry_decode(r, &e) != MG_OK)
		sim_fail(w, "%s forwards an entry that cannot be read", h->name);
	check_order(w, h, fh, e.floor);
}

static void
on_batch(world *w, mg_reader *r)
{
	uint8_t		kind = mg_read_u8(r);

	w->sum.batches_wanted += kind == MG_BATCH_WANT;
	w->sum.batches_hurried += kind == MG_BATCH_HURRY;
	w->sum.batches_contended += kind == MG_BATCH_CONTENDED;
	w->sum.late_partners += kind == MG_BATCH_LATE;
}

/* --------------------------------------------------------------------- admission */

static void
on_join_reply(world *w, sim_host *h, mg_reader *r, int to)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	mg_read_text(r, address, sizeof(address));
	if (mg_read_u8(r) != 0 || to < 0)
		return;
	of(w, &w->hosts[to])->admitted_by = h->index + 1;
	of(w, &w->hosts[to])->admitted_life = h->life;
}

/* A learner that is told that the log does not reach back (the limit has cut it) needs nothing of it any more. */
static void
on_refuse(world *w, sim_host *h, mg_reader *r, int to)
{
	char		skip[MG_REASON_BYTES_MAX];
	host_rules *x = to >= 0 ? of(w, &w->hosts[to]) : NULL;

	for (int k = 0; k < 3; k++)
		mg_read_text(r, skip, sizeof(skip));
	(void) mg_read_u8(r);
	if (x != NULL && x->admitted_by == h->index + 1 && w->hosts[to].running &&
		mg_read_u64(r) == w->hosts[to].node->config.incarnation)
		x->admitted_by = 0;
}

/* Does the newest view in its log name this node? */
bool
rules_is_in_view(world *w, sim_host *h)
{
	return mg_view_find_voter(&of(w, h)->view, h->identity) >= 0;
}

/* Would that which `o` needs of `h`, and has asked for, still be there? */
static bool
is_needed(world *w, const sim_host *h, sim_host *o, mg_seqno seqno)
{
	host_rules *x = of(w, o);

	if (!o->running || o->paused || o->role != MG_ROLE_DATA || is_excused(o) || seqno <= o->log.flushed)
		return false;
	/* A learner whom this process has admitted, and that asks for entries. */
	if (host_is(o, MG_STATE_JOINER) && x->admitted_by == h->index + 1 && x->admitted_life == h->life && host_leads(h) &&
		mg_node_epoch(o->node) == mg_node_epoch(h->node) && w->now - x->fetched_us < w->suspect_us / 2 &&
		!o->needs_snapshot && o->log.last >= o->log.first)
		return seqno > o->log.last;
	/* A member of its view.  Who has left without the others' consent keeps nothing for them. */
	return mg_node_self(h->node) != 0 && mg_node_self(o->node) != 0 && mg_view_find(mg_node_view(h->node), mg_node_self(o->node)) >= 0 &&
		mg_view_find(&of(w, h)->view, mg_node_self(o->node)) >= 0;
}

/* A record is dropped because nobody needs it. */
void
rules_recycle(world *w, sim_host *h, mg_seqno seqno)
{
	for (int i = 0; i < w->n; i++)
		if (&w->hosts[i] != h && is_needed(w, h, &w->hosts[i], seqno))
			sim_fail(w, "%s drops seqno %llu, which %s needs: it has flushed seqno %llu", h->name,
					 (unsigned long long) seqno, w->hosts[i].name, (unsigned long long) w->hosts[i].log.flushed);
}

/* ------------------------------------------------------------------------ frames */

static void
on_message(world *w, sim_host *h, const mg_frame_header *fh, mg_msg_type type, mg_reader *body, int to)
{
	switch (type)
	{
		case MG_MSG_VOTE_REQUEST:
			rules_vote_request(w, h, fh, body);
			break;
		case MG_MSG_VOTE_REPLY:
			rules_vote_reply(w, h, fh, body, to);
			break;
		case MG_MSG_ACK:
			on_ack(w, h, fh, body);
			break;
		case MG_MSG_ORDER:
			on_order(w, h, fh, body);
			break;
		case MG_MSG_FORWARD:
			on_forward(w, h, fh, body);
			break;
		case MG_MSG_BATCH:
			on_batch(w, body);
			break;
		case MG_MSG_PAYLOAD:
		case MG_MSG_CHUNK:
		case MG_MSG_DRAFT:
		case MG_MSG_OPEN_DRAFT:
		case MG_MSG_NAMED:
			if (mg_read_u64(body) >> LIFE_SHIFT != fh->life)
				sim_fail(w, "%s sends a message of another life than its own", h->name);
			break;
		case MG_MSG_JOIN_REPLY:
			on_join_reply(w, h, body, to);
			break;
		case MG_MSG_REFUSE:
			on_refuse(w, h, body, to);
			break;
		case MG_MSG_NOT_MEMBER:
			branch_not_member(w, h, body, to);
			break;
		case MG_MSG_LOCKS:
			if (w->locks == NULL || (to >= 0 && w->hosts[to].role != MG_ROLE_DATA))
				sim_fail(w, "%s sends a message about locks without a reason", h->name);
			break;
		case MG_MSG_STREAM:
			sim_fail(w, "%s sends a message that only release 1.3 uses", h->name);
			break;
		case MG_MSG_READS:
			reads_sent(w, h, to);
			break;
		case MG_MSG_MARK:
			thin_mark_sent(w, h, body, to);
			break;
		case MG_MSG_ROUTE:
		case MG_MSG_RELAYED:
			thin_relay_sent(w, h, type, to);
			break;
		case MG_MSG_FETCH:
		case MG_MSG_FETCH_PART:
			of(w, h)->fetched_us = w->now;
			break;
		case MG_MSG_NONE:
		case MG_MSG_JOIN_REQUEST:
		case MG_MSG_ENTRIES:
		case MG_MSG_ENTRY_PART:
		case MG_MSG_CHUNK_ACK:
		case MG_MSG_DRAFT_ACK:
		case MG_MSG_LEAVE_REQUEST:
		case MG_MSG_LEAD:
		case MG_MSG_HANDOVER:
		case MG_MSG_PROBE:
		case MG_MSG_TIMING:
		case MG_MSG_DIRECT:
		case MG_MSG_RESIGN:
		case MG_MSG_OPT_OUT:
		case MG_MSG_EXPEL:
		case MG_MSG_TURN:
		case MG_MSG_ADDRESSED:
		case MG_MSG_KEPT:
		case MG_MSG_TYPE_COUNT:
			break;
	}
}

static void
on_send(world *w, sim_host *h, uint32_t peers, const uint8_t *bytes, size_t len)
{
	host_rules *x = of(w, h);
	mg_frame_header fh;
	mg_reader	r,
				body;
	mg_msg_type type;
	int			to = -1;

	mg_reader_init(&r, bytes, len);
	(void) mg_read_bytes(&r, 16);
	fh.incarnation = mg_read_u64(&r);
	fh.cluster_hash = mg_read_u64(&r);
	fh.epoch = mg_read_u64(&r);
	fh.life = mg_read_u32(&r);
	fh.flags = mg_read_u32(&r);
	fh.member = mg_read_u32(&r);
	(void) mg_read_u32(&r);
	for (int p = 0; p < MG_PEERS_MAX && to < 0; p++)
		if (peers == UINT32_C(1) << p)
			to = h->conn[p].to;
	if (fh.member != 0 && fh.member != x->member)
	{
		x->member = fh.member;
		x->promised = x->stands_epoch = 0;
		x->stands_seqno = 0;
		x->voted = 0;
	}
	if (fh.member != 0 && !is_excused(h) && (x->saved_self != fh.member || x->saved_life != fh.life))
		sim_fail(w, "%s speaks as member %u in life %u, its disk says member %u life %u", h->name, fh.member, fh.life,
				 x->saved_self, x->saved_life);
	if (fh.member != 0 && !is_excused(h) && (fh.flags & MG_FRAME_ADMITS_PREVIOUS) == 0 && !x->saved_refusal)
		sim_fail(w, "%s reports that it refuses the previous release, but has not saved that", h->name);
	while (mg_msg_next(&r, &type, &body))
	{
		if (to >= 0 && w->hosts[to].role == MG_ROLE_ARBITRATOR && (type == MG_MSG_ENTRIES || type == MG_MSG_ENTRY_PART))
			sim_fail(w, "%s sends entries to the arbitrator %s", h->name, w->hosts[to].name);
		confirm_message(w, h, fh.life, type, body, to);
		on_message(w, h, &fh, type, &body, to);
	}
}

/* ------------------------------------------------------------- disks and their logs */

static void
on_save(world *w, sim_host *h, const uint8_t *bytes, size_t len)
{
	host_rules *x = of(w, h);
	mg_member_id self = mg_load_u32(bytes + SAVED_SELF_AT);

	(void) len;
	branch_saves(w, h);
	if (self != 0)
	{
		x->saved_self = self;
		x->saved_life = mg_load_u32(bytes + SAVED_LIFE_AT);
	}
	x->saved_promised = mg_load_u64(bytes + SAVED_PROMISED_AT);
	x->saved_voted = mg_load_u32(bytes + SAVED_VOTED_AT);
	x->saved_doubt = mg_load_u64(bytes + SAVED_DOUBT_AT);
	x->saved_view = mg_load_u64(bytes + SAVED_VIEW_AT);
	x->saved_refusal = mg_load_u16(bytes) >= SAVED_VERSION_UPGRADED;
	x->saved_any = self != 0;
	if (self == 0)
		x->doubt = 0;			/* another member will come of it */
	if (self != 0 && x->doubt != 0 && !is_excused(h) && h->role == MG_ROLE_DATA && h->log.last < x->position &&
		x->saved_doubt != x->doubt)
		sim_fail(w, "%s, whose log ends at seqno %llu and whose data at seqno %llu, forgets that (%llu, not %llu)", h->name,
				 (unsigned long long) h->log.last, (unsigned long long) x->position,
				 (unsigned long long) x->saved_doubt, (unsigned long long) x->doubt);
}

/* Does any node know that it is this member, in this life? */
static bool
has_begun(const world *w, mg_member_id id, uint32_t life)
{
	for (int i = 0; i < w->n; i++)
		if (w->rules->hosts[i].saved_self == id && w->rules->hosts[i].saved_life >= life)
			return true;
	return false;
}

/* The leader changes the view: who comes in counts for nothing until it has spoken; one change at a time. */
static void
check_view_step(world *w, sim_host *h, const mg_view *from, const mg_view *to, mg_seqno seqno)
{
	if (to->members_id == seqno && from->members_id > w->n_history)
		sim_fail(w, "%s orders a change of members at seqno %llu, that at seqno %llu is not agreed", h->name,
				 (unsigned long long) seqno, (unsigned long long) from->members_id);
	for (uint32_t m = 0; m < to->n; m++)
	{
		const mg_member *now = &to->members[m];
		int			b = mg_view_find_voter(from, now->id);
		int			replaced = mg_view_find_voter_name(from, now->name);
		const mg_member *before = b >= 0 ? &from->members[b] : NULL;

		if (before == NULL && now->weight > (replaced >= (int) from->n ? from->members[replaced].weight : 0))
			sim_fail(w, "%s takes in member %u at seqno %llu with weight %u, before it has spoken", h->name, now->id,
					 (unsigned long long) seqno, now->weight);
		if (before != NULL && (before->weight != now->weight || before->life != now->life) &&
			!has_begun(w, now->id, now->life))
			sim_fail(w, "%s gives member %u weight %u and life %u at seqno %llu, it knows nothing of that", h->name, now->id,
					 now->weight, now->life, (unsigned long long) seqno);
	}
}

static void
on_append(world *w, sim_host *h, mg_seqno seqno, const uint8_t *bytes, size_t len)
{
	host_rules *x = of(w, h);
	mg_reader	r;
	mg_entry_header e;
	mg_view		view;

	x->began_anew = false;
	mg_reader_init(&r, bytes, len);
	if (mg_entry_decode(&r, &e) != MG_OK)
		return;					/* said when it is delivered */
	if (h->log.last < h->log.first)
	{
		x->base = seqno - 1;
		x->stamped = 0;
	}
	if (e.cert_upto > x->stamped)
		x->stamped = e.cert_upto;
	if (e.type != MG_ENTRY_VIEW || mg_view_decode(&r, &view) != MG_OK)
		return;
	if (x->saved_any && mg_node_self(h->node) != 0 && x->saved_view < seqno && !is_excused(h))
		sim_fail(w, "%s appends the view at seqno %llu, and has saved that at seqno %llu", h->name,
				 (unsigned long long) seqno, (unsigned long long) x->saved_view);
	if (view.leader == mg_node_self(h->node) && host_leads(h) && mg_node_epoch(h->node) == e.epoch && x->view.n > 0 && view.n > 1)
		check_view_step(w, h, &x->view, &view, seqno);
	x->view = view;
	x->view.id = seqno;
}

void
rules_effect(world *w, sim_host *h, const mg_effect *fx, const uint8_t *bytes)
{
	host_rules *x = of(w, h);

	if (fx->type == MG_FX_SEND)
		on_send(w, h, fx->peers, bytes, fx->len);
	else if (fx->type == MG_FX_SAVE)
		on_save(w, h, bytes, fx->len);
	else if (fx->type == MG_FX_APPEND && fx->offset == 0)	/* the other pieces of a large record are data */
		on_append(w, h, fx->seqno, bytes, fx->len);
	else if (fx->type == MG_FX_TRUNCATE)
	{
		read_log_again(w, h, x, fx->seqno);
		if (x->agreed > fx->seqno)
			x->agreed = fx->seqno;
	}
	else if (fx->type == MG_FX_RESET_LOG)
	{
		x->stamped = x->agreed = 0;
		x->doubt = 0;			/* the log begins anew, behind the data or as a joiner's */
		x->began_anew = true;
		x->kept = fx->seqno;
		if (fx->seqno != 0)
			x->base = fx->seqno;
	}
}

/* ---------------------------------------------------------------------- deliveries */

/* The verdict is named by an entry of the log, or the node's index goes back to the entry's floor. */
void
rules_delivery(world *w, sim_host *h, mg_seqno seqno)
{
	host_rules *x = of(w, h);

	branch_delivers(w, h, seqno);
	if (w->history[seqno].e.is_writeset && x->stamped < seqno && w->history[seqno].floor < x->base)
		sim_fail(w, "%s judges seqno %llu (floor %llu) with an index from seqno %llu on, and its log does not name the verdict",
				 h->name, (unsigned long long) seqno, (unsigned long long) w->history[seqno].floor,
				 (unsigned long long) x->base);
}

typedef struct weights
{
	uint64_t	all,
				yes,
				data,
				data_yes;
	bool		may_lead;		/* one of the others may lead */
} weights;

static void
weigh(const mg_member *m, bool yes, weights *sum)
{
	sum->all += m->weight;
	sum->yes += yes ? m->weight : 0;
	if (m->role != MG_ROLE_DATA)
		return;
	sum->data += m->weight;
	sum->data_yes += yes ? m->weight : 0;
	sum->may_lead = sum->may_lead || (!yes && m->weight > 0);
}

/*
 * An entry of an older epoch comes out because of what is flushed in this one: its first
 * entry at least (Raft, figure 8).  Or an earlier leader has said that it is agreed, and
 * there was no time to deliver it: check_agreed has looked at that when it was said.
 */
static bool
has_first_entry(world *w, sim_host *h, const mg_view *view, uint32_t n, mg_seqno seqno)
{
	uint64_t	epoch = mg_node_epoch(h->node);
	mg_seqno	heard = h->node->heard_delivered;
	weights		sum = {0};

	if (w->history[seqno].e.h.epoch >= epoch || seqno == of(w, h)->judging || seqno <= of(w, h)->agreed)
		return true;

	/* That word can arrive in the round of the election.  Then check the earlier leader's entry. */
	if (heard >= seqno && log_has(&h->log, heard))
		epoch = epoch_at(h, heard);
	for (uint32_t m = 0; m < n; m++)
	{
		int			i = world_host_of(w, view->members[m].address);
		sim_host   *o = i >= 0 ? &w->hosts[i] : NULL;
		bool		yes = o == NULL || rules_is_gone(w, &view->members[m]);

		if (!yes && o->role == MG_ROLE_ARBITRATOR)
			yes = of(w, o)->stands_epoch >= epoch;
		else if (!yes)
			yes = !log_has(&o->log, o->log.flushed) || epoch_at(o, o->log.flushed) >= epoch;
		weigh(&view->members[m], yes, &sum);
	}
	return sum.data_yes * 2 > sum.data || (sum.yes * 2 > sum.all && sum.data_yes > 0);
}

/*
 * What is durable in memory alone is in the memory of a majority, but for those
 * that have gone elsewhere since.  What is durable on disks leaves no quorum that
 * could elect one without it.
 */
static bool
is_safe_from_rest(world *w, sim_host *h, const mg_view *view, uint32_t n, mg_seqno seqno)
{
	const sim_entry *e = &w->history[seqno].e;
	uint64_t	hash = w->history[seqno].hash;
	bool		memory = (e->h.flags & MG_ENTRY_MEMORY) != 0;
	weights		sum = {0};

	for (uint32_t m = 0; m < n; m++)
	{
		int			i = world_host_of(w, view->members[m].address);
		sim_host   *o = i >= 0 ? &w->hosts[i] : NULL;
		bool		yes = o == NULL || (rules_is_gone(w, &view->members[m]) && o->role == MG_ROLE_DATA);

		if (!yes && o->role == MG_ROLE_DATA)
			yes = (log_has(&o->log, seqno) && log_at(&o->log, seqno)->hash == hash && (memory || seqno <= o->log.flushed)) ||
				(seqno < o->log.first && o->log.first > 1) ||
				(memory && (!o->running || mg_node_epoch(o->node) != mg_node_epoch(h->node)));
		weigh(&view->members[m], yes, &sum);
	}
	return memory ? sum.data_yes * 2 > sum.data : !sum.may_lead || (sum.all - sum.yes) * 2 <= sum.all;
}

/* The messages of a member come one after the other, each once, of the life that the view names. */
static void
check_message(world *w, const mg_view *view, mg_seqno seqno)
{
	const sim_entry *e = &w->history[seqno].e;
	int			m = mg_view_find(view, e->h.origin);
	uint32_t	k = 0;
	uint64_t	before;

	if (m < 0 || view->members[m].life != e->h.msgno >> LIFE_SHIFT)
		sim_fail(w, "seqno %llu is of life %llu of member %u, the view at seqno %llu names life %u", (unsigned long long) seqno,
				 (unsigned long long) (e->h.msgno >> LIFE_SHIFT), e->h.origin, (unsigned long long) view->id,
				 m < 0 ? 0 : view->members[m].life);
	if (w->volatile_percent > 0)
		return;					/* some may be lost */
	while (k < w->rules->n_last && w->rules->last[k].member != e->h.origin)
		k++;
	if (k == sizeof(w->rules->last) / sizeof(w->rules->last[0]))
		return;
	if (k == w->rules->n_last)
	{
		w->rules->n_last++;
		w->rules->last[k].member = e->h.origin;
		w->rules->last[k].msgno = 0;
	}
	before = w->rules->last[k].msgno;
	if (e->h.msgno != before + 1 && (e->h.msgno & ((UINT64_C(1) << LIFE_SHIFT) - 1)) != 1)
		sim_fail(w, "message %llx of member %u at seqno %llu follows its message %llx", (unsigned long long) e->h.msgno,
				 e->h.origin, (unsigned long long) seqno, (unsigned long long) before);
	w->rules->last[k].msgno = e->h.msgno;
}

/* A member that has restarted since is not affected by a view that makes it absent. */
static bool
names_earlier_life(const mg_view *view, mg_member_id id, uint32_t life)
{
	return mg_view_is_absent(view, id) && view->members[mg_view_find_voter(view, id)].life < life;
}

/* The first delivery of `seqno` anywhere; `changes`: a change of members above it is being agreed. */
void
rules_first_delivery(world *w, sim_host *h, mg_seqno seqno, bool changes)
{
	const sim_history *x = &w->history[seqno];
	const mg_view *view = x->view_before != 0 ? w->history[x->view_before].e.view : NULL;

	for (uint32_t i = 0; x->e.is_writeset && i < w->n_reserved; i++)	/* a view may end it */
		if (w->reserved[i].seqno <= x->floor)
			sim_fail(w, "seqno %llu has floor %llu, member %u has a reservation at seqno %llu", (unsigned long long) seqno,
					 (unsigned long long) x->floor, w->reserved[i].origin, (unsigned long long) w->reserved[i].seqno);
	if (view != NULL && x->e.is_writeset)
		check_message(w, view, seqno);
	if (view == NULL || h->wait_bootstrap)
		return;
	if (mg_node_self(h->node) == 0 && !h->leaving && !h->out && host_is(h, MG_STATE_JOINER))
		sim_fail(w, "%s delivers seqno %llu before any member does", h->name, (unsigned long long) seqno);
	if (x->e.view != NULL && x->e.view->left != 0 && x->e.view->left == of(w, h)->member &&
		!names_earlier_life(x->e.view, x->e.view->left, of(w, h)->saved_life))
		sim_fail(w, "%s is the first to deliver the view at seqno %llu, which takes it out", h->name, (unsigned long long) seqno);
	if (!has_first_entry(w, h, view, mg_view_size(view), seqno) &&
		!(voters_are_arbitrated(view) && has_first_entry(w, h, view, view->n, seqno)))
		sim_fail(w, "%s delivers seqno %llu of epoch %llu in epoch %llu, whose first entry too few have on disk", h->name,
				 (unsigned long long) seqno, (unsigned long long) x->e.h.epoch, (unsigned long long) mg_node_epoch(h->node));
	if (x->e.is_writeset && !changes && !is_safe_from_rest(w, h, view, mg_view_size(view), seqno) &&
		!(voters_are_arbitrated(view) && is_safe_from_rest(w, h, view, view->n, seqno)))
		sim_fail(w, (x->e.h.flags & MG_ENTRY_MEMORY) != 0 ? "%s delivers seqno %llu (durability memory), which too few hold" :
				 "%s delivers seqno %llu, and those without it could elect one of theirs", h->name, (unsigned long long) seqno);
}

/* --------------------------------------------------------------------------- nodes */

/* What a node knows of the others is never ahead of what they are. */
static void
check_knowledge(world *w, sim_host *h)
{
	host_rules *x = of(w, h);

	if (h->node->over)
		return;					/* it listens no more, and does nothing by what it knows */
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *o = &w->hosts[i];
		mg_peer_info info;

		if (o == h || !o->running || o->role != MG_ROLE_DATA || is_excused(o) || w->damaging > 0 ||
			mg_node_self(o->node) == 0 || mg_node_epoch(o->node) != mg_node_epoch(h->node) ||
			!has_heard(x, mg_node_self(o->node), of(w, o)->saved_life) ||
			!mg_node_peer_info(h->node, mg_node_self(o->node), &info))
			continue;
		if (info.held > o->log.last || info.flushed > o->log.flushed || info.committed > o->store.committed)
			sim_fail(w, "%s believes of %s: held %llu, flushed %llu, committed %llu; that is %llu, %llu, %llu", h->name,
					 o->name, (unsigned long long) info.held, (unsigned long long) info.flushed,
					 (unsigned long long) info.committed, (unsigned long long) o->log.last,
					 (unsigned long long) o->log.flushed, (unsigned long long) o->store.committed);
	}
}

/*
 * Must every later leader have the entry?  That holds if more than half of the voters have it on
 * disk or stand for it.  It also holds if all data members have it, because only they can lead.
 */
static bool
majority_has(world *w, sim_host *h, mg_seqno s)
{
	const mg_view *view = &h->node->latest;
	uint64_t	all = 0;
	uint64_t	yes = 0;
	uint64_t	data = 0;
	uint64_t	yes_data = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		all += view->members[m].weight;
		data += view->members[m].role == MG_ROLE_DATA ? view->members[m].weight : 0;
	}
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *o = &w->hosts[i];
		int			m = o->node != NULL ? mg_view_find_voter(view, mg_node_self(o->node)) : -1;

		if (m >= 0 && (o->role == MG_ROLE_DATA ? o->log.flushed >= s && log_has(&o->log, s) && log_at(&o->log, s)->hash == log_at(&h->log, s)->hash :
					   mg_node_stands_for(o->node) >= s))
		{
			yes += view->members[m].weight;
			yes_data += o->role == MG_ROLE_DATA ? view->members[m].weight : 0;
		}
	}
	return yes * 2 > all || (data > 0 && yes_data == data);
}

/* What a node takes for agreed somebody has delivered, or could: a leader that is out leaves that to the others. */
static void
check_agreed(world *w, sim_host *h)
{
	mg_seqno	agreed = h->node->heard_delivered;
	mg_seqno	s = agreed < h->log.last ? agreed : h->log.last;

	for (int i = 0; i < w->n && agreed > h->log.last && !is_excused(h); i++)
	{
		sim_host   *l = &w->hosts[i];

		/* What comes there is its leader's, and must not come out by itself. */
		if (host_leads(l) && mg_node_epoch(l->node) == mg_node_epoch(h->node) && mg_node_leader(h->node) != 0 &&
			agreed > l->log.last && !is_excused(l))
			sim_fail(w, "%s takes what is up to seqno %llu for agreed, the log of its leader %s ends at seqno %llu", h->name,
					 (unsigned long long) agreed, l->name, (unsigned long long) l->log.last);
	}
	if (is_excused(h) || h->wait_bootstrap || mg_node_self(h->node) == 0 || host_is(h, MG_STATE_INCONSISTENT) ||
		!log_has(&h->log, s))
		return;
	if (w->volatile_percent > 0 &&
		(epoch_at(h, s) != mg_node_epoch(h->node) || w->history[w->n_history].e.h.epoch > mg_node_epoch(h->node)))
		return;					/* it may be lost since */
	if (s > w->n_history ? !majority_has(w, h, s) : w->history[s].hash != log_at(&h->log, s)->hash)
		sim_fail(w, "%s takes its entries for agreed up to seqno %llu, which they are not", h->name,
				 (unsigned long long) s);
	of(w, h)->agreed = s;
}

/* A node takes writes (again): it is level with what there was, and the view names the life that it is in. */
static void
check_synced(world *w, sim_host *h)
{
	host_rules *x = of(w, h);
	mg_seqno	s = h->store.committed;
	const mg_view *view;
	int			m;

	if (h->role != MG_ROLE_DATA || s == 0 || s > w->n_history || h->wait_bootstrap || h->store.orphan)
		return;
	s = w->history[s].e.view != NULL ? s : w->history[s].view_before;
	view = s != 0 ? w->history[s].e.view : NULL;
	m = view != NULL ? mg_view_find(view, mg_node_self(h->node)) : -1;
	if (m < 0 || view->members[m].life != x->saved_life)
		sim_fail(w, "%s takes writes as member %u in life %u, in its data is the view at seqno %llu, which has life %u", h->name,
				 mg_node_self(h->node), x->saved_life, (unsigned long long) s, m < 0 ? 0 : view->members[m].life);
	if (!x->joined && w->history[h->delivered].e.h.epoch != mg_node_epoch(h->node) && h->delivered <= w->n_history)
		sim_fail(w, "%s takes writes in epoch %llu, and has delivered seqno %llu, of epoch %llu, only", h->name,
				 (unsigned long long) mg_node_epoch(h->node), (unsigned long long) h->delivered,
				 (unsigned long long) w->history[h->delivered].e.h.epoch);
}

/* At the end of a round. */
void
rules_host(world *w, sim_host *h)
{
	host_rules *x = of(w, h);
	bool		works = host_works(h);

	if (host_leads(h))
		rules_election(w, h);
	if (x->stood_still != 0 && host_leads(h) && mg_node_epoch(h->node) == x->stood_still)
		sim_fail(w, "%s stood still for so long that others may lead, and goes on leading epoch %llu", h->name,
				 (unsigned long long) x->stood_still);
	x->stood_still = 0;
	check_knowledge(w, h);
	branch_check_host(w, h);
	if (h->role == MG_ROLE_DATA)
		check_agreed(w, h);
	if (works && !x->worked)
		check_synced(w, h);
	x->worked = works;
	x->judging = h->node->judging.seqno;
	x->joined = host_is(h, MG_STATE_JOINED);
}
