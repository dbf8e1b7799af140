/*
 * core/lock/notice.c - the leader's side of batch locks; batches.h has the members' side.
 *
 * A member with a batch lock gets a notice of each conflicting row lock or batch lock that another
 * member has or wants in the table.  The notice ends with that lock.  The lock is granted only
 * after the answer, which reports the batches that hold the row.
 *
 * A reported row is a granted lock like any other, so waits, NOWAIT, choices and deadlocks need no
 * special case.  It ends with the last notice of its row, because each later request asks again.
 * The leader's work thus depends on the other members' requests, and not on the size of a batch.
 *
 * No member keeps a scope (scope.h) that conflicts with another member's batch lock.
 */
#include "core/lock/table_int.h"

struct mg_notice
{
	mg_notice  *next;			/* of the same lock */
	uint64_t	since;			/* the table's clock when it was sent */
	int			member;			/* the receiver */
	mg_member_id from;			/* the member of the lock */
};

/* A row of which there are notices */
typedef struct asked_row
{
	mg_key_entry entry;
	uint32_t	n_notices;
	mg_list		reports;
} asked_row;

typedef struct report
{
	mg_lock		lock;			/* its tag is the row's position in the batch */
	mg_list		of_row;
	mg_list		of_locker;
} report;

/* Returns the mode in which a row lock or a batch lock holds rows. */
static uint8_t
row_mode(const mg_lock *lock)
{
	return lock->op.kind == MG_LOCK_BATCH ? (uint8_t) lock->op.prefix : lock->op.mode;
}

static bool
is_row(const mg_lock *lock)
{
	return mg_scope_name(&lock->op, MG_SCOPE_ROW) != 0;
}

static const mg_lock_object *
batches_in(const mg_lock_table *t, uint64_t table)
{
	return t->n_batch_locks > 0 ? mg_lock_object_find(t, MG_LOCK_BATCH, table) : NULL;
}

/* Does the class belong to another member, and have a batch lock for one of the modes? */
static bool
class_has_mode(mg_lock_table *t, mg_lock *head, int member, uint16_t modes)
{
	if (head->locker->member == member)
		return false;
	MG_FOR_EACH_IN_CLASS(t, batch, head)
		if (mg_lock_is_excluded(row_mode(batch), modes))
			return true;
	return false;
}

bool
mg_notice_meets_batch(mg_lock_table *t, int member, uint64_t table, uint16_t modes)
{
	const mg_lock_object *batches = batches_in(t, table);

	MG_FOR_EACH_CLASS(t, head, batches)
		if (class_has_mode(t, head, member, modes))
			return true;
	return false;
}

/* ---- reported rows ---- */

static asked_row *
find_asked(const mg_lock_table *t, uint64_t key)
{
	return (asked_row *) mg_key_map_find(&t->asked_rows, key);
}

static void
end_report(mg_lock_table *t, report *r)
{
	MG_ASSERT(r->lock.granted && r->lock.notices == NULL && r->lock.holes == NULL);
	mg_list_leave(&r->of_row);
	mg_list_leave(&r->of_locker);
	mg_lock_dequeue(t, &r->lock);
	t->steps += MG_STEPS_PER_LOCK;
	mg_free(r);
}

uint16_t
mg_notice_reported_modes(mg_lock_table *t, const mg_locker *locker, uint64_t key)
{
	const asked_row *row = mg_list_is_empty(&locker->reports) ? NULL : find_asked(t, key);
	uint16_t	modes = 0;

	if (row == NULL)
		return 0;
	for (mg_list *link = row->reports.next; link != &row->reports; link = link->next, t->steps++)
	{
		const mg_lock *lock = &MG_LIST_ITEM(report, of_row, link)->lock;

		if (lock->locker == locker)
			modes |= 1 << lock->op.mode;
	}
	return modes;
}

const mg_lock *
mg_notice_next_report(const mg_locker *locker, const mg_lock *after)
{
	mg_list    *link = after != NULL ? ((const report *) after)->of_locker.next :
		locker->reports.next;

	return link != &locker->reports ? &MG_LIST_ITEM(report, of_locker, link)->lock : NULL;
}

