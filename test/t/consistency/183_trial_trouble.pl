# Confirmed transactions beside a minority that has applied one, a node that cannot start a process,
# and other trials of the same origin.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/);

# Nodes 1 and 2 are a majority only with node 3.
my $c = MgCluster->new(nodes => 3, calm => 1, node_conf => { 3 => "mgrepl.weight = 2\n" },
	setup => q{
CREATE TABLE keyless (id int, n int DEFAULT 0);
INSERT INTO keyless SELECT generate_series(0, 5);
});

# ---- a commit behind a writeset that can still be skipped ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# uses a node that cannot commit
	my $main = $c->main;	# only its appliers can be paused
	$main->sql(1, 'CREATE TABLE t (id int PRIMARY KEY)');
	$c->settle;
	my $s = $main->session(1);

	# A local database has taken the name, so the draft fails in its turn and passes to an applier.
	$c->sql(3, 'SET mgrepl.replicate = off; CREATE DATABASE own');
	$c->node(3)->safe_psql('own', q{BEGIN; PREPARE TRANSACTION 'p'});
	$main->pause_appliers(3);
	$s->start(q{BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'p'});
	$c->wait_sql(2, 'SELECT count(*) FROM pg_prepared_xacts', 1);
	for my $sql ('INSERT INTO t VALUES (2)', q{COMMIT PREPARED 'p'})
	{
		like($main->try(2, "SET mgrepl.commit_timeout = 300; $sql")->{err}, qr/08007.*not\ known/x,
			"a member does not acknowledge before a majority has applied: $sql");
	}
	$c->node(3)->safe_psql('own', q{ROLLBACK PREPARED 'p'});
	$c->resume(3);
	$c->sql(3, 'SET mgrepl.replicate = off; DROP DATABASE own');
	$s->finish;
	$s->quit;
	ok($main->try(2, 'INSERT INTO t VALUES (3)')->{ok}, 'afterwards it does');
	$c->settle;
	is($main->sql($_, 'SELECT count(*) FROM t'), 3, "node $_ has all rows") for $c->all;
}

# ---- a node that cannot start the process for a trial ----
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'applier ahead'}, 0);
$c->pause_postmaster(2);
my $r = $c->try(1, 'CREATE TABLE without_node_2 ()');
$c->resume(2);
ok($r->{ok}, 'the others confirm without it') or diag($r->{err});
$c->settle;

# ---- appliers lock the whole table for these rows, which the origin did not ----
my $script = PostgreSQL::Test::Utils::tempdir() . '/keyless.sql';
append_to_file($script, <<'SQL');
BEGIN;
SET LOCAL mgrepl.confirm = always;
SELECT FROM keyless WHERE id = :client_id FOR UPDATE;
UPDATE keyless SET n = n + 1 WHERE id = :client_id;
COMMIT;
SQL
my $report = MgCluster::pgbench_finish($c->pgbench_start(1, '-c', 6, '-t', 60, '-f', $script));
is($report->{done}, 6 * 60, 'trials of one origin do not wait for each other until the time limit');

$c->same_content('all nodes have the same data');
done_testing();
