# MgMishaps - the commands and accidents that the generated test of operations applies to nodes.
#
# Each entry has:
#
#   cause     gets the MgOperator and a node's number; may return a function that removes the cause
#   raises    the conditions that it raises when it happens alone, on one node
#   needs     the property that its layout must have; see MgLayout.pm
#   serving   it can begin only on a node that serves
#   together  its cause is called once, with the numbers of all its nodes
#   nodes     it happens only to these voters
#   harms     "side" if it leaves the other databases alone, and "cluster" if it affects all nodes
#   destroys  the node's disk is no longer intact afterwards
#   alone     it involves several servers, or removes votes, so nothing overlaps with it
#   restarts  although it is alone, nodes can stop or lose power while it lasts
#   loses     it can lose the acknowledged rows of the "other" nodes, or of "any"; or it "must"
#   consents  once its cause is removed, the operator runs the risky steps that match this pattern
#
# A function that removes a cause undoes only what the cause did.  The rest is left to doctor.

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
use MgDisasters;
use MgLibpq;
use MgLogs;
use MgMemory;
use MgNetns ();
use MgPrivileges;
use MgProcesses;
use MgSeccomp qw(restricted);
use MgWitness;
use MgXids;
use PostgreSQL::Test::Utils;

my $key_file = 'pgsql_tmp.mgrepl_key';
my @patience = qw(--timeout=20 --drain-timeout=1);
my $left_kb = 24 * 1024;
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
	MgWitness::setup($op);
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

