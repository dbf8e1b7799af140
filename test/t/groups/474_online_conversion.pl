# shard_table() converts tables that exceed mgrepl.max_ws_size, under load and with a crash in each phase.

use strict;
use warnings;

use MgBank;
use MgCluster;
use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, query_nodes => 3, conf => 'mgrepl.max_ws_size = 4MB', calm => 1);
my $q   = $rig->query;

# Schema "plain" gets the same changes in the same transactions, and holds the expected rows.
sub both { my ($sql) = @_; return "SET search_path = plain; $sql; RESET search_path; $sql"; }

sub create_tables
{
	$q->sql(1, both(q{DROP TABLE IF EXISTS item, owner CASCADE;
		CREATE TABLE owner (id int PRIMARY KEY, n int);
		CREATE TABLE item (owner int REFERENCES owner, n int, filler text);
		CREATE INDEX ON item (owner);
		CREATE VIEW owners AS TABLE owner;
		INSERT INTO owner SELECT generate_series(0, 199), 0}));
	$q->sql(1, both(qq{INSERT INTO item SELECT nullif(g % 200, 0), $_, repeat(md5(g::text), 50)
		FROM generate_series(1, 1000) g})) for 1 .. 8;
	return;
}

sub start_load
{
	my $load = MgBank->new($q);

	$load->start(write => 0.05, sub {
		my $id = $_[0] % 200;
		('', both("UPDATE owners SET n = n + 1 WHERE id = $id; DELETE FROM item WHERE owner = $id AND n < 2;
			INSERT INTO item SELECT id, -n FROM owner WHERE id = $id"));
	}) for 1, 2;
	return $load;
}

sub is_whole
{
	my ($name) = @_;
	my $sums = join ';', map { "SELECT count(*), sum(hashtext(x::text)) FROM $_ x" } qw(owner item);

	$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.moves', 0);
	$rig->wait_resolved;
	is($q->sql($_, $sums), $q->sql(1, "SET search_path = plain; $sums"), "$name, node $_") for $q->all;
	is($q->sql(1, 'SELECT count(DISTINCT table_name) FROM mgrepl.shards'), 2, '... the tables are sharded');
	is($_->sql(1, q{SELECT count(*) FROM pg_tables WHERE schemaname ~ '^mgrepl_(new|conv)'}), 0, '... nothing is left')
	  for $rig->clusters;
	return;
}

my $call = q{SELECT mgrepl.shard_table('owner', 'id', cascade => true)};
$q->sql(1, 'CREATE SCHEMA plain');
create_tables();
like($q->try(1, "BEGIN; $call; COMMIT")->{err}, qr/max_ws_size/x, 'the tables are too large for one transaction');

# ---- under load, beside a long transaction ----

my ($mover, $reader, $older) = map { $q->session($_) } $q->all;
my $load = start_load();
$reader->run('BEGIN; SELECT count(*) FROM item');
$mover->start($call);
$q->wait_sql(2, q{SELECT retries > 0 AND rows_copied > 7000 AND phase <> 'copy' FROM mgrepl.moves});
$older->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$q->refuses(3, $_, '55006', qr/being\ssharded/x, "refused during a conversion: $_")
  for 'ALTER TABLE owner ADD x int', 'ALTER TABLE owner DISABLE TRIGGER USER';
my $log = q{SELECT log::regclass::oid FROM mgrepl_groups.moves};
my $first_log = $q->sql(1, $log);
$q->sql(1, both("UPDATE item SET n = n + 10 WHERE owner % 20 = $_ AND n > 2")) for 1 .. 12;
$q->wait_sql(1, "SELECT ($log) <> $first_log");
$load->wait_more(write => 5);
$reader->run('COMMIT');
unlike($mover->finish->{err}, qr/ERROR|WARNING/x, 'the conversion ends after the long transaction');
is($older->run('TABLE owner')->{sqlstate}, '40001', 'a snapshot from before the switch gets 40001');
$_->quit for $reader, $older;
$load->wait_more(write => 5);
$load->stop;
is($load->errors('write'), '', 'no writer failed');
is_whole('no write is lost');

# ---- a crash in each phase, just before a commit ----

sub run
{
	my ($sql) = @_;
	my $r = $mover->run($sql);
	return $r->{ok} ? $r->{out} : BAIL_OUT("$sql: $r->{err}");
}

my $step = 'SELECT mgrepl.move_step(id, false) FROM mgrepl_groups.moves';

# Runs the worker's steps in a session.  This first undoes the previous attempt.
sub run_until
{
	my ($phase) = @_;
	my $next = q{SELECT mgrepl.convert_begin('mgrepl_move_1', 'owner', 'id', 2, NULL, true)};

	# Unlike the worker, this session does not repeat a step that a busy machine has delayed.
	run(q{SET mgrepl.forward_ddl = off; SET mgrepl.max_move_pause = '1h'});
	$next = run($next) until $next =~ /convert_continue/x;
	MgCluster::wait_for("phase $phase", sub {
		my $reached = run(q{SELECT phase FROM mgrepl.moves WHERE phase <> 'copy' OR rows_copied > 0}) eq $phase;
		run($step) if !$reached;
		$reached;
	});
	return;
}

create_tables();
$load = start_load();
my $crashes = 0;
for my $phase ('prepare', 'copy', 'catch up', 'switch', 'undo', 'clean up')
{
	my @victims = ($q, $rig->group($crashes++ % 2 ? 'a' : 'b'));

	run_until($phase =~ s/undo/copy/rx);
	run('BEGIN;' . ($phase eq 'undo' ? $step =~ s/false/true/rx : $step));
	$_->kill_node(1)   for @victims;
	$_->start_node(1)  for @victims;
	$_->wait_synced(1) for @victims;
	$mover->{psql}{run}->kill_kill;
	$mover = $q->session(1);
	$load->wait_more(write => 3);
	pass("writers continue after a crash in phase $phase");
}
$load->stop;
is_whole('the query nodes complete a conversion that has switched');

# ---- a failure at the end, and a cancel ----

create_tables();
run_until('copy');
$q->refuses(2, $_, '55006', qr/being\ssharded/x, "refused during a conversion: $_") for 'TRUNCATE item', 'DROP TABLE item';
$q->sql(1, 'SELECT mgrepl.convert_run_steps($$SELECT mgrepl.convert_abandon(\'mgrepl_move_1\', NULL)$$)');
$reader = $q->session(2);
$reader->run('BEGIN; SELECT count(*) FROM item');
$call =~ s/cascade/2, cascade/x;
$mover->start($call);
$q->wait_sql(1, 'SELECT rows_copied > 0 FROM mgrepl.moves');
$reader->run('CREATE VIEW late AS SELECT item FROM item; COMMIT');
like($mover->finish->{err}, qr/uses\sthe\srow\stype/x, 'the switch checks the tables again');
is($q->sql(1, 'DROP VIEW late; TABLE mgrepl.moves; TABLE mgrepl.shards'), '', '... and the conversion is undone');

$reader->run('BEGIN; SELECT count(*) FROM item');
$mover->start($call);
$q->wait_sql(1, 'SELECT rows_copied > 0 FROM mgrepl.moves');
$q->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT mgrepl.shard_table%'});
is($mover->finish->{sqlstate}, '57014', 'a conversion can be canceled');
$_->quit for $reader, $mover;
$q->sql(3, $call);
is_whole('... and repeated on another node');

done_testing();
