/*
 * core/cert.c - the certification index.
 *
 * Four parts, all owned by one mg_cert:
 *
 * The table (core/keytable.h).  For each key of the passed writesets above the
 * floor the last seqno with it, and the last one of another member.
 *
 * The queue.  The keys of each writeset in seqno order, in chunks of a fixed
 * size.  Raising the floor takes them off the front and deletes the slots that
 * no later writeset has touched.
 *
 * The reservations.  Each is one block with its keys, which are also linked
 * into buckets by hash, so that a writeset pays nothing while nobody holds a
 * reservation and one bucket per key otherwise.
 *
 * The runs.  The keys of a writeset that was expected (mg_cert_expect) stay together
 * as they came, in ascending order: to take them in is to link the run, and a test
 * looks into each run by bisection.  There are few of them; when there are RUNS_MAX,
 * the next one's keys go into the table.
 *
 * Why a verdict does not depend on what was purged: a test compares seqnos with
 * last_seen, which is at least the floor; what the purge forgets is at most the
 * floor.  A slot that stays may remember an `other` below the floor which a
 * rebuilt index has never seen; by the same argument nobody can tell.
 *
 * Steps.  A million keys take longer than a round of the event loop may, so
 * every loop over keys or slots can stop and go on: the judgement, the insertion,
 * the comparison with what is expected, the purge, and the clearing and filling of a
 * table of another size.  While a judgement stands nothing else is judged; the purge
 * may lag behind the floor by what the argument above says.  A table that moves is
 * used by nobody: whoever comes first moves it to its end.
 *
 * Rejected: a table of lists of writesets per key (memory and a pointer chase
 * for each; a branch key of a busy table would have thousands), and a lazy
 * purge while probing (how much memory is used would be a matter of chance).
 */
#include "core/cert.h"

#include <string.h>

#include "core/cert_key.h"
#include "core/keytable.h"

#define CHUNK_WORDS			8192	/* 64 KiB */
#define RECORD_HEADER_WORDS	2
#define RESERVED_BUCKETS	1024
#define RUNS_MAX			16
#define RUN_HEAP_BYTES_MAX	(2u * 1024u * 1024u)	/* larger runs are mg_long blocks */
#define COPIED_PER_UNIT		16		/* keys of a run: they are copied as bytes */

_Static_assert((RESERVED_BUCKETS & (RESERVED_BUCKETS - 1)) == 0, "places are found by masks");

/*
 * Records { seqno, n, n keys }, packed.  A writeset that does not fit into the
 * rest of a chunk goes on in the next one, with a record of its own.
 */
typedef struct chunk
{
	struct chunk *next;
	uint32_t	head;			/* first word not yet purged */
	uint32_t	tail;			/* first free word */
	uint64_t	words[CHUNK_WORDS];
} chunk;

typedef struct reserved_key
{
	mg_key		key;
	struct reservation *holder;
	struct reserved_key *next;	/* in its bucket */
	struct reserved_key **link; /* what points at this one */
} reserved_key;

typedef struct reservation
{
	struct reservation *next;
	struct reservation **link;
	mg_seqno	seqno;
	mg_seqno	first;			/* of the same transaction; all of these end together */
	uint64_t	trx_id;
	mg_cert_origin origin;
	uint32_t	n;
	reserved_key keys[];
} reservation;

struct mg_cert_run
{
	mg_cert_run *next;
	mg_cert_run **link;			/* what points at this one */
	mg_member_id origin;
	bool		is_strict;
	mg_seqno	seqno;			/* 0: it is yet to come */
	mg_seqno	any;			/* then: the last seqno so far that is in its way ... */
	mg_seqno	foreign;		/* ... and the last of another member */
	uint32_t	n;
	uint32_t	copied;
	uint32_t	looked;			/* keys that were looked for in the index */
	uint32_t	near;			/* where the last search ended: the next one mostly goes on from there */
	uint8_t		keys[];			/* as in the writeset */
};

