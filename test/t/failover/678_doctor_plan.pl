# mgreplctl doctor prints one plan for the cluster.  A step appears only if its checks pass, runs as
# it is printed, and has a warning if it can lose acknowledged commits.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/this node continues without/, qr/the cluster lacks transactions/,
	qr/resumed without a majority of its writeset logs/);

my $c = MgCluster->new(nodes => 3, main => 'postgres', conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id serial PRIMARY KEY); CREATE ROLE nurse LOGIN IN ROLE pg_monitor');
my $loss = qr/^  warning: this can lose acknowledged commits: .*\n/m;
my ($rows, $roles) = (0, 0);

sub insert { my ($i) = @_; $c->sql($i, 'INSERT INTO t DEFAULT VALUES'); return ++$rows; }
sub steps { my ($report) = @_; return join '; ', $report =~ /^  run on (n\d: .*)$/mg; }
sub lose_log { my ($i) = @_; return rmtree($c->node($i)->data_dir . '/pgsql_tmp.mgrepl'); }

sub ctl
{
	my ($i, @arguments) = @_;
	return MgCluster::tool('', shift @arguments, '-h', '127.0.0.1', '-p', $c->node($i)->port, '-U',
		$MgCluster::superuser, @arguments);
}

# Returns the first report that matches, because a busy node can answer the others too late.
sub doctor
{
	my ($i, $expected, @arguments) = @_;
	my $report;

	MgCluster::wait_for("doctor on n$i to report $expected", sub {
		my $r = ctl($i, 'doctor', @arguments);
		note($report = "$r->{out}$r->{err}");
		return $r->{exit} == 7 && $report =~ $expected;
	}, 30);
	return $report;
}

