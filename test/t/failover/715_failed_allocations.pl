# The nth allocation fails in a session, an applier or the provider.  No server crashes, no commit
# is misreported, and the nodes stay equal.  MgLogs finds the crashes.
#
# Without MGREPL_LONG, the sweeps skip more and more values of n.  No transaction drops a file,
# because PostgreSQL itself panics if an allocation fails while it does that after the commit.

use strict;
use warnings;

use MgCluster;
use MgMemory;
use Test::More;

MgLogs::expect_outage();

my %environment = MgMemory::environment();
my $c = do {
	local @ENV{ keys %environment } = values %environment;
	MgCluster->new(nodes => 3, main => 'postgres', fixed_leader => 1,
		conf => "mgrepl.appliers = 1\nmgrepl.capture_mem = 64kB\n",
		setup => 'CREATE TABLE t (id int, n int, body text, PRIMARY KEY (id, n)); '
		  . 'CREATE TABLE read_only ()');
};
my $id = 0;
my $long = $ENV{MGREPL_LONG};

sub next_n { my ($n) = @_; return $n + 1 + ($long ? 0 : int $n / 8); }

# A transaction of 100 rows, which exceeds mgrepl.capture_mem
sub insert
{
	$id++;
	return "INSERT INTO t SELECT $id, g, repeat('x', 1000) FROM generate_series(1, 100) g";
}

sub fail_in
{
	my ($i, $title, @options) = @_;
	return MgMemory::fail(pid => ($c->processes($i))[0], title => $title, @options);
}

sub wait_condition
{
	my ($i, $count) = @_;
	return $c->wait_sql($i, qq{SELECT count(*) FROM mgrepl.conditions
		WHERE node = 'n$i' AND condition = 'out_of_memory'}, $count);
}

# Writes on node 1 until the rule has made an allocation fail.
sub write_until_failure
{
	my ($rule) = @_;

	return MgCluster::wait_for('an allocation to fail',
		sub { $c->try(1, insert(), timeout => 5); return $rule->has_failed });
}

sub wait_serving
{
	my (@nodes) = @_;

	for my $i (@nodes)
	{
		MgCluster::wait_for("node $i to accept writes", sub { $c->try($i, insert())->{ok} });
	}
	return;
}

# Returns a description of the result if it contradicts the rows of the last transaction.
sub misreport
{
	my ($result) = @_;
	my $told = $result->{ok} ? 'success' : $result->{sqlstate} // 'none';

	$c->settle;
	my $rows = $c->sql(2, "SELECT count(*) FROM t WHERE id = $id");
	return if $told eq '08007' || $told eq ($rows ? 'success' : '53200');
	return "$rows rows after $told: $result->{err}";
}

# ---- sessions ----

# Each attempt has a new session, whose allocations are the same as those of the previous one.
{
	my $emit = q{RETURNING CASE n WHEN 1 THEN pg_logical_emit_message(true, 'p', body) END};
	my ($n, $has_failed, @wrong) = (0, 1);

	while ($has_failed)
	{
		my $session = $c->session(1);
		my $rule = MgMemory::fail(pid => $session->pid, nth => $n = next_n($n));
		my $result = $session->run(insert() . " $emit");

		$has_failed = $rule->lift;
		push @wrong, map { "allocation $n: $_" } misreport($result);
		push @wrong, "allocation $n: the session is unusable" if !$session->run(insert())->{ok};
		$session->quit;
	}
	cmp_ok($n, '>', 10, 'many allocations of a session have failed');
	is(join("\n", @wrong), '', 'each failure is reported correctly');
}

# The writeset outlives a failure in a subtransaction, and then grows further.
{
	my $session = $c->session(1);
	my $many = q{INSERT INTO t SELECT 0, generate_series(1, 5000)};
	my ($n, $has_failed, @wrong) = (0, 1);

	# Row locks would allocate memory for each row.
	$session->run("SET mgrepl.mode = optimistic; BEGIN; $many; ROLLBACK");
	while ($has_failed && $n < 30)
	{
		$session->run('BEGIN; ' . insert() . '; SAVEPOINT s');

		my $rule = MgMemory::fail(pid => $session->pid, nth => ++$n);
		$session->run($many);
		$has_failed = $rule->lift;
		push @wrong, $session->run("ROLLBACK TO s; $many; ROLLBACK")->{err} || ();
	}
	is(join("\n", @wrong), '', 'a transaction continues after a failure in a subtransaction');
	$session->quit;
}

