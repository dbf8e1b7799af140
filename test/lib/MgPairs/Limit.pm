# MgPairs::Limit - runs a pair in which a transaction becomes a batch after one row.

package MgPairs::Limit;

use strict;
use warnings;

use MgPairs::Rows qw(in_block one_of);

my %parts = (
	settings     => [q{mgrepl.lock_memory = '256B'}],
	prerequisite => 'GRANT SET ON PARAMETER mgrepl.lock_memory TO app;
		CREATE TABLE public.ballast (id int PRIMARY KEY); INSERT INTO public.ballast VALUES (1);
		GRANT ALL ON public.ballast TO app');
my $ballast = 'SELECT FROM public.ballast WHERE id = 1 FOR SHARE';

sub apply
{
	my ($pair) = @_;
	my $batch   = one_of(qw(holder holder holder second both));
	my @held    = @{ $pair->{held} };
	my @meeting = @{ $pair->{meeting} };

	unshift @held, $ballast if $batch ne 'second';
	if ($batch ne 'holder')
	{
		@meeting = @{ in_block(@meeting) } if $meeting[0] !~ /^BEGIN/;
		splice @meeting, 1, 0, $ballast;
	}
	return (%parts, held => \@held, meeting => \@meeting);
}

1;
