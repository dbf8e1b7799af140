# mgreplctl maintain rewrites a table on each node in turn, and blocks or fails no client.  A node
# returns to its previous state after an error or an interruption.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# gated() obeys files in the data directory of its node, but only in the session of mgreplctl.
my $c = MgCluster->new(nodes => 3, mode => 'transparent', calm => 1, fixed_leader => 1,
	conf  => $MgCluster::transfer_conf . "mgrepl.drain_grace = 300ms\nautovacuum = off\n",
	setup => <<'SQL');
CREATE ROLE app LOGIN;
CREATE FUNCTION gated(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	IF current_setting('application_name') <> 'mgreplctl' THEN
		RETURN id;
	END IF;
	WHILE (pg_stat_file('index_waits', true)).size >= 0 LOOP
		PERFORM pg_sleep(0.02);
	END LOOP;
	IF (pg_stat_file('index_fails', true)).size >= 0 THEN
		RAISE 'this index cannot be built';
	END IF;
	RETURN id;
END $$;
CREATE TABLE orders (id int PRIMARY KEY, n int, pad text);
INSERT INTO orders SELECT g, 0, CASE WHEN g > 10 THEN repeat('x', 1000) END
	FROM generate_series(1, 5000) g;
DELETE FROM orders WHERE id > 10;
CREATE INDEX orders_gated ON orders (gated(id));
GRANT ALL ON orders TO app;
SQL

my $state = q{SELECT current_setting('mgrepl.drain'), value IS NOT NULL,
	(SELECT count(node) FROM mgrepl.turn) FROM mgrepl.status WHERE name = 'desynced'};
my ($open, $out) = ('off|f|0');

sub gate { my ($i, $name) = @_; return $c->node($i)->data_dir . "/$name"; }
sub file_of { my ($i) = @_; return $c->sql($i, q{SELECT pg_relation_filenode('orders')}); }

# A current read would wait for the appliers that the command holds up.
sub peek { my ($i, $sql) = @_; return $c->sql($i, "SET mgrepl.dirty_reads = on;\n$sql"); }

sub start_maintain
{
	my (@arguments) = @_;

	$out = '';
	MgQuery::look_away($c->node($_)) for $c->all;    # a drain would wait for those sessions
	return IPC::Run::start(
		[ qw(mgreplctl maintain -d postgres -h 127.0.0.1 -p), $c->node(1)->port, @arguments ],
		'>&', \$out, IPC::Run::timeout(MgCluster::limit_s(60)));
}

sub exit_of
{
	my ($command) = @_;

	MgQuery::look_away($c->node($_)) for $c->all;
	$command->finish;
	note($out);
	return $command->full_result >> 8;
}

sub maintain { my (@arguments) = @_; return exit_of(start_maintain(@arguments)); }

sub wait_output
{
	my ($command, $pattern) = @_;
	return MgCluster::wait_for($pattern, sub { $command->pump_nb; $out =~ $pattern });
}

# Starts the command, and returns when it is stuck in the middle of its work on that node.
sub start_stuck
{
	my ($i, @arguments) = @_;

	append_to_file(gate($i, 'index_waits'), '');
	my $command = start_maintain(@arguments);
	wait_output($command, qr/"n$i": running/);
	MgCluster::wait_for('the gate',
		sub { peek($i, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) });
	return $command;
}

sub clients_advance
{
	my ($i, $name) = @_;
	my $before = $c->sql($i, 'SELECT sum(n) FROM orders');

	return ok($c->wait_sql($i, "SELECT sum(n) > $before + 10 FROM orders"), $name);
}

sub all_are_open
{
	my ($name) = @_;
	return ok(!(grep { !$c->wait_sql($_, $state, $open) } $c->all), $name);
}

# ---- refusals ----
is(maintain('DROP TABLE orders'),       2, 'another statement is refused');
is(maintain('--node=n9', 'VACUUM'),     5, 'so is an unknown node');
is(maintain('--username=app', 'VACUUM'), 5, 'and an ordinary role');

# Each client prefers another node, connects for each transaction, and never retries.
my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
append_to_file($script, "\\set id random(1, 10)\nUPDATE orders SET n = n + 1 WHERE id = :id;\n");
my (@load, @report);
for my $order ([ 1, 2, 3 ], [ 2, 3, 1 ], [ 3, 1, 2 ])
{
	my $hosts = join ',', map { $c->node($_)->host } @$order;
	my $ports = join ',', map { $c->node($_)->port } @$order;

	push @load, IPC::Run::start([ qw(pgbench -n -C -R 10 -T 3600 -f), $script,
		"host=$hosts port=$ports user=app dbname=postgres" ], '>&', \$report[@load]);
}
END { local $? = $?; $_->kill_kill for @load; }
clients_advance(1, 'the clients write');

# ---- a bloated table ----
my $size = q{SELECT pg_relation_size('orders')};
cmp_ok($c->sql($_, $size), '>', 5e6, "the table is bloated on node $_") for $c->all;
my $command = start_stuck(2, 'VACUUM FULL orders');
is(peek(2, $state), 'on|t|1', 'the node is drained and desynced, and has the turn');
clients_advance(3, 'the clients write while it rewrites the table');
ok(wait_output($command, qr/"n2": rebuilding index|"n2": building index/), 'progress is shown');
unlink gate(2, 'index_waits');
is(exit_of($command), 0, 'maintain succeeds');
like($out, qr/"n2": done.*"n3": done.*"n1": done.*maintained 3 of 3/s, '... with the leader last');
unlike($out, qr/NOTICE/, '... and without a notice');
cmp_ok($c->sql($_, $size), '<', 5e5, "the table has shrunk on node $_") for $c->all;
all_are_open('all nodes are open again');

$command = start_stuck(2, '--node=n2', 'CLUSTER orders USING orders_pkey');
clients_advance(3, 'they also write during CLUSTER, whose choice of index is replicated');
unlink gate(2, 'index_waits');
is(exit_of($command), 0, '... which succeeds');

# ---- Ctrl-C ----
my $first = $c->leader(1) == 1 ? 2 : 1;
my @files = map { file_of($_) } $c->all;
$command = start_stuck($first, 'VACUUM FULL orders');
$command->signal('INT');
is(exit_of($command), 1, 'Ctrl-C ends the command');
unlink gate($first, 'index_waits');
all_are_open('... and restores the node');
is_deeply([ map { file_of($_) } $c->all ], \@files, '... and no node has rewritten the table');

# ---- an error ----
$first = $c->leader(1) == 1 ? 2 : 1;
append_to_file(gate($first, 'index_fails'), '');
is(maintain('REINDEX TABLE orders'), 1, 'an error ends the command');
like($out, qr/this index cannot be built.*maintained 0 of 3/s, '... and is shown');
unlink gate($first, 'index_fails');
all_are_open('... and the node is restored');

$_->signal('ALRM') for @load;
my $committed = 0;
for (keys @load)
{
	ok($load[$_]->finish && $report[$_] =~ /failed transactions: 0 /, 'no transaction has failed')
	  or diag($report[$_]);
	$committed += $1 if $report[$_] =~ /actually processed: (\d+)/;
}
is($c->sql($_, 'SELECT sum(n) FROM orders'), $committed, "node $_ has all updates") for $c->all;

# ---- Ctrl-C while the node catches up ----
$c->main->sql(1, 'CREATE TABLE backlog (id int PRIMARY KEY)');
$command = start_stuck(3, '--node=n3', 'VACUUM FULL orders');
$c->main->pause_appliers(3);
$c->main->sql(1, 'INSERT INTO backlog VALUES (1)');
unlink gate(3, 'index_waits');
wait_output($command, qr/"n3": done/);
$command->signal('INT');
wait_output($command, qr/restoring its state/);
is(peek(3, 'SHOW mgrepl.drain'), 'on', 'a node that lags stays drained');
$c->resume(3);
is(exit_of($command), 1, 'the interrupted command waits for it');
all_are_open('... and then opens it');

# ---- a node that the operator has taken out ----
$c->alter_system(3, 'mgrepl.drain' => 'on');
$c->sql(3, 'SELECT mgrepl.desync(true)');
is(maintain('--node=n3', 'VACUUM FULL orders; DROP TABLE orders'), 1, 'two statements fail');
ok($c->wait_sql(3, $state, 'on|t|0'), 'a node that was drained and desynced stays so');
$c->sql(3, 'SELECT mgrepl.desync(false)');

done_testing();
