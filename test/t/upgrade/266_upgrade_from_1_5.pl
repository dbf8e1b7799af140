# A cluster of release 1.5 in the README's configuration is upgraded node by node, under load.
# One of its nodes crashes instead of stopping.  Both releases wait for each other's unique values.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use MgRelease;
use MgRoaming;
use Test::More;

my $c = MgRelease->new('1.5')->cluster(mode => 'transparent', setup => $MgRoaming::tables . q{
CREATE DATABASE shop;
\c shop
CREATE EXTENSION mgrepl;
CREATE TABLE job (id serial PRIMARY KEY, item int UNIQUE)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.5', 'the cluster runs release 1.5');

my $enqueue = 'INSERT INTO job (item) VALUES (1) ON CONFLICT (item) DO NOTHING RETURNING item';
$shop->sql(1, $enqueue);
$shop->sql(1, q{CREATE EXTENSION citext; CREATE TABLE note AS VALUES (1, 'a'::citext), (2, 'B');
	CREATE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1 + 1});

sub check_waits
{
	my ($stage) = @_;
	my @sessions = map { $shop->session($_) } $c->all;

	for my $k (0 .. $#sessions)
	{
		my ($worker, $producer, $watcher) = @sessions[ $k, $k - 1, $k - 2 ];

		must($worker, 'BEGIN; DELETE FROM job');
		start_waiting($watcher, $producer, $enqueue);
		must($worker, 'COMMIT');
		is(outcome($producer->finish), 1, "$stage: a value that node " . ($k + 1) . ' frees is inserted again');

		# Only the reservation stops an optimistic writer, and release 1.5 has no writers' key.
		must($worker,   'BEGIN; CREATE INDEX ON job (item)');
		must($producer, 'TABLE note');
		must($producer, $_) for 'SET mgrepl.mode = optimistic', 'BEGIN; SET LOCAL lock_timeout = 50';
		is(outcome($producer->run('DELETE FROM job')),
			'55P03', "$stage: an index build on node " . ($k + 1) . ' stops writers');
		must($_, 'ROLLBACK') for $producer, $worker;
		must($producer, 'RESET mgrepl.mode');
	}
	$_->quit for @sessions;
	return;
}

# A migration of release 1.5 has no keys for its role and its search path.
sub check_old_migration
{
	my $old = $shop->session(1);

	$c->sql(2, 'ALTER EXTENSION mgrepl UPDATE');
	must($old, 'CREATE ROLE mover SUPERUSER');
	must($old, 'BEGIN; SET ROLE mover; CREATE TABLE moved ()');
	is($shop->try(2, "SET lock_timeout = 200; $_")->{sqlstate}, '55P03', "$_ waits for release 1.5")
		for 'ALTER ROLE mover NOSUPERUSER', 'CREATE SCHEMA mover';
	must($old, 'COMMIT');
	$old->quit;
	return;
}

$c->node(2)->stop('immediate');
my $clients = MgRoaming->start($c, clients => 2);

for my $i (2, 3, 1)
{
	$c->node($i)->stop('smart') if $i != 2;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	$shop->sql($_, "ALTER TABLE job ADD c${i}_$_ int") for $c->all;

	# The update is premature, but must not enable a format that the other nodes cannot read.
	$c->sql($i, 'ALTER EXTENSION mgrepl UPDATE') if $i == 3;
	$shop->sql($_, qq{ALTER TABLE note ADD c${i}_$_ int DEFAULT f(1);
		CREATE INDEX ON note (f(column1)); CREATE INDEX ON note (column2)}) for $c->all;
	check_waits("node $i is upgraded");
	check_old_migration() if $i == 2;
	$clients->goes_on("node $i is upgraded");
}

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$shop->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
$clients->goes_on('the extension is updated');
$clients->stop($c->all);

is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);

done_testing();
