# MgInstallation - a sharded installation of MgJoin's servers, each of which archives its WAL.
#
# The query node is "q".  Each group has one node, and its name.  Automatic global checkpoints are
# off, so that a test decides which archives have which.

package MgInstallation;

use strict;
use warnings;

use Carp;
use Exporter qw(import);
use MgCluster;
use MgJoin qw(data port sockets options must sql);
use PostgreSQL::Test::Utils;

our @EXPORT_OK = qw(backup_of archive_of cluster_option create add_group back_up checkpoint
  archive_all commands_in run_on);

my $dir;
my $n_checkpoints = 0;

sub _path
{
	my ($name) = @_;
	$dir //= Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
	return "$dir/$name";
}

# The backups' names need quotes in a shell.
sub backup_of { my ($name) = @_; return _path($name eq 'q' ? "it's 5%" : "it's 5%.postgres.$name"); }
sub archive_of { my ($name) = @_; return _path("$name.archive"); }

sub cluster_option
{
	my ($name) = @_;
	return '--cluster=' . backup_of($name) . ',' . archive_of($name);
}

sub create
{
	my ($name) = @_;
	my $archive = archive_of($name);

	mkdir $archive or croak "$archive: $!";
	must('init', options($name), "--node-name=$name", '--invite=', '--network=127.0.0.1/32',
		'--set=archive_mode=on', '--set=autovacuum=off',
		"--set=archive_command=cp %p $archive/new && mv $archive/new $archive/%f",
		qw(-- --no-sync --wal-segsize=1 --auth-local=trust));
	sql($name, 'ALTER SYSTEM SET mgrepl.global_checkpoint_interval = 0', 'SELECT pg_reload_conf()')
	  if sql($name, q{SELECT current_setting('mgrepl.global_checkpoint_interval', true)}) ne '';
	return;
}

# Creates a group, and adds it to a database of the query node.
sub add_group
{
	my ($name, $database) = @_;

	create($name);
	sql($name, q{CREATE ROLE shards LOGIN PASSWORD 'secret'},
		'GRANT CREATE ON DATABASE postgres TO shards', 'GRANT CREATE ON SCHEMA public TO shards',
		'GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO shards');
	sql('q', '\c ' . ($database // 'postgres'),
		"SELECT mgrepl.add_group('$name', 'host=" . sockets() . ' port=' . port($name)
		  . " dbname=postgres user=shards password=secret')");
	return;
}

# Returns the result of MgCluster::tool().
sub back_up
{
	my ($name) = @_;
	return MgCluster::tool('', 'backup', '-h', sockets(), '-p', port($name),
		'--target=' . backup_of($name), qw(--groups-backed-up -- --no-sync));
}

# Sets a global checkpoint, and returns its name.  With unconfirmed => 1, it is as if the leader
# had failed after sending its own mark.
sub checkpoint
{
	my ($database, %p) = @_;
	my $connect = '\c ' . ($database // 'postgres');
	my $number = sql('q', $connect, q{SELECT split_part(mgrepl.history(), '/', 2)});
	my $name = "mgrepl_gcp_${number}_" . ++$n_checkpoints;

	sql('q', $connect, "SELECT mgrepl.mark('$name')");
	sql('q', $connect, "SELECT mgrepl.mark('${name}_ok')") if !$p{unconfirmed};
	return $name;
}

# Archives a node's WAL, and returns the name of the last file.
sub archive_all
{
	my ($name) = @_;
	my $file = sql($name, 'SELECT pg_walfile_name(pg_switch_wal() - 1)');

	MgCluster::wait_for("file $file", sub { -e archive_of($name) . "/$file" });
	return $file;
}

# Returns the backup and restore commands in an output of mgreplctl.
sub commands_in { my ($text) = @_; return $text =~ /^  (\S*mgreplctl (?:backup|restore) .*)$/mg; }

# Runs a printed command as on the machine of that node, and returns its output.
sub run_on
{
	my ($name, $command) = @_;
	local @ENV{qw(PGHOST PGPORT PGDATA)} = (sockets(), port($name), data($name));
	my ($out, $err) = run_command([ 'sh', '-c', "$command; echo exit \$?" ]);

	$out =~ /exit 0$/ or croak "$command: $out$err";
	return "$out\n$err";
}

1;
