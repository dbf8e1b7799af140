/*
 * pg/ddl/reconcile/result.h - compares the result of a DDL statement with the origin's.
 *
 * pg/ddl/reconcile/digest.c calls these functions under fixed settings, after it has recorded the
 * statement's changes (changes.h).
 */
#ifndef MGREPL_DDL_RECONCILE_RESULT_H
#define MGREPL_DDL_RECONCILE_RESULT_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/buf.h"

/*
 * Origin: adds the description of the recorded changes to the writeset.  A nested statement only
 * announces that the description will follow its outermost statement.
 */
extern void mgrepl_result_capture(bool is_nested);

/* Applier: "message" is positioned after the message kind. */
extern bool mgrepl_result_is_nested(mg_reader message);

/*
 * Applier: raises an error that names the first object that differs, with SQLSTATE 55000.  Must be
 * called in a subtransaction that is rolled back afterwards.
 */
extern void mgrepl_result_compare(mg_reader message);

/*
 * Applier: returns false if this new statistics object would not equal the origin's under the
 * given qualified name.  Returns true if the message does not tell.
 */
extern bool mgrepl_result_fits_statistics(mg_reader message, Oid statistics, const List *name);

#endif							/* MGREPL_DDL_RECONCILE_RESULT_H */