typedef enum stage
{
	STAGE_NONE = 0,				/* nothing is under way */
	STAGE_RESERVED,				/* looks for reservations in the way */
	STAGE_PROBE,				/* looks for earlier writesets in the way */
	STAGE_GROW,					/* makes room in the table */
	STAGE_INSERT,
	STAGE_NOTE,					/* tells the runs that are expected */
	STAGE_CONCLUDE
} stage;

/* The writeset that is being judged. */
typedef struct judgement
{
	stage		stage;
	uint32_t	at;				/* the next key of its stage */
	mg_seqno	seqno;
	mg_cert_origin origin;
	mg_writeset ws;
	mg_seqno	any;
	mg_seqno	foreign;
	mg_seqno	reserved;
	mg_cert_run *run;			/* of this writeset, NULL: none */
	mg_cert_result result;
} judgement;

struct mg_cert
{
	mg_seqno	last;			/* the last seqno seen */
	mg_seqno	floor;

	mg_keytable table;

	judgement	now;

	chunk	   *first;			/* the oldest; NULL if there is none */
	chunk	   *newest;
	chunk	   *spare;			/* one emptied chunk, so that a steady load allocates nothing */
	size_t		n_chunks;

	mg_cert_run *runs;			/* passed, above the floor */
	mg_cert_run *expected;
	uint32_t	n_runs;

	reservation *reservations;
	size_t		n_reserved;		/* keys in the buckets */
	uint64_t	reserved_mark;	/* sum over all reservations */
	reserved_key *buckets[RESERVED_BUCKETS];
};

/* ---- the runs ---- */

static inline mg_key
run_key(const mg_cert_run *run, uint32_t i)
{
	return mg_load_u64(run->keys + (size_t) i * 8);
}

/* Does it hold a key that conflicts with this one?  In growing steps from where the last search ended. */
static bool
run_meets(mg_cert_run *run, mg_key key)
{
	uint64_t	hash = mg_key_get_hash(key);
	uint32_t	at = run->near < run->n && mg_key_get_hash(run_key(run, run->near)) <= hash ? run->near : 0;
	uint32_t	step = 1;
	uint32_t	end;

	while (run->n - at > step && mg_key_get_hash(run_key(run, at + step)) <= hash)
	{
		at += step;
		step *= 2;
	}
	end = run->n - at > step ? at + step : run->n;
	while (end - at > 1)
	{
		uint32_t	middle = at + (end - at) / 2;

		if (mg_key_get_hash(run_key(run, middle)) <= hash)
			at = middle;
		else
			end = middle;
	}
	run->near = at;
	return at < run->n && mg_keys_conflict(run_key(run, at), key);
}

static void
run_link(mg_cert_run **list, mg_cert_run *run)
{
	run->link = list;
	run->next = *list;
	if (run->next != NULL)
		run->next->link = &run->next;
	*list = run;
}

static void
run_unlink(mg_cert_run *run)
{
	*run->link = run->next;
	if (run->next != NULL)
		run->next->link = run->link;
}

static uint64_t
run_bytes(uint32_t n_keys)
{
	return sizeof(mg_cert_run) + (uint64_t) n_keys * 8;
}

static void
run_free(mg_cert_run *run)
{
	if (run != NULL && run_bytes(run->n) > RUN_HEAP_BYTES_MAX)
		(void) mg_long.cut(run, run_bytes(run->n), 0);
	else
		mg_free(run);
}

mg_cert_run *
mg_cert_expect(mg_cert *cert, mg_member_id origin, uint32_t n_keys)
{
	uint64_t	bytes = run_bytes(n_keys);
	mg_cert_run *run = bytes > RUN_HEAP_BYTES_MAX ? mg_long.alloc(bytes, true) : mg_realloc(NULL, bytes);

	memset(run, 0, sizeof(*run));	/* the pages of the keys are touched as these come */
	run->origin = origin;
	run->n = n_keys;
	run_link(&cert->expected, run);
	return run;
}

