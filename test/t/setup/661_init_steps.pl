# Each step of mgreplctl init gets a failure and an interruption.  A running server then serves, and
# the same command succeeds.  MGREPL_LONG tries all steps, also for a stopped and for a new server.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use MgSeed;
use MgSteps;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgSeed::init();
MgLogs::expect_cancels();

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir);
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local $ENV{PGUSER};
local @ENV{qw(PGHOST PGPORT)} = ($sockets, $port);

sub crash
{
	system(qw(pg_ctl -s -m immediate stop -D), "$dir/a") if $dir && -e "$dir/a/postmaster.pid";
	return;
}

END
{
	local $?;
	crash();
}

sub sql
{
	my ($database, @statements) = @_;
	return join '', run_command([ qw(psql -XAtq -d), $database, map { ('-c', $_) } @statements ]);
}

sub start
{
	my ($name) = @_;
	return system_or_bail(qw(pg_ctl -s start -D), "$dir/$name", '-l', "$dir/log", '-o', '-c work_mem=7MB');
}

# The server has no checksums and no certificate, so that init takes all its steps.
system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1), "$dir/original");
append_to_file("$dir/original/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
fsync = off
shared_buffers = 16MB
max_connections = 20
});
start('original');
sql('postgres', 'CREATE TABLE t AS SELECT 1 AS id');
system_or_bail(qw(pg_ctl -s stop -D), "$dir/original");

my @init = ('mgreplctl', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=b', '--database=main',
	"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32');

sub prepare_new
{
	crash();
	rmtree("$dir/a");
	return (@init, "--server-port=$port", "--set=unix_socket_directories=$sockets", '--set=fsync=off',
		'--set=shared_buffers=16MB', qw(-- --no-sync --wal-segsize=1));
}

sub prepare_stopped
{
	crash();
	rmtree("$dir/a");
	system_or_bail(qw(cp -a), "$dir/original", "$dir/a");
	return @init;
}

sub prepare_running
{
	prepare_stopped();
	start('a');
	return @init;
}

sub serves
{
	return is(sql('postgres', 'CREATE TABLE u AS TABLE t', 'UPDATE t SET id = id + 1 RETURNING id > 1',
			'DROP TABLE u', 'SHOW work_mem'),
		"t\n7MB", 'the server serves, with the options of its start');
}

sub is_node
{
	my ($output) = @_;

	like($output, qr/ join --token=- --start\n.*\n  mgrepl3:\S+$/m, 'init prints the command for the next node');
	return is(sql('main', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'},
			q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'}),
		"SYNCED\n1", 'the node is SYNCED, and has one login for a token');
}

sub is_refused
{
	my ($what, @options) = @_;
	return like(MgCluster::tool('', @init[ 1 .. $#init ], @options)->{err}, qr/already belongs to a cluster/,
		"init refuses $what");
}

sub after_failure
{
	my ($output) = @_;

	is_refused('to continue with other options', '--node-name=other') if $output =~ /The cluster exists/;
	return serves();
}

sub after_success
{
	my ($output) = @_;

	is_node($output);
	is_refused('another repetition');
	return serves();
}

MgSteps::check(prepare => \&prepare_running, after_failure => \&after_failure,
	after_success => \&after_success, sample => 2, always => [qr/^fail at statement .*CREATE ROLE/]);

if ($ENV{MGREPL_LONG})
{
	MgSteps::check(prepare => $_, after_failure => sub { }, after_success => \&is_node)
	  for \&prepare_stopped, \&prepare_new;
}

done_testing();
