# mgreplctl and verification treat all replicated databases alike.  The sessions of mgreplctl have
# their own settings, and leave those of a pooler's sessions alone.

use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command slurp_file);
use Test::More;

MgLogs::expect(qr/local changes are not recorded/);

# The planner evaluates spy(), which therefore shows the settings of each session that reads the table.
my $c = MgCluster->new(nodes => 2, calm => 1, mode => 'transparent',
	conf => $MgCluster::transfer_conf, setup => <<'SQL');
CREATE ROLE ops LOGIN SUPERUSER;
SELECT format('ALTER ROLE ops SET %s = ''1h''', name) FROM pg_settings
	WHERE name ~ '^(statement|lock|transaction|idle_.*session)_timeout$' \gexec
ALTER ROLE ops SET default_transaction_read_only = on;
ALTER ROLE ops SET default_transaction_isolation = serializable;
CREATE ROLE watcher LOGIN IN ROLE pg_monitor;
CREATE DATABASE crm;
ALTER DATABASE crm SET search_path = app;
CREATE DATABASE "x in ""y";
\c "x in ""y"
CREATE TABLE "a in b" ();
\c main
REVOKE CONNECT ON DATABASE main FROM PUBLIC;
CREATE TABLE contacts (id int PRIMARY KEY);
\c crm
CREATE SCHEMA app;
CREATE FUNCTION spy() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	RAISE LOG 'settings of %: %', session_user,
		(SELECT string_agg(DISTINCT setting, ',' ORDER BY setting) FROM pg_settings
		WHERE name ~ '^((statement|lock|transaction|idle_.*session)_timeout|default_transaction_.*|mgrepl.mode)$');
	RETURN 1;
END $$;
CREATE TABLE contacts (id int PRIMARY KEY);
CREATE INDEX ON contacts ((id + spy()));
SQL
my $crm = $c->in('crm');
my $dir = PostgreSQL::Test::Utils::tempdir;

sub tool
{
	my ($command, @args) = @_;
	my $r = MgCluster::tool('', $command, '-h', '127.0.0.1', '-p', $c->node(1)->port, '-U', 'ops', @args);
	return "exit $r->{exit}\n$r->{out}$r->{err}";
}

# The lock_timeout of 10 s is the tool's own, for its second look at rows that differ.
sub settings_seen
{
	my %seen = map { s/^0,10000,/0,/r => 1 } map { slurp_file($c->node($_)->logfile) =~ /settings of ops: (.*)/g } $c->all;
	return join ' | ', sort keys %seen;
}

# ---- commands, in a database without the extension and in one with it ----
for my $database ('crm', 'postgres')
{
	like(tool(@$_, '-d', $database), qr/\Aexit 0\n/, "$_->[0] -d $database")
	  for ['status'], ['progress'], [ 'desync', 'off' ], [ 'invite', $database ], [ 'expel', $database ];
	like(tool('doctor', '-d', $database), qr/\Aexit [07]\n/, "doctor -d $database");
}
like(tool(qw(status -U watcher -d postgres)), qr/\Aexit 0\n/, 'the extension replaces access to the main database');
like(tool(qw(status -U watcher -d crm)), qr/\Aexit 3\n.*"main".*needs access/s, '... which is needed otherwise');

# ---- check ----
$_->sql(1, 'INSERT INTO contacts VALUES (1)') for $crm, $c->main;
$crm->sql(2, 'SET mgrepl.replicate = off; INSERT INTO contacts VALUES (2)');
like(tool(qw(check -d crm contacts)), qr/\Aexit 6\n.*1 differ: app.contacts in crm$/s, 'check uses the database of -d');
like(tool(qw(check -d main contacts)), qr/\Aexit 0\n.*^contacts in main: the same/ms, '... and names the main one, too');
my $all = tool(qw(check -d crm));
my @names = $all =~ /^(.*): (?:the same|1 rows differ)/mg;
like($all, qr/^public."a in b" in "x in ""y": the same/m, 'without a table, it compares all databases');
is(tool(qw(check -d crm), @names), $all, 'each name that it prints is accepted');
like(tool('check', 'everything in crm'), qr/^2 compared, 1 differ/m, 'one whole database');
like(tool('check', 'contacts in template0'), qr/\Aexit 1\n.*no replicated database "template0"/s, 'an unreplicated one');
unlike(tool('check', 'a b'), qr/\Aexit 0|CREATE EXTENSION/, 'a malformed name gets no misleading hint');
is(settings_seen(), '0,off,optimistic,read committed', "the role's and the server's settings are replaced");
$crm->sql(2, 'SET mgrepl.replicate = off; DELETE FROM contacts WHERE id = 2');

# ---- log ----
sub logged
{
	my (@args) = @_;
	my $r = MgCluster::tool('', 'log', @args);
	return join(', ', $r->{out} =~ /^ +(.*): INSERT/mg) . $r->{err};
}
my $data = $c->node(1)->data_dir;
is(logged('-T', 'contacts', $data), 'app.contacts in crm, public.contacts in main', 'log names the databases');
is(logged(@$_, $data), 'app.contacts in crm', "log @$_") for [qw(-d crm -T contacts)], [ '-T', 'app.contacts in crm' ];
like(logged('-T', 'contacts', "$data/pgsql_tmp.mgrepl"), qr/\Aapp.contacts in database \d+, public.contacts\z/,
	'... by number without a server');

# ---- a pooler with one server session for each database ----
my ($pool, $direct) = (PostgreSQL::Test::Cluster::get_free_port(), $c->node(1)->port);
append_to_file("$dir/users", qq{"ops" ""\n});
append_to_file("$dir/pgbouncer.ini", <<"INI");
[databases]
* = host=127.0.0.1 port=$direct
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $pool
unix_socket_dir =
auth_type = trust
auth_file = $dir/users
pool_mode = transaction
default_pool_size = 1
INI
my $pgbouncer = IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ], '<', '/dev/null', '>&', "$dir/pgbouncer.log");
END { local $?; $pgbouncer->kill_kill if $pgbouncer; }
MgCluster::wait_for('PgBouncer', sub { IO::Socket::INET->new(PeerAddr => "127.0.0.1:$pool") });
like(tool(@$_, '-d', 'crm', '-p', $pool), qr/\Aexit 0\n/, "$_->[0] through a pooler") for ['status'], [qw(check contacts)];
is(settings_seen(), '0,off,optimistic,read committed', '... with the same settings');
for my $database ('crm', 'main')
{
	my @result = run_command([ 'psql', '-XAt', "host=127.0.0.1 port=$pool user=ops dbname=$database", '-c',
		q{SELECT count(*) FROM pg_settings WHERE source = 'session' AND name ~ 'timeout|^mgrepl|^default|path'} ]);
	is("@result", '0 ', "the pooled session of $database is unchanged");
}

# ---- verification ----
my $tables = 30;
$crm->sql(1, "DO \$\$ BEGIN FOR i IN 1 .. $tables LOOP EXECUTE format('CREATE TABLE t%s ()', i); END LOOP; END \$\$");
$c->alter_system(1, log_min_messages => 'debug1');
$c->settle;
$c->sql(1, 'SELECT mgrepl.verify()');
my $starts = () = slurp_file($c->node(1)->logfile) =~ /starting background worker process "mgrepl visitor"/g;
cmp_ok($c->sql(1, 'SELECT tables FROM mgrepl.stat_verify'), '>', $tables, 'a pass compares the tables');
ok($starts > 0 && $starts < $tables / 2, '... without a process for each') or diag("$starts processes");
$c->alter_system(1, log_min_messages => undef);

done_testing();
