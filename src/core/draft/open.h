/*
 * core/draft/open.h - drafts that grow while their transaction runs (decision 0170).
 *
 * An open draft is the beginning of a streamed writeset (core/writeset.h).  Its bytes go to the
 * members in OPEN_DRAFT messages, which name the length so far.  It has a number and a lane, but
 * it is no submission: it holds no floor, its slot gets no answer, and it can end at any time.
 *
 * The submission of its transaction continues it.  With the last byte it becomes an ordinary draft
 * under the same number, so the members keep what they have received and applied.
 */
#ifndef MG_CORE_DRAFT_OPEN_H
#define MG_CORE_DRAFT_OPEN_H

#include "core/group/group.h"

/* Handles MG_IN_OPEN_DRAFT.  "may_begin" says whether the node takes submissions. */
extern void mg_on_open_input(mg_node *node, const mg_input *in, bool may_begin);

/* Returns the open draft of this slot, or with this number; NULL if there is none. */
extern mg_upload *mg_open_draft_of_slot(mg_node *node, int32_t slot);
extern mg_upload *mg_open_draft_by_number(mg_node *node, uint64_t number);

/* Voids one open draft, or all of them.  These are in core/group/upload.c. */
extern void mg_open_draft_end(mg_node *node, mg_upload *u);
extern void mg_open_drafts_end(mg_node *node);

/* Moves an open draft to the uploads, as the submission "in".  It stays open until it is whole. */
extern mg_upload *mg_open_draft_submit(mg_node *node, mg_upload *open, const mg_input *in);

/*
 * Makes room for the next piece of that submission, and closes the draft if it is the last.
 * Returns false if there is no room.
 */
extern bool mg_open_draft_extend(mg_node *node, mg_upload *u, const mg_input *in);

/* Sends the members what they lack of an open draft, as far as this round allows. */
extern void mg_open_draft_show(mg_node *node, const mg_upload *u);

/* Does a member still lack bytes of an open draft? */
extern bool mg_open_drafts_are_in_transit(const mg_node *node);

#endif							/* MG_CORE_DRAFT_OPEN_H */
