# mgreplctl upgrade: its checks, interruptions, the state that it carries over, and Debian's layout.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgMajor qw(place port start finish ends sql everywhere create_cluster upgrade);
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;

plan skip_all => 'for make test-major-upgrade' if !$ENV{MG_EARLIER_POSTGRESQL};
plan skip_all => 'needs a mount namespace' if !$ENV{MG_INSIDE};

my ($old, $new) = map { MgMajor::major_of($_) } $MgMajor::old_bindir, $MgMajor::new_bindir;
mkdir place($_) or BAIL_OUT("$_: $!") for qw(bin lib etc space);
my ($removed, $value) = MgMajor::removed_setting();

# Node c is a Debian cluster.  The mount is visible only to this test.
if ($MgMajor::new_bindir ne "/usr/lib/postgresql/$new/bin")
{
	symlink "$MgMajor::old_bindir/..", place("lib/$old");
	symlink "$MgMajor::new_bindir/..", place("lib/$new");
	ends(start('mount', '--bind', place('lib'), '/usr/lib/postgresql'), 0, qr/^/, 'both versions');
}
ends(start('pg_createcluster', $old, 'main', '-d', place('c'), '-l', place('c.log'), '-p', port('c'),
		'-s', place('bin'), '-o', 'ssl=off', '-o', 'external_pid_file=' . place("$old-main.pid"),
		qw(--locale=C -- -N -A trust)), 0, qr/main/, 'pg_createcluster');
system 'find', place('c'), qw(-mindepth 1 -delete);
create_cluster('mgrepl.drain_grace=0', 'wal_level=logical', 'max_slot_wal_keep_size=1GB',
	'mgrepl.suspect_timeout=10s');

# mgreplctl runs programs through env.  This one signals it after the program that matches.
append_to_file(place('bin/env'), <<'SH');
#!/bin/sh
/usr/bin/env "$@" || exit
case "$*" in $MG_AFTER) kill -$MG_SIGNAL $MG_PID; exec tail --pid=$MG_PID -f /dev/null ;; esac
SH
chmod 0755, place('bin/env');

sub interrupted
{
	my ($node, $signal, $after) = @_;
	local @ENV{qw(PATH MG_SIGNAL MG_AFTER)} = (place('bin') . ":$ENV{PATH}", $signal, $after);
	return start('sh', '-c', 'MG_PID=$$ exec "$@"', 'sh', upgrade($node));
}

sub cannot_start
{
	my ($bindir) = @_;
	ends(start("$bindir/postgres", '-D', place('a')), 2, qr/pg_control/, '... no server starts');
	return;
}

