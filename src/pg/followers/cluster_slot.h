/*
 * pg/followers/cluster_slot.h - creates, opens and drops cluster slots for a client.
 *
 * PostgreSQL first does its part on the local slot, and so checks privileges and arguments.  All
 * functions need a transaction.  See docs/decisions/0052.
 */
#ifndef MGREPL_FOLLOWERS_CLUSTER_SLOT_H
#define MGREPL_FOLLOWERS_CLUSTER_SLOT_H

#include "postgres.h"

#include "fmgr.h"

#include "pg/followers/copy.h"

/* A consumer sees this LSN for the end of a transaction.  No server's WAL gets that far. */
#define MG_CLUSTER_LSN_TAG		(UINT64CONST(1) << 62)
#define MgClusterLsn(seqno)		(MG_CLUSTER_LSN_TAG | (uint64) (seqno) << 16)
#define MgClusterSeqno(lsn)		(((lsn) & ~MG_CLUSTER_LSN_TAG) >> 16)
#define MgIsClusterLsn(lsn)		(((lsn) & MG_CLUSTER_LSN_TAG) != 0)

/* Would a new logical slot of this name, in this database, be a cluster slot? */
extern bool mgrepl_cluster_slot_is_wanted(const char *name);

/*
 * Call with any new logical slot acquired.  Makes it a cluster slot if that is wanted, and returns
 * the consistent point that the client is to see.  An error drops the slot.
 */
extern XLogRecPtr mgrepl_cluster_slot_created(bool has_snapshot);

/*
 * Call with a logical slot acquired, before streaming from "requested".  Returns false for an
 * ordinary slot.  Otherwise label->confirmed is the seqno after which to start, and other consumers
 * are locked out until the slot is closed.  label->id is 0 for a subscriber's sync slot.
 */
extern bool mgrepl_cluster_slot_open(XLogRecPtr requested, MgCopyLabel *label);
extern void mgrepl_cluster_slot_close(void);

/*
 * Drops the cluster slot of this name on all members.  Returns false if there is none, or if only
 * this node's copy is to be dropped: with mgrepl.replicate = off under the condition xid_limit.
 */
extern bool mgrepl_cluster_slot_drop(const char *name, bool wait);

/* In place of pg_create_logical_replication_slot() and pg_drop_replication_slot(), for any slot */
extern Datum mgrepl_cluster_slot_sql_create(PG_FUNCTION_ARGS);
extern Datum mgrepl_cluster_slot_sql_drop(PG_FUNCTION_ARGS);

/* For SQL functions that would consume or advance a slot by local LSNs */
extern void mgrepl_cluster_slot_refuse_sql(const char *name);

#endif							/* MGREPL_FOLLOWERS_CLUSTER_SLOT_H */
