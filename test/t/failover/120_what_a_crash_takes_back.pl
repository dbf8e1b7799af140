# A client hears of its COMMIT before this node has flushed it: the cluster's log brings
# the rows back after a crash.  What is in no log, and what a client remembers of
# the transaction, must be true afterwards, too.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, conf => "mgrepl.ordered_sequences = 's'\nautovacuum = off\ntrack_commit_timestamp = on\nwal_level = logical\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, xid xid8);
CREATE TABLE bulk (a int, b text);
CREATE SEQUENCE s;
INSERT INTO bulk SELECT g, repeat('x', 1000) FROM generate_series(1, 30000) g;
});

sub process
{
	my ($type) = @_;
	return $c->sql(2, "SELECT pid FROM pg_stat_activity WHERE backend_type = '$type'");
}

# Loss of what was not flushed: the process that flushes behind the commits stands still.
sub crash_after
{
	my ($do) = @_;
	$c->pause_workers(2, 'walwriter');
	my $result = $do->();
	$c->kill_node(2);
	$c->start_node(2);
	$c->wait_synced($_) for 2, 1;
	$c->wait_size(2);
	return $result;
}

# ---- what is on one node alone ----
{
	$c->sql(2, 'CREATE TABLE own (id int) WITH (autovacuum_enabled = off)');
	crash_after(sub { $c->sql(2, q{
BEGIN;
INSERT INTO t VALUES (1);
SET LOCAL mgrepl.replicate = off;
INSERT INTO own VALUES (1);
COMMIT}) });
	is($c->sql(2, 'SELECT count(*) FROM t WHERE id = 1'), 1, 'a row that is in a writeset is there');
	is($c->sql(2, 'SELECT count(*) FROM own'), 1, 'and so is one that is not, of the same transaction');
	$c->sql(2, 'TRUNCATE own');
}

# ---- commits whose flush nobody waits for ----
{
	my $provider = $c->provider_pid(2);

	for my $with ('with', 'without')
	{
		$c->sql(2, "SELECT pg_terminate_backend($provider)") if $with eq 'without';
		my ($begin) = split /\n/, $c->sql(2, 'SET synchronous_commit = off; SELECT pg_current_wal_insert_lsn(); SELECT pg_current_xact_id()');
		ok($c->wait_sql(2, "SELECT pg_current_wal_flush_lsn() > '$begin'"), "$with a provider a commit is on the disk soon");
	}
	$c->wait_new_provider(2, $provider);
	$c->wait_synced(2);
	$c->wait_size(2);
}

# ---- numbers of transactions, when they were committed, and what is said in them for logical decoding ----
{
	$c->sql(1, 'CREATE PUBLICATION outside FOR TABLE t');
	$c->settle;
	$c->sql(2, q{SELECT pg_create_logical_replication_slot('outside', 'pgoutput')});
	my $write = sub {
		my ($node, $id) = @_;
		$c->sql($node, "BEGIN; INSERT INTO t VALUES ($id); SELECT pg_logical_emit_message(true, 'outbox', 'row $id'); COMMIT") };

	my $is_behind;
	my $xid = crash_after(sub {
		$is_behind = $c->sql(2, q{SELECT pg_current_wal_insert_lsn() AS before \gset
INSERT INTO t VALUES (1000);
SELECT pg_current_wal_lsn() > :'before' AND pg_current_wal_flush_lsn() > :'before'});
		$write->(2, 2000);
		$c->sql(2, join ';', map { "INSERT INTO t VALUES ($_, pg_current_xact_id()) RETURNING xid" } 2 .. 50) });
	is($is_behind, 't', 'pg_current_wal_lsn() is behind the COMMIT that a client has heard of');
	$xid = (split /\n/, $xid)[-1];
	cmp_ok($c->sql(2, 'SELECT pg_current_xact_id()'), '>', $xid, 'no transaction gets the number of one that was committed');
	isnt($c->sql(2, "SELECT pg_xact_status('$xid')") || 'not known', 'aborted', 'pg_xact_status() does not call it aborted');
	is($c->sql(2, 'SELECT count(*) FROM t WHERE pg_xact_commit_timestamp(xmin) IS NULL'), 0, 'a crash takes back no time of a commit');

	$c->pause_workers(2, 'walwriter');		# what is not flushed is shown, too
	for my $node ($c->all)
	{
		$write->($node, 100 * $node);
		$c->settle;
	}
	my ($wrong_times, $messages) = split /\|/, $c->sql(2, q{
SELECT count(*) FILTER (WHERE get_byte(data, 0) = ascii('B') AND abs(s - extract(epoch FROM now())) > 600),
 string_agg(substring(encode(data, 'escape') FROM 'row [0-9]+'), ', ') FILTER (WHERE get_byte(data, 0) = ascii('M'))
FROM pg_logical_slot_get_binary_changes('outside', NULL, NULL, 'proto_version', '1', 'publication_names', 'outside', 'messages', 'true'),
 LATERAL (SELECT ('x' || encode(substring(data FROM 10 FOR 8), 'hex'))::bit(64)::bigint / 1000000 + extract(epoch FROM timestamptz '2000-01-01 00:00:00Z') AS s) AS committed});
	$c->resume(2);
	is($wrong_times, 0, 'subscribers outside hear when a transaction was committed, whichever node has written it');
	is($messages, 'row 2000, row 100, row 200', 'and once what was said in it with pg_logical_emit_message()');
	$c->sql(2, q{SELECT pg_drop_replication_slot('outside')});
}

# ---- numbers of a sequence, when the crash comes in the middle of a checkpoint ----
{
	my $position = $c->node(2)->data_dir . '/pg_logical/replorigin_checkpoint';

	$c->sql(2, "SELECT nextval('s')");
	for my $round (1 .. 3)
	{
		# The checkpoint is to find pages that it writes before that of the sequence, and WAL that is flushed.
		$c->sql(2, 'CHECKPOINT; SET mgrepl.replicate = off; UPDATE bulk SET a = a + 1');
		my $session = $c->session(2);
		my $inode = (stat $position)[1];
		my $now = $inode;
		my $drawn = crash_after(sub {
			my $checkpointer = process('checkpointer');
			my $last = $c->sql(2, "SELECT max(nextval('s')) FROM generate_series(1, 5)");
			my $end = time + MgCluster::limit_s(10);

			$session->start('CHECKPOINT');
			while (($now = (stat $position)[1]) == $inode && time < $end) { }	# a pause would be longer than the moment that is meant
			kill 'STOP', $checkpointer;
			return $last });
		isnt($now, $inode, "round $round: the position was on the disk");
		cmp_ok($c->sql(2, "SELECT nextval('s')"), '>', $drawn, "round $round: no number of a sequence comes twice");
	}
}

$c->sql(1, 'TRUNCATE bulk');
done_testing();
