# The batches of moves and conversions: their format, their size, and their checks of foreign keys.

use strict;
use warnings;

use MgCluster;
use MgGroups;
use Test::More;

my $rig    = MgGroups->new(groups => 2, calm => 1);
my $q      = $rig->query;
my $target = $rig->group('b');

# ---- each value of a foreign key is checked once ----

$target->sql(1, q{
	CREATE TABLE parent (a int, b text, PRIMARY KEY (a, b));
	CREATE TABLE other (a int PRIMARY KEY);
	CREATE TABLE child (id int PRIMARY KEY, a int REFERENCES other, b text,
		FOREIGN KEY (a, b) REFERENCES parent MATCH FULL);
	INSERT INTO parent VALUES (1, 'x'), (2, 'x'), (3, 'x'), (1, repeat('y', 200));
	INSERT INTO other VALUES (1), (2);
	CREATE FUNCTION run_argument() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN EXECUTE TG_ARGV[0]; RETURN NULL; END'});

sub with_checks_once
{
	my ($sql) = @_;
	return $target->try(1, "BEGIN; SET LOCAL mgrepl.check_keys_once = on; $sql; ROLLBACK");
}

sub trigger_sql
{
	my ($name, $sql) = @_;
	return qq{CREATE TRIGGER "$name" AFTER INSERT ON child FOR EACH ROW WHEN (NEW.id = 1)
		EXECUTE FUNCTION run_argument('$sql')};
}

my $scans = with_checks_once(q{
	INSERT INTO child SELECT g, g % 2 + 1, 'x' FROM generate_series(1, 100) g;
	SELECT seq_scan + idx_scan FROM pg_stat_xact_user_tables WHERE relname = 'parent'});
is($scans->{out}, 2, '100 rows with two values need two checks');

my $insert = 'INSERT INTO child VALUES';
my %violations = (
	'another value in the last column' => "$insert (1, 1, 'x'), (2, 1, 'z')",
	'a value that passes another key'  => "$insert (1, 1, 'x'), (2, 3, 'x')",
	'a null beside a value'            => "$insert (1, NULL, NULL), (2, 1, NULL)",
	'a long value'                     => "$insert (1, 1, repeat('y', 200)), (2, 1, repeat('y', 201))",
	'a value of an earlier statement'  =>
	  "$insert (1, 1, 'x'); DELETE FROM child; DELETE FROM parent; $insert (2, 1, 'x')",
	'the value of a row that was deleted before its check' =>
	  trigger_sql('A', 'DELETE FROM child WHERE id = 1') . "; $insert (1, 1, 'z'), (2, 1, 'z')",
	'a value whose referenced row was deleted after its check' =>
	  trigger_sql('Z', 'DELETE FROM child WHERE id = 1; DELETE FROM parent')
	  . "; $insert (1, 1, 'x'), (2, 1, 'x')");
is(with_checks_once($violations{$_})->{sqlstate}, '23503', "refused: $_") for sort keys %violations;

# ---- values that contain the separators, in a conversion that takes one transaction ----

$q->sql(1, <<'SQL');
CREATE TABLE country (code int PRIMARY KEY, note text);
CREATE TABLE account (id int PRIMARY KEY, note text);
CREATE TABLE blank (account int REFERENCES account);
CREATE TABLE entry (account int REFERENCES account, country int REFERENCES country ON UPDATE CASCADE,
	note text);
INSERT INTO country VALUES (1, '),\,(');
INSERT INTO account SELECT g, (ARRAY[',\,', ');\;(', '\', '', NULL, E'"''\n'])[g % 6 + 1]
FROM generate_series(1, 60) g;
INSERT INTO entry SELECT id, 1, note || repeat('x', 2000) FROM account, generate_series(1, 40);
SQL
my $content = join ';',
  map { "SELECT count(*), sum(hashtext(x::text)) FROM $_ x" } qw(account blank entry);
my $expected = $q->sql(1, $content);

$q->sql(1, q{BEGIN; SELECT mgrepl.reference_table('country');
	SELECT mgrepl.shard_table('account', 'id', shards => 2); COMMIT});
is($q->sql(1, $content), $expected, 'a conversion keeps all values');
is($target->sql(1, 'TABLE country'), '1|),\,(', '... also those of a reference table');

# Each row has its own block, so the table is read in two ranges.
$q->sql(1, q{CREATE TABLE sparse (id int PRIMARY KEY, note text) WITH (fillfactor = 10);
	INSERT INTO sparse SELECT g, repeat('x', 500) FROM generate_series(1, 4000) g;
	ALTER TABLE sparse RESET (fillfactor)});
is($q->sql(1, q{SELECT pg_relation_size('sparse') > 32000000}), 't', 'a table of over 32 MB');
$q->sql(1, q{BEGIN; SELECT mgrepl.shard_table('sparse', 'id', shards => 1); COMMIT});
is($q->sql(1, 'SELECT count(*), sum(id) FROM sparse'), '4000|8002000', '... keeps each row once');

# ---- the same in a move ----

my $bytes = q{SELECT mgrepl.move_copy_bytes('a', 'b')};
is($q->sql(1, $bytes), 8_000_000, 'a batch has 8 MB');
$target->alter_system(1, 'mgrepl.max_ws_size' => '2MB');
is($q->sql(1, $bytes), 512 * 1024, '... or a quarter of the largest writeset');
$target->alter_system(1, 'mgrepl.max_ws_size' => undef);

my $mover = $q->session(1);

sub run
{
	my ($sql) = @_;
	my $r = $mover->run($sql);
	return $r->{ok} ? $r->{out} : BAIL_OUT("$sql: $r->{err}");
}

sub step_until
{
	my ($condition) = @_;
	return MgCluster::wait_for($condition, sub {
		run('SELECT mgrepl.move_step(id, false) FROM mgrepl_groups.moves');
		run("SELECT $condition") eq 't';
	});
}

my $has_cursor = q{cursor_name ^@ 'mgrepl_batches_' FROM mgrepl_groups.move_progress};
my $has_ended  = 'count(*) = 0 FROM mgrepl.moves';
my $home = q{SELECT group_name FROM mgrepl.shards WHERE shard = 0
	AND table_name = 'account'::regclass};

# Unlike the worker, this session does not repeat a step that a busy machine has delayed.
run(q{SET mgrepl.max_move_pause = '1h'});
run(q{SELECT mgrepl.move_begin('account', 0, 'b')});
step_until($has_cursor);
run(q{SELECT FROM mgrepl.group_query('a',
	'DECLARE mgrepl_copy_17 SCROLL CURSOR WITH HOLD FOR SELECT ARRAY[1]; COMMIT AND CHAIN', false)});
run(q{UPDATE mgrepl_groups.move_progress SET cursor_name = 'mgrepl_copy_17'});
step_until(q{phase = 'catch up' FROM mgrepl.moves});
is(run('SELECT rows_copied = rows_total FROM mgrepl.moves'), 't', 'a cursor of 1.7 is replaced');
step_until($has_ended);
is($q->sql(1, "$home; $content"), "b\n$expected", 'a move keeps all values');

# ---- a batch that violates a foreign key ----

run(q{SELECT mgrepl.move_begin('account', 0, 'a')});
step_until($has_cursor);
$q->sql(1, 'UPDATE country SET code = 2');
$expected = $q->sql(1, $content);
step_until(q{phase = 'catch up' FROM mgrepl.moves});
is($rig->group('a')->sql(1, 'SELECT count(*) FROM entry'), 0, 'an outdated batch is refused');
step_until($has_ended);
is($q->sql(1, "$home; $content"), "a\n$expected", '... and its keys are copied again');
$mover->quit;

done_testing();
