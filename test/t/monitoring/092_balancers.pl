# Load balancers find a node that takes writes: /health tells them, and HAProxy and PgBouncer,
# with the files of docs/examples, go on when a node dies or is to be spared.

use strict;
use warnings;

use FindBin;
use HTTP::Tiny;
use IO::Socket::INET;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3, qw(write read pool);

my $c = MgCluster->new(nodes => 3, setup => 'CREATE TABLE t (id serial PRIMARY KEY, node text)',
	conf => "listen_addresses = '127.0.0.1'\n", node_conf => { map { $_ => "mgrepl.http_port = $port{$_}\n" } 1 .. 3 });

sub get
{
	my ($i, $path, $method) = @_;
	return HTTP::Tiny->new(timeout => MgCluster::limit_s(5))->request($method // 'GET', "http://127.0.0.1:$port{$i}$path");
}

sub wait_status
{
	my ($i, $path, $status) = @_;
	return MgCluster::wait_for("node $i to answer $path with $status", sub { get($i, $path)->{status} == $status });
}

# ---- the endpoint ----
my $r = get(1, '/health');
is("$r->{status} $r->{content}", "200 SYNCED\n", 'a node that takes writes says so');
is(get(1, '/health', 'HEAD')->{status}, 200, 'also to HEAD');
is(get(1, '/health', 'POST')->{status}, 405, 'nothing can be sent');
is(get(1, '/nothing')->{status}, 404, 'there is nothing else');

my $metrics = get(1, '/metrics')->{content};
my @wrong = grep { !/^(# (HELP mgrepl_\w+ .+|TYPE mgrepl_\w+ (gauge|counter))|mgrepl_\w+(\{\w+="[^"]*"(,\w+="[^"]*")*\})? \d+(\.\d+)?)$/ } split /\n/, $metrics;
is("@wrong", '', 'every line of /metrics is in the format of Prometheus');
my %seen;
is(join(' ', grep { $seen{$_}++ } $metrics =~ /^# TYPE (\w+)/mg), '', 'no metric comes twice');
like($metrics, qr/^mgrepl_writable 1\n.*^mgrepl_node_state\{state="SYNCED"\} 1\n.*^mgrepl_cluster_size 3\n.*^mgrepl_member_behind\{member="n3"\} \d+\n/ms, 'state and members are there');
my ($commits) = $metrics =~ /^mgrepl_local_commits_total (\d+)/m;
is($commits, $c->status(1, 'local_commits'), '... and the counters');
my ($version, $commit) = map { $c->status(1, $_) } qw(version commit);
like($commit, qr/^([0-9a-f]{12}(-dirty)?|unknown)$/, 'mgrepl.status shows the commit');
like($metrics, qr/^mgrepl_build_info\{version="\Q$version\E",commit="\Q$commit\E"\} 1$/m,
	'/metrics shows the same version and commit');
like((run_command([ $_, '--version' ]))[0], qr/^$_ \Q$version\E,.* commit \Q$commit\E$/,
	"$_ --version shows them too")
  for qw(mgreplctl mgrepl-arbitrator);

ok(!IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port{1}", Listen => 1, ReusePort => 1), 'no other server can answer at its port');

# A client that sends half a request keeps nobody waiting.
my @slow = map { IO::Socket::INET->new(PeerAddr => "127.0.0.1:$port{1}") // die $! } 1 .. 20;
print $_ "GET /health HTTP/1.1\r\nHo" for @slow;
is(get(1, '/health')->{status}, 200, 'slow clients keep nobody waiting');
close $_ for @slow;

# ---- HAProxy and PgBouncer ----
# The files as they are, but for addresses, names and passwords.
sub example
{
	my ($name, %replace) = @_;
	my $text = PostgreSQL::Test::Utils::slurp_file("$FindBin::Bin/../../../docs/examples/$name");
	for my $from (sort { length $b <=> length $a } keys %replace)
	{
		$text =~ s/\Q$from\E/$replace{$from}/g or die "$name has no $from";
	}
	PostgreSQL::Test::Utils::append_to_file("$dir/$name", $text);
	return "$dir/$name";
}

my $haproxy = example('haproxy.cfg', 'timeout check 1s' => 'timeout check 20s', '127.0.0.1:5000' => "127.0.0.1:$port{write}", '127.0.0.1:5001' => "127.0.0.1:$port{read}",
	map { ("10.0.0.$_:5432 check port 5780" => '127.0.0.1:' . $c->node($_)->port . " check port $port{$_}") } 1 .. 3);
PostgreSQL::Test::Utils::append_to_file("$dir/users", qq{"$MgCluster::superuser" ""\n});
my $pgbouncer = example('pgbouncer.ini', 'port=5000' => "port=$port{write}", 'port=5001' => "port=$port{read}", 6432 => $port{pool},
	'server_lifetime = 20' => 'server_lifetime = 1',
	'dbname=shop' => 'dbname=postgres', 'scram-sha-256' => 'trust', '/etc/pgbouncer/userlist.txt' => "$dir/users");

my @programs = (
	IPC::Run::start([ '/usr/sbin/haproxy', '-db', '-f', $haproxy ], '<', '/dev/null', '>&', "$dir/haproxy.log"),
	IPC::Run::start([ '/usr/sbin/pgbouncer', $pgbouncer ], '<', '/dev/null', '>&', "$dir/pgbouncer.log"));
END { local $?; $_->kill_kill for @programs; }

# One row through the pool; which node has taken it, or the empty string.
sub through
{
	my ($database, $sql) = @_;
	my ($out, $err) = ('', '');
	IPC::Run::run([ 'psql', '-X', '-At', '-q', '-d', "host=127.0.0.1 port=$port{pool} dbname=$database user=$MgCluster::superuser connect_timeout=5", '-c', $sql ],
		'<', '/dev/null', '>', \$out, '2>', \$err);
	chomp $out;
	return $out;
}

my $insert = q{INSERT INTO t (node) VALUES (current_setting('mgrepl.node_name')) RETURNING node};

sub writes_go_to
{
	my ($node, $name) = @_;
	ok(eval { MgCluster::wait_for("writes to go to $node", sub { through('shop', $insert) eq $node }) }, $name) or diag($@);
	return;
}

writes_go_to('n1', 'the first node takes the writes');
is(join(' ', map { through('shop', $insert) } 1 .. 20), join(' ', ('n1') x 20), '... all of them');
ok(eval { MgCluster::wait_for('reads', sub { through('shop_read', 'SELECT count(*) > 0 FROM t') eq 't' }) }, 'reads go through the other port');

my $kept = IPC::Run::start([ 'psql', '-Xq', "host=127.0.0.1 port=$port{write} dbname=postgres user=$MgCluster::superuser",
	'-c', 'ALTER SYSTEM SET mgrepl.drain = on', '-c', 'SELECT pg_reload_conf()',
	'-c', q{DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM t WHERE node = 'n2') LOOP PERFORM pg_sleep(0.05); COMMIT; END LOOP; END $$},
	'-c', 'ALTER SYSTEM RESET mgrepl.drain', '-c', 'SELECT pg_reload_conf()' ], '>', '/dev/null');
writes_go_to('n2', 'a drained node gets no new sessions');
ok($kept->finish, '... and HAProxy keeps the existing ones');
writes_go_to('n1', '... and new ones return afterwards');

$c->kill_node(1);
writes_go_to('n2', 'when it dies the second one does');

$c->alter_system(2, default_transaction_read_only => 'on');
wait_status(2, '/health', 503);
is(get(2, '/health')->{content}, "SYNCED: default_transaction_read_only is on\n", 'a node that is spared says why it takes no writes');
is(get(2, '/health/read')->{status}, 200, 'a node with default_transaction_read_only takes reads only');
writes_go_to('n3', '... and the third one the writes');
$c->sql(2, 'SET default_transaction_read_only = off; ALTER SYSTEM RESET default_transaction_read_only');
$c->node(2)->reload;
wait_status(2, '/health', 200);

# Alone it takes nothing, and says so although its server runs.
$c->kill_node(3);
wait_status(2, '/health', 503);
is(get(2, '/health/read')->{status}, 503, 'a node without a majority takes neither writes nor reads');
like(get(2, '/metrics')->{content}, qr/^mgrepl_writable 0$/m, '... and /metrics still answers');

$c->start_node($_) for 1, 3;
$c->wait_synced($_) for 1 .. 3;
writes_go_to('n1', 'when all are back the first one takes the writes');

$c->pause(3, 'provider only');
wait_status(3, '/health/read', 503);
$c->refuses(3, 'TABLE t', '57P03', qr/not in the primary component/, 'a node whose provider stands still serves no old rows');
is($c->sql(3, 'SHOW in_hot_standby'), 'on', '... and libpq passes it over');
like($c->status(3, 'node_state_reason'), qr/provider process is stalled/, '... and its status says why');
$c->resume(3);
wait_status(3, '/health', 200);

my $last = $c->session(1);
kill 'TERM', ($c->processes(1))[0];
wait_status(1, '/health', 503);
like(get(1, '/health')->{content}, qr/shutting down/, 'a smart shutdown sends new clients elsewhere');
like(get(1, '/metrics')->{content}, qr/^mgrepl_writable 0$/m, '... and the metric says the same');
$c->node(1)->stop('immediate');

done_testing();
