/*
 * cluster.h - a cluster of cores in one process, for unit tests: the network delays,
 * reorders between links and drops frames; logs flush late; every choice comes from
 * one seed.
 *
 * Checked at every delivery: one order (the same entry at the same seqno on
 * every node), the same verdict everywhere, no gap; and by settle() that every
 * submission got its outcome and that all nodes stand at the same place.
 */
#ifndef MG_UNIT_CLUSTER_H
#define MG_UNIT_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "core/group/group.h"
#include "core/node.h"
#include "core/writeset.h"

#define NODES		5
#ifndef SEQNOS_MAX
#define SEQNOS_MAX	20000
#endif
#define SLOTS		8
#define FRAMES_MAX	4096

typedef struct flying
{
	int			from,
				to;
	int64_t		at_us;
	uint64_t	order;			/* keeps a link's frames in order */
	uint8_t    *bytes;
	size_t		len;
} flying;

typedef struct place
{
	uint8_t    *bytes;
	size_t		len;
} place;

typedef struct host
{
	mg_node    *node;
	mg_effects	fx;
	char		address[32];
	int			connected[MG_PEERS_MAX];	/* peer slot -> host index, -1 none */
	place		log[SEQNOS_MAX];
	mg_seqno	log_first,
				log_last,
				flushed;
	mg_seqno	flush_wanted;	/* the node has asked for a flush up to here */
	mg_seqno	delivered;
	mg_seqno	committed;
	mg_seqno	depends;		/* of the last writeset that it had to apply */
	uint16_t	ws_flags;		/* for submit() */
	mg_seqno	granted_after;	/* the seqno that its last lock grant has named */
	bool		busy[SLOTS];
	mg_seqno	seen[SLOTS];
	int			passed,
				failed,
				unknown,
				submitted;
	int			answers_ok,
				answers_failed;
	char		answer[256];
	bool		evicted;
	int			emptied;		/* so often was its log */
	int			dialed;			/* connections that it has begun */
	int			snapshots;		/* told that it needs one ... */
	bool		nothing_lost;	/* ... and that nothing of the cluster is lost by that */
	bool		slow;			/* commits one seqno in a while ... */
	bool		hangs;			/* ... or none */
	bool		awaits;			/* a client waits until all members have committed */
	bool		refuses;		/* cannot apply the first writeset of another node ... */
	mg_seqno	stuck;			/* ... which is this one */
	mg_seqno	aside;			/* the last that was set aside ... */
	mg_seqno	stands;			/* ... or that all must apply */
	int			role;
	uint32_t	weight;			/* 0: 1 */
	uint8_t		segment;
	size_t		bytes_sent;		/* a frame counts once for each receiver */
	uint64_t	data_epoch;		/* what its data tells a node that starts; 0: nothing */
	mg_branch	branch;			/* as its data records it */
	mg_other_branch superseded_by;	/* likewise */
	uint32_t	generation;		/* of the log */
	uint8_t	   *saved;			/* the node's durable state */
	size_t		saved_len;
	uint64_t	next_trx;
	bool		has_own_history;	/* its deliveries are not compared with those of the others */
	bool		cut;			/* no frame reaches it or leaves it ... */
	int64_t		lag_us;			/* what it says takes so much longer */
	bool		muted;			/* ... or none leaves it ... */
	bool		deaf;			/* ... or none reaches it */
	bool		unstored;		/* its commits do not get to the disk ... */
	bool		unflushed;		/* ... or its log does not */
	const char *name;			/* NULL: its own */
	const char *stolen_key;		/* it speaks with this node's key, not with its own ... */
	bool		votes_only;		/* ... or with an arbitrator's */
	uint32_t	flipped_flags;	/* inverted in its frames, as if it ran an earlier release */
} host;

typedef struct world
{
	host		h[NODES];
	int			n;
	int64_t		now;
	uint32_t	fc_limit;
	uint64_t	fc_bytes;
	int64_t		fc_age_us;
	int64_t		fetch_us;
	int64_t		batch_us;		/* of nodes that start from now on */
	int64_t		suspect_us;		/* of nodes that start from now on; 0: a second */
	bool		holds_drafts;	/* the test sends MG_IN_SUBMIT_GO itself */
	uint32_t	draft_bytes;	/* 0: as a node has it */
	uint64_t	rng;
	uint64_t	orders;
	flying		frames[FRAMES_MAX];
	int			n_frames;
	int			drop_percent;
	mg_seqno	n_agreed;
	uint64_t	agreed[SEQNOS_MAX]; /* hash of entry and verdict by seqno */
	mg_uuid		uuid;
} world;

