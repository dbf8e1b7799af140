# Global checkpoints follow writes and stop when idle.  A group that went back is refused.

use strict;
use warnings;

use File::Find qw(find);
use MgGroups;
use MgLocks qw(must);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/may not match the other clusters/, qr/this node continues without/);

my $rig = MgGroups->new(calm => 1, conf => 'mgrepl.global_checkpoint_interval = 100ms');
my ($q, $group) = ($rig->query, $rig->group('b'));
$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 2);
	INSERT INTO account SELECT generate_series(1, 20), 0});
my ($in_a, $in_b) = map { $_->sql(1, 'SELECT min(id) FROM account') } $rig->groups;

sub add { my ($id) = @_; return "UPDATE account SET balance = balance + 1 WHERE id = $id"; }

# Causes a checkpoint with a write, and returns its name.  It has all commits from before the call,
# but not necessarily the write.  The write is repeated only if a checkpoint was in progress: that
# one may contain the write, and then no other would follow.
sub checkpoint_after
{
	my ($write) = @_;
	my $start = $q->sql(1, 'SELECT now()');
	my $latest = q{(SELECT coalesce(max(taken), '-infinity') FROM mgrepl.global_checkpoints)};
	my $is_later = 'f';

	while ($is_later eq 'f')
	{
		my $before = $q->sql(1, "SELECT $latest");
		$q->sql(1, $write);
		$q->wait_sql(1, "SELECT $latest > '$before'", 't');
		$is_later = $q->sql(1, "SELECT $latest > '$start'");
	}
	return $q->sql(1, 'SELECT name FROM mgrepl.global_checkpoints LIMIT 1');
}

sub wait_condition
{
	my ($code, $count) = @_;
	return $q->wait_sql(1, "SELECT count(*) FROM mgrepl.conditions WHERE condition = '$code'",
		$count);
}

# ---- writes and idleness, with a second database in the same clusters ----
$q->main->sql(1, q{SELECT mgrepl.add_group('a', '} . $rig->conninfo('a') . q{')});
$q->main->wait_sql(1, 'SELECT count(*) > 0 FROM mgrepl.global_checkpoints', 't');

