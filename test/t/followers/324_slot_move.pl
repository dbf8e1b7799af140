# An ordinary slot with a spare continues on another node without a gap.  Also tests the view
# mgrepl.slots and the metrics of slots.

use strict;
use warnings;

use HTTP::Tiny;
use MgCluster;
use Test::More;

MgLogs::expect(qr/cannot move replication slot/);

my $http = PostgreSQL::Test::Cluster::get_free_port();
my $c = MgCluster->new(nodes => 3, calm => 1,
	conf => $MgCluster::transfer_conf
	  . "wal_level = logical\nmax_slot_wal_keep_size = 1GB\nlisten_addresses = '127.0.0.1'\n",
	node_conf => { 1 => "mgrepl.http_port = $http\n", map { $_ => "mgrepl.http_port = 0\n" } 2, 3 },
	setup => 'CREATE TABLE orders (id int PRIMARY KEY); CREATE ROLE app');

sub create
{
	my ($name) = @_;
	return "SELECT pg_create_logical_replication_slot('$name', 'test_decoding')";
}

sub move
{
	my ($i, @options) = @_;
	return MgCluster::tool('', qw(slot move -d), $c->node($i)->connstr('postgres'), @options);
}

sub view
{
	my ($columns) = @_;
	return "SELECT $columns FROM mgrepl.slots WHERE slot_name = 'cdc'";
}

# Returns the IDs, or the error.
sub stream
{
	my ($i, $slot, @options) = @_;
	$c->sql($i, 'SELECT FROM orders');
	my $end = $c->sql($i, q{SELECT pg_create_restore_point('end')});
	my $ok = IPC::Run::run([ qw(pg_recvlogical --start -n -f - -S), $slot, '-E', $end,
		'-d', $c->node($i)->connstr('postgres'), @options ],
		'>&', \my $out, IPC::Run::timeout(MgCluster::limit_s()));
	return $ok ? join(',', $out =~ /orders: INSERT: id\[integer\]:(\d+)/g) : $out;
}

my $consume = q{SELECT count(*) FROM pg_logical_slot_get_changes('cdc', NULL, NULL)};
$c->sql(1, $_) for create('cdc'), 'INSERT INTO orders VALUES (1)';
like(move(2)->{err}, qr/"cdc": it has no spare/, 'a slot without a spare is not moved');
$c->sql(1, create($_)) for 'cluster_for_cdc', 'other';
like(move(2)->{err}, qr/"cdc": its consumer has not reached/, 'nor one that is behind its spare');
is($c->sql(2, view('database, kind, state, home, movable, lag_bytes')),
	'postgres|ordinary|remote|n1|f|', 'other nodes list the slot');
is($c->sql(1, view('state, lag_bytes > 0, retained_bytes > lag_bytes')), 'idle|t|t',
	'the home shows its lag and retained WAL');
my $metrics = HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://127.0.0.1:$http/metrics");
like($metrics->{content}, qr/^mgrepl_slot_$_\{slot="cdc",kind="ordinary"\} [1-9]/m, "metric $_")
  for qw(lag_bytes retained_bytes);
like(stream(1, 'cluster_for_cdc'), qr/cannot stream from spare/, 'a spare has no consumer');
$c->refuses(2, 'SET ROLE app; SELECT mgrepl.move_slots(true)', '42501', qr/replication slots/,
	'moving needs the REPLICATION attribute', no_hint => 1);

