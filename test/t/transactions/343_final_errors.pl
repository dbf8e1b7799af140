# No exception handler can cancel an error that only a cluster raises, or the abort of its
# transaction.  The errors of one server stay catchable.

use strict;
use warnings;

use Cwd qw(abs_path);
use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/index "own"/);

# Languages such as PL/Python run a handler without a check for interrupts, as this function does.
my $tmp = abs_path($PostgreSQL::Test::Utils::tmp_check);
append_to_file("$tmp/persist.c", <<'C');
#include "postgres.h"
#include "access/xact.h"
#include "executor/spi.h"
#include "utils/builtins.h"
#include "utils/resowner.h"

PG_MODULE_MAGIC;

/* Runs a query until it succeeds, at most so many times. */
PG_FUNCTION_INFO_V1(persist);
Datum
persist(PG_FUNCTION_ARGS)
{
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(0));
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool done = false;

	for (int left = PG_GETARG_INT32(1); left > 0 && !done; left--)
	{
		BeginInternalSubTransaction(NULL);
		PG_TRY();
		{
			SPI_connect();
			SPI_execute(sql, false, 0);
			SPI_finish();
			ReleaseCurrentSubTransaction();
			done = true;
		}
		PG_CATCH();
		{
			FlushErrorState();
			RollbackAndReleaseCurrentSubTransaction();
			pg_usleep(10000);
		}
		PG_END_TRY();
		MemoryContextSwitchTo(context);
		CurrentResourceOwner = owner;
	}
	PG_RETURN_BOOL(done);
}
C
my @include = map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @include, '-o', "$tmp/persist.so", "$tmp/persist.c");

my $c = MgCluster->new(mode => 'transparent', nodes => 2, conf => "mgrepl.max_ws_size = 1MB\n", setup => <<"SQL");
CREATE TABLE t (id int PRIMARY KEY, n int);
INSERT INTO t VALUES (1, 0);
CREATE TABLE wide (id int PRIMARY KEY, body text);
CREATE FUNCTION persist(text, int) RETURNS bool LANGUAGE c AS '$tmp/persist';
CREATE FUNCTION safe(query text) RETURNS text LANGUAGE plpgsql AS \$\$ BEGIN
	EXECUTE query; RETURN 'done';
	EXCEPTION WHEN OTHERS OR query_canceled THEN RAISE NOTICE 'handler'; RETURN SQLSTATE; END \$\$;
CREATE FUNCTION stubborn(query text) RETURNS text LANGUAGE plpgsql AS \$\$ BEGIN
	LOOP BEGIN
		LOOP BEGIN EXECUTE query; RETURN 'done'; EXCEPTION WHEN OTHERS OR query_canceled THEN END; END LOOP;
	EXCEPTION WHEN OTHERS OR query_canceled THEN END; END LOOP; END \$\$;
