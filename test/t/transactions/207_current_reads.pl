# In transparent mode, a statement sees each commit that was acknowledged before it began, including
# DDL.  The reader's appliers are paused, so a statement that does not wait fails every time.

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;
use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

# Only the readers are transparent, so that the test can watch a node whose appliers are paused.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 3, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE wide (id int PRIMARY KEY);
INSERT INTO wide VALUES (1);
CREATE FUNCTION price() RETURNS int LANGUAGE sql RETURN 1;
CREATE FUNCTION rows_of_t() RETURNS bigint STABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN (SELECT count(*) FROM t); END'});
my $transparent = 'SET mgrepl.mode = transparent';
my $writer = $c->session(1);
my $watcher = $c->session(3);
my $reader = $c->session(3);
my $rows = 0;

$writer->run($MgCluster::unconfirmed);
$reader->run($transparent);

sub commit
{
	my ($sql) = @_;
	my $r = $writer->run($sql);
	BAIL_OUT("$sql: $r->{err}") unless $r->{ok};
	return;
}

sub insert { return 'INSERT INTO t VALUES (' . ++$rows . ')'; }

sub someone_waits
{
	return $watcher->run(q{SELECT pg_stat_clear_snapshot(); SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND wait_event_type = 'Extension'})->{out} =~ /1/;
}

# Commits $change on node 1 and starts $sql on node 3, which has not applied it.
sub start_behind
{
	my ($change, $sql) = @_;
	$c->pause_appliers(3);
	commit($change);
	$reader->start($sql);
	MgCluster::wait_for("$sql to wait", sub { $reader->finished || someone_waits() });
	return;
}

sub behind
{
	my ($change, $sql) = @_;
	start_behind($change, $sql);
	$c->resume(3);
	my $r = $reader->finish;
	return $r->{err} eq '' ? $r->{out} : $r->{err};
}

# ---- rows ----
my $count = 'SELECT count(*) FROM t';
is(behind(insert(), $count), $rows, 'a query');
is(behind(insert(), 'SELECT rows_of_t()'), $rows, 'a stable function');
is(behind(insert(), "COPY ($count) TO STDOUT"), $rows, 'COPY of a query');
is(behind(insert(), "UPDATE t SET id = id WHERE id = $rows RETURNING id"), $rows, 'an UPDATE');

$reader->run("BEGIN; $count");
is(behind(insert(), $count), $rows, 'READ COMMITTED: a later statement');
$reader->run('COMMIT');

for my $level ('REPEATABLE READ', 'SERIALIZABLE')
{
	$reader->run("BEGIN ISOLATION LEVEL $level; LOCK t IN ACCESS SHARE MODE");
	is(behind(insert(), $count), $rows, "$level: the snapshot, after BEGIN and LOCK");
	$c->pause_appliers(3);
	commit(insert());
	is($reader->run("$count; COPY ($count) TO STDOUT; COMMIT")->{out},
		join("\n", ($rows - 1) x 2), "$level: later statements keep it and do not wait");
	$c->resume(3);
}

# ---- new objects ----
my @cases = (
	[ 'CREATE TABLE a AS SELECT 5 AS v', 'TABLE a', '5' ],
	[ 'ALTER TABLE wide ADD b int DEFAULT 2', 'TABLE wide', '1|2' ],
	[ 'CREATE SCHEMA s; CREATE FUNCTION s.f() RETURNS int RETURN 3', 'SELECT s.f()', '3' ],
	[ q{CREATE TYPE mood AS ENUM ('ok')}, q{SELECT 'ok'::mood}, 'ok' ],
	[ 'CREATE TABLE b AS SELECT 6', 'BEGIN \; SELECT 1 WHERE false \; TABLE b \; COMMIT', '6' ],
	[ 'CREATE TABLE c (v int)', 'ALTER TABLE c ADD w int', '' ],
	[ 'CREATE TABLE d AS SELECT 7', 'COPY d TO STDOUT', '7' ],
	[ 'CREATE TABLE e (v int)', 'GRANT SELECT ON e TO PUBLIC', '' ],
	[ 'CREATE TABLE f (v int)', 'TRUNCATE f', '' ],
	[ 'CREATE ROLE app', 'SET ROLE app; RESET ROLE', '' ]);
is(behind($_->[0], $_->[1]), $_->[2], "$_->[1] after $_->[0]") for @cases;

$reader->run('PREPARE p AS SELECT price() FROM wide; EXECUTE p');
is(behind('ALTER TABLE wide ADD c int; CREATE OR REPLACE FUNCTION price() RETURNS int RETURN 2',
		'EXECUTE p'), 2, 'EXECUTE of a plan that has become stale');

