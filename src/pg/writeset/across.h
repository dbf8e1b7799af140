/*
 * pg/writeset/across.h - barriers in the middle of a statement that changes rows.
 *
 * The rows of a statement are captured when it ends.  A function or trigger that it calls
 * may have run another statement by then that is a barrier in the writeset (TRUNCATE,
 * REFRESH, CREATE TABLE): some of the rows were changed before it and some behind, and
 * nothing tells which.  But PostgreSQL keeps such a statement away from tables with rows
 * that wait for their triggers.  So it does not part the rows of these, and they all
 * go out together, behind the last such barrier (pg/capture/emit.c).
 */
#ifndef MGREPL_ACROSS_H
#define MGREPL_ACROSS_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Returns true if an applier must skip this foreign key query, which the origin has executed. */
extern bool mgrepl_across_repeats_check(const QueryDesc *query);

/*
 * Call around ExecutorRun and ExecutorFinish, to track statements that change rows.  Pass the
 * result of the first function to the second, also after an error.
 */
extern int	mgrepl_across_enter(const QueryDesc *query);
extern void mgrepl_across_leave(int outer);

/* Call before mgrepl_across_enter() for ExecutorRun, and after leaving ExecutorFinish. */
extern void mgrepl_across_before_run(const QueryDesc *query);
extern void mgrepl_across_after_finish(const QueryDesc *query);

/* Returns the number of such statements that are running, one within the other. */
extern int	mgrepl_across_depth(void);

/* COPY does that without the executor: around it. */
extern void mgrepl_across_during(void (*work) (void *arg), void *arg);

/*
 * A barrier is captured: counts it, and notes the tables whose rows it does not part.
 * `except`: it is about the rows of this one.
 */
extern void mgrepl_across_note(Oid except);

/*
 * PostgreSQL does let it rename such a table, its columns and types.  Their rows travel by
 * these names: ERROR.
 */
extern void mgrepl_across_refuse(Oid relid);

/* It also lets it check rows against bounds of partitions, or build an index on a partition: ERROR if it would do so in this table or below it. */
extern void mgrepl_across_refuse_look(Oid relid);

/* ATTACH PARTITION: the same ERROR if other nodes would look up each row of the partition in such a table, for a foreign key. */
extern void mgrepl_across_refuse_references(Oid table, Oid partition);

/* May rows that were captured, and go out later, name objects by their values (regclass)? */
extern bool mgrepl_across_holds_names(void);

/* Something gets another name: ERROR if rows that were captured, and go out later, may have the old one as a value (regclass). */
extern void mgrepl_across_refuse_renaming(void);

/* Before the writeset is read to be sent. */
extern void mgrepl_across_prepare(void);

/* The last barrier that does not part the rows of this storage (MgAnnounced) from those that came behind `barrier`. */
extern uint32 mgrepl_across_last(uint32 storage, uint32 barrier);

#endif							/* MGREPL_ACROSS_H */
