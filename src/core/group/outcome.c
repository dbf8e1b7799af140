/*
 * core/group/outcome.c - what becomes of a writeset that a member cannot apply.
 *
 * How: a member whose owner cannot apply a seqno at its turn, for a reason that
 * does not pass, holds still there.  It commits nothing further, but hears the
 * order, acknowledges and votes as before.  Its acknowledgements name the seqno;
 * those of the others say whether they have applied it: so that a crash cannot
 * take it back, for it may be that only the session at the origin could commit
 * it, and nobody a second time.  As soon as that settles the matter, the leader
 * orders an outcome:
 *
 *		failed by more than half of the weight	set aside: no member applies it
 *		applied by more than half			it stands: every member must apply it
 *		half and half, all known			it stands: its client may have been told so
 *
 * After a change of members or a restart of one, it stands if any member with weight has applied
 * it.  The majority on which a commit was released (hold.c) may have left since, or have lost
 * the writeset in a crash.
 *
 * A writeset is not skipped while a voter that may have applied it is absent or silent.  The vote
 * waits until that member returns, its node turns out to need a state transfer, or the operator
 * removes its vote (docs/decisions/0154).
 *
 * While a majority has failed, the leader orders no writesets of a member that has committed the
 * disputed one.  That member would acknowledge them, and they could be skipped with it.  Other
 * origins are not delayed, because their appliers can be waiting for a submitted transaction.
 *
 * Weight is that of the data members in the view that do not differ already.
 * A member that fails because its own files are damaged differs at once, so it has no vote.
 * Who cannot apply what was there before it came in has no word: the cluster that
 * it has joined has done something with that writeset, and others may have built on
 * it since.  Only where nobody else is left, it is set aside.
 * Whoever has done otherwise differs, and leaves as a member leaves that was
 * asked to: by a view that all agree to.  So no member goes before another one
 * with the right data is known, a member that holds still is heard by all
 * until it has left, and each side that stays has at least half of the weight.
 *
 * One outcome follows the other: a member is counted for the next one when it
 * has carried out all before (mg_settled), because what it does with the next
 * writeset follows from that.  The first outcome of a seqno in the order is the
 * one that counts; a leader that has not known it may have ordered another.
 *
 * Rejected: answers that are entries themselves.  Each member would then have to
 * know the answers so far to reach the decision, also one that has just joined,
 * or whose log does not go back to the first answer; a late answer, a new leader
 * and a new life of a member each need a rule of their own.  An acknowledgement
 * is simply said again.  (docs/decisions/0009)
 */
#include "core/group/group.h"

#include <stdio.h>

typedef enum what_it_did
{
	NOT_KNOWN = 0,
	HAS_APPLIED,
	HAS_FAILED,
	HAS_FAILED_LATE				/* and it was there before this member came in */
} what_it_did;

/* ------------------------------------------------------------------ known outcomes */

/* NULL: none is known. */
const mg_outcome *
mg_outcome_of(const mg_node *node, mg_seqno seqno)
{
	uint32_t	n = node->n_outcomes < MG_OUTCOMES_MAX ? node->n_outcomes : MG_OUTCOMES_MAX;

	for (uint32_t k = 1; k <= n; k++)
	{
		const mg_outcome *o = &node->outcomes[(node->n_outcomes - k) % MG_OUTCOMES_MAX];

		if (o->seqno == seqno)
			return o;
	}
	return NULL;
}

static bool
names_as_lost(const mg_outcome *o, mg_member_id id)
{
	for (uint32_t i = 0; i < o->n_lost; i++)
		if (o->lost[i] == id)
			return true;
	return false;
}

/* Does an earlier outcome send this member away? */
static bool
is_lost(const mg_node *node, mg_member_id id)
{
	uint32_t	n = node->n_outcomes < MG_OUTCOMES_MAX ? node->n_outcomes : MG_OUTCOMES_MAX;

	for (uint32_t k = 0; k < n; k++)
		if (names_as_lost(&node->outcomes[k], id))
			return true;
	return false;
}

void
mg_on_settled(mg_node *node, mg_seqno seqno)
{
	if (node->unsettled == 0 || seqno < node->unsettled)
		return;
	node->unsettled = seqno >= node->last_outcome ? 0 : seqno + 1;
	node->ack_due = true;
}

/* -------------------------------------------------------------------- this node */

/* It is no member any more, as it has asked for. */
void
mg_is_out(mg_node *node)
{
	node->self = 0;
	node->leader = 0;
	node->leading = false;
	node->resumed = false;
	mg_state_save(node);
	if (node->differs)
		mg_node_shift(node, MG_STATE_INCONSISTENT, node->differs_why);
	else
		mg_node_shift(node, MG_STATE_OPEN, "left the cluster");
	mg_fx_answer(node, true, "left the cluster", "");
}

