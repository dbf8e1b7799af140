/*
 * pg/admin/database_view.h - the databases of this server, and which of them hold users' data.
 *
 * For a node of the same cluster, the contents are judged by the files, without a connection to the
 * database.  So only relations and large objects count.  Unrelated data is judged by its catalogs.
 */
#ifndef MGREPL_ADMIN_DATABASE_VIEW_H
#define MGREPL_ADMIN_DATABASE_VIEW_H

#include "postgres.h"

/*
 * Describes an object that a user or an extension has created in the current database, or returns
 * NULL if there is none.  mgrepl's own objects do not count.  Needs a transaction and a snapshot.
 */
extern char *mgrepl_database_find_object(void);

/* An MgVisitor: sends a message if that function finds an object. */
extern PGDLLEXPORT void mgrepl_database_report_object(void);

/*
 * Stores in the order of a state transfer which databases it would destroy, and sets keep_old if
 * there are any.  If the donor belongs to the same cluster, it has the replicated databases and the
 * names of all others.  Call these in the main database, outside a transaction.
 *
 * The first is for the provider of a former member, and judges only by files.  The second is for
 * the joiner.  Unless the first has found a database, it reads the catalogs of each one, so it
 * starts visitors and can raise an error.
 */
extern void mgrepl_note_local_databases(void);
extern void mgrepl_examine_local_databases(void);

#endif							/* MGREPL_ADMIN_DATABASE_VIEW_H */
