# A subscriber goes through mgreplctl init, and its publisher through mgreplctl new-identity.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

MgLogs::expect(qr/does not exist on the publisher/);

my $conf = "wal_level = logical\nwal_retrieve_retry_interval = 300ms\nmax_replication_slots = 20\n";
my $table = 'CREATE ROLE app LOGIN; CREATE TABLE t (id serial); ALTER TABLE t OWNER TO app;';
my $source = MgCluster->new(nodes => 1, conf => $conf,
	setup => "$table CREATE PUBLICATION p FOR TABLE t; INSERT INTO t DEFAULT VALUES");
my $c = MgCluster->lone_server(without_library => 1, transfer_role => 1, conf => $conf);
my $node = $c->node(1);

sub subscribe
{
	my ($database) = @_;
	my $options = $c->sql(1, 'SHOW server_version_num') >= 160_000 ? ', password_required = false' : '';
	return sprintf 'CREATE SUBSCRIPTION s CONNECTION $$%s$$ PUBLICATION p WITH (create_slot = false%s)',
	  $source->node(1)->connstr($database), $options;
}

sub arrives
{
	my ($name) = @_;
	my $id = $source->sql(1, 'INSERT INTO t DEFAULT VALUES RETURNING id');
	my $sql = 'SELECT count(*), sum(id) FROM t';
	$c->wait_sql(1, 'SELECT max(id) FROM t', $id);
	return is($c->sql(1, $sql), $source->sql(1, $sql), $name);
}

$source->sql(1, q{SELECT pg_create_logical_replication_slot('s', 'pgoutput')});
$c->sql(1, $table . subscribe('postgres'));
$c->sql(1, 'ALTER ROLE app SUPERUSER; ALTER SUBSCRIPTION s OWNER TO app; ALTER ROLE app NOSUPERUSER');
$c->wait_sql(1, 'SELECT srsubstate FROM pg_subscription_rel', 'r');

my $script = "$PostgreSQL::Test::Utils::tmp_check/init.sql";
append_to_file($script, "INSERT INTO t DEFAULT VALUES;\n");
my $load = $source->pgbench_start(1, '-f', $script, '-R', 20, '-T', 600);
$node->stop;
my $init = MgCluster::tool('', 'init', '--pgdata=' . $node->data_dir, '--node-name=a', '--invite=',
	'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(),
	'--network=127.0.0.1/32', '--server-port=' . $node->port);
$node->_update_pid(-1);
is($init->{exit}, 0, 'init accepts a subscriber') or die $init->{err};
MgCluster::pgbench_stop($load);
arrives('the subscription continues, and its owner is not a superuser');
my $publisher = q{SELECT publisher FROM mgrepl_subscriptions.progress WHERE relation = ''};
like($c->sql(1, $publisher), qr{^\d+/postgres$}, 'its publisher is recorded');
$source->sql(1, 'TRUNCATE t');
arrives('TRUNCATE');

$source->node(1)->stop;
is(MgCluster::tool('', 'new-identity', '-D', $source->node(1)->data_dir)->{exit}, 0, 'new-identity');
$source->node(1)->start;
$source->wait_synced(1);
arrives('the subscription continues after new-identity');
$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE; ALTER SUBSCRIPTION s SET (slot_name = NONE); DROP SUBSCRIPTION s');
$c->refuses(1, subscribe('template1'), '42710', qr/another publisher/, 'another publisher');
$c->sql(1, subscribe('postgres'));
arrives('it can be created again at its position');

done_testing();
