# Each step of mgreplctl join --replace gets a failure and an interruption.  A node that has been
# closed never serves its old data again, and the same command succeeds.

use strict;
use warnings;

use File::Path qw(rmtree);
use MgCluster;
use MgJoin qw(data sql try_sql stop invite init retire);
use MgSeed;
use MgSteps;
use PostgreSQL::Test::Utils;
use Test::More;

MgSeed::init();
MgLogs::expect_cancels();

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

init('a');

# Node b is the only member of another cluster.  It gives up its vote with its next start.
sub prepare
{
	my ($is_stopped) = @_;

	retire('a', 'b');
	rmtree(data('b'));
	init('b');
	sql('b', 'UPDATE t SET id = 2', 'ALTER SYSTEM SET mgrepl.weight = 0');
	stop('b', 'fast') if $is_stopped;
	return ('mgreplctl', 'join', invite('a', 'b'), '--replace', '--pgdata=' . data('b'));
}

sub hides_old_data
{
	my ($output) = @_;

	return if $output !~ /^(?:starting the server|replacing the data)/m;
	return isnt((try_sql('b', 'TABLE t'))[0], 2, 'the old rows are not served');
}

sub is_member
{
	is(sql('b', 'TABLE t'), 1, "the node has the cluster's rows");
	is(sql('a', 'SELECT count(*) FROM mgrepl.members'), 2, '... and is a member');
	return is(scalar(() = glob data('b') . '/pgsql_tmp.mgrepl_kept.*'), 1, 'the old data is kept once');
}

for my $is_stopped ($ENV{MGREPL_LONG} || $ENV{ONLY} ? (0, 1) : int rand 2)
{
	note($is_stopped ? 'a stopped node' : 'a running node');
	MgSteps::check(prepare => sub { prepare($is_stopped) }, after_failure => \&hides_old_data,
		after_success => \&is_member, sample => 1);
}

done_testing();
