/*
 * What the simulator's seeds hardly ever meet, each with the slip of the pen that it
 * would not find (test/sim/mutations.txt).
 */
#include "cluster.h"

/* The power of all went, and what only memory held: the majority goes on without it, and puts other entries in its place. */
static void
who_holds_what_the_cluster_has_lost_serves_nobody(void **state)
{
	world	   *w = three_members(seed_of_run() + 13050);
	mg_seqno	kept;

	(void) state;
	settle(w, 3);
	kept = w->n_agreed - 3;
	for (int i = 0; i < 3; i++)
		w->h[i].log_last = w->h[i].flushed = kept;
	w->h[1].committed = w->h[2].committed = kept;
	while (w->n_frames > 0)		/* nobody must hear that they had flushed more */
		free(w->frames[--w->n_frames].bytes);
	for (mg_seqno s = kept + 1; s < SEQNOS_MAX; s++)
		w->agreed[s] = 0;
	w->n_agreed = SEQNOS_MAX;
	for (int i = 0; i < 3; i++)
		restart(w, i);
	for (int k = 0; k < 40000 && mg_node_get_state(w->h[0].node) != MG_STATE_INCONSISTENT; k++)
	{
		world_step(w, 50, 20);
		assert_false(mg_state_is_synced(mg_node_get_state(w->h[0].node)));
	}
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_INCONSISTENT);
	assert_non_null(strstr(mg_node_reason(w->h[0].node), "lost"));
	for (int i = 1; i < 3; i++)
	{
		for (int k = 0; k < 40000 && mg_node_get_state(w->h[i].node) != MG_STATE_SYNCED; k++)
			world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
	}
	world_free(w);
}

/*
 * It has left without the others' consent and asks to join: they take the member that it
 * was for gone, and count without it.  So it must not come back as that one.
 */
static void
who_asks_to_join_is_not_the_member_that_it_was_again(void **state)
{
	world	   *w = three_members(seed_of_run() + 13300);
	const mg_node *other = w->h[0].node;
	mg_member_id was = mg_node_self(w->h[2].node);
	int			i = mg_peer_of_member(other, was);

	(void) state;
	settle(w, 3);
	w->h[2].cut = true;
	for (int k = 0; k < 20000 && (mg_node_get_state(w->h[2].node) != MG_STATE_NON_PRIMARY || mg_member_is_heard(other, was)); k++)
		world_step(w, 50, 0);
	feed(w, 2, &(mg_input) {.type = MG_IN_LEAVE});
	run_effects(w, 2);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_OPEN);

	/* Its owner makes a new node of what lies on its disk. */
	w->h[2].cut = false;
	node_start(w, 2, w->h[2].committed, true);
	feed(w, 2, &(mg_input) {.type = MG_IN_RESTORE,.bytes = w->h[2].saved,.len = w->h[2].saved_len});
	assert_int_equal(mg_node_self(w->h[2].node), was);
	join(w, 2, "host:100");
	for (int k = 0; k < 1000 && !other->peers[i].replaced; k++)
		world_step(w, 50, 0);
	assert_true(other->peers[i].replaced);
	restart(w, 2);
	assert_int_equal(mg_node_self(w->h[2].node), 0);
	join_and_wait(w, 2, 50, 0);
	settle(w, 3);
	world_free(w);
}

/*
 * Its node is cut off, gets another address, and its operator has it leave, which nobody
 * hears.  Then one more of four fails for good: the two that are left are half, and enough
 * as soon as the node says which member it was.
 */
