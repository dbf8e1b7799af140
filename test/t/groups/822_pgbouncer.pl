# 1,000 clients transfer money through PgBouncer, while a group with default limits loses a member.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use IPC::Run;
use MgGroups;
use Test::More;

my $clients = 1000;
my $rig     = MgGroups->new(groups => [ 3, 1 ],
	conf => "max_connections = 100\nmax_prepared_transactions = 0");
my ($q, $ga) = $rig->clusters;
$q->sql(1, qq{
	CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL);
	CREATE TABLE entry (account int REFERENCES account, round int, PRIMARY KEY (account, round));
	INSERT INTO account SELECT i, 100 FROM generate_series(1, 2 * $clients) i;
	SELECT mgrepl.shard_table('account', 'id', shards => 2)});

my $dir  = PostgreSQL::Test::Utils::tempdir;
my $port = PostgreSQL::Test::Cluster::get_free_port();
my $node = $q->node(1);
PostgreSQL::Test::Utils::append_to_file("$dir/users", qq{"$MgCluster::superuser" ""\n});
PostgreSQL::Test::Utils::append_to_file("$dir/pgbouncer.ini", <<"INI");
[databases]
postgres = host=@{[ $node->host ]} port=@{[ $node->port ]}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $port
unix_socket_dir =
auth_type = trust
auth_file = $dir/users
pool_mode = transaction
max_client_conn = 1100
default_pool_size = 40
max_db_connections = 40
query_wait_timeout = 0
INI
my $pgbouncer = IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ],
	'<', '/dev/null', '>&', "$dir/pgbouncer.log");
END { local $? = $?; $pgbouncer->kill_kill if $pgbouncer; }

sub open_socket { return IO::Socket::INET->new(PeerAddr => "127.0.0.1:$port"); }

sub send_message
{
	my ($socket, $type, $body) = @_;
	syswrite $socket, $type . pack('N', 4 + length $body) . $body or die "write: $!\n";
	return;
}

# Reads up to ReadyForQuery, and returns the SQLSTATE of the error, or ''.
sub receive
{
	my ($socket) = @_;
	my $sqlstate = '';
	while (read($socket, my $header, 5) == 5)
	{
		my ($type, $length) = unpack 'a N', $header;
		read $socket, my $body, $length - 4;
		return $sqlstate if $type eq 'Z';
		next if $type ne 'E';
		($sqlstate) = $body =~ /\0C(\w{5})\0/;
		note($body =~ tr/\0/ /r);
	}
	die "PgBouncer has closed a connection: $sqlstate\n";
}

MgCluster::wait_for('PgBouncer', \&open_socket);
my (@sockets, %account_of);
for my $id (1 .. $clients)
{
	my $socket = open_socket() // die "connect: $!\n";
	send_message($socket, '',
		pack('N', 3 << 16) . "user\0$MgCluster::superuser\0database\0postgres\0\0");
	receive($socket);
	push @sockets, $socket;
	$account_of{$socket} = $id;
}

sub send_transfer
{
	my ($socket, $round) = @_;
	my $id = $account_of{$socket};
	send_message($socket, 'Q', "INSERT INTO entry VALUES ($id, $round);
		UPDATE account SET balance = balance - 1 WHERE id = $id;
		UPDATE account SET balance = balance + 1 WHERE id = $id + $clients\0");
	return;
}

# All clients send one transfer at once, and repeat it after the errors of a lost member.  The
# entry's key reveals whether a commit of unknown outcome has happened.  Returns the other errors,
# and the number of repetitions.
sub run_round
{
	my ($round, $halfway) = @_;
	my $pending = IO::Select->new(@sockets);
	my (%is_unknown, @errors);
	my $repeated = 0;

	send_transfer($_, $round) for @sockets;
	while ($pending->count > 0)
	{
		my ($socket) = $pending->can_read(MgCluster::limit_s()) or die "no client is served\n";
		my $sqlstate = receive($socket);
		if ($sqlstate =~ /^(?:0800[167]|40001)$/ && $repeated++ < $clients)
		{
			$is_unknown{$socket} = 1 if $sqlstate eq '08007';
			send_transfer($socket, $round);
			next;
		}
		push @errors, $sqlstate if $sqlstate ne '' && !($sqlstate eq '23505' && $is_unknown{$socket});
		$pending->remove($socket);
		$halfway->() if $pending->count == $clients / 2;
	}
	return (\@errors, $repeated);
}

my $links = q{SELECT count(*) FROM pg_stat_activity WHERE application_name ~ '^ng_'};
my $advice;
my ($errors, $repeated) = run_round(1, sub {
	$advice = $q->sql(1, q{SELECT finding FROM mgrepl.advice WHERE finding ~ 'could not lose'}) });
is_deeply([ @$errors, $repeated ], [0], '1,000 clients commit without an error');
is($advice, '', 'the pool is small enough for the loss of a member');

my $lost;
($errors, $repeated) = run_round(2, sub {
	my %count = map { $_ => $ga->sql($_, $links) } $ga->all;
	($lost) = sort { $count{$b} <=> $count{$a} } $ga->all;
	$ga->kill_node($lost);
});
note("$repeated transfers were repeated");
is_deeply($errors, [], 'they all commit while the busiest member is killed');

# The final checks need file descriptors, whose limit is often 1024.
close $_ for @sockets;

$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt', 0);
is($q->sql(1, "SELECT id <= $clients, balance, count(*) FROM account GROUP BY 1, 2 ORDER BY 1, 2"),
	"f|102|$clients\nt|98|$clients", 'each balance is exact');
is($q->sql(1, 'SELECT count(*) FROM entry'), 2 * $clients, 'each transfer has one entry');

$ga->start_node($lost);
$ga->wait_synced($lost);

done_testing();
