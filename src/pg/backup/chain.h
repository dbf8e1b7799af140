/*
 * pg/backup/chain.h - whether this node's last base backup and its archive reach the present.
 *
 * The notifier examines the chain, and is the guard of the conditions backup_needed and
 * archive_stalled.  Any process can read the result, which takes only a spinlock.
 *
 * The node knows only what it has handed over.  It cannot tell whether a backup or an archived
 * file still exists.
 */
#ifndef MGREPL_BACKUP_CHAIN_H
#define MGREPL_BACKUP_CHAIN_H

#include "pg/node/backup_chain.h"

extern Size mgrepl_chain_shmem_size(void);
extern void mgrepl_chain_shmem_init(void);

/*
 * In each round of the notifier, outside a transaction: examines the chain if that is due.
 * Returns the pause until the next round, in milliseconds, which is at most "pause_ms".
 */
extern long mgrepl_chain_watch(long pause_ms);

/* The chain of this node, and that which another member has last reported */
extern MgBackupChain mgrepl_chain_here(void);
extern MgBackupChain mgrepl_chain_reported(uint32 member);

/* The name of a state in the view and in the metrics, or NULL for MG_CHAIN_UNKNOWN */
extern const char *mgrepl_chain_state_name(MgChainState state);

#endif							/* MGREPL_BACKUP_CHAIN_H */
