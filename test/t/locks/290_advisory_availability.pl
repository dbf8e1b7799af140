# Advisory locks stay available through clean changes of the members.  While the leader is silent,
# holders keep their locks, and requests with a bounded wait return.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

# No fence ends during this test, and the lease of a single site would end before an election.
my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	conf  => sprintf("mgrepl.suspect_timeout = %dms\nmgrepl.inactive_timeout = %1\$dms\n"
		  . "mgrepl.wan_suspect_timeout = 10min\nmgrepl.wan_inactive_timeout = 1h\n",
		MgCluster::limit_s(1500)));
my $holder = $c->session(3);
must($holder, 'SELECT pg_advisory_lock(1)');

# A follower restarts, then the leader.  Each moves to a site of its own.
for my $node (2, 1)
{
	my $leaver = $c->session($node);
	must($leaver, 'SELECT pg_advisory_lock(2)');
	$c->sql($node, "ALTER SYSTEM SET mgrepl.segment = $node");
	$c->node($node)->stop;
	$c->wait_sql(3, 'SELECT pg_try_advisory_xact_lock(2)', 't');
	$c->start_node($node);
	$c->wait_synced($_) for $c->all;
	is($c->sql($node, 'SELECT pg_try_advisory_lock(1)'),
		'f', "a restart of node $node frees its locks and keeps the others");
}
must($holder, 'SELECT pg_advisory_unlock(1)');

sub drain
{
	my ($node, $value) = @_;
	$c->alter_system($node, 'mgrepl.drain' => $value);
	return;
}

# Any node can win the election after the pause below.  It would wait for the fence of the restarts,
# unless a handover has told it that no former member holds a lock.  So each node leads once.
for my $next (1, 3, 2)
{
	drain($_, $_ == $next ? 'off' : 'on') for $next, grep { $_ != $next } $c->all;
	MgCluster::wait_for("node $next to lead", sub { $c->leader(1) == $next });
	$c->wait_sql($next, 'SELECT pg_try_advisory_xact_lock(1)', 't');
}
drain($_, 'off') for $c->all;

my $leader = $c->leader(1);
my ($follower) = grep { $_ != $leader } $c->all;
$holder = $c->session($follower);
my $asker = $c->session($follower);
must($holder, 'SELECT pg_advisory_lock(1)');
must($asker,  'SET lock_timeout = 200');
$c->pause($leader, 'provider');
is(outcome($asker->run('SELECT pg_try_advisory_lock(3)')), 'f', 'without a leader, a try fails');
is(outcome($asker->run(q{select pg_advisory_xact_lock(hashtext('a'))})),
	'55P03', '... and lock_timeout applies');
$c->resume($leader);
$c->wait_synced($_) for $c->all;
is(outcome($holder->run('SELECT pg_advisory_unlock(1)')), 't', '... and a holder keeps its lock');
$c->wait_sql($leader, 'SELECT pg_try_advisory_xact_lock(3)', 't');

$leader = $c->leader(1);
($follower) = grep { $_ != $leader } $c->all;
$holder = $c->session($leader);
must($holder, 'SELECT pg_advisory_lock(4)');
$c->sql($leader, 'SELECT mgrepl.leave()');
$c->wait_sql($follower, 'SELECT pg_try_advisory_xact_lock(4)', 't');
ok($c->node($leader)->log_contains(qr/its advisory locks have expired/),
	'a node that leaves ends its holders, and their locks are free');

done_testing();
