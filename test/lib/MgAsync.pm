# MgAsync - a connection that runs a list of statements while the caller drives other connections.
#
# A connection makes progress only in poll().  The first error ends its list.

package MgAsync;

use strict;
use warnings;

use Carp;
use MgLibpq;
use Time::HiRes qw(time);

my ($copy_in, $fatal_error) = (4, 7);
my $ignore_notice = MgLibpq::closure(sub { return });

# Connects to node $i of an MgCluster, in that object's database.
sub new
{
	my ($class, $c, $i) = @_;
	my $connection = PQconnectdb($c->node($i)->connstr($c->{database}));
	my $self = bless { connection => $connection, node => $i, pid => PQbackendPID($connection) }, $class;

	croak "node $i: " . PQerrorMessage($connection) if !$self->{pid};
	PQsetNoticeReceiver($connection, $ignore_notice, undef);
	return $self;
}

sub DESTROY
{
	my ($self) = @_;
	PQfinish($self->{connection}) if ${^GLOBAL_PHASE} ne 'DESTRUCT';
	return;
}

sub node    { my ($self) = @_; return $self->{node}; }
sub pid     { my ($self) = @_; return $self->{pid}; }
sub is_busy { my ($self) = @_; return $self->{is_busy}; }
sub is_lost { my ($self) = @_; return PQsocket($self->{connection}) < 0; }

# The statement that was sent last, and its SQLSTATE and message if it has failed.
sub statement { my ($self) = @_; return $self->{statement}; }
sub error     { my ($self) = @_; return $self->{error}; }

# The duration of the last list that has ended.
sub seconds { my ($self) = @_; return $self->{seconds}; }

# Starts a list.  The data of COPY FROM STDIN follows the statement's first line.
sub start
{
	my ($self, @statements) = @_;

	croak "still running: $self->{statement}" if $self->{is_busy};
	@$self{qw(remaining error is_busy started)} = (\@statements, undef, 1, time);
	$self->_send_next;
	return $self;
}

sub _send_next
{
	my ($self) = @_;

	if (!$self->{error} && defined(my $sql = shift @{ $self->{remaining} }))
	{
		@$self{qw(statement data)} = $sql =~ /^COPY/ ? split(/\n/, $sql, 2) : $sql;
		return if PQsendQuery($self->{connection}, $self->{statement});
		$self->{error} = '08006 ' . PQerrorMessage($self->{connection});
	}
	@$self{qw(is_busy seconds)} = (0, time - $self->{started});
	return;
}

sub _receive
{
	my ($self) = @_;
	my $connection = $self->{connection};

	PQconsumeInput($connection);
	while (!PQisBusy($connection))
	{
		my $result = PQgetResult($connection) // return $self->_send_next;

		if (PQresultStatus($result) == $copy_in)
		{
			PQputCopyData($connection, $self->{data}, length $self->{data});
			PQputCopyEnd($connection, undef);
		}
		$self->{error} //= (PQresultErrorField($result, ord 'C') // '08006') . ' ' . PQresultErrorMessage($result) =~ s/\s+/ /gr
		  if PQresultStatus($result) == $fatal_error;
		PQclear($result);
	}
	return;
}

# Waits up to $seconds for an answer to any of these connections.  Returns those that are still busy.
sub poll
{
	my ($seconds, @sessions) = @_;
	my @busy = grep { $_->is_busy } @sessions;
	my $readable = '';

	vec($readable, PQsocket($_->{connection}), 1) = 1 for @busy;
	select $readable, undef, undef, $seconds;
	$_->_receive for grep { vec $readable, PQsocket($_->{connection}), 1 } @busy;
	return grep { $_->is_busy } @busy;
}

# Waits up to $seconds until all have ended.  Returns those that have not.
sub finish
{
	my ($seconds, @sessions) = @_;
	my $end  = time + $seconds;
	my @busy = grep { $_->is_busy } @sessions;

	@busy = poll(0.1, @busy) while @busy && time < $end;
	return @busy;
}

1;
