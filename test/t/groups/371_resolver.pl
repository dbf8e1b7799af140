# The query nodes finish the transactions that a coordinator leaves in node groups, and no others.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, query_nodes => 3);
my ($q, $ga, $gb) = $rig->clusters;
$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) i;
	SELECT mgrepl.shard_table('t', 'id', shards => 2);
	CREATE TABLE here (id serial PRIMARY KEY)});
my $values = 'SELECT min(n), max(n) FROM t';
my $gate   = $q->session(1);

# Returns a session whose update is prepared in both groups, until the gate commits.
sub prepared_on
{
	my ($node, $n) = @_;
	my $session = $q->session($node);
	$gate->run('BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
	$session->start("UPDATE t SET n = $n");
	$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt', 2);
	return $session;
}

# Of an application, another database and another cluster
my @tokens = map { $_->sql(1, 'SELECT mgrepl.enable_commit_tokens()');
	$_->sql(1, 'SELECT mgrepl.commit_token()') } $q, $q->main, $gb;
my @foreign = (shift @tokens, map { "mgrepl_groups:$_:0:0:0:0" } @tokens, 'mgc1:00');
$ga->sql(1, "SET ROLE shards; BEGIN; PREPARE TRANSACTION '$_'") for @foreign;

my $slow = prepared_on(2, 1);
$q->wait_sql(1, q{SELECT age > '1 s' FROM mgrepl.group_prepared('a')});
$q->sql($_, 'SELECT mgrepl.groups_resolve()') for $q->all;
$gate->run('COMMIT');
is($slow->finish->{err}, '', 'a slow coordinator is not disturbed');
is($ga->sql(1, 'SELECT count(*) FROM pg_prepared_xacts'), 4, 'nor are the transactions of others');
$ga->sql(1, "ROLLBACK PREPARED '$_'") for @foreign;

for my $more ('', 'NOTIFY counted;')
{
	my @counters = map { $q->session($_) } 1, 1, 2;
	$q->sql(1, 'UPDATE t SET n = 0');
	$_->start(qq{DO 'DECLARE seen int; BEGIN FOR i IN 1..10 LOOP PERFORM pg_advisory_xact_lock(1);
		SELECT min(n) INTO seen FROM t; UPDATE t SET n = seen + 1; $more COMMIT; END LOOP; END'})
	  for @counters;
	is(join('', map { $_->finish->{err} } @counters) . $q->sql(1, $values),
		'30|30', "an advisory lock covers the second phase $more");
	$_->quit for @counters;
}

my $killed = prepared_on(3, 2);
$q->kill_node(3);
$gate->run('COMMIT');
$rig->wait_resolved;
is($q->sql(1, $values), '30|30', 'a coordinator dies before its decision: rolled back');
$q->start_node(3);
$q->wait_synced(3);

my $frozen = $q->session(3);
$frozen->run('BEGIN; UPDATE t SET n = 3');
$q->pause(3);
ok($q->try(1, 'UPDATE t SET n = 4')->{ok}, 'a frozen query node loses its row locks');
$q->resume(3);
ok(!$frozen->run('COMMIT')->{ok}, '... and its transaction');
$q->wait_synced(3);

my $decided = prepared_on(2, 5);
$gb->kill_node(1);
$gate->run('COMMIT');
is($decided->finish->{err}, '', 'a group is down at the second phase');
$q->sql(1, 'SELECT mgrepl.enable_commit_tokens(1)');
$q->sql(1, 'SELECT mgrepl.commit_token()') for 1 .. 5;
is($q->try(1, 'SELECT mgrepl.groups_resolve()')->{sqlstate}, '08001', '... and stops the pruning');
$_->quit for $gate, $slow, $frozen, $decided;
$q->kill_node($q->all);
$q->start_node($_) for $q->all;
$gb->start_node(1);
$gb->wait_synced(1);
$rig->wait_resolved;
$q->wait_synced($_) for $q->all;
is($q->sql(1, $values), '5|5', 'it is committed after a restart, without any client');
ok($q->wait_sql(1, 'SELECT count(*) <= 2 FROM mgrepl_tokens.committed'), 'then tokens expire');

MgQuery::look_away($q->node($_)) for $q->all;
ok($q->main->try(1, 'ALTER DATABASE postgres RENAME TO p; ALTER DATABASE p RENAME TO postgres')
	  ->{ok}, 'the worker does not keep its database busy');
$q->wait_sql($_, 'SELECT true') for $q->all;

done_testing();
