# A DDL statement requests its tables, its keys and the names of its new objects together.  If one
# of them is busy, it waits as it would with separate requests.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	fixed_leader => 1,
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "autovacuum = off\n",
	setup => q{
CREATE TABLE a (id int PRIMARY KEY, b_c int);
CREATE TABLE a_b (id int PRIMARY KEY, c int);
CREATE TABLE plain (id int NOT NULL, v int NOT NULL);
CREATE TABLE parts (id int) PARTITION BY LIST (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2)});
my ($one, $two, $other, $watcher) = map { $c->session($_) } 1, 2, 2, 2;

# Returns the number of lock requests that the SQL needs on node 2.  A lock whose release is still
# on its way would cost another one.
sub requests
{
	my ($sql) = @_;
	my $count = 'SELECT lock_requests FROM mgrepl.stat_waits';

	$c->wait_sql(2, 'SELECT count(*) FROM mgrepl.locks', 0);
	my $before = must($watcher, $count);
	must($two, $sql);
	return must($watcher, $count) - $before;
}

# ---- nothing is busy ----

my $long = 'x' x 60;
for my $sql (
	'CREATE TABLE t (id bigserial PRIMARY KEY, code text UNIQUE, u int, v int, UNIQUE (u, v))',
	"CREATE TABLE $long ($long int GENERATED ALWAYS AS IDENTITY UNIQUE)",
	'CREATE TABLE referencing (a int REFERENCES a, b int REFERENCES a_b)',
	'CREATE INDEX ON t (u, code) INCLUDE (v)',
	'CREATE INDEX named ON t (lower(code))',
	'ALTER TABLE t ADD COLUMN note text',
	'ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES a',
	'ALTER TABLE plain ADD CONSTRAINT plain_key PRIMARY KEY (id)',
	'ALTER TABLE plain ALTER v ADD GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME public.numbers)',
	'ALTER TABLE parts ADD COLUMN note text',
	"COMMENT ON TABLE t IS 'a table'",
	'CREATE VIEW v AS SELECT id FROM a',
	'DROP INDEX named',
	'TRUNCATE plain',

	# psql sends statements that are separated by \; in one query string.
	join('\;', map { "ALTER TABLE $_ DISABLE TRIGGER ALL" } qw(a a_b plain t)))
{
	is(requests($sql), 1, 'one request for ' . substr($sql, 0, 70));
}
is(requests('CREATE INDEX ON t (u, code) INCLUDE (v)'), 2, 'an unforeseen name needs another one');

must($two, 'INSERT INTO a VALUES (1)');
is(must($one, 'SELECT count(*) FROM a'), 1, 'rows are replicated after DISABLE TRIGGER ALL');

# ---- a generated name is busy ----

must($one, 'BEGIN; CREATE INDEX ON a (b_c)');
ok(start_waiting($watcher, $two, 'CREATE INDEX ON a_b (c)'), 'a statement waits for its name');
must($one, 'COMMIT');
is(outcome($two->finish), '', '... and does not fail');
is(must($one, "SELECT indrelid::regclass FROM pg_index WHERE indexrelid = 'a_b_c_idx1'::regclass"),
	'a_b', '... but takes the next name');

# ---- a table is busy ----

must($other, 'BEGIN; INSERT INTO a VALUES (2)');
$two->start('ALTER TABLE a ADD FOREIGN KEY (b_c) REFERENCES a_b');
$c->wait_sql(2, 'SELECT cardinality(pg_blocking_pids(' . $two->pid . '))', 1);
is(outcome($one->run('INSERT INTO a_b VALUES (1)')), '',
	'a statement that waits for a local writer has not locked its second table');
is(outcome($other->run('CREATE INDEX by_writer ON a (b_c); COMMIT')), '', '... nor its keys');
is(outcome($two->finish), '', '... and continues after the writer');

must($one, 'BEGIN; INSERT INTO a VALUES (3)');
ok(start_waiting($watcher, $two, 'ALTER TABLE a ADD COLUMN late int'),
	'a statement waits for a writer on another node');
must($one, 'ALTER TABLE a RENAME TO former; CREATE TABLE a (id int); COMMIT');
is(outcome($two->finish), '', '... which replaces the table');
is(must($one, "SELECT attrelid::regclass FROM pg_attribute WHERE attname = 'late'"),
	'a', '... and the statement alters the new one');

$_->quit for $one, $two, $other, $watcher;
$c->log_clean;
done_testing();
