# MgLocks - sessions that wait for cluster-wide locks, for tests of transparent mode.

package MgLocks;

use strict;
use warnings;

use Exporter 'import';
use MgCluster;
use Test::More;

our @EXPORT_OK = qw(must outcome requests start_waiting wait_released);

# Runs SQL that has to work in a session, and returns its output.
sub must
{
	my ($session, $sql) = @_;
	my $r = $session->run($sql);
	BAIL_OUT("$sql: $r->{err}") unless $r->{ok};
	return $r->{out};
}

# The output of a statement, or its SQLSTATE.
sub outcome
{
	my ($r) = @_;
	return $r->{ok} ? $r->{out} : $r->{sqlstate};
}

# Runs SQL in a transaction that ends with $end or a rollback.  Returns its node's lock requests.
sub requests
{
	my ($session, $sql, $end) = @_;
	my $count  = 'SELECT lock_requests FROM mgrepl.stat_waits';
	my $before = must($session, $count);
	must($session, "BEGIN; $sql; " . ($end // 'ROLLBACK'));
	return must($session, $count) - $before;
}

# Starts SQL in a session.  Returns true when it waits in mgrepl.locks, or false if it ends first.
sub start_waiting
{
	my ($watcher, $session, $sql) = @_;
	my $query = 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted AND pid = ' . $session->pid;
	my $waits = 0;

	$session->start($sql);
	MgCluster::wait_for("$sql to wait or end",
		sub { $session->finished || ($waits = must($watcher, $query)) });
	return $waits;
}

# Waits until a session, or else every session, holds no lock.  COMMIT returns before the leader has
# seen the release.  The deadline is short, so that an expired lock does not pass as released.
sub wait_released
{
	my ($watcher, $session) = @_;
	my $query = 'SELECT count(*) FROM mgrepl.locks' . ($session ? ' WHERE pid = ' . $session->pid : '');
	return MgCluster::wait_for('the release of the locks', sub { !must($watcher, $query) }, 5);
}

1;
