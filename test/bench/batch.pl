# What the row locks of a large UPDATE cost on three nodes, at a round trip of 1.5 ms.
#
#	batch_time      a lone batch on a follower, with its COMMIT, relative to release 1.6
#	batch_memory    the peak private memory of any process meanwhile
#	batch_failover  the longest pause of another table's writer if the leader crashes beside an open
#	                batch; "without_batch" is the same for release 1.6 and no batch
#
# `test/bench/sql batch` runs it.
#
#   BENCH_ROWS="100000 1000000"  the sizes of the batches
#   BENCH_PART=batch_failover    only that, or batch_time with batch_memory
#   MG_RELEASE_COPT=-O2          how release 1.6 is compiled; it should match this build

use strict;
use warnings;

use MgNetns;
use MgFigure;    # before what takes STDOUT for its log
use File::Basename qw(dirname);
use List::Util qw(max);
use MgCluster;
use MgLocks qw(must);
use MgRelease;
use Test::More;
use Time::HiRes qw(time);

require(dirname(__FILE__) . '/delay.pl');

Test::More->builder->output(\*STDOUT);
my @sizes = split ' ', $ENV{BENCH_ROWS} || '100000 1000000';
my %part  = map { $_ => 1 } split ' ', $ENV{BENCH_PART} || 'batch_time batch_failover';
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
		setup => 'CREATE TABLE small AS SELECT 0 n; ALTER TABLE small ADD id serial PRIMARY KEY;
			CREATE TABLE big AS SELECT generate_series(1, ' . max(@sizes) . ') id, 0 v;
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
	my ($c, $rows) = @_;
	my $session = $c->session((followers($c))[0]);
	my $update  = "BEGIN; UPDATE big SET v = v + 1 WHERE id <= $rows; COMMIT;";
	my $began   = must($session, 'SELECT clock_timestamp()');
	my $ended   = "SELECT set_config('bench.ended', clock_timestamp()::text, false)";
	my $peak    = run_sampled($c, $session, "$update $ended");
	my $seconds = must($session,
		"SELECT extract(epoch FROM current_setting('bench.ended')::timestamptz - '$began')");

	$session->quit;
	$c->settle;
	return { seconds => $seconds, mb => $peak };
}

# The writer is on the batch's node, where its request is queued after the batch's claims.
sub failover_pause
{
	my ($c, $rows, $restart) = @_;
	my ($leader, $origin) = ($c->leader(1), followers($c));
	my ($batch, $writer) = map { $c->session($origin) } 1, 2;

	run_sampled($c, $batch, "BEGIN; UPDATE big SET v = v + 1 WHERE id <= $rows");
	die "the leader has changed during the batch\n" if $c->leader($origin) != $leader;
	my $began     = time;
	my $await_end = $c->begin_kill($leader);
	1 until $writer->run('BEGIN; UPDATE small SET n = n + 1; COMMIT')->{ok}
	  || time > $began + $patience_s;
	my $seconds = time - $began;
	my $peak = max(map { private_mb($_) } map { $c->processes($_) } grep { $_ != $leader } $c->all);

	$_->quit for $batch, $writer;
	$await_end->();
	$restart->($leader);
	MgRelease::wait_for_all($c);
	$c->wait_linked;
	return { seconds => $seconds, mb => $peak };
}

sub report
{
	my ($name, $value, $aim, %fields) = @_;

	$_ = sprintf '%.2f', $_ for grep { /^\d+[.]\d+$/ } $value, values %fields;
	return figure($name, %fields, value => $value, aim => $aim,
		met => $value <= $aim ? 'true' : 'false');
}

my $release = MgRelease->new('1.6');
my ($old, $old_network) = start_cluster($release);
my ($new, $new_network) = start_cluster();

for my $rows ($part{batch_time} ? @sizes : ())
{
	my ($before, $now) = map { lone_batch($_, $rows) } $old, $new;

	report('batch_time', $now->{seconds} / $before->{seconds}, 1.5, unit => 'times', rows => $rows,
		seconds => $now->{seconds}, seconds_1_6 => $before->{seconds});
	report('batch_memory', $now->{mb}, 256, unit => 'MB', rows => $rows, mb_1_6 => $before->{mb});
}
my $usual = $part{batch_failover} && failover_pause($old, 0, sub { $release->start($old, @_) });
$old->node($_)->stop('immediate') for $old->all;
for my $rows ($part{batch_failover} ? @sizes : ())
{
	my $pause = failover_pause($new, $rows, sub { $new->node(@_)->start });

	report('batch_failover', $pause->{seconds}, 2, unit => 's', rows => $rows,
		without_batch => $usual->{seconds}, mb => $pause->{mb});
}
$new->node($_)->stop('immediate') for $new->all;
