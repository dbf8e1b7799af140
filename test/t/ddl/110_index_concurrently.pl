# CREATE and DROP INDEX CONCURRENTLY stop nobody who reads or writes the table, on any
# node; whatever becomes of them is the same on all nodes.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(qr/is \w+ on this node only/);

my $c = MgUnlogged->new(nodes => 3, conf => "mgrepl.appliers = 4\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, a int, b text);
INSERT INTO t SELECT g, g, 'b' || g FROM generate_series(1, 2000) g;
CREATE TABLE other (id int PRIMARY KEY);
CREATE TABLE held (id int PRIMARY KEY, n int);
INSERT INTO held SELECT generate_series(1, 20), 0;
});
my $limit = MgCluster::limit_s(10);
my $flags = 'SELECT indisvalid, indisready, indislive FROM pg_index WHERE indexrelid = to_regclass(%s)';

sub is_everywhere
{
	my ($sql, $value, $name) = @_;
	$c->settle;
	is($c->sql($_, $sql), $value, "$name, node $_") for $c->all;
	return;
}

# Every node writes to the table, and nobody waits.
sub all_write
{
	my ($from, $name) = @_;
	for my $node ($c->all)
	{
		my $id = $from + $node;
		my $r = $c->try($node, "SET statement_timeout = '${limit}s'; INSERT INTO t VALUES ($id, $id, 'new'); UPDATE t SET b = 'changed' WHERE id = $id");
		ok($r->{ok}, "node $node writes $name") or diag($r->{err});
	}
	return;
}

my ($writer, $reader, $far, $ddl) = ($c->session(1), $c->session(1), $c->session(2), $c->session(1));

# ---- created ----
$writer->run('BEGIN; INSERT INTO t VALUES (3000, 3000, $$open$$)');
$far->run('BEGIN; INSERT INTO t VALUES (3001, 3001, $$open$$)');
$ddl->start('CREATE INDEX CONCURRENTLY ON t (a, lower(b)) WHERE a > 0');
$c->wait_sql($_, q{SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('t_a_lower_idx')}, 'f') for $c->all;
all_write(4000, 'while it is built');
ok(!$ddl->finished, 'an open transaction of this node is waited for');
ok($writer->run('INSERT INTO t VALUES (3002, 3002, $$later$$); COMMIT')->{ok}, 'and commits');
all_write(4100, 'while another node builds it');
ok(!$ddl->finished, 'one of another node is, too');
$c->wait_sql(1, q{SELECT indcheckxmin FROM pg_index WHERE indexrelid = to_regclass('t_a_lower_idx')}, 't');
$writer->run('BEGIN; INSERT INTO t VALUES (3003, 3003, $$last$$)');
ok($far->run('COMMIT')->{ok}, 'and commits');
my $r = $ddl->finish;
ok($r->{ok}, 'then the index is there') or diag($r->{err});
ok($writer->run('COMMIT')->{ok}, 'and was not in the way of who has begun to write since');
is_everywhere(sprintf($flags, "'t_a_lower_idx'"), 't|t|t', 'valid');
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM t WHERE a > 2500}, 10, 'it holds what was written meanwhile');

# ---- dropped ----
$_->run('BEGIN; SELECT count(*) FROM t WHERE a = 1') for $reader, $far;
$ddl->start('DROP INDEX CONCURRENTLY t_a_lower_idx');
$c->wait_sql($_, sprintf($flags, "'t_a_lower_idx'"), 'f|t|t') for $c->all;
all_write(4200, 'while it is dropped');
$reader->run('COMMIT');
ok($far->run('UPDATE t SET b = $$x$$ WHERE id = 3001')->{ok}, 'a transaction of another node that has used it goes on');
ok(!$ddl->finished, 'and is waited for');
ok($far->run('COMMIT')->{ok}, 'it commits');
$r = $ddl->finish;
ok($r->{ok}, 'then the index is gone') or diag($r->{err});
is_everywhere("SELECT to_regclass('t_a_lower_idx') IS NULL", 't', 'gone');

