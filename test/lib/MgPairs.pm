# MgPairs - generates pairs of transactions that meet on the same values or objects.
#
# The holder keeps a few statements open while a second session runs others.  A pair is a hash:
#
#   shape           "sql" creates its tables, "load" fills them, and "contents" reads them
#   begin, held     the holder's first statements
#   meeting         the statements of the second session
#   later           what the holder runs once the second session waits or has finished, if anything
#   nodes           those of the holder, the second session and the set-up
#   base            the value of $1, which is_literal puts into the text of the statements
#   settings        for all sessions
#   prerequisite    SQL that a superuser must have run once
#   maintenance     a node, and the statements that it runs first
#   alters_schema   true if each run needs a new schema
#   dimensions      the names of the dimensions that the pair has
#
# MgPairs::Runner runs a pair, and MgPairs::Differences has the accepted differences.

package MgPairs;

use strict;
use warnings;

use Digest::MD5 qw(md5);
use MgPairs::Ddl;
use MgPairs::DoSelect;
use MgPairs::Exclusion;
use MgPairs::Isolation;
use MgPairs::Keyless;
use MgPairs::Limit;
use MgPairs::Lockers;
use MgPairs::Maintenance;
use MgPairs::References;
use MgPairs::Rows qw(on_rows one_of);

# A pair starts as DML on a table with a key.  Each dimension then changes its share of the pairs.
# A "subject" replaces the shape and the statements.  A "variation" keeps them, and leaves out the
# pairs that alter their schema.  Each line is independent: deleting one changes only its pairs.
# A last field is the first major version of PostgreSQL that gets the dimension.
my @dimensions = (
	[ exclusion   => subject   => 0.12, \&MgPairs::Exclusion::apply ],
	[ keyless     => subject   => 0.10, \&MgPairs::Keyless::apply ],
	[ ddl         => subject   => 0.03, \&MgPairs::Ddl::apply ],
	[ roles       => subject   => 0.01, \&MgPairs::Ddl::apply_with_roles ],
	[ operators   => subject   => 0.01, \&MgPairs::Ddl::apply_with_operators ],
	[ lockers     => subject   => 0.05, \&MgPairs::Lockers::apply ],
	[ references  => subject   => 0.08, \&MgPairs::References::apply, 19 ],
	[ do_select   => subject   => 0.12, \&MgPairs::DoSelect::apply,   19 ],
	[ isolation   => variation => 0.30, \&MgPairs::Isolation::apply ],
	[ limit       => variation => 0.12, \&MgPairs::Limit::apply ],
	[ maintenance => variation => 0.03, \&MgPairs::Maintenance::apply ],
);

sub _dimensions_of
{
	my ($major) = @_;
	return grep { ($_->[4] // 0) <= $major } @dimensions;
}

# Returns the names of the dimensions for a major version of PostgreSQL.
sub dimensions
{
	my ($major) = @_;
	return map { $_->[0] } _dimensions_of($major);
}

sub _seed
{
	my (@words) = @_;
	srand unpack 'N', md5("@words");
	return;
}

# Returns a pair with the given parts, and defaults for the others.
sub pair
{
	my (%parts) = @_;
	return {
		begin => 'BEGIN', nodes => [ 1, 2, 3 ], base => 10, settings => [], dimensions => [],
		%parts };
}

# Returns the pair with this seed, for a major version of PostgreSQL.  A value of $1 recurs, so that
# nodes come to keep some rows.
sub generate
{
	my ($seed, $major) = @_;

	_seed($seed);
	MgPairs::Rows::choose_focus();
	my $holder = one_of(0 .. 2);
	my %common = (
		seed       => $seed,
		base       => 10 * one_of(1 .. 20),
		is_literal => rand() < 0.3,
		nodes      => [ map { 1 + $_ % 3 } $holder, $holder + one_of(1, 2), one_of(0 .. 2) ]);
	my $pair = pair(%common, on_rows());

	for (_dimensions_of($major))
	{
		my ($name, $kind, $share, $apply) = @$_;

		_seed($seed, $name);
		next if rand() >= $share || ($kind eq 'variation' && $pair->{alters_schema});
		$pair = pair($kind eq 'subject' ? %common : %$pair, $apply->($pair));
		push @{ $pair->{dimensions} }, $name;
	}
	return $pair;
}

sub describe
{
	my ($pair) = @_;
	my ($holder, $other) = @{ $pair->{nodes} };
	my ($maintained, @maintenance) = @{ $pair->{maintenance} // [0] };
	my @steps = (
		[ 'all nodes set', $pair->{settings} ],
		[ "node $maintained first", \@maintenance ],
		[ "node $holder holds", [ $pair->{begin}, @{ $pair->{held} } ] ],
		[ "node $other runs", $pair->{meeting} ],
		[ "node $holder later", $pair->{later} ]);

	return join(', ', $pair->{seed} ? "seed $pair->{seed}" : 'a fixed case',
		@{ $pair->{dimensions} }, "shape $pair->{shape}{name}", "\$1 = $pair->{base}\n")
	  . join '', map { "  $_->[0]: " . join('; ', @{ $_->[1] }) . "\n" }
	  grep { @{ $_->[1] // [] } } @steps;
}

1;
