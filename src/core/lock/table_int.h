/*
 * core/lock/table_int.h - the structures of the lock table, for the files that implement it.
 */
#ifndef MG_CORE_LOCK_TABLE_INT_H
#define MG_CORE_LOCK_TABLE_INT_H

#include "core/keytable.h"
#include "core/lock/cache.h"
#include "core/lock/key_map.h"
#include "core/lock/list.h"
#include "core/lock/table.h"

#define MG_RELEASED_KEYS	65536
#define MG_COMMITTED_ROWS	16384
#define MG_LOCAL_BLOCKERS	4
#define MG_BATCH_LOCKS		4096	/* a locker with more is too large for holes and kept rows */
#define MG_STEPS_PER_LOCK	8		/* the cost of granting or releasing a lock, in steps */

typedef struct mg_lock mg_lock;
typedef struct mg_locker mg_locker;
typedef struct mg_hole mg_hole;
typedef struct mg_notice mg_notice;
typedef struct mg_explanation mg_explanation;

_Static_assert(MG_LOCK_MEMBERS <= 32, "a set of members is a word");

/* A key that is held or awaited */
typedef struct mg_lock_object
{
	struct mg_lock_object *chain;
	uint64_t	key;
	uint8_t		kind;
	mg_lock    *classes;		/* the head of its first class of holders or waiters (queue.c) */
	mg_list		changed;		/* its link in the table's list of that name */
} mg_lock_object;

/* In a set of held modes: the request passes the queue for another reason than such a mode. */
#define MG_HELD_PASSES		0x01

/* A leader can have millions of these, so each word counts. */
struct mg_lock
{
	mg_lock_op	op;
	mg_locker  *locker;
	mg_lock_object *object;		/* NULL: an earlier lock of the request is not granted yet */
	mg_lock    *prev;			/* the previous lock of its class; of the head, the last one */
	mg_lock    *next;			/* the next lock of its class, or NULL */
	mg_lock    *next_class;		/* of a head: the head of the object's next class, or NULL */
	mg_hole    *holes;
	mg_notice  *notices;
	bool		granted:1;
	bool		has_visited:1;	/* it has lowered the scores of other members */
	bool		was_blocked:1;	/* its wait has been noted as a change of the graph */
	uint16_t	held;			/* of a waiter: the modes in which its locker holds the key */
	uint16_t	strengths;		/* of a table lock: those of its locker's rows, or its own */
	uint32_t	request;		/* the same for all locks that were sent together */
	uint64_t	since;			/* the table's clock when it entered the queue */
	uint64_t	mark;			/* set by the last search of the graph that has reached it */
};

/* An edge of the graph of waits */
typedef struct mg_wait
{
	mg_locker  *locker;			/* the waiting end; it waits locally unless "waits" is set */
	bool		is_soft;
} mg_wait;

/* The state of a request that began with MG_LOCK_CHOOSE; all zeros for any other */
typedef struct mg_choice
{
	bool		is_open;		/* the request's locks are candidates, and none is in a queue */
	mg_seqno	seen;			/* "key" of the operation */
	uint32_t	unprobed;		/* the members whose answer to a probe it awaits */
	uint32_t	position;		/* of the candidate that has remained */
} mg_choice;

/* How far the request for a batch lock has searched the lockers of other members (notice.c) */
typedef struct mg_notice_scan
{
	uint64_t	since;			/* that of the batch lock */
	uint64_t	paused;			/* the table's clock at the last pause, or 0 */
	int			member;			/* of the next locker */
	uint32_t	slot;
} mg_notice_scan;

/* A row lock that was held until its transaction committed */
typedef struct mg_committed_row
{
	uint64_t	key;
	mg_seqno	seqno;			/* 0: unused */
	uint8_t		mode;
	uint8_t		member;
} mg_committed_row;

