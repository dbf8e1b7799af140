# A session gives up a transaction that it has handed over: its locks are gone,
# its writeset may still come.  A neighbour on the same node that waited for
# them must not write from the old row.  One that is certified and only has to make
# way for an earlier transaction commits all the same.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(
	qr/there is no transaction in progress/,
	qr/you don't own a lock/,
	qr/changes to unlogged table/);

# The others stand still for as long as a busy machine needs: that alone must not end the primary component.
# Transactions must reach certification while appliers or other nodes are paused.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 3, calm => 1, conf => "mgrepl.debug_keep_unlogged = on\n",
	node_conf => { 1 => "mgrepl.appliers = 1\n" }, setup => q{
CREATE TABLE p (id int PRIMARY KEY, v int NOT NULL DEFAULT 0);
CREATE TABLE child (id int PRIMARY KEY, pid int REFERENCES p);
CREATE TABLE u (id int PRIMARY KEY, k int UNIQUE);
CREATE TABLE guard (id int PRIMARY KEY, v int NOT NULL DEFAULT 0);
INSERT INTO p SELECT g FROM generate_series(1, 40) g;
INSERT INTO guard SELECT g FROM generate_series(1, 40) g;
CREATE TABLE looked (id int PRIMARY KEY);
CREATE FUNCTION gate() RETURNS int LANGUAGE plpgsql AS 'BEGIN WHILE NOT pg_try_advisory_xact_lock_shared(3) LOOP PERFORM pg_sleep(0.01); END LOOP; RETURN 1; END';
CREATE MATERIALIZED VIEW looked_at AS SELECT count(*) AS n, now() AS at, gate() FROM looked;
CREATE UNIQUE INDEX ON looked_at (n);
CREATE TABLE done (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), what text NOT NULL);
CREATE UNLOGGED TABLE unlogged (id int);
CREATE ROLE somebody;
GRANT ALL ON ALL TABLES IN SCHEMA public TO somebody;
CREATE PROCEDURE twice() LANGUAGE plpgsql AS $$
BEGIN
	FOR i IN 1 .. 2 LOOP
		PERFORM count(*) FROM looked;
		INSERT INTO done (what) VALUES ('twice');
		COMMIT;
	END LOOP;
END $$;
});

# T1 commits while the other nodes stand still, and gives up; T2 on the same node
# has waited for its lock and goes on.  Returns the outcomes of both.
sub gives_up
{
	my ($how, $first, $second) = @_;
	my ($t1, $t2) = map { $c->session(1) } 1, 2;
	my $pid1 = $t1->pid;
	my $pid2 = $t2->pid;

	$t1->run("SET mgrepl.commit_timeout = '300ms'") if $how eq 'timeout';
	$t1->run('BEGIN');
	$t1->run($first);
	$t2->run('BEGIN');
	$t2->start($second);
	$c->wait_sql(1, "SELECT count(*) FROM pg_locks WHERE pid = $pid2 AND NOT granted", 1);
	$c->pause($_, 1) for 2, 3;
	$t1->start('COMMIT');
	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid1 AND query LIKE 'COMMIT%' AND state = 'active' AND wait_event_type = 'Extension'", 1)
		if $how ne 'timeout';
	$c->sql(1, "SELECT pg_cancel_backend($pid1)") if $how eq 'cancel';
	$c->sql(1, "SELECT pg_terminate_backend($pid1)") if $how eq 'terminate';
	my $r1 = $how eq 'terminate' ? undef : $t1->finish;
	my $waited = $t2->finish;
	$t2->start('COMMIT');
	$c->resume($_) for 2, 3;
	my $r2 = $waited->{ok} ? $t2->finish : $waited;
	$t2->run('ROLLBACK');
	$t2->quit;
	$t1->quit if $how ne 'terminate';
	$c->wait_synced($_) for $c->all;
	$c->settle;
	return ($r1, $r2);
}

