# A script that sources test/lib/guard.sh leaves no server running, however it ends.

use strict;
use warnings;

use Cwd qw(abs_path);
use FindBin;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $tree = abs_path("$FindBin::RealBin/../../..");
my $dir = PostgreSQL::Test::Utils::tempdir;
my $node = PostgreSQL::Test::Cluster->new('left');

$node->init;
append_to_file("$dir/runner", <<'SH');
cd "$1" || exit 1
. test/lib/guard.sh
pg_ctl -s -D "$2" -l "$2/../log" start >/dev/null || exit 1
echo "$$ $(head -n 1 "$2/postmaster.pid")"
read -r status
exit "$status"
SH
delete $ENV{MG_GUARDED};

# Each case gets the IDs of the guard, the script and the postmaster, and returns the script's input.
my @cases = (
	[ 'a normal exit',               7,   sub { "7\n" } ],
	[ 'SIGINT to the process group', 130, sub { kill '-INT', $_[0]; '' } ],
	[ 'SIGTERM to the guard',        143, sub { kill 'TERM', $_[0]; '' } ],
	[ 'SIGKILL to the script',       137, sub { kill 'KILL', $_[1]; '' } ],
	[ 'SIGKILL to the guard',        137, sub { kill 'KILL', $_[0]; '' } ],
	[ 'SIGKILL to the process group, with a frozen server', 137, sub { kill 'STOP', $_[2]; kill '-KILL', $_[0]; '' } ]);

for my $case (@cases)
{
	my ($name, $expected, $end) = @$case;
	my ($input, $output) = ('', '');
	my $run = IPC::Run::start(
		[ 'bash', '-c', 'echo $$; exec bash "$@"', 'bash', "$dir/runner", $tree, $node->data_dir ],
		init => sub { setpgrp 0, 0; $SIG{INT} = 'DEFAULT'; },    ## no critic (RequireLocalizedPunctuationVars)
		'<', \$input, '>', \$output, IPC::Run::timeout(MgCluster::limit_s(60)));

	$run->pump until $output =~ /\n.*\n/;
	my @pids = split ' ', $output;
	$input = $end->(@pids);

	$run->pump while $run->pumpable && -e "/proc/$pids[1]";

	# The supervisor holds the output open until it is done.
	$run->finish;
	my ($status) = $run->full_results;
	is($status & 127 ? 128 + ($status & 127) : $status >> 8, $expected, "$name: the exit status");
	ok(!kill(0, $pids[2]) && !-e $node->data_dir . '/postmaster.pid', "$name: the server has shut down");
}

# The shell starts this reader as a child of the guard, and it exits only after the guard.
my $piped = '';
IPC::Run::run([ 'bash', '-c', 'perl "$0" echo done > >(cat); echo "status $?" >&2', "$tree/test/lib/guard" ],
	'>&', \$piped, IPC::Run::timeout(MgCluster::limit_s(60)));
is(join(',', sort split /\n/, $piped), 'done,status 0', 'the guard does not wait for an inherited child');

done_testing();
