# A node that was down at the switch follows its rules before its own extension is updated.  The
# converter runs no code of a user who replaces an unlogged sequence meanwhile.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must);
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to (?:unlogged table|database) .* are not replicated/);

my $c = MgRelease->new('1.7')->cluster(built_in => 1, calm => 1,
	conf  => "max_prepared_transactions = 2\n",
	setup => q{
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE UNLOGGED SEQUENCE numbers;
CREATE UNLOGGED TABLE of_both (id int);
CREATE FUNCTION tell() RETURNS bigint LANGUAGE plpgsql AS
	$$BEGIN RAISE LOG 'called by %', current_user; RETURN 1; END$$;
RESET ROLE;
CREATE DATABASE crm;
\c crm
CREATE TABLE t (v text)});
my $crm = $c->in('crm');

$c->sql($_, "INSERT INTO of_both VALUES ($_)") for 1, 3;
for my $i (2, 1)
{
	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
}
$c->node(3)->stop;

# ---- the switch ----
$c->sql(1, q{BEGIN; SELECT pg_advisory_xact_lock(7); PREPARE TRANSACTION 'p'});
is($c->sql(1, 'SELECT pg_try_advisory_xact_lock(7)'), 't',
	'before the switch, a prepared transaction keeps no advisory lock');
$c->sql(1, q{ROLLBACK PREPARED 'p'});

my $owner = $c->session(1);
must($owner, $_) for 'SET ROLE app', 'BEGIN', 'ALTER SEQUENCE numbers RENAME TO renamed',
  'CREATE VIEW numbers AS SELECT public.tell() AS last_value, true AS is_called';
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for 1, 2;
$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE relation = 'numbers'::regclass
	AND mode = 'AccessShareLock' AND NOT granted}, 1);
must($owner, 'COMMIT');
$owner->quit;
$crm->sql(2, q{INSERT INTO t VALUES ('new')});
$c->sql(1, 'ALTER TABLE of_both SET LOGGED');

# ---- the stopped node returns, and keeps its extension ----
MgRelease::upgrade($c, 3);
MgRelease::wait_for_all($c);
$crm->refuses(3, q{INSERT INTO t VALUES ('x')}, '55000', qr/only node "n2" serves it/,
	'the node refuses a database that another one serves');
is(join('', map { slurp_file($_) } glob $c->node(3)->data_dir . '/*/unlogged_rows.*'), "3\n",
	'... and has saved the unlogged rows that were replaced');

ok($c->wait_sql(1, q{SELECT relpersistence FROM pg_class WHERE relname = 'renamed'}, 'p'),
	'the renamed sequence is converted');
unlike(slurp_file($c->node(1)->logfile), qr/LOG: +called by/, '... without a query of the view');
$c->sql(3, 'ALTER EXTENSION mgrepl UPDATE');

done_testing();
