# test/bench/zone_systems.pl - the systems that zones.pl and critical.pl compare.
#
# A system has a "name", a "kind" from %kinds, three "servers" and, unless it runs on loopback, a
# "zone" of zone.pl.  Its first server is loaded alone and then copied, which is much faster than
# replicating the rows.  The tables are in the database "sbtest".

use strict;
use warnings;

use List::Util qw(max uniq);

my $database = 'sbtest';

# The accounts are about ten times as large as this cache.  PostgreSQL keeps it for all loads, since
# a miss costs little unless reads are slow.  InnoDB would flush more, so it gets the larger one.
my ($small_cache_mb, $large_cache_mb) = (16, 256);

# wal_buffers has the value that follows from the default of shared_buffers.
my $postgres_conf =
  "listen_addresses = '127.0.0.1'\nshared_buffers = ${small_cache_mb}MB\nwal_buffers = 4MB\n";

# Galera gets PostgreSQL's isolation level, and the most appliers that mgrepl starts by default.
# The default scan depth would keep nearly all of the small cache empty.  The other options make
# InnoDB use the system calls that zone.c delays.
my @galera_options = qw(--transaction-isolation=READ-COMMITTED --wsrep-slave-threads=16
  --innodb-lru-scan-depth=100 --innodb-use-native-aio=0 --innodb-flush-method=fsync
  --innodb-log-file-buffering=ON --innodb-log-file-mmap=OFF --innodb-read-io-threads=16);

# The name, the columns, the number of rows, and their values as a function of "seq".  SERIAL_KEY
# stands for a generated key.  zones.lua knows the numbers of rows.
my @tables = (
	[ accounts => 'id int PRIMARY KEY, branch int, balance int, filler char(84)',
		1_000_000, "SELECT seq, seq % 10 + 1, 0, repeat('x', 84)" ],
	[ tellers  => 'id int PRIMARY KEY, branch int, balance int',
		100, 'SELECT seq, seq % 10 + 1, 0' ],
	[ branches => 'id int PRIMARY KEY, balance int', 10, 'SELECT seq, 0' ],
	[ history  => 'teller int, branch int, account int, delta int, mtime timestamp' ],
	[ jobs     => 'id int PRIMARY KEY, n int',                   300_000, 'SELECT seq, 0' ],
	[ users    => 'id int PRIMARY KEY, name varchar(40), n int', 50_000,  "SELECT seq, 'name', 0" ],
	[ products => 'id int PRIMARY KEY, price int',               1000,    'SELECT seq, seq' ],
	[ orders   => 'id SERIAL_KEY, user_id int, total int, '
		  . 'FOREIGN KEY (user_id) REFERENCES users (id)',
		10_000, '(user_id, total) SELECT seq, 0' ],
	[ items => 'id SERIAL_KEY, order_id bigint, product_id int, '
		  . 'FOREIGN KEY (order_id) REFERENCES orders (id), '
		  . 'FOREIGN KEY (product_id) REFERENCES products (id)' ]);
my %indexed_column = (orders => 'user_id', items => 'order_id');

# Returns the statements that create and fill these tables.  $series is a format for the table that
# has the values of "seq".
sub schema_sql
{
	my ($serial_key, $series, @names) = @_;
	my %is_wanted = map { $_ => 1 } @names;
	my $sql       = '';

	for my $table (grep { $is_wanted{ $_->[0] } } @tables)
	{
		my ($name, $columns, $rows, $values) = @$table;

		$sql .= "CREATE TABLE $name (@{[ $columns =~ s/SERIAL_KEY/$serial_key/r ]});";
		$sql .= "CREATE INDEX ${name}_parent ON $name ($indexed_column{$name});"
		  if $indexed_column{$name};
		$sql .= "INSERT INTO $name $values FROM " . sprintf($series, $rows) . ';' if $rows;
	}
	return $sql;
}

# ---- PostgreSQL ----

sub postgres_load
{
	my ($server, @names) = @_;

	query($server, "CREATE DATABASE $database");
	$server->{database} = $database;
	query($server, schema_sql('bigserial PRIMARY KEY', 'generate_series(1, %d) seq', @names));
	query($server, 'VACUUM (FREEZE, ANALYZE)');
	return;
}

# A query on a node of mgrepl waits until that node has all commits.
sub postgres_digest
{
	my ($server, $table) = @_;
	return query($server, "SELECT count(*), sum(hash_record_extended(t, 0)) FROM $table t");
}

