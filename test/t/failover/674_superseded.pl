# Of two branches in contact, only the higher one accepts writes.  The lower one keeps its data,
# stays closed after restarts, and names a command that moves each of its nodes.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/this node continues without/, qr/mgrepl: snapshot:/,
	qr/the cluster lacks transactions/);

my $c = MgCluster->new(nodes => 3, conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
my $force = 'SELECT mgrepl.bootstrap(force => true)';

sub rows
{
	my ($i) = @_;
	return $c->sql($i,
		q{SET mgrepl.dirty_reads = on; SELECT string_agg(id::text, ' ' ORDER BY id) FROM t});
}

# Waits until node $i is closed, and names the command that joins one of the nodes @to.
sub wait_closed
{
	my ($i, @to) = @_;
	my %joins = map { ("SELECT mgrepl.join('gcomm://" . $c->address($_) . "')" => 1) } @to;
	my $query = qq{SELECT command FROM mgrepl.conditions
		WHERE condition = 'other_branch' AND node = 'n$i'};
	my $command;

	MgCluster::wait_for("node $i to be closed", sub { $joins{ $command = $c->sql($i, $query) } });
	return $command;
}

sub refuses_writes
{
	my ($i, $name) = @_;
	return $c->refuses($i, 'INSERT INTO t VALUES (0)', '57P03', qr/not on the running branch/,
		$name);
}

sub obey
{
	my ($i, @to) = @_;
	$c->command($i, wait_closed($i, @to));
	MgCluster::wait_for("node $i to serve", sub { $c->try($i, 'TABLE t')->{ok} });
	return;
}

# ---- node 3 is forced, and the old majority returns out of its reach ----
$c->settle;
$c->kill_node(1, 2);
$c->wait_sql(3, 'SELECT node_state FROM mgrepl.stat_node', 'NON_PRIMARY');
like($c->try(3, $force)->{err}, qr/closes the old cluster/, 'the bootstrap says what it does');
$c->wait_synced(3);
$c->sql(3, 'INSERT INTO t VALUES (30)');

# With a second member, no list of seeds has the old addresses any more.
my $fourth = $c->add_node(join => 0, from => 3);
$c->join_node($fourth, 3);
$c->node($_)->append_conf('postgresql.conf', "mgrepl.cluster_address = ''\n") for $c->all;
$c->kill_node(3, $fourth);
$c->start_node($_) for 1, 2;
$c->wait_synced($_) for 1, 2;
$c->sql(1, 'INSERT INTO t VALUES (10)');
$c->settle(1, 2);

# ---- the branches come into contact ----
my $open = $c->session(1);
$open->run('BEGIN; INSERT INTO t VALUES (11)');
$c->start_node($_) for 3, $fourth;
wait_closed($_, 3, $fourth) for 1, 2;
is($open->run('COMMIT')->{sqlstate}, '57P03', 'a transaction of the old branch cannot commit');
$open->quit;
refuses_writes($_, "node $_ is closed") for 1, 2;
ok($c->try(3, 'INSERT INTO t VALUES (31)')->{ok}, 'the new branch accepts writes');
$c->wait_sql(3, q{SELECT detail ~ 'on branch initial$' FROM mgrepl.conditions
	WHERE condition = 'two_branches' AND node = 'n3'});

# ---- they lose contact, and the old branch restarts ----
$c->kill_node($c->all);
$c->start_node($_) for 1, 2;
$c->wait_sql($_, 'SELECT node_state FROM mgrepl.stat_node', 'SYNCED') for 1, 2;
refuses_writes($_, "node $_ stays closed") for 1, 2;
is(rows(2), '1 10', '... and has its data');

# ---- node 2 runs its command ----
$c->start_node($_) for 3, $fourth;
$c->wait_synced(3);
obey(2, 3, $fourth);
is(rows(2), '1 30 31', 'the named command moves a node');
is(scalar(() = glob $c->node(2)->data_dir . '/pgsql_tmp.mgrepl_kept.*/base'),
	1, '... which keeps its old data');
ok($c->try(2, 'INSERT INTO t VALUES (32)')->{ok}, '... and accepts writes');

# ---- the operator prefers the old data after all ----
like($c->try(1, $force)->{err}, qr/closes the old cluster/, 'a closed member can be forced');
wait_closed($_, 1) for 2, 3, $fourth;
ok($c->try(1, 'INSERT INTO t VALUES (12)')->{ok}, '... and then outranks the other branch');
is(rows(1), '1 10 12', '... with its own data');

# ---- so can a member of a closed branch that has a leader ----
like($c->try(3, $force)->{err}, qr/closes the old cluster/, 'so can one that is SYNCED');
wait_closed(1, 3);
ok($c->try(3, 'INSERT INTO t VALUES (33)')->{ok}, '... which accepts writes again');
is(rows(3), '1 30 31 32 33', '... and has all commits of its branch');
$c->node($_)->stop for 1, 2;

# ---- a node that has left keeps its identity, but not its rank ----
$c->command($fourth, "SELECT mgrepl.join('gcomm://" . $c->address(3) . "')");
$c->wait_synced($fourth);
$c->wait_size(2, 3, $fourth);
$c->kill_node($fourth);
$c->wait_sql(3, 'SELECT node_state FROM mgrepl.stat_node', 'NON_PRIMARY');
$c->command(3, 'SELECT mgrepl.leave()');
$c->node(3)->restart;
like($c->try(3, $force)->{err}, qr/ranks below the old cluster/,
	'a node that has left is a copy, also after a restart');

# ---- the operator declares it the replacement ----
$c->wait_synced(3);
$c->refuses(3, 'SELECT mgrepl.bootstrap(force => false, replace => true)', '22023',
	qr/requires force/, 'replace needs force');
$c->command(3, 'SELECT mgrepl.leave()');
$c->sql(3, 'SELECT mgrepl.bootstrap(force => true, replace => true)');
$c->wait_synced(3);
is($c->sql(3, q{SELECT left(value, 4) FROM mgrepl.status WHERE name = 'branch'}),
	'8004', 'replace takes the generation after that of the original');
ok($c->try(3, 'INSERT INTO t VALUES (34)')->{ok}, '... and accepts writes');

done_testing();
