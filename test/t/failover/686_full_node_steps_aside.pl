# With two nodes and an arbitrator, a node with a full disk steps aside if the other has ample
# space, and returns by itself.

use strict;
use warnings;

use IPC::Run;
use MgNetns;
use MgArbitrator;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $mb = 1024 * 1024;
my $c = MgCluster->new(nodes => 2, main => 'postgres',
	conf => "mgrepl.disk_reserve = 100MB\nmgrepl.leave_delay = 10ms\n",
	setup => 'CREATE TABLE t (id serial PRIMARY KEY); CREATE TABLE small (); CREATE TABLE big ()');
my $arbitrator = MgArbitrator->new('arb', cluster_name => 'test',
	cluster_address => 'gcomm://' . join ',', map { $c->address($_) } $c->all);
my $listed = q{SELECT string_agg(concat_ws(':', node, condition), ' ' ORDER BY node, condition)
	FROM mgrepl.conditions};
my $insert = 'INSERT INTO t DEFAULT VALUES';
my $acknowledged = 0;

sub dir { my ($i) = @_; return $c->node($i)->data_dir; }

sub append_zeros
{
	my ($path, $megabytes) = @_;
	open my $file, '>>', $path or die "$path: $!";
	syswrite $file, "\0" x $mb or die "$path: $!" for 1 .. $megabytes;
	close $file or die "$path: $!";
	return;
}

# Another program leaves so many megabytes.  The node can hold 32 more in its unnamed file.
sub leave_free
{
	my ($i, $megabytes) = @_;
	IPC::Run::run([ qw(df -m --output=avail), dir($i) ], '>', \my $free) or die 'df';
	return append_zeros(dir($i) . '/filler', ($free =~ /(\d+)/)[0] - $megabytes);
}

sub fill { my ($i) = @_; return leave_free($i, 60); }
sub free { my ($i) = @_; unlink dir($i) . '/filler' or die "filler: $!"; return; }

sub inserts
{
	my ($i, $name) = @_;
	MgCluster::wait_for($name, sub { $c->try($i, $insert)->{ok} });
	$acknowledged++;
	return pass($name);
}

sub wait_aside
{
	my ($i) = @_;
	return $c->wait_sql($i, $listed, "n$i:stepped_aside");
}

# Waits until the log of the node has the text so many times.
sub logs
{
	my ($i, $text, $times) = @_;
	my $count = sub { scalar(() = slurp_file($c->node($i)->logfile) =~ /\Q$text/g) };
	return ok(MgCluster::wait_for($text, sub { $count->() >= ($times // 1) }), "n$i: $text");
}

$arbitrator->start;
$c->wait_size(3);
$arbitrator->wait_state('SYNCED');
for my $i ($c->all)
{
	my $big = $c->sql($i, q{SELECT pg_relation_filepath('big')});

	$c->node($i)->stop;
	rename dir($i), dir($i) . '.old' or die "rename: $!";
	mkdir dir($i) or die "mkdir: $!";
	MgNetns::mount_disk(dir($i), 500);
	system_or_bail('cp', '-a', dir($i) . '.old/.', dir($i));
	append_zeros(dir($i) . "/$big", 100);
	$c->start_node($i);
	$c->wait_synced($i);
	$c->wait_size(3);
}

# ---- both disks fill ----
leave_free(2, 105);
fill(1);
logs(1, 'stays in the cluster because the members with ample disk space are no majority');
fill(2);
logs(2, 'stays in the cluster because the members with ample disk space are no majority');
for my $i ($c->all)
{
	$c->refuses($i, $insert, '53100', qr/not enough disk space/, "n$i refuses new rows");
	is($c->sql($i, 'SELECT count(*) FROM t'), 0, 'but serves reads');
}
ok($c->try(1, 'DROP TABLE small')->{ok}, 'DROP works');

# ---- one has ample space ----
free(2);
wait_aside(1);
inserts(2, 'n2 takes rows once n1 has stepped aside');
$c->refuses(1, 'TABLE t', '57P03', qr/stepped aside/, 'n1 serves no stale rows');
like($c->sql(1, 'SELECT detail FROM mgrepl.conditions'), qr/needs \d+ MB more/,
	'and says what it lacks');
ok($c->wait_sql(2, q{SELECT detail FROM mgrepl.conditions WHERE condition = 'single_copy'},
		'node "n1" has stepped aside with a full disk'), 'n2 reports commits on one disk');
is($c->sql(2, 'SELECT sum(weight) FROM mgrepl.voters'), 3, 'n1 keeps its vote');
ok($c->wait_sql(2, 'SELECT node IS NULL FROM mgrepl.turn', 't'), 'but not the turn');
$c->refuses(1, 'SELECT mgrepl.bootstrap(force => true)', '55000', qr/has stepped aside/,
	'n1 cannot be forced beside a cluster that serves');
inserts(2, 'n2 stays open');
free(1);
logs(1, 'returns to the cluster because it has disk space again');
$c->wait_synced(1);
ok($c->wait_sql($_, 'SELECT count(*) FROM mgrepl.conditions', 0), "n$_ has no condition")
  for $c->all;

# ---- a DROP on the other node ----
fill(2);
wait_aside(2);
inserts(1, 'n1 takes rows once n2 has stepped aside');
$c->wait_sql(2, q{SELECT detail ~ 'n1' FROM mgrepl.conditions}, 't');
$c->sql(1, 'DROP TABLE big');
logs(2, 'returns to the cluster because another member has freed disk space');
$c->wait_synced(2);
inserts(2, 'the DROP has freed its disk, too');

# ---- the arbitrator fails ----
# The applier frees the table's blocks after its commit, so the disk can need filling again.
MgCluster::wait_for('n2 is short of space',
	sub { $c->sql(2, $listed) =~ /n2:/ or do { fill(2); 0 } });
wait_aside(2);
$c->pause_appliers(2);
inserts(1, 'n1 is alone again');
$arbitrator->kill9;
logs(2, 'returns to the cluster because the other members have no majority without it');
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.members WHERE role = 'data'}, 2);
$c->wait_synced(1);
is($c->sql(1, 'SELECT count(*) FROM t'), $acknowledged, 'n1 serves reads with the vote of n2');

# ---- a member that has not caught up ----
isnt($c->status(2, 'node_state'), 'SYNCED', 'n2 cannot catch up');
$arbitrator->start;
logs(2, 'steps aside because its disk is full', 3);
wait_aside(2);
inserts(1, 'it steps aside all the same');
$c->resume(2);

# ---- the operator does not wait ----
truncate dir(2) . '/filler', (-s dir(2) . '/filler') - 30 * $mb or die "filler: $!";
$c->sql(2, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')");
logs(2, 'returns to the cluster because a session has given a command');
$c->wait_synced(2);

is($c->sql($_, 'SELECT count(*) FROM t'), $acknowledged, "n$_ has every row") for $c->all;
$c->same_content('the nodes are equal');
$arbitrator->stop;
done_testing();
