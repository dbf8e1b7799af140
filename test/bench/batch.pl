# What the row locks of a large transaction cost on three nodes, at a round trip of 1.5 ms.
#
#	batch_time      a lone UPDATE on a follower, with its COMMIT, relative to release 1.6
#	batch_memory    the peak private memory of any process meanwhile
#	batch_insert    the same time for an INSERT; the best of three rounds
#	batch_delay     the longest transaction of writers of other rows, on all nodes and in the same
#	                table, beside an INSERT or a DELETE and its ROLLBACK or COMMIT
#	batch_failover  the pause of such a writer if the leader crashes beside the open batch;
#	                "without_batch" is the same with no batch
#
# `test/bench/sql batch` runs it.
#
#   BENCH_ROWS="100000 1000000"  the sizes for batch_time and batch_insert
#   BENCH_DELAY_ROWS=5000000     the size for batch_delay and batch_failover
#   BENCH_PART=batch_delay       only these; batch_time includes batch_memory, and batch_delay
#                                includes batch_failover and needs no release 1.6
#   MG_RELEASE_COPT=-O2          how release 1.6 is compiled; it should match this build

use strict;
use warnings;

use MgNetns;
use MgFigure;    # before what takes STDOUT for its log
use File::Basename qw(dirname);
use List::Util qw(max min);
use MgCluster;
use MgLocks qw(must);
use MgRelease;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);
use Test::More;
use Time::HiRes qw(time);

require(dirname(__FILE__) . '/delay.pl');

Test::More->builder->output(\*STDOUT);
my @sizes = split ' ', $ENV{BENCH_ROWS} || '100000 1000000';
my %part  = map { $_ => 1 } split ' ', $ENV{BENCH_PART} || 'batch_time batch_insert batch_delay';
my $delay_rows = $ENV{BENCH_DELAY_ROWS} || 5_000_000;
my ($round_trip_ms, $patience_s) = (1.5, 600);

# The relay of delay.pl asks for its ports, which are those of the nodes.
my @ports;
sub free_port { return shift @ports; }

