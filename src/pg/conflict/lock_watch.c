/*
 * pg/conflict/lock_watch.c - see lock_watch.h.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/timestamp.h"

#include "pg/conflict/lock_wait.h"
#include "pg/conflict/lock_watch.h"
#include "pg/node/upgrade.h"
#include "pg/util/compat.h"

#define US_PER_MS		INT64CONST(1000)
#define ASK_AGAIN_MS	1000
#define LOST_MS			5000	/* a new leader does not answer the questions to the old one */

mg_lock_op
mgrepl_lock_question(uint64 request_tag, bool with_others)
{
	MgLockSlot *slot = &mgrepl_lock_slots[MgMyProcno()];
	mg_lock_op	question = {.type = MG_LOCK_EXPLAIN,.key = request_tag,.value = with_others};

	SpinLockAcquire(&slot->mutex);
	question.tag = ++slot->explanation.tag;
	slot->explanation.is_complete = false;
	slot->explanation.n = 0;
	SpinLockRelease(&slot->mutex);
	return question;
}

bool
mgrepl_lock_read_explanation(MgLockExplanation *to)
{
	MgLockSlot *slot = &mgrepl_lock_slots[MgMyProcno()];

	SpinLockAcquire(&slot->mutex);
	to->is_complete = slot->explanation.is_complete;
	if (to->is_complete)
		*to = slot->explanation;
	SpinLockRelease(&slot->mutex);
	return to->is_complete;
}

/* Returns when the message of log_lock_waits is due. */
static int64
log_time(const MgLockWatch *watch)
{
	return log_lock_waits && !watch->has_logged ?
		watch->start_us + DeadlockTimeout * US_PER_MS : PG_INT64_MAX;
}

static void
show_blocked(MgLockWatch *watch, const MgLockExplanation *answer, int64 now_us)
{
	const mg_lock_op *lock = &answer->parties[0];
	TimestampTz since = watch->wait.since != 0 ? watch->wait.since :
		GetCurrentTimestamp() - (now_us - watch->start_us);

	if (lock->key != watch->awaited.key || lock->mode != watch->awaited.mode)
		watch->wait = mgrepl_lock_wait_of_party(lock);
	watch->awaited = *lock;
	watch->wait.since = since;
	mgrepl_lock_wait_show(&watch->wait);
	if (watch->asks_for_log)
	{
		mgrepl_lock_wait_log_waiting(&watch->wait, answer->parties + 1, (int) answer->n - 1);
		watch->has_logged = true;
	}
}

/* A request that is not blocked yet asks again when its age has doubled, to be shown early. */
static void
take_answer(MgLockWatch *watch, const MgLockExplanation *answer, int64 now_us)
{
	int64		pause_us = ASK_AGAIN_MS * US_PER_MS;

	if (answer->cause == MG_LOCK_CAUSE_BLOCKED && answer->n > 0)
		show_blocked(watch, answer, now_us);
	else
	{
		mgrepl_lock_wait_hide();
		pause_us = Min(pause_us, now_us - watch->start_us);
	}
	watch->is_asking = false;
	watch->ask_us = now_us + pause_us;
	if (!watch->asks_for_log)
		watch->ask_us = Min(watch->ask_us, log_time(watch));
}

bool
mgrepl_lock_watch(MgLockWatch *watch, int64 now_us, mg_lock_op *question)
{
	MgLockExplanation answer;

	if (watch->ask_us == 0)
		watch->ask_us = watch->start_us + Min(DeadlockTimeout, MG_LOCK_WAIT_SHOWN_MS) * US_PER_MS;
	if (watch->is_asking && mgrepl_lock_read_explanation(&answer))
		take_answer(watch, &answer, now_us);
	if (now_us < watch->ask_us)
		return false;
	watch->ask_us = now_us + LOST_MS * US_PER_MS;
	watch->is_asking = mgrepl_upgrade_has_switched();
	watch->asks_for_log = now_us >= log_time(watch);
	if (watch->is_asking)
		*question = mgrepl_lock_question(watch->request_tag, watch->asks_for_log);
	return watch->is_asking;
}

void
mgrepl_lock_watch_end(const MgLockWatch *watch, bool is_granted)
{
	mgrepl_lock_wait_hide();
	if (watch->has_logged && is_granted)
		mgrepl_lock_wait_log_acquired(&watch->wait);
}
