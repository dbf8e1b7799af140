# A node uses the volume of a tablespace only if it is its own and current, and continues without
# a state transfer when that volume is back.  Renaming a directory stands for mounting it.

use strict;
use warnings;

use File::Path qw(make_path rmtree);
use MgCluster;
use PostgreSQL::Test::Utils qw(system_or_bail);
use Test::More;

MgLogs::expect(qr/the volume of tablespace/, qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 3, conf => $MgCluster::transfer_conf
	  . "autovacuum = off\nrestart_after_crash = on\nmgrepl.auto_rebuild = on\n");
my $dir = PostgreSQL::Test::Utils::tempdir();
my $n3 = $c->node(3);
my $rows = 0;

sub move
{
	my ($from, $to) = @_;
	rename "$dir/$from", "$dir/$to" or BAIL_OUT("rename $from: $!");
	return;
}

sub unmount
{
	my ($i) = @_;
	move($i, "volume$i");
	mkdir "$dir/$i";
	return;
}

sub stamps { return glob "$dir/3/pg/PG_*/pgsql_tmp.mgrepl_stamp.*" }

sub insert { return $c->sql(1, 'INSERT INTO events VALUES (' . ++$rows . ')') }

sub reports
{
	my ($i, $pattern, $name) = @_;
	return ok($c->main->wait_sql($i, qq{SELECT count(*) FROM mgrepl.conditions
		WHERE is_self AND condition = 'volume_unavailable' AND detail ~ '$pattern'}, 1), $name);
}

sub recovers
{
	my ($i, $name) = @_;
	$c->main->wait_sql($i, q{SELECT count(*) FROM mgrepl.conditions
		WHERE is_self AND condition = 'volume_unavailable'}, 0);
	return ok($c->wait_sql($i, 'SELECT count(*) FROM events', $rows), $name);
}

sub wait_plan
{
	my ($i, $expected) = @_;
	return MgCluster::wait_for("doctor on n$i to report $expected", sub {
		MgCluster::tool('', 'doctor', '-d', $c->node($i)->connstr('postgres'))->{out} =~ $expected }, 30);
}

sub wait_stalled
{
	my ($i) = @_;
	return $c->main->wait_sql($i, q{SELECT value ~ 'waiting until writeset' FROM mgrepl.status
		WHERE name = 'node_state_reason'});
}

# Leaves the node with nothing to recover, and with a stamp that is later than all its writes.
sub restart
{
	$n3->stop;
	my ($before) = stamps();
	$c->start_node(3);
	$c->wait_synced(3);
	MgCluster::wait_for('a new stamp', sub { !-e $before });
	return;
}

for my $i ($c->all)
{
	make_path("$dir/$i/pg");
	$c->sql($i, "CREATE TABLESPACE fast LOCATION '$dir/$i/pg'");
}
$c->sql(1, 'CREATE TABLE events (id int PRIMARY KEY) TABLESPACE fast; CREATE TABLE other (i int)');
insert();
$c->settle;

# ---- two nodes start before their volumes are mounted ----
for my $i (2, 3)
{
	$c->node($i)->stop;
	unmount($i);
	$c->start_node($i);
	$c->wait_synced($i);
	reports($i, 'is missing', "n$i misses its volume");
}
my $backup = MgCluster::tool('', 'backup', '-d', $n3->connstr('postgres'), "--target=$dir/backup", '--', '--format=tar');
like("$backup->{exit}: $backup->{err}", qr/^5: .*volume of a tablespace/, 'a backup without the volume is refused');
system_or_bail('cp', '-a', "$dir/volume3", "$dir/old");
system_or_bail('cp', '-a', "$dir/volume2", "$dir/foreign");
ok($c->try(3, 'INSERT INTO other VALUES (1)')->{ok}, 'other tables work');
$c->unconfirmed(1, 'INSERT INTO events VALUES (' . ++$rows . ')');
$c->wait_log($_, qr/retrying until it succeeds/) for 2, 3;
move("volume$_", $_) for 2, 3;
recovers($_, "n$_ continues after the mount") for 2, 3;

# ---- wrong volumes ----
$n3->stop;
unmount(3);
move('old', 3);
$c->start_node(3);
$c->wait_synced(3);
reports(3, 'older or newer', 'an old snapshot is recognized');
like($c->try(3, 'TABLE events')->{message}, qr/could not open file/, 'and is not read');
like($c->try(3, 'DROP TABLESPACE fast')->{message}, qr/cannot drop/, 'or dropped');
move(3, 'old');
move('foreign', 3);
reports(3, 'another node', "so is another node's volume");
move(3, 'foreign');
move('volume3', 3);
recovers(3, 'the right one is accepted');

# ---- crash recovery ----
insert();
$c->settle;
$c->sql(3, 'SELECT pg_switch_wal()');
$n3->stop('immediate');
unmount(3);
system_or_bail('pg_ctl', '-W', '-D', $n3->data_dir, '-l', $n3->logfile, 'start');
$c->wait_log(3, qr/crash recovery is waiting/);
$n3->_update_pid(1);
move('volume3', 3);
recovers(3, 'crash recovery waits for the volume');

