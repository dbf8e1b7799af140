# MgOldGroups - the sharded tables of an earlier release survive a crash and a full upgrade.
#
# Rows can be read and written after each step: the library, then the extension, first in the query
# cluster and then in the groups.  DDL needs the query cluster's updated extension.

package MgOldGroups;

use strict;
use warnings;

use MgGroups;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

my $tables = <<'SQL';
CREATE TABLE t (id int PRIMARY KEY, n int);
INSERT INTO t SELECT i, 0 FROM generate_series(1, 20) i;
SELECT mgrepl.shard_table('t', 'id', shards => 4);
CREATE TABLE kind (id int PRIMARY KEY);
SELECT mgrepl.reference_table('kind');
ALTER TABLE t ADD kind int CONSTRAINT of_kind REFERENCES kind
SQL
my $commits = 0;

# Commits over both groups.
sub _rows_work
{
	my ($rig, $when) = @_;

	$commits++;
	$rig->query->sql(1, "BEGIN; UPDATE t SET n = n + 1; INSERT INTO kind VALUES ($commits); COMMIT");
	$rig->wait_resolved;
	return is(
		$rig->query->sql(2, 'SELECT count(*), min(n), max(n) FROM t JOIN kind ON kind.id = n'),
		"20|$commits|$commits", $when);
}

sub _ddl_works
{
	my ($q, $when) = @_;

	$q->sql(1, "ALTER TABLE t ADD c$commits int DEFAULT 1");
	return is($q->sql(2, "SELECT sum(c$commits) FROM t"), 20, $when);
}

sub _needs_update
{
	my ($q) = @_;

	$q->refuses(1, 'ALTER TABLE t ADD early int', '55000', qr/older\ than/x,
		'DDL needs the update');
	return like((run_command([ 'pg_dump', $q->node(1)->connstr('postgres') ]))[1],
		qr/would\ omit|older\ than/x, 'pg_dump does not omit the foreign keys silently');
}

sub _upgrade_cluster
{
	my ($rig, $c) = @_;

	$c->kill_node($c->all);
	MgRelease::upgrade($c, $c->all);
	MgRelease::wait_for_all($c);
	_rows_work($rig, 'the cluster of ' . $c->node(1)->name . ' has the new library');
	_needs_update($c) if $c == $rig->query;
	$c->main->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
	$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
	is($c->sql($_, q{SELECT extversion FROM pg_extension WHERE extname = 'mgrepl'}),
		$c->status($_, 'version'), $c->node($_)->name . ' has the new SQL objects') for $c->all;
	_rows_work($rig, '... and the tables still work');
	return _ddl_works($rig->query, '... also for DDL');
}

# Runs the tests with this MgRelease.
sub upgrade_from
{
	my ($old) = @_;
	my %options = (calm => 1, query_nodes => 2, map { $_ => { $old->options } } qw(query group));
	my $rig = $old->run(sub { MgGroups->new(%options) });
	my $q = $rig->query;

	$q->sql(1, $tables);
	_rows_work($rig, 'the earlier release');
	_ddl_works($q, '... adds a column');
	_upgrade_cluster($rig, $_) for $rig->clusters;

	MgRelease::same_objects_as_new($q, 2);
	is($q->sql(2, q{SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'of_kind'}),
		'FOREIGN KEY (kind) REFERENCES kind(id)', 'the query nodes list the foreign keys');
	is($q->try(1, 'UPDATE t SET kind = 99')->{sqlstate}, '23503', '... which still hold');
	ok($q->try(1, 'WITH k AS (INSERT INTO kind VALUES (99)) UPDATE t SET kind = 99')->{ok},
		'... at the end of the statement');

	$q->sql(1, q{SELECT mgrepl.unshard_table('t')});
	return is($q->sql(1, 'SELECT count(*), sum(n) FROM t'), '20|' . 20 * $commits,
		'a table is converted back');
}

1;
