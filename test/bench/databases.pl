# test/bench/databases.pl - what several replicated databases cost.
#
# bench.pl calls it, if BENCH_FILTER matches "databases".  On one cluster of three nodes, ten clients
# on all nodes take turns in the main database, in one other database, and in ten.  Then 100
# databases are left idle, and some of them get their first commit.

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

# Each client has its own rows, so that no layout has conflicts.
sub measure_spread
{
	my ($work, @servers) = @_;
	my %database_of = (main => sub { 'postgres' }, other => sub { 'load0' }, ten => sub { "load$_[0]" });
	my @runs;

	append("$work/own-rows.sql", <<'SQL');
\set aid 10000 * :server + random(1, 10000)
UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;
SQL
	for my $name (sort keys %database_of)
	{
		my @from = map { in_database($servers[ $_ % 3 ], $database_of{$name}->($_)) } 0 .. $clients - 1;
		push @runs, { name => $name, servers => \@servers, from => \@from };
	}
	run_in_turns(["-M prepared -f '$work/own-rows.sql'"], $clients, $seconds, @runs);
	print json(
		system    => 'databases',
		script    => $_->{name},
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
	query($servers[0], "CREATE DATABASE load$_ TEMPLATE load0") for 1 .. $clients - 1;
	query($_, 'CHECKPOINT') for @servers;
	measure_spread($work, @servers);

	query(in_database($servers[0], 'template1'), 'CREATE TABLE t (id int PRIMARY KEY)');
	query($servers[0], "CREATE DATABASE idle$_") for 1 .. $idle_count;
	query($_, 'CHECKPOINT') for @servers;
	measure_idle_databases(@servers);
	measure_cold($servers[1]);
	stop(reverse @servers);
	return;
}

1;
