/*
 * Branches: a bootstrap is forced beside a majority that lives or returns, and an operator moves
 * nodes from one branch to another.
 *
 * check.c follows one history, that of the main branch.  The fault takes a host out of it, like
 * one that has lost its disk, and runs a second core with that host's data, name, key and address.
 * This stray is bootstrapped by force and has no clients.  When it ends, the host starts as usual,
 * with data of the stray's branch.
 *
 * Some seeds end with a split (branch_split_scene).  Up to two strays, forced as members or as
 * copies, then meet the main branch and each other, and all of them restart.  A single copy can
 * have a new key, so that it gets only refusals.
 *
 * What must hold:
 *	- No host changes its branch without the operator's consent.
 *	- A host delivers and votes only among hosts of its own branch.
 *	- The stray stays a primary component of its own, and nobody reads its log.
 *	- No host is told that its disk was rolled back unless that is true.
 *	- Of the branches in contact, at most one accepts writes.  Only a higher one closes another.
 *	- A closed branch stays closed, also on a member that was down when it was closed.
 */
#include "sim/rules.h"

#include "core/copy.h"

#define OPERATOR_LOOKS_US	(100 * MS)
#define STRAY_ROUND_US		(20 * MS)
#define SPLIT_PERCENT		25
#define NEW_KEY_PERCENT		25	/* of the splits */

typedef struct host_branch
{
	mg_branch	on;				/* what its data says, or an arbitrator's saved state */
	mg_branch	copied;			/* the same for the old copy of its disk */
	mg_other_branch superseded_by;	/* what its data says */
	mg_other_branch copy_superseded_by;
	bool		consents;		/* it may change to the main branch */
	bool		copy_consents;	/* the node saves the consent, so a copy of its disk has it too */
	bool		ordered;		/* ... because the operator tells it to join */
} host_branch;

/* The ranks of a split, in ascending order.  Strays of one rank are siblings. */
typedef enum split_rank
{
	RANK_COPY = -1,
	RANK_MAIN,
	RANK_MEMBER
} split_rank;

typedef struct stray
{
	world	   *w;
	sim_host   *host;
	mg_node    *node;			/* NULL: the host runs its own node, or is down */
	split_rank	rank;
	uint64_t	epoch;			/* of its bootstrap; 0 after a restart */
	int64_t		announced_us;
	mg_effects	fx;
	mg_buf		saved;
} stray;

struct sim_branches
{
	host_branch hosts[HOSTS_MAX];
	mg_branch	main;
	bool		any;			/* a forced branch has existed */

	stray		strays[HOSTS_MAX];
	bool		is_split;
	bool		main_is_closed; /* all of its running members have known that */
};

static host_branch *
at(const world *w, const sim_host *h)
{
	return &w->branches->hosts[h->index];
}

static stray *
stray_at(const world *w, const sim_host *h)
{
	return &w->branches->strays[h->index];
}

void
branch_configure(const world *w, const sim_host *h, mg_node_config *config)
{
	if (h->role != MG_ROLE_DATA)
		return;
	config->branch = at(w, h)->on;
	config->superseded_by = at(w, h)->superseded_by;
}

