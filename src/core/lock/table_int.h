/*
 * core/lock/table_int.h - the structures of the lock table, for the files that implement it.
 */
#ifndef MG_CORE_LOCK_TABLE_INT_H
#define MG_CORE_LOCK_TABLE_INT_H

#include "core/keytable.h"
#include "core/lock/cache.h"
#include "core/lock/table.h"

#define MG_RELEASED_KEYS	65536
#define MG_COMMITTED_ROWS	16384
#define MG_LOCAL_BLOCKERS	4
#define MG_BATCH_LOCKS		4096	/* a locker with more is too large for holes and kept rows */

typedef struct mg_lock mg_lock;
typedef struct mg_locker mg_locker;
typedef struct mg_hole mg_hole;

_Static_assert(MG_LOCK_MEMBERS <= 32, "a set of members is a word");

/* A key that is held or awaited */
typedef struct mg_lock_object
{
	struct mg_lock_object *chain;
	uint64_t	key;
	uint8_t		kind;
	mg_lock    *first;			/* holders and waiters, in order of arrival */
	mg_lock    *last;
} mg_lock_object;

/* A leader can have millions of these, so each word counts. */
struct mg_lock
{
	mg_lock_op	op;
	mg_locker  *locker;
	mg_lock_object *object;		/* NULL: an earlier lock of the request is not granted yet */
	mg_lock    *prev;
	mg_lock    *next;
	mg_hole    *holes;
	bool		granted;
	bool		has_visited;	/* it has lowered the scores of other members */
	uint16_t	strengths;		/* of a table lock: those of its locker's rows, or its own */
	uint32_t	request;		/* the same for all locks that were sent together */
	uint64_t	since;			/* the table's clock when it entered the queue */
};

/* The state of a request that began with MG_LOCK_CHOOSE; all zeros for any other */
typedef struct mg_choice
{
	bool		is_open;		/* the request's locks are candidates, and none is in a queue */
	mg_seqno	seen;			/* "key" of the operation */
	uint32_t	unprobed;		/* the members whose answer to a probe it awaits */
	uint32_t	position;		/* of the candidate that has remained */
} mg_choice;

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

	/* Its open request */
	bool		waits;			/* the request is complete, and is in the table's list */
	mg_locker  *prev;
	mg_locker  *next;
	uint64_t	since;			/* the table's clock at its arrival */
	mg_seqno	after;
	uint64_t	visits;			/* for "key" in its GRANT */
	mg_choice	choice;
	bool		passes_queue;	/* to resolve a deadlock */
	bool		delays_ddl;		/* as its last CHECK has said */
	uint64_t	report;			/* number of its last complete list of BLOCKS */

	/* Waiting lockers for which this one waits through local locks, each with its "report" */
	struct
	{
		mg_locker  *locker;
		uint64_t	report;
		bool		soft;
	}			blockers[MG_LOCAL_BLOCKERS];
	uint64_t	visited;
};

typedef struct mg_lock_member
{
	mg_member_id id;
	bool		live;			/* has a session */
	bool		is_suspended;	/* see mg_lock_table_suspend() */
	uint64_t	admitted;		/* the table's clock at the start of that session */
	uint64_t	opened;			/* the same at the last HOLE that it has answered */
	mg_locker **lockers;		/* by slot */
	uint32_t	n_lockers;
	uint32_t	n_locks;
	uint64_t	probe_sent;		/* the table's clock in the last PROBE ... */
	uint64_t	probed;			/* ... and in the last answer */
	uint64_t	list_since;		/* the table's clock at its open LIST; 0: none */
	uint64_t	list_tag;
	bool		lists_waits;
} mg_lock_member;

