# A node keeps the row locks that it uses repeatedly.  They need no request, and keep other nodes
# waiting only while a transaction holds them.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome requests start_waiting);
use Test::More;

my $c = MgCluster->new(
	fixed_leader => 1,
	nodes => 3,
	mode  => 'transparent',
	conf  => sprintf("mgrepl.suspect_timeout = %dms\n", MgCluster::limit_s(1000)),
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int DEFAULT 0);
INSERT INTO t SELECT generate_series(1, 9)});
my $leader = $c->leader(1);
my ($near, $far) = grep { $_ != $leader } $c->all;
my ($watcher, $keeper, $rival) = map { $c->session($_) } $far, $near, $far;

sub bump { my ($id) = @_; return "UPDATE t SET v = v + 1 WHERE id = $id RETURNING v"; }
sub row { my ($id, $how) = @_; return "SELECT v FROM t WHERE id = $id FOR $how"; }

sub keep
{
	my ($session, $sql) = @_;
	return MgCluster::wait_for("the lock of $sql to be kept", sub { !requests($session, $sql) });
}

keep($keeper, bump(1));
keep($rival,  bump(2));
keep($_, row(3, 'SHARE')) for $keeper, $rival;
is(requests($keeper, bump(1)) + requests($rival, bump(2)), 0, 'two nodes keep rows of one table');
is(requests($keeper, row(3, 'SHARE')), 0, '... and share one');
is(must($watcher, 'SELECT count(*) FROM mgrepl.locks'), 0, 'the view shows no kept lock');

must($keeper, 'BEGIN; ' . row(3, 'SHARE'));
is(outcome($rival->run(row(3, 'UPDATE NOWAIT'))), '55P03', 'a stronger mode meets the holder');
must($keeper, 'ROLLBACK');
for my $policy ('NOWAIT', 'SKIP LOCKED')
{
	keep($keeper, bump(1));
	is(outcome($rival->run(row(1, "UPDATE $policy"))), 0, "$policy gets a row that is only kept");
}

keep($keeper, bump(1));
must($keeper, "SET deadlock_timeout = '1h'; BEGIN; " . bump(1));
must($rival,  "SET deadlock_timeout = '20ms'; BEGIN; " . bump(2));
ok(start_waiting($watcher, $keeper, bump(2)), 'a kept lock that is in use blocks');
is(outcome($rival->run(bump(1))), '40P01', '... and can be part of a deadlock');
$keeper->finish;
must($_, 'ROLLBACK') for $keeper, $rival;

# The leader gets the writeset and the rival's request together.  After its pause, it could refuse
# a writeset that has read under a lease, and an abandoned commit is not submitted again.
keep($keeper, bump(4));
must($keeper, 'BEGIN; SET LOCAL mgrepl.sync_wait = on; ' . bump(4));
must($rival,  'BEGIN; SET LOCAL mgrepl.dirty_reads = on');
$c->pause($leader, 'provider');
$rival->start(bump(4) . '; COMMIT');
is(outcome($keeper->run('SET LOCAL mgrepl.commit_timeout = 50; COMMIT')),
	'08007', 'an abandoned commit ...');
$c->resume($leader);
is(outcome($rival->finish), 2, '... is visible to the next holder');

keep($keeper, bump(5));
$c->pause($near, 'provider');
is(outcome($rival->run('BEGIN; ' . bump(5) . '; COMMIT')), 1, 'a silent node loses what it keeps');
$c->resume($near);
$c->wait_sql($near, 'BEGIN; ' . row(5, 'UPDATE') . '; ROLLBACK', 1);

keep($keeper, bump(6));
must($keeper, 'BEGIN; ' . bump(6));
$c->kill_node($leader);
$c->wait_sql($far, q{SELECT count(*) FROM mgrepl.locks WHERE locktype = 'tuple'}, 1);
ok(start_waiting($watcher, $rival, bump(6)), 'a new leader learns of a kept lock that is in use');
must($keeper, 'COMMIT');
is(outcome($rival->finish), 2, '... and passes it on');
$c->start_node($leader);

done_testing();
