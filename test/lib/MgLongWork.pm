# MgLongWork - generates the cases of the bystander test: long statements, and the work beside them.
#
# A statement is long because it stops at a gate.  gate(k) waits while the file "gate-k" exists in the
# node's data directory.  Appliers reach it as the support function of a hash index, which runs without
# a buffer lock.  The rows of bystanders have a null k, and never reach it.  The origin estimates the
# cost of rows by its CPU time, so a closed gate first uses enough of that to count as long work.
#
# A case is named KIND/SHAPE/FORM/PLACE/WRITER.  In SQL, @ stands for a table name that is unique to
# the statement.  TARGET is that table, or its first partition in the shape "partition".

package MgLongWork;

use strict;
use warnings;

use List::Util qw(any);
use MgCluster;

# The first gate is inside the statement.  The second follows it in the same transaction.
our ($inner_gate, $final_gate) = (1, 2);

our $schema = <<'SQL' . join '', map { <<"SQL" } 1 .. 3;
CREATE FUNCTION cpu_ms() RETURNS bigint RETURN split_part(pg_read_file('/proc/self/schedstat'), ' ', 1)::bigint / 1000000;
CREATE FUNCTION gate(k int) RETURNS int IMMUTABLE STRICT LANGUAGE plpgsql AS $$
DECLARE
	process text := backend_type FROM pg_stat_get_activity(pg_backend_pid());
	end_ms bigint;
BEGIN
	WHILE (pg_stat_file('gate-' || k, true)).size IS NOT NULL LOOP
		IF end_ms IS NULL AND process = 'client backend' THEN
			end_ms := public.cpu_ms() + setting::int + 10 FROM pg_settings WHERE name = 'mgrepl.preapply_min_duration';
			WHILE public.cpu_ms() < end_ms LOOP END LOOP;
		END IF;
		PERFORM pg_sleep(0.02);
	END LOOP;
	IF process = 'mgrepl applier' THEN
		RAISE LOG 'passed the gate in commit order';
	END IF;
	RETURN k;
END $$;
CREATE FUNCTION hash_of_rows(relation regclass, OUT hash numeric) LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('SELECT sum(hashtextextended(r::text, 0)) FROM %s r', relation) INTO hash;
END $$;
CREATE OPERATOR CLASS gated FOR TYPE int USING hash AS OPERATOR 1 =, FUNCTION 1 gate(int);
CREATE TABLE final (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), k int);
CREATE INDEX ON final USING hash (k gated);
CREATE TABLE unrelated (id int PRIMARY KEY, v int);
INSERT INTO unrelated VALUES (1, 0), (2, 0), (3, 0);
SQL
CREATE TABLE small_$_ (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), body xml);
SQL

my $index     = 'CREATE INDEX @_k ON @ USING hash (k gated)';
my $new_rows  = 'SELECT g, 0, nullif(g = 145, false)::int FROM generate_series(101, 150) g';
my $view      = 'CREATE MATERIALIZED VIEW @_view AS SELECT id, v, k FROM TARGET; CREATE UNIQUE INDEX ON @_view (id);
	CREATE INDEX ON @_view USING hash (k gated); UPDATE @ SET v = 1 WHERE id <= 50';
my $imported  = "$index; CREATE TABLE \@_new (LIKE \@); INSERT INTO \@_new VALUES (-1, 0, 1)";
my $attach    = 'ALTER TABLE @ ATTACH PARTITION @_new FOR VALUES FROM (-9) TO (0)';
my $other     = 'CREATE TABLE @_other (id int PRIMARY KEY, v int); INSERT INTO @_other SELECT generate_series(0, 9), 0';
my $reference = 'ADD CONSTRAINT f FOREIGN KEY (v) REFERENCES @_other';
my $callers   = q{CREATE FUNCTION @_inner() RETURNS int RETURN 1;
	CREATE FUNCTION @_outer() RETURNS int LANGUAGE sql AS 'SELECT @_inner()'; ALTER TABLE @ ALTER v SET DEFAULT @_outer()};
