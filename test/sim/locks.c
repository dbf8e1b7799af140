/*
 * sim/locks.c - sessions that take cluster-wide locks, and the checks of core/lock/locks.h.
 *
 * Half of the seeds with readers have such sessions.  They act as pg/lock/lock_request.c does,
 * and go on while their provider is paused.  A session avoids keys that its own host uses.
 *
 * A fenced lock never has two valid holders, unless clocks fail or the history forks.  Any other
 * lock may have two only if the session of one of their hosts with the leader has ended.  The same
 * holds for a grant that misses the commits of the last holder.  A host can learn of that end much
 * later, so such a case is a suspicion, which fails the seed if it is still open at the end.
 *
 * A choice skips a row only if another session has held or requested it since the choice began, or
 * has held it until a commit after the one that the choice names.  Nothing excuses an exception.
 *
 * The rows of a batch must pass the same checks as any other row lock.  Their sessions act as
 * pg/lock/batch_rows.c does.
 */
#include "sim/commit/guards.h"
#include "sim/sim.h"

#include "core/keytable.h"
#include "core/lock/keeper.h"
#include "core/lock/locks.h"
#include "core/lock/notice_filter.h"

#define SESSIONS		3
#define HELD_MAX		8
#define CANDIDATES_MAX	4
#define ROWS			24
#define HOT_ROWS		3
#define TABLES			(HOSTS_MAX + 2)		/* table 0 is shared, and each host prefers its own */
#define TENANT_TABLE	(TABLES - 1)	/* here each host prefers one prefix */
#define PREFIX_ROWS		3
#define KEEPER_SETS		2		/* so few that a host forgets scopes, and rows share holes */
#define FILTER_CELLS	4		/* so few that rows without a notice are verified too */
#define BATCH_STEP_ROWS	3		/* the most that a batch adds at once */
#define KEY_STEP		4		/* a writeset has the strength in the low bits of a key */
#define KEYS			(KEY_STEP * TABLES * (ROWS + 1) + 3)	/* 0: DDL; the last two: advisory */
#define SUSPICIONS_MAX	256
#define CHECK_US		(100 * MS)

typedef struct session
{
	mg_lock_op	locks[HELD_MAX];
	uint64_t	resets[HELD_MAX];	/* of the host when the lock was requested */
	mg_seqno	after[HELD_MAX];	/* of the grant */
	int			n;
	int			n_granted;
	uint64_t	tag;
	uint64_t	generation;		/* of its fenced locks */
	int64_t		since_us;
	uint64_t	passed_tag;		/* its last request that a shared row lock has passed */
	bool		chooses;		/* its open request is a choice ... */
	mg_seqno	seen;			/* ... with this seqno */
	int64_t		wants_us;		/* in a scene: since then it tries to get its lock; or 0 */
	uint32_t	n_parties;		/* received so far, of the current explanation */
	mg_lock_ops unsent;

	/*
	 * In "locks", a row of its batch has the type MG_LOCK_ROWS, and its position as "value".  A
	 * batch lock has the filter's generation at its request as "pid".
	 */
	bool		has_batch;		/* it has requested a batch lock since it last released all */
	bool		verifies;		/* its open request is a verification */
	uint32_t	n_rows;
	uint32_t	first_unsent;	/* position of unsent_rows[0] */
	uint32_t	n_unsent;
	bool		is_cut;			/* the provider has rows from that position on */
	mg_batch_row unsent_rows[HELD_MAX];
} session;

typedef struct lock_host
{
	session		sessions[SESSIONS];
	uint64_t	resets;			/* counts the ends of its sessions with the leader */
	uint64_t	generation;
	int64_t		fenced_until_us;
	mg_keeper  *keeper;
	mg_notice_filter *filter;
	int			n_holes;		/* that the leader has opened in this session, and not filled */
	uint64_t	strong_modes[MG_TABLE_STATES];
	mg_seqno	strong_after[MG_TABLE_STATES];
	bool		is_due;
	mg_lock_ops replies;
} lock_host;

/* A host, and its resets at some moment */
typedef struct witness
{
	int			host;
	uint64_t	resets;
} witness;

struct sim_locks
{
	bool		explains;		/* in this run, waiters and victims ask for explanations */
	lock_host	hosts[HOSTS_MAX];
	struct
	{
		witness		by;
		mg_lock_op	lock;
		bool		may_have_waited;
		mg_seqno	seqno;
	}			released[KEYS];	/* by name_of() */
	mg_seqno	written[KEYS];	/* the last unlocked write that has passed */
	int64_t		ended_us[KEYS]; /* when a lock on the key, or a request for one, last ended */
	mg_seqno	committed[KEYS];	/* the last commit until which the key was held */
	int			n_suspicions;
	struct
	{
		witness		a;
		witness		b;
		const char *what;
	}			suspicions[SUSPICIONS_MAX];
	int64_t		reset_us;
	const session *starved;		/* nobody else requests the row that it waits for; or NULL */
};

static uint64_t
table_key(int table)
{
	return KEY_STEP * (1 + (uint64_t) table * (ROWS + 1));
}

/* The rows of the odd tables have no prefix. */
static mg_lock_op
choose_row(world *w, int host)
{
	int			owner = percent(w, 88) ? host : (int) rnd(w, (uint64_t) w->n);
	int			table = percent(w, 30) ? 0 : percent(w, 50) ? TENANT_TABLE : owner + 1;
	uint64_t	row = rnd(w, table != 0 && percent(w, 50) ? ROWS : HOT_ROWS);
	mg_lock_op	lock = {.kind = MG_LOCK_ROW,.table = table_key(table)};

	if (table == TENANT_TABLE)
		row = ((uint64_t) owner * PREFIX_ROWS + row % PREFIX_ROWS) % ROWS;
	lock.key = lock.table + KEY_STEP * (1 + row);
	if (table == TENANT_TABLE || table % 2 == 0)
		lock.prefix = 1 + (uint32_t) (row / PREFIX_ROWS);
	return lock;
}

