# mgrepl.osu_method = 'RSU': compatible changes run on one node at a time, while rows flow in both
# directions.  After the last node the change counts as replicated.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1,
	conf => "mgrepl.debug_keep_unlogged = on\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, a int);
CREATE UNIQUE INDEX t_unique ON t (id, a);
INSERT INTO t VALUES (0, 0);
CREATE TABLE keyless (a int);
CREATE TABLE parent (a int);
CREATE TABLE child () INHERITS (parent);
CREATE TABLE parted (a int) PARTITION BY LIST (a);
CREATE TABLE part PARTITION OF parted DEFAULT;
INSERT INTO parted VALUES (0);
CREATE FUNCTION slow_on_n1(int) RETURNS int IMMUTABLE LANGUAGE sql
    AS $$SELECT $1 FROM pg_sleep(6 * (current_setting('mgrepl.node_name') = 'n1')::int)$$;
CREATE ROLE app;
CREATE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('test.gate', true) = 'on' THEN
        PERFORM pg_advisory_xact_lock_shared(1);
    END IF;
    RETURN $1;
END$$});
my $rsu = 'SET mgrepl.osu_method = RSU;';
my @up = $c->all;

sub everywhere
{
	my ($sql) = @_;
	$c->settle(@up);
	return join ' / ', map { $c->sql($_, $sql) } @up;
}

sub n_changes { return everywhere('SELECT count(*) FROM mgrepl.local_changes'); }

sub roll
{
	my ($sql, @nodes) = @_;
	for my $node (@nodes)
	{
		$c->sql($node, "$rsu $sql");
		$c->wait_synced($node);
	}
	return;
}

# ---- what is refused ----
$c->refuses(1, "$rsu $_", '0A000', qr/cannot run as a rolling/, $_)
  for 'CREATE UNIQUE INDEX u ON t (a)', 'DROP INDEX t_unique', 'DROP TABLE t', 'CREATE TABLE n ()',
  'ALTER TABLE t DROP a', 'ALTER TABLE t ALTER a TYPE bigint', 'ALTER TABLE t ADD x serial',
  'ALTER TABLE t ADD x int UNIQUE', 'ALTER TABLE t ADD x timestamptz DEFAULT now()',
  q{ALTER TABLE t ADD x timestamptz DEFAULT '2020-01-01'::date},
  'ALTER TABLE keyless ADD x int NOT NULL', 'ALTER TABLE parent ADD x int', 'CREATE ROLE r';
is($c->try(1, "$rsu BEGIN; CREATE INDEX i ON t (a)")->{sqlstate}, '25001', 'a transaction block');
is($c->try(1, "SET ROLE app; $rsu")->{sqlstate}, '42501', 'an ordinary role');
ok($c->try(1, "$rsu CREATE TEMP TABLE s (a int); ALTER TABLE s DROP a")->{ok},
	'temporary objects are not affected');
$c->wait_synced(1);
is(n_changes(), '0 / 0 / 0', 'nothing is left of these');

# ---- the node is desynced, and its appliers wait ----
my $holder = $c->session(1);

sub begin_slow_build
{
	my $session = $c->session(1);
	$holder->run('SELECT pg_advisory_lock(1)');
	$session->run("$rsu SET test.gate = on");
	$session->start('CREATE INDEX slow ON t (gate(a))');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}, 1);
	return $session;
}

# A statement that waits for a lock would have the holder aborted, so the appliers are idle here.
for my $end (qw(cancel terminate))
{
	my $session = begin_slow_build();
	is($c->status(1, 'node_state'), 'DONOR', 'the node is desynced');
	$c->sql(1, "SELECT pg_${end}_backend(" . $session->pid . ')');
	ok($c->wait_synced(1), "and synced again after pg_${end}_backend()");
	$holder->run('SELECT pg_advisory_unlock(1)');
}
$holder->quit;
is(n_changes(), '0 / 0 / 0', 'without a record');

