# Sessions can be listed, canceled and terminated from any node, and a cancel request reaches its
# session through any node.

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;
use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

MgLogs::expect(qr/is not a PostgreSQL backend process/, qr/could not list sessions/);

my $c = MgCluster->new(nodes => 3, calm => 1, conf => "track_activity_query_size = 32kB\n");
$c->sql(1, q{CREATE ROLE alice LOGIN; CREATE ROLE bob; CREATE ROLE reader IN ROLE pg_read_all_stats;
	CREATE ROLE signaler IN ROLE pg_signal_backend});
$c->main->sql(1, 'CREATE TABLE t (id int PRIMARY KEY)');
$c->sql(1, q{CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0});
$c->sql(1, q{CREATE DATABASE unicode ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0});
$c->in('unicode')->sql(1, 'CREATE EXTENSION mgrepl');
$c->settle;

# ---- a client that knows its cancel key ----

sub send_packet
{
	my ($i, $packet) = @_;
	my $path = $c->node($i)->host . '/.s.PGSQL.' . $c->node($i)->port;
	my $socket = IO::Socket::UNIX->new(Peer => $path) or BAIL_OUT("$path: $!");
	syswrite $socket, pack('N', 4 + length $packet) . $packet;
	return $socket;
}

# Returns fewer bytes if the server closes the connection.
sub receive
{
	my ($socket, $n) = @_;
	my $bytes = '';
	while (length $bytes < $n)
	{
		IO::Select->new($socket)->can_read(MgCluster::limit_s()) or BAIL_OUT('no reply');
		sysread $socket, $bytes, $n - length $bytes, length $bytes or last;
	}
	return $bytes;
}

# Waits for the end of a statement, and returns its SQLSTATE.
sub finish
{
	my ($client) = @_;
	my $state = '00000';
	while (my $header = receive($client->{socket}, 5))
	{
		my ($type, $len) = unpack 'a N', $header;
		my $body = receive($client->{socket}, $len - 4);
		@{$client}{qw(key pid)} = ($body, unpack 'N', $body) if $type eq 'K';
		($state) = $body =~ /\0C(\w{5})/ if $type eq 'E';
		last if $type eq 'Z';
	}
	return $state;
}

sub log_in
{
	my ($database, $minor) = @_;
	my $client =
	  { socket => send_packet(2, pack('n n', 3, $minor) . "user\0alice\0database\0$database\0\0") };
	finish($client);
	return $client;
}

sub start
{
	my ($client, $sql) = @_;
	return syswrite $client->{socket}, pack 'a N Z*', 'Q', 5 + length $sql, $sql;
}

sub cancel_packet { my ($key) = @_; return pack('n n', 1234, 5678) . $key; }
sub cancel { my ($i, $key) = @_; return receive(send_packet($i, cancel_packet($key)), 1); }

my ($admin, $holder) = map { $c->session($_) } 1, 2;
my $alice = log_in('postgres', 0);
my $blocked = 'TABLE pg_seclabel';
my $lock = 'BEGIN; LOCK pg_seclabel';
must($holder, "SET mgrepl.replicate = off; $lock");