static inline uint64_t
chance(world *w, uint64_t n)
{
	w->rng += UINT64_C(0x9e3779b97f4a7c15);
	return mg_mix64(w->rng) % n;
}

static inline void run_effects(world *w, int i);
static inline void join(world *w, int i, const char *seeds);

static inline void
feed(world *w, int i, mg_input *in)
{
	in->now_us = w->now;
	mg_node_step(w->h[i].node, in, &w->h[i].fx);
}

static inline void
flip_flags(flying *f, uint32_t flipped)
{
	uint32_t	flags = mg_load_u32(f->bytes + 44);

	mg_store_u32(f->bytes + 44, flags ^ flipped);
	mg_store_u32(f->bytes + 12, mg_crc32c(0, f->bytes + 16, f->len - 16));
}

static inline void
world_send(world *w, int from, uint32_t mask, const uint8_t *bytes, size_t len)
{
	for (int p = 0; p < MG_PEERS_MAX; p++)
	{
		flying	   *f;
		int			to = w->h[from].connected[p];

		if ((mask & (UINT32_C(1) << p)) == 0 || to < 0)
			continue;
		if (w->h[from].cut || w->h[to].cut || w->h[from].muted || w->h[to].deaf || (int) chance(w, 100) < w->drop_percent)
			continue;
		assert_true(w->n_frames < FRAMES_MAX);
		w->h[from].bytes_sent += len;
		f = &w->frames[w->n_frames++];
		f->from = from;
		f->to = to;
		f->at_us = w->now + 50 + (int64_t) chance(w, 2000) + w->h[from].lag_us;
		f->order = w->orders++;
		f->bytes = malloc(len);
		memcpy(f->bytes, bytes, len);
		f->len = len;
		if (w->h[from].flipped_flags != 0)
			flip_flags(f, w->h[from].flipped_flags);
		/* A link keeps its order. */
		for (int k = 0; k < w->n_frames - 1; k++)
			if (w->frames[k].from == from && w->frames[k].to == to && w->frames[k].at_us >= f->at_us)
				f->at_us = w->frames[k].at_us + 1;
	}
}

static inline void
agree(world *w, int i, const mg_effect *e)
{
	host	   *h = &w->h[i];
	uint64_t	hash = mg_crc32c(0, h->log[e->seqno].bytes, h->log[e->seqno].len);

	hash = mg_mix64(hash * 31 + (uint64_t) e->verdict * 7 + (e->kind == MG_DELIVER_SKIP));
	assert_int_equal(e->seqno, h->delivered + 1);
	h->delivered = e->seqno;
	if (e->seqno > w->n_agreed)
	{
		w->n_agreed = e->seqno;
		w->agreed[e->seqno] = hash;
	}
	else if (w->agreed[e->seqno] != 0)
		assert_true(w->agreed[e->seqno] == hash);
}

static inline void
note_grants(host *h, const uint8_t *bytes, size_t len)
{
	mg_reader	r;
	mg_lock_op	op;

	mg_reader_init(&r, bytes, len);
	while (mg_reader_left(&r) > 0 && mg_lock_op_decode(&r, &op))
		if (op.type == MG_LOCK_GRANT)
			h->granted_after = op.value;
}

