# Groups compute aggregates, colocated joins and limits.  The results are those of unsharded tables.

use strict;
use warnings;

use JSON::PP;
use List::Util qw(sum0);
use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, calm => 1);
my $q   = $rig->query;

sub both { my ($sql) = @_; return "SET search_path = plain; $sql; RESET search_path; $sql"; }

$q->sql(1, 'BEGIN; CREATE SCHEMA plain; CREATE ROLE clerk; CREATE DOMAIN amount int NOT NULL;' . both(<<'SQL') . <<'SHARD');
CREATE TABLE kind (kind int PRIMARY KEY, label text);
CREATE TABLE tenant (k int PRIMARY KEY, name varchar(9), plan public.amount);
CREATE TABLE event (gone int, k bigint, kind int, id int, f real, n numeric, i interval);
CREATE TABLE other AS SELECT generate_series(0, 9) AS k;
CREATE TABLE local AS SELECT i AS k, 't' || i AS name FROM generate_series(0, 39) i;
INSERT INTO kind SELECT i, 'k' || i FROM generate_series(0, 9) i;
INSERT INTO tenant SELECT i, 't' || i, i % 3 FROM generate_series(5, 49) i;
INSERT INTO event SELECT 0, nullif(i % 40, 0), i % 7, i, i / 4.0, nullif(i % 9, 0) / 3.0, i * interval '1 hour'
FROM generate_series(1, 2000) i
SQL
; SELECT mgrepl.reference_table('kind'), mgrepl.shard_table('tenant', 'k', 4), mgrepl.shard_table('event', 'k', 4),
	mgrepl.shard_table('other', 'k', 3); COMMIT
SHARD
$q->sql(1, both(q{ALTER TABLE event DROP gone; ANALYZE tenant, event, local;
	CREATE VIEW totals AS SELECT k, sum(id) FROM event GROUP BY k}));
my $session = $q->session(1);

sub run
{
	my ($sql) = @_;
	my $r = $session->run("$sql;");
	return $r->{ok} ? $r->{out} : BAIL_OUT("$sql: $r->{err}");
}