# ---- the extended protocol, in a session that is transparent from its start ----
sub connect_to_reader
{
	my $socket = IO::Socket::UNIX->new(Peer => $c->node(3)->host . '/.s.PGSQL.' . $c->node(3)->port)
	  or BAIL_OUT("could not connect: $!");
	$socket->blocking(0);
	return $socket;
}

my $wire = connect_to_reader();

sub message { my ($type, $body) = @_; return $type . pack('N', 4 + length $body) . $body; }
sub parse { my ($name, $sql) = @_; return message(P => "$name\0$sql\0\0\0"); }

sub startup
{
	my ($options) = @_;
	return message('', pack('N', 196608) . "$options\0database\0postgres\0\0");
}

sub execute
{
	my ($name) = @_;
	return message(B => "\0$name\0" . "\0" x 6) . message(E => "\0" x 5) . message(S => '');
}

# Returns the values and error codes up to ReadyForQuery.
sub exchange
{
	my ($messages, $change) = @_;
	my ($bytes, @values) = ('');
	my $ready = sub {
		1 while sysread $wire, $bytes, 65536, length $bytes;
		return $bytes =~ /Z\0\0\0\x05.\z/ };

	if (defined $change)
	{
		$c->pause_appliers(3);
		commit($change);
	}
	syswrite $wire, $messages;
	MgCluster::wait_for('the messages to wait', sub { $ready->() || someone_waits() });
	$c->resume(3);
	MgCluster::wait_for('ReadyForQuery', $ready);
	while (length $bytes)
	{
		my ($type, $len) = unpack 'aN', $bytes;
		my $message = substr $bytes, 0, 1 + $len, '';
		push @values, substr $message, 11 if $type eq 'D';
		push @values, substr $message, 9 if $type eq 'V';
		push @values, $message =~ /\0C(\w+)/ if $type eq 'E';
	}
	return "@values";
}

my $user = $c->sql(3, 'SELECT current_user');
exchange(startup("user\0$user\0options\0-c mgrepl.mode=transparent"));
is(exchange(parse('', 'TABLE g') . execute(''), 'CREATE TABLE g AS SELECT 8'), 8,
	'the first message parses a query of a new table');
exchange(parse('q', 'SELECT price() FROM wide') . execute('q'));
is(exchange(execute('q'),
		'ALTER TABLE wide ADD d int; CREATE OR REPLACE FUNCTION price() RETURNS int RETURN 3'),
	3, 'Bind of a plan that has become stale');
exchange(parse('', 'BEGIN') . execute(''));
is(exchange(parse('', 'TABLE h') . execute(''), 'CREATE TABLE h AS SELECT 9'), 9,
	'Parse inside a transaction block');

# ---- fast-path calls ----

# The arguments and the result are text.
sub fast_path
{
	my ($function, @arguments) = @_;
	my $oid = $c->sql(3, "SELECT '$function'::regprocedure::oid");
	return message(F => pack('Nnn', $oid, 0, scalar @arguments)
		  . join('', map { pack 'N/a*', $_ } @arguments) . pack('n', 0));
}

sub query { my ($sql) = @_; return exchange(message(Q => "$sql\0")); }

is(exchange(fast_path('rows_of_t()'), insert()), $rows, 'a fast-path call inside a block');
query('COMMIT');
is(exchange(fast_path('rows_of_t()'), insert()), $rows, '... and outside');
is(exchange(fast_path('lo_get(oid)', 4711), q{SELECT lo_from_bytea(4711, 'a')}), '\x61',
	'a new large object can be read');
for my $case ([ 'READ COMMITTED', '62' ], [ 'REPEATABLE READ', '63' ])
{
	my ($level, $byte) = @$case;
	my $for_reading = 0x40000;
	query("BEGIN ISOLATION LEVEL $level");
	my $fd = exchange(fast_path('lo_open(oid, int)', 4711, $for_reading),
		"SELECT lo_put(4711, 0, '\\x$byte')");
	is(exchange(fast_path('loread(int, int)', $fd, 1)), "\\x$byte", "$level: lo_open() waits");
	query('COMMIT');
}
is(exchange(fast_path('lo_unlink(oid)', 4712), 'SELECT lo_create(4712)'), 1,
	'a new large object can be removed');
query('SET ROLE app');
is(exchange(fast_path('price()'), 'REVOKE EXECUTE ON FUNCTION price FROM PUBLIC'), '42501',
	'a revoked function cannot be called');
