# Random statements and rows fail, hang or differ on random nodes, while nodes are killed.  No
# acknowledged commit may be lost, and only a node that missed a trial may have to leave.
#
# MG_TRANSACTIONS sets their number: 450, or 10,000 with MGREPL_LONG.  MG_SEED repeats the choices.

use strict;
use warnings;

use MgCluster;
use MgFaulty;
use MgSeed;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/, qr/mgrepl: snapshot:/);

my $total = $ENV{MG_TRANSACTIONS} // ($ENV{MGREPL_LONG} ? 10_000 : 450);
MgSeed::init();

my $c = MgCluster->new(nodes => 3, setup => $MgFaulty::setup,
	conf => $MgCluster::transfer_conf . 'mgrepl.confirm_timeout = ' . MgCluster::limit_s(500) . "\n");
my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};

my %sessions = map { $_ => $c->session($_) } $c->all;
my (%answers, %counts, @passed_a_voter, @voters_evicted, @untried);
my ($down, $missed_a_fault) = (0, 0);
my $id = 0;

# Starts a transaction on this node.  Returns its id, and the node on which it misbehaves or 0.
sub start_one
{
	my ($origin) = @_;
	my $dice = rand;
	my $what = $dice < 0.004 ? 'hang' : $dice < 0.06 ? 'fail' : $dice < 0.08 ? 'differ' : 'ok';
	my $target = $what eq 'ok' ? 0 : (grep { $_ != $origin } $c->all)[ rand 2 ];
	my $kind = $what eq 'differ' || rand() < 0.15 ? 'statement' : $target || rand() < 0.6 ? 'row' : '';
	my $sql = 'BEGIN; INSERT INTO plain VALUES (' . ++$id . ');';

	$sql .= MgFaulty::row($id, $what, $target) . ';' if $kind eq 'row';
	$sql .= MgFaulty::statement($id, $what, $target) . ';' if $kind eq 'statement';
	$sql .= "DROP INDEX i$id;" if $kind eq 'statement' && $what eq 'ok';
	$sessions{$origin}->start("$sql COMMIT");
	$counts{"$what $kind"}++;
	return { id => $id, origin => $origin, target => $target };
}

sub finish_one
{
	my ($t) = @_;
	my $r = $sessions{ $t->{origin} }->finish;
	my $unknown = ($r->{sqlstate} // '') eq '08007';

	$answers{ $t->{id} } = $r->{ok} ? 'committed' : $unknown ? 'unknown' : 'rolled back';
	return if !$t->{target} || $answers{ $t->{id} } eq 'rolled back';
	if ($t->{target} != $down)
	{
		push @passed_a_voter, $t->{id};
		return;
	}
	$missed_a_fault = 1;
	push @untried, "n$down: index public.i$t->{id} ";
	return;
}

sub bring_back
{
	$c->start_node($down);
	$c->wait_sql($down, "SELECT ($state) IN ('SYNCED', 'INCONSISTENT')", 't');
	if ($c->sql($down, $state) eq 'INCONSISTENT')
	{
		push @voters_evicted, $down unless $missed_a_fault;
		$counts{rebuilds}++;
		$c->sql($down, 'SELECT mgrepl.rebuild()');
		$c->wait_synced($down, 120);
	}
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND NOT desynced AND weight > 0', 3)
	  for $c->all;
	$sessions{$down} = $c->session($down);
	($down, $missed_a_fault) = (0, 0);

	# An index that this node has not tried would fail again when it is rebuilt or dumped.
	$c->sql(1, 'DROP INDEX ' . $_) for split /\n/,
	  $c->sql(1, q{SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 'one_row'::regclass});
	$c->settle;
	return;
}

my $kill_at = int rand 150;
my $back_at = 0;
while ($id < $total)
{
	my @running = map { start_one($_) } grep { $_ != $down } $c->all;

	if (!$down && $id >= $kill_at)
	{
		$down = 1 + int rand 3;
		$c->kill_node($down);
		$counts{kills}++;
		for my $t (grep { $_->{origin} == $down } @running)
		{
			my $r = eval { $sessions{$down}->finish };
			$answers{ $t->{id} } = $r && $r->{ok} ? 'committed' : 'unknown';
		}
		@running = grep { $_->{origin} != $down } @running;
		$back_at = $id + int rand 20;
	}
	finish_one($_) for @running;
	if ($down && ($id >= $back_at || $id >= $total))
	{
		bring_back();
		$kill_at = $id + int rand 300;
	}
	push @voters_evicted, grep { $_ != $down && $c->sql($_, $state) eq 'INCONSISTENT' } $c->all
	  if grep { $_->{target} } @running;
	last if @voters_evicted;
}
$_->quit for values %sessions;
$counts{$_}++ for values %answers;
note(join ', ', map { "$_: $counts{$_}" } sort keys %counts);

is("@voters_evicted", '', 'no node that voted was evicted');
is("@passed_a_voter", '', 'every fault on a running node was refused');
cmp_ok($counts{committed}, '>', $total / 2, 'most transactions were committed');
cmp_ok($counts{kills}, '>', 0, 'nodes were killed');
$c->settle;
for my $i ($c->all)
{
	my %has = map { $_ => 1 } split /\n/, $c->sql($i, 'SELECT id FROM plain');
	is(join(' ', grep { $answers{$_} eq 'committed' && !$has{$_} } keys %answers), '',
		"node $i has every acknowledged commit");
	is(join(' ', grep { $answers{$_} eq 'rolled back' && $has{$_} } keys %answers), '',
		"node $i has nothing that was rolled back");
}
$c->same_content('all nodes have the same data');

# A node that was down during the trial finds the difference when it catches up, and logs it.
$c->may_differ(qr/^(?:${\ join '|', map { quotemeta } @untried })/) if @untried;
$c->sql(1, 'DROP TABLE risky');    # the final check of the indexes would call its function
$c->settle;
done_testing();