# The worker's rounds show in the groups, so several pass between two equal positions.
sub wait_idle
{
	my $positions = sub { join ' ', map { $_->sql(1, 'SELECT mgrepl.gtid()') } $rig->clusters };
	return MgCluster::wait_for('a time without checkpoints', sub {
		my $before = $positions->();
		my $later = $group->sql(1, q{SELECT now() + interval '1.5 s'});
		$group->wait_sql(1, "SELECT max(query_start) > '$later' FROM pg_stat_activity
			WHERE usename = 'shards'", 't');
		return $before eq $positions->();
	});
}
wait_idle();
like(checkpoint_after(add($in_b)), qr/^mgrepl_gcp_\d+_\d+$/x,
	'idle clusters write nothing, until a write in one group causes a checkpoint');
unlike(join('', map { slurp_file($_->node(1)->logfile) } $rig->clusters),
	qr/mgrepl_gcp.*seqno|restore\ point/x, 'checkpoints are not logged');
$q->sql(1, q{INSERT INTO mgrepl_groups.checkpoints (number, expires) VALUES (1, now())});
$q->wait_sql(1, 'SELECT count(*) FROM mgrepl_groups.checkpoints WHERE number = 1', 0);

# ---- a leader whose clock is behind that of the previous one ----
my $ahead = $q->sql(1, q{
	BEGIN;
	LOCK mgrepl_groups.checkpoints;
	INSERT INTO mgrepl_groups.checkpoints (number, name, taken)
	SELECT n, mgrepl.checkpoint_prefix() || n, now() FROM (
		SELECT mgrepl.checkpoint_clock() + 3600 * 1e6::bigint) ahead (n);
	SELECT mgrepl.checkpoint_next() < mgrepl.checkpoint_next();
	END});
is($ahead, 't', 'an attempt never reuses the name of one that has failed');
ok(checkpoint_after(add($in_a)), '... and checkpoints go on');

# ---- a long transaction with a commit token ----
my $holder = $q->session(1);
must($holder, 'BEGIN; SELECT mgrepl.commit_token()');
ok(checkpoint_after(add($in_a)), 'an open transaction with a token delays no checkpoint');

# This is the lock that such a transaction holds during its commit.
must($holder, 'LOCK mgrepl_tokens.committed IN ROW EXCLUSIVE MODE');
$q->sql(1, add($in_a));
MgCluster::wait_for('checkpoint_old', sub {
	$q->sql(1, "SET lock_timeout = '5s'; SELECT mgrepl.commit_token();
		SELECT detail FROM mgrepl.conditions WHERE condition = 'checkpoint_old'") =~ /tokens/x;
});
wait_condition('checkpoint_old', 1);
pass('a stuck commit does, which is a condition, but other commits go on');
must($holder, 'END');
wait_condition('checkpoint_old', 0);

# ---- a copy that has kept its branch ----
my $node = $group->node(1);
my $kept = checkpoint_after(add($in_b));
$node->stop;
system_or_bail('cp', '-a', $node->data_dir, $node->data_dir . '.old');
$group->start_node(1);
$group->wait_synced(1);
MgCluster::wait_for('the restarted group', sub { $q->try(1, add($in_b))->{ok} });
$q->sql(1, join ';', ('BEGIN', add($in_b), 'END') x 20);
checkpoint_after(add($in_b));
checkpoint_after(add($in_a));
$node->stop;

# The node cannot notice files that are overwritten in place, as with a disk snapshot.
my $data = $node->data_dir;
find(sub { unlink if -f && !-e "$data.old" . substr($File::Find::name, length $data) }, $data);
system_or_bail('cp', '-a', "$data.old/.", $data);
$group->start_node(1);
$group->wait_synced(1);
like($q->try(1, $_)->{err}, qr/08001.*may\ lack\ commits/sx, "an older copy is refused: $_")
  for add($in_b), q{SELECT mgrepl.group_resolve('b')};
ok($q->try(1, add($in_a))->{ok}, '... while the other group works');
wait_condition('group_went_back', 1);
like($q->sql(1, q{SELECT detail FROM mgrepl.conditions WHERE condition = 'group_went_back'}),
	qr/group\ "b"/x, '... and a condition names it');
my $refusal = $q->try(1, q{SELECT mgrepl.attach_group('b')})->{err};
my ($named) = $refusal =~ /older\ copy.*global\ checkpoint\ (\w+),.*half\ applied/x;
ok($named && $named ge $kept, 'attach_group() describes the loss') or diag $refusal;

# The worker begins to read the old attachment, finishes after the new one has been committed, and
# is then held before it can read again.
sub hold_worker
{
	must($holder, 'BEGIN; LOCK mgrepl_groups.checkpoints');
	return $q->wait_sql(1, q{SELECT count(*) > 0 FROM pg_locks
		WHERE NOT granted AND relation = 'mgrepl_groups.checkpoints'::regclass}, 't');
}
hold_worker();
like($holder->run(q{SELECT mgrepl.attach_group('b', force => true)})->{err},
	qr/WARNING.*older\ copy/sx, '... and accepts it with force');
must($holder, 'END');
hold_worker();
ok($q->try(1, add($in_b))->{ok}, '... whereupon the old position no longer applies');
must($holder, 'END');
checkpoint_after(add($in_b));
wait_condition('group_went_back', 0);

# ---- a group of release 1.6 whose branch has changed, and a forced bootstrap ----
my @words = split ' ', $q->sql(1, q{SELECT srvversion FROM pg_foreign_server WHERE srvname = 'b'});
$q->sql(1, "SET mgrepl.forward_ddl = off; ALTER SERVER b VERSION '$words[0] "
	  . ($words[1] =~ s/.$/7/xr) . "'; DROP TABLE mgrepl_groups.checkpoints; " . add($in_b));
$group->sql(1, 'SET mgrepl.replicate = off;
	ALTER FUNCTION mgrepl.last_write_seqno RENAME TO absent');
checkpoint_after(add($in_b));
wait_idle();
ok(checkpoint_after(add($in_b)), 'a group of release 1.6 keeps working, and gets checkpoints');

must($holder, add($in_b));
$group->main->command(1, 'SELECT mgrepl.leave()');
$group->main->command(1, 'SELECT mgrepl.bootstrap(force => true)');
$group->wait_synced(1);
wait_condition('group_went_back', 1);
is($holder->run(add($in_b))->{sqlstate}, '08001', 'a new branch is refused in an open session');
like($q->try(1, q{SELECT mgrepl.attach_group('b')})->{err},
	qr/55000.*bootstrap\ was\ forced.*still\ has\ global/sx, '... until the loss is accepted');
$q->try(1, q{SELECT mgrepl.attach_group('b', force => true)});
ok($holder->run(add($in_b))->{ok}, '... and then works');
$holder->quit;

done_testing();
