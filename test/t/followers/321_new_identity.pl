# mgreplctl new-identity: what it refuses, what it preserves, and a crash after each step.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/archiving is not configured/, qr/ignoring the request for a new WAL identity/);

my $archive = PostgreSQL::Test::Utils::tempdir;
my $c = MgCluster->new(
	nodes => 2,
	conf => "listen_addresses = '127.0.0.1'\nwal_level = logical\n",
	node_conf => { 2 => "archive_mode = on\narchive_command = ''\n" },
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $node = $c->node(2);
my $summarizes = $c->sql(1, 'SHOW server_version_num') >= 170_000;
my $identifier = 'SELECT system_identifier FROM pg_control_system()';
my $shared = $c->sql(1, $identifier);

sub request
{
	my $r = MgCluster::tool('', 'new-identity', '-D', $node->data_dir);
	return "$r->{exit} $r->{err}";
}

sub doctor
{
	return MgCluster::tool('', 'doctor', '-d', $node->connstr('postgres'))->{out};
}

sub start
{
	$node->start;
	$c->wait_synced(2);
	return;
}

sub archives
{
	my $segment = $c->sql(2, 'CHECKPOINT; SELECT pg_walfile_name(pg_switch_wal())');
	$c->wait_sql(2, "SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver", 't');
	ok(-e "$archive/" . substr($segment, 0, 8) . '.history', 'the new timeline is archived');
	$c->wait_sql(2, 'SELECT max(tli) FROM pg_available_wal_summaries()', hex substr $segment, 0, 8)
	  if $summarizes;
	return;
}

like(doctor(), qr/^n2: it has the same system identifier as n1$/m, 'doctor reports a plain copy');
like(request(), qr/^5 .*is running/, 'a running server is refused');
$node->stop;
like(request(), qr/^5 .*not archived/, '... and unarchived WAL');
append_to_file($node->data_dir . '/standby.signal', '');
like(request(), qr/^5 .*standby/, '... and a standby');
unlink $node->data_dir . '/standby.signal';
$node->append_conf('postgresql.conf',
	qq{archive_command = 'test ! -f "$archive/%f" && cp %p "$archive/%f"'});
$node->append_conf('postgresql.conf', 'summarize_wal = on') if $summarizes;
start();

# ---- an outdated request ----
$node->stop;
is(request(), '0 ', 'a clean stop is accepted');
system_or_bail('pg_ctl', '-s', '-D', $node->data_dir, '-l', $node->logfile, '-o',
	'-c shared_preload_libraries= -c autovacuum=off', $_) for qw(start stop);
start();
is($c->sql(2, $identifier), $shared, 'a request expires when the server runs without the library');

# ---- interrupted after each step ----
$c->sql(2, 'CREATE UNLOGGED TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)');
$c->sql(2, q{SELECT pg_create_logical_replication_slot('s', 'test_decoding')});
$c->sql(2, 'INSERT INTO t VALUES (1)');
$node->stop;
request();
for my $step (1, 2, 3, 2)    # after the third, the first two are skipped
{
	local $ENV{MGREPL_TEST_STOP_AT} = $step;
	ok(!$node->start(fail_ok => 1), 'the change is interrupted');
}
start();
isnt($c->sql(2, $identifier), $shared, 'the next start completes it');
unlike(doctor(), qr/system identifier|same names/, 'doctor is satisfied');
is($c->sql(2, 'SELECT count(*) FROM u'), 1, 'an unlogged table keeps its rows');
$c->sql(2, 'INSERT INTO t VALUES (2); DROP TABLE u');
is( $c->sql(2, q{SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL)
		WHERE data ~ 'public.t: INSERT'}), 2, 'a logical slot reads across the change');
$c->sql(2, q{SELECT pg_drop_replication_slot('s')});
archives();

# ---- without a slot; a crash before the next checkpoint ----
$node->stop;
request();
start();
$c->sql(2, 'INSERT INTO t VALUES (3)');
$node->stop('immediate');
like(request(), qr/^5 .*not shut down cleanly/, 'a crashed server is refused');
start();
archives();
$c->same_content('it recovers from the moved checkpoint');
unlike(slurp_file($node->logfile), qr/snapshot: needed/, 'no state transfer was needed');

done_testing();
