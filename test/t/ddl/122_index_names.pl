# What is made without a name has the same one on all nodes, also where one node has an index of
# its own under the name that PostgreSQL would choose; a name that is said is free.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => 'CREATE TABLE t (id int PRIMARY KEY, a int, "B c" text); CREATE TABLE "T t" (LIKE t); INSERT INTO t SELECT g, g FROM generate_series(1, 100) g; CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1);');
my $list = q{SELECT string_agg(indexdef, E'\n' ORDER BY indexname COLLATE "C") FROM pg_indexes WHERE tablename NOT LIKE 'pg_%' AND schemaname = 'public'};
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX ON t (a)');
for my $sql ('CREATE UNIQUE INDEX ON t (a)', 'SELECT 1; CREATE INDEX/* x */ON"T t"USING btree (lower("B c")) WHERE a > 0', 'CREATE INDEX CONCURRENTLY ON t (a, id)',
	'CREATE INDEX ON ONLY p (a)', 'CREATE INDEX ON ONLY (p) (a)', "DO 'BEGIN CREATE INDEX ON p (a, a); END'", 'BEGIN; CREATE INDEX ON t (id, a); CREATE INDEX ON t (id, a); COMMIT',
	q{CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'CREATE INDEX ON t (a, a)'; SELECT f()}, 'DROP INDEX t_a_idx')
{
	my $r = $c->try(1, $sql);
	ok($r->{ok}, $sql) or diag($r->{err});
	$c->settle;
	is($c->sql(2, $list), $c->sql(1, $list), 'the same on both nodes');
}
note($c->sql(1, $list));

# The same index, made by node 2 for itself and then by node 1 for all, is there once.
for my $sql ('CREATE INDEX ON t (id, id)', 'CREATE INDEX CONCURRENTLY ON t (a, a, a)')
{
	$c->sql(2, "SET mgrepl.replicate = off; $sql");
	$c->sql(1, $sql);
	$c->settle;
	is($c->sql(2, $list), $c->sql(1, $list), "$sql, on node 2 and then on all");
}

# Constraints, sequences, statistics: on each of two nodes some names are taken by indexes of its own.
my $names = q{SELECT string_agg(line, E'\n' ORDER BY line COLLATE "C") FROM (
	SELECT conname || ' ' || conrelid::regclass || ' ' || pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'public'::regnamespace
	UNION ALL SELECT relname || ' ' || relkind::text FROM pg_class WHERE relnamespace = 'public'::regnamespace AND oid NOT IN (SELECT indexrelid FROM pg_index WHERE indrelid = to_regclass('own'))
	UNION ALL SELECT stxname::text FROM pg_statistic_ext) AS names (line)};
