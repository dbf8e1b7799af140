# make test-lock-tools: what check_postgres, pg_activity and pgBadger report about waits and
# deadlocks between nodes.  docs/internals/server-integration.md has the results.

use strict;
use warnings;

use IPC::Run;
use JSON::PP qw(decode_json);
use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

my $prefix = '%m [%p] %q%u@%d ';
my $c = MgCluster->new(nodes => 2, calm => 1, mode => 'transparent',
	conf => "log_lock_waits = on\ndeadlock_timeout = 200ms\nlog_line_prefix = '$prefix'\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u ();
		INSERT INTO t VALUES (1), (2)');
my $holder = $c->session(1);
my @wanted = (('DELETE FROM t WHERE id = 1') x 4, 'TABLE u', 'SELECT pg_advisory_xact_lock(1)');
my @waiters = map { $c->session(2) } @wanted;

sub at { my ($i) = @_; return ('--host', $c->node($i)->host, '--port', $c->node($i)->port); }

sub output
{
	my @command = @_;
	IPC::Run::run(\@command, '<', '/dev/null', '>', \my $out, '2>', \my $err);
	note($err) if $err ne '';
	return $out;
}

sub check_locks
{
	my ($i) = @_;
	return output('check_postgres', at($i), "--dbuser=$MgCluster::superuser",
		qw(--dbname=postgres --action=locks --critical=waiting=6));
}

# Returns the first whole screen of the list that this key selects.
sub activity
{
	my ($i, $key, $title) = @_;
	my ($keys, $screen) = ('', '');
	my $command = join ' ', 'stty cols 200 rows 40; TERM=xterm pg_activity -d postgres', at($i);
	my $run = IPC::Run::start([ qw(script -qfc), $command, '/dev/null' ], \$keys, \$screen,
		IPC::Run::timeout(MgCluster::limit_s()));

	$run->pump until $screen =~ /Help/;
	$keys = $key;
	$run->pump until $screen =~ /$title.*Help/s;
	$keys = 'q';
	$run->finish;
	return ($screen =~ /$title(.*?)Help/s)[0] =~ s/\e[[(][\d;?]*[a-zA-Z]//gr;
}

must($holder, 'BEGIN; DELETE FROM t WHERE id = 1; LOCK u; SELECT pg_advisory_xact_lock(1)');
$waiters[$_]->start($wanted[$_]) for keys @wanted;
$c->wait_log(2, qr/(?:still waiting for.*?){6}/s);

like(check_locks(2), qr/CRITICAL.*"waiting" locks: 6/,
	'check_postgres counts the waiters of a node');
like(check_locks(1), qr/OK.*waiting=0/, '... but not those of another');

my $screen = activity(2, 2, 'WAITING QUERIES');
is(scalar(grep { $screen =~ /^$_\s/m } map { $_->pid } @waiters), 6,
	'pg_activity lists the waiters');
like($screen, qr/\bt\s+tuple\s+AccessExclusive.*DELETE FROM t/,
	'... with table, mode and statement');
unlike(activity($_, 3, 'BLOCKING QUERIES'), qr/^\d+\s/m, "... but no blocker on node $_") for 1, 2;

must($holder, 'ROLLBACK');
$_->finish for @waiters;

must($holder, q{SET deadlock_timeout = '1h'; BEGIN; LOCK u});
must($waiters[0], 'BEGIN; DELETE FROM t');
$holder->start('DELETE FROM t');
is(outcome($waiters[0]->run('TABLE u')), '40P01', 'a deadlock ends');
must($waiters[0], 'ROLLBACK');
$holder->finish;
must($holder, 'ROLLBACK');

my $report = decode_json(output(qw(pgbadger -q -f stderr -x json -o - --prefix), $prefix,
		$c->node(2)->logfile));
my $locks = $report->{lock_info}{postgres};
is(join(' ', map { $locks->{ $_->[0] }{ $_->[1] }{count} } [qw(AccessShareLock relation)],
		[qw(ExclusiveLock advisory)]), '1 1', 'pgBadger counts waits by mode and type');
cmp_ok($locks->{AccessExclusiveLock}{tuple}{count}, '>=', 4, '... including those for rows');
like($report->{top_locked_info}{postgres}[0][2], qr/DELETE|TABLE|SELECT/, '... with statements');
my ($deadlock) = grep { /deadlock detected/ } keys %{ $report->{error_info}{postgres} };
like($report->{error_info}{postgres}{$deadlock}{detail}[0], qr/on node "n1": DELETE FROM t/,
	'it shows the deadlock with the other node\'s statement');

done_testing();
