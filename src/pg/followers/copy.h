/*
 * pg/followers/copy.h - this node's copy of a cluster slot.
 *
 * A copy is a logical slot with a label file in its directory.  So the label disappears with the
 * slot, and a slot from before release 1.4 stays ordinary whatever its name.
 *
 * A subscriber's sync slot exists on one node only, and has a label if it uses cluster LSNs.  Its
 * "id" is the hash of its name, and "confirmed" is the seqno at which it was created.
 */
#ifndef MGREPL_FOLLOWERS_COPY_H
#define MGREPL_FOLLOWERS_COPY_H

#include "postgres.h"

#include "access/xlogreader.h"
#include "access/xlogutils.h"
#include "nodes/pg_list.h"

#define MG_LOCAL_WAL_READER \
	XL_ROUTINE(.page_read = read_local_xlog_page, .segment_open = wal_segment_open, \
			   .segment_close = wal_segment_close)

typedef struct MgCopyLabel
{
	uint64		id;				/* of the MgSlotEntry */
	uint64		bound;			/* the copy can decode all transactions after this seqno */
	uint64		confirmed;		/* as in progress.h, for a restart */
} MgCopyLabel;

typedef struct MgCopy
{
	char		name[NAMEDATALEN];
	Oid			database;
	MgCopyLabel label;
	bool		is_active;
	bool		is_lost;		/* PostgreSQL has invalidated it */
} MgCopy;

extern bool mgrepl_is_cluster_slot_name(const char *name);

/* Is it the name that a subscriber gives to the slot for one table's initial copy? */
extern bool mgrepl_is_sync_slot_name(const char *name);

/* The MgCopy of all databases, or of that name.  NULL if the slot is missing or ordinary. */
extern List *mgrepl_copy_list(void);
extern MgCopy *mgrepl_copy_find(const char *name);

/* The seqno of the reader's record if that is a replicated commit, and otherwise 0 */
extern uint64 mgrepl_copy_record_seqno(XLogReaderState *reader);

/* Reads the next record, and returns that seqno. */
extern uint64 mgrepl_copy_read_record(XLogReaderState *reader);

/* Flushes WAL, and returns an LSN that follows all commits up to *seqno, the node's position. */
extern XLogRecPtr mgrepl_copy_flush_wal(uint64 *seqno);

/*
 * In an applier's transaction: may it take a further writeset?  Not if the database has a logical
 * slot, whose consumer must see the transactions of their origins.
 */
extern bool mgrepl_copy_allows_merging(void);

/* ---- for the process that holds the slot ---- */

/* The seqno up to which the snapshot of a new slot sees */
extern uint64 mgrepl_copy_consistent_seqno(void);

extern void mgrepl_copy_write_label(const MgCopyLabel *label);

/* Releases the WAL before "lsn", which must hold no commit after "confirmed". */
extern void mgrepl_copy_advance(MgCopyLabel *label, uint64 confirmed, XLogRecPtr lsn);

#endif							/* MGREPL_FOLLOWERS_COPY_H */
