/*
 * pg/writeset/ready.h - may this process write now, and does what it writes go to other nodes?
 */
#ifndef MGREPL_READY_H
#define MGREPL_READY_H

#include "postgres.h"

/* True in an applier, whose changes are not to be captured again. */
extern bool mgrepl_is_applier;

/* In an applier: its number; else -1. */
extern int	mgrepl_applier;

/*
 * Raises an error with a hint unless this node may submit to the cluster now, or its data belongs
 * to no cluster.  Messages, barriers and locks need no XID, so this ignores xid_limit.
 */
extern void mgrepl_commit_require_ready(void);

/* From now on, that function calls "check" last.  The check may wait and raise errors. */
extern void mgrepl_ready_before_write(void (*check) (void));

/* As mgrepl_commit_require_ready() before a change of rows or schema, which xid_limit forbids. */
extern void mgrepl_commit_require_writable(void);

/* The same for reading what is replicated, unless mgrepl.dirty_reads is on. */
extern void mgrepl_require_readable(void);

/* This transaction has asked for mgrepl.sync_wait when the node was not open: it reads nothing replicated until it has waited. */
extern void mgrepl_note_sync_wait_skipped(bool skipped);
extern bool mgrepl_lacks_sync_wait(void);

/* ERROR 57P03 for a statement in transparent mode that could not wait for this node. */
extern void mgrepl_raise_behind(void);

/* What this session does here now goes to other nodes. */
extern bool mgrepl_ddl_is_replicated_here(void);

/* The same, when it is about to change something: if there is no cluster yet, one that begins before its COMMIT must know. */
extern bool mgrepl_ddl_change_is_replicated(void);

/* This transaction changes something while the node is in no cluster. */
extern void mgrepl_commit_outside(void);

/* Around a statement of several transactions, outside of a transaction block: no cluster begins meanwhile.  An error ends that, too. */
extern void mgrepl_commit_steps_outside(bool begin);

/* From bootstrap(): who has done so and does not end before it does gets 40001. */
extern void mgrepl_commit_wait_for_outsiders(void);

/* At COMMIT or PREPARE: ERROR 40001 if this transaction has changed something outside, and there is a cluster now. */
extern void mgrepl_commit_check_outside(void);

#endif							/* MGREPL_READY_H */
