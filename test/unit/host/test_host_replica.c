/*
 * test/unit/host/test_host_replica.c - the order of things around a core, with a real log,
 * real state files and real sockets.  What it means for a cluster, the simulator says,
 * which runs the same file.
 */
#include "build.h"
#include "host/replica.h"
#include "journal_reader.h"
#include "log_fixture.h"

#define SLOTS	4

/* A node of a cluster that all live in this thread. */
typedef struct member
{
	fixture    *disk;
	char		path[96];
	mg_replica	replica;
	mg_seqno	committed;
	int			after_save;		/* effects behind a SAVE */
	bool		needs_snapshot;
	int			journal_ended;	/* so often it said so */
	mg_segment_reader reader;
} member;

static const mg_uuid cluster = {.bytes = {1, 2, 3}};

/* Who applies reads from the files: what is handed out is there. */
static void
read_delivered(member *m)
{
	mg_log_place place;

	for (; m->committed < mg_node_delivered(m->replica.node); m->committed++)
	{
		assert_int_equal(mg_log_find(m->replica.log, m->committed + 1, &place), MG_OK);
		assert_int_equal(mg_segment_read(&m->reader, &place, m->committed + 1, got), MG_OK);
	}
}

static bool
on_effect(void *arg, const mg_effect *e, const char *text, const char *hint)
{
	member	   *m = arg;

	(void) hint;
	m->journal_ended += e->type == MG_FX_LOG && strstr(text, "has reached its size limit") != NULL;
	m->after_save = e->type == MG_FX_SAVE ? 1 : m->after_save + (m->after_save > 0);
	m->needs_snapshot = m->needs_snapshot || e->type == MG_FX_SNAPSHOT;
	return true;
}

static bool
go_round(member *m)
{
	mg_input	in;

	mg_replica_begin(&m->replica, mg_clock_monotonic_us());
	in = mg_replica_input(&m->replica, MG_IN_COMMITTED);
	in.seqno = m->committed;
	mg_replica_step(&m->replica, &in);
	mg_replica_take_frames(&m->replica);
	if (!mg_replica_take_flush(&m->replica))
		return false;
	(void) mg_replica_tick(&m->replica);
	mg_replica_end(&m->replica);
	if (!mg_replica_carry_out(&m->replica))
		return false;
	read_delivered(m);
	return true;
}

static void
node_make(member *m, mg_seqno position)
{
	mg_gtid		at = {.uuid = cluster,.seqno = position};
	mg_node_config c;

	memset(&c, 0, sizeof(c));
	snprintf(c.name, sizeof(c.name), "%s", m->disk->dir + sizeof("/tmp/mg_log_") - 1);
	strcpy(c.cluster_name, "test");
	snprintf(c.address, sizeof(c.address), "127.0.0.1:%d", mg_transport_port(m->replica.transport));
	c.weight = 1;
	c.keepalive_us = 100000;
	c.suspect_us = limit_us(1000000);
	c.inactive_us = limit_us(5000000);
	c.resend_us = 300000;
	c.fetch_us = 10000;
	c.fc_limit = 1000;
	assert_true(mg_replica_make(&m->replica, &c, &at, mg_clock_monotonic_us()));
}

static void
open_member(member *m)
{
	mg_transport_config net = {.listen = "127.0.0.1:0",.frame_bytes_max = MG_FRAME_BYTES_MAX,.plain = true};
	char		reason[MG_REASON_BYTES_MAX];

	assert_int_equal(set_up((void **) &m->disk), 0);
	assert_int_equal(mg_transport_open(&net, &m->replica.transport, reason), MG_OK);
	assert_int_equal(mg_segment_reader_init(&m->reader, m->disk->dir), MG_OK);
	snprintf(m->path, sizeof(m->path), "%s/node.state", m->disk->dir);
	m->replica.log = m->disk->log;
	m->replica.state_path = m->path;
	m->replica.on_effect = on_effect;
	m->replica.arg = m;
	node_make(m, 0);
	mg_replica_start(&m->replica);
}

static void
close_member(member *m)
{
	mg_replica_free(&m->replica);
	mg_transport_close(m->replica.transport);
	mg_segment_reader_close(&m->reader);
	(void) tear_down((void **) &m->disk);
}

static void
bootstrap(member *m)
{
	mg_input	in = mg_replica_input(&m->replica, MG_IN_BOOTSTRAP);

	in.uuid = cluster;
	mg_replica_step(&m->replica, &in);
}

