/*
 * pg/submit/unlocked.c - see unlocked.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/inval.h"
#include "utils/timestamp.h"

#include "core/wire.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/portal.h"
#include "pg/submit/known_texts.h"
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

static struct
{
	uint64		last_ddl;		/* when it began */
	Oid			relid;
	MgKnownText *text;			/* or NULL */
	bool		was_stale;
	int			n_keys;
	int			n_values;
	int			n_reused;
}			attempt;

static mg_row_key noted_keys[MG_UNLOCKED_KEYS_MAX];
static Oid	sequences[MG_UNLOCKED_KEYS_MAX];
static int64 values[MG_UNLOCKED_KEYS_MAX];

/* On a node that cannot commit, a wait gives a clean error, and a writeset an unknown outcome. */
static bool
is_possible(void)
{
	return mgrepl_retry_autocommit > 0 && !mgrepl_retry_effects_remain() &&
		mgrepl_confirm != MG_CONFIRM_ALWAYS && !IsolationUsesXactSnapshot() &&
		mgrepl_node_takes_work() && !mgrepl_node_stands_still();
}

static bool
is_hot(uint64 name)
{
	int64		age_us = GetCurrentStatementStartTimestamp() -
		(int64) pg_atomic_read_u64(mgrepl_lock_hot_since(name));

	return age_us > -HOT_US && age_us < HOT_US;
}

/* ---- stale attempts ---- */

/* Bind can follow Parse.  But a second attempt would destroy another portal that is bound. */
bool
mgrepl_unlocked_skips_wait(void)
{
	bool		is_first;

	if (!mgrepl_known_texts_exist() || mgrepl_xact()->unlocked)
		return mgrepl_xact()->unlocked;
	is_first = mgrepl_xact()->stale ? !mgrepl_portal_any_ready() : !mgrepl_xact()->has_read;
	mgrepl_xact()->stale = false;
	if (!is_first || IsTransactionBlock() || (MyXactFlags & XACT_FLAGS_PIPELINING) != 0 ||
		debug_query_string == NULL || mgrepl_sync_wait || !is_possible())
		return false;
	memset(&attempt, 0, sizeof(attempt));
	attempt.last_ddl = mgrepl_last_ddl();
	attempt.text = mgrepl_known_text_find(attempt.last_ddl);
	if (attempt.text == NULL)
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
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

/* The next statement on the table would probably get just as far, with other keys. */
void
mgrepl_unlocked_stop(void)
{
	if (mgrepl_xact()->unlocked && attempt.n_keys > 0)
		pg_atomic_write_u64(mgrepl_lock_hot_since(attempt.relid), GetCurrentTimestamp());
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
		attempt.last_ddl = mgrepl_last_ddl();
		attempt.text = by_key ? mgrepl_known_text_enter(attempt.last_ddl) : NULL;
	}
	attempt.relid = relid;
	mgrepl_xact()->unlocked = true;
	if (!is_possible() || is_hot(relid) || (mgrepl_xact()->stale && !by_key))
		mgrepl_unlocked_stop();
}

/* pg/lock/lock_request.c marks the tables and prefixes that other nodes keep. */
static bool
is_row_hot(const mg_row_key *row)
{
	mg_key_strength strength = mg_mark_strength_of_row(row);
	uint64		prefix = mg_prefix_name(row->table, row->prefix);

	return is_hot(mg_key_get_hash(row->key)) || is_hot(mg_scope_mark(row->table, strength)) ||
		(prefix != 0 && is_hot(mg_scope_mark(prefix, strength)));
}

bool
mgrepl_unlocked_note_keys(const mg_row_key *keys, int n)
{
	for (int i = 0; i < n && mgrepl_xact()->unlocked; i++)
		if (attempt.n_keys + n > MG_UNLOCKED_KEYS_MAX || is_row_hot(&keys[i]))
			mgrepl_unlocked_stop();
	for (int i = 0; i < n && mgrepl_xact()->unlocked; i++)
		noted_keys[attempt.n_keys++] = keys[i];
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
		sequences[attempt.n_reused] != sequence || attempt.last_ddl != mgrepl_last_ddl())
		return false;
	*value = values[attempt.n_reused++];
	return true;
}

/*
 * Adds a row and its scopes.  A leader of release 1.5 looks for the table's own key instead, if it
 * did not know this node's release when it opened the lock session.
 */
static void
capture_row(const mg_row_key *row)
{
	mg_key_strength strength = mg_mark_strength_of_row(row);

	mgrepl_capture_key(row->key);
	mgrepl_capture_key(mg_key_make(row->table, MG_KEY_KEY_SHARE));
	mgrepl_capture_key(mg_scope_mark(row->table, strength));
	if (row->prefix != 0)
		mgrepl_capture_key(mg_scope_mark(mg_prefix_name(row->table, row->prefix), strength));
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
		capture_row(&noted_keys[i]);
	if (attempt.text != NULL)
		mgrepl_known_text_note_success(attempt.text);
}

/*
 * Other nodes apply a draft before the leader checks it.  The leader looks
 * for DDL after last_seen, and this function for DDL before it.
 */
uint8
mgrepl_unlocked_entry_flag(uint64 len, bool is_draft)
{
	if (!mgrepl_xact()->unlocked)
		return 0;
	if (len > BYTES_MAX || is_draft)
		mgrepl_unlocked_stop();
	if (mgrepl_xact()->stale && attempt.last_ddl != mgrepl_last_ddl())
		mgrepl_unlocked_give_up();
	if (mgrepl_xact()->stale)
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_STALE_STATEMENT, 1);
	if (attempt.n_keys > 0)
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_UNLOCKED_STATEMENT, 1);
	return mgrepl_unlocked_took_shortcut() ? MG_ENTRY_UNLOCKED : 0;
}

/* ---- the second attempt ---- */

void
mgrepl_unlocked_note_loss(void)
{
	attempt.was_stale = mgrepl_xact()->stale;
	for (int i = 0; i < attempt.n_keys; i++)
		pg_atomic_write_u64(mgrepl_lock_hot_since(mg_key_get_hash(noted_keys[i].key)),
							GetCurrentTimestamp());
	if (attempt.text != NULL)
		mgrepl_known_text_note_miss(attempt.text);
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
