# SERIALIZABLE READ ONLY DEFERRABLE waits for a snapshot that is safe from the writers of all nodes,
# and then cannot fail (decision 0121).
#
# Most cases play the read-only anomaly of Fekete, O'Neil and O'Neil (2004).  A withdrawal reads both
# accounts and charges a penalty, so it precedes a concurrent deposit.  A report that shows the
# deposit without the withdrawal contradicts that order.

use strict;
use warnings;

use MgCluster;
use MgDeferrable;
use Test::More;

MgLogs::expect_cancels();

my $c = MgCluster->new(nodes => 3, fixed_leader => 1, calm => 1,
	conf => "mgrepl.mode = transparent\n", setup => <<'SQL');
CREATE TABLE account (id int PRIMARY KEY, v int);
INSERT INTO account VALUES (1, 0), (2, 0);
CREATE TABLE other (id int PRIMARY KEY, v int);
INSERT INTO other VALUES (1, 0);
CREATE TABLE control (batch int PRIMARY KEY);
INSERT INTO control VALUES (1);
CREATE TABLE receipt (batch int);
SQL

my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $begin_report = "$begin READ ONLY DEFERRABLE";
my $balances = q{SELECT string_agg(v::text, ' ' ORDER BY id) FROM account};
my $withdraw = 'UPDATE account SET v = -11 WHERE id = 1';
my $change = "$begin; UPDATE account SET v = v + 1; COMMIT";

# Opens a transaction on node 1 with this statement, and commits a deposit there.
sub deposit_beside
{
	my ($session, $first) = @_;

	$c->sql(1, 'UPDATE account SET v = 0');
	$session->run("$begin; $first")->{ok} or die "could not run $first";
	$c->sql(1, "$begin; UPDATE account SET v = 20 WHERE id = 2; COMMIT");
	$c->settle;
	return;
}

sub start_report
{
	my ($node, $session) = @_;

	$session->run($begin_report);
	$session->start($balances);
	return MgDeferrable::keeps_waiting($c, $node, 'pid = ' . $session->pid, sub { $session->finished });
}

for my $case ([ transparent => 2 ], [ optimistic => 2 ], [ transparent => 1 ])
{
	my ($mode, $node) = @$case;
	local $ENV{PGOPTIONS} = "-c mgrepl.mode=$mode";
	my ($writer, $report) = map { $c->session($_) } 1, $node;

	deposit_beside($writer, $balances);
	ok(start_report($node, $report), "$mode: a report on node $node waits for a writer on node 1");
	ok($writer->run("$withdraw; COMMIT")->{ok}, 'the writer commits');
	is($report->finish->{out}, '-11 20', 'the report does not show the deposit alone');
	$c->sql(3, $change);
	$c->settle;
	is($report->run($balances)->{out}, '-11 20', 'it keeps its snapshot');
	ok($report->run('COMMIT')->{ok}, 'and commits although another node has changed its table');
	$_->quit for $writer, $report;
}

my ($writer, $report) = map { $c->session($_) } 1, 2;

# ---- writers that do no harm ----
deposit_beside($writer, 'SELECT v FROM other');
ok(start_report(2, $report), 'a report waits for a writer that has missed no change');
$writer->run("$withdraw; COMMIT");
is($report->finish->{out}, '0 20', 'and then keeps its first snapshot');
ok($report->run('NOTIFY done; COMMIT')->{ok}, 'a notification does not make it fail');

deposit_beside($writer, $balances);
start_report(2, $report);
is($c->sql(2, q{SELECT count(*) FROM pg_locks WHERE relation = 'account'::regclass}), 0,
	'a report holds no table lock while it waits for a writer');
ok($writer->run("$withdraw; ROLLBACK")->{ok}, 'the writer then rolls back');
is($report->finish->{out}, '0 20', 'which makes the snapshot safe');
$report->run('COMMIT');

for my $level ('REPEATABLE READ', 'SERIALIZABLE READ ONLY')
{
	deposit_beside($writer, "SET TRANSACTION ISOLATION LEVEL $level; $balances");
	is($report->run("$begin_report; $balances; COMMIT")->{err}, '', "no wait for $level");
	$writer->run('COMMIT');
}
$c->sql(1, q{BEGIN; UPDATE account SET v = 5 WHERE id = 1; PREPARE TRANSACTION 'p'});
is($report->run("$begin_report; $balances; COMMIT")->{err}, '', 'nor for a prepared transaction');
$c->sql(1, q{ROLLBACK PREPARED 'p'});

# ---- a writer that its node does not know yet: PREPARE takes a snapshot, but runs no query ----
for my $case ([ $balances, '40001', 'fails if it has missed the deposit' ],
	[ 'SELECT v FROM other', undef, 'commits if it has not' ])
{
	my ($read, $sqlstate, $name) = @$case;

	deposit_beside($writer, 'DEALLOCATE ALL; PREPARE p AS SELECT');
	is($report->run("$begin_report; $balances; COMMIT")->{out}, '0 20', 'a report shows the deposit');
	$writer->run("$read; $withdraw");
	is($writer->run('COMMIT')->{sqlstate}, $sqlstate, "a writer with an older snapshot $name");
}

