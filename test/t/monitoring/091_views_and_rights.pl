# Members of mgrepl_admin run the cluster without being superusers; mgrepl.activity says
# who waits for whom; the typed views say the same as mgrepl.status, and which member holds
# up all others.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, main => 'postgres', conf => "mgrepl.fc_limit = 16\n", setup => 'CREATE TABLE t (id int PRIMARY KEY, v int)');
$c->sql(1, 'CREATE ROLE operator LOGIN; GRANT mgrepl_admin TO operator; CREATE ROLE watcher LOGIN; GRANT pg_monitor TO watcher; CREATE ROLE nobody_special LOGIN');
$c->settle;

# ---- rights ----
sub as { my ($i, $role, $sql) = @_; return $c->try($i, "SET SESSION AUTHORIZATION $role; $sql"); }

for my $command ('desync(true)', 'desync(false)', q{mark('by_operator')}, 'gcache_freeze()', 'gcache_unfreeze()', 'install_capture()')
{
	my $r = as(2, 'operator', "SELECT mgrepl.$command");
	ok($r->{ok}, "a member of mgrepl_admin can call $command") or diag($r->{err});
	is(as(2, 'watcher', "SELECT mgrepl.$command")->{sqlstate}, '42501', '... and another role cannot');
}
ok(as(2, 'operator', 'SELECT mgrepl.leave()')->{ok}, 'it can take a node out');
$c->wait_size(1, 1);
ok(as(2, 'operator', "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')")->{ok}, '... and in again');
$c->wait_synced(2);
$c->wait_size(2);
is(as(1, 'nobody_special', 'SELECT * FROM mgrepl.activity')->{sqlstate}, '42501', 'what sessions do is not for everybody');
ok(as(1, 'nobody_special', 'SELECT * FROM mgrepl.status')->{ok}, 'the state of the node is');

# ---- typed views ----
$c->sql(1, 'INSERT INTO t SELECT g, g FROM generate_series(1, 10) g');
$c->settle;
for my $view (qw(stat_node stat_commit stat_apply stat_waits))
{
	is(as(1, 'watcher', "SELECT count(*) FROM mgrepl.$view")->{out}, 1, "mgrepl.$view has one row for pg_monitor");

	# The query reads the counters twice, and the other node's progress can arrive in between.
	ok($c->wait_sql(1, qq{SELECT string_agg(s.name, ' ') FROM mgrepl.$view v, jsonb_each_text(to_jsonb(v)) AS c JOIN mgrepl.status s ON s.name = c.key
		WHERE c.value IS DISTINCT FROM s.value AND s.name !~ '^(provider|frames|log_bytes|time|since)'}, ''), '... and says the same as mgrepl.status');
}
ok($c->wait_sql(1, q{SELECT string_agg(name || ' ' || state || ' ' || behind, ', ' ORDER BY name) FROM mgrepl.stat_members}, 'n1 SYNCED 0, n2 SYNCED 0'), 'each node sees how far all are');
ok($c->wait_sql(1, q{SELECT string_agg(behind_bytes || ' ' || behind_seconds, ', ') FROM mgrepl.stat_members}, '0 0, 0 0'), '... in bytes and seconds, too');
is($c->sql(1, 'SELECT mean_ms > 0 FROM mgrepl.stat_commit'), 't', 'the mean time of a commit');

# ---- who waits for whom ----
# Only optimistic sessions reach these stages on a node that lags.
local $ENV{PGOPTIONS} = $MgCluster::optimistic;
is($c->sql(1, 'SELECT count(*) FROM mgrepl.activity'), 0, 'where nothing is committed nobody waits');

my $changes = $c->session(1);
my $writes  = $c->session(2);
my ($first, $pid) = ($changes->pid, $writes->pid);
$changes->run('BEGIN; ALTER TABLE t ADD COLUMN w int');
$c->settle;	# a writer that begins before its node knows of it makes way
$writes->start('INSERT INTO t VALUES (11, 11)');
ok($c->wait_sql(2, "SELECT stage || ': ' || (waits_for ~ '^another node that has reserved the same object at seqno') FROM mgrepl.activity WHERE pid = $pid", 'before writing: true'),
	'a writer waits for a definition that another node changes');
$changes->run('COMMIT');
my $r = $writes->finish;
ok($r->{ok}, '... and goes on') or diag($r->{err});
$c->settle;

$c->pause_appliers(2);
$changes->run("SET mgrepl.durability = 'applied'");
$changes->start('UPDATE t SET v = 0 WHERE id = 1');
ok($c->wait_sql(1, "SELECT stage || ': ' || waits_for FROM mgrepl.activity WHERE pid = $first", 'committed, to be confirmed: the commit of n2'),
	'a COMMIT waits for the node that has not applied it');
ok($c->wait_sql($_, q{SELECT (behind > 0) || ' ' || (behind_bytes BETWEEN 50 AND 5000) || ' ' || (behind_seconds > 0.3) FROM mgrepl.stat_members WHERE name = 'n2'}, 'true true true'),
	"node $_ sees by how much, and for how long, that node is behind") for 1, 2;
$writes->start('UPDATE t SET v = 0 WHERE id = 2');
ok($c->wait_sql(2, "SELECT stage || ': ' || (waits_for ~ '^seqno [0-9]+: .*applier') FROM mgrepl.activity WHERE pid = $pid", 'waiting for its turn: true'),
	'one on that node waits for the applier before it');
my $reads = $c->session(2);
my $reader = $reads->pid;
$reads->run('SET mgrepl.sync_wait = on');
$reads->start('SELECT count(*) FROM t');
$c->wait_sql(2, "SELECT state FROM pg_stat_activity WHERE pid = $reader AND wait_event_type = 'Extension'", 'active');
is($c->sql(2, "SELECT stage FROM mgrepl.activity WHERE pid = $reader"), '', 'a waiting reader is not shown as committed');
$c->resume(2);
ok($reads->finish->{ok}, 'the reader continues');
ok($writes->finish->{ok}, 'it is committed');
ok($changes->finish->{ok}, 'the other one is confirmed');
$_->quit for $changes, $writes, $reads;
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.activity', 0) for 1, 2;

# ---- whom all wait for ----
my $id = 100;
ok(eval { MgCluster::wait_for('commits to wait for a member that lags', sub {
	$c->pause_appliers(2);
	$c->sql(1, join '', map { 'INSERT INTO t VALUES (' . $id++ . ', 0);' } 1 .. 60);
	$c->resume(2);
	$c->settle;
	return $c->sql($c->leader(1), q{SELECT waited_for_seconds > 0 FROM mgrepl.stat_members WHERE name = 'n2'}) eq 't';
}) }, 'the node that leads says whom commits have waited for') or diag($@);
is($c->sql($c->leader(1), q{SELECT held_back > 0 AND held_back < 1 FROM mgrepl.stat_commit}), 't', '... and for which part of the time');

done_testing();