static inline void
run_effects(world *w, int i)
{
	host	   *h = &w->h[i];

	while (h->fx.n > 0)
	{
		mg_effects	done = h->fx;

		memset(&h->fx, 0, sizeof(h->fx));
		for (size_t k = 0; k < done.n; k++)
		{
			mg_effect  *e = &done.list[k];
			uint8_t    *at = done.bytes.data + e->at;

			switch (e->type)
			{
				case MG_FX_CONNECT:
					h->dialed++;
					h->connected[e->peer] = -1;
					for (int t = 0; t < w->n; t++)
						if (strcmp(w->h[t].address, (char *) at) == 0)
							h->connected[e->peer] = t;
					break;
				case MG_FX_DISCONNECT:
					h->connected[e->peer] = -1;
					break;
				case MG_FX_SEND:
					world_send(w, i, e->peers, at, e->len);
					break;
				case MG_FX_APPEND:
					if (h->log_last == 0)
						h->log_first = e->seqno;
					else
						assert_int_equal(e->seqno, h->log_last + 1);
					assert_true(e->seqno < SEQNOS_MAX);
					free(h->log[e->seqno].bytes);
					h->log[e->seqno].bytes = malloc(e->len);
					memcpy(h->log[e->seqno].bytes, at, e->len);
					h->log[e->seqno].len = e->len;
					h->log_last = e->seqno;
					if (!e->ok)
						h->flush_wanted = h->log_last;
					break;
				case MG_FX_FLUSH:
					h->flush_wanted = h->log_last;
					break;
				case MG_FX_SAVE:
					h->branch = *mg_node_branch(h->node);
					h->superseded_by = h->node->branches.superseded_by;
					free(h->saved);
					h->saved = malloc(e->len);
					memcpy(h->saved, at, e->len);
					h->saved_len = e->len;
					break;
				case MG_FX_TRUNCATE:
					assert_true(e->seqno >= h->delivered);
					h->log_last = e->seqno;
					if (h->flushed > e->seqno)
						h->flushed = e->seqno;
					h->generation = e->generation;
					break;
				case MG_FX_RESET_LOG:
					h->log_first = e->seqno != 0 ? h->log_first : 0;
					h->log_last = h->flushed = e->seqno;
					h->emptied++;
					h->generation = e->generation;
					break;
				case MG_FX_READ_LOG:
					for (mg_seqno s = e->seqno; s <= h->log_last && s < e->seqno + 20; s++)
					{
						mg_input	in = {.type = MG_IN_LOG_READ,.peer = e->peer,.seqno = s,.generation = h->generation};

						in.bytes = h->log[s].bytes;
						in.len = h->log[s].len;
						feed(w, i, &in);
					}
					feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
					break;
				case MG_FX_DELIVER:
					if (h->has_own_history)
						h->delivered = e->seqno;
					else
						agree(w, i, e);
					if (e->kind == MG_DELIVER_REMOTE)
						h->depends = e->depends;
					if (h->refuses && h->stuck == 0 && e->kind == MG_DELIVER_REMOTE)
						h->stuck = e->seqno;
					if (e->kind == MG_DELIVER_OUTCOME)
					{
						*(e->aside ? &h->aside : &h->stands) = e->about;
						if (e->aside && h->stuck == e->about)
							h->refuses = false, h->stuck = 0;
						else if (e->aside && h->committed >= e->about)
							feed(w, i, &(mg_input) {.type = MG_IN_DIFFERS,.text = "it has applied what is set aside"});
						feed(w, i, &(mg_input) {.type = MG_IN_SETTLED,.seqno = e->seqno});
					}
					if (e->kind == MG_DELIVER_LOCAL)
					{
						assert_true(h->busy[e->slot]);
						h->busy[e->slot] = false;
						h->passed++;
					}
					break;
				case MG_FX_VERDICT:
					assert_true(h->busy[e->slot]);
					h->busy[e->slot] = false;
					h->failed++;
					break;
				case MG_FX_UNKNOWN:
					assert_true(h->busy[e->slot]);
					h->busy[e->slot] = false;
					h->unknown++;
					break;
				case MG_FX_SHOWN:
					if (!w->holds_drafts)
						feed(w, i, &(mg_input) {.type = MG_IN_SUBMIT_GO,.slot = e->slot});
					break;
				case MG_FX_AHEAD:
				case MG_FX_BODY:
					break;
				case MG_FX_REFUSED:
					h->busy[e->slot] = false;
					h->submitted--;
					break;
				case MG_FX_ANSWER:
					if (e->ok)
						h->answers_ok++;
					else
						h->answers_failed++;
					snprintf(h->answer, sizeof(h->answer), "%s", (char *) at);
					break;
				case MG_FX_EVICTED:
					h->evicted = true;
					break;
				case MG_FX_SNAPSHOT:
					h->snapshots++;
					h->nothing_lost = e->ok;
					snprintf(h->answer, sizeof(h->answer), "%s", (char *) at);
					break;
				case MG_FX_LOG:
					if (getenv("MG_TRACE"))
						fprintf(stderr, "%8lld n%d %s\n", (long long) w->now, i, (char *) at);
					break;
				case MG_FX_LOCKS:
					note_grants(h, at, e->len);
					break;
				case MG_FX_DIRECT:
				case MG_FX_STATE:
				case MG_FX_NONE:
					break;
			}
		}
		mg_effects_free(&done);
	}
	mg_effects_free(&h->fx);
}

