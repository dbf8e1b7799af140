# MgPairs::Runner - runs pairs of transactions on a cluster of three nodes, or on one server.
#
# An outcome is a hash:
#
#   held, meeting, later, end   the results of these statements, separated by "; "
#   waits                       the position of the statement of "meeting" that waited, or 0
#   rows                        the results of the shape's "contents" afterwards

package MgPairs::Runner;

use strict;
use warnings;

use Carp;
use List::Util qw(any);
use MgCluster;
use MgLibpq;
use Time::HiRes qw(time);

my ($copy_in, $fatal_error) = (4, 7);

# Both systems must read the rows in the same order.  Autovacuum would change the plans, on each server
# at another time.
our $conf = join '', map { "$_\n" } 'enable_seqscan = off', 'enable_bitmapscan = off', 'jit = off',
  'deadlock_timeout = 200ms', 'autovacuum = off';

# Each table lock mode => the positions, in this list, of the modes that it conflicts with.
my @table_modes = map { "${_}Lock" } qw(AccessShare RowShare RowExclusive ShareUpdateExclusive
  Share ShareRowExclusive Exclusive AccessExclusive);
my %conflicts;
@conflicts{@table_modes} = map { [ @table_modes[@$_] ] }
  [7], [ 6, 7 ], [ 4 .. 7 ], [ 3 .. 7 ], [ 2, 3, 5 .. 7 ], [ 2 .. 7 ], [ 1 .. 7 ], [ 0 .. 7 ];

