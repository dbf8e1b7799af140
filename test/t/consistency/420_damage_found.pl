# Each kind of damaged file names its node, and SQL cannot imitate one.  The finding survives a
# restart, and clears itself after a repair that loses no rows.  No node rebuilds itself here.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use MgHttp;
use PostgreSQL::Test::Utils qw(append_to_file system_or_bail);
use Test::More;

MgLogs::expect(
	qr/mgrepl: verification of/,
	qr/data files are damaged/,
	qr/mgrepl: could not verify/,
	qr/(?:page|checksum) verification fail/);

my $c = MgHttp::cluster(nodes => 3, checksums => 0,
	conf => $MgCluster::transfer_conf . "autovacuum = off\n");

sub create_tables
{
	my ($cluster, @names) = @_;
	$cluster->sql(1, join '', map { <<"SQL" } @names);
CREATE TABLE $_ (id int PRIMARY KEY, note text, long text);
ALTER TABLE $_ ALTER long SET STORAGE external;
CREATE INDEX ${_}_note ON $_ (note);
INSERT INTO $_ SELECT g, repeat('x', 100), repeat('y', 3000 * (g = 1)::int)
FROM generate_series(1, 200) g;
SQL
	$cluster->settle;
	return;
}

sub findings
{
	$c->main->sql(1, 'SELECT mgrepl.verify()');
	return $c->main->sql(1, q{SELECT table_name, result, nodes FROM mgrepl.verify_findings
		ORDER BY table_name COLLATE "C"});
}

sub tool
{
	my ($command) = @_;
	my $r = MgCluster::tool('', $command, '-h', '127.0.0.1', '-p', $c->node(1)->port);
	return $r->{out} . $r->{err};
}

