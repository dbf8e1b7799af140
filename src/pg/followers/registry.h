/*
 * pg/followers/registry.h - the list of cluster slots.
 *
 * An entry is an inert setting of the role mgrepl_admin, as a cluster setting is.  So it changes in
 * the cluster's order, and reaches members that are down, new or rebuilt.  Each member then
 * creates, advances and drops its copy by itself (keeper.h).  progress.h has the positions.
 */
#ifndef MGREPL_FOLLOWERS_REGISTRY_H
#define MGREPL_FOLLOWERS_REGISTRY_H

#include "postgres.h"

#include "nodes/pg_list.h"

#define MG_CLUSTER_SLOTS_MAX	64
#define MG_CLUSTER_SLOT_PREFIX	"cluster_"

/* Such a cluster slot has no consumer.  It follows the ordinary slot with the rest of its name. */
#define MG_SPARE_SLOT_PREFIX	"cluster_for_"

typedef struct MgSlotEntry
{
	uint64		id;				/* random; tells a slot from an earlier one of that name */
	uint64		history;		/* the cluster and branch whose seqnos it counts */
	uint32		database;		/* its number (pg/node/database_map.h) */
	char		name[NAMEDATALEN];
	char		plugin[NAMEDATALEN];
} MgSlotEntry;

/* All functions need a transaction. */

/* What this node has committed, without the slots of dropped databases */
extern List *mgrepl_registry_list(void);
extern MgSlotEntry *mgrepl_registry_find(const char *name);

/* Does the current database have a cluster slot other than a spare? */
extern bool mgrepl_registry_has_cluster_slot(void);

extern bool mgrepl_registry_is_spare(const MgSlotEntry *entry);
extern Oid	mgrepl_registry_database(const MgSlotEntry *entry);

/* Is it from before a forced bootstrap or a restore?  Its positions mean nothing then. */
extern bool mgrepl_registry_is_obsolete(const MgSlotEntry *entry);

/* A new entry for the current database, which is not stored yet */
extern MgSlotEntry mgrepl_registry_make(const char *name, const char *plugin);

/*
 * A worker commits these changes, whatever becomes of the caller's transaction.  Storing fails if
 * the name is taken.  Removing a missing entry does nothing.
 */
extern void mgrepl_registry_store(const MgSlotEntry *entry);
extern void mgrepl_registry_remove(const MgSlotEntry *entry);

/* That worker */
extern PGDLLEXPORT void mgrepl_registry_change(void);

/* The same on every node */
extern uint64 mgrepl_registry_hash(const char *name);

/* Waits until this node has all commits of the others.  ERROR 57P03 if it cannot. */
extern void mgrepl_registry_catch_up(void);

#endif							/* MGREPL_FOLLOWERS_REGISTRY_H */