# The build goes on until the sequence, which needs no lock, says so.
# Transparent mode would ignore UNLOGGED.
$c->sql(1, q{SET mgrepl.mode = optimistic; CREATE UNLOGGED SEQUENCE go;
	CREATE OR REPLACE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN
	    WHILE current_setting('test.gate', true) = 'on'
	        AND pg_sequence_last_value('public.go') IS NULL LOOP
	        PERFORM pg_sleep(0.02);
	    END LOOP;
	    RETURN $1;
	END$$});
{
	my $stale = $c->session(1);
	$stale->run('SET mgrepl.mode = optimistic');    # reads without waiting for the appliers
	my $session = $c->session(1);
	$session->run("$rsu SET test.gate = on");
	$session->start('CREATE INDEX slow ON t (gate(a))');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
	$c->sql(2, join ';', map { "INSERT INTO t VALUES ($_, 1)" } 100 .. 399);
	$c->wait_sql(1, q{SELECT count(*) > 0 FROM pg_locks WHERE relation = 't'::regclass
		AND NOT granted AND waitstart < clock_timestamp() - interval '0.3 s'});
	is($stale->run('SELECT count(*) FROM t')->{out}, 1, 'other nodes commit while the appliers wait');
	$stale->run(q{SELECT nextval('go')});
	$stale->quit;
	is($session->finish->{err}, '', 'the statement is not aborted');
	is($c->sql(1, 'SELECT count(*) FROM t'), 301, 'and returns when the node has caught up');
	$session->quit;
}
my $lacking = q{SELECT string_agg(n.key, ' ' ORDER BY n.key)
	FROM mgrepl.drift, jsonb_each_text(nodes) n WHERE kind = 'schema' AND n.value = 'unchanged'};
is($c->sql(2, $lacking), 'n2 n3', 'mgrepl.drift shows the nodes that lack the index');
roll('CREATE INDEX CONCURRENTLY slow ON t (gate(a))', 2);
is($c->sql(2, $lacking), 'n3', 'one is left');
roll('CREATE INDEX slow ON t (gate(a))', 3);
is(n_changes(), '0 / 0 / 0', 'after the last node the index counts as replicated');
$c->sql(2, 'DROP INDEX slow; DELETE FROM t WHERE id >= 100');
is(everywhere(q{SELECT to_regclass('slow') IS NULL}), 't / t / t', 'a replicated DROP INDEX works');

