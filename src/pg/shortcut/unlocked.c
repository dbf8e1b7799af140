/*
 * pg/shortcut/unlocked.c - see unlocked.h.
 *
 * The wait for current data precedes parse analysis, so only its text can tell that a statement may
 * be stale.  A text is known only for the same user, search path and last DDL.  An analysis on
 * stale catalogs thus repeats one that has succeeded.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"

#include "core/wire.h"
#include "pg/node/counters.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/shortcut/state.h"
#include "pg/shortcut/unlocked.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/open_writeset.h"

#define HOT_US			2000000 /* after a failed attempt, its rows are locked first */
#define BYTES_MAX		(MG_LIMITS_DRAFT_BYTES / 8)
#define TEXTS_MAX		64
#define MISS_COST		8		/* successes that make up for one failed attempt */
#define DEBT_MAX		(3 * MISS_COST) /* with more, the text waits for current data */

typedef struct KnownText
{
	uint64		hash;
	int			debt;
} KnownText;

static struct
{
	KnownText	texts[TEXTS_MAX];	/* a ring of those that have qualified as stale */
	uint64		n_texts;		/* ever entered */

	/* The current attempt */
	KnownText  *text;			/* or NULL */
	uint64		last_ddl;		/* when the text was looked up */
	Oid			relid;
	int			n_keys;
	mg_row_key	keys[MG_UNLOCKED_KEYS_MAX];
}			attempt;

/* ---- known texts ---- */

/* Returns the seqno of the last DDL that this node has begun to commit. */
static uint64
last_ddl(void)
{
	uint64		seqno = pg_atomic_read_u64(&mgrepl_shared->statement_at);

	pg_read_barrier();			/* as in mgrepl_order_committed() */
	return seqno;
}

/* Returns the entry of the client's text.  If there is none, creates one or returns NULL. */
static KnownText *
look_up_text(bool create)
{
	const char *parts[] = {namespace_search_path, debug_query_string};
	uint64		hash;
	KnownText  *text;

	attempt.last_ddl = last_ddl();
	hash = mg_mix64(attempt.last_ddl) + GetUserId();
	for (size_t i = 0; i < lengthof(parts); i++)
		hash = hash_bytes_extended((const uint8 *) parts[i], (int) strlen(parts[i]), hash);
	for (text = attempt.texts; text < attempt.texts + TEXTS_MAX; text++)
		if (text->hash == hash)
			return text;
	if (!create)
		return NULL;
	text = &attempt.texts[attempt.n_texts++ % TEXTS_MAX];
	*text = (KnownText) {.hash = hash};
	return text;
}

bool
mgrepl_unlocked_begin_stale(void)
{
	if (attempt.n_texts == 0 || debug_query_string == NULL)
		return false;
	attempt.text = look_up_text(false);
	if (attempt.text == NULL || attempt.text->debt > DEBT_MAX ||
		attempt.last_ddl > mgrepl_order_committed())
		return false;
	attempt.n_keys = 0;
	mgrepl_statement_shift(MG_ON_KNOWN_TEXT);
	return true;
}

/* ---- the attempt ---- */

bool
mgrepl_unlocked_is_hot(uint64 name)
{
	int64		age_us = GetCurrentStatementStartTimestamp() -
		(int64) pg_atomic_read_u64(mgrepl_lock_hot_since(name));

	return age_us > -HOT_US && age_us < HOT_US;
}

/* pg/lock/lock_request.c marks the tables and prefixes that other nodes keep. */
static bool
is_row_hot(const mg_row_key *row)
{
	mg_key_strength strength = mg_mark_strength_of_row(row);
	uint64		prefix = mg_prefix_name(row->table, row->prefix);

	return mgrepl_unlocked_is_hot(mg_key_get_hash(row->key)) ||
		mgrepl_unlocked_is_hot(mg_scope_mark(row->table, strength)) ||
		(prefix != 0 && mgrepl_unlocked_is_hot(mg_scope_mark(prefix, strength)));
}

void
mgrepl_unlocked_begin(Oid relid, bool by_key)
{
	attempt.relid = relid;
	attempt.n_keys = 0;
	if (!mgrepl_statement_is_stale())
		attempt.text = by_key ? look_up_text(true) : NULL;
	mgrepl_statement_shift(MG_ON_SUITABLE_PLAN);
}

/* The table becomes hot, because the next statement would probably get as far with other keys. */
void
mgrepl_unlocked_stop(void)
{
	if (mgrepl_statement_skips_locks() && attempt.n_keys > 0)
		pg_atomic_write_u64(mgrepl_lock_hot_since(attempt.relid), GetCurrentTimestamp());
	mgrepl_statement_shift(MG_ON_NEED_FOR_LOCKS);
}

bool
mgrepl_unlocked_note_keys(const mg_row_key *keys, int n)
{
	if (!mgrepl_statement_skips_locks())
		return false;
	for (int i = 0; i < n; i++)
		if (attempt.n_keys + n > MG_UNLOCKED_KEYS_MAX || is_row_hot(&keys[i]))
		{
			mgrepl_unlocked_stop();
			return false;
		}
	for (int i = 0; i < n; i++)
		attempt.keys[attempt.n_keys++] = keys[i];
	if (n > 0)
		mgrepl_statement_shift(MG_ON_SKIPPED_LOCK);
	return true;
}

/* Adds a row and its scopes. */
static void
capture_row(const mg_row_key *row)
{
	mg_key_strength strength = mg_mark_strength_of_row(row);

	mgrepl_capture_key(row->key);
	mgrepl_capture_key(mg_scope_mark(row->table, strength));
	if (row->prefix != 0)
		mgrepl_capture_key(mg_scope_mark(mg_prefix_name(row->table, row->prefix), strength));
}

/* Capture omits a row that was only locked, and a foreign key can name it by another index. */
void
mgrepl_unlocked_finish(void)
{
	if (!mgrepl_statement_skips_locks() || !mgrepl_capture_pending())
	{
		mgrepl_unlocked_stop();
		return;
	}
	for (int i = 0; i < attempt.n_keys; i++)
		capture_row(&attempt.keys[i]);
	if (attempt.text != NULL)
		attempt.text->debt = Max(attempt.text->debt - 1, 0);
}

/*
 * Other nodes apply a draft before the leader checks it, so a draft gives up.  The leader looks for
 * DDL after last_seen, and this function for DDL before it.
 */
uint8
mgrepl_unlocked_entry_flag(uint64 len, bool is_draft)
{
	bool		is_stale = mgrepl_statement_is_stale();

	if (!mgrepl_statement_skips_locks() || len > BYTES_MAX || is_draft)
		mgrepl_unlocked_stop();
	if (is_stale && attempt.last_ddl != last_ddl())
		mgrepl_statement_shift(MG_ON_NEED_FOR_LOCKS);
	if (!mgrepl_statement_took_shortcut())
		return 0;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_STALE_STATEMENT, is_stale);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_UNLOCKED_STATEMENT, attempt.n_keys > 0);
	return MG_ENTRY_UNLOCKED;
}

void
mgrepl_unlocked_note_loss(void)
{
	for (int i = 0; i < attempt.n_keys; i++)
		pg_atomic_write_u64(mgrepl_lock_hot_since(mg_key_get_hash(attempt.keys[i].key)),
							GetCurrentTimestamp());
	if (attempt.text != NULL)
		attempt.text->debt = Min(attempt.text->debt + MISS_COST, 2 * DEBT_MAX);
}
