# A session gives up a member whose host is unreachable, although nothing resets its connection.

use strict;
use warnings;

use MgGroups;
use MgNetns;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net    = MgNetns->new(nodes => 1);
my $rig    = MgGroups->new(groups => 1, calm => 1, group => { net => $net });
my $client = $rig->query->session(1);
my $ask    = q{SELECT mgrepl.group_query('a', 'SELECT 1', false)};

sub route
{
	my ($verb) = @_;
	system('ip', 'route', $verb, 'unreachable', $net->host(1)) == 0 or BAIL_OUT('ip route failed');
	return;
}

is($client->run("BEGIN; $ask")->{err}, '', 'a transaction uses the group');
route('add');
is($client->run("$ask; ROLLBACK")->{sqlstate}, '08006', 'it fails when the host is gone');
route('del');
is($client->run($ask)->{err}, '', 'the session reconnects');

$client->quit;
done_testing();
