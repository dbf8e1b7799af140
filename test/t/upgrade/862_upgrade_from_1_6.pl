# The current release refuses members of 1.6, and members of 1.7 that would still admit them.  After
# a crash of all nodes, it applies what 1.6 has logged and prepared.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $old      = MgRelease->new('1.6');
my $previous = MgRelease->new('1.7');
my $c = $old->cluster(calm => 1, conf => "max_prepared_transactions = 5\n", setup => q{
CREATE EXTENSION btree_gist;
CREATE TYPE mood AS ENUM ('sad');
CREATE TABLE booking (room int, days int4range, EXCLUDE USING gist (room WITH =, days WITH &&));
CREATE TABLE diary (mood mood)});

sub restart
{
	my ($release, $i) = @_;

	$c->node($i)->stop;
	$release->start($c, $i);
	return MgRelease::wait_for_all($c);
}

sub is_refused_beside
{
	my ($release, $name) = @_;

	$c->node(2)->stop;
	MgRelease::upgrade($c, 2);
	ok($c->wait_sql(2, q{SELECT value ~ 'a member has not completed the upgrade to mgrepl 1.7'
		FROM mgrepl.status WHERE name = 'node_state_reason'}, 't'), "$name: a new node says why");
	is($c->try(2, q{INSERT INTO diary VALUES ('sad')})->{sqlstate}, '57P03', 'it rejects writes');
	return restart($release, 2);
}

is_refused_beside($old, 'release 1.6');
restart($previous, $_) for $c->all;
is_refused_beside($previous, 'release 1.7 with the extension of 1.6');
restart($old, $_) for $c->all;

# ---- a full stop: node 2 lacks all of this ----
$c->node(2)->stop;
$c->sql(1, q{ALTER TYPE mood ADD VALUE 'glad';
	INSERT INTO diary VALUES ('glad'), ('glad');
	INSERT INTO booking VALUES (1, '[1,5)');
	BEGIN; INSERT INTO booking VALUES (2, '[1,5)'); PREPARE TRANSACTION 'old'});
$c->settle(1, 3);
$c->kill_node(1, 3);
MgRelease::upgrade($c, 1, 3);
$c->wait_synced($_) for 1, 3;
$c->sql(3, q{DELETE FROM booking WHERE room = 1; INSERT INTO booking VALUES (1, '[2,6)')});
is($c->try(3, q{SET lock_timeout = 200; INSERT INTO booking VALUES (2, '[2,6)')})->{sqlstate},
	'55P03', 'a conflicting row waits for the transaction that release 1.6 has prepared');

MgRelease::upgrade($c, 2);
MgRelease::wait_for_all($c);
$c->sql(2, q{COMMIT PREPARED 'old'});
$c->settle;
is($c->sql($_, 'TABLE booking ORDER BY room; TABLE diary'), "1|[2,6)\n2|[1,5)\nglad\nglad",
	"node $_ has all changes") for $c->all;

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$c->log_like($_, qr/upgraded, so this node uses the defaults/, "node $_ switches") for $c->all;
MgRelease::same_objects_as_new($c, 1);

done_testing();
