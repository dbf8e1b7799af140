# A storm of definitions: types, tables that are types, schemas and indexes are changed on
# both nodes while rows of them are written.  No node leaves, and all hold the same.
#
# What it has found has a test of its own (063_types); it runs in the long form, or with a seed.
#
#   MGREPL_LONG=1   for two minutes
#   MG_SEED=4711    for 15 seconds; the same choices once more, as far as time allows

use strict;
use warnings;

use MgCluster;
use MgSeed;
use Test::More;
use Time::HiRes qw(time);

MgSeed::init();
my $seconds = $ENV{MGREPL_LONG} ? 120 : 15;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE SCHEMA s0;
CREATE TYPE mood AS ENUM ('a', 'b');
CREATE TYPE comp AS (x int, m mood);
CREATE DOMAIN dmood AS mood;
CREATE DOMAIN dcomp AS comp;
CREATE TYPE moods AS RANGE (subtype = mood);
CREATE TYPE nested AS (c comp, t text);
CREATE FUNCTION pick(VARIADIC a text[]) RETURNS text LANGUAGE sql VOLATILE AS 'SELECT a[1 + floor(random() * cardinality(a))::int]';

CREATE FUNCTION fill(s text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	WHILE s ~ '<[a-z]+>' LOOP
		s := regexp_replace(s, '<value>', pick('''<label>''', 'ARRAY[''<label>'', ''<label>'']::mood[]', 'ROW(1, ''<label>'')', 'ARRAY[ROW(1, ''<label>'')::comp]',
			'moods(''<label>'', NULL)', 'ROW(ROW(1, ''<label>'')::comp, ''x'')', '''<table>''::regclass', '(SELECT x FROM <table> x LIMIT 1)', 'ARRAY(SELECT x FROM <table> x LIMIT 2)', '7'));
		s := regexp_replace(s, '<type>', pick('mood', 'mood[]', 'dmood', 'comp', 'comp[]', 'dcomp', 'moods', 'nested', '<table>', '<table>[]', 'regclass', 'text'));
		s := regexp_replace(s, '<table>', pick('t0', 't1', 't2', 't3', 't0', 't1', 't2', 't3', 's0.t0', 's0.t1'));
		s := regexp_replace(s, '<schema>', pick('s0', 'public'));
		s := regexp_replace(s, '<column>', pick('c0', 'c1', 'c2'));
		s := regexp_replace(s, '<label>', pick('a', 'b', 'c'));
		s := regexp_replace(s, '<number>', (random() * 60)::int::text);
		s := regexp_replace(s, '<part>', pick('y', 'z'));
	END LOOP;
	RETURN s;
END $$;

CREATE PROCEDURE storm(seed float8, seconds float8) LANGUAGE plpgsql AS $$
DECLARE
	until timestamptz := clock_timestamp() + make_interval(secs => seconds);
BEGIN
	PERFORM setseed(seed);
	WHILE clock_timestamp() < until LOOP
		BEGIN
			EXECUTE fill(CASE WHEN random() < 0.4 THEN pick(
				'CREATE TABLE <table> (id int PRIMARY KEY, c0 <type>, c1 <type>, c2 <type>)', 'CREATE TABLE <table> (id int, c0 <type>, c1 <type>)',
				'DROP TABLE <table> CASCADE', 'ALTER TABLE <table> ADD <column> <type>', 'ALTER TABLE <table> DROP <column> CASCADE',
				'ALTER TABLE <table> RENAME <column> TO <column>', 'ALTER TABLE <table> RENAME TO t1', 'ALTER TABLE <table> SET SCHEMA <schema>',
				'ALTER TABLE <table> ALTER <column> TYPE text USING <column>::text', 'ALTER TYPE mood RENAME VALUE ''<label>'' TO ''<label>''',
				'ALTER TYPE mood RENAME TO other', 'ALTER TYPE other RENAME TO mood', 'ALTER DOMAIN dmood RENAME TO dother', 'ALTER DOMAIN dother RENAME TO dmood',
				'ALTER TYPE comp ADD ATTRIBUTE <part> int CASCADE', 'ALTER TYPE comp DROP ATTRIBUTE <part> CASCADE', 'ALTER TYPE nested ADD ATTRIBUTE <part> mood CASCADE',
				'ALTER TYPE nested DROP ATTRIBUTE <part> CASCADE', 'ALTER TYPE comp SET SCHEMA s0', 'ALTER TYPE s0.comp SET SCHEMA public', 'ALTER SCHEMA s0 RENAME TO s1',
				'ALTER SCHEMA s1 RENAME TO s0', 'CREATE UNIQUE INDEX ON <table> (<column>)', 'CREATE INDEX ON <table> (<column>)', 'ALTER TABLE <table> ADD PRIMARY KEY (id)',
				'CREATE TABLE <table> AS SELECT * FROM <table>', 'CREATE TABLE <table> (LIKE <table> INCLUDING ALL)', 'TRUNCATE <table>')
			ELSE pick(
				'INSERT INTO <table> (id, <column>) VALUES (<number>, <value>)', 'INSERT INTO <table> (id) SELECT g FROM generate_series(<number>, <number>) g',
				'UPDATE <table> SET <column> = <value>', 'UPDATE <table> SET <column> = <value> WHERE id < <number>', 'UPDATE <table> SET id = id + 100 WHERE id < <number>',
				'DELETE FROM <table> WHERE id > <number>')
			END);
		EXCEPTION WHEN OTHERS THEN
		END;
		IF random() < 0.7 THEN
			COMMIT;
		END IF;
	END LOOP;
END $$;
});

my $end = time() + $seconds;
my @sessions = map { $c->session($_) } 1, 1, 2, 2;
my ($calls, %told) = (0);
sub begin
{
	my ($session) = @_;
	$session->start(sprintf 'CALL storm(%.6f, %.1f)', rand, $end - time());
	$calls++;
	return;
}
begin($_) for @sessions;
my @left = @sessions;
MgCluster::wait_for('the storm to end', sub {
	for my $session (my @ended = grep { $_->finished } @left)
	{
		my $r = $session->finish;
		$told{ $r->{ok} ? 'done' : $r->{sqlstate} // '?' }++;
		time() < $end - 0.5 ? begin($session) : (@left = grep { $_ != $session } @left);
	}
	return !@left;
}, $seconds + 60);
note("$calls calls: " . join(', ', map { "$told{$_} $_" } sort keys %told));
is(join(' ', grep { !/^(?:done|40001|40P01)$/ } keys %told), '', 'nobody is told anything but to try again');
$_->quit for @sessions;
$c->settle;
cmp_ok($c->sql(1, q{SELECT split_part(value, ':', 2)::int FROM mgrepl.status WHERE name = 'gtid'}), '>', 50 * $seconds / 15, 'there was a storm');
is($c->status($_, 'node_state'), 'SYNCED', "node $_ is a member") for $c->all;

done_testing();