static void
who_has_moved_is_known_by_its_disk(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13310);

	(void) state;
	join_and_wait(w, 3, 50, 0);
	settle(w, 4);
	w->h[2].cut = true;
	restart_at(w, 2, "host:202");
	for (int k = 0; k < 3000; k++)
		world_step(w, 50, 0);
	feed(w, 2, &(mg_input) {.type = MG_IN_LEAVE});
	run_effects(w, 2);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_OPEN);

	w->h[3].cut = true;
	for (int k = 0; k < 8000 && (all_synced(w, 1) || mg_node_get_state(w->h[1].node) == MG_STATE_SYNCED); k++)
		world_step(w, 50, 0);
	w->h[2].cut = false;
	join_and_wait(w, 2, 50, 0);
	settle(w, 3);
	world_free(w);
}

/*
 * Nodes 0 and 1 commit without node 2.  Then node 0 fails, and node 1 loses its identity.  Node 2 and
 * the arbitrator have half of the votes, but an election by them would lose those commits.
 */
static void
half_of_the_votes_needs_half_of_the_data(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13315);
	mg_node    *behind = w->h[2].node;
	int			lost_peer;

	(void) state;
	settle(w, 3);
	w->h[3].role = MG_ROLE_ARBITRATOR;
	node_start(w, 3, 0, false);
	join_and_wait(w, 3, 50, 0);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	lost_peer = mg_peer_of_member(behind, mg_node_self(w->h[1].node));

	w->h[2].cut = true;
	submit_now(w, 0);
	settle(w, 2);
	assert_true(w->h[0].committed > w->h[2].log_last);

	w->h[0].cut = true;
	w->h[2].cut = false;
	w->h[1].log_last = w->h[1].flushed = 0;
	node_start(w, 1, 0, false);
	for (int k = 0; k < 12000; k++)
	{
		if (k == 4000)			/* after the member has been silent for long enough */
			join(w, 1, "host:102");
		world_step(w, 50, 0);
		assert_false(behind->leading);
	}
	assert_true(behind->peers[lost_peer].replaced);

	w->h[0].cut = false;
	for (int k = 0; k < 40000 && w->h[2].committed < w->n_agreed; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[2].committed, w->n_agreed);
	world_free(w);
}

/* The member may live on where the copy was taken. */
static void
a_copy_of_a_disk_does_not_speak_for_its_member(void **state)
{
	world	   *w = three_members(seed_of_run() + 13320);
	const mg_node *other = w->h[0].node;
	mg_member_id was = mg_node_self(w->h[2].node);

	(void) state;
	settle(w, 3);
	w->h[2].cut = true;
	for (int k = 0; k < 8000 && mg_member_is_heard(other, was); k++)
		world_step(w, 50, 0);
	snprintf(w->h[2].address, sizeof(w->h[2].address), "host:202");
	node_start(w, 2, w->h[2].committed, true);
	feed(w, 2, &(mg_input) {.type = MG_IN_RESTORE,.bytes = w->h[2].saved,.len = w->h[2].saved_len});
	feed(w, 2, &(mg_input) {.type = MG_IN_START,.up = false});
	run_effects(w, 2);
	assert_int_equal(mg_node_self(w->h[2].node), 0);
	w->h[2].cut = false;
	join(w, 2, "host:100,host:101");
	for (int k = 0; k < 2000 && w->h[2].answers_failed == 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[2].answers_failed, 1);
	assert_non_null(strstr(w->h[2].answer, "a member named"));
	assert_false(other->peers[mg_peer_of_member(other, was)].replaced);
	world_free(w);
}

/* A frame of another node, with a message or without one. */
static void
receive(world *w, int to, const mg_frame_header *header, mg_msg_type type, const mg_buf *body)
{
	mg_buf		frame = {0};

	mg_frame_begin(&frame, header);
	if (type != MG_MSG_NONE)
	{
		size_t		mark = mg_msg_begin(&frame, type);

		mg_buf_put(&frame, body->data, body->len);
		mg_msg_end(&frame, mark);
	}
	mg_frame_end(&frame);
	feed(w, to, &(mg_input) {.type = MG_IN_RECEIVE,.bytes = frame.data,.len = frame.len});
	run_effects(w, to);
	mg_buf_free(&frame);
}