# ---- a swap under the running server, between two tests of the stamp ----
restart();
my $verifier =
  $c->sql(3, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl verifier'});
kill 'STOP', $verifier;
unmount(3);
move('old', 3);
kill 'CONT', $verifier;
reports(3, 'older or newer', 'a swap is noticed');
move(3, 'old');
move('volume3', 3);
recovers(3, 'and can be undone');

# ---- the stamp is removed ----
like($c->try(3, 'DROP TABLESPACE fast')->{message}, qr/not empty/, 'a DROP TABLESPACE fails');
MgCluster::wait_for('a stamp to remove', sub { grep { rmdir } stamps() });
MgCluster::wait_for('a new stamp', sub { scalar(() = stamps()) });
restart();
recovers(3, 'neither that nor a cleanup invalidates the volume');
ok(!$c->node($_)->log_contains(qr/snapshot: copying/), "n$_ has needed no copy") for 2, 3;

# Two more tablespaces, whose OIDs are exchanged on n3.  The suffix is that of an earlier copy.
for my $i ($c->all)
{
	$c->sql($i, q{DO $$ BEGIN
		WHILE pg_nextoid('pg_tablespace', 'oid', 'pg_tablespace_oid_index') < 60000 LOOP END LOOP;
		END $$});
	for my $name ($i == 3 ? qw(b a) : qw(a b))
	{
		mkdir "$dir/$name.mgrepl_$i";
		$c->sql($i, "CREATE TABLESPACE $name LOCATION '$dir/$name.mgrepl_$i'");
	}
}

# ---- the volume is lost ----
$n3->stop;
rmtree("$dir/3/pg");
$c->start_node(3);
$c->wait_synced(3);
insert();
wait_stalled(3);
like($c->main->try(3, 'SELECT mgrepl.rebuild()')->{message}, qr/does not exist on this node/,
	'a rebuild needs its path');
ok(!-e "$dir/3/pg", 'and does not create it');
mkdir "$dir/3/pg";
$c->main->sql(3, 'SELECT mgrepl.rebuild()');
recovers(3, 'when the operator does, the node gets all rows');
like($c->sql(3, q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'a'}),
	qr{/a\.mgrepl_}, 'an equal OID does not put a tablespace on the volume of another');

# ---- a node with a wrong volume cannot even catch up ----
$c->node(2)->stop;
unmount(2);
move('old', 2);
insert();
$c->start_node(2);
wait_stalled(2);
wait_plan(2, qr/^  run on n2: SELECT mgrepl\.rebuild\('gcomm:/m);
$c->main->sql(2, $c->main->sql(2, q{SELECT command FROM mgrepl.conditions
	WHERE is_self AND condition = 'volume_unavailable'}));
recovers(2, 'the command of the condition rebuilds it');
MgCluster::wait_for('the removal of old data',
	sub { !-e ($c->node(2)->data_dir . '/pgsql_tmp.mgrepl_old') });
ok(scalar(() = glob "$dir/2/pg/PG_*/*/*"), "and leaves the other node's files alone");

# ---- a member that stays JOINED is rebuilt, and keeps its vote ----
$c->main->sql(3, 'SELECT mgrepl.leave()');
$n3->stop;
rmtree([ glob "$dir/3/pg*/PG_*" ]);
insert();
$n3->append_conf('postgresql.auto.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address(1) . "'");
$c->start_node(3);
wait_stalled(3);
$c->main->wait_sql(3, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'JOINED');

# Without a donor it must keep its identity, which the next election may need.
$c->kill_node(1, 2);
$c->main->wait_sql(3, 'SELECT count(*) FROM mgrepl.check_donors()', 0);
is($c->main->status(3, 'node_state'), 'JOINED', 'a JOINED node stays so without the others');
like($c->main->try(3, 'SELECT mgrepl.rebuild()')->{err},
	qr/cannot rebuild this member: no other member can be a donor/, 'and refuses a rebuild');
$c->start_node(1);
ok($c->wait_synced(1), 'so it forms a majority with the first node that returns');
$c->start_node(2);
$c->wait_synced(2);
$c->main->wait_sql(3, 'SELECT count(*) FROM mgrepl.check_donors() WHERE error IS NULL', 2);

# With wrong files on the volume, the condition proposes the rebuild.
system_or_bail('cp', '-a', glob("$dir/2/pg/PG_*"), $_) for glob "$dir/3/pg.mgrepl_*";
wait_plan(3, qr/^  run on n3: SELECT mgrepl\.rebuild\(\)$/m);

$c->main->sql(3, 'SELECT mgrepl.rebuild()');
is($c->main->sql(1, 'SELECT count(*) FROM mgrepl.voters'), 3, 'a JOINED node keeps its vote in a rebuild');
recovers(3, 'and gets all rows');

$c->sql(1, 'DROP TABLE events');
$c->sql($_, 'DROP TABLESPACE fast') for $c->all;
ok(rmdir "$dir/1/pg", 'DROP TABLESPACE leaves nothing behind');
done_testing();