static inline void
node_start(world *w, int i, mg_seqno position, bool belongs)
{
	mg_node_config c;
	mg_gtid		p;
	host	   *h = &w->h[i];

	memset(&c, 0, sizeof(c));
	memset(&p, 0, sizeof(p));
	if (h->name != NULL)
		snprintf(c.name, sizeof(c.name), "%s", h->name);
	else
		snprintf(c.name, sizeof(c.name), "n%d", i);
	snprintf(c.cluster_name, sizeof(c.cluster_name), "test");
	snprintf(c.address, sizeof(c.address), "%s", h->address);
	c.incarnation = chance(w, UINT64_MAX) | 1;
	c.weight = h->weight != 0 ? h->weight : 1;
	c.role = h->role;
	c.segment = h->segment;
	c.data_epoch = h->data_epoch;
	c.keepalive_us = 100000;
	c.suspect_us = w->suspect_us != 0 ? w->suspect_us : 1000000;
	c.resend_us = 100000;
	c.fetch_us = w->fetch_us;
	c.batch_us = w->batch_us;
	c.join_timeout_us = 20000000;
	c.fc_limit = w->fc_limit;
	c.fc_bytes = w->fc_bytes;
	c.fc_age_us = w->fc_age_us;
	c.draft_bytes = w->draft_bytes;
	snprintf(c.sql_address, sizeof(c.sql_address), "sql:%d", i + 1);
	if (belongs)
	{
		p.uuid = w->uuid;
		c.branch = h->branch;
		c.superseded_by = h->superseded_by;
	}
	p.seqno = position;
	if (h->node != NULL)
		mg_node_free(h->node);
	for (int k = 0; k < MG_PEERS_MAX; k++)
		h->connected[k] = -1;
	h->node = mg_node_new(&c, &p, w->now);
	h->delivered = h->committed = position;
	h->generation = 0;
	h->evicted = false;
	memset(h->busy, 0, sizeof(h->busy));
}

static inline world *
world_new(int n, uint64_t seed)
{
	world	   *w = calloc(1, sizeof(world));

	w->n = n;
	w->rng = seed;
	w->now = 1000000;
	w->fc_limit = 4096;
	w->fetch_us = 10000;
	memset(w->uuid.bytes, 7, 16);
	for (int i = 0; i < n; i++)
	{
		snprintf(w->h[i].address, sizeof(w->h[i].address), "host:%d", 100 + i);
		node_start(w, i, 0, true);
	}
	return w;
}

static inline void
world_free(world *w)
{
	for (int i = 0; i < w->n; i++)
	{
		mg_node_free(w->h[i].node);
		mg_effects_free(&w->h[i].fx);
		free(w->h[i].saved);
		for (int s = 0; s < SEQNOS_MAX; s++)
			free(w->h[i].log[s].bytes);
	}
	for (int f = 0; f < w->n_frames; f++)
		free(w->frames[f].bytes);
	free(w);
}

/* A writeset of one to three keys out of `keys`. */
static inline void
submit(world *w, int i, int slot, uint64_t keys)
{
	host	   *h = &w->h[i];
	uint8_t		bytes[MG_WRITESET_HEADER_BYTES + 3 * 8 + MG_EVENT_HEADER_BYTES];
	mg_key		k[3];
	uint32_t	n = 1 + (uint32_t) chance(w, 3);
	mg_writeset_header hd;
	uint32_t	crc;
	mg_input	in = {.type = MG_IN_SUBMIT,.slot = slot,.flags = MG_SUBMIT_ORDINARY};

	memset(&hd, 0, sizeof(hd));
	for (uint32_t j = 0; j < n; j++)
		k[j] = mg_key_make(mg_mix64(1 + chance(w, keys)) << 2, (mg_key_strength) chance(w, 4));
	mg_keys_normalize(k, &n);
	hd.flags = h->ws_flags;
	hd.last_seen = h->committed;
	hd.trx_id = ++h->next_trx;
	hd.n_keys = n;
	hd.n_events = 1;
	hd.events_len = MG_EVENT_HEADER_BYTES;
	for (uint32_t j = 0; j < n; j++)
		mg_store_u64(bytes + MG_WRITESET_HEADER_BYTES + j * 8, k[j]);
	bytes[MG_WRITESET_HEADER_BYTES + n * 8] = MG_EVENT_MESSAGE;
	mg_store_u32(bytes + MG_WRITESET_HEADER_BYTES + n * 8 + 1, 0);
	crc = mg_writeset_crc_begin(&hd);
	crc = mg_crc32c(crc, bytes + MG_WRITESET_HEADER_BYTES, n * 8 + MG_EVENT_HEADER_BYTES);
	mg_writeset_header_encode(&hd, crc, bytes);
	in.bytes = bytes;
	in.len = hd.total_len ? hd.total_len : MG_WRITESET_HEADER_BYTES + n * 8 + MG_EVENT_HEADER_BYTES;
	in.last_seen = hd.last_seen;
	h->busy[slot] = true;
	h->submitted++;
	feed(w, i, &in);
}

