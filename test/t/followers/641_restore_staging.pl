# mgreplctl restore --staging makes a writable copy that cannot reach its original.  The
# isolation of any other copy ends when the operator makes it a member.

use strict;
use warnings;

use MgCluster;
use MgJoin qw(data port sockets options ends must sql try_sql start stop invite init);
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};
my @at_a = ('-h', sockets(), '-p', port('a'));
my $original = 'host=' . sockets() . ' port=' . port('a');

mkdir "$dir/archive" or BAIL_OUT("archive: $!");
mkdir "$dir/space" or BAIL_OUT("space: $!");

# The worker of pg_prewarm stands for a scheduler of jobs.
init('a', '--set=archive_mode=on', "--set=archive_command=cp %p $dir/archive/%f",
	'--set=shared_preload_libraries=mgrepl,pg_prewarm', "--set=external_pid_file=$dir/a.pid",
	"--set=recovery_end_command=touch $dir/touched");

# As on Debian, the settings are in a file that a backup does not contain.
append_to_file("$dir/outside.conf", "statement_timeout = '11min'\napp.motto = 'it''s a \\\\ b'\n");
append_to_file(data('a') . '/postgresql.conf', "include '$dir/outside.conf'\n");
sql('a', 'SELECT pg_reload_conf()');
MgCluster::wait_for('the saved settings', sub { slurp_file(data('a') . '/mgrepl.configuration') =~ /motto/ });
must('backup', @at_a, "--target=$dir/backup", qw(-- --no-sync));
unlink map { "$dir/backup/$_" } qw(postgresql.conf pg_hba.conf pg_ident.conf);

must(qw(config set -d postgres), @at_a, qw(shared_buffers 20MB));
sql('a', 'CREATE DATABASE other', '\c other', 'CREATE EXTENSION postgres_fdw',
	"CREATE SERVER back FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '${\ sockets()}', port '${\ port('a')}', dbname 'postgres')",
	'CREATE USER MAPPING FOR PUBLIC SERVER back', 'CREATE FOREIGN TABLE t (id int) SERVER back',
	'CREATE EXTENSION dblink', 'CREATE EXTENSION file_fdw',
	'CREATE SERVER files FOREIGN DATA WRAPPER file_fdw',
	"CREATE FOREIGN TABLE program (line text) SERVER files OPTIONS (program 'touch $dir/touched')",
	'SET log_min_messages = error',
	"CREATE SUBSCRIPTION feed CONNECTION '$original' PUBLICATION p WITH (connect = false)");
is(sql('a', '\c other', $rows), 1, 'the foreign table of the original works');
sql('a', 'CREATE DATABASE "Closed one"', '\c "Closed one"', 'CREATE EXTENSION postgres_fdw',
	"CREATE SERVER back FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '${\ sockets()}')",
	'SET log_min_messages = error',
	"CREATE SUBSCRIPTION hidden CONNECTION '$original' PUBLICATION p WITH (connect = false)");
sql('a', 'ALTER DATABASE "Closed one" ALLOW_CONNECTIONS false');
must('join', invite('a', 'b'), options('b'), qw(-- --no-sync));
sql('a', 'INSERT INTO t VALUES (2)');
sql('a', 'SET mgrepl.replicate = off', "CREATE TABLESPACE late LOCATION '$dir/space'");
my $pid = slurp_file("$dir/a.pid");

ends([ qw(restore --staging), "--backup=$dir/backup", "--archive=$dir/archive", "--source=$original",
		options('staging') ],
	0, qr/separate cluster that accepts writes/, 'restore --staging succeeds');
like(sql('staging', q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'late'}),
	qr{^\Q${\ data('staging')}\E/}, 'a tablespace that is newer than the backup is inside the copy');
is(slurp_file("$dir/a.pid"), $pid, "the original's PID file is unchanged");
is(sql('staging', 'SHOW statement_timeout', 'SHOW app.motto'), "11min\nit's a \\ b",
	'the copy has the settings from outside the data directory');

sql('staging', 'INSERT INTO t VALUES (3)');
sql('a', 'INSERT INTO t VALUES (4)');
stop('staging', 'fast');
start('staging');
MgCluster::wait_for('the copy', sub { (try_sql('staging', $rows))[0] });
is(sql('staging', $rows) . '|' . sql('b', $rows), '1 2 3|1 2 4', 'both clusters accept writes, also after a restart');
is(sql('staging', map { "SHOW $_" } qw(archive_mode archive_command restore_command shared_buffers)),
	"off\n(disabled)\n\n16MB", "the copy has no archive, and the cluster's settings do not override its own");
