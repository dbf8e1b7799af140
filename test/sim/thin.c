/*
 * A link with limited bandwidth between the far hosts and all others (mgsim --thin).
 *
 * These runs use the real size limits and the default timeouts.  Clients commit small transactions
 * throughout, and bursts of large ones.  Each burst is checked for how long the near hosts wait.
 * The members must never change, and the leader only once, to the side with more hosts.
 *
 * The bytes that cross the link are compared with a limit for each burst.  A single burst can
 * exceed it by chance: control messages vary with the load, and an origin sends to each far host
 * while it knows no relay, as after a change of the leader.  Each seed therefore contributes its
 * worst burst, and the mean over the seeds must stay within the limit.
 *
 * In half of the runs, several hosts are far.  These runs end with a relay that falls sick.
 *
 * In ordinary runs, this file makes some hosts look like an earlier release, and checks that they
 * are sent no marks, no compressed frames and no messages about relays.
 */
#include "sim/sim.h"

#define BURSTS				4
#define BURST_MAX			6
#define CARRIED_PERCENT		120
#define CONTROL_BYTES_PER_S	16000	/* acknowledgements and orders between two hosts */
#define NEAR_COMMIT_US		SECOND
#define BURST_US			(120 * SECOND)
#define RELAY_AVOIDED_US	(11 * SECOND)	/* after a loss, a relay may be unused so long */
#define SICK_US				(4 * SECOND)
#define HICCUP_US			(1500 * MS) /* a sick relay may delay its clients so long ... */
#define LATE_US				(1500 * MS) /* ... and so long in total, beyond the usual time */
#define USUAL_US			(100 * MS)	/* in addition to a round trip */
#define FRAME_CRC_AT		12
#define FRAME_FLAGS_AT		44

/* The bytes that a burst has sent over the link. */
typedef struct traffic
{
	uint64_t	seed;
	double		of_limit;		/* 0: no burst was measured */
	double		of_payload;
} traffic;

/* Of all seeds of this process. */
static struct
{
	uint64_t	n_seeds;		/* that had a measured burst */
	double		of_limit_sum;
	traffic		worst;
} all_seeds;

typedef struct sim_thin
{
	int			far;			/* the first far host */
	int			n_far;
	int			sick;			/* a relay that is not waited for; -1: none */
	int64_t		bytes_per_s;	/* in each direction, for all connections together */
	int64_t		free_us[2];		/* when the link has sent its queue; 1: toward the far hosts */
	uint64_t	carried;
	mg_seqno	repaired_at;	/* the first entry after frames were lost */
	traffic		worst;			/* of this seed's bursts */

	/* the current burst */
	int			origin;
	uint32_t	size;
	uint32_t	n_wanted;
	uint32_t	n;
	uint64_t	trx[BURST_MAX];
	uint64_t	payload;		/* of all writesets, once for each time that it must cross */
	int64_t		submitted_us;	/* of the last large one */
	int64_t		answered_us;	/* 0: a client still waits */
} sim_thin;

/* ------------------------------------------------------------ earlier releases */

static bool
is_old(const world *w, int host)
{
	uint64_t	choice = mg_mix64(w->seed ^ UINT64_C(0x7468696e));

	return w->thin == NULL && choice % 4 == 0 && (choice >> (8 + host) & 1) != 0;
}

void
thin_heard(const world *w, sim_frame *frame)
{
	uint8_t    *bytes = frame->bytes;

	if (!is_old(w, frame->from) || frame->len < MG_FRAME_HEADER_BYTES ||
		mg_load_u32(bytes + FRAME_CRC_AT) != mg_crc32c(0, bytes + 16, frame->len - 16))
		return;
	mg_store_u32(bytes + FRAME_FLAGS_AT, mg_load_u32(bytes + FRAME_FLAGS_AT) &
				 ~(uint32_t) (MG_FRAME_MARKS | MG_FRAME_COMPRESSED | MG_FRAME_RELAYS));
	mg_store_u32(bytes + FRAME_CRC_AT, mg_crc32c(0, bytes + 16, frame->len - 16));
}