/* One step of time for everybody. */
static inline void
world_step(world *w, uint64_t keys, int load_percent)
{
	w->now += 500;
	for (;;)
	{
		int			best = -1;

		for (int f = 0; f < w->n_frames; f++)
			if (w->frames[f].at_us <= w->now && (best < 0 || w->frames[f].at_us < w->frames[best].at_us))
				best = f;
		if (best < 0)
			break;

		flying		f = w->frames[best];
		const host *from = &w->h[f.from];
		char		key[MG_NAME_BYTES_MAX];
		mg_input	in = {.type = MG_IN_RECEIVE,.text = key,.up = from->role == MG_ROLE_ARBITRATOR || from->votes_only};

		snprintf(key, sizeof(key), "n%d", f.from);
		if (from->stolen_key != NULL)
			in.text = from->stolen_key;
		w->frames[best] = w->frames[--w->n_frames];
		in.bytes = f.bytes;
		in.len = f.len;
		feed(w, f.to, &in);
		feed(w, f.to, &(mg_input) {.type = MG_IN_ROUND_END});
		run_effects(w, f.to);
		free(f.bytes);
	}
	for (int i = 0; i < w->n; i++)
	{
		host	   *h = &w->h[i];

		if (chance(w, h->slow ? 20 : 3) == 0 && h->committed < h->delivered && !h->hangs)
			h->committed += h->slow ? 1 : 1 + chance(w, h->delivered - h->committed);
		if (h->stuck != 0 && h->committed >= h->stuck)
			h->committed = h->stuck - 1;
		feed(w, i, &(mg_input) {.type = MG_IN_COMMITTED,.seqno = h->committed,.up = h->awaits});
		if (!h->unstored)
			feed(w, i, &(mg_input) {.type = MG_IN_STORED,.seqno = h->committed});
		if (h->stuck != 0 && h->committed == h->stuck - 1)
			feed(w, i, &(mg_input) {.type = MG_IN_STUCK,.seqno = h->stuck,.flags = MG_FAILURE_DATA});
		if (chance(w, 2) == 0 && h->log_last > h->flushed && !h->unflushed)
		{
			h->flushed = h->log_last;
			feed(w, i, &(mg_input) {.type = MG_IN_FLUSHED,.seqno = h->flushed,.generation = h->generation});
		}
		feed(w, i, &(mg_input) {.type = MG_IN_TICK});
		if (mg_state_is_synced(mg_node_get_state(h->node)))
			for (int s = 0; s < SLOTS; s++)
				if (!h->busy[s] && (int) chance(w, 100) < load_percent)
					submit(w, i, s, keys);
		feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
		run_effects(w, i);
	}
}

static inline bool
all_synced(world *w, int n)
{
	for (int i = 0; i < n; i++)
		if (mg_node_get_state(w->h[i].node) != MG_STATE_SYNCED)
			return false;
	return true;
}

static inline void
bootstrap(world *w, int i)
{
	mg_input	in = {.type = MG_IN_BOOTSTRAP};

	in.uuid = w->uuid;
	feed(w, i, &in);
	feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, i);
	for (int k = 0; k < 1000 && !all_synced(w, 1); k++)
		world_step(w, 10, 0);
	assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
}

static inline void
join(world *w, int i, const char *seeds)
{
	mg_input	in = {.type = MG_IN_JOIN};

	in.text = seeds;
	feed(w, i, &in);
	feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, i);
}

static inline void
join_and_wait(world *w, int i, uint64_t keys, int load)
{
	join(w, i, "host:100,host:101,host:102");
	for (int k = 0; k < 40000 && mg_node_get_state(w->h[i].node) != MG_STATE_SYNCED; k++)
		world_step(w, keys, load);
	assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
}

/* What a host does with a node that the cluster went on without: a new one, from where the data stands. */
static inline void
revive_evicted(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (w->h[i].evicted)
		{
			for (int s = 0; s < SLOTS; s++)
				if (w->h[i].busy[s])
					w->h[i].unknown++;
			node_start(w, i, w->h[i].delivered, true);
			join(w, i, "host:100,host:101,host:102");
		}
}