# ---- a predicate that PostgreSQL 18 stores out of line ----
my $values = $c->sql(1, q{SELECT string_agg(quote_literal(md5(g::text)), ',') FROM generate_series(1, 60) g});
my $create_long = "CREATE INDEX CONCURRENTLY long ON t (a) WHERE b NOT IN ($values)";
for my $sql ($create_long, 'REINDEX INDEX CONCURRENTLY long')
{
	$r = $c->try(1, $sql);
	ok($r->{ok}, substr($sql, 0, 30) . ' with a long predicate') or diag($r->{err});
	is_everywhere(sprintf($flags, "'long'"), 't|t|t', 'valid');
}
cmp_ok($c->sql(1, q{SELECT pg_column_size(indpred) FROM pg_index WHERE indexrelid = 'long'::regclass}),
	'>', 2048, 'the compressed predicate exceeds the TOAST threshold');
$r = $c->try(2, 'DROP INDEX CONCURRENTLY long');
ok($r->{ok}, 'DROP INDEX CONCURRENTLY with a long predicate') or diag($r->{err});
is_everywhere("SELECT to_regclass('long') IS NULL", 't', 'gone');

# The build is canceled when the index accepts rows, so the next build must first reset that state.
my $builder = 'FROM pg_stat_activity JOIN pg_stat_progress_create_index USING (pid) WHERE pid = ' . $ddl->pid;
$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM other');
$ddl->start($create_long);
$c->wait_sql(1, "SELECT count(*) $builder AND wait_event = 'virtualxid' AND index_relid IN (SELECT indexrelid FROM pg_index WHERE indisready)", 1);
is($c->sql(1, "SELECT backend_xmin IS NULL $builder"), 't', 'a waiting build holds no snapshot');
$c->sql(1, "SELECT pg_cancel_backend(pid) $builder");
is($ddl->finish->{sqlstate}, '57014', 'the build is canceled');
$reader->run('COMMIT');
$r = $c->try(1, 'REINDEX INDEX CONCURRENTLY long');
ok($r->{ok}, 'REINDEX completes an interrupted build with a long predicate') or diag($r->{err});
is_everywhere(sprintf($flags, "'long'"), 't|t|t', 'valid');
$c->sql(1, 'DROP INDEX long');

# ---- a unique one, and duplicates ----
$c->sql(2, q{INSERT INTO t VALUES (5000, 1, 'double')});
$r = $c->try(2, 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
is($r->{sqlstate}, '23505', 'duplicates are told');
is_everywhere(q{SELECT indisvalid, indislive FROM pg_index WHERE indexrelid = 'u'::regclass}, 'f|t', 'an invalid index is left');
is($c->try(3, 'REINDEX INDEX u')->{sqlstate}, '23505', 'which another node cannot build either');
$c->sql(1, 'DELETE FROM t WHERE id = 5000');
$c->settle;
$r = $c->try(3, 'REINDEX INDEX CONCURRENTLY u');
ok($r->{ok}, 'without duplicates it can') or diag($r->{err});
is_everywhere(sprintf($flags, "'u'"), 't|t|t', 'valid everywhere');
is($c->try($_, q{INSERT INTO t VALUES (5000, 2, 'double')})->{sqlstate}, '23505', "node $_ refuses a duplicate") for $c->all;
$c->sql(3, 'DROP INDEX CONCURRENTLY u');

# ---- a duplicate that is written while it is built ----
$writer->run('BEGIN; INSERT INTO t VALUES (5001, 5001, $$open$$)');
$ddl->start('CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
$c->wait_sql(2, q{SELECT indisready FROM pg_index WHERE indexrelid = to_regclass('u')}, 't');
$c->sql(1, q{INSERT INTO t VALUES (5002, 3, 'double')});
$writer->run('COMMIT');
is($ddl->finish->{sqlstate}, '23505', 'a node that has built it takes the duplicate of one that has not, and the index fails');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'u'::regclass}, 'f', 'invalid');
$c->sql(1, 'DELETE FROM t WHERE id = 5002');
$c->settle;

