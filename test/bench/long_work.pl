# What long work costs on three nodes, beside one server in the same run ("postgres" in each line).
#
#	stalls         the longest answer to unrelated statements during each task of %tasks;
#	               stall_attach and so on select one task
#	prepared_size  the size of a table after a prepared load, relative to one server
#	index_writers  how long CREATE INDEX blocks its table's writers, relative to one server
#	fixtures       the session's CPU time for disabling and enabling the triggers of 200 tables,
#	               as Rails does, relative to one server
#	memory         the peak private memory of any process while 500,000 rows are inserted,
#	               updated and deleted
#
# `make bench-sql` runs it through test/bench/sql.  A figure with errors has not met its aim.
#
#   BENCH_PART=long_work  all of these parts, or their names
#   BENCH_SIZE=1          multiplies the numbers of rows, and the durations that imitate large tables

use strict;
use warnings;

use MgFigure;    # first: what follows takes STDOUT for its log
use List::Util qw(any max min pairs);
use MgStalls;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

Test::More->builder->output(\*STDOUT);
my $size = $ENV{BENCH_SIZE} || 1;
my %part = map { $_ => 1 } split ' ', $ENV{BENCH_PART} || 'long_work';
my $slow_s = 3 * $size;

# slow() imitates a large table without using the CPU: it takes $slow_s for the row with the value 1.
my $schema = <<"SQL" . tree('months', 12) . tree('weeks', 100) . tree('days', 210);
SET synchronous_commit = off;
CREATE EXTENSION pg_trgm;
CREATE FUNCTION slow(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN PERFORM pg_sleep($slow_s) WHERE id = 1; RETURN id; END';
SQL

sub table { my ($name) = @_; return "CREATE TABLE $name (id int PRIMARY KEY, v text);"; }
sub slow_table { my ($name) = @_; return table($name) . "INSERT INTO $name VALUES (1);"; }

sub insert
{
	my ($name, $rows) = @_;
	return sprintf 'INSERT INTO %s SELECT g, md5(g::text) FROM generate_series(1, %d) g', $name, $rows * $size;
}

# The partitions hold one id each, from 2 on.  The first has a row.
sub tree
{
	my ($name, $partitions) = @_;
	return "CREATE TABLE $name (id int PRIMARY KEY, v text) PARTITION BY LIST (id);"
	  . join('', map { "CREATE TABLE ${name}_$_ PARTITION OF $name FOR VALUES IN ($_);" } 2 .. $partitions + 1)
	  . "INSERT INTO $name VALUES (2);";
}

sub two_phase
{
	my ($sql) = @_;
	return 'BEGIN', $sql, q{PREPARE TRANSACTION 'p'}, q{COMMIT PREPARED 'p'};
}

# Runs the load until the slow work has reached the last node.
sub wait_for_slow_work
{
	my ($c, $load) = @_;
	my $sql = q{SET LOCAL mgrepl.dirty_reads = on; SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'};

	return $load->run_until(sub { !$load->is_running || (MgQuery::ask($c->node($c->size), $sql, MgCluster::limit_s()))[1] });
}

# Each gets the system and its load, and returns the result of measure().
my %tasks = (
	attach => sub {
		my ($c, $load) = @_;
		$c->sql(1, 'CREATE INDEX ON months (slow(id));' . slow_table('january'));
		$load->add_clients(writer => $c, sub { q{UPDATE months SET v = 'x' WHERE id = 2} }, 1);
		return $load->measure('ALTER TABLE months ATTACH PARTITION january FOR VALUES IN (1)');
	},
	batch => sub {
		my ($c, $load) = @_;
		$c->sql(1, table('texts') . join '', map { "CREATE INDEX ON texts USING $_ (v ${_}_trgm_ops);" } qw(gin gist));

		# Rows with pg_trgm are confirmed until all members have reported its version.
		MgCluster::wait_for('an unconfirmed write', sub {
			my $confirmed = $c->status(1, 'local_confirmed');
			$c->sql(1, q{INSERT INTO texts VALUES (0, '') ON CONFLICT (id) DO UPDATE SET v = ''});
			return $c->status(1, 'local_confirmed') == $confirmed;
		}) if $c->size > 1;
		return $load->measure(sprintf q{INSERT INTO texts SELECT g, encode(sha384(int4send(g)), 'hex') FROM generate_series(1, %d) g},
			14_000 * $size);
	},
	prepared => sub {
		my ($c, $load) = @_;
		$c->sql(1, table('loaded'));
		return $load->measure(two_phase(insert('loaded', 200_000)));
	},
	commit_prepared => sub {
		my ($c, $load) = @_;
		$c->sql(1, slow_table('beside_prepared'));
		return $load->measure(sub {
			$load->start($c, 1, 'CREATE INDEX ON beside_prepared (slow(id))');
			wait_for_slow_work($c, $load);
			$load->start($c->main, 3, two_phase('INSERT INTO unrelated VALUES (4, 0)'));
		});
	},
	restart => sub {
		my ($c, $load) = @_;
		$c->sql(1, slow_table('beside_restart'));
		return $load->measure(sub {
			# The build must outlast the restart.
			$load->start($c, 1, 'CREATE INDEX ON beside_restart (slow(slow(slow(id))))');
			wait_for_slow_work($c, $load);
			$load->restart(3) if $c->size > 1;
		});
	},
	many_partitions => sub {
		my ($c, $load) = @_;
		$c->sql(1, 'ALTER TABLE days ADD CONSTRAINT c CHECK (slow(id - 1) > 0) NOT VALID');
		return $load->measure('ALTER TABLE days VALIDATE CONSTRAINT c');
	},
	new_partition => sub {
		my ($c, $load) = @_;
		$load->add_clients(unrelated => $c, sub { q{UPDATE weeks SET v = 'x' WHERE id = 2} }, 2);
		return $load->measure(sub {
			$load->start($c, 3, "SELECT count(*), pg_sleep($slow_s) FROM weeks_50");
			wait_for_slow_work($c, $load);
			$load->start($c, 1, 'CREATE TABLE weeks_1 PARTITION OF weeks FOR VALUES IN (1)');
		});
	},
	four_indexes => sub {
		my ($c, $load) = @_;
		$c->sql(1, slow_table("restored_$_")) for 1 .. 4;
		$c->main->sql(1, 'CREATE TABLE documents (body xml);' . table('scratch'));
		$load->add_clients(unrelated => $c->main, $_, 1) for sub { q{INSERT INTO documents VALUES ('<a/>')} }, sub { 'TRUNCATE scratch' };
		return $load->measure(sub { $load->start($c, 1, "CREATE INDEX ON restored_$_ (slow(id))") for 1 .. 4 });
	});

# The following functions return { value, errors } for one system.

sub stall
{
	my ($c, $task) = @_;
	my $result = $tasks{$task}->($c, MgStalls->new($c));

	return { %$result, value => $result->{stall_s}{unrelated} };
}

sub prepared_size
{
	my ($c) = @_;

	$c->sql(1, table('sized') . join ';', two_phase(insert('sized', 50_000)));
	my @mb = map { $c->sql($_, q{SELECT pg_relation_size('sized')}) / 2**20 } $c->all;
	return { value => max(@mb), by_node => \@mb, errors => [] };
}

# The expression makes the build long enough to measure without many rows.
sub index_writers
{
	my ($c) = @_;
	my $load = MgStalls->new($c);

	$c->sql(1, table('indexed') . insert('indexed', 100_000));
	$load->add_clients(writer => $c, sub { "UPDATE indexed SET v = 'x' WHERE id = $_[0]" }, 1 .. 3);
	my $result = $load->measure('SET max_parallel_maintenance_workers = 0', 'CREATE INDEX ON indexed (md5(repeat(v, 400)))');
	return { %$result, value => $result->{stall_s}{writer} };
}

sub index_writers_user_function
{
	my ($c) = @_;
	my $load = MgStalls->new($c);

	$c->sql(1, slow_table('computed') . 'INSERT INTO computed SELECT generate_series(2, 10000)');
	$load->add_clients(writer => $c, sub { "UPDATE computed SET v = 'x' WHERE id = 1 + $_[0]" }, 1 .. 3);
	my $result = $load->measure('CREATE INDEX ON computed (slow(id))');
	return { %$result, value => $result->{stall_s}{writer} };
}

sub fixtures
{
	my ($c) = @_;
	my @tables  = map { "fixture_$_" } 1 .. 200;
	my $disable = join ';', map { "ALTER TABLE $_ DISABLE TRIGGER ALL" } @tables;
	my $session = MgStalls::session($c, 1);
	my $cpu_ms  = sub { (split ' ', slurp_file('/proc/' . $session->pid . '/schedstat'))[0] / 1e6 };
	my (@ms, @errors);

	$c->sql(1, join '', 'BEGIN;', (map { table($_) } @tables), 'COMMIT');
	for (1 .. 3)
	{
		my $before = $cpu_ms->();
		MgAsync::finish(MgCluster::limit_s(), $session->start('BEGIN', $disable, $disable =~ s/DISABLE/ENABLE/gr, 'COMMIT'))
		  and die "the fixtures have not ended\n";
		push @ms,     $cpu_ms->() - $before;
		push @errors, $session->error // ();
	}
	return { value => min(@ms), errors => \@errors };
}

sub memory
{
	my ($c) = @_;

	$c->sql(1, table('bulk'));
	my $result = MgStalls->new($c)->measure(insert('bulk', 500_000), 'UPDATE bulk SET v = upper(v)', 'DELETE FROM bulk');
	return { %$result, value => $result->{memory_mb} };
}

sub stall_figure
{
	my ($task) = @_;
	return "stall_$task" => { part => 'stalls', run => sub { stall($_[0], $task) }, unit => 's', aim => 1 };
}

# "memory" is first, because appliers keep the caches that other parts fill.
my @figures = grep { my ($name, $f) = @$_; any { $part{$_} } 'long_work', $name, $f->{part} // () } pairs(
	memory => { run => \&memory, unit => 'MB', aim => 25 },
	(map { stall_figure($_) } sort keys %tasks),
	prepared_size => { run => \&prepared_size, unit => 'MB', aim => 1,   is_ratio => 1 },
	index_writers => { run => \&index_writers, unit => 's',  aim => 2.2, is_ratio => 1 },
	index_writers_user_function =>
	  { run => \&index_writers_user_function, unit => 's', aim => 2.2, is_ratio => 1, part => 'index_writers' },
	fixtures => { run => \&fixtures, unit => 'ms', aim => 10, is_ratio => 1 });
exit if !@figures;

sub rounded { my ($value) = @_; return sprintf '%.2f', $value; }

my @systems = map { MgStalls::start_system($_, measured_conf(), $schema) } qw(plain mgrepl);
for (@figures)
{
	my ($name, $f) = @$_;
	my ($plain, $cluster) = map { $f->{run}->($_) } @systems;
	my $value  = rounded($cluster->{value} / ($f->{is_ratio} ? $plain->{value} : 1));
	my %fields = (MgStalls::error_fields($cluster, $plain), size => $size, postgres => rounded($plain->{value}), unit => $f->{unit});

	@fields{qw(unit mgrepl measured_in)} = ('times', rounded($cluster->{value}), $f->{unit}) if $f->{is_ratio};
	@fields{qw(task_s postgres_task_s)}  = map { rounded($_->{seconds}) } $cluster, $plain if $cluster->{seconds};
	$fields{by_node} = [ map { rounded($_) } @{ $cluster->{by_node} } ] if $cluster->{by_node};
	$fields{process} = $cluster->{process} if $name eq 'memory';
	figure($name, %fields, value => $value, aim => $f->{aim}, met => $value <= $f->{aim} && !$fields{errors} ? 'true' : 'false');
}
MgStalls::stop_system($_) for @systems;
