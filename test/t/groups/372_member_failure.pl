# Sessions of a query node leave a group's member that is killed, drained or frozen.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => [ 3, 1 ], group => { conf => 'mgrepl.drain_grace = 0' });
my ($q, $ga) = $rig->clusters;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 2)});
my ($client, $gate) = map { $q->session(1) } 1, 2;
my $add    = 'UPDATE t SET n = n + 1';
my $values = 'SELECT min(n), max(n) FROM t';

sub member_in_use
{
	my $port = $client->run(q{SELECT r[1] FROM mgrepl.group_query('a', 'SHOW port', false) r});
	return (grep { $ga->node($_)->port eq $port->{out} } $ga->all)[0];
}

my $member = member_in_use();
$gate->run('BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
$client->start($add);
$q->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'}, 1);
$ga->kill_node($member);
$gate->run('COMMIT');
ok($client->finish->{ok}, 'the member that has prepared is killed');
ok($q->wait_sql(1, $values, '1|1'), '... and another one commits');
$ga->start_node($member);
$ga->wait_synced($member);

$member = member_in_use();
my $port = $ga->node($member)->port;
$client->start(qq{DO \$do\$ BEGIN PERFORM mgrepl.group_query('a',
	\$\$SELECT pg_sleep(3600) WHERE current_setting('port') = '$port'\$\$, false);
	EXCEPTION WHEN OTHERS THEN END \$do\$});
$ga->wait_sql($member, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
$ga->kill_node($member);
is($client->finish->{sqlstate}, '08006', 'a statement that may have caused a crash is not repeated, and no handler hides that');
$ga->start_node($member);
$ga->wait_synced($member);

$member = member_in_use();
$ga->node($member)->append_conf('postgresql.conf', 'mgrepl.drain = close');
$ga->node($member)->reload;
MgCluster::wait_for('the drain',
	sub { (member_in_use() // die "a statement has failed\n") != $member });
is($client->run($add)->{err}, '', 'a session leaves a drained member without an error');
$ga->node($member)->append_conf('postgresql.conf', 'mgrepl.drain = off');
$ga->node($member)->reload;
$ga->wait_sql($member, 'SHOW mgrepl.drain', 'off');

$member = member_in_use();
$client->run("BEGIN; $add");
$ga->pause($member);
is($client->run("$add; ROLLBACK")->{sqlstate}, '08006', 'a frozen member fails its transactions');
is($client->run($add)->{err}, '', '... and the next one uses another member');
$ga->resume($member);
$ga->wait_synced($member);
$rig->wait_resolved;
is($q->sql(1, $values), '3|3', 'each acknowledged update was applied once');

$_->quit for $client, $gate;
done_testing();
