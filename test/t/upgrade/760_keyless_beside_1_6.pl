# Beside release 1.6, rows without a key keep the keys and table locks that its appliers need.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome);
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE TABLE bag (v int);
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE traffic (id serial PRIMARY KEY);
INSERT INTO bag VALUES (1), (1), (2);
INSERT INTO t VALUES (1, 0)});

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

# The outcome on node 2 of a deletion that has not seen node 3 insert an equal row.
sub delete_beside_insertion
{
	my $deleter = $c->session(2);
	my $pid = $deleter->pid;
	my $is_ordered = "SELECT count(*) FROM mgrepl.activity WHERE seqno > 0 AND pid = $pid";

	must($deleter, 'BEGIN; DELETE FROM bag WHERE v = 2');
	$c->pause_appliers(2);
	$c->sql(3, 'INSERT INTO bag VALUES (2)');
	$deleter->start('COMMIT');
	MgCluster::wait_for('the deletion', sub { $deleter->finished || $c->sql(2, $is_ordered) });
	$c->resume(2);
	my $got = outcome($deleter->finish);
	$deleter->quit;
	return $got;
}

# Prepares $sql on node 2.  Returns the outcome of $probe on each node.
sub beside_prepared
{
	my ($sql, $probe) = @_;

	$c->sql(2, "BEGIN; $sql; PREPARE TRANSACTION 'p'");
	$c->settle;
	my @got = map { outcome($c->try($_, $probe)) } $c->all;
	$c->sql(2, q{COMMIT PREPARED 'p'});
	return "@got";
}

my @lock_one = ('SELECT FROM bag WHERE v = 1 LIMIT 1 FOR UPDATE',
	'BEGIN; LOCK bag IN ROW SHARE MODE NOWAIT; '
	  . 'SELECT count(*) FROM (SELECT FROM bag WHERE v = 1 FOR UPDATE SKIP LOCKED) free');

upgrade($_) for 2, 3;
is(delete_beside_insertion(), '40001', 'an insertion has the key that orders it on release 1.6');
is(beside_prepared(@lock_one), '55P03 55P03 55P03', 'a prepared row lock covers the table');
is( beside_prepared(
		'INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET v = 1 WHERE false',
		'SELECT FROM t FOR SHARE NOWAIT'),
	'55P03 55P03 55P03',
	'release 1.6 keeps the lock of a skipped upsert, too');
is( beside_prepared('SELECT FROM t FOR UPDATE; UPDATE t SET v = 2', 'SELECT FROM t FOR SHARE NOWAIT'),
	'55P03 55P03 55P03',
	'... and applies an update of a locked row');

upgrade(1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
MgCluster::wait_for(
	'the end of the upgrade',
	sub {
		$c->sql(1, 'INSERT INTO traffic DEFAULT VALUES');
		!grep { -e $c->node($_)->data_dir . '/pg_stat/mgrepl.upgrading' } $c->all;
	});
is(delete_beside_insertion(), '', 'after the upgrade, the deletion commits');
is(beside_prepared(@lock_one), '1 1 1', '... and a prepared transaction locks only its row');
$c->same_content('the nodes are equal');

done_testing();
