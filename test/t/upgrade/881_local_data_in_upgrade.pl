# A cluster with the built-in defaults of release 1.7 has data that differs between its nodes:
# unlogged tables, and databases that are not replicated.  After the upgrade, none of it is lost,
# and no node returns its own version of it.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome);
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to (?:unlogged table|database) .* are not replicated/,
	qr/contains local objects/, qr/mgrepl: snapshot:/);

my $c = MgRelease->new('1.7')->cluster(built_in => 1, calm => 1, conf => $MgCluster::transfer_conf,
	setup => q{
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE UNLOGGED TABLE of_two (id serial PRIMARY KEY);
CREATE UNLOGGED TABLE of_three (id int);
CREATE UNLOGGED TABLE of_none (id int);
CREATE UNLOGGED TABLE of_both (id int);
CREATE UNLOGGED TABLE late (id int);
CREATE UNLOGGED TABLE hen (id int PRIMARY KEY, egg int);
CREATE UNLOGGED TABLE egg (id int PRIMARY KEY, hen int REFERENCES hen);
ALTER TABLE hen ADD FOREIGN KEY (egg) REFERENCES egg;
CREATE UNLOGGED TABLE parts (id int) PARTITION BY LIST (id);
CREATE UNLOGGED TABLE part1 PARTITION OF parts DEFAULT;
CREATE UNLOGGED SEQUENCE numbers;
RESET ROLE;
CREATE DATABASE crm;
CREATE DATABASE shop;
\c crm
CREATE UNLOGGED TABLE t (v text);
\c shop
CREATE TABLE t (v text)});
my ($crm, $shop) = map { $c->in($_) } qw(crm shop);
my $unlogged = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class
	WHERE relpersistence = 'u' AND relkind IN ('r', 'p', 'S')};
my $contents = q{SELECT string_agg(v, ',' ORDER BY v) FROM t};

$c->sql(2, q{INSERT INTO of_two SELECT FROM generate_series(1, 3); INSERT INTO parts VALUES (7);
	INSERT INTO hen VALUES (1); INSERT INTO egg VALUES (2, 1); UPDATE hen SET egg = 2;
	INSERT INTO of_both VALUES (2); SELECT setval('numbers', 20)});
$c->sql(1, q{INSERT INTO of_both VALUES (1); INSERT INTO of_two VALUES (9); DELETE FROM of_two;
	SELECT setval('numbers', 50)});
$c->sql(3, 'INSERT INTO of_three VALUES (3)');
for my $database ($crm, $shop)
{
	$database->sql($_, "INSERT INTO t VALUES ('old $_')") for 1, 2;
}

for my $i ($c->all)
{
	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
}
$c->sql(1, 'CREATE UNLOGGED TABLE during (id int)');
like($c->sql(1, $unlogged), qr/during/, 'during the upgrade, optimistic mode honors UNLOGGED');
is($crm->sql(2, $contents), 'old 2', '... and each node serves its own database');

# ---- the switch, with open transactions ----
# The one on node 3 keeps that node from answering about its table until it has stopped.
my ($writer, $blocker) = map { $c->session($_) } 1, 3;
must($writer,  'BEGIN; INSERT INTO late VALUES (1)');
must($blocker, 'BEGIN; LOCK TABLE of_three');
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
$c->wait_log($_, qr/all members are upgraded/) for $c->all;
$c->node(3)->stop;
must($writer, 'COMMIT');
$writer->quit;

$c->refuses(1, 'TABLE of_three', '55000', qr/cannot use unlogged table/,
	'a table whose rows are on a stopped node is refused');
ok($c->try(2, 'INSERT INTO of_two DEFAULT VALUES')->{ok}, 'the one node with rows can write');
MgCluster::wait_for('the refusal', sub { !$c->try($_, 'TABLE of_both')->{ok} }) for 1, 2;
my $r = $c->refuses(2, 'INSERT INTO of_both VALUES (0)', '55000', qr/cannot use unlogged table/,
	'a table with rows on two nodes is refused');
