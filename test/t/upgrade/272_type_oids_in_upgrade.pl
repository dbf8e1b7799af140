# A member of release 1.3 applies DDL with its own type OIDs.  mgreplctl doctor finds these types,
# and its repair works.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use MgTypes;
use Test::More;

my $old = MgRelease->new('1.3');
my $c = $old->cluster(nodes => 2, calm => 1, conf => $MgCluster::transfer_conf,
	setup => 'CREATE DATABASE shop');
my $shop = $c->in('shop');

sub doctor
{
	$c->settle;
	return MgCluster::tool('', 'doctor', '-d', $c->node(1)->connstr('postgres'))->{out};
}

sub wait_for_both
{
	$c->wait_synced($_) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2) for $c->all;
	return;
}

$c->node(1)->stop;
MgRelease::upgrade($c, 1);
wait_for_both();
$shop->sql(1, 'CREATE TABLE beside (id int PRIMARY KEY)');
like(doctor(), qr/^note on .*"shop".*: public.beside \(1 in all\)/m, 'a row type is only mentioned');

$c->node(2)->stop;
$shop->sql(1, q{CREATE TYPE mood AS ENUM ('glad'); ALTER TABLE beside ADD m mood[];
	INSERT INTO beside VALUES (1, '{glad}')});
$old->start($c, 2);
wait_for_both();
$c->settle;
is($shop->sql(2, 'SELECT m FROM beside'), '{glad}', 'a member of 1.3 reads the log later');
is($c->status(2, 'definitions_differ'), 0, 'and sees no difference');

$c->node(2)->stop;
MgRelease::upgrade($c, 2);
wait_for_both();
my ($donor, $name) = map { $c->node($_)->name } $c->all;
my $report = doctor();
like($report,
	qr/^$name: type OIDs in database "shop" .*: public.mood, public.beside .*\n.*\n.*sst_donor to $donor/m,
	'doctor names the types and the repair');

$c->sql(2, "ALTER SYSTEM SET mgrepl.sst_donor = '$donor'; SELECT pg_reload_conf(); SELECT mgrepl.leave()");
$c->command(2, $report =~ /then (SELECT mgrepl.rebuild\(.*?\))/);
wait_for_both();
$shop->sql(2, 'CREATE TYPE afterwards AS ENUM ()');
MgTypes::same($shop, 'the OIDs are equal after the repair');
unlike(doctor(), qr/type OIDs/, 'and doctor is satisfied');

done_testing();
