# The release gate resumes after a fix, and the long checks take turns.  The committed table is all
# the state that either needs.  Lint finds what the schedule leaves out.

use strict;
use warnings;

use File::Path qw(make_path remove_tree);
use FindBin;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $test = "$dir/repo/test";
my $checks = "$test/checks";
my @git = ('git', '-C', "$dir/repo", '-c', 'user.name=test', '-c', 'user.email=test@example.com');

make_path($checks, "$test/lib", "$test/t/a");
append_to_file("$test/$_", slurp_file("$FindBin::RealBin/../../$_"))
  for qw(checks/run checks/lint checks/Schedule.pm lib/guard);
append_to_file("$checks/results.txt", "# results\n");
append_to_file("$test/schedule.txt", <<'LIST');
gate all     40 test-all
gate apps    10 check-apps
gate seeds   10 sim FIRST=$SEED
next other   10 check-apps DIR=$NOT_SET
next suite/2 10 test TESTS="all long"
next soak    10 soak
runs none checks/*
LIST
append_to_file("$test/test.mk", "test test-all check-apps sim soak bench:\n");
append_to_file("$test/expected-skips.txt", "any 002_.*: needs more\n");
append_to_file("$dir/make", <<'SH');
#!/bin/sh
echo "strict=$MG_STRICT tests=$TESTS kept=$(ls "$MG_PASSED") code=$(tail -n 1 code.c)" >"$MG_ROOTS/../seen"
touch "$MG_PASSED/file"
[ "$1" != "$HANGS" ] || { setsid tail -f /dev/null & echo $! >"$MG_ROOTS/../server"; wait; }
[ "$1" != "$FAILS" ] || exit "${STATUS:-1}"
SH
chmod 0755, "$dir/make";

sub commit
{
	my ($file) = @_;
	append_to_file("$dir/repo/$file", "committed\n") if $file;
	system_or_bail(@git, @$_) for ['init'], [qw(add .)], [qw(commit -m change)];
	return;
}

sub command_line
{
	my ($command, %given) = @_;
	my $runner = delete $given{runner} // "$checks/run";
	my %env = (MAKE => "$dir/make", MG_ROOTS => "$dir/roots", CHECKS => '', MG_STRICT => '', TURN => '', %given);
	return ('env', (map { "$_=$env{$_}" } keys %env), 'perl', $runner, $command);
}

# Returns the output, with the exit status at its end.
sub check
{
	my (@arguments) = @_;
	return (run_command([ 'sh', '-c', '"$@" 2>&1; echo $?', 'sh', command_line(@arguments) ]))[0];
}

# Returns the ID of the detached process that a hanging check has started, if any.
sub server { return -s "$dir/server" ? slurp_file("$dir/server") =~ s/\n//r : undef; }

sub names_run { my ($output) = @_; return join ' ', $output =~ /^(\S+): make /mg; }

sub edit_table { my ($edit) = @_; return system_or_bail('sed', '-Ei', $edit, "$checks/results.txt"); }

commit('code.c');
is(check('names'), "all\napps\nseeds\nsuite\nsoak\n0", 'the checks that can run are listed');
like(check('gate', CHECKS => 'soap'), qr/no check "soap".*\n2$/, 'an unknown check is refused');

# ---- the gate ----
my $output = check('gate', FAILS => 'sim', TESTS => '001');
like($output, qr/^seeds +FAILED.*not passed on \w+: seeds\n1$/ms, 'a failure is reported');
like(slurp_file("$dir/seen"), qr/^strict=1 tests= kept= /, 'a check fails on skips, and cannot be narrowed');
is(names_run(check('gate', FAILS => 'sim')), 'seeds', 'only the failed check is repeated');
like(slurp_file("$dir/seen"), qr/kept=file/, '... without its files that have passed');

edit_table('/^seeds/s/[0-9]+ +-$/4711/');
append_to_file("$dir/repo/code.c", "fix\n");
like(check('gate'), qr/commit your changes.*\n2$/, 'uncommitted changes are refused');
commit();
$output = check('gate');
is(names_run($output), 'all seeds', 'a fix repeats the suite and the failed check');
like($output, qr/FIRST=4711 /, '... with the seed that failed');
like(slurp_file("$dir/seen"), qr/kept= code=fix/, '... and with all its files');
like($output, qr/^seeds +passed +\w+ +\d+ +2 .*the gate has passed.*\n0$/ms, 'the table counts the failed attempts');

commit();
remove_tree("$dir/roots");
like(check('gate'), qr/\Aname .*\n0$/s, 'a new machine repeats nothing');
edit_table('s/ 2[0-9]{3}-/ 2001-/');
commit('README.md');
is(names_run(check('gate')), 'all apps', 'an old pass lasts only while the product is unchanged');
like(check('gate', CHECKS => 'seeds'), qr/FIRST=\d{10} /, 'a pass is followed by new seeds');

# ---- the long checks ----
append_to_file("$dir/repo/code.c", "unfinished\n");
like(check('next', FAILS => 'test'),
	qr{other cannot run without NOT_SET\nsuite: make test TESTS=all long PART=1/2 .*\n1$}s,
	'the first check that can run begins');
like(slurp_file("$dir/seen"), qr/code=fix/, '... on the committed code');
like(check('next', FAILS => 'soak', STATUS => 124), qr/suite has failed.*soak: TIMEOUT.*\n1$/s,
	'a failed check leaves its turn to the next');
like(check('next', HANGS => 'soak', MG_CHECK_MINUTES => 0.02), qr/soak: FAILED.*\n1$/s,
	'after a timeout it resumes, and fails at the time limit if it has made no progress');
ok(!kill(0, server() // $$), '... and leaves no process');
commit();
like(check('next'), qr{^suite: .* PART=1/2 }m, 'a failed part runs again after a commit');
is(names_run(check('next')), 'soak', '... and so does the next check');
edit_table('/^suite/s/ 2[0-9]{3}-/ 2001-/');
like(check('next'), qr{^suite: .* PART=2/2 }m, 'the oldest pass is next, with its next part');
like(check('next', CHECKS => 'suite'), qr{ PART=1/2 }, 'the first part follows the last');
like(check('next', CHECKS => 'suite', TURN => 5), qr{ PART=1/2 }, 'TURN chooses the part');

# ---- two clones ----
unlink "$dir/server";
system_or_bail('git', 'clone', '-q', "$dir/repo", "$dir/clone");
my $hanging = IPC::Run::start([ command_line('next', CHECKS => 'soak', HANGS => 'soak') ], '>', \my $ignored);
MgCluster::wait_for('the hanging check', \&server);
like(check('next', CHECKS => 'suite'), qr/another check of this clone.*\n2$/, 'a clone runs one check at a time');
like(check('next', CHECKS => 'suite', runner => "$dir/clone/test/checks/run"), qr/suite: passed.*\n0$/s,
	'another clone runs its own meanwhile');
$hanging->signal('KILL');
MgCluster::wait_for('the end of the check', sub { !kill 0, server() });
$hanging->finish;
pass('a killed runner leaves no process');

# ---- lint ----
is(check('', runner => "$checks/lint"), '0', 'a complete schedule passes');
append_to_file("$test/t/a/$_", "plan skip_all => 'needs more';\n") for qw(001_a.pl 002_b.pl 003_c.pl unnumbered.pl);
append_to_file("$test/forgotten.pl", "\n");
append_to_file("$test/test.mk", "test-new:\n");
append_to_file("$test/schedule.txt", <<'LIST');
long 003
slow 004
gate more  50 test-gone
next long 700 soak
runs gone gone.pl
LIST
is(check('', runner => "$checks/lint"), <<'TEXT' . 1, 'lint names each fault');
long takes more than 45 minutes
the checks of kind "gate" take 110 minutes; the limit is 100
the checks of kind "next" take 730 minutes; the limit is 720
no check names the target test-new
there is no target test-gone
test/t/a/002_b.pl may skip, so it needs a suite for another server
no check of the gate runs test/t/a/003_c.pl
no check of the gate runs test/t/a/unnumbered.pl
there is no test 004
there is no check gone
there is no test/gone.pl
no check runs test/forgotten.pl
TEXT

done_testing();
