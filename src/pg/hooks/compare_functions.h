/*
 * pg/hooks/compare_functions.h - runs the library's code for PL/pgSQL declarations of the functions
 * in pg/admin/compare_rows.h and pg/catalog/compare_objects.h.
 *
 * These are the stubs that mgrepl.temporary_functions() writes for databases without the extension.
 * Only a superuser could declare a C function there.  Outdated SQL objects have such declarations
 * too, and their calls are refused.
 *
 * Any role can create such a function.  It gains nothing by that, because the body is never run and
 * the library's code checks the caller's privileges.
 */
#ifndef MGREPL_COMPARE_FUNCTIONS_H
#define MGREPL_COMPARE_FUNCTIONS_H

#include "postgres.h"

#include "fmgr.h"

/* From the fmgr hook, which PostgreSQL calls because all of these functions have a SET clause. */
extern void mgrepl_compare_functions_redirect(FmgrHookEventType event, FmgrInfo *function);

#endif							/* MGREPL_COMPARE_FUNCTIONS_H */
