# MgReads - generates a write, and statements whose results may depend on it (test 600).
#
# All tables have the columns a, b and v.  Few values are used, so that the two often meet.

package MgReads;

use strict;
use warnings;

my $ab = 'PRIMARY KEY (a, b)';

sub one_of { my @choices = @_; return $choices[ rand @choices ]; }

# Table => [ type of a, further definitions, a function from 1 .. 4 to values of a ].  Where a value
# has several equal spellings, the function chooses one.
my %tables = (
	small    => [ 'smallint',    $ab, sub { $_[0] - 3 } ],
	big      => [ 'bigint',      $ab, sub { ($_[0] - 2) * 4_294_967_297 } ],
	reversed => [ 'int',         'PRIMARY KEY (b, a)' ],
	words    => [ 'varchar(3)',  $ab, sub { ('z', 'ab', 'B', 'ab ')[ $_[0] - 1 ] } ],
	padded   => [ 'char(4)',     $ab, sub { "p$_[0]" . one_of('', ' ') } ],
	folded   => [ 'text COLLATE folding', $ab, sub { one_of('f', 'F') . $_[0] } ],
	decimals => [ 'numeric',     $ab, sub { $_[0] . one_of('', '.0') } ],
	uuids    => [ 'uuid',        $ab, sub { $_[0] x 32 } ],
	days     => [ 'date',        $ab, sub { (1997 + $_[0]) . '-01-01' } ],
	moments  => [ 'timestamptz', $ab, sub { "2020-01-01 0$_[0]:00" } ],
	domained => [ 'positive',    $ab ],
	twice    => [ 'int',         "$ab, UNIQUE (b, v)" ],
	deferred => [ 'int',         "$ab DEFERRABLE" ],
	serial   => [ 'int',         'id serial PRIMARY KEY' ],
	named    => [ 'text',        'PRIMARY KEY (b, v)', sub { "n$_[0]" } ],
	keyless  => [ 'int',         'CHECK (v >= 0)' ],
	parted   => [ 'int',         $ab ]);

# Indexes that are not unique.  Footprints have their columns, too.
my %indexes = (serial => [ 'a, b', 'v' ], named => ['a'], keyless => [ 'a', 'b' ], parted => ['v'], small => ['v']);

# Other types with which a column can be compared
my %comparands = (
	small => [qw(int bigint numeric)], big => ['numeric'], reversed => [qw(smallint bigint oid)],
	words => [ qw(text bpchar name), 'text COLLATE folding' ], padded => ['text'],
	days => [qw(timestamp timestamptz)], moments => ['timestamp']);

sub value_of
{
	my ($table, $n) = @_;
	return $tables{$table}[2] ? $tables{$table}[2]->($n) : $n;
}

# Returns SQL that gives the table its initial rows.
sub refill
{
	my ($t) = @_;
	my @rows = map { sprintf q{('%s', 1, %d), ('%1$s', 3, %2$d)}, value_of($t, $_), $_ } 1 .. 3;
	return "DELETE FROM $t; INSERT INTO $t VALUES " . join(', ', @rows) . ';';
}

