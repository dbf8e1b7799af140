# A distant node gets sequence values although a nearer one wins every race for them.  A request
# takes at most three round trips: an attempt, the entry in the queue, and a second attempt.

use strict;
use warnings;

use MgCluster;
use MgDistant;
use MgLocks qw(must);
use Test::More;

my %cases = (
	monotonic => $MgCluster::transparent,
	loose => "$MgCluster::transparent -c mgrepl.monotonic_sequences=off",
	optimistic => $MgCluster::optimistic,
	ordered => '-c mgrepl.ordered_sequences=*');
my $c = MgCluster->new(MgDistant::options(),
	setup => join '', map { "CREATE TABLE $_ (id bigserial PRIMARY KEY);" } qw(moved altered),
	sort keys %cases);
my $proxy = MgDistant::separate($c, sub { $c->start_node(@_) });

# Runs the statement on node 2 until it has lost a race, which a busy machine can prevent.
sub until_lost
{
	my ($table, $sql) = @_;
	return MgCluster::wait_for('a lost attempt',
		sub { $c->sql(2, $sql); MgDistant::most_losses($c, 2, "${table}_id_seq") });
}

sub insert
{
	my ($table, $n) = @_;
	return "INSERT INTO $table SELECT FROM generate_series(1, $n) RETURNING id";
}

for my $table (sort keys %cases)
{
	local $ENV{PGOPTIONS} = $cases{$table};
	my $near = MgDistant::start_inserting($c, $table);
	my @sessions = map { $c->session($_) } $c->all;

	until_lost($table, insert($table, 1));
	$_->start(insert($table, 3)) for @sessions[ 1, 2 ];
	ok($_->finish->{ok}, "$table: two distant nodes insert at once") for @sessions[ 1, 2 ];
	if ($table eq 'monotonic' || $table eq 'ordered')
	{
		my @ids = map { must($sessions[ $_ % 3 ], insert($table, 1)) } 1 .. 6;
		is_deeply(\@ids, [ sort { $a <=> $b } @ids ], '... and values follow time');
	}

	# On a busy machine, the winner's next allocation can be late for the second attempt.
	cmp_ok(MgDistant::most_losses($c, $_, "${table}_id_seq"), '<=', 3,
		"... the queue serves node $_") for 2, 3;
	is(MgCluster::pgbench_stop($near)->{aborted}, 0, '... and node 1 meets no duplicate');
	$_->quit for @sessions;
}

my $near = MgDistant::start_inserting($c, 'moved');
is(until_lost('moved', q{SELECT setval('moved_id_seq', max(id) + 1000000) FROM moved}),
	1, 'setval() loses only once');
cmp_ok($c->sql(1, insert('moved', 1)), '>', 1_000_000, '... and node 1 goes on from there');
is(MgCluster::pgbench_stop($near)->{aborted}, 0, '... without an error');

# Node 2 applies its requests and their allocations again after the crash.
{
	local $ENV{PGOPTIONS} = $MgCluster::transparent;
	my $far = $c->session(2);

	$near = MgDistant::start_inserting($c, 'altered');
	until_lost('altered', insert('altered', 1));
	for my $increment (2, 3)
	{
		$far->start(insert('altered', 2));
		$c->sql(1, "ALTER SEQUENCE altered_id_seq INCREMENT $increment");
		my $result = $far->finish;
		ok($result->{ok}, 'no value repeats beside ALTER SEQUENCE') or diag($result->{err});
	}
	$far->quit;
	$c->kill_node(2);
	$c->start_node(2);
	$c->wait_synced(2);
	ok($c->try(2, insert('altered', 2))->{ok}, '... or after a crash');
	is(MgCluster::pgbench_stop($near)->{aborted}, 0, '... also on node 1');
}

$proxy->delay(0);
done_testing();
