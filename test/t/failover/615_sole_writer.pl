# The leadership moves to the only node that writes.  It stays while a transfer could disturb a
# session, and the transfer costs no transaction and no lock.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

my $c = MgCluster->new(
	mode  => 'transparent',
	calm  => 1,
	conf  => "max_prepared_transactions = 5\nmgrepl.ddl_idle_timeout = 0\n",
	setup => q{
CREATE TABLE total (id int PRIMARY KEY, n int);
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE u ();
INSERT INTO total VALUES (0, 0), (1, 0);
INSERT INTO t SELECT generate_series(1, 6000), 0});
my $old = $c->leader(1);
my ($writer, $third) = grep { $_ != $old } $c->all;
my ($holder, $other) = map { $c->session($third) } 1, 2;
my ($watcher, $waiter) = map { $c->session($old) } 1, 2;

my $rate    = 150;
my $bump    = 'UPDATE total SET n = n + 1 WHERE id = :client_id;';
my $commits = 'SELECT sum(n) FROM total';
my %scripts = (
	single => "$bump\n",
	block  => "BEGIN;\nSELECT 1 / pg_try_advisory_xact_lock(:client_id)::int;\n$bump\nCOMMIT;\n");

# Waits for as many commits as the load offers in that time.
sub stays_for
{
	my ($seconds, $name) = @_;
	my $goal = must($watcher, $commits) + $seconds * $rate;

	MgCluster::wait_for('the load', sub { must($watcher, $commits) >= $goal });
	return is($c->leader($old), $old, "the leader stays $name");
}

must($holder, q{BEGIN; UPDATE t SET v = 1 WHERE id = 2; PREPARE TRANSACTION 'p'});
must($holder, 'SELECT pg_advisory_lock(7); BEGIN; UPDATE t SET v = 1 WHERE id = 1');
must($other,  'BEGIN; LOCK TABLE u');

my $directory = $c->node($writer)->basedir;
append_to_file("$directory/$_", $scripts{$_}) for keys %scripts;
my $load = $c->pgbench_start($writer, (map { ('-f', "$directory/$_") } sort keys %scripts),
	'-c', 2, '-R', $rate, '-T', 3600);

# Each obstacle begins before the previous one ends, so only the first must outlast the wait.
stays_for(5, 'while a table is locked');

start_waiting($watcher, $waiter, 'SELECT pg_advisory_xact_lock(7)');
must($other, 'ROLLBACK');
stays_for(1, 'while a session waits for a lock');

# One session would take a batch lock instead.
my @lockers = map { $c->session($third) } 0 .. 2;
must($lockers[$_], "BEGIN; SELECT FROM t WHERE id > 2 AND id % 3 = $_ FOR UPDATE") for 0 .. 2;
must($watcher, 'SELECT pg_cancel_backend(' . $waiter->pid . ')');
$waiter->finish;
stays_for(1, 'while thousands of rows are locked');

must($waiter, 'BEGIN; CREATE SCHEMA s');
must($_, 'ROLLBACK') for @lockers;
$_->quit for @lockers;
stays_for(1, 'while DDL is open');
my @serializable = map { $c->session($_) } $writer, $third;
must($serializable[$_], "BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET v = 1 WHERE id = 3 + $_")
  for 0, 1;
must($waiter, 'ROLLBACK');

MgCluster::wait_for('the writer to lead', sub { $c->leader($old) == $writer });
$c->wait_sql($old, q{SELECT value <> '0' FROM mgrepl.status WHERE name = 'writer_transfers'});
pass('afterwards the writer leads, and the transfer is counted');

my $result = MgCluster::pgbench_stop($load);
is($result->{aborted} + $result->{failed}, 0, 'no transaction failed');
is(must($watcher, $commits), $result->{done}, 'each has committed once');
is(must($watcher, 'SELECT pg_try_advisory_lock(7)'), 'f', 'an advisory lock still holds');
is(outcome($watcher->run("SELECT FROM t WHERE id = $_ FOR UPDATE NOWAIT")), '55P03', "row $_ is still locked")
  for 1, 2;
is(outcome($holder->run($_)), '', "$_ succeeds") for 'COMMIT', q{COMMIT PREPARED 'p'};
is(outcome($_->run('COMMIT')), '', 'SERIALIZABLE still conflicts by row') for @serializable;
$_->quit for $holder, $other, $watcher, $waiter, @serializable;

done_testing();