static void
submit_one(member *m, int number)
{
	mg_writeset_header h = {.last_seen = m->committed,.trx_id = (uint64_t) number + 1};
	mg_input	in = mg_replica_input(&m->replica, MG_IN_SUBMIT);
	mg_buf		events = {0},
				bytes = {0};

	fill(body, 1000, (uint64_t) number);
	test_put_event(&events, MG_EVENT_MESSAGE, body, 1000);
	test_build_writeset(&bytes, h, NULL, 0, &events, 1);
	in.slot = number % SLOTS;
	in.last_seen = h.last_seen;
	in.bytes = bytes.data;
	in.len = bytes.len;
	mg_replica_step(&m->replica, &in);
	mg_buf_free(&bytes);
	mg_buf_free(&events);
}

static void
submit(member *m, int n)
{
	for (int i = 0; i < n; i++)
	{
		submit_one(m, i);
		WAIT_UNTIL(go_round(m) && mg_node_unordered(m->replica.node) == 0 &&
				   m->committed == mg_node_ordered(m->replica.node));
	}
}

static void
start_again(member *m)
{
	mg_replica_drop(&m->replica);
	reopen(m->disk);
	m->replica.log = m->disk->log;
	node_make(m, m->committed);
	assert_int_equal(mg_replica_restore(&m->replica), MG_OK);
	assert_true(mg_replica_recover(&m->replica, m->committed));
	mg_replica_start(&m->replica);
}

static void
join(member *m, const member *at)
{
	char		address[64];
	mg_input	in = mg_replica_input(&m->replica, MG_IN_JOIN);

	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(at->replica.transport));
	in.text = address;
	mg_replica_step(&m->replica, &in);
}

/* -------------------------------------------------------------------------------- */

static void
a_node_that_starts_again_is_the_member_that_it_was(void **state)
{
	static member m;
	mg_member_id self;

	(void) state;
	open_member(&m);
	bootstrap(&m);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(m.replica.node)));
	submit(&m, 10);
	self = mg_node_self(m.replica.node);
	start_again(&m);
	assert_int_equal(mg_node_self(m.replica.node), self);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(m.replica.node)));
	assert_int_equal(mg_node_self(m.replica.node), self);
	submit(&m, 1);
	close_member(&m);
}

static void
submissions_gather_while_a_batch_is_on_its_way_and_not_for_long(void **state)
{
	static member m;
	mg_replica *r = &m.replica;

	(void) state;
	open_member(&m);
	bootstrap(&m);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(r->node)));
	assert_false(mg_replica_gathers(r));
	submit_one(&m, 0);
	assert_false(mg_replica_gathers(r));	/* a single one holds nothing back */
	submit_one(&m, 1);
	assert_true(mg_replica_gathers(r));

	/* No round ends meanwhile: the batch stays on its way. */
	mg_replica_begin(r, r->now_us + MG_GATHER_US - 1);
	assert_true(mg_replica_gathers(r));
	mg_replica_begin(r, r->now_us + 1);
	assert_false(mg_replica_gathers(r));

	/* The clock of these rounds stands still: only the verdicts end the wait. */
	submit_one(&m, 2);
	assert_true(mg_replica_gathers(r));
	WAIT_UNTIL(mg_replica_round(r, r->now_us) && !mg_replica_gathers(r));
	assert_true(mg_node_undelivered(r->node) <= 1);
	close_member(&m);
}

static void
nothing_follows_a_state_that_could_not_be_saved(void **state)
{
	static member m;

	(void) state;
	open_member(&m);
	m.replica.state_path = "/tmp/there-is-no/such-directory/node.state";
	bootstrap(&m);
	while (go_round(&m))
		assert_int_equal(m.after_save, 0);
	assert_int_equal(m.after_save, 1);
	assert_string_equal(m.replica.trouble, "writing the node's state");
	assert_int_equal(errno, ENOENT);
	assert_int_equal(mg_log_last(m.replica.log), 0);
	close_member(&m);
}

/* Else it would be asked for the same entry again and again, and the asker would never come in. */
static void
an_entry_that_cannot_be_read_is_not_waited_for(void **state)
{
	static member leader,
				joiner;
	mg_log_place place;

	(void) state;
	open_member(&leader);
	open_member(&joiner);
	bootstrap(&leader);
	WAIT_UNTIL(go_round(&leader) && mg_state_is_synced(mg_node_get_state(leader.replica.node)));
	submit(&leader, 10);
	assert_int_equal(mg_log_find(leader.replica.log, 5, &place), MG_OK);
	file_damage(leader.disk->dir, place.segment, place.offset + MG_RECORD_HEADER_BYTES + 500, "damage", 6);

	join(&joiner, &leader);
	WAIT_UNTIL(go_round(&joiner) && go_round(&leader) && joiner.needs_snapshot);
	submit(&leader, 1);
	close_member(&joiner);
	close_member(&leader);
}

