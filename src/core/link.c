/*
 * core/link.c - see link.h.
 *
 * Links carry frames in one direction only, so hearing a peer says nothing about the link to it.
 * A receipt does.  It confirms any frame, not a particular one, so a link with a long queue stays
 * healthy as long as it moves.  Members send each other a frame in every period, empty if need be.
 *
 * Frames for all data members cannot name one addressee.  They earn no receipt while the sender's
 * other frames are meant for another node.  Otherwise two crossed links would confirm each other.
 */
#include "core/link.h"

#include "core/group/group.h"

#define PERIOD_US		INT64_C(250000)
#define PATIENCE_PERIODS	4	/* the shortest wait for a receipt */
#define BACKOFF_US		INT64_C(60000000)	/* after a redial, the patience is doubled so long */
#define TAG_PRIME		65521u

_Static_assert(TAG_PRIME < MG_FRAME_TO_DATA >> MG_FRAME_TO_SHIFT, "no tag means all data nodes");
_Static_assert(MG_FRAME_OUTDATED < MG_FRAME_RECEIPT,
			   "the flags of wire.h stay below those of links");
_Static_assert(MG_PEERS_MAX <= 32, "a set of peers is a uint32_t");

/* ---- addressees ---- */

/* Names that differ in a single byte, as numbered names do, never get the same tag. */
static uint32_t
tag_of_name(const char *name)
{
	uint32_t	hash = 0;

	for (; *name != '\0'; name++)
		hash = (hash * 257 + (uint8_t) *name) % TAG_PRIME;
	return hash + 1;
}

static uint32_t
tag_of_incarnation(uint64_t incarnation)
{
	return (uint32_t) (incarnation % TAG_PRIME) + 1;
}

static uint32_t
tag_of_peer(const mg_peer *p)
{
	if (p->name[0] != '\0')
		return tag_of_name(p->name);
	return p->kind != MG_PEER_SEED && p->incarnation != 0 ? tag_of_incarnation(p->incarnation) : 0;
}

static bool
is_own_tag(const mg_node *node, uint32_t tag)
{
	const mg_view *views[] = {&node->latest, &node->old};

	if (tag == tag_of_name(node->config.name) ||
		tag == tag_of_incarnation(node->config.incarnation))
		return true;

	/* A member that restarts under another name keeps the old one in the view. */
	for (size_t v = 0; v < sizeof(views) / sizeof(views[0]); v++)
	{
		int			m = mg_view_find_voter(views[v], node->self);

		if (m >= 0 && tag == tag_of_name(views[v]->members[m].name))
			return true;
	}
	return false;
}

/* ---- frames ---- */

uint32_t
mg_link_begin_frame(mg_node *node, int i)
{
	mg_peer    *p = &node->peers[i];
	uint32_t	receipt = p->link.owes_receipt ? MG_FRAME_RECEIPT : 0;

	/* The receipt would be lost if a frame were open already. */
	MG_ASSERT(p->kind != MG_PEER_NONE && p->out.len == 0);
	p->link.owes_receipt = false;
	p->link.out_has_data = false;
	return tag_of_peer(p) << MG_FRAME_TO_SHIFT | receipt;
}

void
mg_link_note_message(mg_node *node, int i, mg_msg_type type)
{
	MG_ASSERT(type > MG_MSG_NONE && type < MG_MSG_TYPE_COUNT);
	switch (type)
	{
		case MG_MSG_JOIN_REQUEST:
		case MG_MSG_JOIN_REPLY:
		case MG_MSG_REFUSE:
		case MG_MSG_ACK:
		case MG_MSG_LEAVE_REQUEST:
		case MG_MSG_RESIGN:
		case MG_MSG_VOTE_REQUEST:
		case MG_MSG_VOTE_REPLY:
		case MG_MSG_LEAD:
		case MG_MSG_NOT_MEMBER:
		case MG_MSG_PROBE:
			break;
		default:
			node->peers[i].link.out_has_data = true;
			break;
	}
}

static void
note_answer(mg_link *link)
{
	if (link->wrong_key)
		return;
	link->unanswered_us = 0;
	link->logged = false;
}

bool
mg_link_receive(mg_node *node, int i, const mg_frame_header *fh)
{
	uint32_t	tag = fh->flags >> MG_FRAME_TO_SHIFT;
	bool		to_all = (fh->flags & MG_FRAME_TO_DATA) == MG_FRAME_TO_DATA;
	bool		is_mine = tag == 0 || (to_all ? !mg_is_arbitrator(node) : is_own_tag(node, tag));
	mg_link    *link;

	if (i < 0)
		return is_mine;
	MG_ASSERT(i < MG_PEERS_MAX);
	link = &node->peers[i].link;
	if (tag == 0)
		return true;
	if (!to_all)
		link->astray = !is_mine;
	if (is_mine && !link->astray)
		link->owes_receipt = true;
	if (is_mine && (fh->flags & MG_FRAME_RECEIPT) != 0)
		note_answer(link);
	return is_mine;
}

