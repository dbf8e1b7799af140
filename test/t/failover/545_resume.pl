# Nodes that were moved or restored, or have lost their logs or keys, return without a majority.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $key = 'pgsql_tmp.mgrepl_key';
my $dir = PostgreSQL::Test::Utils::tempdir;
my @login = ('-U', $MgCluster::superuser);

MgCluster::tool('', 'keygen', '--name=n1', "$dir/key")->{exit} == 0 or BAIL_OUT('keygen failed');
my $c = MgCluster->new(nodes => 1, keys => 0, quorum => 'voters', main => 'postgres',
	conf => $MgCluster::transfer_conf, node_conf => { 1 => "mgrepl.key_file = '$dir/key'\n" },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY)');
my $rows = 0;

sub data { my ($i) = @_; return $c->node($i)->data_dir; }
sub stop { my @nodes = @_; $c->node($_)->stop for @nodes; return; }
sub start { my @nodes = @_; $c->node($_)->start for @nodes; return; }
sub insert { my ($i) = @_; $c->sql($i, 'INSERT INTO t DEFAULT VALUES'); return ++$rows; }
sub copy { my ($i) = @_; return system_or_bail('cp', '-a', data($i), data($i) . '.copy'); }

sub use_copy
{
	my ($i) = @_;
	rmtree(data($i));
	rename data($i) . '.copy', data($i) or BAIL_OUT("rename: $!");
	return;
}

sub ctl
{
	my ($i, $command) = @_;
	my $r = MgCluster::tool('', $command, '-h', '127.0.0.1', '-p', $c->node($i)->port, @login);
	return "$r->{exit} $r->{out}$r->{err}";
}

sub has_condition
{
	my ($i, $code) = @_;
	return $c->wait_sql($i,
		"SELECT count(*) FROM mgrepl.conditions WHERE is_self AND condition = '$code'", 1);
}

sub is_whole
{
	my ($name) = @_;
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.voters WHERE present', 3) for $c->all;
	insert(3);
	$c->settle;
	return is_deeply([ map { $c->sql($_, 'SELECT count(*) FROM t') } $c->all ], [ ($rows) x 3 ],
		$name);
}

for my $i (2, 3)
{
	$c->add_place;
	my $r = MgCluster::tool($c->sql(1, "SELECT mgrepl.invite('n$i')"), 'join', '--token=-', @login,
		'--pgdata=' . data($i), '--listen-address=' . $c->address($i),
		'--server-port=' . $c->node($i)->port);
	$r->{exit} == 0 or BAIL_OUT("$r->{out}$r->{err}");
	start($i);
	$c->wait_synced($i);
}
is_whole('three nodes serve');
ok(-s data(2) . "/$key" && !glob(data(2) . '.*'), 'join leaves nothing beside the data directory');
ok(!-e data(1) . "/$key", 'a key whose place the operator has chosen is not copied');

# ---- two nodes are restored, and only the third has the last row ----
stop(1);
copy(1);
insert(2);
stop(2);
copy(2);
start(2);
$c->wait_synced($_) for 2, 3;
insert(3);
stop(2, 3);
use_copy($_) for 1, 2;
start(1, 2);
has_condition(1, 'identity_lost');
like(ctl(1, 'doctor'), qr/moved, copied or restored.*no step for n1 yet: node "n3" does not answer/s,
	'doctor names the cause, and what the command waits for');
$c->refuses(1, 'SELECT mgrepl.resume()', '55000', qr/"n3" does not answer/,
	'a majority does not resume without the last voter');
start(3);
ok(has_condition(3, 'voter_lost'), 'the intact node names the cause, too');
$c->sql(1, 'SELECT mgrepl.resume()');
is_whole('one command resumes the cluster with all rows');
unlike(slurp_file($c->node($_)->logfile), qr/snapshot: needed/, "n$_ has needed no copy") for 1, 2;
my $branch = $c->status(2, 'branch');
$c->sql(2, 'SELECT mgrepl.resume()');
is($c->status(3, 'other_branch'), '', 'the old branch is forgotten');

