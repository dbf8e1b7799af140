# The scripts behind "make test" leave out no file, report skips, name missing dependencies, and
# keep the machine's PostgreSQL unchanged.

use strict;
use warnings;

use Cwd qw(abs_path);
use FindBin;
use PostgreSQL::Test::Utils;
use Test::More;

my $tree = abs_path("$FindBin::RealBin/../../..");
my $dir = PostgreSQL::Test::Utils::tempdir;
delete $ENV{PART};

sub bash
{
	my ($script) = @_;
	return (run_command([ 'bash', '-c',
				qq{cd "\$0"; for part in common select skips; do . test/lib/\$part.sh; done; exec 2>&1; $script}, $tree ]))[0];
}

# ---- selection ----
my $every = bash('ls test/t/*/*.pl');
is(bash('for suite in main rest slow long newer asserts major; do select_files $suite; done | sort'), $every, 'each file is in one suite');
is(bash('for i in 1 2 3; do PART=$i/3 select_files "*"; done | sort'), $every, '... and in one part');
is(bash('PART=1/3 select_files 001 003 004'), bash('PART=1/3 select_files 003'), '... which no other file changes');
like(bash('PART=4/3 select_files all; echo $?'), qr/^PART must be.*\n1$/, 'a part that does not exist is refused');
is(bash('grep -l MgRelease $(select_files main)'), '', 'the main suite builds no earlier release');
is(bash('for major in 16 17 17; do PG_CONFIG= PG_MAJOR=$major kept_output README.md; done | uniq | wc -l'), 2,
	'a pass on one version of PostgreSQL does not count for another');

# ---- skips ----
append_to_file("$dir/078_a.log", <<'TAP');
ok 1 - a name with \# skip in it
ok 2 # skip the block may have expired
    ok 1 # skip in a subtest
1..0 # SKIP no namespaces
TAP
is(bash("skips_in $dir/078_a.log | wc -l"), 3, 'skipped cases, subtests and files are counted');
is(bash("skips_in $dir/078_a.log | unexpected_skips"), "078_a: in a subtest\n078_a: no namespaces",
	'only a listed skip is expected');

# ---- a system without apt, pgrep and zmq.h ----
mkdir "$dir/bin" or BAIL_OUT("mkdir: $!");
bash("ln -s \$(type -P bash dirname sed make perl findmnt openssl) $dir/bin");
append_to_file("$dir/bin/gcc", qq{#!/bin/sh\nexport PATH='$ENV{PATH}'\nexec gcc "\$@"\n});
chmod 0755, "$dir/bin/gcc";
append_to_file("$dir/zmq.h", "#error absent\n");
is(bash("USER_CPPFLAGS='-I$dir' PATH=$dir/bin bash test/deps demo 2>&1 | sed 1d; echo \$PIPESTATUS"),
	"  program pgrep (on Debian: procps)\n  header zmq.h (on Debian: libzmq3-dev)\n1",
	'without apt, exactly what is missing is named');
is(bash("ln -s \$(type -P pgrep) $dir/bin; PATH=$dir/bin bash test/deps demo; echo \$?"), 0, '... and nothing else');
like(bash('PG_CONFIG= PG_MAJOR=14 bash test/deps demo'), qr/PostgreSQL 14 is not supported/, 'an old version is refused');

# ---- the private server ----
SKIP:
{
	skip 'MG_IN_PLACE is set', 2 if $ENV{MG_IN_PLACE};
	my ($library) = map { "$_/mgrepl.so" } run_command([qw(pg_config --pkglibdir)]);
	like(abs_path($library), qr{^\Q@{[ abs_path("$tree/..") ]}\E/postgresql/}, 'the library is in the work directory');

	# The server of this test stands for a machine on which mgrepl is installed.
	is(bash("PG_CONFIG=pg_config; mg_copy_server $dir/copy; find $dir/copy \\( -name 'mgrepl*' ! -type d -o -name plpgsql.so \\) -printf '%f '"),
		'plpgsql.so ', 'a copy has no link through which an installed mgrepl could be overwritten');
}

done_testing();
