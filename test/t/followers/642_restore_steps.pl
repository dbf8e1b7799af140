# Each step of mgreplctl restore --in-place gets a failure and an interruption.  The cluster then
# serves its old data, unless the new data is in place already, and the same command succeeds.

use strict;
use warnings;

use Fcntl qw(LOCK_EX);
use File::Path qw(rmtree);
use IPC::Run;
use MgCluster;
use MgJoin qw(data port sockets options must sql try_sql start stop invite init);
use MgSeed;
use MgSteps;
use PostgreSQL::Test::Utils;
use Test::More;

MgSeed::init();
MgLogs::expect_cancels();

local $ENV{PG_CLUSTER_CONF_ROOT} = '/nonexistent';
delete local @ENV{qw(PGUSER PGDATABASE PGDATA)};

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
my $rows = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};
my @restore = (qw(mgreplctl restore --in-place --mark=good), '--pgdata=' . data('a'),
	"--backup=$dir/backup", "--archive=$dir/archive");
my $printed;
my $generation = 0x8000;    # of the initial branch

sub serves { my ($name) = @_; return MgCluster::wait_for("node $name", sub { (try_sql($name, $rows))[0] }); }

mkdir "$dir/archive" or BAIL_OUT("archive: $!");
init('a', '--set=archive_mode=on', "--set=archive_command=cp %p $dir/archive/%f");
must('join', invite('a', 'b'), options('b'), qw(-- --no-sync));
must('backup', '-h', sockets(), '-p', port('a'), "--target=$dir/backup", qw(-- --no-sync));
sql('a', q{SELECT mgrepl.mark('good')});

# The old cluster has a row that the backup lacks.
sub prepare
{
	must('join', $printed =~ /(mgrepl\d:\S+)/, '--replace', '--pgdata=' . data('b')) if $printed;
	$printed = undef;
	rmtree([ map { glob data($_) . '/pgsql_tmp.mgrepl_kept.*' } qw(a b) ]);
	sql('b', 'INSERT INTO t VALUES (2)');
	return @restore;
}

sub after_failure
{
	my ($output) = @_;

	if ($output =~ /the data is restored, but/)
	{
		return like((try_sql('b', $rows))[1], qr/closed/, 'the other node stays closed');
	}
	is(serves('a') . '|' . serves('b'), '1 2|1 2', 'both nodes serve the old data');
	return is_deeply([ glob data('a') . '/pgsql_tmp.mgrepl_{kept,rest}*' ], [], 'no copy is left');
}

sub after_success
{
	($printed) = @_;
	my $before = $generation;

	$generation = hex sql('a', q{SELECT left(value, 4) FROM mgrepl.status WHERE name = 'branch'});
	cmp_ok($generation, '>', $before, 'each restore of the same backup takes a later generation');
	is(sql('a', $rows, 'SHOW archive_mode'), "1\non", 'the node serves the restored data, and archives');
	ok(scalar(() = glob data('a') . '/pgsql_tmp.mgrepl_kept.*/global/pg_control'), 'the old data is kept');
	like($printed, qr/ join --token=- --start --replace$/m, 'the command for the other node is printed');
	return like((try_sql('b', $rows))[1], qr/closed/, 'the other node is closed');
}

# Only the first restore finds the node on the backup's timeline, and makes it archive its WAL.  No
# later run has those steps, so the cases come from the second.
subtest('the first restore', \&after_success, must((prepare())[ 1 .. $#restore ]));

MgSteps::check(prepare => \&prepare, after_failure => \&after_failure, after_success => \&after_success,
	always => [qr/^fail at statement BEGIN; SET LOCAL mgrepl.dirty_reads/], sample => 1);

# A killed command cannot undo anything, so the next one does.
subtest 'a kill during recovery' => sub {
	my $blocked = "--set=restore_command=case %p in pg_wal/*) touch $dir/recovering; "
	  . "flock $dir/gate false ;; *) cp $dir/archive/%f %p; esac";
	open(my $gate, '>', "$dir/gate") or die "gate: $!";
	flock($gate, LOCK_EX) or die "gate: $!";
	my $run = IPC::Run::start([ prepare(), $blocked ], '>&', \my $output);

	MgCluster::wait_for('recovery', sub { -e "$dir/recovering" });
	like(MgCluster::tool('', @restore[ 1 .. $#restore ])->{err}, qr/another restore is running/,
		'a second command is refused');
	$run->signal('KILL');
	$run->finish;
	close $gate;
	$output = must(@restore[ 1 .. $#restore ]);
	like($output, qr/undoing a restore that did not finish/, 'the next command begins with the old data');
	after_success($output);
};

done_testing();
