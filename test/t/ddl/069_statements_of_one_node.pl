
# Two sessions of one node, which no reservation orders against each other: what a
# statement has looked at is looked at again at its place; and a statement that
# waits for a session of its own node stops no writer elsewhere.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/cache lookup failed for relation/);

# Sessions stand still for as long as others take, on whatever machine.
# Only appliers of the main database can be paused.
my $c = MgCluster->new(nodes => 2, main => 'postgres', calm => 1, conf => "mgrepl.ddl_idle_timeout = '300s'\n", setup => q{
CREATE TABLE p (id int PRIMARY KEY);
CREATE TABLE gone (id int PRIMARY KEY);
CREATE TABLE w1 (id int PRIMARY KEY, v int);
CREATE TABLE w2 (id int PRIMARY KEY, v int);
CREATE TABLE w3 (id int PRIMARY KEY, v int);
});

my ($holder, $first, $second) = map { $c->session(1) } 1 .. 3;

# Starts a statement on node 1 and returns when it waits for a lock of $blocker, or else of $holder.
sub start_waiting
{
	my ($s, $sql, $blocker) = @_;
	my ($pid, $blocker_pid) = map { $_->pid } $s, $blocker // $holder;
	$s->start($sql);
	$c->wait_sql(1, "SELECT $blocker_pid = ANY (pg_blocking_pids($pid))");
	return;
}

# A timeout that must not end a wait shows only with time.  That counts from when node 1 is seen in the state.
sub stays_for
{
	my ($time, $state) = @_;
	$c->wait_sql(1, "SELECT $state");
	my $since = $c->sql(1, 'SELECT now()');
	$c->wait_sql(1, "SELECT now() > timestamptz '$since' + '$time'");
	return;
}

sub ended
{
	my ($r, $what) = @_;
	ok($r->{ok}, $what) or diag($r->{err});
	return;
}

# ---- IF [NOT] EXISTS beside a statement that is not committed: as on one server, nothing happens ----
$holder->run('BEGIN; LOCK TABLE gone IN ACCESS SHARE MODE');
start_waiting($first, 'DROP TABLE gone');
ended($second->run('CREATE TABLE IF NOT EXISTS gone (id int PRIMARY KEY, again int)'), 'a table that is being dropped exists');
$holder->run('COMMIT');
ended($first->finish, 'it is dropped');
$c->settle;
is($c->sql($_, q{SELECT to_regclass('gone') IS NULL}), 't', "node $_ has it no longer") for $c->all;

$holder->run('BEGIN; LOCK TABLE p IN SHARE ROW EXCLUSIVE MODE');
start_waiting($first, 'CREATE TABLE made (id int PRIMARY KEY REFERENCES p)');
ended($second->run('DROP TABLE IF EXISTS made'), 'a table that is being made does not exist');
$holder->run('COMMIT');
ended($first->finish, 'it is made');
$c->settle;
is($c->sql($_, q{SELECT to_regclass('made') IS NULL}), 'f', "node $_ has it") for $c->all;

# ---- the table of ALTER TABLE IF EXISTS appears after the plan ----
$c->sql(1, q{CREATE FUNCTION pass_gate() RETURNS event_trigger LANGUAGE plpgsql AS
	'BEGIN PERFORM pg_advisory_xact_lock(690); END';
	CREATE EVENT TRIGGER gate ON ddl_command_start WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION pass_gate()});
