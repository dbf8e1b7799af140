# mgrepl.join() waits for an automatic join that the cluster has already admitted.  Canceling that
# one could leave a silent member in the view, which keeps the next attempt out until its eviction.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, main => 'postgres',
	conf => "mgrepl.quorum = members\n", setup => 'CREATE TABLE t (id int)');
$c->node(3)->stop;
$c->wait_size(2, 1, 2);

# Starts a statement, and returns when it waits for the provider.
sub start_waiting
{
	my ($i, $session, $sql) = @_;
	$session->start($sql);
	return $c->wait_sql($i,
		q{SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = } . $session->pid);
}

# The leader does not add a joiner to the view while an earlier entry lacks a majority.
my $writer = $c->session(1);
$writer->run('BEGIN; INSERT INTO t VALUES (1)');
$c->pause(2, 1);
start_waiting(1, $writer, 'COMMIT');
$c->node(3)->start;
$c->wait_sql(3, 'SELECT node_state FROM mgrepl.stat_node', 'JOINER');

my $joiner = $c->session(3);
start_waiting(3, $joiner, q{SELECT mgrepl.join('} . $c->address(1) . q{')});
$c->resume(2);
ok($writer->finish->{ok}, 'the commit succeeds');
ok($joiner->finish->{ok}, 'join() succeeds');
unlike(slurp_file($c->node(3)->logfile), qr/the join was canceled/, '... without a second attempt');
is($c->sql(3, 'TABLE t'), 1, 'the node has caught up');
$_->quit for $writer, $joiner;

done_testing();
