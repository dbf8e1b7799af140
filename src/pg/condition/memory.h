/*
 * pg/condition/memory.h - failed allocations, and the condition "out_of_memory".
 *
 * A failure of mg_alloc() is an error like that of palloc().  The condition holds for some seconds
 * after one of mgrepl's workers has lacked memory.  A session's error concerns only its statement.
 *
 * See docs/decisions/0115-a-failed-allocation-is-an-error.md.
 */
#ifndef MGREPL_CONDITION_MEMORY_H
#define MGREPL_CONDITION_MEMORY_H

#include "postgres.h"

/* Makes mg_out_of_memory() raise an ERROR in this process and its children. */
extern void mgrepl_memory_install(void);

/* Makes it FATAL instead, and extends that to ZeroMQ (host/os/thread_memory.h). */
extern void mgrepl_memory_guard_provider(void);

/* Notes a shortage in this worker. */
extern void mgrepl_memory_note_shortage(void);

/* For the emit_log hook, and for errors that a worker catches.  Allocates no memory. */
extern void mgrepl_memory_on_message(const ErrorData *error);

/* The test of the condition */
extern bool mgrepl_lacks_memory(void);

#endif							/* MGREPL_CONDITION_MEMORY_H */
