# MgOperator - three nodes that mgreplctl init and join have created, and their operator.
#
# The operator starts and stops servers, runs commands, and otherwise does only what doctor prints.
# Mishaps can overlap, so every method works whether a server is running, paused or stopped.

package MgOperator;

use strict;
use warnings;

use parent qw(MgCluster);

use Carp;
use HTTP::Tiny;
use IPC::Run;
use JSON::PP qw(decode_json);
use List::Util qw(any);
use MgHttp;
use MgLoad;
use PostgreSQL::Test::Utils;
use Test::More;
use Text::ParseWords qw(shellwords);
use Time::HiRes qw(time);

# The operator gives the cluster this long to recover by itself, and repeats doctor as often.
my $doctor_interval_s = 3;

my @settings = qw(fsync=off shared_buffers=16MB max_wal_size=64MB max_connections=30
  mgrepl.gcache_size=64MB mgrepl.stall_timeout=3s mgrepl.drain_grace=100ms mgrepl.leave_delay=10ms
  mgrepl.suspect_timeout=2s mgrepl.inactive_timeout=6s mgrepl.http_address=127.0.0.1);

my @operators;

# ---- the cluster ----

sub members { return 1 .. 3; }

sub others
{
	my ($self, $i) = @_;
	return grep { $_ != $i } members();
}

sub dir { my ($self, $i) = @_; return $self->node($i)->data_dir; }

# The options of init and join for node $i
sub place
{
	my ($self, $i) = @_;
	my $node = $self->node($i);

	return ('--pgdata=' . $node->data_dir, '--server-port=' . $node->port,
		'--log=' . $node->logfile, '--listen-address=' . $self->address($i),
		map { "--set=$_" } @settings, 'unix_socket_directories=' . $node->host,
		'log_line_prefix=%m [%p] %e %q%a ', 'mgrepl.http_port=' . MgHttp::port($i));
}

