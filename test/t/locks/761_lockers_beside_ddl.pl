# Sessions that only call nextval() or lock rows wait for a migration as on one server, and the
# deadlock detector sees these waits.  Each nextval() needs an allocation here.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\nmgrepl.ordered_sequences = '*'\n"
	  . "max_prepared_transactions = 1\n",
	setup => <<'SQL');
CREATE ROLE clerk;
CREATE SCHEMA shop;
CREATE SCHEMA archive;
CREATE TABLE shop.orders (id serial PRIMARY KEY, number int GENERATED ALWAYS AS IDENTITY, note text);
CREATE TABLE shop.line (id int, orders int REFERENCES shop.orders);
CREATE TABLE tree (id int) PARTITION BY LIST (id);
CREATE TABLE leaf PARTITION OF tree DEFAULT;
CREATE SEQUENCE of_leaf OWNED BY leaf.id;
CREATE TABLE maker (id int PRIMARY KEY);
CREATE TABLE product (id int PRIMARY KEY, price int, maker int REFERENCES maker);
CREATE TABLE offer (id int NOT NULL UNIQUE, price int NOT NULL);
CREATE TABLE booking (id int);
INSERT INTO product VALUES (1, 0);
INSERT INTO offer VALUES (1, 0);
SQL
my ($watcher, $migration, $client) = map { $c->session($_) } 1, 1, 2;
must($_, 'SET search_path = shop, public') for $migration, $client;
my $patience = 1000 * MgCluster::limit_s(10);

# Runs $sql on node 2 while node 1 keeps $ddl open.  Returns 'ok' or the SQLSTATE.
sub beside
{
	my ($ddl, $sql, $timeout) = @_;

	must($migration, "BEGIN; $ddl");
	must($client,    "SET lock_timeout = $timeout");
	my $r = $client->run($sql);
	must($migration, 'ROLLBACK');
	must($client,    'RESET lock_timeout');
	return $r->{ok} ? 'ok' : $r->{sqlstate};
}

# ---- nextval() passes DDL that leaves the sequence alone ----
my $draw = q{SELECT nextval('orders_id_seq'), nextval('orders_number_seq')};
for my $mode (qw(transparent optimistic))
{
	is(beside("SET LOCAL mgrepl.mode = $mode; $_", $draw, $patience), 'ok', "nextval() passes $mode $_")
	  for 'ALTER TABLE orders ADD paid bool', 'ALTER TABLE orders DROP note CASCADE',
	  'ALTER TABLE orders ALTER id TYPE bigint', 'ALTER TABLE orders RENAME TO sales',
	  'TRUNCATE orders CASCADE', 'DROP TABLE line', 'GRANT USAGE ON SEQUENCE orders_id_seq TO clerk';
}

# ---- DDL that only describes a table takes SHARE UPDATE EXCLUSIVE on it ----
for my $ddl (q{COMMENT ON TABLE product IS 'x'}, q{COMMENT ON COLUMN product.price IS 'x'},
	'CREATE STATISTICS prices ON price, maker FROM product')
{
	my $lock = 'LOCK product IN SHARE MODE';

	is(beside($lock, $ddl, 300), '55P03', "$ddl waits for LOCK TABLE");
	is(beside($ddl, "DO 'BEGIN $lock NOWAIT; END'", $patience), '55P03', 'and blocks it');
	is(beside('UPDATE product SET price = 1', $ddl, $patience), 'ok', 'but passes a writer');
}

# ---- DDL that changes the sequence stops its allocations ----
# An optimistic session takes no cluster-wide lock, so only the sequence's key can stop it.
must($client, 'SET mgrepl.mode = optimistic');
for (
	[ orders_id_seq     => 'TRUNCATE orders RESTART IDENTITY CASCADE' ],
	[ orders_id_seq     => 'ALTER TABLE orders DROP id CASCADE' ],
	[ orders_id_seq     => 'ALTER TABLE orders OWNER TO clerk' ],
	[ orders_id_seq     => 'ALTER TABLE orders SET SCHEMA archive' ],
	[ orders_id_seq     => 'ALTER SCHEMA shop RENAME TO store' ],
	[ orders_id_seq     => 'DROP SCHEMA shop CASCADE' ],
	[ orders_number_seq => 'ALTER TABLE orders ALTER number TYPE bigint' ],
	[ orders_number_seq => 'ALTER TABLE orders ALTER number RESTART' ],
	[ orders_number_seq => 'ALTER TABLE orders ALTER number DROP IDENTITY' ],
	[ of_leaf           => 'DROP TABLE tree' ])
{
	my ($sequence, $ddl) = @$_;
	is(beside("SET LOCAL client_min_messages = error; $ddl", "SELECT nextval('$sequence')", 300),
		'55P03', "nextval() waits for $ddl");
}
must($client, 'RESET mgrepl.mode');

