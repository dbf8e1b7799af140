/*
 * core/group/quorum.c - who has agreed to what.
 *
 * Rules, for a view with total weight W of which the data members have D:
 *
 *	 heard, votes:	more than W/2.
 *	 data:			the acknowledging data members have more than D/2, and the
 *					voters left over cannot elect a leader without them (they
 *					have at most W/2, or no data member is among them).
 *	 a change:		of the members: data, or acknowledging voters of more than
 *					W/2 with a data member among them: an arbitrator that has
 *					acknowledged it votes for no leader without it.
 *
 * Absent members (core/voters.h) count in W and D, and so do their votes and acknowledgements.
 * If the present data members are too few for the rule for data, and a majority only together
 * with present arbitrators, they apply that rule among the present members.  An election then
 * also needs a quorum of the present members, or half of their data.
 *
 * Other views (an epoch begins, a member in a new life) are agreed as data is.
 *
 * A view that changes who counts needs both the members before and the members
 * after, until it is delivered (joint consensus, Ongaro 2014, section 4.3); so
 * does an election by one whose log holds such a view and who does not know it
 * as delivered.  One whom it takes out needs votes of half of its data as well.
 *
 * A member whose node has lost its identity and asks to join anew will never
 * speak as that member again.  While it is silent, half of W is enough for
 * votes and views, if half of D is among it: whatever quorum there was or will
 * be has another member in common with such a half (docs/internals/invariants.md, I4).
 *
 * An acknowledgement proves something only from the epoch's first entry on
 * (Raft's rule on entries of earlier terms): quorum_has asks for that one at least.
 */
#include "core/group/group.h"

typedef struct weights
{
	uint64_t	all;
	uint64_t	data;			/* data members */
	uint64_t	yes;			/* those that agree */
	uint64_t	yes_data;
	bool		half;			/* half of all is enough, if half of the data is in it ... */
	uint64_t	gone;			/* ... and it is of others than these */
	uint64_t	gone_data;
} weights;

static bool
is_majority(const weights *w)
{
	MG_ASSERT(w->yes <= w->all && w->gone <= w->yes && w->gone_data <= w->yes_data);
	return w->yes * 2 > w->all ||
		(w->half && (w->yes - w->gone) * 2 >= w->all && (w->yes_data - w->gone_data) * 2 >= w->data);
}

static bool
is_data_majority(const weights *w)
{
	MG_ASSERT(w->yes_data <= w->data && w->data <= w->all);
	return w->yes_data * 2 > w->data &&
		(w->yes_data == w->data || (w->all - w->yes_data) * 2 <= w->all);
}

/* The same answers, counted among all members and among the present ones. */
typedef struct tally
{
	weights		voters;
	weights		present;
} tally;

/* Could the present data members deliver nothing by themselves, even if all of them agreed? */
static bool
relies_on_arbitrators(const tally *t)
{
	weights		best = t->voters;

	best.yes_data = t->present.data;
	return t->present.data < t->voters.data && t->present.data < t->present.all && !is_data_majority(&best);
}

static bool
has_data_quorum(const tally *t)
{
	uint64_t	arbitrators = t->present.all - t->present.data;

	return is_data_majority(&t->voters) ||
		(relies_on_arbitrators(t) && is_data_majority(&t->present) && (t->voters.yes_data + arbitrators) * 2 > t->voters.all);
}

/* A change of members: arbitrators count, but one data member at least has it on disk. */
static bool
has_change_quorum(const tally *t)
{
	return has_data_quorum(t) || (is_majority(&t->voters) && t->voters.yes_data > 0);
}

static bool
has_election_quorum(const tally *t)
{
	const weights *present = &t->present;

	if (!is_majority(&t->voters))
		return false;
	return !relies_on_arbitrators(t) ||
		(present->yes_data > 0 && (present->yes * 2 > present->all || present->yes_data * 2 >= present->data));
}

/* Has this member lost its identity?  `next` is the view that is to take it out, if there is one. */
static bool
is_gone(const mg_node *node, const mg_view *next, mg_member_id id)
{
	int			i;

	if (next != NULL && next->left_how == MG_LEFT_RESTARTED && next->left == id)
		return true;
	i = id != node->self ? mg_peer_of_member(node, id) : -1;
	return i >= 0 && node->peers[i].replaced && !mg_member_is_heard(node, id);
}

static void
add_weight(weights *w, const mg_member *m, bool gone, bool yes)
{
	bool		data = m->role == MG_ROLE_DATA;

	w->all += m->weight;
	if (data)
		w->data += m->weight;
	if (gone && m->weight > 0)
		w->half = true;
	if (!yes)
		return;
	w->yes += m->weight;
	if (data)
		w->yes_data += m->weight;
	if (gone)
		w->gone += m->weight;
	if (gone && data)
		w->gone_data += m->weight;
}

