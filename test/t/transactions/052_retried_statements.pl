# A statement outside of a transaction block that loses against another node is run
# again by its node, and its client is told what came of that (pg/submit/retry.c).

use strict;
use warnings;

use IO::Socket::UNIX;
use MgCluster;
use Test::More;

MgLogs::expect(qr/you don't own a lock/);

# Statements must lose certification, for which their appliers are paused.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 3, calm => 1, setup => q{
CREATE TABLE counters (id int PRIMARY KEY, n int NOT NULL, u int UNIQUE);
CREATE TABLE told (n int PRIMARY KEY);
CREATE TABLE deferred (id int PRIMARY KEY, counter int REFERENCES counters DEFERRABLE INITIALLY DEFERRED);
INSERT INTO counters SELECT g, 0, g FROM generate_series(1, 25) g;
CREATE FUNCTION plus_one(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN UPDATE counters SET n = n + 1 WHERE id = $1; RETURN (SELECT n FROM counters WHERE id = $1); END';
});
my $s = $c->session(2);

# Node 1 commits something that node 2 does not apply yet, so that what node 2 does next loses for certain.
sub behind
{
	my ($first, $work) = @_;
	$c->settle;
	my $lost = $c->status(2, 'local_cert_failures');
	$c->pause_appliers(2);
	my $r = eval { $c->unconfirmed(1, $first); $work->(sub { $c->status(2, 'local_cert_failures') > $lost }, sub { $c->resume(2) }) };
	my $error = $@;
	$c->resume(2);
	die $error if $error;
	return $r;
}

# What a statement of node 2 answers that has lost against `first`.
sub answer
{
	my ($first, $sql) = @_;
	return behind($first, sub {
		my ($has_lost, $go_on) = @_;
		$s->start($sql);
		MgCluster::wait_for('the statement to lose', sub { $s->finished || $has_lost->() });
		$go_on->();
		return $s->finish;
	});
}

sub told
{
	my ($name, $r, $expected) = @_;
	is($r->{ok} ? $r->{out} : $r->{sqlstate}, $expected, $name) or diag($r->{err});
	return;
}

my $plus_one = 'UPDATE counters SET n = n + 1 WHERE id = %d';

# ---- the answer is that of the last try ----
my $retries = $c->status(2, 'local_retries');
told('an UPDATE', answer(sprintf($plus_one, 1), sprintf($plus_one, 1) . "; \\echo :ROW_COUNT"), '1');
is($c->sql(2, 'SELECT n FROM counters WHERE id = 1'), 2, 'neither change is lost');
cmp_ok($c->status(2, 'local_retries'), '>', $retries, 'local_retries counts it');
told('RETURNING gives what was committed', answer(sprintf($plus_one, 2), sprintf($plus_one, 2) . ' RETURNING n'), '2');
told('the number of rows, too', answer('DELETE FROM counters WHERE id = 3', sprintf($plus_one, 3) . "; \\echo :ROW_COUNT"), '0');
told('a value that another node was first to take: its own error', answer('INSERT INTO counters VALUES (30, 0, 30)', 'INSERT INTO counters VALUES (30, 0, 31)'), '23505');
told('ON CONFLICT DO NOTHING does nothing', answer('INSERT INTO counters VALUES (31, 0, 32)', "INSERT INTO counters VALUES (31, 0, 32) ON CONFLICT DO NOTHING; \\echo :ROW_COUNT"), '0');
told('ON CONFLICT DO UPDATE updates', answer('INSERT INTO counters VALUES (32, 1, 33)', 'INSERT INTO counters VALUES (32, 1, 33) ON CONFLICT (id) DO UPDATE SET n = counters.n + 1 RETURNING n'), '2');
told('beside deferred constraints', answer('INSERT INTO deferred VALUES (1, 4); ' . sprintf($plus_one, 4), 'INSERT INTO deferred VALUES (1, 5) ON CONFLICT (id) DO UPDATE SET counter = 5 RETURNING counter'), '5');
told('a SELECT whose function writes', answer(sprintf($plus_one, 13), 'SELECT plus_one(13)'), '2');
told('and several rows', answer(sprintf($plus_one, 14), 'SELECT plus_one(id) FROM (VALUES (14), (15)) v (id)'), "2\n1");
is(behind(sprintf($plus_one, 24), sub {
	my ($has_lost, $go_on) = @_;
	$s->start(sprintf($plus_one, 24) . ' RETURNING *');
	MgCluster::wait_for('the statement to lose', $has_lost);
	$c->sql(1, 'ALTER TABLE counters ADD COLUMN more text DEFAULT 9');
	$go_on->();
	return $s->finish->{out};
}), '24|2|24|9', 'and columns that the table has got meanwhile');
$c->same_content('all nodes have the same');

