# A running server that has nothing in common with the cluster is told to join:
# its data is replaced by a member's, under load, and it comes back with the
# same process id.

use strict;
use warnings;

use File::Path qw(make_path remove_tree);
use MgCluster;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/);

my $dir = PostgreSQL::Test::Utils::tempdir();
make_path("$dir/ts");
my $c = MgCluster->new(nodes => 2, conf => "$MgCluster::transfer_conf\nmgrepl.gcache_size = '64MB'\n", setup => qq{
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, v text);
INSERT INTO t SELECT g, 0, repeat('x', 200) FROM generate_series(1, 30000) g;
});
my $script = "$PostgreSQL::Test::Utils::tmp_check/load.sql";
PostgreSQL::Test::Utils::append_to_file($script,
	"\\set id random(1, 5000)\nUPDATE t SET n = n + 1 WHERE id = :id;\n");

sub pid_of
{
	my ($i) = @_;
	return ($c->processes($i))[0];
}

# ---- a tablespace, a replication slot and a standby signal's kin on the donor ----
# Both members have it at places of their own: the statement is not replicated.
$c->sql(1, "CREATE TABLESPACE space LOCATION '$dir/ts'");
make_path("$dir/ts2");
$c->sql(2, "CREATE TABLESPACE space LOCATION '$dir/ts2'");
$c->sql(1, 'CREATE TABLE in_space (id int PRIMARY KEY, v text) TABLESPACE space');
$c->sql(1, q{INSERT INTO in_space SELECT g, repeat('y', 100) FROM generate_series(1, 10000) g});
$c->sql(1, q{SELECT pg_create_physical_replication_slot('of_the_donor', true)});
$c->sql(1, q{SET log_min_messages = error; CREATE SUBSCRIPTION of_the_donor CONNECTION 'host=/nowhere' PUBLICATION p WITH (connect = false)});
$c->sql(1, q{BEGIN; INSERT INTO t VALUES (-1); PREPARE TRANSACTION 'before the copy'});

# Its archive takes no name twice, and has WAL from before that is ahead of the members'.  What it would recover to is another matter.
my $archive = "$dir/archive";
make_path($archive);
my $new = $c->add_lone(conf => qq{
work_mem = '7MB'
mgrepl.sst_donor = 'n1'
archive_mode = on
archive_command = 'test ! -f "$archive/%f" && cp "%p" "$archive/%f"'
restore_command = 'cp "$archive/%f" "%p"'
recovery_target_time = '2020-01-01 00:00:00+00'
recovery_end_command = 'touch "$archive/recovered"'
});
my $ahead = $c->sql(1, q{SELECT pg_current_wal_lsn() + 100 * 1024 * 1024});
$c->sql($new, q{SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()}) while $c->sql($new, "SELECT pg_current_wal_lsn() < '$ahead'") eq 't';
$c->node($new)->backup('before');
my $identifier = $c->sql($new, 'SELECT system_identifier FROM pg_control_system()');

# The name under which the node archives now; nothing is in its way.
sub archives
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $segment = $c->sql($new, q{SELECT pg_walfile_name(pg_current_wal_insert_lsn()) FROM pg_logical_emit_message(false, '', '')});
	$c->sql($new, 'SELECT pg_switch_wal()');
	$c->wait_sql($new, "SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver", 't');
	is($c->sql($new, 'SELECT failed_count FROM pg_stat_archiver'), 0, "$name: its archive goes on");
	is($c->sql($new, 'SELECT system_identifier FROM pg_control_system()'), $identifier, '... with the same system identifier');
	return hex substr $segment, 0, 8;
}

# The table makes the joiner keep its old data.
$c->main->sql($new, "CREATE TABLE mine (id int); INSERT INTO mine VALUES (1); ALTER SYSTEM SET maintenance_work_mem = '77MB'");
PostgreSQL::Test::Utils::append_to_file($c->node($new)->data_dir . '/pg_hba.conf', "# the joiner's\n");
PostgreSQL::Test::Utils::append_to_file($c->node($new)->data_dir . '/my_own_file', "mine\n");
my $pid = pid_of($new);
my $gcache = $c->node($new)->data_dir . '/pgsql_tmp.mgrepl';

