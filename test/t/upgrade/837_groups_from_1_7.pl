# A sharded installation of release 1.7 is upgraded node by node, under a load of transfers.  Group
# "a" is first and group "b" last, so old query nodes use a new group, and new ones an old group.
# Each cluster updates its extension after its last node.  ORDER="q a b" gives another order.

use strict;
use warnings;

use MgNetns;

use List::Util qw(all any);
use MgGroups;
use MgLedger;
use MgRelease;
use MgSeed;
use PostgreSQL::Test::Utils;
use Test::More;

my $members = 3;
my $old = MgRelease->new('1.7');
my $rig = $old->run(sub {
	MgGroups->new(calm => 1, query_nodes => $members, nodes => $members,
		query => { $old->options }, group => { $old->options });
});
my $q = $rig->query;
my %clusters = (q => $q, map { $_ => $rig->group($_) } $rig->names);

is($clusters{$_}->status(1, 'version'), '1.7', "cluster $_ runs release 1.7") for sort keys %clusters;
MgLedger::create($q);
srand MgSeed::init();
my $ledger = MgLedger->start($q);
my $changes = 0;

# Runs DDL, a restore point and a move of a shard, each of which needs both groups.
sub administer
{
	my ($i, $stage) = @_;
	my $target = $q->sql($i, 'SELECT name FROM mgrepl.groups EXCEPT SELECT group_name FROM mgrepl.shards WHERE shard = 2');

	$changes++;
	is($q->try($i, $_)->{err}, '', "$stage: query node $i runs $_")
	  for "ALTER TABLE entry ADD c$changes int", "SELECT mgrepl.mark('m$changes')",
	  "CALL mgrepl.move_shard('account', 2, '$target')";
	return;
}

for my $name (split ' ', $ENV{ORDER} // 'a q b')
{
	my $c = $clusters{$name};

	for my $i ($c->all)
	{
		$c->node($i)->stop;
		MgRelease::upgrade($c, $i);
		MgRelease::wait_for_all($c);
		$ledger->goes_on;
		pass("the load goes on after the restart of $name$i");
		next if $i != 1;
		administer($_, "only ${name}1 is upgraded") for $c == $q ? (1, 2) : 1;
	}
	$c->main->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
	$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
	$c->wait_sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}, $c->status($_, 'version'))
	  for $c->all;
	$ledger->goes_on;
	administer(3, "cluster $name is upgraded");
}

# ---- after the upgrade ----

ok(eval { $q->wait_sql($_, 'SELECT count(*) FROM mgrepl.stat_group_members WHERE usable', 2 * $members, 20) },
	"query node $_ knows all members") or diag($@) for $q->all;

# The names of the global checkpoints in the WAL of a cluster's first node
sub checkpoints
{
	my ($c) = @_;
	my @segments = glob $c->node(1)->data_dir . '/pg_wal/0*';

	return { map { $_ => 1 } map { (eval { slurp_file($_) } // '') =~ /(mgrepl_gcp_\d+_\d+)\0/g } @segments };
}

my $earlier = checkpoints($q);
my $has_new_checkpoint = sub {
	MgCluster::think_time(1);
	my ($of_query, @of_groups) = map { checkpoints($_) } $rig->clusters;

	return any { my $name = $_; !$earlier->{$name} && all { $_->{$name} } @of_groups } keys %$of_query;
};
ok(eval { MgCluster::wait_for('a global checkpoint', $has_new_checkpoint, 20) },
	'all clusters get an automatic global checkpoint');

$ledger->audit('after the upgrade');
$rig->wait_resolved;
MgRelease::same_objects_as_new($q, 2);

done_testing();
