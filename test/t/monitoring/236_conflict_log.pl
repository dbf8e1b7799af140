# The DETAIL of 40001, mgrepl.conflicts and mgrepl.stat_conflicts.

use strict;
use warnings;

use MgAppliers;
use MgCluster;
use MgLocks qw(must);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'optimistic',    # transparent mode waits instead of conflicting
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{CREATE TABLE other (id int PRIMARY KEY); CREATE ROLE reader;
		CREATE TABLE t (id int PRIMARY KEY, email text UNIQUE, v int);
		INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0)});
my ($one, $two, $watcher) = map { $c->session($_) } 1, 2, 2;
my ($n1, $n2) = map { $c->node($_)->name } 1, 2;
must($two, q{SET application_name = 'shop'});

sub latest
{
	my ($columns) = @_;
	return must($watcher,
		"SELECT $columns FROM mgrepl.conflicts ORDER BY occurred_at DESC LIMIT 1");
}

# Node 2 runs $loser, node 1 commits $winner, and then node 2 tries to commit.
sub conflict
{
	my ($kind, $loser, $winner, $key) = @_;
	my $n = must($watcher, 'SELECT count(*) + 1 FROM mgrepl.conflicts');
	$c->settle;
	MgAppliers::pause($c, 2) if $kind eq 'certification';
	must($two, 'BEGIN; INSERT INTO other VALUES (1)');
	must($two, $loser);
	must($one, $winner);
	$c->wait_sql(2, "SELECT count(*) = $n FROM mgrepl.conflicts") if $kind eq 'abort';
	my $r = $two->run('COMMIT');
	$c->resume(2) if $kind eq 'certification';
	like($r->{err}, qr/conflict on table "public\.t" with a transaction of node "\Q$n1\E"/,
		"$kind: the DETAIL names table and node");
	my $last = $loser =~ s/.*; //r;
	is( latest('kind, table_name, key, loser_node, winner_node, application_name, '
			  . "position(\$\$$last\$\$ IN statement) > 0"),
		"$kind|public.t|$key|$n2|$n1|shop|t",
		"... and the view has the key '$key'");
	return;
}

my $id = 10;
for my $kind (qw(certification abort))
{
	conflict($kind, 'UPDATE t SET v = 1 WHERE id <= 2', 'UPDATE t SET v = 2 WHERE id = 2',
		'(id)=(2)');
	$id++;
	conflict($kind, "INSERT INTO t VALUES (9, '$kind')", "INSERT INTO t VALUES ($id, '$kind')",
		"(email)=($kind)");
}
is( must($watcher, 'SELECT table_name, cert_failures, bf_aborts FROM mgrepl.stat_conflicts'),
	'public.t|2|2', 'conflicts are counted by table');

sub reader_sees
{
	my ($change) = @_;
	must($two, $change);
	must($watcher, 'SET ROLE reader');
	my $seen = latest(q{key, statement = '<insufficient privilege>'});
	must($watcher, 'RESET ROLE');
	return $seen;
}
$c->settle;
is(reader_sees('GRANT SELECT (id) ON t TO reader'), '|t', 'another column does not show the key');
is(reader_sees('GRANT SELECT (email) ON t TO reader'), '(email)=(abort)|t', 'its own column does');
is(reader_sees('ALTER TABLE t ENABLE ROW LEVEL SECURITY'), '|t', 'row security hides it');
is(reader_sees('GRANT pg_read_all_stats TO reader'), '|f', 'statements need pg_read_all_stats');

$c->settle;
conflict('abort', 'LOCK t; UPDATE t SET v = 3', 'INSERT INTO t VALUES (20)', '');

must($two, 'DROP TABLE t');
is(must($watcher, 'SELECT count(*), count(key), min(table_name) FROM mgrepl.conflicts'),
	'5|0|public.t', 'a dropped table keeps its name and loses its keys');

done_testing();