# ---- lost logs ----
stop(1);
rmtree(data(1) . '/pgsql_tmp.mgrepl');
$c->node(1)->append_conf('postgresql.conf', "mgrepl.cluster_address = ''");
copy(1);
start(1);
$c->command(1, 'SELECT mgrepl.resume()');
is_whole('a node without its log finds the running cluster');
is($c->status(1, 'branch'), $branch, '... which no call has disturbed');

my $twin = PostgreSQL::Test::Cluster->new('twin');
rename data(1) . '.copy', $twin->data_dir or BAIL_OUT("rename: $!");
$twin->append_conf('postgresql.auto.conf', sprintf "port = %d\nmgrepl.listen_address = '%s:%d'",
	$twin->port, '127.0.0.1', PostgreSQL::Test::Cluster::get_free_port());
$twin->start;
like(($twin->psql('postgres', 'SELECT mgrepl.resume()'))[2], qr/"n1" runs at two addresses/,
	'a copy does not resume beside its original');
$twin->stop;

stop($c->all);
rmtree(data($_) . '/pgsql_tmp.mgrepl') for $c->all;
start($c->all);
has_condition($_, 'identity_lost') for $c->all;
$c->sql(3, 'SELECT mgrepl.resume()');
is_whole('the cluster resumes without any log');

# ---- lost keys ----
my $secret = slurp_file(data(2) . "/$key");
unlink data(2) . "/$key";
MgCluster::wait_for('the key file', sub { -e data(2) . "/$key" });
is(slurp_file(data(2) . "/$key"), $secret, 'a running node writes a lost key file again');
mkdir data(2) . "/$key.new";
unlink data(2) . "/$key";
ok(has_condition(2, 'key_unsaved'), '... or warns');
rmdir data(2) . "/$key.new";

my $other = 'ab' x 32;
$c->refuses(1, "SELECT mgrepl.readmit('n3', '$other')", '55006', qr/is running with another key/,
	'the key of a running member is not replaced');
$c->refuses(1, "SELECT mgrepl.readmit('n4', '$other')", '42704', qr/has no data node/,
	'readmit() admits no new node');

stop($c->all);
$c->node(1)->append_conf('postgresql.conf', "mgrepl.key_file = ''");
unlink data($_) . "/$key" for 2, 3;
start($c->all);
has_condition($_, 'key_unlisted') for $c->all;
like(ctl(2, 'doctor'), qr/run on n2: mgreplctl readmit/, 'doctor names the command for a lost key');
like(ctl($_, 'readmit'), qr/^0 /, "n$_ is readmitted") for $c->all;
is_whole('the cluster returns after the loss of all keys');
like(ctl(1, 'readmit'), qr/^0 /, 'the command can be repeated');
is($c->sql(1, 'SELECT count(*) FROM mgrepl_admission.nodes JOIN mgrepl.known_keys() USING (key)'),
	3, 'the replicated list has the new keys');

# ---- a node with the files that join wrote in release 1.5, moved away from "old" ----
stop(2);
mkdir $_ for "$dir/old", "$dir/old/global";
append_to_file("$dir/old/$_", "work_mem = 4MB\n") for qw(PG_VERSION global/pg_control more.conf);
system_or_bail('mv', data(2) . "/pgsql_tmp.mgrepl_$_", "$dir/old.$_") for qw(key peers);
$c->node(2)->append_conf('postgresql.auto.conf', "mgrepl.${_}_file = '$dir/old.$_'")
  for qw(key peers);
$c->node(2)->append_conf('postgresql.conf', "include_if_exists '$dir/old/more.conf'");
start(2);
$c->wait_synced(2);
like(ctl(1, 'doctor'), qr{^n2: .*another data directory.*old/more\.conf}m,
	'doctor reports a path into the old directory');

done_testing();
