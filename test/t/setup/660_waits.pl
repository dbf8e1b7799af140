# mgreplctl reports what its statement waits for, and leaves no statement behind when it is ended.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

MgLogs::expect_cancels();

my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres', mode => 'optimistic',
	conf => "listen_addresses = '127.0.0.1'\n", setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $waiting = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'relation'};

# A background job of a shell ignores SIGINT.
local $SIG{INT} = 'DEFAULT';

my $holder = $c->session(2);
$holder->run('SET mgrepl.replicate = off; SET mgrepl.cluster_locks = off; BEGIN; LOCK t');
my $pid = $holder->pid;

# Returns when the command's statement waits on the node to which it has not connected first.
sub start_check
{
	my %job = (out => '', err => '');

	$job{process} = IPC::Run::start(
		[ qw(mgreplctl check -h 127.0.0.1 -d postgres -p), $c->node(1)->port, 't' ],
		'<', '/dev/null', '>', \$job{out}, '2>', \$job{err},
		IPC::Run::timeout(MgCluster::limit_s(120)));
	$c->wait_sql(2, $waiting, 1);
	return \%job;
}

my $job = start_check();
MgCluster::wait_for('a report', sub { $job->{process}->pump_nb; $job->{err} =~ /\n/ });
my $port = $c->node(2)->port;
like($job->{err}, qr/^mgreplctl: waiting for the transaction of pid $pid, .*:$port$/m,
	'check names the transaction that blocks it, and its server');

$job->{process}->signal('INT');
$job->{process}->finish;
is($? >> 8, 1, 'SIGINT ends check');
like($job->{err}, qr/canceling statement due to user request/, '... and cancels its statement');
is($c->sql(2, $waiting), 0, '... before it exits');

$job = start_check();
$job->{process}->signal('KILL');
$job->{process}->finish;
ok($c->wait_sql(2, $waiting, 0), 'the statement of a killed command ends too');

$holder->run('ROLLBACK');
$holder->quit;

done_testing();