sub _set
{
	my ($op, @arguments) = @_;
	return $op->configure(@arguments);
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

# The node knows that it is damaged, and a page of zeros hides rows from it.  It is not rebuilt yet.
sub _leave_damaged
{
	my ($op, $i) = @_;
	my $path = $op->peek($i, q{SELECT pg_relation_filepath('documents')}) or return;
	my $undo = _set($op, $i, 'mgrepl.auto_rebuild', 'off');

	$op->while_stopped($i,
		sub { _patch($op->dir($i) . "/$path", sub { "\0" x $MgDamage::page_bytes }) });
	_spoil_page($op, $i);
	return $undo;
}

# Another program takes nearly all space.
sub _fill_disk
{
	my ($op, $i) = @_;
	my $filler = $op->disk($i) . '/filler';
	my ($free) = (run_command([ qw(df -k --output=avail), $op->disk($i) ]))[0] =~ /(\d+)/;

	MgLogs::expect(qr/No space left on device/);
	run_log([ 'fallocate', '-l', ($free - $left_kb) . 'KiB', $filler ]) if $free > $left_kb;
	return sub { unlink $filler };
}

# The provider and the appliers get no more memory, also after they restart.
sub _exhaust_memory
{
	my ($op, $i) = @_;
	my $pid = $op->postmaster($i) or return;
	my @rules = map { MgMemory::fail(pid => $pid, title => "mgrepl $_", lasting => 1) }
	  qw(provider applier);

	return sub { $_->lift for @rules };
}

# One allocation fails in the provider, and one in an applier.
sub _fail_allocation
{
	my ($op, $i) = @_;
	my $pid = $op->postmaster($i) or return;
	my @rules = map { MgMemory::fail(pid => $pid, title => "mgrepl $_", nth => 1 + int rand 50) }
	  qw(provider applier);

	return sub { $_->lift for @rules };
}

# As systemd's RemoveIPC does when the server's user logs out.  Only a restart helps.
sub _remove_shared_memory
{
	my ($op, $i) = @_;
	my @maps = map { eval { slurp_file("/proc/$_/maps") } // '' } $op->children($i, qr/^/);

	unlink map { m{ (/dev/shm/PostgreSQL[.]\d+)$}mg } @maps or return;
	MgLogs::expect(qr/could not remove shared memory segment/);
	return sub { $op->while_stopped($i, sub { }) };
}

# A forgotten snapshot holds back VACUUM until only $left XIDs remain.
sub _forget_snapshot
{
	my ($left) = @_;
	return sub {
		my ($op, $i) = @_;
		my $reset = _set($op, $i, 'autovacuum_naptime', '1s');
		my $session = $op->session($i);

		$session->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
		MgXids::leave($op, $i, $left);
		return sub { $session->quit; MgXids::wait_frozen($op, $i); $reset->() };
	};
}

sub _stop_arbitrator
{
	my ($op) = @_;

	$op->{judge}->kill9;
	return sub { $op->{judge}->start };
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
	my ($segment) = glob $op->log_dir($i) . '/*.seg' or return;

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
	return sub { unlink map { $op->dir($_) . "/$gate" } $op->members };
}

# Another node rebuilds an index that this one cannot.  The index is new, so no node skips it.
sub _fail_repeat
{
	my ($op, $i) = @_;
	my ($origin) = $op->others($i);
	my $gate = $op->dir($i) . '/index_fails';

	$op->in('side')->sql($origin, 'CREATE INDEX repeated ON words (gated(word))');
	$op->in('side')->wait_sql($i, q{SELECT to_regclass('repeated') IS NOT NULL});
	append_to_file($gate, '');
	$op->in('side')->sql($origin,
		'SET mgrepl.mode = transparent; REINDEX INDEX CONCURRENTLY repeated');
	return sub { unlink $gate; $op->in('side')->sql($origin, 'DROP INDEX repeated') };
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

	$op->halt($_) for $op->members;
	_move_data($op, $_) for $op->others($i);
	$op->boot($_) for $op->members;
	return;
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
		  for $op->members;
	};

	$set->(1);
	$op->sql($i, 'SELECT mgrepl.verify()');
	return sub { $set->(0); $op->choose($i, 'SELECT mgrepl.verify()') };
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

# A node waits for a log on a volume of its own, until the operator declares that log lost.
sub _lose_log
{
	my ($op, $i) = @_;
	my $needs_no_consent = sub { -d $op->log_dir($i) || $op->{kept_down}{$i} };

	remove_tree($op->log_dir($i));
	return if !$op->{log_volumes};
	push @{ $op->{afterwards} }, sub {
		MgCluster::wait_for("node $i to miss its log", sub {
			$op->boot($i);
			return $needs_no_consent->() || grep { $_ eq 'log_unusable' } $op->conditions($i);
		});
		$op->choose($i, 'SELECT mgrepl.accept_log_loss()') if !$needs_no_consent->();
	};
	return;
}

# The replacement needs a cluster that serves, so it follows the removal of all other causes.
sub _lose_disk
{
	my ($op, $i) = @_;

	$op->crash($i);
	$op->{kept_down}{$i}++;
	system('chmod', '-R', 'u+rwX', $op->dir($i));
	remove_tree($op->dir($i), $op->log_dir($i));
	push @{ $op->{afterwards} }, sub {
		my ($member) = $op->others($i);
		$op->recover;
		$op->wait_size($op->voters - 1, $member);
		$op->await_advice($member, 'add a node of the same name');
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
	return sub { $op->choose($i, 'SELECT mgrepl.reopen()') };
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
	my $k = $op->size > $op->{data_nodes} ? $op->size : $op->add_place;

	$create->($op->dir($k));
	$op->{options}{$k} = {
		port => $op->node($k)->port,
		unix_socket_directories => $op->node($k)->host,
		'mgrepl.listen_address' => $op->address($k),
		'mgrepl.http_port' => $op->http_port($k), %options };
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
	forced_bootstrap => {
		alone => 1, restarts => 1, loses => 'other', consents => qr/join|rebuild/,
		raises => ['other_branch'], cause => \&MgDisasters::force_bootstrap },
	old_site_returns => {
		alone => 1, restarts => 1, loses => 'other', consents => qr/join|rebuild/,
		raises => [qw(other_branch two_branches)], cause => \&MgDisasters::return_old_site },
	donation => {
		serving => 1, raises => ['donating'],
		cause => sub {
			_all_of(_set(@_, 'mgrepl.donor_rejects_queries', 'on'),
				_session(@_, q{SELECT mgrepl.donate('backup')}));
		} },

	# ---- processes ----
	stop => {
		raises => ['absent'],
		cause => sub { my ($op, $i) = @_; $op->halt($i); return $op->keep_down($i) } },
	crash => { cause => sub { my ($op, $i) = @_; $op->crash($i); return $op->keep_down($i) } },
	power_cut => { together => 1, cause => \&MgDisasters::cut_power },
	power_cut_in_memory =>
	  { alone => 1, loses => 'must', cause => \&MgDisasters::cut_power_without_durability },
	stopped_arbitrator => {
		needs => 'arbitrator', nodes => [3], raises => [qw(absent no_spare_vote)],
		cause => \&_stop_arbitrator },
	lost_majority => {
		alone => 1, raises => ['no_majority'],
		cause => sub { my ($op, $i) = @_; $op->crash($op->others($i)); return } },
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
	removed_memory => { serving => 1, cause => \&_remove_shared_memory },
	no_memory => { serving => 1, raises => ['out_of_memory'], cause => \&_exhaust_memory },
	failed_allocation => { cause => \&_fail_allocation },
	too_many_clients =>
	  { serving => 1, raises => ['connections_full'], cause => \&_fill_connections },
	old_snapshot => { alone => 1, raises => ['xid_age'], cause => _forget_snapshot(1_500_000_000) },
	exhausted_xids => { alone => 1, raises => ['xid_limit'], cause => _forget_snapshot(1_000_000) },
	failing_forks => {
		serving => 1, raises => [qw(out_of_processes logins_fail)],
		cause => sub { MgProcesses::fail_forks($_[0]->postmaster($_[1]) // return) } },
	login_flood => {
		serving => 1, raises => [qw(out_of_processes logins_fail)],
		cause => sub { MgProcesses::flood($_[0]->node($_[1])) } },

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
	failed_reindex => {
		serving => 1, harms => 'side', raises => ['unfit'],
		cause => sub { _upgrade_system(@_, 'index_fails') } },
	failed_repeat => { alone => 1, raises => ['maintenance_failed'], cause => \&_fail_repeat },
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
		cause => _at_start(sub { _chmod($_[0]->log_dir($_[1]), '0') }) },
	full_disk => { raises => ['disk_full'], cause => sub { _set(@_, 'mgrepl.disk_reserve', '1TB') } },
	filled_disk => { needs => 'small_disks', cause => \&_fill_disk },
	filled_disk_of_pair => {
		needs => 'arbitrator', nodes => [2], raises => [qw(stepped_aside single_copy)],
		cause => \&_fill_disk },
	protected_directory => { serving => 1, raises => ['apply_stalled'], cause => \&_protect_database },
	blocked_catch_up =>
	  { serving => 1, raises => ['joining'], cause => sub { _protect_database(@_, 1) } },
	late_mount => { raises => ['volume_unavailable'], cause => _until_restart(\&_unmount_volume) },
	late_log_volume => {
		needs => 'log_volumes', together => 1, harms => 'cluster', raises => ['log_unusable'],
		cause => \&MgDisasters::mount_logs_late },
	read_error => { serving => 1, raises => ['damaged'], cause => \&_spoil_page },
	bad_page => { serving => 1, destroys => 1, cause => sub { _spoil_page(@_); return } },
	lasting_damage =>
	  { serving => 1, destroys => 1, raises => ['damaged'], cause => \&_leave_damaged },
	local_change =>
	  { serving => 1, destroys => 1, raises => ['inconsistent'], cause => \&_change_locally },
	sole_copy_is_down => {
		alone => 1, consents => qr/rebuild/, raises => ['vote_waits'],
		cause => \&MgDisasters::crash_sole_copy },
	wrapped_oids => { alone => 1, cause => \&MgPrivileges::grant_across_wraparound },
	moved_data => { cause => _at_start(\&_move_data) },
	moved_majority =>
	  { alone => 1, raises => [qw(identity_lost voter_lost)], cause => \&_move_majority },
	lost_log => { destroys => 1, cause => _at_start(\&_lose_log) },
	lost_logs => {
		alone => 1, restarts => 1, loses => 'other', consents => qr/join|rebuild/,
		raises => ['resuming'], cause => \&MgDisasters::lose_logs },
	all_inconsistent => {
		alone => 1, loses => 'any', consents => qr/bootstrap|rebuild|join/, raises => ['inconsistent'],
		cause => \&MgDisasters::write_without_library },
	lost_key => { alone => 1, raises => ['key_unsaved'], cause => \&_block_key },
	three_versions => { alone => 1, raises => ['copies_differ'], cause => \&_change_everywhere },
	lost_disk => { destroys => 1, cause => \&_lose_disk },
	restored_majority => {
		alone => 1, loses => 'any', consents => qr/rebuild/, raises => ['keeps_transactions'],
		cause => \&MgDisasters::restore_others },

	# ---- further servers ----
	cloned_machine => { alone => 1, raises => ['duplicate'], cause => \&_copy_server },
	standby =>
	  { alone => 1, raises => ['starting'], cause => sub { _copy_server(@_, 'standby.signal') } },
	new_server => { alone => 1, raises => ['standalone'], cause => \&_new_server },
);

1;
