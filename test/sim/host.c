/*
 * A machine: clock, and a process that owns a replica, as the provider worker does.
 *
 * The replica is the one that ships (src/host/replica.c); what it finds on this machine is
 * in machine.c.  This file does the owner's part: it gives what a provider gives, the
 * inputs in another order each time, and carries out what concerns the store and its
 * clients.  The process may end between any two effects.
 */
#include "sim/commit/guards.h"
#include "sim/sim.h"

#include <stdlib.h>

#define IDLE_US				(20 * MS)
#define FETCH_BYTES			6000	/* of the log, for a peer in one go */
#define CHUNK_BYTE_US		50		/* of the way to the farthest host, for each byte of a piece */

bool
host_is(const sim_host *h, mg_node_state state)
{
	return h->running && mg_node_get_state(h->node) == state;
}

bool
host_works(const sim_host *h)
{
	return h->running && mg_state_is_synced(mg_node_get_state(h->node));
}

bool
host_leads(const sim_host *h)
{
	return h->running && mg_node_self(h->node) != 0 && mg_node_leader(h->node) == mg_node_self(h->node);
}

/* ------------------------------------------------------------------- the loop */

void
host_wake(world *w, sim_host *h, int64_t in_us)
{
	sim_event	e = {.at = w->now + in_us,.type = EVENT_ROUND,.a = h->index};

	if (!h->running || h->paused || (h->round_us != 0 && h->round_us <= e.at))
		return;
	h->round_us = e.at;
	world_push(w, &e);
}

void
host_feed(world *w, sim_host *h, mg_input *in)
{
	in->now_us = h->replica.now_us = host_time(w, h);
	rules_feed(w, h);
	renew_follow(h);			/* this step can end a renewed draft after it has sent an ACK */
	mg_replica_step(&h->replica, in);
}

static void
seeds_for(world *w, sim_host *h, char *to, size_t cap)
{
	size_t		len = 0;

	to[0] = '\0';
	for (int i = 0; i < w->n; i++)
		if (i != h->index)
			len += (size_t) snprintf(to + len, cap - len, "%s%s", len > 0 ? "," : "", w->hosts[i].address);
}

/* As the provider does it. */
static void
search_members(world *w, sim_host *h)
{
	char		seeds[HOSTS_MAX * 33];
	mg_input	in = {.type = MG_IN_ADDRESSES,.peer = -1,.slot = -1};

	seeds_for(w, h, seeds, sizeof(seeds));
	in.text = seeds;
	host_feed(w, h, &in);
}

static void
join(world *w, sim_host *h)
{
	char		seeds[HOSTS_MAX * 33];
	mg_input	in = {.type = MG_IN_JOIN,.peer = -1,.slot = -1,.up = h->wants_snapshot};

	seeds_for(w, h, seeds, sizeof(seeds));
	in.text = seeds;
	in.flags = branch_is_ordered(w, h);
	TRACE(w, h->index, "asks for admission at seqno %llu%s", (unsigned long long) h->delivered,
		  h->wants_snapshot ? ", with a snapshot" : "");
	host_feed(w, h, &in);
	h->join_us = w->now + 12 * SECOND;
	h->replica.again = true;
}

void
host_bootstrap(world *w, sim_host *h, bool force)
{
	h->wait_bootstrap = h->bootstrap_due = true;
	h->by_force = force;
	host_wake(w, h, 1);
}

/* In the next round it is told. */
void
host_desync(world *w, sim_host *h)
{
	h->desync_due = true;
	host_wake(w, h, 1);
}

static void
tell_desync(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_DESYNC,.peer = -1,.slot = -1};

	h->desync_due = false;
	turns_tell(w, h);
	in.flags = h->drained && h->role == MG_ROLE_DATA;	/* an arbitrator cannot be drained */
	in.up = h->desynced || h->donations > 0;
	in.seqno = h->pinned;
	host_feed(w, h, &in);
}

/*
 * Who fetches gets four pieces in a round trip.  These must hold more than what the
 * clients write meanwhile, or who has once fallen behind never catches up.
 */
