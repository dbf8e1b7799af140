/*
 * core/lock/fence.c - see fence.h.
 *
 * A lease is three quarters of the fence.  It must outlast the time for which the failure of
 * another node can prevent its renewal.
 */
#include "core/lock/fence.h"

#include "core/group/group.h"

#define HEARTBEAT_MAX_US	100000
#define RENEWAL_US			500000	/* from an election to the first lease */

static int64_t
longer(int64_t a_us, int64_t b_us)
{
	return a_us > b_us ? a_us : b_us;
}

static int64_t
short_fence_us(const mg_node *node)
{
	return node->config.inactive_us > 0 ? node->config.inactive_us : 5 * node->config.suspect_us;
}

static int64_t
needed_fence_us(const mg_node *node)
{
	int64_t		suspect_us = longer(node->config.suspect_us, node->config.wan_suspect_us);
	int64_t		inactive_us = longer(short_fence_us(node), node->config.wan_inactive_us);
	int64_t		detection_us = suspect_us;

	/* Arbitrators confirm no lease, so a renewal may have to wait for an eviction. */
	for (uint32_t m = 0; m < node->latest.n; m++)
		if (node->latest.members[m].role == MG_ROLE_ARBITRATOR)
			detection_us = inactive_us;

	/* The election gets another suspect timeout. */
	return longer(inactive_us, (detection_us + suspect_us + RENEWAL_US) / 3 * 4);
}

/* The seqno alone is not enough, because a later leader can put another view there. */
static uint64_t
hash_members(const mg_view *view)
{
	uint64_t	hash = view->members_id;

	for (uint32_t m = 0; m < view->n; m++)
		hash = mg_mix64(hash) + view->members[m].id;
	return hash;
}

/*
 * For the first view that this process sees.  Even a sole member may have evicted a holder just
 * before it restarted, unless the members are still those of the cluster's bootstrap.
 */
static bool
may_have_former_members(const mg_node *node)
{
	bool		has_bootstrapped = node->leading && node->lead_start == node->latest.members_id;

	return node->latest.n > 1 || (node->latest.members_id > 1 && !has_bootstrapped);
}

void
mg_fence_follow(mg_node *node)
{
	mg_locks   *locks = &node->locks;
	uint64_t	members = hash_members(&node->latest);

	if (members != locks->members)
	{
		if (locks->leader == NULL && (locks->members != 0 || may_have_former_members(node)))
			locks->members_changed_us = node->now_us;
		locks->members = members;
		locks->fence_us = longer(locks->fence_us, needed_fence_us(node));
	}
	if (members == locks->members_cleared)
		locks->members_changed_us = 0;
}

int64_t
mg_fence_lease_us(const mg_node *node)
{
	return needed_fence_us(node) / 4 * 3;
}

int64_t
mg_fence_heartbeat_us(const mg_node *node)
{
	int64_t		us = short_fence_us(node) / 20;

	return us < HEARTBEAT_MAX_US ? us : HEARTBEAT_MAX_US;
}
