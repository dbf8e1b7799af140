# Settings and files as people type them give the result of the clean form, or a message that names
# the setting and the cause.

use strict;
use warnings;

use Encode qw(encode);
use MgNetns;
use MgArbitrator;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/options in .*cluster.address have no effect/,
	qr/could not resolve host name/,
	qr/is not valid UTF-8/,
	qr/node_address is not set/,
	qr/could not join:/);

# In this network, the default port is free and no name server can be reached.
plan skip_all => MgNetns::reason() if MgNetns::reason();

my $bom = "\xEF\xBB\xBF";
my $dir = PostgreSQL::Test::Utils::tempdir;

# The test writes the key files itself.
my $c = MgCluster->lone_server(keys => 0, conf => $MgCluster::transfer_conf);
my $node = $c->node(1);
my $clean = slurp_file($node->data_dir . '/postgresql.conf');

sub file
{
	my ($path, $text) = @_;
	unlink $path;
	append_to_file($path, $text);
	chmod 0600, $path;
	return $path;
}

# Restarts the server with these settings, and returns what it has logged.
sub restart_with
{
	my (%settings) = @_;
	$node->stop('fast', fail_ok => 1);
	file($node->data_dir . '/postgresql.conf',
		$clean . join('', map { "mgrepl.$_ = '$settings{$_}'\n" } sort keys %settings));
	my $at = -s $node->logfile;
	$node->start(fail_ok => 1);
	return slurp_file($node->logfile, $at);
}

# ---- values that mean the same as the clean form ----
my $ab = 'gcomm://a:5701,b:5701';
for my $case (
	(   map { [ cluster_address => $_, $ab ] } 'gcomm://a:5701, b:5701', 'gcomm://a:5701;b:5701',
		'gcomm://a:5701 b:5701', 'gcomm://a:5701,gcomm://b:5701', 'GCOMM://a:5701,b:5701',
		" $ab ", 'gcomm://a,b', "$ab,", 'a:5701,b:5701', "$ab?pc.wait_prim=no"),
	[ cluster_address => 'localhost, [::1]:5702, [::1]', 'gcomm://localhost:5701,[::1]:5702,[::1]:5701' ],
	[ sst_method => 'RSYNC', 'rsync' ])
{
	my ($name, $typed, $value) = @$case;
	my $other = $name eq 'sst_method' ? 'dump' : 'gcomm://other:1';
	for my $step ([ $other, $other ], [ $typed, $value ])
	{
		$c->sql(1, "ALTER SYSTEM SET mgrepl.$name = '$step->[0]'; SELECT pg_reload_conf()");
		$c->wait_sql(1, "SHOW mgrepl.$name", $step->[1]);
	}
	is($c->sql(1, "SHOW mgrepl.$name"), $value, "$name = '$typed'");
}
$c->sql(1, 'ALTER SYSTEM RESET ALL');

# ---- values that are refused ----
for my $case (
	[ cluster_address => 'gcomm://::1:5701', qr/IPv6 address must be in brackets/ ],
	[ cluster_address => 'http://a:5701', qr{can begin only with "gcomm://"} ],
	[ cluster_address => 'gcomm://a: 5701', qr/the port is missing/ ],
	[ listen_address => '5701', qr/the host is missing/ ],
	[ sql_address => 'a', qr/the port is missing/ ])
{
	my ($name, $typed, $cause) = @$case;
	like($c->try(1, "ALTER SYSTEM SET mgrepl.$name = '$typed'")->{err},
		qr/"mgrepl\.$name".*$cause/s, "$name = '$typed'");
}
like(MgCluster::tool('', 'keygen', "--name=k\xF6ln", "$dir/key")->{err},
	qr/--name is not valid UTF-8/, 'mgreplctl refuses a name in Latin-1');

# ---- Galera's options are ignored, with a warning ----
is(scalar(() = slurp_file($node->logfile) =~ /WARNING.*have no effect/g), 2,
	'ALTER SYSTEM and the reload have each logged one warning');
like($c->try(1, "ALTER SYSTEM SET mgrepl.cluster_address = '$ab?pc.weight=2&x=1'; ALTER SYSTEM RESET ALL")->{err},
	qr/WARNING.*Set mgrepl\.weight instead of "pc\.weight"\. Remove "x"/s, 'it names the matching settings');
like($c->try(1, "SELECT mgrepl.join('$ab?gcache.size=1G')")->{err},
	qr/WARNING.*Set mgrepl\.gcache_size instead.*ERROR.*could not resolve/s, 'mgrepl.join() goes on to the addresses');

# ---- at server start ----
like(restart_with(node_address => '::1:5701'),
	qr/FATAL.*"mgrepl\.node_address".*must be in brackets/s, 'a fatal error names the setting');

my $log = restart_with(
	cluster_address => ' GCOMM://a, b?evs.suspect_timeout=PT5S',
	listen_address => '0.0.0.0',
	key_file => 'NONE',
	node_name => "k\xF6ln",
	cluster_name => "gr\xFCn");
