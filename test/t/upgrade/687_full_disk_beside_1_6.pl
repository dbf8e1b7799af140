# A full node never relies on the space of a member of release 1.6, but that member can grant its
# absence.  The arbitrator has two of five votes, so that one data node is a majority with it.

use strict;
use warnings;

use MgNetns;
use MgArbitrator;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(
	conf => "mgrepl.quorum = voters\nmgrepl.leave_delay = 10ms\n");
my $arbitrator = MgArbitrator->new('arb', cluster_name => 'test', weight => 2,
	cluster_address => 'gcomm://' . $c->address(1));

sub reserve
{
	my ($size, @nodes) = @_;
	$c->alter_system($_, 'mgrepl.disk_reserve' => $size) for @nodes;
	return;
}

for my $i (2, 3)
{
	my $dir = $c->node($i)->data_dir;

	# Whether a node has ample space must not depend on this machine.
	$c->node($i)->stop;
	rename $dir, "$dir.old" or die "rename: $!";
	mkdir $dir or die "mkdir: $!";
	MgNetns::mount_disk($dir, 400);
	system_or_bail('cp', '-a', "$dir.old/.", $dir);
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
}
$arbitrator->start;
$c->wait_sql(1, 'SELECT sum(weight) FROM mgrepl.voters', 5);
my $damaged = $c->status(1, 'frames_damaged');

reserve('1000TB', 2, 3);
ok($c->wait_log($_, qr/stays in the cluster because the members with ample disk space/),
	"n$_ stays if only release 1.6 has space") for 2, 3;

reserve('1000TB', 1);
reserve('2MB', 2);
ok($c->wait_sql(3, 'SELECT condition FROM mgrepl.conditions', 'stepped_aside'),
	'n3 steps aside when n2 has space');
reserve('2MB', 1, 3);
ok($c->wait_log(3, qr/returns to the cluster because it has disk space again/), 'and returns');
$c->wait_synced(3);
is($c->status(1, 'frames_damaged'), $damaged, 'release 1.6 has understood all messages');

$arbitrator->stop;
done_testing();
