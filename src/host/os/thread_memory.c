/*
 * host/os/thread_memory.c - see thread_memory.h.
 *
 * libzmq has no hook for its allocations.  After a failed malloc() it calls abort(), and errno is
 * still ENOMEM then.  A handler of SIGABRT cannot catch that: ZeroMQ's threads block all signals,
 * and from glibc 2.41 on, abort() does not run the handler of a blocked signal.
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
	abort();
}

void
mg_thread_memory_guard(void)
{
	void	   *symbol = dlsym(RTLD_DEFAULT, SET_NEW_HANDLER);
	new_handler (*set_new_handler) (new_handler);

	owner = pthread_self();
	if (symbol == NULL)
		return;
	memcpy((void *) &set_new_handler, (const void *) &symbol, sizeof(symbol));
	(void) set_new_handler(on_failed_allocation);
}

void
mg_thread_memory_abort(void)
{
	if (errno == ENOMEM)
		on_failed_allocation();
	abort();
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
