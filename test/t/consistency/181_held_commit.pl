# The origin commits a confirmed writeset last.  If members fail to apply it without having refused
# it, no acknowledged commit is lost.  Desynced members are used here, since their NO is ignored.

use strict;
use warnings;

use MgCluster;
use MgFaulty;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/);

my $c = MgCluster->new(nodes => 3, calm => 1, setup => $MgFaulty::setup,
	conf => $MgCluster::transfer_conf . 'mgrepl.confirm_timeout = ' . MgCluster::limit_s(1) . "s\n");
my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};

sub desync
{
	my ($on, @nodes) = @_;
	$c->sql($_, "SELECT mgrepl.desync($on)") for @nodes;
	$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE desynced', $on eq 'true' ? 0 + @nodes : 0);
	return;
}

# ---- the others fail at its seqno ----
desync('true', 2, 3);
for ([ 'a row', MgFaulty::row(1, 'fail', 2, 3) ],
	[ 'a statement', MgFaulty::statement(1, 'fail', 2, 3) ],
	[ 'a PREPARE', 'BEGIN; ' . MgFaulty::row(1, 'fail', 2, 3) . q{; PREPARE TRANSACTION 'p'} ])
{
	$c->refuses(1, "SET mgrepl.confirm_timeout = '1h'; $_->[1]", '40000', qr/rolled back/,
		"$_->[0] that the others cannot apply is not acknowledged");
}
desync('false', 2, 3);
is($c->sql($_, $state), 'SYNCED', "node $_ stays") for $c->all;
$c->same_content('and all have the same data');

# ---- the others are slow after their YES ----
# A local database has taken the name, so the drafts fail in their turn and pass to paused appliers.
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# uses a node that cannot commit
	my $main = $c->main;	# only its appliers can be paused
	$main->sql(1, 'CREATE TABLE plain (id int PRIMARY KEY)');
	$c->settle;
	my $s = $main->session(1);
	$c->sql($_, 'SET mgrepl.replicate = off; CREATE DATABASE own') for 2, 3;
	$c->node($_)->safe_psql('own', q{BEGIN; PREPARE TRANSACTION 'q'}) for 2, 3;
	$main->pause_appliers($_) for 2, 3;
	$s->start(q{BEGIN; INSERT INTO plain VALUES (2); PREPARE TRANSACTION 'q'});
	$c->wait_sql(1, q{SELECT value ~ 'majority' FROM mgrepl.status WHERE name = 'next_commit'}, 't');
	is($main->sql(1, 'SELECT count(*) FROM pg_prepared_xacts'), 0, 'the origin waits for a majority');
	is($s->finish->{sqlstate}, '08007', 'at the time limit, the outcome is reported as unknown');
	is($main->try(1, 'SET mgrepl.commit_timeout = 300; INSERT INTO plain VALUES (3)')->{sqlstate}, '08007',
		'nothing is committed behind it');
	is($main->sql(1, 'SELECT count(*) FROM pg_prepared_xacts'), 0, 'and the origin still holds it');
	$c->node($_)->safe_psql('own', q{ROLLBACK PREPARED 'q'}) for 2, 3;
	$c->resume($_) for 2, 3;
	$c->sql($_, 'SET mgrepl.replicate = off; DROP DATABASE own') for 2, 3;
	$c->wait_sql(1, 'SELECT count(*) FROM pg_prepared_xacts', 1);
	$main->sql(1, q{COMMIT PREPARED 'q'});
	$s->quit;
}

# ---- a member that has not voted never finishes ----
desync('true', 3);
ok($c->try(1, MgFaulty::row(4, 'deaf', 3))->{ok}, 'a majority commits without a desynced member');
ok($c->wait_sql(3, $state, 'INCONSISTENT'), 'that member does not stall forever');
like($c->status(3, 'node_state_reason'), qr/confirm_timeout/, 'it names the time limit');
$c->wait_size(2, 1, 2);

# ---- two data nodes: the origin's own report decides ----
desync('true', 2);
$c->refuses(1, "SET mgrepl.confirm_timeout = '1h'; " . MgFaulty::row(5, 'fail', 2), '40000',
	qr/rolled back/, 'with two nodes, a failure on the other one rolls it back');
desync('false', 2);
is($c->sql($_, $state), 'SYNCED', "node $_ stays") for 1, 2;

$c->sql(3, 'SELECT mgrepl.rebuild()');
$c->wait_synced(3, 120);
is($c->sql($_, 'SELECT string_agg(id::text, $$ $$) FROM risky'), 4, "node $_ has what was acknowledged")
  for $c->all;
$c->sql(1, 'DROP TABLE risky');    # the final check of the indexes would call its function
$c->settle;
done_testing();
