/*
 * core/lock/keeper.c - see keeper.h.
 *
 * This is a set-associative cache with a sequence lock for each set.  A reader that meets the
 * writer does not wait, but treats the scope as not kept.
 */
#include "core/lock/keeper.h"

#include "core/keytable.h"

#define WAYS			8
#define HOLES_PER_SET	2

_Static_assert(__GCC_ATOMIC_LLONG_LOCK_FREE == 2, "processes share these atomics");

typedef struct kept_scope
{
	_Atomic mg_seqno after;
	_Atomic uint16_t excluded;	/* as "tag" in MG_LOCK_KEEP */
	_Atomic uint16_t hits;		/* since the last answer; the only field that sessions write */
	uint8_t		use;			/* mg_scope_use */
} kept_scope;

typedef struct hole
{
	_Atomic uint32_t n_open;
	_Atomic mg_seqno after;		/* written before n_open falls */
} hole;

typedef struct scope_set
{
	_Atomic uint32_t version;	/* odd during a change */
	uint32_t	next_victim;
	_Atomic uint64_t names[WAYS];	/* 0: unused */
	kept_scope	scopes[WAYS];
	hole		holes[HOLES_PER_SET];
} scope_set;

struct mg_keeper
{
	uint32_t	n_sets;
	scope_set	sets[];
};

size_t
mg_keeper_size(uint32_t n_sets)
{
	return sizeof(mg_keeper) + n_sets * sizeof(scope_set);
}

mg_keeper *
mg_keeper_init(void *memory, uint32_t n_sets)
{
	mg_keeper  *keeper = memset(memory, 0, mg_keeper_size(n_sets));

	MG_ASSERT(n_sets > 0 && (n_sets & (n_sets - 1)) == 0);
	keeper->n_sets = n_sets;
	return keeper;
}

static scope_set *
set_of(mg_keeper *keeper, uint64_t name)
{
	return &keeper->sets[mg_mix64(name) & (keeper->n_sets - 1)];
}

static hole *
hole_of(mg_keeper *keeper, uint64_t key)
{
	return &set_of(keeper, key)->holes[(mg_mix64(key) >> 32) % HOLES_PER_SET];
}

/* ---- the owner ---- */

void
mg_keeper_reset(mg_keeper *keeper)
{
	scope_set  *end = keeper->sets + keeper->n_sets;

	for (scope_set *set = keeper->sets; set < end; set++)
	{
		set->version |= 1;
		for (int way = 0; way < WAYS; way++)
			set->names[way] = 0;
		set->version++;
	}

	/* The holes go last, because a scope must not outlast them. */
	for (scope_set *set = keeper->sets; set < end; set++)
		for (hole *h = set->holes; h < set->holes + HOLES_PER_SET; h++)
		{
			h->after = 0;
			h->n_open = 0;
		}
}

/* Returns the way that holds the scope, or -1. */
static int
find_way(const scope_set *set, uint64_t name, uint8_t use)
{
	for (int way = 0; way < WAYS; way++)
		if (set->names[way] == name && set->scopes[way].use == use)
			return way;
	return -1;
}

static int
choose_victim(scope_set *set)
{
	for (int way = 0; way < WAYS; way++)
		if (set->names[way] == 0)
			return way;
	return (int) (set->next_victim++ % WAYS);
}

static void
keep(mg_keeper *keeper, const mg_lock_op *op)
{
	scope_set  *set = set_of(keeper, op->key);
	int			way = find_way(set, op->key, op->mode);

	/* The leader repeats a KEEP for each request in the scope.  That must not disturb readers. */
	if (way >= 0 && set->scopes[way].excluded == op->tag && set->scopes[way].after == op->value)
		return;
	MG_ASSERT(set->version % 2 == 0);
	set->version++;
	if (way < 0)
	{
		way = choose_victim(set);
		set->names[way] = op->key;
		set->scopes[way].use = op->mode;
		set->scopes[way].hits = 0;
	}
	set->scopes[way].after = op->value;
	set->scopes[way].excluded = (uint16_t) op->tag;
	set->version++;
}

/* Returns the hits of a scope since the last call, and removes the scope if "ends". */
static uint32_t
take_hits(mg_keeper *keeper, uint64_t name, uint8_t use, bool ends)
{
	scope_set  *set = set_of(keeper, name);
	int			way = find_way(set, name, use);
	uint16_t	hits;

	if (way < 0)
		return 0;
	if (ends)
		set->names[way] = 0;
	hits = set->scopes[way].hits;
	set->scopes[way].hits -= hits;
	return hits;
}

bool
mg_keeper_apply(mg_keeper *keeper, mg_lock_op *op)
{
	hole	   *h = hole_of(keeper, op->key);

	switch (op->type)
	{
		case MG_LOCK_KEEP:
			keep(keeper, op);
			return false;
		case MG_LOCK_RECALL:
			op->type = MG_LOCK_RETURN;
			op->pid = take_hits(keeper, op->key, op->mode, true);
			return true;
		case MG_LOCK_HOLE:
			h->n_open++;
			op->type = MG_LOCK_OPENED;
			op->pid = take_hits(keeper, op->table, op->mode, false);
			return true;
		default:
			MG_ASSERT(op->type == MG_LOCK_FILL);
			h->after = mg_max_seqno(h->after, op->value);
			h->n_open--;
			return false;
	}
}

/* ---- sessions ---- */

static bool
use_scope(mg_keeper *keeper, uint64_t name, uint8_t mode, mg_seqno *after)
{
	scope_set  *set = set_of(keeper, name);
	uint32_t	version = set->version;

	for (int way = 0; way < WAYS; way++)
	{
		kept_scope *scope = &set->scopes[way];
		mg_seqno	seqno;

		if (set->names[way] != name || !mg_lock_is_covered(mode, scope->excluded))
			continue;
		seqno = scope->after;
		if (version % 2 != 0 || set->version != version)
			return false;
		*after = mg_max_seqno(*after, seqno);

		/* The limit also spares the sessions a contended write. */
		if (scope->hits < MG_SCOPE_HITS_MAX)
			scope->hits++;
		return true;
	}
	return false;
}

bool
mg_keeper_has_hole(mg_keeper *keeper, uint64_t key)
{
	return hole_of(keeper, key)->n_open != 0;
}

/*
 * The hole is read after the scopes, because a HOLE that precedes a KEEP must be seen with it.  A
 * kept row has no holes: it is recalled instead.
 */
bool
mg_keeper_allows(mg_keeper *keeper, const mg_lock_op *lock, mg_seqno *after, mg_scope_level *kept)
{
	int			innermost = -1;

	MG_ASSERT(lock->mode != 0);
	for (int level = 0; level < MG_SCOPE_LEVELS; level++)
	{
		uint64_t	name = mg_scope_name(lock, level);

		if (name != 0 && use_scope(keeper, name, lock->mode, after))
			innermost = level;
	}
	if (innermost >= 0 && kept != NULL)
		*kept = (mg_scope_level) innermost;
	if (innermost == MG_SCOPE_ROW)
		return true;
	if (innermost < 0 || mg_keeper_has_hole(keeper, lock->key))
		return false;
	*after = mg_max_seqno(*after, hole_of(keeper, lock->key)->after);
	return true;
}
