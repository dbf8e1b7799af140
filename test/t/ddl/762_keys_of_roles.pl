# Statements about roles block only the work on the roles and objects that they change, and still
# wait for every statement whose order matters.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

MgLogs::expect(qr/no privileges (were granted|could be revoked)/);

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => <<'SQL');
CREATE ROLE team; CREATE ROLE guest; CREATE ROLE heir; CREATE ROLE leaver; CREATE ROLE unused;
CREATE ROLE payroll; CREATE ROLE billing IN ROLE payroll;
GRANT CREATE ON SCHEMA public TO team, leaver, payroll;
CREATE SCHEMA theirs AUTHORIZATION leaver;
SET ROLE team;
CREATE TABLE stock (id int PRIMARY KEY, n int);
CREATE TABLE delegated (id int);
CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN 2 * n;
INSERT INTO stock VALUES (1, 0);
GRANT SELECT ON stock TO guest, leaver;
GRANT SELECT (id) ON delegated TO guest WITH GRANT OPTION;
SET ROLE leaver;
CREATE TYPE theirs.item_kind AS ENUM ('a');
CREATE TABLE theirs.item (id serial PRIMARY KEY, k theirs.item_kind);
CREATE VIEW theirs.items AS TABLE theirs.item;
CREATE FUNCTION theirs.item_count(int, OUT n int) RETURN 1;
SELECT lo_create(4711);
SQL
my ($watcher, $holder, $other) = map { $c->session($_) } 1, 1, 2;
my $database = must($holder, 'SELECT current_database()');
must($_, 'SET client_min_messages = error') for $holder, $other;

