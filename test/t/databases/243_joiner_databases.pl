# A state transfer keeps the old data if it has a database that the cluster cannot replace.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to database "excluded" are not replicated/);

my $c = MgCluster->new(
	nodes => 1,
	calm  => 1,
	databases => 'postgres, shop',
	conf  => $MgCluster::transfer_conf,
	setup => "CREATE DATABASE shop;\n\\c shop\nCREATE TABLE t AS SELECT 1 AS id");
my $joiner = $c->add_lone;    # with the tables of the extension in "postgres"

sub kept { return glob $c->node($joiner)->data_dir . '/pgsql_tmp.mgrepl_kept*'; }

my $file = $c->sql($joiner, <<'END');
CREATE DATABASE mine;
CREATE DATABASE code;
\c mine
CREATE TABLE t AS SELECT 1 AS id;
SELECT pg_relation_filepath('t')
END
like($c->join_by_snapshot($joiner)->{err}, qr/DETAIL: .*old data is kept.*databases: postgres, mine, code\./,
	'join() names the databases that only the joiner has');
$c->log_like($joiner, qr/old data will be kept.*databases: postgres, mine, code$/m, '... also in the log');
my @kept = kept();
is(scalar(grep { -s "$_/$file" } @kept), 1, '... and keeps their files');

$c->sql($joiner, 'SELECT mgrepl.leave()');
my $r = $c->try($joiner, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
like($r->{err}, qr/being replaced by a state transfer/, 'another state transfer');
unlike($r->{err}, qr/old data is kept/, '... does not count replicated databases');
$c->wait_synced($joiner);
is_deeply([ kept() ], \@kept, '... and keeps nothing more');

$c->sql($joiner, "CREATE DATABASE excluded;\n\\c excluded\nCREATE FUNCTION only_here() RETURNS int RETURN 1");
$c->sql($joiner, 'SELECT mgrepl.leave()');
$c->try($joiner, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
$c->log_like($joiner, qr/old data will be kept.*databases: excluded$/m,
	'a function in an unreplicated database counts');
$c->wait_synced($joiner);
MgCluster::wait_for('the second kept copy', sub { (() = kept()) == 2 });

done_testing();
