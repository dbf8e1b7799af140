# A cluster of release 1.3 in the README's configuration is upgraded node by node, under load.
# One of its nodes crashes instead of stopping.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must);
use MgRelease;
use MgRoaming;
use Test::More;

my $c = MgRelease->new('1.3')->cluster(nodes => 3, mode => 'transparent', setup => $MgRoaming::tables . q{
CREATE DATABASE shop;
\c shop
CREATE TABLE big (id int PRIMARY KEY, n int, filler text);
CREATE TABLE orders (id serial PRIMARY KEY)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.3', 'the cluster runs release 1.3');

$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;
$c->node(2)->stop('immediate');

# Release 1.3 streams a transaction of this size.  Node 2 will get it from a gcache.
my $big_rows = 20_000;
my $big_sum = 'SELECT count(*), sum(n) FROM big';
MgCluster::wait_for('a streamed transaction', sub {
	$shop->sql(1, "TRUNCATE big; BEGIN;
		INSERT INTO big SELECT g, 0, repeat('x', 130) FROM generate_series(1, $big_rows) g; COMMIT");
	$shop->wait_sql(3, $big_sum, "$big_rows|0");
	return $c->status(3, 'applied_streamed') > 0;
});

my $clients = MgRoaming->start($c, clients => 2);
my $orders = 3;

for my $i (2, 3, 1)
{
	my $holder = $c->session($i == 1 ? 2 : 1);
	must($holder, 'SELECT pg_advisory_lock(1)');
	$c->node($i)->stop('smart') if $i != 2;
	MgRelease::upgrade($c, $i);
	$c->wait_synced($i);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 3) for $c->all;
	$c->wait_sql($i, 'SELECT pg_try_advisory_xact_lock(2)', 't');
	is($c->sql($i, 'SELECT pg_try_advisory_lock(1)'), 'f', "node $i is upgraded: a lock still holds");
	$holder->quit;
	if ($i == 2)
	{
		is($shop->sql(2, $big_sum), "$big_rows|0", 'a streamed transaction is applied from the gcache');
		$shop->sql($_, "SET mgrepl.streaming = on; UPDATE big SET n = n + 1, filler = repeat('$_', 130)")
		  for 1, 2;
		is($shop->sql($_, $big_sum), "$big_rows|" . 2 * $big_rows,
			"node $_ has the large transactions of both releases") for $c->all;
		is($c->status(2, $_), 0, "$_ stays 0 beside release 1.3") for qw(applied_streamed frames_damaged);
	}
	for my $writer ($c->all)
	{
		$shop->sql($writer, "ALTER TABLE orders ADD c$orders int;
			BEGIN; INSERT INTO orders DEFAULT VALUES; ANALYZE orders; COMMIT");
		$orders++;
		$c->settle;
	}
	is($shop->sql($_, 'SELECT count(*) FROM orders'), $orders, "node $i is upgraded: rows of node $_")
	  for $c->all;
	$clients->goes_on("node $i is upgraded");
}

# An unlocked attempt that fails is repeated, and each attempt leaves a dead row.
sub attempts
{
	my ($table) = @_;

	local $ENV{PGOPTIONS} = '-c mgrepl.mode=transparent';
	$shop->sql(1, "BEGIN; CREATE TABLE $table (id int PRIMARY KEY); INSERT INTO $table VALUES (1); COMMIT");
	$shop->try(1, "INSERT INTO $table VALUES (1)");
	return $shop->sql(1, "BEGIN; INSERT INTO $table VALUES (2) RETURNING (ctid::text::point)[1] - 2; COMMIT");
}

$c->sql(1, 'BEGIN; ALTER EXTENSION mgrepl UPDATE; ROLLBACK');
is(attempts('before_update'), 1, 'statements lock first while a node can go back');
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
is(attempts('after_update'), 2, 'and run unlocked afterward');
$clients->stop($c->all);

$shop->sql(1, 'CREATE EXTENSION mgrepl');
$c->settle;
is($shop->sql(2, 'SELECT count(*) FROM mgrepl.members'), 3, 'the views work in a further database');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);

done_testing();
