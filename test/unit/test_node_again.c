/*
 * test_node_again.c - a cluster of cores (cluster.h) that starts again, in part or as a whole: who
 * leads, whose disk is an old copy, which history counts; and what arbitrators stand for meanwhile.
 */
#include "cluster.h"

static void
another_member_leads_when_the_leader_is_silent(void **state)
{
	world	   *w = three_members(seed_of_run() + 10000);
	mg_seqno	before;
	uint64_t	epoch = mg_node_epoch(w->h[1].node);

	(void) state;
	w->h[0].cut = true;
	for (int k = 0; k < 6000; k++)
		world_step(w, 50, 5);
	assert_true(mg_node_epoch(w->h[1].node) > epoch);
	assert_int_equal(mg_node_epoch(w->h[1].node), mg_node_epoch(w->h[2].node));
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_NON_PRIMARY);
	before = w->h[1].delivered;
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	assert_true(w->h[1].delivered > before);
	w->h[0].cut = false;
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
	{
		world_step(w, 50, 5);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 3));
	settle(w, 3);
	world_free(w);
}

static void
all_restarted_form_the_cluster_by_themselves(void **state)
{
	world	   *w = three_members(seed_of_run() + 11000);
	mg_seqno	before;

	(void) state;
	for (int round = 0; round < 5; round++)
	{
		before = w->n_agreed;
		for (int i = 0; i < 3; i++)
			restart(w, (round + i) % 3);
		for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
			world_step(w, 50, 5);
		assert_true(all_synced(w, 3));
		for (int k = 0; k < 200; k++)
			world_step(w, 50, 20);
		assert_true(w->n_agreed > before);
		assert_int_equal(mg_node_view(w->h[0].node)->n, 3);
	}
	settle(w, 3);
	world_free(w);
}

/* Each has started at an address that no other one knows; the settings say where they are. */
static void
all_restarted_at_new_addresses_find_each_other(void **state)
{
	world	   *w = three_members(seed_of_run() + 12000);
	char		addresses[128];

	(void) state;
	for (int round = 0; round < 3; round++)
	{
		for (int i = 0; i < 3; i++)
			snprintf(w->h[i].address, sizeof(w->h[i].address), "host:%d", 200 + 10 * round + i);
		snprintf(addresses, sizeof(addresses), "%s,%s,%s", w->h[0].address, w->h[1].address, w->h[2].address);
		for (int i = 0; i < 3; i++)
			restart(w, i);
		for (int k = 0; k < 2000; k++)
			world_step(w, 50, 5);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_NON_PRIMARY);
		for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
		{
			for (int i = 0; i < 3 && k % 1000 == 0; i++)
				feed(w, i, &(mg_input) {.type = MG_IN_ADDRESSES,.text = addresses});
			world_step(w, 50, 5);
		}
		assert_true(all_synced(w, 3));
	}
	settle(w, 3);
	for (int m = 0; m < 3; m++)
		assert_non_null(strstr(addresses, mg_node_view(w->h[0].node)->members[m].address));
	world_free(w);
}

