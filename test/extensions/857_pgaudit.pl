# pgaudit: a node logs for its clients what one server logs, and nothing for mgrepl's own work.

use strict;
use warnings;

use MgExtensions;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my @settings = qw(pgaudit.log=all pgaudit.log_parameter=on pgaudit.role=auditor);
my $c = MgExtensions->create('shared_preload_libraries=' . ($ENV{ORDER} // 'mgrepl,pgaudit'), @settings);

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
audits(2, 'tables', 'CREATE TABLE account (id serial PRIMARY KEY, n int, secret text)',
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
audits(3, 'ALTER TABLE', 'ALTER TABLE account ADD x float DEFAULT random()',
	'ALTER TABLE account ALTER n TYPE bigint', 'ALTER TABLE entry ADD CHECK (n > 0)',
	'ALTER TABLE entry ADD FOREIGN KEY (account) REFERENCES account');
audits(1, 'indexes', 'CREATE INDEX one ON entry (n)', 'CREATE INDEX CONCURRENTLY two ON entry (n)',
	'REINDEX INDEX CONCURRENTLY two', 'DROP INDEX CONCURRENTLY two', 'REINDEX TABLE entry',
	'DROP INDEX one');
audits(2, 'tables from queries', 'CREATE TABLE copied AS SELECT * FROM account',
	'CREATE MATERIALIZED VIEW mv AS SELECT id FROM account', 'REFRESH MATERIALIZED VIEW mv',
	'CREATE TEMP TABLE scratch (n int)', 'CREATE UNLOGGED TABLE loose (n int)', 'TRUNCATE copied',
	'DROP TABLE copied, loose, scratch', 'DROP MATERIALIZED VIEW mv');
audits(3, 'roles', q{CREATE ROLE app LOGIN PASSWORD 'hidden'}, q{ALTER ROLE app PASSWORD 'hidden too'},
	'GRANT ALL ON account TO app', 'SET ROLE app', 'UPDATE account SET n = 1', 'DELETE FROM entry',
	'RESET ROLE', 'DROP OWNED BY app', 'DROP ROLE app');
audits(1, 'functions',
	'CREATE FUNCTION bump() RETURNS void LANGUAGE plpgsql AS $$BEGIN UPDATE account SET n = n + 1; END$$',
	'SELECT bump()', 'DO $$BEGIN CREATE TABLE inner_table (n int); DROP TABLE inner_table; END$$');
audits(2, 'maintenance', 'VACUUM account', 'ANALYZE account', 'CREATE DATABASE other',
	'DROP DATABASE other', 'CREATE EXTENSION hstore', 'DROP EXTENSION hstore');
audits(3, 'sequences and locks', q{SELECT setval('account_id_seq', 100)},
	'INSERT INTO account DEFAULT VALUES', 'SELECT pg_advisory_lock(1)', 'NOTIFY channel',
	'BEGIN ISOLATION LEVEL SERIALIZABLE', 'LOCK account', 'DELETE FROM account WHERE id > 100', 'COMMIT');

done_testing();
