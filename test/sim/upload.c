/*
 * How a host hands writesets to its core: whole, or in pieces, one in each round, as
 * a provider does that reads them from a file.  The client may give up before the
 * last piece: then nothing has happened.
 */
#include "core/group/group.h"
#include "sim/commit/guards.h"
#include "sim/sim.h"

#include <stdlib.h>

#define GIVES_UP_OF	200			/* one in so many rounds */
#define LARGE_MAX	12000
#define LOSES_OF	16			/* one in so many trials is rolled back after its YES */
#define HELD_FOR_MAX	(20 * SECOND)	/* without faults, a draft has a seqno or is void by then */
#define COSTLY_OF	25			/* one in so many transactions is a draft because of its cost */
#define TRX_ID_AT	24			/* in a writeset */
#define DECLINES_OF	32			/* one in so many pieces of others' drafts */

typedef struct sim_upload
{
	mg_input	in;				/* bytes: owned */
	size_t		at;
} sim_upload;

static void
upload_remove(sim_host *h, uint32_t i)
{
	free((void *) (uintptr_t) h->uploads[i].in.bytes);
	h->uploads[i] = h->uploads[--h->n_uploads];
}

/* The slot's writeset will not be sent, or its host has ended. */
void
upload_drop(sim_host *h, int slot)
{
	for (uint32_t i = h->n_uploads; i-- > 0;)
		if (h->uploads[i].in.slot == slot || slot < 0)
			upload_remove(h, i);
}

void
upload_free(sim_host *h)
{
	upload_drop(h, -1);
	free(h->uploads);
}

/* The next piece; true if it was the last. */
static bool
feed_piece(world *w, sim_host *h, sim_upload *u)
{
	mg_input	in = u->in;
	size_t		n = 1 + (size_t) rnd(w, u->in.len / 4 + 1);

	if (n > u->in.len - u->at)
		n = u->in.len - u->at;
	in.offset = u->at;
	in.total = u->in.len;
	in.bytes = (const uint8_t *) u->in.bytes + u->at;
	in.len = n;
	u->at += n;
	w->sum.upload_pieces++;
	u->in.up = false;			/* only the first piece continues an open draft */
	host_feed(w, h, &in);
	return u->at == u->in.len;
}

/* Hands a writeset to the core, which has it up to "at".  Small ones, and some large ones, go whole. */
static void
upload_submit(world *w, sim_host *h, const mg_input *in, size_t at)
{
	sim_upload	u = {.in = *in,.at = at};
	uint8_t    *copy;

	if (at == 0 && (in->slot < 0 || in->len <= 600 || percent(w, 20)))
	{
		host_feed(w, h, (mg_input *) (uintptr_t) in);
		return;
	}
	copy = malloc(in->len);
	memcpy(copy, in->bytes, in->len);
	u.in.bytes = copy;
	h->uploads = mg_realloc(h->uploads, (h->n_uploads + 1) * sizeof(sim_upload));
	u.in.up = at > 0;
	if (feed_piece(w, h, &u))
		free(copy);
	else
		h->uploads[h->n_uploads++] = u;
}

static void
put_u32(uint8_t **p, uint32_t v)
{
	mg_store_u32(*p, v);
	*p += 4;
}

static void
put_u64(uint8_t **p, uint64_t v)
{
	mg_store_u64(*p, v);
	*p += 8;
}