/* An old host runs the current core and sends marks itself, so it may get echoes. */
void
thin_mark_sent(world *w, const sim_host *h, mg_reader *body, int to)
{
	if (mg_read_u8(body) == 0 && to >= 0 &&
		(is_old(w, to) || w->hosts[to].role != MG_ROLE_DATA))
		sim_fail(w, "%s sends a mark to %s, which takes none", h->name, w->hosts[to].name);
}

void
thin_relay_sent(world *w, const sim_host *h, mg_msg_type type, int to)
{
	bool		is_one_segment = true;

	for (int i = 1; i < w->n; i++)
		is_one_segment = is_one_segment && w->hosts[i].segment == w->hosts[0].segment;
	w->sum.relayed += type == MG_MSG_RELAYED;
	if (is_one_segment)
		sim_fail(w, "%s uses a relay in a cluster of one segment", h->name);
	if (to >= 0 && (is_old(w, to) || w->hosts[to].role != MG_ROLE_DATA))
		sim_fail(w, "%s sends a message about relays to %s", h->name, w->hosts[to].name);
	if (to >= 0 && type == MG_MSG_RELAYED && w->hosts[to].segment != h->segment)
		sim_fail(w, "%s forwards to %s in another segment", h->name, w->hosts[to].name);
}

void
thin_frame_sent(world *w, const sim_host *h, const mg_effect *e)
{
	for (int p = 0; p < MG_PEERS_MAX && e->compress >> p != 0; p++)
	{
		int			to = h->conn[p].to;

		if ((e->compress >> p & 1) == 0 || to < 0)
			continue;
		w->sum.frames_compressible++;
		if (is_old(w, to) || (e->peers >> p & 1) == 0)
			sim_fail(w, "%s compresses a frame for %s", h->name, w->hosts[to].name);
	}
}

/* The checks read frames, so they stay as they are: host/compress.h for data without redundancy. */
bool
mg_compress_frame(mg_compressor *c, const void **bytes, size_t *len) /* NOLINT: its prototype */
{
	(void) c;
	(void) bytes;
	(void) len;
	return false;
}

void
mg_expand_frame(mg_compressor *c, const void **bytes, size_t *len) /* NOLINT: its prototype */
{
	(void) c;
	(void) bytes;
	(void) len;
}

void
mg_compressor_free(mg_compressor *c)
{
	(void) c;
}

/* -------------------------------------------------------------------- the link */

static bool
is_far(const sim_thin *t, int host)
{
	return host >= t->far && host < t->far + t->n_far;
}

/* How often a payload of this host must cross the link. */
static int
crossings(const world *w, const sim_host *h)
{
	bool		is_one_segment = w->hosts[0].segment == w->hosts[w->n - 1].segment;

	return is_one_segment && is_far(w->thin, h->index) ? w->n - 1 : 1;
}

int64_t
thin_departure(world *w, int from, int to, uint32_t len)
{
	sim_thin   *t = w->thin;
	int64_t    *free_us;

	if (t == NULL || is_far(t, from) == is_far(t, to))
		return w->now;
	free_us = &t->free_us[is_far(t, to)];
	*free_us = (*free_us > w->now ? *free_us : w->now) + len * SECOND / t->bytes_per_s;
	t->carried += len;
	return *free_us;
}

/* A trial waits for all members by design, so confirmed transactions stay small. */
uint32_t
thin_padding(world *w, const sim_host *h, uint64_t trx, uint32_t padding)
{
	sim_thin   *t = w->thin;

	if (t == NULL)
		return padding;
	if (h->index == t->origin && t->n < t->n_wanted && !w->trx[trx].trial.on)
	{
		padding = t->size;
		t->trx[t->n++] = trx;
		t->submitted_us = w->now;
	}
	t->payload += (uint64_t) padding * (uint64_t) crossings(w, h);
	return padding;
}