void
mg_cert_forget(mg_cert_run *run)
{
	if (run == NULL)
		return;
	run_unlink(run);
	run_free(run);
}

mg_seqno
mg_cert_run_against(const mg_cert_run *run)
{
	return run->is_strict ? run->any : run->foreign;
}

/* A writeset has passed: are its keys from j->at to `end` in the way of those that are expected? */
static void
runs_note(mg_cert *cert, const judgement *j, uint32_t end)
{
	for (mg_cert_run *run = cert->expected; run != NULL; run = run->next)
		for (uint32_t i = j->at; run->copied == run->n && run->any < j->seqno && i < end; i++)
			if (run_meets(run, mg_writeset_key(&j->ws, i)))
			{
				run->any = j->seqno;
				if (run->origin != j->origin.member)
					run->foreign = j->seqno;
			}
}

/* ---- the queue ---- */

static chunk *
queue_grow(mg_cert *cert)
{
	chunk	   *c = cert->spare;

	if (c != NULL)
		cert->spare = NULL;
	else
	{
		c = mg_alloc(sizeof(chunk));
		cert->n_chunks++;
	}
	c->next = NULL;
	c->head = c->tail = 0;
	if (cert->newest != NULL)
		cert->newest->next = c;
	else
		cert->first = c;
	cert->newest = c;
	return c;
}

static void
queue_drop_first(mg_cert *cert)
{
	chunk	   *c = cert->first;

	cert->first = c->next;
	if (cert->first == NULL)
		cert->newest = NULL;
	if (cert->spare == NULL)
		cert->spare = c;
	else
	{
		mg_free(c);
		cert->n_chunks--;
	}
}

/*
 * Puts keys of a passed writeset, from `at` on, into the table and the queue: as
 * many as fit into the chunk, or as the budget allows.  Returns how many.
 */
static uint32_t
insert_some(mg_cert *cert, mg_seqno seqno, mg_member_id origin, const mg_writeset *ws, uint32_t at, uint64_t budget)
{
	chunk	   *c = cert->newest;
	uint32_t	n = ws->header.n_keys - at;
	uint64_t   *to;

	if (c == NULL || CHUNK_WORDS - c->tail <= RECORD_HEADER_WORDS)
		c = queue_grow(cert);
	if (n > CHUNK_WORDS - c->tail - RECORD_HEADER_WORDS)
		n = CHUNK_WORDS - c->tail - RECORD_HEADER_WORDS;
	if (n > budget)
		n = budget > 0 ? (uint32_t) budget : 1;

	to = &c->words[c->tail];
	*to++ = seqno;
	*to++ = n;
	for (uint32_t i = 0; i < n; i++)
	{
		to[i] = mg_writeset_key(ws, at + i);
		mg_keytable_insert(&cert->table, to[i], seqno, origin);
	}
	MG_ASSERT(c->tail + RECORD_HEADER_WORDS + n <= CHUNK_WORDS);
	c->tail += RECORD_HEADER_WORDS + n;
	return n;
}

void
mg_cert_raise_floor(mg_cert *cert, mg_seqno floor)
{
	if (floor > cert->last)
		floor = cert->last;		/* it came from a peer: nothing to assert */
	if (floor > cert->floor)
		cert->floor = floor;
}

static void
runs_purge(mg_cert *cert)
{
	for (mg_cert_run *run = cert->runs, *next; run != NULL; run = next)
	{
		next = run->next;
		if (run->seqno > cert->floor)
			continue;
		MG_ASSERT(cert->n_runs > 0);
		mg_cert_forget(run);
		cert->n_runs--;
	}
}

/* Where the first record is to be forgotten, or NULL. */
static chunk *
purge_next(mg_cert *cert)
{
	chunk	   *c;

	while ((c = cert->first) != NULL && c->head == c->tail)
		queue_drop_first(cert);
	return c != NULL && c->words[c->head] <= cert->floor ? c : NULL;
}

