# MgDisasters - the causes of the mishaps that cut the power, or split the cluster's history.
#
# MgMishaps.pm lists them, and describes their arguments and results.

package MgDisasters;

use strict;
use warnings;

use File::Path qw(remove_tree);
use List::Util qw(all any shuffle);
use MgLoad;
use MgPower;
use MgWitness;
use PostgreSQL::Test::Utils;
use Test::More;

my $control_attempts = 5;
my $tables = 0;

# ---- power cuts ----

# A node that acknowledged too early would do so in this time.
sub _let_clients_write { return MgCluster::think_time(0.5); }

sub cut_power
{
	my ($op, @nodes) = @_;

	MgPower::cut($op, \&_let_clients_write, shuffle @nodes);
	my @start = map { $op->keep_down($_) } @nodes;
	return sub { $_->() for @start };
}

# The control: the same cut must lose a commit that did not wait for a flush.  The stall can catch a
# provider that saves its state after a new view.  Nothing commits then, so the cut is repeated.
sub cut_power_without_durability
{
	my ($op, $i) = @_;
	my @reset = map { $op->configure($_, 'mgrepl.durability', 'memory') } $op->members;
	my $has_committed;
	my $await_commit =
	  sub { $has_committed = eval { $op->{load}->wait_for_ack($i, MgLoad::now(), 2) } };

	for (1 .. $control_attempts)
	{
		$op->{load}->wait_for_ack($i, MgLoad::now());
		MgPower::cut($op, $await_commit, shuffle $op->members);
		last if $has_committed;
		$op->recover;
		MgCluster::think_time(3);
	}
	$_->() for @reset;
	return;
}

# The power of all nodes fails, and these start before the volume of their log is mounted.
sub mount_logs_late
{
	my ($op, @nodes) = @_;

	MgPower::cut($op, \&_let_clients_write, shuffle $op->members);
	$op->unmount_log($_) for @nodes;
	$op->boot($_) for $op->members;

	# The nodes exchange what they know, so that doctor has a plan.
	MgCluster::think_time(3);
	return sub {
		for my $i (@nodes)
		{
			rand() < 0.5 ? $op->mount_log($i) : $op->while_stopped($i, sub { $op->mount_log($i) });
		}
	};
}

# ---- new branches ----

# The other nodes lose their power, and the operator forces node $i.
sub _force
{
	my ($op, $i) = @_;

	MgPower::cut($op, \&_let_clients_write, $op->others($i));
	$op->wait_condition('no_majority');
	$op->sql($i, 'SELECT mgrepl.bootstrap(force => true)');
	$op->{load}->wait_for_ack($i, MgLoad::now());
	return;
}

# One former member returns, and is no majority.
sub force_bootstrap
{
	my ($op, $i) = @_;
	my ($first) = $op->others($i);

	_force($op, $i);
	$op->boot($first);
	return;
}

# All former members return before they can reach node $i, and resume their branch.
sub return_old_site
{
	my ($op, $i) = @_;
	my @old = $op->others($i);
	my $is_closed = sub { !any { MgWitness::commits($op, $_, 'postgres') } @old };

	_force($op, $i);
	my $reconnect = $op->suspend_server($i);
	$op->boot($_) for @old;
	$op->{load}->wait_for_ack($old[0], MgLoad::now());
	$reconnect->();
	ok(MgWitness::eventually(sub { MgWitness::commits($op, $i, 'postgres') && $is_closed->() }),
		'of two branches in contact, only the new one accepts writes');

	# Nodes that have forgotten the new branch would elect a leader during these attempts.
	$reconnect = $op->suspend_server($i);
	$op->crash(@old);
	$op->boot($_) for @old;
	ok((all { MgCluster::think_time(0.5); $is_closed->() } 1 .. 10),
		'the old branch stays closed after a restart out of contact');
	$reconnect->();
	return;
}

# All servers start without mgrepl, and each changes a role.
sub write_without_library
{
	my ($op) = @_;

	$op->halt($_) for $op->members;
	for my $i ($op->members)
	{
		local $op->{options}{$i}{shared_preload_libraries} = q{''};
		$op->boot($i);
		$op->sql($i, q{SET default_transaction_read_only = off; ALTER ROLE app PASSWORD 'app'});
		$op->halt($i);
	}
	$op->boot($_) for $op->members;
	return;
}

# All logs are lost while the other nodes are behind, and these cannot take a copy at first.
sub lose_logs
{
	my ($op, $i) = @_;
	my @reset = map { $op->configure($_, 'mgrepl.sst_method', 'none') } $op->others($i);

	$op->suspend($_, $op->children($_, qr/mgrepl applier/)) for $op->others($i);
	$op->sql($i, 'SET mgrepl.mode = optimistic; UPDATE cold SET n = n + 1 WHERE id = 1');
	$op->crash($op->others($i));
	$op->halt($i);
	remove_tree($op->log_dir($_)) for $op->members;
	$op->boot($_) for $op->members;
	MgCluster::wait_for("node $i to resume", sub {
		$op->peek($i, 'SELECT mgrepl.resume(accept_loss => true)');
		return $op->peek($i, 'SELECT 1 FROM mgrepl.stat_node WHERE is_primary');
	});
	$op->while_stopped($i, sub { });
	$op->wait_sql($i, 'SELECT is_primary FROM mgrepl.stat_node');
	ok(!MgWitness::commits($op, $i, 'postgres'), 'a restarted node still awaits the voters');
	return sub { $_->() for @reset };
}

# Node $i commits a change of a row that the others lack, and crashes before they try to apply it.
sub crash_sole_copy
{
	my ($op, $i) = @_;
	my @others = $op->others($i);

	$op->sql($_, 'SET mgrepl.replicate = off; DELETE FROM cold WHERE id = 999') for @others;
	my @continue = map { $op->suspend($_, $op->children($_, qr/mgrepl applier/)) } @others;
	$op->sql($i, "SET mgrepl.mode = optimistic; $MgCluster::unconfirmed;"
		  . 'UPDATE cold SET n = n + 1 WHERE id = 999');
	$op->crash($i);
	my $start = $op->keep_down($i);
	$_->() for @continue;
	return $start;
}

# The other nodes return to a snapshot of their disks, and continue without node $i.
sub restore_others
{
	my ($op, $i) = @_;
	my @others = $op->others($i);
	my %snapshot = map { $_ => PostgreSQL::Test::Utils::tempdir() }
	  map { ($op->dir($_), $op->volume($_)) } @others;
	my @rsync = qw(rsync -aI --inplace --delete --exclude=postmaster.pid);
	my @continue = map { $op->suspend_server($_) } @others;

	system_or_bail(@rsync, "$_/", $snapshot{$_}) for keys %snapshot;
	$_->() for @continue;
	$op->recover;
	$op->sql($i, 'CREATE TABLE only_here_' . ++$tables . ' ()');
	my $epoch = $op->status($i, 'epoch');
	$op->crash($i, @others);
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
	return;
}

1;
