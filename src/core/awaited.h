/*
 * core/awaited.h - names the nodes that a node outside the primary component is waiting for.
 *
 * Private to the core.  The names are appended to the reason for the node's state.  They are
 * advice for the operator, and no decision depends on them.
 */
#ifndef MG_CORE_AWAITED_H
#define MG_CORE_AWAITED_H

#include "core/node.h"

/* The reasons to which names are appended */
#define MG_REASON_SEARCHING		"started, searching for the other members"
#define MG_REASON_NO_MAJORITY	"a majority of the members is not reachable"
#define MG_REASON_NOT_ADMITTED	"waiting for admission to the primary component"

typedef struct mg_awaited
{
	int64_t		updated_us;

	/* For a member: the voter that has last asked to join, and when */
	mg_member_id joining_voter;
	int64_t		joining_us;

	/* For a joiner: the other data members of the last view that it knows */
	uint32_t	n;
	struct
	{
		char		name[MG_NAME_BYTES_MAX];
		int64_t		joining_us;	/* when that node last asked to join; 0: never */
	}			members[MG_MEMBERS_MAX];
} mg_awaited;

/* Enters state PRIMARY.  Call it before the node forgets its last view. */
extern void mg_awaited_begin_join(mg_node *node);

/* The named node asks to join, so it cannot admit this one. */
extern void mg_awaited_note_joiner(mg_node *node, const char *name);

extern void mg_awaited_tick(mg_node *node);

#endif							/* MG_CORE_AWAITED_H */