bool
mg_cert_purge(mg_cert *cert, uint64_t *budget)
{
	chunk	   *c;

	runs_purge(cert);
	if (!mg_keytable_move(&cert->table, budget))
		return false;
	while ((c = purge_next(cert)) != NULL)
	{
		const uint64_t *record = &c->words[c->head];
		uint64_t	n = record[1];

		if (*budget == 0)
			return false;
		for (uint64_t i = 0; i < n; i++)	/* no more than a chunk holds */
			mg_keytable_forget(&cert->table, record[RECORD_HEADER_WORDS + i], record[0]);
		mg_spend(budget, n);
		c->head += RECORD_HEADER_WORDS + (uint32_t) n;
	}

	/* Not while a writeset's keys go in, for which there is room now. */
	if (cert->now.stage == STAGE_NONE)
		mg_keytable_shrink(&cert->table);
	return mg_keytable_move(&cert->table, budget);
}

void
mg_cert_set_floor(mg_cert *cert, mg_seqno floor)
{
	uint64_t	all = UINT64_MAX;

	if (floor > cert->last)
		floor = cert->last;
	if (floor <= cert->floor)
		return;
	mg_cert_raise_floor(cert, floor);
	(void) mg_cert_purge(cert, &all);
}

/* ---- reservations ---- */

static inline size_t
bucket_of(mg_key key)
{
	return (size_t) mg_mix64(mg_key_get_hash(key)) & (RESERVED_BUCKETS - 1);
}

static bool
is_of_transaction(const reservation *r, mg_cert_origin origin, uint64_t trx_id)
{
	return r->trx_id == trx_id && r->origin.member == origin.member && r->origin.life == origin.life;
}

/* Returns true if the writeset has keys, and its transaction has reserved each of them already. */
static bool
is_renewal(const mg_cert *cert, mg_cert_origin origin, const mg_writeset *ws)
{
	for (uint32_t i = 0; i < ws->header.n_keys; i++)
	{
		mg_key		key = mg_writeset_key(ws, i);
		const reserved_key *k = cert->buckets[bucket_of(key)];

		while (k != NULL &&
			   (k->key != key || !is_of_transaction(k->holder, origin, ws->header.trx_id)))
			k = k->next;
		if (k == NULL)
			return false;
	}
	return ws->header.n_keys > 0;
}

static void
reservation_open(mg_cert *cert, mg_seqno seqno, mg_cert_origin origin, const mg_writeset *ws)
{
	uint32_t	n = ws->header.n_keys;
	reservation *r = mg_alloc(sizeof(reservation) + n * sizeof(reserved_key));
	const reservation *before = cert->reservations;

	while (before != NULL && !is_of_transaction(before, origin, ws->header.trx_id))
		before = before->next;
	r->seqno = seqno;
	r->first = before != NULL ? before->first : seqno;
	MG_ASSERT(r->first <= seqno);
	r->origin = origin;
	r->trx_id = ws->header.trx_id;
	r->n = n;
	r->link = &cert->reservations;
	r->next = cert->reservations;
	if (r->next != NULL)
		r->next->link = &r->next;
	cert->reservations = r;

	for (uint32_t i = 0; i < n; i++)
	{
		reserved_key *k = &r->keys[i];

		k->key = mg_writeset_key(ws, i);
		k->holder = r;
		k->link = &cert->buckets[bucket_of(k->key)];
		k->next = *k->link;
		if (k->next != NULL)
			k->next->link = &k->next;
		*k->link = k;
	}
	cert->n_reserved += n;
	cert->reserved_mark += mg_mix64(seqno);
}

static void
reservation_close(mg_cert *cert, reservation *r)
{
	for (uint32_t i = 0; i < r->n; i++)
	{
		*r->keys[i].link = r->keys[i].next;
		if (r->keys[i].next != NULL)
			r->keys[i].next->link = r->keys[i].link;
	}
	MG_ASSERT(cert->n_reserved >= r->n);
	cert->n_reserved -= r->n;
	cert->reserved_mark -= mg_mix64(r->seqno);
	*r->link = r->next;
	if (r->next != NULL)
		r->next->link = r->link;
	mg_free(r);
}

