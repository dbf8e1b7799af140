# A new cluster derives mgrepl.prepared_transactions from its server's max_prepared_transactions.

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

system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1 --data-checksums), "$dir/a");
append_to_file("$dir/a/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
fsync = off
shared_buffers = 16MB
max_connections = 20
});
system_or_bail(qw(pg_ctl -s start -D), "$dir/a", '-l', "$dir/log");

my $r = MgCluster::tool('', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=',
	"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32');
is($r->{exit}, 0, 'init succeeds') or diag($r->{err});
like((run_command([ qw(psql -X -d postgres -c), q{BEGIN; PREPARE TRANSACTION 'x'} ]))[1],
	qr/prepared transactions are disabled/, '... and the cluster refuses the statement');

my $name = 'mgrepl.prepared_transactions';
my $c = MgCluster->new(nodes => 1, prepared_transactions => '', conf => "max_prepared_transactions = 5\n");
is($c->sql(1, "SHOW $name"), 'on', 'a server that allowed the statement still does');
$c->sql(1, "SELECT mgrepl.set('$name', 'off')");
$c->wait_sql(1, "SHOW $name", 'off');
$c->sql(1, "SELECT mgrepl.reset('$name')");
ok($c->wait_sql(1, "SHOW $name", 'on'), '... also after a change and a reset');

done_testing();
