/*
 * bgworkers/stream.h - applies a stream of another node, in a process of bgworkers/ahead.c.
 *
 * The stream's transaction may never commit, so it aborts nobody and holds nobody up.  These
 * functions raise an error when another process waits for this one, or this one for a lock.
 */
#ifndef MGREPL_WORKERS_STREAM_H
#define MGREPL_WORKERS_STREAM_H

#include "postgres.h"

#include "core/writeset.h"
#include "pg/node/shmem.h"

/* In a new transaction.  Applies events as they arrive, until the provider attaches the draft. */
extern void mgrepl_stream_follow(MgAhead *ahead);

/*
 * Raises an error unless mgrepl_apply_writeset() can continue with this writeset, as if it had
 * applied the stream's events itself.  Call it after reading the draft's base.
 */
extern void mgrepl_stream_verify(const mg_writeset *ws);

#endif							/* MGREPL_WORKERS_STREAM_H */
