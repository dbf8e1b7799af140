# MgForms - turns a transaction of MgWorkload into steps for MgClients, in each form that programs use.
#
# A transaction is { parts, end, bare }.  A part is a list of statements that releases each savepoint
# that it defines.  "end" is the SQL that ends the transaction.  With "bare", that is a plain COMMIT,
# and the form omits BEGIN and COMMIT if it can.

package MgForms;

use strict;
use warnings;

use List::Util qw(any);

my $pipeline_max = 100;    # statements before a Sync

sub _commands { my @texts = @_; return map { +{ sql => $_, values => [] } } @texts; }
sub _statements { my ($transaction) = @_; return map { @$_ } @{ $transaction->{parts} }; }
sub _controls_savepoint { my ($statement) = @_; return $statement->{sql} =~ /^(?:SAVEPOINT|RELEASE|ROLLBACK TO) /; }

# Neither a pipeline nor PL/pgSQL allows COPY FROM STDIN.
sub _without_copy { my @statements = @_; return map { $_->{as_insert} // $_ } @statements; }

# Adds BEGIN and the end.  A few pauses let other clients meet the transaction's locks.
sub _enclose
{
	my ($transaction, @steps) = @_;

	return @steps if $transaction->{bare} && @steps == 1;
	return (_commands('BEGIN'),
		(map { ($_, rand(@steps + 2) < 1 ? { pause => (1 + rand 7) / 1000 } : ()) } @steps),
		_commands(@{ $transaction->{end} }));
}

sub _one_by_one
{
	my ($transaction) = @_;
	return _enclose($transaction, _statements($transaction));
}

# The statements before a Sync are one transaction even without BEGIN, but savepoints need it.
sub _pipelined
{
	my ($transaction) = @_;
	my @statements = _without_copy(_statements($transaction));
	my ($end, @second_phase) = _commands(@{ $transaction->{end} });
	my @steps;

	@statements = (_commands('BEGIN'), @statements, $end)
	  if !$transaction->{bare} || @statements > $pipeline_max || any { _controls_savepoint($_) } @statements;
	push @steps, { pipeline => [ splice @statements, 0, $pipeline_max ] } while @statements;
	return (@steps, @second_phase);
}

sub _beside_cursor
{
	my ($transaction) = @_;
	my @statements = _statements($transaction);
	my $query = 'SELECT id, generate_series(1, 1000) FROM team WHERE id = 0';

	return (_commands('CLOSE ALL', "DECLARE held CURSOR WITH HOLD FOR $query"), @statements, _commands('FETCH held'))
	  if $transaction->{bare} && @statements == 1;
	return _enclose($transaction, _commands("DECLARE reader CURSOR FOR $query"),
		map { ($_, rand() < 0.05 ? _commands('FETCH reader') : ()) } @statements);
}

# Protects a statement as drivers do.  Sometimes it is rolled back and repeated.
sub _in_savepoint
{
	my ($statement) = @_;
	my $step = { %$statement, on_error => 'ROLLBACK TO driver' };

	return (_commands('SAVEPOINT driver'), rand() < 0.1 ? ($step, _commands($step->{on_error})) : (),
		$step, _commands('RELEASE driver'));
}

sub _with_savepoints
{
	my ($transaction) = @_;
	return _enclose($transaction, map { _controls_savepoint($_) ? $_ : _in_savepoint($_) } _statements($transaction));
}

# Translates a statement to PL/pgSQL.  Appends its values to @$values, which the code knows as "v".
sub _translate
{
	my ($statement, $values) = @_;
	my $sql = $statement->{sql};
	my @variables = map { 'v[' . push(@$values, $_) . ']' . (/^-?\d+$/ ? '::int' : '') } @{ $statement->{values} };

	return 'BEGIN' if $sql =~ /^SAVEPOINT /;
	return q{RAISE SQLSTATE 'U0001';} if $sql =~ /^ROLLBACK TO /;
	return q{EXCEPTION WHEN SQLSTATE 'U0001' THEN END;} if $sql =~ /^RELEASE /;
	$sql =~ s/\$(\d+)/$variables[ $1 - 1 ]/g;
	$sql =~ s/^SELECT /PERFORM /;
	return $sql =~ / RETURNING / ? "$sql INTO returned;" : "$sql;";
}

# Loops over the parts.  Those with the same code share a branch, and so reuse its plans.
sub _in_plpgsql
{
	my ($transaction) = @_;
	my (%number_of, @branches, @calls);

	for my $part (@{ $transaction->{parts} })
	{
		my @values = (0);
		my $code = join ' ', map { _translate($_, \@values) } _without_copy(@$part);

		$values[0] = $number_of{$code} //= push @branches, $code;
		push @calls, join ' ', @values;
	}
	my $cases = join "\n", map { "WHEN $number_of{$_} THEN $_" } @branches;
	my $list = join ',', @calls;
	return _enclose($transaction, _commands(<<~"SQL"));
	DO \$\$ DECLARE part text; v text[]; returned record; BEGIN
	FOREACH part IN ARRAY '{$list}'::text[] LOOP
		v := string_to_array(part, ' ');
		CASE v[1]::int $cases END CASE;
	END LOOP; END \$\$
	SQL
}

# Form => the function that makes its steps, and the protocols that it can use
our %forms = (
	literal    => { steps => \&_one_by_one,      protocols => ['literal'] },
	unnamed    => { steps => \&_one_by_one,      protocols => ['unnamed'] },
	named      => { steps => \&_one_by_one,      protocols => ['named'] },
	pipelined  => { steps => \&_pipelined,       protocols => [qw(unnamed named)] },
	cursor     => { steps => \&_beside_cursor,   protocols => [qw(literal unnamed named)] },
	savepoints => { steps => \&_with_savepoints, protocols => [qw(literal unnamed named)] },
	plpgsql    => { steps => \&_in_plpgsql,      protocols => ['literal'] });

1;
