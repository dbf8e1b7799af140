# With keys, only those on the list get into the cluster, each as what the list says;
# who comes and goes is a matter of one file, read again without a restart.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use MgArbitrator;
use MgCluster;
use MgLoad;
use MgSeed;
use POSIX ();
use PostgreSQL::Test::Utils;
use Test::More;

MgSeed::init();

my $dir = PostgreSQL::Test::Utils::tempdir;
my %line;
my $c;

sub keygen
{
	my ($name, @more) = @_;
	my ($out, $err);
	ok(IPC::Run::run([ 'mgreplctl', 'keygen', "--name=$name", @more, "$dir/$name" ], '<', '/dev/null', '>', \$out, '2>', \$err), "a key for $name") or diag($err);
	return $line{$name} = $out;
}

# The list that all nodes read.
sub known
{
	my (@names) = @_;
	open my $f, '>', "$dir/peers.new" or die $!;
	print $f "# who belongs to it\n", map { $line{$_} } @names;
	close $f;
	rename "$dir/peers.new", "$dir/peers" or die $!;
	return;
}

sub conf { return "mgrepl.key_file = '$dir/$_[0]'\nmgrepl.peers_file = '$dir/peers'\n"; }

# What a server says before it knows who calls: the greeting and WELCOME of ZeroMQ's CURVE.
my $until_ready = 64 + 170;

# Stands between a node and those who are told its address, and writes down what passes.
sub listen_in
{
	my ($to) = @_;
	my $door = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 10) or die "listen: $!";
	my $file = "$dir/recorded";
	my $pid = fork // die "fork: $!";

	if (!$pid)
	{
		my ($stop, %other, %session, @sessions);
		local $SIG{TERM} = sub { $stop = 1 };
		local $SIG{PIPE} = 'IGNORE';
		my $all = IO::Select->new($door);
		while (!$stop)
		{
			for my $s ($all->can_read(1))
			{
				if ($s == $door)
				{
					my $client = $door->accept or next;
					my $server = IO::Socket::INET->new(PeerAddr => $to) or next;
					@other{ $client, $server } = ($server, $client);
					push @sessions, { said => '', heard => '' };
					@session{ $client, $server } = map { \$sessions[-1]{$_} } qw(said heard);
					$all->add($client, $server);
				}
				elsif (sysread $s, my $bytes, 65536)
				{
					${ $session{$s} } .= $bytes;
					syswrite $other{$s}, $bytes;
				}
				else
				{
					$all->remove($s, $other{$s});
					close $_ for $other{$s}, $s;
				}
			}
		}
		append_to_file($file, join '', map { pack 'N/a* N/a*', @$_{qw(said heard)} } @sessions);
		POSIX::_exit(0);
	}
	return {
		address => '127.0.0.1:' . $door->sockport,
		end => sub {
			kill 'TERM', $pid;
			waitpid $pid, 0;
			my @all = unpack '(N/a*)*', slurp_file($file);
			return map { { said => $all[ 2 * $_ ], heard => $all[ 2 * $_ + 1 ] } } 0 .. $#all / 2;
		} };
}

# What a node's provider has: open descriptors, bytes of memory, lines in the log.
sub provider
{
	my ($i) = @_;
	my @open = glob '/proc/' . $c->provider_pid($i) . '/fd/*';
	return { descriptors => scalar @open, memory => $c->status($i, 'provider_memory_bytes'), lines => scalar(() = slurp_file($c->node($i)->logfile) =~ /LOG:  mgrepl: /g) };
}

keygen("n$_") for 1 .. 4;
my $lasting = keygen('arb', '--arbitrator');
is(keygen('n1'), $line{n1}, 'a key that is there is kept');
like(keygen('arb', '--arbitrator', '--expires=60'), qr/^\w{64} until=\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ arbitrator arb$/, '... and its line can have an end');
ok(!IPC::Run::run([ 'mgreplctl', 'keygen', '--expires=soon', "$dir/none" ], '<', '/dev/null', '>', \my $out, '2>', \my $err) && !-e "$dir/none", '... which is a number of minutes');
known(qw(n1 n2 n3 arb));

