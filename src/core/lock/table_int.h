/*
 * core/lock/table_int.h - the structures of the lock table, for the files that implement it.
 */
#ifndef MG_CORE_LOCK_TABLE_INT_H
#define MG_CORE_LOCK_TABLE_INT_H

#include "core/lock/table.h"

#define MG_RELEASED_KEYS	65536
#define MG_LOCAL_BLOCKERS	4

typedef struct mg_lock mg_lock;
typedef struct mg_locker mg_locker;
typedef struct mg_cache_entry mg_cache_entry;

/* A key that is held or awaited */
typedef struct mg_lock_object
{
	struct mg_lock_object *chain;
	uint64_t	key;
	uint8_t		kind;
	mg_lock    *first;			/* holders and waiters, in order of arrival */
	mg_lock    *last;
} mg_lock_object;

struct mg_lock
{
	mg_lock_op	op;
	mg_locker  *locker;
	mg_lock_object *object;		/* NULL: an earlier lock of the request is not granted yet */
	mg_lock    *prev;
	mg_lock    *next;
	bool		granted;
	uint64_t	since;			/* the table's clock when it entered the queue */
};

/* A slot of a member */
struct mg_locker
{
	int			member;
	uint32_t	slot;
	mg_lock   **locks;			/* the granted ones, then the open request */
	uint32_t	n;
	uint32_t	n_granted;
	uint32_t	cap;

	/* Its open request */
	bool		waits;			/* the request is complete, and is in the table's list */
	mg_locker  *prev;
	mg_locker  *next;
	uint64_t	since;			/* the table's clock at its arrival */
	mg_seqno	after;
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
	uint32_t	n_entries;		/* in the table's "cache" */
	mg_locker **lockers;		/* by slot */
	uint32_t	n_lockers;
	uint32_t	n_locks;
	uint64_t	probe_sent;		/* the table's clock in the last PROBE ... */
	uint64_t	probed;			/* ... and in the last answer */
	uint64_t	list_since;		/* the table's clock at its open LIST; 0: none */
	uint64_t	list_tag;
} mg_lock_member;

/* Shared by the tables with one index */
typedef struct mg_table_state
{
	uint64_t	table;			/* of the last row lock ... */
	int			member;
	uint32_t	streak;			/* ... and how many such locks came in a row */
	int			credit;			/* positive while rows stay on their members */
	uint16_t	n_kept[MG_LOCK_MEMBERS];
	mg_seqno	released;		/* covers kept tables and strong table locks */
	uint32_t	n_strong[MG_LOCK_ACCESS_EXCLUSIVE + 1]; /* held or awaited, by mode */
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
	size_t		n_buckets;		/* a power of two */
	size_t		n_objects;
	mg_locker  *first_waiting;
	mg_locker  *last_waiting;
	mg_lock_member members[MG_LOCK_MEMBERS];
	mg_table_state tables[MG_TABLE_STATES];
	mg_cache_entry *cache[MG_LOCK_CACHE_SIZE];

	/* Seqnos that cover the commits of earlier holders */
	mg_seqno	released_floor; /* of unknown keys */
	mg_seqno	released_any;
	mg_seqno	released[MG_RELEASED_KEYS]; /* by hash of the key, plus the mode if known */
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
mg_lock_object_link(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	mg_lock_object **link = &t->buckets[mg_lock_hash(t, kind, key) & (t->n_buckets - 1)];

	while (*link != NULL && ((*link)->key != key || (*link)->kind != kind))
		link = &(*link)->chain;
	return link;
}

static inline mg_lock_object *
mg_lock_object_find(const mg_lock_table *t, uint8_t kind, uint64_t key)
{
	return *mg_lock_object_link(t, kind, key);
}

/* ---- table.c ---- */
extern void mg_lock_enqueue(mg_lock_table *t, mg_lock *lock);
extern void mg_locker_stop_waiting(mg_lock_table *t, mg_locker *locker);
extern void mg_locker_deny(mg_lock_table *t, mg_locker *locker, mg_lock_denial why);

/* ---- cache.c ---- */

/*
 * Does another member keep this row in a conflicting mode, or this table?  If so, it is recalled.
 * The second function checks both for a lock.
 */
extern bool mg_cache_recall(mg_lock_table *t, int member, uint64_t key, uint8_t mode);
extern bool mg_cache_recall_for(mg_lock_table *t, const mg_lock *lock);

/*
 * May let the member keep a lock that was granted with "after", or the table of a claim.
 * mg_cache_recall_for() must have returned false.
 */
extern void mg_cache_note_use(mg_lock_table *t, const mg_lock *lock, mg_seqno after);
extern void mg_cache_take_return(mg_lock_table *t, int member, const mg_lock_op *op);
extern void mg_cache_drop(mg_lock_table *t, int member);

/* ---- deadlock.c ---- */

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

/* Is "other" a holder or an earlier request that conflicts, and is either lock an escalation? */
extern bool mg_escalation_conflicts(const mg_lock *lock, const mg_lock *other);

/* ---- escalation.c ---- */

/* As mg_lock_blocker(), for those conflicts.  Sets *is_refused if the lock must not wait. */
extern const mg_lock *mg_escalation_blocker(mg_lock_table *t, const mg_lock *lock,
											bool *is_refused);

#endif							/* MG_CORE_LOCK_TABLE_INT_H */