my %case = (
	'update, update' => [ 'UPDATE p SET v = v + 100 WHERE id = 1', 'UPDATE p SET v = v + 1 WHERE id = 1', 'SELECT v FROM p WHERE id = 1', 100 ],
	'insert, insert' => [ 'INSERT INTO p VALUES (100, 1)', 'INSERT INTO p VALUES (100, 2)', 'SELECT v FROM p WHERE id = 100', 1 ],
	'delete, update' => [ 'DELETE FROM p WHERE id = 2', 'UPDATE p SET v = v + 1 WHERE id = 2', 'SELECT count(*) FROM p WHERE id = 2', 0 ],
	'delete, child'  => [ 'DELETE FROM p WHERE id = 3', 'INSERT INTO child VALUES (1, 3)', 'SELECT count(*) FROM child', 0 ],
	'unique'         => [ 'INSERT INTO u VALUES (1, 7)', 'INSERT INTO u VALUES (2, 7)', 'SELECT id FROM u WHERE k = 7', 1 ],
);

my @how = qw(timeout cancel terminate timeout cancel);
for my $name (sort keys %case)
{
	my ($first, $second, $look, $is) = @{ $case{$name} };
	my $how = shift @how;
	my ($r1, $r2) = gives_up($how, $first, $second);

	is($r1->{sqlstate}, '08007', "$name, $how: the session that gave up is told that the outcome is not known") or diag($r1->{err})
		if defined $r1;
	ok(!$r2->{ok} && $r2->{sqlstate} eq '40001', "$name, $how: its neighbour is told to retry") or diag("$r2->{out} $r2->{err}");
	$c->wait_sql(1, $look, $is);	# nobody waits for the outcome of the first one any more
	$c->settle;
	is($c->sql($_, $look), $is, "$name, $how: node $_ has the one that was committed") for $c->all;
}

# Nothing of it is left: neighbours are neighbours again.
{
	my ($t1, $t2) = map { $c->session(1) } 1, 2;
	$t1->run('BEGIN');
	$t1->run('UPDATE p SET v = v + 1 WHERE id = 1');
	$t2->start('UPDATE p SET v = v + 1 WHERE id = 1');
	$t1->run('COMMIT');
	ok($t2->finish->{ok}, 'a neighbour that waits for a commit goes on behind it');
	$_->quit for $t1, $t2;
}

