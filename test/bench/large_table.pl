# The tasks of docs/admin/large-tables.md on a partitioned table, under a paced load on all nodes.
#
#	idle                the load alone
#	backfill            a new column, filled in batches
#	index               an index, built concurrently on one partition after the other
#	index_at_once       one CREATE INDEX for all partitions, which blocks their writers
#	partition           an empty partition
#	partition_attached  a partition that is loaded first, and then attached
#
# Each line has the task's duration, the longest answers to clients of an unrelated table and to the
# table's own readers and writers, the errors, and the peak private memory of any process.
# `make bench-large-table` runs it through test/bench/sql.
#
#   BENCH_ROWS=10000000
#   BENCH_PARTITIONS=1000
#   BENCH_BATCH=5000       rows in each transaction of the backfill
#   BENCH_PART=            the tasks; all by default
#   BENCH_SYSTEMS=mgrepl   "plain mgrepl" adds one server

use strict;
use warnings;

use MgFigure;    # first: what follows takes STDOUT for its log
use List::Util qw(pairs sum0);
use MgStalls;
use Test::More;

Test::More->builder->output(\*STDOUT);
my $partitions = $ENV{BENCH_PARTITIONS} || 1000;
my $width      = int(($ENV{BENCH_ROWS} || 10_000_000) / $partitions);
my $rows       = $width * $partitions;
my $batch      = $ENV{BENCH_BATCH} || 5000;
my %part       = map { $_ => 1 } split ' ', $ENV{BENCH_PART} // '';

sub bounds
{
	my ($n) = @_;
	return sprintf 'FOR VALUES FROM (%d) TO (%d)', ($n - 1) * $width, $n * $width;
}

sub load
{
	my ($n) = @_;
	return sprintf 'INSERT INTO events_%d SELECT g, hashint4(g), 0 FROM generate_series(%d, %d) g', $n, ($n - 1) * $width, $n * $width - 1;
}

my $setup = join ";\n", 'SET synchronous_commit = off',
  'CREATE TABLE events (id int, account int, amount int) PARTITION BY RANGE (id)',
  (map { ("CREATE TABLE events_$_ PARTITION OF events " . bounds($_), load($_)) } 1 .. $partitions),
  'ALTER TABLE events ADD PRIMARY KEY (id)', 'VACUUM (FREEZE, ANALYZE) events';

my ($empty, $loaded) = ($partitions + 1, $partitions + 2);
my @tasks = (
	idle     => ['SELECT pg_sleep(3)'],
	backfill => [
		'ALTER TABLE events ADD COLUMN cents bigint',
		map { sprintf 'UPDATE events SET cents = amount * 100 WHERE id >= %d AND id < %d AND cents IS NULL', $_ * $batch, ($_ + 1) * $batch }
		  0 .. ($rows - 1) / $batch ],
	index => [
		'CREATE INDEX events_account ON ONLY events (account)',
		map { ("CREATE INDEX CONCURRENTLY events_${_}_account ON events_$_ (account)",
				"ALTER INDEX events_account ATTACH PARTITION events_${_}_account") } 1 .. $partitions ],
	index_at_once      => ['CREATE INDEX ON events (account, id)'],
	partition          => [ "CREATE TABLE events_$empty PARTITION OF events " . bounds($empty) ],
	partition_attached => [
		sprintf('CREATE TABLE events_%d (LIKE events INCLUDING INDEXES, CHECK (id >= %d AND id < %d))', $loaded, $empty * $width, $loaded * $width),
		load($loaded), "ALTER TABLE events ATTACH PARTITION events_$loaded " . bounds($loaded) ]);

sub long_applies
{
	my ($c) = @_;
	return $c->size > 1 ? sum0(map { $c->status($_, 'long_applies') } $c->all) : 0;
}

for my $system (split ' ', $ENV{BENCH_SYSTEMS} || 'mgrepl')
{
	my $c    = MgStalls::start_system($system, measured_conf() . "max_wal_size = 1GB\n", $setup);
	my $load = MgStalls->new($c);

	$load->add_clients(readers => $c, sub { 'SELECT amount FROM events WHERE id = ' . int rand $rows }, 1 .. 3);
	$load->add_clients(writers => $c, sub { 'UPDATE events SET amount = amount + 1 WHERE id = ' . int rand $rows }, 1 .. 3);
	for my $task (grep { !%part || $part{ $_->key } } pairs @tasks)
	{
		my $before = long_applies($c);
		my $result = $load->measure(@{ $task->value });

		figure($task->key, value => sprintf('%.2f', $result->{seconds}), unit => 's',
			system => $system, rows => $rows, partitions => $partitions,
			(map { ("stall_${_}_s" => sprintf '%.2f', $result->{stall_s}{$_}) } qw(unrelated readers writers)),
			memory_mb => sprintf('%.1f', $result->{memory_mb}), memory_process => $result->{process},
			long_applies => long_applies($c) - $before, MgStalls::error_fields($result));
	}
	undef $load;
	MgStalls::stop_system($c);
}
