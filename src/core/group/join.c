/*
 * core/group/join.c - into the group and out of it.
 *
 * How: a joiner asks every address it knows until a leader admits it or somebody
 * says why not.  Admitted, it is a learner: it fetches the log from where its
 * data stands (or from the floor, whichever is lower: certification needs what
 * lies above the floor), counts for nothing, and is taken into the view when it
 * is near the tip.  Leaving is a view without the member; a leader that wants
 * to leave hands the epoch over first.  Members that all shut down at once do not
 * leave.
 */
#include "core/group/group.h"

#include <stdio.h>

#include "core/copy.h"

/* Of the entry at `seqno`, which the data holds; 0: neither the log nor the saved state tell. */
static uint64_t
epoch_of_data(const mg_node *node, mg_seqno seqno)
{
	uint64_t	epoch = mg_epoch_of(node, seqno);

	return epoch == 0 && node->at_seqno == seqno ? node->at_epoch : epoch;
}

void
mg_put_join_request(mg_node *node, int i)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_JOIN_REQUEST);
	mg_buf	   *b = &node->peers[i].out;
	mg_seqno	at = node->delivered > node->position ? node->delivered : node->position;
	uint64_t	epoch = epoch_of_data(node, at);

	mg_buf_put_text(b, node->config.cluster_name);
	mg_buf_put_text(b, node->config.name);
	mg_buf_put_text(b, node->config.address);
	mg_buf_put_text(b, node->config.sql_address);
	mg_buf_put_u8(b, node->wants_snapshot);
	mg_buf_put(b, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_buf_put_u64(b, at);
	mg_buf_put_u64(b, epoch);
	mg_buf_put_u64(b, epoch != 0 ? mg_history_leader(node, epoch) : node->data_limit);
	mg_buf_put_u64(b, node->config.data_epoch);
	mg_buf_put_u8(b, (uint8_t) node->config.role);
	mg_buf_put_u8(b, node->config.segment);
	mg_buf_put_u32(b, node->config.weight);
	mg_msg_end(b, mark);
}

void
mg_join_failed(mg_node *node, const char *text, const char *hint)
{
	char		why[MG_REASON_BYTES_MAX];

	snprintf(why, sizeof(why), "join refused: %s", text);
	for (int i = 0; i < node->n_peers; i++)
		mg_peer_remove(node, i);
	if (node->self != 0)
	{
		node->self = 0;
		mg_state_save(node);
	}
	node->leader = 0;
	mg_node_shift(node, MG_STATE_OPEN, why);
	mg_fx_answer(node, false, text, hint);
}

/* Begins anew, as another process would: the owner makes a new node from where its data stands. */
static void
ask_as_another(mg_node *node, const char *why)
{
	mg_fx_log(node, "join: %s, restarting the join", why);
	mg_fx_add(node, MG_FX_EVICTED);
	node->over = true;
}

/* Of the entry at `seqno` in the log that the table is of. */
static uint64_t
epoch_in(const mg_epoch_start *table, uint32_t n, mg_seqno seqno)
{
	while (n > 0 && table[n - 1].first > seqno)
		n--;
	return n > 0 ? table[n - 1].epoch : 0;
}

/*
 * Admitted once more, by the same leader or by another one: what its log has in
 * common with the leader's stays, also a part of the entry that comes next.
 * Behind the verdicts that the first admission has left to stamps every entry has
 * a floor that this node's index goes back to.  A log that does not reach so far
 * waits for stamps as far as this leader says.  False: it has to begin anew, also
 * where this leader's floor is above all that it has got.
 */
static bool
goes_on(mg_node *node, mg_seqno start, mg_seqno *known, const mg_epoch_start *table, uint32_t n)
{
	mg_seqno	common = node->appended > node->base ? mg_common_point(node, table, n) : node->base;
	mg_seqno	known_before = node->known_upto;

	if (start < node->base || start > common || common < node->delivered || common < node->judging.seqno)
		return false;
	if (common == node->appended && node->ordered > common &&
		epoch_in(table, n, common + 1) == mg_entry_at(node, common + 1)->h.epoch)
		common++;
	mg_truncate(node, common);
	if (common > known_before)
		*known = node->known_upto;
	return true;
}

/*
 * The log goes on behind `start`, where the leader's begins for this node.  What it has
 * in common with that one up to there stays: this node needs it no more, but others may,
 * who were away while this one was restarted, or who start from an older copy.
 *
 * It is discarded if the leader knows nothing before `start`.  The leader may then have lost
 * its log (mg_log_from_data), so its stamps can omit failures among the earlier entries.  A
 * later joiner that received both parts would apply those writesets.
 */
