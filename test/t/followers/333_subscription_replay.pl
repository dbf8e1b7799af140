# The cluster commits a worker's transaction, and the worker does not learn of it.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $conf = "wal_level = logical\nwal_retrieve_retry_interval = 300ms\nmax_replication_slots = 20\n";
my $source = MgCluster->lone_server(name => 'source', without_library => 1, conf => $conf);
my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres', conf => $conf, setup => q{
	CREATE TABLE other (id int); CREATE TABLE t (id int, v text) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF t DEFAULT});
$source->sql(1, q{CREATE TABLE t AS SELECT id, repeat('x', 1000) AS v FROM generate_series(1, 5000) id;
	CREATE PUBLICATION p FOR TABLE t});
my $create = sprintf 'CREATE SUBSCRIPTION s CONNECTION $$%s$$ PUBLICATION p WITH (enabled = false)',
  $source->node(1)->connstr('postgres');

$c->sql(1, 'CREATE ROLE app; CREATE SCHEMA mgrepl_subscriptions AUTHORIZATION app');
$c->refuses(1, $create, '42501', qr/not owned by a superuser/, "another role's schema");
$c->sql(1, "DROP SCHEMA mgrepl_subscriptions; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app; $create");
is($c->sql(1, q{SELECT has_table_privilege('app', 'mgrepl_subscriptions.progress', 'UPDATE, TRIGGER')}),
	'f', 'default privileges do not apply to the positions');

# Node 1 cannot commit after a writeset that it has not applied.  It crashes when node 2 has the rows.
sub crash_before_commit
{
	my ($send, $rows, $name) = @_;
	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO other VALUES (1)');
	$send->();
	$c->wait_sql(2, 'SELECT count(*) FROM t', $rows);
	$c->kill_node(1);
	$source->sql(1, "INSERT INTO t VALUES (-$rows)");
	$c->start_node(1);
	$c->wait_synced($_) for $c->all;
	$c->wait_sql(1, 'SELECT srsubstate FROM pg_subscription_rel', 'r');
	$c->wait_sql(1, "SELECT count(*) > 0 FROM t WHERE id = -$rows", 't');
	is($c->sql(1, 'SELECT count(*) FROM t'), $rows + 1, "$name is not repeated");
	return;
}

# An open transaction delays the creation of the copy's slot.
my $open = $source->session(1);
$open->run('BEGIN; SELECT pg_current_xact_id()');
$c->sql(1, 'ALTER SUBSCRIPTION s ENABLE');
$source->wait_sql(1, 'SELECT count(*) FROM pg_replication_slots', 2);
crash_before_commit(sub { $open->run('COMMIT'); $open->quit }, 5000, 'a table copy');

# The worker waits for current data before it begins, so a local lock holds it up after that.
my $locker = $c->session(1);
$locker->run('SET mgrepl.replicate = off; BEGIN; LOCK ONLY t');
$source->sql(1, 'INSERT INTO t VALUES (0)');
$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass AND NOT granted}, 1);
crash_before_commit(sub { $locker->quit }, 5002, 'a transaction');

# A read-only cluster still follows, and a transaction that fails can be skipped.
$c->sql(1, q{ALTER TABLE t ADD CHECK (v <> 'bad'); ALTER TABLE t OWNER TO app; ALTER TABLE part OWNER TO app;
	ALTER DATABASE postgres SET default_transaction_read_only = on});
$source->sql(1, q{BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 'bad'); COMMIT; INSERT INTO t VALUES (1)});
my $failed;
MgCluster::wait_for('the error', sub {
	($failed) = PostgreSQL::Test::Utils::slurp_file($c->node(1)->logfile) =~ /violates check.*?finished at (\S+)/s;
	return $failed;
});
$c->sql(1, "SET default_transaction_read_only = off; ALTER SUBSCRIPTION s SKIP (lsn = '$failed')");
$c->wait_sql(2, 'SELECT count(*) FROM t WHERE id = 1 AND v IS NULL', 1);
is($c->sql(2, 'SELECT count(*) FROM t'), 5004, 'SKIP includes TRUNCATE');
$source->sql(1, 'TRUNCATE t');
$c->wait_sql(2, 'SELECT count(*) FROM t', 0);
$c->sql(1, 'SET default_transaction_read_only = off; ALTER DATABASE postgres RESET default_transaction_read_only');
$c->sql(1, 'DROP SUBSCRIPTION s');

done_testing();
