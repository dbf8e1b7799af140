# Cluster settings beside a member of release 1.3, which is also a donor.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.3')->cluster(nodes => 1, calm => 1, mode => '', databases => '',
	conf      => $MgCluster::transfer_conf,
	node_conf => { 1 => "mgrepl.mode = transparent\nmgrepl.databases = '*'\n" });
my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
$c->join_by_snapshot($new);
is($c->sql($new, 'SHOW mgrepl.mode; SHOW mgrepl.databases'), "transparent\n*", "a joiner takes an old donor's mode");

$c->sql($new, 'ALTER EXTENSION mgrepl UPDATE');
$c->sql($new, q{SELECT mgrepl.set('work_mem', '9MB')});
my $states = 'SELECT state, detail FROM mgrepl.settings';
$c->wait_sql($new, $states, "deferred|the node needs mgrepl 1.4\napplied|");
is($c->sql(1, 'SHOW work_mem'), '4MB', 'the old member ignores a cluster setting');

$c->node(1)->stop;
MgRelease::upgrade($c, 1);
$c->wait_synced(1);
$c->wait_sql($new, $states, "applied|\napplied|");
is($c->sql(1, 'SHOW work_mem'), '9MB', '... until it has the new library');
$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');

done_testing();
