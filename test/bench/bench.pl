# test/bench/bench.pl - the same load on several systems, with the same settings, on the same disk:
#
#	plain         one PostgreSQL
#	standbys      a primary with two streaming standbys, ANY 1 (s1, s2), remote_apply
#	mgrepl-one    three mgrepl nodes, all clients on the one that leads
#	mgrepl-spread three mgrepl nodes, clients spread over them (a single
#	              client is on a node that does not lead)
#	mgrepl-plain  as mgrepl-one, frames over plain sockets (mgrepl.transport)
#	mgrepl-optimistic   as mgrepl-one, in optimistic mode
#	mgrepl-baseline     as mgrepl-one, from the installation in BENCH_BASELINE
#
# A cluster has the configuration of "mgreplctl init": transparent mode, all databases, node keys,
# a quorum of voters and data checksums.
#
# Scripts: one-row-update (of a random account), select-only, simple-update and tpcb-like
# (pgbench's own).  fsync is on; commits are durable on the node (plain), on
# two nodes (standbys), on a majority (mgrepl).
#
# The speed of a virtual machine wanders by half within a minute.  So all systems run, and
# take turns of a quarter of a second: the clients of the others are stopped meanwhile.
# Each page of the table has been written once before, so that no system pays for whole
# pages in its WAL.
#
# Prints one JSON line per figure.  Latencies come from pgbench's log of
# every transaction.  CPU seconds are those of all processes of all servers
# (user and system, children that have ended included) divided by the committed
# transactions.  A second, short run of the same load is counted: CPU, context
# switches and system calls of each kind of process and thread.  It is apart
# because counting costs time.  With BENCH_PROFILE a third one tells the functions
# (profile.pl).  Large transactions: critical.pl.  Idle systems: idle.pl.  Transparent against
# optimistic mode: modes.pl.  Several databases: databases.pl.  Galera, distance and more
# nodes: compare.pl.  Many tables: tables.pl.  A cluster slot: slot.pl.  Node groups: groups.pl.
# Sequences: sequences.pl.  All features and commands: survey.pl.  The main benchmark, in three zones: zones.pl.

use strict;
use warnings;

use FindBin;
use List::Util qw(shuffle sum0);
use POSIX qw(WNOHANG);
use Time::HiRes qw(time);

require "$FindBin::RealBin/$_.pl" for qw(common compare costs critical critical_kinds critical_path databases delay galera
  groups idle modes profile sequences slot survey survey_commands survey_features sysbench tables zone zone_systems zones);

my $work    = $ENV{BENCH_WORK} or die "called by test/bench/run\n";
my $bin     = $ENV{MG_BIN};
my $seconds = $ENV{BENCH_SECONDS} || 10;
my $scale   = $ENV{BENCH_SCALE} || 10;
my @clients = split ' ', $ENV{BENCH_CLIENTS} || '1 8 32';
my $counted = $ENV{BENCH_COUNT_SECONDS} // 3;
my $perf    = $counted > 0 && $> == 0 && system('perf stat -e raw_syscalls:sys_enter true >/dev/null 2>&1') == 0;
my @user    = $> == 0 ? (getpwnam $ENV{BENCH_USER})[ 2, 3 ] : ();
my $filter  = qr/$ENV{BENCH_FILTER}/;
my @scripts = ('one-row-update', 'select-only', 'simple-update', 'tpcb-like');
my $hz      = 100;               # USER_HZ: a constant of Linux's user interface
my $next_port = $ENV{BENCH_PORT} || 16480;
my $turn    = 0.25;              # seconds
my %running;                     # pgbench's processes; stopped ones would stay for ever
my @spawned;                     # those that waitpid does not know have ended already
$SIG{__DIE__} = sub {
	return if $^S // 1;    # a module's own eval
	kill 'KILL', keys %running, grep { waitpid($_, WNOHANG) == 0 } @spawned;
};
$SIG{$_} = sub { die "ended by a signal\n" } for 'INT', 'TERM';
$| = 1;
chdir $work or die "$work: $!";
delete @ENV{ grep { /^PG/ && $_ ne 'PG_CONFIG' } keys %ENV };

open my $sql, '>', "$work/one-row-update.sql" or die $!;
print $sql "\\set aid random(1, 100000 * :scale)\nUPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = :aid;\n";
close $sql;

my $conf = <<'CONF';
listen_addresses = ''
shared_buffers = 256MB
max_connections = 100
max_wal_size = 8GB
checkpoint_timeout = 30min
wal_level = replica
max_wal_senders = 10
autovacuum = on
autovacuum_naptime = 10min
logging_collector = off
log_min_messages = warning
CONF

