# test/bench/galera.pl - a MariaDB Galera cluster on loopback, for compare.pl and zone_systems.pl.
#
# Each node flushes its redo log at commit, and has as much buffer memory as a node of mgrepl, and
# one applier for each core.  Its defaults favor it: no encryption, and reads that do not wait for
# other nodes' commits.

use strict;
use warnings;

use Time::HiRes qw(sleep time);

my $provider   = '/usr/lib/galera/libgalera_smm.so';
my $start_s    = 300;
my $poll_s     = 0.1;
my $processors = `nproc` + 0;

sub galera_client
{
	my ($node) = @_;
	return ('--no-defaults', "--socket=$node->{socket}", '--user=root');
}

# Returns undef if the node does not answer.
sub galera_query
{
	my ($node, $sql) = @_;
	open my $client, '-|', 'sh', '-c', 'exec "$@" 2>/dev/null', 'sh',
	  'mariadb', galera_client($node), '-NBe', $sql
	  or die "mariadb: $!";
	my $out = join '', <$client>;
	chomp $out;
	return close $client ? $out : undef;
}

sub galera_start
{
	my ($node, $first, @overrides) = @_;
	my $address = $first ? "$first->{host}:$first->{group_port}" : '';
	my $options = join ';', "gmcast.listen_addr=tcp://127.0.0.1:$node->{group_port}",
	  "gmcast.segment=$node->{segment}", 'ist.recv_addr=127.0.0.1:' . free_port();
	my $end = time() + $start_s;

	# Linux shares busy cores between sessions, and PostgreSQL's processes have their own.
	$node->{pid} = spawn(
		'setsid', '/usr/sbin/mariadbd', '--no-defaults', "--datadir=$node->{dir}",
		$node->{tcp_host} ? ("--bind-address=$node->{tcp_host}", "--port=$node->{port}") : '--skip-networking',
		"--socket=$node->{socket}", "--pid-file=$node->{dir}/mariadb.pid",
		"--log-error=$node->{dir}.log", '--binlog-format=ROW', '--innodb-autoinc-lock-mode=2',
		'--innodb-flush-log-at-trx-commit=1', '--innodb-buffer-pool-size=256M',
		'--innodb-log-file-size=512M', '--wsrep-on=ON', "--wsrep-provider=$provider",
		"--wsrep-provider-options=$options", "--wsrep-cluster-address=gcomm://$address",
		"--wsrep-node-address=127.0.0.1:$node->{group_port}", "--wsrep-slave-threads=$processors",
		"--wsrep-sync-wait=$node->{sync_wait}",
		'--wsrep-sst-method=rsync', '--wsrep-sst-receive-address=127.0.0.1:' . free_port(),
		@{ $node->{options} }, @overrides);
	until ((galera_query($node, "SHOW STATUS LIKE 'wsrep_local_state_comment'") // '') =~ /Synced/)
	{
		die "$node->{name} did not start:\n" . `tail -n 20 '$node->{dir}.log'` if time() > $end;
		sleep $poll_s;
	}
	return;
}

# Waits until all nodes have what was loaded through the first, and updates their statistics.
sub galera_settle
{
	my (@nodes) = @_;
	my $tables = join ', ', split ' ', galera_query($nodes[0], 'SHOW TABLES FROM sbtest');

	for my $node (@nodes)
	{
		galera_query($node, "USE sbtest; SET wsrep_sync_wait = 15; SHOW TABLES; ANALYZE LOCAL TABLE $tables")
		  // die "could not analyze the tables of $node->{name}\n";
	}
	return;
}

# Returns the kind of each thread that serves a client or applies writesets, by its id.
sub galera_threads
{
	my (@nodes) = @_;
	my $sql = "SELECT tid, IF(user = 'root', 'backends', 'applier') FROM information_schema.processlist";

	return map { split ' ', galera_query($_, $sql) // die "$_->{name} does not answer\n" } @nodes;
}

sub galera_discard
{
	my (@nodes) = @_;
	for my $node (@nodes)
	{
		kill 'KILL', $node->{pid};
		waitpid $node->{pid}, 0;
		run('rm', '-rf', $node->{dir});
	}
	return;
}

# %p can have further "options" of the servers, "has_tcp" for their clients, and a function "load"
# that fills the first node before it is copied.
sub make_galera
{
	my ($work, $name, $sync_wait, $network, %p) = @_;
	my @nodes = map {
		+{  name       => "$name-$_",
			dir        => "$work/$name-$_",
			socket     => "$work/$name-$_.sock",
			sync_wait  => $sync_wait,
			options    => $p{options} // [],
			$p{has_tcp} ? (tcp_host => '127.0.0.1', port => free_port()) : (),
			host       => $network->{host},
			segment    => $network->{relay} ? $_ : 0,
			group_port => $network->{ports}[ $_ - 1 ] }
	} 1 .. @{ $network->{ports} };
	my ($first, @others) = @nodes;

	run('mariadb-install-db', '--no-defaults', "--datadir=$first->{dir}", '--skip-test-db',
		'--auth-root-authentication-method=normal', '--innodb-log-file-size=8M');

	# The nodes start from copies of one directory, which saves the slow state transfers.
	galera_start($first, undef, '--innodb-log-file-size=8M');
	galera_query($first, 'CREATE DATABASE sbtest') // die "could not create Galera's database\n";
	$p{load}->($first) if $p{load};
	galera_query($first, 'SHUTDOWN') // die "could not stop $first->{name}\n";
	waitpid $first->{pid}, 0;
	run('rsync', '-a', '--exclude=galera.cache', "$first->{dir}/", $_->{dir}) for @others;
	galera_start($first);
	galera_start($_, $first) for @others;
	return @nodes;
}

1;
