# MgFunctions - generates user functions, and puts them in the places where a table can hold one.
#
# A function maps an integer to a digit.  It can query, write, raise and catch, whatever volatility
# it declares.  Its handlers return a negative number, so a caught error of mgrepl changes a result.
# All choices come from rand().

package MgFunctions;

use strict;
use warnings;

sub one_of { my @choices = @_; return $choices[ rand @choices ]; }

# The tables that the functions use.  "fixed" never changes, "live" is for clients to change, and
# the functions write the other two.
our $tables = q{
CREATE TABLE fixed (id int PRIMARY KEY, v int);
CREATE TABLE live (id int PRIMARY KEY, v int);
CREATE TABLE tally (id int PRIMARY KEY, v int);
CREATE TABLE journal (id serial PRIMARY KEY, what text);
INSERT INTO fixed SELECT n, n * 7 % 10 FROM generate_series(0, 9) n;
INSERT INTO live TABLE fixed;
INSERT INTO tally VALUES (0, 0);
};

# The bodies name their schema, because amcheck and pg_dump run with an empty search_path.
my ($schema, $serial);

sub use_schema { my ($name) = @_; ($schema, $serial) = ($name, 0); return; }
sub _new_name { my ($prefix) = @_; return $prefix . ++$serial; }

# ---- functions ----

# Returns a query that computes the digit for x.
sub _query
{
	my (%is) = @_;
	my $table = $is{pure} ? 'fixed' : one_of(qw(fixed live live));

	return one_of(
		'SELECT (x % 10)::text::int',
		"SELECT v FROM $schema.$table WHERE id = x % 10",
		"SELECT v FROM $schema.$table WHERE id = x % 10",
		"SELECT max(v) FROM $schema.$table WHERE id BETWEEN x % 10 - 1 AND x % 10");
}

# Returns PL/pgSQL that leaves the digit in "digit".
sub _computation
{
	my (%is) = @_;
	my $query = _query(%is);

	return one_of(
		'digit := x % 10;',
		"$query INTO digit;",
		"$query INTO digit;",
		"digit := ($query);",
		"FOR digit IN $query LOOP END LOOP;",
		"EXECUTE '" . $query =~ s/\bx\b/\$1/gr . "' INTO digit USING x;");
}

# The tally depends on the number and the order of the calls.
sub _side_effect
{
	return one_of(
		"UPDATE $schema.tally SET v = (3 * v + coalesce(x, 0)) % 10007 WHERE id = 0;",
		"PERFORM FROM $schema.live WHERE id = x % 10 FOR SHARE;",
		'PERFORM pg_advisory_xact_lock(x);');
}

# Returns PL/pgSQL that fails for a few arguments, also with the codes of mgrepl's own errors.
sub _failure
{
	my $condition = one_of(qw(raise_exception unique_violation serialization_failure query_canceled));
	my $failure = one_of("RAISE $condition USING MESSAGE = 'refused ' || x", 'digit := x / (x - x)');

	return 'IF x % 13 = ' . one_of(5 .. 12) . " AND attempt = 1 THEN $failure; END IF;";
}

sub _with_handler
{
	my ($code) = @_;
	my $conditions = one_of('OTHERS', 'OTHERS', 'query_canceled OR OTHERS', 'serialization_failure',
		'query_canceled OR serialization_failure OR deadlock_detected');

	return one_of(
		$code,
		"BEGIN $code EXCEPTION WHEN $conditions THEN RETURN -1; END;",
		"BEGIN $code EXCEPTION WHEN $conditions THEN RETURN -1; END;",
		"LOOP BEGIN $code EXIT; EXCEPTION WHEN $conditions THEN attempt := attempt + 1; END; "
		  . 'IF attempt > 100 THEN RETURN -2; END IF; END LOOP;');
}

