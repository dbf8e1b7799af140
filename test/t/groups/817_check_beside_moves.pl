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
my $reader = $q->session(1);
$reader->run('BEGIN; SELECT count(*) FROM t');
my $work = IPC::Run::start([ qw(psql -XAtq -v ON_ERROR_STOP=1), $conninfo, map { ('-c', $_) } @statements ],
	'<', '/dev/null', '>&', \$output, IPC::Run::timeout(MgCluster::limit_s(120)));

# The reader delays the switch, so the conversion outlasts this check.
$q->wait_sql(1, 'SELECT rows_copied > 0 FROM mgrepl.moves');
like(MgCluster::tool('', 'check', '-d', $conninfo)->{out}, qr/^shard map in group a.*: the same$/m,
	'the map is right while a table is being sharded');
$reader->run('COMMIT');
$reader->quit;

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
is($q->try(1, 'SELECT mgrepl.check_rows(4000000000::oid, 16)')->{sqlstate},
	'42P01', 'a table that has been dropped causes no internal error');

done_testing();
