# A conflict neither repeats a write to another server nor leaves one behind.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

my $far = PostgreSQL::Test::Cluster->new('far');
$far->init;
$far->start;
$far->safe_psql('postgres', q{CREATE TABLE sent (id int); CREATE TABLE gated (id int);
	CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER gate AFTER INSERT ON gated INITIALLY DEFERRED
		FOR EACH ROW EXECUTE FUNCTION pass();
	CREATE TABLE checked (id int UNIQUE INITIALLY DEFERRED)});

my ($host, $port) = ($far->host, $far->port);
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres', nodes => 2, calm => 1);
$c->sql(1, qq{CREATE EXTENSION postgres_fdw; CREATE EXTENSION dblink;
	CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw
		OPTIONS (host '$host', port '$port', dbname 'postgres');
	CREATE USER MAPPING FOR CURRENT_USER SERVER far;
	CREATE FOREIGN TABLE sent (id int) SERVER far;
	CREATE FOREIGN TABLE gated (id int) SERVER far;
	CREATE FOREIGN TABLE checked (id int) SERVER far;
	CREATE TABLE routed (id int) PARTITION BY LIST (id);
	CREATE FOREIGN TABLE part PARTITION OF routed DEFAULT SERVER far OPTIONS (table_name 'sent');
	CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0), (2, 0);
	CREATE TABLE many (id int PRIMARY KEY);
	CREATE FUNCTION send() RETURNS text LANGUAGE plpgsql
		AS \$\$ BEGIN RETURN dblink_exec('far', 'INSERT INTO sent VALUES (1)'); END \$\$});
$c->settle;

my $bump = 'UPDATE t SET v = v + 1 WHERE id = 1';
my $many = 'DELETE FROM many; INSERT INTO many SELECT generate_series(1, 2000)';

# Returns the number of rows on the other server, and deletes them.
sub take_sent
{
	return $far->safe_psql('postgres',
		'WITH d AS (DELETE FROM sent RETURNING 1) SELECT count(*) FROM d');
}

sub wait_until_blocked
{
	my ($node, $session, $pid) = @_;

	MgCluster::wait_for('the session to wait or end', sub {
		$session->finished || $c->sql($node, "SELECT wait_event_type IN ('Extension', 'Lock')
			FROM pg_stat_activity WHERE pid = $pid") eq 't' });
	return;
}

# Runs $before and $end in a new session of node 1.  In between, node 2 commits a conflicting change
# that node 1 has not applied.  Returns the SQLSTATE of $end.
sub conflict
{
	my ($before, $end) = @_;
	my $session = $c->session(1);
	my $pid = $session->pid;

	BAIL_OUT("could not run $before") if !$session->run($before)->{ok};
	$c->pause_appliers(1);
	$c->unconfirmed(2, "BEGIN ISOLATION LEVEL SERIALIZABLE; $bump; COMMIT");
	$session->start($end);
	wait_until_blocked(1, $session, $pid);
	$c->resume(1);
	my $result = $session->finish;
	$session->quit;
	$c->settle;
	return $result->{ok} ? 'ok' : $result->{sqlstate};
}

# ---- postgres_fdw ----

my $file = PostgreSQL::Test::Utils::tempdir() . '/row';
append_to_file($file, "1\n");
for my $write ('INSERT INTO sent VALUES (1)', 'INSERT INTO routed VALUES (1)',
	"COPY sent FROM '$file'", "COPY routed FROM '$file'",
	"INSERT INTO sent VALUES (1); $many")
{
	is(conflict("BEGIN; $bump; $write", 'COMMIT') . ' ' . take_sent(), '40001 0',
		"a conflict rolls back $write");
}
is(conflict('SELECT', "WITH u AS ($bump RETURNING id) INSERT INTO routed TABLE u") . ' '
	  . take_sent(), '40001 0', '... and a single statement');

my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t; INSERT INTO sent VALUES (1)';
is(conflict("$serializable; $_", 'COMMIT') . ' ' . take_sent(), '40001 0', "a changed read, and $_")
  for 'UPDATE t SET v = 1 WHERE id = 2', 'SELECT';

$far->safe_psql('postgres', 'INSERT INTO sent VALUES (1)');
is(conflict("BEGIN; $bump; TRUNCATE sent", 'COMMIT') . ' ' . take_sent(), '40001 1', 'TRUNCATE');

for my $mode (qw(optimistic transparent))
{
	$c->sql(1, "SET mgrepl.mode = $mode; $_; $bump; COMMIT")
	  for $serializable, "BEGIN; INSERT INTO sent VALUES (1); $many";
	is(take_sent(), 2, "$mode: transactions without a conflict commit");
}

my $value = 'SELECT v FROM t WHERE id = 1';
$c->settle;
my $before = $c->sql(2, $value);
is($c->try(1, "BEGIN; $bump; INSERT INTO checked VALUES (1), (1); COMMIT")->{sqlstate}, '23505',
	'a failed remote commit fails the transaction');

# While the other server commits, no node can overtake the transaction.
my $gate = $far->background_psql('postgres');
my ($first, $second) = map { $c->session($_) } 1, 2;
my $pid = $second->pid;
$gate->query_safe('SELECT pg_advisory_lock(1)');
$first->start("BEGIN; $bump; INSERT INTO gated VALUES (1); COMMIT");
$far->poll_query_until('postgres', 'SELECT count(*) = 1 FROM pg_locks WHERE NOT granted')
  or BAIL_OUT('the remote commit did not start');
$second->start($bump);
wait_until_blocked(2, $second, $pid);
$gate->quit;
ok($first->finish->{ok}, 'a transaction wins once its remote commit has begun');
ok($second->finish->{ok}, '... and the other writer follows');
$c->settle;
is($c->sql(2, $value), $before + 2, 'both changes count, and not the failed one');

# ---- dblink ----

is(conflict('SELECT', $bump), 'ok', 'a statement without dblink is retried');
is(conflict('SELECT', $_) . ' ' . take_sent(), '40001 1', "not retried: $_")
  for "$bump RETURNING dblink_exec('far', 'INSERT INTO sent VALUES (1)')",
  "DO 'BEGIN PERFORM send(); $bump; END'";

$c->sql(1, q{CREATE FUNCTION send_and_read() RETURNS int LANGUAGE plpgsql
	AS 'BEGIN PERFORM send(); RETURN (SELECT count(*) FROM many); END'});
$c->settle;
my $holder = $c->session(1);
$holder->run('SET mgrepl.replicate = off; SET mgrepl.cluster_locks = off; BEGIN; LOCK many');
is($first->run('CREATE TABLE filled AS SELECT send_and_read()')->{sqlstate} . ' ' . take_sent(),
	'40001 1', 'DDL that finds a table locked is not restarted');

$_->quit for $first, $second, $holder;
$far->stop;
$c->same_content('in the end');

done_testing();
