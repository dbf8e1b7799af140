# Which transactions are pre-applied, and that finished work is not repeated at its seqno.

use strict;
use warnings;

use MgCluster;
use MgHttp;
use PostgreSQL::Test::Utils;
use Test::More;

# gate() waits while the node's data directory has a file of that name.
my $c = MgHttp::cluster(nodes => 3, calm => 1, conf => "max_prepared_transactions = 2\n",
	setup => <<'SQL');
CREATE FUNCTION gate(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE pg_stat_file('gate', true) IS DISTINCT FROM NULL LOOP PERFORM pg_sleep(0.05); END LOOP;
	RETURN id;
END $$;
CREATE EXTENSION pg_trgm;
CREATE TABLE small (id int PRIMARY KEY, n int DEFAULT 0);
CREATE TABLE docs (id int PRIMARY KEY, body text);
-- With one index, a fast machine loads the table in less than mgrepl.preapply_min_duration.
SELECT 'CREATE INDEX ON docs USING gist (body gist_trgm_ops)' FROM generate_series(1, 10) \gexec
CREATE TABLE keyless (id int, pad char(800) DEFAULT '') WITH (fillfactor = 10);
INSERT INTO keyless SELECT generate_series(1, 3000);
CREATE TABLE marked_up (body xml);
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (1)', g)
FROM generate_series(1, 15) g \gexec
SQL

my $drafts = q{FROM pg_stat_activity WHERE backend_type = 'mgrepl applier ahead'};
my $at_gate = q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'};

sub close_gates
{
	my @nodes = @_;
	append_to_file($c->node($_)->data_dir . '/gate', '') for @nodes;
	return;
}

sub open_gates
{
	my @nodes = @_;
	return unlink map { $c->node($_)->data_dir . '/gate' } @nodes;
}

# Waits until so many transactions have been at the node's gate for long enough to count as long.
sub wait_at_gate
{
	my ($i, $n) = @_;
	return $c->wait_sql($i, "$at_gate AND xact_start < now() - interval '300 ms'", $n // 1);
}

# Starts long statements on node 1, and returns their sessions while the other gates are closed.
sub start_long
{
	my @statements = @_;
	my @sessions = map { $c->session(1) } @statements;

	$c->settle;
	close_gates($c->all);
	for my $k (keys @statements)
	{
		$sessions[$k]->run(q{SET mgrepl.confirm_timeout = '1h'});
		$sessions[$k]->start($statements[$k]);
	}
	wait_at_gate(1, scalar @statements);
	open_gates(1);
	return @sessions;
}

# Opens all gates, and returns the number of drafts that node 2 commits from then on.
sub finish_long
{
	my @sessions = @_;

	# status() would wait for the gate.  A draft is counted before its process waits again.
	$c->wait_sql(2, "SELECT count(*) $drafts AND wait_event_type IS DISTINCT FROM 'Extension'
		AND xact_start IS NULL", 0);
	my $before = $c->sql(2, 'SELECT applied_ahead FROM mgrepl.stat_apply');

	open_gates($c->all);
	is(join('', map { $_->finish->{err} } @sessions), '', 'the long work commits');
	$_->quit for @sessions;
	$c->settle;
	return $c->status(2, 'applied_ahead') - $before;
}

# ---- selection by cost ----
my $load = q{INSERT INTO docs SELECT g, md5(g::text) || md5((-g)::text) FROM generate_series};
for ([ 0, 'INSERT INTO small VALUES (1), (2)' ],
	[ 0, 'BEGIN; INSERT INTO small SELECT generate_series(3, 50); SELECT pg_sleep(0.2); COMMIT' ],
	[ 1, "$load(1, 3000) g" ],
	[ 0, "SET mgrepl.preapply_min_duration = -1; $load(-1000, 0) g" ],
	[ 1, q{DELETE FROM keyless WHERE ctid = '(2999,1)'} ])
{
	my ($expected, $sql) = @$_;
	my $before = $c->status(2, 'applied_ahead');

	$c->sql(1, "SET mgrepl.trusted_extensions = pg_trgm; $sql");
	$c->settle;
	is($c->status(2, 'applied_ahead') - $before, $expected, "pre-applied $expected times: $sql");
}
is($c->status(1, 'local_confirmed'), 0, 'none of them needed a confirmation');

$c->pause(3);
ok($c->try(1, 'SET mgrepl.preapply_min_duration = 0; UPDATE small SET n = 1')->{ok},
	'a short draft does not wait until a frozen member is suspected');
$c->resume(3);

# ---- writesets that pass during a trial ----
$c->sql(1, 'ALTER TABLE t1 ADD CONSTRAINT c CHECK (id > 0) NOT VALID');
my @long = start_long(
	'BEGIN; ALTER TABLE t1 VALIDATE CONSTRAINT c; CREATE INDEX ON t4 (gate(id)); COMMIT');
wait_at_gate($_) for 2, 3;
$c->sql(1, 'INSERT INTO t1 VALUES (2)');
$c->sql(3, q{BEGIN; UPDATE small SET n = 2; PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'});
$c->settle;
is(finish_long(@long), 1, 'a writer of the table and COMMIT PREPARED do not discard a draft');

# ---- a member loses its draft ----
@long = start_long('CREATE INDEX ON t2 (gate(id))');
wait_at_gate($_) for 2, 3;
open_gates(2);
$c->wait_sql(2,
	"SELECT count(*) $drafts AND xact_start IS NOT NULL AND wait_event_type = 'Extension'", 1);
close_gates(2);
$c->sql(2, "SELECT pg_cancel_backend(pid) $drafts AND xact_start IS NOT NULL");
wait_at_gate(2);
open_gates(3);
$c->wait_sql(3, $at_gate, 0);
ok($c->try(2, 'UPDATE small SET n = 3')->{ok}, 'a node serves while it repeats a lost draft');
is(finish_long(@long), 1, 'and commits that draft');

@long = start_long('CREATE INDEX ON t3 (gate(id))');
wait_at_gate($_) for 2, 3;
$c->node(2)->stop;
$c->start_node(2);
$c->wait_synced(2);
wait_at_gate(2);
is(finish_long(@long), 1, 'a restarted node takes part in a trial that is still open');

# ---- more long drafts than lanes ----
@long = start_long(map { "CREATE INDEX ON t$_ ((gate(id) + 1))" } 2 .. 15);
wait_at_gate(2, 13);
ok($c->try(1, q{INSERT INTO marked_up VALUES ('<a/>')})->{ok}, 'a short trial passes long ones');
$c->settle;
is(finish_long(@long), 14, 'all of which are pre-applied');

# ---- statement_timeout ----
close_gates(2);
$c->refuses(1, q{SET mgrepl.confirm_timeout = '1h'; SET statement_timeout = '2s';
	CREATE INDEX ON t2 ((gate(id) + 2))}, '57014', qr/statement\ timeout\ on\ node\ "n2"/x,
	'statement_timeout limits the work of another node');
$c->wait_sql(2, $at_gate, 0);

# ---- long work at its seqno ----
my $counted = $c->status(2, 'long_applies');
my $s = $c->session(1);
$s->start('SET mgrepl.confirm = never; SET mgrepl.preapply_min_duration = -1;
	CREATE INDEX ON t2 ((gate(id) + 3))');
ok($c->wait_sql(1, q{SELECT node FROM mgrepl.conditions WHERE condition = 'long_apply'}, 'n2'),
	'a node that does long work in commit order has a condition');
is($c->status(2, 'node_state'), 'JOINED', 'and is not SYNCED');
is(MgHttp::get(2, '/health?closed=404')->{status}, 404, 'a load balancer keeps its sessions');
is(finish_long($s), 0, 'it was no draft');
is($c->status(2, 'long_applies') - $counted, 1, 'the case is counted');
is($c->status(2, 'node_state'), 'SYNCED', 'the node is SYNCED again');

$c->same_content('all nodes have the same data');
done_testing();
