/*
 * pg/followers/local_slots.h - this server's replication slots, and what mgrepl stores with them.
 *
 * Any process with shared memory may call these functions.  None needs a transaction.
 */
#ifndef MGREPL_FOLLOWERS_LOCAL_SLOTS_H
#define MGREPL_FOLLOWERS_LOCAL_SLOTS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "replication/slot.h"

typedef enum MgSlotKind
{
	MG_SLOT_PHYSICAL = 0,
	MG_SLOT_TEMPORARY,			/* logical; no consumer can resume it */
	MG_SLOT_TABLE_COPY,			/* of a subscriber's table synchronization worker */
	MG_SLOT_CLUSTER,
	MG_SLOT_SPARE,				/* a cluster slot that follows an ordinary one */
	MG_SLOT_ORDINARY
} MgSlotKind;

/* A file in the slot's directory, which PostgreSQL removes with the slot. */
typedef struct MgSlotLabel
{
	uint64		claim;			/* MgHome.claim under which the slot is valid; 0: no label */
	XLogRecPtr	moved_at;		/* its first position, if it was moved to this node */
} MgSlotLabel;

extern MgSlotKind mgrepl_local_slot_kind(const ReplicationSlot *slot);
extern const char *mgrepl_local_slot_kind_name(MgSlotKind kind);

/* The kind of the cluster slot with this name */
extern MgSlotKind mgrepl_local_slot_cluster_kind(const char *name);

/* Has PostgreSQL removed WAL that this logical slot needs? */
extern bool mgrepl_local_slot_is_lost(const ReplicationSlot *slot);
extern uint64 mgrepl_local_slot_lag_bytes(const ReplicationSlot *slot);
extern uint64 mgrepl_local_slot_retained_bytes(const ReplicationSlot *slot);

/* Lists of copies of ReplicationSlot.  InvalidOid means all databases. */
extern List *mgrepl_local_slots_all(void);
extern List *mgrepl_local_slots(Oid database, MgSlotKind kind);

/* The element of such a list with this name, or NULL */
extern const ReplicationSlot *mgrepl_local_slot_named(const List *slots, const char *name);

extern MgSlotLabel mgrepl_local_slot_label(const ReplicationSlot *slot);

/* Atomic and durable */
extern void mgrepl_local_slot_set_label(const ReplicationSlot *slot, MgSlotLabel label);

#endif							/* MGREPL_FOLLOWERS_LOCAL_SLOTS_H */
