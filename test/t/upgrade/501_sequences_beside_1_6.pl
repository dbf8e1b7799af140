# A member of release 1.6 serves the queue for sequence values, and applies the allocations of
# distant nodes that run the current release.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgDistant;
use MgRelease;
use Test::More;

my $old = MgRelease->new('1.6');
my $c = $old->cluster(MgDistant::options(), setup => 'CREATE TABLE t (id bigserial PRIMARY KEY)');
my $proxy = MgDistant::separate($c,
	sub { $_[0] == 1 ? $old->start($c, 1) : MgRelease::upgrade($c, @_) });
my $near = MgDistant::start_inserting($c, 't');
my $insert = 'INSERT INTO t DEFAULT VALUES';

is($c->status(1, 'version'), '1.6', 'node 1 runs release 1.6');
my $losses = MgCluster::wait_for('a lost attempt',
	sub { $c->sql(2, $insert); MgDistant::most_losses($c, 2, 't_id_seq') });
cmp_ok($losses, '<=', 3, 'the queue serves a distant node');

my @far = map { $c->session($_) } 2, 3;
$_->start("$insert; $insert") for @far;
ok($_->finish->{ok}, 'two distant nodes insert at once') for @far;
$_->quit for @far;
$c->sql(2, q{SELECT setval('t_id_seq', 1000000)});
$c->wait_sql(1, 'SELECT max(id) > 1000000 FROM t', 't');
is(MgCluster::pgbench_stop($near)->{aborted}, 0, 'node 1 meets no duplicate');

$proxy->delay(0);
done_testing();