my @load = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 2, '--max-tries', 100000) } 1, 2;
my $r = $c->main->try($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')");
ok($r->{ok}, 'told to join, the server copies') or diag($r->{err});
my $refused = eval { $c->main->try($new, 'INSERT INTO mine VALUES (2)') };
ok(!$refused || $refused->{err} =~ /57P03: .*(?:joining|starting up|shutting down|not yet accepting connections)|57P01: |server closed the connection|could not connect|connection to server .* failed/,
	'a write meanwhile would be lost: it is refused, or the server restarts already') or diag($refused->{err});
$c->main->wait_synced($new);
like($r->{err}, qr/NOTICE:.*data is being replaced.*HINT:.*restarts automatically/s, 'join() says what will happen');
is(pid_of($new), $pid, 'the server came back with the same process id');
is($c->sql($new, 'SHOW work_mem'), '7MB', 'postgresql.conf is the joiner\'s');
is($c->sql($new, 'SHOW maintenance_work_mem'), '77MB', 'postgresql.auto.conf is the joiner\'s');
like(PostgreSQL::Test::Utils::slurp_file($c->node($new)->data_dir . '/pg_hba.conf'), qr/the joiner's/, 'pg_hba.conf is the joiner\'s');
ok(-e $c->node($new)->data_dir . '/my_own_file', 'a file of somebody else\'s stays where it was');
is($c->sql($new, 'SELECT count(*) FROM pg_replication_slots'), 0, 'the donor\'s replication slot is not inherited');
is($c->sql($_, q{SELECT count(subslotname) FROM pg_subscription}), $_ == 1 ? 1 : 0, "the donor's subscription has its slot on the donor alone: node $_") for 1, $new;
$c->sql($_, q{ALTER SUBSCRIPTION of_the_donor SET (slot_name = NONE); DROP SUBSCRIPTION of_the_donor}) for 1, $new;
is($c->sql($new, 'SELECT pg_is_in_recovery()'), 'f', 'the server is no standby');
is($c->sql($new, 'SELECT gid FROM pg_prepared_xacts'), 'before the copy', 'what was prepared is so there, too');
$c->sql($new, q{COMMIT PREPARED 'before the copy'});
isnt($c->sql($new, q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'}), "$dir/ts",
	'the tablespace has a place of its own where the donor\'s is taken');
is($c->sql($new, 'SELECT count(*) FROM in_space'), 10000, 'the table there is there');
for (@load)
{
	MgCluster::pgbench_stop($_);
	is($_->{rc}, 0, "clients of node $_->{node} see no error") or diag($_->{err});
}
$c->wait_size(3);
$c->same_content('a snapshot under load');
my @timelines = archives('a copy');
ok(!-e "$archive/recovered", 'what the settings say of a recovery has no effect on that of a copy');
ok(!-e $c->node($new)->data_dir . '/recovery.signal', 'no signal of it is left');
{
	my $node = PostgreSQL::Test::Cluster->new('before');
	$node->init_from_backup($c->node($new), 'before');
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\nhot_standby = off\narchive_mode = off\nrecovery_target_time = ''\nrecovery_end_command = ''\n");
	$node->set_recovery_mode;
	$node->start;
	$node->poll_query_until('postgres', 'SELECT NOT pg_is_in_recovery()') or die 'no recovery';
	is($node->safe_psql('main', 'SELECT count(*) FROM mine'), 1, 'an earlier backup and the same archive give all that was there before the copy');
	$node->stop;
}
ok($c->try($new, 'UPDATE t SET n = n + 1 WHERE id = 1')->{ok}, 'the new node takes writes');
MgCluster::wait_for('the old data to be removed', sub { !-e $c->node($new)->data_dir . '/pgsql_tmp.mgrepl_old' });
my @unrelated = glob($c->node($new)->data_dir . '/pgsql_tmp.mgrepl_kept.*');
is(scalar @unrelated, 1, 'the old data is kept, because it has a table that the cluster lacks');
remove_tree(@unrelated);
ok(!-e $c->node($new)->data_dir . '/pgsql_tmp.mgrepl_journal', 'no journal is left');
ok(!-e $c->node($new)->data_dir . '/pgsql_tmp.mgrepl_staging', 'no copy is left');
is($c->status(1, 'node_state'), 'SYNCED', 'the donor is SYNCED again');

# ---- restarts are ordinary ----
$c->node($new)->restart;
$c->wait_synced($new);
$c->same_content('after a restart');

# ---- rebuilt, by rsync, with the old data kept ----
$c->sql($new, q{SET mgrepl.replicate = off; DELETE FROM t WHERE id = 4711});
$c->sql(1, 'UPDATE t SET n = -1 WHERE id = 4711');
$c->wait_sql($new, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
like($c->status($new, 'node_state_reason'), qr/public\.t.*4711|4711.*\bt\b/s, 'an inconsistent node names table and row');
is($c->sql($new, q{SET ROLE pg_database_owner; SELECT value FROM mgrepl.status WHERE name = 'node_state_reason'}), '<insufficient privilege>',
	'but not to everybody');
$c->refuses($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')", '55000', qr/differs/, 'it does not join');
$c->sql($new, q{ALTER SYSTEM SET mgrepl.sst_keep_old = on});
$c->alter_system($new, 'mgrepl.sst_method' => 'rsync');
$pid = pid_of($new);
$c->sql($new, 'SELECT mgrepl.rebuild()');
$c->wait_synced($new);
is(pid_of($new), $pid, 'rebuild: the same process id');
$c->same_content('an inconsistent node, rebuilt');
push @timelines, archives('a copy by rsync');
$c->log_like($new, qr/snapshot: copied from .*bytes=[1-9]\d{6,}/, 'by rsync');
is($c->sql(1, q{SELECT count(*) FROM pg_replication_slots WHERE temporary}), 0, 'no slot is left at the donor');
my @kept = glob($c->node($new)->data_dir . '/pgsql_tmp.mgrepl_kept.*');
is(scalar @kept, 1, 'the old data was kept');
ok(-e "$kept[0]/global/pg_control", 'all of it');
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.advice WHERE finding ~ 'is still there: pgsql_tmp\.mgrepl_kept\.\w+$'}, 1);
pass('the advice of every node says so');

sub log_first
{
	return $c->status($_[0], 'log_first');
}

# ---- away for longer than any log reaches: it takes a snapshot by itself, in the same process ----
$c->sql($new, 'ALTER SYSTEM RESET mgrepl.sst_keep_old');
$c->sql($new, 'ALTER SYSTEM RESET mgrepl.sst_method');
$c->sql($new, 'SET mgrepl.replicate = off; CREATE DATABASE only_here TEMPLATE template0');
$c->in('only_here')->sql($new, 'SET mgrepl.replicate = off; CREATE TABLE only_here (id int)');
$c->node($new)->stop;
$c->wait_size(2, 1, 2);
my $away = $c->settle(1, 2) + 1;	# the first that it lacks
$c->sql(1, q{INSERT INTO t SELECT g, 0, repeat(md5(g::text), 40) FROM generate_series(100001, 180000) g});
$c->settle(1, 2);
$c->sql(1, q{DELETE FROM t WHERE id > 100000});
MgCluster::wait_for('the log to forget', sub { $c->try(1, 'INSERT INTO t VALUES (99999) ON CONFLICT (id) DO UPDATE SET n = t.n + 1'); log_first(1) > $away && log_first(2) > $away });
$c->node($new)->start;
$pid = pid_of($new);
$c->wait_synced($new);
is(pid_of($new), $pid, 'away for too long: a snapshot, by itself, and the same process id');
$c->log_like($new, qr/snapshot: needed, .*no longer in the log.*automatic=yes/, 'because no log reaches back');
$c->same_content('away for too long');
MgCluster::wait_for('the old data to be kept', sub { 2 == (() = glob($c->node($new)->data_dir . '/pgsql_tmp.mgrepl_kept.*')) });
pass('the old data is kept, since another database had a table');
push @timelines, archives('one more copy');
ok($timelines[0] > 2 && $timelines[1] > $timelines[0] + 1 && $timelines[2] > $timelines[1] + 1, "... in timelines @timelines: none follows on an earlier one");

# ---- the data of another cluster; from a donor whose data is a copy itself ----
my $other = $c->add_lone(conf => "mgrepl.sst_donor = 'n3'\n");
$c->sql($other, 'CREATE TABLE theirs (id int PRIMARY KEY); INSERT INTO theirs VALUES (1)');
$c->command($other, 'SELECT mgrepl.bootstrap()');
$c->wait_synced($other);
$c->sql($other, 'INSERT INTO theirs VALUES (2)');
$c->sql($other, 'SELECT mgrepl.leave()');
$c->node($other)->append_conf('postgresql.auto.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address(1) . "'");
$c->node($other)->stop;
unlink $c->node($other)->data_dir . '/pgsql_tmp.mgrepl/node.state' or die $!;	# a last member would go on alone
$c->start_node($other);
my $outcome;
MgCluster::wait_for('an answer of the cluster', sub { ($outcome) = PostgreSQL::Test::Utils::slurp_file($c->node($other)->logfile) =~ /(this node keeps its data|snapshot: needed)/ });
is($outcome, 'this node keeps its data', 'a node that starts does not give its data up for that of another cluster');
$c->join_by_snapshot($other);
$c->same_content('the data of another cluster');
cmp_ok($c->sql($other, 'SELECT timeline_id FROM pg_control_checkpoint()'), '>', $timelines[2] + 1, 'its timeline comes behind the donor\'s');
$c->node($other)->stop('immediate');
$c->start_node($other);
$c->wait_synced($other);
$c->same_content('... and after a crash');

$c->log_clean('nothing unexpected in the logs', qr/57P03|57P01|55000|starting up|shutting down|inconsisten|terminating (?:connection|background worker)|provider/i);
done_testing();
