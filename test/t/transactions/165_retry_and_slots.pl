# A rollback does not undo changes to replication slots.  A statement that has made such a
# change and then loses certification must fail with 40001 instead of being retried.

use strict;
use warnings;

use MgCluster;
use Test::More;

# Statements must lose certification, for which their appliers are paused.
# Recording the home of a slot would wait for them.
my $c = MgCluster->new(mode => 'optimistic', main => 'postgres',
	nodes => 2, calm => 1, conf => "wal_level = logical\nmgrepl.slot_home = off\n", setup => q{
	CREATE TABLE counter (id int PRIMARY KEY, n int);
	CREATE TABLE outbox (id int PRIMARY KEY);
	CREATE PUBLICATION outbox FOR TABLE outbox;
	INSERT INTO counter VALUES (1, 0)});
my $s = $c->session(2);

# Evaluate $call on node 2 in a statement that loses certification.  Returns the outcome.
sub lose
{
	my ($call) = @_;
	$c->settle;
	my $failures = $c->status(2, 'local_cert_failures');
	$c->pause_appliers(2);
	$c->sql(1, 'UPDATE counter SET n = n + 1');
	$s->start("UPDATE counter SET n = n + 1 + 0 * (SELECT count(*) FROM $call)");
	MgCluster::wait_for('the certification failure',
		sub { $s->finished || $c->status(2, 'local_cert_failures') > $failures });
	$c->resume(2);
	my $r = $s->finish;
	return $r->{ok} ? 'committed' : $r->{sqlstate};
}

$c->sql(2, q{SELECT pg_create_logical_replication_slot('text', 'test_decoding')});
$c->sql(2, q{SELECT pg_create_logical_replication_slot('binary', 'pgoutput')});
$c->sql(2, q{SELECT pg_create_physical_replication_slot('physical', true)});
my $text = q{'text', NULL, NULL};
my $binary = q{'binary', NULL, NULL, 'proto_version', '1', 'publication_names', 'outbox'};

$c->sql(2, 'INSERT INTO outbox VALUES (1)');
is($c->sql(2, "SELECT count(*) FROM pg_logical_slot_get_changes($text) WHERE data ~ 'outbox'"),
	1, 'a slot returns a transaction as soon as it has committed');

is(lose($_), 'committed', "retried: $_")
  for "pg_logical_slot_peek_changes($text)", "pg_logical_slot_peek_binary_changes($binary)";
is(lose($_), '40001', "not retried: $_")
  for "pg_logical_slot_get_changes($text)",
  "pg_logical_slot_get_binary_changes($binary)",
  q{pg_copy_physical_replication_slot('physical', 'p1')},
  q{pg_copy_physical_replication_slot('physical', 'p2', true)},
  q{pg_copy_logical_replication_slot('text', 'l1')},
  q{pg_copy_logical_replication_slot('text', 'l2', true)},
  q{pg_copy_logical_replication_slot('text', 'l3', true, 'pgoutput')};

$s->quit;
done_testing();
