# Long work does not retain the writeset log, and still commits.  Nodes that start after a
# reservation has left the log must learn it from its renewal.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	conf  => "mgrepl.gcache_size = 64MB\nmax_prepared_transactions = 2\n"
	  . "mgrepl.confirm_timeout = 10min\n",
	setup => q{
CREATE TABLE filler (id int PRIMARY KEY, pad text);
ALTER TABLE filler ALTER pad SET STORAGE EXTERNAL;
INSERT INTO filler VALUES (1, '');
CREATE TABLE altered (id int PRIMARY KEY);
CREATE TABLE indexed AS SELECT 1 AS id;
CREATE TABLE accounts (id int PRIMARY KEY, n int);
INSERT INTO accounts SELECT generate_series(1, 3), 0;
CREATE FUNCTION gate(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	WHILE (pg_stat_file('gate', true)).size IS NOT NULL LOOP
		PERFORM pg_sleep(0.05);
	END LOOP;
	RETURN id;
END $$;});

sub open_transaction
{
	my ($sql) = @_;
	my $session = $c->session(2);
	my $r = $session->run($sql);
	die $r->{err} unless $r->{ok};
	return $session;
}

# An optimistic session takes no cluster-wide lock, so only the reservation can stop it.
sub is_reserved
{
	my ($i, $name) = @_;
	local $ENV{PGOPTIONS} = "$MgCluster::optimistic -c lock_timeout=100ms";
	like($c->try($i, 'INSERT INTO altered VALUES (1)')->{err},
		qr/Another node is changing the definition/, $name);
	return;
}

my %open = (
	migration => open_transaction('BEGIN; ALTER TABLE altered ADD note text'),
	backfill  => open_transaction(
		'BEGIN; UPDATE accounts SET n = 1 WHERE id = 1;'
		  . 'SELECT FROM accounts WHERE id = 2 FOR UPDATE'),
	report => open_transaction('BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE accounts'));
$c->sql(2, "BEGIN; UPDATE accounts SET n = 1 WHERE id = 3; PREPARE TRANSACTION 'forgotten'");

my $gate = $c->node(3)->data_dir . '/gate';
append_to_file($gate, '');
my $build = $c->session(2);
$build->start('CREATE INDEX ON indexed (gate(id))');
$c->wait_sql(3, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", 1);

# The floor advances only with new entries.
my $start = $c->status(2, 'committed_seqno');
$c->sql(1, "UPDATE filler SET pad = repeat(md5(random()::text), 31250);\n" x 80);
for my $i ($c->all)
{
	MgCluster::wait_for("node $i to recycle its log", sub {
		$c->sql(1, "UPDATE filler SET pad = ''");
		return $c->status($i, 'log_first') > $start;
	});
	is($c->status($i, 'log_dropped'), 0, "node $i no longer needs the log since the work began");
}

$c->settle;
my $ahead = $c->sql(3, "SELECT value FROM mgrepl.status WHERE name = 'applied_ahead'");
unlink $gate or die $!;
is($build->finish->{err}, '', 'a trial commits although the floor has passed its last_seen');
$c->settle;
cmp_ok($c->status(3, 'applied_ahead'), '>', $ahead, 'its index is not built again');
$c->sql(2, 'TRUNCATE filler');

is($c->leader, 1, 'node 1 leads');
$c->kill_node(1);
$c->wait_size(2, 2, 3);
$c->wait_synced($_) for 2, 3;
is_reserved(3, 'the reservation outlasts the leader');
$c->start_node(1);
$c->wait_synced(1);
is_reserved(1, 'a node knows it after a crash');
is_reserved($c->add_node(from => 3), 'a new node knows it');

is($open{$_}->run('COMMIT')->{err}, '', "the $_ commits") for sort keys %open;
$c->sql(2, "COMMIT PREPARED 'forgotten'");
$c->sql($_, "INSERT INTO altered VALUES ($_, 'released')") for $c->all;
$_->quit for $build, values %open;
$c->same_content('all nodes have the same rows');

done_testing();
