# A wait for a session of another node looks like PostgreSQL's own in pg_stat_activity, pg_locks and
# the log.  mgrepl.lock_waits names its blocker, and the metrics count it.

use strict;
use warnings;

use JSON::PP qw(decode_json);
use MgCluster;
use MgHttp;
use MgLocks qw(must outcome);
use Test::More;

my $c = MgHttp::cluster(nodes => 3, calm => 1, mode => 'transparent', main => 'postgres',
	conf => "log_lock_waits = on\ndeadlock_timeout = 200ms\nautovacuum = off\n"
	  . "mgrepl.ddl_idle_timeout = 0\nmgrepl.ddl_wait_timeout = 0\n",
	setup => q{CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
		CREATE TABLE big (id int PRIMARY KEY); INSERT INTO big SELECT generate_series(1, 3000)});
my ($holder, $waiter, $watcher, $viewer) = map { $c->session($_) } 1, 2, 2, 3;
my ($holder_pid, $pid) = ($holder->pid, $waiter->pid);
my $event = "SELECT wait_event_type, wait_event FROM pg_stat_activity WHERE pid = $pid";
my $awaited = "SELECT locktype, mode, coalesce(relation::regclass::text, objid::text)
	FROM pg_locks WHERE NOT granted AND pid = $pid AND waitstart < now()
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
my $update = 'UPDATE t SET n = n + 1';
my ($t, $big) = map { must($watcher, "SELECT '$_'::regclass::oid") } qw(t big);

sub log_end { return -s $c->node(2)->logfile; }

# ---- each kind of lock ----

