# MgQuery - SQL through libpq in this process, with the answers of psql -At.
#
# Tests send some ten thousand scripts, and ask as often for a node's state.  To start
# psql costs more than most of them, and so does a new server process for a question.

package MgQuery;

use strict;
use warnings;

use Carp;
use FFI::Platypus 2.00;
use Time::HiRes qw(time);

my $libpq = FFI::Platypus->new(api => 2, lib => 'libpq.so.5');
$libpq->attach(@$_) for (
	[ PQconnectdb          => ['string'], 'opaque' ],
	[ PQstatus             => ['opaque'], 'int' ],
	[ PQerrorMessage       => ['opaque'], 'string' ],
	[ PQsetErrorVerbosity  => [qw(opaque int)], 'int' ],
	[ PQsetNoticeProcessor => [ 'opaque', '(opaque,string)->void', 'opaque' ], 'opaque' ],
	[ PQsendQuery          => [qw(opaque string)], 'int' ],
	[ PQsocket             => ['opaque'], 'int' ],
	[ PQisBusy             => ['opaque'], 'int' ],
	[ PQconsumeInput       => ['opaque'], 'int' ],
	[ PQgetResult          => ['opaque'], 'opaque' ],
	[ PQresultStatus       => ['opaque'], 'int' ],
	[ PQntuples            => ['opaque'], 'int' ],
	[ PQnfields            => ['opaque'], 'int' ],
	[ PQgetvalue           => [qw(opaque int int)], 'string' ],
	[ PQclear              => ['opaque'], 'void' ],
	[ PQfinish             => ['opaque'], 'void' ]);

use constant { CONNECTION_OK => 0, TUPLES_OK => 2, FATAL_ERROR => 7, VERBOSE => 2 };

my $messages;
my $on_notice = $libpq->closure(sub { $messages .= $_[1]; return });

