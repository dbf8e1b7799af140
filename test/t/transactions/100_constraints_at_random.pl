# A storm of rows under every kind of constraint, with cascades, triggers and partitions,
# while each node rebuilds its indexes by itself and definitions change.  No node leaves,
# all hold the same, and what each holds keeps to its constraints, seen without an index.
#
# What it has found has a test of its own (066, 095); it runs in the long form, or with a seed.
#
#   MGREPL_LONG=1   for two minutes
#   MG_SEED=4711    for 15 seconds; the same choices once more, as far as time allows

use strict;
use warnings;

use MgCluster;
use MgSeed;
use Test::More;
use Time::HiRes qw(time);

# REINDEX CONCURRENTLY can lose a deadlock against DDL, as on one server.  The next one then skips
# the index that it has left.
MgLogs::expect(qr/invalid index "public\.\w+_cc(?:new|old)\d*" concurrently, skipping/);

MgSeed::init();
my $seconds = $ENV{MGREPL_LONG} ? 120 : 15;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE EXTENSION btree_gist;
CREATE TABLE a (id int PRIMARY KEY, k int UNIQUE DEFERRABLE, n numeric UNIQUE NULLS NOT DISTINCT, v text, g int GENERATED ALWAYS AS (id * 2) STORED);
CREATE UNIQUE INDEX a_part ON a ((k % 50)) WHERE id > 200;
CREATE INDEX a_hash ON a USING hash (n);
CREATE TABLE b (id int PRIMARY KEY, a int REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE c (id bigint PRIMARY KEY, b int REFERENCES b ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED, a bigint REFERENCES a ON DELETE SET NULL ON UPDATE CASCADE);
CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE book (room int, r int4range, EXCLUDE USING gist (room WITH =, r WITH &&));
CREATE TABLE p (id int, x int, v text, PRIMARY KEY (id, x)) PARTITION BY RANGE (x);
CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (0) TO (10) PARTITION BY LIST (id);
CREATE TABLE p0_rest PARTITION OF p0 DEFAULT;
CREATE TABLE p0_few PARTITION OF p0 FOR VALUES IN (1, 2, 3, 4, 5);
CREATE TABLE p1 (v text, gone int, x int NOT NULL, id int NOT NULL);
ALTER TABLE p1 DROP gone;
ALTER TABLE p ATTACH PARTITION p1 FOR VALUES FROM (10) TO (20);
CREATE TABLE p_rest PARTITION OF p DEFAULT;
CREATE TABLE q (id int PRIMARY KEY, p int, x int, FOREIGN KEY (p, x) REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE keyless (x int, v text);
CREATE TABLE log (id bigserial PRIMARY KEY, what text);
CREATE MATERIALIZED VIEW sums AS SELECT x, count(*) AS n, max(v) AS v FROM p GROUP BY x;
CREATE UNIQUE INDEX ON sums (x);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log (what) VALUES (TG_OP); RETURN NULL; END';
CREATE TRIGGER note AFTER INSERT OR DELETE ON b FOR EACH ROW EXECUTE FUNCTION note();
CREATE FUNCTION pick(VARIADIC a text[]) RETURNS text LANGUAGE sql VOLATILE AS 'SELECT a[1 + floor(random() * cardinality(a))::int]';

CREATE FUNCTION fill(s text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	WHILE s ~ '<[a-z]+>' LOOP
		s := regexp_replace(s, '<id>', (random() * 60)::int::text);
		s := regexp_replace(s, '<far>', (random() * 300)::int::text);
		s := regexp_replace(s, '<few>', (random() * 5)::int::text);
		s := regexp_replace(s, '<x>', (random() * 30)::int::text);
	END LOOP;
	RETURN s;
END $$;

CREATE PROCEDURE storm(seed float8, seconds float8) LANGUAGE plpgsql AS $$
DECLARE
	until timestamptz := clock_timestamp() + make_interval(secs => seconds);
BEGIN
	PERFORM setseed(seed);
	WHILE clock_timestamp() < until LOOP
		BEGIN
			EXECUTE fill(CASE WHEN random() < 0.05 THEN pick(
				'ALTER TABLE p DETACH PARTITION p1', 'ALTER TABLE p ATTACH PARTITION p1 FOR VALUES FROM (10) TO (20)', 'CREATE INDEX p_v<few> ON p (v, id)', 'DROP INDEX p_v<few>',
				'ALTER TABLE a ALTER n TYPE numeric(12, 2)', 'ALTER TABLE a ALTER n TYPE numeric', 'CREATE TABLE alike<few> (LIKE a INCLUDING ALL)', 'DROP TABLE alike<few>',
				'ALTER TABLE b DROP CONSTRAINT b_a_fkey', 'ALTER TABLE b ADD FOREIGN KEY (a) REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE', 'TRUNCATE book', 'TRUNCATE keyless',
				'ALTER TABLE b ADD CONSTRAINT later FOREIGN KEY (a) REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE NOT VALID', 'ALTER TABLE b VALIDATE CONSTRAINT later', 'ALTER TABLE b DROP CONSTRAINT later',
				'REFRESH MATERIALIZED VIEW CONCURRENTLY sums', 'REFRESH MATERIALIZED VIEW sums', 'REFRESH MATERIALIZED VIEW CONCURRENTLY sums')
			ELSE pick(
				'INSERT INTO a (id, k, n, v) VALUES (<id>, <far>, <id>.0, ''x'')', 'INSERT INTO a (id, k, n) SELECT g, g + <id>, g FROM generate_series(<far>, <far>) g ON CONFLICT (id) DO UPDATE SET n = EXCLUDED.n * 1.00',
				'UPDATE a SET id = id + 100 WHERE id = <id>', 'UPDATE a SET k = k + 1 WHERE id BETWEEN <id> AND <far>', 'UPDATE a SET v = repeat(''y'', 3000) WHERE id = <id>', 'DELETE FROM a WHERE id BETWEEN <far> AND <far>',
				'INSERT INTO b SELECT <id>, id FROM a OFFSET <few> LIMIT 1', 'UPDATE b SET a = <id> WHERE id = <id>', 'DELETE FROM b WHERE id = <id>',
				'INSERT INTO c SELECT <far>, (SELECT min(id) FROM b), (SELECT max(id) FROM a)', 'DELETE FROM c WHERE id = <far>',
				'INSERT INTO tree VALUES (<id>, <id>) ON CONFLICT (id) DO UPDATE SET up = EXCLUDED.up', 'INSERT INTO tree VALUES (<id>, NULL)', 'UPDATE tree SET id = id + 1000 WHERE id = <id>', 'DELETE FROM tree WHERE id = <id>',
				'INSERT INTO book SELECT <few>, int4range(g, g + 3) FROM generate_series(<id>, <id>) g', 'UPDATE book SET r = int4range(lower(r) + 1, upper(r) + 1) WHERE room = <few>', 'DELETE FROM book WHERE r @> <id>',
				'INSERT INTO p VALUES (<few>, <x>, ''z'') ON CONFLICT (id, x) DO UPDATE SET v = p.v || ''+''', 'UPDATE p SET x = <x> WHERE id = <few> AND x = <x>', 'UPDATE p SET x = x + 1 WHERE id = <few>', 'DELETE FROM p WHERE x = <x>',
				'INSERT INTO q SELECT <id>, id, x FROM p OFFSET <few> LIMIT 1', 'INSERT INTO keyless SELECT <few>, ''k'' FROM generate_series(1, <few>)', 'UPDATE keyless SET x = x + 1 WHERE x = <few>',
				'DELETE FROM keyless WHERE ctid IN (SELECT ctid FROM keyless WHERE x = <few> LIMIT 2)')
			END);
		EXCEPTION WHEN OTHERS THEN
		END;
		IF random() < 0.7 THEN
			COMMIT;
		END IF;
	END LOOP;
END $$;
});

# ---- the storm, and on each node somebody who looks after its indexes ----
my $end = time() + $seconds;
my @care = ('REINDEX TABLE CONCURRENTLY a', 'REINDEX TABLE CONCURRENTLY p', 'REINDEX TABLE b', 'REINDEX INDEX CONCURRENTLY tree_pkey', 'VACUUM', 'VACUUM (FREEZE) a');
my (%told, @left);
sub begin
{
	my ($client) = @_;
	my $sql = $client->{cares} ? $care[ rand @care ] : sprintf 'CALL storm(%.6f, %.1f)', rand, $end - time();
	$client->{session}->start($sql);
	return;
}
@left = map { { session => $c->session($_->[0]), cares => $_->[1] } } [ 1, 0 ], [ 1, 0 ], [ 2, 0 ], [ 2, 0 ], [ 1, 1 ], [ 2, 1 ];
my @clients = @left;
begin($_) for @clients;
MgCluster::wait_for('the storm to end', sub {
	for my $client (my @ended = grep { $_->{session}->finished } @left)
	{
		my $r = $client->{session}->finish;
		$told{ $r->{ok} ? 'done' : $r->{sqlstate} // '?' }++;
		time() < $end - 0.5 ? begin($client) : (@left = grep { $_ != $client } @left);
	}
	return !@left;
}, $seconds + 60);
note(join ', ', map { "$told{$_} $_" } sort keys %told);
is(join(' ', grep { !/^(?:done|40001|40P01|23\w\w\w)$/ } keys %told), '', 'nobody is told anything but to try again, or of a constraint');
$_->{session}->quit for @clients;
$c->settle;

# ---- what is there keeps to the constraints ----
for my $i ($c->all)
{
	is($c->sql($i, q{SET enable_indexscan = off; SET enable_indexonlyscan = off; SET enable_bitmapscan = off;
SELECT concat_ws(' ',
	(SELECT count(*) FROM c WHERE b IS NOT NULL AND NOT EXISTS (SELECT FROM b WHERE b.id = c.b) OR a IS NOT NULL AND NOT EXISTS (SELECT FROM a WHERE a.id = c.a)),
	(SELECT count(*) FROM tree t WHERE up IS NOT NULL AND NOT EXISTS (SELECT FROM tree u WHERE u.id = t.up)),
	(SELECT count(*) FROM q WHERE p IS NOT NULL AND NOT EXISTS (SELECT FROM p WHERE p.id = q.p AND p.x = q.x)),
	(SELECT count(*) - count(DISTINCT id) + count(k) - count(DISTINCT k) + count(n) - count(DISTINCT n) FROM a),
	(SELECT count(k) - count(DISTINCT k % 50) FROM a WHERE id > 200),
	(SELECT count(*) FROM book x, book y WHERE x.room = y.room AND x.r && y.r AND x.ctid < y.ctid),
	(SELECT count(*) - count(DISTINCT (id, x)) FROM p))}), '0 0 0 0 0 0 0', "node $i: no row refers to nothing, none is there twice");
	is($c->status($i, 'node_state'), 'SYNCED', "node $i is a member");
}
cmp_ok($c->sql(1, q{SELECT split_part(value, ':', 2)::int FROM mgrepl.status WHERE name = 'gtid'}), '>', 50 * $seconds / 15, 'there was a storm');

$c->wait_maintained;

# A REINDEX that was in the way may have left an index that nobody uses.
$c->node($_)->safe_psql('postgres', $c->sql($_, q{SELECT coalesce(string_agg(format('DROP INDEX %s', indexrelid::regclass), ';'), '') FROM pg_index WHERE NOT indisvalid AND indexrelid::regclass::text ~ '_cc(new|old)'})) for $c->all;
done_testing();