# Runs each statement on node 2 while node 1 keeps $held open.  Each must end with $expected.
sub beside
{
	my ($held, $expected, @statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($holder, "BEGIN; $held");
	must($other, 'SET lock_timeout = ' . ($expected eq 'ok' ? 1000 * MgCluster::limit_s(10) : 200));
	for my $sql (@statements)
	{
		my $r = $other->run($sql);
		is($r->{ok} ? 'ok' : $r->{sqlstate}, $expected,
			"$sql " . ($expected eq 'ok' ? 'passes' : 'waits for') . " $held");
		must($other, 'RESET ROLE; RESET mgrepl.mode');
	}
	must($holder, 'ROLLBACK');
	must($other,  'RESET lock_timeout');
	return;
}
sub passes { my ($held, @statements) = @_; return beside($held, 'ok',    @statements); }
sub waits  { my ($held, @statements) = @_; return beside($held, '55P03', @statements); }

my $write = 'UPDATE stock SET n = n + 1';
my $migrate =
  'SET ROLE team; CREATE TABLE fresh (n int CHECK (twice(n) > 0)); DROP TABLE fresh';

# ---- GRANT and REVOKE without a grant option ----
passes("SET LOCAL ROLE guest; $_", $write, $migrate)
  for "REVOKE ALL ON DATABASE $database FROM PUBLIC", 'REVOKE ALL ON SCHEMA public FROM team',
  'GRANT USAGE ON LANGUAGE sql TO heir', 'REVOKE ALL ON FUNCTION lower(text) FROM PUBLIC';
passes("SET LOCAL mgrepl.mode = optimistic; SET LOCAL ROLE guest; $_", $write)
  for 'GRANT SELECT ON stock TO heir', 'REVOKE SELECT ON stock FROM leaver';

# These would give the statement an effect on a node that applies them first.
waits("SET LOCAL ROLE guest; REVOKE ALL ON SCHEMA public FROM team",
	'GRANT ALL ON SCHEMA public TO guest WITH GRANT OPTION', 'ALTER SCHEMA public OWNER TO guest',
	'ALTER ROLE guest SUPERUSER');
waits('SET LOCAL ROLE guest; GRANT USAGE ON LANGUAGE sql TO heir',
	'GRANT USAGE ON LANGUAGE sql TO guest WITH GRANT OPTION',
	'SET ROLE team; GRANT USAGE ON LANGUAGE sql TO unused');

# With a grant option, even for a column, REVOKE keeps its keys.
waits('REVOKE ALL ON SCHEMA public FROM team', $migrate);
waits('SET LOCAL mgrepl.mode = optimistic; SET LOCAL ROLE guest; REVOKE SELECT (id) ON delegated FROM heir',
	'INSERT INTO delegated VALUES (1)');

# ---- a name is a role only where the syntax has one ----
my @membership = ('REVOKE payroll FROM billing', 'GRANT payroll TO billing');
passes($_, @membership)
  for 'CREATE TABLE customer (billing text)', 'ALTER TABLE stock ADD billing text',
  q{CREATE TYPE department AS ENUM ('billing')};
waits($_, 'DROP ROLE unused', 'ALTER ROLE unused RENAME TO used')
  for 'ALTER TABLE stock OWNER TO unused', 'ALTER FUNCTION twice OWNER TO unused',
  'GRANT SELECT ON stock TO unused', 'CREATE POLICY own ON stock TO unused USING (true)',
  'CREATE SCHEMA fresh AUTHORIZATION unused', q{CREATE TABLE fresh (r regrole[] DEFAULT '{unused}')},
  'CREATE FUNCTION fresh() RETURNS int SET role = unused RETURN 1',
  q{SET LOCAL mgrepl.mode = optimistic; ALTER TABLE stock ADD a aclitem DEFAULT 'unused=r/team'};

# ---- from PostgreSQL 16 on, a role's creator is a member that has none of its privileges ----
must($holder, q{CREATE ROLE founder CREATEROLE; GRANT CREATE ON SCHEMA public TO founder;
	SET ROLE founder; CREATE ROLE clerk; CREATE ROLE office; CREATE ROLE visitor; RESET ROLE});
my $founder_migrates = 'SET ROLE founder; CREATE TABLE fresh (); DROP TABLE fresh';
passes("SET LOCAL ROLE founder; $_", $founder_migrates, 'SET ROLE founder; ALTER ROLE visitor LOGIN')
  for 'GRANT office TO clerk', 'ALTER GROUP office ADD USER clerk', 'ALTER ROLE clerk NOINHERIT',
  'CREATE ROLE newcomer; GRANT office TO newcomer', 'ALTER ROLE clerk RENAME TO scribe';
must($holder, 'GRANT office TO clerk');
passes($_, $founder_migrates)
  for 'REVOKE office FROM clerk', 'DROP ROLE clerk', 'DROP OWNED BY clerk',
  'REVOKE ALL ON SCHEMA public FROM clerk';
if ($c->major >= 16)
{
	# The founder administers "ward" only as a member of clerk, office and guardian.
	must($holder, q{CREATE ROLE guardian; CREATE ROLE ward ADMIN guardian;
		REVOKE office FROM founder;
		GRANT guardian TO office WITH INHERIT FALSE, SET FALSE});
	waits($_, map { "SET ROLE founder; $_" } 'ALTER ROLE ward LOGIN', q{COMMENT ON ROLE ward IS ''},
		'ALTER ROLE ward RENAME TO pupil', 'ALTER ROLE ward SET work_mem = 64')
	  for 'REVOKE office FROM clerk', 'ALTER GROUP office DROP USER clerk', 'DROP ROLE clerk';

	# Together, the two grants would close a cycle.  A new name would hide it.
	must($holder, 'REVOKE office FROM clerk');
	waits('GRANT office TO clerk', 'GRANT founder TO guardian', 'ALTER ROLE founder RENAME TO elder',
		'GRANT clerk TO founder WITH INHERIT TRUE');
	for my $option ('INHERIT TRUE, SET FALSE', 'INHERIT FALSE, SET TRUE')
	{
		must($holder, "GRANT clerk TO founder WITH $option");
		waits('GRANT office TO clerk', $founder_migrates);
	}
}

# ---- DROP OWNED and REASSIGN OWNED ----
passes('SET LOCAL ROLE guest; SELECT lo_create(0); REASSIGN OWNED BY guest TO guest', $write, $migrate);
passes(
	'REASSIGN OWNED BY payroll TO payroll; REASSIGN OWNED BY leaver TO leaver',
	'SET ROLE billing; CREATE VIEW invoices AS SELECT 1; DROP VIEW invoices',
	q{SET ROLE leaver; ALTER TYPE theirs.item_kind RENAME TO kind; ALTER TYPE theirs.kind RENAME TO item_kind},
	'REASSIGN OWNED BY unused TO heir');
is(outcome($other->run('SET ROLE guest; REASSIGN OWNED BY team TO team')),
	'42501', 'reassigning to the same role needs its privileges');
must($other, 'RESET ROLE');
for my $held ('REASSIGN OWNED BY leaver TO heir', 'DROP OWNED BY leaver')
{
	passes($held, $write, 'SET ROLE team; SELECT lo_create(0)', 'CREATE ROLE brief; DROP ROLE brief',
		'CREATE SCHEMA apart; CREATE TABLE apart.fresh (); DROP SCHEMA apart CASCADE');
	waits(
		$held,
		'INSERT INTO theirs.item DEFAULT VALUES',
		q{SET mgrepl.mode = optimistic; INSERT INTO theirs.item VALUES (9)},
		'SELECT lo_unlink(4711)',
		'SET ROLE leaver; SELECT lo_create(0)',
		'SET ROLE leaver; CREATE TABLE fresh ()',
		'ALTER TABLE delegated OWNER TO leaver',
		'CREATE TABLE fresh (k theirs.item_kind)',
		'CREATE VIEW fresh AS SELECT theirs.item_count(1)',
		'CREATE VIEW fresh AS TABLE theirs.items',
		'CREATE TABLE theirs.fresh ()',
		'DROP ROLE leaver');
}

# A privilege on a parameter makes the statement wide, in the main database as in the others.
must($holder, 'GRANT SET ON PARAMETER log_statement TO leaver');
{
	my $main = $c->main;
	my ($dropper, $migration) = map { $main->session($_) } 1, 2;
	must($dropper, 'GRANT CREATE ON SCHEMA public TO leaver');
	must($dropper, 'BEGIN; DROP OWNED BY leaver');
	is(outcome($migration->run('SET lock_timeout = 200; SET ROLE leaver; CREATE TABLE late ()')),
		'55P03', 'a wide DROP OWNED excludes the DDL of its role in the main database');
	must($dropper, 'ROLLBACK');
	must($dropper, 'REVOKE CREATE ON SCHEMA public FROM leaver');
}
must($holder, 'REVOKE SET ON PARAMETER log_statement FROM leaver');

# A large object that the role commits on the statement's node during the wait is reassigned too.
my $creator = $c->session(1);
must($creator, 'BEGIN; SET LOCAL ROLE leaver; SELECT lo_create(4712)');
$holder->start('BEGIN; REASSIGN OWNED BY leaver TO heir');
$c->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = ' . $holder->pid, 1);
must($creator, 'COMMIT');
ok($holder->finish->{ok}, 'REASSIGN OWNED waits for the creator of a large object');
is(outcome($other->run('SET lock_timeout = 200; SELECT lo_unlink(4712)')), '55P03', 'and then holds it');
must($holder, 'COMMIT');
must($other, 'RESET lock_timeout');

my $owned = q{SELECT count(*) FROM pg_shdepend WHERE refobjid = 'heir'::regrole AND deptype = 'o'};
is($c->sql($_, $owned), 8, "on node $_, the new owner has all objects") for $c->all;
must($other, 'DROP OWNED BY heir, leaver; DROP ROLE leaver');
is($c->sql($_, $owned), 0, "on node $_, they are dropped") for $c->all;

is($c->status($_, 'definitions_differ'), 0, "node $_ got the origin's results") for $c->all;
$c->same_content('the nodes are equal');
done_testing();