static uint32_t
chunk_at_least(const world *w)
{
	int64_t		way_us = 0;

	for (int i = 0; i < w->n; i++)
		for (int j = 0; j < w->n; j++)
			if (w->latency[i][j] > way_us)
				way_us = w->latency[i][j];
	return (uint32_t) ((way_us + w->jitter_us / 2) / CHUNK_BYTE_US);
}

static void carry_out_all(world *w, sim_host *h);

/* In most seeds so little is done in one go that ordinary writesets take many rounds. */
static void
limits(const world *w, mg_node_config *c)
{
	uint64_t	r = mg_mix64(w->seed ^ UINT64_C(0x6c61726765));

	if (w->thin != NULL)
		c->ahead = true;
	if (r % 4 == 0 || w->thin != NULL)
		return;
	c->chunk_bytes = 48 + (uint32_t) (r >> 8) % 400;
	if (c->chunk_bytes < chunk_at_least(w))
		c->chunk_bytes = chunk_at_least(w);
	c->window_bytes = c->chunk_bytes * (1 + (uint32_t) (r >> 16) % 6);
	c->round_bytes = 1000 + (uint32_t) (r >> 24) % 2000;	/* a joiner must be faster than the clients */
	c->round_keys = 4 + (uint32_t) (r >> 40) % 60;
	c->draft_bytes = c->chunk_bytes + (uint32_t) (r >> 48) % 1500;
	c->recover_bytes = (uint32_t) (r >> 52) % 4000;
	c->ahead = r >> 63 != 0;
	if (mg_mix64(w->seed ^ UINT64_C(0x6c6f6e67)) % 2 != 0)
		c->long_bytes = c->draft_bytes + (uint32_t) (r >> 12) % 400;
	if (mg_mix64(w->seed ^ UINT64_C(0x626f6479)) % 2 != 0)
		c->body_bytes = c->draft_bytes + (uint32_t) (r >> 20) % 400;
}

/* With a longer interval than servers use, slow seeds batch their commits too. */
static int64_t
batch_us(const world *w)
{
	static const int64_t intervals[] = {0, 10 * MS, 20 * MS, 40 * MS};

	return w->thin != NULL || w->opt.sites ? 10 * MS : intervals[mg_mix64(w->seed ^ UINT64_C(0x6261746368)) % 4];
}

static void
node_make(world *w, sim_host *h)
{
	mg_node_config c;
	mg_gtid		position = {.uuid = w->uuid};

	memset(&c, 0, sizeof(c));
	c.role = h->role;
	c.segment = h->segment;
	c.weight = h->weight;
	c.quorum = (uint8_t) h->quorum;
	snprintf(c.name, sizeof(c.name), "%s", h->name);
	snprintf(c.cluster_name, sizeof(c.cluster_name), "sim");
	snprintf(c.address, sizeof(c.address), "%s", h->address);
	snprintf(c.sql_address, sizeof(c.sql_address), "%s", h->address);
	c.keepalive_us = 100 * MS;
	c.suspect_us = w->suspect_us;
	c.inactive_us = w->inactive_us;
	c.resend_us = 300 * MS;
	c.fetch_us = 10 * MS;
	c.batch_us = batch_us(w);
	c.compress = h->role == MG_ROLE_DATA;
	c.join_timeout_us = 10 * SECOND;
	c.fc_limit = w->fc_limit;
	c.fc_bytes = w->fc_bytes;
	c.fc_age_us = w->fc_age_us;
	limits(w, &c);
	fence_configure(w, &c);
	sites_configure(w, &c);
	confirm_configure(w, h, &c);
	renew_configure(w, &c);
	h->n_cores++;
	h->replica.recover_entries = (uint32_t) (mg_mix64(w->seed ^ UINT64_C(0x7265636f766572)) % 400);	/* 0: all that a server takes in */
	c.data_epoch = h->store.epoch;
	branch_configure(w, h, &c);
	position.seqno = h->delivered;
	c.uncommitted = h->delivered - h->store.committed;
	if (h->role == MG_ROLE_ARBITRATOR || h->store.empty)
	{
		memset(&position, 0, sizeof(position));
		c.uncommitted = 0;
	}
	machine_attach(h);
	if (!mg_replica_make(&h->replica, &c, &position, host_time(w, h)))
		sim_fail(w, "%s has no node: %s", h->name, h->replica.trouble);
	h->node = h->replica.node;
	locks_forget(w, h);
	h->state_seen = MG_STATE_OPEN;
	h->led_epoch = 0;
	h->desync_due = true;
	h->late_flush = 0;
}

