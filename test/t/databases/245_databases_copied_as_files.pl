# Each kind of physical copy carries all replicated databases, and the copy applies and sends
# their writesets.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);

# The origins that record databases have no position, so max_replication_slots does not limit them.
my $c = MgCluster->new(
	nodes => 1,
	mode  => 'transparent',
	conf  => $MgCluster::transfer_conf . q{
max_replication_slots = 4
},
	setup => "\\c template1\nCREATE TABLE t (v text PRIMARY KEY)");
my $databases = 0;

sub in { my ($node, $database, $sql) = @_; return $c->sql($node, "\\c $database\n$sql"); }

sub new_database
{
	my $name = 'd' . ++$databases;
	$c->sql(1, "CREATE DATABASE $name");
	in(1, $name, "INSERT INTO t VALUES ('$name')");
	return $name;
}

sub takes_part
{
	my ($node, $what) = @_;
	my @names = map { "d$_" } 1 .. $databases;
	my $read = join "\n", map { "\\c $_\nSELECT '$_', v FROM t ORDER BY v;" } @names;

	for my $i (1, $node)
	{
		in($i, $_, "INSERT INTO t VALUES ('$what $i')") for @names[ 0, -1 ];
	}
	like($c->sql(1, $read), qr/^$names[-1]\|$what $node$/m, "$what: its writes are replicated");
	is($c->sql($node, $read), $c->sql(1, $read), "$what: it has all databases");
	return;
}

new_database() for 1, 2;

# ---- basebackup, onto a server that has other numbers for its databases ----
my $new = $c->add_lone;
$c->command($new, 'SELECT mgrepl.bootstrap()');
$c->wait_synced($new);
$c->sql($new, 'CREATE DATABASE d2');
$c->sql($new, 'SELECT mgrepl.leave()');
$c->sql($new, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
$c->wait_size(2, 1);
$c->wait_synced($new);
takes_part($new, 'basebackup');

# ---- leave and return ----
$c->sql($new, 'SELECT mgrepl.leave()');
new_database();
$c->join_node($new, 1);
takes_part($new, 'leave');

# ---- rsync.  The donor has marked one database that has committed, and one that has not. ----
$c->alter_system($new, 'mgrepl.sst_method' => 'rsync');
$c->sql($new, 'SELECT mgrepl.leave()');
my $oid = $c->sql(1, "SELECT oid FROM pg_database WHERE datname = '" . new_database() . "'");
my $data = $c->node(1)->data_dir;
my $markers = q{SELECT count(*) FROM pg_ls_dir('base') f WHERE f LIKE 'mgrepl\_new%'};
$c->wait_sql(1, $markers, 0);
$c->pause_workers(1, 'mgrepl notifier', 1);
mkdir "$data/base/999999" or BAIL_OUT("mkdir: $!");
append_to_file("$data/base/$_", '')
  for '999999/1259', map { "mgrepl_new_database.$_" } $oid, 999999;
$c->sql($new, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
MgCluster::wait_for('the copy',
	sub { slurp_file($c->node($new)->logfile) =~ /method=rsync.*restarting/s });
$c->resume(1);
$c->wait_synced($new);
$c->wait_sql($new, $markers, 0);
ok(!-e $c->node($new)->data_dir . '/base/999999',
	'files of a database that was not created are removed');
takes_part($new, 'rsync');
$c->sql($new, 'SELECT mgrepl.leave()');
$c->node($new)->stop;

# ---- a base backup that is older than a database ----
my $restored = $c->add_node(join => 0);
new_database();
$c->join_node($restored, 1);
takes_part($restored, 'backup');
$c->sql($restored, 'SELECT mgrepl.leave()');
$c->node($restored)->stop;

# ---- a standby that has replayed CREATE DATABASE ----
my $standby = $c->add_standby;
$c->node($standby)->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
$c->node($standby)->restart;
new_database();
$c->node(1)->wait_for_catchup($c->node($standby));
$c->sql($standby, 'SELECT pg_promote()');
$c->join_node($standby, 1);
takes_part($standby, 'standby');

unlike(slurp_file($c->node($_)->logfile), qr/snapshot: copying/, "node $_ needed no state transfer")
  for $restored, $standby;

done_testing();
