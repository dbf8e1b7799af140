# test/bench/sequences.pl - what it costs that sequence values follow time.
#
# bench.pl calls it, if BENCH_FILTER matches "sequences".  Two clusters of three nodes take turns
# under inserts with a serial key on all nodes.  They differ in mgrepl.monotonic_sequences.

use strict;
use warnings;

my $seconds = $ENV{BENCH_SECONDS} || 5;
my $clients = 9;
my $target  = 0.9;

sub cluster_with_order
{
	my ($setting) = @_;
	my @servers =
	  make_cluster("order_$setting", "mgrepl.mode = transparent\nmgrepl.monotonic_sequences = $setting", 1);

	query($servers[0], 'CREATE TABLE event (id bigserial PRIMARY KEY, client int)');
	return { name => $setting, servers => \@servers, from => \@servers };
}

sub measure_sequences
{
	my ($work) = @_;
	my $filter = $ENV{BENCH_FILTER} || '.';

	return if 'sequences' !~ $filter;
	my ($off, $on) = map { cluster_with_order($_) } qw(off on);

	append("$work/serial.sql", "INSERT INTO event (client) VALUES (:client_id);\n");
	run_in_turns(["-M prepared -f '$work/serial.sql'"], $clients, $seconds, $off, $on);
	print json(
		system         => 'sequences',
		script         => 'serial-insert',
		clients        => $clients,
		ratio          => ratio($on, $off, 'tps'),
		target         => "ratio >= $target",
		met            => $on->{tps} >= $target * $off->{tps} ? 'yes' : 'no',
		cpu_ratio      => ratio($on, $off, 'cpu'),
		values_per_row => query($on->{servers}[0], 'SELECT round(1.0 * max(id) / count(*), 1) FROM event'),
		map { ("$_->{name}_tps" => sprintf('%.0f', $_->{tps})) } $off, $on);
	stop(reverse @{ $_->{servers} }) for $off, $on;
	return;
}

1;