void
thin_scenario(world *w)
{
	static const int64_t rates[] = {500000, 2000000, 2000000, 8000000};
	sim_thin   *t = w->thin = mg_alloc(sizeof(sim_thin));
	int64_t		way_us = percent(w, 75) ? 40 * MS : between(w, MS, 100 * MS);
	bool		segments = percent(w, 75);

	rules_begin(w);
	w->now = SECOND;
	w->n = percent(w, 75) ? 3 : 4;
	t->far = percent(w, 85) ? w->n - 1 : 0;	/* host 0 leads */
	t->n_far = 1;
	t->sick = -1;
	if (w->seed % 2 == 0)
	{
		segments = true;
		w->n = 3 + (int) rnd(w, 3);
		t->n_far = w->n > 3 && percent(w, 30) ? 3 : 2;
		t->far = w->n - t->n_far;
	}
	t->bytes_per_s = rates[rnd(w, 4)];
	memset(w->uuid.bytes, 7, sizeof(w->uuid.bytes));
	w->n_rows = ROWS_MAX;
	w->n_clients = 3;
	w->think_us = SECOND * w->n * w->n_clients / 30;
	w->work_us = MS;
	w->apply_us = 200;
	w->flush_us = 2 * MS;
	w->tick_us = MS << w->seed % 3;
	w->suspect_us = SECOND;
	w->inactive_us = 5 * SECOND;
	w->jitter_us = 200;
	w->fc_limit = 4096;
	for (int i = 0; i < w->n; i++)
	{
		host_init(w, i);
		w->hosts[i].segment = segments && is_far(t, i);
		w->hosts[i].replica.fetch_bytes = 0;
		for (int j = 0; j < w->n; j++)
			w->latency[i][j] = is_far(t, i) != is_far(t, j) ? way_us : 200;
	}
	TRACE(w, t->far, "%d of %d hosts are behind a link of %lld bytes/s and %lld ms each way%s",
		  t->n_far, w->n, (long long) t->bytes_per_s, (long long) (way_us / MS),
		  segments ? "" : ", in one segment");
}

/* Have all clients of the burst got their answers, and all hosts the writesets? */
static bool
burst_is_over(world *w)
{
	sim_thin   *t = w->thin;
	mg_seqno	last = 0;

	if (t->n < t->n_wanted)
		return false;
	for (uint32_t k = 0; k < t->n; k++)
	{
		const sim_trx *trx = &w->trx[t->trx[k]];

		if (trx->state == TRX_SENT)
			return false;
		last = trx->found > last ? trx->found : last;
	}
	if (t->answered_us == 0)
		t->answered_us = w->now;
	for (int i = 0; i < w->n; i++)
		if (i != t->sick && w->hosts[i].delivered < last)
			return false;
	return t->free_us[0] <= w->now + MS && t->free_us[1] <= w->now + MS;
}

static bool
far_host_leads(const world *w)
{
	for (int i = 0; i < w->n; i++)
		if (is_far(w->thin, i) && host_leads(&w->hosts[i]))
			return true;
	return false;
}

/* Does this host still lack a writeset of the burst, and is it or the origin far? */
bool
thin_is_receiving(const world *w, const sim_host *h)
{
	const sim_thin *t = w->thin;

	if (t == NULL || (!is_far(t, h->index) && !is_far(t, t->origin)))
		return false;
	for (uint32_t k = 0; k < t->n; k++)
		if (h->delivered < w->trx[t->trx[k]].found)
			return true;
	return false;
}

/*
 * Is this member still sending its burst, and is it or the leader far?  Its later writesets are
 * ordered after the burst.
 */
bool
thin_is_sending(const world *w, mg_member_id member)
{
	const sim_thin *t = w->thin;

	if (t == NULL || w->hosts[t->origin].identity != member ||
		(!is_far(t, t->origin) && !far_host_leads(w)))
		return false;
	for (uint32_t k = 0; k < t->n; k++)
		if (w->trx[t->trx[k]].state == TRX_SENT)
			return true;
	return false;
}

static bool
losses_are_repaired(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (i != w->thin->sick && w->hosts[i].delivered < w->thin->repaired_at)
			return false;
	return true;
}

