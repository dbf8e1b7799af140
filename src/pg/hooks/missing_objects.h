/*
 * pg/hooks/missing_objects.h - a node that may be behind does not report objects as missing.
 *
 * Outside the primary component, the catalogs can lack what the cluster has created meanwhile.
 * The parser reports that before any hook can refuse the statement, and clients do not retry
 * such an error on another node.  The client therefore gets the SQLSTATE with which this node
 * refuses to read tables.  An exception handler in a function still sees the original error.
 */
#ifndef MGREPL_MISSING_OBJECTS_H
#define MGREPL_MISSING_OBJECTS_H

#include "postgres.h"

/* For emit_log_hook.  May modify the error; does not wait or read catalogs. */
extern void mgrepl_missing_objects_on_message(ErrorData *edata);

#endif							/* MGREPL_MISSING_OBJECTS_H */
