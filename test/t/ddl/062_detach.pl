# DETACH PARTITION ... CONCURRENTLY stops nobody who reads or writes the partitioned
# table, on any node; what is left of one that was cancelled can be finished from any.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1, setup => q{
CREATE TABLE p (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (1) TO (10);
CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20);
CREATE TABLE p3 PARTITION OF p FOR VALUES FROM (20) TO (30) PARTITION BY LIST (id);
CREATE TABLE p3a PARTITION OF p3 FOR VALUES IN (20, 21);
CREATE TABLE refers (p int REFERENCES p);
INSERT INTO p VALUES (1), (2), (11), (12), (20);
INSERT INTO refers VALUES (11);
});
my $limit = MgCluster::limit_s(10);

# Starts it on node 1 beside a transaction there that has read the table; returns when its first half is on all nodes.
sub start_detach
{
	my ($s, $partition) = @_;
	$s->start("ALTER TABLE p DETACH PARTITION $partition CONCURRENTLY");
	$c->wait_sql($_, "SELECT inhdetachpending FROM pg_inherits WHERE inhrelid = '$partition'::regclass", 't') for $c->all;
	return;
}

my ($reader, $detaches) = map { $c->session(1) } 1 .. 2;
my ($older, $newer, $refers) = map { $c->session(2) } 1 .. 3;
my $pid = $detaches->pid;

# ---- a reader is waited for, and in nobody's way ----
$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM p');
$older->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM p');
$refers->run('SET mgrepl.mode = optimistic; BEGIN; INSERT INTO refers VALUES (2)');	# a transparent writer is waited for
start_detach($detaches, 'p1');
is($refers->run('COMMIT')->{sqlstate}, '40001', 'who has just referred to it on another node makes way');
for my $node ($c->all)
{
	is($c->sql($node, "SET statement_timeout = '${limit}s'; SELECT count(*) FROM p"), 3, "node $node: new queries pass over the partition");
	my $r = $c->try($node, "SET statement_timeout = '${limit}s'; UPDATE p SET v = 'by $node' WHERE id = 12; INSERT INTO p1 VALUES (3 + $node)");
	ok($r->{ok}, "node $node writes to the table, and to the partition by its name") or diag($r->{err});
	$c->settle;		# the next one changes the same row
}
is($reader->run('SELECT count(*) FROM p')->{out}, 5, 'who has begun before still sees it');
ok(!$detaches->finished, 'who is waited for');

# ---- the end ----
ok($newer->run('BEGIN; SELECT count(*) FROM p; COMMIT')->{ok}, 'who has never seen its rows is in nobody\'s way');
$reader->run('COMMIT');
is($older->run('SELECT count(*) FROM p')->{out}, 5, 'one of another node, too');
ok(!$detaches->finished, 'and is waited for');
$older->run('COMMIT');
my $r = $detaches->finish;
ok($r->{ok}, 'then it is detached') or diag($r->{err});
$c->settle;
is($c->sql($_, q{SELECT relispartition FROM pg_class WHERE relname = 'p1'}), 'f', "on node $_") for $c->all;
is($c->sql(3, q{SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'p1'::regclass AND contype = 'c'}),
	'CHECK (((id IS NOT NULL) AND (id >= 1) AND (id < 10)))', 'it keeps its bounds as a constraint');

# ---- cancelled in between: any node can finish it ----
$reader->run('BEGIN; SELECT count(*) FROM p');
$older->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM p');
start_detach($detaches, 'p3');
$newer->run('BEGIN; SELECT count(*) FROM p');
$c->sql(1, "SELECT pg_cancel_backend($pid)");
is($detaches->finish->{sqlstate}, '57014', 'it is cancelled while it waits');
is($c->try(2, 'ALTER TABLE p DETACH PARTITION p2 CONCURRENTLY')->{sqlstate}, '55000', 'one at a time');
$reader->run('COMMIT');
$r = $c->try(3, 'SET mgrepl.mode = optimistic; ALTER TABLE p DETACH PARTITION p3 FINALIZE');	# does not wait for readers
ok($r->{ok}, 'another node finishes it') or diag($r->{err});
$c->settle;
is($older->run('SELECT count(*) FROM p')->{sqlstate}, '40001', 'a transaction that nobody has waited for, and that would have missed its rows, makes way');
ok($newer->run('SELECT count(*) FROM p; COMMIT')->{ok}, 'one that has never seen them does not');
$older->run('ROLLBACK');
is($c->sql($_, q{SELECT count(*) FROM pg_constraint WHERE conrelid IN ('p3'::regclass, 'p3a'::regclass) AND contype = 'c'}), 2, "node $_: a partition with partitions") for $c->all;