my $check     = 'ALTER TABLE TARGET ADD CONSTRAINT c CHECK (gate(k) > 0)';

my %dml         = (setup => $index, shapes => 'ordinary partitioned', forms => 'alone transaction prepared unconfirmed');
my %rewrite     = (setup => $index, shapes => 'ordinary partitioned');
my %maintenance = (setup => $index, forms => 'alone', inner => 'origin', commits => 1);
my %tree        = (shapes => 'partitioned');
my %with_other  = (writes => ['UPDATE @_other SET v = v + 1 WHERE id = NODE']);
my %referenced  = (setup => 'CREATE TABLE @_other (id int PRIMARY KEY REFERENCES @)',
	writes => [ 'INSERT INTO @_other VALUES (NODE)', 'SET LOCAL mgrepl.confirm = never; INSERT INTO @_other VALUES (1000 + NODE)' ]);

# sql      the long statement
# setup    what it needs beside the table
# inner    the places at which it reaches the inner gate; elsewhere it needs the final one
# commits  it cannot run in a transaction block
# writes   further statements of the concurrent writer
# since    the first major version of PostgreSQL that has the statement
# all_of   the kinds that run at once, each on its own table
my %defaults = (shapes => 'ordinary partitioned partition', forms => 'alone transaction', inner => 'origin other');
my %kinds    = (
	'insert' => { %dml, sql => "INSERT INTO \@ $new_rows" },
	'upsert' => { %dml, sql => "INSERT INTO \@ $new_rows UNION ALL VALUES (1, 0, 0) ON CONFLICT (id) DO UPDATE SET v = 1" },
	'update' => { %dml, sql => 'UPDATE @ SET k = (id = 45)::int WHERE id <= 50' },
	'move'   => { %dml, sql => 'UPDATE @ SET id = id + 1100 WHERE id <= 50' },
	'delete' => { %dml, sql => 'DELETE FROM @ WHERE id <= 50 AND gate(k) IS DISTINCT FROM 0', inner => 'origin' },
	'copy'   => { %dml, sql => "COPY \@ FROM STDIN\n" . join '', map { "$_\t0\t" . ($_ == 145 ? 1 : 0) . "\n" } 101 .. 150 },
	'merge'  => { %dml, sql => 'MERGE INTO @ USING generate_series(1, 60) g ON id = g
		WHEN MATCHED THEN UPDATE SET k = 0 WHEN NOT MATCHED THEN INSERT VALUES (g, 0, 1)' },
	'update-keyless' => { %dml, setup => "$index; ALTER TABLE \@ DROP CONSTRAINT \@_pkey", sql => 'UPDATE @ SET k = (id = 45)::int WHERE id <= 50' },

	'index'              => { sql => 'CREATE INDEX ON TARGET USING hash (k gated)', forms => 'alone transaction prepared' },
	'unique-index'       => { sql => 'CREATE UNIQUE INDEX ON TARGET (id, gate(k))' },
	'index-referenced'   => { %referenced, sql => 'CREATE INDEX ON TARGET USING hash (k gated)' },
	'index-concurrently' => { sql => 'CREATE INDEX CONCURRENTLY ON TARGET (gate(k))', shapes => 'ordinary partition', forms => 'alone', commits => 1 },
	'exclusion'          => { sql => 'ALTER TABLE TARGET ADD EXCLUDE USING hash (k gated WITH =)', shapes => 'ordinary partition' },
	'unique'             => { sql => 'ALTER TABLE TARGET ADD UNIQUE (id, v)', inner => '' },
	'not-null'           => { sql => 'ALTER TABLE TARGET ALTER v SET NOT NULL', inner => '' },
	'check'              => { sql => $check, inner => 'origin' },
	'validate-check'     => { setup => "$check NOT VALID", sql => 'ALTER TABLE TARGET VALIDATE CONSTRAINT c', inner => 'origin',
		shapes => "$defaults{shapes} wide" },
	'enforce-check'      => { since => 19, setup => "$check NOT ENFORCED", sql => 'ALTER TABLE TARGET ALTER CONSTRAINT c ENFORCED', inner => 'origin' },
	'foreign-key'          => { %with_other, setup => $other, sql => "ALTER TABLE TARGET $reference", inner => '' },
	'validate-foreign-key' => { %with_other, setup => "$other; ALTER TABLE TARGET $reference NOT VALID",
		sql => 'ALTER TABLE TARGET VALIDATE CONSTRAINT f', inner => '', shapes => 'ordinary partition' },
	'second-foreign-key'   => { %referenced, sql => 'CREATE TABLE @_new (id int REFERENCES TARGET)', inner => '' },
	'domain-check' => { %rewrite, setup => 'CREATE DOMAIN @_domain int; ALTER TABLE @ ALTER k TYPE @_domain',
		sql => 'ALTER DOMAIN @_domain ADD CHECK (gate(VALUE) > 0)', inner => 'origin' },
	'enum-label'   => { %rewrite, setup => q{CREATE TYPE @_enum AS ENUM ('a'); ALTER TABLE @ ADD e @_enum},
		sql => q{ALTER TYPE @_enum ADD VALUE 'b'}, inner => '' },
	'function'     => { %rewrite, setup => $callers, sql => 'CREATE OR REPLACE FUNCTION @_inner() RETURNS int RETURN 2', inner => '' },
	'attribute'    => { shapes => 'ordinary', setup => 'CREATE TYPE @_row AS (a int)', sql => 'ALTER TYPE @_row ADD ATTRIBUTE b int', inner => '' },
	'aggregate'    => { shapes => 'ordinary', sql => 'CREATE AGGREGATE @_sum(int) (sfunc = int4pl, stype = int)', inner => '' },
	'column-type'      => { %rewrite, sql => 'ALTER TABLE @ ALTER v TYPE bigint' },
	'volatile-column'  => { %rewrite, sql => 'ALTER TABLE @ ADD w float DEFAULT random()' },
	'generated-column' => { %rewrite, sql => 'ALTER TABLE @ ADD w int GENERATED ALWAYS AS (v + 1) STORED' },
	'truncate'         => { sql => 'TRUNCATE TARGET', inner => '' },

	'create-table-as'      => { %rewrite, sql => 'CREATE TABLE @_new AS SELECT id, gate(k) FROM @', inner => 'origin' },
	'materialized-view'    => { %rewrite, sql => 'CREATE MATERIALIZED VIEW @_view AS SELECT id, gate(k) FROM @', inner => 'origin' },
	'refresh'              => { %rewrite, setup => $view, sql => 'REFRESH MATERIALIZED VIEW @_view' },
	'refresh-concurrently' => { %rewrite, setup => $view, sql => 'REFRESH MATERIALIZED VIEW CONCURRENTLY @_view', reads => ['TABLE @_view'] },

	'attach'         => { setup => $imported, sql => $attach, shapes => 'partitioned wide' },
	'attach-default' => { %tree, setup => "$imported; CREATE TABLE \@_default PARTITION OF \@ DEFAULT", sql => $attach,
		writes => [ 'INSERT INTO @ VALUES (-100 - NODE, 0)', 'INSERT INTO @_default VALUES (-200 - NODE, 0)' ] },
	'attach-referencing' => { %tree, %with_other, setup => "$imported; $other; ALTER TABLE \@ $reference", sql => $attach },
	'attach-referenced'  => { %tree, setup => "$imported; CREATE TABLE \@_other (id int PRIMARY KEY REFERENCES \@)", sql => $attach,
		writes => ['INSERT INTO @_other VALUES (1000 + NODE)'] },
	'new-partition'  => { sql => 'CREATE TABLE @_new PARTITION OF @ FOR VALUES FROM (-9) TO (0)', inner => '', shapes => 'partitioned wide' },
	'detach'         => { %tree, setup => "$imported; $attach", sql => 'ALTER TABLE @ DETACH PARTITION @_new', inner => '' },
	'drop-partition' => { %tree, setup => "$imported; $attach", sql => 'DROP TABLE @_new', inner => '' },

	'vacuum-full'          => { %maintenance, sql => 'VACUUM FULL TARGET' },
	'cluster'              => { setup => $index, sql => 'CLUSTER TARGET USING TARGET_pkey', inner => 'origin', shapes => 'ordinary partition' },
	'cluster-tree'         => { %maintenance, %tree, sql => 'CLUSTER @ USING @_pkey' },
	'repack'               => { since => 19, %maintenance, sql => 'REPACK TARGET' },
	'repack-index'         => { since => 19, setup => $index, sql => 'REPACK TARGET USING INDEX TARGET_pkey', inner => 'origin',
		shapes => 'ordinary partition' },
	'reindex'              => { setup => 'CREATE INDEX ON @ (gate(k))', sql => 'REINDEX TABLE TARGET', shapes => 'ordinary partition' },
	'reindex-tree'         => { %maintenance, %tree, sql => 'REINDEX TABLE @' },
	'reindex-concurrently' => { %maintenance, sql => 'REINDEX TABLE CONCURRENTLY TARGET' },
	'analyze'              => { setup => 'CREATE INDEX ON @ (gate(k))', sql => 'ANALYZE TARGET' },

	# VACUUM evaluates the expression when it summarizes the new pages.
	'vacuum' => { %maintenance, sql => 'VACUUM TARGET',
		setup => 'CREATE INDEX ON @ USING brin (gate(k)) WITH (pages_per_range = 1); INSERT INTO @ SELECT generate_series(101, 500), 0, 1' },

	'five-indexes' => { %rewrite, all_of => [ ('index') x 5 ] },
	'five-batches' => { %dml, all_of => [qw(insert update copy merge upsert)] },
	'six-kinds'    => { %tree, all_of => [qw(index attach column-type refresh update copy)] });

# Statements that are unrelated to the long one, and need more than an ordinary write.
our @small_work = (
	[ q{INSERT INTO small_NODE (body) VALUES ('<a/>')}, 'TRUNCATE small_NODE' ],
	[ 'CREATE TABLE @ (id int)', 'DROP TABLE @' ],
	[ 'CREATE INDEX @ ON small_NODE (id)', 'DROP INDEX @' ],
	[ 'ALTER TABLE small_NODE ADD @ int DEFAULT 1', 'ALTER TABLE small_NODE DROP @' ],
	[ 'BEGIN', 'UPDATE unrelated SET v = v + 1 WHERE id = NODE', q{PREPARE TRANSACTION '@'}, q{COMMIT PREPARED '@'} ],
	[ 'CREATE SCHEMA @', 'DROP SCHEMA @' ],
	[ q{CREATE TYPE @ AS ENUM ('a')}, 'CREATE TABLE @_user (e @)', q{ALTER TYPE @ ADD VALUE 'b'}, 'DROP TYPE @ CASCADE', 'DROP TABLE @_user' ],
	[ 'CREATE TYPE @ AS (a int)', 'ALTER TYPE @ ADD ATTRIBUTE b int', 'CREATE TYPE @_range AS RANGE (subtype = int)', 'DROP TYPE @, @_range' ],
	[ 'CREATE FUNCTION @() RETURNS int RETURN 1', q{CREATE FUNCTION @_user() RETURNS int LANGUAGE sql AS 'SELECT @()'},
		'CREATE OR REPLACE FUNCTION @() RETURNS int RETURN 2', 'DROP FUNCTION @, @_user' ],
	[ 'CREATE AGGREGATE @(int) (sfunc = int4pl, stype = int)', 'DROP AGGREGATE @(int)' ],
	[ 'CREATE ROLE @', 'GRANT pg_monitor TO @', 'DROP ROLE @' ]);

our $cleanup = 'DROP TABLE IF EXISTS @, @_new, @_other CASCADE; DROP TYPE IF EXISTS @_domain;
	DROP TYPE IF EXISTS @_enum; DROP TYPE IF EXISTS @_row';

sub _cases_of
{
	my ($name, $shape, $form) = @_;
	my %kind = (%defaults, %{ $kinds{$name} });
	my @cases;

	for my $place (qw(origin other))
	{
		my $gate = (any { $_ eq $place } split ' ', $kind{inner}) ? $inner_gate : $final_gate;

		next if $gate == $final_gate && $form eq 'alone';
		push @cases, map { +{
			name    => "$name/$shape/$form/$place/$_",
			kinds   => [ @kinds{ @{ $kind{all_of} // [$name] } } ],
			commits => $kind{commits},
			shape   => $shape, form => $form, place => $place, gate => $gate, writer => $_ } } qw(origin elsewhere);
	}
	return @cases;
}

sub cases
{
	my @cases;

	for my $name (sort keys %kinds)
	{
		my %kind = (%defaults, %{ $kinds{$name} });

		next if MgCluster::installed_major() < ($kind{since} // 0);
		for my $shape (split ' ', $kind{shapes})
		{
			push @cases, map { _cases_of($name, $shape, $_) } split ' ', $kind{forms};
		}
	}
	return @cases;
}

# The rows up to 50 belong to the long statement, and the others to the writers.
sub setup
{
	my ($case, $kind) = @_;
	my $partitions = { ordinary => 0, wide => 210 }->{ $case->{shape} } // 2;

	return join ';', 'CREATE TABLE @ (id int PRIMARY KEY, v int, k int)' . ($partitions ? ' PARTITION BY RANGE (id)' : ''),
	  (map { sprintf 'CREATE TABLE @_%d PARTITION OF @ FOR VALUES FROM (%d) TO (%d)', $_, 1000 * ($_ - 1), 1000 * $_ } 1 .. $partitions),
	  'INSERT INTO @ SELECT g, 0, nullif(g = 40, false)::int FROM generate_series(1, 50) g',
	  'INSERT INTO @ SELECT base + g, 0 FROM generate_series(1, 3) g, unnest(ARRAY[900, 1000, 1010]) base',
	  $kind->{setup} // ();
}

# The statements of the long session.  "unconfirmed" takes the path of a table with built-in indexes.
sub statements
{
	my ($case, $kind) = @_;
	my @work = ($kind->{sql}, $case->{gate} == $final_gate ? "INSERT INTO final (k) VALUES ($final_gate)" : ());
	my %forms = (
		alone       => \@work,
		transaction => [ 'BEGIN', @work, 'COMMIT' ],
		prepared    => [ 'BEGIN', @work, q{PREPARE TRANSACTION '@'}, q{COMMIT PREPARED '@'} ],
		unconfirmed => [ 'SET mgrepl.confirm = never', @work > 1 ? ('BEGIN', @work, 'COMMIT') : @work, 'RESET mgrepl.confirm' ]);

	return @{ $forms{ $case->{form} } };
}

# Reads and writes of the first long statement's tables.  No two writes conflict.
sub reads
{
	my ($case) = @_;
	return 'SELECT count(*) FROM @', $case->{shape} eq 'ordinary' ? () : 'SELECT count(*) FROM @_2', @{ $case->{kinds}[0]{reads} // [] };
}

sub writes
{
	my ($case) = @_;
	return 'UPDATE @ SET v = 1 WHERE id = 900 + NODE', 'SET LOCAL mgrepl.confirm = never; INSERT INTO @ VALUES (1020 + NODE, 0)',
	  $case->{shape} eq 'ordinary' ? () : 'UPDATE @_2 SET v = 1 WHERE id = 1010 + NODE', @{ $case->{kinds}[0]{writes} // [] };
}

# Replaces the placeholders in statements.
sub fill
{
	my ($case, $name, $node, @statements) = @_;
	my $target = $case->{shape} eq 'partition' ? '@_1' : '@';

	return map { s/TARGET/$target/gr =~ s/@/$name/gr =~ s/NODE/$node/gr } @statements;
}

1;