is($c->sql(1, 'SET mgrepl.dirty_reads = on; TABLE of_both'), 1, '... and keeps them');
like($c->sql(1, $unlogged), qr/of_three/, 'no table is converted without a stopped node');

# ---- databases ----
$crm->sql(2, q{INSERT INTO t VALUES ('new')});
for my $sql ('TABLE t', q{INSERT INTO t VALUES ('x')}, 'COPY t TO STDOUT', 'CREATE TABLE u ()',
	'SELECT lo_create(0)')
{
	like($crm->refuses(1, $sql, '55000', qr/only node "n2" serves it/, "refused: $sql")->{hint},
		qr/add-database/, '... with the remedy');
}
$c->refuses(1, 'DROP DATABASE crm', '55000', qr/only node "n2"/, 'another node cannot drop it');

my @racers = map { $shop->session($_) } 1, 2;
$_->start(q{INSERT INTO t VALUES ('new')}) for @racers;
is(scalar(grep { $_->finish->{ok} } @racers), 1, 'of two first writers, one wins');
$_->quit for @racers;

# ---- the stopped node returns, while a client writes to an unlogged table ----
my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';
append_to_file($script, 'INSERT INTO of_two DEFAULT VALUES');
my $load = $c->pgbench_start(2, qw(-T 600 -R 50 -M prepared -f), $script);
$c->start_node(3);
MgRelease::wait_for_all($c);
$crm->refuses(3, 'TABLE t', '55000', qr/only node "n2"/, 'the choice reaches an absent member');
$c->wait_sql($_, $unlogged, 'of_both') for $c->all;
MgCluster::pgbench_stop($load);
is($load->{rc} + $load->{failed}, 0, 'the conversion causes no error on the node that has rows');
is($c->sql($_, q{SELECT (SELECT count(*) FROM of_two), (TABLE of_three), (TABLE late),
	(TABLE parts), (SELECT hen.egg + egg.hen FROM hen, egg)}), (4 + $load->{done}) . '|3|1|7|3',
	"node $_ has the rows of all converted tables") for $c->all;
cmp_ok($c->sql(3, q{SELECT nextval('numbers')}), '>', 50, 'a sequence continues from the furthest');
is($c->try(3, 'UPDATE hen SET egg = 9')->{sqlstate}, '23503', 'a cyclic foreign key remains');

$c->node(2)->restart;
MgRelease::wait_for_all($c);
is($crm->sql(2, $contents), 'new,old 2', 'the choice survives a restart');
is($c->try(2, 'TABLE of_both')->{sqlstate}, '55000', '... and so does the refusal of a table');

$c->sql(2, $r->{hint} =~ /Run (.*) on the node/ && $1);
is($c->sql(1, 'TABLE of_both'), 2, 'the command in the hint converts the table');
is(join('', map { slurp_file($_) } glob $c->node(1)->data_dir . '/*/unlogged_rows.*'), "1\n",
	'... and the replaced rows are in a file');

# ---- add-database ends the choice ----
my $added = MgCluster::tool('', 'add-database', '-d', $c->node(2)->connstr('postgres'), 'crm');
is($added->{exit}, 0, 'the database is added') or diag($added->{err});
$crm->sql(3, q{INSERT INTO t VALUES ('shared')});
is($crm->sql(1, $contents), 'new,old 2,shared', 'all nodes serve it, with a logged table');
is($c->in('crm_unreplicated')->sql(1, $contents), 'old 1', '... and keep their previous contents');

# ---- a state transfer replaces the contents of the node that serves ----
$c->sql(3, q{ALTER DATABASE shop RESET mgrepl.served_by});
$shop->sql(3, q{INSERT INTO t VALUES ('only 3')});
$c->sql(3, 'SELECT mgrepl.rebuild()');
MgCluster::wait_for('the old data',
	sub { my @kept = glob $c->node(3)->data_dir . '/pgsql_tmp.mgrepl_kept.*'; scalar @kept });
MgRelease::wait_for_all($c);
$shop->refuses(3, 'TABLE t', '55000', qr/may have been replaced/,
	"a rebuilt node keeps its old data, and does not serve its donor's contents");

done_testing();