sub _plpgsql
{
	my ($name, $volatility, %is) = @_;
	my $mark = $is{early} ? 'early ' : '';
	my @code = (
		!$is{quiet} && rand() < 0.3 ? "RAISE NOTICE '$mark$name(%)', x;" : (),
		$volatility eq 'VOLATILE' && !$is{pure} && !$is{early} && rand() < 0.6 ? _side_effect() : (),
		_computation(%is),
		!$is{total} && rand() < 0.4 ? _failure() : ());

	return 'LANGUAGE plpgsql AS $$ DECLARE digit int; attempt int := 1; BEGIN '
	  . _with_handler("@code") . ' RETURN digit; END $$';
}

# Returns the name of a new function, and the SQL that creates it.  These flags restrict it:
#
#   immutable   it is declared so
#   pure        it writes nothing, and its result depends only on its argument
#   quiet       it sends no notice
#   total       it raises no error
#   foldable    its argument is a constant, so that a cached plan can contain its result
#   filter      a scan calls it.  Unless it is volatile, a cluster may then do so early.  Such a function
#               neither writes nor raises, and its notices begin with "early".
sub function
{
	my (%is) = @_;
	my $name = _new_name('f');
	my $volatility = $is{immutable} ? 'IMMUTABLE' : one_of(qw(IMMUTABLE STABLE VOLATILE VOLATILE));
	my $head = "CREATE FUNCTION $name(x int) RETURNS int $volatility" . one_of(('') x 4, ' STRICT', ' SECURITY DEFINER');
	my $language = one_of(qw(plpgsql plpgsql plpgsql plpgsql sql wrapper));

	@is{qw(pure quiet)} = (1, 1) if $is{foldable} && $volatility eq 'IMMUTABLE';
	@is{qw(early total)} = (1, 1) if $is{filter} && $volatility ne 'VOLATILE';
	return ($name, "$head " . _plpgsql($name, $volatility, %is) . ";\n") if $language eq 'plpgsql';
	return ($name, "$head LANGUAGE sql AS \$\$ " . _query(%is) . " \$\$;\n") if $language eq 'sql';

	my ($inner, $sql) = function(%is);
	return ($name, "$sql$head RETURN $schema.$inner(x);\n");
}

# ---- places ----

# Returns a condition that rejects one digit, what a handler returns, or both.
sub _accepts
{
	my ($call, %is) = @_;

	return "$call >= 0" if $is{total};
	return one_of("$call IS DISTINCT FROM 9", "coalesce($call, 0) BETWEEN 0 AND 8");
}

sub _default
{
	my ($table, undef, %is) = @_;
	my $sequence = rand() < 0.5 && _new_name('s');
	my ($f, $sql) = function(%is, $sequence ? () : (foldable => 1, total => 1));

	return "${sql}ALTER TABLE $table ALTER b SET DEFAULT $f(3);\n" if !$sequence;
	return "${sql}CREATE SEQUENCE $sequence; ALTER TABLE $table ALTER b SET DEFAULT $f(nextval('$sequence')::int);\n";
}

sub _generated
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is, immutable => 1);
	my $check = $is{total} ? ' CHECK (g >= 0)' : '';

	return "${sql}ALTER TABLE $table ADD g int GENERATED ALWAYS AS ($f($column)) STORED$check;\n";
}

sub _index
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is, immutable => 1, pure => 1);
	my $index = one_of("INDEX ON $table ($f($column))", "INDEX ON $table ($f($column))",
		$is{may_be_unique} ? "UNIQUE INDEX ON $table ($f($column), a)" : ());

	return ("${sql}CREATE $index;\n", "$f($column) = \$1");
}

sub _predicate
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is, immutable => 1, pure => 1);
	my $unique = $is{may_be_unique} ? one_of('', '', 'UNIQUE ') : '';
	my $predicate = "$f($column) " . one_of('< 5', '> 2');

	return ("${sql}CREATE ${unique}INDEX ON $table ($column) WHERE $predicate;\n", "$predicate AND $column > \$1");
}

