/*
 * pg/writeset/late_rows.h - rows that are captured only when their statement ends.
 *
 * This concerns tables with another access method than the heap.  Their events can be out of order:
 * a function that the statement calls can change a row whose insertion is not captured yet.  Within
 * a segment that has no effect (pg/capture/emit.c).  But a barrier between the two events would
 * make appliers miss the row, so it is refused.
 */
#ifndef MGREPL_WRITESET_LATE_ROWS_H
#define MGREPL_WRITESET_LATE_ROWS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/relcache.h"

/* Returns true if the heap's callbacks do not capture the rows of this table. */
extern bool mgrepl_rows_are_late(Relation rel);

/*
 * Call around ExecutorRun and ExecutorFinish, to track statements that change rows.  Pass the
 * result of the first function to the second, also after an error.
 */
extern bool mgrepl_writing_enter(const QueryDesc *query);
extern void mgrepl_writing_leave(bool outer);

/* Runs "work" as such a statement.  This is for COPY, which does not use the executor. */
extern void mgrepl_writing_during(void (*work) (void *arg), void *arg);

/* Returns true while one of these statements is running. */
extern bool mgrepl_statement_is_writing(void);

/*
 * Call before a barrier is captured.  Raises 0A000 if the writeset has late rows of a table, and
 * more of them are waiting.  "except" is the table whose own rows have caused the barrier.
 */
extern void mgrepl_late_rows_refuse_barrier(Oid except);

/* Returns true if an applier must skip this foreign key query, which the origin has executed. */
extern bool mgrepl_late_rows_skip_check(const QueryDesc *query);

#endif							/* MGREPL_WRITESET_LATE_ROWS_H */