static void
reservations_release(mg_cert *cert, mg_cert_origin origin, uint64_t trx_id)
{
	for (reservation *r = cert->reservations, *next; r != NULL; r = next)
	{
		next = r->next;
		if (is_of_transaction(r, origin, trx_id))
			reservation_close(cert, r);
	}
}

/* The seqno of the newest reservation of another member in the key's way, or 0. */
static mg_seqno
reserved_against(const mg_cert *cert, mg_member_id origin, mg_key key)
{
	mg_seqno	against = 0;

	for (const reserved_key *k = cert->buckets[bucket_of(key)]; k != NULL; k = k->next)
		if (k->holder->origin.member != origin && mg_keys_conflict(k->key, key))
			against = mg_max_seqno(against, k->holder->seqno);
	return against;
}

/* ---- the verdict ---- */

/*
 * Raises *any to the last seqno that holds a key conflicting with this one, and
 * *foreign to the last such of another member.
 */
static inline void
probe(const mg_cert *cert, mg_member_id origin, mg_key key, mg_seqno *any, mg_seqno *foreign)
{
	mg_keytable_probe(&cert->table, origin, key, any, foreign);
	for (mg_cert_run *run = cert->runs; run != NULL; run = run->next)
		if (run->seqno > *foreign && run_meets(run, key))
		{
			*any = mg_max_seqno(*any, run->seqno);
			if (run->origin != origin)
				*foreign = run->seqno;
		}
}

mg_key
mg_cert_conflicting_key(const mg_cert *cert, mg_member_id origin, const mg_writeset *ws, mg_seqno against)
{
	for (uint32_t i = 0; against != 0 && i < ws->header.n_keys && i < MG_CERT_EXPLAINED_KEYS_MAX; i++)
	{
		mg_key		key = mg_writeset_key(ws, i);
		mg_seqno	any = 0;
		mg_seqno	foreign = 0;

		probe(cert, origin, key, &any, &foreign);
		if (any == against || foreign == against || reserved_against(cert, origin, key) == against)
			return key;
	}
	return 0;
}

bool
mg_cert_prepare(mg_cert *cert, mg_cert_run *run, const mg_writeset *ws, uint64_t *budget)
{
	uint64_t	n = run->n - run->copied;

	MG_ASSERT(ws->header.n_keys == run->n && run->seqno == 0);
	run->is_strict = (ws->header.flags & MG_WS_STRICT) != 0;
	if (n / COPIED_PER_UNIT > *budget)
		n = (*budget + 1) * COPIED_PER_UNIT;
	if (n > 0)
		memcpy(run->keys + (size_t) run->copied * 8, ws->keys + (size_t) run->copied * 8, (size_t) n * 8);
	run->copied += (uint32_t) n;
	mg_spend(budget, n / COPIED_PER_UNIT);

	/* All that passes from now on is compared with it; this is for what was before. */
	if (run->copied < run->n || !mg_keytable_move(&cert->table, budget))
		return false;
	n = run->n - run->looked;
	if (n > *budget)
		n = *budget;
	mg_spend(budget, n);
	for (; n > 0; n--, run->looked++)
		probe(cert, run->origin, run_key(run, run->looked), &run->any, &run->foreign);
	return run->looked == run->n;
}

/* One that is not ready is of no use. */
void
mg_cert_use(mg_cert *cert, mg_cert_run *run)
{
	if (run == NULL)
		return;
	MG_ASSERT(cert->now.stage != STAGE_NONE && cert->now.run == NULL && run->origin == cert->now.origin.member);
	if (run->looked < run->n || run->n != cert->now.ws.header.n_keys)
	{
		mg_cert_forget(run);
		return;
	}
	run_unlink(run);
	cert->now.run = run;
}

