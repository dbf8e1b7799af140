/*
 * host/os/thread_memory.c - see thread_memory.h.
 *
 * libzmq has no hook for its allocations.  After a failed malloc() it calls abort(), and errno is
 * still ENOMEM in the handler of SIGABRT.  That signal is synchronous, so the handler may do what
 * the caller of abort() could.
 *
 * A failed operator new would throw an exception.  The first one in a thread allocates thread-local
 * storage, and the dynamic loader exits with status 127 if that fails.  The C++ library's
 * new-handler runs earlier.
 *
 * A reserve would not help later on, because ZeroMQ aborts before the reserve could be released.
 */
#include "host/os/thread_memory.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/base.h"

#define OWNER_PATIENCE_S	30
#define SET_NEW_HANDLER		"_ZSt15set_new_handlerPFvvE"	/* std::set_new_handler */

typedef void (*new_handler) (void);

static pthread_t owner;
static pid_t guarded_pid;		/* a child process inherits the handlers */
static atomic_bool is_guarded = false;
static atomic_bool has_failed = false;

static void
on_failed_allocation(void)
{
	if (pthread_equal(pthread_self(), owner))
		mg_out_of_memory(0);
	atomic_store(&has_failed, true);
	(void) kill(getpid(), SIGTERM);
	for (unsigned left = OWNER_PATIENCE_S; left > 0;)
		left = sleep(left);
	mg_thread_memory_allow_abort();
	abort();
}

static void
on_abort(int number)
{
	if (errno == ENOMEM && atomic_load(&is_guarded) && !mg_assertion_has_failed &&
		getpid() == guarded_pid)
		on_failed_allocation();

	/* The signal can also come from another process, so a return alone would ignore it. */
	(void) signal(number, SIG_DFL);
	(void) raise(number);
}

void
mg_thread_memory_guard(void)
{
	struct sigaction action = {.sa_sigaction = NULL};
	void	   *symbol = dlsym(RTLD_DEFAULT, SET_NEW_HANDLER);
	new_handler (*set_new_handler) (new_handler);

	owner = pthread_self();
	guarded_pid = getpid();
	atomic_store(&is_guarded, true);
	action.sa_handler = on_abort;
	MG_ASSERT(sigaction(SIGABRT, &action, NULL) == 0);
	if (symbol == NULL)
		return;
	memcpy((void *) &set_new_handler, (const void *) &symbol, sizeof(symbol));
	(void) set_new_handler(on_failed_allocation);
}

void
mg_thread_memory_allow_abort(void)
{
	atomic_store(&is_guarded, false);
}

bool
mg_thread_memory_has_failed(void)
{
	return atomic_load(&has_failed);
}

void
mg_thread_memory_check(void)
{
	if (mg_thread_memory_has_failed())
		mg_out_of_memory(0);
}
