# The times in mgrepl.stat_commit never fall, also if a commit arrives while the provider is busy.
# A sum that fell below zero would not fit the view's columns.

use strict;
use warnings;

# A time namespace makes the clocks differ, as they do after the machine was suspended for an hour.
BEGIN
{
	my @unshare = qw(unshare --map-current-user --time --boottime 3600 --fork --kill-child);
	exec @unshare, $^X, $0, 'suspended' if !@ARGV && system(@unshare, 'true') == 0;
}

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => <<'SQL');
CREATE TABLE t (id int);
CREATE PROCEDURE count_falls(INOUT falls int DEFAULT 0) LANGUAGE plpgsql AS $$
DECLARE
	earlier mgrepl.stat_commit;
	later mgrepl.stat_commit;
BEGIN
	FOR i IN 1 .. 1000 LOOP
		INSERT INTO t VALUES (i);
		COMMIT;
		SELECT * INTO STRICT later FROM mgrepl.stat_commit;
		IF later.time_submit_us < earlier.time_submit_us OR later.time_order_us < earlier.time_order_us THEN
			falls := falls + 1;
		END IF;
		earlier := later;
	END LOOP;
END $$
SQL
my $script = PostgreSQL::Test::Utils::tempdir . '/insert.sql';
append_to_file($script, "INSERT INTO t VALUES (0)\n");
my $load = $c->pgbench_start(2, '-f', $script, '-c', 4, '-T', 3600);

$c->wait_sql(1, 'SELECT EXISTS (TABLE t)');
is($c->sql(1, 'CALL count_falls()'), 0, 'no commit counts a negative time');
MgCluster::pgbench_stop($load);

SKIP:
{
	skip 'no time namespace', 1 if !@ARGV;
	is($c->sql(1, 'SELECT time_submit_us / local_commits < 3600e6 FROM mgrepl.stat_commit'), 't',
		'an earlier suspension does not count');
}

done_testing();
