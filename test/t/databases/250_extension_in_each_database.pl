# The extension can be created, used and dropped in any replicated database.

use strict;
use warnings;

use MgCluster;
use MgHttp;
use MgLocks qw(must);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/local changes are not recorded/);

my $port = MgHttp::port(1);
my $c = MgCluster->lone_server(name => 'n', mode => 'transparent', without_extension => 1,
	conf => "mgrepl.http_port = $port\n");
my $app = $c->in('app');
my $table = 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (0, 0)';

# ---- bootstrap() outside the main database ----
$c->sql(1, "$table; CREATE EXTENSION mgrepl");
$c->refuses(1, 'SELECT mgrepl.bootstrap() FROM t', '25001', qr/has used tables/,
	'bootstrap() does not wait for its own locks');
$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/"main".*does not have the extension/,
	'the main database needs the extension');
$c->main->sql(1, "CREATE EXTENSION mgrepl; $table");
$c->command(1, 'SELECT mgrepl.bootstrap()');
$c->wait_synced(1);
$c->add_node(conf => "mgrepl.http_port = 0\n");
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2) for 1, 2;
$c->sql(1, 'INSERT INTO t VALUES (1, 0)');
is($c->sql(2, 'SELECT count(*) FROM t'), 2, 'a table that is older than the extension');

# ---- in a running cluster ----
$c->sql(1, q{CREATE DATABASE app TEMPLATE template0 ENCODING 'LATIN1'; CREATE ROLE dba SUPERUSER});
$app->sql(1, $table);
my $rsu = 'SET mgrepl.osu_method = RSU;';
$app->refuses(1, "$rsu ALTER TABLE t ADD x int", '55000', qr/needs the extension/,
	'a rolling upgrade without the extension');
like($app->try(1, "SET mgrepl.replicate = off; BEGIN; $_; ROLLBACK")->{err},
	qr/WARNING.*not recorded/, "a local change without it: $_")
  for 'DELETE FROM t', 'CREATE INDEX ON t (v)';
$app->sql(1, 'SET ROLE dba; CREATE EXTENSION mgrepl; ALTER EXTENSION mgrepl UPDATE');
is($app->sql(2, q{SELECT extowner FROM pg_extension WHERE extname = 'mgrepl'}), 10,
	'CREATE EXTENSION reaches the other node');
$app->refuses(1, "SELECT mgrepl.$_('n3')", '55000', qr/only in the main database/, "$_()")
  for qw(invite expel);
is($app->sql(2, 'TABLE mgrepl.keys'), $c->main->sql(2, 'TABLE mgrepl.keys'), 'mgrepl.keys');
is($app->sql(2, q{SELECT string_agg(table_name, ', ') FROM mgrepl.database_hash()
	WHERE table_name ~ '^public'}), 'public.t, public.t in main, public.t in postgres', 'hashes');

# ---- locks and conflicts ----
my @holders = map { $_->session(1) } $app, $c->main;
must($_, 'BEGIN; LOCK t') for @holders;
is($app->sql(2, 'SELECT DISTINCT database, relation FROM mgrepl.locks ORDER BY 1'),
	"app|t\nmain|", 'mgrepl.locks resolves the tables of the current database');
must($_, 'ROLLBACK; SET mgrepl.mode = optimistic') for @holders;
must($holders[0], 'BEGIN; UPDATE t SET v = 1');
$app->sql(2, 'UPDATE t SET v = 2');
$holders[0]->run('COMMIT');
$_->quit for @holders;
is($app->sql(1, 'SELECT database, table_name FROM mgrepl.stat_conflicts'), 'app|public.t',
	'a conflict is counted with its database');
unlike(MgHttp::get(1, '/status.json')->{content}, qr/public[.]t/, 'the status page hides its table');

# ---- local changes ----
$_->sql(2, q{SET mgrepl.replicate = off; CREATE INDEX U&"\00e4" ON t (v)}) for $app, $c->main;
my $drift = q{SELECT replace(name, chr(228), 'ae') FROM mgrepl.drift WHERE kind = 'schema'};
my @askers = map { $_->session(1) } $app, $c;
$_->start($drift) for @askers;
is($askers[0]->finish->{out}, qq{index public."ae"\nindex public."ae" in main},
	'mgrepl.drift covers the current database and the main one');
is($askers[1]->finish->{out}, 'index public."ae" in main', '... also for concurrent queries');
$_->quit for @askers;
$_->sql(1, q{CREATE INDEX U&"\00e4" ON t (v, id)}) for $app, $c->main;
$c->settle;
$c->log_like(2, qr/dropping node-local index(?:.*\n){1,3}.*in database "app"/,
	'the log names the database');

# ---- commit tokens, templates and dumps ----
my $take = 'SELECT mgrepl.enable_commit_tokens(); SELECT mgrepl.commit_token()';
my %token = map { $_ => $c->in($_)->sql(1, $take) =~ s/\s//gr } qw(app main);
$c->sql(2, 'CREATE DATABASE copy TEMPLATE app; CREATE DATABASE restored');
$token{copy} = $c->in('copy')->sql(1, 'SELECT mgrepl.commit_token()');
for my $issuer (sort keys %token)
{
	my $ask = "SELECT mgrepl.commit_status('$token{$issuer}')";
	is($c->in($issuer)->sql(2, $ask), 'committed', "a token of $issuer");
	like($c->in($_)->try(2, $ask)->{err}, qr/22023.*another database.*"$issuer"/s,
		"... is an error in $_")
	  for grep { $_ ne $issuer } sort keys %token;
}
my $dump = PostgreSQL::Test::Utils::tempdir . '/dump';
system_or_bail('pg_dump', '-Fc', '-f', $dump, $c->node(1)->connstr('app'));
system_or_bail('pg_restore', '-e', '-d', $c->node(2)->connstr('restored'), $dump);
is($c->in('restored')->sql(1, 'SELECT v, node_state FROM t, mgrepl.stat_node'), '2|SYNCED',
	'a dump can be restored');

# ---- DROP EXTENSION ----
$app->sql(2, "$rsu ALTER TABLE t ADD x int");
$c->wait_synced(2);
like($app->try($_, 'DROP EXTENSION mgrepl')->{err}, qr/during its rolling upgrade/,
	"node $_ does not drop the record of a pending column")
  for 1, 2;
$c->sql(2, 'SELECT mgrepl.leave()');
$c->wait_size(1, 1);
$app->sql(1, 'DROP EXTENSION mgrepl; UPDATE t SET v = 3');
$c->join_node(2);
is($app->sql(2, q{SELECT *, to_regnamespace('mgrepl') IS NULL FROM t}), '0|3|t',
	'a node that was absent drops the column, and rows are replicated without the extension');
$c->main->refuses(1, 'DROP EXTENSION mgrepl', '0A000', qr/cannot be/, 'the main database');

# A pass does not wait for a member that it does not know to be synced.
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2) for 1, 2;
$c->sql(1, 'SELECT mgrepl.verify()');
is($c->sql(1, 'TABLE mgrepl.verify_findings'), '', 'verification finds no difference');
is($c->status($_, 'definitions_differ'), 0, "nor does node $_") for 1, 2;

done_testing();
