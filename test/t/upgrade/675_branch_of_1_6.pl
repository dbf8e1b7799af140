# A branch that runs release 1.6 neither closes another one nor is closed.  A condition reports it.
# A member of release 1.6 can join a branch that has a rank.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

MgLogs::expect(qr/this node continues without/, qr/mgrepl: snapshot:/,
	qr/the cluster lacks transactions/);

my $c = MgRelease->new('1.6')->cluster(nodes => 3, conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $state = 'SELECT node_state FROM mgrepl.stat_node';

$c->node(3)->stop;
MgRelease::upgrade($c, 3);
MgRelease::wait_for_all($c);
$c->kill_node(1, 2);
$c->wait_sql(3, $state, 'NON_PRIMARY');
$c->command(3, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(3);
my $branch = $c->status(3, 'branch');
$c->kill_node(3);
$c->start_node($_) for 1, 2;
$c->wait_synced($_) for 1, 2;
$c->start_node(3);

$c->wait_sql(3, q{SELECT detail ~ 'on branch initial, which also accepts writes'
	FROM mgrepl.conditions WHERE condition = 'two_branches'});
ok($c->try($_, "INSERT INTO t VALUES ($_)")->{ok}, "node $_ accepts writes") for 1, 3;

# ---- the condition's remedy ----
$c->kill_node(1, 2);
$c->start_node(1);
$c->join_node(1, 3);
is($c->status(1, 'branch'), $branch, 'a node of release 1.6 joins the new branch');
is($c->sql(1, 'TABLE t'), 3, '... and has its data');

done_testing();