/* A slot of a member */
struct mg_locker
{
	int			member;
	uint32_t	slot;
	mg_lock   **locks;			/* the granted ones, then the open request */
	uint32_t	n;
	uint32_t	n_granted;
	uint32_t	cap;
	uint64_t	request;		/* of the next lock; 0: that begins a new one */
	mg_lock    *last_table;		/* the lock that has recorded its last row's strength, or NULL */
	mg_list		reports;		/* the rows of its batch that are reported; not in "locks" */
	mg_explanation *deadlock;	/* the last one of which it was the victim, or NULL */

	/* Its unfinished release */
	mg_lock_op	release;
	uint32_t	n_unexamined;	/* number of its oldest locks that the release may still end */

	/* Its open request */
	bool		waits;			/* the request is complete */
	mg_list		waiting;		/* its link in the table's list of that name */
	mg_list		turn;			/* its link in the list that says when it is advanced next */
	mg_list		check;			/* its link in "checking" or "suspects" */
	mg_list		delaying;		/* its link in the table's list of that name */
	uint64_t	since;			/* the table's clock at its arrival */
	mg_seqno	after;
	uint64_t	visits;			/* for "key" in its GRANT */
	mg_choice	choice;
	mg_notice_scan scan;
	uint64_t	report;			/* number of its last complete list of BLOCKS */

	/* Waiting lockers for which this one waits through local locks, each with its "report" */
	struct
	{
		mg_locker  *locker;
		uint64_t	report;
		bool		soft;
	}			blockers[MG_LOCAL_BLOCKERS];
	bool		has_moved;		/* its locks have changed since it was last reported as blocked */

	/* Results of the last search for all cycles */
	bool		is_on_cycle;
	bool		is_awaited;		/* a waiter or a local session waits for one of its locks */

	/* Working state of a search */
	uint64_t	mark;			/* set by the last search that has reached it */
	mg_wait		reached_by;		/* the edge by which that search came */
	mg_locker  *next_found;
	const mg_lock *unvisited;	/* if it awaits a head: the first unvisited lock of that class */
};

typedef struct mg_lock_member
{
	mg_member_id id;
	bool		live;			/* has a session */
	bool		is_suspended;	/* see mg_lock_table_suspend() */
	uint64_t	admitted;		/* the table's clock at the start of that session */
	uint64_t	opened;			/* the same at the last HOLE that it has answered */
	uint64_t	noted;			/* the same at the last NOTICE that it has answered */
	mg_locker **lockers;		/* by slot */
	uint32_t	n_lockers;
	uint32_t	n_locks;
	mg_list		releasing;		/* its lockers with an unfinished release, linked by "turn" */
	uint64_t	steps;			/* the work that its operations have caused in this round */
	uint64_t	probe_sent;		/* the table's clock in the last PROBE ... */
	uint64_t	probed;			/* ... and in the last answer */
	uint64_t	list_since;		/* the table's clock at its open LIST; 0: none */
	uint64_t	list_tag;
	bool		lists_waits;
} mg_lock_member;

/* Shared by the tables with one index */
typedef struct mg_table_state
{
	/* By use and level; negative while members share their scopes */
	int32_t		locality[MG_USE_REFERENCE + 1][MG_SCOPE_LEVELS];
	uint8_t		contests;		/* how often a scope was recalled for an overlapping one */
	uint64_t	shared_until;	/* the table's clock until which members share a queue here */
	uint64_t	crowded_until;	/* the clock until which it has too many locks to be kept */
	mg_seqno	released;		/* covers kept tables and prefixes, and strong table locks */
	uint32_t	n_strong[MG_LOCK_ACCESS_EXCLUSIVE + 1]; /* held or awaited, by mode; narrow
														 * escalations count as mode 0 */
	uint64_t	strong_table;	/* any table with this index */
} mg_table_state;

struct mg_lock_table
{
	uint64_t	seed;
	mg_lock_send send;
	void	   *arg;
	uint64_t	clock;			/* counts events */
	uint64_t	steps;			/* counts work; see mg_lock_table_steps() */
	bool		plain_open;
	bool		fenced_open;