/* The new one may not get through to it, while another member does. */
static void
a_leader_hears_of_its_end_from_any_member(void **state)
{
	world	   *w = three_members(seed_of_run() + 13400);
	const mg_node *leader = w->h[0].node;
	const mg_node *other = w->h[2].node;
	mg_frame_header fh = {.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = other->config.incarnation,.cluster_hash = other->cluster_hash,
	.epoch = leader->epoch,.life = other->life,.member = other->self};

	(void) state;
	settle(w, 3);
	assert_true(leader->leading);
	receive(w, 0, &fh, MG_MSG_NONE, NULL);
	assert_true(leader->leading);
	fh.epoch++;
	receive(w, 0, &fh, MG_MSG_NONE, NULL);
	assert_false(leader->leading);
	settle(w, 3);
	world_free(w);
}

/* It does not know yet that another one leads, and takes data that are ahead of its log for those of another history. */
static void
a_leader_of_the_past_keeps_nobody_out(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13500);
	uint64_t	epoch = mg_node_epoch(w->h[0].node);
	mg_frame_header fh = {.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = 5,.epoch = epoch - 1,.member = 1};
	mg_buf		refusal = {0};

	(void) state;
	settle(w, 3);
	node_start(w, 3, w->h[0].committed, true);
	w->h[3].node->config.data_epoch = epoch;
	mg_buf_put_text(&refusal, "host:101");
	mg_buf_put_text(&refusal, "ahead of the cluster");
	mg_buf_put_text(&refusal, "");
	mg_buf_put_u8(&refusal, MG_REFUSED_DIFFERS);
	mg_buf_put_u64(&refusal, w->h[3].node->config.incarnation);
	mg_view_encode(&refusal, &w->h[0].node->latest);

	join(w, 3, "host:100,host:101");
	receive(w, 3, &fh, MG_MSG_REFUSE, &refusal);
	assert_int_equal(w->h[3].snapshots, 0);
	join_and_wait(w, 3, 50, 0);
	assert_int_equal(w->h[3].snapshots, 0);
	settle(w, 4);
	mg_buf_free(&refusal);
	world_free(w);
}

/* It may have lost that with the power, and a view can tell of its new life before it is heard in it. */
static void
what_was_acknowledged_in_an_earlier_life_does_not_count(void **state)
{
	world	   *w = three_members(seed_of_run() + 13350);
	mg_node    *node = w->h[1].node;
	mg_member	member = {.life = 0};
	int			i;

	(void) state;
	settle(w, 3);
	i = mg_peer_of_member(node, mg_node_self(w->h[2].node));
	assert_true(node->peers[i].acked && node->peers[i].flushed > 0);
	member = node->latest.members[mg_view_find(&node->latest, node->peers[i].member)];
	member.life++;
	member.incarnation++;
	node->fx = &w->h[1].fx;		/* as during a step */
	mg_peer_is_member(node, i, &member);
	node->fx = NULL;
	assert_false(node->peers[i].acked);
	assert_int_equal(node->peers[i].held + node->peers[i].flushed + node->peers[i].committed, 0);
	world_free(w);
}

/* Its owner goes on committing what came for the node before this one; a snapshot will replace all of it. */
static void
who_takes_a_snapshot_need_not_have_committed_everything(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13600);

	(void) state;
	settle(w, 3);
	node_start(w, 3, w->h[0].committed - 2, true);
	feed(w, 3, &(mg_input) {.type = MG_IN_JOIN,.text = "host:100",.up = true});
	feed(w, 3, &(mg_input) {.type = MG_IN_COMMITTED,.seqno = w->h[0].committed});
	run_effects(w, 3);
	w->h[3].committed = w->h[0].committed;
	for (int k = 0; k < 4000 && w->h[3].snapshots == 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[3].snapshots, 1);
	world_free(w);
}

