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

# ---- access rules ----
my $readable = q{SELECT count(*) FROM pg_roles WHERE rolconfig::text ~ '10[.]9[.]9[.]0'};
my $installed = q{SELECT count(*) FROM pg_hba_file_rules WHERE address = '10.9.9.0'};
$c->sql($new, q{SELECT mgrepl.set('mgrepl.hba_rules', 'host all legacy 10.9.9.0/24 trust')});
ok($c->wait_sql(1, $installed, 1), 'the old member gets an access rule of the new one');
is($c->sql($new, $readable), 1, '... which is stored in clear');

$c->node(1)->stop;
MgRelease::upgrade($c, 1);
$c->wait_synced($_) for $c->all;
$c->main->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
ok($c->wait_sql($_, $readable, 0), "after the upgrade, node $_ has it only encrypted") for $c->all;
is($c->sql($_, $installed), 1, "... and node $_ still applies it") for $c->all;

# ---- mgrepl.prepared_transactions, as mgreplctl init of 1.7 wrote it ----
my $prepared = 'mgrepl.prepared_transactions';
is($c->sql(1, "SHOW $prepared"), 'on', 'the cluster keeps the old default');
$c->sql($_, "ALTER SYSTEM SET $prepared = off") for $c->all;
$c->sql(1, "SELECT mgrepl.set('$prepared', 'on')");
$c->wait_sql(1, "SELECT state FROM mgrepl.settings WHERE name = '$prepared'", "applied\napplied");
$c->sql(1, "SELECT mgrepl.reset('$prepared')");
ok($c->wait_sql($_, "SHOW $prepared", 'off'), "a reset returns node $_ to its earlier value") for $c->all;

done_testing();
