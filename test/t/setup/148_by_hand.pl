# Runs the commands of the manual on separate networks: "mgreplctl init" from the README,
# then the joins of docs/start/sql-setup.md.  Only invited nodes can join.

use strict;
use warnings;

use FindBin;
use IPC::Run;
use MgNetns;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/this node continues without/, qr/the cluster lacks transactions/);

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 4);
my $dir = PostgreSQL::Test::Utils::tempdir;

# Returns the code blocks of a section, with the addresses of this test.
sub blocks
{
	my ($page, $heading) = @_;
	my ($section) = slurp_file("$FindBin::Bin/../../../docs/$page") =~ /^#+ $heading\n(.*?)(?:^#|\z)/ms
	  or BAIL_OUT("$page has no section \"$heading\"");
	$section =~ s/^ +//mg;
	$section =~ s{10\.0\.0\.0/24}{10.99.0.0/16}g;
	$section =~ s{10\.0\.0\.(\d)}{$net->host($1)}ge;
	return $section =~ /^```\w*\n(.*?)^```$/msg;
}

# This test runs as the server's user; make test-systemd uses sudo.
my ($init) = (blocks('../README.md', 'Set up a cluster'))[0] =~ /^sudo (mgreplctl init .*?) +#/;
my $sessions = join '', map { blocks('start/sql-setup.md', $_) } 'Load the library', 'Add the other nodes';
my @settings = $sessions =~ /^([\w.]+ = '.*'\n)/mg;
my @commands = $sessions =~ /^\w+\$ sudo -iu postgres (psql .*(?:CREATE EXTENSION|TOKEN_B).*\n)/mg;
my ($invite) = $sessions =~ /"(SELECT mgrepl\.invite\('b'\))"/;
is(@settings . ' and ' . @commands, '3 and 2', 'sql-setup.md has the settings and commands of a new node');
my ($conf, $come) = (join('', @settings), join('', @commands));

my %node;

sub started
{
	my ($name, $i) = @_;
	local $ENV{PATH} = $net->path($i) . ":$ENV{PATH}";
	$node{$name}->start;
	return $node{$name};
}

sub standalone
{
	my ($name) = @_;
	my $node = $node{$name} = PostgreSQL::Test::Cluster->new($name);
	$node->init(extra => [ '--encoding=UTF8', '--locale=C' ]);
	$node->append_conf('postgresql.conf', "max_wal_senders = 10\nwal_level = replica\nmgrepl.suspect_timeout = 3s\n");
	$node->append_conf('postgresql.conf', "mgrepl.transport = '$ENV{MG_TRANSPORT}'\n") if $ENV{MG_TRANSPORT};
	return $node;
}