# ---- a writer that an applier commits ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# statements run while providers are paused
	my $orphan = $c->session(1);
	my $pid = $orphan->pid;

	deposit_beside($orphan, $balances);
	$orphan->run($withdraw);
	start_report(2, $report);
	$c->pause($_, 1) for 2, 3;
	$orphan->start('COMMIT');
	$c->wait_sql(1, "SELECT waits_for <> 'the provider' FROM mgrepl.activity
		WHERE stage = 'being ordered' AND pid = $pid");
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	is($orphan->finish->{sqlstate}, '08007', 'a writer abandons its COMMIT');
	$c->resume($_) for 2, 3;
	is($report->finish->{out}, '-11 20', 'the report waits for its result');
	$report->run('COMMIT');
	$orphan->quit;
}

# ---- the limits of the wait ----
deposit_beside($writer, $balances);
start_report(2, $report);
$c->sql(2, 'SELECT pg_cancel_backend(' . $report->pid . ')');
is($report->finish->{sqlstate}, '57014', 'the wait can be canceled');
$report->run('ROLLBACK');

my $late = $report->run("$begin_report; SET LOCAL mgrepl.deferrable_timeout = 200; $balances");
is($late->{out}, '', 'after the timeout, a report gets no rows');
like($late->{err}, qr/ERROR:  55P03: .* safe on all nodes\nDETAIL:  Node "\w+"/, 'but an error');
ok($writer->run("$withdraw; COMMIT")->{ok}, 'the writer commits');
$report->run('ROLLBACK');

# ---- pg_dump, which never commits ----
{
	my ($dump, $err) = ('', '');
	my $node = $c->node(2);

	deposit_beside($writer, $balances);
	my $run = IPC::Run::start(
		[ qw(pg_dump --serializable-deferrable --data-only -t account),
			$node->connstr('postgres') . ' application_name=pg_dump' ],
		'>', \$dump, '2>', \$err);
	ok( MgDeferrable::keeps_waiting($c, 2, q{application_name = 'pg_dump'},
			sub { $run->pump_nb; !$run->pumpable }),
		'pg_dump waits');
	$writer->run("$withdraw; COMMIT");
	ok($run->finish, 'and succeeds') or diag($err);
	like($dump, qr/^1\t-11$/m, 'with the withdrawal');
}

# ---- a fast-path call reads a large object before the first query ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $file = PostgreSQL::Test::Utils::tempdir() . '/object';
	my $reader = $c->session(2);

	$c->sql(1, q{SELECT lo_from_bytea(4711, 'old')});
	deposit_beside($writer, $balances);
	$reader->run("\\lo_export 4711 $file");	# libpq runs a query before its first such call
	$reader->run($begin_report);
	$reader->start("\\lo_export 4711 $file");
	MgCluster::wait_for('the export to wait or end', sub {
		$reader->finished || $c->sql(2, q{SELECT count(*) FROM pg_stat_activity
			WHERE state = 'fastpath function call' AND wait_event_type = 'Extension'}) });
	$writer->run("$withdraw; SELECT lo_put(4711, 0, 'new'); COMMIT");
	$reader->finish;
	is(PostgreSQL::Test::Utils::slurp_file($file) . ' ' . $reader->run($balances)->{out},
		'new -11 20', 'a large object and the tables are read with the same safe snapshot');
	$reader->quit;
}

# ---- a steady stream of writers: no receipt may appear in a batch that a report saw closed ----
{
	my $dir = PostgreSQL::Test::Utils::tempdir();
	my %scripts = (
		receipt => "$begin;\nINSERT INTO receipt SELECT batch FROM control;\nCOMMIT;\n",
		close   => "$begin;\nUPDATE control SET batch = batch + 1;\nCOMMIT;\n",
		other   => "$begin;\nUPDATE other SET v = v + 1;\nCOMMIT;\n");
	my (%reported, @errors);

	PostgreSQL::Test::Utils::append_to_file("$dir/$_", $scripts{$_}) for keys %scripts;
	my @streams = (
		$c->pgbench_start(1, qw(-c 3 -T 600), -f => "$dir/receipt\@3", -f => "$dir/close"),
		$c->pgbench_start(3, qw(-c 2 -T 600), -f => "$dir/other"));
	MgCluster::wait_for('reports of 30 batches', sub {
		my $r = $report->run("$begin_report; SELECT c.batch - 1, count(r) FROM other, control c
			LEFT JOIN receipt r ON r.batch = c.batch - 1 GROUP BY 1; COMMIT");
		my ($batch, $count) = split /\|/, $r->{out};

		push @errors, $r->{err} if $r->{err} ne '';
		$reported{$batch} //= $count if defined $batch;
		return keys %reported >= 30;
	});
	cmp_ok(MgCluster::pgbench_stop($_)->{done}, '>', 0, 'writers commit meanwhile') for @streams;
	is("@errors", '', 'no report fails or reaches its timeout');
	my %final = map { $_ => $c->sql(1, "SELECT count(*) FROM receipt WHERE batch = $_") } keys %reported;
	is_deeply(\%reported, \%final, 'each report of a closed batch is complete');
}

$_->quit for $writer, $report;
done_testing();
