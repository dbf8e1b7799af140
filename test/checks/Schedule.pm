# Reads test/schedule.txt, for test/checks/run and test/checks/lint.

package Schedule;

use strict;
use warnings;

use Text::ParseWords qw(shellwords);

# Returns the schedule of the tree in the current directory:
#
#   checks   a list of { kind, name, parts, minutes, arguments }; only samples have parts
#   other    the make targets that no check names
#   runs     a list of [ check, pattern below test/ ]
#   files    a list of [ suite, number ]
sub load
{
	my %schedule = map { ($_ => []) } qw(checks other runs files);

	open my $file, '<', 'test/schedule.txt' or die "could not open test/schedule.txt: $!\n";
	chomp(my @lines = grep { /^\w/ } <$file>);
	close $file;

	for (@lines)
	{
		if (my ($kind, $name, $parts, $minutes, $arguments) =
			m{^(gate|next) +([\w-]+)(?:/([1-9]\d*))? +(\d+) +(\S.*)})
		{
			push @{ $schedule{checks} },
			  { kind => $kind, name => $name, parts => $parts, minutes => $minutes,
				arguments => [ shellwords($arguments) ] };
		}
		elsif (my ($targets) = /^other +(.+)/)
		{
			push @{ $schedule{other} }, split ' ', $targets;
		}
		elsif (my ($check, $patterns) = /^runs +(\S+) +(.+)/)
		{
			push @{ $schedule{runs} }, map { [ $check, $_ ] } split ' ', $patterns;
		}
		elsif (my ($suite, $number) = /^(main|slow|long|newer|asserts|major) +(\d+)\b/)
		{
			push @{ $schedule{files} }, [ $suite, $number ];
		}
		else
		{
			die "invalid line in test/schedule.txt: $_\n";
		}
	}
	return \%schedule;
}

1;
