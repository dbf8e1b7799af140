# test/bench/critical.pl - large transactions and long DDL, beside standbys and Galera.
#
# `make bench-critical` runs it through bench.pl.  critical_kinds.pl has the work, and
# critical_path.pl estimates its time on separate machines.  In each round, a kind runs on the
# primary, on mgrepl's leader, on a follower and on Galera.  The results are JSON lines, and a table
# on the standard error.  The benchmark fails if any server ends with other rows.
#
#   BENCH_PART="upsert index"   these kinds; "memory" is a COPY beside standalone PostgreSQL
#   BENCH_ROWS=100000           of which each kind has a fixed share
#   BENCH_ROUNDS=3
#   BENCH_SYSTEMS=mgrepl        leaves out Galera; the standbys always run
#   BENCH_MB=2048               of the COPY in "memory"
#   BENCH_KEEP=1                keeps the servers after the last kind, until a signal

use strict;
use warnings;

use List::Util  qw(any max min uniq);
use Time::HiRes qw(sleep time);

my $rounds     = $ENV{BENCH_ROUNDS} || 3;
my $megabytes  = $ENV{BENCH_MB}     || 2048;
my $catch_up_s = 1800;
my $poll_s     = 0.04;
my $nap_s      = 1;

# Other processes must not do a part of the work, or add to it.  The WAL files are recycled, as on a
# server that has run for some time.
my $postgres_conf = <<'CONF';
shared_buffers = 256MB
wal_buffers = -1
min_wal_size = 256MB
wal_keep_size = 64MB
autovacuum = off
jit = off
max_parallel_workers_per_gather = 0
max_parallel_maintenance_workers = 0
CONF

# The roles must not change, even on a busy machine.
my $mgrepl_conf = <<'CONF';
mgrepl.leader_follows_writer = off
mgrepl.suspect_timeout = 10s
mgrepl.inactive_timeout = 30s
mgrepl.verify_rate = 0
mgrepl.gcache_size = 64MB
CONF

# A fragment is as large as a piece of mgrepl.  A transaction's fragments are applied in order, but
# by any applier.  With only one, the busiest applier has the time of the whole transaction.
my @galera_options = qw(--wsrep-trx-fragment-unit=bytes --wsrep-trx-fragment-size=262144
  --wsrep-slave-threads=1 --transaction-isolation=READ-COMMITTED --innodb-log-file-size=256M);

sub dialect_of { my ($system) = @_; return $system->{name} eq 'galera' ? 'galera' : 'postgres'; }