# The statements of a script, as psql would send them.  None if it takes psql to tell:
# for its commands but \gexec, its variables, COPY, and what changes how a script is read.
sub _statements
{
	my ($script) = @_;
	my ($depth, $start, @statements) = (0, 0);

	return if $script =~ /\b(?:COPY|ATOMIC|LISTEN|standard_conforming_strings|client_encoding)\b/i;
	for ($script)
	{
		until (/\G\z/gc)
		{
			next if /\G(?:\s+|--.*|[eE]'(?:[^'\\]++|\\[\s\S])*+'(?!')|(?![eE]')\w[\w\$]*|'[^']*'|"[^"]*"|\$((?:[a-zA-Z_]\w*)?)\$[\s\S]*?\$\1\$|::)/gc;
			if (/\G\\gexec$/mgc)
			{
				push @statements, substr $_, $start, pos() - $start;
				$start = pos;
				next;
			}
			return if m{\G(?:[\\'"]|[eE]'|/\*|:[a-zA-Z'"]|\$\D)};
			/\G([\s\S])/gc;
			$depth += ($1 eq '(') - ($1 eq ')');
			next if $1 ne ';' || $depth > 0;
			push @statements, substr $_, $start, pos() - $start;
			$start = pos;
		}
	}
	return grep { $_ ne '' } map { s/\A(?:\s+|--.*)+|\s+\z//gr } @statements, substr $script, $start;
}

sub _connect
{
	my ($node, $timeout, $database, $options) = @_;
	my $connection = PQconnectdb($node->connstr($database) . ' connect_timeout=' . int($timeout) . " $options");

	PQsetErrorVerbosity($connection, VERBOSE);
	PQsetNoticeProcessor($connection, $on_notice, undef);
	return $connection;
}

# Stops at the first error.  Returns (0 or 1, the rows, the messages).
sub _run
{
	my ($connection, $timeout, @statements) = @_;
	my $end = time + $timeout;
	my ($out, $failed) = ('', PQstatus($connection) != CONNECTION_OK);

	$messages = '';
	while (defined(my $statement = shift @statements))
	{
		my $makes_statements = $statement =~ s/\\gexec\z//;

		last if $failed ||= !PQsendQuery($connection, $statement);
		while (1)
		{
			while (PQisBusy($connection))
			{
				croak "no answer within $timeout s: $statement" if time > $end;
				vec(my $readable = '', PQsocket($connection), 1) = 1;
				select $readable, undef, undef, 1;
				last if !PQconsumeInput($connection);
			}
			my $result = PQgetResult($connection) // last;
			$failed ||= PQresultStatus($result) == FATAL_ERROR;
			my @made;
			for my $row (PQresultStatus($result) == TUPLES_OK ? 0 .. PQntuples($result) - 1 : ())
			{
				my @values = map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1;
				if ($makes_statements) { push @made, @values }
				else                   { $out .= join('|', @values) . "\n" }
			}
			unshift @statements, @made;
			PQclear($result);
		}
	}
	$messages .= PQerrorMessage($connection) if $failed;
	chomp($out, $messages);
	return ($failed ? 1 : 0, $out, $messages);
}

# Returns when the server's process has ended, too: until then it has its locks, its temporary tables and its donation.
# PostgreSQL keeps the socket open for that long.
sub _disconnect
{
	my ($connection, $timeout) = @_;
	my $end = time + $timeout;
	my $socket;

	open $socket, '<&', PQsocket($connection) or croak "dup: $!" if PQstatus($connection) == CONNECTION_OK;
	PQfinish($connection);
	while ($socket)
	{
		croak "a session has not ended within $timeout s" if time > $end;
		vec(my $readable = '', fileno $socket, 1) = 1;
		last if select($readable, undef, undef, 1) > 0 && !sysread $socket, my $ignored, 8192;
	}
	return;
}

# A script in a session of its own.  Returns (0 if all has worked, the rows, the messages); dies after $timeout seconds.
sub script
{
	my ($node, $script, $timeout, $database) = @_;
	$database //= 'postgres';
	my @statements = _statements($script)
	  or return $node->psql($database, $script, timeout => $timeout, extra_params => [ '-v', 'VERBOSITY=verbose' ]);

	my $connection = _connect($node, $timeout, $database, '');
	my @answer = eval { _run($connection, $timeout, @statements) };
	if (!@answer)
	{
		PQfinish($connection);
		die $@;
	}
	_disconnect($connection, $timeout);
	return @answer;
}

# The sessions that ask() keeps, by process and port.  The logs know them by this name.
my %observers;
my %options_of;	# PGOPTIONS when it connected, by port
our $observer = 'observer';

# Ends that session, for which a server would wait.
sub look_away
{
	my ($node) = @_;
	PQfinish(delete $observers{$$}{ $node->port } // return);
	return;
}

# As script(), for a question that any session may answer: a single SELECT, also behind SET LOCAL, goes to one that stays open.
sub ask
{
	my ($node, $sql, $timeout, $database) = @_;
	return script(@_) if ($database // 'postgres') ne 'postgres';
	return script(@_) if $sql !~ /\A\s*(?:SET LOCAL [^;]*;\s*)*SELECT\b[^;\\]*\z/;

	my $options = $ENV{PGOPTIONS} // '';
	look_away($node) if ($options_of{ $node->port } // '') ne $options;
	$options_of{ $node->port } = $options;

	my $is_old = exists $observers{$$}{ $node->port };
	my $connection = $observers{$$}{ $node->port } //= _connect($node, $timeout, 'postgres', "application_name=$observer");
	my @answer = eval { _run($connection, $timeout, $sql) };
	return @answer if @answer && $answer[0] == 0;

	my $is_lost = PQstatus($connection) != CONNECTION_OK;
	look_away($node);
	die $@ if !@answer;
	return $is_old && $is_lost ? ask(@_) : @answer;
}

1;