sub obey
{
	my ($report) = @_;

	while ($report =~ /^  run on n(\d): (.*)$/mg)
	{
		my ($i, $command) = ($1, $2);
		my $r = $command =~ /^mgreplctl (.*)/ ? ctl($i, split ' ', $1) : $c->try($i, $command);

		ok($r->{ok} // $r->{exit} == 0, "n$i runs $command") or diag($r->{err});
	}
	return;
}

sub has_condition
{
	my ($i, $code) = @_;
	return $c->wait_sql($i,
		"SELECT count(*) FROM mgrepl.conditions WHERE is_self AND condition = '$code'", 1);
}

sub is_whole
{
	my ($name) = @_;

	$c->wait_synced($_, 120) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', 3)
	  for $c->all;
	insert(3);
	$c->settle;
	return is_deeply([ map { $c->sql($_, 'SELECT count(*) FROM t') } $c->all ], [ ($rows) x 3 ],
		$name);
}

# The stopped node is INCONSISTENT at its next start.
sub write_without_library
{
	my ($i) = @_;
	my $node = $c->node($i);
	local $ENV{PGOPTIONS} = '-c session_preload_libraries=';

	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''");
	$node->start;
	$node->safe_psql('postgres', 'CREATE ROLE local_' . ++$roles);
	$node->stop;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'");
	return;
}

# ---- steps for several nodes ----
insert(1);
$c->alter_system(2, 'mgrepl.drain' => 'on');
$c->command(3, 'SELECT mgrepl.leave()');
my $session = $c->session(2);
$session->run(q{SELECT mgrepl.request_turn('work')});
my $report = doctor(1, qr/no step for n2 yet: another command is running/);
unlike(steps($report), qr/undrain/, 'a step is withheld while its own check fails');
$session->quit;
$report = doctor(3, qr/run on n2.*run on n3/s, '-U', 'nurse');
like(steps($report), qr{^n2: mgreplctl undrain; n3: SELECT mgrepl\.join\('gcomm://[^']+'\)$},
	'a monitoring role gets the steps of a member and of a node that is outside');
unlike($report, $loss, 'neither can lose a commit');
obey($report);
is_whole('the plan brings both nodes back');

# ---- a voter has lost its identity while another is down ----
$c->node($_)->stop for 3, 2, 1;
lose_log(3);
$c->node($_)->start for 1, 3;
has_condition(3, 'identity_lost');
$report = doctor(3, qr/^no step for n3 yet: node "n2" does not answer.*\n  do:  Start it/m);
is(steps($report), '', 'resume() is withheld while it would be refused');

# ---- a majority has lost its identities ----
lose_log(2);
$c->node(2)->start;
has_condition(2, 'identity_lost');
my $branch = $c->status(1, 'branch');
$report = doctor(2, qr/run on/);
is(steps($report), 'n2: SELECT mgrepl.resume()', 'one node resumes, although all propose that');
is(join(' ', map { $c->status($_, 'branch') . $c->status($_, 'primary') } $c->all),
	join(' ', ("${branch}off") x 3), 'the check has started nothing');
obey($report);
is_whole('the cluster resumes');

# ---- all logs are lost in a crash ----
$c->sql($_, 'CHECKPOINT') for $c->all;
$c->kill_node($c->all);
lose_log($_) for $c->all;
$c->start_node($_) for $c->all;
has_condition($_, 'identity_lost') for $c->all;
$report = doctor(1, qr/run on/);
like($report, qr/$loss  run on n1: SELECT mgrepl\.resume\(accept_loss => true\)$/m,
	'a resume() that needs consent has a warning');
obey($report);
is_whole('the cluster resumes without its logs');

# ---- all nodes are INCONSISTENT, and n1 lacks the last row ----
$c->node(1)->stop;
insert(2);
$c->node($_)->stop for 3, 2;
write_without_library($_) for $c->all;
$c->node($_)->start for 1, 3;
has_condition($_, 'inconsistent') for 1, 3;
is(steps(doctor(1, qr/no step for n1 yet: node "n2" does not answer/)), '',
	'no node is chosen while one may have later commits');
$c->node(2)->start;
has_condition(2, 'inconsistent');

my @force = qw(bootstrap --force --rebuild-others);
$c->alter_system($_, 'mgrepl.sst_conninfo' => 'user=unknown') for 2, 3;
is(ctl(2, @force)->{exit}, 5, 'a bootstrap is refused if another node could not be rebuilt');
is($c->status(2, 'node_state'), 'INCONSISTENT', '... before it changes anything');
like(doctor(1, qr/run on/), qr/$loss  run on n\d: SELECT mgrepl\.bootstrap\(force => true\)$/m,
	'the plan then only starts the cluster');
$c->alter_system($_, 'mgrepl.sst_conninfo' => undef) for 2, 3;
$report = doctor(1, qr/run on/);
like(steps($report), qr/^n\d: mgreplctl @force$/, 'otherwise one step repairs all nodes');
like($report, qr/$loss  run on/, '... and has a warning');
obey($report);
is_whole('all nodes serve, with all rows');
is(ctl(2, @force)->{exit}, 5, 'that command refuses an intact node');

# ---- one node is INCONSISTENT ----
$c->node(1)->stop;
write_without_library(1);
$c->node(1)->start;
has_condition(1, 'inconsistent');
$c->alter_system(1, 'mgrepl.sst_conninfo' => 'user=unknown');
is(steps(doctor(2, qr/no step for n1 yet: a state transfer from n\d would fail: .*"unknown"/)), '',
	'a rebuild is withheld while its transfer would fail');
$c->alter_system(1, 'mgrepl.sst_conninfo' => undef);
$report = doctor(2, qr/run on/);
like($report, qr{$loss  run on n1: SELECT mgrepl\.rebuild\('gcomm://}, 'a rebuild has a warning');
obey($report);
is_whole('the node is rebuilt');
unlike(ctl(1, 'doctor')->{out}, qr/^plan:|^no step/m, 'an intact cluster has no plan');

# ---- a backup knows the members, but was not told to join them ----
my $nowhere = 'gcomm://127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
my $copy = $c->add_node(join => 0, conf => "mgrepl.cluster_address = '$nowhere'\n");
has_condition($copy, 'identity_lost');
doctor($copy, qr/run on n$copy/);
unlike(slurp_file($c->node($copy)->logfile), qr/admitted/, 'the checks do not make a node join');
$c->node($copy)->stop;

done_testing();
