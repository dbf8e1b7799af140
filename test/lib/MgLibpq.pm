# MgLibpq - exports functions of libpq, so that one test process can drive many connections.

package MgLibpq;

use strict;
use warnings;

use Exporter qw(import);
use FFI::Platypus 2.00;

my @functions = (
	[ PQconnectdb          => ['string'], 'opaque' ],
	[ PQbackendPID         => ['opaque'], 'int' ],
	[ PQtransactionStatus  => ['opaque'], 'int' ],
	[ PQsetNoticeReceiver  => [ 'opaque', '(opaque,opaque)->void', 'opaque' ], 'opaque' ],
	[ PQerrorMessage       => ['opaque'], 'string' ],
	[ PQsendQuery          => [qw(opaque string)], 'int' ],
	[ PQsendQueryParams    => [qw(opaque string int opaque string[] opaque opaque int)], 'int' ],
	[ PQsendPrepare        => [qw(opaque string string int opaque)], 'int' ],
	[ PQsendQueryPrepared  => [qw(opaque string int string[] opaque opaque int)], 'int' ],
	[ PQenterPipelineMode  => ['opaque'], 'int' ],
	[ PQpipelineSync       => ['opaque'], 'int' ],
	[ PQexitPipelineMode   => ['opaque'], 'int' ],
	[ PQputCopyData        => [qw(opaque string int)], 'int' ],
	[ PQputCopyEnd         => [qw(opaque opaque)], 'int' ],
	[ PQsocket             => ['opaque'], 'int' ],
	[ PQisBusy             => ['opaque'], 'int' ],
	[ PQconsumeInput       => ['opaque'], 'int' ],
	[ PQgetResult          => ['opaque'], 'opaque' ],
	[ PQresultStatus       => ['opaque'], 'int' ],
	[ PQresultErrorField   => [qw(opaque int)], 'string' ],
	[ PQresultErrorMessage => ['opaque'], 'string' ],
	[ PQcmdStatus          => ['opaque'], 'string' ],
	[ PQntuples            => ['opaque'], 'int' ],
	[ PQnfields            => ['opaque'], 'int' ],
	[ PQgetvalue           => [qw(opaque int int)], 'string' ],
	[ PQgetisnull          => [qw(opaque int int)], 'int' ],
	[ PQclear              => ['opaque'], 'void' ],
	[ PQfinish             => ['opaque'], 'void' ]);

our @EXPORT = map { $_->[0] } @functions;    ## no critic (ProhibitAutomaticExportation)

my $libpq = FFI::Platypus->new(api => 2, lib => 'libpq.so.5');
$libpq->attach(@$_) for @functions;

# Wraps a Perl function as a callback.  The caller must keep the result while libpq can call it.
sub closure
{
	my ($function) = @_;
	return $libpq->closure($function);
}

1;