/*
 * Its data differs from the cluster's.  It stays a member until the others have
 * agreed to a view without it: until then they may need its word.
 */
void
mg_lose(mg_node *node, const char *why)
{
	if (node->differs || node->over)
		return;
	snprintf(node->differs_why, sizeof(node->differs_why), "%s", why);
	node->differs = true;
	node->ack_due = true;
	mg_fx_log(node, "group: this node leaves the cluster because its data differs from the cluster's: %s", why);
	if (!node->leave_asked)
		mg_fx_answer(node, false, why, MG_REBUILD_HINT);	/* a join has not got what it was to get */
	if (node->self != 0)
	{
		node->leave_asked = true;
		mg_fx_add(node, MG_FX_STATE);
		return;
	}
	if (node->state == MG_STATE_PRIMARY)
		mg_node_shift(node, MG_STATE_OPEN, why);
	if (node->state != MG_STATE_INCONSISTENT)
		mg_inconsistent(node, why);
}

static void
lose_by(mg_node *node, const mg_outcome *o)
{
	char		why[MG_REASON_BYTES_MAX];

	snprintf(why, sizeof(why), o->aside ? "this node has applied writeset %llu, which the other members skipped" :
			 "writeset %llu cannot be applied on this node, but the other members have applied it", (unsigned long long) o->seqno);
	if (o->aside)
		mg_kept_note_skipped(node, o->seqno);
	mg_lose(node, why);
}

void
mg_on_stuck(mg_node *node, mg_seqno seqno, uint8_t why)
{
	const mg_outcome *o;

	if (seqno <= node->committed)
		seqno = 0;
	if (seqno == node->stuck && (seqno == 0 || why != MG_FAILURE_DAMAGED || node->differs))
		return;
	node->stuck = seqno;
	node->stuck_why = seqno == 0 || why >= MG_FAILURE_COUNT ? MG_FAILURE_NONE : why == MG_FAILURE_DAMAGED ? MG_FAILURE_OTHER : why;
	node->ack_due = true;
	mg_fx_add(node, MG_FX_STATE);
	if (seqno == 0)
		return;
	if (why == MG_FAILURE_DAMAGED)
	{
		char		reason[MG_REASON_BYTES_MAX];

		snprintf(reason, sizeof(reason), "writeset %llu cannot be applied on this node, because its data files are damaged",
				 (unsigned long long) seqno);
		mg_lose(node, reason);
		return;
	}
	mg_fx_log(node, "group: writeset %llu cannot be applied on this node (%s), starting an inconsistency vote",
			  (unsigned long long) seqno, mg_failure_name((mg_failure) node->stuck_why));
	o = mg_outcome_of(node, seqno);
	if (o != NULL && !o->aside)
		lose_by(node, o);
}

/* ------------------------------------------------------- where the right data is */

/* A node of that name counts again, or cannot be brought level by writesets. */
void
mg_missed_forget(mg_node *node, const char *name)
{
	for (int k = 0; k < MG_MEMBERS_MAX; k++)
		if (strcmp(node->missed[k].name, name) == 0)
			node->missed[k].at = 0;
}

static void
note_missed(mg_node *node, const mg_view *view)
{
	const mg_view *named_in = mg_view_is_absent(view, view->left) ? view : &node->view;
	int			m = mg_view_find_voter(named_in, view->left);
	bool		has_asked = view->left_how == MG_LEFT_GRACEFULLY;
	mg_missed  *oldest = &node->missed[0];

	MG_ASSERT(view->left != 0 && (named_in != view || m >= (int) view->n));
	if ((has_asked && named_in != view) || (m >= 0 && named_in->members[m].role != MG_ROLE_DATA))
		return;
	for (int k = 1; k < MG_MEMBERS_MAX; k++)
		if (node->missed[k].at < oldest->at)
			oldest = &node->missed[k];
	oldest->at = view->id;
	oldest->has_asked = has_asked;
	snprintf(oldest->name, sizeof(oldest->name), "%s", m >= 0 ? named_in->members[m].name : "");
}

/* A view comes out of the order, and is not in force yet. */
void
mg_outcome_follow_view(mg_node *node, const mg_view *view)
{
	int			joined = mg_view_find(view, view->joined);

	MG_ASSERT(view->id == node->delivered);
	for (uint32_t k = 0; k < view->n; k++)
		if (view->members[k].weight > 0)
			mg_missed_forget(node, view->members[k].name);	/* not before: a new member has no weight at first */
	if (view->left != 0)
		note_missed(node, view);
	if (view->left_how == MG_LEFT_RESTARTED && joined >= 0 && view->members[joined].role == MG_ROLE_DATA)
		node->last_restart = view->id;
}

