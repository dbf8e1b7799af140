# MgPairs::Rows - the tables and the DML of generated pairs.
#
# Each shape is a schema with a table t, whose columns id and u are usually unique in some way, and
# possibly a table child that references it.  Values are written as offsets from $1: rows 1 and 2
# exist, 3 and 4 do not.

package MgPairs::Rows;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use List::Util qw(any);

our @EXPORT_OK = qw(add_shapes basic_shapes in_block insert on_rows one_of row_lock shape
  share_values statement target value where);

# ---- shapes ----

our $columns =
  'id int, u int, tenant int NOT NULL DEFAULT 1, live bool DEFAULT true, v int DEFAULT 0';
our $keyed = "CREATE TABLE t ($columns, PRIMARY KEY (id))";

# "by_id" and "by_u" are the conflict targets, where they are not just the column; '' for none.
# "by_any" replaces an omitted target, which a deferrable constraint does not permit.
my %shapes = (
	primary    => { sql => $keyed, by_u => '' },
	unique     => { sql => "$keyed; ALTER TABLE t ADD UNIQUE (u)" },
	covering   => { sql => "$keyed; ALTER TABLE t ADD UNIQUE (u) INCLUDE (v)" },
	nulls      => { sql => "$keyed; ALTER TABLE t ADD UNIQUE NULLS NOT DISTINCT (u)" },
	partial    => { sql => "$keyed; CREATE UNIQUE INDEX ON t (u) WHERE live", by_u => '(u) WHERE live' },
	expression => { sql => "$keyed; CREATE UNIQUE INDEX ON t (md5(u::text))", by_u => '(md5(u::text))' },
	generated  => { sql => "$keyed; ALTER TABLE t ADD g int GENERATED ALWAYS AS (-u) STORED UNIQUE", by_u => '(g)' },
	postponed  => { sql => "$keyed; ALTER TABLE t ADD UNIQUE (u) DEFERRABLE", by_u => '', by_any => '(id)' },
	deferred   => { sql => "$keyed; ALTER TABLE t ADD UNIQUE (u) INITIALLY DEFERRED", by_u => '', by_any => '(id)' },
	nullable   => { sql => "CREATE TABLE t ($columns, UNIQUE (id), UNIQUE (u))" },
	composite  => {
		sql   => "CREATE TABLE t ($columns, PRIMARY KEY (tenant, id), UNIQUE (tenant, u))",
		by_id => '(tenant, id)', by_u => '(tenant, u)' },
	partitioned => {
		sql => "CREATE TABLE t ($columns, PRIMARY KEY (id), UNIQUE (u, id)) PARTITION BY HASH (id);"
		  . join(';', map { "CREATE TABLE t$_ PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER $_)" } 0, 1),
		by_u => '(u, id)' },
	triggered => {
		sql => "$keyed; ALTER TABLE t ADD UNIQUE (u); CREATE TABLE audit (what text);
			CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
			  AS 'BEGIN INSERT INTO audit VALUES (TG_OP); RETURN NEW; END';
			CREATE TRIGGER audit BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION audit()" });

# Kind of foreign key => [ the shape of its parent, its definition ]
my %references = (
	(map { (lc tr/ /_/r => [ 'unique', "int REFERENCES t ON DELETE $_ ON UPDATE $_" ]) }
		  'NO ACTION', 'RESTRICT', 'CASCADE', 'SET NULL', 'SET DEFAULT'),
	deferred    => [ 'unique',      'int REFERENCES t INITIALLY DEFERRED' ],
	secondary   => [ 'unique',      'int REFERENCES t (u) ON UPDATE CASCADE' ],
	other_type  => [ 'primary',     'bigint REFERENCES t' ],
	one_to_one  => [ 'primary',     'int UNIQUE REFERENCES t ON DELETE CASCADE' ],
	nullable    => [ 'nullable',    'int REFERENCES t (u)' ],
	composite   => [ 'composite',   'int, FOREIGN KEY (tenant, parent) REFERENCES t ON DELETE CASCADE' ],
	partitioned => [ 'partitioned', 'int REFERENCES t ON DELETE CASCADE' ]);

for my $kind (keys %references)
{
	my ($parent, $definition) = @{ $references{$kind} };
	my $child = "CREATE TABLE child (id int PRIMARY KEY, tenant int DEFAULT 1, parent $definition)";

	$shapes{"fk_$kind"} = { %{ $shapes{$parent} }, sql => "$shapes{$parent}{sql}; $child", has_child => 1 };
}

# Adds the shapes of a dimension, and returns their names.
sub add_shapes
{
	my (%more) = @_;
	my @names = sort keys %more;

	@shapes{@names} = @more{@names};
	return @names;
}

# Returns a shape, with the defaults for "load" and "contents".
sub shape
{
	my ($name) = @_;
	my $shape  = $shapes{$name} // croak "there is no shape \"$name\"";
	my @tables = ($shape->{has_child} ? 'child' : (), 't');
	my @load   = (
		(map { "DELETE FROM $_" } @tables),
		'INSERT INTO t (id, u) VALUES ($1 + 1, $1 + 1), ($1 + 2, $1 + 2)',
		$shape->{has_child} ? 'INSERT INTO child (id, parent) VALUES ($1 + 1, $1 + 1)' : ());

	return { name => $name, load => \@load, contents => [ map { "TABLE $_" } @tables ], %$shape };
}

my @basic_shapes = sort keys %shapes;

sub basic_shapes { return @basic_shapes; }

# ---- statements ----

sub one_of { my @choices = @_; return $choices[ rand @choices ]; }

# Most statements of a pair use this value, so that they meet.
my $focus;

sub choose_focus { return $focus = one_of(1, 1, 2, 3, 3); }

sub value { return '$1 + ' . (rand() < 0.7 ? $focus : one_of(1 .. 4)); }
sub new_u { return rand() < 0.07 ? 'NULL' : value(); }
sub row   { return '(' . value() . ', ' . new_u() . ')'; }

sub where
{
	return 'WHERE ' . (rand() < 0.1 ? 'id > $1' : one_of(qw(id id u)) . ' = ' . value());
}

sub change
{
	return one_of('v = t.v + 1', 'v = t.v + 1', 'live = NOT t.live', 'u = ' . new_u(), 'id = ' . value(),
		'u = $1 + ' . one_of(1 .. 4), 'id = $1 + ' . one_of(1 .. 4));
}

sub target
{
	my ($shape) = @_;
	return one_of(grep { $_ ne '' } $shape->{by_id} // '(id)', $shape->{by_u} // '(u)') // '';
}

sub insert { return 'INSERT INTO t (id, u) VALUES ' . join ', ', map { row() } 1 .. one_of(1, 1, 1, 1, 2); }

sub row_lock
{
	return 'FOR ' . one_of('UPDATE', 'UPDATE', 'NO KEY UPDATE', 'SHARE', 'KEY SHARE')
	  . one_of('', '', ' NOWAIT', ' SKIP LOCKED');
}

# With IN, the plan would decide whether the second row is locked before the first is changed.
sub locked { return 'WHERE id = ANY (ARRAY(SELECT id FROM t ' . where() . ' ORDER BY id ' . row_lock() . '))'; }

sub returning
{
	my ($sql) = @_;
	return one_of($sql, $sql, "$sql RETURNING *", "WITH w AS ($sql RETURNING *) TABLE w");
}

# Each takes the shape.  The data of a COPY follows its first line.
my @on_parent = (
	sub { returning(insert()) },
	sub { "COPY t (id, u) FROM STDIN\n" . value() . "\t" . value() . "\n" },
	(sub { returning(insert() . ' ON CONFLICT ' . one_of($_[0]{by_any} // '', target(@_)) . ' DO NOTHING') }) x 2,
	(sub {
		returning(insert() . ' ON CONFLICT ' . target(@_) . ' DO UPDATE SET '
			  . one_of(change(), 'v = t.v + 1', 'u = excluded.u', 'v = 7 WHERE t.v > 0'));
	}) x 2,
	(sub { returning('UPDATE t SET ' . change() . ' ' . one_of(where(), where(), locked())) }) x 2,
	(sub { returning('DELETE FROM t ' . one_of(where(), locked())) }) x 2,
	sub { 'SELECT * FROM t ' . where() . ' ORDER BY id ' . row_lock() },
	sub {
		'MERGE INTO t USING (SELECT ' . value() . ' AS k) s ON k = ' . one_of(qw(id u))
		  . ' WHEN MATCHED THEN ' . one_of('DELETE', 'UPDATE SET ' . change())
		  . ' WHEN NOT MATCHED THEN INSERT (id, u) VALUES ' . row();
	});

my @on_child = (
	(sub {
		returning('INSERT INTO child (id, parent) VALUES ($1 + ' . one_of(1, 3, 3, 4) . ', ' . value() . ')'
			  . one_of('', '', ' ON CONFLICT DO NOTHING', ' ON CONFLICT (id) DO UPDATE SET parent = excluded.parent'));
	}) x 3,
	sub { returning('UPDATE child SET parent = ' . new_u() . ' WHERE id = $1 + 1') },
	sub { returning('DELETE FROM child WHERE parent = ' . value()) },
	sub { 'SELECT * FROM child WHERE id = $1 + 1 ' . row_lock() });

# A shape without any conflict target gets no statement that needs one.
sub statement
{
	my ($shape) = @_;
	my $sql;

	do { $sql = one_of($shape->{has_child} && rand() < 0.5 ? @on_child : @on_parent)->($shape) }
	  while $sql =~ /ON CONFLICT  DO UPDATE/;
	return $sql;
}

# Returns true if two texts can concern the same value.  Initially, u equals id in each row.
sub share_values
{
	my ($one, $other) = @_;
	return "$one $other" =~ /id > / || any { index($other, $_) >= 0 } $one =~ /\$1 \+ \d/g;
}

sub in_block { my (@statements) = @_; return [ 'BEGIN', @statements, 'COMMIT' ]; }

# Returns the shape and the statements of a pair, for one of the named shapes or of the basic ones.
sub on_rows
{
	my (@names) = @_;
	my $shape = shape(one_of(@names ? @names : @basic_shapes));
	my $sql   = statement($shape);

	return (
		shape   => $shape,
		held    => [ map { statement($shape) } 1 .. one_of(1, 2) ],
		meeting => one_of([$sql], in_block($sql)));
}

1;