static bool
is_synced(const member *m)
{
	return mg_state_is_synced(mg_node_get_state(m->replica.node));
}

/* All three are members, and run in step with each other. */
static void
three_members(member m[3])
{
	for (int i = 0; i < 3; i++)
		open_member(&m[i]);
	bootstrap(&m[0]);
	WAIT_UNTIL(go_round(&m[0]) && is_synced(&m[0]));
	for (int i = 1; i < 3; i++)
	{
		join(&m[i], &m[0]);
		WAIT_UNTIL(go_round(&m[0]) && go_round(&m[1]) && go_round(&m[2]) && is_synced(&m[i]));
	}
}

/* One of them stands for election before it hears the leader, who has more than they. */
static void
two_that_start_again_come_into_step_with_their_leader(void **state)
{
	static member m[3];
	mg_seqno	last;

	(void) state;
	three_members(m);
	mg_replica_drop(&m[1].replica);
	mg_replica_drop(&m[2].replica);
	last = mg_node_ordered(m[0].replica.node) + 1;
	submit_one(&m[0], 0);
	WAIT_UNTIL(go_round(&m[0]) && mg_log_last(m[0].replica.log) >= last);
	start_again(&m[1]);
	start_again(&m[2]);
	WAIT_UNTIL(go_round(&m[1]) && go_round(&m[2]) && go_round(&m[0]) && is_synced(&m[0]) && is_synced(&m[1]) && is_synced(&m[2]));
	for (int i = 0; i < 3; i++)
		close_member(&m[i]);
}

/* What has come to it, and it has not looked at yet. */
static void
lose_frames(member *m)
{
	const void *bytes;
	size_t		len;

	while (mg_transport_receive(m->replica.transport, &bytes, &len))
		;
}

/* The others are told of no end of their membership: with a leader alone nobody could go on. */
static void
what_a_leader_alone_has_and_cannot_read_ends_its_process(void **state)
{
	static member m[3];
	mg_seqno	last;
	mg_log_place place;

	(void) state;
	three_members(m);
	last = mg_node_ordered(m[0].replica.node) + 1;
	submit_one(&m[0], 0);
	while (go_round(&m[0]) && mg_log_last(m[0].replica.log) < last)
		assert_true(go_round(&m[1]) && go_round(&m[2]));
	lose_frames(&m[1]);
	lose_frames(&m[2]);
	assert_true(mg_node_delivered(m[0].replica.node) < last);
	assert_int_equal(mg_log_find(m[0].replica.log, last, &place), MG_OK);
	file_damage(m[0].disk->dir, place.segment, place.offset + MG_RECORD_HEADER_BYTES + 500, "damage", 6);

	WAIT_UNTIL(go_round(&m[1]) && go_round(&m[2]) && !go_round(&m[0]));
	assert_string_equal(m[0].replica.trouble, "reading the writeset log");
	mg_replica_drop(&m[0].replica);
	WAIT_UNTIL(go_round(&m[1]) && go_round(&m[2]) && is_synced(&m[1]) && is_synced(&m[2]));
	for (int i = 0; i < 3; i++)
		close_member(&m[i]);
}

/* It takes in no more of its log than it needs; the joiner needs all, or a copy of the data. */
static void
a_node_that_starts_again_gives_all_that_its_log_holds(void **state)
{
	static member leader,
				joiner;

	(void) state;
	open_member(&leader);
	open_member(&joiner);
	bootstrap(&leader);
	leader.replica.recover_entries = 3;
	for (int lives = 0; lives < 4; lives++)
	{
		WAIT_UNTIL(go_round(&leader) && mg_state_is_synced(mg_node_get_state(leader.replica.node)));
		submit(&leader, 10);
		start_again(&leader);
	}
	WAIT_UNTIL(go_round(&leader) && mg_state_is_synced(mg_node_get_state(leader.replica.node)));
	join(&joiner, &leader);
	WAIT_UNTIL(go_round(&joiner) && go_round(&leader) &&
			   (joiner.needs_snapshot || mg_state_is_synced(mg_node_get_state(joiner.replica.node))));
	assert_false(joiner.needs_snapshot);
	close_member(&joiner);
	close_member(&leader);
}

