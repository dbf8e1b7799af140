# What a query node has read under an expired lease is not stored in a node group.

use strict;
use warnings;

use MgGroups;
use MgPausedMachine;
use Test::More;

my $rig = MgGroups->new(groups => 1, query_nodes => 3, calm => 1, query => { fixed_leader => 1 });
my $q = $rig->query;

$q->sql(1, q{
	CREATE TABLE price (n int PRIMARY KEY);
	INSERT INTO price VALUES (0);
	CREATE TABLE sale (id int, behind int);
	SELECT mgrepl.shard_table('sale', 'id', shards => 2)});
$q->settle;
my $machine = MgPausedMachine->new($q, 3);

sub change_price
{
	my $n = $q->sql(1, 'UPDATE price SET n = n + 1 RETURNING n');
	return "INSERT INTO sale SELECT 1, $n - n FROM price RETURNING behind";
}

is($machine->commit_after_pause(\&change_price), 0, 'a pause with running clocks fails nothing');

# A busy machine can let the lease run out before the read.
like($machine->commit_after_pause(\&change_price, qw(steady wall)),
	qr/^(?:40001|0)$/, 'a transaction that writes only to a group does not commit a stale read');
is($q->sql(1, 'SELECT count(*) FROM sale WHERE behind <> 0'), 0, '... and leaves no row');

done_testing();
