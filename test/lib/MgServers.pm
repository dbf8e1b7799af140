# MgServers - starts, stops and pauses servers, and runs programs on their machines.
#
# Mishaps can overlap, so every method works whether a server is running, paused or stopped.

package MgServers;

use strict;
use warnings;

use parent qw(MgCluster);

use Carp;
use IPC::Run;
use MgMemory;
use MgPower;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

sub dir { my ($self, $i) = @_; return $self->node($i)->data_dir; }

# The start of each command line.  It drops the privileges that the test has under MgNetns.
sub _on_machine
{
	my %environment = MgMemory::environment(MgPower::library());

	return ($ENV{MG_INSIDE} ? qw(setpriv --ambient-caps=-all --inh-caps=-all) : (),
		'env', map { "$_=$environment{$_}" } sort keys %environment);
}

# ---- servers ----

sub _is_alive
{
	my ($pid) = @_;
	return (eval { slurp_file("/proc/$pid/stat") } // '') =~ /\) [^Z]/;
}

# A server that restarts itself keeps its process ID, but has no postmaster.pid for a moment.
sub postmaster
{
	my ($self, $i) = @_;
	my ($pid) = (eval { slurp_file($self->dir($i) . '/postmaster.pid') } // '') =~ /^(\d+)\n/;

	$pid //= $self->{postmaster}{$i};
	return $self->{postmaster}{$i} = $pid && _is_alive($pid) ? $pid : undef;
}

# The children of the postmaster whose title matches
sub children
{
	my ($self, $i, $title) = @_;
	my $pid = $self->postmaster($i) or return;

	return grep { (eval { slurp_file("/proc/$_/cmdline") } // '') =~ $title }
	  MgCluster::_children($pid);    ## no critic (ProtectPrivateSubs)
}

# Stops processes of node $i.  Returns a function that continues them.
sub suspend
{
	my ($self, $i, @pids) = @_;

	kill 'STOP', @pids;
	$self->{suspended}{$i}{$_} = 1 for @pids;
	return sub { kill 'CONT', grep { delete $self->{suspended}{$i}{$_} } @pids };
}

sub suspend_server
{
	my ($self, $i) = @_;
	my @continue = $self->suspend($i, $self->postmaster($i) // ());

	push @continue, $self->suspend($i, $self->children($i, qr/^/));
	return sub { $_->() for @continue };
}

sub responds
{
	my ($self, $i) = @_;
	return $self->postmaster($i) && !%{ $self->{suspended}{$i} // {} };
}

# Kills these servers in the same instant.
sub crash
{
	my ($self, @nodes) = @_;

	$self->suspend_server($_) for @nodes;
	my @pids = map { keys %{ delete $self->{suspended}{$_} // {} } } @nodes;
	kill 'KILL', @pids;
	MgCluster::wait_for("the processes of node @nodes to end", sub { !kill 0, @pids });
	return;
}

# A fast shutdown.  The signal is repeated, because the server may be about to restart itself.
sub halt
{
	my ($self, $i) = @_;
	my $pid = $self->postmaster($i) or return;
	my $due = 0;

	kill 'CONT', keys %{ delete $self->{suspended}{$i} // {} };
	MgCluster::wait_for("node $i to stop", sub {
		if (time > $due)
		{
			kill 'INT', $pid;
			$due = time + 1;
		}
		return !_is_alive($pid);
	});
	return;
}

# Starts the server with the current {options} and {wrappers}, unless a mishap keeps it down.
sub boot
{
	my ($self, $i) = @_;
	my $options = $self->{options}{$i} // {};

	return if $self->{kept_down}{$i} || $self->postmaster($i);
	run_log([ _on_machine(), (map { @$_ } values %{ $self->{wrappers}{$i} }),
			'pg_ctl', '-s', '-D', $self->dir($i), '-l', $self->node($i)->logfile,
			(map { ('-o', "-c $_=$options->{$_}") } sort keys %$options), 'start' ]);
	$self->postmaster($i);
	return;
}

# Returns what $change returns, which is called while the server is stopped.
sub while_stopped
{
	my ($self, $i, $change) = @_;

	$self->halt($i);
	my $result = $change->();
	$self->boot($i);
	return $result;
}

# Returns a function that lets the stopped server start again.
sub keep_down
{
	my ($self, $i) = @_;

	$self->{kept_down}{$i}++;
	return sub { $self->{kept_down}{$i}--; $self->boot($i) };
}

# Sets a parameter that the node has not set yet, and returns a function that resets it.  This edits
# the file, because the server may be down.
sub configure
{
	my ($self, $i, $name, $value) = @_;
	my $file = $self->dir($i) . '/postgresql.auto.conf';
	my $edit = sub {
		return if !-f $file;
		system_or_bail('sed', '-i', $_[0], $file);
		kill 'HUP', $self->postmaster($i) if $self->children($i, qr/checkpointer/);
	};

	$edit->("\$a $name = '$value'");
	return sub { $edit->("/^$name = /d") };
}

# ---- commands ----

# Starts a program as on the machine of node $i.
sub launch
{
	my ($self, $i, @program) = @_;
	my $node = $self->node($i);
	my $command = { text => "node $i: @program", output => '' };

	local @ENV{qw(PGHOST PGPORT PGDATA PGDATABASE PG_CLUSTER_CONF_ROOT)} =
	  ($node->host, $node->port, $node->data_dir, 'postgres', $node->basedir . '/none');
	note($command->{text});
	$command->{run} =
	  IPC::Run::start([ _on_machine(), @program ], '<', '/dev/null', '>&', \$command->{output});
	push @{ $self->{commands} }, $command;
	return $command;
}

sub launch_sql
{
	my ($self, $i, @statements) = @_;
	return $self->launch($i, 'psql', '-XAt', map { ('-c', $_) } @statements);
}

sub is_finished
{
	my ($self, $command) = @_;

	return 1 if defined $command->{ok};
	$command->{run}->pump_nb if $command->{run}->pumpable;
	return 0 if $command->{run}->pumpable;
	$command->{ok} = $command->{run}->finish ? 1 : 0;
	$self->{commands} = [ grep { $_ != $command } @{ $self->{commands} } ];
	note("$command->{text} has ended:\n$command->{output}");
	return 1;
}

sub finish
{
	my ($self, $command) = @_;

	MgCluster::wait_for($command->{text}, sub { $self->is_finished($command) });
	return $command;
}

# Runs mgreplctl, which must succeed, and returns its output.
sub must
{
	my ($self, $i, @arguments) = @_;
	my $command = $self->finish($self->launch($i, 'mgreplctl', @arguments));

	croak "$command->{text}: $command->{output}" if !$command->{ok};
	return $command->{output};
}

# Ends all commands and servers.
sub switch_off
{
	my ($self) = @_;

	$_->{run}->kill_kill for @{ delete $self->{commands} // [] };
	$self->crash(grep { !$self->node($_)->{_pid} } $self->all);
	return;
}

1;
