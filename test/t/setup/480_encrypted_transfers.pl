# State transfers in a cluster of mgreplctl init are encrypted, and the donor is authenticated.
# The first node advertises the address of a relay, which records what the node sends.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use MgCluster;
use POSIX ();
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_outage();
MgLogs::expect(qr/mgrepl: could not update/, qr/state transfers are not encrypted/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my $row = 'a row that must stay secret';
my (%ports, @relays);
local @ENV{qw(PG_CLUSTER_CONF_ROOT PGHOST PGDATABASE)} =
  ("$dir/none", PostgreSQL::Test::Utils::tempdir_short, 'postgres');
delete local @ENV{qw(PGPORT PGDATA PGUSER)};

sub stop_all
{
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
	return;
}

END
{
	local $?;
	stop_all();
	kill 'KILL', @relays;
}

sub port
{
	my ($name) = @_;
	return $ports{$name} //= PostgreSQL::Test::Cluster::get_free_port();
}

sub forward
{
	my ($client, $port) = @_;
	my $server = IO::Socket::INET->new("127.0.0.1:$port") or return;
	while (my ($from) = IO::Select->new($client, $server)->can_read(MgCluster::limit_s(120)))
	{
		sysread($from, my $bytes, 1 << 20) or last;
		append_to_file("$dir/traffic.$$", $bytes) if $from == $server;
		print { $from == $server ? $client : $server } $bytes;
	}
	return;
}

# Starts a relay to a port, and returns its address.
sub relay
{
	my ($port) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 16) or BAIL_OUT($!);
	push @relays, fork // BAIL_OUT("fork: $!");
	return '127.0.0.1:' . $listener->sockport if $relays[-1];
	local $SIG{CHLD} = 'IGNORE';
	while (my $client = $listener->accept)
	{
		next if fork;
		eval { forward($client, $port); 1 } or POSIX::_exit(1);
		last;
	}
	return POSIX::_exit(0);
}

# Describes the traffic since the last call.
sub traffic
{
	my @files = glob "$dir/traffic.*";
	my $bytes = join '', map { slurp_file($_) } @files;
	unlink @files;
	return length $bytes < 10e6 ? 'no copy' : index($bytes, $row) < 0 ? 'hidden' : 'readable';
}

sub sql
{
	my ($name, @statements) = @_;
	return join '', run_command([ qw(psql -XAtq -p), port($name), map { ('-c', $_) } @statements ]);
}

sub becomes
{
	my ($name, $query, $value) = @_;
	return MgCluster::wait_for("$query on $name", sub { sql($name, $query) eq $value });
}

sub configure
{
	my ($name, $setting, $value) = @_;
	sql($name, "ALTER SYSTEM SET $setting = '$value'", 'SELECT pg_reload_conf()');
	return becomes($name, "SHOW $setting", $value);
}

sub place
{
	my ($name) = @_;
	return ("--pgdata=$dir/$name", '--server-port=' . port($name),
		'--listen-address=127.0.0.1:' . port("$name group"),
		"--log=$PostgreSQL::Test::Utils::log_path/480_$name.log");
}

sub init
{
	my ($program, $name, @options) = @_;
	my @settings = ("unix_socket_directories=$ENV{PGHOST}",
		qw(fsync=off shared_buffers=16MB mgrepl.suspect_timeout=60s mgrepl.inactive_timeout=300s));
	my $said = join "\n", run_command([
		$program, 'init', place($name), "--node-name=$name", '--network=127.0.0.1/32',
		'--sql-address=' . relay(port($name)), (map { "--set=$_" } @settings), @options,
		qw(-- --no-sync --wal-segsize=1) ]);
	sql($name, "CREATE TABLE t AS SELECT '$row' AS v") eq '' or BAIL_OUT($said);
	return ($said, $said =~ /(mgrepl\d:\S+)/g);
}

sub joins
{
	my ($name, @args) = @_;
	my $r = MgCluster::tool('', 'join', @args, place($name), '--', '--no-sync');
	return "$r->{exit} $r->{err}$r->{out}";
}

sub mistyped { my ($token) = @_; return $token =~ s/:\K(.)/$1 eq '0' ? 1 : 0/er; }

sub rewrite
{
	my ($file, $text) = @_;
	truncate $file, 0;
	return append_to_file($file, $text);
}

