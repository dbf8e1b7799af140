/*
 * pg/ddl/queue.h - transparent DDL queues for its tables and keys before it reserves them.
 *
 * All of these waits are in the lock service or in PostgreSQL's lock manager.
 */
#ifndef MGREPL_DDL_QUEUE_H
#define MGREPL_DDL_QUEUE_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Locks all of the keys, here and in the cluster, or none.  Waits for no holder. */
extern bool mgrepl_ddl_try_keys(const mg_key *keys, uint32 n);

typedef struct DdlQueue
{
	Node	   *parsetree;
	bool		series;			/* more statements may follow in this transaction */
	uint32		locks_mark;		/* mgrepl_held_locks_mark() at the statement's start */
	void		(*lock_named) (void *arg);	/* the tables that PostgreSQL will lock */
	void	   *arg;
	bool		may_combine;	/* one request may lock those tables and the keys */
} DdlQueue;

/*
 * Locks the plan's tables in the cluster, and its keys there and on this node.
 * mgrepl_ddl_unlock_keys() releases the keys.
 */
extern void mgrepl_ddl_queue(const DdlQueue *queue, DdlPlan *plan);

/* After the statement, in either mode: takes the keys of names that the plan could not know. */
extern void mgrepl_ddl_cover_names(const DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_QUEUE_H */
