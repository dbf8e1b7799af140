# A member of release 1.6 cannot declare a snapshot safe.  A DEFERRABLE report is therefore
# certified, without a wait, until the upgrade is complete.  Test 751 explains the schedule.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $old = MgRelease->new('1.6');
my $c = $old->cluster(nodes => 3, calm => 1, setup => <<'SQL');
CREATE TABLE account (id int PRIMARY KEY, v int);
INSERT INTO account VALUES (1, 0), (2, 0);
SQL

my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $balances = q{SELECT string_agg(v::text, ' ' ORDER BY id) FROM account};

sub upgrade
{
	my (@nodes) = @_;

	for my $i (@nodes)
	{
		$c->node($i)->stop;
		MgRelease::upgrade($c, $i);
		$c->wait_synced($i);
		$c->wait_size(3);
	}
	return;
}

upgrade(2);
my ($writer, $report) = map { $c->session($_) } 1, 2;

$writer->run("$begin; $balances");
$c->sql(1, "$begin; UPDATE account SET v = 20 WHERE id = 2; COMMIT");
$c->settle;
$report->run('SET mgrepl.deferrable_timeout = 0');
is($report->run("$begin READ ONLY DEFERRABLE; $balances")->{out}, '0 20',
	'a report does not wait for release 1.6');
ok($writer->run('UPDATE account SET v = -11 WHERE id = 1; COMMIT')->{ok}, 'whose writer commits');
is($report->run('COMMIT')->{sqlstate}, '40001', 'so the report fails certification');
$writer->quit;

upgrade(1, 3);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
ok( MgCluster::wait_for('a report that commits', sub {
		$report->run("$begin READ ONLY DEFERRABLE; $balances");
		$c->sql(1, "$begin; UPDATE account SET v = v + 1; COMMIT");
		return $report->run('COMMIT')->{ok};
	}),
	'after the upgrade, a report commits although its table has changed');

$report->quit;
done_testing();
