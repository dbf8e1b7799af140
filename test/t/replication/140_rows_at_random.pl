# Rows at random: statements, and triggers that run others in the middle of them, on
# tables with and without a key, partitions, deferred constraints, savepoints, and what
# cuts a transaction in pieces (TRUNCATE, REFRESH, new tables).  No node leaves, all hold
# the same.
#
# What it has found has a test of its own (MgCapture::pieces); it runs in the long form, or with a seed.
#
#   MGREPL_LONG=1   a hundred rounds
#   MG_SEED=4711    two rounds, or MG_ROUNDS; the same choices once more, as far as nodes that work at once allow

use strict;
use warnings;

use MgCluster;
use MgSeed;
use Test::More;

MgCluster::use_small_pieces();

my $seed = MgSeed::init();
my $rounds = $ENV{MG_ROUNDS} // ($ENV{MGREPL_LONG} ? 100 : 2);
my $c = MgCluster->new(calm => 1, node_conf => { 2 => "mgrepl.capture_mem = 64kB\n" });	# one of them reads its rows back from a file

$c->sql(1, $_) for split /;;\n/, <<'SQL';
CREATE TABLE keyed (id int PRIMARY KEY, k int, v text, pos int UNIQUE DEFERRABLE INITIALLY DEFERRED, big text);;
ALTER TABLE keyed ALTER big SET STORAGE EXTERNAL;;
CREATE UNIQUE INDEX ON keyed ((k * 1000 + id)) WHERE k > 2;;
CREATE TABLE bare (id int, v text, big text);;
CREATE TABLE part (id int, k int, v text, PRIMARY KEY (id, k)) PARTITION BY RANGE (k);;
CREATE TABLE part_1 PARTITION OF part FOR VALUES FROM (MINVALUE) TO (3);;
CREATE TABLE part_2 (v text, gone int, k int NOT NULL, id int NOT NULL);;
ALTER TABLE part_2 DROP gone;;
ALTER TABLE part ATTACH PARTITION part_2 FOR VALUES FROM (3) TO (MAXVALUE);;
CREATE TABLE child (id int PRIMARY KEY, part int, k int, FOREIGN KEY (part, k) REFERENCES part ON UPDATE CASCADE ON DELETE CASCADE DEFERRABLE);;
CREATE TABLE tree (id int PRIMARY KEY, up int REFERENCES tree ON DELETE SET NULL ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED);;
CREATE TABLE queue (id int);;
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');;
CREATE TABLE slot (id int PRIMARY KEY, during int4range, m mood[], g int GENERATED ALWAYS AS (id * 2) STORED, EXCLUDE USING gist (during WITH &&) DEFERRABLE INITIALLY DEFERRED);;
CREATE TABLE loose (id int, a text, n numeric, UNIQUE NULLS NOT DISTINCT (a, id));;
CREATE TABLE note (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, t text UNIQUE);;
CREATE MATERIALIZED VIEW sums AS SELECT k, count(*) AS n FROM keyed GROUP BY k;;
CREATE UNIQUE INDEX ON sums (k);;
CREATE FUNCTION upto(n int) RETURNS int LANGUAGE sql AS 'SELECT (random() * n)::int';;
CREATE FUNCTION anything() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	a int := upto(20);
	b int := upto(6);
	all_of text[] := ARRAY[
		format('INSERT INTO keyed SELECT g, g %% 5, ''v'', g, repeat(md5(g::text), %s) FROM generate_series(%s, %s) g ON CONFLICT (id) DO UPDATE SET v = EXCLUDED.v || ''+'', k = keyed.k + 1', upto(1) * 200, a, a + b),
		format('UPDATE keyed SET k = k + 1, v = ''u%s'' WHERE id %% 4 = %s', a, b),
		format('UPDATE keyed SET id = id + 100 WHERE id = %s', a),
		format('UPDATE keyed SET pos = %s - pos WHERE id < 50', a),
		format('UPDATE keyed SET big = big || ''x'' WHERE id = %s', a),
		format('DELETE FROM keyed WHERE id BETWEEN %s AND %s', a, a + b),
		format('INSERT INTO bare SELECT %s, ''b'', repeat(''y'', %s) FROM generate_series(1, %s)', b, upto(1) * 5000, b),
		format('UPDATE bare SET v = ''w%s'' WHERE ctid IN (SELECT ctid FROM bare ORDER BY random() LIMIT %s)', b, b),
		format('DELETE FROM bare WHERE ctid IN (SELECT ctid FROM bare ORDER BY random() LIMIT %s)', b + 2),
		format('INSERT INTO part SELECT g, g %% 6, ''p'' FROM generate_series(%s, %s) g ON CONFLICT DO NOTHING', a, a + b),
		format('UPDATE part SET k = (k + %s) %% 7, v = ''m%s'' WHERE id %% 3 = %s', b, a, b % 3),
		format('DELETE FROM part WHERE id = %s', a),
		format('INSERT INTO child SELECT %s, id, k FROM part ORDER BY random() LIMIT 1 ON CONFLICT DO NOTHING', a),
		format('MERGE INTO keyed USING (SELECT g FROM generate_series(%s, %s) g) s ON keyed.id = g WHEN MATCHED AND g %% 2 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET v = ''merged'' WHEN NOT MATCHED THEN INSERT VALUES (g, 1, ''m'', g + 1000)', a, a + b),
		format('INSERT INTO tree SELECT g, (%s + g * 7) %% 5 + %s FROM generate_series(%s, %s) g ON CONFLICT DO NOTHING', b, a, a, a + 4),
		format('UPDATE tree SET id = id + 1000 WHERE id = %s', a),
		format('DELETE FROM tree WHERE id %% 5 = %s', b),
		format('WITH gone AS (DELETE FROM keyed WHERE id = %s RETURNING *) INSERT INTO bare SELECT id, v, big FROM gone', a),
		format('INSERT INTO keyed VALUES (%s, 1, ''r'', %s) RETURNING disturb(1)', a + 200, a + 200),
		format('UPDATE part SET v = v || disturb(1) WHERE id < %s', a / 3),
		'INSERT INTO queue VALUES (1)',
		format('INSERT INTO slot SELECT g, int4range(g * 10, g * 10 + %s), ARRAY[''ok'', NULL]::mood[] FROM generate_series(%s, %s) g ON CONFLICT (id) DO NOTHING', b + 1, a, a + 3),
		format('UPDATE slot SET during = int4range(lower(during) + %s, upper(during) + %s), m = m || ''happy''::mood WHERE id < %s', b * 5, b * 5, a),
		format('UPDATE slot SET id = id + 100, during = NULL WHERE id = %s', a),
		format('DELETE FROM slot WHERE id %% 3 = %s', b),
		format('INSERT INTO loose SELECT g %% 3, CASE WHEN g %% 2 = 0 THEN ''l'' || %s END, g / 10.0 FROM generate_series(1, 4) g ON CONFLICT DO NOTHING', a),
		format('UPDATE loose SET n = n + 0.10, a = a || ''%s'' WHERE id = %s', b, b % 3),
		format('DELETE FROM loose WHERE n > %s', b / 10.0),
		format('INSERT INTO note (t) SELECT %s || ''n'' || g FROM generate_series(1, %s) g ON CONFLICT (t) DO UPDATE SET t = note.t || ''+''', a, b),
		format('DELETE FROM note WHERE id %% 7 = %s', b),
		'TRUNCATE queue',
		format('SELECT * FROM keyed WHERE id %% 4 = %s FOR UPDATE', b),
		'LOCK TABLE queue IN SHARE ROW EXCLUSIVE MODE',
		format('NOTIFY news, ''%s''', a),
		format('SELECT lo_from_bytea(0, repeat(''x'', %s)::bytea)', a * 300),
		format('INSERT INTO made_%s (v) SELECT v FROM keyed LIMIT 3', b),
		format('UPDATE made_%s SET v = ''again'' WHERE id %% 2 = 0', b),
		'COPY keyed (id, k) FROM PROGRAM ''echo 300 1; echo 301 2'' (DELIMITER '' '')',
		'CREATE TABLE IF NOT EXISTS copy AS SELECT id, k, v FROM keyed',
		'UPDATE copy SET k = k + 1 WHERE id % 2 = 0',
		'DROP TABLE IF EXISTS copy',
		CASE WHEN upto(3) = 0 THEN 'ALTER TABLE bare ADD r float DEFAULT random()' ELSE 'ALTER TABLE bare DROP IF EXISTS r' END,
		CASE WHEN upto(3) = 0 THEN 'CREATE UNIQUE INDEX IF NOT EXISTS bare_unique ON bare (id, v, big)' ELSE 'DROP INDEX IF EXISTS bare_unique' END,
		format('REFRESH MATERIALIZED VIEW %s sums', CASE WHEN upto(2) > 0 THEN 'CONCURRENTLY' END),
		format('CREATE TABLE IF NOT EXISTS made_%s (id serial PRIMARY KEY, v text)', b),
		format('DROP TABLE IF EXISTS made_%s', b),
		CASE WHEN upto(5) = 0 THEN 'TRUNCATE bare' ELSE 'DELETE FROM queue' END,
		CASE WHEN upto(5) = 0 THEN 'TRUNCATE keyed' ELSE 'SELECT' END,
		CASE WHEN upto(5) = 0 THEN 'CLUSTER keyed USING keyed_pkey' ELSE 'SELECT' END,
		CASE WHEN upto(5) = 0 THEN 'ALTER TABLE bare ADD extra int DEFAULT 7' ELSE 'ALTER TABLE bare DROP IF EXISTS extra' END];
