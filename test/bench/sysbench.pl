# test/bench/sysbench.pl - sysbench as the common client of PostgreSQL and MariaDB.
#
# A server with a "socket" is MariaDB.  Clients reach a server with a "tcp_host" there, without TLS.
# The workload "zones-LOAD" is that load of zones.lua.
#
# The oltp tables have explicit ids, because Galera's auto-increment leaves gaps in which updates
# would find no row.  Everything else is sysbench's default: prepared statements, the "special"
# distribution, and a retry after a conflict.
# The suffix "-uniform" chooses rows uniformly.  "tpcc-random" routes transactions at random, and
# of the tpcc loads only "tpcc-prepared" prepares its statements.

use strict;
use warnings;

use Fcntl qw(LOCK_EX LOCK_UN SEEK_SET);
use File::Temp;
use FindBin;
use List::Util qw(all mesh sum0 uniq);
use POSIX qw(WNOHANG);
use Time::HiRes qw(sleep time);

my $tables     = 4;
my $rows       = 50_000;
my $poll_s     = 0.02;
my $patience_s = 60;
my $seed       = 0;
my @fields     = qw(committed attempts busy_s waiting);    # Client in counted.lua
my @begun;    # the processes of sysbench_begin() that sysbench_end() has not ended

sub sysbench_connection
{
	my ($server) = @_;
	my ($host, $port) = @$server{qw(tcp_host port)};

	if ($server->{socket})
	{
		return ('--db-driver=mysql', '--mysql-user=root',
			$host ? ("--mysql-host=$host", "--mysql-port=$port") : "--mysql-socket=$server->{socket}");
	}
	return ('--db-driver=pgsql', '--pgsql-user=postgres', '--pgsql-host=' . ($host // $ENV{BENCH_WORK}),
		"--pgsql-port=$port", '--pgsql-db=' . ($server->{database} // 'postgres'));
}

# $k is the server's index in its cluster.
sub sysbench_spawn
{
	my ($name, $server, $k, @arguments) = @_;
	my ($workload, $variant) = (split(/-/, $name), '');
	my @data = $workload eq 'zones' ? "--load=$variant"
	  : $workload eq 'tpcc'
	  ? ('--home=' . ($variant eq 'random' ? 0 : $k + 1), $variant eq 'prepared' ? '--prepared=on' : ())
	  : ("--tables=$tables", "--table-size=$rows", '--auto_inc=off', $variant ? "--rand-type=$variant" : ());

	# The default seed is the time, so processes that start together would choose the same rows.
	local $ENV{BENCH_WORKLOAD} = $workload;
	local $ENV{PGSSLMODE}      = 'disable';
	return spawn('sysbench', "$FindBin::RealBin/counted.lua", sysbench_connection($server), @data,
		'--rand-seed=' . ++$seed, @arguments);
}

sub sysbench_failed
{
	die "sysbench has failed:\n" . `tail -n 20 '$ENV{BENCH_WORK}/commands.log'`;
}

# Waits until all servers have what was loaded through the first, and updates their statistics.
sub sysbench_settle
{
	my (@servers) = @_;

	return galera_settle(@servers) if $servers[0]{socket};
	query($servers[0], 'CREATE TABLE loaded ()');
	for my $server (@servers)
	{
		wait_for($server, "SELECT to_regclass('loaded') IS NOT NULL", 't');
		query($server, 'VACUUM ANALYZE') if query($server, 'SELECT pg_is_in_recovery()') eq 'f';
	}
	return;
}

# Loads the tables into all systems at once.  Each argument is [ servers, workloads ... ].
sub sysbench_prepare
{
	my (@systems) = @_;
	my @pids;

	for my $system (@systems)
	{
		my ($servers, @workloads) = @$system;
		push @pids, sysbench_spawn($_, $servers->[0], 0, 'prepare')
		  for uniq map { /^tpcc/ ? 'tpcc' : 'oltp_common' } @workloads;
	}
	for my $pid (@pids)
	{
		waitpid $pid, 0;
		sysbench_failed() if $?;
	}
	sysbench_settle(@{ $_->[0] }) for @systems;
	system 'sync', '--file-system', $ENV{BENCH_WORK};
	return;
}

sub sysbench_set_paused
{
	my ($paused, @processes) = @_;

	for my $file (map { $_->{shared} } @processes)
	{
		flock $file, LOCK_EX if $paused;
		sysseek $file, 0, SEEK_SET;
		syswrite $file, pack 'd', $paused or die "$file: $!";
		flock $file, LOCK_UN if !$paused;
	}
	return;
}

# Returns a hash of @fields for each client.
sub sysbench_clients
{
	my (@processes) = @_;
	my @clients;

	for my $process (@processes)
	{
		my $file = $process->{shared};

		sysbench_failed() if waitpid($process->{pid}, WNOHANG) != 0;
		sysseek $file, 0, SEEK_SET;
		sysread $file, my $bytes, -s $file or die "$file: $!";
		my (undef, @values) = unpack 'd*', $bytes;
		push @clients, { mesh \@fields, [ splice @values, 0, scalar @fields ] } while @values;
	}
	return @clients;
}

# Returns the seconds, with retries, of each transaction that has ended since the last call.
sub sysbench_latencies
{
	my (@processes) = @_;
	my @seconds;

	for my $file (map { $_->{latencies} } @processes)
	{
		sysread($file, my $bytes, -s $file) // die "$file: $!";
		push @seconds, unpack 'd*', $bytes;
	}
	return @seconds;
}

sub sysbench_wait_until_paused
{
	my (@processes) = @_;
	my $end = time() + $patience_s;

	until (all { $_->{waiting} } sysbench_clients(@processes))
	{
		die "a transaction has not ended within $patience_s s\n" if time() > $end;
		sleep $poll_s;
	}
	return;
}

sub sysbench_pause
{
	my (@processes) = @_;

	sysbench_set_paused(1, @processes);
	return sysbench_wait_until_paused(@processes);
}

# Starts paused clients, spread over the servers.  Returns a process for each server with clients.
sub sysbench_begin
{
	my ($workload, $clients, @servers) = @_;
	my @processes;

	for my $k (0 .. $#servers)
	{
		my $threads = int(($clients + $#servers - $k) / @servers) or next;
		my $process = { map { $_ => File::Temp->new('mgrepl-bench.XXXXXX', DIR => '/dev/shm') } qw(shared latencies) };

		local @ENV{qw(BENCH_SHARED BENCH_LATENCIES)} = map { $_->filename } @$process{qw(shared latencies)};
		chown((stat $ENV{BENCH_WORK})[ 4, 5 ], @ENV{qw(BENCH_SHARED BENCH_LATENCIES)});
		syswrite $process->{shared}, pack 'd*', (0) x (1 + @fields * $threads);
		sysbench_set_paused(1, $process);
		$process->{pid} =
		  sysbench_spawn($workload, $servers[$k], $k, "--threads=$threads", '--time=0', 'run');
		push @processes, $process;
		push @begun,     $process;
	}
	sysbench_wait_until_paused(@processes);
	return @processes;
}

# Lets the clients run for that time, and finish their transactions.  Returns the transactions per
# second within the time.
sub sysbench_run
{
	my ($seconds, @processes) = @_;
	my $committed = sub { sum0 map { $_->{committed} } sysbench_clients(@processes) };
	my ($before, $began) = ($committed->(), time());

	sysbench_set_paused(0, @processes);
	sleep $seconds;
	my $tps = ($committed->() - $before) / (time() - $began);
	sysbench_pause(@processes);
	return $tps;
}

sub sysbench_end
{
	my (@processes) = @_;
	for my $process (@processes)
	{
		@begun = grep { $_ != $process } @begun;
		next if waitpid($process->{pid}, WNOHANG) != 0;
		kill 'KILL', $process->{pid};
		waitpid $process->{pid}, 0;
	}
	return;
}

sub sysbench_end_all
{
	return sysbench_end(@begun);
}

1;