query('RESET ROLE; SET mgrepl.mode = optimistic; SET mgrepl.sync_wait = on');
is(exchange(fast_path('lo_get(oid)', 4711), q{SELECT lo_put(4711, 0, 'd')}), '\x64',
	'mgrepl.sync_wait applies to a fast-path call');
close $wire;

# ---- how a wait ends ----
start_behind(insert(), $count);
$watcher->run('SELECT pg_cancel_backend(' . $reader->pid . ')');
is($reader->finish->{sqlstate}, '57014', 'a wait can be canceled');
is($reader->run("SET statement_timeout = 50; $count; RESET statement_timeout")->{sqlstate},
	'57014', 'statement_timeout applies');
is($reader->run(q{SELECT value FROM mgrepl.status WHERE name = 'node_state'})->{out},
	'SYNCED', 'a node that lags can be inspected');
is($reader->run('UPDATE t SET id = t.id FROM mgrepl.members')->{sqlstate},
	'57P03', '... but not by a statement that uses a replicated table');
is($reader->run("SET mgrepl.dirty_reads = on; $count; RESET mgrepl.dirty_reads")->{out},
	$rows - 1, 'mgrepl.dirty_reads does not wait');
$watcher->run(q{ALTER SYSTEM SET mgrepl.stall_timeout = '200ms'; SELECT pg_reload_conf()});
like($reader->run($count)->{err}, qr/57P03.*cannot catch up/, 'mgrepl.stall_timeout ends a wait');
$watcher->run('ALTER SYSTEM RESET mgrepl.stall_timeout; SELECT pg_reload_conf()');
$c->resume(3);
$c->settle;

$reader->run('BEGIN; SELECT FROM t WHERE id = 1 FOR UPDATE');
like(behind('DELETE FROM t WHERE id = 1', $count), qr/40001/,
	'a transaction whose lock the applier needs is aborted');
$reader->run('ROLLBACK');
$c->settle;

# ---- no log entry ----
for my $setting ($transparent, 'SET mgrepl.sync_wait = on')
{
	my $before = $c->status(1, 'committed_seqno');
	$c->sql($_, "$setting;\n" . "$count;\n" x 50) for $c->all;
	$c->settle;
	is($c->status(1, 'committed_seqno'), $before, "$setting: reads are not ordered");
}

# ---- leases ----
my $script = PostgreSQL::Test::Utils::tempdir() . '/read.sql';
append_to_file($script, "SELECT 1;\n");
for my $node (2, 3)
{
	MgCluster::wait_for("node $node to read by lease", sub {
		local $ENV{PGOPTIONS} = '-c mgrepl.mode=transparent';
		my $waits = $c->status($node, 'sync_waits');
		MgCluster::pgbench_finish($c->pgbench_start($node, '-t', 500, '-f', $script));
		return $c->status($node, 'sync_waits') - $waits < 250 });
	pass("most reads on node $node need no round trip");
}
my $missed = 0;
for (1 .. 100)
{
	commit(insert());
	$missed += $reader->run("$count WHERE id = $rows")->{out} ne '1';
}
is($missed, 0, 'a busy reader misses no commit');

$reader->run($count) for 1 .. 5;
$c->pause(3, 1);
commit(insert());
$reader->start("$count WHERE id = $rows");
MgCluster::wait_for('the reader to wait', sub { $reader->finished || someone_waits() });
is($c->sql(2, "$transparent; $count WHERE id = $rows"), 1, 'a silent holder stops no other node');
$c->resume(3);
is($reader->finish->{out}, 1, '... and does not read by its old lease');

# ---- login ----
$watcher->run('ALTER SYSTEM SET mgrepl.mode = transparent; SELECT pg_reload_conf()');
$c->wait_sql(3, 'SHOW mgrepl.mode', 'transparent');

# The wait at login is brief, so a busy machine may need several attempts.
my $attempt = 0;
ok(MgCluster::wait_for('a login with a new role', sub {
	my $role = 'login' . ++$attempt;
	my $bytes = '';
	my $socket = connect_to_reader();
	$c->pause_appliers(3);
	commit("CREATE ROLE $role LOGIN");
	syswrite $socket, startup("user\0$role");
	my $refused = IO::Select->new($socket)->can_read(0.2);
	$c->resume(3);
	MgCluster::wait_for('the end of the login', sub {
		(sysread($socket, $bytes, 65536, length $bytes) // 1) == 0 || $bytes =~ /Z\0\0\0\x05I\z/ });
	return !$refused && $bytes =~ /I\z/ }), 'a login waits for its role');

$_->quit for $writer, $watcher, $reader;
$c->same_content('in the end');

done_testing();
