/*
 * host/os/thread_memory.h - survives a failed allocation in ZeroMQ, which would abort the process.
 *
 * An abort makes PostgreSQL end all sessions and run crash recovery.  With this guard, a failure in
 * the owner's thread calls mg_out_of_memory() instead.  Any other thread stops where it is, and
 * sends SIGTERM to the process.  The owner must then exit without closing the transport.
 *
 * The stopped thread can hold a lock that the owner needs.  If the process still exists after 30
 * seconds, it therefore aborts after all.
 */
#ifndef MG_HOST_THREAD_MEMORY_H
#define MG_HOST_THREAD_MEMORY_H

#include <stdbool.h>

/*
 * Makes the calling thread the owner.  Call it before other threads start.  The handler of
 * mg_out_of_memory() must end the process, because an error cannot unwind ZeroMQ's frames.
 */
extern void mg_thread_memory_guard(void);

/*
 * Replaces abort() in ZeroMQ: handles a failed allocation, and aborts for any other reason.  The
 * owner must redirect that library's calls to it, after mg_thread_memory_guard().
 */
extern void mg_thread_memory_abort(void) __attribute__((noreturn));

/* Calls mg_out_of_memory() if another thread has stopped.  Only for the owner. */
extern void mg_thread_memory_check(void);

extern bool mg_thread_memory_has_failed(void);

#endif							/* MG_HOST_THREAD_MEMORY_H */