/* ---- checks ---- */

/* A narrow escalation has a name of its own, between those of its table and of the first row. */
static uint64_t
name_of(const mg_lock_op *lock)
{
	return lock->key + mg_lock_is_narrow_escalation(lock);
}

/* Returns the strengths in which the lock holds one row or all rows of its table, or 0. */
static uint16_t
strengths_of(const mg_lock_op *lock)
{
	if (mg_lock_is_narrow_escalation(lock))
		return (uint16_t) lock->prefix;
	return lock->kind == MG_LOCK_ROW ? mg_lock_strength_of(lock) : 0;
}

static bool
locks_conflict(const mg_lock_op *a, const mg_lock_op *b)
{
	if (a->kind == MG_LOCK_BATCH || b->kind == MG_LOCK_BATCH)
		return false;
	if (mg_lock_is_narrow_escalation(a) || mg_lock_is_narrow_escalation(b))
		return a->table == b->table && mg_lock_strengths_conflict(strengths_of(a), strengths_of(b));
	return a->key == b->key && mg_lock_modes_conflict(a->mode, b->mode);
}

static bool
is_excused(const world *w, witness x)
{
	return w->locks->hosts[x.host].resets != x.resets;
}

static void
suspect(world *w, witness a, witness b, const char *what)
{
	struct sim_locks *l = w->locks;
	int			kept = 0;

	for (int i = 0; i < l->n_suspicions; i++)
		if (!is_excused(w, l->suspicions[i].a) && !is_excused(w, l->suspicions[i].b))
			l->suspicions[kept++] = l->suspicions[i];
	l->n_suspicions = kept;
	if (kept == SUSPICIONS_MAX)
		return;
	l->suspicions[kept].a = a;
	l->suspicions[kept].b = b;
	l->suspicions[l->n_suspicions++].what = what;
}

static bool
fence_holds(const world *w, int host, uint64_t generation)
{
	const lock_host *x = &w->locks->hosts[host];

	return generation == x->generation && host_time(w, &w->hosts[host]) < x->fenced_until_us;
}

static void
check_holder(world *w, witness taker, const mg_lock_op *lock, int host, const session *s)
{
	for (int k = 0; k < s->n_granted; k++)
	{
		if (!locks_conflict(&s->locks[k], lock))
			continue;

		/* A holder that has made a later request may wait for the taker. */
		if ((mg_lock_is_escalation(lock) || mg_lock_is_escalation(&s->locks[k])) &&
			s->tag > s->locks[k].tag)
			continue;
		if (!mg_lock_is_fenced(lock->kind))
		{
			suspect(w, taker, (witness) {host, s->resets[k]}, "hold one lock");
			guards_note_double_lock(w, taker.host, taker.resets, host, s->resets[k]);
		}
		else if (fence_holds(w, host, s->generation) && !w->clocks_lie && w->sum.forks == 0 &&
				 w->sum.bootstraps_forced == 0)
			sim_fail(w, "%s and %s hold one fenced lock", w->hosts[taker.host].name,
					 w->hosts[host].name);
	}
}

static bool
awaits(const session *s, const mg_lock_op *lock)
{
	return s->n > s->n_granted && s->locks[s->n - 1].key == lock->key;
}

static void
note_passing(world *w, const session *taker, const mg_lock_op *lock)
{
	if (lock->kind != MG_LOCK_ROW || mg_lock_modes_conflict(lock->mode, lock->mode))
		return;
	for (lock_host *x = w->locks->hosts; x < w->locks->hosts + w->n; x++)
		for (session *s = x->sessions; s < x->sessions + SESSIONS; s++)
			if (awaits(s, lock) && s->since_us < taker->since_us &&
				mg_lock_modes_conflict(s->locks[s->n - 1].mode, lock->mode))
				s->passed_tag = s->tag;
}

/* A holder whose grant does not cover an unlocked write of another host would fail. */
static void
check_written(world *w, int host, const session *s, int k)
{
	const mg_lock_op *lock = &s->locks[k];
	uint64_t	last = lock->key + (mg_lock_is_narrow_escalation(lock) ? KEY_STEP * ROWS : 0);
	witness		holder = {host, s->resets[k]};

	for (uint64_t key = lock->key; key <= last; key += KEY_STEP)
	{
		mg_seqno	seqno = w->locks->written[key];

		if (seqno > s->after[k] && w->sum.forks == 0 && w->sum.bootstraps_forced == 0 &&
			w->trx[w->history[seqno].e.trx_id].host != host)
			suspect(w, holder, holder, "hold a row, but miss an unlocked write of it");
	}
}

uint32_t
locks_choose_unlocked(world *w, const sim_host *h, mg_key *keys)
{
	mg_lock_op	row = choose_row(w, h->index);
	uint32_t	n = 0;

	keys[n++] = mg_key_make(row.key, MG_KEY_UPDATE);
	for (int level = 0; level < MG_SCOPE_ROW; level++)
		if (mg_scope_name(&row, level) != 0)
			keys[n++] = mg_scope_mark(mg_scope_name(&row, level), MG_KEY_UPDATE);
	return n;
}

