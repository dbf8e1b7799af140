# Two teams share a database with node groups.  The groups have one role for all shards, and yet
# neither team can reach the other's rows, the groups' password, or mgrepl's own tables.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 1, calm => 1, query => { setup => q{
	CREATE ROLE hr; CREATE ROLE team; CREATE ROLE clerk;
	CREATE ROLE reader IN ROLE pg_read_all_data; CREATE ROLE writer IN ROLE pg_write_all_data;
	CREATE SCHEMA hr AUTHORIZATION hr; CREATE SCHEMA team AUTHORIZATION team} });
my $q = $rig->query;

sub as { my ($role, $sql) = @_; return $q->sql(1, "SET ROLE $role; $sql"); }

sub fails
{
	my ($role, $sql, $error, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $r = $q->try(1, "SET ROLE $role; $sql");

	return like($r->{err}, $error // qr/42501/, $name // "$role: $sql");
}

as('hr', q{
	CREATE TABLE pay (id int PRIMARY KEY, who text, amount int CHECK (amount > 0));
	INSERT INTO pay VALUES (1, 'clerk', 10), (2, 'boss', 4711)});
as('team', q{
	CREATE FUNCTION peek() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
	CREATE TABLE by_function (id int PRIMARY KEY CHECK (peek() > 0));
	CREATE TABLE by_check (id int PRIMARY KEY
		CHECK (query_to_xml('TABLE hr.pay', true, true, '') IS NULL));
	CREATE DOMAIN peeking int CHECK (query_to_xml('TABLE hr.pay', true, true, '') IS NULL);
	CREATE TABLE by_domain (id int PRIMARY KEY, v peeking);
	CREATE TABLE item (id int PRIMARY KEY)});

# ---- code in the groups ----

my $refused = qr/42501: permission denied to copy .* to the node groups/;

$q->sql(1, q{SELECT mgrepl.shard_table('team.by_function', 'id', 2)});
fails('NONE', q{SELECT mgrepl.shard_table('hr.pay', 'id', 2)}, $refused,
	'a table cannot join the code of another role');
$q->sql(1, q{SELECT mgrepl.shard_table('team.item', 'id', 2)});
fails('NONE', 'ALTER TABLE team.item OWNER TO hr', $refused, '... nor by a change of its owner');
ok($q->try(1, q{BEGIN; ALTER FUNCTION team.peek OWNER TO CURRENT_USER;
	SELECT mgrepl.shard_table('hr.pay', 'id', 2); ROLLBACK})->{ok}, 'the remedy of the hint works');
$q->sql(1, q{SELECT mgrepl.unshard_table('team.by_function')});
$q->sql(1, q{SELECT mgrepl.shard_table('hr.pay', 'id', 2)});
for my $table (qw(by_function by_check by_domain))
{
	fails('NONE', "SELECT mgrepl.$_", $refused)
	  for "shard_table('team.$table', 'id', 2)", "reference_table('team.$table')";
}
fails('team', 'CREATE INDEX ON item ((id + peek()))', $refused);
fails('team', q{ALTER TABLE item ADD CHECK (query_to_xml('TABLE hr.pay', true, true, '') IS NULL)},
	qr/0A000: a volatile/);
fails('team', 'ALTER TABLE item ADD v peeking', $refused);

as('team', q{CREATE FUNCTION lure() RETURNS void SECURITY DEFINER LANGUAGE sql
	AS 'CREATE INDEX ON team.item ((id + team.peek()))'});
fails('NONE', 'SELECT team.lure()', $refused, 'a superuser\'s session lends the team no trust');
$q->sql(1, q{ALTER FUNCTION team.peek OWNER TO CURRENT_USER;
	SELECT mgrepl.shard_table('team.by_function', 'id', 2)});
fails('team', q{CREATE OR REPLACE FUNCTION peek() RETURNS int IMMUTABLE RETURN 2}, undef,
	'a function that a superuser has adopted is copied, and stays as it is');

# ---- the shards, the map and the password ----

fails('team', $_) for 'TABLE hr.pay', 'TABLE mgrepl_s0_hr.pay', 'TABLE mgrepl_s0_team.item',
  q{ALTER FOREIGN TABLE mgrepl_s0_team.item OPTIONS (schema_name 'hr', table_name 'pay')},
  q{CREATE FOREIGN TABLE own (id int) SERVER a OPTIONS (schema_name 'hr', table_name 'pay')},
  'IMPORT FOREIGN SCHEMA hr FROM SERVER a INTO team',
  'CREATE USER MAPPING FOR team SERVER a', q{ALTER SERVER a OPTIONS (SET port '1')},
  'CREATE SERVER own FOREIGN DATA WRAPPER mgrepl_groups', 'TABLE pg_user_mapping',
  'SET mgrepl.forward_ddl = off', 'BEGIN; LOCK mgrepl_groups.map_lock IN EXCLUSIVE MODE',
  'CREATE TRIGGER t AFTER INSERT ON by_check FOR EACH ROW EXECUTE FUNCTION mgrepl.copy_to_groups()';
fails('reader', $_) for 'TABLE mgrepl_s0_hr.pay', 'TABLE pg_user_mapping';
fails('writer', $_) for 'DELETE FROM mgrepl_s0_hr.pay', 'DELETE FROM mgrepl_tokens.committed',
  q{INSERT INTO mgrepl_groups.moves (id) VALUES ('x')};
unlike(as($_, 'TABLE pg_user_mappings; TABLE pg_foreign_server; TABLE mgrepl.groups'),
	qr/$MgGroups::password/, "$_ does not see the password") for qw(team reader);

# A function that contacts a group, or runs SQL for its caller, must not be in this list.
is($q->sql(1, q{SELECT string_agg(proname, ' ' ORDER BY proname) FROM pg_proc
	WHERE pronamespace = 'mgrepl'::regnamespace AND has_function_privilege('team', oid, 'EXECUTE')
		AND (prorettype = 'trigger'::regtype
			OR proname ~ 'group|shard|move_|convert|query|doubt|deadlock|lock_waits|rebalance')}),
	'cancel_deadlocked group_handler lock_waits move_report move_slots '
	  . 'shard_of shard_schema shard_sql',
	'the public functions are the reviewed ones');

my $session = $q->session(1);
is(as('team', 'SELECT mgrepl.cancel_deadlocked(' . $session->pid . ')'), 'f',
	'a role cannot cancel the statement of another');
$session->quit;

# ---- grants and row security ----

as('hr', q{GRANT USAGE ON SCHEMA hr TO PUBLIC; GRANT SELECT (id, who), INSERT ON pay TO team;
	GRANT SELECT, UPDATE ON pay TO clerk});
fails('team', $_) for 'SELECT amount FROM hr.pay WHERE id = 2',
  'SELECT count(*) FROM hr.pay WHERE id = 2 AND amount > 4000', 'DELETE FROM hr.pay WHERE id = 2',
  'SELECT FROM item WHERE id = 2 AND EXISTS (SELECT amount FROM hr.pay WHERE id = 2)',
  q{INSERT INTO hr.pay VALUES (2) ON CONFLICT (id) DO UPDATE SET amount = 1}, 'TRUNCATE hr.pay',
  'COPY hr.pay TO STDOUT', 'CREATE TABLE tied (id int REFERENCES hr.pay)',
  'CREATE INDEX CONCURRENTLY ON hr.pay (amount)', 'DROP TABLE hr.pay';
my $skipped = qr/skipping "pay"|permission denied to analyze "pay"/;
MgLogs::expect($skipped);
fails('team', 'ANALYZE hr.pay', $skipped);

as('hr', q{ALTER TABLE pay ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own ON pay USING (who = current_user); ANALYZE pay});
is(as('clerk', 'SELECT sum(amount) FROM hr.pay WHERE 1 / (amount - 4711) = 0'), 10,
	'a condition does not see hidden rows');
is(as('clerk', 'UPDATE hr.pay SET amount = amount + 1 RETURNING id'), 1, '... nor does UPDATE');
is(as('clerk', q{SELECT count(*) FROM pg_stats WHERE tablename = 'pay'}), 0, '... nor pg_stats');
fails('clerk', q{UPDATE hr.pay SET who = 'boss'});
fails('clerk', 'UPDATE hr.pay SET amount = 0', qr/\A(?!.*Failing row).*23514/s,
	'an error of a group shows no row');

# ---- an owner with few privileges ----

$q->sql(1, q{CREATE TABLE lent (id int PRIMARY KEY, v int CHECK (v > 0));
	CREATE INDEX ON lent (v); INSERT INTO lent VALUES (1, 1);
	ALTER TABLE lent OWNER TO clerk; REVOKE ALL ON lent FROM clerk});
$q->sql(1, "SELECT mgrepl.$_") for q{shard_table('lent', 'id', 2)}, q{unshard_table('lent')};
is($q->sql(1, 'TABLE lent'), '1|1', 'conversions need no privilege of the owner on the table');

# ---- a conversion does not validate foreign keys, so their deferred checks must have run ----

$q->sql(1, q{CREATE TABLE kind (id int PRIMARY KEY); CREATE TABLE head (id int PRIMARY KEY);
	CREATE TABLE line (head int REFERENCES head INITIALLY DEFERRED,
		kind int REFERENCES kind INITIALLY DEFERRED);
	CREATE TABLE solo (id int, kind int REFERENCES kind INITIALLY DEFERRED);
	INSERT INTO kind VALUES (1), (2); INSERT INTO head VALUES (1);
	INSERT INTO line VALUES (1, 1); INSERT INTO solo VALUES (1, 2)});
$q->sql(1, "BEGIN; SELECT mgrepl.$_; COMMIT")
  for q{reference_table('kind')}, q{shard_table('head', 'id', 2)}, q{shard_table('solo', 'id', 2)};
for my $case ([ 'INSERT INTO line VALUES (9, 1)', 'head' ], [ 'DELETE FROM head', 'head' ],
	[ 'DELETE FROM kind WHERE id = 2', 'solo' ])
{
	my ($change, $table) = @$case;

	fails('NONE', "BEGIN; $change; SELECT mgrepl.unshard_table('$table', true); COMMIT",
		qr/23503/, "unshard_table() after $change");
}
ok($q->try(1, q{BEGIN; DELETE FROM kind WHERE id = 2; DELETE FROM solo;
	SELECT mgrepl.unshard_table('solo'); COMMIT})->{ok}, '... but it accepts a corrected violation');

done_testing();
