# The only node that has applied a commit is absent when the others fail to apply it.  The vote
# waits until that node returns, or until the operator removes its vote.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/, qr/this node continues without/);

my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};
my $command = q{SELECT command FROM mgrepl.conditions WHERE condition = 'vote_waits'};
my $remove = q{SELECT mgrepl.remove_vote('n1')};

# Node 1 commits a change of a row that the others lack, and stops in this mode before they try.
sub waiting_cluster
{
	my ($name, $mode) = @_;
	my $c = MgCluster->new(
		name => $name, nodes => 3, main => 'postgres',
		conf => "mgrepl.confirm = never\nmgrepl.auto_rebuild = off\n"
		  . "mgrepl.inactive_timeout = 3s\n",
		setup => 'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)');

	$c->settle;
	$c->sql($_, 'SET mgrepl.replicate = off; DELETE FROM t') for 2, 3;
	$c->pause_appliers($_) for 2, 3;
	$c->sql(1, 'UPDATE t SET n = 1');
	$c->node(1)->stop($mode);
	$c->resume($_) for 2, 3;
	return $c;
}

{
	my $c = waiting_cluster('n', 'immediate');

	$c->wait_sql($_, $command, $remove) for 2, 3;
	is($c->status(2, 'set_aside'), 0, 'after a crash of its origin, the commit is not skipped');
	like($c->sql(2, q{SELECT detail FROM mgrepl.conditions WHERE condition = 'vote_waits'}),
		qr/"n1" may have committed/, 'the condition names the node');
	$c->refuses(2, "SET mgrepl.mode = transparent; $_", '57P03', qr/vote waits|cannot catch up/,
		"$_ does not wait") for 'TABLE t', 'INSERT INTO t VALUES (3, 0)';

	$c->start_node(1);
	$c->wait_sql($_, $state, 'INCONSISTENT') for 2, 3;
	$c->wait_synced(1);
	is($c->sql(1, 'UPDATE t SET n = n + 1 RETURNING n'), 2, 'it stands when that node returns');
	$c->node($_)->stop('immediate') for $c->all;
}

{
	my $c = waiting_cluster('m', 'fast');

	$remove =~ s/n1/m1/;
	$c->wait_sql(2, $command, $remove);
	$c->node(2)->stop('immediate');
	$c->start_node(2);
	$c->wait_sql(2, $command, $remove);

	my ($plan) = PostgreSQL::Test::Utils::run_command(
		[ qw(mgreplctl doctor -d postgres -h), $c->node(3)->host, '-p', $c->node(3)->port ]);
	like($plan, qr/can lose acknowledged commits.*\n.*\Q$remove\E/, 'doctor prints the command');

	$c->refuses(2, q{SELECT mgrepl.remove_vote('m3')}, '42704', qr/no absent voter/,
		'a present member keeps its vote');
	$c->sql(2, $remove);
	$c->wait_sql($_, $command, '') for 2, 3;
	$c->sql(3, 'INSERT INTO t VALUES (2, 0)');
	is($c->status(3, 'set_aside'), 1, 'the command lets the others skip it and continue');

	$c->start_node(1);
	$c->wait_sql(1, $state, 'INCONSISTENT');
	pass('the node that has the commit stays outside');
	$c->node(1)->stop;
}

done_testing();