sub fetched
{
	my ($plan) = @_;
	return sum0(map { fetched($_) } @{ $plan->{Plans} // [] }) if $plan->{'Node Type'} ne 'Foreign Scan';
	return ($plan->{'Actual Rows'} + ($plan->{'Rows Removed by Filter'} // 0)) * $plan->{'Actual Loops'};
}

# Each line begins with the most rows that the groups may return, or with "-".
for my $line (split /\n/x, <<'SQL')
4 SELECT count(*), count(n), sum(id), sum(k), sum(n), min(i), max(f), bool_and(id > 1), bit_or(id) FROM event
4 SELECT avg(id), avg(k), avg(n), avg(f), avg(i), avg(id) FILTER (WHERE kind = 2), pg_typeof(sum(id)) FROM event
4 SELECT count(*), sum(id), avg(i), avg(f) FROM event WHERE id < 0
0 SELECT count(*), count(DISTINCT kind) FROM event WHERE id < 0
0 SELECT count(*) FROM event WHERE false
2 SELECT count(*) FROM event WHERE k IN (1, 2) AND now() > '2020-01-01'::timestamptz + i
28 SELECT count(DISTINCT kind), count(*) FROM event
28 SELECT kind, sum(id), rank() OVER (ORDER BY sum(id)) FROM event GROUP BY 1 HAVING kind > 1 AND count(*) > 285 ORDER BY 2 DESC
8 SELECT (kind % 2)::text, max(id) - min(id) FROM event GROUP BY kind % 2 ORDER BY 1
28 SELECT DISTINCT kind FROM event ORDER BY 1 LIMIT 3
12 SELECT plan, min(name), sum(id) FROM event JOIN tenant USING (k) GROUP BY 1 ORDER BY 1
45 SELECT t.*, count(e.id) FROM tenant t LEFT JOIN event e ON e.k = t.k AND kind = 1 GROUP BY t.k ORDER BY 1
16 SELECT plan, count(*), count(k) FROM event FULL JOIN tenant USING (k) GROUP BY 1 ORDER BY 1
4 SELECT count(*), count(t.k) FROM event e LEFT JOIN tenant t ON t.k = e.k AND t.k IN (7, 8)
28 SELECT label, count(*) FROM kind d, tenant t, event e WHERE e.k = t.k AND e.kind = d.kind GROUP BY 1 ORDER BY 1
4 SELECT count(*) FROM (SELECT k AS x FROM event WHERE kind = 3) s JOIN event ON x = k
8 SELECT (SELECT count(*) FROM event), (SELECT max(name COLLATE "C") FROM tenant)
40 SELECT count(*) FROM totals
1 SELECT * FROM totals WHERE k = 7
20 SELECT id, f::text FROM event ORDER BY n DESC NULLS LAST, id LIMIT 3 OFFSET 2
8 SELECT name, id FROM tenant JOIN event USING (k) ORDER BY -id LIMIT 2
50 SELECT array_agg(id ORDER BY id) FROM tenant JOIN event USING (k) WHERE name = 't7'
50 SELECT sum(id) FROM local JOIN event USING (k) WHERE name = 't7'
50 SELECT sum(id) FROM event WHERE k = (SELECT k FROM local WHERE name = 't7')
- SELECT k FROM tenant ORDER BY 1 LIMIT 9223372036854775807 OFFSET 40
- SELECT plan FROM tenant ORDER BY 1 FETCH FIRST ROW WITH TIES
- SELECT label, count(id) FROM kind LEFT JOIN event USING (kind) GROUP BY 1 ORDER BY 1
- SELECT count(*) FROM event e JOIN tenant t ON t.k = e.kind
- SELECT count(*) FROM event e JOIN tenant t ON t.k = e.k OR t.k = 5
- SELECT count(*) FROM event JOIN other USING (k)
- SELECT count(*) FROM (SELECT FROM event LIMIT 7) s
- SELECT kind, count(*), stddev(id) FROM event GROUP BY ROLLUP (kind) ORDER BY 1
- SELECT 'x', count(*) FROM event WHERE id < 0 GROUP BY 1
- SELECT (SELECT count(*) FROM event e WHERE e.kind = d.kind) FROM kind d ORDER BY kind
SQL
{
	my ($most, $sql) = split /\s/x, $line, 2;
	my $expected = run("SET search_path = plain; $sql; RESET search_path");

	is(run($sql), $expected, $sql);
	next if $most eq '-';
	cmp_ok(fetched(decode_json(run("EXPLAIN (ANALYZE, VERBOSE, FORMAT JSON) $sql"))->[0]{Plan}), '<=', $most, '... rows fetched');
}

is(run('SET plan_cache_mode = force_generic_plan; PREPARE p AS SELECT count(*) FROM event WHERE id > $1; EXECUTE p(1990)'),
	10, 'a generic plan');

# Unlike the worker, this session does not repeat a step that a busy machine has delayed.
run(q{SET mgrepl.max_move_pause = '1h'});
run(q{SELECT mgrepl.move_begin('event', 0, 'b')});
for my $phase ('catch up', 'clean up', '')
{
	MgCluster::wait_for("phase '$phase'", sub {
		run('SELECT mgrepl.move_step(id, false) FROM mgrepl_groups.moves');
		run('SELECT phase FROM mgrepl.moves') eq $phase;
	});
	is(run('EXECUTE p(0)'), 2000, "... counts each row once in phase '$phase' of a move");
}
$session->quit;
$q->sql(1, 'GRANT SELECT (k) ON event TO clerk');
is($q->sql(1, 'SET ROLE clerk; SELECT max(k) FROM event'), 39, 'column privileges suffice');
is($q->try(1, 'SET ROLE clerk; SELECT max(id) FROM event')->{sqlstate}, '42501', '... and are checked');

done_testing();
