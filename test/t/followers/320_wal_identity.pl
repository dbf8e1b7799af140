# Nodes made by mgreplctl join, and rebuilt nodes, refuse the physical followers of other WAL.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/requested starting point/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my $c = MgCluster->new(nodes => 1, conf => $MgCluster::transfer_conf . "wal_keep_size = 1GB\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $incremental = $c->sql(1, 'SHOW server_version_num') >= 170_000;
$c->node(1)->append_conf('postgresql.conf', 'summarize_wal = on') if $incremental;
$c->node(1)->reload;

my $identifier = 'SELECT system_identifier FROM pg_control_system()';
my $timeline = 'SELECT timeline_id FROM pg_control_checkpoint()';

sub at
{
	my ($i) = @_;
	return ('-h', '127.0.0.1', '-p', $c->node($i)->port, '-U', $MgCluster::superuser);
}

sub outcome
{
	my @command = @_;
	my $output;
	return IPC::Run::run(\@command, '>&', \$output, IPC::Run::timeout(MgCluster::limit_s(60)))
	  ? 'accepted' : $output;
}

sub backup
{
	my ($i, $name, $base) = @_;
	return outcome('pg_basebackup', at($i), qw(-c fast -N -D), "$dir/$name",
		$base ? ('-i', "$dir/$base/backup_manifest") : ());
}

# Continues the WAL that a backup contains.
sub receive
{
	my ($i, $name) = @_;
	my $end = $c->sql($i, 'SELECT pg_current_wal_lsn()');
	$c->sql($i, 'CHECKPOINT');
	return outcome('pg_receivewal', at($i), qw(-n --no-sync -E), $end, '-D', "$dir/$name/pg_wal");
}

my $standby = $c->node($c->add_standby);
is(backup(1, 'first'), 'accepted', 'a backup of the first node');

# ---- mgreplctl join ----
my $new = $c->add_place;
my $node = $c->node($new);
my $r = MgCluster::tool(
	'', 'join', '-D', $node->data_dir, '--node-name=' . $node->name,
	"--donor=host=127.0.0.1 user=$MgCluster::superuser port=" . $c->node(1)->port,
	'--listen-address=' . $c->address($new), '--server-port=' . $node->port,
	'--set=mgrepl.key_file=' . MgKeys::key_file($node->name), '--set=hot_standby=off',
	'--set=log_min_messages=panic', '--start', '--log=' . $node->logfile, '--', '--no-sync');
$node->_update_pid(-1);
is($r->{exit}, 0, 'a node joins') or diag($r->{err});
isnt($c->sql($new, $identifier), $c->sql(1, $identifier), '... with its own system identifier');
cmp_ok($c->sql($new, $timeline), '>', 2, '... and timeline');
like(receive($new, 'first'), qr/not in this server's history/,
	'it refuses the pg_receivewal of its donor, even from before the copy');

$standby->append_conf('postgresql.conf',
	"primary_conninfo = 'host=127.0.0.1 user=$MgCluster::superuser port=" . $node->port . "'");
$standby->reload;
ok($standby->wait_for_log(qr/system identifier differs/), '... and its standby');
$standby->stop('immediate');

is(backup($new, 'second'), 'accepted', 'its own backup works');
is(receive($new, 'second'), 'accepted', '... and its own pg_receivewal');
like(receive(1, 'second'), qr/timeline/, '... which the donor refuses');
if ($incremental)
{
	like(backup($new, 'mixed', 'first'), qr/system identifier/, 'a mixed chain is refused');
	is(backup($new, 'more', 'second'), 'accepted', 'its own chain works');
}

# ---- a rebuild, from a donor that descends from this node ----
my $before = $c->sql(1, $identifier);
$c->sql(1, 'SELECT mgrepl.leave()');
$c->sql(1, "SELECT mgrepl.rebuild('gcomm://" . $c->address($new) . "')");
$c->wait_synced(1);
is($c->sql(1, $identifier), $before, 'a rebuilt node keeps its system identifier');
like(receive(1, $_), qr/not in this server's history/, "it refuses the WAL of the $_ node")
  for qw(first second);
like(backup(1, 'across', 'first'), qr/ERROR: .*timeline/, '... and its earlier chain')
  if $incremental;

$c->node(1)->backup('rebuilt');
my $follower = PostgreSQL::Test::Cluster->new('follower');
$follower->init_from_backup($c->node(1), 'rebuilt', has_streaming => 1);
$follower->append_conf('postgresql.conf', "mgrepl.listen_address = '" . $c->address(2) . "'");
$follower->start;
$c->sql($new, 'INSERT INTO t VALUES (1)');
ok($follower->poll_query_until('postgres', 'SELECT count(*) = 1 FROM t'), 'a new standby follows');
$follower->promote;
is($follower->safe_psql('postgres', 'SELECT pg_is_in_recovery()'), 'f', '... and can be promoted');

done_testing();
