#!/usr/bin/perl
# A DDL statement that has another result on another node is refused, and the error names the
# object.  Most cases prepare node 2 with mgrepl.replicate = off.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

my $c = MgUnlogged->new(nodes => 2, calm => 1, setup => 'CREATE ROLE app; CREATE ROLE staff');
my $path = 'SET search_path = first, s;';

sub only_on
{
	my ($i, $sql) = @_;
	$c->settle;
	$c->sql($i, "SET mgrepl.replicate = off; SET client_min_messages = error; $path $sql");
	return;
}

# Runs "setup" on all nodes, "drift" on node 2 only, and then "statement".
sub differs
{
	my ($name, $message, %sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$c->sql(1, "CREATE SCHEMA first; CREATE SCHEMA s; SET search_path = s; $sql{setup}");
	only_on(2, $sql{drift}) if $sql{drift};
	$c->settle;

	my $r = $c->try(1, "$path $sql{statement}");
	is($r->{sqlstate}, $sql{sqlstate} // '55000', "$name: the statement is refused");
	like($r->{err}, $message, "$name: the error names the object");

	only_on($_, 'DROP SCHEMA first, s CASCADE') for $c->all;
	return;
}

my $table = 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2);';

# ---- definitions ----

differs('comments of copied indexes', qr/index \S*d_a_idx1? has a different comment/,
	setup => q{CREATE TABLE t (a int); CREATE INDEX one ON t (a); CREATE INDEX two ON t (a);
		COMMENT ON INDEX one IS 'one'},
	drift => q{COMMENT ON INDEX one IS 'another'},
	statement => 'CREATE TABLE d (LIKE t INCLUDING ALL)');
differs('owner', qr/table s.u has a different definition/,
	setup => $table,
	drift => 'ALTER TABLE t OWNER TO app',
	statement => 'ALTER TABLE t RENAME TO u');
differs('REVOKE leaves privileges', qr/table s.t has different privileges for app/,
	setup => "$table GRANT SELECT ON t TO app",
	drift => 'GRANT UPDATE ON t TO app',
	statement => 'REVOKE SELECT ON ALL TABLES IN SCHEMA s FROM app');
differs('default privileges', qr/table s.u has different privileges for staff/,
	setup => 'ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO staff',
	drift => 'ALTER DEFAULT PRIVILEGES IN SCHEMA s REVOKE SELECT ON TABLES FROM staff',
	statement => 'CREATE TABLE s.u ()');
differs('membership', qr/role app has a different membership in staff/,
	setup => 'GRANT staff TO app',
	drift => 'GRANT staff TO app WITH ADMIN OPTION',
	statement => 'ALTER ROLE app CONNECTION LIMIT 3');
$c->sql(1, 'REVOKE staff FROM app');

# The name f resolves to another function on node 2.
my $f = q{FUNCTION f(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT true'};
my %shadowed = (setup => "$table CREATE $f", drift => "CREATE $f");

differs('policy', qr/policy p on table s.t has a different definition/,
	%shadowed, statement => 'CREATE POLICY p ON t USING (f(id))');
differs('operator', qr/operator \S*!!.* has a different definition/,
	%shadowed, statement => 'CREATE OPERATOR !! (RIGHTARG = int, FUNCTION = f)');
differs('the last of 300 objects', qr/view s3.v300 has a different definition/,
	%shadowed,
	statement => 'CREATE SCHEMA s3 '
	  . join(' ', map { "CREATE VIEW v$_ AS SELECT 1 AS a" } 1 .. 299)
	  . ' CREATE VIEW v300 AS SELECT f(1)');

# ---- objects that only one node touches ----

differs('dropped on the origin only', qr/function s.f\(integer\) is not dropped on this node/,
	%shadowed, statement => 'DROP FUNCTION f(int)');
differs('dropped here only', qr/view first.v is dropped on this node only/,
	setup => $table,
	drift => 'CREATE VIEW v AS TABLE t',
	statement => 'DROP TABLE t CASCADE');
differs('created here only', qr/constraint first.u.positive is created on this node only/,
	setup => $table,
	drift => 'ALTER TABLE t ADD CONSTRAINT positive CHECK (v > 0)',
	statement => 'CREATE TABLE u (LIKE t INCLUDING CONSTRAINTS)');
differs('created on the origin only', qr/constraint first.u.positive is missing on this node/,
	setup => "$table ALTER TABLE t ADD CONSTRAINT positive CHECK (v > 0)",
	drift => 'ALTER TABLE t DROP CONSTRAINT positive',
	statement => 'CREATE TABLE u (LIKE t INCLUDING CONSTRAINTS)');

# ---- computed rows and index entries ----

differs('rewritten column', qr/column v of table s.t has different contents/,
	setup => $table,
	drift => 'UPDATE t SET v = 3 WHERE id = 2',
	statement => 'ALTER TABLE t ALTER v TYPE bigint');
differs('default of a new column', qr/column e of table s.t has different contents/,
	setup => "$table CREATE TYPE e AS ENUM ('a')",
	drift => q{ALTER TYPE e ADD VALUE 'b'},
	statement => 'ALTER TABLE t ADD e e DEFAULT enum_last(NULL::e)');

# k() is 1 on node 1, and something else on node 2.
my $k = qq{$table CREATE UNLOGGED TABLE own (k int); INSERT INTO own VALUES (1);
	CREATE FUNCTION k(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN (SELECT k FROM s.own); END';};
my %negative = (drift => 'INSERT INTO own VALUES (-1)');

differs('index expression', qr/index s.i has different contents/,
	setup => $k, %negative, statement => 'CREATE INDEX i ON t (k(id))');
differs('index predicate', qr/index s.i has different contents/,
	setup => $k, %negative, statement => 'CREATE INDEX i ON t (v) WHERE k(id) > 0');
differs('operator class', qr/index s.i has different contents/,
	setup => qq{$k CREATE FUNCTION cmp(int, int) RETURNS int IMMUTABLE
			RETURN k(\$1) * btint4cmp(\$1, \$2);
		CREATE OPERATOR CLASS by_k FOR TYPE int USING btree
			AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 cmp(int, int)},
	%negative, statement => 'CREATE INDEX i ON t (v by_k)');

# ---- indexes that cannot be built ----

differs('new index', qr/division by zero/,
	sqlstate => '22012',
	setup => $k,
	drift => 'INSERT INTO own VALUES (0)',
	statement => 'CREATE INDEX i ON t ((1 / k(id)))');
differs('index of a rewritten table', qr/division by zero/,
	sqlstate => '22012',
	setup => "$table ALTER TABLE t ADD w int DEFAULT 9; CREATE INDEX i ON t ((1 / (v - w)))",
	drift => 'UPDATE t SET w = 2 WHERE v = 1',
	statement => 'ALTER TABLE t ALTER v TYPE int USING v + 1');

is($c->status(2, 'definitions_differ'), 0, 'a refused statement is not counted');

# ---- a node that did not vote ----

my $late = $c->add_node;
$c->sql(1, 'CREATE TABLE t ()');
only_on($late, q{COMMENT ON TABLE public.t IS 'only here'});
$c->node($late)->stop;
$c->sql(1, 'ALTER TABLE t RENAME TO u');
$c->start_node($late);
$c->wait_synced($late);
$c->settle;
is($c->status($late, 'definitions_differ'), 1, 'a node that was down applies it, and counts');
like(join('', $c->definitions_that_differ($late)), qr/table public.u has a different comment/,
	'its log names the object');
$c->may_differ(qr/table public.u has a different comment/);
$c->sql(1, 'DROP TABLE u');

done_testing();