/* Asks node 0 for admission with data that end at `position`, and have seen this epoch; no log is left of it. */
static void
join_with_data(world *w, int i, mg_seqno position, uint64_t epoch)
{
	w->h[i].branch = w->h[0].branch;	/* the operator has consented */
	node_start(w, i, position, true);
	w->h[i].node->config.data_epoch = epoch;
	w->h[i].snapshots = 0;
	join(w, i, "host:100");
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[i].node) != MG_STATE_SYNCED && w->h[i].snapshots == 0; k++)
		world_step(w, 50, 0);
}

/* The log of a node has lost its end, with the beginning of an epoch, and an operator begins the cluster anew with it. */
static void
who_holds_the_same_as_a_bootstrapped_node_needs_no_snapshot(void **state)
{
	world	   *w = three_members(seed_of_run() + 13100);
	mg_seqno	cut,
				end;
	uint64_t	epoch;

	(void) state;
	settle(w, 3);
	cut = w->n_agreed;
	restart(w, 0);
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
		world_step(w, 50, 0);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	settle(w, 3);
	end = w->n_agreed;
	epoch = mg_node_epoch(w->h[0].node);

	w->h[1].cut = w->h[2].cut = true;
	w->h[0].log_last = w->h[0].flushed = cut;
	restart(w, 0);
	assert_true(mg_epoch_of(w->h[0].node, cut) < epoch);
	w->h[0].node->config.data_epoch = epoch;
	feed(w, 0, &(mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = w->uuid,.up = true});
	run_effects(w, 0);
	for (int k = 0; k < 1000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	assert_int_equal(w->h[0].log_first, end + 1);

	w->h[1].cut = w->h[2].cut = false;
	join_with_data(w, 1, end, epoch);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);

	/* Started again, too, it knows data that end at the same place and are of another history. */
	restart(w, 0);
	for (int k = 0; k < 20000 && !all_synced(w, 2); k++)
		world_step(w, 50, 0);
	join_with_data(w, 2, end, epoch + 7);
	assert_int_equal(w->h[2].snapshots, 1);
	assert_false(w->h[2].nothing_lost);
	world_free(w);
}

/* Else a power failure of the heavier joiner would leave the leader without a majority. */
static void
a_new_member_gets_its_weight_when_its_view_is_flushed(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13150);

	(void) state;
	w->h[3].unflushed = true;
	join(w, 3, "host:100");
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 4);
	assert_int_equal(mg_node_view(w->h[0].node)->members[3].weight, 0);
	w->h[3].unflushed = false;
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_view(w->h[0].node)->members[3].weight, 1);
	world_free(w);
}

/* The leader came in by a snapshot not long ago, say: it hands over to a member that has what the joiner lacks. */
static void
who_holds_what_a_joiner_needs_leads(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 13700);
	mg_seqno	from;

	(void) state;
	settle(w, 3);
	from = w->h[0].committed;
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 20);
	settle(w, 3);
	assert_true(w->h[0].node->leading);
	for (int i = 0; i < 2; i++)
		feed(w, i, &(mg_input) {.type = MG_IN_LOG_FIRST,.seqno = from + 20});
	node_start(w, 3, from, true);
	join(w, 3, "host:100,host:101");
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[3].node) != MG_STATE_SYNCED && w->h[3].snapshots == 0; k++)
		world_step(w, 5000, 20);
	assert_int_equal(w->h[3].snapshots, 0);
	assert_true(w->h[2].node->leading);
	settle(w, 4);
	world_free(w);
}

static uint64_t
epoch_in_log(const host *h, mg_seqno seqno)
{
	return mg_load_u64(h->log[seqno].bytes + 16);
}

static mg_seqno
floor_in_log(const host *h, mg_seqno seqno)
{
	mg_reader	reader;
	mg_entry_header header;

	mg_reader_init(&reader, h->log[seqno].bytes, h->log[seqno].len);
	assert_int_equal(mg_entry_decode(&reader, &header), MG_OK);
	return header.floor;
}

