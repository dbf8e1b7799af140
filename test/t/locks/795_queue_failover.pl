# Workers on all nodes empty a SKIP LOCKED queue while the leader fails.  No job is taken twice, and
# no worker finds the queue empty while it has free jobs.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	setup => q{
CREATE TABLE job (id int PRIMARY KEY, runs int DEFAULT 0);
CREATE TABLE done (id int PRIMARY KEY, node int);
CREATE INDEX ON job (id) WHERE runs = 0;
INSERT INTO job SELECT generate_series(1, 50000);
ANALYZE job});
my $next = 'SELECT id FROM job WHERE runs = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED';
my $leader = $c->leader(1);
my ($near, $far) = grep { $_ != $leader } $c->all;
my ($holder, $worker, $checker) = map { $c->session($_) } $far, $near, $far;

must($holder, 'BEGIN; SELECT FROM job WHERE id <= 5 FOR UPDATE');
is(must($worker, "BEGIN; $next"), 6, 'a worker has chosen a row');

# pgbench aborts a client whose query returns no row.
my $script = $c->node(1)->basedir . '/worker.sql';
append_to_file($script, <<"END");
BEGIN;
$next \\gset
UPDATE job SET runs = runs + 1 WHERE id = :id;
INSERT INTO done VALUES (:id, :node);
COMMIT;
END

# A commit of the failed node can arrive after its locks have ended, and then causes a retry.
my @options = ('-f', $script, '-c', 3, '-T', 3600, '--max-tries', 10);
my %loads = map { $_ => $c->pgbench_start($_, @options, '-D', "node=$_") } $c->all;

sub wait_for_jobs
{
	my (@nodes) = @_;
	my $last = $c->sql($near, 'SELECT coalesce(max(id), 0) FROM done');

	$c->wait_sql($near, "SELECT count(*) >= 30 FROM done WHERE id > $last AND node = $_")
	  for @nodes;
	return;
}

wait_for_jobs($c->all);
$c->kill_node($leader);
MgCluster::pgbench_finish($loads{$leader});
MgCluster::wait_for('a new leader', sub { grep { $_ == ($c->leader($near) // 0) } $near, $far });
wait_for_jobs($near, $far);
for my $node ($near, $far)
{
	my $result = MgCluster::pgbench_stop($loads{$node});

	is($result->{aborted} + $result->{failed}, 0, "the workers of node $node always got a job");
	ok($c->status($node, 'shortcut_first_free') > 0, '... and have sent candidates');
}

is(outcome($checker->run('SELECT FROM job WHERE id = 6 FOR UPDATE NOWAIT')),
	'55P03', 'the new leader knows the chosen row');
must($_, 'COMMIT') for $holder, $worker;
is( must($checker, q{SELECT count(*) FROM job LEFT JOIN done USING (id)
		WHERE runs <> (done.id IS NOT NULL)::int}),
	0, 'each job has run as often as it was recorded');

# Only the last jobs of the failed node's three workers can have been left behind.
ok( must($checker, q{SELECT count(*) <= 3 FROM job
		WHERE runs = 0 AND id > 6 AND id < (SELECT max(id) FROM done)}) eq 't',
	'no job was left out');

$c->start_node($leader);
$c->wait_synced($leader);
$c->same_content('the nodes are equal');
done_testing();
