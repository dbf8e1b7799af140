# A batch over many partitions leaves few row locks on the leader.  If the node of a batch is
# silent, the other nodes go on without it, and the batch cannot commit over their changes.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

my ($partitions, $threshold) = ($ENV{PARTITIONS} || 200, 2048);
my $c = MgCluster->new(
	nodes        => 3,
	mode         => 'transparent',
	fixed_leader => 1,
	conf => "mgrepl.suspect_timeout = 4s\nmgrepl.inactive_timeout = 300s\nmax_locks_per_transaction = 1024\n",
	setup => 'CREATE TABLE big AS SELECT generate_series(1, 20000) id, 0 v;
		ALTER TABLE big ADD PRIMARY KEY (id);
		CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);'
	  . join '', map { "CREATE TABLE p$_ PARTITION OF parted FOR VALUES FROM ($_ * 50) TO ($_ * 50 + 50);" }
	  0 .. $partitions - 1);
my $leader = $c->leader(1);
my ($owner, $far) = grep { $_ != $leader } $c->all;
my ($batch, $rival, $writer) = map { $c->session($_) } $owner, $far, $leader;

# ---- partitions, each with fewer rows than would get a batch lock by themselves ----
my $last_id = $partitions * 50 - 2;
must($batch, "BEGIN; INSERT INTO parted SELECT generate_series(0, $last_id)");
cmp_ok(must($writer, q{SELECT count(*) FROM mgrepl.locks WHERE locktype = 'tuple'}),
	'<=', 2 * $threshold, 'the leader has few of the rows');
is(outcome($rival->run("INSERT INTO parted VALUES ($last_id + 1)")), '', 'another value is free');
is(outcome($rival->run("BEGIN; SET LOCAL lock_timeout = '1s'; INSERT INTO parted VALUES ($last_id)")),
	'55P03', '... and the last one of the batch is not');
must($_, 'ROLLBACK') for $batch, $rival;

# ---- a silent owner ----
must($batch, 'BEGIN; UPDATE big SET v = v + 1 WHERE id <= 10000');
must($rival, 'BEGIN; UPDATE big SET v = v + 10 WHERE id BETWEEN 10001 AND 15000');
$c->pause($owner, 1);
$rival->start('UPDATE big SET v = v + 10 WHERE id > 15000; COMMIT');
is(outcome($writer->run('BEGIN; UPDATE big SET v = v + 100 WHERE id = 10000; COMMIT')),
	'', 'a writer gets a row of the silent batch');
is(outcome($rival->finish), '', 'another batch in the table commits');
$c->resume($owner);
$c->wait_sql($owner, 'SELECT sum(v) FROM big', 100_100);
$c->wait_synced;
is(outcome($batch->run('COMMIT')), '40001', 'the silent batch fails');
is(must($writer, 'SELECT sum(v) FROM big'), 100_100, '... and has changed nothing');
is(outcome($batch->run('UPDATE big SET v = 0')), '', 'its node runs further batches');
$c->same_content('the nodes are equal');

done_testing();
