/*
 * pg/patch/postgres_fdw.h - what node groups assume about the internals of postgres_fdw.
 *
 * Its plans keep their details in private lists, whose elements are known only by position.
 *
 * Probes: postgres_fdw, fdw_plans.
 */
#ifndef MGREPL_PATCH_POSTGRES_FDW_H
#define MGREPL_PATCH_POSTGRES_FDW_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/plannodes.h"

#include "pg/patch/library_calls.h"

#define MG_FDW_LIBRARY	"$libdir/postgres_fdw"

/* Loads the library, and returns its handler function. */
extern PGFunction mgrepl_fdw_load(void);

/* Redirects the library's calls in this process.  Returns the number of changed addresses. */
extern int	mgrepl_fdw_redirect(const MgRedirection *list, int n);

/* The private lists.  "columns" and "returned" are lists of column numbers. */
extern List *mgrepl_fdw_scan_list(char *sql, List *columns, int fetch_size);
extern List *mgrepl_fdw_change_list(char *sql, bool returns, List *returned, bool sets_count);
extern List *mgrepl_fdw_insert_list(char *sql, List *columns, int values_end, bool returns,
									List *returned);

/* Two elements of a scan's list, which the caller may modify */
extern String *mgrepl_fdw_scan_sql(const ForeignScan *scan);
extern Integer *mgrepl_fdw_scan_fetch_size(const ForeignScan *scan);

/* Replaces the SQL in the list of a scan or a change, without modifying the old element. */
extern void mgrepl_fdw_replace_sql(ForeignScan *scan, char *sql);

/*
 * A scan or a change can carry one list of the caller's, which the library must not see.  The
 * second function returns it, or NIL.  The third gives the scan a new private list without it.
 */
extern void mgrepl_fdw_add_extra(ForeignScan *scan, List *extra);
extern List *mgrepl_fdw_extra(const ForeignScan *scan);
extern void mgrepl_fdw_remove_extra(ForeignScan *scan);

/* Adds a condition in parentheses to the SQL of a scan of one table. */
extern void mgrepl_fdw_scan_add_condition(ForeignScan *scan, const char *condition);

#endif							/* MGREPL_PATCH_POSTGRES_FDW_H */