for my $action ('ENABLE ROW LEVEL SECURITY', 'REPLICA IDENTITY FULL', 'ADD b int',
	'DETACH PARTITION slice CONCURRENTLY')
{
	$holder->run('SELECT pg_advisory_lock(690)');
	start_waiting($first, "ALTER TABLE IF EXISTS sudden $action");
	$c->sql(1, 'CREATE TABLE sudden (id int) PARTITION BY HASH (id);
		CREATE TABLE slice PARTITION OF sudden FOR VALUES WITH (MODULUS 1, REMAINDER 0)');
	$holder->run('SELECT pg_advisory_unlock(690)');
	is($first->finish->{sqlstate}, '40001', "$action fails if its table has just appeared");
	is( $c->sql(1, q{SELECT relrowsecurity, relreplident, inhdetachpending
			FROM pg_class JOIN pg_inherits ON inhparent = oid WHERE relname = 'sudden'}),
		'f|d|f', '... and changes nothing on its node');
	$c->sql(1, 'DROP TABLE sudden');
}
$c->sql(1, 'DROP FUNCTION pass_gate CASCADE');
my $detach = 'ALTER TABLE IF EXISTS sudden DETACH PARTITION slice CONCURRENTLY';
ended($c->try(1, $detach), 'without the table, DETACH CONCURRENTLY does nothing');
is($c->try(1, "BEGIN; $detach")->{sqlstate}, '25001', '... but is refused in a transaction block');

# Sets the mode of these three sessions, and of new ones.
local $ENV{PGOPTIONS} = '';

sub use_mode
{
	my ($mode) = @_;
	$ENV{PGOPTIONS} = "-c mgrepl.mode=$mode";
	$_->run("SET mgrepl.mode = $mode") for $holder, $first, $second;
	return;
}

use_mode('optimistic');	# no transparent statement starts on a node that is behind

# ---- ... and beside one that another node has committed, and this one not yet ----
for my $case ([ 'CREATE TABLE late (id int PRIMARY KEY)', 'DROP TABLE IF EXISTS late', 't' ],
	[ 'DROP TABLE made', 'CREATE TABLE IF NOT EXISTS made (id int PRIMARY KEY)', 'f' ])
{
	my ($there, $here, $gone) = @$case;
	my ($table) = $there =~ /TABLE (\w+)/;
	my $pid = $first->pid;
	$c->pause_appliers(1);
	$c->unconfirmed(2, $there);
	$first->start($here);
	MgCluster::wait_for('node 1 to ask', sub { $first->finished || $c->sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Extension'") });
	$c->resume(1);
	ended($first->finish, "$here, behind another node's $there");
	$c->settle;
	is($c->sql($_, "SELECT to_regclass('$table') IS NULL"), $gone, "is done on node $_") for $c->all;
}

# ---- a node that cannot apply keeps no other one waiting for its statement ----
{
	my $pid = $first->pid;
	$c->sql(2, 'CREATE TABLE held (a int); CREATE TABLE behind (a int)');
	$c->settle;

	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO held VALUES (2)');
	$second->start('INSERT INTO behind VALUES (1)');
	$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.activity WHERE stage = 'waiting for its turn'}, 1);
	$first->start('ALTER TABLE held ADD b int');
	$c->wait_sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Extension');
	ended($c->try(2, 'SET mgrepl.confirm = never; SET lock_timeout = 1000; INSERT INTO held VALUES (3); CREATE TABLE beside_held ()'), 'others write and define meanwhile');
	$c->resume(1);
	ended($first->finish, 'and it is done when its node has caught up');
	$second->finish;
	$c->sql(1, 'DROP TABLE held, behind');
}

# ---- nor one that gets stuck while a transaction of it has reserved something ----
{
	my $pid = $first->pid;
	my $limit = MgCluster::limit_s(5);
	my $writes = sub { ended($c->try(2, "SET lock_timeout = '${limit}s'; INSERT INTO held VALUES (4)"), $_[0]) };
	my $waits = sub { $c->wait_sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Extension') };
	my $stuck = sub { $c->settle; $c->pause_appliers(1); $c->sql(2, 'INSERT INTO behind VALUES (2)') };

	$c->sql(2, q{CREATE TABLE held (a int); CREATE TABLE behind (a int); CREATE TABLE slow AS SELECT 1 AS a; CREATE SEQUENCE drawn;
		CREATE FUNCTION works(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
			WHILE EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 69) LOOP END LOOP; RETURN $1; END $$});
	$c->alter_system(1, 'mgrepl.stall_timeout' => '700ms');
	$c->settle;

	for my $case ([ 'its next statement', 'ALTER TABLE behind ADD b int' ], [ 'a sequence, in a savepoint', q{SAVEPOINT s; SELECT nextval('drawn')} ],
		[ 'a moment, again and again', q{DO $$ BEGIN LOOP BEGIN SET LOCAL lock_timeout = 1; ALTER TABLE behind ADD b int; EXIT;
			EXCEPTION WHEN lock_not_available THEN PERFORM pg_sleep(3); END; END LOOP; END $$} ])
	{
		my ($what, $sql) = @$case;
		$first->run('BEGIN; ALTER TABLE held ADD b int');
		$stuck->();
		$first->start($sql);
		$writes->("others write when a migration has waited for $what");
		$c->resume(1);
		like($first->finish->{err}, qr/40001.*mgrepl.stall_timeout/s, 'which is told why it is rolled back');
		$first->run('ROLLBACK');
	}

	$stuck->();
	$first->start('BEGIN; SET LOCAL mgrepl.cluster_locks = on; LOCK TABLE held');
	$waits->();
	$writes->('a lock is not asked for while the node is stuck');
	$c->wait_sql(1, 'SHOW in_hot_standby', 'on');
	is($c->sql(2, 'SHOW in_hot_standby'), 'off', 'the stuck node alone sends clients elsewhere');
	$c->resume(1);
	ended($first->finish, 'but when it has caught up');
	$c->wait_sql(1, 'SHOW in_hot_standby', 'off');
	$first->run('ROLLBACK');

	# The applier of node 1 computes for as long as a session there has an advisory lock.
	$first->run('BEGIN; SET LOCAL mgrepl.cluster_locks = on; SELECT pg_advisory_xact_lock(1)');
	$holder->run('SELECT pg_advisory_lock(69)');
	$c->unconfirmed(2, 'CREATE INDEX ON slow (works(a))');
	$first->start('SELECT pg_advisory_xact_lock(2)');
	$waits->();
	stays_for('2 s', q{EXISTS (SELECT FROM pg_locks WHERE relation = 'slow'::regclass AND mode = 'ShareLock' AND granted)
		AND max(committed) > max(committed) FILTER (WHERE is_self) FROM mgrepl.members});
	ok(!$first->finished, 'a transaction with a reservation waits for an applier that works');
	$holder->run('SELECT pg_advisory_unlock(69)');
	ended($first->finish, 'and goes on behind it');
	$first->run('ROLLBACK');

	$c->alter_system(1, 'mgrepl.stall_timeout' => undef);
	$c->sql(1, 'DROP TABLE held, behind, slow');
}

# ---- lock_timeout ends the wait of a statement for its own node ----
{
	my $limit = MgCluster::limit_s(5);
	my $set = "SET LOCAL lock_timeout = 50; SET LOCAL statement_timeout = '${limit}s'";

	$c->sql(2, 'CREATE TABLE held (a int); CREATE TABLE behind (a int)');
	$c->settle;
	$second->run('BEGIN; ALTER TABLE held ADD b int');
	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO behind VALUES (1)');
	$second->run($set);
	for my $what ('in the middle of a migration', 'and again after a rollback to a savepoint')
	{
		is($second->run('SAVEPOINT s; ALTER TABLE behind ADD b int')->{sqlstate}, '55P03', "lock_timeout ends the wait for a node that is behind: $what");
		$second->run('ROLLBACK TO s');
	}
	$second->run('ROLLBACK');
	is($c->try(1, "BEGIN; $set; $_")->{sqlstate}, '55P03', "so it does for $_") for 'ALTER TABLE held ADD b int', 'DROP TABLE IF EXISTS never_made';
	$c->resume(1);

	# The node falls behind while the statement runs, whose trigger then waits for longer than a try for a lock.
	$c->sql(1, q{CREATE FUNCTION nested() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN RAISE NOTICE ''fired''; WHILE NOT pg_try_advisory_xact_lock(69) LOOP PERFORM pg_sleep(0.01); END LOOP; ALTER TABLE behind ADD c int; RETURN NULL; END';
		CREATE TRIGGER nested AFTER TRUNCATE ON held EXECUTE FUNCTION nested()});
	my ($gate, $pid) = ($c->session(1), $second->pid);
	$gate->run('SELECT pg_advisory_lock(69)');
	$second->start('TRUNCATE held');
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'PgSleep');
	$c->settle;
	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO behind VALUES (2)');
	my $waits_for_node = "wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = $pid";
	$gate->run('SELECT pg_advisory_unlock(69)');
	stays_for('0.6 s', $waits_for_node);
	$c->resume(1);
	my $r = $second->finish;
	is(($r->{sqlstate} // '') . (() = $r->{err} =~ /: fired/g), 1, 'without lock_timeout a statement is not tried anew because its node is behind');

	$c->sql(1, q{CREATE SEQUENCE late; CREATE FUNCTION draws() RETURNS bigint LANGUAGE plpgsql AS
		'BEGIN RAISE NOTICE ''fired''; WHILE NOT pg_try_advisory_xact_lock(69) LOOP PERFORM pg_sleep(0.01); END LOOP; RETURN nextval(''late''); END'});
	$gate->run('SELECT pg_advisory_lock(69)');
	$second->start('CREATE TABLE numbered AS SELECT draws()');
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'PgSleep');
	$c->settle;
	$c->pause_appliers(1);
	$c->sql(2, 'INSERT INTO behind VALUES (2)');
	$gate->run('SELECT pg_advisory_unlock(69)');
	stays_for('0.6 s', $waits_for_node);
	$c->resume(1);
	$r = $second->finish;
	is(($r->{sqlstate} // '') . (() = $r->{err} =~ /: fired/g), 1, 'nor because it waits there for numbers');
	$gate->quit;
	$c->sql(1, 'DROP TABLE held, behind, numbered; DROP FUNCTION nested, draws; DROP SEQUENCE late');
}

use_mode($c->{mode});

# ---- what depends on a table, and is dropped while a statement looks for it ----
my $gone = q{SET mgrepl.replicate = off; SET allow_system_table_mods = on;};
my $row = q{('pg_type'::regclass, 4000000000::oid, 0, 'pg_class'::regclass, 'p'::regclass, 0, 'n')};
$c->sql(1, "$gone INSERT INTO pg_depend VALUES $row");
ended($first->run('ALTER TABLE p RENAME TO renamed'), 'nobody misses it');
$c->sql(1, "$gone DELETE FROM pg_depend WHERE objid = 4000000000");
$c->sql(1, 'ALTER TABLE renamed RENAME TO p');

for my $round (1 .. 8)
{
	$first->start("CREATE SCHEMA s$round; DROP SCHEMA s$round; CREATE TABLE r$round (id int PRIMARY KEY)");
	$second->start("CREATE SCHEMA IF NOT EXISTS s$round; CREATE TABLE IF NOT EXISTS r$round (id int PRIMARY KEY, other int); DROP TABLE IF EXISTS r$round");
	$_->finish for $first, $second;
}
$c->settle;
$c->same_content;

# ---- statements that one server would run side by side wait for each other, and none is the victim of a deadlock ----
use_mode('optimistic');	# transparent ones do not wait (test 274)
ended($holder->run('BEGIN; CREATE TYPE mood AS ENUM ()'), 'a migration has made a type');
start_waiting($first, 'CREATE INDEX w1_v ON w1 (v)');
start_waiting($second, 'CREATE ROLE waits');
ended($holder->run('CREATE TABLE moods (id int PRIMARY KEY, m mood); COMMIT'), 'it goes on with a table');
ended($_->finish, 'who has waited for it is done, too') for $first, $second;

$c->sql(1, 'CREATE SCHEMA a; CREATE SCHEMA b');
ended($holder->run('BEGIN; CREATE TABLE a.t (id int PRIMARY KEY)'), 'a migration in one schema');
start_waiting($first, 'BEGIN; CREATE TABLE b.t (id int PRIMARY KEY)');
ended($holder->run('CREATE TYPE a.e AS ENUM (); COMMIT'), 'it goes on with a type');
ended($first->finish, 'one in another schema was kept waiting');
ended($first->run('CREATE TYPE b.e AS ENUM (); COMMIT'), 'and goes on as well');
use_mode($c->{mode});

$c->sql(1, 'CREATE FUNCTION locks(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN PERFORM pg_advisory_xact_lock(1); RETURN $1; END $$');
$first->run(q{SET deadlock_timeout = '250ms'});	# it looks whom it waits for while the other one waits for it
for my $k (1 .. 3)
{
	$holder->run('SELECT pg_advisory_lock(1)');
	start_waiting($first, 'CREATE INDEX w2_locks ON w2 (locks(1))');
	ended($holder->run("CREATE TABLE not_in_the_way$k (id int PRIMARY KEY)"), 'who waits for a lock of somebody does not make him wait');
	$holder->run('SELECT pg_advisory_unlock(1)');
	ended($first->finish, 'and is done when he has it');
	$first->run('DROP INDEX w2_locks');
}
$first->run('RESET deadlock_timeout');
$c->settle;
$c->same_content('after waiting');

# A name that is taken, perhaps: the first try has run halfway when it gives up.
$holder->run('SET mgrepl.replicate = off; BEGIN; CREATE TABLE numbered (taken int)');
start_waiting($first, 'CREATE TABLE numbered (id serial PRIMARY KEY, p int REFERENCES p)');
$c->wait_sql(1, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $first->pid, $_) for qw(Lock Extension);
$holder->run('ROLLBACK; RESET mgrepl.replicate');
ended($first->finish, 'a statement that is run again is the same one');

# ---- rights are for the table that was named when they were said ----
$c->sql(1, 'CREATE TABLE known (id int PRIMARY KEY)');
ended($holder->run('BEGIN; DROP TABLE known; CREATE TABLE known (id int PRIMARY KEY, secret text)'), 'a table is replaced');
start_waiting($first, 'GRANT SELECT ON known TO PUBLIC');
$c->wait_sql(1, 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $first->pid, 'Lock');
ended($holder->run('COMMIT'), 'while somebody grants rights on it');
like($first->finish->{err}, qr/cache lookup failed for relation/, 'who hears what one server says');
is($c->sql(1, q{SELECT has_table_privilege('pg_monitor', 'known', 'SELECT')}), 'f', 'the new one is nobody else\'s');

# ---- who waits for a reader of its own node stops no writer elsewhere ----
use_mode('optimistic');	# transparent writers queue behind it, as on one server
my $n = 0;
for my $statement ('ALTER TABLE w1 ADD COLUMN more int', 'TRUNCATE w2', 'DROP TABLE w3')
{
	my $table = 'w' . ++$n;
	$holder->run("BEGIN; SELECT count(*) FROM $table");
	start_waiting($first, $statement);
	my $limit = MgCluster::limit_s(10);
	my $r = $c->try(2, "SET statement_timeout = '${limit}s'; " . join('; ', map { "INSERT INTO $table VALUES ($_)" } 1 .. 20));
	ended($r, "node 2 writes while this waits on node 1: $statement");
	ok(!$first->finished, 'it still waits');
	$holder->run('COMMIT');
	ended($first->finish, "then it runs: $statement");
}
use_mode($c->{mode});

# ---- who looks through a large table for a constraint that is not valid yet stops no writer ----
{
	$c->sql(1, q{CREATE TABLE large (id int PRIMARY KEY, v int); INSERT INTO large VALUES (1, 1);
CREATE FUNCTION is_looked_at(int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN IF current_setting('app.waits', true) = 'on' THEN PERFORM pg_advisory_xact_lock(77); END IF; RETURN true; END $$;
ALTER TABLE large ADD CONSTRAINT looked_at CHECK (is_looked_at(v)) NOT VALID});
	$c->settle;
	$holder->run('SELECT pg_advisory_lock(77)');
	$first->run(q{SET app.waits = 'on'});
	my $pid = $first->pid;
	$first->start('ALTER TABLE large VALIDATE CONSTRAINT looked_at');
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'advisory');
	my $limit = MgCluster::limit_s(10);
	ended($c->try($_, "SET statement_timeout = '${limit}s'; UPDATE large SET v = v + 1; INSERT INTO large VALUES (10 + $_, 1)"), "node $_ writes to a table that node 1 looks through"),
	  $c->settle for $c->all;
	ok(!$first->finished, 'which goes on');
	$holder->run('SELECT pg_advisory_unlock(77)');
	ended($first->finish, 'and ends well');
	$first->run('RESET app.waits');

	# ---- nor does who refreshes a view for long keep others from defining something else ----
	$c->sql(1, 'CREATE MATERIALIZED VIEW of_large AS SELECT id, is_looked_at(id) FROM large');
	$c->settle;
	$holder->run('SELECT pg_advisory_lock(77)');
	$first->run(q{SET app.waits = 'on'});
	$first->start('REFRESH MATERIALIZED VIEW of_large');
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'advisory');
	ended($c->try($_, "SET statement_timeout = '${limit}s'; CREATE TABLE beside_view$_ (id int); CREATE FUNCTION beside_view$_() RETURNS int LANGUAGE sql RETURN 1"), "node $_ makes other things while node 1 refreshes a view") for $c->all;
	ok(!$first->finished, 'which goes on, too');
	$holder->run('SELECT pg_advisory_unlock(77)');
	ended($first->finish, 'until it is done');
	$first->run('RESET app.waits');
	$c->settle;
	is($c->sql($_, q{SELECT convalidated, (SELECT sum(v) FROM large) FROM pg_constraint WHERE conname = 'looked_at'}), 't|6', "node $_ has the constraint valid, and all rows") for $c->all;
}

# ---- a REINDEX CONCURRENTLY waits for older snapshots, and who copies the indexes for the REINDEX: one of them gives up ----
{
	$c->sql(1, 'CREATE TABLE copied (id int PRIMARY KEY)');
	$holder->run('BEGIN; INSERT INTO copied VALUES (1)');
	start_waiting($first, 'REINDEX TABLE CONCURRENTLY copied');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE relation = 'copied'::regclass AND mode = 'ShareUpdateExclusiveLock' AND granted}, 1);
	start_waiting($second, 'CREATE TABLE copy (LIKE copied INCLUDING ALL)', $first);
	$holder->run('COMMIT');
	my @ends = map { my $r = $_->finish; $r->{ok} ? 'done' : $r->{sqlstate} } $first, $second;
	like("@ends", qr/^(?:done (?:done|40P01)|40P01 done)$/, 'neither waits for ever');
	$c->settle;
}

# ---- a circle that nobody else looks for, and that is closed long after the statement has begun to wait ----
{
	$c->sql(1, 'CREATE SCHEMA circle; CREATE TABLE circle.t (id int); CREATE TABLE counted (n int); INSERT INTO counted VALUES (0)');
	$holder->run(q{SET deadlock_timeout = '1h'; BEGIN; SELECT * FROM circle.t});
	$first->run('BEGIN; UPDATE counted SET n = 1');
	start_waiting($first, 'DROP SCHEMA circle CASCADE');
	$holder->start('UPDATE counted SET n = 2');
	my $r = $first->finish;
	is($r->{sqlstate}, '40P01', 'a statement that waits for who waits for it is told') or diag($r->{err});
	$first->run('ROLLBACK');
	ended($holder->finish, 'and the other one goes on');
	$holder->run('COMMIT; RESET deadlock_timeout');
	$c->settle;
}

# ---- who empties a table and fills it again keeps out who uses that table, and nobody else ----
{
	$c->sql(1, 'CREATE TABLE origin (id int PRIMARY KEY); INSERT INTO origin VALUES (1); CREATE SCHEMA early; CREATE SCHEMA late');
	$c->sql(1, "CREATE TABLE stage$_ (id serial PRIMARY KEY, o int REFERENCES origin)") for 1 .. 3;
	$c->settle;
	my $limit = 'SET statement_timeout = ' . 1000 * MgCluster::limit_s(10);
	my $reader = $c->session(1);
	$reader->run('BEGIN; SELECT * FROM origin');
	ended($holder->run("$limit; BEGIN; TRUNCATE stage1; INSERT INTO stage1 (o) VALUES (1)"), 'a table is emptied, while the one that it refers to is read');
	$reader->run('COMMIT');
	$reader->quit;
	for my $node ($c->all)
	{
		my $s = $c->session($node);
		ended($s->run("$limit; BEGIN; TRUNCATE stage" . (1 + $node) . ' RESTART IDENTITY CASCADE; INSERT INTO stage' . (1 + $node) . ' (o) VALUES (1); COMMIT'), "node $node does so with another one meanwhile");
		ended($s->run("INSERT INTO origin VALUES (10 + $node); CREATE TABLE beside$node (id int PRIMARY KEY); CREATE FUNCTION beside$node() RETURNS int LANGUAGE sql AS 'SELECT 1'"), "node $node writes and makes other things");
		$s->quit;
	}
	ended($first->run("$limit; BEGIN; TRUNCATE stage2"), 'another session of its node has one, too');
	ended($holder->run('CREATE INDEX ON stage1 (o)'), 'it goes on with an index');

	# Optimistic migrations of one node run one behind the other, and transparent ones side by side.
	my $more = 'CREATE INDEX ON stage2 (o); CREATE SCHEMA staged';
	my $beside = $c->is_transparent ? $first->run($more) : undef;
	start_waiting($first, $more) if !$beside;
	ended($holder->run('CREATE TYPE staged AS ENUM (); COMMIT'), 'and with a type, while the other one is open');
	ended($beside // $first->finish, 'the other one goes on with an index and a schema');
	ended($first->run('COMMIT; RESET statement_timeout'), 'and neither is the victim of a deadlock');
	$holder->run('RESET statement_timeout');
	$c->settle;
	$c->same_content('after emptying tables');
}

# ---- a name without a schema means the same everywhere, whatever is made in a schema that its session prefers ----
$c->sql(1, 'CREATE TABLE late.t (id int PRIMARY KEY); CREATE TABLE late.u (id int PRIMARY KEY); INSERT INTO late.t VALUES (1); INSERT INTO late.u VALUES (1)');
$c->settle;
$holder->run('SET search_path = early, late; BEGIN; TRUNCATE t; ALTER TABLE u ADD COLUMN more int');
{
	my $s = $c->session(2);
	my $pid = $s->pid;
	$s->start('CREATE TABLE early.u (id int PRIMARY KEY); CREATE TABLE early.t (id int PRIMARY KEY); INSERT INTO early.t VALUES (1)');
	MgCluster::wait_for('node 2 to wait', sub { $s->finished || $c->sql(2, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Lock'") });
	ended($holder->run('COMMIT; RESET search_path'), 'tables are changed by names without a schema');
	ended($s->finish, 'others of these names are made in a schema that goes before');
	$s->quit;
	$c->settle;
	is($c->sql($_, q{SELECT (SELECT count(*) FROM early.t), (SELECT count(*) FROM late.t), (SELECT count(more) FROM late.u)}), '1|0|0', "node $_ has changed the same ones") for $c->all;
}

# ---- an index that each node makes for itself keeps no writer waiting, here or elsewhere ----
for my $node ($c->all)
{
	my ($builder, $writer) = map { $c->session($node) } 1 .. 2;
	$writer->run("BEGIN; INSERT INTO w1 VALUES (100 + $node)");
	$builder->run('SET mgrepl.replicate = off');
	my $pid = $builder->pid;
	$builder->start('CREATE INDEX CONCURRENTLY by_v ON w1 (v)');
	$c->wait_sql($node, "SELECT count(*) FROM pg_stat_progress_create_index WHERE pid = $pid AND phase ~ 'waiting'", 1);
	my $limit = MgCluster::limit_s(10);
	ended($c->try($_, "SET statement_timeout = '${limit}s'; UPDATE w1 SET v = 1 WHERE id < 10"), "node $_ writes while node $node makes its index"), $c->settle for $c->all;
	ok(!$builder->finished, 'which waits for an older writer');
	$writer->run('COMMIT');
	ended($builder->finish, "then it is made on node $node");
	$_->quit for $builder, $writer;
}
$c->settle;
is($c->status($_, 'node_state'), 'SYNCED', "node $_ is well") for $c->all;

# ---- who has read a table that another statement waits to alter can define something itself ----
{
	my ($migrates, $alters, $reads) = map { $c->session(1) } 1 .. 3;
	$c->sql(1, 'CREATE TABLE altered (id int PRIMARY KEY)');
	$migrates->run('BEGIN; CREATE COLLATION migrated FROM ucs_basic');
	$alters->start('ALTER TABLE altered ADD v int');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'ALTER TABLE altered%' AND wait_event = 'userlock'}, 1);
	$reads->run('BEGIN; SELECT count(*) FROM altered');
	$migrates->run('COMMIT');
	my $r = $reads->run('CREATE TABLE read (id int); COMMIT');
	ok($r->{ok}, 'the reader') or diag($r->{err});
	$r = $alters->finish;
	ok($r->{ok}, 'and who waits for it') or diag($r->{err});
}

# ---- readers that always overlap, each for longer than a brief try ----
{
	my $script = "$PostgreSQL::Test::Utils::tmp_check/reads.sql";
	$c->sql(1, 'CREATE TABLE crowded (id int) PARTITION BY LIST (id); CREATE TABLE crowded_1 PARTITION OF crowded FOR VALUES IN (1)');
	PostgreSQL::Test::Utils::append_to_file($script, "SELECT pg_sleep(1.5 + random()), (SELECT count(*) FROM crowded WHERE id = 2);\n");
	my $run = $c->pgbench_start(1, '-f', $script, '-T', 3600, '-c', 8);
	$c->wait_sql(1, q{SELECT count(*) > 4 FROM pg_locks WHERE relation = 'crowded'::regclass});
	ended($c->try(1, "SET statement_timeout = '" . MgCluster::limit_s(60) . "s'; ALTER TABLE crowded ADD a int"), 'a statement gets its turn among them');
	ended($c->try(1, "SET statement_timeout = '" . MgCluster::limit_s(60) . "s'; DROP TABLE crowded_1"), 'also one that meets them only when it runs');
	MgCluster::pgbench_stop($run);
}

done_testing();
