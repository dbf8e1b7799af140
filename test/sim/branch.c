/*
 * Branches: a bootstrap is forced beside a majority that lives or returns, and an operator moves
 * nodes from one branch to another.
 *
 * check.c follows one history, that of the main branch.  The fault takes a host out of it, like
 * one that has lost its disk, and runs a second core with that host's data, name, key and address.
 * This stray is bootstrapped by force and has no clients.  When it ends, the host starts as usual,
 * with data of the stray's branch.
 *
 * What must hold:
 *	- No host changes its branch without the operator's consent.
 *	- A host delivers and votes only among hosts of its own branch.
 *	- The stray stays a primary component of its own, and nobody reads its log.
 *	- No host is told that its disk was rolled back unless that is true.
 */
#include "sim/rules.h"

#define OPERATOR_LOOKS_US	(100 * MS)
#define STRAY_ROUND_US		(20 * MS)

typedef struct host_branch
{
	mg_branch	on;				/* what its data says, or an arbitrator's saved state */
	mg_branch	copied;			/* the same for the old copy of its disk */
	bool		consents;		/* it may change to the main branch */
	bool		copy_consents;	/* the node saves the consent, so a copy of its disk has it too */
	bool		ordered;		/* ... because the operator tells it to join */
} host_branch;

struct sim_branches
{
	host_branch hosts[HOSTS_MAX];
	mg_branch	main;
	bool		any;			/* a forced branch has existed */

	mg_node    *stray;			/* NULL: there is none */
	sim_host   *stray_host;
	uint64_t	stray_epoch;
	int64_t		announced_us;
	mg_effects	fx;
};

static host_branch *
at(const world *w, const sim_host *h)
{
	return &w->branches->hosts[h->index];
}

mg_branch
branch_of(const world *w, const sim_host *h)
{
	return h->role == MG_ROLE_DATA ? at(w, h)->on : (mg_branch) {0};
}

bool
branch_is_main(const world *w, const sim_host *h)
{
	return at(w, h)->on.id == w->branches->main.id;
}

bool
branch_is_ordered(const world *w, const sim_host *h)
{
	return at(w, h)->ordered;
}

/* ---- the operator ---- */

static bool
is_told_how(const sim_host *h)
{
	return strstr(mg_node_reason(h->node), "to move it to the running branch") != NULL;
}

void
branch_consent(world *w, sim_host *h)
{
	TRACE(w, h->index, "the operator moves it to the main branch");
	w->sum.consents++;
	at(w, h)->consents = true;
	if (h->role == MG_ROLE_ARBITRATOR)
	{
		host_crash(w, h, CRASH_KILL, 20 * MS);
		h->have_saved = false;
		return;
	}
	at(w, h)->ordered = true;
	h->evicted = true;
	h->join_us = 0;
	host_wake(w, h, 1);
}

/* The operator knows which branch counts, and acts only where a node's reason says so. */
static void
operator_looks(world *w, int a, int b)
{
	struct sim_branches *s = w->branches;

	world_call(w, OPERATOR_LOOKS_US, operator_looks, a, b);
	for (int i = 0; i < w->n && s->any; i++)
	{
		sim_host   *h = &w->hosts[i];
		host_branch *x = at(w, h);

		if (x->on.id != s->main.id && !x->ordered && h->running && !h->paused && !h->out &&
			!h->leaving && !h->wait_bootstrap && h != s->stray_host && is_told_how(h) &&
			percent(w, w->faults ? 5 : 50))
			branch_consent(w, h);
	}
}

void
branch_begin(world *w)
{
	w->branches = mg_alloc(sizeof(*w->branches));
	world_call(w, SECOND, operator_looks, 0, 0);	/* the world begins then */
}

void
branch_end(world *w)
{
	if (w->branches == NULL)
		return;
	mg_node_free(w->branches->stray);
	mg_effects_free(&w->branches->fx);
	mg_free(w->branches);
}

/* ---- disks ---- */

static void
change(world *w, const sim_host *h, const mg_branch *to, bool is_unbound)
{
	host_branch *x = at(w, h);

	if (to->id == x->on.id)
		return;
	if (!is_unbound && (!x->consents || to->id != w->branches->main.id))
		sim_fail(w, "%s changes from branch %s to branch %s without the operator's consent",
				 h->name, mg_branch_name_of(x->on.id).text, mg_branch_name_of(to->id).text);
	w->sum.companions += !is_unbound && !x->ordered && !h->wait_bootstrap;
	x->on = *to;
	x->consents = x->ordered = false;
}

/* The operator's forced bootstrap also covers the members that run and hold nothing more. */
static void
main_branch_begins(world *w, sim_host *h, const mg_branch *branch)
{
	struct sim_branches *s = w->branches;

	if (branch->parent != at(w, h)->on.id || branch->seqno < h->store.committed)
		sim_fail(w, "%s begins a branch with a wrong parent or seqno", h->name);
	s->main = *branch;
	s->any = true;
	for (int i = 0; i < w->n; i++)
	{
		const sim_host *o = &w->hosts[i];

		if (o->running && mg_node_self(o->node) != 0 && o->store.committed <= branch->seqno)
			at(w, o)->consents = true;
	}
	at(w, h)->consents = true;
}

