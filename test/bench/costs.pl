# test/bench/costs.pl - what a system's servers spend, by the kernel's counters.
#
# The definitions are therefore the same for mgrepl and Galera:
#
#	messages  TCP packets with data that the nodes send to each other
#	wakeups   voluntary context switches of all threads
#	cpu_us    user and system time

use strict;
use warnings;

# By connection.  The source address excludes the sockets of delay.pl.
sub messages_sent
{
	my (@servers) = @_;
	my @ports = map { $_->{group_port} // () } @servers or return {};
	my $ports = join ' or ', map { "sport = :$_ or dport = :$_" } @ports;
	my @sockets = `ss -tinHO state established 'src 127.0.0.1 and ( $ports )'`;

	die "ss found no connection between the nodes\n" if !@sockets;
	return { map { join(' ', (split)[ 2, 3 ]) => /data_segs_out:(\d+)/ ? $1 : 0 } @sockets };
}

# By thread.
sub wakeups
{
	my (@servers) = @_;
	my @files = map { glob "/proc/$_/task/*/status" }
	  map { ($_->{pid}, children_of($_->{pid})) } @servers;

	return { map { proc_text(s{^/proc/}{}r) =~ /^voluntary_ctxt_switches:\s*(\d+)/m ? ($_ => $1) : () } @files };
}

sub cost_counters
{
	my (@servers) = @_;
	return {
		messages => messages_sent(@servers),
		wakeups  => wakeups(@servers),
		cpu_us   => { all => 1e6 * cpu_seconds(@servers) } };
}

# Calls $work, and adds what the servers spend meanwhile to %$sum.
sub add_costs
{
	my ($sum, $servers, $work) = @_;
	my $before = cost_counters(@$servers);

	$work->();
	my $after = cost_counters(@$servers);
	for my $cost (keys %$after)
	{
		$sum->{$cost} += $after->{$cost}{$_} - ($before->{$cost}{$_} // 0) for keys %{ $after->{$cost} };
	}
	return;
}

1;