	mg_lock_object **buckets;
	size_t		n_buckets;		/* a power of two ... */
	size_t		n_split;		/* ... of which so many are split in two (linear hashing) */
	size_t		n_objects;
	uint32_t	n_escalations;	/* narrow ones, held or awaited */
	uint32_t	n_batch_locks;	/* held or awaited */
	mg_key_map	asked_rows;		/* the rows of which there are notices */
	mg_lock_member members[MG_LOCK_MEMBERS];
	mg_table_state tables[MG_TABLE_STATES];
	mg_cache	cache;

	/*
	 * What waiting lockers wait for, linked by "turn".  A locker that is in none of these lists is
	 * blocked by a lock on its object, and is advanced when it heads a class of a changed object.
	 */
	mg_list		ready;			/* for nothing: the next run advances them */
	mg_list		on_answer;		/* for a member's answer to a probe, recall, hole or notice */
	mg_list		on_opening;		/* for their class of locks to open, or their member to resume */
	mg_list		on_escalation;	/* for a change of an escalation */
	mg_list		changed;		/* the objects whose waiters may have become answerable */

	/* The graph of waits */
	mg_list		waiting;		/* all waiting lockers, in order of arrival */
	mg_list		delaying;		/* those whose last CHECK has said that they delay DDL */
	mg_list		checking;		/* those whose CHECK needs a new search */
	mg_list		suspects;		/* those whose CHECK has found them labeled as on a cycle */
	bool		graph_changed;	/* the labels of the last search need to be renewed */
	uint64_t	futile_allowance;	/* the steps left for lookups of cycles that have ended */
	uint32_t	n_passable;		/* number of escalations and granted strong locks in objects */
	uint64_t	last_mark;		/* no locker or lock has a greater "mark" */

	/* Seqnos that cover the commits of earlier holders */
	mg_seqno	released_floor; /* of unknown keys */
	mg_seqno	released_any;
	mg_seqno	released[MG_RELEASED_KEYS]; /* by hash of the key, plus the mode if known */

	mg_committed_row committed[MG_COMMITTED_ROWS];	/* the latest ones, by hash of the key */
};

static inline uint64_t
mg_lock_hash(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	return mg_mix64(key ^ t->seed) + kind;
}

static inline mg_table_state *
mg_table_state_of(mg_lock_table *t, uint64_t table)
{
	return &t->tables[mg_table_index(table)];
}

static inline mg_lock_object **
mg_lock_bucket(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	uint64_t	hash = mg_lock_hash(t, kind, key);
	size_t		bucket = hash & (t->n_buckets - 1);

	return &t->buckets[bucket < t->n_split ? hash & (2 * t->n_buckets - 1) : bucket];
}

static inline mg_lock_object **
mg_lock_object_link(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	mg_lock_object **link = mg_lock_bucket(t, kind, key);

	while (*link != NULL && ((*link)->key != key || (*link)->kind != kind))
		link = &(*link)->chain;
	return link;
}

static inline mg_lock_object *
mg_lock_object_find(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	return *mg_lock_object_link(t, kind, key);
}

/* Returns the seqno that covers the holders of a row whose modes are not known. */
static inline mg_seqno *
mg_row_released(mg_lock_table *t, uint64_t key)
{
	return &t->released[mg_lock_hash(t, MG_LOCK_ROW, key) % MG_RELEASED_KEYS];
}

/* Returns the entry for this row, which may describe another one. */
static inline mg_committed_row *
mg_committed_row_of(mg_lock_table *t, uint64_t key)
{
	return &t->committed[mg_lock_hash(t, MG_LOCK_ROW, key) % MG_COMMITTED_ROWS];
}

