# Sequences, serial and identity columns: no number is drawn on two nodes, also
# after a restore, a crash and a restart, and what one session sees is what
# PostgreSQL alone shows it.

use strict;
use warnings;

use MgCluster;
use Test::More;
use Time::HiRes ();

MgLogs::expect(qr/changes to database .* are not replicated/, qr/changes to unlogged table/);

my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);

sub write_file
{
	my ($name, $content) = @_;
	open my $f, '>', "$tmp/$name" or die $!;
	print $f $content;
	close $f;
	return "$tmp/$name";
}

# It draws numbers and deletes rows as pg_cron does, and hears of statements as pgaudit does.
my $source = write_file('drawer.c', <<'C');
#include "postgres.h"
#include "access/heapam.h"
#include "access/table.h"
#include "fmgr.h"
#include "tcop/utility.h"
#include "utils/builtins.h"
PG_MODULE_MAGIC;
void _PG_init(void);
static ProcessUtility_hook_type next;
static int depth;
static void hear(PlannedStmt *stmt, const char *sql, bool read_only, ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	if (context == PROCESS_UTILITY_TOPLEVEL && depth > 0)
		elog(ERROR, "a statement in the middle of another one");
	depth++;
	PG_TRY(); { next(stmt, sql, read_only, context, params, env, dest, qc); }
	PG_FINALLY(); { depth--; }
	PG_END_TRY();
}
void _PG_init(void) { next = ProcessUtility_hook; ProcessUtility_hook = hear; }
PG_FUNCTION_INFO_V1(draw_in_c);
Datum draw_in_c(PG_FUNCTION_ARGS) { return DirectFunctionCall1(nextval_oid, PG_GETARG_DATUM(0)); }
PG_FUNCTION_INFO_V1(delete_in_c);
Datum delete_in_c(PG_FUNCTION_ARGS)
{
	Relation rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	simple_heap_delete(rel, (ItemPointer) PG_GETARG_POINTER(1));
	table_close(rel, NoLock);
	PG_RETURN_VOID();
}
C
my $include = join ' ', map { chomp; "-I$_" } qx{pg_config --includedir-server --includedir};
is(system("gcc -shared -fPIC -Wl,-z,relro,-z,lazy $include -o $tmp/drawer.so $source"), 0, 'a library is built');

# The database "plain" must not be replicated.
my $c = MgCluster->new(databases => 'postgres',
	nodes => 3, conf => "mgrepl.debug_keep_unlogged = on\nmgrepl.appliers = 4\nshared_preload_libraries = 'mgrepl, $tmp/drawer'\n", setup => qq{
CREATE TABLE t (id serial PRIMARY KEY, g int GENERATED ALWAYS AS IDENTITY UNIQUE, node int);
CREATE SEQUENCE s;
CREATE FUNCTION draw_in_c(regclass) RETURNS int8 LANGUAGE c AS '$tmp/drawer';
CREATE FUNCTION delete_in_c(regclass, tid) RETURNS void LANGUAGE c AS '$tmp/drawer';
});

