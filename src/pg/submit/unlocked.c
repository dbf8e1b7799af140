/*
 * pg/submit/unlocked.c - see unlocked.h.
 *
 * The wait for current data precedes parse analysis, so only the text can select a stale attempt.
 * A session remembers the texts that have qualified.  Their hash includes the last DDL, the user
 * and the search path, so that an analysis on stale catalogs repeats one that has succeeded.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/inval.h"
#include "utils/portal.h"
#include "utils/timestamp.h"

#include "core/wire.h"
#include "pg/node/format.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry_effects.h"
#include "pg/submit/unlocked.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define HOT_US			2000000 /* after a failed attempt, its rows are locked first */
#define BYTES_MAX		(MG_LIMITS_DRAFT_BYTES / 8)
#define TEXTS_MAX		32
#define MISS_COST		8		/* successes that make up for one failed attempt */
#define DEBT_MAX		(3 * MISS_COST) /* with more, the text waits for current data */

typedef struct KnownText
{
	uint64		hash;
	int			debt;
} KnownText;

static KnownText texts[TEXTS_MAX];
static uint64 n_texts = 0;

static struct
{
	uint64		last_ddl;		/* when it began */
	Oid			relid;
	KnownText  *text;			/* or NULL */
	bool		was_stale;
	int			n_keys;
	int			n_values;
	int			n_reused;
}			attempt;

static mg_key noted_keys[MG_UNLOCKED_KEYS_MAX];
static uint64 noted_tables[MG_UNLOCKED_KEYS_MAX];
static Oid	sequences[MG_UNLOCKED_KEYS_MAX];
static int64 values[MG_UNLOCKED_KEYS_MAX];

static uint64
last_ddl(void)
{
	return pg_atomic_read_u64(&mgrepl_shared->statement_at);
}

/* On a node that cannot commit, a wait gives a clean error, and a writeset an unknown outcome. */
static bool
is_possible(void)
{
	return mgrepl_format_may_write(MG_FORMATS_1_4) &&
		mgrepl_retry_autocommit > 0 && !mgrepl_retry_effects_remain() &&
		mgrepl_confirm != MG_CONFIRM_ALWAYS && !IsolationUsesXactSnapshot() &&
		mgrepl_node_takes_work() && !mgrepl_node_stands_still();
}

static pg_atomic_uint64 *
hot_since(uint64 name)
{
	return &mgrepl_lock_shared->hot_since[mg_mix64(name) % MG_HOT_SLOTS];
}

static bool
is_hot(uint64 name)
{
	int64		age_us = GetCurrentStatementStartTimestamp() -
		(int64) pg_atomic_read_u64(hot_since(name));

	return age_us > -HOT_US && age_us < HOT_US;
}

/* ---- stale attempts ---- */

static KnownText *
find_text(bool adds)
{
	const char *parts[] = {namespace_search_path, debug_query_string};
	uint64		hash = mg_mix64(attempt.last_ddl) + GetUserId();

	for (size_t i = 0; i < lengthof(parts); i++)
		hash = hash_bytes_extended((const uint8 *) parts[i], (int) strlen(parts[i]), hash);
	for (KnownText *text = texts; text < texts + TEXTS_MAX; text++)
		if (text->hash == hash)
			return text;
	if (!adds)
		return NULL;
	texts[n_texts % TEXTS_MAX] = (KnownText) {hash, 0};
	return &texts[n_texts++ % TEXTS_MAX];
}

/* Bind can follow Parse.  But a second attempt would destroy another portal that is bound. */
bool
mgrepl_unlocked_skips_wait(void)
{
	bool		is_first;

	if (n_texts == 0 || mgrepl_xact()->unlocked)
		return mgrepl_xact()->unlocked;
	is_first = mgrepl_xact()->stale ? ThereAreNoReadyPortals() : !mgrepl_xact()->has_read;
	mgrepl_xact()->stale = false;
	if (!is_first || IsTransactionBlock() || (MyXactFlags & XACT_FLAGS_PIPELINING) != 0 ||
		debug_query_string == NULL || mgrepl_sync_wait || !is_possible())
		return false;
	memset(&attempt, 0, sizeof(attempt));
	attempt.last_ddl = last_ddl();
	attempt.text = find_text(false);
	if (attempt.text == NULL || attempt.text->debt > DEBT_MAX ||
		attempt.last_ddl > mgrepl_order_committed())
		return false;
	AcceptInvalidationMessages();
	mgrepl_xact()->stale = true;
	mgrepl_xact()->has_read = mgrepl_xact()->has_waited = true;
	return true;
}

/* ---- the attempt ---- */

bool
mgrepl_unlocked_took_shortcut(void)
{
	return mgrepl_xact()->stale || (mgrepl_xact()->unlocked && attempt.n_keys > 0);
}