/* Returns a seqno that covers the commits of the lock's earlier holders. */
static inline mg_seqno
mg_lock_released_at(mg_lock_table *t, const mg_lock_op *op)
{
	mg_seqno	seqno = t->released_floor;
	uint64_t	hash = mg_lock_hash(t, op->kind, op->key);

	if (mg_lock_is_strong(op) || op->kind == MG_LOCK_BATCH)
		return t->released_any;
	if (!mg_lock_is_fenced(op->kind))
		seqno = mg_max_seqno(seqno, mg_table_state_of(t, op->table)->released);
	if (op->kind == MG_LOCK_TABLE)
		return seqno;

	/* A compatible holder could as well be running still, so its commit is not awaited. */
	for (int mode = 0; mode <= MG_LOCK_ACCESS_EXCLUSIVE; mode++)
		if (mode == 0 || mg_lock_modes_conflict(op->mode, (uint8_t) mode))
			seqno = mg_max_seqno(seqno, t->released[(hash + mode) % MG_RELEASED_KEYS]);
	return seqno;
}

/* These loops count their steps.  The object may be NULL.  The body must not change the lists. */
#define MG_FOR_EACH_CLASS(t, head, object) \
	for (mg_lock *head = (object) != NULL ? (object)->classes : NULL; (head) != NULL; \
		 (head) = (head)->next_class, (t)->steps++)
#define MG_FOR_EACH_IN_CLASS(t, lock, head) \
	for (mg_lock *lock = (head); (lock) != NULL; (lock) = (lock)->next, (t)->steps++)
#define MG_FOR_EACH_WAITER(t, locker) \
	for (mg_locker *locker = mg_waiter_at(t, (t)->waiting.next); (locker) != NULL; \
		 (locker) = mg_waiter_at(t, (locker)->waiting.next), (t)->steps++)

static inline mg_locker *
mg_waiter_at(const mg_lock_table *t, mg_list *link)
{
	return link != &t->waiting ? MG_LIST_ITEM(mg_locker, waiting, link) : NULL;
}

static inline bool
mg_lock_is_head(const mg_lock *lock)
{
	return lock->prev->next != lock;
}

/* Returns the lock with which the locker stands in a queue, or NULL. */
static inline mg_lock *
mg_locker_awaited(const mg_locker *locker)
{
	mg_lock    *lock = locker->waits ? locker->locks[locker->n_granted] : NULL;

	return lock != NULL && lock->object != NULL ? lock : NULL;
}

/* Makes a waiting locker wait in this list of the table, instead of any other. */
static inline void
mg_locker_park(mg_locker *locker, mg_list *list)
{
	MG_ASSERT(locker->waits);
	mg_list_append(list, &locker->turn);
}

/* Lets the next run advance all lockers that are parked in the list. */
static inline void
mg_wake_all(mg_lock_table *t, mg_list *list)
{
	mg_list_append_all(&t->ready, list);
}

/* Passes a waiter's CHECK on to the next search, or to the suspects; see deadlock.c. */
static inline void
mg_locker_note_check(mg_lock_table *t, mg_locker *waiter)
{
	if (t->graph_changed && !mg_list_is_linked(&waiter->check))
		mg_list_append(&t->checking, &waiter->check);
	else if (!t->graph_changed && waiter->is_on_cycle)
		mg_list_append(&t->suspects, &waiter->check);
	else if (!t->graph_changed)
		mg_list_leave(&waiter->check);
}

/* Does another member hold or await the object, which may be NULL, in a conflicting mode? */
static inline bool
mg_lock_is_wanted(mg_lock_table *t, const mg_lock_object *object, int member, uint8_t mode)
{
	MG_FOR_EACH_CLASS(t, head, object)
		if (head->locker->member != member && mg_lock_modes_conflict(head->op.mode, mode))
			return true;
	return false;
}

/*
 * Has the member passed on all that happened there before this moment of the table's clock?  If
 * not, it gets a probe.
 */
static inline bool
mg_member_is_probed(mg_lock_table *t, int member, uint64_t since)
{
	mg_lock_member *m = &t->members[member];

	MG_ASSERT(since != 0 && since <= t->clock);
	if (!m->live || m->probed >= since)
		return true;
	if (m->probe_sent < since)
	{
		m->probe_sent = t->clock;
		t->send(t->arg, member, &(mg_lock_op) {.type = MG_LOCK_PROBE,.tag = t->clock});
	}
	return false;
}