void
locks_check_unlocked(world *w, mg_seqno seqno)
{
	const sim_history *x = &w->history[seqno];

	w->sum.unlocked_refused += (x->e.h.flags & MG_ENTRY_REFUSED) != 0;
	if (!x->passed)
		return;
	w->sum.unlocked_passed++;
	w->locks->written[mg_key_get_hash(x->e.keys[0])] = seqno;	/* the row sorts first */
	for (int i = 0; i < w->n; i++)
		for (int n = 0; n < SESSIONS; n++)
			for (int k = 0; k < w->locks->hosts[i].sessions[n].n_granted; k++)
				check_written(w, i, &w->locks->hosts[i].sessions[n], k);
}

/* A grant must cover the commits of the last holder of this name, if the two locks conflict. */
static void
check_released(world *w, witness taker, const mg_lock_op *lock, mg_seqno after, uint64_t name)
{
	const mg_lock_op *earlier = &w->locks->released[name].lock;
	witness		last = w->locks->released[name].by;
	bool		may_pass = w->locks->released[name].may_have_waited &&
		(mg_lock_is_escalation(earlier) || mg_lock_is_escalation(lock));

	if (last.host != taker.host && !may_pass && after < w->locks->released[name].seqno &&
		locks_conflict(earlier, lock))
		suspect(w, taker, last, "pass a lock on without the commits under it");
}

static void
take_grant(world *w, int host, session *s, mg_seqno after)
{
	for (; s->n_granted < s->n; s->n_granted++)
	{
		const mg_lock_op *lock = &s->locks[s->n_granted];
		witness		taker = {host, s->resets[s->n_granted]};

		s->after[s->n_granted] = after;
		check_written(w, host, s, s->n_granted);
		note_passing(w, s, lock);
		for (int other = 0; other < w->n; other++)
			for (int k = 0; other != host && k < SESSIONS; k++)
				check_holder(w, taker, lock, other, &w->locks->hosts[other].sessions[k]);
		check_released(w, taker, lock, after, name_of(lock));
		if (lock->kind == MG_LOCK_ROW && lock->table != MG_LOCK_DEFINITIONS)
			check_released(w, taker, lock, after, lock->table + 1);
		for (uint64_t row = 1; mg_lock_is_narrow_escalation(lock) && row <= ROWS; row++)
			check_released(w, taker, lock, after, lock->table + KEY_STEP * row);
	}
}

/* Does a session other than "s" hold or request a conflicting lock on this host? */
static bool
is_used_by_another(const lock_host *x, const session *s, const mg_lock_op *lock)
{
	for (const session *other = x->sessions; other < x->sessions + SESSIONS; other++)
		for (int k = 0; other != s && k < other->n; k++)
			if (locks_conflict(&other->locks[k], lock))
				return true;
	return false;
}

static void
check_skipped(world *w, int host, const session *s, const mg_lock_op *row)
{
	bool		is_busy = w->locks->ended_us[row->key] >= s->since_us ||
		w->locks->committed[row->key] > s->seen;

	for (int i = 0; i < w->n && !is_busy; i++)
		is_busy = is_used_by_another(&w->locks->hosts[i], s, row);
	if (!is_busy)
		sim_fail(w, "%s skips a row that is free", w->hosts[host].name);
	w->sum.rows_skipped++;
}

static void
note_ended(world *w, const session *s, int first)
{
	for (int k = first; k < s->n; k++)
		w->locks->ended_us[s->locks[k].key] = w->now;
}

/* ---- sessions ---- */

static void
send_op(world *w, int host, session *s, mg_lock_op op)
{
	lock_host  *x = &w->locks->hosts[host];

	op.slot = (uint32_t) (s - x->sessions);
	mg_lock_ops_add(&s->unsent, &op);
	if (op.type == MG_LOCK_CLAIM)
		return;
	x->is_due = true;
	host_wake(w, &w->hosts[host], between(w, 1, 100));
}

/* The answer is checked in take_explanation(). */
static void
ask_for_explanation(world *w, int host, session *s, uint64_t tag)
{
	if (w->locks->explains)
		send_op(w, host, s, (mg_lock_op) {.type = MG_LOCK_EXPLAIN,.key = tag,.value = 1});
}

/* Removes the rows of the batch from the session's lock at "first" on. */
static void
cut_rows(world *w, int host, session *s, int first)
{
	while (first < s->n && s->locks[first].type != MG_LOCK_ROWS)
		first++;
	if (first == s->n)
		return;
	s->n_rows = (uint32_t) s->locks[first].value;
	if (s->n_rows >= s->first_unsent)
	{
		s->n_unsent = s->n_rows - s->first_unsent;
		return;
	}
	s->first_unsent = s->n_rows;
	s->n_unsent = 0;
	s->is_cut = w->locks->hosts[host].is_due = true;
	host_wake(w, &w->hosts[host], between(w, 1, 100));
}

static void
release_from(world *w, int host, session *s, int first)
{
	const sim_host *h = &w->hosts[host];
	bool		commits = first == 0 && s->n == s->n_granted && s->tag % 2 == 0 && h->running &&
		h->node != NULL;
	mg_lock_op	release = {.type = MG_LOCK_RELEASE};

	if (first == s->n)
		return;
	note_ended(w, s, first);
	s->chooses = s->verifies = false;
	release.tag = first == 0 && s->has_batch ? 0 : s->locks[first].tag;
	if (release.tag == 0)
	{
		s->has_batch = false;
		s->n_rows = 0;
	}
	else
		cut_rows(w, host, s, first);
	release.key = commits ? mg_node_delivered(h->node) : 0;
	for (int k = first; k < s->n_granted && h->running && h->node != NULL; k++)
	{
		uint64_t	name = name_of(&s->locks[k]);

		/* No commit lies under a row that is cut. */
		if (s->locks[k].kind == MG_LOCK_BATCH || (s->locks[k].type == MG_LOCK_ROWS && first > 0))
			continue;
		w->locks->released[name].by = (witness) {host, s->resets[k]};
		w->locks->released[name].lock = s->locks[k];
		w->locks->released[name].may_have_waited = s->tag > s->locks[k].tag;
		w->locks->released[name].seqno = mg_node_delivered(h->node);
		w->locks->committed[name] = mg_max_seqno(w->locks->committed[name], release.key);
	}

	/* The leader never learns of claims that the provider has not taken. */
	while (s->n > first && s->unsent.n > 0 && s->unsent.at[s->unsent.n - 1].type == MG_LOCK_CLAIM &&
		   s->unsent.at[s->unsent.n - 1].tag == s->locks[s->n - 1].tag)
	{
		s->unsent.n--;
		s->n--;
	}
	if (s->n > first || release.tag == 0)
		send_op(w, host, s, release);
	s->n = first;
	if (s->n_granted > first)
		s->n_granted = first;
}

