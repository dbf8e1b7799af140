# Maintenance commands share one turn, act on a node by its name, and keep the cluster open.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgProxy;
use Test::More;

my $c = MgCluster->new(nodes => 3, mode => 'transparent', calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.drain_grace = 0\nmgrepl.quorum = voters\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE app');
my @at = ('-h', '127.0.0.1', '-p', $c->node(1)->port);

sub ctl
{
	my @args = @_;
	MgQuery::look_away($c->node($_)) for $c->all;
	my $r = MgCluster::tool('', @args, @at);
	note("@args\n$r->{out}$r->{err}");
	return "$r->{exit}: $r->{out}$r->{err}";
}

sub start
{
	my @args = @_;
	return IPC::Run::start([ 'mgreplctl', @args, @at ], '>&', \my $out);
}

sub drained { return join ' ', grep { $c->sql($_, 'SHOW mgrepl.drain') eq 'on' } $c->all; }
sub starts { return map { $c->sql($_, 'SELECT pg_postmaster_start_time()') } $c->all; }

like(ctl($_, "n'9"), qr/^5: .*no data node "n'9"/, "$_ of an unknown node")
  for qw(drain undrain restart rebuild);
like(ctl(@$_), qr/^2: /, "usage: @$_")
  for [qw(drain n1 n2)], [qw(restart n1 --all)], ['restart'], ['rebuild'];
like(MgCluster::tool('', qw(restart --d=1 --p=/nonexistent))->{err},
	qr{could not lock "/nonexistent}, 'released abbreviations still work');
$c->refuses(1, 'SELECT mgrepl.restart_server()', '55000', qr/not drained/, 'no restart while open');
$c->refuses(1, 'SET ROLE app; SELECT mgrepl.restart_server()',
	'42501', qr/permission denied/, '... or by an application', no_hint => 1);

my @drains = map { start('drain', '--timeout=0', "n$_") } $c->all;
$_->finish for @drains;
is(join(' ', sort map { $_->full_result(0) >> 8 } @drains), '0 0 5', 'one of three drains is refused');
my ($open) = grep { drained() !~ /$_/ } $c->all;
like(ctl('drain', '--force', "n$open"), qr/^0: .*node "n$open" is drained/s, '... unless forced');
like(ctl('undrain', $_), qr/^0: node "$_" is no longer drained/, "undrain $_") for qw(n1 n2);
like(ctl('undrain'), qr/^5: .*"n1" is not drained, but node "n[23]" is/, 'undrain on the wrong node');
like(ctl('undrain', 'n1'), qr/^0: node "n1" was not drained/, 'undrain can be repeated');

my $session = $c->session(1);
$session->run(q{SELECT mgrepl.request_turn('work')});
like(ctl(qw(drain n1 --wait=0)), qr/^5: .*another command/, 'a command keeps its node after the restart');
$session->run('SELECT mgrepl.end_turn()');
my $restart = start(qw(restart n1 --drain-timeout=3600));
$c->wait_sql(1, 'SHOW mgrepl.drain', 'on');
like(ctl(@$_), qr/^5: .*another command is running on node "n1"/, "$_->[0] during a restart")
  for [qw(rotate-key --wait=0)], [qw(rotate-password --wait=0)], ['undrain'];
like(ctl(qw(drain n2 --wait=0)), qr/^5: .*"n1" holds the maintenance lock/, 'drain of another node, too');
$restart->kill_kill;
$session->quit;

if (!$ENV{MGREPL_LONG})
{
	Test::More->builder->skip('the restarts and rebuilds need MGREPL_LONG');
	done_testing();
	exit;
}

my @before = starts();
$c->node(3)->append_conf('postgresql.conf', 'work_mem = many');
like(ctl(qw(restart --all)), qr/^5: restarted 0 .*cannot restart node "n3"/s, 'all are checked first');
$c->node(3)->adjust_conf('postgresql.conf', 'work_mem', undef);
like(ctl(qw(restart --all)), qr/^0: draining node "n1".*restarted 3 of 3/s,
	'a rolling restart begins with the interrupted node');
isnt($_, shift @before, 'the server has restarted') for starts();
is(drained(), '3', "the administrator's drain remains");

$c->sql(3, 'SET mgrepl.replicate = off; INSERT INTO t VALUES (1)');
like(ctl(qw(rebuild n3)), qr/^0: .*"n3" is no longer drained/s, 'rebuild');
is($c->sql(3, 'SELECT count(*) FROM t'), 0, '... replaces the data');

$c->node(3)->stop;
$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.members', 2);
like(ctl(qw(restart n2 --timeout=1)), qr/^5: .*cluster needs node "n2"/, 'a stopped voter counts');
$c->node(3)->start;
$c->wait_synced(3);

$c->sql(1, 'SELECT mgrepl.leave()');
like(ctl(qw(rebuild n1)), qr/^5: .*not an active member/, 'a former member is not rebuilt');
like(ctl(qw(rebuild n1 --force --cluster), $c->address(2)),
	qr/^0: .*"n1" is SYNCED/s, '... unless forced');

$c->main->sql(1, 'CREATE TABLE late (id int PRIMARY KEY)');
$c->settle;
$c->main->pause_appliers(3);
$c->main->sql(1, 'INSERT INTO late VALUES (1)');
$c->wait_sql(3, q{SELECT condition FROM mgrepl.member_health WHERE name = 'n3'}, 'lagging');
like(ctl(qw(drain n3 --timeout=0)), qr/^0: .*"n3" is drained/s, 'a node that cannot commit is drained');
$c->resume(3);

# This machine reaches node 1 only through a load balancer, which would not lead back to it.
my $closed = PostgreSQL::Test::Cluster::get_free_port();
$c->node(1)->append_conf('postgresql.auto.conf', "mgrepl.sql_address = '127.0.0.1:$closed'");
$c->node(1)->restart;
$c->wait_synced(1);
like(ctl(qw(undrain n1)), qr/^0: /, 'a direct connection replaces an unreachable address');
my $balancer = MgProxy->new("127.0.0.1:$at[-1]");
$at[-1] = $balancer->address(1) =~ s/.*://r;
like(ctl($_, 'n1'), qr/^3: .*could not connect to node "n1"/, "$_ does not rely on a balancer")
  for qw(drain restart rebuild);
is(drained(), '3', '... and the node stays open');

$session = $c->session(2);
$session->run(q{SELECT mgrepl.request_turn('work')});
$c->wait_sql(1, 'SELECT node FROM mgrepl.turn', 'n2');
is($c->try(1, q{SELECT mgrepl.take_turn_to_expel('n2')})->{err},
	'', 'the turn does not protect its holder from an expulsion');
$session->quit;

done_testing();
