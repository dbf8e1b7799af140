# Extensions that are known to bypass the capture triggers cannot be created in the replicated
# database.  The test uses empty extensions with their names.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to database .* are not replicated/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

# In the test's mount namespace, a copy takes the place of the server's extension directory.
my $files = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check) . '/extension';
my $installed = (run_command([qw(pg_config --sharedir)]))[0] . '/extension';
system_or_bail('cp', '-RL', $installed, $files);
system_or_bail('mount', '--bind', $files, $installed);

sub make_extension
{
	my ($name, $requires) = @_;
	unlink "$files/$name.control";
	append_to_file("$files/$name.control",
		"default_version = 'dummy'\n" . ($requires ? "requires = '$requires'\n" : ''));
	append_to_file("$files/$name--dummy.sql", "SELECT 1;\n");
	return;
}

my @unsupported = qw(citus citus_columnar columnar timescaledb);
make_extension($_) for @unsupported, 'timescaledb_toolkit';
make_extension('direct', 'timescaledb_toolkit, timescaledb');
make_extension('indirect', 'direct');

my $c = MgCluster->new(nodes => 2, calm => 1, databases => 'postgres');
my $extensions = q{SELECT string_agg(extname, ' ' ORDER BY extname) FROM pg_extension};

sub is_refused
{
	my ($sql, $name) = @_;
	return $c->refuses(1, $sql, '0A000', qr/extension "$name" is not supported/, "refused: $sql");
}

is_refused("CREATE EXTENSION $_", $_) for @unsupported;
is_refused('CREATE EXTENSION IF NOT EXISTS citus', 'citus');
is_refused(q{DO $$ BEGIN CREATE EXTENSION citus; END $$}, 'citus');
is_refused("CREATE EXTENSION $_ CASCADE", 'timescaledb') for qw(direct indirect);
$c->settle;
is($c->sql($_, $extensions), 'mgrepl plpgsql', "node $_ has none of them") for $c->all;

$c->sql(1, 'CREATE EXTENSION timescaledb_toolkit');
$c->settle;
is($c->sql(2, $extensions), 'mgrepl plpgsql timescaledb_toolkit', 'a similar name is accepted');

$c->sql(1, 'CREATE DATABASE other');
is($c->node(1)->psql('other', 'CREATE EXTENSION indirect CASCADE'),
	0, 'a database that is not replicated accepts them');

my $lone = MgCluster->lone_server;
$lone->sql(1, 'CREATE EXTENSION citus');
$lone->refuses(1, 'SELECT mgrepl.bootstrap()', '0A000', qr/extension "citus" is not supported/,
	'a database that has one cannot be bootstrapped');
$lone->sql(1, 'DROP EXTENSION citus');
ok($lone->try(1, 'SELECT mgrepl.bootstrap()')->{ok}, '... until the extension is dropped');

done_testing();
