# Conflicts on a key with a nondeterministic collation are found while the members' versions of ICU
# differ.  A preloaded library gives node 2 another version, with other sort keys.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command system_or_bail);
use Test::More;

plan skip_all => 'needs ICU' if (run_command([qw(pg_config --configure)]))[0] !~ /--with-icu/;

my $tmp = PostgreSQL::Test::Utils::tempdir();
append_to_file("$tmp/icu.c", <<'C');
#include <dlfcn.h>
#include <unicode/ucol.h>
#define TEXT(name) #name
#define NEXT(name) ((__typeof__(&name)) dlsym(RTLD_NEXT, TEXT(name)))

void
ucol_getVersion(const UCollator *collator, UVersionInfo version)
{
	NEXT(ucol_getVersion)(collator, version);
	version[0]++;
}

int32_t
ucol_getSortKey(const UCollator *collator, const UChar *text, int32_t len, uint8_t *key,
				int32_t size)
{
	int32_t		needed = NEXT(ucol_getSortKey)(collator, text, len, key, size);

	if (size > 0)
		key[0]++;
	return needed;
}
C
my ($includes) = run_command([qw(pg_config --includedir)]);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), "-I$includes",
	'-o', "$tmp/icu.so", "$tmp/icu.c", '-ldl');

MgLogs::expect(qr/version mismatch/);

my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres', mode => 'optimistic', setup => q{
	CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
	CREATE TABLE login (name text COLLATE blind PRIMARY KEY, n int);
	INSERT INTO login VALUES ('ann', 0), ('bob', 0)});

# Node 2 commits its change before it has applied that of node 1.  Returns its SQLSTATE.
sub race
{
	my @names = @_;
	my ($first, $second) = map { "UPDATE login SET n = n + 1 WHERE name = '$_'" } @names;
	my $session = $c->session(2);
	my $pid = $session->pid;

	$c->settle;
	$session->run("BEGIN; $second");
	$c->pause_appliers(2);
	$c->sql(1, $first);
	$session->start('COMMIT');
	MgCluster::wait_for('its verdict', sub {
		return $session->finished
		  || $c->sql(2, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > 0");
	});
	$c->resume(2);
	my $sqlstate = $session->finish->{sqlstate} // '';
	$session->quit;
	return $sqlstate;
}

# The members report their versions when one of them first needs to know.
ok(MgCluster::wait_for('the reports', sub { race('ann', 'bob') eq '' }),
	'with one version, different keys do not conflict');

$c->node(2)->stop;
{
	local $ENV{LD_PRELOAD} = join ' ', "$tmp/icu.so", $ENV{LD_PRELOAD} // ();
	$c->start_node(2);
}
$c->wait_synced(2);
my $hash = q{SELECT hashtextextended('ann' COLLATE blind, 0)};
isnt($c->sql(2, $hash), $c->sql(1, $hash), 'the nodes now hash the key differently');
is(race('ann', 'ANN'), '40001', "with two versions, equal keys conflict (round $_)") for 1, 2;

done_testing();
