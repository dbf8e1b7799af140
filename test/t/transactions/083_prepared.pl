# PREPARE TRANSACTION on any node: prepared on all of them, ended from any, and still
# there when those that have prepared it are gone.

use strict;
use warnings;

use MgCluster;
use MgSeed;
use Test::More;

MgSeed::init();
MgLogs::expect_cancels();
MgLogs::expect(
	qr/there is no transaction in progress/,
	qr/prepared transaction .*is blocking replication/);

my $tables = q{
CREATE TABLE account (id int PRIMARY KEY, owner text UNIQUE, money int NOT NULL);
INSERT INTO account SELECT i, 'owner ' || i, 100 FROM generate_series(1, 100) AS i;
CREATE TABLE payment (id int PRIMARY KEY, account int REFERENCES account, amount int);
};
my $c = MgCluster->new(nodes => 3, conf => "mgrepl.appliers = 4\n", setup => $tables . q{
CREATE TABLE seen (a int);
CREATE TABLE keyless (a int, b text);
INSERT INTO keyless SELECT 1, 'same' FROM generate_series(1, 6);
CREATE ROLE clerk LOGIN;
GRANT ALL ON account TO clerk;
});

# Cases that pause appliers run in the main database.
$c->main->sql(1, $tables);

my $names = q{SELECT string_agg(gid || ' ' || owner, ',' ORDER BY gid) FROM pg_prepared_xacts};

sub everywhere
{
	my ($sql, $expected, $name) = @_;
	$c->settle;
	is($c->sql($_, $sql), $expected, "$name: node $_") for $c->all;
	return;
}