# Returns a cluster that node 1 leads, and whose nodes reach each other through a relay.
sub start_cluster
{
	my ($release) = @_;
	my %options = (
		name         => $release ? 'old' : 'new',
		mode         => 'transparent',
		main         => 'postgres',
		fixed_leader => 1,
		conf => measured_conf() . "mgrepl.suspect_timeout = 1s\nmgrepl.inactive_timeout = 5s\n",
		setup => 'CREATE TABLE bulk (id bigint PRIMARY KEY, v int);
			CREATE TABLE big AS SELECT generate_series(1, ' . ($part{batch_time} ? max(@sizes) : 1) . ') id, 0 v;
			ALTER TABLE big ADD PRIMARY KEY (id); ANALYZE big');
	my $c = $release ? $release->cluster(%options) : MgCluster->new(%options);

	@ports = map { $c->address($_) =~ /:(\d+)/ } $c->all;
	my $network = make_network($c->size, 1);
	for my $i (reverse $c->all)
	{
		$c->node($i)->append_conf('postgresql.conf',
			"mgrepl.node_address = '$network->{host}:$network->{ports}[ $i - 1 ]'\n");
		$c->node($i)->stop;
		$release ? $release->start($c, $i) : $c->node($i)->start;
		MgRelease::wait_for_all($c);
	}
	$c->wait_linked;
	set_round_trip($network, $round_trip_ms);
	return ($c, $network);
}

sub followers { my ($c) = @_; my $leader = $c->leader(1); return grep { $_ != $leader } $c->all; }

sub private_mb
{
	my ($pid) = @_;
	open my $status, '<', "/proc/$pid/status" or return 0;
	my @lines = <$status>;
	close $status;
	return max(0, map { /^RssAnon:\s*(\d+)/ ? $1 / 1024 : () } @lines);
}

# Runs SQL, and returns the peak memory of the cluster's processes meanwhile.
sub run_sampled
{
	my ($c, $session, $sql) = @_;
	my $peak = 0;

	$session->start($sql);
	MgCluster::wait_for($sql, sub {
		$peak = max($peak, map { private_mb($_) } map { $c->processes($_) } $c->all);
		return $session->finished;
	}, $patience_s);
	my $result = $session->finish;
	die "$sql: $result->{err}" if !$result->{ok};
	return $peak;
}

sub lone_batch
{
	my ($c, $sql) = @_;
	my $session = $c->session((followers($c))[0]);
	my $began   = must($session, 'SELECT clock_timestamp()');
	my $ended   = "SELECT set_config('bench.ended', clock_timestamp()::text, false)";
	my $peak    = run_sampled($c, $session, "BEGIN; $sql; COMMIT; $ended");
	my $seconds = must($session,
		"SELECT extract(epoch FROM current_setting('bench.ended')::timestamptz - '$began')");

	$session->quit;
	$c->settle;
	return { seconds => $seconds, mb => $peak };
}

sub insertion { my ($rows) = @_; return "INSERT INTO bulk SELECT generate_series(1, $rows), 0"; }

# Returns the longest transaction of one writer on each node, in seconds, while a batch runs and ends.
# The writers use the rows with negative keys.
sub longest_delay
{
	my ($c, $sql, $end) = @_;
	my $base = $c->node(1)->basedir . '/writer';
	my $batch = $c->session((followers($c))[0]);

	unlink glob "$base*";
	append_to_file("$base.sql", "\\set id random(10, 1000000000000)\nBEGIN;\n"
		  . "UPDATE bulk SET v = v + 1 WHERE id = -:node;\nINSERT INTO bulk VALUES (-:id, 0);\nCOMMIT;\n"
		  . "\\sleep 10 ms\n");
	my @writers = map {
		$c->pgbench_start($_, '-f', "$base.sql", '-D', "node=$_", '-T', 10 * $patience_s, '-l',
			"--log-prefix=$base-$_")
	} $c->all;
	my $written = 'SELECT sum(v) FROM bulk WHERE id IN (-1, -2, -3)';
	my $await_writers = sub {
		my $enough = must($batch, $written) + 30;
		MgCluster::wait_for('the writers', sub { must($batch, $written) >= $enough }, $patience_s);
	};

	$await_writers->();
	run_sampled($c, $batch, "BEGIN; $sql; $end");
	$c->settle;
	$await_writers->();
	for my $writer (map { MgCluster::pgbench_stop($_) } @writers)
	{
		die "a writer has failed: $writer->{out}$writer->{err}" if $writer->{rc} || $writer->{failed};
	}
	$batch->quit;
	return max(map { (split)[2] } map { split /\n/, slurp_file($_) } glob "$base-*") / 1e6 - 0.01;
}

# The writer is on the other follower, so the batch's node must answer for its row.
sub failover_pause
{
	my ($c, $sql) = @_;
	my ($leader, $origin, $far) = ($c->leader(1), followers($c));
	my ($batch, $writer) = map { $c->session($_) } $origin, $far;

	run_sampled($c, $batch, "BEGIN; $sql");
	die "the leader has changed during the batch\n" if $c->leader($origin) != $leader;
	my $began     = time;
	my $await_end = $c->begin_kill($leader);
	$writer->run('ROLLBACK')
	  until $writer->run('BEGIN; UPDATE bulk SET v = v + 1 WHERE id = -1; COMMIT')->{ok}
	  || time > $began + $patience_s;
	my $seconds = time - $began;
	my $peak = max(map { private_mb($_) } map { $c->processes($_) } grep { $_ != $leader } $c->all);

	must($batch, 'ROLLBACK');
	$_->quit for $batch, $writer;
	$await_end->();
	$c->node($leader)->start;
	MgRelease::wait_for_all($c);
	$c->wait_linked;
	return { seconds => $seconds, mb => $peak };
}

sub report
{
	my ($name, $value, $aim, %fields) = @_;

	$_ = sprintf '%.2f', $_ for grep { /^\d+[.]\d+$/ } $value, $aim, values %fields;
	return figure($name, %fields, value => $value, aim => $aim,
		met => $value <= $aim ? 'true' : 'false');
}

sub compare_updates
{
	my ($rows, @clusters) = @_;
	my ($before, $now) = map { lone_batch($_, "UPDATE big SET v = v + 1 WHERE id <= $rows") } @clusters;

	report('batch_time', $now->{seconds} / $before->{seconds}, 1.5, unit => 'times', rows => $rows,
		seconds => $now->{seconds}, seconds_1_6 => $before->{seconds});
	return report('batch_memory', $now->{mb}, 256, unit => 'MB', rows => $rows, mb_1_6 => $before->{mb});
}

sub compare_insertions
{
	my ($rows, @clusters) = @_;
	my @seconds = ([], []);

	for my $i ((0, 1) x 3)
	{
		push @{ $seconds[$i] }, lone_batch($clusters[$i], insertion($rows))->{seconds};
		$clusters[$i]->sql(1, 'TRUNCATE bulk');
	}
	my ($before, $now) = map { min(@$_) } @seconds;
	return report('batch_insert', $now / $before, 1, unit => 'times', rows => $rows,
		seconds => $now, seconds_1_6 => $before);
}

sub measure_delays
{
	my ($c) = @_;

	$c->sql(1, 'INSERT INTO bulk SELECT -generate_series(1, 3), 0');
	my $usual = failover_pause($c, 'SELECT')->{seconds};
	for my $sql (insertion($delay_rows), 'DELETE FROM bulk WHERE id > 0')
	{
		my %fields = (unit => 's', rows => $delay_rows, statement => $sql =~ s/ .*//r);
		my $pause  = failover_pause($c, $sql);

		report('batch_failover', $pause->{seconds}, $usual + 0.5, %fields,
			without_batch => $usual, mb => $pause->{mb});
		report('batch_delay', longest_delay($c, $sql, $_), 0.5, %fields, end => $_) for qw(ROLLBACK COMMIT);
	}
	return;
}

my ($new, $new_network) = start_cluster();
if ($part{batch_time} || $part{batch_insert})
{
	my ($old, $old_network) = start_cluster(MgRelease->new('1.6'));

	compare_updates($_, $old, $new)    for $part{batch_time}   ? @sizes : ();
	compare_insertions($_, $old, $new) for $part{batch_insert} ? @sizes : ();
	$old->node($_)->stop('immediate') for $old->all;
}
measure_delays($new) if $part{batch_delay};
$new->node($_)->stop('immediate') for $new->all;