sql('a', $_, 'CREATE TYPE mood AS ENUM ()', 'CREATE TABLE t (id serial PRIMARY KEY, v int NOT NULL, w int NOT NULL DEFAULT 0)',
	'INSERT INTO t (v) VALUES (0)', 'CREATE TABLE audit (tag text)',
	q{CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit VALUES (tg_tag); END'},
	q{CREATE EVENT TRIGGER audit ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION audit()})
  for qw(shop crm);
sql('a', 'shop', 'SET mgrepl.replicate = off', q{CREATE TABLESPACE space LOCATION '} . place('space') . q{'},
	'CREATE SCHEMA own', 'CREATE INDEX own ON t (v) TABLESPACE space');

# Background verification finds the index that only node a has.
MgLogs::expect(qr/verification of table "public\.t" at seqno \d+: definition differs on a$/);
sql('a', 'shop', 'SELECT mgrepl.enable_commit_tokens()', q{SELECT mgrepl.set('work_mem', '7MB')},
	q{CREATE DATABASE "it's a=b"}, q{ALTER DATABASE "it's a=b" SET default_transaction_read_only = on});
my $token = sql('a', 'shop', 'BEGIN', 'INSERT INTO t (v) VALUES (0)', 'SELECT mgrepl.commit_token()', 'COMMIT');
my @kept = ('TABLE mgrepl.local_changes', q{SELECT 'mood'::regtype::oid}, "SELECT mgrepl.commit_status('$token')",
	'TABLE mgrepl.databases', 'SELECT evtevent FROM pg_event_trigger', 'TABLE audit');
my $kept = sql('a', 'shop', @kept);
my $version = q{SELECT current_setting('server_version_num')::int / 10000, current_setting('mgrepl.drain')};

# ---- checks ----
my $started = sql('a', 'shop', 'SELECT pg_postmaster_start_time()');
ends(start(upgrade('a', '--new-bindir=' . place('bin'))), 2, qr/does not contain/, 'a wrong directory');
ends(start(upgrade('a', '--undo')), 5, qr/no interrupted upgrade/, 'nothing to undo');
for my $case (
	[ q{SELECT pg_create_physical_replication_slot('s')}, q{SELECT pg_drop_replication_slot('s')}, qr/"s" would be lost/ ],
	[ "ALTER SYSTEM SET $removed = $value", "ALTER SYSTEM RESET $removed", qr/$removed/ ],
	[ "CREATE PROCEDURE p() SET $removed = $value LANGUAGE sql AS ''", 'DROP PROCEDURE p', qr/$removed.*cannot restore/s ],
  )
{
	sql('a', 'crm', $case->[0]);
	ends(start(upgrade('a', '--check')), 5, $case->[2], "--check finds $case->[0]");
	sql('a', 'crm', $case->[1]);
}
symlink "$MgMajor::old_bindir/../lib/auto_explain.so", place('old_only.so');
my $libraries = 'ALTER SYSTEM SET shared_preload_libraries = mgrepl';
sql('a', 'crm', "$libraries, '" . place('old_only') . q{'}, 'SELECT pg_reload_conf()');
ends(start(upgrade('a', '--check')), 5, qr/old_only/, '--check tests the libraries of the next start');
sql('a', 'crm', $libraries, 'SELECT pg_reload_conf()');
my @local = ('a', 'shop', 'SET mgrepl.replicate = off', 'SET allow_system_table_mods = on');
sql(@local, 'CREATE DATABASE dropped_6_x OID 6');
ends(start(upgrade('a', '--check')), 5, qr/"dropped_6_x" has an OID/, '... and a database that was set aside');
sql(@local, 'DROP DATABASE dropped_6_x');
ends(start(upgrade('a', '--check')), 0, qr/can be upgraded/, '--check');
is(sql('a', 'shop', 'SELECT pg_postmaster_start_time()'), $started, '... the server has not stopped');

# ---- undo ----
ends(interrupted('a', 'KILL', '*pg_upgrade *--jobs*'), 137, qr/^/, 'killed after pg_upgrade');
cannot_start($MgMajor::old_bindir);
sql('b', 'crm', 'INSERT INTO t (v) VALUES (1)');
ends(start(upgrade('a', '--undo')), 0, qr/SYNCED/, '--undo');
is(sql('a', 'crm', $version, 'SELECT sum(v) FROM t'), "$old|off\n1", '... the old version serves');
ends(interrupted('a', 'INT', '*pg_ctl start*config_file*'), 1, qr/returning to.*SYNCED/s, 'SIGINT undoes');

# ---- resume ----
ends(interrupted('a', 'KILL', '*pg_ctl start*config_file*'), 137, qr/^/, 'killed before pg_upgrade');
ends(interrupted('a', 'KILL', '*pg_ctl start*shared_preload*'), 137, qr/^/, 'killed before capture is restored');
ends(start(upgrade('a', '--undo')), 5, qr/no longer be undone/, '... too late to undo');
rename place('a/pg_wal'), place('wal') or BAIL_OUT("rename: $!");
symlink place('wal'), place('a/pg_wal');
ends(interrupted('a', 'KILL', '* cp *'), 137, qr/^/, 'killed while files are replaced');
cannot_start($MgMajor::new_bindir);
sql('b', 'crm', 'INSERT INTO t (v) VALUES (1)');
ends(start(upgrade('a')), 0, qr/node "\w+" runs PostgreSQL $new;/, 'resumed');
is(sql('a', 'shop', @kept, 'SHOW work_mem'), "$kept\n7MB", 'local changes, OIDs, tokens and settings are kept');
like(join(' ', glob place('{space/*,a/*upgrade*}')), qr{^\S+/PG_${new}_\d+$}, 'no old files remain');
ok(-l place('a/pg_wal'), 'the WAL stays in its place');
is(sql('a', 'crm', q{SELECT count(*) FROM pg_stats WHERE tablename = 't'}), 3, 'tables have statistics');
ends(start(upgrade('a')), 0, qr/already/, 'another run does nothing');
sql('a', 'shop', 'SET mgrepl.replicate = off', 'DROP SCHEMA own', 'DROP INDEX own', 'DROP TABLESPACE space');

# ---- DDL between two upgrades, and a cluster slot ----
sql('b', 'crm', map { "ALTER TABLE t RENAME $_" } 'v TO x', 'w TO v', 'x TO w');
sql('b', 'shop', 'ALTER TABLE t RENAME v TO x');
sql('a', 'crm', q{SELECT pg_create_logical_replication_slot('cluster_s', 'test_decoding')},
	'INSERT INTO t (w) VALUES (77)');
my $job = start(upgrade('b'));
$job->{run}->pump until $job->{out} =~ /waiting for the consumer/;
ends(start(upgrade('b')), 5, qr/another upgrade/, 'one command at a time');
my $consumer = start(qw(pg_recvlogical -h 127.0.0.1 -d crm -S cluster_s --start -s 1 -F 1 -p), port('a'), '-f', place('changes'));
ends($job, 0, qr/node "b" runs/, 'the upgrade ends when the copy of a slot is complete');
$consumer->{run}->kill_kill;
like(slurp_file(place('changes')), qr/:77/, '... and the consumer has its row');
MgCluster::wait_for('the slot', sub { eval { sql('a', 'crm', q{SELECT 1, pg_drop_replication_slot('cluster_s')}) } });

# ---- Debian ----
mkdir place($_) for "etc/$new", "etc/$new/main";
ends(start(upgrade('c')), 5, qr/pg_dropcluster/, 'a Debian cluster is in the way');
rmdir place($_) for "etc/$new/main", "etc/$new";
ends(interrupted('c', 'KILL', '* sync *'), 137, qr/moving the configuration/, 'killed after the configuration has moved');
ends(start(qw(mgreplctl upgrade), "--new-bindir=/usr/lib/postgresql/$new/bin"), 0, qr/node "c" runs/, 'resumed');
ends(start(qw(pg_lsclusters -h)), 0, qr/\A$new +main +\d+ online.*\z/, 'pg_lsclusters shows one cluster');
ok(-e place("$new-main.pid"), '... with the PID file that systemd expects');
like(slurp_file(place("etc/$new/main/postgresql.conf")), qr{^cluster_name = '$new/main'}m, '... and its new name');

# ---- the result ----
is(everywhere('shop', $version), "$new|off $new|off $new|off", 'all nodes serve');
everywhere('shop', 'INSERT INTO t (x) VALUES (5)');
everywhere('crm', 'INSERT INTO t (w) VALUES (5)');
is(everywhere('shop', 'SELECT count(*) FROM t') . ' ' . everywhere('crm', 'SELECT count(*) FROM t'),
	'5 5 5 7 7 7', 'writes of each node are replicated in both databases');
for my $database ($new >= 18 ? qw(shop crm) : ())
{
	sql('b', $database, 'ALTER TABLE t DROP CONSTRAINT t_v_not_null');
	is(everywhere($database, q{SELECT attnotnull FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum = 2}),
		'f f f', "$database: NOT NULL constraints have the same names");
}
my %timelines = map { $_ => 1 } split ' ', everywhere('shop', 'SELECT timeline_id FROM pg_control_checkpoint()');
is(scalar keys %timelines, 3, 'each node has its own timeline');
ends(start(qw(mgreplctl check -h 127.0.0.1 -p), port('a')), 0, qr/./, 'the nodes are equal');

done_testing();
