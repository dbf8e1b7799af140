/*
 * core/group/follow.c - coming into step with a leader.
 *
 * How: LEAD tells where each epoch begins in the leader's log.  What the own log has
 * in common with that stays, the rest is cut off, and what is missing is fetched.
 */
#include "core/group/group.h"

#include <stdio.h>

/*
 * The last entry that the own log has in common with the leader's.  Same epoch
 * and same seqno are the same entry, and so is everything before it; so it is
 * the highest seqno that both have under the same epoch.  The leader's present
 * epoch has no end: whatever the own log holds of it is the leader's.  Its first
 * row has no beginning: the log may have been recycled in the middle of an epoch.
 */
mg_seqno
mg_common_point(const mg_node *node, const mg_epoch_start *table, uint32_t n)
{
	mg_seqno	best = 0;

	for (uint32_t k = 0; k < n; k++)
	{
		mg_seqno	end = k + 1 < n ? table[k + 1].first - 1 : UINT64_MAX;

		for (uint32_t o = 0; o < node->n_epochs; o++)
		{
			mg_seqno	own_end = o + 1 < node->n_epochs ? node->epochs[o + 1].first - 1 : node->appended;
			mg_seqno	from = k > 0 && table[k].first > node->epochs[o].first ? table[k].first : node->epochs[o].first;
			mg_seqno	to = end < own_end ? end : own_end;

			if (table[k].epoch == node->epochs[o].epoch && from <= to && to > best)
				best = to;
		}
	}
	MG_ASSERT(best <= node->appended);
	return best;
}

/*
 * The peer that leads, -1: it has become somebody else.  One whom its own view
 * takes out leads until that is agreed, also those who know it as gone, or not at
 * all: so it says itself where it is.
 */
static int
leader_of(mg_node *node, const mg_frame_header *fh, const char *address)
{
	int			i = mg_peer_of_member(node, fh->member);

	if (i < 0)
	{
		i = mg_peer_of_incarnation(node, fh->incarnation);
		if (i < 0)
			i = mg_peer_add(node, MG_PEER_MEMBER, address);
		else if (node->peers[i].kind != MG_PEER_GONE)
			return -1;
		node->peers[i].kind = MG_PEER_MEMBER;
		node->peers[i].member = fh->member;
		node->peers[i].incarnation = fh->incarnation;
		node->peers[i].life = fh->life;
	}
	mg_peer_moved(node, i, address);
	return i;
}

/*
 * An arbitrator is a voter whose log holds changes of members alone: of those
 * that their leader does not know as agreed it says that it has them, and votes
 * for nobody who lacks them.  Of any other view it only learns who there is: were
 * it to stand for the beginning of an epoch, too, it would refuse a majority of
 * the members that has everything that was ever agreed.
 */
static void
arbitrate(mg_node *node, const mg_frame_header *fh, const char *address, const mg_view *view, mg_seqno delivered)
{
	int			m = mg_view_find_incarnation(view, node->config.incarnation);

	/* One that changes its branch learns the new one only from its admission. */
	if (node->self == 0 && m >= 0 && node->branches.sought == node->branches.own.id)
	{
		node->self = view->members[m].id;
		mg_life_begins(node, view->members[m].life);
		mg_node_shift(node, MG_STATE_JOINED, "received the view that admits this node");
	}
	if (node->self == 0)
		return;
	if (fh->epoch > node->promised)
	{
		node->promised = fh->epoch;
		node->voted = 0;
	}
	if (fh->epoch != node->epoch || node->leader != fh->member)
		mg_begin_epoch(node, fh->epoch, fh->member);
	node->leader_us = node->now_us;
	node->no_leader_us = 0;
	if (view->id >= node->latest.id || fh->epoch > node->told_epoch)
	{
		node->old = node->latest = *view;
		node->told_epoch = fh->epoch;
		if (view->members_id > delivered && view->epoch == fh->epoch &&
			(view->id > node->arbitrated || fh->epoch > node->arbitrated_epoch))
		{
			node->arbitrated = view->id;
			node->arbitrated_epoch = fh->epoch;
		}
		mg_state_save(node);
		mg_peers_follow(node, view, true);
		if (mg_view_find_voter(view, node->self) >= 0)
			node->view = *view;	/* else it is told for good when that view is delivered: NOT_MEMBER */
		mg_fx_add(node, MG_FX_STATE);
	}
	(void) leader_of(node, fh, address);
	node->ack_due = true;
}

