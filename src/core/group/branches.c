/*
 * core/group/branches.c - keeps the nodes of different branches apart.
 *
 * The branch id is part of the cluster hash in every frame.  Votes, orders and acknowledgements
 * of another branch are therefore ignored like those of another cluster, also by earlier
 * releases.  Requests to join are the only messages that cross hashes; they are turned away here.
 *
 * All that branches say to each other is a notice, a REFUSE that names the sender's branch.  It
 * answers a request to join or to vote, so that the asker can tell its operator.  Members of a
 * forced branch also send it unasked, so that two running clusters learn of each other.
 *
 * A node changes its branch by asking to join with the other branch's hash.  It does so in two
 * cases only:
 *	- The operator has ordered this join.
 *	- The operator has forced the bootstrap on a member that this process was in contact with,
 *	  and this node has no leader and no entry that the new branch lacks.
 * The choice is saved, because a state transfer or a restart may come before the admission.
 *
 * A branch is superseded for good when one of its members hears from a primary component of a
 * higher rank (core/branch.h).  That member relays the notice to the others.  They remain a
 * cluster, so that all of them apply what it has committed, but their owners refuse clients.
 */
#include "core/group/group.h"

#include <stdio.h>

#include "core/copy.h"

#define NOTICE_VALID_US		INT64_C(10000000)
#define INVITATION_US		INT64_C(10000000)
#define OWN_BRANCH_FIRST_US	INT64_C(500000) /* the own branch gets this long to answer, too */

#define NOTICE_PRIMARY		0x01	/* see mg_other_branch.primary */
#define NOTICE_INVITES		0x02	/* the forced bootstrap includes the receiver */
#define NOTICE_UNASKED		0x04	/* the receiver is to answer with its own notice */
#define NOTICE_RELAYED		0x08	/* it names the branch that has superseded the sender's */

typedef struct notice
{
	char		address[MG_ADDRESS_BYTES_MAX];
	uint64_t	whom;			/* the incarnation whose request it answers, 0: none */
	uint8_t		flags;
	mg_branch	branch;
} notice;

/* ---- the own branch ---- */

/* Called by a forced bootstrap, while the node still knows its peers. */
void
mg_branch_note_companions(mg_node *node, bool differed)
{
	mg_branches *b = &node->branches;

	b->invites_until = differed ? 0 : node->now_us + INVITATION_US;
	for (int i = 0; i < MG_PEERS_MAX; i++)
	{
		const mg_peer *p = &node->peers[i];
		bool		heard = p->kind == MG_PEER_MEMBER && p->spoke;

		b->companions[i] = heard && mg_member_is_heard(node, p->member) ? p->incarnation : 0;
	}
}

void
mg_branch_enter(mg_node *node, const mg_branch *branch)
{
	mg_branches *b = &node->branches;

	if (branch->id != b->own.id)
	{
		mg_fx_log(node, "group: this node is now on branch %s, and was on branch %s",
				  mg_branch_name_of(branch->id).text, mg_branch_name_of(b->own.id).text);
		node->seen_epoch = node->promised;	/* the epochs of the old branch do not count */
		b->other_us = b->held_until = b->searches_until = 0;
		b->has_original = false;
		b->superseded_by = (mg_other_branch) {0};
	}
	b->own = *branch;
	b->sought = branch->id;
	b->may_change = false;
	mg_state_rehash(node);
}

/*
 * Only a member or the operator's explicit order replaces a cluster.  mgrepl.resume() and a node
 * that has diverged may run beside the original, so they do not outrank it.  They are no copies
 * either, because a cluster that they continue must still outrank its backups and its predecessors.
 * Data from a backup is a copy in both cases, because it may be a test restore.
 */
static mg_branch_kind
kind_of_bootstrap(uint8_t flags, bool was_member)
{
	if ((flags & MG_BOOTSTRAP_RESUMES) != 0)
		return (flags & MG_BOOTSTRAP_RESTORED) != 0 ? MG_BRANCH_COPY : MG_BRANCH_CONTINUATION;
	if ((flags & MG_BOOTSTRAP_REPLACES) != 0)
		return MG_BRANCH_SUCCESSOR;
	if ((flags & MG_BOOTSTRAP_DIFFERED) != 0)
		return (flags & MG_BOOTSTRAP_RESTORED) != 0 ? MG_BRANCH_COPY : MG_BRANCH_CONTINUATION;
	return was_member ? MG_BRANCH_SUCCESSOR : MG_BRANCH_COPY;
}

