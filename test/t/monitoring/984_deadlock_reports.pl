# A deadlock between nodes is detailed, logged and counted as on one server.

use strict;
use warnings;

use List::Util qw(sum);
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, mode => 'transparent',
	conf => "deadlock_timeout = 1h\nmgrepl.ddl_idle_timeout = 0\nmgrepl.ddl_wait_timeout = 0\n",
	setup => q{CREATE ROLE alice; CREATE ROLE bob;
		CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY);
		INSERT INTO a VALUES (1), (2), (3);
		ALTER TABLE a OWNER TO alice; ALTER TABLE b OWNER TO bob;
		GRANT ALL ON a, b TO alice, bob});
my ($victim, $other, $third, $watcher) = map { $c->session($_) } 1, 2, 2, 3;
my ($one, $two, $three) =
  map { $_->[0]->pid . qq{ on node "n$_->[1]"} } [ $victim, 1 ], [ $other, 2 ], [ $third, 2 ];
my ($oid_a, $oid_b) = map { must($victim, "SELECT '$_'::regclass::oid") } qw(a b);
my $database = must($victim, 'SELECT oid FROM pg_database WHERE datname = current_database()');
my $deadlocks = 0;

must($victim, 'SET deadlock_timeout = 50; SET ROLE alice');
must($other, 'SET ROLE bob');

sub row { my ($id) = @_; return "SELECT FROM a WHERE id = $id FOR UPDATE"; }
sub advisory { my ($key) = @_; return "SELECT pg_advisory_xact_lock($key)"; }

# Closes a cycle with this statement.  Returns the client's error and the new part of the log.
sub close_cycle
{
	my ($sql) = @_;
	my $offset = -s $c->node(1)->logfile;
	my $result = $victim->run($sql);

	must($victim, 'ROLLBACK');
	$deadlocks++;
	return ($result->{err},
		PostgreSQL::Test::Utils::slurp_file($c->node(1)->logfile, $offset) =~ s/^\t//mgr);
}

# ---- each kind of lock ----

my $tuple = "AccessExclusiveLock on tuple of relation $oid_a of database $database";
for my $case (
	[   'rows', map({ "DELETE FROM a WHERE id = $_" } 1, 2, 1, 2), $tuple, $tuple,
		'while locking tuple in relation "a"' ],
	[   'tables', 'LOCK a', 'LOCK b', 'TABLE a', 'LOCK b IN SHARE MODE',
		"AccessShareLock on relation $oid_a of database $database",
		"ShareLock on relation $oid_b of database $database", 'while locking relation "b"' ],
	[   'advisory locks', map({ advisory($_) } 1, 2, 1, 2),
		map { "ExclusiveLock on advisory lock [$database,0,$_,1]" } 1, 2 ],
	[   'DDL', 'TABLE b', 'TABLE a', 'ALTER TABLE b ADD x int', 'ALTER TABLE a ADD x int',
		map({ "AccessExclusiveLock on relation $_ of database $database" } $oid_b, $oid_a),
		'while locking relation "a"' ])
{
	my ($name, $victim_holds, $other_holds, $other_wants, $victim_wants, $others_lock,
		$victims_lock, $context) = @$case;
	my $cycle = "DETAIL:  Process $one waits for $victims_lock; blocked by process $two.\n"
	  . "Process $two waits for $others_lock; blocked by process $one.\n";

	must($victim, "BEGIN; $victim_holds");
	must($other, "BEGIN; $other_holds");
	start_waiting($watcher, $other, "/* secret */ $other_wants");
	my ($error, $log) = close_cycle($victim_wants);
	like($error, qr/40P01: deadlock detected\n\Q$cycle\EHINT:  See the server log of node "n1"/,
		"$name: the error has the cycle");
	like($error, qr/^CONTEXT:  \Q$context\E$/m, '... and the name of the table') if $context;
	unlike($error, qr/secret/, '... but no statement of the other session');
	like($log =~ s/^;\n//mgr,
		qr/\Q${cycle}Process $one: $victim_wants\E\n\QProcess $two: \E.*secret.*\Q$other_wants\E/,
		'... the log also has both statements');
	is($other->finish->{err}, '', '... and the other session continues');
	must($other, 'ROLLBACK');
}

# ---- a cycle through a local lock ----

must($victim, 'BEGIN; ' . row(1));
must($other, 'RESET ROLE; SET deadlock_timeout = 50; BEGIN; ' . advisory(1));
must($third, 'BEGIN; ' . row(2));
$third->start(advisory(1));
$c->wait_sql(2, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1);
must($victim, q{RESET ROLE; SET LOCAL deadlock_timeout = '1h'});
start_waiting($watcher, $victim, row(2));
my $error = $other->run(row(1))->{err};
like($error,
	qr/DETAIL:  Process $two waits .* by process $one[.]
Process $one waits .* by process $three[.]
Process $three waits for a lock on that node; blocked by process $two[.]\n/,
	'a cycle through a local lock has all three sessions');
$deadlocks++;
must($other, q{ROLLBACK; RESET deadlock_timeout});
$third->finish;
must($third, 'ROLLBACK');
$victim->finish;
must($victim, 'ROLLBACK');

# ---- a node that does not answer ----

must($victim, 'BEGIN; ' . row(1));
must($other, 'BEGIN; ' . row(2));
start_waiting($watcher, $other, row(1));
must($watcher, 'SELECT FROM mgrepl.sessions');
$c->pause_workers(2, 'mgrepl sessions', 1);
($error, my $log) = close_cycle(row(2));
$c->resume(2);
like($error, qr/40P01: deadlock detected\nDETAIL:  Process $one waits for $tuple/,
	'the victim does not wait for a node that does not answer');
like($log, qr/^Process $two: <backend information not available>$/m, '... and the log says so');
$other->finish;

# ---- the counter ----

$_->quit for $victim, $other;
my $count = 'SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()';
is(sum(map { $c->sql($_, $count) } $c->all), $deadlocks, 'each deadlock is counted once');

done_testing();
