# From PostgreSQL 19 on, logical slots also work with wal_level = replica.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

plan skip_all => 'needs PostgreSQL 19' if MgCluster::installed_major() < 19;

MgLogs::expect(qr/deleted rows to detect conflicts would not be removed/);

my $table = 'CREATE TABLE t (id int PRIMARY KEY)';
my $c     = MgCluster->new(nodes => 2, mode => 'transparent', calm => 1,
	conf => "wal_level = replica\nmax_slot_wal_keep_size = 1GB\n",
	setup => "$table; CREATE PUBLICATION p FOR TABLE t");
my $level = 'SHOW effective_wal_level';

is($c->sql(1, q{SELECT result FROM mgrepl.self_test() WHERE patch = 'decoding'}),
	'passed', 'the self-test probes decoding');
is($c->sql(1, $level), 'replica', 'and leaves the level alone');

# ---- ordinary slots ----

my $create = q{SELECT pg_create_logical_replication_slot('plain', 'test_decoding')};

$c->sql(1, $create);
$c->refuses(2, $create, '55000', qr/are on node "n1"/, 'the slots have one home');
$c->sql(2, q{BEGIN; INSERT INTO t VALUES (1); SELECT pg_logical_emit_message(true, 'm', 'sent'); COMMIT});
$c->settle;
like($c->sql(1, q{SELECT data FROM pg_logical_slot_get_changes('plain', NULL, NULL)}),
	qr/INSERT: id\[integer\]:1.*content:sent/s, 'the home decodes the writes of another node');
$c->sql(1, q{SELECT pg_drop_replication_slot('plain')});
ok(MgCluster::wait_for('the release', sub { $c->try(2, $create)->{ok} }), 'the home is released');
$c->sql(2, q{SELECT pg_drop_replication_slot('plain')});
$c->wait_sql($_, $level, 'replica') for $c->all;

# Node 1 refuses consumers until node 2 has released the home, which it does in the background.
my $consumer = $c->node(1)->connstr($c->{database}) . ' replication=database';
MgCluster::wait_for('the second release',
	sub { IPC::Run::run([ 'psql', '-X', $consumer, '-c', 'IDENTIFY_SYSTEM' ], '>&', \my $output) });

# ---- cluster slots ----

my $subscriber = MgCluster->lone_server(main => 'postgres', without_library => 1,
	conf => "wal_retrieve_retry_interval = 300ms\ntrack_commit_timestamp = on\n");
my @connections = map { sprintf 'CONNECTION $$%s$$', $c->node($_)->connstr($c->{database}) } $c->all;

$subscriber->sql(1, $_) for $table, "SET client_min_messages = warning;
	CREATE SUBSCRIPTION cluster_s $connections[0] PUBLICATION p WITH (copy_data = false)";
$c->wait_sql(2, q{SELECT count(confirmed_flush_lsn) FROM pg_replication_slots}, 1);
is($c->sql(2, $level), 'logical', 'the copy of a cluster slot raises the level of its node');
$c->sql(1, 'INSERT INTO t VALUES (2)');
$subscriber->wait_sql(1, 'SELECT count(*) FROM t', 1);
$subscriber->sql(1, "ALTER SUBSCRIPTION cluster_s $connections[1]");
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_replication WHERE application_name = 'cluster_s'}, 1);
$c->sql($_, "INSERT INTO t VALUES (2 + $_)") for $c->all;
ok($subscriber->wait_sql(1, 'SELECT sum(id) FROM t', 9), 'the consumer continues on that copy');

$subscriber->sql(1, 'ALTER SUBSCRIPTION cluster_s DISABLE');
$subscriber->wait_sql(1, 'SELECT count(pid) FROM pg_stat_subscription', 0);
$subscriber->sql(1, "SET client_min_messages = error; ALTER SUBSCRIPTION cluster_s $_")
  for 'SET (retain_dead_tuples = on, origin = any, disable_on_error = on)', 'ENABLE';
$subscriber->wait_sql(1, 'SELECT NOT subenabled FROM pg_subscription WHERE txid_current() > 0');
$subscriber->log_like(1, qr/cannot use retain_dead_tuples/, 'retain_dead_tuples is refused');
done_testing();
