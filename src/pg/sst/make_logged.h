/*
 * pg/sst/make_logged.h - converts pending unlogged relations before a cluster is created.
 *
 * Other nodes then get the rows by state transfer.  No event trigger fires, and the functions of
 * an index run as the table's owner.
 */
#ifndef MGREPL_SST_MAKE_LOGGED_H
#define MGREPL_SST_MAKE_LOGGED_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Rewrites a pending relation (pg/catalog/unlogged.h) and the pending tables that it references, on
 * this node only, and installs their capture triggers.  Returns their OIDs, or NIL if the relation
 * is no longer pending.  For a worker, in a transaction with a snapshot.
 */
extern List *mgrepl_make_logged(Oid relid);

#endif							/* MGREPL_SST_MAKE_LOGGED_H */
