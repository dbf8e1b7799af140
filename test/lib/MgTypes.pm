# Compares the OIDs of types and relations between nodes.

package MgTypes;

use strict;
use warnings;

use Test::More;

# SQL that creates a schema, with a type from each kind of statement that can create one.
sub every_kind
{
	my ($schema) = @_;
	return <<~"SQL";
		CREATE SCHEMA $schema CREATE TABLE part (id serial PRIMARY KEY, note text)
			CREATE VIEW parts AS TABLE part;
		SET search_path = $schema;
		CREATE TYPE color AS ENUM ('red', 'blue');
		CREATE DOMAIN weight AS int CHECK (VALUE > 0);
		CREATE TYPE pair AS (c color, w weight);
		CREATE TYPE span AS RANGE (subtype = float8);
		CREATE FUNCTION code_in(cstring) RETURNS code STRICT IMMUTABLE LANGUAGE internal AS 'int4in';
		CREATE FUNCTION code_out(code) RETURNS cstring STRICT IMMUTABLE LANGUAGE internal AS 'int4out';
		CREATE TYPE code (input = code_in, output = code_out, like = int);
		CREATE TABLE filled AS SELECT '{red}'::color[] AS colors;
		CREATE MATERIALIZED VIEW frozen AS TABLE filled;
		CREATE SEQUENCE counter;
		ALTER TABLE part ADD a serial, ADD b int GENERATED ALWAYS AS IDENTITY;
		RESET search_path;
		SQL
}

# A test: these nodes, or all, have types, and the same OIDs for them.
sub same
{
	my ($c, $name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	@nodes = $c->all unless @nodes;
	$c->settle(@nodes);
	my @lists = map {
		[ split /\n/, $c->sql($_, q{SELECT oid::regtype::text, oid FROM pg_type WHERE oid >= 16384
			AND typnamespace::regnamespace::text !~ '^(pg_|mgrepl)'
			UNION ALL SELECT oid::regclass::text, oid FROM pg_class WHERE oid >= 16384
			AND relkind NOT IN ('i', 'I') AND relnamespace::regnamespace::text !~ '^(pg_|mgrepl)'
			ORDER BY 1, 2}) ]
	} @nodes;
	return @{ $lists[0] } ? is_deeply(\@lists, [ ($lists[0]) x @nodes ], $name) : fail($name);
}

1;
