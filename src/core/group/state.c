/*
 * core/group/state.c - what a node knows of itself when it starts again.
 *
 * How: identity, promises and the newest view come back from what was saved
 * (save.c); entries come back from the log.  What
 * was promised by then holds in the next life: a restarted node is the same
 * member.  One whose log has lost what it had acknowledged is not: it gives its
 * membership up and joins as somebody new.
 */
#include "core/group/group.h"

/* The log reaches back to `first`, which is of this epoch.  False: more epochs than are remembered. */
static bool
log_reaches_back(mg_node *node, uint64_t epoch, mg_seqno first)
{
	bool		known = node->n_epochs > 0 && node->epochs[0].epoch <= epoch;

	if (!known && node->n_epochs == MG_EPOCHS_MAX)
		return false;
	if (!known)
	{
		memmove(&node->epochs[1], &node->epochs[0], node->n_epochs * sizeof(mg_epoch_start));
		node->n_epochs++;
	}
	MG_ASSERT(!known || node->epochs[0].epoch == epoch);
	node->epochs[0] = (mg_epoch_start) {.epoch = epoch,.first = first};
	return true;
}

/*
 * An entry of the own log: from one at or below the data's end on, ascending.  Behind these,
 * descending, those that begin an epoch, and the log's first: this node needs them no more,
 * but others may ask for what is there.
 */
void
mg_state_recover(mg_node *node, const mg_input *in)
{
	mg_reader	r;
	mg_entry_header h;
	size_t		len;
	const uint8_t *bytes;
	mg_status	status;

	if (node->state != MG_STATE_OPEN || in->len > MG_ENTRY_BYTES_MAX || node->entries == NULL || in->seqno == 0)
		return;
	mg_reader_init(&r, in->bytes, in->len);
	status = mg_entry_decode(&r, &h);
	if (status == MG_E_VERSION && node->unknown_format == 0)
		node->unknown_format = in->seqno;
	if (status != MG_OK || h.cert_upto >= in->seqno)
	{
		mg_fx_log(node, "gcache: could not read the log entry at seqno %llu", (unsigned long long) in->seqno);
		node->overflown = true;	/* from here on the log is not what it was */
		return;
	}
	len = mg_reader_left(&r);
	bytes = mg_read_bytes(&r, len);
	if (node->overflown)
		return;
	if (node->known_upto != UINT64_MAX)
	{
		/* The first. */
		if (in->seqno > node->position + 1)
		{
			node->overflown = true;	/* begins above the data: of no use */
			return;
		}
		mg_rebase(node, in->seqno - 1);
		node->known_upto = UINT64_MAX;
	}
	else if (in->seqno < node->log_first)
	{
		if (h.epoch <= node->epochs[0].epoch && log_reaches_back(node, h.epoch, in->seqno))
			node->log_first = in->seqno;
		return;
	}
	else if (in->seqno != node->ordered + 1)
	{
		node->overflown = true;
		return;
	}
	if (node->ordered - node->delivered >= MG_ENTRIES_MAX - 1 || (node->n_epochs > 0 && h.epoch < node->epochs[node->n_epochs - 1].epoch))
	{
		node->overflown = true;
		return;
	}
	mg_entry_add(node, &h, mg_payload_copy(node, bytes, len, true), len);
	mg_append_ready(node);
	node->flushed = node->appended;
	mg_deliver_ready(node, UINT32_MAX);
}

static bool
is_only_data_member(const mg_node *node)
{
	if (mg_is_arbitrator(node) || mg_is_joint(node))
		return false;
	for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
		if (node->latest.members[m].role == MG_ROLE_DATA && node->latest.members[m].id != node->self)
			return false;
	return true;
}

/*
 * The saved state tells of the entry before the log's first, if the log began anew
 * behind the data.  So an empty log is as advanced as the data, and whoever joins
 * with data that end there can be compared.
 */
static void
know_epoch_before_log(mg_node *node)
{
	if (node->at_epoch != 0 && node->at_seqno + 1 == node->log_first &&
		(node->n_epochs == 0 || node->epochs[0].epoch >= node->at_epoch))
		(void) log_reaches_back(node, node->at_epoch, node->at_seqno);
}

/*
 * The log ends before the data, or is gone, and the data is what counts: nobody
 * else can have what it holds, or an operator has said so.  The log begins anew
 * behind the data, and stays as advanced as they are: this process may end before
 * the new log has its first entry, so that is saved before the old one goes.
 *
 * The data's last entry is of the highest epoch that the data have seen.  (Where a
 * crash took back all that they had of it, the entry is of an earlier one: then no
 * node has one of that epoch there, and at worst a snapshot is taken without need.)
 */
