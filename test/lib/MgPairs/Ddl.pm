# MgPairs::Ddl - pairs of migrations, on the same objects or on unrelated ones.
#
# Two teams, "a" and "b", have the same objects, whose names end in the team's letter.  Team a uses
# the pair's schema, and team b a second one.  In the templates, @ stands for the letter.

package MgPairs::Ddl;

use strict;
use warnings;

use List::Util qw(any);
use MgCluster;
use MgPairs::Rows qw(add_shapes in_block one_of shape);

my $objects = q{
	CREATE ROLE team_@ ROLE app;
	CREATE ROLE clerk_@;
	CREATE TYPE mood_@ AS ENUM ('good', 'bad');
	CREATE DOMAIN amount_@ AS int;
	CREATE FUNCTION price_@() RETURNS int LANGUAGE sql AS 'SELECT 1';
	CREATE FUNCTION total_@() RETURNS int LANGUAGE sql AS 'SELECT 1';
	CREATE VIEW report_@ AS SELECT total_@();
	CREATE TYPE code_@ AS ENUM ('x');
	CREATE FUNCTION same_@(code_@, code_@) RETURNS bool LANGUAGE sql AS 'SELECT true';
	CREATE OPERATOR === (function = same_@, leftarg = code_@, rightarg = code_@);
	CREATE TABLE orders_@ (id int PRIMARY KEY, n amount_@);
	CREATE TABLE diary_@ (id int, mood mood_@)};

# Each object => those that depend on it.
my %dependents = (mood => ['diary'], amount => ['orders'], total => ['report']);

