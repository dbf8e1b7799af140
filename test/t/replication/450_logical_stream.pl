# The logical stream of every node has the changes of one server, all of them and in their order.

use strict;
use warnings;

use MgCluster;
use MgStream;
use Test::More;

MgCluster::use_small_pieces();

MgLogs::expect(qr/there is no transaction in progress/);

my $conf = "max_prepared_transactions = 2\nclient_min_messages = error\n";
my $plain = MgCluster->lone_server(without_library => 1, conf => "wal_level = logical\n$conf");
my $c = MgCluster->new(nodes => 2, conf => $MgStream::conf . $conf . "mgrepl.capture_mem = 64kB\n");

$_->sql(1, <<'SQL') for $plain, $c;
CREATE TABLE item (id int PRIMARY KEY, pos int UNIQUE, note text);
ALTER TABLE item ALTER note SET STORAGE external;
CREATE TABLE line (id int PRIMARY KEY, item int REFERENCES item ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE log (what text);
ALTER TABLE log REPLICA IDENTITY FULL;
CREATE TABLE late (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v int);
CREATE TABLE part (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF part FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF part DEFAULT;
CREATE TABLE watched (id int PRIMARY KEY, n int DEFAULT 0);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	BEGIN INSERT INTO log VALUES ('undone'); RAISE 'no'; EXCEPTION WHEN raise_exception THEN END;
	BEGIN INSERT INTO log VALUES (concat(TG_WHEN, NEW, OLD)); EXCEPTION WHEN raise_exception THEN END;
	RETURN NEW; END $$;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	UPDATE watched SET n = n + 1 WHERE id = NEW.id + 1; RETURN NULL; END $$;
CREATE TRIGGER a BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER b AFTER INSERT OR UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER c AFTER INSERT ON watched FOR EACH ROW EXECUTE FUNCTION touch();
CREATE TRIGGER d AFTER DELETE ON line FOR EACH ROW EXECUTE FUNCTION note();
INSERT INTO item SELECT g, g, repeat('x', 3000 * (g = 3)::int) FROM generate_series(1, 3) g;
INSERT INTO late VALUES (1, 1), (2, 2);
SQL
$c->settle;
MgStream::create($_) for $plain, $c;

my @cases = (
	'an outbox row' => q{INSERT INTO log VALUES ('event'), ('event'); DELETE FROM log},
	'a shifted list' => 'UPDATE item SET pos = -pos; UPDATE item SET pos = 1 - pos',
	'swapped keys' => 'UPDATE item SET id = 0 WHERE id = 1; UPDATE item SET id = 1 WHERE id = 2;
		UPDATE item SET id = 2 WHERE id = 0',
	'a parent before its children' => q{INSERT INTO item VALUES (8), (9);
		INSERT INTO line VALUES (1, 8), (2, 9), (3, 8); UPDATE item SET note = 'total' WHERE id = 8},
	'cascades' => 'UPDATE item SET id = id + 10 WHERE id > 7; DELETE FROM item WHERE id > 7',
	'a deferred key' => 'UPDATE late SET id = 2 WHERE v = 1; UPDATE late SET id = 1 WHERE v = 2;
		UPDATE late SET v = 3 WHERE v = 1',
	'moved rows' => 'INSERT INTO part VALUES (1), (2); UPDATE part SET id = id * 7',
	'triggers' => 'INSERT INTO watched VALUES (1), (2), (3)',
	'COPY with triggers' => "COPY watched (id) FROM STDIN;\n11\n12\n\\.\nSELECT",
	'a spilled transaction' => 'INSERT INTO watched SELECT generate_series(100, 900)',
	'messages' => q{INSERT INTO log SELECT g FROM generate_series(1, 3) g
		WHERE pg_logical_emit_message(true, 'p', g::text) IS NOT NULL},
	'a writing CTE' => 'WITH gone AS (DELETE FROM part RETURNING id) INSERT INTO log TABLE gone',
	'a savepoint' => 'INSERT INTO part VALUES (3); SAVEPOINT s; UPDATE part SET id = 4;
		ROLLBACK TO s; UPDATE part SET id = 5',
	'TRUNCATE' => q{INSERT INTO log VALUES ('before'); TRUNCATE log; INSERT INTO log VALUES ('after')},
	'a prepared transaction' => q{UPDATE log SET what = 'a'; UPDATE log SET what = 'b';
		PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'});

while (my ($name, $sql) = splice @cases, 0, 2)
{
	$_->sql(1, "BEGIN; $sql; COMMIT") for $plain, $c;
	$c->settle;
	my @expected = map { split /\n/ } MgStream::transactions($plain, 1);
	cmp_ok(scalar @expected, '>', 1, "$name: one server has several changes");
	is_deeply([ map { split /\n/ } MgStream::transactions($c, $_) ], \@expected, "$name: node $_") for $c->all;
}

# A trigger's update follows the insertion of its row, even without PostgreSQL's counters.
$c->sql(1, 'SET track_counts = off; INSERT INTO watched VALUES (21), (22), (23)');
$c->settle;
is($c->sql(2, 'SELECT array_agg(n ORDER BY id) FROM watched WHERE id BETWEEN 21 AND 23'),
	'{0,1,1}', 'the rows do not depend on track_counts');

$plain->node(1)->stop;
done_testing();
