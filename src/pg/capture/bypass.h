/*
 * pg/capture/bypass.h - refuses a transaction that has written replicated rows without capture.
 *
 * C code can write to a table without its access method's callbacks and without its triggers, as
 * simple_heap_insert() does.  Such rows would exist on one node only.
 */
#ifndef MGREPL_CAPTURE_BYPASS_H
#define MGREPL_CAPTURE_BYPASS_H

#include "postgres.h"

/* Call before COMMIT or PREPARE, after all triggers have fired.  Raises ERROR 0A000. */
extern void mgrepl_bypass_check(void);

#endif							/* MGREPL_CAPTURE_BYPASS_H */
