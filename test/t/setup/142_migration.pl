# The steps of docs/admin/migration.md: one PostgreSQL becomes a cluster by a restart, its
# standbys become nodes without a copy of the data, and one node becomes a PostgreSQL
# without mgrepl again.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# ---- a primary with a standby, in use ----
my $c = MgCluster->lone_server(name => 'shop', main => 'postgres', without_library => 1, conf => $MgCluster::transfer_conf);
my $primary = $c->node(1);
$c->sql(1, q{
CREATE ROLE clerk LOGIN;
CREATE TABLE customer (id serial PRIMARY KEY, name text NOT NULL);
CREATE TABLE orders (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, customer int REFERENCES customer, at timestamptz DEFAULT now());
CREATE TABLE visits (what text);
GRANT ALL ON ALL TABLES IN SCHEMA public TO clerk;
INSERT INTO customer (name) SELECT 'customer ' || g FROM generate_series(1, 1000) g;
INSERT INTO orders (customer) SELECT 1 + g % 1000 FROM generate_series(1, 5000) g;
INSERT INTO visits VALUES ('without a key');
});
my $standby = $c->add_standby;

# ---- it becomes a cluster of one ----
sub load_library
{
	my ($i) = @_;
	$c->node($i)->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\nmgrepl.cluster_address = 'gcomm://" . $c->address(1) . "'\n");
	$c->node($i)->restart;
	return;
}

load_library($_) for $standby, 1;
$c->sql(1, 'CREATE EXTENSION mgrepl');
$c->command(1, 'SELECT mgrepl.bootstrap()');
$c->wait_synced(1);
$c->sql(1, q{INSERT INTO orders (customer) VALUES (7)});
is($c->sql(1, 'SELECT max(id) FROM orders'), 5001, 'a PostgreSQL is a cluster of one, and goes on where it was');
MgCluster::wait_for('the standby to follow', sub { $c->sql($standby, 'SELECT count(*) FROM orders') == 5001 });
pass('its standby follows as before');

# ---- the standby becomes a node ----
is($c->sql($standby, 'SELECT pg_promote()'), 't', 'the standby is promoted');
$c->wait_synced($standby);
$c->wait_size(2);
$c->sql($standby, q{INSERT INTO orders (customer) VALUES (8); DELETE FROM visits});
$c->same_content('the standby is a node');
unlike(slurp_file($c->node($standby)->logfile), qr/snapshot: copying/, 'without a copy of the data');

# ---- and back ----
$c->sql(1, 'SELECT mgrepl.leave()');
$c->refuses(1, $_, '0A000', qr/would remove mgrepl|cannot be replicated/, "with the library loaded it is refused: $_") for 'DROP EXTENSION mgrepl', 'SET mgrepl.replicate = off; DROP EXTENSION mgrepl';
$primary->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$primary->restart;
$c->sql(1, 'DROP EXTENSION mgrepl');
$c->sql(1, q{INSERT INTO orders (customer) VALUES (9); INSERT INTO visits VALUES ('afterwards'); CREATE TABLE later (id int)});
is($c->sql(1, q{SELECT count(*) FROM orders}), 5003, 'without it this is a PostgreSQL as any other, with all rows');
is($c->sql(1, q{SELECT count(*) FROM pg_trigger WHERE tgname LIKE '%mgrepl%'}), 0, 'nothing of mgrepl is in its tables');

# ---- who has written alone is no node that was away for a while ----
$primary->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
$primary->restart;
$c->sql(1, 'INSERT INTO later VALUES (1)');
$c->sql(1, 'CREATE EXTENSION mgrepl');
$c->join_by_snapshot(1, $standby);
is($c->sql(1, q{SELECT (SELECT count(*) FROM orders) || ' ' || (SELECT count(*) FROM visits)}), '5002 0', 'it joins with the data of the cluster');
$c->same_content('both nodes in the end');

done_testing();
