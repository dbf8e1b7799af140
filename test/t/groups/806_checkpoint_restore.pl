# All clusters are restored to a global checkpoint that was taken under load.

use strict;
use warnings;

use MgGroups;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/may not match the other clusters/,
	qr/this node continues without/,
	qr/the cluster lacks transactions/);

my $rig = MgGroups->new(calm => 1,
	conf => "wal_keep_size = 256MB\nmgrepl.global_checkpoint_interval = 200ms");
my $q = $rig->query;
$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	CREATE TABLE cash (balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 4);
	INSERT INTO account SELECT generate_series(1, 400), 0});
$_->node(1)->backup('base') for $rig->clusters;

my $script = PostgreSQL::Test::Utils::tempdir . '/transfer';
append_to_file($script, q{BEGIN;
	UPDATE account SET balance = balance + 1 WHERE id % 40 = :client_id;
	INSERT INTO cash VALUES (-10);
	END;});
my $load = $q->pgbench_start(1, '-T', 600, '-c', 4, '-f', $script);
$q->wait_sql(1, 'SELECT count(*) > 10 FROM cash', 't');
my ($rows, $since) = split /\|/x, $q->sql(1, 'SELECT count(*), clock_timestamp() FROM cash');
my $later = "FROM mgrepl.global_checkpoints WHERE taken > '$since'";
$q->wait_sql(1, "SELECT count(*) >= 3 $later", 't');
is(MgCluster::pgbench_stop($load)->{aborted}, 0, 'writers go on beside checkpoints');
my ($mark, $other) = split /\n/x, $q->sql(1, "SELECT name $later ORDER BY taken");
$_->node(1)->stop for $rig->clusters;

my $n_copies = 0;

sub restore
{
	my ($cluster, $target) = @_;
	my $from = $cluster->node(1);
	my $copy = MgCluster->empty(name => 'copy' . ++$n_copies . '_');
	my $node = $copy->node($copy->add_place);
	my ($data, $address) = ($from->data_dir, $copy->address(1));

	$node->init_from_backup($from, 'base');
	MgCluster::out_of_reach($node);
	$node->append_conf('postgresql.auto.conf', "restore_command = 'cp $data/pg_wal/%f %p'
		recovery_target_name = '$target'\nrecovery_target_action = promote
		mgrepl.cluster_address = ''\nmgrepl.listen_address = '$address'");
	$node->set_recovery_mode;
	$node->start;
	$copy->wait_sql(1, 'SELECT pg_is_in_recovery()', 'f');
	force_bootstrap($copy);
	return $copy;
}

sub force_bootstrap
{
	my ($copy) = @_;
	my $main = $copy->in($copy->sql(1, 'SHOW mgrepl.database'));
	$main->command(1, 'SELECT mgrepl.bootstrap(force => true)');
	$main->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED');
	return;
}

sub attach
{
	my ($name, $group) = @_;
	my $port = $group->node(1)->port;
	return "SELECT mgrepl.attach_group('$name', '"
	  . ($rig->conninfo($name) =~ s/port=\d+/port=$port/rx) . "')";
}

my $copy = restore($q, $mark);
for my $target ($other, '')
{
	my $wrong = restore($rig->group('a'), $target);
	my $place = $target ? qq{mark "$target"} : 'no mark';
	like($copy->try(1, attach('a', $wrong))->{err}, qr/55000.*\Q$mark", and the group at $place\E/sx,
		'a group that stopped elsewhere needs consent');
	$wrong->node(1)->stop;
}

my %copies = map { $_ => restore($rig->group($_), $mark) } $rig->names;
is($copy->try(1, attach($_, $copies{$_}))->{err}, '', "group $_ needs none at the same checkpoint")
  for $rig->names;
$_->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 0) for values %copies;
is($copy->sql(1, 'SELECT sum(balance) + (SELECT sum(balance) FROM cash) FROM account'),
	0, 'the total is exact');
cmp_ok($copy->sql(1, 'SELECT count(*) FROM cash'), '>=', $rows, '... with all earlier commits');
$copy->wait_sql(1, "SELECT max(name) > '$other' FROM mgrepl.global_checkpoints", 't');

# The installation is restored to the same checkpoint again, but group a is forgotten.
$copy->sql(1, 'UPDATE account SET balance = balance + 1');
my $again = restore($q, $mark);
like($again->try(1, attach('a', $copies{a}))->{err}, qr/55000.*attached\ to\ another\ copy/sx,
	'a group that was used since its recovery needs consent');
my $fresh = restore($rig->group('a'), $mark);
is($again->try(1, attach('a', $fresh))->{err}, '', '... until it is restored again');
$_->node(1)->stop for $again, $fresh;

# The earlier recovery says nothing about these branches.
for my $cluster ($copy, $copies{a})
{
	$cluster->in($cluster->sql(1, 'SHOW mgrepl.database'))->command(1, 'SELECT mgrepl.leave()');
	force_bootstrap($cluster);
}
like($copy->try(1, q{SELECT mgrepl.attach_group('a')})->{err},
	qr/query\ cluster\ stopped\ at\ no\ mark/x, 'later forced bootstraps need consent');
$_->node(1)->stop for $copy, values %copies;

done_testing();