/* One between the effects of a start, or of a busy round. */
static void
maybe_arm_crash(world *w, sim_host *h)
{
	h->crash_after = -1;
	if (w->faults && percent(w, 8))
	{
		h->crash_after = (int) rnd(w, 12);
		h->crash_how = (crash_kind) rnd(w, 3);
		h->restart_in_us = spread(w, 20 * MS, 2 * SECOND);
	}
}

/* In some seeds nodes start at another port, now and then all of them at once; settings say where everybody is now. */
static void
maybe_move(world *w, sim_host *h)
{
	uint64_t	seed = w->seed ^ UINT64_C(0x6d6f766573);

	if (!w->faults || mg_mix64(seed) % 4 != 0 || mg_mix64(seed ^ (h->life * UINT64_C(64) + (uint64_t) h->index)) % 2 != 0)
		return;
	snprintf(h->address, sizeof(h->address), "n%d:%d", h->index, 100 + (int) (++h->moves % 10000));
	w->sum.moves++;
	TRACE(w, h->index, "listens at %s from now on", h->address);
	for (int i = 0; i < w->n; i++)
		for (int p = 0; p < MG_PEERS_MAX; p++)
			if (w->hosts[i].conn[p].to == h->index)
				w->hosts[i].conn[p].moved = true;	/* nobody answers there any more */
}

void
host_start(world *w, sim_host *h)
{
	if (h->running)
		return;
	maybe_move(w, h);
	log_open(w, h);
	h->running = true;
	h->started_us = w->now;
	h->in_doubt = 0;
	h->has_lapsed = false;
	h->paused = false;
	h->evicted = h->leaving = h->needs_snapshot = false;
	h->join_us = 0;
	h->delivered = store_published(h);
	h->view_id = 0;
	for (mg_seqno s = h->log.last; s >= h->log.first && s > 0 && h->view_id == 0; s--)
		if (log_at(&h->log, s)->bytes[2] == MG_ENTRY_VIEW)
			h->view_id = s;
	node_make(w, h);
	rules_start(w, h);
	w->sum.restarts++;
	TRACE(w, h->index, "starts at seqno %llu, log %llu..%llu%s%s", (unsigned long long) h->delivered,
		  (unsigned long long) h->log.first, (unsigned long long) h->log.last,
		  h->log.damaged ? ", damaged" : "", h->have_saved ? "" : ", no identity");
	rules_feed(w, h);
	if (space_round(w, h))
		return;

	/* Also without an identity: the log is there, and who begins a cluster with these data goes on behind its end. */
	if ((mg_replica_restore(&h->replica) == MG_OK) != h->have_saved || !mg_replica_recover(&h->replica, h->delivered))
		sim_fail(w, "%s cannot read what it holds", h->name);
	w->sum.damaged_starts += h->log.damaged;
	mg_replica_start(&h->replica);
	apply_tell_differs(w, h);
	maybe_arm_crash(w, h);
	h->round_us = 0;
	host_wake(w, h, 1);
}

/* A new core over the same data: the cluster went on without the old one.  False: the process has ended instead. */
static bool
node_renew(world *w, sim_host *h)
{
	uint32_t	life = h->life;

	carry_out_all(w, h);
	if (h->life != life)
		return false;
	for (int c = 0; c < w->n_clients; c++)
		client_unknown(w, h, c);
	h->n_release = 0;			/* they were the old member's */
	h->n_ahead = h->n_held = h->n_outcomes = 0;
	h->delivered = h->store.committed;
	h->evicted = h->needs_snapshot = false;
	node_make(w, h);
	rules_start(w, h);
	rules_feed(w, h);

	if ((mg_replica_restore(&h->replica) == MG_OK) != h->have_saved)
		sim_fail(w, "%s cannot read what it has saved", h->name);
	TRACE(w, h->index, "a new node at seqno %llu", (unsigned long long) h->delivered);
	return true;
}