void
mg_log_from_data(mg_node *node)
{
	MG_ASSERT(node->appended <= node->position);
	node->at_epoch = mg_epoch_of(node, node->appended);
	if (node->config.data_epoch > node->at_epoch)
		node->at_epoch = node->config.data_epoch;
	node->at_seqno = node->position;
	mg_state_save(node);
	mg_rebase(node, node->position);
	know_epoch_before_log(node);
	mg_fx_add(node, MG_FX_RESET_LOG)->generation = ++node->generation;
}

/*
 * An operator has said that this node goes on without others (mg_on_bootstrap), and it ended
 * before its first view as such was delivered: what its log holds is agreed, though the view
 * in force there is still one of those others.
 */
static bool
is_alone_by_order(const mg_node *node)
{
	return !mg_is_arbitrator(node) && node->old.members_id == 0 && node->old.n == 1 && node->old.members[0].id == node->self &&
		node->view.id != 0 && mg_view_find_voter(&node->view, node->self) < 0;
}

/* Goes on as the member it was, if it was one and can. */
void
mg_state_start(mg_node *node, bool intact)
{
	const char *why = NULL;
	bool		alone;
	bool		empty = node->known_upto != UINT64_MAX;	/* nothing came out of the log */

	if (node->state != MG_STATE_OPEN)
		return;
	if (node->known_upto == UINT64_MAX)
	{
		/* It may have been a joiner that could not judge all that it had fetched. */
		node->known_upto = node->stamped_upto;
		if (node->saved_known_upto > node->known_upto && node->saved_known_upto != UINT64_MAX)
			node->known_upto = node->saved_known_upto;
	}
	know_epoch_before_log(node);
	if (node->self == 0)
		return;
	if (!mg_is_arbitrator(node))
	{
		if (node->latest.members_id > node->appended)
			node->latest = node->old;	/* its entry did not get into the log */
		if (node->latest.id > node->appended)
			node->latest.id = node->latest.members_id;
	}

	/* An epoch is promised durably before its entries are delivered, so this state was rolled back. */
	if (node->config.data_epoch > node->promised)
		intact = false;
	if (!intact || node->overflown)
		why = "its disk has lost flushed data or is an old copy";
	else if (empty && node->position > 0 && !is_only_data_member(node))
		why = "the writeset log is missing, and later writesets cannot be certified without it";
	else if (node->appended < node->position && node->log_first > node->appended + 1)
		why = "the writeset log ends before the data and cannot be continued";
	if (why == NULL && !mg_still_counts(node))
		why = "its last view was never confirmed by a quorum";
	if (why != NULL)
	{
		mg_fx_log(node, "group: this node cannot resume its membership and joins as a new member: %s", why);
		node->identity_loss = why;
		node->self = 0;
		if (!intact)
			memset(node->lives, 0, sizeof(node->lives));
		mg_state_save(node);
		return;
	}

	alone = is_alone_by_order(node);

	/* What was promised when the data got ahead of the log: a life that has not caught up yet changes nothing about that. */
	if (node->appended < node->position && node->doubt == 0)
		node->doubt = node->promised;
	if (node->appended < node->position && is_only_data_member(node))
		mg_log_from_data(node);
	if (node->old.members_id > node->heard_delivered && node->old.members_id < node->latest.members_id && !mg_is_arbitrator(node))
		node->heard_delivered = node->old.members_id;	/* take_view */
	if (node->old.members_id == node->latest.members_id && node->latest.members_id > node->heard_delivered &&
		node->latest.members_id <= node->appended && !mg_is_arbitrator(node))
		node->heard_delivered = node->latest.members_id;	/* it was delivered here: view_install */
	if (alone)
		node->heard_delivered = node->appended;
	node->recovered = node->appended;

	if (node->appended >= node->position)
		node->doubt = 0;
	node->life_promised = node->doubt != 0 ? node->doubt : node->promised;
	memmove(node->lives + 1, node->lives, sizeof(node->lives) - sizeof(node->lives[0]));
	node->lives[0] = node->config.incarnation;
	node->life++;
	node->resumed = true;
	node->resumed_us = node->now_us;
	mg_state_save(node);
	if (!mg_is_arbitrator(node))
		mg_own_stream_begin(node);
	if (node->view.id == 0)
		node->view = node->latest.members_id <= node->delivered ? node->latest : node->old;
	if (node->view.id > node->delivered)
		node->view.id = node->delivered;
	node->no_leader_us = node->now_us;
	node->elect_at = node->now_us + MG_ELECT_RETRY_US;
	node->sync_at = UINT64_MAX;
	mg_want_answer(node);
	mg_node_shift(node, MG_STATE_NON_PRIMARY, MG_REASON_SEARCHING);
	mg_peers_follow(node, &node->latest, false);
	if (mg_is_joint(node))
		mg_peers_follow(node, &node->old, false);
	mg_duplicate_begin(node);
	mg_deliver_ready(node, UINT32_MAX);
	if (alone && node->latest.members_id == 0)
	{
		/* The log has lost the entry with that view. */
		node->view = node->latest;
		node->view.id = node->delivered;
	}
}
