# MgArchives - the programs that archive and back up a node, for the generated test of restores.
#
# All archivers of a node run at once.  Each has a directory with its name below a common one, and
# a copy of that directory works like the original.

package MgArchives;

use strict;
use warnings;

use Carp;
use File::Find qw(find);
use IPC::Run;
use List::Util qw(any);
use MgCluster;
use MgJoin qw(data port sockets);
use PostgreSQL::Test::Utils;

my %compressors = (gzip => 'gz', xz => 'xz', bzip2 => 'bz2', zstd => 'zst', lz4 => 'lz4');
my %receivers = (
	receivewal => 'none',
	receivewal_gzip => 'gzip:1',
	receivewal_lz4 => 'lz4');
my %tools = (pgbackrest => 1, barman => 1);

sub all { my @all = sort 'plain', keys %compressors, keys %receivers, keys %tools; return @all; }
sub is_stream { my ($kind) = @_; return exists $receivers{$kind}; }
sub is_tool { my ($kind) = @_; return exists $tools{$kind}; }

# Debian's backup tools support only the server versions of their own release.
sub is_available
{
	my ($kind) = @_;

	return check_pg_config('#define USE_LZ4 1') if $kind eq 'receivewal_lz4';
	return 1 if $kind eq 'plain' || is_stream($kind);
	return 0 if is_tool($kind) && (run_command([qw(pg_config --version)]))[0] !~ /Debian/;
	return any { -x "$_/$kind" } split /:/, $ENV{PATH};
}

sub run
{
	my (@command) = @_;
	my $output = '';

	IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output,
		IPC::Run::timeout(MgCluster::limit_s(120))) or croak "@command: $output";
	return $output;
}

sub new
{
	my ($class, $root, $node, @kinds) = @_;

	mkdir $_ or croak "$_: $!" for $root, map { "$root/$_" } @kinds;
	return bless { root => $root, node => $node, kinds => { map { $_ => 1 } @kinds } }, $class;
}

# An existing file has the same text, and may be in use.
sub _write
{
	my ($path, $text) = @_;

	append_to_file($path, $text) if !-e $path;
	return $path;
}

# Returns the command of a tool whose repository is in $dir.
sub _tool
{
	my ($self, $kind, $dir) = @_;
	my ($port, $socket, $data) = (port($self->{node}), sockets(), data($self->{node}));
	my $user = getpwuid $<;
	my $conf = "$dir.$kind.conf";

	return 'pgbackrest', '--stanza=node', '--config=' . _write($conf, <<"END") if $kind ne 'barman';
[global]
repo1-path=$dir
repo1-retention-full=9
repo1-bundle=y
lock-path=$self->{root}/lock
log-level-file=off
compress-type=lz4
start-fast=y
[node]
pg1-path=$data
pg1-port=$port
pg1-socket-path=$socket
END
	return 'barman', '-c', _write($conf, <<"END");
[barman]
barman_user = $user
barman_home = $dir
log_file = $self->{root}/barman.log
compression = gzip
[node]
conninfo = host=$socket port=$port dbname=postgres
backup_method = postgres
immediate_checkpoint = true
archiver = on
END
}

# Writes a script that feeds all archivers except the streaming ones, and returns the command.
sub archive_command
{
	my ($self) = @_;
	my $script = "set -e\n";

	for my $kind (sort keys %{ $self->{kinds} })
	{
		my $dir = "$self->{root}/$kind";

		$script .= "cp \$1 $dir/\$2\n" if $kind eq 'plain';
		$script .= "$kind -1 <\$1 >$dir/\$2.$compressors{$kind}\n" if $compressors{$kind};
		$script .= "mkdir -p $dir/node/incoming; cp \$1 $dir/node/incoming/\$2\n"
		  . join(' ', "test ! -e $dir.cron ||", $self->_tool($kind, $dir), "archive-wal node\n")
		  if $kind eq 'barman';
		$script .= join(' ', $self->_tool($kind, $dir), "archive-push \$1\n")
		  if $kind eq 'pgbackrest';
	}

	# pgBackRest looks for its name in the command.
	return 'sh ' . _write("$self->{root}/pgbackrest-and-all.sh", $script) . ' %p %f';
}

# Call it when the node runs, and before it gets its archive_command.
sub start
{
	my ($self) = @_;

	run($self->_tool('pgbackrest', "$self->{root}/pgbackrest"), 'stanza-create')
	  if $self->{kinds}{pgbackrest};
	for my $kind (grep { $self->{kinds}{$_} } sort keys %receivers)
	{
		push @{ $self->{receivers} }, IPC::Run::start(
			[   qw(pg_receivewal --synchronous --no-loop -h), sockets(), '-p', port($self->{node}),
				"--compress=$receivers{$kind}", '-D', "$self->{root}/$kind" ],
			'<', '/dev/null', '>&', '/dev/null');
	}
	return scalar @{ $self->{receivers} // [] };
}

sub stop
{
	my ($self) = @_;

	$_->kill_kill(grace => 1) for @{ delete $self->{receivers} // [] };
	return;
}

# Does the work of Barman's cron job.
sub collect
{
	my ($self) = @_;

	run($self->_tool('barman', "$self->{root}/barman"), qw(archive-wal node))
	  if $self->{kinds}{barman};
	return;
}

# From now on, that job runs after each file.
sub keep_collecting { my ($self) = @_; return _write("$self->{root}/barman.cron", ''); }

sub back_up
{
	my ($self, $kind) = @_;

	return run($self->_tool($kind, "$self->{root}/$kind"),
		$kind eq 'barman' ? qw(backup node) : qw(--type=full backup));
}

# Lets a tool put its backup into $to, and the named tablespaces beside it.
sub unpack_backup
{
	my ($self, $kind, $to, @tablespaces) = @_;

	return run($self->_tool($kind, "$self->{root}/$kind"),
		$kind eq 'barman'
		? ('recover', '--get-wal', (map { "--tablespace=$_:$to.$_" } @tablespaces), 'node', 'last', $to)
		: ("--pg1-path=$to", (map { "--tablespace-map=$_=$to.$_" } @tablespaces), 'restore'));
}

# Returns the option of mgreplctl restore that reads the archive in $dir for a server in $pgdata.
sub option
{
	my ($self, $kind, $dir, $pgdata) = @_;

	return "--archive=$dir" if !is_tool($kind);
	return '--restore-command=' . join ' ', $self->_tool($kind, $dir),
	  $kind eq 'barman' ? 'get-wal node %f >%p' : "--pg1-path=$pgdata archive-get %f %p";
}

# Returns the paths of the archived WAL files, in their order.
sub wal_files
{
	my ($dir) = @_;
	my %paths;

	find({ no_chdir => 1, wanted => sub {
		$paths{$1} = $_ if -f && !m{/(?:base|backup)/|[.]backup} && m{/([0-9A-F]{24})[^/]*$};
	} }, $dir);
	return @paths{ sort keys %paths };
}

1;