my @templates = (
	q{CREATE OR REPLACE FUNCTION price_@() RETURNS int LANGUAGE sql AS 'SELECT #'},
	q{CREATE OR REPLACE FUNCTION total_@() RETURNS int LANGUAGE sql AS 'SELECT #'},
	q{CREATE OR REPLACE FUNCTION %fresh_@() RETURNS int LANGUAGE sql AS 'SELECT price_@()'},
	'ALTER FUNCTION price_@() STABLE',
	'DROP FUNCTION price_@()',
	'DROP FUNCTION total_@() CASCADE',
	q{ALTER TYPE mood_@ ADD VALUE 'value#'},
	q{ALTER TYPE mood_@ RENAME VALUE 'bad' TO 'value#'},
	'DROP TYPE mood_@ CASCADE',
	'CREATE TYPE %fresh_@ AS (n int)',
	'ALTER DOMAIN amount_@ SET DEFAULT #',
	'ALTER DOMAIN amount_@ ADD CHECK (VALUE > #)',
	'CREATE TABLE %fresh_@ (id int PRIMARY KEY)',
	'CREATE TABLE %fresh_@ (mood mood_@)',
	'ALTER TABLE orders_@ ADD column# int',
	'ALTER TABLE diary_@ ADD column# int',
	'CREATE INDEX index#_@ ON orders_@ (n)',
	q{COMMENT ON TABLE orders_@ IS '#'},
	'DROP TABLE diary_@',
	'DROP TABLE IF EXISTS %fresh_@',
	'DROP FUNCTION IF EXISTS %fresh_@()',
	'CREATE OR REPLACE VIEW report_@ AS SELECT total_@(), # AS n',
	'GRANT SELECT ON orders_@ TO team_@',
	q{INSERT INTO diary_@ VALUES (#, 'good')});

if (MgCluster::installed_major() >= 19)
{
	$objects .= '; ALTER TABLE diary_@ ADD CONSTRAINT positive CHECK (id > 0) NOT ENFORCED';
	push @templates,
	  'ALTER TABLE diary_@ ALTER CONSTRAINT positive ENFORCED',
	  'GRANT UPDATE ON orders_@ TO team_@ GRANTED BY app',
	  'REPACK orders_@ USING INDEX orders_@_pkey';
}

# The migrations run as "app", which is a member of both teams.  A team owns nothing.
my @on_roles = (
	'GRANT team_@ TO app',
	'GRANT team_@ TO clerk_@',
	'REASSIGN OWNED BY team_@ TO app',
	'REASSIGN OWNED BY team_@ TO team_@',
	'ALTER ROLE team_@ CONNECTION LIMIT #',
	'CREATE ROLE guest_@ IN ROLE team_@');

# Each of these takes the key of all operators.
my @on_operators = (
	'CREATE OPERATOR %<=> (function = same_@, leftarg = code_@, rightarg = code_@, '
	  . 'commutator = OPERATOR(%<=>))',
	'ALTER OPERATOR === (code_@, code_@) SET (restrict = eqsel)',
	'DROP OPERATOR === (code_@, code_@)',
	'CREATE CAST (code_@ AS text) WITH INOUT AS IMPLICIT',
	q{CREATE OR REPLACE FUNCTION same_@(code_@, code_@) RETURNS bool LANGUAGE sql AS 'SELECT # > 3'});

my @using_operators = (
	q{CREATE VIEW %fresh_@ AS SELECT 'x'::code_@ === 'x' AS same},
	q{CREATE VIEW %fresh_@ AS SELECT 'x'::code_@ <=> 'x' AS same},
	q{CREATE VIEW %fresh_@ AS SELECT length('x'::code_@)});

my %schemas = (a => 'scratch', b => 'scratch_b');

sub _for_team
{
	my ($sql, $team) = @_;
	return $sql =~ s/%/$schemas{$team}./gr =~ s/\@/$team/gr;
}

my $in_schemas = q{::regnamespace::text LIKE 'scratch%'};

add_shapes(
	teams => {
		sql => join(';',
			'DROP SCHEMA IF EXISTS scratch_b CASCADE; DROP ROLE IF EXISTS team_a, team_b',
			'DROP ROLE IF EXISTS clerk_a, clerk_b, guest_a, guest_b',
			'CREATE SCHEMA scratch_b',
			map { "SET LOCAL search_path = $schemas{$_}; " . _for_team($objects, $_) } qw(a b)),
		search_path => 'scratch, scratch_b',
		load        => [],
		contents    => [
			"SELECT relname, relnatts, relacl, obj_description(oid, 'pg_class') FROM pg_class
			 WHERE relnamespace$in_schemas",
			"SELECT proname, prosrc, provolatile FROM pg_proc WHERE pronamespace$in_schemas",
			"SELECT typname, typdefault, ARRAY(SELECT enumlabel FROM pg_enum
											  WHERE enumtypid = t.oid ORDER BY 1)
			 FROM pg_type t WHERE typnamespace$in_schemas AND typtype IN ('d', 'e')",
			"SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace$in_schemas",
			"SELECT oprname, oprcode, oprrest FROM pg_operator WHERE oprnamespace$in_schemas",
			"SELECT typname, castcontext FROM pg_cast JOIN pg_type t ON t.oid = castsource
			 WHERE typnamespace$in_schemas",
			q{SELECT rolname, rolconnlimit FROM pg_roles WHERE rolname ~ '^(team|guest)_'},
			'TABLE diary_a', 'TABLE diary_b' ] });

# Returns the objects that a statement names, and those that depend on them.
sub _objects
{
	my ($sql) = @_;

	return map {
		my ($object, $team) = split /_/;
		map { "${_}_$team" } $object, @{ $dependents{$object} // [] };
	} $sql =~ /\b([a-z0-9]+_[ab])\b(?!\.)/g;
}

sub _are_related
{
	my ($one, $other) = @_;
	my %is_used = map { $_ => 1 } _objects($one);

	return any { $is_used{$_} } _objects($other);
}

# Returns the holder's statements that share an object, or a dependent one, with the statement
# that has waited.  That statement is appended to each.
sub related_to_waiter
{
	my ($pair, $outcome) = @_;

	return if $pair->{shape}{name} ne 'teams' || !$outcome->{waits};
	my $waiter = $pair->{meeting}[ $outcome->{waits} - 1 ];

	return map { "$_; $waiter" } grep { _are_related($_, $waiter) } @{ $pair->{held} };
}

sub _takes_operators { my ($sql) = @_; return $sql =~ /^\w+ (?:OPERATOR|CAST) |FUNCTION same_/; }

sub _needs_operators
{
	my ($sql) = @_;
	return _takes_operators($sql) || $sql !~ /^(?:INSERT|CREATE OR REPLACE FUNCTION|CREATE TYPE) /;
}

# Returns true if one transaction takes the key of all operators, and the other one needs it.
sub meet_at_operators
{
	my ($pair, $outcome) = @_;

	return if !$outcome->{waits};
	my $waiter = $pair->{meeting}[ $outcome->{waits} - 1 ];

	return _needs_operators($waiter)
	  && any { _takes_operators($_) || (_takes_operators($waiter) && _needs_operators($_)) }
	  @{ $pair->{held} };
}

# The number makes the changes of the two transactions differ.
sub _statement
{
	my ($choices, $team, $number) = @_;
	return _for_team(one_of(@$choices), $team) =~ s/#/$number/gr;
}

sub _migrations
{
	my (@choices) = @_;
	my $team    = one_of(qw(a a b));
	my @meeting = map { _statement(\@choices, $team, $_) } 4 .. one_of(4, 4, 5);

	return (
		shape         => shape('teams'),
		alters_schema => 1,
		held          => [ map { _statement(\@choices, 'a', $_) } 1 .. one_of(1, 2) ],
		meeting       => @meeting > 1 || rand() < 0.5 ? in_block(@meeting) : \@meeting,

		# Related migrations could deadlock here, if the cluster makes one of them wait.
		$team eq 'b' ? (later => [ _statement(\@templates, 'a', 3) ]) : ());
}

sub apply            { return _migrations(@templates); }
sub apply_with_roles { return _migrations(@templates, (@on_roles) x 5); }

# A later statement of the holder could deadlock with one that waits for the key of all operators.
sub apply_with_operators
{
	return _migrations(@templates, (@on_operators) x 4, (@using_operators) x 2), later => undef;
}

1;