/* Counts the answer of the member at position "m". */
static void
weigh(const mg_node *node, tally *t, const mg_view *view, uint32_t m, const mg_view *next, bool yes)
{
	bool		is_present = m < view->n;
	bool		gone = is_present && is_gone(node, next, view->members[m].id);

	add_weight(&t->voters, &view->members[m], gone, yes);
	if (is_present)
		add_weight(&t->present, &view->members[m], gone, yes);
}

/* ------------------------------------------------------------- heard, votes */

/* It acknowledges in this epoch: more than a sign of life. */
static bool
is_working(const mg_node *node, mg_member_id id)
{
	int			i = id != node->self ? mg_peer_of_member(node, id) : -1;

	return id == node->self || (i >= 0 && node->peers[i].acked);
}

/* "without" is a member that does not count, or 0. */
static bool
view_heard(const mg_node *node, const mg_view *view, const mg_view *next, mg_member_id without, bool working)
{
	tally		t = {0};

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		mg_member_id id = view->members[m].id;
		int			i = m >= view->n ? mg_peer_of_member(node, id) : -1;
		bool		taken_out = next != NULL && next->left == id && next->left_how == MG_LEFT_SUSPECTED;

		/* An absent member whose data differs gives up its identity, so no new view may rely on it. */
		bool		is_lost = i >= 0 && (mg_peer_is_away(node, i) || (without != 0 && node->peers[i].differs));

		/* Whom one takes out for being silent is not asked for its consent. */
		weigh(node, &t, view, m, next,
			  mg_member_is_heard(node, id) && !taken_out && id != without && !is_lost &&
			  (!working || is_working(node, id)));
	}
	return is_majority(&t.voters);
}

/*
 * Are those that this node hears a quorum?  With `next`: are those that work
 * with this leader one for going over to that view, and in it without the member that leaves?
 */
bool
mg_quorum_heard(const mg_node *node, const mg_view *next)
{
	if (next != NULL)
		return mg_view_can_serve(next) && view_heard(node, &node->latest, next, 0, true) &&
			view_heard(node, next, NULL, next->left, true);
	return view_heard(node, &node->latest, NULL, 0, false) &&
		(!mg_is_joint(node) || view_heard(node, &node->old, &node->latest, 0, false));
}

static bool
view_votes(const mg_node *node, const mg_view *view, const mg_view *next)
{
	tally		t = {0};
	const weights *w = &t.voters;
	int			self = mg_view_find_voter(view, node->self);
	bool		weightless = self >= 0 && view->members[self].weight == 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		mg_member_id id = view->members[m].id;
		bool		yes = id == node->self;

		if (!yes)
		{
			int			i = mg_peer_of_member(node, id);

			yes = i >= 0 && node->peers[i].vote_epoch == node->elect_epoch &&
				node->peers[i].vote_kind == (uint8_t) (node->electing == MG_VOTE_ASKING ? MG_VOTE_ASKING : MG_VOTE_REAL);
		}
		weigh(node, &t, view, m, next, yes);
	}

	/*
	 * Where all data members of a view have an entry, arbitrators are left, who
	 * lead nobody.  But one whom that view takes out may stand with their votes:
	 * only with half of the data, which any data majority has a member in.  So may
	 * one that the newest view brings in, with the weight of an absent member.
	 */
	if (self < 0 && w->yes_data * 2 < w->data)
		return false;

	/*
	 * The same holds for one that has weight 0 in either view.  A later leader
	 * may have discarded the change, and delivered entries by the older view.
	 */
	if (weightless && w->yes_data * 2 < w->data)
		return false;
	return has_election_quorum(&t);
}

/* Has the election that is under way been won? */
bool
mg_quorum_votes(const mg_node *node)
{
	return view_votes(node, &node->latest, NULL) &&
		(!mg_is_joint(node) || view_votes(node, &node->old, &node->latest));
}

/*
 * Do members with half of the data besides this one, or all of them, know it as the one that
 * it is?  What is agreed of a later life of its a majority of the data has: one of these
 * would know that life.
 */
bool
mg_quorum_knows_self(const mg_node *node)
{
	uint64_t	all = 0,
				others = 0,
				yes = 0;
	bool		any = false;

	for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (member->role != MG_ROLE_DATA)
			continue;
		all += member->weight;
		if (member->id != node->self)
			others += member->weight;
		if (i >= 0 && node->peers[i].knows_self)
		{
			yes += member->weight;
			any = true;
		}
	}
	MG_ASSERT(yes <= others && others <= all);
	return any && (yes * 2 >= all || yes == others);
}

/* ---------------------------------------------------------- acknowledgements */

static mg_seqno
acknowledged(const mg_node *node, const mg_member *m, bool memory)
{
	int			i;

	if (m->id == node->self)
		return memory ? node->appended : node->flushed;
	i = mg_peer_of_member(node, m->id);
	if (i < 0 || !node->peers[i].acked)
		return 0;
	return memory ? node->peers[i].held : node->peers[i].flushed;
}