my $long = q{UPDATE counters SET n = n + 1 WHERE id = 25 RETURNING repeat('x', 100 * n)};
is(length answer('UPDATE counters SET n = 999 WHERE id = 25', $long)->{out}, 100_000, 'an answer that fits into work_mem');
$s->run(q{SET work_mem = '64kB'; UPDATE counters SET n = 0 WHERE id = 25});
told('an answer that is too long only at the second try', answer('UPDATE counters SET n = 1000 WHERE id = 25', $long), '40001');
$s->run('RESET work_mem');

# ---- utility statements that run queries ----
$c->sql(1, q{INSERT INTO counters VALUES (40, 0, 40);
	CREATE PROCEDURE add_one(INOUT result int, commits bool = false) LANGUAGE plpgsql AS
		'BEGIN result := plus_one(40); IF commits THEN COMMIT; END IF; END';
	CREATE FUNCTION loops() RETURNS int LANGUAGE plpgsql AS
		'DECLARE i int; BEGIN PERFORM plus_one(40); FOR i IN SELECT n FROM counters WHERE id = 40 LOOP RETURN i; END LOOP; END'});
$c->settle;
$s->run('PREPARE of_row (int) AS UPDATE counters SET n = n + 1 WHERE id = $1 RETURNING n');
told('EXECUTE', answer(sprintf($plus_one, 40), 'EXECUTE of_row(40)'), 2);
told('CALL', answer(sprintf($plus_one, 40), 'CALL add_one(0)'), 4);
told('DO', answer(sprintf($plus_one, 40), q{DO 'BEGIN PERFORM plus_one(40); END'}), '');
told('a function that opens a cursor after its write', answer(sprintf($plus_one, 40), 'SELECT loops()'), 8);
told('a procedure that loses at its own COMMIT', answer(sprintf($plus_one, 40), 'CALL add_one(0, true)'), '40001');

# ---- not what its client has to decide ----
told('a transaction block', answer(sprintf($plus_one, 6), 'BEGIN; ' . sprintf($plus_one, 6) . '; COMMIT'), '40001');
told('two statements in one message', answer(sprintf($plus_one, 6), sprintf($plus_one, 6) . '\; ' . sprintf($plus_one, 7)), '40001');
$s->run('SET mgrepl.retry_autocommit = 0');
told('mgrepl.retry_autocommit = 0', answer(sprintf($plus_one, 6), sprintf($plus_one, 6)), '40001');
$s->run('RESET mgrepl.retry_autocommit');
told('a lock that outlives the transaction is not taken twice', answer(sprintf($plus_one, 23), 'SELECT plus_one(23), pg_advisory_lock(1)'), '40001');
is($s->run('SELECT pg_advisory_unlock(1), pg_advisory_unlock(1)')->{out}, 't|f', 'but once');
told('a cursor that is filled at the COMMIT', answer(sprintf($plus_one, 17), 'DECLARE held CURSOR WITH HOLD FOR SELECT plus_one(17)'), '40001');

# ---- while it waits for who was first, it can be ended ----
for my $how ([ 'a cancel', '', q{SELECT pg_cancel_backend(%d)} ], [ 'statement_timeout', 'SET statement_timeout = 1000', 'SELECT 1' ])
{
	my ($name, $before, $end) = @$how;
	$s->run($before) if $before;
	my $r = behind(sprintf($plus_one, 8), sub {
		my ($has_lost) = @_;
		$s->start(sprintf($plus_one, 8));
		MgCluster::wait_for('the statement to lose', $has_lost);
		$c->sql(2, sprintf($end, $s->pid));
		return $s->finish;
	});
	told("$name ends it", $r, '57014');
	$s->run('RESET statement_timeout');
}
$c->settle;
is($c->sql(2, 'SELECT n FROM counters WHERE id = 8'), 2, 'and nothing of it was done');