# ---- one session: as in a database that is not replicated ----
{
	my $script = write_file('functions.sql', q{
\set VERBOSITY verbose
\set SHOW_CONTEXT never
SELECT lastval();
CREATE SEQUENCE a;
SELECT currval('a');
SELECT nextval('a'), nextval('a'), currval('a'), lastval();
SELECT last_value, is_called FROM a;
SELECT setval('a', 50), nextval('a'), currval('a');
SELECT setval('a', 70, false), currval('a'), nextval('a');
SELECT setval('a', 0);
ALTER SEQUENCE a INCREMENT 5;
SELECT nextval('a'), nextval('a');
ALTER SEQUENCE a RESTART WITH 3;
SELECT nextval('a'), last_value FROM a;
ALTER SEQUENCE a RENAME TO b;
SELECT nextval('b'), lastval();
CREATE SCHEMA other;
ALTER SEQUENCE b SET SCHEMA other;
SELECT nextval('other.b'), currval('other.b');
DROP SEQUENCE other.b;
SELECT lastval();
CREATE SEQUENCE small AS smallint MAXVALUE 3;
SELECT nextval('small') FROM generate_series(1, 3);
SELECT nextval('small');
ALTER SEQUENCE small CYCLE;
SELECT nextval('small'), nextval('small');
CREATE SEQUENCE down INCREMENT -3 MINVALUE -10;
SELECT nextval('down') FROM generate_series(1, 4);
SELECT nextval('down');
CREATE SEQUENCE top START 9223372036854775806;
SELECT nextval('top') FROM generate_series(1, 2);
SELECT nextval('top');
CREATE SEQUENCE wide MINVALUE -9223372036854775808 START -9223372036854775808 INCREMENT 9223372036854775807;
SELECT nextval('wide') FROM generate_series(1, 3);
SELECT nextval('wide');
CREATE SEQUENCE cached CACHE 20;
SELECT nextval('cached') FROM generate_series(1, 100) OFFSET 98;
DISCARD SEQUENCES;
SELECT currval('cached');
CREATE TABLE t2 (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, s smallserial, v text);
INSERT INTO t2 (v) SELECT 'many' FROM generate_series(1, 500);
SELECT count(*), min(id), max(id), min(s), max(s) FROM t2;
ALTER TABLE t2 ALTER id TYPE bigint;
INSERT INTO t2 (v) VALUES ('a'), ('b') RETURNING id, s;
CREATE SEQUENCE kept;
SELECT max(nextval('kept')) FROM generate_series(1, 100);
ALTER SEQUENCE kept SET UNLOGGED;
SELECT nextval('kept');
ALTER SEQUENCE kept SET LOGGED;
SELECT nextval('kept');
INSERT INTO t2 (id, v) OVERRIDING SYSTEM VALUE VALUES (DEFAULT, 'c'), (DEFAULT, 'd') RETURNING id;
INSERT INTO t2 (id, v) VALUES (7, 'refused');
UPDATE t2 SET id = DEFAULT WHERE id = 1 RETURNING id;
WITH w AS (INSERT INTO t2 (v) VALUES ('in a query') RETURNING id) SELECT id FROM w;
COPY t2 (v) FROM stdin WHERE v <> 'y';
x
y
z
\.
SELECT id, s, v FROM t2 WHERE v IN ('x', 'y', 'z') ORDER BY 1;
COPY t2 (v) FROM stdin WHERE nosuch;
x
\.
EXPLAIN (VERBOSE, COSTS OFF) SELECT nextval('cached');
TRUNCATE t2 RESTART IDENTITY;
INSERT INTO t2 (v) VALUES ('anew') RETURNING id, s;
CREATE FUNCTION f() RETURNS bigint LANGUAGE plpgsql AS 'DECLARE x bigint := nextval(''cached''); BEGIN RETURN x; END';
CREATE FUNCTION g() RETURNS bigint LANGUAGE sql AS 'SELECT nextval(''cached'')';
SELECT f(), g(), lastval();
SET jit = on; SET jit_above_cost = 0;
SELECT nextval('cached') FROM generate_series(1, 3);
RESET jit_above_cost;
CREATE ROLE seq_user;
GRANT INSERT, SELECT ON t2 TO seq_user;
SET ROLE seq_user;
SELECT nextval('cached');
SELECT setval('cached', 1);
SELECT currval('cached');
COPY t2 (v) FROM stdin;
a right to the table is enough for an identity column, not for a serial one
\.
RESET ROLE;
GRANT USAGE ON t2_s_seq TO seq_user;
SET ROLE seq_user;
INSERT INTO t2 (v) VALUES ('allowed') RETURNING id;
RESET ROLE;
BEGIN READ ONLY;
SELECT nextval('cached');
ROLLBACK;
BEGIN;
SELECT nextval('cached');
ROLLBACK;
SELECT nextval('cached');
CREATE TEMP SEQUENCE temporary;
SELECT nextval('temporary'), lastval(), nextval('cached'), lastval();
CREATE UNLOGGED TABLE u (id serial);
INSERT INTO u DEFAULT VALUES RETURNING id;
SELECT nextval('t2');
SELECT nextval('nosuch');
BEGIN;
CREATE TABLE t3 (id serial PRIMARY KEY, g int GENERATED ALWAYS AS IDENTITY UNIQUE, v int);
INSERT INTO t3 (v) SELECT x FROM generate_series(1, 50) x;
SELECT setval('t3_id_seq', 70), nextval('t3_id_seq'), currval('t3_id_seq'), lastval();
SAVEPOINT a;
CREATE SEQUENCE gone;
SELECT nextval('gone');
ROLLBACK TO a;
COMMIT;
INSERT INTO t3 (v) VALUES (0) RETURNING *;
BEGIN;
TRUNCATE t3 RESTART IDENTITY;
INSERT INTO t3 (v) VALUES (5), (6) RETURNING *;
ROLLBACK;
INSERT INTO t3 (v) VALUES (0) RETURNING *;
BEGIN;
ALTER SEQUENCE t3_id_seq INCREMENT 10;
INSERT INTO t3 (v) SELECT 0 FROM generate_series(1, 50);
COMMIT;
SELECT max(id), max(g) FROM t3;
DROP TABLE t2, u;
DROP SEQUENCE small, down, top, wide, cached;
DROP ROLE seq_user;
});
	$c->sql(1, 'CREATE DATABASE plain');
	my %out;
	for my $db (qw(postgres plain))
	{
		my $node = $c->node(1);
		my @cmd = ('psql', '-XAt', '-h', $node->host, '-p', $node->port, '-f', $script, $db);
		$out{$db} = '';
		IPC::Run::run(\@cmd, '<', '/dev/null', '>&', \$out{$db}, IPC::Run::timeout(MgCluster::limit_s()));
		$out{$db} =~ s/^LOCATION:.*\n//mg;		# where in the source
	}
	$out{postgres} =~ s/^.*ignoring UNLOGGED\nDETAIL:.*\n//mg;
	is(0 + $out{postgres} =~ s/^.*unlogged table "u" are not replicated\nDETAIL:.*\nHINT:.*\n//m, $c->is_transparent ? 0 : 1,
		'only optimistic mode warns about the unlogged table');
	ok($out{plain} =~ s/^.*database "plain" are not replicated\nDETAIL:.*\nHINT:.*\n//m, 'the cluster warns about the other database');
	my @shared = split /\n/, $out{postgres};
	my @plain = split /\n/, $out{plain};
	is($plain[-1], 'DROP ROLE', 'the script has run');
	is_deeply(\@shared, \@plain, 'one session sees what PostgreSQL alone shows it');
	$c->settle;
	ok($c->try($_, 'INSERT INTO t3 (v) VALUES (1)')->{ok}, "node $_ goes on behind what a transaction has drawn that made the sequence") for $c->all;
	$c->sql(1, 'DROP DATABASE plain');
	$c->sql(1, 'DROP FUNCTION f, g; DROP SCHEMA other');
}

# ---- several nodes, each now and then: as one server would number them ----
{
	$c->sql(1, 'CREATE TABLE slow (id serial PRIMARY KEY, node int)');
	$c->settle;
	for my $i ($c->all)
	{
		$c->sql($i, "INSERT INTO slow (node) VALUES ($i)");
		$c->settle;
	}
	is($c->sql(1, 'SELECT string_agg(id::text, $$ $$ ORDER BY node) FROM slow'), '1 2 3', 'who draws seldom takes one number at a time');
	is($c->sql($_, 'SELECT last_value FROM slow_id_seq'), 3, "node $_ says which was the last one") for $c->all;
}

# ---- all nodes at once ----
{
	my $script = write_file('insert.sql', "INSERT INTO t (node) VALUES (:node);\nSELECT nextval('s');\n");
	my @runs = map { $c->pgbench_start($_, '-c', 4, '-t', 200, '-D', "node=$_", '-f', $script) } $c->all;
	for my $run (@runs)
	{
		MgCluster::pgbench_finish($run);
		is("$run->{done} $run->{aborted}", '800 0', "a serial table takes inserts of all nodes at once: node $run->{node}");
	}
	$c->settle;
	is($c->sql(1, 'SELECT count(*), count(DISTINCT id), count(DISTINCT g) FROM t'), '2400|2400|2400', 'every row has numbers of its own');
	# A node has at most two blocks, each at most twice as large as the one that it has used up before:
	# what is handed out is less than three times what was drawn, however fast the nodes are, and what they had before.
	cmp_ok($c->sql(1, 'SELECT max(id) FROM t'), '<', 4 * 2400, 'numbers stay small');
}

# ---- a small one is used up to the last number, whoever draws ----
{
	$c->sql(3, 'CREATE SEQUENCE few MAXVALUE 100');
	my @told = split /\n/, $c->sql(3, q{SELECT nextval('few') FROM generate_series(1, 60)});
	$c->settle;
	my $r = $c->try(1, q{SELECT nextval('few') FROM generate_series(1, 40)});
	ok($r->{ok}, 'a node gets all that another one has not used') or diag($r->{err});
	push @told, split /\n/, $r->{out} // '';
	is("@told", join(' ', 1 .. 100), 'each number once');
	is($c->try($_, q{SELECT nextval('few')})->{sqlstate}, '2200H', "then node $_ has no more") for $c->all;
}

# ---- of a larger one, what nodes have left when it ends is hardly anything ----
{
	$c->sql(3, q{CREATE SEQUENCE many MAXVALUE 2000; CREATE FUNCTION draw(up_to int) RETURNS int LANGUAGE plpgsql AS $$
		DECLARE n int := 0; BEGIN WHILE n < up_to LOOP PERFORM nextval('many'); n := n + 1; END LOOP; RETURN n;
		EXCEPTION WHEN sequence_generator_limit_exceeded THEN RETURN n; END $$});
	$c->settle;
	my $drawn = 0;
	$drawn += $c->sql($_->[0], "SELECT draw($_->[1])") for [ 2, 600 ], [ 3, 600 ], [ 1, 2000 ];
	# Two nodes that hold two blocks each, of less than 2000 / 256 numbers.
	cmp_ok($drawn, '>=', 2000 - 2 * 2 * 8, 'a sequence of 2,000 numbers ends when nearly all of them are drawn');
}

# ---- who draws seldom does not stay behind ----
{
	$c->sql(2, 'CREATE SEQUENCE seldom');
	$c->sql(2, q{SELECT max(nextval('seldom')) FROM generate_series(1, 3)});
	$c->settle;
	MgCluster::wait_for('a new block', sub {
			$c->sql(1, q{SELECT max(nextval('seldom')) FROM generate_series(1, 100)});
			return $c->sql(2, q{SELECT nextval('seldom')}) > 98 });
	cmp_ok($c->sql(2, q{SELECT nextval('seldom')}), '>', 100, 'a node that draws seldom gives up old numbers when others go on');
}

# ---- after a burst, quiet nodes draw in time order again ----
{
	local $ENV{PGOPTIONS} = '-c mgrepl.monotonic_sequences=off';	# test 451 has the ordered blocks
	$c->sql(1, q{CREATE SEQUENCE burst});
	my $start = Time::HiRes::time();
	$c->sql(1, q{SELECT max(nextval('burst')) FROM generate_series(1, 500)});
	$c->settle;

	# The pause is the input of this test.  It must exceed four allocations, however slow they were.
	my $pause = 0.06 + 4 * (Time::HiRes::time() - $start);
	my $other = $c->sql(2, q{SELECT nextval('burst')});
	$c->settle;
	my $own = $c->sql(1, "SELECT nextval('burst') FROM pg_sleep($pause)");
	cmp_ok($own, '>', $other, 'a node gives up what is left of its burst');
	is($c->sql(3, q{SELECT nextval('burst')}), $own + 1, '... and takes no new block');

	my $last = $c->sql(1, q{SELECT max(nextval('burst')) FROM generate_series(1, 100)});
	$c->settle;
	$c->sql(2, q{SELECT nextval('burst')});
	$c->settle;
	$own = $c->sql(1, "SELECT nextval('burst') FROM pg_sleep($pause)");
  SKIP:
	{
		skip 'the block may have expired', 1 if Time::HiRes::time() - $start > 10;
		is($own, $last + 1, 'a second burst within 10 seconds leaves no gap');
	}
}

# ---- setval() is for all nodes, at once ----
is($c->sql(2, q{SELECT setval('s', 1000000)}), 1000000, 'setval');
$c->settle;
is($c->sql($_, 'SELECT last_value FROM s'), 1000000, "node $_ says what was set") for 1 .. 3;
is($c->sql(2, q{SELECT nextval('s')}), 1000001, 'the node that has set it goes on behind it');
$c->settle;
cmp_ok($c->sql($_, q{SELECT nextval('s')}), '>', 1000001, "so does node $_") for 1, 3;

# ---- a reader of the sequence has its node give the block back, which loses against the setval() ----
{
	my $c = $c->main;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
	my $reader = $c->session(1);
	my $pid = $reader->pid;
	my $sequencer = $c->sql(1, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl sequencer' AND datname = current_database()});
	$c->sql(1, q{CREATE SEQUENCE raced CACHE 1000; SELECT nextval('raced')});
	$c->settle;
	$c->pause_appliers(1);
	$c->sql(2, q{SELECT setval('raced', 1000000)});
	$c->pause(1, 1);
	$reader->start('SELECT last_value FROM raced');
	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Extension'", 1);
	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $sequencer AND wait_event_type = 'Extension' AND xact_start IS NOT NULL", 1);
	kill 'STOP', $sequencer;
	$c->resume(1);
	eval { $c->settle };
	kill 'CONT', $sequencer;
	$reader->finish;
	$c->wait_synced(1);
	cmp_ok($c->sql(1, q{SELECT nextval('raced')}), '>', 1000000, 'the block that a setval() has ended does not come back');
	$reader->quit;
}

# ---- a setval() is done once, and not when nobody waits for it any more ----
{
	my $c = $c->main;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
	$c->sql(1, 'CREATE SEQUENCE once; CREATE TABLE slow (node int)');
	$c->settle;
	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO slow (node) VALUES (2)');	# node 1 comes to nothing behind this
	my $s = $c->session(1);
	$s->start(q{SELECT setval('once', 1000)});
	$c->wait_sql(2, 'SELECT last_value FROM once', 1000);
	my @told = $c->sql(2, q{SELECT nextval('once')});
	$c->sql(1, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'mgrepl sequencer'});
	$c->resume(1);
	my $r = $s->finish;
	ok($r->{ok} || $r->{sqlstate} eq '08007', 'the sequencer ends in the middle of a setval(): its client is told the truth') or diag($r->{err});
	push @told, map { $c->sql($_, q{SELECT nextval('once')}) } 1, 2, 3;
	my %seen = map { $_ => 1 } @told;
	is(scalar keys %seen, 4, 'the next one does not do it again') or diag("@told");

	my $other = $c->session(2);
	$other->run($_) for 'BEGIN', 'ALTER SEQUENCE once INCREMENT 1';
	$s->run(q{SET lock_timeout = '300ms'});
	like($s->run(q{SELECT setval('once', 5)})->{sqlstate}, qr/^(?:55P03|08007)$/, 'a setval() waits for another node no longer than lock_timeout');
	ok($other->run('COMMIT')->{ok}, 'the other node goes on');
	$c->settle;
	cmp_ok($c->sql($_, q{SELECT nextval('once')}), '>', 1000, "node $_: and it does not come later") for $c->all;
	$_->quit for $s, $other;
}

# ---- while a transaction of another node changes it, no node takes numbers ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# a transparent nextval() would wait for the transaction
	$c->sql(1, 'CREATE SCHEMA sc; CREATE SEQUENCE sc.free');
	$c->settle;
	$c->sql(2, q{SELECT nextval('sc.free')});
	for my $statement ('ALTER SEQUENCE sc.free INCREMENT 3', 'ALTER SCHEMA sc RENAME TO sc2')
	{
		my $s = $c->session(1);
		$s->run($_) for 'BEGIN', $statement;
		my $r = $c->try(2, q{SET mgrepl.ddl_wait_timeout = '100ms'; SELECT max(nextval('sc.free')) FROM generate_series(1, 200000)});
		is($r->{sqlstate}, '40001', "$statement: no new block meanwhile");
		ok($s->run('COMMIT')->{ok}, 'it is committed');
		$s->quit;
		$c->settle;
	}
	my @told = map { $c->sql($_, q{SELECT nextval('sc2.free')}) } 1, 2, 3, 2, 1;
	my %seen = map { $_ => 1 } @told;
	is(scalar keys %seen, 5, 'and no number comes twice behind it') or diag("@told");
}