# ---- errors that only look like damage ----
$c->sql(1, <<'SQL');
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE TABLE own (id int PRIMARY KEY);
INSERT INTO own VALUES (1);
CREATE FUNCTION peek(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	IF current_setting('application_name') <> 'origin' THEN
		PERFORM FROM public.own WHERE id = 1;
	END IF;
	RETURN 1;
END $$;
CREATE FUNCTION claim(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	IF current_setting('application_name') <> 'origin' THEN
		RAISE 'invalid page in block 0 of relation base/5/1' USING ERRCODE = 'XX001';
	END IF;
	RETURN 1;
END $$;
SQL

# peek() reads the index that is being built.  Later versions of PostgreSQL detect that.
for my $case ([ claim => qr/invalid page/ ], [ peek => qr/could not read block|reindexed/ ])
{
	my ($function, $error) = @$case;
	my $index = "SET ROLE app; CREATE INDEX ON own ($function(id))";
	like($c->try(2, $index)->{err}, $error, "$function() fails in a session");
	like($c->try(1, "SET application_name = origin; $index")->{err}, $error, 'and in a trial');
}
is(join('', map { $c->status($_, 'damage') } $c->all), '', 'that is not damage');
like($c->main->try(1, 'SET ROLE app; SELECT mgrepl.clear_damage()')->{message},
	qr/permission denied/, 'an application cannot clear a finding');

# ---- an index that verification does not scan, while its page is cached ----
create_tables($c, 'orders');
$c->sql(2, 'CHECKPOINT');
is(findings(), '', 'intact files give no finding');
MgDamage::spoil_page(MgDamage::file_of($c, 2, q{'orders_note'}), 1);
is(findings(), '|damaged|n2', 'verification reads every file');
like($c->status(2, 'damage'), qr/^invalid page in block 1 of file "base/, 'the node has the cause');
ok(MgDamage::wait_named($c, 3, 'n2'), 'the other members name the node');
is(join(' ', map { MgHttp::get($_, '/health')->{status} } $c->all), '200 503 200',
	'only its health check fails');
like(MgHttp::get(2, '/metrics')->{content}, qr/^mgrepl_damaged 1$/m, 'its metrics show it');
like(tool('status'), qr/n2 .*DAMAGED/, 'so does status');
my $doctor = tool('doctor');
like($doctor, qr/^n2: its data files are damaged: invalid page/m, 'and doctor');
like($doctor, qr/^n1: data checksums are off$/m, 'which also misses the checksums');
like($c->main->try(2, q{SELECT mgrepl.donate('new')})->{message}, qr/damaged, so it cannot donate/,
	'the node is no donor');

MgDamage::while_stopped($c, 2, sub { });
is(MgHttp::get(2, '/health')->{status}, 503, 'the finding survives a restart');
like($c->main->try(2, 'SELECT mgrepl.clear_damage()')->{message}, qr/still damaged: invalid page/,
	'it cannot be cleared before the repair');
$c->sql(2, 'REINDEX INDEX orders_note');
ok(MgDamage::wait_named($c, 1, 'none'), 'after it, the finding clears itself');
is(findings(), '', 'verification agrees');

# ---- each kind of read error ----
my $dir = PostgreSQL::Test::Utils::tempdir();
append_to_file("$dir/eio.c", <<'C');
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define FAIL_READS(name) \
	ssize_t name(int fd, void *to, size_t n, off_t at) \
	{ \
		struct stat st; \
		if (fstat(fd, &st) == 0 && st.st_ino == strtoull(getenv("BAD_INODE"), NULL, 10) && \
			access("reads_work", F_OK) != 0) \
			return errno = EIO, -1; \
		return ((__typeof__(&name)) dlsym(RTLD_NEXT, #name))(fd, to, n, at); \
	}
FAIL_READS(pread)
FAIL_READS(preadv)
C
system_or_bail('cc', '-shared', '-fPIC', '-o', "$dir/eio.so", "$dir/eio.c", '-ldl');

my $toast = q{(SELECT reltoastrelid FROM pg_class WHERE relname = '%s')};
my $zeros = "\0" x $MgDamage::page_bytes;
my %kinds = (
	heap_page    => [ q{'%s'},      sub { MgDamage::spoil_page($_[0], 1) } ],
	heap_short   => [ q{'%s'},      sub { truncate $_[0], $MgDamage::page_bytes } ],
	heap_missing => [ q{'%s'},      sub { unlink $_[0] } ],
	heap_eio     => [ q{'%s'},      sub { } ],
	key_page     => [ q{'%s_pkey'}, sub { MgDamage::spoil_page($_[0], 1) } ],
	key_zeros    => [ q{'%s_pkey'}, sub { MgDamage::overwrite($_[0], length $zeros, $zeros) } ],
	note_missing => [ q{'%s_note'}, sub { unlink $_[0] } ],
	toast_page   => [ $toast,       sub { MgDamage::spoil_page($_[0], 0) } ],
	toast_zeros  => [ $toast,       sub { MgDamage::overwrite($_[0], 0, $zeros) } ]);
my @tables = sort keys %kinds;
create_tables($c, @tables);
create_tables($c->main, 'in_main');
my %files = map { $_ => MgDamage::file_of($c, 2, sprintf $kinds{$_}[0], $_) } @tables;
my $in_main = MgDamage::file_of($c->main, 2, q{'in_main'});

sub restart_with_read_errors
{
	my ($change) = @_;
	local $ENV{BAD_INODE} = (stat $files{heap_eio})[1];
	local $ENV{LD_PRELOAD} = join ' ', $ENV{LD_PRELOAD} // (), "$dir/eio.so";
	return MgDamage::while_stopped($c, 2, $change);
}

# ---- an I/O error that passes, also for an applier ----
# The other files are still intact, because a node that clears such a finding checks them all.
restart_with_read_errors(sub { });
is($c->status(2, 'damage'), '', 'a cleared finding does not return at a restart');
like($c->try(2, 'SELECT max(note) FROM heap_eio')->{message}, qr/could not read block/,
	'a session meets an I/O error');
like($c->status(2, 'damage'), qr/could not read block/, 'which is evidence');

my $reads_work = $c->node(2)->data_dir . '/reads_work';
$c->sql(1, q{UPDATE heap_eio SET note = 'new' WHERE id = 2});
$c->wait_log(2, qr/retrying until it succeeds: could not read block/);
append_to_file($reads_work, '');
ok(MgDamage::wait_named($c, 2, 'none'), 'the finding clears when the page is readable');
ok($c->wait_sql(2, 'SELECT note FROM heap_eio WHERE id = 2', 'new'), 'and the node continues');
is(findings(), '', 'with the same rows as the others');

# ---- all kinds at once ----
restart_with_read_errors(sub {
	unlink $reads_work;
	$kinds{$_}[1]->($files{$_}) for @tables;
	truncate $in_main, $MgDamage::page_bytes;
});
like($c->try(2, 'SELECT count(*) FROM heap_missing')->{message}, qr/could not open file/,
	'a session meets a missing file');
is($c->status(2, 'damage'), '', 'which alone is no evidence');

like(tool('check'), qr/data files may be damaged on n2\n.*Verification was started/,
	'check names the node, and starts a pass');
$c->main->wait_sql(1, q{SELECT count(*) > 0 FROM mgrepl.verify_findings}, 't');
is(findings(), join("\n", map { "public.$_|damaged|n2" } sort @tables, 'in_main'),
	'verification names the node for each table');

# ---- a base backup of a node with checksums ----
my $index_file = MgDamage::file_of($c, 3, q{'heap_page_note'});
MgDamage::while_stopped($c, 3,
	sub { system_or_bail('pg_checksums', '--enable', '--no-sync', $c->node(3)->data_dir) });
unlike(findings(), qr/n3/, 'correct checksums give no finding');
MgDamage::overwrite($index_file, 2 * $MgDamage::page_bytes - 100, 'damage');
$c->node(3)->command_fails([ 'pg_basebackup', '-D', "$dir/backup", '--no-sync', '-c', 'fast' ],
	'a base backup fails on a wrong checksum');
ok(MgDamage::wait_named($c, 1, 'n2 n3'), 'the node learns from that');

# ---- all members are damaged ----
$c->sql(1, 'CHECKPOINT');
MgDamage::spoil_page(MgDamage::file_of($c, 1, q{'heap_page_note'}), 1);
like(findings(), qr/^\|damaged\|n[13], n[13]$/m, 'verification finds further nodes');
$c->node($_)->append_conf('postgresql.conf', 'mgrepl.auto_rebuild = on') for $c->all;
MgDamage::wait_named($c, $_, 'n1 n2 n3') for $c->all;
$c->node($_)->reload for $c->all;
for my $i ($c->all)
{
	MgCluster::wait_for("n$i to stay", sub {
		$c->node($i)->log_contains(qr/damaged node stays in the cluster: no undamaged member/) });
}
$c->sql(2, 'INSERT INTO orders VALUES (0)');
is($c->sql(1, 'SELECT count(*) FROM orders'), 201, 'without a donor, the nodes keep running');

$c->node($_)->append_conf('postgresql.conf', 'mgrepl.auto_rebuild = off') for $c->all;
$c->node($_)->reload for $c->all;
append_to_file($reads_work, '');
$c->sql(1, 'DROP TABLE ' . join ', ', @tables);
$c->main->sql(1, 'DROP TABLE in_main');
findings();
ok(MgDamage::wait_named($c, 1, 'none'), 'dropping the relations clears all findings');
done_testing();
