# In transparent mode, an explicit ANALYZE is repeated on the other nodes, beside their appliers.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/can (?:vacuum|analyze) it|skipping it/);

my $c = MgCluster->new(nodes => 2, calm => 1, mode => 'transparent', conf => "autovacuum = off\n",
	setup => <<'SQL');
CREATE ROLE app;
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF parted DEFAULT;
INSERT INTO parted SELECT generate_series(1, 1000);
CREATE TABLE "A b" AS TABLE parted;
CREATE TABLE untouched AS TABLE parted;
CREATE TABLE owned AS TABLE parted;
ALTER TABLE owned OWNER TO app;
CREATE FUNCTION stall(a int) RETURNS int IMMUTABLE LANGUAGE sql AS $$
	SELECT pg_sleep(600) FROM pg_stat_activity
	WHERE pid = pg_backend_pid() AND backend_type = 'mgrepl analyzer';
	SELECT a$$;
CREATE TABLE slow AS SELECT 1 AS id;
CREATE INDEX stalls ON slow (stall(id));
SQL

sub is_analyzed
{
	my ($table, $name) = @_;
	return ok($c->wait_sql(2, "SELECT count(*) FROM pg_stats WHERE tablename = '$table'", 1), $name);
}

for my $sql (
	'SET mgrepl.maintenance = local; ANALYZE untouched',
	'BEGIN; ANALYZE untouched; ROLLBACK',
	'SET mgrepl.mode = optimistic; ANALYZE untouched',
	'SET mgrepl.replicate = off; ANALYZE untouched',
	'SET client_min_messages = error; SET ROLE app; ANALYZE untouched',
	'CREATE TEMP TABLE scratch AS SELECT 1; ANALYZE scratch, pg_am')
{
	my $before = $c->status(1, 'local_commits');
	$c->sql(1, $sql);
	is($c->status(1, 'local_commits'), $before, "nothing is sent: $sql");
}

$c->sql(1, 'VACUUM (ANALYZE off) untouched');
$c->sql(1, 'BEGIN READ ONLY; ANALYZE parted; COMMIT');
is_analyzed('parted', 'a partitioned table');
is_analyzed('part', '... and its partition');

$c->sql(1, 'SET default_statistics_target = 7; VACUUM ANALYZE "A b"');
is_analyzed('A b', 'VACUUM ANALYZE');
is($c->sql(2, q{SELECT cardinality(histogram_bounds) FROM pg_stats WHERE tablename = 'A b'}),
	8, "... with the session's statistics target");

$c->sql(1, q{BEGIN; CREATE TABLE loaded AS TABLE parted; CREATE TABLE gone AS TABLE parted;
	DO 'BEGIN ANALYZE loaded, gone; END'; DROP TABLE gone; ALTER TABLE loaded RENAME TO live; COMMIT});
is_analyzed('live', 'a table that the transaction creates and renames');

$c->sql(1, 'SET client_min_messages = error; SET ROLE app; ANALYZE');
is_analyzed('owned', 'all tables of a role');

$c->sql(1, 'ANALYZE slow');
$c->wait_sql(2, q{SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'mgrepl analyzer'},
	'PgSleep');
$c->sql(1, 'INSERT INTO slow VALUES (2)');
is($c->sql(2, 'SELECT count(*) FROM slow'), 2, 'rows are applied during the analysis');
$c->sql(1, 'DROP INDEX stalls');
is_analyzed('slow', 'DDL interrupts the analysis, which is repeated');

is($c->sql(2, q{SELECT count(*) FROM pg_stats WHERE tablename = 'untouched'}), 0,
	'no other table was analyzed');

done_testing();
