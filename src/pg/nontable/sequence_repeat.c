/*
 * pg/nontable/sequence_repeat.c - see sequence_repeat.h.
 *
 * A later attempt can see transactions that the first did not see.  So old values still follow time
 * only if no other session has drawn a value between them, or after them.
 */
#include "postgres.h"

#include "storage/proc.h"

#include "pg/nontable/sequence_repeat.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/retry.h"
#include "pg/util/compat.h"

#define VALUES_MAX	1024

typedef struct KeptValue
{
	Oid			relid;			/* invalid once the value is discarded */
	Oid			file;
	LocalTransactionId used_in;
	MgDraw		draw;
} KeptValue;

static struct
{
	LocalTransactionId lxid;	/* the latest transaction that has called nextval() */
	int			n;
	int			n_earlier;		/* so many values come from earlier attempts ... */
	int			next;			/* ... and none before this one is still available */
	KeptValue	values[VALUES_MAX];
}			kept;

/* At a transaction's first call, keeps the list only if it comes from the same statement. */
static void
follow_transaction(void)
{
	if (kept.lxid == MgProcLxid(MyProc))
		return;
	if (!mgrepl_retry_repeats(kept.lxid))
		kept.n = 0;
	kept.lxid = MgProcLxid(MyProc);
	kept.n_earlier = kept.n;
	kept.next = 0;
}

static bool
is_available(const KeptValue *value)
{
	return OidIsValid(value->relid) && value->used_in != kept.lxid;
}

static KeptValue *
find_available(Oid relid)
{
	while (kept.next < kept.n_earlier && !is_available(&kept.values[kept.next]))
		kept.next++;
	for (int i = kept.next; i < kept.n_earlier; i++)
		if (kept.values[i].relid == relid && is_available(&kept.values[i]))
			return &kept.values[i];
	return NULL;
}

/* Returns true if the sequence's values from "first" on can be given out now. */
static bool
are_valid(const KeptValue *first, Oid file, bool needs_order)
{
	const MgDraw *last = &first->draw;

	for (const KeptValue *value = first + 1; value < kept.values + kept.n; value++)
	{
		if (value->relid != first->relid)
			continue;
		if (value->draw.generation != last->generation ||
			(needs_order && value->draw.number != last->number + 1))
			return false;
		last = &value->draw;
	}
	return first->file == file && mgrepl_sequence_is_unchanged(first->relid, last, needs_order);
}

bool
mgrepl_sequence_reuse(Oid relid, Oid file, MgDraw *draw)
{
	KeptValue  *value;

	follow_transaction();
	value = find_available(relid);
	if (value == NULL)
		return false;
	if (!are_valid(value, file, draw->needs_order))
	{
		for (int i = 0; i < kept.n; i++)
			if (kept.values[i].relid == relid)
				kept.values[i].relid = InvalidOid;
		return false;
	}
	value->used_in = kept.lxid;
	*draw = value->draw;
	return true;
}

void
mgrepl_sequence_keep(Oid relid, Oid file, const MgDraw *draw)
{
	follow_transaction();
	if (kept.n == VALUES_MAX)
		return;
	kept.values[kept.n++] = (KeptValue) {relid, file, kept.lxid, *draw};
	if (kept.n == VALUES_MAX)
		mgrepl_unlocked_stop();
}