/* Returns the highest known branch that a successor is to outrank.  A copy remains a copy. */
static uint64_t
branch_to_replace(const mg_node *node, const mg_input *in)
{
	const mg_other_branch *known[] = {mg_node_superseded_by(node), mg_node_other_branch(node)};
	uint64_t	highest = node->branches.own.id;

	if ((in->flags & MG_BOOTSTRAP_REPLACES) != 0 && mg_branch_outranks(in->total, highest))
		highest = in->total;
	for (size_t k = 0; k < sizeof(known) / sizeof(known[0]); k++)
		if (known[k] != NULL && mg_branch_outranks(known[k]->branch.id, highest) &&
			mg_branch_is_copy(known[k]->branch.id) == mg_branch_is_copy(highest))
			highest = known[k]->branch.id;
	return highest;
}

/* The new branch continues after the own log.  The epoch separates two of one process. */
void
mg_branch_begin(mg_node *node, const mg_input *in, bool was_member)
{
	mg_branches *b = &node->branches;
	mg_branch_kind kind = kind_of_bootstrap(in->flags, was_member);
	uint64_t	existing = kind == MG_BRANCH_SUCCESSOR ? branch_to_replace(node, in) : b->own.id;
	uint64_t	random = mg_mix64(mg_mix64(node->config.incarnation) ^ node->epoch);
	mg_branch	branch = {.parent = b->own.id,.seqno = node->appended};
	mg_other_branch superseded_by = b->superseded_by;

	branch.id = mg_branch_new_id(kind, existing, random);
	MG_ASSERT(branch.id != branch.parent);
	mg_branch_enter(node, &branch);
	if ((in->flags & MG_BOOTSTRAP_RESUMES) != 0)
		b->superseded_by = superseded_by;
}

/* May the node accept an admission or a state transfer from that cluster and branch? */
bool
mg_branch_is_sought(const mg_node *node, const mg_uuid *uuid, const mg_branch *branch)
{
	return !mg_uuid_equal(uuid, &node->uuid) || branch->id == node->branches.sought;
}

/* ---- sending notices ---- */

static int
stranger_at(mg_node *node, const char *address)
{
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (node->peers[i].kind == MG_PEER_GONE && strcmp(node->peers[i].address, address) == 0)
			return i;
	return -1;
}

/* A link for answering that process, which stays a stranger; -1 if there is none. */
static int
link_to(mg_node *node, uint64_t incarnation, const char *address)
{
	int			i = mg_peer_of_incarnation(node, incarnation);

	if (i < 0 && mg_may_meet(node, incarnation))
	{
		i = stranger_at(node, address);
		if (i >= 0 && node->peers[i].incarnation != 0)
			mg_peer_remove(node, i);	/* an earlier process */
		if (i < 0 || node->peers[i].kind == MG_PEER_NONE)
			i = mg_peer_add(node, MG_PEER_GONE, address);
		if (i >= 0)
			node->peers[i].incarnation = incarnation;
	}
	if (i >= 0)
		node->peers[i].gone_us = node->now_us;
	return i;
}

/* A notice begins with the fields of every REFUSE, whose two texts it leaves empty. */
static void
encode_notice(mg_node *node, int i, const char *address, const mg_branch *branch, uint64_t whom,
			  uint8_t flags)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_REFUSE);
	mg_buf	   *b = &node->peers[i].out;

	MG_ASSERT(node->peers[i].kind != MG_PEER_NONE);
	mg_buf_put_text(b, address);
	mg_buf_put_text(b, "");
	mg_buf_put_text(b, "");
	mg_buf_put_u8(b, MG_REFUSED_BRANCH);
	mg_buf_put_u64(b, whom);
	mg_buf_put_u8(b, flags);
	mg_buf_put(b, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_branch_encode(b, branch);
	mg_msg_end(b, mark);
}

