# Every database is replicated: those that exist at bootstrap, and those that are created later.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

MgLogs::expect_cancels();

my $c = MgCluster->new(
	nodes => 3,
	calm  => 1,
	mode  => 'transparent',
	conf  => "max_prepared_transactions = 5\n",
	setup => q{
CREATE TABLE t (id serial PRIMARY KEY, v text);
CREATE ROLE app LOGIN CREATEDB;
CREATE DATABASE old;
\c old
CREATE TABLE t (id serial PRIMARY KEY, v text);
INSERT INTO t (v) VALUES ('before')});

sub in { my ($node, $database, $sql) = @_; return $c->sql($node, "\\c $database\n$sql"); }

sub session_in
{
	my ($node, $database) = @_;
	my $session = $c->session($node);
	must($session, "\\c $database\nSELECT");
	return $session;
}

sub everywhere
{
	my ($database, $sql, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(join(' / ', map { in($_, $database, $sql) } $c->all), join(' / ', ($expected) x 3), $name);
}

my $values = q{SELECT string_agg(v, ',' ORDER BY v) FROM t};

# ---- a database that existed at bootstrap ----
in($_, 'old', "INSERT INTO t (v) VALUES ('n$_')") for $c->all;
everywhere('old', $values, 'before,n1,n2,n3', 'rows and sequences of an existing database');
everywhere('postgres', $values, '', '... do not reach the table of that name in another');
is(in(2, 'old', q{SELECT count(*) FROM pg_extension WHERE extname = 'mgrepl'}), 0, '... which has no extension');

in(2, 'old', q{
CREATE TABLE u (id int PRIMARY KEY, v text);
CREATE TRIGGER z BEFORE UPDATE ON u FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
INSERT INTO u VALUES (1, 'a');
CREATE INDEX CONCURRENTLY u_v ON u (v);
SELECT lo_from_bytea(4711, 'large')});
everywhere('old', q{SELECT indisvalid, convert_from(lo_get(4711), 'UTF8') FROM pg_index WHERE indexrelid = 'u_v'::regclass},
	't|large', 'DDL, CREATE INDEX CONCURRENTLY and large objects');
is(in(3, 'old', 'UPDATE u SET v = v RETURNING id; SELECT tgname FROM pg_trigger'), 'z',
	'the built-in function behind the capture trigger still serves users');

in(1, 'old', q{BEGIN; UPDATE u SET v = 'prepared'; PREPARE TRANSACTION 'p'});
in(3, 'old', q{COMMIT PREPARED 'p'});
everywhere('old', 'SELECT v FROM u', 'prepared', 'a prepared transaction');

my $listener = session_in(3, 'old');
must($listener, 'LISTEN c');
in(1, 'old', q{NOTIFY c, 'hello'});
ok(MgCluster::wait_for('the notification', sub { must($listener, 'SELECT FROM t LIMIT 0') =~ /hello/ }), 'NOTIFY');

must($listener, 'SELECT pg_advisory_lock(1); BEGIN; UPDATE t SET v = v WHERE id = 1');
is(in(1, 'old', 'SELECT pg_try_advisory_lock(1)'), 'f', 'an advisory lock holds in its database');
is($c->sql(1, 'SELECT pg_try_advisory_lock(1)'), 't', '... and in no other');
is($c->try(1, "\\c old\nSELECT FROM t WHERE id = 1 FOR UPDATE NOWAIT")->{ok}, 0, 'so does a row lock');
is($c->sql(1, 'BEGIN; LOCK t NOWAIT; INSERT INTO t VALUES (1) RETURNING id; COMMIT'), 1, '... and a table lock');
must($listener, 'COMMIT');

# ---- CREATE DATABASE ----
$c->refuses(1, 'CREATE DATABASE copy TEMPLATE old', '55006', qr/source database "old" is being accessed/,
	'a session on another node keeps a template from being copied');
$listener->quit;
$c->sql(1, 'CREATE DATABASE copy TEMPLATE old');
in(2, 'copy', q{INSERT INTO t (v) VALUES ('only')});
everywhere('copy', $values, 'before,n1,n2,n3,only', 'a copy of a replicated database');
everywhere('old',  $values, 'before,n1,n2,n3',      '... is independent of it');

in(3, 'template1', q{CREATE TABLE t (v text); GRANT ALL ON t TO app; INSERT INTO t VALUES ('inherited')});
in(2, 'copy', 'SET mgrepl.mode = optimistic; SET ROLE app; CREATE DATABASE own');
is($c->sql($_, q{SET mgrepl.mode = optimistic; SELECT datdba::regrole FROM pg_database WHERE datname = 'own'}),
	'app', "node $_ has a new database when the statement returns") for $c->all;
in(1, 'own', 'SET ROLE app; CREATE TABLE mine ()');
everywhere('own', $values, 'inherited', 'template1 is replicated');

# ---- statements for one node, while the applier of the last write is still connected ----
my $tablespaces = 'SET allow_in_place_tablespaces = on; SET mgrepl.replicate = off';
$c->sql(2, "$tablespaces; CREATE TABLESPACE cold LOCATION ''");
for my $tablespace (qw(cold pg_default))
{
	in(1, 'own', 'INSERT INTO mine DEFAULT VALUES');
	$c->settle;
	ok($c->try(2, "ALTER DATABASE own SET TABLESPACE $tablespace")->{ok},
		"a database that was just written moves to $tablespace");
}
$c->sql(2, "$tablespaces; DROP TABLESPACE cold");
everywhere('own', 'SELECT count(*) FROM mine', 2, 'and keeps its rows');
in(1, 'own', 'INSERT INTO mine DEFAULT VALUES');
$c->settle;
ok($c->try(2, 'SET mgrepl.replicate = off; CREATE DATABASE scratch TEMPLATE own')->{ok},
	'it can be copied on one node, too');
$c->sql(2, 'SET mgrepl.replicate = off; DROP DATABASE scratch');

# ---- RENAME and DROP ----
$c->sql(3, 'ALTER DATABASE copy RENAME TO renamed');
in(1, 'renamed', q{DELETE FROM t WHERE v <> 'only'});
everywhere('renamed', $values, 'only', 'a renamed database stays replicated');

my $user = session_in(2, 'own');
must($user, q{BEGIN; INSERT INTO t VALUES ('lost')});
$c->refuses(1, 'SET ROLE app; DROP DATABASE old', '42501', qr/must be owner/, 'only the owner drops a database', no_hint => 1);
in(3, 'template1', 'DROP TABLE t');
$c->sql(1, 'DROP DATABASE own WITH (FORCE); DROP ROLE app');
is($c->sql(2, 'SELECT count(*) FROM pg_stat_activity WHERE query LIKE $$%lo$$ || $$st%$$'), 0,
	'FORCE ends the sessions on other nodes, and the owner can be dropped at once');
$c->sql(2, 'CREATE DATABASE own');
everywhere('own', q{SELECT to_regclass('mine') IS NULL}, 't', 'the name is free again');

# ---- what an ordinary role can try ----
$c->sql(1, 'CREATE ROLE maker CREATEDB; CREATE ROLE other');
$c->sql(2, 'SET mgrepl.replicate = off; CREATE DATABASE private OWNER other TEMPLATE template0');
$c->sql(1, q{SET ROLE maker; CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'});
for my $sql ('CREATE DATABASE private', 'ALTER DATABASE latin RENAME TO private')
{
	like($c->try(1, "SET ROLE maker; $sql")->{err}, qr/ERROR.*"private" already exists/s,
		"$sql does not displace another role's database on one node");
}
$c->sql(2, 'SET mgrepl.replicate = off; DROP DATABASE private');

my $writer = session_in(1, 'latin');
$c->sql(1, q{SET client_encoding = 'UTF8'; SET ROLE maker; ALTER DATABASE latin SET client_encoding = 'EUC_JP'});
$c->sql($_, q{SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
	WHERE datname = 'latin' AND backend_type LIKE 'mgrepl%'}) for $c->all;
is(outcome($writer->run('SET mgrepl.durability = applied; CREATE TABLE t AS SELECT 1 v')), '',
	'a setting that keeps clients out does not keep appliers out');
$writer->quit;
$c->sql(1, 'DROP DATABASE latin');

is($c->sql(3, q{SET max_parallel_workers = 1024; SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0;
	SET min_parallel_table_scan_size = 0; SELECT count(*) FROM t;
	SELECT current_setting('max_parallel_workers')::int < current_setting('max_worker_processes')::int - 16}),
	"1\nt", 'parallel queries leave worker slots to appliers');

# ---- a node that was down ----
$c->node(3)->stop;
$c->sql(1, 'CREATE DATABASE late TEMPLATE renamed');
in(2, $_, q{INSERT INTO t (v) VALUES ('more')}) for qw(late renamed);
$c->sql(1, 'DROP DATABASE renamed');
$c->start_node(3);
$c->wait_synced(3);
everywhere('late', $values, 'more,only', 'a node catches up across CREATE and DROP DATABASE');

for my $node ($c->all)
{
	$c->wait_sql($node, q{SELECT string_agg(datname, ',' ORDER BY datname) FROM pg_database},
		'late,main,old,own,postgres,template0,template1');
	$c->wait_sql($node, q{SELECT count(*) FROM pg_ls_dir('base') f WHERE f LIKE 'mgrepl\_new%'}, 0);
	is($c->sql($node, q{SELECT count(*) FROM pg_ls_dir('base') f WHERE f ~ '^\d+$'}), 7, "node $node keeps no leftovers");
}

done_testing();