BEGIN
	IF current_setting('server_version_num')::int >= 190000 THEN
		all_of := all_of || format('INSERT INTO part SELECT g, g %% 6, ''s'' FROM generate_series(%s, %s) g ON CONFLICT (id, k) DO SELECT FOR UPDATE RETURNING id', a, a + b)
			|| format('INSERT INTO note (t) SELECT %s || ''n'' || g FROM generate_series(1, %s) g ON CONFLICT (t) DO SELECT FOR KEY SHARE RETURNING id', a, b);
	END IF;
	RETURN all_of[1 + floor(random() * array_length(all_of, 1))];
END $$;;
CREATE FUNCTION disturb(chance int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN
	FOR i IN 1 .. upto(2) LOOP
		BEGIN
			IF pg_trigger_depth() < 3 AND upto(chance) = 0 THEN EXECUTE anything(); END IF;
			IF upto(10) = 0 THEN RAISE EXCEPTION 'no'; END IF;
		EXCEPTION
			WHEN serialization_failure OR deadlock_detected THEN RAISE;
			WHEN OTHERS THEN NULL;
		END;
	END LOOP;
	RETURN 1;
END $$;;
CREATE FUNCTION disturb_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM disturb(3);
	IF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
	RETURN NEW;
END $$;;
CREATE TRIGGER before_row BEFORE INSERT OR UPDATE OR DELETE ON keyed FOR EACH ROW EXECUTE FUNCTION disturb_row();;
CREATE TRIGGER after_row AFTER INSERT OR UPDATE OR DELETE ON keyed FOR EACH ROW EXECUTE FUNCTION disturb_row();;
CREATE TRIGGER after_row AFTER INSERT OR UPDATE OR DELETE ON part FOR EACH ROW EXECUTE FUNCTION disturb_row();;
CREATE TRIGGER after_row AFTER INSERT OR DELETE ON bare FOR EACH ROW EXECUTE FUNCTION disturb_row();;
CREATE TRIGGER after_statement AFTER INSERT OR UPDATE ON bare FOR EACH STATEMENT EXECUTE FUNCTION disturb_row();;
CREATE PROCEDURE go(seed float, transactions int) LANGUAGE plpgsql AS $$
DECLARE
	statement text;
	holds bool;
BEGIN
	PERFORM setseed(seed);
	FOR t IN 1 .. transactions LOOP
		FOR s IN 1 .. 1 + upto(5) LOOP
			BEGIN
				statement := anything();
				EXECUTE statement;
			EXCEPTION
				WHEN serialization_failure OR deadlock_detected THEN RAISE;
				WHEN OTHERS THEN NULL;
			END;
		END LOOP;
		holds := true;
		PERFORM set_config('default_transaction_isolation', CASE WHEN upto(4) = 0 THEN 'repeatable read' ELSE 'read committed' END, false);
		BEGIN
			SET CONSTRAINTS ALL IMMEDIATE;
		EXCEPTION WHEN integrity_constraint_violation THEN
			holds := false;
		END;
		IF holds THEN COMMIT; ELSE ROLLBACK; END IF;
	END LOOP;
END $$;;
SQL
$c->settle;

for my $round (0 .. 3 * $rounds - 1)
{
	my $n = 1 + $round % 3;
	my $own = (($seed + $round) % 10_000) / 10_000;
	my $r = $c->try($n, "CALL go($own, 30)");
	ok($r->{ok}, "round $round, go($own, 30) on node $n") or diag($r->{err});
	last if !$c->same_content("round $round: all nodes have the same");
}

# All at once: who loses begins with other choices.
for my $round (1 .. 3 * $rounds)
{
	my @sessions = map { $c->session($_) } $c->all;
	$sessions[ $_ - 1 ]->start(sprintf 'CALL go(%f, 20)', (($seed + 7 * $round + 3000 * $_) % 10_000) / 10_000) for $c->all;
	my @strange = grep { !$_->{ok} && ($_->{sqlstate} // '') !~ /^40/ } map { $_->finish } @sessions;
	ok(!@strange, "all at once, round $round") or diag(map { $_->{err} } @strange);
	$_->quit for @sessions;
	last if !$c->same_content("all at once, round $round: the same everywhere");
}
done_testing();
