/*
 * pg/groups/checkpoint.h - global checkpoints: periodic marks in all clusters of a database.
 *
 * A global checkpoint is a mark named mgrepl_gcp_<database number>_<n>, where n is the time in
 * microseconds since 2000, raised if necessary to exceed all earlier ones.  It is set in the groups
 * first, and then in the query cluster.  It is valid only if the query cluster also has its
 * confirmation, a later mark with "_ok" appended to the name.
 *
 * The leader of the query cluster takes one every mgrepl.global_checkpoint_interval, unless no
 * cluster has written since the last.  An attempt stops the commits that span clusters, and is
 * abandoned before that has lasted a second.
 */
#ifndef MGREPL_GROUPS_CHECKPOINT_H
#define MGREPL_GROUPS_CHECKPOINT_H

#include "postgres.h"

/* From _PG_init, before the prefix of the settings is reserved. */
extern void mgrepl_checkpoint_define(void);

extern Size mgrepl_checkpoint_shmem_size(void);
extern void mgrepl_checkpoint_shmem_init(void);

/*
 * The groups' worker calls this in each round, outside a transaction.  It compares the groups with
 * the last checkpoint, and takes the next one if that is due.  Raises no error.
 */
extern void mgrepl_checkpoint_round(void);

/* Clears the conditions and shared state of this database, which no longer has groups. */
extern void mgrepl_checkpoint_forget(void);

#endif							/* MGREPL_GROUPS_CHECKPOINT_H */