sub standbys_make
{
	my ($name, $network, %p) = @_;
	my @servers = make_standbys(
		conf    => $postgres_conf . "wal_keep_size = 1GB\n$p{conf}",
		network => $network,
		commit  => 'on',
		load    => sub { postgres_load(@_, @{ $p{tables} }) });

	@$_{qw(database tcp_host)} = ($database, '127.0.0.1') for @servers;
	return @servers;
}

# All clients use the primary.  If they are spread, two thirds of them reach it from another zone.
sub standbys_targets
{
	my ($system, $is_spread) = @_;
	my $primary = $system->{servers}[0];

	return $primary, $is_spread ? ({ %$primary, tcp_host => $system->{network}{host} }) x 2 : ();
}

sub standbys_catch_up
{
	my ($primary, @standbys) = @_;
	my $lsn = query($primary, 'SELECT pg_current_wal_flush_lsn()');

	wait_for($_, "SELECT pg_last_wal_replay_lsn() >= '$lsn'", 't') for @standbys;
	return;
}

# ---- mgrepl ----

# Returns the node as query() needs it for mgrepl's views.  Such a session takes no read lease,
# which would change the path of other nodes' commits.
sub main_database
{
	my ($node) = @_;
	return { %$node, database => "dbname=mgrepl options='-c mgrepl.mode=optimistic'" };
}

