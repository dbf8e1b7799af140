# An exported snapshot is imported on its own node only.  Elsewhere, the error says why.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

# Sessions choose transparent mode themselves.
my $c = MgCluster->new(mode => 'optimistic',
	nodes => 2, calm => 1, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $begin = 'BEGIN ISOLATION LEVEL REPEATABLE READ';

sub importing
{
	my ($id) = @_;
	return "$begin; SET TRANSACTION SNAPSHOT '$id'; SELECT count(*) FROM t; COMMIT";
}

my $exporter = $c->session(1);
my ($plain, $marked) = split /\n/x, $exporter->run("$begin; SELECT pg_export_snapshot();
	SET LOCAL mgrepl.mode = transparent; SELECT pg_export_snapshot()")->{out};
like($plain, qr/^\w+-\w+-1$/x, 'an optimistic session gets the identifier of PostgreSQL');
$c->sql(1, 'INSERT INTO t VALUES (1)');
for my $id ($plain, $marked)
{
	is($c->sql(1, importing($id)), 0, 'its own node imports the snapshot');
	my $r = $c->refuses(2, importing($id), '22023|42704', qr/snapshot/x, 'another node does not');
	like($r->{hint}, qr/load\ balancer/x, 'the hint names the cause');
}
unlike($c->try(1, "BEGIN; SET TRANSACTION SNAPSHOT '$marked'")->{err}, qr/balancer/x,
	'other errors get no such hint');

# Give a snapshot of node 2 the same file name.
my $other = $c->session(2);
my $own = $other->run("$begin; SELECT pg_export_snapshot()")->{out};
my ($name) = $marked =~ /^(\w+-\w+-\w+)/x;
my $dir = $c->node(2)->data_dir . '/pg_snapshots';
append_to_file("$dir/$name", slurp_file("$dir/$own"));
ok($c->try(2, importing($name))->{ok}, 'node 2 has a valid snapshot of the same name');
like($c->try(2, importing($marked))->{err}, qr/exported\ on\ node\ "n1"/x,
	'it is not mistaken for that of a transparent session');
$_->run('COMMIT') for $exporter, $other;

local $ENV{PGOPTIONS} = '-c mgrepl.mode=transparent';
$c->node(1)->command_ok(
	[ 'pg_dump', '-Fd', '-j2', '--no-sync', '-f', PostgreSQL::Test::Utils::tempdir() . '/d', 'postgres' ],
	'a parallel pg_dump works on one node');

done_testing();
