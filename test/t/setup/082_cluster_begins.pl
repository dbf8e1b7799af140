# Sessions that are there before a cluster begins, and go on in it: what they have
# prepared, and what they have changed and not committed.  A table that was made while
# the extension was.

use strict;
use warnings;

use MgCluster;
use Test::More;

# In the main database, CREATE EXTENSION installs the capture triggers.
my $c = MgCluster->lone_server(name => 'n', main => 'postgres', without_extension => 1);

$c->node(1)->append_conf('postgresql.conf', "shared_preload_libraries = ''\nmax_prepared_transactions = 1\n");
$c->node(1)->restart;
$c->sql(1, q{BEGIN; CREATE TABLE old (id int PRIMARY KEY); PREPARE TRANSACTION 'old'});
$c->node(1)->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
$c->node(1)->restart;

my $early = $c->session(1);
ok($early->run('BEGIN; CREATE TABLE early (id int PRIMARY KEY)')->{ok}, 'a table is made');
$c->sql(1, 'CREATE EXTENSION mgrepl');
ok($early->run('COMMIT')->{ok}, '... by a transaction that ends after the extension is there');
$early->quit;
$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/"old" was prepared before this server started/, 'no cluster begins beside what was prepared without the library');
$c->sql(1, q{ROLLBACK PREPARED 'old'});
$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/1 table has no capture trigger/, 'nobody would see what is written to it: no cluster begins');
is($c->sql(1, 'SELECT mgrepl.install_capture()'), 1, '... until it has its trigger');
$c->sql(1, q{DO $$ BEGIN EXECUTE (SELECT format('ALTER TABLE early ENABLE TRIGGER %I', tgname) FROM pg_trigger WHERE tgrelid = 'early'::regclass); END $$});
$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/1 table has no capture trigger/, 'nor with a trigger that session_replication_role can switch off');
is($c->sql(1, 'SELECT mgrepl.install_capture()'), 1, '... until that fires always');
{
	my $s = $c->session(1);
	$s->run(q{CREATE TYPE pg_temp.mood AS ENUM ('a'); CREATE TABLE leans (m mood)});
	$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/table leans depends on a temporary/, 'no cluster begins with a column that ends with a session');
	$s->run('DROP TABLE leans');
	$s->quit;
}

$c->sql(1, 'CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v text)');
{
	my ($reader, $builder) = map { $c->session(1) } 1, 2;
	$reader->run("BEGIN ISOLATION LEVEL REPEATABLE READ;\nTABLE early");
	$builder->start('CREATE UNIQUE INDEX CONCURRENTLY late ON early (id)');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_class WHERE relname = 'late'}, 1);
	$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55006', qr/CONCURRENTLY is in progress/, 'no cluster begins between the steps of a statement');
	$reader->run('COMMIT');
	ok($builder->finish->{ok}, '... which ends');
	ok($c->try(1, q{SELECT count(*) FROM pg_locks WHERE locktype = 'object' AND objsubid = 2})->{out} eq '0', '... and holds nothing up then');
	$_->quit for $reader, $builder;
}
my ($prepared, $paints, $tunes) = map { $c->session(1) } 1 .. 3;
$prepared->run('SET plan_cache_mode = force_generic_plan; PREPARE add AS INSERT INTO t (v) VALUES ($1) RETURNING id');
is($prepared->run(q{EXECUTE add('before')})->{out}, 1, 'before');
ok($paints->run(q{BEGIN; SELECT lo_from_bytea(1, 'x')})->{ok}, 'a large object is made and not committed');
$tunes->run(q{BEGIN; UPDATE pg_proc SET procost = 7 WHERE proname = 'int4pl'});

my $founder = $c->session(1);
ok($founder->run('SELECT mgrepl.bootstrap()')->{ok}, 'a cluster begins');
my $first = $founder->run(q{INSERT INTO t (v) VALUES ('first')});
ok($first->{ok}, '... and the next statement may write') or diag($first->{err});
$c->{founded} = 1;
$c->add_node;

is($paints->run('COMMIT')->{sqlstate}, '40001', 'a large object that the new node does not have is not committed');
is($tunes->run('COMMIT')->{sqlstate}, '40001', 'nor is a change of a catalog by hand');
for my $n (1 .. 3)
{
	ok($prepared->run(q{EXECUTE add('prepared')})->{ok}, "a statement that was prepared before, $n");
	my $r = $c->try(2, q{INSERT INTO t (v) VALUES ('new')});
	ok($r->{ok}, "... takes no number that another node has, $n") or diag($r->{err});
}
$_->quit for $founder, $prepared, $paints, $tunes;
$c->same_content('in the end');

done_testing();
