# MgMishaps - the commands and accidents that the generated test of operations applies to nodes.
#
# Each entry has:
#
#   cause     gets the MgOperator and a node's number; may return a function that removes the cause
#   raises    the conditions that it raises when it happens alone, on one node
#   serving   it can begin only on a node that serves
#   destroys  the node's disk is no longer intact afterwards
#   alone     it involves several servers, or removes votes, so nothing overlaps with it
#   loses     it can lose acknowledged rows, because it discards what a majority of the disks has

package MgMishaps;

use strict;
use warnings;

use Carp;
use File::Basename qw(dirname);
use File::Path qw(remove_tree);
use IO::Socket::INET;
use List::Util qw(first);
use MgCrc qw(crc32c);
use MgDamage;
use MgHttp;
use MgLibpq;
use MgLogs;
use MgSeccomp qw(restricted);
use PostgreSQL::Test::Utils;

my $log_dir = 'pgsql_tmp.mgrepl';
my $key_file = 'pgsql_tmp.mgrepl_key';
my @patience = qw(--timeout=20 --drain-timeout=1);
my $tables = 0;
my $library;

# Creates the objects that the mishaps need, on the first node.  gated() looks for its files in
# the data directory.
sub setup
{
	my ($op) = @_;
	my ($libraries) = run_command([qw(pg_config --pkglibdir)]);

	$library = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/private.so';
	system_or_bail('cp', "$libraries/autoinc.so", $library);
	$op->sql(1, <<'SQL');
CREATE TABLE cold (id int PRIMARY KEY, n int) WITH (autovacuum_enabled = off);
INSERT INTO cold SELECT generate_series(1, 1000), 0;
VACUUM FREEZE cold;
CREATE DATABASE side TEMPLATE template0 ENCODING UTF8;
SQL
	$op->in('side')->sql(1,
		"CREATE FUNCTION private() RETURNS trigger LANGUAGE c AS '$library', 'autoinc'");
	return $op->in('side')->sql(1, <<'SQL');
CREATE FUNCTION gated(word text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('index_waits', true)).size >= 0 LOOP
		PERFORM pg_sleep(0.1);
	END LOOP;
	IF (pg_stat_file('index_fails', true)).size >= 0 THEN
		RAISE 'this index cannot be built';
	END IF;
	RETURN word;
END $$;
CREATE COLLATION own (provider = icu, locale = 'und');
CREATE TABLE words AS SELECT 'word' COLLATE own AS word;
CREATE INDEX ON words (gated(word));
SQL
}

# ---- building blocks ----

# A cause that changes something while the server is stopped.  Its removal needs no restart.
sub _at_start
{
	my ($change) = @_;
	return sub { my ($op, $i) = @_; return $op->while_stopped($i, sub { $change->($op, $i) }) };
}

# The same if the removal needs another restart.
sub _until_restart
{
	my ($change) = @_;
	return sub {
		my ($op, $i) = @_;
		my $undo = _at_start($change)->($op, $i) or return;
		return sub { $op->while_stopped($i, $undo) };
	};
}

sub _wrong_option
{
	my ($name, $value) = @_;
	return _until_restart(sub {
		my ($op, $i) = @_;
		$op->{options}{$i}{$name} = $value =~ s/%n/$i/r;
		return sub { delete $op->{options}{$i}{$name} };
	});
}

# Sets a parameter that the node has not set yet.  This edits the file, because the server may be down.
sub _set
{
	my ($op, $i, $name, $value) = @_;
	my $file = $op->dir($i) . '/postgresql.auto.conf';
	my $edit = sub {
		return if !-f $file;
		system_or_bail('sed', '-i', $_[0], $file);
		kill 'HUP', $op->postmaster($i) if $op->children($i, qr/checkpointer/);
	};

	$edit->("\$a $name = '$value'");
	return sub { $edit->("/^$name = /d") };
}

# The handle follows the file if a state transfer moves it.
sub _chmod
{
	my ($path, $mode) = @_;
	open my $file, '<', $path or return;    ## no critic (RequireBriefOpen)
	my $old = (stat $file)[2];

	chmod oct $mode, $file or croak "$path: $!";
	return sub { chmod $old, $file };
}

# Replaces the start of a file by what $change makes of its contents.
sub _patch
{
	my ($path, $change) = @_;
	open my $file, '+<:raw', $path or return;    ## no critic (RequireBriefOpen)
	my $old = slurp_file($path);
	my $new = $change->($old);

	syswrite $file, $new or croak "$path: $!";
	return sub { sysseek $file, 0, 0 and syswrite $file, $old, length $new };
}

