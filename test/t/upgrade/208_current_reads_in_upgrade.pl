# Reads are current in a cluster with members of release 1.1.  They use an ordered writeset while
# such a member would have to answer, and a read index afterwards.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $old = MgRelease->new('1.1');
my $c = $old->cluster(nodes => 3, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $rows = 0;

sub wait_member
{
	my ($node) = @_;
	$c->wait_synced($node);
	$c->wait_size(3);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight = 0 OR NOT synced', 0)
	  for $c->all;
	return;
}

sub upgrade
{
	my ($node) = @_;
	$c->node($node)->stop('smart');
	MgRelease::upgrade($c, $node);
	wait_member($node);
	return;
}

# Node 3 reads what node 2 has written.  Returns the number of seqnos that the read has used.
sub read_behind
{
	my ($setting) = @_;
	my $reader = $c->session(3);
	my $pid = $reader->pid;

	$reader->run("SET $setting");
	$c->settle;
	$c->pause_appliers(3);
	$c->sql(2, 'INSERT INTO t VALUES (' . ++$rows . ')');
	my $before = $c->status(2, 'committed_seqno');
	$reader->start('SELECT count(*) FROM t');
	$c->wait_sql(3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Extension');
	$c->resume(3);
	is($reader->finish->{out}, $rows, "$setting: the read is current");
	$reader->quit;
	$c->settle;
	return $c->status(2, 'committed_seqno') - $before;
}

my @settings = ('mgrepl.mode = transparent', 'mgrepl.sync_wait = on');

upgrade(3);
cmp_ok(read_behind($_), '>', 0, '... by a writeset, beside two old members') for @settings;

my $mode = 'SET mgrepl.mode = transparent';
$c->refuses(3, "$mode; SELECT pg_advisory_lock(1)", '55000', qr/1\.3 or later on all nodes/,
	'an advisory lock is refused while it could not hold');
is($c->sql(3, "$mode; BEGIN; LOCK t; UPDATE t SET id = id WHERE id = 1 RETURNING id; COMMIT"),
	1, 'rows and tables are left to certification');

# The leader hands over when it stops, possibly to the other old member.
upgrade(1);
if ($c->leader(3) == 2)
{
	cmp_ok(read_behind($_), '>', 0, '... by a writeset, under an old leader') for @settings;
	$c->node(2)->stop('smart');
	$old->run(sub { $c->node(2)->start });
	wait_member(2);
}
is(read_behind($_), 0, '... by a read index, although its origin is old') for @settings;
is($c->status(2, 'version'), '1.1', 'that origin runs the earlier release');

done_testing();