sub schema
{
	my ($has_icu) = @_;
	my $sql = 'CREATE DOMAIN positive int CHECK (VALUE > 0); CREATE COLLATION folding '
	  . ($has_icu ? q{(provider = icu, locale = 'und-u-ks-level2', deterministic = false);} : 'FROM "C";');

	for my $t (sort keys %tables)
	{
		$sql .= "CREATE TABLE $t (gone int, a $tables{$t}[0], b int, v int, $tables{$t}[1])"
		  . ($t eq 'parted' ? ' PARTITION BY RANGE (a);' : ';')
		  . "ALTER TABLE $t DROP gone;
			CREATE FUNCTION over_$t(int) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT sum(v) FROM $t WHERE b >= \$1';";
		$sql .= "CREATE INDEX ON $t ($_);" for @{ $indexes{$t} // [] };
	}
	return "$sql CREATE TABLE one (n int PRIMARY KEY); INSERT INTO one VALUES (1);
		CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM (0) TO (3);
		CREATE TABLE parted_2 (v int, b int NOT NULL, a int NOT NULL);
		ALTER TABLE parted ATTACH PARTITION parted_2 DEFAULT;";
}

# In these templates, T is the table, and A and B are values.  C is A, perhaps with another type.
my @conditions = (
	('a = A AND b = B') x 4, 'a = C', 'C = a AND b < B', 'b = B', 'a >= C', 'C >= a', 'C < a', 'a <> A',
	'a BETWEEN A AND A', 'a IN (A, A)', 'b = ANY (ARRAY[B, NULL, B]::int[])', 'b <> ALL (ARRAY[B, B]::int[])',
	'b > ANY (ARRAY[B, B]::int[])', 'a = A OR b = B', '(a, b) > (A, B)', 'v = B', 'b = v', 'NOT a = A',
	'b = B + 1', 'b = 4 - B::bigint', 'b BETWEEN B - 1 AND B::smallint + 1 - 2', 'b = B * 1', 'b = v + B');
my @writes = (
	('UPDATE T SET v = v + 10 WHERE ?', 'DELETE FROM T WHERE ?', 'INSERT INTO T VALUES (A, B, B)') x 2,
	'UPDATE T SET a = A WHERE a = A', 'UPDATE T SET b = b + 1 WHERE ?', 'INSERT INTO T VALUES (A, B, 7), (A, B, 8)',
	'INSERT INTO T SELECT A, 2 * g, 9 FROM generate_series(50, 1, -1) g');
my @reads = (
	('SELECT * FROM T WHERE ?') x 5, 'SELECT a, b FROM T WHERE ?', 'SELECT max(b) FROM T WHERE ?',
	'SELECT v FROM T WHERE ? ORDER BY v DESC LIMIT 1', 'SELECT v FROM one JOIN T ON b = n WHERE ?',
	'SELECT v FROM one LEFT JOIN T ON ?', 'SELECT (SELECT sum(v) FROM T WHERE ?)',
	'SELECT n FROM one WHERE n NOT IN (SELECT v FROM T WHERE ?)',
	'WITH w AS MATERIALIZED (SELECT * FROM T WHERE ?) TABLE w',
	'SELECT v FROM T WHERE ? UNION SELECT b FROM T WHERE ?', 'SELECT sum(v) OVER () FROM T WHERE ?',
	'SELECT over_T(n) FROM one', 'SELECT * FROM over_T(B)', 'SELECT n FROM one LIMIT over_T(B) % 2');

# Returns [ SQL, its parameters ... ].
sub statement
{
	my ($t, $sql) = @_;
	my @values;
	my $parameter = sub {
		my ($kind) = @_;
		my $n = one_of(1, 1, 2, 3, 3, 4);

		push @values, $kind eq 'B' ? $n : value_of($t, $n);
		return '$' . @values . ($kind eq 'C' ? one_of('', map { "::$_" } @{ $comparands{$t} // [] }) : '');
	};

	$sql =~ s/[?]/one_of(@conditions)/ge;
	$sql =~ s/(?<![A-Z])T\b/$t/g;
	$sql =~ s/\b([ABC])\b/$parameter->($1)/ge;
	return [ $sql, @values ];
}

# Returns the table, the write, and $n statements.  Only the first of these changes or locks rows.
sub generate
{
	my ($n) = @_;
	my $t = one_of(sort keys %tables);
	my $locking = one_of(@writes, 'SELECT * FROM T WHERE ? FOR UPDATE');

	$locking .= one_of('', ' RETURNING v') if $locking !~ /^SELECT/;
	return ($t, map { statement($t, $_) } one_of(@writes), $locking, map { one_of(@reads) } 2 .. $n);
}

1;
