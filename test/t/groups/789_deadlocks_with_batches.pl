# A deadlock across clusters is found if one of its waits is for a batch on another node.

use strict;
use warnings;

use MgGroups;
use MgLocks qw(must outcome);
use Test::More;

my $rows = 12_000;
my $rig  = MgGroups->new(groups => 1, query_nodes => 2, calm => 1,
	conf => "deadlock_timeout = 100ms\nmgrepl.retry_autocommit = 0");
my $q = $rig->query;

$q->sql(1, qq{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 1);
	INSERT INTO account VALUES (1, 0);
	CREATE TABLE cash (id int PRIMARY KEY, balance int);
	INSERT INTO cash SELECT generate_series(1, $rows), 0});
$q->settle;

my ($batch, $other) = map { $q->session($_) } 1, 2;
my $in_group = 'UPDATE account SET balance = 1 WHERE id = 1';
my $waits    = q{SELECT count(*) FROM mgrepl.lock_waits('')};

for ([ 'a row in a file', '512B' ], [ 'the last row of a batch', '256MB' ])
{
	my ($title, $memory) = @$_;

	must($batch, "BEGIN; SET LOCAL mgrepl.lock_memory = '$memory'; UPDATE cash SET balance = 1");
	must($other, "BEGIN; $in_group");
	$other->start("UPDATE cash SET balance = 2 WHERE id = $rows");
	ok($q->wait_sql(2, $waits, 1), "a wait for $title is listed");
	$batch->start($in_group);
	MgCluster::wait_for('both statements', sub { 2 == grep { $_->finished } $batch, $other });
	is(join('|', map { outcome($_->finish) } $batch, $other), '40P01|',
		'... and a deadlock through it has one victim');
	must($_, 'ROLLBACK') for $batch, $other;
}
$_->quit for $batch, $other;

done_testing();
