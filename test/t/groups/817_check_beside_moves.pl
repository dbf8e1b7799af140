# mgreplctl check finds no difference while tables are converted, written and moved.

use strict;
use warnings;

use IPC::Run;
use MgGroups;
use Test::More;

my $rig = MgGroups->new(calm => 1, groups => [ 2, 1 ]);
my $q = $rig->query;
my $conninfo = $q->node(1)->connstr('postgres');

$q->sql(1, q{CREATE TABLE country (id int PRIMARY KEY, n int); INSERT INTO country VALUES (1, 0);
	SELECT mgrepl.reference_table('country');
	CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 30000), 0});

my @statements = (q{SELECT mgrepl.shard_table('t', 'id', shards => 2)}, map {
	("CALL mgrepl.move_shard('t', 0, '$_')", 'UPDATE country SET n = n + 1',
		'UPDATE t SET n = n + 1 WHERE id < 100')
} qw(b a b a));
my $output = '';
my $work = IPC::Run::start([ qw(psql -XAtq -v ON_ERROR_STOP=1), $conninfo, map { ('-c', $_) } @statements ],
	'<', '/dev/null', '>&', \$output, IPC::Run::timeout(MgCluster::limit_s(120)));

while ($work->pumpable)
{
	my $r = MgCluster::tool('', 'check', '-d', $conninfo);

	# A table that is dropped while it is being read is reported as not compared.
	like($r->{out}, qr/^\d+ compared, (all the same|0 differ)$/m, 'nothing differs') or diag($r->{err});
	note($r->{err});
	$work->pump_nb;
}
ok($work->finish, 'the conversion and the moves succeed') or diag($output);
is(MgCluster::tool('', 'check', '-d', $conninfo)->{exit}, 0, 'afterwards everything is compared');

done_testing();
