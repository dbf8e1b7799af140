/*
 * pg/node/error.h - errors that several files raise, with one wording each; and one place to catch some.
 */
#ifndef MGREPL_ERROR_H
#define MGREPL_ERROR_H

#include "postgres.h"

/* ERROR 55000 unless the library was preloaded: without shared memory nothing works. */
extern void mgrepl_require_loaded(void);

/*
 * The same, and ERROR 55000 unless the session is in a replicated database.  Outside a cluster,
 * it is enough that mgrepl.databases names the database.
 */
extern void mgrepl_require_database(void);
extern void mgrepl_require_main_database(void);

/*
 * The main database: what the data says, if it belongs to a cluster, and mgrepl.database otherwise;
 * InvalidOid if there is no such database.  Needs a transaction.
 */
extern Oid	mgrepl_replicated_database(void);

/* Is this session in a replicated database, or in the main one?  Neither depends on the present settings. */
extern bool mgrepl_in_database(void);
extern bool mgrepl_in_main_database(void);

/* Its number in the cluster (pg/node/database_map.h).  The first of these calls needs a transaction. */
extern uint32 mgrepl_database_number(void);

/*
 * Its name, without catalog access; empty before the first of the calls above.  A database in use
 * cannot be renamed.
 */
extern const char *mgrepl_database_name(void);

/* The database with this number, which may be 0; InvalidOid if it was dropped.  Needs a transaction. */
extern Oid	mgrepl_database_by_number(uint32 number);

/*
 * ERROR 55000 if this data's cluster replicates another database than the setting
 * names: then there is no provider.  Does nothing outside of a transaction.
 */
extern void mgrepl_require_right_setting(void);

/*
 * Runs what(arg) in a subtransaction of its own.  NULL: it is done.  Else the error
 * with which it ended, in the caller's memory context; all that it did is rolled back.
 * To pass that error on, use mgrepl_rethrow() of pg/node/final_error.h.
 */
extern ErrorData *mgrepl_try(void (*what) (void *arg), void *arg);

/* The same for what only reads.  It is rolled back in any case, which gives its locks back. */
extern ErrorData *mgrepl_try_to_look(void (*what) (void *arg), void *arg);

/* It ends by itself, or shows damaged files: nothing may work around it, and the whole writeset is applied again. */
extern bool mgrepl_ddl_may_pass(const ErrorData *error);

#endif							/* MGREPL_ERROR_H */