static void
log_from(mg_node *node, mg_seqno start, const mg_epoch_start *table, uint32_t n)
{
	mg_epoch_start epochs[MG_EPOCHS_MAX];
	uint32_t	n_epochs = node->n_epochs;
	mg_seqno	first = node->log_first;
	bool		stays = !node->overflown && n_epochs > 0 && first < start && node->epochs[0].first <= start &&
		epoch_in(table, n, start - 1) != 0 && mg_common_point(node, table, n) >= start;
	mg_effect  *fx;

	memcpy(epochs, node->epochs, sizeof(epochs));
	mg_rebase(node, start);
	fx = mg_fx_add(node, MG_FX_RESET_LOG);
	fx->generation = ++node->generation;
	if (!stays)
		return;
	fx->seqno = start;
	while (epochs[n_epochs - 1].first > start)
		n_epochs--;
	memcpy(node->epochs, epochs, sizeof(epochs));
	node->n_epochs = n_epochs;
	node->log_first = first;
}

void
mg_on_join_reply(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	uint8_t		kind = mg_read_u8(r);
	char		address[MG_ADDRESS_BYTES_MAX];
	mg_seqno	start,
				known,
				lead_start;
	mg_epoch_start table[MG_EPOCHS_MAX];
	uint32_t	n;
	mg_view		view;
	mg_history	history;
	mg_branch	branch;

	mg_read_text(r, address, sizeof(address));
	if (r->bad || node->state != MG_STATE_PRIMARY)
		return;
	if (kind == 1)
	{
		int			known_peer = mg_peer_of_address(node, address);

		if (known_peer >= 0)
			node->peers[known_peer].only_addressed = false; /* the next tick asks there */
		else if (mg_address_is_valid(address))
		{
			int			l = mg_peer_add(node, MG_PEER_SEED, address);

			if (l >= 0)
				mg_put_join_request(node, l);
		}
		return;
	}
	if (kind == 2)
	{
		/* Is it still this process that asks? */
		uint64_t	whom = mg_read_u64(r);
		uint64_t	number = mg_read_u64(r);
		int			i = mg_peer_of_incarnation(node, fh->incarnation);

		if (mg_message_is_whole(node, r) && whom == node->config.incarnation && i >= 0)
			mg_put_probe(node, i, number, true);
		return;
	}
	if (kind != 0)
		return;
	start = mg_read_u64(r);
	known = mg_read_u64(r);
	lead_start = mg_read_u64(r);
	n = mg_read_epochs(r, table);
	if (r->bad || mg_view_decode(r, &view) != MG_OK)
		return;
	mg_history_decode(r, &history);
	mg_branch_decode(r, &branch);
	if (!mg_message_is_whole(node, r) || !mg_branch_is_sought(node, &view.uuid, &branch) || view.n == 0 || view.members_id > view.id ||
		fh->epoch >= UINT64_MAX / 2 || fh->member == 0 || history.broken_at > fh->epoch)
		return;
	if (node->again ? fh->epoch < node->epoch : start > node->position && !mg_is_arbitrator(node))
		return;					/* an old answer, or not one to this node */
	if (mg_is_arbitrator(node))
		node->uuid = view.uuid;
	else if (!mg_uuid_equal(&view.uuid, &node->uuid))
		return;
	else if (node->again && !goes_on(node, start, &known, table, n))
	{
		ask_as_another(node, "the writesets received so far do not match the leader's history");
		return;
	}
	node->promised = fh->epoch;
	mg_branch_enter(node, &branch);
	if (!node->again)
	{
		node->view = node->latest = node->old = view;
		node->at_epoch = epoch_of_data(node, node->position);
		node->at_seqno = node->position;
		mg_history_adopt(node, node->at_epoch, &history);
		mg_history_note_view(node, &view);
	}
	if (!mg_is_arbitrator(node))
	{
		mg_state_save(node);
		if (!node->again)
			log_from(node, start, table, n);
		node->known_upto = known;
	}
	if (!node->again && mg_view_find_incarnation(&view, node->config.incarnation) >= 0)
		node->view.id = node->latest.id = node->old.id = start > 0 ? start : 1;	/* the view that takes this node in is still to come */
	mg_begin_epoch(node, fh->epoch, fh->member);
	node->lead_start = lead_start;
	node->last_entries_us = node->now_us;
	mg_node_shift(node, MG_STATE_JOINER, "admitted, catching up");
	mg_peers_follow(node, &view, false);
	for (int k = 0; k < node->n_peers; k++)
		if (node->peers[k].kind == MG_PEER_SEED)
			mg_peer_remove(node, k);
	if (mg_is_arbitrator(node))
		return;
	mg_fx_log(node, "join: admitted, catching up from seqno %llu to %llu",
			  (unsigned long long) node->appended + 1, (unsigned long long) known);
	if (mg_peer_of_member(node, node->leader) >= 0)
		mg_put_fetch(node, mg_peer_of_member(node, node->leader));
}

/* An arbitrator that takes this member for none says where those are that went on. */
void
mg_on_redirect(mg_node *node, mg_reader *r)
{
	uint8_t		kind = mg_read_u8(r);
	char		address[MG_ADDRESS_BYTES_MAX];

	mg_read_text(r, address, sizeof(address));
	if (!r->bad && kind == 1)
		mg_on_addresses(node, address, false);
}