# ---- new columns ----
my $add = q{ALTER TABLE t ADD x int, ADD y varchar(9) NOT NULL DEFAULT 'it''s'};
roll($add, 1);
roll('ALTER TABLE keyless ADD x int DEFAULT -1', 1);
roll('CREATE INDEX by_y ON t (upper(y))', 1);
for my $node (1, 2)
{
	$c->sql($node, "INSERT INTO t (id, a) VALUES ($node, 0), ($node + 10, 0);
		INSERT INTO keyless (a) VALUES ($node), ($node + 10)");
}
$c->settle;
for my $node (1, 2)
{
	$c->sql(3 - $node, "UPDATE t SET a = 5 WHERE id = $node; DELETE FROM t WHERE id = $node + 10;
		UPDATE keyless SET a = -a WHERE a = $node; DELETE FROM keyless WHERE a = $node + 10");
}
is(everywhere('SELECT sum(id), sum(a), (SELECT sum(a) FROM keyless) FROM t'),
	'3|10|-3 / 3|10|-3 / 3|10|-3', 'rows flow in both directions');
is($c->sql(1, q{SELECT count(*) FROM t WHERE x IS NULL AND y = 'it''s'}), 3, 'and get the defaults');
$c->refuses(1, $_, '55000', qr/can only hold its default/, "a value would be lost: $_")
  for 'INSERT INTO t VALUES (7, 0, 1)', q{UPDATE t SET y = 'z'};
$c->refuses(1, $_, '55000', qr/during its rolling upgrade/, "the nodes would differ: $_")
  for 'ALTER TABLE t ADD z int', 'CREATE VIEW v AS SELECT * FROM t', 'CREATE TABLE l (LIKE t)';

roll($add, 2);
roll(q{ALTER TABLE t ADD x int, ADD y varchar(9) NOT NULL DEFAULT 'other'}, 3);
$c->sql(1, 'UPDATE t SET x = 1');
is($c->try(1, q{UPDATE t SET y = 'z'})->{sqlstate}, '55000', 'a column that differs stays pending');
roll('ALTER TABLE t DROP y', 3);

# A transaction that began before the last node must not commit rows of the old form.
my $writer = $c->session(2);
$writer->run('SET mgrepl.mode = optimistic');    # else the last step would wait for it
$writer->run('BEGIN; INSERT INTO t (id) VALUES (8)');
roll(q{ALTER TABLE t ADD y varchar(9) NOT NULL DEFAULT 'it''s'}, 3);
is($writer->run('COMMIT')->{sqlstate}, '40001', 'an open writer conflicts with the last step');
$writer->quit;
$c->settle;
$c->sql($_, "UPDATE t SET y = 'by $_' WHERE id = $_ - 1") for $c->all;
is(everywhere(q{SELECT string_agg(x || y, ',' ORDER BY id) FROM t}),
	join(' / ', ('1by 1,1by 2,1by 3') x 3), 'then all nodes write the columns');
roll('DROP INDEX by_y', 1);
roll('ALTER TABLE t SET (fillfactor = 70)', $c->all);
is(n_changes(), '1 / 0 / 0', 'storage parameters are adopted, too');

# ---- a node that is absent ----
my $old_strings = $c->major < 19 ? 'SET standard_conforming_strings = off;' : '';
$c->node(1)->stop;
@up = (2, 3);
$c->wait_size(2, @up);
$c->sql(2, 'ALTER TABLE keyless ADD z int');
roll($old_strings . q{
	ALTER TABLE t ADD w bigint NOT NULL DEFAULT 3, ADD v varchar(9) DEFAULT $$a\b$$}, @up);
roll('CREATE INDEX by_w ON t (w, gate(a))', 2);
{
	my $session = $c->session(3);
	$session->run("$rsu SET test.gate = on");
	$session->start('CREATE INDEX by_w ON t (w, gate(a))');
	$c->wait_sql(3, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
	ok($c->try(2, 'INSERT INTO t (id) VALUES (10)')->{ok},
		'of two members, the upgraded one commits while the other holds the table');
	$c->sql(3, q{SET mgrepl.mode = optimistic; SELECT nextval('go')});
	is($session->finish->{err}, '', 'and the other one finishes');
	$session->quit;
	$c->wait_synced(3);
}

# The missed build takes longer than a confirmed writeset may.  On a busy machine, the short time
# limit can also make the last step fail, so it is repeated.
my $hurry = 'mgrepl.confirm_timeout = 100';
$c->node(1)->append_conf('postgresql.conf', $hurry);
roll(qq{SET $hurry; CREATE INDEX "a ON ONLY b" ON parted (slow_on_n1(a))}, @up);
$c->sql(2, 'SELECT mgrepl.finish_schema_upgrade()');
$c->sql(2, 'INSERT INTO t (id, w) VALUES (9, 9); INSERT INTO keyless VALUES (9, 9)');
$c->start_node(1);
$c->wait_synced(1);
@up = $c->all;
is(n_changes(), '0 / 0 / 0', 'it drops a pending column that is in the way of replicated DDL');
$c->same_content('and makes the changes that it has missed');
unlike(PostgreSQL::Test::Utils::slurp_file($c->node(1)->logfile), qr/took longer than/,
	'however long they take');
is(everywhere(q{SELECT string_agg(pg_get_expr(adbin, adrelid), ' ' ORDER BY adnum)
	FROM pg_attrdef WHERE adrelid = 't'::regclass AND adnum >= (
		SELECT attnum FROM pg_attribute WHERE attrelid = adrelid AND attname = 'w')}),
	join(' / ', (q{3 'a\b'::character varying}) x 3), 'with the same stored defaults');
is(everywhere(q{SELECT count(*) FROM pg_index
	WHERE indrelid IN ('parted'::regclass, 'part'::regclass) AND indisvalid}),
	'2 / 2 / 2', 'and with the indexes of partitions');

done_testing();
