# The extension cannot be created outside the main database while a member runs release 1.3.
# Row locks work under a leader of either release.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.3')->cluster(nodes => 2, mode => 'transparent');
my $app = $c->in('app');

sub all_synced
{
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2) for 1, 2;
	$c->wait_synced($_) for 1, 2;
	return;
}

sub upgrade
{
	my ($i) = @_;
	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return all_synced();
}

# Each node locks enough rows to keep the table, which the two releases do differently.
sub row_locks_work
{
	my ($leader) = @_;
	is($c->leader(1), $leader, "node $leader leads");
	for my $i (1, 2)
	{
		my $holder = $c->session($i);
		$holder->run('BEGIN; SELECT FROM t FOR UPDATE');
		$c->refuses(3 - $i, 'SELECT FROM t WHERE id = 300 FOR UPDATE NOWAIT',
			'55P03', qr/could not obtain lock/, "... and the row locks of node $i hold", no_hint => 1);
		$holder->quit;
	}
	return;
}

$c->sql(1, 'CREATE DATABASE app');
$c->sql(1, 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 300)');
upgrade(1);
row_locks_work(2);

# Node 2 now sees the new scripts but runs the old library, as after the upgrade of a package.
$c->node(2)->stop;
$c->node(2)->start;
all_synced();
is($c->status(2, 'version'), '1.3', 'node 2 runs release 1.3');
row_locks_work(1);
$app->refuses(1, 'CREATE EXTENSION mgrepl', '0A000', qr/not available on node "n2"/,
	'CREATE EXTENSION is refused');

my $listed = $c->try(1, q{BEGIN; ALTER EXTENSION mgrepl UPDATE;
	SELECT DISTINCT node FROM mgrepl.sessions; SELECT mgrepl.cancel_backend('n2', 0); ROLLBACK});
like($listed->{err}, qr/WARNING: .*list sessions on node "n2": the node runs release 1\.3/,
	'mgrepl.sessions omits the older member');
like($listed->{err}, qr/ERROR: +0A000: could not signal/, 'its sessions cannot be signaled');

upgrade(2);
$app->sql(1, 'CREATE EXTENSION mgrepl');
my $outdated = q{SELECT node FROM mgrepl.advice WHERE finding ~ 'outdated in postgres'};
is($app->sql(2, $outdated), 'n1, n2', 'then it works, and reports the outdated main database');
$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
is($app->sql(2, $outdated), 'n2', 'where each node is updated separately');
$c->sql(2, 'ALTER EXTENSION mgrepl UPDATE');
is($app->sql(2, $outdated), '', 'until none is left');

done_testing();
