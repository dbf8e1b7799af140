#!/usr/bin/perl
# Each function of src/pg/patch/caches.c has its intended effect on the running server, and
# PostgreSQL does not produce that effect by itself.  The test compiles that file into a small
# library.

use strict;
use warnings;

use Cwd qw(abs_path);
use FindBin;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/failed to find conversion function/);

# An invalidation caused by autovacuum would refresh the caches.
my $c = MgCluster->lone_server(without_library => 1, conf => "autovacuum = off\n");
my $tmp = abs_path($PostgreSQL::Test::Utils::tmp_check);
my $src = "$FindBin::RealBin/../../../src";

append_to_file("$tmp/change.c", <<'C');
#include "postgres.h"
#include "access/relation.h"
#include "access/transam.h"
#include "catalog/pg_tablespace.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "pg/patch/caches.h"

PG_MODULE_MAGIC;

static bool
is_user_defined(Oid function, uint64 since)
{
	return function >= FirstNormalObjectId;
}

static void
change_relation(const char *what, Relation rel)
{
	if (strcmp(what, "partitioning") == 0)
		mgrepl_cache_reset_partitioning(rel);
	else if (strcmp(what, "expressions") == 0)
		mgrepl_cache_reset_index_expressions(rel);
	else if (strcmp(what, "triggers") == 0)
		mgrepl_cache_hide_truncate_triggers(rel);
	else if (strcmp(what, "support") == 0)
		mgrepl_cache_renew_index_functions(rel, is_user_defined, 0);
	else
	{
		List	   *indexes = RelationGetIndexList(rel);

		mgrepl_cache_order_indexes(rel, indexes,
								   list_make2_oid(lsecond_oid(indexes), linitial_oid(indexes)));
	}
}

PG_FUNCTION_INFO_V1(change);
Datum
change(PG_FUNCTION_ARGS)
{
	char	   *what = text_to_cstring(PG_GETARG_TEXT_PP(0));
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	if (strcmp(what, "grant") == 0)
		mgrepl_cache_grant_tablespace(DEFAULTTABLESPACE_OID);
	else if (strcmp(what, "revoke") == 0)
		mgrepl_cache_revoke_tablespaces();
	else if (strcmp(what, "domains") == 0)
		mgrepl_cache_reset_domains();
	else if (strcmp(what, "operators") == 0)
		mgrepl_cache_reset_operators();
	else if (strcmp(what, "range") == 0)
		mgrepl_cache_renew_range_functions(PG_GETARG_OID(1), is_user_defined, 0);
	else
	{
		Relation	rel = relation_open(PG_GETARG_OID(1), AccessShareLock);

		change_relation(what, rel);
		relation_close(rel, AccessShareLock);
	}
	MemoryContextSwitchTo(caller);
	PG_RETURN_VOID();
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @include, "-I$src", '-o', "$tmp/change.so",
	"$tmp/change.c", "$src/pg/patch/caches.c", "$src/pg/patch/patches.c");

$c->sql(1, "CREATE FUNCTION change(text, oid DEFAULT 0) RETURNS void LANGUAGE c AS '$tmp/change'");
$c->sql(1, <<'SQL');
CREATE ROLE plain;