/* The next stage, from its first key. */
static void
enter(judgement *j, stage to)
{
	j->stage = to;
	j->at = 0;
}

static void
fail(judgement *j, mg_verdict verdict, mg_seqno against)
{
	j->result = (mg_cert_result) {.verdict = verdict,.against = against};
	enter(j, STAGE_CONCLUDE);
}

/* How far a stage comes with its budget. */
static uint32_t
stage_end(const judgement *j, uint64_t *budget)
{
	uint64_t	n = j->ws.header.n_keys - j->at;

	if (n > *budget)
		n = *budget > 0 ? *budget : 1;
	mg_spend(budget, n);
	return j->at + (uint32_t) n;
}

/* The two that look change nothing but the judgement. */
static void
work_reserved(const mg_cert *cert, judgement *j, uint64_t *budget)
{
	uint32_t	end = cert->n_reserved > 0 ? stage_end(j, budget) : j->ws.header.n_keys;

	if (cert->n_reserved > 0)
		for (; j->at < end; j->at++)
			j->reserved = mg_max_seqno(j->reserved, reserved_against(cert, j->origin.member, mg_writeset_key(&j->ws, j->at)));
	if (end < j->ws.header.n_keys)
		return;
	if (j->reserved > 0)
		fail(j, MG_VERDICT_RESERVED, j->reserved);
	else
		enter(j, STAGE_PROBE);
}

static void
work_probe(const mg_cert *cert, judgement *j, uint64_t *budget)
{
	uint32_t	end = j->run != NULL ? j->ws.header.n_keys : stage_end(j, budget);

	if (j->run != NULL)
	{
		j->any = mg_max_seqno(j->any, j->run->any);
		j->foreign = j->run->foreign;
	}
	for (; j->run == NULL && j->at < end; j->at++)
		probe(cert, j->origin.member, mg_writeset_key(&j->ws, j->at), &j->any, &j->foreign);
	if (end < j->ws.header.n_keys)
		return;
	if ((j->ws.header.flags & MG_WS_STRICT) != 0)
		j->foreign = j->any;	/* the floor, from which it starts, is not above last_seen */
	if (j->foreign > j->ws.header.last_seen && (j->ws.header.flags & MG_WS_RESERVE) == 0)
	{
		fail(j, MG_VERDICT_CONFLICT, j->foreign);
		return;
	}
	j->result = (mg_cert_result) {.verdict = MG_VERDICT_PASS,.depends = j->any};
	enter(j, STAGE_GROW);
}

/* All its keys are in the index by now: a run that gets ready between two steps finds them there. */
static void
work_note(mg_cert *cert, judgement *j, uint64_t *budget)
{
	uint32_t	end = cert->expected != NULL && j->at < j->ws.header.n_keys ? stage_end(j, budget) : j->ws.header.n_keys;

	runs_note(cert, j, end);
	j->at = end;
	if (end == j->ws.header.n_keys)
		enter(j, STAGE_CONCLUDE);
}

static void
keys_are_in(const mg_cert *cert, judgement *j)
{
	enter(j, cert->expected != NULL ? STAGE_NOTE : STAGE_CONCLUDE);
}

/* What the writeset leaves behind beside its keys, the same whether it was judged here or elsewhere. */
static void
conclude(mg_cert *cert, judgement *j)
{
	MG_ASSERT(j->result.verdict != MG_VERDICT_NONE);
	if ((j->ws.header.flags & MG_WS_RELEASE) != 0)
		reservations_release(cert, j->origin, j->ws.header.trx_id);
	if (j->result.verdict == MG_VERDICT_PASS && (j->ws.header.flags & MG_WS_RESERVE) != 0 &&
		!is_renewal(cert, j->origin, &j->ws))
		reservation_open(cert, j->seqno, j->origin, &j->ws);
	run_free(j->run);
	j->run = NULL;
	enter(j, STAGE_NONE);
}

