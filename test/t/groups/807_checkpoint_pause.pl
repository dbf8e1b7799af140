# Global checkpoints stop commits only briefly beside frozen nodes, and survive failovers.

use strict;
use warnings;

use List::Util qw(max);
use MgGroups;
use MgLocks qw(must);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time);

# No node is suspected, so a frozen one stays a member.
my $rig = MgGroups->new(calm => 1, query_nodes => 3, groups => [ 3, 1 ],
	conf => 'mgrepl.global_checkpoint_interval = 200ms');
my ($q, $group) = ($rig->query, $rig->group('b'));
$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	CREATE TABLE cash (balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 2);
	INSERT INTO account SELECT generate_series(1, 20), 0});
my $in_a   = $rig->group('a')->sql(1, 'SELECT min(id) FROM account');
my $leader = $q->leader(1);
my ($writer, $third) = grep { $_ != $leader } $q->all;
my $session = $q->session($writer);
my $longest = 0;

# The limit is below all ordinary timeouts for groups, and leaves room for a busy machine.
must($session, q{SET lock_timeout = '3s'});

sub transfer
{
	my $began = time;
	must($session, "BEGIN; UPDATE account SET balance = balance + 1 WHERE id = $in_a;
		INSERT INTO cash VALUES (-1); END");
	$longest = max($longest, time - $began);
	return 1;
}

sub transfer_until
{
	my ($sql) = @_;
	$longest = 0;
	MgCluster::wait_for($sql, sub { transfer() && must($session, $sql) eq 't' });
	note sprintf 'the longest transfer took %.2f s', $longest;
	return 1;
}

sub has_checkpoint
{
	my $now = must($session, 'SELECT now()');
	return transfer_until("SELECT max(taken) > '$now' FROM mgrepl.global_checkpoints");
}
my $is_old = q{SELECT count(*) > 0 FROM mgrepl.conditions WHERE condition = 'checkpoint_old'};

ok(has_checkpoint(), 'the leader takes checkpoints');

# ---- a member freezes inside the barrier ----
$group->sql(1, q{
	SET mgrepl.replicate = off;
	ALTER FUNCTION mgrepl.mark RENAME TO real_mark;
	CREATE FUNCTION mgrepl.mark(text) RETURNS text LANGUAGE sql AS 'SELECT pg_sleep(600)::text'});
ok(transfer_until($is_old), 'commits go on while a group never completes its mark');
MgCluster::wait_for('the next attempt', sub {
	$group->sql(1, q{SELECT count(*) FROM pg_stat_activity
		WHERE wait_event = 'PgSleep' AND query_start > now() - interval '0.4 s'}) });
$group->pause(1);
ok(transfer_until('SELECT now() > ' . must($session, q{SELECT quote_literal(now() + '4 s')})),
	'... and when its member freezes during the mark');
$group->resume(1);
$group->sql(1, q{
	SET mgrepl.replicate = off;
	DROP FUNCTION mgrepl.mark;
	ALTER FUNCTION mgrepl.real_mark RENAME TO mark});
ok(has_checkpoint(), 'checkpoints resume');
$q->wait_sql($leader, $is_old, 'f');

# ---- a query node freezes ----
$q->pause($third);
ok(transfer_until('SELECT now() > ' . must($session, q{SELECT quote_literal(now() + '4 s')})),
	'commits go on beside a frozen query node');
$q->resume($third);

# ---- the leader leaves ----
$q->node($leader)->stop;
MgCluster::wait_for('a new leader', sub { $q->try($writer, 'INSERT INTO cash VALUES (0)')->{ok} });
ok(has_checkpoint(), 'the next leader takes over');

# ---- a group fails over ----
$rig->group('a')->node(1)->stop;
MgCluster::wait_for('the next member', sub { $session->run('TABLE account')->{ok} });
ok(has_checkpoint(), 'checkpoints go on after a failover in a group');
unlike(join('', map { slurp_file($q->node($_)->logfile) } $q->all), qr/may\ lack\ commits/x,
	'... which was never refused');
$session->quit;

done_testing();
