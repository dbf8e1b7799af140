/*
 * pg/conflict/maintain.h - statements that lock a table and change nothing of which another
 * node would hear: VACUUM, REINDEX, CLUSTER.
 *
 * An applier rolls back at once what is in its way.  That would end these over and
 * over on a table that other nodes write to, so they are spared in two cases:
 *
 *	 VACUUM that cuts off the empty end of a table looks by itself whether somebody
 *	 waits for it, and makes way: it gets the time for that.  A VACUUM that is ended
 *	 there has done its work for nothing, and autovacuum begins it anew for ever.
 *
 *	 VACUUM FULL, REINDEX and CLUSTER take as long as they take.  Appliers wait for
 *	 them while an operator has taken the node out of the flow (mgrepl.desync), so
 *	 that nobody else waits.  Otherwise transparent writers wait for a cluster-wide lock
 *	 (pg/lock/table_locks.c).
 */
#ifndef MGREPL_MAINTAIN_H
#define MGREPL_MAINTAIN_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "storage/lock.h"
#include "storage/proc.h"

/* Around VACUUM FULL, REINDEX and CLUSTER, in their backend; false: the statement is none of these. */
extern bool mgrepl_maintain_begin(Node *parsetree);
extern void mgrepl_maintain_begin_rolling(void);	/* the same for a rolling schema upgrade */
extern void mgrepl_maintain_end(void);

/* What such a statement has locked is spared until its transaction has ended. */
extern void mgrepl_maintain_xact_end(void);

/* In the resolver: may this holder of a lock keep it, although the applier `waiter` needs it? */
extern bool mgrepl_maintain_spares(const LockInstanceData *holder, PGPROC *waiter);

#endif							/* MGREPL_MAINTAIN_H */
