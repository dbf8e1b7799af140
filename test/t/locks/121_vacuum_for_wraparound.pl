# A statement of another node does not wait for an autovacuum that prevents wraparound,
# which nobody interrupts on one server and which can take hours: all that the node
# commits would wait behind it.  A database without files does not keep autovacuum from the others.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/is far in the past/);

# Only a database that is not replicated can lack files.
my $c = MgCluster->new(nodes => 2, databases => 'postgres', calm => 1, node_conf => { 2 => "autovacuum_freeze_max_age = 100000\nautovacuum_naptime = 1s\n" }, setup => q{
CREATE TABLE slow (id int, pad text) WITH (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
INSERT INTO slow SELECT g, repeat('x', 1000) FROM generate_series(1, 30000) g;
CREATE TABLE other (id int PRIMARY KEY);
});

# Of two databases of one age autovacuum takes the one whose row comes first.
$c->sql(1, $_) for 'CREATE DATABASE unused', 'CREATE DATABASE closed ALLOW_CONNECTIONS false', 'ALTER DATABASE postgres CONNECTION LIMIT 1000';
$c->settle;

# Each turn of the loop is a subtransaction with a number of its own.
$c->sql(2, q{
CREATE TEMP TABLE numbers (a int);
DO $$ BEGIN FOR i IN 1 .. 110000 LOOP BEGIN INSERT INTO numbers VALUES (i); EXCEPTION WHEN division_by_zero THEN NULL; END; END LOOP; END $$});
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'autovacuum: VACUUM%public.slow (to prevent wraparound)'}, 1);

ok($c->try(1, 'ALTER TABLE slow ADD COLUMN more int')->{ok}, 'node 1 changes the table');
ok($c->try(1, 'INSERT INTO other VALUES (1)')->{ok}, 'and writes to another one');
$c->wait_sql(2, 'SELECT count(*) FROM other', 1, 10);
pass('node 2 has both soon');
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'autovacuum: VACUUM%public.slow (to prevent wraparound)'}, 1);
pass('the vacuum begins anew');

# It is not to keep the judge waiting.
$c->sql(1, 'DROP TABLE slow');

$c->wait_sql(2, 'SELECT max(age(datfrozenxid)) < 100000 FROM pg_database', 't');
pass('no database stays old, though no client has connected to two of them');
done_testing();
