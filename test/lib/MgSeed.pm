# MgSeed - the one seed of a randomized test.

package MgSeed;

use strict;
use warnings;

use Carp;
use List::Util qw(first);
use Test::More;

# Seeds rand(), and prints and returns the seed.  That is MG_SEED, or else a new one.  The older
# name MGREPL_SEED takes precedence, because test/run gives MG_SEED a default.
sub init
{
	my $seed = (first { length } map { $ENV{$_} } qw(MGREPL_SEED MG_SEED))
	  // 1 + int rand 1_000_000;

	croak "the seed must be a number, not \"$seed\"" if $seed !~ /\A\d+\z/;
	diag("MG_SEED=$seed");
	srand $seed;
	return $seed;
}

1;
