# move_shard and rebalance: concurrent changes, locks, older snapshots, and crashes.

use strict;
use warnings;

use List::Util qw(max sum);
use MgBank;
use MgCluster;
use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, calm => 1);
my $q   = $rig->query;

# Schema "plain" gets the same changes as the sharded tables, and holds the expected rows.
sub both { my ($sql) = @_; return "SET search_path = plain; $sql; RESET search_path; $sql"; }

my @tables = ('owner', '"Item %s\'"', 'history');
my $item   = $tables[1];
$q->sql(1, 'CREATE SCHEMA plain;' . both(qq{
	CREATE TABLE country (code int PRIMARY KEY);
	CREATE TABLE owner (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (2 * n) STORED);
	CREATE TABLE $item (k int, id int, place int, s text, PRIMARY KEY (k, id), UNIQUE (k, place));
	CREATE TABLE history (owner int, country int, old json, t timestamptz, r float8)}));
$q->sql(1, qq{
	SELECT mgrepl.reference_table('country');
	SELECT mgrepl.shard_table('owner', 'id', shards => 2);
	SELECT mgrepl.shard_table(\$\$$item\$\$, 'k', colocate_with => 'owner');
	SELECT mgrepl.shard_table('history', 'owner', colocate_with => 'owner');} . both(qq{
	ALTER TABLE $item ADD CONSTRAINT i FOREIGN KEY (k) REFERENCES owner ON DELETE CASCADE;
	ALTER TABLE history ADD CONSTRAINT h FOREIGN KEY (country) REFERENCES country ON UPDATE CASCADE;
	INSERT INTO country VALUES (1);
	INSERT INTO owner SELECT g, 0 FROM generate_series(1, 40) g;
	INSERT INTO $item SELECT id, g, g, repeat('"''\\,', 6000) FROM owner, generate_series(1, 2) g;
	INSERT INTO history SELECT nullif(id, 1), 1, '{"a":  1}', '2020-01-02', 1 / 3::float8
	FROM owner, generate_series(1, 2)}));

# The copy must take several steps.
$q->sql(1, 'CREATE OR REPLACE FUNCTION mgrepl.move_copy_bytes(source text, target text) RETURNS bigint RETURN 1000000');

sub home  { return $q->sql(1, 'SELECT DISTINCT group_name FROM mgrepl.shards WHERE shard = 0'); }
sub other { return home() eq 'a' ? 'b' : 'a'; }
sub call  { my ($group) = @_; return "CALL mgrepl.move_shard('owner', 0, '$group')"; }

sub content
{
	my ($schema) = @_;
	return $q->sql(1, join ';',
		map { "SELECT count(*), sum(hashtext((x.*)::text)) FROM $schema.$_ x" } @tables);
}

sub objects
{
	return sum map { $_->sql(1, 'SELECT count(*) FROM (SELECT relowner FROM pg_class UNION ALL '
			  . "SELECT proowner FROM pg_proc) x WHERE relowner = '$MgGroups::role'::regrole") } $rig->groups;
}
my $objects = objects();

