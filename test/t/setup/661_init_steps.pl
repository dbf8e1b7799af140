# Each step of mgreplctl init on a running server gets a failure and an interruption.  The server
# then serves, and the same command succeeds.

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
	local $? = $?;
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

sub prepare
{
	crash();
	rmtree("$dir/a");
	system_or_bail(qw(cp -a), "$dir/original", "$dir/a");
	start('a');
	return ('mgreplctl', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=b', '--database=main',
		"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32');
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

	serves();
	like($output, qr/ join \S+$/m, 'init prints the command for the next node');
	return is(sql('main', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'},
			q{SELECT count(*) FROM pg_roles WHERE rolname ^@ 'mgrepl_join_'}),
		"SYNCED\n1", 'the node is SYNCED, and has one login for a token');
}

MgSteps::check(prepare => \&prepare, after_failure => \&serves, after_success => \&is_node,
	sample => 1);

done_testing();
