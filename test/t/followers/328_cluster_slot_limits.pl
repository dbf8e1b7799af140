# Cluster slots in a further database: older slots, snapshots, lost copies, votes and branches.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

MgLogs::expect(
	qr/the cluster lacks transactions/,
	qr/this node continues without/,
	qr/has no copy of cluster slot/);

sub create
{
	my ($name) = @_;
	return "SELECT pg_create_logical_replication_slot('$name', 'test_decoding')";
}

my $c = MgCluster->new(
	conf  => "wal_level = logical\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY, v text)');
my $slots = q{SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots};

# Runs a replication command, and returns its result or error.
sub command
{
	my ($i, $command) = @_;
	my (undef, $out, $err) = $c->node($i)->psql('postgres', $command, replication => 'database');
	return $out . $err;
}

sub consume
{
	my ($i) = @_;
	my %consumer = (out => '');
	$consumer{run} = IPC::Run::start(
		[ 'pg_recvlogical', '-d', $c->node($i)->connstr('postgres'), qw(-S cluster_a --start -n -F 1 -f -) ],
		'>&', \$consumer{out}, IPC::Run::timeout(MgCluster::limit_s()));
	return \%consumer;
}

sub gets
{
	my ($consumer, $pattern, $name) = @_;
	$consumer->{run}->pump while $consumer->{out} !~ $pattern && $consumer->{run}->pumpable;
	like($consumer->{out}, $pattern, $name);
	return;
}

sub set_limit
{
	my ($i, $size) = @_;
	$c->node($i)->append_conf('postgresql.conf', "max_slot_wal_keep_size = $size");
	$c->node($i)->reload;
	return;
}

like($c->try(1, create('cluster_a'))->{err}, qr/needs a limit/, 'retained WAL must be limited');
is($c->sql(1, $slots), '', 'the refusal leaves no slot');
set_limit($_, '1GB') for $c->all;

my $start = 'START_REPLICATION SLOT cluster_a LOGICAL 0/0';
like(command(1, 'CREATE_REPLICATION_SLOT cluster_a LOGICAL test_decoding'),
	qr{\|40000000/\w+\|[\w-]+\|}, 'a cluster slot exports a snapshot');
my $first = consume(1);
$c->sql(2, q{INSERT INTO t VALUES (1, 'first')});
gets($first, qr/'first'/, 'the stream continues it');
ok(MgCluster::wait_for('node 2', sub { command(2, $start) =~ /is active on another node/ }),
	'a second consumer is refused');

my $sync = 'CREATE_REPLICATION_SLOT pg_1_sync_2_3 LOGICAL pgoutput';
like(command($_, $sync), qr{\|40000000/}, "a sync slot on node $_ has cluster positions") for 1, 2;
ok($c->wait_sql(1, $slots, 'cluster_a'), 'the abandoned sync slot is dropped');
is($c->sql(2, $slots), 'cluster_a,pg_1_sync_2_3', 'the later one is kept');

# ---- node 1 commits what the others cannot apply ----

$c->settle;
$c->sql($_, 'SET mgrepl.replicate = off; DELETE FROM t') for 2, 3;
$c->try(1, q{UPDATE t SET v = 'skipped'});
gets($first, qr/terminating/, 'a node that has diverged ends the stream');
unlike($first->{out}, qr/'skipped'/, 'it has not sent the skipped transaction');
$first->{run}->finish;
like(command(1, $start), qr/FATAL:.*(cannot serve|is not current)/, 'it refuses the next connection');
ok(MgCluster::wait_for('node 1', sub { command(1, $start) =~ /FATAL:.*cannot serve/ }), 'and gives up its slots');
$c->wait_size(2, 2, 3);
$c->node(1)->stop;

# ---- node 3 removes WAL that its copy needs ----

$c->sql(3, q{INSERT INTO t VALUES (2, 'second')});
my $lsn = $c->sql(3, 'SELECT pg_switch_wal()');
my $open = $c->session(3);
$open->run('BEGIN; SELECT pg_current_xact_id()');
set_limit(3, 0);
$c->sql(3, 'CHECKPOINT');
set_limit(3, '1GB');
$c->wait_sql(3, q{SELECT count(*) FROM pg_locks WHERE locktype = 'transactionid' AND NOT granted}, 1);
is($c->sql(3, q{SELECT state FROM mgrepl.slots WHERE kind = 'cluster'}), 'incomplete',
	'a copy is incomplete while it is created');
$open->run('COMMIT');
ok($c->wait_sql(3, "SELECT confirmed_flush_lsn > '$lsn' FROM pg_replication_slots"), 'a lost copy is replaced');
like(command(3, $start), qr/starts after/, 'the new copy does not skip a row');
my $second = consume(2);
gets($second, qr/'second'/, 'another member still has it');

# ---- a forced bootstrap ----

$c->node(3)->stop('immediate');
gets($second, qr/terminating/, 'a minority ends the stream');
$second->{run}->finish;
$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
$c->main->command(2, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(2);
like(command(2, $start), qr/forced bootstrap/, 'the slot is refused on the new branch');
is(command(2, 'DROP_REPLICATION_SLOT cluster_a'), '', 'it can be dropped');
ok($c->wait_sql(2, $slots, ''), 'sync slots end with the last cluster slot');

$c->sql(2, 'CREATE DATABASE other');
$c->in('other')->sql(2, create('cluster_a'));
MgCluster::wait_for('DROP DATABASE', sub { $c->try(2, 'DROP DATABASE other')->{ok} });
ok($c->try(2, create('cluster_a'))->{ok}, 'DROP DATABASE frees the name');

# ---- a slot from before the cluster ----

my $old = MgCluster->lone_server(conf => "wal_level = logical\n", main => 'postgres');
$old->sql(1, $_) for 'CREATE EXTENSION IF NOT EXISTS mgrepl', 'CREATE TABLE t (n int)', create('cluster_old');
$old->command(1, 'SELECT mgrepl.bootstrap()');
$old->wait_synced(1);
$old->sql(1, 'INSERT INTO t VALUES (1)');
like($old->sql(1, q{SELECT lsn, data FROM pg_logical_slot_get_changes('cluster_old', NULL, NULL)}),
	qr{^0/\w+\|table public.t}m, 'an existing slot stays ordinary');

done_testing();