/* The owner records the core's branch before it saves the state. */
void
branch_saves(world *w, sim_host *h)
{
	const mg_branch *now = mg_node_branch(h->node);
	mg_uuid		uuid;
	bool		is_unbound = h->role == MG_ROLE_ARBITRATOR &&
		(!h->have_saved || !mg_state_cluster(h->saved, h->saved_len, &uuid) ||
		 mg_uuid_is_zero(&uuid));

	if (h->wait_bootstrap && h->by_force && now->id != at(w, h)->on.id)
		main_branch_begins(w, h, now);
	change(w, h, now, is_unbound);
}

bool
branch_may_donate(const world *w, const sim_host *h, const sim_host *donor)
{
	return at(w, donor)->on.id == mg_node_offer_branch(h->node)->id;
}

void
branch_transferred(world *w, const sim_host *h, const sim_host *donor)
{
	change(w, h, &at(w, donor)->on, h->store.empty);
}

void
branch_disk(world *w, const sim_host *h, branch_disk_event event)
{
	host_branch *x = at(w, h);

	if (event == BRANCH_DISK_COPIED)
	{
		x->copied = x->on;
		x->copy_consents = x->consents;
	}
	else
	{
		x->consents = x->consents || (event == BRANCH_DISK_RESTORED && x->copy_consents);
		x->on = event == BRANCH_DISK_RESTORED ? x->copied : (mg_branch) {0};
		x->ordered = false;
	}
}

/* ---- what hosts say and do ---- */

void
branch_not_member(world *w, const sim_host *h, mg_reader *r, int to)
{
	const sim_host *whom = to >= 0 ? &w->hosts[to] : NULL;

	if (mg_read_u8(r) != MG_NO_MEMBER_ROLLED_BACK || whom == NULL)
		return;
	(void) mg_read_u64(r);
	if (mg_read_u32(r) == whom->identity && !is_excused(whom) && !whom->restored)
		sim_fail(w, "%s says that the disk of %s was rolled back", h->name, whom->name);
}

void
branch_delivers(world *w, const sim_host *h, mg_seqno seqno)
{
	const mg_branch *main = &w->branches->main;

	if (at(w, h)->on.id != main->id && seqno > main->seqno)
		sim_fail(w, "%s is on branch %s, and delivers seqno %llu of the main branch", h->name,
				 mg_branch_name_of(at(w, h)->on.id).text, (unsigned long long) seqno);
}

/* Whoever counts in a quorum of this host is on its branch. */
void
branch_check_host(world *w, const sim_host *h)
{
	for (int k = 0; k < MG_PEERS_MAX && w->branches->any && host_leads(h); k++)
	{
		const mg_peer *p = &h->node->peers[k];
		int			i = p->kind == MG_PEER_MEMBER && p->acked ? world_host_of(w, p->address) : -1;
		const mg_node *other = i >= 0 && w->hosts[i].running ? w->hosts[i].node : NULL;

		if (other != NULL && other->config.incarnation == p->incarnation &&
			mg_node_branch(other)->id != mg_node_branch(h->node)->id)
			sim_fail(w, "%s counts %s, which is on another branch", h->name, w->hosts[i].name);
	}
}

/* ---- the stray ---- */

static void
stray_step(world *w, mg_input in)
{
	in.now_us = host_time(w, w->branches->stray_host);
	mg_node_step(w->branches->stray, &in, &w->branches->fx);
}

static void
stray_link(void *arg, int peer, bool up)
{
	stray_step(arg, (mg_input) {.type = MG_IN_LINK,.peer = peer,.up = up});
}

/* Its log and its data take everything at once. */
static void
stray_carries_out(world *w, sim_host *h)
{
	struct sim_branches *s = w->branches;

	for (size_t k = 0; k < s->fx.n; k++)
	{
		const mg_effect *e = &s->fx.list[k];
		const char *bytes = (const char *) s->fx.bytes.data + e->at;

		if (e->type == MG_FX_CONNECT &&
			mg_transport_connect(h->replica.transport, e->peer, bytes) != MG_OK)
			sim_fail(w, "the stray at %s cannot connect", h->name);
		else if (e->type == MG_FX_DISCONNECT)
			mg_transport_disconnect(h->replica.transport, e->peer);
		else if (e->type == MG_FX_SEND)
			(void) mg_transport_send_many(h->replica.transport, e->peers, bytes, e->len);
		else if (e->type == MG_FX_LOG)
			TRACE(w, h->index, "stray: %s", bytes);
		else if (e->type == MG_FX_READ_LOG)
			sim_fail(w, "a node of another branch reads the log of the stray at %s", h->name);
	}
	mg_effects_reset(&s->fx);
	stray_step(w, (mg_input) {.type = MG_IN_FLUSHED,.seqno = mg_node_held(s->stray),
			   .generation = s->stray->generation});
	stray_step(w, (mg_input) {.type = MG_IN_COMMITTED,.seqno = mg_node_delivered(s->stray)});
}

