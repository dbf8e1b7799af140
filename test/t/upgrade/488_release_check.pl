# test/release-check resumes, and counts neither a failed nor an incomplete check as passed.

use strict;
use warnings;

use FindBin;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my @git = ('git', '-C', "$dir/repo", '-c', 'user.name=test', '-c', 'user.email=test@example.com');

mkdir "$dir/$_" for 'repo', 'repo/test';
append_to_file("$dir/repo/test/release-check", slurp_file("$FindBin::RealBin/../../release-check"));
append_to_file("$dir/repo/test/test.mk", "soak test-new:\n");
system_or_bail(@git, @$_) for ['init'], [qw(add .)], [qw(commit -m first)];
append_to_file("$dir/make", <<'SH');
#!/bin/sh
echo 'ok 1 # skip needs PostgreSQL 16 or later'
[ "$1" != "$SKIPS" ] || echo '1..0 # SKIP no network namespace'
[ "$1" != bench ] || printf '%s\n' '{"figure":"a","met":"no"}' '{"figure":"b","met":"yes"}'
[ "$1" != bench-sql ] || printf '%s\n' '{"figure": "c", "met": false}' '{"figure": "d", "met": true}'
ls "$MG_PASSED"
echo 'ok 1' >"$MG_PASSED/complete"
echo 'ok 1 # skip' >"$MG_PASSED/skipping"
[ "$1" != "$FAILS" ]
SH
chmod 0755, "$dir/make";

# Returns the output, with the exit status at its end.
sub check
{
	my (%given) = @_;
	local %ENV = (%ENV, MAKE => "$dir/make", MG_ROOTS => $dir, SOURCE => $dir, CHECKS => '', %given);
	return (run_command([ 'sh', '-c', 'bash "$0" $COMMAND 2>&1; echo $?', "$dir/repo/test/release-check" ]))[0];
}

is(check(COMMAND => 'list'), "test-new\n0", 'a forgotten target is found');
like(check(CHECKS => 'soap'), qr/no\scheck\s"soap".*\n2$/x, 'an unknown check is refused');
like(check(FAILS => 'test-page', SKIPS => 'soak'), qr/\npage\s+FAILED.*\nsoak\s+INCOMPLETE.*\n2\schecks.*\n1$/sx,
	'a failure and an unexpected skip are reported');
my $resumed = check();
is_deeply([ $resumed =~ /:\smake\s(\S+)/gx ], [qw(test-page soak)], 'only these are repeated');
like($resumed, qr/\n0\schecks.*\n0$/x, '... and then all have passed');
like($resumed, qr/^page\s+passed\s+\d+\s+1\s/mx, 'the table counts the failed attempt');
is_deeply([ $resumed =~ /^(\S+)\smissed\san\saim:.*?"(\w)"/gmx ], [qw(bench a bench-sql c)],
	'... and lists the missed aims of an earlier call');
like(slurp_file("$dir/release-check/page.log"), qr/complete\nskipping$/x, 'a check resumes with its passed files');
like(slurp_file("$dir/release-check/soak.log"), qr/complete$/x, '... without those that made it incomplete');
append_to_file("$dir/repo/test/test.mk", "\n");
like(check(), qr/commit\syour\schanges.*\n2$/x, 'changed sources are refused');
system_or_bail(@git, qw(commit -am second));
is_deeply([ check() =~ /:\smake\s(\S+)/gx ], [qw(lint docs test-packages test-bare)],
	'a changed test repeats the checks of the whole tree');
append_to_file("$dir/repo/Makefile", "\n");
system_or_bail(@git, @$_) for [qw(add .)], [qw(commit -m third)];
my $table = check(COMMAND => 'table');
like($table, qr/\nsoak\s+not\srun.*\n1$/sx, 'changed code must be checked again');
unlike($table, qr/^\S+\s+passed/mx, '... by all checks');

done_testing();
