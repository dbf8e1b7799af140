#!/usr/bin/perl
# DDL has the origin's result on a node whose OID counter has wrapped.  There, the objects named
# "newer" sort before those named "older".

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, calm => 1);

$c->node(2)->stop;
system_or_bail('pg_resetwal', '-o', 2**32 - 5000, $c->node(2)->data_dir);
$c->start_node(2);
$c->wait_synced(2);

$c->sql(1, q{CREATE ROLE lead; CREATE ROLE reader; CREATE ROLE older ROLE lead;
	CREATE ROLE far_older; GRANT far_older TO older; CREATE ROLE leaver ROLE lead;
	CREATE TABLE t (a int, b int); CREATE TABLE columns (a int, b int); CREATE TABLE far (a int);
	CREATE SEQUENCE s; CREATE TYPE e AS ENUM (); CREATE SCHEMA many;
	CREATE TABLE many.one (); CREATE TABLE many.two (); CREATE FUNCTION f() RETURNS int RETURN 1;
	CREATE FOREIGN DATA WRAPPER w; CREATE SERVER v FOREIGN DATA WRAPPER w; SELECT lo_create(7);
	CREATE STATISTICS older ON a, b FROM t; CREATE STATISTICS older_twin (mcv) ON a, b FROM t;
	COMMENT ON STATISTICS older_twin IS 'older';
	CREATE TABLE parent (a int, b int) PARTITION BY LIST (a)});
my $long = 'p' x 60;
$c->sql(1, "CREATE TABLE ${long}_o PARTITION OF parent FOR VALUES IN (1)");
$c->settle;
$c->sql(2, q{SELECT count(pg_nextoid('pg_class', 'oid', 'pg_class_oid_index'))
	FROM generate_series(1, 5000)});
$c->sql(1, qq{CREATE ROLE newer ROLE lead; CREATE ROLE far_newer; GRANT far_newer TO newer;
	CREATE STATISTICS newer (ndistinct) ON a, b FROM t;
	CREATE STATISTICS newer_twin (mcv) ON a, b FROM t; COMMENT ON STATISTICS newer_twin IS 'newer';
	CREATE TABLE ${long}_n PARTITION OF parent FOR VALUES IN (2)});
$c->settle;
is(join(' ', map { $c->sql($_, q{SELECT 'older'::regrole < 'newer'::regrole}) } $c->all), 't f t',
	'the counter has wrapped on node 2 alone');

my %first_on = (1 => 'older', 2 => 'newer');
my @privileges = (
	'SELECT ON t', 'UPDATE (a) ON columns', 'USAGE ON SEQUENCE s', 'USAGE ON TYPE e',
	'USAGE ON SCHEMA many', 'INSERT ON ALL TABLES IN SCHEMA many', 'EXECUTE ON FUNCTION f',
	'USAGE ON FOREIGN DATA WRAPPER w', 'USAGE ON FOREIGN SERVER v', 'SELECT ON LARGE OBJECT 7',
	'USAGE ON LANGUAGE plpgsql', 'CREATE ON DATABASE postgres', 'SET ON PARAMETER log_statement');
$c->sql(1, join '; ', (map { "GRANT $_ TO older, newer WITH GRANT OPTION" } @privileges),
	'GRANT SELECT ON far TO far_older, far_newer WITH GRANT OPTION');

