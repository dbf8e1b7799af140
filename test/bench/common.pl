# test/bench/common.pl - medians, the files of /proc, and sessions that stay open.

use strict;
use warnings;

use IPC::Open2;
use List::Util qw(sum0);

my $sample_s = 0.04;

# Of an even number of values, this is the lower of the two in the middle.
sub median
{
	my (@values) = @_;
	return @values ? (sort { $a <=> $b } @values)[ $#values / 2 ] : undef;
}

# Returns an empty string if the process has ended.
sub proc_text
{
	my ($path) = @_;

	open my $file, '<', "/proc/$path" or return '';
	my $text = do { local $/ = undef; <$file> };
	close $file;
	return $text // '';
}

sub children_of
{
	my ($pid) = @_;
	return split ' ', proc_text("$pid/task/$pid/children");
}

sub threads_of
{
	my ($pid) = @_;
	return map { m{(\d+)$} } glob "/proc/$pid/task/*";
}

# Returns the CPU time of all threads of a process.  It is finer than the ticks of cpu_seconds().
sub running_seconds
{
	my ($pid) = @_;
	return sum0(map { proc_text("$pid/task/$_/schedstat") =~ /^(\d+)/ } threads_of($pid)) / 1e9;
}

# Opens a session with PostgreSQL, or with a node of galera.pl.  Its "backend" is the id of the
# process or thread that serves it.
sub session_open
{
	my ($server) = @_;
	my $session = { server => $server };
	my ($identify, @client);

	if ($server->{socket})
	{
		@client   = ('mariadb', galera_client($server), '-NB', '--unbuffered', 'sbtest');
		$identify = 'SELECT tid FROM information_schema.processlist WHERE id = connection_id()';
		$session->{print_end} = "SELECT '.';";
	}
	else
	{
		@client = ("$ENV{MG_BIN}/psql", qw(-XAtq -v ON_ERROR_STOP=1 -U postgres),
			'-h', $ENV{BENCH_WORK}, '-p', $server->{port}, '-d', $server->{database} // 'postgres');
		$identify = 'SELECT pg_backend_pid()';
		$session->{print_end} = '\echo .';
	}
	$session->{pid}     = open2($session->{out}, $session->{in}, @client);
	$session->{backend} = session_ask($session, $identify);
	return $session;
}

# Returns the output of the statements, and dies if one fails.  Calls $meanwhile every $sample_s
# seconds while they run.
sub session_ask
{
	my ($session, $sql, $meanwhile) = @_;
	my ($answer, $bits) = ('', '');

	syswrite $session->{in}, "$sql;\n$session->{print_end}\n";
	vec($bits, fileno $session->{out}, 1) = 1;
	until ($answer =~ s/\n?^\.\n\z//m)
	{
		$meanwhile->() while $meanwhile && !select(my $ready = $bits, undef, undef, $sample_s);
		sysread $session->{out}, $answer, 4096, length $answer
		  or die "failed on $session->{server}{name}: $sql\n";
	}
	return $answer;
}

sub session_close
{
	my (@sessions) = @_;

	for my $session (@sessions)
	{
		close $session->{in};
		waitpid $session->{pid}, 0;
	}
	return;
}

1;