sub _new_volume { return Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/volume'; }

# The directory of the tablespace on node $i, or an empty list
sub volume
{
	my ($self, $i) = @_;
	return map { readlink } glob $self->dir($i) . '/pg_tblspc/*';
}

sub join_by_token
{
	my ($self, $i, $token) = @_;
	my $volume = _new_volume();

	return $self->must($i, 'join', $token, $self->place($i),
		(map { "--tablespace-mapping=$_=$volume" } map { $self->volume($_) } $self->others($i)),
		qw(-- --no-sync));
}

# The tables of the load are in a tablespace.  $setup is called before the other nodes join.
sub new
{
	my ($class, $setup) = @_;
	my $self = $class->empty(main => 'postgres');
	my $volume = _new_volume();

	push @operators, $self;
	$self->add_place for members();
	my @tokens = $self->must(1, 'init', $self->place(1), '--node-name=n1', '--invite=n2,n3',
		qw(-- --no-sync)) =~ /join (\S+)/g;
	mkdir $volume or croak "$volume: $!";
	$self->sql(1, "CREATE TABLESPACE volume LOCATION '$volume'; SET default_tablespace = volume;
		$MgLoad::tables");
	$setup->($self);
	$self->join_by_token($_, shift @tokens) for 2, 3;
	$self->recover;
	return $self;
}

END
{
	local $? = 0;
	for my $self (@operators)
	{
		$_->{run}->kill_kill for @{ $self->{commands} };
		$self->crash($_) for grep { !$self->node($_)->{_pid} } $self->all;
	}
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

sub crash
{
	my ($self, $i) = @_;

	$self->suspend_server($i);
	my @pids = keys %{ delete $self->{suspended}{$i} // {} };
	kill 'KILL', @pids;
	MgCluster::wait_for("the processes of node $i to end", sub { !kill 0, @pids });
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
	run_log([ (map { @$_ } values %{ $self->{wrappers}{$i} }), 'pg_ctl', '-s', '-D', $self->dir($i),
			'-l', $self->node($i)->logfile,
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

# ---- commands ----

# Starts a program as on the machine of node $i.  recover() waits for its end.
sub launch
{
	my ($self, $i, @program) = @_;
	my $node = $self->node($i);
	my $command = { text => "node $i: @program", output => '' };

	local @ENV{qw(PGHOST PGPORT PGDATA PGDATABASE PG_CLUSTER_CONF_ROOT)} =
	  ($node->host, $node->port, $node->data_dir, 'postgres', $node->basedir . '/none');
	note($command->{text});
	$command->{run} = IPC::Run::start(\@program, '<', '/dev/null', '>&', \$command->{output});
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

# ---- observations ----

# The data of the status page of node $i, or undef
sub page
{
	my ($self, $i) = @_;

	return if any { $self->{suspended}{$i}{$_} } %{ $self->{suspended}{$i} // {} } ?
	  $self->children($i, qr/mgrepl http/) : ();
	my $reply = HTTP::Tiny->new(timeout => 2, proxy => undef, http_proxy => undef)
	  ->get('http://127.0.0.1:' . MgHttp::port($i) . '/status.json');
	return $reply->{success} ? decode_json($reply->{content}) : undef;
}

# The codes that server $i shows, for any node.  Some mishaps leave only HTTP, and others only SQL.
sub conditions
{
	my ($self, $i) = @_;
	my $page = $self->page($i);

	return map { $_->{condition} } @{ $page->{conditions} } if $page;
	return split /\n/, $self->peek($i, 'SELECT condition FROM mgrepl.conditions') // '';
}

sub wait_condition
{
	my ($self, $code) = @_;
	return MgCluster::wait_for("condition $code",
		sub { any { $_ eq $code } map { $self->conditions($_) } $self->all }, 30);
}

sub serves
{
	my ($self, $i) = @_;
	return $self->responds($i) && ($self->page($i) // {})->{writable};
}

# The result of a query that may fail or hang, or undef
sub peek
{
	my ($self, $i, $sql) = @_;
	my $result = $self->responds($i) && eval { $self->try($i, $sql, timeout => 1) };

	return $result && $result->{ok} ? $result->{out} : undef;
}

# Records in {fewest_votes} the lowest total of votes with which any node has accepted writes.
sub count_votes
{
	my ($self) = @_;

	for my $i (members())
	{
		my $votes = $self->peek($i, q{SELECT sum(weight) FROM mgrepl.voters
			WHERE NOT EXISTS (SELECT FROM mgrepl.conditions WHERE is_self AND 'writes' = ANY (forbids))}) or next;
		$self->{fewest_votes} = $votes if $votes < ($self->{fewest_votes} // 'inf');
	}
	return;
}

# ---- recovery ----

# Runs the first command that doctor prints, as it is.  The next call begins at the next node.
sub _follow_doctor
{
	my ($self) = @_;

	for (members())
	{
		my $i = $self->{asked}++ % 3 + 1;
		$self->peek($i, 'SELECT max(command) FROM mgrepl.conditions') or next;
		my $report = $self->finish($self->launch($i, qw(mgreplctl doctor)))->{output};
		my ($node, $command) = $report =~ /^  run on n(\d): (.*)$/m or next;

		return $command =~ /^mgreplctl / ? $self->launch($node, shellwords($command)) :
		  $self->launch_sql($node, $command);
	}
	return;
}

sub _is_well
{
	my ($self, $i, @allowed) = @_;
	my %allowed = map { $_ => 1 } @allowed;
	my $page = $self->page($i);

	return $page && $page->{health} eq 'SYNCED' &&
	  !any { !$allowed{ $_->{condition} } } @{ $page->{conditions} };
}

# Waits until all commands have ended, and all nodes that are not kept down serve without a condition.
sub recover
{
	my ($self) = @_;
	my @nodes = grep { !$self->{kept_down}{$_} } members();
	my @allowed = @nodes < 3 ? qw(absent silent no_spare_vote) : ();
	my $due = time + $doctor_interval_s;
	my $advice;

	my $is_recovered = sub {
		my @running = grep { !$self->is_finished($_) } @{ [ @{ $self->{commands} } ] };
		return 1 if !@running && !any { !$self->_is_well($_, @allowed) } @nodes;
		return 0 if time < $due;
		$self->count_votes;
		if (!@running)
		{
			$self->boot($_) for @nodes;
		}
		$advice = $self->_follow_doctor if !$advice || $self->is_finished($advice);
		$due = time + $doctor_interval_s;
		return 0;
	};
	return if eval { MgCluster::wait_for('the cluster to recover', $is_recovered) };
	my $error = $@;
	diag("node $_ shows:\n" . ($self->peek($_,
				'SELECT node, condition, detail FROM mgrepl.conditions') // 'nothing')) for members();
	diag("still running: $_->{text}\n$_->{output}") for @{ $self->{commands} };
	croak $error;
}

1;
