# Databases that are not replicated: the warning, the advice, and mgreplctl add-database.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use MgLocks qw(must);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to database .* are not replicated/);

my $name = q{Crm "1"=x};
my $quoted = q{"Crm ""1""=x"};
my $c = MgCluster->new(nodes => 2, calm => 1, databases => '', setup => <<"END");
CREATE ROLE app LOGIN;
CREATE ROLE lead;
CREATE ROLE clerk;
CREATE DATABASE crm OWNER app TEMPLATE template0 ENCODING LATIN1 LOCALE 'C' CONNECTION LIMIT 7;
REVOKE TEMP ON DATABASE crm FROM PUBLIC;
GRANT CREATE ON DATABASE crm TO lead WITH GRANT OPTION;
SET ROLE lead;
GRANT CREATE ON DATABASE crm TO clerk;
RESET ROLE;
COMMENT ON DATABASE crm IS 'customers';
ALTER DATABASE crm SET search_path = "\$user", public, "a, ""b";
ALTER ROLE app IN DATABASE crm SET application_name = 'a=b, ''c';
\\c crm
CREATE TABLE t (id serial PRIMARY KEY, v text);
CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM t;
SELECT lo_from_bytea(4711, 'large');
CREATE EXTENSION mgrepl;
END

sub connect_to { my ($database) = @_; return qq{\\c -reuse-previous=on "dbname='} . $database =~ s/"/""/gr . qq{'"\n}; }
sub in { my ($node, $database, $sql) = @_; return $c->sql($node, connect_to($database) . $sql); }
sub add_command { my ($node, @more) = @_; return ('add-database', '-d', $c->node($node)->connstr('postgres'), @more); }
# Other nodes remove a dropped database a moment later.
sub after_drops
{
	my ($node, $sql) = @_;
	$c->wait_sql($_, q{SELECT count(*) FROM pg_database WHERE datname ~ '^dropped_'}, 0) for $c->all;
	return $c->sql($node, $sql);
}

# Test 256 covers the advice to restart.
sub advice { return after_drops(1, q{SELECT node, finding FROM mgrepl.advice WHERE finding ~ 'database' AND finding !~ 'after the server started' ORDER BY 1, 2}); }
sub databases { my ($node) = @_; return after_drops($node, q{SELECT name, replicated FROM mgrepl.databases WHERE name !~ '^(template|postgres)'}); }

sub add_ends
{
	my ($arguments, $exit, $message, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $r = MgCluster::tool('', add_command(@$arguments));
	ok($r->{exit} == $exit && "$r->{out}$r->{err}" =~ $message, $what) or diag("exit code $r->{exit}\n$r->{out}$r->{err}");
	return;
}

sub list_all
{
	my ($node) = @_;
	$c->alter_system($node, 'mgrepl.databases' => '*');
	$c->wait_sql($node, q{SELECT count(*) FROM mgrepl.fact_rows() WHERE name = 'mgrepl.databases'}, 2 - $node);
	return;
}

# ---- the warning ----
sub warnings_of
{
	my ($sql) = @_;
	my $r = $c->try(1, "\\c crm\n$sql");
	return $r->{ok} ? scalar(() = $r->{err} =~ /WARNING: .*changes to database "crm" are not replicated/g) : $r->{err};
}

is(warnings_of($_), 1, "one warning: $_")
  for q{INSERT INTO t (v) VALUES ('one'); UPDATE t SET v = v}, q{COPY t FROM '/dev/null'},
  'CREATE TABLE u (); DROP TABLE u', 'BEGIN; TRUNCATE t; ROLLBACK';
is(warnings_of(<<'END'), 0, 'none for statements that leave the contents alone');
SELECT FROM t; COPY t TO '/dev/null'; VACUUM t; ANALYZE t; REINDEX TABLE t; EXPLAIN DELETE FROM t;
CREATE TEMP TABLE x AS SELECT id FROM t; CREATE INDEX ON x (id); ALTER TABLE x ADD v text;
INSERT INTO x VALUES (1); COPY x FROM '/dev/null'; TRUNCATE x; DROP TABLE x; DROP TABLE IF EXISTS x;
CREATE ROLE r; DROP ROLE r; COMMENT ON DATABASE crm IS 'customers';
SET mgrepl.replicate = off; UPDATE t SET v = v; CREATE TABLE u (); DROP TABLE u;
END
in(2, 'crm', q{INSERT INTO t (v) VALUES ('two'), ('two')});

# ---- the view and the advice ----
is($c->sql(2, 'SET ROLE app; TABLE mgrepl.databases'), "crm|f|f\npostgres|t|t\ntemplate0|f|f\ntemplate1|f|f", 'the view');
is(advice(), join("\n", map { "n$_|databases that are not replicated contain data: crm" } 1, 2),
	'the advice names a database with data, and no template');
add_ends([ 2, 'crm' ], 5, qr/mgrepl.databases does not name/, 'the setting must name the database');
list_all(1);
like(advice(), qr/^n1, n2\|setting mgrepl.databases differs/m, 'the advice shows different settings');
list_all(2);
is(advice(), join("\n", map { "n$_|mgrepl.databases names databases that are not replicated: crm" } 1, 2),
	'... and a database that remains to be added');

# ---- refusals and failures ----
$c->sql(1, "ALTER DATABASE crm RENAME TO $quoted");
$c->settle;
add_ends([ 2, 'crm' ], 5, qr/does not exist/, 'an unknown database');
my $session = $c->session(1);
must($session, connect_to($name) . 'SELECT');
add_ends([ 2, $name ], 5, qr/is in use on n1/, 'a session on another node');
$session->quit;
$c->wait_sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE datname ~ '^Crm'}, 0);

my $bin = PostgreSQL::Test::Utils::tempdir;
add_ends([ 2, "--bindir=$bin", $name ], 1, qr/pg_dump failed/, 'a failure');
is(databases(2), "$name|f", '... is undone');

# This pg_restore loads the schema, and then hangs until its caller ends.
for (['pg_dump', 'exec pg_dump "$@"'], ['pg_restore', qq{pg_restore -s "\$@" && touch '$bin/loaded' && exec tail --pid=\$PPID -f /dev/null}])
{
	append_to_file("$bin/$_->[0]", "#!/bin/sh\n$_->[1]\n");
	chmod 0755, "$bin/$_->[0]";
}

sub interrupt
{
	my ($signal, $meanwhile) = @_;
	my $run = IPC::Run::start([ 'mgreplctl', add_command(1, "--bindir=$bin", $name) ], '>&', \my $output);
	MgCluster::wait_for('the schema to be loaded', sub { unlink "$bin/loaded" });
	$c->sql(2, $meanwhile) if $meanwhile;
	$run->signal($signal);
	$run->finish;
	return;
}

interrupt('INT');
is(databases(1), "$name|f", 'so is an interrupted run');
interrupt('INT', "CREATE DATABASE $quoted");
add_ends([ 1, $name ], 5, qr/replicated database is already named/, 'a database that took the free name is not the copy');
$c->sql(1, "DROP DATABASE $quoted");
interrupt('KILL');
ok(!$c->try(1, connect_to($name) . 'SELECT')->{ok}, 'clients cannot reach an incomplete copy');
like(advice(), qr/add-database has not finished/, '... and the advice shows it');

# ---- success ----
add_ends([ 2, $name ], 0, qr/contents of node "n2".*"\Q$name\E_unreplicated"/s, 'the command is repeated on another node');
$c->settle;
is(databases($_), "$name|t\n${name}_unreplicated|f", "node $_ has the new and the old database") for $c->all;
in(1, $name, q{SET mgrepl.sync_wait = on; INSERT INTO t (v) VALUES ('new')});
$c->settle;
my $rows = q{SELECT string_agg(v, ',' ORDER BY id), convert_from(lo_get(4711), 'UTF8') FROM t};
is(in($_, $name, $rows), 'two,two,new|large', "node $_ has the chosen contents, and replicates them") for $c->all;
is(in(1, "${name}_unreplicated", $rows), 'one|large', 'the other contents are kept');
is($c->sql($_, <<'END'), '2|1', "node $_ has the same properties for both databases") for $c->all;
SELECT count(*), count(DISTINCT (datdba, encoding, datcollate, datctype, datconnlimit, shobj_description(oid, 'pg_database'),
    ARRAY(SELECT a::text FROM unnest(datacl) a ORDER BY 1),
    ARRAY(SELECT (setrole, setconfig)::text FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1))::text)
FROM pg_database d WHERE datname ~ '^Crm'
END
is(in(1, $name, 'SELECT count(*) FROM mgrepl.members'), 2, 'the extension is copied, too');
add_ends([ 1, '-d', $c->node(1)->connstr($name), $name ], 0, qr/already replicated.*_unreplicated/s, 'a further run changes nothing');
like(advice(), qr/\A(?:n\d\|databases that mgreplctl add-database has replaced are still there.*\n?){2}\z/,
	'the advice names only the old database');

# ---- back to standalone PostgreSQL ----
my @uninstall = ('', 'uninstall', '-d', $c->node(2)->connstr($name));
is(MgCluster::tool(@uninstall)->{exit}, 5, 'uninstall refuses a server that has loaded mgrepl');
$c->sql(2, 'SELECT mgrepl.leave()');
$c->node(2)->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
$c->node(2)->restart;
my $insert = connect_to($name) . q{INSERT INTO t (v) VALUES ('alone')};
ok(!$c->try(2, $insert)->{ok}, 'without the library, a replicated table rejects rows');
is_deeply([ @{ MgCluster::tool(@uninstall) }{qw(exit err)} ], [ 0, '' ], "uninstall, run $_") for 1, 2;
ok($c->try(2, $insert)->{ok}, '... makes it accept them');
is($c->sql(2, q{SELECT count(*), to_regnamespace('mgrepl'), to_regrole('mgrepl_admin') FROM pg_replication_origin}),
	'0||', '... and removes the rest');
is(in(2, $name, q{SELECT count(*) FROM pg_namespace WHERE nspname ~ '^mgrepl'}), 0, '... in each database');
$c->node(2)->stop;

done_testing();
