# A subscription writes to the cluster exactly once, from whichever node has the publisher's slot.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;

MgLogs::expect(qr/tables were not subscribed|is not connected/);

my $conf = "wal_level = logical\nwal_retrieve_retry_interval = 300ms\nmax_replication_slots = 20\n";

# Without a key, a repeated transaction shows as additional rows.
my $tables = 'CREATE TABLE events (id serial, v text) PARTITION BY LIST (v);
	CREATE TABLE all_events PARTITION OF events DEFAULT; CREATE TABLE later (id int PRIMARY KEY);';
my $source = MgCluster->lone_server(name => 'source', without_library => 1, conf => $conf);
my $c = MgCluster->new(conf => $conf, setup => $tables);
$source->sql(1, qq{$tables INSERT INTO events (v) SELECT repeat('w', 40) FROM generate_series(1, 500);
	INSERT INTO later VALUES (1);
	CREATE SCHEMA mgrepl_subscriptions; CREATE TABLE mgrepl_subscriptions.progress AS SELECT 1 AS x;
	CREATE PUBLICATION p FOR TABLE events, mgrepl_subscriptions.progress WITH (publish_via_partition_root);
	CREATE PUBLICATION q});
my $from = sprintf 'CONNECTION $$%s$$ PUBLICATION p', $source->node(1)->connstr('postgres');
my $attach = "CREATE SUBSCRIPTION s $from WITH (create_slot = false, copy_data = false)";
my $unready = q{SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'};

sub arrives
{
	my ($table, $name, @nodes) = @_;
	my $sql = "SELECT count(*), sum(id) FROM $table";
	my $expected = $source->sql(1, $sql);
	$c->wait_sql($nodes[0], $sql, $expected);
	$c->settle(@nodes);
	is($c->sql($_, $sql), $expected, "$name: node $_") for @nodes;
	return;
}

sub progresses
{
	my ($i) = @_;
	my $count = $source->sql(1, 'SELECT count(*) FROM events');
	$c->wait_sql($i, "SELECT count(*) > $count FROM events", 't');
	return;
}

$c->refuses(1, "CREATE SUBSCRIPTION s $from WITH (two_phase)", '0A000', qr/two_phase/, 'two_phase');
$c->sql(1, "CREATE SUBSCRIPTION dumped $from WITH (two_phase, connect = false)");
$c->refuses(1, 'ALTER SUBSCRIPTION dumped ENABLE', '0A000', qr/two_phase/, 'two_phase from a dump');
$c->sql(1, $_) for 'ALTER SUBSCRIPTION dumped SET (slot_name = NONE)', 'DROP SUBSCRIPTION dumped';
is($c->sql(3, "CREATE SUBSCRIPTION s $from WITH (enabled = false); SHOW search_path"),
	'"$user", public', 'the command leaves the search_path alone');
$c->settle;
$c->refuses(2, $attach, '55006', qr/not finished copying table public.events/, 'a move before the copy');

my $script = "$PostgreSQL::Test::Utils::tmp_check/events.sql";
append_to_file($script, "INSERT INTO events (v) VALUES ('a'), ('b');\n");
my $load = $source->pgbench_start(1, '-f', $script, '-R', 20, '-T', 600);

# Node 1 takes the copy over, as if node 3 were lost.
$c->sql(1, 'DELETE FROM mgrepl_subscriptions.progress WHERE copier IS NOT NULL');
$c->sql(1, "CREATE SUBSCRIPTION s $from WITH (create_slot = false, streaming = on)");
$c->wait_sql(1, $unready, 0);
progresses(2);

$c->refuses(1, 'ALTER SUBSCRIPTION s RENAME TO t', '0A000', qr/cannot rename/, 'a new name');
$c->refuses(2, "CREATE SUBSCRIPTION t $from WITH (create_slot = false, slot_name = s)",
	'55006', qr/belongs to subscription "s"/, 'the same slot under another name');
$c->refuses(2, "CREATE SUBSCRIPTION s $from WITH (slot_name = t)",
	'42710', qr/another publisher or slot/, 'the same name with another slot');
$c->refuses(2, "CREATE SUBSCRIPTION s $from, q WITH (create_slot = false)",
	'55000', qr/publications \{p\}/, 'other publications');
is($source->sql(1, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name = 't'}),
	0, 'a refusal leaves no slot');

# copy_data is on, but the table must not be copied again.
$c->sql(2, "CREATE SUBSCRIPTION s $from WITH (create_slot = false)");
$c->kill_node(1);
progresses(3);
$c->start_node(1);
$c->wait_synced(1);
$c->sql(2, 'ALTER SUBSCRIPTION s DISABLE');
progresses(3);
MgCluster::pgbench_stop($load);
arrives('events', 'after a crash, a move and a move back', $c->all);

$source->sql(1, q{BEGIN; INSERT INTO mgrepl_subscriptions.progress VALUES (2);
	INSERT INTO events (v) VALUES ('gone'); TRUNCATE events, mgrepl_subscriptions.progress;
	INSERT INTO events (v) VALUES ('kept'); COMMIT});
arrives('events', 'TRUNCATE', $c->all);
unlike(slurp_file($c->node(1)->logfile), qr/not closed/, 'no partition stays open');
is($c->sql(3, 'SELECT count(*) FROM mgrepl_subscriptions.progress'), 2, "mgrepl's table is spared");

$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE');
$c->sql(3, 'ALTER SUBSCRIPTION s ENABLE');
$c->wait_log(3, qr/another node has finished a table copy/);
$c->sql(3, 'ALTER SUBSCRIPTION s DISABLE; ALTER SUBSCRIPTION s SET (slot_name = NONE); DROP SUBSCRIPTION s');
$c->sql(1, 'ALTER SUBSCRIPTION s ENABLE');

$source->sql(1, 'ALTER PUBLICATION p ADD TABLE later');
$c->sql(1, 'ALTER SUBSCRIPTION s REFRESH PUBLICATION');
$c->wait_sql(1, $unready, 0);
$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE; ALTER SUBSCRIPTION s SET (slot_name = NONE); DROP SUBSCRIPTION s');
$source->sql(1, 'INSERT INTO later VALUES (2)');
$c->sql(2, 'ALTER SUBSCRIPTION s ENABLE');
$c->wait_log(2, qr/lacks table public.later on this node/);
$c->sql(2, 'ALTER SUBSCRIPTION s REFRESH PUBLICATION WITH (copy_data = false)');
arrives('later', 'a node that lacked a table has skipped nothing', $c->all);

$c->sql(2, 'ALTER SUBSCRIPTION s SET (disable_on_error); INSERT INTO later VALUES (3)');
$source->sql(1, 'INSERT INTO later VALUES (3), (4)');
$c->wait_sql(2, 'SELECT subenabled FROM pg_subscription', 'f');
$c->sql(2, 'DELETE FROM later WHERE id = 3; ALTER SUBSCRIPTION s ENABLE');
arrives('later', 'a failed transaction is repeated', $c->all);

$c->sql(2, 'DROP SUBSCRIPTION s');
is($c->sql(2, 'SELECT count(*) FROM mgrepl_subscriptions.progress'), 0, 'the rows go with the slot');

done_testing();
