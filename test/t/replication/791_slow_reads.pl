# A node whose page reads are slow starts extra appliers, and ends them when they are idle.  It does
# without them if it cannot fork, or if mgrepl.appliers is set.

use strict;
use warnings;

use File::Basename qw(dirname);
use MgCluster;
use MgLocks qw(must);
use MgProcesses;
use PostgreSQL::Test::Utils;
use Test::More;

# Each row has its own page.
my $table = q{CREATE TABLE wide (id int PRIMARY KEY, n int, v char(500)) WITH (fillfactor = 10);
	INSERT INTO wide SELECT g, 0, '' FROM generate_series(1, 700) g;};
my $c = MgCluster->new(nodes => 2, calm => 1, setup => $table,
	conf => "autovacuum = off\nmgrepl.fc_limit = 10000\nmgrepl.verify_interval = 0\n");
my $node = $c->node(2);
my $gate = $node->data_dir . '/reads_wait';

$c->main->sql(1, $table);
$c->settle;

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -o), "$dir/slow.so",
	dirname($INC{'MgCluster.pm'}) . '/slow_reads.c', '-ldl');

my @inodes = map {
	(stat $node->data_dir . '/' . $_->sql(2, q{SELECT pg_relation_filepath('wide')}))[1]
} $c, $c->main;

# Node 2 restarts with empty buffers, and sees one processor.
sub restart_with_slow_reads
{
	my ($cpus) = slurp_file('/proc/self/status') =~ /^Cpus_allowed_list:\s*(\S+)/m;
	local $ENV{SLOW_INODES} = " @inodes ";
	local $ENV{LD_PRELOAD} = join ' ', $ENV{LD_PRELOAD} // (), "$dir/slow.so";

	$node->stop;
	system_or_bail(qw(taskset -pc), $cpus =~ /^(\d+)/, $$);
	$c->start_node(2);
	system_or_bail(qw(taskset -pc), $cpus, $$);
	$c->wait_synced($_) for $c->all;
	$c->settle;
	return;
}

# Node 1 commits all of these updates before node 2 has read its first page.
sub make_backlog
{
	my ($database, @ids) = @_;

	append_to_file($gate, '');
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	$database->sql(1, join '', map { "UPDATE wide SET n = n + 1 WHERE id = $_;\n" } @ids);
	unlink $gate or die "$gate: $!";
	return;
}

my $appliers = q{FROM pg_stat_activity
	WHERE backend_type = 'mgrepl applier' AND datname = current_database()};

restart_with_slow_reads();
is($c->main->sql(2, "SELECT count(*) $appliers"), 1, 'an idle node has one applier for each core');

for my $case ([ $c->main, 'the main database' ], [ $c, 'a further database' ])
{
	my ($database, $name) = @$case;

	make_backlog($database, 1 .. 500);
	ok($database->wait_sql(2, "SELECT count(*) BETWEEN 2 AND 16 $appliers", 't'),
		"$name gets extra appliers");
	$c->settle;
	is($database->sql(2, 'SELECT sum(n) FROM wide WHERE id = ANY (ARRAY[1, 250, 500])'),
		3, '... and has the updates');
}
ok($_->wait_sql(2, "SELECT count(*) <= 1 $appliers", 't'), 'idle extra appliers end')
  for $c->main, $c;

# ---- the server cannot fork ----
my $session = $c->main->session(2);
my $undo = MgProcesses::fail_forks(($c->processes(2))[0]);

make_backlog($c->main, 501 .. 600);
$c->wait_log(2, qr/could not fork (background )?worker process/);
must($session, 'SELECT mgrepl.wait_for_seqno(' . $c->status(1, 'committed_seqno') . ', 600000)');
is($session->run('SELECT n FROM wide WHERE id = 600')->{out},
	1, 'the permanent applier suffices while forks fail');
$undo->();
$session->quit;
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'out_of_processes'}, 0);

# ---- an explicit number ----
$node->append_conf('postgresql.conf', 'mgrepl.appliers = 2');
restart_with_slow_reads();
make_backlog($c->main, 1 .. 300);
$c->settle;
is($c->main->sql(2, "SELECT count(*) $appliers"), 2, 'an explicit mgrepl.appliers is the limit');

# The final comparison reads every page.
$node->restart;
$c->wait_synced($_) for $c->all;

done_testing();