/* While it was away all members that it knew have left for good, and others are the cluster. */
static void
who_knows_no_member_any_more_finds_the_cluster_by_its_addresses(void **state)
{
	world	   *w = world_new(4, seed_of_run() + 12500);

	(void) state;
	bootstrap(w, 0);
	for (int i = 1; i < 3; i++)
		join_and_wait(w, i, 50, 10);
	w->h[1].cut = true;
	for (int k = 0; k < 14000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_NON_PRIMARY);
	join_and_wait(w, 3, 50, 10);
	for (int i = 0; i < 3; i += 2)
	{
		feed(w, i, &(mg_input) {.type = MG_IN_LEAVE});
		for (int k = 0; k < 20000 && mg_node_get_state(w->h[i].node) != MG_STATE_OPEN; k++)
			world_step(w, 50, 0);
		w->h[i].cut = true;
	}
	w->h[1].cut = false;
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	assert_false(w->h[1].evicted);
	feed(w, 1, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:103"});
	for (int k = 0; k < 8000 && !w->h[1].evicted; k++)
		world_step(w, 50, 0);
	assert_true(w->h[1].evicted);
	assert_int_equal(mg_node_view(w->h[3].node)->n, 1);
	world_free(w);
}

typedef enum meanwhile
{
	OTHER_LEADS,
	OTHER_HAS_ASKED,			/* ... this node, which asks it later */
	OTHER_STARTS				/* at the same time */
} meanwhile;

/*
 * The last member of a cluster that was stopped needs nobody's vote.  Meanwhile the
 * cluster was begun again from a backup, by force: there must not be two.  Its
 * process may stand still before it can ask.
 */
static void
the_last_member_comes_back(int64_t stands_still_us, meanwhile other)
{
	world	   *w = three_members(seed_of_run() + 12700);

	settle(w, 3);
	for (int i = 0; i < 2; i++)
	{
		feed(w, i, &(mg_input) {.type = MG_IN_LEAVE});
		for (int k = 0; k < 20000 && mg_node_get_state(w->h[i].node) != MG_STATE_OPEN; k++)
			world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_OPEN);
	}
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_view(w->h[2].node)->n, 1);

	/* Nobody says so, and it goes on. */
	restart(w, 2);
	feed(w, 2, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:101"});
	for (int k = 0; k < 4000 && mg_node_get_state(w->h[2].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_SYNCED);

	w->h[2].cut = true;
	for (mg_seqno s = w->h[0].committed + 1; s < SEQNOS_MAX; s++)
		w->agreed[s] = 0;		/* the second history has others there */
	w->n_agreed = SEQNOS_MAX;
	restart(w, 0);
	feed(w, 0, &(mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = w->uuid,.up = true});
	run_effects(w, 0);
	for (int k = 0; k < 1000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);

	w->h[2].cut = false;
	restart(w, 2);
	if (other != OTHER_LEADS)
	{
		restart(w, 0);
		feed(w, 0, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:102"});
	}
	if (other == OTHER_HAS_ASKED)
	{
		w->h[2].node->elect_at = INT64_MAX;
		for (int k = 0; k < 20000 && mg_node_get_state(w->h[0].node) != MG_STATE_SYNCED; k++)
			world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
		assert_true(mg_peer_of_address(w->h[2].node, "host:100") >= 0);
		w->h[2].node->resumed_us = w->now;
		w->h[2].node->elect_at = 0;
	}
	feed(w, 2, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:101"});
	w->now += stands_still_us;
	for (int k = 0; k < 16000; k++)
	{
		world_step(w, 50, 0);
		assert_int_not_equal(mg_node_get_state(w->h[2].node), MG_STATE_SYNCED);
	}
	assert_true(mg_node_awaits_consent(w->h[2].node));
	world_free(w);
}

static void
the_last_member_hears_that_the_cluster_was_begun_again_without_it(void **state)
{
	(void) state;
	the_last_member_comes_back(0, OTHER_LEADS);
}

static void
it_hears_that_also_when_its_process_stands_still_first(void **state)
{
	(void) state;
	the_last_member_comes_back(5000000, OTHER_LEADS);
}

static void
it_hears_that_also_when_the_other_one_has_asked_it_first(void **state)
{
	(void) state;
	the_last_member_comes_back(0, OTHER_HAS_ASKED);
}

static void
it_hears_that_also_when_the_other_one_starts_at_the_same_time(void **state)
{
	(void) state;
	the_last_member_comes_back(0, OTHER_STARTS);
}

/*
 * An operator has made two clusters of one.  They can be told apart as long as neither
 * counts its epochs up to those of the other.
 */
static void
two_histories_never_have_the_same_epoch(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 12800);
	uint64_t	epoch;

	(void) state;
	w->n_agreed = SEQNOS_MAX;
	bootstrap(w, 0);
	node_start(w, 1, 1, true);
	w->h[1].node->seen_epoch = mg_node_epoch(w->h[0].node);	/* its data tell */
	feed(w, 1, &(mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = w->uuid,.up = true});
	run_effects(w, 1);
	for (int k = 0; k < 1000; k++)
		world_step(w, 50, 0);
	assert_true(all_synced(w, 2));
	epoch = mg_node_epoch(w->h[0].node);
	for (int round = 0; round < 3; round++)
	{
		restart(w, 1);
		feed(w, 1, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100"});
		for (int k = 0; k < 8000; k++)
			world_step(w, 50, 0);
		assert_true(all_synced(w, 2));
		assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
	}
	world_free(w);
}

/* Durability memory and the power went: who knows what was delivered does not help those to lead who lack it. */
static void
who_holds_more_in_its_data_votes_for_nobody_behind_it(void **state)
{
	world	   *w = three_members(seed_of_run() + 13000);

	(void) state;
	settle(w, 3);
	assert_true(w->n_agreed > 10);
	w->h[0].cut = true;
	w->h[2].log_last = w->h[2].flushed = w->n_agreed - 3;
	w->h[1].log_last = w->h[1].flushed = w->n_agreed - 2;
	w->h[1].committed = w->n_agreed - 2;
	while (w->n_frames > 0)		/* nobody must know that they had flushed more */
		free(w->frames[--w->n_frames].bytes);
	restart(w, 0);
	restart(w, 1);
	restart(w, 2);
	for (int k = 0; k < 10000; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_NON_PRIMARY);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_NON_PRIMARY);
	w->h[0].cut = false;
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
		world_step(w, 50, 0);
	assert_true(all_synced(w, 3));
	settle(w, 3);
	world_free(w);
}

/* What a copy of a disk holds. */
typedef struct old_disk
{
	uint8_t		saved[8192];
	size_t		saved_len;
	mg_seqno	log_last;
	mg_seqno	committed;
} old_disk;

static void
copy_disk(const host *h, old_disk *old)
{
	assert_true(h->saved_len <= sizeof(old->saved));
	memcpy(old->saved, h->saved, h->saved_len);
	old->saved_len = h->saved_len;
	old->log_last = h->log_last;
	old->committed = h->committed;
}

/* Member 2 starts again and goes on, then its disk is replaced by the copy from before that. */
static void
go_on_and_lose_disk(world *w, const old_disk *old)
{
	host	   *h = &w->h[2];

	restart(w, 2);
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
		world_step(w, 50, 5);
	for (int k = 0; k < 500; k++)
		world_step(w, 50, 20);
	assert_true(all_synced(w, 3));
	assert_true(h->committed > old->committed);

	for (int s = 0; s < SLOTS; s++)
		if (h->busy[s])
			h->unknown++;
	free(h->saved);
	h->saved = malloc(old->saved_len);
	memcpy(h->saved, old->saved, old->saved_len);
	h->saved_len = old->saved_len;
	h->log_last = h->flushed = old->log_last;
	h->committed = old->committed;
}

static void
expect_a_new_member(world *w, mg_member_id was)
{
	host	   *h = &w->h[2];

	for (int k = 0; k < 20000 && !h->evicted; k++)
		world_step(w, 50, 5);
	assert_true(h->evicted);
	assert_non_null(strstr(mg_node_reason(h->node), "later restart"));
	w->h[0].cut = false;
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
	{
		world_step(w, 50, 5);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 3));
	assert_int_not_equal(mg_node_self(h->node), was);
	settle(w, 3);
}

/* Others have heard a later life of the member: it is told, and comes in as somebody new. */
static void
a_member_from_an_old_copy_of_its_disk_joins_as_a_new_one(void **state)
{
	world	   *w = three_members(seed_of_run() + 14000);
	mg_member_id was = mg_node_self(w->h[2].node);
	old_disk	old;

	(void) state;
	copy_disk(&w->h[2], &old);
	go_on_and_lose_disk(w, &old);
	restart(w, 2);
	expect_a_new_member(w, was);
	world_free(w);
}

/* It counts its lives up, and the only one that it finds has started again since, and knows them from its log alone. */
static void
an_old_copy_is_known_however_often_it_has_started(void **state)
{
	world	   *w = three_members(seed_of_run() + 14500);
	mg_member_id was = mg_node_self(w->h[2].node);
	old_disk	old;

	(void) state;
	copy_disk(&w->h[2], &old);
	go_on_and_lose_disk(w, &old);
	w->h[0].cut = w->h[2].cut = true;
	for (int life = 0; life < 5; life++)
		restart(w, 2);
	restart(w, 1);
	w->h[2].cut = false;
	expect_a_new_member(w, was);
	world_free(w);
}

/*
 * Half is enough without a member that has lost its identity.  That its node asks
 * to join says so only if it does so now: the request may be of a process before
 * that member's own.
 */
static void
a_late_request_for_admission_excuses_no_member(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 16000);
	host	   *h = &w->h[1];
	uint8_t		late[1024];
	mg_input	in = {.type = MG_IN_RECEIVE,.bytes = late};
	mg_member_id was;

	(void) state;
	bootstrap(w, 0);
	join(w, 1, "host:100");
	for (int k = 0; k < 1000 && in.len == 0; k++)
	{
		world_step(w, 50, 0);
		for (int f = 0; f < w->n_frames; f++)
			if (w->frames[f].from == 1)
			{
				assert_true(w->frames[f].len <= sizeof(late));
				in.len = w->frames[f].len;
				memcpy(late, w->frames[f].bytes, in.len);
			}
	}
	assert_true(in.len > 0);
	node_start(w, 1, 0, true);
	join_and_wait(w, 1, 50, 0);
	was = mg_node_self(h->node);

	h->cut = true;
	for (int k = 0; k < 10000; k++)
	{
		if (k % 100 == 0)
			feed(w, 0, &in);
		world_step(w, 50, 0);
		assert_true(k < 4000 || mg_node_get_state(w->h[0].node) == MG_STATE_NON_PRIMARY);
	}

	/* Now it does ask. */
	h->cut = false;
	node_start(w, 1, h->committed, true);
	join_and_wait(w, 1, 50, 0);
	assert_int_not_equal(mg_node_self(h->node), was);
	settle(w, 2);
	world_free(w);
}

