# One mark for all clusters, and a restored query cluster beside the live one.

use strict;
use warnings;

use MgGroups;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/the mark does not cover/,
	qr/this node continues without/,
	qr/the cluster lacks transactions/);

my $rig = MgGroups->new(calm => 1, conf => 'wal_keep_size = 256MB');
my $q   = $rig->query;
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
$q->sql(1, q{SELECT mgrepl.mark('it''s')});
is(MgCluster::pgbench_stop($load)->{aborted}, 0, 'writers go on beside a mark');

$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.stat_groups', 2);
like($q->main->try(1, q{SELECT mgrepl.mark('elsewhere')})->{err},
	qr/does not cover node group "a"/, 'a mark in another database warns');
$rig->group('b')->sql(1, 'REVOKE EXECUTE ON FUNCTION mgrepl.mark(text) FROM shards');
is($q->try(1, q{SELECT mgrepl.mark('partial')})->{sqlstate}, '42501', 'a mark needs all groups');
unlike(slurp_file($q->node(1)->logfile), qr/mark "partial" is at/, '... or it is not set');

sub restore
{
	my ($cluster) = @_;
	my $from      = $cluster->node(1);
	my $copy      = MgCluster->empty(name => $from->name . '_copy');
	my $node      = $copy->node($copy->add_place);
	my ($data, $address) = ($from->data_dir, $copy->address(1));

	$node->init_from_backup($from, 'base');
	MgCluster::out_of_reach($node);
	$node->append_conf('postgresql.auto.conf', "restore_command = 'cp $data/pg_wal/%f %p'
		recovery_target_name = 'it''s'\nrecovery_target_action = promote
		mgrepl.cluster_address = ''\nmgrepl.listen_address = '$address'");
	$node->set_recovery_mode;
	$node->start;
	$copy->wait_sql(1, 'SELECT pg_is_in_recovery()', 'f');
	return $copy;
}

sub bootstrap
{
	my ($copy) = @_;
	my $main = $copy->in($copy->sql(1, 'SHOW mgrepl.database'));
	$main->command(1, 'SELECT mgrepl.bootstrap(force => true)');
	$main->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED');
	return $copy;
}

# The live cluster has committed this, but the copy would roll it back.
my $gid = 'mgrepl_groups:' . $q->sql(1, 'SELECT mgrepl.commit_token()') . ':1';
$q->node(1)->stop;
$rig->group('a')->sql(1, "BEGIN; SET ROLE shards; UPDATE account SET balance = -1;
	PREPARE TRANSACTION '$gid'");

my $copy = restore($q);
my $read = 'SELECT sum(balance) + (SELECT sum(balance) FROM cash) FROM account';
like($copy->try(1, "SET mgrepl.dirty_reads = on; $read")->{sqlstate},
	qr/^(?:55000|57P03)$/, 'a copy cannot read the live groups');
bootstrap($copy);
$copy->refuses(1, $_, '55000', qr/not attached/, "nor run after its bootstrap: $_")
  for $read, q{SELECT mgrepl.group_resolve('a')}, q{SELECT mgrepl.mark('copy')};
$copy->refuses(1, q{SELECT mgrepl.attach_group('a')}, '55000', qr/was not restored/,
	'a live group is not attached');
ok($copy->try(1, q{BEGIN; SELECT mgrepl.attach_group('a', force => true); ROLLBACK})->{ok},
	'... unless that is forced');

my %copies = map { $_ => bootstrap(restore($rig->group($_))) } $rig->names;
for my $name ($rig->names)
{
	my $port     = $copies{$name}->node(1)->port;
	my $conninfo = $rig->conninfo($name) =~ s/port=\d+/port=$port/r;
	$copy->sql(1, "SELECT mgrepl.attach_group('$name', '$conninfo')");
}
$_->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 0) for values %copies;
is($copy->sql(1, $read), 0, 'the restored clusters have whole transactions');
is($rig->group('a')->sql(1, 'SELECT gid FROM pg_prepared_xacts'), $gid, 'the live group is untouched');
$_->node(1)->stop for $copy, values %copies;
$q->start_node(1);
$rig->wait_resolved;
is($rig->group('a')->sql(1, 'SELECT max(balance) FROM account'), -1, '... and its own resolver commits');

done_testing();