# Returns the system with a session on each server that asks for its position.
sub critical_system
{
	my ($name, $conf) = @_;
	my $is_mgrepl = $name eq 'mgrepl';
	my $system    = system_make($name, 0,
		conf           => $postgres_conf . ($is_mgrepl ? $mgrepl_conf : '') . ($conf // ''),
		galera_options => \@galera_options);

	$system->{servers} = [ mgrepl_nodes($system) ] if $is_mgrepl;
	$system->{monitors} =
	  [ map { session_open($is_mgrepl ? main_database($_) : $_) } @{ $system->{servers} } ];
	return $system;
}

# The number of the last commit that a server has applied, or its position in the WAL.
my %position_sql = (
	mgrepl => "SELECT value FROM mgrepl.status WHERE name = 'committed_seqno'",
	galera => 'SELECT variable_value FROM information_schema.global_status '
	  . "WHERE variable_name = 'wsrep_last_committed'",
	standbys => "SELECT coalesce(pg_last_wal_replay_lsn(), pg_current_wal_flush_lsn()) - '0/0'");

# Waits until each server has applied all that any has committed.
sub critical_catch_up
{
	my ($system, $meanwhile) = @_;

	return if @{ $system->{servers} } == 1;
	my $positions = sub {
		map { session_ask($_, $position_sql{ $system->{name} }, $meanwhile) } @{ $system->{monitors} };
	};
	my ($target, $end) = (max($positions->()), time + $catch_up_s);

	while (min($positions->()) < $target)
	{
		die "the servers of $system->{name} have not caught up\n" if time > $end;
		sleep $poll_s;
		$meanwhile->() if $meanwhile;
	}
	return;
}

# Runs a script in a session of its own, without measuring it.
sub critical_prepare
{
	my ($system, $node, $sql) = @_;
	my $session = session_open($system->{servers}[$node]);

	session_ask($session, $sql);
	session_close($session);
	return critical_catch_up($system);
}

# Measures $sql in a new session on one server.  %p can have "begin", which that session runs first,
# and options of critical_path().
sub critical_run
{
	my ($system, $node, $sql, %p) = @_;
	my @servers = @{ $system->{servers} };
	my $session = session_open($servers[$node]);

	session_ask($session, $p{begin}) if $p{begin};
	my $result = critical_path($session, $sql,
		servers  => [ splice(@servers, $node, 1), @servers ],
		catch_up => sub { critical_catch_up($system, @_) },
		polling  => $system->{polling} // [ 0, 0 ], %p);

	session_close($session);
	die "the leader has changed\n"
	  if $system->{name} eq 'mgrepl' && (mgrepl_nodes($system))[0] != $system->{servers}[0];
	return $result;
}

# Providers poll during a commit, so a busy machine would increase their CPU time.  This measures
# that rate in a commit for which the other nodes only sleep.
sub calibrate_polling
{
	my ($system) = @_;

	critical_prepare($system, 0, "CREATE TABLE nap (i int); INSERT INTO nap VALUES (1);
		CREATE FUNCTION nap(int) RETURNS int IMMUTABLE LANGUAGE sql
			AS 'SELECT 1 FROM pg_catalog.pg_sleep($nap_s)'");
	my $run = critical_run($system, 0, 'COMMIT', begin => 'BEGIN; CREATE INDEX ON nap (nap(i))');

	$system->{polling} = [ map { $_ / max($run->{watched}, $nap_s) } @$run{qw(sender receiver)} ];
	return critical_prepare($system, 0, 'DROP TABLE nap');
}

# Returns the number of a table's rows, followed by a checksum of them and by its definition.  The
# session takes no read lease, which would change the path of later commits.
sub critical_digest
{
	my ($server, $table) = @_;

	return galera_digest($server, $table) . galera_answer($server, "DESCRIBE $table") if $server->{socket};
	my $reader = { %$server, database => "dbname=$server->{database} options='-c mgrepl.mode=optimistic'" };

	return query($reader, "SELECT count(*), sum(hash_record_extended(t, 0)),
		ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = '$table'::regclass ORDER BY attnum),
		ARRAY(SELECT indexdef FROM pg_indexes WHERE tablename = '$table' ORDER BY 1) FROM $table t");
}

# Dies unless all servers of the system have the same table.  Returns the number of its rows.
sub critical_check
{
	my ($system, $table) = @_;
	my @digests = map { critical_digest($_, $table) } @{ $system->{servers} };

	die "the servers of $system->{name} differ in $table:\n", map { "$_\n" } @digests if uniq(@digests) > 1;
	return $digests[0] =~ s/\D.*//sr;
}

# Returns the results of one round, by the name of the place where the work ran.  Generated keys
# differ between systems, so only their numbers of rows are compared.
sub critical_round
{
	my ($kind, @places) = @_;
	my (%result, %counts);

	for my $place (@places)
	{
		my ($name, $system, $node) = @$place;
		my $dialect = dialect_of($system);
		my $work    = work_script($dialect, $kind) or next;

		# The checkpoint precedes the setup, so that the work writes no full pages to the WAL.
		session_ask($_, 'CHECKPOINT') for $dialect eq 'postgres' ? @{ $system->{monitors} } : ();
		critical_prepare($system, $node, setup_script($dialect, $kind));
		$result{$name} = critical_run($system, $node, $work);
		$counts{$name} = join ' and ', map { critical_check($system, $_) } @{ $kind->{tables} };
	}
	die "$kind->{name} has left different numbers of rows:\n", map { "$_: $counts{$_}\n" } sort keys %counts
	  if uniq(values %counts) > 1;
	return \%result;
}

# Returns the fields of a kind's JSON line.  Each time is divided by the standbys' path of its round.
sub critical_figures
{
	my ($kind, @rounds) = @_;
	my $ratios = sub {
		my ($place, $part, $base) = @_;
		map { $_->{$place}{$part} / $_->{standbys}{ $base // 'path' } } @rounds;
	};
	my $growth = sub { my ($part) = @_; max map { $_->{$part} // 0 } map { @$_{qw(leader follower)} } @rounds };
	my ($worse) = sort { median($ratios->($b, 'path')) <=> median($ratios->($a, 'path')) } qw(leader follower);

	return (
		figure => 'critical', script => $kind->{name}, rows => $kind->{rows}, rounds => scalar @rounds,
		standbys_ms => sprintf('%.0f', 1000 * median(map { $_->{standbys}{path} } @rounds)),
		(map { with_spread($_, '%.2f', $ratios->($_, 'path')) } grep { $rounds[0]{$_} } qw(leader follower galera)),
		(map { $_ => sprintf '%.2f', median($ratios->($worse, $_)) } qw(backend sender receiver applier)),
		wall => sprintf('%.2f', median($ratios->($worse, 'wall', 'wall'))),
		standbys_mb => sprintf('%.0f', max map { $_->{standbys}{backend_mb} } @rounds),
		(map { $_ => sprintf '%.0f', $growth->($_) } qw(backend_mb provider_mb applier_mb)));
}

# Prints these fields of the rows on the standard error, in columns.  The first one is a name.
sub print_columns
{
	my ($fields, @rows) = @_;
	my @lines = ($fields, map { [ map { $_ // '-' } @$_{@$fields} ] } @rows);
	my @widths = map { my $i = $_; max map { length $_->[$i] } @lines } 0 .. $#$fields;

	printf STDERR '%-' . join('s  %', @widths) . "s\n", @$_ for @lines;
	return;
}

# Writes each kind's scripts to files, says how to run them, and waits for a signal.
sub keep_servers
{
	my ($kinds, @systems) = @_;
	my $work = $ENV{BENCH_WORK};
	my $is_over;

	for my $kind (@$kinds)
	{
		append("$work/$kind->{name}.setup.sql", setup_script('postgres', $kind) . ";\n");
		append("$work/$kind->{name}.sql",       work_script('postgres', $kind) . ";\n");
	}
	local @SIG{qw(INT TERM)} = (sub { $is_over = 1 }) x 2;
	print STDERR "\nThe first server of a system is its leader or primary.\n";
	for my $server (map { @{ $_->{servers} } } @systems)
	{
		my @client = $server->{socket} ? ('mariadb', galera_client($server), 'sbtest')
		  : "$ENV{MG_BIN}/psql -h $work -p $server->{port} -U postgres $server->{database}";

		print STDERR "$server->{name}, pid $server->{pid}: @client\n";
	}
	print STDERR "To repeat a kind, run $work/KIND.setup.sql and then KIND.sql.\n",
	  "To remove the servers, press Ctrl-C or run: kill $$\n";
	sleep 1 until $is_over;
	return;
}

sub measure_kinds
{
	my (@kinds) = @_;
	my $has_galera = any { $_ eq 'galera' } split ' ', $ENV{BENCH_SYSTEMS} || 'galera';
	my @systems = map { critical_system($_) } 'standbys', 'mgrepl', $has_galera ? 'galera' : ();
	my ($standbys, $mgrepl, $galera) = @systems;
	my @places = ([ standbys => $standbys, 0 ], [ leader => $mgrepl, 0 ], [ follower => $mgrepl, 1 ],
		$galera ? [ galera => $galera, 0 ] : ());
	my @rows;

	critical_prepare($_, 0, shared_script(dialect_of($_))) for @systems;
	calibrate_polling($mgrepl);
	for my $kind (@kinds)
	{
		my @figures = critical_figures($kind, map { critical_round($kind, @places) } 1 .. $rounds);

		print json(@figures);
		push @rows, { @figures, kind => $kind->{name} };
	}
	print_columns(
		[ qw(kind rows standbys_ms leader follower galera backend sender receiver applier wall
			  standbys_mb backend_mb provider_mb applier_mb) ],
		sort { max(@$b{qw(leader follower)}) <=> max(@$a{qw(leader follower)}) } @rows);
	session_close(@{ $_->{monitors} }) for @systems;
	keep_servers(\@kinds, @systems) if $ENV{BENCH_KEEP};
	system_discard($_) for @systems;
	return;
}

# Runs the COPY on one server of a new system, and returns a row for each process of the system.
# @names are those of its servers.
sub memory_rows
{
	my ($system, $node, $scripts, @names) = @_;
	my ($count, $create, $copy) = @$scripts;

	critical_prepare($system, $node, $create);
	my $run = critical_run($system, $node, $copy, all_processes => 1);

	critical_check($system, 'imported') == $count or die "$system->{name} does not have $count rows\n";
	unshift @names, splice @names, $node, 1;
	return map {
		+{  figure    => 'critical_memory',
			place     => $names[ $_->{node} ],
			process   => $_->{name} =~ s/[^\w ].*//r =~ s/^postgres \w+ $/idle session/r,
			copy_mb   => $megabytes,
			peak_mb   => sprintf('%.1f', $_->{peak_kb} / 1024),
			growth_mb => sprintf('%.1f', $_->{growth_mb}) }
	} @{ $run->{tasks} };
}

# The COPY runs on a follower, so that the leader's part in its row locks shows separately.
sub measure_memory
{
	my $conf    = "max_wal_size = 1GB\n";
	my @scripts = memory_scripts($megabytes);
	my $server  = new_server('plain', conf => $postgres_conf . $conf);

	$server->{database} = 'postgres';
	my @rows = memory_rows({ name => 'plain', servers => [$server] }, 0, \@scripts, 'standalone');
	my %alone = map { $_->{process} => $_->{peak_mb} } @rows;
	stop($server);

	my $mgrepl = critical_system('mgrepl', $conf);
	push @rows, memory_rows($mgrepl, 1, \@scripts, qw(leader origin follower));
	$_->{beyond_standalone_mb} = sprintf '%.1f', $_->{peak_mb} - ($alone{ $_->{process} } // 0) for @rows;
	@rows = sort { $b->{growth_mb} <=> $a->{growth_mb} || $a->{process} cmp $b->{process} } @rows;

	my @fields = qw(process place growth_mb peak_mb beyond_standalone_mb);
	print json(%$_{ 'figure', 'copy_mb', @fields }) for @rows;
	print_columns(\@fields, @rows);
	session_close(@{ $mgrepl->{monitors} });
	keep_servers([], $mgrepl) if $ENV{BENCH_KEEP};
	return system_discard($mgrepl);
}

sub measure_critical
{
	return if !compare_is_chosen('critical');
	my @kinds = critical_kinds();
	my @names = map { $_->{name} } @kinds;
	my %is_chosen = map { $_ => 1 } split ' ', $ENV{BENCH_PART} || "@names";

	for my $part (sort keys %is_chosen)
	{
		die "BENCH_PART: \"$part\" is not one of: @names memory\n" if !any { $_ eq $part } @names, 'memory';
	}
	for my $name (grep { $ENV{$_} } qw(BENCH_ROWS BENCH_ROUNDS BENCH_MB))
	{
		die "$name must be a positive integer\n" if $ENV{$name} !~ /^[1-9]\d*$/;
	}
	@kinds = grep { $is_chosen{ $_->{name} } } @kinds;
	measure_kinds(@kinds) if @kinds;
	measure_memory()      if $is_chosen{memory};
	return;
}

1;