# Without any fault: each transaction adds to a common row and to one of its own,
# and locks one that other nodes change; the sums must be the same.
{
	my @s = map { $c->session($_) } 1, 1, 1, 2, 3;
	my $hot = '(SELECT v FROM p WHERE id = 20)';
	my @unknown;

	for my $round (1 .. 12)
	{
		for my $k (0 .. $#s)
		{
			my ($g, $own) = (1 + ($round + $k) % 3, 21 + $k);
			$s[$k]->start($k > 2 ? "UPDATE guard SET v = v + 1 WHERE id = $g" :
				"BEGIN\\; SELECT v FROM guard WHERE id = $g FOR UPDATE\\; UPDATE p SET v = v + 1 WHERE id = 20\\; UPDATE p SET v = v + 1 WHERE id = $own\\; COMMIT");
		}
		push @unknown, grep { ($_->{sqlstate} // '') eq '08007' } map { $_->finish } @s;
		$s[$_]->run('ROLLBACK') for 0 .. 2;
	}
	$_->quit for @s;
	$c->settle;
	is(scalar(@unknown), 0, 'locks: every client knows what became of its transaction');
	for my $i ($c->all)
	{
		is($c->sql($i, "SELECT $hot - (SELECT sum(v) FROM p WHERE id BETWEEN 21 AND 30)"), 0,
			"locks: no increment is lost on node $i");
	}
}

# Another node empties a table that a certified transaction of this one has looked at,
# and comes first: what the last statement of the session says then.  A piece of code in
# the place of the first one is run when the last one waits.
sub makes_way
{
	my ($session, @sql) = @_;
	my $meanwhile = ref $sql[0] ? shift @sql : undef;
	my $last = pop @sql;

	$c->settle;
	$c->pause_appliers(1);
	$c->unconfirmed(2, 'TRUNCATE looked');
	my $delivered = $c->status(2, 'delivered');
	$c->wait_sql(1, "SELECT value::bigint >= $delivered FROM mgrepl.status WHERE name = 'delivered'");
	$session->run($_) for @sql;
	$session->start($last);
	return comes_behind($session, $meanwhile);
}

# It has handed its transaction over, or is about to; the appliers stand still.
sub comes_behind
{
	my ($session, $meanwhile) = @_;
	my $pid = $session->pid;
	my $replays = $c->status(1, 'local_replays');

	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND state = 'active' AND wait_event_type = 'Extension'", 1);
	$meanwhile->() if $meanwhile;
	my $delivered = $c->status(2, 'delivered');
	$c->wait_sql(1, "SELECT value::bigint >= $delivered FROM mgrepl.status WHERE name = 'delivered'");
	$c->resume(1);
	my $r = $session->finish;
	$r->{replays} = $c->status(1, 'local_replays') - $replays;
	return $r;
}

my $look = 'SELECT count(*) FROM looked';
my $work = "INSERT INTO done (what) VALUES ('work')";
my $s = $c->session(1);
my $r = makes_way($s, 'BEGIN', $look, $work, 'SET ROLE somebody', q{SET LOCAL work_mem = '3MB'}, q{SET my.setting = 'kept'},
	q{DECLARE held CURSOR WITH HOLD FOR SELECT 'held'}, 'COMMIT');
ok($r->{ok}, 'makes way: its client is told COMMIT') or diag($r->{err});
is($r->{replays}, 1, 'makes way: an applier has done its work');
is($s->run('SELECT count(*) FROM done')->{out}, 1, 'makes way: and it is there');
is($s->run('SELECT current_user')->{out}, 'somebody', 'makes way: SET ROLE has been committed');
is($s->run('SHOW my.setting')->{out}, 'kept', 'makes way: other settings, too');
isnt($s->run('SHOW work_mem')->{out}, '3MB', 'makes way: and SET LOCAL is over');
is($s->run('FETCH held')->{out}, 'held', 'makes way: a held cursor goes on');
$s->run('RESET ROLE');

$r = makes_way($s, "BEGIN\\; $look\\; $work\\; COMMIT\\; SELECT 'behind it'");
is($r->{out} =~ s/.*\n//sr, 'behind it', 'makes way: the rest of a message is run') or diag($r->{err});
$r = makes_way($s, 'BEGIN ISOLATION LEVEL REPEATABLE READ', $look, $work, 'COMMIT AND CHAIN');
ok($r->{ok}, 'makes way: COMMIT AND CHAIN') or diag($r->{err});
is($s->run('SHOW transaction_isolation')->{out}, 'repeatable read', 'makes way: the next one is like it');
ok($s->run($work)->{ok} && $s->run('COMMIT')->{ok}, 'makes way: and works');
$r = makes_way($s, 'BEGIN ISOLATION LEVEL SERIALIZABLE', $look, $work, 'COMMIT');
ok($r->{ok} && $r->{replays} == 1, 'makes way: SERIALIZABLE') or diag($r->{err});
$r = makes_way($s, 'CALL twice()');
ok($r->{ok}, 'makes way: a procedure') or diag($r->{err});
$r = makes_way($s, "WITH l AS ($look) INSERT INTO done (what) SELECT 'work' FROM l RETURNING what");
is($r->{out}, 'work', 'makes way: a statement by itself') or diag($r->{err});
$s->run('LISTEN news');
$r = makes_way($s, 'BEGIN', $look, q{NOTIFY news, 'told'}, 'COMMIT');
ok($r->{ok}, 'makes way: NOTIFY') or diag($r->{err});
my $heard = $r->{out};
MgCluster::wait_for('a notification', sub { ($heard .= $s->run('SELECT 1')->{out}) =~ /notification/ });
like($heard, qr/"news" with payload "told"/, 'makes way: the listener hears it');
is($c->sql(1, 'SELECT string_agg(what, $$ $$ ORDER BY what) FROM done'), 'twice twice work work work work work work', 'makes way: each once');

# One that gives up leaves its place to an applier.  The only one has gone ahead, and waits for
# a lock of a later transaction, which waits for that place.
{
	my @s = map { $c->session(1) } 1 .. 3;
	my @pids = map { $_->pid } @s;
	$s[2]->run($_) for 'BEGIN', 'LOCK looked IN ROW EXCLUSIVE MODE', $work;
	$c->pause($_, 1) for 2, 3;
	for my $k (0 .. 2)
	{
		$s[$k]->start($k < 2 ? $work : 'COMMIT');
		$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pids[$k] AND state = 'active' AND wait_event_type = 'Extension'", 1);
	}
	kill 'STOP', $pids[0];		# its turn comes, and lasts
	$c->resume($_) for 2, 3;
	$c->unconfirmed(2, 'BEGIN; LOCK looked IN SHARE MODE; INSERT INTO guard VALUES (1000); COMMIT');	# DDL is not applied ahead
	$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE relation = 'looked'::regclass AND NOT granted}, 1);
	$c->sql(1, "SELECT pg_cancel_backend($pids[1])");
	is($s[1]->finish->{sqlstate}, '08007', 'a transaction gives up before its turn');
	kill 'CONT', $pids[0];
	ok($s[$_]->finish->{ok}, 'an applier that is ahead comes back for it: ' . ($_ ? 'who is behind it commits' : 'who is before it, too')) for 0, 2;
	$c->settle;
	is($c->sql(1, q{SELECT count(*) FROM done WHERE what = 'work'}), 9, 'and it is there');
	$_->quit for @s;
}

# Who waits for an advisory lock finds what was done under it.
{
	my $next = $c->session(1);
	my $waits = sub {
		$next->start(q{SELECT pg_advisory_xact_lock(1)\\; SELECT 'finds ' || count(*) FROM done WHERE what = 'locked'});
		$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}, 1);
	};
	$r = makes_way($s, $waits, 'BEGIN', 'SELECT pg_advisory_xact_lock(1), pg_advisory_lock_shared(2)', $look,
		q{INSERT INTO done (what) SELECT 'locked' FROM generate_series(1, 20000)}, 'COMMIT');
	ok($r->{ok}, 'makes way: with advisory locks') or diag($r->{err});
	like($next->finish->{out}, qr/finds 20000/, 'makes way: who gets the lock next finds what was done under it');
	is($c->sql(1, q{SELECT string_agg(objid || ' ' || mode, ', ') FROM pg_locks WHERE locktype = 'advisory'}), '2 ShareLock', 'makes way: a lock of the session stays, and no other');
	ok($s->run('SELECT pg_advisory_unlock_shared(2)')->{out} eq 't' && $s->run('SELECT pg_advisory_unlock_shared(2)')->{out} eq 'f', 'makes way: once');
	$next->quit;
}

