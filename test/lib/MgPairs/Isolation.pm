# MgPairs::Isolation - gives each transaction of a pair an isolation level, and often a plain read.

package MgPairs::Isolation;

use strict;
use warnings;

use MgPairs::Rows qw(add_shapes on_rows one_of share_values where);

my @levels = ('READ UNCOMMITTED', 'READ COMMITTED', ('REPEATABLE READ', 'SERIALIZABLE') x 2);

# Here u is the first column of an index that is not unique.
my @shapes = add_shapes(
	indexed           => { sql => "$MgPairs::Rows::keyed; CREATE INDEX ON t (u)",         by_u => '' },
	indexed_composite => { sql => "$MgPairs::Rows::keyed; CREATE INDEX ON t (u, tenant)", by_u => '' });

# The shapes in which no B-tree index starts with id, and those in which one starts with u.
my $scans_for_id = qr/^(?:composite|keyless|keyless_(?:partitioned|identical|updated))$/;
my $searches_u   = qr/^(?:unique|covering|nulls|nullable|partitioned|triggered|.*indexed.*)$/;

# The shapes in which a proposed row shows all keys that ON CONFLICT searches for.
my $has_plain_keys = qr/^(?:primary|unique|covering|nullable|composite|indexed.*)$/;

# Returns true if the statements can read other than by equality on the first column of an index.
# Foreign keys search the child by a column without an index.  ORDER BY id can select the other index.
sub _may_scan
{
	my ($shape, $sql) = @_;

	return $shape->{has_child} || $sql =~ /id > |MERGE|WHERE u = \S+ \+ \d ORDER BY/
	  || ($sql =~ /ON CONFLICT/ && $shape->{name} !~ $has_plain_keys)
	  || ($sql =~ /WHERE id = / && $shape->{name} =~ $scans_for_id)
	  || ($sql =~ /WHERE u = / && $shape->{name} !~ $searches_u);
}

sub _may_read_changes
{
	my ($shape, $reader, $writer) = @_;
	return $writer =~ /INSERT|COPY|DELETE| SET /
	  && (_may_scan($shape, $reader) || share_values($reader, $writer));
}

sub both_serializable
{
	my ($pair) = @_;
	return $pair->{begin} =~ /SERIALIZABLE/ && $pair->{meeting}[0] =~ /SERIALIZABLE/;
}

# Returns true if one transaction can change what the other one reads.
sub may_conflict
{
	my ($pair) = @_;
	my $holder = join ';', map { @{ $_ // [] } } @$pair{qw(held later)};
	my $other  = join ';', @{ $pair->{meeting} };

	return _may_read_changes($pair->{shape}, $holder, $other)
	  || _may_read_changes($pair->{shape}, $other, $holder);
}

sub _read { return rand() < 0.5 ? 'SELECT * FROM t ' . where() : (); }

sub apply
{
	my ($pair) = @_;

	# Reads conflict only if both transactions are serializable, so that case gets a larger share.
	my $is_serial = rand() < 0.4;
	my @begin = map { 'BEGIN ISOLATION LEVEL ' . ($is_serial ? 'SERIALIZABLE' : one_of(@levels)) } 1, 2;
	my %parts = (%$pair, $is_serial && !@{ $pair->{dimensions} } && rand() < 0.5 ? on_rows(@shapes) : ());
	my @held = @{ $parts{held} };
	my @meeting = grep { !/^(?:BEGIN|COMMIT)$/ } @{ $parts{meeting} };

	# The holder's snapshot is older than the second transaction, and it may write only afterwards.
	if (rand() < 0.25)
	{
		$parts{later} = [ pop @held ];
		@held = 'SELECT * FROM t ' . where() if !@held;
	}
	@meeting = (_read(), @meeting);

	# With other values, the second transaction tests that nothing conflicts.
	if (rand() < 0.3)
	{
		s/(?<=\$1 \+ )([1-4])/(2, 1, 4, 3)[ $1 - 1 ]/ge for @meeting;
	}
	return (
		%parts,
		begin   => $begin[0],
		held    => [ _read(), @held ],
		meeting => [ $begin[1], @meeting, 'COMMIT' ]);
}

1;
