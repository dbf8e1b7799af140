# Under a seccomp filter, as a hardened systemd unit installs it, a node works or names the system
# call that it lacks.  No process of the server crashes.

use strict;
use warnings;

use MgCluster;
use MgSeccomp qw(restricted);
use PostgreSQL::Test::Utils;
use Test::More;

my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);

plan skip_all => 'seccomp filters are not available' if !MgSeccomp::is_available();

my $c = MgCluster->new(
	nodes => 2,
	quorum => 'members',
	conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id serial PRIMARY KEY)');
my $node = $c->node(2);
my $log_start;

sub new_log { return slurp_file($node->logfile, $log_start); }

sub restart_under
{
	my ($settings, @calls) = @_;
	$node->stop;
	$node->append_conf('postgresql.conf', $settings);
	$log_start = -s $node->logfile;
	system_or_bail(restricted(@calls), 'pg_ctl', '-D', $node->data_dir, '-l', $node->logfile,
		'start');
	$node->_update_pid(1);    ## no critic (ProtectPrivateSubs)
	return;
}

sub stays_out
{
	my ($reason, $name) = @_;
	MgCluster::wait_for($name, sub { new_log() =~ /$reason|terminated\ by\ signal/x });
	like($c->main->sql(2, 'SELECT string_agg(value, chr(10)) FROM mgrepl.status'), $reason, $name);
	unlike(new_log(), qr/terminated\ by\ signal/x, '... and no process crashes');
	return;
}

sub works
{
	my ($name) = @_;
	$c->wait_synced(2);
	ok($c->try(2, 'INSERT INTO t DEFAULT VALUES')->{ok}, $name);
	unlike(new_log(), qr/terminated\ by\ signal/x, '... and no process crashes');
	return;
}

my $zeromq = "mgrepl.transport = 'zeromq'";
my $plain = "mgrepl.transport = 'plain'";
my $calls = qr/SystemCallFilter=.*calls:/x;

# ---- required calls ----
restart_under($zeromq, 'netlink');
stays_out(qr/AF_NETLINK.*RestrictAddressFamilies=/x, 'a node without netlink sockets reports that');
for my $rule (qw(sched_setscheduler sched_setscheduler=EPERM))
{
	restart_under($zeromq, $rule);
	stays_out(qr/$calls\ sched_setscheduler/x, "ZeroMQ is not started under $rule");
}
restart_under($plain, qw(eventfd2=EPERM flock timerfd_create setpriority));
stays_out(qr/$calls\ eventfd2\ flock\ timerfd_create$/mx, 'all required calls are named');

# ---- calls that a node can do without ----
my $address = $c->address(2);
my ($port) = $address =~ /(\d+)$/x;
restart_under("$zeromq\nmgrepl.listen_address = '*:$port'\nmgrepl.node_address = '$address'",
	'netlink');
works('a node that listens on all addresses needs no netlink socket');

my @optional = grep { MgSeccomp::has_call($_) } qw(setpriority timer_create close_range);
restart_under("$plain\nmgrepl.listen_address = '$address'",
	qw(netlink sched_setscheduler), @optional);
works('the plain transport needs neither call, and optional calls are skipped');

$c->main->command(2, 'SELECT mgrepl.leave()');
$c->wait_size(1, 1);
$c->main->command(2, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
MgCluster::wait_for('the restart',
	sub { new_log() =~ /the\ new\ data\ is\ in\ place,\ restarting|signal\ 31|code\ 159/x });
works('a state transfer and its restart work without them, too');

# ---- the arbitrator ----
for my $case ([ netlink => qr/AF_NETLINK/x ], [ sched_setscheduler => $calls ])
{
	my (undef, $error) = run_command(
		[
			restricted($case->[0]), 'mgrepl-arbitrator', "--data-dir=$tmp/arbitrator",
			'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(),
			'--cluster-address=gcomm://' . $c->address(1)
		]);
	like($error, $case->[1], "an arbitrator without $case->[0] exits with the reason");
}

$c->same_content('both nodes have the same rows');

done_testing();
