# Transactions in the way of each other: who gives way, what its client is
# told, and that nothing is lost.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

MgLogs::expect(qr/there is no transaction in progress/);

# The subject is how optimistic transactions conflict.
my $c = MgCluster->new(mode => 'optimistic',
	nodes => 3, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, u int UNIQUE);
INSERT INTO t SELECT g, 0, g FROM generate_series(1, 20) g;
CREATE TABLE parent (id int PRIMARY KEY, note text);
CREATE TABLE child (id int PRIMARY KEY, parent_id int NOT NULL REFERENCES parent);
INSERT INTO parent SELECT g, 'p' FROM generate_series(1, 20) g;
CREATE TABLE purse (owner int, n int);
INSERT INTO purse SELECT g % 10 + 1, 1000 FROM generate_series(1, 20) g;
CREATE TABLE nokey (a int, b text);
CREATE TABLE guard (id int PRIMARY KEY, open bool NOT NULL DEFAULT true);
CREATE TABLE item (id text PRIMARY KEY, g int NOT NULL);
CREATE TABLE item_fk (id text PRIMARY KEY, g int NOT NULL REFERENCES guard);
CREATE TABLE limited (id text PRIMARY KEY, g int NOT NULL);
CREATE FUNCTION one_per_guard() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM FROM guard WHERE id = new.g FOR UPDATE;
	IF EXISTS (SELECT FROM limited WHERE g = new.g) THEN RAISE EXCEPTION 'taken'; END IF;
	RETURN new;
END $$;
CREATE TRIGGER one BEFORE INSERT ON limited FOR EACH ROW EXECUTE FUNCTION one_per_guard();
CREATE TABLE head (id int PRIMARY KEY);
CREATE TABLE line (head int REFERENCES head ON DELETE CASCADE);
INSERT INTO head SELECT generate_series(1, 600);
INSERT INTO line TABLE head;
CREATE FUNCTION locks_guard() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM 1 FROM guard WHERE id = (old.head - 1) % 300 + 1 FOR UPDATE; RETURN old; END';
CREATE TRIGGER locks BEFORE DELETE ON line FOR EACH ROW EXECUTE FUNCTION locks_guard();
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE parted_rest PARTITION OF parted DEFAULT;
CREATE TABLE unparted (id int) PARTITION BY LIST (id);
CREATE TABLE rekeyed (code text NOT NULL, id int NOT NULL);
INSERT INTO rekeyed VALUES ('a', 1);
CREATE TABLE clustered (id int PRIMARY KEY);
INSERT INTO clustered VALUES (1);
ALTER TABLE clustered CLUSTER ON clustered_pkey;
CREATE TABLE widened (id int PRIMARY KEY, v varchar(10));
INSERT INTO widened VALUES (1, 'a');
CREATE TABLE mutex (id int PRIMARY KEY);
CREATE FUNCTION waits_and_writes() RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_xact_lock(79); DELETE FROM nokey WHERE false';
CREATE TABLE run (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), g int, running bool DEFAULT true);
CREATE UNIQUE INDEX ON run (g) WHERE running;
CREATE TABLE paid_run (LIKE run INCLUDING DEFAULTS, PRIMARY KEY (id), price money DEFAULT 1);
CREATE UNIQUE INDEX ON paid_run (g, price) WHERE running;
CREATE TABLE span (during int4range, EXCLUDE USING gist (during WITH &&));
CREATE TABLE guard_nokey (id int);
CREATE VIEW seen AS SELECT id FROM guard WHERE open;
INSERT INTO guard SELECT g FROM generate_series(1, 300) g;
INSERT INTO parted SELECT g FROM generate_series(1, 300) g;
INSERT INTO guard_nokey SELECT g FROM generate_series(1, 300) g;
});

