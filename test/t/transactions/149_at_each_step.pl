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

# ---- transactions that are applied ahead, or prepared ----

sub on_all
{
	my ($sql) = @_;

	$c->settle;
	return join ' ', map { $c->sql($_, $sql) } $c->all;
}

# Runs $sql on node 1 until node $i is at the point, and crashes node $victim.  Returns whether the
# client was told of success (1) or failure (0), or undef if it cannot know.
sub crash_at
{
	my ($sql, $point, $i, $victim) = @_;
	my $s      = $c->session(1);
	my $origin = $s->pid;
	my $pid;

	$victim //= $i;
	my $provider = $c->provider_pid($victim);
	at($i, 'stop', $point);
	$s->start($sql);
	MgCluster::wait_for("node $i: \"$point\"", sub { $pid = at($i, 'who', $point) });
	kill 'KILL', $victim == $i ? $pid : $origin;
	$c->wait_new_provider($victim, $provider);
	at($i, 'go', $point) if $victim != $i;
	my $told = eval { $s->finish } // {};
	eval { $s->quit };
	$c->wait_synced($_) for $c->all;
	return $told->{ok} ? 1 : ($told->{sqlstate} // '08007') =~ /^(?:08|57P)/ ? undef : 0;
}

# A table without a key shows a row that is applied twice.
$c->sql(1, 'CREATE TABLE once (id int); CREATE VIEW unsent AS SELECT');
$c->settle;
my $n_prepared = 'SELECT count(*) FROM pg_prepared_xacts';
my @applier    = ('applied', 'applier turn', 'applier committed');
my @steps      = (
	(map { [ $_, 1 ] } qw(submit turn committed)),
	(map { [ $_, 2 ] } 'draft', @applier),
	[ 'draft', 2, 1 ]);

for my $case (
	[ 'kept',       'SET LOCAL mgrepl.confirm = always; COMMIT', @steps ],
	[ 'prepared',   q{PREPARE TRANSACTION 'p'},                  @steps ],
	[ 'taken over', q{LOCK unsent; PREPARE TRANSACTION 'p'},     map { [ $_, 1 ] } @applier ])
{
	my ($kind, $end, @at) = @$case;

	for my $step (@at)
	{
		my $name   = "$kind, crash of node $step->[-1] at \"$step->[0]\"";
		my $n_rows = 'SELECT count(*) FROM once WHERE id = ' . ++$id;
		my $told   = crash_at("BEGIN; INSERT INTO once VALUES ($id); $end", @$step);
		my $found  = on_all($kind eq 'kept' ? $n_rows : $n_prepared);
		my $wanted = $there{ $step->[0] } // ($found =~ /^0/ ? 0 : 1);

		is($found, "$wanted $wanted $wanted", "$name: all nodes have it once, or none");
		is($told // $wanted, $wanted, '... as its client was told');
		next if $kind eq 'kept';
		$c->sql(3, q{COMMIT PREPARED 'p'}) if $wanted;
		is(on_all("SELECT ($n_rows), ($n_prepared)"), "$wanted|0 $wanted|0 $wanted|0", '... and it ends');
	}
}

for my $step ((map { [ $_, 1 ] } @applier), [ 'applier committed', 2 ])
{
	$id++;
	$c->sql(1, "BEGIN; INSERT INTO once VALUES ($id); PREPARE TRANSACTION 'p'");
	$c->settle;
	isnt(crash_at(q{COMMIT PREPARED 'p'}, @$step), 0, "COMMIT PREPARED, crash of node $step->[1] at \"$step->[0]\"");
	is(on_all("SELECT count(*), ($n_prepared) FROM once WHERE id = $id"), '1|0 1|0 1|0', '... commits it');
}

# ---- the node is closed after a commit has found it open, but before the submission ----

my $closing = q{SELECT mgrepl.close_for_restore('} . $c->status(1, 'cluster_uuid') . q{')};
for my $sql ('INSERT INTO once VALUES (0)', 'ALTER TABLE once ADD late int')
{
	my $s = $c->session(1);

	at(1, 'stop', 'submit');
	$s->start($sql);
	MgCluster::wait_for('the submission', sub { at(1, 'who', 'submit') });
	$c->sql(1, "SET mgrepl.dirty_reads = on; $closing");
	at(1, 'go', 'submit');
	like($s->finish->{err}, qr/57P03.*not sent to the cluster: this node was closed/, "closed: $sql");
	$c->sql(1, 'SELECT mgrepl.reopen()');
	ok($s->run($sql)->{ok}, '... and the session can repeat it after reopen()');
	$s->quit;
}
is(on_all('SELECT count(*) FROM once WHERE id = 0'), '1 1 1', 'the refused row is nowhere');
$c->same_content('all nodes hold the same');
done_testing();
