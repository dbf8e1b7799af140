#!/usr/bin/perl
# DDL does the work that it does on one server: an ALTER TABLE that changes only the catalog touches
# no rows, an index is computed once on each node, and a series of statements has a linear cost.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, conf => "autovacuum = off\n", setup => q{
CREATE EXTENSION citext;
CREATE ROLE heir; CREATE ROLE app NOINHERIT IN ROLE heir; GRANT ALL ON SCHEMA public TO public;
CREATE FUNCTION on_origin() RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN
	ASSERT current_setting('session_replication_role') = 'origin';
	RETURN random() * 1e6 + 1; END$$;
CREATE FUNCTION inlined() RETURNS int VOLATILE RETURN 7;
CREATE FUNCTION noted(id int) RETURNS int IMMUTABLE PARALLEL SAFE LANGUAGE plpgsql AS $$BEGIN
	IF id = 1 THEN RAISE LOG 'computed with %', current_setting('maintenance_work_mem'); END IF;
	RETURN id; END$$;
CREATE DOMAIN drawn AS int DEFAULT on_origin();
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE TABLE t (id int PRIMARY KEY CHECK (noted(id) > 0), name citext, code varchar(9));
CREATE INDEX ON t (name);
INSERT INTO t SELECT g, 'n' || g, g FROM generate_series(1, 20) g;
CREATE TABLE parts (LIKE t INCLUDING CONSTRAINTS) PARTITION BY RANGE (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE parts_2 PARTITION OF parts DEFAULT PARTITION BY RANGE (id);
CREATE TABLE parts_3 PARTITION OF parts_2 DEFAULT;
INSERT INTO parts TABLE t;
CREATE TABLE parent (LIKE t INCLUDING CONSTRAINTS);
CREATE TABLE child (b int DEFAULT 3) INHERITS (parent);
INSERT INTO parent TABLE t; INSERT INTO child TABLE t;
});

sub on_each
{
	my ($sql) = @_;
	$c->settle;
	return [ map { $c->sql($_, $sql) } $c->all ];
}