/* ------------------------------------------------------------------------ journal */

typedef struct replayed
{
	int			lives;
	int			inputs;
	int			differ;
} replayed;

/* Tells new nodes what the journal holds; if `moved` the first is at another address than it was. */
static replayed
replay(const char *path, bool moved)
{
	mg_journal_reader r = {.file = fopen(path, "rb")};
	mg_journal_item item;
	mg_effects	fx = {0};
	mg_node    *node = NULL;
	replayed	all = {0};

	assert_non_null(r.file);
	while ((item = mg_journal_next(&r)) != MG_JOURNAL_END)
	{
		assert_int_not_equal(item, MG_JOURNAL_DAMAGED);
		if (item == MG_JOURNAL_NODE)
		{
			/* A member that restarts elsewhere first waits for its old address, so later inputs would not fit. */
			if (moved && all.lives == 0)
				strcpy(r.config.address, "127.0.0.2:1");
			mg_node_free(node);
			node = mg_node_new(&r.config, &r.position, r.now_us);
			all.lives++;
		}
		else if (item == MG_JOURNAL_INPUT)
		{
			mg_effects_reset(&fx);
			mg_node_step(node, &r.in, &fx);
			all.inputs++;
		}
		else
			all.differ += r.checksum != mg_journal_checksum(&fx, 0, 0);
	}
	mg_node_free(node);
	mg_effects_free(&fx);
	mg_buf_free(&r.buf);
	fclose(r.file);
	return all;
}

static void
journal_new(member *m, char path[64])
{
	int			fd;

	strcpy(path, "/tmp/mg_journal_XXXXXX");
	fd = mkstemp(path);
	assert_true(fd >= 0);
	close(fd);
	m->replica.journal_path = path;
}

static void
a_node_that_is_told_the_same_does_the_same(void **state)
{
	static member m,
				joiner;
	char		path[64];
	char		joiners[64];
	replayed	all;

	(void) state;
	journal_new(&m, path);
	journal_new(&joiner, joiners);
	open_member(&m);
	open_member(&joiner);
	bootstrap(&m);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(m.replica.node)));
	submit(&m, 10);
	start_again(&m);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(m.replica.node)));
	join(&joiner, &m);
	WAIT_UNTIL(go_round(&joiner) && go_round(&m) && mg_state_is_synced(mg_node_get_state(joiner.replica.node)));
	close_member(&joiner);
	close_member(&m);

	all = replay(path, false);
	assert_int_equal(all.lives, 2);
	assert_true(all.inputs > 20);
	assert_int_equal(all.differ, 0);
	assert_true(replay(path, true).differ > 0);
	all = replay(joiners, false);
	assert_int_equal(all.lives, 1);
	assert_int_equal(all.differ, 0);
	unlink(path);
	unlink(joiners);
}

static void
a_full_journal_is_in_nobodys_way(void **state)
{
	static member m;
	char		path[64];
	struct stat st;
	replayed	all;

	(void) state;
	journal_new(&m, path);
	m.replica.journal_bytes = 10000;
	open_member(&m);
	bootstrap(&m);
	WAIT_UNTIL(go_round(&m) && mg_state_is_synced(mg_node_get_state(m.replica.node)));
	submit(&m, 20);
	assert_int_equal(m.journal_ended, 1);
	close_member(&m);

	assert_int_equal(stat(path, &st), 0);
	assert_true(st.st_size <= 10000);
	all = replay(path, false);
	assert_true(all.inputs > 2);
	assert_int_equal(all.differ, 0);
	unlink(path);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_node_that_starts_again_is_the_member_that_it_was),
		cmocka_unit_test(submissions_gather_while_a_batch_is_on_its_way_and_not_for_long),
		cmocka_unit_test(nothing_follows_a_state_that_could_not_be_saved),
		cmocka_unit_test(an_entry_that_cannot_be_read_is_not_waited_for),
		cmocka_unit_test(two_that_start_again_come_into_step_with_their_leader),
		cmocka_unit_test(what_a_leader_alone_has_and_cannot_read_ends_its_process),
		cmocka_unit_test(a_node_that_starts_again_gives_all_that_its_log_holds),
		cmocka_unit_test(a_node_that_is_told_the_same_does_the_same),
		cmocka_unit_test(a_full_journal_is_in_nobodys_way),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
