# Until an upgrade from 1.6 is complete, transactions also take the keys and locks of that release.
# The nodes switch separately, and beside open transactions.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use MgRelease;
use Test::More;

MgLogs::expect(qr/lock not available/);

my $old = MgRelease->new('1.6');
my $c = $old->cluster(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE EXTENSION btree_gist;
CREATE TABLE booking (room int, during int4range, EXCLUDE USING gist (room WITH =, during WITH &&));
CREATE TABLE contact (mail text UNIQUE, phone text UNIQUE);
CREATE TABLE traffic (id serial PRIMARY KEY);
INSERT INTO contact VALUES ('a', '1')});

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

sub book { return "INSERT INTO booking VALUES ($_[0], '[1,5)')"; }

# Node $first holds a booking of a room while node $second books it too.
sub meet
{
	my ($first, $room, $second) = @_;
	my ($watcher, $holder, $other) = map { $c->session($_) } $first, $first, $second;

	must($holder, 'BEGIN; ' . book($room));
	must($other,  'BEGIN');
	my $got = start_waiting($watcher, $other, book($room)) ? 'waits' : 'passes';
	must($holder, 'COMMIT');
	$got .= ' ' . outcome($other->finish) . outcome($other->run('COMMIT'));
	$_->quit for $watcher, $holder, $other;
	return $got;
}

# That node holds a booking while node 3 books the next room, with this lock_timeout.
sub other_room
{
	my ($first, $room, $timeout) = @_;
	my $holder = $c->session($first);

	must($holder, 'BEGIN; ' . book($room));
	my $got = outcome($c->try(3, "BEGIN; SET LOCAL lock_timeout = $timeout; " . book($room + 1)));
	must($holder, 'COMMIT');
	$holder->quit;
	return $got;
}

sub is_upgrading
{
	my ($i) = @_;

	return -e $c->node($i)->data_dir . '/pg_stat/mgrepl.upgrading';
}

# The upgrade ends only when the floor has risen, which needs commits.
sub complete_upgrade
{
	my ($i) = @_;

	return MgCluster::wait_for("node $i to complete the upgrade",
		sub { $c->sql($i, 'INSERT INTO traffic DEFAULT VALUES'); !is_upgrading($i) });
}

upgrade($_) for 2, 3;
is($c->status(1, 'version'), '1.6', 'node 1 runs release 1.6');

is(meet(1, 1, 2), 'waits 23P01', 'a booking waits for one of release 1.6');
is(meet(2, 2, 1), 'waits 23P01', '... and the reverse');
$c->one_gives_way('optimistic bookings', book(3), book(3),
	'SELECT count(*) - 1 FROM booking WHERE room = 3');

# Release 1.6 names the row by its first index, which is another one in each round.
for my $index (qw(contact_mail_key contact_phone_key))
{
	my $holder = $c->session(1);

	$c->sql(1, "REINDEX INDEX CONCURRENTLY $index");
	must($holder, 'BEGIN; SELECT FROM contact FOR UPDATE');
	is(outcome($c->try(2, 'SELECT FROM contact FOR UPDATE NOWAIT')),
		'55P03', "a row lock of release 1.6 holds after it has rebuilt $index");
	must($holder, 'COMMIT');
	$holder->quit;
}

# ---- an early update of the extension switches nothing, even while the old member is down ----
$c->sql(2, 'ALTER EXTENSION mgrepl UPDATE');
is(meet(1, 4, 2), 'waits 23P01', 'an updated node still waits for release 1.6');
$c->node(1)->stop;

# After the loss of the majority, the cluster waits a minute for node 1.
$c->node(2)->restart if $ENV{MGREPL_LONG};
$c->wait_synced($_) for 2, 3;
is(other_room(2, 5, 300), '55P03', 'it keeps the wide lock while that member is down');

# ---- the switch ----
my ($watcher, $open, $other) = map { $c->session($_) } 3, 3, 2;
MgRelease::upgrade($c, 1);
MgRelease::wait_for_all($c);
must($open, 'BEGIN; ' . book(7));
complete_upgrade(2);
ok(is_upgrading(3), 'node 2 has switched before node 3');
ok(start_waiting($watcher, $other, book(7)), 'it waits for a transaction that was open');
$c->sql(3, 'ALTER EXTENSION mgrepl UPDATE');
complete_upgrade(3);
must($open, 'COMMIT');
is(outcome($other->finish), '23P01', '... which commits after the switch of its own node');
$_->quit for $watcher, $open, $other;

is(meet(1, 8, 2), 'waits 23P01', 'a node that has not switched meets one that has');
is(other_room(2, 9, 30_000), '', 'different rooms no longer conflict');

$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
complete_upgrade(1);

$c->same_content('the nodes are equal');

done_testing();