/* No more load: everything gets its outcome and all stand at the same place. */
static inline void
settle(world *w, int n)
{
	w->drop_percent = 0;
	for (int k = 0; k < 40000; k++)
	{
		bool		done = true;

		world_step(w, 10, 0);
		revive_evicted(w);
		for (int i = 0; i < n; i++)
		{
			for (int s = 0; s < SLOTS; s++)
				done = done && !w->h[i].busy[s];
			done = done && w->h[i].delivered == w->h[0].delivered && w->h[i].committed == w->h[i].delivered &&
				mg_node_ordered(w->h[i].node) == w->h[0].delivered;
		}
		if (done)
			return;
	}
	for (int i = 0; i < n; i++)
	{
		print_message("n%d %s delivered %llu committed %llu held %llu ordered %llu flushed %llu busy", i,
					  mg_node_state_name(mg_node_get_state(w->h[i].node)), (unsigned long long) w->h[i].delivered,
					  (unsigned long long) w->h[i].committed, (unsigned long long) mg_node_held(w->h[i].node),
					  (unsigned long long) mg_node_ordered(w->h[i].node), (unsigned long long) w->h[i].flushed);
		for (int s = 0; s < SLOTS; s++)
			print_message(" %d", w->h[i].busy[s]);
		print_message("\n");
	}
	fail_msg("not everything was delivered");
}

static inline uint64_t
seed_of_run(void)
{
	const char *env = getenv("MG_SEED");
	uint64_t	seed = env ? strtoull(env, NULL, 10) : 20260801;

	print_message("seed %llu\n", (unsigned long long) seed);
	return seed;
}

/* A writeset of one key or none, and nothing else. */
static inline void
submit_bare(world *w, int i, uint16_t flags, uint64_t trx, uint64_t row)
{
	host	   *h = &w->h[i];
	uint8_t		bytes[MG_WRITESET_HEADER_BYTES + 8];
	mg_writeset_header hd = {.flags = flags,.last_seen = h->committed,.trx_id = trx,.n_keys = row != 0};
	mg_input	in = {.type = MG_IN_SUBMIT,.bytes = bytes,.last_seen = h->committed};
	uint32_t	crc;

	mg_store_u64(bytes + MG_WRITESET_HEADER_BYTES, mg_key_make(mg_mix64(row) << 2, MG_KEY_UPDATE));
	crc = mg_crc32c(mg_writeset_crc_begin(&hd), bytes + MG_WRITESET_HEADER_BYTES, hd.n_keys * 8);
	mg_writeset_header_encode(&hd, crc, bytes);
	in.len = hd.total_len;
	h->busy[0] = true;
	h->submitted++;
	feed(w, i, &in);
}

static inline void
restart(world *w, int i)
{
	host	   *h = &w->h[i];
	mg_input	in = {.type = MG_IN_RESTORE};

	node_start(w, i, h->committed, true);
	h->delivered = h->committed;
	in.bytes = h->saved;
	in.len = h->saved_len;
	feed(w, i, &in);
	for (mg_seqno s = h->log_first; s != 0 && s <= h->log_last; s++)
	{
		in = (mg_input) {.type = MG_IN_RECOVER,.seqno = s};
		in.bytes = h->log[s].bytes;
		in.len = h->log[s].len;
		feed(w, i, &in);
	}
	feed(w, i, &(mg_input) {.type = MG_IN_START,.up = true});
	run_effects(w, i);
}

static inline void
restart_at(world *w, int i, const char *address)
{
	snprintf(w->h[i].address, sizeof(w->h[i].address), "%s", address);
	for (int k = 0; k < w->n; k++)
		for (int p = 0; p < MG_PEERS_MAX; p++)
			if (w->h[k].connected[p] == i)
				w->h[k].connected[p] = -1;
	for (int f = w->n_frames; f-- > 0;)
		if (w->frames[f].to == i)
		{
			free(w->frames[f].bytes);
			w->frames[f] = w->frames[--w->n_frames];
		}
	restart(w, i);
}

static inline world *
three_members_of(int hosts, uint64_t seed)
{
	world	   *w = world_new(hosts, seed);

	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	join_and_wait(w, 2, 50, 10);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	return w;
}

static inline world *
three_members(uint64_t seed)
{
	return three_members_of(3, seed);
}

static inline void
submit_now(world *w, int i)
{
	submit(w, i, 0, 5000);
	feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, i);
}

#endif							/* MG_UNIT_CLUSTER_H */
