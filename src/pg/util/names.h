/*
 * pg/util/names.h - the names that a new node takes from its invitation.
 *
 * mgrepl.node_name and mgrepl.cluster_name are read only at server start, but mgrepl.join() must be
 * able to change them for all processes without a restart.  Their variables therefore point to
 * memory that the postmaster shares with its children, and keeps after a crash of one.  They may
 * change only while the node is outside a cluster.
 */
#ifndef MGREPL_UTIL_NAMES_H
#define MGREPL_UTIL_NAMES_H

#include "postgres.h"

/*
 * The main database of the cluster that this node joins.  It differs from mgrepl.database only
 * between mgrepl.join() and the restart with the copied data.
 */
extern char *mgrepl_cluster_database;

/* From _PG_init, after the last assignment to these settings. */
extern void mgrepl_names_share(void);

/* Changes mgrepl_node_name, mgrepl_cluster_name or mgrepl_cluster_database in all processes. */
extern void mgrepl_names_change(char *variable, const char *value);

#endif							/* MGREPL_UTIL_NAMES_H */