/* Is that node back as a member that is configured to have no weight?  It will never lead. */
static bool
is_back_without_weight(const mg_node *node, const char *name)
{
	int			m = mg_view_find_name(&node->latest, name);
	int			i = m >= 0 ? mg_peer_of_member(node, node->latest.members[m].id) : -1;

	return i >= 0 && node->peers[i].acked && node->peers[i].weight == 0;
}

/*
 * Must this node stay, though its data differs and no member can take over?  A member that
 * was taken out behind this node's data may hold the right data, and only this node's log
 * can bring it back in.  Nothing of that is saved: a node that differs commits no more, so
 * those views come out again when it starts.
 */
bool
mg_awaits_right_data(const mg_node *node)
{
	if (!node->differs)
		return false;
	if (node->delivered < node->ordered)
		return true;			/* such a view may be still to come out */
	for (uint32_t m = node->latest.n; m < mg_view_size(&node->latest); m++)
		if (node->latest.members[m].role == MG_ROLE_DATA)
			return true;		/* an absent member needs this node's vote to return */
	for (int k = 0; k < MG_MEMBERS_MAX; k++)
		if (node->missed[k].at > node->committed && !node->missed[k].has_asked &&
			!is_back_without_weight(node, node->missed[k].name))
			return true;
	return false;
}

/* -------------------------------------------------------------------- deciding */

static bool
is_counted(const mg_node *node, const mg_member *m)
{
	int			i;

	if (m->role != MG_ROLE_DATA || is_lost(node, m->id))
		return false;
	if (m->id == node->self)
		return !node->differs;
	i = mg_peer_of_member(node, m->id);
	return i < 0 || !node->peers[i].acked || !node->peers[i].differs;
}

/* Can the members that decide on a writeset differ from those at its seqno? */
bool
mg_members_changed_since(const mg_node *node, mg_seqno seqno)
{
	for (uint32_t m = 0; m < node->view.n; m++)
		if (node->view.members[m].role == MG_ROLE_DATA && !is_counted(node, &node->view.members[m]))
			return true;
	return node->view.members_id > seqno;
}

/* Has a data member restarted since that seqno?  The view that says so may not be ordered yet. */
static bool
member_restarted_since(const mg_node *node, mg_seqno seqno)
{
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (member->role == MG_ROLE_DATA && i >= 0 && node->peers[i].life > member->life)
			return true;
	}
	return node->last_restart > seqno;
}

static what_it_did
did(const mg_node *node, mg_member_id id, mg_seqno seqno)
{
	const mg_peer *p;
	int			i;

	if (id == node->self && node->stuck == seqno)
		return seqno < node->member_since ? HAS_FAILED_LATE : HAS_FAILED;
	if (id == node->self)
		return node->stored >= seqno ? HAS_APPLIED : NOT_KNOWN;
	i = mg_peer_of_member(node, id);
	p = i >= 0 ? &node->peers[i] : NULL;
	if (p == NULL || !p->acked || p->settled < node->last_outcome)
		return NOT_KNOWN;

	/*
	 * What earlier leaders have decided this node may have read in an earlier life, and
	 * forgotten.  The member finds it in the order before this epoch.
	 */
	if (p->settled < node->lead_start)
		return NOT_KNOWN;
	if (p->stuck == seqno)
		return p->stuck_late ? HAS_FAILED_LATE : HAS_FAILED;
	return p->stored >= seqno ? HAS_APPLIED : NOT_KNOWN;
}

static bool
has_failed(what_it_did w)
{
	return w == HAS_FAILED || w == HAS_FAILED_LATE;
}

/* The lowest seqno that a member holds still at and that is not decided; 0: none. */
static mg_seqno
disputed(const mg_node *node, uint8_t *why)
{
	mg_seqno	low = 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		int			i = member->id != node->self ? mg_peer_of_member(node, member->id) : -1;
		mg_seqno	at = member->id == node->self ? node->stuck : i >= 0 && node->peers[i].acked ? node->peers[i].stuck : 0;

		if (at == 0 || (low != 0 && at >= low) || !is_counted(node, member) || mg_outcome_of(node, at) != NULL ||
			!has_failed(did(node, member->id, at)))
			continue;
		low = at;
		*why = i >= 0 ? node->peers[i].stuck_why : node->stuck_why;
	}
	return low;
}

