# Sessions wait neither for a member that is known to be silent, nor for a group that is down.
# Without the prober, they still find a member.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => [3], calm => 1);
my ($q, $ga) = $rig->clusters;
my @ports    = map { $ga->node($_)->port } $ga->all;
my $ask_port = q{SELECT r[1] FROM mgrepl.group_query('a', 'SHOW port', false) r};
my $states   = q{SELECT string_agg(state, ', ' ORDER BY member) FROM mgrepl.stat_group_members};

sub in_new_session
{
	my ($sql) = @_;
	my $session = $q->session(1);
	my $r       = $session->run($sql);
	$session->quit;
	return $r;
}

sub wait_member
{
	my ($port) = @_;
	return MgCluster::wait_for("a new session to use port $port",
		sub { (in_new_session($ask_port)->{out} // '') eq $port });
}

# A session that waits for a silent member, or for a failover, always runs into this timeout.
# A busy machine can cause that too, so the statement is repeated in new sessions.
sub without_waiting
{
	my $r;
	MgCluster::wait_for('a statement that does not wait', sub {
		$r = in_new_session("SET statement_timeout = 900; $ask_port");
		return ($r->{sqlstate} // '') ne '57014';
	});
	return $r;
}

$q->wait_sql(1, $states, 'usable, usable, usable');
my $old = $q->session(1);
is($old->run($ask_port)->{out}, $ports[0], 'a session uses the first member');

# ---- a silent member, while the periodic jobs are stuck ----

$q->pause_workers(1, 'mgrepl groups');
$ga->pause_postmaster(1);
ok($q->wait_sql(1, $states, 'silent, usable, usable'), 'the prober does not depend on the jobs');
$q->resume(1);
is(without_waiting()->{out}, $ports[1], 'new sessions skip a silent member');
is($old->run($ask_port)->{out}, $ports[1], 'an idle session leaves it');
$old->quit;

# ---- a stale table ----

$q->pause_workers(1, 'mgrepl groups prober');
$ga->resume(1);
ok(wait_member($ports[0]), 'sessions ignore results that the prober does not renew');
$ga->pause_postmaster(1);
my $hasty = $q->session(1);
$hasty->run('SET statement_timeout = 900');
is($hasty->run($ask_port)->{sqlstate}, '57014', 'without the table, a silent member takes time');
$hasty->run('RESET statement_timeout');
$ga->resume(1);
is($hasty->run($ask_port)->{out}, $ports[1], '... but a canceled session goes on to the next one');
$hasty->quit;
$q->resume(1);

# ---- a group that is down ----

$ga->pause_postmaster($_) for $ga->all;
$q->wait_sql(1, $states, 'silent, silent, silent');
is(without_waiting()->{sqlstate}, '08001', 'sessions fail at once for a silent group');
$ga->resume($_) for $ga->all;
ok(wait_member($ports[0]), '... and use it when it is back');

$ga->node($_)->stop for reverse $ga->all;
is(without_waiting()->{sqlstate}, '08001', 'sessions fail at once for a stopped group');
$ga->start_node($_) for $ga->all;
$ga->wait_synced($_) for $ga->all;
ok(in_new_session($ask_port)->{ok}, '... and the first one after its start succeeds');

done_testing();