# ---- servers ----

# Starts a command in the background, as the user of the servers.
sub spawn
{
	my (@cmd) = @_;
	my $pid = fork // die $!;
	if (!$pid)
	{
		open STDOUT, '>>', "$work/commands.log";
		open STDERR, '>&', \*STDOUT;
		($(, $)) = ($user[1], "$user[1] $user[1]"), ($<, $>) = ($user[0], $user[0]) if @user;	# servers refuse root
		exec @cmd or die "$cmd[0]: $!";
	}
	push @spawned, $pid;
	return $pid;
}

sub run
{
	my (@cmd) = @_;
	waitpid spawn(@cmd), 0;
	return if $? == 0;
	open my $log, '<', "$work/commands.log";
	my @lines = <$log>;
	die "failed: @cmd\n", splice(@lines, $#lines > 20 ? -20 : 0);
}

sub free_port
{
	use IO::Socket::INET;
	while (1)
	{
		my $s = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $next_port++, Listen => 1) or next;
		return $next_port - 1;
	}
}

sub append
{
	my ($file, $text) = @_;
	open my $f, '>>', $file or die "$file: $!";
	print $f $text;
	close $f;
	return;
}

sub new_server
{
	my ($name, %p) = @_;
	my $s = { name => $name, dir => "$work/$name", port => $p{port} // free_port(), bin => $p{bin} // $bin };
	if ($p{from})
	{
		run("$bin/pg_basebackup", '-h', $work, '-p', $p{from}{port}, '-U', 'postgres', '-D', $s->{dir}, '-c', 'fast', '--no-sync',
			$p{standby} ? '-R' : ());
	}
	else
	{
		run("$bin/initdb", '-D', $s->{dir}, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C', '--data-checksums', '--no-sync');
		append("$s->{dir}/postgresql.conf", $conf);
	}
	append("$s->{dir}/postgresql.conf", "port = $s->{port}\nunix_socket_directories = '$work'\n" . ($p{conf} // ''));
	start($s);
	return $s;
}

sub start
{
	my ($s) = @_;
	run("$s->{bin}/pg_ctl", '-D', $s->{dir}, '-l', "$s->{dir}.log", '-w', '-t', 60, 'start');
	return read_pid($s);
}

sub read_pid
{
	my ($s) = @_;
	open my $f, '<', "$s->{dir}/postmaster.pid" or die $!;
	chomp($s->{pid} = <$f>);
	return;
}

sub stop
{
	for my $s (@_)
	{
		run("$bin/pg_ctl", '-D', $s->{dir}, '-m', 'immediate', '-w', '-t', 120, 'stop');
		run('rm', '-rf', $s->{dir});
	}
	return;
}

sub query
{
	my ($s, $sql) = @_;
	open my $psql, '-|', "$bin/psql", '-XAtq', '-v', 'ON_ERROR_STOP=1', '-h', $work, '-p', $s->{port}, '-U', 'postgres', '-d', $s->{database} // 'postgres', '-c', $sql
	  or die $!;
	my $out = join '', <$psql>;
	close $psql or die "failed on $s->{name}: $sql\n";
	chomp $out;
	return $out;
}

sub wait_for
{
	my ($s, $sql, $answer) = @_;
	my $end = time() + 120;
	my $seen;
	while (($seen = query($s, $sql)) ne $answer)
	{
		die "$s->{name}: timed out waiting for $sql = $answer; it is $seen; its log ends:\n" . `tail -n 20 '$s->{dir}.log'` if time() > $end;
		select undef, undef, undef, 0.05;
	}
	return;
}

sub fill
{
	my ($s, $own_scale) = @_;
	return if defined $own_scale && $own_scale == 0;
	run("$bin/pgbench", '-h', $work, '-p', $s->{port}, '-U', 'postgres', '-i', '-q', '-s', $own_scale // $scale, $s->{database} // 'postgres');
	return;
}

# ---- measuring ----

# Seconds of CPU of a postmaster and its children, those that have ended included.
sub cpu_seconds
{
	my $ticks = 0;
	my %postmaster = map { $_->{pid} => 1 } @_;
	opendir my $proc, '/proc' or die $!;
	for my $pid (grep { /^\d+$/ } readdir $proc)
	{
		open my $f, '<', "/proc/$pid/stat" or next;
		my $line = <$f> // next;
		my @field = split ' ', $line =~ s/^\d+ \(.*\) //r;
		my ($parent, $user, $system, $child_user, $child_system) = @field[ 1, 11, 12, 13, 14 ];
		$ticks += $user + $system if $postmaster{$pid} || $postmaster{$parent};
		$ticks += $child_user + $child_system if $postmaster{$pid};
	}
	return $ticks / $hz;
}

sub stages
{
	my %sum;
	for my $s (@_)
	{
		for (split /\n/, query($s, "SELECT name, value FROM mgrepl.status WHERE name LIKE 'time\\_%\\_us' OR name = 'local_commits'"))
		{
			my ($name, $value) = split /\|/;
			$sum{$name} += $value;
		}
	}
	return %sum;
}

sub json
{
	my (@pairs) = @_;
	my @out;
	while (my ($key, $value) = splice @pairs, 0, 2)
	{
		push @out, qq{"$key":} . (!defined $value ? 'null' : $value =~ /^-?\d+(?:\.\d+)?$/ ? $value : qq{"$value"});
	}
	return '{' . join(',', @out) . "}\n";
}

# pgbench's clients, spread over the servers, for so many seconds: a pipe and a process number for each server.
# The script is a name, or a reference to pgbench's options.
sub load_begin
{
	my ($script, $n, $from, $for, $log) = @_;
	my @share = map { int(($n + $#$from - $_) / @$from) } 0 .. $#$from;

	# pgbench cannot retry a PREPARE that meets 40001 at its first execution: not prepared where conflicts are many.
	my $protocol = $script eq 'tpcb-like' ? 'extended' : 'prepared';
	my $options = ref $script ? "@$script"
	  : "-M $protocol --max-tries=0 " . ($script eq 'one-row-update' ? "-D scale=$scale -f '$work/one-row-update.sql'" : "-b $script");
	my @pgbench;
	for my $k (grep { $share[$_] > 0 } 0 .. $#$from)
	{
		my $pid = open my $p, '-|', "exec $bin/pgbench -h '$work' -p $from->[$k]{port} -U postgres -n -T $for"
		  . " -c $share[$k] -j " . ($share[$k] < 4 ? $share[$k] : 4)
		  . " -D server=$k $options" . ($log ? " -l --log-prefix=$log.$k" : '') . ' ' . ($from->[$k]{database} // 'postgres') . ' 2>&1' or die $!;
		push @pgbench, { pipe => $p, pid => $pid };
		$running{$pid} = 1;
	}
	return @pgbench;
}

# Transactions done, a second, retries, and transactions that failed.
sub load_end
{
	my ($done, $tps, $retries, $failed) = (0, 0, 0, 0);
	for my $pgbench (@_)
	{
		my $p = $pgbench->{pipe};
		my $out = join '', <$p>;
		delete $running{ $pgbench->{pid} };
		close $p or die "pgbench failed:\n$out";
		$done    += $1 if $out =~ /number of transactions actually processed: (\d+)/;
		$tps     += $1 if $out =~ /^tps = ([\d.]+)/m;
		$retries += $1 if $out =~ /total number of retries: (\d+)/;
		$failed  += $1 if $out =~ /^number of failed transactions: (\d+)/m;
	}
	return ($done, $tps, $retries, $failed);
}

sub put_load
{
	return load_end(load_begin(@_));
}

# What each thread of the servers is, by its number.  A server's "role" precedes its serial threads.
sub threads
{
	my %kind;
	for my $s (@_)
	{
		for my $pid (split ' ', `pgrep -P $s->{pid}`)
		{
			open my $f, '<', "/proc/$pid/cmdline" or next;
			my $title = <$f> // next;
			my ($kind) = $title =~ /(provider|applier|walwriter|walsender|walreceiver|startup|checkpointer)/;
			$kind //= 'backends' if $title =~ /\[local\]/;
			for my $thread (map { m{(\d+)$} } glob "/proc/$pid/task/*")
			{
				open my $c, '<', "/proc/$thread/comm" or next;
				my $name = <$c> // next;
				$kind{$thread} = $thread == $pid ? $kind // 'others' : $name =~ /ZMQ/ ? 'network' : $name =~ /flusher/ ? 'flusher' : 'others';
				$kind{$thread} =~ s/^(?=provider|network|flusher)/$s->{role} / if $s->{role};
			}
		}
	}
	return %kind;
}

# A short run of the same load: what each kind of thread does for it, a line for each.
sub count_work
{
	my ($system, $script, $n, $servers, $from) = @_;
	my %kind = threads(@$servers);
	my $events = 'task-clock,context-switches,raw_syscalls:sys_enter';
	my @perf;

	# New backends count with the postmaster whose children they are.
	for (['threads', '--per-thread', '-t', join ',', keys %kind], [ 'backends', '-p', join ',', map { $_->{pid} } @$servers ])
	{
		my ($file, @which) = @$_;
		my $pid = fork // die $!;
		exec 'perf', 'stat', '-x', ',', '-o', "$work/perf.$file", '-e', $events, @which or die "perf: $!" if !$pid;
		push @perf, $pid;
	}
	my $end = time() + 10;
	select undef, undef, undef, 0.05 until (-e "$work/perf.threads" && -e "$work/perf.backends") || time() > $end;
	select undef, undef, undef, 0.5;	# the file is there a little before the counters
	my ($done) = put_load($script, $n, $from, $counted);
	kill 'INT', @perf;
	waitpid $_, 0 for @perf;

	my %sum;
	for my $file ('threads', 'backends')
	{
		open my $f, '<', "$work/perf.$file" or die "perf.$file: $!";
		while (my $line = <$f>)
		{
			my @field = split /,/, $line;
			my $kind = $file eq 'backends' ? 'backends' : $kind{ (shift(@field) // '') =~ /-(\d+)$/ ? $1 : '' } // next;
			next if @field < 3 || $field[0] !~ /^[\d.]+$/;
			$sum{$_}{ $field[2] =~ s/:.*//r } += $field[0] for $kind, 'all';
		}
		close $f;
		unlink "$work/perf.$file";
	}
	print json(
		system => $system, script => $script, clients => $n, per => '1000 transactions', of => $_,
		cpu_s    => sprintf('%.3f', ($sum{$_}{'task-clock'} // 0) / $done),
		switches => sprintf('%.0f', ($sum{$_}{'context-switches'} // 0) / $done * 1000),
		calls    => sprintf('%.0f', ($sum{$_}{raw_syscalls} // 0) / $done * 1000)) for sort keys %sum;
	return;
}

# One turn of a system's clients; notes when it was, and its servers' processor time.
sub take_turn
{
	my ($run, $for) = @_;
	my @pids = map { $_->{pid} } @{ $run->{pgbench} };
	my $cpu = cpu_seconds(@{ $run->{servers} });
	my $began = time();
	kill 'CONT', @pids;
	select undef, undef, undef, $for;
	kill 'STOP', @pids;
	push @{ $run->{turns} }, [ $began, time() ];
	select undef, undef, undef, 0.01;	# for what is on its way
	$run->{cpu} += cpu_seconds(@{ $run->{servers} }) - $cpu;
	return;
}

# From pgbench's log: how many transactions have ended in the turns, and the milliseconds of those that also began there.
sub read_turns
{
	my ($run) = @_;
	my ($done, @ms) = (0);
	for my $file (glob "$run->{log}.*")
	{
		my @turns = @{ $run->{turns} };
		open my $f, '<', $file or die $!;
		while (my $line = <$f>)
		{
			my (undef, undef, $us, undef, $second, $fraction) = split ' ', $line;
			my $end = $second + $fraction / 1e6;
			shift @turns while @turns && $turns[0][1] < $end;
			next if !@turns || $end < $turns[0][0] || $us !~ /^\d+$/;
			$done++;
			push @ms, $us / 1000 if $end - $us / 1e6 >= $turns[0][0];
		}
		close $f;
		unlink $file;
	}
	return ($done, sort { $a <=> $b } @ms);
}

sub ratio
{
	my ($run, $other, $what) = @_;
	return $other && $other->{$what} ? sprintf('%.2f', $run->{$what} / $other->{$what}) : undef;
}

# Runs one script with n clients on the systems, in turns, for so many seconds each.  Adds the figures to each run.
sub run_in_turns
{
	my ($script, $n, $for, @runs) = @_;

	for my $run (@runs)
	{
		$run->{log} = "$work/pgbench_log.$run->{name}";
		$run->{pgbench} = [ load_begin($script, $n, $run->{from}, 86400, $run->{log}) ];
		take_turn($run, 1);		# sessions connect, and fill their caches
		@$run{ 'turns', 'cpu' } = ([], 0);
		$run->{stages} = { $run->{name} =~ /^mgrepl/ ? stages(@{ $run->{servers} }) : () };
	}
	for (1 .. $for / $turn)
	{
		take_turn($_, $turn) for shuffle @runs;
	}
	for my $run (@runs)
	{
		kill $_, map { $_->{pid} } @{ $run->{pgbench} } for 'ALRM', 'CONT';	# its time is over
		@$run{ 'succeeded', 'retries', 'failed' } = (load_end(@{ $run->{pgbench} }))[ 0, 2, 3 ];
		my ($done, @ms) = read_turns($run);
		die "$run->{name}: no transaction has ended (" . (ref $script ? "@$script" : $script) . " $n)\n" if !@ms;
		$run->{tps} = $done / sum0(map { $_->[1] - $_->[0] } @{ $run->{turns} });
		$run->{cpu} *= 1000 / $done;
		@$run{ 'median', 'p99' } = @ms[ $#ms / 2, $#ms * 0.99 ];
	}
	return;
}

# Prints the figures of one script with n clients.
sub measure
{
	my ($script, $n, @systems) = @_;
	my @runs = map { +{ %$_, from => $n == 1 ? [ $_->{targets}[-1] ] : $_->{targets} } }
	  grep { "$_->{name} $script $n" =~ $filter } @systems;
	my %run = map { $_->{name} => $_ } @runs;

	run_in_turns($script, $n, $seconds, @runs);
	for my $run (@runs)
	{
		my @names = (system => $run->{name}, script => $script, clients => $n);
		my $before = $run->{stages};
		my %after = %$before ? stages(@{ $run->{servers} }) : ();
		my $commits = %after ? $after{local_commits} - $before->{local_commits} : 0;

		print json(
			@names,
			tps       => sprintf('%.0f', $run->{tps}),
			median_ms => sprintf('%.3f', $run->{median}),
			p99_ms    => sprintf('%.3f', $run->{p99}),
			server_cpu_s_per_1000 => sprintf('%.3f', $run->{cpu}),
			ratio_to_plain    => ratio($run, $run{plain}, 'tps'),
			ratio_to_standbys => ratio($run, $run{standbys}, 'tps'),
			cpu_to_standbys   => ratio($run, $run{standbys}, 'cpu'),
			retries => $run->{retries});
		print json(
			@names, commits => $commits,
			map { (s/^time_(.*)_us$/stage_$1_us/r => sprintf('%.0f', ($after{$_} - $before->{$_}) / $commits)) }
			  grep { /^time_/ } sort keys %after) if $commits > 0;
		count_work($run->{name}, $script, $n, $run->{servers}, $run->{from}) if $perf;
		profile($work, $ENV{BENCH_PROFILE}, $counted, $run->{servers}, sub { put_load($script, $n, $run->{from}, @_) }, @names)
		  if $perf && $ENV{BENCH_PROFILE};
	}
	return;
}

sub pgbench_wanted
{
	my ($system) = @_;
	return scalar grep { my $s = $_; grep { "$system $s $_" =~ $filter } @clients } @scripts;
}

# ---- the systems: each returns its servers, first the one that has the clients ----

sub make_plain
{
	my $s = new_server('plain');
	fill($s);
	return $s;
}

# With a "network" of delay.pl, the standbys connect through it.  "load" replaces pgbench's tables,
# and "commit" is the value of synchronous_commit.
sub make_standbys
{
	my (%p) = (commit => 'remote_apply', @_);
	my ($host, $port) = $p{network} ? ($p{network}{host}, $p{network}{ports}[0]) : $work;
	my $primary = new_server('primary', port => $port, conf => $p{conf});
	$p{load} ? $p{load}->($primary) : fill($primary, $p{scale});
	append("$primary->{dir}/pg_hba.conf", "host all,replication postgres $host/32 trust\n") if $p{network};
	query($primary, 'SELECT pg_reload_conf()');
	my @standbys = map { new_server($_, from => $primary, standby => 1) } 's1', 's2';
	for my $s (@standbys)
	{
		append("$s->{dir}/postgresql.auto.conf", "primary_conninfo = 'host=$host port=$primary->{port} user=postgres application_name=$s->{name}'\n");
		run("$bin/pg_ctl", '-D', $s->{dir}, '-l', "$s->{dir}.log", '-w', '-m', 'fast', 'stop');
		start($s);
	}
	wait_for($primary, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'", 2);
	append("$primary->{dir}/postgresql.conf", "synchronous_standby_names = 'ANY 1 (s1, s2)'\nsynchronous_commit = $p{commit}\n");
	query($primary, 'SELECT pg_reload_conf()');
	wait_for($primary, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'", 2);
	return ($primary, @standbys);
}

sub make_cluster
{
	my ($name, $settings, $own_scale, $network, $own_bin) = @_;
	$network //= make_network(3);
	my ($host, @ports) = ($network->{host}, @{ $network->{ports} });
	my $size = @ports;
	my $node_conf = sub {
		my ($i) = @_;
		my $key = "mgrepl.key_file = '$work/$name-$i.key'\nmgrepl.peers_file = '$work/$name.peers'\n";
		return "shared_preload_libraries = 'mgrepl'\nmgrepl.cluster_name = '$name'\nmgrepl.node_name = 'node$i'\n"
		  . "mgrepl.listen_address = '127.0.0.1:$ports[$i - 1]'\nmgrepl.cluster_address = 'gcomm://$host:$ports[0]'\n"
		  . ($network->{relay} ? "mgrepl.node_address = '$host:$ports[$i - 1]'\nmgrepl.segment = $i\n" : '')
		  . "$key$settings\n" . ($ENV{BENCH_CONF} // '') . "\n";
	};
	unlink glob "$work/$name-*.key $work/$name.peers";	# of an earlier cluster
	run('sh', '-c', "'$bin/mgreplctl' keygen --name=node$_ '$work/$name-$_.key' >>'$work/$name.peers'") for 1 .. $size;
	my @nodes = new_server("$name-1", conf => $node_conf->(1), bin => $own_bin);
	fill($nodes[0], $own_scale);
	query($nodes[0], 'CREATE EXTENSION mgrepl');
	wait_for($nodes[0], "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl provider'", 1);
	query($nodes[0], 'SELECT mgrepl.bootstrap()');
	for my $i (2 .. $size)
	{
		my $s = new_server("$name-$i", from => $nodes[0], conf => $node_conf->($i), bin => $own_bin);
		wait_for($s, "SELECT value FROM mgrepl.status WHERE name = 'node_state'", 'SYNCED');
		push @nodes, $s;
	}
	wait_for($_, "SELECT value FROM mgrepl.status WHERE name = 'cluster_size'", $size) for @nodes;
	wait_for($nodes[0], "SELECT value FROM mgrepl.status WHERE name = 'leader'", 'node1');
	$nodes[$_]{group_port} = $ports[$_] for 0 .. $#nodes;
	return @nodes;
}

sub make_baseline
{
	my ($name, $settings, $own_scale, $network) = @_;

	# Releases before 2.0 have other defaults.
	$settings = "mgrepl.mode = transparent\nmgrepl.databases = '*'\nmgrepl.quorum = voters\n$settings";
	return make_cluster($name, $settings, $own_scale, $network, $ENV{BENCH_BASELINE} || die "$name needs BENCH_BASELINE\n");
}

my @systems = grep { single_wanted($_->{name}) || pgbench_wanted($_->{name}) } (
	{ name => 'plain',         make => \&make_plain },
	{ name => 'standbys',      make => sub { make_standbys() } },
	{ name => 'mgrepl-one',    make => \&make_cluster, settings => '' },
	{ name => 'mgrepl-spread', make => \&make_cluster, settings => 'mgrepl.leader_follows_writer = off', spread => 1 },
	{ name => 'mgrepl-plain',  make => \&make_cluster, settings => "mgrepl.transport = 'plain'" },
	{ name => 'mgrepl-optimistic', make => \&make_cluster, settings => 'mgrepl.mode = optimistic' },
	$ENV{BENCH_BASELINE} ? { name => 'mgrepl-baseline', make => \&make_baseline, settings => '' } : ());

my @failed_cases = measure_zones();
$scale = 1 if !grep { pgbench_wanted($_->{name}) } @systems;    # the other loads have their own tables
for my $system (@systems)
{
	my @servers = $system->{make}->(@$system{ 'name', 'settings' });
	$system->{servers} = \@servers;
	$system->{targets} = $system->{spread} ? \@servers : [ $servers[0] ];
	query($_, 'CHECKPOINT') for @servers;
	query($servers[0], 'UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid % 30 = 0');
}
system 'sync' if @systems;
measure_idle(@systems);
for my $script (@scripts)
{
	measure($script, $_, @systems) for @clients;
}
measure_tables(@systems);
stop(reverse @{ $_->{servers} }) for @systems;
measure_modes($work, $perf ? $counted : 0);
measure_databases($work);
measure_slot($work);
measure_sequences($work);
measure_groups($work);
measure_critical();
measure_survey();
measure_compare();
measure_nodes();
die 'these cases have failed: ', join(', ', @failed_cases), "\n" if @failed_cases;
