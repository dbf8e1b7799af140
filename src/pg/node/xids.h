/*
 * pg/node/xids.h - how many XIDs and multixact IDs this server has left, and what holds them.
 *
 * Each node has its own counters.  PostgreSQL assigns no more IDs shortly before they would wrap
 * around, until VACUUM has frozen the oldest ones.  pg/condition/wraparound.h acts on this.
 */
#ifndef MGREPL_NODE_XIDS_H
#define MGREPL_NODE_XIDS_H

#include "postgres.h"

/* The last IDs before PostgreSQL's limit are kept for applying what is already ordered. */
#define MG_XIDS_RESERVED	10000000

typedef struct MgIdSupply
{
	int64		age;			/* of the oldest ID that may be unfrozen */
	int64		left;			/* until PostgreSQL's limit; never negative */
	Oid			database;		/* has the oldest ID; InvalidOid for multixacts */
} MgIdSupply;

/* Each takes an LWLock for a moment, and needs no transaction. */
extern MgIdSupply mgrepl_xid_supply(void);
extern MgIdSupply mgrepl_multixact_supply(void);

typedef enum MgHolderKind
{
	MG_HOLDER_NONE = 0,
	MG_HOLDER_PREPARED,
	MG_HOLDER_SLOT,
	MG_HOLDER_PROCESS			/* its transaction, its snapshot, or the feedback of its standby */
} MgHolderKind;

/* Something that keeps VACUUM from freezing */
typedef struct MgXidHolder
{
	MgHolderKind kind;
	int64		age;			/* of the XID that it holds */
	const char *name;			/* the GID, the slot's name or the PID */
	Oid			database;		/* InvalidOid if it has none */
} MgXidHolder;

/* Returns the oldest holder.  Needs a transaction, and allocates in the current memory context. */
extern MgXidHolder mgrepl_oldest_xid_holder(void);

#endif							/* MGREPL_NODE_XIDS_H */
