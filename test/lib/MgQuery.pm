# MgQuery - one query in a session of its own, without a psql.
#
# Tests ask for a node's state some ten thousand times.  To start psql for each
# question costs more than its answer, so these go through libpq in this process.

package MgQuery;

use strict;
use warnings;

use FFI::Platypus 2.00;

my $libpq = FFI::Platypus->new(api => 2, lib => 'libpq.so.5');
$libpq->attach(@$_) for (
	[ PQconnectdb    => ['string'], 'opaque' ],
	[ PQerrorMessage => ['opaque'], 'string' ],
	[ PQexec         => [qw(opaque string)], 'opaque' ],
	[ PQresultStatus => ['opaque'], 'int' ],
	[ PQntuples      => ['opaque'], 'int' ],
	[ PQnfields      => ['opaque'], 'int' ],
	[ PQgetvalue     => [qw(opaque int int)], 'string' ],
	[ PQclear        => ['opaque'], 'void' ],
	[ PQfinish       => ['opaque'], 'void' ]);

use constant TUPLES_OK => 2;

# Returns (0, the rows as psql -At prints them), or (1, '', the error).  Anything but a single SELECT is left to psql.
sub ask
{
	my ($node, $sql) = @_;
	return $node->psql('postgres', $sql) if $sql !~ /\A\s*SELECT\b[^;\\]*\z/;

	my $connection = PQconnectdb($node->connstr('postgres'));
	my $error = PQerrorMessage($connection);
	my $result = $error eq '' ? PQexec($connection, $sql) : undef;
	my @answer = PQresultStatus($result) != TUPLES_OK ? (1, '', $error || PQerrorMessage($connection)) :
	  (0, join "\n", map { my $row = $_; join '|', map { PQgetvalue($result, $row, $_) } 0 .. PQnfields($result) - 1 } 0 .. PQntuples($result) - 1);
	PQclear($result);
	PQfinish($connection);
	return @answer;
}

1;
