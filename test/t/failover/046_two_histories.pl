# A backup is restored and becomes the cluster; what is left of the history that
# went on behind it has the same cluster's uuid and seqnos that the new one has
# reached as well.  Nobody of it may be let in with what he has.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(
	qr/this node continues without/,
	qr/the cluster lacks transactions/,
	qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 2, conf => $MgCluster::transfer_conf, setup => 'CREATE TABLE t (id int PRIMARY KEY, v text)');
$c->sql(1, q{INSERT INTO t VALUES (1, 'both')});
$c->settle;
my $restored = $c->add_node(join => 0);
$c->node($restored)->stop;
$c->sql(1, "INSERT INTO t VALUES ($_, 'old')") for 10 .. 20;
$c->settle(1, 2);
my $newer = $c->add_node(join => 0);    # a copy without a log
$c->node($newer)->stop;
$c->sql(1, "INSERT INTO t VALUES ($_, 'old')") for 30 .. 40;
my $old = $c->settle(1, 2);
$c->kill_node(1, 2);

$c->start_node($restored);
$c->refuses($restored, 'SELECT mgrepl.bootstrap()', '55000', qr/members this node does not know/, 'a copy makes no second cluster by accident');
$c->command($restored, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($restored);
$c->sql($restored, "INSERT INTO t VALUES ($_, 'new')") for 110 .. 150;
cmp_ok($c->settle($restored), '>', $old, 'the restored cluster has got further than the old one');

sub joins
{
	my ($i, $name) = @_;
	$c->command($i, "SELECT mgrepl.join('gcomm://" . $c->address($restored) . "')");
	$c->wait_synced($i);
	$c->log_like($i, qr/snapshot: needed, .*another transaction/, "$name takes a snapshot");
	$c->same_content($name, $restored, $i);
	return;
}

# Nothing moves a node to another branch but the operator.
sub joins_when_told
{
	my ($i, $through) = @_;
	MgCluster::wait_for("node $i to name the other branch", sub { ($c->status($i, 'node_state_reason') // '') =~ /to the running branch/ });
	$c->join_node($i, $through);
	return;
}

$c->start_node($newer);
joins($newer, 'a newer backup');
$c->start_node(2);
$c->command(2, 'SELECT mgrepl.leave()');
joins(2, 'a former member');

# ---- a copy of what is lost by a forced bootstrap ----
$c->node($newer)->stop;
$c->sql($restored, q{INSERT INTO t VALUES (200, 'of all')});
$c->settle($restored, 2);
$c->kill_node(2);

# In transparent mode, the statement would fail before its writeset reaches the log.
my $r = $c->try($restored, q{SET mgrepl.mode = optimistic; SET mgrepl.commit_timeout = '2s'; INSERT INTO t VALUES (201, 'of nobody')});
isnt($r->{ok}, 1, 'without a majority nothing is committed');
$c->kill_node($restored);
$c->start_node(2);
$c->command(2, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(2);
$c->sql(2, "INSERT INTO t VALUES ($_, 'after')") for 300 .. 310;
my $copy = $c->add_node(join => 0, from => 2);
$c->node($copy)->stop;
$c->kill_node(2);
$c->start_node($restored);
$c->command($restored, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($restored);
$c->sql($restored, "INSERT INTO t VALUES ($_, 'another')") for 400 .. 430;
$c->start_node($copy);
$c->command($copy, "SELECT mgrepl.join('gcomm://" . $c->address($restored) . "')");
$c->wait_synced($copy);
$c->same_content('a copy of what a second forced bootstrap gave up', $restored, $copy);

# ---- the last member of a cluster that was stopped needs nobody to go on ----
$c->sql($copy, q{INSERT INTO t VALUES (500, 'of both')});
$c->settle($restored, $copy);
$c->node($restored)->stop;
$c->sql($copy, q{INSERT INTO t VALUES (501, 'of the last')});
$c->node($copy)->stop;
$c->start_node($restored);
$c->command($restored, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($restored);
$c->sql($restored, q{INSERT INTO t VALUES (502, 'of the new one')});
$c->start_node($copy);
joins_when_told($copy, $restored);
is($c->sql($copy, 'SELECT string_agg(id::text, $$ $$ ORDER BY id) FROM t WHERE id >= 500'), '500 502',
	'the last member of the old cluster does not go on beside the new one, but waits to join it');
$c->wait_size(2, $restored, $copy);

# ---- a backup becomes a cluster beside the one that runs, at an address that a member knows ----
my $beside = $c->add_node(join => 0, from => $restored, out_of_reach => 1);
$c->sql($restored, q{INSERT INTO t VALUES (600, 'behind the backup')});
$c->settle($restored, $copy);
$c->command($beside, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($beside);
$c->node($copy)->stop;
$c->node($copy)->append_conf('postgresql.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address($beside) . "'\n");
my $offset = -s $c->node($copy)->logfile;
$c->pause($restored, 'provider');	# so that the other one answers first
$c->start_node($copy);
$c->wait_log($copy, qr/is on branch \w+, but this node/, $offset);
$c->resume($restored);
$c->wait_synced($copy);
is($c->sql($copy, 'SELECT count(*) FROM t WHERE id = 600'), 1, 'a member that starts again stays with its cluster, as long as that runs');
$c->node($beside)->stop;

# ---- a backup of the last member is put back over its directory ----
my $cold = PostgreSQL::Test::Utils::tempdir();
my $files = $c->node($restored)->data_dir;
$c->node($_)->stop for $copy, $restored;
PostgreSQL::Test::Utils::system_or_bail('rsync', '-a', "$files/", "$cold/");
$c->start_node($restored);
$c->wait_synced($restored);

# A backup of the running node has this file as it is now: rsync passes it over unless its time changes.
my $note = "$files/pgsql_tmp.mgrepl/home";
utime 1, 1, $note or die "$note: $!";
$c->node($copy)->append_conf('postgresql.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address($restored) . "'\n");
$c->start_node($copy);
$c->wait_synced($copy);
cmp_ok((stat $note)[9], '>', 1, 'a new view makes the note of the directory differ from that in a backup');
utime 1, 1, $note or die "$note: $!";
$c->sql($restored, q{INSERT INTO t VALUES (700, 'undone')});
ok(eval { MgCluster::wait_for('another time of the note', sub { (stat $note)[9] > 1 }) }, 'so does a commit');
$c->settle($restored, $copy);
$c->node($_)->stop for $copy, $restored;
PostgreSQL::Test::Utils::system_or_bail('rsync', '-a', '--modify-window=-1', '--delete', "$cold/", "$files/");
$c->start_node($restored);
$c->command($restored, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($restored);
$c->sql($restored, "INSERT INTO t VALUES ($_, 'instead')") for 710 .. 720;
$c->start_node($copy);
joins_when_told($copy, $restored);
$c->same_content('a directory that was put back is not the member that it was', $restored, $copy);

# ---- its files are written over, which no server can notice, as with the rollback of a volume ----
$c->node($_)->stop for $copy, $restored;
my @in_place = qw(rsync -a --modify-window=-1 --inplace --delete);
PostgreSQL::Test::Utils::system_or_bail(@in_place, "$files/", "$cold/");
$c->start_node($restored);
$c->wait_synced($restored);
my $epoch = $c->status($restored, 'epoch');
$c->start_node($copy);
$c->wait_synced($copy);
$c->sql($restored, q{INSERT INTO t VALUES (800, 'rolled back')});
my $lost = $c->settle($restored, $copy);
$c->node($_)->stop for $copy, $restored;
PostgreSQL::Test::Utils::system_or_bail(@in_place, "$cold/", "$files/");
$c->start_node($restored);
$c->wait_synced($restored);
is($c->status($restored, 'epoch'), $epoch, 'the last member leads the same epoch a second time');
$c->sql($restored, "INSERT INTO t VALUES ($_, 'instead')") for 810 .. 830;
cmp_ok($c->settle($restored), '>', $lost + 5, 'and gets further than the first time');
$offset = -s $c->node($copy)->logfile;
$c->start_node($copy);
$c->wait_sql($copy, 'SELECT node_state FROM mgrepl.stat_node', 'INCONSISTENT');
$c->log_like($copy, qr/the cluster lacks transactions of this node/, 'a node of the first time keeps its data', $offset);
$c->command($copy, 'SELECT mgrepl.rebuild()');
$c->wait_synced($copy);
$c->same_content('a directory that was rolled back unnoticed', $restored, $copy);

# ---- a member of the first history comes back, and the only log begins with a snapshot ----
$c->node($restored)->stop;
$c->node(1)->append_conf('postgresql.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address($copy) . "'\n");
$c->start_node(1);
joins_when_told(1, $copy);
$c->log_like(1, qr/snapshot: needed, the log does not reach back/, 'no log shows what a forced bootstrap has given up');
ok(eval { MgCluster::wait_for('its old data', sub { my @kept = glob $c->node(1)->data_dir . '/pgsql_tmp.mgrepl_kept.*' }) }, 'the old data is kept all the same');
done_testing();
