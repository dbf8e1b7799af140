# mgreplctl init derives mgrepl.prepared_transactions from the server's max_prepared_transactions.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir);
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local $ENV{PGUSER};
local @ENV{qw(PGHOST PGPORT)} = ($sockets, $port);

END
{
	local $?;
	system(qw(pg_ctl -s -m immediate stop -D), "$dir/a") if $dir && -e "$dir/a/postmaster.pid";
}

# Restarts the server with these lines in postgresql.auto.conf, and this command line.
sub restart
{
	my ($lines, $options) = @_;
	system_or_bail(qw(pg_ctl -s stop -D), "$dir/a") if -e "$dir/a/postmaster.pid";
	truncate("$dir/a/postgresql.auto.conf", 0) or BAIL_OUT("postgresql.auto.conf: $!");
	append_to_file("$dir/a/postgresql.auto.conf", "$lines\n");
	return system_or_bail(qw(pg_ctl -s start -D), "$dir/a", '-l', "$dir/log", $options ? ('-o', $options) : ());
}

sub init
{
	my (@options) = @_;
	return MgCluster::tool('', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=',
		"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32', @options);
}

sub planned
{
	my (@options) = @_;
	my $r = init('--dry-run', @options);
	return $r->{out} =~ /set mgrepl.prepared_transactions = '(\w+)'/ ? $1 : "$r->{out}$r->{err}";
}

system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1 --data-checksums), "$dir/a");
append_to_file("$dir/a/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
fsync = off
shared_buffers = 16MB
max_connections = 20
});
my $preload = "shared_preload_libraries = 'mgrepl'\nmgrepl.listen_address = '127.0.0.1:$group_port'\n";

restart('');
is(planned(), 'off', 'by default, a server forbids PREPARE TRANSACTION');
is(planned('--set=max_prepared_transactions=5'), 'on', '--set can raise max_prepared_transactions');
is(planned('--set=mgrepl.prepared_transactions=on'), 'on', '... or decide');
restart('', '-c max_prepared_transactions=5');
is(planned(), 'on', 'the command line counts');
restart("${preload}max_prepared_transactions = 5");
is(planned(), 'on', 'so do the files, also after the library has overridden the value');
restart("${preload}max_prepared_transactions = 5\nmgrepl.prepared_transactions = off");
is(planned(), 'off', 'the result of an earlier run is kept');
restart($preload);
is(planned(), 'off', 'the value that the library has raised does not count');

my $r = init();
is($r->{exit}, 0, 'init succeeds') or diag($r->{err});
like((run_command([ qw(psql -X -d postgres -c), q{BEGIN; PREPARE TRANSACTION 'x'} ]))[1],
	qr/prepared transactions are disabled/, '... and the cluster refuses the statement');

done_testing();