/* It takes in the end of its log, of the rest it only hears where epochs begin. */
static void
a_node_that_starts_again_gives_all_of_its_log(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 13800);
	host	   *h = &w->h[0];
	mg_seqno	from,
				first,
				end;
	uint64_t	epoch;

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	settle(w, 1);
	from = h->committed / 2;
	epoch = mg_node_epoch(h->node);
	for (int lives = 0; lives < 2; lives++)
	{
		restart(w, 0);
		for (int k = 0; k < 8000 && !all_synced(w, 1); k++)
			world_step(w, 50, 0);
		for (int k = 0; k < 200; k++)
			world_step(w, 50, 20);
		settle(w, 1);
	}

	/* Like mg_replica_recover(): the last entries are certified again, against all above their floor. */
	end = h->log_last;
	first = floor_in_log(h, end - 10);
	assert_true(epoch_in_log(h, first) > epoch);
	node_start(w, 0, h->committed, true);
	feed(w, 0, &(mg_input) {.type = MG_IN_RESTORE,.bytes = h->saved,.len = h->saved_len});
	for (mg_seqno s = first; s <= end; s++)
		feed(w, 0, &(mg_input) {.type = MG_IN_RECOVER,.seqno = s,.bytes = h->log[s].bytes,.len = h->log[s].len});
	for (mg_seqno s = first - 1; s >= h->log_first; s--)
		if (s == h->log_first || epoch_in_log(h, s - 1) != epoch_in_log(h, s))
			feed(w, 0, &(mg_input) {.type = MG_IN_RECOVER,.seqno = s,.bytes = h->log[s].bytes,.len = h->log[s].len});
	feed(w, 0, &(mg_input) {.type = MG_IN_START,.up = true});
	run_effects(w, 0);
	assert_int_equal(mg_epoch_of(h->node, from), epoch);
	for (int k = 0; k < 8000 && !all_synced(w, 1); k++)
		world_step(w, 50, 0);
	join_with_data(w, 1, from, epoch);
	assert_int_equal(w->h[1].snapshots, 0);
	settle(w, 2);
	world_free(w);
}

/* It could have lost that transaction with the power, and hold another one there. */
static void
data_that_end_right_before_the_log_are_not_taken_on_trust(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 13200);
	mg_seqno	end;
	uint64_t	epoch;

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	settle(w, 1);
	end = w->h[0].committed;
	epoch = mg_node_epoch(w->h[0].node);
	restart(w, 0);
	for (int k = 0; k < 8000 && !all_synced(w, 1); k++)
		world_step(w, 50, 0);
	settle(w, 1);
	assert_int_equal(mg_epoch_of(w->h[0].node, end), epoch);
	assert_true(mg_epoch_of(w->h[0].node, end + 1) > epoch);

	w->h[0].log_first = end + 1;	/* recycled up to there */
	restart(w, 0);
	for (int k = 0; k < 8000 && !all_synced(w, 1); k++)
		world_step(w, 50, 0);
	join_with_data(w, 1, end, epoch);
	assert_int_equal(w->h[1].snapshots, 1);
	assert_true(w->h[1].nothing_lost);
	world_free(w);
}

/* Its data end right before the last writeset, which refers to before that: only the log can tell the verdict. */
static void
a_joiner_takes_the_last_verdict_of_before_its_time_from_the_log(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 30000);

	(void) state;
	bootstrap(w, 0);
	settle(w, 1);
	for (int slot = 0; slot < 5; slot++)
		submit(w, 0, slot, UINT64_C(1) << 40);	/* all with the same last_seen */
	settle(w, 1);
	assert_int_equal(w->h[0].passed, 5);
	node_start(w, 1, w->h[0].committed - 1, true);
	join_and_wait(w, 1, 50, 0);
	settle(w, 2);
	world_free(w);
}