/* What its data stands at, by its own log: a member compares that with its own. */
void
host_rejoin(world *w, sim_host *h)
{
	if (!node_renew(w, h))
		return;
	if (h->wants_snapshot || h->role == MG_ROLE_ARBITRATOR || mg_replica_recover_end(&h->replica, h->delivered))
		join(w, h);
	else
		host_crash(w, h, CRASH_PROVIDER, SECOND);
}

/* As a provider does it, when all that was delivered is committed, or given up. */
static void
maybe_bootstrap(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_BOOTSTRAP,.peer = -1,.slot = -1,.up = h->by_force,.uuid = w->uuid};
	mg_node_state state = mg_node_get_state(h->node);
	bool		fits;

	if (h->by_force && h->store.stuck != 0)
	{
		apply_give_up(w, h);	/* nobody else can say what becomes of it: it comes again from the log */
		h->evicted = true;
	}
	if (h->store.n_pending > 0 || h->n_outcomes > 0)
		return;
	h->bootstrap_due = false;
	fits = mg_replica_log_fits(&h->replica, h->store.committed);
	TRACE(w, h->index, "bootstrap%s%s", h->by_force ? " by force" : "", fits ? "" : ", its log does not fit its data");
	if (state == MG_STATE_OPEN || h->evicted || (state == MG_STATE_NON_PRIMARY && !fits && h->by_force))
	{
		if (!node_renew(w, h))
			return;
		if (fits ? !mg_replica_recover(&h->replica, h->delivered) :
			(h->by_force || mg_node_self(h->node) == 0) && !mg_replica_empty_log(&h->replica))
		{
			host_crash(w, h, CRASH_PROVIDER, SECOND);
			return;
		}
	}
	in.flags = w->resumes != NULL ? MG_BOOTSTRAP_RESUMES : 0;
	host_feed(w, h, &in);
	h->replica.again = true;
}

static void
restart_call(world *w, int a, int life)
{
	if (!w->hosts[a].running && (int) w->hosts[a].life == life)
		host_start(w, &w->hosts[a]);
}

/* restart_in_us < 0: somebody else starts it again. */
void
host_crash(world *w, sim_host *h, crash_kind how, int64_t restart_in_us)
{
	static const char *const names[] = {"the provider ends", "killed", "power failure"};

	if (!h->running)
		return;
	TRACE(w, h->index, "%s (log written %llu flushed %llu last %llu, store %llu durable %llu)", names[how],
		  (unsigned long long) h->log.written, (unsigned long long) h->log.flushed,
		  (unsigned long long) h->log.last, (unsigned long long) h->store.committed,
		  (unsigned long long) h->store.durable);
	if (how == CRASH_PROVIDER)
		w->sum.provider_ends++;
	else if (how == CRASH_KILL)
		w->sum.kills++;
	else
		w->sum.power_failures++;
	mg_replica_drop(&h->replica);
	h->node = NULL;
	machine_close(h);
	h->running = h->paused = h->flushing = false;
	transfer_end_of(w, h);
	h->quiet = how == CRASH_POWER;
	h->round_us = 0;
	h->crash_after = -1;
	h->life++;
	h->alone_us = 0;
	h->wait_bootstrap = h->bootstrap_due = h->shuts_down = h->resumes = false;

	upload_drop(h, -1);
	h->n_ahead = h->n_held = h->n_outcomes = 0;
	/* The process's buffer is gone in any case. */
	h->part_len = 0;
	log_lose(w, h, h->log.written, false);
	if (how == CRASH_POWER)
	{
		mg_seqno	keep = h->log.flushed + rnd(w, h->log.written - h->log.flushed + 1);

		log_lose(w, h, keep, percent(w, 50));
	}
	store_restart(w, h, how);
	reads_crash(w, h, how);

	for (int i = 0; i < w->n; i++)
		for (int p = 0; p < MG_PEERS_MAX; p++)
			if (w->hosts[i].running && w->hosts[i].conn[p].to == h->index)
				host_wake(w, &w->hosts[i], between(w, 100, 3 * MS));
	if (restart_in_us >= 0)
		world_call(w, restart_in_us, restart_call, h->index, (int) h->life);
}

