# test/upgrade/interface.txt lists exactly the public names that exist.  test/upgrade/removed-names
# checks that CHANGELOG.md mentions each name that the list has lost.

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
my %recorded = map { $_ => 1 }
  split /\n/x, slurp_file("$FindBin::Bin/../../upgrade/interface.txt");

MgCluster::wait_for('the HTTP endpoint', sub {
	%exists = map { $_ => 1 } MgInterface::names($c, $port);
	return $exists{'route /health'};
});
is(join("\n", grep { !$exists{$_} } sort keys %recorded), '',
	'all listed names exist; move removed ones from interface.txt to CHANGELOG.md');
is(join("\n", grep { !$recorded{$_} } sort keys %exists), '',
	'all names are listed; add new ones to interface.txt');

done_testing();
