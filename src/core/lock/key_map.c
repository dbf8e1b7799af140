/*
 * core/lock/key_map.c - see key_map.h.
 */
#include "core/lock/key_map.h"

#include "core/keytable.h"

#define BUCKETS_MIN		64

static mg_key_entry **
bucket_of(const mg_key_map *map, uint64_t key)
{
	return &map->buckets[mg_mix64(key) & (map->n_buckets - 1)];
}

static mg_key_entry *
first_with_key(mg_key_entry *entry, uint64_t key)
{
	while (entry != NULL && entry->key != key)
		entry = entry->next;
	return entry;
}

mg_key_entry *
mg_key_map_find(const mg_key_map *map, uint64_t key)
{
	return map->n_entries > 0 ? first_with_key(*bucket_of(map, key), key) : NULL;
}

mg_key_entry *
mg_key_map_next(const mg_key_entry *entry)
{
	return first_with_key(entry->next, entry->key);
}

static void
link_entry(mg_key_map *map, mg_key_entry *entry)
{
	mg_key_entry **bucket = bucket_of(map, entry->key);

	entry->next = *bucket;
	*bucket = entry;
}

static void
grow(mg_key_map *map)
{
	mg_key_entry **old = map->buckets;
	size_t		n_old = map->n_buckets;

	map->n_buckets = n_old == 0 ? BUCKETS_MIN : 4 * n_old;
	map->buckets = (mg_key_entry **) mg_alloc(map->n_buckets * sizeof(mg_key_entry *));
	for (size_t i = 0; i < n_old; i++)
		for (mg_key_entry *entry = old[i], *next; entry != NULL; entry = next)
		{
			next = entry->next;
			link_entry(map, entry);
		}
	mg_free((void *) old);
}

mg_key_entry *
mg_key_map_add(mg_key_map *map, uint64_t key, size_t bytes)
{
	mg_key_entry *entry = mg_alloc(bytes);

	MG_ASSERT(bytes >= sizeof(mg_key_entry) && map->n_entries <= map->n_buckets);
	if (map->n_entries == map->n_buckets)
		grow(map);
	entry->key = key;
	link_entry(map, entry);
	map->n_entries++;
	return entry;
}

void
mg_key_map_remove(mg_key_map *map, mg_key_entry *entry)
{
	mg_key_entry **link = bucket_of(map, entry->key);

	while (*link != NULL && *link != entry)
		link = &(*link)->next;
	MG_ASSERT(*link != NULL);
	*link = entry->next;
	mg_free(entry);
	if (--map->n_entries == 0)
		mg_key_map_clear(map);
}

void
mg_key_map_clear(mg_key_map *map)
{
	for (size_t i = 0; i < map->n_buckets && map->n_entries > 0; i++)
		for (mg_key_entry *entry = map->buckets[i], *next; entry != NULL; entry = next)
		{
			next = entry->next;
			mg_free(entry);
			map->n_entries--;
		}
	MG_ASSERT(map->n_entries == 0);
	mg_free((void *) map->buckets);
	*map = (mg_key_map) {0};
}