sub is_40001
{
	my ($r, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok(!$r->{ok} && ($r->{sqlstate} // '') eq '40001', $name) or diag("got: $r->{out} $r->{err}");
	return;
}

sub is_fine
{
	my ($r, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($r->{ok}, $name) or diag("got: $r->{err}");
	return;
}

# ---- brute-force abort: idle in transaction ----
{
	my $s   = $c->session(2);
	my $pid = $s->pid;
	$s->run('BEGIN');
	is_fine($s->run('UPDATE t SET n = n + 1 WHERE id = 1'), 'idle: a local transaction holds the row');
	is_fine($c->try(1, 'UPDATE t SET n = n + 10 WHERE id = 1'), 'idle: another node commits a change of it');
	$c->settle;
	is($c->sql(3, 'SELECT n FROM t WHERE id = 1'), 10, 'idle: no node waits for the local one');
	is_40001($s->run('SELECT 1'), 'idle: its next statement reports 40001');
	$s->run('ROLLBACK');
	is($s->run('SELECT pg_backend_pid()')->{out}, $pid, 'idle: the connection was kept');
	is_fine($s->run('UPDATE t SET n = n + 1 WHERE id = 1'), 'idle: and works');
	$s->quit;
}

# the same, the next thing being COMMIT; and inside a savepoint
for my $case ([ 'COMMIT', 0 ], [ 'COMMIT', 1 ], [ q{PREPARE TRANSACTION 'lost'}, 0 ])
{
	my ($end, $savepoint) = @$case;
	my $name = "idle, then $end" . ($savepoint ? ', in a savepoint' : '');
	my $s = $c->session(3);
	$s->run('BEGIN');
	$s->run('SAVEPOINT a') if $savepoint;
	$s->run('UPDATE t SET n = -1 WHERE id = 2');
	$c->sql(1, 'UPDATE t SET n = 5 WHERE id = 2');
	$c->settle;
	is_40001($s->run($end), "$name: that reports 40001");
	is_fine($s->run('SELECT count(*) FROM t'), "$name: the session goes on");
	is($c->sql(3, 'SELECT n FROM t WHERE id = 2'), 5, "$name: the certified change stands");
	$s->quit;
}

$c->main->sql(1, 'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (2, 0)');
$c->settle;

# The cancel meets the end of a block while that is parsed: millions of empty statements make that moment long.
for my $end ('COMMIT WORK', '/* c */ ROLLBACK', q{PREPARE TRANSACTION 'lost'})
{
	my $c = $c->main;	# to pause its appliers
	my $dir = PostgreSQL::Test::Utils::tempdir();
	append_to_file("$dir/end", $end . ' \\;' x 3_000_000 . ";\n");
	my $s = $c->session(2);
	my $pid = $s->pid;
	$s->run('BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET n = -1 WHERE id = 2');
	$c->pause_appliers(2);
	$c->sql(1, 'UPDATE t SET n = 5 WHERE id = 2');
	$s->start("\\i $dir/end");
	$c->wait_sql(2, "SELECT query !~ 'UPDATE' FROM pg_stat_activity WHERE pid = $pid");
	$c->resume(2);
	my $r = $s->finish;
	like($r->{err}, $end =~ /ROLLBACK/ ? qr/^$/ : qr/could not serialize/, "$end of a transaction in the way fails only if it was to commit");
	is_fine($s->run('SELECT 1'), 'and has ended its block');
	$s->quit;
	$c->settle;
}

# whatever comes next says so, until the transaction is ended
for my $next ('SELECT * FROM made', 'SAVEPOINT b; RELEASE b', 'SAVEPOINT b; ROLLBACK TO b', 'SET work_mem = 100', 'TABLE t', 'COPY t TO STDOUT', 'ROLLBACK TO a')
{
	my $s = $c->session(2);
	$s->run('BEGIN; CREATE TEMP TABLE made (id int); SAVEPOINT a; UPDATE t SET n = -1 WHERE id = 2');
	$c->sql(1, 'UPDATE t SET n = 5 WHERE id = 2');
	$c->settle;
	is_40001($s->run($next), "idle: $next reports 40001");
	is_40001($s->run('SELECT 1'), 'and so does what is sent after it');
	is_fine($s->run('ROLLBACK; BEGIN; SELECT 1; COMMIT'), 'until the transaction is ended');
	$s->quit;
}

# JDBC's autosave sends SAVEPOINT before the statement that ends the block.
for my $end ('ROLLBACK', 'COMMIT')
{
	my $s = $c->session(2);
	$s->run('BEGIN; UPDATE t SET n = -1 WHERE id = 2');
	$c->sql(1, 'UPDATE t SET n = 5 WHERE id = 2');
	$c->settle;
	is_fine($s->run('SAVEPOINT automatic'), 'idle: SAVEPOINT does not report the conflict');
	is($s->run($end)->{sqlstate}, $end eq 'COMMIT' ? '40001' : undef, "$end after it fails only if it was to commit");
	is($s->run('SELECT n FROM t WHERE id = 2')->{out}, 5, 'and has ended the block');
	$s->quit;
}

# a statement that is only prepared then fails when it is executed: clients remember it as prepared
{
	my $dir = PostgreSQL::Test::Utils::tempdir();
	my ($here, $there) = map { 'psql -XqAt -h ' . $c->node($_)->host . ' -p ' . $c->node($_)->port . ' postgres' } 1, 2;
	append_to_file("$dir/conflict", qq{[ -e $dir/done ] && exit
touch $dir/done
$there -c 'UPDATE t SET n = 7 WHERE id = 4'
$here -c "SELECT mgrepl.wait_for_seqno(\$($there -c "SELECT split_part(mgrepl.gtid(), ':', 2)"), 60000)"
});
	append_to_file("$dir/script", "BEGIN;\nUPDATE t SET n = n + 1 WHERE id = 4;\n\\shell sh $dir/conflict\nSELECT n FROM t WHERE id = 4;\nEND;\n");
	my $run = MgCluster::pgbench_finish($c->pgbench_start(1, '-M', 'prepared', '-f', "$dir/script", '-t', 2, '--max-tries', 100));
	ok($run->{rc} == 0 && $run->{done} == 2 && $run->{retried} == 1, 'pgbench with prepared statements tries again') or diag("$run->{out}\n$run->{err}");
	$c->settle;
	is($c->sql(3, 'SELECT n FROM t WHERE id = 4'), 9, 'and has lost nothing');
}

# a doomed transaction cannot be saved by going back to a savepoint
{
	my $s = $c->session(2);
	$s->run('BEGIN');
	$s->run('UPDATE t SET n = -1 WHERE id = 3');
	$s->run('SAVEPOINT a');
	$c->sql(1, 'UPDATE t SET n = 7 WHERE id = 3');
	$c->settle;
	my $back   = $s->run('ROLLBACK TO SAVEPOINT a');
	my $commit = $s->run('COMMIT');
	ok(!$back->{ok} || !$commit->{ok}, 'ROLLBACK TO SAVEPOINT does not save it');
	$s->run('ROLLBACK');
	$c->settle;
	is($c->sql(2, 'SELECT n FROM t WHERE id = 3'), 7, 'nor does its change appear');
	$s->quit;
}

# ---- brute-force abort: running a statement ----
{
	my $s = $c->session(2);
	$s->run('BEGIN');
	$s->run('UPDATE t SET n = n + 1 WHERE id = 4');
	my $pid = $s->pid;
	$s->start('SELECT pg_sleep(600)');
	$c->wait_sql(2, "SELECT wait_event = 'PgSleep' FROM pg_stat_activity WHERE pid = $pid");
	$c->sql(1, 'UPDATE t SET n = 40 WHERE id = 4');
	$c->settle;
	is_40001($s->finish, 'running: the statement ends with 40001');
	$s->run('ROLLBACK');
	is($s->run('SELECT pg_backend_pid()')->{out}, $pid, 'running: the connection was kept');
	$s->quit;
}

# PL/pgSQL cannot swallow it, also not where its block is all there is
my $changed = 0;
for my $condition (qw(others query_canceled))
{
	my $s = $c->session(2);
	$s->run('SET mgrepl.retry_autocommit = 0');
	my $pid = $s->pid;
	$s->start(q{DO $$ BEGIN
		UPDATE t SET n = n + 1 WHERE id = 5; PERFORM pg_sleep(600); EXCEPTION WHEN } . $condition . q{ THEN NULL;
	END $$});
	$c->wait_sql(2, "SELECT wait_event = 'PgSleep' FROM pg_stat_activity WHERE pid = $pid");
	$changed += 50;
	$c->sql(3, 'UPDATE t SET n = n + 50 WHERE id = 5');
	$c->settle;
	is_40001($s->finish, "running: WHEN $condition does not swallow it");
	is($c->sql(2, 'SELECT n FROM t WHERE id = 5'), $changed, 'running: the certified change stands');
	$s->quit;
}

# A procedure's COMMIT first reads the cursors to their end that go on behind it.
{
	my $s = $c->session(2);
	my $pid = $s->pid;
	$s->start(q{DO $$ DECLARE r record; BEGIN
		UPDATE t SET n = n + 1 WHERE id = 5;
		FOR r IN SELECT CASE g WHEN 100 THEN pg_sleep(600) END FROM generate_series(1, 100) g LOOP COMMIT; END LOOP;
	END $$});
	$c->wait_sql(2, "SELECT wait_event = 'PgSleep' FROM pg_stat_activity WHERE pid = $pid");
	$c->sql(3, 'UPDATE t SET n = n + 50 WHERE id = 5');
	$c->settle;
	is_40001($s->finish, 'running: COMMIT in a procedure ends with 40001');
	$s->quit;
}

# ---- brute-force abort: waiting for a lock ----
{
	my ($holder, $waiter) = ($c->session(2), $c->session(2));
	$holder->run('BEGIN');
	$holder->run('UPDATE t SET n = -6 WHERE id = 6');
	$waiter->run('BEGIN');
	$waiter->run('UPDATE t SET n = -7 WHERE id = 7');
	my $pid = $waiter->pid;
	$waiter->start('UPDATE t SET n = -7 WHERE id = 6');
	$c->wait_sql(2, "SELECT wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = $pid");
	$c->sql(1, 'UPDATE t SET n = 70 WHERE id = 7');
	$c->settle;
	is_40001($waiter->finish, 'waiting: the waiting transaction gives way');
	is_fine($holder->run('COMMIT'), 'waiting: the one it waited for is untouched');
	$waiter->run('ROLLBACK');
	$c->settle;
	is($c->sql(3, 'SELECT string_agg(n::text, $$,$$ ORDER BY id) FROM t WHERE id IN (6, 7)'), '-6,70', 'waiting: both changes stand');
	$_->quit for $holder, $waiter;
}

# a certified change waits for nobody: here a local transaction only locked the row
{
	my $s = $c->session(3);
	$s->run('BEGIN');
	$s->run('SELECT * FROM t WHERE id = 8 FOR UPDATE');
	is_fine($c->try(1, 'UPDATE t SET n = 80 WHERE id = 8'), 'row lock: another node commits');
	$c->settle;
	is($c->sql(3, 'SELECT n FROM t WHERE id = 8'), 80, 'row lock: and it is applied at once');
	is_40001($s->run('SELECT 1'), 'row lock: its holder is told 40001');
	$s->quit;
}
{
	my $s = $c->session(3);
	$s->run('BEGIN');
	$s->run('LOCK TABLE t IN ACCESS EXCLUSIVE MODE');
	is_fine($c->try(1, 'UPDATE t SET n = 81 WHERE id = 8'), 'table lock: another node commits');
	$c->settle;
	is_40001($s->run('SELECT 1'), 'table lock: its holder is told 40001');
	$s->quit;
}

# ---- rules that are built on locks ----
# Two transactions look under a lock and then write what the other one must not miss.  Each is
# [ lock and look, write ]; $k is another number in each trial.  On one server the second waits
# for the first and sees what it did, so no two of them may commit that have both found nothing.
my $look = 'SELECT count(*) FROM item WHERE g = $k';
my $put = q{INSERT INTO item VALUES (gen_random_uuid(), $k)};
my $put_fk = q{INSERT INTO item_fk VALUES (gen_random_uuid(), $k)};
my $close = 'UPDATE guard SET open = false WHERE id = $k';

sub locked { return [ "SELECT FROM guard WHERE id = \$k FOR $_[0]; $look", $_[1] // $put ]; }
my $mutex = [ "INSERT INTO mutex VALUES (\$k); $look", "$put; DELETE FROM mutex WHERE id = \$k" ];
my %rule = (
	'a row that is inserted as a lock, and deleted' => [ $mutex, $mutex ],
	'a row that is inserted as a lock, and one that stays' => [ $mutex, [ $mutex->[0], $put ] ],
	'a row that is copied as a lock, and deleted' => [ ([ "COPY mutex FROM PROGRAM 'echo \$k'; $look", $mutex->[1] ]) x 2 ],
	'a job that runs, and is done' => [ ([ "INSERT INTO run (g) VALUES (\$k); $look", "$put; UPDATE run SET running = false WHERE g = \$k" ]) x 2 ],
	'such a job, with a column that has no hash' => [ ([ "INSERT INTO paid_run (g) VALUES (\$k); $look", "$put; UPDATE paid_run SET running = false WHERE g = \$k" ]) x 2 ],
	'a range that is excluded for a while' => [ ([ "INSERT INTO span VALUES ('[\$k,\$k]'); $look", "$put; DELETE FROM span" ]) x 2 ],
	'a key that is changed and put back, and a child' =>
	  [ [ "UPDATE guard SET id = -id WHERE id = \$k; UPDATE guard SET id = -id WHERE id = -\$k; $look", "$put; $close" ], [ "$put_fk; $look", $put ] ],
	'LOCK TABLE of a table without partitions' => [ ([ "LOCK TABLE unparted; $look", $put ]) x 2 ],
	'LOCK TABLE ONLY' => [ ([ "LOCK TABLE ONLY parted IN SHARE ROW EXCLUSIVE MODE; $look", $put ]) x 2 ],
	'FOR UPDATE' => [ locked('UPDATE'), locked('UPDATE') ],
	'FOR UPDATE, a foreign key' => [ locked('UPDATE', $put_fk), locked('UPDATE', $put_fk) ],
	'FOR NO KEY UPDATE, a foreign key' => [ locked('NO KEY UPDATE', $put_fk), locked('NO KEY UPDATE', $put_fk) ],
	'FOR SHARE and a change' => [ locked('SHARE'), locked('NO KEY UPDATE', $close) ],
	'FOR KEY SHARE and a deletion' => [ locked('KEY SHARE'), [ "DELETE FROM guard WHERE id = \$k; $look", 'SELECT' ] ],
	'FOR UPDATE, then a change, and a child' => [ locked('UPDATE', $close), [ "$put_fk; SELECT open FROM guard WHERE id = \$k", $put ] ],
	'FOR KEY SHARE, a child that comes and goes, and a deletion' =>
	  [ locked('KEY SHARE', "$put_fk; DELETE FROM item_fk WHERE g = \$k; $put"), [ "DELETE FROM guard WHERE id = \$k; $look", 'SELECT' ] ],
	'FOR UPDATE, a key that is changed and put back, and a child' =>
	  [ locked('UPDATE', 'UPDATE guard SET id = -id WHERE id = $k; UPDATE guard SET id = -id WHERE id = -$k'), [ "$put_fk; $look", $put ] ],
	'a row that is inserted as a lock, and stays' => [ ([ "INSERT INTO guard VALUES (-\$k) ON CONFLICT (id) DO UPDATE SET open = true; $look", $put ]) x 2 ],
	'all of a group locked, one changed' => [ map { [ 'SELECT FROM guard WHERE id IN ($k, $k + 1) AND open ORDER BY id FOR UPDATE', "UPDATE guard SET open = false WHERE id = \$k + $_" ] } 0, 1 ],
	'a trigger that locks' => [ ([ 'SELECT', q{INSERT INTO limited VALUES (gen_random_uuid(), $k)} ]) x 2 ],
	'a trigger that locks, below a cascade' => [ map { [ "DELETE FROM head WHERE id = \$k + $_; $look", $put ] } 0, 300 ],
	'a function that locks' => [ ([ "DO 'BEGIN PERFORM FROM guard WHERE id = \$k FOR UPDATE; END'; $look", $put ]) x 2 ],
	'a cursor' => [ ([ "DECLARE c CURSOR FOR SELECT FROM guard WHERE id >= \$k ORDER BY id FOR UPDATE; FETCH c; $look", $put ]) x 2 ],
	'a view, and a savepoint' => [ ([ "SAVEPOINT a; SELECT FROM seen WHERE id = \$k FOR UPDATE; RELEASE a; $look", $put ]) x 2 ],
	'a partition' => [ ([ "SELECT FROM parted WHERE id = \$k FOR UPDATE; $look", $put ]) x 2 ],
	'one of a join, in a subquery' => [ ([ "SELECT FROM (SELECT g.id FROM guard g JOIN t USING (id) FOR UPDATE OF g) x WHERE id = 1; $look", $put ]) x 2 ],
	'a table without a key' => [ ([ "SELECT FROM guard_nokey WHERE id = \$k FOR UPDATE; $look", $put ]) x 2 ],
	'LOCK TABLE of another table' => [ ([ "LOCK TABLE nokey IN SHARE UPDATE EXCLUSIVE MODE; $look", $put ]) x 2 ],
	'LOCK TABLE, and a writer' => [ [ "LOCK TABLE nokey IN SHARE MODE; SELECT count(*) FROM nokey", $put ], [ "INSERT INTO nokey VALUES (\$k); $look", 'SELECT' ] ],
);
my $trial = 0;
my ($one, $two, $beside) = map { $c->session($_) } 1, 2, 2;

# What each of the two does in the next trial.
sub trial
{
	$trial += 2;
	return map { [ map { s/\$k/$trial/gr } @$_ ] } @_;
}

for my $name (sort keys %rule)
{
	# at the same time: certification decides
	my ($first, $second) = trial(@{ $rule{$name} });
	is_fine($_->[0]->run("BEGIN; $_->[1][0]; $_->[1][1]"), "$name: a transaction runs") for [ $one, $first ], [ $two, $second ];
	my @outcome = ($one->run('COMMIT'), $two->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), 1, "$name: of two at the same time one commits");
	is_40001((grep { !$_->{ok} } @outcome)[0] // $outcome[1], "$name: the other one fails with 40001");
	$c->settle(1, 2);

	# one begins and ends while the other one holds its lock
	for my $turned (0, 1)
	{
		($first, $second) = trial($turned ? reverse @{ $rule{$name} } : @{ $rule{$name} });
		$two->run("BEGIN; $second->[0]");
		is_fine($one->run("BEGIN; $first->[0]; $first->[1]; COMMIT"), "$name: one is committed while another node holds the lock");
		$c->settle(1, 2);
		my ($failed) = grep { !$_->{ok} } map { $two->run($_) } $second->[1], 'COMMIT';

		# It has locked nothing yet: it sees what the first one did.
		if ($name eq 'a trigger that locks')
		{
			is($failed->{sqlstate}, 'P0001', "$name: the second one sees the first");
		}
		else
		{
			is_40001($failed // { out => 'both have committed', err => '' }, "$name: who has looked before is told to retry");
		}
	}
}

# What does not conflict on one server does not do so here, and who only reads tells nobody.
for (
	[ 'two rows that are inserted as locks', $mutex, [ map { s/\$k/-\$k/gr } @$mutex ] ],
	[ 'a lock that a savepoint has given back', [ 'SAVEPOINT s; SELECT FROM guard WHERE id = $k FOR UPDATE; LOCK TABLE guard; ROLLBACK TO s', $put ], locked('UPDATE') ],
	[ 'two FOR SHARE', locked('SHARE'), locked('SHARE') ],
	[ 'FOR KEY SHARE and a change', locked('KEY SHARE'), [ 'SELECT', $close ] ],
	[ 'FOR NO KEY UPDATE and a child', locked('NO KEY UPDATE'), [ 'SELECT', $put_fk ] ])
{
	my ($name, @do) = @$_;
	my ($first, $second) = trial(@do);
	$_->[0]->run("BEGIN; $_->[1][0]; $_->[1][1]") for [ $one, $first ], [ $two, $second ];
	is_fine($_->run('COMMIT'), "$name: both commit") for $one, $two;
	$c->settle(1, 2);
}

# The lock goes into the writeset whatever happens to it before the COMMIT.  Node 2 holds its own until then.
for (
	[ 'LOCK TABLE, and a session that waits for it', 'LOCK TABLE mutex', 'LOCK TABLE mutex', sub {
		my $pid = $_[0]->pid;
		$_[0]->start('BEGIN; LOCK TABLE mutex; COMMIT');
		$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'relation') } ],
	[ 'FOR KEY SHARE, and an update', 'SELECT FROM guard WHERE id = 299 FOR KEY SHARE', 'SELECT FROM guard WHERE id = 299 FOR UPDATE', sub {
		$_[0]->run('UPDATE guard SET open = NOT open WHERE id = 299; COMMIT; VACUUM guard');
		$_[0]->start('SELECT') } ],
	[ 'FOR KEY SHARE, and a first key', 'SELECT FROM rekeyed FOR KEY SHARE', 'SELECT FROM rekeyed FOR UPDATE', sub {
		my $pid = $_[0]->pid;
		$_[0]->start('CREATE UNIQUE INDEX ON rekeyed (id)');
		$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'relation') } ],
	[ 'FOR KEY SHARE, and a new key', 'SELECT FROM rekeyed FOR KEY SHARE', 'SELECT FROM rekeyed FOR UPDATE', sub {
		my $pid = $_[0]->pid;
		$_[0]->start('CREATE UNIQUE INDEX a_first ON rekeyed (code)');
		$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'relation') } ],
	[ 'a row, and CLUSTER', 'SELECT FROM clustered FOR UPDATE; CLUSTER clustered', 'SELECT FROM clustered FOR UPDATE', sub { $_[0]->start('SELECT') } ],
	[ 'a row, and its table in a savepoint', 'SELECT FROM guard WHERE id = 298 FOR UPDATE; SAVEPOINT s; LOCK TABLE guard; ROLLBACK TO s',
		'SELECT FROM guard WHERE id = 298 FOR UPDATE', sub { $_[0]->start('SELECT') } ])
{
	my ($name, $first, $second, $meanwhile) = @$_;
	my $neighbour = $c->session(1);
	$neighbour->run('BEGIN; SELECT txid_current()') if $name =~ /update/;	# its old version can be pruned
	$one->run("BEGIN; $first; INSERT INTO nokey VALUES (0)");
	$meanwhile->($neighbour);
	$c->settle(1, 2);
	$two->run("BEGIN; $second; INSERT INTO nokey VALUES (0)");
	is_fine($one->run('COMMIT'), "$name: one commits");
	$neighbour->finish;
	$neighbour->quit;
	$c->settle(1, 2);
	is_40001($two->run('COMMIT'), "$name: the other node's does not");
}

is_fine($one->run('BEGIN; SELECT FROM widened FOR KEY SHARE; ALTER TABLE widened ALTER v TYPE varchar(20); COMMIT'), 'a table is altered behind FOR KEY SHARE of its row');
$c->settle(1, 2);

# Node 1 inserts and deletes these rows while node 2 stands between two steps.
sub beside_taken_back
{
	my ($values, $before, $behind) = @_;
	$c->settle(1, 2);
	$two->run("BEGIN; $before");
	is_fine($one->run("BEGIN; INSERT INTO mutex $values; DELETE FROM mutex WHERE id < 0; COMMIT"), 'rows come and go on another node');
	$c->settle(1, 2);
	return $two->run("$behind; COMMIT");
}
{
	my $write = 'INSERT INTO nokey VALUES (0)';
	my $take = 'INSERT INTO mutex VALUES (-1); DELETE FROM mutex WHERE id = -1';
	my $many = 'SELECT generate_series(-1000, -1)';

	is_fine(beside_taken_back('VALUES (-1)', $write, $take), 'a value that was given up is free for a transaction that has begun before');
	is_fine(beside_taken_back(q{VALUES (-2); INSERT INTO span VALUES ('[-2,-2]'); UPDATE span SET during = '[-3,-2]' WHERE during @> -2}, q{INSERT INTO span VALUES ('[-9,-9]')}, 'SELECT'),
		'a range that is corrected is not in the way of all others');
	is_fine(beside_taken_back('VALUES (-2)', $take, 'SELECT'), 'another value of the same table is in nobody\'s way');
	my $other = $c->session(2);
	$other->run("BEGIN; $write");
	is_40001(beside_taken_back($many, $take, 'SELECT'), 'a value is not forgotten among many');
	is_fine($other->run("$take; COMMIT"), 'so many do not fail a transaction that has written to other tables');
	$other->quit;

	# The row is written before the other transaction commits, and captured behind that.
	my $pid = $two->pid;
	$c->settle(1, 2);
	$beside->run('SELECT pg_advisory_lock(79)');
	$two->start('BEGIN; INSERT INTO mutex VALUES (-1) RETURNING waits_and_writes(); COMMIT');
	$c->wait_sql(2, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'advisory');
	is_fine($one->run("BEGIN; $take; COMMIT"), 'another node takes the value and gives it up');
	$c->settle(1, 2);
	$beside->run('SELECT pg_advisory_unlock(79)');
	is_40001($two->finish, 'a value counts from the start of its statement, whatever that calls');
}
{
	$c->settle;
	my $before = $c->status(1, 'committed_seqno');
	$one->run('BEGIN; SELECT FROM guard FOR UPDATE; LOCK TABLE guard; COMMIT');
	is($c->status(1, 'committed_seqno'), $before, 'locks alone send nothing');
}
$_->quit for $one, $two, $beside;
$c->settle;
$c->same_content('after the rules');

# ---- isolation levels ----
for my $isolation ('READ COMMITTED', 'REPEATABLE READ')
{
	my $s = $c->session(2);
	$s->run("BEGIN ISOLATION LEVEL $isolation");
	my $seen = $s->run('SELECT n FROM t WHERE id = 9')->{out};
	$c->sql(1, 'UPDATE t SET n = n + 1 WHERE id = 9');
	$c->settle;
	my $again = $s->run('SELECT n FROM t WHERE id = 9')->{out};
	is($again - $seen, $isolation eq 'READ COMMITTED' ? 1 : 0, "$isolation: sees what it should of another node's commit");
	my $r = $s->run('UPDATE t SET n = n + 100 WHERE id = 9');
	if ($isolation eq 'READ COMMITTED')
	{
		is_fine($r, "$isolation: may change it afterwards");
		is_fine($s->run('COMMIT'), "$isolation: and commit");
	}
	else
	{
		is_40001($r, "$isolation: may not change a row that another node changed since its snapshot");
		$s->run('ROLLBACK');
	}
	$s->quit;
	$c->settle;
}
is($c->sql(3, 'SELECT n FROM t WHERE id = 9'), 102, 'isolation: every committed increment is there');

# no node shows a part of a transaction
{
	my $writer = $c->session(1);
	my @sums;
	for my $round (1 .. 30)
	{
		$writer->run("BEGIN; UPDATE t SET n = n - $round WHERE id = 11; UPDATE t SET n = n + $round WHERE id = 12; COMMIT");
		push @sums, $c->sql(2, 'SELECT sum(n) FROM t WHERE id IN (11, 12)'), $c->sql(3, 'SELECT sum(n) FROM t WHERE id IN (11, 12)');
	}
	is(join(',', grep { $_ != 0 } @sums), '', 'a transaction is seen as a whole or not at all');
	$writer->quit;
}

# ---- unique keys other than the primary key ----
{
	my ($one, $two) = ($c->session(1), $c->session(2));
	$_->run('BEGIN') for $one, $two;
	is_fine($one->run('INSERT INTO t VALUES (101, 0, 1000)'), 'unique: node 1 inserts a value');
	is_fine($two->run('INSERT INTO t VALUES (102, 0, 1000)'), 'unique: node 2 inserts it in another row');
	my @outcome = ($one->run('COMMIT'), $two->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), 1, 'unique: one of them commits');
	is_40001((grep { !$_->{ok} } @outcome)[0], 'unique: the other one fails with 40001');
	$c->settle;
	is($c->sql($_, 'SELECT count(*) FROM t WHERE u = 1000'), 1, "unique: node $_ has one such row") for $c->all;
	$_->quit for $one, $two;
}
{
	my ($one, $two) = ($c->session(1), $c->session(2));
	$_->run('BEGIN') for $one, $two;
	$one->run('UPDATE t SET u = 2000 WHERE id = 13');
	$two->run('UPDATE t SET u = 2000 WHERE id = 14');
	my @outcome = ($one->run('COMMIT'), $two->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), 1, 'unique: of two updates to one value one commits');
	$_->quit for $one, $two;
	$c->settle;
}

# ---- rows without a key ----
for (
	[ 'one row is deleted twice', 1, [ q{DELETE FROM nokey}, q{DELETE FROM nokey} ], 1, '' ],
	[ 'two that are the same are both deleted twice', 2, [ q{DELETE FROM nokey}, q{DELETE FROM nokey} ], 1, '' ],
	[ 'a row is changed twice', 1, [ q{UPDATE nokey SET b = 'new'}, q{UPDATE nokey SET b = 'new'} ], 1, 'new' ],
	[ 'a row is changed and deleted', 1, [ q{UPDATE nokey SET b = 'new'}, q{DELETE FROM nokey} ], 1, undef ],
	[ 'the same row is inserted twice', 0, [ (q{INSERT INTO nokey VALUES (1, 'old')}) x 2 ], 2, 'old old' ])
{
	my ($name, $rows, $do, $commits, $left) = @$_;
	$c->sql(1, "DELETE FROM nokey; INSERT INTO nokey SELECT 1, 'old' FROM generate_series(1, $rows)");
	$c->settle;
	my ($one, $two) = ($c->session(1), $c->session(2));
	$_->run('BEGIN') for $one, $two;
	$one->run($do->[0]);
	$two->run($do->[1]);
	my @outcome = ($one->run('COMMIT'), $two->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), $commits, "without a key: $name: $commits of two commit");
	is_40001($_, "without a key: $name: the other one fails with 40001") for grep { !$_->{ok} } @outcome;
	$_->quit for $one, $two;
	$c->settle;
	next unless defined $left;
	is($c->sql($_, q{SELECT coalesce(string_agg(b, ' '), '') FROM nokey}), $left, "without a key: $name: node $_ has the outcome") for $c->all;
}
# of two that are the same each node takes one: two commits take two, one takes one
{
	$c->sql(1, q{DELETE FROM nokey; INSERT INTO nokey VALUES (1, 'x'), (1, 'x'), (1, 'x')});
	$c->settle;
	my @s = map { $c->session($_) } $c->all;
	$_->run('BEGIN') for @s;
	$_->run('DELETE FROM nokey WHERE ctid = (SELECT min(ctid) FROM nokey)') for @s;
	my $done = grep { $_->run('COMMIT')->{ok} } @s;
	$_->quit for @s;
	$c->settle;
	cmp_ok($done, '>=', 1, 'without a key: somebody can take one of several');
	is($c->sql($_, 'SELECT count(*) FROM nokey'), 3 - $done, "without a key: node $_ has lost as many as were taken") for $c->all;
}

# ---- foreign keys ----
{
	my ($one, $two) = ($c->session(1), $c->session(2));
	$_->run('BEGIN') for $one, $two;
	is_fine($one->run('DELETE FROM parent WHERE id = 1'), 'foreign key: node 1 deletes the parent');
	is_fine($two->run('INSERT INTO child VALUES (1, 1)'), 'foreign key: node 2 inserts a child of it');
	my @outcome = ($one->run('COMMIT'), $two->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), 1, 'foreign key: one of them commits');
	is_40001((grep { !$_->{ok} } @outcome)[0], 'foreign key: the other one fails with 40001');
	$_->quit for $one, $two;
}
{
	my ($one, $two) = ($c->session(1), $c->session(2));
	$_->run('BEGIN') for $one, $two;
	$two->run('INSERT INTO child VALUES (2, 2)');
	$one->run('DELETE FROM parent WHERE id = 2');
	my @outcome = ($two->run('COMMIT'), $one->run('COMMIT'));
	is(scalar(grep { $_->{ok} } @outcome), 1, 'foreign key: the other way round, too');
	$_->quit for $one, $two;
}
# two children of one parent, and a change of the parent that leaves its key alone, do not conflict
{
	my @s = map { $c->session($_) } $c->all;
	$_->run('BEGIN') for @s;
	$s[0]->run('INSERT INTO child VALUES (3, 3)');
	$s[1]->run('INSERT INTO child VALUES (4, 3)');
	$s[2]->run(q{UPDATE parent SET note = 'changed' WHERE id = 3});
	is_fine($s[$_]->run('COMMIT'), 'foreign key: no conflict where PostgreSQL has none (' . ($_ + 1) . ')') for 0 .. 2;
	$_->quit for @s;
}
$c->settle;
for my $i ($c->all)
{
	is($c->sql($i, 'SELECT count(*) FROM child WHERE NOT EXISTS (SELECT FROM parent p WHERE p.id = parent_id)'),
		0, "foreign key: node $i has no orphan");
}
$c->same_content('after all single conflicts');

