# mgreplctl restart takes turns, survives being killed, and fails no transaction on other nodes.

use strict;
use warnings;

use IO::Socket::UNIX;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, mode => 'transparent', calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.drain_grace = 300ms\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE h (id serial PRIMARY KEY);'
	  . 'INSERT INTO t SELECT generate_series(1, 10), 0; CREATE ROLE app LOGIN;'
	  . 'GRANT ALL ON t, h, h_id_seq TO app');
my %out;

sub restart
{
	my ($i, @options) = @_;
	$out{$i} = '';
	MgQuery::look_away($c->node($i));    # the command would wait for that session
	return IPC::Run::start(
		[ qw(mgreplctl restart -D), $c->node($i)->data_dir, '--timeout=' . MgCluster::limit_s(60),
			@options ], '>&', \$out{$i});
}

# Node 3 runs as in a systemd unit of Type=notify.
my $systemd = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => $c->node(3)->host . '/notify');
$systemd->blocking(0);
{
	local $ENV{NOTIFY_SOCKET} = $systemd->hostpath;
	$c->node(3)->restart;
}
$c->wait_synced(3);

sub notifications
{
	my ($message, @messages);
	push @messages, $message while defined $systemd->recv($message, 100);
	return "@messages";
}

my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
append_to_file($script, <<'END');
\set id random(1, 10)
SELECT sum(v) FROM t;
UPDATE t SET v = v WHERE id = :id;
BEGIN;
SELECT pg_advisory_xact_lock(:id);
SELECT v FROM t WHERE id = :id FOR UPDATE \gset
SELECT pg_sleep(0.01);
UPDATE t SET v = :v + 1 WHERE id = :id;
INSERT INTO h DEFAULT VALUES;
COMMIT;
END

# Each client prefers another node, connects for each transaction, and never retries.
# Half of them use TCP.
my (@load, @report);
for my $order (([ 1, 2, 3 ], [ 2, 3, 1 ], [ 3, 1, 2 ]) x 2)
{
	my $hosts = join ',', map { @load < 3 ? $c->node($_)->host : '127.0.0.1' } @$order;
	my $ports = join ',', map { $c->node($_)->port } @$order;
	push @load, IPC::Run::start([ qw(pgbench -n -C -T 3600 -f), $script,
		"host=$hosts port=$ports user=app dbname=postgres" ], '>&', \$report[@load]);
}
END { local $?; $_->kill_kill for @load; }
$c->wait_sql(1, 'SELECT count(*) > 20 FROM h', 't');

$c->sql($_, 'ALTER SYSTEM SET max_files_per_process = 777') for $c->all;
my %commands = map { $_ => restart($_) } $c->all;
ok($commands{$_}->finish, "node $_ restarts") or diag($out{$_}) for $c->all;
my $rebuild = MgCluster::tool('', qw(rebuild n3 -h 127.0.0.1 -p), $c->node(3)->port);
is($rebuild->{exit}, 0, 'node 3 restarts after a state transfer') or diag($rebuild->{err});
is(notifications(), check_pg_config('#define USE_SYSTEMD 1') ? 'READY=1 READY=1 READY=1' : '',
	'a restart does not send STOPPING=1, after which systemd would kill the server');
close $systemd;
my $leader = $c->leader(1);
ok(restart($leader)->finish, 'the leader restarts') or diag($out{$leader});
$_->signal('ALRM') for @load;
ok($load[$_]->finish && $report[$_] =~ /failed transactions: 0 /, 'no transaction fails')
  or diag($report[$_]) for keys @load;
is($c->sql($_, 'SELECT sum(v) - (SELECT count(*) FROM h) FROM t; SHOW max_files_per_process'),
	"0\n777", "node $_ has all updates and the new setting") for $c->all;
my @changes = sort map { slurp_file($c->node($_)->logfile) =~ /^.*parameter "mgrepl.drain" .*/mg }
  $c->all;
is(join('', map { /removed/ ? ')' : '(' } @changes), '()' x 5, 'the same logs show one at a time');

# Leaves node 1 drained, with the turn.
sub kill_restart
{
	my $session = $c->session(1);
	my $command = restart(1, '--drain-timeout=3600');
	$c->wait_sql(2, q{SELECT condition FROM mgrepl.member_health WHERE name = 'n1'}, 'drained');
	$command->signal('KILL');
	$command->finish;
	$session->quit;
	return;
}

kill_restart();
$c->node(1)->stop;
restart(2, '--timeout=1')->finish;
like($out{2}, qr/cannot stop.*"n1" holds the maintenance lock/, 'the turn outlasts its command and its server');
ok(restart(1)->finish, 'a second run completes the restart') or diag($out{1});
$c->node(1)->_update_pid(1);

kill_restart();
$c->alter_system(1, 'mgrepl.drain' => undef);
ok(restart(2)->finish, 'an abandoned turn is taken over') or diag($out{2});

$c->node(3)->append_conf('postgresql.conf', 'shared_buffers = many');
restart(3)->finish;
like($out{3}, qr/would not start: .*postgresql.conf, line/, 'an invalid setting stops no server');

done_testing();
