/*
 * pg/patch/heap_callbacks.h - replaces callbacks of the heap access method.
 *
 * PostgreSQL has no hook for the rows that an index build reads or that a table rewrite inserts,
 * none for the start of their scans (pg/ddl/early.h), and none that runs before every change or
 * lock of a row (pg/lock/row_locks.h).
 * It recognizes heap tables by the address of their TableAmRoutine, so mgrepl overwrites that
 * constant structure in place.
 *
 * Assumption: the executor, index builds and rewrites call the heap only through this structure.
 * internals.c refuses to start the server if a library loaded later replaces the same callbacks.
 *
 * Probe: heap_callbacks.
 * Tests: test/t/ddl/072_ddl_corners.pl needs two callbacks, in its cases about deleted rows and
 * about values in another compression.  test/t/locks/200_row_locks.pl needs the others.
 * test/t/setup/160_startup_checks.pl covers other libraries.
 */
#ifndef MGREPL_PATCH_HEAP_CALLBACKS_H
#define MGREPL_PATCH_HEAP_CALLBACKS_H

#include "postgres.h"

#include "access/tableam.h"

/* The callbacks that were replaced */
extern TableAmRoutine mgrepl_heap;

/*
 * Installs this changed copy of *GetHeapamTableAmRoutine() for all processes.  Its callbacks must
 * call the ones that they replace.  Called once, by pg/hooks/heap.c.
 */
extern void mgrepl_heap_callbacks_replace(const TableAmRoutine *replacement);

#endif							/* MGREPL_PATCH_HEAP_CALLBACKS_H */