/* ---- object.c ---- */
extern void mg_lock_objects_init(mg_lock_table *t);

/* Returns the object for this key, which is created if necessary. */
extern mg_lock_object *mg_lock_object_enter(mg_lock_table *t, uint8_t kind, uint64_t key);
extern void mg_lock_object_remove(mg_lock_table *t, mg_lock_object *object);

/* ---- queue.c ---- */

/*
 * These are the only ways to change an object.  They schedule the waiters that they can affect.
 * The first adds the modes that a waiter's locker holds on the object to the waiter's "held".
 */
extern void mg_lock_enqueue(mg_lock_table *t, mg_lock *lock);
extern void mg_lock_dequeue(mg_lock_table *t, mg_lock *lock);
extern void mg_lock_set_granted(mg_lock_table *t, mg_lock *lock);

/* Lets a waiter pass the earlier ones, to resolve a cycle. */
extern void mg_lock_let_pass(mg_lock_table *t, mg_lock *lock);

/* The granted locks of one locker on one object */
typedef struct mg_holding
{
	mg_lock    *first;			/* the earliest that is no escalation, or NULL */
	uint16_t	modes;			/* their modes; MG_HELD_PASSES for a barrier or an escalation */
} mg_holding;

/* The object may be NULL. */
extern mg_holding mg_locker_holding(mg_lock_table *t, const mg_locker *locker,
									const mg_lock_object *object);

/*
 * Can the locks of a class on the same object block this one?  A holder then does if the second
 * function accepts it.  A waiter does if it is earlier, unless the lock passes the queue.
 */
extern bool mg_lock_conflicts_with_class(const mg_lock *lock, const mg_lock *head);
extern bool mg_lock_awaits_holder(const mg_lock *lock, const mg_lock *holder);
extern bool mg_lock_passes_queue(mg_lock_table *t, const mg_lock *lock);

/* A lock that keeps this one waiting, as a holder or ahead in the queue; or NULL */
extern const mg_lock *mg_lock_blocker(mg_lock_table *t, const mg_lock *lock);

/* An earlier waiter such that each of the two wants what the other holds on the key; or NULL */
extern const mg_lock *mg_lock_mutual_upgrade(mg_lock_table *t, const mg_lock *lock);

/* ---- table.c ---- */

/* Continues the unfinished releases, and then gives all members the steps of a new round. */
extern void mg_lock_continue_releases(mg_lock_table *t);
extern void mg_locker_stop_waiting(mg_lock_table *t, mg_locker *locker);
extern void mg_locker_deny(mg_lock_table *t, mg_locker *locker, mg_lock_denial why);

/* Reduces the open request to the lock at this position, which gets the last tag. */
extern void mg_locker_reduce_request(mg_lock_table *t, mg_locker *locker, uint32_t position);

/* ---- choice.c ---- */

/*
 * Returns true once the open choice has become an ordinary request for its first free row.
 * Otherwise it has been denied, or must wait for the answers of other members.
 */
extern bool mg_choice_decide(mg_lock_table *t, mg_locker *locker);

/* ---- keep.c ---- */

/*
 * Takes the lock's row from the members that keep it in a conflicting mode, and calls
 * mg_notice_visit().  Returns true when all have reported their claims.  It may be called
 * repeatedly, and for any kind of lock.
 */
extern bool mg_keep_visit(mg_lock_table *t, mg_lock *lock);

/* Lowers the score of an entry if another member's request in this mode conflicts with it. */
extern void mg_keep_note_visit(mg_lock_table *t, mg_cache_entry *entry, uint8_t mode,
							   uint64_t request);

/* Notes that a choice has met another member in the lock's table. */
extern void mg_keep_note_queue(mg_lock_table *t, const mg_lock *lock);