/* -------------------------------------------------------------------- effects */

/* What is seen of the views that get into its log. */
void
host_appended(world *w, sim_host *h, mg_seqno seqno)
{
	const sim_record *r = log_at(&h->log, seqno);
	sim_entry	entry;

	if (r->bytes[2] != MG_ENTRY_VIEW)
		return;
	entry_parse(w, r->bytes, r->len, &entry);
	if (entry.view != NULL)
	{
		h->view_id = seqno;
		if (entry.view->members_id == seqno || (host_leads(h) && entry.view->members_id > mg_node_delivered(h->node)))
			h->change_id = seqno;
		if (host_leads(h) && entry.view->members_id == seqno)
			check_needed(w, entry.view);	/* arbitrators may stand for it from now on */
		if (entry.view->joined != 0 && entry.view->left_how == MG_LEFT_NOBODY &&
			(entry.view->joined == mg_node_self(h->node) || host_leads(h)))
			plot_taken_in(w, h);
		TRACE(w, h->index, "append view %llu epoch %llu: %u members, %u joined, %u left (%u)", (unsigned long long) seqno,
			  (unsigned long long) entry.h.epoch, entry.view->n, entry.view->joined, entry.view->left, entry.view->left_how);
	}
	entry_free(&entry);
}

/* Returns false if the log cannot be read. */
static bool
deliver(world *w, sim_host *h, const mg_effect *e)
{
	sim_delivery d;
	sim_entry	entry;
	sim_record *r;

	if (e->seqno != h->delivered + 1)
		sim_fail(w, "%s is handed seqno %llu behind seqno %llu", h->name, (unsigned long long) e->seqno,
				 (unsigned long long) h->delivered);
	if (!log_has(&h->log, e->seqno))
		sim_fail(w, "%s is handed seqno %llu, which is not in its log", h->name, (unsigned long long) e->seqno);
	r = log_at(&h->log, e->seqno);
	if (r->bad)
		return false;
	h->delivered = e->seqno;
	if (e->draft != 0)
		draft_let_go(h, e->member, e->draft);
	entry_parse(w, r->bytes, r->len, &entry);
	check_delivery(w, h, e, r, &entry);
	if (r->bytes[2] == MG_ENTRY_VIEW && host_leads(h) && h->delivered == w->n_history &&
		w->history[e->seqno].e.view->left_how == MG_LEFT_SUSPECTED)
		plot_taken_out(w, h);

	memset(&d, 0, sizeof(d));
	d.seqno = e->seqno;
	d.kind = e->kind;
	d.client = -1;
	d.epoch = e->epoch;
	d.trx_id = entry.trx_id;
	d.hash = r->hash;
	d.passed = e->kind == MG_DELIVER_LOCAL || e->kind == MG_DELIVER_REMOTE;
	d.n_ops = entry.n_ops;
	memcpy(d.ops, entry.ops, sizeof(d.ops));
	entry_free(&entry);
	if (e->kind == MG_DELIVER_LOCAL)
	{
		d.client = e->slot;
		d.held_by = w->trx[d.trx_id].trial.on ? h->n_cores : 0;
		if (e->slot < w->n_clients)
			h->clients[e->slot].delivered = true;
	}
	store_deliver(w, h, &d);
	if (e->kind == MG_DELIVER_OUTCOME)
		apply_outcome(w, h, e);
	return true;
}