/* Builds the writeset and hands it to the core. */
void
upload_writeset(world *w, sim_host *h, int slot, uint64_t trx, uint16_t flags, mg_seqno last_seen)
{
	static uint8_t bytes[MG_WRITESET_HEADER_BYTES + KEYS_MAX * 8 + OPS_MAX * 32 + THIN_PADDING_MAX + 8 +
						 STREAM_BYTES_MAX + MG_WRITESET_TRAILER_BYTES];
	size_t		streamed = 0;
	uint8_t    *p = bytes + MG_WRITESET_HEADER_BYTES;
	sim_trx    *t = &w->trx[trx];
	mg_key		keys[KEYS_MAX];
	uint32_t	n = t->n;
	mg_writeset_header hd;
	mg_input	in = {.type = MG_IN_SUBMIT,.slot = slot,.peer = -1};
	uint32_t	crc;
	bool		bare = slot < 0;

	memset(&hd, 0, sizeof(hd));
	hd.flags = flags;
	hd.last_seen = last_seen;
	hd.trx_id = trx;
	hd.time_us = (uint64_t) w->now + 1;	/* only a renewal has 0 */
	if (bare)
		n = 0;
	if ((flags & MG_WS_RESERVE) != 0 && trx % 2 == 0 && t->n_reservations == 1)
		n = 1;					/* it will change more than it reserves, or reserve the rest later: either can fail */
	for (uint32_t i = 0; i < n; i++)
		keys[i] = mg_key_make(mg_mix64(t->ops[i].row + 1), (flags & MG_WS_RESERVE) != 0 ? MG_KEY_UPDATE : op_strength(t->ops[i].kind));
	in.flags = t->flags;
	if (w->locks != NULL && n == 1 && flags == 0 && t->flags == MG_ENTRY_MAJORITY && trx % 4 != 0)
	{
		n += locks_choose_unlocked(w, h, keys + 1);
		in.flags = MG_ENTRY_UNLOCKED;
	}
	else if (!bare && flags == 0)
		in.flags |= guards_submit(w, h, trx, keys, &n);
	if (trx % 16 != 0)
		in.flags |= MG_SUBMIT_ORDINARY;
	mg_keys_normalize(keys, &n);
	for (uint32_t i = 0; i < n; i++)
		put_u64(&p, keys[i]);
	hd.n_keys = n;
	if (!bare && (flags & MG_WS_RESERVE) == 0)
	{
		uint32_t	more = rnd(w, 40) == 0 ? (uint32_t) rnd(w, 1800) : (uint32_t) rnd(w, 40);

		if (rnd(w, 150) == 0)
		{
			/* Many pieces, many rounds. */
			more = (uint32_t) rnd(w, LARGE_MAX);
			w->sum.large++;
		}
		more = thin_padding(w, h, trx, more);

		for (int i = 0; i < t->n; i++)
		{
			*p++ = MG_EVENT_UPDATE;
			put_u32(&p, 21);
			*p++ = t->ops[i].kind;
			put_u32(&p, t->ops[i].row);
			put_u64(&p, t->ops[i].value);
			put_u64(&p, t->ops[i].version);
			hd.n_events++;
		}
		*p++ = reads_notifies(w, trx) ? MG_EVENT_NOTIFY : MG_EVENT_MESSAGE;
		put_u32(&p, more);
		for (uint32_t i = 0; i < more; i++)
			p[i] = (uint8_t) (trx * 31 + i / 7);	/* a piece in the wrong place is seen */
		p += more;
		hd.n_events++;
	}
	hd.events_len = (uint32_t) (p - bytes) - MG_WRITESET_HEADER_BYTES - n * 8;
	crc = mg_writeset_crc_begin(&hd);
	crc = mg_crc32c(crc, bytes + MG_WRITESET_HEADER_BYTES, (size_t) (p - bytes) - MG_WRITESET_HEADER_BYTES);
	mg_writeset_header_encode(&hd, crc, bytes);
	in.trial_ms = bare ? 0 : confirm_submit(w, h, trx, flags, last_seen);
	if (slot >= 0 && hd.n_events > 0 && (in.trial_ms != 0 || (w->seed % 2 == 0 && trx % COSTLY_OF == 0)))
		in.seqno = 1 + mg_mix64(trx) % (2 * MG_LONG_WORK_MS);
	in.last_seen = hd.last_seen;
	in.bytes = bytes;
	in.len = (size_t) (p - bytes);
	if (slot >= 0 && hd.n_events > 0 && h->streams[slot].len > 0 && (in.flags & MG_ENTRY_UNLOCKED) == 0)
	{
		streamed = mg_node_open_bytes(h->node, slot);
		in.len = streams_convert(h, slot, &hd, bytes);
		in.seqno = in.seqno != 0 ? in.seqno : 1;
		w->sum.streams_continued += streamed > 0;
	}
	if (slot >= 0)
		t->state = TRX_SENT;
	TRACE(w, h->index, "client %d: submits trx %llu%s%s%s last_seen %llu durability %d", slot, (unsigned long long) trx,
		  (flags & MG_WS_RESERVE) != 0 ? " (reserve)" : "", (flags & MG_WS_RELEASE) != 0 ? " (release)" : "",
		  (flags & MG_WS_STRICT) != 0 ? " (strict)" : "", (unsigned long long) hd.last_seen, t->flags);
	upload_submit(w, h, &in, streamed);
}