CREATE FUNCTION inlined(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1';
CREATE TABLE indexed (a int);
CREATE INDEX on_expression ON indexed (inlined(a));
CREATE TABLE parted (a int) PARTITION BY LIST (inlined(a));
CREATE TABLE part PARTITION OF parted FOR VALUES IN (1);
CREATE DOMAIN checked AS int CHECK (inlined(VALUE) > 0);

CREATE FUNCTION compare(int, int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	ASSERT current_setting('application_name') <> 'renewed', 'renewed';
	RETURN btint4cmp($1, $2);
END $$;
CREATE OPERATOR CLASS own_ops FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 2 <=,
	OPERATOR 3 =, OPERATOR 4 >=, OPERATOR 5 >, FUNCTION 1 compare(int, int);
CREATE TYPE own_range AS RANGE (subtype = int, subtype_opclass = own_ops);
CREATE TABLE sorted (a int);
CREATE INDEX on_class ON sorted (a own_ops);
INSERT INTO sorted VALUES (1);

CREATE TABLE twice (a int CONSTRAINT older UNIQUE);
ALTER TABLE twice ADD CONSTRAINT newer UNIQUE (a);
INSERT INTO twice VALUES (1);

CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'fired'; END $$;
CREATE TABLE guarded ();
CREATE TRIGGER guard BEFORE TRUNCATE ON guarded EXECUTE FUNCTION fail();

CREATE TABLE one ();
CREATE TABLE two ();
CREATE TABLE child () INHERITS (one);
CREATE FUNCTION number(one) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION number(two) RETURNS int LANGUAGE sql AS 'SELECT 2';
CREATE OPERATOR ### (rightarg = one, function = number);
CREATE OPERATOR ### (rightarg = two, function = number);
SQL

my $session = $c->session(1);

# Returns the output or the error of a statement.
sub outcome
{
	my ($sql) = @_;
	my $result = $session->run($sql);
	return $result->{ok} ? "ok $result->{out}" : $result->{err};
}

sub prepare
{
	my @statements = @_;
	for my $sql (@statements)
	{
		my $result = $session->run($sql);
		die "$sql: $result->{err}\n" if !$result->{ok};
	}
	return;
}

sub changes
{
	my ($arguments, $sql, $before, $after) = @_;
	like(outcome($sql), $before, "before change($arguments)");
	prepare("SELECT change($arguments)");
	return like(outcome($sql), $after, "after change($arguments)");
}

my $privilege = q{SELECT has_tablespace_privilege('plain', 'pg_default', 'CREATE')};
changes(q{'grant'}, $privilege, qr/^ok f/, qr/^ok t/);
changes(q{'revoke'}, $privilege, qr/^ok t/, qr/^ok f/);

changes(q{'order', 'twice'::regclass}, 'INSERT INTO twice VALUES (1)', qr/"older"/, qr/"newer"/);

changes(q{'triggers', 'guarded'::regclass}, 'TRUNCATE guarded', qr/fired/, qr/^ok/);

# The caches keep the old body of an inlined function.
my ($index, $key, $bound) = map { "INSERT INTO $_ VALUES (1)" } qw(indexed parted part);
my $cast = 'SELECT 1::checked';
my $new_body = qr/division by zero/;
prepare($index, $key, $bound, $cast,
	q{CREATE OR REPLACE FUNCTION inlined(int) RETURNS int LANGUAGE sql IMMUTABLE
		AS 'SELECT $1 / 0'});
changes(q{'expressions', 'on_expression'::regclass}, $index, qr/^ok/, $new_body);
changes(q{'partitioning', 'parted'::regclass}, $key, qr/^ok/, $new_body);
changes(q{'partitioning', 'part'::regclass}, $bound, qr/^ok/, $new_body);
changes(q{'domains'}, $cast, qr/^ok/, $new_body);

# A cached function lookup does not know about new settings of the function.
my ($insert, $range) = ('INSERT INTO sorted VALUES (2)', 'SELECT own_range(1, 2)');
prepare($insert, $range, q{ALTER FUNCTION compare SET application_name = 'renewed'});
changes(q{'support', 'on_class'::regclass}, $insert, qr/^ok/, qr/renewed/);
changes(q{'range', 'own_range'::regtype}, $range, qr/^ok/, qr/renewed/);

# The parser keeps the operator that it chose for the former parent.
my $operator = 'SELECT ### NULL::child';
prepare($operator, 'ALTER TABLE child NO INHERIT one, INHERIT two');
changes(q{'operators'}, $operator, qr/ERROR/, qr/^ok 2/);

$session->quit;
done_testing();