/* Shared by the tables with one index */
typedef struct mg_table_state
{
	int32_t		locality[MG_SCOPE_LEVELS];	/* negative while members share their scopes */
	uint8_t		contests;		/* how often a scope was recalled for an overlapping one */
	uint64_t	shared_until;	/* the table's clock until which members share a queue here */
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
	bool		changed;		/* a waiting request may have become answerable */
	bool		plain_open;
	bool		fenced_open;

	mg_lock_object **buckets;
	size_t		n_buckets;		/* a power of two ... */
	size_t		n_split;		/* ... of which so many are split in two (linear hashing) */
	size_t		n_objects;
	uint32_t	n_escalations;	/* narrow ones, held or awaited */
	mg_locker  *first_waiting;
	mg_locker  *last_waiting;
	mg_lock_member members[MG_LOCK_MEMBERS];
	mg_table_state tables[MG_TABLE_STATES];
	mg_cache	cache;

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

	if (mg_lock_is_strong(op))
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

/* Does another member hold or await the object, which may be NULL, in a conflicting mode? */
static inline bool
mg_lock_is_wanted(const mg_lock_object *object, int member, uint8_t mode)
{
	for (const mg_lock *l = object != NULL ? object->first : NULL; l != NULL; l = l->next)
		if (l->locker->member != member && mg_lock_modes_conflict(l->op.mode, mode))
			return true;
	return false;
}

/* ---- table.c ---- */
extern void mg_lock_enqueue(mg_lock_table *t, mg_lock *lock);
extern void mg_locker_stop_waiting(mg_lock_table *t, mg_locker *locker);
extern void mg_locker_deny(mg_lock_table *t, mg_locker *locker, mg_lock_denial why);

/* Reduces the open request to the lock at this position, which gets the last tag. */
extern void mg_locker_reduce_request(mg_lock_table *t, mg_locker *locker, uint32_t position);

/* Has the member passed on all that happened there before this moment of the table's clock? */
extern bool mg_member_is_probed(mg_lock_table *t, int member, uint64_t since);

/* ---- choice.c ---- */

/*
 * Returns true once the open choice has become an ordinary request for its first free row.
 * Otherwise it has been denied, or must wait for other members.
 */
extern bool mg_choice_decide(mg_lock_table *t, mg_locker *locker);

/* ---- keep.c ---- */

/*
 * Takes the lock's row from the members that keep it in a conflicting mode.  Returns true when they
 * have all reported their claims.  It may be called repeatedly, and for any kind of lock.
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

/* ---- deadlock.c ---- */

/* Is "other", a lock on the same key, granted and in conflict with this one? */
extern bool mg_lock_is_held_up_by(const mg_lock *lock, const mg_lock *other);

/* A lock that keeps this one waiting, as a holder or ahead in the queue; or NULL */
extern const mg_lock *mg_lock_blocker(const mg_lock *lock);

/*
 * A granted strong lock still waits locally for the weak ones of its own member.  Is this weak
 * request blocked only by such locks, each behind a session that waits for the requester?
 */
extern bool mg_lock_may_overtake(mg_lock_table *t, const mg_lock *lock);

/* Do this lock and another waiter each want what the other holds on the same key? */
extern bool mg_lock_is_mutual_upgrade(const mg_lock *lock);
extern void mg_locker_note_blocked(mg_locker *waiter, mg_locker *blocked, bool soft);

/* Returns true if the waiter is in a deadlock.  Reorders the queues if that is enough. */
extern bool mg_locker_is_deadlocked(mg_lock_table *t, mg_locker *waiter);

/* If a cycle remains after that, a locker that can end it by yielding; otherwise NULL */
extern mg_locker *mg_locker_to_yield(mg_lock_table *t, mg_locker *waiter);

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

/* ---- strength.c ---- */

/* A row lock waits for an escalation even with NOWAIT, because its row is probably free. */
static inline bool
mg_escalation_is_awaited(const mg_lock_op *op)
{
	return op->kind == MG_LOCK_ROW || (op->flags & MG_LOCK_NOWAIT) == 0;
}

/* Records the strength of a lock that has been granted, if it is a row lock. */
extern void mg_escalation_note_row(mg_lock_table *t, const mg_lock *lock);

/* Returns the first of the table locks that the next function can accept as "other", or NULL. */
extern const mg_lock *mg_escalation_queue(const mg_lock_table *t, const mg_lock *lock);

/* Is "other" a holder or an earlier request that conflicts, and is either lock an escalation? */
extern bool mg_escalation_conflicts(const mg_lock *lock, const mg_lock *other);

/* Does another member hold or await a narrow escalation that conflicts with these strengths? */
extern bool mg_escalation_excludes(const mg_lock_table *t, int member, uint64_t table,
								   uint16_t strengths);

/* ---- escalation.c ---- */

/* Does "other" keep this lock waiting by such a conflict? */
extern bool mg_escalation_is_blocked_by(mg_lock_table *t, const mg_lock *lock,
										const mg_lock *other);

/* As mg_lock_blocker(), for those conflicts.  Sets *is_refused if the lock must not wait. */
extern const mg_lock *mg_escalation_blocker(mg_lock_table *t, const mg_lock *lock,
											bool *is_refused);

/* ---- waits.c ---- */

/* Sends the entries of MG_LIST_WAITS to a member.  Returns their number, with the omitted ones. */
extern uint64_t mg_lock_list_waits(mg_lock_table *t, int to);

#endif							/* MG_CORE_LOCK_TABLE_INT_H */
