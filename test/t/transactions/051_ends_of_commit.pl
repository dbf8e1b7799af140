# What a client hears when its COMMIT does not end as usual: never "rolled
# back" for what the cluster commits, at any log level; and what can fail in a
# commit fails before the cluster knows of it.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/changes to database .* are not replicated/);

# Appliers are paused, and other databases must not be replicated.
my $c = MgCluster->new(databases => '',
	nodes => 2, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE SEQUENCE s;
});

sub waits_in_commit
{
	my ($pid) = @_;
	my $event = $c->major >= 17 ? 'MgreplCommit' : 'Extension';
	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND state = 'active' AND wait_event_type = 'Extension' AND wait_event = '$event'", 1);
	return;
}

# ---- a cancel, or statement_timeout, that comes in the last moment before the COMMIT ----
{
	$c->sql(1, q{CREATE TABLE late (id int PRIMARY KEY);
		CREATE FUNCTION cancels() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN CASE WHEN pg_cancel_backend(pg_backend_pid()) THEN new END; END';
		CREATE CONSTRAINT TRIGGER cancels AFTER INSERT ON late INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION cancels()});
	my $s = $c->session(1);
	my %told = map { ($s->run("INSERT INTO late VALUES ($_); COMMENT ON TABLE late IS '$_'" =~ s/;/\\;/r)->{sqlstate} // 'ok') => 1 } 1 .. 50;
	is(join(' ', sort keys %told), '57014', 'it is heard before anything is sent: the outcome is not left open');
	$s->quit;
	$c->settle;
	is($c->sql(2, 'SELECT count(*) FROM late'), 0, 'and nothing has happened');
}

# ---- the connection is ended during COMMIT ----
{
	my $s = $c->session(1);
	my $pid = $s->pid;
	$s->run("SET application_name = 'victim'");
	$s->run('BEGIN; INSERT INTO t VALUES (1)');
	$c->pause(2, 1);
	$s->start('COMMIT');
	waits_in_commit($pid);
	$c->sql(1, "SELECT pg_terminate_backend($pid)");
	my $psql = $s->{psql};
	MgCluster::wait_for('the end of the connection', sub { $psql->{run}->pump_nb; $psql->{stderr} =~ /FATAL/ });
	like($psql->{stderr}, qr/FATAL:  08007/, 'terminated during COMMIT: 08007, for its outcome is not known');
	unlike($psql->{stderr}, qr/57P01/, 'terminated during COMMIT: not 57P01, which would mean rolled back');
	$c->resume(2);
	ok($c->wait_sql(2, 'SELECT count(*) FROM t WHERE id = 1', 1), 'and it is committed');
	eval { $s->quit };
}

# ---- PostgreSQL ends the session, since the transaction takes too long ----
if ($c->major >= 17)
{
	my $s = $c->session(1);
	$s->run('BEGIN; INSERT INTO t VALUES (4)');
	$c->pause(2, 1);
	$s->start("SET LOCAL transaction_timeout = '5s'; COMMIT;");
	my $psql = $s->{psql};
	MgCluster::wait_for('the end of the connection', sub { $psql->{run}->pump_nb; $psql->{stderr} =~ /FATAL/ });
	like($psql->{stderr}, qr/FATAL:  08007.*transaction_timeout/, 'transaction_timeout ends a COMMIT without a majority: 08007');
	$c->resume(2);
	ok($c->wait_sql(2, 'SELECT count(*) FROM t WHERE id = 4', 1), 'and it is committed');
	eval { $s->quit };
}

# ---- cancelled before anything has left the session, and while it is on its way ----
{
	my $s = $c->session(1);
	my $pid = $s->pid;
	my $xid = $s->run('BEGIN; INSERT INTO t VALUES (2); SELECT pg_current_xact_id()')->{out};
	my $status = sub { return $c->sql(1, "SET mgrepl.dirty_reads = on; SELECT coalesce(pg_xact_status('$_[0]'), 'not known')") };
	$c->pause(2, 1);
	$s->start('COMMIT');
	waits_in_commit($pid);
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	my $r = $s->finish;
	is($r->{sqlstate}, '08007', 'cancelled during COMMIT: 08007');
	is($status->($xid), 'in progress', 'pg_xact_status() does not call it aborted');
	$c->resume(2);
	ok($c->wait_sql(1, 'SELECT count(*) FROM t WHERE id = 2', 1), 'and it is committed');
	is($status->($xid), 'committed', 'as pg_xact_status() says');
	is($c->sql(1, "SELECT txid_status($xid)"), 'committed', 'and txid_status()');

	$xid = $s->run('BEGIN; INSERT INTO t VALUES (3); SELECT pg_current_xact_id(); ROLLBACK')->{out};
	is($status->($xid), 'aborted', 'what was rolled back is aborted');
	$xid = $s->run('BEGIN; INSERT INTO t VALUES (3); SELECT pg_current_xact_id(); COMMIT')->{out};
	is($status->($xid), 'committed', 'what was committed is committed');
	$c->sql(1, 'DELETE FROM t WHERE id = 3');
	$s->quit;
}

# ---- what has a place in the order, and is no transaction ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# statements run without a majority
	my $sequencer = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl sequencer'};
	my $before = $c->sql(1, $sequencer);
	my $s = $c->session(1);
	$c->alter_system(1, 'mgrepl.commit_timeout' => '300ms');
	$c->sql(1, "SELECT pg_terminate_backend($before)");
	$c->wait_sql(1, "SELECT count(*) FROM ($sequencer) AS p WHERE pid <> $before", 1);
	$c->pause(2, 1);
	is($s->run($_)->{sqlstate}, '08007', "$_ does not say that nothing happened") for q{SELECT mgrepl.mark('here')}, q{SELECT setval('s', 1000)};
	$c->resume(2);
	ok($c->wait_sql($_, 'SELECT last_value FROM s', 1000), "for it has happened: node $_") for $c->all;
	$c->alter_system(1, 'mgrepl.commit_timeout' => undef);
	$s->quit;
}

# ---- certification decides against it ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my ($host, $port) = ($c->node(1)->host, $c->node(1)->port);
	my $s = $c->session(1);
	$c->sql(1, 'CREATE DATABASE far');
	$c->node(1)->safe_psql('far', 'CREATE TABLE far (id int)');
	$c->sql(1, qq{CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '$host', port '$port', dbname 'far');
		CREATE USER MAPPING FOR CURRENT_USER SERVER far; CREATE FOREIGN TABLE far (id int) SERVER far});

	# A transaction that has written to a foreign table waits for the appliers before it commits.
	my $pid = $s->pid;
	my $lose = sub {
		$s->start($_[0]);
		MgCluster::wait_for('the commit to wait or end', sub {
			$s->finished || $c->sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid AND query ~ 'COMMIT'") eq 'Extension' });
		$c->resume(1);
		return $s->finish;
	};
	for my $foreign ('', 'INSERT INTO far VALUES (1)')
	{
		my $xid = $s->run("BEGIN; $foreign; UPDATE t SET v = 3 WHERE id = 1; SELECT pg_current_xact_id()")->{out};
		$c->pause_appliers(1);
		$c->sql(2, 'UPDATE t SET v = 4 WHERE id = 1');
		my $r = $foreign ? $lose->('COMMIT') : $s->run('COMMIT');
		$c->resume(1);
		is($r->{sqlstate}, '40001', "lost ($foreign): 40001");
		is($r->{hint} =~ /foreign tables/ ? 1 : 0, $foreign ? 1 : 0, 'and the hint says that a foreign server does not undo it');
		is($c->sql(1, "SELECT pg_xact_status('$xid')"), 'aborted', 'pg_xact_status() calls it aborted');
		$c->settle;

		$s->run("BEGIN; $foreign; UPDATE t SET v = 3 WHERE id = 1");
		$s->start('SELECT pg_sleep(600)');
		$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
		$c->sql(2, 'UPDATE t SET v = 4 WHERE id = 1');
		like($s->finish->{hint}, $foreign ? qr/foreign tables/ : qr/^Retry/, 'also if it is rolled back to make way');
		$s->run('ROLLBACK');
		$c->settle;
	}
	$c->pause_appliers(1);
	$c->sql(2, 'UPDATE t SET v = 5 WHERE id = 1');
	my $inside = $lose->(q{DO 'BEGIN INSERT INTO far VALUES (4); UPDATE t SET v = 3 WHERE id = 1; COMMIT; END'});
	like($inside->{err}, qr/40001.*foreign tables/s, 'also if the COMMIT of a procedure loses');
	$c->settle;
	$c->sql(1, 'CREATE TABLE naming (r regclass); CREATE SCHEMA named');
	$s->run(q{BEGIN; INSERT INTO far VALUES (3); INSERT INTO naming VALUES ('t')});
	$c->sql(2, 'ALTER SCHEMA named RENAME TO renamed');
	$c->settle;
	like($s->run('COMMIT')->{err}, qr/40001.*has written names of objects.*foreign tables/s, 'so does a COMMIT that fails before it is sent');
	$c->sql(1, 'DROP TABLE naming; DROP SCHEMA renamed');
	is($s->run("BEGIN; INSERT INTO far VALUES (2); PREPARE TRANSACTION 'far'")->{sqlstate}, '0A000', 'a foreign table cannot be prepared');
	is($c->node(1)->safe_psql('far', 'SELECT count(*) FROM far WHERE id = 2'), 0, 'nor has its server committed');
	$s->quit;
	$c->sql(1, 'DROP EXTENSION postgres_fdw CASCADE; DROP DATABASE far WITH (FORCE)');
}

# ---- an error inside PostgreSQL's own commit, with nothing logged ----
for my $level (qw(warning panic log))
{
	my $s = $c->session(1);
	$s->run("SET log_min_messages = $level");
	is($s->run('SHOW log_min_messages')->{out}, $level, "log_min_messages = $level: SHOW says so");
	$s->run('CREATE TEMP TABLE a (id int PRIMARY KEY) ON COMMIT DELETE ROWS');
	$s->run('BEGIN');
	$s->run('INSERT INTO t VALUES (10)');
	$s->run('CREATE TEMP TABLE b (a int REFERENCES a)');
	my $r = $s->run('COMMIT');
	is($r->{sqlstate}, '0A000', "log_min_messages = $level: ON COMMIT fails as on one server") or diag($r->{err});
	$c->settle;
	is($c->sql(2, 'SELECT count(*) FROM t WHERE id = 10'), 0, "log_min_messages = $level: and nothing of it is anywhere");
	$s->quit;
}

# ON COMMIT works as ever.
{
	my $s = $c->session(1);
	$s->run('CREATE TEMP TABLE e (id int) ON COMMIT DELETE ROWS');
	$s->run('BEGIN');
	$s->run('INSERT INTO e VALUES (1)');
	$s->run('CREATE TEMP TABLE d (id int) ON COMMIT DROP');
	$s->run('INSERT INTO t VALUES (11)');
	ok($s->run('COMMIT')->{ok}, 'a transaction with ON COMMIT tables commits');
	is($s->run('SELECT count(*) FROM e')->{out}, 0, 'ON COMMIT DELETE ROWS has emptied its table');
	is($s->run("SELECT to_regclass('d') IS NULL")->{out}, 't', 'ON COMMIT DROP has dropped its own');
	$s->quit;
}

# ---- rolled back for the cluster, with nothing logged ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $s = $c->session(1);
	$s->run('SET log_min_messages = panic');
	$s->run('BEGIN');
	$s->run('UPDATE t SET v = 1 WHERE id = 1');
	$c->sql(2, 'UPDATE t SET v = 2 WHERE id = 1');
	$c->settle;
	is($s->run('SELECT 1')->{sqlstate}, '40001', 'rolled back for the cluster: 40001 also with log_min_messages = panic');
	$s->run('ROLLBACK');
	$s->quit;
}