void
mg_cert_skip(mg_cert *cert, mg_seqno seqno)
{
	MG_ASSERT(seqno == cert->last + 1 && cert->now.stage == STAGE_NONE);
	cert->last = seqno;
}

void
mg_cert_begin(mg_cert *cert, mg_seqno seqno, mg_cert_origin origin, const mg_writeset *ws, mg_cert_how how)
{
	judgement  *j = &cert->now;

	mg_cert_skip(cert, seqno);
	*j = (judgement) {.seqno = seqno,.origin = origin,.ws = *ws,.any = cert->floor};
	if (how == MG_CERT_KNOWN_FAILED)
		fail(j, MG_VERDICT_CONFLICT, 0);
	else if (how == MG_CERT_KNOWN_PASSED)
	{
		j->result.verdict = MG_VERDICT_PASS;
		enter(j, STAGE_GROW);
	}
	else if (ws->header.last_seen < cert->floor || ws->header.last_seen >= seqno)
		fail(j, MG_VERDICT_TOO_OLD, 0);
	else
		enter(j, STAGE_RESERVED);
}

/* Before it looks into the table: that of an earlier writeset may still be moving. */
static bool
work_once(mg_cert *cert, uint64_t *budget)
{
	judgement  *j = &cert->now;

	if (!mg_keytable_move(&cert->table, budget))
		return false;
	switch (j->stage)
	{
		case STAGE_NONE:
			break;
		case STAGE_RESERVED:
			work_reserved(cert, j, budget);
			break;
		case STAGE_PROBE:
			work_probe(cert, j, budget);
			break;
		case STAGE_GROW:
			if (cert->n_runs == RUNS_MAX)
				runs_purge(cert);	/* a node that recovers its log has no rounds yet */
			if ((j->ws.header.flags & MG_WS_RESERVE) != 0)
				enter(j, STAGE_CONCLUDE);
			else if (j->run != NULL && cert->n_runs < RUNS_MAX)
			{
				j->run->seqno = j->seqno;
				run_link(&cert->runs, j->run);
				cert->n_runs++;
				j->run = NULL;
				keys_are_in(cert, j);
			}
			else
			{
				mg_keytable_make_room(&cert->table, j->ws.header.n_keys);
				enter(j, STAGE_INSERT);
			}
			break;
		case STAGE_INSERT:
			if (j->at < j->ws.header.n_keys)
			{
				uint32_t	n = insert_some(cert, j->seqno, j->origin.member, &j->ws, j->at, *budget);

				j->at += n;
				mg_spend(budget, n);
			}
			if (j->at == j->ws.header.n_keys)
				keys_are_in(cert, j);
			break;
		case STAGE_NOTE:
			work_note(cert, j, budget);
			break;
		case STAGE_CONCLUDE:
			conclude(cert, j);
			break;
	}
	return true;
}

bool
mg_cert_work(mg_cert *cert, uint64_t *budget, mg_cert_result *result)
{
	MG_ASSERT(cert->now.stage != STAGE_NONE);

	do
		if (!work_once(cert, budget))
			return false;
	while (cert->now.stage != STAGE_NONE && *budget > 0);

	/* The last stage looks at no key: a step that has used its budget need not leave it for another. */
	if (cert->now.stage == STAGE_CONCLUDE)
		conclude(cert, &cert->now);
	if (cert->now.stage != STAGE_NONE)
		return false;
	*result = cert->now.result;
	return true;
}

static mg_cert_result
work_to_the_end(mg_cert *cert)
{
	mg_cert_result result;
	uint64_t	all = UINT64_MAX;

	MG_ASSERT(mg_cert_work(cert, &all, &result));
	return result;
}

mg_cert_result
mg_cert_certify(mg_cert *cert, mg_seqno seqno, mg_cert_origin origin, const mg_writeset *ws)
{
	mg_cert_begin(cert, seqno, origin, ws, MG_CERT_JUDGE);
	return work_to_the_end(cert);
}

