# A member whose mgrepl.database names another database, or none, changes nothing in
# those that are replicated: it would be on this node alone.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $c = MgCluster->new(nodes => 2, databases => 'postgres', setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (0)');
$c->sql(2, 'CREATE DATABASE other');

sub restart_with
{
	my ($database) = @_;
	$c->node(2)->stop('fast');
	$c->node(2)->append_conf('postgresql.conf', "mgrepl.database = '$database'\n");
	$c->start_node(2);
	return;
}

my @changes = (
	'INSERT INTO t VALUES (1)', 'TRUNCATE t', 'ALTER TABLE t ADD v int', 'CREATE TABLE mine (id int)', 'DROP TABLE t',
	'CREATE ROLE mine', 'SELECT lo_create(4711)');

for my $database ('nope', 'other')
{
	restart_with($database);
	$c->refuses(2, $_, '55000', qr/replicates a database other than/, "mgrepl.database = '$database': $_") for @changes;
	$c->wait_sql(2, qq{SELECT value ~ '"$database".*mgrepl.database' FROM mgrepl.status WHERE name = 'node_state_reason'});

	# Without a name the doctor goes to the database of the setting.
	delete local $ENV{PGDATABASE};
	for my $named ([], ['--dbname=postgres'])
	{
		IPC::Run::run([ 'mgreplctl', 'doctor', '-h', $c->node(2)->host, '-p', $c->node(2)->port, @$named ], '>&', \my $said);
		ok($said =~ /correct mgrepl.database|mgrepl.database names that database/i && $said !~ /bootstrap/, "doctor @$named names the setting") or diag($said);
	}
}
$c->wait_log(2, qr/replicates database "main", not "other"/);
pass('the log says why');
like($c->status(2, 'node_state') . ' ' . $c->status(2, 'node_state_reason'), qr/^NON_PRIMARY .* replicates database "main", not "other"/, 'so does the status');
is($c->node(2)->psql('other', "DROP DATABASE $_ WITH (FORCE)"), 3, "database $_ cannot be dropped from another one") for qw(main postgres);
is($c->node(2)->psql('other', 'CREATE ROLE mine'), 3, 'nor can a role be made there');
ok($c->node(2)->psql('other', 'CREATE TABLE own (id int)') == 0, 'what is not replicated is changed as ever');

restart_with('main');
$c->wait_synced(2);
ok($c->try(2, 'INSERT INTO t VALUES (2)')->{ok}, 'with the right name it is taken');
$c->settle;
$c->same_content;
done_testing();
