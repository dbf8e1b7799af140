# DDL in a partition tree stops the sessions of other nodes that it would stop on one server.
# Each statement stays uncommitted while the others run, and none is retried.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome requests start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => <<'SQL');
CREATE TABLE other (id int PRIMARY KEY);
CREATE TABLE tree (k int, id serial, PRIMARY KEY (k, id)) PARTITION BY LIST (k);
CREATE TABLE leaf1 PARTITION OF tree FOR VALUES IN (1);
CREATE TABLE leaf2 PARTITION OF tree FOR VALUES IN (2);
CREATE TABLE branch PARTITION OF tree FOR VALUES IN (3, 4) PARTITION BY LIST (k);
CREATE TABLE leaf3 PARTITION OF branch FOR VALUES IN (3);
CREATE TABLE rest PARTITION OF tree DEFAULT;
ALTER TABLE tree ADD CONSTRAINT positive CHECK (k > 0) NOT VALID;
CREATE TABLE loose (LIKE tree INCLUDING CONSTRAINTS);
CREATE TABLE mother (a int);
CREATE TABLE father (b int);
CREATE TABLE child () INHERITS (mother, father);
CREATE TABLE target (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE target1 PARTITION OF target FOR VALUES IN (1);
CREATE TABLE target2 PARTITION OF target FOR VALUES IN (2);
CREATE TABLE source (k int, target int REFERENCES target) PARTITION BY LIST (k);
CREATE TABLE source1 PARTITION OF source FOR VALUES IN (1);
CREATE TABLE source2 PARTITION OF source FOR VALUES IN (2);
CREATE TABLE direct (target int REFERENCES target2);
CREATE TABLE named (what regclass);
INSERT INTO target VALUES (1), (2);
CREATE TYPE mood AS ENUM ('good');
CREATE SCHEMA many;
CREATE TABLE big (k int, m mood) PARTITION BY LIST (k);
DO $$ BEGIN FOR i IN 1 .. 220 LOOP
	EXECUTE format('CREATE TABLE big%s PARTITION OF big FOR VALUES IN (%1$s)', i);
	EXECUTE format('CREATE TABLE many.t%s ()', i);
END LOOP; END $$;
SQL
my ($watcher, $one, $two, $open) = map { $c->session($_) } 1, 1, 2, 2;
must($_, q{SET lock_timeout = '60s'}) for $one, $two;

# Node 2 commits each statement while node 1 holds $ddl.
sub admits
{
	my ($ddl, @others) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($one, "BEGIN; $ddl");
	is($two->run($_)->{err}, '', "$ddl admits $_") for @others;
	return is($one->run('COMMIT')->{err}, '', "$ddl commits");
}

sub stops
{
	my ($ddl, $other, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($one, "BEGIN; $ddl");
	my $waited = start_waiting($watcher, $two, $other);
	must($one, 'COMMIT');
	my $result = outcome($two->finish);
	return is($waited ? $result : 'no wait', $expected // '', "$ddl stops $other");
}

# ---- siblings ----

my ($routed, $direct) = map { "INSERT INTO $_ VALUES (1)" } qw(tree leaf1);
must($open, "BEGIN; $routed");
admits('CREATE INDEX ON leaf2 (id)', $routed, 'CREATE INDEX ON leaf3 (id)',
	'ALTER TABLE tree ATTACH PARTITION loose FOR VALUES IN (5)');
admits($_, $routed, $direct)
  for 'TRUNCATE leaf2', 'ALTER TABLE branch ADD CHECK (id > 0)',
  'ALTER TABLE tree VALIDATE CONSTRAINT positive',
  'CREATE TABLE leaf4 PARTITION OF branch FOR VALUES IN (4)';
is($open->run('COMMIT')->{err}, '', 'a writer of a sibling was open throughout');

# The parent is locked, so only sessions that have cached the sibling's bound can insert there.
must($open, $direct);
must($open, "BEGIN; $direct");
admits($_, $direct, 'TRUNCATE leaf2')
  for 'ALTER TABLE tree DETACH PARTITION loose',
  'CREATE TABLE leaf6 PARTITION OF tree FOR VALUES IN (6)', 'DROP TABLE leaf6';
admits('ALTER TABLE tree ATTACH PARTITION loose FOR VALUES IN (5)', $routed);
is($open->run('COMMIT')->{err}, '', 'so was one beside changes of the parent');

must($one, 'CREATE INDEX whole ON ONLY tree (id)');
admits('ALTER INDEX whole ATTACH PARTITION leaf2_id_idx', $routed);
admits($_, 'INSERT INTO mother VALUES (1)', 'INSERT INTO child VALUES (1)')
  for 'CREATE TABLE second () INHERITS (mother)', 'ALTER TABLE second NO INHERIT mother',
  'ALTER TABLE second INHERIT mother', 'DROP TABLE second';

# ---- what must still wait ----

stops('ALTER TABLE tree DETACH PARTITION loose',
	'INSERT INTO tree VALUES (5) RETURNING tableoid::regclass', 'rest');
stops('ALTER TABLE tree ATTACH PARTITION loose FOR VALUES IN (7)',
	'INSERT INTO rest VALUES (7)', '23514');
stops('CREATE TABLE leaf8 PARTITION OF tree FOR VALUES IN (8)',
	'CREATE TABLE twin PARTITION OF tree FOR VALUES IN (8)', '42P17');
stops('ALTER TABLE tree ADD v int', q{COMMENT ON COLUMN leaf3.v IS 'new'});
stops('CREATE INDEX ON tree (v)',    'CREATE VIEW shown AS TABLE leaf3');
stops('ALTER TABLE ONLY tree ALTER v SET DEFAULT 0', q{INSERT INTO named VALUES ('leaf3')});
stops('TRUNCATE leaf3',               'ALTER TABLE tree ADD w int');
stops('ALTER TABLE mother ADD c int', 'ALTER TABLE father ADD c text', '42804');

# An optimistic session takes no table locks, so only the reservation can stop it.
must($open, 'SET mgrepl.mode = optimistic');
for ([ 'TRUNCATE tree', 'leaf3' ], [ 'CREATE INDEX ON tree (w)', 'leaf3' ],
	[ 'DROP TABLE leaf8', 'tree' ])
{
	my ($ddl, $table) = @$_;

	must($one,  "BEGIN; $ddl");
	must($two,  'SELECT FROM other');
	must($open, 'BEGIN; SET LOCAL lock_timeout = 100');
	is(outcome($open->run("INSERT INTO $table VALUES (3, 0)")),
		'55P03', "$ddl stops an optimistic writer of $table");
	must($_, 'ROLLBACK') for $open, $one;
}

# ---- foreign keys ----

my $referencing = 'INSERT INTO source1 VALUES (1, 2)';
admits('CREATE INDEX ON target1 (id)', $referencing);
admits('DROP TABLE source2', $referencing, 'TABLE target');
stops('ALTER TABLE target1 ADD CHECK (id > 0)', $referencing);
admits($_, $referencing, 'INSERT INTO direct VALUES (2)')
  for 'CREATE UNIQUE INDEX ON target (id)', 'CREATE TABLE further (a int REFERENCES target, b int)',
  'ALTER TABLE further ADD FOREIGN KEY (b) REFERENCES target',
  'CREATE TRIGGER same BEFORE UPDATE ON target
	FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()',
  'ALTER TABLE target DISABLE TRIGGER same',
  'CREATE TABLE source3 PARTITION OF source FOR VALUES IN (3)',
  'ALTER TABLE source DETACH PARTITION source3';
stops('CREATE INDEX ON target (id); ALTER TABLE target ADD CHECK (id < 9)',
	'INSERT INTO direct VALUES (2)');

# An adopted index changes the keys of its rows.
must($one, 'CREATE UNIQUE INDEX ON target2 (id)');
stops('CREATE UNIQUE INDEX ON target (id)', 'INSERT INTO direct VALUES (2)');

# ATTACH locks the referenced table late, and must see what its writers have done until then.
my $attach = 'ALTER TABLE source ATTACH PARTITION source4 FOR VALUES IN (4)';
must($one, 'CREATE TABLE source4 AS SELECT 4 AS k, 1 AS target');
must($two, 'BEGIN; DELETE FROM target WHERE id = 1');
ok(start_waiting($watcher, $one, $attach), 'ATTACH waits for a writer of the referenced table');
must($two, 'COMMIT');
is(outcome($one->finish), '23503', 'and misses the deleted row');

must($two,  'INSERT INTO target VALUES (1)');
must($one,  "BEGIN; $attach");
must($two,  $referencing);
must($open, 'BEGIN; SET LOCAL lock_timeout = 100');
is(outcome($open->run('DELETE FROM target1')), '55P03', 'it then stops an optimistic writer too');
must($_, 'ROLLBACK') for $open, $one;

# A session that writes a partition directly does not lock its parent.
must($one, 'CREATE TABLE target3 (LIKE target INCLUDING CONSTRAINTS)');
my $waits = 'SELECT count(*) FROM (SELECT pid, granted FROM mgrepl.locks
	UNION SELECT pid, granted FROM pg_locks) l WHERE NOT granted AND pid = ' . $one->pid;
must($one, q{SET deadlock_timeout = '1h'});
for my $node ($c->all)
{
	my $writer = $c->session($node);
	my $referenced = 'UPDATE target1 SET id = id';

	# If the two should wait for each other, the writer finds the deadlock first.
	must($writer, q{SET deadlock_timeout = '10ms'});
	for (
		[ $referenced,  $attach ],
		[ $referenced,  'ALTER TABLE source DETACH PARTITION source4' ],
		[ $referenced,  'ALTER TABLE source4 DROP CONSTRAINT source_target_fkey' ],
		[ $referenced,  "CREATE TABLE new$node PARTITION OF source FOR VALUES IN (-$node)" ],
		[ $referencing, 'ALTER TABLE target ATTACH PARTITION target3 FOR VALUES IN (3)' ],
		[ $referencing, 'ALTER TABLE target DETACH PARTITION target3' ])
	{
		my ($write, $ddl) = @$_;

		must($writer, "BEGIN; $write");
		$one->start($ddl);
		MgCluster::wait_for("$ddl to wait or end", sub { $one->finished || must($watcher, $waits) });
		is($writer->run('COMMIT')->{err} . $one->finish->{err},
			'', "$ddl and a partition's writer on node $node both commit");
	}
	$writer->quit;
}
must($one, 'RESET deadlock_timeout');

must($one, 'ALTER TABLE source ADD id int, ADD UNIQUE (k, id)');
must($one, 'CREATE TABLE chained (k int, id int, FOREIGN KEY (k, id) REFERENCES source (k, id))');
must($two, "BEGIN; $referencing");
is($one->run('ALTER TABLE target ATTACH PARTITION target3 FOR VALUES IN (3)')->{err},
	'', 'ATTACH does not wait for the writer of a referencing partition');
must($two, 'COMMIT');

stops('ALTER TABLE target DETACH PARTITION target1', 'INSERT INTO source VALUES (1, 1)', '23503');

# ---- size ----

for my $ddl (
	'CREATE TABLE big0 PARTITION OF big FOR VALUES IN (0)',
	'ALTER TABLE big DETACH PARTITION big1',
	'DROP TABLE big1',
	'ALTER TABLE big ADD v int')
{
	cmp_ok(requests($one, $ddl), '<', 20, "$ddl makes no request for each partition");
}
for my $ddl (
	'CREATE INDEX ON big (k)',
	'ALTER TABLE big RENAME TO large',
	q{ALTER TYPE mood RENAME VALUE 'good' TO 'fine'},
	'DROP TABLE big')
{
	must($one, "BEGIN; $ddl");
	cmp_ok(must($one, q{SELECT count(*) FROM pg_locks WHERE locktype = 'userlock' AND objsubid = 0}),
		'<', 20, "$ddl locks no key for each partition");
	is($two->run($routed)->{err}, '', 'and admits the writers of other tables');
	must($one, 'ROLLBACK');
}
admits('DROP SCHEMA many CASCADE', $routed);

$c->same_content('the nodes are equal');
done_testing();
