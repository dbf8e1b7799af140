# A drained node keeps its sessions and takes no new ones, and /health tells who could connect.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgHttp::cluster(nodes => 2, calm => 1,
	conf => "mgrepl.drain_grace = 1h\nmax_connections = 20\nsuperuser_reserved_connections = 14\n",
	setup => 'CREATE TABLE t (id serial PRIMARY KEY); CREATE ROLE app LOGIN;'
	  . 'CREATE ROLE copier LOGIN REPLICATION');
$c->sql(1, 'CREATE ROLE ops LOGIN IN ROLE mgrepl_admin');
my @at = ('-d', $c->node(1)->connstr('postgres'));

sub health_is
{
	my ($text, $status) = @_;
	MgCluster::wait_for($text, sub { MgHttp::get(1, '/health')->{content} eq "$text\n" });
	is(join(' ', map { MgHttp::get(1, "/health$_")->{status} } '', '/read', '?closed=404'),
		$status // '503 503 404', $text);
	return;
}

sub node_for
{
	my ($user) = @_;
	my $hosts = join ',', map { $c->node($_)->host } 1, 2;
	my $ports = join ',', map { $c->node($_)->port } 1, 2;
	return join '', run_command([ 'psql', '-XAt', '-c', 'SHOW mgrepl.node_name',
		"host=$hosts port=$ports user=$user dbname=postgres" ]);
}

sub tool { my @args = @_; return join "\n", run_command([ 'mgreplctl', @args ]); }

my ($idle, $busy) = map { $c->session(1) } 1, 2;
is($c->leader(2), 1, 'node 1 leads');
$c->alter_system(1, 'mgrepl.drain' => 'on');
health_is('SYNCED: drained');
$c->wait_sql(2, 'SELECT leader FROM mgrepl.stat_node', 'n2');
is(node_for('app'), 'n1', 'applications get in during the grace period');
$c->sql(1, q{SELECT mgrepl.set('mgrepl.drain_grace', '0')});
$c->wait_sql(1, 'SHOW mgrepl.drain_grace', '0');
is(node_for('app'), 'n2', 'then a host list skips the node');
is(node_for($_), 'n1', "$_ gets in") for $MgCluster::superuser, qw(ops copier);
ok($idle->run('INSERT INTO t DEFAULT VALUES')->{ok}, 'an existing session writes');

like(tool('status', @at), qr/^n1 .*DRAINED/m, 'status shows the drained node');
like(tool('doctor', @at), qr/^n1: it is drained/m, 'so does doctor');
like(MgHttp::get(2, '/metrics')->{content}, qr/"n1",condition="drained"\} 1/, 'so do the metrics');
like(MgHttp::get(2, '/status.json')->{content}, qr/"n1","condition":"drained"/, 'so does the page');
is($c->sql(2, q{SELECT * FROM mgrepl.drift WHERE name = 'mgrepl.drain'}), '', 'it is no drift');
ok(!$c->try(2, q{SELECT mgrepl.set('mgrepl.drain', 'on')})->{ok}, 'it is no cluster setting');

$busy->run('BEGIN; INSERT INTO t DEFAULT VALUES');
my $out = '';
my $idle_pid = $idle->pid;
my $drain = IPC::Run::start([ qw(mgreplctl drain --timeout=0), @at ], '>&', \$out);
ok(MgCluster::has_ended($idle->pid), 'after the timeout, an idle session is closed');
is($c->sql(1, 'SELECT mgrepl.close_idle_session(' . $busy->pid . ')'), 'f', '... but no other');
MgCluster::wait_for('the last resort', sub { $drain->pump_nb; $out =~ /between transactions:/ });
ok($busy->run('INSERT INTO t DEFAULT VALUES\; COMMIT\; BEGIN')->{ok}, 'a query string is not cut');
$busy->start('INSERT INTO t DEFAULT VALUES; COMMIT');
ok($drain->finish, 'drain succeeds') or diag($out);
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM t'), 3, 'an open transaction commits, and no other begins');
like($out, qr/when they are idle:.*pid $idle_pid,.*between transactions:(?!.*pid $idle_pid,)/s,
	'statements are refused only after the idle sessions were closed');
like($out, qr/warning: .*cost the quorum.*pid ${\ $busy->pid},/s, 'it warns, and lists sessions');
tool('undrain', @at);
health_is('SYNCED', '200 200 200');
is(node_for('app'), 'n1', 'undrain admits applications');

my @sessions = map { $c->session(1) } 1 .. 6;
health_is('SYNCED: all connection slots are in use');
$_->quit for @sessions;
$c->pause_postmaster(1);
health_is('SYNCED: the postmaster does not respond');
$c->resume(1);
health_is('SYNCED', '200 200 200');

done_testing();
