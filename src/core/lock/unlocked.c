/*
 * core/lock/unlocked.c - checks a writeset whose rows were not locked; see table.h.
 */
#include "core/lock/table_int.h"

static bool
is_locked_by_another(mg_lock_table *t, int member, mg_key key)
{
	uint64_t	hash = mg_key_get_hash(key);
	uint8_t		mode = (uint8_t) mg_lock_mode_of_row(key);
	const mg_lock_object *object = mg_lock_object_find(t, MG_LOCK_ROW, hash);

	if (mode == MG_LOCK_EXCLUSIVE)
		mode = MG_LOCK_ACCESS_EXCLUSIVE;	/* the key may be inserted or deleted */
	if (mg_cache_recall(t, member, hash, mode))
		return true;
	for (const mg_lock *l = object != NULL ? object->first : NULL; l != NULL; l = l->next)
		if (l->locker->member != member && mg_lock_modes_conflict(l->op.mode, mode))
			return true;
	return false;
}

bool
mg_lock_table_pass(mg_lock_table *t, int member, const mg_writeset *ws, mg_seqno seqno)
{
	bool		passes = t->plain_open;

	/* All keys are visited, so that their recalls overlap. */
	for (uint32_t i = 0; i < ws->header.n_keys; i++)
		if (is_locked_by_another(t, member, mg_writeset_key(ws, i)))
			passes = false;
	for (uint32_t i = 0; passes && i < ws->header.n_keys; i++)
	{
		uint64_t	hash = mg_lock_hash(t, MG_LOCK_ROW, mg_key_get_hash(mg_writeset_key(ws, i)));

		t->released_any = t->released[hash % MG_RELEASED_KEYS] = seqno;
	}
	return passes;
}
