# mgreplctl restart works on a server that is outside a cluster, also to remove mgrepl.  It refuses
# a node that it could not drain and undrain.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, conf => "mgrepl.drain_grace = 0\n")->main;
my $node = $c->node(2);
my $started = 'SELECT pg_postmaster_start_time()';

sub ctl
{
	my (@args) = @_;
	my $r = MgCluster::tool('', @args);
	return "$r->{exit} $r->{err}$r->{out}";
}

sub restart
{
	my ($server, @options) = @_;
	my $output = ctl('restart', '--drain-timeout=0', '--timeout=' . MgCluster::limit_s(30),
		'-D', $server->data_dir, '--log', $server->logfile, @options);
	$server->_update_pid(-1);
	return $output;
}

# ---- allow_alter_system, which PostgreSQL 17 has introduced ----
if ($c->sql(2, q{SELECT count(*) FROM pg_settings WHERE name = 'allow_alter_system'}))
{
	my @session = ('-d', $node->connstr('main'));

	$node->append_conf('postgresql.conf', 'allow_alter_system = off');
	like(restart($node), qr/^5 .*turns allow_alter_system off/, 'restart refuses a drain that it could not undo');
	$node->reload;
	$c->wait_sql(2, 'SHOW allow_alter_system', 'off');
	like(ctl(@$_, @session), qr/^5 .*allow_alter_system/, "@$_ is refused while the setting is off")
	  for ['drain'], [qw(drain --stop)], [qw(drain --force)], ['undrain'], [qw(restart --check n2)];
	is($c->sql(1, 'SELECT count(node) FROM mgrepl.turn'), 0, '... before it takes the turn');
	$node->append_conf('postgresql.conf', 'allow_alter_system = on');
	$node->reload;
	$c->wait_sql(2, 'SHOW allow_alter_system', 'on');
}

# ---- a node that has no cluster address ----
$c->alter_system(2, 'mgrepl.cluster_address' => '');
$c->wait_sql(2, 'SHOW mgrepl.cluster_address', '');
$c->sql(2, 'SELECT mgrepl.leave()');
my $before = $c->sql(2, $started);
like(restart($node), qr/^0 .*runs outside a cluster/s, 'restart does not wait for a node that stays outside');
isnt($c->sql(2, $started), $before, '... has restarted it');
is($c->sql(2, 'SHOW mgrepl.drain'), 'off', '... and has undrained it');
$node->stop;

# A restored copy also lacks the writeset log.  That cause hides the condition not_joined.
rmtree($node->data_dir . '/pgsql_tmp.mgrepl');
like(restart($node), qr/^0 .*runs outside a cluster/s, 'restart starts a stopped copy');
is($c->status(2, 'conditions'), 'identity_lost', '... which has lost its identity');

# ---- the removal ----
my $origins = $c->sql(2, q{SELECT min(name) FROM pg_settings
	WHERE name IN ('max_active_replication_origins', 'max_replication_slots')});
$node->append_conf('postgresql.auto.conf', "shared_preload_libraries = 'missing'");
like(restart($node), qr/^5 .*would not start.*"missing"/, 'the removal is refused if the server would not start');
$node->append_conf('postgresql.auto.conf', "shared_preload_libraries = ''\n$origins = 1");
like(restart($node), qr/^5 .*would not start with $origins = 1/, '... also for lack of room for its origins');
$node->append_conf('postgresql.auto.conf', "$origins = 10");
like(restart($node, '--check'), qr/^0 .*can be restarted without mgrepl/, '--check accepts the removal');
like(restart($node), qr/^0 /, 'restart removes the library from a node that has left');
like(ctl('uninstall', '-d', $node->connstr('main')), qr/^0 mgrepl is removed/, '... so that uninstall works');
$node->stop;

# ---- a server that has never been in a cluster ----
my $lone = MgCluster->lone_server;
$lone->alter_system(1, 'mgrepl.drain_grace' => 0);
like(restart($lone->node(1)), qr/^0 .*runs outside a cluster/s, 'restart works before the bootstrap');

done_testing();