# PostgreSQL builds it with the table; other nodes get the rows.
$c->sql(2, 'ALTER TABLE t ADD COLUMN made timestamptz DEFAULT clock_timestamp()');
is_everywhere(q{SELECT indisvalid, indisready FROM pg_index WHERE indexrelid = 'u'::regclass}, 't|t', 'when the table is written anew, it is built on all nodes');
is($c->try($_, q{INSERT INTO t VALUES (5002, 3, 'double')})->{sqlstate}, '23505', "node $_ refuses a duplicate") for $c->all;
$c->sql(1, 'DROP INDEX u; ALTER TABLE t DROP COLUMN made');

# ---- one that is written while a node waits for readers, before the last step ----
# Node 2 is out of the flow and has not built it, so it takes the duplicate.
my $errands = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl errand'};
$c->sql(2, 'SELECT mgrepl.desync(true)');
$far->run('BEGIN; INSERT INTO t VALUES (5010, 5010, $$open$$)');
$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM other');
$ddl->start('CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
$c->wait_sql(1, q{SELECT i.indisready FROM pg_index i, pg_stat_activity s WHERE indexrelid = to_regclass('u') AND s.wait_event = 'virtualxid'}, 't');
$c->sql(2, q{INSERT INTO t VALUES (5011, 3, 'double')});
$c->wait_sql(1, q{SELECT indisready FROM pg_index WHERE indexrelid = 'u'::regclass}, 'f');
$reader->run('COMMIT');
is($ddl->finish->{sqlstate}, '23505', 'a duplicate that comes while a node waits for its readers is told');
$far->run('ROLLBACK');
$c->sql(2, 'SELECT mgrepl.desync(false)');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'u'::regclass}, 'f', 'invalid');
$c->sql(1, 'DROP INDEX u; DELETE FROM t WHERE id = 5011');

# ---- who gives up ends it on all nodes; who tries again waits again ----
$c->sql(1, 'CREATE INDEX i ON t (a)');
$_->run('BEGIN; SELECT count(*) FROM t') for $reader, $far;
for (1, 2)
{
	$ddl->start('DROP INDEX CONCURRENTLY i');
	$c->wait_sql(2, "$errands AND wait_event_type = 'Lock'", 1);
	$c->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'DROP INDEX CONC%'});
	is($ddl->finish->{sqlstate}, '57014', 'cancelled');
	is_everywhere(sprintf($flags, "'i'"), 'f|t|t', "written to as long as somebody may read it, after try $_");
	$c->wait_sql(2, $errands, 0);
}
$_->run('COMMIT') for $reader, $far;
ok($c->try(3, 'DROP INDEX CONCURRENTLY i')->{ok}, 'and any node can end it');

# Who begins to read while it waits for an earlier reader holds up the last step alone.
my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'DROP INDEX CONC%' AND wait_event = 'virtualxid'};
$c->sql(1, 'CREATE INDEX i ON t (a)');
$reader->run('BEGIN; SELECT count(*) FROM t');
$ddl->start('DROP INDEX CONCURRENTLY i');
$c->wait_sql(1, $waits, 1);
$writer->run('BEGIN; SELECT count(*) FROM t');
$reader->run('COMMIT');
$c->wait_sql(1, sprintf($flags, "'i'"), 'f|f|f');
$c->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'DROP INDEX CONC%'});
is($ddl->finish->{sqlstate}, '57014', 'cancelled before its last step');
$writer->run('COMMIT');
$r = $c->try(1, 'DROP INDEX CONCURRENTLY i');
ok($r->{ok}, 'that one can be made up for, too') or diag($r->{err});
is_everywhere("SELECT to_regclass('i') IS NULL", 't', 'gone');