static bool
is_used_here(const lock_host *x, const mg_lock_op *lock)
{
	return is_used_by_another(x, NULL, lock);
}

/* Returns the number of locks. */
static int
choose_locks(world *w, int host, mg_lock_op *locks)
{
	static const uint8_t row_modes[] = {MG_LOCK_ACCESS_SHARE, MG_LOCK_ROW_SHARE,
		MG_LOCK_SHARE_ROW_EXCLUSIVE, MG_LOCK_EXCLUSIVE, MG_LOCK_EXCLUSIVE,
	MG_LOCK_ACCESS_EXCLUSIVE};
	mg_lock_op	row = choose_row(w, host);
	uint64_t	table = row.table;
	uint8_t		nowait = percent(w, 15) ? MG_LOCK_NOWAIT : 0;

	if (percent(w, 25))
	{
		locks[0] = (mg_lock_op) {.kind = MG_LOCK_ADVISORY,.flags = nowait,
		.mode = percent(w, 20) ? MG_LOCK_SHARE : MG_LOCK_EXCLUSIVE};
		locks[0].key = KEYS - 1;
		return 1;
	}
	if (percent(w, 10))
	{
		locks[0] = (mg_lock_op) {.kind = MG_LOCK_ROW,.flags = nowait,.table = MG_LOCK_DEFINITIONS,
		.mode = percent(w, 70) ? MG_LOCK_ROW_SHARE : MG_LOCK_EXCLUSIVE};
		return 1;
	}
	locks[0] = (mg_lock_op) {.kind = MG_LOCK_TABLE,.mode = MG_LOCK_ROW_EXCLUSIVE,.key = table,
	.table = table};
	if (percent(w, 4))
	{
		locks[0].mode = MG_LOCK_EXCLUSIVE;
		locks[0].flags = percent(w, 50) ? MG_LOCK_SOFT | nowait : 0;
		if (locks[0].flags != 0 || table == table_key(0))
			return 1;

		/* DDL requests the partitions of a table together. */
		locks[1] = locks[0];
		locks[1].key = locks[1].table = table_key(0);
		return 2;
	}
	row.mode = row_modes[rnd(w, sizeof(row_modes))];
	row.flags = nowait;
	if (row.mode == MG_LOCK_ACCESS_EXCLUSIVE && percent(w, 50))
		row.flags |= MG_LOCK_NEW | MG_LOCK_ADDS;
	if (percent(w, 4))
	{
		locks[0].mode = MG_LOCK_EXCLUSIVE;
		locks[0].flags = MG_LOCK_SOFT | nowait;
		locks[0].prefix = mg_lock_strength_of(&row);
		return 1;
	}
	locks[1] = percent(w, 20) ? mg_batch_lock(table, row.mode) : row;
	return 2;
}

static void
request(world *w, int host, session *s)
{
	lock_host  *x = &w->locks->hosts[host];
	mg_lock_op	locks[2];
	int			n = choose_locks(w, host, locks);
	uint32_t	at = mg_table_index(locks[0].table);
	mg_seqno	after = x->strong_after[at];
	bool		is_kept;

	if (is_used_here(x, &locks[0]) || is_used_here(x, &locks[n - 1]))
		return;
	if (w->locks->starved != NULL && awaits(w->locks->starved, &locks[n - 1]))
		return;
	if (x->n_holes == 0 && mg_keeper_has_hole(x->keeper, locks[n - 1].key))
		sim_fail(w, "%s has a hole that the leader will never fill", w->hosts[host].name);
	is_kept = n == 2 && locks[1].kind == MG_LOCK_ROW && x->strong_modes[at] == 0 &&
		mg_keeper_allows(x->keeper, &locks[1], &after, NULL);
	locks[n - 1].flags |= MG_LOCK_LAST;
	if (locks[n - 1].kind == MG_LOCK_BATCH)
	{
		s->has_batch = true;
		locks[n - 1].pid = mg_notice_filter_generation(x->filter);
	}
	for (int k = 0; k < n; k++)
	{
		locks[k].type = is_kept ? MG_LOCK_CLAIM : MG_LOCK_ACQUIRE;
		locks[k].tag = ++s->tag;
		s->resets[s->n] = x->resets;
		s->locks[s->n++] = locks[k];
		send_op(w, host, s, locks[k]);
	}
	s->since_us = w->now;
	if (is_kept)
		take_grant(w, host, s, after);
	w->sum.locks_by_lease += is_kept;
}

/* Returns the session's last batch lock if that permits new rows, or NULL. */
static const mg_lock_op *
usable_batch_lock(const lock_host *x, const session *s)
{
	for (int k = s->n_granted - 1; k >= 0; k--)
		if (s->locks[k].kind == MG_LOCK_BATCH)
			return s->locks[k].pid == mg_notice_filter_generation(x->filter) ? &s->locks[k] : NULL;
	return NULL;
}