# ---- no lost update ----
for my $isolation ('read committed', 'repeatable read')
{
	$c->sql(1, 'UPDATE t SET n = 0 WHERE id = 20');
	$c->settle;
	my $script = "$PostgreSQL::Test::Utils::tmp_check/increment.sql";
	open my $f, '>', $script or die $!;
	print $f "UPDATE t SET n = n + 1 WHERE id = 20;\n";
	close $f;
	local $ENV{PGOPTIONS} = "-c default_transaction_isolation=" . ($isolation =~ s/ /\\ /r);
	my @runs = map { $c->pgbench_start($_, '-f', $script, '-t', 100, '-c', 4, '--max-tries', 100000) } $c->all;
	my $done = 0;
	for (@runs)
	{
		MgCluster::pgbench_finish($_);
		is($_->{rc}, 0, "$isolation: increments on node $_->{node} end well") or diag($_->{err});
		$done += $_->{done};
	}
	$c->settle;
	is($done, 1200, "$isolation: all increments were committed");
	is($c->sql($_, 'SELECT n FROM t WHERE id = 20'), $done, "$isolation: node $_ has counted all of them") for $c->all;
}

# A row that another node has moved to another partition is not taken for deleted.
{
	$c->sql(1, q{CREATE TABLE moving (id int, place int, n int) PARTITION BY LIST (place); CREATE TABLE moving_1 PARTITION OF moving FOR VALUES IN (1);
CREATE TABLE moving_rest PARTITION OF moving DEFAULT; INSERT INTO moving VALUES (1, 1, 0), (2, 1, 0)});
	$c->settle;
	my ($gate, $updater, $locker) = map { $c->session(2) } 1 .. 3;
	$gate->run('SELECT pg_advisory_lock(78)');
	my @pids = map { $_->pid } $updater, $locker;
	$updater->start('UPDATE moving SET n = n + 1 WHERE id = 1 AND (SELECT pg_advisory_lock_shared(78)) IS NOT NULL');
	$locker->start('SELECT * FROM moving WHERE id = 2 AND (SELECT pg_advisory_lock_shared(78)) IS NOT NULL FOR UPDATE');
	$c->wait_sql(2, "SELECT wait_event FROM pg_stat_activity WHERE pid = $_", 'advisory') for @pids;
	$c->sql(1, 'BEGIN; UPDATE moving SET n = n + 1; UPDATE moving SET place = 2; COMMIT');
	$c->settle;
	$gate->run('SELECT pg_advisory_unlock(78)');
	is_40001($updater->finish, 'who began to change a row before another node moved it is told to try again');
	is_40001($locker->finish, 'and so is who locks it');
	$_->quit for $gate, $updater, $locker;
}

