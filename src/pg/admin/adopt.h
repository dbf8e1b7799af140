/*
 * pg/admin/adopt.h - makes the existing databases replicated ones, before a cluster is created.
 *
 * Other nodes get their contents by state transfer.  Each step commits by itself and can be
 * repeated, so a failure leaves only logged tables, and triggers that do nothing yet.
 */
#ifndef MGREPL_ADMIN_ADOPT_H
#define MGREPL_ADMIN_ADOPT_H

#include "postgres.h"

/*
 * For the main database, those that mgrepl.databases names, and template1 if it names any.  First
 * checks all of them, also as a start does (pg/sst/own_fit.h).  An error there changes nothing, so
 * the operator can still exclude a database.  Then installs the capture triggers, and converts the
 * unlogged relations, each with a notice.
 */
extern void mgrepl_adopt_databases(void);

/* From any database: raises an error unless the main database is ready for a new cluster. */
extern void mgrepl_adopt_check_main(void);

/* Raises an error if a table of the current database lacks its capture trigger. */
extern void mgrepl_adopt_require_capture(void);

/* MgVisitors (pg/util/visit.h) */
extern PGDLLEXPORT void mgrepl_adopt_main_database(void);
extern PGDLLEXPORT void mgrepl_adopt_this_database(void);
extern PGDLLEXPORT void mgrepl_adopt_check_this_database(void);
extern PGDLLEXPORT void mgrepl_adopt_check_further_database(void);

#endif							/* MGREPL_ADMIN_ADOPT_H */