sub ends_in
{
	my ($group, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$rig->wait_resolved;
	return is_deeply([ home(), content('public'), objects(), $q->sql(1, 'TABLE mgrepl.moves') ],
		[ $group, content('plain'), $objects, '' ], $name);
}

$q->refuses(1, call('x'), '42704', qr/group "x"/, 'an unknown group is refused');
$q->refuses(1, q{CALL mgrepl.move_shard('owner', 2, 'a')}, '42704', qr/no shard/, '... and shard');
$q->refuses(1, q{CALL mgrepl.rebalance('x')}, '22023', qr/cannot drain/, '... and group to drain');
is($q->try(1, 'BEGIN;' . call(other()))->{sqlstate}, '2D000', '... and a transaction block');
is($q->try(1, 'SET ROLE pg_monitor;' . call('a'))->{sqlstate}, '42501', '... and an ordinary role');

# ---- changes between the steps ----

my $mover = $q->session(1);

# Unlike the worker, this test does not repeat a step that a busy machine has delayed.
my $step = q{SELECT mgrepl.move_step(id, false)
	FROM mgrepl_groups.moves, set_config('mgrepl.max_move_pause', '1h', true)};

sub run
{
	my ($sql) = @_;
	my $r = $mover->run($sql);
	return $r->{ok} ? $r->{out} : BAIL_OUT("$sql: $r->{err}");
}

sub phase { return run('SELECT phase FROM mgrepl.moves'); }

sub run_until
{
	my ($phase) = @_;
	return MgCluster::wait_for("phase '$phase'", sub { run($step); phase() eq $phase });
}

sub begin_move
{
	my $to = other();
	run("SELECT mgrepl.move_begin('owner', 0, '$to')");
	return $to;
}

my $round = 0;

sub change
{
	$round++;
	$q->sql(1, both(qq{
		UPDATE owner SET n = n + 1;
		INSERT INTO owner SELECT 100 * $round + g, 0 FROM generate_series(1, 6) g;
		INSERT INTO $item SELECT id, 1, 1 FROM owner WHERE id > 100 * $round;
		DELETE FROM owner WHERE id BETWEEN 100 AND 100 * $round;
		INSERT INTO history (owner, r) SELECT g / 2, $round FROM generate_series(1, 12) g;
		DELETE FROM history WHERE r = $round - 2}));
	return;
}

my $older = $q->session(1);
$older->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
my $to = begin_move();
for my $phase ('copy', 'copy', 'catch up', 'switch')
{
	run_until($phase);
	change();
}
is(run('SELECT target, rows_copied > 50, backlog FROM mgrepl.moves'), "$to|t|0", 'progress is shown');
$q->refuses(1, $_, '55006', qr/being moved/, "refused during a move: $_")
  for 'TRUNCATE history', 'ALTER TABLE owner ADD x int', 'DROP TABLE history',
  'ALTER TABLE history RENAME TO x', q{SELECT mgrepl.unshard_table('history')};
run_until('');
ends_in($to, 'colocated shards move with all concurrent changes');
is($older->run('SELECT count(*) FROM owner')->{sqlstate}, '40001', 'an older snapshot gets 40001');
$older->run('ROLLBACK');
is($q->try(1, "INSERT INTO $item VALUES (-$_, 1)")->{sqlstate}, '23503', 'foreign keys still hold')
  for 1 .. 4;

$to = begin_move();
run_until('catch up');
for my $sql ("UPDATE $item SET place = -place; UPDATE $item SET place = 3 + place",
	'UPDATE country SET code = 2', 'UPDATE history SET r = -1 WHERE owner IS NULL')
{
	$q->sql(1, both($sql) . q{; UPDATE mgrepl_groups.moves SET phase = 'catch up'});
	run_until('switch');
}
run_until('');
ends_in($to, 'swapped unique values, cascades from a reference table, and null keys');

# The outer statement takes its snapshot in the target before the move, and reads the shard after it.
$q->sql(1, call('a') . q{;
	CREATE TABLE unrelated (id int);
	INSERT INTO unrelated SELECT generate_series(1, 20);
	SELECT mgrepl.shard_table('unrelated', 'id', shards => 3);
	CREATE FUNCTION owners() RETURNS bigint STABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN (SELECT count(*) FROM owner); END'});
run('SELECT pg_advisory_lock(1)');
$older->start('SELECT CASE WHEN count(*) > 0 THEN owners() END FROM unrelated');
$q->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}, 1);
run(call('b') . '; SELECT pg_advisory_unlock(1)');
is($older->finish->{sqlstate}, '40001', 'an older snapshot at READ COMMITTED gets 40001');
$q->sql(1, 'DROP TABLE unrelated');

# ---- a long transaction, under load ----

my $load = MgBank->new($q);
$load->start(write => 0.02, sub { ('', both("UPDATE owner SET n = n + 1 WHERE id = $_[0] % 40")) });
$older->run('BEGIN; SELECT count(*) FROM history');
$mover->start(call($to = other()));
$q->wait_sql(1, 'SELECT retries >= 3 AND rows_copied > 0 FROM mgrepl.moves');
$load->wait_more(write => 5);
isnt(home(), $to, 'the switch waits for a long transaction, and writers continue');
ok($older->run('COMMIT')->{ok}, '... which commits');
is($mover->finish->{err}, '', '... and then the move ends');
$older->quit;
$q->sql(1, q{CALL mgrepl.rebalance(drain => 'b')});
is($q->sql(1, 'SELECT DISTINCT group_name FROM mgrepl.shards'), 'a', 'rebalance drains a group');
$q->sql(1, 'CALL mgrepl.rebalance()');
is($q->sql(1, 'SELECT count(*) FROM mgrepl.shards GROUP BY group_name'), "3\n3", '... and fills it');
$load->stop;
is($load->errors('write'), '', 'no writer failed');
my $longest = max map { $_->{seconds} } $load->succeeded('write');
cmp_ok($longest, '<', MgCluster::limit_s(1), "... or waited long ($longest s)");
ends_in('a', '... and no write is lost');

# ---- a crash in each step, just before its commit ----

sub crash
{
	my (@clusters) = @_;
	$_->kill_node(1)   for @clusters;
	$_->start_node(1)  for @clusters;
	$_->wait_synced(1) for @clusters;
	$mover->{psql}{run}->kill_kill;
	$mover = $q->session(1);
	return;
}

my ($steps, $remaining, %crashed) = (0, 1);
while ($remaining)
{
	$to = begin_move();
	run($step) for 1 .. $steps++;
	change();
	my $phase = phase();
	$crashed{$phase} = 1;
	run("BEGIN; $step");
	$remaining = phase();
	crash($q, $rig->group($steps % 2 ? $to : $to =~ tr/ab/ba/r));
	is(content('public'), content('plain'), "crash in step $steps, $phase: no row is lost");
	change();
	run(call($to));
	ends_in($to, '... and the move can be repeated');
}
ok($crashed{$_}, "a crash occurred in phase $_") for 'prepare', 'copy', 'catch up', 'switch', 'clean up';

$to = begin_move();
run_until('catch up');
run('BEGIN;' . $step =~ s/false/true/r);
crash($rig->clusters);
run(q{UPDATE mgrepl_groups.moves SET updated = updated - interval '1 hour'});
$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.moves', 0);
ends_in($to =~ tr/ab/ba/r, 'an abandoned move is undone automatically, also after a crash in the undo');

# ---- cyclic foreign keys ----

$q->sql(1, both(qq{
	ALTER TABLE owner ADD favorite int;
	UPDATE owner SET favorite = 1;
	ALTER TABLE owner ADD CONSTRAINT o FOREIGN KEY (id, favorite) REFERENCES $item;
	ALTER TABLE $item ADD parent int;
	UPDATE $item SET parent = 3 - id WHERE k < 100;
	ALTER TABLE $item ADD CONSTRAINT p FOREIGN KEY (k, parent) REFERENCES $item}));
for (1, 2)
{
	run(call($to = other()));
	ends_in($to, 'tables that reference each other and themselves move');
}
$mover->quit;

done_testing();