static void
append_row(const lock_host *x, session *s, mg_lock_op row)
{
	if (s->first_unsent + s->n_unsent != s->n_rows)
	{
		s->first_unsent = s->n_rows;
		s->n_unsent = 0;
	}
	s->unsent_rows[s->n_unsent++] = mg_batch_row_make(row.key, row.mode);
	row.type = MG_LOCK_ROWS;
	row.value = s->n_rows++;
	row.tag = ++s->tag;
	s->resets[s->n] = x->resets;
	s->locks[s->n++] = row;
}

/* Adds some rows to the batch.  They may repeat, and the session may hold them already. */
static void
add_rows(world *w, int host, session *s, const mg_lock_op *batch)
{
	lock_host  *x = &w->locks->hosts[host];
	int			end = s->n + 1 + (int) rnd(w, BATCH_STEP_ROWS);
	mg_seqno	after = s->after[batch - s->locks];
	bool		are_free = true;

	for (int i = 0; i < 4 * BATCH_STEP_ROWS && s->n < end && s->n < HELD_MAX; i++)
	{
		mg_lock_op	row = choose_row(w, host);

		row.mode = (uint8_t) batch->prefix;
		if (row.table != batch->table || is_used_by_another(x, s, &row))
			continue;
		are_free = mg_notice_filter_allows(x->filter, row.table, row.key, &after) && are_free;
		append_row(x, s, row);
	}
	if (s->n == s->n_granted)
		return;
	s->since_us = w->now;
	if (are_free)
	{
		w->sum.batch_rows += (uint64_t) (s->n - s->n_granted);
		take_grant(w, host, s, after);
		return;
	}
	s->verifies = true;
	w->sum.batch_verifications++;
	send_op(w, host, s, (mg_lock_op) {
		.type = MG_LOCK_VERIFY,.tag = s->tag,.table = batch->table,
		.key = s->locks[s->n_granted].value,.value = (uint64_t) (s->n - s->n_granted)
	});
}

/* Keeps the rows before the first conflict, and requests that one from the leader. */
static void
take_verification(world *w, int host, session *s, const mg_lock_op *answer)
{
	lock_host  *x = &w->locks->hosts[host];
	const mg_lock_op *batch = usable_batch_lock(x, s);
	int			end = s->n_granted + (batch != NULL ? (int) answer->pid : 0);
	bool		has_conflict = end < s->n;
	mg_lock_op	row = s->locks[has_conflict ? end : 0];
	mg_seqno	after = mg_max_seqno(answer->value, batch != NULL ? s->after[batch - s->locks] : 0);

	s->verifies = false;
	note_ended(w, s, end);
	cut_rows(w, host, s, end);
	s->n = end;
	for (int k = s->n_granted; k < end; k++)
		(void) mg_notice_filter_allows(x->filter, s->locks[k].table, s->locks[k].key, &after);
	w->sum.batch_rows += (uint64_t) (end - s->n_granted);
	take_grant(w, host, s, after);
	if (!has_conflict)
		return;
	w->sum.batch_conflicts++;
	row.type = MG_LOCK_ACQUIRE;
	row.flags = MG_LOCK_LAST | (percent(w, 15) ? MG_LOCK_NOWAIT : 0);
	row.tag = ++s->tag;
	s->resets[s->n] = x->resets;
	s->locks[s->n++] = row;
	s->since_us = w->now;
	send_op(w, host, s, row);
}

/* A choice needs the lock on its table, so it follows a lock on another row there. */
static bool
may_choose(const world *w, const session *s)
{
	return s->n > 0 && mg_scope_name(&s->locks[s->n - 1], MG_SCOPE_ROW) != 0 &&
		w->locks->starved == NULL;
}

/* The candidates may repeat, and other sessions of the host may hold them. */
static void
request_choice(world *w, int host, session *s)
{
	mg_seqno	delivered = mg_node_delivered(w->hosts[host].node);
	uint64_t	table = s->locks[s->n - 1].table;
	uint8_t		mode = percent(w, 80) ? MG_LOCK_EXCLUSIVE : MG_LOCK_ROW_SHARE;
	int			n_wanted = percent(w, 30) ? 1 : CANDIDATES_MAX;

	for (int i = 0; i < 4 * CANDIDATES_MAX && s->n < HELD_MAX &&
		 s->n < s->n_granted + n_wanted; i++)
	{
		mg_lock_op	row = choose_row(w, host);

		row.type = MG_LOCK_ACQUIRE;
		row.mode = mode;
		row.flags = MG_LOCK_NOWAIT;
		s->resets[s->n] = w->locks->hosts[host].resets;
		if (row.table == table)
			s->locks[s->n++] = row;
	}
	if (s->n == s->n_granted)
		return;
	s->chooses = true;
	s->seen = delivered - rnd(w, (delivered < 8 ? delivered : 8) + 1);
	s->since_us = w->now;
	s->locks[s->n - 1].flags |= MG_LOCK_LAST;
	send_op(w, host, s, (mg_lock_op) {.type = MG_LOCK_CHOOSE,.key = s->seen,.tag = ++s->tag});
	for (int k = s->n_granted; k < s->n; k++)
	{
		s->locks[k].tag = ++s->tag;
		send_op(w, host, s, s->locks[k]);
	}
}

static bool
holds_fenced(const session *s)
{
	for (int k = 0; k < s->n_granted; k++)
		if (mg_lock_is_fenced(s->locks[k].kind))
			return true;
	return false;
}