# ---- the last try has to make way while it runs: that is done by a cancel, and its client has asked for none ----
{
	my $gate = $c->session(2);
	$gate->run('SELECT pg_advisory_lock(52)');
	$c->sql(1, q{INSERT INTO counters VALUES (52, 0, 52); CREATE FUNCTION held_at_second_try() RETURNS void LANGUAGE plpgsql AS
		'BEGIN IF plus_one(52) > 1 THEN PERFORM pg_advisory_xact_lock(52); END IF; END'});
	$s->run('SET mgrepl.retry_autocommit = 1');
	my $pid = $s->pid;
	my $r = behind(sprintf($plus_one, 52), sub {
		my ($has_lost, $go_on) = @_;
		$s->start('SELECT held_at_second_try()');
		MgCluster::wait_for('the statement to lose', $has_lost);
		$go_on->();
		$c->wait_sql(2, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'advisory');
		$c->sql(1, sprintf($plus_one, 52));
		return $s->finish;
	});
	told('a last try that has to make way is told to retry, and not that it was cancelled', $r, '40001');
	$s->run('RESET mgrepl.retry_autocommit');
	$gate->quit;
}

# ---- the extended protocol, where rows and their number are said before the commit ----
my $script = PostgreSQL::Test::Utils::tempdir() . '/next.sql';
PostgreSQL::Test::Utils::append_to_file($script, sprintf($plus_one, 9) . " RETURNING n \\gset\nINSERT INTO told VALUES (:n);\n");
for my $mode (qw(extended prepared))
{
	my $p = behind(sprintf($plus_one, 9), sub {
		my ($has_lost, $go_on) = @_;
		my $p = $c->pgbench_start(2, '-M', $mode, '-t', 1, '-f', $script);
		MgCluster::wait_for('it to lose', $has_lost);
		$go_on->();
		return MgCluster::pgbench_finish($p);
	});
	is($p->{done}, 1, "$mode: the client hears of nothing");
}
$c->settle;
is($c->sql(1, q{SELECT string_agg(n::text, ' ' ORDER BY n) FROM told}), '2 4', 'and gets what was committed');

my $call = PostgreSQL::Test::Utils::tempdir() . '/call.sql';
PostgreSQL::Test::Utils::append_to_file($call, "SELECT plus_one(16) + 100 AS n \\gset\nINSERT INTO told VALUES (:n);\n");
is(behind(sprintf($plus_one, 16), sub {
	my ($has_lost, $go_on) = @_;
	my $p = $c->pgbench_start(2, '-M', 'extended', '-t', 1, '-f', $call);
	MgCluster::wait_for('it to lose', $has_lost);
	$go_on->();
	return MgCluster::pgbench_finish($p)->{done};
}), 1, 'a function, too');
$c->settle;
is($c->sql(1, 'SELECT max(n) FROM told'), 102, 'and gives what was committed');

my $batch = PostgreSQL::Test::Utils::tempdir() . '/batch.sql';
PostgreSQL::Test::Utils::append_to_file($batch, "\\startpipeline\n" . sprintf($plus_one, 10) . ";\n" . sprintf($plus_one, 11) . ";\n\\endpipeline\n");
my $p = behind(sprintf($plus_one, 11), sub { return MgCluster::pgbench_finish($c->pgbench_start(2, '-M', 'extended', '-t', 1, '-f', $batch)) });
is($p->{done}, 0, 'a pipeline is one transaction, which its client repeats');
$c->settle;
is($c->sql(2, q{SELECT string_agg(n::text, ' ' ORDER BY id) FROM counters WHERE id IN (10, 11)}), '0 1', 'and nothing of it was done');

# ---- what drivers may send besides Parse, Bind, Execute, Sync ----
my $wire = IO::Socket::UNIX->new(Peer => $c->node(2)->host . '/.s.PGSQL.' . $c->node(2)->port) or BAIL_OUT("cannot connect: $!");
$wire->blocking(0);

