# A query node does not log in at advertised addresses if it reaches the group by other ones.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => [2], add => 0, calm => 1, group => { conf => 'log_connections = on' });
my ($q, $ga) = $rig->clusters;
my ($socket, $port) = ($ga->node(1)->host, $ga->node(1)->port);
my $states = q{SELECT string_agg(member || ' ' || state, ', ' ORDER BY member) FROM mgrepl.stat_group_members};
my $logins = sub { scalar(() = PostgreSQL::Test::Utils::slurp_file($ga->node($_[0])->logfile) =~
	  /authorized: user=$MgGroups::role .*probe/g) };

# Like a proxy, the Unix socket is not the address that the member advertises.
$q->sql(1, qq{SELECT mgrepl.add_group('a',
	'host=$socket port=$port dbname=postgres user=$MgGroups::role password=$MgGroups::password')});
ok($q->wait_sql(1, $states, 'a1 usable, a2 unlisted'), 'the other member is only shown');
MgCluster::wait_for('another probe', sub { $logins->(1) >= 2 });
is($logins->(2), 0, '... and gets no login');
is($q->sql(1, q{SELECT count(*) FROM mgrepl.advice WHERE finding ~ 'group "a"'}), 0, 'this needs no advice');

$q->sql(1, q{SELECT mgrepl.alter_group('a', '} . $rig->conninfo('a', 1) . q{')});
ok($q->wait_sql(1, $states, 'a1 usable, a2 usable'), 'a direct connection lets the node learn it');

$ga->node(2)->stop;
ok($q->wait_sql(1, $states, 'a1 usable, a2 absent'), 'a learned member that has left is not probed');
$ga->start_node(2);
ok($q->wait_sql(1, $states, 'a1 usable, a2 usable'), '... until the group lists it again');

done_testing();