# ---- in the order of time ----
{
	$c->sql(1, 'CREATE SEQUENCE bill CACHE 10; CREATE SCHEMA "old"; CREATE SEQUENCE old.bill');
	$c->settle;
	$c->sql($_, q{SELECT count(nextval('bill')) FROM generate_series(1, 100)}) for $c->all;	# each node has a block now
	$c->sql(2, q{ALTER DATABASE postgres SET mgrepl.ordered_sequences = 'public.bill'});
	$c->settle;
	my @told = map { $c->sql($_, q{SELECT nextval('bill')}) } 1, 2, 3, 3, 2, 1, 2, 3, 1;
	is("@told", join(' ', map { $told[0] + $_ } 0 .. 8), 'numbers of an ordered sequence rise with time, whichever node draws');
	my @s = map { $c->session($_) } 1, 1, 2, 3;
	$_->start(q{SELECT nextval('bill') FROM generate_series(1, 50)}) for @s;
	my @drawn = map { [ split /\n/, $_->finish->{out} ] } @s;
	is((scalar grep { my $of = $_; grep { $of->[$_] <= $of->[ $_ - 1 ] } 1 .. 49 } @drawn), 0, 'also for sessions that draw at once');
	my %seen = map { $_ => 1 } map { @$_ } @drawn;
	is(scalar keys %seen, 200, 'and none comes twice');
	$_->quit for @s;
	is($c->try(1, q{SET mgrepl.ordered_sequences = 'a b'})->{sqlstate}, '22023', 'what is no list of names is refused');
	$c->sql(1, 'ALTER DATABASE postgres RESET mgrepl.ordered_sequences');
}

