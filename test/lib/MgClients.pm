# MgClients - runs scripted clients concurrently, through libpq in this process.  Nothing is retried.

package MgClients;

use strict;
use warnings;

use Carp;
use List::Util qw(max min);
use MgLibpq;
use Time::HiRes qw(time);

my ($copy_in, $fatal_error) = (4, 7);

sub _send
{
	my ($client) = @_;
	my ($to, $step) = @$client{qw(connection step)};
	my ($sql, $values) = @$step{qw(sql values)};

	return PQsendQuery($to, $sql) if !@$values;
	return PQsendQuery($to, $sql =~ s/\$(\d+)/'$values->[ $1 - 1 ]'/gr) if $client->{protocol} eq 'simple';
	return PQsendQueryParams($to, $sql, scalar @$values, undef, [@$values], undef, undef, 0)
	  if $client->{protocol} eq 'extended';
	return PQsendQueryPrepared($to, $client->{names}{$sql}, scalar @$values, [@$values], undef, undef, 0)
	  if $client->{names}{$sql};
	unshift @{ $client->{steps} }, $step;
	$client->{names}{$sql} = 's' . ++$client->{prepared};
	return PQsendPrepare($to, $client->{names}{$sql}, $sql, 0, undef);
}

# Returns false if the client has finished.
sub _next_step
{
	my ($client) = @_;

	if (!@{ $client->{steps} })
	{
		my $transaction = $client->{transactions}[ $client->{next}++ ] or return 0;
		@$client{qw(kind steps)} = ($transaction->{kind}, [ @{ $transaction->{steps} } ]);
	}
	$client->{step} = shift @{ $client->{steps} };
	$client->{since} = time;
	$client->{step}{pause} or _send($client) or croak PQerrorMessage($client->{connection});
	return 1;
}

sub _step_is_done
{
	my ($client, $errors) = @_;
	my ($from, $step) = @$client{qw(connection step)};

	return time >= $client->{since} + $step->{pause} if $step->{pause};
	PQconsumeInput($from) or croak "$step->{sql}: " . PQerrorMessage($from);
	while (!PQisBusy($from))
	{
		my $result = PQgetResult($from) // return 1;
		if (PQresultStatus($result) == $copy_in)
		{
			PQputCopyData($from, $step->{data}, length $step->{data});
			PQputCopyEnd($from, undef);
		}
		elsif (PQresultStatus($result) == $fatal_error)
		{
			push @$errors, {
				kind     => $client->{kind},
				sqlstate => PQresultErrorField($result, ord 'C') // '08006',
				text     => _describe($client) . PQresultErrorMessage($result) };
			delete $client->{names}{ $step->{sql} };
			$client->{steps} = [ { sql => 'ROLLBACK', values => [] } ];
		}
		PQclear($result);
	}
	return 0;
}

sub _describe
{
	my ($client) = @_;
	return "node $client->{node}, $client->{protocol}, $client->{kind}: " . ($client->{step}{sql} // 'pause') . "\n";
}

# A client is { node, conninfo, protocol, transactions }, where the protocol is "simple", "extended"
# or "prepared".  A transaction is { kind, steps }.  A step is { sql, values, data for COPY } or
# { pause in seconds }.  An error ends its transaction.
#
# Returns the errors as { kind, sqlstate, text }.  If a statement takes longer than $timeout
# seconds, dies with the running statements and the text from $on_timeout.
sub run
{
	my ($timeout, $on_timeout, @scripts) = @_;
	my @all = map { +{ %$_, connection => PQconnectdb($_->{conninfo}), steps => [], next => 0 } } @scripts;
	my @active = grep { _next_step($_) } @all;
	my @errors;

	while (@active)
	{
		my $readable = '';
		my $wake = min map { $_->{since} + ($_->{step}{pause} // $timeout) } @active;

		vec($readable, PQsocket($_->{connection}), 1) = 1 for grep { !$_->{step}{pause} } @active;
		select $readable, undef, undef, max(0, $wake - time);
		@active = grep { !_step_is_done($_, \@errors) || _next_step($_) } @active;
		croak "no answer within $timeout s:\n", (map { _describe($_) } @active), $on_timeout->()
		  if grep { time > $_->{since} + $timeout } @active;
	}
	PQfinish($_->{connection}) for @all;
	return @errors;
}

1;
