# Nodes of 1.7 repeat only ANALYZE.  Until the upgrade is complete, VACUUM and REINDEX CONCURRENTLY
# therefore stay local and say so.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $c = MgRelease->new('1.7')->cluster(nodes => 2, mode => 'transparent', calm => 1,
	conf  => "autovacuum = off\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
my $counts = q{SELECT vacuum_count, analyze_count FROM pg_stat_user_tables WHERE relname = 't'};

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	return MgRelease::wait_for_all($c);
}

upgrade(2);
like($c->try(2, $_)->{err}, qr/ran on this node only\nDETAIL: .*upgrade/, "$_ stays local")
  for 'REINDEX TABLE CONCURRENTLY t', 'VACUUM ANALYZE t';
ok($c->wait_sql(1, $counts, '0|1'), 'the node of 1.7 repeats the analysis');
$c->sql(1, 'VACUUM ANALYZE t');
ok($c->wait_sql(2, $counts, '1|2'), 'and its own analysis is repeated');

upgrade(1);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$c->wait_sql(2, q{SELECT count(*) FROM mgrepl.advice WHERE finding ~ 'upgrade .* is not complete'}, 0);
$c->sql(1, 'SELECT pg_stat_reset()');
is($c->try(2, 'VACUUM t')->{err}, '', 'after the upgrade, VACUUM gives no notice');
ok($c->wait_sql(1, $counts, '1|0'), '... and is repeated');

done_testing();
