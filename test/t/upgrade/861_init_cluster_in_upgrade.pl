# A cluster that the mgreplctl of release 1.7 has made is upgraded node by node, under load.  It
# keeps its settings, its access rules and its encrypted transfers, and takes a new node.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use MgRoaming;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';

my $old = MgRelease->new('1.7');
my $c   = MgCluster->empty(main => 'postgres');

sub output_of
{
	my ($result) = @_;

	BAIL_OUT("exit code $result->{exit}: $result->{out}$result->{err}") if $result->{exit};
	return $result->{out};
}

# Adds a node with the mgreplctl that $tool runs.
sub create
{
	my ($tool, @arguments) = @_;
	my $i    = $c->add_place;
	my $node = $c->node($i);

	output_of($tool->(@arguments, '--pgdata=' . $node->data_dir, '--log=' . $node->logfile,
			'--server-port=' . $node->port, '--listen-address=' . $c->address($i),
			'--bindir=' . $node->config_data('--bindir'),
			'--set=unix_socket_directories=' . $node->host, '--', '--no-sync'));
	$node->_update_pid(-1);
	return;
}

sub add_node
{
	my ($tool, @arguments) = @_;
	my $name = 'n' . ($c->size + 1);
	my $invitation = output_of($tool->('invite', $name, '-d', $c->node(1)->connstr('postgres')));

	create($tool, 'join', $invitation =~ /(mgrepl\d:\S+)/x, '--start', @arguments);
	return MgRelease::wait_for_all($c);
}

my $old_tool = sub { $old->tool(@_) };
my $new_tool = sub { MgCluster::tool('', @_) };
my $library  = '--set=dynamic_library_path=' . $old->library_path;

create($old_tool, qw(init --node-name=n1 --database=postgres --invite=), $library,
	map { "--set=$_" } qw(fsync=off shared_buffers=16MB mgrepl.leave_delay=10ms
	  mgrepl.suspect_timeout=60s mgrepl.inactive_timeout=300s));
$c->sql(1, $MgRoaming::tables);
add_node($old_tool, $library) for 2, 3;
output_of($old_tool->('hba', 'add', 'host all app 127.0.0.1/32 scram-sha-256',
		'-d', $c->node(1)->connstr('postgres')));
is($c->status($_, 'version'), '1.7', "node $_ runs release 1.7") for $c->all;

my $facts = q{SELECT current_setting('mgrepl.mode'), current_setting('mgrepl.databases'),
	current_setting('mgrepl.prepared_transactions'), current_setting('ssl'),
	current_setting('mgrepl.sst_conninfo') ~ 'sslmode=require',
	(SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{app}'), value
	FROM mgrepl.status WHERE name = 'quorum'};
my $expected = 'transparent|*|off|on|t|1|voters';

$c->wait_sql($_, $facts, $expected) for $c->all;
my $clients = MgRoaming->start($c, clients => 2);
for my $i (3, 2, 1)
{
	$c->node($i)->stop('smart');
	$c->node($i)->append_conf('postgresql.auto.conf', "dynamic_library_path = '\$libdir'\n");
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	is($c->sql($i, $facts), $expected, "node $i keeps its configuration");
	$clients->goes_on("node $i is upgraded");
}

my $holder = $c->session(2);
$holder->run('SELECT pg_advisory_lock(1)');
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$c->wait_log($_, qr/all members are upgraded/) for $c->all;
is($c->sql(3, 'SELECT pg_try_advisory_lock(1)'), 'f', 'an advisory lock outlasts the upgrade');
$holder->quit;

add_node($new_tool);
ok($c->wait_sql($_, $facts, $expected), "node $_ has the configuration afterward") for $c->all;
$clients->goes_on('a new node has joined');
$clients->stop($c->all);

done_testing();