/* A node that asks again and again, each time as another process, takes nobody's place, and is not always answered. */
static void
who_asks_often_does_not_crowd_members_out(void **state)
{
	world	   *w = world_new(4, seed_of_run() + 15000);
	int			before;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join_and_wait(w, 2, 50, 0);
	before = w->h[1].dialed;
	for (int k = 0; k < 4 * MG_PEERS_MAX; k++)
	{
		node_start(w, 3, 0, false);
		join(w, 3, "host:101");
		for (int s = 0; s < 10; s++)
			world_step(w, 50, 0);
	}
	assert_in_range(w->h[1].dialed - before, 1, 2 * MG_PEERS_MAX);
	node_start(w, 3, 0, true);
	join(w, 3, "host:100");
	for (int k = 0; k < 40000 && !all_synced(w, 4); k++)
		world_step(w, 50, 0);
	settle(w, 4);
	for (int i = 0; i < 4; i++)
		for (int j = 0; j < 4; j++)
		{
			mg_peer_info info;

			assert_true(mg_node_peer_info(w->h[i].node, mg_node_self(w->h[j].node), &info));
		}
	world_free(w);
}

static uint32_t
weight_seen_by(world *w, int i, int whose)
{
	const mg_view *view = mg_node_view(w->h[i].node);
	int			m = mg_view_find(view, mg_node_self(w->h[whose].node));

	return m >= 0 ? view->members[m].weight : UINT32_MAX;
}

