/*
 * pg/patch/snapshots.h - reads and modifies what snapmgr.c and predicate.c keep about snapshots.
 *
 * Probes: active_snapshot, snapshot_conflicts, snapshot_counts, snapshot_names.
 */
#ifndef MGREPL_PATCH_SNAPSHOTS_H
#define MGREPL_PATCH_SNAPSHOTS_H

#include "postgres.h"

#include "utils/snapshot.h"

/*
 * Makes a copied snapshot see what "latest" sees.  Nothing may have been read with it.  This
 * assumes that all its holders share the one copy.  Its xmin stays, because it has been published.
 */
extern void mgrepl_snapshot_renew(Snapshot snapshot, Snapshot latest);

/*
 * Makes a copied snapshot see a transaction that was prepared when it was taken, and has ended.
 * "next_xid" was the next XID after the PREPARE and before the snapshot.
 */
extern void mgrepl_snapshot_add(Snapshot snapshot, TransactionId xid, TransactionId next_xid);

/* A query registers its snapshot once for its descriptor, and once more in ExecutorStart(). */
#define MG_REGISTRATIONS_PER_QUERY	2

/* Returns how often the snapshot is registered. */
extern uint32 mgrepl_snapshot_registrations(Snapshot snapshot);

/* Has the transaction with this virtual ID exported a snapshot?  Its name begins with that ID. */
extern bool mgrepl_snapshot_is_exported(uint32 backend, LocalTransactionId lxid);

/*
 * PostgreSQL's name of an exported snapshot has three fields, separated by hyphens.  Returns the
 * part of "name" from the hyphen before a fourth field, or NULL.
 */
extern char *mgrepl_snapshot_name_suffix(char *name);

/* ---- the snapshot of a SERIALIZABLE transaction; these neither allocate nor fail ---- */

/* Can a read-only transaction use it without an anomaly?  These values are sent to other nodes. */
typedef enum MgSafety
{
	MG_SAFETY_UNKNOWN = 0,
	MG_SAFETY_UNSAFE,
	MG_SAFETY_SAFE
} MgSafety;

/* PostgreSQL's own result, which considers only the writers of this server */
extern MgSafety mgrepl_snapshot_local_safety(void);

/* Did the transaction take its snapshot as READ WRITE? */
extern bool mgrepl_snapshot_is_writable(void);

/*
 * Has the transaction read something that a concurrent SERIALIZABLE one of this server has changed?
 * One that was rolled back does not count.  The result is valid until the commit callbacks end.
 */
extern bool mgrepl_snapshot_has_missed_write(void);

#endif							/* MGREPL_PATCH_SNAPSHOTS_H */
