# MgPairs::Limit - runs a pair with a limit of two row locks, which a transaction has used up.

package MgPairs::Limit;

use strict;
use warnings;

use List::Util qw(any);
use MgPairs::Rows qw(in_block one_of);

our %parts = (
	settings     => [q{mgrepl.lock_memory = '512B'}],
	prerequisite => 'GRANT SET ON PARAMETER mgrepl.lock_memory TO app;
		CREATE TABLE public.ballast (id int PRIMARY KEY); INSERT INTO public.ballast VALUES (1), (2);
		GRANT ALL ON public.ballast TO app');
our $ballast = 'SELECT FROM public.ballast WHERE id IN (1, 2) FOR SHARE';

# Each strength => the others that it conflicts with.  "check" is the search for a duplicate.
my %conflicts = (
	'KEY SHARE'     => [ 'UPDATE', 'free' ],
	'SHARE'         => [ 'NO KEY UPDATE', 'UPDATE', 'free' ],
	'NO KEY UPDATE' => [ 'SHARE', 'NO KEY UPDATE', 'UPDATE', 'free' ],
	'UPDATE'        => [ 'KEY SHARE', 'SHARE', 'NO KEY UPDATE', 'UPDATE', 'free' ],
	'free'          => [ 'check', 'KEY SHARE', 'SHARE', 'NO KEY UPDATE', 'UPDATE', 'free' ],
	'add'           => ['add'],
	'check'         => []);

# Returns the strengths in which the statements can lock rows.  Without a key, the content of a row
# is its name, so each update frees one.
sub _strengths
{
	my ($shape, $statements) = @_;
	my $sql = join ';', grep { $_ ne $ballast } @$statements;
	my $changes_key = $sql =~ /SET (?:id|u|live|parent) /
	  || ($sql =~ / SET / && $shape->{name} =~ /^keyless/);

	return (
		$sql =~ /FOR (KEY SHARE|SHARE|NO KEY UPDATE|UPDATE)/g,
		$sql =~ /(?:INTO|UPDATE|COPY) child/ ? 'KEY SHARE' : (),
		$sql =~ / SET / ? 'NO KEY UPDATE' : (),
		$changes_key || $sql =~ /DELETE/ ? 'free' : (),
		$changes_key || $sql =~ /INSERT|COPY/ ? qw(add check) : ());
}

# Returns true if the second session can need a strength that conflicts with one of the holder.
sub strengths_conflict
{
	my ($pair) = @_;
	my %is_excluded =
	  map { $_ => 1 } map { @{ $conflicts{$_} } } _strengths(@$pair{qw(shape held)});

	return any { $is_excluded{$_} } _strengths(@$pair{qw(shape meeting)});
}

sub apply
{
	my ($pair) = @_;
	my $batch   = one_of(qw(holder holder holder second both));
	my @held    = map { @{ $_ // [] } } @$pair{qw(held later)};
	my @meeting = @{ $pair->{meeting} };

	unshift @held, $ballast if $batch ne 'second';
	if ($batch ne 'holder')
	{
		@meeting = @{ in_block(@meeting) } if $meeting[0] !~ /^BEGIN/;
		splice @meeting, 1, 0, $ballast;
	}
	return (%parts, held => \@held, meeting => \@meeting, later => undef);
}

1;
