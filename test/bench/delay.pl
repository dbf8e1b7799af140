# test/bench/delay.pl - a TCP relay that adds a network delay, without privileges or netem.
#
# It forwards 127.0.0.2:PORT to 127.0.0.1:PORT.  It also connects from 127.0.0.2, because Galera
# derives a peer's address from the source of its connection, and would otherwise bypass the relay.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use List::Util qw(max);
use POSIX ();
use Socket qw(AF_UNIX IPPROTO_TCP PF_UNSPEC SOCK_STREAM TCP_NODELAY);
use Time::HiRes qw(time);

my $host       = '127.0.0.2';
my $read_bytes = 65_536;

# The state of the relay's process.  @queue holds [ time of arrival, receiver, bytes ].
my ($readable, %peer_of, @queue);

sub relay_accept
{
	my ($listener) = @_;
	my $from = $listener->accept or return;
	my $to = IO::Socket::INET->new(LocalAddr => $host, PeerAddr => '127.0.0.1:' . $listener->sockport)
	  or return;

	$_->setsockopt(IPPROTO_TCP, TCP_NODELAY, 1) for $from, $to;
	@peer_of{ $from, $to } = ($to, $from);
	$readable->add($from, $to);
	return;
}

# Queues an empty string at the end of the stream.
sub relay_read
{
	my ($socket) = @_;
	my $bytes = '';

	sysread $socket, $bytes, $read_bytes;
	push @queue, [ time(), $peer_of{$socket}, $bytes ];
	return if length $bytes;
	$readable->remove($socket);
	delete $peer_of{$socket};
	return;
}

# Each line from $control sets the delay in seconds.  Returns when $control is closed.
sub relay_serve
{
	my ($control, @listeners) = @_;
	my $delay = 0;

	$readable = IO::Select->new($control, @listeners);
	while (defined $delay)
	{
		while (@queue && $queue[0][0] + $delay <= time())
		{
			my (undef, $socket, $bytes) = @{ shift @queue };
			length $bytes ? syswrite $socket, $bytes : shutdown $socket, 1;
		}
		for my $socket ($readable->can_read(@queue ? max(0, $queue[0][0] + $delay - time()) : undef))
		{
			if    ($socket == $control) { $delay = <$control>; syswrite $control, "\n" }
			elsif ($peer_of{$socket})   { relay_read($socket) }
			else                        { relay_accept($socket) }
		}
	}
	return;
}

# Returns the addresses of a cluster's nodes: "ports" to listen on, and the "host" at which others
# reach them.  With $has_sites, that is a relay, which ends with the benchmark.
sub make_network
{
	my ($size, $has_sites) = @_;
	my @ports = map { free_port() } 1 .. $size;

	return { host => '127.0.0.1', ports => \@ports } if !$has_sites;
	my @listeners = map {
		IO::Socket::INET->new(LocalAddr => "$host:$_", Listen => 16, ReuseAddr => 1) // die "$host:$_: $!"
	} @ports;
	my ($control, $inner) = IO::Socket->socketpair(AF_UNIX, SOCK_STREAM, PF_UNSPEC);

	if ((fork // die "fork: $!") == 0)
	{
		local @SIG{qw(PIPE INT TERM __DIE__)} = qw(IGNORE DEFAULT DEFAULT DEFAULT);
		close $control;
		relay_serve($inner, @listeners);
		POSIX::_exit(0);
	}
	return { host => $host, ports => \@ports, relay => $control };
}

sub set_round_trip
{
	my ($network, $ms) = @_;

	syswrite $network->{relay}, $ms / 2000 . "\n";
	sysread $network->{relay}, my $confirmation, 1 or die "the relay has ended\n";
	return;
}

1;
