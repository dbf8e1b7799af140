/*
 * core/lock/unlocked.c - compares writesets, whose rows may not be locked, with the lock table.
 */
#include "core/lock/table_int.h"

/* A key with the highest strength may be inserted or deleted. */
static uint8_t
mode_of(mg_key_strength strength)
{
	return strength == MG_KEY_UPDATE ? MG_LOCK_ACCESS_EXCLUSIVE :
		(uint8_t) mg_lock_mode_of_row(mg_key_make(0, strength));
}

/* Returns the mode in which a writeset's key uses the scope, or 0 if it does not name it. */
static uint8_t
mode_in_scope(mg_key key, const mg_cache_entry *scope)
{
	if (scope->level == MG_SCOPE_ROW)
		return mg_key_get_hash(key) == scope->name ? mode_of(mg_key_get_strength(key)) : 0;
	for (int strength = MG_KEY_KEY_SHARE; strength <= MG_KEY_UPDATE; strength++)
		if (key == mg_scope_mark(scope->name, (mg_key_strength) strength))
			return mode_of((mg_key_strength) strength);
	return 0;
}

/* A kept row is recalled at once, because the statement's second attempt will request it. */
static bool
is_kept_by_another(mg_lock_table *t, int member, mg_key key, uint64_t request)
{
	bool		is_kept = false;

	for (mg_cache_entry *e = mg_cache_chain(t, mg_key_get_hash(key)); e != NULL; e = e->chain)
	{
		uint8_t		mode = e->member != member ? mode_in_scope(key, e) : 0;

		if (mode == 0)
			continue;
		mg_keep_note_visit(t, e, mode, request);
		if (!mg_lock_is_excluded(mode, e->kept))
			continue;
		if (e->level == MG_SCOPE_ROW)
			mg_cache_recall(t, e);
		is_kept = true;
	}
	return is_kept;
}

static bool
is_locked_by_another(mg_lock_table *t, int member, mg_key key)
{
	return mg_lock_is_wanted(t, mg_lock_object_find(t, MG_LOCK_ROW, mg_key_get_hash(key)), member,
							 mode_of(mg_key_get_strength(key)));
}

/* Is the key the mark of a table in which another member's batch may hold the row? */
static bool
is_batched_by_another(mg_lock_table *t, int member, mg_key key)
{
	for (int strength = MG_KEY_KEY_SHARE; t->n_batch_locks > 0 && strength <= MG_KEY_UPDATE;
		 strength++)
	{
		/* Marking a mark again gives the name. */
		uint64_t	table = mg_key_get_hash(mg_scope_mark(key, (mg_key_strength) strength));
		uint16_t	excluded = mg_lock_conflicts(mode_of((mg_key_strength) strength));

		if (mg_notice_meets_batch(t, member, table, excluded))
			return true;
	}
	return false;
}

/* Is the key the mark of a table whose rows another member has locked by an escalation? */
static bool
is_escalated_by_another(mg_lock_table *t, int member, mg_key key)
{
	for (int strength = MG_KEY_KEY_SHARE; t->n_escalations > 0 && strength <= MG_KEY_UPDATE;
		 strength++)
	{
		/* Marking a mark again gives the name.  An insertion has the mark of an update. */
		uint64_t	table = mg_key_get_hash(mg_scope_mark(key, (mg_key_strength) strength));
		uint16_t	strengths = (uint16_t) (1 << mode_of((mg_key_strength) strength));

		if (strength >= MG_KEY_NO_KEY_UPDATE)
			strengths |= MG_STRENGTH_ADDS;
		if (mg_escalation_excludes(t, member, table, strengths))
			return true;
	}
	return false;
}

bool
mg_lock_table_pass(mg_lock_table *t, int member, const mg_writeset *ws, mg_seqno seqno)
{
	bool		passes = t->plain_open && t->members[member].live;
	uint64_t	request = ++t->clock;

	/* All keys are visited, so that their recalls overlap. */
	for (uint32_t i = 0; i < ws->header.n_keys; i++)
	{
		mg_key		key = mg_writeset_key(ws, i);

		if (is_kept_by_another(t, member, key, request) || is_locked_by_another(t, member, key))
			passes = false;
		passes = passes && !is_batched_by_another(t, member, key);
		passes = passes && !is_escalated_by_another(t, member, key);
	}
	for (uint32_t i = 0; passes && i < ws->header.n_keys; i++)
		t->released_any = *mg_row_released(t, mg_key_get_hash(mg_writeset_key(ws, i))) = seqno;
	return passes;
}
