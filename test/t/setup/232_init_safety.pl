# mgreplctl init changes nothing when it refuses a stopped server, and respects a TLS-only policy.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local $ENV{PGUSER};
local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($sockets, $port, 'postgres');

END
{
	local $?;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
}

sub run
{
	my (@command) = @_;
	my $output = '';
	IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output,
		IPC::Run::timeout(MgCluster::limit_s(120)));
	return ($? >> 8) . ": $output";
}

sub init
{
	my ($name, @options) = @_;
	return run('mgreplctl', 'init', "--pgdata=$dir/$name", '--node-name=a', '--invite=',
		"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32',
		"--server-port=$port", "--set=unix_socket_directories=$sockets", @options);
}

sub control
{
	my ($name, $action) = @_;
	return system_or_bail('pg_ctl', '-D', "$dir/$name", '-l', "$dir/log", '-s', $action);
}

# init refuses, and leaves the server stopped and these files unchanged.
sub refuses
{
	my ($name, $what, $message, @files) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $read = sub { [ map { -e "$dir/$name/$_" ? slurp_file("$dir/$name/$_") : undef } @files ] };
	my $before = $read->();
	like(init($name, '--databases='), qr/^5: .*$message/s, "init refuses $what");
	ok(!-e "$dir/$name/postmaster.pid", '... which is not running afterwards')
	  or control($name, 'stop');
	return is_deeply($read->(), $before, '... and is unchanged');
}

system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2 -nodes),
	qw(-subj /CN=127.0.0.1 -keyout), "$dir/server.key", '-out', "$dir/server.crt");
chmod 0600, "$dir/server.key";
system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1), "$dir/a");
append_to_file("$dir/a/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
listen_addresses = '127.0.0.1'
fsync = off
shared_buffers = 16MB
ssl = on
ssl_cert_file = '$dir/server.crt'
ssl_key_file = '$dir/server.key'
});
control('a', 'start');
system_or_bail('createdb', $_) for qw(shop crm);
system_or_bail(qw(pg_basebackup --no-sync --checkpoint=fast -D), "$dir/backup");
control('a', 'stop');

# ---- refusals ----
my @never_started = qw(postgresql.auto.conf global/pg_control backup_label);
refuses('a', 'a server with several databases', 'several databases', 'postgresql.auto.conf');
refuses('backup', 'a base backup', 'base backup', @never_started);
append_to_file("$dir/a/standby.signal", '');
refuses('a', 'a standby', 'standby', @never_started);
unlink "$dir/a/standby.signal";
mkdir "$dir/foreign", 0 or BAIL_OUT("foreign: $!");
like(run(qw(setpriv --ambient-caps=-all --inh-caps=-all mgreplctl init --listen-address=127.0.0.1),
		"--pgdata=$dir/foreign"), qr/^2: .*could not access.*with sudo/s,
	"init advises sudo for another user's directory");
rmdir "$dir/foreign";

# ---- pg_hba.conf ----
my $hba = "$dir/a/pg_hba.conf";

unlink $hba;
append_to_file($hba, "local all all trust\nhostnossl all,replication all all reject\n");
like(init('a', '--database=shop'), qr/^0: /, 'init converts a server that requires TLS');
{
	local $ENV{PGPASSFILE} = "$dir/a/mgrepl.pgpass";
	my @identify = qw(psql -XAtw -c IDENTIFY_SYSTEM -d);
	my $donor = 'host=127.0.0.1 user=mgrepl_transfer replication=true';
	like(run(@identify, $donor), qr/^0: \d+\|/, 'the transfer role can log in');
	like(run(@identify, "$donor sslmode=disable"), qr/^2: .*pg_hba.conf rejects/s,
		'... but not without TLS');
}

# The cluster's records do not require TLS now, so only the file decides.
unlink "$dir/a/mgrepl.hba";
append_to_file("$dir/a/mgrepl.hba", "host all,replication +mgrepl_transfer samenet scram-sha-256\n");
for my $case (
	[ host => "# hostssl all all all md5\nhostnossl all all 10.0.0.0/8 md5 # not reject\n" ],
	[ hostssl => "  hostssl all all all scram-sha-256\n" ],
	[ hostssl => "hostnossl all all \\\n\tall reject\n" ])
{
	my ($type, $policy) = @$case;
	append_to_file("$hba.new", "local all all trust\n$policy");
	rename "$hba.new", $hba or BAIL_OUT("$hba: $!");
	control('a', 'reload');
	MgCluster::wait_for('the records', sub { slurp_file($hba) =~ /mgrepl_transfer/ });
	like(slurp_file($hba), qr/\A$type all,replication \+mgrepl_transfer /,
		"a $type line for " . $policy =~ s/\s+/ /gr);
}

control('a', 'stop');
refuses('a', 'a stopped member', 'already belongs to a cluster', @never_started);

done_testing();