# Checks on each node who has granted how many privileges to the role.
sub grantors_are
{
	my ($role, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $lists = join ' UNION ALL ', map { "SELECT $_" } 'relacl FROM pg_class',
	  'attacl FROM pg_attribute', 'typacl FROM pg_type', 'nspacl FROM pg_namespace',
	  'proacl FROM pg_proc', 'fdwacl FROM pg_foreign_data_wrapper', 'srvacl FROM pg_foreign_server',
	  'lomacl FROM pg_largeobject_metadata', 'lanacl FROM pg_language', 'datacl FROM pg_database',
	  'paracl FROM pg_parameter_acl';
	my $sql = qq{SELECT grantor::regrole::text, count(*) FROM ($lists) l (acl), aclexplode(acl)
		WHERE grantee = '$role'::regrole GROUP BY 1 ORDER BY 1};

	$c->settle;
	return is_deeply([ map { $c->sql($_, $sql) } $c->all ], [ ($expected) x 3 ], $name);
}

sub as_lead
{
	my ($origin, @statements) = @_;
	return $c->sql($origin, join '; ', 'BEGIN; SET ROLE lead', @statements, 'COMMIT');
}

for my $origin (1, 2)
{
	my $first = $first_on{$origin};

	as_lead($origin, map { "GRANT $_ TO reader" } @privileges);
	grantors_are('reader', "$first|14", "GRANT on node $origin");
	as_lead($origin, map { "REVOKE $_ FROM reader" } @privileges);
	grantors_are('reader', '', "REVOKE on node $origin");

	as_lead($origin, 'GRANT SELECT ON far TO leaver');
	grantors_are('leaver', "far_$first|1", "an indirect grantor on node $origin");
	as_lead($origin, 'DROP OWNED BY leaver');
	grantors_are('leaver', '', "DROP OWNED on node $origin");

	$c->sql($origin, "CREATE SCHEMA s$origin AUTHORIZATION lead GRANT SELECT ON t TO reader");
	grantors_are('reader', "$first|1", "GRANT in CREATE SCHEMA on node $origin");
	as_lead($origin, 'REVOKE SELECT ON t FROM reader');

	as_lead($origin, "ALTER DEFAULT PRIVILEGES IN SCHEMA s$origin GRANT SELECT ON TABLES
		TO older, newer", "CREATE TABLE s$origin.t ()");
	$c->sql($origin, "CREATE TABLE copy$origin (LIKE t INCLUDING ALL); CREATE INDEX ON parent (b);
		ALTER TABLE parent ADD UNIQUE (a, b)");
	$c->settle;
	my $statistics = "SELECT stxname, stxkind, obj_description(oid) FROM pg_statistic_ext
		WHERE stxrelid = 'copy$origin'::regclass ORDER BY 1";
	is($c->sql(3 - $origin, $statistics), $c->sql($origin, $statistics),
		"LIKE on node $origin gives the statistics objects the same names");
}

# From PostgreSQL 16 on, a membership has a grantor with the admin option.
$c->sql(1, 'CREATE ROLE one; CREATE ROLE two; GRANT one, two TO older, newer WITH ADMIN OPTION');
for my $origin (1, 2)
{
	my $sql = q{SELECT grantor::regrole FROM pg_auth_members WHERE member = 'reader'::regrole};
	my $grantor = $c->major >= 16 ? $first_on{$origin} : 'lead';

	as_lead($origin, 'GRANT one, two TO reader');
	$c->settle;
	is($c->sql(3 - $origin, $sql), "$grantor\n$grantor", "GRANT of roles on node $origin");
	as_lead($origin, 'REVOKE one, two FROM reader');
}

# A node that is down takes part in no trial.
$c->node(2)->stop;
as_lead(1, 'GRANT SELECT ON t TO reader');
$c->start_node(2);
$c->wait_synced(2);
grantors_are('reader', 'older|1', 'a node that was down has the same grantor');

like($c->try(2, 'SET ROLE lead; REVOKE SELECT ON t FROM reader')->{err},
	qr/ERROR: .* privileges that role "older" has granted on table t$/m,
	'a REVOKE that acts as another role than the GRANT fails');
is($c->try(2, 'SET ROLE lead; REVOKE GRANT OPTION FOR SELECT ON t FROM reader')->{err}, '',
	'it ignores a privilege that it does not name');
$c->sql(1, 'GRANT UPDATE ON columns TO older, newer WITH GRANT OPTION');
as_lead(1, 'GRANT UPDATE (a) ON columns TO reader');
$c->settle;
like($c->try(2, 'SET ROLE lead; REVOKE UPDATE ON columns FROM reader')->{err},
	qr/ERROR: .* privileges that role "older" has granted on column a of table columns/,
	'a REVOKE on a table checks its columns');
$c->sql(1, 'GRANT SET ON PARAMETER log_statement TO older, newer WITH GRANT OPTION;
	CREATE ROLE guest ROLE lead');
as_lead(1, 'GRANT SET ON PARAMETER log_statement TO guest');
$c->settle;
$c->refuses(2, "SET ROLE lead; $_", '0L000', qr/"older" has granted on parameter/, $_)
  for 'REVOKE SET ON PARAMETER log_statement FROM guest', 'DROP OWNED BY guest';
as_lead(1, 'DROP OWNED BY guest');
$c->sql(2, 'SET ROLE older; REVOKE UPDATE (a) ON columns FROM reader');
$c->sql(1, 'REVOKE SELECT ON t FROM older CASCADE');
grantors_are('reader', '', 'CASCADE revokes the privilege on all nodes');

is($c->status($_, 'definitions_differ'), 0, "node $_ has the result of each statement") for $c->all;
$c->sql(1, 'SELECT mgrepl.verify()');
is($c->sql(1, 'TABLE mgrepl.verify_findings'), '', 'verification finds no difference');

# PostgreSQL sorts default privileges by OID.  That has no effect, but pg_dump shows it.
$c->sql(1, 'DROP SCHEMA s1, s2 CASCADE');

done_testing();