/* Raises the scores of a granted lock's scopes, and may let its member keep one. */
extern void mg_keep_note_use(mg_lock_table *t, const mg_lock *lock);

/* Lets a member keep the row that its choice has locked FOR UPDATE, so that it can delete it. */
extern void mg_keep_chosen(mg_lock_table *t, const mg_lock *lock);
extern void mg_keep_take_return(mg_lock_table *t, int member, const mg_lock_op *op);
extern void mg_keep_take_opened(mg_lock_table *t, int member, const mg_lock_op *op);

/* ---- hole.c ---- */

/* Opens a hole for the lock, unless it has one there.  Returns true if the keeper has answered. */
extern bool mg_hole_open(mg_lock_table *t, mg_lock *lock, const mg_cache_entry *scope);

/*
 * Before a member keeps one of the scopes of "op" in its mode: opens holes for the conflicting
 * locks of other members.  Returns false, and opens none, if there are too many locks to search.
 */
extern bool mg_hole_open_all(mg_lock_table *t, const mg_cache_entry *scope, const mg_lock_op *op);

/* Fills the holes of a lock that ends.  Its release must have been noted. */
extern void mg_hole_fill(mg_lock_table *t, mg_lock *lock);

/* ---- notice.c ---- */

/*
 * Sends the notices that a lock needs, and recalls the scopes that conflict with a batch lock.
 * Returns true when the lock needs no further answer.
 */
extern bool mg_notice_visit(mg_lock_table *t, mg_lock *lock);

/* Ends the notices of a lock that ends, and a batch's reports.  Its release must be noted. */
extern void mg_notice_end(mg_lock_table *t, mg_lock *lock);

/* Takes a NOTED, REPORT or CUT.  Returns false if it is not valid. */
extern bool mg_notice_take(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op);

/* Does another member hold or await a batch lock for rows in one of these modes? */
extern bool mg_notice_meets_batch(mg_lock_table *t, int member, uint64_t table, uint16_t modes);

/* Returns the modes in which the locker's batch is reported to hold the row, one bit each. */
extern uint16_t mg_notice_reported_modes(mg_lock_table *t, const mg_locker *locker, uint64_t key);

/* Returns the locker's first reported row if "after" is NULL, and else the next; or NULL. */
extern const mg_lock *mg_notice_next_report(const mg_locker *locker, const mg_lock *after);

/* ---- graph.c ---- */

/* Returns the locker at the end of a local edge, or NULL if that entry is unused or obsolete. */
extern mg_locker *mg_locker_local_blocker(const mg_locker *locker, int i);
extern void mg_locker_note_blocked(mg_lock_table *t, mg_locker *waiter, mg_locker *blocked,
								   bool soft);

/* Each locker waits for the next one, and the last for the first.  The caller frees "waits". */
typedef struct mg_cycle
{
	mg_wait    *waits;
	uint32_t	n;				/* 0: there is no cycle */
} mg_cycle;

/* Returns a shortest cycle that begins with the waiter.  It has soft edges only if "soft". */
extern mg_cycle mg_locker_find_cycle(mg_lock_table *t, mg_locker *waiter, bool soft);

/* Is this a weak table lock of a locker that another one can be waiting for? */
static inline bool
mg_lock_could_overtake(const mg_lock *lock)
{
	return lock->op.kind == MG_LOCK_TABLE && lock->op.mode <= MG_LOCK_ROW_EXCLUSIVE &&
		lock->locker->n_granted > 0;
}

/*
 * A granted strong lock still waits locally for the weak ones of its own member.  Is this weak
 * request blocked only by such locks, each behind a session that waits for the requester?
 */
extern bool mg_lock_may_overtake(mg_lock_table *t, const mg_lock *lock);

/* A locker that delays DDL and waits for this one, which waits for DDL; or NULL */
extern mg_locker *mg_locker_ddl_victim(mg_lock_table *t, const mg_locker *locker);

