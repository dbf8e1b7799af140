# A query node learns the members of a group, and its sessions and monitoring share their health.

use strict;
use warnings;

use MgGroups;
use MgHttp;
use Test::More;

my $rig = MgGroups->new(groups => [ 2, 1 ], add => 0, calm => 1,
	query => { conf => 'mgrepl.http_port = ' . MgHttp::port(1) },
	group => { conf => 'mgrepl.drain_grace = 0' });
my ($q, $ga, $gb) = $rig->clusters;
my ($port1, $port2) = map { $ga->node($_)->port } 1, 2;
my $recorded = q{SELECT option_value FROM pg_foreign_server, pg_options_to_table(srvoptions)
	WHERE srvname = 'a' AND option_name = 'members'};
my $ask_port = q{SELECT r[1] FROM mgrepl.group_query('a', 'SHOW port', false) r};

sub wait_members
{
	my ($expected) = @_;
	return $q->wait_sql(1, q{SELECT string_agg(state, ', ' ORDER BY NOT configured)
		FROM mgrepl.stat_group_members WHERE group_name = 'a'}, $expected);
}

sub metric
{
	my ($name) = @_;
	return (MgHttp::get(1, '/metrics')->{content} =~
		  /^mgrepl_group_$name\{database="postgres",group="a"\} (\d+)$/m)[0];
}

sub advice { return $q->sql(1, q{SELECT finding FROM mgrepl.advice WHERE finding ~ 'group "a"'}); }

# ---- a member that is not configured ----

$q->sql(1, q{SELECT mgrepl.add_group('a', '} . $rig->conninfo('a', 1) . q{'); CREATE ROLE app});
wait_members('usable, usable');
ok($q->wait_sql(1, $recorded, "127.0.0.1:$port2/a2"), 'the second member is learned and recorded');
is($q->sql(1, q{SELECT DISTINCT max_connections, connections >= 0 FROM mgrepl.stat_group_members}),
	'60|t', 'the view has the connection slots');
is($q->try(1, 'SET ROLE app; TABLE mgrepl.stat_group_members')->{sqlstate}, '42501',
	'an application cannot read it');
is($q->sql(1, $ask_port), $port1, 'sessions begin at the first member');
is(advice(), '', 'there is no advice');

# ---- a drain ----

$ga->node(1)->append_conf('postgresql.conf', 'mgrepl.drain = on');
$ga->node(1)->reload;
$ga->wait_sql(1, 'SHOW mgrepl.drain', 'on');
is($q->sql(1, $ask_port), $port2, 'a session uses the learned member during a drain');
wait_members('not ready, usable');
like(advice(), qr/has 1 of 2 members usable; not 127\.0\.0\.1:$port1 \(not ready\)/,
	'the advice counts the members');
is_deeply([ map { metric($_) } qw(members members_usable) ], [ 2, 1 ], 'so do the metrics');

# ---- no configured member is left ----

$ga->node(1)->stop;
$q->node(1)->stop;
$q->start_node(1);
$q->wait_synced(1);
is($q->sql(1, $ask_port), $port2, 'the learned member is used after a restart of the query node');
wait_members('unreachable, usable');
like(advice(), qr/is outdated: it lacks 127\.0\.0\.1:$port2/, 'the advice names it');

# ---- a new password ----

$q->wait_sql(1, 'SELECT reachable FROM mgrepl.stat_groups');
$ga->sql(2, "ALTER ROLE $MgGroups::role PASSWORD 'new-secret'");
wait_members('unreachable, login fails');
is(metric('reachable'), 0, 'a group that refuses new sessions is not reachable');
like(advice(), qr/the login to .* fails at .*password authentication failed/, '... with the reason');
$q->sql(1, q{SELECT mgrepl.alter_group('a', '} .
	  ($rig->conninfo('a', 2) =~ s/password=\S+/password=new-secret/r) . q{')});
is($q->sql(1, $ask_port), $port2, 'alter_group() takes effect at once');
wait_members('usable');
is($q->sql(1, $recorded) . advice(), '', '... and discards the learned members');

# ---- another cluster at a learned address ----

$gb->sql(1, "ALTER ROLE $MgGroups::role PASSWORD 'new-secret'");
$ga->node(2)->stop;
$q->sql(1, q{ALTER SERVER a OPTIONS (ADD members '127.0.0.1:} . $gb->node(1)->port . q{/a3')});
is($q->try(1, $ask_port)->{sqlstate}, '08001', 'a session does not use another cluster');
ok(wait_members('unreachable, foreign'), '... and the view shows why');

done_testing();
