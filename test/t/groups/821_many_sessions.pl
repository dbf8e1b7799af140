# Commits that wait for room cannot fill two groups, and doctor warns of too few connection slots.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => [ 2, 1 ], calm => 1, conf => 'max_connections = 100',
	query => { conf => 'max_connections = 120' });
my ($q, $ga, $gb) = $rig->clusters;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 400) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 2)});
my $prepared = 'SELECT count(*) FROM pg_prepared_xacts';

sub keys_in
{
	my ($group) = @_;
	return split /\n/, $q->sql(1, "SELECT id FROM generate_series(1, 400) id JOIN mgrepl.shards
		ON shard = mgrepl.shard_of(id, shard_count) WHERE group_name = '$group'");
}

sub doctor
{
	return MgCluster::tool('', 'doctor', '-d', $q->node(1)->connstr('main'))->{out};
}

my $usable = q{SELECT count(*) FROM mgrepl.stat_group_members WHERE usable AND group_name = 'a'};
$q->wait_sql(1, $usable, 2);
unlike(doctor(), qr/could not lose/, 'doctor does not warn of a few connections');

# ---- 96 open transactions ----

my @in_a     = keys_in('a');
my @in_b     = keys_in('b');
my @sessions = map { $q->session(1) } 1 .. 96;
for my $i (0 .. $#sessions)
{
	$sessions[$i]->run("BEGIN; UPDATE t SET n = 1 WHERE id = $in_b[$i]") if $i < 70;
	$sessions[$i]->run(($i < 70 ? '' : 'BEGIN;') . "UPDATE t SET n = 1 WHERE id = $in_a[$i]");
}

$q->wait_sql(1, q{SELECT count(*) FROM mgrepl.group_budget_advice()}, 1);
my $report = doctor();
like($report, qr/group "a" of database "postgres" could not lose a member: it has \d+ connections, and the other members have slots for 92$/m,
	'doctor warns if the other members could not take the connections');
like($report, qr/set max_connections to at least 1\d\d in the group/, '... and names the remedy');
$_->run('ROLLBACK') for splice @sessions, 70;

# ---- 70 commits, while group a has no room ----

$ga->sql(1, join ';', map { "BEGIN; PREPARE TRANSACTION 'forgotten $_'" } 1 .. 64);
$ga->settle;
$q->refuses(1, "UPDATE t SET n = 5 WHERE id IN ($in_a[-1], $in_b[-1])", '53200',
	qr/maximum number of prepared transactions/, 'the wait for room has a bound');
$gb->wait_sql(1, $prepared, 0);
$_->start('COMMIT') for @sessions;
my $preparing = q{SELECT count(*) FROM pg_stat_activity
	WHERE state = 'active' AND query LIKE 'PREPARE TRANSACTION%'};
MgCluster::wait_for('all commits to wait in group a',
	sub { $ga->sql(1, $preparing) + $ga->sql(2, $preparing) == @sessions });
$gb->wait_sql(1, $preparing, 0);
is($gb->sql(1, $prepared), 48, 'commits that wait in one group leave room in the other');
$ga->sql(1, join ";\n", map { "ROLLBACK PREPARED 'forgotten $_'" } 1 .. 64);
is_deeply([ grep { $_ ne '' } map { $_->finish->{err} } @sessions ], [], 'all of them succeed');
is($q->sql(1, 'SELECT sum(n) FROM t'), 2 * @sessions, '... in both groups');

ok($q->wait_sql(1, q{SELECT count(*) FROM mgrepl.advice WHERE finding ~ 'could not lose'}, 0),
	'the warning ends when the idle connections have closed');

done_testing();
