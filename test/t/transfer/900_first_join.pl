# From mgrepl.join() until it has the cluster's data, a server serves no application.  Its old data
# is kept if a user has created anything in it.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);
MgLogs::expect_cancels();

my $c = MgCluster->new(nodes => 1, calm => 1, conf => $MgCluster::transfer_conf,
	setup => 'CREATE ROLE app LOGIN');

# This method copies nothing until it is canceled.
my $method = PostgreSQL::Test::Utils::tempdir() . '/waits';
append_to_file($method, "#!/bin/sh\nexec tail -f /dev/null\n");
chmod 0755, $method;

my $new  = $c->add_lone(conf => "mgrepl.sst_method = '$method'\n");
my $main = $c->main;
my $join = "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')";

sub psql_as
{
	my ($user, $database, $sql, @nodes) = @_;
	my $hosts = join ',', map { $c->node($_)->host } @nodes;
	my $ports = join ',', map { $c->node($_)->port } @nodes;

	return join '', run_command(
		[ qw(psql -XAtq -c), $sql, "host=$hosts port=$ports user=$user dbname=$database" ]);
}

sub as_superuser
{
	my ($database, $sql) = @_;
	return psql_as($MgCluster::superuser, $database, $sql, $new);
}

sub cancel
{
	$main->sql($new, 'SELECT mgrepl.leave()');
	return $main->wait_sql($new,
		q{SELECT count(*) FROM mgrepl.conditions WHERE condition IN ('joining', 'not_joined')}, 0);
}

# Returns the databases because of which a join would keep the old data.
sub reasons_to_keep
{
	my $result = $main->try($new, $join);

	$result->{ok} or BAIL_OUT($result->{err});
	cancel();
	return $result->{err} =~ /old data is kept.*databases: (.*)\./ ? $1 : '';
}

# ---- what is worth keeping ----
unlike(reasons_to_keep(), qr/main|template/, 'databases without objects are no reason to keep the data');

for my $case (
	[ main => 'CREATE TABLE t AS SELECT 1', 'DROP TABLE t' ],
	[ main => 'CREATE VIEW v AS SELECT 1',  'DROP VIEW v' ],
	[ main => 'SELECT lo_create(7)',        'SELECT lo_unlink(7)' ],
	[ template1 => 'CREATE FUNCTION f() RETURNS int RETURN 1', 'DROP FUNCTION f' ])
{
	my ($database, $create, $drop) = @$case;

	as_superuser($database, $create);
	like(reasons_to_keep(), qr/\b$database\b/, "$create in $database is one");
	as_superuser($database, $drop);
}

# ---- during the copy ----
as_superuser('main', 'CREATE ROLE resident LOGIN; CREATE TABLE mine AS SELECT 1 AS id');
my $writer = $main->session($new);
$writer->run("BEGIN;\nINSERT INTO mine VALUES (2)");
$main->sql($new, $join);
like($writer->run('COMMIT')->{err}, qr/is joining a cluster/, 'an open transaction cannot commit');
$writer->quit;

sub is_closed
{
	my ($when) = @_;

	like(psql_as('resident', 'main', 'SELECT 1', $new), qr/is joining a cluster/,
		"$when, an application cannot log in");
	is(psql_as('app', 'main', 'SHOW mgrepl.node_name', $new, 1), 'n1',
		'... and one whose role is missing tries the next host');
	like(as_superuser('main', 'TABLE mine'), qr/does not read tables/, '... nobody reads');
	like(as_superuser('template1', 'CREATE TABLE lost ()'), qr/is joining/,
		'... or writes to another database');
	return is(as_superuser('main', 'SHOW in_hot_standby'), 'on', '... and host lists skip it');
}

is_closed('during the copy');
is($main->sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}),
	'copying', 'an administrator watches');
$c->kill_node($new);
$c->start_node($new);
is_closed('after a crash');

$main->wait_sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'copying');
cancel();
is(psql_as('resident', 'main', 'SELECT 1', $new), 1, 'a canceled join admits clients again');
is(as_superuser('main', 'INSERT INTO mine VALUES (3) RETURNING (SELECT count(*) FROM mine)'),
	1, '... and the server takes writes');

# ---- the complete join ----
my $file = as_superuser('main', q{SELECT pg_relation_filepath('mine')});
$c->alter_system($new, 'mgrepl.sst_method' => 'basebackup');
$c->join_by_snapshot($new);
is(psql_as('app', 'main', 'SHOW mgrepl.node_name', $new), "n$new", 'the node admits applications');
my @kept = glob $c->node($new)->data_dir . '/pgsql_tmp.mgrepl_kept*';
is(scalar(grep { -s "$_/$file" } @kept), 1, '... and has kept the table of its main database');

# ---- a node that is not SYNCED may still lack the cluster's access rules ----
$main->sql($new, 'SELECT mgrepl.leave()');
my $hba = $c->node($new)->data_dir . '/pg_hba.conf';
my $rules = slurp_file($hba);
truncate $hba, 0;
append_to_file($hba, "local all app reject\nhost all app all reject\n$rules");
$c->node($new)->reload;
MgCluster::wait_for('the new rules', sub { psql_as('app', 'main', 'SELECT', $new) =~ /rejects/ });
is(psql_as('app', 'main', 'SHOW mgrepl.node_name', $new, 1), 'n1', 'a client that it rejects tries the next host');
$c->join_node($new);

done_testing();
