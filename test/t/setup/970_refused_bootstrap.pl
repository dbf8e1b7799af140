# A bootstrap that a database's contents prevent changes nothing, so that database can be excluded.
# A new cluster keeps the current defaults even if its extension is of the previous release.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/changes to database .* are not replicated/);

my $c = MgCluster->lone_server(without_extension => 1, built_in => 1);
my ($admin, $shop, $metrics) = ($c->main, $c->in('shop'), $c->in('metrics'));

MgCluster::wait_for('the extension',
	sub { $admin->try(1, q{CREATE EXTENSION mgrepl VERSION '1.7'})->{ok} });
$admin->sql(1, 'CREATE DATABASE shop; CREATE DATABASE metrics');
$shop->sql(1, 'CREATE TABLE item (id int); CREATE UNLOGGED TABLE cart (id int)');
$metrics->sql(1, q{UPDATE pg_extension SET extname = 'timescaledb' WHERE extname = 'plpgsql'});

$admin->refuses(1, 'SELECT mgrepl.bootstrap()', '0A000', qr/"timescaledb" is not supported/,
	'an unsupported extension is an obstacle');
is($shop->sql(1, q{SELECT relpersistence, (SELECT count(*) FROM pg_trigger)
	FROM pg_class WHERE relname = 'cart'}), 'u|0', '... and other databases are unchanged');

$c->alter_system(1, 'mgrepl.databases' => 'shop');
my $r = $admin->try(1, 'SELECT mgrepl.bootstrap()');
ok($r->{ok}, 'the cluster can be created without that database') or BAIL_OUT($r->{err});
$admin->wait_synced(1);

$c->node(1)->restart;
$admin->wait_synced(1);
is($admin->sql(1, 'SHOW mgrepl.mode'), 'transparent', 'a restart brings no old default');

done_testing();