/* The edges that a search follows; each value includes those before it. */
typedef enum mg_waits
{
	MG_WAITS_HARD = 1,
	MG_WAITS_ESCALATED,			/* soft edges, and those to a granted escalation */
	MG_WAITS_ESCALATING			/* edges to and from the request for one */
} mg_waits;

/* Does "from" wait for "to", directly or through others? */
extern bool mg_locker_waits_for(mg_lock_table *t, mg_locker *from, const mg_locker *to,
								mg_waits waits);

/* ---- cycles.c ---- */

/* Sets "is_on_cycle" and "is_awaited" for all waiting lockers.  The cost is linear. */
extern void mg_lock_find_cycles(mg_lock_table *t);

/* ---- deadlock.c ---- */

/* Takes one step to end the cycles of a suspect, which stays a suspect if more may be needed. */
extern void mg_locker_resolve_cycle(mg_lock_table *t, mg_locker *suspect);

/* ---- explain.c ---- */

/* Returns the fields of the lock's ENTRY or PARTY, except for the type and the tag. */
extern mg_lock_op mg_lock_describe(const mg_lock_table *t, const mg_lock *lock);

/* Answers an EXPLAIN. */
extern void mg_locker_explain(mg_lock_table *t, mg_locker *locker, const mg_lock_op *question);

/* These record a deadlock before its victim is denied.  In the first, the victim is waits[0]. */
extern void mg_locker_note_deadlock(mg_lock_table *t, const mg_wait *waits, uint32_t n,
									mg_lock_cause cause);
extern void mg_locker_note_ddl_deadlock(mg_lock_table *t, mg_locker *victim);

/* ---- strength.c ---- */

/* A row lock waits for an escalation even with NOWAIT, because its row is probably free. */
static inline bool
mg_escalation_is_awaited(const mg_lock_op *op)
{
	return op->kind == MG_LOCK_ROW || (op->flags & MG_LOCK_NOWAIT) == 0;
}

/* Records the strength of a lock that has been granted, if it is a row lock. */
extern void mg_escalation_note_row(mg_lock_table *t, const mg_lock *lock);

/* A position among the table locks that mg_escalation_conflicts() can accept as "other" */
typedef struct mg_rival
{
	const mg_lock *head;
	const mg_lock *lock;		/* NULL after the last one */
} mg_rival;

extern mg_rival mg_escalation_first_rival(mg_lock_table *t, const mg_lock *lock);
extern mg_rival mg_escalation_next_rival(mg_lock_table *t, const mg_lock *lock, mg_rival rival);

#define MG_FOR_EACH_RIVAL(t, rival, of) \
	for (mg_rival rival = mg_escalation_first_rival(t, of); (rival).lock != NULL; \
		 (rival) = mg_escalation_next_rival(t, of, rival))

/* Is "other" a holder or an earlier request that conflicts, and is either lock an escalation? */
extern bool mg_escalation_conflicts(const mg_lock *lock, const mg_lock *other);

/* Does another member hold or await a narrow escalation that conflicts with these strengths? */
extern bool mg_escalation_excludes(mg_lock_table *t, int member, uint64_t table,
								   uint16_t strengths);

/* ---- escalation.c ---- */

/* Is this an escalation beside another member's batch lock, or the reverse?  It is then denied. */
extern bool mg_escalation_meets_batch(mg_lock_table *t, const mg_lock *lock);

/* Does "other" keep this lock waiting by such a conflict? */
extern bool mg_escalation_is_blocked_by(mg_lock_table *t, const mg_lock *lock,
										const mg_lock *other);

/* As mg_lock_blocker(), for those conflicts.  Sets *is_refused if the lock must not wait. */
extern const mg_lock *mg_escalation_blocker(mg_lock_table *t, const mg_lock *lock,
											bool *is_refused);

/* ---- waits.c ---- */

/* Sends the entries of MG_LIST_WAITS.  Returns their number, or more if it omits some. */
extern uint64_t mg_lock_list_waits(mg_lock_table *t, int to);

#endif							/* MG_CORE_LOCK_TABLE_INT_H */
