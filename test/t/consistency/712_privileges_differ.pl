#!/usr/bin/perl
# Verification treats a node with other privileges after DDL like one with other rows.  It removes
# no node for a difference that has no effect, that can be intended or old, or that the majority
# has caused.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/mgrepl: verification of/, qr/the cluster lacks transactions/);

# With the wrong credentials, a node that has left stays INCONSISTENT.
my $c = MgCluster->new(
	nodes => 3, calm => 1,
	conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = on\n"
	  . "mgrepl.sst_conninfo = 'user=nobody'\n",
	setup => q{CREATE ROLE a; CREATE ROLE b; CREATE TABLE t (id int PRIMARY KEY); CREATE SEQUENCE s;
		CREATE FUNCTION f() RETURNS int RETURN 1; CREATE TYPE e AS ENUM (); SELECT lo_create(7);
		CREATE FOREIGN DATA WRAPPER w; CREATE SERVER v FOREIGN DATA WRAPPER w;
		GRANT SELECT ON t TO a, b});

sub locally
{
	my ($i, $sql) = @_;
	return $c->sql($i, "SET mgrepl.replicate = off; $sql");
}

my $report = q{SELECT nodes, (SELECT string_agg(concat_ws(' ', table_name, result, nodes), '; '
	ORDER BY table_name) FROM mgrepl.verify_findings) FROM mgrepl.stat_verify};

# A node that one pass has made leave takes no part in the next one.
sub stay
{
	my ($findings, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$c->sql(1, 'SELECT mgrepl.verify()') for 1, 2;
	return is($c->sql(1, $report), '3|' . ($findings && "pg_catalog.privileges $findings"), $name);
}

stay('', 'equal nodes have no finding');

my $session = $c->session(3);
$session->run('CREATE TEMP TABLE own (id int); GRANT SELECT, UPDATE (id) ON own TO a');
$c->alter_system(3, 'quote_all_identifiers', 'on');
locally(3, q{REVOKE SELECT ON t FROM a; GRANT SELECT ON t TO a;
	GRANT USAGE ON s TO a; REVOKE USAGE ON s FROM a;
	GRANT CREATE ON TABLESPACE pg_default TO a; CREATE FUNCTION own() RETURNS int RETURN 1});
stay('', 'neither do the order of grants, explicit defaults, or local and temporary objects');
locally(3, 'REVOKE CREATE ON TABLESPACE pg_default FROM a; DROP FUNCTION own');
$session->quit;

locally(3, 'CREATE ROLE own; GRANT SELECT ON t TO own');
stay('rows may differ n3', 'the privileges of a local role are only reported');
locally(3, 'DROP OWNED BY own; DROP ROLE own');

locally($_, 'CREATE TABLE notes (id int)') for $c->all;
locally(3, 'GRANT SELECT ON notes TO a');
stay('rows differ n3; public.notes not compared', 'so are those on a local table of each node');
locally($_, 'DROP TABLE notes') for $c->all;

for my $privilege (
	'UPDATE ON t', 'UPDATE (id) ON t', 'USAGE ON s', 'EXECUTE ON FUNCTION f', 'USAGE ON TYPE e',
	'CREATE ON SCHEMA public', 'SELECT ON LARGE OBJECT 7', 'USAGE ON FOREIGN SERVER v',
	'USAGE ON FOREIGN DATA WRAPPER w', 'USAGE ON LANGUAGE sql', 'CREATE ON DATABASE postgres', 'b',
	'SET ON PARAMETER log_statement', 'SELECT ON TABLES')
{
	my $prefix = $privilege =~ /TABLES/ ? 'ALTER DEFAULT PRIVILEGES' : '';

	locally(3, "$prefix GRANT $privilege TO a");
	stay('rows differ n3', "verification finds GRANT $privilege");
	locally(3, "$prefix REVOKE $privilege FROM a");
}
stay('', 'all differences are undone');

locally($_, 'GRANT UPDATE ON t TO a') for 1, 2;
stay('rows differ n3', 'local grants do not outvote a node');
is(join(' ', map { $c->status($_, 'data_independent') } $c->all), 'no no yes',
	'the nodes with local grants are not independent');
locally(3, 'GRANT UPDATE ON t TO a');
stay('', 'the third node has the grant too');

# Like a difference from release 1.6, this change leaves no trace in a node's history.
my $unnoticed = q{UPDATE pg_class SET relacl = acldefault('s', relowner) ||
	makeaclitem('a'::regrole, relowner, 'USAGE', false) WHERE oid = 's'::regclass};

locally($_, $unnoticed) for 2, 3;
stay('rows differ n1', 'a difference of unknown origin is only reported');

# A later statement has another result on these nodes.
sub drift
{
	my (@nodes) = @_;

	locally($_, $unnoticed) for @nodes;
	$c->sql(1, "$MgCluster::unconfirmed; REVOKE SELECT ON s FROM a");
	$c->settle;
	return;
}

$c->may_differ(qr/sequence public.s has different privileges for a/);
drift(2, 3);
is(join(' ', map { $c->status($_, 'definitions_differ') } $c->all), '0 1 1',
	'all appliers get another result');
stay('rows differ n1', 'they stay, and do not outvote the origin');
$c->sql(1, 'REVOKE ALL ON s FROM a');
stay('', 'a replicated statement removes the difference');

# No pass is requested this time.
$c->alter_system(3, 'mgrepl.verify_interval', '1h');
drift(3);
$c->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
like($c->status(3, 'node_state_reason'), qr/privilege catalogs in database "postgres" differ/,
	'a single node with another result leaves after an early pass');
$c->wait_size(2, 1, 2);
$c->ends_as(3, 'INCONSISTENT');

done_testing();