# ---- NOTIFY ----
{
	my $s = $c->session(1);
	$c->sql(1, 'CREATE DATABASE other');
	$c->node(1)->append_conf('postgresql.conf', "synchronous_standby_names = 'nosuch'\n");
	$c->node(1)->reload;
	my $other = $c->node(1)->background_psql('other', on_error_stop => 0);
	my $pid_other = $other->query('SELECT pg_backend_pid()');
	$other->{stdin} .= "BEGIN; CREATE TABLE x (); NOTIFY a; COMMIT;\n";
	$other->{run}->pump_nb;
	$c->wait_sql(1, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid_other AND wait_event = 'SyncRep'", 1);

	my $pid = $s->pid;
	$s->run('BEGIN');
	$s->run('INSERT INTO t VALUES (20)');
	$s->run('NOTIFY b');
	$s->start('COMMIT');
	$c->wait_sql(1, "SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted", 1);
	ok($c->try(1, 'INSERT INTO t VALUES (21)')->{ok}, 'a NOTIFY that waits for another database holds up no other commit here');
	ok($c->try(2, 'INSERT INTO t VALUES (22)')->{ok}, 'nor elsewhere');
	$c->settle;
	is($c->sql(1, 'SELECT count(*) FROM t WHERE id = 22'), 1, 'and the order goes on');
	ok($c->try(2, 'BEGIN; INSERT INTO t VALUES (23); NOTIFY b; COMMIT')->{ok}, 'nor does that of another node wait for it');
	$c->settle;
	is($c->status(1, 'notifications_lost'), 1, 'whose listeners here go without: status says so');
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	is($s->finish->{sqlstate}, '57014', 'and its session can be cancelled');
	$s->quit;

	$c->node(1)->append_conf('postgresql.conf', "synchronous_standby_names = ''\n");
	$c->node(1)->reload;
	$other->quit;
	$c->sql(1, 'DROP DATABASE other');
}

done_testing();
