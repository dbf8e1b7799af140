# Work that does not meet on one server neither waits nor fails in a cluster.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(mode => 'transparent', calm => 1, setup => <<'SQL');
CREATE ROLE app;
CREATE TABLE old (x int);
CREATE VIEW report AS TABLE old;
CREATE MATERIALIZED VIEW summary AS TABLE report;
CREATE TABLE t (id int PRIMARY KEY);
CREATE TABLE job (id int PRIMARY KEY);
SQL
my ($one, $two, $watcher) = map { $c->session($_) } $c->all;

# ---- DDL ----

must($one, 'BEGIN; CREATE VIEW on_top AS TABLE summary');
ok(start_waiting($watcher, $two, 'BEGIN; DROP TABLE old CASCADE'), 'CASCADE waits for a new view that it reaches');
must($one, 'COMMIT');
is(outcome($two->finish), '', 'and then succeeds');
must($two, 'ROLLBACK');

for my $sql ('DROP TABLE old CASCADE', q{ALTER ROLE app LOGIN PASSWORD 'x'}, q{ALTER ROLE app SET work_mem = '5MB'})
{
	must($one, 'BEGIN; CREATE TABLE slow AS SELECT 1 AS n');
	is(outcome($c->try(2, "SET lock_timeout = '20s'; $sql")), '', "$sql does not wait for other DDL");
	must($one, 'COMMIT; DROP TABLE slow');
}
is($c->sql(3, q{SELECT to_regclass('on_top') IS NULL}), 't', 'the views are dropped');

# ---- maintenance ----

# A local transaction that reads and then writes keeps each command waiting.
my $local = $c->session(1);
my $id = 0;
for ([ 'VACUUM FULL t', 'SELECT' ], [ 'REINDEX TABLE t', 'DELETE' ])
{
	my ($sql, $first) = @$_;

	$id++;
	must($local, "BEGIN; $first FROM t WHERE id = 0");
	$one->start($sql);
	$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation'}, 1);
	is(must($two, 'SELECT count(*) FROM t'), 2 * ($id - 1), "another node reads during $sql");
	ok(start_waiting($watcher, $two, "INSERT INTO t VALUES ($id)"), 'a writer on another node waits behind it');
	is(outcome($local->run("INSERT INTO t VALUES (-$id); COMMIT")), '', 'the holder passes both');
	is(outcome($one->finish) . outcome($two->finish), '', 'and both succeed');
}

# ---- a writer passes DDL that waits for it through two local sessions ----

my $ddl = $c->session(1);
my $local_waits = 'SELECT count(*) FROM pg_locks WHERE NOT granted AND cardinality(pg_blocking_pids(pid)) > 0';
must($two, 'BEGIN; SELECT FROM t WHERE id = 2 FOR UPDATE');
ok(start_waiting($watcher, $one, 'BEGIN; SELECT FROM t WHERE id > 0 ORDER BY id FOR UPDATE; COMMIT'),
	'a session holds one row and waits for another node');
$local->start('BEGIN; UPDATE t SET id = 1 WHERE id = 1; COMMIT');
$c->wait_sql(1, $local_waits, 1);
$ddl->start('CREATE INDEX ON t (id)');
$c->wait_sql(1, $local_waits, 2);
$two->start('UPDATE t SET id = 2 WHERE id = 2; COMMIT');
is(join('', map { $_->finish->{err} } $two, $one, $local, $ddl), '', 'nobody gets a deadlock');
$ddl->quit;

# ---- a notified worker ----

# The worker polls without a pause, so it often sees the job before the producer has committed.
my $skipped = 0;
for my $job (1 .. 100)
{
	$one->start(qq{DO \$\$ BEGIN
		WHILE NOT EXISTS (SELECT FROM job WHERE id = $job) LOOP PERFORM pg_sleep(0); END LOOP;
		PERFORM FROM job WHERE id = $job FOR UPDATE SKIP LOCKED; ASSERT FOUND; END \$\$});
	must($two, "BEGIN; INSERT INTO job VALUES ($job); NOTIFY jobs; COMMIT");
	$skipped += !$one->finish->{ok};
}
is($skipped, 0, 'SKIP LOCKED finds a job whose notification can have arrived');

$_->quit for $one, $two, $watcher, $local;
done_testing();
