# After a failed or interrupted mgreplctl init, an existing server serves, and init can be repeated.
# The server was started with a relative path, and the next node's parent directory is read-only.

use strict;
use warnings;

use IPC::Run;
use IO::Socket::INET;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $group_port, $port_b, $group_port_b) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 4;

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local $ENV{PGUSER};
local @ENV{qw(PGHOST PGPORT PGDATABASE HOME)} = ($sockets, $port, 'postgres', $dir);

END
{
	local $?;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid $dir/volume/*/postmaster.pid" : ();
	chmod 0700, "$dir/volume" if $dir;
}

sub start
{
	my (@command) = @_;
	my %job = (output => '');
	$job{process} = IPC::Run::start(\@command, '<', '/dev/null', '>&', \$job{output},
		IPC::Run::timeout(MgCluster::limit_s(120)));
	return \%job;
}

sub finish
{
	my ($job) = @_;
	$job->{process}->finish;
	return ($? >> 8) . ": $job->{output}";
}

sub prints
{
	my ($job, $pattern) = @_;
	return MgCluster::wait_for("$pattern", sub { $job->{process}->pump_nb; $job->{output} =~ $pattern });
}

sub sql
{
	my (@statements) = @_;
	return finish(start(qw(psql -XAtq -v ON_ERROR_STOP=1), map { ('-c', $_) } @statements)) =~ s/\s+\z//r;
}

sub waits_for
{
	my ($event, $count) = @_;
	return MgCluster::wait_for("$count waits for $event",
		sub { sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = '$event'") eq "0: $count" });
}

sub serves
{
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(sql('INSERT INTO a VALUES (1)', 'SELECT count(*) > 0 FROM a', 'SHOW work_mem'),
		"0: t\n7MB", '... and the server serves, with the options of its start');
}

my @init = ('mgreplctl', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=b', '--keep-checksums-off',
	"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32');

system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1), "$dir/a");
append_to_file("$dir/a/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
listen_addresses = '127.0.0.1'
fsync = off
shared_buffers = 16MB
max_prepared_transactions = 5
});
system_or_bail('env', '-C', $dir, qw(pg_ctl -s -D a -l log -o), '-c work_mem=7MB', 'start');
sql('CREATE TABLE a (id int)', 'CREATE TABLE b (id int)');

# ---- obstacles that are found before the restart ----
my $started = sql('SELECT pg_postmaster_start_time()');
like(finish(start(@init, '--listen-address=192.0.2.1')), qr/^5: .*cannot listen on 192.0.2.1/s,
	'init refuses an address that the machine lacks');
{
	my $other = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$group_port", Listen => 1, ReuseAddr => 1);
	like(finish(start(@init)), qr/^5: .*cannot listen.*in use/s, 'and a port that is in use');
}
sql('BEGIN', q{PREPARE TRANSACTION 'x'});
like(finish(start(@init)), qr/^5: .*has prepared transactions/s, 'and a prepared transaction');
sql(q{ROLLBACK PREPARED 'x'});
is(sql('SELECT pg_postmaster_start_time()'), $started, 'the server has not restarted');

# ---- a server that starts, but cannot serve ----
like(finish(start(@init, "--set=mgrepl.key_file=$dir/missing/key")),
	qr/^1: .*running with its previous settings/s, 'init undoes settings with which the provider fails');
serves();

# ---- an interruption during the shutdown ----
my $frozen = start(qw(psql -Xc), 'SELECT pg_sleep(600)');
waits_for('PgSleep', 1);
my ($pid) = sql(q{SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) =~ /(\d+)$/;
kill 'STOP', $pid;
my $job = start(@init);
MgCluster::wait_for('the shutdown', sub { slurp_file("$dir/a/postmaster.pid") =~ /^stopping/m });
$job->{process}->signal('INT');
prints($job, qr/interrupted/);
kill 'CONT', $pid;
finish($frozen);
like(finish($job), qr/^1: .*running with its previous settings/s, 'init starts the server that it has stopped');
serves();

# ---- a transaction that stays open ----
# The event trigger delays CREATE EXTENSION until the test has begun that transaction.
sql(q{CREATE FUNCTION gate() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
		WHILE NOT EXISTS (SELECT FROM pg_prepared_xacts UNION SELECT FROM public.b) LOOP
			PERFORM pg_sleep(0.05);
		END LOOP;
	END $$},
	q{CREATE EVENT TRIGGER gate ON ddl_command_start WHEN TAG IN ('CREATE EXTENSION') EXECUTE FUNCTION gate()});
$job = start(@init);
prints($job, qr/starting the server/);
waits_for('PgSleep', 1);
$job->{process}->signal('INT');
like(finish($job), qr/^1: .*canceling statement.*interrupted/s, 'SIGINT cancels the statement of init');
serves();

$job = start(@init);
prints($job, qr/starting the server/);
waits_for('PgSleep', 1);
sql('BEGIN', 'INSERT INTO b VALUES (1)', q{PREPARE TRANSACTION 'x'});
ok(prints($job, qr/waiting for a prepared transaction/), 'init says what it waits for');
serves();
sql(q{COMMIT PREPARED 'x'});
my $output = finish($job);
like($output, qr/^0: .*is SYNCED/s, 'init continues when the transaction has ended');

# ---- a command that a signal ends ----
my $holder = start(qw(psql -Xc), 'BEGIN; LOCK mgrepl_admission.nodes; SELECT pg_sleep(600)');
waits_for('PgSleep', 1);
$job = start(qw(mgreplctl invite c));
waits_for('relation', 1);
$job->{process}->signal('TERM');
finish($job);
ok(waits_for('relation', 0), 'a terminated command leaves no statement behind');
sql(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
finish($holder);

# ---- join into a mount point ----
mkdir $_, 0700 or BAIL_OUT("$_: $!") for "$dir/volume", "$dir/volume/b";
chmod 0500, "$dir/volume";
my ($token) = $output =~ /(mgrepl\d:\S+)/x;
{
	local $ENV{PGPASSWORD} = 'unrelated';
	like(finish(start('mgreplctl', 'join', $token, "--pgdata=$dir/volume/b", "--server-port=$port_b",
				"--listen-address=127.0.0.1:$group_port_b", '--', '--no-sync')),
		qr/^0: .*node "b" is SYNCED/s, 'join needs no privileges on the parent directory');
}
is_deeply([ glob "$dir/.mgrepl*" ], [], '... and leaves no key behind');
is(sql("\\connect postgres - - $port_b", 'CREATE TEMP TABLE env (line text)',
		q{COPY env FROM PROGRAM 'printenv PGPASSWORD PGPORT || true'}, 'TABLE env'),
	"0: $port", "the new server has inherited the command's port, but not its password");

done_testing();
