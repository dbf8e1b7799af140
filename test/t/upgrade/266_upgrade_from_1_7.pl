# A cluster of release 1.7 in transparent mode is upgraded node by node, under load.
# Node 1 is the last.  Node 2 crashes instead of stopping.
# Both releases wait for each other's locks, and read each other's entries of format 4.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome start_waiting);
use MgRelease;
use MgRoaming;
use PostgreSQL::Test::Utils;
use Test::More;

my $release = MgRelease->new('1.7');
my $c = $release->cluster(mode => 'transparent', setup => $MgRoaming::tables . q{
CREATE TABLE filler AS SELECT 1 AS id, '' AS pad;
ALTER TABLE filler ADD PRIMARY KEY (id), ALTER pad SET STORAGE EXTERNAL;
CREATE TABLE packed (v text);
CREATE TABLE indexed AS SELECT 1 AS id;
CREATE FUNCTION gate(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('gate', true)).size IS NOT NULL LOOP
		PERFORM pg_sleep(0.05);
	END LOOP;
	RETURN id;
END $$;
CREATE DATABASE shop;
\c shop
CREATE EXTENSION mgrepl;
CREATE TABLE job (id serial PRIMARY KEY, item bigint UNIQUE)});
my $shop = $c->in('shop');
is($c->status(1, 'version'), '1.7', 'the cluster runs release 1.7');

# Both releases must give this value one name, although a new cluster hashes it differently.
my $enqueue = 'INSERT INTO job (item) VALUES (5000000000) ON CONFLICT (item) DO NOTHING RETURNING 1';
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

		# Only the reservation stops an optimistic writer.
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

# Returns the number of entries of format 4 in a node's log (host/log/segment.h).
sub renewed_entries
{
	my ($i) = @_;
	my $count = 0;

	for my $file (glob $c->node($i)->data_dir . '/pgsql_tmp.mgrepl/*.seg')
	{
		my $bytes = slurp_file($file);
		my $at = 64;

		while ($at + 26 <= length $bytes && substr($bytes, $at, 4) eq 'MGLR')
		{
			my ($length, $format) = unpack 'x4 V x16 v', substr $bytes, $at, 26;
			$count++ if $format == 4;
			$at += (24 + $length + 7) & ~7;
		}
	}
	return $count;
}

# Node 3 builds an index.  Its trial on node 2 lasts for enough log to make a renewal due.
sub check_long_work
{
	my ($stage, $renewed) = @_;
	my $gate  = $c->node(2)->data_dir . '/gate';
	my $build = $c->session(3);

	append_to_file($gate, '');
	$build->start("SET mgrepl.confirm_timeout = '10min'; CREATE INDEX ON indexed (gate(id))");
	$c->wait_sql(2, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", 1);
	$c->sql(3, "UPDATE filler SET pad = repeat(md5(random()::text), 25000);\n" x 4);
	unlink $gate or die $!;
	is($build->finish->{err}, '', "$stage: long work commits");
	$build->quit;
	$c->settle;
	is(renewed_entries($_), $renewed, "$stage: node $_ has $renewed entries of format 4") for 2, 3;
	return;
}

# Returns the bytes that node 2 sends for a value of 1 MB that compresses well.
sub bytes_of_long_value
{
	my $before = $c->status(2, 'replicated_bytes');

	$c->sql(2, q{INSERT INTO packed VALUES (repeat('x', 1000000))});
	return $c->status(2, 'replicated_bytes') - $before;
}

# Returns the number of files with pieces that node 2 has just before a large transaction commits.
sub streams_of_large_transaction
{
	return $c->sql(2, q{BEGIN;
		INSERT INTO packed SELECT string_agg(md5(n::text || g), '') FROM generate_series(1, 2) n,
			generate_series(1, 31250) g GROUP BY n;
		SELECT count(*) FROM pg_ls_dir(current_setting('mgrepl.gcache_dir') || '/spool') f
			WHERE split_part(f, '.', 1)::bigint >> 30 = 1;
		COMMIT});
}

check_long_work('release 1.7', 1);

$c->node(2)->stop('immediate');
my $clients = MgRoaming->start($c, clients => 2);

for my $i (2, 3, 1)
{
	if ($i == 1)
	{
		# The crash of a second node would give the clients errors.
		$clients->stop($c->all);
		check_long_work('beside release 1.7', 2);
		is(renewed_entries(1), 2, 'release 1.7 has both entries');
		cmp_ok(bytes_of_long_value(), '>', 1_000_000, 'release 1.7 gets no compressed value');
		is(streams_of_large_transaction(), 0, 'nor a streamed writeset');
		$c->kill_node(3);
		$release->start($c, 3);
		MgRelease::wait_for_all($c);
		is($c->status(3, 'version'), '1.7', 'a node goes back after a crash');
		$c->kill_node(3);
		MgRelease::upgrade($c, 3);
		MgRelease::wait_for_all($c);
		$c->sql(2, 'DELETE FROM roamed; UPDATE roamed_hot SET v = 0');
		$clients = MgRoaming->start($c, clients => 2);
	}
	$c->node($i)->stop('smart') if $i != 2;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	$shop->sql($_, "ALTER TABLE job ADD c${i}_$_ int") for $c->all;
	$shop->sql($_, qq{ALTER TABLE note ADD c${i}_$_ int DEFAULT f(1);
		CREATE INDEX ON note (f(column1)); CREATE INDEX ON note (column2)}) for $c->all;
	check_waits("node $i is upgraded");
	$clients->goes_on("node $i is upgraded");
}

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$shop->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
$clients->goes_on('the extension is updated');
$clients->stop($c->all);

MgCluster::wait_for('values to be sent compressed', sub { bytes_of_long_value() < 100_000 });
is(streams_of_large_transaction(), 1, 'large transactions are sent while they run');
is($c->sql($_, 'SELECT min(length(v)) FROM packed'), 1_000_000, "node $_ has the long values") for $c->all;
is($c->sql($_, "SELECT count(*) FROM pg_indexes WHERE tablename = 'indexed'"),
	2, "node $_ has both indexes") for $c->all;
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'the nodes agree');
MgRelease::same_objects_as_new($c, 1);

done_testing();
