# MgAccepted - compares the output of one of PostgreSQL's tests with its accepted differences.
#
# A file of accepted differences is a unified diff from a standalone server's output to a cluster's.
# Each hunk starts with "@@ CAUSE" instead of line numbers, so it stays valid when a minor release
# adds statements elsewhere.  "@@ CAUSE sometimes" marks a hunk that depends on timing or on
# the major version.
#
# A hunk is a hash with its "lines", its "cause" and the flag "sometimes".

package MgAccepted;

use strict;
use warnings;

use Carp;
use File::Temp;
use IPC::Run;

sub _parse
{
	my ($diff) = @_;
	my @hunks;

	while ($diff =~ /^@@(.*)\n((?:[^@].*\n)*)/mg)
	{
		my ($header, $lines) = ($1, $2);
		my ($cause, $sometimes) = $header =~ /^ ([a-z][-a-z]*)( sometimes)?$/;
		push @hunks, { lines => $lines, cause => $cause // '', sometimes => !!$sometimes };
	}
	return @hunks;
}

# Returns the hunks of a file, or none if it does not exist.
sub read_file
{
	my ($file) = @_;

	return if !-e $file;
	open my $in, '<:raw', $file or croak "$file: $!";
	my $text = do { local $/ = undef; <$in> };
	close $in;
	return _parse($text);
}

# Returns the hunks in the format of such a file.
sub text
{
	my (@hunks) = @_;
	return join '', map { join(' ', '@@', $_->{cause} || (), $_->{sometimes} ? 'sometimes' : ()) . "\n$_->{lines}" } @hunks;
}

sub _diff
{
	my ($reference, $result) = @_;
	my $file = File::Temp->new;
	my $diff = '';

	return if $reference eq $result;
	print {$file} $reference;
	close $file or croak "$file: $!";
	IPC::Run::run([ 'diff', '--text', '-U2', "$file", '-' ], '<', \$result, '>', \$diff);
	my @hunks = _parse($diff) or croak "diff failed with status $?";
	return @hunks;
}

sub _compare_with
{
	my ($reference, $result, @unused) = @_;
	my (@found, @new);

	for my $hunk (_diff($reference, $result))
	{
		my ($i) = grep { $unused[$_]{lines} eq $hunk->{lines} } 0 .. $#unused;
		push @found, defined $i ? splice(@unused, $i, 1) : $hunk;
		push @new, $hunk if !defined $i;
	}
	return { found => \@found, new => \@new, obsolete => [ grep { !$_->{sometimes} } @unused ] };
}

sub _size { my ($hunks) = @_; return length text(@$hunks); }

# Compares a result with the closest of several valid outputs.  Each accepted hunk matches once.
# Returns three lists of hunks: all that were "found", the "new" ones among them, and the accepted
# ones that are "obsolete".
sub compare
{
	my ($result, $references, @accepted) = @_;
	my ($closest) =
	  sort { _size($a->{new}) <=> _size($b->{new}) || _size($a->{found}) <=> _size($b->{found}) }
	  map { _compare_with($_, $result, @accepted) } @$references;

	return $closest;
}

1;
