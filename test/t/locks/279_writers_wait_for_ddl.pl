# However a statement reaches a table, it waits for another node's DDL and then continues.
# No statement is retried here, so a wait with the local lock shows as 40001.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

MgLogs::expect(qr/there is no transaction in progress/);

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => <<'SQL');
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE t (id serial PRIMARY KEY, v int, parent int REFERENCES parent ON DELETE CASCADE);
CREATE VIEW shown AS SELECT id, v FROM t;
CREATE TABLE part (id int) PARTITION BY RANGE (id);
CREATE TABLE part1 PARTITION OF part FOR VALUES FROM (0) TO (10);
CREATE TABLE part2 PARTITION OF part FOR VALUES FROM (10) TO (20);
CREATE TABLE fires (id int);
CREATE TABLE earlier (id int);
CREATE FUNCTION in_sql() RETURNS void LANGUAGE sql AS 'UPDATE t SET v = v + 1';
CREATE FUNCTION in_trigger() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN UPDATE t SET v = v + 1; RETURN NULL; END';
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON fires INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION in_trigger();
INSERT INTO parent VALUES (1), (2);
INSERT INTO t (v, parent) VALUES (0, 1), (0, 2);
INSERT INTO part VALUES (11);
SQL
my ($watcher, $one, $two, $local) = map { $c->session($_) } 1, 1, 2, 2;

# Node 2 must wait in $waits until node 1 commits $held, and keep its earlier work.
sub waits_for
{
	my ($held, $waits, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($two, 'BEGIN; INSERT INTO earlier VALUES (1)');
	must($one, "BEGIN; $held");
	my $waited = start_waiting($watcher, $two, "$waits; COMMIT");
	must($one, 'COMMIT');
	my $r = $two->finish;
	$two->run('ROLLBACK') unless $r->{ok};
	return is($waited ? outcome($r) : 'no wait', $expected // '', "$waits waits for $held");
}

my $columns = 0;
sub alter { return "ALTER TABLE $_[0] ADD c" . ++$columns . ' int'; }

must($two, 'PREPARE bump (int) AS UPDATE t SET v = v + 1 WHERE id = $1');
for my $plan (qw(custom generic))
{
	must($two, "SET plan_cache_mode = force_${plan}_plan; EXECUTE bump (1)");
	waits_for(alter('t'), 'EXECUTE bump (1)');
}
waits_for(alter('t'), $_)
  for 'SELECT in_sql()', 'INSERT INTO fires VALUES (1)', 'UPDATE shown SET v = v + 1',
  'DELETE FROM parent WHERE id = 2', q{COPY t (v) FROM PROGRAM 'echo 0'};
waits_for(alter('parent'), 'INSERT INTO t (parent) VALUES (1)');
waits_for('TRUNCATE part1', 'INSERT INTO part1 VALUES (1)');

waits_for('LOCK part1; DELETE FROM part1', $_)
  for 'INSERT INTO part VALUES (1)', 'DELETE FROM part WHERE id = 1',
  q{COPY part FROM PROGRAM 'echo 1'}, 'UPDATE part SET id = 2 WHERE id = 11';
waits_for('ALTER SEQUENCE t_id_seq RESTART 50', 'INSERT INTO t DEFAULT VALUES RETURNING id', 50);
waits_for('CREATE OR REPLACE VIEW shown AS SELECT id, v, -v AS w FROM t',
	'UPDATE shown SET v = v + 1 WHERE id = 1 RETURNING w', -8);
waits_for('LOCK shown', 'EXECUTE bump (1)');
waits_for('ALTER TABLE fires RENAME TO old; CREATE TABLE fires (id int DEFAULT 7)',
	'INSERT INTO fires DEFAULT VALUES RETURNING id', 7);
waits_for('DROP TABLE old', 'DELETE FROM old', '42P01');

# ---- DDL waits for the tables that it locks without naming them ----
waits_for('INSERT INTO parent VALUES (3)', 'ALTER TABLE t DROP CONSTRAINT t_parent_fkey');
waits_for('INSERT INTO part VALUES (3)',   'DROP TABLE part2');

# ---- the cluster-wide lock lasts as long as the local one ----
sub is_free
{
	my $r = $one->run('BEGIN; LOCK t NOWAIT');
	must($one, 'ROLLBACK');
	return $r->{ok};
}

must($two, 'BEGIN; PREPARE unused AS DELETE FROM t');
ok(!is_free(), 'a statement that is only parsed holds its table');
must($two, q{ROLLBACK; BEGIN; SELECT pg_relation_size('t')});
ok(is_free(), 'a brief lock ends at once');
must($two, 'ROLLBACK');

# These locks exceed the session's slot.
my @views = map { "v$_" } 1 .. 170;
must($one, 'DO $$BEGIN ' . join('', map { "CREATE VIEW $_ AS SELECT;" } @views) . ' END$$');
must($two, 'BEGIN; SELECT FROM ' . join ', ', @views, 't');
ok(!is_free(), 'a query holds the last of many relations');
must($two, 'ROLLBACK');

for my $holder ($one, $local)
{
	must($holder, 'BEGIN; LOCK t');
	must($two,    'BEGIN; SAVEPOINT s');
	is(outcome($two->run('LOCK t IN ACCESS SHARE MODE NOWAIT')), '55P03', 'NOWAIT');
	must($two, 'ROLLBACK TO s');
	is(outcome($two->run('SET LOCAL lock_timeout = 200; TABLE t')), '55P03', 'lock_timeout');
	must($holder, 'ROLLBACK');
	must($two,    'ROLLBACK TO s; TABLE t');
	ok(!is_free(), 'the next attempt takes the lock');
	must($two, 'ROLLBACK');
}

$c->same_content('the nodes are equal');
done_testing();