/* The owner gets it, and makes a new node with what it got. */
static void
need_snapshot(mg_node *node, const mg_view *offer, bool nothing_lost, const char *text, const char *hint)
{
	size_t		at = mg_fx_text(node, text);
	size_t		hint_at = mg_fx_text(node, hint);
	mg_effect  *fx;
	char		why[MG_REASON_BYTES_MAX];

	for (int i = 0; i < node->n_peers; i++)
		mg_peer_remove(node, i);
	if (node->offer == NULL)
		node->offer = mg_alloc(sizeof(*node->offer));
	*node->offer = *offer;
	node->leader = 0;
	snprintf(why, sizeof(why), "needs a state transfer from a member: %.200s", text);
	mg_node_shift(node, MG_STATE_JOINER, why);
	node->answer_due = false;
	node->over = true;
	fx = mg_fx_add(node, MG_FX_SNAPSHOT);
	fx->ok = nothing_lost;
	fx->at = at;
	fx->hint_at = hint_at;
}

/*
 * A leader of an epoch before that of the data, or of the answer that has admitted this
 * node, does not know yet that another one leads, and that its log is behind.  Or the data
 * went another way: then it says the same again.
 */
static bool
is_of_the_past(const mg_node *node, uint64_t epoch)
{
	return (node->state == MG_STATE_JOINER && epoch < node->epoch) ||
		(epoch < node->config.data_epoch && node->now_us - node->join_since_us < 2 * node->config.suspect_us);
}

/* Reads the epochs of the refuser's log, and returns the last seqno that this node shares with it. */
static mg_seqno
read_common_point(const mg_node *node, mg_reader *r)
{
	mg_epoch_start table[MG_EPOCHS_MAX + 1];
	uint32_t	n = mg_read_epochs(r, table);
	mg_seqno	end = mg_read_u64(r);
	mg_history	history;

	mg_history_decode(r, &history);
	table[n] = (mg_epoch_start) {.epoch = 0,.first = end + 1};	/* ends the last epoch */
	for (uint32_t k = 0; k < n; k++)
		for (uint32_t h = 0; h < history.n; h++)
			if (history.led[h].epoch == table[k].epoch && mg_history_differs(node, table[k].epoch, history.led[h].incarnation))
				table[k].epoch = 0;	/* the same number, but another epoch */
	return r->bad ? 0 : mg_common_point(node, table, n + 1);
}

/* "common" is NULL if the refusal does not describe the refuser's log. */
static bool
read_offer(const mg_node *node, mg_reader *r, mg_view *offer, mg_branch *branch, mg_seqno *common)
{
	if (mg_view_decode(r, offer) != MG_OK)
		return false;
	if (common != NULL)
		*common = read_common_point(node, r);
	mg_branch_decode(r, branch);
	return mg_reader_done(r);
}

/* Another version's refusal has the same texts; what follows them is its own. */
void
mg_on_refuse(mg_node *node, const mg_frame_header *fh, mg_reader *r, bool same_version)
{
	mg_view		offer;
	mg_branch	branch;
	char		text[MG_REASON_BYTES_MAX];
	char		hint[MG_REASON_BYTES_MAX];

	mg_read_text(r, text, sizeof(text));
	mg_read_text(r, hint, sizeof(hint));
	if (r->bad || (node->state != MG_STATE_PRIMARY && node->state != MG_STATE_JOINER))
		return;
	if (same_version)
	{
		mg_refusal	kind = mg_read_u8(r);
		uint64_t	whom = mg_read_u64(r);
		mg_seqno	common = 0;

		if (r->bad || whom != node->config.incarnation)
			return;				/* an earlier attempt, whose data may have been other */
		if (kind == MG_REFUSED_DIFFERS && is_of_the_past(node, fh->epoch))
		{
			node->doubts_refusal = true;
			return;
		}
		node->duplicate.is_found = kind == MG_REFUSED_DUPLICATE && !fh->votes_only;
		node->branches.is_unverified = kind == MG_REFUSED_UNVERIFIED;
		if (node->branches.is_unverified)
			kind = MG_REFUSED_TOO_OLD;
		if (!mg_is_arbitrator(node) && (kind == MG_REFUSED_TOO_OLD || kind == MG_REFUSED_DIFFERS) &&
			read_offer(node, r, &offer, &branch, kind == MG_REFUSED_DIFFERS ? &common : NULL))
		{
			if (!mg_branch_is_sought(node, &offer.uuid, &branch))
				return;			/* answers a request from before the node chose another branch */
			node->branches.offered = branch;
			if (kind == MG_REFUSED_DIFFERS)
				mg_kept_note(node, common);
			need_snapshot(node, &offer, kind == MG_REFUSED_TOO_OLD, text, hint);
			return;
		}
	}
	mg_join_failed(node, text, hint);
}

/* A leader that has answered gets the time to say the same again, however long suspect_us is. */
static bool
join_is_overdue(const mg_node *node)
{
	int64_t		doubt_us = node->doubts_refusal ? 2 * node->config.suspect_us : 0;

	return node->config.join_timeout_us > 0 && node->now_us - node->join_since_us > node->config.join_timeout_us + doubt_us;
}