/* Diverged members can keep a leader among themselves, but they serve nothing. */
static bool
is_primary(const mg_node *node)
{
	return mg_leader_is_there(node) && !node->differs && mg_node_superseded_by(node) == NULL;
}

static void
put_notice(mg_node *node, int i, uint64_t whom, uint8_t flags)
{
	MG_ASSERT((flags & ~(NOTICE_INVITES | NOTICE_UNASKED)) == 0);
	if (i < 0)
		return;
	MG_ASSERT((flags & NOTICE_INVITES) == 0 || whom != 0);
	if (is_primary(node))
		flags |= NOTICE_PRIMARY;
	encode_notice(node, i, node->config.address, &node->branches.own, whom, flags);
}

/* Tells peer i if the branch is superseded. */
void
mg_branch_relay_superseder(mg_node *node, int i)
{
	const mg_other_branch *by = mg_node_superseded_by(node);

	if (by != NULL && i >= 0)
		encode_notice(node, i, by->address, &by->branch, 0, NOTICE_RELAYED);
}

/*
 * Does this message get the superseder in reply?  That precedes the answer to each probe and
 * request for a vote, so a member that returns learns it before it serves.
 */
static bool
prompts_relay(const mg_node *node, const mg_frame_header *fh, mg_msg_type type)
{
	return mg_node_superseded_by(node) != NULL && node->self != 0 && fh->member != 0 &&
		!fh->votes_only && fh->cluster_hash == node->cluster_hash &&
		(type == MG_MSG_ACK || type == MG_MSG_PROBE || type == MG_MSG_VOTE_REQUEST);
}

/* The parent branch may still run at an address that no member of this branch has. */
void
mg_branch_announce(mg_node *node, const char *address)
{
	put_notice(node, mg_peer_for_notice(node, address), 0, NOTICE_UNASKED);
}

/* A member gets a request to join.  True if the asker cannot join this branch. */
bool
mg_branch_turns_away(mg_node *node, const mg_frame_header *fh, const mg_uuid *uuid,
					 const char *address)
{
	int			i;

	if (!mg_uuid_equal(uuid, &node->uuid) || fh->cluster_hash == node->cluster_hash)
		return false;
	i = link_to(node, fh->incarnation, address);
	if (i < 0)
		return true;
	if (mg_is_arbitrator(node))
		mg_put_redirect(node, i);
	else
		put_notice(node, i, fh->incarnation, 0);
	return true;
}

/* Was that process in contact at the forced bootstrap, and is its log a prefix of this one? */
static bool
is_invited(const mg_node *node, uint64_t incarnation, uint64_t last_epoch, mg_seqno last_seqno)
{
	const mg_branches *b = &node->branches;

	if (node->now_us >= b->invites_until || incarnation == 0 || last_seqno > b->own.seqno ||
		(last_seqno != 0 && mg_epoch_of(node, last_seqno) != last_epoch))
		return false;
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (b->companions[i] == incarnation)
			return true;
	return false;
}

/* The hash does not tell another branch from another cluster, so the asker compares the UUID. */
static void
on_foreign_vote_request(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	char		address[MG_ADDRESS_BYTES_MAX];
	uint64_t	last_epoch;
	mg_seqno	last_seqno;

	MG_ASSERT(fh->cluster_hash != node->cluster_hash);
	(void) mg_read_bytes(r, MG_VOTE_REQUEST_BYTES - 2 * sizeof(uint64_t));
	last_epoch = mg_read_u64(r);
	last_seqno = mg_read_u64(r);
	mg_read_text(r, address, sizeof(address));
	if (r->bad || !mg_address_is_valid(address) ||
		node->self == 0 || node->state == MG_STATE_OPEN || mg_is_arbitrator(node))
		return;
	put_notice(node, link_to(node, fh->incarnation, address), fh->incarnation,
			   is_invited(node, fh->incarnation, last_epoch, last_seqno) ? NOTICE_INVITES : 0);
}

/* ---- receiving notices ---- */