/* Of weight 0 it gets no view that could name them: the one that takes it in must. */
static void
who_comes_in_while_nobody_writes_knows_all_verdicts(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 31000);

	(void) state;
	bootstrap(w, 0);
	settle(w, 1);
	w->h[0].unflushed = true;
	for (int slot = 0; slot < 5; slot++)
		submit(w, 0, slot, 5000);
	for (int k = 0; k < 20; k++)
		world_step(w, 50, 0);
	assert_true(mg_node_ordered(w->h[0].node) >= w->h[0].delivered + 5);
	w->h[1].node->config.weight = 0;
	join(w, 1, "host:100");
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	w->h[0].unflushed = false;
	for (int k = 0; k < 40000 && mg_node_get_state(w->h[1].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	world_free(w);
}

/* An outcome is in the order, and the owner of this node's core has not carried it out yet. */
static void
has_not_settled(mg_node *node, mg_seqno outcome)
{
	node->last_outcome = outcome;
	node->unsettled = outcome;
}

/* By the earlier outcome it may turn out to differ. */
static void
who_has_not_carried_out_an_outcome_has_no_word_in_the_next(void **state)
{
	world	   *w = three_members(seed_of_run() + 32000);
	mg_seqno	outcome;

	(void) state;
	settle(w, 3);
	outcome = w->h[0].delivered;
	w->h[0].node->last_outcome = outcome;
	has_not_settled(w->h[1].node, outcome);
	w->h[2].refuses = true;
	submit_now(w, 0);
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 0);
	assert_true(w->h[2].stuck != 0 && w->h[1].committed >= w->h[2].stuck);
	assert_int_equal(w->h[0].aside + w->h[0].stands, 0);
	feed(w, 1, &(mg_input) {.type = MG_IN_SETTLED,.seqno = outcome});
	for (int k = 0; k < 4000 && w->h[0].stands == 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[0].stands, w->h[2].stuck);
	world_free(w);
}

/* Three of five members apply a writeset, and two of them leave.  The other two fail only then. */
static void
a_writeset_stands_after_its_majority_has_left(void **state)
{
	world	   *w = three_members_of(5, seed_of_run() + 32500);
	mg_seqno	writeset;

	(void) state;
	join_and_wait(w, 3, 50, 0);
	join_and_wait(w, 4, 50, 0);
	settle(w, 5);
	writeset = w->n_agreed + 1;
	w->h[1].hangs = w->h[2].hangs = true;
	submit_now(w, 0);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 0);
	for (int i = 3; i < 5; i++)
	{
		assert_true(w->h[i].committed >= writeset);
		feed(w, i, &(mg_input) {.type = MG_IN_LEAVE});
		run_effects(w, i);
	}
	for (int k = 0; k < 4000 && mg_node_view(w->h[0].node)->n > 3; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 3);

	w->h[1].stuck = w->h[2].stuck = writeset;
	for (int k = 0; k < 4000 && w->h[0].aside + w->h[0].stands == 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[0].stands, writeset);
	world_free(w);
}

/* It may turn out that its own data differs, and the silent one's is right. */
static void
a_leader_that_has_not_carried_out_an_outcome_takes_out_nobody(void **state)
{
	world	   *w = three_members(seed_of_run() + 33000);
	mg_node    *leader = w->h[0].node;
	mg_member_id silent = mg_node_self(w->h[2].node);
	mg_seqno	outcome;

	(void) state;
	settle(w, 3);
	outcome = w->h[0].delivered;
	has_not_settled(leader, outcome);
	w->h[2].cut = true;
	for (int k = 0; k < 16000; k++)
	{
		world_step(w, 50, 0);
		assert_true(mg_view_find(&leader->latest, silent) >= 0);
	}
	feed(w, 0, &(mg_input) {.type = MG_IN_SETTLED,.seqno = outcome});
	for (int k = 0; k < 4000 && mg_view_find(&leader->latest, silent) >= 0; k++)
		world_step(w, 50, 0);
	assert_true(mg_view_find(&leader->latest, silent) < 0);
	world_free(w);
}