void
mg_join_tick(mg_node *node)
{
	char		text[MG_REASON_BYTES_MAX];

	if (node->state != MG_STATE_PRIMARY && node->state != MG_STATE_JOINER)
		return;
	if (node->state == MG_STATE_PRIMARY)
	{
		if (node->now_us - node->last_join_us >= MG_JOIN_RETRY_US)
		{
			node->last_join_us = node->now_us;
			for (int i = 0; i < node->n_peers; i++)
				if (node->peers[i].kind != MG_PEER_NONE &&
					!(node->peers[i].kind == MG_PEER_GONE && node->peers[i].only_addressed))
					mg_put_join_request(node, i);
		}
		if (node->again)
		{
			if (node->now_us - node->join_since_us > 4 * node->config.suspect_us)
				ask_as_another(node, "no leader has readmitted this node");	/* all may have moved: the owner knows more addresses */
		}
		else if (join_is_overdue(node) && mg_branch_explain(node, text, sizeof(text)))
			mg_join_failed(node, text, "A forced bootstrap has started a new branch of the cluster's history.");
		else if (join_is_overdue(node) && mg_hears_old_member(node))
			mg_join_failed(node, "a member " MG_OLD_RELEASE, MG_OLD_RELEASE_HINT);
		else if (join_is_overdue(node))
			mg_join_failed(node, "no member of a primary component answered at the given addresses",
						   "Check the addresses (use the port of mgrepl.listen_address, not PostgreSQL's), that the nodes are SYNCED and use this protocol version, that all or none have keys, and that they can reach this node's mgrepl.node_address.");
		return;
	}
	if (!mg_is_arbitrator(node) && node->now_us - node->last_fetch_us >= 4 * node->config.fetch_us)
		mg_fetch_missing(node);

	/*
	 * Admitted, but the one who admitted it is gone or has forgotten it, or is
	 * just taking it in: asks again, and keeps what it has got.
	 */
	if (node->now_us - node->last_entries_us <= (mg_is_arbitrator(node) ? 2 * MG_GONE_US : node->config.suspect_us))
		return;
	if (mg_is_arbitrator(node))
	{
		ask_as_another(node, "the leader has stopped responding");
		return;
	}
	node->leader = 0;
	node->again = true;
	node->join_since_us = node->now_us;
	node->last_join_us = node->now_us - MG_JOIN_RETRY_US;
	mg_node_shift(node, MG_STATE_PRIMARY, "the leader has stopped responding, requesting admission again");
}

/* ------------------------------------------------------------------ commands */

/*
 * Elsewhere others may go on, too, or may have done so: an epoch that nobody
 * else will count up to, so that the two histories can be told apart.  That is
 * so for all data that belong to a cluster already, also if this node has heard
 * of no epoch (a backup that was restored).
 */
static uint64_t
mg_forced_epoch(const mg_node *node, uint64_t highest, bool new_cluster)
{
	return new_cluster && highest == 0 ? 1 : highest + MG_FORCED_LEAP_MIN + mg_mix64(node->config.incarnation) % 32768;
}

/* The other members that this node knows, by name; returns how many. */
static uint32_t
name_other_members(const mg_node *node, char *names, size_t cap)
{
	uint32_t	n = 0;
	uint32_t	unnamed = 0;
	size_t		len = 0;

	names[0] = '\0';
	for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
	{
		const char *name = node->latest.members[m].name;

		if (node->latest.members[m].id == node->self || strcmp(name, node->config.name) == 0)
			continue;
		n++;
		if (unnamed > 0 || len + strlen(name) + sizeof(", and 99 more") >= cap)
			unnamed++;
		else
			len += (size_t) snprintf(names + len, cap - len, "%s%s", len > 0 ? ", " : "", name);
	}
	if (unnamed > 0)
		snprintf(names + len, cap - len, " and %u more", unnamed);
	return n;
}

/*
 * Does the log hold an outcome that a bootstrap would void?  The writeset is then decided again.
 * A node that caught up from the log would execute the first outcome instead, and diverge.
 */
static bool
holds_open_outcome(const mg_node *node)
{
	MG_ASSERT(node->appended == node->ordered);
	for (mg_seqno s = node->delivered + 1; s <= node->appended; s++)
		if (s > node->position && mg_entry_at(node, s)->h.type == MG_ENTRY_OUTCOME)
			return true;
	return false;
}

