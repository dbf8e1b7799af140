/*
 * pg/admin/database_view.h - the databases of this server, and which of them hold users' data.
 *
 * The contents are judged by the files, without a connection to the database.  Relations and large
 * objects count.  Objects that exist only in catalogs, such as functions and views, do not.
 */
#ifndef MGREPL_ADMIN_DATABASE_VIEW_H
#define MGREPL_ADMIN_DATABASE_VIEW_H

#include "postgres.h"

/*
 * The names of the databases whose contents a state transfer would destroy, or "".  The main
 * database is never among them.  If the donor belongs to the same cluster, it has the replicated
 * databases and the names of all others.  Needs a transaction.
 */
extern char *mgrepl_local_databases(bool is_same_cluster);

#endif							/* MGREPL_ADMIN_DATABASE_VIEW_H */