static bool
is_closed(const world *w, const sim_host *h)
{
	return at(w, h)->superseded_by.address[0] != '\0';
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
	for (int i = 0; i < w->n && s->any && !s->is_split; i++)
	{
		sim_host   *h = &w->hosts[i];
		host_branch *x = at(w, h);

		if (x->on.id != s->main.id && !x->ordered && h->running && !h->paused && !h->out &&
			!h->leaving && !h->wait_bootstrap && stray_at(w, h)->node == NULL && is_told_how(h) &&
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
	for (stray *s = w->branches->strays; s < w->branches->strays + HOSTS_MAX; s++)
	{
		mg_node_free(s->node);
		mg_effects_free(&s->fx);
		mg_buf_free(&s->saved);
	}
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

/* Compares two hosts of a split, without the core's rules. */
static bool
ranks_above(const world *w, const sim_host *h, const sim_host *other)
{
	if (stray_at(w, h)->rank != stray_at(w, other)->rank)
		return stray_at(w, h)->rank > stray_at(w, other)->rank;
	return at(w, h)->on.id > at(w, other)->on.id;
}

static void
record_superseder(world *w, const sim_host *h, const mg_node *node)
{
	const mg_other_branch *by = mg_node_superseded_by(node);
	bool		may_be_closed = !w->branches->is_split && !branch_is_main(w, h);

	for (const sim_host *o = w->hosts; o < w->hosts + w->n && by != NULL; o++)
		if (w->branches->is_split && at(w, o)->on.id == by->branch.id && ranks_above(w, o, h))
			may_be_closed = true;

	/* Only the main branch can refuse a new key, and a refusal does not name it. */
	if (by != NULL && !may_be_closed && !h->has_new_key)
		sim_fail(w, "%s is closed by branch %s, which must rank lower", h->name,
				 mg_branch_name_of(by->branch.id).text);
	w->sum.closed_hosts += by != NULL && !is_closed(w, h);
	at(w, h)->superseded_by = by != NULL ? *by : (mg_other_branch) {0};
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
	record_superseder(w, h, h->node);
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
	at(w, h)->superseded_by = at(w, donor)->superseded_by;
}

void
branch_disk(world *w, const sim_host *h, branch_disk_event event)
{
	host_branch *x = at(w, h);

	if (event == BRANCH_DISK_COPIED)
	{
		x->copied = x->on;
		x->copy_superseded_by = x->superseded_by;
		x->copy_consents = x->consents;
	}
	else
	{
		x->consents = x->consents || (event == BRANCH_DISK_RESTORED && x->copy_consents);
		x->on = event == BRANCH_DISK_RESTORED ? x->copied : (mg_branch) {0};
		x->superseded_by = event == BRANCH_DISK_RESTORED ? x->copy_superseded_by :
			(mg_other_branch) {0};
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

/* Would the owner let this host's clients write? */
static bool
accepts_writes(const world *w, const sim_host *h)
{
	const mg_node *node = stray_at(w, h)->node != NULL ? stray_at(w, h)->node : h->node;

	return h->running && h->role == MG_ROLE_DATA && mg_state_is_synced(mg_node_get_state(node)) &&
		mg_node_superseded_by(node) == NULL;
}

void
branch_check_host(world *w, const sim_host *h)
{
	if (w->branches->main_is_closed && accepts_writes(w, h))
		sim_fail(w, "%s accepts writes, although its branch was closed", h->name);

	/* Each node that counts in a quorum of this host is on its branch. */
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

/* ---- strays ---- */

static void
stray_step(stray *s, mg_input in)
{
	in.now_us = host_time(s->w, s->host);
	mg_node_step(s->node, &in, &s->fx);
}

static void
stray_link(void *arg, int peer, bool up)
{
	stray_step(arg, (mg_input) {.type = MG_IN_LINK,.peer = peer,.up = up});
}

/* Its log and its data take everything at once. */
static void
stray_carries_out(stray *s)
{
	world	   *w = s->w;
	sim_host   *h = s->host;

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
		else if (e->type == MG_FX_SAVE)
		{
			record_superseder(w, h, s->node);
			mg_buf_reset(&s->saved);
			mg_buf_put(&s->saved, bytes, e->len);
		}
	}
	mg_effects_reset(&s->fx);
	stray_step(s, (mg_input) {.type = MG_IN_FLUSHED,.seqno = mg_node_held(s->node),
			   .generation = s->node->generation});
	stray_step(s, (mg_input) {.type = MG_IN_COMMITTED,.seqno = mg_node_delivered(s->node)});
}

/* A node without data, or one that was told to join, may take any branch.  None is sent there. */
static void
stray_takes_frames(stray *s)
{
	world	   *w = s->w;
	sim_host   *h = s->host;
	const void *bytes;
	size_t		len;

	while (mg_transport_receive(h->replica.transport, &bytes, &len))
	{
		const mg_known_peer *from = mg_transport_sender(h->replica.transport);
		const sim_host *sender = &w->hosts[h->inbox[h->n_read - 1]->from];

		if (len < MG_FRAME_HEADER_BYTES || at(w, sender)->consents ||
			mg_load_u64((const uint8_t *) bytes + 24) == s->node->name_hash)
			continue;
		w->sum.stray_frames++;
		stray_step(s, (mg_input) {.type = MG_IN_RECEIVE,.bytes = bytes,.len = len,
				   .text = from->name,.up = from->role == MG_ROLE_ARBITRATOR});
	}
}

static void
stray_announces(stray *s)
{
	char		all[HOSTS_MAX * 33];
	size_t		len = 0;

	s->announced_us = s->w->now;
	for (int i = 0; i < s->w->n; i++)
		len += (size_t) snprintf(all + len, sizeof(all) - len, "%s,", s->w->hosts[i].address);
	stray_step(s, (mg_input) {.type = MG_IN_ADDRESSES,.text = all,.flags = MG_ADDRESSES_OF_PARENT});
}

bool
branch_stray_round(world *w, sim_host *h)
{
	stray	   *s = stray_at(w, h);
	int			peer;

	if (s->node == NULL)
		return false;
	stray_takes_frames(s);
	mg_transport_links(h->replica.transport, stray_link, s);
	while ((peer = mg_transport_next_refusal(h->replica.transport)) >= 0)
		stray_step(s, (mg_input) {.type = MG_IN_LINK,.peer = peer,
				   .flags = MG_LINK_REFUSED_BY_PRIMARY});
	if (w->now - s->announced_us >= SECOND)
		stray_announces(s);
	stray_step(s, (mg_input) {.type = MG_IN_TICK});
	stray_step(s, (mg_input) {.type = MG_IN_ROUND_END});
	stray_carries_out(s);
	if (mg_node_self(s->node) == 0 || s->node->latest.n != 1 ||
		(s->epoch != 0 && (mg_node_leader(s->node) != mg_node_self(s->node) ||
						   mg_node_epoch(s->node) != s->epoch)))
		sim_fail(w, "the stray at %s is disturbed by another branch: %s", h->name,
				 mg_node_reason(s->node));
	if (!w->faults && !w->branches->is_split)
		host_crash(w, h, CRASH_KILL, h->gone ? -1 : 20 * MS);
	else
		host_wake(w, h, STRAY_ROUND_US);
	return true;
}

void
branch_end_of(world *w, const sim_host *h)
{
	stray	   *s = stray_at(w, h);

	mg_node_free(s->node);
	mg_effects_reset(&s->fx);
	s->node = NULL;
}

/* Starts the host for its address and links, and gives the stray a core with its saved state. */
static void
stray_starts(stray *s, mg_seqno seqno)
{
	mg_gtid		position = {.uuid = s->w->uuid,.seqno = seqno};
	mg_node_config config;

	host_start(s->w, s->host);	/* the host's own core gets no input */
	config = s->host->node->config;
	config.incarnation = mg_mix64(config.incarnation) | 1;
	s->announced_us = s->w->now - SECOND;
	s->node = mg_node_new(&config, &position, host_time(s->w, s->host));
	if (s->saved.len > 0)
		stray_step(s, (mg_input) {.type = MG_IN_RESTORE,.bytes = s->saved.data,
				   .len = s->saved.len});
}

/* Takes the host out of the main history, and forces a bootstrap on its data. */
static void
stray_begins(world *w, sim_host *h, split_rank rank)
{
	static const uint8_t copies[] = {
		0, MG_BOOTSTRAP_LEFT, MG_BOOTSTRAP_RESUMES | MG_BOOTSTRAP_RESTORED
	};
	stray	   *s = stray_at(w, h);
	uint8_t		flags = rank == RANK_COPY && w->branches->is_split ? copies[rnd(w, 3)] : 0;

	host_crash(w, h, CRASH_KILL, -1);
	TRACE(w, h->index, "its data is bootstrapped by force as a %s, beside the others",
		  rank == RANK_MEMBER ? "member" : "copy");
	s->w = w;
	s->host = h;
	s->rank = rank;
	mg_buf_reset(&s->saved);
	if (rank == RANK_MEMBER || flags == MG_BOOTSTRAP_LEFT)
		mg_buf_put(&s->saved, h->saved, h->saved_len);
	w->sum.strays++;
	check_destroyed(w, h);
	check_log_lost(w, h);
	log_empty(&h->log);
	h->log.damaged = h->have_saved = false;
	h->identity = 0;
	w->branches->any = true;

	stray_starts(s, h->store.committed);
	stray_step(s, (mg_input) {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid,.flags = flags});
	s->epoch = mg_node_epoch(s->node);
	if (mg_node_branch(s->node)->id == at(w, h)->on.id)
		sim_fail(w, "the forced bootstrap of %s begins no branch", h->name);
	at(w, h)->on = *mg_node_branch(s->node);
	at(w, h)->superseded_by = (mg_other_branch) {0};
	at(w, h)->consents = at(w, h)->ordered = false;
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
	for (int i = 0; i < w->n; i++)
		if (w->branches->strays[i].node != NULL)
			return;
	if (!h->running || h->role != MG_ROLE_DATA || h->out || h->destroyed ||
		h->store.empty || h->store.differs || h->store.durable == 0 ||
		!check_may_miss(w, h))
		return;
	stray_begins(w, h, RANK_COPY);
	h->wants_snapshot = h->wants_snapshot || percent(w, 30);
	world_call(w, between(w, SECOND, 8 * SECOND), stray_stops, h->index, (int) h->life);
}

/* ---- a split ---- */

static bool
is_main_member(const world *w, const sim_host *h)
{
	return h->role == MG_ROLE_DATA && !h->out && stray_at(w, h)->rank == RANK_MAIN;
}

/* Returns a random running member with data of the main branch, or NULL if at most "spared" are. */
static sim_host *
pick_main_member(world *w, int spared)
{
	sim_host   *found[HOSTS_MAX];
	int			n = 0;

	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (is_main_member(w, h) && h->running)
			found[n++] = h;
	return n > spared ? found[rnd(w, (uint64_t) n)] : NULL;
}

/* Strays reach each other and "contact".  If that is NULL, they reach no host. */
static void
connect_strays(world *w, const sim_host *contact)
{
	const stray *strays = w->branches->strays;

	for (int i = 0; i < w->n; i++)
		for (int k = 0; k < w->n; k++)
			if (i != k && strays[i].rank != RANK_MAIN)
				w->cut[i][k] = w->cut[k][i] =
					contact == NULL || (strays[k].rank == RANK_MAIN && k != contact->index);
}

static void
restart_some(world *w, int share)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		stray	   *s = stray_at(w, h);
		mg_seqno	position = s->node != NULL ? mg_node_delivered(s->node) : 0;
		bool		was_closed;

		if (!h->running || !percent(w, share))
			continue;
		was_closed = mg_node_superseded_by(s->node != NULL ? s->node : h->node) != NULL;
		host_crash(w, h, CRASH_KILL, -1);
		if (s->rank == RANK_MAIN)
			host_start(w, h);
		else
		{
			stray_starts(s, position);
			stray_step(s, (mg_input) {.type = MG_IN_START,.up = true});
			s->epoch = 0;
		}
		if (was_closed && mg_node_superseded_by(s->node != NULL ? s->node : h->node) == NULL)
			sim_fail(w, "a restart has opened %s", h->name);
		fault_run_for(w, between(w, 0, 300 * MS));
	}
}

/* Stops a member that needs the vote of another one with data, and returns it or NULL. */
static sim_host *
stop_dependent_member(world *w)
{
	sim_host   *chosen = pick_main_member(w, 1);
	uint64_t	others = 0;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (h->role == MG_ROLE_ARBITRATOR)
			return NULL;
		others += h != chosen && is_main_member(w, h) ? h->weight : 0;
	}
	if (chosen == NULL || chosen->weight >= others)
		return NULL;
	host_crash(w, chosen, CRASH_KILL, -1);
	return chosen;
}

static void
check_one_branch_writes(world *w)
{
	const sim_host *writer = NULL;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (!accepts_writes(w, h))
			continue;
		if (writer != NULL && at(w, writer)->on.id != at(w, h)->on.id)
			sim_fail(w, "%s and %s accept writes on two branches that are in contact",
					 writer->name, h->name);
		writer = h;
	}
}

/* This ends the run, because check.c cannot follow a main branch that was replaced. */
void
branch_split_scene(world *w)
{
	struct sim_branches *b = w->branches;
	int64_t		settle_us = 4 * w->suspect_us + 3 * SECOND;
	sim_host   *sleeper;

	if (!percent(w, SPLIT_PERCENT) || pick_main_member(w, 1) == NULL)
		return;
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (!h->out && !host_works(h))
			return;
		stray_at(w, h)->rank = RANK_MAIN;
		at(w, h)->consents = false;
	}
	w->sum.split_scenes++;
	w->lies = false;
	b->is_split = true;
	if (percent(w, NEW_KEY_PERCENT))
	{
		sim_host   *copy = pick_main_member(w, 1);

		stray_begins(w, copy, RANK_COPY);
		copy->has_new_key = true;
	}
	else
		for (int n = 1 + (int) rnd(w, 2); n > 0 && pick_main_member(w, 1) != NULL; n--)
			stray_begins(w, pick_main_member(w, 1), percent(w, 70) ? RANK_MEMBER : RANK_COPY);
	connect_strays(w, NULL);
	sleeper = percent(w, 50) ? stop_dependent_member(w) : NULL;
	fault_run_for(w, between(w, 100 * MS, settle_us));

	TRACE(w, -1, "the branches come into contact");
	connect_strays(w, pick_main_member(w, 0));
	fault_run_for(w, between(w, 0, 2 * SECOND));
	restart_some(w, 25);

	/* A copy holds a restarted member back, and that closes others only when it has a leader. */
	fault_run_for(w, w->suspect_us + MG_GONE_US + settle_us);
	check_one_branch_writes(w);

	TRACE(w, -1, "the branches lose contact");
	connect_strays(w, NULL);
	b->main_is_closed = true;
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (is_main_member(w, h) && h->running && !is_closed(w, h))
			b->main_is_closed = false;
	restart_some(w, 70);
	if (sleeper != NULL)
		host_start(w, sleeper);
	fault_run_for(w, settle_us);
}