static void
session_acts(world *w, int host, int k)
{
	session    *s = &w->locks->hosts[host].sessions[k];
	int64_t		pause_us = between(w, 1 * MS, 30 * MS);
	const mg_lock_op *batch = usable_batch_lock(&w->locks->hosts[host], s);

	if (holds_fenced(s) && !fence_holds(w, host, s->generation))
	{
		w->sum.locks_expired++;
		release_from(w, host, s, 0);
	}
	else if (s->n > s->n_granted && (!host_works(&w->hosts[host]) || (k == 0 && percent(w, 10))))
		release_from(w, host, s, s->n_granted);
	else if (s->n > s->n_granted)
	{
		send_op(w, host, s, (mg_lock_op) {.type = MG_LOCK_CHECK});
		ask_for_explanation(w, host, s, s->locks[s->n - 1].tag);
		pause_us = CHECK_US;
	}
	else if (holds_fenced(s) && !host_works(&w->hosts[host]))
		pause_us = CHECK_US;	/* keeps the lock as long as it may */
	else if (batch != NULL && s->n < HELD_MAX && w->locks->starved == NULL && percent(w, 60))
		add_rows(w, host, s, batch);
	else if (s->n > HELD_MAX - 2 || (s->n > 0 && percent(w, 45)))
		release_from(w, host, s,
					 percent(w, 80) || s->locks[s->n - 1].kind == MG_LOCK_TABLE ? 0 : s->n - 1);
	else if (host_works(&w->hosts[host]) && may_choose(w, s) && percent(w, 35))
		request_choice(w, host, s);
	else if (host_works(&w->hosts[host]))
		request(w, host, s);
	world_call(w, pause_us, session_acts, host, k);
}

/* In a scene of fence.c, session 0 keeps a shared lock, and session 1 competes for another. */
static void
scene_session_acts(world *w, int host, int k)
{
	const sim_host *h = &w->hosts[host];
	session    *s = &w->locks->hosts[host].sessions[k];
	bool		stays = host_works(h) && !h->leaving && !h->gone;
	bool		expired = holds_fenced(s) && !fence_holds(w, host, s->generation);

	if (expired && stays)
		sim_fail(w, "%s loses a fenced lock, although it has not failed", h->name);
	if (!stays || holds_fenced(s))
		s->wants_us = 0;
	else if (s->wants_us == 0)
		s->wants_us = w->now;
	if (expired || (k == 1 && holds_fenced(s)))
		release_from(w, host, s, 0);
	else if (s->n == 0 && host_works(h))
	{
		s->locks[s->n++] = (mg_lock_op) {.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_ADVISORY,
			.mode = k == 0 ? MG_LOCK_SHARE : MG_LOCK_EXCLUSIVE,.flags = MG_LOCK_LAST,
		.key = KEYS - 1 - (uint64_t) k,.tag = ++s->tag};
		send_op(w, host, s, s->locks[0]);
	}
	world_call(w, between(w, 1 * MS, 20 * MS), scene_session_acts, host, k);
}

void
locks_check_waits(world *w, int64_t limit_us)
{
	for (int i = 0; i < w->n; i++)
		for (int k = 0; k < SESSIONS; k++)
		{
			int64_t		since_us = w->locks->hosts[i].sessions[k].wants_us;

			if (since_us != 0 && w->now - since_us > limit_us)
				sim_fail(w, "fenced locks stall on %s", w->hosts[i].name);
		}
}

/* ---- the provider ---- */

static void
end_session(world *w, lock_host *x)
{
	mg_keeper_reset(x->keeper);
	mg_notice_filter_reset(x->filter);
	x->n_holes = 0;
	memset(x->strong_modes, 0, sizeof(x->strong_modes));
	for (session *s = x->sessions; s < x->sessions + SESSIONS; s++)
		s->n_parties = 0;
	x->resets++;
	guards_note_reset(w, (int) (x - w->locks->hosts), x->resets);
	w->locks->reset_us = w->now;
}

void
locks_forget(world *w, const sim_host *h)
{
	lock_host  *x = w->locks != NULL ? &w->locks->hosts[h->index] : NULL;

	if (x == NULL)
		return;
	end_session(w, x);
	x->generation++;
	x->fenced_until_us = 0;
	mg_lock_ops_clear(&x->replies);
	for (session *s = x->sessions; s < x->sessions + SESSIONS; s++)
	{
		note_ended(w, s, 0);
		s->n = s->n_granted = 0;
		s->chooses = s->verifies = s->has_batch = s->is_cut = false;
		s->n_rows = s->n_unsent = 0;
		mg_lock_ops_clear(&s->unsent);
	}
}

static void
encode_all(mg_buf *to, mg_lock_ops *ops)
{
	for (uint32_t i = 0; i < ops->n; i++)
		mg_lock_op_encode(to, &ops->at[i]);
	mg_lock_ops_clear(ops);
}

/* Must this claim precede one of the replies? */
static bool
is_asked_for(const lock_host *x, const mg_lock_op *claim)
{
	for (uint32_t i = 0; i < x->replies.n; i++)
	{
		const mg_lock_op *op = &x->replies.at[i];

		if (op->type == MG_LOCK_NOTED)
			continue;
		if (op->type != MG_LOCK_RETURN && op->type != MG_LOCK_OPENED)
			return true;
		for (int level = 0; level < MG_SCOPE_LEVELS; level++)
			if (mg_scope_name(claim, level) == op->key)
				return true;
	}
	return false;
}

/* The provider takes a batch's rows only with its other operations, or before a reply. */
static void
encode_rows(mg_buf *to, const lock_host *x, session *s)
{
	if (!s->is_cut && (s->n_unsent == 0 || (s->unsent.n == 0 && x->replies.n == 0)))
		return;
	mg_lock_op_encode(to, &(mg_lock_op) {
		.type = MG_LOCK_ROWS,.slot = (uint32_t) (s - x->sessions),.key = s->first_unsent,
		.pid = s->n_unsent
	});
	for (uint32_t i = 0; i < s->n_unsent; i++)
		mg_buf_put_u64(to, s->unsent_rows[i]);
	s->first_unsent += s->n_unsent;
	s->n_unsent = 0;
	s->is_cut = false;
}