# ---- the control: without TLS, a cluster has the configuration and tokens of release 1.4 ----
my ($bindir) = run_command([qw(pg_config --bindir)]);
system_or_bail('cp', "$bindir/mgreplctl", "$dir/it's here");
my ($said, @tokens) = init("$dir/it's here", 'old', '--set=ssl=off', "--bindir=$bindir");
like($said, qr/WARNING: +state transfers are not encrypted/, 'init warns if TLS is turned off');
like($said, qr{^  '/.*/it'\\''s here' join --token=- .*\n.*\n  mgrepl2:}m, 'a program outside PATH prints its path');
like(joins('old2', mistyped($tokens[0])), qr/^3 .*token: it is mistyped/,
	'a wrong digit in format 2 is attributed to the token');
like(joins('old2', $tokens[0]), qr/^0 /, 'a node joins without TLS');
is(traffic(), 'readable', '... and the relay sees the row');
stop_all();

# ---- the default, for a user who has the root certificate of some other server ----
local $ENV{HOME} = $dir;
mkdir "$dir/.postgresql";
system_or_bail(qw(openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -keyout /dev/null -out),
	"$dir/.postgresql/root.crt");

# libpq cannot look for a client certificate either, as in the home directory of another user.
symlink 'postgresql.crt', "$dir/.postgresql/postgresql.crt" or BAIL_OUT("symlink: $!");
($said, @tokens) = init('mgreplctl', 'a', '--invite=b,c');
note($said);
like($said, qr/^  mgreplctl join --token=- .*\n.*\n  mgrepl3:/m, 'a program in PATH prints its name');
like(joins('b', $_), qr/^2 .*invalid invitation token/, 'a wrong digit in format 3 is detected')
  for mistyped($tokens[0]), $tokens[0] =~ s/^mgrepl3/mgrepl2/r;
{
	local @ENV{qw(PGSSLMODE PGSSLROOTCERT)} = ('verify-full', "$dir/a/server.crt");
	like(joins('b', $tokens[0]), qr/^3 .*does not match host name/, 'a stricter sslmode is kept');
}
{
	local @ENV{qw(PGSSLMODE PGCHANNELBINDING)} = qw(disable disable);
	like(joins('b', $tokens[0]), qr/^0 /, 'a node joins, although its environment disables TLS');
}
is(sql('b', 'TABLE t'), $row, '... and has the row');
is(traffic(), 'hidden', '... which the relay has not seen');
isnt(slurp_file("$dir/b/server.key"), slurp_file("$dir/a/server.key"), '... and has its own key');
my $login = "host=127.0.0.1 user=mgrepl_transfer passfile=$dir/a/mgrepl.pgpass port=";
like((run_command([ 'psql', '-Xwc', '', $login . port($_) . ' sslmode=disable' ]))[1],
	qr/no encryption/, "$_ refuses the transfer role without TLS") for qw(a b);

# ---- a transfer between members ----
my $started = sql('b', 'SELECT pg_postmaster_start_time()');
note(sql('b', 'SELECT mgrepl.leave()',
	"SELECT mgrepl.rebuild('gcomm://127.0.0.1:" . port('a group') . "')"));
becomes('b', "SELECT node_state, pg_postmaster_start_time() > '$started' FROM mgrepl.stat_node",
	'SYNCED|t');
is(traffic(), 'hidden', 'a rebuild is encrypted');
my $check = 'SELECT error IS NULL, error FROM mgrepl.check_donors()';
is(sql('a', $check), 't|', 'the rebuilt node can be a donor');

# ---- a server that does not prove that it knows the password ----
my $hba = slurp_file("$dir/a/pg_hba.conf");
rewrite("$dir/a/pg_hba.conf", "host all,replication all 127.0.0.1/32 trust\n$hba");
configure('a', 'ssl', 'off');
like(joins('c', $tokens[1]), qr/^3 .*SSL was required/, 'join refuses a server without TLS');
configure('a', 'ssl', 'on');
like(joins('c', $tokens[1]), qr/^3 .*token: .*channel binding/, '... or without channel binding');
like(joins('c', "--donor=$login" . port('a')), qr/^3 .*channel binding/, '... also without a token');
like(sql('b', $check), qr/^f\|.*channel binding/, '... and so does a member');
rewrite("$dir/a/pg_hba.conf", $hba);
sql('a', 'SELECT pg_reload_conf()');
becomes('b', $check, 't|');

# ---- a machine that lacks one of the cluster's libraries ----
my ($libdir) = run_command([qw(pg_config --pkglibdir)]);
symlink "$libdir/auto_explain.so", "$dir/rare.so";
sql('a', "SELECT mgrepl.set('shared_preload_libraries', 'mgrepl, $dir/rare')");
unlink "$dir/rare.so";
like(joins('c', $tokens[1]), qr/^5 .*cannot take the donor's settings.*rare"/, 'join checks the libraries');
is(traffic(), 'no copy', '... before it copies');
sql('a', "SELECT mgrepl.set('shared_preload_libraries', 'mgrepl, auto_explain')");

# ---- members that verify certificates ----
configure($_, 'mgrepl.sst_conninfo', $login =~ s/host=\S+|port=//gr . 'sslmode=verify-ca') for qw(a b);
like(joins('c', $tokens[1]), qr/^3 .*certificate verify failed/,
	'join uses the default root certificate if the members do');
my $strict = sql('a', 'SHOW mgrepl.sst_conninfo') . " sslmode=verify-ca sslrootcert=$dir/root.crt";
configure($_, 'mgrepl.sst_conninfo', $strict) for qw(a b);
rewrite("$dir/root.crt", slurp_file("$dir/a/server.crt"));

# The new node's machine has no such file.
append_to_file("$dir/a/postgresql.conf", "ssl_cert_file = '$dir/absent.crt'\n");
like(joins('c', $tokens[1], '--donor=b', '--dbname=postgres'),
	qr/^0 .*certificate verify failed.*^copying .* from donor a$/ms,
	"join uses only a donor that the members' root certificate verifies");
is(sql('c', 'SHOW ssl_cert_file'), 'server.crt', 'a missing certificate is replaced');

done_testing();