void
mg_on_bootstrap(mg_node *node, const mg_input *in)
{
	const mg_uuid *uuid = &in->uuid;
	bool		force = in->up;
	bool		differed = (in->flags & MG_BOOTSTRAP_DIFFERED) != 0;
	mg_view		view;
	mg_member  *me;
	uint64_t	epoch = node->promised;
	mg_member_id next = node->latest.next_member_id;
	char		text[MG_REASON_BYTES_MAX];
	char		names[MG_REASON_BYTES_MAX / 2];
	uint32_t	others = name_other_members(node, names, sizeof(names));
	mg_seqno	kept = node->appended > node->position ? node->appended : node->position;
	bool		new_cluster = mg_uuid_is_zero(&node->uuid) && node->position == 0;

	/*
	 * A node that has left can still have its identity, but counts as a member only if it was the
	 * last one.
	 */
	bool		was_member = node->self != 0 && ((in->flags & MG_BOOTSTRAP_LEFT) == 0 || others == 0);

	node->answer_due = true;
	if (mg_is_arbitrator(node))
	{
		mg_fx_answer(node, false, "an arbitrator cannot bootstrap a cluster because it has no data", "Bootstrap a node with data.");
		return;
	}
	if (node->state != MG_STATE_OPEN && node->state != MG_STATE_NON_PRIMARY)
	{
		mg_fx_answer(node, false, "this node is already in a cluster", "Call mgrepl.leave() first.");
		return;
	}
	if (kept > 0 && node->latest.n == 0 && !force)
	{
		snprintf(text, sizeof(text), "the data belongs to a cluster whose members this node does not know (a backup, a copy, or a lost writeset log); they may hold transactions after seqno %llu, the last one on this node",
				 (unsigned long long) kept);
		mg_fx_answer(node, false, text,
					 "If any member is still running, call mgrepl.join(). Otherwise call mgrepl.bootstrap(force => true) to continue from this data. Those transactions are then lost, and other copies of the cluster's data must be rebuilt from this node.");
		return;
	}
	if (others > 0 && !force)
	{
		snprintf(text, sizeof(text), "the cluster has other members: %s; they may hold transactions after seqno %llu, the last one on this node",
				 names, (unsigned long long) kept);
		mg_fx_answer(node, false, text,
					 "The cluster forms again automatically once a majority of its members runs. If that is impossible, call mgrepl.bootstrap(force => true) to continue without them. Those transactions are then lost, and members that hold them must be rebuilt.");
		return;
	}
	if (node->known_upto == UINT64_MAX || node->known_upto > node->stamped_upto)
		node->known_upto = node->stamped_upto;
	mg_unorder(node, node->appended);
	if (node->ordered < node->position && !force)
	{
		mg_fx_answer(node, false, "the writeset log ends before the position of the data",
					 "The log has lost transactions that the data holds. Call mgrepl.bootstrap(force => true) to continue from the data; the other nodes must then be rebuilt from this one.");
		return;
	}
	if (node->ordered < node->position || (node->n_epochs == 0 && node->position > 0))
	{
		mg_log_from_data(node);
		node->overflown = false;
	}
	if (node->overflown)
	{
		/* What this node could not take in must not stay in the log behind it. */
		mg_effect  *fx = mg_fx_add(node, node->appended < node->log_first ? MG_FX_RESET_LOG : MG_FX_TRUNCATE);

		fx->seqno = node->appended;
		fx->generation = ++node->generation;
		node->overflown = false;
	}
	mg_own_submissions_unknown(node);
	node->leave_asked = node->differs = node->duplicate.is_found = false;
	node->duplicate.asks_until_us = 0;
	node->kept.own_first = node->kept.own_last = 0;
	node->uuid = *uuid;
	differed = differed || holds_open_outcome(node);
	if (force)
		mg_branch_note_companions(node, differed);
	for (int i = 0; i < node->n_peers; i++)
		mg_peer_remove(node, i);

	/* Above anything that this node has heard of. */
	if (node->seen_epoch > epoch)
		epoch = node->seen_epoch;
	if (mg_epoch_of(node, node->appended) > epoch)
		epoch = mg_epoch_of(node, node->appended);
	if (node->latest.epoch > epoch)
		epoch = node->latest.epoch;
	if (node->config.data_epoch > epoch)
		epoch = node->config.data_epoch;
	epoch = mg_forced_epoch(node, epoch, new_cluster);

	/*
	 * What the own log holds counts as agreed: the operator says that this
	 * node goes on alone.  It comes out before the new view is in force.
	 */
	if (others > 0)
	{
		snprintf(node->loss, sizeof(node->loss), "this node continues without %s: transactions after seqno %llu that only they hold are lost",
				 names, (unsigned long long) kept);
		mg_fx_log(node, "group: %s", node->loss);
	}
	node->self = 0;
	mg_node_shift(node, MG_STATE_JOINED, "bootstrapping a new primary component");
	node->heard_delivered = node->appended;
	node->epoch = node->promised = epoch;
	node->leader = UINT32_MAX;
	mg_deliver_ready(node, UINT32_MAX);
	if (node->state != MG_STATE_JOINED || node->delivered < node->appended)
	{
		mg_node_shift(node, MG_STATE_OPEN, "the writeset log is inconsistent");
		mg_fx_answer(node, false, "the writeset log of this node is inconsistent", "See the server log.");
		return;
	}
	mg_send_frames(node);		/* with the hash of the old branch */
	if (force && !new_cluster)
		mg_branch_begin(node, in, was_member);
	else
		mg_branch_enter(node, &node->branches.own);
	if (node->view.next_member_id > next)
		next = node->view.next_member_id;
	for (uint32_t k = 0; k <= MG_MEMBERS_MAX; k++)
	{
		if (node->origins[k].id >= next && node->origins[k].id != 0)
			next = node->origins[k].id + 1;
		mg_origin_clear(node, &node->origins[k]);
	}
	if (epoch > 1 && next < mg_first_id(epoch))
		next = mg_first_id(epoch);
	memset(&view, 0, sizeof(view));
	view.uuid = *uuid;
	view.next_member_id = next > 0 ? next : 1;
	me = &view.members[0];
	me->id = view.next_member_id++;
	me->life = 1;
	me->weight = node->config.weight > 0 ? node->config.weight : 1;
	me->segment = node->config.segment;
	me->incarnation = node->config.incarnation;
	snprintf(me->name, sizeof(me->name), "%s", node->config.name);
	snprintf(me->address, sizeof(me->address), "%s", node->config.address);
	snprintf(me->sql_address, sizeof(me->sql_address), "%s", node->config.sql_address);
	view.n = 1;
	view.keeps_votes = node->config.quorum == MG_QUORUM_VOTERS ||
		(node->config.quorum == MG_QUORUM_CURRENT && node->latest.keeps_votes);
	view.joined = me->id;
	view.leader = me->id;

	node->view = node->latest = node->old = view;	/* in force for its own entry: nobody else could agree to it */
	node->self = node->voted = me->id;
	mg_life_begins(node, 1);
	node->life_promised = epoch;
	node->recovered = UINT64_MAX;
	node->leader = me->id;
	node->leading = true;
	node->electing = MG_VOTE_NONE;
	node->seen_epoch = epoch;
	node->no_leader_us = 0;
	node->last_floor = 0;
	node->deciding = 0;
	node->lead_start = node->ordered + 1;
	node->sync_at = node->lead_start;
	if (differed)
		node->history.broken_at = epoch;
	mg_own_stream_begin(node);
	mg_order_view(node, &view);
}

