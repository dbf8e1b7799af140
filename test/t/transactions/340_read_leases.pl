# What a holder of a read lease must see.  Its provider is paused during the commit, so the lease is
# still valid unless the other nodes have waited for its end.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(
	mode => 'transparent',
	nodes => 3,
	calm => 1,
	node_conf => { 3 => "mgrepl.segment = 1\nmgrepl.wan_local_reads = on\n" },
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $writer = $c->session(1);
my $witness = $c->session(1);
my $id = 0;

$writer->run('SET mgrepl.confirm = never');
$witness->run('LISTEN news');

# The first lock request needs an answer from every member.
$writer->run('BEGIN; INSERT INTO t VALUES (0); COMMIT');

# Inserts a row on node 1, and reads it on $node as soon as $is_known returns true.
sub read_after
{
	my ($node, $also, $is_known) = @_;
	my $reader = $c->session($node);
	my $watcher = $c->session($node);
	my $pid = $reader->run('SELECT pg_backend_pid()')->{out};
	my $waits = q{SELECT value FROM mgrepl.status WHERE name = 'sync_waits'};

	$id++;
	$watcher->run('SET mgrepl.mode = optimistic');
	MgCluster::wait_for("a lease on node $node",
		sub { $reader->run($waits)->{out} == $reader->run($waits)->{out} });
	$c->pause($node, 1);
	$writer->start("BEGIN; INSERT INTO t VALUES ($id); $also COMMIT");
	MgCluster::wait_for('the commit', $is_known);
	$reader->start("SELECT count(*) FROM t WHERE id = $id");
	MgCluster::wait_for('the reader', sub {
		$reader->finished
		  || $watcher->run("SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid")->{out} eq 'Extension' });
	$c->resume($node);
	$writer->finish;
	my $count = $reader->finish->{out};
	$_->quit for $reader, $watcher;
	return $count;
}

is(read_after(2, '', sub { $witness->run("SELECT count(*) FROM t WHERE id = $id")->{out} }),
	1, 'a read sees what an earlier read in its segment has seen');
is(read_after(3, 'NOTIFY news;', sub { $witness->run('SELECT 1')->{out} =~ /notification/ }),
	1, 'a read in another segment sees a notified commit');
is(read_after(3, '', sub { $writer->finished }), 1, '... and an acknowledged one');
is($c->status($_, 'frames_damaged'), 0, "node $_ could read all frames") for $c->all;

$_->quit for $writer, $witness;
$c->same_content('in the end');

done_testing();
