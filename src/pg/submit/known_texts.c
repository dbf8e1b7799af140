/*
 * pg/submit/known_texts.c - see known_texts.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"

#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/known_texts.h"

#define TEXTS_MAX		64
#define MISS_COST		8		/* successes that make up for one miss */
#define DEBT_MAX		(3 * MISS_COST) /* with more, the text waits for current data */

struct MgKnownText
{
	uint64		hash;
	int			debt;
};

static struct
{
	MgKnownText texts[TEXTS_MAX];	/* a ring */
	uint64		n_entered;
}			known;

uint64
mgrepl_last_ddl(void)
{
	uint64		seqno = pg_atomic_read_u64(&mgrepl_shared->statement_at);

	pg_read_barrier();			/* as in mgrepl_order_committed() */
	return seqno;
}

bool
mgrepl_known_texts_exist(void)
{
	return known.n_entered > 0;
}

static uint64
hash_of_text(uint64 last_ddl)
{
	const char *parts[] = {namespace_search_path, debug_query_string};
	uint64		hash = mg_mix64(2 * last_ddl + IsTransactionBlock()) + GetUserId();

	for (size_t i = 0; i < lengthof(parts); i++)
		hash = hash_bytes_extended((const uint8 *) parts[i], (int) strlen(parts[i]), hash);
	return hash;
}

static MgKnownText *
look_up(uint64 hash)
{
	for (MgKnownText *text = known.texts; text < known.texts + TEXTS_MAX; text++)
		if (text->hash == hash)
			return text;
	return NULL;
}

MgKnownText *
mgrepl_known_text_enter(uint64 last_ddl)
{
	uint64		hash = hash_of_text(last_ddl);
	MgKnownText *text = look_up(hash);

	if (text == NULL)
	{
		text = &known.texts[known.n_entered++ % TEXTS_MAX];
		*text = (MgKnownText) {.hash = hash};
	}
	return text;
}

MgKnownText *
mgrepl_known_text_find(uint64 last_ddl)
{
	MgKnownText *text = look_up(hash_of_text(last_ddl));

	if (text == NULL || text->debt > DEBT_MAX || last_ddl > mgrepl_order_committed())
		return NULL;
	return text;
}

void
mgrepl_known_text_note_success(MgKnownText *text)
{
	text->debt = Max(text->debt - 1, 0);
}

void
mgrepl_known_text_note_miss(MgKnownText *text)
{
	text->debt = Min(text->debt + MISS_COST, 2 * DEBT_MAX);
}