# ---- a dump that is loaded ----
{
	my $node = $c->node(2);
	my ($dump, $out, $err) = ('', '', '');
	IPC::Run::run([ 'pg_dump', '-h', $node->host, '-p', $node->port, '-t', 't', '-t', 's', 'postgres' ], '>', \$dump);
	$c->sql(3, 'DROP TABLE t; DROP SEQUENCE s');
	IPC::Run::run([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-h', $c->node(3)->host, '-p', $c->node(3)->port, 'postgres' ], '<', \$dump, '>', \$out, '2>', \$err);
	is($err, '', 'a dump is loaded');
	$c->settle;
	ok($c->try($_, "INSERT INTO t (node) VALUES ($_)")->{ok}, "node $_ goes on behind what was loaded") for $c->all;
	$c->settle;
	is($c->sql(1, 'SELECT count(*), count(DISTINCT g) FROM t'), '2403|2403', 'and so do identity columns');
	cmp_ok($c->sql($_, q{SELECT nextval('s')}), '>', 1000001, "and sequences on node $_") for $c->all;
}

# ---- libraries that are loaded with the server ----
{
	$c->sql(1, 'CREATE SEQUENCE in_c; CREATE TABLE gone_in_c (id int PRIMARY KEY); INSERT INTO gone_in_c VALUES (1), (2)');
	$c->settle;
	my %seen = map { $_ => 1 } map { split /\n/, $c->sql($_, q{SELECT draw_in_c('in_c') FROM generate_series(1, 3)}) } $c->all;
	is(scalar keys %seen, 9, 'nor does C code draw a number on two nodes');
	$c->sql(2, q{SELECT delete_in_c('gone_in_c', ctid) FROM gone_in_c WHERE id = 1});
	$c->settle;
	is($c->sql($_, 'SELECT string_agg(id::text, $$ $$) FROM gone_in_c'), '2', "what it deletes is gone on node $_") for $c->all;
	ok($c->try(1, $_)->{ok}, "each statement is heard once: $_") for 'CREATE INDEX CONCURRENTLY c ON gone_in_c (id)', 'REINDEX INDEX CONCURRENTLY c', 'DROP INDEX CONCURRENTLY c';
}

# ---- a number that was told never comes again ----
{
	# Whether node 3 has values of "s" left depends on timing.  CACHE gives it a block for certain.
	$c->sql(3, q{CREATE SEQUENCE unshared CACHE 100});
	$c->sql(3, q{SELECT nextval('unshared')});
	my @told = map { split /\n/, $c->sql($_, q{SELECT nextval('s') FROM generate_series(1, 400)}) } $c->all;
	$c->pause($_, 1) for 1, 2;
	my $alone = $c->session(3);
	$c->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
	is($alone->run(q{SELECT nextval('unshared')})->{out}, 2, 'without a majority a node uses up what it has');
	my $r = $alone->run(q{SELECT nextval('s')});
	push @told, $r->{out} if $r->{ok};
	$r = $alone->run(q{SELECT count(nextval('s')) FROM generate_series(1, 200000)});
	is($r->{sqlstate}, '57P03', 'and then has no more');
	$alone->quit;
	$c->resume($_) for 1, 2;
	$c->wait_synced($_) for $c->all;
	$c->node(1)->stop('immediate');
	$c->node(1)->start;
	$c->node(2)->restart;
	$c->wait_synced($_) for $c->all;
	push @told, map { $c->sql($_, q{SELECT nextval('s')}) } 1, 2, 3, 1, 2, 3;
	my %seen;
	$seen{$_}++ for @told;
	is((scalar grep { $_ > 1 } values %seen), 0, 'no number comes twice after a crash, a restart and a lost majority') or diag("@told");
}

# ---- "move it on, never back" ----
$c->sql(1, q{CREATE SEQUENCE moved; SELECT setval('moved', 1)});
$c->sql(1, q{SELECT count(nextval('moved')) FROM generate_series(1, 200)});
$c->settle;
my $highest = $c->sql(2, q{SELECT max(nextval('moved')) FROM generate_series(1, 5000)});
$c->sql(1, q{SELECT setval('moved', greatest(nextval('moved'), 100))});
$c->settle;
cmp_ok($c->sql(3, q{SELECT nextval('moved')}), '>', $highest, 'setval() to what was just drawn takes back no number of another node');
$c->sql(1, q{SELECT count(nextval('moved')) FROM generate_series(1, 200)});
$c->settle;
$highest = $c->sql(2, q{SELECT max(nextval('moved')) FROM generate_series(1, 5000)});
$c->sql(1, q{SELECT setval('moved', nextval('moved') - 1)});
$c->settle;
cmp_ok($c->sql(3, q{SELECT nextval('moved')}), '>', $highest, 'nor does one that gives that number back');
is($c->sql(3, q{SELECT setval('moved', nextval('moved') - 1) + 1 = nextval('moved')}), 't', 'a node that draws alone gets it again');
is($c->sql(3, q{SELECT count(nextval('moved')) > 0 FROM generate_series(1, 200); SELECT setval('moved', nextval('moved') + 5) + 1 = nextval('moved')}), "t\nt", 'a node that draws alone goes on behind the value');

# ---- a new sequence, and a statement of its transaction that meets its position ----
$c->sql(1, q{BEGIN; CREATE TABLE narrowed (id bigint GENERATED BY DEFAULT AS IDENTITY (START 5000000000)); SELECT setval('narrowed_id_seq', 5);
	ALTER TABLE narrowed ALTER id SET START 1; ALTER TABLE narrowed ALTER id TYPE int; COMMIT});
$c->sql(1, 'SET mgrepl.mode = optimistic; BEGIN; CREATE TABLE loosened (id serial PRIMARY KEY); INSERT INTO loosened SELECT FROM generate_series(1, 5); ALTER TABLE loosened SET UNLOGGED; COMMIT');
$c->settle;
is($c->sql(2, "INSERT INTO $_ DEFAULT VALUES RETURNING id"), 6, "another node goes on behind the numbers of $_") for qw(narrowed loosened);

# ---- a rule carries the default of an identity column to another table ----
$c->sql(1, q{CREATE TABLE carried (id int); CREATE FUNCTION carry(int) RETURNS void LANGUAGE sql AS 'INSERT INTO carried VALUES ($1)';
	CREATE TABLE ruled (id int GENERATED BY DEFAULT AS IDENTITY, v int); CREATE RULE r AS ON INSERT TO ruled DO INSTEAD INSERT INTO carried VALUES (NEW.id);
	CREATE TABLE ruled_too (id int GENERATED BY DEFAULT AS IDENTITY (START 1000000), v int); CREATE RULE r AS ON INSERT TO ruled_too DO INSTEAD SELECT carry(NEW.id)});
$c->settle;
$c->sql($_, 'INSERT INTO ruled (v) VALUES (1), (2); WITH w AS (INSERT INTO ruled (v) VALUES (3)) SELECT; INSERT INTO ruled_too (v) VALUES (4)') for 1, 2;
$c->settle;
is($c->sql(1, 'SELECT count(*), count(DISTINCT id) FROM carried'), '8|8', 'no number that the action of a rule draws comes on two nodes');

# ---- a node that has not heard of its new name yet ----
$c = $c->main;
local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
$c->sql(1, 'CREATE SCHEMA before; CREATE TABLE before.t (id serial PRIMARY KEY, node int)');
$c->one_behind_the_other(2, 'ALTER SCHEMA before RENAME TO behind', 'INSERT INTO behind.t (node) VALUES (1)');
ok($c->try(2, 'INSERT INTO behind.t (node) VALUES (2)')->{ok}, 'no number comes twice behind a renamed schema');
$c->same_content('the main database');
done_testing();
