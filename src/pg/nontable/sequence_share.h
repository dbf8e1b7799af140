/*
 * pg/nontable/sequence_share.h - the rules by which sequence values follow time (decision 0074).
 *
 * Only the holders of the latest ordered allocation have values.  A single holder gets consecutive
 * ones.  Each of k holders gets every k-th value, and skips those below a value that another holder
 * has committed, its "floor".
 *
 * The functions for an MgSequence need the mutex of its set.  They neither allocate nor fail.
 */
#ifndef MGREPL_NONTABLE_SEQUENCE_SHARE_H
#define MGREPL_NONTABLE_SEQUENCE_SHARE_H

#include "postgres.h"

#include "core/buf.h"
#include "pg/nontable/sequence.h"

typedef struct MgAllocation
{
	int64		first;			/* the first value of the first holder */
	int64		increment;		/* of the sequence */
	uint64		count;			/* values for each holder */
	uint8		n_holders;		/* 0: the block is not ordered */
	uint64		holders[MG_SEQUENCE_PEERS + 1]; /* tokens; the first has asked for the block */
} MgAllocation;

extern void mgrepl_allocation_encode(mg_buf *to, const MgAllocation *allocation);
extern bool mgrepl_allocation_decode(mg_reader *from, MgAllocation *allocation);

/* Returns the values of the holder with this token, which are none for any other token. */
extern MgNumbers mgrepl_allocation_part(const MgAllocation *allocation, uint64 token);

/* Appends a holder, unless it is one already or there is no room. */
extern void mgrepl_allocation_add_holder(MgAllocation *allocation, uint64 token);

/* Adds holders to a new block: this node, and the nodes that have lately competed with it. */
extern void mgrepl_share_choose_holders(const MgSequence *s, int64 now_us,
										MgAllocation *allocation);

/* Another node has allocated or drawn values.  Call this before its effect on the blocks. */
extern void mgrepl_share_note_peer(MgSequence *s, uint64 token, int64 now_us);

/* Discards the blocks, except for the draws that have already begun. */
extern void mgrepl_share_retire_blocks(MgSequence *s, int64 now_us);

/* Skips this node's values up to the floor.  If none would be left, it retires the blocks. */
extern void mgrepl_share_raise_floor(MgSequence *s, int64 floor, int64 now_us);

/* Before an ordered draw: discards unordered blocks, and shared ones that no other node uses. */
extern void mgrepl_share_drop_unfit(MgSequence *s, int64 now_us);

#endif							/* MGREPL_NONTABLE_SEQUENCE_SHARE_H */
