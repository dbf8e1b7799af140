# A query node that cannot reach a coordinator leaves its transactions alone while the leader can.

use strict;
use warnings;

use MgNetns;
use MgGroups;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 5);
my $rig = MgGroups->new(groups => 0, query_nodes => 3, calm => 1, query => { net => $net });
my $q   = $rig->query;
$rig->start_group('a', net => $net->after(3));
$rig->start_group('b', net => $net->after(4));
$rig->add_group($_) for $rig->names;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 2)});

my ($leader) = $q->sql(1, 'SELECT name FROM mgrepl.members WHERE is_leader') =~ /(\d)/;
my ($origin, $other) = grep { $_ != $leader } $q->all;
my ($gate, $client) = map { $q->session($_) } $leader, $origin;
$gate->run('BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
$client->start('UPDATE t SET n = 1');
$q->wait_sql($leader, 'SELECT count(*) FROM mgrepl.in_doubt', 2);

$net->cut([ $origin, $other ]);
$q->wait_sql($other, "SELECT silent_ms > 5000 FROM mgrepl.members WHERE name = 'q$origin'");
$q->sql($other, 'SELECT mgrepl.groups_resolve()');
$net->heal;
$gate->run('COMMIT');
is($client->finish->{err}, '', 'the transaction commits');
is($q->sql($other, 'SELECT min(n) FROM t'), 1, '... in both groups');

done_testing();