sub _all_of
{
	my (@undo) = @_;
	return sub { $_->() for grep { defined } @undo };
}

# Opens a session, which lasts until the returned function is called.  False if it is refused.
sub _session
{
	my ($op, $i, $sql) = @_;
	my $connection = PQconnectdb($op->node($i)->connstr('postgres') . ' connect_timeout=5');

	return sub { PQfinish($connection) } if PQsendQuery($connection, $sql // '');
	PQfinish($connection);
	return;
}

# Another node runs a statement that is not pre-applied, and that waits on this one for a file.
sub _apply_long
{
	my ($op, $i) = @_;
	my $go = PostgreSQL::Test::Utils::tempdir() . '/go';
	my $port = $op->node($i)->port;
	my ($origin) = $op->others($i);

	$op->sql($origin, <<"SQL");
DROP TABLE IF EXISTS gated;
CREATE TABLE gated AS SELECT 1 AS id;
CREATE OR REPLACE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS \$\$
BEGIN
	WHILE current_setting('port') = '$port' AND pg_stat_file('$go', true) IS NULL
	LOOP PERFORM pg_sleep(0.05); END LOOP;
	RETURN 1;
END \$\$;
SQL
	return _all_of(sub { append_to_file($go, '') },
		_session($op, $origin, "$MgCluster::unconfirmed; CREATE INDEX ON gated (gate(id))"));
}

sub _suspend
{
	my ($title) = @_;
	return sub { my ($op, $i) = @_; return $op->suspend($i, $op->children($i, $title)) };
}

# Starts a command, and waits until it has taken the node out, has to wait, or has ended.
sub _begin
{
	my ($op, $i, $command) = @_;

	MgCluster::wait_for("$command->{text} to begin", sub {
		return $op->is_finished($command) || $command->{output} =~ /waiting/ ||
		  (($op->page($i) // {})->{health} // '') !~ /^(?:SYNCED|DONOR)/;
	});
	return;
}

sub _tool
{
	my (@arguments) = @_;
	return sub {
		my ($op, $i) = @_;
		return _begin($op, $i, $op->launch($i, 'mgreplctl', map { s/%n/$i/r } @arguments));
	};
}

sub _sql
{
	my (@statements) = @_;
	return sub {
		my ($op, $i) = @_;
		return _begin($op, $i, $op->launch_sql($i, q{SET statement_timeout = '20s'}, @statements));
	};
}

# ---- causes that take several steps ----

sub _fill_connections
{
	my ($op, $i) = @_;
	my @sessions;

	while (my $session = _session($op, $i))
	{
		push @sessions, $session;
	}
	return _all_of(@sessions);
}

sub _smart_shutdown
{
	my ($op, $i) = @_;
	my $session = _session($op, $i);

	kill 'TERM', $op->postmaster($i) // ();
	return _all_of($session, sub { $op->while_stopped($i, sub { }) });
}

# Returns a function that restores the page, as after a passing error of the storage.
sub _spoil_page
{
	my ($op, $i) = @_;
	my $path = $op->peek($i, q{SELECT pg_relation_filepath('cold')}) or return;
	my $undo = $op->while_stopped($i,
		sub { _patch($op->dir($i) . "/$path", sub { 'Z' x $MgDamage::page_bytes }) });

	$op->peek($i, 'SET mgrepl.dirty_reads = on; SELECT sum(n) FROM cold');
	return $undo;
}

sub _change_locally
{
	my ($op, $i) = @_;
	my $origin = first { $op->serves($_) } $op->others($i) or return;

	$op->peek($i, 'SET mgrepl.replicate = off; DELETE FROM cold WHERE id = 1000');
	$op->peek($origin, 'UPDATE cold SET n = n + 1 WHERE id = 1000');
	return;
}

# The node cannot create the file of a new table.  With $restarts, it meets that while it catches up.
sub _protect_database
{
	my ($op, $i, $restarts) = @_;
	my $oid = $op->peek($i, q{SELECT oid FROM pg_database WHERE datname = 'side'}) or return;
	my $origin = first { $op->serves($_) } $op->others($i) or return;
	my $protect = sub {
		my $undo = _chmod($op->dir($i) . "/base/$oid", '500');
		my $sql = "$MgCluster::unconfirmed; CREATE TABLE new_" . ++$tables . ' ()';
		$op->in('side')->peek($origin, $sql);
		return $undo;
	};

	return $restarts ? $op->while_stopped($i, $protect) : $protect->();
}

# Leaves the bare mount point above the tablespace.  Mounting hides what was written to it meanwhile.
sub _unmount_volume
{
	my ($op, $i) = @_;
	my ($path) = map { dirname($_) } $op->volume($i) or return;

	rename $path, "$path.unmounted" and mkdir $path, oct 700 or croak "$path: $!";
	return sub { remove_tree($path); rename "$path.unmounted", $path or croak "$path: $!" };
}

sub _later_format
{
	my ($op, $i) = @_;
	my ($segment) = glob $op->dir($i) . "/$log_dir/*.seg" or return;

	return _patch($segment, sub {
		my $header = substr($_[0], 0, 4) . pack('V', 99) . substr $_[0], 8, 52;
		return $header . pack 'V', crc32c($header);
	});
}

sub _occupy_port
{
	my ($op, $i) = @_;
	my $socket = IO::Socket::INET->new(LocalAddr => $op->address($i), Listen => 1, ReuseAddr => 1);

	return $socket && sub { $socket->close };
}

# Starts the server through another program.
sub _wrap
{
	my ($op, $i, @program) = @_;

	$op->{wrappers}{$i}{ $program[0] } = \@program;
	return sub { delete $op->{wrappers}{$i}{ $program[0] } };
}

# Every new process of the server reads this file, so it cannot restart without it either.
sub _break_logins
{
	my ($op, $i) = @_;
	my $map = $op->dir($i) . '/global/pg_filenode.map';

	rename $map, "$map.away" or return;
	return sub { rename "$map.away", $map };
}

# All nodes share the library, and the one that restarts notices first.
sub _remove_library
{
	rename $library, "$library.removed" or return;
	return sub { rename "$library.removed", $library };
}

# The collation has another version at the next start, and the file $gate affects its index.
sub _upgrade_system
{
	my ($op, $i, $gate) = @_;

	$op->in('side')->peek($i, q{SET mgrepl.replicate = off;
		UPDATE pg_collation SET collversion = 'old' WHERE collname = 'own'});
	$op->while_stopped($i, sub { append_to_file($op->dir($i) . "/$gate", '') });
	return sub { unlink map { $op->dir($_) . "/$gate" } 1 .. 3 };
}

sub _break_access_rules
{
	my ($op, $i) = @_;
	my $file = $op->dir($i) . '/pg_hba.conf';

	# PostgreSQL refuses to start if another mishap restarts the node meanwhile.
	MgLogs::expect(qr/FATAL:  could not load \S*pg_hba\.conf$/);
	append_to_file($file, "nonsense\n");
	$op->launch($i, qw(mgreplctl doctor));
	return sub { run_log([ 'sed', '-i', '/^nonsense$/d', $file ]); $op->boot($i) };
}

# The files get new inodes, as on a bigger disk.
sub _move_data
{
	my ($op, $i) = @_;
	my $dir = $op->dir($i);

	if (run_log([ qw(cp -a), $dir, "$dir.new" ]))
	{
		remove_tree($dir);
		rename "$dir.new", $dir or croak "$dir: $!";
	}
	remove_tree("$dir.new");
	return;
}

sub _move_majority
{
	my ($op, $i) = @_;

	$op->halt($_) for 1 .. 3;
	_move_data($op, $_) for $op->others($i);
	$op->boot($_) for 1 .. 3;
	return;
}

# All logs are lost while the other nodes are behind, and these cannot take a copy at first.
sub _resume_alone
{
	my ($op, $i) = @_;
	my @undo = map { _set($op, $_, 'mgrepl.sst_method', 'none') } $op->others($i);

	$op->suspend($_, $op->children($_, qr/mgrepl applier/)) for $op->others($i);
	$op->sql($i, 'SET mgrepl.mode = optimistic; UPDATE cold SET n = n + 1 WHERE id = 1');
	$op->crash($_) for $op->others($i);
	$op->halt($i);
	remove_tree($op->dir($_) . "/$log_dir") for 1 .. 3;
	$op->boot($_) for 1 .. 3;
	MgCluster::wait_for("node $i to resume", sub {
		$op->peek($i, 'SELECT mgrepl.resume(accept_loss => true)');
		return $op->peek($i, 'SELECT 1 FROM mgrepl.stat_node WHERE is_primary');
	});
	return _all_of(@undo);
}

# The running node cannot write its key file again.
sub _block_key
{
	my ($op, $i) = @_;
	my $file = $op->dir($i) . "/$key_file";

	mkdir "$file.new" and unlink $file or croak "$file: $!";
	return sub { rmdir "$file.new" };
}

# Each node gets another value, so that no majority says which is right.
sub _change_everywhere
{
	my ($op, $i) = @_;
	my $set = sub {
		my ($factor) = @_;
		$op->sql($_, "SET mgrepl.replicate = off; UPDATE cold SET n = $_ * $factor WHERE id = 999")
		  for 1 .. 3;
		$op->sql($i, 'SELECT mgrepl.verify()');
	};

	$set->(1);
	return sub { $set->(0) };
}

# The node gets a network of its own, which has only loopback, and looks for a member elsewhere.
sub _name_means_loopback
{
	my ($op, $i) = @_;
	my $hosts = PostgreSQL::Test::Utils::tempdir() . '/hosts';

	append_to_file($hosts, "127.0.0.1 localhost\n127.0.1.1 machine\n");
	$op->{options}{$i} = {
		'mgrepl.listen_address' => $op->address($i) =~ s/^[^:]*/machine/r,
		'mgrepl.cluster_address' => 'gcomm://192.0.2.1' };
	return _all_of(sub { delete $op->{options}{$i} },
		_wrap($op, $i, qw(unshare --user --map-current-user --keep-caps --net --mount sh -c),
			'ip link set lo up && mount --bind "$0" /etc/hosts && exec "$@"', $hosts));
}

# The replacement needs a cluster that serves, so it follows the removal of all other causes.
sub _lose_disk
{
	my ($op, $i) = @_;

	$op->crash($i);
	$op->{kept_down}{$i}++;
	system('chmod', '-R', 'u+rwX', $op->dir($i));
	remove_tree($op->dir($i));
	push @{ $op->{afterwards} }, sub {
		my ($member) = $op->others($i);
		$op->recover;
		$op->wait_size(2, $member);
		my ($token) = $op->must($member, 'invite', "n$i") =~ /(mgrepl\d:\S+)/;
		$op->join_by_token($i, $token);
		$op->{kept_down}{$i}--;
	};
	return;
}

sub _close_for_restore
{
	my ($op, $i) = @_;

	$op->sql($i, q{SELECT mgrepl.close_for_restore(value::uuid) FROM mgrepl.status
		WHERE name = 'cluster_uuid'});
	return sub { $op->sql($i, 'SELECT mgrepl.reopen()') };
}

sub _fail_transfer
{
	my ($op, $i) = @_;
	my $undo = _set($op, $i, 'mgrepl.sst_method', '/bin/false');

	$op->wait_sql($i, 'SHOW mgrepl.sst_method', '/bin/false');
	_sql('SELECT mgrepl.rebuild()')->($op, $i);
	return $undo;
}

# Starts a fourth server in the directory that $create fills.
sub _further_server
{
	my ($op, $create, %options) = @_;
	my $k = $op->size > 3 ? 4 : $op->add_place;

	$create->($op->dir($k));
	$op->{options}{$k} = {
		port => $op->node($k)->port,
		unix_socket_directories => $op->node($k)->host,
		'mgrepl.listen_address' => $op->address($k),
		'mgrepl.http_port' => MgHttp::port($k), %options };
	$op->boot($k);
	return sub { $op->crash($k); remove_tree($op->dir($k)) };
}

sub _copy_server
{
	my ($op, $i, @files) = @_;

	return _further_server($op, sub {
		my ($copy) = @_;
		$op->while_stopped($i, sub { system_or_bail(qw(cp -aL), $op->dir($i), $copy) });
		$op->recover;
		append_to_file("$copy/$_", '') for @files;
	}, allow_in_place_tablespaces => 'on');
}

sub _new_server
{
	my ($op) = @_;
	return _further_server($op, sub { system_or_bail(qw(initdb --no-sync), @_) },
		shared_preload_libraries => 'mgrepl');
}

# The other nodes return one by one, or they would be a majority.
sub _force_bootstrap
{
	my ($op, $i) = @_;
	my ($first, $second) = $op->others($i);

	$op->halt($_) for $first, $second;
	$op->wait_condition('no_majority');
	$op->sql($i, 'SELECT mgrepl.bootstrap(force => true)');
	$op->boot($first);

	# The second can be ahead of the new branch, and doctor then prints no command.
	return _all_of(sub { $op->recover }, $op->keep_down($second), sub {
		$op->wait_condition('other_branch');
		$op->launch_sql($second, q{SELECT mgrepl.join('gcomm://} . $op->address($i) . q{')});
	});
}

# The other nodes return to a snapshot of their disks, and continue without node $i.
sub _restore_others
{
	my ($op, $i) = @_;
	my @others = $op->others($i);
	my %snapshot =
	  map { $_ => PostgreSQL::Test::Utils::tempdir() } map { ($op->dir($_), $op->volume($_)) } @others;
	my @rsync = qw(rsync -aI --inplace --delete --exclude=postmaster.pid);
	my $continue = _all_of(map { $op->suspend_server($_) } @others);

	system_or_bail(@rsync, "$_/", $snapshot{$_}) for keys %snapshot;
	$continue->();
	$op->recover;
	$op->sql($i, 'CREATE TABLE new_' . ++$tables . ' ()');
	my $epoch = $op->status($i, 'epoch');
	$op->crash($_) for $i, @others;
	my $start = $op->keep_down($i);
	system_or_bail(@rsync, "$snapshot{$_}/", $_) for keys %snapshot;
	$op->recover;

	# The side with the later epoch continues.
	while ($op->status($others[0], 'epoch') <= $epoch + 1)
	{
		$op->while_stopped($op->leader($others[0]), sub { });
		$op->recover;
	}
	$start->();

	# Only the operator can accept the loss, so doctor prints no command for it.
	return sub { $op->launch_sql($i, 'SELECT mgrepl.rebuild()') };
}

our %all = (

	# ---- commands ----
	drain => { serving => 1, raises => ['drained'], cause => _tool(qw(drain --timeout=1)) },
	restart => { serving => 1, cause => _tool('restart', @patience, 'n%n') },
	rebuild => { serving => 1, cause => _tool('rebuild', @patience, 'n%n') },
	long_rebuild => {
		serving => 1,
		cause => sub {
			my ($op, $i) = @_;
			_tool('rebuild', @patience, 'n%n')->($op, $i);
			return $op->suspend_server($i);
		} },
	verify => { serving => 1, cause => _sql('SELECT mgrepl.verify()') },
	leave => { alone => 1, raises => ['not_joined'], cause => _sql('SELECT mgrepl.leave()') },
	abandoned_restore => { alone => 1, raises => ['closed'], cause => \&_close_for_restore },
	failed_transfer => { alone => 1, raises => ['transfer_failed'], cause => \&_fail_transfer },
	forced_bootstrap =>
	  { alone => 1, loses => 1, raises => [qw(other_branch two_branches)],
		cause => \&_force_bootstrap },
	donation => {
		serving => 1, raises => ['donating'],
		cause => sub {
			_all_of(_set(@_, 'mgrepl.donor_rejects_queries', 'on'),
				_session(@_, q{SELECT mgrepl.donate('backup')}));
		} },

	# ---- processes ----
	stop => {
		raises => [qw(absent no_spare_vote)],
		cause => sub { my ($op, $i) = @_; $op->halt($i); return $op->keep_down($i) } },
	crash => { cause => sub { my ($op, $i) = @_; $op->crash($i); return $op->keep_down($i) } },
	lost_majority => {
		alone => 1, raises => ['no_majority'],
		cause => sub { my ($op, $i) = @_; $op->crash($_) for $op->others($i); return } },
	smart_shutdown => { serving => 1, raises => ['stopping'], cause => \&_smart_shutdown },
	paused_machine => { raises => ['silent'], cause => sub { $_[0]->suspend_server($_[1]) } },
	paused_postmaster => {
		raises => ['postmaster_silent'],
		cause => sub { my ($op, $i) = @_; return $op->suspend($i, $op->postmaster($i) // ()) } },
	failing_logins => { alone => 1, raises => ['logins_fail'], cause => \&_break_logins },
	paused_provider => { raises => ['provider_stalled'], cause => _suspend(qr/mgrepl provider/) },
	paused_appliers =>
	  { raises => [qw(commits_blocked lagging)], cause => _suspend(qr/mgrepl applier/) },
	long_apply => { alone => 1, raises => ['long_apply'], cause => \&_apply_long },
	too_many_clients =>
	  { serving => 1, raises => ['connections_full'], cause => \&_fill_connections },

	# ---- configuration ----
	read_only => {
		raises => ['read_only'], cause => sub { _set(@_, 'default_transaction_read_only', 'on') } },
	wrong_database =>
	  { raises => ['main_database'], cause => _wrong_option('mgrepl.database', 'typo') },
	wrong_cluster_name =>
	  { raises => ['setting_changed'], cause => _wrong_option('mgrepl.cluster_name', 'typo%n') },
	wrong_node_name =>
	  { raises => ['key_unlisted'], cause => _wrong_option('mgrepl.node_name', 'typo%n') },
	hardened_unit => {
		raises => ['system_calls'],
		cause => _until_restart(sub { _wrap(@_, restricted('timerfd_create=EPERM')) }) },
	other_build => {
		raises => ['self_test'],
		cause => _until_restart(sub { _wrap(@_, 'env', 'MGREPL_TEST_WITHOUT_PATCH=heap_callbacks') }) },
	removed_package => { raises => ['missing_files'], cause => _at_start(\&_remove_library) },
	system_upgrade =>
	  { serving => 1, raises => ['reindexing'], cause => sub { _upgrade_system(@_, 'index_waits') } },
	failed_reindex =>
	  { serving => 1, raises => ['unfit'], cause => sub { _upgrade_system(@_, 'index_fails') } },
	bad_access_rule => { serving => 1, raises => ['restart_unsafe'], cause => \&_break_access_rules },
	archive_without_command => {
		alone => 1, raises => [qw(backup_needed archive_stalled)],
		cause => _wrong_option('archive_mode', 'on') },
	downgrade => { raises => ['later_format'], cause => _until_restart(\&_later_format) },
	loopback_name =>
	  { alone => 1, raises => ['listens_on_loopback'], cause => _until_restart(\&_name_means_loopback) },
	port_in_use => { raises => ['cannot_listen'], cause => _at_start(\&_occupy_port) },

	# ---- storage ----
	unreadable_key => {
		raises => ['keys_unreadable'],
		cause => _at_start(sub { _chmod($_[0]->dir($_[1]) . "/$key_file", '0') }) },
	unreadable_log => {
		raises => ['log_unusable'],
		cause => _at_start(sub { _chmod($_[0]->dir($_[1]) . "/$log_dir", '0') }) },
	full_disk => { raises => ['disk_full'], cause => sub { _set(@_, 'mgrepl.disk_reserve', '1TB') } },
	protected_directory => { serving => 1, raises => ['apply_stalled'], cause => \&_protect_database },
	blocked_catch_up =>
	  { serving => 1, raises => ['joining'], cause => sub { _protect_database(@_, 1) } },
	late_mount => { raises => ['volume_unavailable'], cause => _until_restart(\&_unmount_volume) },
	read_error => { serving => 1, raises => ['damaged'], cause => \&_spoil_page },
	bad_page => { serving => 1, destroys => 1, cause => sub { _spoil_page(@_); return } },
	local_change =>
	  { serving => 1, destroys => 1, raises => ['inconsistent'], cause => \&_change_locally },
	moved_data => { cause => _at_start(\&_move_data) },
	moved_majority =>
	  { alone => 1, raises => [qw(identity_lost voter_lost)], cause => \&_move_majority },
	lost_log => {
		destroys => 1, cause => _at_start(sub { remove_tree($_[0]->dir($_[1]) . "/$log_dir"); return }) },
	lost_logs => { alone => 1, loses => 1, raises => ['resuming'], cause => \&_resume_alone },
	lost_key => { alone => 1, raises => ['key_unsaved'], cause => \&_block_key },
	three_versions => { alone => 1, raises => ['copies_differ'], cause => \&_change_everywhere },
	lost_disk => { destroys => 1, cause => \&_lose_disk },
	restored_majority =>
	  { alone => 1, loses => 1, raises => ['keeps_transactions'], cause => \&_restore_others },

	# ---- further servers ----
	cloned_machine => { alone => 1, raises => ['duplicate'], cause => \&_copy_server },
	standby =>
	  { alone => 1, raises => ['starting'], cause => sub { _copy_server(@_, 'standby.signal') } },
	new_server => { alone => 1, raises => ['standalone'], cause => \&_new_server },
);

1;
