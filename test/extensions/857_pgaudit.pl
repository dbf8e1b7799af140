# pgaudit: a node logs for its clients what one server logs, and nothing for mgrepl's own work.

use strict;
use warnings;

use MgExtensions;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my @settings = qw(pgaudit.log=all pgaudit.log_parameter=on pgaudit.role=auditor);
my $c = MgExtensions->create('shared_preload_libraries=pgaudit,mgrepl', @settings);

like($c->sql(1, 'SHOW shared_preload_libraries'), qr/^mgrepl, ?pgaudit$/, 'init corrects the order');

# join takes the order that it is given.
MgLogs::expect(qr/mgrepl is loaded after pgaudit/);
$c->log_like($_, qr/WARNING:  mgrepl is loaded after pgaudit/, "node $_ warns of the other order")
  for 2, 3;

sub correct_order
{
	my ($i) = @_;

	$c->sql($i, 'ALTER SYSTEM SET shared_preload_libraries = mgrepl, pgaudit');
	$c->while_stopped($i, sub { });
	$c->main->wait_synced($i);
	return;
}

my $single = PostgreSQL::Test::Cluster->new('single');
$single->init;
$single->append_conf('postgresql.conf', join "\n", 'shared_preload_libraries=pgaudit',
	q{log_line_prefix='%m [%p] %e %q%a '}, @settings);
$single->start;
$single->safe_psql('postgres', 'CREATE DATABASE shop');

# Returns the entries that a server has logged since the last call.
my %offsets;

