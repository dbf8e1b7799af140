# MgMajor - nodes that mgreplctl creates with an earlier major version of PostgreSQL.
#
# The main database is "shop", and "crm" is replicated without the extension.

package MgMajor;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use File::Basename qw(dirname);
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command slurp_file);
use Test::More;

our @EXPORT_OK = qw(place port start finish ends sql everywhere create_cluster start_haproxy upgrade);

our $old_bindir = ($ENV{MG_EARLIER_POSTGRESQL} // '') . '/bin';
our ($new_bindir) = map { -x "$_/pg_upgrade" ? $_ : () } split /:/, $ENV{PATH};
my ($dir, %ports, $haproxy);
my $owner = $$;

END
{
	local $?;
	$haproxy->{run}->kill_kill if $haproxy && $$ == $owner;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir && $$ == $owner ? glob "$dir/{*,*/*/new}/postmaster.pid" : ();
}

sub place
{
	my ($name) = @_;
	$dir //= PostgreSQL::Test::Utils::tempdir;
	return "$dir/$name";
}

sub port
{
	my ($name) = @_;
	return $ports{$name} //= PostgreSQL::Test::Cluster::get_free_port();
}

sub start
{
	my @command = @_;
	my %job = (out => '');
	local $ENV{PG_CLUSTER_CONF_ROOT} = place('etc');
	delete local @ENV{qw(PGHOST PGPORT PGDATABASE PGDATA PGUSER PGAPPNAME)};
	$job{run} = IPC::Run::start(\@command, '<', '/dev/null', '>&', \$job{out},
		IPC::Run::timeout(MgCluster::limit_s(600)));
	return \%job;
}

# Returns the exit code, or 128 plus the signal, and the output.
sub finish
{
	my ($job) = @_;
	$job->{run}->finish;
	return ($? & 127 ? 128 + ($? & 127) : $? >> 8, $job->{out} =~ s/\n\z//r);
}

# Later steps depend on each command, so a failure ends the test.
sub ends
{
	my ($job, $expected, $pattern, $name) = @_;
	my ($code, $out) = finish($job);
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($code == $expected && $out =~ $pattern, $name) or croak "exit code $code\n$out";
	return $out;
}

sub sql
{
	my ($node, $database, @statements) = @_;
	my ($code, $out) = finish(start(qw(psql -XAtq -v ON_ERROR_STOP=1 -h 127.0.0.1 -p), port($node),
		'-d', $database, map { ('-c', $_) } 'SET client_min_messages = error', @statements));
	croak "$node: $out" if $code;
	return $out;
}

sub everywhere
{
	my ($database, $query) = @_;
	return join ' ', map { sql($_, $database, $query) } qw(a b c);
}

sub create_cluster
{
	my @settings = @_;
	my $sockets = PostgreSQL::Test::Utils::tempdir_short;
	my $own = sub {
		my ($node) = @_;
		return ('-D', place($node), "--bindir=$old_bindir", '--server-port=' . port($node),
			'--listen-address=127.0.0.1:' . port("$node group"),
			"--log=$PostgreSQL::Test::Utils::log_path/$node.log",
			map { "--set=$_" } 'mgrepl.http_port=' . port("$node http"), 'fsync=off',
			"unix_socket_directories=$sockets", 'shared_buffers=16MB', @settings);
	};
	my $out = ends(
		start(qw(mgreplctl init --node-name=a --database=shop --network=127.0.0.1/32),
			'--invite=b,c', $own->('a'), qw(-- -N -A trust -E UTF8 --locale=C --wal-segsize=1)),
		0, qr/SYNCED/, 'init');
	my @tokens = $out =~ /(mgrepl\d:\S+)/g;
	sql('a', 'shop', 'CREATE DATABASE crm', 'CREATE ROLE app LOGIN');
	ends(start('mgreplctl', 'join', shift @tokens, $own->($_), '--', '--no-sync'),
		0, qr/SYNCED/, "join $_") for qw(b c);
	return;
}

# Puts the manual's haproxy.cfg in front of the nodes.  It listens on port(5000) and port(5001).
sub start_haproxy
{
	my $config = slurp_file(dirname(__FILE__) . '/../../docs/examples/haproxy.cfg');
	$config =~ s/:(500[01])\b/':' . port($1)/ge;
	$config =~ s/server (\w) \S+ check port \d+/sprintf 'server %s 127.0.0.1:%d check port %d', $1, port($1), port("$1 http")/ge;
	append_to_file(place('haproxy.cfg'), $config);
	$haproxy = start('/usr/sbin/haproxy', '-db', '-f', place('haproxy.cfg'));
	MgCluster::wait_for('HAProxy', sub { eval { sql(5001, 'shop', 'SELECT 1') } });
	return;
}

# The command line
sub upgrade
{
	my ($node, @options) = @_;
	return ('mgreplctl', 'upgrade', '-D', place($node), "--new-bindir=$new_bindir", @options);
}

sub major_of
{
	my ($bindir) = @_;
	return ((run_command([ "$bindir/postgres", '-V' ]))[0] =~ /(\d+)/)[0];
}

# Returns a parameter that only the earlier version has, and a value for it.
sub removed_setting
{
	return major_of($old_bindir) <= 15 ? qw(force_parallel_mode off) : qw(escape_string_warning on);
}

1;
