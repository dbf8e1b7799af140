# MgLayout - the clusters of the test of operations, which mgreplctl init and join create.
#
# A layout has some of these properties:
#
#   data_nodes     their number
#   arbitrator     one further voter is an arbitrator
#   log_volumes    each node has mgrepl.gcache_dir on a volume of its own
#   small_disks    each data directory is on a volume that a mishap can fill
#   remote_logins  mgreplctl can log in to other nodes, which init alone does not allow
#   settings       further ones for each node
#
# Volumes are mounts, so those layouts need MgNetns.

package MgLayout;

use strict;
use warnings;

use parent qw(MgServers);

use Carp;
use File::Basename qw(dirname);
use File::Path qw(remove_tree);
use MgArbitrator;
use MgHttp;
use MgLoad;
use MgNetns ();
use PostgreSQL::Test::Utils;

our @names = qw(three arbitrator five log_volumes small_disks);
our %all = (
	three       => { data_nodes => 3 },
	arbitrator  => { data_nodes => 2, arbitrator => 1, small_disks => 1, remote_logins => 1 },
	five        => { data_nodes => 5 },
	log_volumes => { data_nodes => 3, log_volumes => 1 },
	small_disks => { data_nodes => 3, small_disks => 1 });

my $disk_mb = 640;
my $log_volume_mb = 512;

# Flushes cost nothing with power.c.  The WAL writer is slow, so that only the writeset log has the
# latest commits at a power cut.
my @settings = qw(shared_buffers=16MB max_wal_size=64MB max_connections=30 wal_writer_delay=10s
  mgrepl.gcache_size=64MB mgrepl.stall_timeout=3s mgrepl.drain_grace=100ms mgrepl.leave_delay=10ms
  mgrepl.suspect_timeout=2s mgrepl.inactive_timeout=6s mgrepl.http_address=127.0.0.1);

my @cron_settings = ('shared_preload_libraries=mgrepl,pg_cron', 'cron.use_background_workers=on',
	'cron.max_running_jobs=4');

my @clusters;

sub members { my ($self) = @_; return 1 .. $self->{data_nodes}; }

sub others
{
	my ($self, $i) = @_;
	return grep { $_ != $i } $self->members;
}

# The arbitrator has the number after the data nodes.
sub voters
{
	my ($self) = @_;
	my @voters = 1 .. $self->{data_nodes} + ($self->{arbitrator} ? 1 : 0);

	return @voters;
}

# A node is named after its number, whatever its cluster's directories are called.
sub leader
{
	my ($self, $i) = @_;
	return MgCluster::wait_for("node $i to know its leader",
		sub { ($self->status($i, 'leader') =~ /^n(\d)$/)[0] });
}

sub http_port { my ($self, $i) = @_; return MgHttp::port($self->node($i)->name); }

sub has_cron
{
	my ($libraries) = run_command([qw(pg_config --pkglibdir)]);
	return -e "$libraries/pg_cron.so";
}

# ---- volumes ----

sub needs_mounts
{
	my ($name) = @_;
	return $all{$name}{log_volumes} || $all{$name}{small_disks};
}

sub disk { my ($self, $i) = @_; return Cwd::abs_path(dirname($self->dir($i))); }

