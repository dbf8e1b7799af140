# More databases have node groups than there are probers, so they take turns.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => [1], calm => 1);
my $q   = $rig->query;
my @databases = map { "shop$_" } 1 .. 4;
my $usable    = 'SELECT count(*) FROM mgrepl.stat_group_members WHERE usable';

for my $name (@databases)
{
	$q->sql(1, "CREATE DATABASE $name");
	$q->in($name)->sql(1, q{CREATE EXTENSION IF NOT EXISTS mgrepl;
		SELECT mgrepl.add_group('a', '} . $rig->conninfo('a') . q{')});
}
ok($q->wait_sql(1, $usable, 5), 'the members of all five databases are probed');
is($q->in($_)->sql(1, q{SELECT r[1] FROM mgrepl.group_query('a', 'SELECT 1', false) r}), 1,
	"$_ uses its group") for @databases;

$q->sql(1, "DROP DATABASE $databases[0]");
$q->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity
	WHERE backend_type = 'mgrepl groups prober' AND datname = 'shop2'}, 1);
ok($q->try(1, 'DROP DATABASE shop2')->{ok}, 'a prober does not keep its database from being dropped');
ok($q->wait_sql(1, "$usable AND database = 'shop2'", 0), '... and removes its entries');

done_testing();