$c->sql(1, 'CREATE TABLE own (a int); CREATE TABLE u (id int, a int, b int, c int4range); CREATE STATISTICS u_a_b_stat ON a, b FROM u; CREATE TABLE q (a int, b int) PARTITION BY LIST (a); CREATE TABLE q1 (a int, b int)');
$c->settle;
sub own { my ($node, @names) = @_; return $c->sql($node, join ';', 'SET mgrepl.replicate = off', map { "CREATE INDEX $_ ON own (a)" } @names); }
own(2, qw(u_pkey u_a_key u_a_b_key u_c_excl v_pkey v_id_seq v_a_key like_u_a_b_idx q1_a_b_key q2_a_b_key named renamed table_u quiet quiet_i quiet_s quiet_v quiet_r quiet_m quiet_t quiet_c home));
own(1, qw(u_b_key u_b_a_key w_pkey));
for my $sql ('ALTER TABLE u ADD PRIMARY KEY (id)', 'ALTER TABLE u ADD UNIQUE (a), ADD UNIQUE (a) DEFERRABLE, ADD UNIQUE (a, b), ADD UNIQUE (b)', 'ALTER TABLE u ADD EXCLUDE USING gist (c WITH &&)',
	'ALTER TABLE u ADD UNIQUE (b, a), ADD COLUMN d int UNIQUE CHECK (d > 0) REFERENCES u', 'CREATE TABLE v (id serial PRIMARY KEY, a int UNIQUE, CHECK (a > id))', 'CREATE TABLE like_u (LIKE u INCLUDING ALL)',
	'ALTER TABLE q ADD UNIQUE (a, b)', 'ALTER TABLE q ATTACH PARTITION q1 FOR VALUES IN (1)', 'CREATE TABLE q2 PARTITION OF q FOR VALUES IN (2)', 'CREATE SCHEMA w CREATE TABLE w (id int PRIMARY KEY)',
	'BEGIN; CREATE TABLE w (id int PRIMARY KEY); ALTER TABLE w DROP CONSTRAINT w_pkey1; ALTER TABLE w ADD PRIMARY KEY (id); INSERT INTO w VALUES (1); COMMIT',
	'ALTER TABLE v ADD CONSTRAINT named UNIQUE (a, id)', 'ALTER TABLE v RENAME TO renamed', 'CREATE TABLE table_u (id int)',
	'CREATE TABLE IF NOT EXISTS quiet (id int); INSERT INTO quiet VALUES (1)', 'CREATE INDEX IF NOT EXISTS quiet_i ON quiet (id)', 'CREATE SEQUENCE IF NOT EXISTS quiet_s', 'CREATE VIEW quiet_v AS SELECT 1 AS a',
	'CREATE OR REPLACE VIEW quiet_r AS SELECT 1 AS a', 'CREATE MATERIALIZED VIEW IF NOT EXISTS quiet_m AS SELECT 1 AS a', 'CREATE TYPE quiet_t AS (a int)', 'ALTER TABLE u RENAME CONSTRAINT u_pkey TO quiet_c',
	'CREATE SCHEMA away CREATE TABLE moved (id int CONSTRAINT home PRIMARY KEY); ALTER TABLE away.moved SET SCHEMA public',
	'ALTER TABLE u DROP CONSTRAINT u_a_key', 'ALTER TABLE u DROP CONSTRAINT u_a_key1', 'ALTER TABLE u DROP CONSTRAINT u_b_key1', 'ALTER TABLE q DROP CONSTRAINT q_a_b_key', 'DROP TABLE own')
{
	my $r = $c->try(1, $sql);
	ok($r->{ok}, $sql) or diag($r->{err});
	$c->settle;
	is($c->sql(2, $names), $c->sql(1, $names), 'the same names on both nodes');
}
note($c->sql(1, $names));

# An index keeps the old name of a column, and PostgreSQL names its copies by that.  Node 2 has its indexes as from a dump.
my $indexes_of_mail = 'CREATE UNIQUE INDEX mail_u ON mail (E); CREATE INDEX mail_x ON mail ((E::varchar), lower(E)) INCLUDE (E)';
$c->sql(1, 'CREATE TABLE mail (e text) PARTITION BY LIST (e);' . $indexes_of_mail . '; ALTER TABLE mail RENAME e TO email');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX mail_u, mail_x;' . $indexes_of_mail =~ s/\bE\b/email/gr);
for my $node (1, 2)
{
	$c->sql($node, "CREATE TABLE mail$node PARTITION OF mail FOR VALUES IN ('$node'); CREATE TABLE like_mail$node (LIKE mail INCLUDING ALL)");
	$c->sql($node, "CREATE TABLE more_mail$node (LIKE mail); ALTER TABLE mail ATTACH PARTITION more_mail$node FOR VALUES IN ('more $node')");
	$c->settle;
	is($c->sql(2, $list), $c->sql(1, $list), "node $node copies indexes of a renamed column: they have the same names on both nodes");
}
$c->sql(1, 'DROP TABLE mail, like_mail1, like_mail2');

