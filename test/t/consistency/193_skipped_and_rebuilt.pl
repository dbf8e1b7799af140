# A writeset is skipped: its origin keeps it, and the SQL from a member's file restores the
# change.  A node does not rebuild itself from another history, or without a lost vote.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(
	qr/the cluster lacks transactions/,
	qr/mgrepl: verification of/,
	qr/this node continues without/,
	qr/mgrepl: could not verify/,
	qr/mgrepl: snapshot:/);

# Appliers can be paused only in the main database.
my $c = MgCluster->new(
	nodes => 3,
	main => 'postgres',
	conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = on\n",
	setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v text);
INSERT INTO t SELECT generate_series(1, 20);
CREATE TABLE u AS SELECT 1 AS id;
SQL
my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};
my $reason = q{SELECT value FROM mgrepl.status WHERE name = 'node_state_reason'};

sub remove_row
{
	my ($id, @nodes) = @_;
	$c->sql($_, "SET mgrepl.replicate = off; DELETE FROM t WHERE id = $id") for @nodes;
	return;
}

sub wait_rebuilt
{
	my ($i) = @_;
	MgCluster::wait_for("node $i to replace its data",
		sub { scalar(() = glob $c->node($i)->data_dir . '/pgsql_tmp.mgrepl_kept.*') }, 120);
	$c->wait_synced($i, 120);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', 3)
	  for $c->all;
	return;
}

sub set_auto_rebuild
{
	my ($i, $value) = @_;
	$c->node($i)->append_conf('postgresql.conf', "mgrepl.auto_rebuild = $value\n");
	$c->node($i)->reload;
	return;
}

is($c->sql(2, 'SELECT count(*) FROM mgrepl.skipped_writesets'), 0, 'nothing is skipped yet');
remove_row(1, 2, 3);
$c->pause_appliers($_) for 2, 3;
$c->sql(1, q{SET mgrepl.mode = optimistic; UPDATE t SET v = 'it''s lost' WHERE id = 1});
$c->resume($_) for 2, 3;
$c->wait_sql(1, "SELECT ($reason) ~ 'automatic rebuild: not started.*may hold the only copy'");
is($c->sql(1, 'SET mgrepl.dirty_reads = on; SELECT v FROM t WHERE id = 1'),
	"it's lost", 'the origin keeps the acknowledged commit');

my $seqno = $c->status(2, 'set_aside_last');
$c->wait_sql($_, q{SELECT value FROM mgrepl.status WHERE name = 'missing_transactions'},
	qq{"n1" has seqnos $seqno to $seqno})
  for $c->all;
$c->wait_size(2, 2, 3);
is($c->sql(2, 'SELECT name FROM mgrepl.voters WHERE NOT present'), 'n1', 'and its vote');
$c->command(1, 'SELECT mgrepl.rebuild()');
wait_rebuilt(1);
$c->same_content('the operator has accepted the loss');
is($c->sql(1, 'SELECT count(*) FROM t WHERE id = 1'), 0, 'the change is lost');

# The preferred donor of node 2 is known to differ.
$c->node(2)->append_conf('postgresql.conf', "mgrepl.sst_donor = 'n1'\n");
$c->node(2)->reload;
set_auto_rebuild(1, 'off');
$c->sql(1, 'SET mgrepl.replicate = off; DELETE FROM u');
$c->sql(2, 'SELECT mgrepl.verify()');
remove_row(2, 2);
$c->sql(1, q{UPDATE t SET v = 'x' WHERE id = 2});
wait_rebuilt(2);
is($c->sql(2, 'SELECT count(*) FROM u'), 1, 'a member whose rows differ is not the donor');
$c->sql(1, 'SET mgrepl.replicate = off; INSERT INTO u VALUES (1)');
is( $c->sql(2, q{SELECT seqno, inserts, updates, deletes, statements, tables, error,
		submitted_at BETWEEN now() - interval '1 day' AND now() FROM mgrepl.skipped_writesets}),
	"$seqno|0|1|0|0|{public.t}||t", 'the skipped writeset outlasts an automatic rebuild');
$c->sql(2, "SELECT mgrepl.skipped_writeset_sql($seqno) \\gexec");
$c->same_content('its SQL is replicated');
is($c->sql(3, 'SELECT v FROM t WHERE id = 1'), "it's lost", 'and restores the missing row');

# ---- another history ----
set_auto_rebuild(3, 'off');
remove_row(3, 3);
$c->sql(1, q{UPDATE t SET v = 'x' WHERE id = 3});
$c->wait_sql(3, $state, 'INCONSISTENT');
$c->wait_size(2, 1, 2);
$c->settle(1, 2);
$c->node(2)->stop('immediate');
$c->wait_sql(1, $state, 'NON_PRIMARY');
set_auto_rebuild(3, 'on');
$c->wait_sql(3, "SELECT ($reason) ~ 'n1: it is in state NON_PRIMARY'");
is($c->sql(3, $state), 'INCONSISTENT', 'no rebuild without a primary component');
$c->command(1, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(1);
set_auto_rebuild(3, 'on');
$c->wait_sql(3, "SELECT ($reason) ~ 'automatic rebuild: .*(another history|branch)'");
is($c->sql(3, $state), 'INCONSISTENT', 'no rebuild after a forced bootstrap');
$c->command(3, 'SELECT mgrepl.rebuild()');
$c->wait_synced(3, 120);

# ---- writes without mgrepl ----
$c->node(3)->stop;
my $output;
my @single = (qw(postgres --single -c shared_preload_libraries= -D), $c->node(3)->data_dir);
ok( IPC::Run::run([ @single, 'postgres' ], '<', \'CREATE TABLE only_here ()', '>&', \$output),
	'a node is written without mgrepl');
$c->start_node(3);
$c->wait_sql(3, "SELECT ($reason) ~ 'automatic rebuild: not started.*call mgrepl.rebuild'");
unlike(slurp_file($c->node(3)->logfile), qr/starting\ attempt/x, 'it waits for the operator');
$c->ends_as(3 => 'INCONSISTENT');

done_testing();
