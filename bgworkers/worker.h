/*
 * bgworkers/worker.h - the common frame of mgrepl's background workers.
 *
 * A permanent worker's main function calls mgrepl_worker_init first, and
 * mgrepl_worker_interrupts once per turn of its loop, after ResetLatch.  It ends
 * by proc_exit(0) (for good) or (1) (started again after restart_s), or by an
 * error, which counts as 1.  SIGTERM ends it at the next CHECK_FOR_INTERRUPTS.
 */
#ifndef MGREPL_WORKER_H
#define MGREPL_WORKER_H

#include "postgres.h"

/*
 * From _PG_init under shared_preload_libraries.  `function` is the name of an
 * exported void (*)(Datum) in this library; `database`: it will connect to one.
 * Restarted `restart_s` seconds after it failed, also after a crash elsewhere.
 */
extern void mgrepl_worker_register(const char *name, const char *type, const char *function,
								   bool database, int restart_s, Datum arg);

/* Signals, and one log line: "<what>: started pid=…"; NULL: none, it ends soon. */
extern void mgrepl_worker_init(const char *what);

/*
 * Connects to mgrepl.database as the bootstrap superuser, in a session that no setting of theirs reaches (pg/util/session.h).
 * On a new server it may not be there yet: the provider finds out, all others wait until it is connected.
 */
extern void mgrepl_worker_connect(void);
extern void mgrepl_worker_connect_provider(void);

/* To a replicated database (pg/node/database_map.h).  If this node lacks it: false, and to the main one. */
extern bool mgrepl_worker_connect_number(uint32 number);

/* Ends the process if asked to; reads the configuration again if asked to. */
extern bool mgrepl_worker_interrupts(void);	/* true: the configuration has been read again */

/*
 * Describes a member for a message: node "name", or member N if it is not in the current view.
 * The result is valid until the next call.  The caller must not hold status_lock.
 */
extern const char *mgrepl_worker_describe_member(uint32 id);

/* In the build of `make test-slow-nodes` a worker comes late to its work, as on a busy machine: by so many times its lag. */
#ifdef MGREPL_LAG_MS
#define MG_COME_LATE(times)	pg_usleep(1000L * MGREPL_LAG_MS * (times))
#else
#define MG_COME_LATE(times)	((void) 0)
#endif

#endif							/* MGREPL_WORKER_H */
