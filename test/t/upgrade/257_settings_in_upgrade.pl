# Cluster settings beside a member of release 1.7, which is also a donor.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.7')->cluster(nodes => 1, calm => 1, built_in => 1,
	conf      => $MgCluster::transfer_conf,
	node_conf => { 1 => "mgrepl.mode = transparent\nmgrepl.databases = '*'\n" });
my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
$c->join_by_snapshot($new);
is($c->sql($new, 'SHOW mgrepl.mode; SHOW mgrepl.databases'), "transparent\n*", "a joiner takes an old donor's mode");

for my $i ($c->all)
{
	$c->sql($i, "SELECT mgrepl.set('work_mem', '1${i}MB')");
	$c->wait_sql($i, q{SELECT state FROM mgrepl.settings WHERE name = 'work_mem'}, "applied\napplied");
	is($c->sql($_, 'SHOW work_mem'), "1${i}MB", "node $_ has the setting of node $i") for $c->all;
}

done_testing();
