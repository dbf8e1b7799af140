# Only the query node that receives DDL contacts the groups.  Appliers and trials do not.

use strict;
use warnings;

use MgGroups;
use PostgreSQL::Test::Utils;
use Test::More;

my $rig = MgGroups->new(groups => [ 2, 1 ], query_nodes => 2, calm => 1,
	group => { conf => 'log_statement = all' });
my $q = $rig->query;

$q->sql(1, q{
	CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE r (id int PRIMARY KEY);
	SELECT mgrepl.shard_table('t', 'id', 4), mgrepl.reference_table('r')});
my $log   = $rig->group('b')->node(1)->logfile;
my $start = -s $log;

$q->sql(2, q{BEGIN; TRUNCATE t, r; INSERT INTO t SELECT i, i FROM generate_series(1, 10) i;
	ALTER TABLE t ALTER v TYPE int USING v::int * 2; COMMIT});
$q->sql(1, q{ALTER TABLE t ADD r int REFERENCES r, ADD UNIQUE (id, v);
	ALTER TABLE t ADD u uuid DEFAULT gen_random_uuid();
	ALTER TABLE t ADD at timestamptz DEFAULT now(); ALTER TABLE t ALTER at TYPE date;
	ALTER TABLE t ADD g int GENERATED ALWAYS AS (v + 1) STORED CHECK (g > 0);
	ALTER TABLE t ALTER v SET NOT NULL; CREATE INDEX ON t (u); ALTER TABLE t RENAME TO s});
$q->settle;
my $sent = slurp_file($log, $start);
is(scalar(() = $sent =~ /\bTRUNCATE\b/g), 1, 'a group receives one TRUNCATE');
is(scalar(() = $sent =~ /ALTER v TYPE/g), 1, '... and one type change');
unlike($sent, qr/DECLARE c\d/, '... and no node reads its rows');
is($q->sql($_, 'SELECT sum(v), count(DISTINCT u) FROM s'), '110|10', "query node $_ has the result")
  for $q->all;

my @sessions = map { $q->session($_) } $q->all;
$sessions[0]->run('BEGIN; ALTER TABLE s ADD x int DEFAULT 1');
$sessions[1]->start('ALTER TABLE s ADD y int DEFAULT 2');
ok($sessions[0]->run('COMMIT')->{ok} && $sessions[1]->finish->{ok}, 'two nodes alter one table');
$_->quit for @sessions;
is($q->sql(1, 'SELECT sum(x + y) FROM s'), 30, 'the groups have both columns');
$rig->group('a')->same_content('the members of a group are equal');
is($q->status($_, 'definitions_differ'), 0, "query node $_ has the same definitions") for $q->all;

$rig->group('b')->node(1)->stop;
like($q->try(1, 'ALTER TABLE s DROP x')->{sqlstate}, qr/^08/, 'DDL fails without one group');
ok($_->try(1, 'SELECT x FROM s WHERE false')->{ok}, '... and changes nothing')
  for $q, $rig->group('a');
ok($q->try(1, 'CREATE TABLE p (i int); ALTER TABLE p ADD j int; TRUNCATE p; DROP TABLE p')->{ok},
	'other tables need no group');

done_testing();