# ---- a node that is behind is asked when it has come to the first step ----
# One of its appliers is held up, and others go on with what comes behind.
my $deaf = $c->session(2);
$far->run('BEGIN; INSERT INTO t VALUES (5012, 5012, $$open$$)');
$deaf->run('SET mgrepl.mode = optimistic; BEGIN; UPDATE held SET n = 1 WHERE id = 1');	# holds up the applier, not node 3
kill 'STOP', $deaf->pid;
$c->sql(3, "UPDATE held SET n = $_ WHERE id = 1 + $_ / 2") for 1 .. 17;
$ddl->start('CREATE INDEX CONCURRENTLY i ON t (b)');
$c->wait_sql(1, q{SELECT indcheckxmin OR indisvalid FROM pg_index WHERE indexrelid = to_regclass('i')}, 't');
$c->sql(3, "UPDATE held SET n = $_ WHERE id = 20") for 1 .. 60;
kill 'CONT', $deaf->pid;
MgCluster::wait_for('node 2', sub { $ddl->finished || $c->sql(2, "$errands AND wait_event_type = 'Lock'") });
ok($far->run('COMMIT')->{ok}, 'a transaction of a node that is behind is waited for');
$r = $ddl->finish;
ok($r->{ok}, 'then the index is there') or diag($r->{err});
$c->sql(1, 'DROP INDEX i');

# ---- VACUUM FULL and CLUSTER are one node's: they make no index valid ----
$writer->run('BEGIN; INSERT INTO t VALUES (5013, 5013, $$open$$)');
$ddl->start('CREATE INDEX CONCURRENTLY i ON t (a)');
$c->wait_sql($_, q{SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('i')}, 'f') for $c->all;
$c->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX CONC%'});
is($ddl->finish->{sqlstate}, '57014', 'cancelled');
$writer->run('COMMIT');
$c->sql(1, 'SELECT mgrepl.desync(true)');
for my $sql ('VACUUM FULL t', 'VACUUM FULL t, other', 'BEGIN; CLUSTER t USING t_pkey; COMMIT', 'CLUSTER')
{
	$c->sql(1, $sql);
	is($c->sql(1, sprintf($flags, "'i'")), 'f|f|t', "the index stays invalid behind $sql");
}

# ---- one that is whole on one node ----
$c->sql(1, $_) for 'ALTER TABLE t SET WITHOUT CLUSTER', 'SET mgrepl.replicate = off; VACUUM FULL t', 'SELECT mgrepl.desync(false)';
is($c->sql($_, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'i'::regclass}), $_ == 1 ? 't' : 'f', "whole on node 1 alone: node $_") for $c->all;
ok($c->try(1, 'CLUSTER t USING i')->{ok}, 'that node orders its rows by it');
ok($c->try(2, 'REINDEX INDEX i')->{ok}, 'REINDEX makes it whole on all');
is_everywhere(sprintf($flags, "'i'"), 't|t|t', 'valid');

# ---- a REINDEX CONCURRENTLY of one node does not take back what a DROP of another one has done ----
{
	my ($old, $reindex, $drop) = map { $c->session($_) } 1, 1, 2;
	my $pid = $reindex->pid;
	$c->sql(1, 'CREATE TABLE raced (a int NOT NULL); CREATE UNIQUE INDEX of_raced ON raced (a)');
	$c->settle;
	$old->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$reindex->start('REINDEX INDEX CONCURRENTLY of_raced');
	$c->wait_sql(1, "SELECT phase FROM pg_stat_progress_create_index WHERE pid = $pid", 'waiting for old snapshots');
	$drop->start('DROP INDEX CONCURRENTLY of_raced');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('of_raced') AND indisvalid}, 0);
	$old->run('COMMIT');
	is($reindex->finish->{sqlstate}, '40001', 'the REINDEX makes way');
	ok($drop->finish->{ok}, 'the DROP ends');
	is_everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'raced'::regclass AND indisvalid}, 0, 'no valid index is left');
	$c->sql(1, 'DROP TABLE raced');
	$_->quit for $old, $reindex, $drop;
}

