# The server refuses to start if an assumption about PostgreSQL's internals is false, and starts
# otherwise.  The test uses altered copies of the server executable and a library that alters the
# server's memory.

use strict;
use warnings;

use File::Basename qw(dirname);
use File::Path qw(make_path);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->lone_server(main => 'postgres', without_extension => 1);
my $node = $c->node(1);
my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
$node->stop;

sub pg_config
{
	my ($option) = @_;
	return (run_command([ 'pg_config', "--$option" ]))[0];
}

# Starts and stops the server.  Returns whether it started, and its log.
sub try_start
{
	my (@options) = @_;
	my @pg_ctl = ('pg_ctl', '-D', $node->data_dir);
	unlink "$tmp/start.log";
	my $started = run_log([ @pg_ctl, '-l', "$tmp/start.log", @options, 'start' ]);
	system_or_bail(@pg_ctl, 'stop') if $started;
	return ($started, slurp_file("$tmp/start.log"));
}

sub is_refused
{
	my ($started, $log, $reason, $name) = @_;
	return ok(!$started && $log =~ /FATAL: +mgrepl .*HINT: /s && $log =~ $reason, $name)
	  || diag($log);
}

sub is_accepted
{
	my ($started, $log, $name) = @_;
	return ok($started && $log !~ /could not verify/, $name) || diag($log);
}

sub is_warned
{
	my ($started, $log, $reason, $name) = @_;
	return ok($started && $log =~ /WARNING: +mgrepl could not verify.*$reason/s, $name)
	  || diag($log);
}

# ---- texts in the executable ----

# The copy finds its libraries and shared files relative to its own location.
my $copy = "$tmp/root" . pg_config('bindir') . '/postgres';
make_path(dirname($copy));
for my $dir (sort map { pg_config($_) } qw(libdir pkglibdir sharedir))
{
	next if -e "$tmp/root$dir";
	make_path(dirname("$tmp/root$dir"));
	symlink $dir, "$tmp/root$dir" or die "could not link $dir: $!";
}
my $executable = slurp_file(pg_config('bindir') . '/postgres');

sub start_reworded
{
	my ($old, $new) = @_;
	my $bytes = $executable;
	$bytes =~ s/\Q$old\E/$new/g or die "the server does not contain \"$old\"";
	unlink $copy;
	append_to_file($copy, $bytes);
	chmod 0755, $copy or die "could not make $copy executable: $!";
	return try_start('-p', $copy);
}

is_accepted(try_start(), 'the installed server passes all checks');
is_accepted(start_reworded('division by zero', 'division by ZERO'),
	'an unrelated message may change');
for my $text (
	'canceling statement due to lock timeout', 'different definition for check constraint',
	'ATExecClusterOn', 'genfile.c', ' fk LEFT OUTER JOIN ')
{
	is_refused(start_reworded($text, $text =~ tr/a-zA-Z/A-Za-z/r),
		qr/does not contain the text "\Q$text\E"/, "a server without \"$text\" is refused");
}
is_warned(start_reworded('out of memory', 'OUT OF MEMORY'),
	qr/could not be located/, 'an executable whose messages cannot be found causes a warning');
SKIP:
{
	skip 'the compiler has inlined the text', 2 if $executable !~ / FOR KEY SHARE OF x/;
	is_accepted(start_reworded(' FOR KEY SHARE OF x', ' for key share of x'),
		'a text that a compiler may inline is not searched for');
	system_or_bail('pg_ctl', '-D', $node->data_dir, '-l', "$tmp/start.log", '-p', $copy, 'start');
	like($c->sql(1, 'CREATE EXTENSION mgrepl; SELECT * FROM mgrepl.self_test(); DROP EXTENSION mgrepl'),
		qr/^error_texts.*the check of a foreign key was not recognized/m, '... but the self-test finds a change');
	system_or_bail('pg_ctl', '-D', $node->data_dir, 'stop');
}

# ---- the server's memory ----

append_to_file("$tmp/alter.c", <<'C');
#include "postgres.h"
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>
#include "access/tableam.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/fmgrtab.h"
#include "utils/guc_tables.h"

PG_MODULE_MAGIC;
extern PGDLLEXPORT void _PG_init(void);

static shmem_startup_hook_type next_hook;
static int other_variable;

static struct config_generic *
setting(const char *name)
{
#if PG_VERSION_NUM >= 160000
	return find_option(name, false, false, ERROR);
#else
	struct config_generic **all = get_guc_variables();

	while (strcmp((*all)->name, name) != 0)
		all++;
	return *all;
#endif
}

static void
replacement(void)
{
	elog(ERROR, "a replaced function was called");	/* by the self-test */
}

static void
replace(const void *pointer)
{
	uintptr_t size = sysconf(_SC_PAGESIZE);

	if (mprotect((void *) ((uintptr_t) pointer / size * size), size, PROT_READ | PROT_WRITE) != 0)
		elog(FATAL, "mprotect failed: %m");
	*(void (**) (void)) pointer = replacement;
}

static void
shift_procs(void)
{
	PreparedXactProcs = (PGPROC *) ((char *) PreparedXactProcs + 8);
	if (next_hook)
		next_hook();
}

static void
note_signal(int signo)
{
	(void) !write(STDERR_FILENO, "signal passed on\n", 17);
}

/* Registered first, so it runs after the postmaster has unmapped its shared memory. */
static void
raise_signal(int code, Datum arg)
{
	sigset_t term;
	sigset_t before;

	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	sigprocmask(SIG_UNBLOCK, &term, &before);
	raise(SIGTERM);
	sigprocmask(SIG_SETMASK, &before, NULL);
}

