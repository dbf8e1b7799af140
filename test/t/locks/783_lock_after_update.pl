# Appliers keep the order of a row's update and its lock FOR UPDATE.  As on one server, only an
# update under that lock makes a foreign key check with an older snapshot fail.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	setup => q{
CREATE TABLE keyed (id int PRIMARY KEY, v int DEFAULT 0);
CREATE TABLE keyless (id int UNIQUE, v int DEFAULT 0);
CREATE TABLE child (keyed int REFERENCES keyed, keyless int REFERENCES keyless (id));
CREATE TABLE sparse (id int UNIQUE, v int);
INSERT INTO sparse SELECT NULL, generate_series(1, 2000);
INSERT INTO sparse VALUES (1, 0);
INSERT INTO keyed SELECT generate_series(1, 50);
INSERT INTO keyless SELECT generate_series(1, 50)});
my $writer = $c->session(1);
my @checkers = map { $c->session($_) } $c->all;
my $id = 0;

my %steps = (
	update => 'UPDATE %s SET v = v + 1 WHERE id = %d',
	touch  => 'UPDATE %s SET v = v WHERE id = %d',
	delete => 'DELETE FROM %s WHERE id = %d',
	lock   => 'SELECT FROM %s WHERE id = %d FOR UPDATE');

# Returns the SQL for these steps on a new row.
sub on_next_row
{
	my ($table, $order) = @_;

	$id++;
	return join '; ', map { sprintf $steps{$_}, $table, $id } split ' ', $order;
}

# The check on node 1 shows what one server does.
for my $case (
	[ keyed   => 'update lock',        'passes' ],
	[ keyed   => 'update update lock', 'passes' ],
	[ keyed   => 'lock update',        '40001' ],
	[ keyed   => 'lock update lock',   '40001' ],
	[ keyed   => 'update lock update', '40001' ],
	[ keyless => 'update lock',        'passes' ],
	[ keyless => 'touch lock',         'passes' ],
	[ keyless => 'lock update',        '40001' ])
{
	my ($table, $order, $expected) = @$case;

	for my $end ('COMMIT', q{PREPARE TRANSACTION 'p'})
	{
		my $sql = on_next_row($table, $order);

		must($_, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM child') for @checkers;
		must($writer, "BEGIN; $sql; $end");
		must($writer, q{COMMIT PREPARED 'p'}) if $end ne 'COMMIT';
		$c->settle;
		my $check = "INSERT INTO child ($table) VALUES ($id) RETURNING 'passes'";
		is_deeply([ map { outcome($_->run($check)) } @checkers ],
			[ ($expected) x 2 ], "$table: $order, $end");
		must($_, 'ROLLBACK') for @checkers;
	}
}

# The applier still takes the lock, so it aborts a session that holds the row without the cluster.
for my $table (qw(keyed keyless))
{
	my $sql = on_next_row($table, 'update lock');
	my $holder = $checkers[1];

	must($holder, 'SET mgrepl.mode = optimistic');
	must($holder, "BEGIN; SELECT FROM $table WHERE id = $id FOR KEY SHARE");
	must($writer, "BEGIN; $sql; COMMIT");
	$c->settle;
	is(outcome($holder->run('SELECT 1')), '40001', "$table: the later lock ends FOR KEY SHARE");
	must($holder, 'ROLLBACK');
}

# The index does not help to find rows with a NULL, so the applier gathers the addresses of the old
# rows.  The lock must still find the new version.
must($checkers[1], 'BEGIN; SELECT FROM sparse WHERE id = 1 FOR KEY SHARE');
must($writer, 'BEGIN; UPDATE sparse SET v = v + 1 WHERE id = 1 OR v > 1900;
	SELECT FROM sparse WHERE id = 1 FOR UPDATE; COMMIT');
$c->settle;
is(outcome($checkers[1]->run('SELECT 1')), '40001', 'the lock also follows many updates');
must($checkers[1], 'ROLLBACK');

# An applier locks a referenced row even if the origin has not checked it.  It must not wait for a
# prepared transaction that holds a newer version of that row.
for my $order ('update lock', 'update delete', 'update update lock')
{
	must($writer, 'BEGIN; ' . on_next_row(keyed => $order) . q{; PREPARE TRANSACTION 'p'});
	$c->settle;
	must($checkers[1], "BEGIN; SET LOCAL session_replication_role = replica;
		INSERT INTO child (keyed) VALUES ($id); COMMIT");
	must($writer, q{ROLLBACK PREPARED 'p'});
	is($c->sql(1, "SELECT count(*) FROM child WHERE keyed = $id"), 1,
		"an unchecked reference passes a prepared transaction: $order");
}

$_->quit for $writer, @checkers;
done_testing();
