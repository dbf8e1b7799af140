# The server that mgreplctl join prepares: closed to clients, removed after a failure, and usable
# whatever the cluster's superuser and access rules are.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgJoin qw(data port sockets options ends must start stop);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_cancels();

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
local @ENV{qw(PGUSER PGDATABASE PGPASSWORD)} = ('the boss', 'shop', 'secret');
delete local $ENV{PGDATA};

sub sql
{
	my ($name, @statements) = @_;
	return join '', run_command(
		[ qw(psql -XAtq -h), sockets(), '-p', port($name), map { ('-c', $_) } @statements ]);
}

sub token { my ($name) = @_; return must(qw(invite -q -h), sockets(), '-p', port('a'), $name) =~ s/\n//r; }
sub entries { my ($name) = @_; return join ' ', sort grep { !/^\./ } slurp_dir(data($name)); }

# Starts a join whose copy would take minutes, and returns when that has begun.
sub slow_join
{
	my (@command) = @_;
	my %job = (output => '');

	local $SIG{INT} = 'DEFAULT';
	$job{run} = IPC::Run::start([ 'mgreplctl', @command, '--max-rate=32k' ],
		'<', '/dev/null', '>&', \$job{output});
	MgCluster::wait_for('the copy', sub {
		$job{run}->pump_nb;
		return $job{output} =~ /^copying /m || !$job{run}->pumpable;
	});
	return \%job;
}

sub end_job
{
	my ($job, $signal) = @_;

	$job->{run}->signal($signal);
	$job->{run}->finish;
	return $? >> 8;
}

# Every login needs a password, and the superuser is not the owner of the files.
append_to_file("$dir/password", "secret\n");
must('init', options('a'), qw(--node-name=a --invite= --network=127.0.0.1/32 --database=shop),
	'--username=the boss', qw(-- --no-sync --wal-segsize=1 --auth-local=scram-sha-256),
	"--pwfile=$dir/password");
append_to_file(data('a') . '/readers.conf', "app\n");
append_to_file(data('a') . '/pg_hba.conf', "host all \@readers.conf 10.0.0.0/8 scram-sha-256\n");
mkdir "$dir/space" or BAIL_OUT("mkdir: $!");
is(sql('a', q{CREATE ROLE app LOGIN PASSWORD 'secret'}, 'CREATE TABLE t AS SELECT 1 AS id',
		'SET mgrepl.replicate = off', "CREATE TABLESPACE fast LOCATION '$dir/space'"),
	'', 'the first node has data');

# ---- failures ----
my @join = ('join', token('b'), options('b'), '--weight=0');
my @mapped = (@join, "--tablespace-mapping=$dir/space=$dir/space.b", '--', "--waldir=$dir/wal.b",
	'--no-sync');
delete local $ENV{PGPASSWORD};
ends([ @join, '-T', "$dir/space=/proc/space", qw(-- --no-sync) ], 5,
	qr{tablespace "fast": could not create directory "/proc/space".*--tablespace-mapping}s,
	'a tablespace that cannot be created is named');
is(entries('b'), 'pgsql_tmp.mgrepl_key', '... and only the key is left, which has used the token');

my $job = slow_join(@mapped);
{
	local @ENV{qw(PGUSER PGPASSWORD)} = qw(app secret);
	my $both = 'port=' . port('b') . ',' . port('a') . ' host=127.0.0.1,127.0.0.1';

	is(join('', run_command([ qw(psql -XAtc), 'SHOW mgrepl.node_name', $both ])),
		'a', 'during the copy, a host list leads to the next node');
}
ends([@mapped], 5, qr/another mgreplctl join/, 'a second command is refused');
is(end_job($job, 'INT'), 1, 'the command is interrupted') or diag($job->{output});
is(entries('b') . join('', glob "$dir/*.b"), 'pgsql_tmp.mgrepl_key', '... and removes the server');

end_job(slow_join(@mapped), 'KILL');
stop('b');
ends([@mapped], 0, qr/node "b" is SYNCED/, 'after a crash of the machine, the same command succeeds');

# ---- the result ----
local $ENV{PGPASSWORD} = 'secret';
is(sql('b', 'TABLE t', q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'fast'}),
	"1\n$dir/space.b", 'the node has the rows, and the tablespace where it was told');
is(readlink(data('b') . '/pg_wal'), "$dir/wal.b", '... and so is its WAL');
is(slurp_file(data('b') . "/$_"), slurp_file(data('a') . "/$_"), "... and the donor's $_")
  for qw(pg_hba.conf pg_ident.conf readers.conf);
is(join(' ', glob data('b') . '/pgsql_tmp.mgrepl_kept*'), '', '... and keeps no old data');

# A command that was killed at its end has left its lines, and the token's login is gone by now.
MgCluster::wait_for('the login to end',
	sub { sql('a', q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'}) eq '0' });
append_to_file(data('b') . '/pg_hba.conf',
	qq{local all "the boss" peer # until mgreplctl join has finished\n});
ends([@mapped], 0, qr/^node "b" is SYNCED/, 'a repeated command finds the node SYNCED');
unlike(slurp_file(data('b') . '/pg_hba.conf'), qr/until mgreplctl/, '... and removes its lines');

# ---- a dump, as for a later major version, and no start ----
append_to_file("$dir/token", token('c'));
ends([ 'join', "--token=$dir/token", options('c'), qw(--set=mgrepl.sst_method=dump -- --no-sync) ],
	0, qr/as a dump.*is ready in/s, 'a dump is loaded');
ok(!-e data('c') . '/postmaster.pid', '... and without --start, the server stops');
is(sql('a', q{SELECT count(*) FROM mgrepl.member_health WHERE name = 'c'}), 0,
	'... before it has a vote');
start('c');
ok(MgCluster::wait_for('node c', sub { sql('c', 'TABLE t') eq '1' }), 'it joins at its start');
is(slurp_file(data('c') . '/pg_hba.conf'), slurp_file(data('a') . '/pg_hba.conf'),
	"... with the donor's rules");

# ---- a standby ----
mkdir "$dir/standby" or BAIL_OUT("mkdir: $!");
append_to_file("$dir/standby/standby.signal", '');
ends([ 'join', token('d'), "--pgdata=$dir/standby" ], 5, qr/holds a standby.*streaming replication/s,
	'a standby is pointed to the migration');

done_testing();
