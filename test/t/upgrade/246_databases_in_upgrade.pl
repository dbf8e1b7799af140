# A cluster of release 1.2 is upgraded with a full stop and then replicates further databases.
# Release 1.2 does not run with such data.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use MgRoaming;
use Test::More;

MgLogs::expect(qr/changes to database .* are not replicated/, qr/mgrepl: snapshot:/);

my $previous = MgRelease->new('1.2');
my $c = $previous->cluster(nodes => 3, conf => $MgCluster::transfer_conf,
	setup => $MgRoaming::tables
	  . "CREATE DATABASE crm;\n\\c crm\nCREATE TABLE t (v text PRIMARY KEY)");

sub in { my ($node, $database, $sql) = @_; return $c->sql($node, "\\c $database\n$sql"); }

sub add_database
{
	my ($i) = @_;
	return MgCluster::tool('', 'add-database', '-d', $c->node($i)->connstr('postgres'), 'crm');
}

sub all_write
{
	my ($database, $expected, $name) = @_;
	in($_, $database, "INSERT INTO t VALUES ('n$_')") for $c->all;
	$c->settle;
	is(in($_, $database, q{SELECT string_agg(v, ',' ORDER BY v) FROM t}), $expected,
		"$name: node $_") for $c->all;
	return;
}

in($_, 'crm', "INSERT INTO t VALUES ('from $_')") for $c->all;
$c->kill_node($c->all);
$c->node($_)->append_conf('postgresql.conf', "mgrepl.databases = '*'\n") for $c->all;
MgRelease::upgrade($c, $c->all);
$c->wait_synced($_) for $c->all;
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
MgRelease::same_objects_as_new($c, 1);
my $clients = MgRoaming->start($c, clients => 2);
in(2, 'crm', q{INSERT INTO t VALUES ('late')});

$c->sql(1, 'CREATE DATABASE second');
$c->settle;
in(2, 'second', 'CREATE TABLE t (v text PRIMARY KEY)');
$c->settle;
all_write('second', 'n1,n2,n3', 'a new database');

my $added = add_database(2);
is($added->{exit}, 0, 'the existing database is added') or diag($added->{err});
$c->settle;
all_write('crm', 'from 2,late,n1,n2,n3', 'the contents of node 2 win');
$clients->goes_on('afterwards');
$clients->stop($c->all);

# ---- release 1.2 finds a later data format ----
$c->node(3)->stop;
$previous->start($c, 3);
$c->wait_sql(3, q{SELECT value ~ '^this node is halted' FROM mgrepl.status
	WHERE name = 'node_state_reason'}, 't');
like($c->status(3, 'node_state_reason'), qr/later release wrote/, 'release 1.2 halts');
is($c->try(3, 'INSERT INTO roamed VALUES (0, 0)')->{sqlstate}, '57P03', '... and rejects writes');
like($c->try(3, "\\c second\nINSERT INTO t VALUES ('old')")->{err}, qr/ERROR/,
	'... also of rows in another database');
in(1, 'second', 'DELETE FROM t');
$c->node(3)->stop;
MgRelease::upgrade($c, 3);
$c->wait_synced(3);
$c->settle;
all_write('second', 'n1,n2,n3', 'the node returns with the current release');

done_testing();
