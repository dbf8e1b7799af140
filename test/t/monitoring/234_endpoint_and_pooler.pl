# Idle connections do not silence /health, times are exported in seconds, and PgBouncer does not
# remember an outage.

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use IPC::Run;
use MgCluster;
use MgHttp;
use Test::More;

my $c = MgHttp::cluster(nodes => 2, calm => 1, setup => 'CREATE TABLE t (id int)');

# ---- idle connections ----
sub open_socket
{
	return IO::Socket::INET->new(PeerAddr => '127.0.0.1:' . MgHttp::port(1)) // die "connect: $!";
}

# No idle timeout frees a place: each of these sends a part of a request whenever we check.
local $SIG{PIPE} = 'IGNORE';
my @idle = map { open_socket() } 1 .. 600;
my $check = open_socket();
print {$check} "GET /health HTTP/1.0\r\n\r\n";
MgCluster::wait_for('an answer', sub { syswrite $_, 'G' for @idle; IO::Select->new($check)->can_read(1) });
like(scalar <$check>, qr/ 200 /, '/health answers beside 600 idle connections');
close $_ for @idle;
is(MgHttp::client()->post('http://127.0.0.1:' . MgHttp::port(1))->{headers}{allow},
	'GET, HEAD', 'status 405 lists the allowed methods');

# ---- metric names ----
$c->sql(1, 'INSERT INTO t VALUES (0)');
my %all = MgHttp::get(1, '/metrics')->{content} =~ /^(mgrepl_\S+) (\S+)$/mg;
is_deeply([ grep { /_[mu]s(_total|\{|$)/ } keys %all ], [], 'no time has another unit than seconds');
like($all{mgrepl_time_order_seconds_total}, qr/^(?!0\.0+$)\d+\.\d{6}$/, '... with six decimals');
is(MgHttp::get(1, '/metrics?legacy=off')->{status}, 200, 'a parameter is ignored');

# ---- PgBouncer makes its first connection during an outage ----
my $dir = PostgreSQL::Test::Utils::tempdir;
my ($pool, $direct) = (PostgreSQL::Test::Cluster::get_free_port(), $c->node(2)->port);
PostgreSQL::Test::Utils::append_to_file("$dir/users", qq{"$MgCluster::superuser" ""\n});
PostgreSQL::Test::Utils::append_to_file("$dir/pgbouncer.ini", <<"INI");
[databases]
postgres = host=127.0.0.1 port=$direct
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $pool
unix_socket_dir =
auth_type = trust
auth_file = $dir/users
pool_mode = transaction
INI
my $pgbouncer = IPC::Run::start([ '/usr/sbin/pgbouncer', "$dir/pgbouncer.ini" ],
	'<', '/dev/null', '>&', "$dir/pgbouncer.log");
END { local $?; $pgbouncer->kill_kill if $pgbouncer; }

sub insert
{
	my ($port, $attrs) = @_;
	my $to = "host=127.0.0.1 port=$port dbname=postgres user=$MgCluster::superuser target_session_attrs=$attrs";
	IPC::Run::run([ 'psql', '-X', '-d', $to, '-c', 'INSERT INTO t VALUES (1)' ],
		'<', '/dev/null', '>&', \my $said);
	return $said;
}

$c->command(2, 'SELECT mgrepl.leave()');
MgCluster::wait_for('PgBouncer', sub { IO::Socket::INET->new(PeerAddr => "127.0.0.1:$pool") });
like(insert($pool,   'read-write'), qr/session is read-only/, 'libpq passes over the pooled node');
like(insert($direct, 'read-write'), qr/session is read-only/, '... and over the node itself');
like(insert($direct, 'primary'),    qr/in hot standby mode/,  '... also if it wants a primary');
$c->join_node(2, 1);
is(insert($pool, 'read-write'), "INSERT 0 1\n", 'after the outage, the same PgBouncer takes writes');

done_testing();
