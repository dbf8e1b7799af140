# A transaction commits in all node groups or in none, and its client is told the truth.

use strict;
use warnings;

use MgGroups;
use Test::More;

MgLogs::expect_cancels();

my $rig = MgGroups->new(groups => 2, calm => 1);
my ($q, $ga, $gb) = $rig->clusters;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n >= 0), s text);
	INSERT INTO t SELECT i, 0, 'private' FROM generate_series(1, 20) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 4);
	CREATE TABLE here (id serial PRIMARY KEY);
	CREATE ROLE writer; GRANT UPDATE ON t TO writer});
my ($in_a, $in_b) = map { $_->sql(1, 'SELECT min(id) FROM t') } $ga, $gb;
my $both = "WHERE id IN ($in_a, $in_b)";
my ($one, $two, $member) = ($q->session(1), $q->session(1), $gb->session(1));
my $waits = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'};
my $cut   = q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
	WHERE application_name LIKE 'ng_%'};

sub values_now { return $q->sql(1, "SELECT min(n), max(n) FROM t $both"); }
sub decisions  { return $q->sql(1, 'SELECT count(*) FROM mgrepl_tokens.committed'); }
sub outcome    { my ($sql) = @_; return $one->run($sql)->{sqlstate} // 'ok'; }

for my $case (
	[ 0, "SELECT count(*) FROM t; UPDATE t SET n = 1 WHERE id = $in_a" ],
	[ 0, "SAVEPOINT s; UPDATE t SET n = 9; ROLLBACK TO s; UPDATE t SET n = 1 WHERE id = $in_b" ],
	[ 0, "INSERT INTO t VALUES (100 + nextval('here_id_seq'))" ],
	[ 1, "SAVEPOINT s; UPDATE t SET n = n + 1 $both; RELEASE s" ],
	[ 1, "SELECT FROM t WHERE id = $in_a FOR UPDATE; INSERT INTO here DEFAULT VALUES" ],
	[ 1, "UPDATE t SET n = n WHERE id = $in_a; NOTIFY changed" ])
{
	my $before = decisions();
	$q->sql(1, "BEGIN; $case->[1]; COMMIT");
	is(decisions() - $before, $case->[0], "decisions for: $case->[1]");
}
is(values_now(), '2|2', 'savepoints are followed');

my $odd = q{it's $1 \ "; FOR UPDATE};
is($q->sql(1, "INSERT INTO t VALUES (50, NULL, \$x\$$odd\$x\$) RETURNING n, s"),
	"|$odd", 'parameters stay values');
like($one->run('INSERT INTO t VALUES (50)')->{err},
	qr/already exists.*CONSTRAINT NAME:  t_pkey/s, 'errors keep their fields');
my $hidden = $q->try(1, 'SET ROLE writer; UPDATE t SET n = -1');
is($hidden->{sqlstate}, '23514', 'a role without SELECT violates a constraint');
unlike($hidden->{err}, qr/private/, '... and does not see the row');

# Waiting
$two->run("BEGIN; UPDATE t SET n = n + 1 $both");
is(outcome("BEGIN; SET LOCAL lock_timeout = 20; DELETE FROM t $both; ROLLBACK"),
	'55P03', 'lock_timeout applies in the group');
my $pid = $one->pid;
$one->start("BEGIN; DELETE FROM t WHERE id = 50; SAVEPOINT s; DELETE FROM t WHERE id = $in_b");
$gb->wait_sql(1, $waits, 1);
$q->sql(1, "SELECT pg_cancel_backend($pid)");
is($one->finish->{sqlstate}, '57014', 'a wait can be canceled');
$one->start("ROLLBACK TO s; UPDATE t SET n = n + 1 WHERE id = $in_a;
	UPDATE t SET n = n + 1 WHERE id = $in_b; COMMIT");
$ga->wait_sql(1, $waits, 1);
$two->run('COMMIT');
is($one->finish->{err}, '', 'a writer waits through the two phases of another');
is(values_now(), '4|4', '... and no update is lost');

# Failures at COMMIT
$gb->sql(1, q{
	CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN PERFORM pg_advisory_xact_lock(1), 1 / (NEW.n - 13); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON t INITIALLY DEFERRED
		FOR EACH ROW EXECUTE FUNCTION late()});
is(outcome("UPDATE t SET n = 13 $both"), '22012', 'one group fails to prepare');
is($q->sql(1, 'SELECT count(*) FROM mgrepl.in_doubt'), 0, '... and nothing stays prepared');
$member->run('SELECT pg_advisory_lock(1)');
for my $case ([ "WHERE id = $in_b", '08007' ], [ $both, '08006' ])
{
	$one->start("UPDATE t SET n = 7 $case->[0]");
	$gb->wait_sql(1, $waits, 1);
	$gb->sql(1, $cut);
	is($one->finish->{sqlstate}, $case->[1], "a connection is lost during COMMIT: $case->[1]");
}
$member->run('SELECT pg_advisory_unlock(1)');
$one->run("BEGIN; UPDATE t SET n = 8 $both; SAVEPOINT s");
$gb->sql(1, $cut);
$one->run('SELECT count(*) FROM t; ROLLBACK TO s');
is(outcome('COMMIT'), '08006', 'a savepoint cannot hide a lost part');
is(values_now(), '4|4', 'none of these has changed a row');

$two->run('BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
$one->start("UPDATE t SET n = 5 $both");
$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt WHERE NOT committed', 2);
$gb->sql(1, $cut);
$two->run('COMMIT');
is($one->finish->{err} . values_now(), '5|5', 'the second phase reconnects');

# Refusals
my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $write        = "UPDATE t SET n = n WHERE id = $in_a";
is(outcome("$serializable; SELECT FROM t WHERE id = $in_a; $write; COMMIT"),
	'ok', 'SERIALIZABLE works in one group');
$q->refuses(1, $_->[0], '0A000', $_->[1], "refused: $_->[0]")
  for [ "$serializable; SELECT count(*) FROM t", qr/more than one/ ],
  [ "$serializable; TABLE here; $write; COMMIT", qr/query cluster/ ],
  [ "SET mgrepl.mode = optimistic; $write",      qr/optimistic/ ],
  [ "BEGIN; INSERT INTO t VALUES (60); PREPARE TRANSACTION 'x'", qr/cannot PREPARE/ ],
  [ "BEGIN; SELECT mgrepl.group_query('a', '', true); PREPARE TRANSACTION 'x'", qr/node group/ ];

my ($host, $port) = ($ga->node(1)->host, $ga->node(1)->port);
is( $q->sql(1, qq{
	CREATE EXTENSION postgres_fdw;
	CREATE SERVER plain FOREIGN DATA WRAPPER postgres_fdw
		OPTIONS (host '$host', port '$port', dbname 'postgres');
	CREATE USER MAPPING FOR CURRENT_USER SERVER plain;
	CREATE FOREIGN TABLE settings (name text, setting text) SERVER plain
		OPTIONS (schema_name 'pg_catalog', table_name 'pg_settings');
	SELECT setting FROM t, settings WHERE id = $in_a AND name = 'transaction_isolation'}),
	'repeatable read', 'other servers of postgres_fdw are not affected');

$_->quit for $two, $member;

# The postmaster dies while a session waits for a group after its local commit.
$one->run("BEGIN; SELECT FROM t WHERE id = $in_a; INSERT INTO here VALUES (-1)");
$ga->pause(1);
$one->start('COMMIT');
$q->wait_sql(1, 'SELECT count(*) FROM here WHERE id = -1', 1);
my @pids = $q->processes(1);
$q->node(1)->kill9;
ok(!grep({ !MgCluster::has_ended($_) } @pids), 'all processes follow their postmaster');
$one->{psql}{run}->kill_kill;
$ga->resume(1);
is(join('', grep { /PANIC/ } $q->unexpected_log), '', '... without a PANIC');

done_testing();
