# Nodes are upgraded one after the other, under load; old and new ones are members of one
# cluster meanwhile.  ALTER EXTENSION mgrepl UPDATE on each ends it, and what there is then is
# what a new server has.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use MgRoaming;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgRelease->new('1.1')->cluster(nodes => 3, conf => $MgCluster::transfer_conf, setup => $MgRoaming::tables
	  . '; CREATE ROLE watcher; GRANT EXECUTE ON FUNCTION mgrepl.activity_rows() TO watcher');
is($c->status(1, 'version'), '1.1', 'a cluster of the version before');
my $clients = MgRoaming->start($c, clients => 3);

# ---- one node after the other ----
for my $i (2, 3, 1)
{
	$clients->goes_on("before node $i");
	$c->node($i)->stop('smart');

	# The first one finds in the log what an old node has written meanwhile: a value for old rows has changed its form.
	$c->sql(1, q{CREATE TABLE grown (id int PRIMARY KEY); INSERT INTO grown VALUES (1);
		CREATE FUNCTION drawn() RETURNS text STABLE LANGUAGE plpgsql AS 'BEGIN RETURN md5(random()::text); END';
		ALTER TABLE grown ADD t text DEFAULT drawn()}) if $i == 2;
	MgRelease::upgrade($c, $i);
	$c->wait_synced($i);
	$c->wait_size(3);

	# Definitions, row by row and in large pieces, from it and to it.
	$c->sql($_, "CREATE TABLE at_${i}_by_$_ (id serial PRIMARY KEY, t text); INSERT INTO at_${i}_by_$_ (t) SELECT repeat(md5(g::text), 10) FROM generate_series(1, 5000) g") for 1 .. 3;
	$c->settle;
	is($c->sql($i, "SELECT count(*) FROM at_${i}_by_" . ($i % 3 + 1)), 5000, "node $i takes part");

	# Upgraded nodes verify among themselves; the old one ignores their messages.
	if ($i == 3)
	{
		$c->sql(3, q{CREATE FUNCTION pg_temp.verify(boolean) RETURNS void LANGUAGE C AS 'mgrepl', 'mgrepl_verify';
			SET mgrepl.replicate = off; INSERT INTO grown VALUES (2); SELECT pg_temp.verify(true); DELETE FROM grown WHERE id = 2});
		like(slurp_file($c->node(3)->logfile), qr/"public.grown" at seqno \d+: rows differ on n\d, n\d$/m, 'verification works beside an old node');
	}

	# Either the old nodes know its steps, or none of them would take a step for the whole.
	my $r = $c->try($i, 'CREATE INDEX CONCURRENTLY roamed_n ON roamed (n)');
	like($r->{ok} ? '' : $r->{err}, qr/^$|0A000.*earlier version/, 'an index is built in steps, or not at all');
	$c->settle;
	is($c->sql($_, q{SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('roamed_n') AND indisvalid}), $r->{ok} ? 1 : 0, "so says node $_") for $c->all;
	$c->sql($i, 'DROP INDEX roamed_n') if $r->{ok};

	# Node 1 runs the earlier release, and node 2 has its SQL objects.  Both apply tokens and fences.
	next if $i != 3;
	$c->sql(3, 'ALTER EXTENSION mgrepl UPDATE');
	$c->sql(3, 'SELECT mgrepl.enable_commit_tokens()');
	for ([ 'COMMIT', 'committed' ], [ 'ROLLBACK', 'aborted' ])
	{
		my $token = $c->sql(3, "BEGIN; SELECT mgrepl.commit_token(); $_->[0]");
		ok($c->wait_sql(3, "SELECT mgrepl.commit_status('$token')", $_->[1]), "a token in a mixed cluster: $_->[1]");
	}
	$c->settle;
}

# ---- all have the new files; a node comes before the extension is updated ----
my $new = $c->add_lone(conf => "dynamic_library_path = '\$libdir'\n");
$c->join_by_snapshot($new, 1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
my $version = $c->status(1, 'version');
is($c->sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}), $version, "node $_ has the objects of version $version") for $c->all;
$clients->goes_on('afterwards');
$clients->stop($c->all);
is($c->sql(1, 'SELECT count(*) FROM mgrepl.drift'), 0, 'what is new works');

is($c->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.activity_list()', 'EXECUTE')}), 't',
	'a privilege passes to the successor of a function');
is($c->sql(1, q{SELECT count(*) FROM pg_init_privs WHERE initprivs::text ~ 'watcher'}), 0,
	'and pg_dump does not take it for a default');
$c->sql($_, 'SET mgrepl.replicate = off; REVOKE ALL ON FUNCTION mgrepl.activity_list() FROM watcher')
  for $c->all;
ok($c->try(1, 'DROP ROLE watcher')->{ok}, 'nothing else refers to the role');

# ---- and there is nothing else than on a new server ----
MgRelease::same_objects_as_new($c, 1);

done_testing();