sub same
{
	my ($sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $results = on_each($sql);
	return is($results->[1], $results->[0], $name);
}

# Runs SQL on node 1, and returns the matches in each node's log.
sub logged
{
	my ($sql, $pattern) = @_;
	$c->settle;
	my %start = map { $_ => -s $c->node($_)->logfile } $c->all;
	$c->sql(1, $sql);
	$c->settle;
	return [ map {
		join ' ', PostgreSQL::Test::Utils::slurp_file($c->node($_)->logfile, $start{$_}) =~ /$pattern/g
	} $c->all ];
}

# ---- ALTER TABLE ----

my @tables = qw(t parts parent);
my $files = q{SELECT array_agg(relfilenode ORDER BY oid) FROM pg_class
	WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace};
my $state = join('', map { "SELECT * FROM $_ r ORDER BY r::text;" } @tables)
  . 'SELECT adrelid::regclass::text, adnum, pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY 1, 2;';

# PostgreSQL reports each scan at this level.
on_each('ALTER SYSTEM SET log_min_messages = debug1');
on_each('SELECT pg_reload_conf()');
my $scan = qr/DEBUG:  (?:\w+: )?(verifying|rewriting|building index "(?!pg_toast))/;
my $before = on_each($files);
for my $change (
	'ADD a int NOT NULL DEFAULT on_origin()',
	'ADD b int DEFAULT on_origin(), ADD c int DEFAULT nullif(on_origin() * 0, 0), ADD d int',
	'ADD e drawn NOT NULL, ADD f drawn DEFAULT NULL, ADD g int DEFAULT inlined()',
	'ADD h int DEFAULT on_origin(), ALTER h SET DEFAULT 5, ADD IF NOT EXISTS h int DEFAULT 6',
	q{DROP a, ADD a varchar(9) DEFAULT current_setting('port'), ADD i mood[] DEFAULT '{ok}'},
	'ADD j regrole DEFAULT current_user::text::regrole, ADD k numeric(9, 1) DEFAULT on_origin() / 7.0',
	'ALTER code TYPE varchar(20)',
	'ALTER code TYPE text USING code::text, ALTER name TYPE citext')
{
	is_deeply(logged(join('', map { "ALTER TABLE $_ $change;" } @tables), $scan), [ '', '' ],
		"no node scans: $change");
	same($state, 'rows and defaults are equal');
}
is_deeply(logged('ALTER TABLE t ALTER code SET NOT NULL', $scan), [ ('verifying') x 2 ],
	'a scan would have been seen');
on_each('ALTER SYSTEM RESET log_min_messages');
on_each('SELECT pg_reload_conf()');

is($c->sql(1, q{BEGIN; ALTER TABLE t ALTER name TYPE citext;
	SELECT pg_stat_get_xact_tuples_returned('t'::regclass); COMMIT}), 0,
	'a reused index is not hashed');
$c->sql(1, q{BEGIN; UPDATE t SET d = 1 WHERE id < 5;
	SAVEPOINT s; ALTER TABLE t ADD l int DEFAULT on_origin(); ROLLBACK TO s;
	ALTER TABLE t ADD l int DEFAULT on_origin() CHECK (l > 0), ADD UNIQUE (l, id);
	UPDATE t SET d = 2 WHERE id < 3; INSERT INTO t VALUES (21, 'n', 'c'); COMMIT});
is($c->sql(2, 'SET enable_seqscan = off; SET mgrepl.sync_wait = on; SELECT count(*) FROM t WHERE l > 0'),
	21, 'an index of the same statement has the value');
$c->sql(1, q{ALTER TABLE t OWNER TO app; SET ROLE app;
	ALTER TABLE t ADD m int DEFAULT on_origin(), OWNER TO heir});
same($state, 'beside changed rows and a new owner');
is_deeply(on_each($files), $before, 'no node has replaced a table');

$c->sql(1, q{ALTER TABLE t ADD n int DEFAULT on_origin(), ALTER d TYPE bigint;
	ALTER TABLE t ADD CHECK (length(code) < on_origin() + 9); ALTER TABLE t ALTER code TYPE varchar});
same($state, 'rows are still sent after a rewrite, or a check that could differ');

# ---- indexes ----

$c->sql(1, q{CREATE TABLE big WITH (parallel_workers = 2) AS
	SELECT id, md5(id::text)::citext AS name FROM generate_series(1, 30000) id;
	DELETE FROM big WHERE id % 100 = 0});
my $computed = qr/LOG: .*computed with (\w+)/;
for my $workers (0, 2)
{
	my $set = "SET maintenance_work_mem = '99MB'; SET max_parallel_maintenance_workers = $workers;";

	is_deeply(logged("$set CREATE INDEX ON big (noted(id), name)", $computed), [ '99MB', '99MB' ],
		"with $workers workers, each node computes an entry once, with the session's memory");
}
$c->sql(2, q{ALTER SYSTEM SET maintenance_work_mem = '33MB'});
$c->sql(2, 'SELECT pg_reload_conf()');
is_deeply(logged('CREATE INDEX ON t (noted(id))', $computed), [ '64MB', '33MB' ],
	'otherwise each node uses its own configuration');
ok($c->try(1, 'SET max_parallel_workers = 0; CREATE INDEX ON big (name, noted(id))')->{ok},
	'a serial and a parallel build have the same hash');
$c->sql(1, q{CREATE FUNCTION lies(id int, at int) RETURNS int IMMUTABLE PARALLEL SAFE LANGUAGE plpgsql
	AS $$BEGIN RETURN CASE id WHEN at THEN current_setting('port')::int ELSE 0 END; END$$});
like($c->try(1, "CREATE INDEX ON big (lies(id, $_))")->{err}, qr/has different contents/,
	"a parallel build detects a difference in row $_ alone") for 1, 20001, 29999;

# A dump creates indexes before it grants privileges.
$c->sql(1, q{CREATE FUNCTION private(name citext) RETURNS citext IMMUTABLE RETURN name;
	REVOKE ALL ON FUNCTION private FROM public;
	CREATE TABLE unfilled (name citext); ALTER TABLE unfilled OWNER TO app});
is($c->try(1, 'CREATE INDEX ON unfilled (private(name))')->{err}, '',
	'the owner of an empty table needs no privilege for an index expression');

# ---- many statements ----

# Returns the number of scans of pg_depend and pg_inherits, which planning and checking read.
sub catalog_scans
{
	my ($setup, $n) = @_;
	my $scans = q{SELECT sum(pg_stat_get_xact_numscans(indexrelid)) FROM pg_index
		WHERE indrelid IN ('pg_depend'::regclass, 'pg_inherits'::regclass)};
	my @counts = split /\n/, $c->sql(1, "BEGIN; $setup; $scans;"
		  . join('', map { "ALTER TABLE many$_ DISABLE TRIGGER ALL;" } 1 .. $n) . "$scans; ROLLBACK");
	return $counts[1] - $counts[0];
}

$c->sql(1, join '', 'BEGIN;', (map { "CREATE TABLE many$_ ();" } 1 .. 30), 'COMMIT');
cmp_ok(catalog_scans(join('', map { "CREATE TEMP TABLE own$_ ();" } 1 .. 30), 30),
	'<', 30 * 30, 'a statement does not visit each temporary table');

# psql sends statements that are separated by \; in one query string.
my $transparent = 'SET mgrepl.mode = transparent;';
my $disable = join '\;', map { "ALTER TABLE many$_ DISABLE TRIGGER ALL" } 1 .. 30;
my $requests = $c->status(1, 'lock_requests');
$c->sql(1, "$transparent $disable");
cmp_ok($c->status(1, 'lock_requests') - $requests, '<', 20, 'a query string locks its tables together');

# The statements wait at many5.  As on one server, they have not locked many9 then.
for my $node ($c->all)
{
	my ($writer, $altering) = ($c->session($node), $c->session(1));

	$writer->run("$transparent BEGIN; INSERT INTO many5 DEFAULT VALUES");
	$altering->start("$transparent $disable");
	$c->wait_sql(1, q{SELECT array_agg(relation::regclass ORDER BY relation) FROM pg_locks
		WHERE mode = 'ShareRowExclusiveLock' AND granted AND locktype = 'relation'},
		'{many1,many2,many3,many4}');
	ok($c->try(2, "$transparent INSERT INTO many8 DEFAULT VALUES")->{ok}, 'a later table is free');
	ok($writer->run('INSERT INTO many9 DEFAULT VALUES; COMMIT')->{ok}, "node $node meets no deadlock");
	ok($altering->finish->{ok}, 'the statements go on');
	$_->quit for $writer, $altering;
}

done_testing();
