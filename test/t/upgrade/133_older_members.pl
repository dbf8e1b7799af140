# Members of release 1.1 and of the current one refuse each other, and neither is harmed.  After an
# upgrade with a full stop, ALTER EXTENSION mgrepl UPDATE gives the objects of a new server.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

my $old = MgRelease->new('1.1');
my $c = $old->cluster(nodes => 3, conf => $MgCluster::transfer_conf, setup => <<'SQL');
CREATE TABLE grown (id int PRIMARY KEY);
CREATE ROLE watcher;
GRANT EXECUTE ON FUNCTION mgrepl.activity_rows() TO watcher;
SQL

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
	ok(gives_reason(3, 'a member runs a release of mgrepl before 1.3'), "$stop: the node says why");
	is($c->try(3, 'INSERT INTO grown VALUES (0)')->{sqlstate}, '57P03', 'it rejects writes');
	$c->sql(1, 'INSERT INTO grown VALUES (' . ++$rows . ')');
	$c->node(3)->stop;
	$old->start($c, 3);
	$c->wait_synced(3);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 3)
	  for $c->all;
	$c->settle;
	is($c->sql(3, 'SELECT count(*) FROM grown'), $rows, 'it returns with its old release');
}
like(slurp_file($c->node(3)->logfile), qr/to 1\.3 first, or stop them all/, 'its log has the remedy');

# ---- a full stop, after which one node still runs the old release ----
$c->node(3)->stop;
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members', 2);

# Node 3 will find this in the log.  The value for existing rows has changed its form since 1.1.
$c->sql(1, q{CREATE FUNCTION drawn() RETURNS text STABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN md5(random()::text); END'; ALTER TABLE grown ADD t text DEFAULT drawn()});
$c->node($_)->stop for 2, 1;
MgRelease::upgrade($c, 1, 2);
$c->wait_synced($_) for 1, 2;
$old->start($c, 3);
ok($c->node(3)->wait_for_log(qr/the joining node runs a release of mgrepl before 1\.3/),
	'an old node is told why it is refused');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.members'), 2, 'it is no member');
$c->node(3)->stop;
MgRelease::upgrade($c, 3);
$c->wait_synced(3);
$c->settle;
is($c->sql(3, 'TABLE grown ORDER BY 1'), $c->sql(1, 'TABLE grown ORDER BY 1'),
	'after its upgrade it applies the old log');

# ---- all have the new files; a node comes before the extension is updated ----
my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
$c->join_by_snapshot($new, 1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
my $version = $c->status(1, 'version');
is($c->sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}), $version, "node $_ has the objects of version $version") for $c->all;
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'what is new works');

is($c->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.activity_list()', 'EXECUTE')}), 't',
	'a privilege passes to the successor of a function');
is($c->sql(1, q{SELECT count(*) FROM pg_init_privs WHERE initprivs::text ~ 'watcher'}), 0,
	'and pg_dump does not take it for a default');
$c->sql($_, 'SET mgrepl.replicate = off; REVOKE ALL ON FUNCTION mgrepl.activity_list() FROM watcher')
  for $c->all;
ok($c->try(1, 'DROP ROLE watcher')->{ok}, 'nothing else refers to the role');

# ---- and there is nothing else than on a new server ----
MgRelease::same_objects_as_new($c, 1);

done_testing();
