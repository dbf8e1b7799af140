# mgreplctl restore to a target that is not archived yet, across a gap, and after a failed attempt.

use strict;
use warnings;

use IPC::Run;
use Fcntl ();
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
mkdir "$dir/$_" or BAIL_OUT("$_: $!") for qw(archive space);
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";

my $c = MgCluster->new(
	nodes => 2,
	calm => 1,
	setup => 'CREATE TABLE t (id int PRIMARY KEY)',
	node_conf => { 2 => "archive_mode = on\narchive_command = 'cp %p $dir/archive/%f'\n" });
my $port = PostgreSQL::Test::Cluster::get_free_port();
my %source = map { $_ => '--source=' . $c->node($_)->connstr('postgres') } $c->all;
my @restore = (
	'restore', "--backup=$dir/backup", "--archive=$dir/archive", "--pgdata=$dir/copy",
	"--tablespace-mapping=$dir/backup.space=$dir/copy.space", "--server-port=$port",
	'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());

sub stop_copy
{
	system(qw(pg_ctl -s -m immediate stop -D), "$dir/copy") if -e "$dir/copy/postmaster.pid";
	return;
}

END { local $?; stop_copy() if $dir; }

sub restores
{
	my ($options, $exit, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $r = MgCluster::tool('', @restore, @$options);
	return like("$r->{exit}: $r->{out}$r->{err}", qr/^$exit: .*$message/s, $name);
}

sub read_and_remove_copy
{
	my ($out, $err) = run_command(
		[
			qw(psql -XAtq -d postgres -h), $c->node(2)->host, '-p', $port,
			'-c', 'SET mgrepl.dirty_reads = on', '-c', 'SELECT array_agg(id ORDER BY id) FROM t'
		]);
	stop_copy();
	system_or_bail('rm', '-rf', "$dir/copy", "$dir/copy.space");
	return "$out$err";
}

$c->sql(2, "SET mgrepl.replicate = off;\nCREATE TABLESPACE space LOCATION '$dir/space'");
system_or_bail(qw(mgreplctl backup -d), $c->node(2)->connstr('postgres'), "--target=$dir/backup",
	qw(-- --no-sync -T), "$dir/space=$dir/backup.space");
$c->sql(2, "SET mgrepl.replicate = off;\nDROP TABLESPACE space");
append_to_file("$dir/backup/postgresql.conf", "logging_collector = on\n");
$c->sql(1, 'INSERT INTO t VALUES (1)');

# ---- a mark that the node has not even applied ----
$c->settle;
$c->main->pause_appliers(2);
my $gtid = $c->main->unconfirmed(1, q{SELECT mgrepl.mark('recent')});
restores([ '--mark=recent', $source{2}, '--timeout=1' ],
	1, qr/did not catch up/, '--source waits for the node to catch up');
$c->resume(2);
$c->sql(2, 'DELETE FROM t');

restores(['--mark=recent'], 5, qr/has no mark "recent".*--source.*pg_switch_wal/s,
	'without --source, the error explains how to archive the mark');
restores(['--time=2001-02-03 04:05 PM JST'], 5, qr/2001-02-03 07:05:00\S+ is before the end of the backup/,
	'a time before the backup is refused');
restores(['--time=2027-02-30 12:00:00+00'], 5, qr/is not a time: .*out of range/,
	'... and so is one that does not exist');
ok(!-e "$dir/copy", '... before anything is copied');
restores(['--set=recovery_target_xid=4000000000'], 1, qr/recovery ended before/,
	'the server reports another kind of target that it has missed');
is_deeply([ glob "$dir/copy/* $dir/copy.*" ], ["$dir/copy/server.log"], '... and only the log remains');

append_to_file("$dir/copy/notes", 'keep');
restores([], 5, qr/is not empty/, 'a directory with any other file is refused');
ok(unlink("$dir/copy/notes"), '... and keeps that file');
restores(['--source='], 2, qr/--source is empty/, 'an empty source is refused');
restores(["--source=host=$dir"], 3, qr/socket/, 'an unreachable source is reported');
restores([ $source{1} ], 5, qr/not the node that was backed up/, 'another member is refused');

restores([ '--mark=recent', $source{2} ], 0, qr/GTID: \Q$gtid\E$/m, 'the next attempt reaches the mark');
is(read_and_remove_copy(), '{1}', '... with the deleted row');

# ---- progress, while the archive does not answer ----
append_to_file("$dir/gate", '');
sysopen my $gate, "$dir/gate", Fcntl::O_RDONLY or die "$dir/gate: $!\n";
flock $gate, Fcntl::LOCK_EX or die "$dir/gate: $!\n";
my $blocked = "case %p in pg_wal/RECOVERYXLOG) flock $dir/gate true; esac";
my $said = '';
my $slow = IPC::Run::start(
	[ 'mgreplctl', @restore, '--mark=recent', "--set=restore_command=$blocked; cp $dir/archive/%f %p" ],
	'>', \$said);
MgCluster::wait_for('progress', sub { $slow->pump_nb; $said =~ /^recovery:.*\n/m });
close $gate;
like($said, qr/^recovery: +0% +0 of [1-9]\d* WAL files/m, 'a slow recovery shows its progress');
ok($slow->finish, '... and ends');
read_and_remove_copy();

# ---- files that must not be removed ----
restores([ '--mark=recent', '--set=recovery_target_action=shutdown' ],
	1, qr/copy is kept/, 'a server that stops at its target is reported');
ok(-e "$dir/copy/PG_VERSION", '... and keeps its data');
system_or_bail('rm', '-rf', "$dir/copy", "$dir/copy.space");

append_to_file("$dir/space/notes", 'keep');
my @indirect = map { s{/copy[.]space$}{/copy/../space}r } @restore;
like(MgCluster::tool('', @indirect, '--mark=recent')->{err},
	qr/is not empty/, 'a used directory is refused when its path leads through the copy');
ok(-e "$dir/space/notes", '... and keeps its files');

# ---- a time after the last commit, on a node that has left its cluster ----
$c->sql(2, 'INSERT INTO t VALUES (2)');
$c->main->sql(2, 'SELECT mgrepl.leave()');
$c->wait_size(1, 1);
my $time = $c->sql(1, 'SELECT now()');
restores([ "--time=$time", $source{2} ], 0, qr/may lack.*GTID/s, 'a time without a later commit is reached');
is(read_and_remove_copy(), '{2}', '... with the last commit');

# ---- an archive that continues beyond the reach of the backup ----
restores([], 0, qr/GTID.*last recovered commit is from \d{4}-/s, 'without a target, the reached time is printed');
is(read_and_remove_copy(), '{2}', '... and the copy has the last commit');
my ($last) = reverse grep { /^[0-9A-F]{24}$/ } map { s{.*/}{}r } glob "$dir/archive/*";
my %later = (
	'a missing file' => substr($last, 0, 16) . sprintf('%08X', hex(substr $last, 16) + 2),
	'a state transfer' => '7FFFFFFF000000000000000A');
for my $cause (sort keys %later)
{
	append_to_file("$dir/archive/$later{$cause}", 'WAL');
	restores([], 5, qr/cannot reach the end.*continues to $later{$cause}.*Use a backup.*--earlier-end/s,
		"after $cause, restore names the backup that it needs");
	unlink "$dir/archive/$later{$cause}";
}
append_to_file("$dir/archive/README", "A text holds no WAL.\n");
append_to_file("$dir/archive/tuesday.tar", "\0");
restores([], 5, qr/"tuesday.tar" may contain WAL.*--earlier-end/s, 'an unknown file may have later WAL');
restores(["--set=restore_command=cp $dir/archive/%f %p"], 5, qr/cannot tell the end.*--earlier-end/s,
	'... and so may the archive of a command');
restores(["--archive=$dir/space"], 5, qr/has no WAL of this backup/, 'another directory is refused');
restores(['--earlier-end'], 0, qr/GTID/, '--earlier-end accepts that');
is(read_and_remove_copy(), '{2}', '... and recovers what it can');

# ---- a failing archiver ----
rename "$dir/archive", "$dir/moved" or BAIL_OUT("archive: $!");
restores([ $source{2}, "--archive=$dir/moved", '--timeout=1' ],
	1, qr/did not archive WAL file \w{24}.*pg_stat_archiver/s, 'a failing archiver is reported');
ok(!-e "$dir/copy", '... before anything is copied');
$c->node(2)->stop('immediate');

done_testing();
