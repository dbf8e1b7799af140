# The ordinary logical slots of a database are on one node, and its consumers cannot use another.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, conf => "wal_level = logical\n", setup => q{
	CREATE TABLE orders (id int PRIMARY KEY);
	CREATE PUBLICATION orders FOR TABLE orders;
	INSERT INTO orders VALUES (1)});
my $slots = 'SELECT count(*) FROM pg_replication_slots';

sub create
{
	my ($name) = @_;
	return "SELECT pg_create_logical_replication_slot('$name', 'test_decoding')";
}

sub hosts
{
	my @nodes = @_;
	return sprintf 'dbname=postgres host=%s port=%s',
	  join(',', map { $c->node($_)->host } @nodes), join(',', map { $c->node($_)->port } @nodes);
}

# Returns the output and the errors.
sub walsender
{
	my ($hosts, @commands) = @_;
	IPC::Run::run([ 'psql', '-XAt', "$hosts replication=database", map { ('-c', $_) } @commands ],
		'>&', \my $out, IPC::Run::timeout(MgCluster::limit_s()));
	return $out;
}

sub wait_for_release
{
	my ($other) = @_;
	return MgCluster::wait_for('the release', sub { walsender(hosts($other), 'SELECT 1') eq "1\n" });
}

my @sessions = map { $c->session($_) } 1, 2;
$_->start(create('race')) for @sessions;
my @results = map { $_->finish } @sessions;
my @winners = grep { $results[ $_ - 1 ]{ok} } 1, 2;
is(scalar @winners, 1, 'one of two concurrent first slots is created') or diag(explain(\@results));
my ($home, $other) = ($winners[0], 3 - $winners[0]);
my $elsewhere = qr/slots of this database are on node "n$home"/;
$c->refuses($other, create('second'), '55000', $elsewhere, 'the other node creates no slot');
$c->refuses($other, q{SELECT pg_create_logical_replication_slot('t', 'pgoutput', true),
	pg_copy_logical_replication_slot('t', 'copied', false)}, '55000', $elsewhere, 'nor copies one');
ok($c->wait_sql($other, $slots, 0), 'the refused slots are gone');
like(walsender(hosts($other), 'IDENTIFY_SYSTEM'), $elsewhere, 'it refuses logical walsenders');
like(walsender(hosts($home), 'START_REPLICATION SLOT race LOGICAL A/1B'),
	qr{cannot start replication slot "race" at A/1B}, 'a position beyond the WAL is refused');

my $subscriber = MgCluster->lone_server(main => 'postgres', without_library => 1);
$subscriber->sql(1, $_) for 'CREATE TABLE orders (id int PRIMARY KEY)',
  sprintf(q{SET client_min_messages = warning;
	CREATE SUBSCRIPTION s CONNECTION '%s' PUBLICATION orders}, hosts($other, $home));
$subscriber->wait_sql(1, q{SELECT srsubstate IN ('s', 'r') FROM pg_subscription_rel});
$c->sql($other, 'INSERT INTO orders VALUES (2)');
ok($subscriber->wait_sql(1, 'SELECT count(*) FROM orders', 2), 'a host list leads to the home');
$subscriber->sql(1, 'SET client_min_messages = warning; DROP SUBSCRIPTION s');

# Like a slot of an earlier release, this one has no label.
$c->sql($other, 'SET mgrepl.slot_home = off; ' . create('old'));
$c->sql($other, 'INSERT INTO orders VALUES (3)');
my @receive = (qw(pg_recvlogical --start -n -f - -S old -E),
	$c->sql($other, q{SELECT pg_create_restore_point('end')}), '-d');
IPC::Run::run([ @receive, hosts($other) ], '>&', \my $refused);
like($refused, qr/ERROR.*also has logical replication slots/, 'a slot on another node is refused');
IPC::Run::run([ @receive, hosts($other) . ' options=-cmgrepl.slot_home=off' ], '>&', \my $received);
like($received, qr/id\[integer\]:3/, 'unless its consumer declares that it stays there');
like(walsender(hosts($other), 'CREATE_REPLICATION_SLOT new LOGICAL pgoutput', $slots),
	qr/$elsewhere.*^1$/ms, 'but its walsenders create no further slot');

$c->sql($home, q{SELECT pg_drop_replication_slot('race')});
ok(MgCluster::wait_for('the claim', sub { walsender(hosts($home), 'SELECT 1') =~ /"n$other"/ }),
	'an existing slot claims a free home');
like(walsender(hosts($other), 'CREATE_REPLICATION_SLOT new LOGICAL pgoutput EXPORT_SNAPSHOT',
	map { "DROP_REPLICATION_SLOT $_" } qw(old new)), qr/^new\|/, 'which can then create slots');
ok(wait_for_release($home), 'dropping the last slot releases the home');

done_testing();
