# The release gate resumes after a fix, and the long checks take turns.  The committed table is all
# the state that either needs.

use strict;
use warnings;

use File::Path qw(make_path remove_tree);
use FindBin;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $checks = "$dir/repo/test/checks";
my @git = ('git', '-C', "$dir/repo", '-c', 'user.name=test', '-c', 'user.email=test@example.com');

make_path($checks);
append_to_file("$checks/run", slurp_file("$FindBin::RealBin/../../checks/run"));
append_to_file("$checks/results.txt", "# results\n");
append_to_file("$checks/list.txt", <<'LIST');
gate all     test-all
gate apps    check-apps
gate seeds   sim FIRST=$SEED
long other   check-apps DIR=$NOT_SET
long suite/2 test TESTS="all long"
long bench   bench
LIST
append_to_file("$dir/repo/test/test.mk", "bench test-new:\n");
append_to_file("$dir/make", <<'SH');
#!/bin/sh
echo "strict=$MG_STRICT tests=$TESTS kept=$(ls "$MG_PASSED") code=$(tail -n 1 code.c)" >"$MG_ROOTS/../seen"
touch "$MG_PASSED/file"
[ "$1" != bench ] || printf '%s\n' '{"figure":"a","met":"no"}' '{"figure":"b","met":"yes"}' \
	'{"figure": "c", "met": false}' '{"figure": "d", "met": true}'
[ "$1" != "$HANGS" ] || exec tail -f /dev/null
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

# Returns the output, with the exit status at its end.
sub check
{
	my ($command, %given) = @_;
	local %ENV = (%ENV, MAKE => "$dir/make", MG_ROOTS => "$dir/roots", CHECKS => '', MG_STRICT => '', %given);
	return (run_command([ 'sh', '-c', 'perl "$@" 2>&1; echo $?', 'sh', "$checks/run", $command ]))[0];
}

sub names_run { my ($output) = @_; return join ' ', $output =~ /^(\S+): make /mg; }

sub edit_table { my ($edit) = @_; return system_or_bail('sed', '-Ei', $edit, "$checks/results.txt"); }

commit('code.c');
is(check('forgotten'), "test-new\n0", 'a forgotten target is found');
like(check('gate', CHECKS => 'soap'), qr/no check "soap".*\n2$/, 'an unknown check is refused');

# ---- the gate ----
my $output = check('gate', FAILS => 'sim', TESTS => '001');
like($output, qr/^seeds +FAILED.*not passed on \w+: seeds\n1$/ms, 'a failure is reported');
like(slurp_file("$dir/seen"), qr/^strict=1 tests= kept= /, 'a check fails on skips, and cannot be narrowed');
is(names_run(check('gate', FAILS => 'sim')), 'seeds', 'only the failed check is repeated');
like(slurp_file("$dir/seen"), qr/kept=file/, '... without its files that have passed');

edit_table('/^seeds/s/[0-9]+$/4711/');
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
	qr{other cannot run without NOT_SET\nsuite-1: make test TESTS=all long PART=1/2 .*\n1$}s,
	'the first check that can run begins');
like(slurp_file("$dir/seen"), qr/code=fix/, '... on the committed code');
like(check('next', FAILS => 'test', STATUS => 124), qr/suite-1 has failed.*suite-2: TIMEOUT.*\n1$/s,
	'a failed check leaves its turn to the next');
like(check('next', HANGS => 'test', MG_CHECK_MINUTES => 0.005), qr/suite-2: FAILED.*\n1$/s,
	'after a timeout it resumes, and fails at the time limit if it has made no progress');
is_deeply([ check('next') =~ /^bench missed an aim: .*?"(\w)"/mg ], [qw(a c)], 'missed aims are listed');
commit();
is(names_run(check('next')), $_, "$_ runs again after a commit") for qw(suite-1 suite-2);
edit_table('/^suite-2/s/ 2[0-9]{3}-/ 2001-/');
is(names_run(check('next')), 'suite-2', 'the oldest pass is next');

done_testing();
