# After a crash of all nodes, the current build applies what 1.5 has logged, from a node's own log
# and by IST.  A state transfer works before the extension is updated.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);

my $old = MgRelease->new('1.5');
my $c = $old->cluster(nodes => 3, mode => 'transparent',
	conf => $MgCluster::transfer_conf . "max_prepared_transactions = 5\n", setup => q{
CREATE DATABASE shop;
\c shop
CREATE EXTENSION mgrepl;
CREATE TABLE job (id int PRIMARY KEY, item int UNIQUE);
CREATE TABLE orders (id serial PRIMARY KEY)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.5', 'the cluster runs release 1.5');
is($c->status(1, 'quorum'), 'voters', 'its members keep their votes');
$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;

# ---- a full stop: node 3 has not applied the last transaction, and node 2 lacks all ----
$c->node(2)->stop;
$shop->sql(1, q{INSERT INTO job VALUES (1, 1), (2, 2);
	ALTER TABLE orders ADD placed timestamptz DEFAULT now();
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

# The writeset of 1.5 lacks the writers' key, on which an index build now relies.
is($shop->try(3, 'SET lock_timeout = 200; CREATE INDEX ON job (item)')->{sqlstate},
	'55P03', 'DDL waits for a transaction that release 1.5 has prepared');
$shop->sql(2, q{COMMIT PREPARED 'old'});
is($shop->sql($_, 'TABLE job ORDER BY id'), "1|2\n2|1\n4|3", "node $_ has all changes") for $c->all;
$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;
is($shop->sql(2, 'SELECT count(placed) FROM orders'), 6, 'a sequence continues on all nodes');

$c->command(3, 'SELECT mgrepl.rebuild()');
MgRelease::wait_for_all($c);
is($shop->sql(3, 'SELECT count(*) FROM orders'), 6, 'a node is rebuilt from outdated SQL objects');

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$shop->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);

done_testing();