# ---- nor does a REINDEX that has not built it on all nodes ----
$c->sql(1, q{CREATE ROLE of_schema; CREATE SCHEMA hers AUTHORIZATION of_schema; CREATE TABLE hers.parts (a int NOT NULL, b int) PARTITION BY RANGE (a);
	CREATE TABLE hers.part PARTITION OF hers.parts DEFAULT; INSERT INTO hers.parts VALUES (1, 1), (1, 2); CREATE UNIQUE INDEX of_parts ON ONLY hers.parts (a)});
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY of_part ON hers.part (a)')->{sqlstate}, '23505', 'an index over duplicates');
$c->sql(1, $_) for 'ALTER INDEX hers.of_parts ATTACH PARTITION hers.of_part; DELETE FROM hers.parts WHERE b = 2';
is($c->node(1)->psql('postgres', 'SET ROLE of_schema; REINDEX SCHEMA hers'), 0, 'the owner of its schema, and not of its table, says REINDEX');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'hers.of_part'::regclass}, 'f', 'it stays invalid');
$c->sql(1, 'REINDEX INDEX hers.of_parts');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'hers.of_part'::regclass}, 't', 'REINDEX of its parent builds it on all nodes');
$c->sql(1, 'DROP INDEX hers.of_parts');
for my $what ('TABLE hers.parts', 'SCHEMA hers')
{
	$c->sql(1, 'INSERT INTO hers.parts VALUES (1, 2)');
	is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY of_part ON hers.part (a)')->{sqlstate}, '23505', 'once more');
	$c->sql(1, $_) for 'DELETE FROM hers.parts WHERE b = 2', "REINDEX $what";
	is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'hers.of_part'::regclass}, 't', "so does REINDEX $what");
	$c->sql(1, 'DROP INDEX hers.of_part');
}
$c->sql(1, 'DROP SCHEMA hers CASCADE');

# ---- a node that is out of the flow has clients, too: it is waited for ----
# Else it would build the index in the order, and what is prepared, and ends behind that, would be in its way.
$c->sql(2, 'SELECT mgrepl.desync(true)');
$far->run('BEGIN; SELECT count(*) FROM t WHERE a = 77');
$ddl->start('DROP INDEX CONCURRENTLY i');
$c->wait_sql(2, "$errands AND wait_event_type = 'Lock'", 1);
is($far->run('SELECT count(*) FROM t WHERE a = 77')->{out}, 1, 'who uses an index on it goes on');
$far->run('COMMIT');
$r = $ddl->finish;
ok($r->{ok}, 'then the index is gone') or diag($r->{err});
$far->run('BEGIN; INSERT INTO t VALUES (5014, 5014, $$open$$)');
$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM other');
$ddl->start('CREATE INDEX CONCURRENTLY i ON t (a)');
$c->wait_sql(1, q{SELECT i.indisready FROM pg_index i, pg_stat_activity s WHERE indexrelid = to_regclass('i') AND s.wait_event = 'virtualxid'}, 't');
$c->sql(3, q{BEGIN; INSERT INTO t VALUES (5015, 5015, 'prepared'); PREPARE TRANSACTION 'p'});
$reader->run('COMMIT');
ok($far->run('COMMIT')->{ok}, 'who writes there commits');
$c->sql(3, q{COMMIT PREPARED 'p'});
$r = $ddl->finish;
ok($r->{ok}, 'then the index is there') or diag($r->{err});
is_everywhere(sprintf($flags, "'i'"), 't|t|t', 'valid');
$c->sql(2, 'SELECT mgrepl.desync(false)');
$c->sql(1, 'DROP INDEX i');

# ---- a node that is started anew in the middle builds it all the same ----
$far = $c->session(2);
$far->run('BEGIN; INSERT INTO t VALUES (5003, 5003, $$lost$$)');
$ddl->start('CREATE INDEX CONCURRENTLY i ON t (b)');
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl errand' AND wait_event_type = 'Lock'}, 1);
$c->node(2)->stop('immediate');
$c->node(2)->start;
$r = $ddl->finish;
ok($r->{ok}, 'a node is started anew meanwhile') or diag($r->{err});
$c->wait_synced(2);
is_everywhere(sprintf($flags, "'i'"), 't|t|t', 'valid');

