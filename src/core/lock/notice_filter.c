/*
 * core/lock/notice_filter.c - see notice_filter.h.
 *
 * A cell holds the number of its notices and the sum of their fingerprints in one word.  A cell
 * with a single notice thus names its key.  Tables have cells of their own, because a wrong answer
 * for a table would concern each row of a batch.  The totals spare a batch without rivals a cache
 * miss for each row.
 */
#include "core/lock/notice_filter.h"

#include "core/keytable.h"

#define COUNT_BITS		24
#define COUNT_MASK		((UINT64_C(1) << COUNT_BITS) - 1)
#define TABLE_CELLS		1024

typedef struct filter_cell
{
	_Atomic uint64_t sum;
	_Atomic mg_seqno after;		/* written before "sum" falls */
} filter_cell;

struct mg_notice_filter
{
	_Atomic uint32_t generation;
	uint32_t	n_cells;		/* for rows; they follow those for tables */
	filter_cell totals;			/* "sum" only counts the notices */
	filter_cell cells[];
};

size_t
mg_notice_filter_size(uint32_t n_cells)
{
	return sizeof(mg_notice_filter) + (TABLE_CELLS + (size_t) n_cells) * sizeof(filter_cell);
}

mg_notice_filter *
mg_notice_filter_init(void *memory, uint32_t n_cells)
{
	mg_notice_filter *filter = memset(memory, 0, mg_notice_filter_size(n_cells));

	MG_ASSERT(n_cells > 0 && (n_cells & (n_cells - 1)) == 0);
	filter->n_cells = n_cells;
	return filter;
}

/* The position uses the bits of the hash that the fingerprint omits. */
static uint32_t
position_of(const mg_notice_filter *filter, bool is_table, uint64_t hash)
{
	uint32_t	high = (uint32_t) (hash >> (64 - COUNT_BITS));

	return is_table ? high % TABLE_CELLS : TABLE_CELLS + (high & (filter->n_cells - 1));
}

static uint64_t
summand_of(uint64_t hash)
{
	return hash << COUNT_BITS | 1;
}

/* The generation changes first, so that no session relies on a cell that has been cleared. */
void
mg_notice_filter_reset(mg_notice_filter *filter)
{
	filter->generation++;
	for (filter_cell *c = filter->cells; c < filter->cells + TABLE_CELLS + filter->n_cells; c++)
		if (c->sum != 0 || c->after != 0)
		{
			c->after = 0;
			c->sum = 0;
		}
	filter->totals.after = 0;
	filter->totals.sum = 0;
}

void
mg_notice_filter_apply(mg_notice_filter *filter, const mg_lock_op *op)
{
	uint64_t	hash = mg_mix64(op->key);
	filter_cell *cell = &filter->cells[position_of(filter, op->kind == MG_LOCK_BATCH, hash)];

	if (op->type == MG_LOCK_NOTICE)
	{
		filter->totals.sum++;
		cell->sum += summand_of(hash);
	}
	else
	{
		MG_ASSERT(op->type == MG_LOCK_NOTICE_END);
		cell->after = mg_max_seqno(cell->after, op->value);
		cell->sum -= summand_of(hash);
		filter->totals.after = mg_max_seqno(filter->totals.after, op->value);
		MG_ASSERT(filter->totals.sum > 0);
		filter->totals.sum--;
	}
}

static inline bool
is_clear(const mg_notice_filter *filter, bool is_table, uint64_t key, mg_seqno *after)
{
	uint64_t	hash = mg_mix64(key);
	const filter_cell *cell = &filter->cells[position_of(filter, is_table, hash)];
	uint64_t	sum = cell->sum;

	*after = mg_max_seqno(*after, cell->after);
	return sum == 0 || ((sum & COUNT_MASK) == 1 && sum != summand_of(hash));
}

bool
mg_notice_filter_allows(const mg_notice_filter *filter, uint64_t table, uint64_t key,
						mg_seqno *after)
{
	bool		has_no_rival;

	if (filter->totals.sum == 0 && filter->totals.after <= *after)
		return true;
	has_no_rival = is_clear(filter, true, table, after);
	return is_clear(filter, false, key, after) && has_no_rival;
}

uint32_t
mg_notice_filter_generation(const mg_notice_filter *filter)
{
	return filter->generation;
}
