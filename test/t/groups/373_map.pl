# Adding groups, and converting tables in both directions without losing anything.

use strict;
use warnings;

use MgGroups;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/is insufficient to publish/);

my $rig = MgGroups->new(groups => 2, add => 0, calm => 1);
my $q   = $rig->query;

sub fails
{
	my ($sql, $error, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like($q->try(1, $sql)->{err}, qr/ERROR: .*$error/s, $name);
}

sub dump_of
{
	my (@options) = @_;
	my ($out, $err) = run_command([ 'pg_dump', @options, $q->node(1)->connstr('postgres') ]);
	return ($out =~ s/^\\(?:un)?restrict .*//mgr, $err);
}

$q->sql(1, <<'SQL');
CREATE ROLE app; CREATE ROLE clerk; CREATE ROLE auditor IN ROLE pg_read_all_data;
GRANT CREATE ON SCHEMA public TO app;
CREATE SCHEMA "O'dd %s" AUTHORIZATION app;
SET ROLE app;
CREATE TABLE country (code text PRIMARY KEY, gone int, t float8, n date);
ALTER TABLE country DROP gone;
CREATE TABLE account (
	id bigint GENERATED ALWAYS AS IDENTITY (START 10 INCREMENT 2) PRIMARY KEY,
	name text COLLATE "C" NOT NULL DEFAULT 'a\b' CHECK (name <> ''), country text REFERENCES country,
	size int GENERATED ALWAYS AS (length(name)) STORED);
CREATE UNIQUE INDEX by_name ON account (name, id) WHERE size > 0;
CREATE INDEX ON account (lower(name) text_pattern_ops);
CREATE TABLE orders (id serial, account int REFERENCES account DEFERRABLE INITIALLY DEFERRED,
	PRIMARY KEY (account, id));
CREATE TABLE "O'dd %s".account ("k ""1""" text PRIMARY KEY);
CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN NEW.name := upper(NEW.name); RETURN NEW; END';
CREATE TRIGGER shout BEFORE INSERT ON account FOR EACH ROW EXECUTE FUNCTION shout();
CREATE TRIGGER idle BEFORE UPDATE ON account FOR EACH ROW EXECUTE FUNCTION shout();
INSERT INTO country VALUES ('de', 0.1::float8 + 0.2, '2020-01-02'), ('fr', NULL, NULL);
INSERT INTO account (country) SELECT 'de' FROM generate_series(1, 20);
INSERT INTO orders (account) SELECT id FROM account;
INSERT INTO "O'dd %s".account VALUES ('x'), ('y');
ALTER TABLE account DISABLE TRIGGER idle, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY,
	ALTER name SET STATISTICS 7, ADD CONSTRAINT later CHECK (id > 10) NOT VALID;
CREATE POLICY low ON account TO clerk, app USING (id < 14) WITH CHECK (true);
GRANT SELECT, UPDATE (name) ON account TO clerk WITH GRANT OPTION;
GRANT USAGE ON account_id_seq TO PUBLIC;
REVOKE TRUNCATE ON account FROM app;
COMMENT ON TABLE account IS 'it''s'; COMMENT ON COLUMN account.name IS 'column';
COMMENT ON INDEX by_name IS 'index'; COMMENT ON CONSTRAINT account_pkey ON account IS 'key';
COMMENT ON CONSTRAINT orders_account_fkey ON orders IS 'foreign key';
COMMENT ON POLICY low ON account IS 'policy'; COMMENT ON TRIGGER shout ON account IS 'trigger';
COMMENT ON SEQUENCE account_id_seq IS 'sequence';
RESET ROLE;
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO clerk;
ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO clerk;
SQL
my ($original) = dump_of(qw(-s -n public -n *dd*));
like($original, qr/CREATE POLICY low/, 'the original schema is dumped');

# ---- groups ----

my ($to_a, $to_b) = map { $rig->conninfo($_) } qw(a b);
fails(q{SELECT mgrepl.shard_table('account', 'id')}, qr/no node groups/, 'sharding needs a group');
fails("SELECT mgrepl.add_group('a', '$to_a x')", qr/invalid connection/, 'a malformed conninfo');
fails("SELECT mgrepl.add_group('a', '${to_a}x')", qr/authentication failed/, 'a wrong password');
fails("SELECT mgrepl.add_group('a', '$to_a user=$MgCluster::superuser')", qr/is a superuser/, 'a superuser');
$q->sql(1, "SET log_statement = 'all'; SELECT mgrepl.add_group('a', '$to_a')");
fails("SELECT mgrepl.add_group('b', '$to_a')", qr/cluster of its own/, 'the same group twice');
unlike(slurp_file($q->node(1)->logfile), qr/$MgGroups::password/, 'the log has no password');
is($q->sql(1, 'SET ROLE app; SELECT umoptions FROM pg_user_mappings'), '', 'users cannot read it');

# ---- refusals ----

for my $case (
	[ 'CREATE TEMP VIEW v AS TABLE t',                   qr/keep view v/ ],
	[ 'CREATE VIEW v AS SELECT xmin FROM t',             qr/uses column xmin/ ],
	[ 'CREATE VIEW v AS SELECT t FROM t',                qr/uses the row type/ ],
	[ 'CREATE FUNCTION f() RETURNS t RETURN NULL::t',    qr/f\(\), which uses the row type/ ],
	[ 'ALTER TABLE t ADD UNIQUE (v); CREATE TABLE u (a int REFERENCES t, b int REFERENCES t (v))',
		qr/u_b_fkey/ ],
	[ 'CREATE TABLE u (x t)',                            qr/column x of table public.u/ ],
	[ 'CREATE TABLE u () INHERITS (t)',                  qr/not an ordinary table/ ],
	[ 'CREATE UNIQUE INDEX ON t (v) INCLUDE (id)',       qr/lacks the shard key/ ],
	[ 'CREATE STATISTICS s ON id, v FROM t',             qr/statistics object/ ],
	[ 'CREATE PUBLICATION p FOR ALL TABLES',             qr/publication p/ ],
	MgCluster::installed_major() < 19 ? () :
	[ 'CREATE PUBLICATION p FOR ALL TABLES EXCEPT (TABLE t)', qr/publication p/ ],
	[ 'ALTER TABLE t ALTER id TYPE int[] USING NULL',    qr/hash of its key/ ],
	[ 'ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES t',  qr/would cross groups/ ],
	[ 'ALTER TABLE t ADD c text REFERENCES country',     qr/which the groups lack/ ],
	[ 'ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES t ON DELETE SET DEFAULT', qr/has an action/ ])
{
	fails("BEGIN; CREATE TABLE t (id int PRIMARY KEY, v int); $case->[0];
		SELECT mgrepl.shard_table('t', 'id', 1)", $case->[1], "refused: $case->[0]");
}
fails(q{BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT mgrepl.reference_table('country')},
	qr/Use READ COMMITTED/, 'a conversion cannot use an old snapshot');

# ---- sharding ----

my $old = $q->session(1);
$old->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$q->sql(1, q{SET DateStyle = German; SELECT mgrepl.reference_table('country');
	SELECT mgrepl.shard_table('account', 'id', 2, cascade => true)});
is($old->run('TABLE account')->{sqlstate}, '40001', 'an older snapshot does not see an empty table');
$old->run('ROLLBACK');

$rig->add_group('b');
fails("SELECT mgrepl.alter_group('a', '$to_b')", qr/restored or replaced/, 'a group keeps its database');
fails("SELECT mgrepl.attach_group('a', '$to_b', force => true)", qr/lacks shard/, '... also by force');
$q->sql(1, "SELECT mgrepl.alter_group('a', '$to_a sslmode=disable')");
my $odd = q{'"O''dd %s".account'};
fails(qq{SELECT mgrepl.shard_table($odd, 'k "1"', colocate_with => 'account')},
	qr/cannot be colocated/, 'colocation needs keys that hash alike');
is($q->try(1, qq{SELECT mgrepl.shard_table($odd, 'k "1"', 2)})->{err}, '', 'a name in two schemas');
is($q->sql(1, 'SELECT name, shards FROM mgrepl.groups ORDER BY 1'), "a|5\nb|1", 'the placement');
is($rig->group('b')->sql(1, q{SELECT count(*) FROM pg_constraint WHERE contype = 'f'}),
	2, 'a later group gets the foreign keys');

is($q->sql(1, q{INSERT INTO account DEFAULT VALUES RETURNING id > 48, name, size}),
	't|A\B|3', 'identity, default, trigger and generated column');
$q->sql(1, "COPY orders (account) FROM stdin;\n10\n12\n\\.\n");
fails('INSERT INTO orders VALUES (1, 10)', qr/23505.*orders_pkey/, 'the primary key holds');
fails('INSERT INTO orders VALUES (1, 11)', qr/23503/,              'so does the foreign key');
is($q->sql(1, q{SELECT column_name FROM information_schema.key_column_usage
	WHERE (table_schema, constraint_name) = ('public', 'account_pkey')}), 'id', 'the key is visible');
is($q->sql(1, 'SET ROLE clerk; SELECT count(*) FROM account'), 2, 'the policy holds');
fails("SET ROLE $_; TABLE mgrepl_s0_public.account", qr/42501/, "$_ cannot read a shard")
  for qw(app clerk auditor);

like((dump_of())[0], qr/^20\t48$/m, 'pg_dump includes the rows');
$q->sql(1, 'ALTER DATABASE postgres SET mgrepl.allow_partial_dump = on');
like((dump_of('--include-foreign-data=*'))[0], qr/^20\t48$/m, 'also with the options of release 1.4');

# ---- reference tables ----

$q->sql(1, q{SET ROLE app; SET extra_float_digits = -3; INSERT INTO country VALUES ('a''\"', pi());
	UPDATE country SET code = 'it' WHERE code = 'fr'; UPDATE country SET t = t / 3;
	DELETE FROM country WHERE code = 'it'});
fails('DELETE FROM country', qr/23503/, 'shards protect the rows that they reference');
is($_->sql(1, 'TABLE country ORDER BY 1'), $q->sql(1, 'TABLE country ORDER BY 1'), 'an equal copy')
  for $rig->groups;

# ---- and back ----

fails(q{SELECT mgrepl.drop_group('b')},          qr/tables need it/, 'a group with shards stays');
fails(q{SELECT mgrepl.unshard_table('country')}, qr/2BP01/,   'so does a referenced copy');
fails(q{SELECT mgrepl.unshard_table('orders')},  qr/cascade/, 'and half of a foreign key');
my $rows   = q{TABLE account ORDER BY 1; TABLE orders ORDER BY 1; TABLE "O'dd %s".account ORDER BY 1};
my $before = $q->sql(1, $rows);
is(scalar(split /\n/, $before), 21 + 22 + 2, 'the shards have all rows');
$old->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; SAVEPOINT s');
$q->sql(1, "SELECT mgrepl.unshard_table($odd); SELECT mgrepl.drop_group('b');
	SELECT mgrepl.unshard_table('orders', cascade => true); SELECT mgrepl.unshard_table('country')");
is($old->run("ROLLBACK TO s; $_")->{sqlstate}, '40001', "an older snapshot cannot run $_")
  for 'TABLE orders', 'COPY orders TO stdout';
$old->quit;
is($q->sql(1, $rows), $before, 'the rows are back');
is_deeply([ split /\n/, (dump_of(qw(-s -n public -n *dd* -N mgrepl_*)))[0] ],
	[ split /\n/, $original ], 'the schema is as it was');
is($_->sql(1, q{SELECT count(*) FROM pg_tables WHERE tableowner = 'shards'}), 0, 'no table is left')
  for $rig->groups;

done_testing();
