# The statements of PostgreSQL's regression suite, said in other ways (retell.py): in transactions,
# savepoints, functions and triggers, from three nodes, between migrations and beside other sessions.
# No node leaves, and all hold the same behind every few statements.
#
# A fourth node is away meanwhile, and catches up from the log: it applies in groups what the
# others have applied one by one.

use strict;
use warnings;

use File::Basename qw(dirname);
use IPC::Run;
use MgCluster;
use MgSeed;
use PostgreSQL::Test::Utils;
use Test::More;

my $work = $ENV{MG_WORK};
my $seed = MgSeed::init();
my %only = map { ($_ => 1) } split ' ', $ENV{ONLY};


my $c = MgCluster->new(nodes => 4, mode => 'optimistic', databases => '', conf => q{
mgrepl.debug_keep_unlogged = on
log_min_messages = warning
max_prepared_transactions = 10
max_worker_processes = 32
allow_in_place_tablespaces = on
jit = off
mgrepl.suspect_timeout = 10s
mgrepl.inactive_timeout = 20s
});

for my $line (slurp_file("$work/source/regress/parallel_schedule") =~ /^test:(.*)/mg)
{
	my @files = grep { !%only || $only{$_} || $_ eq 'test_setup' } split ' ', $line or next;
	my $name = @files > 1 ? "$files[0] to $files[-1]" : $files[0];

	$c->node(4)->stop;
	$c->wait_size(3, 1 .. 3);
	my $told = '';
	ok(IPC::Run::run([ '/usr/bin/python3', dirname(__FILE__) . '/retell.py', $seed, "$work/source/regress", "$work/lib",
				(map { $c->node($_)->connstr('postgres') } 1 .. 3), '--', @files ], '>&', \$told), "$name: no fault") or diag($told);
	$c->start_node(4);
	$c->wait_synced(4, 300);
	$c->same_content("$name: the node that was away has the same");
}
unlike(slurp_file($c->node($_)->logfile), qr/INCONSISTENT|snapshot: needed/, "node $_ has needed no new data") for $c->all;

MgLogs::expect(MgLogs::of_postgresql_tests());
done_testing();
