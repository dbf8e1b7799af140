/*
 * core/lock/object.c - the hash table of the keys that are held or awaited.
 *
 * It grows and shrinks by single buckets (linear hashing), because moving a large batch's objects
 * all at once would stall the leader.
 */
#include "core/lock/table_int.h"

#define BUCKETS_MIN		1024
#define BUCKETS_KEPT	16384
#define SPLITS_AHEAD	8		/* so many buckets before their split, objects are prefetched */
#define SHRINK_RATIO	4		/* the table shrinks to so many buckets for each object */

static void
insert_chain(mg_lock_table *t, mg_lock_object *chain)
{
	while (chain != NULL)
	{
		mg_lock_object *object = chain;

		chain = object->chain;
		object->chain = NULL;
		*mg_lock_object_link(t, object->kind, object->key) = object;
	}
}

static void
prefetch_second(const mg_lock_object *first)
{
	if (first != NULL)
		__builtin_prefetch(first->chain);
}

/* Each pass reads only what the one before has requested, so that the cache misses overlap. */
void
mg_lock_table_prefetch(const mg_lock_table *t, mg_reader ops)
{
	mg_lock_object **buckets[MG_LOCK_PREFETCH_OPS];
	mg_lock_op	op;
	int			n = 0;

	if (t->n_objects < BUCKETS_KEPT)
		return;
	for (; n < MG_LOCK_PREFETCH_OPS && mg_lock_op_decode(&ops, &op); n++)
	{
		buckets[n] = mg_lock_bucket(t, op.kind, op.key);
		__builtin_prefetch((const void *) buckets[n]);
	}
	for (int i = 0; i < n; i++)
		__builtin_prefetch(*buckets[i]);
	for (int i = 0; i < n; i++)
		prefetch_second(*buckets[i]);
}

static void
split_bucket(mg_lock_table *t)
{
	mg_lock_object *chain = t->buckets[t->n_split];

	if (t->n_split + SPLITS_AHEAD < t->n_buckets)
	{
		__builtin_prefetch(t->buckets[t->n_split + SPLITS_AHEAD]);
		prefetch_second(t->buckets[t->n_split + SPLITS_AHEAD / 2]);
	}
	if (t->n_split == 0)
		t->buckets = (mg_lock_object **) mg_realloc((void *) t->buckets,
													2 * t->n_buckets * sizeof(mg_lock_object *));
	t->buckets[t->n_split] = t->buckets[t->n_buckets + t->n_split] = NULL;
	if (++t->n_split == t->n_buckets)
	{
		t->n_buckets *= 2;
		t->n_split = 0;
	}
	insert_chain(t, chain);
}

static void
merge_bucket(mg_lock_table *t)
{
	MG_ASSERT(t->n_split < t->n_buckets && t->n_buckets >= BUCKETS_KEPT);
	if (t->n_split == 0)
	{
		t->n_buckets /= 2;
		t->n_split = t->n_buckets;
	}
	t->n_split--;
	insert_chain(t, t->buckets[t->n_buckets + t->n_split]);
	if (t->n_split == 0)
		t->buckets = (mg_lock_object **) mg_realloc((void *) t->buckets,
													t->n_buckets * sizeof(mg_lock_object *));
}

void
mg_lock_objects_init(mg_lock_table *t)
{
	t->n_buckets = BUCKETS_MIN;
	t->buckets = (mg_lock_object **) mg_alloc(t->n_buckets * sizeof(mg_lock_object *));
}

mg_lock_object *
mg_lock_object_enter(mg_lock_table *t, uint8_t kind, uint64_t key)
{
	mg_lock_object **link;

	if (t->n_objects >= t->n_buckets + t->n_split)
		split_bucket(t);
	link = mg_lock_object_link(t, kind, key);
	if (*link == NULL)
	{
		*link = mg_alloc(sizeof(mg_lock_object));
		(*link)->kind = kind;
		(*link)->key = key;
		t->n_objects++;
	}
	return *link;
}

void
mg_lock_object_remove(mg_lock_table *t, mg_lock_object *object)
{
	MG_ASSERT(object->classes == NULL && t->n_objects > 0);
	mg_list_leave(&object->changed);
	*mg_lock_object_link(t, object->kind, object->key) = object->chain;
	t->n_objects--;
	mg_free(object);
	while (t->n_buckets + t->n_split > BUCKETS_KEPT &&
		   t->n_buckets + t->n_split > SHRINK_RATIO * t->n_objects)
		merge_bucket(t);
}