/* Drafts, chunked payloads, or payloads that fit into one message. */
static void
begin_burst(world *w, int origin)
{
	sim_thin   *t = w->thin;

	t->origin = origin;
	t->size = (uint32_t) (percent(w, 50) ? between(w, 2500000, THIN_PADDING_MAX) :
						  between(w, 20000, 1500000));
	if (t->n_far > 1 && percent(w, 25))
		t->size = (uint32_t) between(w, 170000, 250000);
	t->n_wanted = t->size > 1500000 ? 1 + (uint32_t) rnd(w, 2) : BURST_MAX;
	t->n = 0;
	t->carried = t->payload = 0;
	t->answered_us = 0;
}

static void
run_burst(world *w)
{
	sim_thin   *t = w->thin;
	int64_t		start_us = w->now;
	bool		lossy = percent(w, 15);
	mg_seqno	view = w->last_view;
	uint64_t	limit;
	uint64_t	control;

	begin_burst(w, (int) rnd(w, (uint64_t) w->n));
	w->loss = lossy ? 10 : 0;
	if (!fault_run_until(w, BURST_US, burst_is_over))
		sim_stuck(w, "%u writesets of %u bytes do not reach all hosts", t->n_wanted, t->size);
	w->loss = 0;
	TRACE(w, t->origin, "burst of %u x %u bytes%s: answered after %lld ms, over after %lld ms, "
		  "payload %llu, carried %llu", t->n, t->size, lossy ? " with loss" : "",
		  (long long) ((t->answered_us - t->submitted_us) / MS),
		  (long long) ((w->now - start_us) / MS), (unsigned long long) t->payload,
		  (unsigned long long) t->carried);
	t->repaired_at = w->n_history + 1;
	if (lossy && !fault_run_until(w, BURST_US, losses_are_repaired))
		sim_stuck(w, "a host does not catch up after frames were lost");
	if (lossy)
		fault_run_for(w, RELAY_AVOIDED_US);

	/* A draft that loses a conflict is not sent to its end, which would flatter the ratio. */
	for (uint32_t k = 0; k < t->n; k++)
		if (lossy || w->trx[t->trx[k]].found == 0)
			return;
	w->sum.thin_payload += t->payload;
	w->sum.thin_carried += t->carried;

	/* Only payloads are relayed.  The other messages grow with the number of pairs of hosts. */
	limit = t->payload * CARRIED_PERCENT / 100;
	control = (uint64_t) ((w->now - start_us) * CONTROL_BYTES_PER_S / SECOND *
						  t->n_far * (w->n - t->n_far));
	if (t->n_far > 1 && t->payload + control > limit)
		limit = t->payload + control;

	/* For a new leader, an origin repeats what was not ordered. */
	limit += w->last_view != view ? t->payload : 0;
	if (t->payload >= 1000000 && (double) t->carried / (double) limit > t->worst.of_limit)
		t->worst = (traffic) {.seed = w->seed,.of_limit = (double) t->carried / (double) limit,
							  .of_payload = (double) t->carried / (double) t->payload};
	if (t->far != 0 && !is_far(t, t->origin) && t->n_far * 2 < w->n &&
		t->answered_us - t->submitted_us > NEAR_COMMIT_US)
		sim_fail(w, "a commit on n%d waited %lld ms, although a majority is near", t->origin,
				 (long long) ((t->answered_us - t->submitted_us) / MS));
}

/* ---------------------------------------------------------------- a sick relay */

/* Unless one of them leads, the far hosts choose the one that has joined first. */
static sim_host *
far_relay(world *w)
{
	sim_host   *relay = &w->hosts[w->thin->far];

	for (int i = 0; i < w->n; i++)
		if (is_far(w->thin, i) && mg_node_self(w->hosts[i].node) < mg_node_self(relay->node))
			relay = &w->hosts[i];
	return relay;
}

static void
make_sick(world *w, sim_host *relay)
{
	enum {DEAD, PAUSED, STARVED, MUTE_TO_CLIENTS, DEAF_TO_ORIGINS, KINDS};
	int			how = (int) rnd(w, KINDS);

	TRACE(w, relay->index, "falls sick as a relay (%d)", how);
	w->sum.sick_relays++;
	w->thin->sick = relay->index;
	if (how == DEAD)
		host_crash(w, relay, CRASH_POWER, -1);
	else if (how == PAUSED)
		fault_pause(w, relay, 0);
	else if (how == STARVED)
		availability_starve(w, relay, BURST_US);
	for (int i = 0; i < w->n; i++)
	{
		w->cut[relay->index][i] = how == MUTE_TO_CLIENTS && is_far(w->thin, i);
		w->cut[i][relay->index] = how == DEAF_TO_ORIGINS && !is_far(w->thin, i);
	}
}

