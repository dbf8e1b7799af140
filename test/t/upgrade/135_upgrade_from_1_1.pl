# All nodes of release 1.1 crash and are started with the current build.  Rows, sequences,
# prepared transactions, keys and membership survive.  ALTER EXTENSION mgrepl UPDATE then gives
# the objects of a new server.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);

my $release = MgRelease->new('1.1');
my $dir = PostgreSQL::Test::Utils::tempdir;

MgCluster::tool('', 'keygen', '--name=n1', "$dir/n1.key")->{exit} == 0 or BAIL_OUT('keygen failed');
my $c = $release->cluster(
	nodes => 1,
	keys => 0,
	conf => $MgCluster::transfer_conf . "max_prepared_transactions = 5\n",
	node_conf => { 1 => "mgrepl.key_file = '$dir/n1.key'\n" },
	setup => q{CREATE TABLE t (id serial PRIMARY KEY, v text);
		CREATE ROLE watcher; GRANT EXECUTE ON FUNCTION mgrepl.activity_rows() TO watcher});
for my $i (2, 3)
{
	$release->run(sub { $c->add_lone });
	$c->command($i, q{SELECT mgrepl.join('} . $c->sql(1, "SELECT mgrepl.invite('n$i')") . q{')});
	$c->wait_synced($i);
}
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 3) for $c->all;
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.keys', 3) for $c->all;
is($c->status($_, 'version'), '1.1', "node $_ runs release 1.1") for $c->all;

$c->sql($_, q{INSERT INTO t (v) SELECT 'old' FROM generate_series(1, 100)}) for $c->all;
$c->sql(2, q{BEGIN; INSERT INTO t (v) VALUES ('applied'); PREPARE TRANSACTION 'applied'});
$c->settle;
$c->pause_appliers($_) for 2, 3;

# A new column's value for existing rows has changed its form in the log since 1.1.
$c->sql(1, <<'SQL');
INSERT INTO t (v) SELECT 'unapplied' FROM generate_series(1, 100);
DELETE FROM t WHERE id <= 10;
CREATE TABLE late AS SELECT 1 AS id;
CREATE FUNCTION drawn() RETURNS text STABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN md5(random()::text); END';
ALTER TABLE late ADD t text DEFAULT drawn();
BEGIN; INSERT INTO t (v) VALUES ('unapplied'); PREPARE TRANSACTION 'unapplied';
SQL
my %state = (
	rows => q{SELECT md5(string_agg(t::text, '' ORDER BY id)), (SELECT late::text FROM late) FROM t},
	'prepared transactions' => 'SELECT gid FROM pg_prepared_xacts ORDER BY 1',
	keys => 'SELECT line FROM mgrepl.keys ORDER BY 1',
	members => 'SELECT id, name FROM mgrepl.members ORDER BY 1');
my %expected = map { $_ => $c->sql(1, $state{$_}) } keys %state;
my $allocated = $c->sql(1, 'SELECT max(id) FROM t');
cmp_ok($c->status($_, 'committed_seqno') + 3, '<', $c->status(1, 'committed_seqno'),
	"node $_ has not applied these transactions") for 2, 3;

$c->kill_node($c->all);
MgRelease::upgrade($c, $c->all);
$c->wait_synced($_) for $c->all;
$c->settle;
for my $i ($c->all)
{
	is($c->sql($i, $state{$_}), $expected{$_}, "node $i has its $_") for sort keys %state;
}
for my $i ($c->all)
{
	cmp_ok($c->sql($i, 'INSERT INTO t DEFAULT VALUES RETURNING id'),
		'>', $allocated, "the sequence continues on node $i");
}
$c->sql(3, q{COMMIT PREPARED 'applied'; COMMIT PREPARED 'unapplied'});
$c->settle;
is($c->sql(2, q{SELECT count(*) FROM t WHERE v ~ 'applied'}), 102, 'prepared transactions commit');

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
is($c->sql(1, q{SELECT has_function_privilege('watcher', 'mgrepl.activity_list()', 'EXECUTE')}),
	't', 'a privilege passes to the successor of a function');
is($c->sql(1, q{SELECT count(*) FROM pg_init_privs WHERE initprivs::text ~ 'watcher'}),
	0, 'and pg_dump does not take it for a default');
$c->sql($_, 'SET mgrepl.replicate = off; REVOKE ALL ON FUNCTION mgrepl.activity_list() FROM watcher')
  for $c->all;
ok($c->try(1, 'DROP ROLE watcher')->{ok}, 'nothing else refers to the role');
MgRelease::same_objects_as_new($c, 1);

done_testing();
