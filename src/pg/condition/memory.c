/*
 * pg/condition/memory.c - see memory.h.
 *
 * The condition expires instead of being cleared, because the worker that has failed may be gone.
 * Workers retry at least once a second, so it holds for as long as they fail.
 */
#include "postgres.h"

#include <dlfcn.h>
#include <unistd.h>

#include "storage/ipc.h"

#include "core/base.h"
#include "host/os/thread_memory.h"
#include "pg/condition/memory.h"
#include "pg/condition/tests.h"
#include "pg/node/error_policy.h"
#include "pg/node/shmem.h"
#include "pg/patch/library_calls.h"
#include "pg/util/clock.h"

#define HOLDS_US	INT64CONST(5000000)

static int	failure_level = ERROR;
static bool has_lacked_memory = false;

static void
report_failure(size_t bytes)
{
	errno = ENOMEM;
	ereport(failure_level,
			(errcode(ERRCODE_OUT_OF_MEMORY),
			 errmsg("out of memory"),
			 bytes > 0 ? errdetail("Failed on request of size %zu in mgrepl.", bytes) : 0));
}

/*
 * Ends a worker that has lacked memory without the libraries' destructors.  If one of them cannot
 * get thread-local storage, the dynamic loader exits with status 127, which restarts the server.
 */
static void
skip_destructors(int status, void *arg)
{
	if (proc_exit_inprogress && has_lacked_memory)
		_exit(status);
}

void
mgrepl_memory_install(void)
{
	mg_out_of_memory_handler = report_failure;
	if (on_exit(skip_destructors, NULL) != 0)
		report_failure(0);
}

void
mgrepl_memory_guard_provider(void)
{
	const MgRedirection redirection = {abort, mg_thread_memory_abort};
	pg_funcptr_t in_zeromq = (pg_funcptr_t) dlsym(RTLD_DEFAULT, "zmq_version");

	failure_level = FATAL;
	mg_thread_memory_guard();
	if (in_zeromq == NULL || mgrepl_library_calls_redirect_in(in_zeromq, &redirection, 1) == 0)
		ereport(LOG,
				(errmsg("mgrepl: a failed allocation in ZeroMQ would restart this server"),
				 errdetail("Patch \"library_calls\" could not redirect its calls of abort().")));
}

void
mgrepl_memory_note_shortage(void)
{
	has_lacked_memory = true;
	pg_atomic_write_u64(&mgrepl_shared->out_of_memory_us, (uint64) mgrepl_now_us());
}

/* A full lock table has the same SQLSTATE, so errno decides. */
void
mgrepl_memory_on_message(const ErrorData *error)
{
	if (error->elevel >= ERROR && error->elevel < PANIC && error->saved_errno == ENOMEM &&
		mgrepl_test_is_system_worker() && mgrepl_error_class(error) == MG_ERROR_RESOURCE)
		mgrepl_memory_note_shortage();
}

bool
mgrepl_lacks_memory(void)
{
	uint64		last_us = pg_atomic_read_u64(&mgrepl_shared->out_of_memory_us);

	if (likely(last_us == 0))
		return false;
	if (mgrepl_now_us() - (int64) last_us < HOLDS_US)
		return true;

	/* Each statement runs this test, so spare the next ones the clock. */
	return !pg_atomic_compare_exchange_u64(&mgrepl_shared->out_of_memory_us, &last_us, 0) &&
		last_us != 0;
}
