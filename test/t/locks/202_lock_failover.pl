# Cluster-wide locks when the leader changes, and when a holder's node is cut off, paused or killed.
# An advisory lock never has two holders, and a row lock does not outlast its node.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 3);
my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	net   => $net,
	conf  => sprintf("mgrepl.suspect_timeout = %dms\n"
		  . "mgrepl.inactive_timeout = %dms\n", MgCluster::limit_s(600), MgCluster::limit_s(2000)),
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE u ();
INSERT INTO t VALUES (1, 0), (2, 0)});
my $bump = 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v';

sub roles
{
	$c->wait_synced($_) for $c->all;
	$c->wait_size(3);
	my $leader = $c->leader(1);
	return ($leader, grep { $_ != $leader } $c->all);
}

sub holder_on
{
	my ($node) = @_;
	my $session = $c->session($node);
	must($session, "SELECT pg_advisory_lock(7); BEGIN; $bump");
	return $session;
}

sub was_told
{
	my ($node, $holder) = @_;
	my $pid = $holder->pid;
	return !kill(0, $pid)
	  && $c->node($node)->log_contains(qr/\[$pid\] .*its advisory locks have expired/);
}

# ---- the leader dies ----
my ($leader, $first, $second) = roles();
my $holder = holder_on($first);
my ($watcher, $waiter) = map { $c->session($second) } 1, 2;
ok(start_waiting($watcher, $waiter, "BEGIN; $bump"), 'a writer waits');
$c->kill_node($leader);
$c->wait_sql($second, 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted', 1);
is(outcome($holder->run('COMMIT')), '', 'under a new leader, the holder keeps its row');
is(outcome($waiter->finish), 2, '... and the waiter its place');
must($waiter, 'COMMIT');
$c->start_node($leader);
$c->wait_sql($second, 'SELECT pg_try_advisory_xact_lock(9)', 't');
is(must($waiter, 'SELECT pg_try_advisory_lock(7)'), 'f', 'the advisory lock still holds');
is(must($holder, 'SELECT pg_advisory_unlock(7)'),   't', '... for its holder');
$_->quit for $holder, $waiter, $watcher;

# ---- the holder's node is cut off, and it is the leader ----
($leader, $first) = roles();
$holder = holder_on($leader);
my $optimist = $c->session($leader);
must($optimist, 'SET mgrepl.mode = optimistic; SET mgrepl.cluster_locks = on');
must($optimist, 'BEGIN; SELECT pg_advisory_xact_lock(8)');
my ($row_holder, $table_holder, $reader) = map { $c->session($leader) } 1 .. 3;
must($row_holder,   'BEGIN; SELECT FROM t WHERE id = 2 FOR UPDATE');
must($table_holder, 'BEGIN; LOCK u');
must($reader,       'BEGIN; TABLE t');
$waiter = $c->session($first);
$net->isolate($leader);
$c->wait_sql($first, $bump, 3);
pass('the row of a node that is cut off becomes free');
must($waiter, 'SELECT pg_advisory_lock(7)');
ok(was_told($leader, $holder), 'its advisory lock does when the holder has been disconnected');
is(outcome($optimist->run('SELECT true')), '57P03', 'a holder in optimistic mode gets an error');
is(outcome($row_holder->run('SELECT true')),   '57P03', '... as does the holder of a row');
is(outcome($table_holder->run('SELECT true')), '57P03', '... and of a table');
is(outcome($reader->run('SELECT true')),       't',     '... but not a reader');
$net->heal;
$_->quit for $optimist, $row_holder, $table_holder, $reader, $waiter;

# ---- the provider of the holder's node is paused ----
(undef, $first, $second) = roles();
$holder = holder_on($first);
$c->pause($first, 'provider');
$c->sql($second, 'SELECT pg_advisory_lock(7)');
ok(was_told($first, $holder), 'a holder is disconnected even if its provider is paused');
$c->resume($first);

# ---- the holder's node dies ----
(undef, $first, $second) = roles();
$holder = holder_on($first);
($watcher, $waiter) = map { $c->session($second) } 1, 2;
ok(start_waiting($watcher, $waiter, "$bump; SELECT pg_try_advisory_lock(9)"), 'a writer waits');
$c->kill_node($first);
is(outcome($waiter->finish), "4\nt", '... until the holder dies, and other keys are not delayed');
$c->start_node($first);
must($waiter, 'SELECT pg_advisory_lock(7)');
roles();

done_testing();
