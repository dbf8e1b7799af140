# The self-test passes on this server.  It names each patch that has no effect, and the node then
# stays out of service.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/database locale is incompatible/);

my $c = MgCluster->lone_server(
	conf => "wal_level = logical\nmax_replication_slots = 10\nrestart_after_crash = on\n");
my $node    = $c->node(1);
my $refusal = 'mgrepl does not support this build of PostgreSQL';

sub reason_becomes
{
	my ($pattern, $name) = @_;
	my $reason;
	my $has_settled = eval {
		MgCluster::wait_for($name, sub {
			$reason = $c->try(1, 'SELECT node_state_reason FROM mgrepl.stat_node')->{out};
			return $reason =~ $pattern || $reason =~ /\Q$refusal\E|could not check/;
		});
		1;
	};
	return like($has_settled ? $reason : "still: $reason", $pattern, $name);
}

sub restart_without
{
	my ($patch) = @_;
	local $ENV{MGREPL_TEST_WITHOUT_PATCH} = $patch;
	$node->stop;
	if ($patch eq 'recovery')
	{
		system_or_bail('mgreplctl', 'new-identity', '-D', $node->data_dir);
	}
	return $node->start;
}

# ---- a server that fits ----

my @patches = split /\n/, $c->sql(1, 'SELECT patch FROM mgrepl.self_test()');
cmp_ok(scalar @patches, '>=', 30, 'the self-test lists the patches');

$c->sql(1, <<'SQL');
CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no DDL''; END';
CREATE ROLE plain;
CREATE EVENT TRIGGER refuse ON ddl_command_start EXECUTE FUNCTION refuse();
ALTER EVENT TRIGGER refuse ENABLE ALWAYS;
SQL
my $objects = 'SELECT (SELECT count(*) FROM pg_depend), (SELECT count(*) FROM pg_namespace),'
  . ' (SELECT count(*) FROM pg_replication_slots)';
my $before = $c->sql(1, $objects);
is($c->sql(1, q{SELECT patch, result FROM mgrepl.self_test() WHERE result <> 'passed'}),
	'recovery|skipped', 'each probe passes, also beside an event trigger that refuses all DDL');
is($c->sql(1, $objects), $before, 'the probes leave nothing behind');
$c->sql(1, 'DROP EVENT TRIGGER refuse');
$c->refuses(1, 'SET ROLE plain; SELECT mgrepl.self_test()', '42501', qr/permission denied/,
	'other roles cannot run it', no_hint => 1);

# Neither of these says anything about a patch.
$c->sql(1, q{UPDATE pg_database SET datcollate = 'missing' WHERE datname = 'template0'});
$node->append_conf('postgresql.conf', "output_plugin_libraries = ''")
  if $c->sql(1, q{SELECT count(*) FROM pg_settings WHERE name = 'output_plugin_libraries'});
$node->restart;
is($c->sql(1, q{SELECT patch FROM mgrepl.self_test() WHERE result <> 'passed'}),
	'recovery', 'an unusable template0 and a list of allowed plugins fail no probe');
$c->sql(1, q{UPDATE pg_database SET datcollate = 'C' WHERE datname = 'template0'});

# ---- each patch is disabled in turn ----

for my $patch (@patches)
{
	restart_without($patch);
	reason_becomes(qr/$refusal: patch [^:]*"$patch"/, "a server without $patch is refused");
}
$c->refuses(1, 'SELECT mgrepl.bootstrap()', '55000', qr/$refusal/, 'it cannot start a cluster');
is($c->sql(1, q{SELECT patch FROM mgrepl.self_test() WHERE result = 'failed'}),
	$patches[-1], 'the function names the patch, too');

# ---- a probe that crashes ----

my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
append_to_file("$tmp/crash.c", <<'C');
#include "postgres.h"
#include <signal.h>
#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/inval.h"
#include "utils/syscache.h"

PG_MODULE_MAGIC;
extern PGDLLEXPORT void _PG_init(void);

static void
crash(Datum arg, int cache, uint32 hash)
{
	if (MyBackendType == B_BG_WORKER && IsTransactionBlock())
		raise(SIGKILL);
}

void
_PG_init(void)
{
	CacheRegisterSyscacheCallback(TSTEMPLATEOID, crash, 0);
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @include, '-o', "$tmp/crash.so",
	"$tmp/crash.c");
$node->stop;
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl, $tmp/crash'");
system_or_bail('pg_ctl', '-W', '-D', $node->data_dir, '-l', $node->logfile, 'start');
reason_becomes(qr/patch "idle_rollback": the probe crashes/, 'a probe that crashes is named');
is($c->sql(1, q{SELECT patch FROM mgrepl.self_test() WHERE result = 'failed'}),
	'idle_rollback', '... also by the function');
is(scalar(() = slurp_file($node->logfile) =~ /terminated by signal/g),
	2, '... after two crashes, and is not run again');
system_or_bail('pg_ctl', '-D', $node->data_dir, 'stop');

# ---- the result is kept for the same server ----

$node->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'");
$node->start;
$c->sql(1, 'SELECT mgrepl.bootstrap()');
$c->wait_synced(1);
my $passed = $node->data_dir . '/pg_stat_tmp/mgrepl_self_test';
utime 0, 0, $passed or die "$passed: $!";
$node->restart;
$c->wait_synced(1);
is((stat $passed)[9], 0, 'the same server is not tested again');

restart_without('heap_callbacks');
reason_becomes(qr/patch [^:]*"heap_callbacks"/, 'a member whose server has changed is tested again');
is($c->status(1, 'node_state'), 'NON_PRIMARY', '... and does not serve');
is($c->sql(1, 'SELECT obstacle FROM mgrepl.check_restart()'), '', '... but may be restarted');
like(MgCluster::tool('', 'doctor', '-d', $node->connstr('main'))->{out},
	qr/"heap_callbacks".*\n.*condition self_test/, 'doctor names the patch');
restart_without('none');
ok($c->wait_synced(1), 'the previous server serves again');

done_testing();