/* The weights in the vote on one writeset */
typedef struct tally
{
	uint64_t	all;
	uint64_t	applied;
	uint64_t	failed;
} tally;

static tally
count_votes(const mg_node *node, mg_seqno seqno)
{
	uint64_t	all = 0,
				applied = 0,
				failed = 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		what_it_did	w;

		if (!is_counted(node, member))
			continue;
		w = did(node, member->id, seqno);
		if (w == HAS_FAILED_LATE)
			continue;
		all += member->weight;
		applied += w == HAS_APPLIED ? member->weight : 0;
		failed += w == HAS_FAILED ? member->weight : 0;
	}
	MG_ASSERT(applied + failed <= all);
	return (tally) {.all = all,.applied = applied,.failed = failed};
}

static bool
majority_failed(const tally *t)
{
	return t->failed * 2 > t->all || t->all == 0;
}

/* On the leader, returns the undecided writeset that a majority could not apply.  Otherwise 0. */
mg_seqno
mg_failed_on_majority(const mg_node *node)
{
	uint8_t		why;
	mg_seqno	seqno = node->leading ? disputed(node, &why) : 0;
	tally		t;

	if (seqno == 0)
		return 0;
	t = count_votes(node, seqno);
	return majority_failed(&t) ? seqno : 0;
}

/* False if it cannot be told yet. */
static bool
judge(const mg_node *node, mg_outcome *o)
{
	tally		t = count_votes(node, o->seqno);

	if (mg_members_changed_since(node, o->seqno) || member_restarted_since(node, o->seqno))
	{
		o->aside = t.applied == 0;
		return t.applied > 0 || t.failed == t.all;
	}
	if (majority_failed(&t))
		o->aside = true;
	else if (t.applied * 2 > t.all || t.applied + t.failed == t.all)
		o->aside = false;
	else
		return false;
	return true;
}

/*
 * Was this absent member still present at that seqno?  A node that votes against the writeset has
 * not committed it, so it delivers all later views again after a restart.
 */
static bool
left_after(const mg_node *node, const mg_member *member, mg_seqno seqno)
{
	for (int k = 0; k < MG_MEMBERS_MAX; k++)
		if (node->missed[k].at > seqno && strcmp(node->missed[k].name, member->name) == 0)
			return true;
	return false;
}

/* Returns the position of a voter that is away and may have applied the writeset, or -1. */
static int
awaited_voter(const mg_node *node, mg_seqno seqno)
{
	MG_ASSERT(seqno != 0 && seqno <= node->delivered);
	MG_ASSERT(mg_outcome_of(node, seqno) == NULL);

	/* Absent members come first, because only those can be named to the operator. */
	for (int m = (int) mg_view_size(&node->view) - 1; m >= 0; m--)
	{
		const mg_member *member = &node->view.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (member->role != MG_ROLE_DATA || is_lost(node, member->id) ||
			(i >= 0 && (node->peers[i].differs || node->peers[i].stuck == seqno)))
			continue;
		if (m >= (int) node->view.n ? left_after(node, member, seqno) :
			!mg_member_is_heard(node, member->id) && mg_view_keeps_vote_of(&node->view, (uint32_t) m))
			return m;
	}
	return -1;
}

const char *
mg_node_vote_awaits(const mg_node *node, mg_seqno *seqno)
{
	mg_outcome	o = {0};
	int			m;

	if (node->self == 0 || !mg_active(node) || node->view.n_absent == 0)
		return NULL;
	o.seqno = disputed(node, &o.why);
	if (o.seqno == 0 || o.seqno > node->delivered || !judge(node, &o) || !o.aside)
		return NULL;
	m = awaited_voter(node, o.seqno);
	*seqno = o.seqno;
	return m >= (int) node->view.n ? node->view.members[m].name : NULL;
}

/* Has a vote kept a later writeset?  The members that applied it have also applied this one. */
static bool
later_writeset_stands(const mg_node *node, mg_seqno seqno)
{
	uint32_t	n = node->n_outcomes < MG_OUTCOMES_MAX ? node->n_outcomes : MG_OUTCOMES_MAX;

	for (uint32_t k = 0; k < n; k++)
		if (!node->outcomes[k].aside && node->outcomes[k].seqno > seqno)
			return true;
	return false;
}

/*
 * Is an outcome on its way by which this node's data differs?  Then those whose
 * data is right must not be taken out, as long as that is not delivered: nobody
 * would be left.
 */
