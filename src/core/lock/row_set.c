/*
 * core/lock/row_set.c - see row_set.h.
 *
 * A set is a list of segments of growing size, so that nothing is ever rehashed.  A segment has an
 * array of rows and an open-addressing index into it.  Only the newest segment is written, which
 * bounds the dirty pages of a set that is in files.
 *
 * A cut leaves the index alone.  A search compares the row that a slot leads to, so an outdated
 * slot is harmless.  It still counts as used, which keeps half of the index empty.
 */
#include "core/lock/row_set.h"

#include "core/keytable.h"

#define SEGMENT_ROWS_MIN	4096u
#define SEGMENT_ROWS_MAX	(1u << 20)
#define GROWTH				4
#define SLOTS_PER_ROW		2
#define ROW_BYTES			(sizeof(mg_batch_row) + SLOTS_PER_ROW * sizeof(uint32_t))

_Static_assert((SEGMENT_ROWS_MIN & (SEGMENT_ROWS_MIN - 1)) == 0 && (GROWTH & (GROWTH - 1)) == 0 &&
			   (SEGMENT_ROWS_MAX & (SEGMENT_ROWS_MAX - 1)) == 0, "slots are computed with a mask");
_Static_assert(SLOTS_PER_ROW > 1, "each search ends at an empty slot");

struct mg_row_segment
{
	mg_row_segment *older;
	uint32_t	first;			/* position of rows[0] */
	uint32_t	n_rows;
	uint32_t	n_used;			/* slots of the index that are not 0 */
	uint32_t	cap;			/* limit for both numbers; a power of two */
	bool		is_long;		/* "rows" is an mg_long block */
	mg_batch_row *rows;
	uint32_t   *index;			/* follows the rows; 1 + the offset of a row, or 0 */
};

static uint64_t
bytes_of(const mg_row_segment *segment)
{
	return (uint64_t) segment->cap * ROW_BYTES;
}

static uint32_t
home_slot(const mg_row_segment *segment, mg_batch_row row)
{
	return (uint32_t) mg_mix64(mg_batch_row_name(row)) & (SLOTS_PER_ROW * segment->cap - 1);
}

static uint32_t
next_slot(const mg_row_segment *segment, uint32_t slot)
{
	return (slot + 1) & (SLOTS_PER_ROW * segment->cap - 1);
}

/* ---- adding ---- */

static bool
has_room(const mg_row_segment *segment, uint32_t position)
{
	return segment != NULL && position - segment->first == segment->n_rows &&
		segment->n_rows < segment->cap && segment->n_used < segment->cap;
}

static void
add_segment(mg_row_set *set, mg_row_store *store, uint32_t position, uint64_t bytes_max)
{
	mg_row_segment *older = set->newest;
	mg_row_segment *segment = mg_alloc(sizeof(mg_row_segment));

	MG_ASSERT(older == NULL || position >= older->first + older->n_rows);
	segment->older = older;
	segment->first = position;
	segment->cap = older == NULL ? SEGMENT_ROWS_MIN : GROWTH * older->cap;
	if (segment->cap > SEGMENT_ROWS_MAX)
		segment->cap = SEGMENT_ROWS_MAX;
	segment->is_long = older != NULL && store->memory_bytes + bytes_of(segment) > bytes_max;
	segment->rows = segment->is_long ? mg_long.alloc(bytes_of(segment), true) :
		mg_alloc(bytes_of(segment));
	segment->index = (uint32_t *) (segment->rows + segment->cap);
	if (segment->is_long)
		memset(segment->index, 0, (size_t) segment->cap * SLOTS_PER_ROW * sizeof(uint32_t));
	*(segment->is_long ? &store->file_bytes : &store->memory_bytes) += bytes_of(segment);
	set->newest = segment;
}

/* A repeated row gets no slot, because the earlier one outlasts it. */
void
mg_row_set_add(mg_row_set *set, mg_row_store *store, uint32_t position, mg_batch_row row,
			   uint64_t bytes_max)
{
	mg_row_segment *segment;
	uint32_t	slot;

	MG_ASSERT(position < MG_BATCH_ROWS_MAX);
	if (!has_room(set->newest, position))
		add_segment(set, store, position, bytes_max);
	segment = set->newest;
	segment->rows[segment->n_rows++] = row;
	for (slot = home_slot(segment, row); segment->index[slot] != 0; slot = next_slot(segment, slot))
		if (segment->index[slot] <= segment->n_rows &&
			segment->rows[segment->index[slot] - 1] == row)
			return;
	segment->index[slot] = segment->n_rows;
	segment->n_used++;
}

/* ---- removing ---- */

static void
retire_newest(mg_row_set *set, mg_row_store *store)
{
	mg_row_segment *segment = set->newest;

	set->newest = segment->older;
	segment->older = store->retired;
	store->retired = segment;
}

void
mg_row_set_cut(mg_row_set *set, mg_row_store *store, uint32_t position)
{
	while (set->newest != NULL && set->newest->first > position)
		retire_newest(set, store);
	if (set->newest != NULL && set->newest->n_rows > position - set->newest->first)
		set->newest->n_rows = position - set->newest->first;

	/* An emptied segment is used again, unless outdated slots have filled its index. */
	if (set->newest != NULL && set->newest->n_rows == 0 && !has_room(set->newest, position))
		retire_newest(set, store);
	MG_ASSERT(set->newest == NULL || set->newest->first + set->newest->n_rows <= position);
}

void
mg_row_set_end(mg_row_set *set, mg_row_store *store)
{
	while (set->newest != NULL)
		retire_newest(set, store);
}

bool
mg_row_store_sweep(mg_row_store *store)
{
	for (uint32_t n_freed = 0; store->retired != NULL && n_freed < SEGMENT_ROWS_MAX;)
	{
		mg_row_segment *segment = store->retired;
		uint64_t   *bytes = segment->is_long ? &store->file_bytes : &store->memory_bytes;

		MG_ASSERT(*bytes >= bytes_of(segment));
		store->retired = segment->older;
		n_freed += segment->cap;
		*bytes -= bytes_of(segment);
		if (segment->is_long)
			(void) mg_long.cut(segment->rows, bytes_of(segment), 0);
		else
			mg_free(segment->rows);
		mg_free(segment);
	}
	return store->retired != NULL;
}

/* ---- searching ---- */

bool
mg_row_set_get(const mg_row_set *set, uint32_t position, mg_batch_row *row)
{
	const mg_row_segment *segment = set->newest;

	while (segment != NULL && segment->first > position)
		segment = segment->older;
	if (segment == NULL || position - segment->first >= segment->n_rows)
		return false;
	*row = segment->rows[position - segment->first];
	return true;
}

bool
mg_row_set_find(const mg_row_set *set, mg_batch_row row, uint32_t *position)
{
	*position = UINT32_MAX;
	for (const mg_row_segment *segment = set->newest; segment != NULL; segment = segment->older)
		for (uint32_t slot = home_slot(segment, row); segment->index[slot] != 0;
			 slot = next_slot(segment, slot))
		{
			uint32_t	offset = segment->index[slot] - 1;

			if (offset < segment->n_rows && segment->first + offset < *position &&
				mg_batch_rows_conflict(segment->rows[offset], row))
				*position = segment->first + offset;
		}
	return *position != UINT32_MAX;
}
