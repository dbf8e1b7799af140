# A cluster of release 1.4 in the README's configuration is upgraded node by node, under load.
# One of its nodes crashes instead of stopping.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome requests);
use MgRelease;
use MgRoaming;
use Test::More;

my $c = MgRelease->new('1.4')->cluster(nodes => 3, mode => 'transparent', setup => $MgRoaming::tables . q{
CREATE ROLE watcher;
GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO watcher;
CREATE DATABASE shop;
\c shop
CREATE EXTENSION mgrepl;
CREATE TABLE big (id int PRIMARY KEY, n int, filler text);
CREATE TABLE stock (tenant int, id int, PRIMARY KEY (tenant, id));
CREATE TABLE orders (id serial PRIMARY KEY)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.4', 'the cluster runs release 1.4');

$shop->sql($_, 'INSERT INTO orders DEFAULT VALUES') for $c->all;
is(MgCluster::tool('', @$_, 'n2', '-d', $c->node(2)->connstr('postgres'))->{exit}, 0,
	"the new mgreplctl can $_->[0] a node") for [qw(drain --timeout=0)], ['undrain'];
$c->node(2)->stop('immediate');

# Node 2 will get this transaction from a gcache.
my $big_rows = 20_000;
my $big_sum = 'SELECT count(*), sum(n) FROM big';
$shop->sql(1, "INSERT INTO big SELECT g, 0, repeat('x', 130) FROM generate_series(1, $big_rows) g");

my $clients = MgRoaming->start($c, clients => 2);
my $orders = 3;

my $unused = 0;

# Each node earns a prefix, if the releases permit that, and then holds a row in it.
sub check_prefixes
{
	my ($stage) = @_;
	my @sessions = map { $shop->session($_) } $c->all;

	for my $k (0 .. $#sessions)
	{
		requests($sessions[$k], join ';', map { "INSERT INTO stock VALUES ($k, " . ++$unused . ')' } 1 .. 4);
		my $insert = "INSERT INTO stock VALUES ($k, " . ++$unused . ')';

		must($sessions[$k], "BEGIN; $insert");
		is(join(' ', map { outcome($_->run("SET lock_timeout = 50; $insert")) } @sessions[ $k - 2, $k - 1 ]),
			'55P03 55P03', "$stage: the others wait for a row of tenant $k");
		must($sessions[$k], 'COMMIT');
	}
	$_->quit for @sessions;
	return;
}

# The new mgreplctl either works on a node of the old release, or refuses before it drains it.
sub check_commands
{
	my $ctl = sub {
		my $r = MgCluster::tool('', @_, '-d', $c->node(3)->connstr('postgres'));
		return "$r->{exit}: $r->{out}$r->{err}";
	};

	like($ctl->(qw(restart n3)), qr/^5: .*version 1.5/, 'an old node cannot restart by name');
	like($ctl->(qw(hba add host all watcher all reject)), qr/^[15]: /, '... or take access rules');
	like($ctl->(qw(undrain n3)), qr/^0: node "n3" was not drained/, '... and stays open');
	return;
}

for my $i (2, 3, 1)
{
	my $holder = $c->session($i == 1 ? 2 : 1);
	must($holder, 'SELECT pg_advisory_lock(1)');
	$c->node($i)->stop('smart') if $i != 2;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	$c->wait_sql($i, 'SELECT pg_try_advisory_xact_lock(2)', 't');
	is($c->sql($i, 'SELECT pg_try_advisory_lock(1)'), 'f', "node $i is upgraded: a lock still holds");
	$holder->quit;
	if ($i == 2)
	{
		is($shop->sql(2, $big_sum), "$big_rows|0", 'a large transaction is applied from the gcache');
		$shop->sql($_, "UPDATE big SET n = n + 1, filler = repeat('$_', 130)")
		  for 1, 2;
		is($shop->sql($_, $big_sum), "$big_rows|" . 2 * $big_rows,
			"node $_ has the large transactions of both releases") for $c->all;
		is($c->status($_, 'frames_damaged'), 0, "node $_ could read all frames") for $c->all;
		check_commands();
	}
	for my $writer ($c->all)
	{
		$shop->sql($writer, "ALTER TABLE orders ADD c$orders int;
			BEGIN; INSERT INTO orders DEFAULT VALUES; UPDATE orders SET c$orders = 1; ANALYZE orders; COMMIT");
		$orders++;
		$c->settle;
	}
	is($shop->sql($_, 'SELECT count(*) FROM orders'), $orders, "node $i is upgraded: rows of node $_")
	  for $c->all;
	check_prefixes("node $i is upgraded");
	$clients->goes_on("node $i is upgraded");
}

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$shop->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
$clients->goes_on('the extension is updated');
my $versions = q{SELECT (ctid::text::point)[1] FROM twice};
$shop->sql(1, 'CREATE TABLE twice (n serial); BEGIN; INSERT INTO twice DEFAULT VALUES; UPDATE twice SET n = 0; COMMIT');
is($shop->sql(2, $versions), 2, 'now each change of a row is replicated');
$c->sql(1, q{SELECT mgrepl.set('mgrepl.quorum', 'voters')});
$c->wait_sql($_, q{SELECT value FROM mgrepl.status WHERE name = 'quorum'}, 'voters') for $c->all;
$clients->goes_on('the members keep their votes');
$clients->stop($c->all);

# The log and the saved state now have both the old and the new formats.
$c->kill_node($c->all);
$c->start_node($_) for $c->all;
$c->wait_synced($_) for $c->all;
is($c->status(3, 'quorum'), 'voters', 'the new quorum rule outlasts a crash of all nodes');

is($c->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.mark(text)', 'EXECUTE')}),
	't', 'a granted privilege is kept');
is($c->sql(1, q{SELECT count(*) FROM pg_init_privs WHERE initprivs::text ~ 'watcher'}),
	0, 'and pg_dump does not take it for a default');
$c->sql($_, 'SET mgrepl.replicate = off; REVOKE ALL ON FUNCTION mgrepl.mark(text) FROM watcher')
  for $c->all;
is($shop->sql(2, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}),
	$c->status(2, 'version'), 'the update of a further database is replicated');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);

done_testing();
