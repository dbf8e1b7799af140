# make test-pgbackrest: the procedures of docs/admin/pgbackrest.md, with a local repository and a
# cluster that mgreplctl has created.

use strict;
use warnings;

use Carp;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir_short;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(a b copy);
my $pgbackrest = "pgbackrest --config=$dir/pgbackrest.conf";

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
local $ENV{PGHOST} = $dir;
local $ENV{PGDATABASE} = 'postgres';
delete local @ENV{qw(PGPORT PGDATA PGUSER)};

END
{
	local $?;
	system(qw(pg_ctl -s -m immediate stop -D), s{/postmaster.pid$}{}r)
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
	print "---- $_\n", slurp_file($_) for $dir ? glob "$dir/*.log" : ();
}

sub attempt
{
	my (@command) = @_;
	my $output = '';
	my $good = IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output,
		IPC::Run::timeout(MgCluster::limit_s()));
	chomp $output;
	return { ok => $good, output => $output };
}

sub must
{
	my (@command) = @_;
	my $r = attempt(@command);
	croak "@command: $r->{output}" unless $r->{ok};
	return $r->{output};
}

sub psql
{
	my ($name, @statements) = @_;
	return (qw(psql -XAtq -v ON_ERROR_STOP=1 -p), $port{$name}, map { ('-c', $_) } @statements);
}

sub sql { my (@args) = @_; return must(psql(@args)); }

sub stanza
{
	my ($name, @args) = @_;
	return (split(' ', $pgbackrest), "--stanza=$name", @args);
}

sub wait_until
{
	my ($name, $condition) = @_;
	return MgCluster::wait_for("node $name: $condition",
		sub { attempt(psql($name, "SELECT $condition FROM mgrepl.stat_node"))->{output} eq 't' }, 20);
}

