# test/bench/large.pl - what one large transaction costs, and what an idle system does.
#
# bench.pl calls it with its systems; those count that have their clients on one server.
# BENCH_FILTER is held against "system idle" and "system large-insert" (large-copy,
# large-update).
#
# A large transaction adds BENCH_ROWS rows to a table with a key, or updates a fifth as many.
# Meanwhile one small writer on each server that takes writes commits every 10 ms.  The systems
# take turns, BENCH_ROUNDS times.  Times, and their ratios within a round, are the median; waits,
# provider's rounds and memory are the worst.
#
#	statement_s, commit_s       from BEGIN to the end of the statement, and of COMMIT
#	visible_s                   ... and until a session on each server sees the rows
#	longest_without_commit_s_N  of the small writer on each server; 1 is the origin
#	state_changes               of all nodes, by their logs, and new views
#	backend_us_per_row          processor time of the session's backend
#	capture_us_per_row          what that is more than on the plain server
#	others_us_per_row           processor time of all processes of another server
#	*_mb                        a process's own memory, without what it shares or maps

use strict;
use warnings;

use IPC::Open2;
use List::Util qw(max shuffle sum0);
use Time::HiRes qw(time);

my $rows    = $ENV{BENCH_ROWS}   || 1_000_000;
my $rounds  = $ENV{BENCH_ROUNDS} || 3;
my $idle_s  = $ENV{BENCH_SECONDS} || 10;
my $look_s  = 0.02;    # at the memory, while a statement runs
my @changes = ('insert', 'copy', 'update');

sub large_rows { return $_[0] eq 'update' ? int($rows / 5) : $rows; }