static bool
take_report(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op)
{
	asked_row  *row = find_asked(t, op->key);
	mg_lock    *awaited = mg_locker_awaited(locker);
	report	   *r;

	if (op->kind != MG_LOCK_ROW || op->mode == 0 || op->flags != 0)
		return false;
	if (row == NULL || (mg_notice_reported_modes(t, locker, op->key) >> op->mode & 1) != 0)
		return true;
	r = mg_alloc(sizeof(report));
	r->lock.op = *op;
	r->lock.locker = locker;
	r->lock.granted = true;
	mg_list_append(&row->reports, &r->of_row);
	mg_list_append(&locker->reports, &r->of_locker);
	mg_lock_enqueue(t, &r->lock);
	locker->has_moved = true;

	/* The batch may have requested the row again, and a holder does not queue for its own row. */
	if (awaited != NULL && awaited->object == r->lock.object && awaited->held == 0)
		mg_lock_let_pass(t, awaited);
	return true;
}

/* Ends the locker's reported rows from this position on.  Later grants of them cover "seqno". */
static void
cut_reports(mg_lock_table *t, mg_locker *locker, uint64_t position, mg_seqno seqno)
{
	for (mg_list *link = locker->reports.next, *next; link != &locker->reports; link = next)
	{
		report	   *r = MG_LIST_ITEM(report, of_locker, link);
		mg_seqno   *released = mg_row_released(t, r->lock.op.key);

		next = link->next;
		t->steps++;
		if (r->lock.op.tag < position)
			continue;
		*released = mg_max_seqno(*released, seqno);
		end_report(t, r);
	}
}

bool
mg_notice_take(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op)
{
	if (op->type == MG_LOCK_REPORT)
		return take_report(t, locker, op);
	if (op->type == MG_LOCK_CUT)
		cut_reports(t, locker, op->tag, 0);
	else
	{
		t->members[locker->member].noted = op->tag;
		mg_wake_all(t, &t->on_answer);
	}
	return true;
}

/* ---- notices ---- */

/* A notice ends with its receiver's session. */
static bool
is_valid(const mg_lock_table *t, const mg_notice *notice)
{
	return t->members[notice->member].live && notice->since > t->members[notice->member].admitted;
}

static void
send_notice(mg_lock_table *t, mg_lock_op_type type, const mg_lock *lock, const mg_notice *notice)
{
	MG_ASSERT(is_valid(t, notice));
	t->steps += MG_STEPS_PER_LOCK;
	t->send(t->arg, notice->member, &(mg_lock_op) {
		.type = (uint8_t) type,.kind = lock->op.kind,.mode = row_mode(lock),.key = lock->op.key,
		.table = lock->op.table,.pid = notice->from,.tag = notice->since,.value = t->released_any
	});
}

static void
count_asked(mg_lock_table *t, uint64_t key)
{
	asked_row  *row = find_asked(t, key);

	if (row == NULL)
	{
		row = (asked_row *) mg_key_map_add(&t->asked_rows, key, sizeof(asked_row));
		mg_list_init(&row->reports);
	}
	row->n_notices++;
}

static void
uncount_asked(mg_lock_table *t, uint64_t key)
{
	asked_row  *row = find_asked(t, key);

	MG_ASSERT(row != NULL && row->n_notices > 0);
	if (--row->n_notices > 0)
		return;
	while (!mg_list_is_empty(&row->reports))
		end_report(t, MG_LIST_ITEM(report, of_row, row->reports.next));
	mg_key_map_remove(&t->asked_rows, &row->entry);
}

/*
 * Sends the member a notice of the lock, unless it has one.  Returns true if it has answered, or
 * has lost its session and thus its locks.
 */
static bool
notify(mg_lock_table *t, mg_lock *lock, int member)
{
	mg_notice  *notice = lock->notices;

	MG_ASSERT(member != lock->locker->member);
	if (!t->members[member].live)
		return true;
	while (notice != NULL && notice->member != member)
		notice = notice->next;
	if (notice == NULL)
	{
		notice = mg_alloc(sizeof(mg_notice));
		*notice = (mg_notice) {lock->notices, 0, member, t->members[lock->locker->member].id};
		lock->notices = notice;
		if (lock->op.kind == MG_LOCK_ROW)
			count_asked(t, lock->op.key);
	}
	if (!is_valid(t, notice))
	{
		notice->since = ++t->clock;
		send_notice(t, MG_LOCK_NOTICE, lock, notice);
	}
	return t->members[member].noted >= notice->since;
}

/* All batch locks of a locker end together, so the first one takes the reported rows along. */
void
mg_notice_end(mg_lock_table *t, mg_lock *lock)
{
	if (lock->op.kind == MG_LOCK_BATCH && lock->granted)
		cut_reports(t, lock->locker, 0, mg_table_state_of(t, lock->op.table)->released);
	while (lock->notices != NULL)
	{
		mg_notice  *notice = lock->notices;

		if (is_valid(t, notice))
			send_notice(t, MG_LOCK_NOTICE_END, lock, notice);
		if (lock->op.kind == MG_LOCK_ROW)
			uncount_asked(t, lock->op.key);
		lock->notices = notice->next;
		mg_free(notice);
	}
}

