# A single statement requests no row lock unless it meets a conflict, and nobody can tell.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/WARNING:  fired/);

my $c = MgCluster->new(mode => 'transparent', main => 'postgres', calm => 1, fixed_leader => 1);
my $leader = $c->leader(1);
my ($here, $there) = grep { $_ != $leader } $c->all;
my ($single, $holder, $watcher) = map { $c->session($_) } $here, $there, $there;
my $n = 0;

# A conflict makes its rows or its table lock first for a while, so each case has new tables.
sub new_tables
{
	my ($more) = @_;

	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	$n++;
	$c->sql($leader, qq{BEGIN; CREATE SCHEMA s$n; SET search_path = s$n;
		CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, v int);
		INSERT INTO t SELECT g, g, 0 FROM generate_series(1, 200) g;
		CREATE TABLE child (id serial PRIMARY KEY, code int REFERENCES t (code) ON DELETE CASCADE);
		@{[ $more // '' ]}; COMMIT});
	must($_, "SET search_path = front, s$n") for $single, $holder;
	return "s$n";
}

sub increase
{
	my ($counter, $work) = @_;
	my $before = $c->status($here, $counter);

	$work->();
	return $c->status($here, $counter) - $before;
}

sub start_bench
{
	my ($node, $script, @options) = @_;
	my $file = PostgreSQL::Test::Utils::tempdir() . '/script';

	append_to_file($file, $script);
	return $c->pgbench_start($node, '-f', $file, @options);
}

sub bench_waits
{
	MgCluster::wait_for('a lock wait', sub { must($watcher, 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted') });
	return;
}

sub meets
{
	my ($held, $sql, $expected, $name, $more) = @_;

	new_tables($more);
	must($holder, "BEGIN; $held");
	ok(start_waiting($watcher, $single, $sql), "$name: waits");
	is(outcome($holder->run('COMMIT')), '', "$name: the holder commits");
	my $r = $single->finish;
	ok(outcome($r) eq $expected, "$name: the result of one server") or diag(substr "$r->{err} $r->{out}", 0, 300);
	return $r;
}

my $r;

# These come before any conflict, whose keys could share a hash slot with theirs.
must($holder, 'SELECT pg_advisory_xact_lock(1)');    # waits until the lock service is ready
for my $protocol (qw(simple extended prepared))
{
	my $s = new_tables();
	my $script = qq{\\set id random(1, 200)
		UPDATE $s.t SET v = v + 1 WHERE id = :id;
		INSERT INTO $s.child (code) VALUES (:id);};

	is(increase(lock_requests => sub { $r = MgCluster::pgbench_finish(start_bench($here, $script, "-M$protocol", '-t10')) }),
		0, "$protocol: no lock request");
	is($r->{done}, 10, "$protocol: all commit");
}

my $update = 'UPDATE t SET v = v + 1 WHERE id = 1';

meets($update, "$update RETURNING v", 2, 'UPDATE');
meets('DELETE FROM t WHERE id = 1', 'INSERT INTO t VALUES (1, 1, 7) RETURNING v', 7, 'a duplicate that goes');
meets('INSERT INTO t VALUES (0, 0, 0)', 'INSERT INTO t VALUES (0, 0, 0)', '23505', 'a duplicate that comes');
meets('SELECT FROM t WHERE id = 1 FOR UPDATE', 'INSERT INTO child (code) VALUES (1) RETURNING id', 1,
	'a serial key and a foreign key');
meets($update, 'INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET v = 9 WHERE t.v = 1 RETURNING v', 9,
	'an attempt that only locks');
meets('UPDATE t SET v = 1 WHERE id = 150', 'UPDATE t SET v = v + 1 WHERE id - id = 0', '', 'more rows than planned');
must($single, "SET work_mem = '64kB'");
meets($update, "$update RETURNING repeat(v::text, 70000)", '2' x 70000, 'a long answer');
$r = meets($update, 'DELETE FROM t WHERE id = 1', '', 'a trigger in a cascade', q{
	CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE WARNING ''fired''; RETURN NULL; END';
	CREATE TRIGGER tell BEFORE DELETE ON child EXECUTE FUNCTION tell()});
is(scalar(() = $r->{err} =~ /fired/g), 1, 'the trigger fires once');

# ---- sequence values of a repeated attempt ----

# Returns the id of a row whose first attempt was refused.  $between runs before the second attempt draws it.
sub repeated_id
{
	my ($between) = @_;
	my $schema = new_tables('CREATE TABLE gate (id int PRIMARY KEY, n int); CREATE SEQUENCE ids; INSERT INTO gate VALUES (1, 0)');

	must($holder, 'BEGIN; SELECT FROM gate FOR UPDATE');
	ok(start_waiting($watcher, $single, q{UPDATE gate SET n = 0 WHERE id = 1 RETURNING nextval('ids')}), 'the second attempt waits');
	must($watcher, "SET search_path = $schema; $between");
	$c->settle;
	must($holder, 'COMMIT');
	return outcome($single->finish);
}

is(repeated_id('SELECT 1'),                         1,  'a repeated attempt keeps its value');
is(repeated_id('CREATE TABLE unrelated (id int)'),  1,  '... also after unrelated DDL');
is(repeated_id(q{SELECT setval('ids', 50)}),        51, '... but not after setval()');
is(repeated_id(q{SELECT nextval('ids')}),           3,  '... or after a later value');

# ---- user functions ----

# A function that queries and catches would also catch the error with which an attempt gives up.
new_tables(q{CREATE FUNCTION safe(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	'BEGIN RETURN (SELECT n); EXCEPTION WHEN OTHERS THEN RETURN NULL; END'; CREATE INDEX ON t (safe(v))});
is(increase(shortcut_unlocked_statement => sub { must($single, 'INSERT INTO t VALUES (0, 0, 42)') }), 0,
	"a user's function in an index rules out the attempt");
is(must($holder, 'SET enable_seqscan = off; SELECT id FROM t WHERE safe(v) = 42; RESET enable_seqscan'), 0,
	'... and the index finds the row');

# ---- DDL and protocols ----

# A second attempt would queue behind the DDL, and return one more column.
new_tables();
my $local = $c->session($here);
must($local, "BEGIN; DELETE FROM s$n.t WHERE id = 1");
$single->start("$update RETURNING *");
$c->wait_sql($here, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1);
ok(start_waiting($watcher, $holder, 'ALTER TABLE t ADD w int'), 'DDL waits for both writers');
must($local, 'COMMIT');
is(outcome($_->finish), '', 'RETURNING * beside ADD COLUMN gives no error') for $single, $holder;
$local->quit;

for my $script ("%s;\n", "\\startpipeline\n%s;\nSELECT 1;\n\\endpipeline\n")
{
	my $s = new_tables();

	must($holder, "BEGIN; $update");
	my $run = start_bench($here, sprintf($script, "UPDATE $s.t SET v = v + 1 WHERE id = 1"), '-Mprepared', '-t1');
	bench_waits();
	must($holder, 'COMMIT');
	is(MgCluster::pgbench_finish($run)->{done}, 1, 'the extended protocol waits, with or without a pipeline');
}

# A known statement by key runs while its node lags, and still acts on current data.
sub lags
{
	my ($missed, $sql, $expected, $name, $more) = @_;

	# Only an unlocked run makes the text known, and recent conflicts can prevent one for a while.
	MgCluster::wait_for("$name: an unlocked run", sub {
		new_tables($more);
		return increase(shortcut_unlocked_statement => sub { must($single, $sql) });
	});
	$c->settle;
	$c->pause_appliers($here);
	must($holder, $missed);
	my $before = $c->status($here, 'local_retries');
	$single->start($sql);
	MgCluster::wait_for("$name: a stale attempt", sub { $single->finished || $c->status($here, 'local_retries') > $before });
	$c->resume($here);
	is(outcome($single->finish), $expected, $name);
	return;
}

lags($update, "$update RETURNING v", 3, 'a stale row');
lags('INSERT INTO t VALUES (1, 1, 5)', 'DELETE FROM t WHERE id = 1 RETURNING v', 5, 'a missing row');
lags('UPDATE t SET v = 0 WHERE id = 1', "$update RETURNING v", 1, 'an error on a stale row', 'ALTER TABLE t ADD CHECK (v < 2)');
lags('BEGIN; CREATE SCHEMA front; CREATE TABLE front.t AS SELECT 1 AS id, 40 AS v; COMMIT',
	"$update RETURNING v", 41, 'a name that now means another table');
must($holder, 'DROP SCHEMA front CASCADE');

my $s = new_tables();
my @runs = map { start_bench($_, "UPDATE $s.t SET v = v + 1 WHERE id = 1", '-Mprepared', '-c2', '-t30') } $c->all;
MgCluster::pgbench_finish($_) for @runs;
is(must($single, 'SELECT v FROM t WHERE id = 1'), 180, 'a hot row gives no error');

new_tables();
must($holder, "BEGIN; $update");
$c->node($leader)->stop;
ok(start_waiting($watcher, $single, "$update RETURNING v"), 'a new leader knows the holder');
must($holder, 'COMMIT');
is(outcome($single->finish), 2, 'and both commit');

$_->quit for $single, $holder, $watcher;
done_testing();