sub _new_volume { return Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/volume'; }

# The directory of the tablespace on node $i, or an empty list
sub volume
{
	my ($self, $i) = @_;
	return map { readlink } glob $self->dir($i) . '/pg_tblspc/*';
}

# Where the test finds the writeset log, also while the server lacks its volume
sub log_dir
{
	my ($self, $i) = @_;

	return $self->disk($i) . '/log_device/log' if $self->{log_volumes};
	return $self->dir($i) . '/pgsql_tmp.mgrepl';
}

sub _log_mount_point { my ($self, $i) = @_; return $self->disk($i) . '/log_volume'; }

# This hides what was written to the bare mount point, which belongs to the server's user.
sub mount_log
{
	my ($self, $i) = @_;

	system_or_bail(qw(mount --bind), dirname($self->log_dir($i)), $self->_log_mount_point($i));
	return;
}

sub unmount_log
{
	my ($self, $i) = @_;

	system_or_bail(qw(umount --lazy), $self->_log_mount_point($i));
	return;
}

sub _mount_disk
{
	my ($self, $dir, $mb) = @_;

	-d $dir or mkdir $dir or croak "$dir: $!";
	MgNetns::mount_disk($dir, $mb);
	unshift @{ $self->{mounts} }, $dir;
	return;
}

sub _add_machine
{
	my ($self) = @_;
	my $i = $self->add_place;

	$self->_mount_disk($self->disk($i), $disk_mb) if $self->{small_disks};
	return if !$self->{log_volumes};
	$self->_mount_disk(dirname($self->log_dir($i)), $log_volume_mb);
	mkdir $self->_log_mount_point($i), oct 700 or croak "mount point: $!";
	$self->mount_log($i);
	unshift @{ $self->{mounts} }, $self->_log_mount_point($i);
	return;
}

# ---- nodes ----

# The options of init and join for node $i
sub place
{
	my ($self, $i) = @_;
	my $node = $self->node($i);

	return ('--pgdata=' . $node->data_dir, '--server-port=' . $node->port,
		'--log=' . $node->logfile, '--listen-address=' . $self->address($i),
		map { "--set=$_" } @settings, @{ $self->{settings} // [] },
		'unix_socket_directories=' . $node->host,
		'log_line_prefix=%m [%p] %e %q%a ', 'mgrepl.http_port=' . $self->http_port($i),
		$self->{log_volumes} ? 'mgrepl.gcache_dir=' . $self->_log_mount_point($i) . '/log' : ());
}

sub join_by_token
{
	my ($self, $i, $token) = @_;
	my $volume = _new_volume();

	return $self->must($i, 'join', $token, $self->place($i),
		(map { "--tablespace-mapping=$_=$volume" } map { $self->volume($_) } $self->others($i)),
		qw(-- --no-sync));
}

# Stops node $i for good, and adds a node of the same name with other ports and directories.
sub replace_machine
{
	my ($self, $i) = @_;
	my ($member) = $self->others($i);

	$self->halt($i);
	remove_tree($self->dir($i));
	{
		local $self->{name} = "$self->{name}${i}_" . ++$self->{replacements} . '_';
		$self->add_place;
	}
	$self->{$_}[ $i - 1 ] = pop @{ $self->{$_} } for qw(nodes addresses log_offsets);
	$self->wait_size($self->voters - 1, $member);
	$self->join_by_token($i, $self->must($member, 'invite', "n$i") =~ /(mgrepl\d:\S+)/);
	return;
}

# Follows the manual's set-up.
sub _add_arbitrator
{
	my ($self) = @_;
	my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
	my $name = 'n' . ($self->voters)[-1];
	my ($token) = $self->must(1, qw(invite --arbitrator), $name) =~ /(mgrepl\d:\S+)/;
	my $keygen =
	  MgCluster::tool($token, qw(keygen --token=- -U), $MgCluster::superuser, "$dir/secret");

	croak "keygen: $keygen->{err}" if $keygen->{exit};
	append_to_file("$dir/peers", $keygen->{out});
	$self->{judge} = MgArbitrator->new("$self->{name}_arbitrator", node_name => $name,
		cluster_name => 'mgrepl', key_file => "$dir/secret", peers_file => "$dir/peers",
		cluster_address => 'gcomm://' . join(',', map { $self->address($_) } $self->members),
		suspect_timeout => '2s', inactive_timeout => '6s');
	$self->{judge}->start;
	$self->wait_sql($_, 'SELECT sum(weight) FROM mgrepl.voters', 3) for $self->members;
	return;
}

# The tables of the load are in a tablespace.  $setup is called before the other nodes join.
# $layout is a name, or a hash of properties.
sub new
{
	my ($class, $setup, $layout) = @_;
	my $self = $class->empty(main => 'postgres', name => 'c' . @clusters . 'n');
	my $volume = _new_volume();

	%$self = (%$self, %{ ref $layout ? $layout : $all{ $layout // 'three' } }, commands => []);
	push @clusters, $self;
	$self->_add_machine for $self->members;
	my @tokens = $self->must(1, 'init', (map { "--set=$_" } has_cron() ? @cron_settings : ()),
		$self->place(1), '--node-name=n1',
		$self->others(1) ? '--invite=' . join(',', map { "n$_" } $self->others(1)) : (),
		qw(-- --no-sync), $self->{remote_logins} ? '--auth=trust' : '--auth-local=trust')
	  =~ /(mgrepl\d:\S+)/g;
	mkdir $volume or croak "$volume: $!";
	$self->sql(1, "CREATE TABLESPACE volume LOCATION '$volume'; SET default_tablespace = volume;
		$MgLoad::tables");
	$setup->($self);
	$self->join_by_token($_, shift @tokens) for $self->others(1);
	$self->_add_arbitrator if $self->{arbitrator};
	return $self;
}

# Ends the cluster's processes, and frees its volumes.  The server logs stay.
sub dismantle
{
	my ($self) = @_;

	$self->switch_off;
	(delete $self->{judge})->kill9 if $self->{judge};
	run_log([ qw(umount --lazy --quiet), $_ ]) for @{ delete $self->{mounts} // [] };
	return;
}

END
{
	local $? = 0;
	$_->dismantle for @clusters;
}

1;
