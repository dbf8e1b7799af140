# MgPairs - generates pairs of transactions that meet on the same values, and runs them.
#
# The holder keeps one or two statements open while a second session runs one.  Each shape is a
# schema with a table t, whose columns id and u are unique in some way, and possibly a table child
# that references it.  Values are written as offsets from $1: rows 1 and 2 exist, 3 and 4 do not.

package MgPairs;

use strict;
use warnings;

use Carp;
use MgCluster;
use MgLibpq;
use Time::HiRes qw(time);

my ($copy_in, $fatal_error) = (4, 7);

# ---- shapes ----

my $columns = 'id int, u int, tenant int NOT NULL DEFAULT 1, live bool DEFAULT true, v int DEFAULT 0';
my $keyed   = "CREATE TABLE t ($columns, PRIMARY KEY (id))";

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
	exclusion  => { sql => "$keyed; ALTER TABLE t ADD EXCLUDE (u WITH =)", by_u => '' },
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

our $schema = join '', map { qq{CREATE SCHEMA "$_"; SET search_path = "$_"; $shapes{$_}{sql};\n} } sort keys %shapes;

# ---- statements ----

sub one_of { my @choices = @_; return $choices[ rand @choices ]; }

# Most statements of a pair use this value, so that they meet.
my $focus;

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
	return one_of(grep { $_ ne '' } $shape->{by_id} // '(id)', $shape->{by_u} // '(u)');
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

sub statement
{
	my ($shape) = @_;
	return one_of($shape->{has_child} && rand() < 0.5 ? @on_child : @on_parent)->($shape);
}

# Returns the pair with this seed.  "nodes" are those of the holder, the second session and the
# set-up.  A value of $1 recurs, so that nodes come to keep some of the rows.
sub generate
{
	my ($seed) = @_;

	srand $seed * 2_654_435_761 % 2**32;
	$focus = one_of(1, 1, 2, 3, 3);
	my $name   = one_of(sort keys %shapes);
	my $holder = one_of(0 .. 2);
	my $begin  = one_of('', '', '', 'BEGIN', 'BEGIN', 'BEGIN', 'BEGIN ISOLATION LEVEL REPEATABLE READ');
	my $sql    = statement($shapes{$name});

	return {
		seed       => $seed,
		shape      => $name,
		base       => 10 * one_of(1 .. 20),
		is_literal => rand() < 0.3,
		nodes      => [ map { 1 + $_ % 3 } $holder, $holder + one_of(1, 2), one_of(0 .. 2) ],
		held       => [ map { statement($shapes{$name}) } 1 .. one_of(1, 2) ],
		meeting    => [ $begin ? ($begin, $sql, 'COMMIT') : $sql ] };
}

sub describe
{
	my ($pair) = @_;
	return "seed $pair->{seed}, shape $pair->{shape}, \$1 = $pair->{base}\n"
	  . join('', map { "  node $pair->{nodes}[0] holds: $_\n" } @{ $pair->{held} })
	  . "  node $pair->{nodes}[1] runs:  " . join('; ', @{ $pair->{meeting} }) . "\n";
}

# ---- running ----

# Connects to a cluster of three nodes, or to one server.  $schema must exist, owned by "app".
sub new
{
	my ($class, $c) = @_;
	my $self = bless { is_cluster => $c->size > 1 }, $class;

	for my $i (1 .. 3)
	{
		my $conninfo = $c->node($self->{is_cluster} ? $i : 1)->connstr('postgres');

		$self->{sessions}{$i} = { connection => PQconnectdb("$conninfo user=app") };
		$self->{watcher} //= { connection => PQconnectdb($conninfo) };
	}
	return $self;
}

sub disconnect
{
	my ($self) = @_;
	PQfinish($_->{connection}) for $self->{watcher}, values %{ $self->{sessions} };
	return;
}

sub _literal
{
	my ($text, $pair) = @_;
	return $text =~ s/\$1(?: \+ (\d))?/$pair->{base} + ($1 \/\/ 0)/ger;
}

sub _send
{
	my ($session, $sql, $pair) = @_;
	my $to = $session->{connection};

	@$session{qw(sql deadline)} = ($sql, time + MgCluster::limit_s(30));
	($sql, $session->{data}) = split /\n/, _literal($sql, $pair), 2 if $sql =~ /^COPY/;
	my $is_sent = $sql =~ /\$1/ && !$pair->{is_literal}
	  ? PQsendQueryParams($to, $sql, 1, undef, [ $pair->{base} ], undef, undef, 0)
	  : PQsendQuery($to, _literal($sql, $pair));
	$is_sent or croak "$sql: " . PQerrorMessage($to);
	return;
}

# Returns the SQLSTATE and the constraint of an error, or else the command tag and the sorted rows.
sub _text_of
{
	my ($result) = @_;
	my @rows;

	return join ' ', 'ERROR', map { PQresultErrorField($result, ord) // () } qw(C n)
	  if PQresultStatus($result) == $fatal_error;
	for my $row (0 .. PQntuples($result) - 1)
	{
		push @rows, join ',', map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1;
	}
	return join ' ', PQcmdStatus($result), sort @rows;
}

# Returns the result of the running statement, or nothing if it has none after a short wait.
sub _poll
{
	my ($session) = @_;
	my $from = $session->{connection};

	croak "no answer to $session->{sql}" if time > $session->{deadline};
	vec(my $readable = '', PQsocket($from), 1) = 1;
	select $readable, undef, undef, 0.003;
	PQconsumeInput($from) or croak "$session->{sql}: " . PQerrorMessage($from);
	while (!PQisBusy($from))
	{
		my $result = PQgetResult($from) // return delete $session->{result};
		if (PQresultStatus($result) == $copy_in)
		{
			PQputCopyData($from, $session->{data}, length $session->{data});
			PQputCopyEnd($from, undef);
		}
		$session->{result} = _text_of($result);
		PQclear($result);
	}
	return;
}

sub _run
{
	my ($session, $sql, $pair) = @_;
	my $result;

	_send($session, $sql, $pair);
	$result = _poll($session) while !defined $result;
	return $result;
}

sub _must
{
	my ($session, $sql) = @_;
	my $result = _run($session, $sql);

	croak "$sql: " . PQerrorMessage($session->{connection}) if $result =~ /^ERROR/;
	return $result;
}

# Returns true if the session waits for the holder.  A request in the cluster can also wait for an
# answer of another node.  Each query of mgrepl.locks takes such a round trip too, so a request that
# outlasts three of them is blocked.
sub _is_blocked
{
	my ($self, @sessions) = @_;
	my ($waiter, $holder) = map { PQbackendPID($_->{connection}) } @sessions;
	my $sql = !$self->{is_cluster} ? "SELECT WHERE $holder = ANY (pg_blocking_pids($waiter))"
	  : "WITH l AS (TABLE mgrepl.locks) SELECT w.key, w.mode FROM l w JOIN l h USING (key)
		 WHERE w.pid = $waiter AND NOT w.granted AND h.pid = $holder";
	my $seen = _must($self->{watcher}, $sql);

	return $seen ne 'SELECT 0' && !grep { _must($self->{watcher}, $sql) ne $seen } 1 .. 2;
}

# Runs a pair, and ends the holder with $end when the second session waits or has finished.
# Returns { held, waits, meeting, end, rows }, or only { held } if a statement of the holder fails.
sub run
{
	my ($self, $pair, $end) = @_;
	my ($holder, $other, $loader) = @{ $self->{sessions} }{ @{ $pair->{nodes} } };
	my @tables = ($shapes{ $pair->{shape} }{has_child} ? 'child' : (), 't');
	my %outcome = (waits => 0);
	my @results;

	_must($_, qq{SET search_path = "$pair->{shape}"}) for values %{ $self->{sessions} };
	_must($loader, _literal(join(';', (map { "DELETE FROM $_" } @tables),
				'INSERT INTO t (id, u) VALUES ($1 + 1, $1 + 1), ($1 + 2, $1 + 2)',
				@tables > 1 ? 'INSERT INTO child (id, parent) VALUES ($1 + 1, $1 + 1)' : ()), $pair));
	_must($holder, 'BEGIN');
	$outcome{held} = join '; ', map { _run($holder, $_, $pair) } @{ $pair->{held} };
	if ($outcome{held} =~ /ERROR/)
	{
		_must($holder, 'ROLLBACK');
		return { held => $outcome{held} };
	}
	for my $sql (@{ $pair->{meeting} })
	{
		my $result;

		_send($other, $sql, $pair);
		while (!defined($result = _poll($other)))
		{
			@outcome{qw(waits end)} = (1, _run($holder, $end))
			  if !$outcome{waits} && $self->_is_blocked($other, $holder);
		}
		push @results, $result;
	}
	$outcome{meeting} = join '; ', @results;
	$outcome{end} //= _run($holder, $end);
	$outcome{rows} = join '; ', map { _must($loader, "TABLE $_") } @tables;
	return \%outcome;
}

1;
