# Sessions that hear no cancel, because their client stops in the middle of a
# COPY, or takes nothing of a result any more, hold a row that a transaction of the
# cluster changes: all of them are ended together, and soon.  A node that cannot commit
# for longer says why.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect_outage();

# Appliers end only optimistic sessions for a row; writers wait for transparent ones.
my $c = MgCluster->new(mode => 'optimistic',
	nodes => 2, conf => "log_timezone = 'GMT'\n", setup => q{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0);
CREATE TABLE sink (id int PRIMARY KEY);
INSERT INTO t VALUES (1), (2), (3), (4);
});
my $dir = $PostgreSQL::Test::Utils::tmp_check;

# A client of node 2 that sends this, and then neither more nor an end.
sub stalled_client
{
	my ($name, $sql) = @_;
	my $connection = $c->node(2)->connstr('postgres');
	open my $pipe, '|-', "exec psql -X -q -v VERBOSITY=verbose -d '$connection' >'$dir/$name' 2>&1" or die "psql: $!";
	$pipe->autoflush(1);
	print $pipe $sql;
	return $pipe;
}

# Clients that hold this row and read nothing of a result.  After so many rows of it the query takes long.
sub deaf_clients
{
	my ($clients, $row, $rows) = @_;
	my $connection = $c->node(2)->connstr('postgres');
	my $sql = "COPY (SELECT rpad(g::text, 1000) FROM pg_advisory_lock_shared(1) AS w, generate_series(1, $rows + 1) AS g,"
	  . " LATERAL pg_sleep(CASE WHEN g > $rows THEN 3600 ELSE 0 END) AS s) TO STDOUT";
	my $gate = $c->session(2);
	my @clients;

	# They stand still before they are sent anything, so that each has the same room.
	$gate->run('SELECT pg_advisory_lock(1)');
	for (1 .. $clients)
	{
		my $pid = open my $pipe, '-|', "exec psql -X -q -d '$connection' -c BEGIN -c 'SELECT n FROM t WHERE id = $row FOR SHARE' -c '$sql' 2>/dev/null"
		  or die "psql: $!";
		push @clients, [ $pipe, $pid ];
	}
	wait_for_copies('advisory', $clients);
	kill 'STOP', map { $_->[1] } @clients;
	$gate->quit;
	return @clients;
}

sub wait_for_copies
{
	my ($event, $clients) = @_;
	return $c->wait_sql(2, "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'COPY%' AND wait_event = '$event'", $clients);
}

sub end_clients
{
	kill 'KILL', map { $_->[1] } @_;
	close $_->[0] for @_;
	return $c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'COPY%'}, 0);
}

my $n = 8;

# Another node changes the row that all of them hold.
sub are_ended_together
{
	my ($what, $row) = @_;
	my $at = -s $c->node(2)->logfile;

	ok($c->try(1, "UPDATE t SET n = 1 WHERE id = $row")->{ok}, "$what: another node changes the row that they hold");
	$c->wait_sql(2, "SELECT n FROM t WHERE id = $row", 1);
	my $log = PostgreSQL::Test::Utils::slurp_file($c->node(2)->logfile, $at);
	my @ended = $log =~ /:(\d\d\.\d+) GMT \[.*bfabort: terminating process/g;
	my %pid = map { $_ => 1 } $log =~ /bfabort: terminating process (\d+)/g;
	is(scalar keys %pid, $n, "$what: each of them is ended");

	# One after the other they would take more than a second each.
	my $between = @ended ? $ended[-1] - $ended[0] : 60;
	$between += 60 if $between < 0;
	cmp_ok($between, '<', $n - 1, "$what: they are ended together: the last $between s after the first");
	return;
}

my @client = map { stalled_client("client$_", "BEGIN;\nSELECT n FROM t WHERE id = 1 FOR SHARE;\nCOPY sink FROM STDIN;\n$_\n") } 1 .. $n;
wait_for_copies('ClientRead', $n);
are_ended_together('clients that stop sending', 1);
close $_ for @client;
for my $i (1 .. $n)
{
	like(PostgreSQL::Test::Utils::slurp_file("$dir/client$i"), qr/FATAL: +40001: could not serialize access.*(?:another node|cluster)/s, "client $i is told why");
}
is($c->sql(2, 'SELECT count(*) FROM sink'), 0, 'nothing of theirs is left');

my @deaf = deaf_clients($n, 3, 1_000_000);
wait_for_copies('ClientWrite', $n);
my $room = $c->sql(2, 'SELECT min(tuples_processed) FROM pg_stat_progress_copy');
are_ended_together('clients that stop reading', 3);
end_clients(@deaf);

# One that hears the cancel has no room for the error: it rolls back before it tells.
@deaf = deaf_clients(1, 4, $room);
wait_for_copies('PgSleep', 1);
ok($c->try(1, 'UPDATE t SET n = 1 WHERE id = 4')->{ok}, "a client with room for $room rows: another node changes the row that it holds");
$c->wait_sql(2, 'SELECT n FROM t WHERE id = 4', 1);
wait_for_copies('ClientWrite', 1);
pass('it is rolled back before it has heard of that');
end_clients(@deaf);

# ---- one that does not hear even that ----
my $stopped = $c->session(2);
my $pid = $stopped->run('SELECT pg_backend_pid()')->{out};
$stopped->run("BEGIN;\nSELECT n FROM t WHERE id = 2 FOR SHARE");
my $importer = stalled_client('importer', "BEGIN;\nSELECT n FROM t WHERE id = 2 FOR SHARE;\nCOPY sink FROM PROGRAM 'tail -f /dev/null';\n");
$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_progress_copy WHERE type = 'PROGRAM'}, 1);
kill 'STOP', $pid;
ok($c->try(1, 'UPDATE t SET n = 2 WHERE id = 2')->{ok}, 'the cluster goes on');
MgCluster::wait_for('the reason', sub { $c->status(2, 'node_state_reason') =~ /has not been committed here for \d+ s: the applier with pid \d+/ });
is($c->status(2, 'node_state'), 'SYNCED', 'it is a member, and says what it waits for');
kill 'CONT', $pid;
$c->wait_sql(2, 'SELECT n FROM t WHERE id = 2', 2);
MgCluster::wait_for('the reason to go', sub { $c->status(2, 'node_state_reason') !~ /has not been committed/ });
$stopped->quit;
close $importer;
like(PostgreSQL::Test::Utils::slurp_file("$dir/importer"), qr/ERROR: +40001/, 'one that waits for a program is ended with that, and told why');

$c->same_content('at the end');
$c->log_clean('nothing unexpected in the logs', qr/terminating connection|unexpected EOF|connection to client lost|could not send data to client/);
done_testing();
