/*
 * core/lock/key_map.h - a hash table of entries that the caller allocates.
 *
 * Several entries can have one key.  All zeros is an empty map, and an empty map has no memory.
 */
#ifndef MG_CORE_LOCK_KEY_MAP_H
#define MG_CORE_LOCK_KEY_MAP_H

#include "core/base.h"

/* The first field of an entry */
typedef struct mg_key_entry
{
	struct mg_key_entry *next;
	uint64_t	key;
} mg_key_entry;

typedef struct mg_key_map
{
	mg_key_entry **buckets;
	size_t		n_buckets;		/* a power of two, or 0 */
	size_t		n_entries;
} mg_key_map;

/* Returns the first entry with this key, and the next one with the same key; or NULL. */
extern mg_key_entry *mg_key_map_find(const mg_key_map *map, uint64_t key);
extern mg_key_entry *mg_key_map_next(const mg_key_entry *entry);

/* Adds an entry of this size, which is zero after its first field. */
extern mg_key_entry *mg_key_map_add(mg_key_map *map, uint64_t key, size_t bytes);

/* These free one entry, and all entries. */
extern void mg_key_map_remove(mg_key_map *map, mg_key_entry *entry);
extern void mg_key_map_clear(mg_key_map *map);

#endif							/* MG_CORE_LOCK_KEY_MAP_H */