/* A node without data, or one that was told to join, may take any branch.  None is sent there. */
static void
stray_takes_frames(world *w, sim_host *h)
{
	const void *bytes;
	size_t		len;

	while (mg_transport_receive(h->replica.transport, &bytes, &len))
	{
		const mg_known_peer *from = mg_transport_sender(h->replica.transport);
		const sim_host *sender = &w->hosts[h->inbox[h->n_read - 1]->from];

		if (len < MG_FRAME_HEADER_BYTES || at(w, sender)->consents ||
			mg_load_u64((const uint8_t *) bytes + 24) == w->branches->stray->name_hash)
			continue;
		w->sum.stray_frames++;
		stray_step(w, (mg_input) {.type = MG_IN_RECEIVE,.bytes = bytes,.len = len,
				   .text = from->name,.up = from->role == MG_ROLE_ARBITRATOR});
	}
}

static void
stray_announces(world *w)
{
	char		all[HOSTS_MAX * 33];
	size_t		len = 0;

	w->branches->announced_us = w->now;
	for (int i = 0; i < w->n; i++)
		len += (size_t) snprintf(all + len, sizeof(all) - len, "%s,", w->hosts[i].address);
	stray_step(w, (mg_input) {.type = MG_IN_ADDRESSES,.text = all});
}

bool
branch_stray_round(world *w, sim_host *h)
{
	struct sim_branches *s = w->branches;

	if (h != s->stray_host)
		return false;
	stray_takes_frames(w, h);
	mg_transport_links(h->replica.transport, stray_link, w);
	if (w->now - s->announced_us >= SECOND)
		stray_announces(w);
	stray_step(w, (mg_input) {.type = MG_IN_TICK});
	stray_step(w, (mg_input) {.type = MG_IN_ROUND_END});
	stray_carries_out(w, h);
	if (mg_node_self(s->stray) == 0 || mg_node_leader(s->stray) != mg_node_self(s->stray) ||
		mg_node_epoch(s->stray) != s->stray_epoch || s->stray->latest.n != 1)
		sim_fail(w, "the stray at %s is disturbed by another branch: %s", h->name,
				 mg_node_reason(s->stray));
	if (!w->faults)
		host_crash(w, h, CRASH_KILL, h->gone ? -1 : 20 * MS);
	else
		host_wake(w, h, STRAY_ROUND_US);
	return true;
}

void
branch_end_of(world *w, const sim_host *h)
{
	struct sim_branches *s = w->branches;

	if (h != s->stray_host)
		return;
	mg_node_free(s->stray);
	mg_effects_reset(&s->fx);
	s->stray = NULL;
	s->stray_host = NULL;
}

static void
stray_stops(world *w, int host, int life)
{
	if ((int) w->hosts[host].life == life)
		host_crash(w, &w->hosts[host], CRASH_KILL, 20 * MS);
}

void
branch_force(world *w, sim_host *h)
{
	struct sim_branches *s = w->branches;
	mg_node_config config;
	mg_gtid		position = {.uuid = w->uuid};

	if (s->stray != NULL || !h->running || h->role != MG_ROLE_DATA || h->out || h->destroyed ||
		h->store.empty || h->store.differs || h->store.durable == 0 ||
		!check_may_miss(w, h))
		return;
	host_crash(w, h, CRASH_KILL, -1);
	TRACE(w, h->index, "its data is bootstrapped by force, beside the others");
	w->sum.strays++;
	check_destroyed(w, h);
	check_log_lost(w, h);
	log_empty(&h->log);
	h->log.damaged = h->have_saved = false;
	h->identity = 0;
	host_start(w, h);			/* for its address and links; that core gets no input */

	config = h->node->config;
	config.incarnation = mg_mix64(config.incarnation) | 1;
	position.seqno = h->store.committed;
	s->stray = mg_node_new(&config, &position, host_time(w, h));
	s->stray_host = h;
	s->any = true;
	stray_step(w, (mg_input) {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid});
	s->stray_epoch = mg_node_epoch(s->stray);
	if (mg_node_branch(s->stray)->id == at(w, h)->on.id)
		sim_fail(w, "the forced bootstrap of %s begins no branch", h->name);
	at(w, h)->on = *mg_node_branch(s->stray);
	at(w, h)->consents = at(w, h)->ordered = false;
	h->wants_snapshot = h->wants_snapshot || percent(w, 30);
	world_call(w, between(w, SECOND, 8 * SECOND), stray_stops, h->index, (int) h->life);
}