# ---- functions of an index run as the table's owner, on all nodes, and find what they find here ----
# PostgreSQL 17 and later look for names in pg_catalog alone while they make an index.
my $same = $c->major < 17 ? 'same' : 'public.same';
$c->sql(1, q{
CREATE ROLE keeper;
CREATE FUNCTION kept(x int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	IF current_user <> 'keeper' THEN
		RAISE 'called by %', current_user;
	END IF;
	RETURN } . $same . q{(x);
END $$;
CREATE FUNCTION same(x int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT x';
CREATE TABLE owned (a int);
INSERT INTO owned VALUES (1), (2);
ALTER TABLE owned OWNER TO keeper});
$r = $c->try(1, 'CREATE INDEX CONCURRENTLY k ON owned ((kept(a) + kept(0))) WHERE kept(a + 10) > kept(10)');
ok($r->{ok}, 'an index with functions') or diag($r->{err});
is_everywhere(sprintf($flags, "'k'"), 't|t|t', 'valid');
$c->sql(1, 'DROP TABLE owned');

# ---- one step or several: it counts what the table is when its turn has come ----
$c->sql(1, q{
CREATE UNLOGGED TABLE w (a int);
CREATE TABLE needed (a int);
CREATE UNIQUE INDEX na ON needed (a);
CREATE TABLE needs (a int REFERENCES needed (a))});
$c->settle;
my $changes = $c->session(2);
my $waits = "SELECT state = 'active' AND wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = " . $ddl->pid;
for my $case (
	[ 'ALTER TABLE w SET LOGGED', 'CREATE UNIQUE INDEX CONCURRENTLY wa ON w (a)', sprintf($flags, "'wa'"), 't|t|t' ],
	[ 'ALTER TABLE needs DROP CONSTRAINT needs_a_fkey', 'DROP INDEX CONCURRENTLY na', "SELECT to_regclass('na') IS NULL", 't' ])
{
	my ($change, $sql, $query, $value) = @$case;
	$changes->run("BEGIN; $change");
	$ddl->start($sql);
	$c->wait_sql(1, $waits, 't');
	$changes->run('COMMIT');
	$r = $ddl->finish;
	ok($r->{ok}, "$sql, behind $change of another node") or diag($r->{err});
	is_everywhere($query, $value, 'the same on all nodes');
}
$c->sql(1, 'DROP TABLE w, needs, needed');

# ---- as on one server ----
is($c->try(1, 'BEGIN; CREATE INDEX CONCURRENTLY x ON t (a); COMMIT')->{sqlstate}, '25001', 'not in a transaction block');
is($c->try(1, 'CREATE INDEX CONCURRENTLY i ON t (a)')->{sqlstate}, '42P07', 'a name that is taken');
is($c->try(1, 'DROP INDEX CONCURRENTLY t_pkey')->{sqlstate}, '2BP01', 'the index of a constraint');
ok($c->try(1, 'DROP INDEX CONCURRENTLY i')->{ok}, 'dropped');

# ---- beside writers of all nodes, which hear of nothing ----
my $script = "$PostgreSQL::Test::Utils::tmp_check/busy.sql";
open my $f, '>', $script or die $!;
print $f "\\set id random(1, 2000)\nUPDATE t SET a = -a, b = 'by ' || :client_id WHERE id = :id;\nSELECT count(*) FROM t WHERE id < 10;\n";
close $f;
my @runs = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 2, '--max-tries', 100000) } $c->all;
for my $k (1 .. 6)
{
	my $node = $k % 3 + 1;
	for my $sql ($k % 2 ? 'CREATE UNIQUE INDEX CONCURRENTLY i ON t (id, a)' : 'CREATE INDEX CONCURRENTLY i ON t (a)', 'DROP INDEX CONCURRENTLY i')
	{
		$r = $c->try($node, $sql);
		ok($r->{ok}, "$sql on node $node") or diag($r->{err});
	}
}
MgCluster::pgbench_stop($_) for @runs;
is($_->{rc}, 0, 'writers end well') or diag($_->{err}) for @runs;