const mg_other_branch *
mg_node_other_branch(const mg_node *node)
{
	const mg_branches *b = &node->branches;

	if (b->other_us == 0 || node->now_us - b->other_us >= NOTICE_VALID_US)
		return NULL;

	/* A node without a leader may have joined this branch since its notice. */
	for (const mg_peer *p = node->peers; p < node->peers + MG_PEERS_MAX && !b->other.primary; p++)
		if (p->kind == MG_PEER_MEMBER && p->acked && p->heard_us > b->other_us &&
			strcmp(p->address, b->other.address) == 0)
			return NULL;
	return &b->other;
}

const mg_other_branch *
mg_node_superseded_by(const mg_node *node)
{
	return node->branches.superseded_by.address[0] != '\0' ? &node->branches.superseded_by : NULL;
}

/* Records the notice's branch as the superseder, if it is the highest one so far. */
static void
supersede(mg_node *node, const notice *n)
{
	mg_other_branch *by = &node->branches.superseded_by;
	uint64_t	highest = mg_node_superseded_by(node) != NULL ? by->branch.id :
		node->branches.own.id;

	/* A node that only asks for admission must not save its state, which then has no view. */
	if ((node->self == 0 && node->state != MG_STATE_JOINER) || mg_is_arbitrator(node) ||
		!mg_branch_outranks(n->branch.id, highest))
		return;
	*by = (mg_other_branch) {.branch = n->branch};
	snprintf(by->address, sizeof(by->address), "%s", n->address);
	mg_fx_log(node, "group: branch %s is closed, because branch %s at %s ranks higher",
			  mg_branch_name_of(node->branches.own.id).text, mg_branch_name_of(n->branch.id).text,
			  n->address);
	mg_state_save(node);
}

/* False if no primary component of another branch is known. */
bool
mg_branch_explain(const mg_node *node, char *to, size_t cap)
{
	const mg_other_branch *other = mg_node_other_branch(node);
	char		remedy[MG_REASON_BYTES_MAX * 2 / 3];

	if (other == NULL || !other->primary)
		return false;
	snprintf(remedy, sizeof(remedy),
			 mg_is_arbitrator(node) ? "restart it with an empty data_dir and the address %.110s" :
			 "call mgrepl.join('gcomm://%.110s')", other->address);
	snprintf(to, cap, "this node is on branch %s; to move it to the running branch %s, %s",
			 mg_branch_name_of(node->branches.own.id).text,
			 mg_branch_name_of(other->branch.id).text, remedy);
	return true;
}

/* Is this node a member without a leader?  One that has never been synced then stays JOINED. */
static bool
is_stranded(const mg_node *node)
{
	return (node->state == MG_STATE_NON_PRIMARY || node->state == MG_STATE_JOINED) &&
		node->self != 0 && !mg_leader_is_there(node);
}

bool
mg_node_awaits_consent(const mg_node *node)
{
	const mg_other_branch *other = mg_node_other_branch(node);

	return is_stranded(node) && other != NULL && other->primary &&
		node->now_us - node->branches.other_since_us >= OWN_BRANCH_FIRST_US;
}

/* One sender is remembered for as long as it speaks.  One that has a leader matters more. */
static void
remember(mg_node *node, const notice *n)
{
	mg_branches *b = &node->branches;
	const mg_other_branch *known = mg_node_other_branch(node);
	bool		primary = (n->flags & NOTICE_PRIMARY) != 0;

	MG_ASSERT(n->branch.id != b->own.id);
	if (known != NULL && strcmp(known->address, n->address) != 0 && (known->primary || !primary))
		return;
	if (known == NULL || known->branch.id != n->branch.id)
	{
		b->other_since_us = node->now_us;
		mg_fx_log(node, "group: the node at %s is on branch %s, but this node is on branch %s",
				  n->address, mg_branch_name_of(n->branch.id).text,
				  mg_branch_name_of(b->own.id).text);
	}
	b->other.branch = n->branch;
	b->other.primary = primary;
	snprintf(b->other.address, sizeof(b->other.address), "%s", n->address);
	b->other_us = node->now_us;
}

