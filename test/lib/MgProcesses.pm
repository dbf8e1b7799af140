# MgProcesses - makes a server short of processes.  Each function returns one that undoes it.

package MgProcesses;

use strict;
use warnings;

use Carp;
use PostgreSQL::Test::Utils;

# fork() fails in this process, but not in its existing children.  Nothing happens if it has ended.
sub fail_forks
{
	my ($pid) = @_;
	my @prlimit = ('prlimit', "--pid=$pid");
	my ($limit) = run_command([ @prlimit, qw(--nproc --noheadings --raw -o SOFT) ]);

	run_log([ @prlimit, '--nproc=1:' ]) or return;
	return sub { run_log([ @prlimit, "--nproc=$limit:" ]) };
}

# A postmaster has fewer than 400 child slots in the tests.  The later connections take those that
# become free.  The program ends with its standard input.
my $flood = <<'PERL';
my @sockets;
vec(my $input, 0, 1) = 1;
until (select my $ready = $input, undef, undef, @sockets < 400 ? 0 : 0.2)
{
	push @sockets, IO::Socket::UNIX->new(Peer => $ARGV[0]) if @sockets < 800;
}
PERL

# Opens connections that never send anything, as a port scanner or a broken pooler does.
sub flood
{
	my ($node) = @_;
	my @command = ($^X, '-MIO::Socket::UNIX', '-e', $flood, $node->host . '/.s.PGSQL.' . $node->port);
	my $pid = open(my $input, '|-', @command) or croak "$^X: $!";    ## no critic (RequireBriefOpen)

	return sub { kill 'KILL', $pid; close $input };
}

1;
