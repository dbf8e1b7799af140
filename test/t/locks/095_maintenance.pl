# VACUUM, REINDEX and CLUSTER are each node's own, and possible while others write:
# VACUUM gives the empty end of a table back and is done once; what locks a table for
# long can be run on a node that is out of the flow, with writers on all nodes.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/reindex (?:of )?invalid index/);

# A machine that stands still for a second under this load is none of its business.
my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE TABLE queue (id int PRIMARY KEY, n int DEFAULT 0, pad text) WITH (autovacuum_enabled = off);
INSERT INTO queue SELECT g, 0, '' FROM generate_series(1, 50) g;
INSERT INTO queue SELECT g, 0, repeat('x', 1900) FROM generate_series(51, 40000) g;
CREATE TABLE busy (id int PRIMARY KEY, n int DEFAULT 0, pad text) WITH (autovacuum_enabled = off);
INSERT INTO busy SELECT g, 0, md5(g::text) FROM generate_series(1, 100000) g;
CREATE INDEX busy_pad ON busy (pad);
});

# Clients that add one to rows of a table, on these nodes, as fast as they can.  Those of the queue
# leave gaps: VACUUM needs a moment without a lock, and a busy machine's appliers would never have one.
sub writers
{
	my ($table, @nodes) = @_;
	my $script = "$PostgreSQL::Test::Utils::tmp_check/$table.sql";
	open my $f, '>', $script or die $!;
	print $f "\\set id random(1, 50)\nUPDATE $table SET n = n + 1 WHERE id = :id;\n";
	close $f;
	my $before = $c->sql(1, "SELECT sum(n) FROM $table");
	my @runs = map { $c->pgbench_start($_, '-f', $script, '-T', 3600, '-c', 3, '--max-tries', 1000000, $table eq 'queue' ? ('-R', 300) : ()) } @nodes;
	MgCluster::wait_for("writers of $table", sub { return $c->sql(1, "SELECT sum(n) FROM $table") > $before + 100; });
	return @runs;
}

sub end_writers
{
	my ($table, @runs) = @_;
	my ($done, $aborted) = (0, 0);
	for my $r (map { MgCluster::pgbench_stop($_) } @runs)
	{
		$done += $r->{done};
		$aborted += $r->{aborted};
	}
	is($aborted, 0, "$table: no client of another node was told anything but 40001");
	return;
}

sub size { return $c->sql(1, "SELECT pg_relation_size('$_[0]')"); }

# ---- an empty end is cut off beside writers of another node, who meet the lock for that ----
$c->sql(1, 'DELETE FROM queue WHERE id > 50');
$c->sql(1, 'VACUUM (TRUNCATE off) queue');
cmp_ok(size('queue'), '>', 80e6, 'a table has a long empty end');
my @runs = writers('queue', 2);
my $r = $c->try(1, 'VACUUM queue');
ok($r->{ok}, 'VACUUM is not rolled back') or diag($r->{err});
# PostgreSQL gives the rest up when the lock for it is not to be had in time.
MgCluster::wait_for('VACUUM to cut it off', sub { return size('queue') < 1e6 || ($c->try(1, 'VACUUM queue')->{ok} && 0) });
cmp_ok(size('queue'), '<', 1e6, 'and has cut it off');
end_writers('queue', @runs);

# ---- autovacuum goes by what is counted: each node counts what the others write, too ----
$c->sql(1, 'CREATE TABLE counted (id int PRIMARY KEY, n int); INSERT INTO counted VALUES (1, 0)');
MgCluster::wait_for('node 2 to count what node 1 changes', sub {
	$c->sql(1, 'UPDATE counted SET n = n + 1');
	return $c->sql(2, q{SELECT n_tup_upd > 0 AND n_mod_since_analyze > 0 FROM pg_stat_user_tables WHERE relname = 'counted'}) eq 't' });
pass('a node counts what it applies');
$c->sql(1, "INSERT INTO counted VALUES ($_, 0)"), $c->settle for 2 .. 5;
$c->wait_sql(2, q{SELECT n_tup_ins FROM pg_stat_user_tables WHERE relname = 'counted'}, 5);
pass('also the last rows before its appliers fall idle');

