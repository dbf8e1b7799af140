# MgCluster - several mgrepl nodes on this machine, for tests.
#
# Stands on PostgreSQL's own PostgreSQL::Test::Cluster: each node is one of its
# objects.  Node 1 bootstraps; the others start from base backups of it and
# join.  Nodes are numbered from 1.
#
# Only think_time() sleeps for a fixed time.  Any other wait is for a condition, with a
# deadline, and dies with the last thing seen when the deadline has passed.
#
#   MG_PATIENCE=1     every deadline, and every limit that a test sets on how long
#                     something may take (limit_s), times this.  The default, 3, is
#                     for machines that have other work; with 1 the limits are those
#                     of a quiet one.
#   MG_MODE=optimistic  the mode of each cluster for which the test does not choose one

package MgCluster;

use strict;
use warnings;

use Carp;
use IO::Select;
use IO::Socket::UNIX;
use IPC::Run;
use Time::HiRes qw(time);
use Test::More;

use MgCompare;
use MgKeys;
use MgLogs;
use MgQuery;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;

our $deadline_s = 60;
my $longest_s = 3600;	# for SQL that has to work: test/run ends the file before
our $patience = $ENV{MG_PATIENCE} || 3;

# initdb names it after the user who runs the tests.
our $superuser = getpwuid $>;

our $mode = $ENV{MG_MODE} || 'transparent';

# For a part of a test that needs one mode: local $ENV{PGOPTIONS} = $MgCluster::optimistic;
our $optimistic  = '-c mgrepl.mode=optimistic';
our $transparent = '-c mgrepl.mode=transparent';

# SQL after which other nodes first apply a session's transactions at their seqnos.  Both settings are
# needed, because DDL that takes 50 ms on a busy machine is pre-applied.
our $unconfirmed = 'SET mgrepl.confirm = never; SET mgrepl.preapply_min_duration = -1';

# So long pg_ctl waits for a server.
$ENV{PGCTLTIMEOUT} //= limit_s();

# This is the default of libpq.  When it is specified, a server whose mgrepl.sst_conninfo names a user
# neither requires TLS nor creates a certificate.
$ENV{PGSSLMODE} = 'prefer';

# All that were founded, for the judge at the end.
my @clusters;

# Returns the major version of the PostgreSQL under test.  It needs no running server.
sub installed_major
{
	my ($version) = run_command([qw(pg_config --version)]);
	return ($version =~ /(\d+)/)[0];
}