/* What node `from` says does not reach node `to`. */
static void
lose_frames(world *w, int from, int to)
{
	for (int f = w->n_frames; f-- > 0;)
		if (w->frames[f].from == from && w->frames[f].to == to)
		{
			free(w->frames[f].bytes);
			w->frames[f] = w->frames[--w->n_frames];
		}
}

static void
who_alone_does_not_hear_the_leader_disturbs_nobody(void **state)
{
	world	   *w = three_members(seed_of_run() + 34000);
	uint64_t	epoch;

	(void) state;
	settle(w, 3);
	epoch = mg_node_epoch(w->h[0].node);
	assert_int_equal(mg_node_leader(w->h[0].node), mg_node_self(w->h[0].node));
	for (int k = 0; k < 8000; k++)
	{
		lose_frames(w, 0, 2);
		world_step(w, 50, 0);
		assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	}
	world_free(w);
}

/* A leader takes a joiner in and is cut off with that view: the others go on without it. */
static void
a_change_of_members_that_is_cut_off_counts_no_more(void **state)
{
	world	   *w = three_members_of(4, seed_of_run() + 35000);
	mg_node    *node = w->h[0].node;
	mg_node    *other = w->h[1].node;
	uint64_t	epoch = mg_node_epoch(node);
	mg_seqno	before;

	(void) state;
	settle(w, 3);
	before = node->latest.members_id;
	join(w, 3, "host:100");
	for (int k = 0; k < 8000 && node->latest.members_id == before; k++)
		world_step(w, 50, 0);
	assert_true(node->latest.members_id > w->h[0].delivered && node->latest.n == 4);
	w->h[0].cut = w->h[3].cut = true;
	for (int to = 1; to < 4; to++)
		lose_frames(w, 0, to);
	for (int k = 0; k < 20000 && (mg_node_epoch(other) == epoch || mg_node_get_state(other) != MG_STATE_SYNCED); k++)
		world_step(w, 50, 0);
	assert_int_equal(other->latest.members_id, before);

	w->h[0].cut = false;
	for (int k = 0; k < 20000 && (mg_node_epoch(node) != mg_node_epoch(other) || mg_node_held(node) < mg_node_held(other)); k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_epoch(node), mg_node_epoch(other));
	assert_int_equal(node->latest.members_id, before);
	assert_int_equal(node->latest.n, 3);
	world_free(w);
}

/* Machines that were made from one image, and start at the same time: both are admitted before one of them is a member. */
static void
of_two_joiners_with_one_name_one_comes_in(void **state)
{
	world	   *w = world_new(4, seed_of_run());
	int			in = 0;

	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	for (int i = 2; i < 4; i++)
	{
		w->h[i].name = w->h[i].stolen_key = "twin";
		node_start(w, i, 0, true);
		join(w, i, "host:100,host:101");
	}
	for (int k = 0; k < 6000; k++)
		world_step(w, 50, 1);
	for (int i = 2; i < 4; i++)
		in += mg_node_get_state(w->h[i].node) == MG_STATE_SYNCED;
	assert_int_equal(in, 1);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 3);
	assert_int_equal(w->h[2].answers_failed + w->h[3].answers_failed, 1);
	assert_non_null(strstr(w->h[w->h[2].answers_failed > 0 ? 2 : 3].answer, "a member named \"twin\" is in the cluster already"));
	world_free(w);
	(void) state;
}

