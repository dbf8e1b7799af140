# In a trial, only recorded indexes give way; other local obstacles become errors for the client.
# A rolling upgrade under load loses no commit.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, setup => q{
CREATE TABLE t (id int PRIMARY KEY, a int);
CREATE TABLE busy (id bigserial PRIMARY KEY)});

sub locally
{
	my ($node, $sql) = @_;
	$c->settle;
	return $c->sql($node, "SET mgrepl.replicate = off; $sql");
}

# ---- local rows ----
my $session = $c->session(1);
$session->run('BEGIN; INSERT INTO t VALUES (0, 1); UPDATE t SET a = 1 WHERE id = 0');
locally(1, 'INSERT INTO t VALUES (1, 1)');
like($session->run('UPDATE t SET a = 2 WHERE id = 1; COMMIT')->{err}, qr/ERROR.*"n[23]"/s,
	'a transaction that was already open cannot commit a change of a local row');
$session->quit;
locally(1, 'DELETE FROM t WHERE id = 1');

# ---- indexes ----
locally(2, 'CREATE INDEX recorded ON t (a); CREATE INDEX divides ON t ((1 / a))');
ok($c->try(1, 'CREATE INDEX recorded ON t (a, id)')->{ok}, 'a recorded index gives up its name');
ok($c->try(1, 'INSERT INTO t VALUES (2, 0)')->{ok}, 'and accepts a row that it cannot store');
$c->settle;
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'divides'::regclass}), 'f',
	'by becoming invalid');

locally(2, q{DROP INDEX divides; CREATE INDEX old ON t (a);
	SELECT mgrepl.forget_local_changes('t')});
like($c->try(1, 'CREATE INDEX old ON t (id)')->{err}, qr/ERROR.*"n2"/s,
	'an index without a record makes the statement fail');
is($c->sql(2, q{SELECT to_regclass('old')}), 'old', 'and stays');
locally(2, 'DROP INDEX old');

# ---- pending columns ----
$c->sql(2, 'SET mgrepl.osu_method = RSU; ALTER TABLE t ADD x int');
like($c->try(1, $_)->{err}, qr/during its rolling upgrade/, "another node refuses $_")
  for 'ALTER TABLE t ADD x int', 'ALTER TABLE t ADD y int', 'CREATE VIEW v AS SELECT * FROM t';
$c->sql(2, 'SET mgrepl.osu_method = RSU; ALTER TABLE t DROP x');

# ---- a rolling upgrade does not hide an incompatible change ----
$c->sql(1, 'CREATE TABLE u (id int PRIMARY KEY, a int); CREATE UNIQUE INDEX u_a ON u (a)');
locally(2, 'DROP INDEX u_a');
$c->sql(2, 'SET mgrepl.osu_method = RSU; CREATE INDEX u_a ON u (a)');
$c->wait_synced(2);
like($c->try(2, 'INSERT INTO u VALUES (1, 0), (2, 0)')->{err}, qr/ERROR.*"n[13]"/s,
	'rows are still confirmed if the new index replaces a unique one');
$c->sql(1, 'DROP TABLE u');

# ---- under load ----
my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';
append_to_file($script, "INSERT INTO busy (id) VALUES (DEFAULT);\n");
my @load = map { $c->pgbench_start($_, '-f', $script, qw(-T 600 -R 100 --max-tries 100)) } $c->all;
for my $sql ('ALTER TABLE busy ADD n int NOT NULL DEFAULT 7', 'CREATE INDEX by_n ON busy (n)')
{
	for my $node ($c->all)
	{
		my $rows = $c->sql($node, 'SELECT count(*) FROM busy');
		$c->wait_sql($node, "SELECT count(*) > $rows + 30 FROM busy");
		$c->sql($node, "SET mgrepl.osu_method = RSU; $sql");
	}
}
MgCluster::pgbench_stop($_) for @load;
$c->settle;
my $acknowledged = 0;
$acknowledged += $_->{done} for @load;
is($_->{aborted}, 0, "the client of node $_->{node} has met nothing but conflicts") for @load;
is($c->sql($_, q{SELECT count(*), (SELECT count(*) FROM mgrepl.local_changes WHERE rolling)
	FROM busy WHERE n = 7}), "$acknowledged|0", "node $_ has every row, and has finished")
  for $c->all;

done_testing();