CREATE FUNCTION folded(query text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.safe(query); END';
CREATE TABLE later (query text);
CREATE FUNCTION run_later() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM safe(new.query); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER later AFTER INSERT ON later INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION run_later();
SQL
my ($s, $gate, $other) = map { $c->session($_) } 2, 2, 1;

# Each way to catch the error of a query, and what the statement returns if the query succeeds
my %catchers = (
	'a handler'                       => [ 'SELECT safe($q$%s$q$)',                     'done' ],
	'nested handlers that retry'      => [ 'SELECT stubborn($q$%s$q$)',                 'done' ],
	'a handler that the planner runs' => [ 'SELECT folded($q$%s$q$)',                   'done' ],
	'a handler in a utility command'  => [ 'COPY (SELECT safe($q$%s$q$)) TO STDOUT',    'done' ],
	'a handler in a deferred trigger' => [ 'INSERT INTO later VALUES ($q$%s$q$)',       '' ],
	'a handler in another language'   => [ 'SELECT persist($q$%s$q$, 3)',               't' ],
	'DDL that calls a handler'        => [ 'CREATE TABLE made AS SELECT safe($q$%s$q$)', '' ]);

# ---- a limit of mgrepl ----

my $too_large = q{INSERT INTO wide SELECT g, md5(g::text) FROM generate_series(1, 40000) g};
for my $name (sort keys %catchers)
{
	my $r = $s->run(sprintf $catchers{$name}[0], $too_large);

	is(outcome($r), '54000', "$name does not hide a limit of mgrepl");
	unlike($r->{err}, qr/NOTICE/, '... and does not run');
}
like($s->run("SELECT safe('@{[ $too_large ]}')")->{err}, qr/writeset is larger.*\nHINT:/, 'the client gets the original error');

must($s, 'BEGIN; UPDATE t SET n = 1; SAVEPOINT p');
is(outcome($s->run("SELECT safe('$too_large')")), '54000', 'the error ends a statement in a block');
is(must($s, 'ROLLBACK TO p; SELECT safe($$SELECT 1 / 0$$); COMMIT; SELECT n FROM t'), "22012\n1",
	'the client can roll back to a savepoint, and handlers work again');

my $endless = $c->try(2, "SELECT persist('$too_large', 1000000)");
like($endless->{err}, qr/FATAL:.*writeset is larger.*kept catching/s, 'a handler that never stops loses its connection');

# ---- the errors of one server ----

must($other, 'BEGIN; UPDATE t SET n = 0');
is(must($s, q{SELECT safe('SELECT FROM t FOR UPDATE NOWAIT')}), '55P03', "another node's lock gives a catchable error");
is(must($s, q{SET lock_timeout = 20; SELECT safe('DELETE FROM t'); RESET lock_timeout}), '55P03', 'so does a lock timeout');
must($other, 'COMMIT');
is(must($s, q{SELECT safe('INSERT INTO t VALUES (1)')}), '23505', 'and a duplicate key');

# ---- an applier ----

# An applier evaluates an index that only its node has, and refuses a function's write there.
must($other, q{CREATE TABLE log (line text); CREATE TABLE indexed (id int PRIMARY KEY)});
must($s, q{SET mgrepl.replicate = off; CREATE INDEX own ON indexed (folded('INSERT INTO public.log VALUES (' || id || ')'));
	RESET mgrepl.replicate});
must($other, 'INSERT INTO indexed VALUES (1)');
$c->settle;
is(must($s, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'own'::regclass}), 'f',
	"an applier invalidates the index instead of storing a handler's result");
must($s, 'SET mgrepl.replicate = off; DROP INDEX own; RESET mgrepl.replicate');

# ---- an abort ----

# Starts a statement that changes the row and then waits, until another node has aborted it.
sub aborted
{
	my ($sql) = @_;

	must($gate, 'SELECT pg_advisory_lock(1)');
	$s->start(sprintf $sql, 'UPDATE t SET n = n + 1; SELECT pg_advisory_xact_lock_shared(1)');
	$c->wait_sql(2, q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}, 1);
	must($other, 'UPDATE t SET n = 10');
	$c->settle;
	must($gate, 'SELECT pg_advisory_unlock(1)');
	return $s->finish;
}

must($_, 'SET mgrepl.mode = optimistic') for $s, $gate;
for my $name ('a handler', 'nested handlers that retry')
{
	my ($sql, $result) = @{ $catchers{$name} };

	must($s, 'BEGIN');
	is(outcome(aborted($sql)), '40001', "$name: an abort ends the statement in a block");
	must($s, 'ROLLBACK');
	my $r = aborted($sql);
	is(outcome($r) . " $r->{err}" . must($s, 'SELECT n FROM t'), "$result 11", "$name: a single statement is repeated");
}
must($s, 'RESET mgrepl.mode');

# ---- a node without a majority ----

$_->quit for $gate, $other;
$c->kill_node(1);
$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
for my $name (grep { !/DDL|trigger/ } sort keys %catchers)
{
	is(outcome($s->run(sprintf $catchers{$name}[0], 'TABLE t')), '57P03', "$name does not hide that the node cannot read");
}
$s->quit;
$c->start_node(1);
$c->wait_synced;
done_testing();
