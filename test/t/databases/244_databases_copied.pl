# A join by dump copies all replicated databases at one position, or none of them.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/, qr/dropped by another node contains local objects/);

my $odd = q{o'dd "=\\};
my $c = MgCluster->new(
	nodes => 1,
	conf  => $MgCluster::transfer_conf,
	mode  => 'transparent',
	setup => q{
CREATE ROLE app LOGIN PASSWORD 'secret';
CREATE ROLE copier LOGIN REPLICATION IN ROLE pg_read_all_data;
CREATE TABLE log (id serial PRIMARY KEY);
CREATE DATABASE "o'dd ""=\" OWNER app TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C';
ALTER DATABASE "o'dd ""=\" SET work_mem = '5MB';
REVOKE TEMP ON DATABASE "o'dd ""=\" FROM PUBLIC;
GRANT TEMP ON DATABASE "o'dd ""=\" TO copier;
GRANT TEMP ON DATABASE template1 TO copier;
\c template1
CREATE TABLE inherited AS SELECT 1 AS id});

sub in
{
	my ($node, $database, $sql) = @_;
	return $c->node($node)->safe_psql($database, $sql);
}

in(1, $odd, q{
CREATE EXTENSION citext;
SET ROLE app;
CREATE TABLE t (id serial PRIMARY KEY, v citext CHECK (v IS DISTINCT FROM 'no'));
INSERT INTO t (v) VALUES (chr(228));
CREATE TABLE log (id serial PRIMARY KEY);
CREATE TABLE hot AS SELECT 1 AS id, 0 AS n;
ALTER TABLE hot ADD PRIMARY KEY (id);
CREATE MATERIALIZED VIEW m AS SELECT random();
SELECT lo_from_bytea(4711, 'large')});

# ---- the snapshot on the donor ----
my $donor = $c->main->session(1);
must($donor, q{SELECT FROM mgrepl.donate('nobody')});
$c->sql(1, 'CREATE DATABASE brief; CREATE DATABASE gone');
in(1, 'brief', 'CREATE TABLE t AS SELECT 1 AS a; CREATE INDEX i ON t (a)');
my $temporary = $c->session(1);
must($temporary, "\\c brief\nCREATE TEMP TABLE mine (id serial PRIMARY KEY)");
my $snapshot = must($donor, 'BEGIN; SELECT snapshot FROM mgrepl.export_snapshot()');
$temporary->quit;

sub imported
{
	my ($database, $sql) = @_;
	my $r = $c->try(1, "\\c $database\nBEGIN ISOLATION LEVEL REPEATABLE READ;\n"
		  . "SET TRANSACTION SNAPSHOT '$snapshot';\n$sql");
	return $r->{ok} ? $r->{out} : $r->{message};
}

in(1, 'brief', 'UPDATE t SET a = 2; CREATE TABLE later (); VACUUM t');
is(imported('brief', 'TABLE t'), 1, 'the snapshot holds in another database, also against VACUUM');
like(imported('brief app', 'TABLE t'), qr/different database/, '... but not for another user');
in(1, 'brief', 'DROP INDEX i');
like(imported('brief', 'TABLE t'), qr/"brief" were changed/, 'a changed definition is detected');
in(1, 'brief', 'TRUNCATE t');
like(imported('brief', 'TABLE t'), qr/"t" was changed/, '... and so is TRUNCATE');
$c->sql(1, 'DROP DATABASE gone; CREATE DATABASE gone');
like(imported('gone', 'SELECT'), qr/"gone" were changed/,
	'... and a new database of the same name');
$donor->quit;
$c->sql(1, 'DROP DATABASE brief');

# ---- a transfer that fails ----
my $new = $c->add_lone(conf => "mgrepl.sst_method = 'dump'\nmgrepl.sst_conninfo = 'user=copier'\n");
$c->sql($new, 'DROP EXTENSION mgrepl');    # else its database "postgres" would be kept, too
my $main = $c->main;
my $join = "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')";
my $progress = q{FROM mgrepl.transfer_progress WHERE role = 'joiner'};
my $names = q{SELECT string_agg(datname, ',' ORDER BY datname) FROM pg_database};

in(1, 'gone', 'CREATE SCHEMA mgrepl');
$main->sql($new, $join);
$main->wait_sql($new, "SELECT phase $progress", 'failed');
like($main->sql($new, "SELECT error $progress"), qr/"gone", because it has a schema named mgrepl/,
	'a database that cannot be dumped fails the transfer');
is($c->sql($new, $names), 'main,postgres,template0,template1', '... which leaves no database');
is($c->sql($new, q{SELECT rolcanlogin FROM pg_roles WHERE rolname = 'app'}), 'f',
	'... and no login');
$main->wait_sql($new, q{SELECT node_state FROM mgrepl.stat_node}, 'OPEN');
$c->sql(1, 'DROP DATABASE gone');

# ---- a crash when the first database is loaded, and the second attempt ----
in($new, 'template1', 'CREATE TABLE own ()');
my @audited = ('main', 'postgres');
in(1, $_, q{
CREATE TABLE audit (tag text);
CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
	IF session_user <> 'copier' THEN	-- its temporary functions on the donor
		INSERT INTO public.audit VALUES (tg_tag);
	END IF;
END$$;
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit()}) for @audited;
my $script = PostgreSQL::Test::Utils::tempdir . '/load.sql';
append_to_file($script, "INSERT INTO log DEFAULT VALUES;\nUPDATE hot SET n = n + 1;\n");
my $load = IPC::Run::start(
	[ 'pgbench', '-n', '-f', $script, '-R', 20, '-T', 600, $c->node(1)->connstr($odd) ],
	'>', \my $report, '2>&1');
MgCluster::wait_for('the load', sub { in(1, $odd, 'SELECT n FROM hot') });

sub during_transfer
{
	my ($what, $condition) = @_;
	my $error;
	my $result = MgCluster::wait_for($what, sub {
		$condition->() ||
		  ($error = $main->sql($new, "SELECT error $progress AND phase = 'failed'")) });
	BAIL_OUT("waiting for $what: $error") if $error;
	return $result;
}

# The dump of template1 waits for this lock.
my $holder = $c->session(1);
must($holder, "\\c template1\nSET mgrepl.replicate = off; BEGIN; LOCK inherited");
my $waiter = q{SELECT pid FROM pg_stat_activity
	WHERE datname = 'template1' AND wait_event = 'relation'};
$main->sql($new, $join);
my $first = during_transfer('the dump to wait', sub { $c->sql(1, $waiter) });
$c->kill_node($new);
$c->sql(1, "SELECT pg_terminate_backend($first)");
$c->start_node($new);
during_transfer('the next dump to wait', sub { $c->sql(1, "$waiter AND pid <> $first") });
$c->sql(1, 'INSERT INTO log DEFAULT VALUES; CREATE DATABASE meanwhile TEMPLATE template0');
in(1, 'meanwhile', 'CREATE TABLE t AS SELECT 7');
$holder->quit;
during_transfer('the joiner',
	sub { $main->sql($new, 'SELECT node_state FROM mgrepl.stat_node') eq 'SYNCED' });
$load->signal('ALRM');
ok($load->finish, 'clients of the donor see no error') or diag($report);
is(in($new, $_, 'TABLE audit'), '', "the load fires no event trigger in $_") for @audited;

in($new, $odd, q{INSERT INTO t (v) VALUES ('new'); CREATE TABLE grown AS TABLE t});
in(1, $odd, q{INSERT INTO t (v) VALUES ('old')});
$c->sql($new, 'CREATE DATABASE child');
my $state = q{SELECT (SELECT string_agg(ascii(v)::text, ',' ORDER BY v) FROM t), (TABLE m),
	(SELECT count(*) FROM log), (SELECT n FROM hot), (SELECT count(*) FROM grown), lo_get(4711)};
like(in(1, $odd, $state), qr/^110,111,228\|/, 'writes of the joiner are replicated');
is(in($new, $odd, $state), in(1, $odd, $state), 'it has each commit exactly once');
is(in($new, 'meanwhile', 'TABLE t'), 7, 'it has a database that was created during the transfer');
is(in($_, 'child', q{SELECT id, to_regclass('own') FROM inherited}), '1|', "template1 on node $_")
  for $c->all;

my $kept = MgCluster::wait_for('the former template1', sub {
	$c->sql($new, q{SELECT datname FROM pg_database
		WHERE datname ~ '^dropped_' AND datallowconn}) });
is(in($new, $kept, 'SELECT count(*) FROM own'), 0, "the joiner's own template1 is kept");
$c->sql($new, "SET mgrepl.replicate = off; DROP DATABASE $kept");
is($c->sql($new, $names), $c->sql(1, $names), 'nothing is left of the first attempt');
$c->same_content('a database with the extension, roles and the properties of databases');

done_testing();