# So long may it take here what takes $seconds (60) at most on a quiet machine.
sub limit_s
{
	my ($seconds) = @_;
	return ($seconds // $deadline_s) * $patience;
}

# Settings of every node; what a test gives in "conf" comes later and wins.  Who says nothing
# for a second on a machine that has other work is not dead: a test about silence sets its own times.
my $base_conf = 'mgrepl.suspect_timeout = ' . limit_s(1) . "s\nmgrepl.inactive_timeout = " . limit_s(5) . q{s
shared_preload_libraries = 'mgrepl'
mgrepl.auto_rebuild = off
mgrepl.cluster_name = 'test'
mgrepl.leave_delay = 10ms
mgrepl.verify_interval = 0
wal_level = replica
max_wal_senders = 10
max_connections = 60
shared_buffers = 64MB
max_wal_size = 1GB
log_statement = none
log_replication_commands = off
log_line_prefix = '%m [%p] %e %q%a '
log_error_verbosity = default
};

# For a test that waits for no node to be suspected: a provider that stands still for seconds, at a busy disk, changes nothing.
my $calm_conf = "mgrepl.suspect_timeout = 60s\nmgrepl.inactive_timeout = 300s\n";

# In memory, reserving space means clearing it: 32 MB at each start, and each new WAL segment.  Tests
# of full disks need MgNetns, and keep the defaults.
my $memory_conf = "mgrepl.disk_reserve = 2MB\nwal_init_zero = off\n";

my $fixed_leader_conf = "mgrepl.leader_follows_writer = off\n";

=head1 MgCluster->new(nodes => 3, calm => 1, conf => '...', setup => '...', name => 'n', net => MgNetns, node_conf => { 2 => '...' }, postgresql => '/usr/lib/postgresql/15')

A running cluster, every node synced.  C<setup> is SQL that node 1 runs before
it bootstraps (its result travels in the base backups).  With C<net> each node
is in its network there; with C<postgresql> nodes are of that installation.
With C<calm> no node is suspected while the test runs.

The mode, the databases and the quorum rule are the built-in defaults.  The test's SQL runs in the
database "postgres", which has the extension but is not the main database.  A test that needs
something else passes:

  mode => 'optimistic'   or 'transparent', if MG_MODE must not change it
  main => 'postgres'     the test's SQL runs in the main database
  databases => ''        only the main database is replicated, which then is "postgres"
  quorum => 'members'    nodes that stop lose their votes
  built_in => 1          sets none of these three, whatever MG_MODE or the release
  prepared_transactions => ''   bootstrap() decides whether clients may prepare transactions
  fixed_leader => 1      the leadership does not follow a sole writer
  keys => 0              no node keys, except those that the test configures
  transfer_role => 1     transfers use the role and the TLS of bootstrap(), not the superuser
  checksums => 0         no data checksums, although initdb enables them from PostgreSQL 18 on
  hba => '...'           the first lines of pg_hba.conf

=cut

sub new
{
	my ($class, %p) = @_;
	my $self = $class->empty(%p);

	my $first = $self->_make_node;
	$self->_init(1);
	$self->_configure(1);
	if (defined $p{hba})
	{
		my $file  = $first->data_dir . '/pg_hba.conf';
		my $rules = slurp_file($file);
		truncate $file, 0 or croak "$file: $!";
		append_to_file($file, $p{hba} . $rules);
	}
	$self->start_node(1);
	$self->create_extension(1);
	$self->sql(1, $p{setup}) if defined $p{setup};
	$self->main->command(1, 'SELECT mgrepl.bootstrap()');
	$self->wait_synced(1);
	$self->{founded} = 1;
	push @clusters, $self;
	$self->add_node for 2 .. ($p{nodes} // 3);
	$self->wait_size($self->size);

	# A new member's weight comes with a view of its own, which would be ordered while the test begins.
	# And a node is synced a moment before the others hear of it.
	$self->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight = 0 OR NOT synced', 0) for $self->all;
	$self->settle;
	$self->mark_logs;
	return $self;
}

# A cluster without nodes, for a test that creates them by itself; see add_place.
sub empty
{
	my ($class, %p) = @_;
	return bless {
		name  => $p{name} // 'n',
		conf  => ($p{calm} ? $calm_conf : '') . ($p{fixed_leader} ? $fixed_leader_conf : '') . ($p{conf} // ''),
		net   => $p{net},
		node_conf => $p{node_conf} // {},
		postgresql => $p{postgresql},
		checksums => $p{checksums} // 1,
		nodes => [], addresses => [], log_offsets => [],
		_configuration(%p),
	}, $class;
}

sub _configuration
{
	my (%p) = @_;
	my $databases = $p{databases} // '*';
	my %chosen = map { $_ => $p{$_} } grep { defined $p{$_} } qw(mode databases quorum);
	$chosen{mode} //= $mode if $mode ne 'transparent';
	%chosen = () if $p{built_in};
	my $prepares = $p{prepared_transactions} // 'on';
	$chosen{prepared_transactions} = $prepares if $prepares ne '';
	return (
		mode      => $chosen{mode} // 'transparent',
		chosen    => \%chosen,
		main      => $p{main} // ($databases eq '' ? 'postgres' : 'main'),
		keys      => $p{keys} // 1,
		transfer_role => $p{transfer_role},
		database  => 'postgres');
}

# The same cluster, with sql, try, refuses, command, wait_sql, session and pgbench in that database.
sub in
{
	my ($self, $database) = @_;
	return bless { %$self, database => $database }, ref $self;
}

sub main { my ($self) = @_; return $self->in($self->{main}); }

sub is_transparent { my ($self) = @_; return $self->{mode} eq 'transparent'; }

sub create_extension
{
	my ($self, $i) = @_;

	# Under valgrind, the provider can take longer to start than a statement waits for it.
	my $result;
	wait_for("the provider of node $i", sub {
		$result = $self->main->try($i, 'CREATE EXTENSION mgrepl', timeout => $longest_s);
		return $result->{err} !~ /provider has not started/;
	});
	croak "node $i: CREATE EXTENSION mgrepl: $result->{err}" if !$result->{ok};
	$self->sql($i, 'CREATE EXTENSION mgrepl') if $self->{main} ne $self->{database};
	return;
}

# A server that has the library and the extension, and belongs to no cluster.
sub lone_server
{
	my ($class, %p) = @_;
	my $self = bless {
		name  => $p{name} // 'lone',
		conf  => $p{conf} // '',
		net   => $p{net},
		nodes => [], addresses => [], log_offsets => [],
		_configuration(%p),
	}, $class;

	$self->_make_node;
	$self->_init(1);
	$self->_configure(1, without_library => $p{without_library});
	$self->start_node(1);
	$self->create_extension(1) unless $p{without_library} or $p{without_extension};
	return $self;
}

# A new server begins with a copy of what test/run has made with the same options.
my @templates = split /:/, $ENV{MG_INITDB_TEMPLATES} // '';
my $copies = 0;

# Each server needs its own system identifier, so a template that is used again gets a new one.
# It is the first field of pg_control; pg_resetwal repairs the checksum and the WAL.
sub _copy_template
{
	my ($run, $directory) = @_;
	$run->('cp', '-a', $templates[ $copies++ % @templates ], $directory);
	return if $copies <= @templates;

	open my $control, '+<:raw', "$directory/global/pg_control" or croak "pg_control: $!";
	print $control pack 'Q', int(time) << 32 | $copies;
	close $control or croak "pg_control: $!";
	return $run->('pg_resetwal', '-f', $directory);
}

sub _init
{
	my ($self, $i, @options) = @_;
	unshift @options, '--no-data-checksums' if !$self->{checksums} && $self->node($i)->pg_version >= 18;
	my $template = @templates && !$self->{postgresql} && !@options;
	my $run = \&PostgreSQL::Test::Utils::system_or_bail;

	no warnings 'redefine';
	local *PostgreSQL::Test::Utils::system_or_bail = sub {
		return $template && $_[0] eq 'initdb' ? _copy_template($run, $self->node($i)->data_dir) : $run->(@_) };
	$self->node($i)->init(allows_streaming => 1, extra => [ '--encoding=UTF8', '--locale=C', @options ]);
	return if $self->{main} eq 'postgres';

	my $node = $self->node($i);
	my $output;
	IPC::Run::run([ $node->installed_command('postgres'), '--single', '-D', $node->data_dir, '-c', 'exit_on_error=on', 'postgres' ],
		'<', \"CREATE DATABASE $self->{main} STRATEGY file_copy\n", '>&', \$output) or croak $output;
	return;
}

sub _make_node
{
	my ($self) = @_;
	my $i = @{ $self->{nodes} } + 1;
	my $node = PostgreSQL::Test::Cluster->new("$self->{name}$i", $self->{postgresql} ? (install_path => $self->{postgresql}) : ());
	push @{ $self->{nodes} }, $node;
	push @{ $self->{addresses} },
	  ($self->{net} ? $self->{net}->host($i) : '127.0.0.1') . ':' . PostgreSQL::Test::Cluster::get_free_port();
	push @{ $self->{log_offsets} }, 0;
	return $node;
}

sub _configure
{
	my ($self, $i, %p) = @_;
	my $conf = $base_conf . "mgrepl.database = '$self->{main}'\n";
	$conf .= "mgrepl.sst_conninfo = 'user=$superuser sslmode=prefer'\n" if !$self->{transfer_role};
	$conf .= $memory_conf if $ENV{MG_IN_MEMORY} && !$INC{'MgNetns.pm'};
	$conf .= "mgrepl.$_ = '$self->{chosen}{$_}'\n" for sort keys %{ $self->{chosen} };
	if ($self->{keys})
	{
		# Keys that are listed from the start need no reload in the middle of a test.
		MgKeys::key_file("$self->{name}$_") for 1 .. 5;
		$conf .= MgKeys::conf($self->node($i));
	}
	elsif ($self->{net})
	{
		# Other machines reach it there: it would make itself a key.
		$conf .= "mgrepl.key_file = 'none'\n";
	}
	$conf .= $self->{conf} . ($self->{node_conf}{$i} // '') . ($p{conf} // '');
	$conf =~ s/^shared_preload_libraries.*$//m if $p{without_library};
	$conf .= "mgrepl.transport = '$ENV{MG_TRANSPORT}'\n" if $ENV{MG_TRANSPORT};
	$self->node($i)->append_conf('postgresql.conf',
		    $conf
		  . "mgrepl.node_name = '" . $self->node($i)->name . "'\n"
		  . "mgrepl.listen_address = '" . $self->address($i) . "'\n");
	return;
}

# A name, ports and a directory for a node that the test makes by itself.  Returns its number.
sub add_place
{
	my ($self) = @_;
	$self->_make_node;
	return $self->size;
}

# Every node listens somewhere else from its next start on, and is told where the others do.
sub move_all
{
	my ($self) = @_;
	s/:\d+$/':' . PostgreSQL::Test::Cluster::get_free_port()/e for @{ $self->{addresses} };
	my $all = join ',', @{ $self->{addresses} };
	$self->node($_)->append_conf('postgresql.conf',
		"mgrepl.listen_address = '" . $self->address($_) . "'\nmgrepl.cluster_address = 'gcomm://$all'\n") for $self->all;
	return;
}

# A new node from a base backup of node 1; joins unless join => 0.  Returns its number.
sub add_node
{
	my ($self, %p) = @_;
	my $from = $p{from} // 1;
	my $node = $self->_make_node;
	my $i    = $self->size;

	$self->node($from)->backup("for_" . $node->name, backup_options => ['--no-manifest']);
	{
		# This backup serves one node: it need not be copied once more.
		no warnings qw(redefine once);
		local *PostgreSQL::Test::RecursiveCopy::copypath = sub { rename $_[0], $_[1] or croak "rename $_[0]: $!" };
		$node->init_from_backup($self->node($from), "for_" . $node->name);
	}
	out_of_reach($node) if $p{out_of_reach};
	$self->_configure($i, conf => $p{conf});
	$self->start_node($i);
	$self->join_node($i, $from) if $p{join} // 1;
	return $i;
}

# Makes a stopped copy forget its original's addresses, as if it were in an isolated network.
sub out_of_reach
{
	my ($node) = @_;
	unlink $node->data_dir . '/pg_stat/mgrepl.last_view';
	return;
}

# A hot standby of node 1, without the library.  Returns its number.
sub add_standby
{
	my ($self) = @_;
	my $node = $self->_make_node;

	$self->node(1)->backup('for_' . $node->name);
	$node->init_from_backup($self->node(1), 'for_' . $node->name, has_streaming => 1);
	$self->_configure($self->size, without_library => 1);
	$node->start;
	return $self->size;
}

# A server made anew, that has nothing in common with the cluster; it is left alone.  Returns its number.
sub add_lone
{
	my ($self, %p) = @_;
	local $self->{postgresql} = undef if $p{other_version};
	$self->_make_node;
	my $i = $self->size;
	$self->_init($i, @{ $p{initdb} // [] });
	$self->_configure($i, conf => $p{conf});
	$self->start_node($i);
	$self->create_extension($i);

	# About a second after a join by dump, the node finds this extension in the replaced database.
	MgLogs::expect(qr/contains local objects .* and is kept as "dropped_5_postgres"/);
	return $i;
}

# Runs mgreplctl with this on its standard input.  Returns { out, err, exit }.
sub tool
{
	my ($input, @args) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run([ 'mgreplctl', @args ], '<', \$input, '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(limit_s(120)));
	$r{exit} = $? >> 8;
	return \%r;
}

# Settings with which a node can give and take snapshots: it must be reached by TCP.
our $transfer_conf = qq{
listen_addresses = '127.0.0.1'
};

# Tells a node to join with a snapshot and waits until it has it; the server restarts meanwhile.
sub join_by_snapshot
{
	my ($self, $i, $through, $seconds) = @_;
	my $r = $self->main->try($i, "SELECT mgrepl.join('gcomm://" . $self->address($through // 1) . "')");
	croak "node $i: join: $r->{err}" unless $r->{ok};
	$self->wait_synced($i, $seconds);
	return $r;
}

sub join_node
{
	my ($self, $i, $through) = @_;
	$through //= 1;
	$self->command($i, "SELECT mgrepl.join('gcomm://" . $self->address($through) . "')");
	$self->wait_synced($i);
	return;
}

# A command to the provider, which may need a moment after the server has started.
sub command
{
	my ($self, $i, $sql) = @_;
	my $r;
	wait_for("node $i: $sql", sub {
		$r = $self->try($i, $sql);
		return $r->{ok} || ($r->{message} // '') !~ /provider (?:is not running|has not started)/;
	});
	croak "node $i: $sql: $r->{err}" unless $r->{ok};
	return $r->{out};
}

# Starts a server, in its network if it has one.
sub start_node
{
	my ($self, $i) = @_;
	local $ENV{PATH} = $self->{net}->path($i) . ":$ENV{PATH}" if $self->{net};
	$self->node($i)->start;
	return;
}

# ---- methods of PostgreSQL::Test::Cluster ----

# Replaces a method.  The wrapper gets the original, followed by the arguments.
sub _wrap
{
	my ($name, $wrapper) = @_;
	my $original = PostgreSQL::Test::Cluster->can($name);
	no strict 'refs';
	no warnings 'redefine';
	*{"PostgreSQL::Test::Cluster::$name"} = sub { return $wrapper->($original, @_) };
	return;
}

_wrap($_, sub { my $original = shift; MgLogs::expect_outage(); goto &$original }) for qw(stop restart kill9);

# A server that waits for its clients before it stops shall not wait for the test's own.
_wrap(stop => sub { my $stop = shift; MgQuery::look_away($_[0]); goto &$stop });

# reload() returns when the next statement of every session will see the new settings.  The
# postmaster signals its children before it accepts another connection, so an empty connection
# waits for that.  It needs no login and logs no error.
_wrap(reload => sub {
	my ($reload, $node) = @_;
	$node->$reload;

	# A server without a socket is restarting, and reads its settings then.
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or return;
	$socket->shutdown(SHUT_WR);
	wait_for($node->name . ' to reload', sub { scalar(() = IO::Select->new($socket)->can_read(1)) });
	return;
});

# psql() reads its script from a file.  psql exits if its connection is refused, and a write to its
# pipe would then end the test.
_wrap(psql => sub {
	my ($psql, @arguments) = @_;
	my $run = \&IPC::Run::run;

	no warnings 'redefine';
	local *IPC::Run::run = sub {
		my ($command, $redirection, $sql, @rest) = @_;
		return $run->(@_) if ($redirection // '') ne '<' || ref $sql ne 'SCALAR';
		open my $script, '+>:raw', undef or croak "temporary file: $!";
		print $script $$sql;
		seek $script, 0, 0 or croak "temporary file: $!";
		return $run->($command, '<', $script, @rest);
	};
	return $psql->(@arguments);
});

# ---- faults ----

# All processes of a server, the postmaster first.
sub processes
{
	my ($self, $i) = @_;
	open my $f, '<', $self->node($i)->data_dir . '/postmaster.pid' or croak "node $i does not run";
	chomp(my $postmaster = <$f>);
	close $f;
	return ($postmaster, _children($postmaster));
}

# As pgrep -P, which takes several times as long.
sub _children
{
	my ($parent) = @_;
	opendir my $proc, '/proc' or croak "/proc: $!";
	return grep {
		my ($f, $stat);
		/^\d+$/ && open($f, '<:unix', "/proc/$_/stat") && sysread($f, $stat, 128) && $stat =~ /\) \S $parent /
	} readdir $proc;
}

# kill -9 of every process of these servers at once; returns when all are gone.
sub kill_node
{
	my ($self, @nodes) = @_;

	return $self->begin_kill(@nodes)->();
}

# The same, but returns a function that waits for the processes.  Some machines take seconds to reap them.
sub begin_kill
{
	my ($self, @nodes) = @_;

	# A postmaster that stands still has no more children.
	kill 'STOP', map { ($self->processes($_))[0] } @nodes;
	my @pids = map { $self->processes($_) } @nodes;
	kill 'KILL', @pids;
	$self->node($_)->kill9 for @nodes;
	return sub {
		wait_for("the processes of node @nodes to end", sub { !grep { kill 0, $_ } @pids });
		return;
	};
}

# Servers that start from now on send a transaction in pieces of a few rows while it runs.
# MGREPL_TEST_PIECE_BYTES=262144 gives such a test the default size.
sub use_small_pieces
{
	$ENV{MGREPL_TEST_PIECE_BYTES} //= 200;
	return;
}

sub provider_pid
{
	my ($self, $i) = @_;
	return $self->sql($i, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl provider'");
}

# What really carries the frames of a provider: only ZeroMQ has threads of that name.
sub transport_of
{
	my ($pid) = @_;
	my @names = map { eval { PostgreSQL::Test::Utils::slurp_file($_) } // '' } glob "/proc/$pid/task/*/comm" or die "there is no process $pid";
	return (grep { /^ZMQ/ } @names) ? 'zeromq' : 'plain';
}

# Waits until a node's provider is another process than that.
sub wait_new_provider
{
	my ($self, $i, $old) = @_;
	$self->wait_sql($i, "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'mgrepl provider' AND pid <> $old", 1);
	return;
}

my %paused;

# Stops these processes until resume().
sub _suspend
{
	my (@pids) = @_;
	MgLogs::expect_outage();
	$paused{$_} = 1 for @pids;
	kill 'STOP', @pids;
	return;
}

# SIGSTOP: of the whole server, or of its provider only.
sub pause
{
	my ($self, $i, $provider_only) = @_;
	my ($postmaster) = $self->processes($i);
	my @pids = $provider_only ? $self->provider_pid($i) : $postmaster;
	_suspend(@pids);
	return if $provider_only;

	# A postmaster that stands still has no more children.
	(undef, @pids) = $self->processes($i);
	_suspend(@pids);
	return;
}

# SIGSTOP of one session, which must be waiting.  resume() of its node continues it.
sub pause_backend
{
	my ($self, $pid) = @_;
	_suspend($pid);
	return;
}

# The node goes on with the processes that it has: it gets no new session and no new worker.
sub pause_postmaster
{
	my ($self, $i) = @_;
	my ($postmaster) = $self->processes($i);
	_suspend($postmaster);
	return;
}

# Nothing is rolled back for an applier that waits for a table.  The resolver has no database, so its pid comes from the log.
sub pause_resolver
{
	my ($self, $i) = @_;
	my $pid = (PostgreSQL::Test::Utils::slurp_file($self->node($i)->logfile) =~ /mgrepl resolver: started pid=(\d+)/g)[-1];
	_suspend($pid);
	return;
}

# SIGSTOP of the processes of one backend_type, as soon as so many are there and all of them wait for something.
# A process that is stopped at its work keeps its locks, and one that starts later would not be stopped.
sub pause_workers
{
	my ($self, $i, $type, $at_least) = @_;
	my @pids = split / /, wait_for("node $i: each $type to wait", sub {
		return $self->_ask($i, "SELECT string_agg(pid::text, ' ') FROM pg_stat_activity WHERE backend_type = '$type' HAVING count(*) >= " . ($at_least // 1)
			  . " AND bool_and(coalesce(wait_event_type, '') IN ('Activity', 'Extension', 'Lock', 'Timeout'))") });
	_suspend(@pids);
	return;
}

# The node hears the order, and commits nothing of the others.  It first commits what has been
# delivered, because a stopped applier would keep its locks.  Pass busy => 1 if it cannot.
sub pause_appliers
{
	my ($self, $i, %p) = @_;
	croak "appliers of a further database start on demand; pass main => 'postgres'" if $self->{main} ne $self->{database};
	my $is_paused = %paused && grep { $paused{$_} } $self->processes($i);
	if (!$p{busy} && !$is_paused)
	{
		my $delivered = $self->status($i, 'delivered');
		wait_for("node $i to commit seqno $delivered", sub { $self->status($i, 'committed_seqno') >= $delivered });
	}
	return $self->pause_workers($i, 'mgrepl applier', q{current_setting('mgrepl.appliers')::int});
}

# Node $i comes to the second of two pieces of work of node 1 before it has done the first:
# each is held up by a session of that node that stands still.  Between the two it calls
# $meanwhile.  The node needs several appliers (mgrepl.appliers).
# If the first piece vetoes the paused node, that cannot commit a second time.  "separator" then takes
# the place of that session: it must commit in another database, which ends an applier's group.
sub one_behind_the_other
{
	my ($self, $i, $first, $second, $meanwhile, %p) = @_;
	my @s = map { $self->session($i) } 1 .. ($p{separator} ? 1 : 2);
	my @pids = map { $_->pid } @s;
	$self->sql(1, 'DROP TABLE IF EXISTS held_up');
	$self->sql(1, 'CREATE TABLE held_up (by int)');
	$self->settle;
	$self->pause_appliers($i);
	$self->sql(1, 'INSERT INTO held_up VALUES (0)');
	for ([ 0, $first ], [ 1, $second ])
	{
		my ($k, $sql) = @$_;
		if ($k == 1 && $p{separator})
		{
			$p{separator}->();
		}
		else
		{
			$s[$k]->start("INSERT INTO held_up VALUES ($pids[$k])");
			$self->wait_sql(1, "SELECT count(*) FROM held_up WHERE by = $pids[$k]", 1);
			kill 'STOP', $pids[$k];
		}
		$self->sql(1, $sql);
	}
	$self->sql(1, 'INSERT INTO held_up VALUES (0)') for 1 .. 20;	# so much work calls several appliers
	$self->resume($i);
	$self->wait_sql($i, 'SELECT count(*) > 0 FROM held_up WHERE by = 0', 't');
	$self->wait_sql($i, q{SELECT count(*) > 1 FROM pg_stat_activity WHERE backend_type = 'mgrepl applier' AND xact_start IS NOT NULL}, 't');
	kill 'CONT', $pids[0];
	$meanwhile->() if $meanwhile;
	kill 'CONT', @pids;
	$_->finish, $_->quit for @s;
	$self->settle;
	return;
}

sub resume
{
	my ($self, $i) = @_;
	my %own = map { $_ => 1 } $self->processes($i);
	my @pids = grep { $own{$_} } keys %paused;
	delete @paused{@pids};
	kill 'CONT', @pids;
	return;
}

# One of these happens to node $i, and passes: tests at random take any.
my %fault = (
	provider => sub { my ($self, $i) = @_; kill 'TERM', $self->provider_pid($i) || () },
	restart => sub { my ($self, $i) = @_; $self->node($i)->stop(rand() < 0.5 ? 'fast' : 'immediate'); $self->node($i)->start },
	leave => sub {
		my ($self, $i) = @_;
		$self->sql($i, 'SELECT mgrepl.leave()');
		$self->command($i, q{SELECT mgrepl.join('gcomm://} . $self->address($i % $self->size + 1) . q{')}) },

	# Until the others have gone on without it.
	pause => sub {
		my ($self, $i) = @_;
		$self->pause($i, 1);
		$self->wait_sql($i % $self->size + 1, q{SELECT value FROM mgrepl.status WHERE name = 'cluster_size'}, $self->size - 1);
		$self->resume($i) },
);

sub faults { return sort keys %fault; }

sub fault
{
	my ($self, $what, $i) = @_;
	note("$what: node $i");
	MgLogs::expect_outage();
	$fault{$what}->($self, $i);
	return;
}

# The server of a test that has died must be able to stop.
END
{
	kill 'CONT', keys %paused if %paused;
}

# The node that leads, as node $i sees it.
sub leader
{
	my ($self, $i) = @_;
	return wait_for("node $i to know who leads", sub {
		my $name = $self->status($i, 'leader');
		return (grep { $self->node($_)->name eq $name } $self->all)[0] });
}

sub size    { my ($self) = @_;      return scalar @{ $self->{nodes} }; }
sub node    { my ($self, $i) = @_;  return $self->{nodes}[ $i - 1 ] // croak "no node $i"; }
sub address { my ($self, $i) = @_;  return $self->{addresses}[ $i - 1 ]; }
sub all     { my ($self) = @_;      return 1 .. $self->size; }

# Of PostgreSQL: 15.
sub major { my ($self) = @_; return $self->{major} //= int($self->sql(1, 'SHOW server_version_num') / 10000); }

# ---- SQL ----

# Runs SQL that has to work; returns its output.
sub sql
{
	my ($self, $i, $sql) = @_;
	return _worked($i, $sql, MgQuery::script($self->node($i), $sql, limit_s($longest_s), $self->{database}));
}

# The same without a trial, so that the other nodes first apply it at its seqno.  That happens to a
# node that misses the trial, and pause_appliers() stops only that path.
sub unconfirmed
{
	my ($self, $i, $sql) = @_;
	return $self->sql($i, "$unconfirmed;\n$sql");
}

# The same for a question of this module's own, at less cost.
sub _ask
{
	my ($self, $i, $sql) = @_;
	return _worked($i, $sql, MgQuery::ask($self->node($i), $sql, limit_s($longest_s)));
}

sub _worked
{
	my ($i, $sql, $rc, $out, $err) = @_;
	croak "node $i: $sql: $err" if $rc != 0;
	print "$err\n" if $err ne '';
	return $out;
}

# Runs SQL that may fail: { ok, out, err, sqlstate, message, hint, errors }.
sub try
{
	my ($self, $i, $sql, %p) = @_;
	my ($rc, $out, $err) = MgQuery::script($self->node($i), $sql, limit_s($p{timeout}), $self->{database});
	return _outcome($rc == 0, $out, $err);
}

sub _outcome
{
	my ($ok, $out, $err) = @_;
	my %r = (ok => $ok, out => $out, err => $err);
	my @errors = $err =~ /(?:ERROR|FATAL|PANIC):  /g;
	$r{errors} = @errors;
	@r{qw(sqlstate message)} = ($1, $2) if $err =~ /(?:ERROR|FATAL|PANIC):  (\w{5}): (.*)/;
	$r{hint} = $1 if $err =~ /HINT:  (.*)/;
	$r{ok} = 0 if @errors;
	return \%r;
}

# One clear error: this SQLSTATE, one message that matches, and a hint; node keeps working.
sub refuses
{
	my ($self, $i, $sql, $sqlstate, $message, $name, %p) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $r = $self->try($i, $sql);
	my $good = !$r->{ok} && $r->{errors} == 1
	  && ($r->{sqlstate} // '') =~ /^(?:$sqlstate)$/
	  && $r->{message} =~ $message
	  && (defined $r->{hint} || $p{no_hint});
	ok($good, $name) or diag("wanted $sqlstate $message with a hint, got: ",
		$r->{ok} ? "success: $r->{out}" : $r->{err});
	return $r;
}

# Changes settings with ALTER SYSTEM, and waits for the reload.  The value undef resets a setting.
sub alter_system
{
	my ($self, $i, %settings) = @_;
	for my $name (sort keys %settings)
	{
		my $value = $settings{$name};
		$self->sql($i, defined $value ? "ALTER SYSTEM SET $name = '" . $value =~ s/'/''/gr . "'" : "ALTER SYSTEM RESET $name");
	}
	$self->node($i)->reload;
	return;
}

# A session that stays open: an MgSession.
sub session
{
	my ($self, $i) = @_;
	return MgSession->new($self->node($i), $self->{database});
}

# ---- waiting ----

# Calls $sub until it returns true; dies when the deadline, limit_s($seconds), has
# passed.  Asks less often the longer it takes: asking costs what it waits for.
sub wait_for
{
	my ($what, $sub, $seconds) = @_;
	my $end = time() + limit_s($seconds);
	my $pause = 0.01;
	my $seen;
	while (1)
	{
		$seen = $sub->();
		return $seen if $seen;
		croak "timed out waiting for: $what" if time() > $end;
		$pause *= 1.2 if $pause < 0.1;
		select(undef, undef, undef, $pause);
	}
}

# Limits the rate of a load generator, like pgbench's --rate.  No check may depend on this pause.
sub think_time
{
	my ($seconds) = @_;
	select(undef, undef, undef, $seconds);
	return;
}

# Has this process ended, or does it soon?  One that was killed stands in the table of processes until its parent has looked.
sub has_ended
{
	my ($pid) = @_;
	return eval { wait_for("process $pid to end", sub { !kill 0, $pid }); 1 };
}

sub wait_sql
{
	my ($self, $i, $sql, $expected, $seconds) = @_;
	my $last = '';
	my $done = eval {
		wait_for($sql,
			sub {
				# ask() dies if the server does not answer in time.
				my ($rc, $out, $err) = eval { MgQuery::ask($self->node($i), $sql, limit_s($seconds), $self->{database}) };
				$last = !defined $rc ? $@ : $rc == 0 ? $out : $err;
				return defined $rc && $rc == 0 && $out eq ($expected // 't');
			}, $seconds);
	};
	croak "node $i: timed out waiting for $sql; last answer: $last" unless $done;
	return 1;
}

sub wait_synced
{
	my ($self, $i, $seconds) = @_;
	return $self->wait_sql($i,
		"SELECT value FROM mgrepl.status WHERE name = 'node_state'", 'SYNCED', $seconds);
}

# Every given node sees that many members.
sub wait_size
{
	my ($self, $n, @nodes) = @_;
	$self->wait_sql($_, "SELECT value FROM mgrepl.status WHERE name = 'cluster_size'", $n)
	  for @nodes ? @nodes : $self->all;
	return;
}

# Every node reaches every other one.  A restarted node can be SYNCED before the other followers
# have reconnected, and the next election needs those links.
sub wait_linked
{
	my ($self) = @_;
	$self->wait_synced($_) for $self->all;	# also opens a session on each node
	$self->wait_sql($_, 'SELECT count(DISTINCT node) FROM mgrepl.sessions', $self->size) for $self->all;
	return;
}

sub status
{
	my ($self, $i, $name) = @_;

	# The applier raises this counter after its commit has become visible.
	$self->wait_sql($i, q{SELECT count(*) FROM pg_stat_activity
		WHERE backend_type = 'mgrepl applier ahead' AND wait_event_type IS DISTINCT FROM 'Extension'}, 0)
	  if $name eq 'applied_ahead';
	return $self->_ask($i, "SELECT value FROM mgrepl.status WHERE name = '$name'");
}

# All the given nodes have committed what any of them has; returns that seqno.
sub settle
{
	my ($self, @nodes) = @_;
	@nodes = $self->all unless @nodes;
	my $highest = 0;
	for (@nodes)
	{
		my $seqno = $self->status($_, 'committed_seqno');
		$highest = $seqno if $seqno > $highest;
	}
	for (@nodes)
	{
		my $there = $self->_ask($_,
			"SELECT mgrepl.wait_for_seqno($highest, " . 1000 * limit_s() . ")");
		croak "node $_ did not reach seqno $highest; it stands at "
		  . $self->status($_, 'committed_seqno') . ", state " . $self->status($_, 'node_state')
		  if $there ne 't';
	}
	return $highest;
}

# The given nodes have repeated all maintenance commands that have been committed.
sub wait_maintained
{
	my ($self, @nodes) = @_;
	$self->settle;
	$self->wait_sql($_, "SELECT value FROM mgrepl.status WHERE name = 'maintenance_queue'", 0)
	  for @nodes ? @nodes : $self->all;
	return;
}

# ---- content ----

# What two nodes of a test may differ in: lines of MgCompare that match.  A test
# that needs it says why.
sub may_differ
{
	my ($self, $lines) = @_;
	$self->{may_differ} = $lines;
	return;
}

# All that node $i holds, as lines: equal if its rows and definitions are.
sub content
{
	my ($self, $i) = @_;
	return join "\n", @{ MgCompare::lines($self, $i) };
}

# A test: the same rows and the same definitions on every (given) node.
sub same_content
{
	my ($self, $name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return $self->_same($name, sub { return MgCompare::lines($self, $_[0]) }, @nodes);
}

sub _same
{
	my ($self, $name, $lines_of, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	@nodes = $self->all unless @nodes;

	my (%lines, @differences);
	my $done = eval {
		my $end = time + limit_s();
		my ($before, $after) = $self->settle(@nodes);
		my $again = 0;
		while (1)
		{
			%lines = map { $_ => $lines_of->($_) } @nodes;
			@differences = MgCompare::differences($self->{may_differ}, %lines);

			# Nodes are read one after the other.  Meanwhile a transaction whose client has given up may still commit,
			# and blocks of numbers are taken ahead of need: only what differs at one position is a difference.  Twice,
			# for a commit can be seen a moment before the node counts it.
			last if !@differences;
			$again = ($after = $self->settle(@nodes)) == $before ? $again + 1 : 0;
			last if $again == 2;
			croak "the nodes do not come to rest, seqno $before to $after" if time > $end;
			$before = $after;
		}
		1;
	};
	if (!$done)
	{
		fail($name);
		diag($@);
		return 0;
	}
	my $n = grep { /^rows of / } @{ $lines{ $nodes[0] } };
	ok(!@differences, "$name (tables: $n)") or diag(join "\n", map { substr $_, 0, 1000 } splice @differences, 0, 40);
	return !@differences;
}

# In optimistic mode, node 2 has a change open, node 1 commits one that does not go with it; the query counts rows that break the rule.
sub one_gives_way
{
	my ($self, $name, $open, $other, $broken) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	local $ENV{PGOPTIONS} = $optimistic;
	my $s = $self->session(2);
	$s->run('BEGIN');
	ok($s->run($open)->{ok}, "$name: a change is open on node 2");
	ok($self->try(1, $other)->{ok}, "$name: node 1 commits another one");
	$self->settle;
	my $r = $s->run('COMMIT');
	ok(!$r->{ok} && ($r->{sqlstate} // '') eq '40001', "$name: the open one gets 40001") or diag("got: $r->{out} $r->{err}");
	$s->quit;
	$self->same_content("$name: all nodes are the same");
	is($self->sql($_, $broken), 0, "$name: node $_ has no row that breaks it") for $self->all;
	return;
}

# ---- the end of a test ----

# A node that does not end SYNCED or stopped, and in which state instead.
sub ends_as
{
	my ($self, %state) = @_;
	$self->{ends_as} = { %{ $self->{ends_as} // {} }, %state };
	return;
}

# Every test ends with this, called by done_testing():
# each node that runs and has joined the cluster is SYNCED, unless the test has
# said otherwise, its indexes hold its rows, and all that are have the same, for SQL as for
# pg_dump.
sub judge
{
	my ($self) = @_;
	my %members;

	return if !$self->{founded};
	for my $i ($self->all)
	{
		my $pid = $self->node($i)->{_pid};
		next unless $pid && kill 0, $pid;
		my $expected = $self->{ends_as}{$i} // 'SYNCED|OPEN';
		my $state = '';
		eval { wait_for('its state', sub {
				$state = eval { $self->status($i, 'node_state') } // '';
				return $state =~ /^(?:$expected)/ }) };
		like($state, qr/^(?:$expected)/, 'at the end: ' . $self->node($i)->name . ' is ' . ($expected =~ s/\|OPEN//r));
		next if $state ne 'SYNCED';

		# A repeated REINDEX would replace an index during the check.  Earlier releases lack the row.
		eval { wait_for('its maintenance', sub { !$self->status($i, 'maintenance_queue') }, 5) };
		push @{ $members{ $self->status($i, 'cluster_uuid') } }, $i;
		is(MgCompare::damage($self, $i), '', 'at the end: tables and indexes of ' . $self->node($i)->name . ' fit together');
	}
	my @differ = grep { !$self->{may_differ} || !/$self->{may_differ}/ } map { $self->definitions_that_differ($_) } $self->all;
	is(join("\n", @differ), '', 'at the end: no statement has made other definitions on another node');
	for my $nodes (grep { @$_ > 1 } values %members)
	{
		my $name = 'at the end: ' . join ', ', map { $self->node($_)->name } @$nodes;
		$self->_same("$name have the same", sub { return [ @{ MgCompare::lines($self, $_[0]) }, @{ MgCompare::dumps($self, $_[0]) } ] }, @$nodes);
	}
	return;
}

{
	my $done = \&Test::More::done_testing;
	no warnings 'redefine';
	*Test::More::done_testing = sub {
		$_->judge for @clusters;
		is(join("\n", MgLogs::unexpected($PostgreSQL::Test::Utils::tmp_check)),
			'', 'at the end: no unexpected warning, internal error or crash');
		goto &$done;
	};
}

# ---- logs ----

# What the node has told of statements whose result was another one here; {may_differ} says what a test has meant.
sub definitions_that_differ
{
	my ($self, $i) = @_;
	return map { $self->node($i)->name . ": $_" } slurp_file($self->node($i)->logfile) =~ /definitions differ from .* was run: (.*)/g;
}

# Waits until the log of node $i matches, from byte $offset on.  A process can write its line after
# the effect has become visible.
sub wait_log
{
	my ($self, $i, $pattern, $offset) = @_;
	return wait_for("$pattern in the log of node $i", sub { slurp_file($self->node($i)->logfile, $offset) =~ $pattern });
}

# The same as a test.
sub log_like
{
	my ($self, $i, $pattern, $name, $offset) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $error = eval { $self->wait_log($i, $pattern, $offset) } ? '' : $@;
	return is($error, '', $name);
}

# Marks the present end of every log: what comes later is judged by the next unexpected_log.
sub mark_logs
{
	my ($self) = @_;
	$self->{log_offsets}[ $_ - 1 ] = -s $self->node($_)->logfile // 0 for $self->all;
	return;
}

# What PostgreSQL itself may log on a machine that has other work: a worker of
# autovacuum that made way for somebody's lock, one that could not get its turn,
# a client that was logging in when the server stopped, a statistics file that is
# not there yet.
my $of_postgresql = qr/canceling autovacuum task|canceling authentication due to timeout|autovacuum worker took too long to start|worker took too long to start; canceled|using stale statistics/;

# Lines since mark_logs that say WARNING or worse, other than SQLSTATE 40001, what
# PostgreSQL itself may say, and what the test allows.
sub unexpected_log
{
	my ($self, $allowed) = @_;
	my @found;
	for my $i ($self->all)
	{
		open my $log, '<', $self->node($i)->logfile or next;
		seek $log, $self->{log_offsets}[ $i - 1 ], 0;
		while (my $line = <$log>)
		{
			next unless $line =~ /\] (\w{5}) .*?\b(WARNING|ERROR|FATAL|PANIC):  /
			  or $line =~ /TRAP:|terminated by signal|assertion/i;
			next if defined $1 && $1 eq '40001';
			next if $line =~ $of_postgresql;
			next if $line =~ /\] 57P01 $MgQuery::observer /;	# that session is open whenever a server stops
			next if defined $allowed && $line =~ $allowed;
			push @found, $self->node($i)->name . ": $line";
		}
		close $log;
	}
	return @found;
}

sub log_clean
{
	my ($self, $name, $allowed) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @found = $self->unexpected_log($allowed);
	ok(!@found, $name) or diag(splice(@found, 0, 20));
	return;
}

# ---- pgbench ----

# Starts pgbench against node $i; MgCluster::pgbench_finish($handle) waits and reads its report.
sub pgbench_start
{
	my ($self, $i, @args) = @_;
	my $node = $self->node($i);
	my %h = (node => $i, out => '', err => '');
	my @cmd = ('pgbench', '-h', $node->host, '-p', $node->port, '-n', '--failures-detailed', @args, $self->{database});
	note("node $i: @cmd");
	$h{run} = IPC::Run::start(\@cmd, '<', '/dev/null', '>', \$h{out}, '2>', \$h{err});
	return \%h;
}

# Ends a run that was started with -T, now, as its timer would: pgbench finishes
# what it is at and reports.
sub pgbench_stop
{
	my ($h) = @_;
	$h->{run}->signal('ALRM');
	return pgbench_finish($h);
}

sub pgbench_finish
{
	my ($h) = @_;
	$h->{run}->finish;
	$h->{rc} = $? >> 8;
	note("node $h->{node}: pgbench exit code $h->{rc}\n$h->{out}\n$h->{err}");
	my $o = $h->{out};
	($h->{done})          = $o =~ /number of transactions actually processed: (\d+)/;
	($h->{failed})        = $o =~ /number of failed transactions: (\d+)/;
	($h->{retried})       = $o =~ /number of transactions retried: (\d+)/;
	($h->{tps})           = $o =~ /^tps = ([\d.]+)/m;
	$h->{aborted}         = () = $h->{err} =~ /client \d+ (?:script \d+ )?aborted/g;
	$h->{$_} //= 0 for qw(done failed retried tps);
	return $h;
}

# ---------------------------------------------------------------------------

# A psql that stays open.  Every statement gives an outcome as MgCluster->try does.
package MgSession;

use strict;
use warnings;
use PostgreSQL::Test::Utils qw(pump_until);

sub new
{
	my ($class, $node, $database) = @_;
	my $psql = $node->background_psql($database, on_error_stop => 0, timeout => MgCluster::limit_s());
	my $self = bless { psql => $psql, n => 0 }, $class;
	$self->{pid} = $self->run("\\set VERBOSITY verbose\nSELECT pg_backend_pid()")->{out};
	return $self;
}

# The deadline is for one wait, however old the session is.
sub _set_deadline
{
	my ($self) = @_;
	my $timer = $self->{psql}{timeout};
	$timer->exception("a session has not answered in time: $self->{sql}");
	$timer->start(MgCluster::limit_s() * ($ENV{MGREPL_LONG} ? 4 : 1));
	return;
}

# Runs SQL and waits for its end.
sub run
{
	my ($self, $sql) = @_;
	$self->start($sql);
	return $self->finish;
}

# Sends SQL and does not wait.
sub start
{
	my ($self, $sql) = @_;
	my $p = $self->{psql};
	$p->{stdout} = $p->{stderr} = '';
	$self->{sql} = substr $sql, 0, 200;
	$self->_set_deadline;
	my $mark = 'mgsession ' . ++$self->{n};
	$p->{stdin} .= "$sql\n;\n\\echo '$mark'\n\\warn '$mark'\n";
	$p->{run}->pump_nb;
	return;
}

sub finished
{
	my ($self) = @_;
	my $p = $self->{psql};
	my $mark = qr/mgsession $self->{n}\n/;
	$p->{run}->pump_nb;
	return $p->{stdout} =~ $mark && $p->{stderr} =~ $mark;
}

sub finish
{
	my ($self) = @_;
	my $p = $self->{psql};
	my $mark = qr/mgsession $self->{n}\n/;
	$self->_set_deadline;
	pump_until($p->{run}, $p->{timeout}, \$p->{stdout}, $mark);
	pump_until($p->{run}, $p->{timeout}, \$p->{stderr}, $mark);
	(my $out = $p->{stdout}) =~ s/$mark//;
	(my $err = $p->{stderr}) =~ s/$mark//;
	$out =~ s/\n\z//;
	return MgCluster::_outcome($err !~ /(?:ERROR|FATAL|PANIC):/, $out, $err);
}

sub pid { my ($self) = @_; return $self->{pid}; }

# Returns when the server's process has ended, too: until then it has its locks, its temporary tables and its donation.
sub quit
{
	my ($self) = @_;
	$self->_set_deadline;
	$self->{psql}->quit;
	MgCluster::wait_for("the session with pid $self->{pid} to end", sub { !kill 0, $self->{pid} });
	return;
}

1;