void
mg_cert_insert_known(mg_cert *cert, mg_seqno seqno, mg_cert_origin origin, const mg_writeset *ws,
					 bool passed)
{
	MG_ASSERT(ws != NULL || !passed);
	if (ws == NULL)
	{
		mg_cert_skip(cert, seqno);
		return;
	}
	mg_cert_begin(cert, seqno, origin, ws, passed ? MG_CERT_KNOWN_PASSED : MG_CERT_KNOWN_FAILED);
	(void) work_to_the_end(cert);
}

/* ---- making and looking ---- */

mg_cert *
mg_cert_new(mg_seqno base)
{
	mg_cert    *cert = mg_alloc(sizeof(mg_cert));

	cert->last = cert->floor = base;
	mg_keytable_init(&cert->table);
	return cert;
}

void
mg_cert_free(mg_cert *cert)
{
	if (cert == NULL)
		return;
	while (cert->reservations != NULL)
		reservation_close(cert, cert->reservations);
	while (cert->first != NULL)
		queue_drop_first(cert);
	while (cert->runs != NULL)
		mg_cert_forget(cert->runs);
	MG_ASSERT(cert->expected == NULL);
	run_free(cert->now.run);
	mg_free(cert->spare);
	mg_keytable_free(&cert->table);
	mg_free(cert);
}

size_t
mg_cert_key_count(const mg_cert *cert)
{
	return cert->table.n_used;
}

size_t
mg_cert_reserved_count(const mg_cert *cert)
{
	return cert->n_reserved;
}

uint64_t
mg_cert_reserved_mark(const mg_cert *cert)
{
	return cert->reserved_mark;
}

uint32_t
mg_cert_reserved_keys(const mg_cert *cert, mg_cert_origin origin, uint64_t trx_id, mg_key *to)
{
	uint32_t	n = 0;

	for (const reservation *r = cert->reservations; r != NULL; r = r->next)
		for (uint32_t i = 0; i < r->n && is_of_transaction(r, origin, trx_id); i++)
			to[n++] = r->keys[i].key;
	MG_ASSERT(n <= cert->n_reserved);
	mg_keys_normalize(to, &n);
	return n;
}

bool
mg_cert_has_reservation(const mg_cert *cert, mg_member_id member, uint64_t trx_id)
{
	for (const reservation *r = cert->reservations; r != NULL; r = r->next)
		if (r->origin.member == member && r->trx_id == trx_id)
			return true;
	return false;
}

size_t
mg_cert_list_reserved(const mg_cert *cert, mg_member_id except, mg_cert_reserved *to, size_t max)
{
	size_t		n = 0;

	for (const reservation *r = cert->reservations; r != NULL; r = r->next)
	{
		if (r->origin.member == except)
			continue;
		for (uint32_t i = 0; i < r->n && n + i < max; i++)
			to[n + i] = (mg_cert_reserved) {
				.key = r->keys[i].key,.seqno = r->seqno,.first = r->first,.member = r->origin.member
			};
		n += r->n;
	}
	return n;
}

size_t
mg_cert_bytes(const mg_cert *cert)
{
	size_t		bytes = mg_keytable_bytes(&cert->table) + cert->n_chunks * sizeof(chunk);

	for (const mg_cert_run *run = cert->runs; run != NULL; run = run->next)
		bytes += sizeof(*run) + (size_t) run->n * 8;
	return bytes;
}

mg_seqno
mg_cert_floor(const mg_cert *cert)
{
	return cert->floor;
}

mg_seqno
mg_cert_last(const mg_cert *cert)
{
	return cert->last;
}

void
mg_cert_keep_members(mg_cert *cert, const mg_cert_origin *members, uint32_t n)
{
	for (reservation *r = cert->reservations, *next; r != NULL; r = next)
	{
		bool		stays = false;

		next = r->next;
		for (uint32_t i = 0; i < n; i++)
			stays = stays || (members[i].member == r->origin.member && members[i].life == r->origin.life);
		if (!stays)
			reservation_close(cert, r);
	}
}
