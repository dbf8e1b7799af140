# test/bench/databases.pl - what several replicated databases cost.
#
# bench.pl calls it, if BENCH_FILTER matches "databases".  On one cluster of three nodes, ten clients
# on all nodes take turns in the main database and in one other, with four loads.  The updates also
# run in ten databases.  Then 100 databases are left idle, and some of them get their first commit.

use strict;
use warnings;

use Time::HiRes qw(time sleep);

my $seconds    = $ENV{BENCH_SECONDS} || 5;
my $clients    = 10;
my $idle_count = 100;
my $cold_count = 21;
my $retire_s   = 15;    # until idle workers have ended
my $idle_s     = 20;

sub in_database
{
	my ($server, $database) = @_;
	return { %$server, database => $database };
}

# Each client updates its own rows, so that no layout has conflicts.  Other loads are built in.
my %script_of = (
	update => <<'SQL',
\set aid 10000 * :server + random(1, 10000)
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;
SQL
	insert => "INSERT INTO events DEFAULT VALUES;\n");

sub measure_spread
{
	my ($work, $load, @servers) = @_;
	my %database_of = (main => sub { 'postgres' }, other => sub { 'load0' }, ten => sub { "load$_[0]" });
	my $option = "-b $load";
	my @runs;

	if ($script_of{$load})
	{
		append("$work/databases-$load.sql", $script_of{$load});
		$option = "-f '$work/databases-$load.sql'";
	}
	for my $name ('main', 'other', $load eq 'update' ? 'ten' : ())
	{
		my @from = map { in_database($servers[ $_ % 3 ], $database_of{$name}->($_)) } 0 .. $clients - 1;
		push @runs, { name => $name, servers => \@servers, from => \@from };
	}
	run_in_turns(["-M prepared $option"], $clients, $seconds, @runs);
	print json(
		system    => 'databases',
		script    => $_->{name},
		load      => $load,
		clients   => $clients,
		tps       => sprintf('%.0f', $_->{tps}),
		ratio     => ratio($_, $runs[0], 'tps'),
		cpu_ratio => ratio($_, $runs[0], 'cpu')) for @runs;
	return;
}

sub measure_idle_databases
{
	my (@servers) = @_;

	sleep $retire_s;
	my ($cpu, $began) = (cpu_seconds(@servers), time());
	sleep $idle_s;
	print json(
		system                 => 'databases',
		script                 => 'idle',
		databases              => $idle_count,
		percent_of_a_core      => sprintf('%.2f', 100 * (cpu_seconds(@servers) - $cpu) / (time() - $began) / @servers),
		processes_of_each_node => query($servers[1], q{SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'mgrepl%'}));
	return;
}

# The time of a COMMIT that waits until all nodes have applied it, by the server's clock.
sub measure_cold
{
	my ($server) = @_;
	my @ms = sort { $a <=> $b } map {
		query(in_database($server, "idle$_"), q{
			SET mgrepl.durability = applied; BEGIN; INSERT INTO t VALUES (1); COMMIT;
			SELECT 1000 * extract(epoch FROM clock_timestamp() - statement_timestamp())})
	} 1 .. $cold_count;

	print json(
		system    => 'databases',
		script    => 'cold',
		median_ms => sprintf('%.1f', $ms[ $#ms / 2 ]),
		worst_ms  => sprintf('%.1f', $ms[-1]));
	return;
}

sub measure_databases
{
	my ($work) = @_;

	return if 'databases' !~ /@{[ $ENV{BENCH_FILTER} || '.' ]}/;
	my @servers = make_cluster('databases', '', 1);
	query($servers[0], 'CREATE DATABASE load0');
	fill(in_database($servers[0], 'load0'), 1);
	query(in_database($servers[0], $_), 'CREATE TABLE events (id bigserial PRIMARY KEY)') for 'postgres', 'load0';
	query($servers[0], "CREATE DATABASE load$_ TEMPLATE load0") for 1 .. $clients - 1;
	query($_, 'CHECKPOINT') for @servers;
	measure_spread($work, $_, @servers) for qw(update insert tpcb-like select-only);

	query(in_database($servers[0], 'template1'), 'CREATE TABLE t (id int PRIMARY KEY)');
	query($servers[0], "CREATE DATABASE idle$_") for 1 .. $idle_count;
	query($_, 'CHECKPOINT') for @servers;
	measure_idle_databases(@servers);
	measure_cold($servers[1]);
	stop(reverse @servers);
	return;
}

1;
