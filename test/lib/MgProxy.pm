# MgProxy - a TCP proxy on loopback in front of each node's replication port.
#
# The proxy is a child process.  It takes one command per line from a socket pair, and confirms
# each.  Nodes are numbered from 1.

package MgProxy;

use strict;
use warnings;

use Carp;
use IO::Select;
use IO::Socket::INET;
use List::Util qw(max);
use MgLogs;
use POSIX ();
use Socket qw(:DEFAULT IPPROTO_TCP TCP_NODELAY);
use Time::HiRes qw(time);

# MgProxy->new(@addresses): the proxy's port i leads to the i-th address.
sub new
{
	my ($class, @targets) = @_;
	my @listeners =
	  map { IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 64) // croak "listen: $!" }
	  @targets;
	my ($control, $inner) = IO::Socket->socketpair(AF_UNIX, SOCK_STREAM, PF_UNSPEC);
	my $pid = fork // croak "fork: $!";

	if ($pid == 0)
	{
		close $control;
		local $SIG{PIPE} = 'IGNORE';
		POSIX::_exit(eval { _serve($inner, \@listeners, \@targets); 1 } ? 0 : 1);
	}
	return bless { control => $control, ports => [ map { $_->sockport } @listeners ] },
	  $class;
}

sub address
{
	my ($self, $i) = @_;
	return "127.0.0.1:$self->{ports}[$i - 1]";
}

sub _command
{
	my ($self, $line) = @_;
	syswrite $self->{control}, "$line\n";
	sysread $self->{control}, my $confirmation, 1 or croak 'the proxy has ended';
	return;
}

# The present connections stay open, but carry nothing any more.
sub swallow
{
	my ($self) = @_;
	MgLogs::expect_outage();
	return $self->_command('swallow');
}

sub close_all
{
	my ($self) = @_;
	MgLogs::expect_outage();
	return $self->_command('close');
}

# From now on, new connections to port i lead to the i-th of these nodes.
sub route
{
	my ($self, @nodes) = @_;
	return $self->_command("route @nodes");
}

# From now on, bytes take this many seconds longer in each direction.
sub delay
{
	my ($self, $seconds) = @_;
	return $self->_command("delay $seconds");
}

sub _close
{
	my ($state, $socket) = @_;
	my $other = delete $state->{other}{$socket};

	delete $state->{other}{$other} if $other;
	for my $end ($socket, $other // ())
	{
		$state->{select}->remove($end);
		close $end;
	}
	return;
}

sub _obey
{
	my ($state, $command, @arguments) = @_;

	$state->{delay} = $arguments[0] if $command eq 'delay';
	$state->{route} = \@arguments if $command eq 'route';
	$state->{other} = {} if $command eq 'swallow';
	if ($command eq 'close')
	{
		my @ends = values %{ $state->{other} };
		$_->opened and _close($state, $_) for @ends;
	}
	return;
}

sub _accept
{
	my ($state, $listener, $target) = @_;
	my $client = $listener->accept or return;
	my $server = IO::Socket::INET->new($target) or return;

	$_->setsockopt(IPPROTO_TCP, TCP_NODELAY, 1) for $client, $server;
	$state->{other}{$client} = $server;
	$state->{other}{$server} = $client;
	$state->{select}->add($client, $server);
	return;
}

sub _forward
{
	my ($state, $socket) = @_;
	my $other = $state->{other}{$socket};

	return _close($state, $socket) unless sysread $socket, my $bytes, 65_536;
	push @{ $state->{queue} }, [ time + $state->{delay}, $other, $bytes ] if $other;
	return;
}

# Sends the bytes that are due.  Returns the seconds until the next ones are, if there are any.
sub _deliver
{
	my ($queue) = @_;

	while (@$queue && $queue->[0][0] <= time)
	{
		my (undef, $socket, $bytes) = @{ shift @$queue };
		print {$socket} $bytes if $socket->opened;
	}
	return @$queue ? max(0, $queue->[0][0] - time) : ();
}

# Ends when the test closes its end of the socket pair.
sub _serve
{
	my ($control, $listeners, $targets) = @_;
	my %index = map { $listeners->[$_] => $_ } 0 .. $#$listeners;
	my $state = {
		select => IO::Select->new($control, @$listeners),
		route => [ 1 .. @$targets ],
		other => {},
		delay => 0,
		queue => [],
	};

	while (1)
	{
		for my $socket ($state->{select}->can_read(_deliver($state->{queue})))
		{
			next unless $socket->opened;
			if ($socket == $control)
			{
				sysread $control, my $line, 1024 or return;
				_obey($state, split ' ', $line);
				syswrite $control, "\n";
			}
			elsif (defined(my $i = $index{$socket}))
			{
				_accept($state, $socket, $targets->[ $state->{route}[$i] - 1 ]);
			}
			else
			{
				_forward($state, $socket);
			}
		}
	}
	return;
}

1;