# ---- refused as on one server, and then nothing has happened ----
is($c->try(1, 'ALTER TABLE p DETACH PARTITION p2 CONCURRENTLY')->{sqlstate}, '23503', 'rows refer to it');
is($c->try(1, 'BEGIN; ALTER TABLE p DETACH PARTITION p2 CONCURRENTLY; COMMIT')->{sqlstate}, '25001', 'not in a transaction block');
$c->sql(1, 'CREATE TABLE rest PARTITION OF p DEFAULT');
$c->settle;
is($c->try(2, 'ALTER TABLE p DETACH PARTITION p2 CONCURRENTLY')->{sqlstate}, '55000', 'not beside a default partition');
$c->sql(1, $_) for 'CREATE TABLE h (a int, b int) PARTITION BY HASH (a); CREATE TABLE h1 PARTITION OF h FOR VALUES WITH (MODULUS 2, REMAINDER 0) PARTITION BY LIST (b)',
  'CREATE TABLE h11 PARTITION OF h1 FOR VALUES IN (1)', 'ALTER TABLE h1 DETACH PARTITION h11 CONCURRENTLY';
$c->settle;
is($c->sql($_, q{SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'h11'::regclass}), 'CHECK (((b IS NOT NULL) AND (b = 1)))',
	"below a hash partition its constraint holds no number of node $_") for $c->all;
$c->settle;
is($c->sql($_, q{SELECT count(*) FROM pg_inherits WHERE inhdetachpending}), 0, "node $_ has nothing pending") for $c->all;

# ---- beside writers and readers of all nodes, which hear of nothing ----
$c->sql(1, 'CREATE TABLE busy (kind int, id int, n int DEFAULT 0, PRIMARY KEY (kind, id)) PARTITION BY LIST (kind)');
$c->sql(1, "CREATE TABLE busy$_ PARTITION OF busy FOR VALUES IN ($_); INSERT INTO busy SELECT $_, g FROM generate_series(1, 50) g") for 1, 2;
$c->settle;
my $script = "$PostgreSQL::Test::Utils::tmp_check/busy.sql";
open my $f, '>', $script or die $!;
print $f "\\set id random(1, 50)\nUPDATE busy SET n = n + 1 WHERE kind = 1 AND id = :id;\nSELECT count(*) FROM busy;\n";
close $f;
my @runs = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 2, '--max-tries', 100000) } $c->all;
for my $k (1 .. 6)
{
	my $node = $k % 3 + 1;
	for my $sql ('ALTER TABLE busy DETACH PARTITION busy2 CONCURRENTLY', 'ALTER TABLE busy ATTACH PARTITION busy2 FOR VALUES IN (2)')
	{
		MgCluster::wait_for("$sql on node $node", sub {
			$r = $c->try($node, $sql);
			return $r->{ok} || $r->{sqlstate} ne '40001';
		});
		ok($r->{ok}, "$sql on node $node") or diag($r->{err});
	}
}
MgCluster::pgbench_stop($_) for @runs;
is($_->{rc}, 0, 'writers end well') or diag($_->{err}) for @runs;

# ---- beside other definitions of the same node: one server knows no deadlock between them ----
my $failed = '';
for my $k (1 .. 12)
{
	$detaches->start('ALTER TABLE busy DETACH PARTITION busy2 CONCURRENTLY');
	until ($detaches->finished)
	{
		$failed .= $reader->run($_)->{err} // '' for 'CREATE TABLE beside (id int)', 'DROP TABLE beside';
	}
	$r = $detaches->finish;
	$failed .= $r->{err} // '' if !$r->{ok};
	$c->sql(1, 'ALTER TABLE busy ATTACH PARTITION busy2 FOR VALUES IN (2)');
}
is($failed, '', 'neither is ended for the other');

done_testing();