void
uploads_advance(world *w, sim_host *h)
{
	for (uint32_t i = h->n_uploads; i-- > 0;)
	{
		sim_upload *u = &h->uploads[i];

		if (rnd(w, GIVES_UP_OF) == 0)
		{
			mg_input	in = {.type = MG_IN_SUBMIT_VOID,.slot = u->in.slot,.peer = -1};

			w->sum.uploads_given_up++;
			host_feed(w, h, &in);
			upload_remove(h, i);
			continue;
		}
		if (feed_piece(w, h, u))
			upload_remove(h, i);
		h->replica.again = true;
	}
}

/* The others are ready for a large one: it goes, if its client still waits. */
void
draft_shown(world *w, sim_host *h, int slot)
{
	mg_input	in = {.type = MG_IN_SUBMIT_GO,.slot = slot,.peer = -1};
	bool		given_up = h->clients[slot].slot == MG_TRX_ABANDONED;

	w->sum.drafts++;
	renew_follow(h);
	if (given_up)
	{
		w->sum.drafts_given_up++;
		in.type = MG_IN_SUBMIT_VOID;
	}
	host_feed(w, h, &in);
	h->replica.again = true;
}

void
draft_let_go(sim_host *h, mg_member_id member, uint64_t number)
{
	for (uint32_t i = h->n_held; i-- > 0;)
		if (h->held[i].member == member && h->held[i].number == number)
			h->held[i] = h->held[--h->n_held];
	for (uint32_t i = h->n_ahead; i-- > 0;)
		if (h->ahead[i].member == member && h->ahead[i].number == number)
			h->ahead[i] = h->ahead[--h->n_ahead];
}

static void
draft_through(world *w, sim_host *h, const struct sim_ahead *a, mg_trial_vote vote)
{
	mg_input	in = {.type = MG_IN_AHEAD,.peer = a->peer,.seqno = a->number,.slot = -1,.flags = (uint8_t) vote,.text = "it fails"};

	host_feed(w, h, &in);
	h->replica.again = true;
}

/* Notes the transaction of a draft as soon as its header has come, and verifies a whole draft. */
static void
take_bytes(world *w, sim_host *h, struct sim_ahead *a, const mg_effect *e, const uint8_t *bytes)
{
	size_t		n_last = e->len < sizeof(a->last) ? e->len : sizeof(a->last);
	bool		is_whole = !e->is_open && e->offset + e->len == e->total;
	uint64_t	trx;

	for (size_t i = 0; i < e->len && a->got + i < sizeof(a->first); i++)
		a->first[a->got + i] = bytes[i];
	memmove(a->last, a->last + n_last, sizeof(a->last) - n_last);
	memcpy(a->last + sizeof(a->last) - n_last, bytes + e->len - n_last, n_last);
	a->crc = mg_writeset_crc_more(a->crc, a->got, bytes, e->len);
	a->got += (uint32_t) e->len;
	if (is_whole && !mg_writeset_crc_is(a->first, sizeof(a->first), a->crc))
		sim_fail(w, "%s: a draft of member %u is not what its origin has sent", h->name, e->member);

	/* The leader of a streamed writeset names no transaction, but its trailer does. */
	trx = mg_load_u64(a->first + TRX_ID_AT);
	if (trx == 0 && is_whole)
		trx = mg_load_u64(a->last + TRX_ID_AT);
	if (trx != 0 && w->trx[trx].trial.on)
		a->trx = trx;
}

