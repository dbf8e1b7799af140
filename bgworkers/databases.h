/*
 * bgworkers/databases.h - files of the databases that are not replicated: made and removed
 * behind what appliers do with their rows (pg/ddl/plan/databases.h).
 *
 * Another node's database gets its files here when somebody connects to it, who waits for
 * that.  One that another node has dropped loses them, if it holds nothing, within seconds.
 * Whatever hinders it (the disk is full, a locale is missing, sessions are connected) costs
 * replication nothing: it is tried again, in the end each hour.
 *
 * A database without files never grows so old that autovacuum would have to visit it.
 */
#ifndef MGREPL_DATABASES_WORK_H
#define MGREPL_DATABASES_WORK_H

#include "postgres.h"

#include "libpq/libpq-be.h"

#include "pg/util/work_pool.h"

/* From the ClientAuthentication hook: waits until the client's database has its files. */
extern void mgrepl_databases_prepare_for_client(Port *port, int status);

/* Notifier: starts a process if there is something to do.  Returns in how many ms to come again. */
extern long mgrepl_databases_watch(void);

/* Processes of a moment: make one; do all that waits; look into one that other nodes have dropped. */
extern PGDLLEXPORT void mgrepl_database_make_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_database_tidy_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_database_look_main(const MgWork *work);

#endif							/* MGREPL_DATABASES_WORK_H */
