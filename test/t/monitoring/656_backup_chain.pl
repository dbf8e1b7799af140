# Each node knows whether its last base backup and its archive reach the present, whichever tool
# took the backup.  A broken chain is a condition until the node's next backup.

use strict;
use warnings;

use Fcntl qw(LOCK_EX);
use JSON::PP qw(decode_json);
use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/archiving write-ahead log file .* failed too many times/);

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $archiving = qq{cp %p "$dir/%f"};
my $c = MgHttp::cluster(nodes => 1, calm => 1, main => 'postgres',
	conf => $MgCluster::transfer_conf . "archive_mode = on\narchive_command = 'true'\n",
	setup => 'CREATE TABLE t (id int)');
$c->join_by_snapshot($c->add_lone);

sub at { my ($i) = @_; return ('-d', $c->node($i)->connstr('postgres')); }
sub tool { my ($i, @args) = @_; return MgCluster::tool('', @args, at($i))->{out}; }

sub last_backup
{
	return $c->sql(1, 'SELECT last_backup FROM mgrepl.backup_chains WHERE is_self');
}

# Waits until both nodes show this state and these conditions for node 1.
sub chain_is
{
	my ($expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$c->wait_sql($_, q{SELECT concat_ws(' ', state, (SELECT string_agg(condition, ' ')
			FROM mgrepl.conditions WHERE node = 'n1')) FROM mgrepl.backup_chains WHERE node = 'n1'},
		$expected) for 1, 2;
	return pass($name);
}

# The calls of pgBackRest and Barman
sub back_up_by_sql
{
	my ($i) = @_;
	return $c->sql($i, q{SELECT pg_backup_start('nightly', true); SELECT pg_backup_stop(false)});
}

chain_is('off', 'a command that discards the WAL is no archive');
unlike(tool(2, 'status'), qr/backup chain/, 'status shows no chains');

# ---- the first backup ----
$c->alter_system(1, archive_command => $archiving);
chain_is('no_backup backup_needed', 'an archive needs a base backup');
like(tool(2, 'doctor'), qr/^n1: it needs a new base backup: no base backup/m, 'doctor asks for it');

# The server has ended this backup, but its client fails.
mkdir "$dir/bin" or BAIL_OUT("bin: $!");
append_to_file("$dir/bin/pg_basebackup", qq{#!/bin/sh\npg_basebackup "\$@"\nexit 1\n});
chmod oct 755, "$dir/bin/pg_basebackup";
my $failed = MgCluster::tool('', 'backup', '-d', $c->node(1)->connstr('postgres'),
	"--target=$dir/backup", "--bindir=$dir/bin", qw(-- --no-sync));
ok($failed->{exit} == 1 && !-e "$dir/backup", 'a failed backup is removed');
$c->node(1)->restart;    # so that the chain is examined after the failure
$c->wait_synced(1);
chain_is('no_backup backup_needed', '... and does not count');
tool(1, 'backup', "--target=$dir/backup");
chain_is('continuous', 'mgreplctl backup starts the chain');
like(tool(2, 'status'), qr/^n1 +continuous +\d{4}-\S+ \S+ .*\nn2 +off/m, 'status shows both chains');
is(decode_json(tool(2, qw(status --json)))->{backup_chains}[1]{state}, 'continuous', 'so does JSON');
my $metrics = MgHttp::get(1, '/metrics')->{content};
like($metrics, qr/^mgrepl_backup_chain[{]state="continuous"[}] 1$/m, 'a metric has the state');
cmp_ok(($metrics =~ /^mgrepl_last_backup_timestamp_seconds (\d+)$/m)[0], '>=', $^T, '... and the time');
my $said = tool(2, 'doctor');
like($said, qr/^note on n1: its WAL archive is continuous since/m, 'doctor notes the chain');
like($said, qr/^n1: it is the only node that archives WAL$/m, '... and asks for a second archive');

# ---- what does not break the chain ----
my $first = last_backup();
$c->sql(2, 'SELECT mgrepl.rebuild()');
$c->wait_log(2, qr/this server has new data/);
$c->wait_synced(2);
$c->node(1)->restart;
$c->wait_synced(1);
chain_is('continuous', 'the chain outlasts a donation and a restart');
is(last_backup(), $first, '... and the copy for the joiner is no backup');

$c->alter_system(1, archive_command => 'false');
MgCluster::wait_for('the archiver to fail', sub {
	$c->sql(1, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal()');
	return $c->sql(1, 'SELECT failed_count FROM pg_stat_archiver');
});
chain_is('stalled archive_stalled', 'a failing archiver is reported');
$c->alter_system(1, archive_command => $archiving);
MgCluster::wait_for('the archiver to succeed', sub {
	$c->sql(1, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal()');
	return $c->sql(1, 'SELECT last_archived_time > last_failed_time FROM pg_stat_archiver') eq 't';
});
chain_is('continuous', '... and leaves no gap');

if ($ENV{MGREPL_LONG})
{
	open(my $gate, '>', "$dir/gate") or die "gate: $!";
	flock($gate, LOCK_EX) or die "gate: $!";
	$c->alter_system(1, archive_command => "flock $dir/gate $archiving");
	$c->sql(1, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal()');
	MgCluster::wait_for('the stall', sub {
		$c->sql(1, 'SELECT state FROM mgrepl.backup_chains WHERE is_self') eq 'stalled' }, 90);
	chain_is('stalled archive_stalled', 'so is a command that hangs');
	close $gate;
	chain_is('continuous', '... until it ends');
}

# ---- a time without archiving ----
my $spanning = $c->session(1);
$spanning->run(q{SELECT pg_backup_start('across the gap', true)});
$c->alter_system(1, archive_command => '/bin/true');
chain_is('off', 'archiving is turned off');
$c->sql(1, 'INSERT INTO t VALUES (1); SELECT pg_switch_wal(); INSERT INTO t VALUES (1)');
$c->alter_system(1, archive_command => $archiving);
chain_is('broken backup_needed', 'that breaks the chain');
$spanning->run('SELECT pg_backup_stop(false)');
$spanning->quit;
MgCluster::wait_for('the backup to be noticed', sub { last_backup() ne $first });
$c->node(1)->restart;
$c->wait_synced(1);
chain_is('broken backup_needed', 'neither a backup across the gap nor a restart mends it');
back_up_by_sql(1);
chain_is('continuous', 'the next backup does');

# ---- a state transfer ----
$c->sql(1, 'SELECT mgrepl.rebuild()');
$c->wait_log(1, qr/this server has new data/);
$c->wait_synced(1);
chain_is('broken backup_needed', 'a state transfer breaks the chain');
like(tool(2, 'doctor'), qr/^n1: it needs a new base backup: a state transfer/m, 'doctor says why');
is(MgHttp::get(1, '/health')->{status}, 200, 'the node serves meanwhile');
system_or_bail('pg_basebackup', at(1), qw(--checkpoint=fast --no-sync), "--pgdata=$dir/second");
chain_is('continuous', 'pg_basebackup starts a new one');

# ---- two archives ----
mkdir "$dir/n2" or die "$dir/n2: $!";
$c->alter_system(2, archive_command => qq{cp %p "$dir/n2/%f"});
$c->wait_sql(1, q{SELECT state FROM mgrepl.backup_chains WHERE node = 'n2'}, 'no_backup');
unlike(tool(1, 'doctor'), qr/only node that archives/, 'two archives are enough');

done_testing();