sub entries
{
	my ($node) = @_;
	my $log = slurp_file($node->logfile, $offsets{ $node->name } // 0);

	$offsets{ $node->name } += length $log;
	$log =~ s/(RI_ConstraintTrigger_\w)_\d+/$1/g;    # named after their OIDs
	return [ $log =~ /LOG:  (?:00000: )?AUDIT: (.*)/g ];
}

sub run
{
	my ($node, @statements) = @_;
	my ($out, $err) = run_command(
		[ qw(psql -XAtq -d), $node->connstr('shop'), map { ('-c', $_) } @statements ]);
	return $err =~ /^(?:ERROR|FATAL):.*/mg;
}

# Runs the statements on node $i and on the single server, and compares all logs.
sub audits
{
	my ($i, $name, @statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	entries($_) for $single, map { $c->node($_) } $c->members;
	my @expected = (run($single, @statements), @{ entries($single) });
	my @got = run($c->node($i), @statements);

	# A current read waits until the node has applied the statements.
	my @others = grep { $c->postmaster($_) } $c->others($i);
	local $ENV{PGOPTIONS} = '-c pgaudit.log=none';
	run($c->node($_), 'SELECT FROM pg_class LIMIT 1') for @others;
	push @got, @{ entries($c->node($i)) };
	push @got, map { "other node: $_" } map { @{ entries($c->node($_)) } } @others;
	ok(@expected && "@got" eq "@expected", $name)
	  or diag(join "\n", 'got:', (map { substr $_, 0, 200 } @got), 'expected:', @expected);
	return;
}

audits(1, 'CREATE EXTENSION', 'CREATE ROLE auditor', 'CREATE EXTENSION pgaudit');
audits(1, 'tables', 'CREATE TABLE account (id serial PRIMARY KEY, n int, secret text)',
	'CREATE TABLE entry (account int REFERENCES account ON DELETE CASCADE, n int)',
	'GRANT SELECT (secret), UPDATE (secret) ON account TO auditor');
for my $i ($c->members)
{
	audits($i, "writes on node $i", "INSERT INTO account VALUES ($i, 0, 's')",
		'BEGIN', "INSERT INTO entry VALUES ($i, 1)", 'UPDATE account SET n = n + 1', 'COMMIT',
		"UPDATE account SET secret = 't' WHERE id = $i", 'SELECT secret FROM account FOR UPDATE',
		"INSERT INTO account VALUES ($i) ON CONFLICT (id) DO UPDATE SET n = 5",
		"INSERT INTO account VALUES ($i)", 'COPY entry TO STDOUT',
		'PREPARE p (int) AS DELETE FROM entry WHERE n = $1', 'EXECUTE p (7)');
}

# DDL needs the right order on its node.  The writes above have run in both orders.
MgLogs::expect(qr/pgaudit not loaded before call/);
ok(!$c->try(2, 'CREATE TABLE unaudited ()')->{ok}, 'in the other order, DDL fails');
correct_order($_) for 2, 3;
audits(3, 'ALTER TABLE', 'ALTER TABLE account ADD x float DEFAULT random()',
	'ALTER TABLE account ALTER n TYPE bigint', 'ALTER TABLE entry ADD CHECK (n > 0)',
	'ALTER TABLE entry ADD FOREIGN KEY (account) REFERENCES account');
audits(1, 'indexes', 'CREATE INDEX one ON entry (n)', 'CREATE INDEX CONCURRENTLY two ON entry (n)',
	'REINDEX INDEX CONCURRENTLY two', 'DROP INDEX CONCURRENTLY two', 'REINDEX TABLE entry',
	'DROP INDEX one');
audits(2, 'tables from queries', 'CREATE TABLE copied AS SELECT * FROM account',
	'CREATE MATERIALIZED VIEW mv AS SELECT id FROM account', 'REFRESH MATERIALIZED VIEW mv',
	'CREATE RULE ignored AS ON DELETE TO copied DO INSTEAD NOTHING',
	'CREATE TEMP TABLE scratch (n int)', 'CREATE UNLOGGED TABLE loose (n int)', 'TRUNCATE copied',
	'DROP TABLE copied, loose, scratch', 'DROP MATERIALIZED VIEW mv');
audits(3, 'roles', q{CREATE ROLE app LOGIN PASSWORD 'hidden'}, q{ALTER ROLE app PASSWORD 'hidden too'},
	'GRANT ALL ON account TO app', 'SET ROLE app', 'UPDATE account SET n = 1', 'DELETE FROM entry',
	'RESET ROLE', 'DROP OWNED BY app', 'DROP ROLE app');
audits(1, 'functions',
	'CREATE FUNCTION bump() RETURNS void LANGUAGE plpgsql AS $$BEGIN UPDATE account SET n = n + 1; END$$',
	'SELECT bump()', 'DO $$BEGIN CREATE TABLE inner_table (n int); DROP TABLE inner_table; END$$');
audits(2, 'maintenance', 'VACUUM account', 'ANALYZE account', 'CREATE DATABASE other',
	'DROP DATABASE other', 'CREATE EXTENSION tsm_system_rows', 'DROP EXTENSION tsm_system_rows');
audits(1, "CREATE EXTENSION does not call a user's operator", 'CREATE SCHEMA mine',
	q{CREATE FUNCTION mine.fail(name, name) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END'},
	'CREATE OPERATOR mine.= (LEFTARG = name, RIGHTARG = name, FUNCTION = mine.fail)',
	'SET search_path = mine, pg_catalog', 'CREATE EXTENSION tsm_system_rows');
audits(3, 'sequences and locks', q{SELECT setval('account_id_seq', 100)},
	'INSERT INTO account DEFAULT VALUES', 'SELECT pg_advisory_lock(1)', 'NOTIFY channel',
	'BEGIN ISOLATION LEVEL SERIALIZABLE', 'LOCK account', 'DELETE FROM account WHERE id > 100', 'COMMIT');

# ---- retries; in optimistic mode, a statement loses instead of waiting ----

my $optimistic = 'SET mgrepl.mode = optimistic';
$c->sql(1, q{CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0);
	GRANT UPDATE ON counter TO auditor;
	CREATE FUNCTION nap(n int) RETURNS int LANGUAGE plpgsql
		AS $$BEGIN PERFORM pg_sleep(3600) WHERE n < 100; RETURN n; END$$});

# Runs a statement on node 2 whose first attempt node 1 aborts.  Returns its errors and entries.
sub retried
{
	my ($sql, @setup) = @_;
	my $session = $c->session(2);

	$c->sql(1, 'UPDATE counter SET n = 0');
	$session->run(join ';', 'TABLE counter', $optimistic, q{SET pgaudit.log = 'read, write'}, @setup, '');
	entries($c->node(2));
	$session->start("$sql;");
	$c->wait_sql(2, 'SET pgaudit.log = none; SELECT wait_event FROM pg_stat_activity WHERE pid = '
		  . $session->pid, 'PgSleep');
	$c->sql(1, "$optimistic; UPDATE counter SET n = 100");
	my $errors = $session->finish->{err};
	$session->run('DELETE FROM counter WHERE false;');
	$session->quit;
	return join ' ', $errors || (), map { /^(\w+),\d+,\d+,\w+,(\w+)/ ? "$1:$2" : () }
	  grep { /counter|pg_sleep/ } @{ entries($c->node(2)) };
}

my $update = 'UPDATE counter SET n = n + 1 RETURNING nap(n)';
is(retried($update), 'SESSION:UPDATE OBJECT:UPDATE SESSION:SELECT SESSION:SELECT SESSION:DELETE',
	'a retried statement is audited once, and its function in each attempt');
is(retried($update, 'SET pgaudit.log_rows = on', 'SET pgaudit.log = write'),
	'SESSION:UPDATE OBJECT:UPDATE SESSION:DELETE', 'log_rows loses no entry');
is(retried("DO \$\$DECLARE m int; BEGIN $update INTO m; END\$\$", 'SET pgaudit.log = write'),
	'SESSION:UPDATE OBJECT:UPDATE SESSION:UPDATE OBJECT:UPDATE SESSION:DELETE',
	'a DO block is retried, too');

# This statement loses at its commit.  Only the main database's appliers can be paused.
my $main = $c->main;
$main->sql(1, 'CREATE TABLE counter (id int PRIMARY KEY, n int); INSERT INTO counter VALUES (1, 0)');
$main->settle;
my $session = $main->session(2);
my $failures = $main->status(2, 'local_cert_failures');
$session->run("$optimistic;");
$main->pause_appliers(2);
$main->sql(1, "$optimistic; UPDATE counter SET n = n + 1");
entries($c->node(2));
$session->start('UPDATE counter SET n = n + 1 RETURNING n;');
MgCluster::wait_for('the conflict', sub { $main->status(2, 'local_cert_failures') > $failures });
$main->resume(2);
is($session->finish->{out}, 2, 'a statement is retried at its commit');
is(scalar(grep { /UPDATE counter/ } @{ entries($c->node(2)) }), 1, 'and audited once');
$session->quit;

# ---- failover ----

my $leader = $main->leader(1);
$c->fail_over($leader, sub {
	audits($_, "node $_ after a failover", 'UPDATE account SET n = 2', "CREATE TABLE later_$_ ()") for @_;
	entries($c->node($leader));
});
is_deeply([ grep { /account|later_/ } @{ entries($c->node($leader)) } ], [],
	'the node that catches up does not audit that again');
audits($leader, 'it audits its own clients', 'DELETE FROM entry', 'DROP TABLE entry');

# Only clients have an application name.
is_deeply([ slurp_file($c->node($_)->logfile) =~ /\] \w{5} LOG:  (AUDIT: .*)/g ], [],
	"no worker of node $_ has been audited") for $c->members;

done_testing();