static void
answer(world *w, sim_host *h, bool ok, const char *text)
{
	TRACE(w, h->index, "answer: %s (%s)", text, ok ? "done" : "refused");
	if (h->wait_bootstrap)
	{
		h->wait_bootstrap = false;
		w->sum.bootstraps_refused += !ok;
		return;
	}
	if (h->leaving)
	{
		h->leaving = false;
		if (ok && strstr(mg_node_reason(h->node), "as its last member") != NULL)
		{
			/* While it waited for its turn the others went: it has to come back. */
			host_crash(w, h, CRASH_PROVIDER, SECOND);
		}
		else if (ok)
		{
			h->out = true;
			h->n_release = 0;
			w->sum.leaves++;
		}
		return;
	}
	if (ok)
	{
		w->sum.joins++;
		h->join_us = 0;
		return;
	}
	w->sum.join_refusals++;
	h->join_us = w->now + SECOND;
}

/* The core cannot join with the data that is here. */
static void
needs_snapshot(world *w, sim_host *h, bool nothing_lost, const char *text)
{
	TRACE(w, h->index, "needs a snapshot: %s", text);
	if (!nothing_lost && !h->store.orphan && !w->has_void_outcome && !check_may_be_inconsistent(w))
		sim_fail(w, "%s is refused: %s", h->name, text);
	h->needs_snapshot = true;
	h->leaving = false;
	h->join_us = w->now + between(w, 0, 200 * MS);
	host_wake(w, h, 1);
}

/* The owner's part of an effect; false if the process has ended with it. */
static bool
on_effect(void *arg, const mg_effect *e, const char *text, const char *hint)
{
	sim_host   *h = arg;
	world	   *w = machine_world();
	uint32_t	life = h->life;

	(void) hint;
	if (h->crash_after >= 0 && h->crash_after-- == 0)
	{
		w->sum.mid_effect_crashes++;
		TRACE(w, h->index, "ends between two effects");
		host_crash(w, h, h->crash_how, h->restart_in_us);
		return false;
	}
	rules_effect(w, h, e, (const uint8_t *) text);
	switch (e->type)
	{
		case MG_FX_NONE:
		case MG_FX_CONNECT:
		case MG_FX_DISCONNECT:
		case MG_FX_SAVE:
		case MG_FX_BODY:
		case MG_FX_FLUSH:
			break;
		case MG_FX_SEND:
			thin_frame_sent(w, h, e);
			break;
		case MG_FX_TRUNCATE:
			h->cuts_for = e->epoch;
			break;
		case MG_FX_STATE:
			if (host_is(h, MG_STATE_INCONSISTENT))
				check_gone(w, h->identity);	/* its data is of no use to the others */
			break;
		case MG_FX_APPEND:
			if (h->role == MG_ROLE_ARBITRATOR)
				sim_fail(w, "the arbitrator %s is told to append seqno %llu", h->name, (unsigned long long) e->seqno);
			break;
		case MG_FX_RESET_LOG:
			h->cuts_for = 0;
			store_flush(w, h);	/* the log that could bring it back goes */
			break;
		case MG_FX_READ_LOG:
			w->sum.log_reads++;
			break;
		case MG_FX_DELIVER:
			if (!deliver(w, h, e))
				host_crash(w, h, CRASH_PROVIDER, SECOND);
			break;
		case MG_FX_VERDICT:
			client_verdict(w, h, e->slot, e->verdict, e->seqno);
			break;
		case MG_FX_UNKNOWN:
			client_unknown(w, h, e->slot);
			break;
		case MG_FX_REFUSED:
			confirm_refused(w, h, e);
			client_refused(w, h, e->slot);
			break;
		case MG_FX_SHOWN:
			confirm_shown(w, h, e->slot);
			draft_shown(w, h, e->slot);
			break;
		case MG_FX_AHEAD:
			draft_ahead(w, h, e, (const uint8_t *) text);
			break;
		case MG_FX_EVICTED:
			w->sum.evictions++;
			TRACE(w, h->index, "evicted");
			if (e->ok)
			{
				h->resumes = true;
				break;
			}
			lie_check_end(w, h);
			if (w->log_limit > 0 && (strstr(mg_node_reason(h->node), "log reaches back") != NULL ||
									 strstr(mg_node_reason(h->node), "advanced too far") != NULL))
				check_gone(w, h->identity);	/* what the limit has done */
			h->evicted = true;
			h->leaving = false;
			h->join_us = w->now + between(w, 0, SECOND);
			break;
		case MG_FX_SNAPSHOT:
			needs_snapshot(w, h, e->ok, text);
			break;
		case MG_FX_ANSWER:
			answer(w, h, e->ok, text);
			break;
		case MG_FX_LOCKS:
			locks_answer(w, h, text, e->len);
			break;
		case MG_FX_DIRECT:
			resume_receive(w, h, text, e->len);
			space_receive(w, h, text, e->len);
			break;
		case MG_FX_LOG:
			TRACE(w, h->index, "%s", text);
			w->sum.doubts += strstr(text, "reports that this disk is an old copy") != NULL;
			if (!w->has_liar && strstr(text, "came with the key of") != NULL)
				sim_fail(w, "%s refuses what was meant well: %s", h->name, text);
			break;
	}
	return h->life == life;
}