/* The operator has ordered this join. */
static void
seek(mg_node *node, const mg_branch *branch)
{
	MG_ASSERT(node->branches.may_change && branch->id != node->branches.sought);
	mg_fx_log(node, "join: moving from branch %s to branch %s, as the operator has ordered",
			  mg_branch_name_of(node->branches.own.id).text, mg_branch_name_of(branch->id).text);
	mg_send_frames(node);
	node->branches.sought = branch->id;
	node->branches.may_change = false;
	node->branches.other_us = 0;
	mg_state_rehash(node);
	mg_state_save(node);
}

/* Has the operator chosen against that branch, by starting this node's? */
static bool
is_predecessor(const mg_node *node, uint64_t id)
{
	const mg_branch *own = &node->branches.own;

	return id == 0 || id == own->parent ||
		(!mg_branch_is_copy(id) && mg_branch_generation(id) < mg_branch_generation(own->id));
}

/*
 * A member that has just started would create a second primary component beside the one that
 * replaced its own, so it does not stand for election.  It still follows a leader and votes.  Even
 * a copy holds it back, because one at a member's address is probably a restored cluster in use.
 * A branch without a leader may be starting, too, and gets a bounded time for that.
 */
static void
hold_back(mg_node *node, const notice *n)
{
	mg_branches *b = &node->branches;

	if (!node->resumed || is_predecessor(node, n->branch.id))
		return;
	if ((n->flags & NOTICE_PRIMARY) != 0)
		b->held_until = node->now_us + node->config.suspect_us + MG_GONE_US;
	else if (b->held_until < node->resumed_us + 3 * node->config.suspect_us)
		b->held_until = node->resumed_us + 3 * node->config.suspect_us;
}

static void
on_answer(mg_node *node, const notice *n)
{
	mg_branches *b = &node->branches;
	char		why[MG_REASON_BYTES_MAX];

	MG_ASSERT(n->whom == node->config.incarnation);
	if (node->state == MG_STATE_PRIMARY && b->may_change)
	{
		if ((n->flags & NOTICE_PRIMARY) != 0 &&
			node->now_us - node->join_since_us >= OWN_BRANCH_FIRST_US)
			seek(node, &n->branch);
		return;
	}
	if (is_stranded(node) && (n->flags & NOTICE_INVITES) != 0 && !node->leading &&
		n->branch.parent == b->own.id && node->appended <= n->branch.seqno &&
		node->position <= n->branch.seqno && !node->differs && !node->leave_asked)
	{
		b->sought = n->branch.id;
		mg_give_up_membership(node, "a member in contact with this node was bootstrapped by force");
		return;
	}
	hold_back(node, n);
	if ((node->state == MG_STATE_PRIMARY || is_stranded(node)) &&
		mg_branch_explain(node, why, sizeof(why)))
		mg_node_shift(node, node->state, why);
}

static void
on_notice(mg_node *node, const mg_frame_header *fh, const notice *n)
{
	if (node->state == MG_STATE_OPEN || n->branch.id == node->branches.own.id ||
		n->branch.id == node->branches.sought || !mg_address_is_valid(n->address))
		return;
	if ((n->flags & NOTICE_RELAYED) != 0)
	{
		supersede(node, n);
		return;
	}
	remember(node, n);
	if (n->whom == node->config.incarnation)
		on_answer(node, n);
	if ((n->flags & NOTICE_PRIMARY) != 0 && fh->member != 0)
		supersede(node, n);
	if ((n->flags & NOTICE_UNASKED) == 0 || mg_is_arbitrator(node))
		return;

	/* A joiner asks each of its peers for admission, so it must not gain one here. */
	put_notice(node, node->self != 0 ? link_to(node, fh->incarnation, n->address) :
			   mg_peer_of_address(node, n->address), 0, 0);
}

