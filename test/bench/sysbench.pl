# test/bench/sysbench.pl - sysbench as the common client of PostgreSQL and MariaDB.
#
# A server with a "socket" is MariaDB.  The tables have explicit ids, because Galera's
# auto-increment leaves gaps in which updates would find no row.  Everything else is sysbench's
# default: prepared statements, the "special" distribution, and a retry after a conflict.

use strict;
use warnings;

use FindBin;
use List::Util qw(shuffle sum0);
use POSIX qw(WNOHANG);
use Time::HiRes qw(sleep time);

my $tables    = 4;
my $rows      = 50_000;
my $turn_s    = 0.25;
my $warm_up_s = 1;
my $drain_s   = 0.02;
my $round_s   = 1;
my $started   = 0;

sub sysbench_options
{
	my ($server) = @_;
	my @connection = $server->{socket}
	  ? ('--db-driver=mysql', "--mysql-socket=$server->{socket}", '--mysql-user=root')
	  : ('--db-driver=pgsql', "--pgsql-host=$ENV{BENCH_WORK}", "--pgsql-port=$server->{port}",
		'--pgsql-user=postgres', '--pgsql-db=postgres');
	return (@connection, "--tables=$tables", "--table-size=$rows", '--auto_inc=off');
}

# Loads the tables through the first server, and waits until all servers have the expected ids.
sub sysbench_prepare
{
	my (@servers) = @_;
	my $ids = "SELECT count(*) FROM sbtest$tables WHERE id BETWEEN 1 AND $rows";

	run('sysbench', 'oltp_common', sysbench_options($servers[0]), 'prepare');
	for my $server (@servers)
	{
		if ($server->{socket})
		{
			my $found = galera_query($server, "USE sbtest; SET wsrep_sync_wait = 1; $ids") // 0;
			die "$server->{name} has $found of $rows rows\n" if $found != $rows;
			next;
		}
		wait_for($server, "SELECT to_regclass('k_$tables') IS NOT NULL", 't');
		wait_for($server, $ids, $rows);
		query($server, 'VACUUM ANALYZE') if query($server, 'SELECT pg_is_in_recovery()') eq 'f';
	}
	return;
}

# Starts the clients, spread over the servers.  Returns a process and its counters for each server.
sub sysbench_begin
{
	my ($workload, $clients, @servers) = @_;
	my @processes;

	for my $k (0 .. $#servers)
	{
		my $threads = int(($clients + $#servers - $k) / @servers) or next;
		my $counts = "/dev/shm/mgrepl-bench.$$." . ++$started;

		append($counts, "\0" x (8 * $threads));
		chmod 0666, $counts;
		local @ENV{ 'BENCH_WORKLOAD', 'BENCH_COUNTS' } = ($workload, $counts);
		push @processes, {
			path => $counts,
			pid  => spawn(
				'sysbench', "$FindBin::RealBin/counted.lua", sysbench_options($servers[$k]),
				"--threads=$threads", '--time=0', 'run') };
	}
	return @processes;
}

sub sysbench_committed
{
	my (@processes) = @_;
	my $sum = 0;

	for my $process (@processes)
	{
		die "sysbench has failed:\n" . `tail -n 20 '$ENV{BENCH_WORK}/commands.log'`
		  if waitpid($process->{pid}, WNOHANG) != 0;
		open my $file, '<:raw', $process->{path} or die "$process->{path}: $!";
		sysread $file, my $bytes, 4096;
		close $file;
		$sum += sum0 unpack 'Q*', $bytes;
	}
	return $sum;
}

sub sysbench_end
{
	my (@processes) = @_;
	for my $process (@processes)
	{
		kill 'KILL', $process->{pid};
		waitpid $process->{pid}, 0;
		unlink $process->{path};
	}
	return;
}

# Lets the clients of one system run, and adds the transactions, time and CPU time to %$sum.
sub sysbench_turn
{
	my ($run, $seconds, $sum) = @_;
	my @pids      = map { $_->{pid} } @{ $run->{sysbench} };
	my $cpu       = cpu_seconds(@{ $run->{servers} });
	my $committed = sysbench_committed(@{ $run->{sysbench} });
	my $began     = time();

	kill 'CONT', @pids;
	sleep $seconds;
	kill 'STOP', @pids;
	$sum->{seconds} += time() - $began;
	$sum->{committed} += sysbench_committed(@{ $run->{sysbench} }) - $committed;
	sleep $drain_s;
	$sum->{cpu} += cpu_seconds(@{ $run->{servers} }) - $cpu;
	return;
}

# Runs the workload on the systems, in turns.  Each run has "servers", and "from" for those with
# clients.  Adds "tps" and "cpu_us", with one figure for each round, and "committed".
sub sysbench_in_turns
{
	my ($workload, $clients, $rounds, @runs) = @_;

	for my $run (@runs)
	{
		$run->{sysbench} = [ sysbench_begin($workload, $clients, @{ $run->{from} }) ];
		sysbench_turn($run, $warm_up_s, {});
		@$run{ 'tps', 'cpu_us' } = ([], []);
	}
	for (1 .. $rounds)
	{
		my %sums = map { $_->{name} => {} } @runs;

		sysbench_turn($_, $turn_s, $sums{ $_->{name} })
		  for map { shuffle @runs } 1 .. $round_s / $turn_s;
		for my $run (@runs)
		{
			my $sum = $sums{ $run->{name} };

			die "$run->{name}: no transaction was committed in a round\n" if !$sum->{committed};
			push @{ $run->{tps} },    $sum->{committed} / $sum->{seconds};
			push @{ $run->{cpu_us} }, 1e6 * $sum->{cpu} / $sum->{committed};
		}
	}
	$_->{committed} = sysbench_committed(@{ $_->{sysbench} }) for @runs;
	sysbench_end(map { @{ $_->{sysbench} } } @runs);
	return;
}

1;
