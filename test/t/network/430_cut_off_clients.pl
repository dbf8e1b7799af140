# Clients of a node that has lost its majority get an answer while the outage lasts, and the answer
# is true.  A shorter outage causes no error.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c;
my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};

sub start_cluster
{
	my ($name, $inactive_timeout) = @_;
	return MgCluster->new(
		name => $name,
		conf => "mgrepl.suspect_timeout = 3s\nmgrepl.inactive_timeout = $inactive_timeout\n",
		setup => q{CREATE TABLE t (id int PRIMARY KEY, v int);
			INSERT INTO t SELECT g, 0 FROM generate_series(1, 9) g});
}

sub others
{
	my ($i) = @_;
	return grep { $_ != $i } $c->all;
}

# The transaction reads under no lease.  After its pause, the leader could otherwise refuse the
# writeset, and an abandoned commit is not submitted again.
sub open_transaction
{
	my ($i, $sql) = @_;
	my $session = $c->session($i);
	$session->run("SET mgrepl.sync_wait = on; BEGIN; $sql")->{ok} or BAIL_OUT("could not run $sql");
	return $session;
}

sub reconnect
{
	my ($i) = @_;
	$c->resume($_) for others($i);
	$c->wait_synced($_) for $c->all;
	return;
}

# ---- a short outage ----
$c = start_cluster('short', '300s');
my $node = $c->leader(1) % 3 + 1;
my $patient = open_transaction($node, 'UPDATE t SET v = 1 WHERE id = 9');
$c->pause($_, 1) for others($node);
$patient->start('COMMIT');
$c->wait_sql($node, $state, 'NON_PRIMARY');
reconnect($node);
ok($patient->finish->{ok}, 'a commit outlasts a short outage');
$patient->quit;
$c->node($_)->stop('immediate') for $c->all;

# ---- a long one ----
$c = start_cluster('long', '6s');
for my $role (qw(follower leader))
{
	$c->sql(1, 'UPDATE t SET v = 0');
	$c->settle;
	$node = $role eq 'leader' ? $c->leader(1) : $c->leader(1) % 3 + 1;
	my $holder = open_transaction((others($node))[0], 'SELECT pg_advisory_xact_lock(1)');

	# Each case has a session, a statement and the possible errors.
	my $in_doubt = qr/08007/x;
	my $refused = qr/57P03/x;
	my $either = qr/08007|57P03/x;
	my %cases = (
		'COMMIT' => [ open_transaction($node, 'UPDATE t SET v = 1 WHERE id = 1'), 'COMMIT', $in_doubt ],
		'a commit with durability "all"' => [
			open_transaction($node, 'SET mgrepl.durability = "all"; UPDATE t SET v = 1 WHERE id = 2'),
			'COMMIT', $in_doubt
		],
		'a single statement' => [ $c->session($node), 'UPDATE t SET v = 1 WHERE id = 3', $either ],
		'a writer of a row in doubt' =>
		  [ open_transaction($node, 'SELECT 1'), 'UPDATE t SET v = 2 WHERE id = 1', $refused ],
		'a lock request' => [ $c->session($node), 'SELECT pg_advisory_lock(1)', $refused ],
		'DDL' => [ $c->session($node), "CREATE TABLE made_on_$role ()", $either ]);
	delete @cases{ 'a lock request', 'a writer of a row in doubt' } if !$c->is_transparent;

	$c->pause($_, 1) for others($node);
	$_->[0]->start($_->[1]) for map { $cases{$_} } sort keys %cases;
	like($cases{$_}[0]->finish->{sqlstate}, $cases{$_}[2], "cut-off $role: $_ ends")
	  for sort keys %cases;
	is($c->try($node, 'TABLE t')->{sqlstate}, '57P03', "cut-off $role: a read is refused");

	reconnect($node);
	$_->quit for $holder, map { $_->[0] } values %cases;
	$c->wait_sql($node, 'SELECT sum(v) FROM t WHERE id IN (1, 2)', 2);
	$c->settle;
	$c->same_content("cut-off $role: the abandoned commits are applied on their origin too");
}

done_testing();
