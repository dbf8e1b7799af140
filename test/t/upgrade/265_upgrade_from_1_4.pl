# After a crash of all nodes, the current build applies the net effects that 1.4 has logged, from a
# node's own log and by IST.  The log also creates the extension in a version that has no script.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use MgRoaming;
use Test::More;

my $old = MgRelease->new('1.4');
my $c = $old->cluster(nodes => 3, mode => 'transparent', calm => 1,
	conf => "max_prepared_transactions = 5\n", setup => $MgRoaming::tables . q{
CREATE ROLE watcher;
GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO watcher;
CREATE DATABASE shop;
\c shop
CREATE TABLE job (id int PRIMARY KEY, item int UNIQUE);
CREATE TABLE orders (id serial PRIMARY KEY)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.4', 'the cluster runs release 1.4');

$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;
$c->node(2)->stop;

# ---- a full stop: node 3 has not applied the last transaction, and node 2 lacks all ----
$shop->sql(1, 'CREATE EXTENSION mgrepl');
$shop->sql(1, q{INSERT INTO job VALUES (1, 1), (2, 2);
	BEGIN; INSERT INTO job VALUES (3, 3), (4, 4); DELETE FROM job WHERE id = 3;
	UPDATE job SET item = 3 WHERE id = 4; PREPARE TRANSACTION 'old'});
$c->settle(1, 3);
$c->pause_appliers(3);
$shop->sql(1, 'BEGIN; UPDATE job SET item = -item; UPDATE job SET item = 3 + item; COMMIT');
$c->kill_node(1, 3);
MgRelease::upgrade($c, 1, 3);
$c->wait_synced($_) for 1, 3;
MgRelease::upgrade($c, 2);
MgRelease::wait_for_all($c);
$shop->sql(2, q{COMMIT PREPARED 'old'});
is($shop->sql($_, 'TABLE job ORDER BY id'), "1|2\n2|1\n4|3", "node $_ has the net effects")
  for $c->all;
$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;
is($shop->sql(1, 'SELECT count(*) FROM orders'), 6, 'a sequence continues on all nodes');
my $version = q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'};
is(join(' ', map { $shop->sql($_, $version) } $c->all), '1.4 1.7 1.4',
	'the node that was absent has created the oldest version that it can');

# ---- the extension and the quorum rule, under load ----
my $clients = MgRoaming->start($c, clients => 2);
$clients->goes_on('the library is upgraded');
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$shop->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
$clients->goes_on('the extension is updated');
my $versions = q{SELECT (ctid::text::point)[1] FROM twice};
$shop->sql(1, 'CREATE TABLE twice (n serial); BEGIN; INSERT INTO twice DEFAULT VALUES; UPDATE twice SET n = 0; COMMIT');
is($shop->sql(2, $versions), 2, 'now each change of a row is replicated');
$c->sql(1, q{SELECT mgrepl.set('mgrepl.quorum', 'voters')});
$c->wait_sql($_, q{SELECT value FROM mgrepl.status WHERE name = 'quorum'}, 'voters') for $c->all;
$clients->goes_on('the members keep their votes');
$clients->stop($c->all);

# The log and the saved state now have both the old and the new formats.
$c->kill_node($c->all);
$c->start_node($_) for $c->all;
$c->wait_synced($_) for $c->all;
is($c->status(3, 'quorum'), 'voters', 'the new quorum rule outlasts a crash of all nodes');

is($c->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.mark(text)', 'EXECUTE')}),
	't', 'a granted privilege is kept');
is($c->sql(1, q{SELECT count(*) FROM pg_init_privs WHERE initprivs::text ~ 'watcher'}),
	0, 'and pg_dump does not take it for a default');
$c->sql($_, 'SET mgrepl.replicate = off; REVOKE ALL ON FUNCTION mgrepl.mark(text) FROM watcher')
  for $c->all;
is($shop->sql($_, $version), $c->status(2, 'version'), "the update has reached node $_")
  for $c->all;
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);
MgRelease::same_objects_as_new($shop, 2);

done_testing();
