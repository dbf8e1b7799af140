# Every name that a release has published still exists, and every new name is recorded.
# test/upgrade/interface-<version>.txt has the names that this version added.  The file of a
# released version never changes.

use strict;
use warnings;

use FindBin;
use MgCluster;
use MgInterface;
use PostgreSQL::Test::Utils;
use Test::More;

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $c = MgCluster->new(nodes => 1, conf => "mgrepl.http_port = $port\n");
my %exists;
my %recorded;

MgCluster::wait_for('the HTTP endpoint', sub {
	%exists = map { $_ => 1 } MgInterface::names($c, $port);
	return $exists{'route /health'};
});
for my $file (glob "$FindBin::Bin/../../upgrade/interface-*.txt")
{
	my ($version) = $file =~ /interface-(.*)\.txt$/x;
	my @names = split /\n/x, slurp_file($file);

	$recorded{$_} = 1 for @names;
	is(join("\n", grep { !$exists{$_} } @names), '', "all names of release $version exist");
}
is(join("\n", grep { !$recorded{$_} } sort keys %exists), '',
	'all names are recorded; add new ones to interface-' . $c->status(1, 'version') . '.txt');

done_testing();
