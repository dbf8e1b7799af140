# A transparent writer submits its writeset before its node knows of a DDL statement, and is ordered
# after that statement.  Their keys conflict, but their locks do not, so the writer must commit.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

my $c = MgCluster->new(
	mode  => 'transparent',
	calm  => 1,
	setup => q{
CREATE TABLE parent (id int PRIMARY KEY, v int);
CREATE TABLE child (parent int REFERENCES parent, body text);
INSERT INTO parent VALUES (1), (2)});
my $leader = $c->leader(1);
my ($slow, $third) = grep { $_ != $leader } $c->all;
my $ddl     = $c->session($leader);
my %watcher = map { $_ => $c->session($_) } $c->all;
must($_, 'SET mgrepl.dirty_reads = on') for values %watcher;
must($ddl, $MgCluster::unconfirmed);    # a trial would wait for the paused node

sub wait_until
{
	my ($node, $condition) = @_;
	return MgCluster::wait_for($condition, sub { must($watcher{$node}, "SELECT $condition") eq 't' });
}

# Each writer is [ its statements, its last statement ].  Returns their outcomes, then that of $statement.
sub overtake
{
	my ($statement, $is_done, @writers) = @_;
	my @sessions = map { $c->session($slow) } @writers;
	my $pids     = join ', ', map { $_->pid } @sessions;

	must($sessions[$_], "BEGIN; $writers[$_][0]") for 0 .. $#writers;
	$c->pause($slow, 'provider only');
	$sessions[$_]->start($writers[$_][1]) for 0 .. $#writers;
	wait_until($slow, "every(wait_event_type IS NOT DISTINCT FROM 'Extension') FROM pg_stat_activity WHERE pid IN ($pids)");
	$ddl->start($statement);
	wait_until($leader, $is_done);
	$c->resume($slow);
	return join ' ', map { $_->{ok} ? 'ok' : outcome($_) } map { $_->finish } @sessions, $ddl;
}

# After DDL, LOCK TABLE reserves the key that the writers of the child share.
must($ddl, 'BEGIN; LOCK parent IN SHARE MODE');
is( overtake(
		'CREATE INDEX i ON parent (v); LOCK parent IN SHARE MODE; COMMIT',
		q{to_regclass('i') IS NOT NULL},
		[ 'INSERT INTO child VALUES (1)', 'COMMIT' ],
		[ 'SET LOCAL mgrepl.confirm = always; INSERT INTO child VALUES (1)', 'COMMIT' ],
		[ q{INSERT INTO child SELECT 1, repeat('x', 1500) FROM generate_series(1, 2000)}, 'COMMIT' ],
		[ 'INSERT INTO child VALUES (1)', q{PREPARE TRANSACTION 'p'} ]),
	'ok ok ok ok ok',
	'COMMIT and PREPARE TRANSACTION succeed after compatible DDL');
$ddl->run(q{COMMIT PREPARED 'p'});
is($c->sql($_, 'SELECT count(*) FROM child'), 2003, "node $_ has each row once") for $c->all;

# The trial of a confirmed writeset is withdrawn if DDL reserves one of its keys.
my $writer = $c->session($third);
my $pid    = $writer->pid;
must($writer, 'BEGIN; SET LOCAL mgrepl.confirm = always; INSERT INTO child VALUES (1)');
must($ddl, 'BEGIN; LOCK parent IN SHARE MODE');
$c->pause($slow, 'provider only');
$writer->start('COMMIT');
wait_until($third, "stage = 'being ordered' FROM mgrepl.activity WHERE pid = $pid");
must($ddl, 'CREATE INDEX j ON parent (v); LOCK parent IN SHARE MODE');
my $waits = "SELECT count(*) FROM mgrepl.activity WHERE stage = 'before writing' AND pid = $pid";
MgCluster::wait_for('the end of the trial', sub { $writer->finished || must($watcher{$third}, $waits) });
$c->resume($slow);
must($ddl, 'COMMIT');
is($writer->finish->{sqlstate} // 'ok', 'ok', 'a withdrawn trial is repeated');
is($c->sql($slow, 'SELECT count(*) FROM child'), 2004, '... and commits once');

# An optimistic session does not wait for the writer's locks.
must($ddl, 'SET mgrepl.mode = optimistic');
is( overtake(
		'DELETE FROM parent WHERE id = 2',
		'count(*) = 1 FROM parent',
		[ 'INSERT INTO child VALUES (2)', 'COMMIT' ]),
	'40001 ok',
	'a real conflict on a shared key still fails');
$c->settle;
is($c->sql($_, 'SELECT count(*) FROM child WHERE parent = 2'), 0, "node $_ has no row without a parent") for $c->all;

done_testing();