/* What cannot be done ends the process. */
static void
carry_out_all(world *w, sim_host *h)
{
	uint32_t	life = h->life;

	rules_round(w, h);
	if (!mg_replica_carry_out(&h->replica) && h->life == life)
	{
		TRACE(w, h->index, "%s fails", h->replica.trouble);
		host_crash(w, h, CRASH_PROVIDER, SECOND);
	}
}

/* ---------------------------------------------------------------------- a round */

/* Its own way in, as a restarted server's settings say. */
static void
maybe_join(world *w, sim_host *h)
{
	mg_node_state state = mg_node_get_state(h->node);
	bool		is_out = state == MG_STATE_OPEN || state == MG_STATE_INCONSISTENT || h->evicted || h->needs_snapshot;

	if (is_out)
		apply_give_up(w, h);
	if (h->bootstrap_due)
	{
		maybe_bootstrap(w, h);
		return;
	}
	if (is_out && (state == MG_STATE_INCONSISTENT || h->store.differs) && !h->wants_snapshot)
	{
		if (!check_may_be_inconsistent(w) && !h->store.differs)
			sim_fail(w, "%s is inconsistent: %s", h->name, mg_node_reason(h->node));
		h->wants_snapshot = true;
		h->join_us = w->now + between(w, 0, 2 * SECOND);	/* its operator has it rebuilt */
	}
	if (h->out || h->shuts_down || h->wait_bootstrap || h->store.n_pending > 0 || w->now < h->join_us || h->transfer != 0)
		return;
	if (h->needs_snapshot)
		transfer_begin(w, h);
	else if (h->evicted || state == MG_STATE_INCONSISTENT || state == MG_STATE_OPEN)
		host_rejoin(w, h);
}

static void
schedule_next(world *w, sim_host *h)
{
	int64_t		next = mg_node_patience_us(h->node, IDLE_US);
	int64_t		client = clients_next(w, h);

	if (mg_node_wants_tick(h->node) || next < w->tick_us)
		next = w->tick_us;
	if (client > 0 && client - w->now < next)
		next = client - w->now;
	if (h->store.n_pending > 0 && h->store.stuck == 0 && !h->store.differs && h->store.commit_us - w->now < next &&
		h->store.pending[h->store.head].held_until == 0)
		next = h->store.commit_us - w->now;
	if (h->replica.again || h->replica.fx.n > 0 || mg_node_has_more(h->node) || next < 1)
		next = 1 + (int64_t) rnd(w, 20);
	host_wake(w, h, next);
}

/* Of a log that has been cut since: news that waited meanwhile, as where a flusher sends messages. */
static void
tell_late_flush(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_FLUSHED,.peer = -1,.slot = -1,.seqno = h->late_flush,.generation = h->late_generation};

	if (h->late_flush == 0)
		return;
	host_feed(w, h, &in);
	h->late_flush = percent(w, 80) ? h->late_flush : 0;
}

/* In every fourth run, the extension of one host or of all is updated after some seconds. */
static bool
is_updated(const world *w, const sim_host *h)
{
	uint64_t	choice = mg_mix64(w->seed ^ UINT64_C(0x75706461746564));

	return choice % 4 == 0 && ((choice & 4) != 0 || h == &w->hosts[(choice >> 8) % 3]) &&
		w->now >= (int64_t) ((choice >> 16) % 8) * SECOND;
}

