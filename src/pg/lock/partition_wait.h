/*
 * pg/lock/partition_wait.h - lets an INSERT wait for a partition that another node has locked.
 *
 * Tuple routing takes the local lock of a partition, and the applier of the holder's DDL would
 * abort a session that waits with it.  So a row is first compared with the bounds of the
 * partitions that were locked when the statement reached its first row.
 */
#ifndef MGREPL_PARTITION_WAIT_H
#define MGREPL_PARTITION_WAIT_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* The state of one statement; all zeros at its start */
typedef struct MgLockedPartitions
{
	bool		known;
	List	   *list;
} MgLockedPartitions;

/* Call this with each source row before it is routed.  Does nothing for other kinds of tables. */
extern void mgrepl_partition_wait(MgLockedPartitions *locked, ModifyTableState *insert,
								  TupleTableSlot *row);

#endif							/* MGREPL_PARTITION_WAIT_H */