/* Returns MG_PEER_NONE also for a peer that is kept only until it has been answered. */
static mg_peer_kind
kind_of_peer_at(const mg_node *node, const char *address)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind != MG_PEER_NONE && p->kind != MG_PEER_GONE && strcmp(p->address, address) == 0)
			return p->kind;
	return MG_PEER_NONE;
}

/* Takes the next address of another node off the list.  False: there is none. */
bool
mg_next_address(const mg_node *node, const char **addresses, char address[MG_ADDRESS_BYTES_MAX])
{
	while (**addresses != '\0')
	{
		const char *next = *addresses;
		size_t		len = strcspn(next, ",");

		*addresses += len + (next[len] == ',');
		if (len == 0 || len >= MG_ADDRESS_BYTES_MAX)
			continue;
		memcpy(address, next, len);
		address[len] = '\0';
		if (mg_address_is_valid(address) && strcmp(address, node->config.address) != 0)
			return true;
	}
	return false;
}

/* The same, but skips the addresses of peers. */
static bool
next_unknown(const mg_node *node, const char **addresses, char address[MG_ADDRESS_BYTES_MAX])
{
	while (mg_next_address(node, addresses, address))
		if (kind_of_peer_at(node, address) == MG_PEER_NONE)
			return true;
	return false;
}

/* A seed for every address of the list that is no peer's; returns how many. */
static int
add_seeds(mg_node *node, const char *addresses)
{
	char		address[MG_ADDRESS_BYTES_MAX];
	int			n = 0;

	while (n < MG_SEEDS_MAX && next_unknown(node, &addresses, address))
		if (mg_peer_add(node, MG_PEER_SEED, address) >= 0)
			n++;
	return n;
}

/*
 * These addresses do not become seeds, which would delay an election.  One that is a seed already
 * is contacted after the election, when the seeds have been removed.
 */
static void
on_parent_addresses(mg_node *node, const char *addresses)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	for (int n = 0; n < MG_SEEDS_MAX / 2 && mg_next_address(node, &addresses, address);)
	{
		mg_peer_kind kind = kind_of_peer_at(node, address);

		if (kind == MG_PEER_NONE || kind == MG_PEER_SEED)
			mg_copy_note_parent(node);
		if (kind == MG_PEER_NONE)
		{
			mg_copy_contact_parent(node, address);
			n++;
		}
	}
}

/*
 * The next vote request goes there, too (ask_for_votes).  A member that gets it
 * learns this one's address, and asks there in its turn; one of a view that has
 * gone on without this node says so.
 */
void
mg_on_addresses(mg_node *node, const char *addresses, bool of_parent)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	if (of_parent)
	{
		on_parent_addresses(node, addresses);
		return;
	}

	/* One that had just come in may have lost the leader that took it in. */
	if (node->self != 0 && (node->state == MG_STATE_NON_PRIMARY || node->state == MG_STATE_JOINED) && !mg_leader_is_there(node))
		(void) add_seeds(node, addresses);
	else if (mg_state_is_synced(node->state) && node->branches.own.id != 0 && !mg_is_arbitrator(node))
		for (int n = 0; n < MG_SEEDS_MAX / 2 && next_unknown(node, &addresses, address); n++)
			mg_branch_announce(node, address);
}

void
mg_on_kept(mg_node *node, const char *addresses, mg_seqno first, mg_seqno last)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	for (int n = 0; n < MG_SEEDS_MAX && mg_next_address(node, &addresses, address); n++)
		mg_kept_announce(node, address, first, last);
}