sub mgrepl_make
{
	my ($name, $network, %p) = @_;
	my $work    = $ENV{BENCH_WORK};
	my $bin     = $name eq 'mgrepl' ? $ENV{MG_BIN} : $ENV{BENCH_BASELINE}
	  or die "$name needs BENCH_BASELINE\n";
	my $conf    = $postgres_conf . $p{conf} . ($ENV{BENCH_CONF} // '') . "\n";
	my @nodes   = new_server("$name-1", bin => $bin, conf => $conf);
	my $control = sub {
		my ($i, @arguments) = @_;
		my ($node, $port) = ($nodes[ $i - 1 ], $network->{ports}[ $i - 1 ]);

		run("$bin/mgreplctl", @arguments, "--pgdata=$node->{dir}", "--log=$node->{dir}.log",
			"--listen-address=127.0.0.1:$port", "--node-address=$network->{host}:$port",
			"--sql-address=127.0.0.1:$node->{port}", "--server-port=$node->{port}");
		read_pid($node);
	};

	postgres_load($nodes[0], @{ $p{tables} });
	$control->(1, qw(init -U postgres --database=mgrepl --node-name=node1 --invite=),
		"--cluster-name=$name");
	for my $i (2, 3)
	{
		push @nodes, { name => "$name-$i", dir => "$work/$name-$i", port => free_port() };
		run('sh', '-c', 'exec "$@" >"$0"', "$work/token",
			"$bin/mgreplctl", qw(invite -q -U postgres -d mgrepl),
			'-h', $work, '-p', $nodes[0]{port}, "node$i");
		$control->($i, 'join', "--token=$work/token", '--start');
	}
	wait_for(main_database($_), 'SELECT count(*) FROM mgrepl.members WHERE synced', 3) for @nodes;
	@$_{qw(database tcp_host)} = ($database, '127.0.0.1') for @nodes;
	return @nodes;
}

# Returns the nodes, the leader first.
sub mgrepl_nodes
{
	my ($system) = @_;
	my @nodes    = @{ $system->{servers} };
	my $leader   = find_leader(map { main_database($_) } @nodes)
	  or die "$system->{name} has no leader\n";

	return (grep { $_->{port} == $leader->{port} } @nodes),
	  grep { $_->{port} != $leader->{port} } @nodes;
}

sub mgrepl_backlog
{
	my (@nodes) = @_;
	return max map { query(main_database($_), 'SELECT queue FROM mgrepl.stat_node') } @nodes;
}

# ---- Galera ----

sub galera_answer
{
	my ($node, $sql) = @_;
	return galera_query($node, "USE $database; $sql") // die "failed on $node->{name}: $sql\n";
}

sub galera_make
{
	my ($name, $network, %p) = @_;
	my @names  = @{ $p{tables} };
	my $schema = schema_sql('bigint AUTO_INCREMENT PRIMARY KEY', 'seq_1_to_%d', @names);
	my $analyze = 'ANALYZE TABLE ' . join ', ', @names;

	return make_galera(
		$ENV{BENCH_WORK}, $name, $name eq 'galera-sync' ? 1 : 0, $network,
		has_tcp => 1,
		options => $p{galera_options} // \@galera_options,
		load    => sub { galera_answer(@_, "SET wsrep_on = 0; $schema $analyze") if @names });
}

sub galera_set_cache
{
	my ($node, $is_small) = @_;
	my $bytes = ($is_small ? $small_cache_mb : $large_cache_mb) << 20;

	galera_answer($node, "SET GLOBAL innodb_buffer_pool_size = $bytes");
	galera_answer($node, 'SELECT @@innodb_buffer_pool_size') == $bytes
	  or die "$node->{name} could not resize its buffer pool\n";
	return;
}

sub galera_digest
{
	my ($node, $table) = @_;
	return galera_answer($node,
		"SET wsrep_sync_wait = 15; SELECT count(*) FROM $table; CHECKSUM TABLE $table");
}

sub galera_backlog
{
	my (@nodes) = @_;
	my $sql = "SHOW STATUS LIKE 'wsrep_local_recv_queue'";

	return max map { galera_answer($_, $sql) =~ /(\d+)$/ } @nodes;
}

# ---- all systems ----

# Only the clocks of PostgreSQL are slowed.  MariaDB waits for absolute times, which zone.c does not
# translate.  Its background work therefore runs more often than it would.
my %kinds = (
	galera => {
		make      => \&galera_make,
		targets   => sub { @{ $_[0]{servers} }[ $_[1] ? (0 .. 2) : 0 ] },
		set_cache => \&galera_set_cache,
		backlog   => \&galera_backlog,
		digest    => \&galera_digest,
		discard   => \&galera_discard },
	standbys => {
		make            => \&standbys_make,
		targets         => \&standbys_targets,
		catch_up        => \&standbys_catch_up,
		digest          => \&postgres_digest,
		discard         => \&stop,
		has_slow_clocks => 1 },
	mgrepl => {
		make            => \&mgrepl_make,
		targets         => sub { (mgrepl_nodes($_[0]))[ $_[1] ? (0 .. 2) : 0 ] },
		backlog         => \&mgrepl_backlog,
		digest          => \&postgres_digest,
		discard         => \&stop,
		has_slow_clocks => 1 });

# %p can have the names of the "tables" to load, further "conf" for PostgreSQL, and "galera_options"
# that replace those above.
sub system_make
{
	my ($name, $has_zone, %p) = @_;
	my $kind    = $kinds{ $name =~ s/-.*//r };
	my $zone    = $has_zone ? make_zone($name, $kind->{has_slow_clocks} // 0) : undef;
	my $network = $zone     ? $zone->{network} : make_network(3);

	local %ENV = (%ENV, $zone ? %{ $zone->{environment} } : ());
	return {
		name    => $name,
		kind    => $kind,
		zone    => $zone,
		network => $network,
		servers => [ $kind->{make}->($name, $network, tables => [], conf => '', %p) ] };
}

# Returns the server for the clients of each zone that has some.
sub system_targets
{
	my ($system, $is_spread) = @_;
	return $system->{kind}{targets}->($system, $is_spread);
}

# Sets the delays of the disk, and the size of the cache, for a load.
sub system_prepare
{
	my ($system, $is_cold) = @_;
	my $set_cache = $system->{kind}{set_cache};

	$set_cache->($_, $is_cold) for $set_cache ? @{ $system->{servers} } : ();
	zone_set_disk($system->{zone}, flushes => 1, reads => $is_cold) if $system->{zone};
	return;
}

# Returns the transactions that the slowest node has yet to apply.  It is undefined for standbys,
# whose primary never waits for that.
sub system_backlog
{
	my ($system) = @_;
	my $backlog = $system->{kind}{backlog};

	return $backlog ? $backlog->(@{ $system->{servers} }) : undef;
}

# Dies unless all servers have the same rows in these tables.  The clients must have ended.
sub system_check
{
	my ($system, @names) = @_;
	my ($kind, @servers) = ($system->{kind}, @{ $system->{servers} });

	zone_set_disk($system->{zone}) if $system->{zone};
	$kind->{catch_up}->(@servers)  if $kind->{catch_up};
	for my $table (@names)
	{
		my @digests = map { $kind->{digest}->($_, $table) } @servers;
		die "the servers of $system->{name} have different rows in $table: @digests\n"
		  if uniq(@digests) != 1;
	}
	return;
}

sub system_discard
{
	my ($system) = @_;
	return $system->{kind}{discard}->(reverse @{ $system->{servers} });
}

1;
