# A server with only the three settings joins a cluster that mgreplctl init of 1.7 has created and
# that still runs that release.  Its mgrepl.invite() creates no login, so mgreplctl adds it.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_outage();

my $old = MgRelease->new('1.7');
my ($first, $second) = map { PostgreSQL::Test::Cluster->new($_) } qw(first second);
my ($port_1, $port_2) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
my ($bindir) = run_command([qw(pg_config --bindir)]);
local $ENV{PG_CLUSTER_CONF_ROOT} = PostgreSQL::Test::Utils::tempdir;

for my $node ($first, $second)
{
	$node->init(allows_streaming => 1,
		extra => [qw(--encoding=UTF8 --locale=C --wal-segsize=1 --auth-host=reject)]);
	$node->append_conf('postgresql.conf', <<~'END');
		max_connections = 30
		shared_buffers = 16MB
		mgrepl.suspect_timeout = 60s
		mgrepl.inactive_timeout = 300s
		END
}

my $init = $old->tool('init', '--pgdata=' . $first->data_dir, "--bindir=$bindir", '--invite=',
	"--listen-address=127.0.0.1:$port_1", qw(--node-name=a --keep-checksums-off),
	'--set=dynamic_library_path=' . $old->library_path, '--log=' . $first->logfile);
$first->_update_pid(-1);
is($init->{exit}, 0, 'release 1.7 creates a cluster') or BAIL_OUT($init->{err});

my $token = MgCluster::tool('', 'invite', '-d', $first->connstr('postgres'), 'b')->{out};
like($token, qr/^mgrepl3:/, 'mgreplctl invites a node there');

$second->append_conf('postgresql.conf', <<~"END");
	shared_preload_libraries = 'mgrepl'
	listen_addresses = '127.0.0.1'
	mgrepl.listen_address = '127.0.0.1:$port_2'
	END
$second->append_conf('postgresql.auto.conf', q{dynamic_library_path = '$libdir'});
$second->start;
$second->safe_psql('postgres', "CREATE EXTENSION mgrepl; SELECT mgrepl.join('$token')");
ok($second->poll_query_until('postgres', 'SELECT node_state FROM mgrepl.stat_node', 'SYNCED'),
	'a server of this release joins with the token');
is($second->safe_psql('postgres', 'SHOW mgrepl.sst_conninfo'),
	$first->safe_psql('postgres', 'SHOW mgrepl.sst_conninfo'), '... and verifies donors alike');
is($first->safe_psql('postgres', 'SELECT donor, error FROM mgrepl.check_donors()'), 'b|',
	'... and can be a donor');

done_testing();
