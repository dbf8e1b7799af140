# A backup and a WAL archive of release 1.6 are restored as a copy, and as a cluster.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgJoin qw(options ends must sql stop);
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};

mkdir "$dir/archive" or BAIL_OUT("archive: $!");
my $c = MgRelease->new('1.6')->cluster(
	nodes => 2,
	calm => 1,
	conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id int PRIMARY KEY)',
	node_conf => { 1 => "archive_mode = on\narchive_command = 'cp %p $dir/archive/%f'\n" });
my @restore = ('restore', "--backup=$dir/backup", "--archive=$dir/archive",
	'--set=dynamic_library_path=$libdir');

$c->sql(2, 'INSERT INTO t VALUES (1)');
must('backup', '-d', $c->node(1)->connstr('postgres'), "--target=$dir/backup", qw(-- --no-sync));
$c->sql(2, "INSERT INTO t VALUES (2);\nSELECT mgrepl.mark('second');\nINSERT INTO t VALUES (3)");

must(@restore, options('copy'), '--mark=second', '--source=' . $c->node(1)->connstr('postgres'));
is(sql('copy', 'SET mgrepl.dirty_reads = on', $rows), '1 2', 'a copy is recovered to a mark');
stop('copy');

ends([ @restore, '--in-place', options('new') ], 5, qr/needs version 1.7.*Stop the server/s,
	'a running member of release 1.6 cannot be closed');
$c->node($_)->stop('immediate') for $c->all;
ends([ @restore, '--in-place', options('new') ], 0, qr/To add node "n2"/,
	'without such members, the cluster is restored');
is(sql('new', 'ALTER EXTENSION mgrepl UPDATE', 'INSERT INTO t VALUES (4)', $rows), '1 2 3 4',
	'... with all archived commits, and it can be updated');

done_testing();