$c->sql(1, 'CLUSTER u USING u_pkey');
$r = makes_way($s, 'BEGIN', $look, $work, 'CLUSTER u', 'COMMIT');
ok($r->{ok}, 'makes way: with rows that were put in order') or diag($r->{err});

# The other node comes first while the view is being computed.
{
	my $gate = $c->session(1);

	$gate->run('SELECT pg_advisory_lock(3)');
	$s->start('REFRESH MATERIALIZED VIEW CONCURRENTLY looked_at');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
	$c->pause_appliers(1);
	$c->unconfirmed(2, 'TRUNCATE looked');
	$gate->run('SELECT pg_advisory_unlock(3)');
	$r = comes_behind($s);
	ok($r->{ok}, 'makes way: REFRESH, whose temporary table is gone') or diag($r->{err});
	is($r->{replays}, 1, 'makes way: and an applier has brought the rows');
	$gate->quit;
}

# Rows are often loaded by way of a temporary table.
$s->run('CREATE TEMP TABLE before AS SELECT 1 AS a');
$r = makes_way($s, 'BEGIN', $look, 'CREATE TEMP TABLE passing ON COMMIT DROP AS SELECT a FROM before', 'CREATE INDEX ON passing (a)', 'CREATE TEMP TABLE gone (a int)',
	'DROP TABLE gone', q{INSERT INTO done (what) SELECT 'loaded' FROM passing}, 'COMMIT');
ok($r->{ok}, 'makes way: with temporary tables that are gone at its end') or diag($r->{err});
is($r->{replays}, 1, 'makes way: and an applier has loaded the rows');

# What an applier cannot do in its place.
for (
	[ 'temporary', 'CREATE TEMP TABLE mine AS SELECT 1' ],
	[ 'a temporary table of before', 'DROP TABLE before' ],
	[ 'rows of one', 'INSERT INTO before VALUES (2)' ],
	[ 'all of them', 'DISCARD TEMP' ],
	[ 'unlogged', 'INSERT INTO unlogged VALUES (1)' ],
	[ 'LISTEN', 'LISTEN something' ],
	[ 'a statement of this node', q{COMMENT ON TABLESPACE pg_default IS 'mine'} ])
{
	$r = makes_way($s, 'BEGIN', $look, $work, $_->[1], 'COMMIT');
	is($r->{sqlstate}, '08007', "makes way: $_->[0]: the client is told that not all of it was done");
}
$s->quit;
$c->settle;
$c->same_content('after all that made way');

done_testing();
