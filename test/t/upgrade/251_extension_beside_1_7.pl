# Outside the main database, the extension cannot get the current version while a member runs
# release 1.7.  That member can still create it, and update it to its own version.  Both
# releases adopt the names that the other one has generated.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.7')->cluster(nodes => 2, mode => 'transparent');
my $app = $c->in('app');

sub upgrade
{
	my ($i) = @_;
	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

$c->sql(1, 'CREATE DATABASE app');
$c->settle;
$app->sql(1, q{CREATE EXTENSION mgrepl VERSION '1.6'});
upgrade(1);

# Node 2 now sees the new scripts but runs the old library, as after the upgrade of a package.
$c->node(2)->stop;
$c->node(2)->start;
MgRelease::wait_for_all($c);
is($c->status(2, 'version'), '1.7', 'node 2 runs release 1.7');
$app->sql(2, q{ALTER EXTENSION mgrepl UPDATE TO '1.7'});
is($app->sql(1, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}),
	'1.7', 'its update of an outdated extension is applied');
$app->sql(2, 'DROP EXTENSION mgrepl');
$app->refuses(1, 'CREATE EXTENSION mgrepl', '0A000', qr/not available on node "n2"/,
	'CREATE EXTENSION is refused');
$app->sql(1, q{CREATE EXTENSION mgrepl VERSION '1.7'});
$app->refuses(1, 'ALTER EXTENSION mgrepl UPDATE', '0A000', qr/not available on node "n2"/,
	'and so is an update');
$app->sql(2, q{DROP EXTENSION mgrepl; CREATE EXTENSION mgrepl VERSION '1.7'});
is($app->sql($_, 'SELECT count(DISTINCT node) FROM mgrepl.sessions'), 2,
	"node $_ lists the sessions of both releases") for $c->all;

# Local indexes have the names that the other node generates, so the hashes must agree.
my $names = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class WHERE relname ^@ 'made'
	AND oid NOT IN (SELECT indexrelid FROM pg_index WHERE indrelid = 'own'::regclass)};
$c->sql(1, 'CREATE TABLE own (a int)');
$c->settle;
for my $i (1, 2)
{
	$c->sql(3 - $i, "SET mgrepl.replicate = off; CREATE INDEX made${i}_$_ ON own (a)")
	  for qw(id_seq pkey a_key);
	$c->sql($i, "CREATE TABLE made$i (id serial PRIMARY KEY, a int UNIQUE)");
	$c->settle;
	is($c->sql(3 - $i, $names), $c->sql($i, $names), "the generated names of node $i are adopted");
}

upgrade(2);
$app->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
my $outdated = q{SELECT node FROM mgrepl.advice WHERE finding ~ 'outdated in postgres'};
is($app->sql(2, $outdated), 'n1, n2', 'then it works, and reports the outdated main database');
$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
is($app->sql(2, $outdated), 'n2', 'where each node is updated separately');
$c->sql(2, 'ALTER EXTENSION mgrepl UPDATE');
is($app->sql(2, $outdated), '', 'until none is left');
MgRelease::same_objects_as_new($c, 1);

done_testing();