static void
a_changed_weight_counts_when_the_node_is_back(void **state)
{
	world	   *w = three_members(4711);

	(void) state;
	assert_int_equal(weight_seen_by(w, 0, 1), 1);
	w->h[1].weight = 3;
	restart(w, 1);
	for (int k = 0; k < 40000 && (weight_seen_by(w, 0, 1) != 3 || weight_seen_by(w, 2, 1) != 3); k++)
		world_step(w, 50, 0);
	assert_int_equal(weight_seen_by(w, 0, 1), 3);
	assert_int_equal(weight_seen_by(w, 2, 1), 3);
	world_free(w);
}

/* ---- arbitrators ---- */

/* Nodes 0 and 1 with data, 2 an arbitrator. */
static world *
two_and_an_arbitrator(void)
{
	world	   *w = world_new(3, 4711);

	w->h[2].role = MG_ROLE_ARBITRATOR;
	node_start(w, 2, 0, false);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join(w, 2, "host:100,host:101");
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
	return w;
}

static void
an_arbitrator_never_stands_for_data(void **state)
{
	world	   *w = two_and_an_arbitrator();

	(void) state;
	w->h[1].cut = true;
	submit(w, 0, 0, 5000);
	feed(w, 0, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, 0);
	for (int k = 0; k < 600; k++)
		world_step(w, 50, 0);
	assert_true(w->h[0].busy[0]);	/* one of two has it */

	/* Its new life is a view, which the arbitrator itself acknowledges. */
	restart(w, 2);
	for (int k = 0; k < 600; k++)
		world_step(w, 50, 0);
	assert_true(w->h[0].busy[0]);

	/* The other one is back: now both have it. */
	w->h[1].cut = false;
	for (int k = 0; k < 40000 && w->h[0].busy[0]; k++)
		world_step(w, 50, 0);
	assert_false(w->h[0].busy[0]);
	world_free(w);
}