# Creates the role "app", which runs the pairs, and connects.
sub new
{
	my ($class, $c) = @_;
	my $self = bless { servers => $c, is_cluster => $c->size > 1 }, $class;

	$self->_prepare('CREATE ROLE app LOGIN CREATEROLE; GRANT CREATE ON DATABASE postgres TO app;
		CREATE EXTENSION btree_gist');
	for my $i (1 .. 3)
	{
		my $conninfo = $c->node($self->{is_cluster} ? $i : 1)->connstr('postgres')
		  . ' options=-cclient_min_messages=error';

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

# ---- statements ----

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

# ---- waits ----

# Returns true if a lock on a whole table blocks a request for that table or for one of its rows.
sub _table_lock_blocks
{
	my ($held, $wanted) = @_;
	return !$conflicts{$held} || any { $_ eq $held } @{ $conflicts{$wanted} // $conflicts{RowShareLock} };
}

# Returns the waiter's requests in the cluster for something that the holder has locked.
sub _requests
{
	my ($self, $waiter, $holder) = @_;
	my (undef, undef, @rows) = split / /, _must($self->{watcher},
		"WITH l AS (SELECT pid, granted, relation, key, replace(mode, ' ', '') AS mode
					FROM mgrepl.locks)
		 SELECT h.key, h.mode, w.mode, w.key, w.relation FROM l w JOIN l h
		   ON w.key = h.key OR (h.key IS NULL AND w.relation IS NOT DISTINCT FROM h.relation)
		 WHERE w.pid = $waiter AND NOT w.granted AND h.pid = $holder");

	return join ' ', grep {
		my ($key, $held, $wanted) = split /,/;
		$key ne '' || _table_lock_blocks($held, $wanted);
	} @rows;
}

# Returns true if the session waits for the holder.  A request in the cluster can also wait for an
# answer of another node.  For each query of mgrepl.locks, the leader awaits a later answer of every
# node.  So the same request is blocked if it outlasts three queries, however slow the nodes are.
sub _is_blocked
{
	my ($self, @sessions) = @_;
	my ($waiter, $holder) = map { PQbackendPID($_->{connection}) } @sessions;

	return _must($self->{watcher}, "SELECT WHERE $holder = ANY (pg_blocking_pids($waiter))") ne
	  'SELECT 0'
	  if !$self->{is_cluster};
	my $seen = $self->_requests($waiter, $holder);

	return $seen ne '' && !any { $self->_requests($waiter, $holder) ne $seen } 1 .. 2;
}

# ---- pairs ----

# Runs SQL as a superuser, once.
sub _prepare
{
	my ($self, $sql) = @_;

	return if $self->{has_run}{$sql}++;
	$self->{servers}->sql(1, $sql);
	$self->{servers}->settle if $self->{is_cluster};
	return;
}

# Creates the schema unless it exists, and loads the rows.  Returns the sessions of the holder, the
# second transaction and the set-up.
sub _set_up
{
	my ($self, $pair) = @_;
	my @sessions = @{ $self->{sessions} }{ @{ $pair->{nodes} } };
	my ($shape, $loader) = ($pair->{shape}, $sessions[2]);
	my $schema = $pair->{alters_schema} ? 'scratch' : qq{"$shape->{name}"};
	my @settings = ('search_path = ' . ($shape->{search_path} // $schema), @{ $pair->{settings} });

	$self->_prepare($pair->{prerequisite}) if $pair->{prerequisite};
	_must($_, join ';', 'RESET ALL', map { "SET $_" } @settings) for values %{ $self->{sessions} };
	_must($loader, "DROP SCHEMA IF EXISTS $schema CASCADE; CREATE SCHEMA $schema; $shape->{sql}")
	  if $pair->{alters_schema} || !$self->{has_schema}{$schema}++;
	_must($loader, _literal(join(';', @{ $shape->{load} }), $pair)) if @{ $shape->{load} };

	# Maintenance can reorder a node's indexes, which decides the second session's first conflict.
	my ($node, @maintenance) = @{ $pair->{maintenance} // [] };
	if (@maintenance && ($self->{is_cluster} || $node == $pair->{nodes}[1]))
	{
		_must($self->{sessions}{$node}, $_)
		  for 'SET mgrepl.maintenance = local', 'TABLE t', @maintenance;
	}
	return @sessions;
}

sub _run_all
{
	my ($session, $statements, $pair) = @_;
	return join '; ', map { _run($session, $_, $pair) } @$statements;
}

sub _contents
{
	my ($loader, $pair) = @_;
	return _run_all($loader, $pair->{shape}{contents}, $pair);
}

# Runs a pair.  When the second session waits or has finished, the holder runs its later statements
# and $end.  If one of its first statements fails, the outcome has only "held".
sub run
{
	my ($self, $pair, $end) = @_;
	my ($holder, $other, $loader) = $self->_set_up($pair);
	my %outcome = (waits => 0);
	my @results;
	my $finish = sub {
		$outcome{later} = _run_all($holder, $pair->{later}, $pair) if $pair->{later};
		$outcome{end} = _run($holder, $end);
	};

	_must($holder, $pair->{begin});
	$outcome{held} = _run_all($holder, $pair->{held}, $pair);
	if ($outcome{held} =~ /ERROR/)
	{
		_must($holder, 'ROLLBACK');
		return { held => $outcome{held} };
	}
	for my $sql (@{ $pair->{meeting} })
	{
		my $patience = time + MgCluster::limit_s(20);
		my $result;

		_send($other, $sql, $pair);
		while (!defined($result = _poll($other)))
		{
			my $is_hidden = time > $patience;

			next if $outcome{waits} || !($is_hidden || $self->_is_blocked($other, $holder));
			$outcome{waits} = $is_hidden ? 'outside mgrepl.locks' : @results + 1;
			$finish->();
		}
		push @results, $result;
	}
	$outcome{meeting} = join '; ', @results;
	$finish->() if !$outcome{waits};
	$outcome{rows} = _contents($loader, $pair);
	return \%outcome;
}

# Runs the named transactions, "holder" and "second", one after the other.
sub _run_serially
{
	my ($self, $pair, $end, @order) = @_;
	my ($holder, $other, $loader) = $self->_set_up($pair);
	my %outcome;

	for my $name (@order)
	{
		if ($name eq 'second')
		{
			$outcome{meeting} = _run_all($other, $pair->{meeting}, $pair);
			next;
		}
		_must($holder, $pair->{begin});
		$outcome{$_} = _run_all($holder, $pair->{$_}, $pair) for grep { $pair->{$_} } qw(held later);
		$outcome{end} = _run($holder, $end);
	}
	$outcome{rows} = _contents($loader, $pair);
	return \%outcome;
}

# Returns a function that runs a variant of the pair, and remembers its outcome.  The variants are:
#
#   ROLLBACK        the holder rolls back
#   held only       the holder omits its later statements
#   patient         the second session omits NOWAIT and SKIP LOCKED
#   shared          FOR SHARE replaces FOR KEY SHARE
#   unmaintained    no maintenance precedes the pair
#   first SQL       the holder starts with this statement
#   holder second   these transactions run serially; any order and subset is valid
sub variants
{
	my ($self, $pair, $end) = @_;
	my @patient = map { s/ (?:NOWAIT|SKIP LOCKED)//r } @{ $pair->{meeting} };
	my %shared  = map { $_ => [ map { s/FOR KEY SHARE/FOR SHARE/gr } @{ $pair->{$_} } ] }
	  grep { $pair->{$_} } qw(held meeting later);
	my %outcomes;

	return sub {
		my ($name) = @_;
		my ($first) = $name =~ /^first (.*)/;

		return $outcomes{$name} //=
			$name eq 'ROLLBACK'  ? $self->run($pair, 'ROLLBACK')
		  : $name eq 'held only' ? $self->run({ %$pair, later   => undef },     $end)
		  : $name eq 'patient'   ? $self->run({ %$pair, meeting => \@patient }, $end)
		  : $name eq 'shared'    ? $self->run({ %$pair, %shared }, $end)
		  : $name eq 'unmaintained' ? $self->run({ %$pair, maintenance => undef }, $end)
		  : $first               ? $self->run({ %$pair, begin   => "$pair->{begin}; $first" }, $end)
		  :                        $self->_run_serially($pair, $end, split / /, $name);
	};
}

# Returns the given parts of an outcome, or else all of them, as one line.
sub text_of
{
	my ($outcome, @parts) = @_;

	@parts = qw(held waits meeting later end rows) if !@parts;
	return join ' | ', map { "$_: $outcome->{$_}" } grep { defined $outcome->{$_} } @parts;
}

1;
