/*
 * pg/util/waits.h - what a process waits for here, by name.
 *
 * From PostgreSQL 17 on pg_stat_activity shows these names as wait_event; before, it has only
 * "Extension" for all of them.  docs/reference/monitoring.md explains them.
 */
#ifndef MGREPL_WAITS_H
#define MGREPL_WAITS_H

#include "postgres.h"

#include "storage/proc.h"

typedef enum MgWait
{
	MG_WAIT_ANSWER,
	MG_WAIT_CATCH_UP,
	MG_WAIT_COMMIT,
	MG_WAIT_DURABILITY,
	MG_WAIT_LOCK,
	MG_WAIT_MAIN,
	MG_WAIT_PROVIDER,
	MG_WAIT_RESERVED,
	MG_WAIT_SEQUENCE,
	MG_WAIT_SESSION,
	MG_WAIT_TRANSFER,
	MG_WAIT_TURN,

	/* Waits for a session of another node, which have PostgreSQL's type Lock and its names */
	MG_WAIT_LOCK_ADVISORY,
	MG_WAIT_LOCK_OBJECT,
	MG_WAIT_LOCK_RELATION,
	MG_WAIT_LOCK_TUPLE,
	MG_WAIT_COUNT
} MgWait;

/* For WaitLatch() and its kin.  [fixed at start] */
extern uint32 mgrepl_wait_events[MG_WAIT_COUNT];

#define MgWaitEvent(what)	(mgrepl_wait_events[MG_WAIT_##what])

/* At the start of the server, when there is shared memory. */
extern void mgrepl_waits_init(void);

/*
 * One step of a polling loop: sleeps on the latch, then accepts interrupts.  Waits that depend on
 * the node's position or state use pg/submit/wait.h.
 */
extern void mgrepl_sleep(long timeout_ms, MgWait event);

/*
 * Returns the class of the process's wait event, such as PG_WAIT_EXTENSION, or 0 if it does not
 * wait.  A buffer's content lock counts as PG_WAIT_LWLOCK in all versions.  Each MgWait counts as
 * PG_WAIT_EXTENSION, so PG_WAIT_LOCK always means a wait in PostgreSQL's lock manager.
 */
extern uint32 mgrepl_wait_class(const PGPROC *proc);

#endif							/* MGREPL_WAITS_H */
