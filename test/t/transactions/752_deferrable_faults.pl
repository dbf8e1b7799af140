# A DEFERRABLE report does not wait for a node that has left or was restarted, and that node's
# writers cannot make its snapshot unsafe afterward.  Test 751 explains the schedule.

use strict;
use warnings;

use MgCluster;
use MgDeferrable;
use Test::More;

my $c = MgCluster->new(nodes => 3, fixed_leader => 1, setup => <<'SQL');
CREATE TABLE account (id int PRIMARY KEY, v int);
INSERT INTO account VALUES (1, 0), (2, 0);
CREATE TABLE other AS SELECT 0 AS v;
CREATE TABLE copies (v int);
SQL

my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $balances = q{SELECT string_agg(v::text, ' ' ORDER BY id) FROM account};
my $report = $c->session(2);
my $pid = $report->pid;


# Returns a session of node 3 that has missed a deposit, and for which the report is waiting.
sub start_writer_and_report
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# it holds no lock that an eviction would end
	my $writer = $c->session(3);

	$c->sql(3, 'UPDATE account SET v = 0');
	$writer->run("$begin; $balances");
	$c->sql(3, "$begin; UPDATE account SET v = 20 WHERE id = 2; COMMIT");
	$c->settle;
	$report->run("$begin READ ONLY DEFERRABLE");
	$report->start($balances);
	MgDeferrable::keeps_waiting($c, 2, "pid = $pid", sub { $report->finished })
	  or BAIL_OUT('the report does not wait');
	return $writer;
}

sub report_commits
{
	$c->sql(1, "$begin; UPDATE account SET v = v + 1; COMMIT");
	return $report->run('COMMIT')->{ok};
}

# Between two polls, 1,100 harmless writers displace the record of the harmful one.  They are risky,
# because they miss the change of an open transaction.
my $writer = start_writer_and_report();
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;

	$c->pause_backend($pid);
	ok($writer->run('UPDATE account SET v = -11 WHERE id = 1; COMMIT')->{ok}, 'a writer commits');
	$writer->run("$begin; UPDATE other SET v = 1");
	$c->sql(3, q{SET default_transaction_isolation = serializable;
		DO $$ BEGIN FOR i IN 1..1100 LOOP INSERT INTO copies TABLE other; COMMIT; END LOOP; END $$});
	$writer->run('ROLLBACK');
	$c->resume(2);
}
is($report->finish->{out}, '-11 20', 'a report that has missed too many writers takes a new snapshot');
ok(report_commits(), 'and is not certified');
$writer->quit;

$c->settle;
$writer = start_writer_and_report();
$c->pause(3, 1);
is($report->finish->{out}, '0 20', 'a report goes on when the node of a writer is evicted');
$c->resume(3);
$c->wait_size(3);
$c->wait_synced(3);
ok($writer->run('UPDATE account SET v = -11 WHERE id = 1')->{ok}, 'the writer outlives that');
is($writer->run('COMMIT')->{sqlstate}, '40001', 'but cannot commit');
ok(report_commits(), 'the report is not certified');
$writer->quit;

$c->settle;
$writer = start_writer_and_report();
$c->kill_node(3);
$c->start_node(3);
is($report->finish->{out}, '0 20', 'a report goes on when the node of a writer crashes');
ok(report_commits(), 'and is not certified');

$c->wait_synced(3);
$c->node(3)->stop;
$c->wait_size(2, 1, 2);
ok($report->run("$begin READ ONLY DEFERRABLE; $balances")->{ok}, 'a stopped node delays no report');
ok(report_commits(), 'which is not certified');
$c->start_node(3);
$c->wait_synced(3);

$report->quit;
done_testing();