/* False if it is another kind of refusal. */
static bool
take_notice(mg_node *node, const mg_frame_header *fh, mg_reader r)
{
	char		skip[MG_REASON_BYTES_MAX];
	notice		n;
	mg_uuid		uuid;
	uint64_t	senders_branch;

	mg_read_text(&r, n.address, sizeof(n.address));
	mg_read_text(&r, skip, sizeof(skip));
	mg_read_text(&r, skip, sizeof(skip));
	if (mg_read_u8(&r) != MG_REFUSED_BRANCH || r.bad)
		return false;
	n.whom = mg_read_u64(&r);
	n.flags = mg_read_u8(&r);
	mg_read_copy(&r, uuid.bytes, sizeof(uuid.bytes));
	mg_branch_decode(&r, &n.branch);
	senders_branch = (n.flags & NOTICE_RELAYED) != 0 ? node->branches.own.id : n.branch.id;

	/* A joiner that is changing its branch sends another hash, but then it is only answering. */
	if (mg_message_is_whole(node, &r) && mg_uuid_equal(&uuid, &node->uuid) &&
		((fh->member == 0 && (n.flags & NOTICE_RELAYED) == 0) ||
		 fh->cluster_hash == mg_state_hash(node, senders_branch)))
		on_notice(node, fh, &n);
	return true;
}

/* Sees each message first.  True if the message concerns branches and needs no other handler. */
bool
mg_branch_takes(mg_node *node, const mg_frame_header *fh, mg_msg_type type, mg_reader body)
{
	if (prompts_relay(node, fh, type))
		mg_branch_relay_superseder(node, mg_peer_of_member(node, fh->member));
	if (type == MG_MSG_VOTE_REQUEST && fh->cluster_hash != node->cluster_hash)
	{
		on_foreign_vote_request(node, fh, &body);
		return true;
	}
	return type == MG_MSG_REFUSE && take_notice(node, fh, body);
}

/* ---- copies and their originals ---- */

/* Does the node know its current view?  Otherwise it could take a member for one of the parent. */
static bool
may_contact_parent(const mg_node *node)
{
	return mg_state_is_synced(node->state) ||
		(node->branches.has_original && node->self != 0 && mg_leader_is_there(node));
}

void
mg_copy_note_parent(mg_node *node)
{
	mg_branches *b = &node->branches;

	b->has_original = b->own.id != 0 && mg_branch_is_copy(b->own.id) && !mg_is_arbitrator(node);
}

void
mg_copy_contact_parent(mg_node *node, const char *address)
{
	if (node->branches.own.id != 0 && !mg_is_arbitrator(node) && may_contact_parent(node))
		mg_branch_announce(node, address);
}

bool
mg_copy_still_searches(mg_node *node)
{
	mg_branches *b = &node->branches;

	if (!b->has_original || mg_node_superseded_by(node) != NULL)
		return false;
	MG_ASSERT(mg_branch_is_copy(b->own.id) && !mg_state_is_synced(node->state));
	if (b->searches_until == 0)
	{
		b->searches_until = node->now_us + MG_COPY_SEARCH_US;
		mg_node_shift(node, node->state, "this copy checks whether its original is running");
	}
	return node->now_us < b->searches_until;
}

bool
mg_node_closes_copies(const mg_node *node)
{
	return node->self != 0 && !mg_is_arbitrator(node) && is_primary(node);
}

/*
 * A primary peer outside the current view is on another branch.  A refusal does not name that
 * branch, so the parent stands for it, or else the initial one.
 */
void
mg_copy_on_refusal(mg_node *node, int peer)
{
	const mg_branch *own = &node->branches.own;
	notice		n = {.branch.id = mg_branch_outranks(own->parent, own->id) ? own->parent : 0};

	if (peer < 0 || peer >= MG_PEERS_MAX || node->peers[peer].kind != MG_PEER_GONE ||
		node->peers[peer].member != 0 || !may_contact_parent(node) ||
		!mg_branch_is_copy(own->id))
		return;
	snprintf(n.address, sizeof(n.address), "%s", node->peers[peer].address);
	supersede(node, &n);
}

/* ---- for the owner ---- */

const mg_branch *
mg_node_branch(const mg_node *node)
{
	return &node->branches.own;
}

const mg_branch *
mg_node_offer_branch(const mg_node *node)
{
	return &node->branches.offered;
}

bool
mg_node_offer_drops_commits(const mg_node *node)
{
	const mg_branches *b = &node->branches;

	if (b->is_unverified)
		return true;
	return b->sought != b->own.id &&
		(b->offered.id == 0 || b->offered.parent != b->own.id || node->position > b->offered.seqno);
}
