# A consumer of a cluster slot continues on any member, and gets each transaction once or an error.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Cluster;
use Test::More;

MgLogs::expect(qr/has no copy of cluster slot/);

my $table = 'CREATE TABLE t (n int)';
my $c     = MgCluster->new(
	main  => 'postgres',
	conf  => "wal_level = logical\nmax_slot_wal_keep_size = 1GB\nmax_prepared_transactions = 2\n",
	setup => "$table; INSERT INTO t VALUES (0); CREATE PUBLICATION p FOR TABLE t");
my $slots = q{SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots};
my $rows  = 'SELECT count(*), count(DISTINCT n), sum(n) FROM t';
my $last  = 0;

sub write_on
{
	my (@nodes) = @_;
	for my $i (@nodes)
	{
		$c->sql($i, join ' ', map { 'BEGIN; INSERT INTO t VALUES (' . ++$last . '); COMMIT;' } 1 .. 5);
	}
	return;
}

sub lsn_of
{
	my ($seqno) = @_;
	return sprintf '40000000/%X', $seqno << 16;
}

# Reads up to the present.  Returns the rows with a semicolon for each commit, or the error.
sub receive
{
	my ($i, @options) = @_;
	my ($out, $err) = ('', '');
	$c->sql($i, "SET mgrepl.sync_wait = on; $rows");
	my $end = lsn_of($c->status($i, 'committed_seqno'));
	IPC::Run::run(
		[
			'pg_recvlogical', '-d', $c->node($i)->connstr('postgres'), '-E', $end,
			qw(-S cluster_text --start --no-loop -f - -o skip-empty-xacts=1), @options
		],
		'>', \$out, '2>', \$err, IPC::Run::timeout(MgCluster::limit_s(10))) or return $err;
	$out =~ s/^COMMIT.*/:;/mg;
	return join '', $out =~ /:(\w+|;)$/mg;
}

sub since
{
	my ($n) = @_;
	return join '', map { "$_;" } $n + 1 .. $last;
}

# ---- pg_recvlogical ----

my $create = q{SELECT lsn FROM pg_create_logical_replication_slot('cluster_text', 'test_decoding'};
$c->refuses(1, "$create, false, true)", '0A000', qr/two_phase/, 'two_phase is refused');
like($c->sql(1, "$create)"), qr{^40000000/}, 'a new slot has a cluster position');
is($c->sql($_, $slots), 'cluster_text', "node $_ has the slot") for $c->all;

$c->pause_appliers(2);
write_on(1);
$c->resume(2);
is(receive(2), since(0), 'a node that catches up does not merge transactions');
write_on($c->all);
is(receive(3), since(5), 'another node continues after the confirmed position');

$c->sql(2, q{BEGIN; INSERT INTO t VALUES (1000); PREPARE TRANSACTION 'x'});
$c->sql(2, q{SELECT pg_logical_emit_message(true, 'p', 'shared')});
$c->sql(1, q{SET mgrepl.replicate = off; SELECT pg_logical_emit_message(false, 'p', 'local')});
$c->sql(2, q{COMMIT PREPARED 'x'});
like(receive(1), qr/^shared;?1000;$/, 'transactional messages and prepared transactions arrive');

like(receive(1, '-I', '0/1000000'), qr/no position of this cluster/, 'a local LSN is refused');
like(receive(1, '-I', '50000000/0'), qr/no position of this cluster/, 'so is a future position');
like(receive(1, '-o', 'only-local=1'), qr/filter a cluster slot by origin/, 'and an origin filter');
$c->refuses(2, "SELECT $_", '0A000', qr/with SQL/, "$_ is refused")
  for q{pg_logical_slot_get_changes('cluster_text', NULL, NULL)},
  q{pg_replication_slot_advance('cluster_text', 'F/0')};
$c->sql(3, q{SELECT pg_drop_replication_slot('cluster_text')});
$c->wait_sql($_, $slots, '') for $c->all;

# ---- a subscriber; node 3 is down when the slot is created ----

my $subscriber = PostgreSQL::Test::Cluster->new('subscriber');
$subscriber->init;
$subscriber->append_conf('postgresql.conf', 'wal_retrieve_retry_interval = 200ms');
$subscriber->start;

sub is_current
{
	my ($name) = @_;
	my $expected = $c->sql(2, "SET mgrepl.sync_wait = on; $rows");
	ok($subscriber->poll_query_until('postgres', $rows, $expected), $name);
	return;
}

$c->node(3)->stop;
my $hosts = join ',', map { $c->node($_)->host } 1, 3;
my $ports = join ',', map { $c->node($_)->port } 1, 3;
$subscriber->safe_psql('postgres',
	"$table; CREATE SUBSCRIPTION cluster_sub CONNECTION 'host=$hosts port=$ports dbname=postgres' PUBLICATION p");
write_on(1, 2);
$subscriber->wait_for_subscription_sync;
is_current('the table copy and the stream fit together');

$c->sql(1, "$create)");
write_on(1);
$c->start_node(3);
$c->wait_synced(3);
$c->wait_sql(3, "$slots WHERE confirmed_flush_lsn IS NOT NULL", 'cluster_sub,cluster_text');
like(receive(3), qr/starts after/, 'a copy that starts after its consumer is refused');
$c->sql(2, q{SELECT pg_drop_replication_slot('cluster_text')});
$c->refuses($_, q{SELECT pg_drop_replication_slot('cluster_sub')},
	'55006', qr/is active/, "node $_ does not drop a slot in use", no_hint => 1)
  for 1, 2;

my $lsn = $c->sql(3, 'SELECT pg_current_wal_insert_lsn()');
write_on($c->all);
ok($c->wait_sql(3, "SELECT bool_and(confirmed_flush_lsn > '$lsn') FROM pg_replication_slots"),
	'an idle copy follows the consumer');

write_on(1);
$c->node(1)->stop('immediate');
MgCluster::wait_for('a write', sub { $c->try(2, 'INSERT INTO t VALUES (' . ++$last . ')')->{ok} });
is_current('the subscriber continues on the node that was down');

$subscriber->safe_psql('postgres', 'DROP SUBSCRIPTION cluster_sub');
$c->start_node(1);
ok($c->wait_sql($_, $slots, ''), "DROP SUBSCRIPTION reaches node $_") for $c->all;

done_testing();
