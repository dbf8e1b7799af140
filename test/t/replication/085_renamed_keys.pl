# Keys name rows by their table and its unique indexes.  Whoever renames one of these
# while transactions are under way must not make two nodes change one row, or one node
# delete what another refers to, without either of them being told.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

# Who loses is to say so, and not to begin anew.
# The subject is certification, which the test reaches by pausing appliers.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 2, calm => 1, conf => "mgrepl.debug_keep_unlogged = on\nmgrepl.retry_autocommit = 0\nmgrepl.ddl_idle_timeout = 0\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int);
INSERT INTO t SELECT g, 0 FROM generate_series(1, 9) g;
CREATE INDEX plain ON t (v);
CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE parted (id int, v int) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF parted FOR VALUES FROM (1) TO (9);
CREATE UNIQUE INDEX whole_id ON ONLY parted (id);
CREATE UNIQUE INDEX part_id ON part (id);
CREATE SCHEMA away;
});

# Node 1 has begun with $first when node 2 says $statement, and goes on with $second
# before it has applied what node 1 has committed.
sub meanwhile
{
	my ($statement, $first, $second, $expected) = @_;
	my $s1 = $c->session(1);

	$s1->run("BEGIN; $first");
	$c->sql(2, $statement);
	commits_first($s1, $second, $expected, $statement);
	return;
}