void
mg_on_join(mg_node *node, const char *addresses, bool with_snapshot, bool ordered)
{
	mg_member_id was;

	node->answer_due = true;
	if (node->state != MG_STATE_OPEN)
	{
		mg_fx_answer(node, false, node->state == MG_STATE_NON_PRIMARY ?
					 "this node is a member and is searching for the other members" : "this node is already in a cluster",
					 "Call mgrepl.leave() first.");
		return;
	}
	for (int i = 0; i < node->n_peers; i++)
		mg_peer_remove(node, i);
	if (add_seeds(node, addresses) == 0)
	{
		mg_fx_answer(node, false, "no usable address of another node was specified",
					 "Write addresses as gcomm://host:port,host:port and leave out this node's own.");
		return;
	}
	/*
	 * From the first request on the others may count without the member that it was, and
	 * nobody keeps the log for that one: its disk must have forgotten it by then.
	 */
	was = mg_former_self(node);
	node->self = 0;
	if (ordered)
		mg_branch_enter(node, &node->branches.own);	/* an earlier consent is void */
	node->branches.may_change = ordered;
	if (was != 0 || node->was == 0)
	{
		node->was = was;
		mg_state_save(node);	/* with the view that tells who it was: asked once more, it knows no view */
	}
	mg_awaited_begin_join(node);
	memset(&node->view, 0, sizeof(node->view));
	memset(&node->latest, 0, sizeof(node->latest));
	memset(&node->old, 0, sizeof(node->old));
	if (node->delivered > node->position)
		node->position = node->delivered;
	node->leave_asked = node->shuts_down = node->duplicate.is_found = false;
	node->stop_us = node->duplicate.asks_until_us = 0;
	node->wants_snapshot = with_snapshot;
	node->again = false;
	node->leader = 0;
	node->data_limit = node->config.data_epoch != 0 ? node->config.data_epoch : node->doubt != 0 ? node->doubt :
		node->promised != 0 ? node->promised : UINT64_MAX;
	node->recovered = UINT64_MAX;
	node->doubts_refusal = false;
	node->join_since_us = node->now_us;
	node->last_join_us = node->now_us - MG_JOIN_RETRY_US;
}

static bool
has_company(const mg_node *node)
{
	for (uint32_t m = 0; m < node->latest.n; m++)
		if (node->latest.members[m].id != node->self && mg_may_lead(&node->latest.members[m]))
			return true;
	return false;
}

/* Its identity stays saved: started again, it is the member that it was, unless it has asked to join meanwhile. */
static void
leave_alone(mg_node *node, const char *why)
{
	mg_own_submissions_unknown(node);
	mg_send_frames(node);
	node->self = 0;
	node->leader = 0;
	node->leading = false;
	for (int i = 0; i < node->n_peers; i++)
		mg_peer_remove(node, i);
	if (node->differs && node->state != MG_STATE_INCONSISTENT)
		mg_node_shift(node, MG_STATE_INCONSISTENT, node->differs_why);
	else
		mg_node_shift(node, MG_STATE_OPEN, why);
	mg_fx_answer(node, true, "left the cluster", "");
}

/*
 * Ends a shutdown or a resignation for which no view can be ordered, because the others would have
 * no majority.  An arbitrator that keeps its vote needs no view either.  False if neither applies.
 */
static bool
ends_without_view(mg_node *node)
{
	int			m = mg_view_find(&node->latest, node->self);
	bool		keeps_vote = m >= 0 ? mg_view_keeps_vote_of(&node->latest, (uint32_t) m) : mg_is_absent(node, node->self);

	if (node->differs)
		return false;
	if (node->shuts_down && keeps_vote && mg_is_arbitrator(node))
		mg_stop_as_member(node, "stopped, and keeps its vote");
	else if (!mg_is_indispensable(node))
		return false;
	else if (node->shuts_down || node->abandons)
		mg_stop_as_member(node, "stopped, and remains a member: the others have no majority without it");
	else
	{
		node->leave_asked = false;
		mg_fx_answer(node, false, "could not leave the cluster because the other members would have no majority",
					 "Start the absent members first, or remove them with mgrepl.expel(). See mgrepl.voters.");
	}
	return true;
}

void
mg_on_leave(mg_node *node)
{
	node->answer_due = true;
	if (node->state == MG_STATE_PRIMARY || node->state == MG_STATE_JOINER)
		mg_join_failed(node, "the join was canceled", "");
	else if (node->state == MG_STATE_OPEN || node->self == 0)
		mg_fx_answer(node, false, "this node is not in a cluster", "Call mgrepl.join() to join a cluster or mgrepl.bootstrap() to create one.");
	else if (node->state == MG_STATE_INCONSISTENT)
		leave_alone(node, "left the cluster without its consent: this node's data differs");
	else if (!mg_state_is_synced(node->state) && (node->state != MG_STATE_JOINED || !mg_leader_is_there(node)))
		leave_alone(node, "left the cluster without its consent: the cluster was not reachable");
	else if (ends_without_view(node))
		return;
	else if (!mg_is_arbitrator(node) && !has_company(node))
		leave_alone(node, "left the cluster as its last member");
	else
		node->leave_asked = true;
}