# ---- what locks the table for long: rolled back with a hint, or waited for out of the flow ----
# Transparent writers would wait for it instead.
@runs = do { local $ENV{PGOPTIONS} = $MgCluster::optimistic; writers('busy', 1, 2) };
MgCluster::wait_for('VACUUM FULL to meet a writer', sub { $r = $c->try(1, 'SET mgrepl.mode = optimistic; VACUUM FULL busy'); return !$r->{ok}; });
is($r->{sqlstate}, '40001', 'VACUUM FULL makes way for other nodes');
like($r->{err}, qr/HINT: .*mgrepl\.desync\(true\)/, 'the hint says how to run it');
$c->sql(1, 'SELECT mgrepl.desync(true)');
for my $sql ('VACUUM FULL busy', 'REINDEX TABLE busy', 'CLUSTER busy USING busy_pkey', 'CLUSTER busy', 'VACUUM FULL')
{
	$r = $c->try(1, $sql);
	ok($r->{ok}, "out of the flow, with writers on both nodes: $sql") or diag($r->{err});
}
my $maintains = $c->session(1);
$maintains->run('SET mgrepl.dirty_reads = on');	# a current read would wait for the applier that REINDEX holds up
$r = $maintains->run('BEGIN\\; REINDEX TABLE busy\\; SELECT pg_sleep(0.3)\\; COMMIT');
ok($r->{ok}, '... and until it is committed') or diag($r->{err});
$r = $maintains->run(q{SET statement_timeout = '} . MgCluster::limit_s(20) . q{s'; DO $$ BEGIN
	REINDEX TABLE busy;
	WHILE NOT EXISTS (SELECT FROM pg_locks WHERE relation = 'busy'::regclass AND NOT granted AND pid IN (SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl applier')) LOOP
		PERFORM pg_sleep(0.01), pg_stat_clear_snapshot();
	END LOOP;
	COMMENT ON TABLE busy IS 'rebuilt'; END $$; RESET statement_timeout});
is($r->{sqlstate}, '40001', '... but not while it waits for the applier that it holds up');
$c->sql(1, 'SELECT mgrepl.desync(false)');
end_writers('busy', @runs);
$c->settle;
$c->same_content;

# ---- the choice of an index travels before the rows are sorted, which may take long ----
my $reader = $c->session(1);
$reader->run("BEGIN;\nSELECT count(*) FROM busy");
$maintains->run('SET mgrepl.mode = optimistic');	# a transparent CLUSTER waits for the reader before it begins
$maintains->start('CLUSTER busy USING busy_pad');
ok($c->wait_sql(2, q{SELECT indisclustered FROM pg_index WHERE indexrelid = 'busy_pad'::regclass}, 't'), 'CLUSTER waits for a reader, and its choice of an index has travelled');
$reader->run('COMMIT');
$r = $maintains->finish;
ok($r->{ok}, '... and goes on') or diag($r->{err});
$_->quit for $maintains, $reader;

# ---- what a REINDEX CONCURRENTLY leaves that was killed is in no statement's way ----
$c->sql(1, q{CREATE TABLE whole (id int, a int) PARTITION BY RANGE (id); CREATE TABLE leaf PARTITION OF whole FOR VALUES FROM (0) TO (100);
CREATE INDEX whole_a ON whole (a); CREATE TABLE lone (id int PRIMARY KEY, a int CONSTRAINT lone_a UNIQUE); INSERT INTO lone VALUES (1, 1);
CREATE MATERIALIZED VIEW seen AS SELECT 1 AS id; CREATE UNIQUE INDEX ON seen (id)});
$c->settle;
for my $case ([ 1, 'leaf', 'CREATE INDEX whole_b ON whole (a)' ], [ 1, 'lone', 'CREATE TABLE alike (LIKE lone INCLUDING INDEXES)' ],
	[ 1, 'lone', 'ALTER TABLE lone ALTER a TYPE bigint' ], [ 2, 'lone', 'ALTER TABLE lone ADD r float DEFAULT random()' ], [ 2, 'lone', 'REINDEX TABLE lone' ], [ 1, 'leaf', 'TRUNCATE whole' ],
	[ 2, 'seen', 'REFRESH MATERIALIZED VIEW seen' ], [ 1, 'lone', 'ALTER TABLE lone DROP CONSTRAINT lone_a; INSERT INTO lone VALUES (2, 1)' ])
{
	my ($node, $table, $sql) = @$case;
	my $old = $c->session(2);
	$old->run("BEGIN ISOLATION LEVEL REPEATABLE READ;\nSELECT count(*) FROM queue");
	$c->node(2)->safe_psql('template1', 'SELECT txid_current()');	# it has to be older than something
	my $reindex = $c->session(2);
	my $pid = $reindex->pid;
	$reindex->start("REINDEX TABLE CONCURRENTLY $table");
	$c->wait_sql(2, "SELECT count(*) > 0 FROM pg_index WHERE indrelid = '$table'::regclass AND indisready AND NOT indisvalid");
	$c->wait_sql(2, "SELECT wait_event = 'virtualxid' FROM pg_stat_activity WHERE pid = $pid");
	$c->sql(2, "SELECT pg_terminate_backend($pid, 10000)");
	$old->run('COMMIT');
	$c->sql($node, $sql);
	$c->settle;
	my $indexes = q{SELECT string_agg(i.indexrelid::regclass || ' ' || indisvalid || coalesce(' of ' || inhparent::regclass, ''), ', ' ORDER BY i.indexrelid::regclass::text)
		FROM pg_index i LEFT JOIN pg_inherits ON inhrelid = indexrelid WHERE indrelid IN (SELECT oid FROM pg_class WHERE relname IN ('whole', 'leaf', 'alike', 'lone', 'seen')) AND (indisvalid OR inhparent IS NOT NULL)};
	is($c->sql(2, $indexes), $c->sql(1, $indexes), $sql);
	is($c->status(2, 'node_state'), 'SYNCED', "node 2 has done it: $sql");
	$old->quit;
	eval { $reindex->quit };
}

# The old index, when it is dead already and waits for a reader of the table.
{
	my ($before, $behind, $reindex) = map { $c->session(2) } 1 .. 3;
	my $pid = $reindex->pid;
	$before->run("BEGIN;\nSELECT count(*) FROM lone");
	$reindex->start('REINDEX INDEX CONCURRENTLY lone_pkey');
	my $old = q{SELECT count(*) FROM pg_index WHERE indexrelid::regclass::text = 'lone_pkey_ccold'};
	$c->wait_sql(2, $old, 1);
	$behind->run("BEGIN;\nSELECT count(*) FROM lone");
	$before->run('COMMIT');
	$c->wait_sql(2, "$old AND NOT indislive", 1);
	$c->sql(2, "SELECT pg_terminate_backend($pid, 10000)");
	$behind->run('COMMIT');
	$c->sql(1, 'ALTER TABLE lone ALTER id TYPE bigint');
	$c->settle;
	is($c->sql(2, $old), 0, 'an old index is not made anew');
	$_->quit for $before, $behind;
	eval { $reindex->quit };
}
$c->node(2)->safe_psql('postgres', $_) for split /\n/, $c->sql(2, q{SELECT format('DROP INDEX %s', indexrelid::regclass) FROM pg_index WHERE NOT indisvalid});

# It would need node 2's word for a majority, and leaves node 2 without one if it just goes.
$c->pause(2, 1);
my $stops = IPC::Run::start([ 'pg_ctl', '-D', $c->node(1)->data_dir, '-m', 'fast', 'stop' ], '>', \my $out, '2>&1');
my $since = time();
MgCluster::wait_for('node 2 to be silent for some seconds', sub { time() > $since + 3 });
$c->resume(2);
ok($stops->finish, 'a node that stops waits for a member that does not answer at once') or diag($out);
is($c->sql(2, q{INSERT INTO lone SELECT max(id) + 1 FROM lone RETURNING 'taken'}), 'taken', 'and that member goes on alone');
$c->node(1)->_update_pid(0);
$c->start_node(1);
$c->wait_synced(1);
done_testing();