void
locks_take(world *w, sim_host *h)
{
	lock_host  *x = w->locks != NULL ? &w->locks->hosts[h->index] : NULL;
	mg_input	in = {.type = MG_IN_LOCKS,.peer = -1,.slot = -1};
	mg_buf		bytes = {0};

	if (x == NULL || !x->is_due)
		return;
	x->is_due = false;
	for (session *s = x->sessions; s < x->sessions + SESSIONS; s++)
		encode_rows(&bytes, x, s);
	for (session *s = x->sessions; s < x->sessions + SESSIONS; s++)
		for (uint32_t i = 0; i < s->unsent.n; i++)
			if (s->unsent.at[i].type != MG_LOCK_CLAIM || is_asked_for(x, &s->unsent.at[i]))
				encode_all(&bytes, &s->unsent);
	encode_all(&bytes, &x->replies);
	in.bytes = bytes.data;
	in.len = bytes.len;
	host_feed(w, h, &in);
	mg_buf_free(&bytes);
}

void
locks_publish(world *w, const sim_host *h)
{
	lock_host  *x = w->locks != NULL ? &w->locks->hosts[h->index] : NULL;

	if (x == NULL || mg_node_locks(h->node).fenced_until_us == x->fenced_until_us)
		return;
	if (host_time(w, h) >= x->fenced_until_us)
		x->generation++;
	x->fenced_until_us = mg_node_locks(h->node).fenced_until_us;
}

/*
 * Checks the rows that a choice has skipped, and reduces it to the granted one.  Returns false if
 * the session has released that row, as it does when the heap finds it locked.
 */
static bool
take_choice(world *w, int host, session *s, const mg_lock_op *answer)
{
	mg_lock_op *candidates = &s->locks[s->n_granted];
	bool		is_busy = answer->type == MG_LOCK_DENY && answer->value == MG_LOCK_BUSY;

	for (uint32_t i = 0; i < answer->pid + is_busy; i++)
		check_skipped(w, host, s, &candidates[i]);
	if (answer->type != MG_LOCK_GRANT)
		return true;
	w->sum.rows_chosen++;
	s->chooses = false;
	candidates[0] = candidates[answer->pid];
	candidates[0].tag = answer->tag;
	s->n = s->n_granted + 1;
	if (!is_used_by_another(&w->locks->hosts[host], s, candidates))
		return true;
	release_from(w, host, s, s->n_granted);
	return false;
}

static void
take_answer(world *w, int host, const mg_lock_op *op)
{
	lock_host  *x = &w->locks->hosts[host];
	session    *s = &x->sessions[op->slot];

	if (s->n == s->n_granted || s->locks[s->n - 1].tag != op->tag)
		return;
	if (w->locks->starved == s)
		w->locks->starved = NULL;
	if (s->verifies)
	{
		take_verification(w, host, s, op);
		return;
	}
	if (s->chooses && !take_choice(w, host, s, op))
		return;
	if (op->type == MG_LOCK_DENY)
	{
		if (op->value == MG_LOCK_DEADLOCK && mg_lock_is_escalation(&s->locks[s->n - 1]))
			sim_fail(w, "an escalation on %s is the victim of a deadlock", w->hosts[host].name);
		w->sum.deadlocks += op->value == MG_LOCK_DEADLOCK;
		w->sum.locks_busy += op->value == MG_LOCK_BUSY;
		release_from(w, host, s, op->value == MG_LOCK_DEADLOCK ? 0 : s->n_granted);
		if (op->value == MG_LOCK_DEADLOCK)
			ask_for_explanation(w, host, s, op->tag);
		return;
	}
	if (mg_lock_is_fenced(s->locks[s->n - 1].kind))
	{
		if (!holds_fenced(s))
			s->generation = x->generation;
		if (!fence_holds(w, host, s->generation))
		{
			release_from(w, host, s, 0);
			return;
		}
		w->sum.locks_fenced++;
	}
	w->sum.locks_granted++;
	take_grant(w, host, s, op->value);
}

/* The first party must be a lock that the session itself has requested. */
static void
take_explanation(world *w, int host, const mg_lock_op *op)
{
	session    *s = &w->locks->hosts[host].sessions[op->slot];
	uint32_t	least = op->value == MG_LOCK_CAUSE_NONE ? 0 : 2;
	bool		is_own = (uint32_t) op->value == mg_node_self(w->hosts[host].node);

	if (op->type == MG_LOCK_PARTY)
	{
		if (s->n_parties++ == 0 && (!is_own || (op->flags & MG_LOCK_GRANTED) != 0))
			sim_fail(w, "an explanation for %s begins with another lock", w->hosts[host].name);
		return;
	}
	if (s->n_parties < least || s->n_parties > (least == 0 ? 0 : MG_LOCK_PARTIES_MAX))
		sim_fail(w, "an explanation for %s has %u parties", w->hosts[host].name, s->n_parties);
	s->n_parties = 0;
}

static void
reply(world *w, sim_host *h, mg_lock_op op, mg_lock_op_type type)
{
	op.type = (uint8_t) type;
	mg_lock_ops_add(&w->locks->hosts[h->index].replies, &op);
	w->locks->hosts[h->index].is_due = true;
	host_wake(w, h, between(w, 1, 100));
}