$c->sql(1, 'INSERT INTO orders VALUES (2)');
my $lsn = $c->sql(2, 'SELECT pg_current_wal_insert_lsn() FROM orders LIMIT 1');
MgCluster::wait_for('the spare to follow', sub {
	$c->sql(1, $consume);
	return $c->sql(2, view("movable AND (SELECT confirmed_flush_lsn >= '$lsn'
		FROM pg_replication_slots WHERE slot_name = 'cluster_for_cdc')")) eq 't';
});
$c->sql($_, "INSERT INTO orders VALUES (2 + $_)") for $c->all;
$c->node(1)->stop;
$c->sql(2, 'INSERT INTO orders VALUES (6)');

like(move(2)->{err}, qr/"other": it has no spare/, 'no slot is abandoned without --force');
my $r = move(2, '--force');
like("$r->{exit} $r->{out} $r->{err}", qr/^0 moved slot cdc.*WARNING.*"other"/s, 'the slot moves');
like(stream(2, 'cdc', '-I', $c->sql(2, 'SELECT pg_current_wal_lsn()')), qr/cannot start/,
	'a stored position is refused');
$c->refuses(2, q{SELECT pg_replication_slot_advance('cdc', pg_current_wal_lsn())}, '55000',
	qr/after a move/, 'also if the consumer seeks to it by SQL');
is(stream(2, 'cdc'), '3,4,5,6', 'the consumer gets all that it had not confirmed');

$c->start_node(1);
$c->wait_synced(1);
ok($c->wait_sql(1, view('state, home'), 'stale|n2'), 'the former home knows that it is stale');
like(stream(1, 'cdc'), qr/are on node "n2"/, 'and refuses the consumer');
$c->sql(3, 'INSERT INTO orders VALUES (7)');
$c->wait_sql(1, view('movable'));
is(move(1)->{exit}, 0, 'the slot moves back');
like(stream(1, 'cdc'), qr/\b7$/, 'and continues');
like(stream(1, 'other'), qr/"other" is stale/, 'an abandoned slot stays unusable');

$c->sql(1, q{SELECT pg_drop_replication_slot('cdc')});
$c->refuses(1, create('cdc'), '55000', qr/while its spare exists/,
	'a consumer cannot replace a lost slot by an empty one');
is($c->sql(1, 'SELECT mgrepl.move_slots()'), 'cdc', 'the spare restores it');

$c->refuses(1, q{SELECT pg_copy_logical_replication_slot('cdc', 'cluster_other')}, '0A000',
	qr/by copying/, 'a copy cannot take the name of a cluster slot');
$c->sql(1, create('cluster_other'));
$c->refuses(1, create('pg_1_sync_2_3'), '55000', qr/ordinary and cluster slots/,
	'a table copy is refused if its main slot could be of either kind');
my (undef, undef, $error) = $c->node(1)->psql('postgres',
	'SET mgrepl.slot_home = off; CREATE_REPLICATION_SLOT pg_1_sync_2_3 LOGICAL pgoutput',
	replication => 'database');
like($error, qr/ordinary and cluster slots/, 'also without a home');
$c->refuses(1, q{SELECT pg_create_logical_replication_slot('s_1_sync_2', 'pgoutput', true)},
	'0A000', qr/temporary slot/, 'so is that of a subscriber before version 14');
$c->sql(1, q{SELECT pg_drop_replication_slot('cluster_for_cdc')});
is(move(3, '--force')->{exit}, 0, 'all slots can be abandoned');
ok($c->try(2, create('anew'))->{ok}, 'which frees the home');

# ---- a rebuild of the home ----
$c->sql(2, create('dropped'));
$c->sql(2, q{SELECT pg_drop_replication_slot('dropped');} . create('dropped'));
$c->sql(2, q{SELECT pg_drop_replication_slot('dropped')});
$c->wait_sql(2, q{SELECT count(*) FROM mgrepl.slots WHERE slot_name = 'dropped'}, 0);
my $started = $c->sql(2, 'SELECT pg_postmaster_start_time()');
$c->try(2, 'SELECT mgrepl.rebuild()');
$c->wait_sql(2, "SELECT pg_postmaster_start_time() > '$started'");
$c->wait_synced(2);
$c->sql(2, create('dropped'));
$c->refuses(2, create('anew'), '55000', qr/was lost when/,
	'a consumer cannot create a slot again that a rebuild has removed');
is($c->sql(2, q{SELECT state FROM mgrepl.slots WHERE slot_name = 'anew'}), 'missing',
	'the view shows it');
is(move(2, '--force')->{exit}, 0, 'the administrator abandons it');
ok($c->try(2, create('anew'))->{ok}, 'which frees its name');

done_testing();
