# test/bench/tables.pl - what many tables cost: creating them, and the first insert into each.
#
# bench.pl calls it with its systems.  BENCH_FILTER is matched against "SYSTEM tables".  One session
# creates BENCH_TABLES tables with serial keys, each in its own transaction, and then inserts one
# row into each.  The systems take turns after each tenth, so the ratio of the last tenth to the
# first shows whether the cost grows with the number of tables.

use strict;
use warnings;

use List::Util qw(shuffle sum0);
use Time::HiRes qw(time);

my $tables = $ENV{BENCH_TABLES} || 3000;
my $parts  = 10;
my @steps  = (
	[ 'create-tables', 'CREATE TABLE bench_table_%d (id serial PRIMARY KEY, v text)' ],
	[ 'first-inserts', "INSERT INTO bench_table_%d (v) VALUES ('first')" ]);

sub tables_part
{
	my ($session, $statement, $part) = @_;
	my $size  = int($tables / $parts);
	my $began = time();

	session_ask($session, join ";\n", map { sprintf $statement, $part * $size + $_ } 1 .. $size);
	return time() - $began;
}

sub measure_tables
{
	my (@all) = @_;
	my @systems = grep { single_is_chosen($_->{name}, 'tables') } @all;
	my %sessions = map { $_->{name} => session_open($_->{servers}[0]) } @systems;

	for my $step (@steps)
	{
		my ($script, $statement) = @$step;
		my %took;

		for my $part (0 .. $parts - 1)
		{
			push @{ $took{$_} }, tables_part($sessions{$_}, $statement, $part)
			  for shuffle keys %sessions;
		}
		for my $name (map { $_->{name} } @systems)
		{
			my ($own, $standbys) = @took{ $name, 'standbys' };

			print json(
				system        => $name,
				script        => $script,
				tables        => $tables,
				seconds       => sprintf('%.2f', sum0 @$own),
				last_to_first => sprintf('%.2f', $own->[-1] / $own->[0]),
				$standbys
				? with_spread('ratio_to_standbys', '%.2f', ratios_of_rounds($own, $standbys))
				: ());
		}
	}
	session_close(values %sessions);
	return;
}

1;