void
locks_answer(world *w, sim_host *h, const void *bytes, size_t len)
{
	lock_host  *x;
	mg_reader	r;
	mg_lock_op	op;

	if (w->locks == NULL)
		sim_fail(w, "the lock service of %s is not dormant", h->name);
	x = &w->locks->hosts[h->index];
	mg_reader_init(&r, bytes, len);
	while (mg_reader_left(&r) > 0 && mg_lock_op_decode(&r, &op))
		if (op.type == MG_LOCK_GRANT || op.type == MG_LOCK_DENY)
			take_answer(w, h->index, &op);
		else if (op.type == MG_LOCK_PARTY || op.type == MG_LOCK_EXPLAINED)
			take_explanation(w, h->index, &op);
		else if (op.type == MG_LOCK_KEEP || op.type == MG_LOCK_RECALL || op.type == MG_LOCK_HOLE ||
				 op.type == MG_LOCK_FILL)
		{
			w->sum.leases_revoked += op.type == MG_LOCK_RECALL;
			w->sum.holes += op.type == MG_LOCK_HOLE;
			x->n_holes += (op.type == MG_LOCK_HOLE) - (op.type == MG_LOCK_FILL);
			if (x->n_holes < 0)
				sim_fail(w, "%s is told to fill a hole that it does not have", h->name);
			if (mg_keeper_apply(x->keeper, &op))
				reply(w, h, op, op.type);
		}
		else if (op.type == MG_LOCK_NOTICE || op.type == MG_LOCK_NOTICE_END)
		{
			mg_notice_filter_apply(x->filter, &op);
			if (op.type == MG_LOCK_NOTICE)
				reply(w, h, op, MG_LOCK_NOTED);
		}
		else if (op.type == MG_LOCK_RESET)
		{
			end_session(w, x);
			reply(w, h, op, MG_LOCK_SYNCED);
		}
		else if (op.type == MG_LOCK_STRONG)
		{
			x->strong_modes[mg_table_index(op.table)] = op.value;
			x->strong_after[mg_table_index(op.table)] = op.tag;
		}
		else if (op.type == MG_LOCK_PROBE)
			reply(w, h, op, MG_LOCK_PROBED);
}

/* ---- the run ---- */

void
locks_start(world *w)
{
	bool		is_scene = fence_is_scene(w);

	for (int i = 0; i < w->n; i++)
		for (int k = 0; k < (is_scene ? 2 : SESSIONS) && w->hosts[i].role == MG_ROLE_DATA; k++)
			world_call(w, 1, is_scene ? scene_session_acts : session_acts, i, k);
}

void
locks_begin(world *w)
{
	if (mg_mix64(w->seed ^ UINT64_C(0x6c6f636b73)) % 2 != 0 && !w->opt.locks)
		return;
	w->locks = mg_alloc(sizeof(struct sim_locks));
	w->locks->explains = mg_mix64(w->seed ^ UINT64_C(0x776879)) % 4 == 0;
	for (lock_host *x = w->locks->hosts; x < w->locks->hosts + HOSTS_MAX; x++)
	{
		x->keeper = mg_keeper_init(mg_alloc(mg_keeper_size(KEEPER_SETS)), KEEPER_SETS);
		x->filter = mg_notice_filter_init(mg_alloc(mg_notice_filter_size(FILTER_CELLS)),
										  FILTER_CELLS);
	}
	if (!fence_is_scene(w))
		locks_start(w);
}

void
locks_end(world *w)
{
	for (int i = 0; w->locks != NULL && i < HOSTS_MAX; i++)
	{
		mg_free(w->locks->hosts[i].keeper);
		mg_free(w->locks->hosts[i].filter);
		mg_lock_ops_free(&w->locks->hosts[i].replies);
		for (int k = 0; k < SESSIONS; k++)
			mg_lock_ops_free(&w->locks->hosts[i].sessions[k].unsent);
	}
	mg_free(w->locks);
	w->locks = NULL;
}

/* The first suspicion that nothing excuses, or -1 */
static int
open_suspicion(const world *w)
{
	for (int i = 0; w->locks != NULL && i < w->locks->n_suspicions; i++)
	{
		witness		a = w->locks->suspicions[i].a;
		witness		b = w->locks->suspicions[i].b;

		if (!is_excused(w, a) && !is_excused(w, b) && host_works(&w->hosts[a.host]) &&
			host_works(&w->hosts[b.host]))
			return i;
	}
	return -1;
}

bool
locks_are_excused(world *w)
{
	return open_suspicion(w) < 0;
}

static bool
none_starves(world *w)
{
	return w->locks->starved == NULL;
}

/*
 * Shared row locks may pass a request without limit (core/lock/table.h).  Such a request must get
 * its answer as soon as they stop.
 */
static bool
was_only_passed(world *w, const session *s)
{
	if (s->passed_tag != s->tag)
		return false;
	w->locks->starved = s;
	return fault_run_until(w, SECOND, none_starves);
}

/* The faults are over, so each suspicion must be excused, and no request may wait for long. */
void
locks_check_end(world *w)
{
	const struct sim_locks *l = w->locks;
	int64_t		fence_us = w->inactive_us;
	int			open = open_suspicion(w);

	if (l != NULL && open >= 0)
		sim_fail(w, "%s and %s %s", w->hosts[l->suspicions[open].a.host].name,
				 w->hosts[l->suspicions[open].b.host].name, l->suspicions[open].what);
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].role == MG_ROLE_ARBITRATOR)
			fence_us = 2 * w->inactive_us;
	for (int i = 0; l != NULL && w->now - l->reset_us > fence_us + SECOND && i < w->n; i++)
		for (const session *s = l->hosts[i].sessions; s < l->hosts[i].sessions + SESSIONS; s++)
			if (s->n > s->n_granted && host_works(&w->hosts[i]) &&
				w->now - s->since_us > fence_us + 3 * SECOND && !was_only_passed(w, s))
				sim_fail(w, "a lock request on %s gets no answer", w->hosts[i].name);
}