/*
 * After a crash, the log can hold delivered writesets that the data does not have yet.  A later
 * stamp proves their delivery, so only a leader with a rolled-back disk can lack them.  A leader
 * whose log begins with a later epoch says nothing about them.
 */
static bool
would_cut_delivered(const mg_node *node, mg_seqno common, uint64_t first_epoch)
{
	for (mg_seqno s = common + 1; s <= node->stamped_upto && s <= node->appended; s++)
	{
		const mg_entry_header *h = &mg_entry_at(node, s)->h;

		if (h->type == MG_ENTRY_WRITESET && (h->flags & MG_ENTRY_MEMORY) == 0 && h->epoch >= first_epoch)
			return true;
	}
	return false;
}

void
mg_on_lead(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r)
{
	mg_uuid		uuid;
	char		address[MG_ADDRESS_BYTES_MAX];
	mg_seqno	start;
	mg_seqno	delivered;
	mg_seqno	common;
	mg_view		view;
	int			m;
	uint32_t	n;
	mg_epoch_start table[MG_EPOCHS_MAX + 1];
	mg_reader	addresses;
	mg_history	history;

	mg_read_copy(r, uuid.bytes, sizeof(uuid.bytes));
	mg_read_text(r, address, sizeof(address));
	start = mg_read_u64(r);
	delivered = mg_read_u64(r);
	if (r->bad || !mg_address_is_valid(address) || mg_view_decode(r, &view) != MG_OK || view.members_id > view.id || start == 0)
	{
		node->frames_damaged++;
		return;
	}
	n = mg_read_epochs(r, table);
	addresses = *r;
	mg_read_addresses(node, r, false);
	mg_history_decode(r, &history);
	if (!mg_reader_done(r) || fh->member == 0 || mg_epoch_is_absurd(node, fh->epoch))
	{
		node->frames_damaged++;
		return;
	}
	if (n == 0 || table[n - 1].epoch < fh->epoch)
	{
		table[n].epoch = fh->epoch;
		table[n].first = start;
		n++;
	}
	if (!mg_uuid_equal(&uuid, &node->uuid) || node->state == MG_STATE_OPEN || node->state == MG_STATE_INCONSISTENT ||
		(fh->member == node->self && node->self != 0))
		return;
	m = node->self != 0 ? mg_view_find_voter(&view, node->self) : -1;
	if (m >= 0 && !mg_on_own_life(node, fh, i, view.members[m].life, view.members[m].incarnation))
		return;
	if (fh->epoch > node->seen_epoch)
		node->seen_epoch = fh->epoch;
	if (fh->epoch < node->promised)
	{
		if (i >= 0)
			mg_put_vote_reply(node, i, 0, MG_VOTE_NONE, false);	/* so that it hears of the higher epoch */
		return;
	}
	if (m >= 0)
		mg_doubt_ends(node, "a leader that was elected without this node lists it as a member");
	if (mg_is_arbitrator(node))
	{
		arbitrate(node, fh, address, &view, delivered);
		return;
	}
	if (node->self == 0)
	{
		/* A learner belongs to the leader that has admitted it. */
		if (node->state == MG_STATE_JOINER && fh->epoch > node->epoch)
			node->last_entries_us = INT64_MIN / 2;	/* asks anew */
		return;
	}
	if (mg_history_log_differs(node, &history))
	{
		/* Its request to join shows whether its data has gone that other way, too. */
		mg_leave_history(node, "one of this node's epochs was led by a different process: the disks of a quorum were rolled back");
		return;
	}
	if (fh->epoch == node->epoch && node->leader == fh->member && mg_active(node))
	{
		mg_read_addresses(node, &addresses, true);
		if (delivered > node->heard_delivered)
			node->heard_delivered = delivered;
		node->ack_due = true;	/* known; its answer was lost */
		return;
	}

	mg_peers_follow(node, &view, false);
	i = leader_of(node, fh, address);
	if (i < 0)
		return;
	common = mg_common_point(node, table, n);
	if (node->position >= start && fh->epoch > node->life_promised && node->recovered != UINT64_MAX)
	{
		mg_kept_note(node, common < start ? common : start - 1);
		mg_inconsistent(node, "this node holds transactions that the cluster has lost");
		return;
	}
	if (common < node->judging.seqno)
		mg_deliver_finish(node);
	if (common < node->delivered)
	{
		uint64_t	own = mg_epoch_of(node, node->delivered);

		if (own == 0 && node->delivered < start)
			common = node->delivered;
		else if (own < table[0].epoch && node->delivered < start)
		{
			mg_give_up_membership(node, "the cluster has advanced too far without this node");
			return;
		}
		else
		{
			mg_kept_note(node, common);
			mg_inconsistent(node, "this node's history differs from the cluster's");
			return;
		}
	}
	if (would_cut_delivered(node, common, table[0].epoch))
	{
		mg_kept_note(node, common);
		mg_inconsistent(node, "this node holds transactions that the cluster has lost");
		return;
	}

	mg_begin_epoch(node, fh->epoch, fh->member);
	node->lead_start = start;
	MG_ASSERT(common >= node->delivered);	/* what clients were told stays */

	/* The promise comes first: a log that shrinks without one counts as rolled back (former.c). */
	if (fh->epoch > node->promised)
	{
		node->promised = fh->epoch;
		node->voted = 0;
		mg_state_save(node);
	}
	mg_truncate(node, common);
	if (!mg_still_counts(node))
	{
		mg_give_up_membership(node, "the view that admitted this node was never confirmed by a quorum");
		return;
	}
	if (delivered > node->heard_delivered)
		node->heard_delivered = delivered;
	if (node->state == MG_STATE_NON_PRIMARY)
		node->sync_at = delivered > start ? delivered : start;
	mg_fx_log(node, "group: following %s as the leader of epoch %llu, starting at seqno %llu",
			  mg_member_label(node, &view, fh->member).text,
			  (unsigned long long) fh->epoch, (unsigned long long) common + 1);
	mg_fx_add(node, MG_FX_STATE);
	if (node->appended >= start)
	{
		mg_put_ack(node);
		mg_resend_own(node, true);
	}
	else if (node->appended + 1 < start)
		mg_put_fetch(node, i);
	node->ack_due = true;
}

/*
 * A member in a life that is over, or another process in the same life: a late
 * frame, or it was started from an old copy of its disk.  In that case it would
 * search for the others for ever.
 */
void
mg_on_earlier_life(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	char		address[MG_ADDRESS_BYTES_MAX];
	int			i = mg_peer_of_member(node, fh->member);

	(void) mg_read_bytes(r, MG_VOTE_REQUEST_BYTES);
	mg_read_text(r, address, sizeof(address));
	if (r->bad || i < 0 || node->peers[i].incarnation == fh->incarnation || !mg_address_is_valid(address))
		return;
	if (strcmp(node->peers[i].address, address) != 0)
	{
		i = mg_peer_of_incarnation(node, fh->incarnation);
		if (i < 0)
		{
			i = mg_may_meet(node, fh->incarnation) ? mg_peer_add(node, MG_PEER_GONE, address) : -1;
			if (i < 0)
				return;
			node->peers[i].incarnation = fh->incarnation;
		}
		node->peers[i].gone_us = node->now_us;
	}
	mg_put_not_member(node, i, fh->member, MG_NO_MEMBER_EARLIER_LIFE, fh->incarnation);
}
