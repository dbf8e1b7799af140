# MgJoin - servers that mgreplctl init and join create on this machine, for tests of those commands.
#
# A server is known by its node name.  All of them are stopped when the test ends.

package MgJoin;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

our @EXPORT_OK = qw(data port sockets options ends must sql try_sql start stop invite init
  retire);

my (%servers, $root, $sockets);

my @settings = qw(fsync=off shared_buffers=16MB max_connections=20 wal_init_zero=off
  mgrepl.disk_reserve=2MB mgrepl.leave_delay=10ms mgrepl.verify_interval=0);

sub _server
{
	my ($name) = @_;

	$root //= Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
	return $servers{$name} //= {
		data => "$root/$name/data",
		map { $_ => PostgreSQL::Test::Cluster::get_free_port() } qw(port group_port)
	};
}

sub data { my ($name) = @_; return _server($name)->{data}; }
sub port { my ($name) = @_; return _server($name)->{port}; }
sub sockets { return $sockets //= PostgreSQL::Test::Utils::tempdir_short(); }

# The options of init and join for a new server
sub options
{
	my ($name) = @_;
	my $server = _server($name);

	mkdir "$root/$name";
	return ("--pgdata=$server->{data}", "--server-port=$server->{port}",
		"--listen-address=127.0.0.1:$server->{group_port}",
		map { "--set=$_" } @settings, 'unix_socket_directories=' . sockets());
}

# Tests the exit code and the output of mgreplctl.
sub ends
{
	my ($arguments, $exit, $message, $name) = @_;
	my $result = MgCluster::tool('', @$arguments);

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok($result->{exit} == $exit && "$result->{out}$result->{err}" =~ $message, $name)
	  || diag("exit code $result->{exit}\n$result->{out}$result->{err}");
}

# Runs mgreplctl, which must succeed, and returns its output.
sub must
{
	my (@arguments) = @_;
	my $result = MgCluster::tool('', @arguments);

	croak "mgreplctl $arguments[0]: $result->{out}$result->{err}" if $result->{exit} != 0;
	return $result->{out};
}

# Returns the output and the errors of the statements.
sub try_sql
{
	my ($name, @statements) = @_;
	return run_command(
		[ qw(psql -XAtq -d postgres -h), sockets(), '-p', port($name), map { ('-c', $_) } @statements ]);
}

sub sql
{
	my ($name, @statements) = @_;
	my ($out, $err) = try_sql($name, @statements);

	croak "node $name: $err" if $err =~ /ERROR|FATAL|psql: error/;
	return $out;
}

sub start
{
	my ($name) = @_;
	return system_or_bail(qw(pg_ctl -s start -D), data($name), '-l', data($name) . '/server.log');
}

sub stop
{
	my ($name, $mode) = @_;

	system(qw(pg_ctl -s stop -m), $mode // 'immediate', '-D', data($name))
	  if -e data($name) . '/postmaster.pid';
	return;
}

# Creates the first node, with a table t whose one row is 1.
sub init
{
	my ($name, @options) = @_;

	must('init', options($name), "--node-name=$name", '--invite=', '--network=127.0.0.1/32', @options,
		qw(-- --no-sync --wal-segsize=1));
	return sql($name, 'CREATE TABLE t (id int PRIMARY KEY)', 'INSERT INTO t VALUES (1)');
}

# Returns a token of node $name for node $guest.
sub invite
{
	my ($name, $guest) = @_;
	return must(qw(invite -q -d postgres -h), sockets(), '-p', port($name), $guest) =~ s/\n//r;
}

# Stops a node of weight 0, and waits until node $name is alone again.
sub retire
{
	my ($name, $guest) = @_;

	stop($guest, 'fast');
	return MgCluster::wait_for("node $guest to leave",
		sub { sql($name, 'SELECT count(*) FROM mgrepl.members') == 1 });
}

END
{
	local $? = 0;
	stop($_) for keys %servers;
}

1;