void
mgrepl_unlocked_give_up(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: the statement must lock its rows first"),
			 errhint("Retry the transaction.")));
}

/* The next statement on the table would probably get just as far, with other keys. */
void
mgrepl_unlocked_stop(void)
{
	if (mgrepl_xact()->unlocked && attempt.n_keys > 0)
		pg_atomic_write_u64(hot_since(attempt.relid), GetCurrentTimestamp());
	if (mgrepl_unlocked_took_shortcut())
		mgrepl_unlocked_give_up();
	mgrepl_xact()->unlocked = false;
}

void
mgrepl_unlocked_begin(Oid relid, bool by_key)
{
	if (!mgrepl_xact()->stale)
	{
		memset(&attempt, 0, sizeof(attempt));
		attempt.last_ddl = last_ddl();
		attempt.text = by_key ? find_text(true) : NULL;
	}
	attempt.relid = relid;
	mgrepl_xact()->unlocked = true;
	if (!is_possible() || is_hot(relid) || (mgrepl_xact()->stale && !by_key))
		mgrepl_unlocked_stop();
}

bool
mgrepl_unlocked_note_keys(uint64 table, const mg_key *keys, int n)
{
	for (int i = 0; i < n && mgrepl_xact()->unlocked; i++)
		if (attempt.n_keys + n > MG_UNLOCKED_KEYS_MAX || is_hot(mg_key_get_hash(keys[i])))
			mgrepl_unlocked_stop();
	for (int i = 0; i < n && mgrepl_xact()->unlocked; i++)
	{
		noted_tables[attempt.n_keys] = table;
		noted_keys[attempt.n_keys++] = keys[i];
	}
	return mgrepl_xact()->unlocked;
}

void
mgrepl_unlocked_note_value(Oid sequence, int64 value)
{
	if (!mgrepl_xact()->unlocked)
		return;
	if (attempt.n_values < MG_UNLOCKED_KEYS_MAX)
	{
		sequences[attempt.n_values] = sequence;
		values[attempt.n_values++] = value;
	}
	if (attempt.n_values == MG_UNLOCKED_KEYS_MAX)
		mgrepl_unlocked_stop();
}

/* DDL between the attempts may have restarted the sequence. */
bool
mgrepl_unlocked_reuse_value(Oid sequence, int64 *value)
{
	if (!mgrepl_xact()->repeats_unlocked || attempt.n_reused == attempt.n_values ||
		sequences[attempt.n_reused] != sequence || attempt.last_ddl != last_ddl())
		return false;
	*value = values[attempt.n_reused++];
	return true;
}

/* Capture omits a row that was only locked, and a foreign key can name it by another index. */
void
mgrepl_unlocked_finish(void)
{
	if (!mgrepl_xact()->unlocked)
		return;
	if (!mgrepl_capture_pending())
	{
		mgrepl_unlocked_stop();
		return;
	}
	for (int i = 0; i < attempt.n_keys; i++)
	{
		mgrepl_capture_key(noted_keys[i]);
		mgrepl_capture_key(mg_key_make(noted_tables[i], MG_KEY_KEY_SHARE));
	}
	if (attempt.text != NULL && attempt.text->debt > 0)
		attempt.text->debt--;
}

/*
 * Other nodes apply a confirmed or large writeset before the leader checks it.  The leader looks
 * for DDL after last_seen, and this function for DDL before it.
 */
uint8
mgrepl_unlocked_entry_flag(uint64 len, bool is_confirmed)
{
	if (!mgrepl_xact()->unlocked)
		return 0;
	if (len > BYTES_MAX || is_confirmed)
		mgrepl_unlocked_stop();
	if (mgrepl_xact()->stale && attempt.last_ddl != last_ddl())
		mgrepl_unlocked_give_up();
	return mgrepl_unlocked_took_shortcut() ? MG_ENTRY_UNLOCKED : 0;
}

/* ---- the second attempt ---- */

void
mgrepl_unlocked_note_loss(void)
{
	attempt.was_stale = mgrepl_xact()->stale;
	for (int i = 0; i < attempt.n_keys; i++)
		pg_atomic_write_u64(hot_since(mg_key_get_hash(noted_keys[i])), GetCurrentTimestamp());
	if (attempt.text != NULL)
		attempt.text->debt = Min(attempt.text->debt + MISS_COST, 2 * DEBT_MAX);
}

/* This asks for no read lease, which would make all commits of other nodes wait for this one. */
void
mgrepl_unlocked_begin_again(void)
{
	mgrepl_xact()->repeats_unlocked = true;
	if (attempt.was_stale)
		mgrepl_reservation_catch_up(0);
	mgrepl_xact()->has_read = mgrepl_xact()->has_waited = true;
}
