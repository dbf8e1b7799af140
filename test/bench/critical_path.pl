# test/bench/critical_path.pl - estimates how long a session's work takes on separate machines.
#
# Servers that share a few cores cannot overlap their work, so elapsed time says little.  This
# samples the scheduler's counters instead.  The critical path is the CPU time of the session's
# backend, plus the CPU time that providers and appliers use while that backend sleeps.  Of the
# other nodes, only the slower one counts.  docs/internals/benchmarks.md has the rules and their
# limits.
#
# A "task" is a process of PostgreSQL, or a thread of MariaDB.  Its role is one of these:
#
#	backend   serves the measured session
#	provider  mgrepl's provider, a WAL sender or receiver, or any other thread of MariaDB
#	applier   applies writesets
#	replay    a standby's startup process, for which no commit waits
#	other     is not on the path

use strict;
use warnings;

use List::Util  qw(any max min pairs sum0);
use Time::HiRes qw(time);

my @roles = pairs(
	provider => qr/provider|walsender|walreceiver/,
	applier  => qr/applier/,
	replay   => qr/startup/);

# Returns the name and the role of a child of the postmaster, or nothing before it has a title.
sub postgres_task
{
	my ($pid) = @_;
	my ($title) = proc_text("$pid/cmdline") =~ /^postgres: ([^\0]*?) *(?:\0|$)/ or return;
	my ($role)  = map { $_->key } grep { $title =~ $_->value } @roles;

	return { name => $title, role => $role // 'other' };
}

# Adds the tasks that have started on this server to $watch->{tasks}, and returns all current ids.
sub find_tasks
{
	my ($watch, $node) = @_;
	my $server = $watch->{servers}[$node];
	my @ids    = $server->{socket} ? threads_of($server->{pid}) : children_of($server->{pid});

	for my $id (grep { !$watch->{tasks}{$_} } @ids)
	{
		my $is_applier = ($watch->{galera_threads}{$id} // '') eq 'applier';
		my $task =
		    $id == $watch->{backend} ? { name => 'backend', role => 'backend' }
		  : $server->{socket}        ? { role => $is_applier ? 'applier' : 'provider' }
		  :                            postgres_task($id) // next;

		$watch->{tasks}{$id} = { %$task, node => $node, is_thread => !!$server->{socket} };
	}
	return grep { $watch->{tasks}{$_} } @ids;
}

# Returns a task's counters, or nothing if it has ended.  "runnable" is its CPU time plus the time
# that it has waited for a core.
sub read_counters
{
	my ($id, $task) = @_;
	my @threads = $task->{role} eq 'provider' && !$task->{is_thread} ? threads_of($id) : $id;
	my %is;

	@is{qw(state kb sleeps)} = proc_text("$id/task/$id/status") =~
	  /^State:\s*(\S).*^RssAnon:\s*(\d+).*^voluntary_ctxt_switches:\s*(\d+)/ms or return;
	for my $thread (@threads)
	{
		my ($cpu_ns, $queued_ns) = split ' ', proc_text("$id/task/$thread/schedstat") or next;

		$is{cpu}      += $cpu_ns / 1e9;
		$is{runnable} += ($cpu_ns + $queued_ns) / 1e9;
	}
	return defined $is{cpu} ? \%is : ();
}

# Adds one interval to the totals.  $used has the growth of the counters, by node and role.
sub account_interval
{
	my ($watch, $seconds, $used, $never_slept) = @_;
	my $backend = $used->[0]{backend} // { runnable => 0 };

	# The kernel counts a wait for a core only when it ends, so it could be mistaken for sleep.
	my $asleep =
	  $watch->{has_returned} || $never_slept->{backend} ? 0 : max(0, $seconds - $backend->{runnable});

	for my $node (0 .. $#$used)
	{
		for my $role (keys %{ $used->[$node] })
		{
			my ($cpu, $runnable) = @{ $used->[$node]{$role} }{qw(cpu runnable)};

			$cpu -= $seconds * $watch->{polling}[ $node ? 1 : 0 ] if $role eq 'provider';
			next if $cpu <= 0;
			$watch->{cpu}[$node]{$role} += $cpu;

			# Beside an applier that never slept, a provider only polls or works in parallel.
			next if $role ne 'applier' && ($role ne 'provider' || $never_slept->{applier});
			$watch->{awaited}[$node] += $cpu * min(1, $asleep / $runnable);
		}
	}
	return;
}

sub watch_sample
{
	my ($watch) = @_;
	my ($now, $is_first) = (time, !$watch->{sampled_at});
	my (@used, %never_slept);

	for my $node (0 .. $#{ $watch->{servers} })
	{
		$used[$node] = {};
		for my $id (find_tasks($watch, $node))
		{
			my $task = $watch->{tasks}{$id};
			next if $task->{role} eq 'other' && !$watch->{all_processes};
			my $is = read_counters($id, $task) or next;

			# A task that starts during the work counts in full.
			$task->{first} //= $is_first ? $is : { cpu => 0, runnable => 0, kb => 0, state => '' };
			my $was = $task->{last} // $task->{first};

			$used[$node]{ $task->{role} }{$_} += max(0, $is->{$_} - $was->{$_}) for qw(cpu runnable);
			$never_slept{ $task->{role} } = 1
			  if "$was->{state}$is->{state}" eq 'RR' && $is->{sleeps} == $was->{sleeps};
			$task->{peak_kb} = max($task->{peak_kb} // 0, $is->{kb});
			$task->{last}    = $is;
		}
	}
	account_interval($watch, $now - $watch->{sampled_at}, \@used, \%never_slept) if !$is_first;
	$watch->{sampled_at} = $now;
	return;
}

sub watch_result
{
	my ($watch) = @_;
	my @tasks   = grep { $_->{last} } values %{ $watch->{tasks} };
	my @others  = 1 .. $#{ $watch->{servers} };
	my $cpu     = sub { my ($node, @of) = @_; sum0 map { $watch->{cpu}[$node]{$_} // 0 } @of };
	my $awaited = sub { my ($node) = @_; $watch->{awaited}[$node] // 0 };
	my %result  = (
		backend  => $cpu->(0, 'backend'),
		sender   => $cpu->(0, 'provider'),
		receiver => max(0, map { $cpu->($_, 'provider') } @others),
		applier  => max(0, map { $cpu->($_, 'applier', 'replay') } @others),
		tasks    => \@tasks);

	for my $task (@tasks)
	{
		my $key = "$task->{role}_mb";

		$task->{growth_mb} = ($task->{peak_kb} - $task->{first}{kb}) / 1024;
		$result{$key} = max($result{$key} // 0, $task->{growth_mb});
	}

	# Current reads on a node wait for its applier, even if the commit does not.
	$result{path} = max(
		$result{backend} + $awaited->(0) + max(0, map { $awaited->($_) } @others),
		map { $_->{last}{cpu} - $_->{first}{cpu} } grep { $_->{role} eq 'applier' } @tasks);
	return \%result;
}

# Runs SQL in a session, and returns the seconds of its "path", of each role, and of the "wall"
# clock.  "ROLE_mb" is the largest growth of a task's private memory, and "tasks" has each one's.
#
#	servers        the system's servers, that of the session first
#	catch_up       returns when all servers have applied the work; it gets a function that samples
#	polling        the share of a core to subtract for the origin's provider, and for each other one
#	all_processes  also samples the tasks with the role "other"
sub critical_path
{
	my ($session, $sql, %p) = @_;
	my $watch  = { polling => [ 0, 0 ], %p, backend => $session->{backend} };
	my $sample = sub { watch_sample($watch) };

	$watch->{galera_threads} = { galera_threads(@{ $p{servers} }) } if $session->{server}{socket};
	$sample->();
	my $began = time;
	session_ask($session, $sql, $sample);
	my $wall = time - $began;
	$sample->();
	$watch->{has_returned} = 1;
	$p{catch_up}->($sample);
	$sample->();

	die "the kernel reports no CPU time in /proc/PID/schedstat\n"
	  if !any { $_->{last} && $_->{last}{cpu} } values %{ $watch->{tasks} };
	return { %{ watch_result($watch) }, wall => $wall, watched => time - $began };
}

1;
