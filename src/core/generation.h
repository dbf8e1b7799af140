/*
 * core/generation.h - a member stops taking part, and keeps its identity and its vote.
 *
 * Private to the core.  See core/voters.h for the rules.
 */
#ifndef MG_CORE_GENERATION_H
#define MG_CORE_GENERATION_H

#include "core/node.h"

/*
 * Ends a generation that is over.  A node that shuts down stops.  If "is_agreed", so does one that
 * is to be rebuilt, and one whose data differs gives up its identity.  Any other node
 * asks its owner for a restart.
 */
extern void mg_end_generation(mg_node *node, bool is_agreed);

/* Stops taking part without a change of the saved state, as a crash would. */
extern void mg_stop_as_member(mg_node *node, const char *why);

#endif							/* MG_CORE_GENERATION_H */