bool
mg_will_differ(const mg_node *node)
{
	if (node->unsettled != 0)
		return true;			/* one is delivered, and the owner has not said yet what it means here */
	if (node->stuck != 0 && mg_outcome_of(node, node->stuck) == NULL && later_writeset_stands(node, node->stuck))
		return true;			/* a vote without those members would skip what that writeset depends on */
	for (mg_seqno s = node->delivered + 1; s <= node->ordered_outcome && s <= node->ordered; s++)
	{
		const mg_entry *e = mg_entry_at(node, s);
		mg_outcome	o;
		mg_reader	r;

		if (e->h.type != MG_ENTRY_OUTCOME || !e->have)
			continue;
		mg_reader_init(&r, e->payload, e->len);
		if (mg_outcome_decode(&r, &o) == MG_OK && mg_outcome_of(node, o.seqno) == NULL &&
			(names_as_lost(&o, node->self) || (o.aside ? node->committed >= o.seqno : node->stuck == o.seqno)))
			return true;
	}
	return false;
}

/* By the leader, who knows all earlier outcomes and what its members have done with them. */
void
mg_decide_outcome(mg_node *node)
{
	mg_outcome	o;

	if (!node->leading || !mg_active(node) || node->entries == NULL || node->differs || node->leave_asked ||
		node->delivered < node->lead_start || node->deciding > node->delivered || node->latest.id > node->delivered ||
		mg_settled(node) < node->last_outcome || !mg_quorum_heard(node, NULL) ||
		node->ordered - node->delivered >= MG_ENTRIES_MAX - MG_ELECT_ROOM)
		return;
	memset(&o, 0, sizeof(o));
	o.seqno = disputed(node, &o.why);
	if (o.seqno == 0 || o.seqno > node->delivered || !judge(node, &o))
		return;
	if (o.aside && awaited_voter(node, o.seqno) >= 0)
		return;
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		mg_member_id id = node->view.members[m].id;
		what_it_did	w = did(node, id, o.seqno);

		if (is_counted(node, &node->view.members[m]) && (o.aside ? w == HAS_APPLIED : has_failed(w)))
			o.lost[o.n_lost++] = id;
	}
	MG_ASSERT(o.n_lost <= node->view.n);
	mg_order_outcome(node, &o);
	node->deciding = node->ordered;
}

/* ------------------------------------------------------------------- delivery */

static void
note(mg_node *node, const mg_outcome *o)
{
	MG_ASSERT(o->seqno != 0 && mg_outcome_of(node, o->seqno) == NULL);	/* the first one counts */
	node->outcomes[node->n_outcomes++ % MG_OUTCOMES_MAX] = *o;
	if (node->n_outcomes == UINT32_MAX / MG_OUTCOMES_MAX * MG_OUTCOMES_MAX)
		node->n_outcomes = MG_OUTCOMES_MAX;	/* the same places, before it overflows */
}

/* An outcome comes out of the order. */
void
mg_deliver_outcome(mg_node *node, const mg_entry *e)
{
	mg_outcome	o;
	mg_reader	r;
	mg_effect  *fx;
	bool		counts;

	mg_cert_skip(node->cert, e->seqno);
	mg_reader_init(&r, e->payload, e->len);
	counts = mg_outcome_decode(&r, &o) == MG_OK && o.seqno < e->seqno && mg_outcome_of(node, o.seqno) == NULL &&
		node->leader != UINT32_MAX; /* else an operator has said that this node's data counts: mg_on_bootstrap */
	if (counts && o.seqno <= node->position && e->h.epoch < node->config.data_epoch)
	{
		/*
		 * Something of a later epoch has come out for these data: the outcome
		 * was carried out before that, by whoever they are from.
		 */
		note(node, &o);
		counts = false;
	}
	if (counts)
		note(node, &o);
	if (counts)
		node->last_outcome = e->seqno;
	if (e->seqno <= node->position)
		return;					/* carried out in an earlier life */
	fx = mg_fx_add(node, MG_FX_DELIVER);
	fx->kind = counts ? MG_DELIVER_OUTCOME : MG_DELIVER_SKIP;
	fx->seqno = e->seqno;
	fx->epoch = e->h.epoch;
	fx->member = e->h.origin;
	if (!counts)
		return;
	fx->about = o.seqno;
	fx->aside = o.aside;
	fx->why = (mg_failure) o.why;
	fx->lost = (node->self != 0 && names_as_lost(&o, node->self)) || (!o.aside && node->stuck == o.seqno);
	if (node->unsettled == 0)
		node->unsettled = e->seqno;
	mg_fx_log(node, "group: writeset %llu, which at least one member could not apply (%s), is %s", (unsigned long long) o.seqno,
			  mg_failure_name((mg_failure) o.why), o.aside ? "skipped by all members" : "applied by all remaining members");
	if (fx->lost)
		lose_by(node, &o);
}