void
host_round(world *w, sim_host *h)
{
	mg_input	in = {.peer = -1,.slot = -1};
	uint32_t	life = h->life;
	int			turn = (int) rnd(w, 3);

	h->round_us = 0;
	if (!h->running || h->paused || branch_stray_round(w, h) || space_round(w, h))
		return;
	mg_replica_begin(&h->replica, host_time(w, h));
	apply_outcomes(w, h);
	store_advance(w, h);
	in.type = MG_IN_COMMITTED;
	in.seqno = h->store.committed;
	in.up = (mg_mix64(w->seed ^ UINT64_C(0x6170706c696564)) + (uint64_t) (w->now / SECOND)) % 4 == 0;	/* now and then a client waits for all */
	host_feed(w, h, &in);
	in.up = false;
	in.type = MG_IN_STORED;
	in.seqno = h->store.durable;
	in.up = h->stored_awaited;
	host_feed(w, h, &in);
	in.up = h->stored_awaited = false;
	in.type = MG_IN_SEEN;
	in.last_seen = clients_seen(w, h);
	in.up = is_updated(w, h);
	host_feed(w, h, &in);
	in.up = false;
	in.last_seen = 0;
	apply_tell(w, h);

	for (int k = 0; k < 3; k++)
		switch ((turn + k) % 3)
		{
			case 0:
				mg_replica_take_frames(&h->replica);
				break;
			case 1:
				uploads_advance(w, h);
				streams_advance(w, h);
				drafts_advance(w, h);
				if (h->role == MG_ROLE_DATA)
					clients_act(w, h);
				break;
			case 2:
				tell_late_flush(w, h);
				if (h->role == MG_ROLE_DATA && !mg_replica_take_flush(&h->replica))
					sim_fail(w, "%s: %s fails", h->name, h->replica.trouble);
				break;
		}
	if (mg_replica_tick(&h->replica) && mg_replica_searches(&h->replica))
		search_members(w, h);
	reads_take_tickets(w, h);
	locks_take(w, h);
	mg_replica_end(&h->replica);
	renew_check(w, h);
	reads_publish(w, h);
	locks_publish(w, h);
	guards_publish(w, h);
	if (h->desync_due)
		tell_desync(w, h);
	carry_out_all(w, h);
	if (h->life != life || !h->running)
		return;
	store_publish(w, h);
	if (h->resumes)
	{
		host_crash(w, h, CRASH_PROVIDER, spread(w, 20 * MS, SECOND));
		return;
	}
	check_host(w, h);
	log_recycle(w, h);			/* before a new node is made: its disk still says who it was, and needs the log for that */
	maybe_join(w, h);
	if (h->life == life && h->running)
		schedule_next(w, h);
}

/* ------------------------------------------------------------------------- life */

void
host_init(world *w, int i)
{
	sim_host   *h = &w->hosts[i];

	h->index = i;
	h->crash_after = -1;
	h->log.first = 1;
	h->clock_us = (int64_t) rnd(w, 1000) * SECOND + SECOND;
	h->clock_rate = 1000;
	h->weight = 1;
	h->out = true;
	snprintf(h->name, sizeof(h->name), "n%d", i);
	snprintf(h->address, sizeof(h->address), "n%d:100", i);
	if (w->opt.journals != NULL)
	{
		snprintf(h->journal, sizeof(h->journal), "%s/n%d", w->opt.journals, i);
		h->replica.journal_path = h->journal;
	}
	h->replica.fetch_bytes = FETCH_BYTES;
	h->replica.on_effect = on_effect;
	h->replica.arg = h;
	machine_close(h);
}

void
host_free(sim_host *h)
{
	mg_replica_free(&h->replica);
	machine_close(h);
	free(h->inbox);
	log_empty(&h->log);
	free(h->log.ring);
	mg_free(h->part);
	mg_log_bodies_drop((mg_log *) h);
	mg_free(h->outcomes);
	upload_free(h);
	mg_free(h->saved);
	transfer_free(h);
	free(h->store.pending);
	mg_free(h->store.aside);
}
