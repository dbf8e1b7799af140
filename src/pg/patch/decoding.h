/*
 * pg/patch/decoding.h - reaches a walsender's private state.  See docs/decisions/0052.
 *
 * Probe: decoding.
 * Test: test/t/followers/327_cluster_slots.pl.
 */
#ifndef MGREPL_PATCH_DECODING_H
#define MGREPL_PATCH_DECODING_H

#include "postgres.h"

#include "replication/logical.h"

/* The running replication command, or NULL for SQL */
extern Node *mgrepl_decoding_command(void);

/*
 * Call while START_REPLICATION sends CopyBothResponse.  Returns its decoding context, reset to
 * start at the slot's own position.  Raises an error if that context is not where we expect it.
 */
extern LogicalDecodingContext *mgrepl_decoding_take_context(void);

#endif							/* MGREPL_PATCH_DECODING_H */