# An index of one node that does not go with a column's new type: the others stay.
$c->sql(1, q{CREATE TABLE typed (id int PRIMARY KEY, a text, b int); INSERT INTO typed VALUES (1, '1', 1); CREATE INDEX typed_b ON typed (b); COMMENT ON INDEX typed_b IS 'of all'; CLUSTER typed USING typed_b});
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX typed_a ON typed (a text_pattern_ops); CREATE INDEX typed_upper ON typed (upper(a))');
$c->sql(1, 'ALTER TABLE typed ALTER a TYPE int USING a::int, ALTER b TYPE bigint; INSERT INTO typed VALUES (2, 2, 2)');
$c->settle;
is($c->sql(2, $list), $c->sql(1, $list), 'a column gets a type that an index of node 2 cannot have');

# Nor is what an index of one node cannot hold a reason to refuse a row.
$c->sql(1, q{CREATE TABLE held (id int PRIMARY KEY, a text, b int); CREATE INDEX held_b ON held (b); CREATE FUNCTION tenth(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 10 / $1'; INSERT INTO held VALUES (0, 'short', 1)});
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX held_long ON held (a); CREATE INDEX held_tenth ON held (tenth(b)); CREATE INDEX held_own ON held (id, b)');
$c->sql(1, q{INSERT INTO held SELECT n, (SELECT string_agg(md5((n * g)::text), '') FROM generate_series(1, 2000) g), 1 FROM generate_series(1, 3) n});
$c->sql(1, 'UPDATE held SET b = 0 WHERE id < 2');
$c->settle;
is($c->sql(2, q{SELECT string_agg(relname || ' ' || indisvalid, ', ' ORDER BY relname) FROM pg_index JOIN pg_class ON oid = indexrelid WHERE indrelid = 'held'::regclass}),
	'held_b true, held_long false, held_own true, held_pkey true, held_tenth false', 'rows that two indexes of node 2 cannot hold: these are given up');
is($c->sql(2, 'SELECT count(*), sum(b) FROM held'), '4|2', '... and the rows are there');
$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX held_long, held_tenth, held_own');

# Such a row comes when PostgreSQL's own CONCURRENTLY has looked at all rows, and waits for a reader.
sub given_up_before_valid
{
	my ($setting, $statement, $row) = @_;
	my ($builds, $reads) = map { $c->session(2) } 1, 2;
	my $waits_for = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $builds->pid;

	$c->settle;
	$reads->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$builds->run($setting);
	$builds->start($statement);
	$c->wait_sql(2, $waits_for, 'virtualxid');
	$c->sql(1, $row);
	$c->settle;
	$reads->run('ROLLBACK');
	my $result = $builds->finish;
	$_->quit for $builds, $reads;
	is($c->sql(2, 'SELECT count(*) FROM pg_index WHERE indisvalid AND NOT indisready'), 0, "$statement: no index is read that is not written");
	return $result->{ok} ? 'ok' : $result->{sqlstate};
}
$c->sql(1, q{CREATE TABLE late (id int PRIMARY KEY, a int); CREATE FUNCTION scaled(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN $1 * current_setting('app.scale')::int; END $$});
SKIP:
{
	skip 'PostgreSQL asserts that the index is still ready, before the COMMIT can refuse it', 2 if $c->sql(2, 'SHOW debug_assertions') eq 'on';
	is(given_up_before_valid('SET mgrepl.replicate = off', 'CREATE INDEX CONCURRENTLY late_tenth ON late (tenth(a))', 'INSERT INTO late VALUES (1, 0)'),
		'55000', 'an index of node 2 that was given up does not become valid');
	is($c->sql(2, 'SET enable_seqscan = off; SELECT count(*) FROM late'), 1, '... and the row is found');
	$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX late_tenth');
}
$c->sql(1, 'TRUNCATE late; CREATE INDEX late_scaled ON late (scaled(a))');
is(given_up_before_valid('SET app.scale = 2', 'REINDEX INDEX CONCURRENTLY late_scaled', 'SET app.scale = 2; INSERT INTO late VALUES (2, 2)'),
	'ok', 'an index that is made anew gets what the origin has computed');
is($c->sql(2, 'SET app.scale = 2; SET enable_seqscan = off; SELECT count(*) FROM late WHERE scaled(a) = 4'), 1, '... and finds the row');
$c->sql(1, 'DROP TABLE late');

# A unique index of node 1 only, and a statement that builds on it: then all have it.
$c->sql(1, 'CREATE TABLE built (id int PRIMARY KEY, a int NOT NULL, b int, c int); INSERT INTO built SELECT g, g, g, g FROM generate_series(1, 9) g');
$c->sql(1, 'SET mgrepl.replicate = off; CREATE UNIQUE INDEX built_a ON built (a); CREATE UNIQUE INDEX built_b ON built (b); CREATE UNIQUE INDEX built_c ON built (c); CREATE UNIQUE INDEX built_c_a ON built (c, a)');
for my $sql ('ALTER TABLE built REPLICA IDENTITY USING INDEX built_a', 'ALTER TABLE built ADD CONSTRAINT built_key UNIQUE USING INDEX built_b',
	'CREATE TABLE refers (a int, c int REFERENCES built (c)); INSERT INTO refers VALUES (1, 1)', 'ALTER TABLE refers ADD FOREIGN KEY (a, c) REFERENCES built (a, c)')
{
	$c->sql(1, $sql);
	$c->settle;
	ok(1, "$sql, on an index of node 1 only");
}
is($c->sql(2, $list), $c->sql(1, $list), 'both nodes have the indexes that statements build on');
$c->sql(2, 'UPDATE built SET b = 20 WHERE c = 2; DELETE FROM refers');

# Under one name each node has an index of its own.
my @twins = ('b = 1', 'b = 2', 'b > 1', 'a = 1', 'b IS NULL', 'b IN (1, 3)', q{m = 'x'}, q{s = 'x'}, q{s = 'y'}, 'tenth(b) = 10', 'abs(b) = 10', 'sign(b) = 10');
$c->sql(1, q{CREATE TYPE mood AS ENUM ('x', 'y'); CREATE TABLE twins (a int, b int, m mood, s varchar)});
$c->settle;
for my $node (1, 2)
{
	$c->sql($node, join ';', 'SET mgrepl.replicate = off', map { "CREATE INDEX twins_$_ ON twins (a) WHERE " . $twins[($_ + $node) % @twins] } 0 .. $#twins);
}
$c->sql(1, q{INSERT INTO twins VALUES (1, NULL, 'x', 'y'), (2, 1, 'y', 'x'), (3, 2, NULL, NULL), (4, 3, NULL, NULL)});
$c->settle;
my $found = join ';', map { "SELECT string_agg(a::text, ' ' ORDER BY a) FROM twins WHERE $_" } @twins;
is($c->sql(2, "SET enable_seqscan = off; $found"), $c->sql(1, $found), 'entries do not go into another index of the same name');

$c->sql(1, 'DROP TABLE twins');

# Node 2 reads an index from its text, as from a dump, and cannot compute it.
$c->sql(1, q{CREATE TABLE worded (gone int, a int, b bigint, s varchar(9), m mood, d date, j jsonb); ALTER TABLE worded DROP gone;
	CREATE INDEX worded_i ON worded (scaled(a), (j ->> 'k'), to_tsvector('english', s), (s COLLATE "C" || a::text), (CASE WHEN b > -1 THEN 1.5 END))
	WHERE a BETWEEN 1 AND 9 AND s IN ('x', 'y') AND b IN (1, a, 5000000000) AND m = ANY ('{x}') AND d > '2020-01-01' AND (a, b) IS DISTINCT FROM (0, 0) AND s NOT LIKE 'z%'});
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX worded_i; ' . $c->sql(1, q{SELECT pg_get_indexdef('worded_i'::regclass)}));
$c->sql(1, q{SET app.scale = 2; INSERT INTO worded VALUES (1, 1, 'x', 'x', '2021-01-01', '{"k": 1}')});
$c->settle;
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'worded_i'::regclass}), 't', 'an index is the same one in the words of a dump');
$c->sql(1, 'DROP TABLE worded');

$c->sql(1, q{CREATE TABLE renames (a int); CREATE INDEX ON renames (scaled(a))});
{
	my $writes = $c->session(1);
	$writes->run('SET app.scale = 2; INSERT INTO renames VALUES (1)');
	$c->sql(1, 'ALTER FUNCTION scaled RENAME TO rescaled');
	$writes->run('INSERT INTO renames VALUES (2)');
	$writes->quit;
}
$c->sql(1, 'SET app.scale = 2; INSERT INTO renames VALUES (2)');
$c->settle;
is($c->sql(2, 'SET app.scale = 2; SET enable_seqscan = off; SELECT count(*) FROM renames WHERE rescaled(a) = 4'), 2, 'an index is the same one when its function has another name');

# Other nodes cannot compute this index, so they must know it for the origin's all the time.
$c->sql(1, q{CREATE TEXT SEARCH CONFIGURATION words (COPY = simple); CREATE COLLATION bytes FROM "C"; CREATE TABLE labels (a int, m mood, s text);
	CREATE UNIQUE INDEX labels_i ON labels (rescaled(a)) WHERE m = 'x' AND to_tsvector('words', s) @@ 'w' AND s COLLATE bytes > ''});
$c->settle;
{
	my $writes = $c->session(2);
	$writes->run(q{SET app.scale = 2; BEGIN; INSERT INTO labels VALUES (1, 'x', 'w')});
	$c->sql(1, 'ALTER FUNCTION rescaled RENAME TO scaled; ALTER TEXT SEARCH CONFIGURATION words RENAME TO terms');
	ok($writes->run('COMMIT')->{ok}, 'a row is on its way while what its index names is renamed');
	$writes->quit;
}
$c->settle;
$c->sql(1, q{SET app.scale = 2; BEGIN; INSERT INTO labels VALUES (2, 'x', 'w'); ALTER TYPE mood RENAME VALUE 'x' TO 'z'; ALTER COLLATION bytes RENAME TO octets;
	INSERT INTO labels VALUES (3, 'z', 'w'); COMMIT});
$c->settle;
is(join(' ', map { $c->sql($_, q{SELECT count(*), (SELECT indisvalid FROM pg_index WHERE indexrelid = 'labels_i'::regclass) FROM labels}) } 1, 2), '3|t 3|t',
	'an index is the same one when a label of an enum or a collation has another name');
$c->sql(1, 'DROP TABLE labels');

# PostgreSQL makes a column's indexes anew in the order of rows in pg_depend, which is another one on node 2 here.
$c->sql(1, q{CREATE FUNCTION same(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN $1; END'});
for (['few', 1, 'USING same(a)'], ['many', 70, ''])
{
	my ($table, $n, $using) = @$_;
	$c->sql(1, qq{CREATE TABLE $table (id int, a int, b int) PARTITION BY LIST (id);
		DO \$\$ BEGIN FOR i IN 1 .. $n LOOP EXECUTE format('CREATE TABLE $table%s PARTITION OF $table FOR VALUES IN (%s)', i, i); END LOOP; END \$\$;
		INSERT INTO $table VALUES ($n, 7, 1), ($n, 8, 2)});
	$c->sql(1, join ';', map { "CREATE INDEX ${table}_is_$_ ON $table (a) WHERE b = $_" } 1 .. 4);
	$c->settle;
	$c->sql(2, qq{SET mgrepl.replicate = off;
		WITH old AS (DELETE FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid IN (SELECT relid FROM pg_partition_tree('${table}_is_1')) RETURNING *) INSERT INTO pg_depend TABLE old});
	$c->sql(1, "ALTER TABLE $table ALTER a TYPE bigint $using; INSERT INTO $table VALUES ($n, 9, 1)");
	$c->settle;
	my $indexes = qq{SELECT md5(string_agg(indexdef, ' ' ORDER BY indexname)) FROM pg_indexes WHERE tablename ~ '^$table'};
	is($c->sql(2, $indexes), $c->sql(1, $indexes), "ALTER COLUMN TYPE, $table partitions: the indexes have the same names on both nodes");
	is($c->sql(2, "SET enable_seqscan = off; SELECT sum(a) FROM $table$n WHERE b = 1"), 16, '... and hold their own rows');
}
done_testing();
