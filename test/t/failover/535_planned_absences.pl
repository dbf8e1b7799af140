# The leader grants commands, SQL functions and automatic repairs one turn, and a rebuild keeps the
# node's vote.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/mgrepl: verification of/);

my $c = MgCluster->new(nodes => 3, calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = on\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');
my $voters = q{SELECT string_agg(name || ':' || present, ' ' ORDER BY name) FROM mgrepl.voters};
my $obstacle = 'SELECT obstacle FROM mgrepl.check_restart()';
my $no_spare = q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'no_spare_vote'};

sub check
{
	my (@args) = @_;
	push @args, '-h', '127.0.0.1', '-p', $c->node(1)->port if $args[0] ne '-D';
	my $r = MgCluster::tool('', qw(restart --check), @args);
	return "$r->{exit}: $r->{out}$r->{err}";
}

$c->wait_sql($_, $obstacle, '') for $c->all;
like(check('--all'), qr/^0: (?:node "n\d" can be restarted\n?){3}$/, 'each node can be spared');
like(check('-D', $c->node(2)->data_dir), qr/^0: node "n2" can/, 'so can the local one');

# ---- one turn for all ----
my $holder = $c->main->session(2);
$holder->run(q{SELECT mgrepl.request_turn('restart')});
$c->wait_sql(1, 'SELECT node, purpose FROM mgrepl.turn', 'n2|restart');
my $leader = $c->leader(1);
$c->alter_system($leader, 'mgrepl.drain' => 'on');
$c->wait_sql(3, "SELECT value <> 'n$leader' FROM mgrepl.status WHERE name = 'leader'");
$c->main->refuses(1, 'SELECT mgrepl.restart_server()', '55000', qr/"n2" holds the maintenance lock/,
	'the turn survives a change of the leader');
$c->alter_system($leader, 'mgrepl.drain' => undef);
like(check('n3'), qr/^5: .*"n2" holds the maintenance lock/, 'restart --check names the holder');
$c->main->refuses(3, "SELECT mgrepl.$_()", '55000', qr/"n2" holds the maintenance lock/, "$_() needs the turn")
  for qw(leave rebuild);

$c->sql(3, 'SET mgrepl.replicate = off; UPDATE t SET v = 1');
$c->sql(1, 'SELECT mgrepl.verify()');
MgCluster::wait_for('the repair to be refused',
	sub { $c->node(3)->log_contains(qr/stays in the cluster because node "n2" holds the maintenance lock/) });
$holder->quit;
$c->wait_sql(3, $obstacle, '');

# ---- a rebuild by SQL ----
$c->main->refuses(3, q{SELECT mgrepl.rebuild('gcomm://127.0.0.1:1')}, '55000',
	qr/not the address of another member/, 'a wrong address does not strand a member');

# The server cannot install the copy while its postmaster is paused.
my $session = $c->main->session(3);
$c->pause_postmaster(3);
$session->start('SELECT mgrepl.rebuild()');
$c->wait_size(2, 1, 2);
is($c->sql(1, $voters), 'n1:true n2:true n3:false', 'a node keeps its vote during its rebuild');
$c->wait_sql(1, $no_spare, 1);
is($c->sql(2, $obstacle), 'turn_taken', '... and its turn');
$c->resume(3);
$c->wait_sql(1, $voters, 'n1:true n2:true n3:true');
$c->wait_synced(3);
is($c->sql(3, 'SELECT v FROM t'), 0, 'the data is replaced');
$c->wait_sql(1, $no_spare, 0);
$c->wait_sql(2, $obstacle, '');

# ---- an absence that nobody has granted ----
$c->node(3)->stop;
$c->wait_sql($_, $obstacle, 'no_majority') for 1, 2;
like(check('n2'), qr/^5: .*cluster needs node "n2"/, 'restart --check counts a stopped voter');

done_testing();
