# With mgrepl.cluster_locks on, clients of three nodes do something outside of the
# database, one at a time, while providers, servers and whole nodes end and come back.
# Where two have met all the same, one of them is told so by its COMMIT.
#
#   MGREPL_LONG=1   more faults
#   MG_SEED=4711    the same faults once more, as far as time allows

use strict;
use warnings;

use MgCluster;
use MgSeed;
use POSIX ();
use Test::More;

my $seed = MgSeed::init();
my $faults = $ENV{MGREPL_LONG} ? 40 : 6;

# Transparent sessions ignore mgrepl.cluster_locks.
my $c = MgCluster->new(nodes => 3, mode => 'optimistic', conf => "mgrepl.suspect_timeout = 1s\nmgrepl.inactive_timeout = 5s\nmgrepl.cluster_locks = on\n", setup => q{
CREATE TABLE machine (id int PRIMARY KEY);
INSERT INTO machine SELECT generate_series(1, 3);
CREATE TABLE used (name text PRIMARY KEY);
});
my $dir = PostgreSQL::Test::Utils::tempdir();

# A link named as the machine says who is at it.
sub turn
{
	my ($name) = @_;
	my $id = 1 + int rand 3;
	my ($lock, $link) = rand() < 0.5 ? ("pg_advisory_xact_lock($id)", "$dir/advisory$id") : ("id FROM machine WHERE id = $id FOR UPDATE", "$dir/row$id");
	my $write = rand() < 0.3 ? "INSERT INTO used VALUES ('$name');\n\\set before :ERROR\n" : '';

	return qq{BEGIN;
SELECT $lock;
\\set before :ERROR
\\if :before
ROLLBACK;
\\else
\\! ln -s $name $link 2>/dev/null || { echo $name met \$(readlink $link); rm -f $link; }
$write\\! [ "\$(readlink $link)" != $name ] || rm $link
COMMIT;
\\echo $name :before :ERROR
\\endif
};
}

my @clients;
for my $number (0 .. 5)
{
	my $pid = fork // die $!;
	if (!$pid)
	{
		my $node = $c->node(1 + $number % 3);
		my $n = 0;

		srand($seed + $number);
		while (!-e "$dir/stop")
		{
			open my $f, '>', "$dir/$number.sql" or die $!;
			print $f "SET lock_timeout = '4s';\n", map { turn("$number-" . ++$n) } 1 .. 50;
			close $f;
			system("psql -h @{[ $node->host ]} -p @{[ $node->port ]} -XAqt -d postgres -f $dir/$number.sql >> $dir/$number.out 2>> $dir/$number.err");
		}
		POSIX::_exit(0);
	}
	push @clients, $pid;
}

my $told = sub { my $n = 0; for my $i (0 .. 5) { $n += () = (-e "$dir/$i.out" ? PostgreSQL::Test::Utils::slurp_file("$dir/$i.out") : '') =~ / false false$/mg } return $n };
my @any = $c->faults;

for (1 .. $faults)
{
	my $before = $told->();

	MgCluster::wait_for('some work', sub { $told->() > $before + 30 });
	$c->wait_synced($_) for $c->all;
	$c->fault($any[ rand @any ], 1 + int rand 3);
}
PostgreSQL::Test::Utils::append_to_file("$dir/stop", '');
$c->wait_synced($_) for $c->all;
MgCluster::wait_for('the clients to end', sub { @clients = grep { waitpid($_, POSIX::WNOHANG()) == 0 } @clients; return !@clients });

my $out = join '', map { PostgreSQL::Test::Utils::slurp_file("$dir/$_.out") } 0 .. 5;
my %done = map { $_ => 1 } $out =~ /^(\d+-\d+) false false$/mg;
my @met = $out =~ /^(\d+-\d+ met \d+-\d+)$/mg;
note(scalar(keys %done) . ' have worked, ' . @met . ' have met another one');
is(join("\n", grep { /(\S+) met (\S+)/ && $done{$1} && $done{$2} } @met), '', 'nobody has worked beside another one without being told');
$c->same_content('all nodes hold the same');
done_testing();