static void
weigh_acks(const mg_node *node, const mg_view *view, const mg_view *next, mg_seqno seqno, bool memory, tally *t)
{
	memset(t, 0, sizeof(*t));
	for (uint32_t m = 0; m < mg_view_size(view); m++)
		weigh(node, t, view, m, next, acknowledged(node, &view->members[m], memory) >= seqno);
}

/* Could these members deliver an entry?  There is one bit for each position in the delivered view. */
bool
mg_quorum_delivers(const mg_node *node, uint32_t members)
{
	tally		t = {0};

	for (uint32_t m = 0; m < mg_view_size(&node->view); m++)
		weigh(node, &t, &node->view, m, NULL, m < node->view.n && (members >> m & 1) != 0);
	return has_data_quorum(&t);
}

/*
 * Is the view at `seqno` agreed, and with it all before it?  `view` is in force
 * below it, `next` from it on.  A view of an epoch that begins on top of a change
 * that was not agreed yet stands for that change.
 */
static bool
view_is_agreed(const mg_node *node, const mg_view *view, const mg_view *next, mg_seqno seqno)
{
	tally		t;

	weigh_acks(node, view, next, seqno, false, &t);
	if (next->members_id <= node->delivered || next->members_id <= node->heard_delivered)
		return has_data_quorum(&t);
	if (!has_change_quorum(&t))
		return false;
	weigh_acks(node, next, NULL, seqno, false, &t);
	return has_change_quorum(&t);
}

/* Is the newest view agreed, which takes everything before it along? */
static bool
latest_is_agreed(const mg_node *node)
{
	return node->latest.id >= node->lead_start && node->latest.id <= node->appended && node->latest.id > node->delivered &&
		view_is_agreed(node, &node->view, &node->latest, node->latest.id);
}

/*
 * Up to where does this leader know the order as agreed, though it may not deliver it
 * itself (mg_quorum_has)?  The view that it has delivered has to be the one in force below
 * the change.  Behind a change that others have delivered it is not, and they can tell
 * without arbitrators.
 */
mg_seqno
mg_agreed(const mg_node *node)
{
	return mg_is_joint(node) && node->view.members_id == node->old.members_id && latest_is_agreed(node) ?
		node->latest.id : node->delivered;
}

/*
 * A node that starts again hears the others before it goes on: the cluster may have been
 * begun anew without it.  But what its log holds behind its data may be more than there is
 * memory for.  What a later entry there names the verdict of was agreed: a leader names
 * only what it has delivered.
 */
static bool
must_go_on(const mg_node *node, const mg_entry *e)
{
	return node->state == MG_STATE_OPEN && node->known_upto == UINT64_MAX && e->seqno <= node->stamped_upto &&
		(e->h.flags & MG_ENTRY_MEMORY) == 0 && node->payload_bytes > node->config.recover_bytes;
}

/* May the entry behind the last delivered one be delivered? */
bool
mg_quorum_has(const mg_node *node, const mg_entry *e)
{
	mg_seqno	seqno = e->seqno;
	bool		memory = (e->h.flags & MG_ENTRY_MEMORY) != 0;
	tally		t;

	if (seqno <= node->position)
		return true;			/* it has been already */
	if (node->other_history.drains_log && seqno <= node->stamped_upto)
		return true;
	if (must_go_on(node, e))
		return true;
	if (!mg_active(node))
		return false;
	if (node->leading && seqno == node->latest.members_id && node->heard_delivered < node->lead_start &&
		mg_view_find_voter(&node->latest, node->self) < 0)
		return false;			/* takes this node out: first the others must have what it has made as a leader */
	if (seqno <= node->heard_delivered)
		return true;
	if (node->self == 0)
		return false;			/* a learner is told */
	if (seqno == node->latest.members_id &&
		(mg_view_find_voter(&node->latest, node->self) < 0 || mg_generation_is_over(node, &node->latest)))
		return false;			/* takes this node out: the others may need its word until they have delivered it */

	if (node->latest.id >= seqno && latest_is_agreed(node))
		return true;
	if (e->h.type == MG_ENTRY_VIEW && seqno == node->latest.id)
		return false;			/* just asked */
	if (seqno < node->lead_start)
	{
		if (node->lead_start > node->appended)
			return false;
		seqno = node->lead_start;	/* a view: flushed is what counts */
		memory = false;
	}
	if (e->h.type == MG_ENTRY_VIEW && seqno == e->seqno)
	{
		/* Not the newest: a change of members is delivered before the next is ordered. */
		mg_view		view;
		mg_reader	r;

		mg_reader_init(&r, e->payload, e->len);
		if (mg_view_decode(&r, &view) == MG_OK)
		{
			view.id = seqno;
			return view_is_agreed(node, &node->view, &view, seqno);
		}
	}
	weigh_acks(node, &node->view, NULL, seqno, memory, &t);
	return has_data_quorum(&t);
}
