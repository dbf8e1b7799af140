# MgBank - clients that repeat an operation on a cluster, and a record of each answer.
#
# Each client is a process with one connection.  After an error it connects to the next node.

package MgBank;

use strict;
use warnings;

use Carp;
use FFI::Platypus 2.00;
use MgCluster;
use POSIX ();
use PostgreSQL::Test::Utils;
use Time::HiRes qw(time);

my $libpq = FFI::Platypus->new(api => 2, lib => 'libpq.so.5');
$libpq->attach(@$_) for (
	[ PQconnectdb        => ['string'], 'opaque' ],
	[ PQexec             => [qw(opaque string)], 'opaque' ],
	[ PQerrorMessage     => ['opaque'], 'string' ],
	[ PQresultErrorField => [qw(opaque int)], 'string' ],
	[ PQntuples          => ['opaque'], 'int' ],
	[ PQgetvalue         => [qw(opaque int int)], 'string' ],
	[ PQclear            => ['opaque'], 'void' ],
	[ PQfinish           => ['opaque'], 'void' ]);

my %running;
END { kill 'KILL', keys %running if %running; }

sub new
{
	my ($class, $cluster) = @_;
	my $self = bless { cluster => $cluster, dir => PostgreSQL::Test::Utils::tempdir, offset => 0 },
	  $class;
	append_to_file("$self->{dir}/answers", '');
	return $self;
}

# Starts a client.  $next->($n) returns a label and the SQL of the n-th operation.  Its random
# numbers derive from the caller's.  $pause_s limits the rate.
sub start
{
	my ($self, $kind, $pause_s, $next) = @_;
	my $seed = int rand 2**31;
	my $node = $self->{clients}++;
	my $pid  = fork // croak "fork: $!";

	if ($pid == 0)
	{
		srand $seed;
		POSIX::_exit(eval { $self->_run($node, $kind, $pause_s, $next); 1 } ? 0 : 1);
	}
	$running{$pid} = 1;
	return;
}

sub _run
{
	my ($self, $node, $kind, $pause_s, $next) = @_;
	my ($cluster, $parent, $n, $connection) = ($self->{cluster}, getppid, 0);

	while (getppid == $parent && !-e "$self->{dir}/stop")
	{
		$connection //= PQconnectdb($cluster->node(1 + $node++ % $cluster->size)->connstr('postgres'));
		my ($label, $sql) = $next->(++$n);
		my $sent   = time;
		my $result = PQexec($connection, $sql);
		my ($error) = PQerrorMessage($connection) =~ /(.+)/;
		my @answer = defined $error
		  ? (PQresultErrorField($result, ord 'C') // '08006', $error)
		  : ('ok', PQntuples($result) ? PQgetvalue($result, 0, 0) : '');

		PQclear($result);
		append_to_file("$self->{dir}/answers",
			join("\t", $kind, $label, $sent, time - $sent, @answer) . "\n");
		if (defined $error)
		{
			PQfinish($connection);
			undef $connection;
		}
		MgCluster::think_time($pause_s + (defined $error ? 0.1 : 0));
	}
	return;
}

sub _read
{
	my ($self) = @_;
	for my $line (slurp_file("$self->{dir}/answers", $self->{offset}) =~ /(.*)\n/g)
	{
		my %answer;
		@answer{qw(kind label sent seconds state text)} = split /\t/, $line, 6;
		push @{ $self->{ $answer{state} eq 'ok' ? 'ok' : 'failed' }{ $answer{kind} } }, \%answer;
		$self->{offset} += 1 + length $line;
	}
	return $self;
}

# The answers so far, as { label, sent, seconds, state, text }.
sub succeeded { my ($self, $kind) = @_; return @{ $self->_read->{ok}{$kind} // [] }; }
sub failed    { my ($self, $kind) = @_; return @{ $self->_read->{failed}{$kind} // [] }; }

# Waits until so many operations that begin from now on have succeeded.
sub wait_more
{
	my ($self, $kind, $count) = @_;
	my $from = time;
	eval {
		MgCluster::wait_for("$count x $kind",
			sub { $count <= grep { $_->{sent} > $from } $self->succeeded($kind) });
	} or croak $@, $self->errors($kind);
	return;
}

# One line for each kind of error, with its frequency.
sub errors
{
	my ($self, @kinds) = @_;
	my %count;
	$count{ "$_->{kind}: $_->{state} " . $_->{text} =~ s/\d+/N/gr }++
	  for map { $self->failed($_) } @kinds;
	return join '', map { "$count{$_} x $_\n" } sort keys %count;
}

# Waits for the running operations.
sub stop
{
	my ($self) = @_;
	append_to_file("$self->{dir}/stop", '');
	for my $pid (keys %running)
	{
		MgCluster::wait_for("client $pid to end", sub { waitpid $pid, POSIX::WNOHANG });
		delete $running{$pid};
		croak "a client ended with status $?" if $?;
	}
	return;
}

1;