must($client, "BEGIN; $draw");
must($migration, 'BEGIN; CREATE TABLE earlier ()');
ok(start_waiting($watcher, $migration, 'TRUNCATE orders RESTART IDENTITY CASCADE; COMMIT'),
	'a restart waits for a transaction that has called nextval()');
is(outcome($client->run("SELECT nextval('orders_id_seq') > 1; COMMIT")), 't', 'which can go on');
ok($migration->finish->{ok}, 'and the restart follows');

# ---- a wait for an allocation is in the wait graph ----
# Renaming the schema does not lock the sequence, so the client waits for its key.
for my $call (q{nextval('orders_id_seq')}, q{setval('orders_id_seq', 500)})
{
	must($client, q{BEGIN; SET LOCAL deadlock_timeout = '1h'; SELECT FROM booking});
	must($migration, 'BEGIN; ALTER SCHEMA shop RENAME TO store');
	ok(start_waiting($watcher, $client, "SELECT $call"), "$call waits in mgrepl.locks");
	is(outcome($migration->run('LOCK booking')), '40P01', 'a deadlock through that wait is found');
	must($migration, 'ROLLBACK');
	ok($client->finish->{ok}, "and $call continues");
	must($client, 'COMMIT');
}

# ---- so is a wait of COMMIT PREPARED for DDL that has reserved a further database ----
$c->sql(1, 'CREATE DATABASE further');
my ($updater, $finisher) = map { $c->in('further')->session($_) } 1, 2;
must($updater,  'CREATE TABLE t (id int PRIMARY KEY)');
must($finisher, q{BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'waits'});
must($updater,  'BEGIN; SET LOCAL client_min_messages = error; ALTER EXTENSION plpgsql UPDATE');
ok(start_waiting($watcher, $finisher, q{COMMIT PREPARED 'waits'}), 'COMMIT PREPARED waits in mgrepl.locks');
must($updater, 'ROLLBACK');
ok($finisher->finish->{ok}, 'and then commits');

# ---- a transaction that only locks rows ----
my $trigger = 'CREATE TRIGGER same BEFORE UPDATE ON product
	FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()';
for (
	[ product => 'CREATE UNIQUE INDEX ON product (price)' ],
	[ product => $trigger ],
	[ product => 'ALTER TABLE maker ADD name text' ],
	[ offer   => 'CREATE INDEX ON offer (price)' ])
{
	my ($table, $ddl) = @$_;
	my $name = $ddl =~ s/\n.*//sr;

	must($migration, "BEGIN; $ddl");
	for my $mode (qw(transparent optimistic))
	{
		my $r = $client->run(qq{BEGIN; SET LOCAL mgrepl.mode = $mode; SET LOCAL lock_timeout = $patience;
			SELECT FROM $table FOR UPDATE; INSERT INTO booking VALUES (1); COMMIT});
		ok($r->{ok}, "in $mode mode, a locker commits beside $name") or diag($r->{err});
	}
	$c->settle;
	ok($migration->run("UPDATE $table SET price = price + 1; COMMIT")->{ok}, 'and so does the migration');
}

# A unique index can change the name of the locked row, and a change needs a writer's keys.
must($client, 'SET mgrepl.mode = optimistic');
for (
	[ 'SELECT FROM offer FOR SHARE', 'CREATE UNIQUE INDEX ON offer (price)' ],
	[ 'SELECT FROM product FOR SHARE; UPDATE product SET price = 7', 'CREATE INDEX ON product (maker)' ])
{
	my ($sql, $ddl) = @$_;

	must($client, "BEGIN; $sql; INSERT INTO booking VALUES (2)");
	is(beside($ddl, 'COMMIT', 300), '55P03', "the COMMIT of $sql waits for $ddl");
}

$c->same_content('the nodes are equal');
done_testing();
