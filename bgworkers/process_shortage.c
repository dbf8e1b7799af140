/*
 * bgworkers/process_shortage.c - see process_shortage.h.
 *
 * Only the process that has requested a worker can learn that its start has failed, and a delay
 * alone proves nothing on a busy machine.  So when a request stays unanswered, the provider
 * requests a worker of its own, which exits at once.  It repeats that until any worker has started.
 */
#include "postgres.h"

#include <pthread.h>
#include <signal.h>

#include "bgworkers/process_shortage.h"
#include "pg/condition/store.h"
#include "pg/util/clock.h"

#define SUSPECT_AFTER_US	INT64CONST(500000)
#define TEST_AGAIN_US		INT64CONST(1000000)

/* The log has one thread, ZeroMQ has two, and the others are a margin. */
#define TEST_THREADS		6
#define TEST_STACK_BYTES	(256 * 1024)

static struct
{
	MgProcessShortage shortage;
	int64		unanswered_us;	/* the pool's value when that was found */
	MgWorkRequest test;			/* without a handle if none is in progress */
	int64		test_at_us;
}			guard;

static void
raise_condition(const char *detail, const char *remedy)
{
	MgEvidence	evidence = {.detail = detail,.remedy = remedy};

	if (mgrepl_condition_raise(MG_COND_OUT_OF_PROCESSES, evidence))
		ereport(LOG,
				(errmsg("mgrepl: this node is out of processes: %s", detail),
				 errhint("%s", remedy)));
}

static void
clear_condition(void)
{
	if (mgrepl_condition_clear(MG_COND_OUT_OF_PROCESSES))
		ereport(LOG, (errmsg("mgrepl: this node can start processes again")));
}

/* ---- workers ---- */

/* The work pool has already counted this process. */
void
mgrepl_process_test_main(const MgWork *work)
{
}

/* The failed test is an unanswered request too, so this value lasts until a worker starts. */
static void
note_shortage(MgProcessShortage shortage)
{
	guard.shortage = shortage;
	guard.unanswered_us = mgrepl_work_unanswered_since_us();
}

static bool
is_overdue(int64 since_us, int64 now_us)
{
	return since_us != 0 && now_us - since_us >= SUSPECT_AFTER_US;
}

MgProcessShortage
mgrepl_process_shortage_watch(int64 missed_since_us)
{
	static MgWorkKind tester = {.type = "mgrepl probe",.function = "mgrepl_process_test_main"};
	int64		now_us = mgrepl_now_us();
	int64		unanswered_us;

	if (mgrepl_work_take_failure(&guard.test))
		note_shortage(MG_SHORT_OF_PROCESSES);
	unanswered_us = mgrepl_work_unanswered_since_us();
	if (unanswered_us == 0 || unanswered_us != guard.unanswered_us)
		guard.shortage = MG_SHORT_OF_NOTHING;
	if (guard.test.handle == NULL && now_us >= guard.test_at_us &&
		(is_overdue(unanswered_us, now_us) || is_overdue(missed_since_us, now_us)))
	{
		guard.test_at_us = now_us + TEST_AGAIN_US;
		if (mgrepl_work_start_watched((MgWork) {.kind = &tester}, &guard.test) == MG_WORK_REFUSED)
			note_shortage(MG_SHORT_OF_SLOTS);
	}
	switch (guard.shortage)
	{
		case MG_SHORT_OF_NOTHING:
			clear_condition();
			break;
		case MG_SHORT_OF_SLOTS:
			raise_condition("all background worker slots are in use",
							"End other background workers, or increase max_worker_processes and "
							"restart the server.");
			break;
		case MG_SHORT_OF_PROCESSES:
			raise_condition("the postmaster cannot fork, or has too many children",
							MG_WORK_NO_PROCESS_HINT);
			break;
	}
	return guard.shortage;
}

/* ---- threads ---- */

static void *
wait_for_release(void *mutex)
{
	(void) pthread_mutex_lock(mutex);
	(void) pthread_mutex_unlock(mutex);
	return NULL;
}

/* Returns 0 if all test threads could exist at the same time, and otherwise the error. */
static int
try_threads(void)
{
	pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
	pthread_t	threads[TEST_THREADS];
	pthread_attr_t attributes;
	sigset_t	all;
	sigset_t	before;
	int			n = 0;
	int			error = pthread_attr_init(&attributes);

	if (error != 0)
		return error;
	(void) pthread_attr_setstacksize(&attributes, TEST_STACK_BYTES);

	/* The threads inherit this mask, so that none of them runs a signal handler. */
	(void) sigfillset(&all);
	(void) pthread_sigmask(SIG_SETMASK, &all, &before);
	(void) pthread_mutex_lock(&mutex);
	while (n < TEST_THREADS &&
		   (error = pthread_create(&threads[n], &attributes, wait_for_release, &mutex)) == 0)
		n++;
	(void) pthread_mutex_unlock(&mutex);
	while (n > 0)
		(void) pthread_join(threads[--n], NULL);
	(void) pthread_sigmask(SIG_SETMASK, &before, NULL);
	(void) pthread_attr_destroy(&attributes);
	return error;
}

bool
mgrepl_process_shortage_test_threads(void)
{
	int			error = try_threads();
	char		detail[MG_REASON_BYTES_MAX];

	if (error == 0)
	{
		clear_condition();
		return true;
	}
	snprintf(detail, sizeof(detail), "the provider could not start a thread: %s", strerror(error));
	raise_condition(detail,
					"Raise the server's limit on processes (TasksMax= or ulimit -u), or free "
					"memory.");
	return false;
}