/* Notifies the members whose batches conflict with the lock.  Returns true if all have answered. */
static bool
notify_batches(mg_lock_table *t, mg_lock *lock)
{
	const mg_lock_object *batches = batches_in(t, lock->op.table);
	uint16_t	excluded = mg_lock_conflicts(row_mode(lock));
	bool		are_answered = true;

	MG_FOR_EACH_CLASS(t, head, batches)
	{
		if (!class_has_mode(t, head, lock->locker->member, excluded))
			continue;
		are_answered = notify(t, lock, head->locker->member) && are_answered;
		if (lock->op.kind == MG_LOCK_ROW)
			lock->locker->visits = mg_scope_mark(lock->op.table,
												 mg_mark_strength_of_lock(&lock->op));
	}
	return are_answered;
}

/* ---- a new batch lock ---- */

/* Recalls the conflicting scopes of other members.  Returns true if none remains. */
static bool
recall_scopes(mg_lock_table *t, const mg_lock *batch)
{
	uint8_t		mode = row_mode(batch);
	bool		is_clear = true;

	MG_ASSERT(batch->op.kind == MG_LOCK_BATCH);
	for (mg_cache_entry *e = mg_cache_chain(t, batch->op.table); e != NULL; e = e->chain)
	{
		if (e->name != batch->op.table || e->member == batch->locker->member)
			continue;
		if (mg_lock_is_excluded(mode, e->kept))
			mg_cache_recall(t, e);
		if (mg_lock_is_excluded(mode, e->kept_inside))
		{
			mg_cache_recall_inside(t, e, mode);
			t->steps += e->inner.n;
		}
		is_clear = is_clear && !mg_lock_is_excluded(mode, e->kept | e->kept_inside);
	}
	return is_clear;
}

static void
notify_of_locker(mg_lock_table *t, const mg_locker *other, const mg_lock *batch)
{
	for (uint32_t i = 0; i < other->n; i++, t->steps++)
	{
		mg_lock    *lock = other->locks[i];

		if (lock->op.table == batch->op.table && (lock->op.kind == MG_LOCK_BATCH || is_row(lock)) &&
			mg_lock_modes_conflict(row_mode(lock), row_mode(batch)))
			(void) notify(t, lock, batch->locker->member);
	}
}

/*
 * Notifies the batch's member of the locks that other members have already.  Later locks do that
 * themselves.  Returns false if it pauses until that member has answered a probe, which bounds both
 * the round and the member's queue.
 */
static bool
notify_of_earlier_locks(mg_lock_table *t, const mg_lock *batch)
{
	mg_notice_scan *scan = &batch->locker->scan;
	int			own = batch->locker->member;
	uint64_t	end = t->steps + MG_LOCK_ROUND_STEPS;

	/* Later locks find the batch lock only if it is in its object. */
	MG_ASSERT(batch->object != NULL && !batch->granted);
	if (scan->since != batch->since)
		*scan = (mg_notice_scan) {.since = batch->since};
	if (scan->paused != 0 && !mg_member_is_probed(t, own, scan->paused))
		return false;
	for (; scan->member < MG_LOCK_MEMBERS; scan->member++, scan->slot = 0)
	{
		const mg_lock_member *m = &t->members[scan->member];

		for (; scan->member != own && m->n_locks > 0 && scan->slot < m->n_lockers; scan->slot++)
		{
			if (++t->steps > end)
			{
				scan->paused = ++t->clock;
				(void) mg_member_is_probed(t, own, scan->paused);
				return false;
			}
			if (m->lockers[scan->slot] != NULL)
				notify_of_locker(t, m->lockers[scan->slot], batch);
		}
	}
	return true;
}

/*
 * A claimed batch lock only protects the rows that it has.  Its session requests another one before
 * it adds more, so it needs no notices of earlier locks.
 */
bool
mg_notice_visit(mg_lock_table *t, mg_lock *lock)
{
	bool		is_clear;

	if (t->n_batch_locks == 0 ||
		!(lock->op.kind == MG_LOCK_BATCH ? lock->object != NULL : is_row(lock)))
		return true;
	is_clear = notify_batches(t, lock);
	if (lock->op.kind != MG_LOCK_BATCH)
		return is_clear;
	is_clear = recall_scopes(t, lock) && is_clear;
	return (lock->granted || notify_of_earlier_locks(t, lock)) && is_clear;
}
