/*
 * core/partner/choose.c - the leader chooses the partners of each entry.
 *
 * Without partners, a commit waits for the fastest quorum.  So a member is fit to be a partner only
 * if its round trip and its flushes are nearly as fast as that quorum's, and if no commit has
 * recently waited a whole interval for it.  Nothing is batched while the fit members are no quorum.
 *
 * Among the fit members, the leader prefers those that are awake anyway.
 */
#include "core/partner/partner.h"

#include "core/group/group.h"

#define SLACK_US		1000	/* a partner may take 3/2 of the best quorum's time, plus this */
#define PAUSE_US		INT64_C(100000)
#define AVOID_MAX_US	INT64_C(10000000)
#define PROVEN_USES		16		/* a partner that fails sooner is avoided twice as long as before */
#define CONFLICT_GAP	32		/* rarer conflicts cost less than batches save */
#define UNFIT			INT64_MAX

static uint16_t
member_bit(const mg_node *node, mg_member_id id)
{
	int			m = mg_view_find(&node->latest, id);

	return m >= 0 ? (uint16_t) (1u << m) : 0;
}

/* Returns NULL for this node itself. */
static mg_peer *
peer_at(mg_node *node, uint32_t m)
{
	mg_member_id id = node->latest.members[m].id;
	int			i = id != node->self ? mg_peer_of_member(node, id) : -1;

	MG_ASSERT(m < node->latest.n);
	return i >= 0 ? &node->peers[i] : NULL;
}

static mg_partner_record *
record_at(mg_node *node, uint32_t m)
{
	mg_peer    *p = peer_at(node, m);

	return p != NULL ? &p->batch.record : &node->partners.record;
}

/* The time that the member at position "m" would take to acknowledge an entry, or UNFIT. */
static int64_t
expected_us(mg_node *node, uint32_t m)
{
	const mg_member *member = &node->latest.members[m];
	const mg_partner_record *record = record_at(node, m);
	const mg_peer *p = peer_at(node, m);

	if (member->role != MG_ROLE_DATA || member->weight == 0 ||
		node->now_us < record->avoided_until || !mg_member_is_heard(node, member->id))
		return UNFIT;
	if (p == NULL)
		return record->flush_us;
	if (!p->acked || p->catching_up || p->leaving || p->stopping_life == p->life ||
		mg_peer_is_far_behind(p))
		return UNFIT;
	return record->flush_us + p->line.base_us;
}

static uint16_t
members_within(const int64_t *times, uint32_t n, int64_t limit_us)
{
	uint16_t	members = 0;

	MG_ASSERT(limit_us != UNFIT);
	for (uint32_t m = 0; m < n; m++)
		if (times[m] <= limit_us)
			members |= (uint16_t) (1u << m);
	return members;
}

/* Returns a quorum, or 0.  It is 0 also if all partners would be late. */
static uint16_t
fit_members(mg_node *node)
{
	uint32_t	n = node->latest.n;
	int64_t		times[MG_MEMBERS_MAX];
	int64_t		best_us = node->config.batch_us;

	for (uint32_t m = 0; m < n; m++)
		times[m] = expected_us(node, m);
	for (uint32_t m = 0; m < n; m++)
		if (times[m] < best_us && mg_quorum_delivers(node, members_within(times, n, times[m])))
			best_us = times[m];
	if (best_us == node->config.batch_us)
		return 0;
	return members_within(times, n, best_us * 3 / 2 + SLACK_US);
}

static uint16_t
lease_holders(const mg_node *node)
{
	uint16_t	members = 0;

	for (uint32_t left = node->partners.peers; left != 0; left &= left - 1)
		if (mg_grants_has_holder(node, __builtin_ctz(left)))
			members |= member_bit(node, node->peers[__builtin_ctz(left)].member);
	return members;
}

/*
 * Adds fit members until they are a quorum.  The holder of a lease must answer the origin in any
 * case, so it comes before the leader, whose own answer travels with the seqno.
 */
static uint16_t
smallest_quorum(const mg_node *node, mg_member_id origin)
{
	const uint16_t preferred[] = {
		member_bit(node, origin), lease_holders(node), member_bit(node, node->self),
		member_bit(node, node->partners.last_origin), UINT16_MAX
	};
	uint32_t	chosen = 0;

	for (size_t k = 0; k < sizeof(preferred) / sizeof(preferred[0]); k++)
		for (uint32_t left = preferred[k] & node->partners.fit & ~chosen; left != 0;
			 left &= left - 1)
		{
			chosen |= left & -left;
			if (mg_quorum_delivers(node, chosen))
				return (uint16_t) chosen;
		}
	return 0;
}

/* Readers there would wait for the entry, and then have to ask its origin for the result. */
static bool
has_other_direct_holder(const mg_node *node, mg_member_id origin)
{
	for (uint32_t left = node->reads.direct; left != 0; left &= left - 1)
		if (node->peers[__builtin_ctz(left)].member != origin)
			return true;
	return false;
}

uint16_t
mg_partners_choose(mg_node *node, mg_member_id origin)
{
	mg_partners *s = &node->partners;
	uint16_t	partners;

	MG_ASSERT(node->leading);
	if (node->view.id != node->latest.id || node->view.epoch != node->epoch ||
		node->now_us < s->paused_until || has_other_direct_holder(node, origin))
		return 0;
	if (node->now_us >= s->fit_until || s->fit_view != node->view.id)
	{
		s->fit = fit_members(node);
		s->fit_view = node->view.id;
		s->fit_until = node->now_us + node->config.batch_us;
	}
	partners = smallest_quorum(node, origin);
	for (uint32_t left = partners; left != 0; left &= left - 1)
		record_at(node, (uint32_t) __builtin_ctz(left))->uses++;
	if (origin != node->self)
		s->last_origin = origin;
	return partners;
}

void
mg_partners_pause(mg_node *node)
{
	node->partners.paused_until = node->now_us + PAUSE_US;
}

/* A node that learns of commits later has more conflicts, so frequent ones pause the batches. */
void
mg_partners_note_conflict(mg_node *node, mg_seqno seqno)
{
	if (seqno - node->partners.conflict < CONFLICT_GAP)
		mg_partners_pause(node);
	node->partners.conflict = seqno;
}

void
mg_partners_avoid(mg_node *node, uint16_t members)
{
	MG_ASSERT(node->leading);
	if (members == 0)
		mg_partners_pause(node);
	node->partners.fit_until = 0;
	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		mg_partner_record *record = record_at(node, m);

		if ((members >> m & 1) == 0 || node->now_us < record->avoided_until)
			continue;
		if (record->uses >= PROVEN_USES || record->avoided_us == 0)
			record->avoided_us = PAUSE_US;
		else if (record->avoided_us < AVOID_MAX_US / 2)
			record->avoided_us *= 2;
		MG_ASSERT(record->avoided_us <= AVOID_MAX_US);
		record->avoided_until = node->now_us + record->avoided_us;
		record->uses = 0;
	}
}
