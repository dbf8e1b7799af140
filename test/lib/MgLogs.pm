# MgLogs - finds the warnings, internal errors (XX000) and crashes in the logs of a test's servers.
#
# Each of them fails the test unless it has called expect().  MgCluster runs the check in
# done_testing(), and test/run runs it for the tiers without TAP files.

package MgLogs;

use strict;
use warnings;

use Carp;
use File::Basename qw(basename);
use File::Find;

# The other signals are those with which tests and the postmaster end a process.
my $crash = qr/^TRAP: |\(PID \d+\) was terminated by signal (?!(?:1|2|3|9|15):)/;

# PostgreSQL logs the first two on a busy machine.  The next two follow the redo of DROP DATABASE,
# and the last a backup whose client has gone.
my @expected = (
	qr/worker took too long to start/,
	qr/autovacuum worker started without a worker entry/,
	qr{WARNING:  could not open directory "base/\d+": No such file},
	qr/some useless files may be left behind in old database directory/,
	qr/aborting backup due to backend exiting/);
my (@references, $has_outage);

# PostgreSQL's own tests raise hundreds of warnings and internal errors on purpose, but no leak.
sub of_postgresql_tests { return qr/^(?:WARNING|XX000 ERROR):  (?!.*(?:leak|was not closed|still active))/; }

# Declares that the test can cause messages that match one of these patterns.
sub expect
{
	my (@patterns) = @_;
	push @expected, @patterns;
	return;
}

# Declares that the test cancels or terminates sessions at an arbitrary moment.  Such a session may
# have committed or ended already.
sub expect_cancels
{
	return expect(
		qr/is committed, but might not be .* yet: (?:canceling|terminating)/,
		qr/PID \d+ is not a PostgreSQL backend process$/);
}

# Declares that the test stops, pauses or cuts off a node.  The helpers for these faults call it.
sub expect_outage
{
	return if $has_outage++;

	# SIGQUIT, SIGKILL or SIGTERM.  A shell adds 128 to the signal that has ended its child.
	my $killed = qr/was terminated by signal (?:3|9|15):|\w+ with exit code (?:131|137|143)$/;
	return expect(

		# A commit or a request has lost its peer.
		qr/is committed, but might not be/,
		qr/could not list sessions on node/,
		qr/WARNING:  (?:could not connect|lost the connection) to node group/,
		qr/could not join: no member of a primary component answered/,
		qr/WHERE clause info .* from publisher: .*(?:closed the|terminating) connection/,

		# Archiving or restoring WAL was interrupted.
		qr/(?:archive command|child process) $killed/,
		qr/removed orphan archive status file/);
}

# Declares that other servers may log what this one does.  It runs the same SQL without mgrepl.
sub expect_those_of
{
	my ($node) = @_;
	push @references, $node->logfile;
	return;
}

# Returns the message of a line that reports such an event.  XX000 needs %e in log_line_prefix.
sub _problem
{
	my ($line) = @_;
	my ($prefix, $message) = $line =~ /^(\d{4}-\d\d-\d\d .*?)\b([A-Z]{3,}\d?:  .*)/;

	return $line if $line =~ $crash;
	return if !defined $message;
	return $message if $message =~ /^(?:WARNING|PANIC):/;
	return "XX000 $message" if $prefix =~ / XX000 / && $message =~ /^(?:ERROR|FATAL|LOG):/;
	return;
}

sub _problems_in
{
	my ($file) = @_;
	my @problems;

	open my $log, '<', $file or croak "$file: $!";
	while (my $line = <$log>)
	{
		chomp $line;
		push @problems, _problem($line);
	}
	close $log;
	return @problems;
}

sub _without_numbers { my ($message) = @_; return $message =~ s/\d+/0/gr; }

# Returns one line for each kind of unexpected message in the files named *.log below a directory.
sub unexpected
{
	my ($directory) = @_;
	my %seen = map { (_without_numbers($_) => 1) } map { _problems_in($_) } @references;
	my (@files, @found);

	find({ no_chdir => 1, wanted => sub {
				$File::Find::prune = 1 if -e "$_/PG_VERSION" && !-e "$_/global";    # a database's files
				$File::Find::prune = 1 if /pgsql_tmp[.]mgrepl_(?:old|staging)/;      # a donor's, and short-lived
				push @files, $_ if /[.]log$/ && -f && -r;
			} }, $directory);
	for my $file (sort @files)
	{
		for my $message (_problems_in($file))
		{
			next if (grep { $message =~ $_ } @expected) || $seen{ _without_numbers($message) }++;
			push @found, basename($file) . ": $message";
		}
	}
	return @found;
}

1;
