# A DBA's day under load: a setting that needs a restart is changed node by node, a fourth
# node comes, one is restored from a backup, one is replaced by a new server.  Clients that
# name all nodes are told nothing but 40001.

use strict;
use warnings;

use File::Path qw(remove_tree);
use IPC::Run;
use MgCluster;
use MgRoaming;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, conf => $MgCluster::transfer_conf, setup => $MgRoaming::tables);
my $clients = MgRoaming->start($c);
$clients->goes_on('before');

# ---- a setting, node by node ----
for my $i (1 .. 3)
{
	$c->sql($i, 'ALTER SYSTEM SET max_connections = 80');
	$c->node($i)->stop('smart');	# who is connected may end; who comes goes to another node
	$c->node($i)->start;
	$c->wait_synced($i);
	is($c->sql($i, 'SHOW max_connections'), 80, "node $i has the new setting");
}
$c->wait_size(3);
$clients->goes_on('a rolling restart');

# ---- a fourth node ----
my $fourth = $c->add_node(from => 2);
$clients->know(1 .. 3, $fourth);
$c->wait_size(4);
$clients->goes_on('a fourth node');

# ---- a node has lost its disk, and gets a backup of another one ----
{
	my $node = $c->node(3);
	my $backup = PostgreSQL::Test::Utils::tempdir . '/backup';
	my $said = '';

	IPC::Run::run([ 'mgreplctl', 'backup', "--target=$backup", '-h', $c->node(1)->host, '-p', $c->node(1)->port, '-d', 'postgres' ], '<', '/dev/null', '>&', \$said)
	  or diag($said);
	like(slurp_file("$backup/mgrepl_backup_label"), qr/^GTID: /, 'a backup under load');
	$clients->goes_on('a backup');
	$node->stop('smart');
	remove_tree($node->data_dir);
	rename $backup, $node->data_dir or die "$backup: $!";
	$node->append_conf('postgresql.conf', MgKeys::conf($node) . 'port = ' . $node->port . "\nmgrepl.node_name = '" . $node->name . "'\n"
		  . "mgrepl.listen_address = '" . $c->address(3) . "'\nmgrepl.cluster_address = 'gcomm://" . $c->address(1) . "'\n");
	my $from = -s $node->logfile;
	$node->start;
	$c->wait_synced(3);
	$c->wait_size(4);
	unlike(slurp_file($node->logfile, $from), qr/snapshot: copying/, 'it lacks only what was written since, and takes that from a log');
	$clients->goes_on('a node that was restored');
}

# ---- a node is replaced: its machine goes, another one comes with an empty server ----
$clients->know(1, 3, $fourth);
$c->node(2)->stop('smart');
$c->wait_size(3, 1, 3, $fourth);
my $new = $c->add_lone(conf => "max_connections = 80\n");
$c->join_by_snapshot($new, 1);
my @members = (1, 3, $fourth, $new);
$clients->know(@members);
$c->wait_size(4, @members);
$clients->goes_on('a node that was replaced');
$clients->stop(@members);
is($c->sql($new, q{SELECT count(*) FROM mgrepl.drift}), 0, 'the new node is like the others');

done_testing();
