# In a table without a key, removing rows does not conflict with adding equal ones.  Appliers still
# remove a row only after its insertion, and only once.  FOR KEY SHARE acts as FOR SHARE.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

MgLogs::expect(qr/lock not available/);

my $c = MgCluster->new(
	nodes => 3,
	mode  => 'optimistic',
	main  => 'postgres',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\nmgrepl.appliers = 4\n",
	setup => 'CREATE TABLE delta (page int, hits int)');
my ($one, $two) = map { $c->session($_) } 1, 2;
my $add = 'INSERT INTO delta VALUES (7, 1)';

sub reset_rows
{
	my ($rows) = @_;
	$c->sql(1, "DELETE FROM delta; INSERT INTO delta $rows");
	$c->settle;
	return;
}

sub hits_are
{
	my ($expected, $name) = @_;
	my $query = q{SELECT string_agg(hits::text, ' ' ORDER BY hits) FROM delta};

	$c->settle;
	return is_deeply([ map { $c->sql($_, $query) } $c->all ], [ ($expected) x 3 ], $name);
}

# Commits $second on node 2, whose appliers are paused until it is ordered after $first on node 1.
sub commit_unaware
{
	my ($first, $second) = @_;
	my $is_ordered = 'SELECT count(*) FROM mgrepl.activity WHERE seqno > 0 AND pid = ' . $two->pid;

	must($two, "BEGIN; $second");
	$c->pause_appliers(2);
	must($one, $first);
	$two->start('COMMIT');
	MgCluster::wait_for('the second writeset', sub { $two->finished || $c->sql(2, $is_ordered) });
	$c->resume(2);
	return outcome($two->finish);
}

for my $mode (qw(transparent optimistic))
{
	must($_, "SET mgrepl.mode = $mode") for $one, $two;
	for my $case (
		[ $add, 'DELETE FROM delta WHERE hits = 1', '1 2' ],
		[ 'DELETE FROM delta WHERE hits = 1', $add, '1 2' ],
		[ $add, 'UPDATE delta SET hits = 3 WHERE hits = 1', '1 2 3' ],
		[ 'UPDATE delta SET hits = 1 WHERE hits = 2', 'DELETE FROM delta WHERE hits = 1', '1' ])
	{
		my ($first, $second, $left) = @$case;

		reset_rows('VALUES (7, 1), (7, 2)');
		is(commit_unaware($first, $second), '', "$mode: $second commits beside $first");
		hits_are($left, '... with the same rows on all nodes');
	}
}

reset_rows('VALUES (7, 1)');
is(commit_unaware("DELETE FROM delta; $add", 'DELETE FROM delta'),
	'40001', 'two deletions of a row conflict, although an equal row has arrived');
hits_are('1', '... which remains');

# An applier that did not wait would miss the row, and try again.
reset_rows('VALUES (7, 2)');
my $retries = $c->status(3, 'apply_retries');
$c->one_behind_the_other(3, 'INSERT INTO delta SELECT 7, 1 FROM generate_series(1, 3)',
	'DELETE FROM delta WHERE hits = 1');
hits_are('2', 'a deletion is applied after the insertion');
is($c->status(3, 'apply_retries'), $retries, '... at the first attempt');

# FOR KEY SHARE blocks changes of its row, and leaves other rows free even if they were updated.
must($_, 'SET mgrepl.mode = transparent') for $one, $two;
my $share = 'SELECT hits FROM delta WHERE hits = 1 FOR KEY SHARE';

sub attempt
{
	my ($sql) = @_;

	must($two, 'BEGIN');
	$two->start($sql);
	my $result = outcome($two->finish);
	must($two, 'ROLLBACK');
	return $result;
}

reset_rows('VALUES (7, 0), (7, 1)');
must($one, 'UPDATE delta SET hits = hits + 1');
must($one, "BEGIN; $share");
is(attempt('SELECT hits FROM delta FOR UPDATE SKIP LOCKED'), 2, 'FOR KEY SHARE locks only its row');
is(attempt('SET LOCAL lock_timeout = 30000; DELETE FROM delta WHERE hits = 2 RETURNING hits'),
	2, '... so another one can be deleted');
is(attempt($share), 1, '... and another node can share it');
for my $node (1, 2)
{
	my $update = 'SET mgrepl.mode = transparent; SET lock_timeout = 100; UPDATE delta SET hits = 3';

	is(outcome($c->try($node, "$update WHERE hits = 1")), '55P03', "an update on node $node waits");
}
must($one, 'ROLLBACK');

reset_rows('VALUES (7, 1), (7, 2)');
must($one, 'BEGIN; DELETE FROM delta WHERE hits = 2');
is(attempt('SELECT hits FROM delta FOR KEY SHARE SKIP LOCKED'), 1, 'a deletion locks only its row');
must($one, 'ROLLBACK');

must($one, 'BEGIN; UPDATE delta SET page = 9 WHERE hits = 1');
ok(start_waiting($c->session(1), $two, 'SELECT page FROM delta WHERE hits = 1 FOR KEY SHARE'),
	'FOR KEY SHARE waits for an update');
must($one, 'COMMIT');
is(outcome($two->finish), 9, '... and returns the new version');

# Each row that a client was told it deleted is gone, on all nodes.
reset_rows('VALUES (8, 0)');
my @sessions = map { $c->session($_) } $c->all;
must($_, 'SET mgrepl.mode = transparent') for @sessions[ 0, 1 ];
my $rows = 0;
for my $round (1 .. 100)
{
	my @adds = map { ($round + $_) % 3 == 0 } 0 .. 2;

	$sessions[$_]->start($adds[$_] ? "$add, (7, 1) RETURNING 1"
		: 'DELETE FROM delta WHERE ctid = (SELECT max(ctid) FROM delta WHERE page = 7) RETURNING 1')
	  for 0 .. 2;
	for (0 .. 2)
	{
		my $r = $sessions[$_]->finish;

		BAIL_OUT($r->{err}) unless $r->{ok} || (!$adds[$_] && $r->{sqlstate} eq '40001');
		$rows += ($adds[$_] ? 1 : -1) * ($r->{out} =~ tr/1//) if $r->{ok};
	}
}
hits_are(join(' ', 0, (1) x $rows), 'concurrent insertions and deletions add up');

done_testing();