#if PG_VERSION_NUM >= 190000
#define TYPED(type, name)	(&setting(name)->_##type)
#else
#define TYPED(type, name)	((struct config_##type *) setting(name))
#endif

static void
toggle_lz4(void)
{
	static const struct config_enum_entry both[] = {{"lz4", 'l'}, {"pglz", 'p'}, {NULL}};
	struct config_enum *methods = TYPED(enum, "default_toast_compression");

	methods->options = methods->options[1].name != NULL ? both + 1 : both;
}

void
_PG_init(void)
{
	const char *what = getenv("MG_ALTER");

	if (strcmp(what, "nextval") == 0)
		replace(&fmgr_builtins[fmgr_builtin_oid_index[F_NEXTVAL]].func);
	else if (strcmp(what, "cbrt") == 0)
		replace(&fmgr_builtins[fmgr_builtin_oid_index[F_CBRT]].func);
	else if (strcmp(what, "heap") == 0)
		replace(&GetHeapamTableAmRoutine()->index_build_range_scan);
	else if (strcmp(what, "fetch") == 0)
		replace(&GetHeapamTableAmRoutine()->index_fetch_tuple);
	else if (strcmp(what, "assertions") == 0)
		*TYPED(bool, "debug_assertions")->variable ^= true;
	else if (strcmp(what, "lz4") == 0)
		toggle_lz4();
	else if (strcmp(what, "signal") == 0)
	{
		sigaction(SIGTERM, &(struct sigaction) {.sa_handler = note_signal}, NULL);
		on_shmem_exit(raise_signal, 0);
	}
	else if (strcmp(what, "type") == 0)
		setting("in_hot_standby")->vartype = PGC_INT;
	else if (strcmp(what, "variable") == 0)
		TYPED(int, "max_prepared_transactions")->variable = &other_variable;
	else if (strcmp(what, "procs") == 0)
	{
		next_hook = shmem_startup_hook;
		shmem_startup_hook = shift_procs;
	}
	else
		*TYPED(int, "server_version_num")->variable = atoi(what);
}
C
my @include = map { '-I' . pg_config($_) } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @include, '-o', "$tmp/alter.so",
	"$tmp/alter.c");

# Starts the server with that library loaded "before" or "after" mgrepl.
sub start_altered
{
	my ($what, $when) = @_;
	my $libraries = $when eq 'before' ? "$tmp/alter,mgrepl" : "mgrepl,$tmp/alter";
	local $ENV{MG_ALTER} = $what;
	return try_start('-o', "-c shared_preload_libraries='$libraries'");
}

for my $when (qw(before after))
{
	is_refused(start_altered('nextval', $when), qr/function "nextval_oid".*alter\.so/s,
		"a library loaded $when mgrepl must not replace the same built-in function");
	is_accepted(start_altered('cbrt', $when), '... but may replace another one');
}
is_accepted(start_altered('heap', 'before'), 'a heap callback may be replaced before mgrepl');
is_refused(start_altered('heap', 'after'), qr/"index_build_range_scan".*alter\.so/s,
	'... but not after it');
is_refused(start_altered('fetch', 'after'), qr/"index_fetch_tuple"/x,
	'... nor the one that fetches a row for an index');
is_refused(start_altered('assertions', 'before'), qr/server\ was\ built\ \w+\ --enable-cassert/x,
	'another setting of assertions is refused');
is_refused(start_altered('lz4', 'before'), qr/server\ was\ built\ \w+\ --with-lz4/x,
	'so is a difference in LZ4 support');
like((start_altered('signal', 'before'))[1], qr/signal\ passed\ on/x,
	'the postmaster handles a shutdown signal while it has no shared memory');
is_refused(start_altered('type', 'before'), qr/"in_hot_standby" is missing or has another type/,
	'a parameter of another type is refused');
is_refused(start_altered('variable', 'before'), qr/record of parameter "max_prepared_trans/,
	'an unexpected parameter record is refused');
is_refused(start_altered('procs', 'before'), qr/array of PGPROC/,
	'another size of PGPROC is refused');

my ($major, $minor) = pg_config('version') =~ /(\d+)(?:\.(\d+))?/;
is_refused(start_altered(990000, 'before'), qr/major version 99/,
	'an unknown major version is refused');
is_accepted(start_altered($major * 10000 + 99, 'before'), 'a later minor release is accepted');
my $oldest = { 15 => 9, 16 => 5, 17 => 1 }->{$major} // 0;
SKIP:
{
	skip 'there is no earlier minor release', 1 if ($minor // 0) <= $oldest;
	MgLogs::expect(qr/could not verify that it supports this build/);
	is_warned(start_altered($major * 10000 + $oldest, 'before'), qr/older than the headers/,
		'the oldest supported minor release causes a warning');
}
SKIP:
{
	skip 'all minor releases are supported', 1 if !$oldest;
	is_refused(start_altered($major * 10000 + $oldest - 1, 'before'),
		qr/requires\ $major[.]$oldest\ or\ later/x, 'the one before it is refused');
}

# An old server must be able to load the library, or it would not reach that message.
my ($symbols) = run_command([ 'nm', '-Du', pg_config('pkglibdir') . '/mgrepl.so' ]);
for my $name (
	qw(CheckRelationOidLockedByMe GetSessionUserIsSuperuser
	DatumGetHeapTupleHeader heap_datum_check))
{
	ok($symbols =~ /\bU\ /x && $symbols !~ /\bU\ $name$/mx, "$name() need not exist at load time");
}

done_testing();
