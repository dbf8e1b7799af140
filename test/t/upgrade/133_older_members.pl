# Members of release 1.3 and of the current one refuse each other, and neither is harmed.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

my $old = MgRelease->new('1.3');
my $c = $old->cluster(nodes => 3, conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE grown (id int PRIMARY KEY)');

sub gives_reason
{
	my ($i, $reason) = @_;
	return $c->wait_sql($i,
		"SELECT value ~ '$reason' FROM mgrepl.status WHERE name = 'node_state_reason'", 't');
}

# ---- a new node among old members: one that is still a member, and one that has left ----
my $rows = 0;
for my $stop ('immediate', 'fast')
{
	$c->node(3)->stop($stop);
	MgRelease::upgrade($c, 3);
	ok(gives_reason(3, 'a member runs a release of mgrepl before 1.6'), "$stop: the node says why");
	is($c->try(3, 'INSERT INTO grown VALUES (0)')->{sqlstate}, '57P03', 'it rejects writes');
	$c->sql(1, 'INSERT INTO grown VALUES (' . ++$rows . ')');
	$c->node(3)->stop;
	$old->start($c, 3);
	MgRelease::wait_for_all($c);
	is($c->sql(3, 'SELECT count(*) FROM grown'), $rows, 'it returns with its old release');
}
$c->log_like(3, qr/to 1\.6 first, or stop them all/, 'its log has the remedy');

# ---- a full stop, after which one node still runs the old release ----
$c->node(3)->stop;
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members', 2);
$c->sql(1, 'ALTER TABLE grown ADD t text; UPDATE grown SET t = random()');
$c->node($_)->stop for 2, 1;
MgRelease::upgrade($c, 1, 2);
$c->wait_synced($_) for 1, 2;
$old->start($c, 3);
ok($c->wait_log(3, qr/the joining node runs a release of mgrepl before 1\.6/),
	'an old node is told why it is refused');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.members'), 2, 'it is no member');
$c->node(3)->stop;
MgRelease::upgrade($c, 3);
MgRelease::wait_for_all($c);
is($c->sql(3, 'TABLE grown ORDER BY 1'), $c->sql(1, 'TABLE grown ORDER BY 1'),
	'after its upgrade it applies the old log');

# ---- a node joins before the extension is updated ----
my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
$c->join_by_snapshot($new, 1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
my $version = $c->status(1, 'version');
is($c->sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}),
	$version, "node $_ has the objects of version $version") for $c->all;
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');

done_testing();