sub large_is_chosen
{
	my ($system, $what) = @_;
	return $system ne 'mgrepl-spread' && (!length($ENV{BENCH_FILTER} // '') || "$system $what" =~ /$ENV{BENCH_FILTER}/);
}

sub large_wanted
{
	my ($system) = @_;
	return scalar grep { large_is_chosen($system, $_) } 'idle', 'tables', map { "large-$_" } @changes;
}

sub large_median { return @_ ? (sort { $a <=> $b } @_)[ $#_ / 2 ] : undef; }

# Empty if the process has ended.
sub proc_text
{
	my ($path) = @_;
	open my $f, '<', "/proc/$path" or return '';
	local $/;
	return <$f> // '';
}

sub children_of { return split ' ', proc_text("$_[0]/task/$_[0]/children"); }

# Seconds on a processor, of all threads of these processes.  Finer than the ticks of cpu_seconds.
sub running_seconds
{
	return sum0(map { proc_text(s{^/proc/}{}r) =~ /^(\d+)/ } map { glob "/proc/$_/task/*/schedstat" } @_) / 1e9;
}

# ---- sessions that stay open ----

sub session_open
{
	my ($s) = @_;
	my $session = { server => $s };
	$session->{pid} = open2($session->{out}, $session->{in}, "$ENV{MG_BIN}/psql", '-XAtq', '-v', 'ON_ERROR_STOP=1',
		'-h', $ENV{BENCH_WORK}, '-p', $s->{port}, '-U', 'postgres', '-d', 'postgres');
	$session->{backend} = session_ask($session, 'SELECT pg_backend_pid()');
	return $session;
}

# The answer, of one line at most.  $meanwhile is called while there is none.
sub session_ask
{
	my ($session, $sql, $meanwhile) = @_;
	my ($answer, $bits) = ('', '');
	syswrite $session->{in}, "$sql;\n\\echo .\n";
	vec($bits, fileno $session->{out}, 1) = 1;
	until ($answer =~ s/\n?^\.\n\z//m)
	{
		$meanwhile->() while $meanwhile && !select(my $ready = $bits, undef, undef, $look_s);
		sysread $session->{out}, $answer, 4096, length $answer or die "failed on $session->{server}{name}: $sql\n";
	}
	return $answer;
}

sub session_close
{
	for (@_)
	{
		close $_->{in};
		waitpid $_->{pid}, 0;
	}
	return;
}

# ---- small writers ----

sub writer_begin
{
	my ($s, $id) = @_;
	my $file = "$ENV{BENCH_WORK}/small.$id";
	unlink glob "$file.*";
	append("$file.sql", "UPDATE bench_small SET n = n + 1 WHERE id = $id;\n\\sleep 10 ms\n");
	my $pid = open my $out, '-|', "exec $ENV{MG_BIN}/pgbench -h '$ENV{BENCH_WORK}' -p $s->{port} -U postgres -n -f '$file.sql'"
	  . " -T 600 -l --log-prefix='$file.log' postgres 2>&1" or die $!;
	return { server => $s, id => $id, pid => $pid, out => $out, file => $file };
}

# Returns when it has committed once more.
sub writer_is_at_work
{
	my ($w) = @_;
	my $n = query($w->{server}, "SELECT n FROM bench_small WHERE id = $w->{id}");
	wait_for($w->{server}, "SELECT n > $n FROM bench_small WHERE id = $w->{id}", 't');
	return;
}

# Ends it.  Returns its longest time without a commit, of those that reach into the given time.
sub writer_end
{
	my ($w, $from, $to) = @_;
	kill 'ALRM', $w->{pid};
	my $said = join '', readline $w->{out};
	close $w->{out} or die "the small writer on $w->{server}{name} has failed:\n$said";
	open my $log, '<', (glob "$w->{file}.log.*")[0] or die $!;
	my @at = map { /^\d+ \d+ \d+ \d+ (\d+) (\d+)/ ? $1 + $2 / 1e6 : () } <$log>;
	return max map { $at[$_] - $at[ $_ - 1 ] } grep { $at[$_] > $from && $at[ $_ - 1 ] < $to } 1 .. $#at;
}

# ---- one large transaction ----

sub note_memory
{
	my ($peak, $backend, @servers) = @_;
	for my $pid (map { children_of($_->{pid}) } @servers)
	{
		my ($kind) = $pid == $backend ? 'backend' : proc_text("$pid/cmdline") =~ /(provider|applier)/ or next;
		$peak->{$kind} = max($peak->{$kind} // 0, map { $_ / 1024 } proc_text("$pid/status") =~ /^RssAnon:\s*(\d+)/m);
	}
	return;
}

sub status_of { return query($_[0], "SELECT value FROM mgrepl.status WHERE name = '$_[1]'"); }

# Rises with each new view, and with each change of a node's state.
sub changes_so_far
{
	return status_of($_[0], 'view_id') + sum0 map { `grep -c 'node: state .* -> ' '$_->{dir}.log'` } @_;
}

# $servers: the origin first.  $v is what the last row holds afterwards.
sub large_once
{
	my ($is_cluster, $servers, $sql, $last, $v) = @_;
	my ($origin, @others) = @$servers;
	my (%got, %peak);

	query($_, 'CHECKPOINT') for @$servers;
	my @sessions = map { session_open($_) } @$servers;
	my @writers = map { writer_begin($servers->[$_], $_) } $is_cluster ? 0 .. $#$servers : 0;
	writer_is_at_work($_) for @writers;
	my $changes = $is_cluster && changes_so_far(@$servers);
	query($_, 'SELECT mgrepl.stat_reset()') for $is_cluster ? @$servers : ();

	my $backend = $sessions[0]{backend};
	my $look = sub { note_memory(\%peak, $backend, @$servers) };
	my ($others_cpu, $backend_cpu, $began) = (cpu_seconds(@others), running_seconds($backend), time);
	session_ask($sessions[0], "BEGIN; $sql", $look);
	$got{statement} = time - $began;
	session_ask($sessions[0], 'COMMIT', $look);
	$got{commit} = time - $began;
	$got{backend_cpu} = running_seconds($backend) - $backend_cpu;
	for my $session (@sessions)
	{
		until (session_ask($session, "SELECT v FROM bench_large WHERE id = $last") eq $v)
		{
			die "$session->{server}{name} does not get the rows\n" if time - $began > 10 * $got{commit} + 120;
			select undef, undef, undef, 0.005;
			$look->();
		}
	}
	$got{visible} = time - $began;

	# What the transaction leaves to be cleared away holds the small writers up, too.
	writer_is_at_work($_) for @writers;
	my $ended = time;
	writer_is_at_work($_) for @writers;
	$got{waits} = [ map { writer_end($_, $began, $ended) } @writers ];
	$got{others_cpu} = (cpu_seconds(@others) - $others_cpu) / @others if @others;
	session_close(@sessions);
	return { %got, %peak } if !$is_cluster;
	return {
		%got, %peak,
		changes => changes_so_far(@$servers) - $changes,
		round_ms => max(map { status_of($_, 'provider_longest_round_cpu_us') / 1000 } @$servers) };
}

# $all: the runs of each system, by round.
sub large_report
{
	my ($system, $change, $all) = @_;
	my ($plain, $standbys) = @$all{ 'plain', 'standbys' };
	my @runs   = @{ $all->{$system} };
	my $count  = large_rows($change);
	my $worst  = sub { my ($key) = @_; max(map { $_->{$key} // () } @runs) };
	my $figure = sub { my ($name, $format, $value) = @_; defined $value ? ($name => sprintf $format, $value) : () };
	my %is     = map { my $key = $_; $key => large_median(map { $_->{$key} // () } @runs) } 'statement', 'commit', 'visible', 'backend_cpu', 'others_cpu';
	my @rounds = $plain ? 0 .. $#runs : ();
	my $more   = large_median(map { $runs[$_]{backend_cpu} - $plain->[$_]{backend_cpu} } $system =~ /^mgrepl/ ? @rounds : ());

	print json(
		system => $system, script => "large-$change", rows => $count,
		(map { $figure->("${_}_s", '%.2f', $is{$_}) } 'statement', 'commit', 'visible'),
		$figure->('ratio_to_plain', '%.2f', large_median(map { $runs[$_]{commit} / $plain->[$_]{commit} } @rounds)),
		$standbys ? with_spread('ratio_to_standbys', '%.2f', map { $runs[$_]{commit} / $standbys->[$_]{commit} } 0 .. $#runs) : (),
		visible_to_commit => sprintf('%.2f', large_median(map { $_->{visible} / $_->{commit} } @runs)),
		(map { my $i = $_; $figure->('longest_without_commit_s_' . ($i + 1), '%.3f', max map { $_->{waits}[$i] } @runs) } 0 .. $#{ $runs[0]{waits} }),
		$figure->('state_changes', '%d', defined $runs[0]{changes} ? sum0(map { $_->{changes} } @runs) : undef),
		$figure->('provider_longest_round_cpu_ms', '%.1f', $worst->('round_ms')),
		$figure->('backend_us_per_row', '%.2f', $is{backend_cpu} / $count * 1e6),
		$figure->('capture_us_per_row', '%.2f', $more && $more / $count * 1e6),
		$figure->('others_us_per_row', '%.2f', $is{others_cpu} && $is{others_cpu} / $count * 1e6),
		map { $figure->("${_}_mb", '%.0f', $worst->($_)) } 'backend', 'provider', 'applier');
	return;
}

sub measure_idle
{
	my @systems = grep { large_is_chosen($_->{name}, 'idle') } @_ or return;
	select undef, undef, undef, 2;    # what the last commit has set going ends

	# Of the processes that are there at both ends: another one would count with all that it has ever done, or with nothing.
	my @before = map { +{ map { $_ => running_seconds($_) } map { ($_->{pid}, children_of($_->{pid})) } @{ $_->{servers} } } } @systems;
	my $began = time;
	select undef, undef, undef, $idle_s;
	my $took = time - $began;
	for my $system (@systems)
	{
		my $before = shift @before;
		my $used = sum0 map { max(0, running_seconds($_) - $before->{$_}) } keys %$before;
		print json(system => $system->{name}, script => 'idle', servers => scalar @{ $system->{servers} },
			percent_of_a_core => sprintf('%.2f', 100 * $used / $took));
	}
	return;
}

# Makes the tables, measures one transaction, and drops them.
sub large_turn
{
	my ($system, $change) = @_;
	my $servers = $system->{servers};
	my $file    = "$ENV{BENCH_WORK}/large.copy";
	my $count   = large_rows($change);
	my %sql     = (
		insert => "INSERT INTO bench_large SELECT g, 'row ' || g FROM generate_series(1, $count) g",
		copy   => "COPY bench_large FROM '$file'",
		update => 'UPDATE bench_large SET v = upper(v)');

	append($file, join '', map { "$_\trow $_\n" } 1 .. $rows) if !-e $file;
	query($servers->[0], q{CREATE TABLE bench_large (id int PRIMARY KEY, v text) WITH (autovacuum_enabled = off);
CREATE TABLE bench_small (id int PRIMARY KEY, n int); INSERT INTO bench_small SELECT generate_series(0, 9), 0});
	wait_for($_, "SELECT to_regclass('bench_large') IS NOT NULL", 't') for @$servers;
	if ($change eq 'update')
	{
		query($servers->[0], $sql{insert});
		wait_for($_, 'SELECT count(*) FROM bench_large', $count) for @$servers;
	}
	my $run = large_once(scalar($system->{name} =~ /^mgrepl/), $servers, $sql{$change}, $count, ($change eq 'update' ? 'ROW' : 'row') . " $count");
	query($servers->[0], 'DROP TABLE bench_large, bench_small');
	wait_for($_, "SELECT to_regclass('bench_large') IS NULL", 't') for @$servers;
	return $run;
}

sub measure_large
{
	for my $change (@changes)
	{
		my @systems = grep { large_is_chosen($_->{name}, "large-$change") } @_;
		my %runs;
		push @{ $runs{ $_->{name} } }, large_turn($_, $change) for map { shuffle @systems } 1 .. $rounds;
		large_report($_->{name}, $change, \%runs) for @systems;
	}
	return;
}

1;
