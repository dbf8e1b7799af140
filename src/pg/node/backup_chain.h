/*
 * pg/node/backup_chain.h - what a node knows about its last base backup and the WAL since then.
 *
 * pg/backup/chain.h maintains it, and the members exchange it with their conditions.
 */
#ifndef MGREPL_NODE_BACKUP_CHAIN_H
#define MGREPL_NODE_BACKUP_CHAIN_H

#include "postgres.h"

#include "datatype/timestamp.h"

/* These values are sent to other members.  If several apply, the state is the first of them. */
typedef enum MgChainState
{
	MG_CHAIN_UNKNOWN = 0,		/* not examined or reported yet */
	MG_CHAIN_OFF,				/* the node does not archive */
	MG_CHAIN_NO_BACKUP,			/* it archives, but knows no base backup */
	MG_CHAIN_BROKEN,			/* recovery from its last base backup ends before the present */
	MG_CHAIN_STALLED,			/* its WAL is complete, but waits to be archived */
	MG_CHAIN_CONTINUOUS,
	MG_CHAIN_STATE_COUNT
} MgChainState;

typedef struct MgBackupChain
{
	MgChainState state;
	TimestampTz backup_at;		/* when the last base backup ended, or 0 */
	TimestampTz archived_at;	/* when a WAL file was last archived, or 0 */
} MgBackupChain;

#endif							/* MGREPL_NODE_BACKUP_CHAIN_H */