# One node has plain sockets among ZeroMQ's, unless MG_TRANSPORT says the same for all.
my %transport = map { $_ => $ENV{MG_TRANSPORT} || ($_ == 2 ? 'plain' : 'zeromq') } 1 .. 3;
$c = MgCluster->new(nodes => 3, keys => 0, setup => "$MgLoad::tables; CREATE TABLE t (id int PRIMARY KEY, v text)",
	conf => "mgrepl.inactive_timeout = 3s\n", node_conf => { map { $_ => conf("n$_") . "mgrepl.transport = '$transport{$_}'\n" } 1 .. 3 });
is(MgCluster::transport_of($c->provider_pid($_)), $transport{$_}, "node $_ has keys, and $transport{$_} carries its frames") for 1 .. 3;
$c->sql($_, "INSERT INTO t VALUES ($_, 'of node $_')") for 1 .. 3;
$c->settle;
$c->same_content('three nodes that know each other');

sub cannot_join
{
	my ($i, $name) = @_;
	my $before = $c->status(1, 'strangers');
	ok(!$c->try($i, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')")->{ok}, "$name cannot join");
	is($c->status(1, 'cluster_size'), 3, '... and the cluster is as it was');
	return $c->status(1, 'strangers') - $before;
}

# ---- one who is not on the list ----
my $new = $c->add_node(join => 0);
cannot_join($new, 'a copy of a node that has its key, too,');
$c->node($new)->append_conf('postgresql.conf', "mgrepl.key_file = ''\nmgrepl.peers_file = ''\n");
$c->node($new)->restart;
cannot_join($new, 'a node without a key');
$c->log_like($new, qr/is reachable but does not complete the handshake: .*it uses no keys/, 'its log says what may be missing');
$c->node($new)->append_conf('postgresql.conf', conf('n4'));
$c->node($new)->restart;
cmp_ok(cannot_join($new, 'a node whose key is unknown'), '>', 0, 'it is counted as a stranger');
$c->log_like(1, qr/a connection from 127\.0\.0\.1 was refused: its key is not in this node's list/, 'and told in the log');

# ---- one who has another one's key ----
$c->node($new)->append_conf('postgresql.conf', conf('arb'));
$c->node($new)->restart;
cannot_join($new, 'a node with the key of an arbitrator');
$c->log_like(1, qr/refused: it came with the key of the arbitrator "arb"/, 'the log says why');

# ---- put on the list ----
known(qw(n1 n2 n3 n4 arb));
$c->node($_)->reload for 1 .. 3;
$c->node($new)->append_conf('postgresql.conf', conf('n4'));
$c->node($new)->restart;
my $ear = listen_in($c->address(1));
$c->command($new, "SELECT mgrepl.join('gcomm://$ear->{address}')");
$c->wait_synced($new);
$c->wait_size(4);
ok($c->try($new, q{INSERT INTO t VALUES (4, 'of node 4')})->{ok}, 'with its key on the list the node joins, and nobody has restarted');

# ---- one who has recorded how it came in ----
my @sessions = $ear->{end}->();
my ($recorded) = sort { length $b->{said} <=> length $a->{said} } @sessions;
cmp_ok(length $recorded->{heard}, '>', $until_ready, 'a session of a node was recorded');
unlike($recorded->{said}, qr/MGFR/, 'nothing of it can be read');
my $answer = '';
{
	my $again = IO::Socket::INET->new(PeerAddr => $c->address(1)) or die "connect: $!";
	local $SIG{PIPE} = 'IGNORE';
	syswrite $again, $recorded->{said};
	1 while sysread $again, $answer, 65536, length $answer;
}
cmp_ok(length $answer, '<=', $until_ready, 'said once more it gets nobody in');
is($c->status(1, 'cluster_size'), 4, '... and the cluster is as it was');

my $arbitrator = MgArbitrator->new('arb', cluster_name => 'test', cluster_address => 'gcomm://' . $c->address(1),
	key_file => "$dir/arb", peers_file => "$dir/peers");
$arbitrator->start;
$arbitrator->wait_state('SYNCED');
$c->wait_size(5);
pass('an arbitrator votes with a key of its own, that is valid for an hour');

# ---- ten thousand who say anything or nothing ----
{
	my %before = map { $_ => provider($_) } 1 .. 3;
	my $load = MgLoad->start($c, nodes => [ 1 .. 3 ], clients => 2, rate => 50);
	my $greeting = "\xff" . "\0" x 8 . "\x7f\3\0";
	my @says = ('', 'GET / HTTP/1.0\r\n\r\n', join('', map { chr int rand 256 } 1 .. 2000),
		$greeting . pack('a20', 'NULL') . "\0" x 32, $greeting . pack('a20', 'CURVE') . "\0" x 32 . "\4\xc8\5HELLO" . 'x' x 194);
	my $from = time;
	my @crowd;

	local $SIG{PIPE} = 'IGNORE';
	for my $n (1 .. 10_000)
	{
		my $s = IO::Socket::INET->new(PeerAddr => $c->address(1 + $n % 3)) or next;
		syswrite $s, $says[ $n % @says ];
		push @crowd, $s;
		shift @crowd if @crowd > 900;
		next if $n % 2000;
		$load->wait_for_ack($_, MgLoad::now()) for 1 .. 3;
	}
	my %now = map { $_ => provider($_) } 1 .. 3;
	my $seconds = time - $from + 1;
	is($c->status($_, 'cluster_size'), 5, "10,000 connections of strangers: node $_ is where it was, and commits") for 1 .. 3;
	for my $i (1 .. 3)
	{
		cmp_ok($now{$i}{descriptors}, '<=', $before{$i}{descriptors} + 300, "... node $i keeps few of them open");
		cmp_ok($now{$i}{memory}, '<=', $before{$i}{memory} + 32 * 1024 * 1024, '... its memory is not theirs');
		cmp_ok($now{$i}{lines}, '<=', $before{$i}{lines} + $seconds, '... and its log has a line a second at most');
	}
	@crowd = ();
	$load->check('after a crowd of strangers', 1 .. 3);
}

# ---- taken off the list ----
known(qw(n1 n2 n4 arb));
$c->node($_)->reload for 1, 2, 4;
$arbitrator->signal('HUP');
$c->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'NON_PRIMARY');
$c->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'cluster_size'}, 4);
ok($c->try(1, q{INSERT INTO t VALUES (5, 'without node 3')})->{ok}, 'a node that is taken off the list is out, and the others go on');
$c->node(3)->restart;
MgCluster::wait_for('a word of the arbitrator', sub { $arbitrator->log =~ /a connection from .* was refused: its key is not in this node's list/ });

# ---- one whose time is over ----
$line{arb} = $lasting =~ s/ / POSIX::strftime(' until=%Y-%m-%dT%H:%M:%SZ ', gmtime(time + 2)) /er;
known(qw(n1 n2 n4 arb));
$c->node($_)->reload for 1, 2, 4;
$c->wait_sql(1, q{SELECT value FROM mgrepl.status WHERE name = 'cluster_size'}, 3);
$c->wait_log(1, qr/the key of "arb" has expired/);
ok($c->try(1, q{INSERT INTO t VALUES (7, 'without an arbitrator')})->{ok}, 'one whose key expires is out by itself, and the others go on');
$line{arb} = $lasting;

# ---- a list that cannot be read ----
open my $f, '>', "$dir/peers" or die $!;
print $f "nonsense\n";
close $f;
$c->node(1)->reload;
$c->wait_log(1, qr/keeping the previous ones: .*peers, line 1/);
ok($c->try(1, q{INSERT INTO t VALUES (6, 'all the same')})->{ok}, 'the keys known so far stay in use');

known(qw(n1 n2 n3 n4 arb));
$c->node($_)->reload for $c->all;
$arbitrator->signal('HUP');
$c->wait_synced(3);
$c->wait_size(5);
$c->settle;
$c->same_content('all who are on the list');
$arbitrator->stop;

done_testing();
