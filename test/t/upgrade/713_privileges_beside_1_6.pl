# Beside a member of release 1.6, grants work in both directions, and verification leaves privileges
# alone until all members can compare them.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

MgLogs::expect(qr/mgrepl: verification of/);

my $old = MgRelease->new('1.6');
my $c = $old->cluster(nodes => 3, calm => 1, setup => q{CREATE TABLE t (id int PRIMARY KEY);
	CREATE ROLE lead; CREATE ROLE reader; CREATE ROLE zebra ROLE lead; CREATE ROLE ant ROLE lead;
	GRANT ALL ON t TO ant, zebra WITH GRANT OPTION});

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

sub findings_of_pass_on
{
	my ($i) = @_;

	$c->sql($i, 'SELECT mgrepl.verify()');
	return $c->sql($i, 'SELECT table_name, result, nodes FROM mgrepl.verify_findings');
}

upgrade($_) for 2, 3;
is($c->status(1, 'version'), '1.6', 'node 1 runs release 1.6');

$c->sql(1, 'SET ROLE lead; GRANT SELECT ON t TO reader');
$c->sql(2, 'SET ROLE lead; GRANT INSERT ON t TO reader');
$c->settle;
like($c->sql($_, q{SELECT relacl FROM pg_class WHERE relname = 't'}), qr{reader=ar/zebra},
	"node $_ has the grantor that one server would choose") for $c->all;

$c->sql(3, 'SET mgrepl.replicate = off; GRANT UPDATE ON t TO reader');
is(findings_of_pass_on($_), '', "a pass on node $_ reports nothing") for 1, 2;
is($c->status($_, 'data_independent'), 'yes', "the passes count for node $_") for 1, 2;

upgrade(1);
is(findings_of_pass_on(2), 'pg_catalog.privileges|rows differ|n3',
	'after the upgrade, the difference is found');
$c->sql(3, 'SET mgrepl.replicate = off; REVOKE UPDATE ON t FROM reader');

done_testing();
