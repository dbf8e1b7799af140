# A forgotten slot exhausts the XIDs of one node.  That node restarts, reads and names the cause.
# It does not stop the others, and catches up when the slot is gone.

use strict;
use warnings;

use MgCluster;
use MgXids;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(
	calm => 1,
	conf => "autovacuum_naptime = 1s\nmgrepl.stall_timeout = 1s\n" .
	  "wal_level = logical\nmax_slot_wal_keep_size = 1GB\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');

$c->sql(3, q{SELECT pg_create_logical_replication_slot('cluster_forgotten', 'pgoutput')});

sub restart
{
	MgLogs::expect_outage();
	$c->node(3)->stop;
	$c->start_node(3);
	return $c->wait_synced(3);
}

# ---- restarts ----
MgXids::leave($c, 3, 5_000_000);
restart();
my @warnings = slurp_file($c->node(3)->logfile) =~ /must be vacuumed within/g;
cmp_ok(scalar @warnings, '<', 10_000, 'a start does not log a warning for each XID that it skips');

like(MgXids::exhaust($c, 3), qr/wraparound/, 'node 3 has no XID left');
restart();
is($c->sql(3, 'TABLE t'), 1, 'it reads after a restart');
like(MgXids::wait_condition($c, 3, 3, 'xid_limit'),
	qr/^0 transaction IDs .* replication slot "cluster_forgotten" .*pg_drop_replication_slot/,
	'its condition names the slot and the remedy');
unlike(slurp_file($c->node(3)->logfile), qr/ 54000 ERROR:/, 'no background worker asks for an XID');

my $doctor = MgCluster::tool('', 'doctor', '-d', $c->node(3)->connstr('postgres'));
like($doctor->{out}, qr/wraparound.*cluster_forgotten/s, 'so does doctor');
unlike($doctor->{out}, qr/primary component/, 'and it blames no missing majority');

# ---- the others go on ----
ok($c->try(1, 'CREATE TABLE more (id int)')->{ok}, 'its failed trial does not refuse DDL');
ok($c->try(2, 'INSERT INTO t VALUES (2)')->{ok}, 'the others write');
MgXids::wait_condition($c, 1, 3, 'apply_stalled');
ok($c->try(1, 'INSERT INTO t VALUES (3)')->{ok}, 'also while it waits');

# ---- recovery ----
$c->sql(3, q{SET mgrepl.replicate = off; SELECT pg_drop_replication_slot('cluster_forgotten')});
MgXids::wait_frozen($c, 3);
$c->wait_sql(3, 'SELECT count(*) FROM t', 3);
$c->wait_sql(3, 'SELECT count(*) FROM mgrepl.conditions', 0);
ok($c->try(3, 'INSERT INTO more VALUES (1)')->{ok}, 'without its copy of the slot, it recovers');
$c->sql(3, q{SELECT pg_drop_replication_slot('cluster_forgotten')});
$c->wait_sql($_, 'SELECT count(*) FROM pg_replication_slots', 0) for $c->all;
pass('and the slot can be dropped everywhere');

done_testing();