# The transaction has passed, and must release a lock for an earlier one.  An applier commits it.
{
	my $session = $c->session(1);
	my $replays = $c->status(1, 'local_replays');
	my $delivered;

	$session->run('SET mgrepl.mode = optimistic; SET mgrepl.sync_wait = 0');
	$session->run('BEGIN; TABLE read_only; ' . insert());

	# The list of these locks, which the session keeps over its rollback, needs a block of its own.
	$session->run('SELECT count(pg_advisory_xact_lock(g)) FROM generate_series(1, 500) g');
	$c->pause_appliers(1);
	$c->unconfirmed(2, 'TRUNCATE read_only');
	$delivered = $c->status(2, 'delivered');
	$c->wait_sql(1,
		"SELECT value::bigint >= $delivered FROM mgrepl.status WHERE name = 'delivered'");
	$session->start('COMMIT');
	$c->wait_sql(2, "SELECT count(*) FROM t WHERE id = $id", 100);

	my $rule = MgMemory::fail(pid => $session->pid);
	$c->resume(1);
	my $result = $session->finish;
	ok($rule->lift, 'an allocation fails after certification');
	is($result->{sqlstate}, '08007', 'the client is not told that the transaction has failed');
	like($result->{err}, qr/is committed by the cluster.*out of memory/s, 'it learns the cause');
	is($c->status(1, 'local_replays'), $replays + 1, 'an applier commits the transaction');
	$session->quit;
}

# The server log gets the statement with the error, and needs memory for a long one.
{
	my $session = $c->session(1);
	my $delivered;

	$session->run('SET mgrepl.mode = optimistic; SET mgrepl.sync_wait = 0; BEGIN; ' . insert());
	$c->pause_appliers(1);
	$c->unconfirmed(2, 'INSERT INTO t VALUES (-1, 0)');
	$delivered = $c->status(2, 'delivered');
	$session->start('COMMIT /* ' . 'x' x 50_000 . ' */');
	$c->wait_sql(2, "SELECT count(*) FROM t WHERE id = $id", 100);
	$c->wait_sql(1,
		"SELECT value::bigint > $delivered FROM mgrepl.status WHERE name = 'delivered'");

	my $rule = MgMemory::fail(pid => $session->pid, lasting => 1);
	kill 'INT', $session->pid;
	my $result = $session->finish;
	ok($rule->lift, 'an allocation fails while the outcome is logged');
	is($result->{sqlstate}, '08007', 'that error does not replace the outcome');
	$c->resume(1);

	$rule = MgMemory::fail(pid => $session->pid);
	$result = $session->run(q{SELECT length(repeat('x', 10000000))});
	$rule->lift;
	is($result->{sqlstate}, '53200', 'the next statement gets its own error');
	$session->quit;
}
is($c->sql(1, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'out_of_memory'}),
	0, 'the errors of sessions raise no condition');

# ---- appliers ----

# Each writeset has a new table, so that the applier has something to cache.
{
	my ($n, $has_failed) = (0, 1);

	while ($has_failed)
	{
		my $rule = fail_in(3, 'mgrepl applier', nth => $n = next_n($n));

		$c->unconfirmed(1,
			"BEGIN; CREATE TABLE new_$n (LIKE t); INSERT INTO new_$n TABLE t LIMIT 100; COMMIT");
		$c->settle;
		$has_failed = $rule->lift;
	}
	cmp_ok($n, '>', 3, 'an applier retries after each failed allocation');
}

# ---- the provider ----

sub restarts_after
{
	my ($name, $starts, @options) = @_;
	my $provider = $c->provider_pid(3);
	my $rule;

	if ($starts)
	{
		kill 'TERM', $provider;
		MgCluster::has_ended($provider);
	}
	$rule = fail_in(3, 'mgrepl provider', @options);
	write_until_failure($rule);
	$rule->lift;
	return ok(eval { wait_serving(3); 1 }, "the node serves again after $name");
}

my $idle = $c->session(3);

restarts_after("the provider's allocation $_", 0, nth => $_) for $long ? 1 .. 60 : (1, 7);
restarts_after("allocation $_ of a starting provider", 1, nth => $_)
  for $long ? map { 1 + 7 * $_ } 0 .. 100 : (150);

# ZeroMQ aborts the process if it cannot allocate a buffer for arriving frames.
{
	my $provider = $c->provider_pid(3);
	my $rule = MgMemory::fail(pid => $provider, in_threads => 1, lasting => 1);

	write_until_failure($rule);
	ok(MgCluster::has_ended($provider), 'the provider exits after a failure in a thread of ZeroMQ');
	$rule->lift;
	wait_serving(3);
}

# ---- a lasting shortage on a majority ----
{
	wait_condition(3, 0);
	my $offset = -s $c->node(3)->logfile;
	my $began = time;
	my @rules = map { fail_in($_, 'mgrepl provider', lasting => 1) } 2, 3;

	write_until_failure($_) for @rules;
	ok(wait_condition($_, 1), "node $_ has the condition out_of_memory") for 2, 3;
	$c->wait_log(3, qr/(?:"mgrepl provider" \(PID \d+\) exited with exit code 1.*){3}/s, $offset);

	my $exits = () = PostgreSQL::Test::Utils::slurp_file($c->node(3)->logfile, $offset) =~
	  /"mgrepl provider" \(PID \d+\) exited/g;
	cmp_ok($exits, '<=', time - $began + 2, 'the provider starts at most once a second');
	$_->lift for @rules;
	wait_serving($c->all);
	ok(wait_condition($_, 0), "the condition clears on node $_") for 2, 3;
}

ok($idle->run('SELECT 1')->{ok}, 'an idle session has survived all failures');
$idle->quit;
$c->same_content('the nodes are equal');

done_testing();