# ---- a unique index, while sessions of all nodes write the same values ----
# They look first, so that there are few duplicates: those of two that have looked at the same time.
$c->sql(1, q{
CREATE TABLE d (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), a int, n int DEFAULT 0);
CREATE FUNCTION put(x int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	DELETE FROM d WHERE a = x + 1 AND n > 2;
	UPDATE d SET n = n + 1 WHERE a = x;
	IF NOT FOUND THEN
		INSERT INTO d (a) VALUES (x);
	END IF;
EXCEPTION WHEN unique_violation THEN
	NULL;
END $$});
$c->settle;
open $f, '>', $script or die $!;
print $f "\\set a random(1, 3000)\nSELECT put(:a);\n";
close $f;
@runs = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 2, '--max-tries', 100000) } $c->all;
my %told;
my $doubles = 'SELECT count(*) - count(DISTINCT a) FROM d';
for (my $k = 1; $k <= 12 || !$told{made} && $k <= 60; $k++)
{
	my $node = $k % 3 + 1;

	# Another writer may have one of the two just now.
	MgCluster::wait_for('duplicates to go', sub {
		return $c->try($k % 2 + 1, 'DELETE FROM d x USING d y WHERE x.a = y.a AND x.id < y.id')->{ok};
	});
	$r = $c->try($node, 'CREATE UNIQUE INDEX CONCURRENTLY da ON d (a)');
	$told{ $r->{ok} ? 'made' : $r->{sqlstate} }++;
	if ($r->{ok})
	{
		my @found = map { $c->sql($_, "SET enable_indexscan = off; SET enable_bitmapscan = off; SET enable_indexonlyscan = off; $doubles") } $c->all;
		is("@found", '0 0 0', 'one that was made is unique on all nodes');
	}
	$c->sql($k % 3 + 1, 'DROP INDEX CONCURRENTLY IF EXISTS da');
}
MgCluster::pgbench_stop($_) for @runs;
is($_->{rc}, 0, 'writers of the same values end well') or diag($_->{err}) for @runs;
note(join ', ', map { "$_: $told{$_}" } sort keys %told);
is(join(' ', grep { !/^(?:made|23505)$/ } keys %told), '', 'it is made, or finds duplicates');
cmp_ok($told{made} // 0, '>', 0, 'and is made at times');

# ---- REINDEX behind a new definition of what the index is made with ----
$c->sql(1, q{CREATE FUNCTION norm(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN lower($1);
	CREATE TEXT SEARCH CONFIGURATION words (COPY = simple);
	CREATE TABLE mail (id int PRIMARY KEY, address text, body text); INSERT INTO mail VALUES (1, ' a', 'running');
	CREATE UNIQUE INDEX mail_address ON mail (norm(address)); CREATE INDEX mail_body ON mail USING gin (to_tsvector('words', body))});
$c->settle;
$c->sql(2, q{BEGIN; CREATE OR REPLACE FUNCTION norm(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN lower(trim($1));
	REINDEX INDEX mail_address; COMMIT});
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM mail WHERE norm(address) = 'a'}, 1, 'REINDEX follows a replaced function');
is($c->try(3, q{INSERT INTO mail VALUES (2, 'a')})->{sqlstate}, '23505', 'and no node lets a duplicate in');
$c->sql(1, q{CREATE FUNCTION inner_part(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN $1;
	CREATE FUNCTION outer_part(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN lower(inner_part($1));
	CREATE INDEX mail_nested ON mail (outer_part(body)); UPDATE mail SET body = ' running';
	CREATE OR REPLACE FUNCTION inner_part(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN trim($1); REINDEX INDEX mail_nested});
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM mail WHERE outer_part(body) = 'running'}, 1, 'and a function that this one calls, which the session has cached');
$c->sql(1, 'ALTER TEXT SEARCH CONFIGURATION words ALTER MAPPING FOR asciiword WITH english_stem');
like($c->try(1, 'REINDEX TABLE CONCURRENTLY mail')->{err}, qr/ERROR.*"mail_body" on this node only/,
	'CONCURRENTLY refuses the index whose definition is newer');
$c->sql(1, q{CREATE FUNCTION reindexes() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN REINDEX INDEX mail_address; RETURN NULL; END';
	CREATE TRIGGER z AFTER DELETE ON mail FOR EACH ROW EXECUTE FUNCTION reindexes();
	BEGIN; INSERT INTO mail VALUES (3, 'c'); DELETE FROM mail WHERE id = 3; COMMIT});
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM mail WHERE norm(address) = 'c'}, 0, 'a trigger rebuilds an index of the table that its statement changes');
$c->sql(1, q{CREATE FUNCTION number(text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN length($1); END';
	CREATE TABLE numbers (id int PRIMARY KEY, e text); CREATE INDEX ON numbers (number(e)); INSERT INTO numbers VALUES (1, 'x'), (2, '333')});
$c->settle;
my $report = $c->session(2);
$report->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$c->sql(1, q{DELETE FROM numbers WHERE id = 1; UPDATE numbers SET e = '444'});
$c->sql(1, q{CREATE OR REPLACE FUNCTION number(text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1::int; END'});
MgCluster::wait_for('REINDEX to meet no deleted row', sub { $c->try(1, 'REINDEX TABLE numbers')->{ok} });
$c->settle;
is($report->run(q{SET LOCAL enable_seqscan = off; SELECT id FROM numbers WHERE e <> 'x' AND number(e) = 333})->{out}, 2, 'an older snapshot of another node finds its rows');
$report->quit;
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# the applier waits for the reader, not the origin
	my ($old, $reader, $reindex) = map { $c->session(2) } 1 .. 3;
	my $pid = $reindex->pid;
	$c->sql(1, q{CREATE FUNCTION shifted(int) RETURNS int IMMUTABLE RETURN $1; CREATE TABLE swapped AS SELECT 5 AS a; CREATE INDEX of_swapped ON swapped (shifted(a))});
	$c->settle;
	$old->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$reader->run('BEGIN; LOCK swapped IN ACCESS SHARE MODE');
	$reindex->start('REINDEX INDEX CONCURRENTLY of_swapped');
	$c->wait_sql(2, "SELECT phase FROM pg_stat_progress_create_index WHERE pid = $pid", 'waiting for old snapshots');
	$c->pause_resolver(2);
	$c->unconfirmed(1, q{CREATE OR REPLACE FUNCTION shifted(int) RETURNS int IMMUTABLE RETURN $1 + 1000; REINDEX INDEX of_swapped});
	$c->wait_sql(2, q{SELECT count(*) FROM pg_locks WHERE relation = 'swapped'::regclass AND NOT granted}, 1);
	$old->run('COMMIT');
	$c->wait_sql(2, q{SELECT to_regclass('of_swapped_ccold') IS NOT NULL});
	$c->resume(2);
	$reindex->finish;
	$_->quit for $old, $reader, $reindex;
	is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM swapped WHERE shifted(a) = 1005}, 1, 'it builds the index that has the name behind a swap');
	is_everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'swapped'::regclass AND indisvalid}, 1, 'and no other one');
}
my $pkey = q{SELECT pg_relation_filenode('mail_pkey')};
my $file = $c->sql(3, $pkey);
$c->sql(1, 'REINDEX TABLE mail');
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM mail WHERE to_tsvector('words', body) @@ 'run'}, 1, 'REINDEX TABLE follows a text search configuration');
is($c->sql(3, $pkey), $file, 'other indexes of other nodes are left alone');
$c->sql(1, q{CREATE INDEX mail_dutch ON mail USING gin (to_tsvector('dutch', body))});
$c->settle;
$file = $c->sql(3, q{SELECT pg_relation_filenode('mail_dutch')});
$c->sql(1, 'REINDEX INDEX mail_dutch');
$c->settle;
is($c->sql(3, q{SELECT pg_relation_filenode('mail_dutch')}), $file, "also those with one of PostgreSQL's configurations");
$c->sql(1, 'ALTER TEXT SEARCH CONFIGURATION dutch ALTER MAPPING FOR asciiword WITH english_stem; REINDEX INDEX mail_dutch');
is_everywhere(q{SET enable_seqscan = off; SELECT count(*) FROM mail WHERE to_tsvector('dutch', body) @@ 'run'}, 1, 'until a user changes that');
$file = $c->sql(3, q{SELECT pg_relation_filenode('mail_address')});
$c->sql(1, $_) for 'SELECT mgrepl.desync(true)', 'REINDEX TABLE mail', 'SELECT mgrepl.desync(false)';
$c->settle;
is($c->sql(3, q{SELECT pg_relation_filenode('mail_address')}), $file, 'the maintenance of a node that is out of the flow is its own');

done_testing();