/* ---- health ---- */

int64_t
mg_suspect_us(const mg_node *node, const mg_peer *p)
{
	return p->segment != node->config.segment && node->config.wan_suspect_us > 0 ?
		node->config.wan_suspect_us : node->config.suspect_us;
}

int64_t
mg_inactive_us(const mg_node *node, const mg_peer *p)
{
	int64_t		us = p->segment != node->config.segment && node->config.wan_inactive_us > 0 ?
		node->config.wan_inactive_us : node->config.inactive_us;

	return us > 0 ? us : 5 * mg_suspect_us(node, p);
}

static bool
is_fellow_member(const mg_node *node, const mg_peer *p)
{
	return node->self != 0 && p->kind == MG_PEER_MEMBER;
}

void
mg_link_changed(mg_node *node, int i, bool up, const char *name)
{
	mg_peer    *p = &node->peers[i];

	MG_ASSERT(p->kind != MG_PEER_NONE);
	p->link.up = up;
	p->link.unanswered_us = 0;
	p->link.wrong_key = up && name != NULL && p->name[0] != '\0' && strcmp(name, p->name) != 0;
	if (p->link.wrong_key && !p->link.logged)
	{
		mg_fx_log(node, "transport: expected node \"%s\" at %s, but \"%s\" answered",
				  p->name, p->address, name);
		p->link.logged = true;
	}
}

static int64_t
period_us(const mg_node *node)
{
	return node->config.keepalive_us > PERIOD_US ? node->config.keepalive_us : PERIOD_US;
}

/*
 * The first redial comes early enough to prevent an eviction.  But it discards the frame in
 * transit, and that frame may only be slow.  So the next wait is longer than the eviction timeout.
 */
static int64_t
patience_us(const mg_node *node, const mg_peer *p)
{
	int64_t		us = p->link.wrong_key ? 0 : mg_inactive_us(node, p) / 3 * 2;

	if (us < PATIENCE_PERIODS * period_us(node))
		us = PATIENCE_PERIODS * period_us(node);
	if (p->link.redialed_us != 0 && node->now_us - p->link.redialed_us < BACKOFF_US)
		us *= 2;
	return us;
}

static bool
expects_receipts(const mg_node *node, const mg_peer *p)
{
	if (p->kind == MG_PEER_NONE || node->state == MG_STATE_INCONSISTENT)
		return false;
	if (node->self == 0 && p->kind == MG_PEER_MEMBER && p->member != node->leader)
		return false;			/* only the leader knows a joiner */

	/*
	 * The transport retries a link that is down by itself, but it resolves the name less and less
	 * often.  That is too slow for a member that is known to be running.
	 */
	return p->link.up || (is_fellow_member(node, p) && p->spoke &&
						  node->now_us - p->heard_us < mg_suspect_us(node, p));
}

static void
redial(mg_node *node, int i)
{
	mg_peer    *p = &node->peers[i];
	size_t		at;
	mg_effect  *e;

	MG_ASSERT(p->kind != MG_PEER_NONE);

	/* Other peers need not send receipts, so their redial is only a precaution. */
	if (is_fellow_member(node, p))
	{
		if (!p->link.logged)
			mg_fx_log(node, "transport: %s does not answer at %s, connecting again",
					  mg_member_label(node, NULL, p->member).text, p->address);
		p->link.logged = true;
		p->link.redialed_us = node->now_us;
	}
	p->link.up = false;
	p->link.unanswered_us = 0;
	at = mg_fx_text(node, p->address);
	e = mg_fx_add(node, MG_FX_CONNECT);
	e->peer = i;
	e->at = at;
	e->ok = true;
}

uint32_t
mg_links_tick(mg_node *node)
{
	int64_t		passed_us = node->now_us - node->links_us;
	uint32_t	due = 0;

	if (passed_us < period_us(node))
		return 0;
	node->links_us = node->now_us;
	if (passed_us > 2 * period_us(node))
		passed_us = period_us(node);	/* a stall of this process does not count */
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_peer    *p = &node->peers[i];

		if (!expects_receipts(node, p))
			p->link.unanswered_us = 0;
		else if ((p->link.unanswered_us += passed_us) >= patience_us(node, p))
			redial(node, i);
		if (is_fellow_member(node, p) && node->state != MG_STATE_INCONSISTENT)
			due |= UINT32_C(1) << i;
	}
	return due;
}
