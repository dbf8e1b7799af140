# A process that has come to a step of a commit, and is ended just there: the transaction
# is on all nodes once, or on none, as its client is told.  Needs a PostgreSQL that was
# configured with --enable-cassert (src/pg/node/debug_point.h).

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect_outage();

if (`pg_config --configure` !~ /--enable-cassert/)
{
	plan skip_all => 'PostgreSQL was configured without --enable-cassert';
}

my $c = MgCluster->new(nodes => 3, conf => "restart_after_crash = on\n", setup => q{
	CREATE TABLE t (id int PRIMARY KEY);
	CREATE FUNCTION stop(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_stop';
	CREATE FUNCTION go(point text) RETURNS void LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_go';
	CREATE FUNCTION who(point text) RETURNS int LANGUAGE c STRICT AS 'mgrepl', 'mgrepl_debug_who'});
my $id = 0;

# A current read would wait for the process that is stopped.
sub at
{
	my ($i, $function, $point) = @_;
	local $ENV{PGOPTIONS} = '-c mgrepl.dirty_reads=on';
	return $c->sql($i, "SELECT $function('$point')");
}

my %end = (
	'is killed' => sub { my ($i, $pid) = @_; kill 'KILL', $pid },
	'is told to end' => sub { my ($i, $pid) = @_; kill 'TERM', $pid; at($i, 'go', $_) for 'turn', 'committed', 'submit', 'applied', 'applier turn', 'applier committed' },
	'loses its provider' => sub {
		my ($i) = @_;
		my $provider = $c->provider_pid($i);
		kill 'TERM', $provider;
		$c->wait_new_provider($i, $provider);
		at($i, 'go', $_) for 'turn', 'committed', 'submit', 'applied', 'applier turn', 'applier committed' },
);

# Who is to be there afterwards: the truth about node 1's transaction at each point.
my %there = (submit => undef, turn => 1, committed => 1, applied => 1, 'applier turn' => 1, 'applier committed' => 1);

for my $how (sort keys %end)
{
	for my $point (sort keys %there)
	{
		my $i = $point =~ /appli/ ? 2 : 1;
		my $s = $c->session(1);
		$id++;
		at($i, 'stop', $point);
		$s->start("INSERT INTO t VALUES ($id)");
		my $pid;
		MgCluster::wait_for("node $i: \"$point\"", sub { $pid = at($i, 'who', $point) });
		$end{$how}->($i, $pid);
		my $told = eval { $s->finish } // {};
		eval { $s->quit };
		$c->wait_synced($_) for $c->all;
		$c->settle;
		my @found = map { $c->sql($_, "SELECT count(*) FROM t WHERE id = $id") } $c->all;
		my $wanted = $there{$point} // $found[0];
		is("@found", "$wanted $wanted $wanted", "\"$point\" $how: " . ($wanted ? 'committed' : 'not committed') . ' on all nodes');
		ok($told->{ok} ? $found[0] == 1 : ($told->{sqlstate} // '08007') =~ /^(?:08007|57P0[12]|08006)$/ || $found[0] == 0,
			"and its client is told so: " . ($told->{ok} ? 'committed' : $told->{sqlstate} // 'connection lost'));
		$c->sql($_, "INSERT INTO t VALUES ($id * -10 - $_)") for $c->all;
	}
}
done_testing();
