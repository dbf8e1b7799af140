/*
 * core/lock/batches.h - a member answers for the rows of its batches.  Private to the core.
 *
 * A batch takes one lock (MG_LOCK_BATCH) for each table and mode, and its rows stay on its node.
 * The leader sends that member a notice of each conflicting lock that another member has or wants
 * in the table (notice.c).  The member answers with the rows that its batches hold.
 *
 * A session adds a row by itself unless the notice filter names the row or its table.  Otherwise it
 * adds its rows tentatively, and has them verified: against the notices, and against the batches of
 * other members, which are asked directly.  It cuts the first row that fails and all later ones,
 * and requests that row from the leader.  Decision 0161 has the safety argument.
 *
 * A message between two members is an MG_MSG_LOCKS that begins with u64 0, which is no incarnation.
 * Then follow u8 "this is the answer", and u64 incarnation, u32 slot and u64 tag of the VERIFY.
 * A question continues with its rows.  An answer continues with u32 number of rows before the first
 * conflict, and u64 seqno that covers the sender's earlier batches.  Neither is repeated.
 */
#ifndef MG_CORE_LOCK_BATCHES_H
#define MG_CORE_LOCK_BATCHES_H

#include "core/lock/key_map.h"
#include "core/lock/row_set.h"
#include "core/node.h"

/* All zeros at first */
typedef struct mg_batches
{
	struct mg_slot_batch *first;	/* of the slots that have requested a batch lock */
	mg_row_store store;
	mg_key_map	notices;		/* the open ones of this session with the leader */
	mg_seqno	released;		/* covers the commits of the batches that have ended */
} mg_batches;

/* These take the owner's operations.  The first reads the rows that follow MG_LOCK_ROWS. */
extern void mg_batches_take_rows(mg_node *node, const mg_lock_op *op, mg_reader *r);
extern void mg_batches_take_lock(mg_node *node, const mg_lock_op *op);
extern void mg_batches_take_release(mg_node *node, const mg_lock_op *op);
extern void mg_batches_verify(mg_node *node, const mg_lock_op *op);

/* Sends the reports that must precede this MG_LOCK_NOTED. */
extern void mg_batches_report(mg_node *node, const mg_lock_op *op);

/* Takes a NOTICE or a NOTICE_END from the leader.  Returns false if it is not valid. */
extern bool mg_batches_take_notice(mg_node *node, const mg_lock_op *op);
extern void mg_batches_forget_notices(mg_node *node);

/* Returns false, and reads nothing, unless peer i has sent a question or an answer. */
extern bool mg_batches_receive(mg_node *node, int i, mg_reader *r);

extern void mg_batches_round(mg_node *node);
extern void mg_batches_free(mg_node *node);

#endif							/* MG_CORE_LOCK_BATCHES_H */