/* A piece of another member's draft, to be applied ahead.  Any of them may be one too many. */
void
draft_ahead(world *w, sim_host *h, const mg_effect *e, const uint8_t *bytes)
{
	struct sim_ahead *a = NULL;
	uint64_t	count = e->seqno - mg_draft_base(e->member);

	TRACE(w, h->index, "draft %llx of member %u: %llu of %llu", (unsigned long long) e->seqno, e->member,
		  (unsigned long long) e->offset + e->len, (unsigned long long) e->total);
	if (e->offset == 0)
		draft_let_go(h, e->member, e->seqno);
	if (e->total == 0)
		return;

	/* Complete drafts pile up on a host that lags behind the order.  It then abstains. */
	for (uint32_t i = 0; e->offset == 0 && h->n_ahead == SIM_HELD_MAX && i < h->n_ahead; i++)
		if (h->ahead[i].at_us != 0)
		{
			struct sim_ahead full = h->ahead[i];

			h->ahead[i] = h->ahead[--h->n_ahead];
			draft_through(w, h, &full, MG_TRIAL_ABSTAIN);
		}
	if (e->offset == 0 && h->n_ahead == SIM_HELD_MAX)
		sim_fail(w, "%s has %u drafts that have not ended", h->name, h->n_ahead);
	if (e->offset == 0)
		h->ahead[h->n_ahead++] = (struct sim_ahead) {.number = e->seqno,.member = e->member,.peer = e->peer,
			.was_open = e->is_open};
	for (uint32_t i = 0; i < h->n_ahead; i++)
		if (h->ahead[i].member == e->member && h->ahead[i].number == e->seqno)
			a = &h->ahead[i];
	if (a == NULL || e->offset != a->got)
		sim_fail(w, "%s: a draft of member %u goes on at %llu, not at %u", h->name, e->member, (unsigned long long) e->offset,
				 a != NULL ? a->got : 0);
	take_bytes(w, h, a, e, bytes);
	if (a->declined)
		return;
	if (mg_mix64(count ^ e->offset ^ (a->trx != 0 ? (uint64_t) h->index << 32 : 0)) % DECLINES_OF == 0)
	{
		a->declined = true;
		w->sum.drafts_declined++;
		draft_through(w, h, a, MG_TRIAL_ABSTAIN);
	}
	else if (a->got == e->total && !e->is_open)
	{
		w->sum.streams_applied += a->was_open;
		a->at_us = w->now + (a->trx != 0 ? spread(w, 1, 200 * MS) : between(w, 0, 200 * MS));
	}
}

void
drafts_advance(world *w, sim_host *h)
{
	for (uint32_t i = h->n_ahead; i-- > 0;)
	{
		struct sim_ahead a = h->ahead[i];
		mg_trial_vote vote;

		if (a.at_us == 0 || w->now < a.at_us)
			continue;
		vote = a.trx != 0 ? confirm_try(w, h, a.trx) : MG_TRIAL_YES;
		if (vote < MG_TRIAL_YES)
			h->ahead[i].at_us = w->now + 10 * MS;
		else
			h->ahead[i] = h->ahead[--h->n_ahead];
		if (vote == MG_TRIAL_YES && a.trx != 0 && rnd(w, LOSES_OF) == 0)
			w->sum.trials_lost++;
		else if (vote == MG_TRIAL_YES && rnd(w, LOSES_OF) == 0)
		{
			/* It is lost right after its vote, and is applied again. */
			w->sum.drafts_repeated++;
			draft_through(w, h, &a, vote);
			vote = MG_TRIAL_BUSY;
			a.at_us = w->now + between(w, 1, 200 * MS);
			h->ahead[h->n_ahead++] = a;
		}
		else if (vote == MG_TRIAL_YES)
		{
			if (h->n_held == SIM_HELD_MAX)
				sim_fail(w, "%s holds the locks of %u drafts", h->name, h->n_held);
			h->held[h->n_held].member = a.member;
			h->held[h->n_held].since_us = w->now;
			h->held[h->n_held++].number = a.number;
			w->sum.drafts_ahead++;
		}
		draft_through(w, h, &a, vote);
	}
	for (uint32_t i = 0; i < h->n_held; i++)
		if (w->faults || !host_works(h) || thin_is_receiving(w, h) ||
			thin_is_sending(w, h->held[i].member))
			h->held[i].since_us = w->now;
		else if (w->now - h->held[i].since_us > HELD_FOR_MAX)
			sim_fail(w, "%s still holds the locks of draft %llx of member %u", h->name, (unsigned long long) h->held[i].number,
					 h->held[i].member);
}