# The number of comparisons depends on the dead entries of the index, so the function is quiet.
sub _operator_class
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is, immutable => 1, pure => 1, quiet => 1, total => 1);

	return ($sql . <<~"SQL", "$column === \$1");
	CREATE FUNCTION compare(x int, y int) RETURNS int IMMUTABLE RETURN btint4cmp(x, y) * sign($f(x) + 0.5)::int;
	CREATE OPERATOR <<< (FUNCTION = int4lt, LEFTARG = int, RIGHTARG = int);
	CREATE OPERATOR === (FUNCTION = int4eq, LEFTARG = int, RIGHTARG = int, RESTRICT = eqsel);
	RESET ROLE;
	CREATE OPERATOR CLASS ops FOR TYPE int USING btree AS OPERATOR 1 <<<, OPERATOR 3 ===, FUNCTION 1 compare(int, int);
	SET ROLE app;
	CREATE INDEX ON $table ($column ops);
	SQL
}

sub _check
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is);

	return "${sql}ALTER TABLE $table ADD CHECK (" . _accepts("$f($column)", %is) . ");\n";
}

sub _domain
{
	my ($table, undef, %is) = @_;
	my ($f, $sql) = function(%is);

	return "${sql}CREATE DOMAIN checked int CHECK (" . _accepts("$f(VALUE)", %is) . ");\n"
	  . "ALTER TABLE $table ALTER b TYPE checked;\n";
}

sub _policy
{
	my ($table, $column, %is) = @_;
	my $is_filter = one_of(0, 1);
	my ($f, $sql) = function(%is, filter => $is_filter);
	my $condition = _accepts("$f($column)", %is);

	return "${sql}ALTER TABLE $table ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;\n"
	  . "CREATE POLICY p ON $table " . ($is_filter ? "USING ($condition)" : "USING (true) WITH CHECK ($condition)") . ";\n";
}

sub _trigger
{
	my ($table, $column, %is) = @_;
	my ($f, $sql) = function(%is);
	my $name = _new_name('t');
	my $all = "INSERT OR UPDATE OR DELETE ON $table";
	my $log = "INSERT INTO $schema.journal (what) VALUES (concat(TG_OP, ' ', %s)); RETURN NULL;";
	my $log_row = sprintf $log, "$schema.$f(coalesce(NEW.$column, OLD.$column))";
	my ($trigger, $code) = @{ one_of(
			[ "TRIGGER $name BEFORE INSERT OR UPDATE ON $table FOR EACH ROW",
				"NEW.b := abs($schema.$f(NEW.$column)); RETURN NEW;" ],
			[ "TRIGGER $name BEFORE $all FOR EACH ROW",
				"IF $schema.$f(coalesce(NEW.$column, OLD.$column)) IN (9, -1) THEN RETURN NULL; END IF; "
				  . 'RETURN coalesce(NEW, OLD);' ],
			[ "TRIGGER $name AFTER $all FOR EACH ROW", $log_row ],
			[ "TRIGGER $name AFTER INSERT OR UPDATE ON $table FOR EACH ROW WHEN ($f(NEW.$column) < 5)", sprintf $log, 'NEW.id' ],
			[ "TRIGGER $name " . one_of(qw(BEFORE AFTER)) . " $all", sprintf $log, "$schema.$f(length(TG_WHEN) - 2)" ],
			[ "CONSTRAINT TRIGGER $name AFTER $all INITIALLY DEFERRED FOR EACH ROW", $log_row ]) };

	return "${sql}CREATE FUNCTION $name() RETURNS trigger LANGUAGE plpgsql AS \$\$ BEGIN $code END \$\$;\n"
	  . "CREATE $trigger EXECUTE FUNCTION $name();\n";
}

# Place => its generator.  The arguments are a table, an integer column, and flags for function().
# The flag "may_be_unique" permits a unique index.  Defaults, domains and triggers need the columns
# "id" and "b", and an operator class needs a superuser who acts as the role "app".
#
# Each returns SQL.  For an index, it also returns a condition with one parameter that uses it.
our %places = (
	check            => \&_check,
	default          => \&_default,
	domain           => \&_domain,
	generated        => \&_generated,
	index            => \&_index,
	'operator class' => \&_operator_class,
	policy           => \&_policy,
	predicate        => \&_predicate,
	trigger          => \&_trigger);

1;