is(sql('staging', 'SELECT subname, subenabled, subslotname, subconninfo FROM pg_subscription ORDER BY 1'),
	"feed|f||host=/nonexistent password=none\nhidden|f||host=/nonexistent password=none",
	'its subscriptions have no source, also in a database that accepts no connections');
is(sql('staging', 'SELECT datname FROM pg_database WHERE NOT datallowconn ORDER BY 1'),
	"Closed one\ntemplate0", '... which is still closed');
is(sql('staging', 'ALTER DATABASE "Closed one" ALLOW_CONNECTIONS true', '\c "Closed one"',
		'SELECT srvoptions FROM pg_foreign_server'),
	'{host=/nonexistent}', '... and whose foreign server has lost its address');
like((try_sql('staging', '\c other', $_))[1], qr/in an isolated copy.*mgrepl.isolation_allows/s,
	"it refuses $_") for $rows, 'TABLE program', "SELECT dblink_connect('$original')";
is(sql('staging', '\c other', q{SELECT is_updatable FROM information_schema.columns
	WHERE table_name = 'program'}), 'NO', '... but describes its foreign tables');
ok(!-e "$dir/touched", 'it has run no inherited command');

# The worker writes this file when it ends.
my $prewarmed = data('staging') . '/autoprewarm.blocks';
ok(!-e $prewarmed, 'the worker of another extension has not run');
sql('staging', 'ALTER SYSTEM SET mgrepl.isolation_allows = file_fdw, pg_prewarm',
	'ALTER SYSTEM SET pg_prewarm.autoprewarm_interval = 1');
stop('staging', 'fast');
start('staging');
MgCluster::wait_for('the allowed worker', sub { -e $prewarmed });
MgCluster::wait_for('the copy', sub { (try_sql('staging', $rows))[0] });
sql('staging', '\c other', 'TABLE program');
ok(-e "$dir/touched", 'the operator can allow a library');
is(sql('staging', q{SELECT string_agg(name, ' ') FROM mgrepl.known_keys()}), 'staging', "it knows no key of the original's");
isnt(slurp_file(data('staging') . '/mgrepl.pgpass'), slurp_file(data('a') . '/mgrepl.pgpass'),
	'it has its own transfer password');
isnt(sql('staging', 'SELECT system_identifier FROM pg_control_system()'),
	sql('a', 'SELECT system_identifier FROM pg_control_system()'), '... and its own system identifier');

ends([ qw(restore --in-place), '--pgdata=' . data('staging'), "--backup=$dir/backup", "--archive=$dir/archive" ],
	5, qr/belongs to another cluster/, 'a restore in place of the copy does not close the original');
sql('staging', 'SET mgrepl.replicate = off', 'DROP TABLESPACE late');
must('join', invite('staging', 'second'), options('second'), qw(-- --no-sync));
is(sql('second', $rows), '1 2 3', 'a node can join the copy');
stop($_) for qw(second staging);

# ---- other copies become members ----

sub restore_isolated_copy
{
	my ($name) = @_;

	must('restore', "--backup=$dir/backup", "--archive=$dir/archive", "--source=$original",
		options($name), "--set=mgrepl.node_name=$name", '--set=pg_prewarm.autoprewarm_interval=1');
	return like((try_sql($name, '\c other', 'SET mgrepl.dirty_reads = on', 'TABLE program'))[1],
		qr/in an isolated copy/, "copy $name is isolated");
}

sub leaves_isolation
{
	my ($name, $cause) = @_;
	my $blocks = data($name) . '/autoprewarm.blocks';

	unlink "$dir/touched", $blocks;
	MgCluster::wait_for('the foreign table',
		sub { try_sql($name, '\c other', 'TABLE program'); -e "$dir/touched" });
	stop($name, 'fast');
	start($name);
	ok(MgCluster::wait_for('the worker', sub { -e $blocks }),
		"after $cause, it uses foreign servers, and runs all workers");
	is(sql($name, 'SHOW archive_mode'), 'off', "... but does not write to the original's archive");
	return;
}

sql('a', 'SET mgrepl.replicate = off', 'DROP TABLESPACE late');
restore_isolated_copy($_) for qw(joined forced);
sql('joined', "SELECT mgrepl.join('${\ invite('a', 'joined')}')");
leaves_isolation('joined', 'a join');
stop($_) for qw(a b joined);
sql('forced', 'SELECT mgrepl.bootstrap(force => true)');
leaves_isolation('forced', 'a forced bootstrap');

done_testing();