# A new server with the manual's settings, in a network of its own.
sub server
{
	my ($name, $i) = @_;
	my $own = $conf;
	$own =~ s/^(mgrepl\.listen_address = ')[\d.]+/$1 . $net->host($i)/me;
	my $node = standalone($name);
	$node->append_conf('postgresql.conf', $own);
	return started($name, $i);
}

# What is typed on the machine of a node.
sub typed
{
	my ($name, $commands) = @_;
	my %r = (out => '', err => '');
	local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($node{$name}->host, $node{$name}->port, 'postgres');
	IPC::Run::run([ 'bash', '-ec', $commands ], '<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(120)));
	$r{ok} = $? == 0;
	return \%r;
}

sub becomes
{
	my ($name, $sql, $value, $claim) = @_;
	my $last;
	ok(eval { MgCluster::wait_for($claim, sub { ($last = (eval { $node{$name}->psql('mgrepl', $sql, timeout => 10) })[1] // '') eq $value }) }, $claim) or diag("$@ last: $last");
	return;
}

# On a machine with much other work the members may get to know it too late: then it is said again.
sub joins
{
	my ($name, $token) = @_;
	my $r;
	MgCluster::wait_for("$name to join", sub {
		$r = typed($name, $come =~ s/TOKEN_B/$token/r =~ s/CREATE EXTENSION/$& IF NOT EXISTS/r
			  =~ s/psql/psql -v ON_ERROR_STOP=1/gr);
		return $r->{ok} || $r->{err} !~ /no member of a primary component answered/;
	});
	return $r;
}

# ---- the first node ----
{
	my $data = standalone('a')->data_dir;
	started('a', 1);
	my $r = typed('a', "$init --pgdata=$data --node-name=a --network=10.99.0.0/16 --bindir=" . $net->path(1));
	$node{a}->_update_pid(-1);
	ok($r->{ok}, 'init converts a server') or BAIL_OUT($r->{err});
}
becomes('a', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'the first node begins a cluster');
$node{a}->safe_psql('mgrepl', 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');

# ---- the others ----
my %token;

sub comes_in
{
	my ($name, $i, $member) = @_;
	server($name, $i);
	$token{$name} = $node{$member}->safe_psql('mgrepl', $invite =~ s/invite\('b'\)/invite('$name')/r);
	my $r = joins($name, $token{$name});
	ok($r->{ok}, "$name joins with its token") or diag($r->{err});
	becomes($name, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', "$name is a member");
	$node{$name}->safe_psql('mgrepl', "INSERT INTO t VALUES ($i)");
	return;
}

comes_in('b', 2, 'a');

# From now on, new servers also verify the donor's certificate.
{
	my @san = map { 'IP:' . $net->host($_) } 1 .. 4;
	system_or_bail('openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', 2, '-subj', '/CN=shop', '-addext', 'subjectAltName=' . join(',', @san),
		'-keyout', "$dir/server.key", '-out', "$dir/server.crt");
	chmod 0600, "$dir/server.key";
	my $tls = "ssl = on\nssl_cert_file = '$dir/server.crt'\nssl_key_file = '$dir/server.key'\n";
	for my $server (@node{qw(a b)})
	{
		$server->append_conf('postgresql.conf', $tls);
		$server->reload;
	}
	$conf .= $tls . "mgrepl.sst_conninfo = 'sslmode=verify-full sslrootcert=$dir/server.crt'\n";
	becomes('b', 'SHOW ssl', 'on', 'the servers have a certificate');
}
comes_in('c', 3, 'b');
for my $name (qw(a b c))
{
	becomes($name, 'SELECT count(*) FROM t', 3, "$name has what was written on each");
	is($node{$name}->safe_psql('mgrepl', q{SELECT value FROM mgrepl.status WHERE name = 'encrypted'}), 'on', "... and its connections are encrypted");
	is(MgCluster::transport_of($node{$name}->safe_psql('mgrepl', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl provider'})),
		$ENV{MG_TRANSPORT} || 'zeromq', '... by the transport that it was told');
	ok(typed($name, 'mgreplctl status')->{ok}, '... and reports its status');
}

# ---- who was not invited ----
server('d', 4);
my $r = typed('d', $come =~ s/TOKEN_B/'gcomm:\/\/' . $net->host(1) . ':5701'/er);
like($r->{err}, qr/does not know the key of any other node.*mgrepl\.invite\(/s, 'one that was not invited is told what is missing');
$r = joins('d', $token{c});
like($r->{err}, qr/token is mistyped, used/, 'a token that was used lets nobody in');

# ---- its machine is a copy of another one's, with a key that was made there ----
{
	my ($from, $to) = map { $node{$_}->data_dir . '/pgsql_tmp.mgrepl_key' } qw(c d);
	ok(-e $to, 'each node has made itself a key');
	unlink $to;
	append_to_file($to, slurp_file($from));
	chmod 0600, $to;
	$r = joins('d', $node{a}->safe_psql('mgrepl', $invite =~ s/invite\('b'\)/invite('d')/r));
	ok($r->{ok}, 'a node that has the key of another one is let in') or diag($r->{err});
	isnt(slurp_file($to), slurp_file($from), '... with another key');
	becomes('d', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', '... and is a member');
}

# ---- a restart ----
{
	local $ENV{PATH} = $net->path(2) . ":$ENV{PATH}";
	$node{b}->restart;
}
becomes('b', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'a node comes back after a restart');
becomes('a', q{SELECT string_agg(name, ' ' ORDER BY name) FROM mgrepl.members WHERE synced}, 'a b c d', 'all four are members');
is($node{a}->safe_psql('mgrepl', q{SELECT count(*) FROM mgrepl.keys}), 4, 'all are known');

# ---- the cluster is restored to the state of a backup: no key is in that ----
$r = typed('a', "mgreplctl backup --target=$dir/backup -d mgrepl");
ok($r->{ok}, 'a backup') or diag($r->{err});
ok(!-e "$dir/backup/pgsql_tmp.mgrepl_key", '... has no key');
$node{b}->safe_psql('mgrepl', 'INSERT INTO t VALUES (100)');
$node{$_}->stop for qw(d c b a);
rename $node{a}->data_dir, "$dir/lost" or die "rename: $!";
rename "$dir/backup", $node{a}->data_dir or die "rename: $!";
$node{a}->append_conf('postgresql.auto.conf', "mgrepl.cluster_address = ''\n");
started('a', 1);
ok(eval { MgCluster::wait_for('a cluster that begins anew', sub { $r = typed('a', 'psql -d mgrepl -c "SELECT mgrepl.bootstrap(force => true)"'); $r->{ok} }) }, 'one node goes on from it') or diag($r->{err});
my $again = $node{a}->safe_psql('mgrepl', $invite);
started('b', 2);
typed('b', "psql -d mgrepl -c \"SELECT mgrepl.join('$again')\"");	# returns when the copying begins, or leaves that to the node itself
becomes('b', q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'another one comes in with a new token');
is($node{b}->safe_psql('mgrepl', 'SELECT count(*) FROM t WHERE id = 100'), 0, '... and has the data of the backup');

done_testing();