sub place
{
	my ($name) = @_;
	return ("--pgdata=$dir/$name", "--server-port=$port{$name}", "--log=$dir/$name.log",
		'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());
}

sub member
{
	my ($name) = @_;
	return place($name), map { "--set=$_" } "unix_socket_directories=$dir", 'fsync=off',
	  'shared_buffers=16MB', 'mgrepl.suspect_timeout=60s', 'mgrepl.inactive_timeout=300s',
	  'archive_mode=on', "archive_command=$pgbackrest --stanza=$name archive-push %p";
}

sub archives
{
	my ($node, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $r = attempt(stanza($node, 'check'));
	return is($r->{ok} ? '' : "failed: $r->{output}", '', $name);
}

sub unpack_backup
{
	must('rm', '-rf', "$dir/unpacked");
	return must(stanza('b', "--pg1-path=$dir/unpacked", 'restore'));
}

my $rows = 'SELECT array_agg(id ORDER BY id) FROM t';
my $source = "--source=port=$port{b}";
my @restore = (qw(mgreplctl restore), place('copy'), "--backup=$dir/unpacked",
	"--restore-command=$pgbackrest --stanza=b --pg1-path=$dir/copy archive-get %f %p");

# Returns the GTID and the rows of the recovered copy.
sub recover
{
	my (@options) = @_;
	my ($gtid) = must(@restore, @options) =~ /^GTID: (.*)/m;
	my $found = sql('copy', 'SET mgrepl.dirty_reads = on', $rows);
	must(qw(pg_ctl -m immediate stop -D), "$dir/copy");
	must('rm', '-r', "$dir/copy");
	return "$gtid $found";
}

# ---- one stanza for each node ----
append_to_file("$dir/pgbackrest.conf", <<"END_CONF");
[global]
repo1-path=$dir/repository
repo1-retention-full=9
repo1-bundle=y
lock-path=$dir/lock
spool-path=$dir/spool
log-level-file=off
compress-type=lz4
start-fast=y
END_CONF
append_to_file("$dir/pgbackrest.conf",
	"[$_]\npg1-path=$dir/$_\npg1-port=$port{$_}\npg1-socket-path=$dir\n") for qw(a b);

my ($token) = must(qw(mgreplctl init --node-name=a --invite=b), member('a'),
	qw(-- --no-sync --wal-segsize=1 --auth-local=trust)) =~ /(mgrepl\d:\S+)$/m;
must(stanza('a', 'stanza-create'));
must(qw(mgreplctl join), $token, member('b'));
must(stanza('b', 'stanza-create'));
archives($_, "node $_ archives into its stanza") for qw(a b);

# ---- point-in-time recovery ----
sql('a', 'CREATE TABLE t (id int PRIMARY KEY)', 'INSERT INTO t VALUES (1)');
must(stanza('b', qw(--type=full backup)));
sql('b', 'INSERT INTO t VALUES (2)');
must(stanza('b', qw(--type=incr backup)));
my $first = sql('a', 'INSERT INTO t VALUES (3)', q{SELECT mgrepl.mark('first')}, 'DELETE FROM t');
unpack_backup();
is(recover('--mark=first', $source), "$first {1,2,3}", 'an incremental backup reaches a recent mark');

# ---- another member's WAL ----
sql('a', 'INSERT INTO t VALUES (4)');
my $segment = sql('a', 'SELECT pg_walfile_name(pg_switch_wal())');
like(attempt(stanza('b', 'archive-push', "$dir/a/pg_wal/$segment"))->{output},
	qr/ERROR.*system-id \d+ do not match/, "a stanza refuses another member's WAL");
like(attempt(stanza('b', "--pg1-path=$dir/a", "--pg1-port=$port{a}", 'backup'))->{output},
	qr/ERROR.*system-id \d+ do not match/, '... and its backup');
like(attempt(@restore, "--source=port=$port{a}")->{output},
	qr/not the node that was backed up/, '... and mgreplctl refuses it as the source');

# ---- a rebuilt member ----
my $started = sql('b', 'SELECT pg_postmaster_start_time()');
sql('b', 'SELECT mgrepl.leave()');
sql('b', sprintf q{SELECT mgrepl.rebuild('gcomm://%s')}, sql('a', 'SHOW mgrepl.listen_address'));
wait_until('b', "node_state = 'SYNCED' AND pg_postmaster_start_time() > '$started'");
archives('b', 'a rebuilt node archives into the same stanza');
like(attempt(@restore, $source)->{output}, qr/new timeline/, 'its WAL does not continue the old backup');
is(recover('--mark=first'), "$first {1,2,3}", '... which still reaches the old mark');

# A scheduled incremental backup may be the first one after an automatic rebuild.
must(stanza('b', qw(--type=incr backup)));
my $second = sql('a', 'INSERT INTO t VALUES (5)', q{SELECT mgrepl.mark('second')},
	'INSERT INTO t VALUES (6)');
must(stanza('b', qw(--repo1-retention-full=1 expire)));
unpack_backup();
is(recover('--mark=second', $source), "$second {4,5}", 'a backup of the rebuilt node reaches a mark');

# ---- members are restored in place ----
sub restore_member
{
	my ($name, $other, $missed) = @_;
	must(qw(pg_ctl -m fast stop -D), "$dir/$name");
	sql($other, "INSERT INTO t VALUES ($missed)");
	my $state = "$dir/$name/pgsql_tmp.mgrepl/node.state";
	my $had_state = -e $state;
	must(stanza($name, qw(--delta --target-timeline=current restore)));
	ok($had_state && !-e $state, "a restore removes node.state of node $name");
	must(qw(pg_ctl start -D), "$dir/$name", '-l', "$dir/$name.log");
	return wait_until($name, 'NOT pg_is_in_recovery() AND mgrepl.gtid() IS NOT NULL');
}

# Backups omit the key in the data directory, so node b keeps its key elsewhere.
sql('b', "ALTER SYSTEM SET mgrepl.key_file = '$dir/secret'");
must('cp', '-p', "$dir/b/pgsql_tmp.mgrepl_key", "$dir/secret");
must(stanza('b', qw(--type=incr backup)));
restore_member('b', 'a', 7);
wait_until('b', q{node_state = 'SYNCED'});
is(sql('b', $rows), '{4,5,6,7}', 'a node whose key is outside its data directory rejoins by itself');

must(stanza('a', qw(--type=full backup)));
restore_member('a', 'b', 8);
$token = sql('b', 'SET client_min_messages = error', q{SELECT mgrepl.invite('a')});
sql('a', "SELECT mgrepl.join('$token')");
wait_until('a', q{node_state = 'SYNCED'});
is(sql('a', $rows), '{4,5,6,7,8}', 'a node that has lost its key rejoins with a token');
archives($_, "the restored node $_ archives") for qw(a b);

# ---- a new identity ----
must(qw(pg_ctl -m fast stop -D), "$dir/b");
must(qw(mgreplctl new-identity), "--pgdata=$dir/b");
must(qw(pg_ctl start -D), "$dir/b", '-l', "$dir/b.log");
wait_until('b', q{node_state = 'SYNCED'});
must(stanza('b', 'stanza-upgrade'));
archives('b', 'after new-identity and stanza-upgrade, the node archives');
must(stanza('b', qw(--type=full backup)));
my $third = sql('a', 'DELETE FROM t WHERE id < 8', q{SELECT mgrepl.mark('third')});
unpack_backup();
is(recover('--mark=third', $source), "$third {8}", '... and its next backup reaches a mark');

# ---- the cluster is restored in place, from the files that pgBackRest has restored ----
sub restore_files
{
	my (@options) = @_;
	attempt(qw(pg_ctl -m fast stop -D), "$dir/b");
	return must(stanza('b', qw(--delta --target-timeline=current restore), @options));
}

my @in_place = (qw(mgreplctl restore --in-place), "--pgdata=$dir/b", "--log=$dir/b.log");
sql('a', 'INSERT INTO t VALUES (9)', q{SELECT mgrepl.mark('fourth')}, 'DELETE FROM t');
sql('b', 'SELECT count(*) FROM t');
my $lost = sql('b', 'SELECT pg_walfile_name(pg_switch_wal() - 1)');
archives('b', 'the mark is archived');
sql('b', 'INSERT INTO t VALUES (10)');
archives('b', '... and so is a later commit');

my ($file) = glob "$dir/repository/archive/b/*/*/$lost-*";
rename $file, "$dir/lost" or BAIL_OUT("$file: $!");
restore_files();
like(attempt(@in_place)->{output}, qr/archive continues to.*--earlier-end/s,
	'a file that the repository lacks makes the restore fail');
is(sql('a', $rows), '{10}', '... and the other member serves as before');
rename "$dir/lost", $file or BAIL_OUT("$file: $!");

restore_files(qw(--type=name --target=fourth));
($token) = must(@in_place) =~ /(mgrepl\d:\S+)/;
is(sql('b', $rows), '{8,9}', "restore --in-place recovers to pgBackRest's target");
must(qw(mgreplctl join), $token, '--replace', "--pgdata=$dir/a");
is(sql('a', $rows), '{8,9}', '... and the other member follows');
archives($_, "node $_ archives after the restore of the cluster") for qw(a b);

must(stanza('b', qw(--type=incr backup)));
sql('a', 'INSERT INTO t VALUES (11)');
sql('b', 'SELECT count(*) FROM t');
archives('b', 'a commit of the restored cluster is archived');
restore_files();
must(@in_place);
is(sql('b', $rows), '{8,9,11}', 'its next backup is restored to the end of the archive');

done_testing();
