# A cluster that runs for long: `make soak`, 20 minutes (MG_SOAK_SECONDS).
#
# A light load on every node, with definitions that come and go.  At first the writeset
# log fills up, and rings in memory are touched for the first time, until the order has
# gone through the core's ring of entries.  From then on nothing grows: memory and
# descriptors of the processes, shared memory, the files of mgrepl, and what it says in
# the servers' logs.

use strict;
use warnings;

use File::Find;
use MgCluster;
use MgLoad;
use PostgreSQL::Test::Utils;
use Test::More;

my $seconds = $ENV{MG_SOAK_SECONDS} || 1200;
my $entries = 70_000;		# MG_ENTRIES_MAX, and some more
my $segment_kb = 16 * 1024;	# of the writeset log
my $c = MgCluster->new(nodes => 3, setup => $MgLoad::tables, conf => "mgrepl.gcache_size = '64MB'\n");
my $load = MgLoad->start($c, clients => 2, rate => 60, pad => 1000);

# What the processes of mgrepl and the sessions of the load hold on node $i, the
# server's shared memory, the files, and the lines that mgrepl has logged.
sub held
{
	my ($i) = @_;
	my %held = (memory_kb => 0, descriptors => 0, shared_kb => 0, files_kb => 0, said => 0);
	my %shared;
	for my $pid (split /\n/, $c->sql($i, q{SELECT pid FROM pg_stat_activity WHERE backend_type LIKE 'mgrepl%' OR application_name = 'load'}))
	{
		# PostgreSQL keeps files of tables and catalogs open, up to max_files_per_process.
		my @open = grep { (readlink($_) // '') !~ m{/(?:base|global)/} } glob "/proc/$pid/fd/*";
		my $memory = eval { slurp_file("/proc/$pid/smaps_rollup") } // next;	# it has just ended
		my $maps = eval { slurp_file("/proc/$pid/maps") } // next;
		$held{descriptors} += @open;
		$held{memory_kb} += $1 if $memory =~ /^Anonymous: +(\d+)/m;
		no warnings 'portable';
		$shared{$3} = hex($2) - hex($1) while $maps =~ m{^(\w+)-(\w+) rw-s .* (\S*/\S+.*)$}mg;
	}
	$held{shared_kb} += $_ / 1024 for values %shared;
	find({ no_chdir => 1, wanted => sub { $held{files_kb} += (-s $_ // 0) / 1024 } }, glob $c->node($i)->data_dir . '/pgsql_tmp.mgrepl*');
	$held{said} = () = slurp_file($c->node($i)->logfile) =~ /LOG:  mgrepl: /g;
	return \%held;
}

# A table comes and goes on one node after the other, and a minute passes.
my $minute = 0;
sub a_minute_passes
{
	my $end = time + 60;
	my $i = 1 + $minute++ % 3;
	my %held;

	$c->sql($i, "CREATE TABLE passing (id serial PRIMARY KEY, v text); INSERT INTO passing (v) SELECT 'x' FROM generate_series(1, 100); DROP TABLE passing");
	MgCluster::wait_for('a minute to pass', sub { time >= $end }, 90);
	for my $i ($c->all)
	{
		$held{$i} = held($i);
		diag(sprintf "minute %2d, node %d, seqno %d: %s", $minute, $i, $c->status($i, 'committed_seqno'), join ', ', map { "$_ " . int $held{$i}{$_} } sort keys %{ $held{$i} });
	}
	return \%held;
}

my $from = time;
my ($then, $now);
$then = a_minute_passes() until $then && time >= $from + $seconds / 2 && $c->status(1, 'committed_seqno') > $entries;
my $middle = $minute;
my %log_first = map { $_ => $c->status($_, 'log_first') } $c->all;
$now = a_minute_passes() until $now && time >= $from + $seconds;
$load->stop;
$load->check('after the soak');

for my $i ($c->all)
{
	my ($before, $after) = ($then->{$i}, $now->{$i});
	cmp_ok($after->{memory_kb}, '<=', $before->{memory_kb} * 1.05 + 1024, "node $i: memory does not grow");
	cmp_ok($after->{descriptors}, '<=', $before->{descriptors} + 10, '... nor do descriptors');
	cmp_ok($after->{shared_kb}, '<=', $before->{shared_kb}, '... nor shared memory');
	cmp_ok($after->{files_kb}, '<=', $before->{files_kb} + $segment_kb, '... nor the writeset log, and what lies beside it');
	cmp_ok($c->status($i, 'log_first'), '>', $log_first{$i}, '... because the log is recycled');
	cmp_ok($after->{said} - $before->{said}, '<=', $minute - $middle, '... and it says no more than a line a minute');
}

# On a machine with other work a process may stand still for longer than the others wait for it.
$c->log_clean('nothing is wrong in the logs', qr/ 57P03 /);
done_testing();
