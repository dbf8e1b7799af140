/*
 * core/awaited.c - see awaited.h.
 *
 * A member waits for the other members that it does not hear.  A node that has left waits for
 * the members that stayed.  Some of those may have left later.  They ask to join, too, and are
 * then not named.  After a shutdown of one node after another, only the last one remains.
 */
#include "core/awaited.h"

#include <stdio.h>

#include "core/group/group.h"

#define UPDATE_US	100000
#define SETTLE_US	1000000		/* an election usually ends within this time */
#define JOINING_US	5000000		/* a request to join counts for this long */

typedef struct name_list
{
	char		text[MG_REASON_BYTES_MAX / 2];
	uint32_t	n;
	uint32_t	omitted;
} name_list;

_Static_assert(MG_NAME_BYTES_MAX + sizeof(", \"\"") <= MG_REASON_BYTES_MAX / 2, "a name fits");

static void
list_add(name_list *list, const char *name)
{
	size_t		len = strlen(list->text);

	list->n++;
	if (list->omitted > 0 || len + strlen(name) + sizeof(", \"\"") > sizeof(list->text))
		list->omitted++;
	else
		snprintf(list->text + len, sizeof(list->text) - len, "%s\"%s\"", len > 0 ? ", " : "", name);
}

static void
set_reason(mg_node *node, mg_node_state state, const char *start, const name_list *list)
{
	char		more[32] = "";
	char		reason[MG_REASON_BYTES_MAX];

	MG_ASSERT(list->omitted < list->n);
	if (list->omitted > 0)
		snprintf(more, sizeof(more), " and %u more", list->omitted);
	snprintf(reason, sizeof(reason), "%.88s node%s %s%s", start, list->n > 1 ? "s" : "",
			 list->text, more);
	mg_node_shift(node, state, reason);
}

static void
explain_join(mg_node *node)
{
	const mg_awaited *a = &node->awaited;
	name_list	list = {0};

	for (uint32_t m = 0; m < a->n; m++)
		if (a->members[m].joining_us == 0 || node->now_us - a->members[m].joining_us >= JOINING_US)
			list_add(&list, a->members[m].name);
	if (list.n > 0)
		set_reason(node, MG_STATE_PRIMARY,
				   MG_REASON_NOT_ADMITTED "; after a full stop (not a restore), start", &list);
	else
		mg_node_shift(node, MG_STATE_PRIMARY, MG_REASON_NOT_ADMITTED
					  "; after a full stop (not a restore), start the node that stopped last");
}

void
mg_awaited_begin_join(mg_node *node)
{
	mg_awaited *a = &node->awaited;

	if (node->latest.n > 0)
		a->n = 0;				/* else this is a repeated attempt */
	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];

		if (!mg_may_lead(member) || strcmp(member->name, node->config.name) == 0)
			continue;
		MG_ASSERT(a->n < MG_MEMBERS_MAX);
		memcpy(a->members[a->n].name, member->name, sizeof(member->name));
		a->members[a->n++].joining_us = 0;
	}
	explain_join(node);
}

void
mg_awaited_note_joiner(mg_node *node, const char *name)
{
	int			voter = mg_view_find_voter_name(&node->latest, name);

	if (voter >= 0 && !mg_member_is_heard(node, node->latest.members[voter].id))
	{
		node->awaited.joining_voter = node->latest.members[voter].id;
		node->awaited.joining_us = node->now_us;
	}
	for (uint32_t m = 0; m < node->awaited.n; m++)
		if (strcmp(node->awaited.members[m].name, name) == 0)
			node->awaited.members[m].joining_us = node->now_us;
}

const char *
mg_node_joining_voter(const mg_node *node)
{
	int			m = mg_view_find_voter(&node->latest, node->awaited.joining_voter);

	if (m < 0 || node->self == 0 || node->now_us - node->awaited.joining_us >= JOINING_US)
		return NULL;
	return node->latest.members[m].name;
}

static void
add_silent(const mg_node *node, name_list *list, const mg_member *member)
{
	int			i = mg_peer_of_member(node, member->id);

	if (member->id != node->self && member->weight > 0 &&
		(i < 0 || !node->peers[i].spoke || !mg_member_is_heard(node, member->id)))
		list_add(list, member->name);
}

static void
explain_search(mg_node *node, const char *reason)
{
	name_list	list = {0};
	char		start[MG_REASON_BYTES_MAX];

	if (strncmp(node->reason, reason, strlen(reason)) != 0)
		return;
	if (node->no_leader_us != 0 && node->now_us - node->no_leader_us >= SETTLE_US)
	{
		for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
			add_silent(node, &list, &node->latest.members[m]);
		for (uint32_t m = 0; mg_is_joint(node) && m < mg_view_size(&node->old); m++)
			if (mg_view_find_voter(&node->latest, node->old.members[m].id) < 0)
				add_silent(node, &list, &node->old.members[m]);
	}
	snprintf(start, sizeof(start), "%s; waiting for", reason);
	if (list.n > 0)
		set_reason(node, MG_STATE_NON_PRIMARY, start, &list);
	else
		mg_node_shift(node, MG_STATE_NON_PRIMARY, reason);
}

/* An absent member that has found the leader waits only for its own log. */
static void
explain_return(mg_node *node)
{
	static const char reason[] = "catching up from the writeset log of the leader";

	if (mg_is_absent(node, node->self) && mg_leader_is_there(node))
		mg_node_shift(node, MG_STATE_NON_PRIMARY, reason);
	else if (strcmp(node->reason, reason) == 0)
		mg_node_shift(node, MG_STATE_NON_PRIMARY, MG_REASON_SEARCHING);
}

void
mg_awaited_tick(mg_node *node)
{
	if (node->now_us - node->awaited.updated_us < UPDATE_US)
		return;
	node->awaited.updated_us = node->now_us;
	if (node->state == MG_STATE_PRIMARY && !node->again)
		explain_join(node);
	else if (node->state == MG_STATE_NON_PRIMARY && node->self != 0)
	{
		explain_return(node);
		explain_search(node, MG_REASON_SEARCHING);
		explain_search(node, MG_REASON_NO_MAJORITY);
	}
}