static void
a_leader_that_commits_nothing_hands_over(void **state)
{
	world	   *w = three_members(seed_of_run() + 13900);
	mg_member_id sick = mg_node_self(w->h[0].node);
	mg_seqno	until;

	(void) state;
	assert_int_equal(mg_node_leader(w->h[1].node), sick);
	w->h[0].hangs = true;
	until = w->h[0].committed + MG_UNCOMMITTED_MAX;
	while (w->h[1].committed < until && (mg_node_leader(w->h[1].node) == sick || mg_node_leader(w->h[1].node) == 0))
		world_step(w, 1000000, 100);
	assert_true(w->h[1].committed < until);
	w->h[0].hangs = false;
	settle(w, 3);
	assert_int_equal(w->h[0].unknown + w->h[1].unknown + w->h[2].unknown, 0);
	world_free(w);
}

static void
an_answer_that_has_waited_in_a_queue_does_not_count(void **state)
{
	world	   *w = three_members(seed_of_run() + 14000);
	mg_node    *asker = w->h[2].node;
	int64_t		release_us = w->now + 4 * asker->config.suspect_us;
	uint64_t	question;

	/* The node misses its leader and asks.  The answer stays in a queue, and nothing follows it. */
	(void) state;
	while (asker->probe == 0 || asker->probe_first_us == 0 || w->now < asker->probe_first_us + 20000)
	{
		assert_true(w->now < release_us);
		for (int f = 0; f < w->n_frames; f++)
			if (w->frames[f].to == 2 && w->frames[f].at_us < release_us)
				w->frames[f].at_us = release_us + (int64_t) w->frames[f].order;
		world_step(w, 50, 0);
	}
	w->h[2].cut = true;
	question = asker->probe;
	while (w->now < release_us + (int64_t) w->orders)
		world_step(w, 50, 0);
	assert_int_not_equal(asker->probe, 0);
	assert_int_not_equal(asker->probe, question);
	assert_int_equal(mg_node_get_state(asker), MG_STATE_NON_PRIMARY);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_holds_what_the_cluster_has_lost_serves_nobody),
		cmocka_unit_test(who_asks_to_join_is_not_the_member_that_it_was_again),
		cmocka_unit_test(who_has_moved_is_known_by_its_disk),
		cmocka_unit_test(half_of_the_votes_needs_half_of_the_data),
		cmocka_unit_test(a_copy_of_a_disk_does_not_speak_for_its_member),
		cmocka_unit_test(a_leader_hears_of_its_end_from_any_member),
		cmocka_unit_test(a_leader_of_the_past_keeps_nobody_out),
		cmocka_unit_test(what_was_acknowledged_in_an_earlier_life_does_not_count),
		cmocka_unit_test(who_takes_a_snapshot_need_not_have_committed_everything),
		cmocka_unit_test(a_new_member_gets_its_weight_when_its_view_is_flushed),
		cmocka_unit_test(who_holds_the_same_as_a_bootstrapped_node_needs_no_snapshot),
		cmocka_unit_test(who_holds_what_a_joiner_needs_leads),
		cmocka_unit_test(a_leader_that_commits_nothing_hands_over),
		cmocka_unit_test(a_node_that_starts_again_gives_all_of_its_log),
		cmocka_unit_test(data_that_end_right_before_the_log_are_not_taken_on_trust),
		cmocka_unit_test(a_joiner_takes_the_last_verdict_of_before_its_time_from_the_log),
		cmocka_unit_test(who_comes_in_while_nobody_writes_knows_all_verdicts),
		cmocka_unit_test(who_has_not_carried_out_an_outcome_has_no_word_in_the_next),
		cmocka_unit_test(a_writeset_stands_after_its_majority_has_left),
		cmocka_unit_test(a_leader_that_has_not_carried_out_an_outcome_takes_out_nobody),
		cmocka_unit_test(who_alone_does_not_hear_the_leader_disturbs_nobody),
		cmocka_unit_test(a_change_of_members_that_is_cut_off_counts_no_more),
		cmocka_unit_test(of_two_joiners_with_one_name_one_comes_in),
		cmocka_unit_test(an_answer_that_has_waited_in_a_queue_does_not_count),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
