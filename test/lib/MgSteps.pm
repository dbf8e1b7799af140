# MgSteps - gives each step of an mgreplctl command a failure and an interruption.
#
# One clean run shows the steps: each connection, statement and written file, and the start and the
# end of each program.  A case repeats the run with a fault at one step; see steps.c.
#
# By default a seeded sample of the cases runs, and with MGREPL_LONG all of them, which can take an
# hour.  STEP_CASES sets the size of the sample, and overrides MGREPL_LONG.  ONLY is a regular
# expression that selects cases by name, such as "interrupt at start of pg_ctl stop #1".

package MgSteps;

use strict;
use warnings;

use Carp;
use File::Basename qw(dirname);
use IPC::Run;
use List::Util qw(any min shuffle);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir;

sub _library
{
	return "$dir/steps.so" if $dir;
	$dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
	my ($include) = run_command([qw(pg_config --includedir)]);
	system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), "-I$include", '-o', "$dir/steps.so",
		dirname(__FILE__) . '/steps.c', '-ldl');
	return "$dir/steps.so";
}

# Returns the command's wait status, its output, and the lines that steps.c has logged.
sub _run
{
	my ($command, $case) = @_;
	my %run = (output => '');

	local $ENV{LD_PRELOAD} = _library();
	local $ENV{MG_STEPS_LOG} = "$dir/log";
	local @ENV{qw(MG_STEPS_NAME MG_STEPS_COUNT MG_STEPS_FAULT)} =
	  map { $case->{$_} // '' } qw(step count fault);

	# A background job of a shell ignores SIGINT.
	local $SIG{INT} = 'DEFAULT';
	unlink "$dir/log";
	append_to_file("$dir/log", '');
	IPC::Run::run($command, '<', '/dev/null', '>&', \$run{output},
		IPC::Run::timeout(MgCluster::limit_s(60)));
	$run{status} = $?;
	$run{log} = [ split /\n/, slurp_file("$dir/log") ];
	note("exit code " . ($run{status} >> 8) . ":\n$run{output}");
	return \%run;
}

sub _cases
{
	my (@log) = @_;
	my (%count, @cases);

	for my $step (@log)
	{
		my $count = ++$count{$step};
		push @cases,
		  map { { step => $step, count => $count, fault => $_, name => "$_ at $step #$count" } }
		  qw(fail interrupt);
	}
	return @cases;
}

sub _choose
{
	my ($test, @cases) = @_;
	my $sample = min($ENV{STEP_CASES} || $test->{sample}, scalar @cases);
	my @chosen;

	return grep { $_->{name} =~ /$ENV{ONLY}/ } @cases if $ENV{ONLY};
	return @cases if $ENV{MGREPL_LONG} && !$ENV{STEP_CASES};
	for my $pattern (@{ $test->{always} // [] })
	{
		my ($case) = grep { $_->{name} =~ $pattern } @cases or croak "no case matches $pattern";
		push @chosen, $case;
	}
	return @chosen, (shuffle @cases)[ 0 .. $sample - 1 ];
}

# The command may succeed in spite of the fault, as when a signal arrives during its last step.
sub _try
{
	my ($test, $case) = @_;
	my @command = $test->{prepare}->();
	my $run = _run(\@command, $case);

	ok((any { $_ eq 'FAULT' } @{ $run->{log} }), 'the command reaches the step');
	if ($run->{status} != 0)
	{
		my $signal = $run->{status} & 127;

		# Until the command changes anything, SIGINT has its default effect.
		ok($signal ? $signal == 2 : scalar($run->{output} =~ /^mgreplctl: /m), 'it reports the failure');
		$test->{after_failure}->($run->{output});
		$run = _run(\@command, {});
		is($run->{status}, 0, 'the same command then succeeds') or return diag($run->{output});
	}
	return $test->{after_success}->($run->{output});
}

# Runs the clean run and the chosen cases, each as a subtest.  Call MgSeed::init() first.
#
#   prepare        restores the initial state, and returns the command as a list
#   after_failure  tests what a failed run has left; receives its output
#   after_success  tests the result; receives the output of the successful run
#   sample         the number of random cases
#   always         optional patterns; the first case that matches each is added to the sample
sub check
{
	my (%test) = @_;
	my $clean = _run([ $test{prepare}->() ], {});

	croak "the run without a fault has failed: $clean->{output}" if $clean->{status} != 0;
	subtest('without a fault', $test{after_success}, $clean->{output});

	my @cases = _cases(@{ $clean->{log} });
	note(join "\n", scalar(@cases) . ' cases:', map { $_->{name} } @cases);
	subtest($_->{name}, \&_try, \%test, $_) for _choose(\%test, @cases);
	return;
}

1;