# ---- from one node to the others ----
{
	my $s = $c->session(1);
	my $r = $s->run(q{BEGIN; UPDATE account SET money = 90 WHERE id = 1; INSERT INTO payment VALUES (1, 2, 10); PREPARE TRANSACTION 'one'});
	ok($r->{ok}, 'PREPARE TRANSACTION works') or diag($r->{err});
	is($s->run('SELECT count(*) FROM payment')->{out}, 0, 'and the session goes on, outside of it');
	$s->quit;
	my $owner = $c->sql(1, 'SELECT current_user');
	everywhere($names, "one $owner", 'every node has prepared it');
	everywhere('SELECT money FROM account WHERE id = 1', 100, 'nothing is visible before its end');

	my $writer = $c->session(3);
	$writer->start('UPDATE account SET money = money - 1 WHERE id = 1 RETURNING money');
	$c->wait_sql(3, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'}, 1);
	$c->refuses(2, 'SET lock_timeout = 100; DELETE FROM account WHERE id = 2', '55P03', qr/lock timeout/, 'a row that it refers to stays', no_hint => 1);
	$c->sql(2, q{COMMIT PREPARED 'one'});
	is($writer->finish->{out}, 89, 'a writer on another node has waited for its end, and sees what it did');
	$writer->quit;
	everywhere('SELECT money FROM account WHERE id = 1', 89, 'committed from another node');

	$c->sql(3, q{BEGIN; DELETE FROM account WHERE id = 3; PREPARE TRANSACTION 'two'});
	$c->settle;
	$c->sql(1, q{ROLLBACK PREPARED 'two'});
	everywhere('SELECT count(*) FROM account', 100, 'rolled back from another node');
	everywhere($names, '', 'nothing is left');
}

# ---- a node that is behind ----
{
	my $c = $c->main;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
	my $s = $c->session(2);
	my $asks = sub {
		my ($sql, $name) = @_;
		my $pid = $s->pid;
		$s->start($sql);
		MgCluster::wait_for('node 2 to ask the others', sub {
			$s->finished || $c->sql(2, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Extension'") });
		$c->resume(2);
		my $r = $s->finish;
		ok($r->{ok}, $name) or diag($r->{err});
	};

	$c->pause_appliers(2);
	$c->sql(1, q{BEGIN; UPDATE account SET money = 89 WHERE id = 1; PREPARE TRANSACTION 'name'});
	$asks->(q{COMMIT PREPARED 'name'}, 'what another node has just prepared can be ended');

	$c->sql(1, q{BEGIN; DELETE FROM payment WHERE id = 99; PREPARE TRANSACTION 'name'});
	$c->settle;
	$c->pause_appliers(2);
	$c->sql(1, q{ROLLBACK PREPARED 'name'});
	$asks->(q{BEGIN; DELETE FROM payment WHERE id = 98; PREPARE TRANSACTION 'name'}, 'a name that another node has just set free can be taken');
	$s->quit;
	$c->sql(3, q{ROLLBACK PREPARED 'name'});
	everywhere($names, '', 'both are ended');
}

# ---- a cancel that comes while the session rolls back for the applier that prepares ----
{
	my $c = $c->main;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
	my $s = $c->session(1);
	my $pid = $s->pid;
	my $limit = MgCluster::limit_s(5);

	$c->sql(1, 'CREATE TABLE only_read (a int); CREATE TABLE written (a int)');
	$c->settle;
	$s->run("SET mgrepl.commit_timeout = '${limit}s'; BEGIN; TABLE only_read; INSERT INTO written VALUES (1)");
	$c->pause_appliers(1);
	$c->unconfirmed(2, 'TRUNCATE only_read');

	# The session stands still with its verdict, and is asked to make way meanwhile.
	$c->pause(1, 1);
	$s->start(q{PREPARE TRANSACTION 'cancelled'});
	$c->wait_sql(1, "SELECT stage FROM mgrepl.activity WHERE pid = $pid", 'being ordered');
	kill 'STOP', $pid;
	kill 'CONT', $c->provider_pid(1);
	$c->wait_sql(1, "SELECT stage FROM mgrepl.activity WHERE pid = $pid", 'waiting for its turn');
	my $calls = $c->status(1, 'resolver_calls');
	$c->resume(1);
	MgCluster::wait_for('the resolver', sub { $c->status(1, 'resolver_calls') > $calls + 1 });
	$c->pause_appliers(1, busy => 1);
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	my $began = time;
	kill 'CONT', $pid;
	is($s->finish->{sqlstate}, '08007', 'a session that makes way is told that the cluster prepares its transaction');
	cmp_ok(time - $began, '<', $limit - 1, 'because of its cancel, and not of the timeout');
	$c->resume(1);
	$s->quit;
	$c->sql(2, q{ROLLBACK PREPARED 'cancelled'});
}

# ---- what it holds ----
{
	$c->sql(1, q{BEGIN; SELECT count(*) FROM seen; PREPARE TRANSACTION 'read'});
	$c->sql(1, q{BEGIN; SELECT 1 FROM account WHERE id = 5 FOR UPDATE; PREPARE TRANSACTION 'lock'});
	$c->settle;
	$c->sql(2, 'ALTER TABLE seen ADD COLUMN b int');
	pass('a table that it has only read can be changed');
	$c->refuses(3, 'SET lock_timeout = 100; UPDATE account SET money = 0 WHERE id = 5', '55P03', qr/lock timeout/, 'a row that it has locked is locked everywhere', no_hint => 1);
	$c->refuses(3, 'SET lock_timeout = 300; ALTER TABLE account ADD COLUMN x int', '55P03', qr/lock timeout/, 'so is the table against changes of its definition', no_hint => 1);
	# A foreign key that is not checked locks nothing where the row is written, but does where it is applied.
	$c->sql(2, 'SET session_replication_role = replica; INSERT INTO payment VALUES (2, 5, 1)');
	everywhere('SELECT count(*) FROM payment', 2, 'a lock that only applying takes is not waited for');

	# Identical rows: each transaction has its own.
	$c->sql(2, q{COMMIT PREPARED 'read'});
	$c->sql(3, q{ROLLBACK PREPARED 'lock'});
	my %free = (1 => 1, 2 => 6, 3 => 5);
	$c->sql($_, qq{SET lock_timeout = '10s'; BEGIN; DELETE FROM keyless WHERE ctid = '(0,$free{$_})'; PREPARE TRANSACTION 'row $_'}), $c->settle for $c->all;
	$c->sql(3, q{SET lock_timeout = '10s'; DELETE FROM keyless WHERE ctid = '(0,4)'});
	everywhere('SELECT count(*) FROM keyless', 5, 'one of several identical rows goes while others are about to');
	$c->sql(2, q{ROLLBACK PREPARED 'row 1'});
	$c->sql(1, qq{COMMIT PREPARED 'row $_'}) for 2, 3;
	everywhere('SELECT count(*) FROM keyless', 3, 'and each end is for one');
}

# Rows without a key are locked by way of their table, on other nodes.
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# a writer is to be aborted
	my ($s, $writer) = map { $c->session($_) } 2, 3;
	$c->sql(1, q{UPDATE keyless SET a = 2 WHERE ctid = (SELECT min(ctid) FROM keyless); BEGIN; UPDATE keyless SET b = 'other' WHERE a = 2; PREPARE TRANSACTION 'keyless'});
	$c->settle;
	$writer->run('BEGIN; INSERT INTO keyless VALUES (3)');
	ok($s->run('BEGIN; SELECT * FROM keyless WHERE a = 1 FOR UPDATE; INSERT INTO seen VALUES (1); COMMIT')->{ok}, 'rows beside a prepared one are locked');
	everywhere('SELECT count(*) FROM seen', 1, 'and that is applied');
	is($writer->run('COMMIT')->{sqlstate}, '40001', 'who writes to the table without having seen it makes way');
	is($s->run(q{BEGIN; SET LOCAL lock_timeout = 100; SELECT FROM keyless WHERE a = 1 FOR UPDATE; INSERT INTO seen VALUES (2); PREPARE TRANSACTION 'beside'})->{sqlstate},
		'55P03', 'a transaction that is to keep such a lock waits for the table');
	ok($s->run(q{BEGIN; SAVEPOINT s; SELECT FROM account WHERE id = 99 FOR UPDATE; ROLLBACK TO s; INSERT INTO seen VALUES (2); PREPARE TRANSACTION 'less'})->{ok} &&
		$s->run('SELECT FROM account WHERE id = 99 FOR UPDATE NOWAIT')->{ok}, 'what a savepoint has given back is not locked again by PREPARE');
	$s->run(q{ROLLBACK PREPARED 'less'});
	my $neighbour = $c->session(2);
	$neighbour->run('BEGIN; LOCK TABLE account IN SHARE MODE');
	is($s->run(q{BEGIN; SET LOCAL lock_timeout = 100; SELECT FROM account WHERE id = 99 FOR UPDATE; INSERT INTO seen VALUES (2); PREPARE TRANSACTION 'more'})->{sqlstate},
		'55P03', 'its session takes the lock of the table that an applier will take for its rows');
	$neighbour->quit;
	$_->quit for $s, $writer;
	$c->sql(3, q{ROLLBACK PREPARED 'keyless'});
	everywhere($names, '', 'and the prepared one can be ended');
}

# ---- as on one server ----
{
	my $plain = MgCluster->lone_server(name => 'plain', conf => "max_prepared_transactions = 5\n");
	$_->sql(1, 'CREATE TABLE dropped (a int)') for $c, $plain;
	$plain->sql(1, 'CREATE ROLE clerk LOGIN; CREATE TABLE account (id int PRIMARY KEY, money int); GRANT ALL ON account TO clerk');
	my $long = 'x' x 200;
	for my $sql (
		q{BEGIN; DELETE FROM account WHERE id = 0; PREPARE TRANSACTION 'p'},
		q{BEGIN; PREPARE TRANSACTION 'p'},
		q{BEGIN; COMMIT PREPARED 'p'},
		q{SET ROLE clerk; COMMIT PREPARED 'p'},
		q{ROLLBACK PREPARED 'p'}, q{ROLLBACK PREPARED 'p'}, q{COMMIT PREPARED 'q'}, qq{COMMIT PREPARED '$long'},
		qq{BEGIN; PREPARE TRANSACTION '$long'},
		q{PREPARE TRANSACTION 'nothing'},
		q{BEGIN; CREATE TEMP TABLE t (a int); PREPARE TRANSACTION 'temp'},
		q{BEGIN; NOTIFY x; PREPARE TRANSACTION 'notify'},
		q{BEGIN; LISTEN x; PREPARE TRANSACTION 'listen'},
		q{BEGIN; SELECT pg_export_snapshot() IS NULL; PREPARE TRANSACTION 'snapshot'},
		q{BEGIN; DELETE FROM account WHERE id = 0; DECLARE c CURSOR WITH HOLD FOR SELECT 1; PREPARE TRANSACTION 'held'},
		q{BEGIN; DECLARE c CURSOR FOR SELECT 1; FETCH c; PREPARE TRANSACTION 'cursor'},
		q{ROLLBACK PREPARED 'cursor'}, q{SELECT count(*) FROM pg_cursors},
		q{BEGIN; SELECT 1/0; PREPARE TRANSACTION 'failed'},
		q{BEGIN; CREATE TABLE made (a serial); INSERT INTO made DEFAULT VALUES; DROP TABLE dropped; PREPARE TRANSACTION 'ddl'},
		q{CREATE TABLE beside (a int)}, q{SELECT count(*) FROM made}, q{SET lock_timeout = 100; SELECT count(*) FROM dropped},
		q{BEGIN; TRUNCATE beside; CREATE VIEW behind AS SELECT 1; PREPARE TRANSACTION 'second'},
		q{COMMIT PREPARED 'ddl'}, q{ROLLBACK PREPARED 'second'}, q{SELECT * FROM made}, q{SELECT count(*) FROM behind}, q{SELECT count(*) FROM dropped},
		q{SET ROLE clerk; BEGIN; UPDATE account SET money = 0 WHERE id = 0; PREPARE TRANSACTION 'hers'},
		q{SELECT gid, owner, database FROM pg_prepared_xacts},
		q{SET ROLE clerk; COMMIT PREPARED 'hers'},
	  )
	{
		my @said = map {
			my $s = $_->session(1);
			my $r = $s->run("\\unset QUIET\n$sql");
			$s->quit;
			[ $r->{out}, grep { !/LOCATION/ } split /\n/, $r->{err} =~ s/(on relation) \d+/$1 OID/r ];
		} $c, $plain;
		is_deeply($said[0], $said[1], substr($sql, 0, 90));
	}
	$plain->node(1)->stop;
	$c->refuses(1, q{SET mgrepl.replicate = off; BEGIN; INSERT INTO seen VALUES (9); PREPARE TRANSACTION 'mine'}, '0A000', qr/changes that are not replicated/, 'nor is what other nodes do not get');
	$c->refuses(1, q{BEGIN; INSERT INTO seen VALUES (9); REINDEX TABLE seen; PREPARE TRANSACTION 'mine'}, '0A000', qr/changes that are not replicated/, 'nor a REINDEX, which would be lost');
	$c->refuses(1, q{BEGIN; CREATE FUNCTION same(int) RETURNS int IMMUTABLE RETURN $1; CREATE TABLE indexed (id int PRIMARY KEY);
		CREATE INDEX ON indexed (same(id)); REINDEX TABLE indexed; PREPARE TRANSACTION 'mine'}, '0A000', qr/changes that are not replicated/, 'also if some of its indexes travel');
	my $s = $c->session(3);
	$s->run('CREATE TEMP TABLE own (a int, b int); CREATE STATISTICS public.pair ON a, b FROM own');
	$c->sql(1, q{BEGIN; CREATE TABLE paired (a int, b int); CREATE STATISTICS pair ON a, b FROM paired; PREPARE TRANSACTION 'pair'});
	everywhere($names, 'pair postgres', 'a node prepares what has taken the name of its temporary statistics');
	$c->sql(1, q{ROLLBACK PREPARED 'pair'});
	is($c->sql(3, 'SELECT count(*) FROM pg_stat_activity WHERE pid = ' . $s->pid), 0, 'their session is ended, which could not end beside its locks');
	eval { $s->quit };
	everywhere($names, '', 'nothing of that is left');
}

# ---- definitions ----
{
	my ($s, $open) = map { $c->session($_) } 1, 2;
	$c->sql(1, q{BEGIN; CREATE TABLE thing (id int PRIMARY KEY, of int REFERENCES account); INSERT INTO thing VALUES (1, 1); ALTER TABLE seen ADD COLUMN c int; PREPARE TRANSACTION 'thing'});
	$c->settle;
	$c->refuses(3, 'SET lock_timeout = 100; SELECT count(*) FROM seen', '55P03', qr/lock timeout/, 'a table that is being altered is locked on other nodes', no_hint => 1);

	# Who has not seen what is prepared, and comes behind its end on other nodes, would find other definitions there.
	ok($open->run('BEGIN; CREATE TABLE another (a int)')->{ok}, 'other definitions are made beside it');
	my $pid = $s->pid;
	$s->start(q{COMMIT PREPARED 'thing'});
	$c->wait_sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Lock');
	ok($open->run('COMMIT')->{ok}, 'and committed, while the end of it waits');
	ok($s->finish->{ok}, 'then that comes');
	$c->settle;
	$c->sql($_, "INSERT INTO thing VALUES (10 + $_, 1)") for $c->all;
	everywhere('SELECT count(*) FROM thing', 4, 'what it has made is there, and its rows travel');
	everywhere(q{SELECT count(c) FROM seen}, 0, 'so is what it has altered');

	# An applier makes up the names that the session had, though that is rolling back at the same moment.
	$c->sql($_ % 3 + 1, "BEGIN; CREATE TABLE number$_ (a serial, b int UNIQUE); PREPARE TRANSACTION 'number'; COMMIT PREPARED 'number'") for 1 .. 15;
	everywhere(q{SELECT count(*) FROM pg_class WHERE relname ~ '^number[0-9]+_(a_seq|b_key)$'}, 30, 'names that PostgreSQL makes up are the same');

	$c->sql(2, q{BEGIN; DROP TABLE thing; TRUNCATE payment; PREPARE TRANSACTION 'no thing'});
	$c->settle;
	$c->sql(3, q{ROLLBACK PREPARED 'no thing'});
	everywhere('SELECT count(*) FROM thing, payment', 8, 'nothing of it happens if it is rolled back');
	$_->quit for $s, $open;
}

# A statement that has waited for its turn comes to a table that has been prepared meanwhile.
$c->sql(1, 'CREATE TABLE wanted (a int)');
for my $case ([ 1, 'a statement', '' ], [ 2, 'a statement behind a cluster lock', 'SET LOCAL mgrepl.mode = optimistic; SET LOCAL mgrepl.cluster_locks = on; SELECT pg_advisory_xact_lock(1);' ])
{
	my ($i, $what, $lock) = @$case;
	my ($first, $second) = map { $c->session(1) } 1, 2;
	my $pid = $second->pid;
	$first->run("BEGIN; CREATE COLLATION unwanted$i FROM ucs_basic; CREATE TABLE unwanted$i (a int)");
	$second->start(($lock && "BEGIN; $lock") . "ALTER TABLE wanted ADD later$i int" . ($lock && '; COMMIT'));
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'userlock');
	$first->run("ALTER TABLE wanted ADD earlier$i int; PREPARE TRANSACTION 'wanted'");
	my $r = $first->run(q{SET statement_timeout = '20s'; COMMIT PREPARED 'wanted'});
	ok($r->{ok}, "its end does not wait for $what that waits for it") or $c->sql(2, q{COMMIT PREPARED 'wanted'});
	ok($second->finish->{ok}, 'that one comes behind it');
	everywhere("SELECT count(earlier$i) + count(later$i) FROM wanted", 0, 'both have altered the table');
	$_->quit for $first, $second;
}

# Its end would wait for these transactions.  They wait side by side, each for deadlock_timeout.
{
	my ($direct, $chained, $between, $undone) = map { $c->session($_) } 1, 2, 2, 3;
	my $gives_way = sub { my $r = $_[0]->finish; like("$r->{sqlstate} $r->{err}", qr/^40001 .*prepared transaction/s, $_[1]); $_[0]->run('ROLLBACK') };
	$c->sql(1, q{CREATE FUNCTION in_worker() RETURNS bigint LANGUAGE plpgsql PARALLEL SAFE AS 'BEGIN RETURN (SELECT count(*) FROM wanted); END'});
	$c->sql(1, q{CREATE TABLE unwanted3 (a int); BEGIN; ALTER TABLE wanted ADD last int; PREPARE TRANSACTION 'wanted'});
	$c->settle;
	$_->run(q{SET statement_timeout = '20s'}) for $direct, $chained;
	$between->run('SELECT pg_advisory_lock(2)');
	$between->start('SELECT count(*) FROM wanted');
	$direct->start('BEGIN; TRUNCATE unwanted1; INSERT INTO wanted VALUES (1)');
	$chained->start('BEGIN; TRUNCATE unwanted2; SELECT pg_advisory_xact_lock(2)');
	$undone->run('BEGIN; SAVEPOINT s; ALTER TABLE unwanted3 DROP CONSTRAINT missing');
	$undone->start('ROLLBACK TO s; INSERT INTO wanted VALUES (1)');
	$gives_way->($direct, 'a transaction that has emptied a table does not wait for prepared definitions');
	$gives_way->($chained, 'nor for a session that waits for them');
	$direct->start(q{CREATE FUNCTION count_wanted() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM wanted'});
	$gives_way->($direct, 'nor the check of a function in SQL');
	$direct->run(q{SELECT set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query')});
	$direct->start('BEGIN; TRUNCATE unwanted1; SELECT in_worker()');
	$gives_way->($direct, 'nor a parallel worker');
	$c->sql(1, q{COMMIT PREPARED 'wanted'});
	ok($between->finish->{ok}, 'a session that is not in the way of their end goes on waiting');
	ok($undone->finish->{ok}, 'and so does one whose DDL was rolled back to a savepoint');
	$undone->run('ROLLBACK');
	$c->settle;
	$_->quit for $direct, $chained, $between, $undone;
}

like($c->try(1, q{BEGIN; COMMENT ON TABLE wanted IS 'x'; LOCK wanted; PREPARE TRANSACTION 'locked'})->{hint}, qr/LOCK TABLE before/, 'a lock behind a definition cannot be prepared');
ok($c->try(1, q{BEGIN; LOCK wanted; COMMENT ON TABLE wanted IS 'x'; PREPARE TRANSACTION 'locked'; COMMIT PREPARED 'locked'})->{ok}, 'what the hint says works');
$c->settle;

# ---- its end is cancelled, at any moment ----
{
	my ($s, $other) = map { $c->session(1) } 1, 2;
	my $pid = $s->pid;
	for my $i (1 .. 40)
	{
		$other->run("BEGIN; CREATE TABLE cancelled$i (a int); PREPARE TRANSACTION 'cancelled$i'");
		$s->start("COMMIT PREPARED 'cancelled$i'");
		$other->run(sprintf "SELECT pg_sleep(%f), pg_cancel_backend($pid)", rand() * 0.004);
		$s->finish;
	}
	$_->quit for $s, $other;
	$c->settle;
	$c->sql(1, $_) for split /\n/, $c->sql(1, q{SELECT 'ROLLBACK PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts});
	my $r = $c->try(2, q{SET mgrepl.ddl_wait_timeout = '10s'; CREATE TABLE uncancelled (a int)});
	ok($r->{ok}, 'it keeps nobody else from making definitions') or diag($r->{err});
}

# ---- what was done behind its end ----

sub behind_its_end
{
	my ($prepared, @behind) = @_;
	$c->sql(1, "BEGIN; $prepared; PREPARE TRANSACTION 'made'");
	$c->one_behind_the_other(2, q{COMMIT PREPARED 'made'}, @behind);
	return;
}

{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# sessions run while their node's appliers are paused
	my $further = $c;
	$c = $c->main;
	my $s = $c->session(2);
	behind_its_end('CREATE TABLE numbered (id serial PRIMARY KEY)', 'INSERT INTO numbered DEFAULT VALUES', undef,
		separator => sub { $further->sql(1, 'UPDATE account SET money = money WHERE id = 1') });
	ok($c->try(2, 'INSERT INTO numbered DEFAULT VALUES')->{ok}, 'no number of a sequence that was prepared comes twice');
	$s->run('BEGIN');
	behind_its_end('INSERT INTO account VALUES (200, NULL, 0); SELECT lo_create(200)', 'BEGIN; INSERT INTO payment VALUES (200, 200, 0); SELECT lo_unlink(200); COMMIT', sub {
		$c->wait_sql(2, 'SELECT count(*) FROM account WHERE id = 200', 1);
		$s->start('DELETE FROM account WHERE id = 200') });
	ok(!$s->finish->{ok}, 'a row that was prepared, and is referred to, does not go');
	$s->quit;
	everywhere('SELECT count(*) FROM payment JOIN account ON account.id = account WHERE account = 200', 1, 'both are there');
	everywhere('SELECT count(*) FROM pg_largeobject_metadata', 0, 'a large object that was prepared can be dropped');
	$c->sql(1, 'DELETE FROM payment WHERE id = 200; DELETE FROM account WHERE id = 200');

	$c->one_behind_the_other(2, 'CREATE ROLE newcomer; GRANT ALL ON account TO newcomer', q{SET ROLE newcomer; BEGIN; UPDATE account SET money = 1 WHERE id = 50; PREPARE TRANSACTION 'hers'});
	everywhere($names, 'hers newcomer', 'a role that is new has prepared it');
	$c->sql(2, q{SET ROLE newcomer; ROLLBACK PREPARED 'hers'});
	$c->same_content('the main database');
	$c = $further;
}

# ---- what autovacuum goes by ----
{
	my $s = $c->session(1);
	my $counts = q{SELECT n_tup_ins, n_tup_upd, n_tup_del, n_live_tup, n_dead_tup FROM pg_stat_user_tables WHERE relname = 'counted'};
	$s->run('CREATE TABLE counted (a int PRIMARY KEY, b int)');
	$s->run($_) for q{BEGIN}, q{INSERT INTO counted SELECT generate_series(1, 10)}, q{UPDATE counted SET b = a}, q{DELETE FROM counted WHERE a > 7}, q{PREPARE TRANSACTION 'counted'};
	$s->run(q{SELECT pg_stat_force_next_flush()});
	is($s->run($counts)->{out}, '0|0|0|0|0', 'the rows of a prepared transaction are not counted yet');
	$c->sql(1, q{COMMIT PREPARED 'counted'});

	# A session tells its counts when it ends, which is after its client has gone.
	MgCluster::wait_for('the counts', sub { $s->run($counts)->{out} ne '0|0|0|0|0' });
	is($s->run($counts)->{out}, '10|10|3|7|13', 'they are at its end, each once');
	$s->quit;
}

# ---- two at once ----
{
	my %s = map { $_ => $c->session($_) } $c->all;
	my ($one, $several) = (0, 0);
	for my $round (1 .. 10)
	{
		$s{$_}->run("BEGIN; UPDATE account SET money = $round WHERE id = 10 + $_") for $c->all;
		$s{$_}->start("PREPARE TRANSACTION 'same'") for $c->all;
		my @won = grep { $s{$_}->finish->{ok} } $c->all;
		$one++ if @won == 1;
		$several++ if @won > 1;
		$c->settle;
		$s{$_}->start(($_ == 2 ? 'ROLLBACK' : 'COMMIT') . " PREPARED 'same'") for $c->all;
		my @ended = map { $s{$_}->finish } $c->all;
		$several++ if 1 != grep { $_->{ok} } @ended;
		$several++ if grep { !$_->{ok} && $_->{sqlstate} ne '42704' } @ended;
	}
	is($several, 0, 'one name is taken once, and ended once');
	is($one, 10, 'by one of them');
	$s{$_}->quit for $c->all;
	everywhere($names, '', 'nothing is left of that');
}

# ---- many, beside other transactions, while a node dies ----
{
	my $total = $c->sql(1, 'SELECT sum(money) FROM account');
	my $script = sub {
		my ($node) = @_;
		my $file = PostgreSQL::Test::Utils::tempdir() . "/prepared$node.sql";
		PostgreSQL::Test::Utils::append_to_file($file, <<"END");
\\set a random(31, 60)
\\set b random(31, 60)
\\set how random(1, 4)
\\set id random(1, 1000000000)
BEGIN;
UPDATE account SET money = money - 1 WHERE id = least(:a, :b);
UPDATE account SET money = money + 1 WHERE id = greatest(:a, :b);
INSERT INTO payment VALUES (:id, :b, 1);
\\if :how > 2
COMMIT;
\\else
PREPARE TRANSACTION '$node :id';
\\if :how = 1
COMMIT PREPARED '$node :id';
\\else
ROLLBACK PREPARED '$node :id';
\\endif
\\endif
END
		return $file;
	};
	my @runs = map { $c->pgbench_start($_, '-f', $script->($_), '-T', 600, '-c', 3, '--max-tries', 100000) } $c->all;
	my $done = sub { return $c->sql(1, 'SELECT count(*) FROM payment') };
	my $before = $done->();
	MgCluster::wait_for('some work', sub { $done->() > $before + 200 });
	$c->kill_node(3);
	$before = $done->();
	MgCluster::wait_for('work of two', sub {

		# What the dead node's clients have prepared is in the way until somebody ends it.
		$c->try(2, $_) for split /\n/, $c->sql(2, q{SELECT 'ROLLBACK PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts WHERE gid LIKE '3 %'});
		return $done->() > $before + 200;
	});
	my @reports = map { MgCluster::pgbench_stop($_) } @runs[ 0, 1 ];
	is($reports[0]{aborted} + $reports[1]{aborted}, 0, 'clients of prepared transactions lose none of them');
	MgCluster::pgbench_finish($runs[2]);
	$c->start_node(3);
	$c->wait_synced(3);
	$c->settle;
	$c->sql(2, $_) for split /\n/, $c->sql(2, q{SELECT 'COMMIT PREPARED ' || quote_literal(gid) FROM pg_prepared_xacts});
	everywhere('SELECT sum(money) FROM account', $total, 'no money is lost');
}

# ---- nodes come and go ----
{
	$c->sql(1, qq{BEGIN; UPDATE account SET money = -$_ WHERE id = 20 + $_; CREATE TABLE stays_$_ (a int); PREPARE TRANSACTION 'stays $_'}) for 1 .. 3;
	$c->settle;
	$c->kill_node(1);
	$c->sql(2, q{COMMIT PREPARED 'stays 1'});
	$c->sql(3, q{BEGIN; UPDATE account SET money = -4 WHERE id = 24; PREPARE TRANSACTION 'stays 4'});
	$c->sql(3, q{BEGIN; UPDATE account SET money = -5 WHERE id = 25; PREPARE TRANSACTION 'stays 5'});
	$c->sql(2, q{COMMIT PREPARED 'stays 5'});
	pass('what a node has prepared that died can be ended on others');
	$c->start_node(1);
	$c->wait_synced(1);
	everywhere(q{SELECT string_agg(gid, ',' ORDER BY gid) FROM pg_prepared_xacts}, 'stays 2,stays 3,stays 4', 'it comes back with what is prepared now');
	$c->refuses(1, 'SET lock_timeout = 100; UPDATE account SET money = 0 WHERE id = 22', '55P03', qr/lock timeout/, 'and with its locks', no_hint => 1);

	my $new = $c->add_node;
	$c->wait_synced($new);
	is($c->sql($new, 'SELECT count(*) FROM pg_prepared_xacts'), 3, 'a node that joins has a copy of them');
	$c->sql($new, q{COMMIT PREPARED 'stays 2'});
	$c->sql(1, q{COMMIT PREPARED 'stays 3'});
	$c->sql(2, q{ROLLBACK PREPARED 'stays 4'});
	everywhere('SELECT string_agg(money::text, \',\' ORDER BY id) FROM account WHERE id BETWEEN 21 AND 25', '-1,-2,-3,100,-5', 'each has ended as it was told');
	everywhere(q{SELECT count(*) FROM pg_tables WHERE tablename LIKE 'stays%'}, 3, 'with what it has made');

	# A node that joins looks whether all tables have their triggers: not at one that is locked until it has joined.
	$c->sql(2, q{BEGIN; ALTER TABLE account ADD COLUMN more int; PREPARE TRANSACTION 'alters'});
	$c->settle;
	$c->command(3, 'SELECT mgrepl.leave()');
	my $trigger = q{tgrelid = 'account'::regclass AND tgname LIKE '00_mgrepl%'};
	my $function = $c->sql(3, "SET mgrepl.replicate = off; SELECT tgfoid FROM pg_trigger WHERE $trigger");
	$c->sql(3, qq{SET mgrepl.replicate = off; SET allow_system_table_mods = on; UPDATE pg_trigger SET tgfoid = 'unique_key_recheck'::regproc WHERE $trigger});
	$c->refuses(3, qq{SELECT mgrepl.join('} . $c->address(1) . q{')}, '55000', qr/1 table has no capture trigger/, 'a locked table without its trigger is seen');
	$c->sql(3, qq{SET mgrepl.replicate = off; SET allow_system_table_mods = on; UPDATE pg_trigger SET tgfoid = $function WHERE $trigger});
	$c->join_node(3);
	$c->sql(3, q{ROLLBACK PREPARED 'alters'});
	everywhere(q{SELECT count(*) FROM pg_prepared_xacts}, 0, 'a node on which a table is locked by what is prepared can join');
}

$c->same_content('all nodes hold the same');
$c->log_clean('nothing was in the way of an applier', qr/ (?:55P03|57014|23503|42704|42710|42501|0A000|25001|22012|25P02|57P0[123]|40P01|22023|08\w\d\d) |no transaction in progress|in effect on all nodes yet: canceling|crash of another server process|42P01 083_prepared|has no capture trigger yet|STATEMENT|CONTEXT/);
done_testing();