/* It has heard the arbitrator, too, and knows at once that they are a majority. */
static void
the_leader_dies_and_the_other_waits_for_an_election(void **state)
{
	world	   *w = two_and_an_arbitrator();

	(void) state;
	assert_true(w->h[0].node->leading);
	w->h[0].cut = true;

	/* The arbitrator votes a second after the leader's last frame, and node 1 waits for only a second. */
	for (int k = 0; k < 800; k++)
		world_step(w, 50, 0);
	for (int p = 0; p < MG_PEERS_MAX; p++)
		if (w->h[1].connected[p] == 0)
			feed(w, 1, &(mg_input) {.type = MG_IN_LINK,.peer = p,.up = false});
	for (int k = 0; k < 2000 && !w->h[1].node->leading; k++)
	{
		world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	}
	assert_true(w->h[1].node->leading);
	world_free(w);
}

static void
an_arbitrator_that_has_seen_another_leader_forms_a_majority_with_who_was_away(void **state)
{
	world	   *w = two_and_an_arbitrator();

	(void) state;
	w->h[0].cut = true;
	for (int k = 0; k < 2600; k++)
		world_step(w, 50, 0);		/* node 1 leads, and nothing was written */
	w->h[1].cut = true;
	for (int k = 0; k < 20; k++)
		world_step(w, 50, 0);
	w->h[0].cut = false;
	for (int k = 0; k < 240000 && mg_node_get_state(w->h[0].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	world_free(w);
}

static void
an_arbitrator_that_goes_takes_no_quorum_along(void **state)
{
	world	   *w = world_new(4, 4712);

	(void) state;
	w->h[3].role = MG_ROLE_ARBITRATOR;
	w->h[3].weight = MG_WEIGHT_MAX;
	node_start(w, 3, 0, false);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join_and_wait(w, 2, 50, 0);
	join_and_wait(w, 3, 50, 0);
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	assert_int_equal(weight_seen_by(w, 0, 3), 2);	/* of 5 */

	w->h[3].cut = true;
	for (int k = 0; k < 40000 && weight_seen_by(w, 0, 3) != UINT32_MAX; k++)
	{
		world_step(w, 50, 0);
		assert_true(all_synced(w, 3));
	}
	assert_int_equal(weight_seen_by(w, 0, 3), UINT32_MAX);
	world_free(w);
}

/*
 * The power took what the data of the only data member hold out of its log, and
 * the process ends again before the new log has an entry.
 */
static void
the_only_data_member_stays_as_advanced_as_its_data(void **state)
{
	world	   *w = world_new(3, 4711);
	mg_seqno	before;

	(void) state;
	w->h[1].role = w->h[2].role = MG_ROLE_ARBITRATOR;
	node_start(w, 1, 0, false);
	node_start(w, 2, 0, false);
	bootstrap(w, 0);
	join(w, 1, "host:100");
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	join(w, 2, "host:100");
	for (int k = 0; k < 8000; k++)
		world_step(w, 50, 0);
	submit(w, 0, 0, 5000);
	submit(w, 0, 1, 5000);
	for (int k = 0; k < 600; k++)
		world_step(w, 50, 0);
	before = w->h[0].committed;
	assert_int_equal(before, w->n_agreed);
	assert_true(mg_node_stands_for(w->h[1].node) > 0 && mg_node_stands_for(w->h[2].node) > 0);

	w->h[0].log_last = w->h[0].flushed = before - 1;
	restart(w, 0);
	assert_int_equal(w->h[0].log_last, 0);
	for (int k = 0; k < 3; k++)
		restart(w, 0);
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[0].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	assert_true(w->h[0].committed > before);
	world_free(w);
}

/* So many messages of this member wait for a place, at node i. */
static int
waiting_of(world *w, int i, mg_member_id member, uint32_t below_life)
{
	const mg_origin *o = mg_origin_find(w->h[i].node, member);
	int			n = 0;

	for (int k = 0; o != NULL && k < MG_PENDING_MAX; k++)
		n += o->ring[k].bytes != NULL && o->ring[k].msgno >> MG_LIFE_SHIFT < below_life;
	return n;
}

/* The leader has never got them, and a view tells of the new life before any word of it. */
static void
messages_of_an_earlier_life_are_forgotten(void **state)
{
	world	   *w = three_members(seed_of_run() + 12900);
	mg_member_id id = mg_node_self(w->h[2].node);
	const mg_view *view = mg_node_view(w->h[1].node);

	(void) state;
	settle(w, 3);
	assert_int_equal(mg_node_leader(w->h[1].node), mg_node_self(w->h[0].node));
	w->h[0].deaf = true;
	submit(w, 2, 0, 50);
	feed(w, 2, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, 2);
	for (int k = 0; k < 10; k++)
		world_step(w, 50, 0);
	assert_int_equal(waiting_of(w, 1, id, 2), 1);
	w->h[2].unknown++;
	restart(w, 2);
	w->h[0].deaf = false;
	for (int k = 0; k < 4000 && view->members[mg_view_find(view, id)].life < 2; k++)
	{
		for (int f = w->n_frames; f-- > 0;)
			if (w->frames[f].from == 2 && w->frames[f].to == 1)
			{
				free(w->frames[f].bytes);
				w->frames[f] = w->frames[--w->n_frames];
			}
		world_step(w, 50, 0);
	}
	assert_int_equal(view->members[mg_view_find(view, id)].life, 2);
	assert_int_equal(waiting_of(w, 1, id, 2), 0);
	settle(w, 3);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(another_member_leads_when_the_leader_is_silent),
		cmocka_unit_test(all_restarted_form_the_cluster_by_themselves),
		cmocka_unit_test(all_restarted_at_new_addresses_find_each_other),
		cmocka_unit_test(who_knows_no_member_any_more_finds_the_cluster_by_its_addresses),
		cmocka_unit_test(the_last_member_hears_that_the_cluster_was_begun_again_without_it),
		cmocka_unit_test(it_hears_that_also_when_its_process_stands_still_first),
		cmocka_unit_test(it_hears_that_also_when_the_other_one_has_asked_it_first),
		cmocka_unit_test(it_hears_that_also_when_the_other_one_starts_at_the_same_time),
		cmocka_unit_test(two_histories_never_have_the_same_epoch),
		cmocka_unit_test(who_holds_more_in_its_data_votes_for_nobody_behind_it),
		cmocka_unit_test(a_member_from_an_old_copy_of_its_disk_joins_as_a_new_one),
		cmocka_unit_test(an_old_copy_is_known_however_often_it_has_started),
		cmocka_unit_test(a_late_request_for_admission_excuses_no_member),
		cmocka_unit_test(who_asks_often_does_not_crowd_members_out),
		cmocka_unit_test(a_changed_weight_counts_when_the_node_is_back),
		cmocka_unit_test(an_arbitrator_never_stands_for_data),
		cmocka_unit_test(the_leader_dies_and_the_other_waits_for_an_election),
		cmocka_unit_test(an_arbitrator_that_has_seen_another_leader_forms_a_majority_with_who_was_away),
		cmocka_unit_test(an_arbitrator_that_goes_takes_no_quorum_along),
		cmocka_unit_test(the_only_data_member_stays_as_advanced_as_its_data),
		cmocka_unit_test(messages_of_an_earlier_life_are_forgotten),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
