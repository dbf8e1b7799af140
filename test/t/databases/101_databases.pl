# The other databases of the servers are the same on all nodes by name, owner, rights,
# settings and comment; what is in them is each node's own, and never lost because another
# node has dropped the database.  What one node cannot make or drop costs replication nothing.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(
	qr/its files could not be removed/,
	qr/changes to database .* are not replicated/,
	qr/dropped by another node contains local objects/,
	qr/is \w+ on this node only/,
	qr/no privileges were granted/);

my $c = MgCluster->new(nodes => 2, databases => '', calm => 1, setup => 'CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE owner LOGIN; CREATE ROLE guest');

# By a maintenance database, as createdb does it.
sub on
{
	my ($i, $sql, $database) = @_;
	my $err;
	is($c->node($i)->psql($database // 'template1', $sql, stderr => \$err), 0, "node $i: $sql") or diag($err);
	return $err;
}

sub databases { return $c->sql($_[0], q{SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE oid >= 16384}) }

# ---- made ----
like(on(1, 'CREATE DATABASE app'), qr/will not be replicated/, 'who makes one hears what is replicated of it');
$c->settle;
my $err;
isnt($c->node(2)->psql('template1', 'CREATE DATABASE copy TEMPLATE app', stderr => \$err), 0, 'it has no files on the other node yet, to be copied');
like($err, qr/ERROR: .*has not been used on this node.*HINT/s, 'which says so');
isnt($c->node(1)->psql('template1', 'CREATE DATABASE copy TEMPLATE postgres', stderr => \$err), 0, 'the replicated one cannot be copied either');
like($err, qr/HINT: .*pg_dump/, 'but in another way');
{
	my @s = map { $c->node(2)->background_psql('app') } 1 .. 3;
	is($s[$_]->query_safe("SELECT count(*) FROM pg_class WHERE oid >= 16384"), 0, 'who connects to it there has it, empty') for 0 .. 2;
	$_->quit for @s;
}
on(2, 'CREATE TABLE made_here (id int)', 'app');
on(1, $_) for q{CREATE DATABASE shop OWNER owner TEMPLATE template0 ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' CONNECTION LIMIT 9 IS_TEMPLATE true},
  q{ALTER DATABASE shop SET work_mem = '5MB'}, q{ALTER ROLE guest IN DATABASE shop SET work_mem = '6MB'}, 'GRANT CREATE ON DATABASE shop, postgres, app TO guest',
  'REVOKE CONNECT ON DATABASE shop FROM PUBLIC', q{COMMENT ON DATABASE shop IS 'sells'}, 'ALTER DATABASE app OWNER TO guest', 'ALTER DATABASE app CONNECTION LIMIT 50';
$c->settle;
on(2, 'ALTER DATABASE shop RENAME TO market');
$c->settle;
is($c->sql(2, q{SELECT pg_encoding_to_char(encoding) || ' ' || datcollate || ' ' || datdba::regrole || ' ' || datconnlimit FROM pg_database WHERE datname = 'market'}), 'LATIN1 C owner 9', 'the other node has it as it was made');
$c->same_content('with all that was said of it');
is($c->node(2)->safe_psql('market', 'SHOW work_mem'), '5MB', 'and its settings count there');

for my $sql (q{CREATE ROLE U&"caf\00e9"}, q{COMMENT ON ROLE guest IS E'caf\u00e9'}, q{COMMENT ON ROLE guest IS E'caf\351'}, 'CREATE ROLE ' . 'a' x 61 . "\xe9" x 3)
{
	isnt($c->node(1)->psql('market', $sql, stderr => \$err), 0, "a text that gives other bytes in the replicated database: $sql");
	like($err, qr/another encoding.*HINT/s, 'is refused');
}

# ---- a pool connects ----
on(1, 'CREATE DATABASE pool');
$c->settle;
{
	my $n    = $c->node(2);
	my @runs = map { my $out = ''; [ \$out, IPC::Run::start([ 'psql', '-XAtc', 'SELECT 1', '-h', $n->host, '-p', $n->port, 'pool' ], '<', '/dev/null', '>&', \$out) ] } 1 .. 50;
	$_->[1]->finish for @runs;
	is(join(' ', grep { $_ ne "1\n" } map { ${ $_->[0] } } @runs), '', 'all of a crowd can connect to a database that has no files yet');
}
on(1, 'DROP DATABASE pool');

# ---- one name ----
{
	my @s = map { $c->session($_) } 1, 2;
	$_->start('CREATE DATABASE same') for @s;
	my @r = map { $_->finish } @s;
	is(join(' ', sort map { $_->{sqlstate} // 'made' } @r), '42P04 made', 'of two nodes that make the same one, one does') or diag(map { $_->{err} } @r);
	for (1 .. 3)
	{
		ok($s[$_ % 2]->run('DROP DATABASE same')->{ok}, 'dropped, on any node');
		my $r = $s[1 - $_ % 2]->run('CREATE DATABASE same');
		ok($r->{ok}, 'and made anew at once, on another one') or diag($r->{err});
	}
	$s[0]->run('DROP DATABASE same');
	ok($s[1]->run('DROP DATABASE IF EXISTS same')->{ok}, 'IF EXISTS finds nothing');
	is($s[0]->run('BEGIN; CREATE DATABASE nope')->{sqlstate}, '25001', 'not in a transaction, as on one server');
	$_->quit for @s;
}
$c->wait_sql($_, q{SELECT count(*) FROM pg_database WHERE datname ~ 'same'}, 0) for $c->all;

# ---- dropped ----
on(1, 'DROP DATABASE app');
on(1, 'DROP OWNED BY guest; DROP ROLE guest', 'postgres');
$c->wait_sql(2, q{SELECT count(*) FROM pg_database WHERE datname ~ '^dropped_[0-9]+_app$' AND datallowconn}, 1);
my $kept = $c->sql(2, q{SELECT datname FROM pg_database WHERE datname ~ 'app'});
is($c->node(2)->safe_psql($kept, 'SELECT count(*) FROM made_here'), 0, 'what only the other node has is still there');
like(($c->node(2)->psql($kept, 'SELECT 1', extra_params => [ '-U', 'owner' ]))[2], qr/permission denied for database/, 'for superusers only');
$c->log_like(2, qr/WARNING: .*contains local objects \(table (?:public\.)?made_here\) and is kept as "$kept"/, 'it says so');
like($c->sql(1, 'SELECT finding FROM mgrepl.advice'), qr/^databases that other nodes have dropped are still there: $kept$/m, 'so does the advice of each node');
on(2, qq{DROP DATABASE "$kept"});
is(databases(2), databases(1), 'it can be dropped where it is');

# What pg_dumpall says of such a database.  In a new cluster another one can get its number.
on(1, 'CREATE DATABASE twin');
$c->settle;
on(2, 'CREATE TABLE made_here (id int)', 'twin');
$kept = $c->sql(2, q{SELECT 'dropped_' || oid || '_twin' FROM pg_database WHERE datname = 'twin'});
like(on(2, "CREATE DATABASE $kept WITH TEMPLATE = template0;\nALTER DATABASE $kept OWNER TO owner;\n\\connect $kept\nCOMMENT ON DATABASE $kept IS 'old';\nCREATE TABLE restored ()"),
	qr/WARNING: .*on this node only/, 'a dump with such a database is restored, on one node');
on(1, 'DROP DATABASE twin');
$c->settle;
$c->wait_sql(2, "SELECT datallowconn FROM pg_database WHERE datname = '${kept}1'");
is($c->node(2)->safe_psql("${kept}1", 'SELECT count(*) FROM made_here'), 0, 'one that is kept under the same name gets a number behind it');
like(on(2, $_), qr/WARNING: .*on this node only/, 'other nodes may have one of that name, and do not hear of it')
  for "REVOKE CONNECT ON DATABASE $kept FROM PUBLIC", "DROP DATABASE $kept";
unlike(on(2, "DROP DATABASE ${kept}1"), qr/WARNING/, 'no other node has one that was kept');

# ---- of another role ----
on(2, "SET mgrepl.replicate = off;\nCREATE DATABASE secret OWNER owner");
on(1, 'CREATE ROLE maker CREATEDB');
on(1, "SET ROLE maker;\n$_") for 'CREATE DATABASE secret', 'GRANT CONNECT ON DATABASE secret TO maker', 'ALTER DATABASE secret RENAME TO public_one', 'ALTER DATABASE public_one RENAME TO secret', 'DROP DATABASE secret';
$c->settle;
is($c->sql(2, q{SELECT datdba::regrole || ' ' || datallowconn || (datacl::text ~ 'maker') FROM pg_database WHERE datname = 'secret'}), 'owner truefalse',
	'who may make databases gets none that another role has on another node');
on(2, "SET mgrepl.replicate = off;\nREVOKE CONNECT ON DATABASE secret FROM PUBLIC");
on(1, 'CREATE DATABASE secret');
$c->settle;
is($c->sql(2, q{SELECT has_database_privilege('maker', 'secret', 'CONNECT')}), 'f', 'nor is it opened because a superuser makes one of its name elsewhere');
on(1, 'DROP DATABASE secret');
$c->wait_sql(2, q{SELECT count(*) FROM pg_database WHERE datname ~ 'secret'}, 0);

# ---- what hinders one node ----
{
	on(2, "SET mgrepl.replicate = off;\nALTER DATABASE template0 ALLOW_CONNECTIONS true");
	my $busy = $c->node(2)->background_psql('template0');
	on(1, 'CREATE DATABASE late TEMPLATE DEFAULT');
	on(1, 'COMMENT ON DATABASE late IS $$late$$');
	$c->sql(1, 'INSERT INTO t VALUES (1)');
	$c->settle;
	is($c->status(2, 'node_state'), 'SYNCED', 'replication goes on there');
	isnt($c->node(2)->psql('late', 'SELECT 1', stderr => \$err), 0, 'who connects to a database that this node cannot make');
	like($err, qr/could not create database "late" on this node/, 'hears so');
	$c->log_like(2, qr/could not create database "late": source database "template0" is being accessed/, 'and the log why');
	$busy->quit;
	on(2, "SET mgrepl.replicate = off;\nALTER DATABASE template0 ALLOW_CONNECTIONS false");
	is($c->node(2)->safe_psql('late', 'SELECT 1'), 1, 'the next one can');
}

# ---- a node that was down ----
$c->node(2)->stop('fast');
on(1, $_) for 'CREATE DATABASE meanwhile', 'ALTER DATABASE meanwhile OWNER TO owner', 'ALTER DATABASE market IS_TEMPLATE false', 'DROP DATABASE market';
$c->start_node(2);
$c->wait_synced(2);
$c->wait_sql(2, q{SELECT count(*) FROM pg_database WHERE datname ~ '^dropped'}, 0);
is(databases(2), 'late meanwhile', 'has made and dropped the same when it is back');
is($c->node(2)->safe_psql($_, 'SELECT 1'), 1, "and can use $_") for qw(late meanwhile);
is($c->sql(1, q{SELECT string_agg(d::text, ' ') FROM mgrepl.drift d}), '', 'nothing differs');

# ---- by hand ----
my $use = q{SELECT datistemplate, datallowconn, datconnlimit FROM pg_database WHERE datname = 'late'};
on(1, q{BEGIN; UPDATE pg_database SET datistemplate = true, datallowconn = false, datconnlimit = 7 WHERE datname = 'late'; SET LOCAL ROLE pg_monitor; COMMIT});
$c->settle;
is($c->sql(2, $use), 't|f|7', 'what ALTER DATABASE could say travels');
on(2, q{UPDATE pg_catalog.pg_database SET datistemplate = false, datallowconn = true WHERE datname = 'late'}, 'postgres');
$c->settle;
is($c->sql(1, $use), 'f|t|7', 'also as pg_dump --clean says it');
for (q{UPDATE pg_authid SET rolconnlimit = 5}, 'UPDATE pg_database SET datallowconn = false')
{
	isnt($c->node(1)->psql('template1', $_, stderr => \$err), 0, "refused from another database: $_");
	like($err, qr/system catalog .* cannot be modified directly/, 'which says why');
}

$c->refuses(1, "ALTER EXTENSION mgrepl $_", '0A000', qr/ALTER EXTENSION cannot be replicated/, "nor is the extension changed by hand: $_") for 'DROP VIEW mgrepl.advice', 'ADD TABLE t';

# ---- a DROP DATABASE that was cut short on one node ----
on(2, "SET mgrepl.replicate = off;\nSET allow_system_table_mods = on;\nUPDATE pg_database SET datconnlimit = -2 WHERE datname = 'meanwhile'");
on(1, 'ALTER DATABASE meanwhile CONNECTION LIMIT 5');
$c->settle;
is($c->status(2, 'node_state'), 'SYNCED', 'it ends no applier there');
on(1, 'DROP DATABASE meanwhile');
$c->wait_sql(2, q{SELECT count(*) FROM pg_database WHERE datname ~ 'meanwhile'}, 0);

# ---- one that is cancelled while the files go ----
{
	on(1, 'CREATE DATABASE cut');
	my $s = $c->session(1);
	my $pid = $s->pid;
	my $checkpointer = $c->sql(1, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'});
	kill 'STOP', $checkpointer;
	$s->start('DROP DATABASE cut');
	my $waits = eval { $c->wait_sql(1, "SELECT wait_event ~ '^Checkpoint' FROM pg_stat_activity WHERE pid = $pid", 't'); 1 };
	$c->sql(1, "SELECT pg_cancel_backend($pid)");
	my $r = eval { $s->finish };
	kill 'CONT', $checkpointer;
	ok($waits && $r->{ok}, 'DROP DATABASE that is cancelled while the files go has happened') or diag($r->{err});
	like($r->{err}, qr/WARNING: .*was dropped, but its files/, 'and says what is left');
	$s->quit;
	$c->wait_sql($_, q{SELECT count(*) FROM pg_database WHERE datname ~ 'cut$'}, 0) for $c->all;
}

# ---- what PostgreSQL has against it ----
{
	on(1, 'CREATE DATABASE stays IS_TEMPLATE true');
	is($c->try(1, 'DROP DATABASE stays')->{sqlstate}, '42809', 'a template is not dropped');
	on(1, 'ALTER DATABASE stays IS_TEMPLATE false');
	is($c->try(1, 'SET ROLE owner; DROP DATABASE stays')->{sqlstate}, '42501', "nor another role's database");
	is($c->try(1, 'BEGIN; DROP DATABASE stays')->{sqlstate}, '25001', 'nor one in a transaction');
	on(1, 'CREATE TABLE holds (id int)', 'stays');
	$c->settle;
	my $client = IPC::Run::start([ 'psql', '-Xc', 'SELECT pg_sleep(600)', $c->node(2)->connstr('stays') ], '<', '/dev/null', '>&', \my $heard);
	$c->wait_sql(2, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
	is(on(1, 'DROP DATABASE stays WITH (FORCE)'), '', 'else it is, without a word');
	$c->wait_sql(2, q{SELECT count(*) FROM pg_database WHERE datname ~ 'stays'}, 0);
	$client->finish;
	like($heard, qr/terminating connection/, 'FORCE ends the sessions of other nodes, too');
	is($c->sql(1, q{SELECT count(*) FROM pg_database WHERE datname ~ 'stays'}), 0, 'and is gone with what it held when its client hears so');
}

# ---- a node that leaves ----
on(1, 'CREATE DATABASE unused');
$c->settle;
my $without_files = q{SELECT string_agg(datname, ' ') FROM pg_database WHERE dattablespace = 0};
is($c->sql(2, $without_files), 'unused', 'a database has no files where nobody has connected to it');
$c->sql(2, 'SELECT mgrepl.leave()');
is($c->sql(2, $without_files), '', 'a node that has left the cluster has made them, and could do without the extension at once');
$c->join_node(2);
$c->wait_size(2);

on(1, "DROP DATABASE $_") for qw(late unused);

# The usual way to another encoding of new databases.
$c->sql(1, $_) for 'ALTER DATABASE template1 IS_TEMPLATE false', 'DROP DATABASE template1', 'CREATE DATABASE template1 TEMPLATE template0 IS_TEMPLATE true';
$c->settle;
$c->wait_sql(2, $without_files, '');
ok($c->try(2, 'CREATE DATABASE next')->{ok}, 'the template that is not named gets its files unasked');
done_testing();
