# MgClients - runs scripted clients concurrently, through libpq in this process.  Nothing is retried.

package MgClients;

use strict;
use warnings;

use Carp;
use List::Util qw(max min);
use MgLibpq;
use Time::HiRes qw(time);

my ($copy_in, $fatal_error, $pipeline_sync) = (4, 7, 10);    # ExecStatusType
my $in_failed_transaction = 3;                               # PGTransactionStatusType

# ---- sending ----

sub _statements
{
	my ($step) = @_;
	return @{ $step->{pipeline} // [$step] };
}

sub _needs_prepare
{
	my ($client, $statement) = @_;
	return $client->{protocol} eq 'named' && @{ $statement->{values} } && !$client->{names}{ $statement->{sql} };
}

sub _prepare
{
	my ($client, $sql) = @_;

	$client->{names}{$sql} = 's' . ++$client->{prepared};
	return PQsendPrepare($client->{connection}, $client->{names}{$sql}, $sql, 0, undef);
}

sub _execute
{
	my ($client, $statement) = @_;
	my ($to, $sql, @values) = ($client->{connection}, $statement->{sql}, @{ $statement->{values} });
	my $name = $client->{names}{$sql};

	return PQsendQueryPrepared($to, $name, scalar @values, \@values, undef, undef, 0) if $name;
	return PQsendQueryParams($to, $sql, scalar @values, undef, \@values, undef, undef, 0);
}

sub _send_pipeline
{
	my ($client, $statements) = @_;

	$client->{in_pipeline} = PQenterPipelineMode($client->{connection}) or return 0;
	for my $statement (@$statements)
	{
		return 0 if _needs_prepare($client, $statement) && !_prepare($client, $statement->{sql});
		return 0 if !_execute($client, $statement);
	}
	return PQpipelineSync($client->{connection});
}

sub _send
{
	my ($client) = @_;
	my ($to, $step) = @$client{qw(connection step)};
	my ($sql, $values) = @$step{qw(sql values)};

	return _send_pipeline($client, $step->{pipeline}) if $step->{pipeline};
	return PQsendQuery($to, $sql) if !@$values;
	return PQsendQuery($to, $sql =~ s/\$(\d+)/'$values->[ $1 - 1 ]'/gr) if $client->{protocol} eq 'literal';
	return _execute($client, $step) if !_needs_prepare($client, $step);
	unshift @{ $client->{steps} }, $step;
	return _prepare($client, $sql);
}

# Replaces the steps that cannot follow an error.
sub _recover
{
	my ($client) = @_;
	my ($step, $steps) = @$client{qw(step steps)};

	delete $client->{names}{ $_->{sql} } for _statements($step);
	shift @$steps if @$steps && $steps->[0] == $step;    # it could not be prepared
	@$steps = () if !$step->{on_error};
	unshift @$steps, { sql => $step->{on_error} // 'ROLLBACK', values => [] }
	  if PQtransactionStatus($client->{connection}) == $in_failed_transaction;
	return;
}

# Returns false if the client has finished.
sub _next_step
{
	my ($client) = @_;

	_recover($client) if delete $client->{failed};
	if (!@{ $client->{steps} })
	{
		my $transaction = $client->{transactions}[ $client->{next}++ ] or return 0;
		@$client{qw(kind steps)} = ($transaction->{kind}, [ @{ $transaction->{steps} } ]);
	}
	my $step = $client->{step} = shift @{ $client->{steps} };
	$client->{wakes_at} = $step->{pause} && time + $step->{pause};
	$step->{pause} or _send($client) or croak _describe($client) . PQerrorMessage($client->{connection});
	return 1;
}

# ---- receiving ----

sub _describe
{
	my ($client) = @_;
	my $sql = join '; ', map { $_->{sql} // 'pause' } _statements($client->{step});

	return "node $client->{node}, $client->{form}, $client->{protocol}: " . substr($sql, 0, 300) . "\n";
}

sub _note_message
{
	my ($client, $result) = @_;
	my $key = join ' ', $client->{step}{kind} // $client->{kind},
	  PQresultErrorField($result, ord 'V') // 'FATAL', PQresultErrorField($result, ord 'C') // '08006';

	$client->{messages}{$key} //= _describe($client) . PQresultErrorMessage($result);
	return;
}

# The rows that an INSERT returns are left out, because sequences have other gaps in a cluster.
sub _note_answer
{
	my ($client, $result) = @_;
	my $answer = PQresultErrorField($result, ord 'C') // PQcmdStatus($result);

	for my $row ($answer =~ /^INSERT/ ? () : 0 .. PQntuples($result) - 1)
	{
		$answer .= ' ' . join '|', map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1;
	}
	push @{ $client->{answers} }, "$client->{form}, " . ($client->{step}{kind} // $client->{kind}) . ": $answer";
	return;
}

sub _take_result
{
	my ($client, $result) = @_;
	my ($from, $status) = ($client->{connection}, PQresultStatus($result));

	if ($status == $copy_in)
	{
		PQputCopyData($from, $client->{step}{data}, length $client->{step}{data});
		PQputCopyEnd($from, undef);
	}
	elsif ($status == $pipeline_sync)
	{
		PQexitPipelineMode($from) or croak PQerrorMessage($from);
		$client->{in_pipeline} = 0;
	}
	elsif ($status == $fatal_error)
	{
		_note_message($client, $result);
		$client->{failed} = 1;
	}
	_note_answer($client, $result) if $client->{alone};
	return PQclear($result);
}

sub _step_is_done
{
	my ($client) = @_;
	my $from = $client->{connection};

	PQconsumeInput($from) or croak _describe($client), PQerrorMessage($from), values %{ $client->{messages} };
	while (!PQisBusy($from))
	{
		my $result = PQgetResult($from);

		return 1 if !$result && !$client->{in_pipeline};
		_take_result($client, $result) if $result;
	}
	return 0;
}

# ---- running ----

sub _connect
{
	my ($script) = @_;
	my $connection = PQconnectdb("$script->{conninfo} options=--client_min_messages=warning");
	my $client = { %$script, connection => $connection, socket => PQsocket($connection),
		steps => [], next => 0, messages => {}, answers => [] };

	$client->{receiver} = MgLibpq::closure(sub { my (undef, $result) = @_; _note_message($client, $result) });
	PQsetNoticeReceiver($connection, $client->{receiver}, undef);
	return $client;
}

# Waits for input or the end of a pause.  Returns the clients whose step has ended.
sub _wait
{
	my ($deadline, @clients) = @_;
	my $readable = '';

	vec($readable, $_->{socket}, 1) = !$_->{wakes_at} for @clients;
	select $readable, undef, undef, max(0, min(map { $_->{wakes_at} || $deadline } @clients) - time);
	return grep { $_->{wakes_at} ? time >= $_->{wakes_at} : vec($readable, $_->{socket}, 1) && _step_is_done($_) } @clients;
}

# A client is { node, conninfo, form, protocol, alone, transactions }, where the protocol is
# "literal", "unnamed" or "named".  A transaction is { kind, steps }.  A step is one of these:
#
#   { sql, values, kind, data for COPY, on_error }
#   { pipeline => [statements] }, which must fit in the socket's buffer
#   { pause in seconds }
#
# An error ends its transaction, unless the step has SQL in "on_error" that recovers from it.
#
# Returns the errors and warnings as { "kind severity SQLSTATE" => text }, and a list of all answers
# to the clients that are marked "alone".  If no step ends for $timeout seconds, dies with the running
# statements and the text from $on_timeout.
sub run
{
	my ($timeout, $on_timeout, @scripts) = @_;
	my @all = map { _connect($_) } @scripts;
	my @active = grep { _next_step($_) } @all;
	my $deadline = time + $timeout;

	while (@active)
	{
		for my $client (_wait($deadline, @active))
		{
			@active = grep { $_ != $client } @active if !_next_step($client);
			$deadline = time + $timeout;
		}
		croak "no answer within $timeout s:\n", (map { _describe($_) } @active), $on_timeout->() if time > $deadline;
	}
	for my $client (@all)
	{
		PQfinish($client->{connection});
		delete $client->{receiver};    # it refers to the client
	}
	return ({ map { %{ $_->{messages} } } @all }, [ map { @{ $_->{answers} } } @all ]);
}

1;
