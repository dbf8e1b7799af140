/*
 * pg/identity/log_volume.h - keeps a member from starting without the volume of its writeset log.
 *
 * After a crash, acknowledged commits can be in the writeset logs only.  A node that created a new
 * log on a bare mount point would forget them, and lose its vote.  So a log directory outside the
 * data directory, or on another file system, gets a stamp (pg/storage/stamp.h), and the provider
 * waits for it.
 *
 * Data without a record accepts any directory: a backup, a joined node, or the data of release 1.6.
 * mgrepl.accept_log_loss() removes the record.  A directory is stamped only when the node first
 * depends on it.  Until then, the former volume can still return.
 *
 * Only the provider calls these functions, outside a transaction.
 */
#ifndef MGREPL_IDENTITY_LOG_VOLUME_H
#define MGREPL_IDENTITY_LOG_VOLUME_H

#include "postgres.h"

#include "pg/condition/store.h"

/*
 * May the log be opened or created?  If not, "evidence" describes the condition "log_unusable",
 * and is valid until the next call.
 */
extern bool mgrepl_log_volume_is_ready(MgEvidence *evidence);

/* Call this when the log has been opened. */
extern void mgrepl_log_volume_note_open(void);

/*
 * Call this before the node writes anything that it must not forget.  Only the first call of a
 * process does any work.  A failure to stamp the volume is only logged.
 */
extern void mgrepl_log_volume_claim(void);

/* Ends the process if another directory has taken the log's place, and repairs a lost stamp. */
extern void mgrepl_log_volume_watch(void);

#endif							/* MGREPL_IDENTITY_LOG_VOLUME_H */
