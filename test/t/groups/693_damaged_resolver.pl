# A damaged query node leaves transactions in doubt to an intact one.  If damage hid a commit token
# from it, it would roll back a part of a committed transaction.

use strict;
use warnings;

use MgDamage;
use MgGroups;
use Test::More;

MgLogs::expect(qr/data files are damaged/, qr/mgrepl: verification of/,
	qr/page verification fail/, qr/mgrepl: could not verify/);

my $rig = MgGroups->new(groups => 1, query_nodes => 2, calm => 1,
	conf => "track_functions = pl\nautovacuum = off\n");
my $q = $rig->query;

sub calls
{
	my ($function) = @_;
	return $q->sql(2, "SELECT coalesce(sum(calls), 0) FROM pg_stat_user_functions
		WHERE funcname = '$function'");
}

sub wait_calls
{
	my ($function, $more) = @_;
	my $enough = calls($function) + $more;
	return MgCluster::wait_for("calls of $function", sub { calls($function) >= $enough });
}

wait_calls('groups_resolve', 1);
MgDamage::make_damaged($q, 2);

# The first wait lets the statistics of earlier calls arrive.
wait_calls('break_group_deadlocks', 4);
my $before = calls('groups_resolve');
wait_calls('break_group_deadlocks', 4);
is(calls('groups_resolve'), $before, 'a damaged node resolves nothing, but does its other jobs');

MgDamage::make_damaged($q, 1);
ok(wait_calls('groups_resolve', 1), 'it resolves again when no member is intact');

$q->sql(1, 'DROP TABLE spoiled_1, spoiled_2');
done_testing();