/*
 * If members leave one by one, only the last one can restart the cluster: the others cannot know
 * what it has committed alone.  A member that shuts down therefore announces that, and works
 * on for delay_ms to learn whether the others are shutting down, too.
 */
void
mg_on_shutdown(mg_node *node, uint64_t delay_ms)
{
	if (!mg_state_is_synced(node->state) || node->differs || node->over || !has_company(node))
		mg_on_leave(node);
	else if (node->stop_us == 0)
	{
		node->stop_us = node->now_us + 1000 * (int64_t) (delay_ms < MG_LEAVE_DELAY_MAX_MS ? delay_ms : MG_LEAVE_DELAY_MAX_MS);
		node->ack_due = true;
	}
}

/* Is another data member shutting down, and does none remain that could profit from a leave? */
static bool
others_are_stopping(const mg_node *node)
{
	bool		any = false;

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (i < 0 || member->role != MG_ROLE_DATA)
			continue;
		if (node->peers[i].stopping_life == node->peers[i].life)
			any = true;
		else if (mg_member_is_heard(node, member->id))
			return false;
	}
	return any;
}

/*
 * To stop without leaving is as safe as a crash: the saved state still names this member, and any
 * quorum of the view can elect a leader.
 */
static void
shutdown_tick(mg_node *node)
{
	if (mg_is_stopping(node) && !node->differs && others_are_stopping(node))
		mg_stop_as_member(node, "stopped together with the other members, and remains a member");
	else if (node->now_us >= node->stop_us)
	{
		node->stop_us = INT64_MAX;	/* still stopping, but asks only once */
		mg_on_leave(node);
	}
}

void
mg_leave_tick(mg_node *node)
{
	int			best = -1;

	if (node->stop_us != 0)
		shutdown_tick(node);
	if (node->self == 0)
		return;
	if (node->leave_asked && !node->differs && node->no_leader_us != 0 && node->now_us - node->no_leader_us >= node->config.suspect_us)
	{
		/* They may never come back.  To go without them can cost them their majority: that has to be said. */
		node->leave_asked = false;
		mg_fx_answer(node, false, "could not leave the cluster because it currently has no leader",
					 "Wait until this node is SYNCED again, or call mgrepl.leave() again to leave without the consent of the other members.");
		return;
	}
	if (!node->leave_asked || node->self == 0 || !mg_active(node) ||
		node->now_us - node->handover_us < MG_LEAD_REPEAT_US / 2)
		return;
	node->handover_us = node->now_us;
	if (!mg_is_joint(node) && ends_without_view(node))
		return;
	if (!node->leading)
	{
		int			l = mg_peer_of_member(node, node->leader);

		if (l >= 0 && node->latest.keeps_votes && mg_resigns(node))
			mg_msg_end(&node->peers[l].out, mg_msg_peer(node, l, MG_MSG_RESIGN));
		if (l >= 0)
			mg_locks_put_leave_request(node, l);
		return;
	}
	if (!has_company(node))
	{
		if (!mg_awaits_right_data(node))
			leave_alone(node, "left the cluster as its last member");
		else if (mg_state_is_synced(node->state))
			mg_node_shift(node, MG_STATE_NON_PRIMARY, "this node's data differs, waiting for a node with correct data to join");
		return;
	}
	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];
		int			m = p->kind == MG_PEER_MEMBER ? mg_view_find(&node->latest, p->member) : -1;

		if (m < 0 || !mg_may_lead(&node->latest.members[m]) || !p->acked || !mg_member_is_heard(node, p->member))
			continue;
		if (p->differs || (p->leaving && !node->differs))
			continue;			/* whoever has the right data stays until those that differ are out */

		/* One that has just come in cannot lead before it has delivered what it cannot judge, and nothing new comes to help it. */
		if (best < 0 || p->held > node->peers[best].held ||
			(p->held == node->peers[best].held && p->delivered > node->peers[best].delivered))
			best = i;
	}

	/* With an equally long log, a member of a preferred segment saves a second transfer. */
	for (int i = 0; i < node->n_peers && best >= 0; i++)
		if (mg_is_good_successor(node, &node->peers[i]) && node->peers[i].held >= node->peers[best].held &&
			mg_site_rank(node, node->peers[i].member) > mg_site_rank(node, node->peers[best].member))
			best = i;

	/*
	 * Even the best successor may still lag.  It would lose the election, and its promise
	 * would force this node into another epoch before it could catch up, again and again.
	 */
	if (best >= 0 && node->peers[best].held >= node->lead_start)
		mg_locks_put_handover(node, best);
}

/* A follower that is configured not to keep votes tells its leader so, now and then. */
void
mg_opt_out_tick(mg_node *node)
{
	int			leader;

	if (!node->latest.keeps_votes || node->config.quorum != MG_QUORUM_MEMBERS ||
		!mg_active(node) || node->now_us - node->opted_out_us < MG_OPT_OUT_US)
		return;
	leader = mg_peer_of_member(node, node->leader);
	if (leader < 0)
		return;
	node->opted_out_us = node->now_us;
	mg_msg_end(&node->peers[leader].out, mg_msg_peer(node, leader, MG_MSG_OPT_OUT));
}
