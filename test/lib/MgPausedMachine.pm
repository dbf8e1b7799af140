# MgPausedMachine - a node whose clocks can stop while it is paused, as under a hypervisor.
#
#   my $machine = MgPausedMachine->new($c, 3);
#   $machine->commit_after_pause(sub { ...; return $sql }, qw(steady wall));

package MgPausedMachine;

use strict;
use warnings;

use Carp;
use Cwd;
use File::Basename qw(dirname);
use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Time::HiRes qw(time);

# A comparison of clocks tolerates some drift, which the pause must exceed.
my $least_pause_s = 0.3;

sub _write_lags
{
	my ($self) = @_;
	my $path = $self->{path};

	open my $file, '+<:raw', $path or croak "$path: $!";
	syswrite $file, pack 'q2', @{ $self->{lags_ns} }{qw(steady wall)} or croak "$path: $!";
	return close $file;
}

# Restarts the node with clock_lag.c.
sub new
{
	my ($class, $c, $i) = @_;
	my $dir  = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
	my $self = { c => $c, i => $i, path => "$dir/lags", lags_ns => { steady => 0, wall => 0 } };

	system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -o), "$dir/clock_lag.so",
		dirname(__FILE__) . '/clock_lag.c');
	append_to_file($self->{path}, pack 'q2', 0, 0);
	$c->node($i)->stop;
	{
		local @ENV{qw(LD_PRELOAD MG_CLOCK_LAG)} = ("$dir/clock_lag.so", $self->{path});
		$c->start_node($i);
	}
	$c->wait_synced($i);
	return bless $self, $class;
}

# Pauses the node while it has a read lease, and stops the named clocks.  $meanwhile returns a
# statement, which the node then runs and commits while its provider is still paused.  Returns the
# statement's output, or an SQLSTATE.
sub commit_after_pause
{
	my ($self, $meanwhile, @stopped) = @_;
	my ($c, $i) = @$self{qw(c i)};
	my ($session, $watcher, $reader) = map { $c->session($i) } 1 .. 3;
	my $waits = q{SELECT value FROM mgrepl.status WHERE name = 'sync_waits'};
	my $event = 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $session->pid;

	must($watcher, 'SET mgrepl.mode = optimistic');
	must($session, 'BEGIN');

	# A read of the session itself could remain unverified, and fail it after any stop of a clock.
	MgCluster::wait_for('a lease', sub { must($reader, $waits) == must($reader, $waits) });
	$c->pause($i, 'provider');
	my $start = time;
	my $sql = $meanwhile->();
	MgCluster::wait_for('a pause beyond the drift', sub { time - $start >= $least_pause_s });
	$self->{lags_ns}{$_} += int((time - $start) * 1e9) for @stopped;
	$self->_write_lags;
	$session->start("$sql; COMMIT");
	MgCluster::wait_for('the statement',
		sub { $session->finished || must($watcher, $event) eq 'Extension' });
	$c->resume($i);
	my $outcome = outcome($session->finish);
	$_->quit for $session, $watcher, $reader;
	return $outcome;
}

1;
