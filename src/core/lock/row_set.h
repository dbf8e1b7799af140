/*
 * core/lock/row_set.h - the row locks of one batch, on its own node.
 *
 * The rows have ascending positions, and are removed only from the end.  A row takes 16 bytes.  No
 * call does work in proportion to the size of a set, so the size cannot delay the node's rounds.
 */
#ifndef MG_CORE_LOCK_ROW_SET_H
#define MG_CORE_LOCK_ROW_SET_H

#include "core/lock/op.h"

typedef struct mg_row_segment mg_row_segment;

/* The memory of all sets of a node; all zeros at first */
typedef struct mg_row_store
{
	uint64_t	memory_bytes;	/* in segments that are not mg_long blocks */
	uint64_t	file_bytes;		/* in those that are, which the owner keeps in files */
	mg_row_segment *retired;	/* segments that mg_row_store_sweep() has yet to free */
} mg_row_store;

/* All zeros is an empty set. */
typedef struct mg_row_set
{
	mg_row_segment *newest;
} mg_row_set;

/*
 * Adds a row, whose position must exceed all others.  If the store's memory would exceed
 * "bytes_max", the row goes to an mg_long block.  The first 64 kB of a set are always in memory.
 */
extern void mg_row_set_add(mg_row_set *set, mg_row_store *store, uint32_t position,
						   mg_batch_row row, uint64_t bytes_max);

/* Removes the rows from this position on.  The second function also ends the set. */
extern void mg_row_set_cut(mg_row_set *set, mg_row_store *store, uint32_t position);
extern void mg_row_set_end(mg_row_set *set, mg_row_store *store);

/* Returns false if no row has this position. */
extern bool mg_row_set_get(const mg_row_set *set, uint32_t position, mg_batch_row *row);

/* Finds the lowest position of a row that conflicts with this one.  Returns false if none does. */
extern bool mg_row_set_find(const mg_row_set *set, mg_batch_row row, uint32_t *position);

/* Frees some of the memory of removed rows.  Returns true if more remains. */
extern bool mg_row_store_sweep(mg_row_store *store);

#endif							/* MG_CORE_LOCK_ROW_SET_H */