/* For a while, measures how long the healthy hosts need to deliver what one of them has. */
static void
check_clients_keep_up(world *w)
{
	sim_thin   *t = w->thin;
	int64_t		end_us = w->now + SICK_US;
	int64_t		late_us = 0;

	while (w->now < end_us)
	{
		int64_t		usual_us = w->now + 2 * w->latency[0][t->far] + USUAL_US;

		t->repaired_at = w->n_history;
		if (!fault_run_until(w, HICCUP_US, losses_are_repaired))
			sim_fail(w, "a sick relay keeps seqno %llu from its client",
					 (unsigned long long) t->repaired_at);
		late_us += w->now > usual_us ? w->now - usual_us : 0;
		fault_run_for(w, 10 * MS);
	}
	TRACE(w, t->sick, "has delayed its clients by %lld ms", (long long) (late_us / MS));
	if (late_us > LATE_US)
		sim_fail(w, "a sick relay delays its clients by %lld ms", (long long) (late_us / MS));
}

/* The relay fails under the ordinary load, or in the middle of a burst. */
static void
run_sick_relay(world *w)
{
	sim_thin   *t = w->thin;
	sim_host   *relay = far_relay(w);

	if (percent(w, 50))
	{
		make_sick(w, relay);
		check_clients_keep_up(w);
	}
	else
	{
		begin_burst(w, 0);
		fault_run_for(w, between(w, 0, SECOND));
		make_sick(w, relay);
		if (!fault_run_until(w, BURST_US, burst_is_over))
			sim_stuck(w, "a sick relay keeps %u bytes from its client", t->size);
	}
	for (int i = 0; i < w->n; i++)
		if (i != t->sick && mg_view_find(w->history[w->last_view].e.view, w->hosts[i].identity) < 0)
			sim_fail(w, "%s is evicted because its relay is sick", w->hosts[i].name);
	memset(w->cut, 0, sizeof(w->cut));
	relay->starved_until = 0;
	fault_resume(w, relay->index, 0);
	host_start(w, relay);
}

/* --------------------------------------------------------------------- the run */

static void
count_seed(const traffic *worst)
{
	if (worst->of_limit == 0)
		return;
	all_seeds.n_seeds++;
	all_seeds.of_limit_sum += worst->of_limit;
	if (worst->of_limit > all_seeds.worst.of_limit)
		all_seeds.worst = *worst;
}

/* test/bench/thin-run reads the first line. */
bool
thin_report(void)
{
	double		mean;

	if (all_seeds.n_seeds == 0)
		return true;
	mean = all_seeds.of_limit_sum / (double) all_seeds.n_seeds;
	printf("thin link: mean %.2f of the limit; worst seed %llu: %.2f of it, "
		   "%.2f times its payload\n",
		   mean, (unsigned long long) all_seeds.worst.seed, all_seeds.worst.of_limit,
		   all_seeds.worst.of_payload);
	if (mean > 1)
		printf("FAILED: the thin link carried more than its limit\n");
	return mean <= 1;
}

void
thin_run(world *w)
{
	const mg_view *view = w->history[w->last_view].e.view;
	mg_seqno	members_id = view->members_id;
	bool		far_are_more = w->thin->n_far * 2 > w->n;

	for (int k = 0; k < BURSTS; k++)
	{
		mg_seqno	id = w->last_view;
		bool		far_led = far_host_leads(w);

		run_burst(w);
		view = w->history[w->last_view].e.view;
		if (w->last_view != id && (view->members_id != members_id ||
								   far_led == far_are_more || far_host_leads(w) != far_are_more))
			sim_fail(w, "the thin link caused a new view, at seqno %llu",
					 (unsigned long long) w->last_view);
	}
	count_seed(&w->thin->worst);
	if (w->thin->n_far > 1 && !far_host_leads(w))
		run_sick_relay(w);
}
