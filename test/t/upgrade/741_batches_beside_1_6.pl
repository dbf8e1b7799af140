# Beside release 1.6, an escalation excludes all writers, whichever release leads or escalates.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use MgRelease;
use Test::More;

my $release = MgRelease->new('1.6');
my $c = $release->cluster(
	nodes        => 3,
	mode         => 'transparent',
	calm         => 1,
	fixed_leader => 1,
	conf         => "mgrepl.retry_autocommit = 0\nmax_connections = 50\n"
		. "max_locks_per_transaction = 512\n",
	setup        => 'CREATE TABLE t (id int PRIMARY KEY, v int);
		INSERT INTO t SELECT generate_series(1, 10500), 0');

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

# Node $from changes $n rows, of which the last has no lock of its own.
sub check_escalation
{
	my ($title, $from, $to, $n) = @_;
	my ($batch, $watcher, $other) = map { $c->session($_) } $from, $from, $to;
	my $before = $c->status($from, 'shortcut_escalation');
	my $v      = must($other, "SELECT v FROM t WHERE id = $n");

	must($batch, q{SET mgrepl.lock_memory = '512B'}) if $n < 10_000;
	must($batch, "BEGIN; UPDATE t SET v = v + 1 WHERE id <= $n");
	is($c->status($from, 'shortcut_escalation') - $before, 1, "$title: a batch escalates");
	ok(start_waiting($watcher, $other, "BEGIN; UPDATE t SET v = v + 1 WHERE id = $n RETURNING v"),
		'... and a writer of the other release waits');
	must($batch, 'COMMIT');
	is(outcome($other->finish) . outcome($other->run('COMMIT')), $v + 2, '... and loses no update');
	$_->quit for $batch, $watcher, $other;
	return;
}

upgrade(3);
is($c->leader(3), 1, 'release 1.6 leads');
check_escalation('from 1.7 under 1.6', 3, 2, 10);

my ($load, $inserter) = map { $c->session($_) } 3, 2;
must($load, q{SET mgrepl.lock_memory = '512B'});
must($load, 'BEGIN; INSERT INTO t SELECT generate_series(20001, 22000), 0');
is(must($inserter, 'UPDATE t SET v = 0 WHERE id = 1 RETURNING v'), 0, 'a load blocks no writer');
ok(start_waiting($load, $inserter, 'INSERT INTO t VALUES (22000, 0)'), '... but holds its values');
must($load, 'COMMIT');
is(outcome($inserter->finish), '23505', '... until it commits');

# A node stays below the limit of the 1.6 leader, although 28 transactions want 9,700 rows each.
my @holders = map { $c->session(3) } 1 .. 28;
must($load, 'RESET mgrepl.lock_memory');
must($_, 'BEGIN; SELECT count(*) FROM (SELECT FROM t WHERE id <= 9700 FOR KEY SHARE) s')
	for @holders;
is(must($load, 'UPDATE t SET v = 3 WHERE id = 10000 RETURNING v'), 3, 'further rows need no lock');
my $advisory = 'SELECT count(pg_advisory_xact_lock(g)) FROM generate_series(1, 18000) g';
is(outcome($load->run($advisory)), '53200', 'for advisory locks, a full lock table is an error');
like($load->run($advisory)->{message}, qr/too many cluster-wide locks/, '... which names the cause');
is(must($inserter, 'SELECT pg_try_advisory_xact_lock(0)'), 't', '... on that node alone');
must($_, 'ROLLBACK') for @holders;
is(must($load, 'SELECT pg_try_advisory_xact_lock(-1)'), 't', '... and the node recovers');
$_->quit for $load, $inserter, @holders;

upgrade(1);
if ($c->leader(3) == 2)
{
	$c->node(2)->stop;
	$c->wait_size(2, 1, 3);
	$release->start($c, 2);
	MgRelease::wait_for_all($c);
}
isnt($c->leader(3), 2, 'release 1.7 leads');
check_escalation('from 1.7 under 1.7', 3, 2, 10);
check_escalation('from 1.6 under 1.7', 2, 3, 10_500);

done_testing();
