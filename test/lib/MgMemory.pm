# MgMemory - makes allocations fail in the processes of servers that run with allocations.c.

package MgMemory;

use strict;
use warnings;

use Carp;
use File::Basename qw(dirname);
use MgLogs;
use PostgreSQL::Test::Utils;

my ($rules, $rule_bytes) = (32, 64);
my ($dir, @is_used);

# The variables with which a server must start.  LD_PRELOAD also gets the given libraries.
sub environment
{
	my (@libraries) = @_;

	if (!$dir)
	{
		$dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
		system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -o), "$dir/allocations.so",
			dirname(__FILE__) . '/allocations.c', '-ldl');
		append_to_file("$dir/rules", "\0" x ($rules * $rule_bytes));
	}
	return (LD_PRELOAD => join(':', "$dir/allocations.so", @libraries),
		MG_ALLOCATIONS => "$dir/rules");
}

sub _write
{
	my ($offset, $bytes) = @_;

	open my $file, '+<:raw', "$dir/rules" or croak "$dir/rules: $!";
	sysseek $file, $offset, 0 and syswrite $file, $bytes or croak "$dir/rules: $!";
	return close $file;
}

# Starts to count allocations, and returns the rule.
#
#   pid         the process; with a title, its postmaster
#   title       a part of the title of the processes, which includes those that start later
#   nth         the allocation that fails; by default the first
#   lasting     all later ones fail too
#   in_threads  only the allocations of helper threads count
sub fail
{
	my (%p) = @_;
	my ($place) = grep { !$is_used[$_] } 0 .. $rules - 1 or croak 'too many rules';
	my $rule = bless { place => $place, nth => $p{nth} // 1 }, __PACKAGE__;

	# PostgreSQL reports these if it cannot copy a setting, if setlocale() fails at a start, or if
	# it cannot assemble a commit record.
	MgLogs::expect(qr/^WARNING:  out of memory/,
		qr/^XX000 FATAL:  database locale is incompatible/,
		qr/^WARNING:  AbortTransaction while in COMMIT state/);
	$is_used[$place] = 1;
	_write($place * $rule_bytes + 4,
		pack 'l4 Z44', 0, $rule->{nth}, $p{lasting} ? 2**31 - 1 : $rule->{nth},
		$p{in_threads} // 0, $p{title} // '');
	_write($place * $rule_bytes, pack 'l', $p{pid});
	return $rule;
}

sub allocations
{
	my ($self) = @_;
	return unpack 'l', substr slurp_file("$dir/rules"), $self->{place} * $rule_bytes + 4;
}

sub has_failed { my ($self) = @_; return $self->allocations >= $self->{nth}; }

# Ends the rule.  Returns true if an allocation has failed.
sub lift
{
	my ($self) = @_;

	_write($self->{place} * $rule_bytes, pack 'l', 0);
	$is_used[ $self->{place} ] = 0;
	return $self->has_failed;
}

1;