for my $case (
	{   name => 'a row', held => $update, wanted => $update, table => 'public.t',
		lock => 'tuple|ExclusiveLock|t', object => "tuple of relation $t" },
	{   name => 'a unique value', held => 'INSERT INTO t VALUES (2)',
		wanted => 'INSERT INTO t VALUES (2)', table => 'public.t',
		lock => 'tuple|AccessExclusiveLock|t', object => "tuple of relation $t" },
	{   name => 'a row of a batch', held => 'DELETE FROM big',
		wanted => 'SELECT FROM big WHERE id = 3000 FOR SHARE', table => 'public.big',
		lock => 'tuple|RowShareLock|big', object => "tuple of relation $big" },
	{   name => 'a table', held => 'LOCK t', wanted => 'TABLE t', table => 'public.t',
		lock => 'relation|AccessShareLock|t', object => "relation $t" },
	{   name => 'an advisory lock', held => 'SELECT pg_advisory_xact_lock(7)',
		wanted => 'SELECT pg_advisory_xact_lock_shared(7)', table => '',
		lock => 'advisory|ShareLock|7', object => 'advisory lock \[\d+,0,7,1\]' },
	{   name => 'DDL after a reader', held => 'TABLE t', wanted => 'ALTER TABLE t ADD a int',
		table => 'public.t', lock => 'relation|AccessExclusiveLock|t', object => "relation $t" },
	{   name => 'DDL for the same name', held => 'CREATE TABLE u ()',
		wanted => 'CREATE TABLE u ()', table => '',
		lock => 'object|AccessExclusiveLock|0', object => 'object' },
	{   name => 'an optimistic writer after DDL', held => 'ALTER TABLE t ADD a int',
		wanted => $update, mode => 'optimistic', table => 'public.t',
		lock => "object|ShareLock|$t", object => "object $t of class 1259",
		detail => 'A transaction on node "n1" holds the lock.' })
{
	my ($name, $offset) = ($case->{name}, log_end());
	my ($type, $mode) = split /[|]/, $case->{lock};
	my $text = qr/$mode on $case->{object}(?: of database \d+)? after \d+[.]\d{3} ms/;
	my $detail = $case->{detail} //
	  qq{Process holding the lock: $holder_pid on node "n1". Wait queue: $pid on node "n2".};

	must($holder, "BEGIN; $case->{held}");
	must($waiter, 'SET mgrepl.mode = ' . ($case->{mode} // 'transparent') . '; BEGIN');
	$waiter->start($case->{wanted});
	$c->log_like(2, qr/LOG:  process $pid still waiting for $text.*\n.*DETAIL:  \Q$detail\E\n/,
		"$name: log_lock_waits names the holder's node", $offset);
	ok($c->wait_sql(2, $event, "Lock|$type"), '... the wait event has the type Lock');
	is(must($watcher, $awaited), $case->{lock}, '... pg_locks has the awaited lock');
	is( must($viewer, 'SELECT node, pid, locktype, mode, relation, query, blocker_node, blocker_pid,
			blocker_query, blocker_is_root FROM mgrepl.lock_waits') =~ s/\n?;//gr,
		"n2|$pid|$type|$mode|$case->{table}|$case->{wanted}|n1|$holder_pid|$case->{held}|t",
		'... mgrepl.lock_waits has both sessions');
	must($holder, 'ROLLBACK');
	is($waiter->finish->{err}, '', '... the statement succeeds');
	$c->log_like(2, qr/LOG:  process $pid acquired $text/, '... and that is logged', $offset);
	must($waiter, 'ROLLBACK; RESET mgrepl.mode');
}

# ---- counting waiters ----

sub metric
{
	my ($i, $name) = @_;
	return (MgHttp::get($i, '/metrics')->{content} =~ /^mgrepl_$name (\S+)$/m)[0];
}

sub sample { return decode_json(MgHttp::get(2, '/status.json')->{content})->{samples}[-1]; }

my $offset = log_end();
my $local = $c->session(2);
must($holder, "BEGIN; $update");
must($waiter, 'SET log_lock_waits = off; SELECT pg_advisory_lock(8)');
$waiter->start($update);
$local->start('SELECT pg_advisory_xact_lock(8)');
$c->wait_sql(2, 'SELECT count(*) FROM pg_locks WHERE NOT granted AND waitstart IS NOT NULL', 2);
is(must($watcher, 'SELECT count(*) FROM (SELECT pg_lock_status() l) s WHERE NOT (l).granted'),
	2, 'pg_lock_status() also works in a select list');
is(join(' ', map { metric($_, 'lock_waiters') } $c->all), '0 2 0',
	'the metrics count waits between nodes and within a node');
MgCluster::wait_for('a sample', sub { sample()->{longest_lock_wait_ms} >= 1000 });
is(sample()->{lock_waiters}, 2, 'so does the status page');
cmp_ok(metric(2, 'longest_lock_wait_seconds'), '>=', 1, 'the metrics have the longest wait');
unlike(PostgreSQL::Test::Utils::slurp_file($c->node(2)->logfile, $offset),
	qr/process $pid still waiting/, 'nothing is logged without log_lock_waits');

must($watcher, "SELECT pg_cancel_backend($pid)");
is(outcome($waiter->finish), '57014', 'a shown wait can be canceled');
is(must($watcher, $awaited), '', '... and then leaves pg_locks');
$waiter->start($update);
$c->wait_sql(2, $event, 'Lock|tuple');
must($watcher, "SELECT pg_terminate_backend($pid, 60000)");
$local->finish;
is(metric(2, 'lock_waiters') . ' ' . metric(2, 'longest_lock_wait_seconds'), '0 0.000000',
	'a terminated waiter is no longer counted');
must($holder, 'ROLLBACK');

# ---- other waits ----

$c->settle;
$c->pause_appliers(2);
must($holder, "SET mgrepl.confirm = never; BEGIN; $update; COMMIT");
must($watcher, 'SET mgrepl.mode = optimistic');
$local->start("BEGIN; $update; COMMIT");
my $of_local = 'FROM pg_stat_activity WHERE pid = ' . $local->pid;
my $is_long = "SELECT now() - query_start > '0.5 s' AND query ~ '^UPDATE' $of_local";
MgCluster::wait_for('half a second', sub { must($watcher, $is_long) eq 't' });
is(must($watcher, 'SELECT count(*) FROM pg_locks WHERE NOT granted'), 0,
	'a wait for the appliers is no lock wait');
$c->resume(2);
is($local->finish->{err}, '', '... and ends with them');

done_testing();