# Numbers without gaps, as max() + 1 under a lock of each kind.  Sessions of one node queue for it, and so do appliers.
{
	my %lock = (
		table => [ 'LOCK TABLE nokey IN EXCLUSIVE MODE' ],
		partitioned => [ 'LOCK TABLE unparted' ],
		row => [ 'SELECT FROM guard WHERE id = 297 FOR UPDATE' ],
		keyless => [ 'SAVEPOINT s; SELECT FROM guard_nokey WHERE id = 1 FOR UPDATE; RELEASE s' ],
		deleted => [ 'INSERT INTO mutex VALUES (0)', 'DELETE FROM mutex WHERE id = 0;' ],
		done => [ 'INSERT INTO run (g) VALUES (0)', 'UPDATE run SET running = false WHERE g = 0 AND running;' ]);
	my @scripts;

	$c->sql(1, 'CREATE TABLE invoice (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), kind text, n int)');
	$c->settle;
	for my $kind (sort keys %lock)
	{
		my ($take, $give) = @{ $lock{$kind} };
		push @scripts, '-f', "$PostgreSQL::Test::Utils::tmp_check/$kind.sql";
		append_to_file($scripts[-1], "BEGIN;\n$take;\nINSERT INTO invoice (kind, n) SELECT '$kind', coalesce(max(n), 0) + 1 FROM invoice WHERE kind = '$kind';\n" . ($give // '') . "\nCOMMIT;\n");
	}
	my @runs = map { $c->pgbench_start($_, @scripts, '-t', 60, '-c', 5, '--max-tries', 100000) } $c->all;
	is(MgCluster::pgbench_finish($_)->{rc}, 0, "invoices on node $_->{node} end well") or diag($_->{err}) for @runs;
	$c->settle;
	is($c->sql(1, 'SELECT count(*) FROM invoice'), 900, 'all are written');
	is($c->sql(1, 'SELECT kind FROM invoice GROUP BY kind HAVING count(*) <> count(DISTINCT n) ORDER BY 1'), '', 'no number is given twice under any kind of lock');
}

# Money moved between rows by everybody: the sum stays, and sessions that read see it at every moment.
# The purses have no key, and each owner has two with the same in them.
{
	$c->sql(1, 'UPDATE t SET n = 1000 WHERE id <= 10');
	$c->settle;
	my $script = "$PostgreSQL::Test::Utils::tmp_check/transfer.sql";
	open my $f, '>', $script or die $!;
	print $f "\\set a random(1, 10)\n\\set b random(1, 10)\n\\set x random(1, 50)\nBEGIN;\n"
	  . "UPDATE t SET n = n - :x WHERE id = :a;\nUPDATE t SET n = n + :x WHERE id = :b;\n"
	  . "UPDATE purse SET n = n - :x WHERE owner = :a;\nUPDATE purse SET n = n + :x WHERE owner = :b;\nCOMMIT;\n";
	close $f;
	my @runs = map { $c->pgbench_start($_, '-f', $script, '-T', 5, '-c', 4, '--max-tries', 100000) } $c->all;
	my @wrong;
	while (grep { $_->{run}->pumpable } @runs)
	{
		for my $i ($c->all)
		{
			my $sum = $c->sql($i, 'SELECT sum(n), (SELECT sum(n) FROM purse) FROM t WHERE id <= 10');
			push @wrong, "node $i: $sum" if $sum ne '10000|20000';
		}
		$_->{run}->pump_nb for grep { $_->{run}->pumpable } @runs;
	}
	is(MgCluster::pgbench_finish($_)->{rc}, 0, "transfers on node $_->{node} end well") or diag($_->{err}) for @runs;
	is("@wrong", '', 'no snapshot on any node saw another sum');
	$c->same_content('after the transfers');
}
$c->log_clean('no errors but serialization failures in the logs',
	qr/ 25P01 | 40P01 | P0001 /);	# transfers that meet head-on on one node are PostgreSQL's own business

done_testing();