is( $c->sql(1, join ';', map { "SHOW mgrepl.$_" } qw(cluster_address listen_address key_file node_name)),
	"$ab\n0.0.0.0:5701\nnone\nk\xC3\xB6ln", 'what started with earlier releases still starts');
like($log, qr/WARNING.*$_/, "... with a warning: $_")
  for 'options in a cluster address.*\n.*Set mgrepl.suspect_timeout instead',
  'mgrepl.node_name is not valid UTF-8', 'mgrepl.cluster_name is not valid UTF-8',
  'mgrepl.listen_address is "0.0.0.0:5701", and mgrepl.node_address is not set';
like($c->try(1, 'SELECT mgrepl.join()')->{err},
	qr/mgrepl\.node_address is not set/, 'such a node cannot join');
like($c->try(1, 'SELECT mgrepl.bootstrap()')->{err},
	qr/mgrepl\.cluster_name is not valid UTF-8/, '... or name a new cluster');

# ---- key files ----
my $line = MgCluster::tool('', 'keygen', '--name=first', "$dir/key")->{out};
my $secret = slurp_file("$dir/key");
file("$dir/key", $bom . $secret =~ s/\n/\r\n/gr =~ s/^secret /  secret\t/mr);
is(MgCluster::tool('', 'keygen', '--name=first', "$dir/key")->{out},
	$line, 'a key file with a byte order mark, indentation and CRLF');
like(MgCluster::tool('', 'keygen', file("$dir/wide", encode('UTF-16', $secret)))->{err},
	qr/wide.*UTF-16/, 'a key file in UTF-16');
like(MgCluster::tool('', 'keygen', file("$dir/cr", $secret =~ s/\n/\r/gr))->{err},
	qr/cr.*carriage return/, 'a key file without line feeds');

my $other = MgCluster::tool('', 'keygen', '--name=other', "$dir/other")->{out};
restart_with(
	node_name => 'first',
	key_file => "$dir/key",
	peers_file => file("$dir/peers", "$bom$line $other" =~ s/\n/\r\n/gr =~ s/ node /\tnode  /r));
$c->main->command(1, 'SELECT mgrepl.bootstrap()');
$c->wait_synced(1);
is($c->sql(1, 'SELECT line FROM mgrepl.keys ORDER BY name') . "\n", $line . $other, 'a peers file');

# ---- tokens ----
my $token = $c->main->sql(1, q{SELECT mgrepl.invite('second')});
my @keygen = ('keygen', '--token=-', "$dir/second");
my %forms = (
	'a byte order mark and CRLF' => "$bom$token\r\n",
	'quotes' => qq{"$token"\n},
	"psql's table" => "  invite\n----------\n $token\n(1 row)\n");
like(MgCluster::tool($forms{$_}, @keygen)->{out}, qr/ node first$/m, "a token with $_")
  for sort keys %forms;
like(MgCluster::tool(encode('UTF-16', $token), @keygen)->{err}, qr/UTF-16/, 'a token in UTF-16');

# ---- a second server ----
my $new = MgCluster->lone_server(name => 'New', keys => 0, conf => $MgCluster::transfer_conf);
like($new->try(1, q{SELECT mgrepl.join('no-such-host.invalid')})->{err},
	qr/could not resolve host name "no-such-host\.invalid"/, 'a host name that does not resolve');
$token = $c->main->sql(1, q{SELECT mgrepl.invite('new1')});
like($new->try(1, "SELECT mgrepl.join('$token')" =~ s{/main}{/Main}r)->{err},
	qr/database "Main", but mgrepl\.database is "main"/, 'the case of a database name');
like($new->try(1, "SELECT mgrepl.join(' $token\r\n')")->{err},
	qr/named "new1", but this node is named "New1".*mgrepl\.node_name/s,
	'a token with white space is accepted, and the case of the node name is reported');

# ---- the arbitrator ----
my $arbitrator = MgArbitrator->new('voter');
my @files = ("$dir/voter.key", "$dir/voter.peers");
file($files[1],
	MgCluster::tool($c->main->sql(1, q{SELECT mgrepl.invite('voter', arbitrator => true)}),
		'keygen', '--token=-', $files[0])->{out});
my $options = slurp_file($arbitrator->config) =~ s/^#.*\n//r
  . "key_file = $files[0]\npeers_file = $files[1]\nLOG_LEVEL = INFO\n"
  . 'cluster_address = GCOMM://' . $c->address(1) . " , 127.0.0.1?pc.weight=1\n";

file($arbitrator->config, encode('UTF-16', $options));
like($arbitrator->run('--config=' . $arbitrator->config)->{err}, qr/UTF-16/, 'its file in UTF-16');
file($arbitrator->config, "${bom}cluster_name =\xC2\xA0TEST\n$options" =~ s/\n/\r\n/gr);
$arbitrator->start;
MgCluster::wait_for('the refusal', sub { $arbitrator->log =~ /could not join: .*cluster/ });
like($arbitrator->log, qr/this is cluster "test", not "TEST"/,
	'it reads a typed file, reaches the cluster, and reports the case of its name');
like($arbitrator->log, qr/cluster_address have no effect\. Set weight instead/, '... and the options');
$arbitrator->stop;

done_testing();