# The types of all messages up to ReadyForQuery, with the value of a row, and the code of an error.
sub heard
{
	my $bytes = '';
	MgCluster::wait_for('ReadyForQuery', sub { 1 while sysread $wire, $bytes, 65536, length $bytes; $bytes =~ /Z\0\0\0\x05I\z/ });
	my @messages;
	while ($bytes =~ s/\A(.)(.{4})//s)
	{
		my ($type, $body) = ($1, substr $bytes, 0, unpack('N', $2) - 4, '');
		push @messages, $type . ($type eq 'D' ? substr $body, 6 : $type eq 'E' && $body =~ /\0C(\w+)/ ? $1 : '');
	}
	return "@messages";
}

sub message
{
	my ($type, $body) = @_;
	return $type . pack('N', 4 + length $body) . $body;
}

sub parse   { my ($name, $sql) = @_; return message(P => "$name\0$sql\0\0\0") }
sub bind_to { my ($name) = @_;       return message(B => "$name\0$name\0" . "\0" x 6) }
sub execute { my ($name, $rows) = @_; return message(E => "$name\0" . pack 'N', $rows // 0) }

syswrite $wire, message('', pack('N', 196608) . "user\0" . $c->sql(2, 'SELECT current_user') . "\0database\0postgres\0\0");
heard();
{
	syswrite $wire, message(Q => "SET mgrepl.sync_wait = on\0");
	heard();
	syswrite $wire, parse('early', 'SELECT n FROM counters WHERE id = 25') . message(H => '');
	MgCluster::wait_for('ParseComplete', sub { sysread $wire, my $bytes, 5 });
	is(behind('UPDATE counters SET n = 7 WHERE id = 25', sub {
		my ($has_lost, $go_on) = @_;
		syswrite $wire, bind_to('early') . execute('early') . message(S => '');
		$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE query = 'SELECT n FROM counters WHERE id = 25' AND (state = 'idle' OR wait_event_type = 'Extension')}, 1);
		$go_on->();
		return heard() }), '2 D7 C Z', 'with sync_wait a statement that was parsed long before waits when it is bound');
	syswrite $wire, message(Q => "RESET mgrepl.sync_wait\0");
	heard();
}
syswrite $wire, message(Q => 'PREPARE by_sql AS ' . sprintf($plus_one, 21) . " RETURNING n\0");
heard();
for (
	[ 'Close behind Execute', 18, parse('', sprintf($plus_one, 18) . ' RETURNING n') . bind_to('') . execute('') . message(C => "P\0"), '1 2 D2 C 3 Z' ],
	[ 'a row limit', 40, parse('', sprintf($plus_one, 40) . ' RETURNING n') . bind_to('') . execute('', 1), '1 2 D11 s Z' ],
	[ 'a row limit that the retry does not reach', 40, parse('', sprintf($plus_one, 40) . ' AND n = 11 RETURNING n') . bind_to('') . execute('', 1), '1 2 C Z' ],
	[ 'Describe behind Execute', 19, parse('', sprintf($plus_one, 19) . ' RETURNING n') . bind_to('') . execute('') . message(D => "P\0"), '1 2 D1 C T E40001 Z' ],
	[ 'two portals, bound before', 20, parse('a', sprintf($plus_one, 20)) . parse('b', 'SELECT plus_one(22)') . bind_to('a') . bind_to('b') . execute('a') . execute('b'), '1 1 2 2 C D1 C E40001 Z' ],
	[ 'a statement that SQL has prepared', 21, message(B => "\0by_sql\0" . "\0" x 6) . execute(''), '2 D1 C E40001 Z' ])
{
	my ($name, $id, $messages, $expected) = @$_;
	is(behind(sprintf($plus_one, $id), sub {
		my ($has_lost, $go_on) = @_;
		syswrite $wire, $messages . message(S => '');
		MgCluster::wait_for('it to lose', $has_lost);
		$go_on->();
		return heard();
	}), $expected, $name);
}
syswrite $wire, message(Q => "SET DateStyle = MDY\0");
heard();
syswrite $wire, parse('dated', q{UPDATE counters SET n = extract(month FROM date '01/02/2020') WHERE id = 25 RETURNING n}) . message(S => '');
heard();
syswrite $wire, message(Q => "SET DateStyle = DMY\0");
heard();
is(behind(sprintf($plus_one, 25), sub {
	my ($has_lost, $go_on) = @_;
	syswrite $wire, bind_to('dated') . execute('dated') . message(S => '');
	MgCluster::wait_for('it to lose', $has_lost);
	$go_on->();
	return heard() }), '2 D1 C Z', 'a prepared statement keeps the constants that it was parsed with');

# ---- a block that loses is ended by the statement that is bound already ----
{
	my $bytes = '';
	syswrite $wire, message(Q => 'BEGIN; ' . sprintf($plus_one, 25) . "\0") . parse('', 'ROLLBACK') . bind_to('') . message(H => '');
	MgCluster::wait_for('BindComplete', sub { sysread $wire, $bytes, 65536, length $bytes; $bytes =~ /2\0\0\0\x04\z/ });
	my $seqno = $c->status(2, 'committed_seqno');
	$c->sql(1, sprintf $plus_one, 25);
	MgCluster::wait_for('the applier to meet it', sub {
		$c->status(2, 'committed_seqno') > $seqno || $c->sql(2, q{SELECT count(*) FROM pg_locks WHERE NOT granted}) });
	syswrite $wire, execute('') . message(S => '');
	is(heard(), 'C Z', 'a bound ROLLBACK ends a block that has lost');
	$c->settle;
}

# ---- a statement that waits for another node's ALTER TABLE ----
$c->sql(1, 'CREATE TABLE retyped (u text)');
$c->settle;
syswrite $wire, message(Q => "PREPARE of_retyped AS DELETE FROM retyped\0");
heard();
$c->sql(1, 'ALTER TABLE retyped ADD a int');
for ([ 'ADD b int', message(B => "\0of_retyped\0" . "\0" x 6) . execute(''), '2 C Z', 'is not the PREPARE that has made it' ],
	[ 'ALTER u TYPE uuid USING u::uuid', parse('', 'UPDATE retyped SET u = $1'), '1 Z', 'gives its parameter the new type' ])
{
	my ($command, $messages, $expected, $name) = @$_;
	my $alters = $c->session(1);
	$alters->run("BEGIN; ALTER TABLE retyped $command");
	$c->settle;
	syswrite $wire, $messages . message(S => '');
	$c->wait_sql(2, q{SELECT count(*) FROM mgrepl.activity WHERE waits_for LIKE '%reserved%'}, 1);
	$alters->run('COMMIT');
	is(heard(), $expected, "a statement that has waited $name");
	$alters->quit;
}
close $wire;

$s->run('BEGIN ISOLATION LEVEL SERIALIZABLE; ' . sprintf $plus_one, 25);
$c->sql(1, sprintf $plus_one, 25);
$c->settle;
is($s->run('ROLLBACK AND CHAIN; SHOW transaction_isolation')->{out}, 'serializable', 'a block that has lost is chained to one like it');
$s->run('ROLLBACK');

# ---- what a lost try has drawn is not taken for the session's last number ----
$s->run('CREATE TEMP SEQUENCE own; CREATE TEMP SEQUENCE other');	# a replicated one would wait for the appliers, to get numbers
for ([ 'lastval()', 'other', '40001' ], [ q{currval('own')}, 'own', '40001' ], [ q{currval('own')}, 'other', 0 ], [ q{nextval('own') * 0 + lastval() - currval('own') + %d}, 'other', 0 ])
{
	my ($reads, $draws, $expected) = @$_;
	my $drawn = $s->run(q{SELECT nextval('own')})->{out};

	$reads =~ s/%d/$drawn/;
	told("$reads, then nextval of $draws", answer(sprintf($plus_one, 25), "UPDATE counters SET n = $reads WHERE id = 25 RETURNING n - $drawn + 0 * nextval('$draws')"), $expected);
}

# ---- what a lost try has used up would be missing in the next one ----
$c->sql(1, q{CREATE FUNCTION next_one() RETURNS int LANGUAGE plpgsql AS $$ DECLARE c refcursor = 'batch'; i int; BEGIN FETCH c INTO i; PERFORM plus_one(25); RETURN i; END $$});
$c->settle;
$s->run(q{DECLARE batch CURSOR WITH HOLD FOR SELECT generate_series(1, 9)});
$s->run(q{SELECT pg_create_physical_replication_slot('read', true)});
told('a cursor WITH HOLD', answer(sprintf($plus_one, 25), 'SELECT next_one()'), '40001');
$c->sql(1, q{CREATE TABLE starts (); CREATE FUNCTION starts() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM next_one(); RETURN NULL; END';
	CREATE TRIGGER starts AFTER INSERT ON starts FOR EACH ROW EXECUTE FUNCTION starts()});
told('... that a trigger moves', answer(sprintf($plus_one, 25), 'INSERT INTO starts DEFAULT VALUES'), '40001');
told('... that nothing can have moved', answer(sprintf($plus_one, 25), sprintf($plus_one, 25)), '');
$c->sql(1, q{CREATE TABLE above (k int) PARTITION BY LIST (k); CREATE TABLE below PARTITION OF above DEFAULT;
	CREATE TRIGGER starts AFTER INSERT ON below FOR EACH ROW EXECUTE FUNCTION starts()});
told('... that the trigger of a partition moves', answer(sprintf($plus_one, 25), 'INSERT INTO above VALUES (1)'), '40001');
told("... that a function of PostgreSQL's own moves", answer(sprintf($plus_one, 25), sprintf($plus_one, 25) . q{ AND cursor_to_xml('batch', 1, false, false, '') IS NOT NULL}), '40001');
$s->run('FETCH batch');
told('... that a function leaves where the client has put it', answer(sprintf($plus_one, 25), 'SELECT plus_one(25) * 0'), 0);
$s->run('CLOSE batch');
told('a replication slot', answer(sprintf($plus_one, 25), q{SELECT plus_one(25) FROM pg_replication_slot_advance('read', pg_current_wal_lsn())}), '40001');
$s->run(q{SELECT pg_drop_replication_slot('read')});

# ---- what a lost try has left in the session ----
$c->sql(1, q{CREATE FUNCTION says(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 0 * plus_one(25); END'});
told('a statement that a function prepares is not there for the next try', answer(sprintf($plus_one, 25), q{SELECT says('PREPARE mine AS SELECT 7')}), 0);
told('... but behind the last one', $s->run('EXECUTE mine'), 7);
told('... nor is one missed that it has deallocated itself', answer(sprintf($plus_one, 25), q{SELECT says('PREPARE brief AS SELECT 1; DEALLOCATE brief')}), 0);
told('an older one that it has deallocated is gone', answer(sprintf($plus_one, 25), q{SELECT says('DEALLOCATE mine')}), '40001');
{
	my $r = answer(sprintf($plus_one, 25), q{SELECT says($$DO 'BEGIN PERFORM plus_one(25); RAISE NOTICE ''written''; END'$$)});
	told('a notice behind a write costs no try', $r, 0);
	like($r->{err}, qr/written.*written/s, '... and the client gets that of each');
}
told('a program that it has run', answer(sprintf($plus_one, 25), q{SELECT says($$COPY (SELECT WHERE false) TO PROGRAM 'true'$$)}), '40001');
told('a replication slot that it has made stays', answer(sprintf($plus_one, 25), q{SELECT plus_one(25) FROM pg_create_physical_replication_slot('made')}), '40001');
told('... and so does the end of one', answer(sprintf($plus_one, 25), q{SELECT plus_one(25) FROM pg_drop_replication_slot('made')}), '40001');
$s->run('DECLARE older CURSOR WITH HOLD FOR SELECT 1');
told('a block with a cursor WITH HOLD', answer(sprintf($plus_one, 25), 'BEGIN; DECLARE lost CURSOR WITH HOLD FOR SELECT plus_one(25); COMMIT'), '40001');
told('... leaves no rows that were rolled back, and older cursors as they are', $s->run('SELECT name FROM pg_cursors'), 'older');
$s->run('CLOSE ALL');

# ---- one number for all nodes: each gets every value once ----
my $numbers = PostgreSQL::Test::Utils::tempdir() . '/numbers.sql';
PostgreSQL::Test::Utils::append_to_file($numbers, sprintf($plus_one, 12) . " RETURNING n + 1000 AS n \\gset\nINSERT INTO told VALUES (:n);\n");
my @runs = map { $c->pgbench_start($_, '-M', $_ == 1 ? 'simple' : 'extended', '-c', 2, '-t', 30, '--max-tries', 1000, '-f', $numbers) } $c->all;
MgCluster::pgbench_finish($_) for @runs;
is(join(' ', map { $_->{done} } @runs), '60 60 60', 'one counter, written to by all nodes: each client gets its numbers');
$c->settle;
is($c->sql(1, 'SELECT count(*) || \' \' || max(n) - 1000 FROM told WHERE n > 1000'), '180 180', 'each number once, and none left out');

$s->quit;
done_testing();