sub block
{
	my ($client, $comment) = @_;
	start($client, $blocked . ($comment // ''));
	return $c->wait_sql(2, "SELECT pg_blocking_pids($client->{pid}) <> '{}'");
}

sub unblock
{
	must($holder, "ROLLBACK; $lock");
	return finish($alice);
}

sub as { my ($role, $sql) = @_; return outcome($admin->run("SET ROLE $role; $sql; RESET ROLE")); }

# ---- the view ----

my $nodes = q{SELECT string_agg(DISTINCT node, ' ' ORDER BY node) FROM mgrepl.sessions};
my $her_row = "FROM mgrepl.sessions WHERE node = 'n2' AND pid = $alice->{pid}";
my $columns = 'datname, usename, application_name, client_addr, client_port, backend_start,
	xact_start, query_start, state_change, wait_event_type, wait_event, state, md5(query),
	backend_type, leader_pid';

is($c->main->sql(3, $nodes), 'n1 n2 n3', 'the view covers all nodes');
block($alice, ' -- ' . join ' ', 1 .. 5000);
is( must($admin, "SELECT $columns $her_row"),
	$c->sql(2, "SELECT $columns FROM pg_stat_activity WHERE pid = $alice->{pid}"),
	'a row equals that of pg_stat_activity, even if it needs several messages');
is(must($admin, "SELECT blocking_pids[1] $her_row"), $holder->pid, 'it shows the blocker');
is(as($_, "SELECT left(query, 5) $her_row"), 'TABLE', "$_ sees the query") for qw(alice reader);
is(as('bob', "SELECT query, state $her_row"), '<insufficient privilege>|', 'another role does not');

my $latin = log_in('latin', 0);
start($latin, "/* \xe9 */ SELECT");
finish($latin);
is( $c->in('unicode')->sql(1,
		"SELECT ascii(substr(query, 4)) FROM mgrepl.sessions WHERE pid = $latin->{pid}"),
	0xe9, 'queries are converted from the encoding of their database');

# ---- the functions ----

my $cancel = "SELECT mgrepl.cancel_backend('n2', $alice->{pid})";
for my $function (qw(cancel_backend terminate_backend))
{
	my $call = "SELECT mgrepl.$function";
	is(as('reader', "$call('n2', $alice->{pid})"), '42501', "$function needs a privilege");
	is(as('signaler', "$call('n2', $holder->{pid})"), '42501', '... and protects superusers');
	is(as('signaler', "$call('n1', $admin->{pid})"), '42501', '... on the same node too');
}
is(as('NONE', q{SELECT mgrepl.cancel_backend('n2', 0)}), 'f', 'an unknown process gives false');
$c->refuses(1, q{SELECT mgrepl.cancel_backend('n9', 0)}, '42704', qr/"n9"/, 'an unknown node');
must($admin, 'BEGIN; SET LOCAL mgrepl.replicate = off;
	REVOKE ALL ON FUNCTION pg_cancel_backend FROM PUBLIC; SET LOCAL ROLE alice');
is(outcome($admin->run("$cancel; ROLLBACK")), '42501', 'revoking pg_cancel_backend() counts');
is(as('alice', $cancel) . finish($alice), 't57014', 'a role cancels its own statement');

$c->main->pause_appliers(2);
$c->main->sql(3, 'INSERT INTO t VALUES (1)');
is(must($admin, $nodes), 'n1 n2 n3', 'a node that cannot commit is listed');
is(as('signaler', "SELECT mgrepl.terminate_backend('n2', $latin->{pid})") . finish($latin),
	't57P01', '... and pg_signal_backend terminates a session there');
$c->resume(2);
$c->settle;

# ---- cancel requests ----

for my $i ($c->all)
{
	block($alice);
	cancel($i, $alice->{key});
	is(finish($alice), '57014', "a cancel request arrives through node $i");
}

# From PostgreSQL 18 on, protocol 3.2 has longer keys.
my $newer = log_in('postgres', 2);
block($newer);
my $socket = send_packet(1, pack 'n n', 1234, 5679);
receive($socket, 1);
syswrite $socket, pack('N', 8 + length $newer->{key}) . cancel_packet($newer->{key});
is(finish($newer), '57014', '... also after a request for TLS, and with the newest protocol');

block($alice);
my $wrong = $alice->{key} ^ "\0\0\0\0\0\0\0\1";
cancel(1, $_) for $wrong, substr($alice->{key}, 0, 7), pack('N', $alice->{pid}), "$alice->{key}\0";
is(unblock(), '00000', 'a wrong, short, missing or long key cancels nothing');

block($alice);
receive($_, 1) for map { send_packet(1, cancel_packet($_)) } ($wrong) x 40, $alice->{key};
is(finish($alice), '57014', 'a request waits if all mailboxes are in use');

# ---- unresponsive nodes ----

block($alice);
must($admin, $nodes);
$c->pause_workers(2, 'mgrepl sessions', 1);
$admin->start($cancel);
my $viewer = $c->session(3);
my $r = $viewer->run($nodes);
is($r->{out}, 'n1 n3', 'the view omits a node that does not answer');
like($r->{err}, qr/WARNING: .*could not list sessions on node "n2"/, '... with a warning');
is(outcome($admin->finish), '57P03', 'a function fails');
$c->resume(2);
is(must($admin, $nodes), 'n1 n2 n3', 'the node answers again');
is(unblock(), '00000', '... and has ignored the expired request');

block($alice);
$c->pause(3, 'provider only');
cancel(1, $alice->{key});
is(finish($alice), '57014', 'a cancel request does not need the third node');
$c->resume(3);

block($alice);
$c->pause(2, 'provider only');
cancel(1, $alice->{key});
$c->resume(2);
must($admin, $nodes);
is(unblock(), '00000', 'a cancel request has no effect once its connection is closed');
must($holder, 'ROLLBACK');

done_testing();