sub commits_first
{
	my ($s1, $second, $expected, $name) = @_;
	my $s2 = $c->session(2);
	my $pid = $s2->pid;

	$c->settle;
	$c->pause_appliers(2);
	my $r1 = $s1->run('COMMIT');
	$s2->start($second);
	MgCluster::wait_for('the second one to be sent', sub {
		$s2->finished || $c->sql(2, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND state = 'active' AND wait_event_type = 'Extension'") });
	$c->resume(2);
	my $r2 = $s2->finish;
	is(join(' ', map { $_->{ok} ? 'COMMIT' : $_->{sqlstate} } $r1, $r2), $expected, $name);
	$_->quit for $s1, $s2;
	$c->settle;
	return;
}

my $count = 'UPDATE t SET v = v + 1 WHERE id = 1';
meanwhile('ALTER INDEX t_pkey RENAME TO other', $count, $count, '40001 COMMIT');
meanwhile('ALTER INDEX plain RENAME TO simple', $count, $count, 'COMMIT 40001');
is($c->sql($_, 'SELECT v FROM t WHERE id = 1'), 2, "what was committed is counted on node $_") for $c->all;
meanwhile('ALTER INDEX whole_id ATTACH PARTITION part_id', ('INSERT INTO part VALUES (2)') x 2, '40001 COMMIT');
meanwhile('ALTER TABLE t RENAME CONSTRAINT other TO third', 'INSERT INTO child VALUES (1, 5)', 'DELETE FROM t WHERE id = 5', '40001 COMMIT');
meanwhile('ALTER TABLE t RENAME TO u', 'INSERT INTO child VALUES (2, 6)', 'DELETE FROM u WHERE id = 6', '40001 COMMIT');
meanwhile('ALTER TABLE u SET SCHEMA away', 'INSERT INTO child VALUES (3, 7)', 'DELETE FROM away.u WHERE id = 7', '40001 COMMIT');

# The referenced index gets a parent, loses it, or gets the name of a constraint; its parent gets another name.
$c->sql(1, q{CREATE TABLE top (id int) PARTITION BY RANGE (id); CREATE TABLE keyed (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE x AS SELECT generate_series(1, 9) AS id; CREATE UNIQUE INDEX of_x ON x (id); CREATE TABLE refers (x int REFERENCES x (id) DEFERRABLE INITIALLY DEFERRED)});
$c->settle;
my $row = 0;
for my $statement ('ALTER TABLE x ADD CONSTRAINT x_pkey PRIMARY KEY USING INDEX of_x', 'ALTER TABLE keyed ATTACH PARTITION x DEFAULT', 'ALTER TABLE keyed RENAME TO keyed2',
	'ALTER TABLE keyed2 DETACH PARTITION x; ALTER TABLE top ATTACH PARTITION x DEFAULT', 'CREATE UNIQUE INDEX ON top (id)')
{
	$row++;
	meanwhile($statement, "INSERT INTO refers VALUES ($row)", "DELETE FROM x WHERE id = $row", '40001 COMMIT');
}

# A partition's own keys have the names of the topmost table, in whichever schema and how far below it is.
$c->sql(1, q{CREATE SCHEMA above; CREATE TABLE above.root (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
	CREATE TABLE middle PARTITION OF above.root DEFAULT PARTITION BY RANGE (id); CREATE TABLE leaf PARTITION OF middle DEFAULT; INSERT INTO leaf VALUES (1, 0)});
$c->settle;
meanwhile($_, ('UPDATE leaf SET v = v + 1') x 2, '40001 COMMIT') for 'ALTER TABLE above.root RENAME TO crown', 'ALTER SCHEMA above RENAME TO over';

$c->sql(1, 'CREATE EXTENSION tsm_system_rows SCHEMA over; ALTER EXTENSION tsm_system_rows ADD TABLE over.crown');
meanwhile('ALTER EXTENSION tsm_system_rows SET SCHEMA away', ('UPDATE leaf SET v = v + 1') x 2, '40001 COMMIT');

# So travel what an index computes, and the parts of a value.
$c->sql(1, q{CREATE TYPE mark AS ENUM ('a'); CREATE TABLE marked (x text); CREATE INDEX ON marked ((CASE WHEN x = 'a' THEN 'a'::mark END));
	CREATE DOMAIN goes AS int; CREATE TYPE stays AS (g goes); CREATE TABLE has_part (s stays)});
$c->settle;
meanwhile(q{ALTER TYPE mark RENAME VALUE 'a' TO 'z'}, (q{INSERT INTO marked VALUES ('a')}) x 2, '40001 COMMIT');
meanwhile('DROP DOMAIN goes CASCADE', 'INSERT INTO has_part VALUES (ROW(1))', 'INSERT INTO has_part VALUES (NULL)', '40001 COMMIT');

# A node that is behind applies many writesets at once, and their statements as if each had been committed.
$c->sql(1, q{CREATE TYPE stage AS ENUM ('a', 'z'); CREATE TABLE staged (s stage, id int, PRIMARY KEY (s, id)); INSERT INTO staged VALUES ('z', 1);
	CREATE TABLE adopted (id int NOT NULL, x int); CREATE UNIQUE INDEX to_adopt ON adopted (id)});
$c->sql(1, 'SET mgrepl.replicate = off; CREATE INDEX own ON adopted (x)');
$c->settle;
$c->node(2)->stop;
$c->wait_size(1, 1);
$c->sql(1, $_) for q{ALTER TYPE stage ADD VALUE 'm' BEFORE 'z'}, q{INSERT INTO staged VALUES ('m', 3)}, q{ALTER TABLE staged ALTER s SET DEFAULT 'm'}, q{INSERT INTO staged VALUES ('a', 4)},
	'ALTER TABLE adopted ADD CONSTRAINT adopted_pkey PRIMARY KEY USING INDEX to_adopt; DROP INDEX own';
$c->start_node(2);
$c->wait_synced(2);
is($c->sql(2, q{SET enable_seqscan = off; SELECT id FROM staged WHERE s = 'm'}), 3, 'a new label in an index');
is($c->sql(2, q{SELECT count(*) FROM pg_index WHERE indrelid = 'adopted'::regclass}), 1, 'an index that an earlier statement has built on is not made again');

$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX taken ON adopted (x)');
$c->sql(1, 'CREATE SEQUENCE taken');
$c->settle;
is($c->sql(2, q{SELECT relkind FROM pg_class WHERE relname = 'taken'}), 'S', 'an index of one node gives its name to a sequence');

$c->sql(1, q{CREATE UNLOGGED TABLE scratch (a int); CREATE FUNCTION defines(int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN CREATE TABLE by_check (); RETURN true; END'});
$c->settle;
$c->sql(2, 'INSERT INTO scratch VALUES (1)');
$c->sql(1, 'ALTER TABLE scratch ADD CHECK (defines(a))');
$c->settle;
is($c->sql(2, q{SELECT to_regclass('by_check') IS NULL, count(*) FROM scratch}), 't|1', 'a look at unlogged rows leaves nothing behind');

# An applier leaves out PostgreSQL's own check of a foreign key, and no query that merely begins like it.
$c->sql(1, q{CREATE TABLE allowed AS SELECT 1 AS a;
	CREATE FUNCTION is_allowed(int) RETURNS bool LANGUAGE plpgsql AS 'DECLARE r record; BEGIN EXECUTE ''SELECT fk.a FROM public.allowed fk'' INTO r; RETURN r.a IS NOT DISTINCT FROM $1; END'});
$c->sql(1, 'ALTER TABLE scratch ADD CHECK (is_allowed(a))');
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM scratch'), 1, 'a query of a function gets its rows in an applier');

$c->sql(1, q{CREATE UNLOGGED TABLE typed (a text, b int); CREATE INDEX typed_b ON typed ((b + 1)); ALTER INDEX typed_b ALTER 1 SET STATISTICS 500});
$c->settle;
$c->sql(2, q{INSERT INTO typed VALUES ('x', 1)});
$c->sql(1, 'ALTER TABLE typed ALTER a TYPE int USING a::int');
$c->settle;
is($c->sql(2, q{SELECT attstattarget FROM pg_attribute WHERE attrelid = 'typed_b'::regclass}), 500, 'unlogged rows that a new type does not take leave the indexes alone');

$c->sql(1, q{CREATE TABLE named (a text COLLATE "C", short varchar(3), long varchar(30)); INSERT INTO named VALUES ('a', 'b', 'c');
	CREATE FUNCTION report() RETURNS TABLE (a text) STABLE LANGUAGE sql AS 'SELECT a FROM public.named';
	CREATE MATERIALIZED VIEW inlined AS SELECT * FROM report();
	CREATE MATERIALIZED VIEW folded WITH (toast.autovacuum_enabled = false) AS SELECT short FROM named UNION ALL SELECT long FROM named WHERE false});
$c->settle;
is($c->sql($_, q{SELECT string_agg(concat_ws(' ', attcollation::regcollation, atttypmod, reltoastrelid <> 0), ',') FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
	WHERE relname IN ('inlined', 'folded') AND attnum = 1}), '"default" -1 t,"default" -1 t', "the plan of a materialized view does not choose its columns, node $_") for $c->all;
is($c->sql($_, q{SELECT t.reloptions FROM pg_class v JOIN pg_class t ON t.oid = v.reltoastrelid WHERE v.relname = 'folded'}), '{autovacuum_enabled=false}',
	"nor the options of its TOAST table, node $_") for $c->all;

$c->sql(1, 'CREATE UNLOGGED TABLE divides (a int); CREATE INDEX divides_a ON divides ((100 / a))');
$c->settle;
$c->sql(2, 'INSERT INTO divides VALUES (1)');
$c->sql(1, 'ALTER TABLE divides ALTER a TYPE bigint USING a - 1');
$c->settle;
is($c->sql(2, q{SELECT count(*), to_regclass('divides_a') FROM divides}), '0|divides_a', 'an index of all nodes does not give way to unlogged rows');

$c->sql(1, 'CREATE UNLOGGED TABLE lowered (v text)');
$c->settle;
$c->sql(2, q{INSERT INTO lowered VALUES ('7'); SET mgrepl.replicate = off; CREATE INDEX lowered_v ON lowered (lower(v))});
$c->sql(1, 'ALTER TABLE lowered ALTER v TYPE int USING v::int');
$c->settle;
is($c->sql(2, q{SELECT v, to_regclass('lowered_v') FROM lowered}), '7|', 'nor do they give way to an index of their node');

# What a statement or a value leans on without naming it.
{
	my ($alters, $other) = map { $c->session($_) } 1, 2;
	my $pid = $other->pid;
	$c->sql(1, q{CREATE SCHEMA apart; CREATE TABLE apart.shape (a int, c int); CREATE TABLE owns (id int GENERATED ALWAYS AS IDENTITY); CREATE TABLE names_it (r regclass)});
	$c->settle;
	$alters->run('BEGIN; ALTER TABLE apart.shape DROP c, ADD e int');
	$c->settle;
	$other->start(q{DO 'DECLARE v apart.shape := ROW(1, 1); BEGIN CREATE TABLE of_shape AS SELECT v; END'});
	MgCluster::wait_for('it', sub { $other->finished || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND waits_for LIKE '%reserved%'") });
	ok(!$other->finished, 'CREATE TABLE AS waits for the table whose row type its variable has');
	$alters->run('COMMIT');
	$other->finish;

	$other->run(q{BEGIN; INSERT INTO names_it VALUES ('owns_id_seq')});
	$c->pause_appliers(2);
	$c->sql(1, 'ALTER TABLE owns ALTER id DROP IDENTITY');
	is($other->run(q{SET LOCAL mgrepl.commit_timeout = '10s'; COMMIT})->{sqlstate}, '40001', 'the name of a sequence meets the statement that drops it with its column');
	$c->resume(2);
	$_->quit for $alters, $other;
}

# ALTER COLUMN TYPE reads constraints by its transaction's snapshot.
{
	my $s = $c->session(1);
	$c->sql(1, 'CREATE TABLE older (id int PRIMARY KEY); CREATE TABLE newer (id int CONSTRAINT fk REFERENCES older)');
	$c->settle;
	for ([ 'newer', 'DEFERRABLE' ], [ 'older', 'NOT DEFERRABLE' ])
	{
		my $alter = "ALTER TABLE $_->[0] ALTER id TYPE bigint";
		$s->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
		$c->sql(2, "ALTER TABLE newer ALTER CONSTRAINT fk $_->[1]");
		is($s->run($alter)->{sqlstate}, '40001', "a constraint that has changed since is not made as it was: $_->[0]");
		$s->run('COMMIT');
		ok($s->run("BEGIN ISOLATION LEVEL REPEATABLE READ; ALTER TABLE newer ADD CHECK (id > 0); $alter; COMMIT")->{ok}, 'the next try works');
	}
	$s->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$c->sql(2, 'ALTER TABLE newer ALTER CONSTRAINT fk DEFERRABLE');
	is($s->run('ALTER TABLE newer RENAME CONSTRAINT fk TO own_fk; ALTER TABLE newer ALTER id TYPE int')->{sqlstate}, '40001', 'nor one that the transaction has changed again');
	$c->sql(1, 'CREATE TYPE of_typed AS (x int); CREATE TABLE is_typed OF of_typed');
	$s->run('ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$c->settle;
	$c->sql(2, 'ALTER TABLE is_typed ADD CHECK (x > 0)');
	is($s->run('ALTER TYPE of_typed ALTER ATTRIBUTE x TYPE bigint CASCADE')->{sqlstate}, '40001', 'nor a new one of a typed table');
	$s->quit;
}

# Rows without a key are looked for by the index that leaves the fewest.
$c->sql(1, q{CREATE TABLE sought (flag bool, kind int, serial int, rare int UNIQUE); CREATE INDEX ON sought (flag); CREATE INDEX ON sought (kind);
	CREATE INDEX ON sought (serial); INSERT INTO sought SELECT true, g % 3, g FROM generate_series(1, 1000) g});
$c->settle;
$c->sql(2, 'ANALYZE sought');
$c->sql(1, 'DELETE FROM sought WHERE serial = 500');
$c->wait_sql(2, q{SELECT sum(idx_scan) > 0 FROM pg_stat_user_indexes WHERE relname = 'sought'}, 't');
is($c->sql(2, q{SELECT string_agg(indexrelname, ' ') FROM pg_stat_user_indexes WHERE relname = 'sought' AND idx_scan > 0}), 'sought_serial_idx',
	'an applier takes the most selective index');

# An index that a node has given up is built by none of the statements that build a table's indexes.
$c->sql(1, 'CREATE TABLE rebuilt (a varchar(9), b int)');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX given_up ON rebuilt ((a::int))');
$c->sql(1, q{INSERT INTO rebuilt VALUES ('five', 1)});
for my $command ('ALTER b TYPE bigint', 'ADD z int GENERATED ALWAYS AS (b + 1) STORED', 'ALTER a TYPE varchar(20)', 'SET UNLOGGED')
{
	$c->sql(1, "ALTER TABLE rebuilt $command");
	$c->settle;
	is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'given_up'::regclass}), 'f', "an index that is given up stays so: $command");
}
$c->sql(1, 'DROP TABLE rebuilt');

# DROP OWNED takes the same large objects on all nodes.
{
	my ($drops, $makes) = map { $c->session(1) } 1, 2;
	my $pid = $makes->pid;

	$c->sql(1, 'CREATE ROLE maker');
	$drops->run('BEGIN; DROP OWNED BY maker');
	$makes->start('SET ROLE maker; SELECT lo_create(85)');
	MgCluster::wait_for('it to wait or end', sub { $makes->finished || $c->sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Lock'") });
	$drops->run('COMMIT');
	my $made = $makes->finish->{ok} ? 1 : 0;
	$c->settle;
	is($c->sql($_, 'SELECT count(*) FROM pg_largeobject_metadata'), $made, "a large object that is made beside DROP OWNED, node $_") for $c->all;
	$_->quit for $drops, $makes;
}

# With mgrepl.sync_wait a statement is planned for what it will see.
{
	my $reader = $c->session(2);
	my $pid = $reader->pid;

	$c->sql(1, 'CREATE FUNCTION price() RETURNS int LANGUAGE sql RETURN 1');
	$c->settle;
	$reader->run('SET mgrepl.sync_wait = on');
	$c->pause_appliers(2);
	$c->unconfirmed(1, 'CREATE OR REPLACE FUNCTION price() RETURNS int LANGUAGE sql RETURN 2');
	$reader->start('SELECT price()');
	$c->wait_sql(2, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Extension');
	$c->resume(2);
	is($reader->finish->{out}, 2, 'a function that was replaced before the statement began');
	$reader->quit;
}

# ANALYZE during that wait makes a plan invalid, too, but not wrong.  The second run of the script has its plan from the first.
{
	my $gate = $c->session(2);
	my $script = PostgreSQL::Test::Utils::tempdir() . '/read.sql';
	my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND query ~ '%s' AND wait_event_type = '%s'};

	$c->sql(1, 'CREATE TABLE analyzed AS SELECT 1 AS v');
	$c->settle;
	$gate->run('SELECT pg_advisory_lock(85)');
	PostgreSQL::Test::Utils::append_to_file($script, "SELECT v FROM analyzed;\nSELECT pg_advisory_lock(85);\n");
	my $reader = do { local $ENV{PGOPTIONS} = '-c mgrepl.sync_wait=on'; $c->pgbench_start(2, '-M', 'prepared', '-t', 2, '-f', $script) };
	$c->wait_sql(2, sprintf($waits, 'advisory', 'Lock'), 1);
	$c->pause_appliers(2);
	$c->sql(1, 'INSERT INTO analyzed VALUES (2)');
	$gate->quit;
	$c->wait_sql(2, sprintf($waits, 'analyzed', 'Extension'), 1);
	$c->sql(2, 'ANALYZE analyzed');
	$c->resume(2);
	is(MgCluster::pgbench_finish($reader)->{done}, 2, 'a prepared statement beside ANALYZE');
}

# A partition keeps these names until it is detached for good.
{
	my $reader = $c->session(1);

	$c->sql(1, 'CREATE TABLE tree (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE falls PARTITION OF tree FOR VALUES IN (1); INSERT INTO tree VALUES (1, 0)');
	my $steps = $c->session(1);
	my $pid = $steps->pid;
	$reader->run('BEGIN; SELECT * FROM tree');
	$steps->start('ALTER TABLE tree DETACH PARTITION falls CONCURRENTLY');
	$c->wait_sql($_, q{SELECT inhdetachpending FROM pg_inherits WHERE inhrelid = to_regclass('falls')}) for $c->all;
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	$steps->finish;
	$_->quit for $reader, $steps;
	meanwhile('ALTER TABLE tree RENAME TO trunk', ('UPDATE falls SET v = v + 1') x 2, '40001 COMMIT');
}

SKIP:
{
	skip 'this server is built without ICU', 1 unless $c->sql(1, q{SELECT count(*) FROM pg_collation WHERE collprovider = 'i' AND collname = 'und-x-icu'});
	$c->sql(1, q{CREATE COLLATION alike (provider = icu, locale = 'und-u-ks-level2', deterministic = false); CREATE TABLE called (n name COLLATE alike PRIMARY KEY)});
	meanwhile('SELECT', q{INSERT INTO called VALUES ('a')}, q{INSERT INTO called VALUES ('A')}, 'COMMIT 40001');
}

# What an index computes travels under its name, which another one can get.
$c->sql(1, q{CREATE TABLE cased (v text); CREATE INDEX used ON cased (lower(v)); CREATE INDEX next ON cased (upper(v))});
$c->settle;
for my $row (1 .. 4)
{
	$c->sql(1, qq{INSERT INTO cased VALUES ('Aa')});
	$c->settle;
}
my $exchange = 'ALTER INDEX used RENAME TO former; ALTER INDEX next RENAME TO used; ALTER INDEX former RENAME TO next';
meanwhile($exchange, (q{INSERT INTO cased VALUES ('Bb')}) x 2, '40001 COMMIT');
$c->sql(1, q{INSERT INTO cased VALUES ('Bb')});
$c->settle;
is($c->sql($_, q{SET enable_seqscan = off; SELECT count(*) FROM cased WHERE lower(v) = 'bb' UNION ALL SELECT count(*) FROM cased WHERE upper(v) = 'BB'}), "2\n2",
	"indexes that have exchanged their names find their rows, node $_") for $c->all;

# CONCURRENTLY lets writers go on while another index comes to name the rows, or none.
{
	my ($steps, $holds, $early, $s1) = map { $c->session($_) } 2, 2, 2, 1;
	my $waits_for = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $steps->pid;
	my $add = 'UPDATE unnamed SET v = v + 1';
	$c->sql(2, 'CREATE TABLE unnamed (id int NOT NULL, v int); INSERT INTO unnamed VALUES (1, 0)');

	# The writer begins when the index is built, and before the last step.
	$early->run('BEGIN; DELETE FROM unnamed WHERE false');
	$steps->start('CREATE UNIQUE INDEX CONCURRENTLY names ON unnamed (id)');
	$c->wait_sql(2, $waits_for, 'virtualxid');
	$holds->run('BEGIN; CREATE SCHEMA never');
	$early->run('ROLLBACK');
	$c->wait_sql(2, $waits_for, 'userlock');
	$s1->run("BEGIN; $add");
	$holds->run('ROLLBACK');
	ok($steps->finish->{ok}, 'an index is made beside a writer');
	commits_first($s1, $add, 'COMMIT 40001', 'CREATE UNIQUE INDEX CONCURRENTLY');

	$s1 = $c->session(1);
	$s1->run("BEGIN; $add");
	$steps->start('DROP INDEX CONCURRENTLY names');
	$c->wait_sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'names'::regclass}, 'f');
	$early->run('BEGIN; LOCK TABLE unnamed IN ACCESS SHARE MODE');	# else the next step could come between the two
	commits_first($s1, $add, 'COMMIT 40001', 'DROP INDEX CONCURRENTLY');
	$early->run('ROLLBACK');
	ok($steps->finish->{ok}, 'and dropped beside one');
	is($c->sql($_, 'SELECT v FROM unnamed'), 2, "no change is lost on node $_") for $c->all;
	$_->quit for $steps, $holds, $early;
}

# Two sessions drop it.  The second has seen it valid, so it has not waited for the writers yet.
{
	my ($first, $second, $holds, $s1) = map { $c->session($_) } 2, 2, 2, 1;
	my @waits = map { 'SELECT wait_event = $$userlock$$ FROM pg_stat_activity WHERE pid = ' . $_->pid } $first, $second;

	$c->sql(1, 'CREATE UNIQUE INDEX names ON unnamed (id)');
	$c->settle;
	$s1->run('BEGIN; UPDATE unnamed SET v = 7');
	$holds->run('BEGIN; CREATE SCHEMA never');
	$first->start('DROP INDEX CONCURRENTLY names');
	$c->wait_sql(2, $waits[0]);
	$second->start('DROP INDEX CONCURRENTLY names');
	$c->wait_sql(2, $waits[1]);
	$holds->run('ROLLBACK');
	MgCluster::wait_for('one of them to end', sub { $first->finished || $second->finished });
	($first, $second) = ($second, $first) if $first->finished;
	is($second->finish->{sqlstate}, '40001', 'the second takes no step that it has not waited for');
	ok($s1->run('COMMIT')->{ok} && $first->finish->{ok}, 'the writer and the first end well');
	$c->settle;
	is($c->sql($_, 'SELECT v FROM unnamed'), 7, "node $_ has the change") for $c->all;
	$_->quit for $first, $second, $holds, $s1;
}

# An index that has just been the key is built anew, and takes no rows meanwhile.
{
	my ($steps, $holds, $s1) = map { $c->session($_) } 2, 2, 1;
	my $add = 'UPDATE unnamed SET v = v + 1';
	my $pid = $steps->pid;

	$c->sql(1, 'CREATE UNIQUE INDEX names ON unnamed (id)');
	$c->settle;
	$s1->run("BEGIN; $add");
	$holds->run('BEGIN; DELETE FROM unnamed WHERE false');
	$steps->start('DROP INDEX CONCURRENTLY names');
	$c->wait_sql($_, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'names'::regclass}, 'f') for $c->all;
	$c->sql(2, "SELECT pg_cancel_backend($pid)");
	$steps->finish;
	$steps->start('REINDEX INDEX CONCURRENTLY names');
	$c->wait_sql(2, q{SELECT indisready FROM pg_index WHERE indexrelid = 'names'::regclass}, 'f');
	commits_first($s1, $add, 'COMMIT 40001', 'REINDEX behind an interrupted DROP INDEX CONCURRENTLY');
	$holds->run('ROLLBACK');
	ok($steps->finish->{ok}, 'it is built');
	$_->quit for $steps, $holds;
}

# REINDEX CONCURRENTLY exchanges the names of two indexes, on one node, while a writer there looks its table up.
{
	$c->sql(1, q{CREATE TABLE rebuilt (id int PRIMARY KEY, v int, r int4range); INSERT INTO rebuilt VALUES (1, 0, 'empty')});
	my ($steps, $holds, $early, $s1) = map { $c->session(1) } 1 .. 4;
	my ($steps_wait, $writer_waits) = map { 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $_->pid } $steps, $s1;
	my $add = 'UPDATE rebuilt SET v = v + 1';

	$early->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$steps->start('REINDEX INDEX CONCURRENTLY rebuilt_pkey');
	$c->wait_sql(1, $steps_wait, 'virtualxid');
	$holds->run('BEGIN; LOCK TABLE pg_range');	# the key is chosen before the columns are looked at, and named behind that
	$s1->start("BEGIN; $add");
	$c->wait_sql(1, $writer_waits, 'relation');
	$early->run('ROLLBACK');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_class WHERE relname = 'rebuilt_pkey_ccold'}, 1);
	$holds->run('ROLLBACK');
	$s1->finish;
	commits_first($s1, $add, 'COMMIT 40001', 'REINDEX CONCURRENTLY');
	ok($steps->finish->{ok}, 'an index is rebuilt beside a writer');
	$_->quit for $steps, $holds, $early;
}

# Values are hashed as the operator classes of their type say, by sessions that have hashed some before, too.
my $like_text = join '; ', 'CREATE TYPE word', map({ "CREATE FUNCTION word_$_->[0] LANGUAGE internal IMMUTABLE STRICT AS '$_->[1]'" }
		[ 'in(cstring) RETURNS word', 'textin' ], [ 'out(word) RETURNS cstring', 'textout' ]),
	'CREATE TYPE word (input = word_in, output = word_out, like = text)',
	map({ "CREATE FUNCTION word_$_->[0] LANGUAGE internal IMMUTABLE STRICT AS '$_->[1]'" }
		[ 'eq(word, word) RETURNS bool', 'byteaeq' ], [ 'lt(word, word) RETURNS bool', 'bytealt' ], [ 'le(word, word) RETURNS bool', 'byteale' ],
		[ 'gt(word, word) RETURNS bool', 'byteagt' ], [ 'ge(word, word) RETURNS bool', 'byteage' ], [ 'cmp(word, word) RETURNS int', 'byteacmp' ],
		[ 'hash(word) RETURNS int', 'hashvarlena' ], [ 'hash(word, int8) RETURNS int8', 'hashvarlenaextended' ]),
	map({ "CREATE OPERATOR $_->[0] (leftarg = word, rightarg = word, function = word_$_->[1])" } [ '=', 'eq' ], [ '<', 'lt' ], [ '<=', 'le' ], [ '>', 'gt' ], [ '>=', 'ge' ]),
	'CREATE OPERATOR CLASS word_sorted DEFAULT FOR TYPE word USING btree AS OPERATOR 1 <, OPERATOR 2 <=, OPERATOR 3 =, OPERATOR 4 >=, OPERATOR 5 >, FUNCTION 1 word_cmp(word, word)',
	'CREATE TABLE words (w word PRIMARY KEY)', 'CREATE TABLE said (id int PRIMARY KEY, w word REFERENCES words)', q{INSERT INTO words VALUES ('a'), ('b'), ('c'), ('d')};
$c->sql(1, $like_text);
$c->settle;
my $old = $c->session(1);
$old->run(q{INSERT INTO said VALUES (1, 'a')});
meanwhile('CREATE OPERATOR CLASS word_hashed DEFAULT FOR TYPE word USING hash AS OPERATOR 1 =, FUNCTION 1 word_hash(word)',
	q{INSERT INTO said VALUES (2, 'b')}, q{DELETE FROM words WHERE w = 'b'}, '40001 COMMIT');
meanwhile('ALTER OPERATOR FAMILY word_hashed USING hash ADD FUNCTION 2 (word, word) word_hash(word, int8)',
	q{INSERT INTO said VALUES (3, 'c')}, q{DELETE FROM words WHERE w = 'c'}, '40001 COMMIT');

# Node 2 deletes what a session of node 1 refers to before that has heard of it.
sub meets
{
	my ($delete, $insert, $name) = @_;

	$c->pause_appliers(1);
	$c->unconfirmed(2, $delete);
	$old->start($insert);
	MgCluster::wait_for('it to be sent', sub {
		$old->finished || $c->sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%(4, %' AND pid <> pg_backend_pid() AND state = 'active' AND wait_event_type = 'Extension'}) });
	$c->resume(1);
	is($old->finish->{sqlstate}, '40001', $name);
	return;
}

meets(q{DELETE FROM words WHERE w = 'd'}, q{INSERT INTO said VALUES (4, 'd')}, 'a session that knows the type from before hashes as new ones do');

# So it is where a type has the hash function of another one no longer.
$c->sql(1, q{CREATE TYPE num; CREATE FUNCTION num_in(cstring) RETURNS num LANGUAGE internal IMMUTABLE STRICT AS 'int4in';
CREATE FUNCTION num_out(num) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'int4out'; CREATE TYPE num (input = num_in, output = num_out, like = int4);
CREATE CAST (num AS int) WITHOUT FUNCTION AS IMPLICIT; CREATE TABLE house (id int PRIMARY KEY); INSERT INTO house SELECT generate_series(1, 9);
CREATE TABLE guest (id int PRIMARY KEY, house num CONSTRAINT lives REFERENCES house)});
$old->run(q{INSERT INTO guest VALUES (1, '5')});
$c->sql(1, q{ALTER TABLE guest DROP CONSTRAINT lives; DROP CAST (num AS int); CREATE FUNCTION turned(num) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 10 - $1::text::int';
CREATE CAST (num AS int) WITH FUNCTION turned(num) AS IMPLICIT; ALTER TABLE guest ADD CONSTRAINT lives FOREIGN KEY (house) REFERENCES house});
$c->settle;
meets('DELETE FROM house WHERE id = 8', q{INSERT INTO guest VALUES (4, '2')}, 'a cast that has got a function');

# So it is with a type that is made of others.
$c->sql(1, 'CREATE TYPE piece AS (i int); CREATE TABLE made (p piece[] PRIMARY KEY)');
$old->run('INSERT INTO made VALUES (ARRAY[ROW(1)::piece])');
$c->sql(1, 'ALTER TYPE piece ADD ATTRIBUTE m money');
ok($old->run('INSERT INTO made VALUES (ARRAY[ROW(1, 1)::piece])')->{ok}, 'a part that has no hash function, which the session does not know');

# And while no table has the type.
$c->sql(1, 'DROP TABLE made');
$c->sql(1, 'ALTER TYPE piece DROP ATTRIBUTE m');
$c->sql(1, 'CREATE TABLE made (p piece[] PRIMARY KEY); INSERT INTO made VALUES (ARRAY[ROW(4)::piece]); CREATE TABLE part_of (id int, p piece[] REFERENCES made)');
$c->settle;
meets('DELETE FROM made', 'INSERT INTO part_of VALUES (4, ARRAY[ROW(4)::piece])', 'a type that has changed while no table had it');

# A cast changes nothing in how a type of PostgreSQL's own is hashed.
$c->sql(1, q{CREATE TABLE documents (j json, n int); INSERT INTO documents VALUES ('1', 0)});
$c->settle;
$old->run('UPDATE documents SET n = 1');
$c->sql(1, 'CREATE CAST (json AS text) WITHOUT FUNCTION AS IMPLICIT');
$c->sql(2, 'SET mgrepl.sync_wait = on; UPDATE documents SET n = n + 1');
$c->settle;
$old->run('UPDATE documents SET n = n + 1');
$c->settle;
is($c->sql($_, 'SELECT n FROM documents'), 3, "old and new sessions change rows with such a type, node $_") for $c->all;
$c->sql(1, 'DROP CAST (json AS text)');
$old->quit;
$c->settle;

done_testing();
