# What a session changes with mgrepl.replicate = off is recorded in its transaction, on its node
# only.  The record follows its objects, and is copied by both kinds of state transfer.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(
	qr/is insufficient to publish/,
	qr/should not be volatile/,
	qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 2, calm => 1, conf => $MgCluster::transfer_conf, setup => q{
CREATE TABLE t (id int PRIMARY KEY, a int, b text);
CREATE INDEX everywhere ON t (b);
CREATE TABLE parted (id int PRIMARY KEY, a int) PARTITION BY RANGE (id);
CREATE TABLE part (id int PRIMARY KEY, a int);
INSERT INTO part VALUES (1, 0);
CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE PUBLICATION everything FOR ALL TABLES});

sub changes
{
	my ($node) = @_;
	$c->settle(1, 2);
	return $c->sql($node, q{SELECT concat_ws(' ', type, name, change) FROM mgrepl.local_changes})
	  =~ s/\n/; /gr;
}

sub locally
{
	my ($node, $sql) = @_;
	$c->settle(1, 2);
	return $c->sql($node, "SET mgrepl.replicate = off; $sql");
}

# ---- what is recorded ----
locally(2, q{BEGIN; CREATE INDEX gone ON t (a); INSERT INTO t VALUES (1); ROLLBACK;
	CREATE TEMP TABLE scratch (a int PRIMARY KEY); INSERT INTO scratch VALUES (1); VACUUM FULL t});
is(changes(2), '', 'a rollback, temporary objects and maintenance leave no record');

locally(2, q{CREATE INDEX CONCURRENTLY mine ON t (a); CREATE TABLE own (id serial PRIMARY KEY);
	CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';
	DROP INDEX CONCURRENTLY everywhere;
	BEGIN; SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; INSERT INTO t VALUES (1); COMMIT;
	DELETE FROM t});
my $recorded = 'function public.f() altered; index public.everywhere dropped; '
  . 'index public.mine created; sequence public.own_id_seq created; table public.own created; '
  . 'table public.t rows written';
is(changes(2), $recorded, 'created, altered and dropped objects, and rows');
is($c->sql(2, q{SELECT count(*) FROM mgrepl.local_rows() WHERE change = 'w'}), 1,
	'one entry for the rows of a table');
is(changes(1), '', 'the record is not replicated');
is($c->sql(2, q{SELECT count(*) FROM pg_publication_tables WHERE schemaname = 'mgrepl'}), 0,
	'nor published');
is($c->sql(1, q{SELECT nodes FROM mgrepl.drift WHERE name = 'index public.everywhere'}),
	'{"n1": "unchanged", "n2": "dropped"}', 'mgrepl.drift shows it on any node');
ok($c->try(2, 'REFRESH MATERIALIZED VIEW mgrepl.local_record')->{ok},
	'a script can refresh all materialized views');
is(changes(2), $recorded, 'which does not erase the record');

$c->kill_node(2);
$c->start_node(2);
$c->wait_synced(2);
is(changes(2), $recorded, 'it survives a crash');

# ---- state transfers ----
my $copy = $c->add_node(from => 2);
is(changes($copy), $recorded, 'a physical copy has the record of its donor');
my $loaded = $c->add_lone(conf => "mgrepl.sst_method = dump\nmgrepl.sst_donor = n2\n");
$c->join_by_snapshot($loaded, 2);
is(changes($loaded), $recorded, 'and so has a node that joins by dump');
for my $node ($copy, $loaded)
{
	$c->sql($node, 'SELECT mgrepl.leave()');
	$c->node($node)->stop;
}
$c->wait_size(2, 1, 2);

# ---- the end of a difference ----
locally(2, 'DROP TABLE own');
$c->sql(1, 'DROP INDEX everywhere; DROP FUNCTION f()');
is(changes(2), 'index public.mine created; table public.t rows written',
	'entries go with their objects');

locally(2, 'ALTER INDEX mine RENAME TO still_mine');
$c->sql(2, 'REINDEX INDEX CONCURRENTLY still_mine');
$c->sql(1, 'ALTER TABLE t ALTER a TYPE bigint');
is(changes(2), 'index public.still_mine created; table public.t rows written',
	'an index stays recorded when it is renamed or rebuilt');
$c->sql(2, 'DROP INDEX CONCURRENTLY still_mine');
$c->sql(2, q{SELECT mgrepl.forget_local_changes('t')});
is(changes(2), '', 'an operator can forget the rows');

locally(2, 'TRUNCATE t');
is(changes(2), 'table public.t rows written', 'TRUNCATE counts as writing');
$c->sql(2, q{SELECT mgrepl.forget_local_changes('t')});

locally($_, 'CREATE INDEX on_each ON t (a)') for 1, 2;
is($c->sql(1, 'SELECT mgrepl.finish_schema_upgrade()'), 1, 'an index that all nodes have built');
is(changes(1) . changes(2), '', 'counts as replicated');

locally(1, 'CREATE UNIQUE INDEX for_key ON t (b)');
$c->sql(1, 'ALTER TABLE t ADD CONSTRAINT key UNIQUE USING INDEX for_key');
is(changes(1), '', 'and so does one that a replicated constraint builds on');

# ---- cyclic dependencies ----
my $base_type = q{CREATE TYPE base;
	CREATE FUNCTION base_in(cstring) RETURNS base LANGUAGE internal STRICT AS 'int4in';
	CREATE FUNCTION base_out(base) RETURNS cstring LANGUAGE internal STRICT AS 'int4out';
	CREATE TYPE base (INPUT = base_in, OUTPUT = base_out, LIKE = int4)};
locally(2, "SET client_min_messages = error; $base_type; DROP TYPE base CASCADE");
is(changes(2), '', 'a type can be dropped with its functions');
locally(2, 'CREATE EXTENSION citext; DROP EXTENSION citext');
is(changes(2), '', 'a local extension leaves no record');
$c->sql(1, 'CREATE EXTENSION citext');
is(locally(2, 'BEGIN; DROP EXTENSION citext; SELECT name, change FROM mgrepl.local_changes; ABORT'),
	'citext|dropped', 'a dropped extension stands for its members');

# ---- appliers ----
locally(2, 'CREATE INDEX taken ON t (a)');
$c->sql(1, 'CREATE INDEX taken ON t (a, b)');
is(changes(2), '', 'a local index gives up its name, and its entry');

$c->sql(1, 'CREATE SCHEMA other; CREATE TABLE other.o (a int)');
locally(2, 'CREATE INDEX taken ON other.o (a)');
$c->sql(1, 'ALTER TABLE t SET SCHEMA other');
is(changes(2), '', 'of two indexes with one name, the recorded one gives way');

locally(2, 'CREATE INDEX divides ON parted ((100 / a))');
$c->sql(1, 'ALTER TABLE parted ATTACH PARTITION part FOR VALUES FROM (0) TO (10)');
is(changes(2), 'index public.divides created', 'ATTACH PARTITION with a row that it cannot store');
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'divides'::regclass}), 'f',
	'invalidates a local index');
locally(2, 'DROP INDEX divides');
is(changes(2), '', 'which can be dropped');

done_testing();
